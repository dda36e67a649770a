//! The dialect of MySQL and MariaDB, and the shell that speaks it.

mod catalog;
mod literal;
mod sql;
mod target;
mod types;

use super::batch::Step;
use super::database::{Answer, Database, Failure, FailureKind, Opened};
use super::dialect::Dialect;
use super::table::{Table, TableName};
use crate::databases::mysql::{Address, Connection, ConnectionError, Product, Row};

pub(super) use self::literal::{literal, quoted, text_literal};
pub(super) use self::target::{JAVA_PARAMETERS, PARAMETERS, target};
pub(super) use self::types::{column_type, default};

/// Values that do not fit are refused, and a zero is no request for the next number.
const SESSION: &str =
    "SET sql_mode='STRICT_ALL_TABLES,STRICT_TRANS_TABLES,NO_AUTO_VALUE_ON_ZERO,NO_ENGINE_SUBSTITUTION'";

const OVERFLOW: u16 = 1690;

/// A connection with what the server accepts.
struct Session {
    connection: Connection,
    /// The longest statement.
    length_max: usize,
}

/// Connects to a server; none if it is read-only. Also says which product it is.
pub(super) async fn open(address: &Address, database: Option<&str>) -> Result<Option<Opened>, Failure> {
    let mut connection = Connection::open(address).await?;
    connection.query(SESSION).await?;
    if let Some(database) = database {
        connection.query(&format!("USE {}", quoted(database))).await?;
    }
    let rows = connection.query("SELECT VERSION(), @@max_allowed_packet, @@global.read_only").await?;
    let text = |place| text(&rows, place);
    let product = if text(0).contains("MariaDB") { Product::MariaDb } else { Product::MySql };
    let length_max = text(1).parse().unwrap_or(1 << 20);
    let is_writable = matches!(&*text(2), "0" | "OFF");
    let session = Session { connection, length_max };
    Ok(is_writable.then(|| (Dialect::MySql(product), Box::new(session) as Box<dyn Database>)))
}

fn text(rows: &[Row], place: usize) -> String {
    let value = rows.first().and_then(|row| row.get(place)?.as_deref());
    String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
}

impl Session {
    async fn execute(&mut self, steps: &[Step<'_>]) -> Result<(), Failure> {
        for step in steps {
            for statement in sql::statements(step, self.length_max)? {
                self.connection.query(&statement).await.map_err(|error| failure(step, error))?;
            }
        }
        Ok(())
    }
}

/// Explains the overflow by which an upsert stops before a row with another key.
fn failure(step: &Step<'_>, error: ConnectionError) -> Failure {
    if step.table.is_ambiguous && error.is(OVERFLOW) && error.to_string().contains('~') {
        let cause = format!(
            "a row of {} with a different key has the same values in a unique index",
            step.table.name
        );
        return Failure { kind: FailureKind::Row, cause };
    }
    error.into()
}

impl Database for Session {
    fn table<'a>(&'a mut self, name: &'a TableName) -> Answer<'a, Option<Table>> {
        Box::pin(async move {
            let columns = self.connection.query(&catalog::columns_query(name)).await?;
            let indexes = self.connection.query(&catalog::indexes_query(name)).await?;
            let facts = self.connection.query(&catalog::facts_query(name)).await?;
            let definition = match self.connection.query(&catalog::definition_query(name)).await {
                // The table is missing, or the user may only write to it.
                Err(error) if error.server().is_some() => Vec::new(),
                rows => rows?,
            };
            Ok(catalog::read(name, [&columns, &indexes, &facts, &definition]))
        })
    }

    fn define<'a>(&'a mut self, statement: &'a str) -> Answer<'a, ()> {
        Box::pin(async move { Ok(self.connection.query(statement).await.map(drop)?) })
    }

    fn select<'a>(&'a mut self, statement: &'a str) -> Answer<'a, Vec<Vec<String>>> {
        Box::pin(async move {
            let rows = self.connection.query(statement).await?;
            Ok(rows.chunks(1).map(|row| (0..row[0].len()).map(|place| text(row, place)).collect()).collect())
        })
    }

    fn alter<'a>(&'a mut self, statement: &'a str) -> Answer<'a, ()> {
        Box::pin(async move {
            self.define("SET lock_wait_timeout = 2").await?;
            let altered = self.define(statement).await;
            let restored = self.define("SET lock_wait_timeout = DEFAULT").await;
            altered.and(restored)
        })
    }

