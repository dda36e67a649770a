//! Client settings from properties files and from `key=value` pairs on the command line.

use std::collections::BTreeMap;
use std::fs;

use anyhow::Context;
use ottla_java::Properties;

use super::java_options::JavaOptions;

/// Settings by their keys.
pub type ClientProperties = BTreeMap<String, String>;

/// Reads a properties file, such as `--command-config` names.
pub fn load_properties(file: &str) -> anyhow::Result<ClientProperties> {
    let bytes = fs::read(file).with_context(|| format!("cannot read the properties file {file}"))?;
    let properties = Properties::parse(&bytes).with_context(|| format!("properties file {file}"))?;
    for misread in &properties.misread {
        tracing::warn!("{file}: {misread}");
    }
    let mut properties = properties.entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    JavaOptions::of_process().complete_client(&mut properties)?;
    Ok(properties)
}

/// Parses pairs as `--command-property` takes them. The value follows the first `=`; without one it is empty.
pub fn parse_pairs<'a>(pairs: impl IntoIterator<Item = &'a str>) -> ClientProperties {
    let pair = |text: &str| {
        let (key, value) = text.split_once('=').unwrap_or((text, ""));
        (key.to_owned(), value.to_owned())
    };
    pairs.into_iter().map(pair).collect()
}

/// Removes the serializers and deserializers, as Kafka's tools do, which handle bytes only. A properties file that an
/// application uses as well may name some.
pub fn remove_serializers(properties: &mut ClientProperties) {
    for key in ["key.serializer", "value.serializer", "key.deserializer", "value.deserializer"] {
        if let Some(class) =
            properties.remove(key).filter(|class| !class.trim().starts_with("org.apache.kafka."))
        {
            tracing::warn!("{key}={class} has no effect: this tool does not convert keys or values");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs() {
        let pairs = parse_pairs(["acks=1", "sasl.jaas.config=a b=\"c\"", "empty", "acks=all"]);
        let pairs: Vec<(&str, &str)> =
            pairs.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(pairs, [("acks", "all"), ("empty", ""), ("sasl.jaas.config", "a b=\"c\"")]);
    }

    #[test]
    fn serializers_are_removed() {
        let mut properties = parse_pairs(["value.serializer=com.shop.Encrypt", "acks=1"]);
        remove_serializers(&mut properties);
        assert_eq!(properties, parse_pairs(["acks=1"]));
    }

    #[test]
    fn files_are_read_in_any_encoding() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("client.properties");
        fs::write(&file, "\u{feff}parse.key=true\r\nkey.separator=:\r\n").unwrap();
        let properties = load_properties(file.to_str().unwrap()).unwrap();
        assert_eq!(properties, parse_pairs(["parse.key=true", "key.separator=:"]));
    }

    #[test]
    fn missing_file_is_named() {
        let error = load_properties("/no/such/file").expect_err("it is not there");
        assert_eq!(
            format!("{error:#}"),
            "cannot read the properties file /no/such/file: No such file or directory (os error 2)"
        );
    }
}
