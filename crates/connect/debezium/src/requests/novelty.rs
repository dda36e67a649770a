//! Whether a topic has had the rows of a snapshot, and the headers that say so outside a [copy](super::copies).

use std::collections::BTreeSet;

use ottla_connect_core::{OVERLAP_HEADER, OVERLAP_START, REPEAT_HEADER, REQUESTED_REPEAT};
use ottla_connect_data::SourceRecord;

use super::{RequestedTable, Requests};
use crate::event::add_header;

/// Whether the topic has had the rows that a snapshot reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Novelty {
    /// It has had none of them.
    New,
    /// It may have had some of them.
    #[default]
    Unknown,
    /// It has had all of them.
    Repeated,
}

impl Novelty {
    /// Its text in an offset. The offsets of Debezium and of earlier releases have none.
    pub(super) const fn text(self) -> Option<&'static str> {
        match self {
            Self::New => Some("new"),
            Self::Unknown => None,
            Self::Repeated => Some("repeated"),
        }
    }

    pub(super) fn read(text: Option<&str>) -> Self {
        [Self::New, Self::Repeated].into_iter().find(|novelty| novelty.text() == text).unwrap_or_default()
    }
}

/// Adds headers to the rows of one table. It outlives the request, which ends before the last row is sent.
#[derive(Debug, Clone, Copy)]
pub struct RowMarker {
    novelty: Novelty,
    is_at_start: bool,
}

impl RowMarker {
    /// Adds no headers.
    pub const NONE: Self = Self { novelty: Novelty::New, is_at_start: false };

    /// Marks the next row. The runtime removes [`OVERLAP_HEADER`] again if the topic was empty.
    pub fn mark(&mut self, row: &mut SourceRecord) {
        if let Some((name, value)) = self.next_header() {
            add_header(row, name, value);
        }
    }

    fn next_header(&mut self) -> Option<(&'static str, &'static str)> {
        let is_first = std::mem::take(&mut self.is_at_start);
        match self.novelty {
            Novelty::New => None,
            Novelty::Unknown => Some((OVERLAP_HEADER, if is_first { OVERLAP_START } else { "true" })),
            Novelty::Repeated => Some((REPEAT_HEADER, REQUESTED_REPEAT)),
        }
    }
}

impl Requests {
    /// The marker for the next rows of the table that is due.
    pub fn row_marker(&self) -> RowMarker {
        match self.tables.front().filter(|_| self.copies.running.is_none()) {
            Some(table) => RowMarker {
                novelty: table.novelty,
                is_at_start: self.progress.as_ref().is_none_or(|progress| progress.last.is_none()),
            },
            None => RowMarker::NONE,
        }
    }

    /// The novelty of the rows that a signal requests.
    pub(super) fn requested_novelty(&self, table: &RequestedTable, is_complete: bool) -> Novelty {
        let lacks_rows =
            self.copies.needed.contains_key(&*table.name) || self.copies.incomplete.contains(&*table.name);
        if is_complete && !lacks_rows && !table.has_query() { Novelty::Repeated } else { Novelty::Unknown }
    }

    /// Whether the rows of the table that is due count as new ones.
    pub fn sends_new_rows(&self) -> bool {
        match (&self.copies.running, self.tables.front()) {
            (Some(running), _) => running.need.is_first_read,
            (None, table) => table.is_some_and(|table| table.novelty != Novelty::Repeated),
        }
    }

    /// Notes, in the words of the database, which changes a read of [new rows](Self::sends_new_rows) may have seen before the log.
    pub fn set_ahead(&mut self, table: &str, seen: String) {
        if self.sends_new_rows() {
            self.copies.ahead.insert(table.to_owned(), seen);
            self.render();
        }
    }

    /// Returns that for an insert, which may repeat a row of the read. [`Requests::forget_seen`] forgets it.
    pub fn ahead(&self, table: impl FnOnce() -> String, operation: &str) -> Option<&str> {
        let ahead = Some(&self.copies.ahead).filter(|ahead| operation == "c" && !ahead.is_empty())?;
        ahead.get(&table()).map(String::as_str)
    }

    /// An insert is sent before the first snapshot has read its table, and that may then send the same row.
    pub(super) fn note_insert(&mut self, table: &str) {
        let is_new =
            |requested: &&mut RequestedTable| requested.novelty == Novelty::New && requested.name == table;
        if let Some(requested) = self.tables.iter_mut().find(is_new) {
            requested.novelty = Novelty::Unknown;
            self.render();
        }
    }

    /// The table that is due cannot be read.
    pub fn give_up_table(&mut self) {
        self.abandon(Self::end_table);
    }

    /// Applies a change that may drop requests, and remembers the tables whose topics then lack rows.
    pub(super) fn abandon(&mut self, change: impl FnOnce(&mut Self)) {
        let before = self.first_reads();
        change(self);

        let after = self.first_reads();
        self.copies.incomplete.extend(before.into_iter().filter(|table| !after.contains(table)));
        self.render();
    }

