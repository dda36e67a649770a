//! The clock, for the parts of connectors that have sockets. All others get the time as an argument.

use std::time::{SystemTime, UNIX_EPOCH};

use super::Timestamp;

/// The current time.
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(i64::try_from(since.as_micros()).unwrap_or(i64::MAX))
}
