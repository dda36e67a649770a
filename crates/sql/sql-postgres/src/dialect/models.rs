//! `ai_complete`, `ai_classify`, `ai_embedding` and `ml_predict`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNode;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast;
use ottla_sql_state::views::{ModelFunction, ModelSignature, ModelUse};

use super::names::{bare, column_name};
use super::query::SortKey;
use super::scope::Capture;
use super::{Binder, Need, plans};
use crate::cells::{Cell, Cells};
use crate::error::{QueryError, Result, code};
use crate::functions::Typed;
use crate::functions::call::{strict, with_nulls};
use crate::functions::types::{item_of, list_of, shown};
use crate::models::{ModelCall, has_call};
use crate::subplan::Subplan;
use crate::times::Zone;
use crate::views::json::{read_type, write_cell};

/// The arguments of each function.
pub(crate) fn usage_of(function: &str) -> Option<&'static str> {
    Some(match function {
        "ai_complete" => "'model', text[, 'STRUCT<name TYPE, …>']",
        "ai_classify" => "'model', text, ARRAY['label', …]",
        "ai_embedding" => "'model', text",
        "ml_predict" => "'model', feature, …",
        _ => return None,
    })
}

fn json_of(features: &Cell<'_>) -> Result<Cell<'static>> {
    let mut json = String::new();
    write_cell(&mut json, features, &Zone::default());
    Ok(Cell::Text(json.into()))
}

/// Takes the calls out of a select list that a limit follows, unless the order needs one. Returns the list for the rows that remain, or none.
pub(super) fn defer_calls(plan: LogicalPlan, order: &[SortKey]) -> Result<(LogicalPlan, Vec<Expr>)> {
    let LogicalPlan::Projection(list) = &plan else { return Ok((plan, Vec::new())) };
    if !list.expr.iter().any(has_call) {
        return Ok((plan, Vec::new()));
    }

    let mut early = Vec::new();
    let mut late = Vec::new();
    for (expr, column) in list.expr.iter().zip(list.schema.columns()) {
        if has_call(expr) && order.iter().all(|key| !key.value.expr.column_refs().contains(&column)) {
            late.push(expr.clone());
        } else {
            early.extend((!list.input.schema().has_column(&column)).then(|| expr.clone()));
            late.push(Expr::Column(column));
        }
    }
    Ok((plans::extend((*list.input).clone(), early)?, late))
}

impl Binder<'_> {
    /// Refuses a correlated subquery that would send rows to a model although the conditions on the outer row exclude them.
    ///
    /// A query reads the subquery's own rows before it knows an outer row. A view also computes the subquery for all outer rows.
    pub(super) fn check_correlated_calls(&self, subquery: &LogicalPlan, capture: &Capture) -> Result<()> {
        let sends_too_much = |part: &Expr| {
            (ModelCall::of(part).is_some() || Subplan::of(part).is_some() && has_call(part))
                && (self.context.is_view || part.any_column_refs())
        };
        let has_such_call = |node: &LogicalPlan| {
            Ok(node.expressions().iter().any(|expr| plans::contains(expr, &sends_too_much)))
        };
        if capture.values.is_empty() || !subquery.exists(has_such_call)? {
            return Ok(());
        }

        Err(QueryError::new(
            code::UNSUPPORTED,
            "a model in this correlated subquery would also be called for the rows that the outer \
             conditions exclude; call the model outside the subquery, or write a join",
        ))
    }

    pub(super) fn model_call(&mut self, name: &str, written: &[&ast::Expr]) -> Result<Typed> {
        let wrong = || {
            QueryError::new(
                code::NO_FUNCTION,
                format!(
                    "write {name}({}); the arguments in quotes must be literals",
                    usage_of(name).unwrap_or_default()
                ),
            )
        };
        let text = |value: &Typed| value.literal_text().map(str::to_owned).ok_or_else(wrong);
        let arguments = self.exprs(written.iter().copied())?;
        let function = match (name, &arguments[..]) {
            ("ai_complete", [_, _]) => ModelFunction::Complete,
            ("ai_complete", [_, _, result]) => ModelFunction::Extract(text(result)?),
            ("ai_classify", [_, _, labels]) => {
                let labels = self.context.cast(labels.clone(), &list_of(DataType::Utf8))?;
                let labels = Cells::new(&labels.literal().ok_or_else(wrong)?.to_array()?)?;
                ModelFunction::Classify(
                    labels.get(0).items().iter().map(|label| label.str().to_owned()).collect(),
                )
            }
            ("ai_embedding", [_, _]) => ModelFunction::Embed,
            ("ml_predict", [_, _, ..]) => ModelFunction::Predict,
            _ => return Err(wrong()),
        };

        let usage = ModelUse { model: text(&arguments[0])?, function };
        let Some(call) = self.known.models.iter().find(|call| call.model.usage == usage) else {
            return self.needs(Need::Model(usage));
        };
        let input = match usage.function {
            ModelFunction::Predict => self.features(&call.model, &written[1..], &arguments[1..])?,
            _ => self.context.cast(arguments[1].clone(), &DataType::Utf8)?,
        };
        let value = call.apply(input.expr.clone());

        // A search needs its vector before it is planned.
        let is_early = usage.function == ModelFunction::Embed && !self.context.is_view && !self.is_described;
        let Some(key) = input.literal_text().filter(|_| is_early).map(|text| format!("{usage:?} {text}"))
        else {
            return Ok(value);
        };
        match self.known.values.get(&key) {
            Some(vector) => Ok(Typed { mark: value.mark, ..Typed::constant(vector.clone()) }),
            None => self.needs(Need::Value(
                key,
                plans::project(plans::unit(), vec![value.expr.alias("value")])?.into(),
            )),
        }
    }

    /// The JSON array of the features.
    fn features(&self, model: &ModelSignature, written: &[&ast::Expr], values: &[Typed]) -> Result<Typed> {
        let wrong = |problem: String| {
            let names = Vec::from_iter(model.features.iter().take(40).map(|(name, _)| &**name)).join(", ");
            QueryError::new(
                code::TYPES,
                format!("{problem}; the model {} expects {names}", model.usage.model),
            )
        };
        if let [vector] = values
            && (item_of(&vector.data_type).is_some() || vector.data_type == crate::cells::JSONB)
        {
            return Ok(strict(
                "feature_vector",
                vec![self.context.vector(vector.clone())?],
                DataType::Utf8,
                |a| json_of(&a[0]),
            ));
        }
        if values.len() != model.features.len() {
            return Err(wrong(format!(
                "got {} features, but expected {}",
                values.len(),
                model.features.len()
            )));
        }

        let mut features = Vec::new();
        for ((written, value), (name, wanted)) in written.iter().zip(values).zip(&model.features) {
            // Two swapped columns of one type would give wrong predictions, and no error.
            if matches!(bare(written), ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_))
                && let Some((column, _)) = column_name(written)
                && !column.eq_ignore_ascii_case(name)
                && model.features.iter().any(|(other, _)| column.eq_ignore_ascii_case(other))
            {
                return Err(wrong(format!("{written} is in the place of {name}")));
            }

            let wanted = read_type(wanted, self.context).ok_or_else(|| QueryError::unsupported(wanted))?;
            let value = match (&value.data_type, &wanted) {
                (DataType::Boolean, DataType::Float64 | DataType::Int64) => {
                    self.context.cast(value.clone(), &DataType::Int32)?
                }
                (given, DataType::Float64) if given.is_numeric() => value.clone(),
                (given, DataType::Int64) if given.is_integer() => value.clone(),
                (given, _) if *given == wanted || value.is_untyped() => value.clone(),
                (given, _) => {
                    return Err(wrong(format!(
                        "{written} has the type {}, and needs a cast to {}",
                        shown(given),
                        shown(&wanted)
                    )));
                }
            };
            features.push(self.context.cast(value, &wanted)?);
        }
        Ok(with_nulls("features", features, DataType::Utf8, |a| json_of(&Cell::List(a.to_vec()))))
    }
}
