//! Which replicas are done with which orders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Admin, CallOptions, Target};
use ottla_forget::messages::{ErasureRequest, ErasureResponse, Notes, ReplicaReport};
use ottla_forget::{Order, PartitionId};
use ottla_wire::api::metadata::{MetadataRequest, MetadataResponseTopic};
use ottla_wire::{ErrorCode, Uuid};

use crate::ForgetError;
use crate::orders::ask;

/// How long a broker may take to answer. One that has just died is still in the metadata.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// How far a broker has come with a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// No file has the records.
    Done,
    /// It goes on by itself.
    Waiting(String),
    /// It needs an operator.
    Failed(String),
}

/// The partitions, and what all live brokers answer.
#[derive(Debug)]
pub struct Survey {
    topics: BTreeMap<Uuid, MetadataResponseTopic>,
    answers: BTreeMap<i32, Result<ErasureResponse, String>>,
    notes: Notes,
}

/// An order with its replicas.
#[derive(Debug)]
pub struct Overview {
    /// The order.
    pub order: Order,
    /// The name of each partition, a broker, and its state.
    pub replicas: Vec<(String, i32, State)>,
    /// The names of its topics.
    pub topics: BTreeSet<String>,
    /// Topics that were deleted since.
    pub deleted: BTreeSet<Uuid>,
    /// What its command has not reached or checked.
    pub notes: Vec<String>,
}

impl Survey {
    /// Asks for one order, or for all.
    ///
    /// # Errors
    ///
    /// No broker answers.
    pub async fn take(admin: &Admin, id: Option<Uuid>) -> Result<Self, ForgetError> {
        let client = admin.client();
        let request =
            MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let metadata =
            client.call(&Target::Any, CallOptions::default(), |_| request.clone(), |_| ErrorCode::None).await;
        let metadata = metadata.map_err(|error| ForgetError(format!("cannot list the topics: {error}")))?;
        // The client must learn of brokers that have returned.
        client.metadata().request_update();
        let (request, mut notes, mut answers) =
            (ErasureRequest::status(id), Notes::default(), BTreeMap::new());
        let targets: Vec<_> = metadata.brokers.iter().map(|broker| Target::Broker(broker.node_id)).collect();
        let asked: Vec<_> =
            targets.iter().map(|target| ask(admin, target, &request, "", STATUS_TIMEOUT)).collect();
        let answered = join_all(asked).await;
        for (broker, answer) in metadata.brokers.iter().zip(answered) {
            let answer = answer.map(|(response, of_broker)| {
                notes.orders.extend(of_broker.orders);
                response
            });
            answers.insert(broker.node_id, answer.map_err(|error| error.0));
        }
        if answers.values().all(Result::is_err) {
            let cause = answers.into_values().find_map(Result::err);
            return Err(ForgetError(cause.unwrap_or_else(|| "the cluster has no live broker".to_owned())));
        }
        let topics = metadata.topics.into_iter().map(|topic| (topic.topic_id, topic)).collect();
        Ok(Self { topics, answers, notes })
    }

    /// Why the disks of a live broker may still have records of an order. Remote tiers and brokers that are down do not count.
    pub fn obstacle(&self, id: Uuid) -> Option<String> {
        self.answers.iter().find_map(|(broker, answer)| {
            let cause = match answer {
                Err(error) => error.as_str(),
                Ok(answer) if !answer.orders.iter().any(|order| order.id == id) => {
                    "it has not received the erasure request yet"
                }
                Ok(answer) => {
                    let mut reports = answer.replicas.iter();
                    reports
                        .find(|report| report.order_id == id && !report.local.is_done)?
                        .local
                        .cause
                        .as_str()
                }
            };
            Some(format!("broker {broker}: {cause}"))
        })
    }

