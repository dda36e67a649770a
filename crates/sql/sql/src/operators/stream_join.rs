//! Joins rows of two streams that have the same key and are near each other in time.

use super::{Context, Failure, JoinCondition, Key, Operator, Row};
use crate::erasure::{KeyPart, Shapes, Trace};
use crate::parser::ast::JoinKind;
use crate::state::{StoreId, Stored, key_behind};
use crate::types::Value;

/// Rows match if the right one is at most `before` earlier and at most `after` later than the left one.
#[derive(Debug)]
pub(crate) struct StreamJoin {
    pub(crate) kind: JoinKind,
    /// The rows of the left and of the right side.
    pub(crate) stores: [StoreId; 2],
    /// Rows that have no match yet, sorted by the end of their wait.
    pub(crate) unmatched: StoreId,
    pub(crate) columns: [usize; 2],
    pub(crate) before: i64,
    pub(crate) after: i64,
    /// With a grace period, rows without a match are sent once none can arrive any more; without one, at once.
    pub(crate) grace: Option<i64>,
    /// How much older than the latest row of its side a row may be and still be matched.
    pub(crate) retention: i64,
    /// Number of key columns.
    pub(crate) key_length: usize,
    /// What a match needs besides key and time.
    pub(crate) condition: Option<JoinCondition>,
}

/// The store key for the time of a side's latest row. No row has an empty key.
const LATEST: &[u8] = &[];

impl StreamJoin {
    fn joined(&self, side: usize, own: Vec<Value>, other: Option<Vec<Value>>) -> Vec<Value> {
        let other = other.unwrap_or_else(|| vec![Value::Null; self.columns[1 - side]]);
        if side == 0 { [own, other].concat() } else { [other, own].concat() }
    }

    /// How much earlier, and how much later, a match of a row may be.
    const fn reach(&self, side: usize) -> (i64, i64) {
        if side == 0 { (self.before, self.after) } else { (self.after, self.before) }
    }

    /// The key of a row in `unmatched`. It starts with the time of the last possible match.
    fn waiting_key(&self, side: usize, key: &Key, time: i64, offset: i64) -> Vec<u8> {
        let (_, later) = self.reach(side);
        let mut bytes = Vec::with_capacity(64);
        bytes.extend(time.saturating_add(later).to_be_bytes());
        bytes.extend(time.to_be_bytes());
        bytes.extend(offset.to_be_bytes());
        bytes.push(side as u8);
        bytes.extend(key.bytes());
        bytes
    }
}

