//! What outlives a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use super::action::Position;
use crate::codec::{Qos, SubscribeOptions, SubscriptionId};
use crate::message::Message;
use crate::topic::Filter;

/// The subscriptions of a client and the messages under way, but no copies of them: those stay in Kafka's log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Session {
    pub(super) subscriptions: BTreeMap<Filter, Subscription>,
    /// Messages of QoS 1 and 2 that the client has not acknowledged.
    pub(super) sent: BTreeMap<NonZeroU16, Sent>,
    /// Those of them that were sent on an earlier connection, and not yet on this one.
    pub(super) interrupted: BTreeMap<Position, NonZeroU16>,
    /// Messages of QoS 2 that the client has, but whose identifier it still remembers.
    pub(super) released: BTreeSet<NonZeroU16>,
    /// Messages of QoS 2 that are in Kafka, but which the client may repeat.
    pub(super) received: BTreeSet<NonZeroU16>,
    last_packet_id: u16,
}

/// How the messages of a filter are delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subscription {
    /// As the client asked for.
    pub options: SubscribeOptions,
    /// Comes back in the messages.
    pub identifier: Option<SubscriptionId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) position: Position,
    pub(super) qos: Qos,
}

/// All of a session in the open, to store it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SessionParts {
    /// The client's filters.
    pub subscriptions: Vec<(Filter, Subscription)>,
    /// Messages that the client has not acknowledged.
    pub sent: Vec<SentMessage>,
    /// Messages of QoS 2 that the client has, but whose identifier it still remembers.
    pub released: Vec<NonZeroU16>,
    /// Messages of QoS 2 that are in Kafka, but which the client may repeat.
    pub received: Vec<NonZeroU16>,
    /// The last identifier that the server has given to a message.
    pub last_packet_id: u16,
}

/// A message that the client has not acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SentMessage {
    /// Its identifier.
    pub packet_id: NonZeroU16,
    /// Where it is in Kafka.
    pub position: Position,
    /// How it was sent.
    pub qos: Qos,
}

impl From<SessionParts> for Session {
    fn from(parts: SessionParts) -> Self {
        let sent =
            |message: SentMessage| (message.packet_id, Sent { position: message.position, qos: message.qos });
        Self {
            subscriptions: parts.subscriptions.into_iter().collect(),
            sent: parts.sent.into_iter().map(sent).collect(),
            interrupted: BTreeMap::new(),
            released: parts.released.into_iter().collect(),
            received: parts.received.into_iter().collect(),
            last_packet_id: parts.last_packet_id,
        }
    }
}

/// Why a message is offered to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// It was published, and a filter of the client matches it.
    Live,
    /// It was retained when the client subscribed to this filter.
    Retained(Filter),
    /// It was given to this client among all that share the filter.
    Shared(Filter),
}

/// How a message goes to a client.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Terms {
    pub(super) qos: Qos,
    pub(super) retain: bool,
    pub(super) identifiers: Vec<SubscriptionId>,
}

impl Session {
    /// The positions of messages that the client has not acknowledged. A new connection must offer them again.
    pub fn unacknowledged(&self) -> impl Iterator<Item = Position> {
        self.sent.values().map(|sent| sent.position)
    }

    /// All of the session, to store it.
    #[must_use]
    pub fn parts(&self) -> SessionParts {
        let sent = |(&packet_id, sent): (&NonZeroU16, &Sent)| SentMessage {
            packet_id,
            position: sent.position,
            qos: sent.qos,
        };
        SessionParts {
            subscriptions: self.subscriptions.iter().map(|(filter, how)| (filter.clone(), *how)).collect(),
            sent: self.sent.iter().map(sent).collect(),
            released: self.released.iter().copied().collect(),
            received: self.received.iter().copied().collect(),
            last_packet_id: self.last_packet_id,
        }
    }

    /// Marks all messages under way as sent on an earlier connection.
    pub(super) fn interrupt(&mut self) {
        self.interrupted.clear();
        // A retained message may be under way twice. It is repeated once.
        self.sent.retain(|&packet_id, sent| self.interrupted.insert(sent.position, packet_id).is_none());
    }

    /// The message at this position is gone, and will not be offered again.
    pub(super) fn forget(&mut self, position: Position) {
        if let Some(packet_id) = self.interrupted.remove(&position) {
            self.sent.remove(&packet_id);
        }
    }

    /// How many messages the client has to answer on this connection.
    pub(super) fn under_way(&self) -> usize {
        self.sent.len() - self.interrupted.len() + self.released.len()
    }

    /// The next identifier that is free. None if all are taken.
    pub(super) fn next_packet_id(&mut self) -> Option<NonZeroU16> {
        for _ in 0..=u16::MAX {
            self.last_packet_id = self.last_packet_id.wrapping_add(1);
            let packet_id = NonZeroU16::new(self.last_packet_id);
            let is_free = |id: &NonZeroU16| !self.sent.contains_key(id) && !self.released.contains(id);
            if let Some(packet_id) = packet_id.filter(is_free) {
                return Some(packet_id);
            }
        }
        None
    }

    /// How the client gets a message. None if it has no subscription for it any more. Several filters that match make one
    /// message, with the highest QoS.
    pub(super) fn terms(&self, message: &Message, source: &Source, client_id: &str) -> Option<Terms> {
        let is_own = message.publisher.as_deref() == Some(client_id);
        let is_meant = |filter: &Filter| match source {
            Source::Live => filter.share().is_none() && filter.matches(&message.topic),
            Source::Retained(wanted) | Source::Shared(wanted) => filter == wanted,
        };
        let subscriptions = self.subscriptions.iter().filter(|(filter, _)| is_meant(filter));
        let matching: Vec<&Subscription> = subscriptions
            .map(|(_, subscription)| subscription)
            .filter(|s| !(is_own && s.options.no_local))
            .collect();
        let qos = matching.iter().map(|subscription| subscription.options.qos).max()?;
        let keeps_flag = matching.iter().any(|subscription| subscription.options.retain_as_published);
        Some(Terms {
            qos: qos.min(message.qos),
            retain: matches!(source, Source::Retained(_)) || message.retain && keeps_flag,
            identifiers: matching.iter().filter_map(|subscription| subscription.identifier).collect(),
        })
    }
}
