//! `tls`: creates a certificate authority and certificates for nodes and clients.
//!
//! The authority is created once and kept in its directory; each call adds a certificate. All files are PEM, which
//! Kafka reads as well.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Arguments, Console, Operand, Run, Stop, Syntax, Tool, read_text};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, date_time_ymd,
};

pub(crate) const TOOL: Tool = Tool {
    name: "tls",
    script: None,
    summary: "Create TLS certificates for nodes and clients.",
    description: "Creates a certificate authority in DIR if none exists, and a certificate and private key for HOST. \
        Prints the TLS settings to add to the node and client configurations.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("DIR"), Operand::optional("HOST")],
        options: &[],
        examples: &[
            ("ottla tls certificates", "Create a certificate for localhost in the directory certificates."),
            (
                "ottla tls certificates kafka.example",
                "Create a certificate for a node that clients reach as kafka.example.",
            ),
        ],
    },
    run: Run::Plain(run),
};

const AUTHORITY: &str = "ca.pem";
const AUTHORITY_KEY: &str = "ca-key.pem";
const LOCAL_HOST: &str = "localhost";

/// Only the owner may read keys.
const KEY_MODE: u32 = 0o600;
const CERTIFICATE_MODE: u32 = 0o644;

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let words = arguments.words();
    let directory = Path::new(&words[0]);
    let host = words.get(1).map_or(LOCAL_HOST, |host| host.as_str());
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let (authority, issuer) = authority(directory)?;
    let (certificate, key) = certificate(host, &issuer)?;
    let node = directory.join(format!("{host}.pem"));
    if !write_new(&node, KEY_MODE, &format!("{key}{certificate}{authority}"))? {
        return Err(anyhow!("{} exists already; delete it to create a new one", node.display()).into());
    }
    let absolute =
        |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()).display().to_string();
    let authority = absolute(&directory.join(AUTHORITY));
    let node = absolute(&node);
    writeln!(
        console.out(),
        "# For the node's configuration, with a listener of the type SSL or SASL_SSL:\n\
         ssl.keystore.type=PEM\nssl.keystore.location={node}\n\
         ssl.truststore.type=PEM\nssl.truststore.location={authority}\n\n\
         # For the clients' configuration:\nsecurity.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={authority}"
    )?;
    Ok(())
}

/// The authority in the directory. Creates it if there is none.
fn authority(directory: &Path) -> anyhow::Result<(String, Issuer<'static, KeyPair>)> {
    let (certificate, key) = (directory.join(AUTHORITY), directory.join(AUTHORITY_KEY));
    let read = |path: &Path| read_text(&path.to_string_lossy()).map_err(|error| anyhow!(error));
    if !key.exists() {
        let pair = KeyPair::generate()?;
        let mut params = params("Ottla's private authority", Vec::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let text = params.self_signed(&pair)?.pem();
        if !write_new(&certificate, CERTIFICATE_MODE, &text)? {
            return Err(anyhow!("{} exists without its key {}", certificate.display(), key.display()));
        }
        write_new(&key, KEY_MODE, &pair.serialize_pem())?;
    }
    let text = read(&certificate)?;
    let pair = KeyPair::from_pem(&read(&key)?)
        .with_context(|| format!("{} is not a valid private key", key.display()))?;
    let issuer = Issuer::from_ca_cert_pem(&text, pair)
        .with_context(|| format!("{} is not a CA certificate", certificate.display()))?;
    let (_, pem) = x509_parser::pem::parse_x509_pem(text.as_bytes())?;
    let end = pem.parse_x509()?.validity().not_after;
    anyhow::ensure!(
        end.timestamp() * 1000 >= ottla_io::now_ms(),
        "the authority {} expired on {}, so peers would refuse its certificates; choose a new directory, and give its \
         {AUTHORITY} to all nodes and clients",
        certificate.display(),
        end.to_datetime().date()
    );
    Ok((text, issuer))
}

/// Creates a certificate for a host and its key.
fn certificate(host: &str, issuer: &Issuer<'_, KeyPair>) -> anyhow::Result<(String, String)> {
    let mut names = vec![host.to_owned()];
    if host == LOCAL_HOST {
        names.extend(["127.0.0.1".to_owned(), "::1".to_owned()]);
    }
    let pair = KeyPair::generate()?;
    let mut params = params(host, names).with_context(|| format!("{host} is not a valid host name"))?;
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let certificate = params.signed_by(&pair, issuer)?;
    Ok((certificate.pem(), pair.serialize_pem()))
}

fn params(name: &str, hosts: Vec<String>) -> anyhow::Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date_time_ymd(2026, 1, 1), date_time_ymd(2046, 1, 1));
    Ok(params)
}

/// Writes a file unless it exists; returns whether it did not.
fn write_new(path: &Path, mode: u32, text: &str) -> anyhow::Result<bool> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let written = match opened {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(false),
        opened => opened.and_then(|mut file| file.write_all(text.as_bytes())),
    };
    written.with_context(|| format!("cannot write {}", path.display())).map(|()| true)
}

#[cfg(test)]
mod tests {
    use ottla_tls::{ClientAuth, TlsSettings};

    use super::*;

    #[test]
    fn certificates_share_one_authority() {
        let directory = tempfile::tempdir().unwrap();
        let (first, _) = authority(directory.path()).unwrap();
        let (again, issuer) = authority(directory.path()).unwrap();
        assert_eq!(first, again);
        let (certificate, key) = certificate("localhost", &issuer).unwrap();
        let node = directory.path().join("node.pem");
        assert!(write_new(&node, KEY_MODE, &format!("{key}{certificate}{again}")).unwrap());
        assert!(!write_new(&node, KEY_MODE, "").unwrap());
        let pem = |path: &Path| Some(path.display().to_string());
        let settings = TlsSettings {
            keystore_type: "PEM".to_owned(),
            keystore_location: pem(&node),
            truststore_type: "PEM".to_owned(),
            truststore_location: pem(&directory.path().join(AUTHORITY)),
            ..TlsSettings::default()
        };
        settings.server(ClientAuth::Required).unwrap();
        settings.client().unwrap();
    }

    #[test]
    fn expired_authority_is_refused() {
        let (directory, pair) = (tempfile::tempdir().unwrap(), KeyPair::generate().unwrap());
        let mut old = params("old", Vec::new()).unwrap();
        (old.not_before, old.not_after) = (date_time_ymd(2019, 1, 1), date_time_ymd(2020, 1, 1));
        fs::write(directory.path().join(AUTHORITY), old.self_signed(&pair).unwrap().pem()).unwrap();
        fs::write(directory.path().join(AUTHORITY_KEY), pair.serialize_pem()).unwrap();
        let error = authority(directory.path()).err().unwrap().to_string();
        assert!(error.contains("expired on 2020-01-01"), "{error}");
    }
}
