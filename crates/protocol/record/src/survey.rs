//! What a leader must know of all records of a batch together.

use crate::error::{InvalidRecord, RecordDefect, RecordsError};
use crate::header::BatchHeader;
use crate::ids::Timestamp;
use crate::record::{Record, RecordBase};
use crate::skim::Fields;
use crate::varint::Cursor;

/// All records of a batch together; see [`Batch::survey`](crate::Batch::survey).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordsSurvey {
    /// The lowest timestamp of a record.
    pub min_timestamp: Timestamp,
    /// The highest timestamp of a record.
    pub max_timestamp: Timestamp,
    /// Whether the offsets are consecutive from the batch's base offset.
    pub offsets_in_order: bool,
    /// Whether no key is null.
    pub all_have_keys: bool,
}

impl RecordsSurvey {
    const EMPTY: Self = Self {
        min_timestamp: Timestamp(i64::MAX),
        max_timestamp: Timestamp(i64::MIN),
        offsets_in_order: true,
        all_have_keys: true,
    };

    #[inline(always)]
    fn add(&mut self, timestamp: Timestamp, is_in_order: bool, has_key: bool) {
        self.min_timestamp = self.min_timestamp.min(timestamp);
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.offsets_in_order &= is_in_order;
        self.all_have_keys &= has_key;
    }

    /// Reads all records in one loop. `None` if there are none, or one is malformed.
    pub(crate) fn of(header: &BatchHeader, records: &[u8]) -> Option<Self> {
        let (base, mut source, mut survey) = (RecordBase::of(header), Cursor::new(records), Self::EMPTY);
        for index in 0..header.records_count {
            let fields = Fields::read(&mut source).ok()?;
            let timestamp = base.timestamp(fields.timestamp_delta);
            survey.add(timestamp, fields.offset_delta == index, fields.key_size.is_some());
        }
        (header.records_count > 0 && source.left() == 0).then_some(survey)
    }

    /// The same loop, which also hands each whole record to `visit`.
    #[inline]
    pub(crate) fn visiting(
        header: &BatchHeader,
        records: &[u8],
        mut visit: impl FnMut(u32, Record<'_>),
    ) -> Result<Self, RecordsError> {
        let count = header.records_count;
        let count = u32::try_from(count).map_err(|_| RecordsError::NegativeCount(count))?;
        let (base, mut source, mut survey) = (RecordBase::of(header), Cursor::new(records), Self::EMPTY);
        let invalid =
            |index: u32, cause| RecordsError::Record(InvalidRecord { index: index as usize, cause });
        for index in 0..count {
            let record = Record::read(&mut source, &base).map_err(|cause| invalid(index, cause))?;
            let is_in_order = record.offset == base.offset(index.cast_signed());
            survey.add(record.timestamp, is_in_order, record.key.is_some());
            visit(index, record);
        }
        match source.left() {
            0 => Ok(survey),
            left => Err(invalid(count.saturating_sub(1), RecordDefect::TrailingBytes(left))),
        }
    }
}
