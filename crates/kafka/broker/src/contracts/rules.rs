//! What the settings of a topic demand of its keys and values.

use std::sync::Arc;

use ottla_config::TopicConfig;

/// What becomes of a record that fails a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Warn,
    Enforce,
}

/// How the subject of a schema is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    Topic,
    Record,
    TopicRecord,
}

/// The rules for keys, or for values.
#[derive(Debug, Clone)]
pub(super) struct PartRules {
    /// `key` or `value`.
    pub(super) name: &'static str,
    /// The header that may have the GUID of the schema.
    pub(super) header: &'static [u8],
    /// Whether a record without an id of its subject is refused, whatever `contract` says.
    pub(super) needs_id: bool,
    pub(super) contract: Option<Mode>,
    pub(super) strategy: Strategy,
    /// The subject by the name of the topic.
    pub(super) subject: Arc<str>,
}

/// The contract of a topic.
#[derive(Debug, Clone)]
pub struct TopicContract {
    pub(super) topic: String,
    pub(super) key: Option<PartRules>,
    pub(super) value: Option<PartRules>,
}

impl TopicContract {
    /// `None` if the topic checks nothing.
    pub fn new(topic: &str, config: &TopicConfig) -> Option<Self> {
        let part = |name, header: &'static [u8], needs_id: bool, contract: &str, strategy: &str| {
            let contract = match contract {
                "warn" => Some(Mode::Warn),
                "enforce" => Some(Mode::Enforce),
                _ => None,
            };
            let strategy = match strategy.rsplit('.').next() {
                Some("RecordNameStrategy") => Strategy::Record,
                Some("TopicRecordNameStrategy") => Strategy::TopicRecord,
                _ => Strategy::Topic,
            };
            (needs_id || contract.is_some()).then(|| PartRules {
                name,
                header,
                needs_id,
                contract,
                strategy,
                subject: format!("{topic}-{name}").into(),
            })
        };
        let key = part(
            "key",
            b"__key_schema_id",
            config.confluent_key_schema_validation,
            &config.key_contract,
            &config.confluent_key_subject_name_strategy,
        );
        let value = part(
            "value",
            b"__value_schema_id",
            config.confluent_value_schema_validation,
            &config.value_contract,
            &config.confluent_value_subject_name_strategy,
        );
        (key.is_some() || value.is_some()).then(|| Self { topic: topic.to_owned(), key, value })
    }
}
