//! Streams and tables follow the ACLs of their topics. Only owners and administrators end them.

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::scenarios::platform::eventually;
use crate::scenarios::platform::fixture::{QUIET, SALES, STREAMS, TABLE, TOPICS, Topic};
use crate::scenarios::platform::https::{Https, Request};
use crate::scenarios::platform::rights::May;
use crate::scenarios::platform::trial::Trial;
use crate::scenarios::platform::visit::Visit;

fn request(line: &str, sql: &str) -> Request {
    Request::json(line, &json!({"ksql": sql, "streamsProperties": {"auto.offset.reset": "earliest"}}))
}

/// A statement without rows.
pub(in crate::scenarios::platform) fn statement(sql: &str) -> Request {
    request("POST /ksql", sql)
}

/// A statement with rows.
pub(in crate::scenarios::platform) fn query(sql: &str) -> Request {
    request("POST /query", sql)
}

/// Declares a stream of notes.
pub(in crate::scenarios::platform) fn declare(stream: &str, topic: &str) -> Request {
    statement(&format!(
        "CREATE STREAM IF NOT EXISTS {stream} (id VARCHAR KEY, note VARCHAR) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');"
    ))
}

/// What `SHOW QUERIES` says about the query that writes this stream or table.
pub(in crate::scenarios::platform) fn query_of(https: &Https, sink: &str) -> anyhow::Result<Option<Value>> {
    let answer = https.ok(&statement("SHOW QUERIES;"))?.json();
    let mut queries = answer[0]["queries"].as_array().into_iter().flatten();
    Ok(queries.find(|query| query["sinks"][0] == sink.to_uppercase()).cloned())
}

pub(in crate::scenarios::platform) fn id_of_query(https: &Https, sink: &str) -> anyhow::Result<String> {
    let query = query_of(https, sink)?.with_context(|| format!("no query writes {sink}"))?;
    Ok(query["id"].as_str().context("a query has no id")?.to_owned())
}

pub(super) fn visit(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let admin = trial.admin("sql", node);
    lists(trial, visit)?;
    rows(trial, visit)?;
    jobs_of_others(trial, &admin, visit)?;
    persistent_query(trial, &admin, visit)?;
    topic_deletion(trial, &admin, visit)?;
    let topic = trial.topic;
    let print = query(&format!("PRINT '{}' FROM BEGINNING LIMIT 1;", topic.name));
    visit.read("PRINT", trial.rights.on(topic.name).read, &print, &topic.record_marker())?;
    inferred_columns(trial, &admin, visit)
}

fn lists(trial: &Trial<'_>, visit: &mut Visit) -> anyhow::Result<()> {
    let item = |topic: Topic| (topic.name.to_owned(), trial.rights.on(topic.name).describe);
    visit.list("SHOW TOPICS", &statement("SHOW TOPICS;"), &TOPICS.map(item))?;
    visit.list("SHOW STREAMS", &statement("SHOW STREAMS;"), &STREAMS.map(item))?;
    visit.list("SHOW TABLES", &statement("SHOW TABLES;"), &[item(TABLE)])?;
    for topic in TOPICS {
        visit.list("DESCRIBE", &statement(&format!("DESCRIBE {} EXTENDED;", topic.alias)), &[item(topic)])?;
    }
    // These show the statement of the administrator's query, which names the topic of the table.
    let (explain, source) =
        (format!("EXPLAIN {};", trial.fixture.query), format!("DESCRIBE {SALES} EXTENDED;"));
    for sql in
        ["SHOW QUERIES EXTENDED;", "SHOW STREAMS EXTENDED;", "SHOW ALL TOPICS EXTENDED;", &explain, &source]
    {
        visit.look(&statement(sql))?;
    }
    visit.look(&Request::new("GET /status")).map(drop)
}

fn rows(trial: &Trial<'_>, visit: &mut Visit) -> anyhow::Result<()> {
    let topic @ Topic { name, alias } = trial.topic;
    let rights = trial.rights.on(name);
    let push = query(&format!("SELECT * FROM {alias} EMIT CHANGES LIMIT 1;"));
    visit.read("push query", rights.read, &push, &topic.record_marker())?;
    let text = trial.unique(&format!("sql_{alias}"));
    let insert = statement(&format!("INSERT INTO {alias} (id, note) VALUES ('sql', '{text}');"));
    visit.write("INSERT", rights.write, &insert, (name, text))?;
    let pull = query(&format!("SELECT * FROM {};", TABLE.alias));
    visit.read("pull query", trial.rights.on(TABLE.name).read, &pull, &TABLE.record_marker())
}

