//! Reads the topics at the end, and has the checker judge each by its promise.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::ConsumerRecord;
use ottla_rival::files::log_of;
use serde_json::Value;

use crate::checker::{Expected, Fault, FaultKind, Promise, check_consumer, check_counts, check_topic};
use crate::cluster::{Cluster, LOOK, PATIENCE, admin};
use crate::connection::Connection;
use crate::history::{Event, Stored};
use crate::load::{self, CLIENTS, PARTITIONS, TOPIC, probe, rust_client, services};
use crate::network::NODES;
use crate::round::{Played, Stage};

/// The judgement of one promise.
struct Judged {
    subject: String,
    promised: usize,
    faults: Vec<Fault>,
}

/// Returns the faults in words. The producers must have finished.
pub(crate) fn judge(stage: &mut Stage<'_>, rounds: &[Played]) -> anyhow::Result<Vec<String>> {
    let end = Instant::now() + PATIENCE;
    // Consumers and services may still be behind, so a record counts as lost only when they have had their time.
    let judged = loop {
        let judged = judge_now(stage)?;
        let is_behind =
            judged.iter().flat_map(|judged| &judged.faults).any(|fault| fault.kind == FaultKind::Lost);
        if !is_behind || Instant::now() > end {
            break judged;
        }
        thread::sleep(Duration::from_secs(1));
    };
    let mut faults = Vec::new();
    for Judged { subject, promised, faults: found } in &judged {
        println!("{subject}: {promised} records, {} faults", found.len());
        if *promised == 0 {
            faults.push(format!("{subject}: no record was acknowledged"));
        }
        let mut kinds: BTreeMap<FaultKind, Vec<&Fault>> = BTreeMap::new();
        for fault in found {
            kinds.entry(fault.kind).or_default().push(fault);
            stage.recorder.note(&format!("{subject}: {:?} {fault}", fault.kind));
        }
        for (kind, found) in kinds {
            let sent = round_of(stage, rounds, found[0]);
            faults.push(format!("{subject}: {} times {kind:?}, first {}{sent}", found.len(), found[0]));
        }
    }
    faults.extend(replicas_agree(&mut stage.cluster).err().map(|error| format!("{error:#}")));
    Ok(faults)
}

fn judge_now(stage: &Stage<'_>) -> anyhow::Result<Vec<Judged>> {
    // Consumers have read nothing that is not in the topics, if those are read after this.
    let events: Vec<Event> = stage
        .recorder
        .since(Duration::ZERO, |events| events.iter().map(|(_, event)| event.clone()).collect());
    let sent_by = |producer| Expected::sent_by(&[producer], &events);
    let topic = |subject: &str, expected: &Expected, promise, topic: &[Stored]| Judged {
        subject: subject.to_owned(),
        promised: expected.promised(),
        faults: check_topic(expected, promise, topic),
    };
    let consumer = |name: &str, expected: &Expected, topic: &[Stored]| Judged {
        subject: format!("the consumer {name}"),
        promised: topic.len(),
        faults: check_consumer(name, &events, expected, topic),
    };
    let read = |topic| read(topic, rust_client::stored);

    let (sent, orders) = (Expected::sent_by(&load::producers().collect::<Vec<_>>(), &events), read(TOPIC)?);
    let mut judged = vec![
        topic("the producers", &sent, Promise::ExactlyOnce, &orders),
        topic("the probe", &sent_by(probe::NAME), Promise::ExactlyOnce, &read(probe::NAME)?),
    ];
    judged.extend(CLIENTS.iter().map(|client| consumer(client.consumer, &sent, &orders)));
    if !stage.load.has_services() {
        return Ok(judged);
    }
    let (copied, copies) = (Expected::copy_of(&orders), read(services::COPIES)?);
    let (inserted, changes) = (sent_by(services::WRITER), read(services::CHANGES)?);
    let (posted, published) = (sent_by(load::SENDER), sent_by(services::DEVICES));
    judged.extend([
        topic("the query that copies", &copied, Promise::ExactlyOnce, &copies),
        consumer(services::QUERY, &copied, &copies),
        Judged {
            subject: "the query that counts".to_owned(),
            promised: orders.len(),
            faults: check_counts(&counts()?, &orders),
        },
        topic("the connector", &inserted, Promise::ExactlyOnce, &changes),
        consumer(services::CONNECTOR, &inserted, &changes),
        topic("the webhook", &posted, Promise::AtLeastOnce, &read(services::EVENTS)?),
        topic("the webhook out", &posted, Promise::AtLeastOnce, &arrivals(&events, load::RECEIVER)),
        topic("the MQTT devices", &published, Promise::AtLeastOnce, &read(services::READINGS)?),
        topic(
            "the MQTT subscriber",
            &published,
            Promise::AtLeastOnce,
            &arrivals(&events, services::SUBSCRIBER),
        ),
    ]);
    Ok(judged)
}

