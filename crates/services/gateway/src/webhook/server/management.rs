//! Lets users manage their webhooks without a right on the topic that has the secrets of all.
//!
//! | request | does |
//! | --- | --- |
//! | `GET /ottla/webhooks` | returns the topic's records about the caller's webhooks, decrypted |
//! | `PUT /ottla/webhooks/NAME` | stores settings. A new webhook belongs to the caller, unless that is an administrator |
//! | `DELETE /ottla/webhooks/NAME` | deletes a webhook |
//!
//! The routes are not for the port of webhooks, which faces the internet.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, put};
use axum::{Extension, Router};
use ottla_service::{
    AclOperation, AuditKind, Caller, ChangeKind, FollowedTopic, FollowedTopicConfig, ResourceType,
    ServiceContext, TopicEvent,
};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::webhook::{MANAGEMENT_PATH, Place, Settings, TOPIC, TopicKey, check_name};

const TIMEOUT: Duration = Duration::from_secs(30);

const CLIENT_ID: &str = "webhook-management";

type Answer = Result<Value, (StatusCode, String)>;

/// The routes, for a port that puts the [`Caller`] among the extensions.
pub fn management_routes(context: ServiceContext) -> Router {
    Router::new()
        .route(
            MANAGEMENT_PATH,
            get(async |State(context), Extension(caller)| respond(list(&context, &caller).await)),
        )
        .route(
            &format!("{MANAGEMENT_PATH}/{{name}}"),
            put(async |State(context), Extension(caller), Path(name): Path<String>, body: Bytes| {
                respond(change(&context, &caller, &name, Some(&body)).await)
            })
            .delete(async |State(context), Extension(caller), Path(name): Path<String>| {
                respond(change(&context, &caller, &name, None).await)
            }),
        )
        .with_state(context)
}

