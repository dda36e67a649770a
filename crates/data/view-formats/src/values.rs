//! Converts between the JSON of a view's rows and the plain form of `ottla_schema`. `None` means that a value does not fit its type.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::SignedDuration;
use jiff::civil::{DateTime, Time, date};
use ottla_columns::{IsoTime, time_of_day};
use ottla_json::members::{self, text_of};
use ottla_json::{Dialect, Tokenizer};
use ottla_schema::Data;
use serde_json::Value;

use crate::Format;
use crate::schemas::{Field, Kind};

/// In microseconds.
const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;

const END_OF_DAY: &str = "\"24:00:00\"";

/// Writes a comma unless the list or object has just begun.
fn separate(out: &mut String) {
    out.extend((!out.ends_with(['[', '{'])).then_some(','));
}

pub(crate) fn write_plain(out: &mut String, object: &str, fields: &[Field], format: Format) -> Option<()> {
    let mut found = Vec::with_capacity(fields.len());
    members::each(object, |name, json| found.push((name, json)))?;

    // A row has its members in the order of the fields.
    let mut fields = fields.iter();
    out.push('{');
    for (name, json) in found {
        let field = fields.find(|field| field.name == name)?;
        separate(out);
        out.extend(["\"", &field.label, "\":"]);
        write_plain_value(out, json, &field.kind, format)?;
    }
    out.write_char('}').ok()
}

fn write_plain_value(out: &mut String, json: &str, kind: &Kind, format: Format) -> Option<()> {
    // A time outside the years of ISO 8601 is a number.
    let steps = |unit: i64| {
        json.parse().ok().or_else(|| Some(IsoTime::parse(&text_of(json)?)?.micros().div_euclid(unit)))
    };
    match kind {
        Kind::Json => write!(out, "{}", Value::from(json)),
        _ if json == "null" => out.write_str(json),
        Kind::Plain(..) | Kind::Decimal(..) => out.write_str(json),
        Kind::DecimalText | Kind::DateText => write!(out, "\"{}\"", json.trim_matches('"')),
        Kind::Bytes => {
            write!(out, "\"{}\"", STANDARD.encode(hex::decode(text_of(json)?.strip_prefix("\\x")?).ok()?))
        }
        Kind::Date => write!(out, "{}", steps(DAY)?),
        Kind::Time => write!(out, "{}", if json == END_OF_DAY { DAY } else { time_of_day(&text_of(json)?)? }),
        Kind::Timestamp { .. } if format == Format::Avro => write!(out, "{}", steps(1)?),
        Kind::Timestamp { .. } => {
            let micros = steps(1)?;
            write!(
                out,
                r#"{{"seconds":{},"nanos":{}}}"#,
                micros.div_euclid(SECOND),
                micros.rem_euclid(SECOND) * 1000
            )
        }
        Kind::List(item) => return write_plain_list(out, json, item, format),
        Kind::Record(fields) => return write_plain(out, json, fields, format),
    }
    .ok()
}

fn write_plain_list(out: &mut String, json: &str, kind: &Kind, format: Format) -> Option<()> {
    let mut tokens = Tokenizer::new(json, Dialect::Strict);
    tokens.value().ok()?;

    let mut nulls = Vec::new();
    let mut position = 0;
    out.push_str(if format == Format::Avro { "[" } else { r#"{"items":["# });
    while tokens.next_item(position == 0).ok()? {
        match tokens.skip_value().ok()? {
            "null" if format == Format::Protobuf => nulls.push(position),
            item => {
                separate(out);
                write_plain_value(out, item, kind, format)?;
            }
        }
        position += 1;
    }
    if format == Format::Avro {
        out.write_char(']')
    } else {
        write!(out, r#"],"null_positions":{nulls:?}}}"#)
    }
    .ok()
}

pub(crate) fn write_row(out: &mut String, data: &Data<'_>, fields: &[Field]) -> Option<()> {
    let Data::Object(members) = data else { return None };
    let mut members = members.iter().peekable();
    out.push('{');
    for field in fields {
        let value =
            members.next_if(|(label, _)| *label == field.label).map_or(&Data::Null, |(_, value)| value);
        // In a column of JSON, `null` is a value.
        if field.kind != Kind::Json || *value != Data::Null {
            separate(out);
            out.extend(["\"", &field.name, "\":"]);
            write_value(out, value, &field.kind)?;
        }
    }
    out.write_char('}').ok()
}

/// Protobuf's timestamps become microseconds.
fn integer(data: &Data<'_>) -> Option<i64> {
    match data {
        Data::Integer(number) | Data::Long(number) | Data::FineTime { steps: number, .. } => Some(*number),
        Data::Number(text) => text.parse().ok(),
        Data::Object(parts) => Some(
            integer(&parts.first()?.1)?.wrapping_mul(SECOND).wrapping_add(integer(&parts.get(1)?.1)? / 1000),
        ),
        _ => None,
    }
}

fn civil(micros: i64) -> Option<DateTime> {
    date(1970, 1, 1)
        .at(0, 0, 0, 0)
        .checked_add(SignedDuration::from_micros(micros))
        .ok()
        .filter(|time| time.year() > 0)
}

fn write_value(out: &mut String, data: &Data<'_>, kind: &Kind) -> Option<()> {
    match (kind, data) {
        (_, Data::Null) => out.write_str("null"),
        (Kind::Json | Kind::DecimalText, Data::Text(text)) => out.write_str(text),
        (Kind::DateText, Data::Text(days)) if days.parse::<i64>().is_ok() => out.write_str(days),
        (Kind::Bytes, Data::Bytes(bytes)) => write!(out, r#""\\x{}""#, hex::encode(bytes)),
        (Kind::Date, _) if let Some(time) = civil(integer(data)?.saturating_mul(DAY)) => {
            write!(out, "\"{}\"", time.date())
        }
        (Kind::Time, _) => match Time::MIN.checked_add(SignedDuration::from_micros(integer(data)?)) {
            Ok(time) => write!(out, "\"{time}\""),
            Err(_) => out.write_str(END_OF_DAY),
        },
        (Kind::Timestamp { is_instant }, _) if let Some(time) = civil(integer(data)?) => {
            write!(out, "\"{time}{}\"", if *is_instant { "Z" } else { "" })
        }
        (Kind::Timestamp { .. }, _) | (_, Data::Long(_)) => write!(out, "{}", integer(data)?),
        (Kind::List(kind), Data::List(items)) => return write_list(out, items, &[], kind),
        (Kind::List(kind), Data::Object(parts)) => {
            let [(_, Data::List(items)), (_, Data::List(nulls))] = &parts[..] else { return None };
            return write_list(out, items, nulls, kind);
        }
        (Kind::Record(fields), _) => return write_row(out, data, fields),
        _ => write!(out, "{data}"),
    }
    .ok()
}

fn write_list(out: &mut String, items: &[Data<'_>], nulls: &[Data<'_>], kind: &Kind) -> Option<()> {
    let length = items.len() + nulls.len();
    let mut items = items.iter();
    let mut nulls = nulls.iter().map(integer).peekable();

    out.push('[');
    for position in 0..length as i64 {
        separate(out);
        write_value(
            out,
            if nulls.next_if_eq(&Some(position)).is_some() { &Data::Null } else { items.next()? },
            kind,
        )?;
    }
    out.write_char(']').ok()
}
