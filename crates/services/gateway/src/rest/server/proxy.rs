//! What all requests share.

use std::sync::Arc;
use std::time::Duration;

use axum::http::request::Parts;
use ottla_client::consumer::MemoryAccount;
use ottla_service::{AclOperation, Caller, LoginError, QuotaKind, ResourceType, ServiceContext};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::codec::Codecs;
use super::feed::Feeds;
use super::instances::Instances;
use super::peers::Peers;
use super::topics::KnownTopics;
use crate::rest::pages::Pages;
use crate::rest::{RestError, Stars, Tickets};
use crate::shared::bodies::Budget;
use crate::shared::clients::Clients;
use crate::shared::node_id;

/// Streams at the same time.
const STREAMS_MAX: usize = 1000;

/// The longest pause of a caller that is over its quota.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(super) struct Proxy {
    pub(super) context: ServiceContext,
    pub(super) clients: Clients,
    pub(super) pages: Pages,
    pub(super) stars: Stars,
    pub(super) codecs: Codecs,
    pub(super) bodies: Budget,
    pub(super) topics: KnownTopics,
    pub(super) instances: Arc<Instances>,
    pub(super) peers: Peers,
    pub(super) tickets: Mutex<Tickets>,
    /// Counts the answers that wait for their callers.
    pub(super) memory: MemoryAccount,
    pub(super) feeds: Arc<Feeds>,
    pub(super) streams: Arc<Semaphore>,
}

impl Proxy {
    pub(super) fn new(context: ServiceContext, clients: Clients, pages: Pages, stars: Stars) -> Self {
        Self {
            codecs: Codecs::new(context.registry.clone()),
            clients,
            pages,
            stars,
            bodies: Budget::default(),
            topics: KnownTopics::default(),
            instances: Arc::default(),
            peers: Peers::new(node_id(&context.cluster), context.peer_tls.clone()),
            tickets: Mutex::default(),
            memory: context.cluster.client_memory(),
            feeds: Arc::default(),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            context,
        }
    }

    /// The login of a request.
    pub(super) async fn login(&self, head: &Parts) -> Result<ottla_service::Login, RestError> {
        let logins = &self.context.logins;
        logins.of_request(&head.headers, &head.extensions).await.map_err(|error| match error {
            LoginError::Missing(_) if logins.rules().takes_passwords && !logins.rules().takes_tokens => {
                RestError::new(RestError::LOGIN, "Log in as a Kafka user with HTTP Basic authentication")
            }
            error => RestError::from(&error),
        })
    }

    /// Whether the caller may do this to a topic. For lists that leave out the others.
    pub(super) fn allows(&self, caller: &Caller, operation: AclOperation, topic: &str) -> bool {
        self.context.cluster.allows(caller, operation, ResourceType::Topic, topic)
    }

    /// Checks that the caller may do this to a topic.
    pub(super) fn check(
        &self,
        caller: &Caller,
        operation: AclOperation,
        topic: &str,
    ) -> Result<(), RestError> {
        let require = |operation| self.context.cluster.require(caller, operation, ResourceType::Topic, topic);
        require(operation)?;
        // A Kafka client finds the topic's leaders only with this right, which an ACL may deny beside the other.
        Ok(require(AclOperation::Describe)?)
    }

    /// Checks that the caller may be a member of a group.
    pub(super) fn check_group(&self, caller: &Caller, group: &str) -> Result<(), RestError> {
        let require = |operation| self.context.cluster.require(caller, operation, ResourceType::Group, group);
        require(AclOperation::Read)?;
        // A Kafka client finds the group's coordinator only with this right, which an ACL may deny beside `Read`.
        Ok(require(AclOperation::Describe)?)
    }

    /// Charges the caller's quota, and lets it wait if it is over.
    pub(super) async fn charge(&self, caller: &Caller, kind: QuotaKind, bytes: usize) {
        let pause = self.pause(caller, kind, bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    /// Charges the caller's quota. Returns how long it must pause.
    pub(super) fn pause(&self, caller: &Caller, kind: QuotaKind, bytes: usize) -> Duration {
        self.context.cluster.charge(caller, kind, bytes).min(PAUSE_MAX)
    }
}
