//! Aggregate functions, with similar ones in one file.

mod attr;
mod avg;
mod collect;
mod correlation;
mod count;
mod count_distinct;
mod counts;
mod deviation;
mod extremes;
mod histogram;
mod offsets;
mod sum;
mod top;

use super::{Aggregate, Match, find};
use crate::types::{SqlType, Value};

pub(super) const ALL: &[&Aggregate] = &[
    &attr::ATTR,
    &avg::AVG,
    &collect::COLLECT_LIST,
    &collect::COLLECT_SET,
    &correlation::CORRELATION,
    &count::COUNT,
    &count_distinct::COUNT_DISTINCT,
    &offsets::EARLIEST_BY_OFFSET,
    &histogram::HISTOGRAM,
    &offsets::LATEST_BY_OFFSET,
    &extremes::MAX,
    &extremes::MIN,
    &deviation::STDDEV_SAMP,
    &deviation::STDDEV_SAMPLE,
    &sum::SUM,
    &sum::SUM_LIST,
    &top::TOPK,
    &top::TOPKDISTINCT,
];

impl Aggregate {
    /// The function for texts of ISO 8601.
    pub(crate) fn of_times(&'static self) -> &'static Self {
        match self.name {
            "MIN" => &extremes::MIN_OF_TIMES,
            "MAX" => &extremes::MAX_OF_TIMES,
            _ => self,
        }
    }

    /// The signature that matches the arguments.
    pub(crate) fn find(&self, arguments: &[Option<SqlType>]) -> Option<Match> {
        if self.name == top::TOPK.name {
            top::fit_columns(arguments)
        } else {
            find(self.signatures, arguments)
        }
    }
}

/// The items of a state that is an array.
fn items(state: Value) -> Vec<Value> {
    if let Value::Array(items) = state { items } else { Vec::new() }
}
