//! The state machine of one partition of `__consumer_offsets`.

mod check;
mod classic_groups;
mod commit;
mod consumer_groups;
mod delete;
mod expire;
mod fetch;
mod list;
mod replay;
mod share_groups;
mod streams_groups;
#[cfg(test)]
mod tests;
mod transaction;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_coordinator::{Now, Timers, Token, WriteTransaction};
use ottla_record::{ProducerId, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use crate::classic::{ClassicGroup, ClassicUpdate};
use crate::cluster::{ClusterView, TopicHashes};
use crate::config::GroupCoordinatorConfig;
use crate::consumer::ConsumerGroup;
use crate::group::Group;
use crate::offsets::{OffsetAndMetadata, Offsets, PendingOffsets};
use crate::outcome::{Outcome, Reply, Response};
use crate::share::ShareGroup;
use crate::timer::Timer;
use crate::writes::{Completion, Writes};

pub use classic_groups::MemberIdSeed;
pub use delete::DeletedTopic;
pub use list::GroupFilter;

/// The most timers that one call of [`GroupCoordinator::handle_timeout`] runs; the next call is due at once.
const TIMERS_PER_CALL: usize = 1000;

/// The coordinator of the groups in one partition of `__consumer_offsets`.
///
/// Load it with [`replay`](Self::replay) and [`on_loaded`](Self::on_loaded); then it takes requests. Append the writes of an
/// [`Outcome`] in order before handling the next event, and call [`written`](Self::written) after each and
/// [`committed`](Self::committed) once it is replicated; if it fails, call [`failed`](Self::failed) instead.
///
/// Every request gets one [`Reply`], which is held back until the state that it reports is committed.
#[derive(Debug)]
pub struct GroupCoordinator {
    config: GroupCoordinatorConfig,
    groups: BTreeMap<KafkaString, Group>,
    share_groups: BTreeMap<KafkaString, ShareGroup>,
    /// Consumer groups with a search for the topics of their regular expressions in progress.
    resolving: BTreeSet<KafkaString>,
    cluster: Arc<dyn ClusterView>,
    /// Version of the metadata in which topics were last created.
    new_topics_version: i64,
    topic_hashes: TopicHashes,
    offsets: Offsets,
    pending_offsets: PendingOffsets,
    timers: Timers<Timer>,
    writes: Writes,
    outcome: Outcome,
}

impl GroupCoordinator {
    /// Creates a coordinator without state. [`handle_cluster_change`](Self::handle_cluster_change) keeps `cluster` up to date.
    pub fn new(config: GroupCoordinatorConfig, cluster: Arc<dyn ClusterView>) -> Self {
        Self {
            config,
            groups: BTreeMap::new(),
            share_groups: BTreeMap::new(),
            resolving: BTreeSet::new(),
            new_topics_version: cluster.version(),
            cluster,
            topic_hashes: TopicHashes::default(),
            offsets: Offsets::default(),
            pending_offsets: PendingOffsets::default(),
            timers: Timers::default(),
            writes: Writes::default(),
            outcome: Outcome::default(),
        }
    }

    /// The classic groups, by id.
    pub fn groups(&self) -> impl Iterator<Item = &ClassicGroup> {
        self.groups.values().filter_map(Group::classic)
    }

    /// The consumer groups, by id.
    pub fn consumer_groups(&self) -> impl Iterator<Item = &ConsumerGroup> {
        self.groups.values().filter_map(Group::consumer)
    }

    /// The classic group with this id.
    pub fn group(&self, id: &str) -> Option<&ClassicGroup> {
        self.groups.get(id)?.classic()
    }

    /// The consumer group with this id.
    pub fn consumer_group(&self, id: &str) -> Option<&ConsumerGroup> {
        self.groups.get(id)?.consumer()
    }

    /// All committed offsets.
    pub fn offsets(&self) -> &Offsets {
        &self.offsets
    }

    /// The offsets of open transactions: producer, group, topic, partition, offset.
    pub fn pending_offsets(
        &self,
    ) -> impl Iterator<Item = (ProducerId, &KafkaString, &KafkaString, i32, &OffsetAndMetadata)> {
        self.pending_offsets.by_producer()
    }

    /// Call it when all records are replayed. Starts the sessions of all members.
    pub fn on_loaded(&mut self, now: Now) -> Outcome {
        self.schedule_expiration(now);
        self.start_consumer_timers(now);
        self.start_share_timers(now);
        self.start_streams_timers(now);
        let ids: Vec<KafkaString> = self.groups().map(|group| group.id.clone()).collect();
        for id in ids {
            let max = self.config.group_max_size;
            let Some(mut update) = self.classic_update(now, &id) else { continue };
            for member_id in update.group.member_ids() {
                update.refresh_session(&member_id);
            }
            let size = update.group.members().len();
            tracing::debug!(group = %id, members = size, generation = update.group.generation, "group is loaded");
            if size > max {
                update.prepare_rebalance("loaded group exceeds the maximum group size");
            }
        }
        self.take_outcome()
    }

    /// Call it when another broker leads the partition: waiting requests fail.
    pub fn on_unloaded(mut self) -> Vec<Reply> {
        let moved = ErrorCode::NotCoordinator;
        let mut replies = Vec::new();
        for group in self.groups.values_mut().filter_map(Group::classic_mut) {
            for member in group.members_mut() {
                let join = member.awaiting_join.take();
                let sync = member.awaiting_sync.take();
                replies.extend(
                    join.map(|token| Reply {
                        token,
                        response: crate::classic::failed_join(&member.id, moved),
                    }),
                );
                replies
                    .extend(sync.map(|token| Reply { token, response: crate::classic::failed_sync(moved) }));
            }
        }
        for write in self.writes.take_all() {
            replies.extend(write.replies.into_iter().map(|reply| failed_reply(reply, moved)));
        }
        replies
    }

    /// The monotonic time at which to call [`handle_timeout`](Self::handle_timeout), if no event comes before.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.timers.next()
    }

    /// Runs the timers that are due, up to the first one that writes records: they must be replayed before the next timer runs.
    pub fn handle_timeout(&mut self, now: Now) -> Outcome {
        for _ in 0..TIMERS_PER_CALL {
            if !self.outcome.writes.is_empty() {
                break;
            }
            let Some(timer) = self.timers.pop(now.steady) else { break };
            match timer {
                Timer::Expiration => self.expire(now),
                Timer::Join(group) => {
                    self.update_classic_group(now, &group, |update| update.join_timed_out())
                }
                Timer::Sync(group) => {
                    self.update_classic_group(now, &group, |update| update.sync_timed_out())
                }
                Timer::Session(group, member) => {
                    self.update_classic_group(now, &group, |update| update.session_timed_out(&member));
                }
                Timer::ShareSession(group, member) => self.share_session_timed_out(now, &group, &member),
                // The next heartbeat finds that the timer is no longer running.
                Timer::StreamsDelay(_) => {}
                Timer::StreamsSession(ref group, _) | Timer::StreamsRevocation(ref group, _) => {
                    let group = group.clone();
                    self.streams_timed_out(now, &group, timer);
                }
                Timer::ConsumerSession(ref group, _)
                | Timer::Revocation(ref group, _)
                | Timer::ClassicJoin(ref group, _)
                | Timer::ClassicSync(ref group, _) => {
                    let group = group.clone();
                    self.consumer_timed_out(now, &group, timer);
                }
            }
        }
        self.take_outcome()
    }

    fn update_classic_group(&mut self, now: Now, id: &str, act: impl FnOnce(&mut ClassicUpdate<'_>)) {
        if let Some(mut update) = self.classic_update(now, id) {
            act(&mut update);
        }
    }

    /// Starts an update of the classic group with this id, if there is one.
    fn classic_update(&mut self, now: Now, id: &str) -> Option<ClassicUpdate<'_>> {
        Some(ClassicUpdate {
            now,
            config: &self.config,
            timers: &mut self.timers,
            writes: &mut self.writes,
            outcome: &mut self.outcome,
            group: self.groups.get_mut(id)?.classic_mut()?,
        })
    }

    /// Sends the reply, or holds it back until all earlier writes are committed, since it may depend on them.
    fn reply(&mut self, token: Token, response: Response) {
        let reply = self.writes.hold(Reply { token, response });
        self.outcome.replies.extend(reply);
    }

    /// Appends records as one batch; they are replayed once appended.
    fn write(&mut self, records: Vec<crate::GroupRecord>) {
        if !records.is_empty() {
            let write = self.writes.begin(records, Completion::Replay);
            self.outcome.writes.push(write);
        }
    }

    /// Appends records that may be split into several batches; they are replayed once appended.
    fn write_in_parts(&mut self, records: Vec<crate::GroupRecord>) {
        if !records.is_empty() {
            let write = self.writes.begin(records, Completion::Replay);
            self.outcome.writes.push(crate::Write { atomic: false, ..write });
        }
    }

    /// Appends records in a transaction.
    fn write_in_transaction(&mut self, records: Vec<crate::GroupRecord>, transaction: WriteTransaction) {
        let write = self.writes.begin(records, Completion::Replay);
        self.outcome.writes.push(crate::Write { transaction: Some(transaction), ..write });
    }

    fn take_outcome(&mut self) -> Outcome {
        std::mem::take(&mut self.outcome)
    }
}

/// Whether a text has only spaces and control characters, which Java's `trim` removes.
fn is_blank(text: &str) -> bool {
    text.chars().all(|letter| letter <= ' ')
}

fn failed_reply(reply: Reply, error: ErrorCode) -> Reply {
    Reply { token: reply.token, response: reply.response.into_failure(error) }
}
