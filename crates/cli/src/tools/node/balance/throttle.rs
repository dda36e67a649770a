//! Sets and removes Kafka's replication throttle: rates on brokers, and lists of replicas on topics.
//!
//! All that is set here has a mark, by which a later run tells the leftovers of a killed one from a throttle of the user's, which stays as
//! it is. The mark of a rate is a key beside it, and that of an entry in a list is its [twin]. Only the partitions that move at the moment
//! are listed, since all traffic of a listed partition counts against the rate.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use ottla_balance::{Move, PartitionId};
use ottla_cli_kafka::reassign_partitions::throttles::{
    FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS, broker, delete, set, topic,
};
use ottla_client::Admin;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigEntry, ConfigResource, ConfigSource,
    DescribeConfigsOptions,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::survey::{Survey, id_of};

/// The key of each rate, and that of its mark, whose value is such as `auto:52428800`. Nodes only store the marks, as
/// `balance_leader_mark` and `balance_follower_mark`.
const RATES: [(&str, &str); 2] =
    [(LEADER_RATE, "ottla.balance.leader.mark"), (FOLLOWER_RATE, "ottla.balance.follower.mark")];
const LISTS: [&str; 2] = [LEADER_REPLICAS, FOLLOWER_REPLICAS];

/// What has set a throttle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Command,
    Auto,
}

impl Owner {
    const fn name(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Auto => "auto",
        }
    }
}

/// One of the two rates of a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Rate {
    /// Whether the user has set it, for this broker or for all, or has changed a marked one.
    is_of_user: bool,
    /// Whether the broker has a value of its own.
    is_set: bool,
    /// The value that applies, if one is set.
    value: Option<u64>,
    is_marked: bool,
    /// The value of its mark. Apache Kafka hides those of keys that it does not know.
    mark: Option<String>,
}

