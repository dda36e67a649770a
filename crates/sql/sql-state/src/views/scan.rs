//! A request for some rows of a view from the stores of its tasks.

use std::ops::Range;

use ottla_vectors::Metric;
use serde_json::{Value, json};

use crate::state::Order;

/// The first rows in some ranges.
#[derive(Debug, Clone, PartialEq)]
pub struct Scan {
    /// The columns of the index whose sort keys the ranges have. Without one, they have the keys of records.
    pub index: Option<Vec<String>>,
    /// Ascending, and without overlaps.
    pub ranges: Vec<Range<Vec<u8>>>,
    pub order: Order,
    /// The most rows to return.
    pub count: usize,
    /// With this, the rows are ordered by their distance, and `index` has the column of their vectors.
    pub search: Option<VectorSearch>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct VectorSearch {
    pub vector: Vec<f64>,
    pub metric: Metric,
}

impl VectorSearch {
    /// The numbers are sent as their bits, since both sides must compute the same distances.
    fn to_json(&self) -> Value {
        json!([self.metric.name(), Vec::from_iter(self.vector.iter().map(|number| number.to_bits()))])
    }

    fn from_json(json: &Value) -> Option<Self> {
        let (metric, bits): (String, Vec<u64>) = serde_json::from_value(json.clone()).ok()?;
        let vector = Vec::from_iter(bits.into_iter().map(f64::from_bits));
        let metric = Metric::named(&metric).filter(|metric| metric.distance(&vector, &vector).is_ok())?;
        Some(Self { vector, metric })
    }
}

impl Scan {
    /// The most ranges of a request.
    pub const RANGES_MAX: usize = 2000;

    /// The longest bound of a range.
    pub const BOUND_BYTES_MAX: usize = crate::state::SORT_KEY_BYTES_MAX - 1;

    pub fn to_json(&self) -> Value {
        let ranges: Vec<_> =
            self.ranges.iter().map(|range| [&range.start, &range.end].map(hex::encode)).collect();
        json!({
            "index": self.index, "ranges": ranges, "descending": self.order == Order::HighestFirst, "count": self.count,
            "search": self.search.as_ref().map(VectorSearch::to_json),
        })
    }

    /// `None` if the request is malformed or exceeds a limit.
    pub fn from_json(json: &Value) -> Option<Self> {
        let bound = |text: &Value| {
            hex::decode(text.as_str()?).ok().filter(|bound| bound.len() <= Self::BOUND_BYTES_MAX)
        };
        let ranges = json["ranges"].as_array().filter(|ranges| ranges.len() <= Self::RANGES_MAX)?;
        Some(Self {
            search: if json["search"].is_null() {
                None
            } else {
                Some(VectorSearch::from_json(&json["search"])?)
            },
            index: serde_json::from_value(json["index"].clone()).ok()?,
            ranges: ranges
                .iter()
                .map(|range| Some(bound(&range[0])?..bound(&range[1])?))
                .collect::<Option<_>>()?,
            order: if json["descending"].as_bool()? { Order::HighestFirst } else { Order::LowestFirst },
            count: json["count"].as_u64()?.try_into().ok()?,
        })
    }

    /// Merges the rows of all tasks, each with its position.
    pub fn merge<P: Ord>(&self, mut rows: Vec<(P, String)>) -> Vec<String> {
        rows.sort_unstable();
        if self.order == Order::HighestFirst {
            rows.reverse();
        }
        rows.into_iter().take(self.count).map(|(_, row)| row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_is_read_back_within_its_limits() {
        let ranges = vec![vec![0]..vec![0, 255], vec![1]..vec![2]];
        let mut scan = Scan {
            index: Some(vec!["a".to_owned()]),
            ranges,
            order: Order::HighestFirst,
            count: 2,
            search: Some(VectorSearch { vector: vec![0.1], metric: Metric::Dot }),
        };
        assert_eq!(Scan::from_json(&scan.to_json()).as_ref(), Some(&scan));
        assert_eq!(
            scan.merge([(2, "b"), (1, "c"), (3, "a")].map(|(at, row)| (at, row.to_owned())).into()),
            ["a", "b"]
        );

        scan.ranges[1].end = vec![2; 70_000];
        assert_eq!(Scan::from_json(&scan.to_json()), None);
    }
}
