//! PostgreSQL's spellings of times: `INTERVAL '1 hour'`, `TIMESTAMP '2026-12-22'` and `EXTRACT(HOUR FROM time)`.
//!
//! Their first words may also be names, so the next tokens decide.

use super::cursor::Cursor;
use super::error::{Result, StatementError};
use super::expression::{Expr, ExprKind};
use super::lexer::Kind;
use crate::types::{Decimal, SqlType, parse_value};

/// The spellings of each unit, with its months and milliseconds. Each may also end in `s`.
const UNITS: [(&[&str], i32, i64); 8] = [
    (&["millisecond", "ms"], 0, 1),
    (&["second", "sec", "s"], 0, 1000),
    (&["minute", "min", "m"], 0, 60_000),
    (&["hour", "hr", "h"], 0, 3_600_000),
    (&["day", "d"], 0, 86_400_000),
    (&["week", "w"], 0, 7 * 86_400_000),
    (&["month", "mon"], 1, 0),
    (&["year", "yr", "y"], 12, 0),
];

impl Cursor<'_> {
    /// One of these spellings, if it comes next.
    pub(super) fn time_expression(&mut self) -> Result<Option<Expr>> {
        let (at, next) = (self.at(), self.kind_ahead(1));
        if matches!(next, Kind::Text | Kind::Number) && self.takes(&["INTERVAL"]) {
            return self.interval(at).map(Some);
        }
        if self.is_symbol_ahead(1, "(") && self.is_word_ahead(3, "FROM") && self.takes(&["EXTRACT"]) {
            return self.extract(at).map(Some);
        }
        for sql_type in [SqlType::Timestamp, SqlType::Date, SqlType::Time] {
            if next == Kind::Text && self.takes(&[sql_type.base_name()]) {
                let text = self.string("a time in quotes")?;
                if parse_value(text.trim(), &sql_type).is_none() {
                    let message =
                        format!("'{text}' is not a {sql_type} in ISO 8601, as in 2026-12-22 10:30:00");
                    return Err(StatementError::new(at, message));
                }
                let text = Box::new(Expr::new(ExprKind::Text(text), at));
                return Ok(Some(Expr::new(ExprKind::Cast(text, sql_type), at)));
            }
        }
        Ok(None)
    }

    /// `'1 day 2 hours'`, `'1' DAY` or `1 DAY`
    fn interval(&mut self, at: usize) -> Result<Expr> {
        let mut text =
            if self.kind() == Kind::Text { self.string("an interval")? } else { self.advance().to_owned() };
        if self.kind() == Kind::Word && !text.contains(char::is_alphabetic) {
            text = format!("{text} {}", self.advance());
        }
        let Some((months, milliseconds)) = parse_interval(&text) else {
            let message = format!(
                "'{text}' is not an interval such as '1 day 12 hours'; the units are milliseconds, seconds, minutes, hours, days, weeks, \
                 months and years"
            );
            return Err(StatementError::new(at, message));
        };
        Ok(Expr::new(ExprKind::Interval { months, milliseconds }, at))
    }

    /// `(HOUR FROM time)`, which is a call of `DATE_PART`.
    fn extract(&mut self, at: usize) -> Result<Expr> {
        self.symbol("(")?;
        let field_at = self.at();
        let what = "a field such as HOUR";
        let field = if self.kind() == Kind::Text { self.string(what)? } else { self.any_name(what)?.text };
        self.word("FROM")?;
        let arguments = vec![Expr::new(ExprKind::Text(field.to_lowercase()), field_at), self.expression()?];
        self.symbol(")")?;
        Ok(Expr::new(ExprKind::Call { name: "DATE_PART".to_owned(), arguments }, at))
    }
}

/// The months and milliseconds of numbers with units. Both must be whole.
fn parse_interval(text: &str) -> Option<(i32, i64)> {
    let text = text.to_ascii_lowercase();
    let (mut rest, mut months, mut milliseconds) = (text.trim(), 0_i32, 0_i64);
    loop {
        let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (word, after) =
            after.split_at(after.find(|letter: char| !letter.is_alphabetic()).unwrap_or(after.len()));
        let unit = |word: &str| UNITS.iter().find(|(names, ..)| names.contains(&word));
        let (_, unit_months, unit_milliseconds) = unit(word).or_else(|| unit(word.strip_suffix('s')?))?;
        let number = Decimal::parse(number.trim())?;
        let times = |unit: i64| {
            let product = number.checked_mul(Decimal::from(unit))?;
            i64::try_from(product.whole())
                .ok()
                .filter(|whole| Decimal::from(*whole).compare(&product).is_eq())
        };
        months = months.checked_add(times(i64::from(*unit_months))?.try_into().ok()?)?;
        milliseconds = milliseconds.checked_add(times(*unit_milliseconds)?)?;
        rest = after.trim_start();
        if rest.is_empty() {
            return Some((months, milliseconds));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_in_months_and_milliseconds() {
        for (text, expected) in [
            ("1 hour", Some((0, 3_600_000))),
            ("1.5 Hours", Some((0, 5_400_000))),
            ("1d 2h30m", Some((0, 95_400_000))),
            ("5 ms", Some((0, 5))),
            ("1 year -2 months 1 s", Some((10, 1000))),
            ("1.5 months", None),
            ("1", None),
            ("hour", None),
            ("1 fortnight", None),
            ("99999999999999999 weeks", None),
        ] {
            assert_eq!(parse_interval(text), expected, "{text}");
        }
    }
}
