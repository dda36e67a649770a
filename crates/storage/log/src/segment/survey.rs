//! Finds all corrupt parts of a log file, and the valid batches between them.
//!
//! A batch's checksum covers neither its offset nor its leader epoch. The offset is checked against the neighbouring batches, and the epoch
//! against the log's leader epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crc_fast::{CrcAlgorithm, Digest};
use ottla_record::{
    BatchHeader, Decompressor, HEADER_SIZE, LeaderEpoch, Magic, Offset, ProducerId, Timestamp,
};

use super::log_file::LogFile;
use super::recover::MARKER_BYTES_MAX;
use super::scan::{BUFFER_LEN, CRC_FROM};
use super::{BatchScanner, Gaps, ScannedBatch, SegmentReader};
use crate::cleaner::Pace;
use crate::error::DiskError;
use crate::index::AbortedTransaction;
use crate::leader_epoch::EpochEntry;
use crate::producer_state::ProducerMarker;

/// The position of the leader epoch in a batch.
pub(crate) const EPOCH_AT: u32 = 12;

/// The position of the format's version in a batch.
const MAGIC_AT: usize = 16;

/// The size of a batch with a commit or abort marker.
const MARKER_LEN: usize = 78;

/// A check of a log file, which needs no lock on the log.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) reader: SegmentReader,
    /// The batches that begin within these bytes are checked. One must begin at their start.
    pub(crate) bytes: Range<u32>,
    /// The offsets that batches may have from there to the end of the file.
    pub(crate) offsets: Range<Offset>,
    pub(crate) epochs: Vec<EpochEntry>,
    /// The epochs are known to be complete below this offset.
    pub(crate) epochs_end: Offset,
    /// The leader epochs before and after the segment, which reveal a corrupt one in its first or last batch.
    pub(crate) neighbours: [Option<LeaderEpoch>; 2],
}

/// Bytes that are no valid batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Flaw {
    pub(crate) bytes: Range<u32>,
    /// The offsets between the valid batches before and after them.
    pub(crate) offsets: Range<Offset>,
}

/// The result of a [`Survey`].
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) flaws: Vec<Flaw>,
    /// The offsets that the valid batches skip, including those of the flaws between them.
    pub(crate) gaps: Gaps,
    /// The right leader epoch of batches that have another one, by position.
    pub(crate) epochs: BTreeMap<u32, LeaderEpoch>,
    /// Whether consecutive batches contradict the log's epochs. Then those are wrong, and `epochs` is empty.
    pub(crate) doubts_epochs: bool,
    /// The position and the offset after the last valid batch.
    pub(crate) end: (u32, Offset),
    pub(crate) has_transactions: bool,
    /// The largest timestamp of the batches with records, and that of all batches.
    pub(crate) max_timestamps: [Option<Timestamp>; 2],
    /// By the offset of each abort marker: its producer, and the first offset of the transaction's batches in these bytes.
    pub(crate) aborts: BTreeMap<Offset, (ProducerId, Option<Offset>)>,
    /// Those that are the first batch of their producer in these bytes, and so may end a transaction of an earlier segment.
    /// Markers with a delete horizon are left out, since the cleaner has found no records of their transactions.
    pub(crate) leading_aborts: BTreeMap<Offset, ProducerId>,
}

impl Findings {
    pub(crate) fn is_intact(&self) -> bool {
        self.flaws.is_empty() && self.epochs.is_empty()
    }

    /// The offsets of the abort markers that the transaction index has, but the file lacks between two valid batches. The cleaner removes
    /// an entry before its marker.
    pub(crate) fn removed_aborts(&self, index: &[AbortedTransaction]) -> Vec<Range<Offset>> {
        let markers = index.iter().map(|entry| entry.last_offset);
        let removed =
            markers.filter(|marker| self.gaps.may_contain(*marker) && !self.aborts.contains_key(marker));
        removed.map(|marker| marker..marker + 1).collect()
    }

