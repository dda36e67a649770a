//! A description of the cluster, and its warnings.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{ClusterDescription, QuorumDescription, QuorumReplica};

use super::concern::{Concern, names};
use super::incidents::Incidents;
use super::partition_health::DegradedPartition;
use super::tiers::Tiers;

/// What brings back a metadata quorum.
pub const QUORUM_REMEDY: &str = "Start controllers until a majority is running. If the majority is permanently lost, stop a surviving node \
                                 and check what can be recovered: ottla recover --config FILE";

/// Percent of free disk space below which there is a warning.
const FREE_PERCENT_MIN: i64 = 10;

/// Percent of free disk space below which the warning is urgent.
const FREE_PERCENT_URGENT: i64 = 3;

/// How long a controller may lag behind the metadata quorum.
const CONTROLLER_DELAY_MAX_MS: i64 = 15_000;

/// A description of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct ClusterView {
    pub(crate) cluster: ClusterDescription,
    /// Brokers that are not fenced, but do not answer.
    pub(crate) silent: Vec<i32>,
    /// None if the user may not describe it; an error if the controllers do not answer.
    pub(crate) quorum: Result<Option<QuorumDescription>, String>,
    /// Sorted by name.
    pub(crate) topics: Vec<TopicSummary>,
    pub(crate) disks: Vec<DiskSummary>,
    pub(crate) tiers: Tiers,
    pub(crate) incidents: Incidents,
    /// Errors of requests, such as missing rights.
    pub(crate) failures: Vec<String>,
}

/// A topic in a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TopicSummary {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) is_internal: bool,
    pub(crate) partitions: usize,
    /// The replication factor.
    pub(crate) replicas: usize,
    /// Partitions without a leader, in order.
    pub(crate) leaderless: Vec<DegradedPartition>,
    /// Under-replicated partitions.
    pub(crate) under_replicated: Vec<DegradedPartition>,
    /// Its `min.insync.replicas`; 0 if that is unknown.
    pub(crate) min_in_sync: usize,
    /// `local.retention.bytes` of a tiered topic that has this limit.
    pub(crate) local_retention_bytes: Option<i64>,
    /// How many of its replicas each broker has.
    pub(crate) replicas_by_broker: BTreeMap<i32, usize>,
    /// Brokers with offline replicas.
    pub(crate) missing_brokers: Vec<i32>,
    /// Bytes of all its replicas, if known.
    pub(crate) bytes: Option<i64>,
    /// Bytes in tiered storage, if it uses that and the brokers report them.
    pub(crate) remote_bytes: Option<i64>,
    /// Bytes of the largest replica of each partition.
    pub(crate) sizes: Vec<i64>,
}

/// A log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DiskSummary {
    pub(crate) node: i32,
    pub(crate) path: String,
    /// Whether it is online.
    pub(crate) is_online: bool,
    /// Bytes of the replicas in it.
    pub(crate) bytes: i64,
    /// Total and free bytes of its volume, if known.
    pub(crate) volume: Option<(i64, i64)>,
}

impl ClusterView {
    /// All warnings, urgent ones first. Warnings about groups come after those about the cluster, which may be their cause.
    pub(crate) fn concerns(&self, now_ms: i64, of_groups: &[Concern]) -> Vec<Concern> {
        let mut found = Vec::new();
        let down = self.down_nodes(now_ms);
        found.extend(self.down(&down));
        found.extend(self.silent.iter().filter(|broker| !down.contains(broker)).map(|broker| {
            let remedy = "Check the broker's log, and check that clients can reach its advertised address.";
            Concern::urgent(format!("Broker {broker} does not answer."), remedy)
        }));
        found.extend(self.partition_concerns());
        found.extend(self.disks.iter().filter_map(|disk| disk.concern(self)));
        found.extend(self.tiers.failures(None).map(|failure| failure.concern(now_ms)));
        found.extend(self.controllers(now_ms, &down));
        found.extend(self.incidents.concerns(now_ms));
        found.extend(self.empty_brokers());
        found.extend_from_slice(of_groups);
        found.sort_by_key(|concern| !concern.is_urgent);
        found
    }

