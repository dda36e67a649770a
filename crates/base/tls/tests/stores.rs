//! Key stores created by `keytool` and `openssl`, and TLS handshakes with them.

mod handshake;
#[cfg(test)]
mod renewal;

use handshake::{shake_hands, shake_hands_as};
use ottla_tls::{ClientAuth, TlsSettings, distinguished_name};

fn store(name: &str) -> Option<String> {
    Some(format!("{}/tests/stores/{name}", env!("CARGO_MANIFEST_DIR")))
}

fn secret(password: &str) -> Option<String> {
    Some(password.to_owned())
}

fn key_store(kind: &str, name: &str, password: Option<&str>, key_password: Option<&str>) -> TlsSettings {
    TlsSettings {
        keystore_type: kind.to_owned(),
        keystore_location: store(name),
        keystore_password: password.map(str::to_owned),
        key_password: key_password.map(str::to_owned),
        ..TlsSettings::default()
    }
}

fn trusting(kind: &str, name: &str, password: Option<&str>) -> TlsSettings {
    TlsSettings {
        truststore_type: kind.to_owned(),
        truststore_location: store(name),
        truststore_password: password.map(str::to_owned),
        endpoint_identification_algorithm: "https".to_owned(),
        ..TlsSettings::default()
    }
}

fn server_pem() -> TlsSettings {
    key_store("PEM", "server.pem", None, None)
}

#[test]
fn all_key_store_formats_work() {
    let client = trusting("PEM", "ca.pem", None);
    for server in [
        server_pem(),
        key_store("PEM", "encrypted.pem", None, Some("secret")),
        key_store("PKCS12", "openssl.p12", Some("secret"), None),
        key_store("PKCS12", "keytool.p12", Some("secret"), None),
        // As in Java, both formats are accepted for either type.
        key_store("JKS", "keytool.p12", Some("secret"), None),
        key_store("JKS", "keytool.jks", Some("secret"), Some("other1")),
    ] {
        assert_eq!(shake_hands(&server, ClientAuth::None, &client, "localhost"), Ok(()), "{server:?}");
        assert_eq!(shake_hands(&server, ClientAuth::None, &client, "127.0.0.1"), Ok(()), "{server:?}");
    }
}

#[test]
fn all_trust_store_formats_work() {
    for client in [
        trusting("JKS", "trust.jks", Some("secret")),
        trusting("PKCS12", "trust.p12", Some("secret")),
        // As in Java, the certificates of a key store are trusted, too.
        trusting("JKS", "keytool.jks", Some("secret")),
        trusting("PKCS12", "keytool.p12", Some("secret")),
    ] {
        assert_eq!(shake_hands(&server_pem(), ClientAuth::None, &client, "localhost"), Ok(()), "{client:?}");
    }
}

#[test]
fn servers_with_the_same_certificate_trust_each_other() {
    let shake_hands = |server: &TlsSettings, client: &TlsSettings, host: &str| {
        shake_hands_as(server, ClientAuth::None, client.peer_client().unwrap(), host)
    };
    let own = key_store("PEM", "own.pem", None, None);
    let own_that_trusts =
        TlsSettings { keystore_location: store("own.pem"), ..trusting("PEM", "ca.pem", None) };
    let own_that_trusts = TlsSettings { keystore_type: "PEM".to_owned(), ..own_that_trusts };
    assert_eq!(shake_hands(&own, &own_that_trusts, "elsewhere.example"), Ok(()));
    // The trust store decides about others, and they need the right name.
    assert_eq!(shake_hands(&server_pem(), &own_that_trusts, "localhost"), Ok(()));
    assert!(shake_hands(&server_pem(), &own_that_trusts, "elsewhere.example").is_err());
    assert!(shake_hands(&server_pem(), &own, "localhost").is_err());
}

