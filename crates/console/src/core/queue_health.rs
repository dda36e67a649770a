//! Warnings about share groups.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;

use super::concern::{Concern, NAMES_MAX, grouped, names};
use crate::QueuePartition;

/// For so long a dead letter causes a warning.
pub(crate) const RECENT_MS: i64 = 86_400_000;

/// The causes of a queue's lag.
pub(crate) fn causes(members: usize, partitions: &BTreeMap<TopicPartition, QueuePartition>) -> Vec<Concern> {
    let unknown: Vec<_> =
        partitions.iter().filter(|(_, state)| state.lag.is_none()).map(|(at, _)| at).collect();
    let mut found = Vec::new();
    if !unknown.is_empty() {
        let text = format!("The lag is unknown, because no leader responded for {}.", names(&unknown));
        found.push(Concern::urgent(text, "The overview lists brokers that are down or not responding."));
    }

    if partitions.values().any(|state| state.lag > Some(0)) {
        found.push(if members == 0 {
            Concern::urgent("The queue has no members.", "Start its consumers.")
        } else {
            let remedy =
                "If the lag grows, start more members. A queue can have more members than partitions.";
            Concern::mild("The queue has not caught up.", remedy)
        });
    }
    found
}

/// The warning about `count` recent dead letters in the topic of these groups.
pub(crate) fn dead_letters(topic: &str, groups: &[String], count: i64) -> Option<Concern> {
    let subject = match groups {
        [group] => format!("Queue {group} has"),
        _ => format!("The queues {} have", names(groups)),
    };
    let noun = if count == 1 { "dead letter" } else { "dead letters" };
    let text = format!("{subject} {} {noun} from the last 24 hours in {topic}.", grouped(count));
    let remedy = "Each dead-letter message contains the cause. Open a message in that topic to send it back to the queue.";

    let groups = groups.iter().take(NAMES_MAX).cloned().collect();
    (count > 0).then(|| Concern { groups, ..Concern::mild(text, remedy) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(members: usize, lag: Option<i64>) -> Vec<String> {
        let state = QueuePartition { offset: Some(0), start: Some(0), end: lag, lag };
        let found = causes(members, &[(TopicPartition::new("jobs", 0), state)].into());
        found.into_iter().map(|concern| concern.text).collect()
    }

    #[test]
    fn only_a_lag_has_a_cause() {
        assert!(texts(0, Some(0)).is_empty());
        assert_eq!(texts(0, Some(5)), ["The queue has no members."]);
        assert_eq!(texts(2, Some(5)), ["The queue has not caught up."]);
        assert_eq!(texts(2, None), ["The lag is unknown, because no leader responded for jobs-0."]);
    }

    #[test]
    fn queues_with_one_topic_share_a_warning() {
        let groups = ["mail".to_owned(), "print".to_owned()];
        assert_eq!(dead_letters("dlq.jobs", &groups, 0), None);
        assert_eq!(
            dead_letters("dlq.jobs", &groups, 1200).unwrap().text,
            "The queues mail, print have 1,200 dead letters from the last 24 hours in dlq.jobs."
        );
    }
}
