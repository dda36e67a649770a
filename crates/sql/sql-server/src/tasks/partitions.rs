//! The number of partitions of repartition topics, and the assignment of partitions to threads.

use ottla_client::consumer::assignor::{
    AssignableTopics, GroupAssignment, GroupSubscription, PartitionAssignor, RangeAssignor,
};
use ottla_sql::plan::{Plan, Port};

/// The number of partitions of each repartition topic of a plan. `inputs` has those of the plan's inputs.
///
/// Joined sources need the same number as the first one, so that equal keys are in the same partition. A foreign-key
/// join sends its left rows to the partitions of the right side, which may have any number. So may a table that is
/// joined as of a time.
///
/// # Errors
///
/// An input has another number than it needs.
pub(crate) fn repartition_sizes(plan: &Plan, inputs: &[i32]) -> Result<Vec<i32>, PartitionMismatch> {
    let answers = plan.repartitions.iter().position(|cut| cut.name == "Join-answers");
    let is_right = |port: Port| answers.is_some() && plan.stage_of(port) == answers;
    let first = inputs.first().copied().unwrap_or(1);
    let mut right = first;
    for (number, (input, partitions)) in plan.inputs.iter().zip(inputs).enumerate() {
        let moves_to_right = |cut: usize| is_right(plan.repartitions[cut].to);
        if plan.is_versioned(input.to) {
            continue;
        }
        if is_right(input.to) {
            right = *partitions;
        } else if *partitions != first && !(number > 0 && plan.stage_of(input.to).is_some_and(moves_to_right))
        {
            let side = |input: usize| (plan.inputs[input].source.name.clone(), inputs[input]);
            return Err(PartitionMismatch { sides: [side(0), side(number)] });
        }
    }
    Ok(plan.repartitions.iter().map(|cut| if is_right(cut.to) { right } else { first }).collect())
}

/// Two joined sources have different numbers of partitions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} has {} partitions and {} has {}: joined sources need the same number",
    sides[0].0, sides[0].1, sides[1].0, sides[1].1
)]
pub(crate) struct PartitionMismatch {
    /// The name and number of partitions of each.
    sides: [(String, i32); 2],
}

/// Assigns partitions with the same number to the same member. Kafka's range assignor does so only if all topics have
/// the same number of partitions.
#[derive(Debug, Default)]
pub(super) struct CopartitionAssignor;

impl PartitionAssignor for CopartitionAssignor {
    /// The name of Kafka's range assignor, which members of earlier versions use.
    fn name(&self) -> &'static str {
        "range"
    }

    fn assign(&mut self, topics: &AssignableTopics, group: &GroupSubscription) -> GroupAssignment {
        let partitions_max = topics.values().map(Vec::len).max().unwrap_or(0);
        let mut padded = topics.clone();
        padded.values_mut().for_each(|partitions| partitions.resize_with(partitions_max, Default::default));
        let mut assignment = RangeAssignor.assign(&padded, group);
        for partitions in assignment.values_mut() {
            partitions.retain(|partition| {
                topics.get(&partition.topic).is_some_and(|own| (partition.partition as usize) < own.len())
            });
        }
        assignment
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_client::consumer::assignor::MemberSubscription;

    #[test]
    fn equal_partition_numbers_get_one_member() {
        let topics: AssignableTopics = [("a", 3), ("b", 2), ("c", 5)]
            .map(|(topic, count)| (topic.into(), vec![Default::default(); count]))
            .into();
        let member = MemberSubscription {
            topics: ["a", "b", "c"].map(Into::into).into(),
            ..MemberSubscription::default()
        };
        let group: GroupSubscription = ["x", "y"].map(|id| (id.into(), member.clone())).into();
        let assignment = CopartitionAssignor.assign(&topics, &group);
        let of = |id: &str| {
            let partitions = assignment[id].iter();
            partitions
                .map(|partition| format!("{}{}", partition.topic, partition.partition))
                .collect::<Vec<_>>()
        };
        assert_eq!(of("x"), ["a0", "a1", "a2", "b0", "b1", "c0", "c1", "c2"]);
        assert_eq!(of("y"), ["c3", "c4"]);
    }
}
