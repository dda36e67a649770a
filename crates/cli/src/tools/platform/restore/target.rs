//! The cluster that gets a restore: what is in the way there, and the steps of the mirror that holds the topics.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use ottla_backup::BackupError;
use ottla_backup::restore::{Ends, Leaders, Paced, Plan, PlannedTopic, Sender};
use ottla_cli_frame::membership::describe_all_topics;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::admin::{
    CreateTopicsOptions, DescribeClusterOptions, IsolationLevel, NewTopic, OffsetSpec, TopicDescription,
    TopicSelector,
};
use ottla_client::{ClientError, TopicPartition};
use ottla_mirror::messages::{Action, MirrorRequest, Pair, SourceTopic};
use ottla_mirror::origin::ORIGIN;
use ottla_mirror::topics::{Configuration, SourceValue, configuration};
use ottla_mirror::{Overview, Part, Phase, Settings, listed};
use ottla_residency::PLACEMENT;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::Instant;

use super::command::is_restore;
use super::{MISSING, NO_RETENTION, rules};
use crate::tools::platform::backup::{patience, progress, report_wait};
use crate::tools::platform::mirror::cluster::Mirror;
use crate::tools::platform::mirror::records::{partitions_of, with_records};

/// How long the brokers may take for a step, with thousands of partitions.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
const TOPICS_PER_REQUEST: usize = 500;
const EPOCH_DISTANCE_MAX: u64 = 1 << 18;

pub(super) struct Target<'a> {
    pub(super) mirror: Mirror<'a>,
    /// The topics that it had before the restore.
    topics: Vec<TopicDescription>,
    /// The racks of its live brokers.
    pub(super) racks: Vec<Option<String>>,
    /// The topics that the restore deletes, with their ids.
    pub(super) replaced: BTreeMap<KafkaString, Uuid>,
    /// The mirrors of restores that have not ended, and the topics that they hold.
    unfinished: BTreeMap<KafkaString, BTreeSet<KafkaString>>,
    /// The topics that an earlier attempt at this restore has begun, and that it continues.
    continued: BTreeSet<KafkaString>,
    /// For how long it waits for room on the disks.
    patience: Duration,
    /// The values that topics inherit there.
    pub(super) defaults: BTreeMap<String, String>,
    /// Whether it is the cluster of the backup, which has given out the producer ids in it.
    pub(super) is_origin: bool,
    /// Whether the topics get no limit for the age of their records.
    pub(super) keeps_all_records: bool,
    /// What could not be restored as it was.
    pub(super) notes: Vec<String>,
}

/// What to add to the text of an error.
pub(super) fn remedy(error: &BackupError) -> &'static str {
    match error {
        BackupError::Damaged(_) => {
            "\nottla backup verify reports all damage and the newest intact run, which you can pass to --run. --exclude \
             leaves out a damaged topic."
        }
        _ => "",
    }
}

/// The cluster's mirrors, with those of restores that have not ended.
pub(super) async fn overviews(mirror: &Mirror<'_>) -> anyhow::Result<Vec<Overview>> {
    mirror.overviews().await.map_err(|error| {
        let cause = if error.downcast_ref::<ClientError>().is_some_and(ClientError::is_retriable) {
            "nothing is restored, since the brokers do not answer; try again"
        } else {
            "nothing is restored: a restore needs a cluster whose nodes all run Ottla"
        };
        error.context(cause)
    })
}

