//! Finds a person in the state that a view inherits, by following the searched field from the sources through the operators.

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use ottla_json::members::{self, text_of};
use ottla_sql_state::views::{Identifier, Person, ViewSource};

use super::aggregate::Aggregate;
use super::alert::Alert;
use super::join::Join;
use super::over::Over;
use super::top::Top;
use super::unnest::Unnest;
use crate::cells::Cells;
use crate::error::Result;
use crate::times::Zone;
use crate::views::circuit::{Node, ViewCircuit, Work};
use crate::views::codec::decode;
use crate::views::delta::Formula;
use crate::views::source::KEY;

/// What a column has to do with the searched field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Unrelated,
    /// It contains the field, or is computed from it.
    Derived,
    Copy,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A copy passes only operators that lose the person's rows, since the others may still take them back.
    State,
    FinalRows,
}

/// The roles of some columns. Without a person it matches nothing.
#[derive(Clone, Default)]
pub(super) struct Trace<'a> {
    person: Option<&'a dyn Person>,
    pub(super) roles: Vec<Role>,
    ignores_mentions: bool,
}

fn role_of(column: &str, identifier: Identifier<'_>) -> Role {
    match identifier {
        Identifier::Key if column == "_key" => Role::Copy,
        Identifier::Field(name) if name.eq_ignore_ascii_case(column) => Role::Copy,
        Identifier::Within(name) if name.eq_ignore_ascii_case(column) => Role::Derived,
        Identifier::Field(_) | Identifier::Within(_) if column == "_value" => Role::Derived,
        Identifier::Anywhere => Role::Derived,
        _ => Role::Unrelated,
    }
}

/// The text of a JSON string, or of any other value.
fn plain(json: &str) -> std::borrow::Cow<'_, str> {
    json.starts_with('"').then(|| text_of(json)).flatten().unwrap_or_else(|| json.into())
}

/// The number in a key of Kafka's `IntegerSerializer` or `LongSerializer`.
fn binary_number(key: &str) -> Option<String> {
    let bytes = hex::decode(key.strip_prefix("\\x")?).ok()?;
    let short = bytes[..].try_into().map(i32::from_be_bytes).map(i64::from);
    Some(short.or_else(|_| bytes[..].try_into().map(i64::from_be_bytes)).ok()?.to_string())
}

impl Trace<'_> {
    pub(super) fn of<'f>(&self, formulas: impl IntoIterator<Item = &'f Formula>) -> Self {
        let role = |formula: &Formula| {
            let roles = collect_columns(&formula.expr)
                .into_iter()
                .filter_map(|column| self.roles.get(column.index()).copied());
            let highest =
                if formula.expr.downcast_ref::<Column>().is_some() { Role::Copy } else { Role::Derived };
            roles.max().unwrap_or(Role::Unrelated).min(highest)
        };
        Self { roles: formulas.into_iter().map(role).collect(), ..*self }
    }

    /// The trace of the keys of an aggregate, in any of its grouping sets.
    pub(super) fn of_groups(&self, aggregate: &Aggregate) -> Self {
        let of_sets = aggregate.sets.iter().map(|set| self.of(&set.key).roles);
        let roles = of_sets
            .reduce(|all, roles| all.into_iter().zip(roles).map(|(one, other)| one.max(other)).collect());
        Self { roles: roles.unwrap_or_default(), ..*self }
    }

    /// The same, but it finds the person only in copies of the field.
    pub(super) fn only_copies(self) -> Self {
        Self { ignores_mentions: true, ..self }
    }

    /// Whether a JSON object with these columns is the person's. One with others is of an earlier definition, and has been deleted.
    pub(super) fn matches_object(&self, names: &[String], row: &str) -> bool {
        let mut is_found = false;
        let _ = members::each(row, |name, json| {
            let index = names.iter().position(|own| *own == name);
            is_found |= index.is_none_or(|index| json != "null" && self.has(self.roles[index], &plain(json)));
        });
        is_found
    }

    /// Whether it tells all of the person's rows from the others.
    pub(super) fn is_exact(&self) -> bool {
        self.roles.contains(&Role::Copy)
    }

    fn has(&self, role: Role, text: &str) -> bool {
        self.person.is_some_and(|person| match role {
            Role::Unrelated => false,
            Role::Derived => !self.ignores_mentions && person.is_named_in(text),
            Role::Copy => {
                // The key of a captured table is an object.
                let mut parts = Vec::new();
                let _ = members::each(text, |_, json| parts.push(json));
                person.is(text)
                    || binary_number(text).is_some_and(|number| person.is(&number))
                    || person.is(&plain(if let [only] = parts[..] { only } else { text }))
            }
        })
    }

    /// Gives the person's rows the weight 0.
    pub(super) fn clear_weights(&self, columns: &[ArrayRef], weights: &mut [i64]) -> Result<()> {
        let zone = Zone::default();
        for (column, role) in columns.iter().zip(&self.roles).filter(|(_, role)| **role != Role::Unrelated) {
            let cells = Cells::new(column)?;
            for (row, weight) in weights.iter_mut().enumerate() {
                if cells.get(row).text(&zone).is_some_and(|text| self.has(*role, &text)) {
                    *weight = 0;
                }
            }
        }
        Ok(())
    }

    /// Whether an encoded row is the person's.
    pub(super) fn matches(&self, types: &[DataType], row: &[u8]) -> Result<bool> {
        let mut weight = [1];
        if self.roles.iter().any(|role| *role != Role::Unrelated) {
            self.clear_weights(&decode(types, [row].into_iter())?, &mut weight)?;
        }
        Ok(weight == [0])
    }
}

