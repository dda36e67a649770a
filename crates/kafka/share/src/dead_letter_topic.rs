//! Which topics share groups may write their dead letters to (KIP-1191).
//!
//! Brokers write the letters with their own rights, and anyone who may alter a group's configuration names the topic. So these
//! rules are all that keeps such a user from writing to the topics of others.

/// The cluster's keys for dead-letter topics.
#[derive(Debug, Clone, Copy)]
pub struct DeadLetterRules<'a> {
    /// `errors.deadletterqueue.topic.name.prefix`
    pub prefix: &'a str,
    /// `errors.deadletterqueue.auto.create.topics.enable`
    pub creates_topics: bool,
}

/// The state of the topic that a group names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeadLetterTopic {
    /// It does not exist.
    Missing,
    /// It exists without `errors.deadletterqueue.group.enable`.
    Disabled,
    /// It accepts dead letters.
    Enabled,
}

/// Why a group may not write to the topic that it names. The text has the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeadLetterTopicError {
    /// The name is one of Kafka's or Ottla's own topics.
    #[error(
        "the name {0} is reserved for internal topics; set the group's errors.deadletterqueue.topic.name to another one"
    )]
    Internal(String),
    /// The name lacks the cluster's prefix.
    #[error(
        "the name {topic} does not begin with {prefix}; change the group's errors.deadletterqueue.topic.name, or the cluster's \
         errors.deadletterqueue.topic.name.prefix"
    )]
    Prefix {
        /// The topic.
        topic: String,
        /// The cluster's prefix.
        prefix: String,
    },
    /// The topic does not exist, and brokers may not create it.
    #[error(
        "the topic {0} does not exist; create it with: ottla topics --create --topic {0} --config \
         errors.deadletterqueue.group.enable=true"
    )]
    Missing(String),
    /// The topic does not accept dead letters.
    #[error(
        "the topic {0} does not accept dead-letter records; allow them with: ottla configs --alter --entity-type topics --entity-name {0} \
         --add-config errors.deadletterqueue.group.enable=true"
    )]
    Disabled(String),
}

impl DeadLetterRules<'_> {
    /// Checks that a group may write to a topic, after creating it if it is missing.
    ///
    /// # Errors
    /// The first rule that forbids it.
    pub fn check(&self, name: &str, topic: DeadLetterTopic) -> Result<(), DeadLetterTopicError> {
        if name.starts_with("__") || name.starts_with("_ottla") {
            return Err(DeadLetterTopicError::Internal(name.to_owned()));
        }
        if !name.starts_with(self.prefix) {
            return Err(DeadLetterTopicError::Prefix {
                topic: name.to_owned(),
                prefix: self.prefix.to_owned(),
            });
        }
        match topic {
            DeadLetterTopic::Missing if !self.creates_topics => {
                Err(DeadLetterTopicError::Missing(name.to_owned()))
            }
            DeadLetterTopic::Disabled => Err(DeadLetterTopicError::Disabled(name.to_owned())),
            DeadLetterTopic::Missing | DeadLetterTopic::Enabled => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DeadLetterTopic::{Disabled, Enabled, Missing};
    use super::*;

    const DEFAULT: DeadLetterRules<'_> = DeadLetterRules { prefix: "dlq.", creates_topics: false };
    const OPEN: DeadLetterRules<'_> = DeadLetterRules { prefix: "", creates_topics: true };

    #[test]
    fn topic_needs_the_prefix_and_its_own_consent() {
        assert_eq!(DEFAULT.check("dlq.jobs", Enabled), Ok(()));
        assert!(matches!(DEFAULT.check("orders", Enabled), Err(DeadLetterTopicError::Prefix { .. })));
        assert!(matches!(DEFAULT.check("dlq.jobs", Missing), Err(DeadLetterTopicError::Missing(_))));
        assert!(matches!(OPEN.check("orders", Disabled), Err(DeadLetterTopicError::Disabled(_))));
        assert_eq!(OPEN.check("orders", Missing), Ok(()));
    }

    #[test]
    fn internal_topics_are_never_written_or_created() {
        for (name, topic) in [("__consumer_offsets", Enabled), ("_ottla_console_boards", Missing)] {
            assert!(matches!(OPEN.check(name, topic), Err(DeadLetterTopicError::Internal(_))));
        }
    }
}
