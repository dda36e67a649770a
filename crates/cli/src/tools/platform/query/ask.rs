//! Runs the question of `query`, and prints or writes its answer.

use std::time::Duration;

use anyhow::Context;
use jiff::SignedDuration;
use jiff::civil::DateTime;
use ottla_cli_frame::config_units::without_unit;
use ottla_cli_frame::{Arguments, Console, Service, Stop, StopSignals, read_text, services_of};
use ottla_client::{Admin, ClientConfig, Target};
use ottla_config::Legacy;
use ottla_schema::{Comments, Json};
use ottla_security::ReviewRequest;
use ottla_service::{KafkaLogin, Masks, ReviewError, review};
use ottla_sql_postgres::{
    Answer, AnswerColumn, Cell, Engine, Limits, QueryError, Question, Session, Source, Zone,
};
use ottla_table_files::{Cell as TableCell, Column, ColumnType};
use ottla_wire::ErrorCode;

use super::{FILE, MEMORY, REGISTRY, SQL_SERVER, TIME_ZONE};
use crate::tools::daily::table_output::TableOutput;
use crate::tools::platform::sql::export::read_input;

const MEMORY_MIN: usize = 16 << 20;

/// The first rows decide the widths of the printed columns.
const ALIGNED_ROWS: usize = 1000;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

pub(super) async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let text = match (arguments.words().first(), arguments.value(&FILE)?) {
        (Some(_), Some(_)) => {
            return Err(Stop::Usage("A query and --file cannot be used together.".to_owned()));
        }
        (Some(text), None) => text.clone(),
        (None, Some(file)) => read_text(file).map_err(anyhow::Error::msg)?,
        (None, None) if console.terminals().input => {
            return Err(Stop::Usage("Specify a query, such as 'select * from orders limit 10'. For a shell, use psql -h localhost -p 5433.".to_owned()));
        }
        (None, None) => read_input(console)?,
    };
    let questions = Question::script(&text).map_err(failed)?;
    let mut output = TableOutput::of(arguments, console)?;
    if let Some(output) = &output {
        let with_rows: Vec<_> = questions.iter().filter(|question| question.tag().is_none()).collect();
        if with_rows.len() > 1 {
            return Err(Stop::Usage(
                "--output and --format require exactly one query that returns rows.".to_owned(),
            ));
        }
        if with_rows.iter().any(|question| question.is_endless())
            && (output.path().is_some() || output.format() == ottla_table_files::Format::Parquet)
        {
            return Err(Stop::Usage(
                "SUBSCRIBE never finishes, so it cannot write a file. Use --format jsonl or csv and redirect the output.".to_owned(),
            ));
        }
    }
    let mut signals = StopSignals::listen()?;
    let work = async {
        let session = session(arguments).await?;
        for question in &questions {
            let mut answer = session.ask(question).await.map_err(failed)?;
            match (question.tag(), output.take_if(|_| question.tag().is_none())) {
                (Some(tag), _) => {
                    while answer.next().await.map_err(failed)?.is_some() {}
                    // The rows of a later query may go to a program.
                    if output.is_some() {
                        writeln!(console.err()?, "{tag}")?
                    } else {
                        writeln!(console.out(), "{tag}")?
                    }
                }
                (None, Some(output)) => {
                    // Only this format shows whether a value is jsonb or text.
                    if output.format() == ottla_table_files::Format::JsonLines
                        && let Some(notice) = session.nested_values_notice(question, &answer)
                    {
                        writeln!(console.err()?, "Notice: {notice}")?;
                    }
                    write(&mut answer, session.zone(), output, console).await?;
                }
                (None, None) => print(&mut answer, session.zone(), question.is_endless(), console).await?,
            }
            for notice in answer.take_notices() {
                writeln!(console.err()?, "Warning: {notice}")?;
            }
        }
        Ok(())
    };
    tokio::select! {
        ended = work => ended,
        signal = signals.next() => Err(Stop::Status(signal.exit_status())),
    }
}

