//! What all connections share.

use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use ottla_client::ClientError;
use ottla_client::consumer::MemoryAccount;
use ottla_io::now_ms;
use ottla_mqtt::connection::Position;
use ottla_mqtt::topic::TopicMap;
use ottla_service::{Cluster, Logins, Sample, TopicMark, topic_identity};
use ottla_wire::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;

use super::MqttConfig;
use super::exactly_once::ExactlyOnce;
use super::hub::Hubs;
use super::retention::Retention;
use super::sessions::Sessions;
use crate::mqtt::{
    Access, MarkedPartition, Origins, PartitionNumbers, RETAINED_TOPIC, SESSIONS_TOPIC, StoredSession,
};
use crate::shared::clients::{Clients, missing_topic};
use crate::shared::log_limit::LogLimit;
use crate::shared::{add_metrics, node_id};

/// Returning clients whose positions are checked at the same time; others wait.
const LOOKUPS_MAX: usize = 32;

/// The pause between attempts to create the topics.
const PAUSE: Duration = Duration::from_secs(5);

/// How long a client waits until the node has read a record of sessions or retained messages, or all of them.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Broker {
    pub(super) cluster: Cluster,
    pub(super) clients: Clients,
    pub(super) topics: TopicMap,
    pub(super) logins: Logins,
    pub(super) origins: Origins,
    pub(super) offline_bytes_max: usize,
    pub(super) hubs: Hubs,
    pub(super) sessions: Sessions,
    pub(super) exactly_once: ExactlyOnce,
    pub(super) retention: Retention,
    pub(super) lookups: Semaphore,
    /// Counts the messages that wait for clients.
    pub(super) memory: MemoryAccount,
    /// The limit of the index of each Kafka topic.
    pub(super) index_bytes_max: usize,
    /// Whether the topics of the configuration exist, or cannot be created.
    pub(super) has_topics: watch::Sender<bool>,
    /// Becomes true when the node stops.
    pub(super) stopped: watch::Receiver<bool>,
    /// Messages that clients have published, and that they were sent.
    pub(super) messages_in: AtomicU64,
    pub(super) messages_out: AtomicU64,
    /// Offsets that subscribers have passed without getting their records.
    pub(super) skipped: AtomicU64,
    numbers: Mutex<PartitionNumbers>,
    connections_max: usize,
    connections: AtomicUsize,
    is_idle: Notify,
    next_subscriber: AtomicU64,
    log_limit: Mutex<LogLimit>,
    /// A limit of its own, so that faulty clients cannot crowd out these lines.
    warn_limit: Mutex<LogLimit>,
}

/// A connection that counts as long as it lives.
pub(super) struct Counted {
    broker: Arc<Broker>,
    /// Whether there were too many when it came.
    pub(super) is_surplus: bool,
}

impl Drop for Counted {
    fn drop(&mut self) {
        if self.broker.connections.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.broker.is_idle.notify_waiters();
        }
    }
}

impl Broker {
    /// Creates the topics of the configuration, and begins to follow sessions and retained messages.
    pub(super) fn start(
        config: MqttConfig,
        address: IpAddr,
        clients: Clients,
        stopped: watch::Receiver<bool>,
    ) -> Arc<Self> {
        let node_id = node_id(&config.context.cluster);
        let (exactly_once, writer) = ExactlyOnce::new(node_id);
        let access = match (config.context.logins.rules().is_required, address.is_loopback()) {
            (true, _) => Access::Login,
            (false, true) => Access::ThisMachine,
            (false, false) => Access::Network,
        };
        let broker = Arc::new(Self {
            origins: Origins::new(&config.allowed_origins, access),
            logins: config.context.logins,
            memory: config.context.cluster.client_memory(),
            index_bytes_max: config.context.cluster.memory().service_bytes()
                / 4
                / config.topics.kafka_topics().count().max(1),
            cluster: config.context.cluster,
            sessions: Sessions::new(node_id, clients.followed(SESSIONS_TOPIC, true, READ_TIMEOUT)),
            retention: Retention::new(clients.followed(RETAINED_TOPIC, true, READ_TIMEOUT)),
            clients,
            topics: config.topics,
            offline_bytes_max: config.offline_bytes_max,
            hubs: Hubs::default(),
            exactly_once,
            lookups: Semaphore::new(LOOKUPS_MAX),
            has_topics: watch::Sender::new(false),
            stopped,
            messages_in: AtomicU64::new(0),
            messages_out: AtomicU64::new(0),
            skipped: AtomicU64::new(0),
            numbers: Mutex::default(),
            connections_max: config.connections_max,
            connections: AtomicUsize::new(0),
            is_idle: Notify::new(),
            next_subscriber: AtomicU64::new(0),
            log_limit: Mutex::default(),
            warn_limit: Mutex::default(),
        });
        add_metrics(&config.context.metrics, &broker, Self::samples);
        let measured = Arc::downgrade(&broker);
        broker
            .cluster
            .memory()
            .add_gauge("mqtt", move || measured.upgrade().map_or(0, |broker| broker.hubs.index_bytes()));

        tokio::spawn(Arc::clone(&broker).create_topics());
        tokio::spawn(Arc::clone(&broker).follow_sessions());
        tokio::spawn(Arc::clone(&broker).follow_retained());
        tokio::spawn(writer.run(Arc::clone(&broker)));
        broker
    }

