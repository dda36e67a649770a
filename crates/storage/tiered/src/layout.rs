//! The names of objects.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::segment::RemoteSegment;

/// The suffix of the object with the batches, in both formats.
pub(crate) const LOG: &str = "log";
pub(crate) const INDEXES: &str = "indexes";
pub(crate) const MANIFEST: &str = "rsm-manifest";

/// The suffixes of `LocalTieredStorage`, in the order of [`Index`](crate::manifest::Index).
pub(crate) const INDEX_FILES: [&str; 5] =
    ["index", "timeindex", "snapshot", "leader_epoch_checkpoint", "txnindex"];

/// The storage manager of Kafka whose objects are read and written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Aiven's plugin: batches, indexes and a manifest.
    Aiven,
    /// `LocalTieredStorage` of Kafka's tests: a file for each index.
    KafkaTests,
}

/// A field of `custom.metadata.fields.include`, with its tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CustomField {
    /// The size of all objects.
    RemoteSize = 0,
    /// The prefix of their keys.
    ObjectPrefix = 1,
    /// Their keys between prefix and suffix.
    ObjectKey = 2,
}

/// How objects are named and written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// Their format.
    pub format: Format,
    /// Stands before each key.
    pub prefix: String,
    /// The longest name of a directory. The name of a topic is cut to fit, since its id tells it apart.
    pub directory_bytes_max: usize,
    /// Bytes of a segment that are compressed together.
    pub chunk_bytes: u32,
    /// Whether chunks are compressed with zstd.
    pub compresses: bool,
    /// Whether a segment stays as it is if its first batch is compressed.
    pub skips_compressed: bool,
    /// What a finished copy notes in the metadata topic, by tag.
    pub custom_fields: Vec<CustomField>,
    /// The most bytes that these may take.
    pub custom_bytes_max: usize,
}

impl Layout {
    /// Aiven's format without compression: the object is the segment, byte for byte.
    pub fn plain(prefix: String) -> Self {
        Self {
            format: Format::Aiven,
            prefix,
            directory_bytes_max: usize::MAX,
            chunk_bytes: 4 << 20,
            compresses: false,
            skips_compressed: false,
            custom_fields: Vec::new(),
            custom_bytes_max: 128,
        }
    }

    /// The key of a segment's object. What its custom metadata say goes before the configuration.
    pub fn key(&self, segment: &RemoteSegment, suffix: &str) -> String {
        let noted = |field| noted_text(segment.custom_metadata.clone()?, field);
        let prefix = noted(CustomField::ObjectPrefix).unwrap_or_else(|| self.prefix.clone());
        let name = noted(CustomField::ObjectKey).unwrap_or_else(|| self.name(segment));
        format!("{prefix}{name}.{suffix}")
    }

    /// The keys of all objects that a segment may have, in the order in which they are deleted.
    pub fn keys(&self, segment: &RemoteSegment) -> Vec<String> {
        let others = match self.format {
            Format::Aiven => &[MANIFEST, INDEXES][..],
            Format::KafkaTests => &INDEX_FILES[..],
        };
        others.iter().chain([&LOG]).map(|suffix| self.key(segment, suffix)).collect()
    }

    fn name(&self, segment: &RemoteSegment) -> String {
        let RemoteSegment { topic, partition, id, start_offset, .. } = segment;
        let (topic_id, index, offset) = (partition.topic, partition.index, start_offset.0);
        let directory = |end: String| {
            let start = self.prefix.rsplit('/').next().unwrap_or_default();
            let kept = self.directory_bytes_max.saturating_sub(start.len() + end.len());
            format!("{}{end}", topic.as_str().get(..kept).unwrap_or(topic))
        };
        match self.format {
            Format::Aiven => format!("{}/{index}/{offset:020}-{id}", directory(format!("-{topic_id}"))),
            Format::KafkaTests => {
                format!(
                    "kafka-tiered-storage/{}/{offset:020}-{id}",
                    directory(format!("-{index}-{topic_id}"))
                )
            }
        }
    }

