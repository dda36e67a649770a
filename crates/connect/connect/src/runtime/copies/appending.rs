//! Tells the sinks for which a repeated row is a duplicate from those in which it replaces its original.

use ottla_connect_data::topics::Settings;

/// Parts of the class names of sinks that pass each record on.
const EVENT_SINKS: [&str; 7] = ["azureblob", "filestream", "gcs", "http", "pubsub", "s3", "webhook"];

/// Whether a sink adds each record to its target. Only the settings are known of a sink that runs on another worker.
pub(in super::super) fn appends(settings: &Settings) -> bool {
    let text =
        |key: &str| settings.get(key).map(|value| value.trim().to_ascii_lowercase()).unwrap_or_default();
    let class = text("connector.class");

    EVENT_SINKS.iter().any(|part| class.contains(part))
        || class.contains("jdbc") && matches!(text("insert.mode").as_str(), "" | "insert")
        || text("ottla.table.mode") == "append"
        || text("key.ignore") == "true"
}

/// Whether a sink finds the row of a record that has no key.
pub(super) fn takes_key_from_value(settings: &Settings) -> bool {
    let signs = ["record_value", "valuetokey", "valuestrategy", "qdrant"];
    settings.iter().any(|(key, value)| {
        key.ends_with("id-columns") || signs.iter().any(|sign| value.to_ascii_lowercase().contains(sign))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_may_come_from_the_value() {
        let takes = |mode: &str| {
            takes_key_from_value(&[("primary.key.mode".to_owned(), mode.to_owned())].into_iter().collect())
        };
        assert!(takes("record_value") && !takes("record_key"));
    }

    #[test]
    fn sink_appends_unless_it_writes_by_key() {
        for (class, key, value, expected) in [
            ("JdbcSinkConnector", "insert.mode", "UPSERT", false),
            ("JdbcSinkConnector", "topics", "a", true),
            ("ClickHouseSinkConnector", "ottla.table.mode", "append", true),
            ("RedisSinkConnector", "topics", "a", false),
            ("HttpSink", "topics", "a", true),
        ] {
            let settings = [("connector.class", class), (key, value)]
                .map(|(key, value)| (key.to_owned(), value.to_owned()));
            assert_eq!(appends(&settings.into_iter().collect()), expected, "{class} {key}");
        }
    }
}
