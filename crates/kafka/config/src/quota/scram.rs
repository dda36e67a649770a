//! SCRAM credentials of a user, stored with the quotas.

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// SCRAM credentials of a user, stored with the quotas.
    pub struct ScramConfig {
        /// The user's credential for the SASL mechanism SCRAM-SHA-256.
        scram_sha_256: Option<String> = Key::optional(Type::String, "SCRAM-SHA-256"),

        /// The user's credential for the SASL mechanism SCRAM-SHA-512.
        scram_sha_512: Option<String> = Key::optional(Type::String, "SCRAM-SHA-512"),
    }
}
