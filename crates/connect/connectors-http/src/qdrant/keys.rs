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
    ConfigKey::new(URL, ConfigType::String, "The URL of Qdrant's REST API, such as http://localhost:6333. If it is not set, records in point format require Qdrant's own connector in the Java worker.").importance(Importance::High),
    ConfigKey::new("qdrant.api.key", ConfigType::Password, "The API key or token for Qdrant.").importance(Importance::High),
    ConfigKey::new("qdrant.collection.name", ConfigType::String, "The target collection, in which ${topic} is replaced by the topic name. If it is not set, records in row format go to the collection named after their topic, and records in point format go to their collection_name.").with_default("").importance(Importance::High),
    ConfigKey::new(FORMAT, ConfigType::String, "The structure of records. With point, the value has the fields id, vector, payload and collection_name, as Qdrant's own connector expects; with row, the record key identifies the point, and the value's fields become its vectors and payload.").with_default("point").valid_if(Validator::OneOfAnyCase(&["point", "row"])).importance(Importance::High),
    ConfigKey::new(VECTOR_FIELDS, ConfigType::List, "The fields (case-insensitive) that contain vectors in row format, as FIELD or FIELD:NAME, where NAME is the vector's name in Qdrant. Without NAME, a single field becomes the collection's only vector, and several fields become vectors named after the fields.").importance(Importance::High),
    ConfigKey::new(KEY_FIELD, ConfigType::String, "The payload field that stores the record key if qdrant.record.format is row.").with_default("kafka_key").valid_if(Validator::NonEmpty),
    ConfigKey::new(AUTO_CREATE, ConfigType::Boolean, "Whether the sink creates a missing collection, using the vector dimensions of the first records.").with_default("false"),
    ConfigKey::new("qdrant.distance", ConfigType::String, "The distance metric of the collections that the sink creates.").with_default("Cosine").valid_if(Validator::OneOf(&["Cosine", "Euclid", "Dot", "Manhattan"])),
    ConfigKey::new("batch.size", ConfigType::Int, "Maximum number of points in one request.").with_default("500").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("qdrant.request.bytes", ConfigType::Int, "Maximum size in bytes of a request, unless a single point is larger. If the server rejects a request as too large, the sink splits it in half.").with_default("8388608").valid_if(Validator::AtLeast(1024)).importance(Importance::Low),
    ConfigKey::new("qdrant.timeout.ms", ConfigType::Int, "Maximum time in milliseconds that the sink waits for a response.").with_default("60000").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("max.retries", ConfigType::Int, "Number of retries of a failed request before the task is reported as failing. The task then restarts automatically.").with_default("5").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("retry.backoff.ms", ConfigType::Long, "Delay in milliseconds before the first retry of a failed request. The delay doubles with each further retry.").with_default("100").valid_if(Validator::AtLeast(0)).importance(Importance::Low),
    ConfigKey::new("qdrant.ssl.truststore.location", ConfigType::String, "The path of a trust store with the CA certificates to trust instead of the system's certificates."),
    ConfigKey::new("qdrant.ssl.truststore.password", ConfigType::Password, "The password of the trust store."),
    ConfigKey::new("qdrant.ssl.truststore.type", ConfigType::String, "The format of the trust store: JKS, PKCS12 or PEM.").with_default("JKS"),
    ConfigKey::new("qdrant.ssl.keystore.location", ConfigType::String, "The path of a key store with the client's TLS certificate."),
    ConfigKey::new("qdrant.ssl.keystore.password", ConfigType::Password, "The password of the key store."),
    ConfigKey::new("qdrant.ssl.keystore.type", ConfigType::String, "The format of the key store.").with_default("JKS"),
    ConfigKey::new("qdrant.ssl.key.password", ConfigType::Password, "The password of the private key in the key store."),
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
