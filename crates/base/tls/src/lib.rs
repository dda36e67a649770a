//! TLS settings from Kafka's `ssl.*` keys.
//!
//! `ssl.keystore.*` and `ssl.truststore.*` name files in three formats: PEM, PKCS#12 and Java's JKS. The crate reads
//! them and creates the settings of rustls for servers and clients. As in Java, a certificate in the trust store is
//! trusted even if it is no authority's, and certificates may have version 1. The crate never opens a connection. Start
//! with [`TlsSettings`].
//!
//! Servers and clients read changed files by themselves. A [`StoreWatch`] tells when the certificates in use expire.

mod any_certificate;
mod der;
mod error;
mod expiry;
mod handshake;
mod jks;
mod keys;
mod own_certificate;
mod path;
mod pem;
mod pkcs12;
mod renewal;
mod settings;
mod signature;
mod subject;
mod trust;

pub use error::TlsError;
pub use expiry::Expiry;
pub use keys::KeyPair;
pub use renewal::{StoreStatus, StoreWatch};
pub use rustls;
pub use settings::{ClientAuth, PemFiles, TlsSettings};
pub use subject::distinguished_name;
