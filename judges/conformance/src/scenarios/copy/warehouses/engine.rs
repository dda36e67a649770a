//! The programs in `python/warehouses`, which stand in for the warehouses. `serving.py` there has the routes that control them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{Database, Kind, Server, ports, virtual_environment};
use serde_json::{Value, json};

use super::super::super::iceberg::{catalog_jars, start_catalog};
use super::Warehouse;
use super::hits::Hit;
use crate::http::ask;
use crate::test_bed::TestBed;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/warehouses");

/// Has Snowflake's SDK write to the mock.
pub(super) const SDK: Program = Program("snowflake_sdk");

/// ClickHouse's real engine behind its HTTP interface.
pub(crate) const CLICKHOUSE: Program = Program::of(Warehouse::ClickHouse);

/// Another project's emulator of BigQuery.
pub(super) const EMULATOR: Program = Program("bigquery_emulator");

/// A program, by the name of its file. Each has packages of its own, so that the quick form downloads few.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Program(&'static str);

impl Program {
    pub(crate) const fn of(warehouse: Warehouse) -> Self {
        Self(match warehouse {
            Warehouse::ClickHouse => "clickhouse_engine",
            Warehouse::Snowflake => "snowflake_engine",
            Warehouse::BigQuery => "bigquery_engine",
            Warehouse::Redshift => "redshift_engine",
            Warehouse::Iceberg => "iceberg_engine",
        })
    }

    /// Gets all that it needs, which must be done before several threads start it.
    pub(super) fn download(self, bed: &TestBed) -> anyhow::Result<()> {
        if self == Self::of(Warehouse::Iceberg) {
            catalog_jars(bed)?;
        }
        self.python(bed).map(drop)
    }

    fn python(self, bed: &TestBed) -> anyhow::Result<PathBuf> {
        let requirements = format!("{PROGRAMS}/requirements/{}.txt", self.0);
        virtual_environment(&bed.shared.join("warehouses").join(self.0), Path::new(&requirements), &[])
    }

    pub(crate) fn command(self, bed: &TestBed, dir: &Path, ports: [u16; 2]) -> anyhow::Result<Command> {
        let mut python = Command::new(self.python(bed)?);
        python.args(["-u", &format!("{PROGRAMS}/{}.py", self.0)]).arg(dir);
        python.args(ports.map(|port| port.to_string()));
        Ok(python)
    }
}

/// A table as an engine has it.
#[derive(Debug, Default)]
pub(crate) struct StoredTable {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
    /// A cell has its bytes in hexadecimal digits. Other values are text, and lists and records are JSON.
    pub(crate) rows: Vec<Vec<Option<String>>>,
}

impl StoredTable {
    /// The place of a column, whatever the case of its name.
    pub(super) fn place(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.to_lowercase() == name.to_lowercase())
    }
}

/// A running program.
#[derive(Debug)]
pub(crate) struct Engine {
    pub(crate) port: u16,
    _server: Server,
    /// What runs the statements for Redshift.
    postgres: Option<Database>,
    _catalog: Option<Server>,
}

impl Engine {
    /// Its data and its log, with all statements, go into `dir`.
    pub(crate) fn start(bed: &TestBed, program: Program, dir: &Path) -> anyhow::Result<Self> {
        let ports @ [port, _] = ports::free()?;
        let mut python = program.command(bed, dir, ports)?;
        let (mut postgres, mut catalog) = (None, None);
        let [mut third_port] = ports::free()?;
        if program == Program::of(Warehouse::Redshift) {
            third_port = postgres.insert(Database::start(Kind::Postgres)?).client().port();
        } else if program == Program::of(Warehouse::Iceberg) {
            catalog = Some(start_catalog(bed, third_port, dir)?);
        }
        python.arg(third_port.to_string());
        let server = Server::start(python, port, &dir.join("engine.log"))?;
        Ok(Self { port, _server: server, postgres, _catalog: catalog })
    }

    /// The settings with which a sink reaches it.
    pub(crate) fn settings(&self) -> anyhow::Result<Vec<String>> {
        Ok(serde_json::from_value(self.control("GET /judge/settings", &Value::Null)?)?)
    }

    /// Has the hit strike the next write whose description has this text.
    pub(in super::super) fn arm(&self, hit: Hit, at: &str) -> anyhow::Result<()> {
        self.control("POST /judge/blow", &json!({"blow": format!("{hit:?}"), "at": at})).map(drop)
    }

    /// Whether all hits have struck, and a write is held if one of them does that.
    pub(in super::super) fn has_struck(&self) -> anyhow::Result<bool> {
        Ok(self.control("GET /judge/state", &Value::Null)?["waiting"] == 0)
    }

    /// Lets the held writes go on.
    pub(in super::super) fn release(&self) -> anyhow::Result<()> {
        self.control("POST /judge/release", &Value::Null).map(drop)
    }

    /// What the sinks have done against the vendor's rules.
    pub(in super::super) fn faults(&self) -> anyhow::Result<Vec<String>> {
        Ok(serde_json::from_value(self.control("GET /judge/state", &Value::Null)?["faults"].take())?)
    }

    pub(crate) fn tables(&self) -> anyhow::Result<Vec<StoredTable>> {
        let tables: Vec<(_, _, _)> =
            serde_json::from_value(self.control("GET /judge/tables", &Value::Null)?)?;
        Ok(tables.into_iter().map(|(name, columns, rows)| StoredTable { name, columns, rows }).collect())
    }

    /// How many rows a table has, whatever the case of its name; 0 if there is no such table.
    pub(super) fn count(&self, table: &str) -> anyhow::Result<u64> {
        let counts: BTreeMap<String, u64> =
            serde_json::from_value(self.control("GET /judge/counts", &Value::Null)?)?;
        Ok(counts.iter().find(|(name, _)| name.eq_ignore_ascii_case(table)).map_or(0, |(_, count)| *count))
    }

    /// Runs a statement as a user of ClickHouse, and returns its output.
    pub(crate) fn clickhouse(&self, sql: &str) -> anyhow::Result<String> {
        Ok(serde_json::from_value(self.control("POST /judge/sql", &json!({"sql": sql}))?["output"].take())?)
    }

    fn control(&self, line: &str, body: &Value) -> anyhow::Result<Value> {
        let (status, answer) = ask(self.port, line, body).context("the engine does not answer")?;
        ensure!(status == 200, "the engine answers {line} with {status}: {answer}");
        Ok(answer)
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // A killed PostgreSQL would leave its shared memory behind.
        let _ = self.postgres.as_mut().map(|postgres| postgres.stop_within(Duration::from_secs(30)));
    }
}
