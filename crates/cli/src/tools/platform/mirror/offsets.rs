//! Lowers committed offsets that point behind the records that this cluster keeps.
//!
//! A consumer with such an offset would be reset, or, once there are new records, skip some of them.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use ottla_client::admin::GroupFilter;
use ottla_client::{Admin, OffsetAndMetadata, TopicPartition};
use ottla_mirror::offsets::positions_topic;
use ottla_record::Offset;
use ottla_wire::{ErrorCode, KafkaString};

/// The groups that had offsets above the ends.
#[derive(Default)]
pub(super) struct Lowered {
    pub(super) groups: Vec<KafkaString>,
    /// Those with members, whose offsets cannot be changed.
    pub(super) with_members: Vec<KafkaString>,
}

pub(super) async fn lower_to(
    admin: &Admin,
    ends: &BTreeMap<TopicPartition, Offset>,
) -> anyhow::Result<Lowered> {
    let (groups, errors) =
        admin.list_groups(&GroupFilter::default()).await.context("cannot list the groups")?;
    ensure!(errors.is_empty(), "cannot list the groups: {}", errors[0]);
    let groups: Vec<KafkaString> = groups
        .into_iter()
        .filter(|group| group.protocol_type != "share")
        .map(|group| group.group_id)
        .collect();
    let has_positions = |topic: String| ends.contains_key(&TopicPartition::new(topic, 0));
    let mut lowered = Lowered::default();
    for (group, offsets) in admin.list_offsets_of_groups(&groups).await {
        let offsets = match offsets {
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => continue,
            offsets => offsets.with_context(|| format!("cannot read the offsets of group {group}"))?,
        };
        let above = offsets.into_iter().filter_map(|(partition, committed)| {
            let (committed, offset) = (committed.ok()??, *ends.get(&partition)?);
            // Its epoch is that of a record which is not here.
            (committed.offset > offset)
                .then_some((partition, OffsetAndMetadata { offset, leader_epoch: None, ..committed }))
        });
        let above: BTreeMap<_, _> = above.collect();
        if above.is_empty() {
            continue;
        }
        match admin
            .alter_group_offsets(&group, &above)
            .await
            .and_then(|results| results.into_values().collect::<Result<(), _>>())
        {
            Ok(()) => lowered.groups.push(group),
            Err(error) if error.code() == ErrorCode::UnknownMemberId => {
                if !positions_topic(&group).is_some_and(has_positions) {
                    lowered.with_members.push(group);
                }
            }
            Err(error) => return Err(error).context(format!("cannot lower the offsets of group {group}")),
        }
    }
    Ok(lowered)
}

impl Lowered {
    /// What the user must know about it.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let note = |groups: &[KafkaString], what: &str| {
            (!groups.is_empty()).then(|| format!("{what}: {}", ottla_mirror::listed(groups)))
        };
        [
            note(&self.groups, "these groups had read records that were not mirrored, and continue from the offset where those records \
                 began"),
            note(&self.with_members, "these groups have active members and have read records that were not mirrored; stop them and reset \
                 their offsets"),
        ]
        .into_iter()
        .flatten()
    }
}
