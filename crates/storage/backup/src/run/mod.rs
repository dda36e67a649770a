//! A run: it adds what is new in a cluster to a backup.
//!
//! A run goes in rounds. Each takes the cluster's topics, groups and offsets, and copies up to there. The last round counts. Another one
//! follows after any trouble, and after one that took long: compaction has then had little time to remove a record for the sake of a
//! newer one that the run does not copy.

mod checkpoint;
pub(crate) mod chunks;
mod copy;
mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, SystemTime};

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{Admin, TopicPartition};
use ottla_mirror::{Filter, count, listed};
use ottla_wire::KafkaString;
use ottla_wire::api::metadata::MetadataResponseTopic;
use tokio::time::{Instant, sleep};

use crate::erasures::orders_of;
use crate::manifest::{FullRun, Manifest, Partition, Topic, first_series, run_of};
use crate::{Backup, BackupError, OFFSETS_TOPIC};
use checkpoint::Continued;
use chunks::Chunks;
use copy::{Job, Jobs};
use survey::{Offsets, name_of};

/// For so long a run bears with a cluster that fails.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The limit of a request with its retries, after which a new round begins.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// A round that takes longer is followed by another, at most [`ROUNDS_MAX`] times.
const SHORT_ROUND: Duration = Duration::from_secs(10);
const ROUNDS_MAX: usize = 4;

/// What a run copies.
#[derive(Debug, Clone)]
pub struct RunOptions {
    /// The topics.
    pub topics: Filter,
    /// Whether it copies everything again, so that it needs no earlier run.
    pub is_full: bool,
    /// How far back a restore must be possible. Older runs are deleted; without it, none are.
    pub keep: Option<Duration>,
    /// The rack that the place of the backup counts as. A run is refused if it has a topic whose region does not allow that.
    pub rack: Option<String>,
    /// A run that the backup is known to have, or 0. A place without it is another one, as the folder below a share is.
    pub known_run: i64,
}

/// A run that counts.
#[derive(Debug)]
pub struct FinishedRun {
    /// What it has.
    pub manifest: Manifest,
    /// The bytes that earlier attempts had copied for it.
    pub continued_bytes: i64,
}

/// Makes a run, or continues one that has not ended. `progress` gets the bytes that are copied so far. [`Backup::tidy`] should follow.
///
/// # Errors
///
/// The cluster fails for a minute, the store for longer than its patience, or one of them refuses. The backup then has the same runs,
/// unless the store has failed after it took the manifest.
pub async fn back_up(
    admin: &Admin,
    backup: &Backup,
    options: &RunOptions,
    progress: &mut dyn FnMut(i64),
) -> Result<FinishedRun, BackupError> {
    let last = backup.last_run_or_zero().await?;
    if last < options.known_run {
        return Err(BackupError::Unavailable(format!(
            "the store {backup} lacks the earlier runs, so no backup is taken; check the URL, and if \
             the store is on a network share, mount it"
        )));
    }
    let (previous, mut full_runs) = match last {
        0 => (None, Vec::new()),
        _ => match backup.manifest(last).await {
            Ok(previous) => (Some(previous.clone()), previous.full_runs),
            Err(BackupError::Damaged(_)) if options.is_full => {
                // An earlier run still shows what the cluster has lost.
                let listed = backup.listed_runs().await?;
                let first = listed.first().map(|&run| FullRun { run, time_ms: now_ms() });
                (backup.first_whole(listed.into_iter().rev()).await?, first.into_iter().collect())
            }
            Err(BackupError::Damaged(cause)) => {
                return Err(BackupError::Damaged(format!(
                    "{cause}; use --full to take a backup that does not depend on earlier runs"
                )));
            }
            Err(error) => return Err(error),
        },
    };
    let keep_ms = options.keep.map(|keep| i64::try_from(keep.as_millis()).unwrap_or(i64::MAX));
    let is_full = options.is_full || is_full_run_due(&full_runs, keep_ms, now_ms());
    let manifest = Manifest {
        run: last + 1,
        token: (RandomState::new().hash_one(last) >> 1 | 1).cast_signed(),
        previous_token: previous
            .as_ref()
            .filter(|previous| previous.run == last)
            .map_or(0, |previous| previous.token),
        ..Manifest::default()
    };
    let admin = &admin.with_timeout(REQUEST_TIMEOUT);
    let chunks = Chunks::new(backup, manifest.run, manifest.token);
    let mut run = Run {
        admin,
        backup,
        options,
        progress,
        is_full,
        previous,
        manifest,
        chunks,
        began_ms: now_ms(),
        continued: None,
        next_series: 0,
        reads_offsets_topic: true,
        has_advanced_before_failure: false,
        first_fetches_ms: BTreeMap::new(),
        slow_topics: BTreeSet::new(),
    };
    run.inherit();
    if let Err(error) = Box::pin(run.rounds()).await {
        return Err(Box::pin(run.give_up(error)).await);
    }
    let continued_bytes = run.continued.unwrap_or_default().bytes;
    let mut manifest = run.finish();
    if is_full {
        full_runs.push(FullRun { run: manifest.run, time_ms: manifest.time_ms });
    }
    forget_old(&mut full_runs, keep_ms, manifest.time_ms);
    manifest.full_runs = full_runs;
    match orders_of(admin).await {
        Ok(orders) => backup.add_orders(&orders).await?,
        Err(cause) => manifest.notes.push(
            format!(
                "the erasure requests of ottla forget could not be read, so a restore may bring erased \
             records back: {cause:.500}"
            )
            .into(),
        ),
    }
    backup.commit(&manifest).await?;
    Ok(FinishedRun { manifest, continued_bytes })
}

