//! The headers of dead letters, which tell where and why a record has failed.

/// Where a record has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// A transform or a predicate.
    Transformation,
    /// Reading or writing the key.
    KeyConverter,
    /// Reading or writing the value.
    ValueConverter,
    /// Reading or writing a header.
    HeaderConverter,
    /// The target of a sink.
    TaskPut,
    /// The topic of a source.
    KafkaProduce,
}

/// A record that a sink could not write.
#[derive(Debug, Clone, Copy)]
pub struct DeadLetter<'a> {
    /// The connector.
    pub connector: &'a str,
    /// The task's number.
    pub task: u32,
    /// The topic of the record.
    pub topic: &'a str,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Where it has failed.
    pub stage: Stage,
    /// The Java class of the converter, transform or connector.
    pub class: &'a str,
    /// The Java class of the error, where one corresponds.
    pub exception: &'a str,
    /// The cause.
    pub cause: &'a str,
}

impl Stage {
    /// The name in the header.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Transformation => "TRANSFORMATION",
            Self::KeyConverter => "KEY_CONVERTER",
            Self::ValueConverter => "VALUE_CONVERTER",
            Self::HeaderConverter => "HEADER_CONVERTER",
            Self::TaskPut => "TASK_PUT",
            Self::KafkaProduce => "KAFKA_PRODUCE",
        }
    }
}

impl DeadLetter<'_> {
    /// The headers, which follow those of the record.
    pub fn headers(&self) -> [(&'static str, String); 10] {
        [
            ("__connect.errors.topic", self.topic.to_owned()),
            ("__connect.errors.partition", self.partition.to_string()),
            ("__connect.errors.offset", self.offset.to_string()),
            ("__connect.errors.connector.name", self.connector.to_owned()),
            ("__connect.errors.task.id", self.task.to_string()),
            ("__connect.errors.stage", self.stage.name().to_owned()),
            ("__connect.errors.class.name", self.class.to_owned()),
            ("__connect.errors.exception.class.name", self.exception.to_owned()),
            ("__connect.errors.exception.message", self.cause.to_owned()),
            ("__connect.errors.exception.stacktrace", format!("{}: {}", self.exception, self.cause)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_tell_place_and_cause() {
        let letter = DeadLetter {
            connector: "copy",
            task: 1,
            topic: "orders",
            partition: 2,
            offset: 42,
            stage: Stage::ValueConverter,
            class: "org.apache.kafka.connect.json.JsonConverter",
            exception: "org.apache.kafka.connect.errors.DataException",
            cause: "no JSON",
        };
        let headers = letter.headers().map(|(key, value)| format!("{key}={value}")).join("\n");
        assert!(
            headers.starts_with("__connect.errors.topic=orders\n__connect.errors.partition=2\n"),
            "{headers}"
        );
        assert!(headers.contains("stage=VALUE_CONVERTER\n"), "{headers}");
        assert!(
            headers.ends_with("stacktrace=org.apache.kafka.connect.errors.DataException: no JSON"),
            "{headers}"
        );
    }
}
