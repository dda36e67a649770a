//! Finds the positions of the fields in the body of a produce request.
//!
//! Batches are changed in place in the frame before they are appended. So the body is not split into shared buffers, as
//! for other requests: only ranges are stored. This decoder accepts the same requests as [`ProduceRequest`].

use std::ops::Range;

use bytes::Bytes;
use hashbrown::HashSet;
use ottla_wire::api::produce::ProduceRequest;
use ottla_wire::{DecodeError, Uuid};

use crate::api::decode;

/// From this version on, requests name topics by id (KIP-516).
pub(super) const TOPIC_ID_VERSION_MIN: i16 = 13;

const FLEXIBLE_VERSION_MIN: i16 = 9;

/// A produce request, as ranges of its body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Request {
    /// Range of the transactional id, if there is one.
    pub(super) transactional_id: Option<Range<usize>>,
    /// -1 for all in-sync replicas, 1 for the leader, 0 for no response.
    pub(super) acks: i16,
    /// Milliseconds to wait for the replicas.
    pub(super) timeout_ms: i32,
    /// The topics.
    pub(super) topics: Vec<LocatedTopic>,
    /// The partitions of all topics.
    pub(super) partitions: Vec<LocatedPartition>,
}

/// One topic of a produce request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LocatedTopic {
    /// Range of the name; empty if the request has an id instead.
    pub(super) name: Range<usize>,
    /// The id; zero if the request has a name instead.
    pub(super) id: Uuid,
    /// The topic's part of [`Request::partitions`].
    pub(super) partitions: Range<usize>,
}

/// One partition of a produce request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LocatedPartition {
    /// The partition's number.
    pub(super) index: i32,
    /// Range of the records; `None` for null.
    pub(super) records: Option<Range<usize>>,
    /// Whether the request names the partition again later. Kafka uses only the last one.
    pub(super) is_superseded: bool,
}

impl Request {
    /// Locates the fields of a body.
    ///
    /// # Errors
    ///
    /// If the body is malformed.
    pub(super) fn locate(body: &[u8], version: i16) -> Result<Self, DecodeError> {
        let mut parser = Parser { body, position: 0, flexible: version >= FLEXIBLE_VERSION_MIN };
        let mut request = match parser.request(version) {
            Some(request) => request,
            // The general decoder returns an error that says what is wrong.
            None => Self::of_decoded(Bytes::copy_from_slice(body), version)?,
        };
        if request.may_repeat_partition() {
            request.mark_superseded(body);
        }
        Ok(request)
    }

    /// A check without hashing, which the usual request for one topic passes.
    fn may_repeat_partition(&self) -> bool {
        let mut seen = [0_u64; 16];
        self.partitions.iter().any(|partition| {
            let index = partition.index.cast_unsigned() as usize;
            let word = &mut seen[index / 64 % 16];
            let bit = 1 << (index % 64);
            std::mem::replace(word, *word | bit) & bit != 0
        })
    }

    /// Marks partitions that the request names again later.
    fn mark_superseded(&mut self, body: &[u8]) {
        let mut seen = HashSet::with_capacity(self.partitions.len());
        for topic in self.topics.iter().rev() {
            let name = &body[topic.name.clone()];
            for partition in self.partitions[topic.partitions.clone()].iter_mut().rev() {
                partition.is_superseded = !seen.insert((topic.id, name, partition.index));
            }
        }
    }

    /// Locates the fields with the general decoder.
    fn of_decoded(body: Bytes, version: i16) -> Result<Self, DecodeError> {
        let (start, end) = (body.as_ptr() as usize, body.len());
        // The decoder replaces a name that is not UTF-8 by a copy outside the body. No topic has such a name.
        let range = |bytes: &[u8]| match (bytes.as_ptr() as usize).checked_sub(start) {
            Some(from) if !bytes.is_empty() && from + bytes.len() <= end => from..from + bytes.len(),
            _ => 0..0,
        };
        let decoded: ProduceRequest = decode(body, version)?;
        let (mut topics, mut partitions) = (Vec::new(), Vec::new());
        for topic in &decoded.topic_data {
            let first = partitions.len();
            partitions.extend(topic.partition_data.iter().map(|partition| LocatedPartition {
                index: partition.index,
                records: partition.records.as_deref().map(range),
                is_superseded: false,
            }));
            topics.push(LocatedTopic {
                name: range(topic.name.as_bytes()),
                id: topic.topic_id,
                partitions: first..partitions.len(),
            });
        }
        Ok(Self {
            transactional_id: decoded.transactional_id.as_ref().map(|id| range(id.as_bytes())),
            acks: decoded.acks,
            timeout_ms: decoded.timeout_ms,
            topics,
            partitions,
        })
    }
}

/// Parses a body; its functions return `None` at the first error.
struct Parser<'a> {
    body: &'a [u8],
    position: usize,
    flexible: bool,
}

