//! JKS, Java's own format of key stores. `keytool` wrote it until Java 9 and still reads it.

use rustls::pki_types::CertificateDer;
use sha1::{Digest, Sha1};

use crate::der;
use crate::keys::{Entries, KeyPair};

const MAGIC: &[u8] = &[0xfe, 0xed, 0xfe, 0xed];
/// A similar format with other ciphers, which is rare.
const JCEKS_MAGIC: &[u8] = &[0xce, 0xce, 0xce, 0xce];

const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

/// Text that is hashed with the password for the store's digest.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const DIGEST_BYTES: usize = 20;

/// Whether the bytes are a JKS key store.
pub(crate) fn is_jks(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC) || bytes.starts_with(JCEKS_MAGIC)
}

/// Reads a store. Without a password, as in Java, its digest is not checked, and private keys are left out.
pub(crate) fn read(
    bytes: &[u8],
    store_password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Entries, String> {
    if bytes.starts_with(JCEKS_MAGIC) {
        return Err(
            "is a JCEKS store, which is not supported; convert it with `keytool -importkeystore -deststoretype PKCS12`"
                .to_owned(),
        );
    }
    let end = bytes.len().checked_sub(DIGEST_BYTES).ok_or_else(cut_off)?;
    let (content, digest) = bytes.split_at(end);
    if let Some(password) = store_password {
        let found =
            Sha1::new().chain_update(utf16(password)).chain_update(WHITENER).chain_update(content).finalize();
        if found[..] != *digest {
            return Err("the password is wrong, or the store is damaged".to_owned());
        }
    }
    let mut reader = Reader { rest: &content[MAGIC.len()..] };
    let version = reader.number()?;
    let count = reader.number()?;
    let mut entries = Entries::default();
    for _ in 0..count {
        let kind = reader.number()?;
        let _alias = reader.text()?;
        let _created = reader.take(8)?;
        match kind {
            PRIVATE_KEY => {
                let protected = reader.block()?;
                let certificates = reader.number()?;
                let mut chain = Vec::new();
                for _ in 0..certificates {
                    chain.push(reader.certificate(version)?);
                }
                // If a store with keys is used as a trust store, Java trusts the keys' own certificates.
                entries.trusted.extend(chain.first().cloned());
                if let Some(password) = key_password.filter(|_| entries.pair.is_none()) {
                    entries.pair = Some(KeyPair::of_pkcs8(open_key(protected, password)?, chain));
                }
            }
            TRUSTED_CERTIFICATE => entries.trusted.push(reader.certificate(version)?),
            kind => return Err(format!("has an entry of unknown kind {kind}")),
        }
    }
    Ok(entries)
}

fn cut_off() -> String {
    "is cut off".to_owned()
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

/// Decrypts a key. It was XORed with a sequence of digests, each of the password and the previous digest.
fn open_key(protected: &[u8], password: &str) -> Result<Vec<u8>, String> {
    let encrypted = der::encrypted_key(protected).ok_or_else(|| "its key is damaged".to_owned())?;
    let parts =
        encrypted.len().checked_sub(2 * DIGEST_BYTES).ok_or_else(|| "its key is damaged".to_owned())?;
    let (salt, rest) = encrypted.split_at(DIGEST_BYTES);
    let (covered, check) = rest.split_at(parts);
    let password = utf16(password);
    let digest_of = |bytes: &[u8]| Sha1::new().chain_update(&password).chain_update(bytes).finalize();
    let mut key = covered.to_vec();
    let mut digest = digest_of(salt);
    for block in key.chunks_mut(DIGEST_BYTES) {
        block.iter_mut().zip(&digest).for_each(|(byte, mask)| *byte ^= mask);
        digest = digest_of(&digest);
    }
    if digest_of(&key)[..] != *check {
        return Err("the key's password (ssl.key.password) is wrong".to_owned());
    }
    Ok(key)
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], String> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or_else(cut_off)?;
        self.rest = rest;
        Ok(taken)
    }

    fn number(&mut self) -> Result<u32, String> {
        let bytes = self.take(4)?;
        Ok(bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte)))
    }

    fn text(&mut self) -> Result<&'a [u8], String> {
        let len = self.take(2)?;
        self.take(usize::from(u16::from_be_bytes([len[0], len[1]])))
    }

    fn block(&mut self) -> Result<&'a [u8], String> {
        let len = self.number()?;
        self.take(len as usize)
    }

    fn certificate(&mut self, version: u32) -> Result<CertificateDer<'static>, String> {
        if version > 1 {
            self.text()?;
        }
        Ok(CertificateDer::from(self.block()?.to_vec()))
    }
}
