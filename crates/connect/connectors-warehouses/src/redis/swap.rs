//! Replaces the rows of a table by those of a new snapshot, and finds out when that is needed.
//!
//! A swap first deletes the rows that the snapshot lacks, and then renames the others. So a row that stays is never missing.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_connect_core::{TaskContext, TaskError, Warnings, Work};
use tokio::time::Instant;

use super::resp::{Command, Reply};
use super::target::{Redis, definition_key};
use crate::tables::{CREATED, DISOWNED, Partition, Replacing, Table};

/// How often the sink looks whether Redis has restarted, failed over or been flushed.
const LOSS_INTERVAL: Duration = Duration::from_secs(5);

/// A field beside the definition of a fresh table: its rows may have begun to move.
const MOVES: &str = "moves";

/// Another one: the `run_id` of the server on which it was created.
const SERVER: &str = "server";

/// Redis acknowledges writes that are neither on disk nor on a replica, so any other process may lack rows.
pub(super) struct Losses {
    /// A hash that has, for each topic, the `run_id` of the server that has got all its rows.
    key: String,
    looked_at: Option<Instant>,
    stale: Vec<Partition>,
    /// Updates the hash once the runtime has stored that these need snapshots.
    updates: Vec<Command>,
    warnings: Warnings,
}

impl Losses {
    pub(super) fn new(context: &TaskContext) -> Self {
        Self {
            key: format!("ottla-server:{}", context.connector),
            looked_at: None,
            stale: Vec::new(),
            updates: Vec::new(),
            warnings: context.warnings.clone(),
        }
    }
}

/// A pass over the rows of a table.
struct Scan {
    prefix: String,
    cursor: Option<String>,
}

impl Scan {
    fn of(table: &str) -> Self {
        Self { prefix: format!("{table}:"), cursor: Some("0".to_owned()) }
    }

    /// The identifiers of some more rows; none at the end.
    async fn next(&mut self, redis: &mut Redis) -> Result<Option<BTreeSet<String>>, TaskError> {
        let Some(cursor) = self.cursor.take() else { return Ok(None) };
        let page =
            redis.ask(&["SCAN", &cursor, "MATCH", &format!("{}*", self.prefix), "COUNT", "2000"]).await?;
        let [cursor, keys] = page.elements() else {
            return Err(TaskError::retriable("the reply to SCAN has no cursor".to_owned()));
        };

        self.cursor = cursor.text().filter(|cursor| *cursor != "0").map(str::to_owned);
        Ok(Some(
            keys.elements()
                .iter()
                .filter_map(|key| key.text()?.strip_prefix(&self.prefix))
                .map(str::to_owned)
                .collect(),
        ))
    }
}

/// A command for each row, with its key in each of the tables.
fn for_rows<'a>(name: &str, tables: &[&str], rows: impl IntoIterator<Item = &'a String>) -> Vec<Command> {
    let command = |row| {
        Command(
            [name.to_owned()]
                .into_iter()
                .chain(tables.iter().map(|table| format!("{table}:{row}")))
                .map(Into::into)
                .collect(),
        )
    };
    rows.into_iter().map(command).collect()
}

impl Redis {
    pub(super) async fn truncate(&mut self, table: &str) -> Result<(), TaskError> {
        let mut scan = Scan::of(table);
        while let Some(rows) = scan.next(self).await? {
            self.run(&for_rows("DEL", &[table], &rows)).await?;
        }
        Ok(())
    }

    async fn delete_surplus(&mut self, table: &str, fresh: &str) -> Result<(), TaskError> {
        let mut scan = Scan::of(table);
        while let Some(rows) = scan.next(self).await? {
            let counts = self.run(&for_rows("EXISTS", &[fresh], &rows)).await?;
            // Rows are also missing there after a flush, or if another task has moved them.
            if self.has_moved(fresh).await? != Some(false) {
                return Err(TaskError::retriable(format!(
                    "the re-snapshot's temporary keys {fresh}:* were flushed, or moved by another task, while the sink was replacing the old keys"
                )));
            }

            let surplus = rows
                .iter()
                .zip(counts)
                .filter_map(|(row, count)| (count == Reply::Integer(0)).then_some(row));
            let deletions = for_rows("DEL", &[table], surplus);
            self.run(&deletions).await?;
        }
        Ok(())
    }

