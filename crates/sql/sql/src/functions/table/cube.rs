//! `CUBE_EXPLODE`

use super::super::{Fault, TableFunction};
use crate::size::{EXPLODED_BYTES_MAX, TOO_LARGE, bytes_of};
use crate::types::Value;

/// The most items: each item doubles the number of rows.
const ITEMS_MAX: usize = 16;

pub(super) const CUBE_EXPLODE: TableFunction = TableFunction {
    name: "CUBE_EXPLODE",
    help: "Returns one row for each subset of an array's elements, with null in place of the omitted elements. The array can \
           have at most 16 elements.",
    signatures: &["(ARRAY<T>) ARRAY<T>"],
    examples: &[
        ("CUBE_EXPLODE(ARRAY[1, 2])", "[[null,null],[null,2],[1,null],[1,2]]"),
        ("CUBE_EXPLODE(ARRAY[1, null])", "[[null,null],[1,null]]"),
    ],
    rows: |arguments| {
        let Value::Array(items) = &arguments[0] else { return Ok(Vec::new()) };
        if items.len() > ITEMS_MAX {
            return Err(Fault::new(format!(
                "the array has {} items, which exceeds the maximum of {ITEMS_MAX}",
                items.len()
            )));
        }
        // Each item is in half of the rows.
        let rows = 1 << items.iter().filter(|item| !item.is_null()).count();
        if bytes_of(items) * rows / 2 > EXPLODED_BYTES_MAX {
            return Err(Fault::new(TOO_LARGE));
        }
        let choice = |chosen: usize| {
            let is_chosen = |index: usize| chosen >> (items.len() - 1 - index) & 1 == 1;
            // Choosing a null would only repeat a row.
            if items.iter().enumerate().any(|(index, item)| item.is_null() && is_chosen(index)) {
                return None;
            }
            let item =
                |(index, item): (usize, &Value)| if is_chosen(index) { item.clone() } else { Value::Null };
            Some(Value::Array(items.iter().enumerate().map(item).collect()))
        };
        Ok((0..1 << items.len()).filter_map(choice).collect())
    },
};
