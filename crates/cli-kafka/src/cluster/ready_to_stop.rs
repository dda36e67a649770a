//! `cluster ready-to-stop`: whether clients continue if a node stops now. Kafka's tool does not have this command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use ottla_cli_frame::membership::{Membership, describe_all_topics, is_deleted, some_of};
use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Command, Console, OptionSpec, Stop, TIMEOUT,
};
use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions, TopicDescription};
use ottla_client::{Admin, ClientError};
use ottla_wire::KafkaString;

pub(super) const COMMAND: Command = Command {
    name: "ready-to-stop",
    summary: "Check whether a node can stop without interrupting clients. Exits with status 1 if it cannot.",
    options: &[NODE, WAIT, IGNORE_TOO_FEW, BOOTSTRAP_SERVER, COMMAND_CONFIG.short('c'), TIMEOUT],
    exclusive: &[],
};

const NODE: OptionSpec = OptionSpec::value(
    "id",
    "NODE",
    "The node ID. It can also be given without the option name, as in ready-to-stop 2.",
)
.short('i')
.integer()
.required()
.or_operand();
const WAIT: OptionSpec = OptionSpec::value(
    "wait",
    "DURATION",
    "How long to wait for the node to become safe to stop, such as 30s or 10m.",
)
.with_default("0s");
const IGNORE_TOO_FEW: OptionSpec = OptionSpec::flag(
    "ignore-too-few-replicas",
    "Ignore partitions, and a controller quorum, that have too few replicas to ever tolerate a stopped node. They will \
     be unavailable while the node is down.",
);

const MIN_IN_SYNC: &str = "min.insync.replicas";
const PAUSE: Duration = Duration::from_millis(500);

/// A voter that was last caught up longer ago is not counted on. Healthy ones fetch twice a second.
const VOTER_DELAY_MAX_MS: i64 = 2000;

/// What would break if the node stopped.
#[derive(Debug, PartialEq, Eq)]
struct Reason {
    text: String,
    /// Whether it holds in a healthy cluster, too, so that waiting cannot help.
    is_lasting: bool,
}

/// The cluster at one moment.
struct View {
    membership: Membership,
    /// Brokers that do not answer, although they are not fenced yet.
    silent: BTreeSet<i32>,
    topics: Vec<TopicDescription>,
    /// `min.insync.replicas` of the topics that the node is in sync with.
    min_in_sync: BTreeMap<KafkaString, usize>,
}