    /// The bytes between the flaws of a whole file.
    pub(crate) fn valid_runs(&self) -> impl Iterator<Item = Range<u32>> {
        let starts = [0].into_iter().chain(self.flaws.iter().map(|flaw| flaw.bytes.end));
        let ends = self.flaws.iter().map(|flaw| flaw.bytes.start).chain([self.end.0]);
        starts.zip(ends).map(|(start, end)| start..end).filter(|run| !run.is_empty())
    }
}

impl Survey {
    /// Whether corrupt bytes may have been a marker. They were not if they are still a single batch of another size.
    pub(crate) fn may_hide_marker(&self, flaw: &Flaw) -> Result<bool, DiskError> {
        let len = flaw.bytes.len();
        let header = if len == 0 { None } else { header_at(&self.reader.log, flaw.bytes.start)? };
        let is_data = header.is_some_and(|header| header.size_in_bytes() == len && len != MARKER_LEN);
        Ok(!flaw.offsets.is_empty() && !is_data)
    }

    /// Reads the batches. Returns `None` if `pace` has stopped it.
    pub(crate) fn run(&self, pace: &mut Pace<'_>) -> Result<Option<Findings>, DiskError> {
        let log = &self.reader.log;
        let mut walk = Walk::new(self);
        let mut paced = self.bytes.start;
        let mut start = Some(self.bytes.start.min(log.size()));

        while let Some(position) = start {
            let mut scanner = BatchScanner::verifying_some(log, position, self.bytes.len());
            while let Some(scanned) = scanner.next()? {
                walk.take(&scanned);

                let position = scanner.position();
                if (position - paced) as usize >= BUFFER_LEN || position == log.size() {
                    if pace((position - paced).into()).is_break() {
                        return Ok(None);
                    }
                    paced = position;
                }
                if position >= self.bytes.end && walk.is_continued_at(position)? {
                    return Ok(Some(walk.finish(position)));
                }
            }
            start = find_next_batch(log, scanner.position(), &(walk.findings.end.1..self.offsets.end))?;
        }
        Ok(Some(walk.finish(log.size())))
    }
}

/// A batch with a valid checksum.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    position: u32,
    header: BatchHeader,
    aborts: bool,
}

#[derive(Debug, Clone, Copy)]
struct SeenEpoch {
    position: u32,
    epoch: LeaderEpoch,
    /// What the log's epochs have for the batch. They may lack later ones.
    stored: Option<LeaderEpoch>,
}

struct Walk<'a> {
    survey: &'a Survey,
    findings: Findings,
    /// The last batch, which counts once the next one does not overlap it.
    pending: Option<Candidate>,
    /// The epochs of the last two valid batches, the later one last.
    recent: [Option<SeenEpoch>; 2],
    /// The first offset of each open transaction.
    open: BTreeMap<ProducerId, Offset>,
    /// The producers that have had a marker.
    ended: BTreeSet<ProducerId>,
}

impl<'a> Walk<'a> {
    fn new(survey: &'a Survey) -> Self {
        let findings = Findings { end: (survey.bytes.start, survey.offsets.start), ..Findings::default() };
        Self {
            survey,
            findings,
            pending: None,
            recent: [
                None,
                survey.neighbours[0].map(|epoch| SeenEpoch { position: u32::MAX, epoch, stored: None }),
            ],
            open: BTreeMap::new(),
            ended: BTreeSet::new(),
        }
    }

