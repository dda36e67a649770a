//! `Scan`, with which `skl2onnx` measures the distances to the rows of a nearest-neighbors model.
//!
//! It goes forwards along the first axis, and its body sees only its own inputs and weights.

use super::{Kernel, Opsets};
use crate::attributes::Attributes;
use crate::error::{Error, Result, require};
use crate::graph::Graph;
use crate::tensor::{Dims, Tensor};

pub(super) fn scan(node: &mut Attributes) -> Result<Kernel> {
    if node.opset < 9 {
        return Err(Error::unsupported(format!("opset {}", node.opset)));
    }
    let body = Graph::new(node.graph("body")?, Opsets { standard: Some(node.opset), ml: None })?;
    node.memory += body.memory;
    let scanned = node.integer("num_scan_inputs")?.unwrap_or(0) as usize;
    require!((1..=body.inputs.len()).contains(&scanned), "`num_scan_inputs` does not match the body");
    let states = body.inputs.len() - scanned;
    require!(states <= body.outputs.len(), "the body has too few outputs");
    Ok(Box::new(move |call| {
        let inputs = call.all()?;
        require!(inputs.len() == body.inputs.len(), "the inputs do not match the body");
        let (initial, lists) = inputs.split_at(states);
        let rounds = lists[0].dims.first().copied().unwrap_or(0);
        require!(
            rounds > 0 && lists.iter().all(|list| list.dims.first() == Some(&rounds)),
            "the lengths differ"
        );
        call.budget.store(inputs.iter().map(|input| input.dims.extent()).sum())?;
        let mut state: Vec<Tensor> = initial.iter().map(|&tensor| tensor.clone()).collect();
        let mut collected = vec![Vec::new(); body.outputs.len() - states];
        for round in 0..rounds {
            for list in lists {
                let dims = list.dims.replace(0, &[])?;
                state.push(list.pick(dims, round * dims.count()..(round + 1) * dims.count()));
            }
            call.budget.work(1, state.len() * 50)?;
            let run = body.run(std::mem::take(&mut state), call.budget)?;
            for (index, (_, source)) in body.outputs.iter().enumerate() {
                let tensor = run.tensor(source);
                call.budget.store(tensor.dims.extent() + size_of::<Tensor>() / 8)?;
                match index.checked_sub(states) {
                    None => state.push(tensor.clone()),
                    Some(list) => collected[list]
                        .push(tensor.reshaped(Dims::new([1].iter().chain(&*tensor.dims).copied())?)?),
                }
            }
        }
        for parts in collected {
            state.push(Tensor::concat(&parts.iter().collect::<Vec<_>>(), 0)?);
        }
        Ok(state)
    }))
}
