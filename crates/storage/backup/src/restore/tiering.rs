//! The keys of tiered storage in a restore. A mirror leaves them out, but a cluster that has needed its tiers needs them again.

use std::collections::BTreeMap;

use super::PlannedTopic;

/// The key that makes a topic a tiered one.
pub const TIERING_KEY: &str = "remote.storage.enable";
const COPY_DISABLE: &str = "remote.log.copy.disable";
const LOCAL_BYTES: &str = "local.retention.bytes";
const LOCAL_MS: &str = "local.retention.ms";

impl PlannedTopic {
    /// Whether it was tiered in the cluster of the backup.
    pub fn was_tiered(&self) -> bool {
        self.config(TIERING_KEY) == Some("true")
    }

    /// Sets [`Self::tiering`], for a cluster with a store and these defaults. `local_bytes` replaces the topic's own limit.
    pub fn keep_tiering(&mut self, defaults: &BTreeMap<String, String>, local_bytes: Option<i64>) {
        if !self.was_tiered() {
            return;
        }
        for config in &self.configs {
            let (key, value) = (config.key.as_str(), config.value.as_str());
            let is_needed = defaults.get(key).is_some_and(|default| config.is_own || default != value);
            // The new topic has no copies yet, so without copying all of it would stay on the disks.
            if is_needed
                && key != COPY_DISABLE
                && (key.starts_with("remote.") || key.starts_with("local.retention."))
            {
                self.tiering.insert(key.to_owned(), value.to_owned());
            }
        }
        self.tiering.insert(TIERING_KEY.to_owned(), "true".to_owned());
        if let Some(bytes) = local_bytes {
            let whole = self.number("retention.bytes").filter(|whole| *whole >= 0).unwrap_or(bytes);
            self.tiering.insert(LOCAL_BYTES.to_owned(), bytes.min(whole).to_string());
        }
    }

    /// The bytes of a partition and the age of records beyond which they may leave the disks during the restore.
    pub(super) fn local_limits(&self) -> [i64; 2] {
        if self.tiering.is_empty() {
            // A backup has all values of each key, and does not tell how many compaction leaves.
            let is_compacted = self.config("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
            return [if is_compacted { 0 } else { i64::MAX }, i64::MAX];
        }
        [(LOCAL_BYTES, "retention.bytes"), (LOCAL_MS, "retention.ms")].map(|(local, whole)| {
            let limit = self.number(local).filter(|limit| *limit != -2).or_else(|| self.number(whole));
            limit.filter(|limit| *limit >= 0).unwrap_or(i64::MAX)
        })
    }

    fn number(&self, key: &str) -> Option<i64> {
        self.tiering.get(key).map(String::as_str).or_else(|| self.config(key))?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Config;

    #[test]
    fn local_limit_of_the_old_brokers_is_kept_and_copying_is_on() {
        let values = [
            (TIERING_KEY, "true", "false"),
            (COPY_DISABLE, "true", "false"),
            (LOCAL_MS, "5", "-2"),
            (LOCAL_BYTES, "-2", "-2"),
            ("retention.bytes", "90", "-1"),
        ];
        let configs =
            values.map(|(key, value, _)| Config { key: key.into(), value: value.into(), is_own: false });
        let defaults = values.map(|(key, _, default)| (key.to_owned(), default.to_owned())).into();
        let mut topic = PlannedTopic { configs: configs.into(), ..PlannedTopic::default() };
        assert_eq!(topic.local_limits(), [i64::MAX; 2]);
        topic.keep_tiering(&defaults, None);
        assert_eq!(topic.tiering.keys().collect::<Vec<_>>(), [LOCAL_MS, TIERING_KEY]);
        assert_eq!(topic.local_limits(), [90, 5]);
        for (wanted, limit) in [(7, 7), (100, 90)] {
            topic.keep_tiering(&defaults, Some(wanted));
            assert_eq!(topic.local_limits(), [limit, 5]);
        }
    }
}
