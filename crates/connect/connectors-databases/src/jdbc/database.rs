//! What the sink asks of a database.

use std::pin::Pin;
use std::time::Duration;

use super::batch::{Step, steps};
use super::dialect::Dialect;
use super::pgvector::Extension;
use super::row::Row;
use super::settings::InsertMode;
use super::table::{Table, TableName};

/// The outcome of a request to a database.
pub(super) type Answer<'a, T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send + 'a>>;

/// An open connection, with the dialect that the server turned out to speak.
pub(super) type Opened = (Dialect, Box<dyn Database>);

/// A connection to a database, which speaks its dialect.
pub(super) trait Database: Send {
    /// The table as the catalogue has it; none if it does not exist.
    fn table<'a>(&'a mut self, name: &'a TableName) -> Answer<'a, Option<Table>>;

    /// Whether the database has a column type for shapes of all kinds. PostgreSQL needs PostGIS, in this schema.
    fn has_geometry<'a>(&'a mut self, schema: &'a str) -> Answer<'a, bool> {
        let _ = schema;
        Box::pin(async { Ok(true) })
    }

    /// Where PostgreSQL has the types for vectors. Other databases need no extension.
    fn pgvector(&mut self) -> Answer<'_, Extension> {
        Box::pin(async { Ok(Extension::Usable(String::new())) })
    }

    /// Runs a statement that returns no rows, such as one that creates a table or columns.
    fn define<'a>(&'a mut self, statement: &'a str) -> Answer<'a, ()>;

    /// Runs a query. Null is an empty text.
    fn select<'a>(&'a mut self, statement: &'a str) -> Answer<'a, Vec<Vec<String>>>;

    /// Creates or changes a table. It waits only for a moment for its lock, since all clients of the table queue behind it.
    fn alter<'a>(&'a mut self, statement: &'a str) -> Answer<'a, ()> {
        self.define(statement)
    }

    /// Gives the fresh table the name of `table`, at once for readers. If that exists, it has the name `old` until it is dropped.
    fn swap<'a>(
        &'a mut self,
        old: Option<&'a TableName>,
        table: &'a TableName,
        fresh: &'a TableName,
    ) -> Answer<'a, ()>;

    /// Takes steps in a transaction of their own: all or none.
    fn write<'a>(&'a mut self, steps: &'a [Step<'a>]) -> Answer<'a, ()>;

    /// Inserts rows that have all columns, in the fastest way: all or none.
    fn load<'a>(&'a mut self, table: &'a Table, rows: &'a [Row]) -> Answer<'a, ()> {
        let _ = table;
        Box::pin(async move { self.write(&steps(rows, InsertMode::Insert)).await })
    }

    /// Begins a transaction of several parts. Constraints may wait for its end, unless they are to be checked at once.
    fn begin(&mut self, checks_at_once: bool) -> Answer<'_, ()>;

    /// Takes steps within this transaction. If a row is refused, the transaction is as it was before them.
    fn write_part<'a>(&'a mut self, steps: &'a [Step<'a>]) -> Answer<'a, ()>;

    /// Ends the transaction.
    fn commit(&mut self) -> Answer<'_, ()> {
        self.define("COMMIT")
    }

    /// Ends the transaction without an effect.
    fn rollback(&mut self) -> Answer<'_, ()> {
        self.define("ROLLBACK")
    }
}

/// Gives up a request after `socketTimeout`. The connection is of no use then.
pub(super) async fn limited<T>(
    timeout: Option<Duration>,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let Some(timeout) = timeout else { return work.await };
    let ended = tokio::time::timeout(timeout, work).await;
    ended.unwrap_or_else(|_| {
        Err(Failure::other(format!("the database has not responded for {} s", timeout.as_secs_f32())))
    })
}

/// Why a database has not done what was asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) kind: FailureKind,
    /// The cause, with the remedy if there is one.
    pub(super) cause: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The server refuses a row, and would refuse it again.
    Row,
    /// The same, since there is a row with this key.
    Repeated,
    /// The table, column or type exists already.
    Exists,
    /// Another transaction was in the way. The same steps may succeed at once.
    Conflict,
    /// All that may come back or be added: the connection, rights, tables.
    Other,
}

impl Failure {
    pub(super) fn other(cause: impl Into<String>) -> Self {
        Self { kind: FailureKind::Other, cause: cause.into() }
    }

    /// Whether the server refuses a row, and would refuse it again.
    pub(super) const fn is_about_rows(&self) -> bool {
        matches!(self.kind, FailureKind::Row | FailureKind::Repeated)
    }
}
