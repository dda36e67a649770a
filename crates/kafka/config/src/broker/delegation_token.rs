//! Delegation tokens (KIP-48).

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Delegation tokens (KIP-48).
    pub struct DelegationTokenConfig {
        /// The secret from which delegation tokens are derived, which must be the same on all nodes. If it is
        /// not set, delegation tokens are disabled.
        delegation_token_secret_key: Option<Secret> =
            Key::optional(Type::Password, "delegation.token.secret.key"),

        /// Maximum lifetime of a delegation token in milliseconds. After this time, the token cannot be
        /// renewed.
        delegation_token_max_lifetime_ms: i64 = Key::long("delegation.token.max.lifetime.ms", 604_800_000)
            .at_least(1),

        /// Time in milliseconds after which a delegation token expires unless it is renewed.
        delegation_token_expiry_time_ms: i64 = Key::long("delegation.token.expiry.time.ms", 86_400_000)
            .at_least(1),

        /// Interval in milliseconds between checks for expired delegation tokens.
        delegation_token_expiry_check_interval_ms: i64 =
            Key::long("delegation.token.expiry.check.interval.ms", 3_600_000)
            .at_least(1)
            .low(),
    }
}