    fn take(&mut self, scanned: &ScannedBatch<'_>) {
        let ScannedBatch { position, header, batch } = *scanned;
        let floor = self.findings.end.1;
        if !is_within(&header, &(floor..self.survey.offsets.end)) {
            return;
        }

        let marker = batch.filter(|_| header.attributes.is_control()).and_then(|batch| {
            ProducerMarker::of(&batch, None, &mut Decompressor::with_limit(MARKER_BYTES_MAX))
        });
        let candidate = Candidate { position, header, aborts: marker.is_some_and(|marker| marker.aborts) };
        let Some(previous) = self.pending.replace(candidate) else { return };

        let span = previous.header.next_offset() - previous.header.base_offset;
        if header.base_offset >= previous.header.next_offset() {
            self.accept(&previous);
        } else if previous.header.base_offset == floor {
            // The two batches overlap, and the first one continues the log.
            self.pending = Some(previous);
        } else if header.base_offset != floor + span {
            // Either offset may be wrong, since compaction leaves gaps.
            self.pending = None;
        }
    }

    fn accept(&mut self, batch: &Candidate) {
        let header = &batch.header;
        self.findings.gaps.note(header, self.findings.end.1);
        self.skip_to(batch.position, header.base_offset);
        self.findings.end = (batch.position + header.size_in_bytes() as u32, header.next_offset());
        let [of_records, of_all] = &mut self.findings.max_timestamps;
        *of_records = (*of_records).max((header.records_count > 0).then_some(header.max_timestamp));
        *of_all = (*of_all).max(Some(header.max_timestamp));
        if header.magic != Magic::V2 {
            return;
        }

        self.check_epoch(batch);
        if header.attributes.is_control() {
            let first = self.open.remove(&header.producer_id);
            let is_leading = self.ended.insert(header.producer_id) && first.is_none();
            if is_leading && batch.aborts && header.delete_horizon().is_none() {
                self.findings.leading_aborts.insert(header.base_offset, header.producer_id);
            }
            self.findings
                .aborts
                .extend(batch.aborts.then_some((header.base_offset, (header.producer_id, first))));
        } else if header.attributes.is_transactional() && header.records_count > 0 {
            self.findings.has_transactions = true;
            self.open.entry(header.producer_id).or_insert(header.base_offset);
        }
    }

    fn check_epoch(&mut self, batch: &Candidate) {
        let Survey { epochs, epochs_end, .. } = self.survey;
        let BatchHeader { base_offset, partition_leader_epoch: found, .. } = batch.header;
        let earlier = &epochs[..epochs.partition_point(|entry| entry.start_offset <= base_offset)];
        let stored = earlier.last().map(|entry| entry.epoch);
        let [_, last] = self.recent;

        match stored.filter(|_| base_offset < *epochs_end) {
            Some(stored) if stored != found && found != LeaderEpoch::NONE => {
                self.findings.doubts_epochs |=
                    last.is_some_and(|last| self.findings.epochs.contains_key(&last.position));
                self.findings.epochs.insert(batch.position, stored);
            }
            Some(_) => {}
            None => self.check_epoch_before(found),
        }
        self.recent = [last, Some(SeenEpoch { position: batch.position, epoch: found, stored })];
    }

    /// Corrects the epoch of the last batch unless it is between the one before it and `next`.
    fn check_epoch_before(&mut self, next: LeaderEpoch) {
        let [Some(previous), Some(last)] = self.recent else { return };
        let possible = previous.epoch..=next;
        let is_neighbour_corrupt = last.stored == Some(last.epoch)
            && (next < last.epoch || self.findings.epochs.contains_key(&previous.position));
        if possible.is_empty() || possible.contains(&last.epoch) || is_neighbour_corrupt {
            return;
        }

        let corrected = &mut self.findings.epochs;
        if previous.epoch == next {
            // An epoch never returns after another one.
            corrected.remove(&previous.position);
            corrected.insert(last.position, next);
        } else if !corrected.contains_key(&previous.position) {
            // The right one is that from which the fewest bits have changed.
            let stored = last.stored.filter(|stored| possible.contains(stored));
            let candidates = stored.into_iter().chain([next, previous.epoch]);
            let nearest = candidates.min_by_key(|epoch| (epoch.0 ^ last.epoch.0).count_ones());
            corrected.entry(last.position).or_insert_with(|| nearest.unwrap_or(next));
        }
    }

