//! The task that writes whole rows: all of them once, and then those that events name.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{KeyValues, Source, TaskContext, TaskError, Warnings, Work, choices};
use ottla_connect_data::{Record, Schema, SchemaAndValue, SourceOffset, SourceRecord};
use ottla_debezium::clock;
use ottla_http::percent;
use tokio::time::Instant;

use super::backlog::{Backlog, Change, Operation, Scope};
use super::events::IDLE;
use super::keys;
use super::object::{Object, Page, is_name};
use super::org::{CHANNEL_REMEDY, Failure, Org, OrgSettings};
use super::position::{self, Load, Position};
use super::subscriptions::{Delivery, Event, REPORT, Subscriptions};

/// Events count from so long before a load, since the clocks of Salesforce and of this machine differ.
const CLOCK_MARGIN_MS: i64 = 15 * 60_000;

/// After so long the fields are asked for again. A field that the user may newly read changes no schema of events.
const DESCRIPTION_LIFE: Duration = Duration::from_secs(3600);

/// After so many queries the task asks how many requests the org has left.
const QUERIES_PER_LOOK: u32 = 100;
/// How long it waits if they are too few.
const LIMIT_PAUSE: Duration = Duration::from_secs(600);

const STALE_ROWS: &str = "deleted rows that are no longer in the recycle bin remain in the topic";

choices! {
    /// `snapshot.mode`
    LoadMode {
        /// At the first start.
        "initial" => Initial,
        /// Also after events are lost.
        "when_needed" => WhenNeeded,
        /// Not at the first start.
        "no_data" => Never,
    }
}

pub(super) struct RowSource {
    org: Org,
    settings: RowSettings,
    /// In the order of the subscriptions.
    tables: Vec<Table>,
    subscriptions: Subscriptions,
    partition: Arc<SourceOffset>,
    /// The last offset that the runtime has.
    offset: SourceOffset,
    queries: u32,
    start: Instant,
    warnings: Warnings,
}

struct RowSettings {
    names: Vec<String>,
    prefix: String,
    /// Such as `/services/data/v62.0`.
    root: String,
    mode: LoadMode,
    has_tombstones: bool,
    interval: Duration,
    percent_max: u64,
}

struct Table {
    object: Object,
    channel: String,
    /// When the object is to be described again.
    described_until: Instant,
    /// That of the last event.
    event_schema: Option<Arc<Schema>>,
    backlog: Backlog,
    /// The rows of all events up to here are written.
    position: Position,
    load: Option<Load>,
}

impl RowSettings {
    fn read(values: &KeyValues<'_>) -> Result<Self, TaskError> {
        let names: Vec<_> = values.list("sobject.names").map(str::to_owned).collect();
        if names.is_empty() || !names.iter().all(|name| is_name(name)) {
            return Err(TaskError::Stop(
                "sobject.names expects comma-separated API names, such as Account,Invoice__c".to_owned(),
            ));
        }
        Ok(Self {
            names,
            prefix: values.text("topic.prefix").to_owned(),
            root: format!("/services/data/v{}", values.text("salesforce.version")),
            mode: values.choice("snapshot.mode"),
            has_tombstones: values.is_true("tombstones.on.delete"),
            interval: Duration::from_millis(values.number("ottla.salesforce.query.interval.ms")),
            percent_max: values.number("ottla.salesforce.api.percent.max"),
        })
    }
}

impl RowSource {
    pub(super) async fn start(context: &TaskContext) -> Result<Self, TaskError> {
        let (org, settings) = {
            let values = KeyValues::new(keys::ROWS.keys, &context.settings)?;
            (OrgSettings::read(&values)?, RowSettings::read(&values)?)
        };
        let org = Org::log_in(org).await?;
        let mut source = Self {
            offset: position::stored(&context.offsets, org.id())?,
            partition: Arc::new(position::partition(org.id())),
            org,
            settings,
            tables: Vec::new(),
            subscriptions: Subscriptions::default(),
            queries: 0,
            start: Instant::now(),
            warnings: context.warnings.clone(),
        };
        // Before any event is delivered: those count against another limit, and would come again at each start.
        source.check_limit().await?;
        source.queries = 1;
        let mut left_out = Vec::new();
        for name in source.settings.names.clone() {
            left_out.extend(source.add(&name).await?.map(|cause| (name, cause)));
        }
        for (name, cause) in left_out {
            if source.tables.is_empty() {
                return Err(TaskError::retriable(cause));
            }
            let text = format!(
                "{name} is skipped, while the other objects are still read: {cause}; then restart the connector"
            );
            source.warnings.condition(format!("channel:{name}"), text);
        }
        Ok(source)
    }

