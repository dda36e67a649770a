//! Turns Protobuf's messages into Connect's schemas.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_connect_data::{ByteString, DataError, Field, Kind, Schema, Value, logical};
use ottla_schema::protobuf::{FieldKind, MessageField, MessageType, Messages, Scalar};

use super::super::warnings::TopicWarnings;
use super::names::{ENTRY, ENUM, PRECISION, TAG, TYPE, UNION, VARIANT, WRAPPER, map_name, short, wrapped};
use super::options::ProtobufOptions;
use super::read_value::{Layout, LayoutField, Place, Type, scalar_value};

type Result<T> = std::result::Result<T, DataError>;

/// The schema of a message's values, and how they are read.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(super) schema: Arc<Schema>,
    /// The type of a value that is a message of its own.
    pub(super) wrapped: Option<Scalar>,
    /// How each message is read, by its index. The first one is that of the values.
    pub(super) layouts: Vec<Layout>,
    pub(super) fills_structs: bool,
    pub(super) warnings: TopicWarnings,
}

/// Prepares reading values of the first message. `version` is that of the schema in its subject.
///
/// # Errors
///
/// A message contains itself, which Connect's schemas cannot.
pub(super) fn reader(
    options: ProtobufOptions,
    messages: &Messages,
    version: Option<i32>,
    warnings: TopicWarnings,
) -> Result<Reader> {
    let root = &messages.messages[0];
    let fills_structs = options.fills_structs;
    let versioned = |schema: Schema| match version {
        Some(version) => schema.versioned(version).shared(),
        None => schema.shared(),
    };
    if let Some(scalar) = wrapped(&root.name).filter(|_| options.unwraps) {
        let schema = versioned(Schema::new(unwrapped(options, scalar)));
        return Ok(Reader { schema, wrapped: Some(scalar), layouts: Vec::new(), fills_structs, warnings });
    }
    let layouts = std::iter::repeat_with(Layout::default).take(messages.messages.len()).collect();
    let mut reader = SchemaReader { options, messages, known: HashMap::new(), open: Vec::new(), layouts };
    let fields = reader.fields(0)?;
    let schema = versioned(Schema::new(Kind::Struct(fields)).named(reader.name(&root.name)));
    Ok(Reader { schema, wrapped: None, layouts: reader.layouts, fills_structs, warnings })
}

struct SchemaReader<'a> {
    options: ProtobufOptions,
    messages: &'a Messages,
    /// The fields of messages that were read already, with the number of the first field that uses them: Confluent's converter
    /// leaves it in the schemas of lists.
    known: HashMap<usize, (Vec<Field>, Option<i32>)>,
    /// The messages around the current one.
    open: Vec<usize>,
    layouts: Vec<Layout>,
}

/// Connect's type of a wrapper's value.
const fn unwrapped(options: ProtobufOptions, scalar: Scalar) -> Kind {
    match scalar {
        Scalar::Uint64 | Scalar::Fixed64 if options.has_unsigned_text => Kind::String,
        Scalar::Double => Kind::Float64,
        Scalar::Float => Kind::Float32,
        Scalar::Int32 | Scalar::Sint32 | Scalar::Sfixed32 => Kind::Int32,
        Scalar::Int64
        | Scalar::Uint32
        | Scalar::Uint64
        | Scalar::Sint64
        | Scalar::Fixed32
        | Scalar::Fixed64
        | Scalar::Sfixed64 => Kind::Int64,
        Scalar::Bool => Kind::Boolean,
        Scalar::String => Kind::String,
        Scalar::Bytes => Kind::Bytes,
    }
}

impl<'a> SchemaReader<'a> {
    fn name(&self, full: &str) -> ByteString {
        if self.options.is_enhanced { full.into() } else { short(full).into() }
    }

