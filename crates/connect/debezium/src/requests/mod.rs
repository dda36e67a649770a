//! The tables that users want to be read again, and how far that has come. Each offset has it, so that it survives a crash.

mod copies;
mod first;
mod migrations;
mod novelty;

use std::collections::{BTreeMap, HashSet, VecDeque};

use bytestring::ByteString;
use ottla_connect_data::{SourceOffset, Value};
use serde_json::{Value as Json, json};

use self::first::FirstSnapshot;
pub use self::first::SnapshotPlan;
pub use self::migrations::PendingMigration;
use self::novelty::Novelty;
pub use self::novelty::RowMarker;
use super::EventSettings;
use super::anew::{Copies, Need, NeedKind, Stage, USER_ORDER};
use super::filter::Patterns;
use super::signal::{RawSignal, Signal, SnapshotOrder};

/// What is still to be read.
///
/// The names of the tables are stored as Debezium stores them, so that a connector can move to Java and back. Debezium stores its
/// position within the first table as serialized Java objects, which we neither write nor trust: after a move, the connector reads
/// that table from its start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Requests {
    /// The signal that asked last.
    id: ByteString,
    tables: VecDeque<RequestedTable>,
    /// How far the first table is read.
    progress: Option<TableProgress>,
    is_paused: bool,
    /// If one of them runs, its table is the first.
    copies: Copies,
    first: Option<FirstSnapshot>,
    /// Names in the last signal that have no effect, each with the cause. [`signal_problems`] reads them.
    problems: BTreeMap<String, String>,
    /// The next record of the signal topic.
    next_signal: Option<i64>,
    /// The fields of offsets, which seldom change.
    fields: Vec<(ByteString, Value)>,
}

/// A table that a user wants to be read again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RequestedTable {
    /// As the lists name it, such as `public.orders`.
    pub name: ByteString,
    /// Which rows: a condition, or a query in place of the table.
    pub(crate) filter: Option<ByteString>,
    /// Whether changes wait until the table is read.
    pub is_blocking: bool,
    /// Whether its topic has had the rows. A copy ignores this.
    pub(crate) novelty: Novelty,
    /// Whether its topic lacks rows until it is read.
    pub(crate) is_first_read: bool,
}

/// How far a table is read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableProgress {
    /// The key of the last row that was sent; none before the first.
    pub last: Option<Vec<ByteString>>,
    /// The greatest key when reading began. Rows behind it are new, and the log has them. Empty if there is no such bound.
    pub maximum: Vec<ByteString>,
}

/// The fields of Debezium's offsets.
const TABLES: &str = "incremental_snapshot_collections";
const SIGNAL_ID: &str = "incremental_snapshot_correlation_id";
/// Our own, which Debezium ignores.
const PROGRESS: &str = "ottla.snapshot";
const NEXT_SIGNAL: &str = "ottla.signal";
const COPIES: &str = "ottla.anew";
const PROBLEMS: &str = "ottla.signal.problems";

/// The fields of a table in [`TABLES`].
const NAME: &str = "incremental_snapshot_collections_id";
const FILTER: &str = "incremental_snapshot_collections_additional_condition";
const SURROGATE: &str = "incremental_snapshot_collections_surrogate_key";
const BLOCKING: &str = "ottla.blocking";
const NOVELTY: &str = "ottla.rows";
const FIRST_READ: &str = "ottla.first";

