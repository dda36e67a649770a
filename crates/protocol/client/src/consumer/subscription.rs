//! What a consumer consumes: its subscription, its assigned partitions, and the position in each.

use std::collections::{BTreeMap, BTreeSet};

use fancy_regex::Regex;
use ottla_record::Offset;
use ottla_wire::KafkaString;
use tokio::time::Instant;

use super::TopicPartition;
use super::error::ConsumerError;
use super::offset_reset::{AutoReset, OffsetReset};
use super::position::{Leader, PartitionPhase, PartitionState, Position};

/// A regular expression in the syntax of RE2, which the brokers evaluate (KIP-848). It must match whole topic names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionPattern(KafkaString);

impl SubscriptionPattern {
    /// A pattern with this text.
    pub fn new(pattern: impl Into<KafkaString>) -> Self {
        Self(pattern.into())
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// How partitions are assigned to a consumer.
#[derive(Clone, Debug)]
enum Subscription {
    None,
    /// By the group, for topics by name.
    Topics,
    /// By the group, for topics whose whole names match.
    Pattern(Regex),
    /// By the group, for topics that match according to the brokers.
    BrokerPattern(SubscriptionPattern),
    /// By the user.
    Manual,
}

/// The subscription, the assignment and all positions. Does no IO and never reads a clock.
#[derive(Debug)]
pub(crate) struct SubscriptionState {
    subscription: Subscription,
    /// The subscribed topics, by name or matching the pattern.
    topics: BTreeSet<KafkaString>,
    /// The subscribed topics of all members, whose partitions the leader must know.
    group_topics: BTreeSet<KafkaString>,
    assignment: BTreeMap<TopicPartition, PartitionState>,
    default_reset: OffsetReset,
    /// Changes whenever the set of assigned partitions changes.
    version: u64,
}

/// The result of validating a position with a new leader.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Validation {
    /// The position is in the log, or has changed since the request.
    Done,
    /// The log was truncated and there is no reset policy.
    Truncated { position: Position, diverging: Option<Position> },
}

impl SubscriptionState {
    pub(crate) fn new(default_reset: OffsetReset) -> Self {
        Self {
            subscription: Subscription::None,
            topics: BTreeSet::new(),
            group_topics: BTreeSet::new(),
            assignment: BTreeMap::new(),
            default_reset,
            version: 0,
        }
    }

    /// Subscribes to topics by name. Returns whether the topics have changed.
    pub(crate) fn subscribe(&mut self, topics: BTreeSet<KafkaString>) -> Result<bool, ConsumerError> {
        if !matches!(self.subscription, Subscription::None | Subscription::Topics) {
            return Err(ConsumerError::MixedSubscription);
        }
        self.subscription = Subscription::Topics;
        Ok(self.change_topics(topics))
    }

    /// Subscribes to all topics whose whole names match.
    pub(crate) fn subscribe_pattern(&mut self, pattern: &str) -> Result<(), ConsumerError> {
        if !matches!(self.subscription, Subscription::None | Subscription::Pattern(_)) {
            return Err(ConsumerError::MixedSubscription);
        }
        let whole = Regex::new(&format!("^(?:{pattern})$")).map_err(|error| ConsumerError::Pattern {
            pattern: pattern.to_owned(),
            reason: error.to_string(),
        })?;
        self.subscription = Subscription::Pattern(whole);
        Ok(())
    }

    /// Subscribes to all topics that match according to the brokers.
    pub(crate) fn subscribe_broker_pattern(
        &mut self,
        pattern: &SubscriptionPattern,
    ) -> Result<(), ConsumerError> {
        if !matches!(self.subscription, Subscription::None | Subscription::BrokerPattern(_)) {
            return Err(ConsumerError::MixedSubscription);
        }
        if pattern.0.is_empty() {
            let reason = "an empty expression matches no topic".to_owned();
            return Err(ConsumerError::Pattern { pattern: String::new(), reason });
        }
        self.subscription = Subscription::BrokerPattern(pattern.clone());
        Ok(())
    }

