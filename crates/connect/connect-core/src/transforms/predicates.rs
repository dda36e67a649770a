//! The predicates, and the transform that leaves out records for which one is true.

use super::options::{empty_error, regex_error, whole};
use super::{KAFKA, Predicate, PredicateClass};
use crate::config_key::{ConfigKey, ConfigType, Validator};

macro_rules! predicate {
    ($name:literal, $keys:expr, $build:expr) => {
        PredicateClass {
            class: concat!("org.apache.kafka.connect.transforms.predicates.", $name),
            version: KAFKA,
            keys: $keys,
            build: $build,
        }
    };
}

pub(super) const ALL: &[PredicateClass] = &[
    predicate!(
        "HasHeaderKey",
        &[ConfigKey::new("name", ConfigType::String, "The name of a header that the record must have.")
            .required()
            .valid_if(Validator::Checked(empty_error))],
        |options| Ok(Predicate::HasHeaderKey(options.text("name").to_owned()))
    ),
    predicate!("RecordIsTombstone", &[], |_| Ok(Predicate::RecordIsTombstone)),
    predicate!(
        "TopicNameMatches",
        &[ConfigKey::new(
            "pattern",
            ConfigType::String,
            "A regular expression that the whole name of the topic must match."
        )
        .required()
        .valid_if(Validator::Checked(|value| empty_error(value).or_else(|| regex_error(value))))],
        |options| {
            let pattern = whole(options.text("pattern")).map_err(|error| ("pattern", error))?;
            Ok(Predicate::TopicNameMatches(pattern))
        }
    ),
];

/// `Filter`: leaves out all records that reach it.
pub(super) mod filter {
    use ottla_connect_data::Record;

    use super::super::Problem;
    use super::super::chain::{At, Part, Transform};
    use super::super::failure::Outcome;
    use crate::{ConfigKey, KeyValues};

    #[derive(Debug)]
    struct Filter;

    pub(in super::super) const KEYS: &[ConfigKey] = &[];

    pub(in super::super) fn build(_: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
        Ok(Box::new(Filter))
    }

    impl Transform for Filter {
        fn apply(&self, _: Record, _: At) -> Outcome<Option<Record>> {
            Ok(None)
        }
    }
}
