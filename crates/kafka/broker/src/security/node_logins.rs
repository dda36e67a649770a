//! TLS and logins of this node's connections to other nodes.

use ottla_config::{Endpoint, ListenerName, ServerConfig};
use ottla_link::{KerberosLogin, Login, LoginCredentials, Security};
use ottla_sasl::{Credentials, Mechanism};
use tracing::warn;

use super::listener::{SecurityError, SecurityProblem, login_module, tls_settings};

/// Security settings of connections to other nodes.
#[derive(Debug, Clone, Default)]
pub struct NodeLogins {
    /// For brokers: those of `inter.broker.listener.name`.
    pub brokers: Security,
    /// For controllers: those of the first name in `controller.listener.names`.
    pub controllers: Security,
}

impl NodeLogins {
    /// Reads the configuration.
    ///
    /// # Errors
    ///
    /// The configuration of a login is incomplete, or a key store or trust store cannot be read.
    pub fn new(config: &ServerConfig) -> Result<Self, SecurityError> {
        let listeners = &config.listeners;
        let endpoint = |listener: &ListenerName, protocol| Endpoint {
            listener: listener.clone(),
            security_protocol: protocol,
            host: None,
            port: 0,
        };
        let brokers = endpoint(&listeners.inter_broker_listener, listeners.inter_broker_security_protocol);
        // A controller sends no requests to brokers.
        let brokers = match config.process_roles.broker {
            true => security(config, &brokers, &config.keys.sasl.sasl_mechanism_inter_broker_protocol)?,
            false => Security::default(),
        };
        let controllers = controller_listener(config).and_then(|name| {
            let protocol = *listeners.security_protocols.get(&name)?;
            Some(endpoint(&name, protocol))
        });
        let mechanism = &config.keys.kraft.sasl_mechanism_controller_protocol;
        let controllers = match controllers {
            Some(endpoint) => security(config, &endpoint, mechanism)?,
            None => Security::default(),
        };
        Ok(Self { brokers, controllers })
    }

    /// Reads the key stores and trust stores again, as the [listeners](super::ListenerSecurity::reload) do: other nodes that ask
    /// for a certificate would refuse the old one once it has expired.
    pub fn reload(&self, config: &ServerConfig) {
        let renew = |security: &Security, listener: &ListenerName| {
            let read = || Ok::<_, SecurityProblem>(security.renew(tls_settings(config, listener)?)?);
            if let Err(error) = read() {
                warn!(%listener, %error, "cannot reload certificates for connections to other nodes: the old ones stay in use");
            }
        };
        renew(&self.brokers, &config.listeners.inter_broker_listener);
        if let Some(listener) = controller_listener(config) {
            renew(&self.controllers, &listener);
        }
    }
}

pub(super) fn controller_listener(config: &ServerConfig) -> Option<ListenerName> {
    ListenerName::new(config.listeners.controller_listener_names.first()?)
}

fn security(config: &ServerConfig, endpoint: &Endpoint, mechanism: &str) -> Result<Security, SecurityError> {
    let read = || {
        let protocol = endpoint.security_protocol;
        let tls = protocol.uses_tls().then(|| tls_settings(config, &endpoint.listener)).transpose()?;
        let login = if protocol.uses_sasl() { Some(login(config, endpoint, mechanism)?) } else { None };
        Ok::<_, SecurityProblem>(Security::new(tls, login)?)
    };
    read().map_err(|problem| SecurityError::new(&endpoint.listener, problem))
}

/// The node logs in with `username` and `password`, or the keytab, of its own listener's login module.
fn login(config: &ServerConfig, endpoint: &Endpoint, mechanism: &str) -> Result<Login, SecurityProblem> {
    let parsed: Result<Mechanism, _> = mechanism.parse();
    let mechanism = parsed.map_err(|_| {
        SecurityProblem::Other(format!(
            "{mechanism} is not available for authentication between nodes: set \
             sasl.mechanism.inter.broker.protocol and sasl.mechanism.controller.protocol"
        ))
    })?;
    let key = ServerConfig::jaas_key(&endpoint.listener, mechanism.as_str());
    let module = login_module(config, endpoint, mechanism)?;
    let module = module.ok_or_else(|| {
        let hint = match mechanism {
            Mechanism::Gssapi => {
                "; or choose another mechanism with sasl.mechanism.inter.broker.protocol and \
             sasl.mechanism.controller.protocol"
            }
            _ => "",
        };
        SecurityProblem::Other(format!("{key} is not set, but nodes need it to log in{hint}"))
    })?;
    if mechanism == Mechanism::Gssapi {
        let keys = config.for_mechanism(&endpoint.listener, mechanism.as_str())?.sasl;
        let login = KerberosLogin::read(&module, keys.sasl_kerberos_service_name.as_deref())?;
        if login.service.is_none() {
            return Err(SecurityProblem::Other(
                "sasl.kerberos.service.name is not set, but nodes need it to log in".to_owned(),
            ));
        }
        return Ok(Login { mechanism, credentials: LoginCredentials::Kerberos(login) });
    }
    if mechanism == Mechanism::Oauthbearer {
        return Err(SecurityProblem::Other(
            "OAUTHBEARER is not supported for authentication between nodes yet".to_owned(),
        ));
    }
    let option = |name: &str| {
        let option = module.option(name).cloned();
        option.ok_or_else(|| {
            SecurityProblem::Other(format!("{key} has no {name}, but nodes need it to log in"))
        })
    };
    let credentials = Credentials::Password {
        username: option("username")?.expose().to_owned(),
        password: option("password")?,
    };
    Ok(Login { mechanism, credentials: LoginCredentials::Fixed(credentials) })
}

#[cfg(test)]
mod tests {
    use ottla_config::Written;

    use super::*;

    fn logins(more: &str) -> Result<NodeLogins, SecurityError> {
        let text = format!(
            "node.id=1\ncontroller.quorum.voters=1@localhost:9093\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT\n\
             inter.broker.listener.name=EXTERNAL\nsasl.mechanism.inter.broker.protocol=PLAIN\n{more}"
        );
        let written = Written::from_file("server.properties", text.as_bytes()).unwrap();
        NodeLogins::new(&ServerConfig::from_written(&written).unwrap())
    }

    #[test]
    fn only_brokers_need_the_login_of_brokers() {
        logins("process.roles=controller\nlisteners=CONTROLLER://:9093").unwrap();
        let both = "process.roles=broker,controller\nlisteners=CONTROLLER://:9093,EXTERNAL://:9092\n\
                    sasl.enabled.mechanisms=PLAIN";
        let error = logins(both).unwrap_err().to_string();
        assert!(error.contains("nodes need it to log in"), "{error}");
    }
}
