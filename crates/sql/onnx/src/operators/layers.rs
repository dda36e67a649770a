//! The layers of dense networks: products of matrices, and normalizations.

use super::{Kernel, kernel, pairwise};
use crate::attributes::Attributes;
use crate::budget::Budget;
use crate::error::{Error, Result, damaged, require};
use crate::tensor::{Dims, Tensor};

pub(super) fn dot(first: &[f64], second: &[f64]) -> f64 {
    first.iter().zip(second).map(|(a, b)| a * b).sum()
}

/// The rows of `a`, each of `depth` values, times the matrix `b` of `depth` rows.
fn product(a: &[f64], b: &[f64], depth: usize, budget: &mut Budget) -> Result<Vec<f64>> {
    require!(depth > 0 && !b.is_empty(), "a matrix is empty");
    let columns = b.len() / depth;
    budget.work(a.len(), columns)?;
    let mut result = vec![0.0; a.len() / depth * columns];
    for (row, sums) in a.chunks_exact(depth).zip(result.chunks_exact_mut(columns)) {
        for (factor, weights) in row.iter().zip(b.chunks_exact(columns)) {
            sums.iter_mut().zip(weights).for_each(|(sum, weight)| *sum += factor * weight);
        }
    }
    Ok(result)
}

pub(super) fn matmul(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let (a, b) = (call.input(0)?, call.input(1)?);
        if b.dims.len() > 2 {
            return Err(Error::unsupported("a second factor with more than two axes"));
        }
        let last = a.dims.axis(-1)?;
        require!(
            b.dims.first() == Some(&a.dims[last]),
            "the shapes {:?} and {:?} are incompatible",
            a.dims,
            b.dims
        );
        let dims = a.dims.replace(last, &b.dims[1..])?;
        let values = product(a.reals()?, b.reals()?, a.dims[last], call.budget)?;
        Ok(Tensor::from_reals(a.common_element(b)?, dims, values))
    })
}

pub(super) fn gemm(node: &mut Attributes) -> Result<Kernel> {
    let (alpha, beta) = (node.float("alpha", 1.0)?, node.float("beta", 1.0)?);
    let transposed = node.flag("transB", false)?;
    node.only("transA", 0)?;
    kernel(move |call| {
        let (a, b) = (call.input(0)?, call.input(1)?);
        let (rows, depth, columns) = match (&*a.dims, &*b.dims, transposed) {
            (&[rows, depth], &[second, columns], false) | (&[rows, depth], &[columns, second], true)
                if depth == second && depth > 0 =>
            {
                (rows, depth, columns)
            }
            _ => return Err(damaged!("the shapes {:?} and {:?} are incompatible", a.dims, b.dims)),
        };
        let dims = Dims::new([rows, columns])?;
        let (x, weights) = (a.reals()?, b.reals()?);
        let mut values = if transposed {
            call.budget.work(x.len(), columns)?;
            x.chunks_exact(depth)
                .flat_map(|row| weights.chunks_exact(depth).map(|column| dot(row, column)))
                .collect()
        } else {
            product(x, weights, depth, call.budget)?
        };
        values.iter_mut().for_each(|value| *value *= alpha);
        if let Some(bias) = call.optional(2).filter(|_| beta != 0.0) {
            require!(
                dims.broadcast(bias.dims)? == dims,
                "the shapes {dims:?} and {:?} are incompatible",
                bias.dims
            );
            let terms = bias.reals()?;
            values
                .iter_mut()
                .zip(bias.dims.stretch(dims))
                .for_each(|(value, offset)| *value += beta * terms[offset]);
        }
        Ok(Tensor::from_reals(a.common_element(b)?, dims, values))
    })
}

pub(super) fn batch_normalization(node: &mut Attributes) -> Result<Kernel> {
    node.ignore(&["momentum"]);
    node.only("training_mode", 0)?;
    node.only("spatial", 1)?;
    let epsilon = node.float("epsilon", 1e-5)?;
    kernel(move |call| {
        let x = call.input(0)?;
        let (_, channels, inner) = x.dims.around(x.dims.axis(1)?);
        let parameter = |index| {
            let values = call.input(index)?.reals()?;
            require!(
                values.len() == channels,
                "{} parameters do not match {channels} channels",
                values.len()
            );
            Ok(values)
        };
        let (scale, bias, mean, variance) = (parameter(1)?, parameter(2)?, parameter(3)?, parameter(4)?);
        let values = x.reals()?.iter().enumerate().map(|(offset, value)| {
            let channel = offset / inner % channels;
            (value - mean[channel]) / (variance[channel] + epsilon).sqrt() * scale[channel] + bias[channel]
        });
        Ok(Tensor::from_reals(x.element, x.dims, values.collect()))
    })
}

pub(super) fn layer_normalization(node: &mut Attributes) -> Result<Kernel> {
    node.only("stash_type", 1)?;
    let (axis, epsilon) = (node.integer("axis")?.unwrap_or(-1), node.float("epsilon", 1e-5)?);
    kernel(move |call| {
        let x = call.input(0)?;
        let (_, size, inner) = x.dims.around(x.dims.axis(axis)?);
        let mut values = x.reals()?.to_vec();
        for layer in values.chunks_exact_mut((size * inner).max(1)) {
            let count = layer.len() as f64;
            let mean = layer.iter().sum::<f64>() / count;
            let variance = layer.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / count;
            layer.iter_mut().for_each(|value| *value = (*value - mean) / (variance + epsilon).sqrt());
        }
        let normal = Tensor::from_reals(x.element, x.dims, values);
        let scaled = pairwise::combine(&normal, call.input(1)?, |a, b| a * b, i64::wrapping_mul)?;
        let Some(bias) = call.optional(2) else { return Ok(scaled) };
        pairwise::combine(&scaled, bias, |a, b| a + b, i64::wrapping_add)
    })
}

/// Drops nothing, as only training does.
pub(super) fn dropout(node: &mut Attributes) -> Result<Kernel> {
    node.ignore(&["ratio", "seed"]);
    kernel(|call| {
        if call.integers_or(2, &[0])? != [0] {
            let remedy = "call `model.eval()` before the export";
            return Err(Error::Unsupported { what: "training mode".into(), remedy });
        }
        call.input(0).cloned()
    })
}
