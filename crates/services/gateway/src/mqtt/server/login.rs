//! From CONNECT to a session.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;

use ottla_mqtt::Message;
use ottla_mqtt::codec::{Connect, Fault, Reason, Version};
use ottla_mqtt::connection::{SentMessage, Session, SessionParts, Source};
use ottla_service::AclOperation;

use super::catch_up::Behind;
use super::client::Client;
use super::credentials::Credentials;
use super::device::Device;
use crate::mqtt::{Claim, ClaimedWill, RETAINED_TOPIC, StoredSession};

pub(super) fn fault(reason: Reason, message: &str) -> Fault {
    Fault { reason, message: format!("CONNECT: {message}") }
}

fn unavailable(problem: &str) -> Fault {
    tracing::warn!(problem, "MQTT clients cannot log in at the moment");
    fault(Reason::ServerUnavailable, "the node cannot store sessions at the moment")
}

impl Client {
    /// Checks who the client is, and finds its session.
    pub(super) async fn log_in(&mut self, connect: &Connect) -> Result<Option<Session>, Fault> {
        if self.counted.is_surplus {
            return Err(fault(
                Reason::ServerBusy,
                "the node has reached the client limit ottla.mqtt.connections",
            ));
        }
        let (logins, certificate) = (&self.broker.logins, self.certificate.take());
        let credentials = Credentials {
            user: connect.user_name.as_deref().unwrap_or_default(),
            password: connect.password.as_ref().map_or(&[], |password| &*password.0),
            certificate: certificate.as_ref(),
            address: self.address,
        };
        let login = credentials.log_in(logins).await?;
        self.login_end = Box::pin(logins.ended(&login));
        let caller = login.caller;
        let name = credentials.name(&caller, logins.rules()).to_owned();
        let mut device = Device::new(&self.broker, caller, &name, &connect.client_id);
        self.offers.client_id = Arc::clone(&device.client_id);
        self.offers.inbox.topics.get_or_init(|| device.topics.clone());
        let will = match &connect.will {
            None => None,
            Some(will) => {
                let kafka_topic = device.topics.kafka_topic(&will.topic).map(str::to_owned);
                let kafka_topic = kafka_topic
                    .filter(|topic| device.may(&self.broker, AclOperation::Write, topic))
                    .ok_or_else(|| {
                        fault(
                            Reason::NotAuthorized,
                            "the client may not publish to the topic of its will message",
                        )
                    })?;
                Some((kafka_topic, will))
            }
        };
        let session_expiry = match connect.version {
            Version::V31 | Version::V3 if connect.clean_start => 0,
            Version::V31 | Version::V3 => u32::MAX,
            Version::V5 => connect.properties.session_expiry_interval.unwrap_or(0),
        };
        let keeps_session = session_expiry > 0;
        self.will_topic = will.as_ref().map(|(kafka_topic, _)| kafka_topic.clone());
        // No other client has a name that this node has just made up.
        if *connect.client_id == *self.fresh_client_id && !keeps_session && will.is_none() {
            self.device = Some(device);
            return Ok(None);
        }
        let will = will.map(|(kafka_topic, will)| ClaimedWill {
            // The will is published when the session ends, if that is earlier.
            delay: will.properties.will_delay_interval.unwrap_or(0).min(session_expiry),
            kafka_topic,
            message: Message::from_will(will, &connect.client_id),
            caller: Some(device.caller.clone()),
        });
        let sessions = &self.broker.sessions;
        sessions.topic.ready().await.map_err(|error| unavailable(&error.to_string()))?;
        device.check_client_id(&self.broker, connect.clean_start)?;
        let (node, run, owner) = (sessions.node, sessions.run.clone(), device.owner());
        let claim = Claim { node, run, owner, clean_start: connect.clean_start, keeps_session, will };
        let claimed =
            self.broker.claim(&connect.client_id, &claim).await.map_err(|problem| unavailable(&problem))?;
        self.device = Some(device);
        self.kept = Some(sessions.watch(&claimed.id));
        self.claim = Some(claimed.id);
        self.keeps_session = keeps_session;
        // The stored session names its owner, and no longer says that it has ended.
        self.is_changed = true;
        let session = claimed.session.filter(|_| !connect.clean_start);
        // The new session replaces the former ones once it is stored.
        if keeps_session {
            self.former = claimed.former;
        } else {
            self.broker.forget_sessions(&connect.client_id, &claimed.former).await;
        }
        if session.is_none() {
            self.broker.forget_received(&connect.client_id).await;
        }
        let Some(stored) = session else { return Ok(None) };
        Ok(Some(self.restore(stored, claimed.received).await))
    }

    /// Subscribes to the filters of a session. The client first gets what came while it was away.
    async fn restore(&mut self, stored: StoredSession, received: Vec<NonZeroU16>) -> Session {
        let mut sent = Vec::new();
        let mut repeats = BTreeMap::<&str, BTreeMap<_, _>>::new();
        for message in &stored.sent {
            let topic: Arc<str> = message.topic.as_str().into();
            let of_topic = stored.positions.get(&message.topic);
            let mark = of_topic.and_then(|position| position.mark);
            let position = self.broker.position(&topic, mark, message.partition, message.offset);
            let is_found = if message.topic == RETAINED_TOPIC {
                let retained = self.broker.retained_at(message.offset);
                let is_found = retained.is_some();
                self.offers.add_retained(retained.into_iter().collect(), &Source::Live);
                is_found
            } else {
                let place = (message.partition, message.offset);
                of_topic.is_some()
                    && repeats.entry(&message.topic).or_default().insert(place, position).is_none()
            };
            if is_found {
                sent.push(SentMessage { packet_id: message.packet_id, position, qos: message.qos });
            }
        }
        for (filter, subscription) in &stored.subscriptions {
            // A client that has lost the right gets nothing, and keeps the subscription.
            let _ = self.subscribe(filter, subscription.options.qos, Some(&stored)).await;
        }
        for hub in self.hubs.clone() {
            let repeats = repeats.remove(&*hub.topic).unwrap_or_default();
            let from = stored.positions.get(&*hub.topic).cloned();
            let from = match from {
                Some(from) => from,
                // A topic that the client could not read before.
                None => {
                    hub.is_ready().await;
                    hub.position()
                }
            };
            let returned_at = Some(hub.position());
            self.offers.add_behind(Behind { hub, from, repeats, returned_at });
        }
        Session::from(SessionParts {
            subscriptions: stored.subscriptions,
            sent,
            released: stored.released,
            received,
            last_packet_id: stored.last_packet_id,
        })
    }
}
