//! Orders in the metadata.
//!
//! An order is a resource of [`RESOURCE_TYPE`] with ordinary `ConfigRecord`s, and its id is the resource's name. It never changes,
//! and is never removed: a replica may return, or be added, at any time.
//!
//! | key | value |
//! | --- | --- |
//! | `offsets/TOPIC_ID/PARTITION/N` | runs, such as `3:17-17 4:20-25`: leader epoch, first and last offset. The epoch -2 is a purge |
//! | `notes` | what the command has not reached or checked, in lines for the receipt |
//! | `order` | time in ms, and principal; written last, and the order exists from then on |

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;

use crate::{Offsets, Run};

/// The resource type of orders in a `ConfigRecord`. Apache Kafka and earlier releases ignore such records.
pub const RESOURCE_TYPE: i8 = 112;

/// How many [`Run`]s an order has at most. Each takes about 20 bytes in the metadata, and at most 52.
pub const RUNS_MAX: usize = 100_000;

/// How many partitions an order has at most. Each takes a record in one batch of the metadata log.
pub const PARTITIONS_MAX: usize = 5000;

/// A value has at most 32,767 bytes.
const RUNS_PER_ENTRY: usize = 500;

/// The limit of an order's notes, which are one value.
const NOTES_BYTES_MAX: usize = 30_000;

const NOTES: &str = "notes";
const ORDER: &str = "order";
const OFFSETS_PREFIX: &str = "offsets/";

/// A partition. A later topic with the same name has another id, and keeps its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The id of its topic.
    pub topic_id: Uuid,
    /// Its number.
    pub partition: i32,
}

/// The records that one command erases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    /// The command chooses it, so that a repeated request does no harm.
    pub id: Uuid,
    /// Who gave it, such as `User:ann`.
    pub principal: String,
    /// When the controller stored it.
    pub time: Timestamp,
    /// The records.
    pub partitions: BTreeMap<PartitionId, Offsets>,
}

/// The key and the value of a `ConfigRecord`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// The value.
    pub value: String,
}

impl Entry {
    /// The entry with the notes of an order, unless it has none.
    pub fn of_notes(notes: &str) -> Option<Self> {
        let value = notes[..notes.floor_char_boundary(NOTES_BYTES_MAX)].to_owned();
        (!notes.is_empty()).then(|| Self { key: NOTES.to_owned(), value })
    }
}

impl Order {
    /// The number of records.
    pub fn count(&self) -> u64 {
        self.partitions.values().map(Offsets::count).fold(0, u64::saturating_add)
    }

    /// Checks the limits.
    ///
    /// # Errors
    ///
    /// With the cause and the remedy.
    pub fn check(&self) -> Result<(), String> {
        let runs: usize = self.partitions.values().map(|offsets| offsets.runs().len()).sum();
        let partitions = self.partitions.len();
        if partitions == 0 || self.partitions.values().any(Offsets::is_empty) {
            return Err("an erasure request must include records in each of its partitions".to_owned());
        }
        if runs > RUNS_MAX || partitions > PARTITIONS_MAX {
            return Err(format!(
                "the erasure request covers {runs} offset ranges in {partitions} partitions, and the \
                 limits are {RUNS_MAX} ranges and {PARTITIONS_MAX} partitions; specify fewer topics \
                 at a time"
            ));
        }
        Ok(())
    }

    /// What the metadata store, in this order.
    pub fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (PartitionId { topic_id, partition }, offsets) in &self.partitions {
            let runs: Vec<Run> = offsets.stored_runs().collect();
            for (index, runs) in runs.chunks(RUNS_PER_ENTRY).enumerate() {
                let text = |run: &Run| format!("{}:{}-{}", run.leader_epoch.0, run.first.0, run.last.0);
                let value = runs.iter().map(text).collect::<Vec<_>>().join(" ");
                entries.push(Entry { key: format!("{OFFSETS_PREFIX}{topic_id}/{partition}/{index}"), value });
            }
        }
        entries.push(Entry { key: ORDER.to_owned(), value: format!("{} {}", self.time.0, self.principal) });
        entries
    }
}

/// All orders of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Orders {
    orders: BTreeMap<Uuid, Arc<Order>>,
    by_partition: BTreeMap<PartitionId, Arc<Offsets>>,
    notes: BTreeMap<Uuid, String>,
    /// The runs of orders whose last entry has not been replayed yet.
    incomplete: BTreeMap<Uuid, BTreeMap<PartitionId, Vec<Run>>>,
}

