//! Topics, partitions and offsets in the bodies of a consumer instance's calls.

use std::collections::BTreeMap;

use ottla_client::{OffsetAndMetadata, TopicPartition};
use ottla_record::Offset;
use serde_json::Value;

use super::error::RestError;

/// What `POST …/subscription` asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subscription {
    /// These topics.
    Topics(Vec<String>),
    /// All topics whose whole name matches the regular expression.
    Pattern(String),
}

fn wrong(expected: &str) -> RestError {
    RestError::new(422, format!("The body must be {expected}"))
}

/// Reads `{"topics": ["a"]}` or `{"topic_pattern": "a.*"}`.
///
/// # Errors
///
/// It has another form, or both.
pub fn read_subscription(body: &Value) -> Result<Subscription, RestError> {
    let expected = || wrong("{\"topics\": [\"NAME\"]} or {\"topic_pattern\": \"REGEX\"}");
    match (&body["topics"], &body["topic_pattern"]) {
        (Value::Null, Value::String(pattern)) => Ok(Subscription::Pattern(pattern.clone())),
        (Value::Array(topics), Value::Null) => {
            let names = topics.iter().map(|topic| topic.as_str().map(str::to_owned));
            names.collect::<Option<_>>().map(Subscription::Topics).ok_or_else(expected)
        }
        (Value::Null, _) | (_, Value::Null) => Err(expected()),
        _ => {
            let problem = "Subscription to topics, partitions and pattern are mutually exclusive";
            Err(RestError::new(RestError::STATE, problem))
        }
    }
}

/// Reads `{"partitions": [{"topic": "a", "partition": 0}]}`.
///
/// # Errors
///
/// It has another form.
pub fn read_partitions(body: &Value) -> Result<Vec<TopicPartition>, RestError> {
    let expected = "{\"partitions\": [{\"topic\": \"NAME\", \"partition\": 0}]}";
    let read = |items: &Vec<Value>| items.iter().map(partition).collect::<Option<Vec<_>>>();
    body["partitions"].as_array().and_then(read).ok_or_else(|| wrong(expected))
}

/// Where `POST …/positions` moves partitions to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seek {
    /// To these offsets.
    pub offsets: Vec<(TopicPartition, OffsetAndMetadata)>,
    /// To the first record at or after these times, in milliseconds from 1970.
    pub times: BTreeMap<TopicPartition, i64>,
}

/// Reads `offsets` as [`read_offsets`] does, `{"timestamps": [{"topic": "a", "partition": 0, "timestamp": "2026-01-31T12:00:00Z"}]}`,
/// or both.
///
/// # Errors
///
/// It has another form.
pub fn read_seek(body: &Value) -> Result<Seek, RestError> {
    if body["timestamps"].is_null() {
        return Ok(Seek { offsets: read_offsets(body)?, times: BTreeMap::new() });
    }
    let expected =
        r#"{"timestamps": [{"topic": "NAME", "partition": 0, "timestamp": "2026-01-31T12:00:00Z"}]}"#;
    let time = |item: &Value| {
        let time: jiff::Timestamp = item["timestamp"].as_str()?.parse().ok()?;
        Some((partition(item)?, time.as_millisecond().max(0)))
    };
    let times = body["timestamps"].as_array().and_then(|items| items.iter().map(time).collect());
    let offsets = if body["offsets"].is_null() { Vec::new() } else { read_offsets(body)? };
    Ok(Seek { offsets, times: times.ok_or_else(|| wrong(expected))? })
}

