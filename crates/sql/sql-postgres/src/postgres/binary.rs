//! PostgreSQL's binary format of values, which most drivers prefer.

use bytes::{Buf, BufMut, BytesMut};
use pgwire::api::Type;

use super::socket::Socket;
use crate::cells::{Cell, write_list};
use crate::times::{DAY, Zone};

/// PostgreSQL counts from the year 2000.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY;

const NEGATIVE: u16 = 0x4000;

/// The type of an array's items.
fn item_type(array: &Type) -> Option<Type> {
    let types = [
        Type::BOOL,
        Type::INT2,
        Type::INT4,
        Type::INT8,
        Type::OID,
        Type::FLOAT4,
        Type::FLOAT8,
        Type::NUMERIC,
        Type::TEXT,
        Type::VARCHAR,
        Type::NAME,
        Type::BYTEA,
        Type::DATE,
        Type::TIME,
        Type::TIMESTAMP,
        Type::TIMESTAMPTZ,
        Type::INTERVAL,
        Type::UUID,
        Type::JSONB,
    ];
    types.into_iter().find(|item| array.name().strip_prefix('_') == Some(item.name()))
}

/// Writes a value with its length.
pub(super) fn write_field(out: &mut BytesMut, cell: &Cell<'_>, of: &Type, zone: &Zone) {
    if cell.is_null() {
        out.put_i32(-1)
    } else {
        Socket::with_length(out, 0, |out| write(out, cell, of, zone))
    }
}

fn write(out: &mut BytesMut, cell: &Cell<'_>, of: &Type, zone: &Zone) {
    let text = || cell.text(zone).unwrap_or_default();
    match *cell {
        Cell::Null => {}
        Cell::Bool(value) => out.put_u8(value.into()),
        Cell::Integer(value) if *of == Type::INT2 => out.put_i16(value as i16),
        Cell::Integer(value) if *of == Type::INT8 => out.put_i64(value),
        Cell::Integer(value) => out.put_i32(value as i32),
        Cell::Real(value) => out.put_f32(value),
        Cell::Double(value) => out.put_f64(value),
        Cell::Decimal(digits, scale) => write_decimal(out, digits, scale.into()),
        // A `"char"` always has its byte.
        Cell::Text(ref text) if text.is_empty() && *of == Type::CHAR => out.put_u8(0),
        Cell::Text(_) | Cell::Bytes(_) => out.put_slice(cell.bytes()),
        // The version of the format comes first.
        Cell::Json(_) => out.put_slice(&[b"\x01", text().as_bytes()].concat()),
        Cell::Record(_) => out.put_slice(text().as_bytes()),
        Cell::List(_) if *of == Type::TEXT => out.put_slice(text().as_bytes()),
        Cell::Date(days) => out.put_i32(days.saturating_sub(EPOCH_DAYS)),
        Cell::Time(micros) => out.put_i64(micros),
        Cell::Timestamp(micros) | Cell::Instant(micros) => out.put_i64(micros.saturating_sub(EPOCH_MICROS)),
        Cell::Interval(months, days, micros) => {
            out.put_i64(micros);
            out.put_i32(days);
            out.put_i32(months);
        }
        Cell::List(ref items) => {
            let of = item_type(of).unwrap_or(Type::TEXT);
            out.put_i32((!items.is_empty()).into());
            out.put_i32(items.contains(&Cell::Null).into());
            out.put_u32(of.oid());
            if !items.is_empty() {
                out.put_i32(items.len() as i32);
                out.put_i32(1);
            }
            items.iter().for_each(|item| write_field(out, item, &of, zone));
        }
    }
}

/// Groups of four digits, counted from the point.
fn write_decimal(out: &mut BytesMut, digits: i128, scale: usize) {
    let fraction_groups = scale.div_ceil(4);
    let text = format!("{}{}", digits.unsigned_abs(), "0".repeat(fraction_groups * 4 - scale));
    let group = |digits: &[u8]| digits.iter().fold(0, |group, digit| group * 10 + u16::from(digit - b'0'));
    let mut groups: Vec<u16> = text.as_bytes().rchunks(4).rev().map(group).collect();
    let weight = if digits == 0 { 0 } else { groups.len() as i16 - fraction_groups as i16 - 1 };
    groups.truncate(groups.iter().rposition(|group| *group != 0).map_or(0, |last| last + 1));
    let head = [groups.len() as u16, weight as u16, if digits < 0 { NEGATIVE } else { 0 }, scale as u16];
    head.into_iter().chain(groups).for_each(|number| out.put_u16(number));
}