    /// The fields of a message: those of its oneofs come first.
    fn fields(&mut self, place: usize) -> Result<Vec<Field>> {
        let message = &self.messages.messages[place];
        if self.open.contains(&place) {
            return Err(DataError::new(format!(
                "the Protobuf message {} is recursive, which needs Java: set ottla.runtime=java in the connector",
                message.name
            )));
        }
        self.open.push(place);
        let mut fields = Vec::with_capacity(message.fields.len());
        let mut layout = Layout::default();
        for (number, oneof) in message.oneofs.iter().enumerate() {
            let members = message.fields.iter().filter(|field| field.oneof == Some(number));
            if self.options.flattens_unions {
                for member in members {
                    self.field(member, Place::Field(fields.len()), &mut layout, &mut fields)?;
                }
                continue;
            }
            let mut union = Vec::new();
            for member in members {
                self.field(member, Place::Member(fields.len(), union.len()), &mut layout, &mut union)?;
            }
            let name = match self.options.is_enhanced {
                true => format!("{UNION}.{}.{oneof}", message.name),
                false => format!("{UNION}.{oneof}"),
            };
            let schema = Schema::new(Kind::Struct(union)).named(name).optional();
            let name = if self.options.numbers_unions { format!("{oneof}_{number}") } else { oneof.clone() };
            fields.push(Field::new(name, schema));
        }
        for field in message.fields.iter().filter(|field| field.oneof.is_none()) {
            self.field(field, Place::Field(fields.len()), &mut layout, &mut fields)?;
        }
        self.open.pop();
        layout.finish(&fields);
        self.layouts[place] = layout;
        Ok(fields)
    }

    fn field(
        &mut self,
        field: &MessageField,
        place: Place,
        layout: &mut Layout,
        fields: &mut Vec<Field>,
    ) -> Result<()> {
        let is_member = field.oneof.is_some();
        let (mut schema, ty) = self.ty(field)?;
        let is_map = matches!(schema.kind(), Kind::Map(..));
        if field.is_repeated && !is_map {
            schema = Schema::array_of(schema.optional()).optional();
        }
        let is_optional = is_member
            || match (self.options.has_optional, self.options.has_wrappers) {
                (true, _) => field.is_optional,
                (false, has_wrappers) => !has_wrappers,
            };
        if is_optional {
            schema = schema.optional();
        }
        if is_member && self.options.has_wrappers && self.wrapper(field.kind).is_some() {
            schema = schema.with_parameter(WRAPPER, "true");
        }
        let schema = schema.with_parameter(TAG, field.number.to_string()).shared();
        let is_proto3 = self.open.last().is_some_and(|message| self.messages.messages[*message].is_proto3);
        let has_optional = is_proto3 || self.options.has_proto2_optional;
        let may_be_null = is_member || field.is_optional && has_optional && !self.options.fills_structs;
        let default = match field.kind {
            _ if field.is_repeated => None,
            _ if may_be_null => None,
            FieldKind::Message(_) => None,
            FieldKind::Scalar(scalar) => scalar_value(scalar, field.default.as_deref(), schema.kind()),
            FieldKind::Enum(place) => {
                let constants = &self.messages.enums[place].constants;
                let named = |(name, _): &&(String, i32)| field.default.as_ref() == Some(name);
                let first = constants.iter().find(named).or_else(|| constants.first());
                first.map(|(name, number)| match schema.kind() {
                    Kind::Int32 => (*number).into(),
                    _ => name.as_str().into(),
                })
            }
        };
        layout.fields.push(LayoutField {
            number: field.number as u32,
            place,
            ty,
            is_repeated: field.is_repeated,
            is_map,
            default: default.unwrap_or(Value::Null),
        });
        fields.push(Field::new(field.name.as_str(), schema));
        Ok(())
    }

    fn wrapper(&self, kind: FieldKind) -> Option<Scalar> {
        let FieldKind::Message(place) = kind else { return None };
        wrapped(&self.messages.messages[place].name)
    }

