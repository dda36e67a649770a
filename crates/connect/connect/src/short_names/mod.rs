//! The settings that `ottla connector create` adds for a short name such as `debezium-postgres`. A class name gets the defaults of
//! its Java class, so that existing configurations keep the form of their events.

pub(crate) mod jdbc;
pub(crate) mod mysql;
pub(crate) mod postgres;
pub(crate) mod sinks;
pub(crate) mod tables;
