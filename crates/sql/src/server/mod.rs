//! The server: ksqlDB's REST API, the command topic, and the queries that its statements start.

mod accept;
mod asserts;
mod commands;
mod config;
mod engine;
mod entities;
mod error;
mod forward;
mod http;
mod inference;
mod inserts;
mod percent;
mod print;
mod queries;
mod queries_file;
mod service;
mod start;
mod statements;
mod validation;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_http::server::{Service, Threads};
use tokio::sync::watch;

use self::engine::Engine;
pub use config::{ServerConfig, ServerConfigError};
pub use ottla_http::server::{Listener, Server, Standby};

pub use crate::models::ModelConfig;

use crate::tasks::SchemaStore;

/// How often the server removes state that it no longer needs.
const SWEEP: Duration = Duration::from_secs(60);

/// The server starts before Kafka is reachable: requests wait until it has read the command topic. After a restart, its
/// queries continue where they stopped.
impl Service for ServerConfig {
    const THREADS: Threads = Threads { name: "sql", workers: 0, stack_bytes: crate::tasks::STACK_BYTES };

    async fn run(self, listener: Listener, stopped: watch::Receiver<bool>) {
        if let Err(error) = run(self, listener, stopped).await {
            tracing::error!(%error, "streaming SQL has stopped");
        }
    }
}

async fn run(config: ServerConfig, listener: Listener, stopped: watch::Receiver<bool>) -> io::Result<()> {
    let process = process_name(listener.address());
    let schemas = SchemaStore::new(config.schema_registry.as_deref()).map_err(io::Error::other)?;
    let engine = Arc::new(Engine::new(config, process, schemas).map_err(io::Error::other)?);
    let directory = Arc::clone(&engine.directory);
    // Runs while the command topic is read. If it fails, the first query reports the error.
    tokio::task::spawn_blocking(move || directory.prepare());
    let reader = Arc::clone(&engine);
    let stop = stopped.clone();
    let reading = tokio::spawn(async move { commands::follow(&reader, stop).await });
    if let Some(file) = engine.config().queries_file.clone() {
        let engine = Arc::clone(&engine);
        tokio::spawn(async move { queries_file::run(&engine, &file).await });
    }
    let sweeper = Arc::clone(&engine);
    tokio::spawn(async move { sweep(&sweeper).await });
    let served = listener.answer(http::routes(Arc::clone(&engine)), stopped).await;
    let _ = reading.await;
    engine.stop();
    served
}

/// Removes the state of tasks that other processes have taken over.
async fn sweep(engine: &Engine) {
    loop {
        tokio::time::sleep(SWEEP).await;
        if !engine.until_ready(Duration::ZERO).await {
            continue;
        }
        let directory = Arc::clone(&engine.directory);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || directory.sweep(Instant::now())).await {
            tracing::warn!(%error, "cannot remove old state");
        }
    }
}

/// The name of this process in consumer groups. It stays the same after a restart.
fn process_name(address: SocketAddr) -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{host}-{}", address.port())
}
