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
        ConfigKey::new("salesforce.instance", ConfigType::String, "Where the task logs in. Client credentials need the org's own address, such as https://acme.my.salesforce.com.").with_default("https://login.salesforce.com").importance(Importance::High),
        ConfigKey::new("salesforce.consumer.key", ConfigType::String, "The consumer key of the app.").required().valid_if(Validator::NonEmpty),
        ConfigKey::new("salesforce.consumer.secret", ConfigType::Password, "The consumer secret of the app, for CLIENT_CREDENTIALS.").importance(Importance::High),
        ConfigKey::new("salesforce.grant.type", ConfigType::String, "How the task logs in. Without it, JWT_BEARER counts if there is a key store.").valid_if(Validator::OneOfAnyCase(GRANTS)),
        ConfigKey::new("salesforce.username", ConfigType::String, "The user, for JWT_BEARER."),
        ConfigKey::new("salesforce.jwt.keystore.path", ConfigType::String, "The file with the app's private key, for JWT_BEARER: JKS, PKCS#12 or PEM."),
        ConfigKey::new("salesforce.jwt.keystore.password", ConfigType::Password, "The password of that file."),
        ConfigKey::new("ottla.salesforce.pubsub.endpoint", ConfigType::String, "Host and port of the Pub/Sub API.").with_default("api.pubsub.salesforce.com:7443").importance(Importance::Low),
        TRUSTSTORE,
        TRUSTSTORE_PASSWORD,
        $($own,)*
    ]};
}

#[rustfmt::skip]
const ROW_KEYS: &[ConfigKey] = keys![
    ConfigKey::new("sobject.names", ConfigType::List, "The objects, by their API names, such as Account,Invoice__c. Change Data Capture must be on for each.").required().valid_if(Validator::NonEmpty),
    ConfigKey::new("topic.prefix", ConfigType::String, "The topic of an object is PREFIX.OBJECT.").with_default("salesforce").valid_if(Validator::NonEmpty),
    ConfigKey::new("snapshot.mode", ConfigType::String, "When all rows are read: initial at the first start, when_needed also after Salesforce has dropped events that were not read, no_data not at the start.").with_default("initial").valid_if(Validator::OneOfAnyCase(LoadMode::NAMES)),
    ConfigKey::new("tombstones.on.delete", ConfigType::Boolean, "Whether a tombstone follows the event of a deleted row.").with_default("true"),
    ConfigKey::new("salesforce.version", ConfigType::String, "The version of the REST API, from 51.0 on. Newer ones have more standard fields.").with_default("62.0").valid_if(Validator::Checked(version_error)).importance(Importance::Low),
    ConfigKey::new("ottla.salesforce.query.interval.ms", ConfigType::Long, "The least time between two queries for the changed rows of an object, unless more than 100 rows wait. Each query counts against the org's daily API requests.").with_default("10000").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("ottla.salesforce.api.percent.max", ConfigType::Int, "The task waits while the org has used this share of its daily API requests, and so leaves the rest to other programs.").with_default("90").valid_if(Validator::AtLeast(1)),
];

const NO_COMETD: &str = "No effect here: the task uses the Pub/Sub API, and tries again for ever.";
const NO_LICENCE: &str = "No effect here: the connector needs no licence.";

/// The keys of Confluent's two classes, and these.
#[rustfmt::skip]
macro_rules! event_keys {
    ($($own:expr,)*) => {keys![
        ConfigKey::new("kafka.topic", ConfigType::String, "The topic. ${_ObjectType} and ${_EventType} stand for these fields of the record.").required().valid_if(Validator::NonEmpty),
        ConfigKey::new("kafka.topic.lowercase", ConfigType::Boolean, "Whether the topic's name is written in small letters.").with_default("true").importance(Importance::Low),
        ConfigKey::new("salesforce.initial.start", ConfigType::String, "Where a new connector begins: with new events, or with all that Salesforce still has.").with_default("latest").valid_if(Validator::OneOfAnyCase(&["latest", "all"])),
        ConfigKey::new("invalid.replay.id.behaviour", ConfigType::String, "Where the task goes on after Salesforce has dropped events that were not read. Without it, the task stops.").valid_if(Validator::OneOfAnyCase(&["latest", "all"])),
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
    ConfigKey::new("salesforce.cdc.channel", ConfigType::String, "The channel, such as AccountChangeEvent, ChangeEvents or Sales__chn.").importance(Importance::High),
    ConfigKey::new("salesforce.cdc.name", ConfigType::String, "The older name of salesforce.cdc.channel.").importance(Importance::Low),
];

#[rustfmt::skip]
const PLATFORM_EVENT_KEYS: &[ConfigKey] = event_keys![
    ConfigKey::new("salesforce.platform.event.name", ConfigType::String, "The event, such as Shipment__e.").required().valid_if(Validator::NonEmpty),
];

fn version_error(version: &str) -> Option<String> {
    let major = version.strip_suffix(".0").and_then(|major| major.parse::<u16>().ok());
    major
        .is_none_or(|major| major < 51)
        .then(|| "a version from 51.0 on would be right, such as 62.0".to_owned())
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
