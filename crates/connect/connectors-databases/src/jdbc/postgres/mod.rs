//! PostgreSQL's dialect, and the shell that speaks it.

mod catalog;
mod sql;
mod swap;
mod target;
mod types;
mod views;

use super::batch::Step;
use super::database::{Answer, Database, Failure, FailureKind, Opened};
use super::dialect::Dialect;
use super::load::copy_lines;
use super::pgvector::Extension;
use super::row::Row;
use super::table::{Table, TableName};
use crate::databases::postgres::{Address, Connection, ConnectionError, Statement};
use crate::postgres::catalog::is_true;

pub(super) use self::swap::revocation;
pub(super) use self::target::{JAVA_PARAMETERS, PARAMETERS, target};
pub(super) use self::types::column_type;
pub(super) use self::views::without_views;
pub(super) use crate::databases::postgres::{literal, quoted};

/// Poolers such as PgBouncer accept these, but not all others.
const SESSION: [(&str, &str); 4] =
    [("client_encoding", "UTF8"), ("DateStyle", "ISO"), ("TimeZone", "UTC"), ("application_name", "Ottla")];

/// Logs in, with what the URL asks of the session.
pub(super) async fn connect(
    address: &Address,
    session: &[(&'static str, String)],
) -> Result<Connection, Failure> {
    let asked = session.iter().map(|(name, value)| (*name, value.as_str()));
    let session: Vec<_> = SESSION.into_iter().chain(asked).collect();
    Ok(Connection::open_session(address, &session).await?)
}

/// Connects to a server; none if it is a standby, which accepts no changes.
pub(super) async fn open(
    address: &Address,
    session: &[(&'static str, String)],
) -> Result<Option<Opened>, Failure> {
    let mut connection = connect(address, session).await?;
    // Messages of triggers would fill the socket while statements are still on their way.
    connection.query("SET client_min_messages = error").await?;
    let rows = connection.query("SELECT pg_catalog.pg_is_in_recovery()").await?;
    let is_standby = rows.first().is_some_and(|row| is_true(row, 0));
    Ok((!is_standby).then(|| (Dialect::Postgres, Box::new(connection) as Box<dyn Database>)))
}

impl Database for Connection {
    fn table<'a>(&'a mut self, name: &'a TableName) -> Answer<'a, Option<Table>> {
        Box::pin(async move {
            let columns = self.query(&catalog::columns_query(name)).await?;
            let indexes = self.query(&catalog::indexes_query(name)).await?;
            let facts = self.query(&catalog::facts_query(name)).await?;
            Ok(catalog::read(name, &columns, &indexes, &facts))
        })
    }

    fn has_geometry<'a>(&'a mut self, schema: &'a str) -> Answer<'a, bool> {
        Box::pin(async move {
            let name = literal(&format!("{}.geometry", quoted(schema)));
            let rows = self.query(&format!("SELECT pg_catalog.to_regtype({name}) IS NOT NULL")).await;
            match rows {
                // The role may not look into the schema.
                Err(error) if error.server().is_some() => Ok(false),
                rows => Ok(rows?.first().is_some_and(|row| is_true(row, 0))),
            }
        })
    }

    fn pgvector(&mut self) -> Answer<'_, Extension> {
        Box::pin(async move { Ok(catalog::pgvector(&self.query(catalog::PGVECTOR_QUERY).await?)) })
    }

    fn define<'a>(&'a mut self, statement: &'a str) -> Answer<'a, ()> {
        Box::pin(async move { Ok(self.query(statement).await.map(drop)?) })
    }

    fn select<'a>(&'a mut self, statement: &'a str) -> Answer<'a, Vec<Vec<String>>> {
        Box::pin(async move {
            let rows = self.query(statement).await?.into_iter();
            Ok(rows
                .map(|row| row.iter().map(|cell| cell.as_deref().unwrap_or_default().to_owned()).collect())
                .collect())
        })
    }

    fn alter<'a>(&'a mut self, statement: &'a str) -> Answer<'a, ()> {
        // Autovacuum gives way after a second.
        Box::pin(async move { self.define(&format!("SET LOCAL lock_timeout = '2s'; {statement}")).await })
    }

    fn swap<'a>(
        &'a mut self,
        old: Option<&'a TableName>,
        table: &'a TableName,
        fresh: &'a TableName,
    ) -> Answer<'a, ()> {
        Box::pin(async move { self.alter(&swap::statement(old, table, fresh)).await })
    }

    fn write<'a>(&'a mut self, steps: &'a [Step<'a>]) -> Answer<'a, ()> {
        Box::pin(async move {
            let statements: Vec<_> = steps.iter().filter_map(sql::statement).collect();
            Ok(self.execute(&statements).await?)
        })
    }

    fn load<'a>(&'a mut self, table: &'a Table, rows: &'a [Row]) -> Answer<'a, ()> {
        let columns = Vec::from_iter(table.columns.iter().map(|column| quoted(&column.name))).join(", ");
        let statement = format!("COPY {} ({columns}) FROM STDIN", Dialect::Postgres.table(&table.name));
        Box::pin(async move { Ok(self.copy_in(&statement, &copy_lines(rows)).await?) })
    }

    fn begin(&mut self, checks_at_once: bool) -> Answer<'_, ()> {
        Box::pin(async move {
            self.query("BEGIN").await?;
            if checks_at_once {
                self.query("SET CONSTRAINTS ALL IMMEDIATE").await?;
            }
            Ok(())
        })
    }

    fn write_part<'a>(&'a mut self, steps: &'a [Step<'a>]) -> Answer<'a, ()> {
        let command = |sql: &str| Statement { sql: sql.to_owned(), columns: &[] };
        Box::pin(async move {
            let mut statements = vec![command("SAVEPOINT part")];
            statements.extend(steps.iter().filter_map(sql::statement));
            statements.push(command("RELEASE SAVEPOINT part"));
            let written = self.execute(&statements).await.map_err(Failure::from);
            if written.as_ref().is_err_and(Failure::is_about_rows) {
                self.query("ROLLBACK TO SAVEPOINT part").await?;
            }
            written
        })
    }
}

