//! Records as commands.

use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::logical::Logical;
use ottla_connect_data::{Bytes, DataError, Schema, SchemaAndValue, SinkRecord, Value, java_text};
use ottla_debezium::unavailable::{Placeholder, has_new_key};

use super::resp::Command;

/// The header with the lifetime of a record's key in seconds.
const LIFETIME: &str = "redis.key.ttl";

/// What records become.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Structure {
    /// A string for each key.
    String,
    /// A hash for each key.
    Hash,
    /// A JSON document for each key.
    Json,
    /// Messages of a stream.
    Stream,
    /// Elements of a list, the newest first.
    ListFromLeft,
    /// Elements of a list, the newest last.
    List,
    /// Members of a set.
    Set,
    /// Members of a sorted set.
    SortedSet,
    /// Samples of a time series.
    TimeSeries,
    /// Nothing: their keys are deleted.
    Deleted,
}

/// How records become commands.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) structure: Structure,
    /// The first part of keys, with `${topic}` in it.
    pub(super) keyspace: String,
    pub(super) separator: String,
    /// After how many seconds keys expire.
    pub(super) lifetime: Option<i64>,
    pub(super) placeholder: Placeholder,
    pub(super) converter: JsonConverter,
}

type Result<T> = std::result::Result<T, DataError>;

impl Structure {
    /// The structure that `redis.type` or the older `redis.command` names.
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name.to_ascii_uppercase().as_str() {
            "STRING" => Self::String,
            "HASH" | "HSET" => Self::Hash,
            "JSON" | "JSONSET" => Self::Json,
            "STREAM" | "XADD" => Self::Stream,
            "LPUSH" => Self::ListFromLeft,
            "LIST" | "RPUSH" => Self::List,
            "SET" | "SADD" => Self::Set,
            "ZSET" | "ZADD" => Self::SortedSet,
            "TIMESERIES" | "TSADD" => Self::TimeSeries,
            "DEL" => Self::Deleted,
            _ => return None,
        })
    }

    /// Whether each record has a key of its own, and not one for its topic.
    const fn has_own_keys(self) -> bool {
        matches!(self, Self::String | Self::Hash | Self::Json | Self::Deleted)
    }
}

impl Rules {
    pub(super) fn converter() -> Result<JsonConverter> {
        JsonConverter::new(JsonOptions {
            schemas_enable: false,
            replace_null_with_default: false,
            ..JsonOptions::default()
        })
    }

    /// The commands for a record; none if a tombstone deletes nothing.
    pub(super) fn commands(&mut self, record: &SinkRecord) -> Result<Vec<Command>> {
        let key = self.key(record)?;
        let (record_key, value) = (&record.record.key, &record.record.value);
        if value.value.is_null() || self.structure == Structure::Deleted {
            return Ok(self.deletion(key, record_key)?.into_iter().collect());
        }
        let lifetime = lifetime_of(record).or(self.lifetime);
        let expiry = lifetime.map(|seconds| command("EXPIRE", [key.clone(), seconds.to_string().into()]));
        let command = match self.structure {
            Structure::String => command("SET", [key, self.content(value)?]),
            Structure::Json => command("JSON.SET", [key, Bytes::from_static(b"$"), self.content(value)?]),
            Structure::Hash => return Ok(self.hash(key, value)?.into_iter().chain(expiry).collect()),
            Structure::Stream => {
                let start = [key, Bytes::from_static(b"*")];
                // An entry needs a field.
                let all = fields(value, &Placeholder::default())?;
                let are_null = all.iter().all(|(_, text)| text.is_none());
                let pairs = all.into_iter().filter(|(_, text)| are_null || text.is_some());
                command(
                    "XADD",
                    start.into_iter().chain(pairs.flat_map(|(name, text)| [name, text.unwrap_or_default()])),
                )
            }
            Structure::List => command("RPUSH", [key, text(record_key, "key")?]),
            Structure::ListFromLeft => command("LPUSH", [key, text(record_key, "key")?]),
            Structure::Set => command("SADD", [key, text(record_key, "key")?]),
            Structure::SortedSet => command("ZADD", [key, number(value)?, text(record_key, "key")?]),
            Structure::TimeSeries => {
                let time = record_key.value.as_i64().ok_or_else(|| {
                    DataError::new("the key of a sample must be an integer: its time in milliseconds")
                })?;
                // A repeated record replaces its sample.
                let end = [Bytes::from_static(b"ON_DUPLICATE"), Bytes::from_static(b"LAST")];
                let start = [key, time.to_string().into(), number(value)?];
                command("TS.ADD", start.into_iter().chain(end))
            }
            Structure::Deleted => return Ok(Vec::new()),
        };
        Ok(std::iter::once(command).chain(expiry).collect())
    }

