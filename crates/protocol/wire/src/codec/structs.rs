use super::{Layout, Reader, Value, Writer};
use crate::error::{Cause, Problem};

/// Reads a field with a nullable type. `nullable` says whether this version allows null.
pub fn read_nullable<T>(reader: &mut Reader, layout: Layout, nullable: bool) -> Option<T>
where
    Option<T>: Value,
{
    let start = reader.position();
    let value: Option<T> = Value::read(reader, layout);
    if value.is_none() && !nullable {
        reader.fail(Cause::Null, start);
    }
    value
}

/// Writes a field with a nullable type. `nullable` says whether this version allows null.
pub fn write_nullable<T>(value: &Option<T>, writer: &mut Writer<'_>, layout: Layout, nullable: bool)
where
    Option<T>: Value,
{
    match value {
        None if !nullable => writer.fail(Problem::Null),
        value => value.write(writer, layout),
    }
}

/// Reads a struct and the byte before it that says whether it is null. If `nullable` is false, there is no such byte.
pub fn read_struct<T: Value>(reader: &mut Reader, layout: Layout, nullable: bool) -> Option<T> {
    if nullable && i8::from_be_bytes(reader.array()) < 0 {
        return None;
    }
    Some(T::read(reader, layout))
}

/// Writes a struct and the byte before it that says whether it is null. If `nullable` is false, there is no such byte.
pub fn write_struct<T: Value>(value: &Option<T>, writer: &mut Writer<'_>, layout: Layout, nullable: bool) {
    match value {
        None if nullable => writer.put(&(-1_i8).to_be_bytes()),
        None => writer.fail(Problem::Null),
        Some(value) => {
            if nullable {
                writer.put(&[1]);
            }
            value.write(writer, layout);
        }
    }
}
