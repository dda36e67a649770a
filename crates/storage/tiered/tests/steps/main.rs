//! The steps of one leader, on a store in memory. `sim remote` tests several nodes.

mod damage;
mod erasure;
mod recovery;
mod rig;
