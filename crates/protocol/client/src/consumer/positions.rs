//! Determines positions: from committed offsets, by the reset policy, and after changes of leaders.

use std::collections::BTreeMap;

use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::Instant;

use super::config::GroupProtocol;
use super::error::ConsumerError;
use super::events::{Event, leader_of, wall_clock};
use super::membership::Membership;
use super::offset_reset::OffsetReset;
use super::position::{PartitionPhase, Position};
use super::requests::{self, OffsetAndTimestamp, Offsets, PartitionResult};
use super::subscription::Validation;
use super::{Consumer, TopicPartition};
use crate::error::{ApiError, ClientError};
use crate::metadata::Cluster;

impl Consumer {
    /// Subscribes to the metadata of the topics that are needed now.
    pub(super) fn want_metadata(&mut self) {
        if self.subscription.has_pattern() {
            self.client.metadata().want_all();
        } else {
            self.client.metadata().want_only(self.subscription.needed_topics());
        }
    }

    /// Determines missing positions and validates those whose leader has changed.
    pub(super) fn update_positions(&mut self, now: Instant) -> Result<(), ConsumerError> {
        self.take_note_of_assignment();
        self.take_note_of_cluster();
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        self.fetch_missing_offsets(now)?;
        self.reset_positions(now);
        self.validate_positions(now);
        Ok(())
    }

    fn take_note_of_assignment(&mut self) {
        let version = self.subscription.version();
        if version != self.assignment_version {
            self.assignment_version = version;
            self.fetcher.retain(&self.subscription);
            self.want_metadata();
            // The leaders of new partitions must be looked up in the metadata.
            self.cluster_version = 0;
        }
    }

    pub(super) fn take_note_of_cluster(&mut self) {
        let cluster = self.client.metadata().cluster();
        if cluster.version == self.cluster_version {
            return;
        }
        self.cluster_version = cluster.version;
        self.subscription.update_leaders(|partition| leader_of(&cluster, partition));
        self.failure = self.unreadable_topics(&cluster);
        if self.subscription.has_pattern() {
            let exclude_internal = self.config.exclude_internal_topics;
            let visible = cluster.topics().filter(|topic| !(exclude_internal && topic.is_internal));
            self.subscription.match_topics(visible.map(|topic| &topic.name));
        }
        if let Some(group) = &self.group
            && group
                .assigned_by
                .as_ref()
                .is_some_and(|before| *before != group.snapshot(&self.subscription, &cluster))
        {
            group.request_rejoin("cached metadata has changed");
        }
    }

    /// The error of topics that the consumer may not read or whose name is not valid.
    fn unreadable_topics(&self, cluster: &Cluster) -> Option<ConsumerError> {
        let needed = self.subscription.needed_topics();
        let topics_with = |code: ErrorCode| {
            let has_error =
                |name: &&KafkaString| cluster.topic(name).is_some_and(|topic| topic.error == code);
            needed.iter().filter(has_error).map(KafkaString::as_str).collect::<Vec<_>>().join(", ")
        };
        let reasons = [
            (ErrorCode::TopicAuthorizationFailed, "Not authorized to access topics"),
            (ErrorCode::InvalidTopicException, "Invalid topics"),
        ];
        reasons.into_iter().find_map(|(code, reason)| {
            let topics = topics_with(code);
            let message = (!topics.is_empty()).then(|| format!("{reason}: [{topics}]"))?;
            Some(ClientError::Api(ApiError { code, message: Some(message) }).into())
        })
    }

    fn fetch_missing_offsets(&mut self, now: Instant) -> Result<(), ConsumerError> {
        let missing = self.subscription.due(now, |phase| *phase == PartitionPhase::Initializing);
        if missing.is_empty() {
            return Ok(());
        }
        let Some(group) = &self.group else { return self.subscription.reset_uncommitted(&missing) };
        let (client, id) = (self.client.clone(), group.id.clone());
        let is_checked = group.group_protocol == GroupProtocol::Consumer && self.subscription.is_by_group();
        let member = is_checked.then(|| group.membership.look(Membership::generation));
        let deadline = client.deadline();
        self.subscription.retry_later(&missing, deadline + self.config.client.retry_backoff);
        self.tasks.spawn(async move {
            let result = requests::fetch_committed(&client, &id, member.as_ref(), &missing, deadline).await;
            Event::CommittedFetched { asked: missing, result }
        });
        Ok(())
    }

