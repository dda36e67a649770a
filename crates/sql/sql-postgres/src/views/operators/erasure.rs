//! Finds a person in the state that a view inherits, by following the searched field from the sources to the first operators.

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use ottla_json::members::{self, text_of};
use ottla_sql_state::views::{Identifier, Person, ViewSource};

use super::aggregate::Aggregate;
use crate::cells::Cells;
use crate::error::Result;
use crate::times::Zone;
use crate::views::circuit::{ViewCircuit, Work};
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

/// The roles of some columns. Without a person it matches nothing.
#[derive(Clone, Default)]
pub(super) struct Trace<'a> {
    person: Option<&'a dyn Person>,
    pub(super) roles: Vec<Role>,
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

    /// Whether it tells all of the person's rows from the others.
    pub(super) fn is_exact(&self) -> bool {
        self.roles.contains(&Role::Copy)
    }

    fn has(&self, role: Role, text: &str) -> bool {
        self.person.is_some_and(|person| match role {
            Role::Unrelated => false,
            Role::Derived => person.is_named_in(text),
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

impl ViewCircuit {
    pub(super) fn trace<'a>(&self, node: usize, person: Option<&'a dyn Person>) -> Trace<'a> {
        let role = |source: &ViewSource, column: &str, data_type: &DataType| {
            let role = person
                .and_then(|person| person.identifier(source))
                .map_or(Role::Unrelated, |identifier| role_of(column, identifier));
            // Other types are not printed as their records have them.
            if data_type.is_integer() || data_type.is_string() { role } else { role.min(Role::Derived) }
        };
        Trace { person, ..self.trace_columns(node, &role) }
    }

    /// The trace of a node's result, from the roles of the sources' columns. Behind an operator, any column may be derived from any input.
    pub(super) fn trace_columns(
        &self,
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
                    vec![
                        inputs().flatten().copied().max().unwrap_or(Role::Unrelated).min(Role::Derived);
                        columns.len()
                    ]
                }
            };
            traces.push(Trace { person: None, roles });
        }
        traces.swap_remove(node)
    }

    pub(super) fn result_trace<'a>(&self, person: &'a dyn Person) -> Trace<'a> {
        self.trace(self.nodes[self.nodes.len() - 1].inputs[0], Some(person))
    }

    pub(in crate::views) fn row_test<'a>(&'a self, person: &'a dyn Person) -> impl Fn(&str) -> bool + 'a {
        let trace = self.result_trace(person);
        move |row| {
            let mut is_found = false;
            let _ = members::each(row, |name, json| {
                // A row with other columns is of an earlier definition, and has been deleted.
                let index = self.rows.names.iter().position(|own| *own == name);
                is_found |=
                    index.is_none_or(|index| json != "null" && trace.has(trace.roles[index], &plain(json)));
            });
            is_found
        }
    }
}
