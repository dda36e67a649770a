//! Finds the target of a `$ref` among a schema and its references, by the rules for base URIs of each draft.
//!
//! The registry's resolver only has to compare schemas, so it knows neither nested base URIs nor dynamic anchors.

use std::collections::{BTreeMap, HashMap};

use ottla_schema::Json;

/// Keywords whose value is a subschema or a list of them.
const SUBSCHEMAS: [&str; 16] = [
    "additionalItems",
    "additionalProperties",
    "allOf",
    "anyOf",
    "contains",
    "contentSchema",
    "else",
    "if",
    "items",
    "not",
    "oneOf",
    "prefixItems",
    "propertyNames",
    "then",
    "unevaluatedItems",
    "unevaluatedProperties",
];

/// Keywords whose value maps names to subschemas.
const NAMED_SUBSCHEMAS: [&str; 6] =
    ["$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
    /// Without `$schema`. Confluent's serializer for Java reads that as draft 7 and the one for Python as 2020-12, so the keywords of both count.
    Unnamed,
}

/// A subschema with the position of its resource.
pub(super) type Place<'a> = (&'a Json, usize);

/// A document, or a subschema with an `$id` of its own.
pub(super) struct Resource<'a> {
    uri: String,
    pub(super) root: &'a Json,
    pub(super) draft: Draft,
    anchors: HashMap<&'a str, &'a Json>,
    /// `$recursiveAnchor` has the empty name.
    pub(super) dynamic_anchors: BTreeMap<&'a str, &'a Json>,
}

pub(super) struct Resources<'a> {
    /// The first is the schema itself.
    pub(super) all: Vec<Resource<'a>>,
    by_uri: HashMap<String, usize>,
    by_root: HashMap<*const Json, usize>,
}

impl<'a> Resources<'a> {
    pub(super) fn new(root: &'a Json, references: &'a [(&str, Json)]) -> Result<Self, String> {
        let mut resources = Self { all: Vec::new(), by_uri: HashMap::new(), by_root: HashMap::new() };
        resources.add_document("", root, Draft::Unnamed)?;
        for (name, json) in references {
            let added = resources.add_document(name, json, resources.all[0].draft);
            added.map_err(|error| format!("in the reference '{name}': {error}"))?;
        }
        Ok(resources)
    }

