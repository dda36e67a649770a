//! Warnings about damaged replicas, records without an intact copy, and brokers that are short of file descriptors.

use std::collections::{BTreeMap, BTreeSet};

use ottla_controller::scrub::ScrubReport;

use super::concern::{Concern, Moment, count, grouped, names};

const LOST_SCHEMAS: &str = "Records with the ids of lost schemas cannot be decoded until you import these schemas with their old ids. ";

/// The reports by broker.
#[derive(Debug, Clone, Default)]
pub(crate) struct ScrubReports(pub(crate) BTreeMap<i32, ScrubReport>);

impl ScrubReports {
    pub(crate) fn concerns(&self) -> impl Iterator<Item = Concern> {
        let short = self.0.iter().filter(|(_, report)| report.is_short_of_files()).map(|(broker, report)| {
            let needed = grouped(report.files_needed);
            let text = format!("Node {broker} needs {needed} open files, and its limit is {}.", grouped(report.files_max));
            let remedy = "Requests fail at the limit. Raise LimitNOFILE in the node's systemd unit, or ulimit -n, and restart it.";
            Concern { is_urgent: report.files_needed >= report.files_max, ..Concern::mild(text, remedy) }
        });
        self.lost().into_iter().chain(self.damaged()).chain(short)
    }

    /// The scrubber's line in `top`, once it has something to report.
    pub(crate) fn summary(&self, now_ms: i64) -> Option<String> {
        let verified: i64 = self.0.values().map(|report| report.verified_bytes).sum();
        let repaired: Vec<i32> =
            self.0.iter().filter(|(_, report)| report.repairs > 0).map(|(broker, _)| *broker).collect();
        let progress = match self.0.values().map(|report| report.last_pass_ms).min()? {
            0 if verified == 0 && repaired.is_empty() => return None,
            0 => format!("the first pass has verified {} MiB", grouped(verified >> 20)),
            oldest => format!("all replicas were verified by {}", Moment::new(oldest, now_ms).text),
        };
        if repaired.is_empty() {
            return Some(format!("Scrubber: {progress}."));
        }

        let repairs = count(self.0.values().map(|report| report.repairs as usize).sum(), "repair", "repairs");
        let last = Moment::new(self.0.values().map(|report| report.last_repair_ms).max()?, now_ms).text;
        let noun = if repaired.len() == 1 { "broker" } else { "brokers" };
        Some(format!("Scrubber: {progress}. {repairs} on {noun} {}, last at {last}.", names(&repaired)))
    }

    fn damaged(&self) -> Option<Concern> {
        let replicas = self.0.iter().flat_map(|(broker, report)| {
            report.damaged.iter().map(move |replica| {
                format!("{}-{} on broker {broker} {}", replica.topic, replica.partition, replica.state)
            })
        });
        let replicas = Some(replicas.collect::<Vec<_>>()).filter(|replicas| !replicas.is_empty())?;

        let text =
            format!("{} damaged: {}.", count(replicas.len(), "replica is", "replicas are"), names(&replicas));
        let remedy = "Brokers copy the missing records from the other replicas, so start any broker that is stopped. If a broker will not \
                      return, reassign its partitions. ottla scrub --status lists all damaged replicas.";
        Some(Concern::urgent(text, remedy))
    }

    fn lost(&self) -> Option<Concern> {
        // Each follower reports the same truncation.
        let lost = self.0.values().flat_map(|report| &report.lost);
        let lost: BTreeSet<_> =
            lost.map(|lost| (lost.topic.as_str(), lost.partition, lost.first, lost.last)).collect();
        let ranges = lost
            .iter()
            .map(|(topic, partition, first, last)| format!("{topic}-{partition} offsets {first} to {last}"));
        let ranges = Some(ranges.collect::<Vec<_>>()).filter(|ranges| !ranges.is_empty())?;

        let text = format!("Records were lost: {}.", names(&ranges));
        let remedy = "No replica had an intact copy, or a replica with a shorter log became the leader. Produce the records again, or \
                      restore them from a backup: ottla restore URL --topics TOPIC --rename TOPIC=COPY. ottla scrub --status lists all \
                      lost ranges. This warning is shown for 24 hours.";
        let has_schemas = lost.iter().any(|(topic, ..)| *topic == "_schemas");
        Some(Concern::urgent(text, [if has_schemas { LOST_SCHEMAS } else { "" }, remedy].concat()))
    }
}

#[cfg(test)]
mod tests {
    use ottla_controller::scrub::{DamagedReplica, LostRecords};

    use super::*;

    #[test]
    fn damage_losses_and_open_files_are_reported() {
        let report = ScrubReport {
            damaged: vec![DamagedReplica {
                topic: "a".into(),
                partition: 1,
                state: "lacks offsets 3 to 5".into(),
                is_blocked: false,
            }],
            lost: vec![LostRecords { topic: "b".into(), partition: 0, first: 7, last: 9, time_ms: 0 }],
            files_needed: 900,
            files_max: 1024,
            ..ScrubReport::default()
        };
        let texts: Vec<_> = ScrubReports([(2, report), (3, ScrubReport::default())].into())
            .concerns()
            .map(|concern| concern.text)
            .collect();

        assert_eq!(
            texts,
            [
                "Records were lost: b-0 offsets 7 to 9.",
                "1 replica is damaged: a-1 on broker 2 lacks offsets 3 to 5.",
                "Node 2 needs 900 open files, and its limit is 1,024.",
            ]
        );
    }

    #[test]
    fn summary_has_the_oldest_pass_and_all_repairs() {
        let report = |last_pass_ms, repairs| ScrubReport {
            last_pass_ms,
            repairs,
            last_repair_ms: repairs * 60_000,
            ..ScrubReport::default()
        };
        let reports = ScrubReports([(1, report(60_000, 0)), (2, report(600_000, 2))].into());

        assert_eq!(
            reports.summary(0).unwrap(),
            "Scrubber: all replicas were verified by 00:01 UTC. 2 repairs on broker 2, last at 00:02 UTC."
        );
        assert_eq!(ScrubReports([(1, report(0, 0))].into()).summary(0), None);
    }
}
