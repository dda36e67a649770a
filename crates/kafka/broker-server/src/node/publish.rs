//! Applies changes of the metadata to the parts of the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::gates::Gates;
use ottla_broker::partitions::{Partition, Partitions};
use ottla_broker::quotas::Quotas;
use ottla_broker::security::{AccessControl, Audit, Certificates, Identities, ListenerSecurity, NodeLogins};
use ottla_config::ServerConfig;
use ottla_controller::image::{MetadataDelta, MetadataImage};
use ottla_controller::log_ends::{LogEnd, ReplicaLogEnd};
use ottla_quorum::metadata::config::DynamicConfig;
use ottla_quorum::metadata::follower::MetadataPublisher;
use ottla_quorum::registration::{LogEndChange, MisplacedReplica};
use ottla_security::AccessRules;
use ottla_wire::Uuid;

/// Applies changes to the partitions.
pub(super) struct PartitionsPublisher {
    partitions: Arc<Partitions>,
    config: Arc<DynamicConfig>,
    /// The configuration that was applied last; none before the first change.
    applied: Option<Arc<ServerConfig>>,
    /// Replicas whose log directories must be reported to the controller.
    misplaced: Vec<MisplacedReplica>,
    /// The replicas without a leader.
    log_ends: BTreeMap<(Uuid, i32), ReplicaLogEnd>,
    log_end_changes: Vec<LogEndChange>,
}

impl PartitionsPublisher {
    pub(super) fn new(partitions: Arc<Partitions>, config: Arc<DynamicConfig>) -> Self {
        Self {
            partitions,
            config,
            applied: None,
            misplaced: Vec::new(),
            log_ends: BTreeMap::new(),
            log_end_changes: Vec::new(),
        }
    }

    fn collect_log_ends(&mut self, delta: &MetadataDelta) {
        for topic in delta.deleted_topics() {
            for partition in topic.partitions.keys() {
                let removed = self.log_ends.remove_entry(&(topic.id, *partition));
                self.log_end_changes.extend(removed.map(|(key, _)| (key, None)));
            }
        }
        for change in delta.changed_partitions() {
            let (topic_id, partition, current) = (change.topic.id, change.partition, &change.current);
            let before = self.log_ends.remove(&(topic_id, partition));
            if !current.has_leader() && current.replicas.contains(&self.partitions.node_id()) {
                let replica = self.partitions.partition(&change.topic.name, partition).ok();
                if current.replicas.len() > 1
                    || replica.as_ref().is_some_and(|replica| replica.may_lack_records())
                {
                    let end = replica.map_or(LogEnd::OFFLINE, |replica| replica.log_end());
                    let leader_epoch = current.leader_epoch.0;
                    self.log_ends.insert(
                        (topic_id, partition),
                        ReplicaLogEnd { topic_id, partition, leader_epoch, end },
                    );
                }
            }
            let after = self.log_ends.get(&(topic_id, partition)).copied();
            if after != before {
                self.log_end_changes.push(((topic_id, partition), after));
            }
        }
    }

    /// Collects replicas that are not in the log directory from the metadata, once the metadata version has directories.
    fn collect_misplaced(&mut self, delta: &MetadataDelta) {
        let has_directories = |image: &MetadataImage| {
            image.features().metadata_version().is_none_or(|version| version.has_directories())
        };
        match (has_directories(&delta.previous), has_directories(&delta.image)) {
            (_, false) => {}
            (false, true) => self.collect_all(),
            (true, true) => self.collect_changed(delta),
        }
    }

    /// Collects all replicas, also those in a log directory that has failed since the node started.
    fn collect_all(&mut self) {
        for topic in self.partitions.topics().iter() {
            let replica = |partition: &Arc<Partition>| MisplacedReplica {
                directory: partition.directory_to_tell(),
                topic_id: topic.state.id,
                partition: partition.index(),
            };
            self.misplaced.extend(topic.partitions().map(replica));
        }
    }