impl Requests {
    /// Reads what a stored offset says.
    pub fn read(offset: &SourceOffset) -> Self {
        let text = |name| offset.get(name).and_then(Value::as_str);
        let json =
            |name| text(name).and_then(|text| serde_json::from_str::<Json>(text).ok()).unwrap_or_default();
        let (tables, progress) = (json(TABLES), json(PROGRESS));
        let table = |table: &Json| {
            let filter = table[FILTER].as_str().filter(|filter| !filter.trim().is_empty());
            let is_blocking = table[BLOCKING] == "true";
            Some(RequestedTable {
                name: table[NAME].as_str()?.into(),
                filter: filter.map(Into::into),
                is_blocking,
                novelty: Novelty::read(table[NOVELTY].as_str()),
                is_first_read: table[FIRST_READ] == "true",
            })
        };
        let place = |name: &str| {
            let texts = progress[name].as_array()?.iter().map(|text| text.as_str().map(Into::into));
            texts.collect::<Option<Vec<ByteString>>>()
        };
        let mut requests = Self {
            id: text(SIGNAL_ID).unwrap_or_default().into(),
            tables: tables.as_array().into_iter().flatten().filter_map(table).collect(),
            progress: place("maximum").map(|maximum| TableProgress { last: place("last"), maximum }),
            is_paused: progress["paused"] == true,
            copies: Copies::read(&json(COPIES)),
            first: FirstSnapshot::read(&progress["first"]),
            problems: serde_json::from_value(json(PROBLEMS)).unwrap_or_default(),
            next_signal: offset.get(NEXT_SIGNAL).and_then(Value::as_i64),
            fields: Vec::new(),
        };
        // A user may have edited the offset.
        let front = requests.tables.front().map(|table| &*table.name);
        requests.copies.running.take_if(|running| Some(&*running.table) != front);
        requests.render();
        requests
    }

    /// Adds the fields to an offset.
    pub fn write(&self, fields: &mut Vec<(ByteString, Value)>) {
        fields.extend(self.fields.iter().cloned());
    }

    /// Does what a signal asks. `captured` are the names of all tables whose changes have events. A wrong signal has no
    /// effect besides a warning.
    pub fn handle(&mut self, signal: &RawSignal, captured: &[String], events: &EventSettings) {
        let (id, kind) = (&signal.id, &signal.kind);
        // Debezium writes such rows for itself.
        if kind.starts_with("snapshot-window-") {
            return;
        }
        match signal.read() {
            Ok(understood) => {
                self.follow(id, understood, captured, events);
                tracing::info!(id, kind, "signal accepted");
                for (name, problem) in &self.problems {
                    tracing::warn!(id, kind, name, "a name in a signal is ignored: {problem}");
                }
            }
            Err(problem) => tracing::warn!(id, kind, "a signal is ignored: {problem}"),
        }
    }

    fn follow(&mut self, id: &str, signal: Signal, captured: &[String], events: &EventSettings) {
        // A user may still wait for the answer to the signal before.
        if !matches!(signal, Signal::Copy(..)) {
            self.problems.clear();
        }
        match signal {
            Signal::Execute(order) => self.add(id, &order, captured, events),
            Signal::Copy(topic, cause) => {
                let reader = if id.is_empty() { "SQL".to_owned() } else { format!("the sink {id}") };
                let is_meant = |table: &&String| events.anew.is_on() && events.topic_of(table) == topic;
                for table in captured.iter().filter(is_meant) {
                    // The sink will meet the start of a copy that has not sent anything yet.
                    let running = self.copies.running.as_ref().filter(|_| !self.is_announcement());
                    if !running.is_some_and(|running| running.table == *table && !running.has_first) {
                        self.need(
                            table,
                            Need::new(
                                NeedKind::Rows,
                                format!("{reader} requires a full snapshot of {table}: {cause}"),
                            ),
                        );
                    }
                }
            }
            Signal::Stop(names) if names.is_empty() => self.abandon(|requests| {
                requests.copies.needed.retain(|_, need| need.kind != NeedKind::Order);
                requests.remove(|table| !table.is_blocking);
            }),
            Signal::Stop(names) => {
                let read = self.tables.iter().map(|table| table.name.to_string());
                let waiting: Vec<_> = read.chain(self.copies.needed.keys().cloned()).collect();
                let mut stopped = Vec::new();
                for name in &names {
                    match find(name, &waiting) {
                        Ok(found) => stopped.extend(found),
                        Err(problem) => _ = self.problems.insert(name.clone(), problem),
                    }
                }
                self.abandon(|requests| {
                    requests.copies.needed.retain(|table, _| !stopped.contains(&table));
                    requests.remove(|table| {
                        !table.is_blocking && stopped.iter().any(|name| **name == *table.name)
                    });
                });
            }
            Signal::Pause => self.is_paused = true,
            Signal::Resume => self.is_paused = false,
            Signal::Log(message) => tracing::info!("{message}"),
        }
        self.render();
    }

