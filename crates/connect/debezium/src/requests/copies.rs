//! How the copies that tables need become requests, and mark the events.

use std::collections::BTreeMap;

use ottla_connect_core::{CopyMark, SINCE_HEADER, SnapshotBacklog, Warnings};
use ottla_connect_data::SourceRecord;

use super::{RequestedTable, Requests};
use crate::anew::{AnewSettings, Copies, Need, NeedKind, Running, Stage};
use crate::event::add_header;
use crate::progress::{expected_text, progress_text};
use crate::{EventSettings, Timestamp};

const LOST_POSITION: &str = "the position in the log was lost";

impl Requests {
    /// Notes that a table must be copied anew.
    pub fn need(&mut self, table: &str, mut need: Need) {
        let mut has_changed = need.kind != NeedKind::Announcement && self.copies.incomplete.remove(table);
        need.is_first_read |= has_changed;

        if let Some(running) = self.copies.running.as_mut().filter(|running| running.table == table) {
            let is_announcement = running.need.kind == NeedKind::Announcement;
            // It has not read anything yet.
            if need.kind <= NeedKind::Rows && running.stage == Stage::Opening && !is_announcement {
                running.need.has_surplus |= need.has_surplus;
                return;
            }
            if need.kind == NeedKind::Migration || is_announcement {
                need.has_surplus |= running.need.has_surplus;
                need.is_first_read |= running.need.is_first_read;
                need.was_interrupted |= running.need.was_interrupted || running.has_first;
                need.kind = need.kind.max(running.need.kind);
                self.end_table();
                has_changed = true;
            }
        }
        if self.copies.add(table, need) || has_changed {
            self.render();
        }
    }

    /// Requests a snapshot of all tables: the first one, or one after the position in the log was lost. Each table comes with whether
    /// it has a key.
    pub fn need_all(&mut self, tables: &[(String, bool)], is_lost: bool, events: &EventSettings) {
        self.copies = Copies { since: std::mem::take(&mut self.copies.since), ..Copies::default() };
        self.tables.clear();
        (self.progress, self.first) = (None, None);

        let mut topics = BTreeMap::<_, usize>::new();
        for (table, _) in tables {
            *topics.entry(events.topic_of(table)).or_default() += 1;
        }

        let cause = if is_lost { LOST_POSITION } else { "" };
        for (table, has_key) in tables {
            if topics[&events.topic_of(table)] == 1 {
                self.copies.add(table, Need::first_read(cause).with_surplus(is_lost));
            } else {
                self.request(table, !has_key);
            }
        }
        self.render();
    }

    /// Whether tables wait for their snapshots after a lost position.
    pub fn is_recovering(&self) -> bool {
        self.copies.needed.values().any(|need| need.cause == LOST_POSITION)
    }

    /// Takes the database's estimates of the rows in each table.
    pub fn set_estimates(&mut self, estimates: BTreeMap<String, u64>) {
        self.copies.estimates = estimates.into();
    }

    /// The rows that the running copy has sent.
    pub(crate) fn rows_done(&self) -> u64 {
        self.copies.running.as_ref().map_or(0, |running| running.rows)
    }

    /// Whether a table is read, or waits for that.
    pub fn is_busy(&self) -> bool {
        !self.tables.is_empty() || !self.copies.needed.is_empty()
    }

    /// Notes which of the waiting tables a sink stores.
    pub(crate) fn find_sinks(&mut self, has_sink: impl Fn(&str) -> bool) {
        self.copies.with_sinks = self.copies.needed.keys().filter(|table| has_sink(table)).cloned().collect();
    }

    /// The table of the running copy and a warning, if its consumers get rows twice although no user has asked for that.
    pub(crate) fn repetition_warning(&self, events: &EventSettings) -> Option<(&str, String)> {
        let running @ Running { table, need, .. } = self.copies.running.as_ref()?;
        let is_unordered = matches!(need.kind, NeedKind::Rows | NeedKind::Migration);

        let effect = match need.is_first_read {
            true if running.overlaps() => {
                "The topic may have some of these rows already, and no header marks the duplicates. SQL streams and other consumers count \
                 these twice"
            }
            false if is_unordered => {
                "The records have the header __ottla.repeat, and consumers that count records must skip them. SQL streams skip them, and \
                 therefore miss rows that are only in this snapshot. SQL tables and latest() apply them"
            }
            _ => return None,
        };
        Some((
            table,
            format!(
                "{} gets all rows of its table again, since {}. {effect}",
                events.topic_of(table),
                if need.is_initial() { "its first snapshot was interrupted" } else { &need.cause }
            ),
        ))
    }

