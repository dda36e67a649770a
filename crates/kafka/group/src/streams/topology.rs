//! Configures the topology of a streams application for the existing topics: finds the number of tasks and the missing internal
//! topics.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::api::create_topics::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::group::streams_group_topology::{StreamsGroupTopologyValue, Subtopology, TopicInfo};
use ottla_wire::{ErrorCode, KafkaString};

use crate::cluster::ClusterView;
use crate::consumer::Refusal;

/// Kafka's numbers for the status of a group in heartbeat responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
}

/// Why a topology cannot run yet. The text is Kafka's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TopologyProblem {
    pub(super) code: StatusCode,
    pub(super) detail: String,
}

/// A subtopology, which has its own tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConfiguredSubtopology {
    pub(super) tasks: i32,
    /// Whether it has state, so that standby replicas make sense.
    pub(super) is_stateful: bool,
}

/// A topology configured for the existing topics.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct ConfiguredTopology {
    /// Empty while there is a problem with the topics.
    pub(super) subtopologies: BTreeMap<KafkaString, ConfiguredSubtopology>,
    /// The actual or required number of partitions of internal topics.
    pub(super) internal_partitions: BTreeMap<KafkaString, i32>,
    /// Internal topics to create.
    pub(super) missing: Vec<CreatableTopic>,
    pub(super) problem: Option<TopologyProblem>,
}

/// The most names in a message; for the rest it has a count.
const NAMES_MAX: usize = 3;

/// The topics that a subtopology reads.
pub(super) fn sources(subtopology: &Subtopology) -> impl Iterator<Item = &KafkaString> {
    subtopology
        .source_topics
        .iter()
        .chain(subtopology.repartition_source_topics.iter().map(|topic| &topic.name))
}

/// All topics of a topology.
pub(super) fn required_topics(topology: &StreamsGroupTopologyValue) -> BTreeSet<&KafkaString> {
    let subtopologies = topology.subtopologies.iter();
    subtopologies
        .flat_map(|part| sources(part).chain(part.state_changelog_topics.iter().map(|topic| &topic.name)))
        .collect()
}

/// Configures a topology.
///
/// # Errors
/// `STREAMS_INVALID_TOPOLOGY` if the topology cannot run with any topics.
pub(super) fn configure(
    topology: &StreamsGroupTopologyValue,
    cluster: &dyn ClusterView,
) -> Result<ConfiguredTopology, Refusal> {
    let mut partitions = PartitionCounts { cluster, internal: BTreeMap::new() };
    match partitions.configure(topology) {
        Ok(configured) => Ok(configured),
        Err(Failure::Invalid(message)) => Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message)),
        Err(Failure::Topics(problem)) => {
            Ok(ConfiguredTopology { problem: Some(problem), ..ConfiguredTopology::default() })
        }
    }
}

enum Failure {
    /// The topology itself is not valid.
    Invalid(String),
    /// The existing topics do not fit.
    Topics(TopologyProblem),
}

fn topics(code: StatusCode, detail: String) -> Failure {
    Failure::Topics(TopologyProblem { code, detail })
}

fn invalid<T>(message: &str) -> Result<T, Failure> {
    Err(Failure::Invalid(message.to_owned()))
}

/// The actual or required numbers of partitions.
struct PartitionCounts<'a> {
    cluster: &'a dyn ClusterView,
    internal: BTreeMap<KafkaString, i32>,
}