    /// Adds the tables that an order names. A name that matches none does not keep the others from being read.
    fn add(&mut self, id: &str, order: &SnapshotOrder, captured: &[String], events: &EventSettings) {
        let mut added: Vec<RequestedTable> = Vec::new();
        for pattern in &order.tables {
            match requested(pattern, order, captured) {
                Ok(tables) => added.extend(tables),
                Err(problem) => _ = self.problems.insert(pattern.clone(), problem),
            }
        }
        let mut names = HashSet::new();
        added.retain(|table| names.insert(table.name.clone()));
        for table in added.iter().filter(|table| table.filter.is_none() && !events.anew.is_on()) {
            self.copies.needed.remove(&*table.name);
        }
        let is_copy = |table: &mut RequestedTable| {
            let is_whole = events.anew.is_on() && table.filter.is_none();
            is_whole && events.has_own_topic(&table.name, captured.iter().map(String::as_str))
        };
        for table in added.extract_if(.., is_copy) {
            self.need(&table.name, Need::new(NeedKind::Order, USER_ORDER));
        }
        for table in &mut added {
            // Only a connector that copies its tables makes sure that their topics get all rows.
            let is_complete =
                events.anew.is_on() && events.has_own_topic(&table.name, captured.iter().map(String::as_str));
            table.novelty = self.requested_novelty(table, is_complete);
        }
        if !added.is_empty() {
            self.id = id.into();
            self.tables.extend(added);
        }
    }

    /// Adds a table that the connector itself must read, unless it waits already.
    pub fn request(&mut self, name: &str, is_blocking: bool) {
        // The topic may have had inserts before the connector has noticed the table.
        let table =
            RequestedTable { is_blocking, novelty: Novelty::Unknown, ..RequestedTable::first_read(name) };
        if !self.tables.iter().skip(1).any(|waiting| *waiting == table) {
            self.tables.push_back(table);
            self.render();
        }
    }

    /// Adds the rows of a table that meet a condition, and that have had no events.
    pub fn request_rows(&mut self, name: &str, condition: &str) {
        self.tables.push_back(RequestedTable {
            name: name.into(),
            filter: Some(condition.into()),
            ..RequestedTable::default()
        });
        self.render();
    }

    fn remove(&mut self, is_stopped: impl Fn(&RequestedTable) -> bool) {
        if self.tables.front().is_some_and(&is_stopped) {
            (self.progress, self.copies.running) = (None, None);
        }
        self.tables.retain(|table| !is_stopped(table));
    }

    /// The table to read now. A blocking snapshot does not pause.
    pub fn due(&self) -> Option<&RequestedTable> {
        self.tables.front().filter(|table| table.is_blocking || !self.is_paused)
    }

    /// How far that table is read; none if it has not begun.
    pub const fn progress(&self) -> Option<&TableProgress> {
        self.progress.as_ref()
    }

    /// Reading the table begins; its greatest key is known.
    pub fn begin_table(&mut self, maximum: Vec<ByteString>) {
        self.progress = Some(TableProgress { last: None, maximum });
        self.render();
    }

    /// All rows up to this key are sent.
    pub fn advance(&mut self, last: Vec<ByteString>) {
        if let Some(progress) = &mut self.progress {
            progress.last = Some(last);
            self.render_progress();
        }
    }

    /// All rows of a chunk are sent. `end` is the key of the last one; none if no rows follow.
    pub fn end_chunk(&mut self, end: Option<Vec<ByteString>>) {
        match end {
            Some(end) => {
                self.advance(end);
                // The count of rows is in another field.
                self.render();
            }
            None if self.copies.running.is_some() => self.set_stage(Stage::Closing),
            None => {
                if let Some(table) = self.tables.front() {
                    tracing::info!(table = %table.name, "re-snapshotting the table");
                }
                self.end_table();
            }
        }
    }

    /// The table is read, or cannot be.
    pub fn end_table(&mut self) {
        self.tables.pop_front();
        (self.progress, self.copies.running) = (None, None);
        self.render();
    }

