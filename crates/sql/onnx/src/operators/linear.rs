//! `LinearClassifier` and `LinearRegressor`.

use super::layers::dot;
use super::scores::{self, Transform};
use super::{Call, Kernel, kernel};
use crate::attributes::Attributes;
use crate::error::{Result, require};
use crate::tensor::{Element, Tensor};

struct Linear {
    /// A row of `columns` for each score.
    coefficients: Vec<f64>,
    columns: usize,
    intercepts: Vec<f64>,
}

impl Linear {
    fn new(coefficients: Vec<f64>, mut intercepts: Vec<f64>, scores: usize) -> Result<Self> {
        let fits = !coefficients.is_empty() && coefficients.len().is_multiple_of(scores);
        require!(
            fits && [0, scores].contains(&intercepts.len()),
            "the coefficients do not match {scores} scores"
        );
        intercepts.resize(scores, 0.0);
        Ok(Self { columns: coefficients.len() / scores, coefficients, intercepts })
    }

    fn input<'a>(&self, call: &mut Call<'a>) -> Result<&'a Tensor> {
        let x = call.input(0)?;
        let (rows, columns) = x.matrix()?;
        require!(columns == self.columns, "{columns} features do not match {} coefficients", self.columns);
        call.budget.work(rows, self.coefficients.len())?;
        Ok(x)
    }

    fn fill(&self, row: &[f64], scores: &mut [f64]) {
        let lines = self.coefficients.chunks_exact(self.columns).zip(&self.intercepts);
        for (score, (coefficients, intercept)) in scores.iter_mut().zip(lines) {
            *score = Element::Float.round(dot(row, coefficients) + intercept);
        }
    }
}

pub(super) fn classifier(node: &mut Attributes) -> Result<Kernel> {
    node.ignore(&["multi_class"]);
    let (classes, intercepts) = (node.classes()?, node.floats("intercepts")?);
    let (width, count) = (classes.dims.count(), intercepts.len());
    require!(
        width > 1 && (count == width || (count, width) == (1, 2)),
        "{count} intercepts do not match {width} classes"
    );
    let transform = if count == 1 { Transform::refuse(node)? } else { Transform::read(node)? };
    let linear = Linear::new(node.floats("coefficients")?, intercepts, count)?;
    Ok(Box::new(move |call| {
        scores::classify(linear.input(call)?, &classes, width, |row, scores| {
            linear.fill(row, scores);
            if count == 1 {
                (scores[0], scores[1]) = (1.0 - scores[0], scores[0]);
                return usize::from(scores[1] > 0.0);
            }
            let winner = scores::winner(scores);
            transform.apply(scores);
            winner
        })
    }))
}

pub(super) fn regressor(node: &mut Attributes) -> Result<Kernel> {
    let targets = node.integer("targets")?.unwrap_or(1) as usize;
    let transform = if targets == 1 { Transform::refuse(node)? } else { Transform::read(node)? };
    let linear = Linear::new(node.floats("coefficients")?, node.floats("intercepts")?, targets)?;
    kernel(move |call| {
        scores::score(linear.input(call)?, targets, |row, scores| {
            linear.fill(row, scores);
            transform.apply(scores);
        })
    })
}
