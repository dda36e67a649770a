//! A simulated disk and clock, and random numbers. Every run can be repeated from its seed.
//!
//! Start with [`SimDisk`]. It keeps the current and the durable state of all files: [`SimDisk::crash`] returns one
//! possible state after a power loss, [`SimDisk::kill`] the one after a crash of the process. Faults come from rules
//! ([`FaultRule`]), at random ([`FaultRates`]) or from limits ([`SimDisk::set_capacity`], [`SimDisk::set_read_only`]).

mod clock;
mod counters;
mod crash;
mod dice;
mod disk;
mod fault;
mod file;
mod state;
mod survival;
mod tree;

pub use clock::SimClock;
pub use counters::{SimCounters, SimEvent};
pub use crash::{CrashOptions, Growth, NamesAfterCrash};
pub use dice::Dice;
pub use disk::{Corruption, SimDisk};
pub use fault::{Failure, Fault, FaultRates, FaultRule, Names, Operation, PlantedBug};
