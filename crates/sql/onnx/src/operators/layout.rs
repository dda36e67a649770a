//! Operators that make tensors or arrange their values.

use std::iter::repeat_n;

use super::{Kernel, kernel};
use crate::attributes::Attributes;
use crate::budget::limit;
use crate::error::{Result, damaged, require};
use crate::tensor::{Dims, Element, MAX_RANK, Tensor};

pub(super) fn identity(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| call.input(0).cloned())
}

pub(super) fn constant(node: &mut Attributes) -> Result<Kernel> {
    let value = if let Some(tensor) = node.tensor("value")? {
        tensor
    } else if let Some(value) = node.integer("value_int")? {
        Tensor::from_integers(Element::Int64, Dims::default(), vec![value])
    } else if let Some(value) = node.optional_float("value_float")? {
        Tensor::from_reals(Element::Float, Dims::default(), vec![value])
    } else {
        node.list("value").map_err(|error| node.finish().err().unwrap_or(error))?
    };
    kernel(move |_| Ok(value.clone()))
}

pub(super) fn constant_of_shape(node: &mut Attributes) -> Result<Kernel> {
    let value = node
        .tensor("value")?
        .unwrap_or_else(|| Tensor::from_reals(Element::Float, Dims::default(), vec![0.0]));
    require!(value.dims.count() == 1, "expected exactly one value");
    kernel(move |call| {
        let dims = Dims::signed(call.input(0)?.integers()?)?;
        Ok(value.pick(dims, repeat_n(0, dims.count())))
    })
}

pub(super) fn shape(node: &mut Attributes) -> Result<Kernel> {
    let (start, end) = (node.integer("start")?.unwrap_or(0), node.integer("end")?.unwrap_or(i64::MAX));
    kernel(move |call| {
        let dims = call.input(0)?.dims;
        let rank = dims.len() as i64;
        let bound = |axis: i64| if axis < 0 { axis + rank } else { axis }.clamp(0, rank) as usize;
        let sizes: Vec<_> = (bound(start)..bound(end)).map(|axis| dims[axis] as i64).collect();
        Ok(Tensor::from_integers(Element::Int64, Dims::new([sizes.len()])?, sizes))
    })
}

/// A size of 0 copies the input's, and one of -1 takes what is left.
pub(super) fn reshape(node: &mut Attributes) -> Result<Kernel> {
    let zero_is_empty = node.flag("allowzero", false)?;
    kernel(move |call| {
        let (x, wanted) = (call.input(0)?, call.input(1)?.integers()?);
        let known = Dims::new(wanted.iter().enumerate().map(|(axis, &size)| match size {
            -1 => 1,
            0 if !zero_is_empty => x.dims.get(axis).copied().unwrap_or(0),
            _ => size as usize,
        }))?;
        match wanted.iter().position(|&size| size == -1) {
            Some(open) => x.reshaped(known.replace(open, &[x.dims.count() / known.count().max(1)])?),
            None => x.reshaped(known),
        }
    })
}

pub(super) fn flatten(node: &mut Attributes) -> Result<Kernel> {
    let axis = node.integer("axis")?.unwrap_or(1);
    kernel(move |call| {
        let x = call.input(0)?;
        let axis = if axis == x.dims.len() as i64 { x.dims.len() } else { x.dims.axis(axis)? };
        x.reshaped(Dims::new([x.dims[..axis].iter().product(), x.dims[axis..].iter().product()])?)
    })
}

pub(super) fn squeeze(node: &mut Attributes) -> Result<Kernel> {
    let listed = node.integers("axes")?;
    kernel(move |call| {
        let (x, axes) = (call.input(0)?, call.integers_or(1, &listed)?);
        let mut dropped: Vec<_> = x.dims.iter().map(|&size| axes.is_empty() && size == 1).collect();
        for &axis in axes {
            dropped[x.dims.axis(axis)?] = true;
        }
        x.reshaped(Dims::new(
            x.dims.iter().zip(dropped).filter(|(_, dropped)| !dropped).map(|(&size, _)| size),
        )?)
    })
}

pub(super) fn unsqueeze(node: &mut Attributes) -> Result<Kernel> {
    let listed = node.integers("axes")?;
    kernel(move |call| {
        let (x, axes) = (call.input(0)?, call.integers_or(1, &listed)?);
        let ones = Dims::new(repeat_n(1, x.dims.len() + axes.len()))?;
        let mut added = [false; MAX_RANK];
        for &axis in axes {
            require!(
                !std::mem::replace(&mut added[ones.axis(axis)?], true),
                "axis {axis} is specified twice"
            );
        }
        let mut sizes = x.dims.iter().copied();
        x.reshaped(Dims::new(
            (0..ones.len()).filter_map(|axis| if added[axis] { Some(1) } else { sizes.next() }),
        )?)
    })
}

pub(super) fn transpose(node: &mut Attributes) -> Result<Kernel> {
    let listed: Vec<_> = node.integers("perm")?.into_iter().map(|axis| axis as usize).collect();
    limit(listed.len(), MAX_RANK, "axes of a tensor")?;
    kernel(move |call| {
        let x = call.input(0)?;
        if listed.is_empty() {
            permute(x, &(0..x.dims.len()).rev().collect::<Vec<_>>())
        } else {
            permute(x, &listed)
        }
    })
}

pub(super) fn permute(x: &Tensor, order: &[usize]) -> Result<Tensor> {
    let complete = order.len() == x.dims.len() && (0..order.len()).all(|axis| order.contains(&axis));
    require!(complete, "{order:?} is not a permutation of the axes of {:?}", x.dims);
    let dims = Dims::new(order.iter().map(|&axis| x.dims[axis]))?;
    let old = x.dims.strides();
    let strides = std::array::from_fn(|axis| order.get(axis).map_or(0, |&axis| old[axis]));
    Ok(x.pick(dims, dims.walk(0, strides)))
}

pub(super) fn expand(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let x = call.input(0)?;
        let dims = x.dims.broadcast(Dims::signed(call.input(1)?.integers()?)?)?;
        Ok(x.pick(dims, x.dims.stretch(dims)))
    })
}

pub(super) fn concat(node: &mut Attributes) -> Result<Kernel> {
    let axis = node.integer("axis")?.ok_or_else(|| damaged!("the attribute `axis` is missing"))?;
    kernel(move |call| Tensor::concat(&call.all()?, axis))
}
