//! Rows with a mark in the place of the searched value.

use ottla_forget_client::{PathStep, Search};

use crate::expressions::{Cells, Compiled};
use crate::formats::{Column, Format};
use crate::operators::AggregateColumn;
use crate::plan::Source;
use crate::types::{Decimal, SqlType, Value};

/// The mark. It fits each type of number, and is no plausible result of a computation.
const MARK: i32 = 1_987_654_321;
const MARK_TEXT: &str = "1987654321";

/// Stands for a column that may have the searched text anywhere. No row has this value.
pub(super) const ANYWHERE: Value = Value::Time(-1);

/// Where the rows at some point of a plan have the searched value.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Trace {
    pub key: Vec<Value>,
    pub values: Vec<Value>,
    /// Whether the rows come from a searched topic.
    pub is_reached: bool,
    /// Whether a row sums up the records of many people.
    pub is_shared: bool,
}

/// Where the entries of a store have the searched value.
#[derive(Debug, Clone)]
pub struct Shape {
    /// The beginning of the key. Its marks replace those of the trace.
    pub(crate) key: Vec<KeyPart>,
    pub trace: Trace,
}

/// A part of the key of an entry.
#[derive(Debug, Clone)]
pub(crate) enum KeyPart {
    /// So many bytes of times or offsets.
    Skip(usize),
    /// Entries with other bytes here have another shape.
    Tag(Vec<u8>),
    /// A value, with its marks.
    Value(Value),
}

impl Trace {
    /// The rows of a source that is not searched.
    pub fn blank(source: &Source) -> Self {
        let (key, values) = (source.key.columns.len(), source.value_columns().len());
        Self { key: vec![Value::Null; key], values: vec![Value::Null; values], ..Self::default() }
    }

    /// The rows of a searched source.
    pub fn searched(source: &Source, search: &Search) -> Self {
        let mut trace = Self { is_reached: true, ..Self::blank(source) };
        match search {
            Search::Text(_) => {
                trace.key.iter_mut().chain(&mut trace.values).for_each(|mark| *mark = ANYWHERE)
            }
            Search::Key(_) => {
                if let [column] = &source.key.columns[..] {
                    trace.key = vec![marked(&column.sql_type, &[], false)];
                }
            }
            Search::Field(path, _) => {
                let mut path = &path[..];
                while let (Format::Debezium, [PathStep::Name(name), rest @ ..]) = (source.value.format, path)
                    && ["payload", "before", "after"].contains(&name.as_str())
                {
                    path = rest;
                }
                // Readers take a field of any letter case for a column. What a query has written has the columns' own names.
                let is_exact = source.is_result;
                let of_column =
                    |column: &Column| marked_field(&column.name, &column.sql_type, path, is_exact);
                trace.key = source.key.columns.iter().map(of_column).collect();
                for (mark, column) in trace.values.iter_mut().zip(&source.value.columns) {
                    let is_whole = !source.value.is_wrapped && source.value.columns.len() == 1;
                    *mark =
                        if is_whole { marked(&column.sql_type, path, is_exact) } else { of_column(column) };
                }
            }
        }
        trace
    }

    /// The rows that `reader` sees in a topic, if these are the rows that were written to it as `writer`.
    #[must_use]
    pub fn read_as(&self, writer: &Source, reader: &Source) -> Self {
        let mark = |column: &Column, written: Option<(&Column, &Value)>| match written {
            _ if self.is_anywhere() => ANYWHERE,
            Some((other, mark)) if other.sql_type == column.sql_type => mark.clone(),
            Some((_, mark)) if is_mark(mark) => marked(&column.sql_type, &[], false),
            _ => Value::Null,
        };
        let key = |(index, column)| mark(column, writer.key.columns.get(index).zip(self.key.get(index)));
        let value = |column: &Column| {
            let mut written = writer.value.columns.iter().zip(&self.values);
            mark(column, written.find(|(other, _)| other.name.eq_ignore_ascii_case(&column.name)))
        };
        let key = reader.key.columns.iter().enumerate().map(key).collect();
        Self { key, values: reader.value_columns().iter().map(value).collect(), ..*self }
    }

