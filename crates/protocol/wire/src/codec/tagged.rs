use std::fmt;

use bytes::Bytes;

use super::{Layout, Reader, Value, Writer};
use crate::error::{Cause, Problem};
use crate::{DecodeError, EncodeError, Message};

/// The highest tag that can be written. Kafka reads any, but treats tags as signed when it writes them, and uses the
/// highest one as an end mark.
const TAG_MAX: u32 = i32::MAX as u32 - 1;

/// Tagged fields that this release does not know. They are kept and written back.
///
/// Like Kafka, this reads such fields in any order and keeps repeated ones, but refuses to write tags that are not
/// ascending.
///
/// Takes one word if empty, which is the usual case.
#[derive(Clone, PartialEq, Eq, Default)]
#[expect(clippy::box_collection, reason = "an empty one takes one word in every struct of every message")]
pub struct UnknownTaggedFields(Option<Box<Vec<(u32, Bytes)>>>);

impl UnknownTaggedFields {
    /// Whether there are none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The fields, in the order in which they were read.
    pub fn as_slice(&self) -> &[(u32, Bytes)] {
        self.0.as_ref().map_or(&[], |fields| fields)
    }

    /// The bytes of the field with this tag.
    pub fn get(&self, tag: u32) -> Option<&Bytes> {
        self.as_slice().iter().find(|(other, _)| *other == tag).map(|(_, bytes)| bytes)
    }

    /// One field that holds a message. With a tag far above Kafka's own, this extends a request that Apache Kafka still answers.
    ///
    /// # Errors
    /// If the message cannot be encoded.
    pub fn carrying(tag: u32, message: &impl Message) -> Result<Self, EncodeError> {
        let mut fields = Self::default();
        fields.insert(tag, message.to_bytes(0)?);
        Ok(fields)
    }

    /// The message in the field with this tag, if there is one. Bytes behind it are ignored, so that a later release can add fields.
    pub fn carried<M: Message>(&self, tag: u32) -> Option<Result<M, DecodeError>> {
        let bytes = self.get(tag)?;
        Some(M::decode_prefix(&mut Bytes::clone(bytes), 0))
    }

    /// Sets the field with `tag`, which the struct must not know. It replaces fields with the same tag and is placed
    /// before the first higher one.
    pub fn insert(&mut self, tag: u32, value: Bytes) {
        let fields = self.0.get_or_insert_default();
        fields.retain(|&(other, _)| other != tag);
        let index = fields.iter().position(|&(other, _)| other > tag).unwrap_or(fields.len());
        fields.insert(index, (tag, value));
    }

    /// Appends a field.
    ///
    /// The first one reserves room for itself only, unlike a vector: a hostile message may have one field of two bytes
    /// in each of its structs.
    fn push(&mut self, tag: u32, value: Bytes) {
        self.0.get_or_insert_with(|| Box::new(Vec::with_capacity(1))).push((tag, value));
    }

    /// Reads the tagged fields at the end of a struct without known ones.
    pub fn read(reader: &mut Reader, layout: Layout) -> Self {
        let mut unknown = Self::default();
        let mut tags = Tags::begin(reader, layout);
        while tags.next(reader).is_some() {
            tags.unknown(reader, &mut unknown);
        }
        unknown
    }

    /// Writes the tagged fields at the end of a struct without known ones.
    pub fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        if self.begin(writer, layout, 0) {
            self.write_between(writer, 0, None);
        }
    }

    /// Writes the number of tagged fields, including `known` ones. Returns false if the version has none.
    pub fn begin(&self, writer: &mut Writer<'_>, layout: Layout, known: u32) -> bool {
        if !self.is_empty() {
            self.check(writer, layout);
        }
        if layout.flexible {
            writer.put_varint(self.as_slice().len() as u32 + known);
        }
        layout.flexible
    }

    /// Reports fields that this version, or Kafka, cannot write.
    #[cold]
    fn check(&self, writer: &mut Writer<'_>, layout: Layout) {
        if !layout.flexible {
            return writer.fail(Problem::TagsUnsupported);
        }
        let tags = || self.as_slice().iter().map(|&(tag, _)| tag);
        if let Some((previous, tag)) = tags().zip(tags().skip(1)).find(|(previous, tag)| previous >= tag) {
            return writer.fail(Problem::TagOrder { tag, previous });
        }
        if let Some(tag) = tags().find(|&tag| tag > TAG_MAX) {
            writer.fail(Problem::TagTooHigh(tag));
        }
    }

    /// Writes the fields with tags from `first` to below `next`, the next known tag.
    #[inline]
    pub fn write_between(&self, writer: &mut Writer<'_>, first: u32, next: Option<u32>) {
        if !self.is_empty() {
            self.write_some(writer, first, next);
        }
    }

    #[cold]
    fn write_some(&self, writer: &mut Writer<'_>, first: u32, next: Option<u32>) {
        let from = self.as_slice().iter().skip_while(|&&(tag, _)| tag < first);
        for (tag, value) in from.take_while(|&&(tag, _)| next.is_none_or(|next| tag <= next)) {
            if next == Some(*tag) {
                writer.fail(Problem::TagClash(*tag));
            }
            writer.put_varint(*tag);
            writer.put_varint(value.len() as u32);
            writer.put(value);
        }
    }
}

