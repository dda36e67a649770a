//! `jsonb`. A value keeps the spelling of its record, and is normalised only where it is shown or compared.

use std::borrow::Cow;

use datafusion::arrow::datatypes::DataType;
use indexmap::IndexMap;
use ottla_decimal::Number;
use ottla_json::members::{self, text_of};
use ottla_json::{Dialect, Tokenizer};
use ottla_schema::{Comments, Json};
use serde_json::value::RawValue;

use super::casts::decimal;
use super::comparison::{write_bytes, write_integer, write_number};
use super::types::shown;
use super::{Context, Definition, count, text};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::settings::TypeRules;

/// A number with a larger exponent keeps it when it is shown.
const EXPONENT_MAX: i64 = 1000;

pub(super) const FUNCTIONS: &[Definition] = &[
    ("->(jsonb, text) jsonb", |a, _| Ok(as_json(members::member(a[0].str(), a[1].str())))),
    ("->(jsonb, int) jsonb", |a, _| Ok(as_json(item_or_scalar(a[0].str(), a[1].int())))),
    ("->>(jsonb, text) text", |a, context| Ok(text_reader(context)(members::member(a[0].str(), a[1].str())))),
    ("->>(jsonb, int) text", |a, context| Ok(text_reader(context)(item_or_scalar(a[0].str(), a[1].int())))),
    ("#>(jsonb, _text) jsonb", |a, _| Ok(as_json(at_path(a[0].str(), a[1].items())))),
    ("#>>(jsonb, _text) text", |a, context| Ok(text_reader(context)(at_path(a[0].str(), a[1].items())))),
    ("jsonb_extract_path|json_extract_path(jsonb, text...) jsonb", |a, _| {
        Ok(as_json(at_path(a[0].str(), &a[1..])))
    }),
    ("jsonb_extract_path_text|json_extract_path_text(jsonb, text...) text", |a, context| {
        Ok(text_reader(context)(at_path(a[0].str(), &a[1..])))
    }),
    ("?(jsonb, text) bool", |a, _| of_tree(&a[0], |json| Ok(Cell::Bool(has_key(&json, &a[1]))))),
    ("jsonb_exists(jsonb, text) bool", |a, _| of_tree(&a[0], |json| Ok(Cell::Bool(has_key(&json, &a[1]))))),
    ("?|(jsonb, _text) bool", |a, _| {
        of_tree(&a[0], |json| Ok(Cell::Bool(a[1].items().iter().any(|name| has_key(&json, name)))))
    }),
    ("?&(jsonb, _text) bool", |a, _| {
        of_tree(&a[0], |json| {
            Ok(Cell::Bool(a[1].items().iter().all(|name| name.is_null() || has_key(&json, name))))
        })
    }),
    ("@>(jsonb, jsonb) bool", |a, _| contains(&a[0], &a[1])),
    ("<@(jsonb, jsonb) bool", |a, _| contains(&a[1], &a[0])),
    ("||(jsonb, jsonb) jsonb", |a, _| {
        of_tree(&a[0], |left| of_tree(&a[1], |right| written(&concatenated(left, right))))
    }),
    ("-(jsonb, text) jsonb", |a, _| of_tree(&a[0], |json| without_names(json, &a[1..]))),
    ("-(jsonb, _text) jsonb", |a, _| of_tree(&a[0], |json| without_names(json, a[1].items()))),
    ("-(jsonb, int) jsonb", |a, _| {
        of_tree(&a[0], |json| match json {
            Json::Array(_) => changed(json, &[Cell::Text(a[1].int().to_string().into())], None, false),
            _ => Err(QueryError::new(
                code::DATA,
                "cannot delete by index from a JSON value that is not an array",
            )),
        })
    }),
    ("#-(jsonb, _text) jsonb", |a, _| of_tree(&a[0], |json| changed(json, a[1].items(), None, false))),
    ("jsonb_set(jsonb, _text, jsonb, bool?) jsonb", |a, _| {
        let may_add = a.get(3) != Some(&Cell::Bool(false));
        of_tree(&a[0], |json| of_tree(&a[2], |value| changed(json, a[1].items(), Some(value), may_add)))
    }),
    ("jsonb_strip_nulls|json_strip_nulls(jsonb) jsonb", |a, _| {
        of_tree(&a[0], |json| written(&without_nulls(json)))
    }),
    ("jsonb_typeof|json_typeof(jsonb) text", |a, _| {
        if is_valid(a[0].str()) { text(type_name(a[0].str())) } else { Ok(Cell::Null) }
    }),
    ("jsonb_pretty(jsonb) text", |a, _| of_tree(&a[0], |json| text(shown_text(&json, Some(0))))),
    ("jsonb_array_length|json_array_length(jsonb) int4", |a, _| {
        items(a[0].str()).map_or(Ok(Cell::Null), |items| count(items.len()))
    }),
    ("jsonb_array_elements|json_array_elements(jsonb) setof jsonb", |a, _| Ok(item_list(&a[0], as_json))),
    ("jsonb_array_elements_text|json_array_elements_text(jsonb) setof text", |a, context| {
        Ok(item_list(&a[0], text_reader(context)))
    }),
    ("jsonb_object_keys|json_object_keys(jsonb) setof text", |a, _| {
        Ok(Cell::List(sorted_members(a[0].str()).into_iter().map(|(name, _)| Cell::Text(name)).collect()))
    }),
    ("jsonb_each|json_each(jsonb) setof {key text, value jsonb}", |a, _| Ok(member_list(&a[0], as_json))),
    ("jsonb_each_text|json_each_text(jsonb) setof {key text, value text}", |a, context| {
        Ok(member_list(&a[0], text_reader(context)))
    }),
    ("to_jsonb|to_json|row_to_json|array_to_json(any) jsonb", |a, context| written(&to_json(&a[0], context))),
    ("jsonb_build_array|json_build_array(any...) !jsonb", |a, context| {
        written(&to_json(&Cell::List(a.to_vec()), context))
    }),
    ("jsonb_object|json_object(_text) jsonb", |a, context| {
        if a[0].items().len() % 2 == 1 {
            return Err(QueryError::new(code::DATA, "array must have even number of elements"));
        }
        object(a[0].items().chunks(2).map(|pair| (&pair[0], &pair[1])), context)
    }),
    ("jsonb_object|json_object(_text, _text) jsonb", |a, context| {
        if a[0].items().len() != a[1].items().len() {
            return Err(QueryError::new(code::DATA, "mismatched array dimensions"));
        }
        object(a[0].items().iter().zip(a[1].items()), context)
    }),
    ("jsonb_build_object|json_build_object(any...) !jsonb", |a, context| {
        if a.len() % 2 == 1 {
            return Err(QueryError::new(code::DATA, "argument list must have even number of elements"));
        }
        object(a.chunks(2).map(|pair| (&pair[0], &pair[1])), context)
    }),
];

