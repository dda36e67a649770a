//! Subscriptions of a client.

use std::sync::Arc;

use ottla_mqtt::codec::{Fault, Qos, Reason};
use ottla_mqtt::connection::{NewSubscription, Source};
use ottla_mqtt::topic::Filter;
use ottla_service::AclOperation;

use super::client::Client;
use super::share::Share;
use crate::mqtt::StoredSession;

/// The refusal of a filter whose messages are all closed to the client.
pub(super) fn no_readable_topic() -> Fault {
    let message = "an ACL or ottla.mqtt.topics denies this client access to its topics".to_owned();
    Fault { reason: Reason::NotAuthorized, message }
}

impl Client {
    /// Answers SUBSCRIBE, and brings the retained messages.
    pub(super) async fn subscribe_all(&mut self, wanted: Vec<NewSubscription>) {
        let mut results = Vec::with_capacity(wanted.len());
        let mut retained = Vec::new();
        for NewSubscription { filter, options, wants_retained } in wanted {
            let result = self.subscribe(&filter, options.qos, None).await;
            if result.is_ok() && wants_retained {
                let topics = self.readable_topics(&filter);
                let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
                if let Some(device) = &self.device {
                    retained.push((self.broker.retained(device, &filter, &topics).await, filter));
                }
            }
            results.push(result);
        }
        self.state.handle_subscribed(&results, self.started.elapsed());
        for (messages, filter) in retained {
            self.offers.add_retained(messages, &Source::Retained(filter));
        }
        // A client that has its answer relies on the subscription, even if the node is killed now.
        self.store_now(true).await;
    }

    /// Looks for the messages of a filter from now on. A client that continues a session reads the earlier ones first.
    pub(super) async fn subscribe(
        &mut self,
        filter: &Filter,
        qos: Qos,
        resumed: Option<&StoredSession>,
    ) -> Result<(), Reason> {
        let result = match filter.share() {
            Some(_) => self.join_share(filter, resumed).await,
            None => self.join_hubs(filter, qos, resumed).await,
        };
        result.map_err(|Fault { reason, message }| {
            if let Some(device) = &self.device {
                let problem =
                    format!("the subscription to {:.200} gets no messages: {message}", filter.as_str());
                self.broker.complain(&device.client_id, self.address, &problem);
            }
            reason
        })
    }

    async fn join_share(&mut self, filter: &Filter, resumed: Option<&StoredSession>) -> Result<(), Fault> {
        let Some(device) = self.device.as_ref().filter(|_| !self.shares.contains_key(filter)) else {
            return Ok(());
        };
        let share = Share::join(&self.broker, device, filter, resumed, &self.offers.shared_sender).await?;
        self.shares.insert(filter.clone(), share);
        Ok(())
    }

    async fn join_hubs(
        &mut self,
        filter: &Filter,
        qos: Qos,
        resumed: Option<&StoredSession>,
    ) -> Result<(), Fault> {
        let topics = self.readable_topics(filter);
        if topics.is_empty() {
            return Err(no_readable_topic());
        }
        let unavailable =
            || Fault { reason: Reason::Unspecified, message: "its Kafka topic cannot be read".to_owned() };
        // For a client that is behind, the filter begins where the hub stands.
        for hub in self
            .hubs
            .iter()
            .filter(|hub| resumed.is_none() && topics.iter().any(|topic| **topic == *hub.topic))
        {
            if !hub.is_ready().await {
                return Err(unavailable());
            }
        }
        let mut is_ready = true;
        for topic in topics {
            let subscriber = (self.offers.subscriber, &self.offers.inbox);
            let start = resumed.map(|session| {
                session.starts.get(&(topic.clone(), filter.clone())).cloned().unwrap_or_default()
            });
            let hub = self.broker.subscribe(&topic, subscriber, (filter, qos), start);
            is_ready &= resumed.is_some() || hub.is_ready().await;
            if !self.hubs.iter().any(|known| Arc::ptr_eq(known, &hub)) {
                self.hubs.push(hub);
            }
        }
        if is_ready { Ok(()) } else { Err(unavailable()) }
    }

    /// The Kafka topics that may have messages for a filter, and that the client may read.
    fn readable_topics(&mut self, filter: &Filter) -> Vec<String> {
        let Some(device) = &mut self.device else { return Vec::new() };
        let mut topics: Vec<String> =
            device.topics.kafka_topics(filter).into_iter().map(str::to_owned).collect();
        topics.retain(|topic| device.may(&self.broker, AclOperation::Read, topic));
        topics
    }

    /// Ends subscriptions.
    pub(super) fn unsubscribe(&mut self, filters: &[Filter]) {
        for filter in filters {
            self.shares.remove(filter);
            self.hubs.iter().for_each(|hub| hub.unsubscribe(self.offers.subscriber, filter));
        }
        self.is_changed = true;
    }
}
