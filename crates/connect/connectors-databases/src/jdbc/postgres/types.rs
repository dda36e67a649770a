//! The types of columns that are created from schemas, by the rules of both products.

use ottla_connect_data::{Kind, Schema, logical};

use super::quoted;
use crate::jdbc::dialect::ColumnType;
use crate::jdbc::settings::{Product, Settings};
use crate::jdbc::source_column::{second_digits, source};
use crate::jdbc::text::Form;

/// PostgreSQL's `numeric` has at most so many digits, if a number is given.
const PRECISION_MAX: u32 = 1000;
/// The precision with which Debezium creates a column if only the scale is known.
const PRECISION: u32 = 38;
/// The longest text with a limit.
const LENGTH_MAX: u32 = 10_485_760;

/// The type for values with this schema.
pub(in crate::jdbc) fn column_type(schema: &Schema, settings: &Settings) -> ColumnType {
    let named = match settings.product {
        Product::Debezium => debezium(schema, settings),
        Product::Confluent => None,
    };
    named.or_else(|| connect(schema, settings.product)).unwrap_or_else(|| plain(schema, settings))
}

fn length(schema: &Schema) -> Option<u32> {
    source(schema, "length")?.parse().ok().filter(|length| (1..=LENGTH_MAX).contains(length))
}

/// A type of dates and times with its digits of a second.
fn with_digits(schema: &Schema, kind: &str, zone: &str) -> String {
    format!("{kind}({}){zone}", second_digits(schema))
}

/// Connect's own logical types.
fn connect(schema: &Schema, product: Product) -> Option<ColumnType> {
    let is_debezium = product == Product::Debezium;
    Some(match schema.name()? {
        logical::DECIMAL if is_debezium => decimal(schema),
        logical::DECIMAL => ColumnType::new("numeric", Form::Number(None)),
        logical::DATE => ColumnType::new("date", Form::Date),
        logical::TIME if is_debezium => ColumnType::new(with_digits(schema, "time", ""), Form::Time(6)),
        logical::TIME => ColumnType::new("time", Form::Time(6)),
        logical::TIMESTAMP if is_debezium => {
            ColumnType::new(with_digits(schema, "timestamp", ""), Form::Timestamp(6))
        }
        logical::TIMESTAMP => ColumnType::new("timestamp", Form::Timestamp(6)),
        _ => return None,
    })
}

fn decimal(schema: &Schema) -> ColumnType {
    let scale: u32 = schema.parameter("scale").and_then(|scale| scale.parse().ok()).unwrap_or(0);
    let precision =
        schema.parameter("connect.decimal.precision").and_then(|digits| digits.parse::<u32>().ok());
    let sql = match precision.filter(|precision| *precision > 0) {
        Some(precision) if precision <= PRECISION_MAX => format!("numeric({precision},{scale})"),
        None if (1..=PRECISION).contains(&scale) => format!("numeric({PRECISION},{scale})"),
        _ => "numeric".to_owned(),
    };
    ColumnType::new(sql, Form::Number(None))
}