pub(super) fn is_valid(text: &str) -> bool {
    let mut tokens = Tokenizer::new(text, Dialect::Strict);
    tokens.skip_value().is_ok() && tokens.end().is_ok()
}

/// The text that PostgreSQL shows for this JSON.
pub(crate) fn normalized(json: &str) -> Cow<'_, str> {
    tree(json).map_or_else(|| json.into(), |tree| shown_text(&tree, None).into())
}

/// An object of these names and values.
pub(crate) fn object<'a>(
    members: impl Iterator<Item = (&'a Cell<'a>, &'a Cell<'a>)>,
    context: &Context,
) -> Result<Cell<'static>> {
    let member = |(name, value): (&Cell<'_>, &Cell<'_>)| match to_json(name, context) {
        Json::Null => Err(QueryError::new(code::DATA, "a JSON object key must not be null")),
        Json::String(name) => Ok((name, to_json(value, context))),
        name => Ok((shown_text(&name, None), to_json(value, context))),
    };
    written(&Json::Object(members.map(member).collect::<Result<_>>()?))
}

/// The number or truth value that a cast reads. PostgreSQL refuses JSON's null, which is null here.
pub(super) fn scalar(json: &str, to: &DataType) -> Result<Cell<'static>> {
    let scalar = match (type_name(json), to) {
        ("null", _) => Some(Cell::Null),
        ("boolean", DataType::Boolean) => Some(Cell::Bool(json.starts_with('t'))),
        ("number", float) if float.is_floating() => json.parse().ok().map(Cell::Double),
        ("number", number) if number.is_numeric() => decimal(json),
        _ => None,
    };
    scalar.ok_or_else(|| {
        let message = format!(
            "cannot cast jsonb {} to type {}; use ->> to get the text of a string",
            type_name(json),
            shown(to)
        );
        QueryError::new(code::INVALID_SETTING, message)
    })
}

