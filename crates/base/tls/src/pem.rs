//! PEM, from files and from properties, where it may be in one line.

use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};

use crate::keys::KeyPair;

const DASHES: &str = "-----";

/// The content between two marks.
struct Section<'a> {
    label: &'a str,
    bytes: Vec<u8>,
}

/// Splits a text into its sections and ignores the text between them.
fn sections(text: &str) -> Result<Vec<Section<'_>>, String> {
    let mut sections = Vec::new();
    let mut rest = text;
    while let Some((_, begun)) = rest.split_once("-----BEGIN ") {
        let (label, body) = begun.split_once(DASHES).ok_or("a BEGIN line is incomplete")?;
        let end = format!("-----END {label}-----");
        let (body, behind) = body.split_once(&end).ok_or_else(|| format!("{label} has no END line"))?;
        // Old encrypted keys begin with header lines like these.
        let has_header = body.lines().any(|line| line.starts_with("Proc-Type:"));
        if has_header {
            return Err(format!(
                "{label} uses legacy PEM encryption; convert it with `openssl pkcs8 -topk8`"
            ));
        }
        let bytes = decode(body).ok_or_else(|| format!("{label} is not in Base64"))?;
        sections.push(Section { label, bytes });
        rest = behind;
    }
    Ok(sections)
}

fn decode(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let (mut bits, mut count) = (0_u32, 0);
    for char in text.bytes().filter(|byte| !byte.is_ascii_whitespace()) {
        let digit = match char {
            b'A'..=b'Z' => char - b'A',
            b'a'..=b'z' => char - b'a' + 26,
            b'0'..=b'9' => char - b'0' + 52,
            b'+' => 62,
            b'/' => 63,
            b'=' => continue,
            _ => return None,
        };
        (bits, count) = (bits << 6 | u32::from(digit), count + 6);
        if count >= 8 {
            count -= 8;
            bytes.push((bits >> count) as u8);
        }
    }
    Some(bytes)
}

/// The certificates in a text.
pub(crate) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Vec<_> = sections(text)?
        .into_iter()
        .filter(|section| section.label.ends_with("CERTIFICATE"))
        .map(|section| CertificateDer::from(section.bytes))
        .collect();
    if found.is_empty() { Err("has no certificate in PEM".to_owned()) } else { Ok(found) }
}

/// The private key in `key` with the certificates in `chain`; both may be the same text.
pub(crate) fn key_pair(key: &str, chain: &str, password: Option<&str>) -> Result<KeyPair, String> {
    let section = sections(key)?.into_iter().find(|section| section.label.ends_with("PRIVATE KEY"));
    let Some(Section { label, bytes }) = section else { return Err("has no private key in PEM".to_owned()) };
    let key: PrivateKeyDer<'static> = match label {
        "PRIVATE KEY" => PrivatePkcs8KeyDer::from(bytes).into(),
        "RSA PRIVATE KEY" => PrivatePkcs1KeyDer::from(bytes).into(),
        "EC PRIVATE KEY" => PrivateSec1KeyDer::from(bytes).into(),
        "ENCRYPTED PRIVATE KEY" => PrivatePkcs8KeyDer::from(decrypt(&bytes, password)?).into(),
        label => return Err(format!("cannot read a key of type {label}")),
    };
    Ok(KeyPair { chain: certificates(chain)?, key })
}

fn decrypt(bytes: &[u8], password: Option<&str>) -> Result<Vec<u8>, String> {
    let password = password.ok_or("the private key is encrypted, and ssl.key.password is not set")?;
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(bytes)
        .map_err(|error| format!("the private key's encryption is not supported: {error}"))?;
    let key = encrypted
        .decrypt(password)
        .map_err(|_| "the private key cannot be decrypted: ssl.key.password is wrong".to_owned())?;
    Ok(key.as_bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_may_be_in_one_line() {
        for text in [
            "-----BEGIN CERTIFICATE----- aGVs bG8= -----END CERTIFICATE-----",
            "Bag Attributes\r\n  friendlyName: a\r\n-----BEGIN CERTIFICATE-----\r\naGVs\r\nbG8=\r\n-----END CERTIFICATE-----\r\n",
        ] {
            assert_eq!(certificates(text).unwrap(), [CertificateDer::from(b"hello".to_vec())], "{text}");
        }
    }

    #[test]
    fn invalid_pem_is_reported() {
        assert_eq!(certificates("").unwrap_err(), "has no certificate in PEM");
        assert_eq!(
            certificates("-----BEGIN CERTIFICATE-----\nab").unwrap_err(),
            "CERTIFICATE has no END line"
        );
        let old =
            "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nab\n-----END RSA PRIVATE KEY-----";
        assert!(key_pair(old, old, None).unwrap_err().contains("openssl pkcs8 -topk8"));
    }
}
