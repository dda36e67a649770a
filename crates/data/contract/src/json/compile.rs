//! Turns the keywords of a schema into rules.
//!
//! Dynamic references are resolved here too: a subschema is compiled once for each set of dynamic anchors that it can be reached with.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};

use indexmap::IndexMap;
use ottla_decimal::Number;
use ottla_schema::Json;

use super::format::Format;
use super::names::Names;
use super::node::{ANY_KIND, Members, Node, NodeId, Property, Rule, TYPES, Values};
use super::pattern::Pattern;
use super::resolve::{Draft, Place, Resources};
use super::tape::{Kind, Tape};

const NODES_MAX: usize = 100_000;

/// Different patterns in one schema; each may take megabytes.
const PATTERNS_MAX: usize = 1000;

const SINCE_2019: [&str; 6] = [
    "dependentRequired",
    "dependentSchemas",
    "maxContains",
    "minContains",
    "unevaluatedItems",
    "unevaluatedProperties",
];

/// For each dynamic anchor, the outermost resource on the way that has it.
type Scope<'a> = BTreeMap<&'a str, usize>;

type Result<T> = std::result::Result<T, String>;

pub(super) fn compile(resources: &Resources<'_>) -> Result<Vec<Node>> {
    let mut compiler = Compiler {
        resources,
        nodes: Vec::new(),
        ids: HashMap::new(),
        scopes: IndexMap::from([(Scope::new(), ())]),
        patterns: HashMap::new(),
        waiting: Vec::new(),
        current: Subschema { json: resources.all[0].root, resource: 0, scope: 0 },
        rules: Vec::new(),
    };
    compiler.node_at((resources.all[0].root, 0))?;
    while let Some((id, subschema)) = compiler.waiting.pop() {
        compiler.current = subschema;
        compiler.nodes[id] = compiler.node()?;
    }
    Ok(compiler.nodes)
}

#[derive(Clone, Copy)]
struct Subschema<'a> {
    json: &'a Json,
    resource: usize,
    /// A position in [`Compiler::scopes`].
    scope: usize,
}

struct Compiler<'a> {
    resources: &'a Resources<'a>,
    nodes: Vec<Node>,
    ids: HashMap<(*const Json, usize), NodeId>,
    scopes: IndexMap<Scope<'a>, ()>,
    patterns: HashMap<&'a str, Pattern>,
    /// Subschemas that have an id, but no rules yet.
    waiting: Vec<(NodeId, Subschema<'a>)>,
    current: Subschema<'a>,
    /// The rules of the current subschema so far.
    rules: Vec<Rule>,
}

impl<'a> Compiler<'a> {
    fn node(&mut self) -> Result<Node> {
        if let Json::Bool(accepts) = self.current.json {
            return Ok(Node { kinds: if *accepts { ANY_KIND } else { 0 }, ..Node::default() });
        }
        if self.get("$ref").is_some() && self.ignores_siblings() {
            self.references()?;
            return Ok(Node { kinds: ANY_KIND, rules: std::mem::take(&mut self.rules), ..Node::default() });
        }
        let kinds = self.kinds()?;
        self.values()?;
        self.numbers()?;
        self.sizes()?;
        self.strings()?;
        self.arrays()?;
        self.members()?;
        self.dependencies()?;
        self.references()?;
        self.combinations()?;
        let evaluating = self.rules.len();
        for (keyword, kind) in [("unevaluatedItems", Kind::Array), ("unevaluatedProperties", Kind::Object)] {
            let node = self.subschema(keyword)?;
            self.rules.extend(node.map(|node| Rule::Unevaluated(kind, node)));
        }
        Ok(Node {
            kinds,
            takes_whole_fractions: kinds & Kind::Integer as u8 != 0 && self.draft() >= Draft::V6,
            has_unevaluated: self.rules.len() > evaluating,
            rules: std::mem::take(&mut self.rules),
        })
    }

    /// Whether the keywords beside a `$ref` are ignored, as up to draft 7. Without `$schema`, keywords of later drafts show what is meant.
    fn ignores_siblings(&self) -> bool {
        let is_later = || {
            self.resources.all[self.current.resource].root.get("$defs").is_some()
                || SINCE_2019.iter().chain(&["prefixItems"]).any(|keyword| self.get(keyword).is_some())
        };
        self.draft() <= Draft::V7 || self.draft() == Draft::Unnamed && !is_later()
    }

