//! When certificates expire, and from when that is worth a warning.

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::subject::name;

const WARNING_MS_MAX: i64 = 30 * 86_400_000;

/// A larger trust store is a bundle of public authorities, of which some are always about to expire.
const AUTHORITIES_MAX: usize = 16;

/// The end of a certificate in a key store or trust store.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    /// Its end, in milliseconds since 1970.
    pub end_ms: i64,
    /// When warnings begin: 30 days before, but only in the last quarter of its life. Tools such as cert-manager renew a
    /// certificate when a third is left.
    pub warning_ms: i64,
    /// Its subject, such as `CN=a,OU=b`.
    pub subject: String,
    /// The file that has it, or the configuration key.
    pub source: String,
    end: String,
    issuer: String,
}

impl Expiry {
    fn of(certificate: &CertificateDer<'_>, source: &str) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        let validity = certificate.validity();
        let (start_ms, end_ms) =
            (validity.not_before.timestamp() * 1000, validity.not_after.timestamp() * 1000);
        let end = validity.not_after.to_datetime();
        Some(Self {
            end_ms,
            warning_ms: end_ms - ((end_ms - start_ms) / 4).clamp(0, WARNING_MS_MAX),
            subject: name(certificate.subject()),
            source: source.to_owned(),
            end: format!("{} at {:02}:{:02} UTC", end.date(), end.hour(), end.minute()),
            issuer: name(certificate.issuer()),
        })
    }

    /// The ends of a store's certificates.
    pub(crate) fn all(certificates: &[CertificateDer<'_>], source: &str) -> Vec<Self> {
        certificates.iter().filter_map(|certificate| Self::of(certificate, source)).collect()
    }

    /// A chain and the trusted certificates that matter beside it, earliest first. An authority with a successor of its name does not.
    pub(crate) fn relevant(mut chain: Vec<Self>, mut trusted: Vec<Self>) -> Vec<Self> {
        trusted.sort_by(|one, other| one.subject.cmp(&other.subject).then(other.end_ms.cmp(&one.end_ms)));
        trusted.dedup_by(|one, other| one.subject == other.subject);
        if trusted.len() > AUTHORITIES_MAX {
            trusted.retain(|authority| chain.iter().any(|own| own.issuer == authority.subject));
        }
        chain.append(&mut trusted);
        chain.sort();
        chain.dedup();
        chain
    }

    /// Whether peers refuse the certificate.
    pub const fn is_over(&self, now_ms: i64) -> bool {
        now_ms > self.end_ms
    }

    /// What to tell the operator, if the certificate has expired or soon will.
    pub fn warning(&self, now_ms: i64) -> Option<String> {
        let Self { subject, source, end, .. } = self;
        let verb = if self.is_over(now_ms) { "expired" } else { "expires" };
        let subject = if subject.is_empty() { "without a subject" } else { subject };
        (now_ms >= self.warning_ms).then(|| format!("the certificate {subject} in {source} {verb} on {end}"))
    }
}
