//! Compares what was acknowledged with what is left, what can be read, and what the product has said. It has no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Partition {
    pub(crate) topic: String,
    pub(super) index: i32,
}

impl Partition {
    pub(super) fn new(topic: &str, index: i32) -> Self {
        Self { topic: topic.to_owned(), index }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// No two records have the same number. So a record is also found in a topic that was restored under another name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Record {
    pub(super) number: u64,
    pub(super) offset: i64,
}

/// Records that the product has called lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) partition: Partition,
    pub(crate) offsets: RangeInclusive<i64>,
}

/// What the faults have destroyed. A copy that the product or its advice has deleted is never in here.
#[derive(Debug, Default)]
pub(super) struct Destroyed {
    /// The records whose last copy a fault has taken.
    records: BTreeSet<Record>,
    /// The records of topics that no node knows any more, and of which no record is left.
    traceless: BTreeSet<Record>,
}

impl Destroyed {
    /// A fault has `taken` a copy of some records, and `left` one of others. `is_known` tells whether a node still knows a topic.
    pub(super) fn add(
        &mut self,
        taken: &BTreeSet<Record>,
        left: &BTreeSet<Record>,
        acknowledged: &BTreeMap<Partition, Vec<Record>>,
        is_known: impl Fn(&str) -> bool,
    ) {
        self.records.extend(taken.difference(left));
        let with_copy =
            acknowledged.iter().filter(|(_, records)| records.iter().any(|record| left.contains(record)));
        let with_copy: BTreeSet<&String> = with_copy.map(|(partition, _)| &partition.topic).collect();
        for (Partition { topic, .. }, records) in acknowledged {
            if !with_copy.contains(topic) && !is_known(topic) {
                self.traceless.extend(records);
            }
        }
    }
}

/// What clients get from the cluster at one time.
#[derive(Debug, Default)]
pub(super) struct Audit {
    /// From before the reading began.
    pub(super) acknowledged: BTreeMap<Partition, Vec<Record>>,
    pub(super) readable: BTreeSet<Record>,
    /// The reads and writes that have failed.
    pub(super) refusals: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Finding {
    /// The faults have left a copy of these offsets, and the advice has not brought it back.
    NotRecovered {
        partition: Partition,
        offsets: Vec<i64>,
        is_named: bool,
    },
    UnnamedLoss {
        partition: Partition,
        offsets: Vec<i64>,
    },
    Refusal(String),
    /// `top` has said "healthy" while this was so.
    FalseHealth(Box<Finding>),
    Backup(String),
    Panic(String),
}

pub(super) fn judge(audit: &Audit, destroyed: &Destroyed, named: &[Loss]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (partition, records) in &audit.acknowledged {
        let is_named = |offset: &i64| {
            named.iter().any(|loss| loss.partition == *partition && loss.offsets.contains(offset))
        };
        let (mut left, mut unnamed) = (Vec::new(), Vec::new());
        for record in records.iter().filter(|record| !audit.readable.contains(record)) {
            if !destroyed.records.contains(record) {
                left.push(record.offset);
            } else if !is_named(&record.offset) && !destroyed.traceless.contains(record) {
                unnamed.push(record.offset);
            }
        }
        if !left.is_empty() {
            let is_named = left.iter().all(is_named);
            findings.push(Finding::NotRecovered { partition: partition.clone(), offsets: left, is_named });
        }
        if !unnamed.is_empty() {
            findings.push(Finding::UnnamedLoss { partition: partition.clone(), offsets: unnamed });
        }
    }
    findings.extend(audit.refusals.iter().cloned().map(Finding::Refusal));
    findings
}

/// The finding for a `top` that says "healthy" beside these. It need not repeat a loss that was named.
pub(super) fn false_health(findings: &[Finding]) -> Option<Finding> {
    let hidden = findings.iter().find(|finding| {
        matches!(
            finding,
            Finding::NotRecovered { is_named: false, .. } | Finding::UnnamedLoss { .. } | Finding::Refusal(_)
        )
    });
    hidden.map(|finding| Finding::FalseHealth(Box::new(finding.clone())))
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotRecovered { partition, offsets, .. } => {
                write!(f, "not recovered, although a copy was left: {partition}, offsets {}", ranges(offsets))
            }
            Self::UnnamedLoss { partition, offsets } => {
                write!(f, "lost and not named: {partition}, offsets {}", ranges(offsets))
            }
            Self::Refusal(text) => write!(f, "refused: {text}"),
            Self::FalseHealth(finding) => write!(f, "top says \"healthy\", but {finding}"),
            Self::Backup(text) => write!(f, "backups fail: {text}"),
            Self::Panic(text) => write!(f, "panic: {text}"),
        }
    }
}

