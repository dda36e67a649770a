//! Warnings about groups, for the overview.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;

use super::concern::{Concern, NAMES_MAX, grouped};
use super::history::{History, Number, Period};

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

/// Whether a group with these committed offsets falls behind more and more.
pub(crate) fn is_growing(
    history: &History,
    group: &str,
    committed: &BTreeMap<TopicPartition, i64>,
    now_ms: i64,
) -> bool {
    let Some(lags) = history.points(&Number::Lag(group.to_owned()), Period::Hour) else { return false };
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
        let remedy = "Their pages name the partitions.";
        found.push(about(&rest, |is_one| if is_one { "is stuck, too" } else { "are stuck, too" }, remedy));
    }
    let stopped: Vec<&GroupHealth> = groups.iter().filter(|group| group.is_empty && group.lag > 0).collect();
    if !stopped.is_empty() {
        let remedy = "Start the consumers. A group that is not needed any more can be deleted.";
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

    /// Whether the lag counts as growing after these seconds, in each of which 100 messages are produced.
    fn grows(seconds: i64, committed: impl Fn(i64) -> i64) -> bool {
        let (mut history, partition) = (History::default(), TopicPartition::new("orders", 0));
        let ms = |second: i64| 1_795_603_200_000 + 1000 * second;
        for second in (0..=seconds).step_by(10) {
            history.put(Number::End(partition.clone()), ms(second), (100 * second) as f64);
            history.put(Number::Lag("g".to_owned()), ms(second), (100 * second - committed(second)) as f64);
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
