//! Joins the rows of two tables that have the same key.

use super::{Context, Failure, Operator, Row};
use crate::erasure::{Shapes, Trace};
use crate::parser::ast::JoinKind;
use crate::state::{StoreId, Stored};
use crate::types::Value;

/// A change of either table updates the result.
#[derive(Debug)]
pub(crate) struct TableJoin {
    pub(crate) kind: JoinKind,
    /// Left and right.
    pub(crate) stores: [StoreId; 2],
    /// Columns of each side.
    pub(crate) columns: [usize; 2],
}

impl TableJoin {
    fn joined(&self, sides: [Option<&Stored>; 2]) -> Option<Vec<Value>> {
        let is_kept = match sides {
            [Some(_), Some(_)] => true,
            [Some(_), None] => self.kind.keeps_unmatched(0),
            [None, Some(_)] => self.kind.keeps_unmatched(1),
            [None, None] => false,
        };
        let values = |side: usize| {
            sides[side].map_or_else(|| vec![Value::Null; self.columns[side]], |stored| stored.values.clone())
        };
        is_kept.then(|| [values(0), values(1)].concat())
    }
}

impl Operator for TableJoin {
    fn on_row(&self, context: &mut Context<'_>, input: usize, mut row: Row) -> Result<(), Failure> {
        if row.key.has_null() {
            context.problem("a record of a table has no key");
            return Ok(());
        }
        let key = row.key.bytes();
        let before = context.state.get(self.stores[input], &key);
        let other = context.state.get(self.stores[1 - input], &key);
        let after = row.new.take().map(|values| Stored { time: row.time, values });
        let sides = |own| if input == 0 { [own, other.as_ref()] } else { [other.as_ref(), own] };
        let (old, new) = (self.joined(sides(before.as_ref())), self.joined(sides(after.as_ref())));
        let has_changed = before.is_some() || after.is_some();
        context.state.put(self.stores[input], key, after);
        // As in Kafka Streams, a tombstone for a row with a match is passed on even if the row did not exist.
        if other.is_some() || self.kind.keeps_unmatched(input) && has_changed {
            let time = other.map_or(row.time, |other| other.time.max(row.time));
            context.out.push(Row { old, new, time, ..row });
        }
        Ok(())
    }

    fn trace(&self, [left, right]: [Trace; 2], stores: &mut Shapes) -> Trace {
        stores.extend([(self.stores[0], left.shape()), (self.stores[1], right.shape())]);
        left.joined(&right)
    }

    fn describe(&self) -> String {
        format!("{:?} JOIN OF TABLES", self.kind).to_uppercase()
    }
}
