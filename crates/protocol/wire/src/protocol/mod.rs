//! Messages within messages: subscriptions, assignments, and principals.

pub mod connect;
pub mod consumer_assignment;
pub mod consumer_subscription;
pub mod principal;
pub mod streams;
