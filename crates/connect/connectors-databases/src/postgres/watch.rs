//! The shell that looks at the catalogue while changes go on: it publishes new tables, and keeps the warnings true.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_connect_core::{TaskError, Warnings};
use ottla_debezium::anew::{Need, NeedKind};

use super::catalog::{self, oid};
use super::conditions::conditions;
use super::memory::{Gap, Harm, Memory};
use super::migrations::Description;
use super::polling::Polls;
use super::publication::{corrections, identities};
use super::settings::Settings;
use super::source::{Phase, PostgresSource};
use super::start::ServerFacts;
use super::survey::{Listed, Survey};
use super::types::{Oid, Types};
use crate::databases::postgres::{Connection, ConnectionError};

/// The least and the longest time between two looks.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// In between, the pause is so many times as long as a look takes, so that a large catalogue costs the server little.
const PAUSE_FACTOR: u32 = 30;

/// Neither changes nor the application's writes wait longer for a lock that a look needs.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = '200ms'";
/// The same for the other statements of one query.
pub(super) const SHORT_WAIT: &str = "SET LOCAL lock_timeout = '200ms'";
pub(super) const LOCK_TIMEOUT: &str = "55P03";

/// What is known of the tables.
#[derive(Debug)]
pub(super) struct Watch {
    pub(super) memory: Memory,
    /// Whether the runtime has got this memory.
    pub(super) is_stored: bool,
    /// When to look next.
    pub(super) due: Instant,
    /// How long the last look took.
    last_duration: Duration,
    /// What the last look has found.
    pub(super) catalog: Option<Arc<(Survey, Types)>>,
    /// Descriptions from the log with a column or a partition that the memory lacks. The next look must explain them.
    pub(super) unexplained: Vec<Description>,
    pub(super) last_described: Option<Oid>,
    /// The partitions whose end a look of this task has handled. The log may still have their changes.
    pub(super) former_partitions: BTreeSet<Oid>,
    pub(super) polls: Polls,
    /// The keys of the conditions that are shown.
    shown: BTreeSet<String>,
}

impl Watch {
    pub(super) fn new() -> Self {
        Self {
            memory: Memory::default(),
            is_stored: true,
            due: Instant::now(),
            last_duration: Duration::ZERO,
            catalog: None,
            unexplained: Vec::new(),
            last_described: None,
            former_partitions: BTreeSet::new(),
            polls: Polls::default(),
            shown: BTreeSet::new(),
        }
    }

