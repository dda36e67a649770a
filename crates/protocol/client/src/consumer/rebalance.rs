//! Rebalances in the classic protocol: revoking partitions, computing the assignment, and taking new partitions.

use std::collections::BTreeSet;

use ottla_wire::api::join_group::JoinGroupResponse;
use ottla_wire::api::sync_group::SyncGroupResponse;
use tokio::time::{Duration, Instant};

use super::assignor::{GroupSubscription, RebalanceProtocol};
use super::config::GroupProtocol;
use super::error::ConsumerError;
use super::events::Event;
use super::group::{Commit, Rebalance, members_of};
use super::heartbeat::call_coordinator;
use super::listener::RebalanceEvent;
use super::membership::{Generation, GroupFailure, Joined};
use super::protocol::decode_assignment;
use super::{Consumer, TopicPartition};
use crate::coordinator::CoordinatorKind;
use crate::error::ClientError;

/// The response to JoinGroup may take this much longer than the rebalance timeout.
const JOIN_LAPSE: Duration = Duration::from_secs(5);

impl Consumer {
    /// Does the group's work that is due: starts or continues a rebalance, or commits.
    pub(super) async fn advance_group(&mut self, now: Instant) -> Result<(), ConsumerError> {
        if self.group.is_none() {
            return Ok(());
        }
        self.take_assignment().await?;
        match self.group.as_ref().map(|group| group.group_protocol) {
            Some(GroupProtocol::Classic) if self.subscription.is_by_group() => {
                self.advance_rebalance(now).await?;
            }
            Some(GroupProtocol::Consumer) if self.subscription.is_by_group() => self.reconcile(now).await,
            _ => {}
        }
        self.auto_commit(now);
        Ok(())
    }

    async fn advance_rebalance(&mut self, now: Instant) -> Result<(), ConsumerError> {
        let Some(group) = &mut self.group else { return Ok(()) };
        if group.joined_topics.as_ref().is_some_and(|joined| joined != self.subscription.topics()) {
            group.request_rejoin("subscription has changed");
        }
        match group.rebalance {
            Rebalance::None if group.is_rejoin_needed() => {}
            Rebalance::Waiting(at) if at <= now => group.rebalance = Rebalance::None,
            Rebalance::Committing { until } if until <= now => group.rebalance = Rebalance::Committed,
            Rebalance::Committed => {}
            _ => return Ok(()),
        }
        if group.protocol.is_none() {
            let text = "partition.assignment.strategy is empty, or its assignors have no rebalance protocol in common";
            return Err(ConsumerError::Protocol(text.to_owned()));
        }
        if self.subscription.has_pattern() && self.client.metadata().cluster().version == 0 {
            // The matching topics are not known yet.
            return Ok(());
        }
        if group.membership.classic(|membership| membership.needs_join_prepare) {
            if matches!(group.rebalance, Rebalance::None) && self.commit_before_rebalance(now) {
                return Ok(());
            }
            self.give_up_for_rebalance().await;
            if !self.subscription.is_by_group() {
                // The listener has left the group.
                return Ok(());
            }
            if let Some(group) = &mut self.group {
                group.membership.classic(|membership| membership.needs_join_prepare = false);
            }
        }
        self.send_join()
    }

    /// Starts to commit the consumed offsets; returns whether to wait for that.
    pub(super) fn commit_before_rebalance(&mut self, now: Instant) -> bool {
        let may_commit = self.may_commit();
        let offsets = self.consumed();
        let Some(group) = &mut self.group else { return false };
        if group.auto_commit.is_none() {
            return false;
        }
        if group.protocol == Some(RebalanceProtocol::Eager) {
            self.subscription.mark_pending_revocation();
        }
        if !may_commit || offsets.is_empty() {
            return false;
        }
        let until = now + self.config.max_poll_interval;
        group.rebalance = Rebalance::Committing { until };
        group.commits.push_back(Commit { offsets, callback: None, deadline: None, before_rebalance: true });
        self.send_commit();
        self.group.as_ref().is_some_and(|group| matches!(group.rebalance, Rebalance::Committing { .. }))
    }

    /// Calls the listener for partitions that must not be kept during the rebalance, and gives them up.
    async fn give_up_for_rebalance(&mut self) {
        let Some(group) = &self.group else { return };
        let is_none = group.membership.look(|membership| membership.generation().is_none());
        let held = self.subscription.assigned().cloned();
        let (event, gone): (RebalanceEvent, Vec<TopicPartition>) = match group.protocol {
            _ if is_none => (RebalanceEvent::Lost, held.collect()),
            Some(RebalanceProtocol::Cooperative) => {
                let topics = self.subscription.topics();
                (RebalanceEvent::Revoked, held.filter(|held| !topics.contains(&held.topic)).collect())
            }
            _ => (RebalanceEvent::Revoked, held.collect()),
        };
        // An eager member revokes all partitions in each rebalance, so the listener is called even if there are none.
        if gone.is_empty() && !is_none && group.protocol == Some(RebalanceProtocol::Eager) {
            self.notify_listener(event, &gone).await;
        }
        self.give_up(event, &gone).await;
        if let Some(group) = &mut self.group {
            group.assigned_by = None;
        }
        self.subscription.reset_group_topics();
    }

