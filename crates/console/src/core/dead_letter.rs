//! Dead letters: where a record came from, and why it could not be processed.
//!
//! Kafka Connect, Kafka Streams, share groups and Spring write this to the record's headers, each with its own names.

use ottla_record::Header;

use super::content::number;

/// The origin of a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) topic: String,
    pub(crate) partition: Option<i64>,
    pub(crate) offset: Option<i64>,
    /// The error message.
    pub(crate) reason: Option<String>,
}

/// The headers of one framework.
struct Scheme {
    /// The common prefix of its headers.
    prefix: &'static str,
    topic: &'static str,
    partition: &'static str,
    offset: &'static str,
    reason: &'static str,
}

const OF_QUEUES: &str = "__dlq.errors.";

const SCHEMES: [Scheme; 4] = [
    // Share groups (KIP-1191).
    Scheme { prefix: OF_QUEUES, topic: "topic", partition: "partition", offset: "offset", reason: "message" },
    // Kafka Connect.
    Scheme {
        prefix: "__connect.errors.",
        topic: "topic",
        partition: "partition",
        offset: "offset",
        reason: "exception.message",
    },
    // Kafka Streams (KIP-1034).
    Scheme {
        prefix: "__streams.errors.",
        topic: "topic",
        partition: "partition",
        offset: "offset",
        reason: "message",
    },
    // Spring for Apache Kafka.
    Scheme {
        prefix: "kafka_dlt-",
        topic: "original-topic",
        partition: "original-partition",
        offset: "original-offset",
        reason: "exception-message",
    },
];

/// The origin in these headers; `None` if the record is no dead letter.
pub(crate) fn origin<'a>(
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
) -> Option<Origin> {
    SCHEMES.iter().find_map(|scheme| {
        let of = |name: &str| {
            let mut found = headers.clone().filter_map(|(key, value)| {
                let own = std::str::from_utf8(key).ok()?.strip_prefix(scheme.prefix)?;
                (own == name).then_some(value?)
            });
            // The last header counts: a record that failed twice has those of both failures.
            found.next().map(|first| found.last().unwrap_or(first))
        };
        let text = |name: &str| of(name).map(|value| String::from_utf8_lossy(value).into_owned());
        // Some frameworks write digits, others binary numbers.
        let integer = |name: &str| {
            let value = of(name)?;
            std::str::from_utf8(value).ok().and_then(|text| text.parse().ok()).or_else(|| number(value))
        };
        Some(Origin {
            topic: text(scheme.topic).filter(|topic| !topic.is_empty())?,
            partition: integer(scheme.partition),
            offset: integer(scheme.offset),
            reason: text(scheme.reason),
        })
    })
}

/// Whether a share group has written the letter. It then lacks the record's headers, and by default also its key and value.
pub(crate) fn is_of_queue(headers: &[(&[u8], Option<&[u8]>)]) -> bool {
    headers.iter().any(|(name, _)| name.starts_with(OF_QUEUES.as_bytes()))
}

/// The headers that the record had before the failure, which it gets when it is sent back.
pub(crate) fn original_headers<'a>(
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Vec<Header<'a>> {
    headers.filter(|(name, _)| !is_added(name)).map(|(key, value)| Header { key, value }).collect()
}

/// Whether a header describes the failure.
fn is_added(header: &[u8]) -> bool {
    SCHEMES.iter().any(|scheme| header.starts_with(scheme.prefix.as_bytes()))
}

/// Whether a topic is a dead letter queue, by its name.
pub(crate) fn is_for_dead_letters(topic: &str) -> bool {
    let name = topic.to_ascii_lowercase();
    let mut words = name.split(|character: char| !character.is_ascii_alphanumeric());
    let joined: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
    words.any(|word| matches!(word, "dlq" | "dlt")) || joined.contains("deadletter")
}

#[cfg(test)]
mod tests {
    use super::*;

    type Header = (&'static [u8], Option<&'static [u8]>);

    #[test]
    fn headers_of_kafka_connect() {
        let headers: [Header; 5] = [
            (b"trace", Some(b"1")),
            (b"__connect.errors.topic", Some(b"orders")),
            (b"__connect.errors.partition", Some(b"2")),
            (b"__connect.errors.offset", Some(b"17")),
            (b"__connect.errors.exception.message", Some(b"no such column")),
        ];
        let reason = Some("no such column".to_owned());
        let expected = Origin { topic: "orders".to_owned(), partition: Some(2), offset: Some(17), reason };
        assert_eq!(origin(headers.into_iter()), Some(expected));
        assert!(is_added(headers[1].0) && !is_added(headers[0].0));
    }

    #[test]
    fn headers_of_a_share_group() {
        let headers: [Header; 3] = [
            (b"__dlq.errors.topic", Some(b"jobs")),
            (b"__dlq.errors.offset", Some(b"17")),
            (b"__dlq.errors.message", Some(b"Offset rejected by client.")),
        ];
        let found = origin(headers.into_iter()).unwrap();
        assert_eq!((found.topic.as_str(), found.offset), ("jobs", Some(17)));
        assert!(is_of_queue(&headers) && original_headers(headers.into_iter()).is_empty());
    }

    #[test]
    fn headers_of_spring_after_two_failures() {
        let headers: [Header; 3] = [
            (b"kafka_dlt-original-topic", Some(b"orders")),
            (b"kafka_dlt-original-partition", Some(&[0, 0, 0, 3])),
            (b"kafka_dlt-original-topic", Some(b"orders-retry")),
        ];
        let found = origin(headers.into_iter()).unwrap();
        assert_eq!((found.topic.as_str(), found.partition, found.offset), ("orders-retry", Some(3), None));
    }

    #[test]
    fn records_without_an_origin() {
        let headers: [Header; 2] = [(b"__connect.errors.topic", None), (b"\xff", Some(b"x"))];
        assert_eq!(origin(headers.into_iter()), None);
    }

    #[test]
    fn names_of_dead_letter_queues() {
        for name in [
            "orders-dlq",
            "DLQ.orders",
            "orders.DLT",
            "orders-dead-letters",
            "orders_dead_letter",
            "deadletters",
        ] {
            assert!(is_for_dead_letters(name), "{name}");
        }
        for name in ["orders", "deadline-letters", "dlqs", "adlt"] {
            assert!(!is_for_dead_letters(name), "{name}");
        }
    }
}
