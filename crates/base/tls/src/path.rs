//! Certificates of version 1 and 2, which webpki refuses, and their way to a trusted authority.
//!
//! `openssl x509 -req -CA …` creates such certificates if it gets no extensions, and tutorials for Kafka leave them out.
//! Java accepts these certificates, so servers and clients that work with Apache Kafka may have them. The rules are those
//! of Java's PKIX validation. Where webpki is stricter with certificates of version 3, so is this check: otherwise an
//! authority could escape its limits by signing certificates of version 1.

use std::fmt;
use std::sync::Arc;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, OtherError};
use x509_parser::prelude::{ExtendedKeyUsage, FromDer, ParsedExtension, X509Certificate, X509Version};

use crate::signature::check_issuer;

/// Maximum number of authorities between a certificate and a trusted one, as in webpki.
const INTERMEDIATES_MAX: u32 = 6;
/// Maximum number of signatures that are checked for a peer, as in webpki.
const SIGNATURES_MAX: u32 = 100;

/// An authority that may not issue the certificate.
struct UnfitAuthority {
    subject: String,
    problem: &'static str,
}

/// rustls prints errors of other crates with `Debug`.
impl fmt::Debug for UnfitAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.subject, self.problem)
    }
}

impl fmt::Display for UnfitAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl std::error::Error for UnfitAuthority {}

fn is_old(certificate: &X509Certificate<'_>) -> bool {
    certificate.version().0 < X509Version::V3.0
}

/// Reads a certificate of version 1 or 2. Returns `None` for all others, which are webpki's.
pub(crate) fn read_old<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<Option<X509Certificate<'a>>, CertificateError> {
    let Ok((rest, read)) = X509Certificate::from_der(certificate) else { return Ok(None) };
    if !is_old(&read) {
        return Ok(None);
    }
    // Extensions would follow the public key, and only version 3 has them.
    let signed = &read.tbs_certificate;
    match rest.is_empty() && signed.as_ref().ends_with(signed.subject_pki.raw) {
        true => Ok(Some(read)),
        false => Err(CertificateError::BadEncoding),
    }
}

/// Checks that the certificate is valid at this time.
pub(crate) fn check_validity(
    certificate: &X509Certificate<'_>,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let now = now.as_secs() as i64;
    let validity = certificate.validity();
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > validity.not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    Ok(())
}

/// What a peer's certificate is checked against.
pub(crate) struct PathRules<'a> {
    /// The certificates of the trust store.
    pub(crate) trusted: &'a [CertificateDer<'static>],
    pub(crate) algorithms: &'a WebPkiSupportedAlgorithms,
    /// Whether an authority with this extended key usage may issue the certificate.
    pub(crate) usage: fn(&ExtendedKeyUsage<'_>) -> bool,
    pub(crate) now: UnixTime,
}

impl PathRules<'_> {
    /// Checks that a trusted authority has signed the certificate, itself or through some of the intermediates.
    pub(crate) fn check(
        &self,
        certificate: &X509Certificate<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<(), CertificateError> {
        let mut intermediates = read_all(intermediates);
        // A path that goes on through a certificate that signed itself leads nowhere.
        intermediates.retain(|authority| authority.issuer().as_raw() != authority.subject().as_raw());
        let search = Search { rules: self, trusted: read_all(self.trusted), intermediates };
        let mut signatures_left = SIGNATURES_MAX;
        search.find(certificate, 0, &mut signatures_left)
    }

    /// Checks that an authority may issue certificates if there are `below` intermediates between it and the peer.
    fn check_authority(&self, authority: &X509Certificate<'_>, below: u32) -> Result<(), CertificateError> {
        let unfit = |problem| {
            let subject = authority.subject().to_string();
            Err(CertificateError::Other(OtherError(Arc::new(UnfitAuthority { subject, problem }))))
        };
        if authority.extensions_map().is_err() {
            return unfit("it has a duplicate extension");
        }
        let mut is_authority = false;
        for extension in authority.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::BasicConstraints(limits) if limits.ca => {
                    is_authority = true;
                    if limits.path_len_constraint.is_some_and(|max| below > max) {
                        return unfit("the chain exceeds its path length constraint (pathlen)");
                    }
                }
                ParsedExtension::KeyUsage(usage) if !usage.key_cert_sign() => {
                    return unfit("its keyUsage lacks keyCertSign");
                }
                ParsedExtension::ExtendedKeyUsage(usage) if !(self.usage)(usage) => {
                    return unfit("its extendedKeyUsage does not allow this use");
                }
                ParsedExtension::NameConstraints(_) | ParsedExtension::PolicyConstraints(_) => {
                    return unfit(
                        "it has constraints (name or policy), which require X.509 version 3 certificates below it",
                    );
                }
                ParsedExtension::ParseError { .. } => return unfit("it has a malformed extension"),
                ParsedExtension::BasicConstraints(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::ExtendedKeyUsage(_)
                | ParsedExtension::SubjectAlternativeName(_)
                | ParsedExtension::CertificatePolicies(_) => {}
                _ if extension.critical => return unfit("it has an unknown critical extension"),
                _ => {}
            }
        }
        match is_authority {
            true => Ok(()),
            false => unfit(
                "it is not a CA certificate: it must be version 3 with basicConstraints=CA:TRUE, or be in the trust store",
            ),
        }
    }
}

