//! The steps of a promotion, and an operator's answers to a source that has lost records.
//!
//! Each step gives the partitions a new leader epoch. So a leader applies it under the lock of its log, and followers compare their logs
//! with the leader's afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_mirror::messages::{MirrorRequest, PartitionCut, SourceTopic};
use ottla_mirror::{Cut, Entry, Link, MirroredTopic, Phase};
use ottla_record::{LeaderEpoch, Offset};
use ottla_wire::Uuid;
use ottla_wire::metadata::partition_change::PartitionChangeRecord;
use ottla_wire::metadata::remove_topic::RemoveTopicRecord;

use super::{Change, refused};
use crate::controller::Controller;
use crate::controller::error::ApiError;
use crate::image::TopicImage;
use crate::outcome::VersionedRecord;

impl Change<'_> {
    fn begin_epoch(&mut self, topic: &TopicImage, partition: i32) {
        let Some(registration) = topic.partitions.get(&partition) else { return };
        let record = PartitionChangeRecord {
            topic_id: topic.id,
            partition_id: partition,
            leader: registration.leader,
            ..PartitionChangeRecord::default()
        };
        self.records.push(VersionedRecord::new(record, self.version.partition_record_version()));
    }

    fn remove_cuts(&mut self, topic: &str) {
        self.link.cuts(topic).into_keys().for_each(|partition| self.set(Entry::cut(topic, partition, None)));
    }
}

impl Controller {
    /// A topic that the mirror has copied, unless it was deleted.
    fn mirrored(&self, link: &Link, name: &str) -> Option<(&Arc<TopicImage>, MirroredTopic)> {
        let mirrored = link.topic(name)?;
        Some((self.image.topics().topic(mirrored.id)?, mirrored))
    }

    /// Takes the request's topics from one phase to another. Those that are there already, or were deleted, are left out.
    pub(super) fn move_topics(
        &self,
        change: &mut Change<'_>,
        request: &MirrorRequest,
        from: Phase,
        to: Phase,
    ) -> Result<(), ApiError> {
        let names: BTreeSet<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
        for name in names {
            let Some((topic, mirrored)) =
                self.mirrored(change.link, name).filter(|(_, topic)| topic.phase != to)
            else {
                continue;
            };
            if mirrored.phase != from {
                return Err(refused(format!(
                    "another command changed {name} concurrently; see ottla mirror status"
                )));
            }
            change.set(Entry::topic(name, &MirroredTopic { phase: to, ..mirrored }));
            topic.partitions.keys().for_each(|partition| change.begin_epoch(topic, *partition));
            if to == Phase::Ending {
                change.remove_cuts(name);
            }
        }
        Ok(())
    }

    /// Makes topics ordinary ones. The mirror ends with its last topic.
    pub(super) fn open_topics(
        &self,
        change: &mut Change<'_>,
        request: &MirrorRequest,
    ) -> Result<(), ApiError> {
        self.move_topics(change, request, Phase::Ending, Phase::Promoted)?;
        let opened: BTreeSet<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
        let remains = |(name, topic): (&str, MirroredTopic)| {
            !opened.contains(name) && self.image.topics().topic_id(name).is_some_and(|id| topic.holds(id))
        };
        if !change.link.topics().any(remains) {
            change.set(Link::removal());
        }
        Ok(())
    }

    pub(super) fn accept_cuts(&self, change: &mut Change<'_>, cuts: &[PartitionCut]) -> Result<(), ApiError> {
        for PartitionCut { topic: name, partition, offset, end_offset, last_epoch } in cuts {
            let topic = self.mirrored(change.link, name).filter(|(_, topic)| topic.phase == Phase::Following);
            let topic = topic.filter(|(topic, _)| {
                topic.partitions.contains_key(partition) && (0..*end_offset).contains(offset)
            });
            let (topic, _) = topic.ok_or_else(|| {
                refused(format!("{name}-{partition} is not being mirrored, or has no records to truncate"))
            })?;
            let cut = Cut {
                offset: Offset(*offset),
                end_offset: Offset(*end_offset),
                last_epoch: LeaderEpoch(*last_epoch),
            };
            change.set(Entry::cut(name, *partition, Some(&cut)));
            change.begin_epoch(topic, *partition);
        }
        Ok(())
    }

    /// Deletes topics, which a broker then creates again. A topic of this cluster's own is never deleted in this way.
    pub(super) fn copy_anew(&self, change: &mut Change<'_>, topics: &[SourceTopic]) -> Result<(), ApiError> {
        let names: BTreeSet<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        for name in names {
            if let Some(topic_id) = self.image.topics().topic_id(name) {
                if !change.link.topic(name).is_some_and(|topic| topic.holds(topic_id)) {
                    return Err(refused(format!(
                        "{name} exists in this cluster and is not mirrored by this mirror, so it is not \
                         replaced; if you do not need its records, delete it with ottla topics --delete"
                    )));
                }
                change.records.push(VersionedRecord::new(
                    RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() },
                    0,
                ));
            }
            change.remove_cuts(name);
            change.set(Entry::topic(
                name,
                &MirroredTopic { phase: Phase::Anew, id: Uuid::ZERO, source_id: Uuid::ZERO },
            ));
        }
        Ok(())
    }
}
