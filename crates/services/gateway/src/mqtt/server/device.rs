//! Who a client is, and what it may do.

use std::sync::Arc;

use ottla_io::now_ms;
use ottla_mqtt::codec::{Fault, Reason};
use ottla_mqtt::topic::CallerTopics;
use ottla_service::{AclOperation, Caller, ResourceType};

use super::broker::Broker;
use super::credentials::has_logins;
use super::inbox::LogMessage;
use crate::mqtt::{RETAINED_TOPIC, SESSIONS_TOPIC};

/// How long an answer about a right counts.
const ACL_CACHE_MS: i64 = 1000;

/// A client that is logged in.
#[derive(Clone)]
pub(super) struct Device {
    pub(super) caller: Caller,
    pub(super) client_id: Arc<str>,
    /// Which Kafka topic has which MQTT topics for this client.
    pub(super) topics: CallerTopics,
    rights: Vec<Right>,
}

#[derive(Clone)]
struct Right {
    operation: AclOperation,
    topic: Arc<str>,
    is_granted: bool,
    until_ms: i64,
}

impl Device {
    /// `user` is the name that counts for `%u`.
    pub(super) fn new(broker: &Broker, caller: Caller, user: &str, client_id: &str) -> Self {
        Self {
            caller,
            client_id: client_id.into(),
            topics: broker.topics.for_caller(user, client_id),
            rights: Vec::new(),
        }
    }

    /// The user that owns the client's session. None without a login.
    pub(super) fn owner(&self) -> Option<String> {
        (!self.caller.is_anonymous()).then(|| self.caller.principal.to_string())
    }

    /// Checks that no other user has a connection or a session with this client id. A user that may delete all sessions may end this one.
    pub(super) fn check_client_id(&self, broker: &Broker, clean_start: bool) -> Result<(), Fault> {
        // Owners may be left from a time when the cluster had logins.
        if !has_logins(broker.logins.rules()) && !broker.cluster.has_acls() {
            return Ok(());
        }
        let own = self.owner();
        let is_free = broker
            .sessions
            .table
            .lock()
            .owner(&self.client_id, now_ms())
            .is_none_or(|owner| Some(owner) == own.as_deref());
        if is_free
            || clean_start
                && broker.cluster.allows(
                    &self.caller,
                    AclOperation::Delete,
                    ResourceType::Topic,
                    SESSIONS_TOPIC,
                )
        {
            return Ok(());
        }
        let message = "CONNECT: another user has a session with this client id; choose another id, or end that session by connecting \
                       with a clean session as its user or as a super user";
        Err(Fault { reason: Reason::ClientIdNotValid, message: message.to_owned() })
    }

    /// Whether the client gets a message now. Its right may be gone, and the first rule of `ottla.mqtt.topics` that matches may name
    /// another Kafka topic. For a retained message, the topic of that rule counts.
    pub(super) fn may_receive(&mut self, broker: &Broker, message: &LogMessage) -> bool {
        let name = &message.message.topic;
        if *message.topic != *RETAINED_TOPIC {
            return self.topics.mqtt_topic(&message.topic, name.as_bytes()).is_some()
                && self.may(broker, AclOperation::Read, &message.topic);
        }
        let topic = self.topics.kafka_topic(name).map(str::to_owned);
        topic.is_some_and(|topic| self.may(broker, AclOperation::Read, &topic))
    }

    /// Whether the client may do this to a Kafka topic. An answer may be a second old.
    pub(super) fn may(&mut self, broker: &Broker, operation: AclOperation, topic: &str) -> bool {
        let now = now_ms();
        let known =
            self.rights.iter_mut().find(|right| right.operation == operation && *right.topic == *topic);
        if let Some(right) = &known
            && now < right.until_ms
        {
            return right.is_granted;
        }
        let is_granted = broker.cluster.require(&self.caller, operation, ResourceType::Topic, topic).is_ok();
        let until_ms = now + ACL_CACHE_MS;
        match known {
            Some(right) => (right.is_granted, right.until_ms) = (is_granted, until_ms),
            None => self.rights.push(Right { operation, topic: topic.into(), is_granted, until_ms }),
        }
        is_granted
    }
}
