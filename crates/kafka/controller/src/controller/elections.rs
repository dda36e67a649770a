//! Changes of leaders and in-sync replicas when brokers come and go.

use ottla_wire::metadata::broker_registration_change::BrokerRegistrationChangeRecord;
use ottla_wire::metadata::unregister_broker::UnregisterBrokerRecord;
use ottla_wire::{ErrorCode, Uuid};

use super::Controller;
use super::error::ApiError;
use super::index::TopicIdPartition;
use super::partition_change::{Election, PartitionChange};
use crate::features::MetadataVersion;
use crate::image::{NO_LEADER, PartitionRegistration, RecordLoss, TopicImage};
use crate::outcome::VersionedRecord;

/// A change of a broker's state that is not in the image yet.
#[derive(Debug, Clone, Copy)]
pub(super) enum BrokerTransition {
    /// It leaves all ISRs and leads no partition.
    Leaves(i32),
    /// The same for a broker that is still running. Its partitions only get leaders without missing records.
    HandsOver(i32),
    /// It can lead again.
    Comes(i32),
    /// It restarts and may have lost records, so it is no eligible leader replica.
    LostRecords(i32),
}

impl BrokerTransition {
    /// Whether a broker can lead after the change; `None` if the change does not affect it.
    fn may_lead(self, broker: i32) -> Option<bool> {
        match self {
            Self::Leaves(leaving) | Self::HandsOver(leaving) if leaving == broker => Some(false),
            Self::LostRecords(unclean) if unclean == broker => Some(false),
            Self::Comes(coming) if coming == broker => Some(true),
            _ => None,
        }
    }

    /// The broker that leaves all ISRs.
    fn out_of_sync(self) -> Option<i32> {
        match self {
            Self::Leaves(broker) | Self::HandsOver(broker) | Self::LostRecords(broker) => Some(broker),
            Self::Comes(_) => None,
        }
    }
}