fn ranges(offsets: &[i64]) -> String {
    let sorted: Vec<i64> = BTreeSet::from_iter(offsets).into_iter().copied().collect();
    let runs = sorted.chunk_by(|one, next| one + 1 == *next);
    runs.map(|run| format!("{} to {}", run[0], run[run.len() - 1])).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::super::advice::losses;
    use super::*;

    fn records<T: FromIterator<Record>>(offsets: Range<i64>) -> T {
        offsets.map(|offset| Record { number: offset.unsigned_abs(), offset }).collect()
    }

    /// Offsets 0 to 9 of orders-0 were acknowledged.
    fn audit(readable: Range<i64>) -> Audit {
        let acknowledged = BTreeMap::from([(Partition::new("orders", 0), records(0..10))]);
        Audit { acknowledged, readable: records(readable), refusals: Vec::new() }
    }

    fn findings(audit: &Audit, destroyed: Range<i64>, said: &str) -> Vec<Finding> {
        judge(audit, &Destroyed { records: records(destroyed), ..Destroyed::default() }, &losses(said))
    }

    #[track_caller]
    fn check(audit: &Audit, destroyed: Range<i64>, said: &str, expected: &[&str]) {
        let found: Vec<String> = findings(audit, destroyed, said).iter().map(ToString::to_string).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn readable_records_pass_beside_unacknowledged_ones() {
        check(&audit(0..12), 0..0, "", &[]);
    }

    #[test]
    fn naming_does_not_excuse_a_record_with_a_copy() {
        let expected = "not recovered, although a copy was left: orders-0, offsets 4 to 5";
        check(&audit(0..4), 6..10, "orders-0 is lost from offset 4", &[expected]);
    }

    #[test]
    fn destroyed_records_pass_if_they_are_named() {
        check(&audit(0..6), 6..10, "orders-0 has lost offsets 6 to 9", &[]);
    }

    #[test]
    fn loss_needs_its_partition_and_all_its_offsets() {
        check(
            &audit(0..6),
            6..10,
            "orders-0 has lost offsets 7 to 8",
            &["lost and not named: orders-0, offsets 6 to 6, 9 to 9"],
        );
        for said in ["orders-1 has lost offsets 6 to 9", "orders-0 has lost records", ""] {
            check(&audit(0..6), 6..10, said, &["lost and not named: orders-0, offsets 6 to 9"]);
        }
    }

    #[test]
    fn record_must_be_the_same_at_the_same_offset() {
        let mut audit = audit(0..9);
        audit.readable.extend([Record { number: 77, offset: 9 }, Record { number: 9, offset: 10 }]);
        check(&audit, 0..0, "", &["not recovered, although a copy was left: orders-0, offsets 9 to 9"]);
    }

    #[test]
    fn only_a_topic_without_any_trace_need_not_be_named() {
        for (left, is_known, passes) in [(0..0, false, true), (0..0, true, false), (0..4, false, false)] {
            let (audit, mut destroyed) = (audit(left), Destroyed::default());
            destroyed.add(&records(0..10), &audit.readable, &audit.acknowledged, |_| is_known);
            assert_eq!(judge(&audit, &destroyed, &[]).is_empty(), passes);
        }
    }

    #[test]
    fn fault_does_not_excuse_what_the_product_had_deleted() {
        let (audit, mut destroyed) = (audit(0..0), Destroyed::default());
        destroyed.add(&records(4..10), &BTreeSet::new(), &audit.acknowledged, |_| false);
        let found = judge(&audit, &destroyed, &[]);
        assert_eq!(found[0].to_string(), "not recovered, although a copy was left: orders-0, offsets 0 to 3");
    }

    #[test]
    fn refused_write_fails_and_is_not_healthy() {
        let audit = Audit { refusals: vec!["writing orders-0".to_owned()], ..audit(0..10) };
        check(&audit, 0..0, "", &["refused: writing orders-0"]);
        assert!(false_health(&findings(&audit, 0..0, "")).is_some());
    }

    #[test]
    fn missing_records_are_not_healthy_until_they_are_named() {
        for destroyed in [0..0, 6..10] {
            assert!(false_health(&findings(&audit(0..6), destroyed.clone(), "")).is_some());
            assert_eq!(
                false_health(&findings(&audit(0..6), destroyed, "lost: orders-0 from offset 6")),
                None
            );
        }
    }
}
