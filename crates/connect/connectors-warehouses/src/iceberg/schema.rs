//! Iceberg's schemas, and the columns of the table writer that stand for them.

use serde_json::{Value as Json, json};

use crate::tables::{Alteration, Column, Table, Type};

/// The most digits of a decimal.
const PRECISION_MAX: u32 = 38;

/// A version of a table's columns.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Schema {
    pub(super) id: i32,
    pub(super) fields: Vec<Field>,
    /// The ids of the fields that identify a row.
    pub(super) identifiers: Vec<i32>,
}

/// A column, or a part of one. Files name it by its id, which stays when it is renamed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field {
    pub(super) id: i32,
    pub(super) name: String,
    pub(super) is_required: bool,
    pub(super) kind: Kind,
    pub(super) doc: Option<String>,
}

/// The types of format 2.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal { precision: u32, scale: u32 },
    Date,
    Time,
    Timestamp,
    Zoned,
    String,
    Uuid,
    Fixed(usize),
    Binary,
    Struct(Vec<Field>),
    List(Box<Field>),
    Map(Box<Field>, Box<Field>),
}

const NAMES: [(&str, Kind); 12] = [
    ("boolean", Kind::Boolean),
    ("int", Kind::Int),
    ("long", Kind::Long),
    ("float", Kind::Float),
    ("double", Kind::Double),
    ("date", Kind::Date),
    ("time", Kind::Time),
    ("timestamp", Kind::Timestamp),
    ("timestamptz", Kind::Zoned),
    ("string", Kind::String),
    ("uuid", Kind::Uuid),
    ("binary", Kind::Binary),
];

/// An id in the table's metadata.
pub(super) fn id(json: &Json, name: &str) -> Result<i32, String> {
    json[name].as_i64().and_then(|id| id.try_into().ok()).ok_or_else(|| format!("{name} is missing"))
}

/// The elements of a list; none if it is absent.
pub(super) fn elements(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().into_iter().flatten()
}

impl Schema {
    pub(super) fn parse(json: &Json) -> Result<Self, String> {
        let identifiers =
            elements(&json["identifier-field-ids"]).filter_map(|id| id.as_i64()?.try_into().ok());
        Ok(Self {
            id: id(json, "schema-id")?,
            fields: parse_fields(json)?,
            identifiers: identifiers.collect(),
        })
    }

    pub(super) fn json(&self) -> Json {
        let fields: Vec<_> = self.fields.iter().map(Field::json).collect();
        json!({ "type": "struct", "schema-id": self.id, "identifier-field-ids": self.identifiers, "fields": fields })
    }

    /// The schema of a new table.
    pub(super) fn of_table(table: &Table) -> Self {
        let mut last_id = 0;
        let mut fields: Vec<_> =
            table.columns.iter().map(|column| Field::new(column, &mut last_id)).collect();
        let key = table.key_places();
        // Iceberg has no other identifiers. Upserts work without them.
        let can_identify = |place: &usize| {
            !matches!(fields[*place].kind, Kind::Float | Kind::Double)
                && fields[*place].kind.parts().is_empty()
        };
        let mut identifiers = Vec::new();
        if key.iter().all(can_identify) {
            for place in key {
                fields[place].is_required = true;
                identifiers.push(fields[place].id);
            }
        }
        Self { id: 0, fields, identifiers }
    }

    /// The table for the table writer. Identifiers within structs are no key for it.
    pub(super) fn table(&self, name: &str) -> Table {
        let name_of = |id: &i32| Some(self.fields.iter().find(|field| field.id == *id)?.name.clone());
        let key: Option<Vec<_>> = self.identifiers.iter().map(name_of).collect();
        let columns = self.fields.iter().map(Field::column).collect();
        Table { name: name.to_owned(), columns, key: key.unwrap_or_default() }
    }

    /// Follows the alterations that it does not have yet. New fields get ids behind `last_id`.
    pub(super) fn alter(&mut self, alterations: &[Alteration], last_id: &mut i32) {
        for alteration in alterations {
            let (Alteration::Add(column) | Alteration::Widen(column) | Alteration::AllowNull(column)) =
                alteration;
            match (self.fields.iter_mut().find(|field| field.name == column.name), alteration) {
                (None, _) => self.fields.push(Field { is_required: false, ..Field::new(column, last_id) }),
                (Some(_), Alteration::Add(_)) => {}
                (Some(field), Alteration::Widen(_)) => field.kind.widen(&column.kind, last_id),
                // Iceberg has no optional identifiers.
                (Some(field), Alteration::AllowNull(_)) => {
                    field.is_required = self.identifiers.contains(&field.id)
                }
            }
        }
    }

