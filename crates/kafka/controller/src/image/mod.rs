//! The image of a cluster: its state after replaying the metadata log.
//!
//! [`MetadataImage`] is cheap to clone, and clones do not change when the original does. They share what has not
//! changed, so a record costs about the same in a cluster of any size. [`MetadataLoader`] creates
//! images from a log, including its transactions. A [`MetadataDelta`] contains the differences between two images.

#[cfg(test)]
mod access_tests;
mod acls;
mod client_quotas;
mod cluster;
mod configurations;
mod delegation_tokens;
mod delta;
mod erasures;
mod error;
mod features;
mod loader;
mod losses;
mod mirrors;
mod partition;
mod residency;
mod scram;
mod shared_map;
#[cfg(test)]
mod tests;
mod topics;

use std::sync::Arc;

use ottla_forget::Orders;
use ottla_mirror::Links;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_security::{AccessRule, AddressRange};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::producer_ids::ProducerIdsRecord;

pub use acls::AclsImage;
pub use client_quotas::{ClientQuotaEntity, ClientQuotasImage};
pub(crate) use cluster::security_protocol;
pub use cluster::{BrokerRegistration, ClusterImage, ControllerRegistration, Listener};
pub use configurations::{ConfigResource, ConfigResourceType, ConfigurationsImage};
pub use delegation_tokens::DelegationTokenImage;
pub use delta::{LocalChanges, LocalPartition, MetadataDelta, PartitionChanges};
pub(crate) use erasures::order_records;
pub use error::ReplayError;
pub use features::FeaturesImage;
pub use loader::MetadataLoader;
pub use losses::RecordLoss;
pub(crate) use mirrors::mirror_record;
pub use partition::{LeaderRecoveryState, NO_LEADER, NO_LEADER_CHANGE, PartitionRegistration};
pub use scram::ScramImage;
pub use shared_map::SharedMap;
pub use topics::{TopicImage, TopicsImage};

use crate::features::MetadataVersion;
use crate::outcome::VersionedRecord;
use crate::security_tables::{self, SecurityTable};
use delta::Touched;
use ottla_wire::KafkaString;

/// The position in the log up to which records were replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Provenance {
    /// Offset of the last record; -1 if there is none.
    pub offset: Offset,
    /// Epoch of the controller that appended it.
    pub epoch: LeaderEpoch,
    /// Append time of its batch.
    pub timestamp: Timestamp,
}

impl Provenance {
    /// Before the first record.
    pub const NONE: Self =
        Self { offset: Offset::NONE, epoch: LeaderEpoch::NONE, timestamp: Timestamp::NONE };
}

/// The image of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct MetadataImage {
    /// The position in the log.
    pub provenance: Provenance,
    features: Arc<FeaturesImage>,
    cluster: Arc<ClusterImage>,
    topics: Arc<TopicsImage>,
    configs: Arc<ConfigurationsImage>,
    client_quotas: Arc<ClientQuotasImage>,
    next_producer_id: i64,
    acls: Arc<AclsImage>,
    scram: Arc<ScramImage>,
    delegation_tokens: Arc<DelegationTokenImage>,
    mirrors: Arc<Links>,
    erasures: Arc<Orders>,
    losses: losses::LossesImage,
    security_tables: [SharedMap<KafkaString, KafkaString>; SecurityTable::ALL.len()],
}

impl Default for MetadataImage {
    fn default() -> Self {
        Self {
            provenance: Provenance::NONE,
            features: Arc::default(),
            cluster: Arc::default(),
            topics: Arc::default(),
            configs: Arc::default(),
            client_quotas: Arc::default(),
            next_producer_id: -1,
            acls: Arc::default(),
            scram: Arc::default(),
            delegation_tokens: Arc::default(),
            mirrors: Arc::default(),
            erasures: Arc::default(),
            losses: losses::LossesImage::default(),
            security_tables: Default::default(),
        }
    }
}

