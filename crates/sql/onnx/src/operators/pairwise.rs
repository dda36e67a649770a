//! Operators that combine the values of several tensors, which stretch to one shape.

use std::cmp::Ordering;

use super::{Kernel, elementwise, kernel};
use crate::attributes::Attributes;
use crate::error::{Error, Result};
use crate::tensor::{Data, Dims, Element, Tensor};

fn zip<T, U>(
    first: (&[T], Dims),
    second: (&[T], Dims),
    dims: Dims,
    function: impl Fn(&T, &T) -> U,
) -> Vec<U> {
    if first.1 == second.1 {
        return first.0.iter().zip(second.0).map(|(a, b)| function(a, b)).collect();
    }
    first
        .1
        .stretch(dims)
        .zip(second.1.stretch(dims))
        .map(|(a, b)| function(&first.0[a], &second.0[b]))
        .collect()
}

pub(super) fn combine(
    a: &Tensor,
    b: &Tensor,
    real: impl Fn(f64, f64) -> f64,
    integer: fn(i64, i64) -> i64,
) -> Result<Tensor> {
    let (element, dims) = (a.common_element(b)?, a.dims.broadcast(b.dims)?);
    if let (Data::Integers(first), Data::Integers(second)) = (&a.data, &b.data) {
        let values = zip((first, a.dims), (second, b.dims), dims, |&a, &b| integer(a, b));
        return Ok(Tensor::from_integers(element, dims, values));
    }
    Ok(Tensor::from_reals(
        element,
        dims,
        zip((a.reals()?, a.dims), (b.reals()?, b.dims), dims, |&a, &b| real(a, b)),
    ))
}

/// Folds any number of inputs.
pub(super) fn arithmetic(real: fn(f64, f64) -> f64, integer: fn(i64, i64) -> i64) -> Result<Kernel> {
    kernel(move |call| {
        let first = call.input(0)?;
        let mut result = None;
        for index in 1..call.inputs.len() {
            let next = combine(result.as_ref().unwrap_or(first), call.input(index)?, real, integer)?;
            call.budget.work(1, next.dims.extent())?;
            result = Some(next);
        }
        Ok(result.unwrap_or_else(|| first.clone()))
    })
}

/// Unlike `f64::max`, this keeps NaN.
pub(super) fn max(a: f64, b: f64) -> f64 {
    if a.is_nan() || a > b { a } else { b }
}

pub(super) fn min(a: f64, b: f64) -> f64 {
    if a.is_nan() || a < b { a } else { b }
}

pub(super) fn divide(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let divisor = call.input(1)?;
        if matches!(&divisor.data, Data::Integers(values) if values.contains(&0)) && !call.budget.trial {
            return Err(Error::Row(
                "the model divides an integer by zero for this row; filter such rows out".into(),
            ));
        }
        combine(call.input(0)?, divisor, |a, b| a / b, |a, b| a.checked_div(b).unwrap_or(0))
    })
}

/// Base and exponent may differ in type. The result has the base's.
pub(super) fn power(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let base = call.input(0)?;
        let double = |tensor| elementwise::convert(tensor, Element::Double);
        elementwise::convert(
            &combine(&double(base)?, &double(call.input(1)?)?, f64::powf, |a, _| a)?,
            base.element,
        )
    })
}

pub(super) fn prelu(_: &mut Attributes) -> Result<Kernel> {
    arithmetic(
        |x, slope| if x < 0.0 { x * slope } else { x },
        |x, slope| if x < 0 { x.wrapping_mul(slope) } else { x },
    )
}

pub(super) fn logic(function: fn(i64, i64) -> i64) -> Result<Kernel> {
    kernel(move |call| match call.input(0)? {
        a if a.element == Element::Boolean => combine(a, call.input(1)?, |a, _| a, function),
        a => Err(a.wrong_type()),
    })
}

/// No comparison holds for NaN.
pub(super) fn compare(holds: fn(Ordering) -> bool) -> Result<Kernel> {
    kernel(move |call| {
        let (a, b) = (call.input(0)?, call.input(1)?);
        let dims = a.dims.broadcast(b.dims)?;
        let truth = |order: Option<Ordering>| i64::from(order.is_some_and(holds));
        let values = match (&a.data, &b.data) {
            (Data::Reals(x), Data::Reals(y)) => {
                zip((x, a.dims), (y, b.dims), dims, |x, y| truth(x.partial_cmp(y)))
            }
            (Data::Integers(x), Data::Integers(y)) => {
                zip((x, a.dims), (y, b.dims), dims, |x, y| truth(x.partial_cmp(y)))
            }
            (Data::Texts(x), Data::Texts(y)) => {
                call.budget.work(dims.count(), x.iter().map(|text| text.len()).max().unwrap_or(0))?;
                zip((x, a.dims), (y, b.dims), dims, |x, y| truth(x.partial_cmp(y)))
            }
            _ => return Err(b.wrong_type()),
        };
        Ok(Tensor::from_integers(Element::Boolean, dims, values))
    })
}

pub(super) fn choose(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let (condition, yes, no) = (call.input(0)?, call.input(1)?, call.input(2)?);
        let dims = condition.dims.broadcast(yes.dims)?.broadcast(no.dims)?;
        let flat = |tensor: &Tensor| tensor.reshaped(Dims::new([tensor.dims.count()])?);
        let both = Tensor::concat(&[&flat(yes)?, &flat(no)?], 0)?;
        let (truths, second) = (condition.integers()?, yes.dims.count());
        let offsets = condition.dims.stretch(dims).zip(yes.dims.stretch(dims).zip(no.dims.stretch(dims)));
        Ok(both
            .pick(dims, offsets.map(|(truth, (yes, no))| if truths[truth] != 0 { yes } else { second + no })))
    })
}