/// Whether an operator can lose the person's rows of one input, and still take back exactly the other rows that it has emitted.
pub(super) fn is_separable(node: &Node, side: usize, inputs: &[&Trace<'_>]) -> bool {
    let own = inputs[side];
    if let Some(join) = node.operator::<Join>() {
        let is_key = (0..2).all(|side| inputs[side].of(&join.sides[side].key).is_exact());
        let is_alone = join.shows_matched(1 - side).is_none()
            && inputs[1 - side].roles.iter().all(|role| *role == Role::Unrelated);
        return is_key || is_alone && own.is_exact();
    }
    if let Some(aggregate) = node.operator::<Aggregate>() {
        return aggregate.sets.iter().all(|set| own.of(&set.key).is_exact());
    }

    let partition =
        node.operator::<Top>().map(|top| &top.input).or_else(|| Some(&node.operator::<Over>()?.input));
    partition.map_or_else(|| own.is_exact(), |input| own.of(&input.key).is_exact())
}

/// The roles of the first columns of an operator's result, which it copies from its inputs.
fn kept_roles(node: &Node, inputs: &[&Trace<'_>], purpose: Purpose) -> Vec<Role> {
    let mut roles = Vec::new();
    for (side, input) in inputs.iter().enumerate() {
        let highest = if purpose == Purpose::FinalRows || is_separable(node, side, inputs) {
            Role::Copy
        } else {
            Role::Derived
        };
        let own = match node.operator::<Aggregate>() {
            Some(aggregate) => input.of_groups(aggregate).roles,
            None if node.operator::<Alert>().is_some() => continue,
            None if node
                .operator::<Join>()
                .is_some_and(|join| !join.has_pairs() && join.shows_matched(side).is_none()) =>
            {
                continue;
            }
            None => input.roles.clone(),
        };
        roles.extend(own.into_iter().map(|role| role.min(highest)));
    }

    for (role, is_item) in
        roles.iter_mut().zip(node.operator::<Unnest>().into_iter().flat_map(|unnest| &unnest.is_unnested))
    {
        if *is_item {
            *role = Role::Unrelated;
        }
    }
    roles
}

impl ViewCircuit {
    pub(super) fn trace<'a>(&self, node: usize, person: Option<&'a dyn Person>) -> Trace<'a> {
        self.trace_for(Purpose::State, node, person)
    }

    fn trace_for<'a>(&self, purpose: Purpose, node: usize, person: Option<&'a dyn Person>) -> Trace<'a> {
        let role = |source: &ViewSource, column: &str, data_type: &DataType| {
            let role = person
                .and_then(|person| person.identifier(source))
                .map_or(Role::Unrelated, |identifier| role_of(column, identifier));
            // Other types are not printed as their records have them.
            if data_type.is_integer() && person.is_none_or(Person::fits_integers) || data_type.is_string() {
                role
            } else {
                role.min(Role::Derived)
            }
        };
        Trace { person, ..self.trace_columns(purpose, node, &role) }
    }

    /// The trace of a node's result, from the roles of the sources' columns. Behind an operator, all but its copies may be derived from any input.
    pub(super) fn trace_columns(
        &self,
        purpose: Purpose,
        node: usize,
        role: &dyn Fn(&ViewSource, &str, &DataType) -> Role,
    ) -> Trace<'static> {
        let mut traces: Vec<Trace<'_>> = Vec::new();
        for node in &self.nodes[..=node] {
            let inputs = || node.inputs.iter().map(|input| &traces[*input].roles);
            let columns = 0..node.schema.fields().len();
            let roles = match &node.work {
                Work::Read(source) => {
                    let source = &self.sources[*source];

                    let name = |index: usize| {
                        source.names.get(index).map_or(
                            if index == source.used.len() + KEY { "_key" } else { "" },
                            String::as_str,
                        )
                    };
                    columns
                        .map(|index| {
                            role(
                                &self.definition.sources[source.index],
                                name(index),
                                node.schema.field(index).data_type(),
                            )
                        })
                        .collect()
                }
                Work::Map(formulas) => traces[node.inputs[0]].of(formulas).roles,
                Work::Filter(_) | Work::Union => {
                    let common = |one, other| if one == other { one } else { Role::Derived };
                    columns.filter_map(|index| inputs().map(|roles| roles[index]).reduce(common)).collect()
                }
                Work::Unit | Work::Run(_) => {
                    let other =
                        inputs().flatten().copied().max().unwrap_or(Role::Unrelated).min(Role::Derived);
                    let kept = kept_roles(
                        node,
                        &Vec::from_iter(node.inputs.iter().map(|input| &traces[*input])),
                        purpose,
                    );
                    columns.map(|index| other.max(kept.get(index).copied().unwrap_or(other))).collect()
                }
            };
            traces.push(Trace { roles, ..Trace::default() });
        }
        traces.swap_remove(node)
    }

    pub(super) fn result_trace<'a>(&self, person: &'a dyn Person) -> Trace<'a> {
        self.trace(self.nodes[self.nodes.len() - 1].inputs[0], Some(person))
    }

    pub(in crate::views) fn row_test<'a>(&'a self, person: &'a dyn Person) -> impl Fn(&str) -> bool + 'a {
        let trace =
            self.trace_for(Purpose::FinalRows, self.nodes[self.nodes.len() - 1].inputs[0], Some(person));
        // The row of another person may mention this one.
        let trace = if self.is_traced_throughout(person) { trace.only_copies() } else { trace };
        move |row| trace.matches_object(&self.rows.names, row)
    }
}
