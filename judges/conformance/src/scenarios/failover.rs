//! Kills one of three nodes again and again, under idempotent, transactional and consuming clients of Java and
//! librdkafka. All acknowledged records must exist once and in order, committed offsets must never decrease, and all
//! replicas must be equal at the end.

use std::process::Command;
use std::thread;
use std::time::Duration;

use ottla_rival::{Cluster, Product};

use super::Scenario;
use crate::load::Load;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "failover",
    about: "kill -9 of any of three nodes, the active controller too, under load from Java and librdkafka",
    is_of_our_tools: false,
    run: |bed, report| {
        let cluster = Cluster::formatted(&bed.pair, [bed.subject; 3], "failover")?;
        kill_nodes(bed, report, cluster, "failover", bed.rounds(100, 4))
    },
};

pub(super) const MIXED: Scenario = Scenario {
    name: "mixed",
    about: "the same on nodes of Apache Kafka and of ours in one cluster",
    is_of_our_tools: false,
    run: |bed, report| {
        use Product::{Kafka, Ottla};
        let rounds = bed.rounds(30, 3);
        if !bed.quick {
            let cluster = Cluster::formatted(&bed.pair, [Kafka, Kafka, Ottla], "mixed-one")?;
            kill_nodes(bed, report, cluster, "mixed-one", rounds)?;
        }
        let cluster = Cluster::formatted(&bed.pair, [Ottla, Ottla, Kafka], "mixed-two")?;
        kill_nodes(bed, report, cluster, "mixed-two", rounds)
    },
};

const PARTITIONS: u32 = 4;

/// Records per second of the Java producer.
const RATE: &str = "400";

/// The time limit of all rounds.
const TIMEOUT: Duration = Duration::from_secs(3600);

/// Starts a Java program and one with librdkafka that produce, copy and consume. Each checks what it consumes.
pub(super) fn start_clients(bed: &TestBed, cluster: &Cluster<'_>) -> anyhow::Result<[Load; 2]> {
    let dir = cluster.nodes()[0].dir();
    let stop = dir.join("stop");
    let (partitions, bootstrap) = (PARTITIONS.to_string(), cluster.bootstrap());
    let load = |mut command: Command, topic: &str, log: &str| {
        command.args([&bootstrap, topic, &partitions]).arg(&stop).arg(RATE);
        Load::start(&command, TIMEOUT, &stop, &dir.join(log))
    };

    let mut python = bed.python("failover");
    python.env("NODE_LOGS", std::env::join_paths(cluster.nodes().iter().map(|node| node.log()))?);
    Ok([load(bed.java("Failover"), "java", "java.log")?, load(python, "librdkafka", "librdkafka.log")?])
}

/// Stops the clients, and checks their results and the nodes' logs.
pub(super) fn check_results(report: &mut Report, cluster: &Cluster<'_>, clients: [Load; 2], name: &str) {
    report.check(
        &format!("{name}: each record is there once and in order, and no committed offset decreased"),
        || clients.into_iter().try_for_each(Load::stop),
    );
    report.check(&format!("{name}: all replicas are in sync and equal"), || {
        cluster.until_in_sync()?;
        for topic in ["java", "java-copy", "librdkafka"] {
            (0..PARTITIONS).try_for_each(|partition| cluster.must_agree(topic, partition))?;
        }
        Ok(())
    });
}

/// Starts the nodes and kills one of them in each round.
pub(super) fn kill_nodes(
    bed: &TestBed,
    report: &mut Report,
    mut cluster: Cluster<'_>,
    name: &str,
    rounds: u64,
) -> anyhow::Result<()> {
    cluster.start()?;
    let mut clients = start_clients(bed, &cluster)?;
    report.check(&format!("{name}: clients continue through {rounds} kills"), || {
        for round in 0..rounds {
            clients.iter_mut().try_for_each(|client| client.makes_progress(100))?;
            cluster.until_in_sync()?;
            let victim = if round % 3 == 0 { cluster.controller()? } else { 1 + (round / 3 % 3) as usize };
            cluster.node(victim).kill()?;
            // In some rounds the other nodes elect new leaders before the killed one returns, in others not.
            thread::sleep(Duration::from_millis(round * 397 % 2000));
            cluster.node(victim).start()?;
        }
        Ok(())
    });
    check_results(report, &cluster, clients, name);
    Ok(())
}
