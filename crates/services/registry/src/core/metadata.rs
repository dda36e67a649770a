//! Metadata and rules of a schema.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest as _, Md5};
use serde_json::{Map, Value, json};

use crate::error::ApiError;

/// Tags of paths, properties, and the names of secret properties.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Metadata {
    tags: BTreeMap<String, BTreeSet<String>>,
    properties: BTreeMap<String, String>,
    sensitive: BTreeSet<String>,
}

/// Rules that clients apply to records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RuleSet {
    /// `migrationRules`, `domainRules`, `encodingRules`
    rules: [Vec<Rule>; 3],
    enable_at: Option<String>,
}

/// The attributes of a rule in Confluent's order, without unknown ones.
type Rule = Map<String, Value>;

const RULE_LISTS: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];
const RULE_KINDS: &[&str] = &["TRANSFORM", "CONDITION"];
const RULE_MODES: &[&str] = &["UPGRADE", "DOWNGRADE", "UPDOWN", "WRITE", "READ", "WRITEREAD"];
const RULE_NAME_MAX: usize = 256;

impl Metadata {
    pub(crate) fn read(value: Option<&Value>) -> Result<Option<Self>, ApiError> {
        let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(None) };
        let wrong = |what: &str| ApiError::bad_request(format!("metadata: {what}"));
        let object = value.as_object().ok_or_else(|| wrong("must be an object"))?;
        let mut metadata = Self::default();
        for (path, tags) in entries(object, "tags").ok_or_else(|| wrong("'tags' must map paths to lists"))? {
            let tags = texts(tags).ok_or_else(|| wrong("'tags' must map paths to lists of strings"))?;
            metadata.tags.insert(path.clone(), tags);
        }
        for (key, value) in
            entries(object, "properties").ok_or_else(|| wrong("'properties' must be an object"))?
        {
            let value = text(value).ok_or_else(|| wrong("'properties' must have strings as values"))?;
            metadata.properties.insert(key.clone(), value);
        }
        if let Some(names) = object.get("sensitive").filter(|names| !names.is_null()) {
            metadata.sensitive =
                texts(names).ok_or_else(|| wrong("'sensitive' must be a list of strings"))?;
        }
        Ok(Some(metadata))
    }

    pub(crate) fn to_json(&self) -> Value {
        let mut object = Map::new();
        if !self.tags.is_empty() {
            object.insert("tags".to_owned(), json!(self.tags));
        }
        if !self.properties.is_empty() {
            object.insert("properties".to_owned(), json!(self.properties));
        }
        if !self.sensitive.is_empty() {
            object.insert("sensitive".to_owned(), json!(self.sensitive));
        }
        Value::Object(object)
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// Merges both. Entries of `other` take precedence.
    pub(crate) fn merge(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        let (Some(mut one), Some(other)) = (one.clone(), other.clone()) else { return other.or(one) };
        one.tags.extend(other.tags);
        one.properties.extend(other.properties);
        one.sensitive.extend(other.sensitive);
        Some(one)
    }

    /// Adds and removes tags of paths.
    pub(crate) fn retag(&mut self, add: &[(String, Vec<String>)], remove: &[(String, Vec<String>)]) {
        for (path, tags) in add {
            self.tags.entry(path.clone()).or_default().extend(tags.iter().cloned());
        }
        for (path, tags) in remove {
            if let Some(held) = self.tags.get_mut(path) {
                held.retain(|tag| !tags.contains(tag));
            }
        }
        self.tags.retain(|_, tags| !tags.is_empty());
    }

    pub(crate) fn hash(&self, digest: &mut Md5) {
        for (path, tags) in &self.tags {
            digest.update(path);
            tags.iter().for_each(|tag| digest.update(tag));
        }
        for (key, value) in &self.properties {
            digest.update(key);
            digest.update(value);
        }
        self.sensitive.iter().for_each(|name| digest.update(name));
    }
}

