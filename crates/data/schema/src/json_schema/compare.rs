//! Checks whether a JSON Schema accepts all documents of another one, by the rules of Confluent's registry.

use ottla_decimal::Number;

use super::object;
use super::shape::{Array, Criterion, Kind, Rest, Shape, Shapes};
use crate::difference::{Difference, Found, Pairs, Sides, Walk, within};
use crate::json::Json;
use crate::schema::Policy;

pub(crate) fn differences(
    writer: &Shapes<'_>,
    reader: &Shapes<'_>,
    policy: Policy,
    sides: Sides,
) -> Vec<Difference> {
    let mut comparison =
        Comparison { writer, reader, policy, sides, is_swapped: false, pairs: Pairs::default() };
    let mut found = comparison.run(writer.root, reader.root);
    for difference in &mut found {
        difference.path = format!("#{}", if difference.path.is_empty() { "/" } else { &difference.path });
    }
    found
}

pub(crate) struct Comparison<'a> {
    pub(crate) writer: &'a Shapes<'a>,
    pub(crate) reader: &'a Shapes<'a>,
    pub(crate) policy: Policy,
    pub(crate) sides: Sides,
    /// Whether the comparison is within an odd number of `not`, where the schemas change places.
    is_swapped: bool,
    pairs: Pairs,
}

impl Walk for Comparison<'_> {
    fn pairs(&mut self) -> &mut Pairs {
        &mut self.pairs
    }

    fn is_swapped(&self) -> bool {
        self.is_swapped
    }

    fn differences(&mut self, writer: usize, reader: usize) -> Vec<Difference> {
        let (old, new) = (self.writer.get(writer), self.reader.get(reader));
        match (&old.kind, &new.kind) {
            (Kind::Never, _) | (_, Kind::Any) => Vec::new(),
            (Kind::Combined(old, was), Kind::Combined(new, is)) => self.combined((*old, was), (*new, is)),
            (Kind::Null, Kind::Null)
            | (Kind::Boolean, Kind::Boolean)
            | (Kind::Conditional, Kind::Conditional) => Vec::new(),
            (Kind::String, Kind::String) => self.string(old.source, new.source),
            (Kind::Number { .. }, Kind::Number { .. }) => self.number(old.source, new.source),
            (Kind::Object(was), Kind::Object(is)) => {
                object::compare(self, (was, old.source), (is, new.source))
            }
            (Kind::Array(was), Kind::Array(is)) => self.array((was, old.source), (is, new.source)),
            (Kind::Enum(was), Kind::Enum(is)) => self.enumeration(was, is),
            (Kind::Const(was), Kind::Const(is)) if was == is => Vec::new(),
            (Kind::Const(_), Kind::Const(_)) => vec![self.changed("ENUM_ARRAY_CHANGED", "const")],
            (Kind::Not(was), Kind::Not(is)) => self.negated(*was, *is),
            _ => self.different_kinds((writer, old), (reader, new)),
        }
    }
}

