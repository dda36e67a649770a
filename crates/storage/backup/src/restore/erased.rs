//! The orders of `ottla forget` in a restore.
//!
//! An order for a topic counts for all topics of its [`lineage`]: they have the same records at the same offsets and leader epochs.
//! What each copy has got later has epochs of its own. A copy under another name has other users, and so a lineage of its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ottla_forget::{Offsets, Order, Orders, PartitionId, Run, is_internal};
use ottla_mirror::listed;
use ottla_mirror::origin::{id_of_copy, lineage};
use ottla_record::Offset;
use ottla_wire::{KafkaString, Uuid};

use super::{Plan, PlannedTopic, Span, has_definitions};

/// How the names of the SQL server's own topics begin.
const SQL_PREFIX: &str = "_confluent-ksql-";

/// What precedes the name of a view in the names of its internal topics.
const VIEW_MARK: &str = "query_MV_";

/// The materialized views that a restore brings back from before an erasure.
#[derive(Debug, PartialEq, Eq)]
pub struct OutdatedViews {
    /// The restored topics that a later order has erased in. Their readers are outdated.
    pub topics: BTreeSet<String>,
    /// Those of them that are views. They have lost their rows.
    pub views: BTreeSet<String>,
}

/// The records of an order in a restored partition.
struct Part<'a> {
    topic: &'a PlannedTopic,
    partition: i32,
    span: Span,
    offsets: &'a Offsets,
}

/// The origin of a copy under another name. It depends on the name alone, so a copy that gets the first name back has the first origin.
pub(super) fn renamed(id: Uuid, name: &str, new_name: &str) -> Uuid {
    // FNV-1a, which is the same in all releases.
    let hash = |name: &str| {
        let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        name.bytes().fold(0xcbf2_9ce4_8422_2325, step)
    };
    // The first byte stays, since the text of an id must not begin with a dash.
    let change = (hash(name) ^ hash(new_name)) & (u64::MAX >> 8);
    Uuid((u128::from_be_bytes(id.0) ^ (u128::from(change) << 64)).to_be_bytes())
}

/// What the origin of a [`renamed`] copy shares with the id of the first topic, and with no copy's id.
fn second_half(id: Uuid) -> u64 {
    u128::from_be_bytes(id.0) as u64
}

/// The id of the SQL query that has this changelog, such as `CTAS_SUMS_3`.
fn query_of(topic: &str) -> Option<&str> {
    let (_, rest) = topic.strip_prefix(SQL_PREFIX)?.strip_suffix("-changelog")?.split_once("query_")?;
    // The names of the table and of the store may have dashes, too.
    let mut starts = rest.match_indices('-').map(|(end, _)| &rest[..end]);
    Some(starts.find(|id| id.ends_with(|last: char| last.is_ascii_digit())).unwrap_or(rest))
}

