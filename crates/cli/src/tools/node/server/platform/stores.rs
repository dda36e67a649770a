//! TLS at the ports of the services. Each takes Kafka's keys `ssl.*`, and those of a listener with its name before them.

use std::convert::Infallible;
use std::sync::Arc;

use ottla_config::Written;
use ottla_security::PrincipalRules;
use ottla_tls::{ClientAuth, StoreWatch, TlsSettings, rustls};

const CLIENT_AUTH: &str = "ssl.client.auth";

/// The prefixes of an address with TLS and of one without.
pub(super) const HTTP: [&str; 2] = ["https://", "http://"];
pub(super) const MQTT: [&str; 2] = ["mqtts://", "mqtt://"];
pub(super) const POSTGRES: [&str; 2] = ["postgresql+tls://", "postgresql://"];

/// Key stores and trust stores in the node's configuration.
pub(super) struct Stores<'a>(&'a Written);

/// Where a port listens, and how it is encrypted.
#[derive(Default)]
pub(super) struct Port<'a> {
    /// `HOST:PORT`.
    pub(super) host: &'a str,
    pub(super) tls: Option<Arc<rustls::ServerConfig>>,
    pub(super) stores: Option<StoreWatch>,
    /// For calls to this port, and to the same one of other nodes.
    pub(super) peer_tls: Option<Arc<rustls::ClientConfig>>,
    /// What `peer_tls` is made of, for the process for queries.
    pub(super) settings: Option<TlsSettings>,
    /// `ssl.principal.mapping.rules`, if the port asks for certificates.
    pub(super) certificates: Option<PrincipalRules>,
    /// Whether only callers with a trusted certificate can connect.
    pub(super) needs_certificate: bool,
}

impl<'a> Stores<'a> {
    pub(super) const fn new(written: &'a Written) -> Self {
        Self(written)
    }

    /// The port of the service `name` at an address. With `inherits`, the node's `ssl.client.auth` applies unless the port has its own.
    pub(super) fn port<'b>(
        &self,
        name: &str,
        address: &'b str,
        [encrypted, plain]: [&str; 2],
        inherits: bool,
    ) -> Result<Port<'b>, String> {
        let prefix = format!("listener.name.{name}.");
        let own = |key: &str| self.0.text(&format!("{prefix}{key}"));
        let value = |key: &str| own(key).or_else(|| self.0.text(key));
        let client_auth =
            match own(CLIENT_AUTH).or_else(|| value(CLIENT_AUTH).filter(|_| inherits)).map(str::trim) {
                None | Some("none") => ClientAuth::None,
                Some("requested") => ClientAuth::Requested,
                Some("required") => ClientAuth::Required,
                Some(other) => {
                    return Err(format!("{prefix}{CLIENT_AUTH} is {other}; use required, requested or none"));
                }
            };
        let needs_certificate = client_auth == ClientAuth::Required;
        let Some(host) = address.strip_prefix(encrypted) else {
            if needs_certificate && own(CLIENT_AUTH).is_some() {
                return Err(format!(
                    "{prefix}{CLIENT_AUTH}=required applies only to TLS, so the listener needs an address that begins with {encrypted}"
                ));
            }
            return Ok(Port { host: address.strip_prefix(plain).unwrap_or(address), ..Port::default() });
        };
        let Ok(settings) = TlsSettings::from_keys(|key| Ok::<_, Infallible>(value(key).map(str::to_owned)));
        let mapping = value("ssl.principal.mapping.rules").unwrap_or("DEFAULT").parse();
        let mapping = mapping.map_err(|error| format!("ssl.principal.mapping.rules: {error}"))?;
        let settings = settings.with_files(|key| self.0.file_of(&prefix, key));
        let (tls, stores) = settings.watched_server(client_auth).map_err(|error| error.to_string())?;
        Ok(Port {
            host,
            tls: Some(tls),
            stores: Some(stores),
            peer_tls: Some(settings.peer_client().map_err(|error| error.to_string())?),
            settings: Some(settings),
            certificates: (client_auth != ClientAuth::None).then_some(mapping),
            needs_certificate,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(file: &str, address: &'static str) -> Result<&'static str, String> {
        let written = Written::from_file("server.properties", file.as_bytes()).unwrap();
        Stores::new(&written).port("rest", address, HTTP, true).map(|port| port.host)
    }

    #[test]
    fn https_address_enables_tls() {
        assert_eq!(host("", "localhost:8080"), Ok("localhost:8080"));
        assert_eq!(host("ssl.client.auth=required", "http://localhost:8080"), Ok("localhost:8080"));
        assert!(host("", "https://localhost:8443").unwrap_err().contains("ssl.keystore.location"));
    }

    #[test]
    fn client_auth_is_never_ignored() {
        let refusal = |value: &str| {
            host(&format!("listener.name.rest.ssl.client.auth={value}"), "localhost:8084")
                .err()
                .unwrap_or_default()
        };
        assert!(refusal("required").ends_with("needs an address that begins with https://"));
        assert!(refusal("true").ends_with("use required, requested or none"));
        assert_eq!(refusal("none"), "");
    }
}
