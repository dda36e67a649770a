//! What the source asks of a database.

use std::time::Duration;

use bytes::Bytes;

use super::super::database::{Answer, Failure, limited};
use super::super::dialect::Dialect;
use super::super::url::{Place, Target};
use super::column::{NumericMapping, ResultColumn};
use super::{mysql, postgres};

/// A row of a result, as the server prints it.
pub(super) type Row = Vec<Option<Bytes>>;

/// A connection that reads.
pub(super) trait Reader: Send {
    /// The schema or database and the name of each table.
    fn tables(&mut self) -> Answer<'_, Vec<(String, String)>>;

    /// The server's time in microseconds since 1970.
    fn now(&mut self) -> Answer<'_, i64>;

    /// Runs a query. [`rows`](Self::rows) returns its rows, all of which must be taken before the next request.
    fn select<'a>(&'a mut self, sql: &'a str) -> Answer<'a, Vec<ResultColumn>>;

    /// The next rows, at most so many; none at the end.
    fn rows(&mut self, count: usize) -> Answer<'_, Vec<Row>>;
}

/// Which tables a reader sees, and how it maps them.
#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) numeric: NumericMapping,
    /// `schema.pattern` for PostgreSQL, `catalog.pattern` for MySQL.
    pub(super) pattern: Option<String>,
    /// `table.types`, in capitals.
    pub(super) types: Vec<String>,
}

impl View {
    /// The catalogue's names for the wanted types, as a list of SQL.
    pub(super) fn kinds(&self, names: &[(&str, &str)]) -> String {
        let is_wanted = |kind: &str| {
            self.types.iter().any(|wanted| wanted == kind) || self.types.is_empty() && kind == "TABLE"
        };
        let wanted = names.iter().filter(|(kind, _)| is_wanted(kind)).map(|(_, name)| *name);
        wanted.chain(["NULL"]).collect::<Vec<_>>().join(", ")
    }
}

/// A reader that gives up each request after `socketTimeout`.
struct Limited {
    reader: Box<dyn Reader>,
    timeout: Option<Duration>,
}

impl Reader for Limited {
    fn tables(&mut self) -> Answer<'_, Vec<(String, String)>> {
        Box::pin(limited(self.timeout, self.reader.tables()))
    }

    fn now(&mut self) -> Answer<'_, i64> {
        Box::pin(limited(self.timeout, self.reader.now()))
    }

    fn select<'a>(&'a mut self, sql: &'a str) -> Answer<'a, Vec<ResultColumn>> {
        Box::pin(limited(self.timeout, self.reader.select(sql)))
    }

    fn rows(&mut self, count: usize) -> Answer<'_, Vec<Row>> {
        Box::pin(limited(self.timeout, self.reader.rows(count)))
    }
}

/// Connects to the first host that answers.
pub(super) async fn connect(target: &Target, view: &View) -> Result<(Dialect, Box<dyn Reader>), Failure> {
    let mut problem = Failure::other("connection.url does not specify a host");
    let limit = |reader| Box::new(Limited { reader, timeout: target.timeout }) as Box<dyn Reader>;
    match &target.place {
        Place::Postgres { addresses, session } => {
            for address in addresses {
                match postgres::open(address, session, view.clone()).await {
                    Ok(reader) => return Ok((Dialect::Postgres, limit(reader))),
                    Err(failure) => problem = failure,
                }
            }
        }
        Place::MySql { addresses, database, driver } => {
            for address in addresses {
                match mysql::open(address, database.as_deref(), *driver, view.clone()).await {
                    Ok(reader) => return Ok((target.dialect(), limit(reader))),
                    Err(failure) => problem = failure,
                }
            }
        }
    }
    Err(problem)
}
