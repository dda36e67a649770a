//! All that uses the cluster while the blows fall: three kinds of clients, a probe, and on Ottla its services.
//!
//! Each kind of client has an idempotent producer, a transactional one and a consumer in a group of its own. All use one topic.
//! A producer sends each number to each partition. Apart from what makes them that, their settings are the defaults.

pub(crate) mod probe;
pub(crate) mod rust_client;
pub(crate) mod services;
mod webhooks;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_client::admin::{NewTopic, TopicLayout};
use ottla_rival::{Database, Kafka, Product};

use crate::cluster::Cluster;
use crate::history::Event;
use crate::install::Installed;
use crate::network::{self, NODES};
use crate::recorder::Recorder;
use probe::Probe;

pub(crate) const TOPIC: &str = "orders";

/// Each node is the preferred leader of one partition.
pub(crate) const PARTITIONS: i32 = NODES.len() as i32;

/// The pauses of producers. They are also the shortest silences that can be measured.
const RECORD_PAUSE: Duration = Duration::from_millis(200);
const TRANSACTION_PAUSE: Duration = Duration::from_millis(400);

/// One of this many transactions is aborted.
const ABORT_EVERY: u64 = 4;

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) name: &'static str,
    /// The idempotent one and the transactional one.
    pub(crate) producers: [&'static str; 2],
    pub(crate) consumer: &'static str,
}

pub(crate) const CLIENTS: [Client; 3] = [
    Client { name: "java", producers: ["java-idempotent", "java-transactional"], consumer: "java-consumer" },
    Client {
        name: "librdkafka",
        producers: ["librdkafka-idempotent", "librdkafka-transactional"],
        consumer: "librdkafka-consumer",
    },
    rust_client::CLIENT,
];

/// The clients whose progress shows that a service works, each with its number of lanes.
pub(crate) const SERVICES: [(&str, i32); 4] =
    [(services::QUERY, 1), (services::CONNECTOR, 1), (SENDER, 1), (services::DEVICES, PARTITIONS)];

pub(crate) use webhooks::{RECEIVER, SENDER};

/// The producers of [`TOPIC`].
pub(crate) fn producers() -> impl Iterator<Item = &'static str> {
    CLIENTS.iter().flat_map(|client| client.producers)
}

/// What the threads of a load share.
#[derive(Debug, Clone)]
pub(crate) struct Shared {
    pub(crate) recorder: Recorder,
    /// Producers send nothing new.
    is_finishing: Arc<AtomicBool>,
    /// All threads end.
    is_over: Arc<AtomicBool>,
}

impl Shared {
    fn is_finishing(&self) -> bool {
        self.is_finishing.load(Ordering::Relaxed)
    }

    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Runs a client in a thread. If it fails, it makes no more progress, which fails the round.
    fn spawn(&self, name: &'static str, client: impl FnOnce(&Self) -> anyhow::Result<()> + Send + 'static) {
        let shared = self.clone();
        thread::spawn(move || {
            if let Err(error) = client(&shared) {
                eprintln!("{name} has ended: {error:#}");
            }
        });
    }

    fn finished(&self, producer: &str) {
        self.recorder.record(Event::Finished { producer: producer.to_owned() });
    }
}

/// All clients end when it is dropped.
#[derive(Debug)]
pub(crate) struct Load {
    shared: Shared,
    pub(crate) probe: Probe,
    programs: Vec<Child>,
    /// There is one if the services run.
    database: Option<Database>,
}