    fn add_document(&mut self, name: &str, root: &'a Json, draft: Draft) -> Result<(), String> {
        let name = name.trim_end_matches('#');
        let draft = draft_of(root, draft)?;
        let document = self.add(join(name, identifier(root, draft).0), root, draft);
        self.by_uri.entry(name.to_owned()).or_insert(document);
        let beside_schema = join(&self.all[0].uri, name);
        self.by_uri.entry(beside_schema).or_insert(document);
        let mut waiting = vec![(root, document)];
        while let Some((json, mut resource)) = waiting.pop() {
            let Resource { uri, draft, .. } = &self.all[resource];
            let (id, anchor) = identifier(json, *draft);
            if !id.is_empty() && !std::ptr::eq(json, root) {
                resource = self.add(join(uri, id), json, draft_of(json, *draft)?);
            }
            self.all[resource].add_anchors(json, anchor);
            for (keyword, value) in json.as_object().into_iter().flatten() {
                if SUBSCHEMAS.contains(&keyword.as_str()) {
                    let list = value.as_array().unwrap_or_else(|| std::slice::from_ref(value));
                    waiting.extend(list.iter().map(|json| (json, resource)));
                } else if NAMED_SUBSCHEMAS.contains(&keyword.as_str()) {
                    waiting.extend(value.as_object().into_iter().flatten().map(|(_, json)| (json, resource)));
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, uri: String, root: &'a Json, draft: Draft) -> usize {
        let position = self.all.len();
        self.by_uri.entry(uri.clone()).or_insert(position);
        self.by_root.insert(root, position);
        self.all.push(Resource {
            uri,
            root,
            draft,
            anchors: HashMap::new(),
            dynamic_anchors: BTreeMap::new(),
        });
        position
    }

    /// The place of a value that stands within the resource `outer`.
    pub(super) fn place(&self, json: &'a Json, outer: usize) -> Place<'a> {
        (json, self.by_root.get(&std::ptr::from_ref(json)).copied().unwrap_or(outer))
    }

    pub(super) fn resolve(&self, reference: &str, from: usize) -> Result<Place<'a>, String> {
        let (uri, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let fragment = percent_encoding::percent_decode_str(fragment).decode_utf8_lossy();
        // The registry also finds a reference by its name as it is written, whatever the base is.
        let names = [&join(&self.all[from].uri, uri), uri, uri.trim_start_matches("./")];
        let resource =
            if uri.is_empty() { Some(&from) } else { names.iter().find_map(|name| self.by_uri.get(*name)) };
        let resource = *resource.ok_or_else(|| {
            format!(
                "'{reference}' is not among the schema's references, and external schemas are not fetched"
            )
        })?;
        let found = if fragment.is_empty() || fragment.starts_with('/') {
            let older = || self.pointer(resource, &fragment.replacen("/$defs/", "/definitions/", 1));
            // Generators give subschemas an `$id` and still point from the top, which the registry accepts.
            let document = || {
                (0..=resource)
                    .rev()
                    .filter(|_| uri.is_empty())
                    .find_map(|outer| self.pointer(outer, &fragment))
            };
            self.pointer(resource, &fragment).or_else(older).or_else(document)
        } else {
            self.all[resource].anchors.get(&*fragment).map(|json| (*json, resource))
        };
        found.ok_or_else(|| format!("the reference '{reference}' cannot be resolved"))
    }

    fn pointer(&self, resource: usize, pointer: &str) -> Option<Place<'a>> {
        pointer.split('/').skip(1).try_fold(
            (self.all[resource].root, resource),
            |(json, resource), segment| {
                let inner = match json {
                    Json::Array(items) => items.get(segment.parse::<usize>().ok()?)?,
                    _ => json.get(&segment.replace("~1", "/").replace("~0", "~"))?,
                };
                Some(self.place(inner, resource))
            },
        )
    }
}

impl<'a> Resource<'a> {
    fn add_anchors(&mut self, json: &'a Json, in_id: &'a str) {
        let text = |keyword: &str, since: Draft| {
            json.get(keyword).and_then(Json::as_str).filter(|_| self.draft >= since)
        };
        let dynamic = text("$dynamicAnchor", Draft::V2020);
        for name in [Some(in_id), text("$anchor", Draft::V2019), dynamic].into_iter().flatten() {
            self.anchors.entry(name).or_insert(json);
        }
        let is_recursive = self.draft == Draft::V2019
            && std::ptr::eq(json, self.root)
            && json.get("$recursiveAnchor") == Some(&Json::Bool(true));
        self.dynamic_anchors.extend(dynamic.or_else(|| is_recursive.then_some("")).map(|name| (name, json)));
    }
}

/// The URI and the fragment of a subschema's `$id`; each may be empty.
fn identifier(json: &Json, draft: Draft) -> (&str, &str) {
    let is_ignored = !matches!(draft, Draft::V2019 | Draft::V2020) && json.get("$ref").is_some();
    let id = json.get(if draft == Draft::V4 { "id" } else { "$id" }).and_then(Json::as_str);
    let id = id.filter(|_| !is_ignored).unwrap_or_default();
    id.split_once('#').unwrap_or((id, ""))
}

fn draft_of(json: &Json, outer: Draft) -> Result<Draft, String> {
    let Some(uri) = json.get("$schema").and_then(Json::as_str) else { return Ok(outer) };
    match uri.trim_start_matches("https://").trim_start_matches("http://").trim_end_matches('#') {
        "json-schema.org/draft-04/schema" | "json-schema.org/schema" => Ok(Draft::V4),
        "json-schema.org/draft-06/schema" => Ok(Draft::V6),
        "json-schema.org/draft-07/schema" => Ok(Draft::V7),
        "json-schema.org/draft/2019-09/schema" => Ok(Draft::V2019),
        "json-schema.org/draft/2020-12/schema" => Ok(Draft::V2020),
        _ => Err(format!(
            "'$schema' is '{uri}', but only the drafts 4, 6, 7, 2019-09 and 2020-12 are supported"
        )),
    }
}

/// Resolves a URI without a fragment against a base, as RFC 3986 does. The base may be relative itself.
fn join(base: &str, uri: &str) -> String {
    if uri.is_empty() {
        return base.to_owned();
    }
    let scheme_end =
        |text: &str| text.find([':', '/', '?']).filter(|at| text[*at..].starts_with(':')).map(|at| at + 1);
    if scheme_end(uri).is_some() {
        return uri.to_owned();
    }
    let base = base.split_once('?').map_or(base, |(base, _)| base);
    let (scheme, rest) = base.split_at(scheme_end(base).unwrap_or(0));
    if uri.starts_with("//") {
        return format!("{scheme}{uri}");
    }
    let authority_end = rest.strip_prefix("//").map_or(0, |host| 2 + host.find('/').unwrap_or(host.len()));
    let (authority, path) = rest.split_at(authority_end);
    let directory = match path.rfind('/') {
        _ if uri.starts_with('/') => "",
        Some(end) => &path[..=end],
        None if authority.is_empty() => "",
        None => "/",
    };
    let merged = format!("{directory}{uri}");
    let mut segments = Vec::new();
    for segment in merged.split('/') {
        match (segment, segments.last()) {
            (".", _) | ("..", Some(&"")) => {}
            ("..", Some(last)) if *last != ".." => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    format!("{scheme}{authority}{}", segments.join("/"))
}
