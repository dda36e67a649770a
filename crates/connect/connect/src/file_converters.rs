//! Chooses converters for the file connectors: text for lines, and JSON if transforms work on fields.

use serde_json::{Map, Value};

const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const TEXT: &str = "org.apache.kafka.connect.storage.StringConverter";

/// The two parts of a record: their names in settings and in the classes of transforms.
const PARTS: [(&str, &str); 2] = [("key", "Key"), ("value", "Value")];

/// The converter settings for a connector with these transforms.
pub(crate) fn converters(class: &str, settings: &Map<String, Value>) -> Vec<(String, String)> {
    let is_sink = class.contains("Sink");
    let mut chosen = Vec::new();
    for (part, of_transforms) in PARTS {
        let converter = if has_fields(of_transforms, is_sink, settings) {
            chosen.push((format!("{part}.converter.schemas.enable"), "false".to_owned()));
            JSON
        } else {
            TEXT
        };
        chosen.push((format!("{part}.converter"), converter.to_owned()));
    }
    chosen
}

/// Whether the converter must handle fields: fields that the transforms of a sink read, or that the transforms of a source have made.
fn has_fields(part: &str, is_sink: bool, settings: &Map<String, Value>) -> bool {
    let setting = |key: &str| settings.get(key).and_then(Value::as_str).unwrap_or_default().trim();
    let names = setting("transforms").split(',').map(str::trim).filter(|name| !name.is_empty());
    for name in names {
        let option = |key: &str| setting(&format!("transforms.{name}.{key}"));
        let class = option("type").rsplit('.').next().unwrap_or_default();
        let (class, of_part) = class.split_once('$').unwrap_or((class, part));
        match class {
            // These work on topics, timestamps and headers, or accept any value.
            "RegexRouter" | "TimestampRouter" | "InsertHeader" | "DropHeaders" | "SetSchemaMetadata"
            | "Filter" => {}
            // The key becomes a struct with fields of the value.
            "ValueToKey" => return is_sink == (part == "Value"),
            _ if of_part != part => {}
            "Cast" if !option("spec").contains(':') => {}
            "TimestampConverter" if option("field").is_empty() => {}
            // From here on the line is a field of a struct.
            "HoistField" => return !is_sink,
            _ => return is_sink,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The class that converts values, and the one for keys, without their packages.
    fn chosen(class: &str, transforms: &[(&str, &str)]) -> (String, String) {
        let names: Vec<String> = (0..transforms.len()).map(|index| format!("t{index}")).collect();
        let mut settings = Map::new();
        settings.insert("transforms".to_owned(), names.join(", ").into());
        for (name, (class, option)) in names.iter().zip(transforms) {
            let class = format!("org.apache.kafka.connect.transforms.{class}");
            settings.insert(format!("transforms.{name}.type"), class.into());
            if let Some((key, value)) = option.split_once('=') {
                settings.insert(format!("transforms.{name}.{key}"), value.into());
            }
        }
        let chosen = converters(class, &settings);
        let of = |part: &str| {
            let (_, class) = chosen.iter().find(|(key, _)| *key == format!("{part}.converter")).unwrap();
            class.rsplit('.').next().unwrap().to_owned()
        };
        (of("value"), of("key"))
    }

    #[test]
    fn sinks_read_json_if_transforms_read_fields() {
        let check = |transforms: &[(&str, &str)], value: &str, key: &str| {
            let expected = (format!("{value}Converter"), format!("{key}Converter"));
            assert_eq!(chosen("FileStreamSink", transforms), expected, "{transforms:?}");
        };
        check(&[], "String", "String");
        check(&[("TimestampConverter$Value", "field=at")], "Json", "String");
        check(&[("TimestampConverter$Value", "target.type=unix")], "String", "String");
        check(&[("RegexRouter", ""), ("ReplaceField$Value", "")], "Json", "String");
        check(&[("HoistField$Value", "field=line"), ("InsertField$Value", "")], "String", "String");
        check(&[("Cast$Value", "spec=int32"), ("ExtractField$Key", "")], "String", "Json");
        check(&[("Cast$Value", "spec=a:int32")], "Json", "String");
        check(&[("ValueToKey", "fields=id"), ("ExtractField$Key", "field=id")], "Json", "String");
    }

    #[test]
    fn sources_write_json_if_transforms_add_fields() {
        let json = ("JsonConverter".to_owned(), "StringConverter".to_owned());
        let text = ("StringConverter".to_owned(), "StringConverter".to_owned());
        let hoisted = [("HoistField$Value", "field=line"), ("InsertField$Value", "")];
        assert_eq!(chosen("FileStreamSource", &hoisted), json);
        assert_eq!(chosen("FileStreamSource", &[("InsertHeader", "")]), text);
    }
}
