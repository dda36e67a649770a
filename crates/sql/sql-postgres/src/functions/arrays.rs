//! Arrays, records, and series.

use datafusion::arrow::datatypes::DataType;

use super::call::{strict, with_nulls};
use super::comparison::order;
use super::numbers::parts;
use super::texts::joined;
use super::times::moved;
use super::types::{list_of, record_of};
use super::{Context, Definition, Typed, count, intervals, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};

/// The items of one series.
const SERIES_MAX: usize = 2_000_000;

pub(super) const FUNCTIONS: &[Definition] = &[
    ("unnest(array) setof item", |a, _| Ok(a[0].clone())),
    ("||(array, array) !array", concatenated),
    ("||(array, item) !array", |a, _| Ok(Cell::List([a[0].items(), &a[1..]].concat()))),
    ("||(item, array) !array", |a, _| Ok(Cell::List([&a[..1], a[1].items()].concat()))),
    ("array_cat(array, array) !array", concatenated),
    ("array_append(array, item) !array", |a, _| Ok(Cell::List([a[0].items(), &a[1..]].concat()))),
    ("array_prepend(item, array) !array", |a, _| Ok(Cell::List([&a[..1], a[1].items()].concat()))),
    ("@>(array, array) bool", |a, _| Ok(Cell::Bool(a[1].items().iter().all(|item| has(&a[0], item))))),
    ("<@(array, array) bool", |a, _| Ok(Cell::Bool(a[0].items().iter().all(|item| has(&a[1], item))))),
    ("&&(array, array) bool", |a, _| Ok(Cell::Bool(a[0].items().iter().any(|item| has(&a[1], item))))),
    ("[](array, int) item", |a, _| {
        Ok(usize::try_from(a[1].int().saturating_sub(1))
            .ok()
            .and_then(|index| a[0].items().get(index).cloned())
            .unwrap_or(Cell::Null))
    }),
    ("[:](array, int, int) array", |a, _| {
        let (start, end) = (a[1].int().max(1) as usize - 1, a[2].int().max(0) as usize);
        Ok(Cell::List(a[0].items().iter().take(end).skip(start).cloned().collect()))
    }),
    ("cardinality(array) int4", |a, _| count(leaves(&a[0]).len())),
    ("array_length|array_upper(array, int?) int4", |a, _| Ok(dimension(a).map_or(Cell::Null, Cell::Integer))),
    ("array_lower(array, int) int4", |a, _| Ok(dimension(a).map_or(Cell::Null, |_| Cell::Integer(1)))),
    ("array_position(array, item) !int4", |a, _| Ok(positions(a).next().unwrap_or(Cell::Null))),
    ("array_positions(array, item) !_int4", |a, _| Ok(like(&a[0], positions(a)))),
    ("array_remove(array, item) !array", |a, _| {
        Ok(like(&a[0], a[0].items().iter().filter(|item| order(item, &a[1]).is_ne()).cloned()))
    }),
    ("array_replace(array, item, item) !array", |a, _| {
        Ok(like(
            &a[0],
            a[0].items().iter().map(|item| if order(item, &a[1]).is_eq() { &a[2] } else { item }).cloned(),
        ))
    }),
    ("array_to_string(array, text, text?) !text", |a, context| {
        if a[0].is_null() || a[1].is_null() {
            return Ok(Cell::Null);
        }
        let items =
            leaves(&a[0]).into_iter().map(|item| a.get(2).filter(|_| item.is_null()).unwrap_or(item).clone());
        joined(&items.collect::<Vec<_>>(), a[1].str(), context)
    }),
    ("array_dims(array) text", |a, _| {
        dimension(a).map_or(Ok(Cell::Null), |length| text(format!("[1:{length}]")))
    }),
    ("generate_subscripts(array, int) setof int4", |a, _| {
        Ok(Cell::List((1..=dimension(a).unwrap_or(0)).map(Cell::Integer).collect()))
    }),
    ("_pg_expandarray(array) setof {x item, n int4}", |a, _| {
        let numbered = a[0]
            .items()
            .iter()
            .zip(1..)
            .map(|(item, number)| vec![("x", item.clone()), ("n", Cell::Integer(number))]);
        Ok(Cell::List(numbered.map(Cell::Record).collect()))
    }),
    ("generate_series(int4, int4, int4?) setof int4", numbers),
    ("generate_series(int8, int8, int8?) setof int8", numbers),
    ("generate_series(numeric, numeric, numeric?) setof numeric", numbers),
    ("generate_series(timestamptz, timestamptz, interval) setof timestamptz", times),
    ("generate_series(timestamp, timestamp, interval) setof timestamp", times),
];

/// `ARRAY[…]`, of values that have one type.
pub(crate) fn array(items: Vec<Typed>) -> Typed {
    let data_type = list_of(items.first().map_or(DataType::Utf8, |first| first.data_type.clone()));
    with_nulls("array", items, data_type, |a| Ok(Cell::List(a.to_vec())))
}

/// A record of these fields.
pub(crate) fn record(fields: Vec<(String, Typed)>) -> Typed {
    let data_type = record_of(fields.iter().map(|(name, value)| (name.as_str(), value.data_type.clone())));
    with_nulls("row", fields.into_iter().map(|(_, value)| value).collect(), data_type, |a| {
        Ok(Cell::Record(a.iter().map(|value| ("", value.clone())).collect()))
    })
}

