//! The list of the connectors that run in the node, without Java, and those for files.
//!
//! What a connector decides is pure: bytes, events and the time go in, records and requests come out. Sockets live in a thin shell beside it.

pub mod file;
mod reference;

use ottla_connect_core::{BuiltIn, RetainedLog};
use ottla_connectors_databases::{jdbc, mysql, postgres};
use ottla_connectors_http::{elasticsearch, http, pubsub, qdrant, salesforce, webhook};
use ottla_connectors_mongodb as mongodb;
use ottla_connectors_warehouses::{
    bigquery, clickhouse, iceberg, objects, opensearch, redis, redshift, snowflake,
};

pub use reference::reference_page;

/// Databases that keep their log until a connector has read it.
pub const RETAINED_LOGS: &[RetainedLog] = &[postgres::RETAINED_LOG];

/// All connectors, in the order in which they are listed.
pub static CONNECTORS: &[BuiltIn] = &[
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
    opensearch::BUILT_IN,
    redis::TABLES,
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
