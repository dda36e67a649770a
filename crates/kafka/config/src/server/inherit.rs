//! Values that topics and groups inherit from the node.

use crate::definition::Definition;
use crate::error::ConfigError;
use crate::group::GroupConfig;
use crate::key::Key;
use crate::topic::TopicConfig;
use crate::value::Value;
use crate::values::Values;
use crate::written::Written;

pub(super) const MINUTE_MS: i64 = 60 * 1000;
pub(super) const HOUR_MS: i64 = 60 * MINUTE_MS;

pub(super) fn topic_defaults(node: &Values) -> TopicConfig {
    TopicConfig::resolve(&defaults(Definition::TOPIC, node))
}

pub(super) fn group_defaults(node: &Values) -> GroupConfig {
    GroupConfig::resolve(&defaults(Definition::GROUP, node))
}

/// The values of a topic or group with these overrides, and errors for invalid ones, which are ignored.
pub(super) fn overridden(
    definition: Definition,
    node: &Values,
    overrides: &Written,
) -> (Values, Vec<ConfigError>) {
    let mut values = defaults(definition, node);
    let errors = definition.lay_over(&mut values, overrides);
    (values, errors)
}

fn defaults(definition: Definition, node: &Values) -> Values {
    let mut values = Values::default();
    definition.keys().for_each(|key| values.insert(key.name, inherited(key, node)));
    values
}

/// The value of the first synonym that has one, converted to the key's unit.
fn inherited(key: &Key, node: &Values) -> Option<Value> {
    let found = key.synonyms.iter().find_map(|synonym| Some((*synonym, node.value(synonym)?)));
    let Some((synonym, value)) = found else { return key.default_value() };
    Some(match value {
        Value::Int(hours) if synonym.ends_with(".hours") => milliseconds(i64::from(*hours) * HOUR_MS),
        Value::Int(minutes) if synonym.ends_with(".minutes") => milliseconds(i64::from(*minutes) * MINUTE_MS),
        Value::Long(retention) if synonym == "log.retention.ms" => milliseconds(*retention),
        // The list may name the only assignor by its class.
        Value::List(_) if synonym == "group.streams.assignors" => Value::String("sticky".to_owned()),
        value => value.clone(),
    })
}

/// Any negative time means no limit, which is -1 for a topic.
fn milliseconds(value: i64) -> Value {
    Value::Long(value.max(-1))
}