    /// The next record of the signal topic, if it is known.
    pub(crate) const fn next_signal(&self) -> Option<i64> {
        self.next_signal
    }

    /// All records of the signal topic before this one are handled.
    pub fn handled_signals(&mut self, next: i64) {
        self.next_signal = Some(next);
        self.render();
    }

    fn render(&mut self) {
        self.fields.clear();
        if !self.problems.is_empty() {
            let problems =
                self.problems.iter().map(|(name, problem)| (name.clone(), problem.as_str().into()));
            let problems = Json::Object(problems.collect()).to_string();
            self.fields.push((ByteString::from_static(PROBLEMS), problems.into()));
        }
        if let Some(copies) = self.copies.json() {
            self.fields.push((ByteString::from_static(COPIES), copies.to_string().into()));
        }
        if let Some(next) = self.next_signal {
            self.fields.push((ByteString::from_static(NEXT_SIGNAL), next.into()));
        }
        if !self.tables.is_empty() {
            let table = |table: &RequestedTable| {
                let mut fields =
                    json!({ NAME: &*table.name, FILTER: table.filter.as_deref(), SURROGATE: null });
                if table.is_blocking {
                    // Debezium reads texts only.
                    fields[BLOCKING] = "true".into();
                }
                if table.is_first_read {
                    fields[FIRST_READ] = "true".into();
                }
                if let Some(text) = table.novelty.text() {
                    fields[NOVELTY] = text.into();
                }
                fields
            };
            let tables: Vec<_> = self.tables.iter().map(table).collect();
            self.fields.push((ByteString::from_static(TABLES), Json::from(tables).to_string().into()));
            self.fields.push((ByteString::from_static(SIGNAL_ID), self.id.clone().into()));
        }
        self.render_progress();
    }

    /// This field alone changes with each row.
    fn render_progress(&mut self) {
        let texts =
            |place: &Vec<ByteString>| place.iter().map(|text| Json::from(&**text)).collect::<Vec<_>>();
        let mut fields = serde_json::Map::new();
        if let Some(progress) = &self.progress {
            fields.insert("maximum".to_owned(), texts(&progress.maximum).into());
            if let Some(last) = &progress.last {
                fields.insert("last".to_owned(), texts(last).into());
            }
        }
        if self.is_paused {
            fields.insert("paused".to_owned(), true.into());
        }
        fields.extend(self.first.as_ref().map(|first| ("first".to_owned(), first.json())));
        self.fields.retain(|(name, _)| *name != PROGRESS);
        if !fields.is_empty() {
            self.fields.push((ByteString::from_static(PROGRESS), Json::from(fields).to_string().into()));
        }
    }
}

/// What a connector's offset says of the record at `signal` of the signal topic: the names that had no effect, each with the cause. None
/// until the connector has taken it.
pub fn signal_problems(offset: &Json, signal: i64) -> Option<Vec<(String, String)>> {
    offset[NEXT_SIGNAL].as_i64().filter(|next| *next > signal)?;
    let problems = offset[PROBLEMS].as_str().and_then(|text| serde_json::from_str(text).ok());
    Some(problems.map(BTreeMap::into_iter).into_iter().flatten().collect())
}

impl RequestedTable {
    /// All rows of a table.
    pub fn named(name: &str) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// A table that the first snapshot has not read to its end.
    fn first_read(name: &str) -> Self {
        Self { name: name.into(), novelty: Novelty::New, is_first_read: true, ..Self::default() }
    }

    /// Whether the filter is a whole query.
    fn has_query(&self) -> bool {
        let word =
            self.filter.as_deref().and_then(|filter| filter.split(|c: char| !c.is_ascii_alphabetic()).next());
        word.is_some_and(|word| word.eq_ignore_ascii_case("select") || word.eq_ignore_ascii_case("with"))
    }

    /// What stands behind FROM. `table` is the name as SQL has it.
    pub fn source(&self, table: &str) -> String {
        // The line breaks end comments of the user.
        match self.filter.as_deref() {
            None | Some("") => table.to_owned(),
            Some(query) if self.has_query() => format!("({query}\n) AS chosen"),
            Some(condition) => format!("(SELECT * FROM {table} WHERE {condition}\n) AS chosen"),
        }
    }
}