    /// The fields of a record whose values the source did not send, and which Redis cannot keep from an earlier one.
    pub(super) fn lost_fields<'a>(&self, record: &'a SinkRecord) -> Vec<&'a str> {
        match self.structure {
            Structure::Hash if !has_new_key(&record.record) => Vec::new(),
            Structure::Hash | Structure::String | Structure::Json | Structure::Stream => {
                self.placeholder.fields(&record.record.value.value)
            }
            _ => Vec::new(),
        }
    }

    /// Sets the fields that have values, and removes those that are null.
    fn hash(&self, key: Bytes, value: &SchemaAndValue) -> Result<Vec<Command>> {
        let (mut set, mut removed) = (vec![key.clone()], vec![key]);
        for (name, text) in fields(value, &self.placeholder)? {
            match text {
                Some(text) => set.extend([name, text]),
                None => removed.push(name),
            }
        }
        let commands =
            [("HSET", set), ("HDEL", removed)].into_iter().filter(|(_, arguments)| arguments.len() > 1);
        Ok(commands.map(|(name, arguments)| command(name, arguments)).collect())
    }

    /// The command that undoes what earlier records of a key did.
    fn deletion(&self, key: Bytes, record_key: &SchemaAndValue) -> Result<Option<Command>> {
        let member = || text(record_key, "key");
        Ok(Some(match self.structure {
            Structure::String | Structure::Hash | Structure::Json | Structure::Deleted => {
                command("DEL", [key])
            }
            Structure::Set => command("SREM", [key, member()?]),
            Structure::SortedSet => command("ZREM", [key, member()?]),
            Structure::List | Structure::ListFromLeft => {
                command("LREM", [key, Bytes::from_static(b"0"), member()?])
            }
            Structure::Stream | Structure::TimeSeries => return Ok(None),
        }))
    }

    fn key(&self, record: &SinkRecord) -> Result<Bytes> {
        let keyspace = self.keyspace.replace("${topic}", &record.record.topic);
        if !self.structure.has_own_keys() {
            return Ok(keyspace.into());
        }
        let own = text(&record.record.key, "key")?;
        if keyspace.is_empty() {
            return Ok(own);
        }
        Ok([keyspace.as_bytes(), self.separator.as_bytes(), &own].concat().into())
    }

    /// Text and bytes as they are, all else as JSON.
    fn content(&mut self, value: &SchemaAndValue) -> Result<Bytes> {
        match &value.value {
            Value::String(text) => Ok(text.clone().into_bytes()),
            Value::Bytes(bytes) => Ok(bytes.clone()),
            other => Ok(self.converter.write(value.schema.as_ref(), other)?.unwrap_or_default()),
        }
    }
}

fn command(name: &'static str, arguments: impl IntoIterator<Item = Bytes>) -> Command {
    Command(std::iter::once(Bytes::from_static(name.as_bytes())).chain(arguments).collect())
}

fn text(value: &SchemaAndValue, what: &str) -> Result<Bytes> {
    match &value.value {
        Value::Null => Err(DataError::new(format!("the record has no {what}"))),
        Value::String(text) => Ok(text.clone().into_bytes()),
        Value::Bytes(bytes) => Ok(bytes.clone()),
        other => Ok(java_text(value.schema.as_deref(), other).into()),
    }
}

