//! Writes the result of a query as a table, for `sql --output` and `--format`.

use std::io::{self, Read};

use anyhow::Context as _;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use ottla_cli_frame::{Console, Stop, StopSignal, StopSignals};
use ottla_java::text::decode;
use ottla_schema::Json;
use ottla_sql_server::shell::Session;
use ottla_table_files::{Cell, Column, ColumnType};

use super::failed;
use crate::tools::daily::table_output::TableOutput;

/// All of standard input.
pub(crate) fn read_input(console: &mut Console<'_>) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    console.take_input().read_to_end(&mut bytes).context("cannot read standard input")?;
    Ok(decode(&bytes).context("standard input")?.into_owned())
}

/// Runs statements whose last is a query. Ctrl-C ends a push query with a whole table, and any other without one.
pub(super) async fn run(
    text: &str,
    session: &mut Session,
    mut output: TableOutput,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut signals = StopSignals::listen()?;
    let mut is_push = false;
    let work = async {
        let opened = session.open_table(text, console.err()?).await;
        let mut table = opened.map_err(|error| failed(session.server(), error))?;
        let column = |(name, sql_type): &(String, String)| Column {
            name: name.clone(),
            column_type: column_type(sql_type),
        };
        let columns: Vec<Column> = table.columns.iter().map(column).collect();
        output.start(&columns, console)?;
        is_push = table.is_push;
        loop {
            if is_push {
                console.flush()?;
            }
            let row = table.row().await.map_err(|error| failed(session.server(), error))?;
            if !table.warnings.is_empty() {
                write!(console.err()?, "{}", std::mem::take(&mut table.warnings))?;
            }
            let Some(row) = row else {
                return Ok(());
            };
            let cells = row.iter().zip(&columns).map(|(value, column)| {
                cell(value, column.column_type).ok_or_else(|| {
                    io::Error::other(format!(
                        "{value} in {} is out of range; cast the column to STRING",
                        column.name
                    ))
                })
            });
            output.write_row(&cells.collect::<Result<Vec<_>, _>>().map_err(anyhow::Error::from)?, console)?;
        }
    };
    let ended: Result<Result<(), Stop>, StopSignal> = tokio::select! {
        ended = work => Ok(ended),
        signal = signals.next() => Err(signal),
    };
    match ended {
        Ok(ended) => ended?,
        Err(StopSignal::Interrupt) if is_push => {}
        Err(signal) => return Err(Stop::Status(signal.exit_status())),
    }
    output.finish(console)
}

fn column_type(sql_type: &str) -> ColumnType {
    let decimal = || {
        let (precision, scale) = sql_type.strip_prefix("DECIMAL(")?.strip_suffix(')')?.split_once(',')?;
        Some(ColumnType::Decimal { precision: precision.parse().ok()?, scale: scale.trim().parse().ok()? })
    };
    match sql_type {
        "BOOLEAN" => ColumnType::Boolean,
        "INTEGER" | "BIGINT" => ColumnType::Integer,
        "DOUBLE" => ColumnType::Double,
        "STRING" => ColumnType::Text,
        "BYTES" => ColumnType::Bytes,
        "DATE" => ColumnType::Date,
        "TIME" => ColumnType::Time,
        "TIMESTAMP" => ColumnType::Timestamp,
        _ => decimal().unwrap_or(ColumnType::Json),
    }
}

/// The cell for a value as the server writes it.
fn cell(value: &Json, column_type: ColumnType) -> Option<Cell<'_>> {
    match (column_type, value) {
        (ColumnType::Double, Json::String(text)) => text.parse().ok().map(Cell::Double),
        (ColumnType::Bytes, Json::String(text)) => {
            STANDARD.decode(text).ok().map(|bytes| Cell::Bytes(bytes.into()))
        }
        (ColumnType::Date, Json::Number(days)) => Cell::of_days(days.parse().ok()?),
        (ColumnType::Date, Json::String(text)) => text.parse().ok().map(Cell::Date),
        (ColumnType::Time, Json::Number(ms)) => {
            Cell::of_nanoseconds_of_day(ms.parse::<i64>().ok()?.checked_mul(1_000_000)?)
        }
        (ColumnType::Time, Json::String(text)) => text.parse().ok().map(Cell::Time),
        (ColumnType::Timestamp, Json::Number(ms)) => {
            Timestamp::from_millisecond(ms.parse().ok()?).ok().map(Cell::Timestamp)
        }
        (ColumnType::Timestamp, Json::String(text)) => format!("{text}Z").parse().ok().map(Cell::Timestamp),
        _ => Some(Cell::of_json(value)),
    }
}

#[cfg(test)]
mod tests {
    use ottla_schema::Comments;

    use super::*;

    #[test]
    fn values_of_the_server_get_their_types() {
        for (sql_type, value, expected) in [
            ("DATE", "20526", "\"2026-03-14\""),
            ("TIME", "34200000", "\"09:30:00\""),
            ("TIMESTAMP", "1773480600123", "\"2026-03-14T09:30:00.123Z\""),
            ("DECIMAL(30, 2)", "12345678901234567890.10", "12345678901234567890.10"),
            ("DOUBLE", "\"-Infinity\"", "\"-inf\""),
            ("ARRAY<INTEGER>", "[1,null]", "[1,null]"),
            ("DATE", "null", "null"),
        ] {
            let value = Json::parse(value, Comments::Refused).unwrap();
            assert_eq!(cell(&value, column_type(sql_type)).unwrap().to_json().to_string(), expected);
        }
        assert_eq!(column_type("DECIMAL(30, 2)"), ColumnType::Decimal { precision: 30, scale: 2 });
    }
}
