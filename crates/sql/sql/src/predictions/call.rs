//! `ML_PREDICT('model', feature, …)`

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Predictor;
use crate::expressions::{Compiled, Scope, compile};
use crate::functions::{Fault, vector_type};
use crate::parser::ast::Query;
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};
use crate::types::{SqlType, Value};

pub(crate) const PREDICT: &str = "ML_PREDICT";

/// The query with its model in place of the name in each call, and these models.
pub fn bind(predictors: &BTreeMap<String, Arc<Predictor>>, query: &Query) -> (Query, Vec<Arc<Predictor>>) {
    let (mut query, mut used) = (query.clone(), Vec::new());
    for expression in query.expressions_mut().filter(|expression| expression.calls(|name| name == PREDICT)) {
        *expression = bound(predictors, expression, &mut used);
    }
    (query, used)
}

fn bound(
    predictors: &BTreeMap<String, Arc<Predictor>>,
    expression: &Expr,
    used: &mut Vec<Arc<Predictor>>,
) -> Expr {
    expression.replaced(&mut |part| {
        let ExprKind::Call { name, arguments } = &part.kind else { return None };
        let (PREDICT, [first @ Expr { kind: ExprKind::Text(model), .. }, features @ ..]) =
            (name.as_str(), &arguments[..])
        else {
            return None;
        };
        let predictor = predictors.get(model).or_else(|| predictors.get(&model.to_uppercase()))?;
        if !used.contains(predictor) {
            used.push(Arc::clone(predictor));
        }
        let mut arguments = vec![Expr::new(ExprKind::Model(Arc::clone(predictor)), first.at())];
        arguments.extend(features.iter().map(|feature| bound(predictors, feature, used)));
        Some(Expr::new(ExprKind::Call { name: name.clone(), arguments }, part.at()))
    })
}

/// Compiles a call of a [bound](bind) query.
pub(crate) fn compile_call(arguments: &[Expr], scope: &Scope, at: usize) -> Result<Compiled> {
    let refused = |message: String| Err(StatementError::new(at, message));
    let (predictor, features) = match arguments.split_first() {
        Some((Expr { kind: ExprKind::Model(predictor), .. }, features)) => (Arc::clone(predictor), features),
        Some((Expr { kind: ExprKind::Text(name), .. }, _)) => {
            return refused(format!(
                "the query requires an ONNX model {name}: create it with CREATE MODEL {name} WITH (PROVIDER='onnx', MODEL='/models/{name}.onnx')"
            ));
        }
        _ => {
            return refused(format!(
                "{PREDICT} expects the name of a model in quotes, followed by its features"
            ));
        }
    };
    let file = predictor.file();
    let (name, signature, count) = (&predictor.name, &file.signature, file.signature.inputs.len());
    let mut compiled = features.iter().map(|feature| compile(feature, scope)).collect::<Result<Vec<_>>>()?;
    let is_vector = matches!(&compiled[..], [Compiled { sql_type: Some(SqlType::Array(item)), .. }] if item.is_number())
        && signature.inputs.iter().all(|(_, input)| *input == SqlType::Double);
    if is_vector {
        let vector = compiled.swap_remove(0).cast_to(&vector_type());
        return Ok(Compiled::new(signature.output.clone(), move |cells| match vector.eval(cells)? {
            Value::Array(numbers) if numbers.len() == count => predictor.predict(numbers).map_err(Fault),
            Value::Array(numbers) => Err(Fault(format!(
                "the model {} expects {count} numbers, not {}",
                predictor.name,
                numbers.len()
            ))),
            _ => Ok(Value::Null),
        }));
    }
    if compiled.len() != count {
        return refused(format!(
            "the model {name} expects {count} features, not {}: {}",
            compiled.len(),
            signature.input_names()
        ));
    }
    let mut row = Vec::new();
    for ((feature, written), (input, wanted)) in compiled.into_iter().zip(features).zip(&signature.inputs) {
        // Two columns of one type that have changed places would give wrong predictions, and no error.
        if let ExprKind::Column { name: column, .. } = &written.kind
            && !column.eq_ignore_ascii_case(input)
            && signature.inputs.iter().any(|(other, _)| column.eq_ignore_ascii_case(other))
        {
            let message = format!(
                "{written} is in the place of {input}: the model {name} expects {}",
                signature.input_names()
            );
            return Err(StatementError::new(written.at(), message));
        }
        row.push(fitted(feature, wanted).map_err(|given| {
            StatementError::new(
                written.at(),
                format!("the model {name} expects a {wanted} as {input}, but {written} is a {given}"),
            )
        })?);
    }
    Ok(Compiled::new(signature.output.clone(), move |cells| {
        let values = row.iter().map(|feature| feature.eval(cells)).collect::<std::result::Result<_, _>>()?;
        predictor.predict(values).map_err(Fault)
    }))
}

/// A feature with the type of its input, unless a cast would lose something. Truth values are the numbers 0 and 1.
fn fitted(feature: Compiled, wanted: &SqlType) -> std::result::Result<Compiled, SqlType> {
    match (feature.sql_type.clone(), wanted) {
        (Some(SqlType::Boolean), SqlType::Double | SqlType::Bigint) => {
            let number = Compiled::new(SqlType::Bigint, move |cells| match feature.eval(cells)? {
                Value::Boolean(truth) => Ok(Value::Bigint(truth.into())),
                other => Ok(other),
            });
            Ok(number.cast_to(wanted))
        }
        (None, _) | (Some(SqlType::Integer | SqlType::Numeric), SqlType::Bigint) => {
            Ok(feature.passed_as(wanted))
        }
        (Some(given), _) if given == *wanted || given.is_number() && *wanted == SqlType::Double => {
            Ok(feature.cast_to(wanted))
        }
        (Some(given), _) => Err(given),
    }
}
