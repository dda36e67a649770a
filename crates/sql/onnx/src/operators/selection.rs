//! Operators that select values by their indexes.

use super::{Kernel, kernel};
use crate::attributes::Attributes;
use crate::error::{Error, Result, damaged, require};
use crate::tensor::{Dims, Tensor, position};

/// An index may come from the row, as the number of a category does.
fn out_of_range(index: i64, size: usize) -> Error {
    Error::Row(format!(
        "the model looks up index {index} among {size} values; give it only values that it was trained with, or export it again"
    ))
}

fn positions(indexes: &Tensor, size: usize) -> Result<Vec<usize>> {
    indexes
        .integers()?
        .iter()
        .map(|&index| position(index, size).ok_or_else(|| out_of_range(index, size)))
        .collect()
}

fn select(x: &Tensor, axis: usize, positions: &[usize], dims: Dims) -> Tensor {
    let (outer, size, inner) = x.dims.around(axis);
    let starts =
        (0..outer).flat_map(|block| positions.iter().map(move |position| (block * size + position) * inner));
    x.pick(dims, starts.flat_map(|start| start..start + inner))
}

pub(super) fn gather(node: &mut Attributes) -> Result<Kernel> {
    let axis = node.integer("axis")?.unwrap_or(0);
    kernel(move |call| {
        let (x, indexes) = (call.input(0)?, call.input(1)?);
        let axis = x.dims.axis(axis)?;
        Ok(select(x, axis, &positions(indexes, x.dims[axis])?, x.dims.replace(axis, &indexes.dims)?))
    })
}

/// `ArrayFeatureExtractor`: selects along the last axis, and makes a row of a vector.
pub(super) fn extract(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let (x, indexes) = (call.input(0)?, call.input(1)?);
        let (axis, count) = (x.dims.axis(-1)?, indexes.dims.count());
        if let Some(&index) = indexes.integers()?.iter().find(|&&index| index < 0) {
            return Err(out_of_range(index, x.dims[axis]));
        }
        let dims = if axis == 0 { Dims::new([1, count])? } else { x.dims.replace(axis, &[count])? };
        Ok(select(x, axis, &positions(indexes, x.dims[axis])?, dims))
    })
}

pub(super) fn gather_elements(node: &mut Attributes) -> Result<Kernel> {
    let axis = node.integer("axis")?.unwrap_or(0);
    kernel(move |call| {
        let (x, indexes) = (call.input(0)?, call.input(1)?);
        let (axis, dims) = (x.dims.axis(axis)?, indexes.dims);
        let fits = dims.len() == x.dims.len()
            && (0..dims.len()).all(|other| other == axis || dims[other] <= x.dims[other]);
        require!(fits, "the shapes {:?} and {dims:?} are incompatible", x.dims);
        let mut strides = x.dims.strides();
        let stride = std::mem::take(&mut strides[axis]) as usize;
        let offsets = dims.walk(0, strides).zip(positions(indexes, x.dims[axis])?);
        Ok(x.pick(dims, offsets.map(|(start, position)| start + position * stride)))
    })
}

pub(super) fn slice(node: &mut Attributes) -> Result<Kernel> {
    let listed = [node.integers("starts")?, node.integers("ends")?, node.integers("axes")?];
    kernel(move |call| {
        let x = call.input(0)?;
        let (starts, ends) = (call.integers_or(1, &listed[0])?, call.integers_or(2, &listed[1])?);
        let (axes, steps) = (call.integers_or(3, &listed[2])?, call.integers_or(4, &[])?);
        let fits = |list: &[i64]| list.is_empty() || list.len() == starts.len();
        let even = starts.len() == ends.len() && fits(axes) && fits(steps);
        require!(
            even && (1..=x.dims.len()).contains(&starts.len()),
            "starts, ends, axes and steps do not match"
        );
        let mut result = None;
        for (index, (&start, &end)) in starts.iter().zip(ends).enumerate() {
            let x: &Tensor = result.as_ref().unwrap_or(x);
            let axis = x.dims.axis(axes.get(index).copied().unwrap_or(index as i64))?;
            let positions = range(start, end, steps.get(index).copied().unwrap_or(1), x.dims[axis] as i64)?;
            result = Some(select(x, axis, &positions, x.dims.replace(axis, &[positions.len()])?));
        }
        Ok(result.unwrap_or_else(|| x.clone()))
    })
}

/// The positions of Python's `[start:end:step]`.
fn range(start: i64, end: i64, step: i64, size: i64) -> Result<Vec<usize>> {
    require!(step != 0, "a step is 0");
    let (start, end) = (if start < 0 { start + size } else { start }, if end < 0 { end + size } else { end });
    let stride = step.unsigned_abs() as usize;
    if step > 0 {
        return Ok((start.clamp(0, size) as usize..end.clamp(0, size) as usize).step_by(stride).collect());
    }
    let (low, high) = (end.clamp(-1, size - 1) + 1, start.max(0).min(size - 1) + 1);
    Ok((low as usize..high as usize).rev().step_by(stride).collect())
}

pub(super) fn split(node: &mut Attributes) -> Result<Kernel> {
    let (axis, listed, parts) = (node.integer("axis")?.unwrap_or(0), node.integers("split")?, node.outputs);
    node.only("num_outputs", parts as i64)?;
    Ok(Box::new(move |call| {
        let (x, lengths) = (call.input(0)?, call.integers_or(1, &listed)?);
        let axis = x.dims.axis(axis)?;
        let size = x.dims[axis];
        require!(
            lengths.is_empty() || lengths.len() == parts,
            "{} lengths do not match {parts} outputs",
            lengths.len()
        );
        call.budget.store(parts * size_of::<Tensor>() / 8)?;
        call.budget.work(parts, x.dims.replace(axis, &[])?.extent())?;
        let (mut start, mut outputs) = (0, Vec::new());
        for part in 0..parts {
            let length = lengths
                .get(part)
                .map_or_else(|| size.div_ceil(parts).min(size - start), |&length| length as usize);
            require!(length <= size - start, "the parts are longer than {size}");
            let positions: Vec<_> = (start..start + length).collect();
            outputs.push(select(x, axis, &positions, x.dims.replace(axis, &[length])?));
            start += length;
        }
        if start == size { Ok(outputs) } else { Err(damaged!("the parts are shorter than {size}")) }
    }))
}