    /// The regular expression that the brokers evaluate.
    pub(crate) fn broker_pattern(&self) -> Option<&KafkaString> {
        match &self.subscription {
            Subscription::BrokerPattern(pattern) => Some(&pattern.0),
            _ => None,
        }
    }

    /// Sets the subscribed topics to those that match the pattern. Returns whether they have changed.
    pub(crate) fn match_topics<'a>(&mut self, all: impl Iterator<Item = &'a KafkaString>) -> bool {
        let Subscription::Pattern(pattern) = &self.subscription else { return false };
        let matching = all.filter(|topic| matches(pattern, topic)).map(KafkaString::detach).collect();
        self.change_topics(matching)
    }

    fn change_topics(&mut self, topics: BTreeSet<KafkaString>) -> bool {
        if self.topics == topics {
            return false;
        }
        if matches!(self.subscription, Subscription::Pattern(_)) {
            self.group_topics.clone_from(&topics);
        } else {
            self.group_topics.extend(topics.iter().cloned());
        }
        self.topics = topics;
        true
    }

    /// Assigns partitions without a group. Those that were assigned before keep their positions.
    pub(crate) fn assign_manually(
        &mut self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<(), ConsumerError> {
        if !matches!(self.subscription, Subscription::None | Subscription::Manual) {
            return Err(ConsumerError::MixedSubscription);
        }
        self.subscription = Subscription::Manual;
        self.replace_assignment(partitions);
        Ok(())
    }

    pub(crate) fn unsubscribe(&mut self) {
        self.subscription = Subscription::None;
        self.topics.clear();
        self.group_topics.clear();
        self.replace_assignment([]);
    }

    /// Sets the assignment of the group. Partitions that were assigned before keep their positions.
    pub(crate) fn assign_from_group(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        self.replace_assignment(partitions);
    }

    /// Removes partitions from the assignment.
    pub(crate) fn give_up(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.assignment.remove(partition);
        }
        self.version += 1;
    }

    fn replace_assignment(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        let mut former = std::mem::take(&mut self.assignment);
        let keep = |partition: TopicPartition| {
            let state = former.remove(&partition).unwrap_or_default();
            (partition, state)
        };
        self.assignment = partitions.into_iter().map(keep).collect();
        self.version += 1;
    }

