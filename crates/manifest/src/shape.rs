//! What a value may look like, and the check that turns YAML into typed JSON.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::problem::{Place, Problem, suggestion};
use crate::variables::{Secrets, Variables};
use crate::yaml::read::{Content, Member, Node};

#[derive(Debug)]
pub(crate) enum Shape {
    Text,
    /// A text that may refer to secrets.
    Secret,
    /// A setting of Kafka: any scalar, or a list that is joined with commas.
    Setting(Secrets),
    /// One of these words. Case, `-` and `_` do not matter.
    Choice(&'static [&'static str]),
    /// A whole number from 1 on.
    Count,
    Boolean,
    /// A single item needs no brackets.
    List(&'static Self),
    /// A mapping with any keys.
    Mapping(&'static Self),
    Object(&'static [Field]),
    /// Any JSON, which is passed on.
    Any,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) shape: Shape,
    pub(crate) is_required: bool,
    pub(crate) description: &'static str,
}

/// Checks the values of one file.
pub(crate) struct Checker<'a> {
    file: &'a str,
    variables: &'a Variables,
    pub(crate) problems: Vec<Problem>,
    /// The line of each key and item, by its path such as `/settings/retention.ms`.
    pub(crate) lines: BTreeMap<String, usize>,
}

impl<'a> Checker<'a> {
    pub(crate) const fn new(file: &'a str, variables: &'a Variables) -> Self {
        Self { file, variables, problems: Vec::new(), lines: BTreeMap::new() }
    }

    pub(crate) fn report(&mut self, line: usize, message: impl Into<String>) {
        self.problems.push(Place::new(self.file, line).problem(message));
    }

    /// The typed value. After a problem it is incomplete.
    pub(crate) fn value(&mut self, shape: &Shape, node: &Node, path: &str) -> Value {
        match (shape, &node.content) {
            (Shape::Object(fields), Content::Mapping(members)) => {
                self.object(fields, members, node.line, path)
            }
            (Shape::Mapping(inner), Content::Mapping(members)) => self.mapping(inner, members, path),
            (Shape::Any, Content::Mapping(members)) => self.mapping(shape, members, path),
            (Shape::List(inner), Content::List(items)) => self.list(inner, items, path),
            (Shape::Any, Content::List(items)) => self.list(shape, items, path),
            (Shape::Setting(_), Content::List(items)) => {
                let items = self.list(shape, items, path);
                let texts = items.as_array().into_iter().flatten().filter_map(Value::as_str);
                texts.collect::<Vec<_>>().join(",").into()
            }
            (Shape::Any, Content::Null) => Value::Null,
            (Shape::List(inner), Content::Scalar { .. }) => json!([self.value(inner, node, path)]),
            (Shape::Object(_) | Shape::Mapping(_), _)
            | (_, Content::Null | Content::List(_) | Content::Mapping(_)) => {
                self.report(
                    self.line_of(path, node),
                    format!("{} must be {}", name_in(path), shape.expected()),
                );
                Value::Null
            }
            (_, Content::Scalar { text, is_quoted }) => {
                self.scalar(shape, text, *is_quoted, path).unwrap_or_else(|message| {
                    self.report(node.line, message);
                    Value::Null
                })
            }
        }
    }

    /// A missing value has the line of the next key, so its own key is named.
    fn line_of(&self, path: &str, node: &Node) -> usize {
        self.lines.get(path).copied().unwrap_or(node.line)
    }

    fn scalar(&self, shape: &Shape, text: &str, is_quoted: bool, path: &str) -> Result<Value, String> {
        let secrets = match shape {
            Shape::Secret => Secrets::Allowed,
            Shape::Setting(secrets) => *secrets,
            _ => Secrets::Refused,
        };
        let text = self.variables.expand(text, secrets)?;

        let wrong = || format!("{} must be {}, not {text}", name_in(path), shape.expected());
        Ok(match shape {
            Shape::Count => text.parse::<u32>().ok().filter(|count| *count > 0).ok_or_else(wrong)?.into(),
            Shape::Boolean => text.to_ascii_lowercase().parse::<bool>().ok().ok_or_else(wrong)?.into(),
            Shape::Choice(choices) => {
                let chosen = choices.iter().find(|choice| simplified(choice) == simplified(&text));
                let unknown = || format!("{} cannot be {text}{}", name_in(path), suggestion(&text, choices));
                (*chosen.ok_or_else(unknown)?).into()
            }
            Shape::Any
                if !is_quoted && let Ok(value @ (Value::Number(_) | Value::Bool(_))) = text.parse() =>
            {
                value
            }
            _ => text.into(),
        })
    }

    fn list(&mut self, shape: &Shape, items: &[Node], path: &str) -> Value {
        let item = |(index, item): (usize, &Node)| {
            let path = format!("{path}/{index}");
            self.lines.insert(path.clone(), item.line);
            self.value(shape, item, &path)
        };
        items.iter().enumerate().map(item).collect()
    }

