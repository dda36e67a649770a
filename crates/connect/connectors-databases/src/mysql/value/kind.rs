//! Which form the values of a column take in events.

use std::sync::Arc;

use bytestring::ByteString;

use super::super::binlog::LogColumn;
use super::super::charset::Charset;
use super::super::column_type as of;
use super::super::definition::ColumnDefinition;
use super::super::tokens::unescaped;

/// What a column holds. It decides the schema and the values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in super::super) enum Kind {
    /// With so many bytes.
    Integer {
        size: u8,
        is_unsigned: bool,
    },
    Year,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// At most so many.
    Bits(u16),
    Text,
    /// Shorter values are filled with zeros.
    Bytes {
        length: usize,
    },
    Enum(Arc<[ByteString]>),
    Set(Arc<[ByteString]>),
    Date,
    /// With this many digits of a second, as below.
    DateTime(u8),
    Timestamp(u8),
    Time(u8),
    Json,
    /// In MariaDB, as below.
    Uuid,
    /// An address of the internet with so many bytes.
    Address(u8),
    Point,
    Geometry,
    Vector,
}

/// The collation of bytes that are no text.
const BINARY: u32 = 63;
const POINT: u8 = 1;

impl Kind {
    /// The form for a column as the log describes it. The catalogue knows some types better. None if the type is unknown.
    pub(in super::super) fn of_log(
        column: &LogColumn,
        charset: Charset,
        definition: Option<&ColumnDefinition>,
    ) -> Option<Self> {
        let integer = |size| Self::Integer { size, is_unsigned: column.is_unsigned };
        let [low, high] = column.metadata.to_le_bytes();
        let has_scale = definition.is_some_and(|definition| definition.arguments.len() == 2);
        let labels = || column.labels.iter().map(|label| charset.decode(label)).collect();
        let is_binary = column.collation == BINARY;
        // The log has these types of MariaDB as plain bytes. The catalogue may tell of a later type.
        match (definition.filter(|_| is_binary).map(|definition| &*definition.type_name), column.kind, low) {
            (Some("VECTOR"), ..) => return Some(Self::Vector),
            (Some("UUID"), of::STRING, 16) => return Some(Self::Uuid),
            (Some("INET4"), of::STRING, 4) => return Some(Self::Address(4)),
            (Some("INET6"), of::STRING, 16) => return Some(Self::Address(16)),
            _ => {}
        }
        Some(match column.kind {
            of::TINY => integer(1),
            of::SHORT => integer(2),
            of::INT24 => integer(3),
            of::LONG => integer(4),
            of::LONGLONG => integer(8),
            of::FLOAT if !has_scale => Self::Float,
            of::FLOAT | of::DOUBLE => Self::Double,
            of::NEWDECIMAL => Self::Decimal { precision: low, scale: high },
            of::YEAR => Self::Year,
            of::BIT => Self::Bits(u16::from(high) * 8 + u16::from(low)),
            of::DATE | of::NEWDATE => Self::Date,
            of::DATETIME | of::DATETIME2 => Self::DateTime(low),
            of::TIMESTAMP | of::TIMESTAMP2 => Self::Timestamp(low),
            of::TIME | of::TIME2 => Self::Time(low),
            of::ENUM => Self::Enum(labels()),
            of::SET => Self::Set(labels()),
            of::STRING if is_binary => Self::Bytes { length: column.metadata.into() },
            of::VARCHAR | of::VAR_STRING | of::BLOB | of::VARCHAR_COMPRESSED | of::BLOB_COMPRESSED
                if is_binary =>
            {
                Self::Bytes { length: 0 }
            }
            of::STRING
            | of::VARCHAR
            | of::VAR_STRING
            | of::BLOB
            | of::VARCHAR_COMPRESSED
            | of::BLOB_COMPRESSED => Self::Text,
            of::JSON => Self::Json,
            of::GEOMETRY if column.geometry == POINT => Self::Point,
            of::GEOMETRY => Self::Geometry,
            of::VECTOR => Self::Vector,
            _ => return None,
        })
    }

    /// The form for a column as the catalogue describes it. None if the type is unknown.
    pub(in super::super) fn of_definition(column: &ColumnDefinition) -> Option<Self> {
        let mut words = column.type_name.split(' ');
        let name = words.next().unwrap_or_default();
        let is_unsigned = words.any(|word| word == "UNSIGNED");
        let integer = |size| Self::Integer { size, is_unsigned };
        let number = |at: usize| column.arguments.get(at).and_then(|number| number.parse::<u16>().ok());
        let small = |at: usize| number(at).and_then(|number| u8::try_from(number).ok()).unwrap_or_default();
        let labels = || {
            let texts = column.arguments.iter().map(|label| label.trim_matches('\''));
            texts.map(|text| unescaped(text).into()).collect()
        };
        Some(match name {
            "TINYINT" => integer(1),
            "SMALLINT" => integer(2),
            "MEDIUMINT" => integer(3),
            "INT" => integer(4),
            "BIGINT" => integer(8),
            "FLOAT" if column.arguments.len() < 2 => Self::Float,
            "FLOAT" | "DOUBLE" => Self::Double,
            "DECIMAL" => Self::Decimal { precision: small(0), scale: small(1) },
            "YEAR" => Self::Year,
            "BIT" => Self::Bits(number(0).unwrap_or(1)),
            "DATE" => Self::Date,
            "DATETIME" => Self::DateTime(small(0)),
            "TIMESTAMP" => Self::Timestamp(small(0)),
            "TIME" => Self::Time(small(0)),
            "ENUM" => Self::Enum(labels()),
            "SET" => Self::Set(labels()),
            "BINARY" => Self::Bytes { length: number(0).unwrap_or(1).into() },
            "VARBINARY" | "TINYBLOB" | "BLOB" | "MEDIUMBLOB" | "LONGBLOB" => Self::Bytes { length: 0 },
            "CHAR" | "VARCHAR" | "TINYTEXT" | "TEXT" | "MEDIUMTEXT" | "LONGTEXT" | "INET4" | "INET6" => {
                Self::Text
            }
            "UUID" => Self::Uuid,
            "JSON" => Self::Json,
            "POINT" => Self::Point,
            "GEOMETRY" | "LINESTRING" | "POLYGON" | "MULTIPOINT" | "MULTILINESTRING" | "MULTIPOLYGON"
            | "GEOMETRYCOLLECTION" | "GEOMCOLLECTION" => Self::Geometry,
            "VECTOR" => Self::Vector,
            _ => return None,
        })
    }
}
