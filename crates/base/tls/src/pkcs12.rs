//! PKCS#12, the format that `keytool` writes today, and `openssl pkcs12`.

use p12_keystore::error::Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::CertificateDer;

use crate::keys::{Entries, KeyPair};

/// Reads a store. Its keys have the same password.
pub(crate) fn read(bytes: &[u8], password: &str) -> Result<Entries, String> {
    let store =
        KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Strict).map_err(|error| match error {
            Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) => {
                "the password is wrong, or the store is damaged".to_owned()
            }
            error => format!("is not a readable PKCS#12 store: {error}"),
        })?;
    let mut entries = Entries::default();
    for (_, entry) in store.entries() {
        match entry {
            KeyStoreEntry::PrivateKeyChain(found) => {
                let chain: Vec<_> =
                    found.certs().iter().map(|found| CertificateDer::from(found.as_der().to_vec())).collect();
                // If a store with keys is used as a trust store, Java trusts the keys' own certificates.
                entries.trusted.extend(chain.first().cloned());
                if entries.pair.is_none() {
                    entries.pair = Some(KeyPair::of_pkcs8(found.key().as_der().to_vec(), chain));
                }
            }
            KeyStoreEntry::Certificate(found) => {
                entries.trusted.push(CertificateDer::from(found.as_der().to_vec()));
            }
            KeyStoreEntry::Secret(_) => {}
        }
    }
    Ok(entries)
}