    fn first_reads(&self) -> BTreeSet<String> {
        let running = self.copies.running.iter().map(|running| (&running.table, &running.need));
        let copies = running.chain(&self.copies.needed).filter(|(_, need)| need.is_first_read);
        let others = self.tables.iter().skip(usize::from(self.copies.running.is_some()));
        let others = others.filter(|table| table.is_first_read);
        copies.map(|(table, _)| table.clone()).chain(others.map(|table| table.name.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::SourceOffset;

    use super::*;
    use crate::anew::{Need, NeedKind, test_settings};
    use crate::signal::{Signal, SnapshotOrder};
    use crate::{Timestamp, test_events};

    fn restarted(requests: &Requests) -> Requests {
        let mut fields = Vec::new();
        requests.write(&mut fields);
        Requests::read(&SourceOffset(fields))
    }

    fn next_headers(requests: &Requests) -> [Option<(&'static str, &'static str)>; 2] {
        let mut marker = restarted(requests).row_marker();
        [marker.next_header(), marker.next_header()]
    }

    fn signalled(settings: &[(&str, &str)], filter: Option<&str>) -> Requests {
        let order = SnapshotOrder {
            is_blocking: false,
            tables: vec!["public.t".to_owned()],
            conditions: filter.map(|filter| ("public.t".to_owned(), filter.to_owned())).into_iter().collect(),
        };

        let mut requests = Requests::default();
        requests.follow("1", Signal::Execute(order), &["public.t".to_owned()], &test_events(settings));
        requests
    }

    #[test]
    fn filtered_rows_of_a_complete_topic_are_repetitions() {
        let requests = signalled(&[("ottla.snapshot.anew", "auto")], Some("id > 5"));

        assert_eq!(next_headers(&requests), [Some((REPEAT_HEADER, REQUESTED_REPEAT)); 2]);
    }

    #[test]
    fn signal_may_overlap_if_the_topic_need_not_be_complete() {
        for settings in [&[][..], &[("ottla.snapshot.anew", "auto"), ("skipped.operations", "c")]] {
            let mut requests = signalled(settings, None);
            requests.begin_table(Vec::new());
            assert_eq!(
                next_headers(&requests),
                [Some((OVERLAP_HEADER, OVERLAP_START)), Some((OVERLAP_HEADER, "true"))]
            );

            requests.advance(vec!["7".into()]);
            assert_eq!(next_headers(&requests), [Some((OVERLAP_HEADER, "true")); 2]);
        }
    }

    #[test]
    fn query_may_return_other_rows_than_the_topic_has_had() {
        let requests = signalled(&[("ottla.snapshot.anew", "auto")], Some("SELECT * FROM archive"));

        assert_eq!(next_headers(&requests)[1], Some((OVERLAP_HEADER, "true")));
    }

    #[test]
    fn rest_of_the_first_snapshot_overlaps_after_an_insert() {
        let mut requests = Requests::default();
        requests.tables.push_back(RequestedTable::first_read("public.t"));
        requests.render();

        requests.mark(|| "public.t".to_owned(), "u");
        requests.mark(|| "public.other".to_owned(), "c");
        assert_eq!(next_headers(&requests), [None; 2]);

        requests.mark(|| "public.t".to_owned(), "c");
        assert_eq!(next_headers(&requests)[1], Some((OVERLAP_HEADER, "true")));
    }

    #[test]
    fn copy_after_an_abandoned_first_read_repeats_nothing() {
        let stop =
            |requests: &mut Requests| requests.follow("2", Signal::Stop(Vec::new()), &[], &test_events(&[]));

        for abandon in [stop, Requests::give_up_table] {
            let mut requests = Requests::default();
            requests.need("public.t", Need::first_read(""));
            requests.begin_copy(&test_settings(&[]), Timestamp(0));
            abandon(&mut requests);

            let mut requests = restarted(&requests);
            for is_repeat in [false, true] {
                requests.need("public.t", Need::new(NeedKind::Order, ""));
                requests.begin_copy(&test_settings(&[]), Timestamp(0));
                requests.open_copy();
                assert_eq!(requests.mark(|| "public.t".to_owned(), "r").unwrap().is_repeat, is_repeat);
                requests.end_table();
            }
        }
    }

    #[test]
    fn insert_may_repeat_only_a_row_that_counted_as_new() {
        for (need, expected) in [(Need::first_read(""), Some("7")), (Need::new(NeedKind::Order, ""), None)] {
            let mut requests = Requests::default();
            requests.need("public.t", need);
            requests.begin_copy(&test_settings(&[]), Timestamp(0));
            requests.set_ahead("public.t", "7".to_owned());
            requests.end_table();

            let mut requests = restarted(&requests);
            assert_eq!(requests.ahead(|| "public.t".to_owned(), "c"), expected);
            assert_eq!(requests.ahead(|| "public.t".to_owned(), "u"), None);

            assert!(requests.forget_seen(|_| true).is_empty());
            assert_eq!(requests, Requests::default());
        }
    }
}
