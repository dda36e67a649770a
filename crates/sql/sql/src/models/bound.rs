//! Answers the calls of PostgreSQL's dialect, whose types and values travel as JSON.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_sql_state::views::{Answer, ModelFunction, ModelSignature, ModelUse};
use serde_json::{Value as Json, json};

use super::{Asker, Models, Recent, Unanswered};
use crate::expressions::{ModelCall, ModelTask};
use crate::operators::Row;
use crate::plan::Catalogue;
use crate::predictions::{Predictor, load_all};
use crate::types::{SqlType, Value};

/// After this time, a missing file is looked for again.
const RETRY: Duration = Duration::from_secs(5);

/// A use with its model.
#[derive(Debug)]
pub struct BoundModel {
    pub signature: ModelSignature,
    target: Target,
}

#[derive(Debug)]
enum Target {
    Language(ModelCall),
    Onnx(Arc<Predictor>),
}

impl BoundModel {
    /// The name in the catalog for that in a query, also if there is no such model.
    pub fn name_of(catalogue: &Catalogue, written: &str) -> String {
        if catalogue.has_model(written) { written.to_owned() } else { written.to_uppercase() }
    }

    pub fn new(catalogue: &Catalogue, usage: &ModelUse) -> Result<Self, String> {
        let name = Self::name_of(catalogue, &usage.model);
        let mut signature = ModelSignature {
            usage: usage.clone(),
            name: name.clone(),
            features: Vec::new(),
            result: Json::Null,
            space: None,
        };

        let target = match (catalogue.models.get(&name), catalogue.predictors.get(&name)) {
            (Some(definition), _) => {
                let task = ModelTask::of(&usage.function).map_err(|error| error.message)?;
                super::apis::check(definition, &task)?;
                signature.result = type_json(&task.result_type());
                signature.space = (task == ModelTask::Embed).then(|| definition.vector_space());
                Target::Language(ModelCall { column: 0, task, model: Some(name) })
            }
            (_, Some(predictor)) if usage.function == ModelFunction::Predict => {
                let file = predictor.file();
                signature.features.extend(
                    file.signature.inputs.iter().map(|(name, input)| (name.clone(), type_json(input))),
                );
                signature.result = type_json(&file.signature.output);
                Target::Onnx(Arc::clone(predictor))
            }
            (_, Some(_)) => {
                return Err(format!("{} is an ONNX model, which only ml_predict can call", usage.model));
            }
            _ => {
                return Err(format!(
                    "model \"{}\" does not exist; use CREATE MODEL to add it, or SHOW MODELS to list the models",
                    usage.model
                ));
            }
        };
        Ok(Self { signature, target })
    }

    /// Why the model gets no requests at the moment.
    pub fn obstacle(&self, models: &Models) -> Option<String> {
        let Target::Language(call) = &self.target else { return None };
        models.obstacle(std::slice::from_ref(call))
    }

    /// Returns an answer for each input.
    pub async fn answer(
        &self,
        models: &Arc<Models>,
        asker: &Arc<Asker>,
        recent: &Arc<Recent>,
        inputs: &[String],
    ) -> Result<Vec<Answer>, Unanswered> {
        let call = match &self.target {
            Target::Language(call) => call,
            Target::Onnx(predictor) => {
                let predicted = predict(Arc::clone(predictor), inputs.to_vec()).await;
                return predicted
                    .map_err(|why| Unanswered::new(&predictor.name, why, Instant::now() + RETRY));
            }
        };

        let row = |text| {
            let request = Value::Struct(vec![Value::text(&self.signature.name), Value::text(text)]);
            Row {
                key: Default::default(),
                old: None,
                new: Some(vec![request]),
                time: 0,
                partition: asker.partition,
                offset: -1,
            }
        };
        let rows = models
            .answer(asker, recent, std::slice::from_ref(call), inputs.iter().map(row).collect())
            .await?;

        let result = call.task.result_type();
        let answer = |(row, fault): (Row, Option<String>)| {
            let value = row.new.and_then(|mut values| values.pop()).unwrap_or(Value::Null);
            fault.map_or_else(|| Ok(value_json(&value, &result).to_string()), Err)
        };
        Ok(rows.into_iter().map(answer).collect())
    }
}

