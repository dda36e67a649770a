//! The regions of topics, for services that write the records of one topic to another.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ClusterNode, ConfigChange, ConfigResource, ConfigResourceType,
    DescribeClusterOptions, DescribeConfigsOptions,
};
use ottla_client::{Admin, ClientError};
use ottla_residency::{Breach, PLACEMENT, Region};
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// After this time a service sees a changed region.
const AGE_MAX: Duration = Duration::from_secs(10);
/// How long a broker may take to see a new topic.
const CREATION_TIMEOUT: Duration = Duration::from_secs(2);
const CREATION_POLL: Duration = Duration::from_millis(50);

/// Why records may not be written to a topic.
#[derive(Debug, thiserror::Error)]
pub enum ResidencyError {
    /// The topic may lie outside their region.
    #[error(transparent)]
    Breach(#[from] Breach),
    /// The sources, each with its region, share no rack.
    #[error(
        "no rack may hold records of all these topics: {0}; read only topics of one region, or change their {PLACEMENT}"
    )]
    Disjoint(String),
    /// The cluster has not answered.
    #[error("cannot read or set the region (ottla.placement) of a topic: {0}")]
    Client(#[from] ClientError),
}

/// Reads the regions of topics, and keeps them for some seconds.
#[derive(Debug)]
pub struct Regions {
    admin: Admin,
    known: Mutex<BTreeMap<String, (Instant, Region)>>,
}

impl Regions {
    /// `admin` needs DESCRIBE on the topics. Brokers of earlier releases also ask for DESCRIBE_CONFIGS.
    pub fn new(admin: Admin) -> Self {
        Self { admin, known: Mutex::default() }
    }

    /// The region of a topic; `None` if there is no such topic.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub async fn find(&self, topic: &str) -> Result<Option<Region>, ClientError> {
        let known = self.known.lock().get(topic).cloned();
        if let Some((_, region)) = known.as_ref().filter(|(read, _)| read.elapsed() < AGE_MAX) {
            return Ok(Some(region.clone()));
        }
        let region = match value(
            &self.admin,
            ConfigResource::new(ConfigResourceType::Topic, topic),
            PLACEMENT,
        )
        .await
        {
            Ok(value) => Region::stored(value.as_deref()),
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => return Ok(None),
            // A standalone service must go on working at an earlier release with the rights that it has needed so far.
            Err(error)
                if matches!(
                    error.code(),
                    ErrorCode::TopicAuthorizationFailed | ErrorCode::UnsupportedVersion
                ) =>
            {
                tracing::warn!(topic, %error, "cannot determine whether the topic must stay in a region");
                Region::ANYWHERE
            }
            // Otherwise each record would wait for a timeout.
            Err(error) => known.ok_or(error)?.1,
        };
        self.known.lock().insert(topic.to_owned(), (Instant::now(), region.clone()));
        Ok(Some(region))
    }

    async fn of_existing(&self, topic: &str) -> Result<Region, ClientError> {
        let began = Instant::now();
        loop {
            match self.find(topic).await? {
                Some(region) => return Ok(region),
                None if began.elapsed() < CREATION_TIMEOUT => sleep(CREATION_POLL).await,
                None => return Err(ErrorCode::UnknownTopicOrPartition.into()),
            }
        }
    }

    /// Where a topic with records of all these existing topics may lie.
    ///
    /// # Errors
    /// Their regions share no rack, or cannot be read.
    pub async fn shared_by(&self, topics: &[&str]) -> Result<Region, ResidencyError> {
        let (mut shared, mut named) = (Region::ANYWHERE, Vec::new());
        for topic in topics {
            let region = self.of_existing(topic).await?;
            named.extend((!region.is_anywhere()).then(|| format!("{topic} ({region})")));
            shared = shared.intersection(&region);
        }
        if shared.is_nowhere() { Err(ResidencyError::Disjoint(named.join(", "))) } else { Ok(shared) }
    }

    /// Checks that records of the `sources` may be written to the existing topic `target`.
    ///
    /// # Errors
    /// They may not, or a region cannot be read.
    pub async fn check_copy(&self, sources: &[&str], target: &str) -> Result<(), ResidencyError> {
        let region = self.shared_by(sources).await?;
        if !region.is_anywhere() {
            region.check_target(target, &self.of_existing(target).await?)?;
        }
        Ok(())
    }

    /// Removes the racks outside `needed` from the region of a topic, if it exists. Its replicas stay where they are.
    ///
    /// # Errors
    /// No rack would be left, or the cluster refuses.
    pub async fn narrow(&self, topic: &str, needed: &Region) -> Result<(), ResidencyError> {
        if self.find(topic).await?.is_none_or(|found| found.is_within(needed)) {
            return Ok(());
        }
        // The known value may be older than an administrator's change.
        self.known.lock().remove(topic);
        let Some(found) = self.find(topic).await?.filter(|found| !found.is_within(needed)) else {
            return Ok(());
        };
        let shared = needed.intersection(&found);
        let Some(value) = shared.value() else { return Ok(needed.check_target(topic, &found)?) };
        let change = ConfigChange {
            name: PLACEMENT.into(),
            operation: AlterOperation::Set,
            value: Some(value.into()),
        };
        let changes = [(ConfigResource::new(ConfigResourceType::Topic, topic), vec![change])].into();
        let altered = self.admin.incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
        altered.into_values().collect::<Result<(), _>>()?;
        tracing::info!(
            "the topic {topic} must now stay in {shared}, because it receives records from a topic that \
             is restricted to a region"
        );
        self.known.lock().insert(topic.to_owned(), (Instant::now(), shared));
        Ok(())
    }
}

/// The running brokers with an SQL server. Each keeps a part of the state of each query on its disk.
///
/// # Errors
/// The brokers or their configurations cannot be described.
pub async fn nodes_with_sql(admin: &Admin) -> Result<Vec<ClusterNode>, ClientError> {
    let mut found = Vec::new();
    for node in admin.describe_cluster(DescribeClusterOptions::default()).await?.nodes {
        let broker = ConfigResource::new(ConfigResourceType::Broker, node.id.to_string());
        let listener = value(admin, broker, "ottla.sql.listener").await?;
        found.extend(listener.filter(|listener| !listener.trim().is_empty()).map(|_| node));
    }
    Ok(found)
}

pub(crate) async fn value(
    admin: &Admin,
    resource: ConfigResource,
    key: &'static str,
) -> Result<Option<KafkaString>, ClientError> {
    let options =
        DescribeConfigsOptions { keys: Some(vec![key.into()]), ..DescribeConfigsOptions::default() };
    let described = admin.describe_configs(&[resource], &options).await;
    let entries = described.into_values().next().transpose()?.unwrap_or_default();
    Ok(entries.into_iter().find(|entry| entry.name == key).and_then(|entry| entry.value))
}
