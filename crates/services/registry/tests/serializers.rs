//! The Rust client's serializers with a registry.

use ottla_client::schema_registry::{
    DeserializeError, Deserializer, Part, RegistryError, SchemaId, SchemaRegistry, SchemaText, Serializer,
    SerializerConfig, SubjectStrategy,
};
use ottla_registry::server::{Listener, Server, ServerConfig, Storage};

const POINT: &str =
    r#"{"type":"record","name":"Point","namespace":"a","fields":[{"name":"x","type":"int"}]}"#;
const OTHER: &str =
    r#"{"type":"record","name":"Point","namespace":"a","fields":[{"name":"y","type":"int"}]}"#;

/// A registry in memory, and a client for it.
fn start() -> (Server, SchemaRegistry) {
    let listener = Listener::bind("127.0.0.1:0").expect("a port is free");
    let config = ServerConfig::new("127.0.0.1:0".to_owned(), Storage::Memory);
    let server = listener.serve(config).expect("the registry starts");
    let registry = SchemaRegistry::new(&format!("http://{}", server.address())).expect("a good address");
    (server, registry)
}

fn refusal<T: std::fmt::Debug>(answer: Result<T, RegistryError>) -> i64 {
    match answer {
        Err(RegistryError::Refused { code, .. }) => code,
        other => panic!("the registry should have refused, not {other:?}"),
    }
}

#[tokio::test]
async fn values_are_read_with_the_schema_they_were_written_with() {
    let (server, registry) = start();
    let reader = Deserializer::new(SchemaRegistry::new(&format!("http://{}", server.address())).unwrap());
    let serializer = Serializer::new(registry, SerializerConfig::default());
    for (kind, text) in [
        ("AVRO", POINT),
        ("JSON", r#"{"type":"object"}"#),
        ("PROTOBUF", "message M {\n  optional int32 a = 1;\n}\n"),
    ] {
        let schema = SchemaText::new(kind, text);
        let bytes = serializer.serialize(kind, Part::Value, &schema, "", b"payload").await.unwrap();
        let read = reader.deserialize(&bytes, None).await.unwrap();
        assert_eq!((read.payload, read.schema.schema_type.as_str()), (&b"payload"[..], kind));
    }
    let unknown = reader.deserialize(&[0, 0, 0, 1, 0, b'x'], None).await;
    assert!(matches!(unknown, Err(DeserializeError::Registry(RegistryError::Refused { code: 40403, .. }))));
    let unframed = reader.deserialize(b"plain text", None).await;
    assert!(matches!(unframed, Err(DeserializeError::Unframed(_))));
}

#[tokio::test]
async fn strategies_choose_the_subject() {
    let (_server, registry) = start();
    let config = SerializerConfig {
        key_subject: SubjectStrategy::RecordName,
        value_subject: SubjectStrategy::TopicRecordName,
        ..SerializerConfig::default()
    };
    let serializer = Serializer::new(registry.clone(), config);
    let schema = SchemaText::new("AVRO", POINT);
    for part in [Part::Key, Part::Value] {
        serializer.serialize("orders", part, &schema, "a.Point", b"").await.unwrap();
    }
    let subjects = registry.request("GET", "/subjects", None).await.unwrap();
    assert_eq!(subjects.to_string(), r#"["a.Point","orders-a.Point"]"#);
}

#[tokio::test]
async fn incompatible_and_unregistered_schemas_are_refused() {
    let (_server, registry) = start();
    let serializer = Serializer::new(registry.clone(), SerializerConfig::default());
    let (point, other) = (SchemaText::new("AVRO", POINT), SchemaText::new("AVRO", OTHER));
    serializer.serialize("orders", Part::Value, &point, "", b"").await.unwrap();
    assert_eq!(refusal(serializer.serialize("orders", Part::Value, &other, "", b"").await), 40901);
    let config = SerializerConfig { registers: false, ..SerializerConfig::default() };
    let lookup = Serializer::new(registry, config);
    assert_eq!(refusal(lookup.serialize("orders", Part::Value, &other, "", b"").await), 40403);
}

#[tokio::test]
async fn known_schemas_need_no_registry() {
    let (server, registry) = start();
    let schema = SchemaText::new("AVRO", POINT);
    let own = Serializer::new(registry.clone(), SerializerConfig::default());
    let config = SerializerConfig { uses_latest: true, ..SerializerConfig::default() };
    let latest = Serializer::new(registry.clone(), config);
    let reader = Deserializer::new(registry);
    let bytes = own.serialize("orders", Part::Value, &schema, "", b"x").await.unwrap();
    assert_eq!(latest.serialize("orders", Part::Value, &schema, "", b"x").await.unwrap(), bytes);
    assert_eq!(reader.deserialize(&bytes, None).await.unwrap().id, SchemaId::Id(1));

    drop(server);
    assert_eq!(own.serialize("orders", Part::Value, &schema, "", b"x").await.unwrap(), bytes);
    assert_eq!(latest.serialize("orders", Part::Value, &schema, "", b"x").await.unwrap(), bytes);
    assert_eq!(reader.deserialize(&bytes, None).await.unwrap().schema.text, POINT);
    let new = own.serialize("others", Part::Value, &schema, "", b"x").await;
    assert!(matches!(new, Err(RegistryError::Unreachable { .. })));
}