async fn predict(predictor: Arc<Predictor>, inputs: Vec<String>) -> Result<Vec<Answer>, String> {
    load_all(std::slice::from_ref(&predictor)).await?;

    let file = predictor.file();
    let answer = move |input: String| {
        let row = features(&input, &file.signature.inputs)?;
        predictor.predict(row).map(|value| value_json(&value, &file.signature.output).to_string())
    };
    tokio::task::spawn_blocking(move || inputs.into_iter().map(answer).collect())
        .await
        .map_err(|error| error.to_string())
}

fn features(input: &str, wanted: &[(String, SqlType)]) -> Result<Vec<Value>, String> {
    let given: Vec<Json> = serde_json::from_str(input).map_err(|error| error.to_string())?;
    if given.len() != wanted.len() {
        return Err(format!("the model expects {} features, not {}", wanted.len(), given.len()));
    }

    let feature = |(json, (name, sql_type)): (&Json, &(String, SqlType))| {
        let value = match sql_type {
            _ if json.is_null() => Some(Value::Null),
            // JSON has NaN and the infinities as strings.
            SqlType::Double => json.as_f64().or_else(|| json.as_str()?.parse().ok()).map(Value::Double),
            SqlType::Bigint => json.as_i64().map(Value::Bigint),
            SqlType::Boolean => json.as_bool().map(Value::Boolean),
            _ => json.as_str().map(Value::text),
        };
        value.ok_or_else(|| format!("the feature {name} must be a {sql_type}"))
    };
    given.iter().zip(wanted).map(feature).collect()
}

fn type_json(sql_type: &SqlType) -> Json {
    match sql_type {
        SqlType::Boolean => "bool".into(),
        SqlType::Integer => "int4".into(),
        SqlType::Bigint => "int8".into(),
        SqlType::Double => "float8".into(),
        SqlType::Numeric => "numeric".into(),
        SqlType::Decimal { precision, scale } => json!({ "numeric": [precision, scale] }),
        SqlType::Varchar => "text".into(),
        SqlType::Array(item) => json!({ "array": type_json(item) }),
        SqlType::Struct(fields) => {
            let fields: Json =
                fields.iter().map(|(name, field)| json!([name.to_lowercase(), type_json(field)])).collect();
            json!({ "record": fields })
        }
        _ => "jsonb".into(),
    }
}

fn value_json(value: &Value, sql_type: &SqlType) -> Json {
    match (value, sql_type) {
        (Value::Boolean(truth), _) => json!(truth),
        (Value::Text(text), _) => text.replace('\0', "").into(),
        (Value::Double(number), _) => json!(number),
        (Value::Decimal(number), _) => serde_json::from_str(&number.to_string()).unwrap_or_default(),
        (Value::Array(items), SqlType::Array(item)) => {
            items.iter().map(|value| value_json(value, item)).collect()
        }
        (Value::Map(entries), SqlType::Map(_, item)) => entries
            .iter()
            .map(|(key, value)| (key.as_text().unwrap_or_default(), value_json(value, item)))
            .collect(),
        (Value::Struct(values), SqlType::Struct(fields)) => fields
            .iter()
            .zip(values)
            .map(|((name, field), value)| (name.to_lowercase(), value_json(value, field)))
            .collect(),
        _ => value.as_whole().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_answer_has_fields_in_lower_case() {
        let result = ModelTask::of(&ModelFunction::Extract(
            "STRUCT<total double precision, items ARRAY<TEXT>>".into(),
        ))
        .unwrap()
        .result_type();
        let value = Value::Struct(vec![Value::Null, Value::Array(vec![Value::text("tea")])]);

        assert_eq!(
            type_json(&result),
            json!({ "record": [["total", "float8"], ["items", { "array": "text" }]] })
        );
        assert_eq!(value_json(&value, &result), json!({ "total": null, "items": ["tea"] }));
    }

    #[test]
    fn features_must_fit_the_model() {
        let wanted = [("amount".to_owned(), SqlType::Double), ("hour".to_owned(), SqlType::Bigint)];

        assert_eq!(features("[3, null]", &wanted), Ok(vec![Value::Double(3.0), Value::Null]));
        assert_eq!(features("[3]", &wanted).unwrap_err(), "the model expects 2 features, not 1");
        assert!(features("[3, 0.5]", &wanted).unwrap_err().contains("hour"));
    }
}
