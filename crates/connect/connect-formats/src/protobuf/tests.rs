use ottla_client::schema_registry::{Part, SchemaRegistry, SchemaText};
use ottla_connect_data::{Field, Struct};
use ottla_registry::server::{Listener, Server, ServerConfig, Storage};

use super::super::registry::RegistryConverter;
use super::super::{ConverterError, confluent};
use super::*;

#[test]
fn as_confluents_converter() {
    confluent::check::<ProtobufFormat>(include_str!("confluent.txt"), 59);
}

fn start(settings: &[(&str, &'static str)]) -> (Server, RegistryConverter<ProtobufFormat>) {
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    let server = listener.serve(ServerConfig::new("127.0.0.1:0".to_owned(), Storage::Memory)).unwrap();
    let url = format!("http://{}", server.address());
    let setting = |key: &str| match key {
        "schema.registry.url" => Some(url.as_str()),
        _ => settings.iter().find(|(known, _)| *known == key).map(|(_, value)| *value),
    };
    let converter = RegistryConverter::new(Part::Value, setting).unwrap();
    (server, converter)
}

/// A row with these numbers.
fn row(fields: &[(&'static str, i32)]) -> SchemaAndValue {
    let number = Schema::new(Kind::Int32).shared();
    let schema = Schema::of_fields(fields.iter().map(|(name, _)| Field::new(*name, Arc::clone(&number))));
    let schema = schema.named("shop.Value").shared();
    let value = Struct::new(Arc::clone(&schema), fields.iter().map(|(_, value)| (*value).into()).collect());
    SchemaAndValue::new(schema, value)
}

#[tokio::test]
async fn schemas_are_registered_and_found_again() {
    let (_server, mut converter) = start(&[]);
    let value = row(&[("id", 7)]);
    let bytes = converter.write(&"t".into(), value.schema.as_ref(), &value.value).await.unwrap().unwrap();
    assert_eq!(&bytes[..], [0, 0, 0, 0, 1, 0, 8, 7]);
    for _ in 0..2 {
        let read = converter.read("t", |_| None, Some(&bytes)).await.unwrap();
        assert_eq!(read.value.as_struct().unwrap().get("id"), Some(&7.into()));
        assert_eq!(read.schema.unwrap().version(), Some(1));
    }
    assert_eq!(converter.write(&"t".into(), None, &Value::Null).await, Ok(None));
}

#[tokio::test]
async fn latest_version_decides_on_the_numbers() {
    let (server, mut converter) =
        start(&[("auto.register.schemas", "false"), ("use.latest.version", "true")]);
    let registry = SchemaRegistry::new(&format!("http://{}", server.address())).unwrap();
    let text = "syntax = \"proto3\"; package shop; message Key {} message Value { int64 id = 5; }";
    registry.id("t-value", &SchemaText::new("PROTOBUF", text), true, false).await.unwrap();
    let value = row(&[("more", 1), ("id", 7)]);
    let bytes = converter.write(&"t".into(), value.schema.as_ref(), &value.value).await.unwrap().unwrap();
    assert_eq!(&bytes[..], [0, 0, 0, 0, 1, 2, 2, 40, 7]);
}

#[tokio::test]
async fn broken_records_are_errors_of_the_record() {
    let (_server, mut converter) = start(&[]);
    let value = row(&[("id", 7)]);
    converter.write(&"t".into(), value.schema.as_ref(), &value.value).await.unwrap();
    for bytes in
        [&[0, 0, 0, 0, 1][..], &[0, 0, 0, 0, 1, 0, 8], &[0, 0, 0, 0, 1, 2, 9], &[0, 0, 0, 0, 1, 0, 10, 0]]
    {
        let refused = converter.read("t", |_| None, Some(&Bytes::copy_from_slice(bytes))).await;
        assert!(matches!(refused, Err(ConverterError::Data(_))), "{bytes:?}: {refused:?}");
    }
}

#[tokio::test]
async fn records_in_another_language_are_named() {
    let (server, mut converter) = start(&[]);
    let registry = SchemaRegistry::new(&format!("http://{}", server.address())).unwrap();
    registry.id("t-value", &SchemaText::new("JSON", "{}"), true, false).await.unwrap();
    let refused = converter.read("t", |_| None, Some(&Bytes::from_static(b"\0\0\0\0\x01{}"))).await;
    assert_eq!(refused, Err(DataError::new("the schema in the registry is JSON, not PROTOBUF").into()));
}

#[test]
fn schemas_without_a_message_name_the_remedy() {
    let format = ProtobufFormat::new(&|_| None).unwrap();
    let error = |schema: Option<Schema>| format.schema(schema.as_ref()).unwrap_err().to_string();
    assert!(error(None).ends_with("use JsonConverter for schemaless values"));
    assert!(error(Some(ottla_connect_data::logical::date())).contains("HoistField"));
    let field =
        |name: &'static str| Schema::of_fields([Field::new(name, Schema::new(Kind::Int32))]).named("A");
    assert!(
        error(Some(field("a-b"))).ends_with("set scrub.invalid.names=true to replace invalid characters")
    );
    assert!(error(Some(field("a = 1; } message B { int32 b"))).contains("is not allowed in Protobuf"));
}

#[test]
fn fields_without_a_number_take_the_next_free_one() {
    let tagged = Schema::new(Kind::Int32).with_parameter(names::TAG, "1");
    let fields = [Field::new("new", Schema::new(Kind::Int32)), Field::new("old", tagged)];
    let format = ProtobufFormat::new(&|_| None).unwrap();
    let schema = format.schema(Some(&Schema::of_fields(fields).named("A"))).unwrap();
    assert!(schema.canonical().contains("int32 new = 2;\n  int32 old = 1;"), "{}", schema.canonical());
}

#[test]
fn messages_that_contain_themselves_need_java() {
    let text = "syntax = \"proto3\"; message Node { Node next = 1; }";
    let schema = ParsedSchema::parse(SchemaType::Protobuf, text, &[]).unwrap();
    let format = ProtobufFormat::new(&|_| None).unwrap();
    let error =
        format.reader(Arc::new(schema), &[0], None, TopicWarnings::default()).unwrap_err().to_string();
    assert!(error.starts_with("the Protobuf message Node is recursive"), "{error}");
}

/// The values of a struct after it was written and read, and the warnings.
fn round_trip(settings: &[&str], schema: Schema, values: Vec<Value>) -> (Vec<Value>, Vec<String>) {
    let format = ProtobufFormat::new(&|key| settings.contains(&key).then_some("true")).unwrap();
    let schema = schema.shared();
    let own = Arc::new(format.schema(Some(&schema)).unwrap());
    let (warnings, given) = TopicWarnings::watched();
    let writer = format.writer(Arc::clone(&own), &own, Some(&schema), warnings).unwrap();
    let mut bytes = Vec::new();
    format
        .write(&writer, Some(&schema), &Struct::new(Arc::clone(&schema), values).into(), &mut bytes)
        .unwrap();
    let reader = format.reader(own, &[0], None, TopicWarnings::default()).unwrap();
    let read = format.read(&reader, &Bytes::from(bytes).slice(1..)).unwrap();
    (read.value.as_struct().unwrap().values().to_vec(), given.texts())
}

/// The values of the first message in a text, and the warnings.
fn read(text: &str, mode: &str, bytes: &'static [u8]) -> Result<(Vec<Value>, Vec<String>), DataError> {
    let format = ProtobufFormat::new(&|key| (key == "ottla.long.numbers").then_some(mode)).unwrap();
    let schema =
        ParsedSchema::parse(SchemaType::Protobuf, &format!("syntax = \"proto3\"; {text}"), &[]).unwrap();
    let (warnings, given) = TopicWarnings::watched();
    let reader = format.reader(Arc::new(schema), &[0], None, warnings)?;
    let read = format.read(&reader, &Bytes::from_static(bytes))?;
    Ok((read.value.as_struct().unwrap().values().to_vec(), given.texts()))
}

#[test]
fn null_that_is_lost_is_named() {
    let row = |kind| Schema::of_fields([Field::new("a", Schema::new(kind).optional())]).named("A");
    let (values, warnings) = round_trip(&[], row(Kind::Int32), vec![Value::Null]);
    assert_eq!(values, [0.into()]);
    assert!(warnings[0].ends_with("set value.converter.optional.for.nullables=true"), "{warnings:?}");
    let optional = ["optional.for.nullables"];
    assert_eq!(round_trip(&optional, row(Kind::Int32), vec![Value::Null]), (vec![Value::Null], vec![]));
    let list = row(Kind::Array(Schema::new(Kind::Int32).shared()));
    assert!(
        round_trip(&optional, list, vec![Value::Null]).1[0].contains("lists and maps cannot contain null")
    );
}

#[test]
fn different_structs_with_one_short_name() {
    let inner = |name: &'static str, field: &'static str| {
        Schema::of_fields([Field::new(field, Schema::new(Kind::Int32))]).named(name).shared()
    };
    let schemas = [("a", inner("a.Key", "x")), ("b", inner("b.Key", "y")), ("c", inner("c.Value", "z"))];
    let values =
        schemas.iter().map(|(_, schema)| Struct::new(Arc::clone(schema), vec![7.into()]).into()).collect();
    let schema = Schema::of_fields(schemas.map(|(name, schema)| Field::new(name, schema))).named("Value");
    let (values, warnings) = round_trip(&[], schema, values);
    for (value, field) in values.iter().zip(["x", "y", "z"]) {
        assert_eq!(value.as_struct().unwrap().get(field), Some(&7.into()));
    }
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn end_of_the_day() {
    let schema = Schema::of_fields([Field::new("a", ottla_connect_data::logical::time())]).named("A");
    assert_eq!(round_trip(&[], schema, vec![86_400_000.into()]).0, [86_400_000.into()]);
}

#[test]
fn unsigned_number_beyond_int64() {
    let (text, largest) =
        ("message A { uint64 a = 1; fixed64 b = 2; }", b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01");
    assert!(read(text, "fail", largest).unwrap_err().to_string().contains("ottla.long.numbers=text"));
    assert_eq!(read(text, "text", largest).unwrap().0, ["18446744073709551615".into(), "0".into()]);
}

#[test]
fn message_in_two_parts() {
    let text = "message A { B b = 1; } message B { int32 x = 1; int32 y = 2; }";
    let (values, _) = read(text, "fail", &[10, 2, 8, 1, 10, 2, 16, 2]).unwrap();
    assert_eq!(values[0].as_struct().unwrap().values(), [1.into(), 2.into()]);
}

#[test]
fn time_finer_than_milliseconds() {
    let text = "import \"google/protobuf/timestamp.proto\"; message A { google.protobuf.Timestamp a = 1; }";
    assert_eq!(read(text, "fail", &[10, 2, 8, 1]).unwrap(), (vec![1000_i64.into()], vec![]));
    assert!(read(text, "fail", &[10, 4, 8, 1, 16, 1]).unwrap().1[0].contains("truncated to milliseconds"));
}
