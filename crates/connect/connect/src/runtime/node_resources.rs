//! The settings by which a connector uses what belongs to the node: its files, its variables, its place in the network and its login
//! at a cloud. They are for administrators.

use ottla_connect_data::topics::Settings;
use ottla_service::KafkaLogin;

use crate::worker_variables::{DECIMAL_FORMAT, SERVERS};

/// Keys with these endings name a file, in connectors, converters and clients.
const FILE_ENDINGS: &[&str] = &[
    ".location",
    ".file",
    ".keystore",
    ".truststore",
    ".sslcert",
    ".sslkey",
    ".sslrootcert",
    ".cacert",
    ".key.cert",
    ".credentials.path",
    ".keytab.path",
    ".file.path",
    ".keystore.path",
];

/// The parameters of JDBC's URLs that name a file.
const FILE_PARAMETERS: &[&str] = &[
    "sslcert",
    "sslkey",
    "sslrootcert",
    "keyStore",
    "trustStore",
    "serverSslCert",
    "clientCertificateKeyStoreUrl",
    "trustCertificateKeyStoreUrl",
];

/// The options of MongoDB's URIs that name a file.
const FILE_OPTIONS: &[&str] = &["tlsCAFile", "tlsCertificateKeyFile"];

/// The prefixes of settings that go to a client of Kafka.
const CLIENT_PREFIXES: &[&str] =
    &["producer.override.", "consumer.override.", "admin.override.", "schema.history.internal.producer."];

const HISTORY_SERVERS: &str = "schema.history.internal.kafka.bootstrap.servers";

/// The connectors for clouds, each with the keys without which it looks for a login in the node's environment.
const STORE_LOGINS: &[(&str, &[&str])] = &[
    ("S3SinkConnector", &["aws.access.key.id", "aws.secret.access.key"]),
    ("GcsSinkConnector", &["gcs.credentials.json"]),
    ("AzureBlobStorageSinkConnector", &["azblob.account.name", "azblob.account.key"]),
    ("CloudPubSubSourceConnector", &["gcp.sa.credentials.json"]),
    ("CloudPubSubSinkConnector", &["gcp.sa.credentials.json"]),
    ("BigQuerySinkConnector", &["keyfile"]),
];

/// Why only an administrator may have these settings, if that is so. `class` is the full name of a built-in class, and `servers` is the
/// worker's `bootstrap.servers`.
pub(super) fn first_use(class: &str, settings: &Settings, servers: &str) -> Option<String> {
    let simple = class.rsplit('.').next().unwrap_or(class);
    if simple.starts_with("FileStream") {
        return Some(format!("{simple} accesses the node's files"));
    }
    if simple == "IcebergSinkConnector" {
        return Some(format!("a catalog can give {simple} access to the node's files and cloud credentials"));
    }
    if simple == "BigQuerySinkConnector"
        && settings.get("keySource").is_none_or(|source| !source.trim().eq_ignore_ascii_case("JSON"))
    {
        return Some(
            "without keySource=JSON the connector uses a file or the cloud credentials of the node"
                .to_owned(),
        );
    }
    let lacks = |key: &&&str| settings.get(**key).is_none_or(|value| value.trim().is_empty());
    let login = STORE_LOGINS.iter().filter(|(known, _)| *known == simple);
    if let Some(key) = login.flat_map(|(_, keys)| keys.iter()).find(lacks) {
        return Some(format!("without {key} the connector uses the cloud credentials of the node"));
    }
    settings.iter().find_map(|(key, value)| Some(format!("{key} {}", use_of(key, value.trim(), servers)?)))
}

fn use_of(key: &str, value: &str, servers: &str) -> Option<&'static str> {
    let own_servers = format!("${{env:{SERVERS}}}");
    let of_client = CLIENT_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix));
    if has_variable(&value.replace(&own_servers, "x").replace(&format!("${{env:{DECIMAL_FORMAT}}}"), "x")) {
        Some("reads an environment variable of the node")
    } else if of_client
        .is_some_and(|key| KafkaLogin::is_connection_key(key) || key.starts_with("config.providers"))
    {
        // Listeners may trust connections from the node's address.
        Some("makes the node connect to Kafka with different credentials")
    } else if value.is_empty() {
        None
    } else if key == HISTORY_SERVERS && value != own_servers && value != servers {
        Some("makes the node connect to another cluster, unless it is ${env:OTTLA_BOOTSTRAP_SERVERS}")
    } else if key == "ottla.credentials" && value.eq_ignore_ascii_case("machine") {
        Some("uses the cloud credentials of the node")
    } else if FILE_ENDINGS.iter().any(|ending| key.ends_with(ending))
        || key.ends_with(".url") && url_names_file(value)
        || value.starts_with("mongodb") && uri_names_file(value)
    {
        Some("refers to a file on the node")
    } else {
        None
    }
}

