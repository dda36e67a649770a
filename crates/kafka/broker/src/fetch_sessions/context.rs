//! The begin and the end of a fetch request, with or without a session.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use ottla_wire::ErrorCode;

use super::cache::{FetchSessions, SessionHandle};
use super::session::{
    FINAL_EPOCH, INITIAL_EPOCH, PARTITIONS_MAX, PartitionKey, PartitionSummary, ReadAllInterval, Session,
    WantedPartition, next_epoch,
};
use crate::partitions::{Partition, SessionChanges};

/// The session fields of a request.
#[derive(Debug, Clone, Copy)]
pub struct FetchHeader {
    /// The session, 0 for none.
    pub session_id: i32,
    /// The request's number in the session: 0 creates a session, -1 closes it.
    pub session_epoch: i32,
    /// Whether the request names topics by id.
    pub uses_topic_ids: bool,
    /// The broker that sends the request, if that is a follower.
    pub follower: Option<i32>,
    /// How often a session reads all partitions, not only those that have changed.
    pub read_all_interval: ReadAllInterval,
    /// Now, in monotonic time.
    pub now: Duration,
}

/// The session id of requests and responses without a session.
pub(super) const NO_SESSION: i32 = 0;

/// How a request relates to sessions.
#[derive(Debug)]
pub enum FetchContext {
    /// It has no session.
    Sessionless,
    /// It creates a session.
    Full(FetchHeader),
    /// It continues a session.
    Incremental {
        /// The session.
        session: SessionHandle,
        /// The epoch of the session after this request arrived.
        epoch: i32,
        /// The changes of its partitions.
        changes: Arc<SessionChanges>,
        /// Whether the session has other partitions than those to read.
        has_others: bool,
    },
}

impl FetchContext {
    /// The changes of the session's partitions, if the request continues one.
    pub fn changes(&self) -> Option<&Arc<SessionChanges>> {
        match self {
            Self::Incremental { changes, .. } => Some(changes),
            Self::Sessionless | Self::Full(_) => None,
        }
    }

    /// Whether the session has other partitions than those to read, for which the request may wait.
    pub fn has_others(&self) -> bool {
        matches!(self, Self::Incremental { has_others: true, .. })
    }

    /// Watches the partitions that the request is about to read, each by its slot.
    pub fn watch<'a>(&self, partitions: impl Iterator<Item = (usize, &'a Arc<Partition>)>) {
        if let Some(mut session) = self.lock() {
            partitions.for_each(|(slot, partition)| session.watch(slot, partition));
        }
    }

    /// Takes the changes since the last call, and returns the partitions that are new to the request; `None` without any change.
    pub fn take_changed(&self) -> Option<Vec<WantedPartition>> {
        self.lock()?.take_changed()
    }

    /// The session, unless a later request has continued it. Its changes and slots belong to that one.
    fn lock(&self) -> Option<parking_lot::MutexGuard<'_, Session>> {
        let Self::Incremental { session, epoch, .. } = self else { return None };
        Some(session.lock()).filter(|session| session.epoch == *epoch)
    }
}

impl FetchSessions {
    /// Begins a request. Returns its context and the partitions to read, in order.
    ///
    /// # Errors
    ///
    /// If the session does not exist, or the request has the wrong session epoch.
    pub fn begin(
        &self,
        header: FetchHeader,
        wanted: Vec<WantedPartition>,
        forgotten: Vec<PartitionKey>,
    ) -> Result<(FetchContext, Vec<WantedPartition>), ErrorCode> {
        if header.session_epoch == INITIAL_EPOCH || header.session_epoch == FINAL_EPOCH {
            if header.session_id != NO_SESSION {
                self.remove(header.session_id);
            }
            let context = match header.session_epoch {
                FINAL_EPOCH => FetchContext::Sessionless,
                _ => FetchContext::Full(header),
            };
            return Ok((context, distinct(wanted)));
        }
        self.continue_session(header, wanted, forgotten)
    }

