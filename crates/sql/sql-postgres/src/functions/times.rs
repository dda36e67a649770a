//! The operators and functions of dates and times.

use std::cell::RefCell;

use jiff::civil::{Date, DateTime};

use super::intervals::{self, clock_field, clock_unit};
use super::numbers::out_of_range;
use super::{Context, Definition};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::times::{DAY, LOCAL, SECOND, Zone, civil, local_of, months_later};

/// Each unit with its other spellings.
const UNITS: [(&str, &str); 21] = [
    ("microsecond", "microseconds us usec usecs"),
    ("millisecond", "milliseconds ms msec msecs"),
    ("second", "seconds s sec secs"),
    ("minute", "minutes m min mins"),
    ("hour", "hours h hr hrs"),
    ("day", "days d"),
    ("week", "weeks w"),
    ("month", "months mon mons"),
    ("quarter", "qtr"),
    ("year", "years y yr yrs"),
    ("decade", "decades"),
    ("century", "centuries"),
    ("millennium", "millennia"),
    ("epoch", ""),
    ("dow", ""),
    ("isodow", ""),
    ("doy", ""),
    ("isoyear", ""),
    ("timezone", ""),
    ("timezone_hour", ""),
    ("timezone_minute", ""),
];

pub(super) const FUNCTIONS: &[Definition] = &[
    (
        "now|current_timestamp|clock_timestamp|statement_timestamp|transaction_timestamp(int?) timestamptz",
        |a, context| Ok(Cell::Instant(with_precision(context.now, a.first()))),
    ),
    ("localtimestamp(int?) timestamp", |a, context| {
        Ok(Cell::Timestamp(with_precision(context.zone().local(context.now), a.first())))
    }),
    ("current_date() date", |_, context| {
        Ok(Cell::Date(context.zone().local(context.now).div_euclid(DAY) as i32))
    }),
    ("localtime|current_time() time", |_, context| {
        Ok(Cell::Time(context.zone().local(context.now).rem_euclid(DAY)))
    }),
    ("with_precision(any, int) $1", |a, _| {
        // Halves are rounded away from the year 2000, from which PostgreSQL counts.
        let origin = if matches!(a[0], Cell::Time(_)) { 0 } else { 10_957 * DAY };
        Ok(Cell::Integer(origin + with_precision(a[0].int().saturating_sub(origin), a.get(1))))
    }),
    ("+(date, int) date", |a, _| Ok(Cell::Integer(a[0].int().saturating_add(a[1].int())))),
    ("+(int, date) date", |a, _| Ok(Cell::Integer(a[0].int().saturating_add(a[1].int())))),
    ("-(date, date) int4", |a, _| Ok(Cell::Integer(a[0].int() - a[1].int()))),
    ("-(date, int) date", |a, _| Ok(Cell::Integer(a[0].int().saturating_sub(a[1].int())))),
    ("-(timestamp, timestamp) interval", difference),
    ("-(timestamptz, timestamptz) interval", difference),
    ("-(time, time) interval", |a, _| Ok(Cell::Interval(0, 0, a[0].int() - a[1].int()))),
    ("+(timestamptz, interval) timestamptz", |a, context| moved(&a[0], &a[1], 1, context.zone())),
    ("+(interval, timestamptz) timestamptz", |a, context| moved(&a[1], &a[0], 1, context.zone())),
    ("-(timestamptz, interval) timestamptz", |a, context| moved(&a[0], &a[1], -1, context.zone())),
    ("+(timestamp, interval) timestamp", |a, context| moved(&a[0], &a[1], 1, context.zone())),
    ("+(interval, timestamp) timestamp", |a, context| moved(&a[1], &a[0], 1, context.zone())),
    ("-(timestamp, interval) timestamp", |a, context| moved(&a[0], &a[1], -1, context.zone())),
    ("+(date, interval) timestamp", |a, context| moved(&a[0], &a[1], 1, context.zone())),
    ("+(interval, date) timestamp", |a, context| moved(&a[1], &a[0], 1, context.zone())),
    ("-(date, interval) timestamp", |a, context| moved(&a[0], &a[1], -1, context.zone())),
    ("+(date, time) timestamp", |a, _| {
        Ok(Cell::Timestamp(a[0].int().saturating_mul(DAY).saturating_add(a[1].int())))
    }),
    ("+(time, interval) time", |a, _| {
        Ok(Cell::Time((a[0].int() + intervals::parts(&a[1])[2]).rem_euclid(DAY)))
    }),
    ("-(time, interval) time", |a, _| {
        Ok(Cell::Time((a[0].int() - intervals::parts(&a[1])[2]).rem_euclid(DAY)))
    }),
    ("timezone(text, timestamptz) timestamp", |a, _| {
        Ok(Cell::Timestamp(zone_named(a[0].str())?.local(a[1].int())))
    }),
    ("timezone(text, timestamp) timestamptz", |a, _| {
        Ok(Cell::Instant(zone_named(a[0].str())?.instant(a[1].int())))
    }),
    ("timezone(interval, timestamptz) timestamp", |a, _| {
        Ok(Cell::Timestamp(a[1].int().saturating_add(intervals::length(&a[0]))))
    }),
    ("timezone(interval, timestamp) timestamptz", |a, _| {
        Ok(Cell::Instant(a[1].int().saturating_sub(intervals::length(&a[0]))))
    }),
    ("date_trunc(text, timestamptz) timestamptz", |a, context| truncated(a[0].str(), &a[1], context.zone())),
    ("date_trunc(text, timestamptz, text) timestamptz", |a, _| {
        truncated(a[0].str(), &a[1], &zone_named(a[2].str())?)
    }),
    ("date_trunc(text, timestamp) timestamp", |a, context| truncated(a[0].str(), &a[1], context.zone())),
    ("date_trunc(text, time) time", |a, context| truncated(a[0].str(), &a[1], context.zone())),
    ("date_bin(interval, timestamptz, timestamptz?) timestamptz", binned),
    ("date_bin(interval, timestamp, timestamp?) timestamp", binned),
    ("extract(text, timestamptz) numeric", field),
    ("extract(text, timestamp) numeric", field),
    ("extract(text, date) numeric", field),
    ("extract(text, time) numeric", field),
    ("date_part(text, timestamptz) float8", field),
    ("date_part(text, timestamp) float8", field),
    ("date_part(text, date) float8", field),
    ("date_part(text, time) float8", field),
    ("age(timestamptz, timestamptz?) interval", age),
    ("age(timestamp, timestamp?) interval", age),
    ("isfinite(timestamptz) bool", |a, _| Ok(Cell::Bool(civil(a[0].int()).is_some()))),
    ("to_timestamp(float8) timestamptz", |a, _| {
        let (seconds, fraction) = (a[0].float().trunc(), a[0].float().fract());
        let micros =
            (seconds as i64).saturating_mul(SECOND).saturating_add((fraction * 1e6).round_ties_even() as i64);
        civil(micros).filter(|_| seconds.is_finite()).map(|_| Cell::Instant(micros)).ok_or_else(|| {
            QueryError::new(
                code::OUT_OF_RANGE,
                "timestamp out of range; to_timestamp() expects seconds, so divide milliseconds by 1000.0",
            )
        })
    }),
    ("make_date(int, int, int) date", |a, _| Ok(Cell::Date(made(a)?.div_euclid(DAY) as i32))),
    ("make_time(int, int, float8) time", |a, _| made_clock(a).map(Cell::Time)),
    ("make_timestamp(int, int, int, int, int, float8) timestamp", |a, _| {
        Ok(Cell::Timestamp(made(a)? + made_clock(&a[3..])?))
    }),
    ("make_timestamptz(int, int, int, int, int, float8, text?) timestamptz", |a, context| {
        let zone = a.get(6).map_or_else(|| Ok(context.zone().clone()), |name| zone_named(name.str()))?;
        Ok(Cell::Instant(zone.instant(made(a)? + made_clock(&a[3..])?)))
    }),
];