impl PartitionCounts<'_> {
    fn of(&self, topic: &KafkaString) -> Option<i32> {
        self.cluster.topic(topic).map(|topic| topic.partitions).or_else(|| self.internal.get(topic).copied())
    }

    fn configure(&mut self, topology: &StreamsGroupTopologyValue) -> Result<ConfiguredTopology, Failure> {
        let parts = &topology.subtopologies;
        let named = parts.iter().flat_map(|part| &part.source_topics);
        let missing: BTreeSet<&KafkaString> =
            named.filter(|topic| self.cluster.topic(topic).is_none()).collect();
        if !missing.is_empty() {
            let detail = format!("Source topics {} are missing.", summary(&missing));
            return Err(topics(StatusCode::MissingSourceTopics, detail));
        }
        self.count_repartition_topics(parts)?;
        parts.iter().try_for_each(|part| self.align_copartitioned(parts, part))?;
        let mut subtopologies = BTreeMap::new();
        for part in parts {
            let Some(tasks) = sources(part).filter_map(|topic| self.of(topic)).max() else {
                return invalid(&format!("No source topics found for subtopology {}", part.subtopology_id));
            };
            let is_stateful = !part.state_changelog_topics.is_empty();
            let changelogs = part.state_changelog_topics.iter();
            self.internal.extend(changelogs.map(|topic| (topic.name.clone(), tasks)));
            subtopologies.insert(part.subtopology_id.clone(), ConfiguredSubtopology { tasks, is_stateful });
        }
        let missing = self.missing_internal(parts)?;
        let names: BTreeSet<&KafkaString> = missing.iter().map(|topic| &topic.name).collect();
        let problem = (!missing.is_empty()).then(|| TopologyProblem {
            code: StatusCode::MissingInternalTopics,
            detail: format!("Internal topics are missing: {}", summary(&names)),
        });
        let internal_partitions = std::mem::take(&mut self.internal);
        Ok(ConfiguredTopology { subtopologies, internal_partitions, missing, problem })
    }

    /// A repartition topic has the configured number of partitions, or that of the largest topic that it is fed from.
    fn count_repartition_topics(&mut self, parts: &[Subtopology]) -> Result<(), Failure> {
        let repartition = || parts.iter().flat_map(|part| &part.repartition_source_topics);
        let fixed = repartition().filter(|topic| topic.partitions != 0);
        let mut counts: BTreeMap<KafkaString, i32> =
            fixed.map(|topic| (topic.name.clone(), topic.partitions)).collect();
        loop {
            let (mut is_complete, mut has_advanced) = (true, false);
            for part in parts {
                for sink in part.repartition_sink_topics.iter() {
                    if counts.contains_key(sink) {
                        continue;
                    }
                    let internal = part.repartition_source_topics.iter();
                    let internal = internal.filter_map(|topic| counts.get(&topic.name).copied());
                    let external = part.source_topics.iter().filter_map(|topic| self.of(topic));
                    match internal.chain(external).max() {
                        Some(count) => {
                            counts.insert(sink.clone(), count);
                            has_advanced = true;
                        }
                        None => is_complete = false,
                    }
                }
            }
            if is_complete {
                break;
            }
            if !has_advanced {
                return invalid(
                    "Failed to compute number of partitions for all repartition topics. \
                    There may be loops in the topology that cannot be resolved.",
                );
            }
        }
        if !repartition().all(|topic| counts.contains_key(&topic.name)) {
            return invalid(
                "Failed to compute number of partitions for all repartition topics, \
                because a repartition source topic is never used as a sink topic.",
            );
        }
        self.internal = counts;
        Ok(())
    }

    /// Copartitioned topics must have the same number of partitions; repartition topics are adjusted.
    fn align_copartitioned(&mut self, parts: &[Subtopology], part: &Subtopology) -> Result<(), Failure> {
        let all = || parts.iter().flat_map(|part| &part.repartition_source_topics);
        let fixed: BTreeSet<&KafkaString> =
            all().filter(|topic| topic.partitions != 0).map(|topic| &topic.name).collect();
        for group in &part.copartition_groups {
            let index = |index: &i16| usize::try_from(*index).unwrap_or(usize::MAX);
            let named = group.source_topics.iter().map(|at| part.source_topics.get(index(at)));
            let repartition = group.repartition_source_topics.iter();
            let repartition =
                repartition.map(|at| part.repartition_source_topics.get(index(at)).map(|topic| &topic.name));
            let Some(group) = named.chain(repartition).collect::<Option<BTreeSet<&KafkaString>>>() else {
                return invalid("A copartition group names a topic that its subtopology does not have.");
            };
            let is_repartition = |topic: &KafkaString| all().any(|other| other.name == *topic);
            let (repartition, external): (Vec<_>, Vec<_>) =
                group.into_iter().partition(|topic| is_repartition(topic));
            let counts = |topics: &[&KafkaString]| -> BTreeMap<KafkaString, i32> {
                topics.iter().filter_map(|topic| Some(((*topic).clone(), self.of(topic)?))).collect()
            };
            let (repartition_counts, external_counts) = (counts(&repartition), counts(&external));
            let decisive: BTreeMap<&KafkaString, i32> = match external_counts.is_empty() {
                false => external_counts.iter().map(|(topic, count)| (topic, *count)).collect(),
                true => repartition_counts
                    .iter()
                    .filter(|(topic, _)| fixed.contains(topic))
                    .map(|(topic, count)| (topic, *count))
                    .collect(),
            };
            if let Some(first) = decisive.values().next().copied()
                && decisive.values().any(|count| *count != first)
            {
                let listed: Vec<String> =
                    decisive.iter().map(|(topic, count)| format!("{topic}={count}")).collect();
                let detail = format!(
                    "Following topics do not have the same number of partitions: [{{{}}}]",
                    listed.join(", ")
                );
                return Err(topics(StatusCode::IncorrectlyPartitionedTopics, detail));
            }
            let decided = decisive.values().next().or_else(|| repartition_counts.values().max()).copied();
            let Some(decided) = decided else { continue };
            for (topic, count) in repartition_counts {
                if fixed.contains(&topic) && count != decided {
                    let detail = format!(
                        "Number of partitions [{count}] of repartition topic [{topic}] doesn't match \
                        number of partitions [{decided}] of the source topic."
                    );
                    return Err(topics(StatusCode::IncorrectlyPartitionedTopics, detail));
                }
                self.internal.insert(topic, decided);
            }
        }
        Ok(())
    }

    /// The internal topics that do not exist. Existing ones must have the right number of partitions.
    fn missing_internal(&self, parts: &[Subtopology]) -> Result<Vec<CreatableTopic>, Failure> {
        let internal = parts
            .iter()
            .flat_map(|part| part.repartition_source_topics.iter().chain(&part.state_changelog_topics));
        let mut missing: BTreeMap<&KafkaString, CreatableTopic> = BTreeMap::new();
        for topic in internal {
            let count = self.internal.get(&topic.name).copied().unwrap_or(topic.partitions);
            match self.cluster.topic(&topic.name) {
                None => drop(missing.insert(&topic.name, creatable(topic, count))),
                Some(there) if there.partitions != count => {
                    let detail = format!(
                        "Existing topic {} has different number of partitions: expected {count}, found {}",
                        topic.name, there.partitions
                    );
                    return Err(topics(StatusCode::IncorrectlyPartitionedTopics, detail));
                }
                Some(_) => {}
            }
        }
        Ok(missing.into_values().collect())
    }
}

fn creatable(topic: &TopicInfo, num_partitions: i32) -> CreatableTopic {
    let config = |(name, value): (&KafkaString, &KafkaString)| CreatableTopicConfig {
        name: name.clone(),
        value: Some(value.clone()),
        ..CreatableTopicConfig::default()
    };
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions,
        // Kafka's default unless the application sets a value.
        replication_factor: if topic.replication_factor == 0 { -1 } else { topic.replication_factor },
        configs: topic.topic_configs.iter().map(|entry| config((&entry.key, &entry.value))).collect(),
        ..CreatableTopic::default()
    }
}

fn summary(names: &BTreeSet<&KafkaString>) -> String {
    let shown: Vec<&str> = names.iter().take(NAMES_MAX).map(|name| name.as_str()).collect();
    match names.len().checked_sub(NAMES_MAX).filter(|more| *more > 0) {
        Some(more) => format!("{} and {more} additional topics", shown.join(", ")),
        None => shown.join(", "),
    }
}
