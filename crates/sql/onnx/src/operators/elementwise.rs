//! Operators that map each value of one tensor: functions, activations and casts.

use std::f64::consts::{FRAC_1_SQRT_2, FRAC_2_PI, FRAC_2_SQRT_PI};

use super::{Kernel, kernel, pairwise};
use crate::attributes::Attributes;
use crate::error::{Error, Result, damaged};
use crate::tensor::{Data, Element, Tensor};

pub(super) fn real(function: impl Fn(f64) -> f64 + Send + Sync + 'static) -> Result<Kernel> {
    kernel(move |call| map(call.input(0)?, &function))
}

fn map(x: &Tensor, function: impl Fn(f64) -> f64) -> Result<Tensor> {
    Ok(Tensor::from_reals(x.element, x.dims, x.reals()?.iter().map(|&value| function(value)).collect()))
}

pub(super) fn signed(real: fn(f64) -> f64, integer: fn(i64) -> i64) -> Result<Kernel> {
    kernel(move |call| {
        let x = call.input(0)?;
        let Data::Integers(values) = &x.data else { return map(x, real) };
        Ok(Tensor::from_integers(x.element, x.dims, values.iter().map(|&value| integer(value)).collect()))
    })
}

pub(super) fn sign(x: f64) -> f64 {
    if x == 0.0 { 0.0 } else { x.signum() }
}

pub(super) fn softplus(x: f64) -> f64 {
    x.max(0.0) + (-x.abs()).exp().ln_1p()
}

/// By the series whose terms all have one sign, so that nothing cancels.
pub(super) fn erf(x: f64) -> f64 {
    if x.abs() > 6.0 {
        return x.signum();
    }
    let (mut term, mut sum, mut divisor) = (x, x, 1.0);
    while term.abs() > sum.abs() * f64::EPSILON {
        divisor += 2.0;
        term *= 2.0 * x * x / divisor;
        sum += term;
    }
    FRAC_2_SQRT_PI * (-x * x).exp() * sum
}

pub(super) fn elu(node: &mut Attributes) -> Result<Kernel> {
    let alpha = node.float("alpha", 1.0)?;
    real(move |x| if x < 0.0 { alpha * x.exp_m1() } else { x })
}

pub(super) fn selu(node: &mut Attributes) -> Result<Kernel> {
    let (alpha, gamma) = (node.float("alpha", 1.673_263_2)?, node.float("gamma", 1.050_701)?);
    real(move |x| gamma * if x < 0.0 { alpha * x.exp_m1() } else { x })
}

pub(super) fn gelu(node: &mut Attributes) -> Result<Kernel> {
    if node.choice("approximate", &[("none", false), ("tanh", true)])? {
        return real(|x| x / 2.0 * (1.0 + (FRAC_2_PI.sqrt() * (x + 0.044_715 * x * x * x)).tanh()));
    }
    real(|x| x / 2.0 * (1.0 + erf(x * FRAC_1_SQRT_2)))
}

pub(super) fn leaky_relu(node: &mut Attributes) -> Result<Kernel> {
    let alpha = node.float("alpha", 0.01)?;
    real(move |x| if x < 0.0 { alpha * x } else { x })
}

pub(super) fn hard_sigmoid(node: &mut Attributes) -> Result<Kernel> {
    let (alpha, beta) = (node.float("alpha", 0.2)?, node.float("beta", 0.5)?);
    real(move |x| (alpha * x + beta).clamp(0.0, 1.0))
}

/// The bounds are attributes before opset 11, and inputs since.
pub(super) fn clip(node: &mut Attributes) -> Result<Kernel> {
    if node.opset < 11 {
        let (low, high) = (node.float("min", f32::MIN)?, node.float("max", f32::MAX)?);
        return real(move |x| pairwise::min(pairwise::max(x, low), high));
    }
    kernel(|call| {
        let mut x = call.input(0)?.clone();
        if let Some(low) = call.optional(1) {
            x = pairwise::combine(&x, low, pairwise::max, i64::max)?;
        }
        if let Some(high) = call.optional(2) {
            x = pairwise::combine(&x, high, pairwise::min, i64::min)?;
        }
        Ok(x)
    })
}

fn test(holds: impl Fn(f64) -> bool + Send + Sync + 'static) -> Result<Kernel> {
    kernel(move |call| {
        let x = call.input(0)?;
        Ok(Tensor::from_integers(
            Element::Boolean,
            x.dims,
            x.reals()?.iter().map(|&value| holds(value).into()).collect(),
        ))
    })
}

pub(super) fn is_nan(_: &mut Attributes) -> Result<Kernel> {
    test(f64::is_nan)
}

pub(super) fn is_inf(node: &mut Attributes) -> Result<Kernel> {
    let (negative, positive) = (node.flag("detect_negative", true)?, node.flag("detect_positive", true)?);
    test(move |x| x.is_infinite() && if x < 0.0 { negative } else { positive })
}

pub(super) fn not(_: &mut Attributes) -> Result<Kernel> {
    kernel(|call| {
        let x = call.input(0)?;
        Ok(Tensor::from_integers(
            Element::Boolean,
            x.dims,
            x.integers()?.iter().map(|&value| (value == 0).into()).collect(),
        ))
    })
}

pub(super) fn cast(node: &mut Attributes) -> Result<Kernel> {
    // These concern floats of 8 bits only.
    node.ignore(&["saturate", "round_mode"]);
    let to =
        Element::from_code(node.integer("to")?.ok_or_else(|| damaged!("the attribute `to` is missing"))?)?;
    kernel(move |call| convert(call.input(0)?, to))
}

pub(super) fn convert(x: &Tensor, to: Element) -> Result<Tensor> {
    let dims = x.dims;
    Ok(match (&x.data, to) {
        _ if x.element == to => x.clone(),
        (Data::Reals(values), Element::Float | Element::Double) => {
            Tensor::from_reals(to, dims, values.clone())
        }
        (Data::Reals(values), Element::Boolean) => {
            Tensor::from_integers(to, dims, values.iter().map(|&value| (value != 0.0).into()).collect())
        }
        (Data::Reals(values), Element::Int32 | Element::Int64) => {
            Tensor::from_integers(to, dims, values.iter().map(|&value| truncate(value, to)).collect())
        }
        (Data::Integers(values), Element::Float | Element::Double) => {
            Tensor::from_reals(to, dims, values.iter().map(|&value| value as f64).collect())
        }
        (Data::Integers(values), Element::Text) => {
            Tensor::from_texts(dims, values.iter().map(|value| value.to_string().into()).collect())
        }
        (Data::Integers(values), _) => Tensor::from_integers(to, dims, values.clone()),
        (Data::Reals(_), Element::Text) => return Err(Error::unsupported("a cast of floats to text")),
        (Data::Texts(_), _) => return Err(Error::unsupported("a cast of text to numbers")),
    })
}

/// NaN and what is out of range become the least integer, as on x86. Rust would make NaN 0, which may be a category.
fn truncate(value: f64, to: Element) -> i64 {
    let least = if to == Element::Int32 { i32::MIN.into() } else { i64::MIN };
    if value.abs() < -(least as f64) { value as i64 } else { least }
}
