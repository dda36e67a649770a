//! The metrics of mirrors.

use ottla_mirror::messages::{LinkStatus, PartitionStatus, State, TopicStatus};

use super::exposition::{Exposition, Labels};
use super::table::mirrors::{BYTES, LAG_RECORDS, LAG_SECONDS, OFFSETS_AGE, PARTITIONS};

pub(super) fn encode(out: &mut Exposition, links: &[LinkStatus]) {
    let of = |link: &LinkStatus| -> Labels { vec![("mirror", link.name.to_string())] };
    let with = |link: &LinkStatus, label, value: &str| [of(link), vec![(label, value.to_owned())]].concat();
    let seconds = |ms: i64| ms as f64 / 1000.0;
    let topics = || {
        let all = links.iter().flat_map(|link| link.topics.iter().map(move |topic| (link, topic)));
        all.filter(|(_, topic)| !topic.partitions.is_empty())
            .map(|(link, topic)| (with(link, "topic", &topic.name), topic))
    };
    let lag = |topic: &TopicStatus| topic.partitions.iter().map(PartitionStatus::lag).sum::<i64>();
    out.gauges(&LAG_RECORDS, topics().map(|(labels, topic)| (labels, lag(topic) as f64)));
    let lag_ms =
        |topic: &TopicStatus| topic.partitions.iter().map(|partition| partition.lag_ms).max().unwrap_or(0);
    out.gauges(&LAG_SECONDS, topics().map(|(labels, topic)| (labels, seconds(lag_ms(topic)))));
    out.counters(&BYTES, links.iter().map(|link| (of(link), link.bytes.unsigned_abs())));
    let in_state = |link: &LinkStatus, state: State| {
        let partitions = link.topics.iter().flat_map(|topic| &topic.partitions);
        (
            with(link, "state", state.name()),
            partitions.filter(|partition| partition.state() == state).count() as f64,
        )
    };
    // A partition without a leader has no node that could count it.
    let states = || State::ALL.iter().filter(|state| **state != State::NoLeader);
    out.gauges(&PARTITIONS, links.iter().flat_map(|link| states().map(|state| in_state(link, *state))));
    out.gauges(
        &OFFSETS_AGE,
        links.iter().filter_map(|link| Some((of(link), seconds(link.offsets.as_ref()?.age_ms)))),
    );
}
