//! What rustls asks during a handshake, answered from the newest stores.

use std::sync::{Arc, OnceLock};

use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert, StoresServerSessions};
use rustls::sign::CertifiedKey;
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::renewal::Renewed;

/// What a server reads from its stores.
pub(crate) struct ServerStores {
    pub(crate) key: Arc<CertifiedKey>,
    pub(crate) verifier: Arc<dyn ClientCertVerifier>,
    /// New with each reading, so that a client that is no longer trusted cannot resume a session.
    pub(crate) sessions: Arc<dyn StoresServerSessions>,
}

/// What a client reads from its stores.
pub(crate) struct ClientStores {
    pub(crate) key: Option<Arc<CertifiedKey>>,
    pub(crate) verifier: Arc<dyn ServerCertVerifier>,
}

/// Checks clients by the newest trust store.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) stores: Arc<Renewed<ServerStores>>,
    pub(crate) hints: Hints,
}

/// Each list of authorities that the server has named to clients. rustls borrows a list from the verifier, so none can be dropped.
#[derive(Debug, Default)]
pub(crate) struct Hints {
    names: Vec<DistinguishedName>,
    next: OnceLock<Box<Hints>>,
}

impl Hints {
    fn keep(&self, names: &[DistinguishedName]) -> &[DistinguishedName] {
        let mut hints = self;
        while !hints.names.iter().map(AsRef::<[u8]>::as_ref).eq(names.iter().map(AsRef::<[u8]>::as_ref)) {
            hints =
                hints.next.get_or_init(|| Box::new(Self { names: names.to_vec(), next: OnceLock::new() }));
        }
        &hints.names
    }
}

impl ResolvesServerCert for Renewed<ServerStores> {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current().key))
    }
}

impl StoresServerSessions for Renewed<ServerStores> {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        self.current().sessions.put(key, value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.current().sessions.get(key)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.current().sessions.take(key)
    }

    fn can_cache(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        self.stores.current().verifier.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.stores.current().verifier.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.hints.keep(self.stores.current().verifier.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.stores.current().verifier.verify_client_cert(certificate, intermediates, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.stores.current().verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.stores.current().verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.stores.current().verifier.supported_verify_schemes()
    }
}

impl ResolvesClientCert for Renewed<ClientStores> {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.current().key.clone()
    }

    fn has_certs(&self) -> bool {
        self.current().key.is_some()
    }
}

impl ServerCertVerifier for Renewed<ClientStores> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.current().verifier.verify_server_cert(certificate, intermediates, host, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().verifier.supported_verify_schemes()
    }
}