/// Names and values of fields as Java prints them, with none for null, and without those that have the placeholder.
fn fields(value: &SchemaAndValue, placeholder: &Placeholder) -> Result<Vec<(Bytes, Option<Bytes>)>> {
    let printed = |schema: Option<&Schema>, value: &Value| match value {
        Value::String(text) => text.clone().into_bytes(),
        Value::Bytes(bytes) if schema.is_none_or(|schema| schema.name().is_none()) => bytes.clone(),
        other => java_text(schema, other).into(),
    };
    let all: Vec<(Bytes, Option<&Schema>, &Value)> = match &value.value {
        Value::Struct(row) => {
            let fields = row.schema().fields().iter().zip(row.values());
            fields
                .map(|(field, value)| (field.name.clone().into_bytes(), Some(&*field.schema), value))
                .collect()
        }
        Value::Map(entries) => entries.iter().map(|(key, value)| (printed(None, key), None, value)).collect(),
        _ => Vec::new(),
    };
    if all.is_empty() {
        return Err(DataError::new(
            "the record's value has no fields: hashes and streams require JSON objects or Avro records, read with JsonConverter or AvroConverter",
        ));
    }
    let known = all.into_iter().filter(|(.., value)| !placeholder.is(value));
    Ok(known
        .map(|(name, schema, value)| (name, (!value.is_null()).then(|| printed(schema, value))))
        .collect())
}

fn number(value: &SchemaAndValue) -> Result<Bytes> {
    let schema = value.schema.as_deref();
    let is_decimal = schema.and_then(Logical::of) == Some(Logical::Decimal);
    match &value.value {
        Value::Bytes(_) if is_decimal => Ok(java_text(schema, &value.value).into()),
        Value::Float32(number) => Ok(number.to_string().into()),
        Value::Float64(number) => Ok(number.to_string().into()),
        other => {
            let number = other.as_i64().map(|number| number.to_string().into());
            number.ok_or_else(|| DataError::new("the record's value must be a number"))
        }
    }
}