impl<'a> Target<'a> {
    /// Changes nothing in the cluster. Fails if the plan would overwrite records; with `--missing`, takes such topics out of it.
    pub(super) async fn survey(
        arguments: &Arguments,
        mirror: Mirror<'a>,
        overviews: Vec<Overview>,
        plan: &mut Plan,
    ) -> Result<Self, Stop> {
        let (restores, mirrors): (Vec<_>, Vec<_>) =
            overviews.into_iter().partition(|overview| is_restore(&overview.name));
        let held = |overview: Overview| {
            (overview.name, overview.topics.into_iter().map(|topic| topic.name).collect::<BTreeSet<_>>())
        };
        let mirrored: BTreeSet<KafkaString> =
            mirrors.into_iter().flat_map(|overview| held(overview).1).collect();
        let mut target = Self {
            topics: describe_all_topics(&mirror.admin).await?,
            mirror,
            racks: Vec::new(),
            replaced: BTreeMap::new(),
            unfinished: restores.into_iter().map(held).collect(),
            continued: BTreeSet::new(),
            patience: patience(arguments)?,
            defaults: BTreeMap::new(),
            is_origin: false,
            keeps_all_records: arguments.has(&NO_RETENTION),
            notes: Vec::new(),
        };
        // A cluster that is built anew often gets the id of the lost one.
        let cluster = target.mirror.admin.describe_cluster(DescribeClusterOptions::default()).await;
        let cluster = cluster.context("nothing is restored: cannot describe the cluster")?;
        target.racks = cluster.nodes.iter().map(|node| node.rack.clone()).collect();
        let has_topic = |id: Uuid| target.topics.iter().any(|topic| topic.id == id);
        let has_common_topic = plan.base.has_surviving_topic(|topic| has_topic(topic.id));
        target.is_origin = has_common_topic && cluster.cluster_id.as_deref() == Some(&plan.base.cluster_id);
        let mut names: BTreeSet<KafkaString> =
            plan.topics.iter().map(|topic| topic.new_name.clone()).collect();
        let existing: Vec<&TopicDescription> =
            target.topics.iter().filter(|topic| names.contains(&topic.name)).collect();
        let mut used = target.used(&existing).await?;
        used.extend(mirrored.into_iter().filter(|name| names.contains(name)));
        if arguments.has(&MISSING) {
            target.select_missing(plan, &used).await;
            names = plan.topics.iter().map(|topic| topic.new_name.clone()).collect();
        } else if !used.is_empty() {
            let remedy =
                "restore them under other names with --rename, leave them out with --missing, or delete them";
            return Err(anyhow!(
                "nothing is restored, since these topics have records here: {}; {remedy}",
                listed(used)
            )
            .into());
        }
        target.replaced = existing
            .iter()
            .filter(|topic| names.contains(&topic.name))
            .map(|topic| (topic.name.clone(), topic.id))
            .collect();
        target.try_names(names.iter()).await?;
        rules::keep_those_of_topics(&target, plan).await?;
        target.try_keys(plan).await?;
        Ok(target)
    }

    /// Leaves in the plan what the cluster lacks wholly, and warns of the partitions that it lacks in part.
    async fn select_missing(&self, plan: &mut Plan, used: &BTreeSet<KafkaString>) {
        let cuts = cuts_of(plan.topics.iter().filter(|topic| used.contains(&topic.new_name)));
        let partitions = partitions_of(self.topics.iter().filter(|topic| used.contains(&topic.name)));
        let wanted = partitions.into_iter().map(|partition| (partition, OffsetSpec::Latest)).collect();
        let ends = self.mirror.admin.list_offsets(wanted, IsolationLevel::ReadUncommitted).await;
        let short = listed(ends.into_iter().filter_map(|(partition, end)| {
            let (end, cut) = (end.ok()?.offset.0, *cuts.get(&partition)?);
            (end < cut).then(|| format!("{partition} offsets {end} to {}", cut - 1))
        }));
        if !short.is_empty() {
            plan.warnings.push(format!(
                "these topics still have records but have lost others, which you can restore only with --rename: {short}"
            ));
        }
        let held: BTreeSet<_> = self.unfinished.values().flatten().collect();
        let ordinary: BTreeSet<_> =
            self.topics.iter().map(|topic| &topic.name).filter(|name| !held.contains(name)).collect();
        plan.topics.retain(|topic| {
            let was_empty = topic.partitions.iter().all(|span| span.cut_offset == 0);
            !(used.contains(&topic.new_name) || (was_empty && ordinary.contains(&topic.new_name)))
        });
        let names: BTreeSet<_> = plan.topics.iter().map(|topic| &topic.new_name).collect();
        plan.groups.retain(|group| group.offsets.iter().any(|committed| names.contains(&committed.topic)));
    }

    /// The topics among these that a restore must not replace.
    async fn used(&self, topics: &[&TopicDescription]) -> anyhow::Result<BTreeSet<KafkaString>> {
        if topics.is_empty() {
            return Ok(BTreeSet::new());
        }
        // Asked each time: a restore may have ended since the survey, and its topics may have got records.
        let overviews = self.mirror.overviews().await?;
        let restores = overviews.into_iter().filter(|overview| is_restore(&overview.name));
        let held: BTreeSet<KafkaString> =
            restores.flat_map(|overview| overview.topics).map(|topic| topic.name).collect();
        let partitions = partitions_of(topics.iter().copied().filter(|topic| !held.contains(&topic.name)));
        with_records(&self.mirror.admin, partitions).await
    }

