//! How much a function adds to its arguments, found without running it.

use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{ArrowNativeType, DataType, Int64Type};
use datafusion::error::Result;
use datafusion::functions::regex::compile_regex;
use datafusion::logical_expr::ColumnarValue;

/// What a text or a list takes besides its content.
const OFFSET_BYTES: usize = 4;

/// The arguments of a call for a batch of rows. A constant is an array of one row.
pub(super) struct Arguments {
    arrays: Vec<ArrayRef>,
    rows: usize,
}

impl Arguments {
    pub(super) fn new(values: &[ColumnarValue]) -> Result<Self> {
        let (mut arrays, mut rows) = (Vec::new(), 1);
        for value in values {
            arrays.push(match value {
                ColumnarValue::Array(array) => {
                    rows = array.len();
                    ArrayRef::clone(array)
                }
                ColumnarValue::Scalar(value) => value.to_array()?,
            });
        }
        Ok(Self { arrays, rows })
    }

    /// By about how many bytes the result can exceed the largest argument. Texts are searched only if a rough bound is above `limit`.
    pub(super) fn growth(&self, function: &str, limit: usize) -> usize {
        let largest = self.arrays.iter().map(|array| array_bytes(array)).max().unwrap_or(0);
        let for_all_rows = |array: &ArrayRef| array_bytes(array) * (self.rows / array.len().max(1));
        let all: usize = self.arrays.iter().map(for_all_rows).sum();
        let added = match function {
            "repeat" => {
                self.sum(|row| self.text(0, row).len().saturating_mul(self.count(1, row).saturating_sub(1)))
            }
            "lpad" | "rpad" => self.sum(|row| {
                self.count(1, row).saturating_mul(if self.text(2, row).is_ascii() { 1 } else { 4 })
            }),
            "concat_ws" => self.sum(|row| self.bytes(0, row) * self.arrays.len()),
            "array_to_string" => {
                self.sum(|row| self.items(0, row) * (self.text(1, row).len() + self.text(2, row).len()))
            }
            "array_replace_all" | "array_replace_n" => {
                self.sum(|row| self.items(0, row) * self.bytes(2, row))
            }
            // Shorter arrays are filled up with nulls.
            "arrays_zip" => largest * self.arrays.len(),
            "encode" => all,
            "string_to_array" | "translate" | "to_char" => 3 * all,
            "replace" | "regexp_replace" | "regexp_match" => {
                let rough = self.sum(|row| {
                    let factor = self.text(if function == "regexp_match" { 1 } else { 2 }, row).len();
                    (self.text(0, row).len() + 1) * factor * 2
                });
                if rough <= limit / 8 { rough } else { self.matched_bytes(function) }
            }
            // The others return at most a few times their arguments.
            _ => 0,
        };
        all.saturating_sub(largest).saturating_add(added)
    }

    /// The text of one argument in each row.
    pub(super) fn texts(&self, index: usize) -> impl Iterator<Item = &str> {
        (0..self.rows).map(move |row| self.text(index, row))
    }

    /// What the matches of the second argument in the first one add.
    fn matched_bytes(&self, function: &str) -> usize {
        if function == "replace" {
            return self.sum(|row| {
                let [text, old, new] = [0, 1, 2].map(|index| self.text(index, row));
                if new.len() > old.len() { text.matches(old).count() * (new.len() - old.len()) } else { 0 }
            });
        }
        let is_match = function == "regexp_match";
        let (mut source, mut regex) = (None, None);
        self.sum(|row| {
            let [text, pattern, new, flags] =
                [0, 1, 2, if is_match { 2 } else { 3 }].map(|index| self.text(index, row));
            if source.replace((pattern, flags)) != Some((pattern, flags)) {
                regex = compile_regex(pattern, Some(&flags.replace('g', ""))).ok();
            }
            // The function itself reports a wrong pattern.
            let Some(regex) = &regex else { return 0 };
            if is_match {
                return regex
                    .captures(text)
                    .map_or(0, |groups| groups.iter().flatten().map(|group| group.len()).sum());
            }
            let references = new.matches(['\\', '$']).count();
            let matches = regex.find_iter(text).take(if flags.contains('g') { usize::MAX } else { 1 });
            matches.map(|found| (new.len() + references * found.len()).saturating_sub(found.len())).sum()
        })
    }

