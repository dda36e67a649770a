//! Files that change under a running server, and certificates near their end.

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::Arc;

use ottla_tls::{ClientAuth, TlsSettings};
use rcgen::{CertificateParams, DnType, KeyPair, date_time_ymd};

use crate::handshake::connect;

/// Key and certificate, which is valid from 2020-01-01 on.
fn issue(name: &str, (year, month, day): (i32, u8, u8)) -> [String; 2] {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(year, month, day));
    [key.serialize_pem(), params.self_signed(&key).unwrap().pem()]
}

fn settings([key, certificate]: &[String; 2], trusted: &str) -> TlsSettings {
    TlsSettings {
        keystore_type: "PEM".to_owned(),
        truststore_type: "PEM".to_owned(),
        keystore_key: Some(key.clone()),
        keystore_certificate_chain: Some(certificate.clone()),
        truststore_certificates: Some(trusted.to_owned()),
        ..TlsSettings::default()
    }
}

#[test]
fn swapped_link_renews_key_and_trust() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let publish = |version: &str, [key, certificate]: &[String; 2]| {
        fs::create_dir(path(version)).unwrap();
        fs::write(path(&format!("{version}/key")), key).unwrap();
        fs::write(path(&format!("{version}/crt")), certificate).unwrap();
        symlink(version, path("next")).unwrap();
        fs::rename(path("next"), path("data")).unwrap();
    };
    let (old, new) = (issue("old", (2200, 1, 1)), issue("new", (2200, 1, 1)));
    publish("1", &old);
    let files = [path("data/key"), path("data/crt")];
    let server = settings(&old, &old[1])
        .with_files(|key| Some(files[usize::from(key != "ssl.keystore.key")].as_str()));
    let (server, watch) = server.watched_server(ClientAuth::Required).unwrap();
    let clients = [&old, &new].map(|pair| settings(pair, &pair[1]).client().unwrap());
    let accepted = || {
        clients.each_ref().map(|client| connect(Arc::clone(&server), Arc::clone(client), "localhost").is_ok())
    };
    assert_eq!(accepted(), [true, false]);
    publish("2", &new);
    assert_eq!(watch.check().certificates[0].subject, "CN=new");
    // The old client has a session, which it must not resume.
    assert_eq!(accepted(), [false, true]);
}

#[test]
fn bad_files_keep_the_old_certificate_and_are_reported() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (old, new) = (issue("old", (2200, 1, 1)), issue("new", (2200, 1, 1)));
    fs::write(&file, old.concat()).unwrap();
    let server =
        TlsSettings { keystore_location: Some(file.path().display().to_string()), ..crate::server_pem() };
    let (server, watch) = server.watched_server(ClientAuth::None).unwrap();
    let shows = |pair: &[String; 2]| {
        connect(Arc::clone(&server), settings(pair, &pair[1]).client().unwrap(), "localhost")
    };
    for (content, cause) in [
        (String::new(), "has no private key"),
        (format!("{}{}", new[0], &new[1][..200]), "has no END line"),
        (format!("{}{}", new[0], old[1]), "does not belong"),
    ] {
        fs::write(&file, content).unwrap();
        assert!(watch.check().failure.unwrap().contains(cause), "{cause}");
        shows(&old).unwrap();
    }
    fs::write(&file, new.concat()).unwrap();
    assert_eq!(watch.check().failure, None);
    shows(&new).unwrap();
}

#[test]
fn warnings_begin_later_for_short_lives() {
    for (end, hours) in [((2021, 1, 1), 30 * 24), ((2020, 3, 31), 540), ((2020, 1, 2), 6)] {
        let pair = issue("node", end);
        let expiry = settings(&pair, &pair[1]).watch().unwrap().check().certificates.remove(0);
        let first = expiry.end_ms - hours * 3_600_000;
        assert_eq!(expiry.warning(first - 1), None);
        assert!(expiry.warning(first).unwrap().contains(" expires on 202"));
        assert!(expiry.warning(expiry.end_ms + 1).unwrap().contains(" expired on 202"));
    }
}

#[test]
fn authorities_count_unless_renewed_or_in_a_bundle() {
    let own = issue("node", (2200, 1, 1));
    let first =
        |trusted: &str| settings(&own, trusted).watch().unwrap().check().certificates.remove(0).subject;
    let authority = |name: &str, year| issue(name, (year, 1, 1))[1].clone();
    assert_eq!(first(&authority("ca", 2021)), "CN=ca");
    assert_eq!(first(&[authority("ca", 2021), authority("ca", 2300)].concat()), "CN=node");
    assert_eq!(
        first(&(0..20).map(|index| authority(&index.to_string(), 2021)).collect::<String>()),
        "CN=node"
    );
}
