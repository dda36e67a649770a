use ottla_client::schema_registry::{Part, SchemaText};
use ottla_connect_core::TaskError;
use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::{Field, Kind as ConnectKind, Struct};
use ottla_registry::server::{Listener, Server, ServerConfig, Storage};
use ottla_schema::SchemaType;

use super::super::ConverterError;
use super::super::registry::RegistryConverter;
use super::*;

type AvroConverter = RegistryConverter<AvroFormat>;

/// So many cases `confluent.txt` has.
const CASES: usize = 29;

/// The version of schemas in the registry, as the cases have it.
const VERSION: Option<i32> = Some(3);

fn unhex(text: &str) -> Bytes {
    hex::decode(text).unwrap().into()
}

#[test]
fn as_confluents_converter() {
    let mut json = JsonConverter::new(JsonOptions::default()).unwrap();
    let cases = include_str!("confluent.txt").split("\n\n").skip(1);
    let mut count = 0;
    for case in cases {
        let name = case.lines().next().unwrap();
        let line = |key: &str| case.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
        let settings: Vec<_> = line("set").into_iter().flat_map(|set| set.split(',')).collect();
        let setting = |key: &str| settings.iter().find_map(|set| set.strip_prefix(key)?.strip_prefix('='));
        let options = AvroOptions::read(&setting).unwrap();
        let text = line("schema").unwrap();
        let parsed = match line("in") {
            None => ParsedSchema::parse(SchemaType::Avro, text, &[]).unwrap(),
            Some(input) => {
                let input = json.read(Some(&Bytes::from(input.to_owned()))).unwrap();
                let schema = input.schema.as_deref();
                let parsed = write_schema::avro_schema(options, schema).unwrap();
                assert_eq!(parsed.canonical(), text, "{name}");
                if !input.value.is_null() {
                    let mut bytes = Vec::new();
                    write_value::write_value(
                        options,
                        avro_of(&parsed).unwrap(),
                        schema,
                        &input.value,
                        &mut Default::default(),
                        &mut bytes,
                    )
                    .unwrap();
                    assert_eq!(Some(&*hex::encode(&bytes)), line("bytes"), "{name}");
                }
                parsed
            }
        };
        if let (Some(bytes), Some(out)) = (line("bytes"), line("out")) {
            let avro = avro_of(&parsed).unwrap();
            let schema = read_schema::connect_schema(options, avro, VERSION).unwrap();
            let value = read_value::read_value(avro, schema.as_ref(), &unhex(bytes), &mut Default::default())
                .unwrap();
            let expected = json.read(Some(&Bytes::from(out.to_owned()))).unwrap();
            assert_eq!(SchemaAndValue { schema, value }, expected, "{name}");
        }
        count += 1;
    }
    assert_eq!(count, CASES);
}

/// A registry in memory, and a converter for it.
fn start(settings: &[(&'static str, &'static str)]) -> (Server, AvroConverter) {
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    let server = listener.serve(ServerConfig::new("127.0.0.1:0".to_owned(), Storage::Memory)).unwrap();
    let converter = converter(&format!("http://{}", server.address()), settings);
    (server, converter)
}