/// The text of a value; `None` if the bytes are not valid, or the type is not supported.
pub(super) fn read(mut bytes: &[u8], of: &Type) -> Option<String> {
    let cell = match of.name() {
        "text" | "varchar" | "bpchar" | "name" | "char" | "json" => {
            return String::from_utf8(bytes.to_vec()).ok();
        }
        "jsonb" => return String::from_utf8(bytes.get(1..)?.to_vec()).ok(),
        "bytea" => return Cell::Bytes(bytes.into()).text(&Zone::default()),
        "numeric" => return read_decimal(bytes),
        "uuid" => {
            let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
            return Some([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"));
        }
        "bool" => Cell::Bool(bytes.try_get_u8().ok()? != 0),
        "int2" => Cell::Integer(bytes.try_get_i16().ok()?.into()),
        "int4" => Cell::Integer(bytes.try_get_i32().ok()?.into()),
        "oid" => Cell::Integer(bytes.try_get_u32().ok()?.into()),
        "int8" => Cell::Integer(bytes.try_get_i64().ok()?),
        "float4" => Cell::Real(bytes.try_get_f32().ok()?),
        "float8" => Cell::Double(bytes.try_get_f64().ok()?),
        "date" => Cell::Date(bytes.try_get_i32().ok()?.checked_add(EPOCH_DAYS)?),
        "time" => Cell::Time(bytes.try_get_i64().ok()?),
        "timestamp" => Cell::Timestamp(bytes.try_get_i64().ok()?.checked_add(EPOCH_MICROS)?),
        "timestamptz" => Cell::Instant(bytes.try_get_i64().ok()?.checked_add(EPOCH_MICROS)?),
        "interval" => {
            let (micros, days, months) =
                (bytes.try_get_i64().ok()?, bytes.try_get_i32().ok()?, bytes.try_get_i32().ok()?);
            return bytes.is_empty().then(|| format!("{months} months {days} days {micros} microseconds"));
        }
        _ => return read_array(bytes, &item_type(of)?),
    };
    cell.text(&Zone::default()).filter(|_| bytes.is_empty())
}

fn read_decimal(mut bytes: &[u8]) -> Option<String> {
    let (count, weight) = (usize::from(bytes.try_get_u16().ok()?), i32::from(bytes.try_get_i16().ok()?));
    let (sign, scale) = (bytes.try_get_u16().ok()?, usize::from(bytes.try_get_u16().ok()?));
    if bytes.len() != count * 2 || sign & !NEGATIVE != 0 || weight > 10 || scale > 38 {
        return None;
    }
    let group = |power: i32| {
        let group =
            usize::try_from(weight - power).ok().and_then(|index| bytes.get(index * 2..index * 2 + 2));
        format!("{:04}", group.map_or(0, |mut group| group.get_u16()))
    };
    let whole: String = (0..=weight.max(0)).rev().map(group).collect();
    let fraction: String = (1..=scale.div_ceil(4) as i32).map(|place| group(-place)).collect();
    let whole = &whole[whole.find(|digit| digit != '0').unwrap_or(whole.len() - 1)..];
    Some(
        [
            if sign == NEGATIVE { "-" } else { "" },
            whole,
            if scale > 0 { "." } else { "" },
            &fraction[..scale],
        ]
        .concat(),
    )
}

fn read_array(mut bytes: &[u8], of: &Type) -> Option<String> {
    let (dimensions, _, _) =
        (bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()?, bytes.try_get_u32().ok()?);
    let count = match dimensions {
        0 => 0,
        1 => bytes.try_get_u32().ok().filter(|_| bytes.try_get_u32().is_ok())?,
        _ => return None,
    };
    let mut item = || match usize::try_from(bytes.try_get_i32().ok()?) {
        Ok(length) => read(bytes.split_off(..length)?, of).map(Some),
        Err(_) => Some(None),
    };
    let (items, mut text) = ((0..count).map(|_| item()).collect::<Option<Vec<_>>>()?, String::new());
    write_list(&mut text, items.into_iter());
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_read_back() {
        let decimals = [(0, 2), (-5, 2), (10_000, 0), (123_456_789, 5), (1, 9), (i128::MAX / 10, 14)];
        let decimals = decimals.map(|(digits, scale)| (Cell::Decimal(digits, scale), Type::NUMERIC));
        let others = [
            (Cell::Instant(-1), Type::TIMESTAMPTZ),
            (Cell::Date(20_000), Type::DATE),
            (Cell::List(vec![Cell::Integer(-1), Cell::Null]), Type::INT2_ARRAY),
            (Cell::List(Vec::new()), Type::TEXT_ARRAY),
        ];
        for (cell, of) in decimals.into_iter().chain(others) {
            let mut bytes = BytesMut::new();
            write(&mut bytes, &cell, &of, &Zone::default());
            assert_eq!(read(&bytes, &of), cell.text(&Zone::default()));
            assert_eq!(read(&bytes[..bytes.len() - 1], &of), None, "{cell:?}");
        }
    }

    #[test]
    fn decimal_has_the_bytes_of_postgresql() {
        let mut bytes = BytesMut::new();
        write_decimal(&mut bytes, -1_234_550, 2);
        assert_eq!(*bytes, [0, 3, 0, 1, 0x40, 0, 0, 2, 0, 1, 0x09, 0x29, 0x13, 0x88]);
    }
}
