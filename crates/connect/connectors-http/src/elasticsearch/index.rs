//! Requests that make sure that an index or a data stream exists, with the types of its fields.

use ottla_connect_data::Schema;
use ottla_http::HttpResponse;
use ottla_http::percent::encode_form;
use serde_json::{Value as Json, json};

use super::mapping::mapping;

/// What documents go to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Resource {
    /// An index, which is made if it is missing.
    Index,
    /// A data stream, which is made if it is missing.
    DataStream {
        /// The template to make before; none if the server has one for all data streams.
        template: Option<Template>,
    },
    /// The user makes it.
    Existing,
}

/// An index template for data streams.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Template {
    /// Its name. Without one, each data stream has a template of its own.
    pub(super) name: Option<String>,
    /// The field with the time of documents.
    pub(super) timestamp: String,
}

/// A PUT request: path and body.
pub(super) type Put = (String, String);

/// The path of the mapping of an index, data stream or alias. It answers with 404 if there is none.
pub(super) fn mapping_path(name: &str) -> String {
    format!("/{}/_mapping", encode_form(name))
}

/// Whether an answer for that path has any types of fields.
pub(super) fn has_fields(answer: &[u8]) -> bool {
    let answer: Json = serde_json::from_slice(answer).unwrap_or_default();
    let has_fields =
        |index: &Json| index["mappings"].as_object().is_some_and(|mappings| !mappings.is_empty());
    answer.as_object().is_some_and(|indices| indices.values().any(has_fields))
}

/// The request that gives an index the types of a schema.
pub(super) fn mapping_put(name: &str, schema: &Schema, has_dates: bool) -> Put {
    (mapping_path(name), mapping(schema, has_dates).to_string())
}

/// The request that makes an index.
pub(super) fn index_put(name: &str, mapping: Option<Json>) -> Put {
    let body = mapping.map_or_else(|| json!({}), |mapping| json!({"mappings": mapping}));
    (format!("/{}", encode_form(name)), body.to_string())
}

/// The request that makes a data stream.
pub(super) fn data_stream_put(name: &str) -> Put {
    (format!("/_data_stream/{}", encode_form(name)), String::new())
}

impl Template {
    /// The path of the template for a data stream.
    pub(super) fn path(&self, data_stream: &str) -> String {
        let own = || format!("{data_stream}-connector-data-stream-template");
        format!("/_index_template/{}", encode_form(&self.name.clone().unwrap_or_else(own)))
    }

    /// The request that makes it.
    pub(super) fn put(&self, data_stream: &str) -> Put {
        let stream = json!({"timestamp_field": {"name": self.timestamp}});
        let body = json!({"index_patterns": [data_stream], "priority": 200, "data_stream": stream});
        (self.path(data_stream), body.to_string())
    }
}

/// Whether something was not made because another task has made it.
pub(super) fn exists_already(answer: &HttpResponse) -> bool {
    let answer_text = String::from_utf8_lossy(&answer.body);
    answer.status == 400 && answer_text.contains("resource_already_exists_exception")
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Field, Kind};

    use super::*;

    #[test]
    fn requests() {
        let schema = Schema::of_fields([Field::new("id", Schema::new(Kind::Int64))]);
        let fields = "{\"properties\":{\"id\":{\"type\":\"long\"}}}";
        for ((path, body), expected_path, expected_body) in [
            (index_put("a", None), "/a", "{}".to_owned()),
            (index_put("a/_b", Some(mapping(&schema, false))), "/a%2F_b", format!("{{\"mappings\":{fields}}}")),
            (mapping_put("a", &schema, false), "/a/_mapping", fields.to_owned()),
            (data_stream_put("a"), "/_data_stream/a", String::new()),
            (
                Template { name: None, timestamp: "@timestamp".into() }.put("a"),
                "/_index_template/a-connector-data-stream-template",
                r#"{"index_patterns":["a"],"priority":200,"data_stream":{"timestamp_field":{"name":"@timestamp"}}}"#.to_owned(),
            ),
        ] {
            assert_eq!((&*path, body), (expected_path, expected_body));
        }
    }

    #[test]
    fn mappings_with_and_without_fields() {
        assert!(has_fields(br#"{".ds-a-1":{"mappings":{"properties":{"a":{}}}}}"#));
        assert!(!has_fields(br#"{"a":{"mappings":{}}}"#));
        assert!(!has_fields(b""));
    }
}
