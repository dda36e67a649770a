//! Holds the events of a transaction back until the log tells its outcome.
//!
//! Servers also log rows that they undo: those of XA transactions at `XA PREPARE`, and those of any transaction that touched a
//! MyISAM, Aria or temporary table, with `ROLLBACK` or `ROLLBACK TO` behind them. Changes of MyISAM and Aria tables themselves are
//! logged apart, and committed.
//!
//! An undone event becomes [`Event::Other`], so that stored positions count the same events as before. Nothing of this is stored: the
//! shell finds a prepared transaction in the log again, and reads a large one a second time.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;

use bytestring::ByteString;

use super::binlog::{Event, Header, LogGtid};
use super::chunk::LogPlace;

/// Sorts the events of the log into those that can be handled now, and those that wait.
#[derive(Debug)]
pub(super) struct Lookahead {
    /// So many bytes of the open transaction are kept in memory, and so many of all prepared ones.
    bytes_max: usize,
    file: ByteString,
    open: Option<Transaction>,
    /// By the server's text for their XA identifiers.
    prepared: HashMap<String, Transaction>,
}

/// What can be handled after an event.
#[derive(Debug)]
pub(super) enum Release {
    Event(Header, Event),
    Transaction(Box<Replay>),
    /// The event commits this XA transaction, which was prepared before the first event.
    Unprepared(String, Header, Event),
}

#[derive(Debug)]
struct Transaction {
    file: ByteString,
    first: (Header, Event),
    /// All of its events; none if they are too many.
    events: Option<VecDeque<(Header, Event)>>,
    count: usize,
    bytes: usize,
    /// Where the last event ends.
    end: u64,
    /// Their names, and how many events precede each.
    savepoints: Vec<(String, usize)>,
    undone: Vec<Range<usize>>,
    xid: String,
}

/// A transaction whose outcome is known, event by event.
#[derive(Debug)]
pub(super) struct Replay {
    transaction: Transaction,
    /// How many events have passed.
    passed: usize,
    /// For XA transactions: the statement that commits it and its connection. Its place stands for all events.
    commit: Option<(Header, u32)>,
}

impl Lookahead {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, file: ByteString::new(), open: None, prepared: HashMap::new() }
    }

    /// The file of the last event.
    pub(super) const fn file(&self) -> &ByteString {
        &self.file
    }

    pub(super) fn has_prepared(&self, xid: &str) -> bool {
        self.prepared.contains_key(xid)
    }

    /// Takes the prepared transactions of an earlier part of the log.
    pub(super) fn adopt(&mut self, earlier: Self) {
        for (xid, transaction) in earlier.prepared {
            self.prepared.entry(xid).or_insert(transaction);
        }
    }

    pub(super) fn handle(&mut self, header: Header, event: Event) -> Option<Release> {
        // A transaction without an end was cut off by a crash, and rolled back.
        if header.is_gtid() || matches!(event, Event::Rotate { .. }) {
            self.open = None;
        }
        if let Event::Rotate { file, .. } = &event {
            self.file = file.clone();
        }
        let (text, thread) = match &event {
            Event::Query { statement, thread, .. } => (statement.clone(), *thread),
            _ => (ByteString::new(), 0),
        };
        let begins = text == "BEGIN"
            || text.starts_with("XA START ")
            || matches!(event, Event::Gtid(LogGtid::MariaDb { is_standalone: false, .. }));
        if begins && self.open.is_none() {
            self.open = Some(Transaction::new(self.file.clone(), (header, event.clone())));
        }
        let Some(open) = &mut self.open else {
            if let Some(xid) = text.strip_prefix("XA ROLLBACK ") {
                self.prepared.remove(xid);
            }
            return Some(match text.strip_prefix("XA COMMIT ").map(|xid| (xid, self.prepared.remove(xid))) {
                Some((_, Some(transaction))) => transaction.released(Some((header, thread))),
                Some((xid, None)) => Release::Unprepared(xid.to_owned(), header, event),
                None => Release::Event(header, event),
            });
        };
        if event == Event::Heartbeat {
            return None;
        }
        let is_prepare = event == Event::Prepare;
        let ends = is_prepare || event == Event::Commit || matches!(&*text, "COMMIT" | "ROLLBACK");
        open.handle_statement(&text);
        open.add((header, event), self.bytes_max);
        let mut transaction = self.open.take_if(|_| ends)?;
        if !is_prepare {
            return Some(transaction.released(None));
        }
        // Only its number counts now.
        let mut empty = Transaction::new(self.file.clone(), transaction.first.clone());
        empty.add(transaction.first.clone(), usize::MAX);
        empty.add((header, Event::Commit), usize::MAX);
        let held = self.prepared.values().filter(|held| held.events.is_some()).map(|held| held.bytes);
        if held.sum::<usize>() + transaction.bytes > self.bytes_max {
            transaction.events = None;
        }
        self.prepared.insert(transaction.xid.clone(), transaction);
        Some(empty.released(None))
    }
}