    /// A field that is in no list or map, with its place in each struct on the way to it.
    pub(super) fn find(&self, id: i32) -> Option<(Vec<usize>, &Field)> {
        fn within(fields: &[Field], id: i32) -> Option<(Vec<usize>, &Field)> {
            fields.iter().enumerate().find_map(|(place, field)| match &field.kind {
                _ if field.id == id => Some((vec![place], field)),
                Kind::Struct(parts) => {
                    within(parts, id).map(|(path, found)| ([vec![place], path].concat(), found))
                }
                _ => None,
            })
        }
        within(&self.fields, id)
    }

    /// The field with a name such as `address.city`.
    pub(super) fn named(&self, name: &str) -> Option<&Field> {
        fn within<'a>(fields: &'a [Field], name: &str) -> Option<&'a Field> {
            fields.iter().find_map(|field| match (name.strip_prefix(&field.name)?, &field.kind) {
                ("", _) => Some(field),
                (rest, Kind::Struct(parts)) => within(parts, rest.strip_prefix('.')?),
                _ => None,
            })
        }
        within(&self.fields, name)
    }
}

fn parse_fields(json: &Json) -> Result<Vec<Field>, String> {
    let field = |json: &Json| {
        Ok(Field {
            id: id(json, "id")?,
            name: json["name"].as_str().ok_or("a field has no name")?.to_owned(),
            is_required: json["required"] == true,
            kind: Kind::parse(&json["type"])?,
            doc: json["doc"].as_str().map(str::to_owned),
        })
    };
    elements(&json["fields"]).map(field).collect()
}

impl Field {
    pub(super) fn required(id: i32, name: &str, kind: Kind) -> Self {
        Self { id, name: name.to_owned(), is_required: true, kind, doc: None }
    }

    pub(super) fn new(column: &Column, last_id: &mut i32) -> Self {
        *last_id += 1;
        let id = *last_id;
        Self {
            is_required: !column.is_nullable,
            ..Self::required(id, &column.name, Kind::new(&column.kind, last_id))
        }
    }

    fn json(&self) -> Json {
        let mut json = json!({ "id": self.id, "name": self.name, "required": self.is_required, "type": self.kind.json() });
        if let Some(doc) = &self.doc {
            json["doc"] = doc.as_str().into();
        }
        json
    }

    pub(super) fn column(&self) -> Column {
        let spelling = self.kind.json().as_str().unwrap_or_default().to_owned();
        Column {
            is_nullable: !self.is_required,
            spelling,
            ..Column::new(&self.name, self.kind.column_type())
        }
    }

    fn widen(&mut self, wider: &Column, last_id: &mut i32) {
        self.is_required &= !wider.is_nullable;
        self.kind.widen(&wider.kind, last_id);
    }
}

impl Kind {
    fn parse(json: &Json) -> Result<Self, String> {
        let part = |name: &str| {
            let field = Field::required(id(json, &format!("{name}-id"))?, name, Self::parse(&json[name])?);
            let is_required = name == "key" || json[format!("{name}-required")] == true;
            Ok::<_, String>(Box::new(Field { is_required, ..field }))
        };
        match json["type"].as_str() {
            Some("struct") => Ok(Self::Struct(parse_fields(json)?)),
            Some("list") => Ok(Self::List(part("element")?)),
            Some("map") => Ok(Self::Map(part("key")?, part("value")?)),
            _ => json.as_str().and_then(Self::named).ok_or_else(|| format!("the type {json} is unknown")),
        }
    }

    /// The type without parts that has this name.
    pub(super) fn named(name: &str) -> Option<Self> {
        if let Some(length) = name.strip_prefix("fixed[") {
            return length.strip_suffix(']')?.trim().parse().ok().map(Self::Fixed);
        }
        if let Some(digits) = name.strip_prefix("decimal(") {
            let (precision, scale) = digits.strip_suffix(')')?.split_once(',')?;
            let precision =
                precision.trim().parse().ok().filter(|digits| (1..=PRECISION_MAX).contains(digits))?;
            return Some(Self::Decimal { precision, scale: scale.trim().parse().ok()? });
        }
        NAMES.into_iter().find(|(known, _)| *known == name).map(|(_, kind)| kind)
    }

    pub(super) fn json(&self) -> Json {
        match self {
            Self::Decimal { precision, scale } => format!("decimal({precision}, {scale})").into(),
            Self::Fixed(length) => format!("fixed[{length}]").into(),
            Self::Struct(parts) => {
                json!({ "type": "struct", "fields": parts.iter().map(Field::json).collect::<Vec<_>>() })
            }
            Self::List(element) => json!({
                "type": "list", "element-id": element.id, "element": element.kind.json(), "element-required": element.is_required,
            }),
            Self::Map(key, value) => json!({
                "type": "map", "key-id": key.id, "key": key.kind.json(),
                "value-id": value.id, "value": value.kind.json(), "value-required": value.is_required,
            }),
            _ => NAMES.iter().find(|(_, kind)| kind == self).map(|(name, _)| *name).into(),
        }
    }