    /// The marks of both, which are traces of the same columns.
    #[must_use]
    pub fn or(&self, other: &Self) -> Self {
        Self { values: either(&self.values, &other.values), ..self.joined(other) }
    }

    /// The columns of this side, and then those of the other.
    pub(crate) fn joined(&self, other: &Self) -> Self {
        Self {
            key: either(&self.key, &other.key),
            values: [&self.values[..], &other.values].concat(),
            is_reached: self.is_reached || other.is_reached,
            is_shared: self.is_shared || other.is_shared,
        }
    }

    /// Whether any column has the searched value.
    pub fn has_mark(&self) -> bool {
        self.key.iter().chain(&self.values).any(has_mark)
    }

    fn is_anywhere(&self) -> bool {
        self.key.contains(&ANYWHERE) || self.values.contains(&ANYWHERE)
    }

    /// The values as one struct.
    pub(crate) fn row(&self) -> Value {
        Value::Struct(self.values.clone())
    }

    /// A column gets another value than the one that was traced.
    pub(super) fn forget_column(&mut self, column: usize) {
        if let Some(mark) = self.values.get_mut(column).filter(|mark| **mark != ANYWHERE) {
            *mark = Value::Null;
        }
    }

    /// The marks of what is computed from these rows.
    pub(crate) fn computed(&self, compute: impl FnOnce(&Cells<'_>) -> Option<Value>) -> Value {
        if self.is_anywhere() {
            return ANYWHERE;
        }
        let cells = Cells { key: &self.key, value: &self.values, ..Cells::EMPTY };
        self.has_mark().then(|| compute(&cells)).flatten().filter(has_mark).unwrap_or(Value::Null)
    }

    /// The marks of these expressions.
    pub(crate) fn evaluated<'a>(&self, columns: impl IntoIterator<Item = &'a Compiled>) -> Vec<Value> {
        columns.into_iter().map(|column| self.computed(|cells| column.eval(cells).ok())).collect()
    }

    /// The shape of a store that has these rows by their keys.
    pub(crate) fn shape(&self) -> Shape {
        self.shape_with(&[], self.values.clone())
    }

    /// The same with something before the key, and with other values.
    pub(crate) fn shape_with(&self, before: &[KeyPart], values: Vec<Value>) -> Shape {
        let key = before.iter().cloned().chain(self.key.iter().cloned().map(KeyPart::Value)).collect();
        Shape { key, trace: Self { key: Vec::new(), values, ..*self } }
    }

    /// The shape of the states of groups, and the rows of the groups.
    pub(crate) fn aggregated(&self, columns: &[AggregateColumn]) -> (Shape, Self) {
        let (states, values) = columns.iter().map(|column| self.kept_by(column)).unzip();
        let groups = Self { values, is_shared: true, ..self.clone() };
        (groups.shape_with(&[], states), groups)
    }

    /// The marks of a function's state and of its result. Sums and counts have none.
    fn kept_by(&self, column: &AggregateColumn) -> (Value, Value) {
        let arguments = self.values.get(column.arguments.clone()).unwrap_or_default();
        let item = match (column.function.name, arguments) {
            ("TOPK", [fields @ .., _]) if fields.len() > 1 => Value::Struct(fields.to_vec()),
            (_, [first, ..]) => first.clone(),
            (_, []) => Value::Null,
        };
        let (items, counts) =
            (Value::Array(vec![item.clone()]), Value::Map(vec![(item.clone(), Value::Null)]));
        let (state, result) = match column.function.name {
            _ if !has_mark(&item) => return (Value::Null, Value::Null),
            "MIN" | "MAX" => (item.clone(), item),
            "ATTR" => (counts, item),
            "HISTOGRAM" => (counts.clone(), counts),
            "COLLECT_LIST" | "COLLECT_SET" | "TOPK" | "TOPKDISTINCT" => (items.clone(), items),
            "EARLIEST_BY_OFFSET" | "LATEST_BY_OFFSET" if fits(&item, &column.result) => (items, item),
            "EARLIEST_BY_OFFSET" | "LATEST_BY_OFFSET" => (items.clone(), items),
            _ => return (Value::Null, Value::Null),
        };
        (state, if self.is_anywhere() { ANYWHERE } else { result })
    }
}

