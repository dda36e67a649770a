//! Derives schemas from columns, as text for the schema registry.

mod avro;
mod json;
mod protobuf;

use ottla_schema::{Schema, SchemaType};

use super::{Format, FormatError, Layout};

/// The options of a statement for the schema to write records with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaOptions {
    /// The full name of the record.
    pub name: Option<String>,
    /// The id of a registered schema.
    pub id: Option<i32>,
    pub(crate) nulls: Nulls,
}

/// How `PROTOBUF` distinguishes null from 0, false and an empty text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Nulls {
    /// Not at all.
    #[default]
    Default,
    /// Fields are `optional`.
    Optional,
    /// Values are messages such as `google.protobuf.Int32Value`.
    Wrapper,
}

/// The schema for records of a layout, as text. `name` is the default name of the record.
pub fn text_of(layout: &Layout, name: &str) -> Result<String, FormatError> {
    let name = layout.options.name.as_deref().unwrap_or(name);
    match layout.format {
        Format::Avro => Ok(avro::text_of(&layout.columns, layout.is_wrapped, name)),
        Format::JsonSr => Ok(json::text_of(&layout.columns, layout.is_wrapped)),
        _ => protobuf::text_of(&layout.columns, layout.options.name.as_deref(), layout.options.nulls),
    }
}