    pub(super) fn parts(&self) -> Vec<&Field> {
        match self {
            Self::Struct(parts) => parts.iter().collect(),
            Self::List(element) => vec![element],
            Self::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }

    fn new(wanted: &Type, last_id: &mut i32) -> Self {
        let mut part =
            |name: &str, column: &Column| Field { name: name.to_owned(), ..Field::new(column, last_id) };
        match stored_type(wanted.clone()) {
            Type::Boolean => Self::Boolean,
            Type::Integer { bits: 32, .. } => Self::Int,
            Type::Integer { .. } => Self::Long,
            Type::Float32 => Self::Float,
            Type::Float64 => Self::Double,
            Type::Decimal { precision, scale } => Self::Decimal { precision, scale },
            Type::Text | Type::Json => Self::String,
            Type::Bytes => Self::Binary,
            Type::Date => Self::Date,
            Type::Time => Self::Time,
            Type::Timestamp { is_zoned: false, .. } => Self::Timestamp,
            Type::Timestamp { is_zoned: true, .. } => Self::Zoned,
            Type::List(element) => Self::List(part("element", &element).into()),
            Type::Map(key, value) => Self::Map(
                Field { is_required: true, ..part("key", &key) }.into(),
                part("value", &value).into(),
            ),
            Type::Struct(parts) => {
                Self::Struct(parts.iter().map(|column| part(&column.name, column)).collect())
            }
        }
    }

    fn column_type(&self) -> Type {
        match self {
            Self::Boolean => Type::Boolean,
            Self::Int => Type::signed(32),
            Self::Long => Type::INT64,
            Self::Float => Type::Float32,
            Self::Double => Type::Float64,
            Self::Decimal { precision, scale } => Type::Decimal { precision: *precision, scale: *scale },
            Self::Date => Type::Date,
            Self::Time => Type::Time,
            Self::Timestamp => Type::TIMESTAMP,
            Self::Zoned => Type::ZONED,
            Self::String | Self::Uuid => Type::Text,
            Self::Fixed(_) | Self::Binary => Type::Bytes,
            Self::Struct(parts) => Type::Struct(parts.iter().map(Field::column).collect()),
            Self::List(element) => Type::List(element.column().into()),
            Self::Map(key, value) => Type::Map(key.column().into(), value.column().into()),
        }
    }

    /// Takes from a type what is wider. Another task may have gone further, and nothing becomes narrower.
    fn widen(&mut self, wider: &Type, last_id: &mut i32) {
        match (self, wider) {
            (Self::List(element), Type::List(wider)) | (Self::Map(_, element), Type::Map(_, wider)) => {
                element.widen(wider, last_id);
            }
            (Self::Struct(parts), Type::Struct(wider)) => {
                for column in wider {
                    match parts.iter_mut().find(|part| part.name == column.name) {
                        Some(part) => part.widen(column, last_id),
                        None => parts.push(Field { is_required: false, ..Field::new(column, last_id) }),
                    }
                }
            }
            (own, _) if is_promotion(&own.column_type(), wider) => *own = Self::new(wider, last_id),
            _ => {}
        }
    }
}

/// The nearest type that Iceberg has.
pub(super) fn stored_type(wanted: Type) -> Type {
    match wanted {
        Type::Integer { bits, is_signed } => match bits + u32::from(!is_signed) {
            ..=32 => Type::signed(32),
            33..=64 => Type::INT64,
            _ => stored_type(Type::Decimal { precision: bits * 3 / 10 + 1, scale: 0 }),
        },
        Type::Decimal { precision, .. } if precision > PRECISION_MAX => Type::Text,
        Type::Timestamp { is_zoned, .. } => Type::Timestamp { digits: 6, is_zoned },
        Type::Json => Type::Text,
        other => other.with_parts(&|part| Column { kind: stored_type(part.kind.clone()), ..part }),
    }
}

/// The type that the Java class gives a new column.
pub(super) fn class_type(wanted: Type) -> Type {
    match wanted {
        Type::Decimal { scale, .. } if scale <= PRECISION_MAX => {
            Type::Decimal { precision: PRECISION_MAX, scale }
        }
        Type::Timestamp { .. } => Type::ZONED,
        other => other.with_parts(&|part| Column { kind: class_type(part.kind.clone()), ..part }),
    }
}

/// Whether readers take the files of a column for those of the wider type.
pub(super) fn can_widen(own: &Type, wider: &Type) -> bool {
    match (own, wider) {
        (Type::List(own), Type::List(wider)) => can_widen(&own.kind, &wider.kind),
        (Type::Map(own_key, own), Type::Map(key, wider)) => {
            own_key.kind == key.kind && can_widen(&own.kind, &wider.kind)
        }
        (Type::Struct(own), Type::Struct(wider)) => own
            .iter()
            .all(|own| wider.iter().any(|part| part.name == own.name && can_widen(&own.kind, &part.kind))),
        _ => own == wider || is_promotion(own, wider),
    }
}

fn is_promotion(own: &Type, wider: &Type) -> bool {
    match (own, wider) {
        (Type::Integer { bits: 32, .. }, &Type::INT64) | (Type::Float32, Type::Float64) => true,
        (Type::Decimal { precision: old, scale: old_scale }, Type::Decimal { precision, scale }) => {
            scale == old_scale && (old + 1..=PRECISION_MAX).contains(precision)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested() -> Json {
        let list =
            json!({ "type": "list", "element-id": 5, "element": "decimal(9, 2)", "element-required": true });
        let map = json!({ "type": "map", "key-id": 6, "key": "uuid", "value-id": 7, "value": "fixed[3]", "value-required": false });
        let parts = [
            json!({ "id": 3, "name": "prices", "required": false, "type": list }),
            json!({ "id": 4, "name": "codes", "required": true, "type": map }),
        ];
        json!({ "type": "struct", "schema-id": 2, "identifier-field-ids": [1], "fields": [
            { "id": 1, "name": "id", "required": true, "type": "int", "doc": "the key" },
            { "id": 2, "name": "item", "required": false, "type": { "type": "struct", "fields": parts } },
        ] })
    }

    #[test]
    fn schema_is_written_as_it_was_read() {
        let schema = Schema::parse(&nested()).unwrap();
        assert_eq!(schema.json(), nested());
        assert_eq!(schema.table("t").key, ["id"]);
        assert_eq!(schema.find(4).unwrap().0, [1, 1]);
        assert_eq!(schema.named("item.prices").unwrap().id, 3);
        assert_eq!(Kind::parse(&json!("variant")).unwrap_err(), "the type \"variant\" is unknown");
    }

    #[test]
    fn alterations_keep_ids_and_bear_a_repeat() {
        let mut schema = Schema::parse(&nested()).unwrap();
        let Type::Struct(mut parts) = schema.table("t").columns[1].kind.clone() else { panic!() };
        parts[0].kind = Type::List(Column::new("element", Type::Decimal { precision: 20, scale: 2 }).into());
        parts.push(Column::new("size", Type::signed(8)));
        let alterations = [
            Alteration::Widen(Column::new("id", Type::INT64)),
            Alteration::Widen(Column::new("item", Type::Struct(parts))),
            Alteration::Add(Column::new("note", Type::Json)),
        ];
        let mut last_id = 9;
        schema.alter(&alterations, &mut last_id);
        let once = schema.clone();
        schema.alter(&alterations, &mut last_id);
        schema.alter(&[Alteration::Widen(Column::new("id", Type::signed(32)))], &mut last_id);
        assert_eq!((&schema, last_id), (&once, 11));
        let shown =
            |name| schema.named(name).map(|field| (field.id, field.is_required, field.kind.json())).unwrap();
        assert_eq!(shown("id"), (1, true, json!("long")));
        assert_eq!(shown("item.prices").2["element"], "decimal(20, 2)");
        assert_eq!(shown("item.codes").2["key"], "uuid");
        assert_eq!(shown("item.size"), (10, false, json!("int")));
        assert_eq!(shown("note"), (11, false, json!("string")));
    }

    #[test]
    fn only_promotions_of_the_specification_widen() {
        let decimal = |precision, scale| Type::Decimal { precision, scale };
        assert!(can_widen(&Type::signed(32), &Type::INT64));
        assert!(can_widen(&decimal(9, 2), &decimal(38, 2)));
        assert!(!can_widen(&decimal(9, 2), &decimal(10, 3)));
        assert!(!can_widen(&decimal(9, 2), &decimal(39, 2)));
        assert!(!can_widen(&Type::signed(32), &Type::Float64));
        assert!(!can_widen(&Type::INT64, &decimal(38, 18)));
    }

    #[test]
    fn key_with_a_float_has_no_identifiers() {
        let table = |kind| Table {
            name: "t".to_owned(),
            columns: vec![Column::new("id", kind)],
            key: vec!["id".to_owned()],
        };
        assert_eq!(Schema::of_table(&table(Type::Text)).identifiers, [1]);
        assert!(Schema::of_table(&table(Type::Float64)).identifiers.is_empty());
    }
}