    pub(super) fn is_up(&self, id: i32) -> bool {
        self.cluster.nodes.iter().any(|node| node.id == id && !node.is_fenced)
    }

    /// The ways to free a disk of a node, those that lose nothing first.
    fn space_remedy(&self, node: i32) -> String {
        let tiered = self
            .topics
            .iter()
            .filter(|topic| topic.remote_bytes.is_some() && topic.replicas_by_broker.contains_key(&node));
        let first = match tiered.max_by_key(|topic| topic.bytes) {
            None => String::new(),
            Some(topic) if self.tiers.failures(Some(&topic.name)).any(|failure| failure.holds_segments()) => {
                "Resolve the tiered storage warning first: segments stay on disk until they are copied, regardless of local.retention.bytes. ".to_owned()
            }
            Some(topic) if topic.local_retention_bytes == Some(0) => String::new(),
            Some(topic) => format!(
                "Lower the local retention of a tiered topic; its records remain in remote storage: ottla configs --alter --topic {} \
                 --add-config local.retention.bytes={}. ",
                topic.name,
                topic.sizes.iter().max().map_or(0, |bytes| topic.local_retention_bytes.unwrap_or(i64::MAX).min(*bytes) / 2)
            ),
        };
        format!(
            "{first}Enlarge the volume, or remove other files from it. Or move partitions to brokers with free space: ottla balance. If no \
             broker has space, first add one with ottla join. As a last resort, lower the retention, which loses older records, including \
             those in tiered storage: ottla configs --alter --topic TOPIC --add-config retention.ms=MS"
        )
    }

    /// Brokers that are fenced or gone, and controllers that have stopped fetching.
    fn down_nodes(&self, now_ms: i64) -> Vec<i32> {
        let mut nodes: BTreeSet<i32> = self.cluster.nodes.iter().map(|node| node.id).collect();
        nodes.extend(self.topics.iter().flat_map(|topic| &topic.missing_brokers));
        if let Ok(Some(quorum)) = &self.quorum {
            let voters = quorum.voters.iter().filter(|voter| voter.id != quorum.leader);
            let silent = voters.filter(|voter| {
                voter.last_fetch.is_some_and(|time| now_ms - time.0 > CONTROLLER_DELAY_MAX_MS)
            });
            nodes.extend(silent.map(|voter| voter.id));
        }
        nodes.into_iter().filter(|id| !self.is_up(*id)).collect()
    }

    fn down(&self, nodes: &[i32]) -> Option<Concern> {
        let text = match nodes {
            [] => return None,
            [node] => format!("Node {node} is down, or cannot reach the controllers."),
            _ => format!("The nodes {} are down, or cannot reach the controllers.", names(nodes)),
        };
        let remedy = "Start each affected node, or check its log. After a lost disk: ottla join ADDRESS --id ID. To remove a broker \
                      permanently: ottla drain ID --unregister";
        let is_urgent = self.topics.iter().any(|topic| !topic.leaderless.is_empty());
        Some(Concern { is_urgent, ..Concern::mild(text, remedy) })
    }

    fn controllers(&self, now_ms: i64, down: &[i32]) -> Vec<Concern> {
        let quorum = match &self.quorum {
            Ok(Some(quorum)) => quorum,
            Ok(None) => return Vec::new(),
            Err(error) => {
                let remedy =
                    format!("Metadata cannot be changed, and no leaders can be elected. {QUORUM_REMEDY}");
                return vec![Concern::urgent(format!("The controllers do not answer: {error}"), remedy)];
            }
        };
        let is_behind = |caught_up: i64| now_ms - caught_up > CONTROLLER_DELAY_MAX_MS;
        // A controller with a new disk fetches as an observer, while the quorum still waits for its old directory.
        let is_replaced = |voter: &&QuorumReplica| {
            let mut successors = quorum.observers.iter().filter(|observer| observer.id == voter.id);
            successors.any(|observer| {
                observer.directory_id != voter.directory_id && observer.last_fetch > voter.last_fetch
            })
        };
        let replaced: Vec<i32> = quorum.voters.iter().filter(is_replaced).map(|voter| voter.id).collect();
        let without_vote = |id: &i32| {
            let remedy = "On its machine, run: ottla join ADDRESS --config FILE";
            Concern::mild(format!("Controller {id} runs with a new disk, and has no vote."), remedy)
        };
        let mut found: Vec<Concern> = replaced.iter().map(without_vote).collect();
        let behind: Vec<i32> = quorum
            .voters
            .iter()
            .filter(|voter| {
                voter.id != quorum.leader && !down.contains(&voter.id) && !replaced.contains(&voter.id)
            })
            .filter(|voter| voter.last_caught_up.is_none_or(|time| is_behind(time.0)))
            .map(|voter| voter.id)
            .collect();
        if !behind.is_empty() {
            let text = format!("Controllers that lag behind the metadata quorum: {}", names(&behind));
            found.push(Concern::mild(
                text,
                "Check that they are running and can reach the other controllers.",
            ));
        }
        found
    }

