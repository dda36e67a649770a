//! Counts the subscribers of topics and expressions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::KafkaString;

use super::{ConsumerMember, ResolvedExpression};

type Counts = BTreeMap<KafkaString, usize>;

/// How many members subscribe to each topic and expression. An expression counts as one subscriber of the topics that it matches,
/// even if several members use it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Subscriptions {
    topics: Counts,
    expressions: Counts,
}

impl Subscriptions {
    /// All subscribed topics, sorted.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &KafkaString> {
        self.topics.keys()
    }

    /// Whether one of these topics is subscribed. It goes through the smaller of the two sets.
    pub(crate) fn has_any(&self, names: &BTreeSet<&KafkaString>) -> bool {
        if names.len() < self.topics.len() {
            names.iter().any(|name| self.has_topic(name))
        } else {
            self.topics().any(|topic| names.contains(topic))
        }
    }

    pub(crate) fn has_topic(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    pub(crate) fn expressions(&self) -> impl ExactSizeIterator<Item = &KafkaString> {
        self.expressions.keys()
    }

    /// How many members use an expression.
    pub(crate) fn users_of(&self, expression: &str) -> usize {
        self.expressions.get(expression).copied().unwrap_or(0)
    }

    pub(crate) fn add_member(&mut self, member: &ConsumerMember) {
        member.topics.iter().for_each(|topic| add(&mut self.topics, topic));
        if !member.expression.is_empty() {
            add(&mut self.expressions, &member.expression);
        }
    }

    pub(crate) fn remove_member(&mut self, member: &ConsumerMember) {
        member.topics.iter().for_each(|topic| remove(&mut self.topics, topic));
        remove(&mut self.expressions, &member.expression);
    }

    pub(crate) fn add_resolved(&mut self, resolved: &ResolvedExpression) {
        resolved.topics.iter().for_each(|topic| add(&mut self.topics, topic));
    }

    pub(crate) fn remove_resolved(&mut self, resolved: &ResolvedExpression) {
        resolved.topics.iter().for_each(|topic| remove(&mut self.topics, topic));
    }
}

fn add(counts: &mut Counts, name: &KafkaString) {
    match counts.get_mut(name) {
        Some(count) => *count += 1,
        None => drop(counts.insert(name.clone(), 1)),
    }
}

fn remove(counts: &mut Counts, name: &KafkaString) {
    let Some(count) = counts.get_mut(name) else { return };
    *count -= 1;
    if *count == 0 {
        counts.remove(name);
    }
}