impl Comparison<'_> {
    fn different_kinds(&mut self, old: (usize, &Shape<'_>), new: (usize, &Shape<'_>)) -> Vec<Difference> {
        let is_bytes = |json: &Json| json.get("connect.type").and_then(Json::as_str) == Some("bytes");
        if is_bytes(old.1.source) && is_bytes(new.1.source) {
            return Vec::new();
        }
        let fits = match (&old.1.kind, &new.1.kind) {
            (Kind::Combined(_, members), _) if members.len() == 1 => {
                return self.compare(members[0], new.0).to_vec();
            }
            (_, Kind::Combined(_, members)) if members.len() == 1 => {
                return self.compare(old.0, members[0]).to_vec();
            }
            (_, Kind::Combined(Criterion::Any | Criterion::One, members)) => {
                members.iter().any(|member| self.compare(old.0, *member).is_empty())
            }
            (Kind::Combined(Criterion::All, members), _) => {
                members.iter().any(|member| self.compare(*member, new.0).is_empty())
            }
            _ => false,
        };
        if fits {
            return Vec::new();
        }
        let Sides { reader, writer } = self.sides;
        let (was, is) = (word(old.1), word(new.1));
        let problem = format!("the type is {is} in the {reader} schema and {was} in the {writer} schema");
        vec![Difference::new("TYPE_CHANGED", problem)]
    }

    fn combined(&mut self, old: (Criterion, &[usize]), new: (Criterion, &[usize])) -> Vec<Difference> {
        let ((old, was), (new, is)) = (old, new);
        let is_wider = new == Criterion::Any
            || was.len() == 1 && is.len() == 1
            || was.len() == 1 && new == Criterion::One
            || old == Criterion::All && is.len() == 1;
        let Sides { reader, writer } = self.sides;
        if old != new && !is_wider {
            let problem = format!(
                "{} of the {writer} schema has become {} in the {reader} schema",
                old.word(),
                new.word()
            );
            return vec![Difference::new("COMBINED_TYPE_CHANGED", problem)];
        }
        let mut found = Vec::new();
        if is.len() > was.len() && new == Criterion::All {
            let problem =
                format!("allOf has more members in the {reader} schema than in the {writer} schema");
            found.push(Difference::new("PRODUCT_TYPE_EXTENDED", problem));
        }
        if is.len() < was.len() && old != Criterion::All {
            let word = old.word();
            let problem =
                format!("{word} has fewer members in the {reader} schema than in the {writer} schema");
            found.push(Difference::new("SUM_TYPE_NARROWED", problem));
        }
        if self.matched(was, is) < was.len().min(is.len()) {
            let problem = format!(
                "a member of {} in the {writer} schema matches none of {} in the {reader} schema",
                old.word(),
                new.word()
            );
            found.push(Difference::new("COMBINED_TYPE_SUBSCHEMAS_CHANGED", problem));
        }
        found
    }

    /// The largest number of old members that can each be paired with a new member that accepts it.
    fn matched(&mut self, old: &[usize], new: &[usize]) -> usize {
        let mut fits: Vec<Vec<usize>> = Vec::with_capacity(old.len());
        for member in old {
            let accepting = (0..new.len()).filter(|index| self.compare(*member, new[*index]).is_empty());
            fits.push(accepting.collect());
        }
        let mut partner = vec![None; new.len()];
        let augment = |start: usize, partner: &mut Vec<Option<usize>>| {
            // Searches breadth-first for an augmenting path: an old member may take over a new member whose partner finds another one.
            let mut before: Vec<Option<usize>> = vec![None; new.len()];
            let mut waiting = std::collections::VecDeque::from([start]);
            while let Some(member) = waiting.pop_front() {
                for index in &fits[member] {
                    if before[*index].is_some() {
                        continue;
                    }
                    before[*index] = Some(member);
                    if let Some(other) = partner[*index] {
                        waiting.push_back(other);
                        continue;
                    }
                    let mut free = Some(*index);
                    while let Some(index) = free {
                        let member = before[index].unwrap_or(start);
                        free = partner.iter().position(|held| *held == Some(member));
                        if let Some(held) = free {
                            partner[held] = None;
                        }
                        partner[index] = Some(member);
                    }
                    return true;
                }
            }
            false
        };
        (0..old.len()).filter(|member| augment(*member, &mut partner)).count()
    }

    fn negated(&mut self, was: usize, is: usize) -> Vec<Difference> {
        // Everything that the new schema forbids must have been forbidden before.
        self.swap();
        let is_forbidden = self.compare(is, was).is_empty();
        self.swap();
        if is_forbidden {
            return Vec::new();
        }
        let Sides { reader, writer } = self.sides;
        let problem = format!("'not' forbids more in the {reader} schema than in the {writer} schema");
        vec![Difference::new("NOT_TYPE_EXTENDED", problem)]
    }

    fn swap(&mut self) {
        std::mem::swap(&mut self.writer, &mut self.reader);
        self.is_swapped = !self.is_swapped;
    }

    fn enumeration(&self, was: &[Json], is: &[Json]) -> Vec<Difference> {
        let contains_all = |all: &[Json], some: &[Json]| {
            let all: std::collections::HashSet<String> =
                all.iter().map(|value| value.sorted().to_string()).collect();
            some.iter().all(|value| all.contains(&value.sorted().to_string()))
        };
        match (contains_all(is, was), contains_all(was, is)) {
            (true, _) => Vec::new(),
            (false, true) => vec![self.changed("ENUM_ARRAY_NARROWED", "enum")],
            (false, false) => vec![self.changed("ENUM_ARRAY_CHANGED", "enum")],
        }
    }

    fn string(&self, old: &Json, new: &Json) -> Vec<Difference> {
        let mut found = self.limits(old, new, &["maxLength"], &["minLength"]);
        match (old.get("pattern"), new.get("pattern")) {
            (None, Some(_)) => found.push(self.changed("PATTERN_ADDED", "pattern")),
            (Some(was), Some(is)) if was != is => found.push(self.changed("PATTERN_CHANGED", "pattern")),
            _ => {}
        }
        found
    }

    fn number(&self, old: &Json, new: &Json) -> Vec<Difference> {
        let mut found =
            self.limits(old, new, &["maximum", "exclusiveMaximum"], &["minimum", "exclusiveMinimum"]);
        let is_integer = |json: &Json| match json.get("type") {
            Some(Json::Array(names)) => !names.iter().any(|name| name.as_str() == Some("number")),
            Some(name) => name.as_str() == Some("integer"),
            None => false,
        };
        if is_integer(new) && !is_integer(old) {
            found.push(self.changed("TYPE_NARROWED", "type"));
        }
        match (limit(old, "multipleOf"), limit(new, "multipleOf")) {
            (None, Some(_)) => found.push(self.changed("MULTIPLE_OF_ADDED", "multipleOf")),
            (Some(was), Some(is)) if !is_multiple(was, is) => {
                let kind = if is_multiple(is, was) { "MULTIPLE_OF_EXPANDED" } else { "MULTIPLE_OF_CHANGED" };
                found.push(self.changed(kind, "multipleOf"));
            }
            _ => {}
        }
        found
    }

    /// Limits that may only be removed or relaxed.
    pub(crate) fn limits(&self, old: &Json, new: &Json, upper: &[&str], lower: &[&str]) -> Vec<Difference> {
        let mut found = Vec::new();
        for (keyword, is_upper) in
            upper.iter().map(|key| (*key, true)).chain(lower.iter().map(|key| (*key, false)))
        {
            let change = match (limit(old, keyword), limit(new, keyword)) {
                (None, Some(_)) => "ADDED",
                (Some(was), Some(is)) if is_upper && is < was => "DECREASED",
                (Some(was), Some(is)) if !is_upper && is > was => "INCREASED",
                _ => continue,
            };
            found.push(self.changed(&format!("{}_{change}", constant(keyword)), keyword));
        }
        found
    }

    fn array(&mut self, old: (&Array, &Json), new: (&Array, &Json)) -> Vec<Difference> {
        let ((old, was), (new, is)) = (old, new);
        let mut found = self.limits(was, is, &["maxItems", "maxContains"], &["minItems"]);
        let contains =
            |array: &Array, json| array.contains_min.map(Number::new).or_else(|| limit(json, "minContains"));
        match (contains(old, was), contains(new, is)) {
            (None, Some(_)) => found.push(self.changed("MIN_CONTAINS_ADDED", "minContains")),
            (Some(was), Some(is)) if is > was => {
                found.push(self.changed("MIN_CONTAINS_INCREASED", "minContains"))
            }
            _ => {}
        }
        let is_unique = |json: &Json| json.get("uniqueItems") == Some(&Json::Bool(true));
        if is_unique(is) && !is_unique(was) {
            found.push(self.changed("UNIQUE_ITEMS_ADDED", "uniqueItems"));
        }
        match (old.items, new.items) {
            (None, Some(schema)) if !matches!(self.reader.get(schema).kind, Kind::Any) => {
                found.push(self.changed("SCHEMA_ADDED", "items"));
            }
            (Some(was), Some(is)) => found.extend(within("/items", &self.compare(was, is))),
            _ => {}
        }
        found.extend(self.rest("additionalItems", old.additional, new.additional));
        found.extend(self.rest("unevaluatedItems", old.unevaluated, new.unevaluated));
        for (index, item) in old.tuple.iter().enumerate() {
            let path = format!("/items/{index}");
            match new.tuple.get(index) {
                Some(now) => found.extend(within(&path, &self.compare(*item, *now))),
                None => found
                    .extend(object::removed(self, "ITEM", *item, new.cover()).map(|found| found.at(path))),
            }
        }
        for (index, item) in new.tuple.iter().enumerate().skip(old.tuple.len()) {
            found.extend(
                object::item_added(self, *item, old.cover()).map(|found| found.at(format!("/items/{index}"))),
            );
        }
        found
    }

    /// Rules for properties or items that are not listed may only be relaxed.
    pub(crate) fn rest(&mut self, keyword: &str, old: Rest, new: Rest) -> Vec<Difference> {
        let change = match (old, new) {
            (Rest::Schema(was), Rest::Schema(is)) => {
                return within(&format!("/{keyword}"), &self.compare(was, is));
            }
            (Rest::Open | Rest::Schema(_), Rest::Closed) => "REMOVED",
            (Rest::Open, Rest::Schema(_)) => "NARROWED",
            _ => return Vec::new(),
        };
        vec![self.changed(&format!("{}_{change}", constant(keyword)), keyword)]
    }

    pub(crate) fn changed(&self, kind: &str, keyword: &str) -> Difference {
        let Sides { reader, writer } = self.sides;
        let problem = format!(
            "'{keyword}' is stricter or different in the {reader} schema than in the {writer} schema"
        );
        Difference::new(kind, problem).at(format!("/{keyword}"))
    }

    pub(crate) fn fits(&mut self, writer: usize, reader: usize) -> Found {
        self.compare(writer, reader)
    }
}

