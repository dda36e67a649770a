//! Operators that work along axes: reductions, ranks, sums and normalizations.

use std::cmp::Ordering;

use super::{Kernel, elementwise, kernel, pairwise, scores};
use crate::attributes::Attributes;
use crate::error::{Error, Result, damaged, require};
use crate::tensor::{Data, Dims, Element, MAX_RANK, Tensor};

#[derive(Clone, Copy)]
pub(super) enum Reduction {
    Sum,
    Mean,
    Prod,
    Max,
    Min,
    SumSquare,
    L1,
    L2,
    LogSumExp,
}

impl Reduction {
    pub(super) fn reals(self, values: &[f64]) -> f64 {
        let each = values.iter().copied();
        match self {
            Self::Sum => each.sum(),
            Self::Mean => each.sum::<f64>() / values.len() as f64,
            Self::Prod => each.product(),
            Self::Max => each.fold(f64::NEG_INFINITY, pairwise::max),
            Self::Min => each.fold(f64::INFINITY, pairwise::min),
            Self::SumSquare => each.map(|value| value * value).sum(),
            Self::L1 => each.map(f64::abs).sum(),
            Self::L2 => Self::SumSquare.reals(values).sqrt(),
            Self::LogSumExp => scores::log_sum_exp(values),
        }
    }

    fn integers(self, values: &[i64]) -> Option<i64> {
        let each = values.iter().copied();
        match self {
            Self::Sum => Some(each.fold(0, i64::wrapping_add)),
            Self::Prod => Some(each.fold(1, i64::wrapping_mul)),
            Self::Max => each.max(),
            Self::Min => each.min(),
            Self::Mean | Self::SumSquare | Self::L1 | Self::L2 | Self::LogSumExp => None,
        }
    }
}

pub(super) fn reduce(node: &mut Attributes, reduction: Reduction) -> Result<Kernel> {
    let (listed, keep) = (node.integers("axes")?, node.flag("keepdims", true)?);
    let none_by_default = node.flag("noop_with_empty_axes", false)?;
    kernel(move |call| {
        let x = call.input(0)?;
        let axes = call.integers_or(1, &listed)?;
        let mut reduced = [axes.is_empty() && !none_by_default; MAX_RANK];
        for &axis in axes {
            reduced[x.dims.axis(axis)?] = true;
        }
        let all = 0..x.dims.len();
        let dims = Dims::new(
            all.clone().filter_map(|axis| if reduced[axis] { keep.then_some(1) } else { Some(x.dims[axis]) }),
        )?;
        // With the reduced axes last, the values of each result lie side by side.
        let mut order: Vec<_> = all.collect();
        order.sort_by_key(|&axis| reduced[axis]);
        let moved = super::layout::permute(x, &order)?;
        let size = x.dims.count().checked_div(dims.count()).unwrap_or(0);
        let groups = (0..dims.count()).map(|group| group * size..(group + 1) * size);
        if let Data::Integers(values) = &moved.data {
            let results: Option<_> = groups.map(|group| reduction.integers(&values[group])).collect();
            return Ok(Tensor::from_integers(x.element, dims, results.ok_or_else(|| x.wrong_type())?));
        }
        let values = moved.reals()?;
        Ok(Tensor::from_reals(x.element, dims, groups.map(|group| reduction.reals(&values[group])).collect()))
    })
}

/// The offset of the first value of each line along an axis. The values of a line are `inner` apart.
fn lines((outer, size, inner): (usize, usize, usize)) -> impl Iterator<Item = usize> {
    (0..outer).flat_map(move |block| (0..inner).map(move |within| block * size * inner + within))
}

fn order(x: &Tensor, first: usize, second: usize) -> Option<Ordering> {
    match &x.data {
        Data::Reals(values) => values[first].partial_cmp(&values[second]),
        Data::Integers(values) => Some(values[first].cmp(&values[second])),
        Data::Texts(_) => None,
    }
}

/// `ArgMax` and `ArgMin`.
pub(super) fn best(node: &mut Attributes, better: Ordering) -> Result<Kernel> {
    let (axis, keep) = (node.integer("axis")?.unwrap_or(0), node.flag("keepdims", true)?);
    let last = node.flag("select_last_index", false)?;
    kernel(move |call| {
        let x = call.input(0)?;
        let axis = x.dims.axis(axis)?;
        let around @ (_, size, inner) = x.dims.around(axis);
        require!(size > 0 && x.element != Element::Text, "there are no numbers to compare");
        let best = lines(around).map(|start| {
            let wins = |index, best| {
                order(x, start + index * inner, start + best * inner)
                    .is_some_and(|order| order == better || last && order.is_eq())
            };
            (1..size).fold(0, |best, index| if wins(index, best) { index } else { best }) as i64
        });
        Ok(Tensor::from_integers(
            Element::Int64,
            x.dims.replace(axis, if keep { &[1] } else { &[] })?,
            best.collect(),
        ))
    })
}

