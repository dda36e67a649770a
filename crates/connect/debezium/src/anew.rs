//! Tables that are copied anew, since their topics are no longer what they are: which wait for that, and how far one has come.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::Arc;

use ottla_connect_core::{
    Choice, ConfigKey, ConfigType, CopyMark, Importance, PIPELINE, Validator, Warnings, choices,
};
use ottla_connect_data::topics::Settings;
use serde_json::{Value as Json, json};

use crate::requests::PendingMigration;

choices! {
    /// `ottla.snapshot.anew`
    AnewMode {
        /// A warning names the table, and snapshots have no marks.
        "off" => Off,
        /// The table waits for `ottla connector snapshot`.
        "ask" => Ask,
        /// The connector copies it.
        "auto" => Auto,
    }
}

#[rustfmt::skip]
pub const MODE: ConfigKey = ConfigKey::new("ottla.snapshot.anew", ConfigType::String, "What happens when a table must be re-snapshotted because of a schema migration or a sink's request: auto starts the snapshot automatically, ask waits until you run ottla connector snapshot, and off only reports a warning. The new snapshot carries markers that make sinks replace their table.").with_default("off").valid_if(Validator::OneOfAnyCase(AnewMode::NAMES));
#[rustfmt::skip]
pub const SINKS_ONLY: ConfigKey = ConfigKey::new("ottla.snapshot.sinks.only", ConfigType::Boolean, "Whether automatic re-snapshots (ottla.snapshot.anew=auto) are limited to tables that a sink connector of this cluster writes. Other tables then wait until you run ottla connector snapshot.").with_default("false").importance(Importance::Low);
#[rustfmt::skip]
pub const PER_HOUR: ConfigKey = ConfigKey::new("ottla.snapshot.anew.per.hour", ConfigType::Int, "Maximum number of automatic re-snapshots of one table per hour. Long snapshots reduce this number, so that a table is being read for at most a tenth of the time.").with_default("10").valid_if(Validator::AtLeast(1)).importance(Importance::Low);

#[rustfmt::skip]
pub const INITIAL: ConfigKey = ConfigKey::new("ottla.snapshot.initial", ConfigType::String, "How the initial snapshot is taken: transaction reads all tables at one point in time before streaming starts, and blocks schema migrations meanwhile. chunks reads one table at a time in short queries while changes are streamed, and requires ottla.snapshot.anew.").with_default("transaction").valid_if(Validator::OneOfAnyCase(&["transaction", "chunks"]));
#[rustfmt::skip]
pub const CONNECTIONS: ConfigKey = ConfigKey::new("ottla.snapshot.connections", ConfigType::Int, "Number of additional database connections that read the chunks of a table in parallel during a snapshot. At most 16 are used.").with_default("0").valid_if(Validator::AtLeast(0)).importance(Importance::Low);
#[rustfmt::skip]
pub const RATE: ConfigKey = ConfigKey::new("ottla.snapshot.max.rows.per.second", ConfigType::Int, "Maximum number of rows per second that chunked snapshots and verifications read from the database. 0 means no limit.").with_default("0").valid_if(Validator::AtLeast(0));

#[rustfmt::skip]
pub const MIGRATIONS: ConfigKey = ConfigKey::new("ottla.migrations", ConfigType::String, "How sinks follow a renamed column, a dropped column or a dropped partition: snapshot re-snapshots the table, and in_place resends one row with the header __ottla.migration, which makes sinks alter their table. in_place requires ottla.snapshot.anew=auto and records with schemas, and does not work with transforms or column masks.").with_default("snapshot").valid_if(Validator::OneOfAnyCase(&["snapshot", "in_place"]));

const CONNECTIONS_MAX: usize = 16;

/// The runtime sets this for the task that takes the snapshots of `ottla connector verify`.
pub const VERIFICATION: &str = "ottla.snapshot.verification";

/// The cause of a copy after `ottla connector snapshot`.
pub(crate) const USER_ORDER: &str = "a user has asked for it";

/// The order of tables with fewer rows does not depend on their sizes.
const SMALL_ROWS: u64 = 10_000;

const HOUR_MS: i64 = 3_600_000;

