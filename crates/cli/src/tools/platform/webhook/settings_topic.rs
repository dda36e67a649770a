//! Reads and writes the topic with the settings, by the clients that the command line describes.

use std::collections::BTreeMap;

use ottla_cli_frame::{Arguments, ClientProperties, Stop, most_similar};
use ottla_client::admin::{CreateTopicsOptions, DescribeTopicsOptions, NewTopic, TopicSelector};
use ottla_client::consumer::{Consumer, ConsumerError};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_gateway::webhook::{MANAGEMENT_PATH, Settings, TOPIC, TopicKey, TopicState};
use ottla_wire::ErrorCode;

use super::worker::Worker;
use crate::tools::platform::compacted_topic::{self, Writer};

/// The bit of READ in the authorized operations of a topic.
const READ: i32 = 1 << 3;

pub(crate) struct SettingsTopic {
    pub(crate) admin: Admin,
    properties: ClientProperties,
    /// The node that reads and writes the topic for the user, if one does. Also whether the user is an administrator.
    manager: Option<(Worker, bool)>,
}

impl SettingsTopic {
    pub(crate) async fn open(arguments: &Arguments) -> Result<Self, Stop> {
        let admin = arguments.admin().await?;
        let manager = Box::pin(Worker::of_receiving(arguments, &admin)).await?;
        Ok(Self { admin, properties: arguments.client_properties()?, manager })
    }

    /// Whether a new webhook belongs to the user, and so needs no ACL of its own.
    pub(super) fn makes_owner(&self) -> bool {
        self.manager.as_ref().is_some_and(|(_, is_administrator)| !is_administrator)
    }

    /// Creates a topic unless it exists. Returns whether it is new.
    pub(super) async fn ensure(&self, name: &str, configs: &[(&str, &str)]) -> Result<bool, Stop> {
        // A user who may only write to a topic cannot try to create it.
        if self.manager.is_some() && (name == TOPIC || self.ends(name).await.is_ok_and(|ends| ends.is_some()))
        {
            return Ok(false);
        }
        let partitions = (name == TOPIC).then_some(1);
        let mut topic = NewTopic::new(name, partitions, None);
        topic.configs = configs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let created = self.admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
        match created.into_values().find_map(Result::err) {
            None => Ok(true),
            Some(error) if error.code() == ErrorCode::TopicAlreadyExists => Ok(false),
            Some(error) => Err(error.into()),
        }
    }

    /// Creates the topic with the settings unless it exists.
    pub(super) async fn ensure_itself(&self) -> Result<(), Stop> {
        self.ensure(TOPIC, &compacted_topic::SETTINGS).await.map(drop)
    }

    /// The offset after the last record of each partition of a topic; none if the topic does not exist.
    pub(super) async fn ends(&self, name: &str) -> Result<Option<BTreeMap<TopicPartition, i64>>, Stop> {
        compacted_topic::end_offsets(&self.admin, name).await
    }

    /// Whether the user may read a topic, or could if it existed.
    pub(super) async fn may_read(&self, name: &str) -> Result<bool, Stop> {
        let options =
            DescribeTopicsOptions { include_authorized_operations: true, ..DescribeTopicsOptions::default() };
        let described = self.admin.describe_topics(&[TopicSelector::Name(name.into())], options).await?;
        Ok(match described.into_values().next() {
            Some(Ok(topic)) => topic.authorized_operations.is_none_or(|operations| operations & READ != 0),
            Some(Err(error)) => error.code() != ErrorCode::TopicAuthorizationFailed,
            None => true,
        })
    }

    /// What the topic says, unless the user may not read it. Webhooks that send need no right on it.
    pub(crate) async fn read_if_allowed(&self) -> Result<Option<TopicState>, Stop> {
        if self.manager.is_some() || self.may_read(TOPIC).await? {
            self.read().await.map(Some)
        } else {
            Ok(None)
        }
    }

    /// What the topic says; nothing if it does not exist.
    pub(crate) async fn read(&self) -> Result<TopicState, Stop> {
        let mut state = TopicState::default();
        if let Some((worker, _)) = &self.manager {
            for record in
                worker.ask("GET", MANAGEMENT_PATH, None).await?["records"].as_array().into_iter().flatten()
            {
                state.replay(
                    record[0].as_str().unwrap_or_default().as_bytes(),
                    record[1].as_str().map(str::as_bytes),
                );
            }
            return Ok(state);
        }

        Box::pin(compacted_topic::replay(&self.admin, &self.properties, TOPIC, &mut |key, value| {
            state.replay(key, value)
        }))
        .await?;
        Ok(state)
    }

    /// A consumer without a group, which begins with the first record.
    pub(super) fn consumer(&self) -> Result<Consumer, Stop> {
        compacted_topic::consumer(&self.properties)
    }

    /// Writes settings; none deletes a record.
    pub(super) async fn write(&self, records: &[(TopicKey, Option<&Settings>)]) -> Result<(), Stop> {
        if let Some((worker, _)) = &self.manager {
            for (key, settings) in records.iter().filter(|(key, _)| matches!(key, TopicKey::Settings(_))) {
                let method = if settings.is_some() { "PUT" } else { "DELETE" };
                worker
                    .ask(
                        method,
                        &format!("{MANAGEMENT_PATH}/{key}"),
                        settings.map(Settings::to_json).as_ref(),
                    )
                    .await?;
            }
            return Ok(());
        }

        let record = |(key, settings): &(TopicKey, Option<&Settings>)| {
            (key.to_string(), settings.map(|settings| settings.to_json().to_string()))
        };
        Writer::new(&self.properties, TOPIC)?.write(&records.iter().map(record).collect::<Vec<_>>()).await
    }
}

/// The settings of a webhook, which must exist.
pub(super) fn existing(state: &TopicState, name: &str) -> Result<Settings, Stop> {
    match state.webhooks.get(name) {
        Some(Ok(settings)) => Ok(settings.clone()),
        Some(Err(error)) => Err(Stop::Message(format!("The settings of {name} cannot be read: {error}"))),
        None => {
            let similar = most_similar(name, state.webhooks.keys().map(String::as_str));
            let similar = similar.map(|name| format!(" Did you mean {name}?")).unwrap_or_default();
            Err(Stop::Message(format!(
                "There is no webhook {name}.{similar} To create it: ottla webhook create {name} --topic TOPIC"
            )))
        }
    }
}

pub(super) fn failed(error: ConsumerError) -> Stop {
    match error {
        ConsumerError::Client(error) => error.into(),
        error => ClientError::Invalid(error.to_string()).into(),
    }
}
