//! The settings of the three sources.

use ottla_connect_core::{
    Choice as _, ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator,
};
use ottla_connect_data::topics::Settings;

use super::rows::LoadMode;
use crate::cloud::trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD};

pub(super) const ROWS: ConnectorClass = ConnectorClass {
    class: "io.ottla.connect.salesforce.SalesforceSourceConnector",
    kind: ConnectorKind::Source,
    version: env!("CARGO_PKG_VERSION"),
    keys: ROW_KEYS,
    needs_java: |_| None,
};

pub(super) const CHANGE_EVENTS: ConnectorClass = ConnectorClass {
    class: "io.confluent.salesforce.SalesforceCdcSourceConnector",
    keys: CHANGE_EVENT_KEYS,
    needs_java,
    ..ROWS
};

pub(super) const PLATFORM_EVENTS: ConnectorClass = ConnectorClass {
    class: "io.confluent.salesforce.SalesforcePlatformEventSourceConnector",
    keys: PLATFORM_EVENT_KEYS,
    ..CHANGE_EVENTS
};

/// Confluent's classes log in with a password unless the settings name another grant.
fn needs_java(settings: &Settings) -> Option<String> {
    let value = |key: &str| settings.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
    let implied = value("salesforce.password").filter(|_| value("salesforce.jwt.keystore.path").is_none());
    let grant = value("salesforce.grant.type").or_else(|| implied.map(|_| "PASSWORD"));
    match grant.filter(|grant| !GRANTS.iter().any(|known| known.eq_ignore_ascii_case(grant))) {
        Some(grant) => Some(format!("salesforce.grant.type={grant}")),
        None => value("http.proxy").map(|_| "http.proxy=…".to_owned()),
    }
}

const GRANTS: &[&str] = &["CLIENT_CREDENTIALS", "JWT_BEARER"];

/// The keys of all sources, and these.
#[rustfmt::skip]
macro_rules! keys {
    ($($own:expr,)*) => {&[
        ConfigKey::new("salesforce.instance", ConfigType::String, "The Salesforce login URL. The grant type CLIENT_CREDENTIALS requires the org's own URL, such as https://acme.my.salesforce.com.").with_default("https://login.salesforce.com").importance(Importance::High),
        ConfigKey::new("salesforce.consumer.key", ConfigType::String, "The consumer key of the Salesforce app with which the connector logs in.").required().valid_if(Validator::NonEmpty),
        ConfigKey::new("salesforce.consumer.secret", ConfigType::Password, "The consumer secret of the Salesforce app, for the grant type CLIENT_CREDENTIALS.").importance(Importance::High),
        ConfigKey::new("salesforce.grant.type", ConfigType::String, "The OAuth flow with which the task logs in. If it is not set and a key store is configured, the task uses JWT_BEARER.").valid_if(Validator::OneOfAnyCase(GRANTS)),
        ConfigKey::new("salesforce.username", ConfigType::String, "The Salesforce user name, for the grant type JWT_BEARER."),
        ConfigKey::new("salesforce.jwt.keystore.path", ConfigType::String, "The path of a JKS, PKCS#12 or PEM file with the Salesforce app's private key, for the grant type JWT_BEARER."),
        ConfigKey::new("salesforce.jwt.keystore.password", ConfigType::Password, "The password of the file in salesforce.jwt.keystore.path."),
        ConfigKey::new("ottla.salesforce.pubsub.endpoint", ConfigType::String, "The host and port of the Salesforce Pub/Sub API.").with_default("api.pubsub.salesforce.com:7443").importance(Importance::Low),
        TRUSTSTORE,
        TRUSTSTORE_PASSWORD,
        $($own,)*
    ]};
}

