//! The configuration file: invalid values, and keys that a node reads differently from Apache Kafka's.

use ottla_config::{ServerConfig, Written};

use super::super::problems;
use super::findings::Findings;

/// Keys without effect whose absence clients notice, each with what to do.
const CONSEQUENCES: &[(&str, &str)] = &[
    (
        "sasl.server.callback.handler.class",
        "clients that authenticate only through this class cannot log in; list them as user_NAME in sasl.jaas.config, or use SCRAM",
    ),
    (
        "sasl.client.callback.handler.class",
        "the node logs in to others with the username and password in sasl.jaas.config; set them there",
    ),
    (
        "sasl.login.callback.handler.class",
        "the node logs in to others with the username and password in sasl.jaas.config; set them there",
    ),
    (
        "principal.builder.class",
        "the node derives principal names as DefaultKafkaPrincipalBuilder does; add ACLs for these names",
    ),
];

/// The usual name of a client's user, which needs no warning.
const DEFAULT_PRINCIPAL_BUILDER: &str =
    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";

/// The resolved configuration; `None` if the node would not start with it.
pub(super) fn resolve(written: &Written, findings: &mut Findings) -> Option<ServerConfig> {
    let errors = match ServerConfig::from_written(written) {
        Ok(config) => return Some(config),
        Err(errors) => errors,
    };
    problems(written, &errors).into_iter().for_each(|problem| findings.stop(problem));
    findings.note(
        "The remaining checks were skipped, because they need valid values. Fix the values and run this check again."
            .to_owned(),
    );
    None
}

/// Adds the keys of the file that are ignored or mean something else.
pub(super) fn compare(written: &Written, config: &ServerConfig, findings: &mut Findings) {
    for warning in &config.warnings {
        let is_unknown = warning.contains(": unknown setting ") && !warning.ends_with('?');
        let remedy =
            if is_unknown { ": nothing here reads it; leave it for Apache Kafka, or remove it" } else { "" };
        findings.differ(format!("{warning}{remedy}"));
    }
    for (origin, name) in written.unused_keys() {
        if written.text(name).is_some_and(|value| value.trim() == DEFAULT_PRINCIPAL_BUILDER) {
            continue;
        }
        let consequence = CONSEQUENCES.iter().find(|(key, _)| name.ends_with(key));
        let remedy = consequence.map_or("leave it for Apache Kafka, or remove it", |(_, remedy)| remedy);
        findings.differ(format!("{origin}: {name} has no effect here: {remedy}"));
    }
}
