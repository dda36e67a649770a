//! The shell of a start: examines the server, creates what is missing, and opens the snapshot.

use std::collections::VecDeque;
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::TaskError;
use ottla_debezium::SnapshotPlan;
use ottla_debezium::clock::now;

use super::Lsn;
use super::catalog::{self, text};
use super::conditions::{conditions, report_missing_columns, unreadable};
use super::identity_trigger;
use super::memory::Memory;
use super::position::{Anchor, Position};
use super::publication::{self, SHARED};
use super::scan::{Scan, is_altered};
use super::settings::{PublicationMode, Settings};
use super::snapshot::{Snapshot, copy_statement};
use super::source::{Copying, Phase, PostgresSource, drop_slot};
use super::start::{self, Plan, ServerFacts};
use super::stream::make_table;
use super::survey::{Listed, Survey};
use super::watch::{correct, give_identities};
use crate::databases::postgres::{Connection, ConnectionError, Row, literal, quoted};

/// So many tables a warning names.
const NAMED_MAX: usize = 50;

/// Opens the connection for queries. A connector that never streams needs no right to replicate.
pub(super) async fn open(settings: &Settings) -> Result<Connection, TaskError> {
    if !settings.streams() {
        return Ok(Connection::open_plain(&settings.address).await?);
    }
    match Connection::open(&settings.address).await {
        Err(error) if error.has_code("42501") => Err(TaskError::Stop(format!(
            "{error}: run ALTER ROLE {} REPLICATION",
            quoted(&settings.address.user)
        ))),
        opened => Ok(opened?),
    }
}

/// Asks the server, and completes the settings with what depends on it.
pub(super) async fn examine(
    queries: &mut Connection,
    settings: &mut Settings,
) -> Result<(ServerFacts, Survey), TaskError> {
    let [system, server, slot] = start::questions(settings);
    let system = if settings.streams() { queries.query(&system).await? } else { Vec::new() };
    let mut server = ServerFacts::read(&[system, queries.query(&server).await?, queries.query(&slot).await?]);
    if server.timeline > 1 {
        match queries.query(&format!("TIMELINE_HISTORY {}", server.timeline)).await {
            Ok(rows) => server.forks = rows.first().map(|row| start::forks(&text(row, 1))),
            // Tools that make a copy may leave the file out.
            Err(error) if error.has_code("58P01") => {}
            Err(error) => return Err(error.into()),
        }
    }
    settings.modes.currency_digits = server.currency_digits;
    let survey = Survey::read(queries, settings, server.version).await?;
    // A slot cannot send old changes through a new publication, and a role may have been given the shared one to read.
    let lacks_own = survey.publication.is_none()
        && settings.is_consistent()
        && settings.publication_mode == PublicationMode::Filtered;
    if lacks_own && (server.slot.is_some() || !publication::may_create(&survey, &server)) {
        let shared = Settings {
            publication: SHARED.to_owned(),
            publication_mode: PublicationMode::Disabled,
            ..settings.clone()
        };
        let other = Survey::read(queries, &shared, server.version).await?;
        if other
            .tables
            .values()
            .any(|table| table.published.is_some() && (table.is_captured || table.parent.is_some()))
        {
            *settings = shared;
            return Ok((server, other));
        }
    }
    Ok((server, survey))
}

/// Fails if a snapshot could not read all rows.
pub(super) fn refuse_unreadable(survey: &Survey, settings: &Settings) -> Result<(), TaskError> {
    let refusal = survey.to_read(settings).into_iter().find_map(|table| unreadable(table, settings));
    refusal.map_or(Ok(()), |refusal| Err(TaskError::Stop(refusal)))
}

