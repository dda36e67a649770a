//! Requests for transactions whose partitions and coordinators are on different brokers: markers for the leaders of the
//! partitions, and new partitions for the coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;

use ottla_wire::api::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResult, AddPartitionsToTxnTransaction,
};
use ottla_wire::api::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerResult, WriteTxnMarkersRequest,
};
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{AskError, MARKERS_CHANNEL, Peer, Peers, TRANSACTIONS_CHANNEL};

/// The queue of requests to one broker. While one request is in flight, others collect here, and the next request
/// combines them. Responses are found by their keys, so a request has each key once.
struct BrokerQueue<Q, A> {
    waiting: Mutex<Vec<(Q, oneshot::Sender<A>)>>,
    /// Locked while a request is in flight.
    turn: tokio::sync::Mutex<()>,
}

impl<Q, A> Default for BrokerQueue<Q, A> {
    fn default() -> Self {
        Self { waiting: Mutex::default(), turn: Default::default() }
    }
}

/// The responses to the combined requests, in their order.
type Answers<A> = Pin<Box<dyn Future<Output = Vec<Option<A>>> + Send>>;

/// A request that can be combined with others.
trait Combinable {
    type Key: Ord;

    /// What its response is found by.
    fn key(&self) -> Self::Key;
}

impl Combinable for WritableTxnMarker {
    type Key = i64;

    fn key(&self) -> i64 {
        self.producer_id
    }
}

impl Combinable for AddPartitionsToTxnTransaction {
    type Key = KafkaString;

    fn key(&self) -> KafkaString {
        self.transactional_id.clone()
    }
}

impl<Q: Combinable, A> BrokerQueue<Q, A> {
    /// Sends a request, alone or combined with others. `None` if there is no response.
    async fn ask(&self, question: Q, send: impl Fn(Vec<Q>) -> Answers<A>) -> Option<A> {
        let (sender, mut answer) = oneshot::channel();
        self.waiting.lock().push((question, sender));
        let _turn = self.turn.lock().await;
        loop {
            match answer.try_recv() {
                Ok(answer) => return Some(answer),
                Err(oneshot::error::TryRecvError::Closed) => return None,
                Err(oneshot::error::TryRecvError::Empty) => {}
            }
            let (questions, senders) = self.take_first_of_each_key();
            for (sender, answer) in senders.into_iter().zip(send(questions).await) {
                if let Some(answer) = answer {
                    let _ = sender.send(answer);
                }
            }
        }
    }

    fn take_first_of_each_key(&self) -> (Vec<Q>, Vec<oneshot::Sender<A>>) {
        let mut keys = BTreeSet::new();
        self.waiting.lock().extract_if(.., |(question, _)| keys.insert(question.key())).unzip()
    }
}

type ByBroker<Q, A> = Mutex<BTreeMap<i32, Arc<BrokerQueue<Q, A>>>>;

/// The requests of transactions to other brokers.
pub struct RemoteBrokers {
    peers: Arc<dyn Peers>,
    markers: ByBroker<WritableTxnMarker, WritableTxnMarkerResult>,
    transactions: ByBroker<AddPartitionsToTxnTransaction, AddPartitionsToTxnResult>,
}

impl RemoteBrokers {
    pub fn new(peers: Arc<dyn Peers>) -> Self {
        Self { peers, markers: Mutex::default(), transactions: Mutex::default() }
    }

    /// Sends a marker to the broker that leads its partitions. `None` if there is no response.
    pub(crate) async fn write(
        &self,
        broker: i32,
        marker: WritableTxnMarker,
    ) -> Option<BTreeMap<(KafkaString, i32), ErrorCode>> {
        let queue = Arc::clone(self.markers.lock().entry(broker).or_default());
        let answer = queue
            .ask(marker, |markers| Box::pin(write_all(Arc::clone(&self.peers), broker, markers)))
            .await?;
        let errors = answer.topics.into_iter().flat_map(|topic| {
            let name = topic.name;
            topic.partitions.into_iter().map(move |partition| {
                ((name.clone(), partition.partition_index), ErrorCode::from(partition.error_code))
            })
        });
        Some(errors.collect())
    }

    pub(crate) async fn add(
        &self,
        broker: i32,
        transaction: AddPartitionsToTxnTransaction,
    ) -> Option<AddPartitionsToTxnResult> {
        let queue = Arc::clone(self.transactions.lock().entry(broker).or_default());
        queue
            .ask(transaction, |transactions| Box::pin(add_all(Arc::clone(&self.peers), broker, transactions)))
            .await
    }
}

