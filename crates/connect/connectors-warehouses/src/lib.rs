//! Sinks for warehouses, Iceberg and object stores, one folder each.
//!
//! All but [`objects`] are targets of the table writer in `tables`: start there.

pub mod bigquery;
pub mod clickhouse;
pub mod iceberg;
pub mod objects;
pub mod redshift;
pub mod snowflake;
mod tables;
