use super::{DataType, Logical, Walk};
use crate::protobuf::{
    Declaration, Field, FieldType, Label, Message, Protobuf, TypeRef, Types, Value, scope_of,
};
use crate::schema::InvalidSchema;

type Result = std::result::Result<Option<DataType>, InvalidSchema>;

pub(super) fn data_type(schema: &Protobuf, name: Option<&str>) -> Result {
    let scope = scope_of(&schema.file);
    let messages = &schema.file.messages;
    let found = match name {
        None => messages.first(),
        Some(name) => {
            messages.iter().find(|message| message.name == name || format!("{scope}{}", message.name) == name)
        }
    };
    let missing = || match name {
        Some(name) => InvalidSchema::new(format!("the schema has no message '{name}'")),
        None => InvalidSchema::new("the schema declares no message"),
    };
    of_message(&Types::new(schema), found.ok_or_else(missing)?, &scope, &mut Walk::new())
}

fn of_message(types: &Types<'_>, message: &Message, scope: &str, walk: &mut Walk<String>) -> Result {
    let scope = format!("{scope}{}.", message.name);
    walk.within(scope.clone(), |walk| {
        let mut found = Vec::new();
        for (field, _) in message.all_fields() {
            found.extend(of_field(types, field, &scope, walk)?.map(|ty| (field.name.clone(), ty)));
        }
        // Of Debezium's types, the converter keeps only the names of structs.
        let is_decimal = found.iter().map(|(name, _)| name).eq(["scale", "value"]);
        Ok(Some(DataType::Record(found).meaning(Logical::named(&message.name).filter(|_| is_decimal))))
    })
}

fn of_field(types: &Types<'_>, field: &Field, scope: &str, walk: &mut Walk<String>) -> Result {
    Ok(match &field.ty {
        FieldType::Group(_) => None,
        FieldType::Map(_, value) => {
            of(types, value, field, scope, walk)?.map(|value| DataType::Map(Box::new(value)))
        }
        FieldType::Named(name) => {
            let ty = of(types, name, field, scope, walk)?;
            if field.label == Some(Label::Repeated) { ty.map(|ty| DataType::List(Box::new(ty))) } else { ty }
        }
    })
}

fn of(types: &Types<'_>, name: &str, field: &Field, scope: &str, walk: &mut Walk<String>) -> Result {
    walk.count()?;
    let name = match types.resolve(name, scope) {
        None => return Ok(None),
        Some(TypeRef::Declared(full, declared)) => {
            let Declaration::Message(message) = declared.ty else { return Ok(Some(DataType::Text)) };
            let outer = full.rfind('.').map_or("", |dot| &full[..=dot]);
            return of_message(types, message, outer, walk);
        }
        Some(TypeRef::Scalar(name)) => name.to_owned(),
        Some(TypeRef::Known(name)) => name,
    };
    Ok(Some(match name.as_str() {
        "bool" | "google.protobuf.BoolValue" => DataType::Boolean,
        "int32" | "sint32" | "sfixed32" | "google.protobuf.Int32Value" => DataType::Int,
        // Unsigned numbers need the next larger type.
        "uint32"
        | "fixed32"
        | "int64"
        | "sint64"
        | "sfixed64"
        | "uint64"
        | "fixed64"
        | "google.protobuf.UInt32Value"
        | "google.protobuf.Int64Value"
        | "google.protobuf.UInt64Value" => DataType::Long,
        "float" | "double" | "google.protobuf.FloatValue" | "google.protobuf.DoubleValue" => DataType::Double,
        "string" | "google.protobuf.StringValue" => DataType::Text,
        "bytes" | "google.protobuf.BytesValue" => DataType::Bytes,
        "google.protobuf.Timestamp" => DataType::Timestamp,
        "google.type.Date" => DataType::Date,
        "google.type.TimeOfDay" => DataType::Time,
        "confluent.type.Decimal" => {
            let number = |key| parameter(field, key).and_then(|text| text.parse().ok());
            match (number("precision"), number("scale")) {
                (precision, Some(scale)) => DataType::Decimal { precision: precision.unwrap_or(38), scale },
                _ => return Ok(None),
            }
        }
        _ => return Ok(None),
    }))
}

/// A parameter of a field from `(confluent.field_meta) = { params: [{ key: …, value: … }] }`, in any spelling.
fn parameter(field: &Field, key: &str) -> Option<String> {
    let options = field.options.iter().filter_map(|option| option.of_extension());
    let metas = options.filter(|(name, _)| name.trim_start_matches('.') == "confluent.field_meta");
    let parameters = metas.flat_map(|(_, meta)| entries(meta)).filter(|(name, _)| name == "params");
    let mut parameters = parameters.flat_map(|(_, value)| match value {
        Value::List(items) => items,
        one => vec![one],
    });
    parameters.find_map(|parameter| {
        let mut entries = entries(parameter);
        let mut named = |wanted: &str| {
            let at = entries.iter().position(|(name, _)| name == wanted)?;
            match entries.swap_remove(at).1 {
                Value::Text(text) | Value::Word(text) => Some(text),
                _ => None,
            }
        };
        (named("key")? == key).then(|| named("value"))?
    })
}

fn entries(value: Value) -> Vec<(String, Value)> {
    if let Value::Message(entries) = value { entries } else { Vec::new() }
}