    pub(super) fn handle_committed_fetched(
        &mut self,
        asked: &[TopicPartition],
        result: Result<Offsets, ClientError>,
    ) -> Result<(), ConsumerError> {
        let committed = match result {
            Ok(committed) => committed,
            Err(error) => {
                self.subscription.retry_later(asked, Instant::now() + self.config.client.retry_backoff);
                // The next heartbeat brings a newer epoch, or the error that the partitions are lost.
                let is_stale =
                    matches!(error.code(), ErrorCode::StaleMemberEpoch | ErrorCode::UnknownMemberId);
                return if is_stale || error.is_retriable() { Ok(()) } else { Err(error.into()) };
            }
        };
        let cluster = self.client.metadata().cluster();
        let mut uncommitted = Vec::new();
        for partition in asked {
            let Some(state) = self.subscription.state_mut(partition) else { continue };
            match committed.get(partition) {
                None => uncommitted.push(partition.clone()),
                Some(found) if state.phase == PartitionPhase::Initializing => {
                    let leader = leader_of(&cluster, partition).unwrap_or_default();
                    tracing::info!(%partition, offset = found.offset.0, "starting at the committed offset");
                    let (offset, offset_epoch) = (found.offset, found.leader_epoch);
                    state.seek_unvalidated(Position { offset, offset_epoch, leader });
                }
                Some(_) => {}
            }
        }
        self.subscription.reset_uncommitted(&uncommitted)
    }

    fn reset_positions(&mut self, now: Instant) {
        let due = self.subscription.due(now, |phase| matches!(phase, PartitionPhase::AwaitingReset(_)));
        if due.is_empty() {
            return;
        }
        let deadline = now + self.config.client.request_timeout;
        self.subscription.retry_later(&due, deadline + self.config.client.retry_backoff);
        let cluster = self.client.metadata().cluster();
        if cluster.version == 0 {
            let client = self.client.clone();
            self.tasks.spawn(async move {
                let result = client.metadata().known(deadline).await;
                Event::ClusterKnown { waiting: due, result: result.map(drop) }
            });
            return;
        }
        let mut leaders: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for partition in due {
            let phase = self.subscription.state(&partition).map(|state| state.phase);
            let Some(PartitionPhase::AwaitingReset(to)) = phase else { continue };
            let leader = cluster.leader(&partition.topic, partition.partition).map(|leader| leader.id);
            leaders.entry(leader).or_default().push((partition, to));
        }
        // One task for each leader, so that they do not wait for each other.
        for asked in leaders.into_values() {
            self.list_offsets_to_reset(asked, deadline);
        }
    }

    fn list_offsets_to_reset(&mut self, asked: Vec<(TopicPartition, OffsetReset)>, deadline: Instant) {
        let clock = wall_clock();
        let time =
            |(partition, to): &(TopicPartition, OffsetReset)| Some((partition.clone(), to.timestamp(clock)?));
        let times: Vec<_> = asked.iter().filter_map(time).collect();
        let (client, read_committed) = (self.client.clone(), self.fetcher.is_read_committed());
        self.tasks.spawn(async move {
            let results = requests::list_offsets_or_ends(&client, &times, read_committed, deadline).await;
            Event::Listed { asked, results }
        });
    }

    /// Sends the requests, now that the leaders are known.
    pub(super) fn handle_cluster_known(
        &mut self,
        waiting: Vec<TopicPartition>,
        result: Result<(), ClientError>,
    ) -> Result<(), ConsumerError> {
        let Err(error) = result else {
            self.subscription.retry_later(&waiting, Instant::now());
            return Ok(());
        };
        let mut failed = None;
        for partition in waiting {
            failed = self.position_failed(partition, error.clone()).or(failed);
        }
        failed.map_or(Ok(()), Err)
    }

