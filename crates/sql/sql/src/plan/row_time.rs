//! `WITH (TIMESTAMP='column')`: the time of a row is in a column.

use super::with::With;
use crate::expressions::{Cells, Slot};
use crate::formats::{Column, FormatError};
use crate::functions::system_zone;
use crate::parser::{Result, StatementError};
use crate::types::{Pattern, SqlType, Value, parse_timestamp};

/// The column that holds the time of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowTime {
    pub column: String,
    slot: Slot,
    /// The pattern of a text column, by default in the system's time zone. Without a pattern, the text is ISO 8601 in UTC.
    pattern: Option<Pattern>,
}

impl RowTime {
    /// Reads the properties for a source with these columns.
    pub(crate) fn new(with: &With, key: &[Column], value: &[Column]) -> Result<Option<Self>> {
        let error = |message: String| Err(StatementError::new(with.at, message));
        let Some(name) = with.timestamp.as_deref().map(|name| name.trim_matches('`')) else {
            return match with.timestamp_format {
                Some(_) => error(
                    "TIMESTAMP_FORMAT requires the property TIMESTAMP, which specifies the column".to_owned(),
                ),
                None => Ok(None),
            };
        };
        let find = |is_match: &dyn Fn(&Column) -> bool| key.iter().chain(value).position(is_match);
        let index = find(&|column| column.name == name)
            .or_else(|| find(&|column| column.name.eq_ignore_ascii_case(name)));
        let Some(index) = index else {
            return error(format!("TIMESTAMP: the column {name} does not exist in the schema"));
        };
        let column = key.iter().chain(value).nth(index).expect("the position is one of them");
        let pattern = match (&column.sql_type, &with.timestamp_format) {
            (
                SqlType::Bigint | SqlType::Numeric | SqlType::Date | SqlType::Timestamp | SqlType::Varchar,
                None,
            ) => None,
            (SqlType::Varchar, Some(text)) => {
                let pattern = Pattern::parse(text);
                Some(
                    pattern.map_err(|error| {
                        StatementError::new(with.at, format!("TIMESTAMP_FORMAT: {error}"))
                    })?,
                )
            }
            (other, _) => {
                return error(format!(
                    "TIMESTAMP: {} is a {other}; it must be BIGINT, TIMESTAMP or VARCHAR, and only VARCHAR can have a TIMESTAMP_FORMAT",
                    column.name
                ));
            }
        };
        let slot = index.checked_sub(key.len()).map_or(Slot::Key(index), Slot::Value);
        Ok(Some(Self { column: column.name.clone(), slot, pattern }))
    }

    /// The time of a row.
    pub fn of(&self, key: &[Value], value: &[Value]) -> std::result::Result<i64, FormatError> {
        let time = match (Cells { key, value, ..Cells::EMPTY }).get(self.slot) {
            Value::Timestamp(time) | Value::Bigint(time) => Some(time),
            Value::Date(days) => Some(i64::from(days) * 86_400_000),
            Value::Decimal(time) => time.whole().try_into().ok(),
            Value::Text(text) => match &self.pattern {
                Some(pattern) => pattern.read(&text, &system_zone()).ok(),
                None => parse_timestamp(&text),
            },
            _ => None,
        };
        let wrong =
            || FormatError(format!("column {}: its value is not a valid record timestamp", self.column));
        time.filter(|time| *time >= 0).ok_or_else(wrong)
    }
}
