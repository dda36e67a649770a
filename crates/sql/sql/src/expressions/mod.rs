//! Expressions: compiled once against the columns of a query, then evaluated for each row.

mod arithmetic;
mod coercion;
mod compile;
mod lambdas;
mod like;
mod models;
mod scope;
#[cfg(test)]
mod tests;

pub(crate) use self::coercion::fitted;
pub(crate) use self::compile::{Compiled, compile, condition, constant, no_signature, slot_of};
pub(crate) use self::lambdas::NAMES as LAMBDA_FUNCTIONS;
pub(crate) use self::models::{ModelCall, ModelTask, model_request};
pub(crate) use self::scope::{
    Cells, PSEUDO_COLUMNS, Scope, ScopeColumn, Slot, WINDOW_COLUMNS, is_pseudo_column,
};