#[rustfmt::skip]
const ROW_KEYS: &[ConfigKey] = keys![
    ConfigKey::new("sobject.names", ConfigType::List, "The API names of the Salesforce objects to read, such as Account,Invoice__c. Change Data Capture must be enabled for each object.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("topic.prefix", ConfigType::String, "The prefix of topic names. Each Salesforce object is written to the topic PREFIX.OBJECT.").with_default("salesforce").valid_if(Validator::NonEmpty),
    ConfigKey::new("snapshot.mode", ConfigType::String, "When the connector takes a snapshot of all rows: initial takes one at the first start, and when_needed also takes one after Salesforce has discarded unread events. no_data takes no snapshot at the start.").with_default("initial").valid_if(Validator::OneOfAnyCase(LoadMode::NAMES)),
    ConfigKey::new("tombstones.on.delete", ConfigType::Boolean, "Whether each delete event is followed by a tombstone.").with_default("true"),
    ConfigKey::new("salesforce.version", ConfigType::String, "The version of the Salesforce REST API, 51.0 or later. Newer versions expose more standard fields.").with_default("62.0").valid_if(Validator::Checked(version_error)).importance(Importance::Low),
    ConfigKey::new("ottla.salesforce.query.interval.ms", ConfigType::Long, "Minimum time in milliseconds between queries for an object's changed rows, unless more than 100 rows are pending. Each query uses one of the org's daily API requests.").with_default("10000").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("ottla.salesforce.api.percent.max", ConfigType::Int, "The percentage of the Salesforce org's daily API request limit at which the task pauses, leaving the remaining requests to other applications.").with_default("90").valid_if(Validator::AtLeast(1)),
];

const NO_COMETD: &str = "No effect here: the task uses the Pub/Sub API, and retries without limit.";
const NO_LICENCE: &str = "No effect here: the connector needs no licence.";

/// The keys of Confluent's two classes, and these.
#[rustfmt::skip]
macro_rules! event_keys {
    ($($own:expr,)*) => {keys![
        ConfigKey::new("kafka.topic", ConfigType::String, "The Kafka topic to which events are written. ${_ObjectType} and ${_EventType} are replaced by the record's fields of the same names.").required().valid_if(Validator::NonEmpty),
        ConfigKey::new("kafka.topic.lowercase", ConfigType::Boolean, "Whether the topic name is converted to lowercase.").with_default("true").importance(Importance::Low),
        ConfigKey::new("salesforce.initial.start", ConfigType::String, "Where a new connector starts: with new events (latest) or with all events that Salesforce still retains (all).").with_default("latest").valid_if(Validator::OneOfAnyCase(&["latest", "all"])),
        ConfigKey::new("invalid.replay.id.behaviour", ConfigType::String, "Where the task resumes after Salesforce has discarded unread events: with new events (latest) or with all retained events (all). If it is not set, the task stops.").valid_if(Validator::OneOfAnyCase(&["latest", "all"])),
        ConfigKey::new("salesforce.version", ConfigType::String, NO_COMETD).with_default("latest"),
        ConfigKey::new("connection.timeout", ConfigType::Long, NO_COMETD).with_default("30000"),
        ConfigKey::new("connection.max.message.size", ConfigType::Int, NO_COMETD).with_default("1048576"),
        ConfigKey::new("request.max.retries.time.ms", ConfigType::Long, NO_COMETD),
        ConfigKey::new("curl.logging", ConfigType::Boolean, NO_COMETD).with_default("false"),
        ConfigKey::new("confluent.license", ConfigType::Password, NO_LICENCE).with_default(""),
        ConfigKey::new("confluent.topic.bootstrap.servers", ConfigType::List, NO_LICENCE),
        ConfigKey::new("confluent.topic.replication.factor", ConfigType::Int, NO_LICENCE),
        $($own,)*
    ]};
}

#[rustfmt::skip]
const CHANGE_EVENT_KEYS: &[ConfigKey] = event_keys![
    ConfigKey::new("salesforce.cdc.channel", ConfigType::String, "The change event channel to read, such as AccountChangeEvent, ChangeEvents or Sales__chn.").importance(Importance::High),
    ConfigKey::new("salesforce.cdc.name", ConfigType::String, "The former name of salesforce.cdc.channel.").importance(Importance::Low),
];

#[rustfmt::skip]
const PLATFORM_EVENT_KEYS: &[ConfigKey] = event_keys![
    ConfigKey::new("salesforce.platform.event.name", ConfigType::String, "The name of the platform event to read, such as Shipment__e.").required().valid_if(Validator::NonEmpty),
];

fn version_error(version: &str) -> Option<String> {
    let major = version.strip_suffix(".0").and_then(|major| major.parse::<u16>().ok());
    major.is_none_or(|major| major < 51).then(|| "expected version 51.0 or later, such as 62.0".to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::test_settings;
    use super::*;

    #[test]
    fn password_needs_java_and_is_not_shown() {
        let reason = |pairs| needs_java(&test_settings(pairs));
        let password = ("salesforce.password", "secret");
        assert_eq!(reason(&[password]).unwrap(), "salesforce.grant.type=PASSWORD");
        assert_eq!(needs_java(&test_settings(&[password, ("salesforce.grant.type", "jwt_bearer")])), None);
        assert_eq!(needs_java(&test_settings(&[])), None);
    }
}
