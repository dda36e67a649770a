//! Replaces values that differ between any two nodes: generated ids, the current time, ports and directories.
//! Everything else must be equal.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use ottla_rival::Release;
use ottla_wire::api::ApiKey;
use serde_json::{Value, json};

/// Times this close to the current time are replaced.
const NOW_MS: i64 = 24 * 3600 * 1000;

/// Fields with text for people. Only whether there is a text is compared, not its content.
const TEXTS: &[&str] = &["errorMessage", "documentation", "configDocumentation", "batchIndexErrorMessage"];

/// Numbers that each node generates or counts. They are replaced if they are positive.
const NUMBERS: &[&str] = &["producerId", "sessionId", "totalBytes", "usableBytes", "finalizedFeaturesEpoch"];

/// The same for fields of a single API: the metadata log grows by itself, and the size of log directories varies.
const NUMBERS_OF: &[(ApiKey, &str)] = &[
    (ApiKey::DescribeQuorum, "highWatermark"),
    (ApiKey::DescribeQuorum, "logEndOffset"),
    (ApiKey::DescribeLogDirs, "partitionSize"),
];

/// Lists of objects whose order matters: records, and the synonyms of a configuration in their precedence.
const ORDERED: &[&str] = &["records", "synonyms"];

/// Lists of numbers or names in the order of a hash table.
const SETS: &[(ApiKey, &str)] = &[
    (ApiKey::DescribeTransactions, "partitions"),
    (ApiKey::ConsumerGroupDescribe, "subscribedTopicNames"),
    (ApiKey::ShareGroupDescribe, "subscribedTopicNames"),
];

/// Values that are specific to a node.
#[derive(Debug, Clone)]
pub(crate) struct NodeValues {
    /// Strings to replace, with their replacements.
    pub(crate) texts: Vec<(String, &'static str)>,
    /// The ports for clients and for the controller, where they occur as numbers.
    pub(crate) ports: [u16; 2],
}

/// Makes the answers of a node comparable.
#[derive(Debug)]
pub(crate) struct Normaliser<'a> {
    pub(crate) values: &'a NodeValues,
    /// The API of the response.
    pub(crate) api: ApiKey,
    /// The values that the script has saved from this node's answers, by name.
    pub(crate) kept: &'a BTreeMap<String, Value>,
    /// Milliseconds since 1970.
    pub(crate) now_ms: i64,
    /// Whether to compare the content of texts as well.
    pub(crate) with_texts: bool,
}

impl Normaliser<'_> {
    pub(crate) fn apply(&self, value: &mut Value) {
        self.walk("", value);
    }

    fn walk(&self, field: &str, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.walk(name, value);
                }
            }
            Value::Array(values) => {
                values.iter_mut().for_each(|value| self.walk(field, value));
                let is_set = SETS.contains(&(self.api, field));
                if is_set || values.first().is_some_and(Value::is_object) && !ORDERED.contains(&field) {
                    values.sort_by_cached_key(Value::to_string);
                }
            }
            Value::Number(number) => {
                if let Some(number) = number.as_i64() {
                    *value = self.number(field, number);
                }
            }
            Value::String(text) => *value = json!(self.text(field, text)),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn number(&self, field: &str, number: i64) -> Value {
        // An epoch may equal a saved id by chance.
        let is_id = |name: &str, kept: &Value| name != "epoch" && number > 0 && kept.as_i64() == Some(number);
        let kept = self.kept.iter().find(|(name, kept)| is_id(name, kept));
        match (field, kept) {
            _ if field == "port" && number == i64::from(self.values.ports[0]) => json!("<port>"),
            _ if field == "port" && number == i64::from(self.values.ports[1]) => json!("<controller port>"),
            _ if NUMBERS.contains(&field) || NUMBERS_OF.contains(&(self.api, field)) => match kept {
                Some((name, _)) => json!(format!("<{name}>")),
                None if number >= 0 && field != "sessionId" || number > 0 => json!(format!("<{field}>")),
                None => json!(number),
            },
            _ if (number - self.now_ms).abs() < NOW_MS => json!("<now>"),
            _ => json!(number),
        }
    }

    fn text(&self, field: &str, text: &str) -> String {
        if TEXTS.contains(&field) && !self.with_texts && !text.is_empty() {
            return "<text>".to_owned();
        }
        let mut text = text.to_owned();
        for (name, kept) in self.kept {
            if let Some(kept) = kept.as_str().filter(|kept| kept.len() > 8) {
                text = text.replace(kept, &format!("<{name}>"));
            }
        }
        for (values, instead) in &self.values.texts {
            text = text.replace(values, instead);
        }
        if (["topicId", "memberId"].contains(&field) || field.ends_with("DirectoryId"))
            && text.len() == 22
            && text != "AAAAAAAAAAAAAAAAAAAAAA"
        {
            return "<id>".to_owned();
        }
        without_uuids(&text)
    }
}

