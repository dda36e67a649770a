//! Sets and removes Kafka's replication throttle: rates on brokers, and lists of replicas on topics.
//!
//! A broker whose rates were set here also has the key `ottla.balance.throttled.by`. By it a later run tells the leftovers of a killed
//! one from a throttle of the user's, which stays as it is. Only the partitions that move at the moment are listed, since all traffic of
//! a listed partition counts against the rate.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use ottla_balance::{Move, PartitionId};
use ottla_client::Admin;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigEntry, ConfigResource, ConfigSource,
    DescribeConfigsOptions,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::survey::{Survey, id_of};
use crate::tools::kafka::reassign_partitions::throttles::{
    FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS, broker, delete, set, topic,
};

const THROTTLED_BY: &str = "ottla.balance.throttled.by";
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

/// The rates of one broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rates {
    Unset,
    OfUser,
    /// With the rate, where it can be read.
    Of(Owner, Option<u64>),
}

/// The entries of a topic's list, such as `0:1`, by topic and key.
type Lists = BTreeMap<(KafkaString, &'static str), BTreeSet<String>>;
type Changes = BTreeMap<ConfigResource, Vec<ConfigChange>>;

/// The throttles of a cluster.
#[derive(Debug)]
pub(super) struct Throttle {
    admin: Admin,
    /// As a run has found them.
    rates: BTreeMap<i32, Rates>,
    lists: Lists,
}

impl Throttle {
    pub(super) async fn find(admin: &Admin, survey: &Survey) -> anyhow::Result<Self> {
        let topics = survey.cluster.partitions.keys().map(|id| &id.topic).collect();
        let (rates, lists) = (rates(admin, &survey.live_brokers()).await?, lists(admin, topics).await?);
        Ok(Self { admin: admin.clone(), rates, lists })
    }

    /// The owner of a throttle that was already there: its run was killed, or still runs.
    pub(super) fn former_owner(&self) -> Option<Owner> {
        owner_among(&self.rates)
    }

    /// The brokers that keep a rate of the user's.
    pub(super) fn brokers_with_own_rate(&self) -> Vec<i32> {
        self.rates.iter().filter(|(_, rates)| **rates == Rates::OfUser).map(|(&id, _)| id).collect()
    }

    /// The reassignments of that former run.
    pub(super) fn former_moves(&self, survey: &Survey) -> Vec<Move> {
        let is_listed = |one: &&Move| {
            let list = self.lists.get(&(one.partition.topic.clone(), FOLLOWER_REPLICAS));
            one.destinations()
                .any(|broker| list.is_some_and(|list| list.contains(&entry(&one.partition, broker))))
        };
        survey
            .reassigning
            .values()
            .filter(|_| self.former_owner().is_some())
            .filter(is_listed)
            .cloned()
            .collect()
    }

    /// Sets the rates where they are missing: another run may have removed them, or a broker may have come. Returns false, and changes
    /// nothing, if automatic balancing must give way to a command.
    pub(super) async fn set_rates(&self, owner: Owner, rate: u64, brokers: &[i32]) -> anyhow::Result<bool> {
        let found = rates(&self.admin, brokers).await?;
        if owner == Owner::Auto && owner_among(&found) == Some(Owner::Command) {
            return Ok(false);
        }
        let wrong =
            found.iter().filter(|(_, rates)| ![Rates::OfUser, Rates::Of(owner, Some(rate))].contains(rates));
        let changes = vec![
            set(LEADER_RATE, rate.to_string()),
            set(FOLLOWER_RATE, rate.to_string()),
            set(THROTTLED_BY, owner.name()),
        ];
        alter(&self.admin, wrong.map(|(&id, _)| (broker(id), changes.clone())).collect()).await?;
        Ok(true)
    }

    /// Lists the replicas of moves that begin, and no longer those of moves that have ended.
    pub(super) async fn list(&self, moves: &[Move], operation: AlterOperation) -> anyhow::Result<()> {
        let mut lists = Lists::new();
        for one in moves.iter().filter(|one| one.destinations().next().is_some()) {
            let sides =
                [(LEADER_REPLICAS, one.from.clone()), (FOLLOWER_REPLICAS, one.destinations().collect())];
            for (key, brokers) in sides {
                let name = (one.partition.topic.clone(), key);
                let entries = brokers.into_iter().map(|broker| entry(&one.partition, broker));
                lists
                    .entry(name.clone())
                    .or_default()
                    .extend(entries.filter(|entry| !self.is_of_user(&name, entry)));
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

    fn is_of_user(&self, list: &(KafkaString, &'static str), entry: &str) -> bool {
        let is_listed = |list: &BTreeSet<String>| {
            list.contains("*") || self.former_owner().is_none() && list.contains(entry)
        };
        self.lists.get(list).is_some_and(is_listed)
    }

    /// Removes the throttle, except from reassignments that still run: those of another run, which removes it in its turn.
    pub(super) async fn remove(&self, survey: &Survey) -> anyhow::Result<()> {
        let running =
            self.admin.list_partition_reassignments(None).await.context("cannot list the reassignments")?;
        let running: BTreeSet<PartitionId> = running.into_keys().map(id_of).collect();
        let (mut changes, mut is_in_use) = (Changes::new(), false);
        for (list, entries) in
            lists(&self.admin, survey.cluster.partitions.keys().map(|id| &id.topic).collect()).await?
        {
            let moves = |entry: &String| {
                let index = entry.split_once(':').and_then(|(index, _)| index.parse().ok());
                index.is_some_and(|index| running.contains(&PartitionId { topic: list.0.clone(), index }))
            };
            let own: BTreeSet<String> =
                entries.iter().filter(|entry| !self.is_of_user(&list, entry)).cloned().collect();
            let ended: BTreeSet<String> = own.iter().filter(|entry| !moves(entry)).cloned().collect();
            is_in_use |= ended.len() < own.len();
            if ended.len() == entries.len() {
                changes.entry(topic(&list.0)).or_default().push(delete(list.1));
            } else if !ended.is_empty() {
                let change =
                    ConfigChange { operation: AlterOperation::Subtract, ..set(list.1, joined(&ended)) };
                changes.entry(topic(&list.0)).or_default().push(change);
            }
        }
        alter(&self.admin, changes).await?;
        if is_in_use {
            return Ok(());
        }
        let found = rates(&self.admin, &survey.live_brokers()).await?;
        let marked = found.iter().filter(|(_, rates)| matches!(rates, Rates::Of(..)));
        let changes = [LEADER_RATE, FOLLOWER_RATE, THROTTLED_BY].map(delete);
        alter(&self.admin, marked.map(|(&id, _)| (broker(id), changes.to_vec())).collect()).await
    }
}

fn entry(partition: &PartitionId, broker: i32) -> String {
    format!("{}:{broker}", partition.index)
}

fn joined(entries: &BTreeSet<String>) -> String {
    entries.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

fn owner_among(rates: &BTreeMap<i32, Rates>) -> Option<Owner> {
    let is_there =
        |owner: &Owner| rates.values().any(|rates| matches!(rates, Rates::Of(other, _) if other == owner));
    [Owner::Command, Owner::Auto].into_iter().find(is_there)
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

async fn rates(admin: &Admin, brokers: &[i32]) -> anyhow::Result<BTreeMap<i32, Rates>> {
    let resources: Vec<_> = brokers.iter().map(|&id| broker(id)).collect();
    let described = describe(admin, &resources, &[LEADER_RATE, FOLLOWER_RATE, THROTTLED_BY]).await?;
    let of_broker = |(name, entries): (KafkaString, Vec<ConfigEntry>)| {
        let value = |key: &str| {
            let entry = entries
                .iter()
                .find(|entry| *entry.name == *key && entry.source == ConfigSource::DynamicBrokerConfig);
            entry.map(|entry| entry.value.as_deref())
        };
        // Apache Kafka hides the value of a key that it does not know.
        let owner = value(THROTTLED_BY)
            .map(|name| if name == Some(Owner::Auto.name()) { Owner::Auto } else { Owner::Command });
        let rates = match (owner, value(LEADER_RATE).or_else(|| value(FOLLOWER_RATE))) {
            (Some(owner), rate) => Rates::Of(owner, rate.flatten().and_then(|rate| rate.parse().ok())),
            (None, Some(_)) => Rates::OfUser,
            (None, None) => Rates::Unset,
        };
        Some((name.parse().ok()?, rates))
    };
    Ok(described.into_iter().filter_map(of_broker).collect())
}

/// The lists that topics have set, also empty ones.
async fn lists(admin: &Admin, topics: BTreeSet<&KafkaString>) -> anyhow::Result<Lists> {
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