    fn send_join(&mut self) -> Result<(), ConsumerError> {
        let Some(group) = &mut self.group else { return Ok(()) };
        let protocols = group.protocols(&self.subscription)?;
        let (sent, request) = group
            .membership
            .classic(|membership| (membership.generation().clone(), membership.join_request(protocols)));
        group.rebalance = Rebalance::Joining;
        let limit = self.config.client.request_timeout.max(self.config.max_poll_interval + JOIN_LAPSE);
        let (client, id) = (self.client.clone(), group.id.clone());
        self.tasks.spawn(async move {
            let result = call_coordinator(&client, &id, |_| request, limit).await;
            Event::Joined { sent, result }
        });
        Ok(())
    }

    pub(super) fn handle_joined(
        &mut self,
        sent: &Generation,
        result: Result<JoinGroupResponse, ClientError>,
    ) -> Result<(), ConsumerError> {
        let Some(group) = &mut self.group else { return Ok(()) };
        if !matches!(group.rebalance, Rebalance::Joining) {
            return Ok(());
        }
        let now = Instant::now();
        let joined = result.map(|response| {
            group.membership.classic(|membership| membership.handle_join(now, sent, response))
        });
        if !self.subscription.is_by_group() {
            // The member has left.
            group.rebalance = Rebalance::None;
            return Ok(());
        }
        let joined = match joined {
            Ok(joined) => joined,
            Err(error) => return self.rebalance_unanswered(error),
        };
        match joined {
            Ok(Joined::Follower) => {
                self.send_sync(Vec::new());
                Ok(())
            }
            Ok(Joined::Leader { members, skip_assignment }) => match members_of(members) {
                Ok(members) => {
                    self.prepare_to_lead(members, skip_assignment);
                    Ok(())
                }
                Err(error) => {
                    self.wait_to_rejoin(&error.to_string());
                    Err(error)
                }
            },
            Err(failure) => self.rebalance_failed(failure, "JoinGroup"),
        }
    }

    /// Fetches the metadata of all topics of the group before the assignment.
    fn prepare_to_lead(&mut self, members: GroupSubscription, skip_assignment: bool) {
        let topics = members.values().flat_map(|member| &member.topics).map(|topic| topic.detach());
        self.subscription.add_group_topics(topics);
        self.want_metadata();
        let Some(group) = &mut self.group else { return };
        group.rebalance = Rebalance::Leading { members, skip_assignment };
        let client = self.client.clone();
        self.tasks.spawn(async move {
            let fresh = client.metadata().refresh(client.deadline()).await;
            Event::LeaderReady(fresh.map(drop))
        });
    }

    pub(super) fn handle_leader_ready(
        &mut self,
        result: Result<(), ClientError>,
    ) -> Result<(), ConsumerError> {
        let Some(group) = &mut self.group else { return Ok(()) };
        let Rebalance::Leading { members, skip_assignment } = &mut group.rebalance else { return Ok(()) };
        let (members, skip_assignment) = (std::mem::take(members), *skip_assignment);
        if let Err(error) = result {
            return self.rebalance_unanswered(error);
        }

        // The heartbeats may have ended the generation, since any time can pass between two polls.
        if group.membership.look(|membership| membership.generation().is_none()) {
            return self.rebalance_failed(GroupFailure::Again, "JoinGroup");
        }

        let cluster = self.client.metadata().cluster();
        group.assigned_by = Some(group.snapshot(&self.subscription, &cluster));
        let shares = if skip_assignment {
            Vec::new()
        } else {
            match group.share_out(&members, &cluster) {
                Ok(shares) => shares,
                Err(error) => {
                    self.wait_to_rejoin(&error.to_string());
                    return Err(error);
                }
            }
        };
        self.send_sync(shares);
        Ok(())
    }

    fn send_sync(&mut self, shares: Vec<(ottla_wire::KafkaString, bytes::Bytes)>) {
        let Some(group) = &mut self.group else { return };
        let (sent, request) = group
            .membership
            .classic(|membership| (membership.generation().clone(), membership.sync_request(shares)));
        group.rebalance = Rebalance::Syncing;
        // The response waits for the leader, up to the rebalance timeout.
        let limit = self.config.client.request_timeout.max(self.config.max_poll_interval + JOIN_LAPSE);
        let (client, id) = (self.client.clone(), group.id.clone());
        self.tasks.spawn(async move {
            let result = call_coordinator(&client, &id, |_| request, limit).await;
            Event::Synced { sent, result }
        });
    }

