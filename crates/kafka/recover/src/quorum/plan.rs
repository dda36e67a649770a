//! Decides the records with which a survivor continues the metadata log.
//!
//! The lost nodes may have gone on without the survivor. So epochs and producer ids leap beyond all that they can have used, and
//! directories of partitions count even if the metadata do not know them.

use std::collections::{BTreeMap, BTreeSet};

use ottla_config::ServerConfig;
use ottla_controller::VersionedRecord;
use ottla_controller::features::MetadataVersion;
use ottla_controller::image::{
    ConfigResourceType, LeaderRecoveryState, NO_LEADER, PartitionRegistration, RecordLoss,
};
use ottla_quorum::offline::EPOCH_LEAP;
use ottla_raft::ReplicaKey;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::Uuid;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::abort_transaction::AbortTransactionRecord;
use ottla_wire::metadata::broker_registration_change::BrokerRegistrationChangeRecord;
use ottla_wire::metadata::config::ConfigRecord;
use ottla_wire::metadata::producer_ids::ProducerIdsRecord;
use ottla_wire::metadata::topic::TopicRecord;

use super::{StoredLog, Survivor};
use crate::{Loss, RecoverError, Verdict, id_list};

const PRODUCER_ID_LEAP: i64 = 1 << 32;

/// The start of 2026, in seconds.
const CLOCK_START: i64 = 1_767_225_600;

/// A directory with a higher number is not taken for a partition that the metadata lack.
const PARTITIONS_MAX: i32 = 100_000;

/// What makes a survivor the only voter.
#[derive(Debug)]
pub struct Plan {
    pub(super) voter: ReplicaKey,
    pub(super) epoch: LeaderEpoch,
    pub(super) records: Vec<VersionedRecord>,
    /// The logs that become the only complete copy of their partition.
    pub(super) last_copies: Vec<StoredLog>,
    /// The topics that get partitions which only the disks know.
    pub adopted: BTreeSet<String>,
    /// What may be lost.
    pub losses: Vec<Loss>,
}

struct Planner<'a> {
    survivor: &'a Survivor,
    lost: &'a BTreeSet<i32>,
    version: MetadataVersion,
    now: Timestamp,
    plan: Plan,
}

/// The logs of one topic by partition.
type Logs<'a> = BTreeMap<i32, &'a StoredLog>;

/// An epoch that no node has used. It follows the clock, so that a later recovery of another survivor gets a higher one.
fn leap(epoch: LeaderEpoch, now: Timestamp) -> LeaderEpoch {
    let by_clock = (now.0 / 1000 - CLOCK_START).clamp(0, 1 << 29) as i32;
    LeaderEpoch(epoch.0.saturating_add(EPOCH_LEAP).max(by_clock))
}

impl Plan {
    /// The plan for a cluster that has lost these nodes.
    ///
    /// # Errors
    ///
    /// If this node cannot be the voter.
    pub fn new(
        survivor: &Survivor,
        config: &ServerConfig,
        lost: &BTreeSet<i32>,
        now: Timestamp,
    ) -> Result<Self, RecoverError> {
        let (metadata, version) = (&survivor.metadata, check(survivor, config, lost)?);
        let epoch = leap(metadata.epoch.max(metadata.election.epoch), now);
        let plan = Self {
            voter: survivor.key,
            epoch,
            records: Vec::new(),
            last_copies: Vec::new(),
            adopted: BTreeSet::new(),
            losses: Vec::new(),
        };
        let mut planner = Planner { survivor, lost, version, now, plan };
        if metadata.has_open_transaction {
            planner.push(AbortTransactionRecord::default());
        }
        let next_producer_id = metadata.image.next_producer_id().max(0).saturating_add(PRODUCER_ID_LEAP);
        planner.push(ProducerIdsRecord {
            broker_id: -1,
            broker_epoch: -1,
            next_producer_id,
            ..Default::default()
        });
        planner.plan_topics(config);
        for broker in metadata.image.cluster().unfenced().filter(|broker| lost.contains(&broker.id)) {
            let (broker_id, broker_epoch) = (broker.id, broker.epoch);
            planner.push(BrokerRegistrationChangeRecord {
                broker_id,
                broker_epoch,
                fenced: 1,
                ..Default::default()
            });
        }
        // The end of a long report is what stays on the screen.
        planner
            .plan
            .losses
            .sort_by_key(|loss| (!loss.partition.starts_with('_'), std::cmp::Reverse(loss.verdict)));
        Ok(planner.plan)
    }
}