/// The fields of a record with their names; none for other values.
pub(crate) fn fields(record: &Typed) -> Vec<(String, Typed)> {
    let DataType::Struct(fields) = &record.data_type else { return Vec::new() };
    let field = |(index, field): (usize, &datafusion::arrow::datatypes::FieldRef)| {
        let value =
            strict(format!("field_{index}"), vec![record.clone()], field.data_type().clone(), move |a| {
                Ok(if let Cell::Record(fields) = &a[0] { fields[index].1.clone() } else { Cell::Null })
            });
        (field.name().clone(), value)
    };
    fields.iter().enumerate().map(field).collect()
}

/// Reads the text of an array, such as `{a,"b c",NULL}`, as a list of texts. `None` if it is no array of one dimension.
pub(super) fn parse(text: &str) -> Option<Cell<'static>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?;
    if inner.trim().is_empty() {
        return Some(Cell::List(Vec::new()));
    }
    let (mut items, mut item) = (Vec::new(), String::new());
    let (mut is_open, mut is_quoted, mut characters) = (false, false, inner.chars().chain([',']));
    while let Some(character) = characters.next() {
        match character {
            '\\' => item.push(characters.next()?),
            '"' => (is_open, is_quoted) = (!is_open, true),
            _ if is_open => item.push(character),
            '{' => return None,
            ',' => {
                let text = if is_quoted { &*item } else { item.trim() };
                let is_null = !is_quoted && text.eq_ignore_ascii_case("null");
                items.push(if is_null { Cell::Null } else { Cell::Text(text.to_owned().into()) });
                (item, is_quoted) = (String::new(), false);
            }
            ' ' if is_quoted || item.is_empty() => {}
            _ => item.push(character),
        }
    }
    (!is_open).then_some(Cell::List(items))
}

/// A list of these items, or null if the array is.
fn like<'a>(array: &Cell<'_>, items: impl Iterator<Item = Cell<'a>>) -> Cell<'a> {
    if array.is_null() { Cell::Null } else { Cell::List(items.collect()) }
}

fn concatenated<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    Ok(if a.iter().all(Cell::is_null) {
        Cell::Null
    } else {
        Cell::List([a[0].items(), a[1].items()].concat())
    })
}

fn has(array: &Cell<'_>, wanted: &Cell<'_>) -> bool {
    !wanted.is_null() && array.items().iter().any(|item| order(item, wanted).is_eq())
}

fn positions<'a>(a: &'a [Cell<'a>]) -> impl Iterator<Item = Cell<'a>> {
    a[0].items()
        .iter()
        .zip(1..)
        .filter(|(item, _)| order(item, &a[1]).is_eq())
        .map(|(_, number)| Cell::Integer(number))
}

/// The items of all dimensions.
fn leaves<'a>(array: &'a Cell<'a>) -> Vec<&'a Cell<'a>> {
    if let Cell::List(items) = array { items.iter().flat_map(leaves).collect() } else { vec![array] }
}

/// The length of a dimension; `None` if the array lacks it, as an empty one does.
fn dimension(a: &[Cell<'_>]) -> Option<i64> {
    let index = usize::try_from(a.get(1).map_or(1, Cell::int).saturating_sub(1)).ok()?;
    let list = std::iter::successors(Some(&a[0]), |list| list.items().first()).nth(index)?;
    Some(list.items().len() as i64).filter(|length| *length > 0)
}

fn series<'a>(step: i128, items: impl Iterator<Item = Cell<'a>>) -> Result<Cell<'a>> {
    if step == 0 {
        return Err(QueryError::new(code::INVALID_SETTING, "step size cannot equal zero"));
    }
    let items: Vec<_> = items.take(SERIES_MAX + 1).collect();
    if items.len() > SERIES_MAX {
        let message = format!(
            "the series exceeds the maximum of {SERIES_MAX} items; a longer series must be in FROM, with constant integer bounds"
        );
        return Err(QueryError::new(code::LIMIT, message));
    }
    Ok(Cell::List(items))
}

fn numbers<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let bounds = [&a[0], &a[1], a.get(2).unwrap_or(&Cell::Integer(1))];
    let scale = bounds.iter().map(|bound| parts(bound).1).max().unwrap_or(0);
    let [first, last, step] = bounds.map(|bound| super::numbers::rescaled(bound, 38, scale as i8));
    let (last, step) = (last?, step?);
    let items = std::iter::successors(Some(first?), |item| item.checked_add(step));
    let items = items.take_while(|item| if step > 0 { *item <= last } else { *item >= last });
    let is_whole = matches!(a[0], Cell::Integer(_));
    series(
        step,
        items.map(|item| if is_whole { Cell::Integer(item as i64) } else { Cell::Decimal(item, scale) }),
    )
}

fn times<'a>(a: &'a [Cell<'a>], context: &Context) -> Result<Cell<'a>> {
    let (last, step) = (a[1].int(), intervals::length(&a[2]));
    let items = std::iter::successors(Some(a[0].clone()), |item| moved(item, &a[2], 1, context.zone()).ok());
    series(
        step.into(),
        items.take_while(|item| if step > 0 { item.int() <= last } else { item.int() >= last }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::times::Zone;

    #[test]
    fn array_text_reads_back() {
        let items = ["a", "NULL", "", " b, {\"c\"}\\"].map(|item| Cell::Text(item.into()));
        let list = Cell::List([&items[..], &[Cell::Null]].concat());
        assert_eq!(parse(&list.text(&Zone::default()).unwrap()), Some(list));
        assert_eq!(["{{1}}", "{\"a}", "a"].map(parse), [None, None, None]);
    }
}