impl Operator for StreamJoin {
    fn on_row(&self, context: &mut Context<'_>, side: usize, mut row: Row) -> Result<(), Failure> {
        let Some(values) = row.new.take() else { return Ok(()) };
        if row.key.has_null() {
            context.problem("a row cannot be joined: its key is null");
            return Ok(());
        }
        *context.stream_time = row.time.max(*context.stream_time);
        let closed = context.closed_time();
        while self.send_closed(context, closed, row.partition) {}
        let key = row.key.bytes();
        let (earlier, later) = self.reach(side);
        let mut is_matched = false;
        let latest = |side: usize, context: &Context<'_>| {
            context.state.get(self.stores[side], LATEST).map_or(i64::MIN, |stored| stored.time)
        };
        // The store may still have older rows. The result must not depend on that.
        let expired = latest(1 - side, context).min(context.channel_time()).saturating_sub(self.retention);
        // No record has a time before 1970, so the keys are sorted by time.
        let near = [row.time.saturating_sub(earlier), row.time.saturating_add(later)];
        let near = near.map(|time| [&key[..], &time.max(0).to_be_bytes()].concat());
        for (other_key, other) in context.state.range(self.stores[1 - side], &near[0]..&key_behind(&near[1]))
        {
            if other.time <= expired {
                continue;
            }
            let joined = self.joined(side, values.clone(), Some(other.values));
            if self.condition.as_ref().is_some_and(|condition| !condition.holds(context, &row, &joined)) {
                continue;
            }
            is_matched = true;
            if self.grace.is_some() && self.kind.keeps_unmatched(1 - side) {
                let offset = other_key.last_chunk().map_or(0, |offset| i64::from_be_bytes(*offset));
                let waiting = self.waiting_key(1 - side, &row.key, other.time, offset);
                if context.state.get(self.unmatched, &waiting).is_some() {
                    context.state.put(self.unmatched, waiting, None);
                }
            }
            let time = row.time.max(other.time);
            context.out.push(Row { key: row.key.clone(), old: None, new: Some(joined), time, ..row });
        }
        if !is_matched && self.kind.keeps_unmatched(side) {
            let stored = Stored { time: row.time, values: values.clone() };
            // A late row is sent at once. Kafka Streams does so within the grace period, too, and the match may then follow.
            match self.grace.filter(|grace| row.time.saturating_add(later) >= closed.saturating_sub(*grace)) {
                Some(_) => {
                    let waiting = self.waiting_key(side, &row.key, row.time, row.offset);
                    context.state.put(self.unmatched, waiting, Some(stored));
                }
                None => {
                    let new = Some(self.joined(side, stored.values, None));
                    context.out.push(Row { key: row.key.clone(), old: None, new, ..row });
                }
            }
        }
        let own_latest = latest(side, context);
        if row.time > own_latest {
            let latest = Stored { time: row.time, values: Vec::new() };
            context.state.put(self.stores[side], LATEST.to_vec(), Some(latest));
        } else if row.time <= own_latest.min(context.channel_time()).saturating_sub(self.retention) {
            // No later row can match this one, so it is not stored.
            if !is_matched {
                context.late(row.time);
            }
            return Ok(());
        }
        let mut own_key = key;
        own_key.extend(row.time.to_be_bytes());
        own_key.extend(row.offset.to_be_bytes());
        context.state.put(self.stores[side], own_key, Some(Stored { time: row.time, values }));
        Ok(())
    }

    fn holds_rows(&self) -> bool {
        self.grace.is_some() && self.kind != JoinKind::Inner
    }

    /// Sends a row for which no match can arrive any more.
    fn send_closed(&self, context: &mut Context<'_>, until: i64, partition: i32) -> bool {
        let Some(grace) = self.grace else { return false };
        let Some((bytes, stored)) = context.state.first(self.unmatched) else { return false };
        let Some((numbers, rest)) = bytes.split_first_chunk::<24>() else { return false };
        let [end, _, offset] = [0, 1, 2].map(|index| i64::from_be_bytes(numbers.as_chunks().0[index]));
        if end >= until.saturating_sub(grace) {
            return false;
        }
        let side = usize::from(rest.first().copied().unwrap_or_default());
        let key = Key::read(rest.get(1..).unwrap_or_default(), self.key_length).unwrap_or_default();
        context.state.put(self.unmatched, bytes, None);
        let new = Some(self.joined(side, stored.values, None));
        context.out.push(Row { key, old: None, new, time: stored.time, partition, offset });
        true
    }

    fn grace(&self) -> Option<i64> {
        Some(self.retention.saturating_sub(self.before).saturating_sub(self.after))
    }

    fn trace(&self, [left, right]: [Trace; 2], stores: &mut Shapes) -> Trace {
        for (side, rows) in [&left, &right].into_iter().enumerate() {
            let waiting =
                rows.shape_with(&[KeyPart::Skip(24), KeyPart::Tag(vec![side as u8])], rows.values.clone());
            stores.extend([(self.stores[side], rows.shape()), (self.unmatched, waiting)]);
        }
        left.joined(&right)
    }

    fn describe(&self) -> String {
        let kind = format!("{:?}", self.kind).to_uppercase();
        let condition =
            self.condition.as_ref().map(|condition| format!(", if {}", condition.text)).unwrap_or_default();
        format!(
            "{kind} JOIN OF STREAMS within {} ms before and {} ms after{condition}",
            self.before, self.after
        )
    }
}
