//! Quotas of users and client ids.

use crate::key::Key;
use crate::section::section;

section! {
    /// Quotas of users and client ids.
    pub struct ClientQuotaConfig without_effect {
        /// Maximum bytes per second that may be produced before the client is throttled.
        producer_byte_rate: i64 = Key::long("producer_byte_rate", i64::MAX),

        /// Maximum bytes per second that may be fetched before the client is throttled.
        consumer_byte_rate: i64 = Key::long("consumer_byte_rate", i64::MAX),

        /// Maximum share of one thread's time that requests may take before the client is throttled, in percent.
        request_percentage: f64 = Key::double("request_percentage", i32::MAX as f64),

        /// Maximum partitions per second that may be created or deleted before requests are throttled (KIP-599).
        controller_mutation_rate: f64 = Key::double("controller_mutation_rate", i32::MAX as f64),
    }
}
