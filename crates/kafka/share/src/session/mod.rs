//! Share sessions: the partitions that a member fetches from one broker, so that each request names only changes.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use ottla_wire::{ErrorCode, KafkaString, Uuid};

/// The epoch of a request that closes a session.
const FINAL_EPOCH: i32 = -1;
/// The epoch of a request that opens a session.
const INITIAL_EPOCH: i32 = 0;

/// Identifies a session: one member of a group has one session with this broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey {
    /// The group.
    pub group_id: KafkaString,
    /// The member.
    pub member_id: KafkaString,
}

/// Unique number of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// A partition and the id of its topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicIdPartition {
    /// The topic.
    pub topic_id: Uuid,
    /// Number of the partition within it.
    pub partition: i32,
}

/// The session fields of a ShareFetch request.
#[derive(Debug, Clone, Copy)]
pub struct FetchHeader<'a> {
    /// The group and the member.
    pub key: &'a SessionKey,
    /// 0 opens a session, -1 closes it; otherwise one more than in the request before.
    pub epoch: i32,
    /// Whether the request has acknowledgements.
    pub has_acknowledgements: bool,
    /// The connection of the request. The session ends with it.
    pub connection: ConnectionId,
}

/// What the response to a fetch contains for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionAnswer {
    /// The partition.
    pub partition: TopicIdPartition,
    /// Whether there are records.
    pub has_records: bool,
    /// Whether there is an error.
    pub has_error: bool,
}

#[derive(Debug, Clone, Copy)]
struct Partition {
    /// Partitions with lower numbers are served first.
    turn: u64,
    /// Whether the next response must include it even without records: it is new, or had an error.
    must_report: bool,
}

#[derive(Debug)]
struct Session {
    /// Expected in the next request.
    epoch: i32,
    connection: ConnectionId,
    partitions: BTreeMap<TopicIdPartition, Partition>,
    next_turn: u64,
}

impl Session {
    fn add(&mut self, partition: TopicIdPartition, must_report: bool) {
        let turn = self.next_turn;
        self.next_turn += 1;
        self.partitions.entry(partition).or_insert(Partition { turn, must_report });
    }

    fn in_order(&self) -> Vec<TopicIdPartition> {
        let mut partitions: Vec<_> = self.partitions.iter().collect();
        partitions.sort_unstable_by_key(|(_, partition)| partition.turn);
        partitions.into_iter().map(|(partition, _)| *partition).collect()
    }
}

/// The sessions of the members that fetch from this broker.
#[derive(Debug)]
pub struct ShareSessions {
    sessions: BTreeMap<SessionKey, Session>,
    sessions_max: usize,
}

impl ShareSessions {
    /// Allows up to `sessions_max` sessions.
    pub fn new(sessions_max: usize) -> Self {
        Self { sessions: BTreeMap::new(), sessions_max }
    }

