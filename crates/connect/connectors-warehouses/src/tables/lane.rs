//! The batches of one partition, and up to where the partition is done.
//!
//! Records that follow each other make a *round*, with a batch for each of their tables. Rounds are written in order. For a target that
//! keeps no position, the round is first noted with the group's offset: the next task then builds the same one, with the same stamp.

use std::collections::{BTreeMap, VecDeque};

use xxhash_rust::xxh3::xxh3_64;

use super::batch::{OpenBatch, Partition};

/// The first word of a note. Others are the stamp and, for a round, its end and `TABLE=HANDLE` with a hash of each table's name.
const NOTE: &str = "ottla.table.1";

/// The handles of so many tables fit into a note, for which brokers take 4,096 bytes.
const ANNOUNCED_TABLES_MAX: usize = 16;

/// The state of a partition.
#[derive(Debug, Clone)]
pub(super) struct Lane {
    partition: Partition,
    /// Behind the last record that the task has seen.
    next: Option<i64>,
    /// That of the last round.
    stamp: i64,
    open: Option<Round>,
    sealed: VecDeque<Round>,
    /// The round that an earlier task has begun, until all its records have come.
    begun: Option<Begun>,
    /// The table, first and last offset of each batch that the target has taken, but not yet stored.
    pending: Vec<(String, i64, i64)>,
    /// For each table that has been asked: before which offset it has all records.
    pub(super) positions: BTreeMap<String, Option<i64>>,
    /// The group's offset at the start, if a table writer has committed it. If not, it is new or was reset.
    pub(super) resumed_at: Option<i64>,
}

/// Batches that are written together.
#[derive(Debug, Clone)]
pub(super) struct Round {
    start: i64,
    end: i64,
    /// Zero until the round is prepared.
    stamp: i64,
    /// The handles that the note has, by hashes of the names of tables. They outlast the batches that are written.
    handles: Vec<(String, String)>,
    pub(super) batches: BTreeMap<String, OpenBatch>,
}

#[derive(Debug, Clone)]
struct Begun {
    start: i64,
    end: i64,
    handles: Vec<(String, String)>,
}

impl Lane {
    /// For a partition with this offset and note of the group.
    pub(super) fn new(partition: Partition, committed: Option<(i64, &str)>) -> Self {
        let (start, note) = committed.unwrap_or_default();
        let mut words = note.split(' ');
        let has_note = words.next() == Some(NOTE);
        let mut number = || words.next().filter(|_| has_note).and_then(|word| word.parse::<i64>().ok());
        let (stamp, end) = (number().unwrap_or_default(), number());
        let handles = words
            .filter_map(|word| word.split_once('='))
            .map(|(table, handle)| (table.into(), handle.into()));
        let begun = end.map(|end| Begun { start, end, handles: handles.collect() });
        let (sealed, pending, positions) = Default::default();
        Self {
            partition,
            next: None,
            stamp,
            open: None,
            sealed,
            begun,
            pending,
            positions,
            resumed_at: has_note.then_some(start),
        }
    }

    /// Comes before the rows of each record. Returns false if the partition has gone back, as one does that was created anew.
    pub(super) fn arrive(&mut self, offset: i64, batch_bytes: usize, announces: bool) -> bool {
        if self.next.is_some_and(|next| offset < next) {
            return false;
        }
        self.begun.take_if(|begun| offset < begun.start);
        self.read_up_to(offset);
        let is_full = |round: &Round| {
            announces && round.batches.len() >= ANNOUNCED_TABLES_MAX || round.bytes() >= batch_bytes
        };
        if self.open.as_ref().is_some_and(is_full) {
            self.seal();
        }
        true
    }

    /// Comes after them. A record at which the task ends must not count as done.
    pub(super) fn pass(&mut self, offset: i64) {
        self.next = Some(offset + 1);
    }

    /// No more records come before this offset.
    pub(super) fn read_up_to(&mut self, offset: i64) {
        let Some(Begun { start, end, handles }) = self.begun.take_if(|begun| offset >= begun.end) else {
            return;
        };
        let Some(mut round) = self.open.take() else { return };
        (round.start, round.end, round.stamp, round.handles) = (start, end, self.stamp, handles);
        for (table, open) in &mut round.batches {
            let noted = round.handles.iter().find(|(name, _)| *name == hashed(table));
            open.batch.handle = noted.map(|(_, handle)| handle.clone()).unwrap_or_default();
            (open.batch.stamp, open.batch.is_repeat) = (self.stamp, true);
            open.seal();
        }
        self.sealed.push_back(round);
    }

    /// The batch for the row of a record.
    pub(super) fn batch(&mut self, table: &str, offset: i64) -> &mut OpenBatch {
        let new =
            || Round { start: offset, end: offset, stamp: 0, handles: Vec::new(), batches: BTreeMap::new() };
        let round = self.open.get_or_insert_with(new);
        round.end = offset + 1;
        if !round.batches.contains_key(table) {
            round.batches.insert(table.to_owned(), OpenBatch::new(self.partition.clone(), offset));
        }
        round.batches.get_mut(table).expect("the round has just got the batch")
    }

