//! The certificate of the nodes' listener for TLS, which ends soon after the cluster has started.

use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{fs, thread};

use anyhow::ensure;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

use super::terminal::Terminal;
use crate::network::{self, NODES};

pub(super) const TLS_PORT: u16 = 9094;
const KEY_STORE: &str = "/run/node.pem";
const AUTHORITY: &str = "/run/authority.pem";
const CLIENT_SETTINGS: &str = "/run/client.properties";

const FIRST_LIFETIME: Duration = Duration::from_secs(15);
const RENEWED_LIFETIME: Duration = Duration::from_secs(365 * 86_400);

#[derive(Debug)]
pub(super) struct Certificate {
    issuer: Issuer<'static, KeyPair>,
    created: Instant,
    /// From the fault until the renewal.
    pub(super) is_expired: bool,
}

pub(super) fn node_settings() -> String {
    format!("ssl.keystore.type=PEM\nssl.keystore.location={KEY_STORE}\n")
}

impl Certificate {
    pub(super) fn create() -> anyhow::Result<Self> {
        let (key, mut params) = (KeyPair::generate()?, CertificateParams::default());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority");
        fs::write(AUTHORITY, params.self_signed(&key)?.pem())?;
        fs::write(
            CLIENT_SETTINGS,
            format!("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={AUTHORITY}\n"),
        )?;
        let certificate =
            Self { issuer: Issuer::new(params, key), created: Instant::now(), is_expired: false };
        certificate.issue(FIRST_LIFETIME)?;
        Ok(certificate)
    }

    pub(super) fn await_end(&mut self) {
        // A certificate is valid during its last second.
        thread::sleep((FIRST_LIFETIME + Duration::from_secs(1)).saturating_sub(self.created.elapsed()));
        self.is_expired = true;
    }

    pub(super) fn renew(&mut self) -> anyhow::Result<()> {
        self.is_expired = false;
        self.issue(RENEWED_LIFETIME)
    }

    fn issue(&self, lifetime: Duration) -> anyhow::Result<()> {
        let (key, mut params) = (KeyPair::generate()?, CertificateParams::new(NODES.map(network::host))?);
        params.not_after = date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed()? + lifetime;
        let part = format!("{KEY_STORE}.part");
        fs::write(&part, key.serialize_pem() + &params.signed_by(&key, &self.issuer)?.pem())?;
        Ok(fs::rename(part, KEY_STORE)?)
    }
}

/// Fails unless a new client with TLS reaches the node.
pub(super) fn connect(terminal: &Terminal, node: i32) -> anyhow::Result<()> {
    let address = format!("{}:{TLS_PORT}", network::host(node));
    let output = terminal.run_quietly(
        None,
        &format!("ottla lag --bootstrap-server {address} --command-config {CLIENT_SETTINGS}"),
    )?;
    ensure!(output.is_ok, "clients with TLS fail: {}", output.text.lines().next().unwrap_or_default());
    Ok(())
}