impl Orders {
    /// The offsets of all orders for a partition. The `Arc` is another one after each order for it.
    pub fn of_partition(&self, partition: PartitionId) -> Option<&Arc<Offsets>> {
        self.by_partition.get(&partition)
    }

    /// All partitions that have orders, with their offsets.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Arc<Offsets>)> {
        self.by_partition.iter().map(|(partition, offsets)| (*partition, offsets))
    }

    /// The order with this id.
    pub fn order(&self, id: Uuid) -> Option<&Arc<Order>> {
        self.orders.get(&id)
    }

    /// What the command of an order has not reached or checked, in lines.
    pub fn notes(&self, id: Uuid) -> &str {
        self.notes.get(&id).map_or("", String::as_str)
    }

    /// All orders, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Order>> {
        self.orders.values()
    }

    /// Whether there is no order.
    pub fn is_empty(&self) -> bool {
        self.orders.is_empty()
    }

    /// Adds an order.
    pub fn insert(&mut self, order: Order) {
        for (partition, offsets) in &order.partitions {
            let all = self.by_partition.entry(*partition).or_default();
            *all = Arc::new(all.union(offsets));
        }
        self.orders.insert(order.id, Arc::new(order));
    }

    /// Applies a `ConfigRecord` of the resource `name`. Keys of later releases are ignored.
    pub fn replay(&mut self, name: &str, key: &str, value: &str) {
        let Ok(id) = name.parse::<Uuid>() else { return };
        if let Some(partition) = parse_partition(key) {
            let runs = self.incomplete.entry(id).or_default().entry(partition).or_default();
            runs.extend(value.split(' ').filter_map(parse_run));
        } else if key == NOTES {
            self.notes.insert(id, value.to_owned());
        } else if key == ORDER
            && let Some((time, principal)) = value.split_once(' ')
            && let Some(runs) = self.incomplete.remove(&id)
        {
            let partitions = runs.into_iter().map(|(partition, runs)| (partition, Offsets::from_iter(runs)));
            let time = time.parse().map_or(Timestamp::NONE, Timestamp);
            self.insert(Order {
                id,
                principal: principal.to_owned(),
                time,
                partitions: partitions.collect(),
            });
        }
    }
}

fn parse_partition(key: &str) -> Option<PartitionId> {
    let mut parts = key.strip_prefix(OFFSETS_PREFIX)?.split('/');
    Some(PartitionId { topic_id: parts.next()?.parse().ok()?, partition: parts.next()?.parse().ok()? })
}

fn parse_run(text: &str) -> Option<Run> {
    let (epoch, offsets) = text.split_once(':')?;
    let (first, last) = offsets.split_once('-')?;
    let (first, last) = (Offset(first.parse().ok()?), Offset(last.parse().ok()?));
    Some(Run { leader_epoch: LeaderEpoch(epoch.parse().ok()?), first, last })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId { topic_id: Uuid::ZERO, partition: 3 };

    fn order(id: &str, offsets: impl Iterator<Item = i64>) -> Order {
        let offsets = offsets.map(|offset| Run::of_record(Offset(offset), LeaderEpoch::NONE)).collect();
        let partitions = BTreeMap::from([(PARTITION, offsets)]);
        Order { id: id.parse().unwrap(), principal: "User:CN=Ann Lee".into(), time: Timestamp(7), partitions }
    }

    #[test]
    fn orders_survive_their_entries() {
        let large = order("AAAAAAAAAAAAAAAAAAAAAQ", (0..1200).map(|index| i64::MAX - 1 - 2 * index));
        let small = order("AAAAAAAAAAAAAAAAAAAAAg", 0..3);
        let mut orders = Orders::default();
        for order in [&large, &small] {
            for entry in order.entries() {
                assert!(entry.value.len() <= 32_767 && orders.order(order.id).is_none());
                orders.replay(&order.id.to_string(), &entry.key, &entry.value);
            }
            assert_eq!(**orders.order(order.id).unwrap(), *order);
        }
        assert_eq!(orders.of_partition(PARTITION).unwrap().count(), 1203);
    }

    #[test]
    fn order_above_the_limit_or_without_records_is_refused() {
        let with =
            |runs: usize| order("AAAAAAAAAAAAAAAAAAAAAQ", (0..runs as i64).map(|index| 2 * index)).check();
        assert!(with(RUNS_MAX).is_ok() && with(0).is_err());
        assert!(with(RUNS_MAX + 1).unwrap_err().contains("100001 offset ranges"));
    }
}
