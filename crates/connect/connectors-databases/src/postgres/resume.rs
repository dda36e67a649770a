//! What Kafka has already, when reading goes on after a stop.

use super::Lsn;
use super::position::{MessageType, Position};

/// What is to be left out after a restart. The server sends whole transactions, in the order of their commits.
#[derive(Debug, Default)]
pub(super) struct Resume {
    /// Transactions that end before it are done.
    commit: Lsn,
    /// The transaction in which the task stopped, until the server sends it or a later one.
    interrupted: Option<Interrupted>,
    /// Whether some records of its last row may be missing.
    is_partial: bool,
    /// What is left out of the transaction at hand.
    skips: Skips,
}

/// A transaction of which Kafka has only the first rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Interrupted {
    xid: i64,
    /// Rows before this position are done.
    lsn: Lsn,
    /// So many rows at that position are done, too. Those of a `COPY` share one.
    rows: i64,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Skips {
    #[default]
    Nothing,
    /// All of the transaction.
    All,
    /// Its first rows.
    Until(Interrupted),
}

/// What Kafka has of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Nothing.
    New,
    /// The first record for certain, and perhaps the others.
    Begun,
    Done,
}

impl Resume {
    pub(super) fn behind(position: &Position) -> Self {
        let is_row = !matches!(position.message, None | Some(MessageType::Begin | MessageType::Commit));
        let last = position.transaction.zip(position.lsn).filter(|_| is_row);
        Self {
            commit: position.commit.unwrap_or_default(),
            interrupted: last.map(|(xid, lsn)| Interrupted { xid, lsn, rows: position.rows.max(1) }),
            is_partial: position.is_partial,
            skips: Skips::Nothing,
        }
    }

    /// A transaction begins, with the position of its commit and its number. Returns whether all of it is done.
    pub(super) fn begin(&mut self, final_lsn: Lsn, xid: i64) -> bool {
        self.skips = if final_lsn < self.commit {
            Skips::All
        } else {
            // Only the first transaction that is not done can be the interrupted one.
            self.interrupted
                .take()
                .filter(|interrupted| interrupted.xid == xid)
                .map_or(Skips::Nothing, Skips::Until)
        };
        self.skips == Skips::All
    }

    /// Whether some rows of the transaction at hand are done.
    pub(super) const fn is_cut(&self) -> bool {
        matches!(self.skips, Skips::Until(..))
    }

    /// Whether all of the transaction at hand is done.
    pub(super) fn is_done(&self) -> bool {
        self.skips == Skips::All
    }

    /// The transaction ends. Returns whether all of it was done before.
    pub(super) fn end(&mut self) -> bool {
        std::mem::take(&mut self.skips) == Skips::All
    }

    /// Whether a message at this position is done.
    pub(super) fn skips(&mut self, lsn: Lsn) -> bool {
        self.row(lsn) != Progress::New
    }

    /// What Kafka has of a row at this position.
    pub(super) fn row(&mut self, lsn: Lsn) -> Progress {
        match &mut self.skips {
            Skips::Nothing => Progress::New,
            Skips::All => Progress::Done,
            Skips::Until(last) if lsn < last.lsn => Progress::Done,
            Skips::Until(last) if lsn == last.lsn && last.rows > 0 => {
                last.rows -= 1;
                if last.rows == 0 && self.is_partial { Progress::Begun } else { Progress::Done }
            }
            Skips::Until(..) => {
                self.skips = Skips::Nothing;
                Progress::New
            }
        }
    }
}