    fn collect_changed(&mut self, delta: &MetadataDelta) {
        let node_id = self.partitions.node_id();
        for change in delta.changed_partitions() {
            let Some(expected) = change.current.directory(node_id) else { continue };
            let Ok(partition) = self.partitions.partition(&change.topic.name, change.partition) else {
                continue;
            };
            let directory = partition.directory_to_tell();
            if expected != directory && !self.partitions.is_moving_to(&partition, expected) {
                let (topic_id, partition) = (change.topic.id, change.partition);
                self.misplaced.push(MisplacedReplica { directory, topic_id, partition });
            }
        }
    }
}

/// Applies the configured limits on connections.
pub(super) struct GatesPublisher {
    gates: Arc<Gates>,
    config: Arc<DynamicConfig>,
    /// The configuration that was applied last.
    applied: Arc<ServerConfig>,
}

impl GatesPublisher {
    pub(super) fn new(gates: Arc<Gates>, config: Arc<DynamicConfig>) -> Self {
        let applied = config.current();
        Self { gates, config, applied }
    }
}

impl MetadataPublisher for GatesPublisher {
    fn apply(&mut self, _: &MetadataDelta) {
        let config = self.config.current();
        if !Arc::ptr_eq(&self.applied, &config) {
            self.gates.configure(&config);
            self.applied = config;
        }
    }
}

/// The parts of a node that follow ACLs, users and audit events.
pub(super) struct NodeSecurity {
    pub(super) access: Option<Arc<AccessControl>>,
    pub(super) audit: Arc<Audit>,
    pub(super) identities: Arc<Identities>,
}

impl MetadataPublisher for NodeSecurity {
    fn apply(&mut self, delta: &MetadataDelta) {
        self.audit.handle_image(&delta.image);
        if !std::ptr::eq(delta.image.scram(), delta.previous.scram()) {
            self.identities.refresh();
        }
        let Some(access) = &self.access else { return };

        let authorizer = access.authorizer();
        match authorizer.rules() {
            None => self.identities.load_rules(access, AccessRules::new(delta.image.effective_acls())),
            // Only this publisher sets the ACLs, so they are those of the previous image.
            Some(rules) if delta.acls_changed() || delta.features_changed() => {
                access.set_rules(delta.apply_to_acls(rules))
            }
            Some(_) => {}
        }

        if authorizer
            .rules()
            .zip(access.authorizer().rules())
            .is_none_or(|(before, now)| !now.has_same_principals(before))
        {
            self.identities.refresh();
        }
    }
}

/// Applies changes of the quotas.
pub(super) struct QuotasPublisher {
    quotas: Arc<Quotas>,
    gates: Arc<Gates>,
    /// Whether the quotas from before the node's start are applied.
    is_current: bool,
}

impl QuotasPublisher {
    pub(super) fn new(quotas: Arc<Quotas>, gates: Arc<Gates>) -> Self {
        Self { quotas, gates, is_current: false }
    }
}

impl MetadataPublisher for QuotasPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        if !self.is_current || delta.client_quotas_changed() {
            self.is_current = true;
            let limits = Arc::new(delta.image.client_quotas().to_quotas());
            self.gates.set_quotas(&limits);
            self.quotas.set_limits(limits);
        }
    }
}

/// Reloads the certificates of listeners, and of connections to other nodes, when the configuration changes.
pub(super) struct CertificatesPublisher {
    listeners: Vec<Arc<ListenerSecurity>>,
    logins: NodeLogins,
    certificates: Certificates,
    config: Arc<DynamicConfig>,
    /// The configuration that was applied last.
    applied: Arc<ServerConfig>,
}

impl CertificatesPublisher {
    pub(super) fn new(
        listeners: Vec<Arc<ListenerSecurity>>,
        logins: NodeLogins,
        certificates: Certificates,
        config: Arc<DynamicConfig>,
    ) -> Self {
        let applied = config.current();
        certificates.watch_listeners(&applied, &listeners);
        Self { listeners, logins, certificates, config, applied }
    }
}