/// The tables that a name in an order means, each with the rows that are wanted.
fn requested(
    pattern: &str,
    order: &SnapshotOrder,
    captured: &[String],
) -> Result<Vec<RequestedTable>, String> {
    let table = |name: &String| {
        let mut filter = None;
        for (pattern, condition) in &order.conditions {
            if matches(pattern, name)? {
                filter = Some(condition.as_str().into());
                break;
            }
        }
        Ok(RequestedTable {
            name: name.as_str().into(),
            filter,
            is_blocking: order.is_blocking,
            ..RequestedTable::default()
        })
    };
    find(pattern, captured)?.into_iter().map(table).collect()
}

/// The tables that a user means. A table with exactly this name is the only one, since a dot also stands for any character.
fn find<'a>(pattern: &str, tables: &'a [String]) -> Result<Vec<&'a String>, String> {
    let named = tables.iter().find(|table| **table == unquoted(pattern));
    if let Some(table) = named {
        return Ok(vec![table]);
    }
    let mut found = Vec::new();
    for table in tables {
        if matches(pattern, table)? {
            found.push(table);
        }
    }
    if found.is_empty() {
        return Err("it matches none of the tables that the connector reads".to_owned());
    }
    Ok(found)
}

fn matches(pattern: &str, table: &str) -> Result<bool, String> {
    Ok(unquoted(pattern) == table || !pattern.is_empty() && Patterns::read(pattern, true)?.wants(table))
}

