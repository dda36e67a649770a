//! Sends commits one after the other.

use std::sync::Arc;

use ottla_wire::api::ApiKey;
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::{Instant, sleep};

use super::error::ConsumerError;
use super::events::Event;
use super::group::{Commit, CommitCallback, Group, Rebalance};
use super::heartbeat::SharedMembership;
use super::membership::{Generation, Membership};
use super::requests::{self, Offsets};
use super::{Consumer, TopicPartition};
use crate::client::Client;
use crate::error::ClientError;

impl Consumer {
    /// Whether the coordinator would accept a commit of this consumer.
    pub(super) fn may_commit(&self) -> bool {
        let Some(group) = &self.group else { return false };
        !self.subscription.is_by_group() || group.membership.look(Membership::is_stable)
    }

    /// Sends the next commit. There is only one at a time, so that the last one wins.
    pub(super) fn send_commit(&mut self) {
        let by_group = self.subscription.is_by_group();
        let may_commit = self.may_commit();
        let Some(group) = &mut self.group else { return };
        while !group.commit_in_flight {
            let Some(commit) = group.commits.pop_front() else { return };
            if commit.offsets.is_empty() {
                finish_commit(group, commit, Ok(()));
                continue;
            }
            if !may_commit {
                let error = match group.membership.look(Membership::is_rebalancing) {
                    true => ConsumerError::RebalanceInProgress,
                    false => ConsumerError::CommitFailed,
                };
                finish_commit(group, commit, Err(error));
                continue;
            }
            let deadline = commit.deadline.unwrap_or_else(|| self.client.deadline());
            if deadline <= Instant::now() {
                finish_commit(group, commit, Err(commit_timed_out(&self.client)));
                continue;
            }
            group.commit_in_flight = true;
            let (client, id, final_errors) = (self.client.clone(), group.id.clone(), commit.final_errors());
            let member = by_group.then(|| (Arc::clone(&group.membership), group.instance_id.clone()));
            self.tasks.spawn(async move {
                let (sent, result) =
                    commit_as_member(&client, &id, member, &commit.offsets, final_errors, deadline).await;
                Event::Committed { sent, commit, result }
            });
        }
    }

    pub(super) fn handle_committed(
        &mut self,
        sent: &Generation,
        commit: Commit,
        result: Result<Vec<(TopicPartition, ErrorCode)>, ClientError>,
    ) {
        let Some(group) = &mut self.group else { return };
        group.commit_in_flight = false;
        let timed_out =
            result.as_ref().err().filter(|error| matches!(error, ClientError::TimedOut { .. })).cloned();
        let result = match result {
            Err(error) => Err(ConsumerError::from(error)),
            Ok(partitions) => match partitions.iter().find(|(_, code)| *code != ErrorCode::None) {
                None => Ok(()),
                Some((partition, code)) => {
                    tracing::debug!(%partition, code = code.name(), "offset commit failed");
                    Err(group.commit_error(*code, sent))
                }
            },
        };
        finish_commit(group, commit, result);
        if let Some(error) = timed_out {
            // The coordinator did not accept a commit within the time limit. Of those that were queued meanwhile, only the last
            // is worth as much time again.
            let older = group.commits.len().saturating_sub(1);
            for commit in group.commits.drain(..older).collect::<Vec<_>>() {
                finish_commit(group, commit, Err(error.clone().into()));
            }
        }
        self.send_commit();
    }

    /// Commits the consumed offsets if an automatic commit is due.
    pub(super) fn auto_commit(&mut self, now: Instant) {
        let may_commit = self.may_commit();
        let offsets = match self.group.as_ref().and_then(|group| group.auto_commit.as_ref()) {
            Some(auto) if auto.next <= now => self.consumed(),
            _ => return,
        };
        let Some(group) = &mut self.group else { return };
        let Some(auto) = &mut group.auto_commit else { return };
        auto.next = now + auto.interval;
        if !may_commit || offsets.is_empty() || group.commit_in_flight {
            return;
        }
        let log = |result: Result<&Offsets, &ConsumerError>| {
            if let Err(error) = result {
                tracing::warn!(%error, "automatic offset commit failed");
            }
        };
        let callback: Option<CommitCallback> = Some(Box::new(log));
        group.commits.push_back(Commit { offsets, callback, deadline: None, before_rebalance: false });
        self.send_commit();
    }
}

/// Commits with the current member id and epoch. If the epoch has increased since, the coordinator refuses, and the commit is
/// repeated with the epoch from the next heartbeat.
async fn commit_as_member(
    client: &Client,
    group: &KafkaString,
    member: Option<(Arc<SharedMembership>, Option<KafkaString>)>,
    offsets: &Offsets,
    final_errors: &[ErrorCode],
    deadline: Instant,
) -> (Generation, Result<Vec<(TopicPartition, ErrorCode)>, ClientError>) {
    let (membership, instance_id) = member.unzip();
    let backoff = client.config().retry_backoff;
    loop {
        let generation = match &membership {
            Some(membership) => membership.look(Membership::generation),
            None => Generation::NONE,
        };
        let result = requests::commit(
            client,
            group,
            &generation,
            instance_id.as_ref().and_then(Option::as_ref),
            offsets,
            final_errors,
            deadline,
        )
        .await;
        let is_stale = result
            .as_ref()
            .is_ok_and(|partitions| partitions.iter().any(|(_, code)| *code == ErrorCode::StaleMemberEpoch));
        let is_member = membership.as_ref().is_some_and(|membership| membership.look(Membership::is_stable));
        if !is_stale || !is_member || Instant::now() + backoff >= deadline {
            return (generation, result);
        }
        sleep(backoff).await;
    }
}

/// The error of a commit that took longer than its caller waited.
pub(super) fn commit_timed_out(client: &Client) -> ConsumerError {
    let after = client.config().default_api_timeout;
    ClientError::TimedOut { api: Some(ApiKey::OffsetCommit), after, last: None }.into()
}

/// Reports the result of a commit, and continues the rebalance that waited for it.
fn finish_commit(group: &mut Group, commit: Commit, result: Result<(), ConsumerError>) {
    if commit.before_rebalance && matches!(group.rebalance, Rebalance::Committing { .. }) {
        if let Err(error) = &result {
            tracing::warn!(%error, "offset commit before a rebalance failed");
        }
        group.rebalance = Rebalance::Committed;
    }
    if let Some(callback) = commit.callback {
        callback(result.as_ref().map(|()| &commit.offsets));
    }
}
