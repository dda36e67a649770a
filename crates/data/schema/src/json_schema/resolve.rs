//! Resolves `$ref` within a document or to one of the schema's references.

use std::collections::HashMap;

use super::JsonSchema;
use crate::json::Json;
use crate::schema::InvalidSchema;

/// The schema and its references.
pub(crate) struct Documents<'a> {
    documents: Vec<Document<'a>>,
}

struct Document<'a> {
    /// The name of the reference; empty for the schema itself.
    name: &'a str,
    /// Its `$id`, if it has one.
    id: &'a str,
    root: &'a Json,
    /// 4, 6, 7, 2019 or 2020.
    draft: u16,
    /// Subschemas with an `$id` or anchor.
    anchors: HashMap<&'a str, &'a Json>,
}

pub(crate) enum Target<'a> {
    /// A subschema and the index of its document.
    Place(&'a Json, usize),
    /// One of JSON Schema's meta-schemas, which are not compared.
    Anything,
}

impl<'a> Documents<'a> {
    pub(crate) fn new(schema: &'a JsonSchema) -> Self {
        let others = schema.references.iter().map(|(name, json)| Document::new(name, json));
        Self { documents: std::iter::once(Document::new("", &schema.document)).chain(others).collect() }
    }

    pub(crate) fn draft(&self, document: usize) -> u16 {
        self.documents[document].draft
    }

    pub(crate) fn resolve(&self, reference: &str, from: usize) -> Result<Target<'a>, InvalidSchema> {
        let (place, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let missing = |problem: &str| InvalidSchema::new(format!("'$ref' to '{reference}': {problem}"));
        if let Some(json) = self.documents[from].anchors.get(reference) {
            return Ok(Target::Place(json, from));
        }
        if place.starts_with("http://json-schema.org/") || place.starts_with("https://json-schema.org/") {
            return Ok(Target::Anything);
        }
        let document = if place.is_empty() { Some(from) } else { self.find(place, from) };
        if document.is_none()
            && let Some(json) = self.documents[from].anchors.get(place)
            && let Some(json) = pointer(json, fragment)
        {
            return Ok(Target::Place(json, from));
        }
        let document = document.ok_or_else(|| missing("no reference of the schema has this name"))?;
        let root = self.documents[document].root;
        let anchor = || self.documents[document].anchors.get(fragment).copied();
        let found = if fragment.is_empty() {
            Some(root)
        } else {
            // The schema may have the older key `definitions`.
            let older = || pointer(root, &fragment.replacen("/$defs/", "/definitions/", 1));
            pointer(root, fragment).or_else(older).or_else(anchor)
        };
        found.map(|json| Target::Place(json, document)).ok_or_else(|| missing("the target does not exist"))
    }

    /// The document with this name, or with this name relative to the referring document.
    fn find(&self, place: &str, from: usize) -> Option<usize> {
        let base = &self.documents[from];
        let base = if base.id.is_empty() { base.name } else { base.id };
        let beside = match base.rfind('/') {
            Some(end) if !place.contains("://") => format!("{}{place}", &base[..=end]),
            _ => place.to_owned(),
        };
        let has = |name: &str| {
            let names =
                |document: &Document<'_>| !name.is_empty() && (document.name == name || document.id == name);
            self.documents.iter().position(names)
        };
        has(place).or_else(|| has(&beside)).or_else(|| has(place.trim_start_matches("./")))
    }
}

impl<'a> Document<'a> {
    fn new(name: &'a str, root: &'a Json) -> Self {
        let identifier = |json: &'a Json| json.get("$id").or_else(|| json.get("id")).and_then(Json::as_str);
        let mut anchors = HashMap::new();
        let mut waiting = vec![root];
        while let Some(json) = waiting.pop() {
            let anchor = json.get("$anchor").and_then(Json::as_str);
            for id in [identifier(json), anchor].into_iter().flatten().filter(|id| !id.is_empty()) {
                anchors.insert(id, json);
                anchors.insert(id.trim_start_matches('#'), json);
            }
            waiting.extend(json.as_array().into_iter().flatten());
            waiting.extend(json.as_object().into_iter().flat_map(|entries| entries.values()));
        }
        let id = identifier(root).unwrap_or_default().trim_end_matches('#');
        Self { name, id, root, draft: draft(root), anchors }
    }
}

fn draft(root: &Json) -> u16 {
    let uri = root.get("$schema").and_then(Json::as_str).unwrap_or_default();
    let uri = uri.trim_start_matches("https://").trim_start_matches("http://").trim_end_matches('#');
    match uri {
        "json-schema.org/draft-04/schema" | "json-schema.org/schema" => 4,
        "json-schema.org/draft-06/schema" => 6,
        "json-schema.org/draft/2019-09/schema" => 2019,
        "json-schema.org/draft/2020-12/schema" => 2020,
        _ => 7,
    }
}

/// Follows a JSON pointer.
fn pointer<'a>(mut json: &'a Json, pointer: &str) -> Option<&'a Json> {
    if pointer.is_empty() {
        return Some(json);
    }
    for segment in pointer.strip_prefix('/')?.split('/') {
        let segment = percent_encoding::percent_decode_str(segment)
            .decode_utf8_lossy()
            .replace("~1", "/")
            .replace("~0", "~");
        json = match json {
            Json::Array(items) => items.get(segment.parse::<usize>().ok()?)?,
            _ => json.get(&segment)?,
        };
    }
    Some(json)
}
