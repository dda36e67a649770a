//! The vectors of a collection, and the fields of rows that fill them.

use ottla_connect_data::vector::list_text;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value as Json, json};

use super::keys::VECTOR_FIELDS;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// An entry of [`VECTOR_FIELDS`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VectorField {
    pub(super) field: String,
    /// The vector's name, if the entry has one.
    name: Option<String>,
}

/// A dense vector of a collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Slot {
    /// Empty for the vector without a name.
    name: String,
    dimensions: usize,
    /// Whether the server keeps each number as a byte.
    has_bytes: bool,
}

impl VectorField {
    pub(super) fn read_all<'a>(entries: impl Iterator<Item = &'a str>) -> Result<Vec<Self>, String> {
        let mut all: Vec<Self> = Vec::new();
        for entry in entries {
            let (field, name) =
                entry.split_once(':').map_or((entry, None), |(field, name)| (field, Some(name)));
            let new = Self { field: field.trim().to_owned(), name: name.map(|name| name.trim().to_owned()) };
            if all.iter().any(|other| other.name().eq_ignore_ascii_case(new.name())) {
                return Err(format!("{VECTOR_FIELDS} lists the vector '{}' twice", new.name()));
            }
            all.push(new);
        }
        Ok(all)
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.field)
    }
}

/// The path of a collection.
pub(super) fn path(name: &str) -> String {
    format!("/collections/{}", utf8_percent_encode(name, ESCAPED))
}

/// The body that creates a collection, whose vectors have these dimensions.
pub(super) fn creation(fields: &[VectorField], dimensions: &[usize], distance: &str) -> String {
    let vector = |size: &usize| json!({"size": size, "distance": distance});
    let vectors = match (fields, dimensions) {
        ([VectorField { name: None, .. }], [size]) => vector(size),
        _ => {
            let names = fields.iter().map(|field| field.name().to_owned());
            names.zip(dimensions.iter().map(vector)).collect::<Map<_, _>>().into()
        }
    };
    json!({"vectors": vectors}).to_string()
}

/// The vector of each field, from the server's description of a collection.
///
/// # Errors
///
/// The collection lacks one of them.
pub(super) fn slots(fields: &[VectorField], description: &Json) -> Result<Vec<Slot>, String> {
    let slot = |name: &str, vector: &Json| {
        let dimensions = usize::try_from(vector["size"].as_u64()?).ok()?;
        Some(Slot { name: name.to_owned(), dimensions, has_bytes: vector["datatype"] == "uint8" })
    };
    let vectors = &description["config"]["params"]["vectors"];
    let named = vectors.as_object().into_iter().flatten().filter_map(|(name, vector)| slot(name, vector));
    let all: Vec<Slot> = slot("", vectors).into_iter().chain(named).collect();
    if let ([VectorField { name: None, .. }], [_]) = (fields, &all[..]) {
        return Ok(all);
    }
    let find = |field: &VectorField| {
        let exact = all.iter().find(|slot| slot.name == field.name());
        let found = exact.or_else(|| all.iter().find(|slot| slot.name.eq_ignore_ascii_case(field.name())));
        found.cloned().ok_or_else(|| {
            let names: Vec<_> = all.iter().map(|slot| format!("'{}'", slot.name)).collect();
            format!(
                "has no dense vector '{}', only [{}]: specify one of these in {VECTOR_FIELDS}, as {}:NAME, or write to another collection",
                field.name(),
                names.join(", "),
                field.field
            )
        })
    };
    fields.iter().map(find).collect()
}

/// The `vector` of a point, as JSON. The server removes the vectors that it leaves out.
///
/// # Errors
///
/// A vector does not suit the collection.
pub(super) fn vectors_json(
    fields: &[VectorField],
    slots: &[Slot],
    vectors: &[Option<Vec<f32>>],
) -> Result<String, String> {
    let mut members = Vec::new();
    for ((VectorField { field, .. }, slot), numbers) in fields.iter().zip(slots).zip(vectors) {
        let Some(numbers) = numbers else { continue };
        if numbers.len() != slot.dimensions {
            return Err(format!(
                "field '{field}': the vector has {} dimensions, but the collection's vector has {}: use the model that the collection was \
                 created for, or write to another collection",
                numbers.len(),
                slot.dimensions
            ));
        }
        if slot.has_bytes && numbers.iter().any(|number| f32::from(*number as u8) != *number) {
            return Err(format!(
                "field '{field}': the collection's datatype uint8 would truncate the numbers: send integers from 0 to 255"
            ));
        }
        if slot.name.is_empty() && slots.len() == 1 {
            return Ok(list_text(numbers));
        }
        members.push(format!("{}:{}", Json::from(&*slot.name), list_text(numbers)));
    }
    Ok(format!("{{{}}}", members.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(entries: &str) -> Vec<VectorField> {
        VectorField::read_all(entries.split(',')).unwrap()
    }

    fn written(entries: &str, vectors: Json, numbers: &[Option<Vec<f32>>]) -> String {
        let slots = slots(&fields(entries), &json!({"config": {"params": {"vectors": vectors}}}));
        slots.and_then(|slots| vectors_json(&fields(entries), &slots, numbers)).unwrap_or_else(|cause| cause)
    }

    #[test]
    fn single_field_makes_the_vector_without_a_name() {
        assert_eq!(creation(&fields("v"), &[3], "Dot"), r#"{"vectors":{"size":3,"distance":"Dot"}}"#);
        assert_eq!(
            creation(&fields("v,w:title"), &[3, 2], "Dot"),
            r#"{"vectors":{"v":{"size":3,"distance":"Dot"},"title":{"size":2,"distance":"Dot"}}}"#
        );
        VectorField::read_all(["v", "w:V"].into_iter()).unwrap_err();
    }

    #[test]
    fn fields_find_their_vectors() {
        let (one, two) = (|| Some(vec![1.0]), || json!({"size": {"size": 1}, "text": {"size": 1}}));
        assert_eq!(written("v", json!({"size": 1, "distance": "Dot"}), &[one()]), "[1.0]");
        assert_eq!(written("v", json!({"size": 1}), &[None]), "{}");
        assert_eq!(written("v", json!({"text": {"size": 1}}), &[one()]), r#"{"text":[1.0]}"#);
        assert_eq!(written("SIZE,v:text", two(), &[one(), None]), r#"{"size":[1.0]}"#);
        assert!(written("v", two(), &[one()]).starts_with("has no dense vector 'v', only ['size', 'text']"));
    }

    #[test]
    fn vectors_that_the_collection_would_refuse_or_cut_are_refused() {
        assert!(written("v", json!({"size": 2}), &[Some(vec![1.0])]).contains("has 1 dimensions"));
        let bytes = |number| written("v", json!({"size": 1, "datatype": "uint8"}), &[Some(vec![number])]);
        assert_eq!(bytes(255.0), "[255.0]");
        assert!([0.5, -1.0, 256.0].into_iter().all(|number| bytes(number).contains("uint8")));
    }

    #[test]
    fn name_is_one_part_of_the_path() {
        assert_eq!(path("a.b_c/d?ä"), "/collections/a.b_c%2Fd%3F%C3%A4");
    }
}