impl MetadataImage {
    /// The image after the records of a snapshot.
    ///
    /// # Errors
    /// If a record contradicts earlier ones.
    pub fn of_snapshot<'a>(
        provenance: Provenance,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
    ) -> Result<Self, ReplayError> {
        let mut image = Self { provenance, ..Self::default() };
        for record in records {
            image.replay(record)?;
        }
        Ok(image)
    }

    /// Finalized levels of features.
    pub fn features(&self) -> &FeaturesImage {
        &self.features
    }

    /// Brokers and controllers.
    pub fn cluster(&self) -> &ClusterImage {
        &self.cluster
    }

    /// Like [`cluster`](Self::cluster), to keep without the rest of the image.
    pub const fn shared_cluster(&self) -> &Arc<ClusterImage> {
        &self.cluster
    }

    /// Topics and their partitions.
    pub fn topics(&self) -> &TopicsImage {
        &self.topics
    }

    /// Dynamic configurations.
    pub fn configs(&self) -> &ConfigurationsImage {
        &self.configs
    }

    /// Quotas of users, client ids and addresses.
    pub fn client_quotas(&self) -> &ClientQuotasImage {
        &self.client_quotas
    }

    /// The next free producer id; -1 before the first block.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }

    /// ACLs.
    pub fn acls(&self) -> &AclsImage {
        &self.acls
    }

    /// SCRAM credentials.
    pub fn scram(&self) -> &ScramImage {
        &self.scram
    }

    /// Delegation tokens.
    pub fn delegation_tokens(&self) -> &DelegationTokenImage {
        &self.delegation_tokens
    }

    /// Orders to erase records.
    pub fn erasures(&self) -> &Arc<Orders> {
        &self.erasures
    }

    /// The last elections of each partition that may have lost records.
    pub fn losses(&self) -> impl Iterator<Item = &RecordLoss> {
        self.losses.iter()
    }

    /// The rows of a table that brokers keep here.
    pub fn security_table(&self, table: SecurityTable) -> &SharedMap<KafkaString, KafkaString> {
        &self.security_tables[table as usize]
    }

    /// Mirrors of other clusters.
    pub fn mirrors(&self) -> &Links {
        &self.mirrors
    }

    /// Applies a record. The caller must update [`provenance`](Self::provenance).
    ///
    /// # Errors
    /// If the record contradicts earlier ones, or begins or ends a transaction, which only [`MetadataLoader`] supports.
    /// Then the image does not change.
    pub fn replay(&mut self, record: &MetadataRecord) -> Result<(), ReplayError> {
        self.replay_touching(record, &mut Touched::default())
    }

    /// Applies a record and notes the changed parts.
    fn replay_touching(&mut self, record: &MetadataRecord, touched: &mut Touched) -> Result<(), ReplayError> {
        use MetadataRecord as R;
        match record {
            R::RegisterBroker(_)
            | R::UnregisterBroker(_)
            | R::FenceBroker(_)
            | R::UnfenceBroker(_)
            | R::BrokerRegistrationChange(_)
            | R::RegisterController(_)
            | R::UnregisterController(_) => self.replay_cluster(record, touched)?,
            R::Topic(_) | R::Partition(_) | R::PartitionChange(_) | R::RemoveTopic(_) | R::ClearElr(_) => {
                self.replay_topics(record, touched)?;
            }
            R::Config(record) if record.resource_type == ottla_forget::RESOURCE_TYPE => {
                erasures::replay(Arc::make_mut(&mut self.erasures), record);
            }
            R::Config(record) if record.resource_type == ottla_mirror::RESOURCE_TYPE => {
                mirrors::replay(Arc::make_mut(&mut self.mirrors), record);
            }
            R::Config(record) if record.resource_type == losses::RESOURCE_TYPE => self.losses.replay(record),
            R::Config(record) if record.resource_type == security_tables::RESOURCE_TYPE => {
                let Some(table) = SecurityTable::named(&record.resource_name) else { return Ok(()) };
                let rows = &mut self.security_tables[table as usize];
                match &record.value {
                    Some(value) => rows.insert(record.name.clone(), value.clone()),
                    None => _ = rows.remove(&record.name),
                }
            }
            R::Config(record) => touched.configs.extend(Arc::make_mut(&mut self.configs).replay(record)),
            R::FeatureLevel(record) => {
                Arc::make_mut(&mut self.features).replay(record)?;
                touched.features = true;
            }
            R::ClientQuota(record) => {
                touched.client_quotas.insert(Arc::make_mut(&mut self.client_quotas).replay(record));
            }
            R::ProducerIds(record) => self.next_producer_id = record.next_producer_id,
            R::AccessControlEntry(_)
            | R::RemoveAccessControlEntry(_)
            | R::UserScramCredential(_)
            | R::RemoveUserScramCredential(_)
            | R::DelegationToken(_)
            | R::RemoveDelegationToken(_) => self.replay_security(record, touched)?,
            R::NoOp(_) | R::ZkMigrationState(_) => {}
            R::BeginTransaction(_) | R::EndTransaction(_) | R::AbortTransaction(_) => {
                return Err(ReplayError::MisplacedTransaction);
            }
        }
        Ok(())
    }

    /// The ACLs as a node applies them. Releases before 4.4 store address ranges and let them match no client. That stays
    /// so until `metadata.version` is raised, so that all nodes decide alike and a new binary changes no rights.
    pub fn effective_acls(&self) -> impl Iterator<Item = AccessRule> {
        self.acls().rules().map(|rule| self.effective_acl(rule))
    }

    fn has_acl_address_ranges(&self) -> bool {
        self.features().metadata_version().is_some_and(MetadataVersion::has_acl_address_ranges)
    }

    fn effective_acl(&self, rule: AccessRule) -> AccessRule {
        match AddressRange::is_meant_by(&rule.host) && !self.has_acl_address_ranges() {
            // It still counts as an ACL of its resource, for `allow.everyone.if.no.acl.found`.
            true => AccessRule { host: KafkaString::EMPTY, ..rule },
            false => rule,
        }
    }

    fn replay_cluster(&mut self, record: &MetadataRecord, touched: &mut Touched) -> Result<(), ReplayError> {
        use MetadataRecord as R;
        let cluster = Arc::make_mut(&mut self.cluster);
        let broker = match record {
            R::RegisterBroker(record) => {
                cluster.replay_register(record)?;
                record.broker_id
            }
            R::UnregisterBroker(record) => {
                cluster.replay_unregister(record)?;
                record.broker_id
            }
            R::FenceBroker(record) => {
                cluster.replay_fencing(record.id, record.epoch, true)?;
                record.id
            }
            R::UnfenceBroker(record) => {
                cluster.replay_fencing(record.id, record.epoch, false)?;
                record.id
            }
            R::BrokerRegistrationChange(record) => {
                cluster.replay_change(record)?;
                record.broker_id
            }
            R::RegisterController(record) => {
                cluster.replay_controller(record)?;
                return Ok(());
            }
            R::UnregisterController(record) => {
                cluster.controllers.remove(&record.controller_id);
                return Ok(());
            }
            _ => return Ok(()),
        };
        touched.brokers.insert(broker);
        Ok(())
    }

    fn replay_topics(&mut self, record: &MetadataRecord, touched: &mut Touched) -> Result<(), ReplayError> {
        use MetadataRecord as R;
        let topics = Arc::make_mut(&mut self.topics);
        match record {
            R::Topic(record) => {
                topics.replay_topic(record)?;
                touched.topics.entry(record.topic_id).or_default();
            }
            R::Partition(record) => {
                topics.replay_partition(record)?;
                touched.add_partition(record.topic_id, record.partition_id);
            }
            R::PartitionChange(record) => {
                topics.replay_change(record)?;
                touched.add_partition(record.topic_id, record.partition_id);
            }
            R::RemoveTopic(record) => {
                let name = topics.replay_remove(record.topic_id)?;
                self.losses.replay_remove_topic(record.topic_id);
                touched.configs.extend(Arc::make_mut(&mut self.configs).replay_remove_topic(&name));
                touched.topics.entry(record.topic_id).or_default();
            }
            R::ClearElr(record) => {
                for (topic, partition) in topics.replay_clear_elr(record)? {
                    touched.add_partition(topic, partition);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn replay_security(&mut self, record: &MetadataRecord, touched: &mut Touched) -> Result<(), ReplayError> {
        use MetadataRecord as R;
        match record {
            R::AccessControlEntry(record) => {
                Arc::make_mut(&mut self.acls).replay(record);
                touched.acls.insert(record.id);
            }
            R::RemoveAccessControlEntry(record) => {
                Arc::make_mut(&mut self.acls).replay_remove(record)?;
                touched.acls.insert(record.id);
            }
            R::UserScramCredential(record) => Arc::make_mut(&mut self.scram).replay(record),
            R::RemoveUserScramCredential(record) => Arc::make_mut(&mut self.scram).replay_remove(record),
            R::DelegationToken(record) => Arc::make_mut(&mut self.delegation_tokens).replay(record),
            R::RemoveDelegationToken(record) => {
                Arc::make_mut(&mut self.delegation_tokens).replay_remove(record);
            }
            _ => {}
        }
        Ok(())
    }

    /// The records of a snapshot, in Kafka's order. Values that `version` does not support are left out.
    pub fn records(&self, version: MetadataVersion) -> Vec<VersionedRecord> {
        let mut records = Vec::new();
        self.features.write(version, &mut records);
        self.cluster.write(version, &mut records);
        self.topics.write(version, self.features.is_elr_enabled(), &mut records);
        self.configs.write(&mut records);
        mirrors::write(&self.mirrors, &mut records);
        erasures::write(&self.erasures, &mut records);
        records.extend(self.losses().map(RecordLoss::record));
        for table in SecurityTable::ALL {
            records.extend(
                self.security_table(table).iter().map(|(key, value)| table.change(key, Some(value)).record()),
            );
        }
        self.client_quotas.write(&mut records);
        if self.next_producer_id >= 0 {
            let record = ProducerIdsRecord {
                broker_id: -1,
                broker_epoch: -1,
                next_producer_id: self.next_producer_id,
                ..ProducerIdsRecord::default()
            };
            records.push(VersionedRecord::new(record, 0));
        }
        self.acls.write(&mut records);
        self.scram.write(version, &mut records);
        self.delegation_tokens.write(version, &mut records);
        records
    }

    /// Checks the invariants.
    pub fn invariants(&self) {
        self.topics.invariants();
        self.cluster.invariants();
    }
}