impl MetadataPublisher for CertificatesPublisher {
    fn apply(&mut self, _: &MetadataDelta) {
        let config = self.config.current();
        if !Arc::ptr_eq(&self.applied, &config) {
            self.listeners.iter().for_each(|listener| listener.reload(&config));
            self.logins.reload(&config);
            self.certificates.watch_listeners(&config, &self.listeners);
            self.applied = config;
        }
    }
}

impl MetadataPublisher for PartitionsPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        let config = self.config.current();
        let is_first = self.applied.is_none();
        if self.applied.as_ref().is_none_or(|applied| !Arc::ptr_eq(applied, &config)) {
            self.partitions.configure(Arc::clone(&config), &delta.image);
            self.applied = Some(config);
        }
        self.partitions.apply(delta);
        if is_first {
            self.partitions.set_strays_aside();
        }
        self.collect_misplaced(delta);
        self.collect_log_ends(delta);
    }

    fn take_log_ends(&mut self) -> Vec<LogEndChange> {
        std::mem::take(&mut self.log_end_changes)
    }

    fn cordoned_directories(&self) -> Option<Vec<Uuid>> {
        let cordoned = self.partitions.directories().iter().filter(|directory| directory.is_cordoned());
        Some(cordoned.map(|directory| directory.id()).collect())
    }

    fn take_misplaced(&mut self) -> Vec<MisplacedReplica> {
        std::mem::take(&mut self.misplaced)
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::{Rig, TOPIC, TOPIC_ID, directory_id, partition_record};
    use ottla_controller::features::METADATA_VERSION;
    use ottla_controller::image::{MetadataLoader, Provenance};
    use ottla_record::Offset;
    use ottla_wire::metadata::MetadataRecord;
    use ottla_wire::metadata::feature_level::FeatureLevelRecord;
    use ottla_wire::metadata::partition::PartitionRecord;
    use ottla_wire::metadata::topic::TopicRecord;

    use super::*;

    /// A topic of one partition, with these directories in the metadata.
    fn topic_in(directories: Vec<Uuid>) -> [MetadataRecord; 2] {
        let topic = TopicRecord { name: TOPIC.into(), topic_id: TOPIC_ID, ..TopicRecord::default() };
        let partition = PartitionRecord { directories, ..partition_record(TOPIC_ID, 0) };
        [topic.into(), partition.into()]
    }

    fn metadata_version(feature_level: i16) -> MetadataRecord {
        let name = METADATA_VERSION.into();
        FeatureLevelRecord { name, feature_level, ..FeatureLevelRecord::default() }.into()
    }

    /// The replicas that are reported to the controller after each change.
    fn reported(rig: &Rig, changes: &[&[MetadataRecord]]) -> Vec<Vec<MisplacedReplica>> {
        let config = Arc::clone(&rig.broker.dynamic_config);
        let mut publisher = PartitionsPublisher::new(Arc::clone(rig.partitions()), config);
        let mut loader = MetadataLoader::new();
        let mut apply = |records: &&[MetadataRecord]| {
            for (offset, record) in (loader.published().provenance.offset.0 + 1..).map(Offset).zip(*records) {
                loader.replay(Provenance { offset, ..Provenance::NONE }, record).unwrap();
            }
            publisher.apply(&loader.publish().unwrap());
            publisher.take_misplaced()
        };
        changes.iter().map(&mut apply).collect()
    }

    fn replica() -> MisplacedReplica {
        MisplacedReplica { directory: directory_id(0), topic_id: TOPIC_ID, partition: 0 }
    }

    #[test]
    fn replicas_of_a_missing_directory_are_reported() {
        let records = topic_in(vec![Uuid::from_halves(5, 5)]);
        assert_eq!(reported(&Rig::new(), &[&records]), [vec![replica()]]);
    }

    #[test]
    fn all_replicas_are_reported_after_an_upgrade() {
        let [topic, partition] = topic_in(Vec::new());
        let changes: [&[_]; 3] =
            [&[metadata_version(16), topic, partition], &[metadata_version(17)], &[metadata_version(18)]];
        assert_eq!(reported(&Rig::new(), &changes), [vec![], vec![replica()], vec![]]);
    }
}