/// A copy uses up so many times the time that it takes.
const TIME_FACTOR: i64 = 10;

/// Transforms that leave each row its record and its topic.
const ROW_TRANSFORMS: [&str; 11] = [
    "ExtractNewRecordState",
    "ExtractNewDocumentState",
    "Cast",
    "Flatten",
    "HoistField",
    "InsertField",
    "InsertHeader",
    "MaskField",
    "ReplaceField",
    "SetSchemaMetadata",
    "TimestampConverter",
];

/// When a connector copies tables anew.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AnewSettings {
    /// `Off` also if other settings are in the way.
    pub mode: AnewMode,
    /// The setting that is in the way.
    pub obstacle: Option<String>,
    per_hour: i64,
    /// See [`VERIFICATION`].
    pub is_verification: bool,
    has_initial_chunks: bool,
    /// See [`CONNECTIONS`].
    pub connections: usize,
    /// See [`RATE`].
    pub rows_per_second: Option<NonZeroUsize>,
    /// Whether a table without rows gets an event, of which sinks can make a table only if it has its schema.
    pub announces: bool,
    /// Whether the source is part of a pipeline, whose purpose the copies are.
    pub is_pipeline: bool,
    /// Whether the mode is `Auto`, and [`SINKS_ONLY`] limits it.
    pub is_for_sinks: bool,
    has_migrations: bool,
}

impl AnewSettings {
    /// Sinks read the settings of their source with this, too.
    pub fn read(settings: &Settings) -> Self {
        let text = |key: &str| settings.get(key).map_or("", |value| value.trim());
        let found = AnewMode::CHOICES.iter().find(|(name, _)| name.eq_ignore_ascii_case(text(MODE.name)));
        let mode = found.map_or(AnewMode::Off, |(_, mode)| *mode);
        let obstacle =
            settings.iter().find(|(key, value)| mode != AnewMode::Off && is_obstacle(key, value.trim()));
        Self {
            mode: if obstacle.is_some() { AnewMode::Off } else { mode },
            obstacle: obstacle.map(|(key, _)| key.clone()),
            is_verification: settings.contains_key(VERIFICATION),
            is_for_sinks: mode == AnewMode::Auto && text(SINKS_ONLY.name).eq_ignore_ascii_case("true"),
            is_pipeline: !text(PIPELINE).is_empty(),
            has_initial_chunks: text(INITIAL.name).eq_ignore_ascii_case("chunks"),
            connections: text(CONNECTIONS.name).parse().unwrap_or(0).min(CONNECTIONS_MAX),
            rows_per_second: text(RATE.name).parse().ok(),
            has_migrations: text(MIGRATIONS.name).eq_ignore_ascii_case("in_place")
                && has_schemas(settings)
                && !settings.iter().any(|(key, value)| changes_columns(key, value.trim())),
            per_hour: text(PER_HOUR.name).parse().unwrap_or(10).max(1),
            announces: has_schemas(settings)
                && text("transforms").is_empty()
                && text("skipped.operations") == "none",
        }
    }

    pub fn is_on(&self) -> bool {
        self.mode != AnewMode::Off
    }

    /// Whether the first snapshot is taken like all later ones.
    pub fn starts_in_chunks(&self) -> bool {
        self.has_initial_chunks && self.is_on()
    }

    /// Whether the connector may take a new snapshot of any table by itself.
    pub fn recovers(&self) -> bool {
        self.mode == AnewMode::Auto && !self.is_for_sinks
    }

    /// Whether a lost position starts new snapshots without `snapshot.mode=when_needed`.
    ///
    /// Only a pipeline exists for its copies alone. Consumers of another source may need each change, so its task fails.
    pub fn survives_lost_position(&self) -> bool {
        self.is_pipeline && self.recovers()
    }

    /// Whether sinks are told to repeat migrations. One that cannot do so requests a snapshot.
    pub fn migrates_in_place(&self) -> bool {
        self.has_migrations && self.recovers()
    }

    /// Reports such a loss. A pipeline needs no lasting warning, since its copies become equal again.
    pub fn report_loss(&self, cause: &str, warnings: &Warnings) {
        tracing::warn!(cause, "all tables will be re-snapshotted");
        if !self.is_pipeline {
            let text = format!(
                "{cause}. All tables will be re-snapshotted. This corrects the target table of each table that has its own topic, but not \
                 the change history in the topics"
            );
            warnings.incident("loss", text);
        }
    }

