//! The REST proxy is a Kafka client of the user.

use anyhow::ensure;
use serde_json::json;

use crate::scenarios::platform::eventually;
use crate::scenarios::platform::fixture::{TOPICS, Topic};
use crate::scenarios::platform::https::Request;
use crate::scenarios::platform::trial::Trial;
use crate::scenarios::platform::visit::Visit;

const V2: &str = "application/vnd.kafka.v2+json";

pub(in crate::scenarios::platform) fn produce(topic: &str, text: &str) -> Request {
    let records = json!({"records": [{"key": "rest", "value": {"note": text}}]});
    Request::json(format!("POST /topics/{topic}"), &records).of_type("application/vnd.kafka.json.v2+json")
}

/// Follows a topic from its start, until a record has this text.
pub(in crate::scenarios::platform) fn stream(topic: &str, text: &str) -> Request {
    Request::new(format!("GET /stream/{topic}?from=earliest")).until(text)
}

pub(super) fn visit(trial: &Trial<'_>, _node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let item = |topic: Topic| (topic.name.to_owned(), trial.rights.on(topic.name).describe);
    visit.list("list of topics", &Request::new("GET /topics"), &TOPICS.map(item))?;
    let topic @ Topic { name, alias } = trial.topic;
    let (rights, marker) = (trial.rights.on(name), topic.record_marker());
    let offsets = Request::new(format!("GET /topics/{name}/partitions/0/offsets"));
    visit.read("offsets", rights.describe, &offsets, "end_offset")?;
    visit.read("stream", rights.read, &stream(name, &marker), &marker)?;
    let text = trial.unique(&format!("rest_{alias}"));
    visit.write("produce", rights.write, &produce(name, &text), (name, text))?;
    consume(trial, visit)
}

fn consume(trial: &Trial<'_>, visit: &mut Visit) -> anyhow::Result<()> {
    let (group, name, marker) = (trial.group, trial.unique("consumer"), trial.topic.record_marker());
    let settings = json!({"name": name, "format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": "false"});
    let instance = format!("/consumers/{group}/instances/{name}");
    let mut answer = visit.look(&Request::json(format!("POST /consumers/{group}"), &settings).of_type(V2))?;
    if answer.is_ok() {
        let topics = json!({"topics": [trial.topic.name]});
        answer = visit.look(&Request::json(format!("POST {instance}/subscription"), &topics).of_type(V2))?;
    }
    if answer.is_ok() {
        answer = eventually(|| {
            let answer = visit.look(&Request::new(format!("GET {instance}/records")))?;
            ensure!(!answer.is_ok() || answer.body.contains(&marker), "{name} gets only {answer}");
            Ok(answer)
        })?;
    }
    visit.judge(
        "consume in a group",
        trial.reads_in_group,
        answer.is_ok(),
        &format!("{instance} gets {answer}"),
    );
    visit.look(&Request::new(format!("DELETE {instance}")).of_type(V2)).map(drop)
}