    /// All orders that some broker knows, oldest first.
    pub fn overviews(&self) -> Vec<Overview> {
        let answers =
            || self.answers.iter().filter_map(|(broker, answer)| Some((*broker, answer.as_ref().ok()?)));
        let orders: BTreeMap<_, _> = answers()
            .flat_map(|(_, answer)| &answer.orders)
            .map(|order| ((order.time_ms, order.id), order))
            .collect();
        let mut reports = BTreeMap::<_, BTreeMap<i32, &ReplicaReport>>::new();
        for (broker, answer) in answers() {
            for report in &answer.replicas {
                let id = PartitionId { topic_id: report.topic_id, partition: report.partition };
                reports.entry((report.order_id, id)).or_default().insert(broker, report);
            }
        }
        let overview = |order: Order| {
            let (mut replicas, mut topics, mut deleted) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
            for id in order.partitions.keys() {
                let reports = reports.get(&(order.id, *id));
                let topic = self.topics.get(&id.topic_id);
                if topic.is_none() && reports.is_none() {
                    deleted.insert(id.topic_id);
                    continue;
                }
                let name = topic.and_then(|topic| topic.name.as_ref());
                let name = name.map_or_else(|| id.topic_id.to_string(), ToString::to_string);
                let mut partitions = topic.iter().flat_map(|topic| &topic.partitions);
                let assigned = partitions.find(|partition| partition.partition_index == id.partition);
                let mut brokers =
                    BTreeSet::from_iter(assigned.iter().flat_map(|partition| &partition.replica_nodes));
                // A former replica may have left files behind.
                brokers.extend(reports.iter().flat_map(|reports| reports.keys()));
                brokers.extend(
                    self.answers.iter().filter(|(_, answer)| answer.is_err()).map(|(broker, _)| broker),
                );
                for broker in brokers {
                    let mut state =
                        self.state(*broker, reports.and_then(|reports| reports.get(broker)).copied());
                    if assigned.is_none() && state == State::Done {
                        state = State::Waiting("the other replicas are not known yet".to_owned());
                    }
                    replicas.push((format!("{name}-{}", id.partition), *broker, state));
                }
                topics.insert(name);
            }
            replicas.sort_by(|one, other| (&one.0, one.1).cmp(&(&other.0, other.1)));
            let notes = self.notes.of(order.id).lines().map(str::to_owned).collect();
            Overview { order, replicas, topics, deleted, notes }
        };
        orders.into_values().map(Order::from).map(overview).collect()
    }

    fn state(&self, broker: i32, report: Option<&ReplicaReport>) -> State {
        let Some(report) = report else {
            return State::Waiting(match self.answers.get(&broker) {
                None => "the broker is down, and erases the records when it returns".to_owned(),
                Some(Err(error)) => error.clone(),
                Some(Ok(_)) => {
                    "the broker's metadata does not include the erasure request or the replica yet".to_owned()
                }
            });
        };
        let parts = [("", &report.local), ("tiered storage: ", &report.remote)];
        let open = parts.iter().filter(|(_, part)| !part.is_done);
        let causes = open.map(|(name, part)| format!("{name}{}", part.cause)).collect::<Vec<_>>().join("; ");
        match report.is_done() {
            true => State::Done,
            false if report.local.has_failed || report.remote.has_failed => State::Failed(causes),
            false => State::Waiting(causes),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_forget::messages::{OrderData, PartitionData, Progress, RunData};
    use ottla_wire::api::metadata::MetadataResponsePartition;

    use super::*;

    #[test]
    fn only_a_report_of_both_parts_makes_a_replica_done() {
        let (order_id, topic_id) = (Uuid::from_halves(1, 1), Uuid::from_halves(2, 2));
        let partitions = vec![PartitionData { topic_id, partition: 0, runs: vec![RunData::default()] }];
        let orders = vec![OrderData { id: order_id, partitions, ..OrderData::default() }];
        let answer = |local, remote| {
            let replicas = vec![ReplicaReport { order_id, topic_id, partition: 0, local, remote }];
            Ok(ErasureResponse { orders: orders.clone(), replicas, ..ErasureResponse::default() })
        };
        let partitions =
            vec![MetadataResponsePartition { replica_nodes: vec![1, 2, 3, 4, 5], ..Default::default() }];
        let topic =
            MetadataResponseTopic { name: Some("orders".into()), topic_id, partitions, ..Default::default() };
        let answers = [
            (1, answer(Progress::done(), Progress::done())),
            (2, answer(Progress::done(), Progress::waiting("copying"))),
            (3, Err("does not know".to_owned())),
            (4, Ok(ErasureResponse::default())),
            (6, answer(Progress::failed("stray"), Progress::done())),
        ];
        let overviews =
            Survey { topics: [(topic_id, topic)].into(), answers: answers.into(), notes: Notes::default() }
                .overviews();
        let states: Vec<_> =
            overviews[0].replicas.iter().map(|(_, broker, state)| format!("{broker} {state:?}")).collect();
        expect_test::expect![[r#"
            1 Done
            2 Waiting("tiered storage: copying")
            3 Waiting("does not know")
            4 Waiting("the broker's metadata does not include the erasure request or the replica yet")
            5 Waiting("the broker is down, and erases the records when it returns")
            6 Failed("stray")"#]]
        .assert_eq(&states.join("\n"));
    }
}
