//! The fetcher of a consumer that reads through the shared layer. It chooses the brokers and handles their errors as any other.

use tokio::time::Instant;

use super::super::session::Wanted;
use super::super::shared::{Outcome, SharedReader};
use super::{ClusterNews, Fetcher, Source};
use crate::consumer::subscription::SubscriptionState;
use crate::consumer::{ConsumerError, ConsumerRecords, TopicPartition};
use crate::metadata::Cluster;

impl Fetcher {
    pub(in super::super) fn share(&mut self, reader: SharedReader) {
        self.shared = Some(Box::new(reader));
    }

    pub(crate) const fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Waits until the layer may have more for this consumer.
    pub(crate) async fn shared_changed(&mut self) {
        match &mut self.shared {
            Some(shared) => shared.changed().await,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn is_fetching_backlog(&self) -> bool {
        self.shared.as_ref().is_some_and(|shared| shared.is_fetching())
    }

    pub(crate) fn is_waiting_for_memory(&self) -> bool {
        self.shared.as_ref().is_some_and(|shared| shared.is_waiting_for_memory())
    }

    pub(crate) fn stop_waiting(&mut self) {
        self.shared.iter_mut().for_each(|shared| shared.stop_waiting());
    }

    /// Handles the fetches that have ended. An error for the user is returned only after everything else is done.
    pub(crate) fn handle_shared(
        &mut self,
        now: Instant,
        retry_at: Instant,
        subscription: &mut SubscriptionState,
        news: &mut ClusterNews,
    ) -> Result<(), ConsumerError> {
        let outcomes = self.shared.as_mut().map(|shared| shared.take_outcomes(now)).unwrap_or_default();
        let mut result = Ok(());
        for Outcome { node, has_failed, refused, corrupt, brokers, .. } in outcomes {
            news.brokers.extend(brokers);
            if has_failed {
                subscription.forget_preferred_replica(node);
                self.retry_at.insert(node, retry_at);
                news.is_stale = true;
            }

            // An error ahead of the position occurs again once the cached records are read.
            for (partition, wanted, data) in refused {
                if is_at(subscription, &partition, wanted) {
                    self.forget(&partition);
                    let source = Source { node, wanted, now, retry_at };
                    let handled = self.handle_partition(source, partition, data, subscription, news);
                    result = result.and(handled);
                }
            }
            for (partition, wanted, error) in corrupt {
                if is_at(subscription, &partition, wanted) {
                    subscription.retry_later(&[partition], retry_at);
                    result = result.and(Err(error));
                }
            }
        }
        result
    }

    /// Returns up to `max` records from the layer, and asks it for the next ones.
    pub(crate) fn collect_shared(
        &mut self,
        max: usize,
        now: Instant,
        subscription: &mut SubscriptionState,
        cluster: &Cluster,
        news: &mut ClusterNews,
    ) -> Result<ConsumerRecords, ConsumerError> {
        let wanted = self.wanted_by_node(now, subscription, cluster, news);
        let Some(shared) = &mut self.shared else { return Ok(ConsumerRecords::default()) };
        let records = shared.collect(max, &wanted, subscription, now)?;
        self.has_met_gap |= std::mem::take(&mut shared.has_met_gap);

        self.retry_at.retain(|_, at| *at > now);
        for (node, partitions) in wanted.iter().filter(|(node, _)| !self.retry_at.contains_key(node)) {
            shared.request((*node, &cluster.brokers[node].address), partitions, subscription, now);
        }
        Ok(records)
    }
}

fn is_at(subscription: &SubscriptionState, partition: &TopicPartition, wanted: Wanted) -> bool {
    let position = subscription.state(partition).and_then(|state| state.position());
    position.is_some_and(|position| position.offset.0 == wanted.offset)
}
