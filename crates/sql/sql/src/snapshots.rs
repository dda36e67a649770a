//! The rows that a source connector sends a second time, when it repeats the snapshot of a table.
//!
//! A table takes them, since they replace the rows with their keys. Whatever adds up the records of a stream must skip them.

pub use ottla_sql_state::{OVERLAP_HEADER, REPEAT_HEADER};

use crate::parser::ast::SourceKind;
use crate::plan::{Plan, Source, Step};

/// A sink replaces its table by the records with these headers. The results of those records need not be the whole result of a query:
/// it may filter or multiply them, and other queries may write to the same topic.
const MARKS: [&[u8]; 5] =
    [b"__ottla.snapshot", b"__ottla.since", b"__ottla.skip", b"__ottla.migration", b"__ottla.original"];

/// What a query does with the repeated rows of its streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepeatedRows {
    /// Each record of the result comes from one record, and keeps its header, so the readers of the result decide.
    Forwarded,
    /// They are processed like other rows: the stream asks for that, or they only update the result, as with `LATEST_BY_OFFSET`.
    Applied,
    Skipped,
}

impl RepeatedRows {
    /// `writes_records` is false for a query whose client gets rows without headers.
    pub fn of_plan(plan: &Plan, writes_records: bool) -> Self {
        let operators = plan
            .nodes
            .iter()
            .filter_map(|node| if let Step::Run(operator) = &node.step { Some(operator) } else { None });
        let mut with_state = operators.filter(|operator| !operator.is_row_wise()).peekable();

        match with_state.peek() {
            _ if !plan.models.is_empty() => Self::Skipped,
            // The readers of the result are to count them, too.
            None if plan.inputs.iter().any(|input| input.source.counts_repeated_rows) => Self::Applied,
            None if writes_records => Self::Forwarded,
            None => Self::Skipped,
            // A snapshot has the order of the table's key, so the latest row of any other group would change.
            Some(_) if !plan.repartitions.is_empty() => Self::Skipped,
            Some(_) => {
                if with_state.all(|operator| operator.is_idempotent()) {
                    Self::Applied
                } else {
                    Self::Skipped
                }
            }
        }
    }

    /// Whether the results of a record get its header with this name.
    pub fn keeps_header(self, name: &[u8]) -> bool {
        !MARKS.contains(&name)
            && (![REPEAT_HEADER, OVERLAP_HEADER].contains(&name) || self == Self::Forwarded)
    }

    /// Whether the query skips the record of this source that has these headers.
    pub fn skips(self, source: &Source, headers: &[(Vec<u8>, Option<Vec<u8>>)]) -> bool {
        self.counts(source) && headers.iter().any(|(name, _)| name == REPEAT_HEADER)
    }

    /// Whether the query may count the row of this record a second time.
    pub fn may_count_twice(self, source: &Source, headers: &[(Vec<u8>, Option<Vec<u8>>)]) -> bool {
        self.counts(source) && headers.iter().any(|(name, _)| name == OVERLAP_HEADER)
    }

    /// Whether a second record of a row would falsify the result.
    fn counts(self, source: &Source) -> bool {
        self == Self::Skipped && source.kind == SourceKind::Stream && !source.counts_repeated_rows
    }
}

/// The warning of a query that has read a record with [`OVERLAP_HEADER`].
pub fn overlap_warning(source: &Source) -> String {
    format!(
        "{} may return rows twice, because a connector wrote a snapshot after earlier records; to count each key once, read the topic as a TABLE",
        source.name
    )
}

/// The warning of a query that skips repeated rows, but cannot have read all of their originals.
pub fn unread_originals(source: &Source) -> String {
    format!(
        "{} has rows of a repeated snapshot, which are skipped, although the query has not read the records before them; to count \
         them, read the topic as a TABLE, or as a STREAM WITH (REPEATED_ROWS=TRUE)",
        source.name
    )
}
