//! What decides the plan of a statement besides its text and the catalogue.

use std::collections::BTreeMap;

use super::with::format;
use crate::formats::Format;
use crate::parser::{Result, StatementError};

/// The rules by which a statement is planned. A stored statement keeps its rules, and so its columns, topics and state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Those of statements that were stored without a number.
    First = 1,
    /// Properties decide [`Settings`], several joins have at most one `ROWKEY` and use equal expressions to save repartitions, and a
    /// result has the name of its source's Protobuf message.
    Second = 2,
    /// A declared `INTEGER` or `BIGINT` column refuses a number that it would have to cut.
    Third = 3,
}

impl Rules {
    /// The rules for new statements.
    pub const LATEST: Self = Self::Third;
}

const KEY_FORMAT: &str = "ksql.persistence.default.format.key";
const WRAP_SINGLE_VALUES: &str = "ksql.persistence.wrap.single.values";
const TOPIC_PREFIX: &str = "ksql.output.topic.name.prefix";
const COLLECT_LIMITS: [(&str, &str); 2] = [
    ("COLLECT_LIST", "ksql.functions.collect_list.limit"),
    ("COLLECT_SET", "ksql.functions.collect_set.limit"),
];

/// The rules of a statement, and its properties that the planner needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub(crate) rules: Rules,
    /// The start of the default name of a result's topic.
    pub topic_prefix: Option<String>,
    /// The default format of a new key, if the sources have the format `NONE`.
    pub(super) key_format: Option<Format>,
    /// The default of `WRAP_SINGLE_VALUE`.
    wraps_single_values: bool,
    /// The values of [`COLLECT_LIMITS`].
    collect_limits: [Option<u32>; 2],
}

impl Settings {
    /// For a new statement without properties.
    pub const DEFAULT: &Self = &Self {
        rules: Rules::LATEST,
        topic_prefix: None,
        key_format: None,
        wraps_single_values: true,
        collect_limits: [None; 2],
    };

    /// Reads the properties of a statement.
    pub fn new(rules: Rules, properties: &BTreeMap<String, String>) -> Result<Self> {
        let mut settings = Self { rules, ..Self::DEFAULT.clone() };
        if rules == Rules::First {
            return Ok(settings);
        }
        let must_be = |name: &str, expected: &str| {
            StatementError::new(0, format!("the property {name} must be {expected}"))
        };
        settings.topic_prefix = properties.get(TOPIC_PREFIX).cloned();
        let key_format = properties.get(KEY_FORMAT).map(|name| format(name, 0)).transpose()?;
        settings.key_format = key_format.filter(|format| *format != Format::None).map(Format::written);
        if let Some(text) = properties.get(WRAP_SINGLE_VALUES) {
            let wraps = text.to_ascii_lowercase().parse();
            settings.wraps_single_values = wraps.map_err(|_| must_be(WRAP_SINGLE_VALUES, "true or false"))?;
        }
        for (limit, (_, name)) in settings.collect_limits.iter_mut().zip(COLLECT_LIMITS) {
            let Some(text) = properties.get(name) else { continue };
            let number = text.parse().ok().filter(|number| *number > 0);
            *limit = Some(number.ok_or_else(|| must_be(name, "a whole number, at least 1"))?);
        }
        Ok(settings)
    }

    /// Whether a value with this many columns has no record around it, unless `WRAP_SINGLE_VALUE` is set.
    pub const fn unwraps(&self, format: Format, columns: usize) -> bool {
        !self.wraps_single_values && columns == 1 && format.can_unwrap()
    }

    /// The most values that an aggregate function keeps, if a property sets that.
    pub(super) fn limit_of(&self, function: &str) -> Option<u32> {
        self.collect_limits[COLLECT_LIMITS.iter().position(|(name, _)| *name == function)?]
    }
}
