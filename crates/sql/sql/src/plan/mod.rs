//! Turns statements into plans of operators, and checks names and types. Errors have a position in the statement.

mod catalogue;
mod change;
mod create;
mod grouping;
#[cfg(test)]
mod guess_tests;
mod guessed_numbers;
mod insert;
mod joins;
mod keys;
mod names;
mod projection;
mod pull;
mod records;
mod row_time;
mod search;
mod select;
mod settings;
#[cfg(test)]
mod settings_tests;
mod table_functions;
#[cfg(test)]
mod tests;
mod time_range;
mod vector_columns;
mod with;

use std::sync::Arc;

pub use self::catalogue::{Catalogue, KeyWindow, Origin, PersistentQuery, Source};
pub use self::change::{alter, check_replacement, check_upgrade};
pub use self::create::{Sink, create_source, plan_create_as, plan_insert};
pub use self::guessed_numbers::{division_warning, key_format_warning};
pub use self::insert::{Inserted, insert_object, insert_values};
use self::joins::VERSIONS;
pub use self::names::QueryNames;
pub use self::pull::{Groups, Pull, is_summary, plan_pull};
pub use self::records::{Record, decode, encode_key};
pub(crate) use self::row_time::RowTime;
pub use self::search::Search;
pub use self::select::{Planned, plan_source_table, plan_transient};
pub use self::settings::{Rules, Settings};
pub use self::time_range::{TimeRange, at_time};
pub(crate) use self::vector_columns::VectorColumn;
pub use self::vector_columns::{check_same_models, check_vector_spaces, vector_columns};
pub use self::with::With;
use crate::expressions::ModelCall;
use crate::formats::Layout;
use crate::operators::Operator;
use crate::predictions::Predictor;
use crate::state::StoreSpec;

/// A query as a graph of operators.
#[derive(Debug, Default)]
pub struct Plan {
    pub inputs: Vec<Input>,
    pub nodes: Vec<Node>,
    pub stores: Vec<StoreSpec>,
    pub repartitions: Vec<Repartition>,
    /// The columns of the result that a model fills.
    pub models: Vec<ModelCall>,
    /// The models that `ML_PREDICT` calls.
    pub predictors: Vec<Arc<Predictor>>,
    /// Whether a prediction decides if, or in which group, the old values of a table's row count. Another model would decide otherwise.
    pub repeats_predictions: bool,
    /// The node after which the next one is added.
    tail: Option<usize>,
    /// The node whose store pull queries read, with the layout of the key by which it is partitioned.
    pub materialized: Option<(usize, Layout)>,
}

/// A topic that is read.
#[derive(Debug)]
pub struct Input {
    pub source: Arc<Source>,
    /// The first operator for its rows.
    pub to: Port,
}

/// An input of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Port {
    pub node: usize,
    pub input: usize,
}

/// A step of a plan, with the next one.
#[derive(Debug)]
pub struct Node {
    pub step: Step,
    /// `None` for the last one.
    pub next: Option<Port>,
}

/// The work of a node.
#[derive(Debug)]
pub enum Step {
    Run(Box<dyn Operator>),
    /// Moves rows to another partition, through the repartition topic with this index.
    Repartition(usize),
}

/// A topic between two stages of a query.
#[derive(Debug)]
pub struct Repartition {
    /// The part of its name after the query's.
    pub name: String,
    pub key: Layout,
    /// The next operator for its rows.
    pub to: Port,
}

impl Plan {
    /// The topics of its inputs.
    pub fn input_topics(&self) -> Vec<&str> {
        self.inputs.iter().map(|input| input.source.topic.as_str()).collect()
    }

    /// Adds an operator after the last one, which is its only input.
    pub(crate) fn then(&mut self, operator: impl Operator + 'static) -> usize {
        let node = self.add(Step::Run(Box::new(operator)));
        if let Some(before) = self.tail.replace(node) {
            self.link(before, node, 0);
        }
        node
    }

    /// Adds an operator whose inputs must be [linked](Self::link) by the caller. The next operator follows it.
    pub(crate) fn then_join(&mut self, operator: impl Operator + 'static) -> usize {
        let node = self.add(Step::Run(Box::new(operator)));
        self.tail = Some(node);
        node
    }

    fn add(&mut self, step: Step) -> usize {
        self.nodes.push(Node { step, next: None });
        self.nodes.len() - 1
    }

    /// Sends the rows of one node to an input of another.
    pub(crate) fn link(&mut self, from: usize, node: usize, input: usize) {
        let port = Port { node, input };
        self.nodes[from].next = Some(port);
        if let Step::Repartition(number) = self.nodes[from].step {
            self.repartitions[number].to = port;
        }
    }

    /// Sends the rows of a topic to the next node that is added.
    pub(crate) fn begin(&mut self, input: usize) {
        self.inputs[input].to = Port { node: self.nodes.len(), input: 0 };
    }