fn check(
    survivor: &Survivor,
    config: &ServerConfig,
    lost: &BTreeSet<i32>,
) -> Result<MetadataVersion, RecoverError> {
    let (id, image) = (config.node_id, &survivor.metadata.image);
    let Some(version) = image.features().metadata_version() else {
        return Err(RecoverError(format!("node {id} has no metadata; run this on a node that has metadata")));
    };
    let voters = survivor.other_voters();
    let is_other =
        |other: &&i32| **other != id && (voters.contains(other) || image.cluster().broker(**other).is_some());
    Err(RecoverError(if !config.process_roles.controller {
        let listener =
            config.listeners.controller_listener_names.first().map_or("CONTROLLER", String::as_str);
        format!(
            "node {id} is not a controller. In its configuration file, set \
             process.roles=broker,controller, add {listener}://HOST:PORT to listeners, remove \
             controller.quorum.voters, and set controller.quorum.bootstrap.servers=HOST:PORT; other \
             nodes need the last two changes, too. Then run this again"
        )
    } else if let Some(dir) = survivor.unreadable.first() {
        format!("a log directory cannot be read: {dir}; mount its disk, or remove it from log.dirs")
    } else if survivor.key.directory_id.is_none() {
        "the directory has no id yet; start the node once, stop it, and run this again".to_owned()
    } else if let Some(other) = lost.iter().find(|other| !is_other(other)) {
        format!("--lost specifies {other}, which is not another node in this node's metadata")
    } else {
        return Ok(version);
    }))
}

