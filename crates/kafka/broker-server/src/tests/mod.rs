//! The parts of a broker, as requests see them.

mod contracts;
mod fetchers;
mod groups;
mod metrics;
mod mirrors;
mod shares;
mod tiered;
mod transactions;
mod zones;
