//! Simulators: Ottla's real code on a simulated disk, network and clock, checked after every crash.
//!
//! Everything in a run follows from its seed: configuration, workload, faults, and what a disk keeps after a power
//! loss. The same seed repeats the same run, so a failure is a number to run again. Each simulator keeps a `Truth`, its
//! own record of what must hold. The crate never touches a real disk, reads no clock, and shares no code with the code
//! under test except for reading and building batches.
//!
//! Start at [`log`], the log of one partition. The others: [`compaction`] (a log that the cleaner compacts),
//! [`erasure`] (a log from which records are erased), [`journal`] (logs that are flushed through a journal),
//! [`cluster`] (the quorum of controllers), [`replicas`] (replication between brokers), [`repair`] (replicas with damaged files), [`group`] (the groups of one
//! coordinator), [`txn`] (transactions), [`share`] (a share group), [`remote`] (tiered storage), [`residency`] (regions of topics),
//! [`zones`] (records that cross through the store) and [`balance`] (plans
//! that move partitions).

pub mod balance;
pub mod cluster;
pub mod compaction;
mod controller;
pub mod erasure;
pub mod group;
pub mod journal;
pub mod log;
pub mod remote;
pub mod repair;
pub mod replicas;
pub mod residency;
mod rounds;
pub mod share;
pub mod txn;
pub mod zones;