pub(crate) fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// Runs can only be deleted up to a full one, so there is one in each period that is kept.
fn is_full_run_due(full_runs: &[FullRun], keep_ms: Option<i64>, now_ms: i64) -> bool {
    full_runs.last().is_none_or(|full| keep_ms.is_some_and(|keep| now_ms - full.time_ms >= keep))
}

/// Keeps the full runs that a restore needs for any moment within `keep_ms`.
fn forget_old(full_runs: &mut Vec<FullRun>, keep_ms: Option<i64>, now_ms: i64) {
    let is_old = |full: &FullRun| keep_ms.is_some_and(|keep| now_ms - full.time_ms >= keep);
    full_runs.drain(..full_runs.iter().rposition(is_old).unwrap_or(0));
}

struct Run<'a> {
    admin: &'a Admin,
    backup: &'a Backup,
    options: &'a RunOptions,
    progress: &'a mut dyn FnMut(i64),
    is_full: bool,
    previous: Option<Manifest>,
    /// Its topics have the series as far as they are copied.
    manifest: Manifest,
    chunks: Chunks,
    /// When its first attempt has begun.
    began_ms: i64,
    /// `None` until it has looked for earlier attempts.
    continued: Option<Continued>,
    /// How many series it has begun.
    next_series: i64,
    /// Until the cluster refuses that.
    reads_offsets_topic: bool,
    /// Whether a partition that has failed in this round had got records in it. Those of other partitions do not count.
    has_advanced_before_failure: bool,
    /// When it has first fetched each new series of a compacted topic.
    first_fetches_ms: BTreeMap<i64, i64>,
    /// The compacted topics whose copy has taken longer than their tombstones stay.
    slow_topics: BTreeSet<KafkaString>,
}

/// The offsets of one round, in the order in which they are read.
struct Bounds {
    starts: Offsets,
    stable: Offsets,
    floors: Offsets,
    ends: Offsets,
}

