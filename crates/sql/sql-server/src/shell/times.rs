//! Shows times and dates, which responses have as numbers, in ISO 8601 and UTC.

use ottla_schema::Json;
use ottla_sql::parser::parse_type;
use ottla_sql::types::{SqlType, timestamp_text};

const DAY_MS: i64 = 86_400_000;

/// The columns of the type `BIGINT` that are times. In a join, the name of their source comes first.
const TIME_COLUMNS: [&str; 3] = ["ROWTIME", "WINDOWSTART", "WINDOWEND"];

/// The type by which the values of a column are shown.
pub(super) fn shown_type(column: &str, sql_type: &str) -> SqlType {
    // A guessed decimal has no precision, which a statement would need.
    match parse_type(&sql_type.replace("DECIMAL,", "DOUBLE,").replace("DECIMAL>", "DOUBLE>")) {
        Ok(SqlType::Bigint) if column.rsplit('_').next().is_some_and(|name| TIME_COLUMNS.contains(&name)) => {
            SqlType::Timestamp
        }
        parsed => parsed.unwrap_or(SqlType::Varchar),
    }
}

/// Replaces the times in a value by their texts. A number outside the calendar stays.
pub(super) fn show_times(value: &mut Json, sql_type: &SqlType) {
    match (&mut *value, sql_type) {
        (Json::Array(items), SqlType::Array(item)) => {
            items.iter_mut().for_each(|value| show_times(value, item))
        }
        (Json::Object(entries), SqlType::Map(_, item)) => {
            entries.values_mut().for_each(|value| show_times(value, item))
        }
        (Json::Object(members), SqlType::Struct(fields)) => {
            for (name, field) in fields {
                if let Some(member) = members.get_mut(name) {
                    show_times(member, field);
                }
            }
        }
        (Json::Number(digits), _) => {
            if let Some(text) = digits.parse().ok().and_then(|number| time_text(number, sql_type)) {
                *value = Json::String(text);
            }
        }
        _ => {}
    }
}

fn time_text(number: i64, sql_type: &SqlType) -> Option<String> {
    match sql_type {
        SqlType::Timestamp => timestamp_text(number),
        SqlType::Date => Some(timestamp_text(number.checked_mul(DAY_MS)?)?.split_once('T')?.0.to_owned()),
        SqlType::Time => Some(timestamp_text(number)?.strip_prefix("1970-01-01T")?.to_owned()),
        _ => None,
    }
}