impl Load {
    /// Creates the topics and starts all clients. `ottla` is the binary that the nodes run.
    pub(crate) fn start(
        cluster: &mut Cluster<'_>,
        kafka: &Kafka,
        ottla: &Path,
        installed: &Installed,
        recorder: &Recorder,
        dir: &Path,
    ) -> anyhow::Result<Self> {
        let has_services = cluster.product == Product::Ottla;
        let mut probes = topic(probe::NAME);
        probes.configs.insert("message.timestamp.type".into(), "LogAppendTime".into());
        Cluster::create_topics(&[topic(TOPIC), probes])?;
        let shared =
            Shared { recorder: recorder.clone(), is_finishing: Arc::default(), is_over: Arc::default() };
        // Services come first, since they are created faster without a load.
        let start_services = || services::start(&shared, cluster, ottla);
        let database = has_services.then(start_services).transpose()?;
        let mut load = Self { probe: Probe::start(&shared), shared, programs: Vec::new(), database };

        let pauses = [RECORD_PAUSE, TRANSACTION_PAUSE].map(|pause| pause.as_millis().to_string());
        let arguments = [
            &network::bootstrap(),
            TOPIC,
            &PARTITIONS.to_string(),
            &pauses[0],
            &pauses[1],
            &ABORT_EVERY.to_string(),
        ];
        load.follow("java", kafka.java(128).arg("Load").args(arguments), dir)?;
        load.follow("librdkafka", installed.python("librdkafka.py").args(arguments), dir)?;
        rust_client::start(&load.shared);
        if has_services {
            load.follow(services::DEVICES, &mut services::devices(installed), dir)?;
        }
        Ok(load)
    }

    /// Starts a program that prints events, and finishes when its input ends.
    fn follow(&mut self, name: &'static str, program: &mut Command, dir: &Path) -> anyhow::Result<()> {
        program
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(dir.join(format!("{name}.log")))?);
        let mut child = program.spawn().with_context(|| format!("cannot start the client {name}"))?;
        let output = BufReader::new(child.stdout.take().context("no standard output")?);
        self.programs.push(child);
        self.shared.spawn(name, |shared| {
            for line in output.lines() {
                let line = line?;
                shared.recorder.record(line.parse().with_context(|| format!("it has printed {line:?}"))?);
            }
            ensure!(shared.is_over(), "see its log");
            Ok(())
        });
        Ok(())
    }

    pub(crate) fn has_services(&self) -> bool {
        self.database.is_some()
    }

    /// The probe and the producers of [`TOPIC`], each with its number of lanes.
    pub(crate) fn kafka_clients() -> Vec<(&'static str, i32)> {
        producers().chain([probe::NAME]).map(|producer| (producer, PARTITIONS)).collect()
    }

    /// The same with the services.
    pub(crate) fn measured(&self) -> Vec<(&'static str, i32)> {
        [&Self::kafka_clients()[..], if self.has_services() { &SERVICES } else { &[] }].concat()
    }

    /// Fails unless these clients have made progress in all their lanes since this time.
    pub(crate) fn progress_since(&self, time: Duration, clients: &[(&str, i32)]) -> anyhow::Result<()> {
        self.shared.recorder.since(time, |events| {
            for (client, lanes) in clients {
                for lane in 0..*lanes {
                    let has_progress =
                        events.iter().any(|(_, event)| event.progress() == Some((client, lane)));
                    ensure!(has_progress, "{client} makes no progress in lane {lane}");
                }
            }
            Ok(())
        })
    }

    /// Lets the producers send nothing new, and waits until they have their answers. Consumers go on.
    pub(crate) fn finish(&mut self, cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
        let asked = self.shared.recorder.now();
        self.shared.is_finishing.store(true, Ordering::Relaxed);
        self.programs.iter_mut().for_each(|program| program.stdin = None);
        let mut producers: Vec<&str> = producers().chain([probe::NAME]).collect();
        if self.has_services() {
            producers.extend([services::WRITER, SENDER, services::DEVICES]);
        }
        cluster.until(|| {
            for name in &producers {
                let finished = Event::Finished { producer: (*name).to_owned() };
                let is_there = self
                    .shared
                    .recorder
                    .since(asked, |events| events.iter().any(|(_, event)| *event == finished));
                ensure!(is_there, "{name} does not finish");
            }
            Ok(())
        })
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.is_finishing.store(true, Ordering::Relaxed);
        self.shared.is_over.store(true, Ordering::Relaxed);
        for program in &mut self.programs {
            // It may have ended already.
            let _ = program.kill();
            let _ = program.wait();
        }
    }
}

/// A topic whose partition 0 prefers node 1, and so on.
fn topic(name: &'static str) -> NewTopic {
    let replicas =
        |partition: i32| NODES.into_iter().cycle().skip(partition as usize).take(NODES.len()).collect();
    let layout =
        TopicLayout::Assignments((0..PARTITIONS).map(|partition| (partition, replicas(partition))).collect());
    NewTopic { layout, ..NewTopic::new(name, None, None) }
}

pub(crate) fn block_on<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}