#[test]
fn wrong_passwords_are_reported_but_not_printed() {
    let refused = |settings: TlsSettings| settings.server(ClientAuth::None).unwrap_err().to_string();
    for settings in [
        key_store("PKCS12", "keytool.p12", Some("wrong1"), None),
        key_store("PKCS12", "openssl.p12", Some("wrong1"), None),
        key_store("JKS", "keytool.jks", Some("wrong1"), None),
        key_store("JKS", "keytool.jks", Some("secret"), Some("wrong1")),
        key_store("PEM", "encrypted.pem", None, Some("wrong1")),
    ] {
        let refused = refused(settings);
        assert!(refused.contains("wrong") && !refused.contains("wrong1"), "{refused}");
    }
    assert!(refused(key_store("PEM", "encrypted.pem", None, None)).contains("ssl.key.password is not set"));
    assert!(refused(key_store("JKS", "server.pem", None, None)).contains("set the type of its store to PEM"));
}

#[test]
fn trust_store_without_certificates_is_refused() {
    let refused = trusting("PKCS12", "untrusted.p12", Some("secret")).client().unwrap_err().to_string();
    assert!(refused.contains("-jdktrust"), "{refused}");
}

#[test]
fn host_must_match_the_certificate() {
    let client = trusting("PEM", "ca.pem", None);
    let refused = shake_hands(&server_pem(), ClientAuth::None, &client, "example.com").unwrap_err();
    assert!(
        refused.starts_with("client: invalid peer certificate: certificate not valid for name"),
        "{refused}"
    );
    let client = TlsSettings { endpoint_identification_algorithm: String::new(), ..client };
    assert_eq!(shake_hands(&server_pem(), ClientAuth::None, &client, "example.com"), Ok(()));
}

#[test]
fn self_signed_certificate_in_trust_store_is_trusted() {
    let server = key_store("PEM", "own.pem", None, None);
    let client = trusting("PEM", "own-cert.pem", None);
    // The certificate has no host names, so its common name counts.
    assert_eq!(shake_hands(&server, ClientAuth::None, &client, "localhost"), Ok(()));
    assert!(shake_hands(&server, ClientAuth::None, &client, "example.com").is_err());
    let stranger = trusting("PEM", "ca.pem", None);
    assert!(shake_hands(&server, ClientAuth::None, &stranger, "localhost").is_err());
}

#[test]
fn client_certificates_are_required_or_optional() {
    let server = TlsSettings {
        truststore_type: "PEM".to_owned(),
        truststore_location: store("ca.pem"),
        ..server_pem()
    };
    let anonymous = trusting("PEM", "ca.pem", None);
    let known = TlsSettings {
        keystore_location: store("server.pem"),
        keystore_type: "PEM".to_owned(),
        ..anonymous.clone()
    };
    let stranger = TlsSettings { keystore_location: store("own.pem"), ..known.clone() };
    let shake = |auth, client| shake_hands(&server, auth, client, "localhost");
    assert_eq!(shake(ClientAuth::Required, &known), Ok(()));
    assert_eq!(shake(ClientAuth::Requested, &anonymous), Ok(()));
    assert!(shake(ClientAuth::Required, &anonymous).is_err());
    assert!(shake(ClientAuth::Required, &stranger).is_err());
}

#[test]
fn subjects_are_printed_as_in_java() {
    let pair = server_pem().key_pair().unwrap().unwrap();
    assert_eq!(distinguished_name(&pair.chain[0]).unwrap(), "CN=server,OU=Streams,O=Example\\, Inc.,C=DE");
}

#[test]
fn contradicting_keys_are_reported() {
    let refused = |settings: TlsSettings| settings.server(ClientAuth::None).unwrap_err().to_string();
    assert!(refused(TlsSettings::default()).contains("ssl.keystore.location"));
    let password = TlsSettings { keystore_password: secret("x"), ..TlsSettings::default() };
    assert_eq!(refused(password), "ssl.keystore.password is set without ssl.keystore.location");
    let old = TlsSettings { enabled_protocols: vec!["TLSv1.1".to_owned()], ..server_pem() };
    assert!(refused(old).contains("use TLSv1.2 or TLSv1.3"));
    let cipher = TlsSettings { cipher_suites: vec!["TLS_RSA_WITH_RC4".to_owned()], ..server_pem() };
    assert!(refused(cipher).contains("TLS_AES_128_GCM_SHA256"));
}
