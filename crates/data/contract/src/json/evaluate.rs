//! Applies the rules of a schema to the tokens of a record, within a budget of steps.

use ottla_decimal::Number;

use super::failure::{Cause, Failure};
use super::node::{Members, Node, NodeId, Rule, Values};
use super::pattern::Pattern;
use super::tape::{Kind, Tape};

pub(super) const STEPS_PER_BYTE: usize = 256;
const STEPS_PER_NODE: usize = 16;

/// Subschemas that are applied within each other. It bounds the stack, and ends references that lead in a circle.
pub(super) const DEPTH_MAX: usize = 600;

type Outcome<'a> = Result<(), Failure<'a>>;

pub(super) fn evaluate<'a>(nodes: &'a [Node], tape: &'a Tape<'a>) -> Outcome<'a> {
    let steps = tape.size().saturating_mul(STEPS_PER_BYTE).saturating_add(nodes.len() * STEPS_PER_NODE);
    Run { nodes, tape, steps, depth: 0, canonical: Vec::new() }.value(0, 0)
}

/// A bit for each item or member that a rule has evaluated. It is empty unless an `unevaluated` keyword will ask.
#[derive(Default)]
struct Marks(Vec<u64>);

impl Marks {
    #[inline]
    fn set(&mut self, position: usize) {
        if let Some(word) = self.0.get_mut(position / 64) {
            *word |= 1 << (position % 64);
        }
    }

    fn has(&self, position: usize) -> bool {
        self.0[position / 64] >> (position % 64) & 1 == 1
    }

    fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word |= other);
    }
}

struct Run<'a> {
    nodes: &'a [Node],
    tape: &'a Tape<'a>,
    /// What is left of the budget.
    steps: usize,
    depth: usize,
    canonical: Vec<u8>,
}