    fn kinds(&self) -> Result<u8> {
        let Some(value) = self.get("type") else { return Ok(ANY_KIND) };
        let names = value.as_array().unwrap_or_else(|| std::slice::from_ref(value));
        names.iter().try_fold(0, |kinds, name| {
            let found = TYPES.iter().find(|(known, _)| name.as_str() == Some(known));
            found
                .map(|(_, bits)| kinds | bits)
                .ok_or_else(|| format!("'type' has {name}, which is not a type"))
        })
    }

    fn values(&mut self) -> Result<()> {
        for values in [self.list("enum")?, self.get("const").map(std::slice::from_ref)].into_iter().flatten()
        {
            let mut others = Vec::new();
            for value in values.iter().filter(|value| value.as_str().is_none()) {
                let (text, mut canonical) = (value.to_string(), Vec::new());
                let tape =
                    Tape::parse(text.as_bytes()).map_err(|error| format!("in 'enum' or 'const': {error}"))?;
                tape.write_canonical(0, &mut canonical);
                others.push(canonical);
            }
            let all = values.iter().take(50).map(Json::to_string).collect::<Vec<_>>().join(", ");
            let shown = all.chars().take(100).chain(all.chars().nth(100).map(|_| '…')).collect();
            let strings = Names::new(values.iter().filter_map(Json::as_str));
            self.rules.push(Rule::Values(Box::new(Values { strings, others: Names::new(others), shown })));
        }
        Ok(())
    }

    fn numbers(&mut self) -> Result<()> {
        let sides = [
            ("minimum", "exclusiveMinimum", Ordering::Greater),
            ("maximum", "exclusiveMaximum", Ordering::Less),
        ];
        for (inclusive, exclusive, side) in sides {
            // Draft 4 has a flag where later drafts have a number. Schemas without `$schema` have either.
            let flag = self.get(exclusive).filter(|value| matches!(value, Json::Bool(_)));
            if let Some(limit) = self.number(inclusive)? {
                let is_exclusive = flag == Some(&Json::Bool(true));
                self.rules.push(Rule::Bound { limit: limit.to_owned(), side, is_exclusive });
            }
            if flag.is_none()
                && let Some(limit) = self.number(exclusive)?
            {
                self.rules.push(Rule::Bound { limit: limit.to_owned(), side, is_exclusive: true });
            }
        }
        if let Some(text) = self.number("multipleOf")? {
            let number = Number::new(text);
            let divisor = number.as_divisor().filter(|_| !text.starts_with('-') && number.precision() <= 18);
            let divisor = divisor
                .ok_or_else(|| format!("'multipleOf' must be above 0 with at most 18 digits, not {text}"))?;
            self.rules.push(Rule::MultipleOf(divisor, text.to_owned()));
        }
        Ok(())
    }

    fn sizes(&mut self) -> Result<()> {
        for (kind, min, max) in [
            (Kind::String, "minLength", "maxLength"),
            (Kind::Array, "minItems", "maxItems"),
            (Kind::Object, "minProperties", "maxProperties"),
        ] {
            let (min, max) = (self.count(min)?, self.count(max)?);
            if min.is_some() || max.is_some() {
                self.rules.push(Rule::Size { kind, min: min.unwrap_or(0), max: max.unwrap_or(usize::MAX) });
            }
        }
        Ok(())
    }

    fn strings(&mut self) -> Result<()> {
        if let Some(text) = self.text("pattern")? {
            let pattern = self.pattern(text)?;
            self.rules.push(Rule::Pattern(pattern));
        }
        let format = self.text("format")?.and_then(|name| Format::of(name, self.draft()));
        self.rules.extend(format.map(Rule::Format));
        Ok(())
    }

    fn arrays(&mut self) -> Result<()> {
        let is_tuple = self.draft() != Draft::V2020 && matches!(self.get("items"), Some(Json::Array(_)));
        let (first, rest) = if is_tuple { ("items", "additionalItems") } else { ("prefixItems", "items") };
        let (first, rest) = (self.subschemas(first)?.unwrap_or_default(), self.subschema(rest)?);
        if !first.is_empty() || rest.is_some() {
            self.rules.push(Rule::Items { first, rest });
        }
        if let Some(node) = self.subschema("contains")? {
            let min = self.count("minContains")?.unwrap_or(1);
            let max = self.count("maxContains")?.unwrap_or(usize::MAX);
            self.rules.push(Rule::Contains { node, min, max, marks_items: self.draft() >= Draft::V2020 });
        }
        match self.get("uniqueItems") {
            Some(Json::Bool(true)) => self.rules.push(Rule::UniqueItems),
            Some(Json::Bool(false)) | None => {}
            Some(other) => return Err(wrong("uniqueItems", "true or false", other)),
        }
        Ok(())
    }