    /// Begins the next copy if one may begin, and returns whether it has.
    pub fn begin_copy(&mut self, settings: &AnewSettings, now: Timestamp) -> bool {
        self.copies.charge(now.millis());
        if !self.tables.is_empty() || self.copies.needed.is_empty() {
            return false;
        }
        let Some(table) = self.copies.begin(settings, now.millis()) else { return false };
        if let Some(running) = self.copies.running.as_ref().filter(|running| !running.need.cause.is_empty()) {
            tracing::info!(table, cause = running.need.cause, "re-snapshotting the table");
        }
        self.tables.push_back(RequestedTable { name: table.into(), ..RequestedTable::default() });
        self.render();
        true
    }

    /// The id and the stage of the copy, if the first table is copied anew.
    pub fn copy(&self) -> Option<(i64, Stage)> {
        self.copies.running.as_ref().map(|running| (running.id, running.stage))
    }

    /// The cause of that copy, as long as it has not read a row.
    pub fn opening_cause(&self) -> Option<&str> {
        let running = self.copies.running.as_ref().filter(|running| running.stage == Stage::Opening)?;
        Some(&running.need.cause)
    }

    /// Whether that copy takes place only if the table has no rows.
    pub fn is_announcement(&self) -> bool {
        self.copies.running.as_ref().is_some_and(|running| running.need.kind == NeedKind::Announcement)
    }

    /// The log has reached the present.
    pub fn open_copy(&mut self) {
        self.set_stage(if self.is_announcement() { Stage::Closing } else { Stage::Reading });
    }

    /// The table is read in one statement, which cannot go on where an earlier one broke off.
    pub fn restart_copy(&mut self, now: Timestamp) {
        if let Some(running) = &mut self.copies.running {
            running.need.was_interrupted |= running.has_first;
            (running.id, running.has_first, running.rows) = (now.millis().max(running.id + 1), false, 0);
            running.rereads_row = false;
        }
        self.set_stage(Stage::Reading);
    }

    /// The copy has sent all rows, and sends one of them again for the last mark.
    pub(crate) fn reread_row(&mut self) {
        if let Some(running) = &mut self.copies.running {
            running.rereads_row = true;
        }
    }

    pub(super) fn set_stage(&mut self, stage: Stage) {
        if let Some(running) = &mut self.copies.running {
            running.stage = stage;
        }
        self.progress = None;
        self.render();
    }

    /// The mark for an event of this table, which is written next. The last one ends the copy.
    pub fn mark<T: AsRef<str>>(&mut self, table: impl FnOnce() -> T, operation: &str) -> Option<CopyMark> {
        let is_insert = operation == "c";
        let has_copies = self.copies.running.is_some() || !self.copies.needed.is_empty();
        if !(has_copies || is_insert && self.is_busy()) {
            return None;
        }

        let table = table();
        let table = table.as_ref();
        if is_insert {
            self.note_insert(table);
        }

        let has_row = matches!(operation, "c" | "u" | "r");
        if has_row && self.copies.needed.get(table).is_some_and(|need| need.kind == NeedKind::Announcement) {
            self.copies.needed.remove(table);
            self.render();
        }
        let running = self.copies.running.as_mut().filter(|running| running.table == table)?;
        if has_row && running.need.kind == NeedKind::Announcement {
            self.end_table();
            return None;
        }
        running.rows += u64::from(operation == "r");
        let mark = CopyMark {
            is_repeat: operation == "r" && running.repeats_row(),
            is_overlap: operation == "r" && running.overlaps(),
            ..running.mark(has_row)?
        };
        if mark.is_last {
            if mark.has_surplus {
                // A migration during the snapshot has a later id.
                let since = self.copies.since.entry(table.to_owned()).or_default();
                *since = mark.id.max(*since);
            }
            self.end_table();
        } else if mark.is_first {
            self.render();
        }
        Some(mark)
    }

    /// Adds [`SINCE_HEADER`] to a change of this table, if it needs that.
    pub fn add_since(&self, event: &mut SourceRecord, table: impl FnOnce() -> String) {
        if !self.copies.since.is_empty()
            && let Some(id) = self.copies.since.get(&table())
        {
            add_header(event, SINCE_HEADER, format!("id={id}"));
        }
    }