    /// Notes a flaw unless the last valid batch ends at this position.
    fn skip_to(&mut self, position: u32, offset: Offset) {
        let (end_position, end_offset) = self.findings.end;
        if end_position < position {
            self.findings.flaws.push(Flaw { bytes: end_position..position, offsets: end_offset..offset });
        }
    }

    /// Whether the offset of the batch at this position confirms that of the batch before it.
    fn is_continued_at(&self, position: u32) -> Result<bool, DiskError> {
        let next = header_at(&self.survey.reader.log, position)?;
        Ok(next.zip(self.pending).is_none_or(|(next, last)| next.base_offset >= last.header.next_offset()))
    }

    fn finish(mut self, position: u32) -> Findings {
        if let Some(last) = self.pending.take() {
            self.accept(&last);
        }
        self.skip_to(position, self.survey.offsets.end);
        if let Some(next) = self.survey.neighbours[1] {
            self.check_epoch_before(next);
        }

        if self.findings.doubts_epochs {
            self.findings.epochs.clear();
        }
        self.findings
    }
}

fn is_within(header: &BatchHeader, offsets: &Range<Offset>) -> bool {
    offsets.contains(&header.base_offset)
        && (0..offsets.end - header.base_offset).contains(&header.last_offset_delta.into())
}

fn header_at(log: &LogFile, position: u32) -> Result<Option<BatchHeader>, DiskError> {
    let mut bytes = [0; HEADER_SIZE];
    let bytes = &mut bytes[..HEADER_SIZE.min((log.size() - position) as usize)];
    log.read(bytes, position)?;
    Ok(BatchHeader::parse(bytes).ok())
}

/// The position of the first valid batch with these offsets behind the corrupt one at `corrupt`.
pub(super) fn find_next_batch(
    log: &LogFile,
    corrupt: u32,
    offsets: &Range<Offset>,
) -> Result<Option<u32>, DiskError> {
    static ZEROS: [u8; BUFFER_LEN + HEADER_SIZE] = [0; _];
    let outer =
        header_at(log, corrupt)?.filter(|header| header.magic == Magic::V2 && is_within(header, offsets));
    let mut checksum =
        RunningChecksum { digest: Digest::new(CrcAlgorithm::Crc32Iscsi), end: corrupt + CRC_FROM as u32 };
    let mut window = Vec::new();

    for start in (corrupt + 1..log.size()).step_by(BUFFER_LEN) {
        window.resize(ZEROS.len().min((log.size() - start) as usize), 0);
        log.read(&mut window, start)?;
        if window == ZEROS[..window.len()] {
            continue;
        }

        for (index, magic) in window.iter().skip(MAGIC_AT).take(BUFFER_LEN).enumerate() {
            let position = start + index as u32;
            if *magic > 2
                || !BatchHeader::parse(&window[index..]).is_ok_and(|header| is_within(&header, offsets))
            {
                continue;
            }

            // A record's value may look like a batch. A real batch is within the corrupt one only if that has a wrong length.
            if let Some(outer) = outer.filter(|outer| ((position - corrupt) as usize) < outer.size_in_bytes())
                && checksum.up_to(log, position)? != outer.crc
            {
                continue;
            }
            if BatchScanner::verifying_some(log, position, 0).next()?.is_some()
                && !has_torn_offset(log, position, offsets.end)?
            {
                return Ok(Some(position));
            }
        }
    }
    Ok(None)
}

/// Whether lost sectors have left zeros in the first bytes of a batch. Its checksum does not cover the offset there.
fn has_torn_offset(log: &LogFile, position: u32, end: Offset) -> Result<bool, DiskError> {
    let Some(header) = header_at(log, position)? else { return Ok(false) };
    let next = header_at(log, position + header.size_in_bytes() as u32)?.map_or(end, |next| next.base_offset);
    let expected = next.0.saturating_sub(header.next_offset() - header.base_offset);

    let found = header.base_offset.0;
    Ok(expected != found && (0..8).any(|kept| expected & ((1 << (8 * kept)) - 1) == found))
}