impl Planner<'_> {
    fn push(&mut self, record: impl Into<MetadataRecord>) {
        self.plan.records.push(VersionedRecord { record: record.into(), version: 0 });
    }

    fn leave_out(&mut self, log: &StoredLog, cause: &str) {
        if log.end > log.start {
            let reason = format!("{cause}, so the node renames {} to *-stray", log.path.display());
            let (partition, start, end) = (log.partition.to_string(), log.start, Some(log.end));
            self.plan.losses.push(Loss { verdict: Verdict::LeftOut, partition, start, end, reason });
        }
    }

    fn plan_topics(&mut self, config: &ServerConfig) {
        let (metadata, known) = (&self.survivor.metadata, self.survivor.metadata.image.topics());
        let mut topics: BTreeMap<&str, (Uuid, Logs<'_>)> =
            known.iter().map(|topic| (&*topic.name, (topic.id, Logs::new()))).collect();
        let mut used_ids: BTreeSet<_> =
            known.iter().map(|topic| topic.id).chain(metadata.deleted_topics.clone()).collect();
        for log in self.survivor.logs.iter().filter(|log| !log.is_stray && config.process_roles.broker) {
            let (name, index) = (log.partition.topic.as_str(), log.partition.partition);
            if let Some(id) = log
                .topic_id
                .filter(|id| index < PARTITIONS_MAX && !topics.contains_key(name) && used_ids.insert(*id))
            {
                topics.insert(name, (id, Logs::new()));
            }
            match topics.get_mut(name) {
                Some((id, _)) if log.topic_id.is_some_and(|own| own != *id) => {
                    self.leave_out(log, "another topic has the same name")
                }
                Some((id, logs)) if index < PARTITIONS_MAX || known.partition(*id, index).is_some() => {
                    logs.insert(index, log);
                }
                _ => self.leave_out(log, "its topic was deleted, or is unknown"),
            }
        }
        for (name, (id, logs)) in topics {
            let count = match known.topic(id) {
                Some(topic) => topic.partitions.len() as i32,
                None => self.create_topic(name, id, config),
            };
            for index in 0..count.max(logs.keys().next_back().map_or(0, |last| last + 1)) {
                self.plan_partition(name, id, index, logs.get(&index).copied());
            }
        }
    }

    /// Its settings are lost, so it keeps all records. Returns its least number of partitions: coordinators place keys by that.
    fn create_topic(&mut self, name: &str, topic_id: Uuid, config: &ServerConfig) -> i32 {
        let (count, policy) = match name {
            "__consumer_offsets" => (config.keys.group_coordinator.offsets_topic_num_partitions, "compact"),
            "__transaction_state" => {
                (config.keys.transaction.transaction_state_log_num_partitions, "compact")
            }
            "__share_group_state" => {
                (config.keys.share_coordinator.share_coordinator_state_topic_num_partitions, "delete")
            }
            _ => (1, "delete"),
        };
        self.push(TopicRecord { name: name.into(), topic_id, ..Default::default() });
        for (key, value) in [("cleanup.policy", policy), ("retention.ms", "-1"), ("retention.bytes", "-1")] {
            self.push(ConfigRecord {
                resource_type: ConfigResourceType::Topic.id(),
                resource_name: name.into(),
                name: key.into(),
                value: Some(value.into()),
                ..Default::default()
            });
        }
        count
    }

    fn plan_partition(&mut self, name: &str, id: Uuid, index: i32, log: Option<&StoredLog>) {
        let (image, own) = (&self.survivor.metadata.image, self.survivor.key.id);
        let (mut state, loss) = match image.topics().partition(id, index) {
            Some(state) => self.without_lost(state, log),
            None => {
                self.plan.adopted.insert(name.to_owned());
                let state = only_replica(own, log.map_or(Uuid::UNASSIGNED_DIRECTORY, |log| log.directory));
                (state, Some((Verdict::MayBeLost, "the partition is not in this node's metadata".to_owned())))
            }
        };
        if let Some((verdict, reason)) = loss {
            if state.leader == own && state.isr == [own] && state.elr.is_empty() {
                self.plan.last_copies.extend(log.cloned());
            }
            let (partition, start) = (format!("{name}-{index}"), log.map_or(Offset(0), |log| log.end));
            self.plan.losses.push(Loss { verdict, partition, start, end: None, reason });
            // A partition without a leader loses nothing until an election, which the controller records.
            if verdict == Verdict::Lost && state.leader == own {
                let loss = RecordLoss {
                    topic_id: id,
                    partition: index,
                    from: Some(start),
                    broker: own,
                    time: self.now,
                };
                self.plan.records.push(loss.record());
            }
        }
        if let Some(log) = log.filter(|_| !state.replicas.contains(&own)) {
            self.leave_out(log, "its replicas are on other nodes");
        }
        state.leader_epoch =
            leap(log.map_or(state.leader_epoch, |log| log.epoch.max(state.leader_epoch)), self.now);
        state.partition_epoch = state.partition_epoch.saturating_add(EPOCH_LEAP);
        let record = state.to_record(id, index, self.version, image.features().is_elr_enabled()).into();
        self.plan.records.push(VersionedRecord { record, version: self.version.partition_record_version() });
    }

    /// The state in which no lost node is waited for, if another has a copy; and what that means for the offsets behind `log`.
    fn without_lost(
        &self,
        before: &PartitionRegistration,
        log: Option<&StoredLog>,
    ) -> (PartitionRegistration, Option<(Verdict, String)>) {
        let (own, mut state) = (self.survivor.key.id, before.clone());
        if !before.replicas.iter().any(|id| self.lost.contains(id)) {
            return (state, None);
        }
        let left = |ids: &[i32]| -> Vec<i32> {
            ids.iter()
                .copied()
                .filter(|id| !self.lost.contains(id) && (*id != own || log.is_some()))
                .collect()
        };
        let (isr, elr) = (left(&before.isr), left(&before.elr));
        let complete = [&isr[..], &elr].concat();
        let loss = if complete.iter().any(|id| *id != own) {
            state.leader = isr
                .iter()
                .find(|id| **id == before.leader)
                .or_else(|| isr.first())
                .copied()
                .unwrap_or(NO_LEADER);
            state.last_known_elr = if state.has_leader() { Vec::new() } else { vec![complete[0]] };
            (state.isr, state.elr) = (isr, elr);
            (
                Verdict::MayBeLost,
                format!("only records that are missing from the in-sync replicas on {}", id_list(complete)),
            )
        } else if let Some(log) = log {
            let place = state.replicas.iter().position(|id| *id == own).unwrap_or(state.replicas.len());
            state.replicas.resize(state.replicas.len().max(place + 1), own);
            state.directories.resize(state.replicas.len(), log.directory);
            state.directories[place] = log.directory;
            (state.leader, state.isr, state.elr, state.last_known_elr) =
                (own, vec![own], Vec::new(), Vec::new());
            // Even if it seems in sync, the lost nodes may have copied later records to the store. This makes it look there.
            state.leader_recovery_state = LeaderRecoveryState::Recovering;
            match complete.is_empty() {
                true => (Verdict::Lost, "this replica was out of sync".to_owned()),
                false => (Verdict::MayBeLost, "in sync, as far as this node knows".to_owned()),
            }
        } else {
            if before.has_leader() {
                (state.leader, state.last_known_elr) = (NO_LEADER, vec![before.leader]);
            }
            match id_list(left(&before.replicas)) {
                none if none.is_empty() => {
                    (Verdict::Lost, format!("its only replicas were on {}", id_list(&before.replicas)))
                }
                stale => (
                    Verdict::MayBeLost,
                    format!("the replicas on {stale} were out of sync, and need an unclean election"),
                ),
            }
        };
        (state, Some(loss))
    }
}

fn only_replica(broker: i32, directory: Uuid) -> PartitionRegistration {
    PartitionRegistration {
        replicas: vec![broker],
        directories: vec![directory],
        isr: vec![broker],
        removing_replicas: Vec::new(),
        adding_replicas: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: broker,
        leader_recovery_state: LeaderRecoveryState::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
    }
}