impl Parser<'_> {
    fn request(&mut self, version: i16) -> Option<Request> {
        let transactional_id = self.string()?;
        let acks = i16::from_be_bytes(self.array()?);
        let timeout_ms = i32::from_be_bytes(self.array()?);
        let topic_count = self.count()?;
        // A topic has more than eight bytes: allocate for the bytes that are there, not for the announced count.
        let mut topics = Vec::with_capacity(topic_count.min(self.remaining() / 8));
        let mut partitions = Vec::new();
        for _ in 0..topic_count {
            topics.push(self.topic(version, &mut partitions)?);
        }
        self.tags()?;
        // Like Kafka, ignore bytes after the request.
        Some(Request { transactional_id, acks, timeout_ms, topics, partitions })
    }

    fn topic(&mut self, version: i16, partitions: &mut Vec<LocatedPartition>) -> Option<LocatedTopic> {
        let (name, id) = match version >= TOPIC_ID_VERSION_MIN {
            true => (0..0, Uuid(self.array()?)),
            false => (self.string()??, Uuid::ZERO),
        };
        let first = partitions.len();
        let count = self.count()?;
        partitions.reserve(count.min(self.remaining() / ottla_record::HEADER_SIZE));
        for _ in 0..count {
            let index = i32::from_be_bytes(self.array()?);
            let len = self.bytes_len()?;
            let records = match len {
                Some(len) => Some(self.take(len)?),
                None => None,
            };
            self.tags()?;
            partitions.push(LocatedPartition { index, records, is_superseded: false });
        }
        self.tags()?;
        Some(LocatedTopic { name, id, partitions: first..partitions.len() })
    }

    fn remaining(&self) -> usize {
        self.body.len() - self.position
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let array = *self.body.get(self.position..)?.first_chunk()?;
        self.position += N;
        Some(array)
    }

    fn take(&mut self, len: usize) -> Option<Range<usize>> {
        let range = self.position..self.position.checked_add(len)?;
        self.body.get(range.clone())?;
        self.position = range.end;
        Some(if len == 0 { 0..0 } else { range })
    }

    fn varint(&mut self) -> Option<u32> {
        let mut value = 0;
        for index in 0..5 {
            let [byte] = self.array()?;
            value |= u32::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    /// A length, sent as length plus one. A length that is negative in Java means null.
    fn compact_len(&mut self) -> Option<i32> {
        Some(self.varint()?.cast_signed().wrapping_sub(1))
    }

    fn string(&mut self) -> Option<Option<Range<usize>>> {
        const STRING_MAX: i32 = i16::MAX as i32;
        let len = match self.flexible {
            true => self.compact_len()?,
            false => i16::from_be_bytes(self.array()?).into(),
        };
        match usize::try_from(len) {
            Ok(_) if len > STRING_MAX => None,
            Ok(len) => self.take(len).map(Some),
            Err(_) => Some(None),
        }
    }

    fn bytes_len(&mut self) -> Option<Option<usize>> {
        let len = match self.flexible {
            true => self.compact_len()?,
            false => i32::from_be_bytes(self.array()?),
        };
        Some(usize::try_from(len).ok())
    }

    fn count(&mut self) -> Option<usize> {
        self.bytes_len()?.filter(|count| *count <= self.remaining())
    }

    fn tags(&mut self) -> Option<()> {
        if !self.flexible {
            return Some(());
        }
        for _ in 0..self.varint()?.cast_signed().max(0) {
            self.varint()?;
            let size = self.varint()?;
            self.take(size as usize)?;
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use ottla_wire::api::produce::{PartitionProduceData, TopicProduceData};
    use ottla_wire::{KafkaString, Message};
    use proptest::prelude::*;

    use super::*;

    fn request(version: i16) -> ProduceRequest {
        let partition = |index, records: Option<&'static [u8]>| PartitionProduceData {
            index,
            records: records.map(Bytes::from_static),
            ..PartitionProduceData::default()
        };
        let topic = |name: &'static str, id, partition_data| TopicProduceData {
            name: if version < TOPIC_ID_VERSION_MIN {
                KafkaString::from_static(name)
            } else {
                KafkaString::EMPTY
            },
            topic_id: if version < TOPIC_ID_VERSION_MIN { Uuid::ZERO } else { Uuid::from_halves(7, id) },
            partition_data,
            ..TopicProduceData::default()
        };
        ProduceRequest {
            transactional_id: Some(KafkaString::from_static("tx")),
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![
                topic("one", 1, vec![partition(0, Some(b"records")), partition(1, None)]),
                topic("two", 2, vec![partition(5, Some(b"")), partition(6, Some(b"more"))]),
            ],
            ..ProduceRequest::default()
        }
    }

    fn parsed(body: &[u8], version: i16) -> Option<Request> {
        Parser { body, position: 0, flexible: version >= FLEXIBLE_VERSION_MIN }.request(version)
    }

    #[test]
    fn locates_fields_of_every_version() {
        for version in 3..=13 {
            let body = request(version).to_bytes(version).unwrap();
            let located = parsed(&body, version).unwrap();
            assert_eq!(located, Request::of_decoded(body.clone(), version).unwrap());
            assert_eq!(located.partitions.len(), 4);
            assert_eq!(&body[located.partitions[0].records.clone().unwrap()], b"records");
        }
    }

    #[test]
    fn bytes_after_request_are_ignored() {
        for version in [3, 9, 13] {
            let body = request(version).to_bytes(version).unwrap();
            let longer = [&body[..], &[0, 0xff, b'x']].concat();
            let located = Request::locate(&longer, version).unwrap();
            assert_eq!(located, Request::locate(&body, version).unwrap());
            assert_eq!(located, Request::of_decoded(longer.into(), version).unwrap());
        }
    }

    proptest! {
        /// Both decoders accept the same bodies, with the same result.
        #[test]
        fn both_decoders_agree_on_corrupt_bodies(version in 3_i16..=13, at in any::<prop::sample::Index>(), byte: u8) {
            let mut body = BytesMut::from(&request(version).to_bytes(version).unwrap()[..]);
            let at = at.index(body.len());
            body[at] = byte;
            let decoded = Request::of_decoded(body.clone().freeze(), version).ok();
            let mut parsed = parsed(&body, version);
            let names = parsed.iter_mut().flat_map(|request| {
                request.topics.iter_mut().map(|topic| &mut topic.name).chain(&mut request.transactional_id)
            });
            for name in names {
                if std::str::from_utf8(&body[name.clone()]).is_err() {
                    *name = 0..0;
                }
            }
            prop_assert_eq!(parsed, decoded);
        }
    }
}