/// By broker and place in [`RATES`].
type Rates = BTreeMap<(i32, usize), Rate>;
/// The entries of a topic's list, such as `0:1`, by topic and key.
type Lists = BTreeMap<(KafkaString, &'static str), BTreeSet<String>>;
type Changes = BTreeMap<ConfigResource, Vec<ConfigChange>>;

/// The throttles of a cluster, as a run has found them.
#[derive(Debug)]
pub(super) struct Throttle {
    admin: Admin,
    rates: Rates,
    lists: Lists,
    /// Whether the run has set its rates.
    has_set: Cell<bool>,
}

impl Throttle {
    pub(super) async fn find(admin: &Admin, survey: &Survey) -> anyhow::Result<Self> {
        let (rates, lists) = (rates(admin, &survey.live_brokers()).await?, lists(admin, survey).await?);
        Ok(Self { admin: admin.clone(), rates, lists, has_set: Cell::new(false) })
    }

    /// The owner of a throttle that was already there: its run was killed, or still runs.
    pub(super) fn former_owner(&self) -> Option<Owner> {
        let has_marks = self.rates.values().any(|rate| rate.is_marked)
            || self.lists.values().any(|list| marked(list).next().is_some());
        owner_among(&self.rates).or_else(|| has_marks.then_some(Owner::Command))
    }

    /// The brokers that keep a rate of the user's.
    pub(super) fn brokers_with_own_rate(&self) -> Vec<i32> {
        let brokers: BTreeSet<i32> =
            self.rates.iter().filter(|(_, rate)| rate.is_of_user).map(|((id, _), _)| *id).collect();
        brokers.into_iter().collect()
    }

    /// The lowest of those rates.
    pub(super) fn lowest_own_rate(&self) -> Option<u64> {
        self.rates.values().filter(|rate| rate.is_of_user).filter_map(|rate| rate.value).min()
    }

    /// The reassignments of that former run.
    pub(super) fn former_moves(&self, survey: &Survey) -> Vec<Move> {
        let is_marked = |one: &&Move| {
            let list = self.lists.get(&(one.partition.topic.clone(), FOLLOWER_REPLICAS));
            one.destinations().any(|broker| {
                list.is_some_and(|list| list.contains(&entry(one.partition.index, twin(broker))))
            })
        };
        survey.reassigning.values().filter(is_marked).cloned().collect()
    }

    /// Sets the rates where they are missing: another run may have removed them, or a broker may have come. Returns false, and changes
    /// nothing, if automatic balancing must give way to a command.
    pub(super) async fn set_rates(&self, owner: Owner, rate: u64, brokers: &[i32]) -> anyhow::Result<bool> {
        let found = rates(&self.admin, brokers).await?;
        if owner == Owner::Auto && owner_among(&found) == Some(Owner::Command) {
            return Ok(false);
        }
        let (mark, mut changes) = (format!("{}:{rate}", owner.name()), Changes::new());
        for ((id, place), found) in found {
            // A hidden mark may be that of an earlier run, with another rate.
            let is_set = found.mark.as_ref().map_or_else(
                || found.is_marked && found.is_set && self.has_set.get(),
                |found| *found == mark,
            );
            if !found.is_of_user && !is_set {
                let (key, mark_key) = RATES[place];
                changes
                    .entry(broker(id))
                    .or_default()
                    .extend([set(key, rate.to_string()), set(mark_key, mark.clone())]);
            }
        }
        alter(&self.admin, changes).await?;
        self.has_set.set(true);
        Ok(true)
    }

    /// Lists the replicas of moves that begin, and no longer those of moves that have ended.
    pub(super) async fn list(&self, moves: &[Move], operation: AlterOperation) -> anyhow::Result<()> {
        let mut lists = Lists::new();
        for one in moves.iter().filter(|one| one.destinations().next().is_some()) {
            for (key, brokers) in
                [(LEADER_REPLICAS, one.from.clone()), (FOLLOWER_REPLICAS, one.destinations().collect())]
            {
                let name = (one.partition.topic.clone(), key);
                let pairs = brokers
                    .into_iter()
                    .map(|broker| [broker, twin(broker)].map(|id| entry(one.partition.index, id)));
                let is_of_user = |[entry, twin]: &[String; 2]| {
                    self.lists.get(&name).is_some_and(|list| {
                        list.contains("*") || list.contains(entry) && !list.contains(twin)
                    })
                };
                lists
                    .entry(name.clone())
                    .or_default()
                    .extend(pairs.filter(|pair| !is_of_user(pair)).flatten());
            }
        }
        let mut changes = Changes::new();
        for ((name, key), entries) in lists.into_iter().filter(|(_, entries)| !entries.is_empty()) {
            changes
                .entry(topic(&name))
                .or_default()
                .push(ConfigChange { operation, ..set(key, joined(&entries)) });
        }
        alter(&self.admin, changes).await
    }

    /// Removes all that is marked, except for reassignments that still run: the next run, or the one that has begun them, does that.
    pub(super) async fn remove(&self, survey: &Survey) -> anyhow::Result<()> {
        let running =
            self.admin.list_partition_reassignments(None).await.context("cannot list the reassignments")?;
        let running: BTreeSet<PartitionId> = running.into_keys().map(id_of).collect();
        let (mut changes, mut is_in_use) = (Changes::new(), false);
        for ((name, key), entries) in lists(&self.admin, survey).await? {
            let moves = |(index, _): &(i32, &String)| {
                running.contains(&PartitionId { topic: name.clone(), index: *index })
            };
            is_in_use |= marked(&entries).any(|entry| moves(&entry));
            let ended: BTreeSet<String> =
                marked(&entries).filter(|entry| !moves(entry)).map(|(_, entry)| entry.clone()).collect();
            if ended.len() == entries.len() {
                changes.entry(topic(&name)).or_default().push(delete(key));
            } else if !ended.is_empty() {
                let change = ConfigChange { operation: AlterOperation::Subtract, ..set(key, joined(&ended)) };
                changes.entry(topic(&name)).or_default().push(change);
            }
        }
        alter(&self.admin, std::mem::take(&mut changes)).await?;
        for ((id, place), rate) in rates(&self.admin, &survey.live_brokers()).await? {
            let (key, mark_key) = RATES[place];
            if rate.is_marked && !is_in_use {
                changes
                    .entry(broker(id))
                    .or_default()
                    .extend([mark_key].into_iter().chain((!rate.is_of_user).then_some(key)).map(delete));
            }
        }
        alter(&self.admin, changes).await
    }
}

/// The id of a broker that does not exist. An entry with it has no effect, and marks the one with the real id.
const fn twin(broker: i32) -> i32 {
    broker ^ 1 << 30
}

fn entry(partition: i32, broker: i32) -> String {
    format!("{partition}:{broker}")
}

/// The entries of a list that were set here, and their twins, each with its partition.
fn marked(list: &BTreeSet<String>) -> impl Iterator<Item = (i32, &String)> {
    list.iter().filter_map(|text| {
        let (partition, broker) = text.split_once(':')?;
        let (partition, broker) = (partition.parse().ok()?, broker.parse().ok()?);
        list.contains(&entry(partition, twin(broker))).then_some((partition, text))
    })
}

fn joined(entries: &BTreeSet<String>) -> String {
    entries.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

/// The owner that the marks name, as far as they can be read.
fn owner_among(rates: &Rates) -> Option<Owner> {
    let is_named = |owner: &Owner| {
        rates.values().any(|rate| rate.mark.as_ref().is_some_and(|mark| mark.starts_with(owner.name())))
    };
    [Owner::Command, Owner::Auto].into_iter().find(is_named)
}

/// The values of some keys. A topic that was deleted meanwhile is left out.
pub(super) async fn describe(
    admin: &Admin,
    resources: &[ConfigResource],
    keys: &[&'static str],
) -> anyhow::Result<Vec<(KafkaString, Vec<ConfigEntry>)>> {
    let keys = Some(keys.iter().map(|key| KafkaString::from_static(key)).collect());
    let options =
        DescribeConfigsOptions { keys, include_synonyms: true, ..DescribeConfigsOptions::default() };
    let mut described = Vec::new();
    for (resource, result) in admin.describe_configs(resources, &options).await {
        match result {
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
            result => {
                let entries = result
                    .with_context(|| format!("cannot read the configuration of {}", title(&resource)))?;
                described.push((resource.name, entries));
            }
        }
    }
    Ok(described)
}

pub(super) async fn alter(admin: &Admin, changes: Changes) -> anyhow::Result<()> {
    for (resource, result) in admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await
    {
        match result {
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
            result => {
                result.with_context(|| format!("cannot change the configuration of {}", title(&resource)))?
            }
        }
    }
    Ok(())
}

fn title(resource: &ConfigResource) -> String {
    format!("{} {}", format!("{:?}", resource.resource_type).to_lowercase(), resource.name)
}

async fn rates(admin: &Admin, brokers: &[i32]) -> anyhow::Result<Rates> {
    let resources: Vec<_> = brokers.iter().map(|&id| broker(id)).collect();
    let keys: Vec<&str> = RATES.into_iter().flat_map(<[&str; 2]>::from).collect();
    let mut rates = Rates::new();
    for (name, entries) in describe(admin, &resources, &keys).await? {
        let Ok(id) = name.parse() else { continue };
        for (place, (key, mark_key)) in RATES.into_iter().enumerate() {
            let value = |key: &str, source| {
                entries
                    .iter()
                    .find(|entry| *entry.name == *key && entry.source == source)
                    .map(|entry| entry.value.as_deref())
            };
            let (own, mark) = (
                value(key, ConfigSource::DynamicBrokerConfig),
                value(mark_key, ConfigSource::DynamicBrokerConfig),
            );
            let default = value(key, ConfigSource::DynamicDefaultBrokerConfig);
            let value = own.or(default).flatten().and_then(|text| text.parse().ok());
            rates.insert((id, place), Rate { value, ..Rate::of(own, default.is_some(), mark) });
        }
    }
    Ok(rates)
}

impl Rate {
    /// `own` and `mark` are `None` if they are not set, and `Some(None)` if their value is hidden.
    fn of(own: Option<Option<&str>>, has_default: bool, mark: Option<Option<&str>>) -> Self {
        let is_of_user = match (own, mark) {
            (None, _) => has_default,
            (Some(Some(own)), Some(Some(mark))) => {
                mark.split_once(':').is_none_or(|(_, marked)| marked != own)
            }
            (Some(_), mark) => mark.is_none(),
        };
        Self {
            is_of_user,
            is_set: own.is_some(),
            value: None,
            is_marked: mark.is_some(),
            mark: mark.filter(|_| own.is_some()).flatten().map(str::to_owned),
        }
    }
}

/// The lists that topics have set, also empty ones.
async fn lists(admin: &Admin, survey: &Survey) -> anyhow::Result<Lists> {
    let topics: BTreeSet<&KafkaString> = survey.cluster.partitions.keys().map(|id| &id.topic).collect();
    let resources: Vec<_> = topics.into_iter().map(topic).collect();
    let mut lists = Lists::new();
    for (name, entries) in describe(admin, &resources, &LISTS).await? {
        for entry in entries.iter().filter(|entry| entry.source == ConfigSource::DynamicTopicConfig) {
            let Some(key) = LISTS.into_iter().find(|key| *entry.name == **key) else { continue };
            let parts = entry.value.as_deref().unwrap_or_default().split(',').map(str::trim);
            lists.insert(
                (name.clone(), key),
                parts.filter(|part| !part.is_empty()).map(str::to_owned).collect(),
            );
        }
    }
    Ok(lists)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_the_users_unless_its_mark_fits() {
        let is_of_user = |own, has_default, mark| Rate::of(own, has_default, mark).is_of_user;
        assert!(!is_of_user(None, false, None));
        assert!(is_of_user(None, true, None));
        assert!(is_of_user(Some(Some("10")), false, None));
        assert!(!is_of_user(Some(Some("10")), true, Some(Some("auto:10"))));
        assert!(is_of_user(Some(Some("20")), false, Some(Some("auto:10"))), "changed meanwhile");
        assert!(!is_of_user(Some(Some("10")), false, Some(None)), "Apache Kafka hides the mark");
    }

    #[test]
    fn only_entries_with_a_twin_are_marked() {
        let list = ["0:1", "0:2", "0:1073741826", "1:2", "*"].map(str::to_owned).into();
        assert_eq!(
            marked(&list).map(|(_, entry)| entry.as_str()).collect::<Vec<_>>(),
            ["0:1073741826", "0:2"]
        );
    }
}