    /// How many sessions there are.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Starts a fetch and returns the partitions to read, in order. For a request that closes the session these are none; the
    /// caller then calls [`close`](Self::close).
    ///
    /// # Errors
    /// `SHARE_SESSION_NOT_FOUND` and `INVALID_SHARE_SESSION_EPOCH`, after which the member opens a new session;
    /// `SHARE_SESSION_LIMIT_REACHED`; `INVALID_REQUEST` if the request opens a session and has acknowledgements.
    pub fn begin_fetch(
        &mut self,
        header: &FetchHeader<'_>,
        wanted: &[TopicIdPartition],
        forgotten: &[TopicIdPartition],
    ) -> Result<Vec<TopicIdPartition>, ErrorCode> {
        if header.epoch == INITIAL_EPOCH {
            return self.open(header, wanted);
        }
        let session = self.sessions.get_mut(header.key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if header.epoch == FINAL_EPOCH {
            return Ok(Vec::new());
        }
        if header.epoch != session.epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        wanted.iter().for_each(|partition| session.add(*partition, true));
        for partition in forgotten {
            session.partitions.remove(partition);
        }
        session.epoch = next_epoch(session.epoch);
        let mut partitions = session.in_order();
        if !partitions.is_empty() {
            // The first partition may use up the limits of the request, so the partitions take turns.
            let turn = header.epoch.unsigned_abs() as usize % partitions.len();
            partitions.rotate_left(turn);
        }
        Ok(partitions)
    }

    fn open(
        &mut self,
        header: &FetchHeader<'_>,
        wanted: &[TopicIdPartition],
    ) -> Result<Vec<TopicIdPartition>, ErrorCode> {
        if header.has_acknowledgements {
            return Err(ErrorCode::InvalidRequest);
        }
        self.sessions.remove(header.key);
        if self.sessions.len() >= self.sessions_max {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let mut session = Session {
            epoch: next_epoch(INITIAL_EPOCH),
            connection: header.connection,
            partitions: BTreeMap::new(),
            next_turn: 0,
        };
        wanted.iter().for_each(|partition| session.add(*partition, false));
        let partitions = session.in_order();
        let key =
            SessionKey { group_id: header.key.group_id.detach(), member_id: header.key.member_id.detach() };
        self.sessions.insert(key, session);
        Ok(partitions)
    }

    /// Checks and advances the epoch for an acknowledgement without a fetch.
    ///
    /// # Errors
    /// As in [`begin_fetch`](Self::begin_fetch). An acknowledgement cannot open a session.
    pub fn acknowledge(&mut self, key: &SessionKey, epoch: i32) -> Result<(), ErrorCode> {
        if epoch == INITIAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let session = self.sessions.get_mut(key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch == FINAL_EPOCH {
            return Ok(());
        }
        if epoch != session.epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        session.epoch = next_epoch(epoch);
        Ok(())
    }

    /// Ends a fetch: removes the answers that the member need not see. Partitions with records go to the end of the order.
    ///
    /// # Errors
    /// `INVALID_SHARE_SESSION_EPOCH` if the session has advanced or is closed; the member no longer waits for this response then.
    pub fn end_fetch<A>(
        &mut self,
        header: &FetchHeader<'_>,
        answers: &mut Vec<A>,
        summary: impl Fn(&A) -> PartitionAnswer,
    ) -> Result<(), ErrorCode> {
        if matches!(header.epoch, INITIAL_EPOCH | FINAL_EPOCH) {
            return Ok(());
        }
        let session = self.sessions.get_mut(header.key);
        let session = session.filter(|session| session.epoch == next_epoch(header.epoch));
        let session = session.ok_or(ErrorCode::InvalidShareSessionEpoch)?;
        answers.retain(|answer| {
            let PartitionAnswer { partition, has_records, has_error } = summary(answer);
            let Some(partition) = session.partitions.get_mut(&partition) else { return true };
            if has_records {
                partition.turn = session.next_turn;
                session.next_turn += 1;
            }
            let must_report = std::mem::replace(&mut partition.must_report, has_error);
            has_records || has_error || must_report
        });
        Ok(())
    }

    /// Closes a session and returns its partitions, of which the member may hold records. None if there is no such session.
    pub fn close(&mut self, key: &SessionKey) -> Option<Vec<TopicIdPartition>> {
        self.sessions.remove(key).map(|session| session.in_order())
    }

    /// Closes the sessions that were opened on a closed connection.
    pub fn close_connection(&mut self, connection: ConnectionId) -> Vec<(SessionKey, Vec<TopicIdPartition>)> {
        let closed = self.sessions.extract_if(.., |_, session| session.connection == connection);
        closed.map(|(key, session)| (key, session.in_order())).collect()
    }

    /// Whether a member of the group has a session.
    pub fn has_group(&self, group_id: &str) -> bool {
        self.sessions.keys().any(|key| key.group_id == *group_id)
    }
}

/// The epoch that follows `epoch`.
fn next_epoch(epoch: i32) -> i32 {
    if epoch == i32::MAX { 1 } else { epoch + 1 }
}