    fn members(&mut self) -> Result<()> {
        let mut properties: IndexMap<&str, Property> = IndexMap::new();
        for (name, json) in self.entries("properties")? {
            properties.entry(name).or_default().node = Some(self.child("properties", json)?);
        }
        let mut patterns = Vec::new();
        for (pattern, json) in self.entries("patternProperties")? {
            patterns.push((self.pattern(pattern)?, self.child("patternProperties", json)?));
        }
        let additional = self.subschema("additionalProperties")?;
        let required = self.list("required")?.unwrap_or_default();
        if !properties.is_empty() || !patterns.is_empty() || additional.is_some() || !required.is_empty() {
            let members = Members { patterns, additional, ..members(properties, "required", required)? };
            self.rules.push(Rule::Members(Box::new(members)));
        }
        let names = self.subschema("propertyNames")?;
        self.rules.extend(names.map(Rule::PropertyNames));
        Ok(())
    }

    fn dependencies(&mut self) -> Result<()> {
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, json) in self.entries(keyword)? {
                let node = if let Json::Array(required) = json {
                    let rules = vec![Rule::Members(Box::new(members(IndexMap::new(), keyword, required)?))];
                    self.nodes.push(Node { kinds: ANY_KIND, rules, ..Node::default() });
                    self.nodes.len() - 1
                } else {
                    self.child(keyword, json)?
                };
                self.rules.push(Rule::Dependent(name.clone(), node));
            }
        }
        Ok(())
    }

    fn references(&mut self) -> Result<()> {
        for keyword in ["$ref", "$recursiveRef", "$dynamicRef"] {
            let Some(reference) = self.text(keyword)? else { continue };
            let target = self.resources.resolve(reference, self.current.resource);
            let mut target = target.map_err(|error| format!("'{keyword}': {error}"))?;
            let name = reference.split_once('#').map_or("", |(_, name)| name);
            let anchor = |resource: usize| {
                self.resources.all[resource].dynamic_anchors.get(name).map(|json| (*json, resource))
            };
            if keyword != "$ref" && anchor(target.1).is_some() {
                target = self.scope().get(name).and_then(|outermost| anchor(*outermost)).unwrap_or(target);
            }
            let node =
                self.node_at(target).map_err(|error| format!("'{keyword}' to '{reference}': {error}"))?;
            self.rules.push(Rule::Also(node));
        }
        Ok(())
    }

    fn combinations(&mut self) -> Result<()> {
        let (all, any, one) =
            (self.subschemas("allOf")?, self.subschemas("anyOf")?, self.subschemas("oneOf")?);
        let not = self.subschema("not")?;
        self.rules.extend(all.into_iter().flatten().map(Rule::Also));
        self.rules
            .extend([any.map(Rule::AnyOf), one.map(Rule::OneOf), not.map(Rule::Not)].into_iter().flatten());
        if let Some(condition) = self.subschema("if")? {
            let (then, otherwise) = (self.subschema("then")?, self.subschema("else")?);
            self.rules.push(Rule::If { condition, then, otherwise });
        }
        Ok(())
    }

    /// The id of a subschema that the current one leads to.
    fn node_at(&mut self, (json, resource): Place<'a>) -> Result<NodeId> {
        if !matches!(json, Json::Bool(_) | Json::Object(_)) {
            return Err(format!("a schema must be an object or a boolean, not {}", json.kind()));
        }
        let anchors = &self.resources.all[resource].dynamic_anchors;
        let mut scope = self.current.scope;
        if (resource != self.current.resource || self.nodes.is_empty()) && !anchors.is_empty() {
            let mut wider: Scope<'a> = anchors.keys().map(|name| (*name, resource)).collect();
            wider.extend(self.scope());
            scope = self.scopes.insert_full(wider, ()).0;
        }
        if self.nodes.len() >= NODES_MAX {
            return Err(format!("the schema has more than {NODES_MAX} subschemas"));
        }
        Ok(*self.ids.entry((json, scope)).or_insert_with(|| {
            self.waiting.push((self.nodes.len(), Subschema { json, resource, scope }));
            self.nodes.push(Node::default());
            self.nodes.len() - 1
        }))
    }

    fn scope(&self) -> &Scope<'a> {
        self.scopes.get_index(self.current.scope).expect("scopes are never removed").0
    }

    fn draft(&self) -> Draft {
        self.resources.all[self.current.resource].draft
    }

    /// The value of a keyword. A draft ignores the keywords that it does not have.
    fn get(&self, keyword: &str) -> Option<&'a Json> {
        let drafts = match keyword {
            "const" | "contains" | "propertyNames" => Draft::V6..=Draft::V2020,
            "if" => Draft::V7..=Draft::V2020,
            "dependencies" => Draft::V4..=Draft::V7,
            _ if SINCE_2019.contains(&keyword) => Draft::V2019..=Draft::V2020,
            "$recursiveRef" => Draft::V2019..=Draft::V2019,
            "$dynamicRef" | "prefixItems" => Draft::V2020..=Draft::V2020,
            _ => Draft::V4..=Draft::V2020,
        };
        let is_known = match self.draft() {
            Draft::Unnamed => drafts.contains(&Draft::V7) || drafts.contains(&Draft::V2020),
            draft => drafts.contains(&draft),
        };
        self.current.json.get(keyword).filter(|_| is_known)
    }

    fn typed<T>(
        &self,
        keyword: &str,
        expected: &str,
        read: impl Fn(&'a Json) -> Option<T>,
    ) -> Result<Option<T>> {
        self.get(keyword).map(|value| read(value).ok_or_else(|| wrong(keyword, expected, value))).transpose()
    }

    fn text(&self, keyword: &str) -> Result<Option<&'a str>> {
        self.typed(keyword, "a string", Json::as_str)
    }

    fn list(&self, keyword: &str) -> Result<Option<&'a [Json]>> {
        self.typed(keyword, "a list", Json::as_array)
    }

    fn entries(&self, keyword: &str) -> Result<impl Iterator<Item = (&'a String, &'a Json)> + use<'a>> {
        Ok(self.typed(keyword, "an object", Json::as_object)?.into_iter().flatten())
    }

    fn number(&self, keyword: &str) -> Result<Option<&'a str>> {
        self.typed(keyword, "a number", |value| {
            if let Json::Number(text) = value { Some(text.as_str()) } else { None }
        })
    }

    fn count(&self, keyword: &str) -> Result<Option<usize>> {
        let Some(text) = self.number(keyword)? else { return Ok(None) };
        let count = text.parse::<f64>().ok().filter(|count| *count >= 0.0 && Number::new(text).is_integer());
        let count = count.ok_or_else(|| format!("'{keyword}' must be a non-negative integer, not {text}"))?;
        Ok(Some(count as usize))
    }

    fn child(&mut self, keyword: &str, json: &'a Json) -> Result<NodeId> {
        self.node_at(self.resources.place(json, self.current.resource))
            .map_err(|error| format!("in '{keyword}': {error}"))
    }

    fn subschema(&mut self, keyword: &str) -> Result<Option<NodeId>> {
        self.get(keyword).map(|json| self.child(keyword, json)).transpose()
    }

    fn subschemas(&mut self, keyword: &str) -> Result<Option<Vec<NodeId>>> {
        self.list(keyword)?
            .map(|list| list.iter().map(|json| self.child(keyword, json)).collect())
            .transpose()
    }

    fn pattern(&mut self, text: &'a str) -> Result<Pattern> {
        if let Some(known) = self.patterns.get(text) {
            return Ok(known.clone());
        }
        if self.patterns.len() == PATTERNS_MAX {
            return Err(format!("the schema has more than {PATTERNS_MAX} different patterns"));
        }
        let pattern =
            Pattern::new(text).map_err(|cause| format!("the pattern '{text}' cannot be checked: {cause}"))?;
        self.patterns.insert(text, pattern.clone());
        Ok(pattern)
    }
}

fn members<'a>(
    mut properties: IndexMap<&'a str, Property>,
    keyword: &str,
    required: &'a [Json],
) -> Result<Members> {
    let mut names = Vec::new();
    for name in required {
        let name = name.as_str().ok_or_else(|| wrong(keyword, "a list of strings", name))?;
        if !std::mem::replace(&mut properties.entry(name).or_default().is_required, true) {
            names.push(name.to_owned());
        }
    }
    Ok(Members {
        names: Names::new(properties.keys()),
        properties: properties.into_values().collect(),
        required: names,
        ..Members::default()
    })
}

fn wrong(keyword: &str, expected: &str, found: &Json) -> String {
    format!("'{keyword}' must be {expected}, not {}", found.kind())
}