    /// Whether the group's assignment fits the subscription.
    pub(crate) fn fits(&self, partitions: &[TopicPartition]) -> bool {
        partitions.iter().all(|partition| match &self.subscription {
            Subscription::Pattern(pattern) => matches(pattern, &partition.topic),
            _ => self.topics.contains(&partition.topic),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self.subscription, Subscription::None)
    }

    /// Whether the group assigns the partitions.
    pub(crate) fn is_by_group(&self) -> bool {
        !matches!(self.subscription, Subscription::None | Subscription::Manual)
    }

    pub(crate) fn has_pattern(&self) -> bool {
        matches!(self.subscription, Subscription::Pattern(_))
    }

    pub(crate) fn topics(&self) -> &BTreeSet<KafkaString> {
        &self.topics
    }

    /// Adds topics of other members. Returns whether any is new.
    pub(crate) fn add_group_topics(&mut self, topics: impl IntoIterator<Item = KafkaString>) -> bool {
        let before = self.group_topics.len();
        self.group_topics.extend(topics);
        self.group_topics.len() > before
    }

    /// Removes the topics of other members, as this member is no longer the leader.
    pub(crate) fn reset_group_topics(&mut self) {
        self.group_topics.clone_from(&self.topics);
    }

    /// The subscribed topics of all members.
    pub(crate) fn group_topics(&self) -> &BTreeSet<KafkaString> {
        &self.group_topics
    }

    /// The topics whose metadata is needed.
    pub(crate) fn needed_topics(&self) -> BTreeSet<KafkaString> {
        let assigned = self.assignment.keys().map(|partition| partition.topic.clone());
        self.group_topics.iter().cloned().chain(assigned).collect()
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn assigned(&self) -> impl ExactSizeIterator<Item = &TopicPartition> {
        self.assignment.keys()
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&TopicPartition, &PartitionState)> {
        self.assignment.iter()
    }

    pub(crate) fn state(&self, partition: &TopicPartition) -> Option<&PartitionState> {
        self.assignment.get(partition)
    }

    pub(crate) fn state_mut(&mut self, partition: &TopicPartition) -> Option<&mut PartitionState> {
        self.assignment.get_mut(partition)
    }

    pub(crate) fn assigned_mut(
        &mut self,
        partition: &TopicPartition,
    ) -> Result<&mut PartitionState, ConsumerError> {
        let missing = || ConsumerError::NotAssigned(partition.clone());
        self.assignment.get_mut(partition).ok_or_else(missing)
    }

    pub(crate) fn default_reset(&self) -> OffsetReset {
        self.default_reset
    }

    /// The consumed offsets, for a commit.
    pub(crate) fn consumed(&self) -> Vec<(TopicPartition, Position)> {
        let with_position = |(partition, state): (&TopicPartition, &PartitionState)| {
            state.position().map(|position| (partition.clone(), position))
        };
        self.assignment.iter().filter_map(with_position).collect()
    }

    pub(crate) fn mark_pending_revocation(&mut self) {
        for state in self.assignment.values_mut() {
            state.pending_revocation = true;
        }
    }

    /// Stops returning records of exactly these partitions, which will be revoked; they must be sorted. Returns whether they were
    /// marked already.
    pub(crate) fn set_pending_revocation(&mut self, revoked: &[TopicPartition]) -> bool {
        let mut was_so = true;
        for (partition, state) in &mut self.assignment {
            let is_revoked = revoked.binary_search(partition).is_ok();
            was_so &= state.pending_revocation || !is_revoked;
            state.pending_revocation = is_revoked;
        }
        was_so
    }

    /// Partitions in this phase whose next request is due.
    pub(crate) fn due(&self, now: Instant, phase: impl Fn(&PartitionPhase) -> bool) -> Vec<TopicPartition> {
        let due = |(_, state): &(&TopicPartition, &PartitionState)| phase(&state.phase) && state.is_due(now);
        self.assignment.iter().filter(due).map(|(partition, _)| partition.clone()).collect()
    }

    /// The earliest time after `now` at which a request for a position may be retried.
    pub(crate) fn next_retry(&self, now: Instant) -> Option<Instant> {
        self.assignment.values().filter_map(|state| state.retry_at).filter(|at| *at > now).min()
    }

    /// Returns to the leaders with the partitions that were read from this node.
    pub(crate) fn forget_preferred_replica(&mut self, node: i32) {
        for state in self.assignment.values_mut() {
            state.preferred_replica.take_if(|(id, _)| *id == node);
        }
    }

    pub(crate) fn retry_later(&mut self, partitions: &[TopicPartition], at: Instant) {
        for partition in partitions {
            if let Some(state) = self.assignment.get_mut(partition) {
                state.retry_at = Some(at);
            }
        }
    }

    /// Applies the reset policy to partitions without a committed offset. Without a policy that is an error.
    pub(crate) fn reset_uncommitted(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumerError> {
        let mut lost = Vec::new();
        for partition in partitions {
            let Some(state) = self.assignment.get_mut(partition) else { continue };
            if state.phase != PartitionPhase::Initializing {
                continue;
            }
            match self.default_reset {
                OffsetReset::None => {
                    // The next poll checks again and returns the error again.
                    state.retry_at = None;
                    lost.push(partition.clone());
                }
                reset => state.reset_by_policy(reset),
            }
        }
        if lost.is_empty() { Ok(()) } else { Err(ConsumerError::NoOffset(lost)) }
    }

    /// Sets the position to the looked-up offset, unless the partition's phase has changed meanwhile.
    pub(crate) fn complete_reset(&mut self, partition: &TopicPartition, asked: OffsetReset, to: Position) {
        if let Some(state) = self.assignment.get_mut(partition)
            && state.phase == PartitionPhase::AwaitingReset(asked)
        {
            state.complete_reset(asked, to);
        }
    }

    pub(crate) fn take_auto_resets(&mut self) -> Vec<(TopicPartition, AutoReset)> {
        let states = self.assignment.iter_mut();
        states
            .filter_map(|(partition, state)| state.auto_reset.take().map(|reset| (partition.clone(), reset)))
            .collect()
    }

    /// Handles a new leader's response about the end of an epoch, unless the position has changed.
    pub(crate) fn complete_validation(
        &mut self,
        partition: &TopicPartition,
        asked: Position,
        end: Option<Position>,
    ) -> Validation {
        let reset = self.default_reset;
        let Some(state) = self.assignment.get_mut(partition) else { return Validation::Done };
        if state.phase != PartitionPhase::AwaitingValidation(asked) {
            return Validation::Done;
        }
        match end {
            Some(end) if end.offset >= asked.offset => state.seek_validated(asked),
            diverging if reset == OffsetReset::None => {
                return Validation::Truncated { position: asked, diverging };
            }
            Some(end) => state.seek_validated(Position { leader: asked.leader, ..end }),
            None => state.reset_by_policy(reset),
        }
        Validation::Done
    }

    pub(crate) fn update_leaders(&mut self, leader_of: impl Fn(&TopicPartition) -> Option<Leader>) {
        for (partition, state) in &mut self.assignment {
            if let Some(leader) = leader_of(partition) {
                state.update_leader(leader);
            }
        }
    }

    /// The lag, as of the last fetch.
    pub(crate) fn lag(&self, partition: &TopicPartition, read_committed: bool) -> Option<i64> {
        let state = self.assignment.get(partition)?;
        let end = if read_committed { state.last_stable_offset } else { state.high_watermark };
        let behind: fn(Offset, Offset) -> i64 = |end, position| (end - position).max(0);
        Some(behind(end?, state.position()?.offset))
    }
}

/// Whether the pattern matches the topic. A match that takes too long counts as none.
fn matches(pattern: &Regex, topic: &str) -> bool {
    pattern.is_match(topic).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use ottla_record::LeaderEpoch;

    use super::*;

    fn partition(number: i32) -> TopicPartition {
        TopicPartition::new("t", number)
    }

    fn leader(id: i32, epoch: i32) -> Leader {
        Leader { id: Some(id), epoch: Some(LeaderEpoch(epoch)) }
    }

    fn assigned(reset: OffsetReset) -> SubscriptionState {
        let mut state = SubscriptionState::new(reset);
        state.assign_manually([partition(0), partition(1)]).unwrap();
        state
    }

    #[test]
    fn kinds_of_subscription_cannot_be_combined() {
        let mut state = SubscriptionState::new(OffsetReset::Latest);
        assert!(state.subscribe(["a".into()].into()).unwrap());
        assert!(!state.subscribe(["a".into()].into()).unwrap());
        assert!(matches!(state.assign_manually([partition(0)]), Err(ConsumerError::MixedSubscription)));
        assert!(matches!(state.subscribe_pattern("a"), Err(ConsumerError::MixedSubscription)));
        state.unsubscribe();
        state.assign_manually([partition(0)]).unwrap();
        assert!(matches!(state.subscribe(BTreeSet::new()), Err(ConsumerError::MixedSubscription)));
    }

    #[test]
    fn patterns_match_whole_names() {
        let mut state = SubscriptionState::new(OffsetReset::Latest);
        assert!(matches!(state.subscribe_pattern("("), Err(ConsumerError::Pattern { .. })));
        state.subscribe_pattern("a|b.").unwrap();
        let all: Vec<KafkaString> = ["a", "ab", "b1", "b12"].map(KafkaString::from).into();
        assert!(state.match_topics(all.iter()));
        assert!(!state.match_topics(all.iter()));
        assert_eq!(state.topics().iter().map(KafkaString::as_str).collect::<Vec<_>>(), ["a", "b1"]);
        assert!(state.fits(&[TopicPartition::new("bx", 0)]));
        assert!(!state.fits(&[TopicPartition::new("abc", 0)]));
        // A common pattern for all topics except internal ones, with a class that needs tables.
        state.subscribe_pattern(r"^(?!__)\w+").unwrap();
        assert!(state.fits(&[TopicPartition::new("orders", 0)]));
        assert!(!state.fits(&[TopicPartition::new("__consumer_offsets", 0)]));
    }

    #[test]
    fn kept_partitions_keep_their_position() {
        let mut state = assigned(OffsetReset::Latest);
        state.assigned_mut(&partition(1)).unwrap().seek_validated(Position::at(Offset(7)));
        state.assign_manually([partition(1), partition(2)]).unwrap();
        assert_eq!(state.consumed(), [(partition(1), Position::at(Offset(7)))]);
        assert!(state.state(&partition(0)).is_none());
        assert!(matches!(state.assigned_mut(&partition(0)), Err(ConsumerError::NotAssigned(_))));
    }

    #[test]
    fn without_a_policy_a_missing_offset_is_an_error() {
        let mut state = assigned(OffsetReset::None);
        let error = state.reset_uncommitted(&[partition(0)]).unwrap_err();
        assert!(matches!(error, ConsumerError::NoOffset(lost) if lost == [partition(0)]));
    }

    #[test]
    fn seek_cancels_a_pending_reset() {
        let mut state = assigned(OffsetReset::Latest);
        state.reset_uncommitted(&[partition(0), partition(1)]).unwrap();
        state.assigned_mut(&partition(0)).unwrap().seek_validated(Position::at(Offset(3)));
        for number in 0..2 {
            state.complete_reset(&partition(number), OffsetReset::Latest, Position::at(Offset(9)));
        }
        let offsets =
            [0, 1].map(|number| state.state(&partition(number)).unwrap().fetchable().unwrap().offset);
        assert_eq!(offsets, [Offset(3), Offset(9)]);
    }

    #[test]
    fn position_is_validated_by_a_new_leader() {
        let mut state = assigned(OffsetReset::Earliest);
        let read = Position { offset: Offset(5), offset_epoch: Some(LeaderEpoch(1)), leader: leader(1, 1) };
        state.assigned_mut(&partition(0)).unwrap().seek_validated(read);
        state.update_leaders(|_| Some(leader(1, 1)));
        assert_eq!(state.state(&partition(0)).unwrap().fetchable(), Some(read));
        state.update_leaders(|_| Some(leader(2, 2)));
        let asked = Position { leader: leader(2, 2), ..read };
        assert_eq!(state.state(&partition(0)).unwrap().phase, PartitionPhase::AwaitingValidation(asked));
        // The log of the new leader ends earlier.
        let end =
            Position { offset: Offset(3), offset_epoch: Some(LeaderEpoch(0)), leader: Leader::default() };
        assert_eq!(state.complete_validation(&partition(0), asked, Some(end)), Validation::Done);
        let position = state.state(&partition(0)).unwrap().fetchable().unwrap();
        assert_eq!((position.offset, position.leader), (Offset(3), leader(2, 2)));
    }

    #[test]
    fn truncation_without_a_policy_is_an_error() {
        let mut state = assigned(OffsetReset::None);
        let asked = Position { offset: Offset(5), offset_epoch: Some(LeaderEpoch(1)), leader: leader(2, 2) };
        state.assigned_mut(&partition(0)).unwrap().seek_unvalidated(asked);
        let validation = state.complete_validation(&partition(0), asked, None);
        assert_eq!(validation, Validation::Truncated { position: asked, diverging: None });
    }
}
