//! Decodes records with the schemas of the registry.

use std::collections::HashSet;

use ottla_client::consumer::ConsumerRecord;
use ottla_client::schema_registry::{SchemaId, unframe_record};
use ottla_connect::sql_key::{KeyLayout, Window};
use ottla_registry::Schemas;
use ottla_schema::Form;
use serde_json::{Value, json};

use super::chosen_schema::ChosenSchema;
use crate::core::content::Content;
use crate::core::dead_letter::origin;
use crate::core::filter::{Filter, RawHeader};
use crate::core::masks::HideFields as _;
use crate::core::masks::Mask;

/// Schema ids that the registry did not find. After this number of misses, no more ids are looked up: other data may look like ids.
const UNKNOWN_MAX: usize = 100;

/// Longer values are not decoded.
const DECODED_BYTES_MAX: usize = 8 << 20;

/// Bytes of a header's value that are shown.
const HEADER_BYTES_MAX: usize = 2000;

/// Headers that are shown.
const HEADERS_MAX: usize = 100;

/// The limit for a record that is shown whole, with all its headers.
pub(super) const WHOLE: usize = usize::MAX;

const KEY_SCHEMA: &[u8] = b"__key_schema_id";
const VALUE_SCHEMA: &[u8] = b"__value_schema_id";

/// Decodes the records of one request.
#[derive(Debug)]
pub(super) struct Decoder {
    schemas: Option<Schemas>,
    unknown: HashSet<SchemaId>,
    /// What the reader must not see.
    mask: Mask,
    /// For values that name no schema.
    chosen: Option<ChosenSchema>,
    /// For the topic of a stream or table.
    keys: Option<KeyLayout>,
}

/// A record, fetched or read from a log.
#[derive(Debug)]
pub(super) struct RawRecord<'a> {
    pub(super) partition: i32,
    pub(super) offset: i64,
    /// Milliseconds since 1970; below 0 if it has no time.
    pub(super) time: i64,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) headers: Vec<RawHeader<'a>>,
}

impl<'a> From<ConsumerRecord<'a>> for RawRecord<'a> {
    fn from(record: ConsumerRecord<'a>) -> Self {
        Self {
            partition: record.partition(),
            offset: record.offset().0,
            time: record.timestamp().0,
            key: record.key(),
            value: record.value(),
            headers: record.headers().collect(),
        }
    }
}

/// A record with decoded key and value.
#[derive(Debug)]
pub(super) struct DecodedRecord<'a> {
    record: RawRecord<'a>,
    pub(super) key: Content<'a>,
    pub(super) value: Content<'a>,
    /// Why the value does not match the chosen schema.
    problem: Option<String>,
    /// The window in the key.
    window: Option<Window>,
    /// Whether the key is shown with its bytes, since its text does not tell them.
    shows_key_bytes: bool,
}

impl Decoder {
    pub(super) fn new(
        schemas: Option<Schemas>,
        mask: &Mask,
        chosen: Option<ChosenSchema>,
        keys: Option<KeyLayout>,
    ) -> Self {
        Self { schemas, unknown: HashSet::new(), mask: mask.clone(), chosen, keys }
    }

    pub(super) async fn read<'a>(&mut self, record: impl Into<RawRecord<'a>>) -> DecodedRecord<'a> {
        let mut record: RawRecord<'a> = record.into();
        record.headers.iter_mut().for_each(|(name, value)| *value = self.mask.header_value(name, *value));

        let header = |wanted: &[u8]| {
            record.headers.iter().find(|(name, _)| *name == wanted).and_then(|(_, value)| *value)
        };
        let (key_schema, value_schema) = (header(KEY_SCHEMA), header(VALUE_SCHEMA));
        let (key, window) = self.key(record.key, key_schema).await;
        let mut value = self.content(record.value, value_schema).await;
        let mut problem = None;
        if let (Some(chosen), Some(bytes)) = (&self.chosen, record.value)
            && !matches!(value, Content::Decoded { .. })
            && bytes.len() <= DECODED_BYTES_MAX
        {
            match chosen.decode(bytes) {
                Ok(json) => value = Content::Decoded { json, schema: None, size: bytes.len() },
                Err(error) => problem = Some(error),
            }
        }
        let (key, value) = (self.mask.hide_in_key(key), self.mask.hide_in_value(value));
        let shows_key_bytes = self.keys.is_some() && self.mask.is_empty();
        DecodedRecord { record, key, value, problem, window, shows_key_bytes }
    }

    async fn key<'a>(
        &mut self,
        bytes: Option<&'a [u8]>,
        header: Option<&[u8]>,
    ) -> (Content<'a>, Option<Window>) {
        let (Some(layout), Some(bytes)) = (self.keys, bytes) else {
            return (self.content(bytes, header).await, None);
        };
        let (key, window) = layout.split(bytes);
        match layout.number(key) {
            Some(json) => (Content::Decoded { json, schema: None, size: key.len() }, window),
            None => (self.content(Some(key), header).await, window),
        }
    }

    async fn content<'a>(&mut self, bytes: Option<&'a [u8]>, header: Option<&[u8]>) -> Content<'a> {
        match bytes {
            Some(bytes) if bytes.len() <= DECODED_BYTES_MAX => {
                self.by_schema(bytes, header).await.unwrap_or_else(|| Content::of(Some(bytes)))
            }
            bytes => Content::of(bytes),
        }
    }

    async fn by_schema<'a>(&mut self, bytes: &'a [u8], header: Option<&[u8]>) -> Option<Content<'a>> {
        let schemas = self.schemas.as_ref()?;
        let (id, payload) = unframe_record(bytes, header).ok()?;
        if self.unknown.len() >= UNKNOWN_MAX || self.unknown.contains(&id) {
            return None;
        }
        let Ok(schema) = schemas.get(id).await else {
            self.unknown.insert(id);
            return None;
        };
        let json = schema.decode(&payload, Form::Plain).ok()?;
        Some(Content::Decoded { json, schema: Some(id.to_string()), size: bytes.len() })
    }
}