/// Removes the configuration keys that ours lists and an older release of Apache Kafka does not have.
pub(crate) fn drop_missing_keys(body: &mut Value, release: Release) {
    let lists = body.as_object_mut().into_iter().flat_map(|body| body.values_mut());
    for resource in lists.filter_map(Value::as_array_mut).flatten() {
        if let Some(configs) = resource.get_mut("configs").and_then(Value::as_array_mut) {
            configs.retain(|config| !config["name"].as_str().is_some_and(|name| release.lacks_key(name)));
        }
    }
}

/// Replaces UUIDs in Java's format.
fn without_uuids(text: &str) -> String {
    const GROUPS: [usize; 5] = [8, 4, 4, 4, 12];
    let is_uuid = |candidate: &str| {
        let groups: Vec<&str> = candidate.split('-').collect();
        groups.iter().map(|group| group.len()).eq(GROUPS)
            && candidate.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
    };
    let mut rest = text;
    let mut out = String::with_capacity(text.len());
    while let Some(next) = rest.chars().next() {
        match rest.get(..36) {
            Some(candidate) if is_uuid(candidate) => {
                out.push_str("<uuid>");
                rest = &rest[36..];
            }
            _ => {
                out.push(next);
                rest = &rest[next.len_utf8()..];
            }
        }
    }
    out
}

/// Milliseconds since 1970.
pub(crate) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_764_000_000_000;

    fn normalised(mut value: Value) -> Value {
        let values = NodeValues { texts: vec![("/tmp/a".to_owned(), "<dir>")], ports: [20_001, 20_002] };
        let kept = BTreeMap::from([
            ("member".to_owned(), json!("differential-0f8fad5b-d9cb-469f-a165-70867728950e")),
            ("producer".to_owned(), json!(17)),
            ("epoch".to_owned(), json!(17)),
        ]);
        Normaliser { values: &values, api: ApiKey::Fetch, kept: &kept, now_ms: NOW, with_texts: false }
            .apply(&mut value);
        value
    }

    #[test]
    fn saved_ids_become_their_names() {
        let value = json!({"leader": "differential-0f8fad5b-d9cb-469f-a165-70867728950e", "producerId": 17});
        assert_eq!(normalised(value), json!({"leader": "<member>", "producerId": "<producer>"}));
    }

    #[test]
    fn other_ids_become_placeholders() {
        let value =
            json!({"memberId": "x-0f8fad5b-d9cb-469f-a165-70867728950f", "producerId": 18, "offset": 18});
        assert_eq!(
            normalised(value),
            json!({"memberId": "x-<uuid>", "producerId": "<producerId>", "offset": 18})
        );
    }

    #[test]
    fn missing_ids_stay() {
        let value =
            json!({"producerId": -1, "sessionId": 0, "topicId": "AAAAAAAAAAAAAAAAAAAAAA", "memberId": ""});
        assert_eq!(normalised(value.clone()), value);
    }

    #[test]
    fn current_times_are_replaced() {
        let value =
            json!({"a": NOW - 5000, "b": 1_700_000_000_000_i64, "port": 20_001, "logDir": "/tmp/a/b"});
        assert_eq!(
            normalised(value),
            json!({"a": "<now>", "b": 1_700_000_000_000_i64, "port": "<port>", "logDir": "<dir>/b"})
        );
    }

    #[test]
    fn content_of_texts_is_ignored() {
        let value = json!([{"errorMessage": "b"}, {"errorMessage": ""}, {"errorMessage": null}]);
        assert_eq!(
            normalised(value),
            json!([{"errorMessage": ""}, {"errorMessage": "<text>"}, {"errorMessage": null}])
        );
    }

    #[test]
    fn named_elements_are_sorted() {
        assert_eq!(normalised(json!([{"name": "b"}, {"name": "a"}])), json!([{"name": "a"}, {"name": "b"}]));
        assert_eq!(normalised(json!([2, 1])), json!([2, 1]));
    }
}
