//! Delegation tokens, with which other processes log in as the token's owner (KIP-48).

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::{ScramMechanism, Secret};

/// The HMAC of a delegation token. All nodes derive it from the token's id and `delegation.token.secret.key`.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenHmac(Vec<u8>);

impl TokenHmac {
    /// The HMAC of the token with this id.
    pub fn new(secret_key: &Secret, id: &str) -> Self {
        Self(ScramMechanism::Sha512.hmac(secret_key.expose().as_bytes(), id.as_bytes()))
    }

    /// The bytes in a CreateDelegationToken response.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The password for SCRAM.
    pub fn to_password(&self) -> Secret {
        BASE64_STANDARD.encode(&self.0).into()
    }
}

impl fmt::Debug for TokenHmac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second example of RFC 4231, an HMAC-SHA-512 of a text.
    #[test]
    fn token_secret_is_the_hmac_of_its_id() {
        let hmac = TokenHmac::new(&"Jefe".into(), "what do ya want for nothing?");
        assert_eq!(hmac.as_bytes()[..4], [0x16, 0x4b, 0x7a, 0x7b]);
        assert_eq!(hmac.as_bytes().len(), 64);
        assert!(hmac.to_password().expose().starts_with("Fkt6e/"));
        assert_eq!(format!("{hmac:?}"), "[hidden]");
    }
}
