//! The types of columns that are created from schemas, by the rules of both products.

use ottla_connect_data::{Kind, Schema, logical};

use super::literal::{literal, text_literal};
use crate::databases::mysql::Product as Server;
use crate::jdbc::dialect::ColumnType;
use crate::jdbc::settings::Product;
use crate::jdbc::source_column::{second_digits, source};
use crate::jdbc::text::Form;

/// The longest text in a key that each version accepts.
const KEY_LENGTH: u32 = 255;
/// The longest `varchar`, if each character takes four bytes.
const VARCHAR_MAX: u32 = 16_383;
/// The longest `text` and `mediumtext`, in bytes.
const TEXT_MAX: u32 = 65_535;
const MEDIUM_MAX: u32 = 16_777_215;
/// The digits of a number of which only those behind the point are known.
const PRECISION: u32 = 38;
/// The most digits of a number, and of its fraction.
const PRECISION_MAX: u32 = 65;
const SCALE_MAX: u32 = 30;
const BITS_MAX: u32 = 64;

/// Types that can have no default in all versions.
const WITHOUT_DEFAULT: [&str; 13] = [
    "tinytext",
    "text",
    "mediumtext",
    "longtext",
    "tinyblob",
    "blob",
    "mediumblob",
    "longblob",
    "json",
    "geometry",
    "point",
    "varbinary",
    "vector",
];

/// The default of a new column as a literal; none if its type cannot have it.
pub(in crate::jdbc) fn default(kind: &ColumnType, text: &str, server: Server) -> Option<String> {
    let name = kind.sql.split('(').next().unwrap_or(&kind.sql);
    let default = literal(&kind.form, text).ok()?;
    // Debezium's sources write it for CURRENT_TIMESTAMP, but a `timestamp` begins a second later.
    let is_too_early = name == "timestamp" && default.starts_with("'1970-01-01 00:00:00");
    let is_allowed = server == Server::MariaDb && name.ends_with("text") || !WITHOUT_DEFAULT.contains(&name);
    (is_allowed && !is_too_early).then_some(default)
}

/// The type for values with this schema.
pub(in crate::jdbc) fn column_type(
    schema: &Schema,
    product: Product,
    server: Server,
    is_key: bool,
) -> ColumnType {
    let mut kind = match product {
        Product::Debezium => debezium(schema, server, is_key),
        Product::Confluent => confluent(schema, is_key),
    };
    // Keys that differ in capitals, accents or spaces at the end would replace each other's rows.
    if is_key && kind.sql.starts_with("varchar") {
        kind.sql += match server {
            Server::MySql => " /*!80017 collate utf8mb4_0900_bin */",
            Server::MariaDb => " collate utf8mb4_nopad_bin",
        };
    }
    kind
}

fn confluent(schema: &Schema, is_key: bool) -> ColumnType {
    match schema.name() {
        Some(logical::DECIMAL) => return number(PRECISION_MAX, scale(schema)),
        Some(logical::DATE) => return ColumnType::new("date", Form::Date),
        Some(logical::TIME) => return ColumnType::new("time(3)", Form::Time(3)),
        Some(logical::TIMESTAMP) => return ColumnType::new("datetime(3)", Form::Timestamp(3)),
        _ => {}
    }
    match schema.kind() {
        Kind::Boolean => ColumnType::new("tinyint", Form::Number(Some(0))),
        Kind::String if !is_key => ColumnType::new("text", Form::Text),
        Kind::Bytes if !is_key => ColumnType::new("varbinary(1024)", Form::Bytes),
        _ => plain(schema, is_key),
    }
}

fn debezium(schema: &Schema, server: Server, is_key: bool) -> ColumnType {
    let column = source(schema, "type").unwrap_or_default().to_ascii_lowercase();
    if column.starts_with("bigint unsigned") || column.starts_with("int8 unsigned") {
        return ColumnType::new("bigint unsigned", Form::Unsigned);
    }
    let named = schema.name().and_then(|name| logical(name, schema, server));
    named.or_else(|| by_column(schema, &column, is_key)).unwrap_or_else(|| plain(schema, is_key))
}