    /// Returns the cause if the object has no change events.
    async fn add(&mut self, name: &str) -> Result<Option<String>, TaskError> {
        let object = self.describe(name).await.map_err(|Failure { code, error }| match error {
            TaskError::Again { cause, .. } if code == "NOT_FOUND" => TaskError::Stop(cause),
            error => error,
        })?;
        let channel = object.channel();
        if self.tables.iter().any(|table| table.channel == channel) {
            return Ok(None);
        }
        let stored = Position::read(&self.offset, &channel)?;
        match self.org.check_channel(&channel).await {
            // An object that was read before would lose its position, and so its deletions.
            Err(TaskError::Again { cause, .. } | TaskError::Stop(cause))
                if stored.is_none() && cause.contains(CHANNEL_REMEDY) =>
            {
                return Ok(Some(cause));
            }
            checked => checked?,
        }
        let (position, load) = match stored {
            Some(position) => (position, Load::read(&self.offset, &channel)),
            None => (before_now(), (self.settings.mode != LoadMode::Never).then(Load::default)),
        };
        self.subscriptions.add(channel.clone(), position.clone());
        let (described_until, backlog) = (Instant::now() + DESCRIPTION_LIFE, Backlog::default());
        self.tables.push(Table {
            object,
            channel,
            described_until,
            event_schema: None,
            backlog,
            position,
            load,
        });
        Ok(None)
    }

    /// Changes go first. While there is a load, one look at the channels comes before each of its pages.
    async fn read(&mut self) -> Result<Vec<Record>, TaskError> {
        let is_busy =
            self.tables.iter().any(|table| table.load.is_some()) || self.current_offset() != self.offset;
        let until = Instant::now() + if is_busy { Duration::ZERO } else { IDLE };
        let mut has_waited = false;
        loop {
            let due = |(place, table): (usize, &Table)| Some((self.start + table.backlog.due()?, place));
            let first = self.tables.iter().enumerate().filter_map(due).min();
            if let Some((_, place)) = first.filter(|(due, _)| *due <= Instant::now()) {
                return self.fetch_changes(place).await;
            }
            if has_waited {
                break;
            }
            match self
                .subscriptions
                .next(&mut self.org, first.map_or(until, |(due, _)| due.min(until)))
                .await?
            {
                Some((place, Delivery::Events(events))) => self.handle_events(place, &events)?,
                Some((place, Delivery::Gap(cause))) => self.handle_gap(place, &cause)?,
                None => {}
            }
            has_waited = Instant::now() >= until;
        }
        match self.tables.iter().position(|table| table.load.is_some()) {
            Some(place) => self.fetch_load(place).await,
            None => Ok(Vec::new()),
        }
    }

    fn handle_events(&mut self, place: usize, events: &[Event]) -> Result<(), TaskError> {
        let table = &mut self.tables[place];
        for Event { fields, .. } in events {
            if table.event_schema.replace(Arc::clone(fields.schema())).as_ref() != Some(fields.schema()) {
                table.described_until = Instant::now();
            }
            let name = &table.object.name;
            let scope = table.backlog.handle_event(fields);
            match scope.map_err(|problem| TaskError::Stop(format!("{}: {problem}; {REPORT}", table.channel)))? {
                Scope::Named => continue,
                Scope::All => {}
                Scope::Unknown => self.warnings.incident(
                    format!("overflow:{name}"),
                    format!("{name} is read again, since one transaction had more changes than Salesforce reports; {STALE_ROWS}"),
                ),
            }
            (table.load, table.described_until) = (Some(Load::AGAIN), Instant::now());
        }
        self.advance(place);
        Ok(())
    }

