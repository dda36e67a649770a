//! The records of a poll, which share the bytes of their batches.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_record::{LeaderEpoch, Offset, Timestamp, TimestampType};
use ottla_wire::api::share_fetch::AcquiredRecords;

use super::MemoryCharge;
use super::TopicPartition;

/// What a record is assumed to take besides its key, value and headers, so that many tiny ones count, too.
const RECORD_OVERHEAD_BYTES: usize = 128;

/// The records of a poll, by partition.
#[derive(Clone, Debug, Default)]
pub struct ConsumerRecords {
    partitions: Vec<PartitionRecords>,
    charge: Option<Arc<MemoryCharge>>,
}

impl ConsumerRecords {
    pub(crate) fn set_charge(&mut self, charge: MemoryCharge) {
        self.charge = Some(Arc::new(charge));
    }

    /// The memory that [`SharedReads`](super::SharedReads) counts for these records. Keep it with a copy that outlives them.
    pub const fn charge(&self) -> Option<&Arc<MemoryCharge>> {
        self.charge.as_ref()
    }

    pub(crate) fn push(&mut self, records: PartitionRecords) {
        self.partitions.push(records);
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.partitions.iter().all(PartitionRecords::is_empty)
    }

    /// The number of records.
    pub fn count(&self) -> usize {
        self.partitions.iter().map(PartitionRecords::len).sum()
    }

    /// The records by partition. A partition may occur more than once.
    pub fn partitions(&self) -> &[PartitionRecords] {
        &self.partitions
    }

    pub(super) fn partitions_mut(&mut self) -> &mut [PartitionRecords] {
        &mut self.partitions
    }

    /// All records, in order within each partition.
    pub fn iter(&self) -> impl Iterator<Item = ConsumerRecord<'_>> {
        self.partitions.iter().flat_map(PartitionRecords::iter)
    }
}

/// Records of one partition, in order.
#[derive(Clone, Debug)]
pub struct PartitionRecords {
    partition: TopicPartition,
    batches: Vec<BatchData>,
    records: Vec<RecordData>,
    headers: Vec<HeaderData>,
    /// For share consumers: ranges of first and last offset with their delivery counts.
    deliveries: Vec<(i64, i64, i16)>,
}

/// The common data of a batch's records.
#[derive(Clone, Debug)]
pub(crate) struct BatchData {
    /// The bytes of keys, values and headers.
    pub(crate) bytes: Bytes,
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) timestamp_type: TimestampType,
    /// Whether records have timestamps; messages of magic 0 have none.
    pub(crate) has_timestamp: bool,
    pub(crate) is_transactional: bool,
}

/// A range of a batch's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    start: u32,
    /// The length, or `u32::MAX` for null.
    len: u32,
}

impl Span {
    pub(crate) const NULL: Self = Self { start: 0, len: u32::MAX };

    pub(crate) const fn new(start: u32, len: u32) -> Self {
        Self { start, len }
    }

    const fn bytes(self) -> usize {
        if self.len == u32::MAX { 0 } else { self.len as usize }
    }

    /// The same bytes in a copy that begins at `start`.
    const fn moved(self, start: u32) -> Self {
        Self { start: self.start.saturating_sub(start), len: self.len }
    }

    fn range(self) -> Option<Range<usize>> {
        (self.len != u32::MAX).then(|| self.start as usize..self.start as usize + self.len as usize)
    }
}

/// A record, as positions in the bytes of its batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordData {
    pub(crate) offset: Offset,
    pub(crate) timestamp: Timestamp,
    pub(crate) key: Span,
    pub(crate) value: Span,
    /// The index of its first header in the table of headers, and their number.
    pub(crate) headers: (u32, u32),
    /// The index of its batch in the table of batches.
    pub(crate) batch: u32,
}

/// A header, as positions in the bytes of its batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeaderData {
    pub(crate) key: Span,
    pub(crate) value: Span,
}