    fn mapping(&mut self, shape: &Shape, members: &[Member], path: &str) -> Value {
        members.iter().map(|member| (member.key.clone(), self.member(shape, member, path))).collect()
    }

    fn member(&mut self, shape: &Shape, member: &Member, path: &str) -> Value {
        let path = format!("{path}/{}", member.key);
        self.lines.insert(path.clone(), member.line);
        self.value(shape, &member.value, &path)
    }

    fn object(&mut self, fields: &[Field], members: &[Member], line: usize, path: &str) -> Value {
        let names: Vec<&str> = fields.iter().map(|field| field.name).collect();
        let mut object = Map::new();
        let mut has_unknown_key = false;
        for member in members {
            match fields.iter().find(|field| field.name == member.key) {
                Some(Field { shape: Shape::List(_) | Shape::Mapping(_), is_required: false, .. })
                    if member.value.content == Content::Null => {}
                Some(field) => _ = object.insert(member.key.clone(), self.member(&field.shape, member, path)),
                None => {
                    self.report(member.line, unknown_key(&member.key, &names));
                    has_unknown_key = true;
                }
            }
        }

        // A misspelt key is not reported as missing, too.
        for field in fields.iter().filter(|field| field.is_required && !has_unknown_key) {
            if !object.contains_key(field.name) {
                self.report(line, format!("the key {} is missing", field.name));
            }
        }
        object.into()
    }
}

/// The message for a key that is not among these.
pub(crate) fn unknown_key(key: &str, known: &[&str]) -> String {
    // Other tools call the settings `config` or `configs`, and a setting may lack its indentation.
    let is_setting = key.starts_with("config") || key.contains('.');
    let remedy = match known.iter().find(|name| simplified(name) == simplified(key)) {
        Some(name) => format!("; did you mean {name}?"),
        None if is_setting && known.contains(&"settings") => {
            "; settings belong under the key settings".to_owned()
        }
        None => suggestion(key, known),
    };
    format!("unknown key {key}{remedy}")
}

fn simplified(word: &str) -> String {
    word.to_ascii_lowercase().replace(['-', '_', '.'], "")
}

/// The last key of a path.
fn name_in(path: &str) -> &str {
    path.rsplit('/').find(|part| !part.is_empty() && part.parse::<usize>().is_err()).unwrap_or("an entry")
}

impl Shape {
    const fn expected(&self) -> &'static str {
        match self {
            Self::Text | Self::Secret | Self::Setting(_) => {
                "a string; put it in quotes if it is empty, null or has braces"
            }
            Self::Choice(_) => "a word",
            Self::Count => "a positive integer",
            Self::Boolean => "true or false",
            Self::List(_) => "a list, in which each item begins with -",
            Self::Mapping(_) | Self::Object(_) | Self::Any => "a mapping, with lines of the form KEY: VALUE",
        }
    }

    pub(crate) fn json_schema(&self) -> Value {
        let or_variable = |own: Value| json!({"anyOf": [own, {"type": "string", "pattern": r"\$\{var\."}]});
        let scalars = ["string", "number", "boolean"];
        match self {
            Self::Text | Self::Secret => json!({"type": scalars}),
            Self::Setting(_) => json!({"type": ["string", "number", "boolean", "array"]}),
            Self::Choice(choices) => or_variable(json!({"enum": choices})),
            Self::Count => or_variable(json!({"type": "integer", "minimum": 1})),
            Self::Boolean => or_variable(json!({"type": "boolean"})),
            Self::List(item @ Self::Object(_)) => {
                json!({"type": ["array", "null"], "items": item.json_schema()})
            }
            Self::List(item) => {
                json!({"anyOf": [{"type": "array", "items": item.json_schema()}, item.json_schema()]})
            }
            Self::Mapping(value) => {
                json!({"type": ["object", "null"], "additionalProperties": value.json_schema()})
            }
            Self::Object(fields) => {
                let required: Vec<_> =
                    fields.iter().filter(|field| field.is_required).map(|field| field.name).collect();
                let properties: Value =
                    fields.iter().map(|field| (field.name, field.json_schema())).collect();
                json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false})
            }
            Self::Any => json!({}),
        }
    }
}

impl Field {
    pub(crate) const fn required(name: &'static str, shape: Shape, description: &'static str) -> Self {
        Self { name, shape, is_required: true, description }
    }

    pub(crate) const fn optional(name: &'static str, shape: Shape, description: &'static str) -> Self {
        Self { name, shape, is_required: false, description }
    }

    pub(crate) fn json_schema(&self) -> Value {
        let mut schema = self.shape.json_schema();
        schema["description"] = self.description.into();
        schema
    }
}
