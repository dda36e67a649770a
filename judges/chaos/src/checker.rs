//! Compares what clients were told with what a topic has at the end. It has no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::history::{Event, RecordId, Stored};

/// How often an acknowledged record must be there. With both, first copies are in the order of their lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Promise {
    ExactlyOnce,
    AtLeastOnce,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    /// An acknowledged or committed record is missing, or a consumer has not got it.
    Lost,
    Doubled,
    Reordered,
    /// A record of an aborted transaction is visible.
    Aborted,
    /// Only a part of a transaction is visible.
    Torn,
    /// A record is not at the offset that its producer was told.
    Moved,
    /// No producer has sent the record, or a consumer has read one that the topic does not have there.
    Phantom,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) kind: FaultKind,
    pub(crate) id: RecordId,
    /// The partition and offset at which it shows, if there are any.
    pub(crate) place: Option<(i32, i64)>,
}

impl Fault {
    fn at(kind: FaultKind, record: &Stored) -> Self {
        Self { kind, id: record.id.clone(), place: Some((record.partition, record.offset)) }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.id)?;
        self.place.map_or(Ok(()), |(partition, offset)| write!(f, " in partition {partition} at {offset}"))
    }
}

/// What a producer knows of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// It may be there or not, and may come late.
    Unknown,
    /// It must be there.
    Stored,
    /// It must be there if any record of its transaction is.
    InDoubt,
    /// It must not be there.
    Aborted,
}

/// The records that were sent to a topic, each with its fate and the offset that its producer was told.
#[derive(Debug, Default)]
pub(crate) struct Expected(BTreeMap<RecordId, (Fate, Option<i64>)>);

impl Expected {
    /// What these producers have sent.
    pub(crate) fn sent_by(producers: &[&str], events: &[Event]) -> Self {
        let mut transactions = BTreeMap::new();
        for event in events {
            match event {
                Event::Begun { producer, number } => transactions.insert((producer, *number), Fate::InDoubt),
                Event::Committed { producer, number } => {
                    transactions.insert((producer, *number), Fate::Stored)
                }
                Event::Aborted { producer, number } => {
                    transactions.insert((producer, *number), Fate::Aborted)
                }
                _ => None,
            };
        }
        let mut records = BTreeMap::new();
        for event in events {
            let (id, fate, offset) = match event {
                Event::Sent(id) => (id, Fate::Unknown, None),
                Event::Acknowledged(id, offset) => (id, Fate::Stored, *offset),
                _ => continue,
            };
            if producers.contains(&id.producer.as_str()) {
                let fate = transactions.get(&(&id.producer, id.number)).copied().unwrap_or(fate);
                records.insert(id.clone(), (fate, offset));
            }
        }
        Self(records)
    }

    /// What a copy of this topic must have.
    pub(crate) fn copy_of(topic: &[Stored]) -> Self {
        Self(topic.iter().map(|record| (record.id.clone(), (Fate::Stored, None))).collect())
    }

    /// How many records must be there.
    pub(crate) fn promised(&self) -> usize {
        self.0.values().filter(|(fate, _)| *fate == Fate::Stored).count()
    }
}

/// Judges the committed records of a topic, which are in the order of their offsets within each partition.
pub(crate) fn check_topic(expected: &Expected, promise: Promise, topic: &[Stored]) -> Vec<Fault> {
    let mut faults = Vec::new();
    let mut seen = BTreeSet::new();
    let mut newest = BTreeMap::new();
    for record in topic {
        let id = &record.id;
        let Some(&(fate, offset)) = expected.0.get(id) else {
            faults.push(Fault::at(FaultKind::Phantom, record));
            continue;
        };
        if !seen.insert(id) {
            faults.extend((promise == Promise::ExactlyOnce).then(|| Fault::at(FaultKind::Doubled, record)));
            continue;
        }
        if fate == Fate::Aborted {
            faults.push(Fault::at(FaultKind::Aborted, record));
        }
        if offset.is_some_and(|offset| (id.lane, offset) != (record.partition, record.offset)) {
            faults.push(Fault::at(FaultKind::Moved, record));
        }
        if fate != Fate::Unknown {
            let before = newest.insert((&id.producer, id.lane), id.number);
            if before.is_some_and(|before| before > id.number) {
                faults.push(Fault::at(FaultKind::Reordered, record));
            }
        }
    }
    let visible: BTreeSet<(&String, u64)> = seen.iter().map(|id| (&id.producer, id.number)).collect();
    for (id, (fate, offset)) in expected.0.iter().filter(|(id, _)| !seen.contains(id)) {
        let kind = match fate {
            Fate::Stored => FaultKind::Lost,
            Fate::InDoubt if visible.contains(&(&id.producer, id.number)) => FaultKind::Torn,
            Fate::InDoubt | Fate::Unknown | Fate::Aborted => continue,
        };
        faults.push(Fault { kind, id: id.clone(), place: offset.map(|offset| (id.lane, offset)) });
    }
    faults
}

/// Judges what a consumer has read while the topic was written: all of its committed records and no others, in their order,
/// and again only after an assignment.
pub(crate) fn check_consumer(
    name: &str,
    events: &[Event],
    expected: &Expected,
    topic: &[Stored],
) -> Vec<Fault> {
    let place = |record: &Stored| (record.partition, record.offset);
    let stored: BTreeMap<(i32, i64), &RecordId> =
        topic.iter().map(|record| (place(record), &record.id)).collect();
    let mut faults = Vec::new();
    let mut read = BTreeSet::new();
    let mut positions = BTreeMap::new();
    for event in events {
        match event {
            Event::Assigned { consumer, partition } if consumer == name => {
                positions.remove(partition);
            }
            Event::Read { consumer, record } if consumer == name => {
                if stored.get(&place(record)) != Some(&&record.id) {
                    let is_aborted = matches!(expected.0.get(&record.id), Some((Fate::Aborted, _)));
                    faults.push(Fault::at(
                        if is_aborted { FaultKind::Aborted } else { FaultKind::Phantom },
                        record,
                    ));
                    continue;
                }
                let is_new = read.insert(place(record));
                let position = positions.entry(record.partition).or_insert(-1);
                if record.offset <= *position {
                    faults.push(Fault::at(
                        if is_new { FaultKind::Reordered } else { FaultKind::Doubled },
                        record,
                    ));
                }
                *position = record.offset.max(*position);
            }
            _ => {}
        }
    }
    let unread = topic.iter().filter(|record| !read.contains(&place(record)));
    faults.extend(unread.map(|record| Fault::at(FaultKind::Lost, record)));
    faults
}

/// Judges the latest count of each producer's records. A fault's number is the count that was found.
pub(crate) fn check_counts(counts: &BTreeMap<String, u64>, topic: &[Stored]) -> Vec<Fault> {
    let mut right: BTreeMap<&String, u64> = counts.keys().map(|producer| (producer, 0)).collect();
    for record in topic {
        *right.entry(&record.id.producer).or_default() += 1;
    }
    let judge = |(producer, right): (&String, u64)| {
        let count = counts.get(producer).copied().unwrap_or(0);
        let kind = if count < right { FaultKind::Lost } else { FaultKind::Doubled };
        (count != right).then(|| Fault { kind, id: RecordId::new(producer, 0, count), place: None })
    };
    right.into_iter().filter_map(judge).collect()
}

#[cfg(test)]
mod tests;