impl PartitionRecords {
    pub(crate) fn new(partition: TopicPartition) -> Self {
        Self {
            partition,
            batches: Vec::new(),
            records: Vec::new(),
            headers: Vec::new(),
            deliveries: Vec::new(),
        }
    }

    /// One record without headers, for tests of code that processes records.
    pub fn single(
        partition: TopicPartition,
        offset: Offset,
        timestamp: Timestamp,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Self {
        let bytes = [key, value.unwrap_or_default()].concat().into();
        let batch = BatchData {
            bytes,
            leader_epoch: None,
            timestamp_type: TimestampType::CreateTime,
            has_timestamp: true,
            is_transactional: false,
        };
        let key = Span::new(0, key.len() as u32);
        let value = value.map_or(Span::NULL, |value| Span::new(key.len, value.len() as u32));

        let mut records = Self::new(partition);
        records.extend(
            batch,
            &[RecordData { offset, timestamp, key, value, headers: (0, 0), batch: 0 }],
            &[],
        );
        records
    }

    /// Adds records of a batch, with their headers.
    pub(crate) fn extend(&mut self, batch: BatchData, records: &[RecordData], headers: &[HeaderData]) {
        let batch_index = self.batches.len() as u32;
        self.batches.push(batch);
        self.records.reserve(records.len());
        for record in records {
            let (first, count) = record.headers;
            let of_record = &headers[first as usize..(first + count) as usize];
            let first = self.headers.len() as u32;
            self.headers.extend_from_slice(of_record);
            self.records.push(RecordData { headers: (first, count), batch: batch_index, ..*record });
        }
    }

    /// Adds copies of records, which do not keep the rest of their batches in memory.
    pub(crate) fn copy_from(&mut self, source: &Self, indexes: Range<usize>) {
        self.records.reserve(indexes.len());
        for records in source.records[indexes].chunk_by(|one, next| one.batch == next.batch) {
            // The parts of a batch's records lie in their order.
            let parts = || records.iter().flat_map(|record| source.parts(record));
            let start = parts().next().map_or(0, |part| part.start);
            let end = parts().next_back().map_or(0, |part| part.end);
            let original = &source.batches[records[0].batch as usize];
            let batch = self.batches.len() as u32;
            self.batches
                .push(BatchData { bytes: Bytes::copy_from_slice(&original.bytes[start..end]), ..*original });

            let start = start as u32;
            for record in records {
                let headers = (self.headers.len() as u32, record.headers.1);
                for HeaderData { key, value } in source.headers_of(record) {
                    self.headers.push(HeaderData { key: key.moved(start), value: value.moved(start) });
                }
                self.records.push(RecordData {
                    key: record.key.moved(start),
                    value: record.value.moved(start),
                    headers,
                    batch,
                    ..*record
                });
            }
        }
    }

    fn headers_of(&self, record: &RecordData) -> &[HeaderData] {
        let (first, count) = record.headers;
        &self.headers[first as usize..(first + count) as usize]
    }

    /// Where the key, the value and the headers of a record are.
    fn parts(&self, record: &RecordData) -> impl DoubleEndedIterator<Item = Range<usize>> {
        let headers = self.headers_of(record).iter().flat_map(|header| [header.key, header.value]);
        [record.key, record.value].into_iter().chain(headers).filter_map(Span::range)
    }

    /// Removes the records from an offset on.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.records.truncate(self.index_of(end));
    }

    /// Whether a transaction has written any of the records.
    pub fn has_transactions(&self) -> bool {
        self.batches.iter().any(|batch| batch.is_transactional)
    }

    /// The index of the first record at or after an offset.
    pub(crate) fn index_of(&self, offset: Offset) -> usize {
        self.records.partition_point(|record| record.offset < offset)
    }