/// Debezium's logical types, and those that it names for the source's column.
fn debezium(schema: &Schema, settings: &Settings) -> Option<ColumnType> {
    let postgis = |name: &str| {
        let schema = quoted(&settings.postgis_schema);
        ColumnType::new(format!("{schema}.{name}"), Form::Other)
    };
    let vector = |name: &str| {
        let length = length(schema).map_or_else(String::new, |length| format!("({length})"));
        ColumnType::new(settings.pgvector.qualified(name) + &length, Form::Vector)
    };
    let time = |zone: &str| ColumnType::new(with_digits(schema, "time", zone), Form::Time(6));
    let timestamp = |zone: &str| ColumnType::new(with_digits(schema, "timestamp", zone), Form::Timestamp(6));
    let column = source(schema, "type").unwrap_or_default().to_ascii_lowercase();
    let Some(name) = schema.name().and_then(|name| name.strip_prefix("io.debezium.")) else {
        return by_column(schema, &column);
    };
    Some(match name {
        "time.Date" => ColumnType::new("date", Form::Date),
        "time.Time" | "time.MicroTime" | "time.NanoTime" => time(""),
        "time.ZonedTime" => time(" with time zone"),
        "time.Timestamp" | "time.MicroTimestamp" | "time.NanoTimestamp" => timestamp(""),
        "time.ZonedTimestamp" => timestamp(" with time zone"),
        "time.MicroDuration" | "time.Interval" => ColumnType::new("interval", Form::Interval),
        "data.Bits" => bits(schema, &column),
        "data.Json" if column == "hstore" => ColumnType::new("hstore", Form::Hstore),
        "data.Json" => ColumnType::new(if column == "jsonb" { "jsonb" } else { "json" }, Form::Json),
        "data.Xml" => ColumnType::new("xml", Form::Other),
        "data.Uuid" => ColumnType::new("uuid", Form::Other),
        "data.Ltree" => ColumnType::new("ltree", Form::Other),
        "data.Tsvector" => ColumnType::new("tsvector", Form::Other),
        "data.VariableScaleDecimal" => ColumnType::new("numeric", Form::Number(None)),
        "data.FloatVector" => vector("halfvec"),
        "data.DoubleVector" => vector("vector"),
        "data.SparseDoubleVector" => vector("sparsevec"),
        "data.geometry.Point" => ColumnType::new("point", Form::Other),
        "data.geometry.Circle" => ColumnType::new("circle", Form::Other),
        "data.geometry.Line" => ColumnType::new("line", Form::Other),
        "data.geometry.Geometry" => match &*column {
            "box" => ColumnType::new("box", Form::Box),
            "lseg" => ColumnType::new("lseg", Form::Segment),
            "path" => ColumnType::new("path", Form::Path),
            "polygon" => ColumnType::new("polygon", Form::Polygon),
            _ => postgis("geometry"),
        },
        "data.geometry.Geography" => postgis("geography"),
        _ => return None,
    })
}

fn bits(schema: &Schema, column: &str) -> ColumnType {
    let length = schema.parameter("length").and_then(|length| length.parse::<u32>().ok());
    let sql = match length.filter(|length| (1..=LENGTH_MAX).contains(length)) {
        None => "bit varying".to_owned(),
        Some(length) if column == "varbit" => format!("bit varying({length})"),
        Some(length) => format!("bit({length})"),
    };
    ColumnType::new(sql, Form::Bits)
}

/// The type of the source's column, where the schema alone says less.
fn by_column(schema: &Schema, column: &str) -> Option<ColumnType> {
    let text = |name: &str| match length(schema) {
        Some(length) => ColumnType::new(format!("{name}({length})"), Form::Text),
        None => ColumnType::new(if name == "character" { "character(1)" } else { "text" }, Form::Text),
    };
    Some(match (schema.kind(), column) {
        (Kind::Boolean, "bit") => ColumnType::new("bit", Form::Bits),
        (Kind::String, "char" | "character" | "bpchar" | "nchar") => text("character"),
        (Kind::String, "varchar" | "varchar2" | "nvarchar" | "nvarchar2" | "character varying") => {
            text("character varying")
        }
        (
            Kind::String,
            "inet" | "cidr" | "macaddr" | "macaddr8" | "citext" | "int4range" | "int8range" | "numrange"
            | "tsrange" | "tstzrange" | "daterange",
        ) => ColumnType::new(column, Form::Other),
        (Kind::Int64, "oid") => ColumnType::new("oid", Form::Number(None)),
        _ => return None,
    })
}

