//! The warnings of a converter, for what it loses of records that pass.

use std::sync::{Mutex, PoisonError};

use ottla_connect_core::Warnings;
use ottla_connect_data::ByteString;

/// The warnings of a task, for one of its converters.
#[derive(Debug, Clone, Default)]
pub struct ConverterWarnings {
    /// The task's warnings.
    pub warnings: Warnings,
    /// The converter's setting, such as `value.converter`.
    pub prefix: &'static str,
}

/// The same for the records of one topic.
#[derive(Debug, Default)]
pub(crate) struct TopicWarnings {
    converter: ConverterWarnings,
    topic: ByteString,
    /// The kinds of the warnings so far.
    given: Mutex<Vec<&'static str>>,
}

impl ConverterWarnings {
    pub(super) fn of_topic(&self, topic: &str) -> TopicWarnings {
        TopicWarnings { converter: self.clone(), topic: topic.into(), given: Mutex::default() }
    }
}

impl TopicWarnings {
    /// Adds a warning, unless there is one of this kind. `text` gets the prefix of the converter's settings.
    pub(super) fn add(&self, kind: &'static str, text: impl FnOnce(&str) -> String) {
        let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        if given.contains(&kind) {
            return;
        }
        given.push(kind);
        let (ConverterWarnings { warnings, prefix }, topic) = (&self.converter, &self.topic);
        warnings.condition(format!("{kind}:{prefix}:{topic}"), format!("{topic}: {}", text(prefix)));
    }

    /// The subject's latest schema lacks a field of the records.
    pub(super) fn add_left_out(&self, field: &str) {
        self.add("left-out", |prefix| {
            format!(
                "the field {field} is omitted, since the subject's latest schema does not contain it; register a schema with the field and \
                 restart the connector, or set {prefix}.auto.register.schemas=true"
            )
        });
    }
}

#[cfg(test)]
impl TopicWarnings {
    /// Those of values in the topic `t`, and where they arrive.
    pub(super) fn watched() -> (Self, Warnings) {
        let warnings = Warnings::default();
        (ConverterWarnings { warnings: warnings.clone(), prefix: "value.converter" }.of_topic("t"), warnings)
    }
}
