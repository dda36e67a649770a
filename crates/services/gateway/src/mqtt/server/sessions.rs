//! Sessions of clients, which any node can continue.

use std::collections::HashMap;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_client::consumer::ConsumerRecord;
use ottla_io::now_ms;
use ottla_service::{FollowedTopic, TopicEvent, random_text};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{interval, sleep, timeout};

use super::broker::Broker;
use crate::mqtt::{Claim, ClaimState, OpenClaim, SESSIONS_TOPIC, SessionKey, SessionTable, StoredSession};

/// How long a new connection waits until the former one has written its session and its will.
const FORMER_TIMEOUT: Duration = Duration::from_secs(3);

/// How often to look for sessions that have expired.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// The pause between attempts to end a claim.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Sessions {
    pub(super) node: i32,
    /// Names this run of the node.
    pub(super) run: String,
    pub(super) table: Mutex<SessionTable>,
    pub(super) topic: FollowedTopic,
    /// Tasks of this node that wait until a claim is no longer the newest, by client. Locked before the table.
    watchers: Mutex<HashMap<String, Vec<Watcher>>>,
    claims_changed: Notify,
    next_connection: AtomicU64,
}

struct Watcher {
    number: i64,
    /// Dropped when the claim is no longer the newest.
    keeper: oneshot::Sender<()>,
}

/// Names the claim of a connection.
#[derive(Clone)]
pub(super) struct ClaimId {
    pub(super) client: Arc<str>,
    /// The number of the connection.
    pub(super) number: i64,
    key: SessionKey,
}

impl ClaimId {
    pub(super) fn of(client: &str, open: &OpenClaim) -> Self {
        Self { client: client.into(), number: open.number, key: open.key.clone() }
    }
}

/// A client that belongs to a connection.
pub(super) struct Claimed {
    pub(super) id: ClaimId,
    /// What stayed of the client.
    pub(super) session: Option<StoredSession>,
    /// Messages of QoS 2 that the client may repeat.
    pub(super) received: Vec<NonZeroU16>,
    /// The numbers under which earlier sessions are stored.
    pub(super) former: Vec<i64>,
}

impl Sessions {
    pub(super) fn new(node: i32, topic: FollowedTopic) -> Self {
        Self {
            node,
            run: random_text::<8>(),
            table: Mutex::default(),
            topic,
            watchers: Mutex::default(),
            claims_changed: Notify::new(),
            next_connection: AtomicU64::new(0),
        }
    }

    fn replay(&self, record: &ConsumerRecord<'_>) {
        let key = record.key().unwrap_or_default();
        let changed = self.table.lock().replay(record.offset().0, key, record.value());
        let Some(client) = changed else { return };
        let mut watchers = self.watchers.lock();
        if let Some(own) = watchers.get_mut(&client) {
            let table = self.table.lock();
            own.retain(|watcher| table.state(&client, watcher.number) == ClaimState::Newest);
            if own.is_empty() {
                watchers.remove(&client);
            }
        }
        self.claims_changed.notify_waiters();
    }

    /// What has become of a claim.
    pub(super) fn state(&self, claim: &ClaimId) -> ClaimState {
        self.table.lock().state(&claim.client, claim.number)
    }

    /// What this returns ends when another connection has the client, or another node has ended the claim.
    pub(super) fn watch(&self, claim: &ClaimId) -> oneshot::Receiver<()> {
        let (keeper, kept) = oneshot::channel();
        let mut watchers = self.watchers.lock();
        if self.state(claim) == ClaimState::Newest {
            let own = watchers.entry(claim.client.to_string()).or_default();
            own.retain(|watcher| !watcher.keeper.is_closed());
            own.reserve_exact(1);
            own.push(Watcher { number: claim.number, keeper });
        }
        kept
    }

    /// Waits until the client's earlier connections have nothing left to write. False if that takes too long.
    async fn formers_end(&self, claim: &ClaimId) -> bool {
        let is_writing = || {
            let table = self.table.lock();
            table.former_claims(&claim.client, claim.number).any(|open| open.claim.has_last_writes())
        };
        let ended = async {
            loop {
                let changed = self.claims_changed.notified();
                if !is_writing() {
                    return;
                }
                changed.await;
            }
        };
        timeout(FORMER_TIMEOUT, ended).await.is_ok()
    }
}

impl Broker {
    /// Follows the topic with the sessions.
    pub(super) async fn follow_sessions(self: Arc<Self>) {
        tokio::spawn(Arc::clone(&self).end_lost_claims());
        tokio::spawn(Arc::clone(&self).remove_expired_sessions());
        let sessions = &self.sessions;
        let mut follower = sessions.topic.follower();
        loop {
            match follower.next().await {
                TopicEvent::Records(records) => records.iter().for_each(|record| sessions.replay(&record)),
                // The claims were offsets of the former topic, so their connections end.
                TopicEvent::Reset => {
                    *sessions.table.lock() = SessionTable::default();
                    sessions.watchers.lock().clear();
                }
                TopicEvent::Loaded => {}
            }
        }
    }