impl Criterion {
    fn word(self) -> &'static str {
        match self {
            Self::All => "allOf",
            Self::Any => "anyOf",
            Self::One => "oneOf",
        }
    }
}

impl Array {
    fn cover(&self) -> Rest {
        if self.additional == Rest::Open { self.unevaluated } else { self.additional }
    }
}

fn is_multiple(number: Number<'_>, divisor: Number<'_>) -> bool {
    divisor.as_divisor().map_or_else(|| number == divisor, |divisor| number.is_multiple_of(divisor))
}

fn limit<'a>(json: &'a Json, keyword: &str) -> Option<Number<'a>> {
    match json.get(keyword)? {
        Json::Number(text) => Some(Number::new(text)),
        // Draft 4 writes `exclusiveMaximum: true` beside `maximum`.
        Json::Bool(true) => {
            match json.get(if keyword.ends_with("Maximum") { "maximum" } else { "minimum" })? {
                Json::Number(text) => Some(Number::new(text)),
                _ => None,
            }
        }
        _ => None,
    }
}

/// `maxLength` becomes `MAX_LENGTH`.
fn constant(keyword: &str) -> String {
    let mut constant = String::with_capacity(keyword.len() + 4);
    for letter in keyword.chars() {
        if letter.is_ascii_uppercase() {
            constant.push('_');
        }
        constant.push(letter.to_ascii_uppercase());
    }
    constant
}

fn word(shape: &Shape<'_>) -> &'static str {
    match &shape.kind {
        Kind::Any | Kind::Reference(_) => "any",
        Kind::Never => "false",
        Kind::Null => "null",
        Kind::Boolean => "boolean",
        Kind::String => "string",
        Kind::Number { .. } => "number",
        Kind::Object(_) => "object",
        Kind::Array(_) => "array",
        Kind::Enum(_) => "enum",
        Kind::Const(_) => "const",
        Kind::Not(_) => "not",
        Kind::Conditional => "if",
        Kind::Combined(criterion, _) => criterion.word(),
    }
}