impl PostgresSource {
    /// Begins with a snapshot, or where the stored position ends. `loss` says why that position is known to be useless.
    pub(super) async fn begin(
        &mut self,
        start: Position,
        stored: Option<Position>,
        memory: Option<Memory>,
        loss: Option<String>,
    ) -> Result<(), TaskError> {
        let mut settings = Settings::clone(&self.settings);
        let (server, mut survey) = Box::pin(examine(&mut self.queries, &mut settings)).await?;
        if settings.streams() && stored.as_ref().is_some_and(|stored| server.is_catching_up(stored)) {
            let cause = "the server is a standby, and has not replayed the WAL up to the stored position yet"
                .to_owned();
            return Err(TaskError::retriable(cause));
        }
        let plan = server.plan(&settings, stored.as_ref(), loss).map_err(TaskError::Stop)?;
        (self.settings, self.server) = (Arc::new(settings), server);
        if plan.has_snapshot {
            refuse_unreadable(&survey, &self.settings)?;
        }
        let is_other_publication =
            memory.as_ref().is_some_and(|memory| memory.publication != self.settings.publication);
        self.watch.is_stored = memory.is_some() && !plan.has_snapshot;
        // Another cluster has other numbers for its tables.
        let is_new = stored
            .as_ref()
            .is_none_or(|stored| stored.system.as_deref().is_some_and(|system| system != self.server.system));
        self.watch.memory = memory.unwrap_or_else(|| self.watch.memory.restarted(&survey, &self.settings));
        if self.settings.streams() {
            survey = Box::pin(self.publish(survey, &plan)).await?;
        } else if self.server.slot.is_some() {
            let text = format!(
                "snapshot.mode=initial_only reads no changes, but PostgreSQL keeps WAL for the slot {}: unless another connector reads it, \
                 run SELECT pg_drop_replication_slot({})",
                self.settings.slot,
                literal(&self.settings.slot)
            );
            self.settings.warnings.condition("slot", text);
        }
        if is_new {
            self.watch.memory = self.watch.memory.restarted(&survey, &self.settings);
        }
        let types = catalog::read_types(&mut self.queries).await?;
        self.watch.show(conditions(&survey, &types, &self.settings), &self.settings.warnings);
        // A standby may be promoted while it is read, which changes its timeline.
        let timeline = Some(self.server.timeline).filter(|timeline| *timeline > 0 && !self.server.is_standby);
        let system = Some(ByteString::from(self.server.system.as_str())).filter(|system| !system.is_empty());
        let start = Position { system, timeline, time: Some(now()), ..start };
        match stored {
            Some(stored) if plan.keeps_position => {
                let Position { system, reader, requests, .. } = start;
                // Another publication sends other transactions.
                let anchor = stored.anchor.filter(|_| !is_other_publication);
                if self.settings.streams() {
                    self.stream(Position { system, timeline, reader, requests, anchor, ..stored }).await?;
                }
                Ok(())
            }
            stored => {
                let begun = Box::pin(self.begin_anew(start, stored, &plan, &survey)).await;
                if std::mem::take(&mut self.has_new_slot) && begun.is_err() {
                    // No record depends on the new slot yet, and it would keep the log for a task that has failed.
                    drop(self.queries.query("ROLLBACK").await);
                    drop(drop_slot(&mut self.queries, &self.settings.slot).await);
                }
                begun
            }
        }
    }

    /// Sets replica identities, and creates or completes the publication. Returns the survey after that.
    async fn publish(&mut self, mut survey: Survey, plan: &Plan) -> Result<Survey, TaskError> {
        let (queries, settings, version) = (&mut self.queries, &*self.settings, self.server.version);
        let wanted = survey.tables.values().filter(|table| table.is_wanted);
        let identities: Vec<_> = wanted
            .filter_map(|table| settings.identities.statement(&survey.relation(table, settings)))
            .collect();
        for statement in &identities {
            tracing::info!(statement, "setting the replica identity");
            queries.query(statement).await?;
        }
        if give_identities(queries, &survey, settings, &self.server).await? || !identities.is_empty() {
            survey = Survey::read(queries, settings, version).await?;
        }
        let (statement, _) =
            publication::prepare(&survey, settings, &self.server).map_err(TaskError::Stop)?;
        if let Some(statement) = &statement {
            queries.query(statement).await.map_err(|error| match error.server() {
                Some(server) if server.code == "42501" => {
                    TaskError::Stop(format!("{error}: as the database owner, run {statement}"))
                }
                _ => passing_if_altered(error),
            })?;
            if survey.publication.is_none() && plan.keeps_position {
                let cause = format!(
                    "the publication {} did not exist and was created, so changes before that may be missing",
                    settings.publication
                );
                warn_of_all(
                    &survey,
                    settings,
                    "publication",
                    &format!("{cause}: re-snapshot the tables with ottla connector snapshot"),
                );
            }
        }
        if statement.is_some() || correct(queries, &survey, settings, &self.server).await? {
            survey = Survey::read(queries, settings, version).await?;
        }
        if publication::is_kept(&survey, settings, &self.server) && !settings.is_read_only {
            identity_trigger::apply(queries, settings).await?;
        }

        self.has_inserts = survey.has_inserts;
        Ok(survey)
    }

