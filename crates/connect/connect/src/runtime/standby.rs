//! Keeps the connectors that a mirror or a restore has copied from running before it has ended.
//!
//! Their originals still run in the other cluster. A second sink would write all records again, and a second source would compete for the
//! database's replication slot.

use std::time::Duration;

use ottla_service::{MirroredTopic, mirrored_topics};

use super::worker::Worker;

/// How often the worker asks whether the mirror has been promoted.
const INTERVAL: Duration = Duration::from_secs(2);

/// Tasks that another worker has taken over must stop even if no broker answers.
const TIMEOUT: Duration = Duration::from_secs(2);

/// What the worker knows about the topic with its connectors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Standby {
    #[default]
    Unknown,
    Writable,
    /// With the time of the last answer.
    Mirrored(Duration),
}

impl Standby {
    /// Whether the worker may run its connectors.
    pub(super) async fn may_run(&mut self, worker: &Worker) -> bool {
        if worker.state.read().connectors.names().next().is_none() {
            // A mirror may replace the empty topic at any time.
            *self = Self::Unknown;
            return true;
        }
        if !self.is_due(worker.now()) {
            return false;
        }

        if let Some(mirrored) = mirrored_configs(worker).await
            && self.handle_answer(mirrored.is_some(), worker.now())
        {
            tracing::info!("{}", mirrored.as_ref().map(cause).unwrap_or_default());
        }
        *self == Self::Writable
    }

    fn is_due(self, now: Duration) -> bool {
        !matches!(self, Self::Mirrored(asked) if now < asked + INTERVAL)
    }

    /// Returns whether the standby begins with this answer.
    fn handle_answer(&mut self, is_mirrored: bool, now: Duration) -> bool {
        let before = std::mem::replace(self, if is_mirrored { Self::Mirrored(now) } else { Self::Writable });
        is_mirrored && !matches!(before, Self::Mirrored(_))
    }
}

/// Why the connectors cannot be changed. The write would wait until the topic is writable.
pub(super) async fn refusal(worker: &Worker) -> Option<String> {
    mirrored_configs(worker).await?.as_ref().map(cause)
}

/// The topic with the connectors, if it is mirrored. The outer option is `None` if no broker answers.
async fn mirrored_configs(worker: &Worker) -> Option<Option<MirroredTopic>> {
    let topics = tokio::time::timeout(TIMEOUT, mirrored_topics(&worker.admin)).await.ok()?.ok()?;
    let configs = worker.config.configs().name;
    Some(topics.into_iter().find(|topic| topic.name == configs))
}

fn cause(topic: &MirroredTopic) -> String {
    let MirroredTopic { name, mirror } = topic;
    let remedy = match topic.is_restored() {
        true => "wait until the restore has ended".to_owned(),
        false => format!("change them on the source cluster, or run ottla mirror promote {mirror}"),
    };
    format!(
        "the connectors are read-only and do not run while {name} is being copied to this cluster; {remedy}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_is_reported_once_and_polled_until_its_promotion() {
        let mut standby = Standby::default();
        assert!(standby.is_due(Duration::ZERO));
        assert!(standby.handle_answer(true, Duration::ZERO));
        assert!(!standby.is_due(INTERVAL / 2) && standby.is_due(INTERVAL));
        assert!(!standby.handle_answer(true, INTERVAL));

        assert!(!standby.handle_answer(false, 2 * INTERVAL));
        assert_eq!(standby, Standby::Writable);
        assert!(standby.is_due(2 * INTERVAL), "a failback can make the topic a mirror again");
    }
}