    /// Brokers without replicas, if there are enough replicas for each broker to have several.
    fn empty_brokers(&self) -> Option<Concern> {
        let running = || self.cluster.nodes.iter().filter(|node| !node.is_fenced).map(|node| node.id);
        let replicas: usize = self.topics.iter().flat_map(|topic| topic.replicas_by_broker.values()).sum();
        let is_empty = |id: &i32| self.topics.iter().all(|topic| !topic.replicas_by_broker.contains_key(id));
        let empty: Vec<i32> = running().filter(is_empty).collect();
        let remedy = "Spread the partitions over all brokers: ottla balance. To remove a drained broker: ottla drain ID --unregister";
        (!empty.is_empty() && replicas >= 2 * running().count())
            .then(|| Concern::mild(format!("Brokers without partitions: {}", names(&empty)), remedy))
    }
}

impl TopicSummary {
    /// The partitions that have a leader.
    pub(crate) fn led_partitions(&self) -> impl Iterator<Item = i32> {
        (0..self.partitions as i32)
            .filter(|index| self.leaderless.binary_search_by_key(index, |partition| partition.index).is_err())
    }
}

impl DiskSummary {
    fn concern(&self, view: &ClusterView) -> Option<Concern> {
        let Self { node, path, .. } = self;
        if !self.is_online {
            let remedy = "Other brokers lead its partitions if they have in-sync replicas. Repair the disk, then restart the node.";
            return Some(Concern::urgent(
                format!("The log directory {path} on node {node} is offline."),
                remedy,
            ));
        }
        let (total, free) = self.volume.filter(|(total, _)| *total > 0)?;
        let percent = (i128::from(free) * 100 / i128::from(total)) as i64;
        if percent >= FREE_PERCENT_MIN {
            return None;
        }
        let text = format!("The disk of {path} on node {node} is nearly full: {percent} % is free.");
        let remedy = view.space_remedy(*node);
        Some(if percent < FREE_PERCENT_URGENT {
            Concern::urgent(text, remedy)
        } else {
            Concern::mild(text, remedy)
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::Address;
    use ottla_client::admin::ClusterNode;
    use ottla_record::{LeaderEpoch, Offset, Timestamp};
    use ottla_wire::Uuid;

    use super::*;

    const NOW: i64 = 1_000_000;

    #[test]
    fn broker_that_does_not_answer_is_named() {
        let concerns = ClusterView { silent: vec![2], ..view() }.concerns(NOW, &[]);
        assert!(concerns[0].is_urgent && concerns[0].text == "Broker 2 does not answer.", "{concerns:?}");
    }

    fn view() -> ClusterView {
        let node = |id| ClusterNode { id, address: Address::new("h", 9092), rack: None, is_fenced: false };
        let voter = |id, caught_up| QuorumReplica {
            id,
            directory_id: Uuid::ZERO,
            log_end_offset: Offset(9),
            last_fetch: None,
            last_caught_up: Some(Timestamp(caught_up)),
        };
        ClusterView {
            silent: Vec::new(),
            cluster: ClusterDescription {
                cluster_id: Some("c".to_owned()),
                controller: Some(1),
                nodes: vec![node(1), node(2)],
                authorized_operations: None,
            },
            quorum: Ok(Some(QuorumDescription {
                leader: 1,
                leader_epoch: LeaderEpoch(3),
                high_watermark: Offset(9),
                voters: vec![voter(1, NOW), voter(2, NOW - 500)],
                observers: Vec::new(),
                nodes: Vec::new(),
            })),
            topics: vec![TopicSummary {
                name: "orders".to_owned(),
                partitions: 3,
                ..TopicSummary::default()
            }],
            disks: Vec::new(),
            tiers: Tiers::default(),
            incidents: Incidents::default(),
            failures: Vec::new(),
        }
    }

    fn texts(view: &ClusterView) -> Vec<String> {
        view.concerns(NOW, &[]).iter().map(|concern| format!("{} {}", concern.text, concern.remedy)).collect()
    }

    #[test]
    fn healthy_cluster_has_no_warnings() {
        assert_eq!(texts(&view()), [""; 0]);
    }

    #[test]
    fn warnings_about_groups_follow_those_about_the_cluster() {
        let mut view = view();
        view.topics[0].under_replicated = vec![degraded(0, &[2])];
        let groups = [Concern::urgent("Group a is stuck.", ""), Concern::mild("Group b has no members.", "")];
        let found: Vec<String> =
            view.concerns(NOW, &groups).into_iter().map(|concern| concern.text).collect();
        let expected =
            ["Group a is stuck.", "1 partition is under-replicated: orders-0", "Group b has no members."];
        assert_eq!(found, expected);
    }

    fn degraded(index: i32, absent: &[i32]) -> DegradedPartition {
        DegradedPartition { index, in_sync: 1, absent: absent.to_vec() }
    }

    #[test]
    fn partitions_without_a_leader_come_first() {
        let mut view = view();
        view.cluster.nodes[1].is_fenced = true;
        view.topics[0].under_replicated = vec![degraded(0, &[2]), degraded(1, &[2])];
        view.topics[0].leaderless = vec![degraded(2, &[1, 2])];
        let texts = texts(&view);
        assert!(texts[1].starts_with(
            "1 partition has no leader and can neither be read nor written: orders-2 Start broker 2."
        ));
        assert_eq!(texts[2], "2 partitions are under-replicated: orders-0, orders-1 Start broker 2.");
    }

    #[test]
    fn broker_with_a_new_disk_is_not_told_to_start() {
        let mut view = view();
        view.topics[0].leaderless = vec![degraded(0, &[1, 2])];
        view.topics[0].missing_brokers = vec![2];
        let text = texts(&view).concat();
        assert!(!text.contains("Start") && text.ends_with("unclean --all-topic-partitions"), "{text}");
    }

    #[test]
    fn election_spares_partitions_whose_broker_or_disk_can_return() {
        let (mut down, mut failed) = (view(), view());
        down.cluster.nodes[1].is_fenced = true;
        failed.disks.push(DiskSummary {
            node: 2,
            path: "/data".to_owned(),
            is_online: false,
            bytes: 0,
            volume: None,
        });
        for mut view in [down, failed] {
            view.topics[0].leaderless = vec![degraded(0, &[1]), degraded(1, &[1, 2])];
            let text = texts(&view).concat();
            let commands = ["--topic orders --partition 0", "--partition 1", "--all-topic-partitions"];
            assert_eq!(commands.map(|command| text.contains(command)), [true, false, false], "{text}");
        }
    }

    #[test]
    fn partition_below_min_isr_is_urgent() {
        let mut view = view();
        view.topics[0].under_replicated = vec![degraded(0, &[2])];
        for (min_in_sync, is_refusing) in [(1, false), (2, true)] {
            view.topics[0].min_in_sync = min_in_sync;
            let first = view.concerns(NOW, &[]).remove(0);
            assert_eq!([first.is_urgent, first.text.contains("acks=all")], [is_refusing; 2]);
        }
    }

    #[test]
    fn internal_topic_with_one_replica_is_named_unless_the_broker_is_alone() {
        let mut view = view();
        (view.topics[0].name, view.topics[0].replicas) = ("__consumer_offsets".to_owned(), 1);
        assert!(texts(&view)[0].contains("__consumer_offsets Add replicas: ottla balance."));
        view.cluster.nodes.pop();
        assert_eq!(texts(&view), [""; 0]);
    }

    #[test]
    fn full_disk_gets_the_local_limit_first_and_retention_last() {
        let mut view = view();
        view.topics[0].replicas_by_broker = BTreeMap::from([(1, 3)]);
        assert!(!view.space_remedy(1).contains("local.retention"));
        (view.topics[0].remote_bytes, view.topics[0].sizes) = (Some(0), vec![10, 800]);
        let remedy = view.space_remedy(1);
        let steps =
            ["orders --add-config local.retention.bytes=400", "ottla balance", "loses", "retention.ms"];
        assert!(steps.map(|step| remedy.find(step).unwrap()).is_sorted(), "{remedy}");
        view.topics[0].local_retention_bytes = Some(100);
        assert!(view.space_remedy(1).contains("local.retention.bytes=50. "));
    }

    #[test]
    fn replicas_of_an_unregistered_broker_are_to_be_moved() {
        let mut view = view();
        view.topics[0].under_replicated = vec![degraded(0, &[4])];
        view.topics[0].missing_brokers = vec![4];
        assert!(texts(&view)[1].ends_with("move its replicas: `ottla drain 4`."), "{:?}", texts(&view));
    }

    #[test]
    fn empty_broker_is_named_unless_there_is_little_to_spread() {
        let mut view = view();
        view.topics[0].replicas_by_broker = BTreeMap::from([(1, 3)]);
        assert_eq!(texts(&view), [""; 0]);
        view.topics[0].replicas_by_broker = BTreeMap::from([(1, 4)]);
        assert!(texts(&view)[0].starts_with("Brokers without partitions: 2 Spread"));
    }

    #[test]
    fn controller_with_a_new_disk_is_not_told_to_run() {
        let mut view = view();
        if let Ok(Some(quorum)) = &mut view.quorum {
            let running = QuorumReplica { last_fetch: Some(Timestamp(NOW)), ..quorum.voters[1] };
            quorum.observers.push(QuorumReplica { directory_id: Uuid([7; 16]), ..running });
            quorum.voters[1].last_caught_up = None;
        }
        let expected = "Controller 2 runs with a new disk, and has no vote. On its machine, run: ottla join ADDRESS --config FILE";
        assert_eq!(texts(&view), [expected]);
    }

    #[test]
    fn disk_that_is_nearly_full() {
        let disk = |free| DiskSummary {
            node: 1,
            path: "/data".to_owned(),
            is_online: true,
            bytes: 0,
            volume: Some((1000, free)),
        };
        assert_eq!(disk(100).concern(&view()), None);
        assert!(disk(99).concern(&view()).is_some_and(|concern| !concern.is_urgent));
        assert!(
            disk(29)
                .concern(&view())
                .is_some_and(|concern| concern.is_urgent && concern.text.contains("2 % is free"))
        );
        assert_eq!(DiskSummary { volume: None, ..disk(0) }.concern(&view()), None);
    }

    #[test]
    fn controllers_that_lag_or_do_not_answer() {
        let mut view = view();
        if let Ok(Some(quorum)) = &mut view.quorum {
            quorum.voters[1].last_caught_up = Some(Timestamp(NOW - 60_000));
        }
        assert!(texts(&view)[0].starts_with("Controllers that lag behind the metadata quorum: 2 "));
        view.quorum = Err("no leader".to_owned());
        assert!(view.concerns(NOW, &[])[0].is_urgent);
        assert!(texts(&view)[0].ends_with("ottla recover --config FILE"));
    }

    #[test]
    fn node_that_is_down_is_named_first_and_once() {
        let mut view = view();
        view.cluster.nodes[1].is_fenced = true;
        if let Ok(Some(quorum)) = &mut view.quorum {
            quorum.voters[1].last_caught_up = None;
        }
        view.topics[0].under_replicated = vec![degraded(0, &[2])];
        let offsets = TopicSummary {
            name: "__consumer_offsets".to_owned(),
            is_internal: true,
            ..view.topics[0].clone()
        };
        view.topics.insert(0, offsets);
        let found: Vec<String> = view.concerns(NOW, &[]).into_iter().map(|concern| concern.text).collect();
        let expected = [
            "Node 2 is down, or cannot reach the controllers.",
            "1 partition and 1 internal partition are under-replicated: orders-0, __consumer_offsets-0",
        ];
        assert_eq!(found, expected);
    }
}
