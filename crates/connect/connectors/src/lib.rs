//! Connectors that run in the node, without Java. Each has a folder, behind a feature of its name.
//!
//! What they decide is pure: bytes, events and the time go in, records and requests come out. Sockets live in a thin shell beside it.

pub mod bigquery;
pub mod clickhouse;
mod cloud;
pub mod databases;
pub mod debezium;
pub mod elasticsearch;
pub mod file;
pub mod http;
pub mod iceberg;
pub mod jdbc;
pub mod mongodb;
pub mod mysql;
mod name_uuid;
pub mod objects;
pub mod postgres;
mod progress;
pub mod pubsub;
pub mod qdrant;
pub mod redis;
pub mod redshift;
mod reference;
pub mod salesforce;
pub mod snowflake;
mod tables;
mod unavailable;
mod vector;
pub mod webhook;

use ottla_connect_core::{BuiltIn, RetainedLog};

pub use reference::reference_page;

/// Databases that keep their log until a connector has read it.
pub const RETAINED_LOGS: &[RetainedLog] = &[
    postgres::RETAINED_LOG,
];

/// All connectors, in the order in which they are listed.
pub const CONNECTORS: &[BuiltIn] = &[
    file::SOURCE,
    file::SINK,
    mysql::MARIADB,
    mysql::MYSQL,
    postgres::BUILT_IN,
    mongodb::SOURCE,
    mongodb::SINK,
    jdbc::DEBEZIUM,
    jdbc::CONFLUENT,
    jdbc::SOURCE,
    elasticsearch::ELASTICSEARCH,
    elasticsearch::OPENSEARCH,
    elasticsearch::OPENSEARCH_4,
    http::BUILT_IN,
    webhook::BUILT_IN,
    redis::BUILT_IN,
    qdrant::BUILT_IN,
    clickhouse::BUILT_IN,
    snowflake::BUILT_IN,
    bigquery::BUILT_IN,
    redshift::BUILT_IN,
    pubsub::SOURCE,
    pubsub::SINK,
    salesforce::ROWS,
    salesforce::CHANGE_EVENTS,
    salesforce::PLATFORM_EVENTS,
    objects::S3,
    objects::GCS,
    objects::AZURE,
    iceberg::BUILT_IN,
];
