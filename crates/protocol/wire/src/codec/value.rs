use bytes::Bytes;

use super::{Layout, Reader, Writer};
use crate::error::Cause;
use crate::schema::Type;
use crate::{KafkaString, Uuid};

/// Bytes reserved for an array before its elements are read.
const RESERVE_MAX: usize = 64 * 1024;

/// The type of a field of a message.
pub trait Value: Sized {
    /// The type in the schema.
    const TYPE: Type;

    /// Reads the value.
    fn read(reader: &mut Reader, layout: Layout) -> Self;

    /// Writes the value.
    fn write(&self, writer: &mut Writer<'_>, layout: Layout);

    /// Whether this is the default of its type: zero, false, empty, or a struct of defaults.
    fn is_zero(&self) -> bool;

    /// Calls `visit` with each error code in it, including those of nested structs.
    #[inline]
    fn visit_error_codes(&self, _visit: &mut dyn FnMut(i16)) {}
}

macro_rules! numbers {
    ($($number:ty: $ty:ident,)+) => {$(
        impl Value for $number {
            const TYPE: Type = Type::$ty;

            #[inline]
            fn read(reader: &mut Reader, _: Layout) -> Self {
                Self::from_be_bytes(reader.array())
            }

            #[inline]
            fn write(&self, writer: &mut Writer<'_>, _: Layout) {
                writer.put(&self.to_be_bytes());
            }

            #[inline]
            fn is_zero(&self) -> bool {
                *self == Self::default()
            }
        }
    )+};
}

numbers! {
    i8: Int8,
    i16: Int16,
    u16: Uint16,
    i32: Int32,
    u32: Uint32,
    i64: Int64,
    f64: Float64,
}

impl Value for bool {
    const TYPE: Type = Type::Bool;

    /// Any byte but 0 is true.
    #[inline]
    fn read(reader: &mut Reader, _: Layout) -> Self {
        reader.array() != [0]
    }

    #[inline]
    fn write(&self, writer: &mut Writer<'_>, _: Layout) {
        writer.put(&[u8::from(*self)]);
    }

    #[inline]
    fn is_zero(&self) -> bool {
        !self
    }
}

impl Value for Uuid {
    const TYPE: Type = Type::Uuid;

    #[inline]
    fn read(reader: &mut Reader, _: Layout) -> Self {
        Self(reader.array())
    }

    #[inline]
    fn write(&self, writer: &mut Writer<'_>, _: Layout) {
        writer.put(&self.0);
    }

    #[inline]
    fn is_zero(&self) -> bool {
        Self::is_zero(*self)
    }
}

impl Value for KafkaString {
    const TYPE: Type = Type::String;

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        let start = reader.position();
        reader.nullable_string(layout).unwrap_or_else(|| {
            reader.fail(Cause::Null, start);
            Self::default()
        })
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        writer.put_string(self, layout);
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }
}

impl Value for Option<KafkaString> {
    const TYPE: Type = Type::String;

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        reader.nullable_string(layout)
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        match self {
            Some(text) => writer.put_string(text, layout),
            None => writer.put_null_string(layout),
        }
    }

    fn is_zero(&self) -> bool {
        self.as_ref().is_some_and(|text| text.is_empty())
    }
}

impl Value for Bytes {
    const TYPE: Type = Type::Bytes;

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        let start = reader.position();
        reader.nullable_bytes(layout).unwrap_or_else(|| {
            reader.fail(Cause::Null, start);
            Self::default()
        })
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        writer.put_bytes(self, layout);
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }
}

impl Value for Option<Bytes> {
    const TYPE: Type = Type::Bytes;

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        reader.nullable_bytes(layout)
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        match self {
            Some(bytes) => writer.put_bytes(bytes, layout),
            None => writer.put_null(layout),
        }
    }

    fn is_zero(&self) -> bool {
        self.as_ref().is_some_and(Bytes::is_empty)
    }
}

impl<T: Value> Value for Vec<T> {
    const TYPE: Type = Type::Array(&T::TYPE);

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        let start = reader.position();
        match reader.count(layout) {
            Some(count) => read_items(reader, layout, count),
            None => {
                reader.fail(Cause::Null, start);
                Self::new()
            }
        }
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        write_items(self, writer, layout);
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }

    fn visit_error_codes(&self, visit: &mut dyn FnMut(i16)) {
        self.iter().for_each(|item| item.visit_error_codes(visit));
    }
}

impl<T: Value> Value for Option<Vec<T>> {
    const TYPE: Type = Type::Array(&T::TYPE);

    fn read(reader: &mut Reader, layout: Layout) -> Self {
        reader.count(layout).map(|count| read_items(reader, layout, count))
    }

    fn write(&self, writer: &mut Writer<'_>, layout: Layout) {
        match self {
            Some(items) => write_items(items, writer, layout),
            None => writer.put_null(layout),
        }
    }

    fn is_zero(&self) -> bool {
        self.as_ref().is_some_and(Vec::is_empty)
    }

    fn visit_error_codes(&self, visit: &mut dyn FnMut(i16)) {
        self.iter().flatten().for_each(|item| item.visit_error_codes(visit));
    }
}

fn read_items<T: Value>(reader: &mut Reader, layout: Layout, count: usize) -> Vec<T> {
    let mut items = Vec::with_capacity(count.min(RESERVE_MAX / size_of::<T>()));
    for _ in 0..count {
        items.push(T::read(reader, layout));
        if reader.has_failed() {
            break;
        }
    }
    items
}

fn write_items<T: Value>(items: &[T], writer: &mut Writer<'_>, layout: Layout) {
    writer.put_len(items.len(), layout);
    for item in items {
        item.write(writer, layout);
    }
}
