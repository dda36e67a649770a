//! Topics as tables of BigQuery: tables by its REST API, rows by its Storage Write API.
//!
//! Appended rows go to a stream of their partition, at an offset that is noted before. Upserts go to the table's default stream, with the
//! batch's stamp in their sequence number.

pub mod keys;
mod messages;
mod rest;
mod rows;
mod schema;
mod storage;
mod swap;
mod target;

use ottla_connect_core::BuiltIn;

use crate::tables::warehouse::built_in;

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = built_in::<target::BigQuery>(keys::CLASS);
