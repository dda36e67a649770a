//! Tells all brokers which [clients need true leaders](ottla_zones::LeaderClients).

use std::hash::BuildHasher;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use ottla_wire::{KafkaString, Uuid};
use ottla_zones::messages::LeaderClient;
use ottla_zones::{ClientZone, ENTRY_FEATURE};
use tokio::time::timeout;

use super::{Running, Zones, client_of};
use crate::broker::Broker;
use crate::internode::{LOOKUPS_CHANNEL, Peer};
use crate::request::RequestContext;

/// For so long a client waits until the other brokers know it. If one has missed that, the client returns and is announced again.
const ANNOUNCEMENT_MAX: Duration = Duration::from_secs(1);

fn announcement_of(context: &RequestContext, zone: ClientZone<'_>) -> LeaderClient {
    let client = client_of(context);
    let address = if zone.is_in_id { KafkaString::EMPTY } else { client.address };
    LeaderClient { id: client.id, principal: client.principal, address, topics: Vec::new() }
}

impl Running {
    fn key_of(&self, client: &LeaderClient) -> u64 {
        self.hasher.hash_one((client.id.as_str(), client.principal.as_str(), client.address.as_str()))
    }
}

impl Zones {
    /// Whether the client must see the true leaders of this topic.
    pub fn needs_leaders(&self, context: &RequestContext, zone: ClientZone<'_>, topic: Uuid) -> bool {
        self.running.get().is_some_and(|running| {
            let clients = running.leader_clients.lock();
            !clients.is_empty()
                && clients.contains(running.now(), running.key_of(&announcement_of(context, zone)), topic)
        })
    }

    /// Notes the announcement of a broker.
    pub fn add_leader_client(&self, client: &LeaderClient) {
        let Some(running) = self.running.get() else { return };
        let key = running.key_of(client);

        let mut clients = running.leader_clients.lock();
        client.topics.iter().for_each(|topic| clients.add(running.now(), key, *topic));
    }

    /// Announces a client, if that is due. `topics` are those for which it has the permission, each with whether the client is at the
    /// leader. Otherwise the future ends only when the other brokers know it, since the client asks for metadata next.
    pub async fn announce_leader_client(
        &self,
        broker: &Broker,
        context: &RequestContext,
        zone: ClientZone<'_>,
        topics: &[(Uuid, bool)],
    ) {
        let Some(running) = self.running.get() else { return };
        let mut client = announcement_of(context, zone);
        let key = running.key_of(&client);

        let is_due = |(topic, is_leader): &&(Uuid, bool)| {
            running.leader_clients.lock().is_due(running.now(), key, *topic, *is_leader)
        };
        client.topics = topics.iter().filter(is_due).map(|(topic, _)| *topic).collect();
        client.topics.sort_unstable();
        client.topics.dedup();
        if client.topics.is_empty() {
            return;
        }
        self.add_leader_client(&client);

        let request = OffsetForLeaderEpochRequest {
            unknown_tagged_fields: client.to_fields(),
            ..OffsetForLeaderEpochRequest::default()
        };
        let image = broker.metadata.image();
        let others = image.cluster().unfenced().filter(|other| {
            other.id != broker.config.node_id && other.supported_features.contains_key(ENTRY_FEATURE)
        });
        let asked: Vec<_> = others
            .map(|other| running.peers.ask(Peer::Broker(other.id), LOOKUPS_CHANNEL, request.clone().into()))
            .collect();

        let announcing = tokio::spawn(timeout(ANNOUNCEMENT_MAX, join_all(asked)));
        if topics.iter().any(|(_, is_leader)| !is_leader) {
            let _ = announcing.await;
        }
    }
}
