//! Columns that a model fills: `AI_COMPLETE`, `AI_CLASSIFY` and `AI_EMBEDDING`.

use ottla_sql_state::views::ModelFunction;

use super::compile::{Compiled, compile};
use super::scope::Scope;
use crate::parser::ast::{ColumnDefinition, ColumnRole};
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError, parse_columns};
use crate::types::{SqlType, Value};

const LABELS: &str = "ARRAY['refund', 'praise']";

/// What a model does with a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ModelTask {
    Complete,
    /// An answer of this type, a `STRUCT`.
    Extract(SqlType),
    /// One of these labels. They differ even without case.
    Classify(Vec<String>),
    Embed,
}

/// A column of requests to a model: each is a `STRUCT` of the model's name and a text, which the answer replaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModelCall {
    pub(crate) column: usize,
    pub task: ModelTask,
    /// The name of the model; `None` if it comes from the records.
    pub model: Option<String>,
}

impl ModelTask {
    /// The task of a function of PostgreSQL's dialect.
    pub(crate) fn of(function: &ModelFunction) -> Result<Self> {
        let text = |text: &String| Expr::new(ExprKind::Text(text.clone()), 0);
        match function {
            ModelFunction::Complete => Ok(Self::Complete),
            ModelFunction::Embed => Ok(Self::Embed),
            ModelFunction::Extract(result) => answer_type(&text(&respelled(result))).map(Self::Extract),
            ModelFunction::Classify(labels) => {
                labels_of(&Expr::new(ExprKind::Array(labels.iter().map(text).collect()), 0))
                    .map(Self::Classify)
            }
            ModelFunction::Predict => {
                Err(StatementError::new(0, "ml_predict requires a model with provider = 'onnx'"))
            }
        }
    }

    pub(crate) fn result_type(&self) -> SqlType {
        match self {
            Self::Complete | Self::Classify(_) => SqlType::Varchar,
            Self::Extract(answer) => answer.clone(),
            Self::Embed => SqlType::Array(Box::new(SqlType::Double)),
        }
    }
}

/// Replaces PostgreSQL's names in the text of a type. Each stands just before a comma or a bracket.
fn respelled(written: &str) -> String {
    const ENDS: [char; 3] = [',', '>', '('];
    const NAMES: [(&str, &str); 8] = [
        ("text", "VARCHAR"),
        ("bool", "BOOLEAN"),
        ("int4", "INT"),
        ("int8", "BIGINT"),
        ("float", "DOUBLE"),
        ("float8", "DOUBLE"),
        ("precision", ""),
        ("numeric", "DECIMAL"),
    ];

    let respell = |part: &str| {
        let (words, end) = part.split_at(part.trim_end_matches(ENDS).trim_end().len());
        let (start, last) = words.split_at(words.trim_end_matches(char::is_alphanumeric).len());
        [
            start,
            NAMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(last)).map_or(last, |(_, own)| own),
            end,
        ]
        .concat()
    };
    written.split_inclusive(ENDS).map(respell).collect()
}

/// The task of the function with this name; `None` if it calls no model.
pub(crate) fn model_task(name: &str) -> Option<ModelTask> {
    match name {
        "AI_COMPLETE" => Some(ModelTask::Complete),
        "AI_CLASSIFY" => Some(ModelTask::Classify(Vec::new())),
        "AI_EMBEDDING" => Some(ModelTask::Embed),
        _ => None,
    }
}

/// Compiles the call of a model function in this column to its request, whose type is that of the answer; `None` for other expressions.
pub(crate) fn model_request(
    expression: &Expr,
    scope: &Scope,
    column: usize,
) -> Result<Option<(Compiled, ModelCall)>> {
    let ExprKind::Call { name, arguments } = &expression.kind else { return Ok(None) };
    let Some(task) = model_task(name) else { return Ok(None) };
    let (model, text, task) = match (&arguments[..], task) {
        ([model, text, labels], ModelTask::Classify(_)) => {
            (model, text, ModelTask::Classify(labels_of(labels)?))
        }
        (_, ModelTask::Classify(_)) => {
            let message = format!("{name} expects the name of a model, a text, and labels such as {LABELS}");
            return Err(StatementError::new(expression.at(), message));
        }
        ([model, text], task) => (model, text, task),
        ([model, text, answer], ModelTask::Complete) => {
            (model, text, ModelTask::Extract(answer_type(answer)?))
        }
        _ => {
            let message = format!("{name} expects the name of a model and a text");
            return Err(StatementError::new(expression.at(), message));
        }
    };
    let name = if let ExprKind::Text(name) = &model.kind { Some(name.clone()) } else { None };
    let (model, text) =
        (compile(model, scope)?.cast_to(&SqlType::Varchar), compile(text, scope)?.cast_to(&SqlType::Varchar));
    let answer = task.result_type();
    let request =
        Compiled::new(answer, move |cells| Ok(Value::Struct(vec![model.eval(cells)?, text.eval(cells)?])));
    Ok(Some((request, ModelCall { column, task, model: name })))
}