impl RuleSet {
    pub(crate) fn read(value: Option<&Value>) -> Result<Option<Self>, ApiError> {
        let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(None) };
        let object = value.as_object().ok_or_else(|| ApiError::bad_request("ruleSet: must be an object"))?;
        let mut set = Self { enable_at: object.get("enableAt").and_then(text), ..Self::default() };
        for (list, name) in set.rules.iter_mut().zip(RULE_LISTS) {
            let Some(rules) = object.get(name).filter(|rules| !rules.is_null()) else { continue };
            let wrong = || ApiError::bad_request(format!("ruleSet: '{name}' must be a list"));
            for rule in rules.as_array().ok_or_else(wrong)? {
                list.push(
                    read_rule(rule)
                        .map_err(|problem| ApiError::new(42210, format!("ruleSet: {name}: {problem}")))?,
                );
            }
        }
        Ok(Some(set))
    }

    pub(crate) fn to_json(&self) -> Value {
        let mut object = Map::new();
        for (list, name) in self.rules.iter().zip(RULE_LISTS).filter(|(list, _)| !list.is_empty()) {
            object.insert(name.to_owned(), json!(list));
        }
        if let Some(place) = &self.enable_at {
            object.insert("enableAt".to_owned(), json!(place));
        }
        Value::Object(object)
    }

    /// Merges both. A rule of `other` replaces a rule with the same name.
    pub(crate) fn merge(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        let (Some(mut one), Some(other)) = (one.clone(), other.clone()) else { return other.or(one) };
        for (rules, others) in one.rules.iter_mut().zip(other.rules) {
            rules.retain(|rule| !others.iter().any(|other| other.get("name") == rule.get("name")));
            rules.extend(others);
        }
        one.enable_at = other.enable_at.or(one.enable_at);
        Some(one)
    }

    pub(crate) fn has_type(&self, wanted: &str) -> bool {
        self.rules.iter().flatten().any(|rule| rule.get("type").and_then(Value::as_str) == Some(wanted))
    }

    pub(crate) fn hash(&self, digest: &mut Md5) {
        for value in self.rules.iter().flatten().flat_map(Map::values) {
            match value {
                Value::String(text) => digest.update(text),
                Value::Array(texts) => {
                    texts.iter().filter_map(Value::as_str).for_each(|text| digest.update(text))
                }
                Value::Object(entries) => entries.iter().for_each(|(key, value)| {
                    digest.update(key);
                    digest.update(value.as_str().unwrap_or_default());
                }),
                Value::Bool(true) => digest.update([1]),
                _ => {}
            }
        }
        if let Some(place) = &self.enable_at {
            digest.update(place);
        }
    }
}

fn read_rule(value: &Value) -> Result<Rule, String> {
    let given = value.as_object().ok_or("a rule must be an object")?;
    let word = |key: &str| given.get(key).and_then(text);
    let name = word("name").filter(|name| !name.is_empty()).ok_or("a rule is missing its 'name'")?;
    if name.chars().count() > RULE_NAME_MAX {
        return Err(format!("a rule's name has more than {RULE_NAME_MAX} characters"));
    }
    let mut rule = Map::new();
    rule.insert("name".to_owned(), json!(name));
    let choice = |key: &str, known: &[&str], default: &str| {
        let value = word(key).map_or_else(|| default.to_owned(), |value| value.to_uppercase());
        let problem =
            format!("the rule '{name}' has '{key}' {value}, which is not one of {}", known.join(", "));
        if known.contains(&value.as_str()) { Ok(json!(value)) } else { Err(problem) }
    };
    if let Some(doc) = word("doc") {
        rule.insert("doc".to_owned(), json!(doc));
    }
    rule.insert("kind".to_owned(), choice("kind", RULE_KINDS, "TRANSFORM")?);
    rule.insert("mode".to_owned(), choice("mode", RULE_MODES, "WRITEREAD")?);
    let kind = word("type").ok_or_else(|| format!("the rule '{name}' is missing its 'type'"))?;
    rule.insert("type".to_owned(), json!(kind));
    let tags = given.get("tags").and_then(texts).filter(|tags| !tags.is_empty());
    tags.map(|tags| rule.insert("tags".to_owned(), json!(tags)));
    let params = entries(given, "params")
        .ok_or_else(|| format!("the params of the rule '{name}' must be an object"))?;
    let params: BTreeMap<&String, String> =
        params.into_iter().filter_map(|(key, value)| Some((key, text(value)?))).collect();
    if !params.is_empty() {
        rule.insert("params".to_owned(), json!(params));
    }
    for key in ["expr", "onSuccess", "onFailure"] {
        word(key).map(|value| rule.insert(key.to_owned(), json!(value)));
    }
    let is_disabled = given.get("disabled").and_then(Value::as_bool).unwrap_or(false);
    rule.insert("disabled".to_owned(), json!(is_disabled));
    Ok(rule)
}

/// The entries of the object at a key; none if the key is missing.
fn entries<'a>(object: &'a Map<String, Value>, key: &str) -> Option<Vec<(&'a String, &'a Value)>> {
    match object.get(key) {
        None | Some(Value::Null) => Some(Vec::new()),
        Some(Value::Object(entries)) => Some(entries.iter().collect()),
        Some(_) => None,
    }
}

/// A string, number or boolean as text.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(value) => Some(value.to_string()),
        _ => None,
    }
}

fn texts(value: &Value) -> Option<BTreeSet<String>> {
    value.as_array()?.iter().map(text).collect()
}
