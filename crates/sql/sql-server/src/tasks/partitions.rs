//! The number of partitions of repartition topics, and the assignment of partitions to threads.

use bytes::Bytes;
use ottla_client::consumer::assignor::{
    AssignableTopics, GroupAssignment, GroupSubscription, MemberSubscription, PartitionAssignor,
    RangeAssignor,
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
    "{} has {} partitions and {} has {}: joined sources must have the same number of partitions",
    sides[0].0, sides[0].1, sides[1].0, sides[1].1
)]
pub(crate) struct PartitionMismatch {
    /// The name and number of partitions of each.
    sides: [(String, i32); 2],
}

/// What a member knows of the [recovery](super::recovery) in a [home](super::journal::Era::home).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Claim {
    #[default]
    None,
    /// The query must recover, and the member asks for all partitions.
    All(u32),
    /// The query has recovered, so the claims of others no longer count.
    Recovered(u32),
}

impl Claim {
    fn to_bytes(self) -> Option<Bytes> {
        match self {
            Self::None => None,
            Self::All(home) => Some(format!("all {home}").into()),
            Self::Recovered(home) => Some(format!("recovered {home}").into()),
        }
    }

    fn of(member: &MemberSubscription) -> Self {
        let text = member.user_data.as_deref().and_then(|bytes| str::from_utf8(bytes).ok());
        match text.and_then(|text| text.split_once(' ')).map(|(word, home)| (word, home.parse())) {
            Some(("all", Ok(home))) => Self::All(home),
            Some(("recovered", Ok(home))) => Self::Recovered(home),
            _ => Self::None,
        }
    }
}

/// Assigns partitions with the same number to the same member. Kafka's range assignor does so only if all topics have
/// the same number of partitions.
#[derive(Debug, Default)]
pub(super) struct CopartitionAssignor(pub(super) Claim);

impl PartitionAssignor for CopartitionAssignor {
    /// The name of Kafka's range assignor, which members of earlier versions use.
    fn name(&self) -> &'static str {
        "range"
    }

    fn subscription_user_data(&self) -> Option<Bytes> {
        self.0.to_bytes()
    }

    fn assign(&mut self, topics: &AssignableTopics, group: &GroupSubscription) -> GroupAssignment {
        let is_open = |home| group.values().all(|member| Claim::of(member) != Claim::Recovered(home));
        let claims = |(_, member): &(_, &MemberSubscription)| matches!(Claim::of(member), Claim::All(home) if is_open(home));
        let only: Option<GroupSubscription> =
            group.iter().find(claims).map(|(id, member)| [(id.clone(), member.clone())].into());
        let partitions_max = topics.values().map(Vec::len).max().unwrap_or(0);
        let mut padded = topics.clone();
        padded.values_mut().for_each(|partitions| partitions.resize_with(partitions_max, Default::default));
        let mut assignment = RangeAssignor.assign(&padded, only.as_ref().unwrap_or(group));
        for id in group.keys() {
            assignment.entry(id.clone()).or_default();
        }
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
        let assignment = CopartitionAssignor::default().assign(&topics, &group);
        let of = |id: &str| {
            let partitions = assignment[id].iter();
            partitions
                .map(|partition| format!("{}{}", partition.topic, partition.partition))
                .collect::<Vec<_>>()
        };
        assert_eq!(of("x"), ["a0", "a1", "a2", "b0", "b1", "c0", "c1", "c2"]);
        assert_eq!(of("y"), ["c3", "c4"]);
    }

    #[test]
    fn claim_gets_all_partitions_until_a_member_has_recovered() {
        let topics: AssignableTopics = [("a".into(), vec![Default::default(); 4])].into();
        for (other, expected) in [
            (Claim::None, [0, 4]),
            (Claim::All(1), [4, 0]),
            (Claim::Recovered(2), [0, 4]),
            (Claim::Recovered(1), [2, 2]),
        ] {
            let member = |claim: Claim| MemberSubscription {
                topics: vec!["a".into()],
                user_data: claim.to_bytes(),
                ..MemberSubscription::default()
            };
            let group = [("x".into(), member(other)), ("y".into(), member(Claim::All(1)))].into();
            let assignment = CopartitionAssignor::default().assign(&topics, &group);
            assert_eq!(["x", "y"].map(|id| assignment[id].len()), expected, "{other:?}");
        }
    }
}
