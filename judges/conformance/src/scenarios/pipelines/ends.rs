//! The systems at the ends of a pipeline, and how their rows are read.

use std::any::Any;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use ottla_rival::files::renew;
use ottla_rival::{Database, Kind, Server, ports};

use super::super::copy::warehouses::Warehouse;
use super::super::copy::warehouses::engine::{Engine, Program};
use super::cases::{self, Case};
use super::stores::Store;
use crate::clients::{from_conda, own_or_from_conda};
use crate::process::{execute_ok, until};
use crate::test_bed::TestBed;

/// Each row has its values by their columns. Null is `NULL`.
pub(super) type Rows = Vec<BTreeMap<String, String>>;

const NULL: &str = "NULL";

/// Runs Python for the database `shop`. `show` prints a collection as the clients of SQL print a table.
const PYMONGO: &str = "
import sys, pymongo
db = pymongo.MongoClient('127.0.0.1', int(sys.argv[1]), directConnection=True).shop
def show(rows):
    names = sorted({name for row in rows for name in row})
    for line in [names] + [[row.get(name, 'NULL') for name in names] for row in rows]:
        print(*line, sep='\\t')
exec(sys.stdin.read())
";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Product {
    Postgres,
    MariaDb,
    MySql,
    MongoDb,
}

/// A running database.
pub(super) struct Source {
    pub(super) product: Product,
    pub(super) address: String,
    /// Its client, which prints tables with their names of columns.
    client: Box<dyn Fn() -> Command>,
    _server: Box<dyn Any>,
}

impl Source {
    pub(super) fn start(bed: &TestBed, product: Product, dir: &Path) -> anyhow::Result<Self> {
        let (kind, login, options): (_, _, &[_]) = match product {
            Product::Postgres => (
                Kind::Postgres,
                "postgres://postgres",
                &["-F", "\t", "-P", "null=NULL", "-P", "tuples_only=off", "-P", "footer=off"],
            ),
            Product::MariaDb => (Kind::MariaDb, "mariadb://root", &["--column-names"]),
            Product::MySql => return Self::mysql(bed, dir),
            Product::MongoDb => return Self::mongodb(bed, dir),
        };
        let database = Database::start(kind)?;
        let client = database.client();
        let address = format!("{login}:secret@127.0.0.1:{}/shop", client.port());
        let client = move || {
            let mut command = client.command("shop");
            command.args(options);
            command
        };
        Ok(Self { product, address, client: Box::new(client), _server: Box::new(database) })
    }

    fn mysql(bed: &TestBed, dir: &Path) -> anyhow::Result<Self> {
        let ([port], home) = (ports::free()?, bed.work().join("mysql"));
        if !home.join("bin/mysql").exists() {
            from_conda(&home, &["mysql-server=9.6.0", "mysql-client=9.6.0"])
                .context("this scenario needs micromamba")?;
        }
        let server = || {
            let mut server = Command::new(home.join("bin/mysqld"));
            server.args([
                "--no-defaults",
                "--user=root",
                &format!("--datadir={}", dir.join("mysql").display()),
            ]);
            server
        };
        let (mut create, mut command) = (server(), server());
        create.arg("--initialize-insecure");
        execute_ok(create, "")?;
        command.args(["--bind-address=127.0.0.1", "--mysqlx=OFF", "--binlog-row-metadata=FULL"]);
        command.args([
            format!("--port={port}"),
            format!("--socket={}", std::env::temp_dir().join(format!("ottla-mysql-{port}")).display()),
        ]);
        let server = Server::start(command, port, &dir.join("mysql.log"))?;
        let client = move |login: &[&str]| {
            let mut client = Command::new(home.join("bin/mysql"));
            client
                .args(["--no-defaults", "-B", "-h", "127.0.0.1", "-P", &port.to_string(), "-u", "root"])
                .args(login);
            client
        };
        until(|| Ok(execute_ok(client(&[]), "create database shop; set password = 'secret';").is_ok()))?;
        let address = format!("mysql://root:secret@127.0.0.1:{port}/shop");
        let client = Box::new(move || client(&["-psecret", "shop"]));
        Ok(Self { product: Product::MySql, address, client, _server: Box::new(server) })
    }

