//! The messages for a client, from all of their sources, in the order in which it gets them.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use ottla_mqtt::connection::{Position, Source};
use tokio::sync::mpsc;

use super::broker::Broker;
use super::catch_up::{self, Batch, Batches, Behind};
use super::hub::Hub;
use super::inbox::{Entry, Inbox, LogMessage};
use crate::shared::fanout::TopicPosition;

/// Messages of shared subscriptions that wait for the client.
const SHARED_MAX: usize = 16;

/// A message for the client.
pub(super) struct Offer {
    pub(super) message: Arc<LogMessage>,
    pub(super) source: Source,
}

/// What comes next for a client.
pub(super) enum Next {
    Offer(Offer),
    /// An unacknowledged message is no longer in Kafka.
    Gone(Position),
    Nothing,
}

pub(super) struct Offers {
    broker: Arc<Broker>,
    pub(super) subscriber: u64,
    /// For the log. Empty until the client logs in.
    pub(super) client_id: Arc<str>,
    pub(super) inbox: Arc<Inbox>,
    /// An offer that the client could not take.
    held: Option<Offer>,
    retained: VecDeque<Offer>,
    gone: Vec<Position>,
    /// Topics that the client must read by itself, one after the other.
    behind: VecDeque<Behind>,
    catching_up: Option<CatchingUp>,
    pub(super) shared_sender: mpsc::Sender<Offer>,
    shared: mpsc::Receiver<Offer>,
    arrived: Option<Offer>,
}

struct CatchingUp {
    hub: Arc<Hub>,
    batches: Batches,
    batch: Batch,
    /// Where the client stands before the messages of the batch.
    position: TopicPosition,
}

impl Offers {
    pub(super) fn new(broker: &Arc<Broker>) -> Self {
        let (shared_sender, shared) = mpsc::channel(SHARED_MAX);
        Self {
            subscriber: broker.next_subscriber(),
            broker: Arc::clone(broker),
            client_id: Arc::default(),
            inbox: Arc::default(),
            held: None,
            retained: VecDeque::new(),
            gone: Vec::new(),
            behind: VecDeque::new(),
            catching_up: None,
            shared_sender,
            shared,
            arrived: None,
        }
    }

    /// Adds retained messages, which come before all others.
    pub(super) fn add_retained(&mut self, messages: Vec<Arc<LogMessage>>, source: &Source) {
        self.retained.extend(messages.into_iter().map(|message| Offer { message, source: source.clone() }));
    }

    /// Has a topic read from an earlier position.
    pub(super) fn add_behind(&mut self, behind: Behind) {
        self.behind.push_back(behind);
    }

    /// Keeps an offer until the client can take it.
    pub(super) fn hold(&mut self, offer: Offer) {
        self.held = Some(offer);
    }

    /// Whether earlier messages are being read for the client.
    pub(super) const fn is_catching_up(&self) -> bool {
        self.catching_up.is_some()
    }

    /// Whether the client could not take the last offer.
    pub(super) fn is_held(&self) -> bool {
        self.held.is_some()
    }

    pub(super) fn next(&mut self) -> Next {
        if let Some(offer) = self.held.take().or_else(|| self.retained.pop_front()) {
            return Next::Offer(offer);
        }
        if let Some(position) = self.gone.pop() {
            return Next::Gone(position);
        }
        loop {
            if let Some(catching_up) = &mut self.catching_up {
                if let Some(message) = catching_up.batch.messages.pop_front() {
                    catching_up.position.offsets.advance(message.partition, message.position.offset + 1);
                    return Next::Offer(Offer { message, source: Source::Live });
                }
                catching_up.position = catching_up.batch.next.clone();
                if !catching_up.batch.is_last {
                    return Next::Nothing;
                }
                self.catching_up = None;
            }
            if let Some(behind) = self.behind.pop_front() {
                let (hub, position) = (Arc::clone(&behind.hub), behind.from.clone());
                let batch = Batch { next: position.clone(), ..Batch::default() };
                let batches = catch_up::start(&self.broker, (self.subscriber, &self.client_id), behind);
                self.catching_up = Some(CatchingUp { hub, batches, batch, position });
                return Next::Nothing;
            }
            match self.inbox.pop() {
                Some(Entry::Message(message)) => {
                    return Next::Offer(Offer { message, source: Source::Live });
                }
                Some(Entry::Behind(hub, from)) => {
                    self.behind.push_back(Behind {
                        hub,
                        from,
                        repeats: Default::default(),
                        returned_at: None,
                    });
                }
                None => break,
            }
        }
        match self.arrived.take().or_else(|| self.shared.try_recv().ok()) {
            Some(offer) => Next::Offer(offer),
            None => Next::Nothing,
        }
    }

    /// Waits until [`Self::next`] may have something new.
    pub(super) async fn changed(&mut self) {
        let is_behind = self.catching_up.is_some();
        let batch = async {
            match &mut self.catching_up {
                // Without a further batch the reader has ended, which it does only after the last one.
                Some(catching_up) => catching_up.batches.next().await,
                None => pending().await,
            }
        };
        tokio::select! {
            batch = batch => {
                if let Some(catching_up) = &mut self.catching_up {
                    if let Some(batch) = batch {
                        self.gone.extend(&batch.gone);
                        if batch.messages.is_empty() {
                            catching_up.position.clone_from(&batch.next);
                        }
                        catching_up.position.epochs.clone_from(&batch.next.epochs);
                        catching_up.batch = batch;
                    } else {
                        self.catching_up = None;
                    }
                }
            }
            () = self.inbox.changed(), if !is_behind => {}
            offer = self.shared.recv(), if self.arrived.is_none() => self.arrived = offer,
        }
    }

    /// The position before the first record of a topic that the client has not been offered.
    pub(super) fn position_of(&self, hub: &Hub) -> TopicPosition {
        let held = self.held.as_ref().filter(|held| matches!(held.source, Source::Live));
        let held = held.map(|held| &*held.message).filter(|held| held.topic == hub.topic);
        let reading = self.catching_up.iter().map(|catching_up| (&catching_up.hub, &catching_up.position));
        let mut own = reading.chain(self.behind.iter().map(|behind| (&behind.hub, &behind.from)));
        let Some((_, position)) = own.find(|(of, _)| of.topic == hub.topic) else {
            return hub.position_of(self.subscriber, &self.inbox, held);
        };
        let mut position = position.clone();
        if let Some(held) = held {
            position.offsets.retreat(held.partition, held.position.offset);
        }
        position
    }
}