/// The first spelling of a unit; empty if it is none.
pub(super) fn unit(name: &str) -> &'static str {
    // This runs for each row, so the usual spellings are tried first.
    let is_other =
        |(_, others): &&(&str, &str)| others.split_whitespace().any(|other| other.eq_ignore_ascii_case(name));
    let known = UNITS
        .iter()
        .find(|(first, _)| first.eq_ignore_ascii_case(name))
        .or_else(|| UNITS.iter().find(is_other));
    known.map_or("", |(first, _)| first)
}

pub(super) fn unknown_unit(name: &str) -> QueryError {
    QueryError::new(code::INVALID_SETTING, format!("unit \"{name}\" is not supported for this type"))
}

fn zone_named(name: &str) -> Result<Zone> {
    thread_local!(static LAST: RefCell<Option<(String, Zone)>> = const { RefCell::new(None) });
    LAST.with_borrow_mut(|last| {
        if last.as_ref().is_none_or(|(known, _)| known != name) {
            *last = Zone::of_function(name).map(|zone| (name.to_owned(), zone));
        }
        last.as_ref().map(|(_, zone)| zone.clone()).ok_or_else(|| {
            let message =
                format!("time zone \"{name}\" not recognized; expected a name such as Europe/Berlin");
            QueryError::new(code::INVALID_SETTING, message)
        })
    })
}

