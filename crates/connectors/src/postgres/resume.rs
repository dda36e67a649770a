//! What Kafka has already, when reading goes on after a stop.

use super::Lsn;
use super::position::{MessageType, Position};

/// What is to be left out after a restart. The server sends whole transactions, in the order of their commits.
#[derive(Debug, Default)]
pub(super) struct Resume {
    /// Transactions that end before it are done.
    commit: Lsn,
    /// In this transaction, rows up to a position are done, and so many at the position itself.
    cut: Option<(i64, Lsn, i64)>,
    /// Whether some records of the last of these rows may be missing.
    is_partial: bool,
    /// What is left out of the transaction at hand.
    skips: Skips,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Skips {
    #[default]
    Nothing,
    /// All of the transaction.
    All,
    /// Rows up to this position, and so many at it.
    Until(Lsn, i64),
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
        let cut = position.transaction.zip(position.lsn).filter(|_| is_row);
        let cut = cut.map(|(transaction, lsn)| (transaction, lsn, position.rows.max(1)));
        Self {
            commit: position.commit.unwrap_or_default(),
            cut,
            is_partial: position.is_partial,
            skips: Skips::Nothing,
        }
    }

    /// A transaction begins, with the position of its commit and its number. Returns whether all of it is done.
    pub(super) fn begin(&mut self, final_lsn: Lsn, xid: i64) -> bool {
        self.skips = if final_lsn < self.commit {
            Skips::All
        } else {
            // Only the first transaction that is not done can be the one that was cut.
            match self.cut.take() {
                Some((cut, lsn, rows)) if cut == xid => Skips::Until(lsn, rows),
                _ => Skips::Nothing,
            }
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
            Skips::Until(last, _) if lsn < *last => Progress::Done,
            Skips::Until(last, rows) if lsn == *last && *rows > 0 => {
                *rows -= 1;
                if *rows == 0 && self.is_partial { Progress::Begun } else { Progress::Done }
            }
            Skips::Until(..) => {
                self.skips = Skips::Nothing;
                Progress::New
            }
        }
    }
}
