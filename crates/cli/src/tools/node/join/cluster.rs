//! What the cluster tells a machine that wants to join it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use ottla_cli_frame::membership::{Membership, describe_all_topics};
use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceType, ConfigSource, DescribeConfigsOptions, TopicDescription,
};
use ottla_client::{Address, Admin};
use ottla_record::Timestamp;

/// A node that runs fetches metadata twice a second.
const SILENCE_MIN: Duration = Duration::from_millis(1500);

/// Longer than the session of a broker whose machine has vanished.
const FENCING_MAX: Duration = Duration::from_secs(30);

const PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Cluster {
    /// The address at which a broker has answered.
    pub(super) contact: Address,
    pub(super) membership: Membership,
    /// Whether the voters are part of the metadata (KIP-853), and not of each node's file.
    pub(super) has_dynamic_voters: bool,
    pub(super) topics: Vec<TopicDescription>,
    pub(super) model: Model,
}

/// The broker whose settings a new node takes.
pub(super) struct Model {
    pub(super) id: i32,
    pub(super) address: Address,
    /// The settings in its file; `None` for a value that it does not tell. Dynamic ones reach a node with the metadata.
    pub(super) settings: BTreeMap<String, Option<String>>,
    /// Whether it has `ottla.balance=auto`.
    pub(super) balances_itself: bool,
}

impl Cluster {
    pub(super) async fn describe(admin: &Admin, contact: Address) -> anyhow::Result<Self> {
        let membership = Membership::describe(admin).await.context(
            "the cluster does not describe its nodes; a majority of its controllers must be running, and the user needs \
             the Describe permission on the cluster",
        )?;
        let features =
            admin.describe_features(None).await.context("cannot describe the cluster's features")?;
        let kraft_version =
            features.finalized.and_then(|finalized| finalized.levels.get("kraft.version").copied());
        let topics = describe_all_topics(admin).await.context("cannot describe the cluster's topics")?;
        let model = Model::describe(admin, &membership, &contact).await?;
        let has_dynamic_voters = kraft_version.is_some_and(|(_, level)| level > 0);
        Ok(Self { contact, membership, has_dynamic_voters, topics, model })
    }

    /// The partitions, as `TOPIC-N`, whose only replica is on this broker.
    pub(super) fn only_replicas(&self, broker: i32) -> Vec<String> {
        let mut names = Vec::new();
        for topic in &self.topics {
            let single = topic.partitions.iter().filter(|partition| partition.replicas == [broker]);
            names.extend(single.map(|partition| format!("{}-{}", topic.name, partition.index)));
        }
        names
    }

    /// An id above all that the cluster knows. That of an unregistered broker counts while partitions have replicas on it.
    pub(super) fn free_id(&self) -> i32 {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        let with_replicas = partitions.flat_map(|partition| partition.replicas.iter().copied());
        self.membership.ids().into_iter().chain(with_replicas).max().map_or(1, |id| id.saturating_add(1))
    }
}

impl Model {
    /// The broker at `contact`, or else the first one that answers.
    async fn describe(admin: &Admin, membership: &Membership, contact: &Address) -> anyhow::Result<Self> {
        let mut brokers: Vec<_> = membership.brokers.iter().filter(|broker| !broker.is_fenced).collect();
        brokers.sort_by_key(|broker| (broker.address != *contact, broker.address.port != contact.port));
        let options = DescribeConfigsOptions { include_synonyms: true, ..DescribeConfigsOptions::default() };
        let mut failure = anyhow!("all brokers are fenced");
        for broker in brokers {
            let resources = [ConfigResource::new(ConfigResourceType::Broker, broker.id.to_string())];
            match admin.describe_configs(&resources, &options).await.into_values().next() {
                Some(Ok(entries)) => return Ok(Self::new(broker.id, broker.address.clone(), &entries)),
                Some(Err(error)) => failure = error.into(),
                None => {}
            }
        }
        Err(failure.context(
            "no broker returned its settings; the user needs the DescribeConfigs permission on the cluster",
        ))
    }

    fn new(id: i32, address: Address, entries: &[ConfigEntry]) -> Self {
        let in_file = |entry: &ConfigEntry| {
            let mut places = entry.synonyms.iter();
            let place = places
                .find(|place| place.source == ConfigSource::StaticBrokerConfig && place.name == entry.name)?;
            Some((entry.name.to_string(), place.value.as_ref().map(ToString::to_string)))
        };
        let is_auto = |entry: &ConfigEntry| {
            entry.name.as_str() == "ottla.balance" && entry.value.as_deref() == Some("auto")
        };
        Self {
            id,
            address,
            settings: entries.iter().filter_map(in_file).collect(),
            balances_itself: entries.iter().any(is_auto),
        }
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.settings.get(key)?.as_deref()
    }
}