    /// Whether keys, columns and topics are those of a connector that copies its tables anew.
    pub fn is_wanted(&self) -> bool {
        self.is_on() || self.is_verification
    }

    const fn cost_ms(&self) -> i64 {
        HOUR_MS / if self.per_hour > 0 { self.per_hour } else { 1 }
    }
}

/// Whether the events of a source with these settings have their schemas.
pub fn has_schemas(settings: &Settings) -> bool {
    let text = |key: &str| settings.get(key).map_or("", |value| value.trim());
    !text("value.converter").is_empty()
        && !text("value.converter.schemas.enable").eq_ignore_ascii_case("false")
}

/// Whether a transform of these settings may send records to other topics, or leave them out.
pub fn moves_records(settings: &Settings) -> bool {
    settings.iter().any(|(key, value)| key.starts_with("transforms.") && is_obstacle(key, value.trim()))
}

/// Whether events may have other names or values for columns than their table, with this setting.
fn changes_columns(key: &str, value: &str) -> bool {
    let is_mask = key.starts_with("column.mask.") || key.starts_with("column.truncate.");
    let renames = key == "field.name.adjustment.mode" && !value.eq_ignore_ascii_case("none");
    !value.is_empty() && (is_mask || renames || key == "transforms")
}

/// Whether a snapshot would not be the whole of a topic with this setting, or would have rows that the user does not want.
fn is_obstacle(key: &str, value: &str) -> bool {
    match key {
        _ if value.is_empty() => false,
        "snapshot.mode" => {
            ["no_data", "never", "initial_only", "schema_only", "recovery", "schema_only_recovery"]
                .iter()
                .any(|mode| mode.eq_ignore_ascii_case(value))
        }
        "snapshot.include.collection.list"
        | "snapshot.select.statement.overrides"
        | "snapshot.collection.filter.overrides"
        | "cursor.pipeline" => true,
        "skipped.operations" => value != "none" && value != "t",
        "capture.mode" => !value.contains("update_full"),
        _ if key.starts_with("transforms.") && key.ends_with(".type") => {
            let class = value.rsplit('.').next().and_then(|class| class.split('$').next());
            !class.is_some_and(|class| ROW_TRANSFORMS.contains(&class))
        }
        _ => false,
    }
}

/// Why a table is copied anew.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Need {
    pub kind: NeedKind,
    /// What has happened, as a sentence that names the table.
    pub cause: String,
    /// See [`CopyMark::has_surplus`].
    pub has_surplus: bool,
    /// Whether the topic has never had the table's rows, so that they are no repetitions.
    pub(crate) is_first_read: bool,
    /// Whether an attempt at this first read has sent some rows. It is not known which.
    pub(crate) was_interrupted: bool,
}

/// The later ones outrank the earlier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NeedKind {
    /// The table had no rows. If it still has none, sinks get its columns.
    #[default]
    Announcement,
    /// Rows have changed without events, or a sink lacks some. It may happen again at any time, so a running copy goes on.
    Rows,
    /// The table has another form, which makes a running copy useless.
    Migration,
    /// A user asks, so no limit counts.
    Order,
}

const KINDS: [NeedKind; 4] = [NeedKind::Announcement, NeedKind::Rows, NeedKind::Migration, NeedKind::Order];

impl Need {
    pub fn new(kind: NeedKind, cause: impl Into<String>) -> Self {
        Self { kind, cause: cause.into(), ..Self::default() }
    }

    /// For a table whose rows the topic has never had.
    pub fn first_read(cause: impl Into<String>) -> Self {
        Self::new(NeedKind::Order, cause).with_first_read(true)
    }

    /// Whether it is part of the first snapshot. That has no cause, which keeps the offsets of large databases small.
    pub(crate) fn is_initial(&self) -> bool {
        self.kind == NeedKind::Order && self.cause.is_empty()
    }

    pub fn with_first_read(self, is_first_read: bool) -> Self {
        Self { is_first_read, ..self }
    }

