//! The names by which Avro, JSON Schema, Kafka Connect and Debezium say what a number or text means.

const MILLIS: i64 = 1_000_000;
const MICROS: i64 = 1000;

/// What a value means. A time is a number of steps of `unit` nanoseconds, or a text in ISO 8601.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Logical {
    /// A date; as a number, days since 1970.
    Date,
    /// A time of day.
    Time {
        /// Nanoseconds in a step.
        unit: i64,
    },
    /// A date and time on a clock of no zone.
    Timestamp {
        /// Nanoseconds in a step.
        unit: i64,
    },
    /// A point in time.
    Instant {
        /// Nanoseconds in a step.
        unit: i64,
    },
    /// A length of time; as a number, microseconds.
    Interval,
    /// A text that holds JSON.
    Json,
    /// A record of `scale` and `value`, the digits as bytes.
    VariableDecimal,
}

impl Logical {
    /// By Avro's `logicalType`, JSON Schema's `format`, or a name of Connect or Debezium without its package.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "date" | "Date" | "IsoDate" => Self::Date,
            "time-millis" | "Time" | "IsoTime" => Self::Time { unit: MILLIS },
            "time-micros" | "MicroTime" => Self::Time { unit: MICROS },
            "NanoTime" => Self::Time { unit: 1 },
            "local-timestamp-millis" | "Timestamp" | "IsoTimestamp" => Self::Timestamp { unit: MILLIS },
            "local-timestamp-micros" | "MicroTimestamp" => Self::Timestamp { unit: MICROS },
            "local-timestamp-nanos" | "NanoTimestamp" => Self::Timestamp { unit: 1 },
            "timestamp-millis" | "date-time" | "ZonedTimestamp" => Self::Instant { unit: MILLIS },
            "timestamp-micros" => Self::Instant { unit: MICROS },
            "timestamp-nanos" => Self::Instant { unit: 1 },
            "duration" | "Interval" | "MicroDuration" => Self::Interval,
            "Json" => Self::Json,
            "VariableScaleDecimal" => Self::VariableDecimal,
            _ => return None,
        })
    }

    /// The name of a schema without its package, if that is Connect's or Debezium's. Users may name their own types `Date`, too.
    pub fn short_name(name: &str) -> Option<&str> {
        let packages = ["org.apache.kafka.connect.data.", "io.debezium.time.", "io.debezium.data."];
        packages.into_iter().find_map(|package| name.strip_prefix(package))
    }

    /// The steps in a millisecond, for times that count steps.
    pub const fn steps_per_millisecond(self) -> Option<i64> {
        match self {
            Self::Time { unit } | Self::Timestamp { unit } | Self::Instant { unit } => Some(MILLIS / unit),
            Self::Date | Self::Interval | Self::Json | Self::VariableDecimal => None,
        }
    }
}