pub(super) async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let node = arguments.integer(&NODE)?.unwrap_or_default();
    let text = arguments.value(&WAIT)?.unwrap_or_default();
    let wrong =
        || Stop::Usage(format!("--wait {text} is not a valid duration; use a value such as 30s or 10m."));
    let (wait, started) = (parse_duration(text).ok_or_else(wrong)?, Instant::now());
    let (admin, limit) = arguments.reporting_admin().await?;
    let mut has_waited = false;
    loop {
        let is_over = started.elapsed() >= wait;
        let view = View::of(&admin, limit, node).await;
        let brokers = view.as_ref().map_or(0, |view| view.membership.brokers.len());
        let mut reasons = match view {
            Ok(view) => view.reasons(node)?,
            Err(error) => {
                vec![Reason {
                    text: format!("The state of the cluster is unknown: {error:#}"),
                    is_lasting: false,
                }]
            }
        };
        reasons.retain(|reason| !(reason.is_lasting && arguments.has(&IGNORE_TOO_FEW)));
        let Some(first) = reasons.first() else {
            return Ok(writeln!(console.out(), "Node {node} is ready to stop.")?);
        };
        let is_lasting = reasons.iter().any(|reason| reason.is_lasting);
        if is_over || is_lasting {
            writeln!(console.out(), "Node {node} is not ready to stop.")?;
            reasons.iter().try_for_each(|reason| writeln!(console.out(), "  {}", reason.text))?;
            writeln!(console.out(), "{}", remedy(is_lasting, brokers))?;
            return Err(Stop::Status(1));
        }
        if !has_waited {
            writeln!(console.err()?, "Waiting. {}", first.text)?;
            has_waited = true;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

const fn remedy(is_lasting: bool, brokers: usize) -> &'static str {
    match (is_lasting, brokers) {
        (false, _) => {
            "`ottla top` lists the nodes that are down. Use --wait 10m to wait for replicas to catch up."
        }
        (true, 0..3) => {
            "A cluster needs three nodes to tolerate a stopped one. Add nodes, or accept the outage with --ignore-too-few-replicas."
        }
        (true, _) => {
            "Add replicas with `ottla balance --replication-factor 3`, or accept the outage with --ignore-too-few-replicas."
        }
    }
}

impl View {
    async fn of(cluster: &Admin, limit: Duration, node: i32) -> anyhow::Result<Self> {
        const NO_QUORUM: &str = "the metadata quorum cannot be described";
        let mut admin = cluster.survey(limit).await?;
        let mut membership = Membership::describe(&admin).await.context(NO_QUORUM)?;
        if depends_on_controllers_alone(&membership, node) {
            // One that has just been stopped still counts as caught up for so long.
            tokio::time::sleep(Duration::from_millis(VOTER_DELAY_MAX_MS.unsigned_abs()) + PAUSE).await;
            admin = cluster.survey(limit).await?;
            membership = Membership::describe(&admin).await.context(NO_QUORUM)?;
        }
        let mut topics = describe_all_topics(&admin).await?;
        topics.retain(|topic| topic.partitions.iter().any(|partition| partition.in_sync.contains(&node)));
        let min_in_sync =
            min_in_sync(&admin, &topics).await.context("the topics' configurations cannot be read")?;
        Ok(Self { membership, silent: admin.silent_brokers().into_iter().collect(), topics, min_in_sync })
    }

    fn reasons(&self, node: i32) -> anyhow::Result<Vec<Reason>> {
        let ids = self.membership.ids();
        if !ids.contains(&node) {
            let ids: Vec<String> = ids.iter().map(i32::to_string).collect();
            return Err(anyhow!("the cluster has no node {node}; its nodes are {}", ids.join(", ")));
        }
        Ok(self.of_partitions(node).into_iter().chain(self.of_quorum(node)).collect())
    }

    fn is_down(&self, id: i32) -> bool {
        self.silent.contains(&id) || self.membership.broker(id).is_some_and(|broker| broker.is_fenced)
    }

    fn of_partitions(&self, node: i32) -> Vec<Reason> {
        let mut found: BTreeMap<(bool, &str), Vec<String>> = BTreeMap::new();
        for topic in &self.topics {
            let Some(&configured) = self.min_in_sync.get(&topic.name) else { continue };
            for partition in topic.partitions.iter().filter(|partition| partition.in_sync.contains(&node)) {
                // As in the brokers, a partition never needs more replicas than it has.
                let needed = configured.min(partition.replicas.len());
                let others =
                    partition.in_sync.iter().filter(|id| **id != node && !self.is_down(**id)).count();
                let harm = match others {
                    0 => "lose their leader",
                    others if others < needed => "fall below min.insync.replicas",
                    _ => continue,
                };
                // A second replica that catches up can lead, even if producers need both.
                let is_lasting = partition.replicas.len() <= if others == 0 { 1 } else { needed };
                found
                    .entry((is_lasting, harm))
                    .or_default()
                    .push(format!("{}-{}", topic.name, partition.index));
            }
        }
        let reason = |((is_lasting, harm), names): ((bool, &str), Vec<String>)| {
            let why =
                if is_lasting { "have no replica to spare" } else { "have replicas that are not in sync" };
            Reason { text: format!("Partitions that {why} would {harm}: {}", some_of(&names)), is_lasting }
        };
        found.into_iter().map(reason).collect()
    }

    fn of_quorum(&self, node: i32) -> Option<Reason> {
        self.membership.voter(node)?;
        let quorum = &self.membership.quorum;
        // The leader's own time of its last fetch is its clock.
        let now = quorum.voters.iter().filter_map(|voter| voter.last_fetch).max();
        let others = quorum.voters.iter().filter(|voter| voter.id != node && !self.is_down(voter.id));
        let remaining = others.filter(|voter| {
            let delay = now.zip(voter.last_caught_up).map(|(now, caught_up)| now.0 - caught_up.0);
            voter.id == quorum.leader || delay.is_some_and(|delay| delay <= VOTER_DELAY_MAX_MS)
        });
        let (remaining, all) = (remaining.count(), quorum.voters.len());
        let majority = all / 2 + 1;
        (remaining < majority).then(|| Reason {
            text: format!(
                "The metadata quorum would lose its majority: {remaining} of {all} voters would be in sync, and it needs {majority}."
            ),
            is_lasting: all <= majority,
        })
    }
}

/// Whether the quorum would need voters that are no brokers. A survey does not tell whether these run.
fn depends_on_controllers_alone(membership: &Membership, node: i32) -> bool {
    let mut others = membership.quorum.voters.iter().filter(|voter| voter.id != node);
    membership.voter(node).is_some() && others.any(|voter| membership.broker(voter.id).is_none())
}

async fn min_in_sync(
    admin: &Admin,
    topics: &[TopicDescription],
) -> Result<BTreeMap<KafkaString, usize>, ClientError> {
    let resource =
        |topic: &TopicDescription| ConfigResource::new(ConfigResourceType::Topic, topic.name.clone());
    let resources: Vec<ConfigResource> = topics.iter().map(resource).collect();
    let options =
        DescribeConfigsOptions { keys: Some(vec![MIN_IN_SYNC.into()]), ..DescribeConfigsOptions::default() };
    let mut found = BTreeMap::new();
    for (resource, entries) in admin.describe_configs(&resources, &options).await {
        if entries.as_ref().is_err_and(is_deleted) {
            continue;
        }
        let entry = entries?.into_iter().find(|entry| entry.name.as_str() == MIN_IN_SYNC);
        found.insert(resource.name, entry.and_then(|entry| entry.value?.parse().ok()).unwrap_or(1));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::membership::testing::{NOW, three_nodes, topic};
    use ottla_record::Timestamp;

    use super::*;

    fn view(topics: Vec<TopicDescription>) -> View {
        let min_in_sync = topics.iter().map(|topic| (topic.name.clone(), 2)).collect();
        View { membership: three_nodes(), silent: BTreeSet::new(), topics, min_in_sync }
    }

    fn reasons(view: &View, node: i32) -> Vec<(String, bool)> {
        view.reasons(node).unwrap().into_iter().map(|reason| (reason.text, reason.is_lasting)).collect()
    }

    #[test]
    fn only_the_replica_that_is_behind_may_stop() {
        let view = view(vec![topic("whole", &[1, 2, 3], &[1, 2, 3]), topic("orders", &[1, 2, 3], &[1, 2])]);
        let expected = "Partitions that have replicas that are not in sync would fall below min.insync.replicas: orders-0";
        assert_eq!(reasons(&view, 2), [(expected.to_owned(), false)]);
        assert_eq!(reasons(&view, 3), []);
    }

    #[test]
    fn too_few_replicas_are_a_lasting_reason() {
        let view = view(vec![topic("one", &[1], &[1]), topic("two", &[1, 2], &[1, 2])]);
        let expected = [
            "Partitions that have no replica to spare would fall below min.insync.replicas: two-0",
            "Partitions that have no replica to spare would lose their leader: one-0",
        ];
        assert_eq!(reasons(&view, 1), expected.map(|text| (text.to_owned(), true)));
    }

    #[test]
    fn three_replicas_are_advised_only_if_there_are_three_brokers() {
        let advises_replicas = |brokers| remedy(true, brokers).contains("--replication-factor 3");
        assert_eq!([1, 2, 3].map(advises_replicas), [false, false, true]);
    }

    #[test]
    fn last_in_sync_replica_of_two_waits_for_the_other() {
        let view = view(vec![topic("two", &[1, 2], &[1])]);
        let expected = "Partitions that have replicas that are not in sync would lose their leader: two-0";
        assert_eq!(reasons(&view, 1), [(expected.to_owned(), false)]);
    }

    #[test]
    fn broker_that_hangs_is_not_counted_on_while_it_is_still_in_sync() {
        let mut view = view(vec![topic("orders", &[1, 2, 3], &[1, 2, 3])]);
        view.silent.insert(3);
        assert_eq!(reasons(&view, 2).len(), 2, "the partition and the quorum");
        assert_eq!(reasons(&view, 3), []);
    }

    #[test]
    fn quorum_needs_a_majority_of_the_others() {
        let mut view = view(Vec::new());
        assert_eq!(reasons(&view, 1), []);
        view.membership.quorum.voters[2].last_caught_up = Some(Timestamp(NOW - 5000));
        let expected =
            "The metadata quorum would lose its majority: 1 of 3 voters would be in sync, and it needs 2.";
        assert_eq!(reasons(&view, 1), [(expected.to_owned(), false)]);
        assert_eq!(reasons(&view, 3), []);
        view.membership.quorum.voters.pop();
        assert!(reasons(&view, 1)[0].1, "two voters can never spare one");
    }

    #[test]
    fn only_voters_without_a_broker_are_watched_longer() {
        let mut membership = three_nodes();
        assert!(!depends_on_controllers_alone(&membership, 1));
        membership.brokers.pop();
        let answers = [1, 3, 9].map(|node| depends_on_controllers_alone(&membership, node));
        assert_eq!(answers, [true, false, false]);
    }

    #[test]
    fn unknown_node_is_an_error() {
        let error = view(Vec::new()).reasons(9).unwrap_err();
        assert_eq!(error.to_string(), "the cluster has no node 9; its nodes are 1, 2, 3");
    }
}
