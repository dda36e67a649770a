//! The questions of rows, and the rows with the answers.

use super::record::Outcome;
use crate::expressions::{ModelCall, ModelTask};
use crate::formats::{Column, Format, Layout};
use crate::operators::Row;
use crate::types::Value;

/// How many rows are answered and committed together. Embeddings cost one request for all of them.
pub fn rows_at_once(calls: &[ModelCall]) -> usize {
    let is_embedding = |call: &ModelCall| call.task == ModelTask::Embed;
    if calls.iter().all(is_embedding) { super::apis::TEXTS_MAX } else { 16 }
}

/// A text for a model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) task: ModelTask,
    pub(super) model: String,
    /// Whether the statement has the name of the model. A name from a record never leads to a created model.
    pub(super) is_named: bool,
    pub(super) text: String,
    pub(super) offset: i64,
    /// The row and the column.
    place: (usize, usize),
}

impl Question {
    /// A text to embed that belongs to no row.
    pub(super) fn of_pull_query(model: &str, text: &str) -> Self {
        let (model, text) = (model.to_owned(), text.to_owned());
        Self { task: ModelTask::Embed, model, is_named: true, text, offset: -1, place: (0, 0) }
    }
}

/// Takes the questions out of rows, and leaves nulls in their place. Like other functions, these return null if an argument is null.
pub(super) fn take_questions(calls: &[ModelCall], rows: &mut [Row]) -> Vec<Question> {
    let mut questions = Vec::new();
    for (index, row) in rows.iter_mut().enumerate() {
        for call in calls {
            let Some(cell) = row.new.as_mut().and_then(|values| values.get_mut(call.column)) else {
                continue;
            };
            let Value::Struct(arguments) = std::mem::replace(cell, Value::Null) else { continue };
            let argument = |part: usize| arguments.get(part).and_then(Value::as_text).map(str::to_owned);
            let (Some(model), Some(text)) = (argument(0), argument(1)) else { continue };
            questions.push(Question {
                task: call.task.clone(),
                model,
                is_named: call.model.is_some(),
                text,
                offset: row.offset,
                place: (index, call.column),
            });
        }
    }
    questions
}

/// Fills in the answers. Returns each row with the error if an answer is missing.
pub(super) fn fill(
    mut rows: Vec<Row>,
    questions: &[Question],
    outcomes: Vec<Outcome>,
) -> Vec<(Row, Option<String>)> {
    let mut faults = vec![None; rows.len()];
    for (question, outcome) in questions.iter().zip(outcomes) {
        let (row, column) = question.place;
        match typed(&question.task, outcome) {
            Outcome::Answer(answer) => {
                if let Some(values) = &mut rows[row].new {
                    values[column] = answer;
                }
            }
            Outcome::Fault(why) => {
                faults[row] = Some(format!("the model {} returned no result: {why}", question.model));
            }
        }
    }
    rows.into_iter().zip(faults).collect()
}

/// Turns an answer in JSON into a value of the type that was asked for, or into a label.
fn typed(task: &ModelTask, outcome: Outcome) -> Outcome {
    if let (ModelTask::Classify(labels), Outcome::Answer(Value::Text(text))) = (task, &outcome) {
        return match super::apis::label_of(text, labels) {
            Some(label) => Outcome::Answer(Value::text(label)),
            None => Outcome::Fault("the response is not one of the labels".to_owned()),
        };
    }
    let (ModelTask::Extract(answer), Outcome::Answer(Value::Text(text))) = (task, &outcome) else {
        return outcome;
    };
    let layout = Layout::key(Format::Json, vec![Column::new("answer", answer.clone())]);
    match layout.decode(Some(text.as_bytes()), None) {
        Ok(Some(mut values)) if values.first().is_some_and(|value| !value.is_null()) => {
            Outcome::Answer(values.remove(0))
        }
        Ok(_) => Outcome::Fault("the response is null".to_owned()),
        Err(error) => Outcome::Fault(format!("the response does not match the result type: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operators::Key;
    use crate::types::SqlType;

    fn row(offset: i64, cells: Vec<Value>) -> Row {
        Row { key: Key::default(), old: None, new: Some(cells), time: 0, partition: 0, offset }
    }

    fn request(text: Value) -> Value {
        Value::Struct(vec![Value::text("small"), text])
    }

    #[test]
    fn questions_and_answers_of_rows() {
        let call = |column, task| ModelCall { column, task, model: Some("small".to_owned()) };
        let calls = [call(1, ModelTask::Complete), call(2, ModelTask::Embed)];
        let id = Value::Integer(1);
        let mut rows = vec![
            row(7, vec![id.clone(), request(Value::text("a")), request(Value::Null)]),
            row(8, vec![id.clone(), request(Value::text("b")), request(Value::text("c"))]),
            Row { new: None, ..row(9, Vec::new()) },
        ];
        let questions = take_questions(&calls, &mut rows);
        let asked: Vec<_> =
            questions.iter().map(|question| (question.text.as_str(), question.offset)).collect();
        assert_eq!(asked, [("a", 7), ("b", 8), ("c", 8)]);
        let outcomes = vec![
            Outcome::Answer(Value::text("A")),
            Outcome::Answer(Value::text("B")),
            Outcome::Fault("too long".to_owned()),
        ];
        let rows = fill(rows, &questions, outcomes);
        assert_eq!(rows[0], (row(7, vec![id.clone(), Value::text("A"), Value::Null]), None));
        let fault = Some("the model small returned no result: too long".to_owned());
        assert_eq!(rows[1], (row(8, vec![id, Value::text("B"), Value::Null]), fault));
        assert_eq!(rows[2].1, None);
    }

    #[test]
    fn answers_of_a_type() {
        let fields = vec![("TOTAL".to_owned(), SqlType::Double), ("CURRENCY".to_owned(), SqlType::Varchar)];
        let task = ModelTask::Extract(SqlType::Struct(fields));
        let answer = |text: &str| typed(&task, Outcome::Answer(Value::text(text)));
        let value = Value::Struct(vec![Value::Double(9.5), Value::Null]);
        assert_eq!(answer(r#"{"TOTAL": 9.5, "CURRENCY": null}"#), Outcome::Answer(value));
        for wrong in [r#"{"TOTAL": "much"}"#, "It costs 9.5.", "null", ""] {
            assert!(matches!(answer(wrong), Outcome::Fault(_)), "{wrong}");
        }
    }

    #[test]
    fn embeddings_take_more_rows_at_once() {
        let call = |task| ModelCall { column: 0, task, model: None };
        let (complete, embed) = (call(ModelTask::Complete), call(ModelTask::Embed));
        assert_eq!((rows_at_once(std::slice::from_ref(&embed)), rows_at_once(&[embed, complete])), (64, 16));
    }
}
