//! All scenarios.

mod backup;
mod balancing;
mod cloud_sources;
mod compaction;
mod connect;
mod connectors;
mod console;
mod container;
mod contracts;
mod copy;
mod crash;
mod directory;
mod embeddings;
mod engines;
mod events;
mod failover;
mod features;
pub(crate) mod first_applications;
mod flights;
mod forget;
mod groups;
mod growth;
mod hostile;
mod iceberg;
mod kcat;
mod limits;
mod mcp;
mod mirroring;
mod mongodb;
mod moves;
mod mqtt;
mod operating;
mod pipelines;
mod platform;
mod programs;
mod python_types;
mod questions;
mod recipes;
mod registries;
mod releases;
mod replacement;
mod residency;
mod rest;
mod schemas;
mod security;
mod seeds;
mod segments;
mod sharing;
mod sink_topics;
mod soak;
mod sql;
mod streams;
mod teams;
mod test_server;
mod tiered;
mod tools;
mod transactions;
mod vector_sinks;
mod verifiable;
mod volumes;
mod webhooks;
mod zones;

use crate::report::Report;
use crate::schedule::Entry;
use crate::schedule::Need::{self, FirstApplications, Java, KafkaJs, Kcat, Network, Python};
use crate::schedule::When::{self, Changed, Full, Gate, Long};
use crate::schedule::Wing::{
    Base, Cli, Connect, Data, Kafka, Node, Operations, Packaging, Protocol, Services, Sql, Storage,
};
use crate::suites;
use crate::test_bed::TestBed;

/// A scenario.
pub(crate) struct Scenario {
    /// The name on the command line.
    pub(crate) name: &'static str,
    /// What it tests.
    pub(crate) about: &'static str,
    /// Whether it tests our tools, on a node of either product.
    pub(crate) is_of_our_tools: bool,
    /// Runs it. Failed checks go to the report; an error ends the scenario.
    pub(crate) run: fn(&TestBed, &mut Report) -> anyhow::Result<()>,
}

