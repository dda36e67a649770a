//! How far a table is read, and the condition for the rows that follow.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use ottla_connect_data::{SourceOffset, Value};

use super::super::dialect::Dialect;

const INCREMENTING: &str = "incrementing";
const TIMESTAMP: &str = "timestamp";
const NANOS: &str = "timestamp_nanos";

/// The newest row that was read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) number: Option<i64>,
    /// Microseconds since 1970.
    pub(super) micros: Option<i64>,
}

/// The columns that tell new rows from those that were read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Criteria {
    pub(super) number: Option<String>,
    /// The first of them that is not null counts.
    pub(super) times: Vec<String>,
    /// Whether these have the time of a clock in `db.timezone`.
    pub(super) is_local: bool,
}

impl Position {
    pub(super) fn read(offset: &SourceOffset) -> Self {
        let number = |name| offset.get(name).and_then(Value::as_i64);
        let micros = number(TIMESTAMP).map(|millis| match number(NANOS) {
            Some(nanos) => millis.div_euclid(1000) * 1_000_000 + nanos / 1000,
            None => millis * 1000,
        });
        Self { number: number(INCREMENTING), micros }
    }

    pub(super) fn offset(self) -> SourceOffset {
        let mut fields = Vec::new();
        if let Some(micros) = self.micros {
            fields.push((NANOS.into(), (micros.rem_euclid(1_000_000) * 1000).into()));
        }
        fields.extend(self.number.map(|number| (INCREMENTING.into(), number.into())));
        fields.extend(self.micros.map(|micros| (TIMESTAMP.into(), micros.div_euclid(1000).into())));
        SourceOffset(fields)
    }
}

impl Criteria {
    /// The end of a query for the rows behind a position and before this time, in their order.
    pub(super) fn clause(
        &self,
        dialect: Dialect,
        position: Position,
        end_micros: i64,
        zone: &TimeZone,
    ) -> String {
        let time = |micros| literal(dialect, micros, self.is_local, zone);
        let times: Vec<_> = self.times.iter().map(|name| dialect.quoted(name)).collect();
        let column =
            if times.len() == 1 { times[0].clone() } else { format!("COALESCE({})", times.join(",")) };
        let (begin, end) = (time(position.micros.unwrap_or(0)), time(end_micros));
        let number = position.number.unwrap_or(-1);
        match (&self.number, times.is_empty()) {
            (None, true) => String::new(),
            (Some(name), true) => {
                let name = dialect.quoted(name);
                format!(" WHERE {name} > {number} ORDER BY {name} ASC")
            }
            (None, false) => {
                format!(" WHERE {column} > {begin} AND {column} < {end} ORDER BY {column} ASC")
            }
            (Some(name), false) => {
                let name = dialect.quoted(name);
                format!(
                    " WHERE {column} < {end} AND (({column} = {begin} AND {name} > {number}) OR {column} > {begin}) ORDER BY {column},{name} ASC"
                )
            }
        }
    }
}

/// A time as the server reads it. PostgreSQL ignores the offset for columns without one.
fn literal(dialect: Dialect, micros: i64, is_local: bool, zone: &TimeZone) -> String {
    let moment = Timestamp::from_microsecond(micros).unwrap_or(Timestamp::MAX);
    let zone = if is_local { zone.clone() } else { TimeZone::UTC };
    let form =
        if dialect == Dialect::Postgres { "'%Y-%m-%d %H:%M:%S.%6f%:z'" } else { "'%Y-%m-%d %H:%M:%S.%6f'" };
    moment.to_zoned_datetime(zone).strftime(form).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::databases::mysql::Product;

    #[test]
    fn offsets_are_those_of_the_java_class() {
        let position = Position { number: Some(7), micros: Some(1_577_836_800_123_456) };
        let offset =
            SourceOffset::from([(NANOS, 123_456_000_i64), (INCREMENTING, 7), (TIMESTAMP, 1_577_836_800_123)]);
        assert_eq!(position.offset(), offset);
        assert_eq!(Position::read(&offset), position);
        assert_eq!(Position::read(&SourceOffset::from([(TIMESTAMP, 5_i64)])).micros, Some(5000));
        assert_eq!(Position::default().offset(), SourceOffset::default());
    }

    #[test]
    fn rows_follow_the_position() {
        let position = Position { number: Some(7), micros: Some(1_000_000) };
        let clause =
            |criteria: &Criteria, dialect| criteria.clause(dialect, position, 2_000_000, &TimeZone::UTC);
        let mut criteria = Criteria { number: Some("id".to_owned()), ..Criteria::default() };
        let mysql = Dialect::MySql(Product::MySql);
        assert_eq!(clause(&criteria, mysql), " WHERE `id` > 7 ORDER BY `id` ASC");
        criteria.times = vec!["at".to_owned()];
        assert_eq!(
            clause(&criteria, mysql),
            " WHERE `at` < '1970-01-01 00:00:02.000000' AND ((`at` = '1970-01-01 00:00:01.000000' AND `id` > 7) OR `at` > '1970-01-01 00:00:01.000000') ORDER BY `at`,`id` ASC"
        );
        let criteria = Criteria { times: vec!["a".to_owned(), "b".to_owned()], ..Criteria::default() };
        assert_eq!(
            clause(&criteria, Dialect::Postgres),
            r#" WHERE COALESCE("a","b") > '1970-01-01 00:00:01.000000+00:00' AND COALESCE("a","b") < '1970-01-01 00:00:02.000000+00:00' ORDER BY COALESCE("a","b") ASC"#
        );
        assert_eq!(clause(&Criteria::default(), mysql), "");
    }
}
