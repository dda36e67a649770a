//! What webhooks, the REST proxy and MQTT share.

pub(crate) mod bodies;
pub(crate) mod clients;
pub mod fanout;
pub(crate) mod log_limit;
pub(crate) mod passwords;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::rand;

/// On a busy machine, Kafka's clients come first: strangers may flood the listeners here.
pub(crate) const NICENESS: i32 = 10;

/// How long reports may take when the server stops.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// So many random bytes as hexadecimal digits.
pub(crate) fn random_text<const N: usize>() -> String {
    let mut bytes = [0; N];
    // It fails only if the operating system has no random numbers, and then TLS does not work either.
    let _ = rand::fill(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Wall-clock time in milliseconds from 1970.
pub(crate) fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}
