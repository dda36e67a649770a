//! Shared subscriptions: each message goes to one of the clients that share a filter, on whichever nodes they are. Kafka's share groups
//! do that.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::{ConsumerError, ConsumerRecords};
use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer};
use ottla_client::{ClientError, TopicPartition};
use ottla_io::now_ms;
use ottla_mqtt::codec::{Fault, Reason};
use ottla_mqtt::connection::{Position, Source};
use ottla_mqtt::topic::Filter;
use ottla_service::{AclOperation, ResourceType};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::broker::Broker;
use super::device::Device;
use super::offers::Offer;
use super::share_group::ShareGroup;
use super::subscribing::no_readable_topic;
use crate::mqtt::StoredSession;

/// Records that a client gets at a time. The others of the share get theirs meanwhile.
const RECORDS_MAX: usize = 20;

/// The longest wait for records.
const POLL: Duration = Duration::from_secs(5);

/// The pause after a failure, and between checks of a right that is gone.
const PAUSE: Duration = Duration::from_secs(1);

/// A client's part of a shared subscription. The client leaves its groups when this is dropped.
pub(super) struct Share {
    /// The name of each group, and the way to the client's member in it.
    members: Vec<(String, mpsc::UnboundedSender<Position>)>,
}

impl Share {
    /// The client has the message.
    pub(super) fn acknowledge(&self, position: Position) {
        for (_, acknowledged) in &self.members {
            // A member that has not offered the message ignores this.
            let _ = acknowledged.send(position);
        }
    }

    /// The names of the share groups.
    pub(super) fn groups(&self) -> impl Iterator<Item = String> {
        self.members.iter().map(|(group, _)| group.clone())
    }

    /// Joins the share groups of a filter. The subscription of a `resumed` session goes on, and waits for rights that it lacks.
    pub(super) async fn join(
        broker: &Arc<Broker>,
        device: &Device,
        filter: &Filter,
        resumed: Option<&StoredSession>,
        offers: &mpsc::Sender<Offer>,
    ) -> Result<Self, Fault> {
        let mut share = Self { members: Vec::new() };
        let mut refusal = no_readable_topic();
        for group in ShareGroup::all(&device.topics, filter) {
            let (sender, acknowledged) = mpsc::unbounded_channel();
            let mut member = Member {
                broker: Arc::clone(broker),
                device: device.clone(),
                filter: filter.clone(),
                group: group.clone(),
                offers: offers.clone(),
                acknowledged,
                outstanding: HashMap::new(),
            };
            if let Some(session) = resumed {
                let is_from_earlier_version = session.share_groups.is_empty();
                tokio::spawn(member.resume(is_from_earlier_version));
            } else if !member.may_read_group() {
                refusal.message =
                    format!("the user needs the Read permission on the group {:.200}", group.name);
                continue;
            } else if member.readable_topics().is_empty() {
                continue;
            } else {
                let failed = |message| Fault { reason: Reason::Unspecified, message };
                member.begin().await.map_err(|error| failed(error.to_string()))?;
                tokio::spawn(member.run());
                if !group.has_member(&broker.clients.admin).await {
                    return Err(failed(format!(
                        "timed out while joining the share group {:.200}; subscribe again",
                        group.name
                    )));
                }
            }
            share.members.push((group.name, sender));
        }
        if share.members.is_empty() { Err(refusal) } else { Ok(share) }
    }
}

/// A client in one share group.
struct Member {
    broker: Arc<Broker>,
    device: Device,
    filter: Filter,
    group: ShareGroup,
    offers: mpsc::Sender<Offer>,
    acknowledged: mpsc::UnboundedReceiver<Position>,
    /// Records that the client has not acknowledged.
    outstanding: HashMap<Position, (TopicPartition, i64)>,
}

impl Member {
    fn may_read_group(&self) -> bool {
        self.broker
            .cluster
            .require(&self.device.caller, AclOperation::Read, ResourceType::Group, &self.group.name)
            .is_ok()
    }

    /// The group's topics that the client may read at the moment.
    fn readable_topics(&mut self) -> Vec<Arc<str>> {
        let mut topics = if self.may_read_group() { self.group.topics.clone() } else { Vec::new() };
        topics.retain(|topic| self.device.may(&self.broker, AclOperation::Read, topic));
        topics
    }

