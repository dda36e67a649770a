//! Records in and out without a Kafka client: webhooks, by which services such as Stripe and GitHub report events, a REST proxy with
//! Confluent's API, and MQTT.
//!
//! [`webhook`], [`rest`] and [`mqtt`] are the three doors. Each decides without IO, and has its listener and Kafka clients in a module
//! `server`. [`shared`] has what more than one of them needs. Logins, rights and quotas come from the
//! [`ServiceContext`](ottla_service::ServiceContext) of each door. All its callers share the node's own clients, so a door must check
//! the caller's right before it writes or shows anything.
//!
//! Nothing is answered with success before all in-sync replicas have it. Start at `webhook/server/answer.rs`, `rest/server/answer.rs`
//! or `mqtt/server/client.rs`: they take a request through all steps.

pub mod mqtt;
pub mod rest;
pub mod shared;
#[cfg(test)]
mod tests;
pub mod webhook;