/// Parses a schema from [`text_of`]. This fails if a name of a column is not valid in the format.
pub(crate) fn read(schema_type: SchemaType, text: &str) -> Result<Schema, FormatError> {
    Schema::parse(schema_type, text, &[]).map_err(|error| {
        FormatError(format!("{} does not support these columns: {error}", schema_type.name()))
    })
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use ottla_schema::DataType;

    use super::*;
    use crate::formats::Column;
    use crate::types::SqlType;

    fn columns() -> Vec<Column> {
        let map = SqlType::Map(Box::new(SqlType::Varchar), Box::new(SqlType::Bigint));
        let inner = SqlType::Struct(vec![("X".to_owned(), SqlType::Date), ("Y".to_owned(), SqlType::Bytes)]);
        let decimal = SqlType::Decimal { precision: 4, scale: 2 };
        [
            ("A", SqlType::Integer),
            ("D", decimal),
            ("T", SqlType::Timestamp),
            ("H", SqlType::Time),
            ("M", map),
            ("L", SqlType::Array(Box::new(inner))),
        ]
        .map(|(name, sql_type)| Column::new(name, sql_type))
        .into()
    }

    fn check(format: Format, expected: Expect) {
        let text = text_of(&Layout::key(format, columns()), "a.Row").unwrap();
        let schema = read(format.schema_type().unwrap(), &text).unwrap();
        expected.assert_eq(&text);
        let DataType::Record(fields) = schema.data_type(None).unwrap() else { panic!("a record") };
        let found: Vec<Column> =
            fields.iter().map(|(name, ty)| Column::new(name, SqlType::from(ty))).collect();
        assert_eq!(found, columns());
    }

    #[test]
    fn round_trip() {
        check(
            Format::Avro,
            expect![[
                r#"{"type":"record","name":"Row","namespace":"a","fields":[{"name":"A","type":["null","int"],"default":null},{"name":"D","type":["null",{"type":"bytes","scale":2,"precision":4,"connect.version":1,"connect.parameters":{"scale":"2","connect.decimal.precision":"4"},"connect.name":"org.apache.kafka.connect.data.Decimal","logicalType":"decimal"}],"default":null},{"name":"T","type":["null",{"type":"long","connect.version":1,"connect.name":"org.apache.kafka.connect.data.Timestamp","logicalType":"timestamp-millis"}],"default":null},{"name":"H","type":["null",{"type":"int","connect.version":1,"connect.name":"org.apache.kafka.connect.data.Time","logicalType":"time-millis"}],"default":null},{"name":"M","type":["null",{"type":"array","items":{"type":"record","name":"Row_M","namespace":"a","fields":[{"name":"key","type":["null","string"],"default":null},{"name":"value","type":["null","long"],"default":null}],"connect.internal.type":"MapEntry"},"connect.internal.type":"MapEntry"}],"default":null},{"name":"L","type":["null",{"type":"array","items":["null",{"type":"record","name":"Row_L","namespace":"a","fields":[{"name":"X","type":["null",{"type":"int","connect.version":1,"connect.name":"org.apache.kafka.connect.data.Date","logicalType":"date"}],"default":null},{"name":"Y","type":["null","bytes"],"default":null}],"connect.name":"a.Row_L"}]}],"default":null}],"connect.name":"a.Row"}"#
            ]],
        );
        check(
            Format::JsonSr,
            expect![[
                r#"{"type":"object","properties":{"A":{"connect.index":0,"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int32"}]},"D":{"connect.index":1,"oneOf":[{"type":"null"},{"type":"number","title":"org.apache.kafka.connect.data.Decimal","connect.version":1,"connect.type":"bytes","connect.parameters":{"scale":"2","connect.decimal.precision":"4"}}]},"T":{"connect.index":2,"oneOf":[{"type":"null"},{"type":"integer","title":"org.apache.kafka.connect.data.Timestamp","connect.version":1,"connect.type":"int64"}]},"H":{"connect.index":3,"oneOf":[{"type":"null"},{"type":"integer","title":"org.apache.kafka.connect.data.Time","connect.version":1,"connect.type":"int32"}]},"M":{"connect.index":4,"oneOf":[{"type":"null"},{"type":"object","connect.type":"map","additionalProperties":{"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int64"}]}}]},"L":{"connect.index":5,"oneOf":[{"type":"null"},{"type":"array","items":{"oneOf":[{"type":"null"},{"type":"object","properties":{"X":{"connect.index":0,"oneOf":[{"type":"null"},{"type":"integer","title":"org.apache.kafka.connect.data.Date","connect.version":1,"connect.type":"int32"}]},"Y":{"connect.index":1,"oneOf":[{"type":"null"},{"type":"string","connect.type":"bytes"}]}}}]}}]}}}"#
            ]],
        );
        check(
            Format::Protobuf,
            expect![[r#"
            syntax = "proto3";

            import "confluent/meta.proto";
            import "confluent/type/decimal.proto";
            import "google/protobuf/timestamp.proto";
            import "google/type/date.proto";
            import "google/type/timeofday.proto";

            message ConnectDefault1 {
              int32 A = 1;
              confluent.type.Decimal D = 2 [(confluent.field_meta) = { params: [{ value: "4", key: "precision" }, { value: "2", key: "scale" }] }];
              google.protobuf.Timestamp T = 3;
              google.type.TimeOfDay H = 4;
              map<string, int64> M = 5;
              repeated ConnectDefault2 L = 6;
              message ConnectDefault2 {
                google.type.Date X = 1;
                bytes Y = 2;
              }
            }
        "#]],
        );
    }

    #[test]
    fn protobuf_nulls() {
        let text = |nulls| protobuf::text_of(&columns()[..1], Some("shop.Row"), nulls).unwrap();
        expect![[r#"
            syntax = "proto3";
            package shop;

            message Row {
              optional int32 A = 1;
            }
        "#]]
        .assert_eq(&text(Nulls::Optional));
        expect![[r#"
            syntax = "proto3";
            package shop;

            import "google/protobuf/wrappers.proto";

            message Row {
              google.protobuf.Int32Value A = 1;
            }
        "#]]
        .assert_eq(&text(Nulls::Wrapper));
    }

    #[test]
    fn unsupported_columns() {
        let nested = SqlType::Array(Box::new(SqlType::Array(Box::new(SqlType::Integer))));
        let layout = Layout::key(Format::Protobuf, vec![Column::new("A", nested)]);
        let error = text_of(&layout, "").unwrap_err().to_string();
        assert_eq!(
            error,
            "column A: PROTOBUF does not support lists or maps nested directly in lists or maps"
        );
        let layout = Layout::key(
            Format::Avro,
            vec![Column::new("a-b", SqlType::Date), Column::new("B", SqlType::Date)],
        );
        let error = read(SchemaType::Avro, &text_of(&layout, "Row").unwrap()).unwrap_err().to_string();
        assert!(error.contains("the name of the field 'a-b'"), "{error}");
    }
}