/// Types that the name of a schema gives.
fn logical(name: &str, schema: &Schema, server: Server) -> Option<ColumnType> {
    let json = || match server {
        Server::MySql => ColumnType::new("json", Form::Json),
        Server::MariaDb => ColumnType::new("longtext", Form::Json),
    };
    let time = || ColumnType::new(format!("time({})", second_digits(schema)), Form::Time(6));
    let timestamp =
        |kind: &str| ColumnType::new(format!("{kind}({})", second_digits(schema)), Form::Timestamp(6));
    let labels = |kind: &str| {
        let labels = schema.parameter("allowed").map(labels).filter(|labels| are_distinct(labels));
        let labels: Vec<_> = labels.unwrap_or_default().iter().map(|label| text_literal(label)).collect();
        (!labels.is_empty()).then(|| ColumnType::new(format!("{kind}({})", labels.join(",")), Form::Text))
    };
    Some(match name {
        logical::DECIMAL => decimal(schema),
        logical::DATE | "io.debezium.time.Date" => ColumnType::new("date", Form::Date),
        logical::TIME
        | "io.debezium.time.Time"
        | "io.debezium.time.MicroTime"
        | "io.debezium.time.NanoTime"
        | "io.debezium.time.ZonedTime" => time(),
        logical::TIMESTAMP
        | "io.debezium.time.Timestamp"
        | "io.debezium.time.MicroTimestamp"
        | "io.debezium.time.NanoTimestamp" => timestamp("datetime"),
        "io.debezium.time.ZonedTimestamp" => timestamp("timestamp"),
        "io.debezium.time.Year" => ColumnType::new("year", Form::Number(Some(0))),
        "io.debezium.data.Bits" => match length_of(schema.parameter("length")) {
            Some(length) if length <= BITS_MAX => ColumnType::new(format!("bit({length})"), Form::Bits),
            _ => ColumnType::new("longtext", Form::Text),
        },
        "io.debezium.data.Enum" => return labels("enum"),
        "io.debezium.data.EnumSet" => return labels("set"),
        "io.debezium.data.Json" => json(),
        "io.debezium.data.FloatVector" | "io.debezium.data.DoubleVector" if server == Server::MySql => {
            let length = length_of(source(schema, "length")).map(|length| format!("({length})"));
            ColumnType::new(format!("vector{}", length.unwrap_or_default()), Form::Vector)
        }
        "io.debezium.data.VariableScaleDecimal" => number(PRECISION_MAX, SCALE_MAX),
        "io.debezium.data.geometry.Point" => ColumnType::new("point", Form::Geometry),
        "io.debezium.data.geometry.Geometry" | "io.debezium.data.geometry.Geography" => {
            ColumnType::new("geometry", Form::Geometry)
        }
        _ => return None,
    })
}

/// Types that the source's column gives.
fn by_column(schema: &Schema, column: &str, is_key: bool) -> Option<ColumnType> {
    let length = length_of(source(schema, "length"));
    let integer = |name: &str| ColumnType::new(name, Form::Number(Some(0)));
    Some(match (schema.kind(), column) {
        (Kind::Int16 | Kind::Int8, "tinyint") if length == Some(1) => integer("tinyint(1)"),
        (Kind::Int8, "tinyint") => integer("tinyint"),
        (_, "mediumint") => integer("mediumint"),
        (Kind::String, "char" | "character" | "bpchar" | "nchar") => {
            let length = length.unwrap_or(1);
            if length > KEY_LENGTH {
                text(length, "")
            } else {
                ColumnType::new(format!("char({length})"), Form::Text)
            }
        }
        (Kind::String, "varchar" | "varchar2" | "nvarchar" | "nvarchar2" | "character varying") => {
            let is_unicode =
                source(schema, "character_set").is_some_and(|set| set.to_lowercase().starts_with("utf8"));
            let charset = if is_unicode { " character set utf8mb4" } else { "" };
            let length = length.unwrap_or(u32::MAX);
            text(if is_key { length.min(KEY_LENGTH) } else { length }, charset)
        }
        (Kind::Bytes, "tinyblob" | "blob" | "mediumblob") if !is_key => ColumnType::new(column, Form::Bytes),
        (Kind::Bytes, _) => bytes(length?, is_key),
        _ => return None,
    })
}

/// The type for a kind without a known name.
fn plain(schema: &Schema, is_key: bool) -> ColumnType {
    let integer = |name: &str| ColumnType::new(name, Form::Number(Some(0)));
    match schema.kind() {
        Kind::Int8 => integer("tinyint"),
        Kind::Int16 => integer("smallint"),
        Kind::Int32 => integer("int"),
        Kind::Int64 => integer("bigint"),
        Kind::Float32 => ColumnType::new("float", Form::Number(None)),
        Kind::Float64 => ColumnType::new("double", Form::Number(None)),
        Kind::Boolean => integer("boolean"),
        Kind::String => text(if is_key { KEY_LENGTH } else { u32::MAX }, ""),
        Kind::Bytes => bytes(u32::MAX, is_key),
        Kind::Array(_) | Kind::Map(..) | Kind::Struct(_) => ColumnType::new("json", Form::Json),
    }
}

