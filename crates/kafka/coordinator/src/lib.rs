//! What the coordinators of groups, transactions and share groups have in common.
//!
//! Each coordinator is a state machine for one partition of an internal topic: it takes a request and the time ([`Now`]), and
//! returns replies ([`Reply`]) and records to append ([`Write`]). This crate has the parts that are the same for all of them:
//! [`Token`]s that name requests, [`Writes`] in flight, [`Timers`], and the hash that assigns an id to a partition
//! ([`partition_for`]).
//!
//! It does no IO and never reads a clock or a random number. Start at [`Write`]; the coordinators are in `ottla-group`,
//! `ottla-txn` and `ottla-share`.

mod append_error;
mod java;
mod record;
mod reply;
mod timers;
mod transaction;
mod writes;

pub use append_error::append_error;
pub use java::{partition_for, string_hash};
pub use ottla_record::Now;
pub use record::CoordinatorRecord;
pub use reply::{Reply, Token};
pub use timers::Timers;
pub use transaction::{TransactionEnd, TransactionalProducer, WriteTransaction};
pub use writes::{PendingWrite, Write, WriteId, Writes};
