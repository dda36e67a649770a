//! `ottla-tuning server FILE` runs the product's broker and controller on a formatted directory until it is killed.
//!
//! Benchmarks take it with `--server`. A change to the broker then rebuilds neither SQL nor the connectors.

use std::sync::Arc;
use std::{env, fs};

use anyhow::{Context, bail};
use ottla_broker_server::{Node, NodeOptions};
use ottla_config::{ServerConfig, Written};
use ottla_io::{RealDisk, SystemClock};

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = env::args().collect();
    let file = match &arguments[..] {
        [_, command, file] if command == "server" => file,
        _ => bail!("usage: ottla-tuning server FILE"),
    };

    let text = fs::read(file).with_context(|| format!("cannot read {file}"))?;
    let written = Written::from_file(file, &text)?;
    let config = ServerConfig::from_written(&written)?;
    let clock = Arc::new(SystemClock::new());
    let node = Node::start(NodeOptions {
        written,
        config,
        disk: Arc::new(RealDisk),
        clock,
        loggers: Arc::default(),
    })?;

    let cause = tokio::runtime::Builder::new_current_thread().build()?.block_on(node.failed());
    bail!("the node has failed: {cause}")
}
