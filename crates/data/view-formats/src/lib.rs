//! The values of a materialized view in Avro or Protobuf.
//!
//! Views compute with rows as JSON objects. [`RowCodec`] converts these to the values of a topic, and back without a loss. It needs no
//! registry, since a view stores each [`RowSchema`] that it has registered for its consumers.

mod schemas;
mod values;

use std::borrow::Cow;

use ottla_schema::{Form, Schema, SchemaType};
use serde_json::{Value, json};

use self::schemas::{Field, Naming};

/// A format with a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Apache Avro.
    Avro,
    /// Protocol Buffers, version 3.
    Protobuf,
}

/// One version of a view's values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowSchema {
    /// The id in the registry.
    pub id: i32,
    /// Its language.
    pub format: Format,
    /// The name, the type and the Protobuf field number of each column.
    columns: Vec<(String, Value, usize)>,
}

/// Converts the values of a view with these versions. Without any, it reads only JSON.
#[derive(Debug, Default)]
pub struct RowCodec(Vec<(i32, Format, Vec<Field>, Schema)>);

impl Format {
    /// The name in SQL.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Avro => "avro",
            Self::Protobuf => "protobuf",
        }
    }

    /// The format with this name, in any letter case.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Avro, Self::Protobuf].into_iter().find(|format| format.name().eq_ignore_ascii_case(name))
    }

    /// The type of its schemas in the registry.
    pub const fn schema_type(self) -> SchemaType {
        match self {
            Self::Avro => SchemaType::Avro,
            Self::Protobuf => SchemaType::Protobuf,
        }
    }
}

impl RowSchema {
    /// The version after the `earlier` ones, as yet without an id. A column keeps its field number, and no number is used for another.
    pub fn new(format: Format, columns: &[(String, Value)], earlier: &[Self]) -> Self {
        let known = || earlier.iter().flat_map(|schema| &schema.columns);
        let mut unused = known().map(|column| column.2).max().unwrap_or(0) + 1..;
        let numbered = |(name, kind): &(String, Value)| {
            let number =
                known().find(|column| column.0 == *name).map(|column| column.2).or_else(|| unused.next());
            (name.clone(), kind.clone(), number.unwrap_or_default())
        };
        Self { id: 0, format, columns: columns.iter().map(numbered).collect() }
    }

    fn fields(&self) -> Vec<Field> {
        self.columns.iter().map(|(name, kind, number)| Field::new(name, kind, *number, self.format)).collect()
    }

    /// The schema for the registry.
    ///
    /// # Errors
    ///
    /// The format does not allow the name of a column.
    pub fn text(&self, view: &str) -> Result<String, String> {
        let fields = self.fields();
        schemas::check_names(&fields, self.format)?;
        Ok(schemas::text(&fields, self.format, Naming::Public(view)))
    }

    /// Its stored form.
    pub fn to_json(&self) -> Value {
        json!({ "id": self.id, "format": self.format.name(), "columns": self.columns })
    }

    /// The versions in the stored shape of a view, oldest first.
    pub fn of_shape(shape: &Value) -> Option<Vec<Self>> {
        let version = |json: &Value| {
            let format = Format::named(json["format"].as_str()?)?;
            Some(Self {
                id: json["id"].as_i64()?.try_into().ok()?,
                format,
                columns: serde_json::from_value(json["columns"].clone()).ok()?,
            })
        };
        shape["schemas"].as_array().into_iter().flatten().map(version).collect()
    }
}

impl RowCodec {
    /// The last version is the one that it writes.
    pub fn new(versions: &[RowSchema]) -> Self {
        let parsed = |version: &RowSchema| {
            let fields = version.fields();
            let text = schemas::text(&fields, version.format, Naming::Numbers);
            Some((
                version.id,
                version.format,
                fields,
                Schema::parse(version.format.schema_type(), &text, &[]).ok()?,
            ))
        };
        Self(versions.iter().rev().map_while(parsed).collect())
    }

    /// The value for a row, with the id of its schema in front.
    ///
    /// # Errors
    ///
    /// The row does not have the columns of the last version.
    pub fn encode(&self, row: &[u8]) -> Result<Vec<u8>, String> {
        let (id, format, fields, schema) = self.0.first().ok_or("the view has no valid schema")?;
        let mut plain = String::with_capacity(2 * row.len());
        str::from_utf8(row)
            .ok()
            .and_then(|row| values::write_plain(&mut plain, row, fields, *format))
            .ok_or("a row does not match its schema")?;

        let payload = schema
            .encode(&plain, Form::Plain)
            .map_err(|error| format!("a row does not match its schema: {error}"))?;
        Ok([&[0][..], &id.to_be_bytes(), &payload].concat())
    }

