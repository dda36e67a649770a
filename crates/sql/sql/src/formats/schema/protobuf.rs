//! Protobuf schemas in the format of Kafka Connect: `.proto` files with one message, which contains all others.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::Nulls;
use crate::formats::{Column, FormatError};
use crate::types::SqlType;

/// The prefix of default names. Messages are numbered from 1.
const NAME: &str = "ConnectDefault";

struct Writer {
    nulls: Nulls,
    imports: BTreeSet<&'static str>,
    /// The number of messages with a name.
    messages: usize,
}

pub(super) fn text_of(columns: &[Column], name: Option<&str>, nulls: Nulls) -> Result<String, FormatError> {
    let mut writer = Writer { nulls, imports: BTreeSet::new(), messages: 1 };
    let default = format!("{NAME}1");
    let (package, name) = match name.map(|name| name.rsplit_once('.').unwrap_or(("", name))) {
        Some((package, name)) => (package, name),
        None => ("", default.as_str()),
    };
    let fields = columns.iter().map(|column| (column.name.as_str(), &column.sql_type));
    let message = writer.message(name, fields, 0)?;
    let package = if package.is_empty() { String::new() } else { format!("package {package};\n") };
    let imports: String = writer.imports.iter().map(|file| format!("import \"{file}\";\n")).collect();
    let gap = if imports.is_empty() { "" } else { "\n" };
    Ok(format!("syntax = \"proto3\";\n{package}\n{imports}{gap}{message}"))
}

impl Writer {
    fn message<'a>(
        &mut self,
        name: &str,
        fields: impl Iterator<Item = (&'a str, &'a SqlType)>,
        depth: usize,
    ) -> Result<String, FormatError> {
        let indent = "  ".repeat(depth);
        let mut text = format!("{indent}message {name} {{\n");
        let mut inner = String::new();
        for (index, (field, sql_type)) in fields.enumerate() {
            let declared = self
                .field(sql_type, depth, &mut inner)
                .map_err(|error| FormatError(format!("column {field}: {error}")))?;
            let sql_type =
                if *sql_type == SqlType::Numeric { &SqlType::NUMERIC_IN_SCHEMAS } else { sql_type };
            let option = match sql_type {
                SqlType::Decimal { precision, scale } => format!(
                    " [(confluent.field_meta) = {{ params: [{{ value: \"{precision}\", key: \"precision\" }}, {{ value: \"{scale}\", key: \"scale\" }}] }}]"
                ),
                _ => String::new(),
            };
            let _ = writeln!(text, "{indent}  {declared} {field} = {}{option};", index + 1);
        }
        Ok(format!("{text}{inner}{indent}}}\n"))
    }

    /// The type of a field with its label. Adds the messages that it needs to `inner`.
    fn field(&mut self, sql_type: &SqlType, depth: usize, inner: &mut String) -> Result<String, FormatError> {
        let is_list = |sql_type: &SqlType| matches!(sql_type, SqlType::Array(_) | SqlType::Map(..));
        match sql_type {
            SqlType::Array(item) | SqlType::Map(_, item) if is_list(item) => Err(FormatError(
                "PROTOBUF does not support lists or maps nested directly in lists or maps".to_owned(),
            )),
            SqlType::Array(item) => Ok(format!("repeated {}", self.value(item, depth, inner)?)),
            SqlType::Map(key, value) => {
                let key = match **key {
                    SqlType::Integer => "int32",
                    SqlType::Bigint => "int64",
                    SqlType::Boolean => "bool",
                    _ => "string",
                };
                Ok(format!("map<{key}, {}>", self.value(value, depth, inner)?))
            }
            _ => {
                let value = self.value(sql_type, depth, inner)?;
                let wrapper = match value.as_str() {
                    "bool" => "Bool",
                    "int32" => "Int32",
                    "int64" => "Int64",
                    "double" => "Double",
                    "string" => "String",
                    "bytes" => "Bytes",
                    _ => return Ok(value),
                };
                Ok(match self.nulls {
                    Nulls::Default => value,
                    Nulls::Optional => format!("optional {value}"),
                    Nulls::Wrapper => {
                        self.imports.insert("google/protobuf/wrappers.proto");
                        format!("google.protobuf.{wrapper}Value")
                    }
                })
            }
        }
    }

    fn value(&mut self, sql_type: &SqlType, depth: usize, inner: &mut String) -> Result<String, FormatError> {
        let known = |writer: &mut Self, files: &[&'static str], name: &str| {
            writer.imports.extend(files);
            name.to_owned()
        };
        Ok(match sql_type {
            SqlType::Boolean => "bool".to_owned(),
            SqlType::Integer => "int32".to_owned(),
            SqlType::Bigint => "int64".to_owned(),
            SqlType::Double => "double".to_owned(),
            SqlType::Bytes => "bytes".to_owned(),
            SqlType::Date => known(self, &["google/type/date.proto"], "google.type.Date"),
            SqlType::Time => known(self, &["google/type/timeofday.proto"], "google.type.TimeOfDay"),
            SqlType::Timestamp => {
                known(self, &["google/protobuf/timestamp.proto"], "google.protobuf.Timestamp")
            }
            SqlType::Decimal { .. } | SqlType::Numeric => {
                let files = ["confluent/meta.proto", "confluent/type/decimal.proto"];
                known(self, &files, "confluent.type.Decimal")
            }
            SqlType::Struct(fields) => {
                self.messages += 1;
                let name = format!("{NAME}{}", self.messages);
                let fields = fields.iter().map(|(name, field)| (name.as_str(), field));
                inner.push_str(&self.message(&name, fields, depth + 1)?);
                name
            }
            _ => "string".to_owned(),
        })
    }
}
