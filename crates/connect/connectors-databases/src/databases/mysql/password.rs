//! Proofs that we know a password. The server's salt makes each of them new.

use aws_lc_rs::rsa::{OAEP_SHA1_MGF1SHA1, OaepPublicEncryptingKey, PublicEncryptingKey};
use ed25519_dalek::VerifyingKey;
use ed25519_dalek::hazmat::{ExpandedSecretKey, raw_sign};
use ottla_tls::rustls::pki_types::SubjectPublicKeyInfoDer;
use ottla_tls::rustls::pki_types::pem::PemObject;
use sha1::Sha1;
use sha2::{Digest, Sha256, Sha512};

/// A way to log in, as the server names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Native,
    CachingSha2,
    Ed25519,
}

const METHODS: [(&str, Method); 3] = [
    ("mysql_native_password", Method::Native),
    ("caching_sha2_password", Method::CachingSha2),
    ("client_ed25519", Method::Ed25519),
];

impl Method {
    pub(super) fn named(name: &str) -> Option<Self> {
        METHODS.iter().find(|(known, _)| *known == name).map(|(_, method)| *method)
    }

    pub(super) fn name(self) -> &'static str {
        METHODS.iter().find(|(_, method)| *method == self).map_or("", |(name, _)| name)
    }

    /// What proves the password; empty for users without one.
    pub(super) fn proof(self, password: &str, salt: &[u8]) -> Vec<u8> {
        let password = password.as_bytes();
        match self {
            Self::Ed25519 => signature(password, salt),
            _ if password.is_empty() => Vec::new(),
            Self::Native => {
                let once = Sha1::digest(password);
                let twice = Sha1::digest(once);
                mixed(&once, &Sha1::digest([salt, &twice].concat()))
            }
            Self::CachingSha2 => {
                let once = Sha256::digest(password);
                let twice = Sha256::digest(once);
                mixed(&once, &Sha256::digest([&*twice, salt].concat()))
            }
        }
    }
}

/// The password for a server that wants it as it is, encrypted with the server's own key in PEM.
pub(super) fn encrypted(password: &str, salt: &[u8], key: &[u8]) -> Option<Vec<u8>> {
    let password = [password.as_bytes(), &[0]].concat();
    let salt = salt.iter().cycle().take(password.len()).copied().collect::<Vec<_>>();
    let key = SubjectPublicKeyInfoDer::from_pem_slice(key).ok()?;
    let key = OaepPublicEncryptingKey::new(PublicEncryptingKey::from_der(&key).ok()?).ok()?;
    let mut secret = vec![0; key.ciphertext_size()];
    let length = key.encrypt(&OAEP_SHA1_MGF1SHA1, &mixed(&password, &salt), &mut secret, None).ok()?.len();
    secret.truncate(length);
    Some(secret)
}

/// MariaDB takes the hash of the password for an expanded key, whatever the password's length.
fn signature(password: &[u8], salt: &[u8]) -> Vec<u8> {
    let key = ExpandedSecretKey::from_bytes(&Sha512::digest(password).into());
    raw_sign::<Sha512>(&key, salt, &VerifyingKey::from(&key)).to_bytes().to_vec()
}

fn mixed(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For the password `secret`.
    const PROOFS: [(Method, &str); 3] = [
        (Method::Native, "8817c50fa779daef010ee7577825b0847df9842e"),
        (Method::CachingSha2, "c76e2898612a4cf042c77fa8c4702c4c64c0c2c557c53c4d75595aaa6abae809"),
        (
            Method::Ed25519,
            "02aa00f98a3a714b78102d6721f0f70d1251563f6d9039331033762a6315c097\
             1b0748ea34233e2f326abd09bf7c380e679e9c3f5e67020e11993d0b16a0cd0f",
        ),
    ];

    #[test]
    fn proofs_are_those_of_the_servers_clients() {
        let salt = b"abcdefghijklmnopqrst";
        for (method, expected) in PROOFS {
            assert_eq!(hex::encode(method.proof("secret", salt)), expected, "{method:?}");
        }
        assert_eq!(Method::Native.proof("", salt), [0; 0]);
    }
}
