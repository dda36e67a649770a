//! The subject of a certificate in Java's format of RFC 2253, which Kafka's rules for principals expect.

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{AttributeTypeAndValue, FromDer, GeneralName, X509Certificate, X509Name};

/// Attributes that Java prints by name; others are printed by their object identifier.
const KEYWORDS: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Characters that are escaped with a backslash.
const ESCAPED: &str = ",=+<>#;\"\\";

/// The subject of a certificate, such as `CN=a,OU=b`, most specific part first; `None` if it is malformed.
pub fn distinguished_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(name(certificate.subject()))
}

/// The common name of a certificate without host names; Java uses it as host name. IP addresses are no host names.
pub(crate) fn host_in_common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    if let Some(names) = certificate.subject_alternative_name().ok()? {
        let is_host =
            |name: &GeneralName<'_>| matches!(name, GeneralName::DNSName(_) | GeneralName::Invalid(..));
        if names.value.general_names.iter().any(is_host) {
            return None;
        }
    }
    let common_name = certificate.subject().iter_common_name().last()?;
    common_name.as_str().ok().map(str::to_owned)
}

pub(crate) fn name(name: &X509Name<'_>) -> String {
    let parts: Vec<_> =
        name.iter_rdn().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.into_iter().rev().collect::<Vec<_>>().join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let number = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == number).map(|(_, keyword)| keyword);
    match (keyword, attribute.as_str()) {
        (Some(keyword), Ok(text)) => format!("{keyword}={}", escaped(text)),
        _ => {
            let value = attribute.attr_value();
            // The DER header and content. Values in names are short, so one length byte is enough.
            let mut bytes = vec![value.header.tag().0 as u8, value.data.len() as u8];
            bytes.extend_from_slice(value.data);
            let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            format!("{number}=#{digits}")
        }
    }
}

fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    let inner = text.trim_matches(' ');
    let before = text.len() - text.trim_start_matches(' ').len();
    let behind = text.len() - inner.len() - before;
    escaped.push_str(&"\\ ".repeat(before));
    for char in inner.chars() {
        match char {
            '\0' => escaped.push_str("\\00"),
            char if ESCAPED.contains(char) => escaped.extend(['\\', char]),
            char => escaped.push(char),
        }
    }
    escaped.push_str(&"\\ ".repeat(behind));
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_are_escaped_as_in_java() {
        assert_eq!(escaped("a, b=c"), "a\\, b\\=c");
        assert_eq!(escaped(" #x "), "\\ \\#x\\ ");
        assert_eq!(escaped("Bö\0"), "Bö\\00");
    }
}
