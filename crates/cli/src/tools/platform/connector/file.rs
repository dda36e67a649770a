//! Files with a connector's configuration.

use std::fs;

use anyhow::{Context, anyhow};
use ottla_cli_frame::parse_json;
use ottla_connect::connector_config::ConnectorConfig;
use ottla_java::Properties;
use ottla_java::text::decode;

/// Reads JSON or properties in any common encoding. Java would read the bytes of properties as ISO 8859-1, which
/// garbles files in UTF-8.
pub(crate) fn read(file: &str) -> anyhow::Result<ConnectorConfig> {
    let bytes = fs::read(file).with_context(|| format!("cannot read {file}"))?;
    let text = decode(&bytes);
    let begins_with = |signs: [char; 2]| match &text {
        Ok(text) => text.trim_start().starts_with(signs),
        Err(_) => String::from_utf8_lossy(&bytes).trim_start().starts_with(signs),
    };
    let config = if begins_with(['{', '[']) {
        let text = text.with_context(|| file.to_owned())?;
        ConnectorConfig::from_json(parse_json(&text).map_err(|error| anyhow!("{file}: {error}"))?)
    } else {
        let properties = match text {
            Ok(text) => Properties::parse_text(&text),
            Err(_) => Properties::parse(&bytes),
        };
        let properties = properties.with_context(|| file.to_owned())?;
        // A file with mixed encodings.
        for misread in &properties.misread {
            tracing::warn!("{file}: {misread}");
        }
        ConnectorConfig::from_properties(properties)
    };
    config.with_context(|| file.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the setting `file` of a connector's file with these bytes.
    fn saved(name: &str, bytes: &[u8]) -> Result<String, String> {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join(name);
        fs::write(&file, bytes).unwrap();
        let config = read(file.to_str().unwrap()).map_err(|error| format!("{error:#}"))?;
        Ok(config.settings["file"].as_str().unwrap_or_default().to_owned())
    }

    fn utf16(text: &str) -> Vec<u8> {
        std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn non_ascii_text_is_read_in_any_encoding() {
        let properties = "connector.class=FileStreamSink\r\nfile=/tmp/Köln.txt\r\n";
        let json = "{\"name\": \"x\", \"config\": {\"connector.class\": \"FileStreamSink\", \"file\": \"/tmp/Köln.txt\"}}";
        for text in [properties, json] {
            for bytes in [text.as_bytes().to_vec(), format!("\u{feff}{text}").into_bytes(), utf16(text)] {
                assert_eq!(saved("a", &bytes).as_deref(), Ok("/tmp/Köln.txt"), "{text}");
            }
        }
        let latin1: Vec<u8> = properties.chars().map(|letter| letter as u8).collect();
        assert_eq!(saved("a", &latin1).as_deref(), Ok("/tmp/Köln.txt"));
    }

    #[test]
    fn errors_name_the_place() {
        let error = saved("a.json", b"{\n\"file\": \"a\",\n}").unwrap_err();
        assert!(error.ends_with("a.json: line 3, column 1, at `}`: trailing comma"), "{error}");
        let error = saved("a.json", b"{\"file\": \"K\xf6ln\"}").unwrap_err();
        assert!(error.contains("the byte 0xF6 is not valid UTF-8"), "{error}");
        let error = saved("a.properties", b"file=a").unwrap_err();
        assert!(error.contains("a.properties: a connector file must be"), "{error}");
    }
}