/// All scenarios, each with when it runs, what it needs, and its seconds. A check of the gate must also pass on a busy machine.
pub(crate) const SCENARIOS: &[Entry] = &[
    entry(seeds::SCENARIO, Gate, &[Java, Python], 10),
    entry(tools::APACHE, Gate, &[Java], 50),
    entry(tools::OWN, Gate, &[], 30),
    entry(programs::KAFKA_PYTHON, Gate, &[Python], 40),
    entry(programs::CONFLUENT, Gate, &[Python], 30),
    entry(programs::AIOKAFKA, Gate, &[Python], 20),
    entry(programs::KAFKAJS, Gate, &[KafkaJs], 20),
    entry(kcat::SCENARIO, Gate, &[Kcat], 5),
    entry(groups::SCENARIO, Gate, &[Java, Python, Kcat], 60),
    entry(security::SCENARIO, Gate, &[Java, Python], 30),
    entry(hostile::SCENARIO, Gate, &[], 20),
    entry(segments::SCENARIO, Gate, &[Java], 20),
    entry(directory::SCENARIO, Gate, &[Java], 70),
    entry(crash::SCENARIO, Gate, &[Java], 20),
    entry(failover::SCENARIO, Gate, &[Java, Python], 50),
    entry(platform::SCENARIO, Gate, &[Python], 140),
    entry(sql::SCENARIO, Gate, &[Java, Kcat], 60),
    entry(questions::SCENARIO, Gate, &[], 120),
    entry(questions::VIEWS, Gate, &[], 70),
    entry(connectors::SCENARIO, Gate, &[Kcat], 30),
    entry(recipes::SCENARIO, Gate, &[], 90),
    entry(first_applications::SCENARIO, Gate, &[FirstApplications], 120),
    entry(releases::RECORDED, Gate, &[], 180),
    entry(registries::SCENARIO, Gate, &[], 10),
    entry(mqtt::SCENARIO, Gate, &[Python, Kcat], 20),
    entry(rest::SCENARIO, Gate, &[], 20),
    entry(residency::SCENARIO, Gate, &[], 20),
    entry(forget::SCENARIO, Gate, &[Java], 30),
    entry(console::TYPES, Gate, &[], 5),
    entry(python_types::SCENARIO, Gate, &[], 10),
    entry(suites::JAVA, Changed(&[Protocol, Kafka]), &[], 90),
    entry(transactions::SCENARIO, Changed(&[Protocol, Kafka]), &[Java, Python, Kcat], 30),
    entry(verifiable::SCENARIO, Changed(&[Protocol, Kafka]), &[Java], 30),
    entry(suites::KAFKA_PYTHON, Changed(&[Protocol, Kafka]), &[], 60),
    entry(flights::SCENARIO, Changed(&[Protocol]), &[Java, Python, Kcat], 40),
    entry(sharing::SCENARIO, Changed(&[Protocol, Kafka]), &[Java, Kcat], 60),
    entry(zones::SCENARIO, Changed(&[Operations, Kafka]), &[Java, Python, Kcat, KafkaJs], 150),
    entry(limits::SCENARIO, Changed(&[Kafka]), &[], 10),
    entry(failover::MIXED, Changed(&[Protocol, Kafka]), &[Java, Python], 60),
    entry(compaction::SCENARIO, Changed(&[Storage, Kafka]), &[Java], 30),
    entry(moves::SCENARIO, Changed(&[Storage, Kafka]), &[Java], 30),
    entry(volumes::SCENARIO, Changed(&[Storage, Base, Kafka]), &[Java, Kcat], 30),
    entry(tiered::SCENARIO, Changed(&[Storage, Base, Kafka]), &[Java], 90),
    entry(mirroring::SCENARIO, Changed(&[Operations]), &[Java, Python, Kcat], 120),
    entry(backup::SCENARIO, Changed(&[Storage, Base, Operations]), &[Java, Python], 90),
    entry(balancing::SCENARIO, Changed(&[Operations, Cli]), &[Java, Python], 60),
    entry(schemas::SCENARIO, Changed(&[Data, Services]), &[Python, KafkaJs], 90),
    entry(contracts::SCENARIO, Changed(&[Data]), &[Java, Python], 60),
    entry(connect::FILES, Changed(&[Connect]), &[], 60),
    entry(sink_topics::SCENARIO, Changed(&[Connect]), &[], 40),
    entry(copy::SCENARIO, Changed(&[Connect]), &[], 120),
    entry(copy::warehouses::SCENARIO, Changed(&[Connect]), &[], 240),
    entry(pipelines::SCENARIO, Changed(&[Connect]), &[Python], 180),
    entry(iceberg::SCENARIO, Changed(&[Data, Connect]), &[], 180),
    entry(mongodb::SCENARIO, Changed(&[Connect]), &[Python], 120),
    entry(cloud_sources::SCENARIO, Changed(&[Connect]), &[], 90),
    entry(questions::HEAVY, Changed(&[Sql]), &[], 90),
    entry(questions::VIEW_FAILOVER, Changed(&[Sql]), &[], 90),
    entry(questions::VIEW_EPOCHS, Changed(&[Sql]), &[], 150),
    entry(questions::VIEW_LIFETIME, Changed(&[Sql]), &[], 150),
    entry(questions::VIEW_EVENT_TIME, Changed(&[Sql]), &[], 150),
    entry(embeddings::SCENARIO, Changed(&[Sql]), &[Network], 60),
    entry(features::SCENARIO, Changed(&[Sql]), &[], 90),
    entry(webhooks::SCENARIO, Changed(&[Services]), &[Python, Kcat], 60),
    entry(console::SCENARIO, Changed(&[Services]), &[Kcat], 180),
    entry(console::RIGHTS, Changed(&[Services]), &[Kcat], 60),
    entry(mcp::SCENARIO, Changed(&[Services]), &[], 90),
    entry(growth::SCALE, Changed(&[Services]), &[Python], 200),
    entry(growth::CHURN, Changed(&[Services]), &[Python], 300),
    entry(growth::CROWD, Changed(&[Services]), &[Python], 300),
    entry(growth::FLEET, Changed(&[Services]), &[Python], 60),
    entry(teams::SCENARIO, Changed(&[Services, Kafka]), &[Python], 150),
    entry(teams::IDENTITIES, Full, &[Python], 300),
    entry(teams::AUDIT, Full, &[Python], 200),
    entry(recipes::team::SCENARIO, Full, &[], 400),
    entry(recipes::deployed::SCENARIO, Full, &[], 400),
    entry(recipes::deployed::RANDOM_SETS, Full, &[Python], 600),
    entry(recipes::deployed::CHANGES, Full, &[Python], 120),
    entry(soak::SCENARIO, Full, &[Python], 450),
    entry(teams::KERBEROS, Changed(&[Base, Protocol]), &[Java, Python], 100),
    entry(test_server::SCENARIO, Changed(&[Node, Cli]), &[KafkaJs], 60),
    entry(operating::STANDBY_CONNECTORS, Full, &[Python], 100),
    entry(operating::JOINING, Changed(&[Node, Cli]), &[Python], 90),
    entry(container::SCENARIO, Changed(&[Node, Packaging]), &[Kcat], 30),
    entry(operating::KUBERNETES, Changed(&[Node, Packaging]), &[Python], 120),
    entry(tiered::FAULTS, Long, &[Java], 300),
    entry(tiered::AIVEN, Long, &[Java], 300),
    entry(console::SERVICES, Full, &[Python], 120),
    entry(console::LARGE, Long, &[Kcat], 300),
    entry(forget::copies::SCENARIO, Long, &[Java], 300),
    entry(vector_sinks::SCENARIO, Long, &[], 300),
    entry(operating::RECOVERING, Long, &[Python], 300),
    entry(replacement::SCENARIO, Full, &[Java, Python], 900),
    entry(releases::STORED, Full, &[Python], 900),
    entry(streams::SCENARIO, Full, &[Java], 600),
    entry(connect::CHANGES, Full, &[Kcat], 600),
    entry(connect::MIRROR, Full, &[Java, Kcat], 300),
    entry(events::SCENARIO, Full, &[Kcat], 1200),
    entry(engines::FLINK, Full, &[Kcat], 600),
    entry(engines::SPARK, Full, &[Kcat], 600),
    entry(suites::KARAPACE, Full, &[], 300),
    entry(suites::FRANZ_GO, Full, &[], 900),
    entry(suites::RSKAFKA, Full, &[], 600),
    entry(suites::RDKAFKA, Full, &[], 600),
];

const fn entry(scenario: Scenario, when: When, needs: &'static [Need], seconds: u32) -> Entry {
    Entry { scenario, when, needs, seconds }
}