    async fn create_topics(self: Arc<Self>) {
        let mut missing: Vec<&str> = self.topics.kafka_topics().collect();
        while !missing.is_empty() {
            let mut is_settled = true;
            for topic in std::mem::take(&mut missing) {
                let Err(error) = self.create_topic(topic).await else { continue };
                if !*self.has_topics.borrow() {
                    tracing::warn!(%error, topic, "a topic in ottla.mqtt.topics cannot be created");
                }
                is_settled &= !error.is_retriable();
                // The cluster may have too few brokers so far.
                missing.push(topic);
            }
            if is_settled {
                self.has_topics.send_replace(true);
            }
            tokio::time::sleep(PAUSE).await;
        }
        self.has_topics.send_replace(true);
    }

    /// A topic that sessions or retained messages refer to was deleted. A new one would lack its rules, and be in the way of a restore.
    async fn create_topic(&self, topic: &str) -> Result<(), ClientError> {
        if topic_identity(&self.clients.admin, topic).await?.is_some() {
            return Ok(());
        }
        for followed in [&self.sessions.topic, &self.retention.topic] {
            // The first clients of a cluster need not wait until these topics are created.
            if followed.end_offsets().await?.iter().any(|end| *end > 0) {
                followed.ready().await.map_err(|_| ErrorCode::RequestTimedOut)?;
            }
        }
        let has_read = |session: &StoredSession| {
            session.positions.get(topic).is_some_and(|at| at.offsets.iter().next().is_some())
        };
        let was_used = self.sessions.table.lock().all_sessions().any(|(_, session)| has_read(session))
            || self.retention.messages.read().kafka_topics().contains(topic);
        if was_used {
            tracing::warn!("MQTT: {}", missing_topic(topic));
            return Ok(());
        }
        self.clients.ensure_topic(topic).await
    }

    fn samples(&self) -> Vec<Sample> {
        let messages = |direction: &str, count: &AtomicU64| {
            (
                "ottla_mqtt_messages_total",
                vec![("direction", direction.to_owned())],
                count.load(Ordering::Relaxed) as f64,
            )
        };
        vec![
            ("ottla_mqtt_connections", Vec::new(), self.connections.load(Ordering::Relaxed) as f64),
            messages("in", &self.messages_in),
            messages("out", &self.messages_out),
            ("ottla_mqtt_skipped_records_total", Vec::new(), self.skipped.load(Ordering::Relaxed) as f64),
        ]
    }

    /// Counts a new connection.
    pub(super) fn count(self: &Arc<Self>) -> Counted {
        let before = self.connections.fetch_add(1, Ordering::AcqRel);
        Counted { broker: Arc::clone(self), is_surplus: before >= self.connections_max }
    }

    /// Waits until all connections have ended.
    pub(super) async fn until_idle(&self, limit: Duration) {
        let idle = async {
            loop {
                let notified = self.is_idle.notified();
                if self.connections.load(Ordering::Acquire) == 0 {
                    return;
                }
                notified.await;
            }
        };
        // Clients that take longer notice by themselves.
        let _ = timeout(limit, idle).await;
    }

    /// A number that no other subscriber has.
    pub(super) fn next_subscriber(&self) -> u64 {
        self.next_subscriber.fetch_add(1, Ordering::Relaxed)
    }

    /// The position of a record, as connections know it.
    pub(super) fn position(
        &self,
        topic: &Arc<str>,
        mark: Option<TopicMark>,
        partition: i32,
        offset: i64,
    ) -> Position {
        Position { partition: self.numbers.lock().number(topic, mark, partition), offset }
    }

    /// The topic and partition of a position.
    pub(super) fn partition_of(&self, position: Position) -> Option<MarkedPartition> {
        self.numbers.lock().partition(position.partition).cloned()
    }

    /// Counts and logs records that were removed before `reader` got them.
    pub(super) fn report_removed(&self, reader: &str, topic: &str, partition: i32, offsets: &Range<i64>) {
        self.skipped.fetch_add(offsets.end.abs_diff(offsets.start), Ordering::Relaxed);
        self.warn(&format_args!(
            "{reader} missed the offsets {} to {} of {topic}-{partition}, which retention or a deletion \
             has removed; raise the topic's retention.ms or retention.bytes to keep messages for longer",
            offsets.start,
            offsets.end - 1
        ));
    }

    /// Logs a problem that many clients may have, at most once a second.
    pub(super) fn warn(&self, problem: &dyn std::fmt::Display) {
        if let Some(left_out) = self.warn_limit.lock().next_line(now_ms()) {
            tracing::warn!(left_out, "MQTT: {problem}");
        }
    }

    /// Logs what a client did wrong, at most once a second.
    pub(super) fn complain(&self, client_id: &str, address: IpAddr, problem: &dyn std::fmt::Display) {
        if let Some(left_out) = self.log_limit.lock().next_line(now_ms()) {
            tracing::warn!(client_id, %address, left_out, "MQTT: {problem}");
        }
    }
}
