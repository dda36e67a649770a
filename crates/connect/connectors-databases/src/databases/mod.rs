//! Clients of PostgreSQL, MySQL and MariaDB, for the connectors that read logs, query tables and write to them.

pub mod mysql;
pub mod postgres;
pub(crate) mod reader;

pub use reader::DecodeError;