/// Bytes in PostgreSQL's order of `jsonb`.
pub(super) fn write_key(out: &mut Vec<u8>, json: &str) {
    fn write(out: &mut Vec<u8>, json: &Json) {
        match json {
            Json::Null => out.push(1),
            Json::String(text) => {
                out.push(2);
                write_bytes(out, text.as_bytes());
            }
            Json::Number(digits) => {
                out.push(3);
                write_number(out, digits);
            }
            Json::Bool(value) => out.extend([4, (*value).into()]),
            Json::Array(items) => {
                out.push(5);
                write_integer(out, items.len() as i64);
                items.iter().for_each(|item| write(out, item));
            }
            Json::Object(members) => {
                out.push(6);
                write_integer(out, members.len() as i64);
                for (name, value) in sorted(members) {
                    write_bytes(out, name.as_bytes());
                    write(out, value);
                }
            }
        }
    }
    match tree(json) {
        // It comes before null, but only at the top.
        Some(Json::Array(items)) if items.is_empty() => out.push(0),
        Some(tree) => write(out, &tree),
        None => write(out, &Json::String(json.to_owned())),
    }
}

fn tree(json: &str) -> Option<Json> {
    Json::parse(json, Comments::Refused).ok()
}

/// Null for a text that is no JSON.
fn of_tree<'a>(json: &Cell<'_>, then: impl FnOnce(Json) -> Result<Cell<'a>>) -> Result<Cell<'a>> {
    match tree(json.str()) {
        Some(tree) => then(tree),
        None if is_valid(json.str()) => {
            Err(QueryError::new(code::LIMIT, "a JSON value is nested too deeply"))
        }
        None => Ok(Cell::Null),
    }
}

fn written(json: &Json) -> Result<Cell<'static>> {
    Ok(Cell::Json(json.to_string().into()))
}

/// `jsonb` has shorter names first.
fn sorted(members: &IndexMap<String, Json>) -> Vec<(&String, &Json)> {
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by_key(|(name, _)| (name.len(), *name));
    members
}

/// With a depth, each member and item is on a line of its own.
fn shown_text(json: &Json, depth: Option<usize>) -> String {
    let inner = |value| shown_text(value, depth.map(|depth| depth + 1));
    let (parts, [open, close]): (Vec<String>, _) = match json {
        Json::Number(digits) => return shown_number(digits),
        Json::Array(items) => (items.iter().map(inner).collect(), ['[', ']']),
        Json::Object(members) => {
            let member =
                |(name, value): (&String, _)| format!("{}: {}", Json::String(name.clone()), inner(value));
            (sorted(members).into_iter().map(member).collect(), ['{', '}'])
        }
        scalar => return scalar.to_string(),
    };
    let Some(depth) = depth else { return format!("{open}{}{close}", parts.join(", ")) };
    let lines: Vec<String> =
        parts.iter().map(|part| format!("\n{}{part}", "    ".repeat(depth + 1))).collect();
    format!("{open}{}\n{}{close}", lines.join(","), "    ".repeat(depth))
}

