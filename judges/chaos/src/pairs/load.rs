//! The applications: their topics, a producer with `acks=all`, and a group.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, NewTopic, TopicLayout};
use parking_lot::Mutex;

use super::client::{Client, Ledger};
use super::plan::{Fault, Plan};
use super::terminal::{Process, Terminal, at_cluster};
use crate::cluster::admin;

pub(super) const PLAIN: &str = "plain";
pub(super) const TIERED: &str = "tiered";
/// Has one replica.
const SINGLE: &str = "single";
/// Is created during the first fault.
pub(super) const NEWCOMER: &str = "newcomer";
/// A tiered topic that fills the disks.
pub(super) const BULK: &str = "bulk";
/// Stays empty, so that a group has no lag there.
pub(super) const IDLE: &str = "idle";

/// The topics that the producer writes to, as far as they exist.
pub(super) const WRITTEN: [&str; 5] = [PLAIN, TIERED, SINGLE, NEWCOMER, BULK];

pub(super) const BATCH_BYTES: usize = 800;
const PAUSE: Duration = Duration::from_millis(500);

/// So often the producer looks for new topics.
const ROUNDS_PER_SURVEY: usize = 10;

#[derive(Debug)]
pub(super) struct Load {
    ledger: Arc<Mutex<Ledger>>,
    is_stopping: Arc<AtomicBool>,
    running: Option<(JoinHandle<()>, Process)>,
}

impl Load {
    pub(super) fn new(ledger: Arc<Mutex<Ledger>>) -> Self {
        Self { ledger, is_stopping: Arc::default(), running: None }
    }

    pub(super) fn start(&mut self, terminal: &Terminal) -> anyhow::Result<()> {
        self.stop();
        let line = format!(
            "ottla console-consumer --topic {PLAIN} --group billing --from-beginning --formatter-property print.value=false \
             --command-property auto.commit.interval.ms=1000 --command-property session.timeout.ms=6000"
        );
        let member = terminal.start("group", None, &at_cluster(&line))?;
        self.is_stopping = Arc::default();
        let (client, is_stopping) = (Client::new(Arc::clone(&self.ledger)), Arc::clone(&self.is_stopping));
        self.running = Some((thread::spawn(move || produce(client, &is_stopping)), member));
        Ok(())
    }

    pub(super) fn stop(&mut self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        if let Some((producer, _member)) = self.running.take() {
            producer.join().expect("the producer does not panic");
        }
    }

    pub(super) fn runs(&self) -> bool {
        self.running.is_some()
    }
}

fn produce(mut client: Client, is_stopping: &AtomicBool) {
    let (mut partitions, mut has_failed) = (Vec::new(), false);
    for round in (0..).take_while(|_| !is_stopping.load(Ordering::Relaxed)) {
        if has_failed || partitions.is_empty() || round % ROUNDS_PER_SURVEY == 0 {
            partitions = client.survey();
            partitions.retain(|partition| WRITTEN.contains(&partition.topic.as_str()));
        }
        has_failed = false;
        for partition in &partitions {
            has_failed |= client.write(partition, BATCH_BYTES).is_err();
        }
        thread::sleep(PAUSE);
    }
}

/// The topics from before the first fault.
pub(super) fn first_topics(plan: &Plan) -> Vec<NewTopic> {
    let tiered = |name, segment_bytes, local_bytes| {
        let mut topic = assigned(name, &[&plan.order]);
        let configs = [
            ("remote.storage.enable", "true"),
            ("retention.ms", "-1"),
            ("internal.segment.bytes", segment_bytes),
            ("local.retention.bytes", local_bytes),
        ];
        topic.configs.extend(configs.map(|(key, value)| (key.into(), value.into())));
        topic
    };
    let mut topics = vec![
        assigned(PLAIN, &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]),
        assigned(SINGLE, &[&[plan.single]]),
        assigned(IDLE, &[&plan.order]),
        tiered(TIERED, "4096", "1"),
    ];
    if plan.pair.has(Fault::FullDisks) {
        // The disks fill since the store is away, or else since the topic has no local limit.
        let is_store_away =
            matches!(plan.pair.0, Fault::StoreRefuses | Fault::StoreSlow | Fault::StoreUnmounted);
        topics.push(tiered(BULK, "1048576", if is_store_away { "1048576" } else { "-2" }));
    }
    topics
}

/// A topic with these replicas for each partition.
pub(super) fn assigned(name: &'static str, replicas: &[&[i32]]) -> NewTopic {
    let layout = TopicLayout::Assignments((0..).zip(replicas.iter().map(|nodes| nodes.to_vec())).collect());
    NewTopic { layout, ..NewTopic::new(name, None, None) }
}

/// One attempt. Whether it has worked shows in the metadata, also after a timeout.
pub(super) fn create(topics: &[NewTopic]) {
    let _ = admin(async |admin| Ok(admin.create_topics(topics, CreateTopicsOptions::default()).await?));
}
