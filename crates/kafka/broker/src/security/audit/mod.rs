//! The audit log of a node.
//!
//! A change is in the cluster's metadata before it is acknowledged: the controller stores the event with its own changes, and a
//! [`ChangeIntent`] does so for all others. The [`relay`] moves these events to the topic. Logins, denials and reads are too many for
//! that, so they wait in memory for the node's writer.

mod commits;
mod intent;
mod relay;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::ServerConfig;
use ottla_controller::image::MetadataImage;
use ottla_controller::security_tables::SecurityTable;
use ottla_io::Clock;
use ottla_record::Timestamp;
use ottla_security::{AuditEntry, AuditEvent, AuditKind, AuditLimiter, AuditLimits, StoredEvent};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub use self::commits::CommitStreaks;
pub use self::intent::ChangeIntent;
pub use self::relay::relay_forever;
use crate::Broker;

/// While so many events wait in the metadata, further ones wait in memory. Refusing changes would prevent the topic's repair.
const STORED_MAX: usize = 500_000;

const LOG_LIMITS: AuditLimits = AuditLimits { of_source: 20, total: 1000 };
const TRAIL_LIMITS: AuditLimits = AuditLimits { of_source: 1000, total: 20_000 };

/// While so many entries wait for the topic, further events are only counted.
const UNWRITTEN_MAX: usize = 50_000;

/// The most entries that the writer takes at once.
const BATCH_MAX: usize = 1000;

/// The events of a node.
pub struct Audit {
    clock: Arc<dyn Clock>,
    /// Where all clients may do everything, their changes are not logged.
    notes_changes: bool,
    log: Mutex<AuditLimiter>,
    /// None without a trail.
    trail: Option<Mutex<Trail>>,
    has_entries: Notify,
    /// Wakes the relay.
    has_stored_events: Notify,
    /// `ottla.audit.reads`
    read_topics: Vec<String>,
}

struct Trail {
    limiter: AuditLimiter,
    unwritten: VecDeque<AuditEntry>,
}

impl Audit {
    /// A node that is only a controller cannot write to topics, so it has only its log.
    pub fn new(config: &ServerConfig, clock: &Arc<dyn Clock>) -> Arc<Self> {
        let has_trail = config.keys.company.audit_enable && config.process_roles.broker;
        Arc::new(Self {
            clock: Arc::clone(clock),
            notes_changes: !config.keys.general.authorizer_class_name.is_empty(),
            log: Mutex::new(AuditLimiter::new(LOG_LIMITS)),
            trail: has_trail.then(|| {
                Mutex::new(Trail { limiter: AuditLimiter::new(TRAIL_LIMITS), unwritten: VecDeque::new() })
            }),
            has_entries: Notify::new(),
            has_stored_events: Notify::new(),
            read_topics: if has_trail { config.keys.company.audit_reads.clone() } else { Vec::new() },
        })
    }

    /// Whether changes are worth describing.
    pub const fn notes_changes(&self) -> bool {
        self.notes_changes
    }

    /// Whether `ottla.audit.reads` has this topic.
    pub fn notes_reads_of(&self, topic: &str) -> bool {
        self.read_topics.iter().any(|pattern| {
            pattern.strip_suffix('*').map_or(pattern == topic, |prefix| topic.starts_with(prefix))
        })
    }

    /// A change of this moment for the cluster's metadata. None if the node stores no events there.
    pub fn to_stored(broker: &Broker, event: AuditEvent) -> Option<StoredEvent> {
        let has_room =
            || broker.metadata.peek().security_table(SecurityTable::AuditEvents).len() < STORED_MAX;
        (broker.config.keys.company.audit_enable && has_room()).then(|| StoredEvent {
            event,
            time: broker.now(),
            node: broker.config.node_id,
            broker_epoch: broker.controller.broker_epoch(),
        })
    }

    /// Wakes the relay if a new image has events.
    pub fn handle_image(&self, image: &MetadataImage) {
        if !image.security_table(SecurityTable::AuditEvents).is_empty() {
            self.has_stored_events.notify_one();
        }
    }