    pub fn with_surplus(self, has_surplus: bool) -> Self {
        Self { has_surplus, ..self }
    }

    fn json(&self) -> Json {
        json!([self.kind as u8, self.cause, self.has_surplus, self.is_first_read, self.was_interrupted])
    }

    fn read(json: &Json) -> Option<Self> {
        let kind = *KINDS.get(usize::try_from(json[0].as_u64()?).ok()?)?;
        let cause = json[1].as_str()?.to_owned();
        // Release 8fb4b272 stored three fields. Its orders were those of users, and first reads.
        let is_first_read =
            json[3].as_bool().unwrap_or_else(|| kind == NeedKind::Order && cause != USER_ORDER);

        Some(Self {
            kind,
            cause,
            has_surplus: json[2] == true,
            is_first_read,
            was_interrupted: json[4] == true,
        })
    }
}

/// How far a copy is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The log must first reach the present, so that no event of the copy has the table's old form.
    Opening,
    Reading,
    /// All rows are sent. The next event with a row is the last one, or else a truncate.
    Closing,
}

const STAGES: [Stage; 3] = [Stage::Opening, Stage::Reading, Stage::Closing];

/// The copy that runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Running {
    pub(crate) table: String,
    pub(crate) need: Need,
    /// When it began, in milliseconds.
    pub(crate) id: i64,
    pub(crate) stage: Stage,
    pub(crate) has_first: bool,
    pub(crate) rows: u64,
    /// Whether its next row is read a second time, since no other event could carry the last mark.
    pub(crate) rereads_row: bool,
    /// Up to when its time counts against the limit.
    charged: i64,
}

/// The copies of all tables.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Copies {
    pub(crate) needed: BTreeMap<String, Need>,
    pub(crate) running: Option<Running>,
    /// For the limit: until when each table has used up its time. It may be an hour ahead.
    pub(crate) used: BTreeMap<String, i64>,
    /// For tables that were read in one statement: what that has seen, in the words of the database.
    pub(crate) seen: BTreeMap<String, String>,
    /// The same for reads whose rows counted as new, also outside a copy.
    pub(crate) ahead: BTreeMap<String, String>,
    /// The tables whose first read was stopped or has failed.
    pub(crate) incomplete: BTreeSet<String>,
    /// By table, the id of the last copy that has removed rows.
    pub(crate) since: BTreeMap<String, i64>,
    /// In the order in which they are sent.
    pub(crate) migrations: Vec<PendingMigration>,
    /// With [`SINKS_ONLY`]: the needed tables that a sink stores. This is not part of the offset.
    pub(crate) with_sinks: BTreeSet<String>,
    /// The database's estimates of the tables' rows. They are not part of the offset either.
    pub(crate) estimates: Arc<BTreeMap<String, u64>>,
}

impl Copies {
    /// Returns whether anything has changed.
    pub(crate) fn add(&mut self, table: &str, need: Need) -> bool {
        let known = self.needed.get(table);
        let has_surplus = need.has_surplus || known.is_some_and(|known| known.has_surplus);
        let is_first_read = need.is_first_read || known.is_some_and(|known| known.is_first_read);
        let was_interrupted = need.was_interrupted || known.is_some_and(|known| known.was_interrupted);
        let strongest = known.filter(|known| known.kind >= need.kind).cloned().unwrap_or(need);
        let merged = Need { has_surplus, is_first_read, was_interrupted, ..strongest };

        known != Some(&merged) && {
            self.needed.insert(table.to_owned(), merged);
            true
        }
    }

    /// For how many milliseconds the table must still wait; none if it waits for a user.
    pub(crate) fn wait(&self, table: &str, need: &Need, settings: &AnewSettings, now: i64) -> Option<i64> {
        match need.kind {
            NeedKind::Order | NeedKind::Announcement => Some(0),
            _ if settings.mode != AnewMode::Auto
                || settings.is_for_sinks && !need.is_first_read && !self.with_sinks.contains(table) =>
            {
                None
            }
            _ => {
                Some(self.used.get(table).map_or(0, |used| used + settings.cost_ms() - HOUR_MS - now).max(0))
            }
        }
    }