/// Reads `{"offsets": [{"topic": "a", "partition": 0, "offset": 5}]}`, where each may have a text as `metadata`.
///
/// # Errors
///
/// It has another form.
pub fn read_offsets(body: &Value) -> Result<Vec<(TopicPartition, OffsetAndMetadata)>, RestError> {
    let expected = r#"{"offsets": [{"topic": "NAME", "partition": 0, "offset": 5}]}, where each may have a string as "metadata""#;
    let offset = |item: &Value| {
        let offset = number(&item["offset"]).filter(|offset| (0..i64::MAX).contains(offset))?;
        let metadata = if item["metadata"].is_null() { "" } else { item["metadata"].as_str()? };
        Some((
            partition(item)?,
            OffsetAndMetadata { metadata: metadata.into(), ..OffsetAndMetadata::new(Offset(offset)) },
        ))
    };
    let read = |items: &Vec<Value>| items.iter().map(offset).collect::<Option<Vec<_>>>();
    body["offsets"].as_array().and_then(read).ok_or_else(|| wrong(expected))
}

fn partition(item: &Value) -> Option<TopicPartition> {
    let partition = number(&item["partition"]).and_then(|partition| i32::try_from(partition).ok());
    Some(TopicPartition::new(item["topic"].as_str()?, partition.filter(|partition| *partition >= 0)?))
}

/// A number, which some clients send as a string.
fn number(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn subscription_is_by_name_or_pattern() {
        let read = |body| read_subscription(&body).map_err(|error| error.code());
        assert_eq!(read(json!({"topics": ["a"]})), Ok(Subscription::Topics(vec!["a".to_owned()])));
        assert_eq!(read(json!({"topic_pattern": "a.*"})), Ok(Subscription::Pattern("a.*".to_owned())));
        assert_eq!(read(json!({"topics": ["a"], "topic_pattern": "b"})), Err(40_903));
        for body in [
            json!({"topics": "a"}),
            json!({"topics": [1]}),
            json!({"topic_pattern": ["a"]}),
            json!({}),
            Value::Null,
        ] {
            assert_eq!(read(body), Err(422));
        }
    }

    #[test]
    fn partitions_and_offsets() {
        let a = || TopicPartition::new("a", 1);
        let item = json!({"topic": "a", "partition": "1", "offset": 5});
        assert_eq!(read_partitions(&json!({"partitions": [item]})), Ok(vec![a()]));
        assert_eq!(
            read_offsets(&json!({"offsets": [item]})),
            Ok(vec![(a(), OffsetAndMetadata::new(Offset(5)))])
        );
        for item in [
            json!({"topic": "a", "partition": 1}),
            json!({"topic": "a", "partition": 1, "offset": -1}),
            json!({"partition": 1, "offset": 0}),
            json!({"topic": "a", "partition": -1, "offset": 0}),
        ] {
            assert!(read_offsets(&json!({"offsets": [item]})).is_err(), "{item}");
        }
        assert!(read_partitions(&json!({"partitions": {}})).is_err());
    }

    #[test]
    fn offset_with_metadata() {
        let read = |metadata: Value| {
            let offsets = read_offsets(
                &json!({"offsets": [{"topic": "a", "partition": 1, "offset": 5, "metadata": metadata}]}),
            );
            offsets.ok().map(|offsets| offsets[0].1.metadata.to_string())
        };
        assert_eq!([read(json!("batch 7")), read(json!({}))], [Some("batch 7".to_owned()), None]);
    }

    #[test]
    fn seek_to_a_time() {
        let at = |time: Value| json!([{"topic": "a", "partition": 1, "timestamp": time}]);
        let seek =
            Seek { offsets: Vec::new(), times: [(TopicPartition::new("a", 1), 1_700_000_000_250)].into() };
        let times = at(json!("2023-11-14T23:13:20.250+01:00"));
        assert_eq!(read_seek(&json!({"timestamps": times})).as_ref(), Ok(&seek));
        assert_eq!(read_seek(&json!({"offsets": [], "timestamps": times})), Ok(seek));
        for time in [json!(1_700_000_000), json!("2023-11-14T22:13:20"), Value::Null] {
            assert!(read_seek(&json!({"offsets": [], "timestamps": at(time)})).is_err());
        }
        assert!(read_seek(&json!({})).is_err());
    }
}