pub(crate) async fn session(arguments: &Arguments) -> Result<Session, Stop> {
    let memory = without_unit("memory.bytes", arguments.value(&MEMORY)?.unwrap_or_default())
        .ok()
        .and_then(|bytes| bytes.parse().ok());
    let memory = memory.filter(|bytes| *bytes >= MEMORY_MIN);
    let memory_bytes = memory
        .ok_or_else(|| Stop::Usage("--memory must be at least 16MiB, such as 512MiB or 4GiB.".to_owned()))?;
    let mut properties = arguments.client_properties()?;
    let config = ClientConfig::admin(&properties).context("--command-config")?;
    let node = arguments.find_node(&config).await?;
    let admin = arguments.admin().await?;
    let legacy = legacy_of_cluster(&admin).await;
    let login =
        KafkaLogin::new(properties.get("bootstrap.servers").cloned().unwrap_or_default(), config.security);
    properties.extend(node.map(|node| ("bootstrap.servers".to_owned(), node.to_string())));
    let source = Source {
        user: std::env::var("USER").unwrap_or_default(),
        login,
        registry: Some(Service::REGISTRY.client(arguments.value(&REGISTRY)?, &properties)?),
        sql: Some(arguments.service_with(Service::SQL, &SQL_SERVER, &properties)?),
        own_login: None,
        masks: masks_of(&admin).await?,
    };
    let limits = Limits {
        memory_bytes,
        spill_directory: None,
        spill_bytes: u64::MAX,
        timeout: Duration::MAX,
        niceness: 0,
    };
    let mut session = Engine::new(limits).context("cannot start threads")?.session(source);
    session.set("TimeZone", arguments.value(&TIME_ZONE)?.unwrap_or_default()).map_err(failed)?;
    if Legacy::QueryTypes.is_in(&legacy) {
        session.set(Legacy::KEY, Legacy::QueryTypes.name()).map_err(failed)?;
    }
    Ok(session)
}

/// The `ottla.legacy` of a broker, so that a query has the same types here as at the node's port.
async fn legacy_of_cluster(admin: &Admin) -> String {
    // Kafka before 2.8 lacks the request. After any other error the query fails, too, and names the cause.
    let services = services_of(admin, &Target::Any).await.ok().flatten();
    services.map(|services| services.legacy.to_string()).unwrap_or_default()
}

/// The fields that the node's port would hide from this user.
async fn masks_of(admin: &Admin) -> anyhow::Result<Masks> {
    match review(admin, &ReviewRequest::Masks).await {
        Ok(answer) => Ok(answer["masks"].as_str().unwrap_or_default().parse()?),
        Err(ReviewError::Unsupported) => Ok(Masks::default()),
        Err(ReviewError::Client(error)) if error.code() == ErrorCode::UnsupportedVersion => {
            Ok(Masks::default())
        }
        Err(error) => {
            Err(error).context("cannot read the field masks (ottla.console.masks) from the cluster")
        }
    }
}

async fn write(
    answer: &mut Answer,
    zone: &Zone,
    mut output: TableOutput,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut columns: Vec<Column> = Vec::new();
    for column in answer.columns() {
        // An answer may have two columns `count`, but an object of JSON may not.
        let mut names = std::iter::once(column.name.clone())
            .chain((2..).map(|number| format!("{}_{number}", column.name)));
        let name = names.find(|name| columns.iter().all(|other| other.name != *name)).unwrap_or_default();
        columns.push(Column { name, column_type: column_type(column) });
    }
    output.start(&columns, console)?;
    while let Some(rows) = answer.next().await.map_err(failed)? {
        for index in 0..rows.count() {
            output.write_row(
                &rows.row(index).map(|cell| table_cell(&cell, zone)).collect::<Vec<_>>(),
                console,
            )?;
        }
        console.flush()?;
    }
    output.finish(console)
}

async fn print(
    answer: &mut Answer,
    zone: &Zone,
    is_endless: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let names: Vec<String> = answer.columns().iter().map(|column| printable(&column.name)).collect();
    let mut table = TextTable {
        is_number: answer.columns().iter().map(is_number).collect(),
        widths: Vec::new(),
        waiting: vec![names],
    };
    let mut count = 0;
    while let Some(rows) = answer.next().await.map_err(failed)? {
        for index in 0..rows.count() {
            table
                .waiting
                .push(rows.row(index).map(|cell| printable(&cell.text(zone).unwrap_or_default())).collect());
        }
        count += rows.count();
        if count >= ALIGNED_ROWS || is_endless {
            table.print(console)?;
            console.flush()?;
        }
    }
    table.print(console)?;
    Ok(writeln!(console.out(), "({count} row{})", if count == 1 { "" } else { "s" })?)
}

