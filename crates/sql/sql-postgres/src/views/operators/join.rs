//! Inner, outer, semi and anti joins. Each side has a tree for each key.
//!
//! The changes of one side meet the stored rows of the other, and are then stored themselves. The value of a stored row is its weight and
//! its degree: the weight of all rows that it matches. An outer, semi or anti join shows a row alone by that degree.
//!
//! In an interval join, each item begins with its time, so a change meets only the rows near it.

use std::ops::RangeInclusive;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::logical_expr::JoinType;

use super::{Arrangement, Context, Inbox, NULL_KEY, OUTPUT_BYTES_MAX, Operator, Router};
use crate::error::Result;
use crate::views::changes::{Change, Changes};
use crate::views::codec::{NULL, Reader, integer_bytes, write_integer, write_part};
use crate::views::delta::{Delta, Formula, decoded};
use crate::views::time_ranges::{Span, reversed};
use crate::views::tree::Direction;

/// So many changes of a key, or so many bytes of them, meet the other side together.
const GROUP_ROWS_MAX: usize = 256;
const GROUP_BYTES_MAX: usize = 256 << 10;

#[derive(Debug)]
pub(in crate::views) struct Join {
    pub(in crate::views) sides: [Arrangement; 2],
    pub(in crate::views) kind: JoinType,
    /// What a pair must meet besides its key, with the columns of both sides.
    pub(in crate::views) condition: Option<(Formula, SchemaRef)>,
    /// For each side, whether it stores the rows that it shows although their key is null. Only an inheriting build reads them.
    pub(in crate::views) keeps_null_keys: [bool; 2],
    /// In an interval join, the limits of the right time minus the left one.
    pub(in crate::views) span: Option<Span>,
}

/// How far a group of changes has come among the rows of the other side.
#[derive(Default)]
struct Cursor {
    after: Option<Vec<u8>>,
    degrees: Vec<i64>,
}

impl Cursor {
    fn read(bytes: &[u8]) -> Result<Self> {
        let (mut reader, mut cursor) = (Reader(bytes), Self::default());
        if !bytes.is_empty() {
            cursor.after = Some(reader.part()?.to_vec());
        }
        while !reader.0.is_empty() {
            cursor.degrees.push(reader.long()?);
        }
        Ok(cursor)
    }

    fn write(&self, out: &mut Vec<u8>) {
        if let Some(after) = &self.after {
            write_part(out, after);
            self.degrees.iter().for_each(|degree| write_integer(out, *degree));
        }
    }
}

/// The weight and the degree of a stored row.
fn counts(value: &[u8]) -> Result<(i64, i64)> {
    let mut reader = Reader(value);
    if value.is_empty() { Ok((0, 0)) } else { Ok((reader.long()?, reader.long()?)) }
}

fn write_counts(out: &mut Vec<u8>, weight: i64, degree: i64) {
    if weight != 0 {
        write_integer(out, weight);
        write_integer(out, degree);
    }
}

/// `None` if it is null.
fn time_of(item: &[u8]) -> Option<i64> {
    item.first().filter(|tag| **tag != NULL).and_then(|_| Reader(item).long().ok())
}

const fn in_order<'a>(side: usize, own: &'a [u8], other: &'a [u8]) -> [&'a [u8]; 2] {
    if side == 0 { [own, other] } else { [other, own] }
}

