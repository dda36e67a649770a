//! Listeners for rebalances.

use std::future::{Future, ready};
use std::pin::Pin;

use super::{Consumer, TopicPartition};

/// The work of a listener, which a rebalance waits for.
pub type Listening<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// Called within [`Consumer::poll`] when the assignment changes. It may use the consumer, for example to seek, pause or commit.
///
/// If the poll is dropped before the listener is done, the next poll calls it again from the start. Polls must therefore not be
/// dropped too early, or the rebalance makes no progress.
pub trait RebalanceListener: Send {
    /// These partitions were added to the assignment.
    fn assigned<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        let _ = (consumer, partitions);
        Box::pin(ready(()))
    }

    /// These partitions are about to be revoked. This is the last chance to commit their offsets.
    fn revoked<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        let _ = (consumer, partitions);
        Box::pin(ready(()))
    }

    /// These partitions were lost and may belong to another member already, so commits fail.
    fn lost<'a>(&'a mut self, consumer: &'a mut Consumer, partitions: &'a [TopicPartition]) -> Listening<'a> {
        self.revoked(consumer, partitions)
    }
}

/// The change that a listener is called for.
#[derive(Clone, Copy, Debug)]
pub(super) enum RebalanceEvent {
    Assigned,
    Revoked,
    Lost,
}

impl Consumer {
    /// Gives up all partitions of the group, because this consumer leaves it.
    pub(super) async fn give_up_all(&mut self) {
        let Some(group) = &self.group else { return };
        let is_lost = group
            .membership
            .look(|membership| membership.generation().is_none() || membership.is_rebalancing());
        let gone: Vec<TopicPartition> = self.subscription.assigned().cloned().collect();
        self.give_up(if is_lost { RebalanceEvent::Lost } else { RebalanceEvent::Revoked }, &gone).await;
    }

    /// Calls the listener for these partitions and then gives them up.
    pub(super) async fn give_up(&mut self, event: RebalanceEvent, gone: &[TopicPartition]) {
        if !gone.is_empty() {
            self.notify_listener(event, gone).await;
            self.subscription.give_up(gone);
        }
    }

    /// Calls the listener, which may use the consumer meanwhile.
    pub(super) async fn notify_listener(&mut self, event: RebalanceEvent, partitions: &[TopicPartition]) {
        if let (RebalanceEvent::Assigned, Some(group)) = (event, &mut self.group) {
            let generation = group.membership.look(|membership| membership.generation());
            if !generation.is_none() {
                group.assigned_in = Some(generation);
            }
        }

        let names: Vec<_> = partitions.iter().map(ToString::to_string).collect();
        tracing::info!(?event, partitions = names.join(","), "partitions of the group");
        let Some(listener) = self.listener.clone() else { return };
        // The listener is not called for its own changes.
        let Ok(mut listener) = listener.try_lock() else { return };
        match event {
            RebalanceEvent::Assigned => listener.assigned(self, partitions).await,
            RebalanceEvent::Revoked => listener.revoked(self, partitions).await,
            RebalanceEvent::Lost => listener.lost(self, partitions).await,
        }
    }
}