    /// One slow look says nothing about the size of the catalogue: it may have waited for a lock, or have followed a migration.
    fn pause_after(&mut self, duration: Duration) -> Duration {
        let usual = duration.min(std::mem::replace(&mut self.last_duration, duration));
        (usual * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    /// Shows these conditions in place of the last ones.
    pub(super) fn show(&mut self, conditions: BTreeMap<String, String>, warnings: &Warnings) {
        for ended in self.shown.iter().filter(|key| !conditions.contains_key(*key)) {
            warnings.end_condition(ended);
        }
        self.shown = conditions.keys().cloned().collect();
        conditions.into_iter().for_each(|(key, text)| warnings.condition(key, text));
    }
}

impl PostgresSource {
    /// Looks at the catalogue. A look that the server refuses, as during a migration, is left out.
    pub(super) async fn watch(&mut self) -> Result<(), TaskError> {
        let start = Instant::now();
        let mut outcome = self.look().await;
        if outcome.is_ok() {
            self.explain_descriptions();
            outcome = self.poll_tables().await;
        }

        match outcome {
            Ok(()) => self.settings.warnings.end_condition("catalogue"),
            Err(ConnectionError::Server(error)) => {
                // After a fatal error, that error is the cause.
                if self.queries.query("ROLLBACK").await.is_err() {
                    return Err(ConnectionError::Server(error).into());
                }
                if error.code != LOCK_TIMEOUT {
                    let text = format!(
                        "new and altered tables are not detected, since the system catalog cannot be read: {error}"
                    );
                    self.settings.warnings.condition("catalogue", text);
                }
            }
            Err(error) => return Err(error.into()),
        }
        self.watch.due = Instant::now() + self.watch.pause_after(start.elapsed());
        Ok(())
    }

    async fn look(&mut self) -> Result<(), ConnectionError> {
        let (queries, settings) = (&mut self.queries, &*self.settings);
        queries.query(BEGIN).await?;
        let mut survey = Survey::read(queries, settings, self.server.version).await?;
        queries.query("COMMIT").await?;
        if give_identities(queries, &survey, settings, &self.server).await? {
            survey = Survey::read(queries, settings, self.server.version).await?;
        }
        let is_corrected = correct(queries, &survey, settings, &self.server).await?;
        if !is_corrected && self.watch.catalog.as_ref().is_some_and(|known| known.0 == survey) {
            return Ok(());
        }
        queries.query(BEGIN).await?;
        if is_corrected {
            survey = Survey::read(queries, settings, self.server.version).await?;
        }
        let types = catalog::read_types(queries).await?;
        let (memory, gaps) = self.watch.memory.after(&survey, settings);
        let filled = filled_tables(queries, &survey, &gaps).await?;
        let mut attached = BTreeMap::new();
        for table in
            gaps.iter().filter(|gap| gap.kind == "attached").filter_map(|gap| survey.tables.get(&gap.table))
        {
            attached.insert(
                table.id,
                partition_conditions(queries, &self.watch.memory.new_partitions(table, &survey)).await?,
            );
        }
        queries.query("COMMIT").await?;
        let position = self.mark_migrations(&gaps).await?;

        let settings = &*self.settings;
        self.watch.show(conditions(&survey, &types, settings), &settings.warnings);
        for gap in &gaps {
            if gap.kind == "attached"
                && let (Some(table), Some(conditions)) =
                    (survey.tables.get(&gap.table), attached.get(&gap.table))
                && self.read_partitions(table, conditions)
            {
                continue;
            }

            let has_effect = gap.harm == Harm::Surplus || filled.contains(&gap.table);
            if has_effect && self.add_migrations(gap, &survey, position) {
                continue;
            }
            if !self.copy_anew(gap, &survey, has_effect) && has_effect {
                self.close_gap(gap, survey.tables.get(&gap.table));
            }
        }
        self.watch.is_stored &= memory == self.watch.memory;
        self.watch.former_partitions.extend(self.watch.memory.lost_partitions(&memory));
        self.watch.memory = memory;
        self.watch.catalog = Some(Arc::new((survey, types)));
        Ok(())
    }

    /// Requests the rows of attached partitions alone. Returns false if they need a snapshot of the whole table.
    fn read_partitions(&mut self, table: &Listed, conditions: &[String]) -> bool {
        let Phase::Streaming(streaming) = &mut self.phase else { return false };
        if !self.settings.events.anew.recovers()
            || table.facts.row_key.is_empty()
            || self.server.version < 140_000
        {
            return conditions.is_empty();
        }

        for condition in conditions {
            streaming.stream.position.requests.request_rows(&table.full_name(), condition);
        }
        true
    }

    /// Asks for a new copy of the table. Returns false if that cannot mend the gap.
    fn copy_anew(&mut self, gap: &Gap, survey: &Survey, has_effect: bool) -> bool {
        let events = &self.settings.events;
        let table = survey.tables.get(&gap.table).filter(|_| events.anew.is_on() && gap.kind != "gone");
        let (Some(name), Phase::Streaming(streaming)) = (table.map(Listed::full_name), &mut self.phase)
        else {
            return false;
        };
        let captured: Vec<_> = survey.captured().map(Listed::full_name).collect();
        if !events.has_own_topic(&name, captured.iter().map(String::as_str)) {
            return false;
        }
        let has_key = table.is_some_and(|table| !table.facts.key.is_empty());
        let need = match gap.kind {
            _ if !has_effect && events.anew.announces => Need::default(),
            _ if !has_effect => return true,
            // A plain snapshot sends each row once, and a sink has nothing to replace yet.
            "late" if events.anew.is_for_sinks && self.settings.is_consistent() && has_key => {
                return false;
            }
            "late" => Need::first_read(&gap.cause),
            // The first inserts into a table that was created again come before its publication, so only this copy has them.
            "replaced" if !self.watch.memory.is_swapped(gap.table, &name, survey) => {
                Need::new(NeedKind::Migration, &gap.cause).with_surplus(true).with_first_read(true)
            }
            kind => Need::new(NeedKind::Migration, &gap.cause)
                .with_surplus(gap.harm == Harm::Surplus || kind == "key"),
        };
        streaming.stream.position.requests.need(&name, need);
        if gap.kind == "replaced" {
            self.settings.warnings.end_incidents(format!("gone:{name} was *"));
        }
        true
    }

    /// Reads the table if that mends the gap and the settings allow it, and else tells the user.
    fn close_gap(&mut self, gap: &Gap, table: Option<&Listed>) {
        let Gap { kind, harm, cause, .. } = gap;
        let (settings, name) = (&self.settings, table.map(Listed::full_name).unwrap_or_default());
        let reads =
            settings.is_consistent() && settings.takes_snapshots() && settings.wanted.snapshots.wants(&name);
        let snapshot = format!("ottla connector snapshot {} {name}", settings.connector);
        let text = match (harm, table, &mut self.phase) {
            (Harm::Missing, Some(table), Phase::Streaming(streaming)) if reads => {
                let is_blocking = table.facts.row_key.is_empty() || self.server.version < 140_000;
                streaming.stream.position.requests.request(&name, is_blocking);
                if !table.facts.key.is_empty() {
                    return;
                }
                format!(
                    "{name} has no key and was read while it was being modified, so its topic may have duplicate rows: add a primary key"
                )
            }
            (Harm::Surplus, ..) if *kind == "gone" => {
                format!("{cause}: its rows stay in that topic and in target tables until you delete them")
            }
            (Harm::Surplus, ..) => {
                format!(
                    "{cause}: target tables may have rows that were deleted; empty them, and run {snapshot}"
                )
            }
            _ if *kind == "key" => format!("{cause}: recreate the target tables, and run {snapshot}"),
            _ => format!("{cause}: run {snapshot}"),
        };
        // The cause is part of the key, so that a second migration does not replace the warning of the first.
        settings.warnings.incident(format!("{kind}:{cause}"), text);
    }
}

/// Makes the connector's own publication list the right tables. Returns whether it has changed.
pub(super) async fn correct(
    queries: &mut Connection,
    survey: &Survey,
    settings: &Settings,
    server: &ServerFacts,
) -> Result<bool, ConnectionError> {
    attempt(queries, corrections(survey, settings, server)).await
}

/// Gives tables a replica identity, so that they can be published. Returns whether one has got it.
pub(super) async fn give_identities(
    queries: &mut Connection,
    survey: &Survey,
    settings: &Settings,
    server: &ServerFacts,
) -> Result<bool, ConnectionError> {
    attempt(queries, identities(survey, settings, server)).await
}

/// Runs each of these transactions, and returns whether one has worked.
async fn attempt(queries: &mut Connection, transactions: Vec<String>) -> Result<bool, ConnectionError> {
    let mut has_changed = false;
    for statements in transactions {
        match queries.query(&format!("{BEGIN}; {statements}; COMMIT")).await {
            Ok(_) => {
                tracing::info!(statements, "updated the publication or replica identity");
                has_changed = true;
            }
            // The table has a warning until a later attempt works.
            Err(ConnectionError::Server(error)) => {
                tracing::debug!(%error, statements, "cannot update the publication; will retry later");
                queries.query("ROLLBACK").await?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(has_changed)
}

/// The conditions that select these partitions from their root, as far as they may have rows.
async fn partition_conditions(
    queries: &mut Connection,
    partitions: &[&Listed],
) -> Result<Vec<String>, ConnectionError> {
    let query = format!(
        "SELECT coalesce(pg_catalog.pg_get_partition_constraintdef(c.oid), 'true') FROM pg_catalog.pg_class c \
         WHERE c.oid = ANY ({}) AND (c.relkind = 'f' OR pg_catalog.pg_relation_size(c.oid) > 0)",
        catalog::oids(&Vec::from_iter(partitions.iter().map(|partition| partition.id)))
    );
    Ok(queries.query(&query).await?.iter().map(|row| catalog::text(row, 0).to_string()).collect())
}

/// The tables with a gap that may have rows.
async fn filled_tables(
    queries: &mut Connection,
    survey: &Survey,
    gaps: &[Gap],
) -> Result<BTreeSet<Oid>, ConnectionError> {
    let tables: Vec<_> = gaps.iter().filter_map(|gap| survey.tables.get(&gap.table)).collect();
    let leaves: Vec<_> = tables.iter().flat_map(|table| survey.leaves(table)).map(|leaf| leaf.id).collect();
    let question = format!(
        "SELECT id FROM pg_catalog.unnest({}) AS id WHERE pg_catalog.pg_relation_size(id) > 0",
        catalog::oids(&leaves)
    );
    let filled: BTreeSet<_> = queries.query(&question).await?.iter().map(|row| oid(row, 0)).collect();
    let is_filled = |table: &&Listed| survey.leaves(table).iter().any(|leaf| filled.contains(&leaf.id));
    Ok(tables.into_iter().filter(is_filled).map(|table| table.id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_slowness_delays_the_next_look() {
        let mut watch = Watch::new();

        let pauses = [10, 1000, 10, 1000, 1000, 9000, 9000]
            .map(|millis| watch.pause_after(Duration::from_millis(millis)).as_secs());

        assert_eq!(pauses, [2, 2, 2, 2, 30, 30, 60]);
    }
}