    /// Makes the slot, and begins at a position of which Kafka has nothing.
    async fn begin_anew(
        &mut self,
        mut start: Position,
        stored: Option<Position>,
        plan: &Plan,
        survey: &Survey,
    ) -> Result<(), TaskError> {
        if plan.drops_slot {
            drop_slot(&mut self.queries, &self.settings.slot).await?;
        }
        let anew = &self.settings.events.anew;
        let is_chunked =
            plan.has_snapshot && (anew.starts_in_chunks() || plan.loss.is_some() && anew.recovers());
        let is_lost = plan.loss.is_some() || stored.is_some();
        if let Some(loss) = plan.loss.as_ref().filter(|_| is_chunked) {
            anew.report_loss(loss, &self.settings.warnings);
        } else if let Some(loss) = &plan.loss {
            let text = format!(
                "{loss}. The tables are read again, but rows that are no longer in the source remain in topics and target tables: compare \
                 the target tables with the source"
            );
            warn_of_all(survey, &self.settings, "loss", &text);
        }
        // The stored position may lie ahead of the new one.
        self.committed = Lsn::INVALID;
        let broken_off = stored.filter(|stored| stored.snapshot.is_some() && !is_chunked);
        let goes_on = plan.loss.is_none() && plan.slot.is_none() && plan.has_snapshot;
        if let Some(stored) = broken_off.as_ref().filter(|_| goes_on)
            && let Some(tables) = self.snapshot_plan(survey)
            && start.requests.continue_snapshot(&tables, self.settings.events.anew.announces)
        {
            // The changes since its start bring the rows that it has sent up to date.
            return self.stream(Position { lsn: stored.lsn, anchor: stored.anchor, ..start }).await;
        }
        if broken_off.is_some() && plan.has_snapshot {
            for table in survey.to_read(&self.settings).iter().filter(|table| table.facts.key.is_empty()) {
                let name = table.full_name();
                let text = format!(
                    "{name} has no key, and its topic may have duplicate rows, since the snapshot was interrupted and restarted: add a \
                     primary key"
                );
                self.settings.warnings.incident(format!("twice:{name}"), text);
            }
        }
        // The exported snapshot lives until its connection gets another command.
        let mut exported = None;
        let mut earlier = None;
        if let Some(command) = &plan.slot {
            exported = Some(export(&self.settings, command).await?);
            self.has_new_slot = true;
        } else if let Some(stored) = broken_off.filter(|_| plan.loss.is_none()) {
            // The changes since the first attempt follow the new one. They have the deletes of rows that the first has sent.
            (start.lsn, start.anchor) = (stored.lsn, stored.anchor);
            // DDL since then concerns those rows and changes, too.
            earlier = Some(self.watch.memory.clone());
        } else if plan.has_snapshot && self.settings.streams() {
            exported = self.export_beside_slot(survey, plan).await?;
        }
        if let Some((_, made)) = &exported {
            start.lsn = text(made, 1).parse().ok();
            start.anchor = start.lsn.map(|lsn| Anchor { lsn, committed: None });
        }
        start.lsn =
            start.lsn.or_else(|| self.server.slot.as_ref()?.confirmed.filter(|_| self.settings.streams()));
        if is_chunked {
            let tables = survey
                .to_read(&self.settings)
                .into_iter()
                .map(|table| (table.full_name(), !table.facts.row_key.is_empty()));
            start.requests.need_all(&Vec::from_iter(tables), is_lost, &self.settings.events);
        }
        if is_chunked || !plan.has_snapshot {
            drop(exported);
            return self.stream(start).await;
        }
        self.queries.query("BEGIN ISOLATION LEVEL REPEATABLE READ").await?;
        if let Some((_, made)) = &exported {
            self.queries.query(&format!("SET TRANSACTION SNAPSHOT {}", literal(&text(made, 2)))).await?;
        }
        drop(exported);
        let row = self.queries.query(snapshot_question(&self.server)).await?.pop().unwrap_or_default();
        start.transaction = text(&row, 1).parse().ok();
        start.lsn = start.lsn.or_else(|| text(&row, 0).parse::<Lsn>().ok());
        Box::pin(self.open_snapshot(start)).await?;
        if let Some(earlier) = earlier {
            self.watch.memory = earlier;
        }
        Ok(())
    }