    /// Lets the cluster check the new names, and tell its defaults.
    async fn try_names(&mut self, names: impl Iterator<Item = &KafkaString>) -> anyhow::Result<()> {
        let names =
            names.filter(|name| !self.replaced.contains_key(*name)).cloned().chain([self.mirror.name.into()]);
        let topics: Vec<NewTopic> = names.map(|name| NewTopic::new(name, Some(1), Some(1))).collect();
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            for (name, tried) in
                self.mirror.admin.create_topics(topics, CreateTopicsOptions { validate_only: true }).await?
            {
                let tried =
                    tried.with_context(|| format!("nothing is restored: cannot create the topic {name}"))?;
                let configs = tried.configs.into_iter().flatten();
                self.defaults.extend(
                    configs
                        .map(|entry| (entry.name.to_string(), entry.value.unwrap_or_default().to_string())),
                );
            }
        }
        if self.defaults.is_empty() {
            bail!("nothing is restored: the user needs DESCRIBE_CONFIGS on all topics");
        }
        Ok(())
    }

    /// Adds the plan's keys to the defaults if the cluster knows them. It shows an internal key only where that is set, and it may run
    /// another release than this command.
    async fn try_keys(&mut self, plan: &Plan) -> anyhow::Result<()> {
        let own = plan.topics.iter().flat_map(|topic| &topic.configs).filter(|config| config.is_own);
        let mut keys: BTreeSet<&str> =
            own.map(|config| config.key.as_str()).chain([ORIGIN, PLACEMENT]).collect();
        keys.retain(|key| !self.defaults.contains_key(*key));
        for key in keys {
            let mut probe = NewTopic::new(self.mirror.name, Some(1), Some(1));
            probe.configs.insert(key.into(), KafkaString::EMPTY);
            let tried = self
                .mirror
                .admin
                .create_topics(&[probe], CreateTopicsOptions { validate_only: true })
                .await?;
            if !tried.values().any(|tried| tried.as_ref().is_err_and(is_unknown_key)) {
                self.defaults.insert(key.to_owned(), String::new());
            }
        }
        Ok(())
    }

    /// The configuration that a topic gets.
    pub(super) fn configuration(&self, topic: &PlannedTopic) -> Configuration {
        let values = topic.configs.iter().filter(|config| config.key != ORIGIN);
        let values = values.map(|config| SourceValue {
            key: &config.key,
            value: &config.value,
            is_own: config.is_own,
        });
        let mut configuration = configuration(values, &self.defaults);
        configuration.left_out.retain(|key| !topic.tiering.contains_key(key));
        configuration.values.extend(topic.tiering.clone());
        if self.keeps_all_records && topic.retention_ms.is_some() {
            configuration.values.insert("retention.ms".to_owned(), "-1".to_owned());
        }
        if let Some(origin) = topic.origin().filter(|_| self.defaults.contains_key(ORIGIN)) {
            configuration.values.insert(ORIGIN.to_owned(), origin.value());
        }
        configuration
    }

    /// The ids of the producers that have written here, unless this is the cluster of the backup.
    pub(super) async fn taken_producer_ids(&self) -> anyhow::Result<BTreeSet<i64>> {
        let admin = &self.mirror.admin;
        if self.is_origin {
            return Ok(BTreeSet::new());
        }
        let held: BTreeSet<_> = self.unfinished.values().flatten().collect();
        let partitions = partitions_of(
            self.topics.iter().filter(|topic| !topic.is_internal && !held.contains(&topic.name)),
        );
        let mut ids = BTreeSet::new();
        for (partition, producers) in admin.describe_producers(&partitions).await {
            match producers {
                Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
                producers => {
                    let producers = producers
                        .with_context(|| format!("cannot list the producers of {}", partition.topic))?;
                    ids.extend(producers.iter().map(|producer| producer.producer_id.0));
                }
            }
        }
        Ok(ids)
    }

    /// Whether it had a topic with this name before the restore.
    pub(super) fn has_topic(&self, name: &str) -> bool {
        self.topics.iter().any(|topic| topic.name == name)
    }

    /// Whether an earlier attempt at this restore has created a topic.
    pub(super) fn has_begun(&self, topic: &str) -> bool {
        self.unfinished.get(self.mirror.name).is_some_and(|topics| topics.contains(topic))
    }

    /// Starts the mirror, or decides which of its topics are continued.
    pub(super) async fn start(
        &mut self,
        source: &str,
        plan: &Plan,
        sender: &Sender<'_>,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        let without = [Part::Acls, Part::Offsets].into();
        let settings = Settings { backup: Some(source.to_owned()), without, ..Settings::default() };
        let started =
            self.mirror.send(&MirrorRequest::with_settings(Action::Start, self.mirror.name, &settings)).await;
        let generation = started.context("nothing is restored")?.generation;
        let spans: BTreeMap<_, _> =
            plan.topics.iter().map(|topic| (&topic.new_name, &topic.partitions)).collect();
        for topic in self.settled(generation, console).await?.topics {
            let Some(spans) = spans.get(&topic.name) else { continue };
            // A stopped topic takes no more batches, and a crash or a promotion by hand may have left it short.
            let is_whole =
                topic.partitions.iter().zip(*spans).all(|(log, span)| log.end_offset >= span.cut_offset);
            if (topic.phase == Phase::Following || is_whole) && sender.can_continue(&topic) {
                self.replaced.remove(&topic.name);
                self.continued.insert(topic.name);
            }
        }
        Ok(())
    }

    /// Creates topics, sends their batches, and ends their open transactions. They stay read-only.
    pub(super) async fn fill(
        &mut self,
        topics: &[&PlannedTopic],
        sender: &mut Sender<'_>,
        console: &mut Console<'_>,
    ) -> Result<Ends, Stop> {
        if topics.is_empty() {
            return Ok(Ends::new());
        }
        self.delete_replaced(topics).await?;
        let generation = self.create(topics).await?;
        let names: BTreeSet<_> = topics.iter().map(|topic| &topic.new_name).collect();
        let mut created = self.settled(generation, console).await?;
        created.topics.retain(|topic| names.contains(&topic.name));
        let partitions: BTreeMap<_, _> =
            created.topics.iter().map(|topic| (&topic.name, topic.partitions.len())).collect();
        if let Some(topic) =
            topics.iter().find(|topic| partitions.get(&topic.new_name) != Some(&topic.partitions.len()))
        {
            return Err(anyhow!(
                "cannot create the topic {}; if a client auto-creates it during the restore, stop that client. {}",
                topic.new_name,
                listed(&self.notes)
            )
            .into());
        }
        let following = created.topics.iter().filter(|topic| topic.phase == Phase::Following);
        let following: BTreeSet<_> = following.map(|topic| &topic.name).collect();
        let unfilled: Vec<_> =
            topics.iter().copied().filter(|topic| following.contains(&topic.new_name)).collect();
        let admin = &self.mirror.admin;
        let mut leaders =
            Paced::new(Leaders { admin, mirror: self.mirror.name }, admin, self.patience, report_wait);
        let sent =
            Box::pin(sender.send(&unfilled, &created.topics, &mut leaders, &mut progress(console))).await;
        let ends = sent.map_err(|error| anyhow!("{error}{}", remedy(&error)))?;

        let generation = self.mirror.command(Action::Stop, created.topics_in(Phase::Following)).await?;
        let mut stopped = self.settled(generation, console).await?;
        stopped.topics.retain(|topic| names.contains(&topic.name));
        check_ends(&stopped, &ends, i64::eq)?;
        // Topics that an earlier attempt has filled may have markers behind their last batches.
        check_ends(&stopped, &cuts_of(topics.iter().copied()), i64::ge)?;
        let transactions =
            stopped.open_transactions().into_iter().filter(|open| sender.commits(open)).collect();
        let request =
            MirrorRequest { transactions, ..MirrorRequest::new(Action::EndTransactions, self.mirror.name) };
        let generation = self.mirror.send_for(&request, stopped.topics_in(Phase::Stopped)).await?;
        self.settled(generation, console).await?;
        Ok(ends_of(&stopped))
    }

    async fn delete_replaced(&self, topics: &[&PlannedTopic]) -> anyhow::Result<()> {
        let names: BTreeSet<&KafkaString> = topics
            .iter()
            .map(|topic| &topic.new_name)
            .filter(|name| self.replaced.contains_key(*name))
            .collect();
        let replaced: Vec<&TopicDescription> =
            self.topics.iter().filter(|topic| names.contains(&topic.name)).collect();
        let used = self.used(&replaced).await?;
        if !used.is_empty() {
            bail!(
                "these topics have received records in the meantime: {}; stop their producers, and delete them",
                listed(used)
            );
        }
        for replaced in replaced.chunks(TOPICS_PER_REQUEST) {
            // By id, so that no topic goes that has taken the name meanwhile.
            let ids: Vec<_> = replaced.iter().map(|topic| TopicSelector::Id(topic.id)).collect();
            self.mirror
                .admin
                .delete_topics(&ids)
                .await?
                .into_values()
                .collect::<Result<(), _>>()
                .context("cannot delete a topic to replace it")?;
        }
        for name in self.unfinished.keys().filter(|name| name.as_str() != self.mirror.name) {
            // It ends if it has no topics left. If that fails, it only stays in the list of mirrors.
            let _ = self.mirror.send(&MirrorRequest::new(Action::Open, name)).await;
        }
        Ok(())
    }

    /// Returns the generation of the mirror that has the topics.
    async fn create(&mut self, topics: &[&PlannedTopic]) -> anyhow::Result<i64> {
        if self.unfinished.contains_key(self.mirror.name) {
            // A mirror does not create a topic again that was deleted, unless it is told so.
            let absent = topics.iter().filter(|topic| !self.continued.contains(&topic.new_name));
            let absent =
                absent.map(|topic| SourceTopic { name: topic.new_name.clone(), ..SourceTopic::default() });
            self.mirror.command(Action::CopyAnew, absent.collect()).await?;
        }
        let wanted = topics.iter().map(|topic| {
            let configuration = self.configuration(topic);
            let pair = |(key, value): (String, String)| Pair { key: key.into(), value: value.into() };
            SourceTopic {
                name: topic.new_name.clone(),
                // A new one, so that no broker takes what it has left of a deleted topic for this one.
                id: Uuid::ZERO,
                partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
                replication_factor: topic.replication_factor,
                leader_epoch: topic.leader_epoch.saturating_add(epoch_distance()),
                configs: Some(configuration.values.into_iter().map(pair).collect()),
            }
        });
        let mut generation = 0;
        for request in MirrorRequest::new(Action::RestoreTopics, self.mirror.name).for_topics(wanted) {
            let response = self.mirror.send(&request).await?;
            self.notes.extend(response.warnings.iter().map(ToString::to_string));
            generation = response.generation;
        }
        Ok(generation)
    }

    /// Waits until all brokers have come to a generation, and all replicas agree.
    async fn settled(&self, generation: i64, console: &mut Console<'_>) -> Result<Overview, Stop> {
        let obstacle = |overview: &Overview| overview.before_settled_in(generation);
        Ok(self
            .mirror
            .wait(Instant::now() + STEP_TIMEOUT, console, obstacle)
            .await?
            .map_err(|obstacle| anyhow!(obstacle))?)
    }

    /// Lets all topics take writes.
    pub(super) async fn open(&self, ends: &Ends, console: &mut Console<'_>) -> Result<(), Stop> {
        let ended = self.settled(0, console).await?;
        check_ends(&ended, ends, i64::ge)?;
        self.mirror.command(Action::Open, ended.topics_in(Phase::Ending)).await?;
        Ok(())
    }

    /// Removes the mirror after a failure, unless it holds topics.
    pub(super) async fn end_if_empty(&self) {
        // The failure is what the user must hear of.
        let _ = self.mirror.send(&MirrorRequest::new(Action::Open, self.mirror.name)).await;
    }
}

