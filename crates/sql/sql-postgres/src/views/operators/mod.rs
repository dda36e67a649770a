//! The operators of views that have state, or that may make far more rows than they get.
//!
//! An operator turns changes of its input into changes of its result. Changes come from all tasks in any order, so the result must depend
//! only on their sum. For a moment a row may even have a negative weight.

mod accumulator;
pub(super) mod aggregate;
pub(super) mod alert;
pub(super) mod clock;
mod erasure;
pub(super) mod expiry;
pub(super) mod hold;
pub(super) mod inference;
pub(super) mod inheritance;
pub(super) mod join;
pub(super) mod latest;
pub(super) mod over;
pub(super) mod result;
pub(super) mod state_copy;
mod timers;
pub(super) mod top;
pub(super) mod unnest;

use std::any::Any;
use std::collections::HashMap;
use std::fmt::Debug;

use datafusion::arrow::compute::SortOptions;
use indexmap::IndexSet;
use ottla_sql_state::views::{Answer, Progress, ViewRecord};
use xxhash_rust::xxh3::xxh3_64;

use super::changes::Changes;
use super::codec::Columns;
use super::delta::{Delta, Failures, Formula};
use super::frontier::Watermarks;
use super::tree::{Space, Store};
use crate::error::Result;

/// The longest row, so that a page of a tree fits a record of the changelog.
pub(super) const ROW_BYTES_MAX: usize = 2 << 20;

/// An operator that has made so much stops, and goes on in a later step.
const OUTPUT_BYTES_MAX: usize = 4 << 20;

/// The key of a row that joins no other, since its key has a null. No real key begins with this byte.
const NULL_KEY: &[u8] = &[0];

pub(super) trait Operator: Any + Debug + Send + Sync {
    /// Encodes the rows of an input, and sends each to the task of its key.
    fn arrange(&self, side: usize, delta: Delta, router: &mut Router<'_>) -> Result<()>;

    /// Makes the rows that need no input.
    fn start(&self, context: &mut Context<'_, '_>) -> Result<()> {
        let _ = context;
        Ok(())
    }

    /// Takes changes from the inbox. What it leaves there comes again, and nothing is added meanwhile.
    fn run(&self, context: &mut Context<'_, '_>, inbox: &mut Inbox) -> Result<()>;

    /// Whether it must also run without input.
    fn follows_clock(&self) -> bool {
        false
    }

    /// Whether it needs [`advance`](Self::advance).
    fn follows_watermarks(&self) -> bool {
        false
    }

    /// Emits some of the rows that have waited for these watermarks. Returns whether more may be left.
    fn advance(&self, _context: &mut Context<'_, '_>, _watermarks: &Watermarks) -> Result<bool> {
        Ok(false)
    }

    /// Drops the state of a key, or that of its rows before a time, without a change of the result.
    fn forget(
        &self,
        context: &mut Context<'_, '_>,
        side: usize,
        key: &[u8],
        before: Option<i64>,
    ) -> Result<()> {
        context.space(side).tree(key).remove_before(context.store, before)
    }
}

/// The work that waits for an operator.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    pub(super) sides: [Changes; 2],
    /// Where the operator has stopped, in its own format.
    pub(super) cursor: Vec<u8>,
    /// They come only while no changes wait.
    pub(super) watermarks: Option<Watermarks>,
    /// The inputs for which the changes need a model, and its answers so far. Neither is stored.
    pub(super) requests: IndexSet<String>,
    pub(super) answers: HashMap<String, Answer>,
}

impl Inbox {
    pub(super) fn is_empty(&self) -> bool {
        self.sides.iter().all(Changes::is_empty) && self.cursor.is_empty() && self.watermarks.is_none()
    }
}

/// The number of a task, and of the tasks with state.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place {
    pub(super) number: i32,
    pub(super) count: i32,
}

impl Place {
    pub(super) const fn has_state(self) -> bool {
        self.number < self.count
    }

    fn owns(self, key: &[u8]) -> bool {
        task_of(key, self.count) == self.number
    }
}

/// The task that has the rows of a key.
pub(super) fn task_of(key: &[u8], count: i32) -> i32 {
    (xxh3_64(key) % count.max(1) as u64) as i32
}

pub(super) struct Context<'a, 's> {
    pub(super) store: &'a mut Store<'s>,
    pub(super) node: usize,
    pub(super) place: Place,
    pub(super) now: i64,
    pub(super) out: Changes,
    pub(super) failures: &'a mut Failures,
    pub(super) progress: &'a mut Progress,
    pub(super) records: &'a mut Vec<ViewRecord>,
}

impl Context<'_, '_> {
    const fn space(&self, number: usize) -> Space {
        Space(self.node, number)
    }

    fn is_full(&self) -> bool {
        self.out.bytes() > OUTPUT_BYTES_MAX || self.store.written > 2 * OUTPUT_BYTES_MAX
    }
}

/// The rows for an input of an operator, by task.
pub(super) struct Router<'a> {
    pub(super) place: Place,
    pub(super) own: &'a mut Changes,
    /// By task. It is empty until a row goes to another one.
    pub(super) others: Vec<Changes>,
    pub(super) failures: &'a mut Failures,
}

impl Router<'_> {
    /// Where the rows of a key go; without a key, those that may stay in this task.
    fn to(&mut self, key: Option<&[u8]>) -> &mut Changes {
        let Place { number, count } = self.place;
        let task = key.map_or(number % count, |key| task_of(key, count));
        if task == number {
            return self.own;
        }
        self.others.resize_with(count as usize, Changes::default);
        &mut self.others[task as usize]
    }
}

/// How the rows of an input are encoded and sent.
#[derive(Debug, Clone, Default)]
pub(super) struct Arrangement {
    pub(super) key: Vec<Formula>,
    pub(super) order: Vec<Formula>,
    pub(super) directions: Vec<SortOptions>,
    pub(super) row: Vec<Formula>,
    pub(super) route: Route,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Route {
    #[default]
    ByKey,
    /// The same, but a key with a null equals no other.
    ByKeyWithoutNulls,
    /// Rows stay in their task.
    Local,
}

impl Arrangement {
    fn send(&self, mut delta: Delta, router: &mut Router<'_>) -> Result<()> {
        let mut columns = |formulas| Columns::new(&delta.evaluate(formulas, router.failures)?);
        let (keys, orders, rows) = (columns(&self.key)?, columns(&self.order)?, columns(&self.row)?);
        let mut bytes = Vec::new();
        for (index, &weight) in delta.weights.iter().enumerate().filter(|(_, weight)| **weight != 0) {
            bytes.clear();
            let is_alone = keys.write_key(&mut bytes, index) && self.route == Route::ByKeyWithoutNulls;
            let key_end = bytes.len();
            orders.write_order(&mut bytes, index, &self.directions);
            let order_end = bytes.len();
            rows.write_row(&mut bytes, index);
            if bytes.len() > ROW_BYTES_MAX {
                router.failures.add(weight, &too_long());
                continue;
            }
            let key = if is_alone { NULL_KEY } else { &bytes[..key_end] };
            let route = (!is_alone && self.route != Route::Local).then_some(key);
            router.to(route).push(key, &bytes[key_end..order_end], &[&bytes[order_end..]], weight);
        }
        Ok(())
    }
}

fn too_long() -> String {
    format!("a row within the view exceeds the maximum of {} MiB", ROW_BYTES_MAX >> 20)
}
