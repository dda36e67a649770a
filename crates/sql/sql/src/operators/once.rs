//! `EMIT ONCE`: sends the first row of each group and window for which `HAVING` is true.

use std::fmt;

use super::{Context, Failure, Key, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::expressions::Compiled;
use crate::state::{StoreId, Stored, key_behind};

/// Turns the changes of an aggregation into alerts.
pub(crate) struct Once {
    /// The groups and windows that have had their row.
    pub(crate) store: StoreId,
    pub(crate) has_sessions: bool,
    pub(crate) condition: Option<Compiled>,
    /// The condition in SQL.
    pub(crate) text: String,
}

/// Without the condition, which `CREATE OR REPLACE` may change.
impl fmt::Debug for Once {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Once").field(&self.store).finish()
    }
}

impl Once {
    /// Whether the window of the row has had its row, or a session that has become part of it.
    fn was_sent(&self, context: &mut Context<'_>, row: &Row) -> bool {
        let Some((start, end)) = row.key.window.filter(|_| self.has_sessions) else {
            return context.find(self.store, &row.key).is_some();
        };
        let group = Key { values: row.key.values.clone(), window: None }.bytes();
        let [first, last] = [start, end].map(|time| [&group[..], &time.to_be_bytes()].concat());
        let Some((key, _)) = context.state.last(self.store, &first..&key_behind(&last)) else { return false };
        // The entry must not expire while the session grows.
        context.state.put(self.store, key, Some(Stored { time: end, values: Vec::new() }));
        true
    }
}

impl Operator for Once {
    fn on_row(&self, context: &mut Context<'_>, _: usize, mut row: Row) -> Result<(), Failure> {
        let Some(values) = &row.new else { return Ok(()) };
        if self.was_sent(context, &row) {
            return Ok(());
        }
        match self.condition.as_ref().map_or(Ok(true), |condition| condition.holds(&row.cells(values))) {
            Ok(true) => {
                context.state.put(
                    self.store,
                    row.key.bytes(),
                    Some(Stored { time: row.time, values: Vec::new() }),
                );
                row.old = None;
                context.out.push(row);
            }
            Ok(false) => {}
            Err(fault) => context.problem(format!("the condition {} fails: {fault}", self.text)),
        }
        Ok(())
    }

    fn trace(&self, [rows, _]: [Trace; 2], stores: &mut Shapes) -> Trace {
        stores.push((self.store, rows.shape_with(&[], Vec::new())));
        rows
    }

    fn describe(&self) -> String {
        if self.condition.is_some() { format!("ONCE WHEN {}", self.text) } else { "ONCE".to_owned() }
    }
}