    fn mongodb(bed: &TestBed, dir: &Path) -> anyhow::Result<Self> {
        let ([port], data) = (ports::free()?, dir.join("mongodb"));
        renew(&data)?;
        let mut server =
            Command::new(own_or_from_conda(bed.work(), "mongod", super::super::mongodb::PACKAGE)?);
        server.args([
            "--port",
            &port.to_string(),
            "--bind_ip",
            "127.0.0.1",
            "--nounixsocket",
            "--replSet",
            "rs0",
        ]);
        server.args(["--wiredTigerCacheSizeGB", "0.5", "--dbpath"]).arg(data);
        let server = Server::start(server, port, &dir.join("mongodb.log"))?;
        let python: PathBuf = bed.interpreter();
        let client = move || {
            let mut client = Command::new(&python);
            client.args(["-c", PYMONGO, &port.to_string()]);
            client
        };
        let address = format!("mongodb://127.0.0.1:{port}/shop");
        let source =
            Self { product: Product::MongoDb, address, client: Box::new(client), _server: Box::new(server) };
        source.run(&[format!(
            "db.client.admin.command('replSetInitiate', {{'_id': 'rs0', 'members': [{{'_id': 0, 'host': '127.0.0.1:{port}'}}]}})"
        )])?;
        until(|| Ok(source.run(&["print(db.command('hello')['isWritablePrimary'])"])?.contains("True")))?;
        Ok(source)
    }

    pub(super) fn cases(&self) -> Vec<Case> {
        match self.product {
            Product::Postgres => [cases::SQL, cases::POSTGRES].concat(),
            Product::MariaDb | Product::MySql => [cases::SQL, cases::MYSQL].concat(),
            Product::MongoDb => cases::MONGODB.into(),
        }
    }

    /// Runs statements, each by itself.
    pub(super) fn run(&self, statements: &[impl AsRef<str>]) -> anyhow::Result<String> {
        let end = if self.product == Product::MongoDb { "\n" } else { ";\n" };
        let statements = statements.iter().map(AsRef::as_ref).filter(|statement| !statement.is_empty());
        Ok(execute_ok(
            (self.client)(),
            &statements.flat_map(|statement| [statement, end]).collect::<String>(),
        )?
        .stdout)
    }

    pub(super) fn rows(&self, table: &str) -> anyhow::Result<Rows> {
        let query = match self.product {
            Product::MongoDb => format!("show(list(db.{table}.find()))"),
            _ => format!("select * from {table}"),
        };
        let printed = self.run(&[query])?;
        let mut lines = printed.lines().map(|line| line.split('\t').map(str::to_owned));
        let names = lines.next().into_iter().flatten().collect::<Vec<_>>();
        Ok(lines.map(|line| names.iter().cloned().zip(line).collect()).collect())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    ClickHouse,
    Iceberg,
    /// Snowflake, BigQuery or Redshift.
    Mock(Warehouse),
    OpenSearch,
    Redis,
    /// Through `jdbc`.
    Database(Product),
}

/// A running target.
pub(super) enum Copy {
    Warehouse(Target, Box<Engine>),
    Database(Source),
    Store(Store),
}

impl Copy {
    pub(super) fn start(bed: &TestBed, target: Target, dir: &Path) -> anyhow::Result<Self> {
        renew(dir)?;
        let engine =
            |warehouse| Ok(Self::Warehouse(target, Engine::start(bed, Program::of(warehouse), dir)?.into()));
        match target {
            Target::ClickHouse => engine(Warehouse::ClickHouse),
            Target::Iceberg => engine(Warehouse::Iceberg),
            Target::Mock(warehouse) => engine(warehouse),
            Target::OpenSearch | Target::Redis => Ok(Self::Store(Store::start(bed, target, dir)?)),
            Target::Database(product) => Ok(Self::Database(Source::start(bed, product, dir)?)),
        }
    }