    pub(super) fn handle_synced(
        &mut self,
        sent: &Generation,
        result: Result<SyncGroupResponse, ClientError>,
    ) -> Result<(), ConsumerError> {
        let Some(group) = &mut self.group else { return Ok(()) };
        if !matches!(group.rebalance, Rebalance::Syncing) {
            return Ok(());
        }
        let response = match result {
            Ok(response) => response,
            Err(error) => return self.rebalance_unanswered(error),
        };
        match group.membership.classic(|membership| membership.handle_sync(sent, response)) {
            Ok(bytes) => {
                group.membership.classic(|membership| membership.needs_join_prepare = true);
                match decode_assignment(bytes) {
                    Ok(assignment) => {
                        group.rebalance =
                            Rebalance::Assigning { generation: sent.clone(), partitions: assignment };
                        Ok(())
                    }
                    Err(error) => {
                        let text = format!("the assignment of the group is malformed: {error}");
                        self.wait_to_rejoin(&text);
                        Err(ConsumerError::Protocol(text))
                    }
                }
            }
            Err(failure) => self.rebalance_failed(failure, "SyncGroup"),
        }
    }

    /// Takes the new assignment, if there is one. If the poll is dropped meanwhile, the next one continues.
    async fn take_assignment(&mut self) -> Result<(), ConsumerError> {
        self.check_assignment();
        let revoked = self.not_given_again();
        if !revoked.is_empty() {
            self.give_up(RebalanceEvent::Revoked, &revoked).await;
            if let Some(group) = &self.group {
                group.request_rejoin("need to revoke partitions and re-join");
            }
            // The listener may have taken a long time or changed the subscription.
            self.check_assignment();
        }
        self.assign_given()?;
        self.tell_assigned().await;
        Ok(())
    }

    /// Drops the new assignment if the membership or the subscription has changed since.
    fn check_assignment(&mut self) {
        let Some(group) = &mut self.group else { return };
        let Rebalance::Assigning { generation, partitions } = &group.rebalance else { return };
        if !self.subscription.fits(partitions) {
            group.request_rejoin("received assignment does not match the current subscription");
        } else if group.membership.look(|membership| membership.generation() == *generation) {
            return;
        }
        group.rebalance = Rebalance::None;
    }

    /// The partitions that a cooperative member must revoke before it rejoins, so that other members get them.
    fn not_given_again(&self) -> Vec<TopicPartition> {
        let Some(group) = &self.group else { return Vec::new() };
        let Rebalance::Assigning { partitions, .. } = &group.rebalance else { return Vec::new() };
        if group.protocol != Some(RebalanceProtocol::Cooperative) {
            return Vec::new();
        }
        let given: BTreeSet<&TopicPartition> = partitions.iter().collect();
        self.subscription.assigned().filter(|held| !given.contains(held)).cloned().collect()
    }

    /// Starts to consume the new assignment.
    fn assign_given(&mut self) -> Result<(), ConsumerError> {
        let Some(group) = &mut self.group else { return Ok(()) };
        let Rebalance::Assigning { generation, partitions } = &group.rebalance else { return Ok(()) };
        let (generation, partitions) = (generation.clone(), partitions.clone());
        if let Err(error) = group.on_assignment(&generation, &partitions) {
            self.wait_to_rejoin(&error.to_string());
            return Err(error);
        }
        if let Some(auto) = &mut group.auto_commit {
            auto.next = Instant::now() + auto.interval;
        }
        let is_new = |partition: &&TopicPartition| self.subscription.state(partition).is_none();
        group.rebalance = Rebalance::Assigned(partitions.iter().filter(is_new).cloned().collect());
        self.subscription.assign_from_group(partitions);
        Ok(())
    }

    async fn tell_assigned(&mut self) {
        let Some(group) = &self.group else { return };
        let Rebalance::Assigned(added) = &group.rebalance else { return };
        let added = added.clone();
        self.notify_listener(RebalanceEvent::Assigned, &added).await;
        if let Some(group) = &mut self.group
            && matches!(group.rebalance, Rebalance::Assigned(_))
        {
            group.rebalance = Rebalance::None;
        }
    }

    /// There was no response, so the rebalance starts again. If necessary, the coordinator is looked up again.
    fn rebalance_unanswered(&mut self, error: ClientError) -> Result<(), ConsumerError> {
        tracing::debug!(%error, "rebalance failed");
        self.wait_to_rejoin(&error.to_string());
        if error.is_retriable() { Ok(()) } else { Err(error.into()) }
    }

    fn rebalance_failed(&mut self, failure: GroupFailure, api: &str) -> Result<(), ConsumerError> {
        tracing::debug!(?failure, api, "rebalance failed");
        let Some(group) = &mut self.group else { return Ok(()) };
        match failure {
            GroupFailure::Again => {
                group.membership.classic(|membership| membership.join_failed(api));
                group.rebalance = Rebalance::None;
            }
            GroupFailure::Later => self.wait_to_rejoin(api),
            GroupFailure::Elsewhere => {
                self.client.forget_coordinator(CoordinatorKind::Group, &group.id);
                self.wait_to_rejoin(api);
            }
            GroupFailure::Fatal(code) => {
                self.wait_to_rejoin(code.name());
                return Err(code.into());
            }
        }
        Ok(())
    }

    fn wait_to_rejoin(&mut self, reason: &str) {
        let Some(group) = &mut self.group else { return };
        group.membership.classic(|membership| membership.join_failed(reason));
        group.rebalance = Rebalance::Waiting(Instant::now() + self.config.client.retry_backoff);
    }
}
