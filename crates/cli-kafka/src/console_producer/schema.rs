//! Encodes lines by schemas, with the properties `value.schema`, `value.schema.file` or `value.schema.id` and their
//! counterparts for keys.

use std::borrow::Cow;

use anyhow::{Context, anyhow};
use ottla_cli_frame::schemas::explained;
use ottla_cli_frame::{ClientProperties, Service, read_text};
use ottla_client::schema_registry::{Part, SchemaId, SchemaText, SerializerConfig, SubjectStrategy, frame};
use ottla_registry::Schemas;
use ottla_schema::{Form, Schema};

use super::reader::LineReader;
use super::{LineRecord, RecordReader};

/// Parses lines whose keys or values are encoded by schemas.
#[derive(Debug)]
pub(super) struct SchemaLines {
    lines: LineReader,
    key: Option<Known>,
    value: Option<Known>,
}

/// A schema with its id.
#[derive(Debug)]
struct Known {
    id: i32,
    schema: Schema,
}

impl SchemaLines {
    /// Registers the schemas in the properties, unless they give an id.
    pub(super) async fn new(lines: LineReader, properties: &ClientProperties) -> anyhow::Result<Self> {
        if !properties.keys().any(|key| key.starts_with("key.schema") || key.starts_with("value.schema")) {
            return Ok(Self { lines, key: None, value: None });
        }
        let registry = Service::REGISTRY.client(None, properties)?;
        let (schemas, explain) =
            (Schemas::new(registry.registry().await?), |error| explained(&registry, error));
        let key = known(&schemas, properties, lines.topic(), Part::Key).await.map_err(explain)?;
        let value = known(&schemas, properties, lines.topic(), Part::Value).await.map_err(explain)?;
        Ok(Self { lines, key, value })
    }
}

impl RecordReader for SchemaLines {
    fn read<'a>(&mut self, line: &'a [u8]) -> Result<LineRecord<'a>, String> {
        let record = RecordReader::read(&mut self.lines, line)?;
        let key = encode(self.key.as_ref(), record.key, "key")?;
        let value = encode(self.value.as_ref(), record.value, "value")?;
        Ok(LineRecord { key, value, ..record })
    }
}

async fn known(
    schemas: &Schemas,
    properties: &ClientProperties,
    topic: &str,
    part: Part,
) -> anyhow::Result<Option<Known>> {
    let prefix = if part == Part::Key { "key" } else { "value" };
    let property = |name: &str| properties.get(&format!("{prefix}.{name}")).map(String::as_str);
    if let Some(id) = property("schema.id") {
        let wrong = || anyhow!("{prefix}.schema.id: '{id}' is not a valid id; expected an integer");
        let id = id.trim().parse().map_err(|_| wrong())?;
        let text = schemas.registry().schema(SchemaId::Id(id)).await?;
        return Ok(Some(Known { id, schema: schemas.read(&text).await? }));
    }
    let text = match (property("schema"), property("schema.file")) {
        (Some(text), _) => text.to_owned(),
        (None, Some(file)) => read_text(file).map_err(|error| anyhow!(error))?,
        (None, None) => return Ok(None),
    };
    let schema = SchemaText::new(property("schema.type").unwrap_or("AVRO").to_uppercase(), text);
    let parsed = schemas.read(&schema).await.with_context(|| format!("{prefix}.schema"))?;
    let subject = SubjectStrategy::default().subject(topic, part, "");
    let registers = SerializerConfig::default().registers;
    let id = schemas.registry().id(&subject, &schema, registers, false).await?;
    Ok(Some(Known { id, schema: parsed }))
}

fn encode<'a>(
    known: Option<&Known>,
    text: Option<Cow<'a, [u8]>>,
    what: &str,
) -> Result<Option<Cow<'a, [u8]>>, String> {
    let (Some(known), Some(bytes)) = (known, &text) else { return Ok(text) };
    let text = std::str::from_utf8(bytes).map_err(|_| format!("the {what} is not UTF-8"))?;
    let encoded = known.schema.encode(text, Form::Own);
    let encoded = encoded.map_err(|error| format!("the {what} {text} does not fit its schema: {error}"))?;
    Ok(Some(Cow::Owned(frame(known.id, &encoded))))
}
