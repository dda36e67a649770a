//! The follower's side of a fetch session (KIP-227): requests contain only the partitions that have changed.

use std::collections::BTreeMap;

use ottla_record::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic};

use crate::{FetchPosition, TopicIdPartition};

/// The part of a fetch request for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchTarget {
    /// Offset to fetch from.
    pub position: FetchPosition,
    /// The follower's log start offset.
    pub log_start: Offset,
}

/// Session id of a request without a session.
const NO_SESSION: i32 = 0;
/// Session epoch of a request that begins a session.
const INITIAL_EPOCH: i32 = 0;

/// The session between a follower and one source, with one request in flight.
#[derive(Debug, Clone, Default)]
pub struct FetchSession {
    id: i32,
    epoch: i32,
    /// The targets that the source knows.
    sent: BTreeMap<TopicIdPartition, FetchTarget>,
}

impl FetchSession {
    /// Builds the next request for exactly these partitions; it contains only those that have changed. The caller sets
    /// the limits and the sender.
    pub fn request(
        &mut self,
        wanted: BTreeMap<TopicIdPartition, FetchTarget>,
        partition_max_bytes: i32,
    ) -> FetchRequest {
        let is_full = self.epoch == INITIAL_EPOCH;
        let is_news = |&(partition, target): &(&TopicIdPartition, &FetchTarget)| {
            is_full || self.sent.get(partition) != Some(target)
        };
        let mut topics = Vec::new();
        for (key, target) in wanted.iter().filter(is_news) {
            add_target(&mut topics, key, target, partition_max_bytes);
        }
        let forgotten =
            forgotten_topics(self.sent.keys().filter(|key| !is_full && !wanted.contains_key(*key)));
        self.sent = wanted;
        FetchRequest {
            session_id: self.id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data: forgotten,
            ..FetchRequest::default()
        }
    }

    /// Builds the next request if at most these targets have changed since the last one; `None` for a partition that is no
    /// longer wanted. The session must have [begun](Self::has_begun).
    pub fn request_changed(
        &mut self,
        changed: impl Iterator<Item = (TopicIdPartition, Option<FetchTarget>)>,
        partition_max_bytes: i32,
    ) -> FetchRequest {
        assert!(self.has_begun(), "the first request of a session has all partitions");
        let (mut topics, mut forgotten) = (Vec::new(), Vec::new());
        for (key, target) in changed {
            match target {
                Some(target) if self.sent.insert(key, target) != Some(target) => {
                    add_target(&mut topics, &key, &target, partition_max_bytes);
                }
                None if self.sent.remove(&key).is_some() => forgotten.push(key),
                Some(_) | None => {}
            }
        }
        FetchRequest {
            session_id: self.id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data: forgotten_topics(forgotten.iter()),
            ..FetchRequest::default()
        }
    }

    /// Whether the source knows the partitions of the last request.
    pub fn has_begun(&self) -> bool {
        self.epoch != INITIAL_EPOCH
    }

    /// Number of partitions in the last request's session.
    pub fn partitions(&self) -> usize {
        self.sent.len()
    }

    /// The target of a partition in the request in flight.
    pub fn sent(&self, partition: &TopicIdPartition) -> Option<&FetchTarget> {
        self.sent.get(partition)
    }

    /// Processes a response.
    ///
    /// # Errors
    ///
    /// If it has an error for the whole request. Then the next request begins a new session.
    pub fn handle_response(&mut self, response: &FetchResponse) -> Result<(), ErrorCode> {
        let error = ErrorCode::from_number(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
        match error {
            ErrorCode::None if response.session_id == NO_SESSION => {
                (self.id, self.epoch) = (NO_SESSION, INITIAL_EPOCH);
            }
            ErrorCode::None => {
                self.id = response.session_id;
                self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
            }
            ErrorCode::FetchSessionIdNotFound => (self.id, self.epoch) = (NO_SESSION, INITIAL_EPOCH),
            _ => self.handle_failure(),
        }
        error.into_result()
    }

    /// There was no response, and it is unknown whether the source got the request. So the next request begins a new
    /// session.
    pub fn handle_failure(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}

fn add_target(topics: &mut Vec<FetchTopic>, key: &TopicIdPartition, target: &FetchTarget, bytes_max: i32) {
    let partition = fetch_partition(key.partition, target, bytes_max);
    match topics.last_mut().filter(|last| last.topic_id == key.topic) {
        Some(topic) => topic.partitions.push(partition),
        None => topics.push(FetchTopic {
            topic_id: key.topic,
            partitions: vec![partition],
            ..FetchTopic::default()
        }),
    }
}

fn forgotten_topics<'a>(keys: impl Iterator<Item = &'a TopicIdPartition>) -> Vec<ForgottenTopic> {
    let mut forgotten: Vec<ForgottenTopic> = Vec::new();
    for key in keys {
        match forgotten.last_mut().filter(|last| last.topic_id == key.topic) {
            Some(topic) => topic.partitions.push(key.partition),
            None => forgotten.push(ForgottenTopic {
                topic_id: key.topic,
                partitions: vec![key.partition],
                ..ForgottenTopic::default()
            }),
        }
    }
    forgotten
}

fn fetch_partition(partition: i32, target: &FetchTarget, partition_max_bytes: i32) -> FetchPartition {
    let FetchTarget { position, log_start } = target;
    FetchPartition {
        partition,
        current_leader_epoch: position.leader_epoch.0,
        fetch_offset: position.offset.0,
        last_fetched_epoch: position.last_fetched_epoch.map_or(-1, |epoch| epoch.0),
        log_start_offset: log_start.0,
        partition_max_bytes,
        ..FetchPartition::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_record::LeaderEpoch;
    use ottla_wire::Uuid;

    use super::*;

    fn targets(offsets: &[(i32, i64)]) -> BTreeMap<TopicIdPartition, FetchTarget> {
        let target = |&(partition, offset)| {
            let position = FetchPosition {
                offset: Offset(offset),
                leader_epoch: LeaderEpoch(0),
                last_fetched_epoch: None,
            };
            let id = TopicIdPartition { topic: Uuid([partition as u8 / 2; 16]), partition };
            (id, FetchTarget { position, log_start: Offset(0) })
        };
        offsets.iter().map(target).collect()
    }

    #[test]
    fn changed_targets_make_the_same_request() {
        let mut all = FetchSession::default();
        let mut changed = FetchSession::default();
        let begun = FetchResponse { session_id: 7, ..FetchResponse::default() };
        let first = targets(&[(0, 0), (1, 0), (2, 0), (3, 0)]);
        for session in [&mut all, &mut changed] {
            session.request(first.clone(), 100);
            assert!(!session.has_begun());
            session.handle_response(&begun).unwrap();
        }
        let expected = all.request(targets(&[(0, 0), (1, 5), (2, 0), (3, 6)]), 100);
        assert_eq!(
            changed.request_changed(
                targets(&[(1, 5), (2, 0), (3, 6)]).into_iter().map(|(key, target)| (key, Some(target))),
                100
            ),
            expected
        );
        assert_eq!((expected.topics.len(), changed.partitions()), (2, 4));
        assert_eq!(all.sent, changed.sent);
    }
}