/// Without an exponent, and with the places that the number has.
fn shown_number(written: &str) -> String {
    let is_zero = Number::new(written).precision() == 0;
    let (sign, unsigned) =
        written.strip_prefix('-').map_or(("", written), |rest| (if is_zero { "" } else { "-" }, rest));
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let Some(exponent) =
        exponent.parse::<i64>().ok().filter(|exponent| exponent.unsigned_abs() <= EXPONENT_MAX as u64)
    else {
        return written.to_owned();
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let places = fraction.len() as i64 - exponent;
    let zeros = |count: i64| "0".repeat(count.max(0) as usize);
    let digits = [&*zeros(places + 1), whole, fraction, &*zeros(-places)].concat();
    let (whole, fraction) = digits.split_at(digits.len() - places.max(0) as usize);
    let whole = &whole[whole.find(|digit| digit != '0').unwrap_or(whole.len() - 1)..];
    [sign, whole, if fraction.is_empty() { "" } else { "." }, fraction].concat()
}

fn to_json(cell: &Cell<'_>, context: &Context) -> Json {
    let text = || cell.text(context.zone()).unwrap_or_default();
    match cell {
        Cell::Null => Json::Null,
        Cell::Bool(value) => Json::Bool(*value),
        Cell::Integer(_) | Cell::Decimal(..) => Json::Number(text()),
        Cell::Real(_) | Cell::Double(_) if cell.float().is_finite() => Json::Number(text()),
        Cell::Json(json) => tree(json).unwrap_or(Json::Null),
        Cell::Timestamp(_) | Cell::Instant(_) => {
            let time = text().replacen(' ', "T", 1);
            let lacks_minutes = matches!(time.as_bytes(), [.., b'+' | b'-', _, _]);
            Json::String(if lacks_minutes { time + ":00" } else { time })
        }
        Cell::List(items) => Json::Array(items.iter().map(|item| to_json(item, context)).collect()),
        Cell::Record(fields) => Json::Object(
            fields.iter().map(|(name, value)| ((*name).to_owned(), to_json(value, context))).collect(),
        ),
        _ => Json::String(text()),
    }
}

fn type_name(json: &str) -> &'static str {
    match json.trim_start().as_bytes().first() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        _ => "number",
    }
}

fn as_json(json: Option<&str>) -> Cell<'_> {
    json.map_or(Cell::Null, |json| Cell::Json(json.into()))
}

fn as_text(json: Option<&str>) -> Cell<'_> {
    let text = json.map(str::trim).and_then(|json| match type_name(json) {
        "null" => None,
        "string" => text_of(json),
        "number" if !json.contains(['e', 'E']) && !json.starts_with("-0") => Some(json.into()),
        _ => Some(normalized(json)),
    });
    text.map_or(Cell::Null, Cell::Text)
}

/// With legacy types, the text of an object or an array has the spelling of its record.
fn text_reader(context: &Context) -> fn(Option<&str>) -> Cell<'_> {
    match context.settings.type_rules() {
        TypeRules::Current => as_text,
        TypeRules::Legacy => |json| match json {
            Some(nested) if nested.starts_with(['{', '[']) => Cell::Text(nested.into()),
            other => as_text(other),
        },
    }
}

fn items(json: &str) -> Option<Vec<&RawValue>> {
    serde_json::from_str(json).ok()
}

/// A negative index counts from the end.
fn place(index: i64, length: usize) -> i64 {
    if index < 0 { index + length as i64 } else { index }
}

fn item(json: &str, index: i64) -> Option<&str> {
    let items = items(json)?;
    Some(items.get(usize::try_from(place(index, items.len())).ok()?)?.get())
}

/// PostgreSQL keeps a scalar as an array of one item.
fn item_or_scalar(json: &str, index: i64) -> Option<&str> {
    match type_name(json) {
        "array" | "object" => item(json, index),
        _ => Some(json).filter(|json| (-1..=0).contains(&index) && is_valid(json)),
    }
}

fn at_path<'a>(json: &'a str, path: &[Cell<'_>]) -> Option<&'a str> {
    let step = |json: &'a str, step: &Cell<'_>| match type_name(json) {
        _ if step.is_null() => None,
        "array" => item(json, step.str().parse().ok()?),
        _ => members::member(json, step.str()),
    };
    path.iter().try_fold(json, step).filter(|json| !path.is_empty() || is_valid(json))
}

fn item_list<'a>(json: &'a Cell<'a>, cell: fn(Option<&'a str>) -> Cell<'a>) -> Cell<'a> {
    Cell::List(items(json.str()).unwrap_or_default().into_iter().map(|item| cell(Some(item.get()))).collect())
}

fn sorted_members(json: &str) -> Vec<(Cow<'_, str>, &str)> {
    let mut members = IndexMap::new();
    if members::each(json, |name, value| _ = members.insert(name, value)).is_none() {
        return Vec::new();
    }
    members.sorted_by(|a, _, b, _| (a.len(), a).cmp(&(b.len(), b))).collect()
}

