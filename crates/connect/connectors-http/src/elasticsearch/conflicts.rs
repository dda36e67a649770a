//! Tells records that only come again from those that a version conflict has lost.
//!
//! A document with a higher version than its record's offset is normal after a restart: the record with that offset follows. If it
//! never does, the version is from a topic that was deleted since, or from the partition that the key had before.

use std::collections::{BTreeSet, HashMap};

use bytestring::ByteString;

/// So many documents are followed. That is enough to notice a cause, since each concerns many.
const DOCUMENTS_MAX: usize = 10_000;

type Partition = (ByteString, i32);
/// Index and identity.
type Document = (String, String);

/// Documents whose versions are ahead of their records.
#[derive(Debug, Default)]
pub(super) struct Conflicts {
    /// Each with the partition in which the record of its version is due, and that version.
    ahead: HashMap<Document, (Partition, i64)>,
    /// Whether records have come since the last call of [`Conflicts::poll_lost`].
    is_busy: bool,
}

impl Conflicts {
    /// Notes an operation that has met a higher version.
    pub(super) fn handle_conflict(&mut self, document: &Document, partition: &Partition, version: i64) {
        self.is_busy = true;
        if self.ahead.len() < DOCUMENTS_MAX {
            self.ahead.insert(document.clone(), (partition.clone(), version));
        }
    }

    /// Notes an operation whose version the document has.
    pub(super) fn handle_done(&mut self, document: &Document) {
        self.is_busy = true;
        self.ahead.remove(document);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ahead.is_empty()
    }

    /// The indices that have lost records: their partitions, which are done up to `offsets`, have passed the versions or have ended.
    pub(super) fn poll_lost(&mut self, offsets: &[(Partition, i64)]) -> BTreeSet<String> {
        let is_busy = std::mem::take(&mut self.is_busy);
        let mut lost = BTreeSet::new();
        self.ahead.retain(|(index, _), (partition, version)| {
            let has_passed = offsets.iter().any(|(known, next)| known == partition && next > version);
            if has_passed || !is_busy {
                lost.insert(index.clone());
            }
            is_busy && !has_passed
        });
        lost
    }

    /// Forgets partitions that other tasks read now.
    pub(super) fn forget(&mut self, partitions: &[Partition]) {
        self.ahead.retain(|_, (partition, _)| !partitions.contains(partition));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conflict_is_a_loss_unless_the_record_of_the_version_follows() {
        let (document, partition): (Document, Partition) = (("orders".into(), "a".into()), ("t".into(), 0));
        let lost = |conflicts: &mut Conflicts, next| conflicts.poll_lost(&[(partition.clone(), next)]).len();
        let mut conflicts = Conflicts::default();
        conflicts.handle_conflict(&document, &partition, 9);
        assert_eq!(lost(&mut conflicts, 5), 0);
        conflicts.handle_done(&document);
        assert_eq!((lost(&mut conflicts, 10), lost(&mut conflicts, 10)), (0, 0));
        conflicts.handle_conflict(&document, &partition, 12);
        assert_eq!(lost(&mut conflicts, 13), 1, "the partition has another record there");
        conflicts.handle_conflict(&document, &partition, 99);
        assert_eq!((lost(&mut conflicts, 14), lost(&mut conflicts, 14)), (0, 1), "the partition has ended");
    }
}