    /// The custom metadata of a copy whose objects have this size: tagged fields as in Kafka's protocol.
    pub(crate) fn custom_metadata(&self, segment: &RemoteSegment, size: u64) -> Option<Bytes> {
        let mut bytes = BytesMut::new();
        put_varint(&mut bytes, self.custom_fields.len() as u64);
        for field in &self.custom_fields {
            let mut value = BytesMut::new();
            let mut put_text = |text: &str| {
                put_varint(&mut value, text.len() as u64 + 1);
                value.put_slice(text.as_bytes());
            };
            match field {
                CustomField::ObjectPrefix => put_text(&self.prefix),
                CustomField::ObjectKey => put_text(&self.name(segment)),
                CustomField::RemoteSize => put_varint(&mut value, size << 1),
            }
            put_varint(&mut bytes, *field as u64);
            put_varint(&mut bytes, value.len() as u64);
            bytes.put_slice(&value);
        }
        (!self.custom_fields.is_empty()).then(|| bytes.freeze())
    }
}

fn put_varint(bytes: &mut BytesMut, mut value: u64) {
    while value >= 0x80 {
        bytes.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.put_u8(value as u8);
}

fn varint(bytes: &mut Bytes) -> Option<u32> {
    let len = bytes.iter().take(4).position(|byte| *byte < 0x80)? + 1;
    Some(bytes.split_to(len).iter().rfold(0, |value, byte| value << 7 | u32::from(byte & 0x7f)))
}

fn noted_text(mut fields: Bytes, wanted: CustomField) -> Option<String> {
    for _ in 0..varint(&mut fields)? {
        let (tag, len) = (varint(&mut fields)?, varint(&mut fields)? as usize);
        let mut value = (len <= fields.remaining()).then(|| fields.split_to(len))?;
        if tag == wanted as u32 {
            varint(&mut value)?;
            return String::from_utf8(value.to_vec()).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::segment::tests::segment;

    #[test]
    fn keys_of_both_formats() {
        let (layout, segment) = (Layout::plain("logs/".to_owned()), segment(9, &[(0, 1234)], 2000));
        let aiven = "logs/orders-AAAAAAAAAAEAAAAAAAAAAg/3/00000000000000001234-AAAAAAAAAAAAAAAAAAAACQ.log";
        assert_eq!(layout.key(&segment, LOG), aiven);
        let layout = Layout { format: Format::KafkaTests, ..Layout::plain(String::new()) };
        let kafka = "kafka-tiered-storage/orders-3-AAAAAAAAAAEAAAAAAAAAAg/00000000000000001234-AAAAAAAAAAAAAAAAAAAACQ.log";
        assert_eq!(layout.key(&segment, LOG), kafka);
    }

    #[test]
    fn noted_prefix_outlasts_a_change_of_the_configuration() {
        let custom_fields = vec![CustomField::RemoteSize, CustomField::ObjectPrefix];
        let (old, mut segment) =
            (Layout { custom_fields, ..Layout::plain("a/".to_owned()) }, segment(9, &[(0, 0)], 9));
        segment.custom_metadata = old.custom_metadata(&segment, 100);
        assert_eq!(segment.custom_metadata.as_deref(), Some(&b"\x02\x00\x02\xc8\x01\x01\x03\x03a/"[..]));
        assert_eq!(Layout::plain("b/".to_owned()).keys(&segment), old.keys(&segment));
    }

    #[test]
    fn long_topic_is_cut_only_where_directories_have_a_limit() {
        let segment = RemoteSegment { topic: "t".repeat(240).into(), ..segment(9, &[(0, 0)], 9) };
        let bucket = Layout::plain("a-".to_owned());
        assert_eq!(bucket.key(&segment, LOG).find('/'), Some(265));
        assert_eq!(Layout { directory_bytes_max: 255, ..bucket }.key(&segment, LOG).find('/'), Some(255));
    }
}