impl Transaction {
    fn new(file: ByteString, first: (Header, Event)) -> Self {
        let (events, savepoints, undone) = (Some(VecDeque::new()), Vec::new(), Vec::new());
        Self { file, first, events, count: 0, bytes: 0, end: 0, savepoints, undone, xid: String::new() }
    }

    fn add(&mut self, event: (Header, Event), bytes_max: usize) {
        self.bytes += event.1.size() + size_of_val(&event);
        (self.count, self.end) = (self.count + 1, event.0.end);
        match &mut self.events {
            Some(events) if self.bytes <= bytes_max => events.push_back(event),
            events => *events = None,
        }
    }

    /// Servers write these statements themselves, always in the same way.
    fn handle_statement(&mut self, text: &str) {
        let name = |name: &str| name.trim_matches(['`', '"']).to_lowercase();
        if let Some(savepoint) = text.strip_prefix("SAVEPOINT ") {
            self.savepoints.push((name(savepoint), self.count));
        } else if let Some(savepoint) = text.strip_prefix("ROLLBACK TO ").map(name) {
            // The log lacks a savepoint that precedes all changes.
            let set = self.savepoints.iter().rfind(|(known, _)| *known == savepoint);
            self.undo(set.map_or(0, |(_, count)| *count));
        } else if text == "ROLLBACK" {
            self.undo(0);
        } else if let Some(xid) = text.strip_prefix("XA END ") {
            xid.clone_into(&mut self.xid);
        }
    }

    /// The ranges stay in order, and apart.
    fn undo(&mut self, start: usize) {
        while self.undone.pop_if(|range| range.start >= start).is_some() {}
        self.undone.push(start..self.count);
    }

    fn released(self, commit: Option<(Header, u32)>) -> Release {
        Release::Transaction(Box::new(Replay { transaction: self, passed: 0, commit }))
    }
}

impl Replay {
    pub(super) const fn is_done(&self) -> bool {
        self.passed == self.transaction.count
    }

    /// Where the transaction begins.
    pub(super) fn place(&self) -> LogPlace {
        let position = self.transaction.first.0.start().unwrap_or_default();
        LogPlace { file: self.transaction.file.clone(), position }
    }

    /// The next event. None if the events were not kept: the shell then reads them from [`place`](Self::place) on, and gives each
    /// to [`pass`](Self::pass).
    pub(super) fn next(&mut self) -> Option<(Header, Event)> {
        let (header, event) = self.transaction.events.as_mut()?.pop_front()?;
        self.pass(header, event)
    }

    /// Whether an event that is read again is part of the log. The server makes up some at the start, which have no place. From
    /// `MariaDB` 11.4 on, those within a transaction have none either.
    pub(super) const fn takes(&self, header: &Header, event: &Event) -> bool {
        (header.end != 0 || self.passed > 0) && !matches!(event, Event::Format | Event::Heartbeat)
    }

