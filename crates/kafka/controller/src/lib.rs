//! The state of a cluster, built from the metadata log, and the decisions of its controller.
//!
//! Decisions are returned as metadata records, and the state changes only by replaying such records. The crate never
//! does IO, reads no clock and generates no random numbers; callers pass all three.
//!
//! Start with [`MetadataLoader`](image::MetadataLoader), which every broker uses to follow the metadata log, and with
//! [`Controller`], which processes requests in the active controller. [`features`] lists the features and their
//! dependencies.

pub mod audit;
mod controller;
pub mod features;
pub mod health;
pub mod image;
pub mod incidents;
pub mod log_ends;
mod outcome;
pub mod scrub;
pub mod security_tables;
pub mod state_topics;

pub use controller::{
    ActivationError, Controller, ControllerOptions, MutationClient, RandomBytes, UpdatedFeatures, Via,
    place_replicas, topic_name_fault,
};
pub use outcome::{Outcome, VersionedRecord};
