//! Checks that a node answers before a tool starts its work, since a client by itself would retry for a minute.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use ottla_client::{Address, ClientConfig, ConnectionError, NoNodeAnswers, OtherProtocol, find_node};

use super::arguments::Arguments;
use super::option_spec::OptionSpec;
use super::starting_node;
use super::tool::Stop;
use crate::times::parse_duration;

/// How long to wait for a node that does not answer. Some of Kafka's tools have an option of this name with another
/// meaning.
pub const TIMEOUT: OptionSpec =
    OptionSpec::value("timeout", "DURATION", "How long to wait for an unresponsive node, such as 30s or 2m.")
        .with_default("3s");

const LIMIT: Duration = Duration::from_secs(3);

/// How long to retry a port of this machine that refuses connections while no node is starting.
const REFUSED_LIMIT: Duration = Duration::from_millis(400);

impl Arguments {
    /// Waits until a node answers, for `--timeout` at most, and returns the address of the first that does.
    pub async fn find_node(&self, config: &ClientConfig) -> Result<Option<Address>, Stop> {
        self.search(self.node_timeout()?, self.has(&TIMEOUT), config, " To wait longer, use --timeout 30s.")
            .await
    }

    /// The value of `--timeout`.
    pub(super) fn node_timeout(&self) -> Result<Duration, Stop> {
        let text = self.value(&TIMEOUT)?.unwrap_or_default();
        let wrong = || {
            Stop::Usage(format!(
                "--timeout {text} is not a valid duration; use a value such as 30s, 500ms or 2m."
            ))
        };
        parse_duration(text).ok_or_else(wrong)
    }

    /// The same for a tool whose `--timeout` has another meaning or is a plain number. `None` stands for the default.
    pub async fn find_node_within(
        &self,
        limit: Option<Duration>,
        config: &ClientConfig,
    ) -> Result<Option<Address>, Stop> {
        self.search(limit.unwrap_or(LIMIT), limit.is_some(), config, "").await
    }

    /// Called by the name of Kafka's script, a tool only warns and keeps trying, as Kafka's does: scripts start a node
    /// and use it in the next line.
    async fn search(
        &self,
        limit: Duration,
        is_chosen: bool,
        config: &ClientConfig,
        longer: &str,
    ) -> Result<Option<Address>, Stop> {
        let mut found = find_node(config, if is_chosen { limit } else { REFUSED_LIMIT }).await;
        if !is_chosen && found.as_ref().is_err_and(|none| !is_final(none, starting_node::is_there)) {
            found = find_node(config, limit).await;
        }
        match found {
            Ok(address) => Ok(Some(address)),
            Err(none) if self.is_of_script() => {
                tracing::warn!("{none}; retrying");
                Ok(None)
            }
            Err(none) => Err(Stop::Message(format!("{none}\n{}", remedy(&none, longer)))),
        }
    }
}

/// Whether waiting longer cannot help: no address may still start to answer.
fn is_final(none: &NoNodeAnswers, is_node_starting: impl Fn() -> bool) -> bool {
    let is_local = |address: &Address| {
        let ip = address.host.parse::<IpAddr>();
        address.host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
    };
    let is_refused = |error: &ConnectionError| match error {
        ConnectionError::Connect { error, .. } => error.kind() == ErrorKind::ConnectionRefused,
        _ => false,
    };
    let is_settled = |error: &ConnectionError| {
        error.is_controller_port()
            || matches!(
                error,
                ConnectionError::OtherProtocol(_)
                    | ConnectionError::Authentication(_)
                    | ConnectionError::Tls { .. }
                    | ConnectionError::Resolve { .. }
            )
    };
    let is_dead = |address, error| is_settled(error) || (is_refused(error) && is_local(address));
    none.causes.iter().all(|(address, error)| is_dead(address, error))
        && !(none.causes.iter().any(|(_, error)| is_refused(error)) && is_node_starting())
}

fn remedy(none: &NoNodeAnswers, longer: &str) -> String {
    let any = |is_cause: fn(&ConnectionError) -> bool| none.causes.iter().any(|(_, error)| is_cause(error));
    if any(|error| error.to_string().contains("node's certificate has expired")) {
        "The node reloads the certificate file when you replace it. To find the file, run this on the node's machine: \
         ottla server FILE --check".to_owned()
    } else if any(|error| error.to_string().contains("CertificateExpired")) {
        // With TLS 1.3, the node's refusal arrives after the handshake.
        "This client's certificate has expired: replace its key store.".to_owned()
    } else if any(|error| matches!(error, ConnectionError::Connect { .. }) && !error.is_controller_port()) {
        format!(
            "Run ottla in another terminal to start a node, or specify another node with --bootstrap-server.{longer}"
        )
    } else if any(is_of_settings) {
        "Write these settings to a file, one per line (such as security.protocol=SSL), and pass the file with \
         --command-config FILE."
            .to_owned()
    } else {
        "Specify the node with --bootstrap-server HOST:PORT.".to_owned()
    }
}

/// Whether the address is right and the client's settings are wrong.
const fn is_of_settings(error: &ConnectionError) -> bool {
    matches!(
        error,
        ConnectionError::OtherProtocol(OtherProtocol::Tls)
            | ConnectionError::Authentication(_)
            | ConnectionError::Tls { .. }
    )
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;

    fn none(causes: &[(&str, ConnectionError)]) -> NoNodeAnswers {
        let cause = |(host, error): &(&str, ConnectionError)| (Address::new(*host, 9092), error.clone());
        NoNodeAnswers { causes: causes.iter().map(cause).collect() }
    }

    fn refused() -> ConnectionError {
        let error = Arc::new(io::Error::from(ErrorKind::ConnectionRefused));
        ConnectionError::Connect { address: "127.0.0.1:9092".to_owned(), error }
    }

    #[test]
    fn refused_port_is_retried_only_while_a_node_may_start() {
        let tls = || ConnectionError::OtherProtocol(OtherProtocol::Tls);
        let silent = ConnectionError::ConnectTimedOut { address: String::new(), after: LIMIT };
        for (causes, is_starting, expected) in [
            (&[("localhost", refused())][..], false, true),
            (&[("::1", refused()), ("127.0.0.1", refused())], false, true),
            (&[("localhost", refused())], true, false),
            (&[("far", refused())], false, false),
            (&[("far", tls())], true, true),
            (&[("far", silent)], false, false),
        ] {
            assert_eq!(is_final(&none(causes), || is_starting), expected, "{causes:?}");
        }
    }

    #[test]
    fn advice_fits_the_cause() {
        let remedy = |error| remedy(&none(&[("a", error)]), "");
        assert!(remedy(refused()).starts_with("Run ottla in another terminal"));
        for of_settings in [
            ConnectionError::OtherProtocol(OtherProtocol::Tls),
            ConnectionError::Authentication("this port wants a login".to_owned()),
        ] {
            assert!(remedy(of_settings).ends_with("--command-config FILE."));
        }
        let controller = ConnectionError::controller_port("a:9093".to_owned());
        assert_eq!(remedy(controller), "Specify the node with --bootstrap-server HOST:PORT.");
    }
}
