//! `SVMClassifier` and `SVMRegressor`, in the layout of libsvm.

use std::ops::Range;

use super::layers::dot;
use super::scores::{self, Transform};
use super::{Call, Kernel, kernel};
use crate::attributes::Attributes;
use crate::error::{Error, Result, damaged, require};
use crate::tensor::Tensor;

/// The most rounds in which the probabilities of pairs become those of classes.
const COUPLING_ROUNDS: usize = 100;

#[derive(Clone, Copy)]
enum Function {
    Linear,
    Polynomial,
    Radial,
    Sigmoid,
}

/// The support vectors and the kernel function that compares a row with them.
struct Vectors {
    values: Vec<f64>,
    columns: usize,
    function: Function,
    /// `gamma`, `coef0` and `degree`.
    parameters: [f64; 3],
}

impl Vectors {
    fn read(node: &mut Attributes, count: usize) -> Result<Self> {
        if count == 0 {
            return Err(Error::unsupported("a model without support vectors"));
        }
        let functions = [
            ("LINEAR", Function::Linear),
            ("POLY", Function::Polynomial),
            ("RBF", Function::Radial),
            ("SIGMOID", Function::Sigmoid),
        ];
        let function = node.choice("kernel_type", &functions)?;
        let parameters = match node.floats("kernel_params")?[..] {
            [] => [0.0; 3],
            [gamma, offset, degree] => [gamma, offset, degree],
            _ => return Err(damaged!("`kernel_params` does not have three values")),
        };
        let values = node.floats("support_vectors")?;
        require!(
            !values.is_empty() && values.len().is_multiple_of(count),
            "the number of support vectors is not {count}"
        );
        Ok(Self { columns: values.len() / count, values, function, parameters })
    }

    /// Pays for the comparisons and for `steps` more in each row.
    fn input<'a>(&self, call: &mut Call<'a>, steps: usize) -> Result<&'a Tensor> {
        let x = call.input(0)?;
        let (rows, columns) = x.matrix()?;
        require!(
            columns == self.columns,
            "{columns} features do not match support vectors of length {}",
            self.columns
        );
        call.budget.work(rows, self.values.len() + steps)?;
        Ok(x)
    }

    fn compare(&self, row: &[f64]) -> Vec<f64> {
        let [gamma, offset, degree] = self.parameters;
        let similarity = |vector: &[f64]| match self.function {
            Function::Linear => dot(row, vector),
            Function::Polynomial => (gamma * dot(row, vector) + offset).powf(degree),
            Function::Radial => {
                (-gamma * row.iter().zip(vector).map(|(a, b)| (a - b) * (a - b)).sum::<f64>()).exp()
            }
            Function::Sigmoid => (gamma * dot(row, vector) + offset).tanh(),
        };
        self.values.chunks_exact(self.columns).map(similarity).collect()
    }
}

pub(super) fn regressor(node: &mut Attributes) -> Result<Kernel> {
    Transform::refuse(node)?;
    let count = node.integer("n_supports")?.unwrap_or(0) as usize;
    let (vectors, one_class) = (Vectors::read(node, count)?, node.flag("one_class", false)?);
    let (coefficients, rho) = (node.floats("coefficients")?, node.floats("rho")?);
    require!(
        coefficients.len() == count && rho.len() == 1,
        "the coefficients do not match {count} support vectors"
    );
    kernel(move |call| {
        scores::score(vectors.input(call, count)?, 1, |row, scores| {
            let score = dot(&vectors.compare(row), &coefficients) + rho[0];
            scores[0] = match (one_class, score > 0.0) {
                (false, _) => score,
                (true, true) => 1.0,
                (true, false) => -1.0,
            };
        })
    })
}

