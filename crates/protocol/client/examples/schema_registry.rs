//! Writes and reads a record with a schema: `cargo run -p ottla-client --features schema-registry --example schema_registry`.
//! Needs a node on port 9092 and a schema registry on port 8081, which `ottla` starts by default; other addresses can be given as
//! arguments.

use std::error::Error;
use std::time::Duration;

use ottla_client::consumer::{Consumer, ConsumerConfig, TopicPartition};
use ottla_client::producer::{Producer, ProducerRecord};
use ottla_client::schema_registry::{
    Deserializer, Part, SchemaRegistry, SchemaText, Serializer, SerializerConfig,
};

const TOPIC: &str = "payments";
const SCHEMA: &str =
    r#"{"title": "Payment", "type": "object", "properties": {"amount": {"type": "number"}}}"#;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().unwrap_or_else(|| "127.0.0.1:9092".to_owned());
    let registry = arguments.next().unwrap_or_else(|| "http://127.0.0.1:8081".to_owned());
    let registry = SchemaRegistry::new(&registry)?;

    let serializer = Serializer::new(registry.clone(), SerializerConfig::default());
    let schema = SchemaText::new("JSON", SCHEMA);
    let value = serializer.serialize(TOPIC, Part::Value, &schema, "Payment", br#"{"amount":7.5}"#).await?;
    let producer = Producer::from_properties([("bootstrap.servers", &bootstrap)])?;
    let written = producer.send(&ProducerRecord::value(TOPIC, &value)).await?.done().await?;

    let mut consumer = Consumer::new(ConsumerConfig::new([("bootstrap.servers", &bootstrap)])?);
    let partition = TopicPartition::new(TOPIC, written.partition);
    consumer.assign([partition.clone()]).await?;
    consumer.seek(&partition, written.offset)?;
    let records = consumer.poll(Duration::from_secs(10)).await?;
    let deserializer = Deserializer::new(registry);
    for bytes in records.iter().filter_map(|record| record.value()) {
        let read = deserializer.deserialize(bytes, None).await?;
        println!("{} by schema {}: {}", String::from_utf8_lossy(read.payload), read.id, read.schema.text);
    }
    Ok(())
}
