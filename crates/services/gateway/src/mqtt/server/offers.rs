//! The messages for a client, from all of their sources, in the order in which it gets them.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use ottla_mqtt::connection::{Position, Source};
use tokio::sync::mpsc;

use super::broker::Broker;
use super::catch_up::{self, Batch, Behind};
use super::hub::Hub;
use super::inbox::{Entry, Inbox, LogMessage};
use crate::shared::fanout::Positions;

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
    batches: mpsc::Receiver<Batch>,
    batch: Batch,
    /// Where the client stands before the messages of the batch.
    positions: Positions,
}

impl Offers {
    pub(super) fn new(broker: &Arc<Broker>) -> Self {
        let (shared_sender, shared) = mpsc::channel(SHARED_MAX);
        Self {
            subscriber: broker.next_subscriber(),
            broker: Arc::clone(broker),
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
                    catching_up.positions.advance(message.partition, message.position.offset + 1);
                    return Next::Offer(Offer { message, source: Source::Live });
                }
                catching_up.positions = catching_up.batch.next.clone();
                if !catching_up.batch.is_last {
                    return Next::Nothing;
                }
                self.catching_up = None;
            }
            if let Some(behind) = self.behind.pop_front() {
                let (hub, positions) = (Arc::clone(&behind.hub), behind.from.clone());
                let batch = Batch { next: positions.clone(), ..Batch::default() };
                let batches = catch_up::start(&self.broker, self.subscriber, behind);
                self.catching_up = Some(CatchingUp { hub, batches, batch, positions });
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
                Some(catching_up) => catching_up.batches.recv().await,
                None => pending().await,
            }
        };
        tokio::select! {
            batch = batch => {
                if let Some(catching_up) = &mut self.catching_up {
                    let (hub, batch) = (&catching_up.hub, batch);
                    if let Some(batch) = batch {
                        let position =
                            |(partition, offset): &(i32, i64)| self.broker.position(&hub.topic, *partition, *offset);
                        self.gone.extend(batch.gone.iter().map(position));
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

    /// The next offsets of a topic that the client has not been offered.
    pub(super) fn position_of(&self, hub: &Hub) -> Positions {
        let mut positions = hub.position_of(self.subscriber, &self.inbox);
        let mut retreat = |from: &Positions| {
            from.iter().for_each(|(partition, offset)| positions.retreat(partition, offset));
        };
        if let Some(catching_up) =
            self.catching_up.as_ref().filter(|catching_up| catching_up.hub.topic == hub.topic)
        {
            retreat(&catching_up.positions);
        }
        self.behind
            .iter()
            .filter(|behind| behind.hub.topic == hub.topic)
            .for_each(|behind| retreat(&behind.from));
        if let Some(held) = self.held.as_ref().filter(|held| held.message.topic == hub.topic) {
            positions.retreat(held.message.partition, held.message.position.offset);
        }
        positions
    }
}
