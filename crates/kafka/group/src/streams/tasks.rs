//! Tasks of a streams application. Each processes one partition of a subtopology.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::KafkaString;
use ottla_wire::api::{streams_group_describe, streams_group_heartbeat};
use ottla_wire::group::{streams_group_current_member_assignment, streams_group_target_assignment_member};

/// Tasks by subtopology. Each subtopology has at least one.
pub type TaskIds = BTreeMap<KafkaString, BTreeSet<i32>>;

/// Whether `tasks` has a task.
pub(super) fn has(tasks: &TaskIds, subtopology: &str, partition: i32) -> bool {
    tasks.get(subtopology).is_some_and(|partitions| partitions.contains(&partition))
}

/// All tasks.
pub(super) fn each(tasks: &TaskIds) -> impl Iterator<Item = (&KafkaString, i32)> {
    tasks.iter().flat_map(|(subtopology, partitions)| {
        partitions.iter().map(move |&partition| (subtopology, partition))
    })
}

/// The tasks that meet a condition.
pub(super) fn filtered(tasks: &TaskIds, mut holds: impl FnMut(&KafkaString, i32) -> bool) -> TaskIds {
    let mut found = TaskIds::new();
    for (subtopology, partition) in each(tasks) {
        if holds(subtopology, partition) {
            found.entry(subtopology.clone()).or_default().insert(partition);
        }
    }
    found
}

/// The tasks of both.
pub(super) fn union(one: &TaskIds, other: &TaskIds) -> TaskIds {
    let mut all = one.clone();
    for (subtopology, partitions) in other {
        all.entry(subtopology.clone()).or_default().extend(partitions);
    }
    all
}

/// The tasks of a member, by role.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tasks {
    /// Tasks that process records.
    pub active: TaskIds,
    /// Tasks that keep a replica of the state, to take over quickly.
    pub standby: TaskIds,
    /// Tasks that restore the state before the member takes them over.
    pub warmup: TaskIds,
}

impl Tasks {
    /// Whether there are no tasks.
    pub fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }

    pub(super) fn kinds(&self) -> [&TaskIds; 3] {
        [&self.active, &self.standby, &self.warmup]
    }

    /// Whether a task is in `others` with the same role.
    pub(super) fn intersects(&self, others: &Self) -> bool {
        let mut kinds = self.kinds().into_iter().zip(others.kinds());
        kinds.any(|(tasks, others)| each(tasks).any(|(id, partition)| has(others, id, partition)))
    }

    /// The tasks that are in `others` with the same role, or, without `is_among`, those that are not.
    pub(super) fn filtered_by(&self, others: &Self, is_among: bool) -> Self {
        let of = |tasks: &TaskIds, others: &TaskIds| {
            filtered(tasks, |subtopology, partition| has(others, subtopology, partition) == is_among)
        };
        Self {
            active: of(&self.active, &others.active),
            standby: of(&self.standby, &others.standby),
            warmup: of(&self.warmup, &others.warmup),
        }
    }

    /// Whether all tasks are in `others` with the same role.
    pub(super) fn is_within(&self, others: &Self) -> bool {
        let mut kinds = self.kinds().into_iter().zip(others.kinds());
        kinds.all(|(tasks, others)| each(tasks).all(|(id, partition)| has(others, id, partition)))
    }
}

/// Converts between the task types of requests, responses and records.
macro_rules! of_messages {
    (read { $($read:path,)+ } written { $($written:path,)+ }) => {
        $(
            impl From<&$read> for SubtopologyTasks {
                fn from(tasks: &$read) -> Self {
                    Self { id: tasks.subtopology_id.detach(), partitions: tasks.partitions.clone() }
                }
            }
        )+
        $(
            impl From<SubtopologyTasks> for $written {
                fn from(tasks: SubtopologyTasks) -> Self {
                    Self { subtopology_id: tasks.id, partitions: tasks.partitions, ..Self::default() }
                }
            }
        )+
    };
}

/// The tasks of one subtopology.
pub(super) struct SubtopologyTasks {
    id: KafkaString,
    partitions: Vec<i32>,
}

of_messages! {
    read {
        streams_group_heartbeat::RequestTaskIds,
        streams_group_target_assignment_member::TaskIds,
        streams_group_current_member_assignment::TaskIds,
    }
    written {
        streams_group_heartbeat::ResponseTaskIds,
        streams_group_describe::TaskIds,
        streams_group_target_assignment_member::TaskIds,
        streams_group_current_member_assignment::TaskIds,
    }
}

/// Reads the tasks of a message or a record.
pub(super) fn read<'a, T>(tasks: &'a [T]) -> TaskIds
where
    SubtopologyTasks: From<&'a T>,
{
    let mut ids = TaskIds::new();
    for SubtopologyTasks { id, partitions } in tasks.iter().map(SubtopologyTasks::from) {
        if !partitions.is_empty() {
            ids.entry(id).or_default().extend(partitions);
        }
    }
    ids
}

/// The tasks in the format of a message or a record.
pub(super) fn written<T: From<SubtopologyTasks>>(tasks: &TaskIds) -> Vec<T> {
    let subtopology = |(id, partitions): (&KafkaString, &BTreeSet<i32>)| {
        SubtopologyTasks { id: id.clone(), partitions: partitions.iter().copied().collect() }.into()
    };
    tasks.iter().map(subtopology).collect()
}
