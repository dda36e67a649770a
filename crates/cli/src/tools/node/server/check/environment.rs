//! Environment variables of Apache Kafka's scripts, and what a node here does with them.

use std::collections::BTreeMap;

use ottla_cli_frame::JavaOptions;

use super::findings::Findings;
use super::running::RunningNode;

const KAFKA_OPTS: &str = "KAFKA_OPTS";

const PROXIES: [&str; 6] =
    ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];
const NO_PROXY: [&str; 2] = ["NO_PROXY", "no_proxy"];

const NO_JVM: &str = "there is no JVM; leave it for Apache Kafka";
const NO_JMX: &str = "there is no JMX; set ottla.metrics.listener=HOST:PORT, where Prometheus finds the same metrics at /metrics";

/// The variables without effect, each with what to do instead.
const IGNORED: &[(&str, &str)] = &[
    ("JMX_PORT", NO_JMX),
    ("KAFKA_JMX_OPTS", NO_JMX),
    (
        "KAFKA_HEAP_OPTS",
        "there is no Java heap, and unused memory serves as page cache; leave it for Apache Kafka",
    ),
    ("KAFKA_JVM_PERFORMANCE_OPTS", NO_JVM),
    ("KAFKA_GC_LOG_OPTS", NO_JVM),
    (
        "KAFKA_LOG4J_OPTS",
        "the node's log goes to standard output, where the systemd journal collects it; set levels with --log-level or \
         OTTLA_LOG",
    ),
    ("CLASSPATH", "plug-ins in Java are not loaded; leave it for Apache Kafka"),
];

/// The variables with which the node will probably start: those of the running node, or else of this process.
pub(super) struct Environment(BTreeMap<&'static str, String>);

impl Environment {
    pub(super) fn new(variable: &dyn Fn(&str) -> Option<String>, running: Option<&RunningNode>) -> Self {
        let inherited = running.map(RunningNode::environment).unwrap_or_default();
        let value = |name: &str| inherited.get(name).cloned().or_else(|| variable(name));
        let names = IGNORED.iter().map(|(name, _)| *name).chain([KAFKA_OPTS]).chain(PROXIES).chain(NO_PROXY);
        let set =
            names.filter_map(|name| Some((name, value(name).filter(|value| !value.trim().is_empty())?)));
        Self(set.collect())
    }

    /// The system properties in `KAFKA_OPTS`.
    pub(super) fn java_options(&self) -> JavaOptions {
        JavaOptions::parse(self.0.get(KAFKA_OPTS).map_or("", String::as_str))
    }

    /// Whether requests to other servers go through a proxy.
    pub(super) fn has_proxy(&self) -> bool {
        let is_off =
            NO_PROXY.iter().find_map(|name| self.0.get(name)).is_some_and(|hosts| hosts.trim() == "*");
        !is_off && PROXIES.iter().any(|name| self.0.contains_key(name))
    }

    /// Adds the variables that are ignored, without their values, which may be passwords.
    pub(super) fn check(&self, findings: &mut Findings) {
        for (name, remedy) in IGNORED.iter().filter(|(name, _)| self.0.contains_key(name)) {
            findings.differ(format!("{name} has no effect: {remedy}"));
        }
        for option in JavaOptions::ignored(self.0.get(KAFKA_OPTS).map_or("", String::as_str)) {
            let remedy = if option.contains("jmx") { NO_JMX } else { NO_JVM };
            findings.differ(format!("{option} in {KAFKA_OPTS} has no effect: {remedy}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn differences(variables: &[(&str, &str)]) -> Vec<String> {
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let mut findings = Findings::default();
        Environment::new(&variable, None).check(&mut findings);
        findings.differences().to_vec()
    }

    #[test]
    fn variables_of_the_jvm_are_ignored() {
        for name in ["JMX_PORT", "KAFKA_HEAP_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS"] {
            let found = differences(&[(name, "1")]);
            assert!(found[0].starts_with(&format!("{name} has no effect: ")), "{found:?}");
        }
        assert_eq!(differences(&[("PATH", "/bin"), ("JMX_PORT", "")]), [""; 0]);
    }

    #[test]
    fn used_options_are_no_difference_and_passwords_stay_hidden() {
        let options = "-Djava.security.auth.login.config=/etc/jaas.conf -Xmx1g -Djavax.net.ssl.keyStorePassword=secret \
                       -javaagent:/opt/jmx_prometheus.jar=7071:/etc/jmx.yml";
        let found = differences(&[("KAFKA_OPTS", options)]);
        let options: Vec<&str> = found.iter().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(
            options,
            ["-Xmx1g", "-Djavax.net.ssl.keyStorePassword", "-javaagent:/opt/jmx_prometheus.jar"]
        );
        assert!(found[2].contains("ottla.metrics.listener"), "{found:?}");
    }
}
