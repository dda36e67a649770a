//! Window functions. A partition is a tree of its rows, each with the results that were sent for it.
//!
//! After a change, DataFusion evaluates the functions again over those rows that the change can reach, with the rows that these can see.
//! A running total or a rank goes on from the result of the row before them.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::physical_expr::window::WindowExpr;

use super::top::Ranking;
use super::{Arrangement, Context, Inbox, Operator, Router};
use crate::cells::convert;
use crate::error::{QueryError, Result, code};
use crate::views::changes::{Change, by_key};
use crate::views::codec::{
    Columns, FIRST_NULL, NULL, Reader, integer_bytes, write_double, write_integer, write_part,
};
use crate::views::delta::{Delta, WORK_BYTES_MAX, decoded, guarded};
use crate::views::tree::{Direction, Entries, Tree};

#[derive(Debug)]
pub(in crate::views) struct Over {
    pub(in crate::views) input: Arrangement,
    pub(in crate::views) schema: SchemaRef,
    pub(in crate::views) calls: Vec<WindowCall>,
    /// What the results of a row depend on, besides those that go on from an earlier one.
    pub(in crate::views) before: Reach,
    pub(in crate::views) after: Reach,
    /// Whether a result depends on the rows with the same order.
    pub(in crate::views) has_peers: bool,
}

#[derive(Debug)]
pub(in crate::views) struct WindowCall {
    pub(in crate::views) expr: Arc<dyn WindowExpr>,
    pub(in crate::views) data_type: DataType,
    pub(in crate::views) carry: Option<Carry>,
}

/// How the result over all rows so far follows from that of an earlier row, and that over the rows since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::views) enum Carry {
    Sum,
    Min,
    Max,
    First,
    Last,
    Rank(Ranking),
}

/// The rows on one side of a row. Each field adds some. Distances are those of the first key of the order.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::views) struct Reach {
    pub(in crate::views) rows: usize,
    pub(in crate::views) distance: Option<u128>,
    /// The rows up to the first two that are further apart than this.
    pub(in crate::views) gap: Option<u128>,
}

impl Reach {
    pub(in crate::views) const ALL: Self = Self { rows: usize::MAX, distance: None, gap: None };

    pub(in crate::views) fn add(&mut self, other: Self) {
        *self = Self {
            rows: self.rows.max(other.rows),
            distance: self.distance.max(other.distance),
            gap: self.gap.max(other.gap),
        };
    }
}

/// A row of a partition.
#[derive(Clone)]
struct Stored {
    item: Vec<u8>,
    order_length: usize,
    weight: i64,
    /// The results that were sent for its copies. New copies have none yet.
    results: Vec<Vec<u8>>,
}

impl Stored {
    fn read(item: &[u8], value: &[u8]) -> Result<Self> {
        let mut reader = Reader(value);
        let (weight, order_length, mut results) =
            (reader.long()?, reader.count()?.min(item.len()), Vec::new());
        while !reader.0.is_empty() {
            results.push(reader.part()?.to_vec());
        }
        Ok(Self { item: item.to_vec(), order_length, weight, results })
    }

    fn write(&self, out: &mut Vec<u8>) {
        if self.weight != 0 {
            write_integer(out, self.weight);
            write_integer(out, self.order_length as u64);
            self.results.iter().for_each(|results| write_part(out, results));
        }
    }

    fn order(&self) -> &[u8] {
        &self.item[..self.order_length]
    }

    fn row(&self) -> &[u8] {
        &self.item[self.order_length..]
    }

    fn copies(&self) -> usize {
        self.weight.max(0) as usize
    }
}

/// A partition whose rows are loaded.
struct Loader<'a> {
    over: &'a Over,
    tree: &'a Tree,
    entries: &'a dyn Entries,
    bytes: usize,
}

