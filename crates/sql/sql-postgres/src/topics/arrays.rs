//! The arrays of a captured table. Their columns are `jsonb`, as in earlier releases, and become arrays where a query uses them as such.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, ListArray};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::ColumnarValue;
use ottla_json::{Dialect, Tokenizer};
use ottla_sql_state::views::Shape;

use super::layout::{Column, Origin};
use super::stored::{kind_json, read_kind};
use super::typing::Kinds;
use super::values::{ColumnBuilder, Kind};
use crate::cells::postgres_type;
use crate::error::{QueryError, Result, code};
use crate::functions::call::of_arrays;
use crate::functions::types::list_of;
use crate::functions::{Context, Mark, Typed};
use crate::times::Zone;

/// The key in the metadata of such a column.
const ITEM: &str = "ottla.item";

/// The key in the metadata of a column of embeddings.
pub(crate) const VECTOR_SPACE: &str = "ottla.space";

/// The literal of an empty array, as in `coalesce(tags, '{}')`. It is also valid JSON.
const EMPTY: &str = "{}";

/// How the items of an array are written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Items(Kind);

pub(super) fn field_of(column: &Column, arrays: &Kinds, zone: &Zone) -> Field {
    let field = Field::new(&column.name, column.kind.data_type(zone), true);
    match &column.origin {
        Origin::Field(name) if let (Kind::Json, Some(item)) = (column.kind, arrays.get(name)) => {
            field.with_metadata([(ITEM.to_owned(), kind_json(*item).to_string())].into())
        }
        _ => field,
    }
}

/// The metadata for a column of a view.
pub(crate) fn metadata(shape: &Shape, column: &str) -> HashMap<String, String> {
    let item = shape.arrays.get(column).map(|item| (ITEM.to_owned(), item.to_string()));
    let space = shape
        .vectors
        .get(column)
        .and_then(|space| Some((VECTOR_SPACE.to_owned(), space.as_str()?.to_owned())));
    item.into_iter().chain(space).collect()
}

fn is_array(value: &Typed) -> bool {
    let is_literal = |text: &str| text.starts_with('{') && !super::values::is_valid_json(text);
    matches!(value.data_type, DataType::List(_))
        || value.is_untyped() && value.literal_text().is_some_and(is_literal)
}

impl Items {
    pub(crate) fn to_json(self) -> serde_json::Value {
        kind_json(self.0)
    }

    pub(crate) fn of(field: &Field) -> Option<Self> {
        Some(Self(match read_kind(&serde_json::from_str(field.metadata().get(ITEM)?).ok()?)? {
            Kind::Numeric => Kind::ANY_DECIMAL,
            kind => kind,
        }))
    }

    fn lists(self, texts: &ArrayRef, item: &DataType) -> Result<ArrayRef> {
        let mut items = ColumnBuilder::new(self.0);
        items.written_kind = Some(self.0);
        let mut add = |json: &str| {
            let mut tokens = Tokenizer::new(json, Dialect::Strict);
            tokens.value().ok().filter(|_| json.starts_with('['))?;
            let mut count = 0;
            while tokens.next_item(count == 0).ok()? {
                count += items.push_json(tokens.skip_value().ok()?).then_some(1)?;
            }
            Some(count)
        };

        let mut lengths = Vec::new();
        for json in
            texts.as_string::<i64>().iter().map(|json| json.filter(|json| *json != EMPTY).unwrap_or("[]"))
        {
            let misfit = || {
                QueryError::new(
                    code::DATA,
                    format!(
                        "{json:.60} is not an array of {}; use -> to read its items as jsonb",
                        postgres_type(item)
                    ),
                )
            };
            lengths.push(add(json).ok_or_else(misfit)?);
        }
        let field = Field::new_list_field(item.clone(), true).into();
        Ok(Arc::new(ListArray::try_new(
            field,
            OffsetBuffer::from_lengths(lengths),
            items.finish(item)?,
            texts.nulls().cloned(),
        )?))
    }
}

impl Typed {
    /// Keeps a value an array if it is chosen among these, and one of them is such a column.
    pub(crate) fn chosen_from(self, values: &[Self]) -> Self {
        match values.iter().find(|value| matches!(value.mark, Mark::Array(_) | Mark::Vector(_))) {
            Some(array) if array.data_type == self.data_type => array.with_expr(self.expr),
            _ => self,
        }
    }
}

impl Context {
    /// The value as an array, if it is such a column.
    pub(crate) fn as_array(&self, value: Typed) -> Typed {
        let Mark::Array(items) = value.mark else { return value };
        let item = items.0.data_type(self.zone());
        let result = list_of(item.clone());
        let kernel =
            move |arguments: &[ColumnarValue], rows| items.lists(&arguments[0].to_array(rows)?, &item);
        of_arrays("array", vec![value], result, Box::new(kernel))
    }

    /// Turns such columns into arrays if only arrays fit this call.
    pub(crate) fn with_arrays(&self, name: &str, arguments: Vec<Typed>) -> Vec<Typed> {
        let needs_arrays = match name {
            "unnest" | "cardinality" | "generate_subscripts" | "&&" | "[:]" => true,
            "@>" | "<@" | "||" | "coalesce" => arguments.iter().any(is_array),
            _ => name.starts_with("array_") && name != "array_to_json",
        };
        if needs_arrays {
            arguments.into_iter().map(|value| self.as_array(value)).collect()
        } else {
            arguments
        }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::LargeStringArray;

    use super::*;
    use crate::cells::Cells;

    #[test]
    fn items_get_their_type() {
        let texts: ArrayRef = Arc::new(LargeStringArray::from(vec![Some("[1, null]"), None, Some("[]")]));
        let lists = Cells::new(&Items(Kind::Date).lists(&texts, &DataType::Date32).unwrap()).unwrap();
        let shown: Vec<_> =
            lists.iter().map(|list| list.text(&Zone::default()).unwrap_or_default()).collect();
        assert_eq!(shown, ["{1970-01-02,NULL}", "", "{}"]);

        assert!(Items(Kind::Bool).lists(&texts, &DataType::Boolean).is_err());
    }
}
