//! Sinks for warehouses, Iceberg, OpenSearch, Redis and object stores, one folder each.
//!
//! All but [`objects`] have a target of the table writer in `tables`: start there.

pub mod bigquery;
pub mod clickhouse;
pub mod iceberg;
pub mod objects;
pub mod opensearch;
pub mod redis;
pub mod redshift;
pub mod snowflake;
mod tables;