/// Whether a value is in as many arrays as the values of a type.
fn fits(value: &Value, sql_type: &SqlType) -> bool {
    match (value, sql_type) {
        (Value::Array(items), SqlType::Array(item_type)) => items.iter().any(|item| fits(item, item_type)),
        (_, sql_type) => !matches!(sql_type, SqlType::Array(_)),
    }
}

fn either(one: &[Value], other: &[Value]) -> Vec<Value> {
    let at = |index| match (one.get(index), other.get(index)) {
        (Some(Value::Struct(one)), Some(Value::Struct(other))) => Value::Struct(either(one, other)),
        (one, other) => one.filter(|one| has_mark(one)).or(other).cloned().unwrap_or(Value::Null),
    };
    (0..one.len().max(other.len())).map(at).collect()
}

/// Whether a value is the mark itself.
pub(super) fn is_mark(value: &Value) -> bool {
    match value {
        Value::Text(text) => &**text == MARK_TEXT,
        Value::Bytes(bytes) => &**bytes == MARK_TEXT.as_bytes(),
        _ => value.as_double() == Some(MARK.into()),
    }
}

/// Whether the mark is anywhere in a value.
pub(super) fn has_mark(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.contains(MARK_TEXT),
        Value::Array(values) | Value::Struct(values) => values.iter().any(has_mark),
        Value::Map(entries) => entries.iter().any(|(key, value)| has_mark(key) || has_mark(value)),
        _ => *value == ANYWHERE || is_mark(value),
    }
}

/// The value of a field, with the mark if the path leads through it.
fn marked_field(name: &str, sql_type: &SqlType, path: &[PathStep], is_exact: bool) -> Value {
    let is_named = |wanted: &str| if is_exact { wanted == name } else { wanted.eq_ignore_ascii_case(name) };
    match path {
        [PathStep::Name(wanted) | PathStep::Anywhere(wanted), rest @ ..] if is_named(wanted) => {
            marked(sql_type, rest, is_exact)
        }
        [PathStep::Each, rest @ ..] => marked(sql_type, rest, is_exact),
        [PathStep::Anywhere(_), ..] if *sql_type != SqlType::Varchar => marked(sql_type, path, is_exact),
        _ => Value::Null,
    }
}

/// A value of a type with the mark at the end of a path, or null if the type has no such path.
fn marked(sql_type: &SqlType, path: &[PathStep], is_exact: bool) -> Value {
    let value = match (sql_type, path) {
        (SqlType::Integer, []) => Value::Integer(MARK),
        (SqlType::Bigint, []) => Value::Bigint(MARK.into()),
        (SqlType::Double, []) => Value::Double(MARK.into()),
        (SqlType::Decimal { .. } | SqlType::Numeric, []) => {
            Value::Decimal(Decimal { digits: MARK.into(), scale: 0 })
        }
        (SqlType::Bytes, []) => Value::Bytes(MARK_TEXT.as_bytes().into()),
        // With a path the text is JSON, of which a query may extract the field.
        (SqlType::Varchar, _) => {
            let around = |inner, step: &PathStep| match step {
                PathStep::Name(name) | PathStep::Anywhere(name) => serde_json::json!({ name: inner }),
                PathStep::Each => serde_json::json!([inner]),
            };
            let json = path.iter().rfold(serde_json::Value::from(MARK_TEXT), around);
            json.as_str().map_or_else(|| Value::text(json.to_string()), Value::text)
        }
        (SqlType::Struct(fields), _) => Value::Struct(
            fields.iter().map(|(name, field)| marked_field(name, field, path, is_exact)).collect(),
        ),
        (SqlType::Array(item), [PathStep::Each, rest @ ..]) => {
            Value::Array(vec![marked(item, rest, is_exact)])
        }
        (SqlType::Array(item), [PathStep::Anywhere(_), ..]) => {
            Value::Array(vec![marked(item, path, is_exact)])
        }
        (SqlType::Map(_, value), [step, rest @ ..]) => {
            let key = if let PathStep::Name(name) | PathStep::Anywhere(name) = step {
                Value::text(name)
            } else {
                Value::Null
            };
            Value::Map(vec![(key, marked(value, rest, is_exact))])
        }
        _ => Value::Null,
    };
    if has_mark(&value) { value } else { Value::Null }
}
