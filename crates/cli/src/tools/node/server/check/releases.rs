//! What programs of an earlier release of Ottla find changed at this node. The upgrade notes list these changes and a few more.

use ottla_config::{Legacy, SecurityProtocol, ServerConfig, Written};

use super::findings::Findings;

/// Adds the changes that concern the services of this node. `has_proxy` says whether its environment names one.
pub(super) fn check(written: &Written, config: &ServerConfig, has_proxy: bool, findings: &mut Findings) {
    let listener =
        |service: &str| written.text(&format!("ottla.{service}.listener")).unwrap_or_default().trim();
    let has = |services: &[&str]| services.iter().any(|service| !listener(service).is_empty());
    let has_tls = |services: &[&str]| services.iter().any(|service| listener(service).contains("s://"));
    let sql_host = listener("sql").rsplit("://").next().and_then(|address| address.rsplit_once(':'));
    let sql_is_on = |hosts: &[&str]| sql_host.is_none_or(|(host, _)| hosts.contains(&host));
    let keys = &config.keys.platform;
    let has_acls = !config.keys.general.authorizer_class_name.is_empty();
    let has_sasl = config.listeners.broker_listeners().any(|endpoint| {
        matches!(endpoint.security_protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    });
    let reads_stars =
        has(&["rest"]) && !config.keeps(Legacy::LiteralStars) && !config.keeps(Legacy::WildcardStars);
    let is_sql_local = sql_is_on(&["localhost", "127.0.0.1", "[::1]"]);

    let conflicts = [
        (
            has(&["connect"]),
            Legacy::JavaConnectors,
            "connectors for MongoDB, Pub/Sub and warehouses leave Apache's worker, unless they have ottla.runtime=java",
        ),
        (
            has(&["connect"]),
            Legacy::ConnectorCreate,
            "`ottla connector create` refuses a connector that cannot run; new connectors created from presets follow \
             truncates and have one topic for a partitioned table, and snowflake and iceberg copy tables",
        ),
        (
            !is_sql_local && !sql_is_on(&["", "0.0.0.0", "[::]"]),
            Legacy::SqlServerName,
            "the SQL server is named by its address, also in /clusterStatus",
        ),
        (
            reads_stars,
            Legacy::LiteralStars,
            "a * in the key of /stream is a wildcard, except between two letters or digits",
        ),
        (
            has_acls && has(&["console"]),
            Legacy::ConsoleLogin,
            "the console acts for its users, which brokers of that release and of Apache Kafka refuse",
        ),
    ];
    let mut conflict = |release: &str, legacy: Legacy, change: &str| {
        if !config.keeps(legacy) {
            let (name, key) = (legacy.name(), Legacy::KEY);
            findings.differ(format!(
                "unlike in release {release}, {change}; {name} in {key} keeps the old meaning"
            ));
        }
    };
    for (_, legacy, change) in conflicts.into_iter().filter(|(applies, ..)| *applies) {
        conflict("9ccdbc39", legacy, change);
    }

    let later_conflicts = [
        (
            reads_stars,
            Legacy::WildcardStars,
            "a * between two letters or digits in the key of /stream is a star",
        ),
        (
            has(&["sql", "query"]) && keys.console_masks.is_some(),
            Legacy::ConsoleMasks,
            "queries hide the fields of ottla.console.masks, and streaming SQL refuses their topics",
        ),
        (
            has(&["sql"]),
            Legacy::StreamTypes,
            "new streams and tables infer DECIMAL for whole numbers, so that age / 10 keeps its fraction; they read the \
             times of registered schemas as times, order inferred text columns by value, and skip a record with a \
             fraction in an INT or BIGINT column",
        ),
        (
            has(&["query"]),
            Legacy::QueryTypes,
            "queries return nested values as jsonb instead of text, and return mixed forms of times or numbers, and Debezium's times, \
             as times and numbers",
        ),
        (
            has(&["connect"]) && !config.keeps(Legacy::ConnectorCreate),
            Legacy::SourceDefaults,
            "a new debezium-… connector sends a table again after a migration, and sets REPLICA IDENTITY FULL on a table of \
             PostgreSQL that has no key",
        ),
    ];
    for (_, legacy, change) in later_conflicts.into_iter().filter(|(applies, ..)| *applies) {
        conflict("4a38489d", legacy, change);
    }
    if has(&["sql"]) && has(&["query"]) {
        conflict(
            "8fb4b272",
            Legacy::DistributedViews,
            "each materialized view runs on one node, and shows only consistent states",
        );
    }
    if has(&["connect"]) && !config.keeps(Legacy::ConnectorCreate) && !config.keeps(Legacy::SourceDefaults) {
        let change = "a new debezium-… connector with ExtractNewRecordState sends a table again only if a sink stores it, and otherwise \
                      warns; its setting ottla.snapshot.anew=auto keeps the old meaning";
        findings.differ(format!("unlike in release 8fb4b272, {change}"));
    }

    let web_ports = ["registry", "sql", "connect", "rest", "console", "metrics"];
    let others = [
        (
            has_proxy && has(&["connect", "sql"]),
            "sinks, webhooks and models call public addresses through the proxy of the environment; NO_PROXY=* keeps the old meaning",
        ),
        (
            has_acls && has(&["registry", "sql", "connect"]),
            "callers of registry, SQL and Connect need ACLs, also User:ANONYMOUS; models, and connectors with files, variables, other \
             logins or Java need an administrator",
        ),
        (
            has_acls && has(&["registry", "sql", "connect", "console", "webhook", "mqtt"]),
            "the services use the node's login, which must be in super.users; an ACL for * does not open their own topics",
        ),
        (
            has_sasl && has(&["registry", "sql", "connect", "rest"]),
            "a wrong password gets 401 also at a port that admits callers without a login: send the right one, or none",
        ),
        (
            has_tls(&["rest", "mqtt"]),
            "the REST proxy and MQTT enforce ssl.client.auth=required, and a client certificate determines the user: \
             give that user the ACLs of User:ANONYMOUS",
        ),
        (
            has_sasl && has(&["rest", "mqtt"]),
            "the REST proxy and MQTT do not accept PLAIN users that are meant for other brokers: create separate users \
             for their clients",
        ),
        (
            has_acls && has(&["rest"]),
            "host ACLs apply to each request of a consumer instance: allow all addresses of its client",
        ),
        (
            has_tls(&["connect"]) || has(&["connect"]) && keys.http_login == "required",
            "the node runs no connectors in Java, since its Connect port has TLS or requires a login: run a worker with a file",
        ),
        (
            keys.http_allow_hosts.is_empty()
                && web_ports.iter().any(|port| has(&[port]) && !has_tls(&[port])),
            "a browser gets 421 at a port without login and TLS under a public name: add the name to ottla.http.allow.hosts",
        ),
        (
            !is_sql_local && written.text("config.providers").is_none(),
            "models cannot have a KEY, since the SQL server is not on loopback: allow their variables by config.providers",
        ),
        (
            has(&["mqtt"]) && (has_acls || has_sasl || keys.mqtt_topics.contains('%')),
            "an MQTT client id belongs to the user of its session, a name that fits a %u or %c rule of another client is refused, and \
             $share/NAME/… needs Read on the groups mqtt-NAME-…",
        ),
        (
            has(&["console"]) && (keys.console_roles.is_some() || keys.console_masks.is_some()),
            "topics with secrets and validating a connector need the console's role administer, and a mask or role that is not \
             understood keeps the console from starting",
        ),
    ];
    for (_, change) in others.into_iter().filter(|(applies, _)| *applies) {
        findings.differ(format!("unlike in release 9ccdbc39, {change}"));
    }

    if config.keys.company.separates_logins() {
        findings.differ(
            "unlike in release 8fb4b272, mailing lists give no permissions, tokens and Kerberos cannot log in as a user \
             with a password in the cluster, and tokens cannot log in as a super user; ottla.identity.shared.users \
             lists the exceptions. If client certificates map to plain user names, list them in \
             ottla.identity.local.users; otherwise they are treated as the LDAP accounts with these names".to_owned(),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn differences(more: &str) -> String {
        let file = format!(
            "process.roles=broker\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=/data\n{more}"
        );
        let written = Written::from_file("server.properties", file.as_bytes()).unwrap();
        let mut findings = Findings::default();
        check(&written, &ServerConfig::from_written(&written).unwrap(), false, &mut findings);
        findings.differences().join("\n")
    }

    const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

    #[test]
    fn node_without_services_has_no_changes() {
        assert_eq!(differences(ACLS), "");
    }

    #[test]
    fn conflict_is_named_until_its_meaning_is_kept() {
        for (service, legacy) in [
            ("connect", "java-connectors"),
            ("connect", "connector-create"),
            ("sql", "sql-server-name"),
            ("rest", "literal-stars"),
            ("rest", "wildcard-stars"),
            ("console", "console-login"),
            ("sql", "stream-types"),
            ("query", "query-types"),
            ("connect", "source-defaults"),
        ] {
            let file = format!("{ACLS}\nottla.{service}.listener=10.0.0.1:80\n");
            assert!(differences(&file).contains(&format!("; {legacy} in ottla.legacy keeps")), "{legacy}");
            assert!(!differences(&format!("{file}ottla.legacy={legacy}")).contains(legacy), "{legacy}");
        }
    }

    #[test]
    fn closed_hole_is_named_where_it_was() {
        for (without, with, words) in [
            ("ottla.registry.listener=localhost:80", ACLS, "need ACLs"),
            ("ottla.sql.listener=127.0.0.1:80", "ottla.sql.listener=0.0.0.0:80", "config.providers"),
            (
                "ottla.mqtt.listener=localhost:80",
                "ottla.mqtt.listener=mqtts://localhost:80",
                "client certificate",
            ),
            ("ottla.connect.listener=localhost:80", "ottla.http.login=required", "no connectors in Java"),
        ] {
            assert!(!differences(without).contains(words), "{words}");
            assert!(differences(&format!("{without}\n{with}")).contains(words), "{words}");
        }
    }
}