fn lifetime_of(record: &SinkRecord) -> Option<i64> {
    let header = record.record.headers.last(LIFETIME)?;
    let text = text(header, "header").ok()?;
    std::str::from_utf8(&text).ok()?.trim().parse().ok().filter(|seconds| *seconds > 0)
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use ottla_connect_data::{Field, Headers, Kind, Record, Struct, TimestampType, logical};

    use super::*;

    fn record(key: impl Into<Value>, value: SchemaAndValue) -> SinkRecord {
        let key = SchemaAndValue::schemaless(key);
        let record = Record { topic: "orders".into(), key, value, ..Record::default() };
        SinkRecord {
            record,
            offset: 5,
            timestamp_type: TimestampType::CreateTime,
            original: ("orders".into(), 3),
        }
    }

    /// The commands for a record with fields, a record with a number and a tombstone, for each name of a structure.
    fn check(names: &[&str], expected: &Expect) {
        let schema = Schema::of_fields([
            Field::new("id", Schema::new(Kind::Int32)),
            Field::new("price", logical::decimal(2).optional()),
            Field::new("note", Schema::new(Kind::String).optional()),
        ]);
        let schema = schema.shared();
        let row = Struct::new(schema.clone(), vec![1.into(), vec![4_u8, 226].into(), Value::Null]);
        let map = vec![(Value::from("a"), Value::Null), (Value::from("b"), Value::from("x y"))];
        let values = [
            SchemaAndValue::new(schema, row),
            SchemaAndValue::schemaless(map),
            SchemaAndValue::schemaless(1.5),
            SchemaAndValue::null(),
        ];
        let mut text = String::new();
        for name in names {
            let mut rules = Rules {
                structure: Structure::named(name).unwrap(),
                keyspace: "x:${topic}".to_owned(),
                separator: ":".to_owned(),
                lifetime: None,
                placeholder: Placeholder::new("N/A"),
                converter: Rules::converter().unwrap(),
            };
            for value in &values {
                let key: Value =
                    if rules.structure == Structure::TimeSeries { 17.into() } else { "k".into() };
                match rules.commands(&record(key, value.clone())) {
                    Err(error) => {
                        text.push_str(&format!("{name}: {}\n", error.to_string().split(':').next().unwrap()))
                    }
                    Ok(commands) => commands.iter().for_each(|command| {
                        let parts: Vec<_> =
                            command.0.iter().map(|part| String::from_utf8_lossy(part)).collect();
                        text.push_str(&(parts.join(" | ") + "\n"));
                    }),
                }
            }
        }
        expected.assert_eq(&text);
    }

    #[test]
    fn structures_with_a_key_for_each_record() {
        check(
            &["STRING", "HASH", "JSONSET", "DEL"],
            &expect![[r#"
            SET | x:orders:k | {"id":1,"price":"BOI=","note":null}
            SET | x:orders:k | {"a":null,"b":"x y"}
            SET | x:orders:k | 1.5
            DEL | x:orders:k
            HSET | x:orders:k | id | 1 | price | 12.50
            HDEL | x:orders:k | note
            HSET | x:orders:k | b | x y
            HDEL | x:orders:k | a
            HASH: the record's value has no fields
            DEL | x:orders:k
            JSON.SET | x:orders:k | $ | {"id":1,"price":"BOI=","note":null}
            JSON.SET | x:orders:k | $ | {"a":null,"b":"x y"}
            JSON.SET | x:orders:k | $ | 1.5
            DEL | x:orders:k
            DEL | x:orders:k
            DEL | x:orders:k
            DEL | x:orders:k
            DEL | x:orders:k
        "#]],
        );
    }

    #[test]
    fn structures_with_a_key_for_each_topic() {
        check(
            &["XADD", "LIST", "LPUSH", "SET", "ZSET", "TIMESERIES"],
            &expect![[r#"
            XADD | x:orders | * | id | 1 | price | 12.50
            XADD | x:orders | * | b | x y
            XADD: the record's value has no fields
            RPUSH | x:orders | k
            RPUSH | x:orders | k
            RPUSH | x:orders | k
            LREM | x:orders | 0 | k
            LPUSH | x:orders | k
            LPUSH | x:orders | k
            LPUSH | x:orders | k
            LREM | x:orders | 0 | k
            SADD | x:orders | k
            SADD | x:orders | k
            SADD | x:orders | k
            SREM | x:orders | k
            ZSET: the record's value must be a number
            ZSET: the record's value must be a number
            ZADD | x:orders | 1.5 | k
            ZREM | x:orders | k
            TIMESERIES: the record's value must be a number
            TIMESERIES: the record's value must be a number
            TS.ADD | x:orders | 17 | 1.5 | ON_DUPLICATE | LAST
        "#]],
        );
    }

    #[test]
    fn keys_and_lifetimes() {
        let mut rules = Rules {
            structure: Structure::String,
            keyspace: String::new(),
            separator: ":".to_owned(),
            lifetime: Some(60),
            placeholder: Placeholder::new("N/A"),
            converter: Rules::converter().unwrap(),
        };
        let value = SchemaAndValue::schemaless("v");
        let mut with_header = record(vec![0_u8, 255], value.clone());
        let expiry = |rules: &mut Rules, record: &SinkRecord| rules.commands(record).unwrap().remove(1);
        assert_eq!(expiry(&mut rules, &with_header), command("EXPIRE", [vec![0, 255].into(), "60".into()]));
        let mut headers = Headers::default();
        headers.add(LIFETIME, SchemaAndValue::schemaless(7_i64));
        with_header.record.headers = headers;
        assert_eq!(expiry(&mut rules, &with_header), command("EXPIRE", [vec![0, 255].into(), "7".into()]));
        assert_eq!(
            rules.commands(&record(Value::Null, value)).unwrap_err().to_string(),
            "the record has no key"
        );
    }

    #[test]
    fn hash_keeps_a_value_that_the_source_did_not_send() {
        let mut rules = Rules {
            structure: Structure::Hash,
            keyspace: String::new(),
            separator: String::new(),
            lifetime: None,
            placeholder: Placeholder::new("N/A"),
            converter: Rules::converter().unwrap(),
        };
        let row = vec![(Value::from("a"), Value::from("N/A")), (Value::from("b"), Value::from("x"))];
        let record = record("k", SchemaAndValue::schemaless(row));
        assert_eq!(rules.commands(&record).unwrap(), [Command::of(&["HSET", "k", "b", "x"])]);
        assert!(rules.lost_fields(&record).is_empty());
        rules.structure = Structure::String;
        assert_eq!(rules.lost_fields(&record), ["a"]);
    }
}
