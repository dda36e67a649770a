//! Where a person is in the state and the result of a query, for `ottla forget`.
//!
//! The id 42 of a customer must not be taken for a count of 42, so values alone cannot tell. A [`Trace`] is a made-up row that is null except
//! for a mark in the searched column. The plan's own expressions carry the mark into each store and into the result. A stored row then
//! names the person if it has the searched value where the trace has the mark.

mod fate;
#[cfg(test)]
mod tests;
mod trace;

pub use self::fate::Fate;
pub(crate) use self::trace::KeyPart;
pub use self::trace::{Shape, Trace};
use crate::plan::{Plan, Port, Step};
use crate::state::StoreId;

/// The shapes of the entries of all stores. A store may have several.
pub type Shapes = Vec<(StoreId, Shape)>;

/// The traces of all that a plan writes.
#[derive(Debug, Default)]
pub struct PlanTrace {
    pub stores: Shapes,
    /// The values of each are the old and the new row, as in the topic.
    pub repartitions: Vec<Trace>,
    /// The rows before models have answered, as in dead letters.
    pub asking: Trace,
    pub result: Trace,
}

impl PlanTrace {
    /// Follows the traces of a plan's inputs.
    pub fn new(plan: &Plan, inputs: Vec<Trace>) -> Self {
        let mut traced =
            Self { repartitions: vec![Trace::default(); plan.repartitions.len()], ..Self::default() };
        let mut arrived = vec![<[Trace; 2]>::default(); plan.nodes.len()];
        for (input, trace) in plan.inputs.iter().zip(inputs) {
            arrived[input.to.node][input.to.input] = trace;
        }
        // Each node comes after those that send to it.
        for (index, node) in plan.nodes.iter().enumerate() {
            let [first, second] = std::mem::take(&mut arrived[index]);
            let sent = match &node.step {
                Step::Run(operator) => operator.trace([first, second], &mut traced.stores),
                Step::Repartition(number) => {
                    traced.repartitions[*number] = Trace { values: vec![first.row(); 2], ..first.clone() };
                    first
                }
            };
            match node.next {
                Some(Port { node, input }) => arrived[node][input] = sent,
                None => traced.asking = sent,
            }
        }
        traced.result = traced.asking.clone();
        for call in &plan.models {
            traced.result.forget_column(call.column);
        }
        traced
    }
}