    /// The memory that copies of the records take, from the index `first` on.
    pub(crate) fn sizes(&self, first: usize) -> impl Iterator<Item = usize> {
        self.records[first..].iter().map(|record| {
            let mut bytes = RECORD_OVERHEAD_BYTES + record.key.bytes() + record.value.bytes();
            for header in self.headers_of(record) {
                bytes += size_of::<HeaderData>() + header.key.bytes() + header.value.bytes();
            }
            bytes
        })
    }

    /// The memory that the records take besides the batches that they were decoded from.
    pub(crate) fn bytes_beside(&self, encoded: &[u8]) -> usize {
        let decompressed =
            self.batches.iter().filter(|batch| !encoded.as_ptr_range().contains(&batch.bytes.as_ptr()));
        decompressed.map(|batch| batch.bytes.len()).sum::<usize>()
            + self.batches.capacity() * size_of::<BatchData>()
            + self.records.capacity() * size_of::<RecordData>()
            + self.headers.capacity() * size_of::<HeaderData>()
    }

    /// Keeps only the records that a share consumer has acquired, as responses contain whole batches.
    pub(crate) fn keep_acquired(&mut self, acquired: &[AcquiredRecords]) {
        self.deliveries = acquired
            .iter()
            .map(|range| (range.first_offset, range.last_offset, range.delivery_count))
            .collect();
        let deliveries = &self.deliveries;
        self.records.retain(|record| deliveries_of(deliveries, record.offset).is_some());
    }

    /// The partition.
    pub fn partition(&self) -> &TopicPartition {
        &self.partition
    }

    /// The number of records.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The records in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = ConsumerRecord<'_>> {
        self.records.iter().map(|data| ConsumerRecord { partition: self, data })
    }

    /// The records from an offset on.
    pub fn iter_from(&self, offset: Offset) -> impl Iterator<Item = ConsumerRecord<'_>> {
        self.records[self.index_of(offset)..].iter().map(|data| ConsumerRecord { partition: self, data })
    }

    /// The last record.
    pub fn last(&self) -> Option<ConsumerRecord<'_>> {
        self.records.last().map(|data| ConsumerRecord { partition: self, data })
    }
}

/// The delivery count of the record at `offset`. `deliveries` is sorted.
fn deliveries_of(deliveries: &[(i64, i64, i16)], offset: Offset) -> Option<i16> {
    let index = deliveries.partition_point(|(_, last, _)| *last < offset.0);
    deliveries.get(index).filter(|(first, ..)| *first <= offset.0).map(|(.., count)| *count)
}

/// A record. It borrows from the bytes that were fetched.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerRecord<'a> {
    partition: &'a PartitionRecords,
    data: &'a RecordData,
}

