//! Topics whose records are the state of brokers or of a service. Apache Kafka lets one command destroy them.
//!
//! Services are known by the default names of their topics. Audit logs are not among these: their retention is the operator's choice.

/// Which records such a topic needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateTopic {
    /// The newest one of each key.
    Compacted,
    /// All of them.
    Whole,
    /// All but those that its coordinator deletes.
    Pruned,
}

impl StateTopic {
    /// The kind of the topic with this name; `None` for an ordinary one.
    pub fn of(name: &str) -> Option<Self> {
        match name {
            "_ottla_console_changes" | "_ottla_mcp_calls" | "_ottla_model_calls" => None,
            "__share_group_state" => Some(Self::Pruned),
            _ if !ottla_forget::is_internal(name) => None,
            _ if name == "__remote_log_metadata" || name.ends_with("_command_topic") => Some(Self::Whole),
            _ => Some(Self::Compacted),
        }
    }

    /// The keys that decide which records stay, with their safe values.
    pub const fn safe_configs(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Compacted => &[("cleanup.policy", "compact")],
            Self::Whole | Self::Pruned => {
                &[("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")]
            }
        }
    }

    /// The safe value of a key, if this change could remove records. A key that is dropped would follow the defaults of the cluster.
    pub(crate) fn violated(self, key: &str, old: Option<&str>, new: Option<&str>) -> Option<&'static str> {
        let (_, safe) = self.safe_configs().iter().find(|(name, _)| *name == key)?;
        let limit = |value: Option<&str>| value?.trim().parse::<u64>().ok();
        let is_raised = limit(old).is_some() && limit(new) >= limit(old);
        (new != old && new.map(str::trim) != Some(*safe) && !is_raised).then_some(*safe)
    }
}