    fn sum(&self, of_row: impl FnMut(usize) -> usize) -> usize {
        (0..self.rows).map(of_row).fold(0, usize::saturating_add)
    }

    /// The array and the place in it; none for null, and for an argument that is left out.
    fn value(&self, index: usize, row: usize) -> Option<(&dyn Array, usize)> {
        let array = self.arrays.get(index)?;
        let row = row % array.len();
        array.is_valid(row).then_some((array, row))
    }

    fn text(&self, index: usize, row: usize) -> &str {
        self.value(index, row).map_or("", |(array, row)| match array.data_type() {
            DataType::Utf8 => array.as_string::<i32>().value(row),
            DataType::LargeUtf8 => array.as_string::<i64>().value(row),
            DataType::Utf8View => array.as_string_view().value(row),
            _ => "",
        })
    }

    fn count(&self, index: usize, row: usize) -> usize {
        let count =
            |(array, row): (&dyn Array, usize)| array.as_primitive_opt::<Int64Type>()?.value(row).to_usize();
        self.value(index, row).and_then(count).unwrap_or(0)
    }

    fn bytes(&self, index: usize, row: usize) -> usize {
        self.value(index, row).map_or(0, |(array, row)| bytes(array, row..row + 1))
    }

    /// The items of a list, in the dimension that has most.
    fn items(&self, index: usize, row: usize) -> usize {
        let first = self.value(index, row).map(|(array, row)| (array, row..row + 1));
        let dimensions = std::iter::successors(first, |(array, rows)| items(*array, rows));
        dimensions.map(|(_, rows)| rows.len()).max().unwrap_or(0)
    }
}

/// The size of a copy. The array itself may be a part of larger buffers, or share its texts.
pub(super) fn array_bytes(array: &dyn Array) -> usize {
    bytes(array, 0..array.len())
}

fn bytes(array: &dyn Array, rows: Range<usize>) -> usize {
    let own = rows.len() * array.data_type().primitive_width().unwrap_or(OFFSET_BYTES);
    // The lowest bits of a view are its length.
    let viewed = |views: &[u128]| views[rows.clone()].iter().map(|view| *view as u32 as usize).sum();
    own + match array.data_type() {
        DataType::Utf8 => between(array.as_string::<i32>().value_offsets(), &rows).len(),
        DataType::LargeUtf8 => between(array.as_string::<i64>().value_offsets(), &rows).len(),
        DataType::Binary => between(array.as_binary::<i32>().value_offsets(), &rows).len(),
        DataType::LargeBinary => between(array.as_binary::<i64>().value_offsets(), &rows).len(),
        DataType::FixedSizeBinary(length) => rows.len() * length.as_usize(),
        DataType::Utf8View => viewed(array.as_string_view().views()),
        DataType::BinaryView => viewed(array.as_binary_view().views()),
        // As text, each row has the names of the fields.
        DataType::Struct(fields) => {
            let columns = fields.iter().zip(array.as_struct().columns());
            columns.map(|(field, column)| field.name().len() * rows.len() + bytes(column, rows.clone())).sum()
        }
        _ => items(array, &rows).map_or(0, |(items, rows)| bytes(items, rows)),
    }
}

/// Where the items of these rows are, if they are lists or maps.
fn items<'a>(array: &'a dyn Array, rows: &Range<usize>) -> Option<(&'a dyn Array, Range<usize>)> {
    if let Some(lists) = array.as_list_opt::<i32>() {
        return Some((lists.values(), between(lists.value_offsets(), rows)));
    }
    if let Some(lists) = array.as_list_opt::<i64>() {
        return Some((lists.values(), between(lists.value_offsets(), rows)));
    }
    if let Some(maps) = array.as_map_opt() {
        return Some((maps.entries(), between(maps.value_offsets(), rows)));
    }
    let lists = array.as_fixed_size_list_opt()?;
    let length = lists.value_length().as_usize();
    Some((lists.values(), rows.start * length..rows.end * length))
}

fn between(offsets: &[impl ArrowNativeType], rows: &Range<usize>) -> Range<usize> {
    offsets[rows.start].as_usize()..offsets[rows.end].as_usize()
}