/// What the clocks show. Only an instant depends on the zone.
pub(super) fn local(time: &Cell<'_>, zone: &Zone) -> i64 {
    match *time {
        Cell::Instant(instant) => zone.local(instant),
        Cell::Date(days) => i64::from(days).saturating_mul(DAY),
        _ => time.int(),
    }
}

fn calendar(local: i64) -> Result<DateTime> {
    civil(local).ok_or_else(|| out_of_range(&LOCAL))
}

fn with_precision(micros: i64, digits: Option<&Cell<'_>>) -> i64 {
    let unit = 10i64.pow(6 - digits.map_or(6, Cell::int).clamp(0, 6) as u32);
    micros.saturating_add(micros.signum() * (unit / 2)) / unit * unit
}

fn difference<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let micros = a[0].int().saturating_sub(a[1].int());
    intervals::of([0, micros / DAY, micros % DAY])
}

/// Adds months, then days, each on the clocks of the zone, and then time that passes.
pub(super) fn moved(time: &Cell<'_>, interval: &Cell<'_>, sign: i64, zone: &Zone) -> Result<Cell<'static>> {
    let [months, days, micros] = intervals::parts(interval).map(|part| part * sign);
    let is_instant = matches!(time, Cell::Instant(_));
    let step = |at: i64, count: i64, later: &dyn Fn(i64) -> Option<i64>| match count {
        0 => Some(at),
        _ if is_instant => later(zone.local(at)).map(|local| zone.instant(local)),
        _ => later(at),
    };
    let moved = step(if is_instant { time.int() } else { local(time, zone) }, months, &|at| {
        months_later(at, months as i32)
    })
    .and_then(|at| step(at, days, &|at| at.checked_add(days.checked_mul(DAY)?)))
    .and_then(|at| at.checked_add(micros))
    .ok_or_else(|| out_of_range(&LOCAL))?;
    calendar(moved).map(|_| if is_instant { Cell::Instant(moved) } else { Cell::Timestamp(moved) })
}

