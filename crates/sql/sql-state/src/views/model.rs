//! Calls of models in PostgreSQL's dialect. Queries and circuits make the requests, and the SQL server answers them.

use serde_json::{Value, json};

/// The JSON of a result, or why the model has none for this input.
pub type Answer = Result<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ModelFunction {
    Complete,
    /// A completion of the type with this text.
    Extract(String),
    Classify(Vec<String>),
    Embed,
    /// Its input is the JSON array of the features.
    Predict,
}

/// A function with its constant arguments.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ModelUse {
    /// The name as the query has it.
    pub model: String,
    pub function: ModelFunction,
}

/// What the planner must know of a use. Types have the form of a [`Shape`](super::Shape).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModelSignature {
    pub usage: ModelUse,
    /// The name in the catalog and in ACLs.
    pub name: String,
    pub features: Vec<(String, Value)>,
    pub result: Value,
    /// For embeddings, a text that is equal exactly if their vectors can be compared.
    pub space: Option<String>,
}

/// The inputs for which an operator waits.
#[derive(Debug)]
pub struct ModelRequest {
    pub node: usize,
    pub signature: ModelSignature,
    pub inputs: Vec<String>,
}

impl ModelFunction {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Complete | Self::Extract(_) => "ai_complete",
            Self::Classify(_) => "ai_classify",
            Self::Embed => "ai_embedding",
            Self::Predict => "ml_predict",
        }
    }

    /// Whether it calls a language model, which is slow and may cost money.
    pub const fn is_expensive(&self) -> bool {
        !matches!(self, Self::Predict)
    }

    /// The most inputs of one request.
    pub const fn batch_size(&self) -> usize {
        match self {
            Self::Predict => 1024,
            Self::Embed => 64,
            _ => 16,
        }
    }
}

impl ModelUse {
    pub fn to_json(&self) -> Value {
        let option = match &self.function {
            ModelFunction::Extract(result) => json!(result),
            ModelFunction::Classify(labels) => json!(labels),
            _ => Value::Null,
        };
        json!({ "model": self.model, "function": self.function.name(), "option": option })
    }

    pub fn from_json(json: &Value) -> Option<Self> {
        let function = match (json["function"].as_str()?, json["option"].clone()) {
            ("ai_complete", Value::Null) => ModelFunction::Complete,
            ("ai_complete", Value::String(result)) => ModelFunction::Extract(result),
            ("ai_classify", labels) => ModelFunction::Classify(serde_json::from_value(labels).ok()?),
            ("ai_embedding", _) => ModelFunction::Embed,
            ("ml_predict", _) => ModelFunction::Predict,
            _ => return None,
        };
        Some(Self { model: json["model"].as_str()?.to_owned(), function })
    }
}

impl ModelSignature {
    pub fn to_json(&self) -> Value {
        json!({ "use": self.usage.to_json(), "name": self.name, "features": self.features, "result": self.result, "space": self.space })
    }

    pub fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            usage: ModelUse::from_json(&json["use"])?,
            name: json["name"].as_str()?.to_owned(),
            features: serde_json::from_value(json["features"].clone()).ok()?,
            result: json["result"].clone(),
            space: json["space"].as_str().map(str::to_owned),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::ModelFunction::{Classify, Complete, Embed, Extract, Predict};
    use super::*;

    #[test]
    fn each_use_is_read_as_written() {
        for function in
            [Complete, Extract("STRUCT<a INT>".into()), Classify(vec!["a".into()]), Embed, Predict]
        {
            let usage = ModelUse { model: "m".into(), function };
            assert_eq!(ModelUse::from_json(&usage.to_json()), Some(usage));
        }
    }
}