    /// Counts the time of the running copy against the limit.
    pub(crate) fn charge(&mut self, now: i64) {
        if let Some(running) = &mut self.running
            && let Some(used) = self.used.get_mut(&running.table)
        {
            // The time in which the connector stood still cost the database nothing.
            *used += (now - running.charged).clamp(0, 10_000) * TIME_FACTOR;
            running.charged = now;
        }
    }

    /// Begins the most urgent copy that may begin, and returns its table.
    pub(crate) fn begin(&mut self, settings: &AnewSettings, now: i64) -> Option<String> {
        let due = self.needed.iter().filter(|(table, need)| self.wait(table, need, settings, now) == Some(0));
        // Small tables must not wait for a large one.
        let size =
            |table: &String| self.estimates.get(table).map_or(0, |rows| (rows / SMALL_ROWS + 1).ilog2());
        let table = due
            .min_by_key(|(table, need)| (size(table), self.used.get(*table), std::cmp::Reverse(need.kind)))?
            .0
            .clone();
        let need = self.needed.remove(&table)?;
        self.used.retain(|_, used| *used > now);
        if matches!(need.kind, NeedKind::Rows | NeedKind::Migration) {
            *self.used.entry(table.clone()).or_insert(now) += settings.cost_ms();
        }
        let stage = Stage::Opening;
        self.running = Some(Running {
            table: table.clone(),
            need,
            id: now,
            stage,
            has_first: false,
            rows: 0,
            rereads_row: false,
            charged: now,
        });
        Some(table)
    }

    /// None if there is nothing to store.
    pub(crate) fn json(&self) -> Option<Json> {
        let needed: serde_json::Map<_, _> =
            self.needed.iter().map(|(table, need)| (table.clone(), need.json())).collect();
        let running =
            self.running.as_ref().map(|Running { table, need, id, stage, has_first, rows, .. }| {
                json!([table, need.json(), id, *stage as u8, has_first, rows])
            });
        (*self != Self { estimates: Arc::clone(&self.estimates), ..Self::default() }).then(|| {
            let mut json = json!({"needed": needed, "running": running, "used": self.used, "seen": self.seen, "ahead": self.ahead, "incomplete": self.incomplete, "since": self.since});
            if !self.migrations.is_empty() {
                json["migrations"] = self.migrations.iter().map(PendingMigration::json).collect();
            }
            json
        })
    }

    pub(crate) fn read(json: &Json) -> Self {
        let needed = json["needed"].as_object().into_iter().flatten();
        let running = |json: &Json| {
            Some(Running {
                table: json[0].as_str()?.to_owned(),
                need: Need::read(&json[1])?,
                id: json[2].as_i64()?,
                stage: *STAGES.get(usize::try_from(json[3].as_u64()?).ok()?)?,
                has_first: json[4] == true,
                rows: json[5].as_u64()?,
                rereads_row: false,
                charged: json[2].as_i64()?,
            })
        };
        Self {
            needed: needed.filter_map(|(table, need)| Some((table.clone(), Need::read(need)?))).collect(),
            running: running(&json["running"]),
            used: serde_json::from_value(json["used"].clone()).unwrap_or_default(),
            seen: serde_json::from_value(json["seen"].clone()).unwrap_or_default(),
            ahead: serde_json::from_value(json["ahead"].clone()).unwrap_or_default(),
            incomplete: serde_json::from_value(json["incomplete"].clone()).unwrap_or_default(),
            since: serde_json::from_value(json["since"].clone()).unwrap_or_default(),
            migrations: json["migrations"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(PendingMigration::read)
                .collect(),
            ..Self::default()
        }
    }
}

impl Running {
    /// The mark of the table's next event. A deletion neither begins nor ends a copy, since transforms may drop it.
    pub(crate) fn mark(&mut self, has_row: bool) -> Option<CopyMark> {
        if self.stage == Stage::Opening || !self.has_first && !has_row {
            return None;
        }
        Some(CopyMark {
            id: self.id,
            is_first: !std::mem::replace(&mut self.has_first, true),
            is_last: has_row && self.stage == Stage::Closing,
            has_surplus: self.need.has_surplus,
            ..CopyMark::default()
        })
    }