impl fmt::Debug for UnknownTaggedFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.as_slice().iter().map(|(tag, value)| (tag, value))).finish()
    }
}

/// Reads the tagged fields at the end of a struct.
///
/// Each [`next`](Self::next) is followed by one call that takes the value: [`value`](Self::value),
/// [`nullable_struct`](Self::nullable_struct) or [`unknown`](Self::unknown).
#[derive(Debug)]
pub struct Tags {
    layout: Layout,
    left: u32,
    tag: u32,
    size: usize,
}

impl Tags {
    /// Reads the number of fields. It is 0 in versions that are not flexible, and if it is negative in Java.
    pub fn begin(reader: &mut Reader, layout: Layout) -> Self {
        let start = reader.position();
        let left = if layout.flexible { reader.varint().cast_signed().max(0).cast_unsigned() } else { 0 };
        let remaining = reader.remaining();
        if left as usize > remaining / 2 {
            reader.fail(Cause::CountTooLarge { count: left as usize, remaining }, start);
        }
        Self { layout, left, tag: 0, size: 0 }
    }

    /// The next tag; `None` after the last one.
    pub fn next(&mut self, reader: &mut Reader) -> Option<u32> {
        if self.left == 0 {
            return None;
        }
        self.left -= 1;
        self.tag = reader.varint();
        self.size = reader.varint() as usize;
        (!reader.has_failed()).then_some(self.tag)
    }

    /// Reads the value of a known tag, ignoring its size. `known` says whether this version has the tag.
    pub fn value<T: Value>(&self, reader: &mut Reader, known: bool) -> T {
        self.check_known(reader, known);
        T::read(reader, self.layout)
    }

    /// Reads a struct that is preceded by a byte that says whether it is null.
    pub fn nullable_struct<T: Value>(&self, reader: &mut Reader, known: bool) -> Option<T> {
        self.check_known(reader, known);
        match reader.varint().cast_signed() {
            ..=0 => None,
            _ => Some(T::read(reader, self.layout)),
        }
    }

    /// Keeps the value of an unknown tag.
    pub fn unknown(&self, reader: &mut Reader, fields: &mut UnknownTaggedFields) {
        fields.push(self.tag, reader.slice(self.size));
    }

    /// Skips the value of an unknown tag.
    pub(crate) fn skip(&self, reader: &mut Reader) {
        reader.skip(self.size);
    }

    /// Checks that this version has the known tag that was read.
    pub(crate) fn check_known(&self, reader: &mut Reader, known: bool) {
        if !known {
            reader.fail(Cause::TagVersion(self.tag), reader.position());
        }
    }
}

/// Writes a known tag, the size of its value, and the value.
pub fn write_tagged<T: Value>(value: &T, writer: &mut Writer<'_>, layout: Layout, tag: u32) {
    write_sized(writer, tag, &|writer| value.write(writer, layout));
}

/// Writes a known tag with a nullable struct, preceded by a byte that says whether it is null.
pub fn write_tagged_struct<T: Value>(value: &Option<T>, writer: &mut Writer<'_>, layout: Layout, tag: u32) {
    write_sized(writer, tag, &|writer| {
        writer.put_varint(value.is_some().into());
        if let Some(value) = value {
            value.write(writer, layout);
        }
    });
}

/// Writes a tag, the size of what `write` writes, and the value itself. Problems are reported at the tag's position.
fn write_sized(writer: &mut Writer<'_>, tag: u32, write: &dyn Fn(&mut Writer<'_>)) {
    let mut counter = Writer::counting();
    write(&mut counter);
    if let Some((problem, _)) = counter.problem() {
        writer.fail(problem);
    }
    writer.put_varint(tag);
    writer.put_varint(counter.written() as u32);
    write(writer);
}
