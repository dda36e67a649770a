//! The voters and `kraft.version`, by the offsets of their records in the log.
//!
//! A set of voters applies as soon as its record is appended, before it is committed. So a truncation must restore the
//! previous set.

use ottla_record::Offset;
use ottla_wire::control::ControlRecord;

use crate::voters::VoterSet;

/// Offset of values that are not from the log, but from the directory's formatting.
const FORMATTED: Offset = Offset(-1);

/// Voters and `kraft.version`, by the offsets of their records.
#[derive(Debug, Clone, Default)]
pub struct QuorumHistory {
    /// `controller.quorum.voters`, which apply until the log has a set of voters.
    static_voters: VoterSet,
    voters: Vec<(Offset, VoterSet)>,
    versions: Vec<(Offset, i16)>,
}

impl QuorumHistory {
    /// The history before the first record.
    pub fn new(static_voters: VoterSet) -> Self {
        Self { static_voters, ..Self::default() }
    }

    /// Applies a control record at its offset in the log.
    pub fn replay(&mut self, offset: Offset, record: &ControlRecord) {
        match record {
            ControlRecord::KraftVersion(record) => put(&mut self.versions, offset, record.kraft_version),
            ControlRecord::KraftVoters(record) => {
                put(&mut self.voters, offset, VoterSet::of_record(record));
            }
            _ => {}
        }
    }

    /// Replaces everything by the control records of a snapshot with this end offset.
    pub fn load_snapshot<'a>(
        &mut self,
        end_offset: Offset,
        records: impl IntoIterator<Item = &'a ControlRecord>,
    ) {
        self.voters.clear();
        self.versions.clear();
        let offset = Offset(end_offset.0 - 1);
        records.into_iter().for_each(|record| self.replay(offset, record));
    }

    /// The latest voters.
    pub fn voters(&self) -> &VoterSet {
        self.voters.last().map_or(&self.static_voters, |(_, voters)| voters)
    }

    /// `controller.quorum.voters`.
    pub fn static_voters(&self) -> &VoterSet {
        &self.static_voters
    }

    /// Offset of the latest voters' record; `None` for static voters.
    pub fn voters_offset(&self) -> Option<Offset> {
        self.voters.last().map(|(offset, _)| *offset)
    }

    /// Whether the latest voters are from the log or a snapshot of it, and not from the directory's formatting.
    pub fn has_logged_voters(&self) -> bool {
        self.voters_offset().is_some_and(|offset| offset > FORMATTED)
    }

    /// The latest `kraft.version`; 0 for a static quorum.
    pub fn kraft_version(&self) -> i16 {
        self.versions.last().map_or(0, |(_, version)| *version)
    }

    /// The voters for a snapshot with this end offset; `None` for static ones.
    pub fn voters_before(&self, end_offset: Offset) -> Option<&VoterSet> {
        before(&self.voters, end_offset)
    }

    /// `kraft.version` for a snapshot with this end offset.
    pub fn kraft_version_before(&self, end_offset: Offset) -> i16 {
        before(&self.versions, end_offset).copied().unwrap_or(0)
    }

    /// Follows a truncation of the log to this end offset.
    pub(crate) fn truncate(&mut self, end_offset: Offset) {
        self.voters.retain(|(offset, _)| *offset < end_offset);
        self.versions.retain(|(offset, _)| *offset < end_offset);
    }

    /// Removes entries that are only needed for offsets before this one.
    pub(crate) fn forget_before(&mut self, start_offset: Offset) {
        forget(&mut self.voters, start_offset);
        forget(&mut self.versions, start_offset);
    }
}

fn put<T>(entries: &mut Vec<(Offset, T)>, offset: Offset, value: T) {
    entries.retain(|(known, _)| *known < offset);
    entries.push((offset, value));
}

fn before<T>(entries: &[(Offset, T)], end_offset: Offset) -> Option<&T> {
    entries.iter().rev().find(|(offset, _)| *offset < end_offset).map(|(_, value)| value)
}

/// Keeps the last entry before the offset, which still applies at it.
fn forget<T>(entries: &mut Vec<(Offset, T)>, start_offset: Offset) {
    let older = entries.partition_point(|(offset, _)| *offset < start_offset);
    entries.drain(..older.saturating_sub(1));
}