/// Each pair of classes votes. The scores are probabilities if the model has them, else the decisions of the pairs.
pub(super) fn classifier(node: &mut Attributes) -> Result<Kernel> {
    Transform::refuse(node)?;
    let (classes, coefficients, rho) = (node.classes()?, node.floats("coefficients")?, node.floats("rho")?);
    let (slopes, offsets) = (node.floats("prob_a")?, node.floats("prob_b")?);
    let (mut ranges, mut total) = (Vec::<Range<usize>>::new(), 0);
    for count in node.integers("vectors_per_class")? {
        require!((0..=coefficients.len() as i64).contains(&count), "a class has {count} support vectors");
        ranges.push(total..total + count as usize);
        total += count as usize;
    }
    let vectors = Vectors::read(node, total)?;
    let count = classes.dims.count();
    let fits = count > 1 && ranges.len() == count && coefficients.len() == (count - 1).saturating_mul(total);
    require!(fits && rho.len() == count * (count - 1) / 2, "the coefficients do not match {count} classes");
    require!(
        slopes.len() == offsets.len() && [0, rho.len()].contains(&slopes.len()),
        "`prob_a` or `prob_b` has the wrong length"
    );
    let width = if slopes.is_empty() { rho.len().max(2) } else { count };
    let steps = coefficients.len() + rho.len() + slopes.len() * 4 * COUPLING_ROUNDS;
    Ok(Box::new(move |call| {
        scores::classify(vectors.input(call, steps)?, &classes, width, |row, scores| {
            let similarities = vectors.compare(row);
            let part = |class: usize, line: usize| {
                dot(
                    &similarities[ranges[class].clone()],
                    &coefficients[line * total..][ranges[class].clone()],
                )
            };
            let (mut votes, mut decisions) = (vec![0; count], Vec::new());
            for ((first, second), rho) in pairs(count).zip(&rho) {
                let decision = part(first, second - 1) + part(second, first) + rho;
                votes[if decision > 0.0 { first } else { second }] += 1;
                decisions.push(decision);
            }
            if !slopes.is_empty() {
                let lines = decisions.iter().zip(slopes.iter().zip(&offsets));
                couple(
                    lines.map(|(decision, (slope, offset))| scores::logistic(-(decision * slope + offset))),
                    scores,
                );
            } else if let [decision] = decisions[..] {
                scores.copy_from_slice(&[-decision, decision]);
            } else {
                scores.copy_from_slice(&decisions);
            }
            scores::winner(&votes)
        })
    }))
}

fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |first| (first + 1..count).map(move |second| (first, second)))
}

/// Finds the probabilities of classes from the chance of the first of each pair: method 2 of Wu, Lin and Weng, "Probability
/// estimates for multi-class classification by pairwise coupling". It stops as early as libsvm, whose results it must match.
fn couple(chances: impl Iterator<Item = f64>, probabilities: &mut [f64]) {
    let count = probabilities.len();
    let mut matrix = vec![vec![0.0; count]; count];
    for ((first, second), chance) in pairs(count).zip(chances) {
        let wins = chance.clamp(1e-7, 1.0 - 1e-7);
        let loses = 1.0 - wins;
        matrix[first][first] += loses * loses;
        matrix[second][second] += wins * wins;
        matrix[first][second] = -wins * loses;
        matrix[second][first] = -wins * loses;
    }
    probabilities.fill(1.0 / count as f64);
    for _ in 0..COUPLING_ROUNDS {
        let mut gradient: Vec<_> = matrix.iter().map(|line| dot(line, probabilities)).collect();
        let mean = dot(&gradient, probabilities);
        if gradient.iter().all(|slope| (slope - mean).abs() < 0.005 / count as f64) {
            break;
        }
        for (class, line) in matrix.iter().enumerate() {
            let change = (dot(&gradient, probabilities) - gradient[class]) / line[class];
            probabilities[class] += change;
            probabilities.iter_mut().for_each(|probability| *probability /= 1.0 + change);
            gradient
                .iter_mut()
                .zip(line)
                .for_each(|(slope, entry)| *slope = (*slope + change * entry) / (1.0 + change));
        }
    }
}
