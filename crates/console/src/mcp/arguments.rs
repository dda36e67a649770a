//! The arguments of a tool. One declaration gives the schema for clients and the check of each call; no IO.

use serde_json::{Map, Value, json};

/// An argument of a tool.
#[derive(Debug, Clone, Copy)]
pub(super) struct Parameter {
    name: &'static str,
    kind: Kind,
    is_required: bool,
    about: &'static str,
}

/// The values of an argument.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    /// A string. The empty one counts as missing, since models send it for that.
    Text,
    /// A string, which may be empty.
    Content,
    Choice(&'static [&'static str]),
    /// An integer with its lowest and highest value.
    Integer(i64, i64),
    Flag,
    /// An object of strings.
    Texts,
}

/// The checked arguments of a call, without those that are null.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Arguments(Map<String, Value>);

/// Any offset. JSON's integers are exact up to here in all languages.
pub(super) const OFFSET: Kind = Kind::Integer(0, (1 << 53) - 1);
pub(super) const PARTITION: Kind = Kind::Integer(0, i32::MAX as i64);

impl Parameter {
    pub(super) const fn required(name: &'static str, kind: Kind, about: &'static str) -> Self {
        Self { name, kind, is_required: true, about }
    }

    pub(super) const fn optional(name: &'static str, kind: Kind, about: &'static str) -> Self {
        Self { name, kind, is_required: false, about }
    }

    fn schema(&self) -> Value {
        let mut schema = match self.kind {
            Kind::Text | Kind::Content => json!({"type": "string"}),
            Kind::Choice(choices) => json!({"type": "string", "enum": choices}),
            Kind::Integer(min, max) => json!({"type": "integer", "minimum": min, "maximum": max}),
            Kind::Flag => json!({"type": "boolean"}),
            Kind::Texts => json!({"type": "object", "additionalProperties": {"type": "string"}}),
        };
        schema["description"] = self.about.into();
        schema
    }

    fn check(&self, value: &Value) -> Result<(), String> {
        let (is_right, right) = match self.kind {
            Kind::Text | Kind::Content => (value.is_string(), "a string".to_owned()),
            Kind::Choice(choices) => {
                (choices.iter().any(|choice| value == choice), format!("one of {}", choices.join(", ")))
            }
            Kind::Integer(min, max) => (
                value.as_i64().is_some_and(|number| (min..=max).contains(&number)),
                format!("an integer from {min} to {max}"),
            ),
            Kind::Flag => (value.is_boolean(), "true or false".to_owned()),
            Kind::Texts => (
                value.as_object().is_some_and(|fields| fields.values().all(Value::is_string)),
                "an object of strings".to_owned(),
            ),
        };
        if is_right { Ok(()) } else { Err(format!("the argument {} must be {right}", self.name)) }
    }
}

/// The JSON Schema of a tool's arguments.
pub(super) fn schema(parameters: &[Parameter]) -> Value {
    let properties: Map<_, _> =
        parameters.iter().map(|known| (known.name.to_owned(), known.schema())).collect();
    let required: Vec<_> =
        parameters.iter().filter(|known| known.is_required).map(|known| known.name).collect();
    json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false})
}

impl Arguments {
    /// Checks the arguments. A misspelt one is refused: without it, a search would show other records than were asked for.
    pub(super) fn new(parameters: &[Parameter], given: &Map<String, Value>) -> Result<Self, String> {
        let mut checked = Map::new();
        for (name, value) in given {
            let Some(parameter) = parameters.iter().find(|known| known.name == name) else {
                let names: Vec<&str> = parameters.iter().map(|known| known.name).collect();
                return Err(format!("this tool has no argument {name}; it accepts [{}]", names.join(", ")));
            };
            if value.is_null() || value == "" && !matches!(parameter.kind, Kind::Content) {
                continue;
            }
            parameter.check(value)?;
            checked.insert(name.clone(), value.clone());
        }
        match parameters.iter().find(|known| known.is_required && !checked.contains_key(known.name)) {
            Some(missing) => Err(format!("the argument {} is missing. {}", missing.name, missing.about)),
            None => Ok(Self(checked)),
        }
    }

    pub(super) fn value(&self, name: &str) -> &Value {
        self.0.get(name).unwrap_or(&Value::Null)
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.value(name).as_str()
    }

    /// A string that the tool requires.
    pub(super) fn name(&self, name: &str) -> &str {
        self.text(name).unwrap_or_default()
    }

    /// An integer that is not negative.
    pub(super) fn count(&self, name: &str) -> Option<usize> {
        usize::try_from(self.value(name).as_u64()?).ok()
    }

    /// Whether a name has the text of the argument `match`, in any case.
    pub(super) fn matches(&self, name: &Value) -> bool {
        name.as_str().is_some_and(|name| name.to_lowercase().contains(&self.name("match").to_lowercase()))
    }

    pub(super) fn without(&self, name: &str) -> Self {
        let mut rest = self.0.clone();
        rest.remove(name);
        Self(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(given: &Value) -> Result<Arguments, String> {
        let parameters = [
            Parameter::required("topic", Kind::Text, "Its name."),
            Parameter::optional("limit", Kind::Integer(1, 9), ""),
            Parameter::optional("value", Kind::Content, ""),
        ];
        Arguments::new(&parameters, given.as_object().unwrap())
    }

    #[test]
    fn errors_name_the_argument_and_what_is_right() {
        for (given, error) in [
            (json!({"topic": ""}), "the argument topic is missing. Its name."),
            (json!({"topic": 1}), "the argument topic must be a string"),
            (json!({"topic": "a", "limit": 10}), "the argument limit must be an integer from 1 to 9"),
            (json!({"topics": "a"}), "this tool has no argument topics; it accepts [topic, limit, value]"),
        ] {
            assert_eq!(check(&given).unwrap_err(), error);
        }
    }

    #[test]
    fn empty_content_differs_from_none() {
        let arguments = check(&json!({"topic": "a", "limit": null, "value": ""})).unwrap();
        assert_eq!((arguments.count("limit"), arguments.text("value")), (None, Some("")));
    }
}