    fn swap<'a>(
        &'a mut self,
        old: Option<&'a TableName>,
        table: &'a TableName,
        fresh: &'a TableName,
    ) -> Answer<'a, ()> {
        Box::pin(async move {
            let dialect = Dialect::MySql(Product::MySql);
            let [name, fresh] = [table, fresh].map(|name| dialect.table(name));
            let Some(old) = old else { return self.alter(&format!("RENAME TABLE {fresh} TO {name}")).await };
            // Rights and views name their table, and indexes are part of it.
            let definition = self.connection.query(&catalog::definition_query(table)).await?;
            let definition = text(&definition, 1);
            let is_index = |line: &&str| {
                ["KEY `", "UNIQUE KEY `", "FULLTEXT KEY `", "SPATIAL KEY `"]
                    .iter()
                    .any(|start| line.starts_with(start))
            };
            for index in definition.lines().map(|line| line.trim().trim_end_matches(',')).filter(is_index) {
                match self.connection.query(&format!("ALTER TABLE {fresh} ADD {index}")).await {
                    // An earlier attempt has added it, or its column is gone.
                    Err(error) if error.is(1061) || error.is(1072) => {}
                    added => drop(added?),
                }
            }
            self.alter(&format!("RENAME TABLE {name} TO {}, {fresh} TO {name}", dialect.table(old))).await
        })
    }

    fn write<'a>(&'a mut self, steps: &'a [Step<'a>]) -> Answer<'a, ()> {
        Box::pin(async move {
            self.begin(true).await?;
            match self.execute(steps).await {
                Ok(()) => self.commit().await,
                Err(failure) => {
                    if failure.kind != FailureKind::Other {
                        self.rollback().await?;
                    }
                    Err(failure)
                }
            }
        })
    }

    /// Constraints never wait.
    fn begin(&mut self, _: bool) -> Answer<'_, ()> {
        self.define("START TRANSACTION")
    }

    fn write_part<'a>(&'a mut self, steps: &'a [Step<'a>]) -> Answer<'a, ()> {
        Box::pin(async move {
            self.define("SAVEPOINT part").await?;
            let written = self.execute(steps).await;
            if written.as_ref().is_err_and(Failure::is_about_rows) {
                self.define("ROLLBACK TO SAVEPOINT part").await?;
            }
            written
        })
    }
}

impl From<ConnectionError> for Failure {
    fn from(error: ConnectionError) -> Self {
        let kind = error.server().map_or(FailureKind::Other, |error| kind(error.code));
        Self { kind, cause: error.to_string() }
    }
}

/// Errors by which a server refuses a row: null (1048, 1364), duplicates (1022, 1169, 1557, 1761, 1762), foreign keys (1216, 1217, 1451,
/// 1452), values out of range, too long or of a wrong form (1264, 1265, 1292, 1300, 1366, 1367, 1406, 1411, 1416, 1441, 1690), views
/// (1369), partitions (1526, 1748), triggers (1644), checks (3819; 4025 in MariaDB), JSON (3140, 3141, 3156), shapes (3037, 3055, 3617,
/// 3643), rows that are too long (1118), and types without a conversion (4078).
const ROWS: [u16; 37] = [
    1022, 1048, 1118, 1169, 1216, 1217, 1264, 1265, 1292, 1300, 1364, 1366, 1367, 1369, 1406, 1411, 1416,
    1441, 1451, 1452, 1526, 1557, 1644, 1690, 1748, 1761, 1762, 3037, 3055, 3140, 3141, 3156, 3617, 3643,
    3819, 4025, 4078,
];

fn kind(code: u16) -> FailureKind {
    match code {
        // A table, or a column.
        1050 | 1060 => FailureKind::Exists,
        1062 | 1586 => FailureKind::Repeated,
        // A deadlock, a lock for which the transaction has waited too long, and a row that has changed since it was read.
        1205 | 1213 | 1020 => FailureKind::Conflict,
        _ if ROWS.contains(&code) => FailureKind::Row,
        _ => FailureKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_rows_differ_from_what_passes() {
        for (code, expected) in [
            (1062, FailureKind::Repeated),
            (1366, FailureKind::Row),
            (4025, FailureKind::Row),
            (1050, FailureKind::Exists),
            (1213, FailureKind::Conflict),
            (1146, FailureKind::Other),
            (1142, FailureKind::Other),
            (1290, FailureKind::Other),
        ] {
            assert_eq!(kind(code), expected, "{code}");
        }
    }
}
