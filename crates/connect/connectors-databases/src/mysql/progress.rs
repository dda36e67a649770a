//! Where reading stands in the log, and from where it would go on after a stop.

use bytestring::ByteString;
use ottla_debezium::Timestamp;

use super::Product;
use super::binlog::{Header, LogGtid};
use super::gtids::GtidSet;
use super::position::Position;
use super::proof::{Landmark, Proof};

/// The place of the event at hand. Its rules are Debezium's, so that each can go on where the other stopped.
#[derive(Debug, Clone)]
pub(super) struct Progress {
    /// What is stored with a record.
    pub(super) position: Position,
    /// Where the event at hand begins.
    pub(super) start: u64,
    /// Where it ends.
    end: u64,
    /// The transaction at hand.
    pub(super) gtid: Option<ByteString>,
    /// The transactions up to the one at hand; none if those before are unknown.
    gtids: Option<GtidSet>,
    /// The row of the event at hand.
    pub(super) row: usize,
    /// The connection that ran the transaction.
    pub(super) thread: Option<u32>,
    /// The statement that changed the rows.
    pub(super) query: Option<ByteString>,
    /// The time of the event before, or of the transaction if it has a number.
    pub(super) time: Option<Timestamp>,
    pub(super) is_in_transaction: bool,
    /// The server that is read: its identity in proofs, and its `server_id`.
    pub(super) reads: Option<(ByteString, u32)>,
}

impl Progress {
    /// Behind `position`, where the transactions in `gtids` are done.
    pub(super) fn new(position: Position, gtids: Option<GtidSet>) -> Self {
        Self {
            start: position.position,
            end: position.position,
            position,
            gtid: None,
            gtids,
            row: 0,
            thread: None,
            query: None,
            time: None,
            is_in_transaction: false,
            reads: None,
        }
    }

    /// Moves to an event.
    pub(super) fn at(&mut self, header: &Header) {
        self.position.server = header.server;
        let Some(start) = header.start() else { return };
        self.start = start;
        self.end = header.end;
        if header.is_gtid() {
            self.prove(header);
        }
        if !self.is_in_transaction {
            self.position.position = self.end;
            self.position.rows = 0;
            self.position.events = 0;
        }
    }

    /// Takes the first event of a file. Without numbers of transactions, only this event tells which file a position means.
    pub(super) fn begin_file(&mut self, header: &Header) {
        if self.position.gtids.is_none() && header.start().is_some() {
            self.prove(header);
        }
    }

    fn prove(&mut self, header: &Header) {
        let Some((server, id)) = &self.reads else { return };
        let is_needed = self.position.gtids.is_none() || header.server == *id;
        let landmark = Landmark::of(self.position.file.clone(), header).filter(|_| is_needed);
        self.position.proof = Some(Proof { server: server.clone(), landmark }.to_string().into());
    }

    /// Another file follows.
    pub(super) fn rotate(&mut self, file: ByteString, position: u64) {
        self.position.file = file;
        self.position.position = position;
        self.position.rows = 0;
        self.position.events = 0;
        self.start = position;
        self.end = position;
        self.row = 0;
    }

    /// The transaction with this number follows.
    pub(super) fn number(&mut self, gtid: &LogGtid, server: u32) {
        self.position.gtids = self.finished();
        self.gtid = Some(match gtid {
            LogGtid::MySql { source, number, .. } => format!("{source}:{number}").into(),
            LogGtid::MariaDb { domain, number, .. } => format!("{domain}-{server}-{number}").into(),
        });
        let Some(gtids) = &mut self.gtids else { return };
        match gtid {
            LogGtid::MySql { source, number, .. } => gtids.add_mysql(source, *number),
            LogGtid::MariaDb { domain, number, .. } => gtids.add_mariadb(*domain, server, *number),
        }
    }

    /// A transaction begins with the event at hand. Returns its name.
    pub(super) fn begin(&mut self) -> ByteString {
        self.position.rows = 0;
        self.position.events = 0;
        self.position.position = self.start;
        self.is_in_transaction = true;
        let place = || format!("file={},pos={}", self.position.file, self.position.position).into();
        self.gtid.clone().unwrap_or_else(place)
    }

    /// The transaction, or the single statement, ends with the event at hand.
    pub(super) fn commit(&mut self) {
        self.position.gtids = self.finished();
        self.position.position = self.end;
        self.position.rows = 0;
        self.position.events = 0;
        self.is_in_transaction = false;
        self.thread = None;
        self.query = None;
    }

    fn finished(&self) -> Option<ByteString> {
        let gtids = self.gtids.as_ref().filter(|gtids| !gtids.is_empty())?;
        Some(gtids.to_string().into())
    }

    /// The event at hand is done.
    pub(super) fn complete(&mut self, header: &Header, gtid: Option<&LogGtid>, product: Product) {
        // Events of an open transaction count, and the one that began it.
        self.position.events += 1;
        let seconds = Timestamp(i64::from(header.seconds) * 1_000_000);
        let committed = match gtid {
            Some(LogGtid::MySql { committed, .. }) if *committed != 0 => Timestamp(*committed),
            _ => seconds,
        };
        let is_numbered = self.gtid.is_some() && product == Product::MySql;
        if self.time.is_none() || !is_numbered || gtid.is_some() {
            self.time = Some(committed).filter(|time| time.0 != 0).or(self.time);
        }
    }

    /// Moves to a row of the event at hand.
    pub(super) const fn at_row(&mut self, row: usize) {
        self.row = row;
        self.position.rows = row as u64 + 1;
    }
}
