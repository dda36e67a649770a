//! Options of a simulated power loss.

use std::collections::BTreeSet;

use super::dice::Dice;
use super::tree::{NameChange, NodeId};

/// What a power loss may destroy. The default is what can happen on ext4 and xfs.
#[derive(Debug, Clone, Copy, Default)]
pub struct CrashOptions {
    /// What may happen to unsynced names.
    pub names: NamesAfterCrash,
    /// Content of bytes within a file's length that were never written.
    pub growth: Growth,
    /// Suffixes of files in which sectors that were being written may have flipped bits.
    pub corrupt_in_flight: Option<&'static str>,
}

/// What may happen to names that were created, renamed or removed since the directory was last synced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NamesAfterCrash {
    /// Each directory keeps a prefix of its changes, as with a journal.
    #[default]
    Ordered,
    /// Any subset of them may be lost, as POSIX allows.
    AnySubset,
}

/// Content of bytes within a file's length that were never written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Growth {
    /// Zeros.
    Zeros,
    /// Old content of the disk.
    Garbage,
    /// Either, for each file.
    #[default]
    Either,
}

/// The name changes that survive, in order.
pub(super) fn surviving_names<'a>(
    changes: &'a [NameChange],
    dice: &mut Dice,
    rule: NamesAfterCrash,
) -> Vec<&'a NameChange> {
    // Losing all and losing none are drawn more often than other results.
    let loss = *dice.pick(&[0, 0, 1, 2, 4, 8]);
    match rule {
        NamesAfterCrash::AnySubset => {
            let mut astray: BTreeSet<NodeId> = BTreeSet::new();
            let survives = |change: &&NameChange| {
                // If an earlier rename of a file was lost, a later one does not find it under its old name.
                let lost = change.node().is_some_and(|node| astray.contains(&node)) || dice.one_in(loss);
                astray.extend(change.node().filter(|_| lost));
                !lost
            };
            changes.iter().filter(survives).collect()
        }
        NamesAfterCrash::Ordered => {
            let mut stopped: BTreeSet<NodeId> = BTreeSet::new();
            let mut kept = Vec::with_capacity(changes.len());
            for change in changes {
                let directories = change.directories();
                if directories.iter().any(|d| stopped.contains(d)) || dice.one_in(loss) {
                    stopped.extend(directories);
                } else {
                    kept.push(change);
                }
            }
            kept
        }
    }
}