impl<'a> Run<'a> {
    #[inline]
    fn spend(&mut self, steps: usize, at: usize) -> Outcome<'a> {
        self.steps = self.steps.checked_sub(steps).ok_or(Failure { at, cause: Cause::Steps })?;
        Ok(())
    }

    /// The text of a token, paid for by its length.
    #[inline]
    fn read(&mut self, at: usize) -> Result<&'a str, Failure<'a>> {
        let text = self.tape.text(at);
        self.spend(1 + text.len() / 2, at)?;
        Ok(text)
    }

    #[inline]
    fn value(&mut self, node: NodeId, at: usize) -> Outcome<'a> {
        self.apply(node, at, &mut Marks::default())
    }

    #[inline]
    fn apply(&mut self, node: NodeId, at: usize, marks: &mut Marks) -> Outcome<'a> {
        let node = &self.nodes[node];
        self.spend(1 + node.rules.len(), at)?;
        let kind = self.tape.tokens[at].kind;
        if node.kinds & kind as u8 == 0 {
            let is_whole = kind == Kind::Fraction
                && node.takes_whole_fractions
                && Number::new(self.read(at)?).is_integer();
            if !is_whole {
                return Err(Failure { at, cause: Cause::Type(node) });
            }
        }
        if node.rules.is_empty() { Ok(()) } else { self.rules(node, at, marks) }
    }

    #[inline(never)]
    fn rules(&mut self, node: &'a Node, at: usize, marks: &mut Marks) -> Outcome<'a> {
        if self.depth == DEPTH_MAX {
            return Err(Failure { at, cause: Cause::Depth });
        }
        let mut own = None;
        if node.has_unevaluated {
            own = Some(self.new_marks(at)?);
        }
        self.depth += 1;
        let mut outcome = Ok(());
        for rule in &node.rules {
            outcome = self.rule(rule, at, own.as_mut().unwrap_or(marks));
            if outcome.is_err() {
                break;
            }
        }
        self.depth -= 1;
        if let Some(own) = own {
            marks.add(&own);
        }
        outcome
    }

    fn new_marks(&mut self, at: usize) -> Result<Marks, Failure<'a>> {
        let words = (self.tape.tokens[at].length as usize).div_ceil(64);
        self.spend(4 + 8 * words, at)?;
        Ok(Marks(vec![0; words]))
    }

    /// Applies a subschema that may fail without harm. The outer error is a limit, which no `not` or `anyOf` may swallow.
    fn attempt(&mut self, node: NodeId, at: usize, marks: &mut Marks) -> Result<Outcome<'a>, Failure<'a>> {
        let mut own = if marks.0.is_empty() { Marks::default() } else { self.new_marks(at)? };
        match self.apply(node, at, &mut own) {
            Err(limit @ Failure { cause: Cause::Steps | Cause::Depth, .. }) => Err(limit),
            Err(failure) => Ok(Err(failure)),
            Ok(()) => {
                marks.add(&own);
                Ok(Ok(()))
            }
        }
    }

    /// The rules that lead to subschemas. The others are in [`Self::holds`], whose frame is not on the stack meanwhile.
    #[inline]
    fn rule(&mut self, rule: &'a Rule, at: usize, marks: &mut Marks) -> Outcome<'a> {
        match (rule, self.tape.tokens[at].kind) {
            (Rule::Members(members), Kind::Object) => self.members(members, at, marks),
            (Rule::Items { first, rest }, Kind::Array) => self.items(first, *rest, at, marks),
            (Rule::Also(node), _) => self.apply(*node, at, marks),
            (Rule::AnyOf(nodes) | Rule::OneOf(nodes), _) => self.alternatives(rule, nodes, at, marks),
            (Rule::Contains { .. }, Kind::Array) => self.contains(rule, at, marks),
            (Rule::PropertyNames(node), Kind::Object) => self.property_names(*node, at),
            (Rule::Dependent(name, node), Kind::Object) => self.dependent(name, *node, at, marks),
            (Rule::Not(node), _) => self.not(rule, *node, at),
            (Rule::If { condition, then, otherwise }, _) => {
                self.conditional(*condition, [*then, *otherwise], at, marks)
            }
            (Rule::Unevaluated(of, node), kind) if *of == kind => self.unevaluated(*node, at, marks),
            _ => self.assert(rule, at),
        }
    }

    fn assert(&mut self, rule: &'a Rule, at: usize) -> Outcome<'a> {
        if self.holds(rule, at)? { Ok(()) } else { Err(Failure { at, cause: Cause::Rule(rule) }) }
    }

    #[inline(never)]
    fn holds(&mut self, rule: &Rule, at: usize) -> Result<bool, Failure<'a>> {
        let token = self.tape.tokens[at];
        let length = token.length as usize;
        Ok(match (rule, token.kind) {
            (Rule::Values(values), _) => self.is_among(values, at)?,
            (Rule::Bound { limit, side, is_exclusive }, Kind::Integer | Kind::Fraction) => {
                self.spend(limit.len() / 4, at)?;
                let order = Number::new(self.read(at)?).cmp(&Number::new(limit));
                order == *side || order.is_eq() && !is_exclusive
            }
            (Rule::MultipleOf(divisor, _), Kind::Integer | Kind::Fraction) => {
                Number::new(self.read(at)?).is_multiple_of(*divisor)
            }
            // A character has one to four bytes, so most strings need no counting.
            (Rule::Size { kind: Kind::String, min, max }, Kind::String) => {
                length <= *max && length.div_ceil(4) >= *min
                    || (*min..=*max).contains(&self.read(at)?.chars().count())
            }
            (Rule::Size { kind, min, max }, found) if *kind == found => (*min..=*max).contains(&length),
            (Rule::Pattern(pattern), Kind::String) => self.is_match(pattern, at)?,
            (Rule::Format(format), Kind::String) => format.accepts(self.read(at)?),
            (Rule::UniqueItems, Kind::Array) => length < 2 || self.is_unique(at)?,
            _ => true,
        })
    }

    fn is_match(&mut self, pattern: &Pattern, at: usize) -> Result<bool, Failure<'a>> {
        let text = self.read(at)?;
        pattern.is_match(text, &mut self.steps).ok_or(Failure { at, cause: Cause::Steps })
    }

    fn is_among(&mut self, values: &Values, at: usize) -> Result<bool, Failure<'a>> {
        if self.tape.tokens[at].kind == Kind::String {
            self.spend(self.tape.tokens[at].length as usize / 16, at)?;
            return Ok(values.strings.contains(self.tape.bytes(at)));
        }
        self.canonical.clear();
        self.tape.write_canonical(at, &mut self.canonical);
        self.spend(self.canonical.len() / 4, at)?;
        Ok(values.others.contains(&self.canonical))
    }

    fn is_unique(&mut self, at: usize) -> Result<bool, Failure<'a>> {
        self.canonical.clear();
        let mut ranges = Vec::with_capacity(self.tape.tokens[at].length as usize);
        for item in self.tape.items(at) {
            let start = self.canonical.len();
            self.tape.write_canonical(item, &mut self.canonical);
            ranges.push(start..self.canonical.len());
        }
        self.spend(self.canonical.len() / 2 + ranges.len() * ranges.len().ilog2() as usize, at)?;
        let bytes = |range: &std::ops::Range<usize>| &self.canonical[range.clone()];
        ranges.sort_unstable_by_key(bytes);
        Ok(ranges.windows(2).all(|pair| bytes(&pair[0]) != bytes(&pair[1])))
    }

    #[inline(never)]
    fn members(&mut self, members: &'a Members, at: usize, marks: &mut Marks) -> Outcome<'a> {
        let tape = self.tape;
        let mut required = 0;
        for (position, key) in tape.keys(at).enumerate() {
            let name = tape.bytes(key);
            self.spend(1 + name.len() / 64, key)?;
            let property = members
                .names
                .position(name, tape.key_hash(key))
                .map(|found| members.properties[found])
                .unwrap_or_default();
            required += usize::from(property.is_required);
            let mut is_known = property.node.is_some();
            if let Some(node) = property.node {
                self.value(node, key + 1)?;
            }
            for (pattern, node) in &members.patterns {
                if self.is_match(pattern, key)? {
                    is_known = true;
                    self.value(*node, key + 1)?;
                }
            }
            match members.additional {
                _ if is_known => {}
                Some(node) => self.value(node, key + 1)?,
                None => continue,
            }
            marks.set(position);
        }
        // The tape has no key twice, so counting is enough.
        if required < members.required.len() {
            return Err(Failure { at, cause: Cause::Missing(members) });
        }
        Ok(())
    }

    #[inline(never)]
    fn items(&mut self, first: &[NodeId], rest: Option<NodeId>, at: usize, marks: &mut Marks) -> Outcome<'a> {
        for (position, item) in self.tape.items(at).enumerate() {
            let Some(node) = first.get(position).copied().or(rest) else { break };
            self.value(node, item)?;
            marks.set(position);
        }
        Ok(())
    }

    #[inline(never)]
    fn alternatives(
        &mut self,
        rule: &'a Rule,
        nodes: &[NodeId],
        at: usize,
        marks: &mut Marks,
    ) -> Outcome<'a> {
        let is_any = matches!(rule, Rule::AnyOf(_));
        let mut matches = 0;
        // The alternative that got furthest is likely the one that was meant, unless another got as far.
        let mut furthest = (0, None);
        for node in nodes {
            match self.attempt(*node, at, marks)? {
                Ok(()) if is_any && marks.0.is_empty() => return Ok(()),
                Ok(()) => matches += 1,
                Err(failure) => {
                    let progress = failure.progress(at, self.tape);
                    if progress >= furthest.0 {
                        furthest = (progress, (progress > furthest.0).then_some(failure));
                    }
                }
            }
        }
        match matches {
            0 => Err(furthest.1.unwrap_or(Failure { at, cause: Cause::Rule(rule) })),
            2.. if !is_any => Err(Failure { at, cause: Cause::Ambiguous }),
            _ => Ok(()),
        }
    }

    #[inline(never)]
    fn contains(&mut self, rule: &'a Rule, at: usize, marks: &mut Marks) -> Outcome<'a> {
        let Rule::Contains { node, min, max, marks_items } = rule else { return Ok(()) };
        let mut count = 0;
        for (position, item) in self.tape.items(at).enumerate() {
            if self.attempt(*node, item, &mut Marks::default())?.is_ok() {
                count += 1;
                if *marks_items {
                    marks.set(position);
                }
            }
        }
        if (*min..=*max).contains(&count) { Ok(()) } else { Err(Failure { at, cause: Cause::Rule(rule) }) }
    }

    #[inline(never)]
    fn property_names(&mut self, node: NodeId, at: usize) -> Outcome<'a> {
        for key in self.tape.keys(at) {
            self.attempt(node, key, &mut Marks::default())?
                .map_err(|_| Failure { at: key, cause: Cause::Name })?;
        }
        Ok(())
    }

    #[inline(never)]
    fn dependent(&mut self, name: &str, node: NodeId, at: usize, marks: &mut Marks) -> Outcome<'a> {
        self.spend(self.tape.tokens[at].length as usize, at)?;
        let is_present = self.tape.keys(at).any(|key| self.tape.bytes(key) == name.as_bytes());
        if is_present { self.apply(node, at, marks) } else { Ok(()) }
    }

    #[inline(never)]
    fn not(&mut self, rule: &'a Rule, node: NodeId, at: usize) -> Outcome<'a> {
        match self.attempt(node, at, &mut Marks::default())? {
            Ok(()) => Err(Failure { at, cause: Cause::Rule(rule) }),
            Err(_) => Ok(()),
        }
    }

    #[inline(never)]
    fn conditional(
        &mut self,
        condition: NodeId,
        [then, otherwise]: [Option<NodeId>; 2],
        at: usize,
        marks: &mut Marks,
    ) -> Outcome<'a> {
        let chosen = if self.attempt(condition, at, marks)?.is_ok() { then } else { otherwise };
        chosen.map_or(Ok(()), |node| self.apply(node, at, marks))
    }

    #[inline(never)]
    fn unevaluated(&mut self, node: NodeId, at: usize, marks: &mut Marks) -> Outcome<'a> {
        let token = self.tape.tokens[at];
        self.spend(token.length as usize, at)?;
        let mut next = at + 1;
        for position in 0..token.length as usize {
            let value = next + usize::from(token.kind == Kind::Object);
            next = self.tape.after(value);
            if !marks.has(position) {
                self.value(node, value)?;
                marks.set(position);
            }
        }
        Ok(())
    }
}
