//! Warnings about lost records, restores that have not ended, certificates, the directory and the audit log.

use std::collections::BTreeMap;

use ottla_controller::incidents::{CertificateProblem, IncidentReport, OpenRestore, SecurityIncident};
use ottla_wire::KafkaString;

use super::concern::{Concern, Moment, count, names};
use super::memory::MemoryReports;
use super::scrub::ScrubReports;

/// After a power failure, every partition of a cluster may be affected.
const LOSSES_NAMED_MAX: usize = 100;

/// The reports of all brokers, with each incident once.
#[derive(Debug, Clone, Default)]
pub(crate) struct Incidents {
    /// The lowest offset of each partition's losses; -1 if one is unknown.
    losses: BTreeMap<(KafkaString, i32), i64>,
    last_loss_ms: i64,
    restores: BTreeMap<KafkaString, OpenRestore>,
    /// Each with its nodes.
    certificates: Vec<(CertificateProblem, Vec<i32>)>,
    /// Each with its nodes.
    pub(crate) security: BTreeMap<SecurityIncident, Vec<i32>>,
    pub(crate) scrubs: ScrubReports,
    pub(crate) memory: MemoryReports,
}

impl Incidents {
    pub(crate) fn add(&mut self, broker: i32, report: IncidentReport) {
        for loss in report.losses {
            let from = self.losses.entry((loss.topic, loss.partition)).or_insert(loss.from);
            *from = loss.from.min(*from);
            self.last_loss_ms = self.last_loss_ms.max(loss.time_ms);
        }
        self.restores.extend(report.restores.into_iter().map(|restore| (restore.name.clone(), restore)));
        for problem in report.certificates {
            match self.certificates.iter_mut().find(|(known, _)| *known == problem) {
                Some((_, nodes)) => nodes.push(broker),
                None => self.certificates.push((problem, vec![broker])),
            }
        }
    }

    pub(crate) fn concerns(&self, now_ms: i64) -> impl Iterator<Item = Concern> {
        let certificates = self.certificates.iter().map(|(problem, nodes)| certificate(problem, nodes));
        certificates
            .chain(self.restores.values().map(restore))
            .chain(self.loss(now_ms))
            .chain(self.security.iter().map(security))
            .chain(self.scrubs.concerns())
            .chain(self.memory.concerns())
    }

    /// Names the partitions of users, since they need each offset to send records again.
    fn loss(&self, now_ms: i64) -> Option<Concern> {
        let (mut own, mut internal) = (Vec::new(), Vec::new());
        for ((topic, partition), from) in &self.losses {
            let offset = if *from < 0 { "an unknown offset".to_owned() } else { format!("offset {from}") };
            let list = if is_of_brokers(topic) { &mut internal } else { &mut own };
            list.push(format!("{topic}-{partition} from {offset}"));
        }
        if own.len() > LOSSES_NAMED_MAX {
            own.truncate(LOSSES_NAMED_MAX);
            own.push("others that ottla scrub --status lists".to_owned());
        }
        own.extend((!internal.is_empty()).then(|| names(&internal)));
        if own.is_empty() {
            return None;
        }
        let since = Moment::new(self.last_loss_ms, now_ms);
        let partitions = count(self.losses.len(), "partition", "partitions");
        let text = format!(
            "{partitions} may have lost records: {}. The last loss was at {}.",
            own.join(", "),
            since.text
        );
        let remedy = "A replica that was out of sync, had a new or damaged disk, or had lost power became the leader; new records reuse \
                      these offsets. Records in tiered storage are kept. Produce the lost records again, or restore them from a backup: \
                      ottla restore URL --until TIME --topics TOPIC --rename TOPIC=COPY. If read_committed consumers are stalled, run \
                      ottla transactions find-hanging. This warning is shown for 24 hours.";
        Some(Concern { since: Some(since), ..Concern::urgent(text, remedy) })
    }
}

/// Whether the brokers keep their own state in this topic.
pub(super) fn is_of_brokers(topic: &str) -> bool {
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "__remote_log_metadata"]
        .contains(&topic)
}

