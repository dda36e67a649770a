//! Warnings about partitions. A remedy that can lose records comes last, and leaves the choice of the topic to the reader while a
//! better one is left.

use std::collections::BTreeSet;

use super::concern::{Concern, NAMES_MAX, count, names};
use super::health::{ClusterView, TopicSummary};
use super::incidents::is_of_brokers;

const ELECTION: &str = "ottla leader-election --election-type unclean";

/// A partition without a leader, or an under-replicated one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DegradedPartition {
    pub(crate) index: i32,
    /// The size of its ISR.
    pub(crate) in_sync: usize,
    /// The replicas that are out of sync; without a leader, all.
    pub(crate) absent: Vec<i32>,
}

type Named<'a> = (&'a TopicSummary, &'a DegradedPartition);

impl ClusterView {
    pub(super) fn partition_concerns(&self) -> Vec<Concern> {
        let of = |list: fn(&TopicSummary) -> &Vec<DegradedPartition>| {
            self.topics
                .iter()
                .flat_map(move |topic| list(topic).iter().map(move |partition| (topic, partition)))
        };
        let (waiting, stranded): (Vec<Named<'_>>, Vec<_>) =
            of(|topic| &topic.leaderless).partition(|named| self.way_back(&[*named]).is_some());
        let behind: Vec<Named<'_>> = of(|topic| &topic.under_replicated).collect();
        let refusing: Vec<Named<'_>> = behind
            .iter()
            .copied()
            .filter(|(topic, partition)| partition.in_sync < topic.min_in_sync)
            .collect();
        let leaderless = |partitions| {
            sentence(partitions, ["has", "have"], "no leader and can neither be read nor written")
        };
        let way_back = |partitions| {
            self.way_back(partitions).unwrap_or_else(|| {
                "The replicas are catching up. If they do not, see the logs of the brokers.".to_owned()
            })
        };
        let found = [
            leaderless(&waiting).map(|text| {
                let last = "Only if that broker's data is permanently lost, elect an out-of-sync replica, which loses the records that the \
                    replica lacks";
                Concern::urgent(text, format!("{} {last}: {ELECTION} --topic TOPIC --partition N", way_back(&waiting)))
            }),
            leaderless(&stranded).map(|text| Concern::urgent(text, election(&stranded, &waiting))),
            sentence(&refusing, ["is", "are"], "below min.insync.replicas, so producers with acks=all fail").map(|text| {
                let last = "If availability matters more than durability: ottla configs --alter --topic TOPIC --add-config min.insync.replicas=1";
                Concern::urgent(text, format!("{} {last}", way_back(&refusing)))
            }),
            sentence(&behind, ["is", "are"], "under-replicated").map(|text| Concern::mild(text, way_back(&behind))),
            self.single_replicas(),
        ];
        found.into_iter().flatten().collect()
    }

    /// What brings absent replicas back; none if their brokers and disks work.
    fn way_back(&self, partitions: &[Named<'_>]) -> Option<String> {
        let absent: BTreeSet<i32> =
            partitions.iter().flat_map(|(_, partition)| partition.absent.iter().copied()).collect();
        if let Some(gone) = absent.iter().find(|id| self.cluster.nodes.iter().all(|node| node.id != **id)) {
            return Some(format!(
                "Broker {gone} is not in the cluster. Start it, or, if it will not return, move its replicas: `ottla drain {gone}`."
            ));
        }
        let down: Vec<i32> =
            absent.iter().copied().filter(|id| !self.is_up(*id) || self.silent.contains(id)).collect();
        match down[..] {
            [] => {
                let disk = self.disks.iter().find(|disk| !disk.is_online && absent.contains(&disk.node))?;
                Some(format!("Repair {} on node {}, and restart that node.", disk.path, disk.node))
            }
            [broker] => Some(format!("Start broker {broker}.")),
            _ => Some(format!("Start the brokers {}.", names(&down))),
        }
    }

    /// A cluster that has grown from one node keeps the state of groups and transactions on single disks.
    fn single_replicas(&self) -> Option<Concern> {
        let single = self.topics.iter().filter(|topic| topic.replicas == 1 && is_of_brokers(&topic.name));
        let single: Vec<&str> = single.map(|topic| topic.name.as_str()).collect();
        let brokers = self.cluster.nodes.iter().filter(|node| !node.is_fenced).count();
        (brokers > 1 && !single.is_empty()).then(|| {
            let text = format!("Internal topics with one replica, which become unavailable if one broker fails: {}", names(&single));
            Concern::mild(text, "Add replicas: ottla balance. For the other topics, too: ottla balance --replication-factor N")
        })
    }
}

/// An election in all partitions would also hit the `waiting` ones, whose best replica can still return.
fn election(stranded: &[Named<'_>], waiting: &[Named<'_>]) -> String {
    let one = |(topic, partition): &Named<'_>| {
        format!("`{ELECTION} --topic {} --partition {}`", topic.name, partition.index)
    };
    let commands = match waiting {
        [] => format!("{ELECTION} --all-topic-partitions"),
        _ => stranded.iter().take(NAMES_MAX).map(one).collect::<Vec<_>>().join(", "),
    };
    format!(
        "All brokers of these partitions are running, but no replica is known to have all records. If this persists and no old disk can be \
         recovered, elect the best remaining replica, which loses the records that the replica lacks: {commands}"
    )
}

/// Counts and names partitions. Internal ones are counted apart, since the overview's total leaves them out.
fn sentence(partitions: &[Named<'_>], [one, many]: [&str; 2], state: &str) -> Option<String> {
    let named = |is_internal: bool| -> Vec<String> {
        let chosen = partitions.iter().filter(|(topic, _)| topic.is_internal == is_internal);
        chosen.map(|(topic, partition)| format!("{}-{}", topic.name, partition.index)).collect()
    };
    let (own, internal) = (named(false), named(true));
    let counts = [(own.len(), "partition"), (internal.len(), "internal partition")];
    let counts = counts.iter().filter(|(number, _)| *number > 0);
    let counts: Vec<String> =
        counts.map(|(number, noun)| count(*number, noun, &format!("{noun}s"))).collect();
    let all = [own, internal].concat();
    let verb = if all.len() == 1 { one } else { many };
    (!all.is_empty()).then(|| format!("{} {verb} {state}: {}", counts.join(" and "), names(&all)))
}
