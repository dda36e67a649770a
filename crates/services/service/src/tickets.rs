//! Tickets, by which one service names its caller to another.
//!
//! A ticket is the id of a node, a time and the caller, signed with a key that the node makes at each start. Another node asks for that
//! key over Kafka's protocol, with its own login. So the ports need no shared secret, and a caller's password goes no further than the
//! first one.

use std::collections::HashMap;
use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ottla_client::{Client, Target};
use ottla_security::Caller;
use ottla_wire::api::sasl_authenticate::SaslAuthenticateRequest;
use tokio::time::Instant;

use crate::{Cluster, HostNode};

/// The scheme of the header `Authorization`.
pub(crate) const SCHEME: &str = ottla_http::TICKET_SCHEME;

/// How long a ticket counts at other nodes, with room for clocks that differ.
pub(crate) const LIFETIME_MS: i64 = 300_000;

/// The expiry of a ticket that counts only at its own node, as long as that runs.
pub(crate) const LOCAL: i64 = 0;

/// A forged ticket makes a node ask another for its key no more often than this.
const FETCH_INTERVAL: Duration = Duration::from_secs(1);

const SIGNATURE_BYTES: usize = 32;

/// The header `Authorization` with a ticket.
pub(crate) fn issue(node: &dyn HostNode, caller: &Caller, expires_ms: i64) -> String {
    let content = [&node.id().to_be_bytes()[..], &expires_ms.to_be_bytes(), &caller.to_bytes()].concat();
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &node.ticket_key()), &content);
    format!("{SCHEME} {}", BASE64_URL_SAFE_NO_PAD.encode([signature.as_ref(), &content].concat()))
}

/// A ticket whose signature is not checked yet.
pub(crate) struct Ticket {
    /// The signature, and what it signs.
    bytes: Vec<u8>,
    issuer: i32,
    expires_ms: i64,
    pub(crate) caller: Caller,
}

impl Ticket {
    pub(crate) fn read(text: &str) -> Option<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (issuer, rest) = bytes.get(SIGNATURE_BYTES..)?.split_first_chunk()?;
        let (expires_ms, caller) = rest.split_first_chunk()?;
        let (issuer, expires_ms) = (i32::from_be_bytes(*issuer), i64::from_be_bytes(*expires_ms));
        Some(Self { issuer, expires_ms, caller: Caller::from_bytes(caller)?, bytes })
    }

    fn is_signed_by(&self, key: &[u8]) -> bool {
        let (signature, content) = self.bytes.split_at(SIGNATURE_BYTES);
        hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), content, signature).is_ok()
    }
}

/// The keys of other nodes.
#[derive(Default)]
pub(crate) struct TicketKeys {
    known: parking_lot::Mutex<HashMap<i32, Vec<u8>>>,
    /// Locked while a key is fetched.
    fetcher: tokio::sync::Mutex<Option<Fetcher>>,
}

struct Fetcher {
    client: Client,
    /// When each broker was last asked.
    asked: HashMap<i32, Instant>,
}

impl TicketKeys {
    /// Whether a node of this cluster has issued the ticket, and it still counts.
    pub(crate) async fn accepts(&self, cluster: &Cluster, ticket: &Ticket, now_ms: i64) -> bool {
        let Some(node) = cluster.node() else { return false };
        if ticket.issuer == node.id() {
            return (ticket.expires_ms == LOCAL || now_ms < ticket.expires_ms)
                && ticket.is_signed_by(&node.ticket_key());
        }
        let is_signed = || self.known.lock().get(&ticket.issuer).is_some_and(|key| ticket.is_signed_by(key));
        if now_ms >= ticket.expires_ms || is_signed() {
            return now_ms < ticket.expires_ms;
        }
        // The issuer may have a new key since its restart.
        let mut fetcher = self.fetcher.lock().await;
        if !is_signed()
            && let Some(key) = fetch(&mut fetcher, cluster, ticket.issuer).await
        {
            self.known.lock().insert(ticket.issuer, key);
        }
        is_signed()
    }
}

async fn fetch(fetcher: &mut Option<Fetcher>, cluster: &Cluster, issuer: i32) -> Option<Vec<u8>> {
    if fetcher.is_none() {
        let settings = [
            ("client.id", "ottla-tickets"),
            ("request.timeout.ms", "3000"),
            ("default.api.timeout.ms", "3000"),
        ];
        *fetcher = Some(Fetcher {
            client: Client::new(cluster.own().admin_config(&settings).ok()?),
            asked: HashMap::new(),
        });
    }
    let Fetcher { client, asked } = fetcher.as_mut()?;
    // A forged ticket may name any node, and a request for an unknown one would wait.
    if !client.metadata().known(client.deadline()).await.ok()?.brokers.contains_key(&issuer) {
        client.metadata().request_update();
        return None;
    }
    asked.retain(|_, at| at.elapsed() < FETCH_INTERVAL);
    if asked.insert(issuer, Instant::now()).is_some() {
        return None;
    }
    let message = cluster.node()?.ticket_key_request().to_vec();
    let request =
        SaslAuthenticateRequest { auth_bytes: message.into(), ..SaslAuthenticateRequest::default() };
    match client.request(&Target::Broker(issuer), request).await {
        Ok(answer) if answer.error_code == 0 && !answer.auth_bytes.is_empty() => {
            Some(answer.auth_bytes.to_vec())
        }
        Ok(answer) => {
            tracing::warn!(
                node = issuer,
                problem = answer.error_message.as_deref(),
                "a node refused to provide its ticket key"
            );
            None
        }
        Err(error) => {
            tracing::debug!(node = issuer, %error, "cannot request the ticket key from a node");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeNode, caller};

    fn ticket(expires_ms: i64) -> Ticket {
        let header = issue(&FakeNode::with_acls(&[]), &caller("ann"), expires_ms);
        Ticket::read(header.split_once(' ').unwrap().1).unwrap()
    }

    #[tokio::test]
    async fn own_ticket_counts_until_it_expires() {
        let (cluster, keys) = (FakeNode::with_acls(&[]).cluster(), TicketKeys::default());
        assert_eq!(ticket(LOCAL).caller, caller("ann"));
        assert!(keys.accepts(&cluster, &ticket(LOCAL), 100).await);
        assert!(keys.accepts(&cluster, &ticket(101), 100).await);
        assert!(!keys.accepts(&cluster, &ticket(100), 100).await);
    }

    #[tokio::test]
    async fn changed_ticket_is_refused() {
        let mut changed = ticket(LOCAL);
        *changed.bytes.last_mut().unwrap() ^= 1;
        assert!(!TicketKeys::default().accepts(&FakeNode::with_acls(&[]).cluster(), &changed, 100).await);
    }

    #[tokio::test]
    async fn local_ticket_of_another_node_is_refused() {
        let (cluster, keys) = (FakeNode::with_acls(&[]).cluster(), TicketKeys::default());
        keys.known.lock().insert(2, vec![7; 16]);
        assert!(keys.accepts(&cluster, &Ticket { issuer: 2, ..ticket(101) }, 100).await);
        assert!(!keys.accepts(&cluster, &Ticket { issuer: 2, ..ticket(LOCAL) }, 100).await);
    }
}