impl Controller {
    /// Begins a change of a partition, without any requested value.
    pub(super) fn partition_change<'a>(
        &'a self,
        version: MetadataVersion,
        topic: &TopicImage,
        partition_id: i32,
        partition: &'a PartitionRegistration,
    ) -> PartitionChange<'a> {
        let cluster = self.image.cluster();
        PartitionChange {
            id: TopicIdPartition { topic: topic.id, partition: partition_id },
            partition,
            image: &self.image,
            survivors: self.active.as_ref().map(|active| &active.survivors),
            may_wait: true,
            version,
            min_isr: self.min_isr(topic),
            elr_enabled: self.image.features().is_elr_enabled(),
            is_acceptable_leader: Box::new(move |broker| {
                cluster.is_active(broker) && self.is_replica_online(partition, broker)
            }),
            default_directory: Box::new(move |broker| self.default_directory(version, broker)),
            election: Election::Online,
            target_isr: partition.isr.clone(),
            target_replicas: partition.replicas.clone(),
            target_removing: partition.removing_replicas.clone(),
            target_adding: partition.adding_replicas.clone(),
            target_recovery_state: partition.leader_recovery_state,
            moved: None,
            unclean_shutdown: None,
        }
    }

    fn is_replica_online(&self, partition: &PartitionRegistration, broker: i32) -> bool {
        let registration = self.image.cluster().broker(broker);
        let directory = partition.directory(broker);
        registration
            .zip(directory)
            .is_some_and(|(registration, directory)| registration.has_online_directory(directory))
    }

    /// The log directory of a new replica, if it is known.
    pub(super) fn default_directory(&self, version: MetadataVersion, broker: i32) -> Uuid {
        if !version.has_directories() {
            return Uuid::MIGRATING_DIRECTORY;
        }
        let registration = self.image.cluster().broker(broker);
        registration.map_or(Uuid::UNASSIGNED_DIRECTORY, |registration| registration.default_directory())
    }

    /// The kind of election for a partition. Records are not given up while a replica that has them may return: a
    /// broker that refused connections was fenced on a guess, long before Apache Kafka would fence it.
    pub(super) fn election_of(&self, topic: &TopicImage, partition: &PartitionRegistration) -> Election {
        let may_return =
            |&broker: &i32| self.active.as_ref().is_some_and(|active| active.sessions.may_return(broker));
        let is_awaited = partition.isr.iter().chain(&partition.elr).any(may_return);
        if self.allows_unclean_elections(topic) && !is_awaited { Election::Unclean } else { Election::Online }
    }

    /// Changes the leaders and ISRs of all partitions that the broker's transition affects.
    pub(super) fn follow_transition(
        &self,
        version: MetadataVersion,
        transition: BrokerTransition,
        partitions: impl IntoIterator<Item = TopicIdPartition>,
        records: &mut Vec<VersionedRecord>,
    ) {
        for id in partitions {
            let Some(topic) = self.image.topics().topic(id.topic) else { continue };
            let Some(partition) = topic.partitions.get(&id.partition) else { continue };
            let mut change = self.partition_change(version, topic, id.partition, partition);
            change.is_acceptable_leader = Box::new(move |broker| {
                let may_lead = transition.may_lead(broker);
                may_lead.unwrap_or_else(|| self.image.cluster().is_active(broker))
                    && self.is_replica_online(partition, broker)
            });
            change.election = match transition {
                BrokerTransition::HandsOver(broker) if broker == partition.leader => Election::Online,
                _ => self.election_of(topic, partition),
            };
            change.target_isr.retain(|&broker| transition.out_of_sync() != Some(broker));
            if let BrokerTransition::LostRecords(broker) = transition {
                change.unclean_shutdown = Some(broker);
            }
            push_change(change, records);
        }
    }

    /// Fences a broker: it leads no partition, and clients no longer see it.
    pub(super) fn fence(&self, version: MetadataVersion, broker: i32, records: &mut Vec<VersionedRecord>) {
        let Some(registration) = self.image.cluster().broker(broker) else { return };
        self.follow_transition(version, BrokerTransition::Leaves(broker), self.index.in_isr(broker), records);
        let record =
            BrokerRegistrationChangeRecord { fenced: 1, ..change_of_broker(broker, registration.epoch) };
        records.push(VersionedRecord::new(record, 0));
    }

    /// A fenced broker did not return in time, so its partitions may continue without its records.
    pub(super) fn give_up(&self, version: MetadataVersion, broker: i32, records: &mut Vec<VersionedRecord>) {
        let partitions = self.index.in_isr(broker).into_iter().chain(self.index.in_elr(broker));
        let waiting = partitions.filter(|id| self.is_leaderless(*id));
        self.follow_transition(version, BrokerTransition::Leaves(broker), waiting, records);
    }

    /// Unfences a broker, which may become leader of partitions that have none.
    pub(super) fn unfence(
        &self,
        version: MetadataVersion,
        broker: i32,
        epoch: i64,
        records: &mut Vec<VersionedRecord>,
    ) {
        let record = BrokerRegistrationChangeRecord { fenced: -1, ..change_of_broker(broker, epoch) };
        records.push(VersionedRecord::new(record, 0));
        self.follow_transition(
            version,
            BrokerTransition::Comes(broker),
            self.index.led_by(NO_LEADER),
            records,
        );
    }

    /// Holds the elections that have waited for a report, or for the end of that wait. `broker` is any active one.
    pub(super) fn elect_by_report(
        &mut self,
        version: MetadataVersion,
        broker: i32,
        records: &mut Vec<VersionedRecord>,
    ) {
        let due = self.active.as_mut().map(|active| active.survivors.take_due());
        let waiting = due.into_iter().flatten().filter(|id| self.is_leaderless(*id));
        self.follow_transition(version, BrokerTransition::Comes(broker), waiting, records);
    }

    fn is_leaderless(&self, id: TopicIdPartition) -> bool {
        self.image.topics().partition(id.topic, id.partition).is_some_and(|partition| !partition.has_leader())
    }

    /// Moves leaderships away from a broker that is stopping.
    pub(super) fn begin_controlled_shutdown(
        &self,
        version: MetadataVersion,
        broker: i32,
        epoch: i64,
        records: &mut Vec<VersionedRecord>,
    ) {
        let is_known =
            self.image.cluster().broker(broker).is_some_and(|broker| broker.in_controlled_shutdown);
        if !is_known {
            let record = BrokerRegistrationChangeRecord {
                in_controlled_shutdown: 1,
                ..change_of_broker(broker, epoch)
            };
            records.push(VersionedRecord::new(record, 1));
        }
        self.follow_transition(version, BrokerTransition::Leaves(broker), self.index.in_isr(broker), records);
    }

    /// Updates the partitions of a broker that registers with another incarnation.
    pub(super) fn follow_restart(
        &self,
        version: MetadataVersion,
        broker: i32,
        was_clean: bool,
        records: &mut Vec<VersionedRecord>,
    ) {
        let in_isr = self.index.in_isr(broker);
        if was_clean || !self.image.features().is_elr_enabled() {
            self.follow_transition(version, BrokerTransition::Leaves(broker), in_isr, records);
            return;
        }
        let lost = BrokerTransition::LostRecords(broker);
        self.follow_transition(version, lost, in_isr, records);
        self.follow_transition(version, lost, self.index.in_elr(broker), records);
    }

    /// Removes a broker from the cluster.
    pub(super) fn unregister(
        &self,
        version: MetadataVersion,
        broker: i32,
        epoch: i64,
        records: &mut Vec<VersionedRecord>,
    ) {
        let leaves = BrokerTransition::Leaves(broker);
        self.follow_transition(version, leaves, self.index.in_isr(broker), records);
        self.follow_transition(version, leaves, self.index.in_elr(broker), records);
        let record = UnregisterBrokerRecord {
            broker_id: broker,
            broker_epoch: epoch,
            ..UnregisterBrokerRecord::default()
        };
        records.push(VersionedRecord::new(record, 0));
    }

    fn prefers_slow_broker(&self, partition: &PartitionRegistration) -> bool {
        partition.has_leader() && partition.replicas.first().is_some_and(|&preferred| self.is_slow(preferred))
    }

    /// Moves leadership back to preferred replicas, for at most `max` partitions.
    pub(super) fn elect_preferred_leaders(
        &self,
        version: MetadataVersion,
        max: usize,
    ) -> Vec<VersionedRecord> {
        let mut records = Vec::new();
        for id in self.index.imbalanced() {
            if records.len() >= max {
                break;
            }
            let Some(topic) = self.image.topics().topic(id.topic) else { continue };
            let Some(partition) = topic.partitions.get(&id.partition) else { continue };
            if self.prefers_slow_broker(partition) {
                continue;
            }
            let mut change = self.partition_change(version, topic, id.partition, partition);
            change.election = Election::Preferred;
            push_change(change, &mut records);
        }
        records
    }

    /// Elects leaders for partitions that have none and allow unclean elections, for at most `max` partitions.
    pub(super) fn elect_unclean_leaders(&self, version: MetadataVersion, max: usize) -> Vec<VersionedRecord> {
        let mut records = Vec::new();
        for id in self.index.led_by(NO_LEADER) {
            if records.len() >= max {
                break;
            }
            let Some(topic) = self.image.topics().topic(id.topic) else { continue };
            let Some(partition) = topic.partitions.get(&id.partition) else { continue };
            if self.election_of(topic, partition) == Election::Unclean {
                let mut change = self.partition_change(version, topic, id.partition, partition);
                change.election = Election::Unclean;
                push_change(change, &mut records);
            }
        }
        records
    }

    /// Elects a leader on request.
    pub(super) fn elect_leader(
        &self,
        version: MetadataVersion,
        topic_name: &str,
        partition_id: i32,
        election: Election,
        records: &mut Vec<VersionedRecord>,
    ) -> Result<(), ApiError> {
        let unknown = |message: String| ApiError::new(ErrorCode::UnknownTopicOrPartition, message);
        let topic = self.image.topics().topic_by_name(topic_name);
        let topic = topic.ok_or_else(|| unknown(format!("No such topic as {topic_name}")))?;
        let partition = topic.partitions.get(&partition_id);
        let partition =
            partition.ok_or_else(|| unknown(format!("No such partition as {topic_name}-{partition_id}")))?;
        let is_needed = match election {
            Election::Preferred => !partition.has_preferred_leader(),
            Election::Online | Election::Unclean => !partition.has_leader(),
        };
        if !is_needed {
            return Err(ApiError::plain(ErrorCode::ElectionNotNeeded));
        }
        if election == Election::Preferred && self.prefers_slow_broker(partition) {
            return Err(ApiError::plain(ErrorCode::PreferredLeaderNotAvailable));
        }
        let mut change = self.partition_change(version, topic, partition_id, partition);
        change.election = election;
        change.may_wait = false;
        if push_change(change, records) {
            return Ok(());
        }
        Err(ApiError::plain(match election {
            Election::Preferred => ErrorCode::PreferredLeaderNotAvailable,
            Election::Online | Election::Unclean => ErrorCode::EligibleLeadersNotAvailable,
        }))
    }
}

/// Adds the record of a change. Returns whether there is one.
pub(super) fn push_change(change: PartitionChange<'_>, records: &mut Vec<VersionedRecord>) -> bool {
    let version = change.version.partition_record_version();
    let topics = change.image.topics();
    let Some((record, loss)) = change.build() else { return false };
    // The loss comes first, since a controller may fail between two records.
    if let Some((loss, topic)) = loss.zip(topics.topic(record.topic_id)) {
        let (name, RecordLoss { partition, broker, .. }) = (&topic.name, loss);
        let from = loss.from.map_or_else(String::new, |offset| format!(" from offset {offset} on"));
        tracing::warn!(
            "{name}-{partition} may have lost records{from}: the new leader is broker {broker}, whose \
             replica was not in sync or has suffered a power loss or damage"
        );
        records.push(loss.record());
    }
    records.push(VersionedRecord::new(record, version));
    true
}

pub(super) fn change_of_broker(broker: i32, epoch: i64) -> BrokerRegistrationChangeRecord {
    BrokerRegistrationChangeRecord {
        broker_id: broker,
        broker_epoch: epoch,
        ..BrokerRegistrationChangeRecord::default()
    }
}