fn text(length: u32, charset: &str) -> ColumnType {
    let sql = match length {
        0..=VARCHAR_MAX => format!("varchar({length}){charset}"),
        _ if length <= MEDIUM_MAX / 4 => format!("mediumtext{charset}"),
        _ => format!("longtext{charset}"),
    };
    ColumnType::new(sql, Form::Text)
}

fn bytes(length: u32, is_key: bool) -> ColumnType {
    let length = if is_key { length.min(KEY_LENGTH) } else { length };
    let sql = match length {
        0..=VARCHAR_MAX => format!("varbinary({length})"),
        _ if length <= TEXT_MAX => "blob".to_owned(),
        _ if length <= MEDIUM_MAX => "mediumblob".to_owned(),
        _ => "longblob".to_owned(),
    };
    ColumnType::new(sql, Form::Bytes)
}

fn decimal(schema: &Schema) -> ColumnType {
    let precision = length_of(schema.parameter("connect.decimal.precision"));
    match (precision, schema.parameter("scale").and_then(|scale| scale.parse::<i32>().ok())) {
        (Some(precision), Some(0..)) => number(precision, scale(schema)),
        (None, Some(1..)) => number(PRECISION, scale(schema)),
        // Zeros before the point are digits, too.
        _ => number(PRECISION_MAX, 0),
    }
}

fn number(precision: u32, scale: u32) -> ColumnType {
    let precision = precision.min(PRECISION_MAX).max(scale);
    ColumnType::new(format!("decimal({precision},{scale})"), Form::Number(None))
}

fn scale(schema: &Schema) -> u32 {
    schema.parameter("scale").and_then(|scale| scale.parse().ok()).unwrap_or(0).min(SCALE_MAX)
}

fn length_of(text: Option<&str>) -> Option<u32> {
    text?.parse().ok().filter(|length| *length > 0)
}

/// Whether the server is sure to keep labels apart and whole. It ignores capitals, accents, and spaces at the end.
fn are_distinct(labels: &[String]) -> bool {
    let mut seen = std::collections::HashSet::new();
    labels
        .iter()
        .all(|label| label.is_ascii() && !label.ends_with(' ') && seen.insert(label.to_ascii_lowercase()))
}