impl<'a> ConsumerRecord<'a> {
    fn batch(&self) -> &'a BatchData {
        &self.partition.batches[self.data.batch as usize]
    }

    fn bytes(&self, span: Span) -> Option<&'a [u8]> {
        span.range().map(|range| &self.batch().bytes[range])
    }

    fn shared(&self, span: Span) -> Option<Bytes> {
        span.range().map(|range| self.batch().bytes.slice(range))
    }

    /// Its topic.
    pub fn topic(&self) -> &'a str {
        &self.partition.partition.topic
    }

    /// Its partition number.
    pub fn partition(&self) -> i32 {
        self.partition.partition.partition
    }

    /// Its offset.
    pub fn offset(&self) -> Offset {
        self.data.offset
    }

    /// How often a share group has delivered it, this time included; none for other consumers.
    pub fn delivery_count(&self) -> Option<i16> {
        deliveries_of(&self.partition.deliveries, self.data.offset)
    }

    /// The leader epoch in which it was written, if known.
    pub fn leader_epoch(&self) -> Option<LeaderEpoch> {
        self.batch().leader_epoch
    }

    /// Its timestamp; see [`timestamp_type`](Self::timestamp_type).
    pub fn timestamp(&self) -> Timestamp {
        self.data.timestamp
    }

    /// Whether it has a timestamp. Messages of Kafka before 0.10 have none.
    pub fn has_timestamp(&self) -> bool {
        self.batch().has_timestamp
    }

    /// Whether the producer or the broker has set the timestamp.
    pub fn timestamp_type(&self) -> TimestampType {
        self.batch().timestamp_type
    }

    /// Its key; `None` for null.
    pub fn key(&self) -> Option<&'a [u8]> {
        self.bytes(self.data.key)
    }

    /// Its value; `None` for null.
    pub fn value(&self) -> Option<&'a [u8]> {
        self.bytes(self.data.value)
    }

    /// Its key without a copy. Keeping it keeps the bytes of the whole response in memory.
    pub fn key_bytes(&self) -> Option<Bytes> {
        self.shared(self.data.key)
    }

    /// Its value without a copy. Keeping it keeps the bytes of the whole response in memory.
    pub fn value_bytes(&self) -> Option<Bytes> {
        self.shared(self.data.value)
    }

    /// The record alone, with a copy of its bytes: it can be kept without the rest of the response.
    pub fn detached(&self) -> PartitionRecords {
        let mut bytes = Vec::new();
        let mut copy = |span| match self.bytes(span) {
            None => Span::NULL,
            Some(part) => {
                let start = bytes.len() as u32;
                bytes.extend_from_slice(part);
                Span::new(start, part.len() as u32)
            }
        };
        let (first, count) = self.data.headers;
        let headers = &self.partition.headers[first as usize..(first + count) as usize];
        let (key, value) = (copy(self.data.key), copy(self.data.value));
        let headers: Vec<HeaderData> = headers
            .iter()
            .map(|header| HeaderData { key: copy(header.key), value: copy(header.value) })
            .collect();
        let record = RecordData { key, value, headers: (0, count), ..*self.data };
        let mut alone = PartitionRecords::new(self.partition.partition.clone());
        alone.extend(BatchData { bytes: bytes.into(), ..self.batch().clone() }, &[record], &headers);
        alone
    }

    /// The number of headers.
    pub fn headers_len(&self) -> usize {
        self.data.headers.1 as usize
    }

    /// Its headers in order: key, and value or `None` for null. Keys need not be unique, nor valid UTF-8.
    pub fn headers(&self) -> impl ExactSizeIterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let (first, count) = self.data.headers;
        let record = *self;
        let headers = &self.partition.headers[first as usize..(first + count) as usize];
        headers
            .iter()
            .map(move |header| (record.bytes(header.key).unwrap_or_default(), record.bytes(header.value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detached_record_has_its_own_bytes() {
        let batch = BatchData {
            bytes: Bytes::from_static(b"other-key-value-name-text"),
            leader_epoch: None,
            timestamp_type: TimestampType::CreateTime,
            has_timestamp: true,
            is_transactional: false,
        };
        let header = |value| HeaderData { key: Span::new(16, 4), value };
        let record = |offset, headers| RecordData {
            offset: Offset(offset),
            timestamp: Timestamp(7),
            key: Span::new(6, 3),
            value: Span::new(10, 5),
            headers,
            batch: 0,
        };
        let mut records = PartitionRecords::new(TopicPartition::new("orders", 3));
        let headers = [header(Span::NULL), header(Span::new(21, 4)), header(Span::NULL)];
        records.extend(batch, &[record(1, (0, 1)), record(2, (1, 2))], &headers);
        let alone = records.last().unwrap().detached();
        let record = alone.last().unwrap();
        assert_eq!(
            (alone.len(), record.topic(), record.partition(), record.offset()),
            (1, "orders", 3, Offset(2))
        );
        assert_eq!((record.key(), record.value()), (Some(&b"key"[..]), Some(&b"value"[..])));
        let expected: [(&[u8], Option<&[u8]>); 2] = [(b"name", Some(b"text")), (b"name", None)];
        assert_eq!(record.headers().collect::<Vec<_>>(), expected);
        assert_eq!(record.batch().bytes.len(), 20, "nothing of the other record");
    }
}
