//! An entry of the journal. All numbers are big-endian.
//!
//! | bytes | content |
//! | --- | --- |
//! | 4 | the length of what follows the checksum |
//! | 4 | its CRC-32C |
//! | 8 | the log's token |
//! | 8 | the base offset of the segment |
//! | 4 | the position in its log file |
//! | 2 | the length of the name |
//! | | the name of the partition's directory, then the bytes of the segment |

use std::io::{self, Write};

use bytes::{Buf, BufMut};
use ottla_record::{Offset, crc32c};

use crate::log::Tail;
use crate::offsets::SegmentPosition;
use crate::paths::{PartitionDir, PartitionDirState, TopicPartition};

/// Length and checksum.
const FRAME_BYTES: usize = 8;

/// Upper bound for all but the bytes of the segment.
pub(super) const OVERHEAD_MAX: u32 = 320;

/// An entry that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub(super) token: u64,
    pub(super) dir_name: &'a str,
    pub(super) start: SegmentPosition,
    pub(super) bytes: &'a [u8],
}

/// Reads a tail from its segment, and adds its entry. After an error, `out` is as before.
pub(super) fn encode(out: &mut Vec<u8>, partition: &TopicPartition, tail: &Tail) -> io::Result<()> {
    let frame = out.len();
    out.put_bytes(0, FRAME_BYTES);
    out.put_u64(tail.token);
    out.put_i64(tail.start.segment_base_offset.0);
    out.put_u32(tail.start.position);
    out.put_u16(0);
    let name = out.len();
    write!(out, "{partition}")?;
    let bytes = out.len();
    out[name - 2..name].copy_from_slice(&((bytes - name) as u16).to_be_bytes());
    out.resize(bytes + tail.len as usize, 0);
    if let Err(error) = tail.file.read_exact_at(&mut out[bytes..], tail.start.position.into()) {
        out.truncate(frame);
        return Err(error);
    }
    let (mut header, body) = out[frame..].split_at_mut(FRAME_BYTES);
    header.put_u32(body.len() as u32);
    header.put_u32(crc32c(body));
    Ok(())
}

/// Takes the first entry from `rest`; `None` if it is damaged, or there is none.
pub(super) fn decode<'a>(rest: &mut &'a [u8]) -> Option<Entry<'a>> {
    let (len, checksum) = (rest.try_get_u32().ok()?, rest.try_get_u32().ok()?);
    let mut body = rest.split_off(..len as usize).filter(|body| crc32c(body) == checksum)?;
    let token = body.try_get_u64().ok()?;
    let segment_base_offset = Some(Offset(body.try_get_i64().ok()?)).filter(|offset| offset.is_some())?;
    let start = SegmentPosition { segment_base_offset, position: body.try_get_u32().ok()? };
    let name_len = body.try_get_u16().ok()?;
    let dir_name = std::str::from_utf8(body.split_off(..name_len.into())?).ok()?;
    let is_partition = !dir_name.contains(['/', '\0'])
        && PartitionDir::parse(dir_name).is_some_and(|dir| dir.state == PartitionDirState::Live);
    is_partition.then_some(Entry { token, dir_name, start, bytes: body })
}

#[cfg(test)]
mod tests {
    use ottla_io::OpenMode;

    use super::*;
    use crate::testing::Rig;

    const START: SegmentPosition = SegmentPosition { segment_base_offset: Offset(7), position: 2 };

    fn encoded(topic: &str) -> Vec<u8> {
        let rig = Rig::new();
        rig.write("segment", b"..batch..");
        let file = rig.disk.open(&rig.dir.join("segment"), OpenMode::Read).unwrap();
        let tail = Tail { token: 5, file, start: START, len: 5, end_offset: Offset(9) };
        let mut out = Vec::new();
        encode(&mut out, &TopicPartition { topic: topic.to_owned(), partition: i32::MAX }, &tail).unwrap();
        out
    }

    #[test]
    fn entry_has_its_stored_form() {
        let bytes = encoded("t");
        assert_eq!(bytes[..4], 39_u32.to_be_bytes());
        assert_eq!(&bytes[8..], b"\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x07\0\0\0\x02\0\x0ct-2147483647batch");
        let entry = Entry { token: 5, dir_name: "t-2147483647", start: START, bytes: b"batch" };
        assert_eq!(decode(&mut &bytes[..]), Some(entry));
        assert!(encoded(&"t".repeat(249)).len() - 5 <= OVERHEAD_MAX as usize);
    }

    #[test]
    fn damaged_entry_is_none() {
        let bytes = encoded("t");
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert_eq!((decode(&mut &flipped[..]), decode(&mut &bytes[..at])), (None, None), "{at}");
        }
        assert_eq!(decode(&mut &[0; 64][..]), None);
        assert_eq!(decode(&mut &encoded("../t")[..]), None);
    }
}
