//! Tests of all stages: positions, layers, warnings, and hidden values.

use std::collections::BTreeMap;

use expect_test::{Expect, expect};
use ottla_config::{
    AlterError, Change, Definition, Layers, ListenerName, Operation, Resource, ServerConfig, Value, Written,
    validate_alter,
};
use ottla_sasl::Secret;
use proptest::prelude::*;

const COMBINED: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
    listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
    controller.quorum.bootstrap.servers=localhost:9093\n";

fn combined(more: &str) -> Written {
    Written::from_file("server.properties", format!("{COMBINED}{more}").as_bytes()).expect("properties")
}

fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn check_errors(file: &str, expected: Expect) {
    let errors = ServerConfig::from_properties("server.properties", file.as_bytes()).expect_err("refused");
    expected.assert_eq(&errors.to_string());
}

#[test]
fn all_contradictions_are_reported() {
    check_errors(
        &format!(
            "{COMBINED}group.coordinator.rebalance.protocols=consumer\nlog.retention.ms=0\n\
             advertised.listeners=PLAINTEXT://0.0.0.0:9092\n"
        ),
        expect![[r#"
            Disabling the 'classic' protocol is not supported.
            requirement failed: log.retention.ms must be unlimited (-1) or, greater than or equal to 1
            requirement failed: advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address."#]],
    );
}

#[test]
fn unused_keys_are_found_with_and_without_a_listener() {
    let written = combined(
        "queued.max.requests=9\nnum.io.threads=4\nmetric.reporters=a.B\n\
         listener.name.plaintext.plain.sasl.server.callback.handler.class=a.Handler\n",
    );
    let unused: Vec<&str> = written.unused_keys().map(|(_, name)| name).collect();
    assert_eq!(
        unused,
        ["listener.name.plaintext.plain.sasl.server.callback.handler.class", "queued.max.requests"]
    );
}

#[test]
fn errors_have_the_position_of_the_value() {
    check_errors(
        "# a node\nnode.id=one\nprocess.roles = broker\nlog.segment.bytes : 14\nnum.io.threads=99999999999\n",
        expect![[r#"
            server.properties:2: Invalid value one for configuration node.id: Not a number of type INT
            Missing required configuration "controller.listener.names" which has no default value.
            server.properties:2: Invalid value one for configuration broker.id: Not a number of type INT
            server.properties:5: Invalid value 99999999999 for configuration num.io.threads: Not a number of type INT
            server.properties:4: Invalid value 14 for configuration log.segment.bytes: Value must be at least 1048576"#]],
    );
    check_errors(
        "node.id=\\u00zz\n",
        expect![
            "server.properties: line 1: malformed \\uxxxx encoding, four hexadecimal digits must follow \\u"
        ],
    );
    let written = combined("").with_overrides(["log.dirs=/a", "num.io.threads=x", "delete.topic.enable"]);
    let errors = ServerConfig::from_written(&written).expect_err("refused").to_string();
    expect![[r#"
        --override 2: Invalid value x for configuration num.io.threads: Not a number of type INT
        --override 3: Invalid value  for configuration delete.topic.enable: Expected value to be either true or false"#]]
    .assert_eq(&errors);
    check_errors(
        &format!("{COMBINED}config.providers=env\nlog.dirs=${{env:DATA}}\n"),
        expect![
            "server.properties:7: log.dirs contains a config.providers variable, but variables are resolved only in \
             configuration files; specify the actual value"
        ],
    );
}

/// The value is read as in Kafka, so that existing directories are found.
#[test]
fn utf8_values_are_reported() {
    let config = ServerConfig::from_written(&combined("log.dirs=/Données\n")).expect("valid");
    assert_eq!(config.log_dirs, ["/DonnÃ©es"]);
    let warning = config.warnings.join("\n");
    assert!(warning.starts_with("server.properties: line 6: log.dirs is encoded in UTF-8"), "{warning}");
}

#[test]
fn unknown_keys_are_kept_with_a_warning() {
    let config = ServerConfig::from_written(&combined(
        "log.retention.huors=5\nzookeeper.connect=h:1\nrsm.config.bucket=b\nlistener.name.plaintext.num.netwrok.threads=3\n\
         metric.reporters=org.example.Reporter\n",
    ))
    .expect("valid");
    expect![[r#"
        server.properties:9: unknown setting listener.name.plaintext.num.netwrok.threads, did you mean num.network.threads?
        server.properties:6: unknown setting log.retention.huors, did you mean log.retention.hours?
        server.properties:7: unknown setting zookeeper.connect
        server.properties:10: metric.reporters has no effect here: metrics are served at ottla.metrics.listener"#]]
    .assert_eq(&config.warnings.join("\n"));
}

#[test]
fn keys_ignored_by_brokers_have_a_warning() {
    let file = "process.roles=broker\nnode.id=2\ncontroller.listener.names=A,B\n\
        controller.quorum.bootstrap.servers=h:1\nadvertised.listeners=PLAINTEXT://b:9092\nnum.partitions=3\n\
        broker.heartbeat.interval.ms=8000\ncreate.topic.policy.class.name=org.example.Policy\n\
        group.coordinator.rebalance.protocols=classic,consumer\n";
    let config = ServerConfig::from_properties("broker.properties", file.as_bytes()).expect("valid");
    expect![[r#"
        broker.heartbeat.interval.ms (8000 ms) should be at most half of broker.session.timeout.ms (9000 ms), or the controller fences brokers that are alive
        controller.listener.names has several entries, but a broker uses only the first: A, B
        broker.properties:8: create.topic.policy.class.name is set on a broker but applies only to controllers
        broker.properties:6: num.partitions is set on a broker; Kafka 5.0 will read it on the controllers only
        broker.properties:9: group.coordinator.rebalance.protocols is deprecated and will be removed in Kafka 5.0; feature versions determine the enabled protocols instead; it disables streams"#]]
    .assert_eq(&config.warnings.join("\n"));
}

#[test]
fn passwords_are_never_shown() {
    const SECRET: &str = "tops3cret";
    let written = combined(&format!(
        "ssl.keystore.password={SECRET}\nssl.key.pasword={SECRET}\ndelegation.token.secret.key={SECRET}\n"
    ));
    let layers = Layers::new(&written);
    let config = layers.resolve().expect("valid");
    let shown = [
        format!("{written:?}"),
        format!("{layers:?}"),
        format!("{config:?}"),
        config.warnings.join("\n"),
        format!("{:?}", layers.describe_broker(&config)),
    ];
    for text in shown {
        assert!(!text.contains(SECRET), "{text}");
    }
    let password = config.keys.ssl.ssl_keystore_password.expect("set");
    assert_eq!((password.expose(), password.to_string().as_str()), (SECRET, Secret::HIDDEN));
}

#[test]
fn listener_prefix_overrides_keys() {
    let config = ServerConfig::from_written(&combined(
        "max.connections=9\nlistener.name.plaintext.max.connections=7\nsasl.jaas.config=all\n\
         listener.name.plaintext.scram-sha-256.sasl.jaas.config=one\nlistener.name.controller.num.network.threads=x\n",
    ))
    .expect("valid");
    let listener = |name| ListenerName::new(name).expect("a name");
    let plaintext = config.for_listener(&listener("PLAINTEXT")).expect("valid");
    assert_eq!((plaintext.network.max_connections, config.keys.network.max_connections), (7, 9));
    let scram = config.for_mechanism(&listener("PLAINTEXT"), "SCRAM-SHA-256").expect("valid");
    assert_eq!(scram.sasl.sasl_jaas_config, Some(Secret::from("one")));
    assert_eq!(plaintext.sasl.sasl_jaas_config, Some(Secret::from("all")));
    let refused = config.for_listener(&listener("CONTROLLER")).expect_err("refused");
    expect!["server.properties:10: Invalid value x for configuration num.network.threads: Not a number of type INT"]
        .assert_eq(&refused.to_string());
}

#[test]
fn higher_layers_replace_all_synonyms() {
    let mut layers = Layers::new(&combined("log.retention.ms=1000\nlog.roll.ms=5000\nnum.io.threads=4\n"));
    assert!(layers.set_cluster(values(&[("log.retention.ms", "2000"), ("num.io.threads", "5")])).is_empty());
    assert!(layers.set_broker(values(&[("num.io.threads", "6")])).is_empty());
    let config = layers.resolve().expect("valid");
    assert_eq!(config.log_retention_ms, Some(2000));
    assert_eq!(config.topic_defaults.segment_ms, 5000);
    assert_eq!(config.keys.general.num_io_threads, 6);

    let topic = Written::from_metadata_log([("retention.ms", "3000"), ("cleanup.policy", "compact")]);
    let topic = config.topic_config(&topic).expect("valid");
    assert_eq!((topic.retention_ms, topic.compacts(), topic.deletes()), (3000, true, false));
}

#[test]
fn inapplicable_dynamic_values_are_ignored() {
    let mut layers = Layers::new(&combined(""));
    let ignored = layers.set_cluster(values(&[
        ("num.io.threads", "many"),
        ("node.id", "3"),
        ("ssl.keystore.location", "/x"),
        ("listeners", "PLAINTEXT://:1"),
        ("background.threads", "11"),
    ]));
    expect![[r#"
        listeners: can only be changed per broker, ignored
        node.id: cannot be changed while the node runs, ignored
        num.io.threads: the value is not valid, ignored
        ssl.keystore.location: can only be changed per listener, with the listener's prefix; ignored"#]]
    .assert_eq(&ignored.join("\n"));
    assert_eq!(layers.resolve().expect("valid").keys.general.background_threads, 11);
}

#[test]
fn dynamic_connection_limits_of_zero_are_ignored() {
    let mut layers = Layers::new(&combined(""));
    let ignored = layers.set_cluster(values(&[
        ("max.connections", "0"),
        ("max.connection.creation.rate", "0"),
        ("max.connections.per.ip", "9"),
    ]));
    let of_listener = layers.set_broker(values(&[("listener.name.plaintext.max.connections", " 0")]));
    expect![[r#"
        max.connection.creation.rate: 0 would block every client permanently, ignored
        max.connections: 0 would block every client permanently, ignored
        listener.name.plaintext.max.connections: 0 would block every client permanently, ignored"#]]
    .assert_eq(&[ignored, of_listener].concat().join("\n"));
    let network = layers.resolve().expect("valid").keys.network;
    assert_eq!((network.max_connections, network.max_connections_per_ip), (i32::MAX, 9));
}

#[test]
fn only_contradicting_dynamic_values_are_ignored() {
    let file = "log.dirs=/a\nlog.cleaner.threads=200\nlog.cleaner.dedupe.buffer.size=536870912\n";
    let mut layers = Layers::new(&combined(file));
    layers.set_cluster(values(&[
        // Enough memory only for this number of threads.
        ("log.cleaner.dedupe.buffer.size", "8388608"),
        ("log.cleaner.threads", "2"),
        ("log.retention.ms", "-1"),
    ]));
    layers.set_broker(values(&[("cordoned.log.dirs", "/b"), ("num.io.threads", "6")]));
    assert!(layers.resolve().is_err());
    let (config, ignored) = layers.resolve_lenient().expect("the file holds");
    assert_eq!((config.log_retention_ms, config.keys.general.num_io_threads), (None, 6));
    assert_eq!(config.keys.cleaner.log_cleaner_dedupe_buffer_size, 8_388_608);
    assert!(config.cordoned_log_dirs.is_empty());
    expect![[
        "cordoned.log.dirs: conflicts with other settings, ignored: requirement failed: All entries in cordoned.log.dirs must be \
         present in log.dirs or log.dir. Missing entries : /b"
    ]]
    .assert_eq(&ignored.join("\n"));
}

#[test]
fn only_invalid_topic_overrides_are_ignored() {
    let config = ServerConfig::from_written(&combined("")).expect("valid");
    // A size that Kafka 3 allowed.
    let overrides = Written::from_metadata_log([("segment.bytes", "524288"), ("cleanup.policy", "compact")]);
    assert!(config.topic_config(&overrides).is_err());
    let (topic, errors) = config.lenient_topic_config(&overrides);
    assert_eq!((topic.segment_bytes, topic.compacts(), topic.deletes()), (1 << 30, true, false));
    assert_eq!(errors.len(), 1);
    assert_eq!(errors[0].key.as_deref(), Some("segment.bytes"));
}

#[test]
fn assignment_intervals_stay_within_their_limits() {
    let mut layers = Layers::new(&combined(""));
    layers.set_cluster(values(&[("group.consumer.assignment.interval.ms", "99999")]));
    let config = layers.resolve().expect("valid");
    assert_eq!(config.keys.consumer_group.group_consumer_assignment_interval_ms, 15_000);
}

fn alter(
    resource: &Resource,
    existing: &[(&str, &str)],
    changes: &[(&str, Operation, Option<&str>)],
) -> Result<BTreeMap<String, String>, AlterError> {
    let layers = Layers::new(&combined(""));
    let current = layers.resolve().expect("valid");
    let changes: Vec<Change> = changes
        .iter()
        .map(|(name, operation, value)| Change {
            name: (*name).to_owned(),
            operation: *operation,
            value: value.map(str::to_owned),
        })
        .collect();
    validate_alter(&layers, &current, resource, &values(existing), &changes)
}

#[test]
fn append_and_subtract_change_lists() {
    let topic = Resource::Topic("t".to_owned());
    let policy = |text| Ok(values(&[("cleanup.policy", text)]));
    let change = |operation, value| [("cleanup.policy", operation, Some(value))];
    assert_eq!(alter(&topic, &[], &change(Operation::Append, "compact")), policy("delete,compact"));
    assert_eq!(
        alter(&topic, &[("cleanup.policy", "compact")], &change(Operation::Append, "compact")),
        policy("compact")
    );
    assert_eq!(
        alter(&topic, &[("cleanup.policy", "compact,delete")], &change(Operation::Subtract, "delete")),
        policy("compact")
    );
    assert_eq!(alter(&topic, &[], &change(Operation::Subtract, "delete")), policy(""));
    assert_eq!(
        alter(&topic, &[("cleanup.policy", "compact")], &[("cleanup.policy", Operation::Delete, None)]),
        Ok(values(&[]))
    );
    let broker = Resource::ClusterDefault;
    let kept = alter(
        &broker,
        &[("log.cleanup.policy", "compact")],
        &[("log.cleanup.policy", Operation::Append, Some("delete"))],
    );
    assert_eq!(kept, Ok(values(&[("log.cleanup.policy", "compact,delete")])));
}

#[test]
fn invalid_changes_are_refused() {
    let topic = Resource::Topic("t".to_owned());
    let refused = |resource: &Resource, changes: &[(&str, Operation, Option<&str>)]| {
        let error = alter(resource, &[], changes).expect_err("refused");
        format!("{} {error}", error.code())
    };
    let long = "x".repeat(40_000);
    let answers = [
        refused(&topic, &[("retention.ms", Operation::Append, Some("1"))]),
        refused(&topic, &[("retention.ms", Operation::Set, None), ("segment.ms", Operation::Append, None)]),
        refused(
            &topic,
            &[("retention.ms", Operation::Set, Some("1")), ("retention.ms", Operation::Delete, None)],
        ),
        refused(&topic, &[("leader.replication.throttled.replicas", Operation::Set, Some(&long))]),
        refused(&Resource::Topic(String::new()), &[("retention.ms", Operation::Set, Some("1"))]),
        refused(&Resource::Group(String::new()), &[]),
        refused(&Resource::ClientMetrics("m".to_owned()), &[("metrics", Operation::Append, Some("a"))]),
        refused(&Resource::Broker(7), &[]),
        refused(&Resource::Broker(1), &[("no.such.key", Operation::Append, Some("1"))]),
        refused(&Resource::Broker(1), &[("num.io.threads", Operation::Subtract, Some("1"))]),
    ];
    expect![[r#"
        40 Can't APPEND to key retention.ms because its type is not LIST.
        42 Null value not supported for : retention.ms, segment.ms
        42 Error due to duplicate config keys
        40 The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes.
        42 Default topic resources are not allowed.
        42 Default group resources are not allowed.
        40 Can't APPEND to key metrics because its type is not LIST.
        42 Unexpected broker id, expected 1, but received 7
        40 Unknown config name: no.such.key
        40 Config value subtract is not allowed for config key: num.io.threads"#]]
    .assert_eq(&answers.join("\n"));
}

/// Changes that Kafka's `validateReconfiguration` accepts or refuses, each on a broker without dynamic values.
#[test]
fn reconfiguration_of_open_listeners() {
    let change = |resource: Resource, pairs: &[(&str, &str)]| {
        let changes: Vec<_> =
            pairs.iter().map(|(name, value)| (*name, Operation::Set, Some(*value))).collect();
        match alter(&resource, &[], &changes) {
            Ok(_) => "taken".to_owned(),
            Err(error) => error.to_string(),
        }
    };
    let (one, all) = (|| Resource::Broker(1), || Resource::ClusterDefault);
    let answers = [
        change(one(), &[("max.connections", "0")]),
        change(all(), &[("max.connections", "0")]),
        change(one(), &[("listener.name.plaintext.max.connections", "0")]),
        // Kafka accepts this, and then refuses every connection.
        change(one(), &[("max.connections", "0"), ("listener.name.plaintext.max.connections", "5")]),
        change(all(), &[("max.connection.creation.rate", "0")]),
        change(all(), &[("max.connections", "1"), ("max.connection.creation.rate", "1")]),
        change(all(), &[("num.network.threads", "7")]),
        change(all(), &[("num.network.threads", "6")]),
        change(one(), &[("listener.name.plaintext.num.network.threads", "7")]),
        change(one(), &[("max.connections", "9"), ("listener.name.plaintext.connections.max.idle.ms", "5")]),
        change(all(), &[("num.recovery.threads.per.data.dir", "5")]),
        change(all(), &[("log.cleaner.threads", "3")]),
        change(all(), &[("metric.reporters", "org.example.Reporter")]),
        change(all(), &[("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter")]),
    ];
    expect![[r#"
        Invalid value org.apache.kafka.common.config.ConfigException: Invalid max.connections 0 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Invalid max.connections 0 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Invalid max.connections 0 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Invalid max.connections 0 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Invalid max.connection.creation.rate 0 for configuration Invalid dynamic configuration
        taken
        Invalid value org.apache.kafka.common.config.ConfigException: Dynamic thread count update validation failed for num.network.threads=7, value should not be greater than double the current value 3 for configuration Invalid dynamic configuration
        taken
        Invalid value org.apache.kafka.common.config.ConfigException: Dynamic thread count update validation failed for num.network.threads=7, value should not be greater than double the current value 3 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Configs cannot be updated dynamically for existing listener ListenerName(PLAINTEXT), restart broker or create a new listener for update for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Dynamic thread count update validation failed for num.recovery.threads.per.data.dir=5, value should not be greater than double the current value 2 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: Log cleaner threads cannot be increased to more than double the current value 1 for configuration Invalid dynamic configuration
        Invalid value org.apache.kafka.common.config.ConfigException: metric.reporters: class org.example.Reporter cannot be loaded; metrics are available at ottla.metrics.listener for configuration Invalid dynamic configuration
        taken"#]]
    .assert_eq(&answers.join("\n"));
}

#[test]
fn unchanged_settings_are_not_checked() {
    let layers = Layers::new(&combined("log.retention.ms=1000\nlog.local.retention.ms=2000\n"));
    let current = layers.resolve().expect("valid");
    let change = |name: &str| {
        let change = Change { name: name.to_owned(), operation: Operation::Set, value: Some("7".to_owned()) };
        validate_alter(&layers, &current, &Resource::ClusterDefault, &values(&[]), &[change]).is_ok()
    };
    assert_eq!((change("max.connections"), change("log.flush.interval.messages")), (true, false));
}

#[test]
fn unknown_dynamic_keys_have_no_warning() {
    let mut layers = Layers::new(&combined("log.retention.huors=5\n"));
    layers.set_cluster(values(&[("log.retention.mintues", "5")]));
    let warnings = layers.resolve().expect("valid").warnings;
    assert_eq!(warnings.len(), 1, "{warnings:?}");
}

#[test]
fn value_without_effect_does_not_block_changes() {
    let changes = [("log.cleaner.threads", Operation::Set, Some("2"))];
    let existing = [("log.segment.bytes", "500000"), ("log.retention.ms", "x"), ("node.id", "7")];
    let altered = alter(&Resource::ClusterDefault, &existing, &changes).expect("valid");
    assert_eq!(altered.len(), 4, "what is there stays there: {altered:?}");
}

#[test]
fn every_key_is_documented() {
    let definitions = [
        Definition::BROKER,
        Definition::BROKER_DYNAMIC_ONLY,
        Definition::TOPIC,
        Definition::GROUP,
        Definition::CLIENT_METRICS,
        Definition::USER,
        Definition::IP_QUOTA,
        Definition::REMOTE_LOG_METADATA,
    ];
    for key in definitions.into_iter().flat_map(|definition| definition.keys()) {
        let text = key.documentation_text();
        assert!(text.ends_with('.') && text.len() > 15, "{}: {text}", key.name);
        assert!(
            key.default_value()
                .is_none_or(|value| key.parse(&value.text()).is_ok() || matches!(value, Value::List(_))),
            "{}",
            key.name
        );
        for synonym in key.synonyms {
            assert!(Definition::BROKER.key(synonym).is_some(), "{synonym} of {}", key.name);
        }
    }
}

proptest! {
    /// Random files never cause a panic.
    #[test]
    fn random_values_never_panic(
        index in any::<prop::sample::Index>(),
        text in "[ -~]{0,20}|[0-9:,@/.*-]{0,20}|-?[0-9]{1,20}",
    ) {
        let keys: Vec<_> = Definition::BROKER.keys().collect();
        let mut written = combined("");
        let key = index.get(&keys);
        written.set(key.name, text.as_str(), ottla_config::Origin::MetadataLog);
        if let Ok(config) = ServerConfig::from_written(&written) {
            let layers = Layers::new(&written);
            prop_assert!(layers.describe_broker(&config).len() > 300);
        }
    }

    #[test]
    fn random_topic_overrides_never_panic(
        index in any::<prop::sample::Index>(),
        text in "[ -~]{0,20}|-?[0-9]{1,20}",
    ) {
        let keys: Vec<_> = Definition::TOPIC.keys().collect();
        let change = [(index.get(&keys).name, Operation::Set, Some(text.as_str()))];
        if let Ok(altered) = alter(&Resource::Topic("t".to_owned()), &[], &change) {
            prop_assert_eq!(altered.len(), 1);
        }
    }
}
