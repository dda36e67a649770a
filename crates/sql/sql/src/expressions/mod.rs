//! Expressions: compiled once against the columns of a query, then evaluated for each row.

mod arithmetic;
mod by_value;
mod coercion;
mod compile;
mod lambdas;
mod like;
mod models;
mod scope;
#[cfg(test)]
mod tests;

pub(crate) use self::by_value::{is_by_value, spelling_of};
pub(crate) use self::coercion::fitted;
pub use self::compile::constant;
pub(crate) use self::compile::{Compiled, compile, condition, no_signature, slot_of};
pub(crate) use self::lambdas::NAMES as LAMBDA_FUNCTIONS;
pub(crate) use self::models::model_request;
pub use self::models::{ModelCall, ModelTask};
pub use self::scope::{Cells, is_pseudo_column};
pub(crate) use self::scope::{PSEUDO_COLUMNS, Scope, ScopeColumn, Slot, WINDOW_COLUMNS};
