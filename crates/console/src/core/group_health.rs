//! Warnings about groups, for the overview.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use ottla_client::TopicPartition;
use ottla_wire::{KafkaString, Struct};

use super::concern::{Concern, NAMES_MAX, grouped};
use super::history::{History, Number, Period, Points};

/// A lag grows if it is higher in each of three periods of this length.
const GROWTH_PERIOD_MS: i64 = 120_000;

/// The time lag below which no lag counts as growing. It rises between two commits, and Connect's workers commit every minute.
const GROWING_TIME_LAG_MS: i64 = 90_000;

/// A group with a lag, and the cause that its page shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupHealth {
    pub(crate) id: String,
    pub(crate) lag: i64,
    /// Whether it has no members.
    pub(crate) is_empty: bool,
    /// Whether its lag has grown for minutes.
    pub(crate) is_growing: bool,
    /// The warning if it is stuck.
    pub(crate) stuck: Option<Concern>,
}

/// What a sample has found of all groups, in a form from which each user gets only the visible parts.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub(crate) struct GroupSample {
    /// The groups that may have a problem.
    pub(crate) behind: Vec<LaggingGroup>,
    /// The groups of running Connect workers.
    pub(crate) workers: Vec<KafkaString>,
    /// Errors of requests.
    pub(crate) failures: Vec<KafkaString>,
}

/// A group with a lag.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub(crate) struct LaggingGroup {
    /// Its id.
    pub(crate) id: KafkaString,
    /// Whether it has no members.
    pub(crate) is_empty: bool,
    /// Whether its lag has grown for minutes.
    pub(crate) is_growing: bool,
    /// Its lag by topic.
    pub(crate) topics: Vec<TopicLag>,
    /// The warnings if it is stuck: the one for all topics, and then one for each. A user gets the first one that it may see.
    pub(crate) stuck: Vec<StuckWarning>,
}

/// The lag of a group in one topic.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub(crate) struct TopicLag {
    /// The topic.
    pub(crate) topic: KafkaString,
    /// Whether its lag in this topic has grown for minutes.
    pub(crate) is_growing: bool,
    /// The records that the group has not read.
    pub(crate) lag: i64,
}

/// The parts of a [`Concern`] about a stuck group.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub(crate) struct StuckWarning {
    /// The topics that the text may name.
    pub(crate) topics: Vec<KafkaString>,
    /// Whether the member makes no progress at all.
    pub(crate) is_urgent: bool,
    /// The problem.
    pub(crate) text: KafkaString,
    /// Its remedy.
    pub(crate) remedy: KafkaString,
}

impl LaggingGroup {
    /// The group for a user who sees only some topics. None if it has no lag in these.
    pub(crate) fn health(&self, sees: impl Fn(&str) -> bool) -> Option<GroupHealth> {
        let lag = self.topics.iter().filter(|part| sees(&part.topic)).map(|part| part.lag).sum();
        let sees_all = self.topics.iter().all(|part| sees(&part.topic));
        let is_growing = self.is_growing
            && self.topics.iter().any(|part| sees_all || part.is_growing && sees(&part.topic));
        let warning = self.stuck.iter().find(|warning| warning.topics.iter().all(|topic| sees(topic)));
        let stuck = warning.map(|warning| Concern {
            is_urgent: warning.is_urgent,
            ..Concern::mild(&*warning.text, &*warning.remedy)
        });
        (lag > 0).then(|| GroupHealth {
            id: self.id.to_string(),
            lag,
            is_empty: self.is_empty,
            is_growing,
            stuck,
        })
    }
}

/// Whether a group with these committed offsets falls behind more and more.
pub(crate) fn is_growing(
    history: &History,
    group: &str,
    committed: &BTreeMap<TopicPartition, i64>,
    now_ms: i64,
) -> bool {
    let topics: BTreeSet<_> = committed.keys().map(|partition| &partition.topic).collect();
    let series =
        topics.into_iter().filter_map(|topic| history.points(&Number::lag(group, topic), Period::Hour));
    let Some(lags) = Points::sum(series) else { return false };

    let lowest = |lags: &[f64]| lags.iter().copied().fold(f64::NAN, f64::min);
    let periods = lags.values.rchunks_exact((GROWTH_PERIOD_MS / lags.step_ms) as usize);
    let lows: Vec<f64> = periods.take(3).map(lowest).collect();
    // An unknown time lag is older than the history, or of a partition that has none.
    let is_late = |(partition, offset): (&TopicPartition, &i64)| {
        history.waiting_for(partition, *offset, now_ms).is_none_or(|waiting| waiting >= GROWING_TIME_LAG_MS)
    };
    matches!(lows[..], [last, middle, first] if first < middle && middle < last)
        && committed.iter().any(is_late)
}