fn converter(url: &str, settings: &[(&str, &'static str)]) -> AvroConverter {
    let setting = |key: &str| match key {
        "schema.registry.url" => Some(url),
        _ => settings.iter().find(|(known, _)| *known == key).map(|(_, value)| *value),
    };
    AvroConverter::new(Part::Value, setting).unwrap()
}

/// A row with these fields, all of them numbers.
fn row(fields: &[(&'static str, i32)]) -> SchemaAndValue {
    let number = Schema::new(ConnectKind::Int32).shared();
    let schema = Schema::of_fields(fields.iter().map(|(name, _)| Field::new(*name, Arc::clone(&number))));
    let schema = schema.named("shop.Value").shared();
    let value = Struct::new(Arc::clone(&schema), fields.iter().map(|(_, value)| (*value).into()).collect());
    SchemaAndValue::new(schema, value)
}

async fn written(
    converter: &mut AvroConverter,
    value: &SchemaAndValue,
) -> Result<Option<Bytes>, ConverterError> {
    converter.write(&"orders".into(), value.schema.as_ref(), &value.value).await
}

#[tokio::test]
async fn schemas_are_registered_and_found_again() {
    let (_server, mut converter) = start(&[]);
    let value = row(&[("id", 7)]);
    let bytes = written(&mut converter, &value).await.unwrap().unwrap();
    assert_eq!(hex::encode(&bytes), "00000000010e");
    let read = converter.read("orders", |_| None, Some(&bytes)).await.unwrap();
    assert_eq!(read.value.as_struct().unwrap().get("id"), Some(&7.into()));
    assert_eq!(read.schema.unwrap().version(), Some(1));
    let elsewhere = converter.read("copies", |_| None, Some(&bytes)).await.unwrap();
    assert_eq!(elsewhere.schema.unwrap().version(), None);
}

#[tokio::test]
async fn tombstones_need_no_registry() {
    let mut converter = converter("http://127.0.0.1:1", &[]);
    let optional = Schema::new(ConnectKind::Int32).optional().shared();
    for schema in [None, Some(&optional)] {
        assert_eq!(converter.write(&"t".into(), schema, &Value::Null).await, Ok(None));
    }
    assert_eq!(converter.read("t", |_| None, None).await, Ok(SchemaAndValue::null()));
    let required = Schema::new(ConnectKind::Int32).shared();
    let refused = converter.write(&"t".into(), Some(&required), &Value::Null).await;
    assert_eq!(refused, Err(DataError::new("Found null value for non-optional schema").into()));
}

#[tokio::test]
async fn incompatible_schemas_are_errors_of_the_record() {
    let (_server, mut converter) = start(&[]);
    written(&mut converter, &row(&[("id", 7)])).await.unwrap();
    let refused = written(&mut converter, &row(&[("id", 7), ("more", 1)])).await;
    let Err(ConverterError::Data(error)) = refused else { panic!("the registry should refuse: {refused:?}") };
    assert!(error.to_string().contains("the field 'more' in the new schema has no default"), "{error}");
}

#[tokio::test]
async fn registry_that_is_away_stops_no_task() {
    // A port that was free a moment ago: nothing listens there.
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let refused = written(&mut converter(&format!("http://{free}"), &[]), &row(&[("id", 7)])).await;
    assert!(matches!(refused, Err(ConverterError::Task(TaskError::Again { .. }))), "{refused:?}");
}

#[tokio::test]
async fn latest_version_decides_on_the_fields() {
    let (server, _) = start(&[]);
    let url = format!("http://{}", server.address());
    let text = r#"{"type":"record","name":"Value","namespace":"shop","fields":[
        {"name":"added","type":["null","string"],"default":null},{"name":"id","type":"long"}]}"#;
    let registry = ottla_client::schema_registry::SchemaRegistry::new(&url).unwrap();
    registry.id("orders-value", &SchemaText::new("AVRO", text), true, false).await.unwrap();
    let mut converter =
        converter(&url, &[("auto.register.schemas", "false"), ("use.latest.version", "true")]);
    let bytes = written(&mut converter, &row(&[("id", 7), ("more", 1)])).await.unwrap().unwrap();
    assert_eq!(hex::encode(&bytes), "0000000001000e");
    let missing = written(&mut converter, &row(&[("more", 1)])).await;
    assert_eq!(missing, Err(DataError::new("the field 'id' is missing").into()));
}

#[tokio::test]
async fn unregistered_schemas_are_errors_of_the_record() {
    let (_server, mut converter) = start(&[("auto.register.schemas", "false")]);
    let refused = written(&mut converter, &row(&[("id", 7)])).await;
    assert!(matches!(refused, Err(ConverterError::Data(_))), "{refused:?}");
    for bytes in ["00000000630e", "7b7d"] {
        let refused = converter.read("orders", |_| None, Some(&unhex(bytes))).await;
        assert!(matches!(refused, Err(ConverterError::Data(_))), "{refused:?}");
    }
}

#[test]
fn types_that_contain_themselves_need_java() {
    let text = r#"{"type":"record","name":"Node","fields":[{"name":"next","type":["null","Node"]}]}"#;
    let parsed = ParsedSchema::parse(SchemaType::Avro, text, &[]).unwrap();
    let options = AvroOptions::read(&|_| None).unwrap();
    let error = read_schema::connect_schema(options, avro_of(&parsed).unwrap(), None).unwrap_err();
    assert!(error.to_string().starts_with("the Avro type Node is recursive"), "{error}");
}

#[test]
fn wrong_values_are_errors() {
    let options = AvroOptions::read(&|_| None).unwrap();
    let schema = Schema::new(ConnectKind::Int32);
    let parsed = write_schema::avro_schema(options, Some(&schema)).unwrap();
    let avro = avro_of(&parsed).unwrap();
    let written = write_value::write_value(
        options,
        avro,
        Some(&schema),
        &"x".into(),
        &mut Default::default(),
        &mut Vec::new(),
    );
    assert_eq!(
        written.unwrap_err().to_string(),
        "Invalid type for INT32: class java.lang.String as Avro's int"
    );
    for bytes in ["", "ff", "0202"] {
        assert!(
            read_value::read_value(
                avro,
                Some(&schema.clone().shared()),
                &unhex(bytes),
                &mut Default::default()
            )
            .is_err(),
            "{bytes}"
        );
    }
    let name = Schema::of_fields([Field::new("a-b", schema)]).named("R");
    let error = write_schema::avro_schema(options, Some(&name)).unwrap_err().to_string();
    assert!(
        error.contains("'a-b'")
            && error.ends_with("set scrub.invalid.names=true to replace invalid characters in names"),
        "{error}"
    );
}

#[test]
fn latest_schema_with_another_scale_or_unit() {
    use ottla_connect_data::logical::{decimal, timestamp};
    let format = AvroFormat::new(&|_| None).unwrap();
    let prepared = |own: Option<Schema>, latest: &str| {
        let latest =
            format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":["null",{latest}]}}]}}"#);
        let latest = Arc::new(ParsedSchema::parse(SchemaType::Avro, &latest, &[]).unwrap());
        let row =
            |own| Schema::of_fields([Field::new("a", own), Field::new("b", timestamp())]).named("R").shared();
        let schema = own.map(row);
        let own = format.schema(schema.as_deref()).unwrap();
        let (warnings, given) = TopicWarnings::watched();
        format
            .writer(latest, &own, schema.as_ref(), warnings)
            .map(|_| given.texts())
            .map_err(|error| error.to_string())
    };
    let cents = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}"#;
    assert!(prepared(Some(decimal(2)), cents).unwrap()[0].starts_with("t: the field b is omitted"));
    assert!(prepared(Some(decimal(4)), cents).unwrap_err().starts_with("a: the record has the scale 4, but"));
    let micros = r#"{"type":"long","logicalType":"timestamp-micros"}"#;
    assert!(prepared(Some(timestamp()), micros).unwrap_err().contains("has microseconds"));
    assert!(
        prepared(Some(Schema::new(ConnectKind::Int64).named("io.debezium.time.MicroTimestamp")), micros)
            .is_ok()
    );
    assert!(prepared(None, micros).unwrap_err().starts_with("a value without a schema"));
}

#[test]
fn number_beyond_its_connect_type() {
    let format = AvroFormat::new(&|_| None).unwrap();
    let parsed =
        ParsedSchema::parse(SchemaType::Avro, r#"{"type":"int","connect.type":"int8"}"#, &[]).unwrap();
    let reader = format.reader(Arc::new(parsed), &[], None, TopicWarnings::default()).unwrap();
    let error = format.read(&reader, &unhex("d804")).unwrap_err().to_string();
    assert!(error.starts_with("the number 300 does not fit into int8"), "{error}");
}

#[test]
fn events_keep_their_names_and_their_sources() {
    use ottla_connect_data::{Field, Kind, Schema, Struct, Value};

    let format = AvroFormat::new(&|key| (key == "ottla.keep.names").then_some("true")).unwrap();
    let names = ["a b", "a-b", "a_b", "größe"];
    let source = Schema::of_fields(names.map(|name| Field::new(name, Schema::new(Kind::Int32))))
        .named("Source")
        .shared();
    let envelope =
        Schema::of_fields([Field::new("source", Arc::clone(&source))]).named("my-shop.Envelope").shared();
    let avro = Arc::new(format.schema(Some(&envelope)).unwrap());
    let writer = format.writer(Arc::clone(&avro), &avro, Some(&envelope), Default::default()).unwrap();
    let reader = format.reader(avro, &[], None, Default::default()).unwrap();

    let [one, other] =
        [1, 2].map(|last| Struct::new(Arc::clone(&source), [7, 8, 9, last].map(Value::from).into()).shared());
    for block in [&one, &one, &other, &one] {
        let event = Value::from(Struct::new(Arc::clone(&envelope), vec![block.clone().into()]));
        let mut bytes = Vec::new();
        format.write(&writer, Some(&envelope), &event, &mut bytes).unwrap();

        let read = format.read(&reader, &bytes.into()).unwrap().value;
        assert_eq!(read.as_struct().unwrap().values(), event.as_struct().unwrap().values());
    }
}

#[test]
fn one_writer_takes_fields_in_any_order() {
    let options = AvroOptions::read(&|_| None).unwrap();
    let schema = |names: [&'static str; 2]| {
        Schema::of_fields(names.map(|name| Field::new(name, Schema::new(ConnectKind::Int32).shared())))
            .shared()
    };
    let parsed = write_schema::avro_schema(options, Some(&schema(["a", "b"]))).unwrap();
    let mut memory = write_value::WriterMemory::default();

    for (names, expected) in [(["a", "b"], [2, 4]), (["b", "a"], [4, 2]), (["a", "b"], [2, 4])] {
        let schema = schema(names);
        let row = Struct::new(Arc::clone(&schema), vec![Value::Int32(1), Value::Int32(2)]).into();
        let mut bytes = Vec::new();

        write_value::write_value(
            options,
            avro_of(&parsed).unwrap(),
            Some(&schema),
            &row,
            &mut memory,
            &mut bytes,
        )
        .unwrap();

        assert_eq!(bytes, expected);
    }
}
