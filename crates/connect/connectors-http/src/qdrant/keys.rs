//! The settings of the sink for Qdrant.

use ottla_connect_core::{ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::PLACEHOLDER;

pub(super) const URL: &str = "qdrant.url";
pub(super) const FORMAT: &str = "qdrant.record.format";
pub(super) const VECTOR_FIELDS: &str = "qdrant.vector.fields";
pub(super) const KEY_FIELD: &str = "qdrant.key.field";
pub(super) const AUTO_CREATE: &str = "qdrant.auto.create";

pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "io.qdrant.kafka.QdrantSinkConnector",
    kind: ConnectorKind::Sink,
    version: "1.4.1",
    keys: KEYS,
    needs_java,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new(URL, ConfigType::String, "The URL of Qdrant's REST API, such as http://localhost:6333. Without it, points need Qdrant's own connector in Java.").importance(Importance::High),
    ConfigKey::new("qdrant.api.key", ConfigType::Password, "The API key, or a token.").importance(Importance::High),
    ConfigKey::new("qdrant.collection.name", ConfigType::String, "The collection; ${topic} stands for the topic. Without it, rows go to the collection with the name of their topic, and points to their collection_name.").with_default("").importance(Importance::High),
    ConfigKey::new(FORMAT, ConfigType::String, "With point, a value has the fields id, vector, payload and collection_name, as for Qdrant's own connector. With row, the key identifies the point, and the fields of the value are its vectors and its payload.").with_default("point").valid_if(Validator::OneOfAnyCase(&["point", "row"])).importance(Importance::High),
    ConfigKey::new(VECTOR_FIELDS, ConfigType::List, "The fields of rows that are vectors, in capitals or not, as FIELD or FIELD:NAME. Without a NAME, a single field is the collection's only vector, and each of several is the vector with its name.").importance(Importance::High),
    ConfigKey::new(KEY_FIELD, ConfigType::String, "The field of the payload that has the key of a row.").with_default("kafka_key").valid_if(Validator::NonEmpty),
    ConfigKey::new(AUTO_CREATE, ConfigType::Boolean, "Whether a missing collection is created, with the dimensions of the first rows.").with_default("false"),
    ConfigKey::new("qdrant.distance", ConfigType::String, "The distance of the vectors of a new collection.").with_default("Cosine").valid_if(Validator::OneOf(&["Cosine", "Euclid", "Dot", "Manhattan"])),
    ConfigKey::new("batch.size", ConfigType::Int, "How many points a request has at most.").with_default("500").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("qdrant.request.bytes", ConfigType::Int, "How many bytes a request has at most, unless one point has more. A request that the server finds too large is halved.").with_default("8388608").valid_if(Validator::AtLeast(1024)).importance(Importance::Low),
    ConfigKey::new("qdrant.timeout.ms", ConfigType::Int, "How long the server may take to answer.").with_default("60000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("max.retries", ConfigType::Int, "How often a failed request is repeated before the task counts as failing. It starts again by itself.").with_default("5").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("retry.backoff.ms", ConfigType::Long, "The time before the first repetition. It doubles.").with_default("100").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("qdrant.ssl.truststore.location", ConfigType::String, "A trust store with the certificates to accept, instead of the system's."),
    ConfigKey::new("qdrant.ssl.truststore.password", ConfigType::Password, "The password of the trust store."),
    ConfigKey::new("qdrant.ssl.truststore.type", ConfigType::String, "The format of the trust store: JKS, PKCS12 or PEM.").with_default("JKS"),
    ConfigKey::new("qdrant.ssl.keystore.location", ConfigType::String, "A key store with the client's certificate."),
    ConfigKey::new("qdrant.ssl.keystore.password", ConfigType::Password, "The password of the key store."),
    ConfigKey::new("qdrant.ssl.keystore.type", ConfigType::String, "The format of the key store.").with_default("JKS"),
    ConfigKey::new("qdrant.ssl.key.password", ConfigType::Password, "The password of the key in the key store."),
    ConfigKey::new("qdrant.grpc.url", ConfigType::String, "No effect here: requests go to qdrant.url.").with_default("http://localhost:6334").importance(Importance::Low),
    PLACEHOLDER,
];

/// The URL for gRPC does not say where the REST API is.
fn needs_java(settings: &Settings) -> Option<String> {
    let value = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let is_for_grpc = value(URL).is_empty() && !value(FORMAT).eq_ignore_ascii_case("row");
    is_for_grpc.then(|| format!("qdrant.grpc.url without {URL}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_qdrants_connector_stay_in_java_until_they_have_a_url() {
        let is_java =
            |key: &str, value: &str| needs_java(&[(key.to_owned(), value.to_owned())].into()).is_some();
        assert!(is_java("qdrant.grpc.url", "http://a:6334"));
        assert!(!is_java(URL, "http://a:6333") && !is_java(FORMAT, "row"));
    }
}