fn member_list<'a>(json: &'a Cell<'a>, cell: fn(Option<&'a str>) -> Cell<'a>) -> Cell<'a> {
    let member = |(name, value)| Cell::Record(vec![("key", Cell::Text(name)), ("value", cell(Some(value)))]);
    Cell::List(sorted_members(json.str()).into_iter().map(member).collect())
}

fn has_key(json: &Json, name: &Cell<'_>) -> bool {
    let is_name = |json: &Json| json.as_str() == Some(name.str());
    !name.is_null()
        && (json.get(name.str()).is_some()
            || is_name(json)
            || json.as_array().is_some_and(|items| items.iter().any(is_name)))
}

fn contains(whole: &Cell<'_>, part: &Cell<'_>) -> Result<Cell<'static>> {
    fn has_part(whole: &Json, part: &Json) -> bool {
        match (whole, part) {
            (Json::Object(whole), Json::Object(part)) => {
                part.iter().all(|(name, part)| whole.get(name).is_some_and(|whole| has_part(whole, part)))
            }
            (Json::Array(whole), Json::Array(part)) => {
                part.iter().all(|part| whole.iter().any(|whole| has_part(whole, part)))
            }
            (Json::Number(whole), Json::Number(part)) => Number::new(whole) == Number::new(part),
            _ => whole == part,
        }
    }
    of_tree(whole, |whole| {
        of_tree(part, |part| {
            let is_item = whole.as_array().is_some() && !matches!(part, Json::Array(_) | Json::Object(_));
            Ok(Cell::Bool(has_part(&whole, &if is_item { Json::Array(vec![part]) } else { part })))
        })
    })
}

fn concatenated(left: Json, right: Json) -> Json {
    let items = |json| if let Json::Array(items) = json { items } else { vec![json] };
    match (left, right) {
        (Json::Object(left), Json::Object(right)) => Json::Object(left.into_iter().chain(right).collect()),
        (left, right) => Json::Array([items(left), items(right)].concat()),
    }
}

fn without_names(mut json: Json, names: &[Cell<'_>]) -> Result<Cell<'static>> {
    let is_kept =
        |name: Option<&str>| !names.iter().any(|removed| !removed.is_null() && Some(removed.str()) == name);
    match &mut json {
        Json::Object(members) => members.retain(|name, _| is_kept(Some(name))),
        Json::Array(items) => items.retain(|item| is_kept(item.as_str())),
        _ => return Err(QueryError::new(code::DATA, "cannot delete from scalar")),
    }
    written(&json)
}

fn without_nulls(json: Json) -> Json {
    match json {
        Json::Array(items) => Json::Array(items.into_iter().map(without_nulls).collect()),
        Json::Object(members) => {
            let kept = members.into_iter().filter(|(_, value)| *value != Json::Null);
            Json::Object(kept.map(|(name, value)| (name, without_nulls(value))).collect())
        }
        scalar => scalar,
    }
}

/// Sets the value at a path, or deletes it.
fn changed(mut json: Json, path: &[Cell<'_>], value: Option<Json>, may_add: bool) -> Result<Cell<'static>> {
    fn change(json: &mut Json, path: &[Cell<'_>], value: Option<Json>, may_add: bool) -> Option<()> {
        let (step, rest) = path.split_first()?;
        match json {
            Json::Object(members) if !rest.is_empty() => {
                return change(members.get_mut(step.str())?, rest, value, may_add);
            }
            Json::Object(members) => match value {
                Some(value) if may_add || members.contains_key(step.str()) => {
                    drop(members.insert(step.str().to_owned(), value))
                }
                Some(_) => {}
                None => drop(members.shift_remove(step.str())),
            },
            Json::Array(items) => {
                let index = place(step.str().parse().ok()?, items.len());
                match (usize::try_from(index).ok().filter(|index| *index < items.len()), value) {
                    (found, value) if !rest.is_empty() => {
                        return change(&mut items[found?], rest, value, may_add);
                    }
                    (Some(index), Some(value)) => items[index] = value,
                    (Some(index), None) => drop(items.remove(index)),
                    (None, Some(value)) if may_add => {
                        items.insert(if index < 0 { 0 } else { items.len() }, value)
                    }
                    (None, _) => {}
                }
            }
            _ => {}
        }
        None
    }
    change(&mut json, path, value, may_add);
    written(&json)
}