/// Two copies of a topic get other records at the same offsets. An order of `ottla forget` counts for both, and tells these records
/// apart by their leader epochs. The copies may be in different clusters, so only chance can keep their epochs apart.
fn epoch_distance() -> i32 {
    (RandomState::new().hash_one(()) % EPOCH_DISTANCE_MAX) as i32
}

/// Kafka's protocol has one code for an unknown key and for a wrong value.
pub(super) fn is_unknown_key(error: &ClientError) -> bool {
    let text = error.to_string();
    text.contains("Unknown topic config name") || text.contains("Unknown group config name")
}

fn cuts_of<'a>(topics: impl Iterator<Item = &'a PlannedTopic>) -> Ends {
    let of_topic = |topic: &'a PlannedTopic| {
        (0..)
            .zip(&topic.partitions)
            .map(|(index, span)| (TopicPartition::new(topic.new_name.clone(), index), span.cut_offset))
    };
    topics.flat_map(of_topic).collect()
}

fn ends_of(overview: &Overview) -> Ends {
    let ends = overview.partitions().map(|(topic, partition)| {
        (TopicPartition::new(topic.name.clone(), partition.index), partition.end_offset)
    });
    ends.collect()
}

/// Fails unless each partition is there, and its end offset `fits` what was sent.
fn check_ends(overview: &Overview, ends: &Ends, fits: fn(&i64, &i64) -> bool) -> anyhow::Result<()> {
    let found = ends_of(overview);
    match ends.iter().find(|(partition, end)| !found.get(*partition).is_some_and(|found| fits(found, end))) {
        Some((TopicPartition { topic, partition }, end)) => {
            bail!(
                "{topic}-{partition} was deleted during the restore, or its end offset is not the expected {end}"
            )
        }
        None => Ok(()),
    }
}