/// The checksum of a batch whose length is in doubt.
struct RunningChecksum {
    digest: Digest,
    end: u32,
}

impl RunningChecksum {
    fn up_to(&mut self, log: &LogFile, position: u32) -> Result<u32, DiskError> {
        while self.end < position {
            let mut part = vec![0; BUFFER_LEN.min((position - self.end) as usize)];
            log.read(&mut part, self.end)?;
            self.digest.update(&part);
            self.end += part.len() as u32;
        }
        Ok(self.digest.finalize() as u32)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;

    use super::*;
    use crate::testing::{Rig, TestBatch};

    fn batch(base_offset: i64) -> Vec<u8> {
        TestBatch { count: 2, epoch: 3, ..TestBatch::at(base_offset) }.build()
    }

    fn survey(bytes: &[u8], end: i64) -> Findings {
        let rig = Rig::new();
        rig.write("00000000000000000000.log", bytes);
        let survey = Survey {
            reader: rig.open(0).reader().unwrap(),
            bytes: 0..bytes.len() as u32,
            offsets: Offset(0)..Offset(end),
            epochs: vec![EpochEntry { epoch: LeaderEpoch(3), start_offset: Offset(0) }],
            epochs_end: Offset(end),
            neighbours: [None; 2],
        };
        survey.run(&mut |_| ControlFlow::Continue(())).unwrap().unwrap()
    }

    #[test]
    fn any_flipped_bit_costs_at_most_its_batch() {
        let intact = [0, 2, 4, 6].map(batch).concat();
        let len = batch(0).len() as u32;
        for bit in 0..intact.len() * 8 {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let findings = survey(&bytes, 8);

            let index = (bit / 8) as u32 / len;
            let first = Offset(2 * i64::from(index));
            let expected = match (EPOCH_AT..EPOCH_AT + 4).contains(&((bit / 8) as u32 % len)) {
                true => (vec![], BTreeMap::from([(index * len, LeaderEpoch(3))])),
                false => (
                    vec![Flaw { bytes: index * len..(index + 1) * len, offsets: first..first + 2 }],
                    BTreeMap::new(),
                ),
            };
            assert_eq!((findings.flaws, findings.epochs), expected, "bit {bit}");
        }
    }

    #[test]
    fn batch_whose_offset_a_lost_sector_has_cut_is_not_trusted() {
        let len = batch(0).len();
        for (zeros, first) in [(6, 300), (7, 302), (8, 302)] {
            let mut bytes = [298, 300, 302].map(batch).concat();
            bytes[..len + zeros].fill(0);
            assert_eq!(
                Vec::from_iter(survey(&bytes, 304).flaws.into_iter().map(|flaw| flaw.offsets)),
                [Offset(0)..Offset(first)],
                "{zeros}"
            );
        }
    }

    #[test]
    fn compaction_gaps_are_no_damage() {
        assert!(survey(&[3, 5, 40].map(batch).concat(), 100).is_intact());
    }

    #[test]
    fn batch_within_a_torn_batch_is_ignored() {
        let outer = TestBatch { value_len: 1000, epoch: 3, ..TestBatch::at(2) }.build();
        let findings = survey(&[&batch(0), &outer[..100], &batch(4)].concat(), 8);

        assert_eq!(findings.end.1, Offset(2));
    }

    #[test]
    fn batches_overrule_the_epochs_if_several_agree() {
        let later = |base_offset| TestBatch { count: 2, epoch: 4, ..TestBatch::at(base_offset) }.build();
        let findings = survey(&[batch(0), later(2), later(4)].concat(), 6);

        assert!(findings.is_intact() && findings.doubts_epochs);
    }
}
