//! Compares a format with what Confluent's converter gave for the cases in a file.
//!
//! A case has a name, then `set`: settings, `ref NAME`: a schema that it references, `in`: the value as `JsonConverter` writes
//! it, `schema`: the registered text, `bytes` in hexadecimal or `text`, and `out`: what is read back.

use std::sync::Arc;

use ottla_connect_data::Bytes;
use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_schema::{Referenced, Schema as ParsedSchema};

use super::registry::Format;
use super::warnings::TopicWarnings;

/// The version of schemas in the registry, as the cases have it.
const VERSION: Option<i32> = Some(1);

/// A text in which `\\n` stands for a line break.
fn unescape(text: &str) -> String {
    let parts = text.split("\\\\").map(|part| part.replace("\\n", "\n"));
    parts.collect::<Vec<_>>().join("\\")
}

/// Runs all cases, of which there must be so many.
pub(super) fn check<F: Format>(cases: &str, count: usize) {
    let mut json =
        JsonConverter::new(JsonOptions { replace_null_with_default: false, ..JsonOptions::default() })
            .unwrap();
    let mut found = 0;
    for case in cases.split("\n\n").skip(1) {
        let name = case.lines().next().unwrap();
        let line = |key: &str| case.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
        let settings: Vec<_> = line("set").into_iter().flat_map(|set| set.split(',')).collect();
        let setting = |key: &str| settings.iter().find_map(|set| set.strip_prefix(key)?.strip_prefix('='));
        let format = F::new(&setting).unwrap();
        let text = unescape(line("schema").unwrap_or_default());
        let encoded = line("bytes")
            .map(|digits| hex::decode(digits).unwrap())
            .or_else(|| Some(line("text")?.as_bytes().to_vec()));
        let parsed = match line("in") {
            None => {
                let references = case.lines().filter_map(|line| line.strip_prefix("ref ")?.split_once(": "));
                let references = references.map(|(name, text)| Referenced {
                    name: name.to_owned(),
                    place: (name.to_owned(), 1),
                    text: unescape(text),
                });
                ParsedSchema::parse(F::TYPE, &text, &references.collect::<Vec<_>>()).unwrap()
            }
            Some(input) => {
                let input = json.read(Some(&Bytes::from(input.to_owned()))).unwrap();
                let schema = input.schema.as_ref();
                let parsed = Arc::new(format.schema(schema.map(|schema| &**schema)).expect(name));
                assert_eq!(parsed.canonical(), text, "{name}");
                let writer = format
                    .writer(Arc::clone(&parsed), &parsed, schema, TopicWarnings::default())
                    .expect(name);
                let mut bytes = Vec::new();
                format.write(&writer, schema, &input.value, &mut bytes).expect(name);
                assert_eq!(Some(hex::encode(&bytes)), encoded.as_deref().map(hex::encode), "{name}");
                ParsedSchema::parse(F::TYPE, &text, &[]).unwrap()
            }
        };
        let payload = Bytes::from(encoded.unwrap());
        let prefix = F::prefix_length(&payload).unwrap();
        let reader = format
            .reader(Arc::new(parsed), &payload[..prefix], VERSION, TopicWarnings::default())
            .expect(name);
        let read = format.read(&reader, &payload.slice(prefix..)).expect(name);
        let expected = json.read(Some(&Bytes::from(line("out").unwrap().to_owned()))).unwrap();
        assert_eq!(read, expected, "{name}");
        found += 1;
    }
    assert_eq!(found, count);
}