    fn continue_session(
        &self,
        header: FetchHeader,
        wanted: Vec<WantedPartition>,
        forgotten: Vec<PartitionKey>,
    ) -> Result<(FetchContext, Vec<WantedPartition>), ErrorCode> {
        let handle = self.find(header.session_id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let mut session = handle.lock();
        if session.epoch != header.session_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.uses_topic_ids != header.uses_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        if session.len() + wanted.len() > PARTITIONS_MAX {
            drop(session);
            self.remove(header.session_id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        for wanted in wanted {
            session.add_or_update(wanted);
        }
        forgotten.iter().for_each(|key| session.forget(key));
        if session.is_empty() {
            drop(session);
            self.remove(header.session_id);
            return Ok((FetchContext::Sessionless, Vec::new()));
        }
        session.last_used = header.now;
        session.epoch = next_epoch(session.epoch);
        let wanted = session.wanted(header.now, header.read_all_interval, header.follower);
        let epoch = session.epoch;
        let changes = Arc::clone(session.changes());
        let has_others = wanted.len() < session.len();
        drop(session);
        Ok((FetchContext::Incremental { session: handle, epoch, changes, has_others }, wanted))
    }

    /// Ends a request whose partitions have been read: updates the session, and removes the partitions that need not be
    /// sent. `wanted` has an item for each of them. Returns the session id for the response, 0 for none.
    ///
    /// # Errors
    ///
    /// If another request has continued the session meanwhile; with the session's id.
    pub fn end<'a, T>(
        &self,
        context: &FetchContext,
        mut wanted: impl Iterator<Item = &'a WantedPartition>,
        partitions: &mut Vec<T>,
        summary: impl Fn(&T) -> PartitionSummary,
    ) -> Result<i32, (ErrorCode, i32)> {
        match context {
            FetchContext::Sessionless => Ok(NO_SESSION),
            FetchContext::Full(header) => {
                Ok(self.create(header, &wanted.zip(partitions.iter().map(summary)).collect::<Vec<_>>()))
            }
            FetchContext::Incremental { session, epoch, .. } => {
                let mut session = session.lock();
                if session.epoch != *epoch {
                    return Err((ErrorCode::InvalidFetchSessionEpoch, session.id));
                }
                partitions.retain(|data| {
                    wanted.next().is_some_and(|wanted| session.update(wanted.slot, &summary(data)))
                });
                session.end_reading();
                Ok(session.id)
            }
        }
    }

    /// Ends a throttled request, whose response has no partitions, and leaves their state in the session as it was.
    /// Returns the session id for the response, 0 for none.
    ///
    /// # Errors
    ///
    /// If another request has continued the session meanwhile; with the session's id.
    pub fn end_throttled(&self, context: &FetchContext) -> Result<i32, (ErrorCode, i32)> {
        match context {
            FetchContext::Sessionless | FetchContext::Full(_) => Ok(NO_SESSION),
            FetchContext::Incremental { session, epoch, .. } => {
                let session = session.lock();
                match session.epoch == *epoch {
                    true => Ok(session.id),
                    false => Err((ErrorCode::InvalidFetchSessionEpoch, session.id)),
                }
            }
        }
    }

    fn create(&self, header: &FetchHeader, partitions: &[(&WantedPartition, PartitionSummary)]) -> i32 {
        if partitions.len() > PARTITIONS_MAX {
            return NO_SESSION;
        }
        let create = |id| {
            let mut session = Session::new(id, header.follower.is_some(), header.uses_topic_ids, header.now);
            for &(wanted, summary) in partitions {
                let slot = session.add_or_update(wanted.clone());
                let sent = PartitionSummary { has_records: false, has_error: false, ..summary };
                session.update(slot, &sent);
            }
            session
        };
        self.insert(header.follower.is_some(), partitions.len(), header.now, create).unwrap_or(NO_SESSION)
    }
}

/// Removes duplicate partitions: the last one wins, at the position of the first.
fn distinct(wanted: Vec<WantedPartition>) -> Vec<WantedPartition> {
    if wanted.len() < 2 {
        return wanted;
    }
    let mut places: HashMap<PartitionKey, usize> = HashMap::with_capacity(wanted.len());
    let mut distinct: Vec<WantedPartition> = Vec::with_capacity(wanted.len());
    for wanted in wanted {
        match places.get(&wanted.key) {
            Some(&place) => distinct[place] = wanted,
            None => {
                places.insert(wanted.key.clone(), distinct.len());
                distinct.push(wanted);
            }
        }
    }
    distinct
}
