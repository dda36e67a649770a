//! `RegexRouter` and `TimestampRouter`: give records other topics.

/// `RegexRouter`: makes the new name of the old one by a regular expression.
pub(super) mod regex {
    use ottla_connect_data::Record;

    use super::super::chain::{At, Part, Transform};
    use super::super::failure::Outcome;
    use super::super::options::{Problem, Renaming, regex_error};
    use crate::{ConfigKey, ConfigType, KeyValues, Validator};

    const REGEX: &str = "regex";
    const REPLACEMENT: &str = "replacement";

    pub(in super::super) const KEYS: &[ConfigKey] = &[
        ConfigKey::new(
            REGEX,
            ConfigType::String,
            "A regular expression that must match the whole topic name. Topics that do not match keep their names.",
        )
        .required()
        .valid_if(Validator::Checked(regex_error)),
        ConfigKey::new(
            REPLACEMENT,
            ConfigType::String,
            "The new topic name, in which $1 refers to the first capture group.",
        )
        .required(),
    ];

    #[derive(Debug)]
    struct RegexRouter(Renaming);

    pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
        let renaming = Renaming::new(options.text(REGEX), options.text(REPLACEMENT));
        Ok(Box::new(RegexRouter(renaming.map_err(|error| (REPLACEMENT, error))?)))
    }

    impl Transform for RegexRouter {
        fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
            if let Some(topic) = self.0.apply(&record.topic) {
                record.topic = topic.into();
            }
            Ok(Some(record))
        }
    }
}

/// `TimestampRouter`: puts the time of the record into the name.
pub(super) mod timestamp {
    use ottla_connect_data::Record;
    use ottla_java::SimpleDateFormat;

    use super::super::chain::{At, Part, Transform};
    use super::super::failure::{Failure, Outcome};
    use super::super::options::Problem;
    use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator};

    const TOPIC: &str = "topic.format";
    const TIME: &str = "timestamp.format";

    pub(in super::super) const KEYS: &[ConfigKey] = &[
        ConfigKey::new(
            TOPIC,
            ConfigType::String,
            "The new topic name. ${topic} is replaced by the original name, and ${timestamp} by the record's timestamp.",
        )
        .with_default("${topic}-${timestamp}")
        .importance(Importance::High),
        ConfigKey::new(
            TIME,
            ConfigType::String,
            "The format of the timestamp, as a pattern of Java's SimpleDateFormat.",
        )
        .with_default("yyyyMMdd")
        .valid_if(Validator::Checked(|value| {
            SimpleDateFormat::new(value).err().map(|error| error.to_string())
        }))
        .importance(Importance::High),
    ];

    #[derive(Debug)]
    struct TimestampRouter {
        topic: String,
        time: SimpleDateFormat,
    }

    pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
        let time = SimpleDateFormat::new(options.text(TIME)).map_err(|error| (TIME, error.to_string()))?;
        Ok(Box::new(TimestampRouter { topic: options.text(TOPIC).to_owned(), time }))
    }

    impl Transform for TimestampRouter {
        fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
            let time = record.timestamp.ok_or_else(|| Failure::data("Timestamp missing on record"))?;
            let topic = self.topic.replace("${topic}", &record.topic);
            record.topic = topic.replace("${timestamp}", &self.time.format(time)).into();
            Ok(Some(record))
        }
    }
}
