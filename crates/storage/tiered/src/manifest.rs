//! The manifest of a segment in Aiven's format: where its chunks and indexes lie within their objects.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::segment::RemoteSegment;

/// Limit for the decompressed list of chunk sizes, as in Aiven's plugin.
const SIZES_BYTES_MAX: usize = 10 << 20;

/// One of a segment's indexes, in the order of their object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Index {
    Offset,
    Time,
    Producers,
    Epochs,
    Transactions,
}

const INDEX_NAMES: [&str; 5] = ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];

/// Chunks that were compressed one by one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Compressed {
    /// The size of each chunk but the last before compression.
    pub(crate) chunk_bytes: u32,
    /// Their sizes in the object.
    pub(crate) sizes: Vec<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// Bytes of batches.
    pub(crate) size: u32,
    /// `None` if the object is the segment itself.
    pub(crate) compressed: Option<Compressed>,
    /// The place of each [`Index`]. That of a missing transaction index is empty.
    pub(crate) indexes: [Range<u32>; 5],
}

impl Manifest {
    /// For indexes of these sizes that lie end to end.
    pub(crate) fn new(size: u32, compressed: Option<Compressed>, index_sizes: [usize; 5]) -> Self {
        let mut end = 0;
        let indexes = index_sizes.map(|len| {
            end += len as u32;
            end - len as u32..end
        });
        Self { size, compressed, indexes }
    }

    pub(crate) fn index(&self, index: Index) -> Range<u32> {
        self.indexes[index as usize].clone()
    }

    pub(crate) fn to_json(&self, segment: &RemoteSegment, chunk_bytes: u32) -> std::io::Result<Vec<u8>> {
        let chunks = match &self.compressed {
            None => json!({
                "type": "fixed", "originalChunkSize": chunk_bytes, "originalFileSize": self.size, "transformedChunkSize": chunk_bytes,
                "finalTransformedChunkSize": self.size - self.size.saturating_sub(1) / chunk_bytes * chunk_bytes,
            }),
            Some(Compressed { chunk_bytes, sizes }) => json!({
                "type": "variable", "originalChunkSize": chunk_bytes, "originalFileSize": self.size,
                "transformedChunks": STANDARD.encode(zstd::bulk::compress(&encode_sizes(sizes), 0)?),
            }),
        };
        let place = |(name, range): (&&str, &Range<u32>)| {
            let is_missing = *name == "transaction" && range.is_empty();
            let place =
                if is_missing { Value::Null } else { json!({"position": range.start, "size": range.len()}) };
            ((*name).to_owned(), place)
        };
        let epochs =
            segment.epochs.iter().map(|entry| (entry.epoch.to_string(), json!(entry.start_offset.0)));
        let partition = json!({"topic": &*segment.topic, "partition": segment.partition.index});
        let manifest = json!({
            "version": "1",
            "chunkIndex": chunks,
            "segmentIndexes": INDEX_NAMES.iter().zip(&self.indexes).map(place).collect::<Map<_, _>>(),
            "compression": self.compressed.is_some(),
            // `ottla recover tiers` lists the segment again from this.
            "remoteLogSegmentMetadata": {
                "remoteLogSegmentId": {
                    "topicIdPartition": {"topicId": segment.partition.topic.to_string(), "topicPartition": partition},
                    "id": segment.id.to_string(),
                },
                "startOffset": segment.start_offset.0, "endOffset": segment.end_offset.0, "maxTimestampMs": segment.max_timestamp.0,
                "brokerId": segment.broker, "eventTimestampMs": segment.changed.0, "segmentLeaderEpochs": epochs.collect::<Map<_, _>>(),
            },
        });
        Ok(manifest.to_string().into_bytes())
    }

