//! Signatures of authorities and handshakes, also with keys of certificates that webpki refuses because of their version.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, DigitallySignedStruct, Error};
use x509_parser::prelude::X509Certificate;

use crate::der;
use crate::path::read_old;

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// A public key, as in the field `SubjectPublicKeyInfo` of a certificate.
struct PublicKey<'a> {
    algorithm: &'a [u8],
    key: &'a [u8],
}

impl<'a> PublicKey<'a> {
    fn of(certificate: &X509Certificate<'a>) -> Result<Self, CertificateError> {
        Self::read(certificate.tbs_certificate.subject_pki.raw).ok_or(CertificateError::BadEncoding)
    }

    fn read(info: &'a [u8]) -> Option<Self> {
        let (content, _) = der::sequence(info)?;
        let (algorithm, rest) = der::sequence(content)?;
        Some(Self { algorithm, key: der::bit_string(rest)? })
    }

    /// Checks a signature. Of several algorithms, only those for this kind of key count.
    fn verify(
        &self,
        algorithms: impl Iterator<Item = Algorithm>,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), CertificateError> {
        let mut failure = CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id: Vec::new(),
            public_key_algorithm_id: self.algorithm.to_vec(),
        };
        for algorithm in algorithms.filter(|known| known.public_key_alg_id().as_ref() == self.algorithm) {
            match algorithm.verify_signature(self.key, message, signature) {
                Ok(()) => return Ok(()),
                Err(_) => failure = CertificateError::BadSignature,
            }
        }
        Err(failure)
    }
}

/// The algorithm and the signature that follow the signed part of a certificate.
fn seal<'a>(certificate: &X509Certificate<'a>) -> Option<(&'a [u8], &'a [u8])> {
    let (content, _) = der::sequence(certificate.as_raw())?;
    let (_, behind) = der::sequence(content)?;
    let (algorithm, rest) = der::sequence(behind)?;
    Some((algorithm, der::bit_string(rest)?))
}

/// Checks that the issuer has signed the certificate, with an algorithm that webpki accepts, too.
pub(crate) fn check_issuer(
    certificate: &X509Certificate<'_>,
    issuer: &X509Certificate<'_>,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), CertificateError> {
    let signed = &certificate.tbs_certificate;
    let (algorithm, signature) = seal(certificate).ok_or(CertificateError::BadEncoding)?;
    if signed.signature != certificate.signature_algorithm {
        return Err(CertificateError::BadEncoding);
    }
    let fitting =
        algorithms.all.iter().copied().filter(|known| known.signature_alg_id().as_ref() == algorithm);
    if fitting.clone().next().is_none() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: algorithm.to_vec(),
            supported_algorithms: algorithms.all.iter().map(|known| known.signature_alg_id()).collect(),
        });
    }
    PublicKey::of(issuer)?.verify(fitting, signed.as_ref(), signature)
}

/// Checks the signature of a handshake in TLS 1.2.
pub(crate) fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(old) = read_old(certificate)? else {
        return crypto::verify_tls12_signature(message, certificate, signed, algorithms);
    };
    // In TLS 1.2 a scheme leaves the curve of the key open, and each curve has its own algorithm.
    let of_scheme = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let fitting = of_scheme.flat_map(|(_, algorithms)| algorithms.iter().copied());
    PublicKey::of(&old)?.verify(fitting, message, signed.signature())?;
    Ok(HandshakeSignatureValid::assertion())
}

/// Checks the signature of a handshake in TLS 1.3.
pub(crate) fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(old) = read_old(certificate)? else {
        return crypto::verify_tls13_signature(message, certificate, signed, algorithms);
    };
    let key = SubjectPublicKeyInfoDer::from(old.tbs_certificate.subject_pki.raw);
    crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
}