    /// Takes a client for a new connection. Other connections of the client close, on all nodes, and their wills are published before
    /// this returns: a retained "offline" must not come after the "online" of the new connection.
    ///
    /// # Errors
    ///
    /// The node does not know the client's session at the moment.
    pub(super) async fn claim(self: &Arc<Self>, client: &str, claim: &Claim) -> Result<Claimed, String> {
        let sessions = &self.sessions;
        let name = format!("{}-{}", sessions.run, sessions.next_connection.fetch_add(1, Ordering::Relaxed));
        let key = SessionKey::Connection(name, client.to_owned());
        let number = match self.write_and_read(&key, Some(&claim.to_json().to_string())).await {
            Ok(number) => number,
            Err(problem) => {
                // The claim may be stored all the same.
                self.remove(key).await;
                return Err(problem);
            }
        };
        let id = ClaimId { client: client.into(), number, key };
        if !sessions.formers_end(&id).await {
            self.end_formers(&id).await;

            if claim.keeps_session
                && let Err(problem) = self.read_to_end(client).await
            {
                self.release(&id).await;
                return Err(problem);
            }
        }
        let table = sessions.table.lock();
        let (session, former) = table.sessions(client);
        let received = table.received(client);
        let is_own = |session: &StoredSession| {
            claim.owner.is_none() || session.owner.is_none() || session.owner == claim.owner
        };
        let session = match session {
            Some(session) => {
                Some(session).filter(|session| is_own(session) && !session.has_expired(now_ms())).cloned()
            }
            // The node was killed before it had stored the session.
            None => (!received.is_empty()).then(StoredSession::default),
        };
        Ok(Claimed { id, session, received, former })
    }

    /// Waits for the transactions that are open in the topic. One may hold messages of QoS 2 from a former connection, which would
    /// be stored twice if the client repeated them before their identifiers are read.
    async fn read_to_end(&self, client: &str) -> Result<(), String> {
        // No connection has this name, so its tombstone changes nothing.
        let key = SessionKey::Connection(self.sessions.run.clone(), client.to_owned());
        self.write_and_read(&key, None).await.map(drop)
    }

    /// Writes a record, and returns its offset once this node has read it. That of a claim is the claim's number.
    async fn write_and_read(&self, key: &SessionKey, value: Option<&str>) -> Result<i64, String> {
        let topic = &self.sessions.topic;
        let key = key.to_string();

        let ends = topic.send(&self.clients.producer, &[(key.as_bytes(), value.map(str::as_bytes))]).await;
        match ends.map_err(|error| error.to_string())?[..] {
            [end] if topic.has_read(&[end]).await => Ok(end - 1),
            _ => Err(format!("{SESSIONS_TOPIC} has not been loaded yet")),
        }
    }

    /// Ends the client's earlier connections in place of a node that has failed. The session is then as that node has last stored it.
    async fn end_formers(self: &Arc<Self>, claim: &ClaimId) {
        let formers: Vec<OpenClaim> =
            self.sessions.table.lock().former_claims(&claim.client, claim.number).cloned().collect();
        for former in formers {
            self.end_claim(&ClaimId::of(&claim.client, &former), former.claim.will).await;
        }
        // Until the tombstones are read, this node might publish these wills again.
        self.sessions.formers_end(claim).await;
    }

    /// Stores the session of a connection. What it returns ends once all in-sync replicas have it.
    pub(super) async fn store_session(
        &self,
        client: &str,
        number: i64,
        session: &StoredSession,
    ) -> JoinHandle<bool> {
        let value = session.to_json().to_string();
        self.put(&SessionKey::Session(number, client.to_owned()), Some(&value)).await
    }

    /// Removes stored sessions of a client.
    pub(super) async fn forget_sessions(&self, client: &str, numbers: &[i64]) {
        for number in numbers {
            self.put(&SessionKey::Session(*number, client.to_owned()), None).await;
        }
    }

    /// Removes what is stored of the client's messages of QoS 2.
    pub(super) async fn forget_received(&self, client: &str) {
        let received = self.sessions.table.lock().received(client);
        for packet_id in received {
            self.forget_message(client, packet_id).await;
        }
    }

    /// The client will not repeat a message of QoS 2. What this returns ends once that is stored.
    pub(super) async fn forget_message(&self, client: &str, packet_id: NonZeroU16) -> JoinHandle<bool> {
        self.put(&SessionKey::Received(packet_id, client.to_owned()), None).await
    }

    /// A connection has written all that it had to.
    pub(super) async fn release(self: &Arc<Self>, claim: &ClaimId) {
        self.remove(claim.key.clone()).await;
    }

    /// Begins to write the tombstone of a claim, and repeats that until it is stored: an open claim keeps its client id from other users.
    async fn remove(self: &Arc<Self>, key: SessionKey) {
        let mut stored = self.put(&key, None).await;
        let broker = Arc::clone(self);
        tokio::spawn(async move {
            while !stored.await.unwrap_or(false) {
                sleep(PAUSE).await;
                stored = broker.put(&key, None).await;
            }
        });
    }

    /// Begins to write a record, and logs if that fails. What it returns says whether the record is stored.
    async fn put(&self, key: &SessionKey, value: Option<&str>) -> JoinHandle<bool> {
        let key = key.to_string();
        let record = self.sessions.topic.record(key.as_bytes(), value.map(str::as_bytes));
        let sent = self.clients.producer.send(&record).await;
        let stopped = self.stopped.clone();
        tokio::spawn(async move {
            let stored = match sent {
                Ok(delivery) => delivery.done().await.map(drop),
                Err(error) => Err(error),
            };
            // The next run of the node ends what this one could not.
            if let Err(error) = &stored
                && !*stopped.borrow()
            {
                tracing::warn!(%error, "an MQTT session cannot be stored");
            }
            stored.is_ok()
        })
    }

    async fn remove_expired_sessions(self: Arc<Self>) {
        while self.sessions.topic.ready().await.is_err() {}
        let mut times = interval(EXPIRY_INTERVAL);
        loop {
            times.tick().await;
            let expired: Vec<(Vec<i64>, String)> = {
                let table = self.sessions.table.lock();
                table
                    .expired(now_ms())
                    .into_iter()
                    .map(|client| (table.sessions(&client).1, client))
                    .collect()
            };
            for (numbers, client) in expired {
                self.forget_sessions(&client, &numbers).await;
                self.forget_received(&client).await;
            }
        }
    }
}
