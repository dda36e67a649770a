//! Keys that are derived from passwords (RFC 5802, section 3).

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};

use crate::ScramMechanism;
use crate::secret::equal;

/// What a server stores for a password. It can check a client's proof with it, but cannot log in.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// Random bytes that are hashed with the password.
    pub salt: Vec<u8>,
    /// The key that checks a client's proof.
    pub stored_key: Vec<u8>,
    /// The key with which the server signs.
    pub server_key: Vec<u8>,
    /// Number of hash rounds.
    pub iterations: i32,
}

impl ScramCredential {
    /// The credential for a password. As in Kafka, the password is not normalised.
    ///
    /// # Panics
    /// If the number of hash rounds is not positive.
    pub fn from_password(mechanism: ScramMechanism, password: &str, salt: Vec<u8>, iterations: i32) -> Self {
        let salted = mechanism.salted_password(password, &salt, iterations);
        Self::from_salted_password(mechanism, &salted, salt, iterations)
    }

    /// The credential for a salted password, as in AlterUserScramCredentials.
    pub fn from_salted_password(
        mechanism: ScramMechanism,
        salted_password: &[u8],
        salt: Vec<u8>,
        iterations: i32,
    ) -> Self {
        let client_key = mechanism.hmac(salted_password, b"Client Key");
        Self {
            salt,
            stored_key: mechanism.hash(&client_key),
            server_key: mechanism.hmac(salted_password, b"Server Key"),
            iterations,
        }
    }

    /// Whether a client with this proof knows the password.
    pub(crate) fn accepts(&self, mechanism: ScramMechanism, proof: &[u8], signed: &str) -> bool {
        let signature = mechanism.hmac(&self.stored_key, signed.as_bytes());
        proof.len() == signature.len()
            && equal(&mechanism.hash(&exclusive_or(proof, &signature)), &self.stored_key)
    }
}

/// Without the keys.
impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// The functions that RFC 5802 calls Hi, HMAC and H.
impl ScramMechanism {
    /// Hashes a password with a salt, as for AlterUserScramCredentials.
    ///
    /// # Panics
    /// If the number of hash rounds is not positive.
    pub fn salted_password(self, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
        assert!(iterations > 0, "a password is hashed at least once");
        let (password, iterations) = (password.as_bytes(), iterations.unsigned_abs());
        match self {
            Self::Sha256 => pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, iterations).to_vec(),
            Self::Sha512 => pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, iterations).to_vec(),
        }
    }

    pub(crate) fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        const ANY_KEY: &str = "HMAC takes keys of any length";
        match self {
            Self::Sha256 => {
                let mut mac = Hmac::<Sha256>::new_from_slice(key).expect(ANY_KEY);
                mac.update(message);
                mac.finalize().into_bytes().to_vec()
            }
            Self::Sha512 => {
                let mut mac = Hmac::<Sha512>::new_from_slice(key).expect(ANY_KEY);
                mac.update(message);
                mac.finalize().into_bytes().to_vec()
            }
        }
    }

    pub(crate) fn hash(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => Sha256::digest(bytes).to_vec(),
            Self::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }
}

pub(crate) fn exclusive_or(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;

    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn keys_match_the_rfcs_example() {
        let salt = BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let credential = ScramCredential::from_password(ScramMechanism::Sha256, "pencil", salt, 4096);
        let stored_key = BASE64_STANDARD.encode(&credential.stored_key);
        assert_eq!(stored_key, "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=");
        let server_key = BASE64_STANDARD.encode(&credential.server_key);
        assert_eq!(server_key, "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=");
    }

    #[test]
    fn salted_password_gives_the_same_credential() {
        for mechanism in ScramMechanism::ALL {
            let salted = mechanism.salted_password("pencil", b"salt", 4096);
            assert_eq!(
                ScramCredential::from_salted_password(mechanism, &salted, b"salt".to_vec(), 4096),
                ScramCredential::from_password(mechanism, "pencil", b"salt".to_vec(), 4096),
            );
        }
    }

    #[test]
    fn debug_output_hides_the_keys() {
        let credential = ScramCredential::from_password(ScramMechanism::Sha256, "pencil", vec![1], 4096);
        assert_eq!(format!("{credential:?}"), "ScramCredential { iterations: 4096, .. }");
    }
}