/// The type for a kind without a known name.
fn plain(schema: &Schema, settings: &Settings) -> ColumnType {
    match schema.kind() {
        Kind::Int8 | Kind::Int16 => ColumnType::new("smallint", Form::Number(None)),
        Kind::Int32 => ColumnType::new("integer", Form::Number(None)),
        Kind::Int64 => ColumnType::new("bigint", Form::Number(None)),
        Kind::Float32 => ColumnType::new("real", Form::Number(None)),
        Kind::Float64 => ColumnType::new("double precision", Form::Number(None)),
        Kind::Boolean => ColumnType::new("boolean", Form::Boolean),
        Kind::String => ColumnType::new("text", Form::Text),
        Kind::Bytes => ColumnType::new("bytea", Form::Bytes),
        Kind::Array(element) => {
            let element = column_type(element, settings);
            // Lists of lists have the same type as lists.
            let sql = format!("{}[]", element.sql.trim_end_matches("[]"));
            let form = if matches!(element.form, Form::Array(_)) {
                element.form
            } else {
                Form::Array(Box::new(element.form))
            };
            ColumnType::new(sql, form)
        }
        Kind::Map(..) if settings.product == Product::Debezium => ColumnType::new("hstore", Form::Hstore),
        Kind::Map(..) | Kind::Struct(_) => ColumnType::new("jsonb", Form::Json),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jdbc::settings::test_settings;

    #[track_caller]
    fn check(schema: Schema, expected: &str) {
        assert_eq!(column_type(&schema, &test_settings(&[])).sql, expected, "{schema:?}");
    }

    fn from(schema: Schema, column: &'static str, length: &'static str) -> Schema {
        schema
            .with_parameter("__debezium.source.column.type", column)
            .with_parameter("__debezium.source.column.length", length)
    }

    #[test]
    fn plain_kinds_have_the_types_of_debezium() {
        for (kind, expected) in [
            (Kind::Int8, "smallint"),
            (Kind::Int32, "integer"),
            (Kind::Int64, "bigint"),
            (Kind::Float32, "real"),
            (Kind::Float64, "double precision"),
            (Kind::Boolean, "boolean"),
            (Kind::String, "text"),
            (Kind::Bytes, "bytea"),
        ] {
            check(kind.into(), expected);
        }
        let numbers = Schema::array_of(Schema::new(Kind::Int32));
        check(numbers.clone(), "integer[]");
        check(Schema::array_of(numbers), "integer[]");
        check(Schema::map_of(Schema::new(Kind::String), Schema::new(Kind::String)), "hstore");
    }

    #[test]
    fn logical_types_have_the_types_of_debezium() {
        let named = |kind: Kind, name: &str| Schema::new(kind).named(format!("io.debezium.{name}"));
        for (kind, name, expected) in [
            (Kind::Int32, "time.Date", "date"),
            (Kind::Int64, "time.MicroTime", "time(6)"),
            (Kind::Int64, "time.MicroTimestamp", "timestamp(6)"),
            (Kind::String, "time.ZonedTimestamp", "timestamp(6) with time zone"),
            (Kind::String, "time.ZonedTime", "time(6) with time zone"),
            (Kind::Int64, "time.MicroDuration", "interval"),
            (Kind::String, "time.Interval", "interval"),
            (Kind::Int32, "time.Year", "integer"),
            (Kind::String, "data.Json", "json"),
            (Kind::String, "data.Uuid", "uuid"),
            (Kind::String, "data.Enum", "text"),
            (Kind::Bytes, "data.Bits", "bit varying"),
        ] {
            check(named(kind, name), expected);
        }
        check(named(Kind::Bytes, "data.Bits").with_parameter("length", "12"), "bit(12)");
        check(from(named(Kind::Int64, "time.Timestamp"), "TIMESTAMP", "3"), "timestamp(3)");
        check(logical::date(), "date");
        check(logical::decimal(2), "numeric(38,2)");
        check(logical::decimal(2).with_parameter("connect.decimal.precision", "10"), "numeric(10,2)");
        check(logical::decimal(0), "numeric");
    }

    #[test]
    fn columns_of_the_source_give_lengths() {
        check(from(Kind::String.into(), "VARCHAR", "20"), "character varying(20)");
        check(from(Kind::String.into(), "VARCHAR", "2147483647"), "text");
        check(from(Kind::String.into(), "BPCHAR", "5"), "character(5)");
        check(from(Kind::String.into(), "INET", "2147483647"), "inet");
        check(from(Kind::Boolean.into(), "BIT", "1"), "bit");
    }

    #[test]
    fn confluents_class_knows_connects_types_alone() {
        let settings = Settings { product: Product::Confluent, ..test_settings(&[]) };
        let sql = |schema: Schema| column_type(&schema, &settings).sql;
        assert_eq!(sql(logical::decimal(2)), "numeric");
        assert_eq!(sql(logical::timestamp()), "timestamp");
        assert_eq!(sql(Schema::new(Kind::Int64).named("io.debezium.time.MicroTimestamp")), "bigint");
    }
}
