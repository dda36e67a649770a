//! No port serves a caller without a login, or with a wrong password.

use anyhow::{Context, ensure};
use ottla_wire::ErrorCode;
use serde_json::json;

use super::cluster::{NODES, SecuredCluster};
use super::eventually;
use super::fixture::{CONNECTOR, QUIET, WEBHOOK, markers};
use super::https::{Login, Request};
use super::mqtt::{BAD_LOGIN, Mqtt, NOT_AUTHORIZED};
use super::ports::{connect, console, registry, rest, sql};

pub(super) fn check(cluster: &SecuredCluster) -> anyhow::Result<()> {
    let wrong = Login { password: "wrong".to_owned(), ..cluster.admin_login.clone() };
    for node in NODES {
        for login in [None, Some(&wrong), Some(&Login::of("unknown"))] {
            refuses(cluster, node, login).with_context(|| format!("node {node}, with {login:?}"))?;
        }
        // The other parts show that the other ports take a right login.
        let sender = cluster
            .https("webhook", node, None)
            .with_header("Authorization", &format!("Bearer {}", WEBHOOK.1));
        sender.ok(&Request::json(format!("POST /{}", WEBHOOK.0), &json!({ "node": node })))?;
    }
    let events = cluster.admin.all_values(&[WEBHOOK.0])?;
    let expected = NODES.map(|node| json!({ "node": node }).to_string());
    ensure!(
        expected.iter().all(|event| events.contains(event)) && !events.contains("{}"),
        "the webhook has stored {events}"
    );
    Ok(())
}

fn refuses(cluster: &SecuredCluster, node: i32, login: Option<&Login>) -> anyhow::Result<()> {
    let requests = [
        ("registry", Request::new("GET /subjects")),
        ("registry", Request::new("GET /schemas/ids/1")),
        ("registry", registry::register("stranger", "stranger")),
        ("sql", sql::statement("SHOW STREAMS;")),
        ("sql", sql::query("SELECT * FROM totals;")),
        ("connect", Request::new("GET /connectors")),
        ("connect", connect::status(CONNECTOR)),
        ("rest", Request::new("GET /topics")),
        ("rest", rest::produce(QUIET, "stranger")),
        ("console", Request::new("GET /api/topics")),
        ("console", Request::new("GET /api/schemas")),
        ("webhook", Request::json(format!("POST /{}", WEBHOOK.0), &json!({}))),
    ];
    for (service, request) in requests {
        let https = cluster.https(service, node, login);
        let answer = eventually(|| {
            let answer = https.ask(&request)?;
            // The node may not have read the new webhook yet.
            ensure!(service != "webhook" || answer.status != 404, "{request} is answered by {answer}");
            Ok(answer)
        })?;
        let is_refused = answer.status == 401 && markers(&answer.body).is_empty();
        ensure!(is_refused, "{service} answers {request} by {answer}");
    }
    let (_, code) = Mqtt::connect(cluster, node, login)?;
    ensure!([BAD_LOGIN, NOT_AUTHORIZED].contains(&code), "MQTT answers CONNECT by {code:#x}");

    let Some(login) = login else { return Ok(()) };
    let answer =
        cluster.https("console", node, None).with_own_origin().ask(&console::session_request(login))?;
    let is_refused = matches!(answer.status, 401 | 403) && answer.header("set-cookie").is_none();
    ensure!(is_refused, "the console answers the sign-in by {answer}");
    let kafka = cluster.kafka(login, node)?;
    let code = kafka.runtime.block_on(kafka.admin.list_topics()).err().map(|error| error.code());
    ensure!(code == Some(ErrorCode::SaslAuthenticationFailed), "Kafka answers by {code:?}");
    Ok(())
}
