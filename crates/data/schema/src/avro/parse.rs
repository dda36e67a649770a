//! Parses Avro schemas, and enforces all rules of Avro's own parser.

use std::collections::{HashMap, HashSet};

use indexmap::IndexMap;

use super::{Avro, Field, Kind, Name, Named, Type, defaults, is_type_word};
use crate::json::{Comments, Json};
use crate::schema::InvalidSchema;

/// Attributes that Avro defines for types.
const TYPE_ATTRIBUTES: &[&str] =
    &["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const FIELD_ATTRIBUTES: &[&str] = &["default", "doc", "name", "order", "type", "aliases"];

/// Parses the referenced schemas in their order, then the schema itself.
pub(crate) fn parse<'a>(
    text: &str,
    references: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<Avro, InvalidSchema> {
    let mut parser = Parser::default();
    for (name, text) in references {
        let in_reference = |error: InvalidSchema| error.within(&format!("the reference '{name}'"));
        parser.read(text).map_err(in_reference)?;
    }
    let referenced = parser.types.len();
    let root = parser.read(text)?;
    let schema = Avro::new(parser.types, root, referenced);
    defaults::check(&schema)?;
    Ok(schema)
}

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    names: HashMap<String, usize>,
}

impl Parser {
    fn read(&mut self, text: &str) -> Result<usize, InvalidSchema> {
        // Avro's parser also accepts the name of a type without quotes.
        let trimmed = text.trim();
        let is_word =
            !trimmed.is_empty() && trimmed.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '.');
        let json = if is_word && trimmed.starts_with(|c: char| !c.is_ascii_digit()) {
            Json::String(trimmed.to_owned())
        } else {
            Json::parse(text, Comments::Skipped).map_err(|error| InvalidSchema::new(error.to_string()))?
        };
        self.schema(&json, None)
    }

    fn add(&mut self, kind: Kind, own: IndexMap<String, Json>) -> usize {
        self.types.push(Type { kind, own });
        self.types.len() - 1
    }

    fn schema(&mut self, json: &Json, namespace: Option<&str>) -> Result<usize, InvalidSchema> {
        match json {
            Json::String(name) => self.by_name(name, namespace),
            Json::Array(branches) => self.union(branches, namespace),
            Json::Object(_) => self.object(json, namespace),
            _ => Err(InvalidSchema::new(format!(
                "a type must be a name, a list or an object, not {}",
                json.kind()
            ))),
        }
    }

    fn by_name(&mut self, written: &str, namespace: Option<&str>) -> Result<usize, InvalidSchema> {
        if let Some(kind) = Kind::primitive(written) {
            return Ok(self.add(kind, IndexMap::new()));
        }
        let full = Name::new(written, namespace).full();
        let known = self.names.get(&full).or_else(|| self.names.get(written));
        known.copied().ok_or_else(|| {
            let named = if full == written { String::new() } else { format!(" ('{full}')") };
            InvalidSchema::new(format!(
                "the type '{written}'{named} is not an Avro type, and is not defined earlier in the schema or in a reference"
            ))
        })
    }

    fn union(&mut self, branches: &[Json], namespace: Option<&str>) -> Result<usize, InvalidSchema> {
        let mut ids = Vec::with_capacity(branches.len());
        let mut seen = HashSet::new();
        for (index, branch) in branches.iter().enumerate() {
            let id = self.schema(branch, namespace).map_err(|error| error.at(index))?;
            let kind = &self.types[id].kind;
            if matches!(kind, Kind::Union(_)) {
                return Err(InvalidSchema::new("a union cannot directly contain another union").at(index));
            }
            let name = kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full());
            if !seen.insert(name.clone()) {
                return Err(InvalidSchema::new(format!("'{name}' appears twice in a union")).at(index));
            }
            ids.push(id);
        }
        Ok(self.add(Kind::Union(ids), IndexMap::new()))
    }

    fn object(&mut self, json: &Json, namespace: Option<&str>) -> Result<usize, InvalidSchema> {
        let Some(kind) = json.get("type") else {
            return Err(InvalidSchema::new("a type written as an object requires the attribute 'type'"));
        };
        let Json::String(word) = kind else {
            // {"type": {"type": "int"}} is the inner type.
            return self.schema(kind, namespace).map_err(|error| error.at("type"));
        };
        let own = own_attributes(json, TYPE_ATTRIBUTES);
        if let Some(kind) = Kind::primitive(word) {
            return Ok(self.add(kind, own));
        }
        match word.as_str() {
            "array" | "map" => {
                let key = if word == "array" { "items" } else { "values" };
                let inner = json.get(key).ok_or_else(|| missing(word, key))?;
                let inner = self.schema(inner, namespace).map_err(|error| error.at(key))?;
                Ok(self.add(if word == "array" { Kind::Array(inner) } else { Kind::Map(inner) }, own))
            }
            "record" | "error" => self.record(json, namespace, own, word == "error"),
            "enum" => self.enumeration(json, namespace, own),
            "fixed" => self.fixed(json, namespace, own),
            _ => self.by_name(word, namespace),
        }
    }

    fn record(
        &mut self,
        json: &Json,
        namespace: Option<&str>,
        own: IndexMap<String, Json>,
        is_error: bool,
    ) -> Result<usize, InvalidSchema> {
        let named = named(json, namespace)?;
        let namespace = named.name.namespace.clone();
        let written =
            json.get("fields").and_then(Json::as_array).ok_or_else(|| missing("record", "fields"))?;
        // Defined before its fields, which may refer to it.
        let kind = Kind::Record { named, fields: Vec::new(), is_error };
        let id = self.define(kind, own)?;
        let mut read = Vec::with_capacity(written.len());
        let mut names = HashSet::new();
        for (index, json) in written.iter().enumerate() {
            let at = |error: InvalidSchema| error.at(index).at("fields");
            let field = self.field(json, namespace.as_deref()).map_err(at)?;
            if !names.insert(field.name.clone()) {
                return Err(at(InvalidSchema::new(format!("the field '{}' is defined twice", field.name))));
            }
            read.push(field);
        }
        if let Kind::Record { fields, .. } = &mut self.types[id].kind {
            *fields = read;
        }
        Ok(id)
    }

    fn field(&mut self, json: &Json, namespace: Option<&str>) -> Result<Field, InvalidSchema> {
        let name = text(json, "name")?.ok_or_else(|| missing("field", "name"))?;
        check_name(&name, "field")?;
        let kind = json.get("type").ok_or_else(|| missing("field", "type"))?;
        let schema = self.schema(kind, namespace).map_err(|error| error.at("type"))?;
        let order = match text(json, "order")?.map(|order| order.to_lowercase()).as_deref() {
            None | Some("ascending") => None,
            Some("descending") => Some("descending"),
            Some("ignore") => Some("ignore"),
            Some(other) => {
                let problem = format!("the order '{other}' is not one of ascending, descending, ignore");
                return Err(InvalidSchema::new(problem));
            }
        };
        Ok(Field {
            schema,
            doc: text(json, "doc")?,
            default: json.get("default").cloned(),
            order,
            aliases: texts(json, "aliases")?,
            own: own_attributes(json, FIELD_ATTRIBUTES),
            name,
        })
    }

    fn enumeration(
        &mut self,
        json: &Json,
        namespace: Option<&str>,
        mut own: IndexMap<String, Json>,
    ) -> Result<usize, InvalidSchema> {
        let named = named(json, namespace)?;
        if json.get("symbols").is_none() {
            return Err(missing("enum", "symbols"));
        }
        let symbols = texts(json, "symbols")?;
        let mut seen = HashSet::new();
        for symbol in &symbols {
            check_name(symbol, "symbol")?;
            if !seen.insert(symbol) {
                return Err(InvalidSchema::new(format!("the symbol '{symbol}' is defined twice")));
            }
        }
        let default = text(json, "default")?;
        own.shift_remove("default");
        if let Some(default) = default.as_ref().filter(|default| !symbols.contains(default)) {
            return Err(InvalidSchema::new(format!(
                "the default '{default}' is not one of the enum's symbols"
            )));
        }
        self.define(Kind::Enum { named, symbols, default }, own)
    }

    fn fixed(
        &mut self,
        json: &Json,
        namespace: Option<&str>,
        own: IndexMap<String, Json>,
    ) -> Result<usize, InvalidSchema> {
        let named = named(json, namespace)?;
        let size = match json.get("size") {
            Some(Json::Number(size)) => size.parse::<i32>().ok().and_then(|size| usize::try_from(size).ok()),
            Some(_) => None,
            None => return Err(missing("fixed", "size")),
        };
        let size = size
            .ok_or_else(|| InvalidSchema::new("the size of a fixed type must be a non-negative integer"))?;
        self.define(Kind::Fixed { named, size }, own)
    }

    fn define(&mut self, kind: Kind, own: IndexMap<String, Json>) -> Result<usize, InvalidSchema> {
        let name = kind.named().map(|named| named.name.full()).unwrap_or_default();
        if self.names.contains_key(&name) {
            return Err(InvalidSchema::new(format!("the type '{name}' is defined twice")));
        }
        let id = self.add(kind, own);
        self.names.insert(name, id);
        Ok(id)
    }
}

