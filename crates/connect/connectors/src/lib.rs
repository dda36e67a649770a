//! Connectors that run in the node, without Java. Each has a folder, behind a feature of its name.
//!
//! What they decide is pure: bytes, events and the time go in, records and requests come out. Sockets live in a thin shell beside it.

#[cfg(feature = "warehouses")]
pub mod bigquery;
#[cfg(feature = "warehouses")]
pub mod clickhouse;
#[cfg(feature = "cloud")]
mod cloud;
#[cfg(any(feature = "mysql", feature = "postgres"))]
pub mod databases;
#[cfg(any(feature = "mysql", feature = "postgres"))]
pub mod debezium;
#[cfg(feature = "http")]
pub mod elasticsearch;
pub mod file;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "iceberg")]
pub mod iceberg;
#[cfg(feature = "jdbc")]
pub mod jdbc;
#[cfg(feature = "mongodb")]
pub mod mongodb;
#[cfg(feature = "mysql")]
pub mod mysql;
#[cfg(any(feature = "http", feature = "postgres", feature = "redis"))]
mod name_uuid;
#[cfg(feature = "objects")]
pub mod objects;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(any(feature = "http", feature = "jdbc", feature = "mongodb", feature = "objects", feature = "redis"))]
mod progress;
#[cfg(feature = "cloud")]
pub mod pubsub;
#[cfg(all(feature = "http", feature = "postgres"))]
pub mod qdrant;
#[cfg(feature = "redis")]
pub mod redis;
#[cfg(feature = "warehouses")]
pub mod redshift;
#[cfg(all(feature = "objects", feature = "redis", feature = "warehouses"))]
mod reference;
#[cfg(feature = "cloud")]
pub mod salesforce;
#[cfg(feature = "warehouses")]
pub mod snowflake;
#[cfg(feature = "warehouses")]
mod tables;
#[cfg(any(feature = "http", feature = "jdbc", feature = "mongodb", feature = "redis"))]
mod unavailable;
#[cfg(any(feature = "jdbc", all(feature = "http", feature = "postgres")))]
mod vector;
#[cfg(feature = "http")]
pub mod webhook;

use ottla_connect_core::{BuiltIn, RetainedLog};

#[cfg(all(feature = "objects", feature = "redis", feature = "warehouses"))]
pub use reference::reference_page;

/// Databases that keep their log until a connector has read it.
pub const RETAINED_LOGS: &[RetainedLog] = &[
    #[cfg(feature = "postgres")]
    postgres::RETAINED_LOG,
];

/// All connectors, in the order in which they are listed.
pub const CONNECTORS: &[BuiltIn] = &[
    file::SOURCE,
    file::SINK,
    #[cfg(feature = "mysql")]
    mysql::MARIADB,
    #[cfg(feature = "mysql")]
    mysql::MYSQL,
    #[cfg(feature = "postgres")]
    postgres::BUILT_IN,
    #[cfg(feature = "mongodb")]
    mongodb::SOURCE,
    #[cfg(feature = "mongodb")]
    mongodb::SINK,
    #[cfg(feature = "jdbc")]
    jdbc::DEBEZIUM,
    #[cfg(feature = "jdbc")]
    jdbc::CONFLUENT,
    #[cfg(feature = "jdbc")]
    jdbc::SOURCE,
    #[cfg(feature = "http")]
    elasticsearch::ELASTICSEARCH,
    #[cfg(feature = "http")]
    elasticsearch::OPENSEARCH,
    #[cfg(feature = "http")]
    elasticsearch::OPENSEARCH_4,
    #[cfg(feature = "http")]
    http::BUILT_IN,
    #[cfg(feature = "http")]
    webhook::BUILT_IN,
    #[cfg(feature = "redis")]
    redis::BUILT_IN,
    #[cfg(all(feature = "http", feature = "postgres"))]
    qdrant::BUILT_IN,
    #[cfg(feature = "warehouses")]
    clickhouse::BUILT_IN,
    #[cfg(feature = "warehouses")]
    snowflake::BUILT_IN,
    #[cfg(feature = "warehouses")]
    bigquery::BUILT_IN,
    #[cfg(feature = "warehouses")]
    redshift::BUILT_IN,
    #[cfg(feature = "cloud")]
    pubsub::SOURCE,
    #[cfg(feature = "cloud")]
    pubsub::SINK,
    #[cfg(feature = "cloud")]
    salesforce::ROWS,
    #[cfg(feature = "cloud")]
    salesforce::CHANGE_EVENTS,
    #[cfg(feature = "cloud")]
    salesforce::PLATFORM_EVENTS,
    #[cfg(feature = "objects")]
    objects::S3,
    #[cfg(feature = "objects")]
    objects::GCS,
    #[cfg(feature = "objects")]
    objects::AZURE,
    #[cfg(feature = "iceberg")]
    iceberg::BUILT_IN,
];
