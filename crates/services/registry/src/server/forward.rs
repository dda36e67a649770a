//! Makes changes if this registry is the leader, and otherwise forwards them to the leader.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use ottla_http::HttpRequest;
use ottla_service::{AuditKind, ChangeKind, ServiceContext};
use tokio::time::{Instant, sleep};

use super::http::MEDIA_TYPE;
use super::store::{LEADER_TIMEOUT, NO_LEADER, Store};
use crate::api::{self, Reply, Request, Rights};
use crate::error::ApiError;

/// Marks a forwarded request, which must not be forwarded again.
pub(super) const FORWARDED: &str = "X-Forward";

/// How long the leader may take to answer a forwarded request.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a registry reads its topic for what the leader has written.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before a change is tried again during an election.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// A request that changes something.
pub(super) struct Change<'a> {
    pub(super) context: &'a ServiceContext,
    pub(super) rights: Rights<'a>,
    pub(super) request: &'a Request,
    pub(super) method: &'a str,
    /// Path and query as the client sent them.
    pub(super) target: &'a str,
    pub(super) is_forwarded: bool,
}

/// How an attempt has ended.
enum Attempt {
    Final(Result<Reply, ApiError>),
    /// No leader has taken the change, so another attempt cannot make it twice.
    NotMade(Reply),
}

impl Change<'_> {
    /// Tries until a leader takes the change, which outlasts an election.
    pub(super) async fn make(&self, store: &Store) -> Result<Reply, ApiError> {
        // The leader checks again, unless it is Confluent's registry or an older node.
        store.read(|state| self.rights.check(state, self.request)).await??;
        if !store.has_leader()
            && let Some(reply) =
                store.change_of_mirror(|state| api::change(state, self.request, self.rights)).await
        {
            return reply;
        }
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            match self.attempt(store).await {
                Attempt::Final(reply) => return reply,
                Attempt::NotMade(reply) if self.is_forwarded || Instant::now() >= deadline => {
                    return Ok(reply);
                }
                Attempt::NotMade(_) => sleep(RETRY_BACKOFF).await,
            }
        }
    }

    async fn attempt(&self, store: &Store) -> Attempt {
        match store.leader().await {
            Err(error) => Attempt::Final(Err(error)),
            Ok(None) => match self.make_as_leader(store).await {
                Err(error) if error.code == NO_LEADER => Attempt::NotMade(error.into()),
                reply => Attempt::Final(reply),
            },
            Ok(Some(_)) if self.is_forwarded => {
                let problem = "the request was forwarded to this registry, which is not the leader";
                Attempt::NotMade(ApiError::new(NO_LEADER, problem).into())
            }
            Ok(Some(url)) => self.forward(store, &url).await,
        }
    }

    /// Serializers register the same schema at each start, which the audit log leaves out.
    async fn make_as_leader(&self, store: &Store) -> Result<Reply, ApiError> {
        let kind = match self.request.method {
            api::Method::Post => ChangeKind::Create,
            api::Method::Delete => ChangeKind::Delete,
            api::Method::Get | api::Method::Put => ChangeKind::Update,
        };
        let cluster = &self.rights.cluster;
        let mut audited = None;
        let begin = async {
            let event = cluster
                .event(AuditKind::Change(kind), self.rights.caller, self.method)
                .on("SCHEMA", &self.request.path.join("/"));
            audited = Some(cluster.begin_change(event).await.map_err(|cause| ApiError::new(503, cause))?);
            Ok(())
        };

        // After an error, the records may be written all the same.
        let reply =
            store.change(|state| api::change(state, self.request, self.rights), Box::pin(begin)).await?;
        if let Some(mut audited) = audited {
            audited.event = audited.event.with(&reply.body);
            audited.succeed().await;
        }
        Ok(reply)
    }

    async fn forward(&self, store: &Store, url: &str) -> Attempt {
        let failed = |cause: &dyn Display| {
            let problem =
                format!("the request could not be forwarded to the leader of the registries, {url}: {cause}");
            ApiError::new(50003, problem)
        };
        // Any user with the right to join the group can name an address there. Only a registry can name it in the topic.
        let ticket = self.context.forwarding_authorization(self.rights.caller);
        let is_unproven = ticket.is_some() && !store.has_announced(url);
        match self.send(url, ticket.as_deref().filter(|_| !is_unproven)).await {
            // A new leader announces itself a moment after the others know it.
            Ok(reply) if is_unproven && matches!(reply.status, 401 | 403) => {
                Attempt::NotMade(failed(&"it requires a login, but is not a node of this cluster").into())
            }
            // The caller's own login was right.
            Ok(reply) if reply.status == 401 => Attempt::Final(Err(failed(&reply.body))),
            Ok(reply) if has_code(&reply, NO_LEADER) => Attempt::NotMade(reply),
            Ok(reply) => {
                store.catch_up(CATCH_UP_TIMEOUT).await;
                Attempt::Final(Ok(reply))
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                Attempt::NotMade(failed(&error).into())
            }
            Err(error) => Attempt::Final(Err(failed(&error))),
        }
    }

    async fn send(&self, url: &str, ticket: Option<&str>) -> io::Result<Reply> {
        let (host, tls) = match url.split_once("://") {
            Some(("http", host)) => (host, None),
            Some(("https", host)) if self.context.peer_tls.is_some() => (host, self.context.peer_tls.clone()),
            _ => {
                return Err(io::Error::other(
                    "this registry does not have TLS configured; add an https:// listener",
                ));
            }
        };
        let mut headers = vec![("Content-Type", MEDIA_TYPE), ("Accept", MEDIA_TYPE), (FORWARDED, "true")];
        headers.extend(ticket.map(|ticket| ("Authorization", ticket)));
        let request = HttpRequest {
            method: self.method,
            host,
            target: self.target,
            headers: &headers,
            body: &self.request.body,
        };
        let response = request.send_protected(&tls, FORWARD_TIMEOUT).await?;
        Ok(Reply { status: response.status, body: String::from_utf8_lossy(&response.body).into_owned() })
    }
}

fn has_code(reply: &Reply, code: u32) -> bool {
    reply.status >= 400
        && serde_json::from_str::<serde_json::Value>(&reply.body).is_ok_and(|body| body["error_code"] == code)
}
