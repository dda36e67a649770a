//! Connectors for services that speak HTTP or gRPC, one folder each.
//!
//! [`cloud`] has gRPC and the signed logins, which the warehouses use too.

pub mod cloud;
pub mod elasticsearch;
pub mod http;
pub mod pubsub;
pub mod qdrant;
pub mod salesforce;
pub mod webhook;
