//! The timestamp of a record, from the value in its column.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use ottla_schema::Json;

use crate::DateOrder;
use crate::spelling::DateText;

/// The moment that a value stands for. The error continues a sentence about the value.
pub(super) fn moment(value: &Json, zone: Option<&TimeZone>) -> Result<Timestamp, &'static str> {
    let time = match value {
        Json::Number(number) => {
            of_number(number).ok_or("is not a time in seconds or milliseconds since 1970")?
        }
        Json::String(text) => text.parse().or_else(|_| of_local(text, zone))?,
        _ => return Err("is not a time"),
    };
    if time < Timestamp::UNIX_EPOCH {
        Err("is before 1970, where Kafka's timestamps start")
    } else {
        Ok(time)
    }
}

/// The size tells the unit for all times from 1973 on. Smaller numbers are rather days, or dates such as `20260314`.
fn of_number(number: &str) -> Option<Timestamp> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let milliseconds = match whole.len() {
        9 | 10 => format!("{whole}{fraction:0<3.3}"),
        12 | 13 => whole.to_owned(),
        _ => return None,
    };
    Timestamp::from_millisecond(milliseconds.parse().ok()?).ok().filter(|_| !number.contains(['e', 'E']))
}

fn of_local(text: &str, zone: Option<&TimeZone>) -> Result<Timestamp, &'static str> {
    let date = DateText::parse(text.trim()).ok_or("is not a time such as 2026-11-21T10:00:00Z")?;
    let local = match (date.read(DateOrder::DayFirst), date.read(DateOrder::MonthFirst)) {
        (Some(one), Some(other)) if one == other => one,
        _ => return Err("has an ambiguous order of day and month; write it as 2026-11-21"),
    };
    let zone =
        zone.ok_or("has no time zone; specify one, such as --time-zone Europe/Berlin, UTC or local")?;
    let time = zone.to_ambiguous_timestamp(local);
    // A day starts even where the clocks skip midnight.
    let time = if date.time.is_some() { time.unambiguous() } else { time.compatible() };
    time.map_err(|_| {
        "is ambiguous or does not exist in this time zone because of a clock change; add its UTC offset, \
         or use a fixed offset such as --time-zone +01:00"
    })
}
