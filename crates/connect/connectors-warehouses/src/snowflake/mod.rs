//! Topics as tables of Snowflake, by Snowpipe Streaming.
//!
//! Each partition has a channel, whose token is the offset of its last row. Rows for a table with a key stream into a table of changes,
//! from which a statement merges them.

mod channel;
mod client;
pub mod keys;
mod merge;
mod naming;
mod rows;
mod swap;
mod target;
mod types;

use ottla_connect_core::BuiltIn;

use crate::tables::warehouse::built_in;

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = built_in::<target::Snowflake>(keys::CLASS);
