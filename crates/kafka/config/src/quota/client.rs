//! Quotas of users and client ids.

use crate::key::Key;
use crate::section::section;

section! {
    /// Quotas of users and client ids.
    pub struct ClientQuotaConfig {
        /// The rate, in bytes per second, at which a client can produce before the broker throttles it.
        producer_byte_rate: i64 = Key::long("producer_byte_rate", i64::MAX),

        /// The rate, in bytes per second, at which a client can fetch before the broker throttles it.
        consumer_byte_rate: i64 = Key::long("consumer_byte_rate", i64::MAX),

        /// The percentage of one thread's time that a client's requests can use before the broker throttles the
        /// client.
        request_percentage: f64 = Key::double("request_percentage", i32::MAX as f64),

        /// The number of partitions per second that a client can create or delete before its requests are
        /// throttled (KIP-599).
        controller_mutation_rate: f64 = Key::double("controller_mutation_rate", i32::MAX as f64),
    }
}
