//! Paths to fields, such as `` home.`street.name` ``.

use ottla_connect_data::{Kind, Schema, Struct, Value};

use super::data::{entry, map_for, not_struct, value_or_default};
use super::failure::{Failure, Outcome};
use super::options::Problem;
use crate::{ConfigKey, ConfigType, Importance, KeyValues, Validator};

const PURPOSE: &str = "nested field access";

/// `field.syntax.version`
pub(super) const SYNTAX: ConfigKey = ConfigKey::new(
    "field.syntax.version",
    ConfigType::String,
    "With V1, a name refers to a top-level field. With V2, dots select nested fields, and backticks enclose a name that contains dots, as in `a.b`.c.",
)
.with_default("V1")
.valid_if(Validator::OneOfAnyCase(&["V1", "V2"]))
.importance(Importance::High);

/// The names of the fields that lead to a value.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Path {
    parents: Vec<String>,
    last: String,
}

impl Path {
    /// Reads the path in a setting.
    pub(super) fn read(options: &KeyValues<'_>, key: &'static str) -> Result<Self, Problem> {
        let text = options.text(key);
        let steps = match options.text(SYNTAX.name).eq_ignore_ascii_case("V2") {
            true => steps(text).ok_or_else(|| {
                (key, format!("Incomplete backtick pair in path: [{text}], consider adding a backslash before the backtick to escape it"))
            })?,
            false => vec![text.to_owned()],
        };
        let mut parents = steps;
        let last = parents.pop().unwrap_or_default();
        Ok(Self { parents, last })
    }

    /// The schema of the field, if there is one.
    pub(super) fn schema<'a>(&self, schema: &'a Schema) -> Outcome<Option<&'a std::sync::Arc<Schema>>> {
        let mut current = schema;
        for name in &self.parents {
            let Some(found) = field(current, name)? else { return Ok(None) };
            current = found;
        }
        field(current, &self.last)
    }

    /// The value of the field; null if a struct on the way is null.
    pub(super) fn value(&self, row: &Struct, replaces_null: bool) -> Outcome<Value> {
        let mut current = row;
        for name in &self.parents {
            match value_or_default(current, name) {
                None | Some(Value::Null) => return Ok(Value::Null),
                Some(Value::Struct(row)) => current = row,
                Some(other) => return Err(not_struct(PURPOSE, other, None)),
            }
        }
        let value =
            if replaces_null { value_or_default(current, &self.last) } else { current.get(&self.last) };
        Ok(value.cloned().unwrap_or_default())
    }

    /// The value in a map of maps; null if it is missing.
    pub(super) fn entry(&self, map: &[(Value, Value)]) -> Outcome<Value> {
        let mut current = map;
        for name in &self.parents {
            match entry(current, name) {
                None | Some(Value::Null) => return Ok(Value::Null),
                Some(Value::Map(entries)) => current = entries,
                Some(other) => return map_for(PURPOSE, other.clone()).map(Value::Map),
            }
        }
        Ok(entry(current, &self.last).cloned().unwrap_or_default())
    }
}

fn field<'a>(schema: &'a Schema, name: &str) -> Outcome<Option<&'a std::sync::Arc<Schema>>> {
    match schema.kind() {
        Kind::Struct(_) => Ok(schema.field(name).map(|(_, schema)| schema)),
        _ => Err(Failure::data("Cannot look up fields on non-struct type")),
    }
}

/// Splits a path at its dots. Backticks enclose a name if the second one ends the path or stands before a dot;
/// a backslash makes such a backtick part of the name. None if the second one is missing.
fn steps(path: &str) -> Option<Vec<String>> {
    let mut steps = Vec::new();
    let mut rest = path;
    loop {
        let Some(quoted) = rest.strip_prefix('`') else {
            let (step, after) =
                rest.split_once('.').map_or((rest, None), |(step, after)| (step, Some(after)));
            steps.push(step.to_owned());
            match after {
                Some(after) => rest = after,
                None => return Some(steps),
            }
            continue;
        };
        let mut name = String::new();
        let mut start = 0;
        let after = loop {
            let ends = quoted[start..].match_indices('`').map(|(at, _)| start + at);
            let end =
                ends.into_iter().find(|end| matches!(quoted.as_bytes().get(end + 1), None | Some(b'.')))?;
            let is_escaped = quoted[..end].ends_with('\\');
            if !is_escaped {
                name.push_str(&quoted[start..end]);
                break &quoted[end + 1..];
            }
            // An escaped one at the end leaves the pair incomplete.
            quoted.as_bytes().get(end + 1)?;
            name.push_str(&quoted[start..end - 1]);
            name.push('`');
            start = end + 1;
        };
        steps.push(name);
        match after.strip_prefix('.') {
            Some(after) => rest = after,
            None => return Some(steps),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected steps are those of Kafka's `SingleFieldPath`.
    #[test]
    fn backticks_enclose_dots() {
        let joined = |path| steps(path).map(|steps| steps.join("|"));
        for (path, expected) in [
            ("", ""),
            ("a.b", "a|b"),
            ("a.", "a|"),
            (".a", "|a"),
            ("`a.b`.c", "a.b|c"),
            ("a.`b.c`", "a|b.c"),
            ("`a`b`", "a`b"),
            (r"`a\`.b`", "a`.b"),
            ("a`b.c", "a`b|c"),
            ("`a`.", "a|"),
        ] {
            assert_eq!(joined(path).as_deref(), Some(expected), "{path}");
        }
        for wrong in ["`a", "`a.b", "a.`b", r"`a\`", "`a`b"] {
            assert_eq!(joined(wrong), None, "{wrong}");
        }
    }
}
