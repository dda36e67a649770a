//! Measures what is written to each topic, for lists and graphs.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_io::now_ms;
use ottla_wire::KafkaString;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::view;
use crate::core::history::History;
use crate::core::history::{Number, Unit};
use crate::core::traffic::PartitionEnd;

/// Partitions whose end offsets are asked for. The topics after them, in the order of their names, have no traffic.
const PARTITIONS_MAX: usize = 50_000;

/// The pause after a measurement, as a multiple of its time. Clusters with many partitions are asked less often.
const PAUSES: u32 = 50;

/// Asks for the ends of all partitions, and returns the pause before the next call.
/// After a failure, the next measurement covers the time of both.
pub(super) async fn measure(admin: &Admin, history: &Mutex<History>) -> Duration {
    let start = Instant::now();
    let Ok(view) = view::look(admin).await else { return Duration::ZERO };
    let mut asked = BTreeMap::new();
    for topic in &view.topics {
        let name = KafkaString::from(topic.name.as_str());
        let indexes = topic.led_partitions();
        asked.extend(
            indexes.map(|partition| (TopicPartition { topic: name.clone(), partition }, OffsetSpec::Latest)),
        );
        if asked.len() >= PARTITIONS_MAX {
            break;
        }
    }
    let ends = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
    let pause = PAUSES * start.elapsed();

    let now = now_ms();
    let partition = |topic: &KafkaString, index: usize, bytes: Option<i64>| {
        let place = TopicPartition { topic: topic.clone(), partition: index as i32 };
        let offset = ends.get(&place).and_then(|end| Some(end.as_ref().ok()?.offset.0));
        PartitionEnd { offset, bytes }
    };
    let topics = view.topics.iter().map(|topic| {
        let name = KafkaString::from(topic.name.as_str());
        let partitions =
            (0..topic.partitions).map(|index| partition(&name, index, topic.sizes.get(index).copied()));
        (topic.name.clone(), partitions.collect())
    });
    let mut history = history.lock();
    history.traffic.measure(topics, now);
    // The history may not have room for all topics. The largest come first.
    let mut largest: Vec<_> = view.topics.iter().collect();
    largest.sort_by_key(|topic| std::cmp::Reverse(topic.bytes));
    let all = history.traffic.total_of_all();
    history.put(Number::Written(None, Unit::Messages), now, all.messages);
    history.put(Number::Written(None, Unit::Bytes), now, all.bytes);
    for topic in largest {
        let Some(total) = history.traffic.total(&topic.name) else { continue };
        let name = || Some(topic.name.clone());
        history.put(Number::Written(name(), Unit::Messages), now, total.messages);
        history.put(Number::Written(name(), Unit::Bytes), now, total.bytes);
        if let Some(bytes) = topic.bytes {
            history.put(Number::Size(topic.name.clone()), now, bytes as f64);
        }
    }
    pause
}