impl Join {
    /// An item without its time.
    pub(super) fn row_of<'a>(&self, item: &'a [u8]) -> &'a [u8] {
        let mut reader = Reader(item);
        if self.span.is_some() {
            let _ = reader.value(&DataType::Int64);
        }
        reader.0
    }

    /// The times of the other side that an item of an interval join can match.
    fn reach(&self, side: usize, item: &[u8]) -> Option<RangeInclusive<i64>> {
        let [low, high] = if side == 0 { self.span? } else { reversed(self.span?) };
        time_of(item).map(|time| time.saturating_add(low)..=time.saturating_add(high))
    }

    fn is_near(&self, side: usize, own: &[u8], other: &[u8]) -> bool {
        self.span.is_none()
            || self.reach(side, own).zip(time_of(other)).is_some_and(|(reach, time)| reach.contains(&time))
    }

    fn pair<'a>(&self, side: usize, own: &'a [u8], other: &'a [u8]) -> [&'a [u8]; 2] {
        in_order(side, self.row_of(own), self.row_of(other))
    }

    pub(super) const fn has_pairs(&self) -> bool {
        matches!(self.kind, JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full)
    }

    /// Whether the result has a side's rows alone if they have a match, or if they have none. `None` if neither.
    pub(super) const fn shows_matched(&self, side: usize) -> Option<bool> {
        match (self.kind, side) {
            (JoinType::LeftSemi, 0) | (JoinType::RightSemi, 1) => Some(true),
            (JoinType::Left | JoinType::LeftAnti, 0)
            | (JoinType::Right | JoinType::RightAnti, 1)
            | (JoinType::Full, _) => Some(false),
            _ => None,
        }
    }

    fn emit_alone(&self, out: &mut Changes, side: usize, row: &[u8], weight: i64, degree: i64) {
        if self.shows_matched(side) == Some(degree > 0) {
            let nulls = vec![NULL; if self.has_pairs() { self.sides[1 - side].row.len() } else { 0 }];
            out.emit(&in_order(side, self.row_of(row), &nulls), weight);
        }
    }

    /// Lets changes with one key meet the next rows of the other side. Returns whether they have met all, and are stored.
    fn meet(
        &self,
        context: &mut Context<'_, '_>,
        side: usize,
        group: &[Change<'_>],
        cursor: &mut Cursor,
    ) -> Result<bool> {
        let group_bytes: usize = group.iter().map(|change| change.item.len() + 64).sum();
        let (mut others, mut bytes) = (Changes::default(), 0);
        let tree = context.space(1 - side).tree(group[0].key);
        let start =
            self.reach(side, group[0].item).map(|reach| integer_bytes(reach.start().saturating_sub(1)));
        let end = self.reach(side, group[group.len() - 1].item).map(|reach| *reach.end());
        tree.scan(
            context.store,
            cursor.after.as_ref().or(start.as_ref()).map(Vec::as_slice),
            Direction::Forward,
            &mut |row, value| {
                if self.span.is_some() && time_of(row).is_none_or(|time| Some(time) > end) {
                    return Ok(false);
                }

                others.emit(&[row], counts(value)?.0);
                bytes += group_bytes + group.len() * row.len();
                Ok(bytes < OUTPUT_BYTES_MAX)
            },
        )?;
        let others: Vec<Change<'_>> = others.iter().collect();
        let mut matches = self.matches(context, side, group, &others)?.into_iter();
        let mut gains = Vec::new();
        cursor.degrees.resize(group.len(), 0);
        for other in &others {
            let mut gain = 0_i64;
            for (own, degree) in group
                .iter()
                .zip(&mut cursor.degrees)
                .filter(|(own, _)| matches.next() != Some(0) && self.is_near(side, own.item, other.item))
            {
                if self.has_pairs() {
                    context
                        .out
                        .emit(&self.pair(side, own.item, other.item), own.weight.wrapping_mul(other.weight));
                }
                (*degree, gain) = (degree.wrapping_add(other.weight), gain.wrapping_add(own.weight));
            }
            if gain != 0 && self.shows_matched(1 - side).is_some() {
                gains.push((other.item, gain));
            }
        }
        let rows: Vec<&[u8]> = gains.iter().map(|(row, _)| *row).collect();
        tree.update(context.store, &rows, &mut |index, old, new| {
            let ((row, gain), (weight, before)) = (gains[index], counts(old)?);
            let after = before.wrapping_add(gain);
            if (before > 0) != (after > 0) {
                self.emit_alone(&mut context.out, 1 - side, row, weight.wrapping_neg(), before);
                self.emit_alone(&mut context.out, 1 - side, row, weight, after);
            }
            write_counts(new, weight, after);
            Ok(())
        })?;
        if bytes >= OUTPUT_BYTES_MAX {
            cursor.after = others.last().map(|last| last.item.to_vec());
            return Ok(false);
        }
        let (rows, degrees): (Vec<&[u8]>, _) =
            (group.iter().map(|own| own.item).collect(), std::mem::take(cursor).degrees);
        context.space(side).tree(group[0].key).update(context.store, &rows, &mut |index, old, new| {
            let (own, degree) =
                (group[index], if self.shows_matched(side).is_some() { degrees[index] } else { 0 });
            self.emit_alone(&mut context.out, side, own.item, own.weight, degree);
            write_counts(new, counts(old)?.0.wrapping_add(own.weight), degree);
            Ok(())
        })?;
        Ok(true)
    }

    /// For each row of the other side with each change, 0 if the pair fails the condition. Empty if there is no condition.
    fn matches(
        &self,
        context: &mut Context<'_, '_>,
        side: usize,
        group: &[Change<'_>],
        others: &[Change<'_>],
    ) -> Result<Vec<i64>> {
        let Some((condition, schema)) = self.condition.as_ref().filter(|_| !others.is_empty()) else {
            return Ok(Vec::new());
        };
        let (mut pairs, mut weights) = (Changes::default(), Vec::new());
        for other in others {
            for own in group {
                pairs.emit(&self.pair(side, own.item, other.item), 1);
                weights.push(
                    own.weight.wrapping_mul(other.weight)
                        * i64::from(self.is_near(side, own.item, other.item)),
                );
            }
        }
        let mut delta = Delta::new(decoded(schema, pairs.iter().map(|pair| pair.item))?, weights);
        delta.test(condition, context.failures)?;
        Ok(delta.weights)
    }
}

/// The first changes that meet the other side together.
fn first_group<'c, 'a>(changes: &'c [Change<'a>], span: Option<Span>) -> &'c [Change<'a>] {
    let is_near =
        |change: &Change<'_>, [low, high]: Span| match (time_of(changes[0].item), time_of(change.item)) {
            (Some(first), Some(time)) => time.abs_diff(first) <= high.abs_diff(low),
            (first, time) => first == time,
        };

    let mut bytes = 0;
    let fits = |change: &&Change<'_>| {
        let before = bytes;
        bytes += change.item.len();
        change.key == changes[0].key
            && before < GROUP_BYTES_MAX
            && span.is_none_or(|span| is_near(change, span))
    };
    &changes[..changes.iter().take(GROUP_ROWS_MAX).take_while(fits).count()]
}

impl Operator for Join {
    fn arrange(&self, side: usize, delta: Delta, router: &mut Router<'_>) -> Result<()> {
        self.sides[side].send(delta, router)
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let mut cursor = Cursor::read(&std::mem::take(&mut inbox.cursor))?;
        // A large output and a long scan both end the step. The right side is first, so that left rows are seldom alone for a moment.
        let mut has_scanned_much = false;
        for side in [1, 0] {
            let (changes, mut done) = (inbox.sides[side].consolidate(), 0);
            while done < changes.len() && !context.is_full() && !has_scanned_much {
                let group = first_group(&changes[done..], self.span);
                if group[0].key == NULL_KEY {
                    group
                        .iter()
                        .for_each(|own| self.emit_alone(&mut context.out, side, own.item, own.weight, 0));
                    if self.keeps_null_keys[side] && self.shows_matched(side) == Some(false) {
                        context.space(side).tree(NULL_KEY).add(context.store, group)?;
                    }
                } else {
                    has_scanned_much = !self.meet(context, side, group, &mut cursor)?;
                }
                done += if has_scanned_much { 0 } else { group.len() };
            }
            inbox.sides[side].remove_first(done);
        }
        cursor.write(&mut inbox.cursor);
        Ok(())
    }
}