fn restore(OpenRestore { name, source, topics }: &OpenRestore) -> Concern {
    let rest = format!("To give up the missing records instead: ottla mirror promote {name} --now");
    let remedy = match name.as_str() {
        "recover-tiers" => "run it again: ottla recover tiers --config FILE. Deleting these topics would delete their records in remote storage.".to_owned(),
        // Earlier releases have stored the backup without the options, under a name with one number.
        short if short.matches('-').count() < 2 => format!("run the same restore from {source} again. {rest}"),
        _ => format!("continue it: `ottla restore {source}`. {rest}"),
    };
    let text = format!(
        "{} no writes until a restore has ended: {}",
        count(topics.len(), "topic accepts", "topics accept"),
        names(topics)
    );
    Concern::urgent(text, format!("If the command has stopped, {remedy}"))
}

fn security((problem, nodes): (&SecurityIncident, &Vec<i32>)) -> Concern {
    let text = format!("{}. Nodes: {}", problem.text, names(nodes));
    Concern { is_urgent: problem.is_urgent, ..Concern::mild(text, problem.remedy.as_str()) }
}

fn certificate(problem: &CertificateProblem, nodes: &[i32]) -> Concern {
    let noun = if nodes.len() == 1 { "node" } else { "the nodes" };
    let text = format!("On {noun} {}, {}. Ports: {}", names(nodes), problem.text, names(&problem.ports));
    let remedy = "Replace the file. The node reloads it within seconds, and keeps its old certificates until the new ones are usable.";
    Concern { is_urgent: problem.is_expired, ..Concern::mild(text, remedy) }
}

#[cfg(test)]
mod tests {
    use ottla_controller::incidents::PartitionLoss;

    use super::*;

    /// The one warning if two brokers send this report.
    fn concern(report: &IncidentReport) -> Concern {
        let mut incidents = Incidents::default();
        (1..=2).for_each(|broker| incidents.add(broker, report.clone()));
        let [concern]: [Concern; 1] = incidents.concerns(0).collect::<Vec<_>>().try_into().unwrap();
        concern
    }

    #[test]
    fn every_partition_of_users_is_named_with_its_lowest_offset() {
        let loss =
            |topic: &str, partition, from| PartitionLoss { topic: topic.into(), partition, from, time_ms: 0 };
        let losses = (0..9).flat_map(|index| {
            [loss("t", index, 7), loss("t", index, 90), loss("__consumer_offsets", index, -1)]
        });
        let text = concern(&IncidentReport { losses: losses.collect(), ..IncidentReport::default() }).text;
        assert!((0..9).all(|index| text.contains(&format!(" t-{index} from offset 7,"))), "{text}");
        assert!(
            text.starts_with("18 partitions may have lost") && text.contains("unknown offset and 4 more"),
            "{text}"
        );
    }

    #[test]
    fn half_restored_topic_gets_the_command_that_continues() {
        for (name, command) in [
            ("restore-0000000a-0000000b", "`ottla restore /b --run 7`"),
            ("restore-0000000a", "the same restore"),
            ("recover-tiers", "ottla recover tiers"),
        ] {
            let restores = vec![OpenRestore {
                name: name.into(),
                source: "/b --run 7".into(),
                topics: vec!["before".into()],
            }];
            let Concern { text, remedy, .. } =
                concern(&IncidentReport { restores, ..IncidentReport::default() });
            assert!(text.ends_with(": before") && remedy.contains(command), "{text} {remedy}");
            assert_eq!(remedy.contains("promote"), name != "recover-tiers");
        }
    }

    #[test]
    fn shared_certificate_is_named_once_and_urgent_when_expired() {
        for is_expired in [false, true] {
            let certificates =
                vec![CertificateProblem { text: "it ends".into(), is_expired, ports: vec!["SSL".into()] }];
            let found = concern(&IncidentReport { certificates, ..IncidentReport::default() });
            assert_eq!(
                (found.text.as_str(), found.is_urgent),
                ("On the nodes 1, 2, it ends. Ports: SSL", is_expired)
            );
        }
    }
}