    /// Ends the copy of a table that has no rows, and returns the mark for its truncate. `key` has places in a row.
    pub fn mark_empty(&mut self, key: Vec<usize>) -> Option<CopyMark> {
        let running = self.copies.running.as_mut()?;
        running.stage = Stage::Closing;
        let mark = running.mark(true).map(|mark| CopyMark { empty: Some(key), ..mark });
        self.end_table();
        mark
    }

    /// What the last statement that read the whole table has seen, while the log has not passed that.
    pub fn seen(&self, table: impl FnOnce() -> String) -> Option<&str> {
        let seen = Some(&self.copies.seen).filter(|seen| !seen.is_empty())?;
        seen.get(&table()).map(String::as_str)
    }

    pub fn set_seen(&mut self, table: &str, seen: String) {
        self.copies.seen.insert(table.to_owned(), seen);
        self.render();
    }

    /// Forgets what statements have seen once the log has passed it, and returns their tables.
    pub fn forget_seen(&mut self, is_passed: impl Fn(&str) -> bool) -> Vec<String> {
        let passed: Vec<_> =
            self.copies.seen.extract_if(.., |_, seen| is_passed(seen)).map(|(table, _)| table).collect();
        let passed_ahead = self.copies.ahead.extract_if(.., |_, seen| is_passed(seen)).count();
        if !passed.is_empty() || passed_ahead > 0 {
            self.render();
        }
        passed
    }

    /// Shows the table that is read, and warns of those that must wait.
    pub(crate) fn show(
        &self,
        events: &EventSettings,
        connector: &str,
        warnings: &Warnings,
        now: Timestamp,
        rate: Option<f64>,
    ) {
        let estimate = |table: &str| self.copies.estimates.get(table).copied();
        let mut waiting = Vec::new();
        let mut tables = Vec::new();
        for (table, need) in &self.copies.needed {
            let obstacle = match self.copies.wait(table, need, &events.anew, now.millis()) {
                _ if need.kind == NeedKind::Announcement => continue,
                Some(0) => "",
                Some(_) => {
                    "The re-snapshot is delayed, since the limit ottla.snapshot.anew.per.hour is reached. To start it now, run"
                }
                None if events.anew.is_for_sinks => {
                    "The table is not sent again, since consumers would treat its rows as new. To send it anyway, run"
                }
                None => "To re-snapshot it, run",
            };
            let state = match need.is_initial() {
                true => format!("waits for its first snapshot{}", expected_text(estimate(table))),
                false => "waits for a new snapshot".to_owned(),
            };
            tables.push((events.topic_of(table).to_string(), state));
            if !obstacle.is_empty() {
                let text = format!("{}. {obstacle} ottla connector snapshot {connector} {table}", need.cause);
                waiting.push((table.clone(), text));
            }
        }
        for table in self.tables.iter().skip(usize::from(self.copies.running.is_some())) {
            tables.push((events.topic_of(&table.name).to_string(), "is read in chunks".to_owned()));
        }
        if let Some(running) = self.copies.running.as_ref().filter(|_| !self.is_announcement()) {
            let progress = progress_text(running.rows, estimate(&running.table), rate);
            let text = match running.need.is_initial() {
                true => format!("gets its first snapshot, {progress}"),
                false => format!("is being re-snapshotted, {progress}, since {}", running.need.cause),
            };
            tables.push((events.topic_of(&running.table).to_string(), text));
        }
        warnings.set_conditions("anew:", waiting);
        warnings.set_tables(tables);
        warnings.set_backlog(self.backlog());
    }

