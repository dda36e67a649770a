//! The JSON API of the page, one file for each part.
//!
//! `GET` requests change nothing; `POST` and `DELETE` requests do. Long responses are JSON lines, the last of which may be an `error`.

mod board_rows;
mod board_topic;
mod boards;
mod chosen_schema;
mod connector_letters;
mod connector_plugins;
mod connector_secrets;
mod connectors;
mod copies;
mod cost;
mod dead_letters;
mod decoder;
mod demo;
mod flow;
mod group_offsets;
mod groups;
mod history;
mod message_counts;
mod messages;
mod moves;
mod nodes;
mod overview;
mod page;
mod permissions;
mod pipelines;
pub(crate) mod places;
mod produce;
mod questions;
mod queues;
mod reader;
mod review;
mod rights;
mod scan;
mod schemas;
mod search;
mod sql;
mod sql_keys;
mod storage;
mod topic_use;
mod topics;
mod webhooks;

use std::sync::Arc;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use ottla_connect::connector_config::BuiltInCheck;
use ottla_gateway::shared::secret_topics::is_secret_topic;
use ottla_registry::api::{Method, Request};
use ottla_security::{AclOperation, ResourceType};
use serde_json::{Map, Value};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

pub(crate) use self::board_rows::check_hidden;
pub(crate) use self::connector_secrets::PasswordSettings;
pub(crate) use self::questions::ask as ask_question;
pub(crate) use self::sql::{Server as SqlServer, next_line, row};
use crate::Questions;
use crate::core::masks::{Mask, Masks};
use crate::core::roles::Role;
use crate::server::HostNode;
use crate::server::access::ClusterAccess;
use crate::server::error::ApiError;

/// A response or an error.
type Answer = Result<Response, ApiError>;

/// The context of a request.
#[derive(Clone)]
pub(crate) struct Context {
    /// The clients of the user who asks.
    pub(crate) access: Arc<ClusterAccess>,
    pub(crate) services: Arc<Services>,
    /// None if there is no sign-in.
    pub(crate) user: Option<String>,
    /// None if no role names the user.
    pub(crate) role: Option<Role>,
    /// Whether the user sees the hidden fields of messages, and topics with secrets.
    pub(crate) sees_all: bool,
}

impl Context {
    /// The fields of a topic that the user must not see.
    fn mask(&self, topic: &str) -> Mask {
        if self.sees_all { Mask::default() } else { self.services.masks.of(topic) }
    }

    /// Refuses to read or write the messages of a topic with secrets.
    fn check_secrets(&self, topic: &str) -> Result<(), ApiError> {
        check_secrets(topic, self.sees_all)
    }

    /// Refuses SQL below the role `administer`, unless ACLs protect the topics with secrets, and hidden fields stay hidden.
    fn check_sql(&self, hides_fields: bool) -> Result<(), ApiError> {
        let has_acls = self.services.cluster.as_ref().is_some_and(ottla_service::Cluster::has_acls);
        let cause = match () {
            () if self.sees_all => return Ok(()),
            () if !has_acls || self.access.ports.sql.as_ref().is_some_and(|port| !port.checks_rights) => {
                "SQL is not restricted by ACLs here and could show topics that contain passwords"
            }
            () if !hides_fields && !self.services.masks.is_empty() => {
                "this SQL could show fields that ottla.console.masks hides"
            }
            () if let Some(topic) = self.open_secret_topic() => {
                &format!("your ACLs let SQL access {topic}, which may contain passwords")
            }
            () => return Ok(()),
        };
        Err(ApiError::new(403, format!("{cause}, so it needs the role administer")))
    }

    /// The same for the engine of queries, which also runs the tiles of boards.
    fn check_query(&self) -> Result<(), ApiError> {
        let engine = self.services.questions.as_ref().zip(self.access.caller.as_ref());
        self.check_sql(engine.is_some_and(|(engine, caller)| engine.hides_fields(caller)))
    }

    /// A topic with secrets that the ACLs let the user read or write. A query can compute a name, so its text proves nothing.
    fn open_secret_topic(&self) -> Option<String> {
        let node = self.services.cluster.as_ref()?.node()?;
        let is_open = |topic: &String| {
            [AclOperation::Read, AclOperation::Write].into_iter().any(|operation| {
                self.access
                    .caller
                    .as_ref()
                    .is_none_or(|caller| node.allows(caller, operation, ResourceType::Topic, topic))
            })
        };
        node.topic_names(&is_secret_topic).into_iter().find(is_open)
    }

    /// Refuses to copy messages with hidden fields, which the user could read elsewhere.
    fn check_copy(&self, topic: &str) -> Result<(), ApiError> {
        self.check_secrets(topic)?;
        if self.mask(topic).is_empty() {
            return Ok(());
        }
        let problem = format!(
            "messages of {topic} have hidden fields, so copying them needs the role administer: see ottla.console.masks"
        );
        Err(ApiError::new(403, problem))
    }
}

