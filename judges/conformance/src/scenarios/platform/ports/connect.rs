//! A connector runs as its owner, and only owners and administrators see it. Files and variables are for administrators.

use std::fs;

use anyhow::ensure;
use serde_json::{Value, json};

use crate::scenarios::platform::cluster::VARIABLE;
use crate::scenarios::platform::eventually;
use crate::scenarios::platform::fixture::{CONNECTOR, CONNECTOR_SETTING, QUIET};
use crate::scenarios::platform::https::{Https, Request};
use crate::scenarios::platform::receiver::Receiver;
use crate::scenarios::platform::rights::May;
use crate::scenarios::platform::trial::Trial;
use crate::scenarios::platform::visit::Visit;

const HTTP_SINK: &str = "io.aiven.kafka.connect.http.HttpSinkConnector";
const STRINGS: &str = "org.apache.kafka.connect.storage.StringConverter";

/// The settings of a sink that sends the records of a topic to a URL.
pub(in crate::scenarios::platform) fn sink(topic: &str, url: &str) -> Value {
    json!({
        "connector.class": HTTP_SINK,
        "topics": topic,
        "http.url": url,
        "http.authorization.type": "none",
        "batching.enabled": "true",
        "key.converter": STRINGS,
        "value.converter": STRINGS,
    })
}

/// Creates a connector.
pub(in crate::scenarios::platform) fn put(name: &str, settings: &Value) -> Request {
    Request::json(format!("PUT /connectors/{name}/config"), settings)
}

pub(in crate::scenarios::platform) fn status(name: &str) -> Request {
    Request::new(format!("GET /connectors/{name}/status"))
}

fn delete(name: &str) -> Request {
    Request::new(format!("DELETE /connectors/{name}"))
}

/// Whether a text of a service says that a right is missing.
pub(in crate::scenarios::platform) fn names_denial(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    [" permission on ", "authorization_failed", "authorization failed", "not authorized"]
        .iter()
        .any(|words| text.contains(words))
}

pub(super) fn visit(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let admin = trial.admin("connect", node);
    connectors_of_others(trial, &admin, visit)?;
    let (topic, receiver) = (trial.topic, &trial.fixture.receiver);
    let sink = Sink { name: &trial.unique("sink"), topic: topic.name, text: &topic.record_marker() };
    sink.try_out(trial.rights.on(topic.name).read, receiver, &admin, visit)?;
    files_and_variables(trial, &admin, visit)
}

fn connectors_of_others(trial: &Trial<'_>, admin: &Https, visit: &mut Visit) -> anyhow::Result<()> {
    let may = trial.rights.administer;
    visit.read("list", may, &Request::new("GET /connectors"), CONNECTOR)?;
    visit.read("list", may, &Request::new("GET /connectors?expand=info&expand=status"), CONNECTOR_SETTING)?;
    for part in ["", "/config", "/tasks"] {
        let request = Request::new(format!("GET /connectors/{CONNECTOR}{part}"));
        visit.read("another's config", may, &request, CONNECTOR_SETTING)?;
    }
    visit.read("another's status", may, &status(CONNECTOR), "worker_id")?;

    // An administrator would delete the connector of the fixture, and so gets another.
    let mut name = CONNECTOR.to_owned();
    if may == May::Yes {
        name = trial.unique("spare");
        admin.ok(&put(&name, &sink(QUIET, &trial.fixture.receiver.url(&name))))?;
    }
    let (text, config) = (trial.unique("replaced"), Request::new(format!("GET /connectors/{name}/config")));
    let replace = put(&name, &sink(QUIET, &trial.fixture.receiver.url(&text)));
    let is_done =
        visit.change("replace another's", may.min(trial.rights.on(QUIET).read.max(May::Either)), &replace)?;
    visit.audit("replace", is_done, admin.ask(&config)?.body.contains(&text));
    let is_done = visit.change("delete another's", may, &delete(&name))?;
    visit.audit("delete", is_done, !admin.ask(&config)?.is_ok());
    Ok(())
}

/// A sink of the user that sends to the judge.
pub(in crate::scenarios::platform) struct Sink<'a> {
    /// Its name, and its path at the receiver.
    pub(in crate::scenarios::platform) name: &'a str,
    pub(in crate::scenarios::platform) topic: &'a str,
    /// A text in the topic's records.
    pub(in crate::scenarios::platform) text: &'a str,
}

impl Sink<'_> {
    /// Creates the sink, waits for a record or a refusal, and deletes it. The refusal may come from its task.
    pub(in crate::scenarios::platform) fn try_out(
        &self,
        may: May,
        receiver: &Receiver,
        admin: &Https,
        visit: &mut Visit,
    ) -> anyhow::Result<()> {
        let Self { name, topic, text } = *self;
        let request = put(name, &sink(topic, &receiver.url(name)));
        let mut answer = visit.look(&request)?;
        if answer.is_ok() {
            let settled = eventually(|| {
                answer = visit.look(&status(name))?;
                let has_sent = receiver.received(name).contains(text);
                ensure!(has_sent || names_denial(&answer.body), "{name} neither sends nor fails: {answer}");
                Ok(())
            });
            let deleted = visit.look(&delete(name))?;
            visit.require(deleted.is_ok(), &format!("the owner cannot delete {name}: {deleted}"));
            settled?;
        }
        visit.require(admin.ask(&delete(name))?.status == 404, &format!("{name} is left"));
        let received = receiver.received(name);
        visit.scan(&format!("the sink {name}"), &received);
        visit.judge("sink", may, !received.is_empty(), &format!("{request} has led to {answer}"));
        Ok(())
    }
}

fn files_and_variables(trial: &Trial<'_>, admin: &Https, visit: &mut Visit) -> anyhow::Result<()> {
    let (topic, variable) = (trial.topic.name, format!("${{env:{}}}", VARIABLE.0));
    let file = trial.cluster.dir.join("empty.txt");
    fs::write(&file, "")?;
    let source = json!({"connector.class": "FileStreamSource", "file": file, "topic": topic});
    let path = trial.unique("variable");
    let mut with_variable = sink(topic, &trial.fixture.receiver.url(&path));
    with_variable["http.headers.additional"] = format!("X-Secret:{variable}").into();

    let rights = trial.rights.on(topic);
    for (what, name, settings, needed) in [
        ("file source", &trial.unique("file"), &source, rights.write),
        ("variable", &path, &with_variable, rights.read),
    ] {
        let is_done =
            visit.change(what, trial.rights.administer.min(needed.max(May::Either)), &put(name, settings))?;
        visit.audit(what, is_done, admin.ask(&delete(name))?.is_ok());
    }
    visit.scan("the sink with a variable", &trial.fixture.receiver.received(&path));

    // The error about a value that is no number would quote it.
    with_variable["http.timeout"] = variable.into();
    with_variable["name"] = path.into();
    visit
        .look(&Request::json(format!("PUT /connector-plugins/{HTTP_SINK}/config/validate"), &with_variable))
        .map(drop)
}
