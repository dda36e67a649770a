//! Public keys for the signatures of tokens, in the format of RFC 7517.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ECDSA_P521_SHA512_FIXED, EcdsaVerificationAlgorithm,
    RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512,
    RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RsaParameters,
    RsaPublicKeyComponents, UnparsedPublicKey,
};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ottla_security::TokenSignature;
use serde_json::Value;

/// Public keys of an identity provider.
#[derive(Debug, Default)]
pub(super) struct KeySet(Vec<PublicKey>);

#[derive(Debug)]
struct PublicKey {
    id: Option<String>,
    /// The only algorithm that it may be used with, if it names one.
    algorithm: Option<String>,
    numbers: KeyNumbers,
}

#[derive(Debug)]
enum KeyNumbers {
    Rsa {
        n: Vec<u8>,
        e: Vec<u8>,
    },
    /// An uncompressed point of a curve: the byte 4, then x and y.
    Ec {
        curve: String,
        point: Vec<u8>,
    },
}

/// The result of checking a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Genuine,
    Forged,
    /// No key fits: the provider may have a new one.
    UnknownKey,
}

impl KeySet {
    /// Parses the keys of a provider. Skips unsupported types.
    ///
    /// # Errors
    ///
    /// The JSON is invalid or has no supported key.
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        let published: Value = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let keys = published
            .get("keys")
            .and_then(Value::as_array)
            .ok_or("the JWKS document does not have a \"keys\" array")?;
        let keys: Vec<PublicKey> = keys.iter().filter_map(PublicKey::read).collect();
        if keys.is_empty() {
            return Err("the JWKS document has no RSA or EC key".to_owned());
        }
        Ok(Self(keys))
    }

    /// Checks a signature with all keys that match its key id and algorithm.
    pub(super) fn check(&self, signature: TokenSignature<'_>) -> Verdict {
        let mut verdict = Verdict::UnknownKey;
        for key in self.0.iter().filter(|key| key.matches(signature)) {
            match key.numbers.check(signature) {
                Some(true) => return Verdict::Genuine,
                Some(false) => verdict = Verdict::Forged,
                None => {}
            }
        }
        verdict
    }
}

impl PublicKey {
    fn read(key: &Value) -> Option<Self> {
        let text = |name: &str| key.get(name)?.as_str();
        let number = |name: &str| BASE64_URL_SAFE_NO_PAD.decode(text(name)?.trim_end_matches('=')).ok();
        if text("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let numbers = match text("kty")? {
            "RSA" => KeyNumbers::Rsa { n: number("n")?, e: number("e")? },
            "EC" => {
                let point = [vec![4], number("x")?, number("y")?].concat();
                KeyNumbers::Ec { curve: text("crv")?.to_owned(), point }
            }
            _ => return None,
        };
        Some(Self { id: text("kid").map(str::to_owned), algorithm: text("alg").map(str::to_owned), numbers })
    }

    fn matches(&self, signature: TokenSignature<'_>) -> bool {
        let id_matches = signature.key_id.is_none() || self.id.as_deref() == signature.key_id;
        id_matches && self.algorithm.as_deref().is_none_or(|algorithm| algorithm == signature.algorithm)
    }
}

impl KeyNumbers {
    /// None if the algorithm needs another type of key.
    fn check(&self, signature: TokenSignature<'_>) -> Option<bool> {
        let TokenSignature { algorithm, message, signature, .. } = signature;
        let checked = match self {
            Self::Rsa { n, e } => {
                RsaPublicKeyComponents { n, e }.verify(rsa(algorithm)?, message, signature).is_ok()
            }
            Self::Ec { curve, point } => {
                UnparsedPublicKey::new(ecdsa(algorithm, curve)?, point).verify(message, signature).is_ok()
            }
        };
        Some(checked)
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        "RS256" => &RSA_PKCS1_2048_8192_SHA256,
        "RS384" => &RSA_PKCS1_2048_8192_SHA384,
        "RS512" => &RSA_PKCS1_2048_8192_SHA512,
        "PS256" => &RSA_PSS_2048_8192_SHA256,
        "PS384" => &RSA_PSS_2048_8192_SHA384,
        "PS512" => &RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

fn ecdsa(algorithm: &str, curve: &str) -> Option<&'static EcdsaVerificationAlgorithm> {
    Some(match (algorithm, curve) {
        ("ES256", "P-256") => &ECDSA_P256_SHA256_FIXED,
        ("ES384", "P-384") => &ECDSA_P384_SHA384_FIXED,
        ("ES512", "P-521") => &ECDSA_P521_SHA512_FIXED,
        _ => return None,
    })
}

/// Whether one of the keys in a provider's JSON has made this signature.
pub fn is_signed_by(keys: &[u8], signature: TokenSignature<'_>) -> bool {
    KeySet::parse(keys).is_ok_and(|keys| keys.check(signature) == Verdict::Genuine)
}

#[cfg(test)]
pub(super) mod tests {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};

    use super::*;

    /// An identity provider with one key.
    pub(in crate::security) struct Provider {
        pair: EcdsaKeyPair,
        key_id: &'static str,
    }

    impl Provider {
        pub(in crate::security) fn new(key_id: &'static str) -> Self {
            Self { pair: EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap(), key_id }
        }

        /// Its keys as JSON.
        pub(in crate::security) fn keys(&self) -> String {
            let point = self.pair.public_key().as_ref();
            let [x, y] = [&point[1..33], &point[33..]].map(|number| BASE64_URL_SAFE_NO_PAD.encode(number));
            let key_id = self.key_id;
            format!(r#"{{"keys":[{{"kty":"EC","crv":"P-256","kid":"{key_id}","x":"{x}","y":"{y}"}}]}}"#)
        }

        /// A token with these claims.
        pub(in crate::security) fn token(&self, claims: &str) -> String {
            let header = format!(r#"{{"alg":"ES256","kid":"{}"}}"#, self.key_id);
            let [header, claims] = [&header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part));
            let signed = format!("{header}.{claims}");
            let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
            format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
        }
    }

    #[test]
    fn signatures_are_checked_with_the_named_key() {
        let (provider, other) = (Provider::new("a"), Provider::new("a"));
        let keys = KeySet::parse(provider.keys().as_bytes()).unwrap();
        let verdict = |provider: &Provider, key_id| {
            let token = provider.token("{}");
            let (message, signature) = token.rsplit_once('.').unwrap();
            let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).unwrap();
            let message = message.as_bytes();
            keys.check(TokenSignature { algorithm: "ES256", key_id, message, signature: &signature })
        };
        assert_eq!(verdict(&provider, Some("a")), Verdict::Genuine);
        assert_eq!(verdict(&provider, None), Verdict::Genuine);
        assert_eq!(verdict(&other, Some("a")), Verdict::Forged);
        assert_eq!(verdict(&provider, Some("b")), Verdict::UnknownKey);
    }

    #[test]
    fn json_without_keys_is_refused() {
        assert!(KeySet::parse(b"<html>").is_err());
        assert!(KeySet::parse(b"{}").unwrap_err().contains("\"keys\""));
        assert!(KeySet::parse(br#"{"keys":[{"kty":"oct","k":"AA"}]}"#).unwrap_err().contains("RSA"));
    }
}