async fn write_all(
    peers: Arc<dyn Peers>,
    broker: i32,
    markers: Vec<WritableTxnMarker>,
) -> Vec<Option<WritableTxnMarkerResult>> {
    let producers: Vec<i64> = markers.iter().map(|marker| marker.producer_id).collect();
    let request = WriteTxnMarkersRequest { markers, ..WriteTxnMarkersRequest::default() };
    let answer = peers.ask(Peer::Broker(broker), MARKERS_CHANNEL, RequestBody::from(request)).await;
    let mut results = match answer {
        Ok(ResponseBody::WriteTxnMarkers(response)) => response.markers,
        _ => Vec::new(),
    };
    let mut result_of = |producer| {
        let found = results.iter().position(|result| result.producer_id == producer);
        found.map(|index| results.swap_remove(index))
    };
    producers.into_iter().map(&mut result_of).collect()
}

async fn add_all(
    peers: Arc<dyn Peers>,
    broker: i32,
    transactions: Vec<AddPartitionsToTxnTransaction>,
) -> Vec<Option<AddPartitionsToTxnResult>> {
    let ids: Vec<KafkaString> =
        transactions.iter().map(|transaction| transaction.transactional_id.clone()).collect();
    let is_check = transactions.iter().all(|transaction| transaction.verify_only);
    let request = AddPartitionsToTxnRequest { transactions, ..AddPartitionsToTxnRequest::default() };
    let answer = peers.ask(Peer::Broker(broker), TRANSACTIONS_CHANNEL, RequestBody::from(request)).await;
    let mut results = match answer {
        Ok(ResponseBody::AddPartitionsToTxn(response)) => response.results_by_transaction,
        // Coordinators before KIP-890 cannot verify transactions. Then all are accepted, as in Apache Kafka.
        Err(AskError::Unsupported(_)) if is_check => ids.iter().map(unchecked).collect(),
        _ => Vec::new(),
    };
    let mut result_of = |id| {
        let found = results.iter().position(|result| result.transactional_id == id);
        found.map(|index| results.swap_remove(index))
    };
    ids.into_iter().map(&mut result_of).collect()
}

/// A response that accepts all partitions.
fn unchecked(transactional_id: &KafkaString) -> AddPartitionsToTxnResult {
    let transactional_id = transactional_id.clone();
    AddPartitionsToTxnResult { transactional_id, ..AddPartitionsToTxnResult::default() }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use ottla_txn::partitions_result;
    use ottla_wire::api::add_partitions_to_txn::{AddPartitionsToTxnResponse, AddPartitionsToTxnTopic};

    use super::super::{Asked, Line};
    use super::*;

    /// Responds after a moment, with the results in another order, as Apache Kafka may.
    struct Coordinator;

    impl Peers for Coordinator {
        fn ask(&self, _: Peer, _: u32, request: RequestBody) -> Asked {
            let RequestBody::AddPartitionsToTxn(request) = request else { panic!("{request:?}") };
            let results =
                request.transactions.iter().rev().map(|one| partitions_result(one, |_, _| ErrorCode::None));
            let response = AddPartitionsToTxnResponse {
                results_by_transaction: results.collect(),
                ..AddPartitionsToTxnResponse::default()
            };
            Box::pin(async move {
                tokio::task::yield_now().await;
                Ok(ResponseBody::AddPartitionsToTxn(response))
            })
        }

        fn line(self: Arc<Self>, _: i32) -> Box<dyn Line> {
            unreachable!("transactions need no line")
        }
    }

    #[tokio::test]
    async fn questions_of_one_transaction_get_their_own_results() {
        let remote = RemoteBrokers::new(Arc::new(Coordinator));
        let questions = (0..).zip(["a", "a", "b", "a", "a"]).map(|(partition, id)| {
            let topic = AddPartitionsToTxnTopic { partitions: vec![partition], ..Default::default() };
            let transactional_id = KafkaString::from_static(id);
            remote.add(
                2,
                AddPartitionsToTxnTransaction { transactional_id, topics: vec![topic], ..Default::default() },
            )
        });
        let partition = |result: Option<AddPartitionsToTxnResult>| {
            result.unwrap().topic_results[0].results_by_partition[0].partition_index
        };
        let answered: Vec<i32> = join_all(questions).await.into_iter().map(partition).collect();
        assert_eq!(answered, [0, 1, 2, 3, 4]);
    }
}
