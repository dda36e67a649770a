//! What the shell asks the server.

use std::collections::BTreeSet;

use ottla_connect_core::TaskError;

use super::Product;
use super::charset::Collations;
use super::chunk::LogPlace;
use super::definition::Definition;
use super::gtids::GtidSet;
use super::inspection::LogFilter;
use super::inventory::Listing;
use super::position::Position;
use super::settings::Settings;
use super::snapshot::SnapshotTable;
use super::start::{ServerFacts, VARIABLES, grant};
use super::statement::TableName;
use crate::databases::mysql::{Connection, ConnectionError, Row, literal, quoted, text};

/// Errors of the server.
const SYNTAX: u16 = 1064;
pub(super) const NO_SUCH_TABLE: u16 = 1146;
pub(super) const NO_SUCH_DATABASE: u16 = 1049;
pub(super) const UNKNOWN_COLUMN: u16 = 1054;
const NO_SELECT: u16 = 1142;
/// Missing rights: to a database, to log in, to do something with the server.
pub(super) const NO_RIGHTS: [u16; 3] = [1044, 1045, 1227];

/// Lifts the limits that servers and users may have: a snapshot reads a table with one statement, at the pace of Kafka. Each product
/// takes only its own comments for a part of the statement.
const SESSION: &str = "SET autocommit=1, sql_select_limit=18446744073709551615, sql_big_selects=1 \
    /*M!100300 , max_statement_time=0, idle_transaction_timeout=0, idle_readonly_transaction_timeout=0 */ \
    /*!50708 , max_execution_time=0 */ /*!80030 , show_gipk_in_create_table_and_information_schema=ON */";

pub(super) async fn connect(settings: &Settings) -> Result<Connection, ConnectionError> {
    let mut connection = Connection::open(&settings.address).await?;
    connection.query(SESSION).await?;
    Ok(connection)
}

/// Errors of missing rights say which statement grants them.
pub(super) fn refused(error: ConnectionError, settings: &Settings) -> TaskError {
    let lacks_rights = error.is(NO_SELECT) || NO_RIGHTS.iter().any(|code| error.is(*code));
    if lacks_rights {
        return TaskError::Stop(format!("{error}: {}", grant(&settings.address.user)));
    }
    error.into()
}

pub(super) async fn facts(queries: &mut Connection) -> Result<ServerFacts, ConnectionError> {
    let variables = queries.query(VARIABLES).await?;
    let is_mariadb = variables.iter().any(|row| text(row, 1).contains("MariaDB"));
    let (product, question) = match is_mariadb {
        true => (Product::MariaDb, "SELECT @@global.gtid_current_pos, @@global.gtid_binlog_pos"),
        false => (Product::MySql, "SELECT @@global.gtid_executed, @@global.gtid_purged"),
    };
    let rows = queries.query(question).await?;
    let [one, other] = [0, 1].map(|place| first(&rows, place));
    let (executed, purged) = match product {
        Product::MariaDb => (format!("{one},{other}"), None),
        Product::MySql => (one, GtidSet::read(&other, product).ok()),
    };
    let mut facts = ServerFacts::read(&variables, purged, is_replica(queries, product).await?);
    facts.executed = GtidSet::read(&executed, product).ok();
    if facts.has_log {
        facts.files = files(queries).await?;
    }
    Ok(facts)
}

async fn is_replica(queries: &mut Connection, product: Product) -> Result<bool, ConnectionError> {
    if product == Product::MariaDb {
        let rows = queries
            .query("SHOW GLOBAL STATUS WHERE Variable_name IN ('Slave_running', 'Slaves_running')")
            .await?;
        return Ok(rows.iter().any(|row| !matches!(&*text(row, 1), "OFF" | "0")));
    }
    // The first name is unknown before 8.0.22.
    match queries.query("SHOW REPLICA STATUS").await {
        Err(error) if error.is(SYNTAX) => queries.query("SHOW SLAVE STATUS").await,
        rows => rows,
    }
    .map(|rows| !rows.is_empty())
}

/// The files of the log, with their sizes.
pub(super) async fn files(queries: &mut Connection) -> Result<Vec<(String, u64)>, ConnectionError> {
    let rows = queries.query("SHOW BINARY LOGS").await?;
    Ok(rows.iter().map(|row| (text(row, 0), text(row, 1).parse().unwrap_or(u64::MAX))).collect())
}

/// The character sets of all collations. MariaDB has some whose numbers only the second table tells.
pub(super) async fn collations(queries: &mut Connection) -> Result<Collations, ConnectionError> {
    let mut rows = queries.query("SELECT ID, CHARACTER_SET_NAME FROM information_schema.COLLATIONS").await?;
    match queries
        .query("SELECT ID, CHARACTER_SET_NAME FROM information_schema.COLLATION_CHARACTER_SET_APPLICABILITY")
        .await
    {
        Ok(more) => rows.extend(more),
        Err(error) if error.is(UNKNOWN_COLUMN) => {}
        Err(error) => return Err(error),
    }
    Ok(rows.iter().filter_map(|row| Some((text(row, 0).parse().ok()?, text(row, 1)))).collect())
}

/// All tables that the lists include, in the order of their names.
pub(super) async fn tables(
    queries: &mut Connection,
    settings: &Settings,
) -> Result<BTreeSet<TableName>, ConnectionError> {
    let rows = queries
        .query("SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')")
        .await?;
    let names = rows.iter().map(|row| (text(row, 0).into(), text(row, 1).into()));
    Ok(names.filter(|(database, table): &TableName| settings.wants_table(database, table)).collect())
}

