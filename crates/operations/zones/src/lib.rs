//! How the records of a topic with `ottla.cross.zone=store` get from one zone to another.
//!
//! A [`ClientZone`] names a replica in the client's zone as leader: the *entry*. Its [`Queue`] gathers produce requests, whose batches
//! become one object in the store. The entry then [forwards](messages) each request to the true leader, [`Packed`]: with a [`Reference`]
//! in place of the bytes after each batch's header. The leader appends as always, and keeps the [`References`] for its followers. A
//! [`Sweep`] deletes the objects after minutes.
//!
//! A producer that the wait would throttle gets the direct route by its [`Pace`]. [`Routes`] and a [`Link`] for each leader keep the order.
//!
//! No record depends on an object. A node that cannot read one asks for the bytes.
//!
//! The crate does no IO, and takes the time as milliseconds of a steady clock.
//!
//! A reference is used only if its batch header is identical to the header in the log, and only if the body passes the CRC check.
//! Otherwise the bytes are sent directly. Truncations and erasures therefore do not have to withdraw references.
//!
//! No decision compares the clocks of two machines: the entry itself drops a request that has missed its deadline, and the age of an
//! object is the time since a listing first showed it.

mod clients;
mod leader_clients;
mod link;
pub mod messages;
mod pace;
mod packed;
mod queue;
mod references;
mod routes;
mod sweep;
mod tickets;

pub use clients::{ClientRacks, ClientZone, is_tool};
pub use leader_clients::LeaderClients;
pub use link::{Forward, Lane, Link, Shipment};
pub use pace::Pace;
pub use packed::{Gap, ObjectId, Packed, Reference, body_of};
pub use queue::{Arrival, Direct, Limits, Queue, Way};
pub use references::References;
pub use routes::{Offer, Routes, Sequence, deadline};
pub use sweep::Sweep;
pub use tickets::Tickets;

/// The key of a topic. Its values are `direct` and `store`.
pub const CROSS_ZONE: &str = "ottla.cross.zone";

/// Brokers that forward requests, and take forwarded ones, register with level 1 of this feature. It is never finalized.
pub const FEATURE: &str = "ottla.zones.version";

/// Only brokers with this feature are named as entries. Those of earlier releases turn some consumers away, and read no compressed bundles. It is never finalized.
pub const ENTRY_FEATURE: &str = "ottla.zones.entry.version";

/// The brokers' key for topics without [`CROSS_ZONE`].
pub const CROSS_ZONE_DEFAULT: &str = "ottla.cross.zone.default";

/// The level of [`FEATURE`] of a broker whose own file has the default `store`. While that is rolled out, the others are no entries.
pub const LEVEL_OF_DEFAULT: i16 = 2;

/// The id of a topic, and the number of a partition.
pub type PartitionId = (ottla_wire::Uuid, i32);
