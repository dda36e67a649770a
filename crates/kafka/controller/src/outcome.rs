//! The result of a decision.

use ottla_wire::metadata::MetadataRecord;

/// A record with the version at which it is written, which depends on `metadata.version`.
#[derive(Debug, Clone, PartialEq)]
pub struct VersionedRecord {
    /// The record.
    pub record: MetadataRecord,
    /// The version.
    pub version: i16,
}

impl VersionedRecord {
    pub(crate) fn new(record: impl Into<MetadataRecord>, version: i16) -> Self {
        Self { record: record.into(), version }
    }
}

/// The result of a decision: the records to append, and the response for after their commit.
///
/// Nothing changes before the records are replayed. So if they cannot be appended, the caller just responds with an
/// error.
#[derive(Debug, Clone, PartialEq)]
#[must_use = "the records are to be appended and replayed"]
pub struct Outcome<R> {
    /// The records to append and replay, in this order.
    pub records: Vec<VersionedRecord>,
    /// The response after the records are committed.
    pub response: R,
    /// Whether the records must be in one batch, so that a crash keeps all or none of them.
    pub atomic: bool,
}

impl<R> Outcome<R> {
    pub(crate) fn atomic(records: Vec<VersionedRecord>, response: R) -> Self {
        Self { records, response, atomic: true }
    }

    pub(crate) fn splittable(records: Vec<VersionedRecord>, response: R) -> Self {
        Self { records, response, atomic: false }
    }

    pub(crate) fn unchanged(response: R) -> Self {
        Self::atomic(Vec::new(), response)
    }

    /// Replaces the response.
    pub fn map<S>(self, response: impl FnOnce(R) -> S) -> Outcome<S> {
        Outcome { records: self.records, response: response(self.response), atomic: self.atomic }
    }
}