    /// The row in a value. `None` if that is neither text nor of one of its versions.
    pub fn decode<'a>(&self, value: &'a [u8]) -> Option<Cow<'a, str>> {
        let Some(([0, id @ ..], payload)) = value.split_first_chunk::<5>() else {
            return str::from_utf8(value).ok().map(Cow::Borrowed);
        };
        let (_, _, fields, schema) = self.0.iter().find(|version| version.0.to_be_bytes() == *id)?;

        let mut row = String::new();
        values::write_row(&mut row, &schema.read(payload).ok()?, fields)?;
        Some(Cow::Owned(row))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(format: Format, columns: &Value, earlier: &[RowSchema]) -> RowSchema {
        let columns: Vec<(String, Value)> = serde_json::from_value(columns.clone()).unwrap();
        RowSchema { id: earlier.len() as i32 + 1, ..RowSchema::new(format, &columns, earlier) }
    }

    #[test]
    fn values_return_unchanged_and_fit_the_registered_schema() {
        let cases: [(Value, &[&str]); 16] = [
            (json!("bool"), &["true", "false"]),
            (json!("int2"), &["0", "-32768"]),
            (json!("int8"), &["0", "-9223372036854775808"]),
            (json!("float4"), &["0.1", r#""-Infinity""#]),
            (json!("float8"), &["0.1", "1e300", r#""NaN""#]),
            (json!({ "numeric": [38, 2] }), &["0.00", "-0.05", "999999999999999999999999999999999999.99"]),
            (json!("text"), &[r#""""#, r#""ü\"\n""#, r#""null""#]),
            (json!("bytea"), &[r#""\\x""#, r#""\\x00ff""#]),
            (json!("jsonb"), &[r#"{"a": [1.10, null]}"#, r#""1""#]),
            (json!("date"), &[r#""1969-12-31""#, r#""9999-12-31""#, "2147483647"]),
            (json!("time"), &[r#""00:00:00""#, r#""01:02:03.00045""#, r#""24:00:00""#]),
            (
                json!("timestamp"),
                &[r#""1969-12-31T23:59:59.999999""#, r#""9999-12-31T23:59:59""#, "-9223372036854775808"],
            ),
            (json!("timestamptz"), &[r#""1970-01-01T00:00:00Z""#, "9223372036854775807"]),
            (json!("interval"), &[r#""1 day""#]),
            (json!({ "array": { "array": "int8" } }), &["[]", "[null,[0,null,2],[],null]"]),
            (json!({ "record": [["a", "date"], ["b", { "array": "text" }]] }), &[r#"{"a":null,"b":["x"]}"#]),
        ];
        for (format, (kind, values)) in
            cases.iter().flat_map(|case| [(Format::Avro, case), (Format::Protobuf, case)])
        {
            let version = version(format, &json!([["v", kind], ["absent", "jsonb"]]), &[]);
            let registered =
                Schema::parse(format.schema_type(), &version.text("1st.view").unwrap(), &[]).unwrap();
            let codec = RowCodec::new(&[version]);

            for value in values.iter().chain([&"null"]) {
                let row = format!(r#"{{"v":{value}}}"#);
                let bytes = codec.encode(row.as_bytes()).expect(&row);
                assert_eq!(codec.decode(&bytes).as_deref(), Some(&*row), "{format:?}");
                registered.read(&bytes[5..]).expect(&row);
            }
        }
    }

    #[test]
    fn later_version_keeps_numbers_and_reads_earlier_values() {
        let mut versions = vec![version(Format::Protobuf, &json!([["a", "int4"], ["b", "text"]]), &[])];
        let old = RowCodec::new(&versions);
        versions.push(version(Format::Protobuf, &json!([["c", "bool"], ["a", "int8"]]), &versions));
        let text = versions[1].text("v").unwrap();
        assert!(text.contains("bool c = 3;") && text.contains("int64 a = 1;"), "{text}");

        let new = RowCodec::new(
            &RowSchema::of_shape(
                &json!({ "schemas": versions.iter().map(RowSchema::to_json).collect::<Value>() }),
            )
            .unwrap(),
        );
        assert_eq!(new.decode(&old.encode(br#"{"a":1}"#).unwrap()).unwrap(), r#"{"a":1,"b":null}"#);
        assert_eq!(new.decode(b"{}").unwrap(), "{}");
        assert_eq!(old.decode(&new.encode(b"{}").unwrap()), None);
    }

    #[test]
    fn illegal_names_are_refused() {
        let error = |format, names: [&str; 2]| {
            version(format, &json!(names.map(|name| [name, "text"])), &[]).text("v").err()
        };
        assert!(error(Format::Avro, ["a", "?column?"]).unwrap().contains("?column?"));
        assert!(error(Format::Protobuf, ["a_b", "aB"]).unwrap().contains("aB"));
        assert_eq!(error(Format::Avro, ["a_b", "aB"]), None);
    }
}
