//! Changes log levels for IncrementalAlterConfigs (KIP-412).

use ottla_broker::Broker;
use ottla_broker::loggers::{LogLevel, ROOT};
use ottla_config::Operation;
use ottla_wire::{ErrorCode, KafkaString};
use tracing::info;

use super::alter_configs::{RequestedChange, Verdict, invalid};

/// Checks the changes and, unless `validate_only`, applies them all.
pub(super) fn alter(
    broker: &Broker,
    node: &KafkaString,
    changes: &[RequestedChange<'_>],
    validate_only: bool,
) -> Verdict {
    let checked = check_node(broker, node)
        .and_then(|()| changes.iter().map(|change| check(broker, change)).collect::<Result<Vec<_>, _>>());
    let checked = match checked {
        Ok(checked) => checked,
        Err(verdict) => return verdict,
    };
    if !validate_only && !checked.is_empty() {
        for (logger, level) in &checked {
            info!(logger, level = level.map_or("inherited", LogLevel::name), "log level changed");
        }
        broker.loggers.set(&checked);
    }
    (ErrorCode::None, None)
}

fn check_node(broker: &Broker, node: &KafkaString) -> Result<(), Verdict> {
    let node_id = broker.config.node_id;
    match node.parse::<i32>() {
        Ok(id) if id == node_id => Ok(()),
        Ok(id) => Err(invalid(format!("Unexpected node id. Expected {node_id}, but received {id}"))),
        Err(_) => Err(invalid(format!("Node id must be an integer, but it is: {node}"))),
    }
}

/// The logger and its new level; `None` to inherit it.
fn check<'a>(
    broker: &Broker,
    asked: &'a RequestedChange<'_>,
) -> Result<(&'a str, Option<LogLevel>), Verdict> {
    let logger = asked.name.as_str();
    let not_allowed =
        |operation: &str| Err(invalid(format!("{operation} is not allowed for the BROKER_LOGGER resource")));
    let operation = match &asked.change {
        Ok(change) => change.operation,
        Err(number) => return not_allowed(&format!("Unknown operation type {number}")),
    };
    match operation {
        Operation::Append => return not_allowed("APPEND operation"),
        Operation::Subtract => return not_allowed("SUBTRACT operation"),
        Operation::Set | Operation::Delete if !broker.loggers.has(logger) => {
            return Err(invalid_config(format!("Logger {logger} does not exist!")));
        }
        Operation::Delete if logger == ROOT => {
            return Err(invalid(format!("Removing the log level of the {ROOT} logger is not allowed")));
        }
        Operation::Delete => return Ok((logger, None)),
        Operation::Set => {}
    }
    let wanted = asked.value.map(KafkaString::as_str).unwrap_or_default();
    match LogLevel::SETTABLE.into_iter().find(|level| level.name() == wanted) {
        Some(level) => Ok((logger, Some(level))),
        None => Err(invalid_config(format!(
            "Cannot set the log level of {logger} to {wanted} as it is not a supported log level. Valid log levels are {}",
            LogLevel::SETTABLE.map(LogLevel::name).join(", ")
        ))),
    }
}

fn invalid_config(message: String) -> Verdict {
    (ErrorCode::InvalidConfig, Some(KafkaString::from(message)))
}
