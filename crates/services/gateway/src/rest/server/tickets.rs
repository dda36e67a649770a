//! Issues tickets for streams, and accepts them instead of logins.

use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use ottla_http::percent;
use ottla_io::now_ms;
use ottla_service::{AclOperation, Login, random_text};
use serde_json::{Value, json};

use super::answer::Incoming;
use super::proxy::Proxy;
use crate::rest::{RestError, TICKET_SECONDS, issuer, read_ticket_topics, ticket, ticket_text};

/// Issues a ticket for topics that the caller may read.
pub(super) fn issue(proxy: &Proxy, login: Login, body: &Value) -> Result<Value, RestError> {
    let topics = read_ticket_topics(body)?;
    topics.iter().try_for_each(|topic| proxy.check(&login.caller, AclOperation::Read, topic))?;
    let text = ticket_text(proxy.peers.node_id, &random_text::<16>());
    if !proxy.tickets.lock().insert(text.clone(), login, topics, now_ms()) {
        return Err(RestError::new(503, "Too many tickets are unused; each ticket expires after a minute"));
    }
    Ok(json!({"ticket": text, "expires_in": TICKET_SECONDS}))
}

/// The caller of a stream: the user of the ticket, or else the caller that logs in.
pub(super) async fn login(incoming: &Incoming<'_>, topic: &str) -> Result<Login, RestError> {
    let (proxy, head) = (incoming.proxy, incoming.head);
    let Some(ticket) = ticket(head.uri.query().unwrap_or_default()) else {
        return proxy.login(head).await;
    };
    let redeemed = match issuer(&ticket) {
        Some(node_id) if node_id != proxy.peers.node_id => redeem_there(proxy, node_id, &ticket, topic).await,
        _ => proxy.tickets.lock().redeem(&ticket, topic, now_ms()),
    };
    redeemed.ok_or_else(wrong_ticket)
}

fn wrong_ticket() -> RestError {
    let problem = "The ticket was already used, is older than a minute, or is for other topics; request a new \
         ticket with POST /stream/tickets";
    RestError::new(RestError::LOGIN, problem)
}

/// Uses a ticket of another node.
async fn redeem_there(proxy: &Arc<Proxy>, node_id: i32, ticket: &str, topic: &str) -> Option<Login> {
    let path = format!("/stream/tickets/{}/{}", percent::encode(ticket), percent::encode(topic));
    let answer = proxy.peers.send(&proxy.clients.admin, node_id, ("DELETE", &path)).await?;
    let body: Value = serde_json::from_slice(&answer.body).ok().filter(|_| answer.status == 200)?;
    Login::from_json(&body, |user| proxy.context.cluster.node().is_some_and(|node| node.has_user(user)))
}

/// Answers another node that uses a ticket of this one.
pub(super) fn redeem(proxy: &Proxy, ticket: &str, topic: &str) -> Result<Response, RestError> {
    let login = proxy.tickets.lock().redeem(ticket, topic, now_ms()).ok_or_else(wrong_ticket)?;
    Ok(login.to_json().to_string().into_response())
}
