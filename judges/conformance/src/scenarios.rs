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
mod flights;
mod forget;
mod groups;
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
mod platform;
mod programs;
mod questions;
mod recipes;
mod registries;
mod replacement;
mod residency;
mod rest;
mod schemas;
mod security;
mod seeds;
mod segments;
mod sharing;
mod sql;
mod streams;
mod tiered;
mod tools;
mod transactions;
mod vector_sinks;
mod verifiable;
mod volumes;
mod webhooks;

use crate::report::Report;
use crate::suites;
use crate::test_bed::TestBed;

/// The scenarios that use neither Kafka's jars nor the common clients, so that these are not downloaded for them.
pub(crate) const WITHOUT_CLIENTS: &[&str] = &[
    cloud_sources::SCENARIO.name,
    copy::SCENARIO.name,
    copy::warehouses::SCENARIO.name,
    embeddings::SCENARIO.name,
    features::SCENARIO.name,
    forget::SCENARIO.name,
    forget::copies::SCENARIO.name,
    iceberg::SCENARIO.name,
    mcp::SCENARIO.name,
    questions::SCENARIO.name,
    residency::SCENARIO.name,
    vector_sinks::SCENARIO.name,
];

/// Those of them that start Apache Kafka without `--quick`.
pub(crate) const WITH_JARS_IF_LONG: &[&str] = &[forget::SCENARIO.name, forget::copies::SCENARIO.name];

/// The scenarios that need Python alone.
pub(crate) const WITH_PYTHON_ALONE: &[&str] =
    &[platform::SCENARIO.name, operating::JOINING.name, operating::KUBERNETES.name, mongodb::SCENARIO.name];

/// The scenarios whose quick form is still too slow for CI. With `--quick` they run only if they are named.
pub(crate) const SLOW: &[&str] =
    &[tiered::FAULTS.name, console::LARGE.name, forget::copies::SCENARIO.name, vector_sinks::SCENARIO.name];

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

/// All scenarios, in the order in which they run.
pub(crate) const SCENARIOS: &[Scenario] = &[
    seeds::SCENARIO,
    tools::APACHE,
    tools::OWN,
    programs::KAFKA_PYTHON,
    programs::CONFLUENT,
    programs::AIOKAFKA,
    programs::KAFKAJS,
    recipes::SCENARIO,
    schemas::SCENARIO,
    registries::SCENARIO,
    webhooks::SCENARIO,
    mqtt::SCENARIO,
    rest::SCENARIO,
    kcat::SCENARIO,
    verifiable::SCENARIO,
    groups::SCENARIO,
    sharing::SCENARIO,
    hostile::SCENARIO,
    limits::SCENARIO,
    security::SCENARIO,
    platform::SCENARIO,
    segments::SCENARIO,
    container::SCENARIO,
    operating::JOINING,
    operating::KUBERNETES,
    directory::SCENARIO,
    crash::SCENARIO,
    failover::SCENARIO,
    failover::MIXED,
    replacement::SCENARIO,
    mirroring::SCENARIO,
    backup::SCENARIO,
    forget::SCENARIO,
    forget::copies::SCENARIO,
    moves::SCENARIO,
    balancing::SCENARIO,
    residency::SCENARIO,
    volumes::SCENARIO,
    tiered::SCENARIO,
    tiered::FAULTS,
    tiered::AIVEN,
    transactions::SCENARIO,
    streams::SCENARIO,
    sql::SCENARIO,
    contracts::SCENARIO,
    embeddings::SCENARIO,
    questions::SCENARIO,
    console::SCENARIO,
    console::LARGE,
    console::RIGHTS,
    mcp::SCENARIO,
    connect::FILES,
    connect::CHANGES,
    connect::MIRROR,
    connectors::SCENARIO,
    copy::SCENARIO,
    copy::warehouses::SCENARIO,
    iceberg::SCENARIO,
    features::SCENARIO,
    events::SCENARIO,
    mongodb::SCENARIO,
    cloud_sources::SCENARIO,
    vector_sinks::SCENARIO,
    engines::FLINK,
    engines::SPARK,
    compaction::SCENARIO,
    flights::SCENARIO,
    suites::KAFKA_PYTHON,
    suites::KARAPACE,
    suites::FRANZ_GO,
    suites::RSKAFKA,
    suites::RDKAFKA,
    suites::JAVA,
];