/// `TopK`. Of equal values the first wins.
pub(super) fn top(node: &mut Attributes) -> Result<Kernel> {
    node.ignore(&["sorted"]);
    let (axis, largest) = (node.integer("axis")?.unwrap_or(-1), node.flag("largest", true)?);
    let listed: Vec<_> = node.integer("k")?.into_iter().collect();
    Ok(Box::new(move |call| {
        let x = call.input(0)?;
        let axis = x.dims.axis(axis)?;
        let around @ (_, size, inner) = x.dims.around(axis);
        let count = match call.integers_or(1, &listed)? {
            &[count] if (0..=size as i64).contains(&count) && x.element != Element::Text => count as usize,
            _ => return Err(damaged!("`k` is out of range for {size} numbers")),
        };
        call.budget.work(x.dims.count(), size.max(1).ilog2() as usize)?;
        let dims = x.dims.replace(axis, &[count])?;
        let mut offsets = vec![0; dims.count()];
        for (start, target) in lines(around).zip(lines(dims.around(axis))) {
            let mut line: Vec<_> = (0..size).map(|index| start + index * inner).collect();
            // Sorting needs a total order, so NaN counts as the largest.
            let nan = |offset| order(x, offset, offset).is_none();
            let ascending = |a, b| order(x, a, b).unwrap_or_else(|| nan(a).cmp(&nan(b)));
            line.sort_by(|&a, &b| if largest { ascending(b, a) } else { ascending(a, b) });
            for (rank, &offset) in line[..count].iter().enumerate() {
                offsets[target + rank * inner] = offset;
            }
        }
        let indexes = offsets.iter().map(|offset| (offset / inner % size) as i64).collect();
        Ok(vec![x.pick(dims, offsets.into_iter()), Tensor::from_integers(Element::Int64, dims, indexes)])
    }))
}

/// Changes each line along an axis.
fn along(x: &Tensor, around: (usize, usize, usize), change: impl Fn(&mut [f64])) -> Result<Tensor> {
    let (_, size, inner) = around;
    let mut values = x.reals()?.to_vec();
    let mut line = Vec::with_capacity(size);
    for start in lines(around) {
        line.clear();
        line.extend((0..size).map(|index| values[start + index * inner]));
        change(&mut line);
        line.iter().enumerate().for_each(|(index, &value)| values[start + index * inner] = value);
    }
    Ok(Tensor::from_reals(x.element, x.dims, values))
}

/// Before opset 13, all axes from the given one on count as one.
pub(super) fn softmax(node: &mut Attributes, change: fn(&mut [f64])) -> Result<Kernel> {
    let old = node.opset < 13;
    let axis = node.integer("axis")?.unwrap_or(if old { 1 } else { -1 });
    kernel(move |call| {
        let x = call.input(0)?;
        let (outer, size, inner) = x.dims.around(x.dims.axis(axis)?);
        along(x, if old { (outer, size * inner, 1) } else { (outer, size, inner) }, change)
    })
}

pub(super) fn normalize(node: &mut Attributes) -> Result<Kernel> {
    let axis = node.integer("axis")?.unwrap_or(-1);
    let norm = match node.integer("p")?.unwrap_or(2) {
        1 => Reduction::L1,
        2 => Reduction::L2,
        other => return Err(Error::unsupported(format!("`p` = {other}"))),
    };
    kernel(move |call| {
        let x = call.input(0)?;
        along(x, x.dims.around(x.dims.axis(axis)?), |line| divide_by(norm, line))
    })
}

/// Values whose norm is 0 stay as they are.
pub(super) fn divide_by(norm: Reduction, values: &mut [f64]) {
    let norm = norm.reals(values);
    if norm != 0.0 {
        values.iter_mut().for_each(|value| *value /= norm);
    }
}

pub(super) fn cumulative_sum(node: &mut Attributes) -> Result<Kernel> {
    node.only("exclusive", 0)?;
    node.only("reverse", 0)?;
    kernel(|call| {
        let x = call.input(0)?;
        let &[axis] = call.input(1)?.integers()? else {
            return Err(damaged!("expected exactly one axis"));
        };
        let precision = if x.element == Element::Float { Element::Float } else { Element::Double };
        let sums = along(&elementwise::convert(x, precision)?, x.dims.around(x.dims.axis(axis)?), |line| {
            (1..line.len()).for_each(|index| line[index] = precision.round(line[index] + line[index - 1]));
        })?;
        elementwise::convert(&sums, x.element)
    })
}
