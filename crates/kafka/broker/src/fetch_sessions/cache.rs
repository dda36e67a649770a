//! The fetch sessions of a node, and which of them are evicted.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::time::Duration;

use hashbrown::HashMap;
use ottla_io::Clock;
use parking_lot::Mutex;

use super::context::NO_SESSION;
use super::session::Session;

/// Sessions are spread over so many shards, so that IO threads rarely wait for each other.
const SHARDS: usize = 8;

/// A session without a request for this long expires, or is evicted for any other. A session younger than this is never evicted
/// for a larger one.
const EVICTION_TIME: Duration = Duration::from_secs(120);

/// How often the node looks for sessions that have expired.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(30);

/// A session, shared by its concurrent requests.
pub(crate) type SessionHandle = Arc<Mutex<Session>>;

/// The fetch sessions of a node, at most `max.incremental.fetch.session.cache.slots`.
#[derive(Debug)]
pub struct FetchSessions {
    shards: [Mutex<Shard>; SHARDS],
    next_shard: AtomicU64,
    random: RandomState,
    evicted: AtomicU64,
}

#[derive(Debug)]
struct Shard {
    sessions: HashMap<i32, SessionHandle>,
    slots: usize,
}

/// The session with the lowest priority is evicted: consumers' before followers', small ones before large ones. The
/// last part is the session's id.
type Priority = (bool, usize, i32);

impl Shard {
    /// Finds room for one more session: `Some(None)` if a slot is free, `Some(Some(id))` if the session with this id
    /// must be evicted for it, `None` if there is no room.
    fn find_room(&mut self, is_privileged: bool, size: usize, now: Duration) -> Option<Option<i32>> {
        if self.sessions.len() < self.slots {
            return Some(None);
        }
        let mut idle_longest: Option<(Duration, i32)> = None;
        let mut lowest: Option<Priority> = None;
        for (&id, handle) in &self.sessions {
            let session = handle.lock();
            if idle_longest.is_none_or(|(last_used, _)| session.last_used < last_used) {
                idle_longest = Some((session.last_used, id));
            }
            let is_evictable = now.saturating_sub(session.created) > EVICTION_TIME
                && (is_privileged || !session.is_privileged);
            let priority = (session.is_privileged, session.len(), id);
            if is_evictable && lowest.is_none_or(|lowest| priority < lowest) {
                lowest = Some(priority);
            }
        }
        let (last_used, id) = idle_longest?;
        if now.saturating_sub(last_used) > EVICTION_TIME {
            return Some(Some(id));
        }
        let (was_privileged, least_size, id) = lowest?;
        ((is_privileged, size) > (was_privileged, least_size)).then_some(Some(id))
    }
}

impl FetchSessions {
    /// An empty cache for at most `slots` sessions; 0 disables sessions.
    pub fn new(slots: usize) -> Self {
        let slots_of = |shard: usize| slots / SHARDS + usize::from(shard < slots % SHARDS);
        let shard = |index| Mutex::new(Shard { sessions: HashMap::new(), slots: slots_of(index) });
        Self {
            shards: std::array::from_fn(shard),
            next_shard: AtomicU64::new(0),
            random: RandomState::new(),
            evicted: AtomicU64::new(0),
        }
    }

    /// Number of sessions: Kafka's `NumIncrementalFetchSessions`.
    pub fn count(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().sessions.len()).sum()
    }

    /// Number of partitions in all sessions: Kafka's `NumIncrementalFetchPartitionsCached`.
    pub(crate) fn partitions(&self) -> usize {
        let handles =
            self.shards.iter().flat_map(|shard| shard.lock().sessions.values().cloned().collect::<Vec<_>>());
        handles.map(|handle| handle.lock().len()).sum()
    }

    /// Number of evicted sessions: Kafka's `IncrementalFetchSessionEvictionsPerSec`.
    pub(crate) fn evicted(&self) -> u64 {
        self.evicted.load(Ordering::Relaxed)
    }

    /// Whether the id is in the range of a shard of Kafka's. With an id beyond the last shard the whole request fails,
    /// instead of getting `FETCH_SESSION_ID_NOT_FOUND`.
    pub const fn is_valid_id(id: i32) -> bool {
        let ids_of_shard = i32::MAX / SHARDS as i32;
        let shard = id / ids_of_shard;
        0 <= shard && shard < SHARDS as i32
    }

    fn shard(&self, id: i32) -> &Mutex<Shard> {
        &self.shards[id.unsigned_abs() as usize % SHARDS]
    }

    pub(super) fn find(&self, id: i32) -> Option<SessionHandle> {
        self.shard(id).lock().sessions.get(&id).cloned()
    }

    pub(super) fn remove(&self, id: i32) {
        let removed = self.shard(id).lock().sessions.remove(&id);
        // Ending the watches of a large session takes a while, during which the shard should be free.
        drop(removed);
    }

    /// Keeps one session for the connection of a follower: `new`, or none when the connection ends. A follower that has lost a
    /// response or a connection cannot always name its old session.
    pub fn replace_of_follower(&self, of_connection: &AtomicI32, new: Option<i32>) {
        let new = new.unwrap_or(NO_SESSION);
        let old = of_connection.swap(new, Ordering::Relaxed);
        if old != NO_SESSION && old != new {
            self.remove(old);
        }
    }

    /// Removes the sessions that no request has used for a while. Their clients begin new ones if they return.
    pub(super) fn expire(&self, now: Duration) {
        let is_expired = |handle: &SessionHandle| {
            // A waiting request has the handle, too.
            Arc::strong_count(handle) == 1 && now.saturating_sub(handle.lock().last_used) > EVICTION_TIME
        };
        for shard in &self.shards {
            let expired: Vec<_> = shard.lock().sessions.extract_if(|_, handle| is_expired(handle)).collect();
            drop(expired);
        }
    }

    /// Removes expired sessions at intervals.
    pub async fn expire_forever(&self, clock: &dyn Clock) {
        loop {
            tokio::time::sleep(EXPIRY_INTERVAL).await;
            self.expire(clock.monotonic());
        }
    }

    /// Stores a new session, which `create` makes from its id. `None` if there is no room for a session of this size.
    pub(super) fn insert(
        &self,
        is_privileged: bool,
        size: usize,
        now: Duration,
        create: impl FnOnce(i32) -> Session,
    ) -> Option<i32> {
        let turn = self.next_shard.fetch_add(1, Ordering::Relaxed);
        let index = (turn % SHARDS as u64) as usize;
        let mut shard = self.shards[index].lock();
        if let Some(evicted) = shard.find_room(is_privileged, size, now)? {
            shard.sessions.remove(&evicted);
            self.evicted.fetch_add(1, Ordering::Relaxed);
        }
        let id = self.unused_id(&shard, index, turn);
        shard.sessions.insert(id, Arc::new(Mutex::new(create(id))));
        Some(id)
    }

    /// A random, positive, unused id that belongs to this shard.
    fn unused_id(&self, shard: &Shard, index: usize, turn: u64) -> i32 {
        let mut attempt = 0_u64;
        loop {
            let random = self.random.hash_one((turn, attempt));
            let below = (i32::MAX as u64 / SHARDS as u64) * SHARDS as u64;
            let id = (random % below) / SHARDS as u64 * SHARDS as u64 + index as u64;
            let id = i32::try_from(id).unwrap_or(0);
            if id > 0 && !shard.sessions.contains_key(&id) {
                return id;
            }
            attempt += 1;
        }
    }
}