fn truncated(name: &str, time: &Cell<'_>, zone: &Zone) -> Result<Cell<'static>> {
    let (local, unit) = (local(time, zone), unit(name));
    // The offset stays, also in an hour that the clocks repeat.
    if let Some(size) = clock_unit(unit) {
        return Ok(Cell::Integer(time.int() - local.rem_euclid(size)));
    }
    let (date, midnight) = (calendar(local)?.date(), local - local.rem_euclid(DAY));
    let first =
        |year: i16, month: i8| Date::new(year, month, 1).map(local_of).map_err(|_| out_of_range(&LOCAL));
    let start = match unit {
        "day" => midnight,
        "week" => midnight - i64::from(date.weekday().to_monday_zero_offset()) * DAY,
        "month" => first(date.year(), date.month())?,
        "quarter" => first(date.year(), (date.month() - 1) / 3 * 3 + 1)?,
        "year" => first(date.year(), 1)?,
        "decade" => first(date.year() / 10 * 10, 1)?,
        "century" => first((date.year() - 1) / 100 * 100 + 1, 1)?,
        "millennium" => first((date.year() - 1) / 1000 * 1000 + 1, 1)?,
        _ => return Err(unknown_unit(name)),
    };
    Ok(Cell::Integer(if matches!(time, Cell::Instant(_)) { zone.instant(start) } else { start }))
}

fn binned<'a>(a: &'a [Cell<'a>], _: &Context) -> Result<Cell<'a>> {
    let (time, origin, stride) = (a[1].int(), a.get(2).map_or(0, Cell::int), intervals::length(&a[0]));
    match intervals::parts(&a[0]) {
        [0, ..] if stride > 0 => Ok(Cell::Integer(time - time.saturating_sub(origin).rem_euclid(stride))),
        [months, 0, 0] if months > 0 => {
            let (end, start) = (calendar(time)?, calendar(origin)?);
            let passed = i64::from(end.year() - start.year()) * 12 + i64::from(end.month() - start.month());
            let starts = [0, months]
                .map(|back| months_later(origin, (passed - passed.rem_euclid(months) - back) as i32));
            starts
                .into_iter()
                .flatten()
                .find(|start| *start <= time)
                .map(Cell::Integer)
                .ok_or_else(|| out_of_range(&LOCAL))
        }
        _ => Err(QueryError::new(
            code::DATA,
            "the stride of date_bin must be positive, and must not mix months with days or time",
        )),
    }
}

fn field<'a>(a: &'a [Cell<'a>], context: &Context) -> Result<Cell<'a>> {
    let (time, local) = (&a[1], local(&a[1], context.zone()));
    let offset = matches!(time, Cell::Instant(_)).then(|| (local - time.int()) / SECOND);
    let date = calendar(local)?.date();
    let year = i64::from(date.year());
    Ok(Cell::Integer(match (unit(a[0].str()), offset) {
        ("epoch", _) => return Ok(Cell::Decimal(offset.map_or(local, |_| time.int()).into(), 6)),
        ("timezone", Some(offset)) => offset,
        ("timezone_hour", Some(offset)) => offset / 3600,
        ("timezone_minute", Some(offset)) => offset / 60 % 60,
        _ if matches!(time, Cell::Time(_)) => return clock_field(a[0].str(), local),
        ("day", _) => date.day().into(),
        ("dow", _) => date.weekday().to_sunday_zero_offset().into(),
        ("isodow", _) => date.weekday().to_monday_one_offset().into(),
        ("doy", _) => date.day_of_year().into(),
        ("week", _) => date.iso_week_date().week().into(),
        ("isoyear", _) => date.iso_week_date().year().into(),
        ("month", _) => date.month().into(),
        ("quarter", _) => (i64::from(date.month()) + 2) / 3,
        ("year", _) => year,
        ("decade", _) => year / 10,
        ("century", _) => (year + 99) / 100,
        ("millennium", _) => (year + 999) / 1000,
        _ => return clock_field(a[0].str(), local.rem_euclid(DAY)),
    }))
}

/// Subtracts field by field, and borrows the days of the earlier time's month.
fn age<'a>(a: &'a [Cell<'a>], context: &Context) -> Result<Cell<'a>> {
    let zone = context.zone();
    let (end, start) = match a {
        [end, start] => (local(end, zone), local(start, zone)),
        _ => (zone.local(context.now).div_euclid(DAY) * DAY, local(&a[0], zone)),
    };
    let (sign, later, earlier) = if end < start { (-1, start, end) } else { (1, end, start) };
    let micros = later.rem_euclid(DAY) - earlier.rem_euclid(DAY);
    let (later, earlier) = (calendar(later)?, calendar(earlier)?);
    let days = i64::from(later.day() - earlier.day()) - i64::from(micros < 0);
    let months = i64::from(later.year() - earlier.year()) * 12 + i64::from(later.month() - earlier.month())
        - i64::from(days < 0);
    let days = if days < 0 { days + i64::from(earlier.days_in_month()) } else { days };
    intervals::of([months, days, micros.rem_euclid(DAY)].map(|part| part * sign))
}

fn field_out_of_range() -> QueryError {
    QueryError::new(code::OUT_OF_RANGE, "date/time field value out of range")
}

/// The midnight of a year, a month and a day.
pub(super) fn made(a: &[Cell<'_>]) -> Result<i64> {
    let date = || {
        Date::new(a[0].int().try_into().ok()?, a[1].int().try_into().ok()?, a[2].int().try_into().ok()?).ok()
    };
    date().filter(|date| date.year() > 0).map(local_of).ok_or_else(field_out_of_range)
}

/// The microseconds of hours, minutes and seconds.
pub(super) fn made_clock(a: &[Cell<'_>]) -> Result<i64> {
    let (hours, minutes, seconds) = (a[0].int(), a[1].int(), a[2].float());
    let fits = (0..24).contains(&hours) && (0..60).contains(&minutes) && (0.0..=60.0).contains(&seconds);
    fits.then(|| (hours * 60 + minutes) * 60 * SECOND + (seconds * 1e6).round_ties_even() as i64)
        .ok_or_else(field_out_of_range)
}