impl From<ConnectionError> for Failure {
    fn from(error: ConnectionError) -> Self {
        let code = error.server().map_or("", |error| &*error.code);
        let remedy = match code {
            "42P10" => {
                "; give the table a primary key or a unique constraint with the columns of the record's key"
            }
            "42704" => "; create the extension that provides it",
            _ => "",
        };
        Self { kind: kind(code), cause: error.to_string() + remedy }
    }
}

/// A row is refused by its values (class 22), constraints (23), views (44), duplicate keys in a statement (21), sizes (54), and errors
/// that triggers and functions raise.
fn kind(code: &str) -> FailureKind {
    match code {
        "42P07" | "42701" | "42710" => FailureKind::Exists,
        "23505" => FailureKind::Repeated,
        "40001" | "40P01" | "55P03" => FailureKind::Conflict,
        _ if ["21", "22", "23", "38", "39", "44", "54", "P0"].contains(&&code[..2.min(code.len())]) => {
            FailureKind::Row
        }
        _ => FailureKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::databases::postgres::ServerError;

    #[test]
    fn refused_rows_differ_from_what_passes() {
        for (code, expected) in [
            ("22P02", FailureKind::Row),
            ("23505", FailureKind::Repeated),
            ("21000", FailureKind::Row),
            ("P0001", FailureKind::Row),
            ("54000", FailureKind::Row),
            ("42P07", FailureKind::Exists),
            ("40001", FailureKind::Conflict),
            ("40P01", FailureKind::Conflict),
            ("42501", FailureKind::Other),
            ("42P01", FailureKind::Other),
            ("57P01", FailureKind::Other),
            ("25006", FailureKind::Other),
            ("53100", FailureKind::Other),
            ("", FailureKind::Other),
        ] {
            let error = ServerError { code: code.to_owned(), ..ServerError::default() };
            assert_eq!(Failure::from(ConnectionError::Server(error)).kind, expected, "{code}");
        }
        assert_eq!(Failure::from(ConnectionError::Protocol(String::new())).kind, FailureKind::Other);
    }
}