/// The warnings about these groups, stuck ones first.
pub(crate) fn concerns(mut groups: Vec<GroupHealth>) -> Vec<Concern> {
    groups.sort_by(|one, other| other.lag.cmp(&one.lag).then_with(|| one.id.cmp(&other.id)));
    let stuck = groups.iter().filter_map(|group| Some((group, group.stuck.as_ref()?)));
    let (urgent, mild): (Vec<_>, Vec<_>) = stuck.partition(|(_, concern)| concern.is_urgent);
    let stuck: Vec<(&GroupHealth, &Concern)> = urgent.into_iter().chain(mild).collect();
    let mut found: Vec<Concern> = stuck
        .iter()
        .take(NAMES_MAX)
        .map(|(group, concern)| Concern {
            text: format!("Group {}: {}", group.id, concern.text),
            groups: vec![group.id.clone()],
            ..(*concern).clone()
        })
        .collect();
    if stuck.len() > NAMES_MAX {
        let rest: Vec<&GroupHealth> = stuck.iter().skip(NAMES_MAX).map(|(group, _)| *group).collect();
        let remedy = "Each group's page lists the stuck partitions.";
        found.push(about(&rest, |is_one| if is_one { "is stuck, too" } else { "are stuck, too" }, remedy));
    }
    let stopped: Vec<&GroupHealth> = groups.iter().filter(|group| group.is_empty && group.lag > 0).collect();
    if !stopped.is_empty() {
        let remedy = "Start the consumers. If a group is no longer needed, delete it.";
        found.push(about(
            &stopped,
            |is_one| if is_one { "has no members" } else { "have no members" },
            remedy,
        ));
    }
    let only_grows = |group: &&GroupHealth| group.is_growing && !group.is_empty && group.stuck.is_none();
    let growing: Vec<&GroupHealth> = groups.iter().filter(only_grows).collect();
    if !growing.is_empty() {
        let remedy = "Messages are produced faster than they are read: start more members, up to one for each partition.";
        found.push(about(&growing, |is_one| if is_one { "falls behind" } else { "fall behind" }, remedy));
    }
    found
}

