//! What the producers have sent to a topic, and what was acknowledged.

const VALUE_BYTES: usize = 700;

/// Every third record has a key that returns after this many records. The other keys are unique.
const KEY_PERIOD: usize = 15;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) topic: String,
    /// A compacted topic gets no transactions.
    pub(super) is_compacted: bool,
    /// A record's number is its index.
    pub(super) records: Vec<Sent>,
    pub(super) transactions: Vec<Outcome>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Sent {
    /// Known once the record is acknowledged.
    pub(super) offset: Option<i64>,
    /// An index into the ledger's transactions.
    pub(super) transaction: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// No commit was requested.
    Aborted,
    /// A commit was requested, but not acknowledged.
    Unknown,
    Committed,
}

/// A record in a segment file, or as a consumer got it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Found {
    pub(super) offset: i64,
    /// `None` if no producer sends this key and value.
    pub(super) number: Option<usize>,
}

impl Ledger {
    pub(super) fn outcome(&self, sent: Sent) -> Outcome {
        sent.transaction.map_or(Outcome::Committed, |index| self.transactions[index])
    }

    /// Whether compaction may remove this record.
    pub(super) fn is_superseded(&self, number: usize) -> bool {
        self.is_compacted && has_shared_key(number) && number + KEY_PERIOD < self.records.len()
    }

    /// The highest acknowledged offset.
    pub(super) fn last_offset(&self) -> i64 {
        self.records.iter().filter_map(|sent| sent.offset).max().unwrap_or(0)
    }
}

pub(super) fn key(number: usize) -> String {
    if has_shared_key(number) {
        format!("shared-{}", number % KEY_PERIOD)
    } else {
        format!("unique-{number}")
    }
}

pub(super) fn value(number: usize) -> String {
    format!("{number:09} ").repeat(VALUE_BYTES / 10)
}

/// The number of the record with exactly this key and value.
pub(super) fn number_of(found_key: Option<&[u8]>, found_value: Option<&[u8]>) -> Option<usize> {
    let text = str::from_utf8(found_value?).ok()?;
    let number = text.split_once(' ')?.0.parse().ok()?;
    (text == value(number) && found_key? == key(number).as_bytes()).then_some(number)
}

fn has_shared_key(number: usize) -> bool {
    number.is_multiple_of(3)
}