impl Run<'_> {
    /// Takes over what the run before has reached. A full run needs that only to see what the cluster has lost.
    fn inherit(&mut self) {
        let Some(previous) = &self.previous else { return };
        let markers = previous.pieces.iter().map(|piece| piece.last_marker_ms);
        self.chunks.marker_time_ms = markers.fold(previous.marker_time_ms, i64::max);
        self.manifest.topics = previous.user_topics().cloned().collect();
    }

    async fn rounds(&mut self) -> Result<(), BackupError> {
        let (mut complete, mut failing_since) = (0, None);
        loop {
            let began = Instant::now();
            let bytes = self.chunks.bytes;
            let outcome = self.round().await;
            // Each of several long rounds may meet an election.
            let is_long = self.chunks.bytes > bytes && began.elapsed() > PATIENCE * 2;
            if std::mem::take(&mut self.has_advanced_before_failure) || is_long {
                failing_since = None;
            }
            match outcome {
                Ok(has_all_partitions) => {
                    (complete, failing_since) = (complete + 1, None);
                    if complete == ROUNDS_MAX || (has_all_partitions && began.elapsed() < SHORT_ROUND) {
                        self.save().await?;
                        return self.chunks.finish().await;
                    }
                }
                Err(BackupError::Unavailable(_))
                    if failing_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE =>
                {
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Leaves what the next attempt can use, and returns the error to tell.
    async fn give_up(mut self, error: BackupError) -> BackupError {
        let (backup, run) = (self.backup, self.manifest.run);
        if let BackupError::Store(cause) = &error {
            self.chunks.abort();
            // The process that has made this run first deletes the files that this one is writing.
            let is_overtaken = !cause.kind.may_pass() && backup.manifest(run).await.is_ok();
            return if is_overtaken { backup.overtaken(run).await } else { error };
        }
        // After a refusal, such as that of a damaged batch, a partition may be ahead of its pieces.
        if matches!(error, BackupError::Unavailable(_)) {
            let _ = self.save().await;
        }
        self.chunks.discard_unsaved().await;
        error
    }

    /// Returns false if the cluster has got partitions meanwhile, to which a transaction may have written.
    async fn round(&mut self) -> Result<bool, BackupError> {
        let (admin, filter) = (self.admin, &self.options.topics);
        let (cluster_id, mut topics) = survey::metadata(admin, filter).await?;
        self.check_cluster(cluster_id)?;
        if self.check_topics(&topics).is_err() {
            // The known topics may only be left out.
            self.check_topics(&Box::pin(survey::all_metadata(admin)).await?.topics)?;
        }
        if self.continued.is_none() {
            self.continued = Some(Box::pin(self.continue_attempt(&topics)).await?);
        }
        let all = survey::partitions_of(&topics);
        topics.retain(|topic| self.reads_offsets_topic || name_of(topic) != OFFSETS_TOPIC);
        let partitions = survey::partitions_of(&topics);
        let mut configs = survey::configs(admin, &topics).await?;
        survey::check_regions(&configs, self.options.rack.as_deref())?;
        survey::add_access(admin, &mut self.manifest).await?;

        // A producer hears of its commit before the markers are written. What it has committed before the run must count.
        survey::wait_for_markers(admin, &partitions).await?;

        // Groups come between the starts and the floors, so that the run has the record that each of them needs next.
        let starts =
            survey::offsets(admin, &partitions, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted)
                .await?;
        let of_groups = partitions.iter().filter(|partition| partition.topic == OFFSETS_TOPIC);
        let stable =
            survey::offsets(admin, of_groups, OffsetSpec::Latest, IsolationLevel::ReadCommitted).await?;
        self.manifest.groups = survey::groups(admin, filter, &partitions).await?;
        let floors = survey::high_watermarks(admin, &partitions).await?;
        self.manifest.time_ms =
            now_ms().max(self.previous.as_ref().map_or(0, |previous| previous.time_ms + 1));
        let ends = survey::ends(admin, &partitions).await?;
        let has_all_partitions = survey::partitions_of(&survey::metadata(admin, filter).await?.1) == all;

        // All that earlier rounds have copied is below the new floors.
        let markers = self.chunks.pieces.iter().map(|piece| piece.last_marker_ms);
        self.chunks.marker_time_ms = markers.fold(self.chunks.marker_time_ms, i64::max);
        let jobs = self.adopt(&topics, &Bounds { starts, stable, floors, ends });
        for topic in &mut self.manifest.topics {
            topic.configs = configs.remove(&topic.name).unwrap_or_default();
        }
        self.compare(&jobs).await?;
        for job in jobs.values().flatten() {
            let Partition { series, end_offset, .. } = *self.partition(job);
            // Only after the comparison: a log that is shorter may have been written again from a lower offset.
            if end_offset > job.limit {
                self.begin_anew(job, Some(job.limit));
            } else if self.is_full && run_of(series) < self.manifest.run {
                self.begin_anew(job, None);
            }
        }
        self.copy(jobs).await?;
        Ok(has_all_partitions)
    }

    fn check_cluster(&mut self, found: KafkaString) -> Result<(), BackupError> {
        if self.previous.as_ref().is_some_and(|previous| previous.cluster_id != found) && self.options.is_full
        {
            // Nothing of the other cluster says anything about this one.
            (self.previous, self.chunks.marker_time_ms) = (None, -1);
            self.manifest.topics.clear();
        }
        let known = self.previous.as_ref().map_or(&self.manifest.cluster_id, |previous| &previous.cluster_id);
        if !known.is_empty() && *known != found {
            return Err(BackupError::Refused(format!(
                "{} is a backup of the cluster {known}, but this cluster is {found}; choose another \
                 location, or add --full once if this cluster has replaced that cluster",
                self.backup
            )));
        }
        self.manifest.cluster_id = found;
        Ok(())
    }

    /// A cluster that is built anew often gets the id of the lost one. Its empty topics must not become the last run.
    fn check_topics(&self, topics: &[MetadataResponseTopic]) -> Result<(), BackupError> {
        match &self.previous {
            Some(previous) if !self.options.is_full && has_lost_all_topics(previous, topics) => {
                Err(BackupError::Refused(format!(
                    "this cluster has none of the topics of run {} of {}, or only tiered ones, so it \
                     may be a new cluster with the old id; restore it first, or add --full once if \
                     this is expected",
                    previous.run, self.backup
                )))
            }
            _ => Ok(()),
        }
    }

    /// Makes the manifest's topics those of the cluster.
    fn adopt(&mut self, topics: &[MetadataResponseTopic], bounds: &Bounds) -> Jobs {
        let (former, mut jobs) = (std::mem::take(&mut self.manifest.topics), Jobs::new());
        let mut former = former.into_iter().peekable();
        for (position, found) in topics.iter().enumerate() {
            let name = name_of(found);
            while former.next_if(|topic| topic.name < name).is_some() {}
            let same = former.next_if(|topic| topic.name == name).filter(|topic| topic.id == found.topic_id);
            let mut partitions = same.map_or_else(Vec::new, |topic| topic.partitions);
            partitions.resize(found.partitions.len(), Partition::default());
            // During a reassignment a partition has more replicas.
            let replicas =
                found.partitions.iter().map(|partition| partition.replica_nodes.len()).min().unwrap_or(1);
            let replication_factor = i16::try_from(replicas).unwrap_or(i16::MAX);
            self.manifest.topics.push(Topic {
                name: name.clone(),
                id: found.topic_id,
                replication_factor,
                configs: Vec::new(),
                partitions,
            });
            for (index, found) in (0..).zip(&found.partitions) {
                let key = TopicPartition::new(name.clone(), index);
                let [stable, floor, end, start] =
                    [&bounds.stable, &bounds.floors, &bounds.ends, &bounds.starts]
                        .map(|offsets| offsets.get(&key).copied().unwrap_or(0));
                // Of the groups' offsets, only the commits since the run before are needed.
                let start = if name == OFFSETS_TOPIC {
                    start.max(self.first_commit(index, stable).min(stable))
                } else {
                    start
                };
                let job = Job {
                    topic: position,
                    partition: index,
                    leader_epoch: found.leader_epoch,
                    limit: end.max(start),
                    has_advanced: false,
                };
                let partition = self.partition(&job);
                (partition.start_offset, partition.stable_offset) = (start, stable);
                partition.floor_offset = floor.clamp(start, job.limit);
                if partition.series == 0 || partition.end_offset < start {
                    self.begin_anew(&job, None);
                }
                jobs.entry(found.leader_id).or_default().push(job);
            }
        }
        jobs
    }

    fn first_commit(&self, partition: i32, stable: i64) -> i64 {
        let Some(previous) = &self.previous else { return stable };
        let known = previous
            .topic(OFFSETS_TOPIC)
            .and_then(|topic| topic.partitions.get(partition.unsigned_abs() as usize));
        known.map_or(0, |partition| partition.stable_offset)
    }

    fn partition(&mut self, job: &Job) -> &mut Partition {
        &mut self.manifest.topics[job.topic].partitions[job.partition.unsigned_abs() as usize]
    }

    /// Gives a partition a new series from its log start offset. `lost_from` is where the cluster's log has parted from the old one.
    fn begin_anew(&mut self, job: &Job, lost_from: Option<i64>) {
        self.next_series += 1;
        let series = first_series(self.manifest.run) + self.next_series;
        let partition = self.partition(job);
        let (start, end) = (partition.start_offset, partition.end_offset);
        (partition.series, partition.first_offset, partition.end_offset) = (series, start, start);
        (partition.last_epoch, partition.open) = (-1, Vec::new());
        if let Some(from) = lost_from {
            self.note_loss(job, &format!("lost offsets {from} to {}", end - 1));
        }
    }

    /// Says what the cluster has done to records of a partition, and how to get them back.
    fn note_loss(&mut self, job: &Job, what: &str) {
        let Topic { name, id, .. } = &self.manifest.topics[job.topic];
        let mut loss = format!("the cluster has {what} of {name}-{}", job.partition);
        let has_topic = |previous: &&Manifest| {
            *name != OFFSETS_TOPIC && previous.topic(name).is_some_and(|topic| topic.id == *id)
        };
        if let Some(Manifest { run, .. }) = self.previous.as_ref().filter(has_topic) {
            loss += &format!(
                ", which only earlier runs contain; to restore them to a separate topic, run: ottla \
                 restore URL --run {run} --topics {name} --rename {name}={name}-recovered"
            );
        }
        self.manifest.losses.push(loss.into());
    }

    fn finish(self) -> Manifest {
        let Self { mut manifest, chunks, previous, slow_topics, .. } = self;
        (manifest.pieces, manifest.marker_time_ms) = (chunks.pieces, chunks.marker_time_ms);
        if manifest.topic(OFFSETS_TOPIC).is_none() && !manifest.groups.is_empty() {
            let note = format!(
                "this user is not authorized to read {OFFSETS_TOPIC}, so groups are restored to the \
                 start of a run, and exactly-once applications process some records twice"
            );
            manifest.notes.push(note.into());
        }
        if !slow_topics.is_empty() {
            let note = format!(
                "copying these topics took longer than their delete.retention.ms, so keys that were \
                 deleted during the copy may reappear after a restore; raise that setting, and run a \
                 backup with --full: {}",
                listed(slow_topics)
            );
            manifest.notes.push(note.into());
        }
        if let Some(previous) = previous {
            note_changes(&previous, &mut manifest);
        }
        manifest
    }
}

fn has_lost_all_topics(previous: &Manifest, topics: &[MetadataResponseTopic]) -> bool {
    let found: BTreeSet<_> = topics.iter().map(|topic| (name_of(topic), topic.topic_id)).collect();
    !previous.topics.is_empty()
        && !previous.has_surviving_topic(|topic| found.contains(&(topic.name.clone(), topic.id)))
}

/// Says what the backup has missed since the run before, and which topics are gone.
fn note_changes(previous: &Manifest, manifest: &mut Manifest) {
    let (mut gone, mut missed) = (Vec::new(), Vec::new());
    for before in previous.user_topics() {
        let Some(topic) = manifest.topic(&before.name).filter(|topic| topic.id == before.id) else {
            gone.push(&before.name);
            continue;
        };
        if topic.is_repartition() {
            continue;
        }
        for (index, now) in topic.partitions.iter().enumerate() {
            let end = before.partitions.get(index).map_or(0, |before| before.end_offset);
            if now.first_offset > end {
                missed.push(format!("offsets {end} to {} of {}-{index}", now.first_offset - 1, topic.name));
            }
        }
    }
    // No loss is certain: such a topic may be restored, mirrored, or selected for the first time.
    let is_new = |topic: &&Topic| previous.topic(&topic.name).is_none_or(|before| before.id != topic.id);
    let begins_late = |topic: &&Topic| {
        !topic.is_repartition() && topic.partitions.iter().any(|partition| partition.first_offset > 0)
    };
    let late: Vec<_> =
        manifest.user_topics().filter(is_new).filter(begins_late).map(|topic| topic.name.clone()).collect();
    if !late.is_empty() {
        let note = format!(
            "these topics are new in the backup and begin above offset 0, so no run has their first records: {}",
            listed(late)
        );
        manifest.notes.push(note.into());
    }
    if !missed.is_empty() {
        let (partitions, which) = (count(missed.len(), "partition"), listed(missed));
        let loss = format!(
            "records of {partitions} were deleted before they were backed up; back up more often, or \
             increase their retention: {which}"
        );
        manifest.losses.push(loss.into());
    }
    if !gone.is_empty() {
        let note = format!(
            "these topics were deleted, recreated or excluded; --run {} restores them: {}",
            previous.run,
            listed(gone)
        );
        manifest.notes.push(note.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_moment_that_is_kept_has_a_full_run_before_it() {
        let (mut full_runs, keep) = (Vec::new(), Some(10));
        for now in 0..100 {
            if is_full_run_due(&full_runs, keep, now) {
                full_runs.push(FullRun { run: now + 1, time_ms: now });
            }
            forget_old(&mut full_runs, keep, now);
            assert!(
                full_runs[0].time_ms <= (now - 10).max(0) && full_runs[0].time_ms > now - 20,
                "{now}: {full_runs:?}"
            );
        }
        forget_old(&mut full_runs, None, 1000);
        assert!(full_runs.len() == 2 && !is_full_run_due(&full_runs, None, 1000));
    }

    #[test]
    fn rebuilt_cluster_has_the_names_but_not_the_ids() {
        let id = |number| ottla_wire::Uuid::from_halves(1, number);
        let topics = vec![Topic { name: "a".into(), id: id(1), ..Topic::default() }];
        let previous = Manifest { topics, ..Manifest::default() };
        let found =
            |topic_id| [MetadataResponseTopic { name: Some("a".into()), topic_id, ..Default::default() }];
        assert!(has_lost_all_topics(&previous, &found(id(2))) && has_lost_all_topics(&previous, &[]));
        assert!(!has_lost_all_topics(&previous, &found(id(1))));
        assert!(!has_lost_all_topics(&Manifest::default(), &found(id(1))));
    }

    #[test]
    fn tiered_topic_proves_the_cluster_only_without_others() {
        let tiering = crate::manifest::Config {
            key: crate::restore::TIERING_KEY.into(),
            value: "true".into(),
            is_own: true,
        };
        let topics = vec![Topic { name: "a".into(), configs: vec![tiering], ..Topic::default() }];
        let mut previous = Manifest { topics, ..Manifest::default() };
        let found = [MetadataResponseTopic { name: Some("a".into()), ..Default::default() }];
        assert!(!has_lost_all_topics(&previous, &found));
        previous.topics.push(Topic { name: "b".into(), ..Topic::default() });
        assert!(has_lost_all_topics(&previous, &found));
    }

    #[test]
    fn new_partitions_and_topics_that_begin_late_are_named() {
        let topic = |name: &str, firsts: &[i64]| Topic {
            name: name.into(),
            partitions: firsts
                .iter()
                .map(|&first_offset| Partition { first_offset, ..Partition::default() })
                .collect(),
            ..Topic::default()
        };
        let previous = Manifest { topics: vec![topic("a", &[0])], ..Manifest::default() };
        let topics = vec![topic("a", &[0, 3]), topic("b", &[2]), topic("c", &[0])];
        let mut manifest = Manifest { topics, ..Manifest::default() };
        note_changes(&previous, &mut manifest);
        assert!(matches!(&manifest.losses[..], [loss] if loss.ends_with(": offsets 0 to 2 of a-1")));
        assert!(matches!(&manifest.notes[..], [note] if note.ends_with("first records: b")));
    }

    #[test]
    fn missed_records_are_a_loss_and_a_deleted_topic_is_a_note() {
        let topic = |name: &str, first_offset, end_offset| Topic {
            name: name.into(),
            partitions: vec![Partition { first_offset, end_offset, ..Partition::default() }],
            ..Topic::default()
        };
        let topics = vec![topic("a", 0, 5), topic("b", 0, 5), topic("c", 0, 5), topic("d-repartition", 0, 5)];
        let previous = Manifest { run: 1, topics, ..Manifest::default() };
        let topics = vec![topic("a", 8, 9), topic("b", 5, 9), topic("d-repartition", 8, 9)];
        let mut manifest = Manifest { topics, ..Manifest::default() };
        note_changes(&previous, &mut manifest);
        assert!(
            matches!(&manifest.losses[..], [loss] if loss.ends_with(": offsets 5 to 7 of a-0")),
            "{:?}",
            manifest.losses
        );
        assert!(
            matches!(&manifest.notes[..], [note] if note.ends_with("--run 1 restores them: c")),
            "{:?}",
            manifest.notes
        );
    }
}
