//! Certificates of version 1, which `openssl x509 -req` creates in tutorials for Kafka. Java accepts and refuses the same ones.

mod handshake;

use std::fs;

use handshake::shake_hands;
use ottla_tls::{ClientAuth, TlsSettings};

fn path(name: &str) -> String {
    format!("{}/tests/version1/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// The settings of a node or client: its key and certificates, and the certificates that it trusts.
fn settings(key_store: &str, trust_store: &str) -> TlsSettings {
    let kind = |name: &str| if name.ends_with(".pem") { "PEM" } else { "JKS" }.to_owned();
    let password = |name: &str| (!name.ends_with(".pem")).then(|| "secret".to_owned());
    TlsSettings {
        keystore_type: kind(key_store),
        keystore_location: Some(path(key_store)),
        keystore_password: password(key_store),
        truststore_type: kind(trust_store),
        truststore_location: Some(path(trust_store)),
        truststore_password: password(trust_store),
        endpoint_identification_algorithm: "https".to_owned(),
        ..TlsSettings::default()
    }
}

/// A handshake in which both sides present the same certificate and require one.
fn mutual(settings: &TlsSettings) -> Result<(), String> {
    shake_hands(settings, ClientAuth::Required, settings, "localhost")
}

/// A handshake in which only the client presents a certificate of version 1.
fn of_client(key_store: &str, trust_store: &str) -> Result<(), String> {
    let client =
        TlsSettings { truststore_location: Some(path("root.pem")), ..settings(key_store, "root.pem") };
    let server = settings("version3.pem", trust_store);
    shake_hands(&server, ClientAuth::Required, &client, "localhost")
}

#[test]
fn tutorial_stores_work_in_both_directions() {
    for (key_store, trust_store) in [("server.jks", "trust.jks"), ("below-root.pem", "root.pem")] {
        for protocol in ["TLSv1.2", "TLSv1.3"] {
            let enabled_protocols = vec![protocol.to_owned()];
            let stores = TlsSettings { enabled_protocols, ..settings(key_store, trust_store) };
            assert_eq!(mutual(&stores), Ok(()), "{key_store}, {protocol}");
        }
    }
}

#[test]
fn accepted_paths_lead_to_a_trusted_authority() {
    for (key_store, trust_store) in [
        ("version3.pem", "root.pem"),
        ("below-sub.pem", "ca.pem"),
        // An authority of version 1 counts if it is trusted itself.
        ("below-old-sub.pem", "old-sub.pem"),
        // The trust store has the certificate itself.
        ("below-root.pem", "below-root.pem"),
    ] {
        assert_eq!(mutual(&settings(key_store, trust_store)), Ok(()), "{key_store}, {trust_store}");
    }
}

#[test]
fn invalid_certificates_are_refused_by_both_sides() {
    for (key_store, trust_store, problem) in [
        ("expired.pem", "ca.pem", "Expired"),
        ("stranger.pem", "ca.pem", "BadSignature"),
        ("below-root.pem", "ca.pem", "UnknownIssuer"),
        ("md5.pem", "rsa-ca.pem", "UnsupportedSignatureAlgorithm"),
        ("below-old-sub.pem", "ca.pem", "CN=old-sub: it is not a CA certificate"),
        ("below-mail.pem", "ca.pem", "CN=mail: its extendedKeyUsage does not allow this use"),
    ] {
        for (side, refused) in [
            ("client: ", mutual(&settings(key_store, trust_store))),
            ("server: ", of_client(key_store, trust_store)),
        ] {
            let refused = refused.unwrap_err();
            assert!(refused.starts_with(side) && refused.contains(problem), "{key_store}: {refused}");
        }
    }
}

#[test]
fn common_name_is_the_host() {
    let stores = settings("below-root.pem", "root.pem");
    let connect = |client: &TlsSettings, host| shake_hands(&stores, ClientAuth::None, client, host);
    assert_eq!(connect(&stores, "LOCALHOST"), Ok(()));
    for host in ["example.com", "127.0.0.1"] {
        let refused = connect(&stores, host).unwrap_err();
        assert!(refused.contains("not valid for name"), "{refused}");
        let unchecked = TlsSettings { endpoint_identification_algorithm: String::new(), ..stores.clone() };
        assert_eq!(connect(&unchecked, host), Ok(()));
    }
}

#[test]
fn common_name_outside_the_authoritys_domain_is_refused() {
    for (key_store, problem) in [
        ("below-limited.pem", "CN=limited: it has constraints"),
        ("version3-limited.pem", "not valid for name"),
    ] {
        let refused = mutual(&settings(key_store, "ca.pem")).unwrap_err();
        assert!(refused.starts_with("client: ") && refused.contains(problem), "{refused}");
    }
}

#[test]
fn key_of_another_certificate_is_refused() {
    let text = |name: &str| fs::read_to_string(path(name)).unwrap();
    let mixed = TlsSettings {
        keystore_location: None,
        keystore_key: Some(text("below-sub.pem")),
        keystore_certificate_chain: Some(text("below-root.pem")),
        ..settings("below-root.pem", "root.pem")
    };
    let refused = mixed.server(ClientAuth::None).unwrap_err().to_string();
    assert_eq!(refused, "the private key does not belong to the first certificate of its chain");
}
