//! The share groups behind a shared subscription: their names, and where they begin.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigEntry, ConfigResource, ConfigResourceType,
    ConfigSource, DescribeConfigsOptions, OffsetSpec,
};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_mqtt::topic::{CallerTopics, Filter};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::time::{Instant, sleep};

use super::broker::Broker;

/// Configuration of a new group. A subscription sets its first offsets, so the reset counts only for partitions and topics that come later.
const GROUP_CONFIG: [(&str, &str); 2] =
    [("share.auto.offset.reset", "earliest"), ("share.isolation.level", "read_committed")];

/// The reset of groups that earlier versions have configured. It skips what a new partition gets while all clients are away.
const FORMER_RESET: &str = "by_duration:PT10S";

/// How long a subscription waits for its group. The first one of a cluster waits for Kafka's internal topics, too.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The pause between attempts within that time.
const PAUSE: Duration = Duration::from_millis(50);

/// The part of a shared subscription that one share group has.
///
/// A member drops the records that are not for it. So all members of a group must want the same ones: a rule with `%u` or `%c` has a
/// group for each name, and the other rules have one together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ShareGroup {
    pub(super) name: String,
    /// The filter of the rule with the client's name in it. None for the rules that are the same for all clients.
    pub(super) personal: Option<Filter>,
    /// The Kafka topics of these rules.
    pub(super) topics: Vec<Arc<str>>,
}

impl ShareGroup {
    /// The groups of a client's shared subscription.
    pub(super) fn all(rules: &CallerTopics, filter: &Filter) -> Vec<Self> {
        let mut groups: Vec<Self> = Vec::new();
        for route in rules.routes(filter) {
            let (name, topic) = (name(filter, route.personal), Arc::from(route.kafka_topic));
            match groups.iter_mut().find(|group| group.name == name) {
                Some(group) if group.topics.contains(&topic) => {}
                Some(group) => group.topics.push(topic),
                None => groups.push(Self { name, personal: route.personal.cloned(), topics: vec![topic] }),
            }
        }
        groups
    }

    /// Whether a record with this MQTT topic, in this Kafka topic, is one of the group's messages.
    pub(super) fn has(&self, rules: &CallerTopics, filter: &Filter, kafka_topic: &str, name: &str) -> bool {
        let route = rules.route(name).filter(|_| filter.matches(name));
        route
            .is_some_and(|route| route.kafka_topic == kafka_topic && route.personal == self.personal.as_ref())
    }

    fn id(&self) -> KafkaString {
        self.name.as_str().into()
    }

    /// Configures the group unless it has a configuration already.
    pub(super) async fn configure(&self, admin: &Admin) -> Result<(), ClientError> {
        let resource = ConfigResource::new(ConfigResourceType::Group, self.name.as_str());
        let described =
            admin.describe_configs(std::slice::from_ref(&resource), &DescribeConfigsOptions::default()).await;
        let has_own = |entries: &Vec<ConfigEntry>| {
            entries.iter().any(|entry| entry.source == ConfigSource::DynamicGroupConfig)
                && entries.iter().all(|entry| entry.value.as_deref() != Some(FORMER_RESET))
        };
        if described.into_values().any(|entries| entries.as_ref().is_ok_and(has_own)) {
            return Ok(());
        }
        let change = |(name, value): (&str, &str)| ConfigChange {
            name: name.into(),
            operation: AlterOperation::Set,
            value: Some(value.into()),
        };
        let changes = BTreeMap::from([(resource, GROUP_CONFIG.map(change).into())]);
        let altered = admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
        altered.into_values().collect()
    }

