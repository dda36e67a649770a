//! A worker of Kafka Connect within this process: built-in connectors, without Java.
//!
//! A request of the REST API (`http`) becomes records of an internal topic (`topic_log`), which all workers follow. The
//! `leader` of the workers' group (`membership`) makes tasks of them, and the `herder` of each worker runs its share: a
//! `source` writes records and positions in one transaction, a `sink` is a member of its own group.
//!
//! A connector runs as its owner: `rights` says who may do what, and `clients` act for that user.
//!
//! `ottla-connect-core` decides; here are clients, threads and clocks. Connectors that need Java run in Apache's worker, a child
//! process that `java` looks after.

#[cfg(feature = "jemalloc")]
mod arena;
mod audit;
mod batches;
mod checks;
mod clients;
mod config;
mod connector_offsets;
mod copies;
mod dead_letters;
mod deliveries;
mod gaps;
mod herder;
mod http;
mod java;
mod leader;
mod letter_retry;
mod membership;
mod memory;
mod metrics;
mod node_resources;
mod null_check;
mod offsets;
mod overlaps;
mod pipeline;
mod protected_files;
mod recreated;
mod retained_logs;
mod rights;
mod sink;
mod sink_keys;
mod sink_topics;
mod source;
mod source_progress;
mod source_topics;
mod source_writer;
mod sql_types;
mod standby;
mod state;
mod state_dirs;
mod task;
#[cfg(test)]
mod testing;
mod tolerance;
mod topic_log;
mod trial;
mod truncates;
mod view_rows;
mod worker;

use std::sync::Arc;

use ottla_client::ConfigError;
use ottla_connect_core::MemoryBudget;
use ottla_http::server::{ConnectionOptions, Guard, Running, Service, Threads};
use tokio::sync::{Mutex, OnceCell, mpsc, watch};
use tokio::time::Instant;

pub use config::{ALLOW_PRIVATE, SqlPeer, WorkerConfig};
use herder::Herder;
use http::Api;
pub use http::{HAND_OVER, LEGACY, REWRITE_SECRETS};
use java::{Child, JavaList};
use membership::Membership;
pub use metrics::ConnectMetrics;
pub use ottla_http::server::{Listener, Server, Standby};
pub use protected_files::ProtectedFiles;
use state::State;
use topic_log::TopicLog;
use worker::Worker;

impl Service for WorkerConfig {
    const THREADS: Threads = Threads { name: "connect", workers: 2, stack_bytes: 8 << 20 };

    fn connections(&self) -> ConnectionOptions {
        ConnectionOptions { tls: self.context.tls.clone(), ..ConnectionOptions::default() }
    }

    fn guard(&self) -> Option<Guard> {
        Some(self.context.guard())
    }

    fn run(self, listener: Listener, stopped: watch::Receiver<bool>) -> Running {
        Box::pin(async move {
            if let Err(error) = serve(self, listener, stopped).await {
                tracing::error!(%error, "Kafka Connect cannot start");
            }
        })
    }
}

async fn serve(
    config: WorkerConfig,
    listener: Listener,
    mut told_to_stop: watch::Receiver<bool>,
) -> Result<(), ConfigError> {
    let (stop, stopped) = watch::channel(false);
    let stop_with_node = stop.clone();
    tokio::spawn(async move {
        // An error means that the node is gone.
        let _ = told_to_stop.wait_for(|stopped| *stopped).await;
        stop_with_node.send_replace(true);
    });
    let (changes, changed) = mpsc::unbounded_channel();
    let (requests, requested) = mpsc::unbounded_channel();
    // The topics are followed until the tasks have ended, which still tell their states.
    let (end, ended) = watch::channel(false);
    let (java, java_end) = Child::start(&config, stopped.clone());
    let worker = Arc::new(start(config, java, State::default(), changes, &ended)?);
    let membership = Membership::start(
        worker.admin.client().clone(),
        (worker.config.group_id(), &worker.config.instance),
        worker.state.clone(),
        worker.configs.clone(),
    );
    let api = Arc::new(Api {
        stop,
        worker: Arc::clone(&worker),
        requests,
        assignment: membership.assignment.clone(),
        cluster_id: OnceCell::new(),
        turn: Mutex::new(()),
        verifications: copies::Verifications::default(),
    });
    let measuring = tokio::spawn(retained_logs::follow(Arc::clone(&worker), membership.assignment.clone()));
    let herder = Herder::new(Arc::clone(&worker), membership, changed, requested);
    let herding = tokio::spawn(herder.run(stopped.clone()));
    if let Err(error) = listener.answer(worker.config.context.with_logins(http::routes(api)), stopped).await {
        tracing::error!(%error, "the REST API of Kafka Connect has stopped");
    }
    let _ = herding.await;
    if let Some(java_end) = java_end {
        let _ = java_end.await;
    }
    measuring.abort();
    end.send_replace(true);
    worker.producer.close(std::time::Duration::from_secs(2)).await;
    Ok(())
}

fn start(
    config: WorkerConfig,
    java: Child,
    state: State,
    changes: mpsc::UnboundedSender<ottla_connect_core::Change>,
    ended: &watch::Receiver<bool>,
) -> Result<Worker, ConfigError> {
    let client = config.client();
    let mut settings = config::pairs(&client);
    let admin = config.own().admin(&settings)?;
    tokio::spawn(ottla_service::limit_segments(
        admin.clone(),
        vec![config.offsets().name],
        topic_log::SEGMENT_BYTES,
    ));

    settings.extend([("acks", "all"), ("linger.ms", "0")]);
    let producer = config.own().producer(&settings)?;
    let follow = |topic, replay| {
        TopicLog::start(
            topic,
            config.own(),
            config.context.keys.clone(),
            producer.clone(),
            ended.clone(),
            replay,
        )
    };
    let configs = follow(config.configs(), state.replay_configs(changes));
    let statuses = follow(config.statuses(), state.replay_statuses());
    let java_list = JavaList::new(ended.clone());
    let memory = Arc::new(parking_lot::Mutex::new(MemoryBudget::new(config.memory())));
    let budget = Arc::clone(&memory);
    config.context.cluster.memory().add_gauge("connect", move || budget.lock().used());
    let start = Instant::now();
    Ok(Worker { configs, statuses, java, java_list, config, admin, producer, state, memory, start })
}