/// Returns once no node with this id runs, and fails if one does. A node that has just died looks alive for some seconds.
pub(super) async fn wait_until_down(admin: &Admin, id: i32) -> anyhow::Result<()> {
    let started = Instant::now();
    let first = Membership::describe(admin).await?;
    let mut now = first.clone();
    loop {
        match liveness(&first, &now, started.elapsed(), id) {
            Liveness::Down => return Ok(()),
            Liveness::Unknown => tokio::time::sleep(PAUSE).await,
            Liveness::Live => {
                let place =
                    now.broker(id).map_or_else(String::new, |broker| format!(" at {}", broker.address));
                bail!(
                    "node {id} runs{place}, so its id cannot be reused; stop it first, or choose another id"
                );
            }
        }
        now = Membership::describe(admin).await?;
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Liveness {
    Live,
    Down,
    Unknown,
}

/// Compares two descriptions, `elapsed` apart. Fencing alone does not tell: a fenced broker may run, and controllers have none.
fn liveness(first: &Membership, now: &Membership, elapsed: Duration, id: i32) -> Liveness {
    let last_fetch = |membership: &Membership| -> Option<Timestamp> {
        membership
            .replicas()
            .filter(|replica| replica.id == id)
            .filter_map(|replica| replica.last_fetch)
            .max()
    };
    if now.quorum.leader == id || last_fetch(now) > last_fetch(first) {
        return Liveness::Live;
    }
    let is_unfenced = now.broker(id).is_some_and(|broker| !broker.is_fenced);
    match (is_unfenced, now.ids().contains(&id)) {
        (true, _) if elapsed >= FENCING_MAX => Liveness::Live,
        (false, false) => Liveness::Down,
        (false, true) if elapsed >= SILENCE_MIN => Liveness::Down,
        _ => Liveness::Unknown,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_cli_frame::membership::testing::{NOW, three_nodes, topic};

    use super::*;

    /// Three nodes with static voters. `more` has further settings of node 1.
    pub(in super::super) fn cluster(more: &[(&str, Option<&str>)]) -> Cluster {
        let settings = [
            ("node.id", Some("1")),
            ("broker.rack", Some("r1")),
            ("process.roles", Some("broker,controller")),
            ("controller.listener.names", Some("CONTROLLER")),
            ("controller.quorum.voters", Some("1@n1.example:9093,2@n2.example:9093,3@n3.example:9093")),
            ("listeners", Some("PLAINTEXT://:9092,CONTROLLER://n1.example:9093")),
            ("advertised.listeners", Some("PLAINTEXT://n1.example:9092")),
            ("log.dirs", Some("/one")),
            ("min.insync.replicas", Some("2")),
        ];
        let settings =
            settings.iter().chain(more).map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned)));
        let address = Address::new("n1.example", 9092);
        let model =
            Model { id: 1, address: address.clone(), settings: settings.collect(), balances_itself: false };
        Cluster {
            contact: address,
            membership: three_nodes(),
            has_dynamic_voters: false,
            topics: Vec::new(),
            model,
        }
    }

    #[test]
    fn free_id_is_not_that_of_an_unregistered_broker_with_replicas() {
        let mut cluster = cluster(&[]);
        assert_eq!(cluster.free_id(), 4);
        cluster.topics.push(topic("orders", &[1, 7], &[1]));
        assert_eq!(cluster.free_id(), 8);
    }

    #[test]
    fn node_is_down_only_if_fenced_and_silent() {
        let (first, mut now) = (three_nodes(), three_nodes());
        assert_eq!(liveness(&first, &now, Duration::ZERO, 4), Liveness::Down);
        assert_eq!(liveness(&first, &now, Duration::ZERO, 1), Liveness::Live, "it leads");
        assert_eq!(liveness(&first, &now, SILENCE_MIN, 2), Liveness::Unknown);
        assert_eq!(liveness(&first, &now, FENCING_MAX, 2), Liveness::Live);
        now.brokers[1].is_fenced = true;
        assert_eq!(liveness(&first, &now, Duration::ZERO, 2), Liveness::Unknown);
        assert_eq!(liveness(&first, &now, SILENCE_MIN, 2), Liveness::Down);
        now.quorum.voters[1].last_fetch = Some(Timestamp(NOW + 1));
        assert_eq!(liveness(&first, &now, SILENCE_MIN, 2), Liveness::Live, "it is fenced, but runs");
    }
}
