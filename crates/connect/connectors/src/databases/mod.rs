//! Clients of PostgreSQL, MySQL and MariaDB, for the connectors that read logs, query tables and write to them.

#[cfg(feature = "mysql")]
pub mod mysql;
#[cfg(feature = "postgres")]
pub mod postgres;
pub(crate) mod reader;
pub(crate) mod socket;

pub use reader::DecodeError;