    /// Lets the group begin with the next records, unless it has members.
    pub(super) async fn begin_now(&self, broker: &Broker) -> Result<(), ClientError> {
        let begin = async || {
            let mut ends = BTreeMap::new();
            for topic in &self.topics {
                let edge = broker.clients.edge(topic, OffsetSpec::Latest).await?;
                ends.extend(
                    edge.iter().map(|(partition, end)| (TopicPartition::new(&**topic, partition), end)),
                );
            }
            self.set_offsets(&broker.clients.admin, &ends).await
        };
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match begin().await {
                Err(error) if error.is_retriable() && Instant::now() < deadline => sleep(PAUSE).await,
                result => return result,
            }
        }
    }

    /// Earlier versions had one group for all rules. A session of theirs goes on where that group stands.
    pub(super) async fn inherit_offsets(&self, admin: &Admin, filter: &Filter) -> Result<(), ClientError> {
        if self.personal.is_none() || !self.offsets(admin, &self.id()).await?.is_empty() {
            return Ok(());
        }
        let offsets = self.offsets(admin, &name(filter, None).as_str().into()).await?;
        if offsets.is_empty() { Ok(()) } else { self.set_offsets(admin, &offsets).await }
    }

    /// The start offsets that the group `id` has in the topics of this one.
    async fn offsets(
        &self,
        admin: &Admin,
        id: &KafkaString,
    ) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
        let listed = match admin.list_share_group_offsets(id).await {
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => return Ok(BTreeMap::new()),
            listed => listed?,
        };
        let mut offsets = BTreeMap::new();
        for (partition, offset) in listed {
            if self.topics.iter().any(|topic| **topic == *partition.topic) {
                offsets.extend(offset?.map(|offset| (partition, offset.start_offset)));
            }
        }
        Ok(offsets)
    }

    /// Changes nothing if the group has members.
    async fn set_offsets(
        &self,
        admin: &Admin,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), ClientError> {
        let altered = admin.alter_share_group_offsets(&self.id(), offsets).await;
        match altered.and_then(|results| results.into_values().collect()) {
            // The second error says that a member has joined meanwhile.
            Err(error) if matches!(error.code(), ErrorCode::NonEmptyGroup | ErrorCode::FencedStateEpoch) => {
                Ok(())
            }
            result => result,
        }
    }

    /// Waits until the group has a member, so that no later subscription lets it begin anew. False if that takes too long.
    pub(super) async fn has_member(&self, admin: &Admin) -> bool {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let described = admin.describe_share_groups(&[self.id()]).await;
            if described.into_values().flatten().any(|group| !group.members.is_empty()) {
                return true;
            }
            sleep(PAUSE).await;
        }
        false
    }
}

fn name(filter: &Filter, personal: Option<&Filter>) -> String {
    let mut hash = digest::Context::new(&digest::SHA256);
    hash.update(filter.topics().as_bytes());
    if let Some(personal) = personal {
        // No filter has the null character.
        hash.update(b"\0");
        hash.update(personal.as_str().as_bytes());
    }
    let hash = hex::encode(&hash.finish().as_ref()[..8]);
    format!("mqtt-{}-{hash}", filter.share().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use ottla_mqtt::topic::TopicMap;

    use super::*;

    fn rules(user: &str) -> CallerTopics {
        "commands/%u/#:mqtt;jobs/#:jobs;#:mqtt".parse::<TopicMap>().unwrap().for_caller(user, "c")
    }

    #[test]
    fn users_share_only_the_group_of_common_rules() {
        let filter = Filter::parse("$share/g/#").unwrap();
        let [ann, bob] = ["ann", "bob"].map(|user| ShareGroup::all(&rules(user), &filter));
        assert_ne!(ann[0].name, bob[0].name);
        assert_eq!(ann[1..], bob[1..]);
        // Sessions rely on this name: the start of the filter's SHA-256.
        assert_eq!(ann[1].name, "mqtt-g-334359b90efed75d");
        assert_eq!(ann[1].topics, [Arc::from("jobs"), Arc::from("mqtt")]);
    }

    #[test]
    fn each_message_is_in_one_group() {
        let (rules, filter) = (rules("ann"), Filter::parse("$share/g/+/+").unwrap());
        let groups = ShareGroup::all(&rules, &filter);
        let has =
            |name| groups.iter().map(|group| group.has(&rules, &filter, "mqtt", name)).collect::<Vec<_>>();
        assert_eq!(has("commands/ann"), [true, false]);
        assert_eq!(has("news/1"), [false, true]);
        for other in ["commands/bob", "jobs/1", "news"] {
            assert_eq!(has(other), [false, false], "{other}");
        }
    }
}
