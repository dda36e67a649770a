//! The console's decisions, without IO and clock.

pub(crate) mod audit;
pub(crate) mod concern;
pub(crate) mod content;
pub(crate) mod dead_letter;
pub(crate) mod explanation;
pub(crate) mod filter;
pub(crate) mod group_health;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod json_path;
pub(crate) mod lag;
pub(crate) mod masks;
pub(crate) mod merge;
pub(crate) mod needle;
pub(crate) mod numeral;
pub(crate) mod placement;
pub(crate) mod progress;
pub(crate) mod range;
pub(crate) mod reset;
pub(crate) mod roles;
pub(crate) mod script;
pub(crate) mod secrets;
pub(crate) mod sql_key;
pub(crate) mod tail;
pub(crate) mod traffic;
pub(crate) mod units;