/// The labels of a list such as `a,b\,c`.
fn labels(list: &str) -> Vec<String> {
    let mut labels = vec![String::new()];
    let mut rest = list.chars().peekable();
    while let Some(letter) = rest.next() {
        match letter {
            ',' => labels.push(String::new()),
            _ => {
                let escaped =
                    if letter == '\\' { rest.next_if(|next| matches!(next, ',' | '\\')) } else { None };
                if let Some(label) = labels.last_mut() {
                    label.push(escaped.unwrap_or(letter));
                }
            }
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sql(schema: &Schema, is_key: bool) -> String {
        column_type(schema, Product::Debezium, Server::MariaDb, is_key).sql
    }

    fn from(schema: Schema, column: &'static str, length: &'static str) -> Schema {
        let schema = schema.with_parameter("__debezium.source.column.type", column);
        if length.is_empty() {
            schema
        } else {
            schema.with_parameter("__debezium.source.column.length", length)
        }
    }

    #[test]
    fn plain_kinds_have_the_types_of_debezium() {
        for (kind, expected, in_key) in [
            (Kind::Int8, "tinyint", "tinyint"),
            (Kind::Int16, "smallint", "smallint"),
            (Kind::Int32, "int", "int"),
            (Kind::Int64, "bigint", "bigint"),
            (Kind::Float32, "float", "float"),
            (Kind::Float64, "double", "double"),
            (Kind::Boolean, "boolean", "boolean"),
            (Kind::String, "longtext", "varchar(255) collate utf8mb4_nopad_bin"),
            (Kind::Bytes, "longblob", "varbinary(255)"),
        ] {
            let schema = Schema::new(kind);
            assert_eq!((&*sql(&schema, false), &*sql(&schema, true)), (expected, in_key));
        }
        assert_eq!(sql(&Schema::array_of(Schema::new(Kind::Int32)), false), "json");
    }

    #[test]
    fn logical_types_have_the_types_of_debezium() {
        let named = |kind: Kind, name: &str| Schema::new(kind).named(format!("io.debezium.{name}"));
        for (schema, expected) in [
            (named(Kind::Int32, "time.Date"), "date"),
            (named(Kind::Int64, "time.MicroTime"), "time(6)"),
            (named(Kind::Int64, "time.MicroTimestamp"), "datetime(6)"),
            (from(named(Kind::Int64, "time.Timestamp"), "DATETIME", "3"), "datetime(3)"),
            (named(Kind::String, "time.ZonedTimestamp"), "timestamp(6)"),
            (named(Kind::Int64, "time.MicroDuration"), "bigint"),
            (named(Kind::Int32, "time.Year"), "year"),
            (named(Kind::String, "data.Json"), "longtext"),
            (named(Kind::String, "data.Uuid"), "longtext"),
            (
                named(Kind::String, "data.Enum").with_parameter("allowed", "a\\,b,it's,\\\\"),
                r"enum('a,b','it''s','\\')",
            ),
            (named(Kind::String, "data.EnumSet").with_parameter("allowed", "x,y"), "set('x','y')"),
            (named(Kind::String, "data.Enum"), "longtext"),
            (named(Kind::String, "data.Enum").with_parameter("allowed", "a,A"), "longtext"),
            (named(Kind::Bytes, "data.Bits").with_parameter("length", "12"), "bit(12)"),
            (named(Kind::Bytes, "data.Bits").with_parameter("length", "2147483647"), "longtext"),
            (logical::decimal(2), "decimal(38,2)"),
            (logical::decimal(2).with_parameter("connect.decimal.precision", "10"), "decimal(10,2)"),
            (logical::decimal(3).with_parameter("connect.decimal.precision", "1100"), "decimal(65,3)"),
            (logical::decimal(0), "decimal(65,0)"),
            (logical::decimal(-2), "decimal(65,0)"),
        ] {
            assert_eq!(sql(&schema, false), expected, "{schema:?}");
        }
        let json = named(Kind::String, "data.Json");
        assert_eq!(column_type(&json, Product::Debezium, Server::MySql, false).sql, "json");
    }

    #[test]
    fn defaults_suit_their_types() {
        for (sql, form, text, expected) in [
            ("int", Form::Number(None), "7", Some("7")),
            ("varchar(20)", Form::Text, "it's", Some("'it''s'")),
            ("longtext", Form::Text, "x", None),
            ("varbinary(9)", Form::Bytes, "\\x00", None),
            ("timestamp(6)", Form::Timestamp(6), "2018-06-20T13:37:03Z", Some("'2018-06-20 13:37:03'")),
            ("timestamp(6)", Form::Timestamp(6), "1970-01-01T00:00:00Z", None),
            ("datetime(6)", Form::Timestamp(6), "1970-01-01 00:00:00", Some("'1970-01-01 00:00:00'")),
        ] {
            assert_eq!(
                default(&ColumnType::new(sql, form), text, Server::MySql).as_deref(),
                expected,
                "{sql}"
            );
        }
    }

    #[test]
    fn columns_of_the_source_give_more() {
        for (kind, column, length, expected) in [
            (Kind::Int16, "TINYINT", "1", "tinyint(1)"),
            (Kind::Int8, "TINYINT", "4", "tinyint"),
            (Kind::Int16, "TINYINT UNSIGNED", "3", "smallint"),
            (Kind::Int32, "MEDIUMINT", "9", "mediumint"),
            (Kind::Int64, "BIGINT UNSIGNED", "20", "bigint unsigned"),
            (Kind::String, "VARCHAR", "20", "varchar(20)"),
            (Kind::String, "VARCHAR", "70000", "mediumtext"),
            (Kind::String, "VARCHAR", "2147483647", "longtext"),
            (Kind::String, "CHAR", "", "char(1)"),
            (Kind::String, "TEXT", "65535", "longtext"),
            (Kind::Bytes, "TINYBLOB", "", "tinyblob"),
            (Kind::Bytes, "LONGBLOB", "", "longblob"),
            (Kind::Bytes, "BINARY", "5", "varbinary(5)"),
            (Kind::Bytes, "VARBINARY", "70000", "mediumblob"),
        ] {
            assert_eq!(sql(&from(kind.into(), column, length), false), expected, "{column}");
        }
        let unicode = from(Kind::String.into(), "VARCHAR", "20");
        let unicode = unicode.with_parameter("__debezium.source.column.character_set", "utf8mb4");
        assert_eq!(sql(&unicode, false), "varchar(20) character set utf8mb4");
    }

    #[test]
    fn confluents_class_knows_connects_types_alone() {
        let sql = |schema: &Schema| column_type(schema, Product::Confluent, Server::MySql, false).sql;
        for (schema, expected) in [
            (logical::decimal(2), "decimal(65,2)"),
            (logical::time(), "time(3)"),
            (logical::timestamp(), "datetime(3)"),
            (Kind::Boolean.into(), "tinyint"),
            (Kind::String.into(), "text"),
            (Kind::Bytes.into(), "varbinary(1024)"),
            (Schema::new(Kind::Int64).named("io.debezium.time.MicroTimestamp"), "bigint"),
        ] {
            assert_eq!(sql(&schema), expected);
        }
    }
}
