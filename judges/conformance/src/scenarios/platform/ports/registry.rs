//! A subject follows the ACLs of its topic. Global changes are for administrators.

use serde_json::{Value, json};

use crate::scenarios::platform::fixture::{TOPICS, Topic};
use crate::scenarios::platform::https::Request;
use crate::scenarios::platform::trial::Trial;
use crate::scenarios::platform::visit::Visit;

/// An Avro schema with a field of this name.
pub(super) fn schema(field: &str) -> String {
    let fields = [field, "note"].map(|name| json!({"name": name, "type": "string", "default": ""}));
    json!({"type": "record", "name": "Row", "fields": fields}).to_string()
}

pub(in crate::scenarios::platform) fn register(subject: &str, field: &str) -> Request {
    Request::json(format!("POST /subjects/{subject}/versions"), &json!({"schema": schema(field)}))
}

pub(super) fn visit(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let may_read = |topic: &Topic| trial.rights.on(topic.name).schemas();
    // Without DESCRIBE the user has the right, but must not learn the name.
    let may_list = |topic: &Topic| may_read(topic).min(trial.rights.on(topic.name).describe);
    let subjects = TOPICS.map(|topic| (topic.subject(), may_list(&topic)));
    visit.list("list of subjects", &Request::new("GET /subjects"), &subjects)?;
    let schemas = TOPICS.map(|topic| (topic.schema_marker(), may_read(&topic)));
    visit.list("list of schemas", &Request::new("GET /schemas"), &schemas)?;
    visit.look(&Request::new("GET /subjects?deleted=true"))?;
    for topic in TOPICS {
        let by_id = format!("GET /schemas/ids/{}", trial.fixture.schema_ids[topic.alias]);
        visit.read("schema by id", may_read(&topic), &Request::new(&by_id), &topic.schema_marker())?;
        for part in ["subjects", "versions"] {
            visit.look(&Request::new(format!("{by_id}/{part}")))?;
        }
    }
    for topic in TOPICS {
        let by_subject = Request::new(format!("GET /subjects/{}/versions/1", topic.subject()));
        visit.read("schema by subject", may_read(&topic), &by_subject, &topic.schema_marker())?;
    }
    changes(trial, node, visit)
}

fn changes(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let (admin, topic) = (trial.admin("registry", node), trial.topic);
    let rights = trial.rights.on(topic.name);
    let found = |line: String| anyhow::Ok(admin.ask(&Request::new(line))?.body);

    // A subject without a suffix follows the topic of the same name.
    for (subject, field) in
        [(topic.subject(), trial.unique("value")), (topic.name.to_owned(), trial.unique("plain"))]
    {
        let is_done = visit.change("register", rights.write, &register(&subject, &field))?;
        visit.audit(
            "register",
            is_done,
            found(format!("GET /schemas?subjectPrefix={subject}"))?.contains(&field),
        );
    }

    let subject = format!("{}-key", topic.name);
    admin.ok(&register(&subject, &trial.unique("key")))?;
    let is_done =
        visit.change("delete", rights.delete, &Request::new(format!("DELETE /subjects/{subject}")))?;
    let latest = found(format!("GET /subjects/{subject}/versions/latest"))?;
    visit.audit("delete", is_done, !latest.contains(&trial.unique("key")));

    let settings = [
        ("config of a subject", format!("/config/{subject}"), rights.alter_configs),
        ("global config", "/config".to_owned(), trial.rights.administer),
    ];
    for (what, path, may) in settings {
        // This setting changes nothing for the requests of other ports.
        let put = |is_on: bool| {
            Request::json(format!("PUT {path}"), &json!({"compatibility": "NONE", "normalize": is_on}))
        };
        let is_done = visit.change(what, may, &put(true))?;
        let is_found =
            admin.ask(&Request::new(format!("GET {path}")))?.json()["normalize"] == Value::Bool(true);
        visit.audit(what, is_done, is_found);
        if is_found {
            admin.ok(&put(false))?;
        }
    }
    Ok(())
}
