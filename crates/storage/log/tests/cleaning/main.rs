//! Compaction of a log: its rules, and crashes and failures on the way.

#![expect(clippy::unwrap_used, reason = "a failed step of a test is a failed test")]

#[path = "../common/mod.rs"]
mod common;
mod failures;
mod rig;
mod rules;