/// Names may be written as in SQL.
fn unquoted(name: &str) -> String {
    name.replace(['"', '`'], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn execute(tables: &[&str], conditions: &[(&str, &str)]) -> Signal {
        let conditions = conditions.iter().map(|(table, filter)| ((*table).to_owned(), (*filter).to_owned()));
        let (tables, conditions) = (names(tables), conditions.collect());
        Signal::Execute(SnapshotOrder { is_blocking: false, tables, conditions })
    }

    fn waiting(requests: &Requests) -> Vec<&str> {
        requests.tables.iter().map(|table| &*table.name).collect()
    }

    const CAPTURED: [&str; 4] = ["public.a", "public.b", "public.b2", "shop.b"];

    #[test]
    fn names_are_exact_or_expressions() {
        for (pattern, expected) in [
            ("public.b", &["public.b"][..]),
            ("\"public\".\"b\"", &["public.b"]),
            ("PUBLIC.A", &["public.a"]),
            (r"public\.b.*", &["public.b", "public.b2"]),
        ] {
            let mut requests = Requests::default();
            requests.follow("1", execute(&[pattern], &[]), &names(&CAPTURED), &crate::test_events(&[]));
            assert_eq!(waiting(&requests), expected, "{pattern}");
        }
    }

    #[test]
    fn filter_is_a_condition_or_a_query() {
        let source = |filter: &'static str| {
            let filter = Some(filter.into());
            RequestedTable { filter, ..RequestedTable::default() }.source("\"a\"")
        };
        assert_eq!(
            source("selected = 1 -- new"),
            "(SELECT * FROM \"a\" WHERE selected = 1 -- new\n) AS chosen"
        );
        assert_eq!(source("SELECT * FROM b"), "(SELECT * FROM b\n) AS chosen");
        assert_eq!(source(""), "\"a\"");
    }

    #[test]
    fn name_without_a_table_does_not_stop_the_others() {
        let follow = |tables: &[&str], conditions: &[(&str, &str)]| {
            let mut requests = Requests::default();
            requests.follow("1", execute(tables, conditions), &names(&CAPTURED), &crate::test_events(&[]));
            let waiting: Vec<_> = waiting(&requests).into_iter().map(str::to_owned).collect();
            (waiting, requests.problems.into_keys().collect::<Vec<_>>())
        };
        assert_eq!(follow(&["public.c", "public.a"], &[]), (names(&["public.a"]), names(&["public.c"])));
        assert_eq!(follow(&["public.c"], &[]), (vec![], names(&["public.c"])));
        let expected = names(&["public.b", "shop.b"]);
        assert_eq!(follow(&["(", "public.b", "shop.b", "public.b"], &[]), (expected, names(&["("])));
        // Without its filter, the table would have more rows than wanted.
        assert_eq!(follow(&["public.a"], &[("(", "id > 5")]), (vec![], names(&["public.a"])));
    }

    #[test]
    fn offset_says_what_came_of_the_last_signal() {
        let mut requests = Requests::default();
        requests.follow(
            "1",
            execute(&["public.a", "public.c"], &[]),
            &names(&CAPTURED),
            &crate::test_events(&[]),
        );
        requests.handled_signals(8);
        let shown = |requests: &Requests, signal| {
            let mut fields = Vec::new();
            requests.write(&mut fields);
            let offset = SourceOffset(fields);
            assert_eq!(Requests::read(&offset), *requests);
            let text = offset.get(PROBLEMS).and_then(Value::as_str);
            let next = offset.get(NEXT_SIGNAL).and_then(Value::as_i64);
            signal_problems(&json!({ PROBLEMS: text, NEXT_SIGNAL: next }), signal)
        };
        let problem = "it matches none of the tables that the connector reads";
        assert_eq!(shown(&requests, 7), Some(vec![("public.c".to_owned(), problem.to_owned())]));
        assert_eq!(shown(&requests, 8), None, "this signal is still on its way");
        requests.follow("2", Signal::Pause, &[], &crate::test_events(&[]));
        assert_eq!(shown(&requests, 7), Some(vec![]));
    }

    #[test]
    fn offset_keeps_tables_and_progress() {
        let mut requests = Requests::default();
        let signal = execute(&["public.a", "shop.b"], &[("shop.b", "id > 5")]);
        requests.follow("1", signal, &names(&CAPTURED), &crate::test_events(&[]));
        requests.begin_table(vec!["9".into(), "x\"y".into()]);
        requests.advance(vec!["4".into(), "".into()]);
        requests.follow("2", Signal::Pause, &[], &crate::test_events(&[]));
        requests.handled_signals(3);
        let mut fields = Vec::new();
        requests.write(&mut fields);
        assert_eq!(Requests::read(&SourceOffset(fields)), requests);
        assert_eq!(requests.due(), None);
        requests.follow("2", Signal::Resume, &[], &crate::test_events(&[]));
        assert_eq!(&*requests.due().unwrap().name, "public.a");
        requests.end_table();
        assert_eq!(requests.due().unwrap().filter.as_deref(), Some("id > 5"));
        assert_eq!(requests.progress(), None);
    }

    #[test]
    fn table_that_debezium_reads_begins_anew() {
        let tables = r#"[{"incremental_snapshot_collections_id":"public.a","incremental_snapshot_collections_additional_condition":"","incremental_snapshot_collections_surrogate_key":""}]"#;
        let offset = SourceOffset::from([
            ("incremental_snapshot_primary_key", Value::from("ACED0005")),
            ("incremental_snapshot_maximum_key", "ACED0005".into()),
            ("incremental_snapshot_collections", tables.into()),
            ("incremental_snapshot_correlation_id", "7".into()),
        ]);
        let requests = Requests::read(&offset);
        assert_eq!(requests.due(), Some(&RequestedTable { name: "public.a".into(), ..Default::default() }));
        assert_eq!(requests.progress(), None);
    }

    #[test]
    fn stopped_table_leaves_no_progress() {
        let mut requests = Requests::default();
        requests.follow(
            "1",
            execute(&["public.a", "public.b"], &[]),
            &names(&CAPTURED),
            &crate::test_events(&[]),
        );
        requests.begin_table(vec!["9".into()]);
        requests.follow("2", Signal::Stop(names(&["public.a"])), &[], &crate::test_events(&[]));
        assert_eq!((waiting(&requests), requests.progress()), (vec!["public.b"], None));
        requests.follow("3", Signal::Stop(Vec::new()), &[], &crate::test_events(&[]));
        assert_eq!(requests.due(), None);
    }
}