impl DecodedRecord<'_> {
    /// Whether the record matches a filter.
    pub(super) fn matches(&self, filter: &Filter) -> bool {
        filter.matches(&self.key, &self.value, &self.record.headers)
    }

    /// The record for the page, with at most `limit` bytes of key and value.
    pub(super) fn to_json(&self, limit: usize) -> Value {
        let record = &self.record;
        let (headers_max, header_bytes_max) =
            if limit == WHOLE { (WHOLE, WHOLE) } else { (HEADERS_MAX, HEADER_BYTES_MAX) };
        let headers = record.headers.iter().take(headers_max).map(|(name, value)| {
            json!({"name": String::from_utf8_lossy(name), "value": Content::of(*value).to_json(header_bytes_max)})
        });
        let headers: Vec<Value> = headers.collect();
        let mut shown = json!({
            "partition": record.partition,
            "offset": record.offset,
            "time": Some(record.time).filter(|time| *time >= 0),
            "key": self.key.to_json(limit),
            "value": self.value.to_json(limit),
            "headers": headers,
        });
        if record.headers.len() > headers_max {
            shown["headersLeftOut"] = (record.headers.len() - headers_max).into();
        }
        if let Some(key) = record.key.filter(|key| self.shows_key_bytes && key.len() <= limit / 2) {
            shown["key"]["hex"] = hex::encode(key).into();
            shown["key"]["size"] = key.len().into();
        }
        if let Some(Window { start, end }) = self.window {
            shown["window"] = json!({"start": start, "end": end});
        }
        if let Some(problem) = &self.problem {
            shown["problem"] = problem.as_str().into();
        }
        if let Some(origin) = origin(record.headers.iter().copied()) {
            shown["origin"] = json!({
                "topic": origin.topic, "partition": origin.partition, "offset": origin.offset, "reason": origin.reason,
            });
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn shown(mask: &Mask, key: &[u8], headers: Vec<RawHeader<'_>>, limit: usize) -> Value {
        let fields = json!([{"schema": {"type": "INTEGER"}, "type": "KEY"}]);
        let keys = KeyLayout::of(&json!({"keyFormat": "KAFKA", "fields": fields, "windowType": "TUMBLING"}));
        let record = RawRecord { partition: 0, offset: 0, time: 0, key: Some(key), value: None, headers };
        Decoder::new(None, mask, None, keys).read(record).await.to_json(limit)
    }

    #[tokio::test]
    async fn windowed_key_is_readable_unless_it_is_hidden() {
        let key = [&7_i32.to_be_bytes()[..], &5_i64.to_be_bytes()].concat();
        let record = shown(&Mask::default(), &key, Vec::new(), 100).await;
        assert_eq!(record["key"], json!({"text": "7", "size": 12, "hex": "000000070000000000000005"}));
        assert_eq!(record["window"], json!({"start": 5, "end": null}));
        let mask = "t:key".parse::<crate::server::Masks>().unwrap().of("t");
        assert_eq!(shown(&mask, &key, Vec::new(), 100).await["key"], json!({"text": "[hidden]", "size": 8}));
    }

    #[tokio::test]
    async fn headers_are_marked_as_cut_or_whole() {
        let value = [b'x'; HEADER_BYTES_MAX + 1];
        let headers = vec![(&b"h"[..], Some(&value[..])); HEADERS_MAX + 2];
        let cut = shown(&Mask::default(), b"", headers.clone(), 100).await;
        assert_eq!((&cut["headersLeftOut"], &cut["headers"][0]["value"]["isCut"]), (&json!(2), &json!(true)));
        let whole = shown(&Mask::default(), b"", headers, WHOLE).await;
        assert_eq!(whole["headers"][HEADERS_MAX + 1]["value"]["text"].as_str().unwrap().len(), value.len());
    }
}
