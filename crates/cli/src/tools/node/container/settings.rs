//! From the variables of a container to the settings of its node.
//!
//! The rules are those of Apache Kafka's image: after the prefix `KAFKA_`, one underscore stands for a dot, two for an
//! underscore and three for a dash.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

use super::Variables;

pub(super) const ADVERTISED_LISTENERS: &str = "KAFKA_ADVERTISED_LISTENERS";
const LISTENERS: &str = "KAFKA_LISTENERS";
const OPTIONS: &str = "KAFKA_OPTS";
const PREFIX: &str = "KAFKA_";

/// Variables for the Java machine, its log and the image itself.
const NO_SETTINGS: [&str; 12] = [
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_PORT",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    OPTIONS,
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
];

/// Settings that only a user makes who describes the whole node.
const OF_NODE: [&str; 7] = [
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "listeners",
    "node.id",
    "process.roles",
];

/// Variables that cannot work.
#[derive(Debug, Error)]
pub(super) enum SettingError {
    #[error(
        "KAFKA_ADVERTISED_LISTENERS is not supported on a KRaft controller. Remove it, since clients connect to brokers"
    )]
    AdvertisedController,
    #[error(
        "KAFKA_OPTS environment variable not set. An advertised listener uses SASL, which requires a JAAS file: \
         set KAFKA_OPTS=-Djava.security.auth.login.config=FILE"
    )]
    NoLogins,
    #[error(
        "{variable} environment variable not set. An advertised listener uses SSL, so it must name a file in {}",
        folder.display()
    )]
    NoSecret { variable: &'static str, folder: PathBuf },
    #[error("cannot read {}, which {variable} names: {cause}", path.display())]
    Unreadable { path: PathBuf, variable: &'static str, cause: io::Error },
}

/// The configuration in the format of a properties file. Values stay as they are, so a backslash must be written twice,
/// as in such a file.
pub(super) fn to_properties(variables: &Variables) -> String {
    let settings = variables.iter().filter_map(|(name, value)| Some((key_of(name)?, value)));
    settings.map(|(key, value)| format!("{key}={value}\n")).collect()
}

/// The key that a variable sets, if it is a setting.
fn key_of(variable: &str) -> Option<String> {
    let name = variable.strip_prefix(PREFIX).filter(|name| !name.is_empty())?;
    let is_setting = !NO_SETTINGS.contains(&variable);
    is_setting.then(|| name.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_"))
}

/// Whether the variables describe a node of their own, and not just some settings of the default one.
pub(super) fn describe_node(variables: &Variables) -> bool {
    variables.keys().filter_map(|name| key_of(name)).any(|key| OF_NODE.contains(&key.as_str()))
}

/// Refuses advertised listeners of a controller, and removes an empty list.
pub(super) fn check_advertised_listeners(variables: &mut Variables) -> Result<(), SettingError> {
    let Some(listeners) = variables.remove(ADVERTISED_LISTENERS) else { return Ok(()) };
    // Testcontainers for .NET adds a comma after the last listener.
    let listeners = listeners.trim_end_matches(',');
    if listeners.is_empty() {
        return Ok(());
    }
    if variables.get("KAFKA_PROCESS_ROLES").is_some_and(|roles| roles == "controller") {
        return Err(SettingError::AdvertisedController);
    }
    variables.insert(ADVERTISED_LISTENERS.to_owned(), listeners.to_owned());
    Ok(())
}

/// Listens on the ports of the advertised listeners, unless there are listeners.
pub(super) fn add_listeners(variables: &mut Variables) {
    let has_listeners = variables.get(LISTENERS).is_some_and(|listeners| !listeners.is_empty());
    if let Some(advertised) = variables.get(ADVERTISED_LISTENERS).filter(|_| !has_listeners) {
        let listeners: Vec<String> = advertised.split(',').map(on_all_addresses).collect();
        variables.insert(LISTENERS.to_owned(), listeners.join(","));
    }
}

/// `NAME://HOST:PORT` with the wildcard address as the host.
fn on_all_addresses(listener: &str) -> String {
    match (listener.split_once("://"), listener.rsplit_once(':')) {
        (Some((name, _)), Some((_, port))) => format!("{name}://0.0.0.0:{port}"),
        // The node reports what is wrong with it.
        _ => listener.to_owned(),
    }
}

/// Fails if an advertised listener has logins but no variable says who may log in.
pub(super) fn check_logins(variables: &Variables) -> Result<(), SettingError> {
    let listeners = variables.get(ADVERTISED_LISTENERS).map_or("", String::as_str);
    let uses_sasl = listeners.split_once("SASL_").is_some_and(|(_, rest)| rest.contains("://"));
    let has_logins = |name: &String| name == OPTIONS || name.ends_with("SASL_JAAS_CONFIG");
    if uses_sasl && !variables.keys().any(has_logins) { Err(SettingError::NoLogins) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use ottla_config::{ProcessRoles, ServerConfig};

    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Variables {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn keys() {
        for (variable, key) in [
            ("KAFKA_LISTENERS", Some("listeners")),
            ("KAFKA_ABC_DEF", Some("abc.def")),
            ("KAFKA_ABC___DEF", Some("abc-def")),
            ("KAFKA_ABC__DEF", Some("abc_def")),
            ("KAFKA_VALID___PROPERTY__ALL_CASES", Some("valid-property_all.cases")),
            ("KAFKA_KAFKA_VALID_PROPERTY", Some("kafka.valid.property")),
            ("KAFKA_HEAP_OPTS", None),
            ("KAFKA_", None),
            ("CLUSTER_ID", None),
        ] {
            assert_eq!(key_of(variable).as_deref(), key, "{variable}");
        }
    }

    /// The settings that the examples of Apache Kafka's image share.
    const SHARED: [(&str, &str); 4] = [
        ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_LOG_DIRS", "/tmp/kraft-combined-logs"),
        ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
    ];
    const PROTOCOLS: (&str, &str) = (
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT,BROKER:PLAINTEXT",
    );

    /// An example with the id and the roles of its node.
    struct Example {
        name: &'static str,
        variables: &'static [(&'static str, &'static str)],
        node_id: i32,
        roles: ProcessRoles,
    }

    const BOTH: ProcessRoles = ProcessRoles { broker: true, controller: true };

    const EXAMPLES: [Example; 5] = [
        Example {
            name: "a single node",
            variables: &[
                PROTOCOLS,
                ("KAFKA_NODE_ID", "1"),
                (ADVERTISED_LISTENERS, "PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092"),
                ("KAFKA_PROCESS_ROLES", "broker,controller"),
                ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@broker:29093"),
                (LISTENERS, "CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092"),
                ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
            ],
            node_id: 1,
            roles: BOTH,
        },
        Example {
            name: "one of three nodes",
            variables: &[
                PROTOCOLS,
                ("KAFKA_NODE_ID", "2"),
                ("KAFKA_PROCESS_ROLES", "broker,controller"),
                ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093"),
                (LISTENERS, "PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092"),
                ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
                (ADVERTISED_LISTENERS, "PLAINTEXT://kafka-2:19092,PLAINTEXT_HOST://localhost:39092"),
            ],
            node_id: 2,
            roles: BOTH,
        },
        Example {
            name: "a controller",
            variables: &[
                ("KAFKA_NODE_ID", "3"),
                ("KAFKA_PROCESS_ROLES", "controller"),
                ("KAFKA_CONTROLLER_QUORUM_VOTERS", "3@controller-3:9093"),
                (LISTENERS, "CONTROLLER://:9093"),
                (ADVERTISED_LISTENERS, ""),
            ],
            node_id: 3,
            roles: ProcessRoles { broker: false, controller: true },
        },
        Example {
            name: "a broker whose listeners follow from the advertised ones",
            variables: &[
                PROTOCOLS,
                ("KAFKA_NODE_ID", "4"),
                ("KAFKA_PROCESS_ROLES", "broker"),
                ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@controller-1:9093"),
                ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
                (ADVERTISED_LISTENERS, "PLAINTEXT://kafka-4:19092,PLAINTEXT_HOST://localhost:29092"),
            ],
            node_id: 4,
            roles: ProcessRoles { broker: true, controller: false },
        },
        Example {
            name: "Testcontainers for .NET",
            variables: &[
                PROTOCOLS,
                ("KAFKA_NODE_ID", "1"),
                ("KAFKA_BROKER_ID", "1"),
                ("KAFKA_PROCESS_ROLES", "broker,controller"),
                ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9094"),
                (LISTENERS, "PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094"),
                ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
                ("KAFKA_LOG_FLUSH_INTERVAL_MESSAGES", "9223372036854775807"),
                (ADVERTISED_LISTENERS, "PLAINTEXT://127.0.0.1:32768,BROKER://172.17.0.2:9093,"),
            ],
            node_id: 1,
            roles: BOTH,
        },
    ];

    #[test]
    fn examples_are_valid_configurations() {
        for Example { name, variables: own, node_id, roles } in EXAMPLES {
            let mut variables = variables(&[&SHARED[..], own].concat());
            check_advertised_listeners(&mut variables).unwrap();
            add_listeners(&mut variables);
            let text = to_properties(&variables);
            let config = ServerConfig::from_properties("server.properties", text.as_bytes());
            let config = config.unwrap_or_else(|errors| panic!("{name}: {errors}"));
            assert_eq!(config.warnings, [""; 0], "{name}");
            assert_eq!((config.node_id, config.process_roles), (node_id, roles), "{name}");
        }
    }

    #[test]
    fn listeners_follow_from_the_advertised_ones() {
        let mut variables =
            variables(&[(ADVERTISED_LISTENERS, "PLAINTEXT://[::1]:19092,HOST://localhost:29092")]);
        add_listeners(&mut variables);
        assert_eq!(variables[LISTENERS], "PLAINTEXT://0.0.0.0:19092,HOST://0.0.0.0:29092");
        variables.insert(LISTENERS.to_owned(), "PLAINTEXT://:1".to_owned());
        add_listeners(&mut variables);
        assert_eq!(variables[LISTENERS], "PLAINTEXT://:1");
    }

    #[test]
    fn controllers_advertise_nothing() {
        let mut controller =
            variables(&[("KAFKA_PROCESS_ROLES", "controller"), (ADVERTISED_LISTENERS, "PLAINTEXT://a:1")]);
        let error = check_advertised_listeners(&mut controller).unwrap_err().to_string();
        assert!(
            error.starts_with("KAFKA_ADVERTISED_LISTENERS is not supported on a KRaft controller."),
            "{error}"
        );
    }

    #[test]
    fn sasl_listeners_need_logins() {
        let advertised = (ADVERTISED_LISTENERS, "SASL_PLAINTEXT://localhost:9092");
        assert!(check_logins(&variables(&[advertised])).is_err());
        for logins in [OPTIONS, "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG"] {
            check_logins(&variables(&[advertised, (logins, "x")])).unwrap();
        }
        check_logins(&variables(&[(ADVERTISED_LISTENERS, "PLAINTEXT://localhost:9092")])).unwrap();
    }
}