/// A table as psql prints it. No value is cut.
struct TextTable {
    is_number: Vec<bool>,
    /// Empty until the names are printed.
    widths: Vec<usize>,
    waiting: Vec<Vec<String>>,
}

impl TextTable {
    fn print(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        let has_names = self.widths.is_empty();
        if has_names {
            let width = |index: usize| {
                self.waiting.iter().map(|row| row[index].chars().count()).max().unwrap_or(0).min(200)
            };
            self.widths = (0..self.is_number.len()).map(width).collect();
        }
        for (index, row) in self.waiting.drain(..).enumerate() {
            let cell = |((text, &width), is_number): ((&String, &usize), &bool)| {
                if *is_number { format!("{text:>width$}") } else { format!("{text:width$}") }
            };
            let cells: Vec<String> = row.iter().zip(&self.widths).zip(&self.is_number).map(cell).collect();
            writeln!(console.out(), " {}", cells.join(" | ").trim_end())?;
            if has_names && index == 0 {
                writeln!(
                    console.out(),
                    "{}",
                    self.widths.iter().map(|width| "-".repeat(width + 2)).collect::<Vec<_>>().join("+")
                )?;
            }
        }
        Ok(())
    }
}

/// A record must not steer the terminal.
fn printable(text: &str) -> String {
    text.chars()
        .map(
            |character| {
                if character.is_control() { character.escape_default().to_string() } else { character.into() }
            },
        )
        .collect()
}

fn is_number(column: &AnswerColumn) -> bool {
    matches!(column_type(column), ColumnType::Integer | ColumnType::Double | ColumnType::Decimal { .. })
}

fn column_type(column: &AnswerColumn) -> ColumnType {
    match column.type_name() {
        "bool" => ColumnType::Boolean,
        "int2" | "int4" | "int8" | "oid" => ColumnType::Integer,
        "float4" | "float8" => ColumnType::Double,
        "numeric" => {
            ColumnType::Decimal { precision: 38, scale: column.digits.map_or(0, |(_, scale)| scale) }
        }
        "bytea" => ColumnType::Bytes,
        "date" => ColumnType::Date,
        "time" => ColumnType::Time,
        "timestamp" => ColumnType::DateTime,
        "timestamptz" => ColumnType::Timestamp,
        name if name == "jsonb" || name.starts_with('_') => ColumnType::Json,
        _ => ColumnType::Text,
    }
}

/// A value of an answer, for a file. A time that files cannot hold becomes a text, which Parquet refuses.
pub(crate) fn table_cell<'a>(cell: &Cell<'a>, zone: &Zone) -> TableCell<'a> {
    let typed = match *cell {
        Cell::Null => Some(TableCell::Null),
        Cell::Bool(value) => Some(TableCell::Boolean(value)),
        Cell::Integer(value) => Some(TableCell::Integer(value)),
        Cell::Real(value) => value.to_string().parse().ok().map(TableCell::Double),
        Cell::Double(value) => Some(TableCell::Double(value)),
        Cell::Decimal(digits, scale) => Some(TableCell::decimal(digits, scale)),
        Cell::Text(ref text) => Some(TableCell::Text(text.clone())),
        Cell::Json(ref json) => Json::parse(json, Comments::Refused)
            .ok()
            .map(|json| TableCell::Json(std::borrow::Cow::Owned(json))),
        Cell::Bytes(ref bytes) => Some(TableCell::Bytes(bytes.clone())),
        Cell::Date(days) => TableCell::of_days(days.into()),
        Cell::Time(micros) => TableCell::of_nanoseconds_of_day(micros.saturating_mul(1000)),
        Cell::Timestamp(micros) => {
            EPOCH.checked_add(SignedDuration::from_micros(micros)).ok().map(TableCell::DateTime)
        }
        Cell::Instant(micros) => jiff::Timestamp::from_microsecond(micros).ok().map(TableCell::Timestamp),
        Cell::Interval(..) | Cell::Record(_) => None,
        Cell::List(ref items) => {
            let items = items.iter().map(|item| table_cell(item, zone).to_json()).collect();
            Some(TableCell::Json(std::borrow::Cow::Owned(Json::Array(items))))
        }
    };
    typed.unwrap_or_else(|| TableCell::Text(cell.text(zone).unwrap_or_default().into()))
}

fn failed(error: QueryError) -> Stop {
    Stop::Failed(error.into())
}