    /// The words for `ottla pipeline create`.
    pub(super) fn words(&self) -> anyhow::Result<Vec<String>> {
        let (target, engine) = match self {
            Self::Database(database) => return Ok(vec![format!("--to={}", database.address)]),
            Self::Store(store) => return Ok(vec![format!("--to={}", store.address)]),
            Self::Warehouse(target, engine) => (*target, engine),
        };
        let settings = engine.settings()?;
        let value = |key: &str| {
            settings
                .iter()
                .find_map(|setting| setting.strip_prefix(key)?.strip_prefix('='))
                .unwrap_or_default()
        };
        let address = match target {
            Target::Mock(Warehouse::Snowflake) => format!(
                "snowflake://{}@127.0.0.1:{}/shop?role={}",
                value("snowflake.user.name"),
                engine.port,
                value("snowflake.role.name")
            ),
            Target::Mock(Warehouse::BigQuery) => format!("bigquery://acme/shop?keyfile={}", value("keyfile")),
            Target::Mock(_) => {
                format!("redshift://postgres:secret@127.0.0.1:{}/dev", value("aws.redshift.port"))
            }
            Target::Iceberg => {
                format!("iceberg+http://{}@127.0.0.1:{}", value("iceberg.catalog.credential"), engine.port)
            }
            _ => format!(
                "clickhouse://{}:{}@127.0.0.1:{}/{}",
                value("username"),
                value("password"),
                engine.port,
                value("database")
            ),
        };

        // No address has a private key, or the endpoints of a mock.
        let is_extra = |setting: &&String| {
            ["ottla.snowflake", "ottla.bigquery", "snowflake.url", "snowflake.private"]
                .iter()
                .any(|key| setting.starts_with(key))
        };
        let mut words = vec![format!("--to={address}"), "sink.ottla.table.interval.ms=500".to_owned()];
        words.extend(settings.iter().filter(is_extra).map(|setting| format!("sink.{setting}")));
        Ok(words)
    }

    /// Those of these tables that exist.
    pub(super) fn tables(&self, names: &[String]) -> anyhow::Result<BTreeMap<String, Rows>> {
        let engine = match self {
            Self::Warehouse(_, engine) => engine,
            Self::Store(store) => {
                return Ok(names
                    .iter()
                    .filter_map(|name| Some((name.clone(), store.rows(name).ok()?)))
                    .collect());
            }
            Self::Database(database) => {
                return Ok(names
                    .iter()
                    .filter_map(|name| Some((name.clone(), database.rows(name).ok()?)))
                    .collect());
            }
        };
        let text = |digits: &Option<String>| {
            let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
            let bytes = digits
                .as_ref()
                .map(|digits| digits.as_bytes().chunks(2).filter_map(byte).collect::<Vec<_>>());
            bytes.map_or_else(|| NULL.to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
        };
        let mut tables = BTreeMap::new();
        // A table may be replaced while it is read.
        for table in engine.tables().unwrap_or_default() {
            let rows = table.rows.iter().map(|row| {
                table.columns.iter().map(|name| name.to_lowercase()).zip(row.iter().map(text)).collect()
            });
            let name = names.iter().find(|name| table.name.to_lowercase().replace('.', "_").ends_with(*name));
            tables.extend(name.map(|name| (name.clone(), rows.collect())));
        }
        Ok(tables)
    }
}

/// How the copy differs in the columns that the source has.
pub(super) fn difference(source: &Rows, copy: Option<&Rows>) -> Option<String> {
    let Some(copy) = copy else { return Some("the table is missing".to_owned()) };
    let plain = |text: &str| match text.trim_end_matches("+00") {
        text if !text.contains('.') => text.to_owned(),
        text => text.parse::<f64>().map_or_else(
            |_| text.trim_end_matches('0').trim_end_matches('.').to_owned(),
            |number| number.to_string(),
        ),
    };
    let lines = |rows: &Rows| {
        let line = |row: &BTreeMap<String, String>| {
            let names = source.first().unwrap_or(row).keys();
            names
                .map(|name| row.get(name).map_or_else(|| format!("no {name}"), |text| plain(text)))
                .collect::<Vec<_>>()
                .join("|")
        };
        let mut lines: Vec<_> = rows.iter().map(line).collect();
        lines.sort();
        lines
    };
    let (source, copy) = (lines(source), lines(copy));
    (source != copy).then(|| {
        format!("the source has {:.300}, and the copy {:.300}", source.join(" / "), copy.join(" / "))
    })
}
