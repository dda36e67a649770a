//! Private RSA keys, and the JSON Web Tokens that they sign (RFC 7519).

use std::fmt;

use aws_lc_rs::encoding::{AsDer as _, PublicKeyX509Der};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use pkcs8::EncryptedPrivateKeyInfoRef;
use serde_json::Value;

/// Writes any private key in a form that is read here.
const CONVERT: &str = "`openssl pkcs8 -topk8 -v2 aes256 -in OLD -out NEW`";

/// The identifier of PBES2 in DER, with which OpenSSL's encrypted keys begin.
const PBES2: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x05\x0d";

/// A private RSA key.
pub struct RsaKey {
    pair: RsaKeyPair,
    public_der: Vec<u8>,
}

impl RsaKey {
    /// Reads PKCS#8, encrypted or not, or PKCS#1: as PEM, or as its base64 alone. Line ends may be missing, or written as `\n`.
    ///
    /// The error never quotes the text. It is a sentence about "the key", before which the caller names the setting.
    pub fn read(text: &str, passphrase: Option<&str>) -> Result<Self, String> {
        let der = decode(text)?;
        match EncryptedPrivateKeyInfoRef::try_from(&der[..]) {
            Ok(encrypted) => {
                let passphrase = passphrase.filter(|passphrase| !passphrase.is_empty());
                let passphrase = passphrase.ok_or("the key is encrypted: set its passphrase")?;
                let plain = encrypted
                    .decrypt(passphrase)
                    .map_err(|_| "the key cannot be decrypted: the passphrase is wrong")?;
                Self::from_der(plain.as_bytes())
            }
            Err(_) if is_encrypted(text, &der) => Err(format!(
                "the key is encrypted with a cipher that is not supported: convert it with {CONVERT}"
            )),
            Err(_) => Self::from_der(&der),
        }
    }

    /// Reads PKCS#8 or PKCS#1 without encryption, as key stores hold it.
    pub(crate) fn from_der(der: &[u8]) -> Result<Self, String> {
        let pair = RsaKeyPair::from_pkcs8(der).or_else(|error| RsaKeyPair::from_der(der).map_err(|_| error));
        let pair = pair.map_err(|_| {
            "the key is not a private RSA key of 2048 to 8192 bits, or is truncated: copy the whole key, or generate one with `openssl genrsa 2048`"
        })?;
        let public: PublicKeyX509Der<'_> =
            pair.public_key().as_der().map_err(|_| "the key has no valid public part: generate a new key")?;
        Ok(Self { public_der: public.as_ref().to_vec(), pair })
    }

    /// The public key as a SubjectPublicKeyInfo.
    pub fn public_der(&self) -> &[u8] {
        &self.public_der
    }

    /// A token with these claims, signed by RS256.
    pub fn jwt(&self, claims: &Value) -> String {
        let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
        let header = encode(br#"{"alg":"RS256","typ":"JWT"}"#);
        let signed = format!("{header}.{}", encode(claims.to_string().as_bytes()));
        let mut signature = vec![0; self.pair.public_modulus_len()];
        self.pair
            .sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature)
            .expect("a checked key signs into a buffer of its size");
        format!("{signed}.{}", encode(&signature))
    }
}

impl fmt::Debug for RsaKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("RsaKey").field("public_bytes", &self.public_der().len()).finish_non_exhaustive()
    }
}

/// The bytes of the private key in a text.
fn decode(text: &str) -> Result<Vec<u8>, String> {
    if text.contains("Proc-Type:") {
        return Err(format!("the key is encrypted in OpenSSL's legacy format: convert it with {CONVERT}"));
    }
    if text.contains("OPENSSH PRIVATE KEY") {
        return Err("the key is in OpenSSH format: convert it with `ssh-keygen -p -m PKCS8`".to_owned());
    }
    let body = match text.split_once("PRIVATE KEY-----") {
        Some((_, rest)) => rest.split("-----").next().unwrap_or_default(),
        None if text.contains("-----BEGIN") => {
            return Err("the key is a public key or a certificate: set the private key".to_owned());
        }
        None => text,
    };
    let mut digits = body.replace("\\n", "").replace("\\r", "");
    digits.retain(|letter| !letter.is_whitespace() && letter != '=');
    if digits.is_empty() {
        return Err("the key is empty: specify the contents of the key file".to_owned());
    }
    BASE64_STANDARD_NO_PAD.decode(digits).map_err(|_| {
        "the key is neither PEM nor base64: specify the whole contents of the key file, not the file's name".to_owned()
    })
}

