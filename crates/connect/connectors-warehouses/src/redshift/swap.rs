//! Replaces a table by a fresh one, in one transaction with its position.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_connect_core::{TaskError, Work};
use ottla_connectors_databases::databases::postgres::quoted;

use super::target::{NAME_BYTES_MAX, Redshift, text};
use crate::tables::names::literal;
use crate::tables::{CREATED, DISOWNED, FRESH, Replacing, Table, Target};

/// A swap may copy all rows.
const SWAP_LIMIT: Duration = Duration::from_secs(6 * 3600);

impl Redshift {
    /// Notes the owner of a table, and returns whether permissions were granted on it.
    pub(super) async fn read_comment(&mut self, table: &str) -> Result<bool, TaskError> {
        let query = format!(
            "SELECT d.description, c.relacl IS NOT NULL FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
             LEFT JOIN pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = {} AND c.relname = {}",
            literal(&self.schema),
            literal(table)
        );
        let rows = self.run(&query).await?;
        self.owners.note(table, rows.first().map(|row| text(row, 0)));
        Ok(rows.first().is_some_and(|row| text(row, 1) == "t"))
    }

    pub(super) async fn set_comment(&mut self, table: &str, comment: &str) -> Result<(), TaskError> {
        self.owners.note(table, Some(comment));
        self.run(&format!("COMMENT ON TABLE {} IS {}", self.table(table), literal(comment))).await.map(drop)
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
            let shape = |table: Table| (table.columns, BTreeSet::from_iter(table.key));
            let is_alike = self.describe(table).await?.map(shape) == self.describe(fresh).await?.map(shape);
            if self.owners.check_swap(table, fresh)?.is_none() {
                return Ok(false);
            }
            let loses_permissions = !is_alike && self.read_comment(table).await?;

            let [old, new, offsets] = [table, fresh, "ottla_offsets"].map(|name| self.table(name));
            // A table that stays keeps its permissions, views and sort keys.
            let replacement = match is_alike {
                true => format!("DELETE FROM {old}; INSERT INTO {old} SELECT * FROM {new}; DROP TABLE {new}"),
                false => format!("DROP TABLE IF EXISTS {old}; ALTER TABLE {new} RENAME TO {}", quoted(table)),
            };
            let [old, new] = [table, fresh].map(literal);
            let positions = format!(
                "DELETE FROM {offsets} WHERE target = {old}; UPDATE {offsets} SET target = {old} WHERE target = {new}"
            );
            let usual = std::mem::replace(&mut self.limit, SWAP_LIMIT);
            let swapped =
                self.run(&format!("BEGIN; LOCK {offsets}; {replacement}; {positions}; COMMIT")).await;
            self.limit = usual;
            swapped?;

            if loses_permissions {
                let text = format!(
                    "{table} was created again with other columns, and has only the permissions of ALTER DEFAULT PRIVILEGES: \
                     grant the others again, and attach its masking and row-level policies"
                );
                self.warnings.incident(format!("{table}:permissions"), text);
            }
            Ok(true)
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
