//! Moves the rows of a fresh table into the existing one, in one transaction with its position.
//!
//! The existing table is never dropped: it would lose its permissions and policies, and Redshift does not show the policies to the sink.

use std::time::Duration;

use ottla_connect_core::{TaskError, Work};
use ottla_connectors_databases::databases::postgres::quoted;

use super::columns::alterations;
use super::target::{NAME_BYTES_MAX, Redshift, text};
use crate::tables::names::{listed, literal};
use crate::tables::{CREATED, DISOWNED, FRESH, Replacing, Table, Target};

/// A swap copies all rows.
const SWAP_LIMIT: Duration = Duration::from_secs(6 * 3600);

impl Redshift {
    /// Notes the owner of a table.
    pub(super) async fn read_comment(&mut self, table: &str) -> Result<(), TaskError> {
        let query = format!(
            "SELECT d.description FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
             LEFT JOIN pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = {} AND c.relname = {}",
            literal(&self.schema),
            literal(table)
        );
        let rows = self.run(&query).await?;
        self.owners.note(table, rows.first().map(|row| text(row, 0)));
        Ok(())
    }

    pub(super) async fn set_comment(&mut self, table: &str, comment: &str) -> Result<(), TaskError> {
        self.owners.note(table, Some(comment));
        self.run(&format!("COMMENT ON TABLE {} IS {}", self.table(table), literal(comment))).await.map(drop)
    }

    /// `old` is none if the table is missing. It is then created, and so gets the default permissions that the fresh one has lost.
    async fn take_over(
        &mut self,
        name: &str,
        old: Option<&Table>,
        fresh: &Table,
        comment: &str,
    ) -> Result<(), TaskError> {
        let offsets = self.table("ottla_offsets");
        self.run(&format!("BEGIN; LOCK {offsets}")).await?;

        match old {
            Some(old) => self.align_columns(old, fresh).await?,
            None => {
                self.define_table(&Table { name: name.to_owned(), ..fresh.clone() }, Some(comment)).await?
            }
        }
        self.copy_rows(name, fresh).await?;

        let [to, from] = [name, &fresh.name].map(literal);
        self.run(&format!(
            "DROP TABLE {}; DELETE FROM {offsets} WHERE target = {to}; UPDATE {offsets} SET target = {to} WHERE target = {from}; COMMIT",
            self.table(&fresh.name)
        ))
        .await
        .map(drop)
    }

    async fn align_columns(&mut self, old: &Table, fresh: &Table) -> Result<(), TaskError> {
        let query = format!(
            "SELECT constraint_name FROM information_schema.table_constraints \
             WHERE table_schema = {} AND table_name = {} AND constraint_type = 'PRIMARY KEY'",
            literal(&self.schema),
            literal(&old.name)
        );
        let constraints = self.run(&query).await?;

        for action in alterations(old, fresh, constraints.first().map(|row| text(row, 0))) {
            match self.run(&format!("ALTER TABLE {} {action}", self.table(&old.name))).await {
                Err(TaskError::Again { cause, .. })
                    if action.starts_with("DROP COLUMN") && !self.is_unanswered =>
                {
                    return Err(TaskError::retriable(format!(
                        "{} keeps its old rows, since its new snapshot requires {action}, which failed: {cause}. If a masking or row-level \
                         security policy, a view, or a sort or distribution key refers to the column, revoke the readers' access, detach or \
                         change that object, and restore both after the swap",
                        old.name
                    )));
                }
                altered => drop(altered?),
            }
        }
        Ok(())
    }

    async fn copy_rows(&mut self, name: &str, fresh: &Table) -> Result<(), TaskError> {
        let [to, from] = [name, &fresh.name].map(|name| self.table(name));
        let columns = listed(fresh.columns.iter().map(|column| quoted(&column.name)));
        // TRUNCATE would commit the transaction.
        self.run(&format!("DELETE FROM {to}; INSERT INTO {to} ({columns}) SELECT {columns} FROM {from}"))
            .await?;

        // Row-level security applies to DELETE, too. The rows that it hides from the sink would be there twice.
        let query = format!("SELECT (SELECT COUNT(*) FROM {to}) - (SELECT COUNT(*) FROM {from})");
        if self.run(&query).await?.first().is_some_and(|row| text(row, 0) == "0") {
            return Ok(());
        }

        self.run("ROLLBACK").await?;
        Err(TaskError::retriable(format!(
            "{name} keeps its old rows, since row-level security hides some of them from the sink: grant IGNORE RLS to a role of its user"
        )))
    }
}

impl Replacing for Redshift {
    fn owner(&self, table: &str) -> Option<String> {
        // Redshift would cut the name of the fresh table.
        self.owners
            .topic(table)
            .filter(|_| table.trim_end_matches(FRESH).len() + FRESH.len() <= NAME_BYTES_MAX)
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        Box::pin(self.create_table(table, Some(format!("{CREATED}{topic}"))))
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(self.set_comment(table, DISOWNED))
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            let old = self.describe(table).await?;
            let new = self.describe(fresh).await?;
            let Some((comment, new)) = self.owners.check_swap(table, fresh)?.zip(new) else {
                return Ok(false);
            };

            let usual = std::mem::replace(&mut self.limit, SWAP_LIMIT);
            let swapped = self.take_over(table, old.as_ref(), &new, &comment).await;
            self.limit = usual;
            swapped.map(|()| true)
        })
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            self.read_comment(fresh).await?;
            if self.owners.has_fresh(fresh)? {
                self.run(&format!("DROP TABLE {}", self.table(fresh))).await?;
            }
            Ok(())
        })
    }
}