fn is_encrypted(text: &str, der: &[u8]) -> bool {
    text.contains("ENCRYPTED PRIVATE KEY") || der.windows(PBES2.len()).take(16).any(|part| part == PBES2)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::LazyLock;

    use aws_lc_rs::encoding::Pkcs8V1Der;
    use aws_lc_rs::rsa::KeySize;
    use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
    use base64::prelude::BASE64_STANDARD;
    use pkcs8::PrivateKeyInfoRef;
    use pkcs8::pkcs5::pbes2::Parameters;
    use serde_json::json;

    use super::*;

    /// One key for all tests, since making one takes long.
    static PKCS8: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let der: Pkcs8V1Der<'_> = RsaKeyPair::generate(KeySize::Rsa2048).unwrap().as_der().unwrap();
        der.as_ref().to_vec()
    });

    fn pem(label: &str, der: &[u8]) -> String {
        let lines: Vec<_> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
        format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
    }

    pub(crate) fn private_pem() -> String {
        pem("PRIVATE KEY", &PKCS8)
    }

    /// The claims of a token that the key of [`private_pem`] has signed.
    pub(crate) fn verified_claims(token: &str) -> Value {
        let decode = |part: &str| BASE64_URL_SAFE_NO_PAD.decode(part).unwrap();
        let (signed, signature) = token.rsplit_once('.').unwrap();
        let key = RsaKey::from_der(&PKCS8).unwrap();
        let public = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.public_der());
        public.verify(signed.as_bytes(), &decode(signature)).unwrap();
        let (header, claims) = signed.split_once('.').unwrap();
        assert_eq!(decode(header), br#"{"alg":"RS256","typ":"JWT"}"#);
        serde_json::from_slice(&decode(claims)).unwrap()
    }

    fn encrypted() -> Vec<u8> {
        let parameters = Parameters::generate_pbkdf2_sha256_aes256cbc(10, &[1; 8], [2; 16]).unwrap();
        let info = PrivateKeyInfoRef::try_from(&PKCS8[..]).unwrap();
        info.encrypt_with_params(parameters, "word").unwrap().as_bytes().to_vec()
    }

    #[test]
    fn each_form_of_a_key_signs() {
        let pkcs1 = PrivateKeyInfoRef::try_from(&PKCS8[..]).unwrap().private_key.as_bytes();
        for (form, text) in [
            ("PEM", private_pem()),
            ("one line", private_pem().replace('\n', " ")),
            ("escaped", private_pem().replace('\n', "\\n")),
            ("behind a certificate", pem("CERTIFICATE", b"x") + &private_pem().replace('\n', "\r\n")),
            ("bare", BASE64_STANDARD.encode(&*PKCS8)),
            (
                "bare lines",
                private_pem().lines().filter(|line| !line.contains('-')).collect::<Vec<_>>().join("\n"),
            ),
            ("PKCS#1", pem("RSA PRIVATE KEY", pkcs1)),
            ("encrypted", pem("ENCRYPTED PRIVATE KEY", &encrypted())),
            ("bare and encrypted", BASE64_STANDARD.encode(encrypted())),
        ] {
            let key = RsaKey::read(&text, Some("word")).unwrap_or_else(|cause| panic!("{form}: {cause}"));
            let claims = json!({"sub": "ä?>", "exp": 1});
            assert_eq!(verified_claims(&key.jwt(&claims)), claims, "{form}");
        }
    }

    #[test]
    fn public_key_names_its_algorithm() {
        let key = RsaKey::read(&private_pem(), None).unwrap();
        assert!(BASE64_STANDARD.encode(key.public_der()).starts_with("MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8A"));
    }

    #[test]
    fn errors_name_the_cause() {
        let locked = pem("ENCRYPTED PRIVATE KEY", &encrypted());
        for (text, passphrase, cause) in [
            (&*locked, None, "set its passphrase"),
            (&locked, Some(""), "set its passphrase"),
            (&locked, Some("other"), "the passphrase is wrong"),
            (&pem("ENCRYPTED PRIVATE KEY", b"abc"), Some("word"), "-v2 aes256"),
            (&pem("PRIVATE KEY", &PKCS8[..600]), None, "is truncated"),
            (&pem("PUBLIC KEY", b"abc"), None, "set the private key"),
            (&pem("OPENSSH PRIVATE KEY", b"abc"), None, "ssh-keygen"),
            ("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED", None, "legacy format"),
            ("/etc/rsa_key.p8", None, "not the file's name"),
            (" ", None, "is empty"),
        ] {
            let error = RsaKey::read(text, passphrase).unwrap_err();
            assert!(error.contains(cause), "{cause}: {error}");
        }
    }
}