    /// How many events wait for the topic, here and in the metadata, and for how long the oldest one has.
    pub fn backlog(&self, image: &MetadataImage) -> (usize, Duration) {
        let Some(trail) = self.trail.as_ref().map(Mutex::lock) else { return Default::default() };
        let stored = image.security_table(SecurityTable::AuditEvents);

        let oldest_stored =
            stored.values().next().and_then(|text| StoredEvent::from_text(text)).map(|event| event.time);
        let oldest = trail.unwritten.front().map(|entry| entry.last).into_iter().chain(oldest_stored).min();
        let age_ms = oldest.and_then(|oldest| u64::try_from(self.clock.now_ms() - oldest.0).ok());
        (trail.unwritten.len() + stored.len(), Duration::from_millis(age_ms.unwrap_or(0)))
    }

    /// Writes an event to the node's log alone.
    pub fn log(&self, event: &AuditEvent) {
        let is_logged = match event.kind {
            AuditKind::Login | AuditKind::Read | AuditKind::Commit => false,
            AuditKind::FailedLogin | AuditKind::Denial => true,
            AuditKind::Change(_) | AuditKind::FailedChange(_) | AuditKind::UnconfirmedChange(_) => {
                self.notes_changes
            }
        };
        if is_logged {
            let entry = self.log.lock().handle(Timestamp(self.clock.now_ms()), event.clone(), true);
            entry.iter().for_each(log);
        }
    }

    /// Notes an event of this moment that the metadata does not have.
    pub fn note(&self, event: AuditEvent) {
        self.log(&event);

        let now = Timestamp(self.clock.now_ms());
        if let Some(trail) = &self.trail {
            let Trail { limiter, unwritten } = &mut *trail.lock();
            if let Some(entry) = limiter.handle(now, event, unwritten.len() < UNWRITTEN_MAX) {
                unwritten.push_back(entry);
                self.has_entries.notify_one();
            }
        }
    }

    /// Passes on the counts of each minute.
    pub async fn count_forever(&self) {
        loop {
            tokio::time::sleep(Duration::from_secs(5)).await;
            let now = Timestamp(self.clock.now_ms());
            let counts = self.log.lock().poll_counts(now);
            counts.iter().for_each(log);
            if let Some(trail) = &self.trail {
                let Trail { limiter, unwritten } = &mut *trail.lock();
                if unwritten.len() < UNWRITTEN_MAX {
                    unwritten.extend(limiter.poll_counts(now));
                    self.has_entries.notify_one();
                }
            }
        }
    }

    /// Ends the minute early, as the node stops.
    pub fn end_counts(&self) {
        if let Some(trail) = &self.trail {
            let Trail { limiter, unwritten } = &mut *trail.lock();
            unwritten.extend(limiter.take_counts());
        }
    }

    /// The oldest entries that the topic lacks. They stay until they are [written](Self::written).
    pub fn unwritten(&self) -> Vec<AuditEntry> {
        self.trail
            .as_ref()
            .map_or_else(Vec::new, |trail| trail.lock().unwritten.iter().take(BATCH_MAX).cloned().collect())
    }

    /// The topic has so many of the oldest entries.
    pub fn written(&self, count: usize) {
        if let Some(trail) = &self.trail {
            trail.lock().unwritten.drain(..count);
        }
    }

    /// Waits until there may be new entries.
    pub async fn changed(&self) {
        self.has_entries.notified().await;
    }
}

fn log(AuditEntry { event, count, .. }: &AuditEntry) {
    let AuditEvent { kind, user, team, address, port, operation, resource_type, resource, detail } = event;
    let host = address.map(|address| address.to_string()).unwrap_or_default();
    let (name, detail) = (
        Some(resource.as_str()).filter(|name| !name.is_empty()),
        Some(detail.as_str()).filter(|text| !text.is_empty()),
    );
    let (principal, operation) = (user.escape_debug(), operation.escape_debug());
    tracing::info!(%principal, team, %host, %port, %operation, resource = %resource_type, name, detail, count, "{}", kind.title());
}
