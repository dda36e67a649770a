//! Bytes with batches of which only the headers are there.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use ottla_record::{Batch, HEADER_SIZE};
use ottla_wire::{Message, Struct};

/// A reference would save little of a smaller body.
const BODY_BYTES_MIN: usize = 128;

/// An object in the store. Its text is its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Struct)]
pub struct ObjectId {
    /// The broker that has written it.
    pub broker: i32,
    /// Random for each start of that broker, so that no name is used twice.
    pub run: i64,
    /// Counts the objects of the run.
    pub number: i64,
}

/// Where an object has the body of a batch: all after its header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Struct)]
pub struct Reference {
    /// The object.
    pub object: ObjectId,
    /// Where the body begins in it.
    pub position: i32,
    /// Of the body.
    pub length: i32,
}

/// A body that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Struct)]
pub struct Gap {
    /// The position in the packed bytes at which its header ends.
    pub at: i32,
    /// Where it is.
    pub reference: Reference,
}

/// Batches, or a request that has some.
#[derive(Debug, Clone, PartialEq, Eq, Struct)]
pub struct Packed {
    /// All but the gaps.
    pub bytes: Bytes,
    /// In the order of their positions.
    pub gaps: Vec<Gap>,
}

impl Gap {
    /// Its size in a message.
    pub const BYTES: usize = 32;
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}-{}", self.broker, self.run, self.number)
    }
}

/// The body of the batch at this place, if it is one whole batch and worth a reference. The leader gets anything else as it is, and
/// refuses it as always. A body of `direct_bytes` is worth even an object.
pub fn body_of(bytes: &[u8], records: Range<usize>, direct_bytes: usize) -> Option<Range<usize>> {
    (records.len() >= HEADER_SIZE + direct_bytes.clamp(1, BODY_BYTES_MIN)
        && is_batch(&bytes[records.clone()]))
    .then_some(records.start + HEADER_SIZE..records.end)
}

fn is_batch(bytes: &[u8]) -> bool {
    Batch::parse(bytes).is_ok_and(|batch| batch.as_bytes().len() == bytes.len() && batch.verify().is_ok())
}

impl Packed {
    /// Leaves out these bodies, which must be in order.
    pub fn new(whole: &Bytes, bodies: &[(Range<usize>, Reference)]) -> Self {
        if bodies.is_empty() {
            return Self { bytes: whole.clone(), gaps: Vec::new() };
        }
        let (mut bytes, mut gaps, mut next) = (BytesMut::new(), Vec::new(), 0);
        for (body, reference) in bodies {
            bytes.extend_from_slice(&whole[next..body.start]);
            gaps.push(Gap { at: bytes.len() as i32, reference: *reference });
            next = body.end;
        }
        bytes.extend_from_slice(&whole[next..]);
        Self { bytes: bytes.freeze(), gaps }
    }

    /// The objects that these need.
    pub fn objects<'a>(all: impl IntoIterator<Item = &'a Self>) -> BTreeSet<ObjectId> {
        all.into_iter().flat_map(|packed| &packed.gaps).map(|gap| gap.reference.object).collect()
    }

    /// The whole bytes, and where each batch with a reference begins in them. `None` if an object is missing, or a batch fails its CRC.
    pub fn unpack<'a>(
        &self,
        object: impl Fn(ObjectId) -> Option<&'a [u8]>,
    ) -> Option<(BytesMut, Vec<(usize, Reference)>)> {
        let body = |Gap { reference, .. }: &Gap| {
            let (position, length) =
                (usize::try_from(reference.position).ok()?, usize::try_from(reference.length).ok()?);
            object(reference.object)?.get(position..position + length)
        };
        let bodies: Vec<&[u8]> = self.gaps.iter().map(body).collect::<Option<_>>()?;
        let length =
            i32::try_from(self.bytes.len() + bodies.iter().map(|body| body.len()).sum::<usize>()).ok()?;
        let (mut whole, mut batches, mut next) = (BytesMut::with_capacity(length as usize), Vec::new(), 0);
        for (gap, body) in self.gaps.iter().zip(bodies) {
            let before = self.bytes.get(next..usize::try_from(gap.at).ok()?)?;
            let start = whole.len() + before.len().checked_sub(HEADER_SIZE)?;
            whole.extend_from_slice(before);
            whole.extend_from_slice(body);
            is_batch(&whole[start..]).then_some(())?;
            batches.push((start, gap.reference));
            next += before.len();
        }
        whole.extend_from_slice(&self.bytes[next..]);
        Some((whole, batches))
    }
}

/// The gaps in the records of a partition, in the response to a follower.
#[derive(Debug, Clone, PartialEq, Eq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub(crate) struct Gaps {
    pub(crate) gaps: Vec<Gap>,
}

#[cfg(test)]
mod tests {
    use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Timestamp};

    use super::*;

    #[test]
    fn only_the_right_body_fills_a_gap() {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        builder
            .append(&NewRecord { timestamp: Timestamp(1), key: None, value: Some(&[7; 200]), headers: &[] })
            .unwrap();
        let whole = Bytes::from(
            [&b"before"[..], &builder.build(&mut Compressor::default()).unwrap(), b"after"].concat(),
        );
        assert_eq!(body_of(&whole, 6..whole.len(), 0), None);
        let body = body_of(&whole, 6..whole.len() - 5, 0).unwrap();
        let reference =
            Reference { position: body.start as i32, length: body.len() as i32, ..Reference::default() };
        let mut packed = Packed::new(&whole, &[(body, reference)]);
        assert_eq!(packed.bytes.len(), 11 + HEADER_SIZE);
        assert_eq!(packed.unpack(|_| Some(&whole)), Some((BytesMut::from(&whole[..]), vec![(6, reference)])));

        let mut damaged = whole.to_vec();
        damaged[100] ^= 1;
        for object in [None, Some(&damaged[..]), Some(&whole[..100])] {
            assert_eq!(packed.unpack(|_| object), None);
        }
        for at in [-1, 3, 1000] {
            packed.gaps[0].at = at;
            assert_eq!(packed.unpack(|_| Some(&whole)), None);
        }
    }
}