    /// Prepares the group for a new subscription. A share ends with its last session (MQTT 5, 4.8.2), so without another one it gets only
    /// later messages.
    async fn begin(&self) -> Result<(), ClientError> {
        let Self { broker, group, filter, .. } = self;
        // The broker keeps the sender.
        let _ = broker.has_topics.subscribe().wait_for(|has_topics| *has_topics).await;
        group.configure(&broker.clients.admin).await?;
        broker.sessions.topic.ready().await.map_err(|error| ClientError::Invalid(error.to_string()))?;
        let now = now_ms();
        let is_held = broker.sessions.table.lock().all_sessions().any(|(client, session)| {
            client != &*self.device.client_id && session.holds_share(filter, &group.name, now)
        });
        if is_held { Ok(()) } else { group.begin_now(broker).await }
    }

    async fn resume(self, is_from_earlier_version: bool) {
        while !self.acknowledged.is_closed() {
            let admin = &self.broker.clients.admin;
            let prepared = match self.group.configure(admin).await {
                Ok(()) if is_from_earlier_version => self.group.inherit_offsets(admin, &self.filter).await,
                configured => configured,
            };
            let Err(error) = prepared else { break };
            self.wait_after(&error.into()).await;
        }
        self.run().await;
    }

    /// Offers messages until the client leaves. A client without rights is no member, since the group would keep partitions for it.
    async fn run(mut self) {
        while !self.acknowledged.is_closed() {
            let topics = self.readable_topics();
            if topics.is_empty() {
                sleep(PAUSE).await;
                continue;
            }
            match self.consumer(&topics) {
                Ok(mut consumer) => {
                    self.consume(&mut consumer, &topics).await;
                    self.leave(consumer).await;
                }
                Err(error) => self.wait_after(&error).await,
            }
        }
    }

    fn consumer(&self, topics: &[Arc<str>]) -> Result<ShareConsumer, ConsumerError> {
        let mut consumer = self.broker.clients.share_consumer(&self.group.name, RECORDS_MAX)?;
        consumer.subscribe(topics.iter().map(|topic| &**topic))?;
        Ok(consumer)
    }

    async fn wait_after(&self, error: &ConsumerError) {
        tracing::warn!(%error, filter = self.filter.as_str(), "a shared MQTT subscription failed; retrying");
        sleep(PAUSE).await;
    }

    /// Returns when the client leaves, or its rights change.
    async fn consume(&mut self, consumer: &mut ShareConsumer, topics: &[Arc<str>]) {
        loop {
            let polled = tokio::select! {
                polled = consumer.poll(POLL) => polled,
                () = until_closed(&mut self.acknowledged) => return,
            };
            let offers = match polled {
                Ok(records) => self.offers_of(consumer, &records),
                Err(error) => {
                    self.wait_after(&error).await;
                    Vec::new()
                }
            };
            if self.readable_topics() != topics {
                return;
            }
            for offer in offers {
                if self.offers.send(offer).await.is_err() {
                    return;
                }
            }
            while !self.outstanding.is_empty() {
                let Some(position) = self.acknowledged.recv().await else { return };
                if let Some((partition, offset)) = self.outstanding.remove(&position) {
                    // After its lock has expired, the record belongs to another client; so too below.
                    let _ = consumer.acknowledge_offset(&partition, offset, AcknowledgeType::Accept);
                }
            }
        }
    }

    /// The group's messages among these records. No member wants the others.
    fn offers_of(&mut self, consumer: &mut ShareConsumer, records: &ConsumerRecords) -> Vec<Offer> {
        let mut offers = Vec::new();
        for record in records.iter() {
            let name = record.key().and_then(|key| str::from_utf8(key).ok());
            let is_meant = name
                .is_some_and(|name| self.group.has(&self.device.topics, &self.filter, record.topic(), name));
            let topic = self.group.topics.iter().find(|topic| is_meant && ***topic == *record.topic());
            if let Some(message) =
                topic.and_then(|topic| self.broker.message(topic, None, &record)).map(Arc::new)
            {
                let partition = TopicPartition::new(record.topic(), record.partition());
                self.outstanding.insert(message.position, (partition, record.offset().0));
                offers.push(Offer { message, source: Source::Shared(self.filter.clone()) });
            } else {
                let _ = consumer.acknowledge(&record, AcknowledgeType::Accept);
            }
        }
        offers
    }

    /// Gives the messages that the client has not acknowledged to the others.
    async fn leave(&mut self, mut consumer: ShareConsumer) {
        for (partition, offset) in std::mem::take(&mut self.outstanding).into_values() {
            let _ = consumer.acknowledge_offset(&partition, offset, AcknowledgeType::Release);
        }
        if let Err(error) = consumer.close().await {
            tracing::debug!(%error, "cannot release a client's shared messages; they are redelivered when their locks expire");
        }
    }
}

/// Ends once the client has left. Acknowledgements that come meanwhile are for its other groups.
async fn until_closed(acknowledged: &mut mpsc::UnboundedReceiver<Position>) {
    while acknowledged.recv().await.is_some() {}
}
