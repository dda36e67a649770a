//! The overview of a cluster for a terminal.

use ottla_client::{Admin, ClientError, TopicPartition};
use parking_lot::Mutex;

use crate::core::history::History;
use crate::server::visibility::Visibility;
use crate::server::{group_view, view};

/// A cluster at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterSummary {
    /// Brokers that are not fenced.
    pub brokers: usize,
    /// Bytes of all replicas.
    pub bytes: i64,
    /// Topics that are not internal, each with its number of partitions and its bytes.
    pub topics: Vec<(String, usize, i64)>,
    /// Problems with their remedies, urgent ones first.
    pub concerns: Vec<(String, String)>,
    /// What the brokers have verified and repaired.
    pub scrubber: Option<String>,
    /// The memory of the fullest nodes, by service.
    pub memory: Vec<String>,
}

/// Describes a cluster repeatedly. It remembers the committed offsets of groups, and so finds stuck ones.
#[derive(Debug, Default)]
pub struct ClusterObserver {
    history: Mutex<History>,
}

impl ClusterObserver {
    /// Describes the cluster; `now_ms` is in milliseconds since 1970.
    ///
    /// # Errors
    ///
    /// No broker answers.
    pub async fn look(&self, admin: &Admin, now_ms: i64) -> Result<ClusterSummary, ClientError> {
        let admin = &view::survey(admin).await?;
        let view = view::look(admin).await?;
        let sample = group_view::look(admin, &self.history, now_ms).await;
        let groups = group_view::GroupView::of(&sample, &Visibility::All);
        let topics = view.topics.iter().filter(|topic| !topic.is_internal);
        let failures = view.failures.iter().chain(&groups.failures);
        let failures = failures.map(|failure| (failure.clone(), String::new()));
        let concerns =
            view.concerns(now_ms, &groups.concerns).into_iter().map(|concern| (concern.text, concern.remedy));
        Ok(ClusterSummary {
            brokers: view.cluster.nodes.iter().filter(|node| !node.is_fenced).count(),
            bytes: view.disks.iter().map(|disk| disk.bytes).sum(),
            topics: topics
                .map(|topic| (topic.name.clone(), topic.partitions, topic.bytes.unwrap_or_default()))
                .collect(),
            concerns: concerns.chain(failures).collect(),
            scrubber: view.incidents.scrubs.summary(now_ms),
            memory: view.incidents.memory.lines(),
        })
    }
}

impl ClusterSummary {
    /// Describes a cluster once; `now_ms` is in milliseconds since 1970.
    ///
    /// # Errors
    ///
    /// No broker answers.
    pub async fn look(admin: &Admin, now_ms: i64) -> Result<Self, ClientError> {
        ClusterObserver::default().look(admin, now_ms).await
    }

    /// The partitions of all topics, `limit` at most.
    pub fn partitions(&self, limit: usize) -> impl Iterator<Item = TopicPartition> {
        let of = |(name, count, _): &(String, usize, i64)| {
            let name = name.clone();
            (0..*count as i32).map(move |index| TopicPartition::new(name.as_str(), index))
        };
        self.topics.iter().flat_map(of).take(limit)
    }
}