    /// The same if it has rows already.
    pub(super) fn open_batch(&self, table: &str) -> Option<&OpenBatch> {
        self.open.as_ref()?.batches.get(table)
    }

    /// The tables of the open round, each with the bytes of its rows.
    pub(super) fn open_bytes(&self) -> impl Iterator<Item = (&str, usize)> {
        self.open.iter().flat_map(|round| &round.batches).map(|(table, open)| (table.as_str(), open.bytes))
    }

    /// All batches for a table that are in memory.
    pub(super) fn batches_mut<'a>(&'a mut self, table: &'a str) -> impl Iterator<Item = &'a mut OpenBatch> {
        self.sealed.iter_mut().chain(&mut self.open).filter_map(move |round| round.batches.get_mut(table))
    }

    /// Ends the open round, unless it repeats one whose records have not all come.
    pub(super) fn seal(&mut self) {
        if let Some(mut round) = self.open.take_if(|_| self.begun.is_none()) {
            round.batches.values_mut().for_each(OpenBatch::seal);
            self.sealed.push_back(round);
        }
    }

    /// The round that is written next. It gets its stamp here; `now` is in microseconds.
    pub(super) fn prepare(&mut self, now: i64) -> Option<&mut Round> {
        let round = self.sealed.front_mut()?;
        if round.stamp == 0 {
            self.stamp = now.max(self.stamp + 1);
            round.stamp = self.stamp;
            round.batches.values_mut().for_each(|open| open.batch.stamp = round.stamp);
        }
        Some(round)
    }

    /// Whether no task has prepared a round since the group's offset was last reset.
    pub(super) const fn is_new(&self) -> bool {
        self.stamp == 0
    }

    /// That round, once it has its stamp.
    pub(super) fn prepared(&self) -> Option<&Round> {
        self.sealed.front().filter(|round| round.stamp != 0)
    }

    /// Takes refused rows out of its batch for a table. Returns whether that had them all.
    pub(super) fn refuse(&mut self, table: &str, offsets: &[i64]) -> bool {
        let open = self.sealed.front_mut().and_then(|round| round.batches.get_mut(table));
        open.is_some_and(|open| open.remove(offsets))
    }

    /// The target has taken its batch for a table.
    pub(super) fn written(&mut self, table: &str, is_pending: bool) {
        let Some(round) = self.sealed.front_mut() else { return };
        if let Some(open) = round.batches.remove(table).filter(|_| is_pending) {
            self.pending.push((table.to_owned(), open.batch.first, open.batch.last));
        }
        if round.batches.is_empty() {
            self.sealed.pop_front();
        }
    }

    /// The table has all pending batches up to this last offset.
    pub(super) fn stored(&mut self, table: &str, last: i64) {
        self.pending.retain(|batch| batch.0 != table || batch.2 > last);
    }

    /// Before which offset all is stored.
    pub(super) fn done(&self) -> Option<i64> {
        let held = self.sealed.front().or(self.open.as_ref()).map(|round| round.start);
        self.pending.iter().map(|batch| batch.1).chain(held).min().or(self.next)
    }

    /// The text for that offset; none while the note of an earlier task must stay.
    pub(super) fn note(&self, announces: bool) -> Option<String> {
        let mut note = format!("{NOTE} {}", self.stamp);
        if let Some(round) = self.prepared().filter(|_| announces) {
            note += &format!(" {}", round.end);
            note.extend(round.handles.iter().map(|(table, handle)| format!(" {table}={handle}")));
        }
        self.begun.is_none().then_some(note)
    }

    pub(super) fn bytes(&self) -> usize {
        self.sealed.iter().chain(&self.open).map(Round::bytes).sum()
    }

    pub(super) fn has_sealed(&self) -> bool {
        !self.sealed.is_empty()
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether it has rows that the table lacks, and that can be written.
    pub(super) fn has_work(&self) -> bool {
        self.open.is_some() && self.begun.is_none() || self.has_sealed() || self.has_pending()
    }
}

impl Round {
    fn bytes(&self) -> usize {
        self.batches.values().map(|open| open.bytes).sum()
    }

    /// Whether the target has not yet been asked for the handle of this table's batch.
    pub(super) fn lacks_handle(&self, table: &str) -> bool {
        let table = hashed(table);
        self.handles.iter().all(|(name, _)| *name != table)
    }

    pub(super) fn set_handle(&mut self, table: &str, handle: String) {
        if let Some(open) = self.batches.get_mut(table) {
            open.batch.handle.clone_from(&handle);
            self.handles.push((hashed(table), handle));
        }
    }
}

fn hashed(table: &str) -> String {
    format!("{:x}", xxh3_64(table.as_bytes()))
}