    /// Whether the rows of a fresh table have begun to move; none if the server may have lost some.
    async fn has_moved(&mut self, fresh: &str) -> Result<Option<bool>, TaskError> {
        let fields = self.ask(&["HMGET", &definition_key(fresh), SERVER, MOVES]).await?;
        let server = self.info("server", "run_id").await?;
        Ok(match fields.elements() {
            [first, moves] if first.text() == Some(&server) => Some(moves.text().is_some()),
            _ => None,
        })
    }

    async fn info(&mut self, section: &str, name: &str) -> Result<String, TaskError> {
        let reply = self.ask(&["INFO", section]).await?;
        let value = reply
            .text()
            .and_then(|text| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')));
        Ok(value.unwrap_or_default().to_owned())
    }

    /// Comes before the first rows of a partition.
    pub(super) async fn watch(&mut self, (topic, _): &Partition) -> Result<(), TaskError> {
        let server = self.info("server", "run_id").await?;
        self.run(&[Command::of(&["HSETNX", &self.losses.key, topic, &server])]).await.map(drop)
    }
}

impl Replacing for Redis {
    fn owner(&self, table: &str) -> Option<String> {
        self.owners.topic(table)
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            // Rows may have outlived an earlier definition.
            self.truncate(&table.name).await?;
            let server = self.info("server", "run_id").await?;
            self.create_table(table, format!("{CREATED}{topic}")).await?;
            self.ask(&["HSET", &definition_key(&table.name), SERVER, &server]).await.map(drop)
        })
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(self.redefine(table, |definition| DISOWNED.clone_into(&mut definition.comment)))
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            self.load(table).await?;
            self.load(fresh).await?;
            if self.owners.check_swap(table, fresh)?.is_none() {
                return Ok(false);
            }

            let [old, new] = [table, fresh].map(definition_key);
            let Some(has_moved) = self.has_moved(fresh).await? else { return Ok(false) };
            if !has_moved {
                self.delete_surplus(table, fresh).await?;
                self.ask(&["HSET", &new, MOVES, ""]).await?;
            }

            let mut scan = Scan::of(fresh);
            while let Some(rows) = scan.next(self).await? {
                self.run(&for_rows("RENAME", &[fresh, table], &rows)).await?;
            }
            self.ask(&["RENAME", &new, &old]).await.map(|_| true)
        })
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            if self.ask(&["DEL", &definition_key(fresh)]).await? != Reply::Integer(0) {
                self.truncate(fresh).await?;
            }
            Ok(())
        })
    }

    fn find_losses(&mut self, partitions: Vec<Partition>) -> Work<'_, ()> {
        Box::pin(async move {
            if self.losses.looked_at.is_some_and(|time| time.elapsed() < LOSS_INTERVAL) {
                return Ok(());
            }
            self.losses.looked_at = Some(Instant::now());
            let updates = std::mem::take(&mut self.losses.updates);
            self.run(&updates).await?;

            let server = self.info("server", "run_id").await?;
            if server.is_empty() {
                self.losses.warnings.condition(
                    "run_id",
                    "this server does not report a run_id, so the sink cannot detect when it restarts: run ottla connector snapshot after \
                    each restart",
                );
            }
            let queries = Vec::from_iter(
                partitions.iter().map(|(topic, _)| Command::of(&["HGET", &self.losses.key, topic])),
            );
            for (partition, known) in partitions.into_iter().zip(self.run(&queries).await?) {
                if known.text() != Some(&server) {
                    self.losses.updates.push(Command::of(&["HSET", &self.losses.key, &partition.0, &server]));
                    self.losses.stale.push(partition);
                }
            }

            let evicts = self.info("memory", "maxmemory_policy").await?.starts_with("allkeys");
            match evicts && self.info("stats", "evicted_keys").await? != "0" {
                true => self.losses.warnings.condition("evictions", "Redis has evicted keys, so rows may be missing: set maxmemory-policy to noeviction, and run ottla connector snapshot"),
                false => self.losses.warnings.end_condition("evictions"),
            }
            Ok(())
        })
    }

    fn take_stale(&mut self) -> Vec<Partition> {
        std::mem::take(&mut self.losses.stale)
    }
}