    fn ty(&mut self, field: &MessageField) -> Result<(Schema, Type)> {
        let parameter = |key: &str| {
            let found = field.parameters.iter().find(|(known, _)| known == key);
            found.map(|(_, value)| value.as_str())
        };
        let place = match field.kind {
            FieldKind::Scalar(scalar) => {
                let kind = match (unwrapped(self.options, scalar), parameter("connect.type")) {
                    (Kind::Int32, Some("int8")) => Kind::Int8,
                    (Kind::Int32, Some("int16")) => Kind::Int16,
                    (kind, _) => kind,
                };
                let is_own = matches!(scalar, Scalar::Int32 | Scalar::Int64)
                    || !matches!(kind, Kind::Int32 | Kind::Int64);
                let schema = Schema::new(kind);
                let schema = if is_own { schema } else { schema.with_parameter(TYPE, scalar.name()) };
                return Ok((schema, Type::Scalar(scalar)));
            }
            FieldKind::Enum(place) => return Ok(self.enumeration(place)),
            FieldKind::Message(place) => place,
        };
        let message = &self.messages.messages[place];
        let (schema, ty) = match &*message.name {
            "confluent.type.Decimal" => {
                let number = |key: &str| parameter(key).and_then(|number| number.parse::<i32>().ok());
                let scale = number("scale").unwrap_or_default();
                let schema = logical::decimal(scale);
                let schema = match number("precision") {
                    Some(precision) => schema.with_parameter(PRECISION, precision.to_string()),
                    None => schema,
                };
                (schema, Type::Decimal(scale))
            }
            "google.type.Date" => (logical::date(), Type::Date),
            "google.type.TimeOfDay" => (logical::time(), Type::Time),
            "google.protobuf.Timestamp" => (logical::timestamp(), Type::Timestamp),
            "confluent.type.Variant" => {
                self.fields(place)?;
                let field = |name: &'static str| Field::new(name, Schema::new(Kind::Bytes));
                (Schema::of_fields([field("metadata"), field("value")]).named(VARIANT), Type::Message(place))
            }
            name => match wrapped(name).filter(|_| self.options.has_wrappers || self.options.unwraps) {
                Some(scalar) => (Schema::new(unwrapped(self.options, scalar)), Type::Wrapper(scalar)),
                None if field.is_repeated && is_entry(message) => {
                    let [key, value] = self.entry(place, message)?;
                    (Schema::map_of(key, value).named(map_name(&self.name(name))), Type::Message(place))
                }
                None => (self.structure(place, field)?, Type::Message(place)),
            },
        };
        Ok((schema.optional(), ty))
    }

    fn structure(&mut self, place: usize, field: &MessageField) -> Result<Schema> {
        let name = self.name(&self.messages.messages[place].name);
        let struct_of = |fields: &[Field]| Schema::new(Kind::Struct(fields.to_vec())).named(name.clone());
        if let Some((fields, first)) = self.known.get(&place) {
            let schema = struct_of(fields);
            return Ok(match first.filter(|_| field.is_repeated) {
                Some(first) => schema.with_parameter(TAG, first.to_string()),
                None => schema,
            });
        }
        let fields = self.fields(place)?;
        let schema = struct_of(&fields);
        self.known.insert(place, (fields, (!field.is_repeated).then_some(field.number)));
        Ok(schema)
    }

    /// The schemas of a map's keys and values.
    fn entry(&mut self, place: usize, message: &'a MessageType) -> Result<[Arc<Schema>; 2]> {
        let mut fields = Vec::with_capacity(2);
        let mut layout = Layout::default();
        self.open.push(place);
        for field in &message.fields {
            self.field(field, Place::Field(fields.len()), &mut layout, &mut fields)?;
        }
        self.open.pop();
        layout.finish(&fields);
        self.layouts[place] = layout;
        let schema = |place: usize| Arc::clone(&fields[place].schema);
        Ok([schema(0), schema(1)])
    }

    fn enumeration(&self, place: usize) -> (Schema, Type) {
        let found = &self.messages.enums[place];
        let kind = if self.options.has_int_enums { Kind::Int32 } else { Kind::String };
        let schema = Schema::new(kind).named(self.name(&found.name)).with_parameter(ENUM, short(&found.name));
        let schema = found.constants.iter().fold(schema, |schema, (name, number)| {
            schema.with_parameter(format!("{ENUM}.{name}"), number.to_string())
        });
        let constants =
            found.constants.iter().map(|(name, number)| (*number, ByteString::from(name.as_str())));
        (schema.optional(), Type::Enum(short(&found.name).into(), constants.collect()))
    }
}

/// Whether a message is the entry of a map.
fn is_entry(message: &MessageType) -> bool {
    let [key, value] = &*message.fields else { return false };
    short(&message.name).ends_with(ENTRY)
        && (&*key.name, &*value.name) == ("key", "value")
        && !key.is_repeated
        && !value.is_repeated
}