    /// A snapshot with the position at which the existing slot goes on behind it; none if the server has no room for a second slot.
    /// Then the slot's older changes follow the snapshot.
    async fn export_beside_slot(
        &mut self,
        survey: &Survey,
        plan: &Plan,
    ) -> Result<Option<(Connection, Row)>, TaskError> {
        let command = self.server.temporary_slot_command(&self.run_id);
        let exported = match export(&self.settings, &command).await {
            Err(error) if error.has_code("53400") => return Ok(None),
            exported => exported?,
        };
        let waiting = format!(
            "SELECT 1 FROM pg_catalog.pg_logical_slot_peek_binary_changes({}, {}, 1, 'proto_version', '1', 'publication_names', {}) LIMIT 1",
            literal(&self.settings.slot),
            literal(&text(&exported.1, 1)),
            publication::names(&self.settings, self.has_inserts)
        );
        if plan.loss.is_none()
            && !self.settings.events.anew.starts_in_chunks()
            && !self.queries.query(&waiting).await.is_ok_and(|rows| rows.is_empty())
        {
            let text = "a new snapshot has replaced changes that were still pending in the slot, so rows deleted by those changes remain in \
             topics and target tables: compare the target tables with the source";
            warn_of_all(survey, &self.settings, "replaced", text);
        }
        Ok(Some(exported))
    }

    /// The tables of the first snapshot, if it can go on in chunks after a crash.
    fn snapshot_plan(&self, survey: &Survey) -> Option<SnapshotPlan> {
        let settings = &self.settings;
        let has_chunks = self.server.version >= 140_000 && !self.server.is_standby && !settings.is_read_only;
        let table = |table: &Listed| (table.full_name(), survey.order(table, settings).to_vec());
        (has_chunks && settings.events.anew.is_on())
            .then(|| SnapshotPlan::new(survey.to_read(settings).into_iter().map(table).collect()))
    }

    /// Locks the tables as the open transaction sees them, and begins to copy the first.
    async fn open_snapshot(&mut self, start: Position) -> Result<(), TaskError> {
        let survey = Survey::read(&mut self.queries, &self.settings, self.server.version).await?;
        let plan = self.snapshot_plan(&survey);
        let (queries, settings) = (&mut self.queries, &self.settings);
        refuse_unreadable(&survey, settings)?;
        let types = catalog::read_types(queries).await?;
        let listed = survey.to_read(settings);
        let is_verification = settings.events.anew.is_verification;
        if is_verification {
            queries.query("COMMIT").await?;
            self.table_topics = survey
                .with_rows(settings)
                .map(|table| settings.events.topic(&table.schema, &table.name).to_string())
                .collect();
        } else {
            lock(queries, &survey, &listed, settings).await?;
        }

        let mut tables = VecDeque::new();
        for listed in listed {
            let relation = survey.relation(listed, settings);
            let source = match settings.snapshot_queries.get(&listed.full_name()) {
                Some(query) => format!("({}) AS chosen", query.trim().trim_end_matches(';')),
                None => match survey.order(listed, settings) {
                    key if key.is_empty() || plan.is_none() => listed.source(),
                    key => format!(
                        "{} ORDER BY {}",
                        listed.source(),
                        key.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", ")
                    ),
                },
            };
            let Some(table) = make_table(&relation, &listed.facts, &types, settings)? else { continue };

            let mut scan = None;
            if is_verification {
                report_missing_columns(listed, &relation, &table, settings);
                scan = match Scan::by_key(listed, &relation, &table, settings) {
                    None => Scan::by_pages(queries, listed, &relation, settings, self.server.version).await?,
                    scan => scan,
                };
            }
            tables.push_back((
                table,
                scan.unwrap_or_else(|| Scan::whole(copy_statement(&relation, &source), settings)),
            ));
        }
        self.watch.memory = self.watch.memory.restarted(&survey, settings);
        let mut snapshot = Snapshot::new(Arc::clone(settings), &self.run_id, start.clone());
        snapshot.plan = plan;
        let mut copying = Copying { snapshot, tables, start };
        copying.begin_table(queries, settings).await?;
        self.phase = Phase::Copying(Box::new(copying));
        Ok(())
    }
}