    /// Whether the topic has had the row that the copy reads next.
    pub(crate) fn repeats_row(&self) -> bool {
        !self.need.is_first_read || self.rereads_row
    }

    /// Whether the topic may have had some of the copy's rows, and it is unknown which.
    pub(crate) fn overlaps(&self) -> bool {
        self.need.is_first_read && (self.need.was_interrupted || self.need.has_surplus)
    }
}

#[cfg(test)]
pub(crate) fn test_settings(more: &[(&str, &str)]) -> AnewSettings {
    let all = [(MODE.name, "auto")].into_iter().chain(more.iter().copied());
    AnewSettings::read(&all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begins(copies: &mut Copies, settings: &AnewSettings, kind: NeedKind, now: i64) -> bool {
        copies.add("t", Need::new(kind, "t was altered"));
        copies.begin(settings, now).is_some()
    }

    #[test]
    fn ten_copies_in_an_hour() {
        let (mut copies, settings) = (Copies::default(), test_settings(&[]));
        assert_eq!((0..20).filter(|_| begins(&mut copies, &settings, NeedKind::Rows, 1)).count(), 10);
        assert!(!begins(&mut copies, &settings, NeedKind::Migration, 360_000));
        assert!(begins(&mut copies, &settings, NeedKind::Migration, 360_001));
        assert!(begins(&mut copies, &settings, NeedKind::Order, 360_001));
        assert_eq!(Copies::read(&copies.json().unwrap()), copies);
    }

    #[test]
    fn long_copy_counts_ten_times() {
        let (mut copies, settings) = (Copies::default(), test_settings(&[]));
        assert!(begins(&mut copies, &settings, NeedKind::Rows, 0));
        (1..=600).for_each(|second| copies.charge(second * 1000));
        assert!(!begins(&mut copies, &settings, NeedKind::Rows, 3_000_000));
        assert!(begins(&mut copies, &settings, NeedKind::Rows, 3_120_000));
    }

    #[test]
    fn ask_waits_for_an_order() {
        let (mut copies, settings) = (Copies::default(), test_settings(&[(MODE.name, "ask")]));
        copies.add("t", Need::new(NeedKind::Migration, "").with_surplus(true));
        assert_eq!(copies.begin(&settings, 1), None);
        assert!(begins(&mut copies, &settings, NeedKind::Order, 1));
        assert!(copies.running.unwrap().need.has_surplus);
    }

    #[test]
    fn first_read_that_an_earlier_release_has_stored_stays_one() {
        let stored = [
            json!([3, "t is captured only from now on", false]),
            json!([3, USER_ORDER, false]),
            json!([2, "t was altered", false]),
        ];
        assert_eq!(stored.map(|need| Need::read(&need).unwrap().is_first_read), [true, false, false]);
    }

    #[test]
    fn settings_in_the_way() {
        let obstacle = |key, value| test_settings(&[(key, value)]).obstacle;
        assert_eq!(
            obstacle("transforms.a.type", "org.apache.kafka.connect.transforms.MaskField$Value"),
            None
        );
        assert_eq!(obstacle("skipped.operations", "none"), None);
        for (key, value) in [
            ("transforms.a.type", "io.debezium.transforms.ByLogicalTableRouter"),
            ("snapshot.mode", "no_data"),
            ("snapshot.mode", "schema_only"),
            ("skipped.operations", "d"),
            ("capture.mode", "change_streams"),
        ] {
            assert_eq!(obstacle(key, value).as_deref(), Some(key));
            assert!(!test_settings(&[(key, value)]).is_on());
        }
    }

    #[test]
    fn migrations_need_the_columns_of_the_table() {
        let migrates = |more| {
            test_settings(&[(MIGRATIONS.name, "in_place"), ("value.converter", "Avro"), more])
                .migrates_in_place()
        };

        assert!(migrates(("field.name.adjustment.mode", "none")));
        for obstacle in [
            ("column.mask.with.3.chars", "public.t.a"),
            ("field.name.adjustment.mode", "avro"),
            ("transforms", "unwrap"),
            (MODE.name, "ask"),
        ] {
            assert!(!migrates(obstacle), "{obstacle:?}");
        }
    }
}
