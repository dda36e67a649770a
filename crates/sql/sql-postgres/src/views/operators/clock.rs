//! A condition such as `t > now() - interval '1 hour'`. A row is stored until the bound has passed its value.

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use ottla_sql_state::views::{CLOCK_TOLERANCE, Staleness};

use super::{Arrangement, Context, Inbox, Operator, Router};
use crate::error::{QueryError, Result, code};
use crate::times::DAY;
use crate::views::changes::Changes;
use crate::views::codec::Columns;
use crate::views::codec::Reader;
use crate::views::delta::{Delta, Formula, batch, schema_of};
use crate::views::tree::{Direction, Entries as _, stored};

const ROWS: usize = 0;
const BOUND: usize = 1;

#[derive(Debug)]
pub(in crate::views) struct Clock {
    /// The order of a row is its value in the condition.
    pub(in crate::views) input: Arrangement,
    /// It has `now()` as its one column, and grows with it.
    pub(in crate::views) bound: Formula,
    /// `now()` with its zone.
    pub(in crate::views) now: ScalarValue,
    /// Whether rows count until the bound passes them, or from then on.
    pub(in crate::views) ends_rows: bool,
    /// Whether the bound has passed a value that equals it.
    pub(in crate::views) is_inclusive: bool,
}

impl Clock {
    /// For about how many milliseconds a row counts, if its value is a time.
    pub(super) fn period(&self, now: i64) -> Option<i64> {
        let unit = match self.bound.data_type {
            DataType::Timestamp(..) if self.ends_rows => 1,
            DataType::Date32 if self.ends_rows => DAY,
            _ => return None,
        };
        let bound = Reader(&self.bound_at(now).ok()?).long().ok()?;
        Some(now.saturating_sub(bound.saturating_mul(unit)) / 1000)
    }

    pub(in crate::views) fn bound_at(&self, now: i64) -> Result<Vec<u8>> {
        let ScalarValue::TimestampMicrosecond(_, zone) = &self.now else {
            return Err(QueryError::unsupported("now()"));
        };
        let now = ScalarValue::TimestampMicrosecond(Some(now), zone.clone()).to_array()?;
        let row: RecordBatch = batch(&schema_of([now.data_type()]), vec![now], 1)?;
        let mut bytes = Vec::new();
        if Columns::new(&[self.bound.values(&row)?])?.write_key(&mut bytes, 0) {
            return Err(QueryError::new(code::DATA, "a value that is compared with now() is null"));
        }
        Ok(bytes)
    }
}

impl Operator for Clock {
    fn arrange(&self, _: usize, delta: Delta, router: &mut Router<'_>) -> Result<()> {
        self.input.send(delta, router)
    }

    fn follows_clock(&self) -> bool {
        true
    }

    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()> {
        let (tree, bound_key) = (context.space(ROWS).tree(&[]), context.space(BOUND).key(&[]));
        // The clock of another node may be behind, but a row that has gone must stay so.
        let stored_bound = context.store.bytes(&bound_key)?.unwrap_or_default();
        let mut bound = self.bound_at(context.now)?;
        if *stored_bound > *bound {
            if *stored_bound > *self.bound_at(context.now + CLOCK_TOLERANCE)? {
                context.progress.is_ahead_of_clock = true;
                context.progress.staleness = context.progress.staleness.max(Staleness::Narrow);
            }
            bound = stored_bound.to_vec();
        }

        let is_passed = |value: &[u8]| *value < *bound || self.is_inclusive && value == bound;
        let (mut passed, mut has_more) = (Changes::default(), false);
        tree.scan(context.store, None, Direction::Forward, &mut |item, value| {
            let row = stored(item, value)?;
            if is_passed(row.order()) {
                passed.push(&[], row.order(), &[row.row()], row.weight.wrapping_neg());
            }
            has_more = passed.bytes() > super::OUTPUT_BYTES_MAX;
            Ok(is_passed(row.order()) && !has_more)
        })?;
        inbox.cursor = has_more.then_some(1).into_iter().collect();
        if passed.is_empty() && inbox.sides[0].is_empty() {
            return Ok(());
        }
        let sign = if self.ends_rows { 1 } else { -1 };
        passed.iter().for_each(|row| context.out.emit(&[row.row()], row.weight.wrapping_mul(sign)));
        tree.add(context.store, &passed.consolidate())?;
        let mut changes = inbox.sides[0].consolidate();
        for change in changes.iter().filter(|change| is_passed(change.order()) != self.ends_rows) {
            context.out.emit(&[change.row()], change.weight);
        }
        changes.retain(|change| !is_passed(change.order()));
        tree.add(context.store, &changes)?;
        context.store.put(bound_key, &bound);
        inbox.sides[0].clear();
        Ok(())
    }
}
