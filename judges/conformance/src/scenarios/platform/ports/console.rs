//! The console's API shows and changes what the user could by Kafka and the other ports.

use anyhow::Context;
use serde_json::json;

use super::registry::schema;
use crate::scenarios::platform::cluster::SecuredCluster;
use crate::scenarios::platform::fixture::{CONNECTOR, TOPICS, Topic, note};
use crate::scenarios::platform::https::{Https, Login, Request};
use crate::scenarios::platform::rights::May;
use crate::scenarios::platform::trial::Trial;
use crate::scenarios::platform::visit::Visit;

pub(in crate::scenarios::platform) fn session_request(Login { user, password }: &Login) -> Request {
    Request::json("POST /api/session", &json!({"user": user, "password": password}))
}

/// A client with the cookie of a new session.
pub(in crate::scenarios::platform) fn sign_in(
    cluster: &SecuredCluster,
    node: i32,
    login: &Login,
) -> anyhow::Result<Https> {
    let page = cluster.https("console", node, None).with_own_origin();
    let answer = page.ok(&session_request(login))?;
    let cookie = answer.header("set-cookie").and_then(|cookie| cookie.split(';').next());
    Ok(page.with_header("Cookie", cookie.context("the sign-in sets no cookie")?))
}

pub(in crate::scenarios::platform) fn messages(topic: &str) -> Request {
    Request::new(format!("GET /api/topics/{topic}/messages?from=beginning&limit=3"))
}

pub(in crate::scenarios::platform) fn produce(topic: &str, text: &str) -> Request {
    Request::json(format!("POST /api/topics/{topic}/messages"), &json!({"value": note(text)}))
}

/// Creates a board, and returns its path.
pub(in crate::scenarios::platform) fn create_board(page: &Https, title: &str) -> anyhow::Result<String> {
    let created = page.ok(&Request::json("POST /api/boards", &json!({"title": title})))?.json();
    Ok(format!("/api/boards/{}", created["id"].as_str().context("the board has no id")?))
}

pub(super) fn visit(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    visit.https = sign_in(trial.cluster, node, &trial.login)?;
    lists(trial, visit)?;
    let topic @ Topic { name, alias } = trial.topic;
    let (rights, marker) = (trial.rights.on(name), topic.record_marker());
    visit.read("messages", rights.read, &messages(name), &marker)?;
    // A search reads the node's own files if it leads the partition.
    let search = Request::new(format!("GET /api/topics/{name}/messages?from=beginning&find=record_&limit=1"));
    visit.read("search", rights.read, &search, &marker)?;
    let version = Request::new(format!("GET /api/schemas/{}/1", topic.subject()));
    visit.read("schema", rights.schemas(), &version, &topic.schema_marker())?;
    let text = trial.unique(&format!("console_{alias}"));
    visit.write("produce", rights.write, &produce(name, &text), (name, text))?;
    visit.look(&Request::new(format!("GET /api/topics/{name}/use")))?;

    let (subject, field) = (topic.subject(), trial.unique("console"));
    let register = Request::json(
        format!("POST /api/schemas/{subject}"),
        &json!({"type": "AVRO", "schema": schema(&field)}),
    );
    let is_done = visit.change("register", trial.rights.on(topic.name).write, &register)?;
    let schemas =
        trial.admin("registry", node).ok(&Request::new(format!("GET /schemas?subjectPrefix={subject}")))?;
    visit.audit("register", is_done, schemas.body.contains(&field));
    boards(trial, node, visit)?;
    visit.look(&Request::new("DELETE /api/session")).map(drop)
}

/// A tile of the administrator runs with the user's rights, and only owners and administrators change a board.
fn boards(trial: &Trial<'_>, node: i32, visit: &mut Visit) -> anyhow::Result<()> {
    let (topic, admin) = (trial.topic, trial.admin("console", node).with_own_origin());
    let board = create_board(&admin, &trial.unique("admin"))?;
    let tile = json!({"title": "First", "sql": format!("SELECT * FROM {} LIMIT 1;", topic.alias)});
    admin.ok(&Request::json(format!("POST {board}/tiles"), &tile))?;
    for path in ["/api/boards", &board, "/api/demo"] {
        visit.look(&Request::new(format!("GET {path}")))?;
    }
    let rights = trial.rights.on(topic.name);
    let rows = Request::new(format!("GET {board}/rows")).until("\"end\"");
    visit.read("tile", rights.read.min(rights.describe.max(May::Either)), &rows, &topic.record_marker())?;
    let question = json!({"sql": format!("select * from \"{}\" limit 1", topic.name)});
    visit.look(&Request::json("POST /api/questions", &question))?;

    let delete = |board: &str| Request::json(format!("DELETE {board}"), &json!({}));
    let is_done = visit.change("delete the board of another", trial.rights.administer, &delete(&board))?;
    visit.audit("delete the board of another", is_done, !admin.ask(&delete(&board))?.is_ok());
    let own = create_board(&visit.https, &trial.unique("own"))?;
    visit.https.ok(&delete(&own)).map(drop)
}

fn lists(trial: &Trial<'_>, visit: &mut Visit) -> anyhow::Result<()> {
    let rights = |topic: Topic| trial.rights.on(topic.name);
    let topics = TOPICS.map(|topic| (topic.name.to_owned(), rights(topic).describe));
    visit.list("list of topics", &Request::new("GET /api/topics"), &topics)?;
    let subjects = TOPICS.map(|topic| (topic.subject(), rights(topic).schemas().min(rights(topic).describe)));
    visit.list("list of subjects", &Request::new("GET /api/schemas"), &subjects)?;
    for path in ["groups", "access", "webhooks"] {
        visit.look(&Request::new(format!("GET /api/{path}")))?;
    }
    let topic = trial.topic;
    let sql = json!({"sql": format!("SELECT * FROM {} LIMIT 1;", topic.alias)});
    let may = rights(topic).read.min(trial.rights.administer.max(May::Either));
    visit.read("SQL", may, &Request::json("POST /api/sql", &sql), &topic.record_marker())?;

    // At this moment the user may have a connector for that topic.
    visit.learn(topic.name);
    visit.read(
        "list of connectors",
        trial.rights.administer,
        &Request::new("GET /api/connectors"),
        CONNECTOR,
    )?;
    let boxes = TOPICS.map(|topic| (format!("\"topic:{}\"", topic.name), rights(topic).describe));
    visit.list("flow", &Request::new("GET /api/flow"), &boxes)?;
    visit.look(&Request::new("GET /api/overview"))?;
    visit.look(&Request::new(format!("GET /api/groups/{}", trial.group))).map(drop)
}