    /// Repartitions rows after the last node. Returns the new node.
    pub(crate) fn repartition(&mut self, name: String, key: Layout) -> usize {
        let number = self.repartitions.len();
        let node = self.add(Step::Repartition(number));
        if let Some(before) = self.tail.replace(node) {
            self.link(before, node, 0);
        }
        let unlinked = Port { node, input: 0 };
        self.repartitions.push(Repartition { name, key, to: unlinked });
        node
    }

    pub(crate) fn store(&mut self, spec: StoreSpec) -> usize {
        self.stores.push(spec);
        self.stores.len() - 1
    }

    /// The inputs that read a topic, in order: several if it is joined with itself.
    pub fn readers(&self, topic: &str) -> Vec<usize> {
        let inputs = self.inputs.iter().enumerate();
        inputs.filter(|(_, input)| input.source.topic == topic).map(|(index, _)| index).collect()
    }

    /// The next repartition topic after a port, or `None` if there is none. Inputs with the same one are read in step.
    pub fn stage_of(&self, port: Port) -> Option<usize> {
        let mut node = port.node;
        loop {
            match (&self.nodes[node].step, self.nodes[node].next) {
                (Step::Repartition(number), _) => return Some(*number),
                (_, Some(next)) => node = next.node,
                (_, None) => return None,
            }
        }
    }

    /// The number of a node's stage: that of the next repartition topic, or else the number of these topics.
    pub fn stage_number(&self, node: usize) -> usize {
        self.stage_of(Port { node, input: 0 }).unwrap_or(self.repartitions.len())
    }

    /// The port for the rows of an input. Repartition topics are the inputs after those of the plan.
    pub fn port(&self, input: usize) -> Port {
        match self.inputs.get(input) {
            Some(source) => source.to,
            None => self.repartitions[input - self.inputs.len()].to,
        }
    }

    /// Whether an operator before the next repartition keeps state by the keys of an input, and so by its partitions.
    pub fn follows_keys(&self, input: usize) -> bool {
        let nodes = std::iter::successors(Some(self.port(input)), |port| self.nodes[port.node].next);
        let mut operators = nodes.map_while(|port| match &self.nodes[port.node].step {
            Step::Run(operator) => Some(operator),
            Step::Repartition(_) => None,
        });
        operators.any(|operator| operator.follows_keys())
    }

    /// The input by whose partitions the store of pull queries is partitioned.
    pub fn materialized_input(&self) -> usize {
        let stage = self.materialized.as_ref().map(|(node, _)| self.stage_number(*node));
        let mut inputs = 0..self.inputs.len() + self.repartitions.len();
        inputs.find(|input| Some(self.stage_number(self.port(*input).node)) == stage).unwrap_or(0)
    }

    /// The shortest grace period from a port on, in milliseconds; `None` if no window follows.
    pub fn grace_after(&self, port: Port) -> Option<i64> {
        let node = &self.nodes[port.node];
        let own = match &node.step {
            Step::Run(operator) => operator.grace(),
            Step::Repartition(_) => None,
        };
        own.into_iter().chain(node.next.and_then(|next| self.grace_after(next))).min()
    }

    /// The nodes that keep rows until their tables have caught up.
    pub fn waiting_nodes(&self) -> impl Iterator<Item = (usize, &dyn Operator)> {
        self.nodes.iter().enumerate().filter_map(|(number, node)| match &node.step {
            Step::Run(operator) if operator.waits_for_tables() => Some((number, &**operator)),
            _ => None,
        })
    }

    /// The tables that are joined as of a time.
    pub fn versioned_tables(&self) -> impl Iterator<Item = &Source> {
        self.inputs.iter().filter(|input| self.is_versioned(input.to)).map(|input| &*input.source)
    }

    /// Whether the rows of a port are those of a table that is joined as of a time.
    pub fn is_versioned(&self, port: Port) -> bool {
        self.stage_of(port).is_some_and(|cut| self.repartitions[cut].name.ends_with(VERSIONS))
    }

    /// Whether an operator after a node uses the old values of rows. The result of a query has only new ones.
    pub fn uses_old_after(&self, mut node: usize) -> bool {
        while let Some(next) = self.nodes[node].next {
            match &self.nodes[next.node].step {
                Step::Run(operator) if !operator.uses_old() => node = next.node,
                _ => return true,
            }
        }
        false
    }

    /// The steps as text for `EXPLAIN`, last one first.
    pub fn describe(&self) -> String {
        let mut lines = Vec::new();
        for (index, node) in self.nodes.iter().enumerate().rev() {
            let indent = "  ".repeat(lines.len());
            lines.push(match &node.step {
                Step::Run(operator) => format!("{indent}> {}", operator.describe()),
                Step::Repartition(number) => {
                    format!("{indent}> REPARTITION {}", self.repartitions[*number].name)
                }
            });
            for input in self.inputs.iter().filter(|input| input.to.node == index) {
                lines.push(format!("{indent}  > READ {} FROM {}", input.source.name, input.source.topic));
            }
        }
        lines.join("\n")
    }
}
