//! The keys that the condition of a pull query lists, so that it looks them up instead of reading all rows.

use std::collections::BTreeMap;

use super::Source;
use crate::expressions::{Scope, Slot, constant, slot_of};
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::state::codec::write_values;
use crate::types::{SqlType, Value};

/// A condition with more combinations of key columns reads all rows.
const KEYS_MAX: usize = 100_000;

/// Each key once, if the condition compares each key column with constants, by `=`, `IN` and `OR`.
pub(super) fn keys_of(filter: &Expr, scope: &Scope, source: &Source) -> Option<Vec<Vec<Value>>> {
    let mut keys = vec![Vec::new()];
    for (index, column) in source.key.columns.iter().enumerate() {
        let values = KeyColumn { index, sql_type: &column.sql_type, scope }.values(filter)?;
        if keys.len() * values.len() > KEYS_MAX {
            return None;
        }
        let longer = |key: &Vec<Value>| {
            values.iter().map(|value| [key, std::slice::from_ref(value)].concat()).collect::<Vec<_>>()
        };
        keys = keys.iter().flat_map(longer).collect();
    }
    let with_bytes = |key: Vec<Value>| {
        let mut bytes = Vec::new();
        write_values(&mut bytes, &key);
        (bytes, key)
    };
    Some(keys.into_iter().map(with_bytes).collect::<BTreeMap<_, _>>().into_values().collect())
}

/// Whether conditions with `=`, joined by `AND`, set each key column.
pub(super) fn has_one_key(filter: &Expr, scope: &Scope, source: &Source) -> bool {
    let mut comparisons = filter.conjuncts();
    comparisons.retain(|part| matches!(part.kind, ExprKind::Binary(Operator::Equal, ..)));
    source.key.columns.iter().enumerate().all(|(index, column)| {
        let column = KeyColumn { index, sql_type: &column.sql_type, scope };
        comparisons.iter().any(|part| column.values(part).is_some())
    })
}

struct KeyColumn<'a> {
    index: usize,
    sql_type: &'a SqlType,
    scope: &'a Scope,
}

impl KeyColumn<'_> {
    /// The values outside of which the condition is not true.
    fn values(&self, condition: &Expr) -> Option<Vec<Value>> {
        let is_column = |side: &Expr| slot_of(side, self.scope) == Some(Slot::Key(self.index));
        let value = |side: &Expr| constant(side, self.sql_type).filter(|value| !value.is_null());
        match &condition.kind {
            ExprKind::Binary(Operator::Equal, left, right) if is_column(left) => Some(vec![value(right)?]),
            ExprKind::Binary(Operator::Equal, left, right) if is_column(right) => Some(vec![value(left)?]),
            ExprKind::In { of, list, negated: false } if is_column(of) => {
                list.iter().filter(|item| item.kind != ExprKind::Null).map(value).collect()
            }
            ExprKind::Binary(Operator::Or, left, right) => {
                let mut values = self.values(left)?;
                values.extend(self.values(right)?);
                Some(values)
            }
            ExprKind::Binary(Operator::And, ..) => {
                condition.conjuncts().into_iter().filter_map(|part| self.values(part)).min_by_key(Vec::len)
            }
            _ => None,
        }
    }
}