fn respond(answer: Answer) -> Response {
    let (status, body) = match answer {
        Ok(body) => (StatusCode::OK, body),
        Err((status, message)) => (status, json!({"error_code": status.as_u16(), "message": message})),
    };
    (status, [(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

fn failed(error: impl ToString) -> (StatusCode, String) {
    (StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

fn forbidden(error: impl ToString) -> (StatusCode, String) {
    (StatusCode::FORBIDDEN, error.to_string())
}

/// The topic, with the last value of each key. One that cannot be decrypted stays as it is, and so is no JSON.
async fn read(
    context: &ServiceContext,
) -> Result<(FollowedTopic, BTreeMap<TopicKey, Vec<u8>>), (StatusCode, String)> {
    let config = FollowedTopicConfig {
        partitions: Some(1),
        configs: &[("cleanup.policy", "compact"), ("segment.bytes", "16777216")],
        ..FollowedTopicConfig::new(TOPIC, CLIENT_ID)
    };
    let (topic, mut values) = (FollowedTopic::new(context.cluster.own().clone(), config), BTreeMap::new());
    let mut follower = topic.follower();
    let load = async {
        loop {
            match follower.next().await {
                TopicEvent::Records(records) => {
                    for record in records.iter() {
                        let name = record.key().unwrap_or_default();
                        let Some(key) = TopicKey::read(name) else { continue };
                        match record.value() {
                            Some(value) => values
                                .insert(key, context.unseal(name, value).unwrap_or_else(|_| value.to_vec())),
                            None => values.remove(&key),
                        };
                    }
                }
                TopicEvent::Reset => values.clear(),
                TopicEvent::Loaded => return,
            }
        }
    };
    let late = |_| failed(format!("{TOPIC} cannot be read: {}", topic.problem().unwrap_or_default()));
    timeout(TIMEOUT, Box::pin(load)).await.map_err(late)?;
    Ok((topic, values))
}

fn manages(context: &ServiceContext, caller: &Caller, name: &str, settings: &[u8]) -> bool {
    let owner = || Settings::read(name, settings).ok()?.owner;
    context.cluster.is_administrator(caller)
        || owner().is_some_and(|owner| context.cluster.is_owner(caller, &owner.principal))
}

async fn list(context: &ServiceContext, caller: &Caller) -> Answer {
    // Where all users may read the topic, and nothing in it is encrypted, tools use it directly.
    if !context.cluster.has_acls() && context.keys.is_none() {
        return Ok(Value::Null);
    }
    let (_, values) = read(context).await?;
    let reads_all = context.cluster.allows(caller, AclOperation::Read, ResourceType::Topic, TOPIC)
        && context.keys.is_none();
    let is_shown = |key: &TopicKey| match key {
        TopicKey::Listener(_) => true,
        TopicKey::Settings(name) | TopicKey::Journal(name, _) => {
            reads_all
                || values
                    .get(&TopicKey::Settings(name.clone()))
                    .is_some_and(|settings| manages(context, caller, name, settings))
        }
    };
    let shown = values.iter().filter(|(key, _)| is_shown(key));
    let records: Value =
        shown.map(|(key, value)| json!([key.to_string(), String::from_utf8_lossy(value)])).collect();
    Ok(
        json!({"records": records, "isAdministrator": context.cluster.is_administrator(caller) && !caller.principal.is_group()}),
    )
}

async fn change(context: &ServiceContext, caller: &Caller, name: &str, body: Option<&[u8]>) -> Answer {
    let wrong = |error: crate::webhook::SettingsError| (StatusCode::BAD_REQUEST, error.to_string());
    check_name(name).map_err(wrong)?;
    let (cluster, (topic, values)) = (&context.cluster, read(context).await?);
    let before = values.get(&TopicKey::Settings(name.to_owned()));
    if before.is_some_and(|before| !manages(context, caller, name, before)) {
        return Err(forbidden(format!("the webhook {name} belongs to another user or team")));
    }
    let owned_rule = |settings: &Settings| settings.owner.is_some().then(|| settings.rule());
    let old_rule = before.and_then(|before| owned_rule(&Settings::read(name, before).ok()?));
    let (mut records, mut new_rule) = (Vec::new(), None);
    let (kind, detail) = if let Some(body) = body {
        let (mut settings, before) = (
            Settings::read(name, body).map_err(wrong)?,
            before.and_then(|before| Settings::read(name, before).ok()),
        );
        let is_own = !cluster.is_administrator(caller) || caller.principal.is_group();
        settings.owner =
            before.as_ref().map_or_else(|| is_own.then(|| caller.clone()), |before| before.owner.clone());
        if let Some(owner) = &settings.owner {
            if owner.principal == caller.principal {
                cluster.check_lasting(caller).map_err(forbidden)?;
            }
            for user in [caller, owner] {
                cluster
                    .require(user, AclOperation::Write, ResourceType::Topic, &settings.topic)
                    .map_err(forbidden)?;
            }
        }
        if settings.secrets.iter().any(|secret| !matches!(secret.place, Place::Here(_))) {
            let only = |denied| {
                forbidden(format!(
                    "only administrators may use the node's files and environment variables as secrets: {denied}"
                ))
            };
            cluster.require_administrator(caller).map_err(only)?;
        }
        new_rule = owned_rule(&settings);
        records.push((
            name.to_owned(),
            Some(context.seal(name.as_bytes(), settings.to_json().to_string().as_bytes())),
        ));
        (
            if before.is_some() { ChangeKind::Update } else { ChangeKind::Create },
            format!("writes to {}", settings.topic),
        )
    } else {
        let is_about = |key: &&TopicKey| matches!(key, TopicKey::Settings(own) | TopicKey::Journal(own, _) if own == name);
        records.extend(
            values.keys().filter(|_| before.is_some()).filter(is_about).map(|key| (key.to_string(), None)),
        );
        (ChangeKind::Delete, String::new())
    };
    let producer = cluster.own().producer(&[("client.id", CLIENT_ID), ("linger.ms", "0")]).map_err(failed)?;
    let records: Vec<_> = records.iter().map(|(key, value)| (key.as_bytes(), value.as_deref())).collect();
    // Owners need not be allowed to change ACLs, so the node gives the webhook's user its right.
    let admin = cluster.own().admin(&[("client.id", CLIENT_ID)]).map_err(failed)?;
    let event = cluster.event(AuditKind::Change(kind), caller, "webhook").on("WEBHOOK", name).with(&detail);
    let audited = cluster.begin_change(event).await.map_err(failed)?;

    if let Some(rule) = new_rule.clone() {
        admin.create_acls(&[rule].into()).await.into_values().collect::<Result<(), _>>().map_err(failed)?;
    }
    topic.send(&producer, &records).await.map_err(failed)?;
    if let Some(rule) = old_rule.filter(|rule| new_rule.as_ref() != Some(rule)) {
        admin.delete_acls(&[rule.into()]).await.map_err(failed)?;
    }
    audited.succeed().await;
    Ok(json!({}))
}