    pub(super) fn handle_listed(
        &mut self,
        asked: &[(TopicPartition, OffsetReset)],
        results: Vec<PartitionResult<Option<OffsetAndTimestamp>>>,
    ) -> Result<(), ConsumerError> {
        let cluster = self.client.metadata().cluster();
        let asked: BTreeMap<_, _> = asked.iter().map(|(partition, to)| (partition, to)).collect();
        let mut failed = None;
        for (partition, result) in results {
            let Some(to) = asked.get(&partition).copied() else { continue };
            match result {
                Ok(Some(found)) => {
                    let leader = leader_of(&cluster, &partition).unwrap_or_default();
                    tracing::info!(%partition, offset = found.offset.0, "resetting the offset");
                    // The epoch in the response is that of the found record, not of the one before it.
                    let position = Position { offset: found.offset, offset_epoch: None, leader };
                    self.subscription.complete_reset(&partition, *to, position);
                }
                Ok(None) => {
                    let error = ErrorCode::OffsetNotAvailable.into();
                    failed = self.position_failed(partition, error).or(failed);
                }
                Err(error) => failed = self.position_failed(partition, error).or(failed),
            }
        }
        failed.map_or(Ok(()), Err)
    }

    /// Schedules a retry, unless the error is permanent.
    fn position_failed(&mut self, partition: TopicPartition, error: ClientError) -> Option<ConsumerError> {
        if error.is_retriable() {
            tracing::debug!(%partition, %error, "could not determine the offset to continue from");
        } else {
            tracing::warn!(%partition, %error, "could not determine the offset to continue from");
        }
        self.client.metadata().request_update();
        let retry_at = Instant::now() + self.config.client.retry_backoff;
        self.subscription.retry_later(&[partition], retry_at);
        requests::is_final(&error).then(|| error.into())
    }

    fn validate_positions(&mut self, now: Instant) {
        let due = self.subscription.due(now, |phase| matches!(phase, PartitionPhase::AwaitingValidation(_)));
        if due.is_empty() {
            return;
        }
        let position = |partition: &TopicPartition| self.subscription.state(partition)?.position();
        let mut leaders: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for partition in &due {
            let Some(position) = position(partition) else { continue };
            leaders.entry(position.leader.id).or_default().push((partition.clone(), position));
        }
        let deadline = now + self.config.client.request_timeout;
        self.subscription.retry_later(&due, deadline + self.config.client.retry_backoff);
        for asked in leaders.into_values() {
            let client = self.client.clone();
            self.tasks.spawn(async move {
                let results = requests::epoch_ends(&client, &asked, deadline).await;
                Event::Ended { asked, results }
            });
        }
    }

    pub(super) fn handle_ended(
        &mut self,
        asked: &[(TopicPartition, Position)],
        results: Vec<PartitionResult<Option<Position>>>,
    ) -> Result<(), ConsumerError> {
        let asked: BTreeMap<_, _> = asked.iter().map(|(partition, position)| (partition, position)).collect();
        let mut failed = None;
        for (partition, result) in results {
            let Some(position) = asked.get(&partition).copied() else { continue };
            let end = match result {
                Ok(end) => end,
                Err(error) => {
                    failed = self.position_failed(partition, error).or(failed);
                    continue;
                }
            };
            let validation = self.subscription.complete_validation(&partition, *position, end);
            let now_at = self.subscription.state(&partition).and_then(|state| state.position());
            if now_at.map(|now_at| now_at.offset) != Some(position.offset) {
                tracing::warn!(%partition, offset = position.offset.0, "the log was truncated below the position");
                self.fetcher.forget(&partition);
            }
            if let Validation::Truncated { position, diverging } = validation {
                let diverging = diverging.map(|end| (end.offset, end.offset_epoch));
                self.subscription.retry_later(
                    std::slice::from_ref(&partition),
                    Instant::now() + self.config.client.retry_backoff,
                );
                failed = Some(ConsumerError::Truncated { partition, offset: position.offset, diverging });
            }
        }
        failed.map_or(Ok(()), Err)
    }
}
