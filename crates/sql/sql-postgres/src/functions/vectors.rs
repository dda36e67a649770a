//! Distances of vectors, with pgvector's names, and the functions that prepare texts for models. A vector is a `float8[]`.

use datafusion::arrow::datatypes::DataType;
use ottla_vectors::{Metric, Unfit};

use super::call::strict;
use super::types::{item_of, list_of};
use super::{Context, Definition, Mark, Typed, count, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::views::json::read_cell;

pub(crate) const OPERATORS: [(&str, Metric); 3] =
    [("<=>", Metric::Cosine), ("<->", Metric::L2), ("<#>", Metric::Dot)];

pub(super) const FUNCTIONS: &[Definition] = &[
    ("text_chunks(text, int, int?) _text", |a, _| {
        let chunks = ottla_texts::text_chunks(a[0].str(), a[1].int(), a.get(2).map_or(0, Cell::int))
            .map_err(invalid)?;
        Ok(Cell::List(chunks.into_iter().map(|chunk| Cell::Text(chunk.into())).collect()))
    }),
    ("ai_redact(text, _text?) text", |a, _| {
        let kinds = a.get(1).map(|kinds| kinds.items().iter().map(Cell::str).collect());
        text(ottla_texts::redacted(a[0].str(), kinds).map_err(invalid)?)
    }),
];

fn invalid(message: impl Into<String>) -> QueryError {
    QueryError::new(code::DATA, message.into())
}

/// `None` if one of them is null.
pub(crate) fn numbers_of(vector: &Cell<'_>) -> Option<Vec<f64>> {
    vector.items().iter().map(|item| (!item.is_null()).then(|| item.float())).collect()
}

fn distance(metric: Metric, one: &Cell<'_>, other: &Cell<'_>) -> Result<f64> {
    let (one, other) =
        numbers_of(one).zip(numbers_of(other)).ok_or_else(|| invalid("a vector must not contain nulls"))?;
    match metric.distance(&one, &other) {
        Err(Unfit::Zero) => Ok(f64::NAN),
        distance => distance
            .map_err(|unfit| invalid(format!("cannot compute the distance between the vectors: {unfit}"))),
    }
}

/// Whether one value is a vector, and the other a literal such as `'[1, 2]'`.
pub(crate) fn has_vector_literal(values: [&Typed; 2]) -> bool {
    values.iter().any(|value| item_of(&value.data_type) == Some(&DataType::Float64))
        && values
            .iter()
            .any(|value| value.is_untyped() && value.literal_text().is_some_and(|text| text.starts_with('[')))
}

impl Context {
    /// Converts an array, a JSON array, or the text of either.
    pub(crate) fn vector(&self, value: Typed) -> Result<Typed> {
        let to = list_of(DataType::Float64);
        if item_of(&value.data_type).is_some() || !value.data_type.is_string() {
            return Ok(self.cast(value.clone(), &to)?.chosen_from(&[value]));
        }

        Ok(strict("vector", vec![value], to.clone(), move |a| {
            let json = a[0].str().trim().replace('{', "[").replace('}', "]");
            let vector =
                Some(&json).filter(|json| super::json::is_valid(json)).and_then(|json| read_cell(json, &to));
            let numbers = vector.as_ref().and_then(numbers_of).ok_or_else(|| {
                QueryError::new(
                    code::INVALID_TEXT,
                    format!("invalid input syntax for type vector: \"{:.60}\"", a[0].str()),
                )
            })?;
            Ok(if vector == Some(Cell::Null) {
                Cell::Null
            } else {
                Cell::List(numbers.into_iter().map(Cell::Double).collect())
            })
        }))
    }

    /// `value::vector(size)`
    pub(crate) fn sized_vector(&self, value: Typed, size: Option<u32>) -> Result<Typed> {
        let vector = self.vector(value)?;
        let Some(size) = size else { return Ok(vector) };
        let checked = strict(
            format!("vector({size})"),
            vec![vector.clone()],
            vector.data_type.clone(),
            move |a| match a[0].items().len() {
                found if found == size as usize => Ok(a[0].clone()),
                found => Err(invalid(format!("expected {size} dimensions, not {found}"))),
            },
        );
        Ok(vector.with_expr(checked.expr))
    }

    /// `None` for other functions.
    pub(super) fn vector_function(&self, name: &str, arguments: &[Typed]) -> Result<Option<Typed>> {
        let metric = match (name, arguments) {
            ("<=>" | "vector_distance", [_, _]) => Metric::Cosine,
            ("<->" | "l2_distance", [_, _]) => Metric::L2,
            ("<#>", [_, _]) => Metric::Dot,
            ("cosine_distance", [one, other]) if has_vector_literal([one, other]) => Metric::Cosine,
            ("vector_distance", [_, _, metric]) => metric
                .literal_text()
                .and_then(Metric::named)
                .ok_or_else(|| invalid("the distance must be 'cosine', 'l2' or 'dot'"))?,
            ("vector_dims", [vector]) => {
                return Ok(Some(strict(name, vec![self.vector(vector.clone())?], DataType::Int32, |a| {
                    count(a[0].items().len())
                })));
            }
            _ => return Ok(None),
        };
        if let (Mark::Vector(one), Mark::Vector(other)) = (&arguments[0].mark, &arguments[1].mark)
            && one != other
        {
            let message = format!(
                "the vectors of two models cannot be compared: {one} and {other}; use the model that produced the column"
            );
            return Err(QueryError::new(code::TYPES, message));
        }

        let vectors = arguments[..2].iter().map(|value| self.vector(value.clone())).collect::<Result<_>>()?;
        Ok(Some(strict(OPERATORS[metric as usize].0, vectors, DataType::Float64, move |a| {
            distance(metric, &a[0], &a[1]).map(Cell::Double)
        })))
    }
}
