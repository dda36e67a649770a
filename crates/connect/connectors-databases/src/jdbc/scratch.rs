//! Passes rows through a temporary table with the columns of another, so that their values get the database's forms.

use std::sync::Arc;

use super::batch::steps;
use super::change::Action;
use super::database::{Database, Failure};
use super::dialect::Dialect;
use super::row::Row;
use super::settings::InsertMode;
use super::table::{Table, TableName};

pub(super) const SCRATCH: &str = "_ottla_expected";

/// Runs a query of [`SCRATCH`] while that has these rows. It lasts for one transaction, since a pooler may then change the session.
pub(super) async fn select(
    database: &mut dyn Database,
    dialect: Dialect,
    like: &Table,
    mut rows: Vec<Row>,
    query: &str,
) -> Result<Vec<Vec<String>>, Failure> {
    let mut table = like.clone();
    table.name = TableName { schema: None, name: SCRATCH.to_owned() };
    let table = Arc::new(table);
    rows.iter_mut().for_each(|row| (row.table, row.action) = (Arc::clone(&table), Action::Write));

    // An outer join lets each column take null, and leaves keys, checks and generation behind.
    let creation = format!(
        "CREATE TEMPORARY TABLE {SCRATCH} AS SELECT t.* FROM (SELECT 1 AS one) AS o LEFT JOIN {} AS t ON 1 = 0 WHERE 1 = 0",
        dialect.table(&like.name)
    );
    let (start, end) = match dialect {
        Dialect::Postgres => (format!("BEGIN; {creation}"), "ROLLBACK".to_owned()),
        Dialect::MySql(_) => (creation, format!("DROP TEMPORARY TABLE IF EXISTS {SCRATCH}")),
    };

    let work = async {
        database.define(&start).await?;
        database.write(&steps(&rows, InsertMode::Insert)).await?;
        database.select(query).await
    };
    let found = work.await;
    let ended = database.define(&end).await;
    found.and_then(|found| ended.map(|()| found))
}
