//! Makes the topics of a mirror like those of its source.

use std::collections::BTreeSet;

use ottla_config::{Change as ConfigChange, Operation};
use ottla_mirror::messages::{Pair, SourceTopic};
use ottla_mirror::origin::{ORIGIN, Origin, id_of_copy, lineage};
use ottla_mirror::topics::{Relation, is_local_key, raised_epoch, relation};
use ottla_mirror::{Entry, MirroredTopic, Phase};
use ottla_record::LeaderEpoch;
use ottla_residency::{PLACEMENT, Region};
use ottla_wire::Uuid;
use ottla_wire::api::create_topics::CreatableTopic;
use ottla_wire::metadata::topic::TopicRecord;

use super::{Change, refused};
use crate::controller::configs::{Alteration, Inherited, replacing};
use crate::controller::error::{ApiError, RECORDS_PER_REQUEST_MAX};
use crate::controller::index::is_reserved;
use crate::controller::residency::region_under;
use crate::controller::{Controller, Via};
use crate::image::{ConfigResource, PartitionRegistration, TopicImage};
use crate::outcome::VersionedRecord;

/// The highest leader epoch of a source. It allows 16,000 moves from one cluster to the next.
const LEADER_EPOCH_MAX: i32 = 1 << 30;

impl Controller {
    /// Creates and changes topics. One that is refused gets a warning, and does not hold up the others.
    pub(super) fn sync_topics(&mut self, change: &mut Change<'_>, topics: &[SourceTopic]) {
        let inherited = self.inherited();
        let (mut names, mut ids) = (BTreeSet::new(), BTreeSet::new());
        for source in topics {
            // Records that create a name or an id twice could not be replayed.
            if !names.insert(&source.name) || (!source.id.is_zero() && !ids.insert(source.id)) {
                continue;
            }
            let before = change.records.len();
            if let Err(error) = self.sync_topic(change, source, &inherited) {
                change.records.truncate(before);
                change.warn(&format!("{} is not copied: {}", source.name, error.message.unwrap_or_default()));
            }
        }
    }

    fn sync_topic(
        &mut self,
        change: &mut Change<'_>,
        source: &SourceTopic,
        inherited: &Inherited,
    ) -> Result<(), ApiError> {
        if source.leader_epoch > LEADER_EPOCH_MAX {
            return Err(refused("its leader epoch is too high to be incremented"));
        }
        let name = &source.name;
        let here = self.image.topics().topic_by_name(name).cloned();
        let relation = relation(change.link, source, here.as_ref().map(|topic| topic.id));
        let id = match (relation, &here) {
            (Relation::Left, _) => return Ok(()),
            (Relation::Taken, _) => {
                return Err(refused("a different topic with this name exists on this cluster"));
            }
            (_, None) => self.create_mirrored(change, source, relation)?,
            (_, Some(topic)) => {
                if let Some((other, ..)) =
                    self.image.mirrors().of_topic(name, topic.id).filter(|(of, ..)| *of != change.name)
                {
                    return Err(refused(format!("it already belongs to the mirror {other}")));
                }
                self.raise_epochs(change, topic, source, relation == Relation::Returning);
                topic.id
            }
        };
        let mirrored = MirroredTopic { phase: Phase::Following, id, source_id: source.id };
        if change.link.topic(name) != Some(mirrored) {
            change.set(Entry::topic(name, &mirrored));
        }
        let region = match &source.configs {
            Some(configs) => {
                let own = configs.iter().rfind(|pair| pair.key == PLACEMENT).map(|pair| pair.value.as_str());
                match own {
                    Some(_) => region_under(&self.image.prefix_rules(), name, own)?,
                    None => self.image.region_of(name),
                }
            }
            None => self.image.region_of(name),
        };
        // A new topic gets the key of a rule for its prefix also if no configurations are copied.
        if let Some(configs) = source.configs.as_deref().or_else(|| here.is_none().then_some(&[])) {
            self.sync_configs(change, source, &with_origin(configs, source, id), inherited);
        }
        self.add_partitions(change, source, id, here.as_deref(), &region)
    }

    /// Returns the topic's id, which is the source's if possible: clients that move then take it for the same topic.
    fn create_mirrored(
        &mut self,
        change: &mut Change<'_>,
        source: &SourceTopic,
        relation: Relation,
    ) -> Result<Uuid, ApiError> {
        self.check_new_name(&source.name)?;
        if source.partitions < 1 {
            return Err(refused("it has no partitions"));
        }
        let is_free = relation == Relation::New
            && !is_reserved(source.id)
            && self.image.topics().topic(source.id).is_none();
        let mut topic_id = source.id;
        if !is_free {
            topic_id = self.new_topic_id();
            let of_copy = first_id(source).map(|origin| id_of_copy(origin, topic_id));
            topic_id = of_copy.filter(|id| self.image.topics().topic(*id).is_none()).unwrap_or(topic_id);
        }
        let record = TopicRecord { name: source.name.clone(), topic_id, ..TopicRecord::default() };
        change.records.push(VersionedRecord::new(record, 0));
        Ok(topic_id)
    }

    /// Raises the leader epochs that are too near to the source's. A topic that begins to follow gets new ones in any case.
    fn raise_epochs(
        &self,
        change: &mut Change<'_>,
        topic: &TopicImage,
        source: &SourceTopic,
        is_returning: bool,
    ) {
        for (&partition, registration) in &topic.partitions {
            let next = is_returning.then(|| LeaderEpoch(registration.leader_epoch.0.saturating_add(1)));
            let Some(leader_epoch) = raised_epoch(registration.leader_epoch, source).or(next) else {
                continue;
            };
            let partition_epoch = registration.partition_epoch.wrapping_add(1);
            let raised = PartitionRegistration {
                leader_epoch,
                partition_epoch,
                ..PartitionRegistration::clone(registration)
            };
            change.records.push(self.partition_record(change.version, topic.id, partition, &raised));
        }
    }