/// Whether one of the certificates limits the names below it. Java applies such limits to common names, webpki does not.
pub(crate) fn limit_names(certificates: &[CertificateDer<'_>]) -> bool {
    read_all(certificates).iter().any(|authority| !matches!(authority.name_constraints(), Ok(None)))
}

fn read_all<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<X509Certificate<'a>> {
    let read = certificates.iter().filter_map(|certificate| X509Certificate::from_der(certificate).ok());
    read.map(|(_, certificate)| certificate).collect()
}

/// A search for a path from a certificate to a trusted authority.
struct Search<'a> {
    rules: &'a PathRules<'a>,
    trusted: Vec<X509Certificate<'a>>,
    intermediates: Vec<X509Certificate<'a>>,
}

impl Search<'_> {
    /// Finds an issuer, with `below` intermediates between it and the peer.
    fn find(
        &self,
        certificate: &X509Certificate<'_>,
        below: u32,
        signatures_left: &mut u32,
    ) -> Result<(), CertificateError> {
        check_validity(certificate, self.rules.now)?;
        let issuer = certificate.issuer().as_raw();
        let is_issuer = |authority: &&X509Certificate<'_>| authority.subject().as_raw() == issuer;
        let mut failure = CertificateError::UnknownIssuer;
        for authority in self.trusted.iter().filter(is_issuer) {
            // The trust store vouches for an authority of an old version, which cannot say that it is one.
            let allowed = match is_old(authority) {
                true => Ok(()),
                false => self.rules.check_authority(authority, below),
            };
            match allowed.and_then(|()| self.check_issuer(certificate, authority, signatures_left)) {
                Ok(()) => return Ok(()),
                Err(error) => failure = error,
            }
        }
        if below == INTERMEDIATES_MAX {
            return Err(failure);
        }
        for authority in self.intermediates.iter().filter(is_issuer) {
            let found = self
                .rules
                .check_authority(authority, below)
                .and_then(|()| self.check_issuer(certificate, authority, signatures_left))
                .and_then(|()| self.find(authority, below + 1, signatures_left));
            match found {
                Ok(()) => return Ok(()),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn check_issuer(
        &self,
        certificate: &X509Certificate<'_>,
        authority: &X509Certificate<'_>,
        signatures_left: &mut u32,
    ) -> Result<(), CertificateError> {
        *signatures_left = signatures_left.checked_sub(1).ok_or(CertificateError::UnknownIssuer)?;
        check_issuer(certificate, authority, self.rules.algorithms)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::crypto::aws_lc_rs;

    use super::*;
    use crate::pem;

    /// Checks a certificate in 2030.
    fn check(certificate: &[u8], trusted: &[CertificateDer<'static>]) -> Result<(), CertificateError> {
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        let now = UnixTime::since_unix_epoch(Duration::from_secs(1_900_000_000));
        let rules = PathRules { trusted, algorithms: &algorithms, usage: |_| true, now };
        let certificate = CertificateDer::from(certificate);
        match read_old(&certificate)? {
            Some(old) => rules.check(&old, &[]),
            None => Err(CertificateError::BadEncoding),
        }
    }

    #[test]
    fn certificate_with_any_altered_byte_is_refused() {
        let chain = pem::certificates(include_str!("../tests/version1/below-root.pem")).unwrap();
        let [certificate, root] = &chain[..] else { panic!("two certificates") };
        let trusted = [root.clone()];
        assert_eq!(check(certificate, &trusted), Ok(()));
        for at in 0..certificate.len() {
            let mut altered = certificate.to_vec();
            altered[at] ^= 1;
            assert!(check(&altered, &trusted).is_err(), "byte {at}");
            assert!(check(&certificate[..at], &trusted).is_err(), "cut off at {at}");
        }
        let mut altered = certificate.to_vec();
        *altered.last_mut().unwrap() ^= 1;
        assert_eq!(check(&altered, &trusted), Err(CertificateError::BadSignature));
    }
}
