//! Finds the topics that a group's regular expressions match.
//!
//! Searching all topics may take long, so another thread does it, for all expressions of a group at once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use ottla_record::Timestamp;
use ottla_wire::{ErrorCode, KafkaString};

use super::expression::TopicExpression;
use super::{ConsumerMember, ConsumerUpdate, Refusal, ResolvedExpression};

/// The shortest time between two searches for a group, in milliseconds.
const INTERVAL_MS_MIN: i64 = 10_000;

/// Decides by name which topics a client may see.
pub type TopicFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// Regular expressions whose topics have to be found.
#[derive(Clone)]
pub struct ExpressionsToResolve {
    pub(crate) group: KafkaString,
    pub(crate) expressions: Vec<KafkaString>,
    /// Topics that the requesting member may see; all if absent.
    pub(crate) filter: Option<TopicFilter>,
    pub(crate) since: Timestamp,
}

impl fmt::Debug for ExpressionsToResolve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExpressionsToResolve")
            .field("group", &self.group)
            .field("expressions", &self.expressions)
            .finish_non_exhaustive()
    }
}

/// The topics that each expression matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedExpressions(BTreeMap<KafkaString, ResolvedExpression>);

impl ExpressionsToResolve {
    /// The group that uses the expressions.
    pub fn group(&self) -> &KafkaString {
        &self.group
    }

    /// Searches the names of all topics; `version` is the version of the metadata.
    pub fn resolve<'a>(
        self,
        version: i64,
        topics: impl Iterator<Item = &'a KafkaString>,
    ) -> ResolvedExpressions {
        let resolved = ResolvedExpression { version, timestamp: self.since, ..ResolvedExpression::default() };
        // The log may contain an expression of another release that is not valid here. It matches no topics.
        let compile = |text: &KafkaString| (TopicExpression::new(text).ok(), resolved.clone());
        let mut found: Vec<_> = self.expressions.iter().map(compile).collect();
        let may_see = |topic: &str| self.filter.as_ref().is_none_or(|filter| filter(topic));
        for topic in topics {
            let is_match = |expression: &Option<TopicExpression>| {
                expression.as_ref().is_some_and(|expression| expression.matches(topic))
            };
            let mut matches = found.iter_mut().filter(|(expression, _)| is_match(expression)).peekable();
            if matches.peek().is_some() && may_see(topic) {
                matches.for_each(|(_, resolved)| resolved.topics.extend([topic.detach()]));
            }
        }
        let resolved = found.into_iter().map(|(_, resolved)| resolved);
        ResolvedExpressions(self.expressions.into_iter().zip(resolved).collect())
    }
}

/// How a heartbeat changes the regular expression of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpressionChange {
    None,
    /// The new expression's topics have to be found; a new assignment follows then.
    Unresolved,
    /// The topics of the new expression are known, or there is none any more.
    Resolved,
}

impl ConsumerUpdate<'_> {
    /// Checks a member's new expression and requests a search for topics if one is due.
    pub(super) fn note_expression(
        &mut self,
        former: &ConsumerMember,
        member: &ConsumerMember,
    ) -> Result<ExpressionChange, Refusal> {
        let group = self.group;
        let (before, after) = (&former.expression, &member.expression);
        let mut change = ExpressionChange::None;
        let mut is_new = false;
        if before != after {
            if group.subscriptions.users_of(before) == 1 && group.expressions.contains_key(before) {
                self.plan.records.push(group.expression_tombstone(before));
            }
            let is_used = group.subscriptions.users_of(after) > 0;
            if !after.is_empty() && !is_used {
                check_expression(after)?;
                is_new = true;
            }
            let is_known = after.is_empty() || group.expressions.contains_key(after) && is_used;
            change = if is_known { ExpressionChange::Resolved } else { ExpressionChange::Unresolved };
        }
        if !self.is_resolving && (is_new || group.subscriptions.expressions().len() > 0) {
            self.plan_search(before, after, is_new);
        }
        Ok(change)
    }

    fn plan_search(&mut self, before: &KafkaString, after: &KafkaString, is_new: bool) {
        let group = self.group;
        let last = group.expressions.values().next();
        let now = self.now.time_of_day.0;
        let age_ms = last.map_or(i64::MAX, |last| now.saturating_sub(last.timestamp.0));
        if age_ms <= INTERVAL_MS_MIN {
            return;
        }
        let mut expressions: BTreeSet<&KafkaString> = group.subscriptions.expressions().collect();
        if before != after && group.subscriptions.users_of(before) <= 1 {
            expressions.remove(before);
        }
        if !after.is_empty() {
            expressions.insert(after);
        }
        let is_due = is_new
            || expressions.len() != group.expressions.len()
            || last.map_or(0, |last| last.version) < self.new_topics_version
            || age_ms > i64::from(self.config.consumer_group_expression_interval_ms);
        if is_due {
            self.plan.expressions = expressions.into_iter().cloned().collect();
        }
    }

    /// Stores the topics that were found. If they have changed, the group needs a new assignment.
    pub(crate) fn note_resolved(&mut self, resolved: &ResolvedExpressions) {
        let group = self.group;
        let mut subscriptions = group.subscriptions.clone();
        let mut must_rise = false;
        for (text, found) in &resolved.0 {
            if group.subscriptions.users_of(text) == 0 {
                continue;
            }
            let known = group.expressions.get(text);
            if known.is_none_or(|known| known.topics != found.topics) {
                must_rise |= known.is_some() || !found.topics.is_empty();
                known.into_iter().for_each(|known| subscriptions.remove_resolved(known));
                subscriptions.add_resolved(found);
            }
            self.plan.records.push(group.expression_record(text, found));
        }
        let hash = self.hashes.of_all(self.cluster, subscriptions.topics());
        if must_rise || hash != group.metadata_hash {
            let epoch = group.epoch + 1;
            tracing::info!(group = %group.id, epoch, "the topics that match the subscribed regular expressions have changed");
            self.plan.records.push(group.epoch_record(epoch, hash));
            self.plan.checked_epoch = Some(epoch);
        }
    }
}

fn check_expression(text: &KafkaString) -> Result<(), Refusal> {
    TopicExpression::new(text).map(drop).map_err(|error| {
        let message = format!("`{text}` is not a valid regular expression for topics: {error}");
        Refusal::new(ErrorCode::InvalidRegularExpression, message)
    })
}