    /// What the stream is to see of the next event; none if it does not belong to this transaction.
    pub(super) fn pass(&mut self, header: Header, event: Event) -> Option<(Header, Event)> {
        let Transaction { first, undone, end, .. } = &self.transaction;
        let at = self.passed;
        let range = undone.get(undone.partition_point(|range| range.end <= at));
        let is_undone = range.is_some_and(|range| range.contains(&at));
        self.passed += 1;
        if at == 0 && header != first.0 || self.is_done() && header.end != *end {
            return None;
        }
        Some(match (self.commit, event) {
            (Some((commit, thread)), _) if at == 0 => {
                (commit, Event::Query { thread, database: ByteString::new(), statement: "BEGIN".into() })
            }
            (commit, event) => {
                let event = if is_undone && matches!(event, Event::Rows(_)) { Event::Other } else { event };
                (commit.map_or(header, |(commit, _)| commit), event)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::binlog::Decoder;
    use super::*;

    /// A number stands for rows of the table with that number; all else is a statement.
    fn events(log: &str) -> Vec<(Header, Event)> {
        let event = |(at, text): (usize, &str)| {
            let event = match (text, text.parse::<u8>()) {
                (_, Ok(table)) => {
                    let bytes = [&[0, 0, 0, 0, 23][..], &[0; 14], &[table, 0, 0, 0, 0, 0, 0, 0, 0]].concat();
                    Decoder::new(false).decode(&bytes.into()).unwrap().1
                }
                ("PREPARE", _) => Event::Prepare,
                _ => Event::Query { thread: 1, database: "shop".into(), statement: text.into() },
            };
            (Header { length: 10, end: 10 * at as u64 + 14, ..Header::default() }, event)
        };
        log.split("; ").enumerate().map(event).collect()
    }

    /// The rows that are released, each with the number of the event whose place it has.
    #[track_caller]
    fn check(log: &str, expected: &str) {
        // With and without room in memory.
        for bytes_max in [usize::MAX / 2, 0] {
            let (events, mut lookahead, mut seen) = (events(log), Lookahead::new(bytes_max), Vec::new());
            for (header, event) in events.clone() {
                match lookahead.handle(header, event) {
                    Some(Release::Transaction(mut replay)) => {
                        let mut again =
                            events.iter().skip(usize::try_from(replay.place().position / 10).unwrap());
                        while !replay.is_done() {
                            let (header, event) = again.next().cloned().unwrap();
                            let passed = replay.next().or_else(|| replay.pass(header, event));
                            if let (header, Event::Rows(rows)) = passed.unwrap() {
                                seen.push(format!("{}@{}", rows.table, header.end / 10 - 1));
                            }
                        }
                    }
                    Some(Release::Unprepared(xid, ..)) => seen.push(format!("{xid}?")),
                    _ => {}
                }
            }
            assert_eq!(seen.join(" "), expected, "{bytes_max}");
        }
    }

    #[test]
    fn rows_without_a_place_are_read_again() {
        let mut events = events("BEGIN; 1; COMMIT");
        events[1].0.end = 0;
        let mut lookahead = Lookahead::new(0);
        let released = events.iter().find_map(|(header, event)| lookahead.handle(*header, event.clone()));
        let Some(Release::Transaction(mut replay)) = released else { panic!("the transaction has ended") };
        assert!(!replay.takes(&Header::default(), &Event::Other));
        for (header, event) in events {
            assert!(replay.takes(&header, &event) && replay.pass(header, event).is_some());
        }
        assert!(replay.is_done());
    }

    #[test]
    fn rollback_drops_all_rows() {
        check("BEGIN; 1; ROLLBACK; BEGIN; 2; COMMIT; BEGIN; 3", "2@4");
    }

    #[test]
    fn rollback_to_savepoints() {
        check(
            "BEGIN; 1; SAVEPOINT `a`; 2; SAVEPOINT b; 3; ROLLBACK TO b; 4; ROLLBACK TO `A`; 5; COMMIT",
            "1@1 5@9",
        );
        check("BEGIN; SAVEPOINT a; 1; SAVEPOINT a; 2; ROLLBACK TO a; 3; ROLLBACK TO a; COMMIT", "1@2");
        check("BEGIN; 1; ROLLBACK TO first; 2; COMMIT", "2@3");
    }

    #[test]
    fn prepared_transaction_waits_for_its_outcome() {
        let prepared = "XA START a; 1; XA END a; PREPARE; XA START b; 2; XA END b; PREPARE; BEGIN; 3; COMMIT";
        check(&format!("{prepared}; XA ROLLBACK a; XA COMMIT b; XA COMMIT c"), "3@9 2@12 c?");
    }
}