/// Whether a text has `${PROVIDER:…}`. Templates such as `${topic}` have no colon.
fn has_variable(text: &str) -> bool {
    text.split("${").skip(1).any(|rest| rest.split('}').next().is_some_and(|name| name.contains(':')))
}

fn url_names_file(url: &str) -> bool {
    let mut names = url.split(['?', '&']).skip(1).filter_map(|parameter| parameter.split('=').next());
    url.starts_with("file:")
        || url.starts_with("jdbc:")
            && names.any(|name| FILE_PARAMETERS.iter().any(|known| known.eq_ignore_ascii_case(name)))
}

fn uri_names_file(uri: &str) -> bool {
    let is_file = |name: &str| {
        name.contains('%') || FILE_OPTIONS.iter().any(|known| known.eq_ignore_ascii_case(name.trim()))
    };
    uri.split(['?', '&', ';']).skip(1).filter_map(|option| option.split('=').next()).any(is_file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_used(class: &str, pairs: &[(&str, &str)]) -> bool {
        let settings = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        first_use(class, &settings, "own:9092").is_some()
    }

    #[test]
    fn logins_of_the_node_at_clouds_and_mongodb() {
        let inline = ("gcp.sa.credentials.json", "{}");
        assert!(
            is_used("a.CloudPubSubSinkConnector", &[]) && !is_used("a.CloudPubSubSinkConnector", &[inline])
        );
        assert!(is_used("a.CloudPubSubSourceConnector", &[inline, ("gcp.sa.credentials.file.path", "/k")]));
        assert!(is_used("a.BigQuerySinkConnector", &[("keyfile", "/k")]));
        assert!(!is_used("a.BigQuerySinkConnector", &[("keyfile", "{}"), ("keySource", "JSON")]));
        assert!(
            is_used("a.B", &[("salesforce.jwt.keystore.path", "/k")])
                && is_used("a.IcebergSinkConnector", &[])
        );
        assert!(is_used("a.B", &[("connection.uri", "mongodb://h/?tls=true&TLSCAFILE=/k")]));
        assert!(!is_used("a.B", &[("connection.uri", "mongodb://h/?tls=true")]));
    }

    #[test]
    fn files_variables_and_logins() {
        for setting in [
            ("database.password", "a${env:HOME}"),
            ("database.password", "${file:/etc/a:b}"),
            ("database.password", "${env:${env:OTTLA_DECIMAL_FORMAT}}"),
            ("database.sslrootcert", "/a"),
            ("database.ssl.keystore", "/a"),
            ("qdrant.ssl.truststore.location", "/a"),
            ("redis.cacert", "/a"),
            ("redis.key.cert", "/a"),
            ("redis.key.file", "/a"),
            ("gcs.credentials.path", "/a"),
            ("value.converter.schema.registry.ssl.keystore.location", "/a"),
            ("connection.url", "jdbc:postgresql://a/b?user=c&sslkey=/a"),
            ("connection.url", "jdbc:mariadb://a/b?serverSslCert=/a"),
            ("store.url", "file:///a"),
            ("ottla.credentials", "machine"),
            ("consumer.override.bootstrap.servers", "own:9092"),
            ("admin.override.security.protocol", ""),
            ("producer.override.config.providers", "f"),
            ("schema.history.internal.producer.sasl.mechanism", "PLAIN"),
            (HISTORY_SERVERS, "other:9092"),
        ] {
            assert!(is_used("x.Y", &[setting]), "{setting:?}");
        }
        assert!(is_used("org.apache.kafka.connect.file.FileStreamSinkConnector", &[]));
    }

    #[test]
    fn ordinary_settings() {
        for setting in [
            ("http.url", "http://a:1/${topic}/x:y?sslkey=1"),
            ("connection.url", "jdbc:postgresql://a/b?sslmode=verify-full"),
            ("database.sslrootcert", ""),
            ("routing.type.record.value.path", "a.b"),
            ("consumer.override.max.poll.records", "1"),
            ("value.converter.decimal.format", "${env:OTTLA_DECIMAL_FORMAT}"),
            (HISTORY_SERVERS, "${env:OTTLA_BOOTSTRAP_SERVERS}"),
            (HISTORY_SERVERS, "own:9092"),
        ] {
            assert!(!is_used("x.Y", &[setting]), "{setting:?}");
        }
    }

    #[test]
    fn object_store_needs_keys_of_its_own() {
        let (class, id) = ("io.confluent.connect.s3.S3SinkConnector", ("aws.access.key.id", "a"));
        assert!(is_used(class, &[id, ("aws.secret.access.key", " ")]));
        assert!(!is_used(class, &[id, ("aws.secret.access.key", "b")]));
    }
}
