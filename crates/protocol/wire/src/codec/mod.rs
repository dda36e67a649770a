//! How values are encoded. The generated code of all messages calls this module.
//!
//! All numbers are big-endian. In versions that are not flexible, a string is preceded by a 16-bit length, bytes and
//! arrays by a 32-bit one, and -1 means null. Flexible versions (KIP-482) write the length plus one as an unsigned
//! varint, where 0 means null, and end every struct with its tagged fields. A nullable struct is preceded by one byte:
//! -1 for null, otherwise 1.
//!
//! # Lenient like Kafka
//!
//! What Kafka's readers accept is accepted with the same meaning: any byte but 0 is true, malformed UTF-8 is replaced,
//! and every negative length is null if the field may be null.
//!
//! KIP-482 requires ascending tags and the size of each tagged field, but Kafka's readers check neither. Tags may come
//! in any order. If a known tag is repeated, the last value counts. Its value is read without regard to the given size.
//! Unknown tags are all kept, in their order. A negative number of tags means none.
//!
//! Kafka's writers are strict, and so are these: known and unknown tags are written in ascending order, each with its
//! size. Unknown tags that were read in another order, or more than once, cannot be written.
//!
//! # Memory
//!
//! An array's count is checked against the remaining bytes, and at most 64 KiB are reserved before elements are read.
//! So the memory of a decoded hostile message is limited by the memory of an element for each of its encoded bytes: 46
//! bytes at worst, in arrays whose capacity may be twice their length. A test checks this figure.

mod locate;
mod reader;
mod structs;
mod tagged;
mod value;
mod writer;

pub(crate) use locate::{locate_fault, locate_problem};
pub use reader::Reader;
pub use structs::{read_nullable, read_struct, write_nullable, write_struct};
pub use tagged::{Tags, UnknownTaggedFields, write_tagged, write_tagged_struct};
pub use value::Value;
pub use writer::Writer;

use crate::Versions;

/// The longest string, in bytes of UTF-8, in any version.
pub(crate) const STRING_MAX: usize = i16::MAX as usize;

/// The version of a message that is read or written, passed on to nested structs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Layout {
    /// The version.
    pub version: i16,
    /// Whether lengths are varints and structs have tagged fields.
    pub flexible: bool,
}

impl Layout {
    /// The layout of `version`, for a message with these flexible versions.
    pub const fn new(version: i16, flexible: Versions) -> Self {
        Self { version, flexible: flexible.contains(version) }
    }

    /// The layout for a field whose length is never a varint.
    pub const fn never_flexible(self) -> Self {
        Self { flexible: false, ..self }
    }
}

/// Length of `value` as an unsigned varint, in bytes.
pub(crate) const fn varint_len(value: u32) -> usize {
    let bits = 32 - (value | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}
