//! What all requests share.

use std::sync::Arc;
use std::time::Duration;

use ottla_security::{AclOperation, QuotaKind};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::RestConfig;
use super::codec::Codec;
use super::feed::Feeds;
use super::instances::Instances;
use super::peers::Peers;
use super::reader::HeldBytes;
use super::topics::KnownTopics;
use crate::rest::{RestError, Tickets};
use crate::shared::bodies::Budget;
use crate::shared::clients::Clients;
use crate::shared::passwords::Passwords;
use crate::{Caller, HostNode};

/// Streams at the same time.
const STREAMS_MAX: usize = 1000;

/// The longest pause of a caller that is over its quota.
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(super) struct Proxy {
    pub(super) node: Arc<dyn HostNode>,
    pub(super) clients: Clients,
    pub(super) codec: Codec,
    /// None if callers need no login.
    pub(super) passwords: Option<Passwords>,
    pub(super) is_encrypted: bool,
    pub(super) bodies: Budget,
    pub(super) topics: KnownTopics,
    pub(super) instances: Arc<Instances>,
    pub(super) peers: Peers,
    pub(super) tickets: Mutex<Tickets>,
    pub(super) held_bytes: HeldBytes,
    pub(super) feeds: Arc<Feeds>,
    pub(super) streams: Arc<Semaphore>,
}

impl Proxy {
    pub(super) fn new(config: RestConfig, clients: Clients) -> Self {
        Self {
            passwords: config.needs_login.then(|| Passwords::new(Arc::clone(&config.node))),
            codec: Codec::new(config.schema_registry.as_deref()),
            node: config.node,
            clients,
            is_encrypted: config.tls.is_some(),
            bodies: Budget::default(),
            topics: KnownTopics::default(),
            instances: Arc::default(),
            peers: Peers::new(config.node_id, config.peer_tls),
            tickets: Mutex::default(),
            held_bytes: HeldBytes::default(),
            feeds: Arc::default(),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        }
    }

    /// Whether the caller may do this to a topic.
    ///
    /// # Errors
    ///
    /// It may not.
    pub(super) fn check(
        &self,
        caller: &Caller,
        operation: AclOperation,
        topic: &str,
    ) -> Result<(), RestError> {
        if self.node.allows(caller, operation, topic) {
            return Ok(());
        }
        Err(RestError::forbidden(&operation.to_string().to_lowercase(), &format!("topic {topic}")))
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
        self.node.charge(caller, kind, bytes).min(PAUSE_MAX)
    }
}