/// A warning about several groups, with their lag.
fn about(groups: &[&GroupHealth], what: fn(bool) -> &'static str, remedy: &str) -> Concern {
    let named = &groups[..groups.len().min(NAMES_MAX)];
    let text = match groups {
        [group] => format!("Group {} {}; its lag is {}.", group.id, what(true), grouped(group.lag)),
        _ => {
            let lags: Vec<String> =
                named.iter().map(|group| format!("{} ({})", group.id, grouped(group.lag))).collect();
            let more = match groups.len() - named.len() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            format!("{} groups {}; their lag: {}{more}", groups.len(), what(false), lags.join(", "))
        }
    };
    Concern { groups: named.iter().map(|group| group.id.clone()).collect(), ..Concern::mild(text, remedy) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stopped(id: &str, lag: i64) -> GroupHealth {
        GroupHealth { id: id.to_owned(), lag, is_empty: true, is_growing: false, stuck: None }
    }

    fn stuck(id: &str, concern: Concern) -> GroupHealth {
        GroupHealth { is_empty: false, stuck: Some(concern), ..stopped(id, 7) }
    }

    fn texts(groups: Vec<GroupHealth>) -> Vec<String> {
        concerns(groups).into_iter().map(|concern| concern.text).collect()
    }

    #[test]
    fn group_without_members() {
        let reading = GroupHealth { is_empty: false, ..stopped("reads", 5000) };
        assert_eq!(texts(vec![stopped("done", 0), reading.clone()]), [""; 0]);
        let found = concerns(vec![stopped("billing", 23_000), reading]);
        assert_eq!(found[0].text, "Group billing has no members; its lag is 23,000.");
        assert_eq!((found[0].is_urgent, &found[0].groups), (false, &vec!["billing".to_owned()]));
    }

    #[test]
    fn hidden_topic_adds_neither_lag_nor_its_name() {
        let warning = |topics: &[&str]| StuckWarning {
            topics: topics.iter().map(|topic| (*topic).into()).collect(),
            text: topics.join(" ").into(),
            ..StuckWarning::default()
        };
        let group = LaggingGroup {
            topics: [("orders", 5), ("salaries", 70)]
                .map(|(topic, lag)| TopicLag { topic: topic.into(), lag, is_growing: lag > 10 })
                .into(),
            stuck: vec![warning(&["orders", "salaries"]), warning(&["salaries"]), warning(&["orders"])],
            is_growing: true,
            ..LaggingGroup::default()
        };
        let seen = |sees: fn(&str) -> bool| {
            group.health(sees).map(|health| (health.lag, health.stuck.unwrap().text))
        };
        assert_eq!(seen(|_| true), Some((75, "orders salaries".to_owned())));
        assert_eq!(seen(|topic| topic == "orders"), Some((5, "orders".to_owned())));
        assert_eq!(seen(|_| false), None);
        assert!(
            group.health(|_| true).unwrap().is_growing
                && !group.health(|topic| topic == "orders").unwrap().is_growing
        );
    }

    /// Whether the lag counts as growing after these seconds, in each of which 100 messages are produced.
    fn grows(seconds: i64, committed: impl Fn(i64) -> i64) -> bool {
        let (mut history, partition) = (History::default(), TopicPartition::new("orders", 0));
        let ms = |second: i64| 1_795_603_200_000 + 1000 * second;
        for second in (0..=seconds).step_by(10) {
            history.put(Number::End(partition.clone()), ms(second), (100 * second) as f64);
            history.put(Number::lag("g", "orders"), ms(second), (100 * second - committed(second)) as f64);
        }
        is_growing(&history, "g", &[(partition, committed(seconds))].into(), ms(seconds))
    }

    #[test]
    fn lag_grows_if_members_are_too_slow() {
        assert!(grows(400, |second| 50 * second));
        assert!(!grows(200, |second| 10 * second), "it is too early to tell");
        assert!(!grows(900, |second| (200 * (second - 500)).max(0)), "the group catches up");
        assert!(!grows(900, |second| 100 * (second - 200).max(0)), "the lag stays as it is");
        for seconds in (400..1000).step_by(10) {
            assert!(!grows(seconds, |second| 100 * (second - second % 59)), "commits are rare");
        }
    }

    #[test]
    fn growing_group_has_one_warning() {
        let growing = |group| GroupHealth { is_growing: true, ..group };
        let slow = GroupHealth { is_empty: false, ..stopped("slow", 9000) };
        let groups = [slow, stopped("old", 100), stuck("mail", Concern::urgent("a-0 is stuck.", ""))];
        let expected = [
            "Group mail: a-0 is stuck.",
            "Group old has no members; its lag is 100.",
            "Group slow falls behind; its lag is 9,000.",
        ];
        assert_eq!(texts(groups.map(growing).into()), expected);
    }

    #[test]
    fn many_groups_without_members_share_a_warning() {
        let groups = (1..=7).map(|index| stopped(&format!("g{index}"), index)).collect();
        let expected =
            "7 groups have no members; their lag: g7 (7), g6 (6), g5 (5), g4 (4), g3 (3) and 2 more";
        assert_eq!(texts(groups), [expected]);
    }

    #[test]
    fn stuck_groups_come_first() {
        let groups = vec![
            stopped("old", 100),
            stuck("waits", Concern::mild("a-1 has been there.", "")),
            stuck("mail", Concern::urgent("a-0 is stuck.", "")),
        ];
        let expected = [
            "Group mail: a-0 is stuck.",
            "Group waits: a-1 has been there.",
            "Group old has no members; its lag is 100.",
        ];
        assert_eq!(texts(groups), expected);
        let many = (0..7).map(|index| stuck(&index.to_string(), Concern::urgent("x", ""))).collect();
        assert_eq!(
            texts(many).last().map(String::as_str),
            Some("2 groups are stuck, too; their lag: 5 (7), 6 (7)")
        );
    }
}