    fn backlog(&self) -> SnapshotBacklog {
        let waiting = self.copies.needed.iter().filter(|(_, need)| need.kind != NeedKind::Announcement);
        let read = self.tables.iter().skip(usize::from(self.is_announcement())).map(|table| &*table.name);
        let tables = Vec::from_iter(waiting.map(|(table, _)| table.as_str()).chain(read));

        let rows: u64 = tables.iter().filter_map(|table| self.copies.estimates.get(*table)).sum();
        let done = self
            .copies
            .running
            .as_ref()
            .and_then(|running| Some(running.rows.min(*self.copies.estimates.get(&running.table)?)));
        SnapshotBacklog { tables: tables.len(), rows: rows.saturating_sub(done.unwrap_or(0)) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_connect_data::SourceOffset;

    use super::*;
    use crate::anew::test_settings;
    use crate::test_events;
    use crate::window::{ChunkRow, OpenChunk};

    fn begun(kind: NeedKind) -> Requests {
        let mut requests = Requests::default();
        requests.need("public.t", Need::new(kind, "public.t was altered"));
        assert!(requests.begin_copy(&test_settings(&[]), Timestamp(7000)));
        requests
    }

    fn mark(requests: &mut Requests, operation: &str) -> String {
        let mark = requests.mark(|| "public.t".to_owned(), operation);
        // Each event may be the last one before a crash.
        let mut fields = Vec::new();
        requests.write(&mut fields);
        *requests = Requests::read(&SourceOffset(fields));
        mark.map(|mark| mark.to_string()).unwrap_or_default()
    }

    #[test]
    fn marks_from_first_row_to_last() {
        let mut requests = begun(NeedKind::Migration);
        assert_eq!(mark(&mut requests, "u"), "");
        requests.open_copy();
        assert_eq!(requests.mark(|| "public.other".to_owned(), "c"), None);
        assert_eq!(
            ["d", "u", "r", "d"].map(|operation| mark(&mut requests, operation)),
            ["", "id=7;first", "id=7", "id=7"]
        );
        requests.end_chunk(None);
        assert_eq!(
            ["d", "c", "c"].map(|operation| mark(&mut requests, operation)),
            ["id=7", "id=7;last", ""]
        );
        assert_eq!(requests.due(), None);
    }

    #[test]
    fn migration_ends_the_running_copy() {
        let mut requests = begun(NeedKind::Rows);
        requests.open_copy();
        requests.need("public.t", Need::new(NeedKind::Rows, "a sink asks"));
        assert!(requests.copy().is_some());
        requests.need("public.t", Need::new(NeedKind::Migration, "again"));
        assert_eq!((requests.copy(), requests.due()), (None, None));
        assert!(requests.begin_copy(&test_settings(&[]), Timestamp(9000)));
        assert_eq!(requests.copy(), Some((9, Stage::Opening)));
    }

    #[test]
    fn row_ends_an_announcement() {
        let mut requests = begun(NeedKind::Announcement);
        requests.open_copy();
        assert_eq!(requests.clone().mark_empty(vec![0]).unwrap().to_string(), "id=7;first;last;empty=0");
        assert_eq!((mark(&mut requests, "c"), requests.copy()), (String::new(), None));
    }

    #[test]
    fn warning_ends_with_the_order() {
        let (mut requests, warnings) = (Requests::default(), Warnings::default());
        let events = test_events(&[("ottla.snapshot.anew", "ask")]);
        requests.need("public.t", Need::new(NeedKind::Migration, "public.t was altered"));
        requests.show(&events, "shop", &warnings, Timestamp(0), None);
        assert_eq!(
            warnings.texts(),
            ["public.t was altered. To re-snapshot it, run ottla connector snapshot shop public.t"]
        );
        requests.need("public.t", Need::new(NeedKind::Order, "a user asks"));
        requests.begin_copy(&events.anew, Timestamp(0));
        requests.show(&events, "shop", &warnings, Timestamp(0), None);
        assert_eq!((warnings.texts(), &*warnings.tables()[0].0), (Vec::new(), "shop.public.t"));
    }

    #[test]
    fn only_rows_that_the_topic_has_had_are_repetitions() {
        // A chunk is given by its rows, and by whether it is the last one.
        let repeats = |need: Need, chunks: &[(&[&str], bool)]| {
            let mut requests = Requests::default();
            requests.need("public.t", need);
            requests.begin_copy(&test_settings(&[]), Timestamp(0));
            requests.open_copy();
            requests.begin_table(Vec::new());
            assert!(!requests.mark(|| "public.t".to_owned(), "c").unwrap().is_repeat);

            let mut repeats = Vec::new();
            for (keys, is_last) in chunks {
                let row =
                    |key: &&str| ChunkRow { key: vec![(*key).into()], place: vec![(*key).into()], row: () };
                let chunk = OpenChunk::new(Arc::new(()), &requests, keys.iter().map(row).collect(), *is_last);
                let mut chunk = chunk.close(&requests).unwrap();
                while chunk.next_event(&mut requests).is_some() {
                    repeats.push(requests.mark(|| "public.t".to_owned(), "r").unwrap().is_repeat);
                }
            }
            repeats
        };

        assert_eq!(repeats(Need::new(NeedKind::Order, ""), &[(&["a", "b"], true)]), [true, true]);
        assert_eq!(repeats(Need::first_read(""), &[(&["a", "b"], true)]), [false, false]);
        assert_eq!(
            repeats(Need::first_read(""), &[(&["a", "b"], false), (&[], true), (&["a"], false)]),
            [false, false, true]
        );
    }

    #[test]
    fn table_waits_until_a_sink_stores_it() {
        let settings = test_settings(&[("ottla.snapshot.sinks.only", "true")]);
        let mut requests = Requests::default();
        requests.need("public.t", Need::new(NeedKind::Migration, "public.t was altered"));

        requests.find_sinks(|table| table == "public.other");
        assert!(!requests.begin_copy(&settings, Timestamp(0)));

        requests.find_sinks(|table| table == "public.t");
        assert!(requests.begin_copy(&settings, Timestamp(0)));
        assert!(
            requests
                .repetition_warning(&test_events(&[]))
                .unwrap()
                .1
                .contains("since public.t was altered. The records have")
        );
    }

    #[test]
    fn first_read_is_announced_only_if_it_begins_again() {
        let mut requests = Requests::default();
        requests.need("public.t", Need::first_read("public.t is new"));
        requests.begin_copy(&test_settings(&[]), Timestamp(0));

        requests.restart_copy(Timestamp(0));
        mark(&mut requests, "r");
        assert_eq!(requests.repetition_warning(&test_events(&[])), None);

        requests.restart_copy(Timestamp(0));
        assert!(requests.repetition_warning(&test_events(&[])).unwrap().1.ends_with("count these twice"));
    }

    #[test]
    fn first_read_that_starts_over_overlaps() {
        let mut requests = Requests::default();
        requests.need("public.t", Need::first_read(""));
        requests.begin_copy(&test_settings(&[]), Timestamp(0));

        for expected in [false, true] {
            requests.restart_copy(Timestamp(0));
            assert_eq!(requests.mark(|| "public.t".to_owned(), "r").unwrap().is_overlap, expected);
            assert!(!requests.mark(|| "public.t".to_owned(), "c").unwrap().is_overlap);
        }
    }

    #[test]
    fn first_snapshot_begins_with_the_small_tables() {
        let events = test_events(&[("ottla.snapshot.anew", "ask")]);
        let mut requests = Requests::default();
        let warnings = Warnings::default();
        requests.need_all(&["s.large", "s.small"].map(|name| (name.to_owned(), true)), false, &events);
        requests.set_estimates([("s.large".to_owned(), 5_000_000)].into());

        requests.begin_copy(&events.anew, Timestamp(0));
        requests.show(&events, "shop", &warnings, Timestamp(0), None);

        assert_eq!(
            Vec::from_iter(warnings.tables().iter().map(|(topic, state)| format!("{topic} {state}"))),
            [
                "shop.s.small gets its first snapshot, under 100 rows so far",
                "shop.s.large waits for its first snapshot of about 5000000 rows"
            ]
        );
    }

    #[test]
    fn lost_position_restarts_a_running_snapshot() {
        let events = test_events(&[("ottla.snapshot.anew", "auto")]);
        let mut requests = Requests::default();
        for is_lost in [false, true] {
            requests.need_all(&[("s.t".to_owned(), true)], is_lost, &events);
            requests.begin_copy(&events.anew, Timestamp(0));
            requests.open_copy();

            let mark = requests.mark(|| "s.t", "r").unwrap();
            assert_eq!(
                (mark.is_first, mark.is_repeat, mark.has_surplus, mark.is_overlap),
                (true, false, is_lost, is_lost)
            );
        }
    }

    #[test]
    fn backlog_shrinks_with_each_row() {
        let events = test_events(&[("ottla.snapshot.anew", "auto")]);
        let mut requests = Requests::default();
        requests.need_all(&[("s.a".to_owned(), true), ("s.b".to_owned(), true)], false, &events);
        requests.set_estimates([("s.a".to_owned(), 10), ("s.b".to_owned(), 500_000)].into());
        assert_eq!(requests.backlog(), SnapshotBacklog { tables: 2, rows: 500_010 });

        requests.begin_copy(&events.anew, Timestamp(0));
        requests.open_copy();
        requests.mark(|| "s.a", "r");

        assert_eq!(requests.backlog(), SnapshotBacklog { tables: 2, rows: 500_009 });
    }
}
