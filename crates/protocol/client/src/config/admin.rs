//! Keys of the admin client.

use super::key::Key;

/// Keys that only the admin client has, and common keys with another default.
pub(crate) const KEYS: &[Key] = &[
    Key::list("bootstrap.controllers", ""),
    Key::long("connections.max.idle.ms", "300000"),
    Key::int("default.api.timeout.ms", "60000").at_least(0),
    Key::int("retries", "2147483647").at_least(0),
];