/// Creates a slot. Returns its connection, and the row with its position and the name of its snapshot.
async fn export(settings: &Settings, command: &str) -> Result<(Connection, Row), ConnectionError> {
    let mut maker = Connection::open(&settings.address).await?;
    let made = maker.query(command).await?.pop().unwrap_or_default();
    Ok((maker, made))
}

/// Keeps `ALTER TABLE` and `TRUNCATE` waiting until the snapshot ends: a table that was rewritten looks empty to an older snapshot.
/// Fails if one has come between the snapshot and the lock.
async fn lock(
    queries: &mut Connection,
    survey: &Survey,
    tables: &[&Listed],
    settings: &Settings,
) -> Result<(), TaskError> {
    // The role need not have rights on a table for which the user gives a query.
    let tables = tables.iter().filter(|table| !settings.snapshot_queries.contains_key(&table.full_name()));
    // Unlike LOCK TABLE, this also works for a role that may read only some columns.
    let locks: Vec<_> =
        tables.clone().map(|table| format!("SELECT FROM {} LIMIT 0", table.alone())).collect();
    queries.query(&locks.join("; ")).await.map_err(passing_if_altered)?;
    let ids: Vec<_> = tables
        .flat_map(|table| survey.leaves(table).into_iter().chain([*table]))
        .map(|table| table.id)
        .collect();
    // The tables of the catalogue are as old as the snapshot, and its functions see the present.
    let changed = format!(
        "SELECT c.relname FROM pg_catalog.pg_class c WHERE c.oid = ANY ({}) AND c.relkind = 'r' \
         AND (c.relfilenode IS DISTINCT FROM pg_catalog.pg_relation_filenode(c.oid) \
         OR c.relname::text IS DISTINCT FROM (pg_catalog.pg_identify_object_as_address('pg_catalog.pg_class'::regclass, c.oid, 0)).object_names[2])",
        catalog::oids(&ids)
    );
    match queries.query(&changed).await?.first() {
        Some(row) => Err(TaskError::retriable(format!(
            "the table {} was altered while the snapshot was starting",
            text(row, 0)
        ))),
        None => Ok(()),
    }
}

/// A table or column that was there a moment ago is no mistake of the user.
pub(super) fn passing_if_altered(error: ConnectionError) -> TaskError {
    if is_altered(&error) {
        return TaskError::retriable(format!("a table was altered while the connector started: {error}"));
    }
    error.into()
}

/// Adds an incident that concerns all captured tables.
fn warn_of_all(survey: &Survey, settings: &Settings, key: &str, text: &str) {
    let mut names: Vec<_> = survey.captured().map(Listed::full_name).collect();
    if names.len() > NAMED_MAX {
        let others = format!("and {} others", names.len() - NAMED_MAX);
        names.splice(NAMED_MAX.., [others]);
    }
    settings.warnings.incident(key, format!("{}: {text}", names.join(", ")));
}

/// The position and the transaction of a snapshot.
const fn snapshot_question(server: &ServerFacts) -> &'static str {
    if server.is_standby {
        "SELECT pg_catalog.pg_last_wal_replay_lsn(), NULL"
    } else {
        "SELECT pg_catalog.pg_current_wal_lsn(), pg_catalog.txid_snapshot_xmax(pg_catalog.txid_current_snapshot())"
    }
}
