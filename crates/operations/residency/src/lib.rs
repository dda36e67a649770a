//! Residency: which racks may hold the records of a topic.
//!
//! Start with [`Region`], the value of a topic's [`PLACEMENT`]. [`PrefixRules`] give a region to topics by their names. The controller
//! writes that region into each topic's own key, so that all other code needs only the topic's configuration.
//!
//! The crate does no IO, and says only where records are stored, never who may read them.

pub mod messages;
mod prefixes;
mod region;

pub use prefixes::PrefixRules;
pub use region::{Breach, InvalidRule, Region, rack_text};

/// The key of a topic with its [`Region`].
pub const PLACEMENT: &str = "ottla.placement";
/// The key of the cluster with its [`PrefixRules`].
pub const PREFIXES: &str = "ottla.placement.prefixes";
/// The key of the cluster with the rack that the store of tiered storage counts as.
pub const STORE_RACK: &str = "ottla.remote.storage.rack";
/// Nodes that know these keys register with level 1 of this feature. It is never finalized.
pub const FEATURE: &str = "ottla.residency.version";