    fn handle_gap(&mut self, place: usize, cause: &str) -> Result<(), TaskError> {
        if self.settings.mode != LoadMode::WhenNeeded {
            return Err(TaskError::Stop(format!(
                "{cause}: set snapshot.mode=when_needed to read all rows again"
            )));
        }
        let table = &mut self.tables[place];
        let name = &table.object.name;
        self.warnings.incident(format!("gap:{name}"), format!("{cause}: {name} is read again; {STALE_ROWS}"));
        table.load = Some(Load::AGAIN);
        self.subscriptions.seek(place, before_now());
        self.advance(place);
        Ok(())
    }

    fn advance(&mut self, place: usize) {
        let table = &mut self.tables[place];
        if table.backlog.is_empty() {
            table.position.clone_from(self.subscriptions.position(place));
        }
    }

    /// An error ends the task, so nothing that is taken from the backlog is lost: the stored position is before it.
    async fn fetch_changes(&mut self, place: usize) -> Result<Vec<Record>, TaskError> {
        let changes = self.tables[place].backlog.take(self.start.elapsed() + self.settings.interval);
        let wanted = changes.iter().filter(|(_, change)| change.operation != Operation::Delete);
        let ids: Vec<&str> = wanted.map(|(id, _)| &**id).collect();
        let mut rows = HashMap::new();
        if !ids.is_empty() {
            let mut page = self.query(place, |object| object.query_of_ids(&ids)).await?;
            loop {
                rows.extend(
                    page.rows.into_iter().filter(|row| !row.is_deleted).map(|row| (row.id.clone(), row)),
                );
                let Some(next) = page.next else { break };
                page = self.page(place, &next).await?;
            }
        }
        let (object, now, mut records) = (&self.tables[place].object, clock::now(), Vec::new());
        for (id, change) in changes {
            match rows.remove(&id) {
                Some(row) => records.push(object.written(row, change, now)),
                None => self.push_deletion(&mut records, object.deleted(&id, change.time, now)),
            }
        }
        self.advance(place);
        Ok(records)
    }

    async fn fetch_load(&mut self, place: usize) -> Result<Vec<Record>, TaskError> {
        let load = self.tables[place].load.clone().unwrap_or_default();
        let Page { rows, next } = self.query(place, |object| object.query_of_load(&load).0).await?;
        let table = &mut self.tables[place];
        // The rest of a long answer is asked for anew: a cursor's rows may be older than changes that are written meanwhile.
        let has_more = next.is_some() || rows.len() >= table.object.query_of_load(&load).1;
        let after = rows.last().map_or(&load.after, |last| &last.id).clone();
        table.load = has_more.then_some(Load { after, ..load });
        let (object, now, mut records) = (&self.tables[place].object, clock::now(), Vec::new());
        for row in rows {
            if !row.is_deleted {
                records.push(object.written(row, Change { operation: Operation::Read, time: None }, now));
            } else if load.is_repeated {
                self.push_deletion(&mut records, object.deleted(&row.id, None, now));
            }
        }
        Ok(records)
    }

    fn push_deletion(&self, records: &mut Vec<Record>, event: Record) {
        let tombstone =
            self.settings.has_tombstones.then(|| Record { value: SchemaAndValue::null(), ..event.clone() });
        records.extend([event].into_iter().chain(tombstone));
    }

    /// The first page of a query, with archived and deleted rows.
    async fn query(&mut self, place: usize, text: impl Fn(&Object) -> String) -> Result<Page, TaskError> {
        if self.queries.is_multiple_of(QUERIES_PER_LOOK) {
            self.check_limit().await?;
        }
        self.queries = self.queries.wrapping_add(1);
        let mut is_outdated = self.tables[place].described_until <= Instant::now();
        loop {
            if is_outdated {
                let object = self.describe(&self.tables[place].object.name.clone()).await?;
                let table = &mut self.tables[place];
                (table.object, table.described_until) = (object, Instant::now() + DESCRIPTION_LIFE);
            }
            let path = format!(
                "{}/queryAll?q={}",
                self.settings.root,
                percent::encode(&text(&self.tables[place].object))
            );
            match self.page(place, &path).await {
                // A field was dropped.
                Err(failure) if failure.code == "INVALID_FIELD" && !is_outdated => is_outdated = true,
                page => return Ok(page?),
            }
        }
    }

