//! Tells all brokers which clients are [members of share groups](ottla_zones::ShareMembers), and so need true leaders.

use std::hash::BuildHasher;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_wire::api::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use ottla_wire::{KafkaString, Uuid};
use ottla_zones::messages::ShareMember;
use ottla_zones::{ClientZone, ENTRY_FEATURE};
use tokio::time::timeout;

use super::{Running, Zones, client_of};
use crate::broker::Broker;
use crate::internode::{LOOKUPS_CHANNEL, Peer};
use crate::request::RequestContext;

/// For so long a member waits until the other brokers know it. If one has missed that, the member returns and is announced again.
const ANNOUNCEMENT_MAX: Duration = Duration::from_secs(1);

fn member_of(context: &RequestContext, zone: ClientZone<'_>) -> ShareMember {
    let client = client_of(context);
    let address = if zone.is_in_id { KafkaString::EMPTY } else { client.address };
    ShareMember { id: client.id, principal: client.principal, address, topics: Vec::new() }
}

impl Running {
    fn key_of(&self, member: &ShareMember) -> u64 {
        self.hasher.hash_one((member.id.as_str(), member.principal.as_str(), member.address.as_str()))
    }
}

impl Zones {
    /// Whether the client reads this topic as a member of a share group.
    pub fn is_share_member(&self, context: &RequestContext, zone: ClientZone<'_>, topic: Uuid) -> bool {
        self.running.get().is_some_and(|running| {
            let members = running.share_members.lock();
            !members.is_empty()
                && members.contains(running.now(), running.key_of(&member_of(context, zone)), topic)
        })
    }

    /// Notes the announcement of a broker.
    pub fn add_share_member(&self, member: &ShareMember) {
        let Some(running) = self.running.get() else { return };
        let key = running.key_of(member);

        let mut members = running.share_members.lock();
        member.topics.iter().for_each(|topic| members.add(running.now(), key, *topic));
    }

    /// Announces the sender of a ShareFetch, if that is due. `topics` are those that it may read, once for each partition and with
    /// whether this broker leads that. A member at another broker than the leader waits, since it asks for metadata next.
    pub async fn announce_share_member(
        &self,
        broker: &Broker,
        context: &RequestContext,
        zone: ClientZone<'_>,
        topics: &[(Uuid, bool)],
    ) {
        let Some(running) = self.running.get() else { return };
        let mut member = member_of(context, zone);
        let key = running.key_of(&member);

        let is_due = |(topic, is_leader): &&(Uuid, bool)| {
            running.share_members.lock().is_due(running.now(), key, *topic, *is_leader)
        };
        member.topics = topics.iter().filter(is_due).map(|(topic, _)| *topic).collect();
        member.topics.sort_unstable();
        member.topics.dedup();
        if member.topics.is_empty() {
            return;
        }
        self.add_share_member(&member);

        let request = OffsetForLeaderEpochRequest {
            unknown_tagged_fields: member.to_fields(),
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
