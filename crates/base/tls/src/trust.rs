//! Checks of certificates: those of webpki, extended by Java's rules.
//!
//! Java trusts every certificate that is in the trust store, even one of an authority, as created by `openssl req
//! -x509`. It accepts certificates of version 1. And if a certificate has no host names, its common name counts.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::prelude::{ExtendedKeyUsage, FromDer, X509Certificate};

use crate::path::{PathRules, check_validity, limit_names, read_old};
use crate::signature::{verify_tls12_signature, verify_tls13_signature};
use crate::subject::host_in_common_name;

/// The trusted certificates, for checks that webpki does not make.
#[derive(Debug)]
pub(crate) struct TrustStore {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// Checks the certificates of servers.
#[derive(Debug)]
pub(crate) struct ServerTrust {
    pub(crate) webpki: Arc<dyn ServerCertVerifier>,
    pub(crate) store: TrustStore,
    /// Whether the certificate must have the requested host name.
    pub(crate) checks_host: bool,
}

/// Checks the certificates of clients.
#[derive(Debug)]
pub(crate) struct ClientTrust {
    pub(crate) webpki: Arc<dyn ClientCertVerifier>,
    pub(crate) store: TrustStore,
}

impl TrustStore {
    /// Whether the certificate itself is in the trust store.
    fn has(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<bool, Error> {
        if !self.certificates.contains(certificate) {
            return Ok(false);
        }
        let (_, read) = X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
        check_validity(&read, now)?;
        Ok(true)
    }

    /// Checks a certificate that webpki refuses because of its version.
    fn check_old(
        &self,
        certificate: &X509Certificate<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: fn(&ExtendedKeyUsage<'_>) -> bool,
        now: UnixTime,
    ) -> Result<(), Error> {
        let rules = PathRules { trusted: &self.certificates, algorithms: &self.algorithms, usage, now };
        Ok(rules.check(certificate, intermediates)?)
    }
}

impl ServerTrust {
    /// Whether the host is the certificate's common name, if it has no host names.
    fn is_common_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
        let ServerName::DnsName(host) = host else { return false };
        let Some(name) = host_in_common_name(certificate) else { return false };
        let (host, name) = (host.as_ref().to_ascii_lowercase(), name.to_ascii_lowercase());
        match name.strip_prefix("*.") {
            Some(domain) => {
                host.split_once('.').is_some_and(|(_, behind)| behind == domain && !domain.is_empty())
            }
            None => host == name,
        }
    }

    /// Checks that one of the certificate's host names is this host.
    fn check_host(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
        if read_old(certificate)?.is_some() {
            let presented = host_in_common_name(certificate).into_iter().collect();
            let expected = host.to_owned();
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        let parsed = rustls::server::ParsedCertificate::try_from(certificate)?;
        rustls::client::verify_server_name(&parsed, host)
    }
}

impl ServerCertVerifier for ServerTrust {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_trusted = self.store.has(certificate, now)?;
        let judged = if is_trusted {
            Self::check_host(certificate, host).map(|()| ServerCertVerified::assertion())
        } else if let Some(old) = read_old(certificate)? {
            self.store.check_old(&old, intermediates, |usage| usage.any || usage.server_auth, now)?;
            Self::check_host(certificate, host).map(|()| ServerCertVerified::assertion())
        } else {
            self.webpki.verify_server_cert(certificate, intermediates, host, ocsp, now)
        };
        match judged {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_host
                || Self::is_common_name(certificate, host) && (is_trusted || !limit_names(intermediates)) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            judged => judged,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.store.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.store.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

impl ClientCertVerifier for ClientTrust {
    fn offer_client_auth(&self) -> bool {
        self.webpki.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.webpki.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.store.has(certificate, now)? {
            return Ok(ClientCertVerified::assertion());
        }
        let Some(old) = read_old(certificate)? else {
            return self.webpki.verify_client_cert(certificate, intermediates, now);
        };
        self.store.check_old(&old, intermediates, |usage| usage.any || usage.client_auth, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.store.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.store.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}
