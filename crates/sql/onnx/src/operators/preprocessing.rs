//! The operators of `ai.onnx.ml` that prepare numbers.

use super::axes::{self, Reduction};
use super::{Kernel, elementwise, kernel, scores};
use crate::attributes::Attributes;
use crate::error::{Result, require};
use crate::tensor::{Data, Dims, Element, Tensor};

/// Repeats parameters over the values of `x`. There must be one for all columns, or one for each.
fn by_column<'a, T>(parameters: &'a [T], x: &Tensor) -> Result<impl Iterator<Item = &'a T> + use<'a, T>> {
    let (_, columns) = x.matrix()?;
    require!(
        [1, columns].contains(&parameters.len()),
        "{} parameters do not match {columns} features",
        parameters.len()
    );
    Ok(parameters.iter().cycle())
}

pub(super) fn scaler(node: &mut Attributes) -> Result<Kernel> {
    let (offsets, scales) = (node.floats("offset")?, node.floats("scale")?);
    kernel(move |call| {
        let x = call.input(0)?;
        let (values, parameters) = (x.numbers()?, by_column(&offsets, x)?.zip(by_column(&scales, x)?));
        let scaled = values
            .iter()
            .zip(parameters)
            .map(|(value, (offset, scale))| x.element.round(value - offset) * scale);
        Ok(Tensor::from_reals(Element::Float, x.dims, scaled.collect()))
    })
}

pub(super) fn imputer(node: &mut Attributes) -> Result<Kernel> {
    let (real, integer) =
        (node.float("replaced_value_float", 0.0)?, node.integer("replaced_value_int64")?.unwrap_or(0));
    let fills = node.list("imputed_value")?;
    kernel(move |call| {
        let x = call.input(0)?;
        if let Data::Integers(values) = &x.data {
            let pairs = values.iter().zip(by_column(fills.integers()?, x)?);
            let filled = pairs.map(|(&value, &fill)| if value == integer { fill } else { value });
            return Ok(Tensor::from_integers(x.element, x.dims, filled.collect()));
        }
        let pairs = x.reals()?.iter().zip(by_column(fills.reals()?, x)?);
        let filled = pairs.map(
            |(&value, &fill)| if value == real || value.is_nan() && real.is_nan() { fill } else { value },
        );
        Ok(Tensor::from_reals(x.element, x.dims, filled.collect()))
    })
}

pub(super) fn binarizer(node: &mut Attributes) -> Result<Kernel> {
    let threshold = node.float("threshold", 0.0)?;
    kernel(move |call| {
        let x = call.input(0)?;
        let values = x.reals()?;
        if values.iter().any(|value| value.is_nan()) && !call.budget.trial {
            return Err(crate::Error::Row(
                "the model's Binarizer got null or NaN; give a default with COALESCE".into(),
            ));
        }
        Ok(Tensor::from_reals(
            x.element,
            x.dims,
            values.iter().map(|&value| f64::from(value > threshold)).collect(),
        ))
    })
}

/// `MAX` divides by the largest value, not by the largest magnitude as scikit-learn does.
pub(super) fn normalizer(node: &mut Attributes) -> Result<Kernel> {
    let norm =
        node.choice("norm", &[("MAX", Reduction::Max), ("L1", Reduction::L1), ("L2", Reduction::L2)])?;
    kernel(move |call| {
        let x = call.input(0)?;
        let rows = scores::score(x, x.matrix()?.1, |row, normal| {
            normal.copy_from_slice(row);
            axes::divide_by(norm, normal);
        })?;
        Ok(Tensor { dims: x.dims, ..rows })
    })
}

/// `FeatureVectorizer`: joins the columns of its inputs, as floats.
pub(super) fn vectorizer(node: &mut Attributes) -> Result<Kernel> {
    let widths = node.integers("inputdimensions")?;
    kernel(move |call| {
        require!(widths.len() == call.inputs.len(), "`inputdimensions` do not match the inputs");
        let mut parts = Vec::new();
        for (x, &width) in call.all()?.into_iter().zip(&widths) {
            let (rows, columns) = x.matrix()?;
            require!(columns as i64 == width, "an input has {columns} columns instead of {width}");
            call.budget.store(x.dims.count())?;
            parts.push(Tensor {
                dims: Dims::new([rows, columns])?,
                ..elementwise::convert(x, Element::Float)?
            });
        }
        Tensor::concat(&parts.iter().collect::<Vec<_>>(), 1)
    })
}