/// The id of a build is the name of its view and eight hexadecimal digits.
fn belongs_to_view(topic: &str, view: &str) -> bool {
    let build = || {
        let (_, rest) = topic.strip_prefix(SQL_PREFIX)?.split_once(VIEW_MARK)?;
        Some(rest.strip_prefix(view)?.strip_prefix('_')?.split_once('-')?.0)
    };
    build().is_some_and(|build| build.len() == 8 && build.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

impl Plan {
    /// Leaves out the records of these orders, too. A cluster may have some that no run has stored yet.
    pub fn add_orders(&mut self, orders: Vec<Order>) {
        self.orders.extend(orders);
        // Of the orders that repeat each other, the first and the most complete one gives the receipt.
        self.orders.sort_by_key(|order| (order.time, Reverse(order.count())));
        let mut runs: BTreeMap<i64, Vec<Run>> = BTreeMap::new();
        for part in self.parts().into_iter().flat_map(|(_, parts)| parts) {
            runs.entry(part.span.series).or_default().extend(part.offsets.runs());
        }
        self.erased = runs.into_iter().map(|(series, runs)| (series, Offsets::from_iter(runs))).collect();
    }

    fn parts(&self) -> Vec<(&Order, Vec<Part<'_>>)> {
        let mut by_lineage: BTreeMap<u64, Vec<&PlannedTopic>> = BTreeMap::new();
        let mut copies: BTreeMap<u64, Vec<&PlannedTopic>> = BTreeMap::new();
        for topic in &self.topics {
            if topic.first_id() != topic.id {
                copies.entry(second_half(topic.first_id())).or_default().push(topic);
            }
            // The last two differ if a controller of an earlier release has made the copy.
            let ids = topic.origin().into_iter().flat_map(|origin| [origin.id, topic.first_id(), topic.id]);
            for first in ids.map(lineage).collect::<BTreeSet<_>>() {
                by_lineage.entry(first).or_default().push(topic);
            }
        }
        let mut all = Vec::new();
        for order in &self.orders {
            let mut parts = Vec::new();
            for (&PartitionId { topic_id, partition }, offsets) in &order.partitions {
                let topics = [by_lineage.get(&lineage(topic_id)), copies.get(&second_half(topic_id))];
                for &topic in topics.into_iter().flatten().flatten() {
                    let span = usize::try_from(partition).ok().and_then(|index| topic.partitions.get(index));
                    parts.extend(span.map(|&span| Part { topic, partition, span, offsets }));
                }
            }
            all.push((order, parts));
        }
        all
    }

    /// Names the topics that may bring back a forgotten person. An order has only the records that its search has found, and never
    /// what was searched for.
    pub fn erasure_warning(&self) -> Option<String> {
        let has_later_order = self.orders.iter().any(|order| order.time.0 > self.time_ms);
        let is_concerned = |topic: &&PlannedTopic| {
            (has_later_order && !is_internal(&topic.name))
                || topic.partitions.iter().any(|span| self.erased.contains_key(&span.series))
        };
        let names = listed(self.topics.iter().filter(is_concerned).map(|topic| &topic.new_name));
        (!names.is_empty()).then(|| {
            format!(
                "records that ottla forget has erased are left out. Records that retention or compaction \
             had already removed when ottla forget searched may be restored, so run it again for: \
             {names}"
            )
        })
    }

    /// Names the queries that lose rows of their state. `ottla forget` has appended cleaned copies of the rows that people share, but
    /// after the restored moment.
    pub fn state_warning(&self) -> Option<String> {
        let later = self.parts().into_iter().filter(|(order, _)| order.time.0 > self.time_ms);
        let loses_rows = |Part { topic, span, offsets, .. }: &Part<'_>| {
            let is_restored =
                |run: &Run| run.first.0 < span.cut_offset && run.leader_epoch.0 <= topic.leader_epoch;
            offsets.runs().iter().any(is_restored)
        };
        let parts = later.flat_map(|(_, parts)| parts).filter(loses_rows);
        let changelogs = parts.map(|part| &part.topic.new_name).filter(|name| !name.contains(VIEW_MARK));
        let queries: BTreeSet<&str> = changelogs.filter_map(|name| query_of(name)).collect();
        (!queries.is_empty()).then(|| {
            format!(
                "ottla forget has erased rows in the state of queries after this restore point. The \
             cleaned rows that replaced them are not restored, so aggregates that include other \
             people's data may be lost. Restore a run from after the erasure, or TERMINATE each \
             query, DROP its result and create it again with auto.offset.reset=earliest: {}",
                Vec::from_iter(queries).join(", ")
            )
        })
    }

    /// What to rebuild, if the plan restores materialized views to a moment before an erasure.
    pub fn outdated_views(&self) -> Option<OutdatedViews> {
        let is_own = |topic: &&PlannedTopic| topic.name == topic.new_name;
        let names = || self.topics.iter().filter(is_own).map(|topic| topic.name.as_str());
        let has_views = names().any(|name| name.starts_with(SQL_PREFIX) && name.contains(VIEW_MARK))
            && names().any(|name| name.starts_with(SQL_PREFIX) && has_definitions(name));

        let later = self.parts().into_iter().filter(|(order, _)| order.time.0 > self.time_ms);
        let erased = later.flat_map(|(_, parts)| parts).map(|part| part.topic).filter(is_own);
        let topics: BTreeSet<String> = erased
            .map(|topic| topic.name.to_string())
            .filter(|name| !is_internal(name) && !name.starts_with(SQL_PREFIX))
            .collect();

        let is_view = |topic: &&String| names().any(|name| belongs_to_view(name, topic));
        let views = topics.iter().filter(is_view).cloned().collect();
        (has_views && !topics.is_empty()).then_some(OutdatedViews { topics, views })
    }

    /// The orders that the new cluster must get, for its receipts and for later copies. `ids` are those of the restored topics, and
    /// `present` the orders that it has.
    pub fn orders_for(&self, ids: &BTreeMap<KafkaString, Uuid>, present: Vec<Order>) -> Vec<Order> {
        let (mut known, mut orders) = (Orders::default(), Vec::new());
        present.into_iter().for_each(|order| known.insert(order));
        for (order, parts) in self.parts() {
            let mut partitions: BTreeMap<PartitionId, Offsets> = BTreeMap::new();
            for Part { topic, partition, span, offsets } in parts {
                let Some(&topic_id) = ids.get(&topic.new_name) else { continue };
                // Later offsets and epochs belong to the records that the topic will get.
                let old = offsets.runs().iter().filter(|run| run.leader_epoch.0 <= topic.leader_epoch);
                let restored: Offsets =
                    old.map(|run| Run { last: run.last.min(Offset(span.cut_offset - 1)), ..*run }).collect();
                let id = PartitionId { topic_id, partition };
                if !restored.is_empty()
                    && !known.of_partition(id).is_some_and(|known| known.covers(&restored))
                {
                    let all = partitions.entry(id).or_default();
                    *all = all.union(&restored);
                }
            }
            let Some(first) = partitions.keys().next() else { continue };
            // An order never changes, so the cluster that has given it gets another one.
            let id =
                if known.order(order.id).is_some() { id_of_copy(order.id, first.topic_id) } else { order.id };
            let new = Order { id, partitions, principal: order.principal.clone(), time: order.time };
            known.insert(new.clone());
            orders.push(new);
        }
        orders
    }
}
