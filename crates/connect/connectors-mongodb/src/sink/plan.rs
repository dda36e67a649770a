//! Few commands for the writes of a collection. Each command waits for the disks of a majority, so their number decides the speed.

use std::collections::HashSet;

use mongodb::bson::{RawArrayBuf, RawDocumentBuf, rawdoc};

use super::write::{Verb, Write};

/// A command ends before this size, unless it has only one statement.
const COMMAND_BYTES: usize = 4 << 20;

/// A write, with the place of its record in the batch.
pub(super) type Placed = (usize, Write);

/// Puts the deletes first and drops the writes that they would undo, which leaves the same documents. An earlier delete cannot break a
/// unique index; all other writes keep their order. Nothing passes a write that names no `_id`.
pub(super) fn deletes_first(mut writes: Vec<Placed>) -> Vec<Placed> {
    // From the last write to the first.
    let (mut planned, mut deletes, mut deleted) =
        (Vec::with_capacity(writes.len()), Vec::new(), HashSet::new());
    while let Some((place, write)) = writes.pop() {
        match &write.target {
            Some(target) if deleted.contains(target) => {}
            Some(target) if write.verb == Verb::Delete => {
                deleted.insert(target.clone());
                deletes.push((place, write));
            }
            Some(_) => planned.push((place, write)),
            None => {
                planned.append(&mut deletes);
                deleted.clear();
                planned.push((place, write));
            }
        }
    }
    planned.append(&mut deletes);
    planned.reverse();
    planned
}

/// The first writes, as many as fit into one command.
pub(super) fn next_command(writes: &[Placed], writes_max: usize) -> &[Placed] {
    let mut bytes = 0;
    let fitting = writes.iter().take(writes_max).enumerate().take_while(|(at, (_, write))| {
        bytes += write.statement.as_bytes().len();
        *at == 0 || write.verb == writes[0].1.verb && bytes <= COMMAND_BYTES
    });
    &writes[..fitting.count()]
}

/// The command for writes of one verb.
pub(super) fn command(collection: &str, verb: Verb, writes: &[Placed], is_ordered: bool) -> RawDocumentBuf {
    let statements = RawArrayBuf::from_iter(writes.iter().map(|(_, write)| &write.statement));
    match verb {
        Verb::Insert => rawdoc! {"insert": collection, "ordered": is_ordered, "documents": statements},
        Verb::Update => rawdoc! {"update": collection, "ordered": is_ordered, "updates": statements},
        Verb::Delete => rawdoc! {"delete": collection, "ordered": is_ordered, "deletes": statements},
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// Without a target, the write deletes all.
    fn placed(writes: &[(bool, Option<u8>)]) -> Vec<Placed> {
        let write = |(deletes, id): &(bool, Option<u8>)| Write {
            verb: if *deletes || id.is_none() { Verb::Delete } else { Verb::Update },
            statement: RawDocumentBuf::new(),
            target: id.map(|id| vec![id]),
        };
        writes.iter().map(write).enumerate().collect()
    }

    /// For each document, the updates that it has had since it was created.
    fn apply(writes: &[Placed]) -> BTreeMap<Vec<u8>, Vec<usize>> {
        let mut documents = BTreeMap::from([(vec![0], vec![usize::MAX])]);
        for (place, write) in writes {
            match (write.verb, write.target.clone()) {
                (_, None) => documents.clear(),
                (Verb::Delete, Some(id)) => drop(documents.remove(&id)),
                (_, Some(id)) => documents.entry(id).or_default().push(*place),
            }
        }
        documents
    }

    proptest! {
        #[test]
        fn plan_leaves_the_same_documents(writes in prop::collection::vec((any::<bool>(), prop::option::weighted(0.9, 0..4_u8)), 0..30)) {
            prop_assert_eq!(apply(&deletes_first(placed(&writes))), apply(&placed(&writes)));
        }
    }

    #[test]
    fn alternating_writes_need_two_commands() {
        let planned =
            deletes_first(placed(&[(false, Some(1)), (true, Some(2)), (false, Some(3)), (true, Some(4))]));
        let places = |writes: &[Placed]| writes.iter().map(|(place, _)| *place).collect::<Vec<_>>();
        assert_eq!(places(next_command(&planned, 9)), [1, 3]);
        assert_eq!(places(next_command(&planned[2..], 9)), [0, 2]);
        assert_eq!(places(next_command(&planned, 1)), [1]);
    }
}
