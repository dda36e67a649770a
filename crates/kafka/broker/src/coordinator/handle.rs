//! Requests and events from the rest of the node to a coordinator.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_coordinator::{Now, Token};
use ottla_group::DeletedTopic;
use ottla_log::producer_state::VerificationGuard;
use ottla_record::LeaderEpoch;
use ottla_wire::ErrorCode;
use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::core::{Core, MetadataChange};

/// Passes a request or an event to the core.
pub(super) type Handler<C> = Box<dyn FnOnce(&mut C, Now, Token) -> <C as Core>::Outcome + Send>;

pub(super) type ResponseSender<C> = oneshot::Sender<Result<<C as Core>::Response, ErrorCode>>;

/// A request, or an event without a response: the result of an action or a change of the metadata.
pub(super) struct Call<C: Core> {
    pub(super) handler: Handler<C>,
    pub(super) write_mode: WriteMode,
    /// None for an event.
    pub(super) response: Option<ResponseSender<C>>,
}

/// How the records of a request are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteMode {
    /// Appended immediately, after all earlier records.
    Immediate,
    /// Appended immediately, with the guard that the partition requires for the first batch of a transaction.
    Verified(VerificationGuard),
    /// Gathered into one batch with those of other requests. The core must decide the same whether earlier gathered records are
    /// appended or not.
    Gathered,
}

/// Signals a coordinator to stop, because its partition has another leader or leader epoch. It bypasses the inbox.
#[derive(Default)]
pub(super) struct Resignation {
    is_signalled: AtomicBool,
    signalled: Notify,
}

impl Resignation {
    fn signal(&self) {
        self.is_signalled.store(true, Ordering::Release);
        self.signalled.notify_one();
    }

    pub(super) fn is_signalled(&self) -> bool {
        self.is_signalled.load(Ordering::Acquire)
    }

    /// Waits for the signal. Only one task may wait.
    pub(super) async fn signalled(&self) {
        while !self.is_signalled() {
            self.signalled.notified().await;
        }
    }
}

/// Sends requests and events to one coordinator.
pub(super) struct ShardHandle<C: Core> {
    /// Unbounded: it holds only requests whose clients wait for the response, and few events.
    pub(super) inbox: mpsc::UnboundedSender<Call<C>>,
    pub(super) resignation: Arc<Resignation>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) loaded: watch::Receiver<bool>,
}

impl<C: Core> Clone for ShardHandle<C> {
    fn clone(&self) -> Self {
        Self {
            inbox: self.inbox.clone(),
            resignation: Arc::clone(&self.resignation),
            leader_epoch: self.leader_epoch,
            loaded: self.loaded.clone(),
        }
    }
}

impl<C: Core> ShardHandle<C> {
    /// Waits until the partition is loaded or the coordinator has ended.
    pub(super) async fn loaded(mut self) {
        // An error means that the coordinator has ended.
        let _ = self.loaded.wait_for(|loaded| *loaded).await;
    }

    /// The leader epoch that this coordinator serves.
    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Sends a request and waits for the response.
    pub(super) async fn call(
        &self,
        handler: Handler<C>,
        write_mode: WriteMode,
    ) -> Result<C::Response, ErrorCode> {
        let (sender, response) = oneshot::channel();
        let call = Call { handler, write_mode, response: Some(sender) };
        self.inbox.send(call).map_err(|_| ErrorCode::NotCoordinator)?;
        response.await.unwrap_or(Err(ErrorCode::NotCoordinator))
    }

    /// Signals it to stop, because its partition has another leader or leader epoch.
    pub(super) fn resign(&self) {
        self.resignation.signal();
    }

    /// Reports deleted topics, after earlier requests, which may be about them.
    pub(super) fn topics_deleted(&self, topics: &[DeletedTopic]) {
        let topics = topics.to_vec();
        send_event(&self.inbox, move |core, _| core.handle_topics_deleted(&topics));
    }

    /// Reports a change of the metadata.
    pub(super) fn set_metadata(&self, change: MetadataChange) {
        send_event(&self.inbox, move |core, _| core.handle_metadata(&change));
    }

    /// Reports a new level of the feature `transaction.version`.
    pub(super) fn set_transaction_version(&self, level: i16) {
        send_event(&self.inbox, move |core, _| core.handle_transaction_version(level));
    }
}

/// Sends the results of actions to a coordinator, without keeping it alive.
pub(crate) struct WeakShard<C: Core>(pub(super) mpsc::WeakUnboundedSender<Call<C>>);

impl<C: Core> Clone for WeakShard<C> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<C: Core> WeakShard<C> {
    /// Sends the result of an action, unless the coordinator has ended.
    pub(crate) fn send(&self, handler: impl FnOnce(&mut C, Now) -> C::Outcome + Send + 'static) {
        if let Some(inbox) = self.0.upgrade() {
            send_event(&inbox, handler);
        }
    }
}

fn send_event<C: Core>(
    inbox: &mpsc::UnboundedSender<Call<C>>,
    handler: impl FnOnce(&mut C, Now) -> C::Outcome + Send + 'static,
) {
    let handler: Handler<C> = Box::new(|core, now, _| handler(core, now));
    // If the coordinator has ended, the next one starts from the current state.
    let _ = inbox.send(Call { handler, write_mode: WriteMode::Immediate, response: None });
}