/// Refuses a topic with secrets unless the user sees all. Writing counts, too: a message there can create a connector or a webhook.
fn check_secrets(topic: &str, sees_all: bool) -> Result<(), ApiError> {
    if sees_all || !is_secret_topic(topic) {
        return Ok(());
    }
    let problem = format!(
        "{topic} may contain passwords, so its messages need the role administer: see ottla.console.roles"
    );
    Err(ApiError::new(403, problem))
}

/// Services that all users share.
pub(crate) struct Services {
    /// `bootstrap.servers`, for the commands that the page shows.
    pub(crate) bootstrap_servers: String,
    /// The hidden fields of messages.
    pub(crate) masks: Masks,
    /// Whether a connector runs without Java.
    pub(crate) is_built_in: BuiltInCheck,
    pub(crate) create_pipeline: crate::CreatePipeline,
    /// Limits searches and live views.
    pub(crate) readers: places::Places,
    /// Limits open boards.
    pub(crate) viewers: places::Places,
    /// Held from reading a board until its change is written.
    pub(crate) board_changes: tokio::sync::Mutex<()>,
    /// The task that writes the demo's records. Locked while the demo starts, stops or is removed.
    pub(crate) demo: tokio::sync::Mutex<Option<JoinHandle<()>>>,
    /// The engine for questions.
    pub(crate) questions: Option<Arc<dyn Questions>>,
    /// The surrounding node, unless the console is standalone.
    pub(crate) node: Option<Arc<dyn HostNode>>,
    /// Clients with the rights of that node itself.
    pub(crate) node_access: Option<ClusterAccess>,
    /// Threads for one search in the logs of that node.
    pub(crate) search_threads: usize,
    /// Limits the threads of all searches that run at the same time.
    pub(crate) search_turns: Semaphore,
    /// Knows teams and quotas, if the console is a node's.
    pub(crate) cluster: Option<ottla_service::Cluster>,
    /// Decrypt the settings of webhooks.
    pub(crate) keys: Option<ottla_service::Keys>,
}

impl Context {
    /// A permit for a search or a live view.
    fn reader(&self) -> Result<places::TakenPlace, ApiError> {
        let busy =
            || ApiError::new(503, "too many searches and live views are open; close one and try again");
        self.services.readers.take(self.user.as_deref()).ok_or_else(busy)
    }
}

