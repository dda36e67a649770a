//! `--secure`: TLS, logins and ACLs for a local cluster.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, absolute};

use anyhow::{Context, ensure};
use ottla_service::random_text;

use super::directory::Directory;

const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// The certificates and the first two users of a cluster.
pub(super) struct Secure {
    /// The name in the certificate.
    pub(super) host: String,
    key_store: String,
    authority: String,
    node_password: String,
    admin_password: String,
}

impl Secure {
    /// Finds the certificate of `host`. The passwords are made at the first start, and stay in the cluster's directory.
    pub(super) fn new(certificates: &str, host: &str, directory: &Directory) -> anyhow::Result<Self> {
        let is_loopback = host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let host = if is_loopback { "localhost" } else { host };
        let file = |name: &str| {
            let path = absolute(Path::new(certificates).join(name)).context("--secure: invalid path")?;
            ensure!(
                path.exists(),
                "--secure: {} does not exist; create it with: ottla tls {certificates} {host}",
                path.display()
            );
            Ok(path.display().to_string())
        };
        let (key_store, authority) = (file(&format!("{host}.pem"))?, file("ca.pem")?);
        let password = |user: &str| {
            let name = format!("{user}.password");
            if let Ok(bytes) = fs::read(directory.file(&name))
                && let Ok(password) = ottla_java::text::decode(&bytes)
            {
                return Ok(password.trim().to_owned());
            }
            let password = random_text::<16>();
            directory.write(&name, &format!("{password}\n")).map(|()| password)
        };
        Ok(Self {
            host: host.to_owned(),
            key_store,
            authority,
            node_password: password("node")?,
            admin_password: password("admin")?,
        })
    }

    /// The users of a new cluster.
    pub(super) fn users(&self) -> Vec<String> {
        let users = [("node", &self.node_password), ("admin", &self.admin_password)];
        users.map(|(name, password)| format!("SCRAM-SHA-512=[name={name},password={password}]")).into()
    }

    /// The settings of each node.
    pub(super) fn of_nodes(&self) -> Vec<(&'static str, String)> {
        let login = format!("username=\"node\" password=\"{}\"", self.node_password);
        let values = [
            ("listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL"),
            ("inter.broker.listener.name", "SASL_SSL"),
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &self.key_store),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &self.authority),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
            ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512"),
            ("listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config", &format!("{SCRAM} {login};")),
            // Controllers know the users of SCRAM only after they have formed a quorum.
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("listener.name.controller.sasl.enabled.mechanisms", "PLAIN"),
            (
                "listener.name.controller.plain.sasl.jaas.config",
                &format!("{PLAIN} {login} user_node=\"{}\";", self.node_password),
            ),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:node;User:admin"),
            ("ottla.http.login", "required"),
        ];
        values.map(|(key, value)| (key, value.to_owned())).into()
    }

    /// The settings of the administrator's clients.
    pub(super) fn of_admin(&self) -> Vec<(&'static str, String)> {
        let values = [
            ("security.protocol", "SASL_SSL"),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &self.authority),
            ("sasl.mechanism", "SCRAM-SHA-512"),
            (
                "sasl.jaas.config",
                &format!("{SCRAM} username=\"admin\" password=\"{}\";", self.admin_password),
            ),
        ];
        values.map(|(key, value)| (key, value.to_owned())).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_outlast_a_restart() {
        let temporary = tempfile::tempdir().unwrap();
        let certificates = temporary.path().to_str().unwrap();
        let secure =
            || Secure::new(certificates, "127.0.0.1", &Directory::new(&temporary.path().join("data")));
        let missing = secure().err().unwrap().to_string();
        assert!(
            missing.ends_with(&format!("create it with: ottla tls {certificates} localhost")),
            "{missing}"
        );
        for name in ["localhost.pem", "ca.pem"] {
            fs::write(temporary.path().join(name), "").unwrap();
        }
        let (first, second) = (secure().unwrap(), secure().unwrap());
        assert_eq!(first.users(), second.users());
        assert_ne!(first.node_password, first.admin_password);
    }
}