    pub(crate) fn parse(json: &[u8]) -> Result<Self, String> {
        let manifest: Value =
            serde_json::from_slice(json).map_err(|error| format!("it is not JSON: {error}"))?;
        if manifest["version"] != "1" {
            return Err(format!("its version is {}, and only version 1 is supported", manifest["version"]));
        }
        if !manifest["encryption"].is_null() {
            return Err("the segment is encrypted by Aiven's plugin, which is not supported yet".to_owned());
        }
        let number = |of: &Value, name: &str| {
            let number = of[name].as_i64().and_then(|number| u32::try_from(i32::try_from(number).ok()?).ok());
            number.ok_or_else(|| format!("it has no valid {name}"))
        };
        let chunks = &manifest["chunkIndex"];
        let (size, chunk_bytes) = (number(chunks, "originalFileSize")?, number(chunks, "originalChunkSize")?);
        let mut compressed = None;
        if manifest["compression"] == true {
            let sizes = match chunks["transformedChunks"].as_str() {
                Some(text) => parse_sizes(text).ok_or("the sizes of its chunks cannot be read")?,
                None => vec![number(chunks, "finalTransformedChunkSize")?],
            };
            if chunk_bytes == 0 || sizes.len() != size.div_ceil(chunk_bytes) as usize {
                return Err(format!(
                    "{} chunks of {chunk_bytes} bytes do not add up to {size} bytes",
                    sizes.len()
                ));
            }
            compressed = Some(Compressed { chunk_bytes, sizes });
        }
        let mut indexes = [0; 5].map(|_| 0..0);
        for (name, range) in INDEX_NAMES.into_iter().zip(&mut indexes) {
            let place = &manifest["segmentIndexes"][name];
            if name != "transaction" || !place.is_null() {
                let position = number(place, "position")?;
                *range = position..position + number(place, "size")?;
            }
        }
        Ok(Self { size, compressed, indexes })
    }
}

/// The count; then the smallest size, a width, and what each size but the last exceeds it by; then the last size.
fn encode_sizes(sizes: &[u32]) -> Vec<u8> {
    let mut bytes = (sizes.len() as u32).to_be_bytes().to_vec();
    let Some((last, others)) = sizes.split_last() else { return bytes };
    if let (Some(min), Some(max)) = (others.iter().min(), others.iter().max()) {
        let width = (4 - (max - min).leading_zeros() as usize / 8).max(1);
        bytes.extend(min.to_be_bytes());
        bytes.push(width as u8);
        others.iter().for_each(|size| bytes.extend(&(size - min).to_be_bytes()[4 - width..]));
    }
    bytes.extend(last.to_be_bytes());
    bytes
}

fn parse_sizes(text: &str) -> Option<Vec<u32>> {
    let bytes = zstd::bulk::decompress(&STANDARD.decode(text).ok()?, SIZES_BYTES_MAX).ok()?;
    let mut rest = &bytes[..];
    let mut take = |width: usize| {
        Some(rest.split_off(..width)?.iter().fold(0_u32, |value, byte| value << 8 | u32::from(*byte)))
    };
    let (count, mut sizes) = (take(4)?, Vec::new());
    if count > 1 {
        let (min, width) = (take(4)?, take(1).filter(|width| (1..=4).contains(width))?);
        for _ in 1..count {
            sizes.push(min.checked_add(take(width as usize)?)?);
        }
    }
    if count > 0 {
        sizes.push(take(4)?);
    }
    Some(sizes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::segment::tests::segment;

    #[test]
    fn manifests_are_read_as_written() {
        let compressed = |sizes: &[u32]| {
            Some(Compressed { chunk_bytes: 1000_u32.div_ceil(sizes.len() as u32), sizes: sizes.to_vec() })
        };
        for chunks in [None, compressed(&[7]), compressed(&[70_000, 9, 300, 1])] {
            let manifest = Manifest::new(1000, chunks, [8, 12, 10, 9, 34]);
            let json = manifest.to_json(&segment(1, &[(0, 0)], 9), 100).unwrap();
            assert_eq!(Manifest::parse(&json), Ok(manifest));
        }
    }

    #[test]
    fn sizes_take_few_bytes() {
        assert_eq!(encode_sizes(&[1000, 1300, 5]), [0, 0, 0, 3, 0, 0, 3, 232, 2, 0, 0, 1, 44, 0, 0, 0, 5]);
    }

    #[test]
    fn encrypted_segment_is_refused() {
        let error = Manifest::parse(br#"{"version":"1","encryption":{"aad":""}}"#).unwrap_err();
        assert!(error.contains("encrypted"), "{error}");
    }
}
