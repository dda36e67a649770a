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
    /// The function for texts that may be times or numbers.
    pub(crate) fn by_value(&'static self) -> &'static Self {
        match self.name {
            "MIN" => &extremes::MIN_BY_VALUE,
            "MAX" => &extremes::MAX_BY_VALUE,
            "TOPK" => &top::TOPK_BY_VALUE,
            "TOPKDISTINCT" => &top::TOPKDISTINCT_BY_VALUE,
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