    async fn page(&mut self, place: usize, path: &str) -> Result<Page, Failure> {
        let object = &self.tables[place].object;
        let what = format!("the query of {}", object.name);
        let answer = self.org.get(&what, path).await?;
        // If a field has a new type, the next start knows it.
        Ok(object.page(&answer).map_err(|problem| {
            TaskError::retriable(format!("the response to {what} cannot be read: {problem}"))
        })?)
    }

    async fn describe(&mut self, name: &str) -> Result<Object, Failure> {
        let what = format!("the description of {name}");
        let answer = self.org.get(&what, &format!("{}/sobjects/{name}/describe", self.settings.root)).await?;
        let object = Object::described(&answer, &self.settings.prefix, self.org.id());
        Ok(object.map_err(|problem| TaskError::retriable(format!("{what} cannot be read: {problem}")))?)
    }

    /// When an org has used up its requests, Salesforce refuses those of all its programs.
    async fn check_limit(&mut self) -> Result<(), TaskError> {
        let Ok(answer) = self.org.get("the limits", &format!("{}/limits", self.settings.root)).await else {
            // If more than a permission is missing, the query says so.
            let text = "the task cannot read the org's daily API request usage, and may exhaust the limit: grant the user the permission \
                View Setup and Configuration";
            self.warnings.condition("limits", text);
            return Ok(());
        };
        self.warnings.end_condition("limits");
        match exceeded(&answer, self.settings.percent_max) {
            Some(cause) => Err(TaskError::Again { cause, after: LIMIT_PAUSE }),
            None => Ok(()),
        }
    }

    fn current_offset(&self) -> SourceOffset {
        let mut offset = SourceOffset::default();
        for Table { channel, position, load, .. } in &self.tables {
            position.write(channel, &mut offset);
            load.iter().for_each(|load| load.write(channel, &mut offset));
        }
        offset
    }
}

impl Source for RowSource {
    fn next(&mut self, _room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(async {
            let records = self.read().await?;
            if !records.is_empty() {
                self.offset = self.current_offset();
            }
            let offset = Arc::new(self.offset.clone());
            let placed = |record| SourceRecord {
                record,
                source_partition: Arc::clone(&self.partition),
                source_offset: Arc::clone(&offset),
            };
            Ok(records.into_iter().map(placed).collect())
        })
    }

    fn committed(&mut self, _offset: &SourceOffset) {}

    fn idle_offset(&mut self) -> Option<SourceOffset> {
        let offset = self.current_offset();
        (std::mem::replace(&mut self.offset, offset.clone()) != offset).then_some(offset)
    }

    fn idle_partition(&self) -> Option<SourceOffset> {
        Some((*self.partition).clone())
    }

    fn pause(&mut self) {
        self.subscriptions.close();
    }

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// From where events count for a load that begins now.
fn before_now() -> Position {
    Position::since(clock::now().millis() - CLOCK_MARGIN_MS)
}

/// Why the task must wait, by the answer about an org's limits.
fn exceeded(limits: &[u8], percent_max: u64) -> Option<String> {
    let limits: serde_json::Value = serde_json::from_slice(limits).ok()?;
    let requests = &limits["DailyApiRequests"];
    let (all, left) = (requests["Max"].as_u64()?, requests["Remaining"].as_i64()?);
    let used = all.saturating_add_signed(left.saturating_neg());
    (used.saturating_mul(100) >= all.saturating_mul(percent_max)).then(|| {
        format!(
            "the org has used {used} of its {all} daily API requests, and the task pauses above {percent_max} %: raise \
             ottla.salesforce.api.percent.max or ottla.salesforce.query.interval.ms"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_leaves_a_share_of_the_requests() {
        let limits = |left: i64| format!(r#"{{"DailyApiRequests": {{"Max": 1000, "Remaining": {left}}}}}"#);
        assert_eq!(exceeded(limits(101).as_bytes(), 90), None);
        assert!(exceeded(limits(100).as_bytes(), 90).unwrap().contains("900 of its 1000"));
        assert!(exceeded(limits(-5).as_bytes(), 100).unwrap().contains("1005 of its 1000"));
    }
}
