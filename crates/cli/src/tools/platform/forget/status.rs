//! `forget status`: which replicas are done, and the receipt.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, anyhow};
use futures_util::future::join_all;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop, write_table};
use ottla_client::{Admin, CallOptions, Target};
use ottla_forget::messages::{ErasureRequest, ErasureResponse, ReplicaReport};
use ottla_forget::{Order, PartitionId};
use ottla_mirror::{count, listed};
use ottla_wire::api::metadata::{MetadataRequest, MetadataResponseTopic};
use ottla_wire::{ErrorCode, Uuid};
use tokio::time::{Instant, sleep};

use super::{ask, readers};

pub(super) const WAIT: OptionSpec =
    OptionSpec::flag("wait", "With status: wait until all replicas are done, or one needs an operator.");

/// How long a broker may take to answer. One that has just died is still in the metadata.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a wait says what it waits for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// For so long a wait expects that brokers have not heard of a new order yet.
const UNKNOWN_MAX: Duration = Duration::from_secs(5);

/// A cluster knows neither its backups nor its mirrors.
const ELSEWHERE: &str = "\
Backups:  still hold the records. After the next ottla backup, restores leave them out; they go when --keep deletes the earlier runs.
Mirrors:  ottla mirror takes over the order; run ottla forget status there. Other copies, and promoted mirrors, need their own erasure.";

/// How far a broker has come with a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    Done,
    Waiting(String),
    Failed(String),
}

/// The partitions, and what all live brokers answer.
#[derive(Debug)]
struct Survey {
    topics: BTreeMap<Uuid, MetadataResponseTopic>,
    answers: BTreeMap<i32, Result<ErasureResponse, String>>,
}

/// An order with its replicas.
#[derive(Debug)]
struct Overview {
    order: Order,
    /// The name of each partition, a broker, and its state.
    replicas: Vec<(String, i32, State)>,
    topics: BTreeSet<String>,
    /// Topics that were deleted since.
    deleted: BTreeSet<Uuid>,
}

pub(super) async fn show(
    arguments: &Arguments,
    id: Option<Uuid>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let (admin, started) = (arguments.admin().await?, Instant::now());
    let mut progress_due = started + PROGRESS_INTERVAL;
    let overviews = loop {
        let overviews = Survey::take(&admin, id).await?.overviews();
        let mut open = overviews
            .iter()
            .flat_map(|overview| &overview.replicas)
            .filter(|(.., state)| *state != State::Done);
        let has_failed = open.clone().any(|(.., state)| matches!(state, State::Failed(_)));
        match open.next() {
            _ if !arguments.has(&WAIT) || has_failed => break overviews,
            Some((partition, broker, State::Waiting(cause))) if Instant::now() >= progress_due => {
                writeln!(console.err()?, "Waiting for {partition} on broker {broker}: {cause}")?;
                progress_due = Instant::now() + PROGRESS_INTERVAL;
            }
            Some(_) => {}
            None if overviews.is_empty() && id.is_some() && started.elapsed() < UNKNOWN_MAX => {}
            None => break overviews,
        }
        sleep(POLL_INTERVAL).await;
    };
    if overviews.is_empty() {
        return match id {
            Some(id) => {
                Err(anyhow!("there is no order {id}, or you may not describe all of its topics").into())
            }
            None => Ok(writeln!(console.out(), "There are no orders for topics that you may describe.")?),
        };
    }
    let readers = readers::Readers::ask(arguments, &admin).await?;
    for (index, overview) in overviews.iter().enumerate() {
        if index > 0 {
            writeln!(console.out())?;
        }
        overview.write(id.is_some() || overviews.len() == 1, console)?;
        readers.write(&overview.topics, console.out())?;
    }
    Ok(writeln!(console.out(), "{ELSEWHERE}")?)
}

