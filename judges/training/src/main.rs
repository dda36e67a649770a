//! Runs one node and then three within this process, under the loads of production. `cargo xtask dist` builds it with counters in
//! the nodes' code, and the compiler then optimises that code by the counts.
//!
//! Code that no load reaches is optimised for size. So a path that must be fast needs a load here.

mod cluster;
mod loads;

use std::env;
use std::path::Path;

use anyhow::Context;
use tokio::runtime::Builder;

use cluster::Cluster;
use loads::LOADS;

fn main() -> anyhow::Result<()> {
    let dir = env::args_os().nth(1).context("the argument is an empty directory for the nodes' data")?;
    for nodes in [1, 3] {
        train(&Path::new(&dir).join(nodes.to_string()), nodes, usize::MAX)?;
    }
    Ok(())
}

fn train(dir: &Path, nodes: i16, rounds_max: usize) -> anyhow::Result<()> {
    let cluster = Cluster::start(dir, nodes)?;
    for load in &LOADS {
        eprintln!("{}, replicas: {nodes}", load.topic);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(Box::pin(load.run(&cluster, rounds_max))).context(load.topic)?;
    }
    cluster.stop();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_read_the_records_of_all_loads() {
        train(tempfile::tempdir().unwrap().path(), 1, 1).unwrap();
    }
}
