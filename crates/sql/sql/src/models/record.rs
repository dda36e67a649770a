//! The records of the audit topic: each question with its answer, and what it cost.

use ottla_wire::Uuid;
use serde_json::{Value as Json, json};
use sha2::{Digest as _, Sha256};

use super::apis::Request;
use super::definition::{Audit, Definition};
use crate::types::Value;

/// The row that asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asker {
    /// `ksql.service.id`
    pub service: String,
    pub query: String,
    /// The topic of the row; `None` if the query reads several.
    pub topic: Option<String>,
    /// The id of that topic. An erasure must not apply the offsets of a later topic with the same name to the call.
    pub topic_id: Option<Uuid>,
    /// It is -1 for a query whose user waits.
    pub partition: i32,
    /// Whether the audit topic gets only hashes, since an erasure could not tell whose record a text comes from.
    pub hides_texts: bool,
}

/// The final answer to a question.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    Answer(Value),
    /// Why the text cannot be answered. Its row becomes a dead letter.
    Fault(String),
}

/// A question with its answer.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Call {
    /// The offset of the row.
    pub(crate) offset: i64,
    pub(crate) question: String,
    /// Of the question and all settings that affect the answer.
    pub(crate) hash: String,
    pub(crate) outcome: Outcome,
    pub(crate) tokens: u64,
    pub(crate) milliseconds: u64,
}

/// Identifies a question together with all settings that affect its answer: it is the hash of the request for it alone.
pub(crate) fn hash_of(request: &Request) -> String {
    let digest =
        Sha256::new().chain_update(&request.path).chain_update("\n").chain_update(&request.body).finalize();
    hex::encode(&digest[..16])
}

/// What the audit topic has for a call.
pub(crate) fn to_json(definition: &Definition, asker: &Asker, call: &Call, time: &str) -> Json {
    let keeps_text = definition.audit == Audit::Full && !asker.hides_texts;
    let (answer, error) = match &call.outcome {
        Outcome::Answer(answer) if keeps_text => (to_answer(answer), Json::Null),
        Outcome::Answer(_) => (Json::Null, Json::Null),
        Outcome::Fault(why) if keeps_text => (Json::Null, why.as_str().into()),
        // The message may repeat the question.
        Outcome::Fault(_) => (Json::Null, "the text cannot be answered".into()),
    };
    json!({
        "time": time, "service": asker.service, "model": definition.name, "provider": definition.provider.name(),
        "query": asker.query, "topic": asker.topic, "partition": asker.partition, "offset": call.offset,
        "hash": call.hash, "question": keeps_text.then_some(&call.question), "answer": answer, "error": error,
        "tokens": call.tokens, "milliseconds": call.milliseconds,
        "topicId": asker.topic_id.map(|id| id.to_string()),
    })
}

/// Removes question and answer from a record that is too large for the topic.
pub(crate) fn remove_texts(record: &mut Json) {
    record["question"] = Json::Null;
    record["answer"] = Json::Null;
}

fn to_answer(value: &Value) -> Json {
    match value {
        Value::Array(numbers) => numbers.iter().map(to_answer).collect(),
        Value::Double(number) => json!(number),
        other => other.as_text().into(),
    }
}

/// The partition, the hash and the outcome of a record that a query has written; `None` for other queries, and without an outcome.
pub(crate) fn outcome_of(record: &Json, service: &str, query: &str) -> Option<(i32, String, Outcome)> {
    if record["service"] != service || record["query"] != query {
        return None;
    }
    let outcome = match (&record["answer"], &record["error"]) {
        (Json::String(text), _) => Outcome::Answer(Value::text(text.as_str())),
        (Json::Array(numbers), _) => {
            let numbers = numbers.iter().map(|number| number.as_f64().map(Value::Double));
            Outcome::Answer(Value::Array(numbers.collect::<Option<_>>()?))
        }
        (_, Json::String(why)) => Outcome::Fault(why.clone()),
        _ => return None,
    };
    let partition = i32::try_from(record["partition"].as_i64()?).ok()?;
    Some((partition, record["hash"].as_str()?.to_owned(), outcome))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::models::definition::Provider;

    fn asker() -> Asker {
        let topic = Some("notes".to_owned());
        Asker {
            service: "default_".to_owned(),
            query: "CSAS_SHORT_3".to_owned(),
            topic,
            topic_id: Some(Uuid([1; 16])),
            partition: 2,
            hides_texts: false,
        }
    }

    fn call(outcome: Outcome) -> Call {
        let (question, hash) = ("Long \"text\"".to_owned(), "c0ffee".to_owned());
        Call { offset: 17, question, hash, outcome, tokens: 9, milliseconds: 840 }
    }

    fn record(audit: Audit, outcome: Outcome) -> Json {
        let definition =
            Definition { audit, ..Definition::new("SUMS", Provider::Anthropic, "m", "https://x") };
        to_json(&definition, &asker(), &call(outcome), "2026-12-23T04:36:10.123Z")
    }

    #[test]
    fn record_with_all_fields() {
        assert_eq!(
            record(Audit::Full, Outcome::Answer(Value::text("Short"))).to_string(),
            r#"{"time":"2026-12-23T04:36:10.123Z","service":"default_","model":"SUMS","provider":"anthropic","query":"CSAS_SHORT_3","topic":"notes","partition":2,"offset":17,"hash":"c0ffee","question":"Long \"text\"","answer":"Short","error":null,"tokens":9,"milliseconds":840,"topicId":"AQEBAQEBAQEBAQEBAQEBAQ"}"#
        );
    }

    #[test]
    fn outcomes_are_read_as_written() {
        let numbers = Value::Array(vec![Value::Double(0.1), Value::Double(-2.0)]);
        for outcome in [
            Outcome::Answer(Value::text("Short")),
            Outcome::Answer(numbers),
            Outcome::Fault("the model refuses to answer (refusal)".to_owned()),
        ] {
            let record: Json =
                serde_json::from_str(&record(Audit::Full, outcome.clone()).to_string()).unwrap();
            let read = |service, query| outcome_of(&record, service, query);
            assert_eq!(read("default_", "CSAS_SHORT_3"), Some((2, "c0ffee".to_owned(), outcome)));
            assert_eq!((read("shop_", "CSAS_SHORT_3"), read("default_", "CSAS_SHORT_4")), (None, None));
        }
    }

    #[test]
    fn hash_depends_on_all_settings() {
        let hash =
            |path: &str, body: &str| hash_of(&Request { path: path.to_owned(), body: body.to_owned() });
        assert_eq!(hash("/a", "b"), "6f30f36c0f00f5f3af12e79786af8483");
        assert!(hash("/a", "b") != hash("/a", "c") && hash("/a", "b") != hash("/b", "b"));
    }

    #[test]
    fn hashes_keep_no_text() {
        for outcome in
            [Outcome::Answer(Value::text("Short")), Outcome::Fault("status 400: 'Long' is wrong".to_owned())]
        {
            let record = record(Audit::Hashes, outcome).to_string();
            assert!(!record.contains("Long") && !record.contains("Short"), "{record}");
            assert!(record.contains(r#""tokens":9"#) && record.contains("c0ffee"), "{record}");
        }
    }
}
