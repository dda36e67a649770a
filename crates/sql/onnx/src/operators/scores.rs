//! What classifiers and regressors do with their raw scores.

use super::{Kernel, layout};
use crate::attributes::Attributes;
use crate::error::Result;
use crate::tensor::{Dims, Element, Tensor};

/// The attribute `post_transform`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transform {
    None,
    Logistic,
    Softmax,
}

impl Transform {
    pub(super) fn read(node: &mut Attributes) -> Result<Self> {
        node.choice(
            "post_transform",
            &[("NONE", Self::None), ("LOGISTIC", Self::Logistic), ("SOFTMAX", Self::Softmax)],
        )
    }

    /// For operators with a single score. ONNX Runtime skips its transform, against the standard: neither is safe to follow.
    pub(super) fn refuse(node: &mut Attributes) -> Result<Self> {
        node.choice("post_transform", &[("NONE", Self::None)])
    }

    pub(super) fn apply(self, scores: &mut [f64]) {
        match self {
            Self::None => {}
            Self::Logistic => scores.iter_mut().for_each(|score| *score = logistic(*score)),
            Self::Softmax => softmax(scores),
        }
    }
}

pub(super) fn logistic(x: f64) -> f64 {
    1.0 / (1.0 + (-x).exp())
}

pub(super) fn log_sum_exp(values: &[f64]) -> f64 {
    let largest = values.iter().copied().filter(|value| value.is_finite()).reduce(f64::max).unwrap_or(0.0);
    values.iter().map(|value| (value - largest).exp()).sum::<f64>().ln() + largest
}

pub(super) fn softmax(values: &mut [f64]) {
    let largest = values.iter().copied().fold(f64::MIN, f64::max);
    values.iter_mut().for_each(|value| *value = (*value - largest).exp());
    let sum: f64 = values.iter().sum();
    values.iter_mut().for_each(|value| *value /= sum);
}

pub(super) fn log_softmax(values: &mut [f64]) {
    let total = log_sum_exp(values);
    values.iter_mut().for_each(|value| *value -= total);
}

/// The index of the first of the largest.
pub(super) fn winner<T: PartialOrd>(scores: &[T]) -> usize {
    (1..scores.len()).fold(0, |best, index| if scores[index] > scores[best] { index } else { best })
}

/// The two outputs of a classifier. `classify` fills the scores of a row and gives the index of its class.
pub(super) fn classify(
    x: &Tensor,
    classes: &Tensor,
    width: usize,
    classify: impl Fn(&[f64], &mut [f64]) -> usize,
) -> Result<Vec<Tensor>> {
    let mut winners = Vec::new();
    let scores = score(x, width, |row, scores| winners.push(classify(row, scores)))?;
    Ok(vec![classes.pick(Dims::new([winners.len()])?, winners.into_iter()), scores])
}

/// `width` floats for each row, at least one. `fill` gets them as zeros.
pub(super) fn score(x: &Tensor, width: usize, mut fill: impl FnMut(&[f64], &mut [f64])) -> Result<Tensor> {
    let (rows, columns) = x.matrix()?;
    let dims = Dims::new([rows, width])?;
    let mut scores = vec![0.0; dims.count()];
    x.numbers()?
        .chunks_exact(columns)
        .zip(scores.chunks_exact_mut(width))
        .for_each(|(row, scores)| fill(row, scores));
    Ok(Tensor::from_reals(Element::Float, dims, scores))
}

/// The graph keeps the labels, and the model joins them to the scores.
pub(super) fn zip_map(node: &mut Attributes) -> Result<Kernel> {
    node.classes()?;
    layout::identity(node)
}