    /// Adds the partitions that are missing. If they are too many, the next request continues.
    fn add_partitions(
        &mut self,
        change: &mut Change<'_>,
        source: &SourceTopic,
        id: Uuid,
        here: Option<&TopicImage>,
        region: &Region,
    ) -> Result<(), ApiError> {
        let first = here.and_then(|topic| topic.partitions.keys().next_back()).map_or(0, |last| last + 1);
        let missing = source.partitions.saturating_sub(first).min(RECORDS_PER_REQUEST_MAX as i32);
        if missing <= 0 {
            return Ok(());
        }
        let existing =
            here.and_then(|topic| topic.partitions.values().next()).map(|partition| partition.replicas.len());
        let default = self.options.config.keys.replication.default_replication_factor;
        let new = default.max(source.replication_factor.into());
        let wanted = existing.unwrap_or_else(|| new.unsigned_abs() as usize);
        let replication_factor =
            i16::try_from(wanted.min(self.brokers_in(region).count()).max(1)).unwrap_or(i16::MAX);
        let layout =
            CreatableTopic { num_partitions: missing, replication_factor, ..CreatableTopic::default() };
        // A restore draws its epochs at random, and two restores must not get the same ones here.
        let erased = if change.link.is_restore() { None } else { self.last_erased_epoch(id) };
        let used =
            SourceTopic { leader_epoch: source.leader_epoch.max(erased.unwrap_or(0)), ..source.clone() };
        for (partition, registration) in (first..).zip(self.placed(change.version, &layout, region)?) {
            let leader_epoch =
                raised_epoch(registration.leader_epoch, &used).unwrap_or(registration.leader_epoch);
            let registration = PartitionRegistration { leader_epoch, ..registration };
            change.records.push(self.partition_record(change.version, id, partition, &registration));
        }
        Ok(())
    }

    /// The highest leader epoch in the orders for a topic's lineage. An earlier copy may have had records of its own, as after a drill.
    /// If a new copy used their epoch again, the order would erase other records at their offsets.
    fn last_erased_epoch(&self, id: Uuid) -> Option<i32> {
        let all = self.image.erasures().partitions();
        let related = all.filter(|(partition, _)| lineage(partition.topic_id) == lineage(id));
        let epochs = related.flat_map(|(_, offsets)| offsets.runs()).map(|run| run.leader_epoch.0);
        epochs.filter(|epoch| *epoch <= LEADER_EPOCH_MAX).max()
    }

    /// Replaces a topic's configuration. A value that this release refuses gets a warning, and the others still apply.
    fn sync_configs(
        &self,
        change: &mut Change<'_>,
        source: &SourceTopic,
        configs: &[Pair],
        inherited: &Inherited,
    ) {
        let resource = ConfigResource::topic(source.name.clone());
        let mut existing = self.image.configs().texts(&resource);
        // A source without a region must not lift the one here, as after a failback.
        let has_region = configs.iter().any(|pair| pair.key == PLACEMENT);
        existing.retain(|key, _| !is_local_key(key) && (has_region || *key != PLACEMENT));
        let set = |pair: &Pair| ConfigChange {
            name: pair.key.to_string(),
            operation: Operation::Set,
            value: Some(pair.value.to_string()),
        };
        let changes = replacing(&existing, configs.iter().map(set).collect());
        let alter = |changes| {
            self.alter(
                &Alteration { resource: resource.clone(), changes, is_new: true, via: Via::Broker },
                inherited,
            )
        };
        let records = alter(changes.clone()).unwrap_or_else(|_| {
            let (mut valid, mut records) = (Vec::new(), Vec::new());
            for one in changes {
                match alter([&valid[..], std::slice::from_ref(&one)].concat()) {
                    Ok(more) => {
                        records = more;
                        valid.push(one);
                    }
                    Err(error) => {
                        change.warn(&format!(
                            "{} of {} is not copied: {}",
                            one.name,
                            source.name,
                            error.message.unwrap_or_default()
                        ));
                    }
                }
            }
            records
        });
        let cleared = self.clear_elr_records(&records);
        change.records.extend(records.into_iter().chain(cleared));
    }
}

/// The id of the topic that first had the source's records, if that is known.
fn first_id(source: &SourceTopic) -> Option<Uuid> {
    let own = source.configs.iter().flatten().rfind(|pair| pair.key == ORIGIN);
    let origin = own.and_then(|pair| Origin::parse(&pair.value));
    Some(origin.map_or(source.id, |origin| origin.id)).filter(|id| !id.is_zero())
}

/// The configuration of a topic with the id `id` here. If the source has another id, readers that move must learn that the records
/// are the same. The ends of a restore at the source would set them back.
fn with_origin(configs: &[Pair], source: &SourceTopic, id: Uuid) -> Vec<Pair> {
    let mut configs = configs.to_vec();
    if let Some(first) = first_id(source).filter(|_| !source.id.is_zero() && source.id != id) {
        configs.retain(|pair| pair.key != ORIGIN);
        configs
            .push(Pair { key: ORIGIN.into(), value: Origin { id: first, ends: Vec::new() }.value().into() });
    }
    configs
}
