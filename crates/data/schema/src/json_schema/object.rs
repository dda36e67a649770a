//! Compares objects. Whether a property may be added or removed depends on the rules for properties that are not listed.

use std::collections::HashSet;

use super::compare::Comparison;
use super::shape::{Kind, Object, Rest, Shapes};
use crate::difference::{Difference, Sides, within};
use crate::json::Json;
use crate::schema::Policy;

pub(crate) fn compare(
    comparison: &mut Comparison<'_>,
    old: (&Object<'_>, &Json),
    new: (&Object<'_>, &Json),
) -> Vec<Difference> {
    let ((old, was), (new, is)) = (old, new);
    let mut found = comparison.limits(was, is, &["maxProperties"], &["minProperties"]);
    let mut rest = comparison.rest("additionalProperties", old.additional, new.additional);
    rest.extend(comparison.rest("unevaluatedProperties", old.unevaluated, new.unevaluated));
    let is_lenient = comparison.policy == Policy::Lenient;
    let counts = |difference: &Difference| {
        let is_rest = difference.kind.ends_with("PROPERTIES_REMOVED")
            || difference.kind.ends_with("PROPERTIES_NARROWED");
        !(is_lenient && is_rest)
    };
    found.extend(rest.into_iter().filter(counts));
    found.extend(dependencies(comparison, old, new));
    found.extend(properties(comparison, old, new));
    found
}

fn properties(comparison: &mut Comparison<'_>, old: &Object<'_>, new: &Object<'_>) -> Vec<Difference> {
    let was_required: HashSet<&str> = old.required.iter().copied().collect();
    let is_required: HashSet<&str> = new.required.iter().copied().collect();
    let mut found = Vec::new();
    for (name, schema) in &old.properties {
        let path = format!("/properties/{name}");
        let Some(now) = new.properties.get(name) else {
            found.extend(
                removed(comparison, "PROPERTY", *schema, new.cover(name)).map(|found| found.at(path)),
            );
            continue;
        };
        found.extend(within(&path, &comparison.fits(*schema, *now)));
        let becomes_required = is_required.contains(name) && !was_required.contains(name);
        if becomes_required && !has_default(comparison.reader, *now) {
            let Sides { reader, writer } = comparison.sides;
            let problem = format!(
                "the property '{name}' is required in the {reader} schema, has no default there, and is optional in the {writer} schema"
            );
            found.push(Difference::new("REQUIRED_ATTRIBUTE_ADDED", problem).at(format!("/required/{name}")));
        }
    }
    for (name, schema) in new.properties.iter().filter(|(name, _)| !old.properties.contains_key(*name)) {
        let is_optional = !is_required.contains(name) || has_default(comparison.reader, *schema);
        let added = added(comparison, *schema, old.cover(name), is_optional);
        found.extend(added.map(|found| found.at(format!("/properties/{name}"))));
    }
    found
}

/// A property or item that only the writer lists: data may still contain it.
pub(crate) fn removed(
    comparison: &mut Comparison<'_>,
    what: &str,
    schema: usize,
    cover: Rest,
) -> Option<Difference> {
    let Sides { reader, writer } = comparison.sides;
    let noun = what.to_lowercase();
    match cover {
        Rest::Open => None,
        Rest::Schema(cover) => {
            let problem = format!(
                "the {reader} schema lacks this {noun} of the {writer} schema and does not allow it as an additional one"
            );
            let kind = format!("{what}_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL");
            (!comparison.fits(schema, cover).is_empty()).then(|| Difference::new(kind, problem))
        }
        Rest::Closed => {
            let was_never = matches!(comparison.writer.get(schema).kind, Kind::Never);
            let is_allowed = was_never || what == "PROPERTY" && comparison.policy == Policy::Lenient;
            let problem = format!(
                "the {reader} schema has a closed content model and lacks this {noun} of the {writer} schema"
            );
            (!is_allowed)
                .then(|| Difference::new(format!("{what}_REMOVED_FROM_CLOSED_CONTENT_MODEL"), problem))
        }
    }
}

/// A property that only the reader lists: data may contain any value with this name that the writer's schema allows.
fn added(
    comparison: &mut Comparison<'_>,
    schema: usize,
    cover: Rest,
    is_optional: bool,
) -> Option<Difference> {
    let Sides { reader, writer } = comparison.sides;
    match cover {
        Rest::Open => {
            let is_any = matches!(comparison.reader.get(schema).kind, Kind::Any);
            let is_allowed = is_any || is_optional && comparison.policy == Policy::Lenient;
            let problem = format!(
                "the {reader} schema has this property, for which the {writer} schema allows any value \
                 because it has an open content model"
            );
            (!is_allowed).then(|| Difference::new("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", problem))
        }
        Rest::Schema(cover) if !comparison.fits(cover, schema).is_empty() => {
            let problem = format!(
                "the {reader} schema has this property, for which the {writer} schema allows values of another type"
            );
            Some(Difference::new("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", problem))
        }
        _ => {
            let problem = format!(
                "the {reader} schema requires this property without a default, and the {writer} schema lacks it"
            );
            (!is_optional)
                .then(|| Difference::new("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", problem))
        }
    }
}

/// An item of a tuple that only the reader lists.
pub(crate) fn item_added(comparison: &mut Comparison<'_>, schema: usize, cover: Rest) -> Option<Difference> {
    let Sides { reader, writer } = comparison.sides;
    let (kind, fits) = match cover {
        Rest::Closed => return None,
        Rest::Open => {
            ("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", matches!(comparison.reader.get(schema).kind, Kind::Any))
        }
        Rest::Schema(cover) => (
            "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
            comparison.fits(cover, schema).is_empty(),
        ),
    };
    let problem =
        format!("the {reader} schema has this item, for which the {writer} schema allows other values");
    (!fits).then(|| Difference::new(kind, problem))
}

fn dependencies(comparison: &mut Comparison<'_>, old: &Object<'_>, new: &Object<'_>) -> Vec<Difference> {
    let mut found = Vec::new();
    for (name, is) in &new.dependent_names {
        let contains = |all: &[&str], some: &[&str]| some.iter().all(|name| all.contains(name));
        let change = match old.dependent_names.get(name) {
            None => "ADDED",
            Some(was) if contains(was, is) => continue,
            Some(was) if contains(is, was) => "EXTENDED",
            Some(_) => "CHANGED",
        };
        let difference = comparison.changed(&format!("DEPENDENCY_ARRAY_{change}"), "dependencies");
        found.push(difference.at(format!("/dependencies/{name}")));
    }
    for (name, is) in &new.dependent_schemas {
        let path = format!("/dependencies/{name}");
        match old.dependent_schemas.get(name) {
            Some(was) => found.extend(within(&path, &comparison.fits(*was, *is))),
            None => found.push(comparison.changed("DEPENDENCY_SCHEMA_ADDED", "dependencies").at(path)),
        }
    }
    found
}

impl Object<'_> {
    /// The rule for a property with this name, which the object does not list.
    fn cover(&self, name: &str) -> Rest {
        let matches = |pattern: &str| {
            let pattern = fancy_regex::RegexBuilder::new(pattern).backtrack_limit(10_000).build();
            pattern.is_ok_and(|pattern| pattern.is_match(name).unwrap_or(false))
        };
        if let Some((_, schema)) = self.patterns.iter().find(|(pattern, _)| matches(pattern)) {
            return Rest::Schema(*schema);
        }
        match (self.additional, self.unevaluated) {
            (Rest::Schema(schema), _) | (_, Rest::Schema(schema)) => Rest::Schema(schema),
            (Rest::Open, Rest::Open) if self.patterns.is_empty() => Rest::Open,
            _ => Rest::Closed,
        }
    }
}

fn has_default(shapes: &Shapes<'_>, id: usize) -> bool {
    shapes.get(id).source.get("default").is_some()
}