impl Survey {
    async fn take(admin: &Admin, id: Option<Uuid>) -> anyhow::Result<Self> {
        let client = admin.client();
        let request =
            MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let metadata =
            client.call(&Target::Any, CallOptions::default(), |_| request.clone(), |_| ErrorCode::None).await;
        let metadata = metadata.context("cannot list the topics")?;
        // The client must learn of brokers that have returned.
        client.metadata().request_update();
        let request = ErasureRequest::status(id);
        let answers = metadata.brokers.iter().map(async |broker| {
            let answer = ask(admin, &Target::Broker(broker.node_id), &request, STATUS_TIMEOUT).await;
            (broker.node_id, answer.map_err(|error| format!("{error:#}")))
        });
        let answers: BTreeMap<_, _> = join_all(answers).await.into_iter().collect();
        if answers.values().all(Result::is_err) {
            let cause = answers.into_values().find_map(Result::err);
            return Err(anyhow!(cause.unwrap_or_else(|| "the cluster has no live broker".to_owned())));
        }
        Ok(Self {
            topics: metadata.topics.into_iter().map(|topic| (topic.topic_id, topic)).collect(),
            answers,
        })
    }

    /// All orders that some broker knows, oldest first.
    fn overviews(&self) -> Vec<Overview> {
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
            Overview { order, replicas, topics, deleted }
        };
        orders.into_values().map(Order::from).map(overview).collect()
    }

    fn state(&self, broker: i32, report: Option<&ReplicaReport>) -> State {
        let Some(report) = report else {
            return State::Waiting(match self.answers.get(&broker) {
                None => "the broker is down, and erases the records when it returns".to_owned(),
                Some(Err(error)) => error.clone(),
                Some(Ok(_)) => "the broker has not heard of the order or the replica yet".to_owned(),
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

impl Overview {
    /// Prints the replicas, those that are done only if `shows_all`, and the receipt.
    fn write(&self, shows_all: bool, console: &mut Console<'_>) -> Result<(), Stop> {
        let row = |(partition, broker, state): &(String, i32, State)| {
            let (state, cause) = match state {
                State::Done if !shows_all => return None,
                State::Done => ("DONE", ""),
                State::Waiting(cause) => ("WAITING", cause.as_str()),
                State::Failed(cause) => ("FAILED", cause.as_str()),
            };
            Some(vec![partition.clone(), broker.to_string(), state.to_owned(), cause.to_owned()])
        };
        let rows: Vec<_> = self.replicas.iter().filter_map(row).collect();
        if !rows.is_empty() {
            write_table(console.out(), &["PARTITION", "BROKER", "STATE", "CAUSE"], &rows)?;
            writeln!(console.out())?;
        }
        let Order { id, principal, time, .. } = &self.order;
        let time = jiff::Timestamp::from_second(time.0 / 1000).unwrap_or_default();
        let of_deleted = self.order.partitions.iter().filter(|(id, _)| self.deleted.contains(&id.topic_id));
        let unchecked: u64 = of_deleted.map(|(_, offsets)| offsets.count()).sum();
        let (all, records) = (self.replicas.len(), count(self.order.count() - unchecked, "record"));
        let open = self.replicas.iter().filter(|(.., state)| *state != State::Done).count();
        if open > 0 {
            console.note_failure();
        }
        let out = console.out();
        writeln!(out, "Order:    {id}\nGiven by: {principal}\nGiven at: {time}")?;
        let deleted = self.deleted.iter().map(|id| format!("{id} (deleted since)"));
        writeln!(out, "Topics:   {}", listed(self.topics.iter().cloned().chain(deleted)))?;
        if unchecked > 0 {
            writeln!(
                out,
                "Unknown:  {} of deleted topics, whose remains are not checked",
                count(unchecked, "record")
            )?;
        }
        match open {
            0 => writeln!(out, "Erased:   {records}, from {}", count(all, "replica"))?,
            _ => {
                writeln!(out, "NOT DONE: {records}; {open} of {} may still have some", count(all, "replica"))?
            }
        }
        Ok(())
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
        let overviews = Survey { topics: [(topic_id, topic)].into(), answers: answers.into() }.overviews();
        let states: Vec<_> =
            overviews[0].replicas.iter().map(|(_, broker, state)| format!("{broker} {state:?}")).collect();
        expect_test::expect![[r#"
            1 Done
            2 Waiting("tiered storage: copying")
            3 Waiting("does not know")
            4 Waiting("the broker has not heard of the order or the replica yet")
            5 Waiting("the broker is down, and erases the records when it returns")
            6 Failed("stray")"#]]
        .assert_eq(&states.join("\n"));
    }
}