/// Answers a request of the page.
///
/// # Errors
///
/// The request is malformed, or the cluster refuses it.
pub(crate) async fn answer(context: &Context, request: &Request) -> Answer {
    use Method::{Delete, Get, Post};
    let path: Vec<&str> = request.path.iter().skip(1).map(String::as_str).collect();
    if matches!((request.method, &path[..]), (Post, ["boards"] | ["boards", _, "tiles" | "definition", ..])) {
        context.check_query()?;
    }

    // Boxed, since otherwise every request would need the memory of the largest future.
    let answered: BoxFuture<'_, Answer> = match (request.method, &path[..]) {
        (Get, ["overview"]) => Box::pin(overview::show(context)),
        (Get, ["cluster"]) => Box::pin(overview::identity(context)),
        (Get, ["flow"]) => Box::pin(flow::show(context)),
        (Get, ["cost"]) => Box::pin(cost::show(context, request)),
        (Get, ["history"]) => Box::pin(history::of_node(context, request)),
        (Get, ["traffic"]) => Box::pin(history::of_traffic(context, None, request)),
        (Get, ["message-counts"]) => Box::pin(message_counts::list(context)),
        (Get, ["topics"]) => Box::pin(topics::list(context)),
        (Post, ["topics"]) => Box::pin(topics::create(context, request)),
        (Get, ["topics", topic]) => Box::pin(topics::show(context, topic)),
        (Delete, ["topics", topic]) => Box::pin(topics::delete(context, topic)),
        (Get, ["nodes", node]) => Box::pin(nodes::show(context, node)),
        (Post, ["nodes", node]) => Box::pin(nodes::configure(context, node, request)),
        (Get, ["topics", topic, "history"]) => Box::pin(history::of_traffic(context, Some(topic), request)),
        (Get, ["topics", topic, "moves"]) => Box::pin(moves::preview(context, topic, request)),
        (Post, ["topics", topic, "moves"]) => Box::pin(moves::start(context, topic, request)),
        (Get, ["topics", topic, "storage"]) => Box::pin(storage::show(context, topic)),
        (Get, ["topics", topic, "use"]) => Box::pin(topic_use::show(context, topic)),
        (Post, ["topics", topic, "copies"]) => Box::pin(copies::start(context, topic, request)),
        (Post, ["topics", topic, "empty"]) => Box::pin(topics::empty(context, topic)),
        (Post, ["topics", topic, "configs"]) => Box::pin(topics::configure(context, topic, request)),
        (Post, ["topics", topic, "partitions"]) => Box::pin(topics::add_partitions(context, topic, request)),
        (Get, ["topics", topic, "messages"]) => Box::pin(messages::read(context, topic, request)),
        (Post, ["topics", topic, "messages"]) => Box::pin(produce::send(context, topic, request)),
        (Get, ["topics", topic, partition, offset]) => {
            Box::pin(messages::one(context, topic, partition, offset, request))
        }
        (Post, ["topics", topic, partition, offset, "return"]) => {
            Box::pin(dead_letters::send_back(context, topic, partition, offset, request))
        }
        (Get, ["groups"]) => Box::pin(groups::list(context)),
        (Get, ["groups", group]) => Box::pin(groups::show(context, group)),
        (Delete, ["groups", group]) => Box::pin(groups::delete(context, group)),
        (Get, ["groups", group, "history"]) => Box::pin(history::of_group(context, group, request)),
        (Get, ["groups", group, "plan"]) => Box::pin(group_offsets::plan(context, group, request)),
        (Post, ["groups", group, "offsets"]) => Box::pin(group_offsets::set(context, group, request)),
        (Get, ["access"]) => Box::pin(permissions::list(context)),
        (Get, ["access", "explanation"]) => Box::pin(review::explain(context, request)),
        (Get, ["access", "resource"]) => Box::pin(review::of_resource(context, request)),
        (Get, ["access", "principal"]) => Box::pin(review::of_principal(context, request)),
        (Get, ["teams"]) => Box::pin(review::teams(context)),
        (Post, ["access", "acls"]) => Box::pin(permissions::create_acls(context, request)),
        (Post, ["access", "acls", "delete"]) => Box::pin(permissions::delete_acls(context, request)),
        (Post, ["access", "users"]) => Box::pin(permissions::set_user(context, request)),
        (Delete, ["access", "users", name]) => Box::pin(permissions::delete_user(context, name)),
        (Post, ["access", "quotas"]) => Box::pin(permissions::set_quotas(context, request)),
        (_, ["schemas", rest @ ..]) => Box::pin(schemas::answer(context, rest, request)),
        (_, ["connector-plugins", rest @ ..]) => Box::pin(connector_plugins::answer(context, rest, request)),
        (_, ["connectors", rest @ ..]) => Box::pin(connectors::answer(context, rest, request)),
        (Post, ["pipelines"]) => Box::pin(pipelines::create(context, request)),
        (Get, ["webhooks"]) => Box::pin(webhooks::list(context)),
        (Post, ["sql"]) => {
            // Its statements can create a connector, which would pass hidden fields on.
            context.check_sql(false)?;
            Box::pin(sql::run(context, request))
        }
        (Post, ["questions"]) => return questions::run(context, request),
        (Get, ["views"]) => return questions::views(context),
        (Get, ["boards"]) => Box::pin(boards::list(context)),
        (Post, ["boards"]) => Box::pin(boards::create(context, request)),
        (Get, ["boards", board]) => Box::pin(boards::show(context, board)),
        (Post, ["boards", board]) => Box::pin(boards::rename(context, board, request)),
        (Delete, ["boards", board]) => Box::pin(boards::delete(context, board)),
        (Post, ["boards", board, "definition"]) => Box::pin(boards::define(context, board, request)),
        (Get, ["boards", board, "rows"]) => Box::pin(board_rows::follow(context, board)),
        (Post, ["boards", board, "tiles"]) => Box::pin(boards::pin(context, board, request)),
        (Post, ["boards", board, "tiles", tile]) => {
            Box::pin(boards::change_tile(context, board, tile, request))
        }
        (Delete, ["boards", board, "tiles", tile]) => Box::pin(boards::remove_tile(context, board, tile)),
        (Get, ["demo"]) => Box::pin(demo::show(context)),
        (Post, ["demo"]) => Box::pin(demo::change(context, demo::Action::Start)),
        (Post, ["demo", "stop"]) => Box::pin(demo::change(context, demo::Action::Stop)),
        (Delete, ["demo"]) => Box::pin(demo::change(context, demo::Action::Remove)),
        (method, _) => {
            let path = request.path.join("/");
            return Err(ApiError::not_found(format!("the console has no endpoint {method:?} /{path}")));
        }
    };
    answered.await
}

/// A response with a JSON value.
pub(crate) fn reply(value: &Value) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}

/// A string in a body.
fn text<'a>(body: &'a Map<String, Value>, key: &str) -> Result<&'a str, ApiError> {
    let missing = || ApiError::bad_request(format!("'{key}' must be a string"));
    body.get(key).and_then(Value::as_str).ok_or_else(missing)
}

/// An optional integer in a body.
fn number<T: TryFrom<i64>>(body: &Map<String, Value>, key: &str) -> Result<Option<T>, ApiError> {
    let wrong = || ApiError::bad_request(format!("'{key}' must be an integer in its range"));
    match body.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => value.as_i64().and_then(|number| T::try_from(number).ok()).map(Some).ok_or_else(wrong),
    }
}

/// Parses an integer of a path or parameter.
fn parse<T: std::str::FromStr>(text: &str, what: &str) -> Result<T, ApiError> {
    text.parse().map_err(|_| ApiError::bad_request(format!("{what} must be an integer, not '{text}'")))
}
