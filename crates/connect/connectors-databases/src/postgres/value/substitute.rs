//! Values that stand for those which the log lacks.

use std::sync::Arc;

use bytes::Bytes;
use bytestring::ByteString;
use ottla_connect_data::name_uuid;
use ottla_connect_data::{Schema, Value};
use ottla_debezium::values::{self, geometry, padded};
use ottla_debezium::{BinaryMode, DecimalMode, time};

use super::kind::{Kind, Shape};
use super::modes::{HstoreMode, Modes};
use super::{ValueError, hstore, shape};

impl Kind {
    /// What Debezium writes where a column that is NOT NULL has no value, such as in a deleted row of which the log has the key alone.
    pub(crate) fn zero(&self, schema: &Arc<Schema>, modes: &Modes) -> Value {
        let text = match self {
            Self::Text(_) | Self::Enum(_) => "",
            Self::Unknown | Self::Bytes => "\\x",
            Self::Boolean => "f",
            Self::Date => "1970-01-01",
            Self::Time(_) => "00:00:00",
            Self::Timestamp(_) => "1970-01-01 00:00:00",
            Self::ZonedTime => "00:00:00+00",
            Self::ZonedTimestamp(_) => return "1970-01-01T00:00:00Z".into(),
            Self::Interval | Self::Hstore | Self::Bits(_) => "",
            Self::Point => "(0,0)",
            Self::Circle => "<(0,0),0>",
            Self::Line => "{0,1,0}",
            Self::Shape(shape) => return smallest(*shape, schema),
            // An empty collection.
            Self::Spatial { .. } => "010700000000000000",
            Self::DoubleVector | Self::FloatVector => return Value::Array(Vec::new()),
            Self::SparseVector => "{}/0",
            Self::Array { .. } => "{}",
            Self::Money if modes.decimal == DecimalMode::String => {
                return padded("0", modes.money_digits.into()).into();
            }
            _ => "0",
        };
        let kind = if *self == Self::Unknown { &Self::Bytes } else { self };
        kind.value(&ByteString::from_static(text), schema, modes).unwrap_or_default()
    }

    /// What stands for a large value that an update did not touch.
    pub(crate) fn unavailable(&self, modes: &Modes) -> Result<Value, ValueError> {
        let placeholder = &modes.placeholder;
        match self {
            Self::Text(_) | Self::Enum(_) => Ok(placeholder.clone().into()),
            Self::Bytes | Self::Unknown => Ok(match modes.binary {
                BinaryMode::Bytes => Bytes::copy_from_slice(placeholder.as_bytes()).into(),
                _ => placeholder.clone().into(),
            }),
            Self::Hstore => {
                let pair = (placeholder.to_string(), Some(placeholder.to_string()));
                Ok(hstore(vec![pair], modes.hstore))
            }
            Self::Array { element, .. } => unavailable_array(element, modes),
            _ => Err(ValueError::Unavailable),
        }
    }
}

/// The smallest shape that is valid.
fn smallest(shape: Shape, schema: &Arc<Schema>) -> Value {
    let segment = shape::line_string(&[[0.0, 0.0], [1.0, 0.0]]);
    match shape {
        Shape::Box => {
            geometry(schema, shape::polygon(&shape::corners([0.0, 0.0], [1.0, 1.0])), &[("type", "box")])
        }
        Shape::Segment => geometry(schema, segment, &[("type", "lseg")]),
        Shape::Path => geometry(schema, segment, &[("type", "path")]),
        Shape::Polygon => {
            let ring = [[0.0, 0.0], [1.0, 0.0], [0.0, 1.0], [0.0, 0.0]];
            geometry(schema, shape::polygon(&ring), &[("type", "polygon")])
        }
    }
}

/// Lists of numbers hold the placeholder's bytes, lists of UUIDs its hash.
fn unavailable_array(element: &Kind, modes: &Modes) -> Result<Value, ValueError> {
    let bytes = || modes.placeholder.bytes();
    Ok(Value::Array(match element {
        Kind::Text(Some("io.debezium.data.Uuid")) => vec![name_uuid(modes.placeholder.as_bytes()).into()],
        Kind::Int32 => bytes().map(|byte| i32::from(byte.cast_signed()).into()).collect(),
        Kind::Date if values::date(time::Date { days: 0 }, modes.time).as_i64().is_some() => {
            bytes().map(|byte| i32::from(byte.cast_signed()).into()).collect()
        }
        Kind::Int64 => bytes().map(|byte| i64::from(byte.cast_signed()).into()).collect(),
        Kind::Hstore if modes.hstore == HstoreMode::Map => return Err(ValueError::Unavailable),
        Kind::Text(_) | Kind::Enum(_) | Kind::Bytes | Kind::Hstore => vec![element.unavailable(modes)?],
        _ => return Err(ValueError::Unavailable),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_is_that_of_java() {
        assert_eq!(name_uuid(b"__debezium_unavailable_value"), "b68a35a7-17ad-35b3-af2a-ae46edb4545a");
    }

    #[test]
    fn number_lists_hold_the_placeholders_bytes() {
        let modes = Modes { placeholder: "N/A".into(), ..Modes::default() };
        let list = Kind::Array { element: Box::new(Kind::Int32), has_nulls: true };
        assert_eq!(list.unavailable(&modes), Ok(Value::Array(vec![78.into(), 47.into(), 65.into()])));
        assert_eq!(Kind::VariableDecimal.unavailable(&modes), Err(ValueError::Unavailable));
    }
}