fn named(json: &Json, enclosing: Option<&str>) -> Result<Named, InvalidSchema> {
    let written = text(json, "name")?.ok_or_else(|| missing("record, enum or fixed type", "name"))?;
    let own = text(json, "namespace")?;
    let name = Name::new(&written, own.as_deref().or(enclosing));
    check_name(&name.short, "type")?;
    if name.namespace.is_none() && is_type_word(&name.short) && Kind::primitive(&name.short).is_some() {
        return Err(InvalidSchema::new(format!(
            "'{written}' is a built-in Avro type and cannot be redefined"
        )));
    }
    let aliases = texts(json, "aliases")?;
    let aliases = aliases.iter().map(|alias| Name::new(alias, name.namespace.as_deref())).collect();
    Ok(Named { doc: text(json, "doc")?, aliases, name })
}

fn check_name(name: &str, what: &str) -> Result<(), InvalidSchema> {
    let is_good = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|character| character.is_alphanumeric() || character == '_');
    if is_good {
        return Ok(());
    }
    let rule = "begin with a letter or _ and continue with letters, digits and _";
    Err(InvalidSchema::new(format!("the name of the {what} '{name}' must {rule}")))
}

fn own_attributes(json: &Json, known: &[&str]) -> IndexMap<String, Json> {
    let entries = json.as_object().into_iter().flatten();
    let own = entries.filter(|(key, _)| !known.contains(&key.as_str()));
    own.map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn text(json: &Json, key: &str) -> Result<Option<String>, InvalidSchema> {
    match json.get(key) {
        None | Some(Json::Null) => Ok(None),
        Some(Json::String(text)) => Ok(Some(text.clone())),
        Some(other) => Err(InvalidSchema::new(format!("'{key}' must be a string, not {}", other.kind()))),
    }
}

fn texts(json: &Json, key: &str) -> Result<Vec<String>, InvalidSchema> {
    let Some(value) = json.get(key) else { return Ok(Vec::new()) };
    let texts = value.as_array().map(|items| items.iter().map(|item| item.as_str().map(str::to_owned)));
    let texts: Option<Vec<String>> = texts.and_then(Iterator::collect);
    texts.ok_or_else(|| InvalidSchema::new(format!("'{key}' must be a list of strings")))
}

fn missing(what: &str, key: &str) -> InvalidSchema {
    InvalidSchema::new(format!("the {what} is missing '{key}'"))
}
