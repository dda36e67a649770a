//! The services beside Kafka, and the tools that call them.

pub(crate) mod access;
pub(crate) mod backup;
mod compacted_topic;
pub(crate) mod connect;
pub(crate) mod connector;
pub(crate) mod console;
pub(crate) mod console_api;
pub(crate) mod console_clusters;
pub(crate) mod deploy;
pub(crate) mod forget;
pub(crate) mod mcp;
pub(crate) mod mirror;
pub(crate) mod model;
pub(crate) mod query;
pub(crate) mod registry;
pub(crate) mod restore;
pub(crate) mod schema;
pub(crate) mod secrets;
pub(crate) mod sql;
pub(crate) mod standalone;
pub(crate) mod team;
pub(crate) mod webhook;