/// The labels of `AI_CLASSIFY`. They become instructions, so records cannot choose them.
fn labels_of(argument: &Expr) -> Result<Vec<String>> {
    let wrong = |at: &Expr| {
        StatementError::new(
            at.at(),
            format!("the labels must be two or more string literals, such as {LABELS}"),
        )
    };
    let ExprKind::Array(items) = &argument.kind else { return Err(wrong(argument)) };
    let (mut labels, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
    for item in items {
        let ExprKind::Text(label) = &item.kind else { return Err(wrong(item)) };
        if label.trim().is_empty() || !seen.insert(label.trim().to_lowercase()) {
            let message =
                format!("the label '{label}' is empty or occurs twice; labels are case-insensitive");
            return Err(StatementError::new(item.at(), message));
        }
        labels.push(label.clone());
    }
    if labels.len() < 2 { Err(wrong(argument)) } else { Ok(labels) }
}

/// The type in `AI_COMPLETE('model', text, 'STRUCT<total DOUBLE, currency VARCHAR>')`.
fn answer_type(argument: &Expr) -> Result<SqlType> {
    let example = "'STRUCT<total DOUBLE, currency VARCHAR>'";
    let wrong = |message: String| StatementError::new(argument.at(), message);
    let ExprKind::Text(text) = &argument.kind else {
        return Err(wrong(format!("the result type must be a string literal such as {example}")));
    };
    let columns = parse_columns(&format!("answer {text}"));
    let columns = columns.map_err(|error| wrong(format!("invalid result type: {}", error.message)))?;
    match &columns[..] {
        [ColumnDefinition { sql_type: sql_type @ SqlType::Struct(_), role: ColumnRole::Value, .. }] => {
            match unfit_type(sql_type) {
                Some(unfit) => {
                    Err(wrong(format!("a model cannot return {unfit}: use another type, such as VARCHAR")))
                }
                None => Ok(sql_type.clone()),
            }
        }
        _ => Err(wrong(format!("the result type must be a STRUCT such as {example}"))),
    }
}

/// The first part of a type that models cannot answer with.
fn unfit_type(sql_type: &SqlType) -> Option<&SqlType> {
    match sql_type {
        SqlType::Boolean
        | SqlType::Integer
        | SqlType::Bigint
        | SqlType::Double
        | SqlType::Decimal { .. }
        | SqlType::Numeric
        | SqlType::Varchar => None,
        SqlType::Array(item) => unfit_type(item),
        SqlType::Struct(fields) if !fields.is_empty() => {
            fields.iter().find_map(|(_, field)| unfit_type(field))
        }
        other => Some(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::parse_expression;

    #[test]
    fn labels_are_distinct_constants() {
        let labels = |text: &str| labels_of(&parse_expression(text).unwrap());
        assert_eq!(labels("ARRAY['a', 'B']"), Ok(vec!["a".to_owned(), "B".to_owned()]));
        for (wrong, remedy) in [
            ("tags", "string literals"),
            ("ARRAY['a']", "two or more"),
            ("ARRAY['a', tag]", "string literals"),
            ("ARRAY['a', 'A']", "'A' is empty or occurs twice"),
            ("ARRAY['a', ' ']", "is empty"),
        ] {
            let error = labels(wrong).unwrap_err().message;
            assert!(error.contains(remedy), "{wrong}: {error}");
        }
    }

    #[test]
    fn types_of_answers() {
        let answer = |text: &str| answer_type(&parse_expression(text).unwrap());
        let fields = vec![("TOTAL".to_owned(), SqlType::Double), ("tax".to_owned(), SqlType::Bigint)];
        assert_eq!(answer("'STRUCT<total DOUBLE, `tax` BIGINT>'"), Ok(SqlType::Struct(fields)));
        for (wrong, remedy) in [
            ("total", "must be a string literal such as"),
            ("'DOUBLE'", "must be a STRUCT"),
            ("'STRUCT<a INT>, b INT'", "must be a STRUCT"),
            ("'STRUCT<a'", "expected"),
            ("'STRUCT<a ARRAY<DATE>>'", "cannot return DATE"),
            ("'STRUCT<a invoice>'", "cannot return `INVOICE`"),
        ] {
            let error = answer(wrong).unwrap_err().message;
            assert!(error.contains(remedy), "{wrong}: {error}");
        }
    }
}