impl Loader<'_> {
    /// The rows within reach of an item, nearest first. Each of the `later` changes that they pass adds its own reach, and is taken.
    fn beside(
        &mut self,
        (item, order): (&[u8], &[u8]),
        direction: Direction,
        reach: Reach,
        later: &mut &[Change<'_>],
    ) -> Result<Vec<Stored>> {
        let (over, mut rows) = (self.over, Vec::<Stored>::new());
        let (mut origin, mut last, mut count, mut is_at_end) =
            (over.position(order), order.to_vec(), 0, true);
        self.tree.scan(self.entries, Some(item), direction, &mut |item, value| {
            let row = Stored::read(item, value)?;
            let mut is_changed = false;
            while let Some(change) = later.first().filter(|change| change.item <= item) {
                (origin, last, count, is_changed) =
                    (over.position(change.order()), change.order().to_vec(), 0, change.item == item);
                *later = &later[1..];
            }
            let is_within = |from: Option<i128>, most: u128| match (from, over.position(row.order())) {
                (Some(from), Some(to)) => from.abs_diff(to) <= most,
                (from, to) => from == to,
            };
            is_at_end = is_changed
                || count < reach.rows
                || over.has_peers && row.order() == last
                || reach.distance.is_some_and(|distance| is_within(origin, distance))
                || reach.gap.is_some_and(|gap| is_within(over.position(&last), gap));
            if is_at_end && row.weight > 0 {
                self.bytes = self.bytes.saturating_add((item.len() + 100).saturating_mul(row.copies()));
                count += usize::from(!is_changed);
                row.order().clone_into(&mut last);
                rows.push(row);
            }
            check_size(self.bytes).map(|()| is_at_end)
        })?;
        if is_at_end {
            *later = &[];
        }
        Ok(rows)
    }

    /// The rows whose results the first changes may alter, with the rows before and after these that they depend on.
    fn next(&mut self, changes: &mut &[Change<'_>]) -> Result<[Vec<Stored>; 3]> {
        let Over { before, after, .. } = *self.over;
        let (first, has_carry) = (changes[0], self.over.calls.iter().any(|call| call.carry.is_some()));
        *changes = &changes[1..];
        let mut affected =
            self.beside((first.item, first.order()), Direction::Backward, after, &mut &[][..])?;
        affected.reverse();
        let own = self
            .tree
            .get(self.entries, first.item)?
            .map(|value| Stored::read(first.item, &value))
            .transpose()?;
        if let Some(own) = own.filter(|own| own.weight > 0) {
            self.bytes = self.bytes.saturating_add(own.copies().saturating_mul(first.item.len() + 100));
            check_size(self.bytes)?;
            affected.push(own);
        }
        let reach = if has_carry { Reach::ALL } else { before };
        affected.extend(self.beside((first.item, first.order()), Direction::Forward, reach, changes)?);
        let Some((first, last)) = affected.first().zip(affected.last()) else {
            return Ok(Default::default());
        };
        let reach = Reach { rows: before.rows.max(has_carry.into()), ..before };
        let mut earlier =
            self.beside((&first.item, first.order()), Direction::Backward, reach, &mut &[][..])?;
        earlier.reverse();
        let later = self.beside((&last.item, last.order()), Direction::Forward, after, &mut &[][..])?;
        Ok([earlier, affected, later])
    }
}

fn check_size(bytes: usize) -> Result<()> {
    let message = || {
        format!(
            "a single change affects more than {} MiB of rows in a window; add PARTITION BY or a bounded frame, or filter out old rows with now()",
            WORK_BYTES_MAX >> 20
        )
    };
    (bytes <= WORK_BYTES_MAX).then_some(()).ok_or_else(|| QueryError::new(code::LIMIT, message()))
}

impl Over {
    /// How many rows a change may need beyond the [lookback](Self::lookback).
    fn rows_needed(&self) -> usize {
        let has_carry = self.calls.iter().any(|call| call.carry.is_some());
        self.before.rows.saturating_add(self.after.rows).saturating_add(has_carry.into())
    }

    /// The distance within which a change needs the earlier rows. `None` if it may need any.
    pub(in crate::views) fn lookback(&self) -> Option<i64> {
        let distance = self.before.distance.unwrap_or(0) + self.after.distance.unwrap_or(0);
        match self.before.gap {
            Some(gap) => (distance == 0 && self.rows_needed() == 0).then_some(gap),
            None => (self.rows_needed() < usize::MAX && (self.after.rows == 0 || distance == 0))
                .then_some(distance),
        }?
        .try_into()
        .ok()
    }

    /// The time of the first row that is still needed, if the lookback of later changes ends at `end`.
    fn first_needed(&self, tree: &Tree, entries: &dyn Entries, end: i64) -> Result<i64> {
        let start = integer_bytes(end);
        let mut next = i64::MAX;
        tree.scan(entries, Some(&start), Direction::Forward, &mut |item, _| {
            next = Reader(item).long()?;
            Ok(false)
        })?;

        let mut count = 0;
        tree.scan(entries, Some(&start), Direction::Backward, &mut |item, _| {
            let time = Reader(item).long()?;
            let is_needed = count < self.rows_needed()
                || self.before.gap.is_some_and(|gap| u128::from(next.abs_diff(time)) <= gap);
            count += 1;
            next = if is_needed { time } else { next };
            Ok(is_needed)
        })?;
        Ok(next.min(end))
    }

    /// The first key of an order as a number. It has a meaning only if a reach has a distance or a gap.
    fn position(&self, order: &[u8]) -> Option<i128> {
        let is_needed = [self.before, self.after].iter().any(|reach| reach.distance.or(reach.gap).is_some());
        order.first().filter(|first| is_needed && ![NULL, FIRST_NULL].contains(first))?;
        let (mask, mut bytes) = (if self.input.directions[0].descending { 255 } else { 0 }, [0; 17]);
        bytes.iter_mut().zip(order).for_each(|(own, byte)| *own = byte ^ mask);
        Reader(&bytes).integer().ok()
    }

    /// Stores the new weights, and takes back the copies that are gone.
    fn apply(context: &mut Context<'_, '_>, tree: &Tree, changes: &[Change<'_>]) -> Result<()> {
        let items: Vec<&[u8]> = changes.iter().map(|change| change.item).collect();
        tree.update(context.store, &items, &mut |index, old, new| {
            let Change { item, order_length, weight, .. } = changes[index];
            let mut row = match old {
                [] => Stored { item: item.to_vec(), order_length, weight: 0, results: Vec::new() },
                _ => Stored::read(item, old)?,
            };
            row.weight = row.weight.wrapping_add(weight);
            for results in row.results.split_off(row.copies().min(row.results.len())) {
                context.out.emit(&[row.row(), &results], -1);
            }
            row.write(new);
            Ok(())
        })
    }

    /// The results for each copy of the affected rows.
    fn evaluate(&self, [earlier, affected, later]: &[Vec<Stored>; 3]) -> Result<Vec<Vec<u8>>> {
        let copies = |rows: &[Stored]| rows.iter().map(Stored::copies).sum::<usize>();
        let all = earlier.iter().chain(affected).chain(later);
        let all: Vec<&[u8]> = all.flat_map(|row| std::iter::repeat_n(row.row(), row.copies())).collect();
        let rows: RecordBatch = decoded(&self.schema, all.into_iter())?;
        let (start, mut results) = (copies(earlier), vec![Vec::new(); copies(affected)]);
        let mut carried = earlier.last().and_then(|row| row.results.last()).map(|results| Reader(results));
        let peers =
            earlier.iter().rev().take_while(|row| Some(row.order()) == earlier.last().map(Stored::order));
        let peers = peers.map(Stored::copies).sum::<usize>() as i128;
        let mut value = Vec::new();
        for call in &self.calls {
            let skipped = if call.carry.is_some() { start } else { 0 };
            let values =
                guarded(|| Ok(call.expr.evaluate(&rows.slice(skipped, rows.num_rows() - skipped))?))?;
            let values = Columns::new(&[convert(&values, &call.data_type)?])?;
            let before = carried.as_mut().map(|reader| reader.value(&call.data_type)).transpose()?;
            for (index, out) in results.iter_mut().enumerate() {
                value.clear();
                values.write_row(&mut value, start - skipped + index);
                match call.carry.zip(before) {
                    Some((carry, before)) => carry.combine(out, before, &value, &call.data_type, peers)?,
                    None => out.extend_from_slice(&value),
                }
            }
        }
        Ok(results)
    }
}

impl Carry {
    /// `peers` is the number of rows that have the rank of the earlier row.
    fn combine(
        self,
        out: &mut Vec<u8>,
        before: &[u8],
        since: &[u8],
        data_type: &DataType,
        peers: i128,
    ) -> Result<()> {
        match self {
            Self::First => out.extend_from_slice(before),
            _ if since == [NULL] => out.extend_from_slice(before),
            _ if before == [NULL] => out.extend_from_slice(since),
            Self::Last => out.extend_from_slice(since),
            Self::Min => out.extend_from_slice(before.min(since)),
            Self::Max => out.extend_from_slice(before.max(since)),
            Self::Sum if data_type.is_floating() => {
                write_double(out, crate::sum::added(Reader(before).double()?, Reader(since).double()?));
            }
            Self::Sum | Self::Rank(_) => {
                let skipped = if self == Self::Rank(Ranking::Rank) { peers - 1 } else { 0 };
                write_integer(
                    out,
                    Reader(before).integer()?.wrapping_add(Reader(since).integer()? + skipped),
                );
            }
        }
        Ok(())
    }
}

impl Operator for Over {
    fn arrange(&self, _: usize, delta: Delta, router: &mut Router<'_>) -> Result<()> {
        self.input.send(delta, router)
    }

    fn forget(&self, context: &mut Context<'_, '_>, _: usize, key: &[u8], before: Option<i64>) -> Result<()> {
        let tree = context.space(0).tree(key);
        let end = before.map(|end| self.first_needed(&tree, context.store, end)).transpose()?;
        tree.remove_before(context.store, end)
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let mut done = 0;
        for mut changes in by_key(&inbox.sides[0].consolidate()) {
            if context.is_full() {
                break;
            }
            let tree = context.space(0).tree(changes[0].key);
            Self::apply(context, &tree, changes)?;
            done += changes.len();
            while !changes.is_empty() {
                let rows = Loader { over: self, tree: &tree, entries: context.store, bytes: 0 }
                    .next(&mut changes)?;
                if rows[1].is_empty() {
                    continue;
                }
                let mut results = self.evaluate(&rows)?.into_iter();
                let [_, mut affected, _] = rows;
                affected.retain_mut(|row| {
                    let new: Vec<Vec<u8>> = results.by_ref().take(row.copies()).collect();
                    for (index, results) in
                        new.iter().enumerate().filter(|(index, new)| row.results.get(*index) != Some(new))
                    {
                        row.results.get(index).inspect(|old| context.out.emit(&[row.row(), old], -1));
                        context.out.emit(&[row.row(), results], 1);
                    }
                    std::mem::replace(&mut row.results, new) != row.results
                });
                let items: Vec<&[u8]> = affected.iter().map(|row| &row.item[..]).collect();
                tree.update(context.store, &items, &mut |index, _, new| {
                    affected[index].write(new);
                    Ok(())
                })?;
            }
        }
        inbox.sides[0].remove_first(done);
        Ok(())
    }
}
