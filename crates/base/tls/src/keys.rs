//! The content of a store in any format.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};

use crate::error::TlsError;
use crate::path::read_old;

/// A private key with its certificate chain, its own certificate first.
#[derive(Debug)]
pub struct KeyPair {
    /// The certificates; each is signed by the next one.
    pub chain: Vec<CertificateDer<'static>>,
    /// The key.
    pub key: PrivateKeyDer<'static>,
}

impl KeyPair {
    pub(crate) fn of_pkcs8(key: Vec<u8>, chain: Vec<CertificateDer<'static>>) -> Self {
        Self { chain, key: PrivatePkcs8KeyDer::from(key).into() }
    }

    /// The pair as it is presented to peers. Checks that key and certificate belong together.
    pub(crate) fn presented(self, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, TlsError> {
        let certified = self.certified(provider).map_err(|error| match error {
            Error::InconsistentKeys(_) => TlsError::Settings(
                "the private key does not belong to the first certificate of its chain".to_owned(),
            ),
            error => TlsError::Rustls(error.to_string()),
        })?;
        Ok(Arc::new(certified))
    }

    fn certified(self, provider: &CryptoProvider) -> Result<CertifiedKey, Error> {
        let own = self.chain.first().ok_or(Error::NoCertificatesPresented)?;
        // rustls compares the keys, too, but refuses to read certificates of old versions.
        let Some(old) = read_old(own)? else {
            return CertifiedKey::from_der(self.chain, self.key, provider);
        };
        let key = provider.key_provider.load_private_key(self.key)?;
        if key.public_key().is_some_and(|public| public.as_ref() != old.tbs_certificate.subject_pki.raw) {
            return Err(InconsistentKeys::KeyMismatch.into());
        }
        Ok(CertifiedKey::new(self.chain, key))
    }
}

impl Clone for KeyPair {
    fn clone(&self) -> Self {
        Self { chain: self.chain.clone(), key: self.key.clone_key() }
    }
}

/// The content of a store.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    /// The first private key with its certificates.
    pub(crate) pair: Option<KeyPair>,
    /// The trusted certificates.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}