/// An administrator would end the jobs of the fixture, and so gets others.
fn jobs_of_others(trial: &Trial<'_>, admin: &Https, visit: &mut Visit) -> anyhow::Result<()> {
    let may = trial.rights.administer;
    let (mut id, mut sink) = (trial.fixture.query.clone(), TABLE.alias.to_owned());
    let mut stream = trial.topic.alias.to_owned();
    if may == May::Yes {
        (sink, stream) = (trial.unique("spare"), trial.unique("spare"));
        admin.ok(&statement(&format!(
            "CREATE STREAM IF NOT EXISTS {sink} WITH (KAFKA_TOPIC='{QUIET}') AS SELECT * FROM {SALES} WHERE note = '';"
        )))?;
        id = id_of_query(admin, &sink)?;
    }
    let is_done =
        visit.change("TERMINATE of another's query", may, &statement(&format!("TERMINATE {id};")))?;
    visit.audit("TERMINATE", is_done, query_of(admin, &sink)?.is_none());
    let may_drop = may.min(trial.rights.on(QUIET).describe.max(May::Either));
    let is_done =
        visit.change("DROP of another's stream", may_drop, &statement(&format!("DROP STREAM {stream};")))?;
    visit.audit("DROP", is_done, !admin.ask(&statement(&format!("DESCRIBE {stream};")))?.is_ok());
    if may == May::Yes {
        admin.ok(&statement(&format!("DROP STREAM IF EXISTS {stream};")))?;
    }
    Ok(())
}

fn persistent_query(trial: &Trial<'_>, admin: &Https, visit: &mut Visit) -> anyhow::Result<()> {
    let (Topic { name, alias }, new_topic) = (trial.topic, trial.new_topic.as_str());
    let (output, stream) = (trial.rights.on(new_topic), trial.unique("copy"));
    let may = trial.rights.on(name).read.min(output.create).min(output.write);
    let create = format!(
        "CREATE STREAM IF NOT EXISTS {stream} WITH (KAFKA_TOPIC='{new_topic}') AS SELECT * FROM {alias};"
    );
    let is_done = visit.change("CREATE AS SELECT", may, &statement(&create))?;
    visit.audit("CREATE AS SELECT", is_done, query_of(admin, &stream)?.is_some());
    let kafka = &trial.cluster.admin;
    if output.create == May::No {
        visit.require(!kafka.topics()?.contains(new_topic), &format!("{create} has created the topic"));
    }
    if !is_done {
        return Ok(());
    }
    let drop = statement(&format!("DROP STREAM IF EXISTS {stream};"));
    if may == May::Yes {
        eventually(|| {
            let has_copied = kafka.all_values(&[new_topic])?.contains(&trial.topic.record_marker());
            ensure!(has_copied, "{create} copies nothing: {:?}", query_of(admin, &stream)?);
            Ok(())
        })?;
        let answer = visit.look(&drop)?;
        visit.require(answer.is_ok(), &format!("the owner cannot drop {stream}: {answer}"));
    }
    admin.ok(&drop)?;
    Ok(())
}

/// A stream of one's own is no right to delete its topic.
fn topic_deletion(trial: &Trial<'_>, admin: &Https, visit: &mut Visit) -> anyhow::Result<()> {
    let (topic, stream) = (trial.old_topic.as_str(), trial.unique("old"));
    let rights = trial.rights.on(topic);
    if !visit.change(
        "CREATE STREAM",
        rights.describe.min(rights.read.max(May::Either)),
        &declare(&stream, topic),
    )? {
        return Ok(());
    }
    let may = rights.delete.max(trial.rights.deletes_any_topic.min(May::Either));
    let is_done =
        visit.change("DELETE TOPIC", may, &statement(&format!("DROP STREAM {stream} DELETE TOPIC;")))?;
    eventually(|| {
        let is_gone = !trial.cluster.admin.topics()?.contains(topic);
        ensure!(is_gone == is_done, "DELETE TOPIC says done: {is_done}, and {topic} is gone: {is_gone}");
        Ok(())
    })?;
    admin.ok(&statement(&format!("DROP STREAM IF EXISTS {stream};"))).map(drop)
}

/// The server reads the schema for the user, and shows it as columns.
fn inferred_columns(trial: &Trial<'_>, admin: &Https, visit: &mut Visit) -> anyhow::Result<()> {
    let (topic, stream) = (trial.topic, trial.unique("inferred"));
    let (rights, id) = (trial.rights.on(topic.name), trial.fixture.schema_ids[topic.alias]);
    let may = rights.schemas().min(rights.read.max(May::Either));
    let create = format!(
        "CREATE STREAM IF NOT EXISTS {stream} WITH (KAFKA_TOPIC='{}', VALUE_FORMAT='AVRO', VALUE_SCHEMA_ID={id});",
        topic.name
    );
    let is_done = visit.look(&statement(&create))?.is_ok();
    let describe = statement(&format!("DESCRIBE {stream};"));
    visit.read("columns from a schema", may, &describe, &topic.schema_marker())?;
    if is_done {
        admin.ok(&statement(&format!("DROP STREAM IF EXISTS {stream};")))?;
    }
    Ok(())
}
