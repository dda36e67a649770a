//! Connectors for PostgreSQL, MySQL and MariaDB.
//!
//! [`postgres`] and [`mysql`] read the databases' logs and write Debezium's events. [`jdbc`] queries tables and writes to them.
//! [`databases`] has the clients that all three use.

mod chunks;
pub mod databases;
pub mod jdbc;
pub mod mysql;
pub mod postgres;
#[cfg(test)]
mod testing;
