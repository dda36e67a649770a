//! Replaces a table by a fresh one. Their comments say which is which, so each step can be repeated after a crash.

use ottla_connect_core::{TaskError, Work};

use super::target::{ClickHouse, creation};
use super::types::quoted;
use crate::tables::names::literal;
use crate::tables::{CREATED, DISOWNED, FRESH, Partition, Replacing, Table, TableMigration};

/// In the place of [`CREATED`] for a fresh table.
const FILLED: &str = "Filled by Ottla for ";

/// The topic for which the sink has created a table with this comment.
pub(super) fn owner(comment: &str) -> Option<&str> {
    comment.strip_prefix(CREATED).or_else(|| comment.strip_prefix(FILLED))
}

impl ClickHouse {
    /// None if the table does not exist.
    async fn comment(&self, table: &str) -> Result<Option<String>, TaskError> {
        let (database, table) = (literal(&self.client.database), literal(table));
        let question =
            format!("SELECT comment FROM system.tables WHERE database = {database} AND name = {table}");
        Ok(self.client.query(&question).await?.into_iter().flatten().next())
    }

    pub(super) async fn has_views(&self, table: &str) -> Result<bool, TaskError> {
        let [database, name] = [&self.client.database, table].map(literal);
        let query = format!(
            "SELECT 1 FROM system.tables WHERE database = {database} AND name = {name} AND notEmpty(dependencies_table)"
        );
        Ok(!self.client.query(&query).await?.is_empty())
    }

    async fn set_comment(&self, table: &str, comment: &str) -> Result<(), TaskError> {
        let statement =
            format!("ALTER TABLE {}{} MODIFY COMMENT {}", quoted(table), self.on_cluster, literal(comment));
        self.client.query(&statement).await.map(drop)
    }
}

impl Replacing for ClickHouse {
    fn owner(&self, table: &str) -> Option<String> {
        self.engines.get(table)?.owner.clone()
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        let comment =
            literal(&format!("{}{topic}", if table.name.ends_with(FRESH) { FILLED } else { CREATED }));
        let statement =
            format!("{} COMMENT {comment}", creation(table, &self.on_cluster, self.can_separate_arrays));
        Box::pin(async move { self.client.query(&statement).await.map(drop) })
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        self.engines.get_mut(table).into_iter().for_each(|engine| engine.owner = None);
        Box::pin(self.set_comment(table, DISOWNED))
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            let (names, cluster) = ([table, fresh].map(quoted), &self.on_cluster);
            let (old, new) = (self.comment(table).await?, self.comment(fresh).await?);
            if let Some(topic) = new.as_deref().and_then(|comment| comment.strip_prefix(FILLED)) {
                // Neither statement may be repeated blindly after a lost answer.
                let statement = match old.as_deref().map(owner) {
                    None => format!("RENAME TABLE {} TO {}{cluster}", names[1], names[0]),
                    Some(Some(known)) if known == topic => {
                        format!("EXCHANGE TABLES {} AND {}{cluster}", names[0], names[1])
                    }
                    Some(_) => {
                        return Err(TaskError::retriable(format!(
                            "{table} is no longer owned by the sink according to its table comment, so the \
                             sink cannot replace it with the re-snapshot in {fresh}: drop or rename {table}"
                        )));
                    }
                };
                self.client.query_once(&statement).await?;
            }
            let comment = self.comment(table).await?;
            let Some(topic) = comment.as_deref().and_then(|comment| comment.strip_prefix(FILLED)) else {
                return Ok(false);
            };
            self.discard(fresh).await?;
            self.set_comment(table, &format!("{CREATED}{topic}")).await?;
            Ok(true)
        })
    }

    fn migrate<'a>(&'a mut self, table: &'a Table, migration: &'a TableMigration) -> Work<'a, bool> {
        Box::pin(self.migrate_table(table, migration))
    }

    fn removes_equal_rows(&self, _: &Table) -> bool {
        true
    }

    fn take_stale(&mut self) -> Vec<Partition> {
        std::mem::take(&mut self.stale)
    }

    fn feeds_views<'a>(&'a mut self, table: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            if !self.feeds_views.contains_key(table) {
                let has_views = self.has_views(table).await?;
                self.feeds_views.insert(table.to_owned(), has_views);
            }
            Ok(self.feeds_views[table])
        })
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        self.feeds_views.remove(fresh.trim_end_matches(FRESH));
        Box::pin(async move {
            match self.comment(fresh).await?.as_deref().map(owner) {
                None => Ok(()),
                Some(None) => Err(TaskError::retriable(format!(
                    "a re-snapshot needs the temporary table {fresh}, but a table that the sink did not create has that name: rename that table"
                ))),
                Some(Some(_)) => {
                    let statement = format!(
                        "DROP TABLE IF EXISTS {}{} SETTINGS max_table_size_to_drop = 0",
                        quoted(fresh),
                        self.on_cluster
                    );
                    self.client.query(&statement).await.map(drop)
                }
            }
        })
    }
}
