//! `ottla recover`: what is left after a loss, what may be lost, and the way back.
//!
//! [`quorum`] works on the disks of a stopped node, [`tiers`] on a store and a running cluster. Each reads what is left, makes a plan
//! without any IO, and executes it in steps that can be interrupted and repeated. The crate never deletes a record or an object.

pub mod quorum;
pub mod tiers;

use std::fmt;

use ottla_record::Offset;

/// Why a recovery cannot begin or go on, with the remedy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RecoverError(String);

impl RecoverError {
    fn of(cause: impl ToString) -> Self {
        Self(cause.to_string())
    }
}

/// What becomes of some offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// No copy was found.
    Lost,
    /// No copy was found, but they may not exist at all.
    MayBeLost,
    /// They stay where they are, and clients cannot read them.
    LeftOut,
}

/// Offsets of a partition that a recovery does not bring back. Its text is one line, which scripts may parse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// What becomes of them.
    pub verdict: Verdict,
    /// The partition, such as `orders-0`.
    pub partition: String,
    /// The first offset.
    pub start: Offset,
    /// The offset behind the last one, if it is known.
    pub end: Option<Offset>,
    /// The cause.
    pub reason: String,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            Verdict::Lost => "lost",
            Verdict::MayBeLost => "may be lost",
            Verdict::LeftOut => "left out",
        };
        let end = self.end.map_or_else(|| "and later".to_owned(), |end| format!("to {}", end.0 - 1));
        write!(f, "{verdict}: {} offsets {} {end}: {}", self.partition, self.start, self.reason)
    }
}

/// Ids of nodes, separated by commas.
pub fn id_list(ids: impl IntoIterator<Item = impl ToString>) -> String {
    ids.into_iter().map(|id| id.to_string()).collect::<Vec<_>>().join(",")
}