/// What `SHOW CREATE TABLE` says, as text and read; none if there is no such table.
pub(super) async fn definition(
    queries: &mut Connection,
    (database, table): &TableName,
) -> Result<Option<(String, Definition)>, ConnectionError> {
    let statement = format!("SHOW CREATE TABLE {}.{}", quoted(database), quoted(table));
    match queries.query(&statement).await {
        Ok(rows) => {
            let statement = first(&rows, 1);
            Ok(Definition::read(&statement).map(|definition| (statement, definition)))
        }
        Err(error) if error.is(NO_SUCH_TABLE) || error.is(NO_SUCH_DATABASE) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The definitions of all tables that the lists include. Those that have just been dropped are missing.
pub(super) async fn listing(queries: &mut Connection, settings: &Settings) -> Result<Listing, TaskError> {
    let mut listed = Vec::new();
    for name in tables(queries, settings).await? {
        let found = definition(queries, &name).await.map_err(|error| refused(error, settings))?;
        listed.extend(found.map(|(statement, definition)| SnapshotTable { name, statement, definition }));
    }
    Ok(Listing { tables: listed, read_at: position(queries, settings.product).await?.place() })
}

async fn status(queries: &mut Connection) -> Result<Vec<Row>, ConnectionError> {
    // The second name is gone in MySQL 8.4, the first unknown before 8.2.
    match queries.query("SHOW BINARY LOG STATUS").await {
        Err(error) if error.is(SYNTAX) => queries.query("SHOW MASTER STATUS").await,
        rows => rows,
    }
}

/// Where the log ends.
pub(super) async fn log_end(queries: &mut Connection) -> Result<LogPlace, ConnectionError> {
    let rows = status(queries).await?;
    Ok(LogPlace { file: first(&rows, 0).into(), position: first(&rows, 1).parse().unwrap_or_default() })
}

pub(super) async fn log_filter(queries: &mut Connection) -> Result<LogFilter, ConnectionError> {
    let rows = status(queries).await?;
    Ok(LogFilter { only: first(&rows, 2), ignored: first(&rows, 3) })
}

/// Up to where the open transaction sees the log. Only MariaDB tells that.
pub(super) async fn seen_place(queries: &mut Connection) -> Result<LogPlace, ConnectionError> {
    let rows = queries.query("SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
    let value = |name: &str| {
        let row = rows.iter().find(|row| text(row, 0).eq_ignore_ascii_case(name));
        row.map(|row| text(row, 1)).unwrap_or_default()
    };
    let position = value("binlog_snapshot_position").parse().unwrap_or_default();
    Ok(LogPlace { file: value("binlog_snapshot_file").into(), position })
}

/// The same with the transactions up to there.
pub(super) async fn seen_position(queries: &mut Connection) -> Result<Position, ConnectionError> {
    let LogPlace { file, position } = seen_place(queries).await?;
    let rows = queries.query(&format!("SELECT BINLOG_GTID_POS({}, {position})", literal(&file))).await?;
    let Some(Some(_)) = rows.first().and_then(|row| row.first()) else {
        return Err(ConnectionError::Protocol(format!(
            "the server returned no GTID position for {file} at {position}"
        )));
    };
    let gtids = Some(first(&rows, 0)).filter(|gtids| !gtids.is_empty()).map(Into::into);
    Ok(Position { file, position, gtids, ..Position::default() })
}

/// Where the log ends.
pub(super) async fn position(queries: &mut Connection, product: Product) -> Result<Position, TaskError> {
    let rows = status(queries).await?;
    if rows.is_empty() {
        let problem =
            "the server does not report its binlog position: set log_bin on the server and restart it";
        return Err(TaskError::Stop(problem.to_owned()));
    }
    let gtids = match product {
        Product::MySql => first(&rows, 4),
        Product::MariaDb => first(&queries.query("SELECT @@global.gtid_binlog_pos").await?, 0),
    };
    let gtids: String = gtids.chars().filter(|c| !c.is_whitespace()).collect();
    Ok(Position {
        file: first(&rows, 0).into(),
        position: first(&rows, 1).parse().unwrap_or_default(),
        gtids: Some(gtids).filter(|gtids| !gtids.is_empty()).map(Into::into),
        ..Position::default()
    })
}

/// The statement that sets the server's character set, and for each database the one that creates it.
pub(super) async fn databases(
    queries: &mut Connection,
    tables: &[SnapshotTable],
) -> Result<(String, Vec<(String, String)>), ConnectionError> {
    let rows = queries.query("SELECT @@character_set_server, @@collation_server").await?;
    let variables =
        format!("SET character_set_server={}, collation_server={}", first(&rows, 0), first(&rows, 1));
    let names: BTreeSet<_> = tables.iter().map(|table| &table.name.0).collect();
    let mut databases = Vec::with_capacity(names.len());
    for name in names {
        let statement = format!(
            "SELECT DEFAULT_CHARACTER_SET_NAME, DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {}",
            literal(name)
        );
        let rows = queries.query(&statement).await?;
        let create = format!(
            "CREATE DATABASE {} CHARSET {} COLLATE {}",
            quoted(name),
            first(&rows, 0),
            first(&rows, 1)
        );
        databases.push((name.to_string(), create));
    }
    Ok((variables, databases))
}

fn first(rows: &[Row], place: usize) -> String {
    rows.first().map(|row| text(row, place)).unwrap_or_default()
}