fn arrivals(events: &[Event], receiver: &str) -> Vec<Stored> {
    let arrival = |event: &Event| match event {
        Event::Read { consumer, record } if consumer == receiver => Some(record.clone()),
        _ => None,
    };
    events.iter().filter_map(arrival).collect()
}

/// The latest count of each producer.
fn counts() -> anyhow::Result<BTreeMap<String, u64>> {
    let rows = read(services::COUNTS, |record| {
        let row: Value = serde_json::from_slice(record.value().unwrap_or_default()).unwrap_or_default();
        (
            String::from_utf8_lossy(record.key().unwrap_or_default()).into_owned(),
            row["TOTAL"].as_u64().unwrap_or(0),
        )
    })?;
    Ok(rows.into_iter().collect())
}

/// The committed records of a topic, up to its high watermarks. So it fails if a transaction stays open.
fn read<T>(topic: &'static str, convert: impl Fn(&ConsumerRecord<'_>) -> T) -> anyhow::Result<Vec<T>> {
    let count = Connection::to(NODES[0])
        .metadata(Some(topic))?
        .topics
        .first()
        .map_or(0, |topic| topic.partitions.len());
    let partitions: Vec<_> = (0..).take(count).map(|index| TopicPartition::new(topic, index)).collect();

    let mut records = Vec::new();
    consume(&partitions, PATIENCE, |record| records.push(convert(record)))
        .with_context(|| format!("cannot read {topic}"))?;
    Ok(records)
}

/// Visits the committed records of these partitions, up to their high watermarks.
pub(crate) fn consume(
    partitions: &[TopicPartition],
    limit: Duration,
    mut visit: impl FnMut(&ConsumerRecord<'_>),
) -> anyhow::Result<()> {
    admin(async |admin| {
        let latest = partitions.iter().map(|partition| (partition.clone(), OffsetSpec::Latest)).collect();
        let ends = admin.with_timeout(limit).list_offsets(latest, IsolationLevel::ReadUncommitted).await;
        let mut consumer = rust_client::consumer(None)?;
        consumer.assign(partitions.iter().cloned()).await?;

        let deadline = Instant::now() + limit;
        for (partition, end) in ends {
            let end = end?.offset;
            while consumer.position(&partition).await? < end {
                let position = consumer.known_position(&partition);
                ensure!(
                    Instant::now() < deadline,
                    "{partition} can be read up to {position:?}, and ends at {end}"
                );
                consumer.poll(LOOK).await?.iter().for_each(|record| visit(&record));
            }
        }
        Ok(())
    })
}

/// Names the round in which the record of a fault was sent.
fn round_of(stage: &Stage<'_>, rounds: &[Played], fault: &Fault) -> String {
    let sent = Event::Sent(fault.id.clone());
    let time = stage
        .recorder
        .since(Duration::ZERO, |events| events.iter().find(|(_, event)| *event == sent).map(|(at, _)| *at));
    let round = (1..).zip(rounds).find(|(_, round)| time.is_some_and(|time| time < round.window.recovered));
    round.map_or_else(String::new, |(number, round)| format!(", sent in round {number}, {}", round.blow))
}

/// Fails unless all nodes come to have the same bytes in the partitions of the producers and the probe.
fn replicas_agree(cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
    let dirs: Vec<_> = cluster.nodes.iter().map(crate::node::Node::data).collect();
    cluster.until(|| {
        for topic in [TOPIC, probe::NAME] {
            for partition in 0..PARTITIONS.unsigned_abs() {
                let logs: Vec<_> =
                    dirs.iter().map(|dir| log_of(dir, topic, partition)).collect::<Result<_, _>>()?;
                let lengths: Vec<usize> = logs.iter().map(Vec::len).collect();
                let is_same = logs.iter().all(|log| *log == logs[0]);
                ensure!(is_same, "the replicas of {topic}-{partition} differ; they have {lengths:?} bytes");
            }
        }
        Ok(())
    })
}
