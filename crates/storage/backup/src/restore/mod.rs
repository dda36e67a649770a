//! A restore: which records and offsets the cluster had at a moment, and their way into another one.

mod erased;
mod groups;
mod measure;
mod room;
mod schemas;
mod send;
#[cfg(test)]
mod tests;
mod tiering;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use futures_util::TryStreamExt as _;
use ottla_forget::{Offsets, Order};
use ottla_mirror::messages::Transaction;
use ottla_mirror::origin::{ORIGIN, Origin};
use ottla_mirror::{Filter, listed};
use ottla_record::Batches;
use ottla_residency::{PLACEMENT, Region};
use ottla_wire::{KafkaString, Uuid};

use crate::manifest::{Config, Group, Manifest, Partition, Piece, Topic, run_of};
use crate::{Backup, BackupError, OFFSETS_TOPIC};
pub use erased::OutdatedViews;
use groups::GroupOffsets;
pub use room::{Disks, Paced, Shortage};
pub use schemas::SchemaIds;
pub use send::{Ends, Leaders, Receiver, Sender};
pub use tiering::TIERING_KEY;
use transactions::Transactions;

/// The moment to restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// That of the last run.
    Latest,
    /// That of this run.
    Run(i64),
    /// This time, in milliseconds since 1970.
    Until(i64),
}

/// What a restore brings back.
#[derive(Debug)]
pub struct Plan {
    /// The newest run that it needs.
    pub run: i64,
    /// The moment.
    pub time_ms: i64,
    /// The run that has the ACLs, quotas, rules and users of the moment.
    pub base: Manifest,
    /// The selected topics, by name.
    pub topics: Vec<PlannedTopic>,
    /// The groups with offsets in them.
    pub groups: Vec<Group>,
    /// Where it may differ from the cluster at the moment.
    pub warnings: Vec<String>,
    transactions: Transactions,
    /// All known orders of `ottla forget`, oldest first.
    orders: Vec<Order>,
    /// The records that they have erased, by series.
    erased: BTreeMap<i64, Offsets>,
}

/// A topic of a [`Plan`].
#[derive(Debug, Clone, Default)]
pub struct PlannedTopic {
    /// Its name in the backup.
    pub name: KafkaString,
    /// Its id in the backup.
    pub id: Uuid,
    /// The name that it gets. A caller may change it.
    pub new_name: KafkaString,
    /// The number of its replicas.
    pub replication_factor: i16,
    /// No batch has a higher leader epoch.
    pub leader_epoch: i32,
    /// All values of its configuration.
    pub configs: Vec<Config>,
    /// The keys of tiered storage that it gets; none before [`Self::keep_tiering`].
    pub tiering: BTreeMap<String, String>,
    /// For how long it keeps records, if it deletes them by their age.
    pub retention_ms: Option<i64>,
    /// Its partitions in order.
    pub partitions: Vec<Span>,
}

impl PlannedTopic {
    /// The value of a key.
    pub fn config(&self, key: &str) -> Option<&str> {
        self.configs.iter().find(|config| config.key == key).map(|config| config.value.as_str())
    }

    /// Sets a key on the topic.
    pub fn set(&mut self, key: &str, value: &str) {
        self.configs.retain(|config| config.key != key);
        self.configs.push(Config { key: key.into(), value: value.into(), is_own: true });
    }

    /// The racks that its own key allows.
    pub fn region(&self) -> Region {
        Region::stored(self.config(PLACEMENT))
    }

    /// Applies a region that the topic has got since the moment, which holds for its old records, too. If the two share no rack, the
    /// topic has moved.
    pub fn follow_region(&mut self, later: &Region) {
        if let Some(value) = self.region().intersection(later).value().or_else(|| later.value()) {
            self.set(PLACEMENT, &value);
        }
    }

    /// What tells its readers that it has the old records, and up to where. `None` for a topic that had no id.
    pub fn origin(&self) -> Option<Origin> {
        let first = self.first_id();
        (!first.is_zero()).then(|| Origin {
            id: erased::renamed(first, &self.name, &self.new_name),
            ends: self.partitions.iter().map(|span| span.cut_offset).collect(),
        })
    }

    /// The id of its origin in the backup, or its own.
    fn first_id(&self) -> Uuid {
        self.config(ORIGIN).and_then(Origin::parse).map_or(self.id, |earlier| earlier.id)
    }
}

/// The records of a partition that are restored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Span {
    series: i64,
    /// The log start offset.
    pub start_offset: i64,
    /// Batches that begin here or later are left out.
    pub cut_offset: i64,
    /// The least bytes that each replica keeps on its disk; 0 before [`Plan::measure`].
    pub local_bytes: i64,
}

/// How far a series may be restored.
#[derive(Debug, Clone, Copy)]
struct Reach {
    /// What is below was there before the moment, whatever its timestamps say.
    floor: i64,
    cut: i64,
    end: i64,
}

/// Whether a topic says how far a source connector has come. It must not be ahead of the connector's records.
fn has_positions(topic: &str) -> bool {
    topic == OFFSETS_TOPIC || is_of_connect(topic, "offset")
}

/// Whether a topic has the statements of SQL or the configurations of connectors.
pub fn has_definitions(topic: &str) -> bool {
    is_of_connect(topic, "config")
        || (topic.starts_with("_confluent-ksql-") && topic.ends_with("_command_topic"))
}

/// Workers choose the names: connect-configs, my_connect_configs, connect-cluster-config.
fn is_of_connect(topic: &str, noun: &str) -> bool {
    let (topic, plural) = (topic.to_ascii_lowercase(), format!("{noun}s"));
    let has_word = |wanted: &str| topic.split(['-', '_', '.']).any(|word| word == wanted);
    topic.contains(&format!("connect-{plural}"))
        || (has_word("connect") && (has_word(noun) || has_word(&plural)))
}

impl Plan {
    /// Reads the runs around the moment, and those of their pieces that decide where it lies.
    ///
    /// # Errors
    ///
    /// The backup has no such run, what is read is damaged, or the store fails.
    pub async fn new(backup: &Backup, moment: Moment, filter: &Filter) -> Result<Self, BackupError> {
        let (mut plan, purged) = Box::pin(Self::at(backup, moment, filter)).await?;
        if !purged.is_empty() {
            let run = plan.base.run;
            (plan, _) = Box::pin(Self::at(backup, Moment::Run(run), filter)).await?;
            plan.warnings.push(format!(
                "this is run {run}, the last run before the --until time: queries had records under \
                 way at that time and deleted them before the next run, so their results would be \
                 wrong. To restore to the exact time, exclude these query topics: {}",
                listed(purged)
            ));
        }
        plan.add_orders(backup.orders().await?);
        let last = backup.last_run_or_zero().await?;
        if let Some(later) = backup.first_whole((plan.base.run < last).then_some(last).into_iter()).await? {
            for topic in &mut plan.topics {
                topic.follow_region(&Region::stored(
                    later.topic(&topic.name).and_then(|now| now.config(PLACEMENT)),
                ));
            }
        }
        Ok(plan)
    }

    /// Also returns the repartition topics that lack records which their queries need next.
    async fn at(
        backup: &Backup,
        moment: Moment,
        filter: &Filter,
    ) -> Result<(Self, BTreeSet<KafkaString>), BackupError> {
        let (before, after, until) = runs_around(backup, moment).await?;
        let mut reaches = reaches(before.as_ref(), &after, until.is_some(), filter);
        let earliest = before.as_ref().map_or(-1, |before| before.marker_time_ms);
        let time_ms =
            until.map_or(after.marker_time_ms, |until| until.max(earliest).min(after.marker_time_ms));
        let mut transactions = Transactions::new(time_ms);
        for manifest in before.iter().chain([&after]) {
            // The later run has the commits of groups since the earlier one's floor again.
            let repeated = manifest.topic(OFFSETS_TOPIC).filter(|_| manifest.run < after.run);
            let repeated: BTreeSet<i64> = repeated
                .iter()
                .flat_map(|topic| &topic.partitions)
                .map(|partition| partition.series)
                .collect();
            let wanted = |piece: &&Piece| {
                reaches.contains_key(&piece.series)
                    && !repeated.contains(&piece.series)
                    && transactions.wants(piece)
            };
            let mut pieces = pin!(backup.pieces(manifest, wanted));
            while let Some((piece, bytes)) = pieces.try_next().await? {
                transactions.read(piece, &bytes);
            }
            if let Some(until) = until {
                cut_at(backup, manifest, until, &mut reaches).await?;
            }
        }
        transactions.decide();

        let base = before.as_ref().filter(|_| until.is_some());
        let groups = groups(backup, base.unwrap_or(&after), &after, &reaches, &transactions).await?;
        for (series, end) in &transactions.ends {
            reaches.entry(*series).and_modify(|reach| reach.cut = reach.cut.max(*end).min(reach.end));
        }
        let (topics, warnings) = topics(base, &after, &reaches, filter);
        let mut plan = Self {
            run: after.run,
            time_ms: until.unwrap_or(after.time_ms),
            base: Manifest { pieces: Vec::new(), ..base.unwrap_or(&after).clone() },
            topics,
            groups,
            warnings,
            transactions,
            orders: Vec::new(),
            erased: BTreeMap::new(),
        };
        plan.fit_groups(&reaches, until.is_none() || base.is_some());
        plan.warn(&after, moment, until.is_some(), &reaches);
        let purged = base.map(|base| plan.purged(base, &after, filter)).unwrap_or_default();
        Ok((plan, purged))
    }

    fn purged(&self, before: &Manifest, after: &Manifest, filter: &Filter) -> BTreeSet<KafkaString> {
        let offsets = self.groups.iter().flat_map(|group| &group.offsets);
        let offsets: BTreeMap<_, _> =
            offsets.map(|committed| ((&committed.topic, committed.partition), committed.offset)).collect();
        let lacks_records = |(topic, index, partition): &(&Topic, i32, &Partition)| {
            let next =
                offsets.get(&(&topic.name, *index)).copied().or_else(|| before.topic(&topic.name).map(|_| 0));
            let is_copied_anew = run_of(partition.series) == after.run;
            topic.is_repartition()
                && is_copied_anew
                && filter.selects(&topic.name)
                && next.is_some_and(|next| next < partition.first_offset)
        };
        after.partitions().filter(lacks_records).map(|(topic, ..)| topic.name.clone()).collect()
    }

    /// Drops the offsets of other topics. If they are those of the moment, a group proves that the records before them were there.
    fn fit_groups(&mut self, reaches: &BTreeMap<i64, Reach>, are_of_moment: bool) {
        let topics = &mut self.topics;
        for group in &mut self.groups {
            group.offsets.retain(|committed| {
                let position = topics.binary_search_by(|topic| topic.name.cmp(&committed.topic));
                let span = position.ok().and_then(|position| {
                    topics[position].partitions.get_mut(usize::try_from(committed.partition).ok()?)
                });
                let Some(span) = span else { return false };
                if are_of_moment
                    && reaches.get(&span.series).is_some_and(|reach| committed.offset <= reach.end)
                {
                    span.cut_offset = span.cut_offset.max(committed.offset);
                }
                true
            });
        }
        self.groups.retain(|group| !group.offsets.is_empty());
    }

    fn warn(
        &mut self,
        after: &Manifest,
        moment: Moment,
        is_before_run: bool,
        reaches: &BTreeMap<i64, Reach>,
    ) {
        let run = after.run;
        self.warnings.extend(after.losses.iter().map(|loss| format!("before run {run}, {loss}")));
        self.warnings.extend(after.notes.iter().map(ToString::to_string));
        if !is_before_run {
            if matches!(moment, Moment::Until(until) if until > after.time_ms) {
                self.warnings.push(format!(
                    "the backup has nothing after run {run}, which is earlier than the --until time"
                ));
            }
            return;
        }
        if self.base.run == run {
            self.warnings.push(format!(
                "no run is earlier than the --until time, so groups and configurations are restored \
                 from run {run}, and the state of queries does not match their offsets"
            ));
        }
        let is_cut = |piece: &&Piece| {
            reaches
                .get(&piece.series)
                .is_some_and(|reach| (piece.start_offset + 1..reach.end).contains(&reach.cut))
        };
        let holed: BTreeSet<i64> = after
            .pieces
            .iter()
            .filter(|piece| piece.has_holes)
            .filter(is_cut)
            .map(|piece| piece.series)
            .collect();
        let compacted = after.partitions().filter(|(_, _, partition)| holed.contains(&partition.series));
        let compacted: BTreeSet<_> = compacted.map(|(topic, ..)| &topic.name).collect();
        if !compacted.is_empty() {
            self.warnings.push(format!(
                "compaction had removed records before run {run} copied them, so some keys may be \
                 missing the values that they had at that time; use --run to restore a run exactly: \
                 {}",
                listed(compacted)
            ));
        }
    }
}

/// The run before the moment, if the backup has it, the first run that has all of the moment, and the time if that run has more.
async fn runs_around(
    backup: &Backup,
    moment: Moment,
) -> Result<(Option<Manifest>, Manifest, Option<i64>), BackupError> {
    let (first, last) = backup.runs().await?.into_inner();
    let (mut run, mut until) = (last, None);
    match moment {
        Moment::Latest => {}
        Moment::Run(wanted) if (first..=last).contains(&wanted) => run = wanted,
        Moment::Run(wanted) => {
            return Err(BackupError::Refused(format!(
                "{backup} has no run {wanted}, only {first} to {last}"
            )));
        }
        Moment::Until(time_ms) => {
            let (mut low, mut high) = (first, last + 1);
            while low < high {
                let middle = low.midpoint(high);
                // The search must not fail at a run that the restore does not need.
                match backup.first_whole(middle..high).await? {
                    Some(found) if found.time_ms <= time_ms => low = found.run + 1,
                    _ => high = middle,
                }
            }
            (run, until) = (low.min(last), (low <= last).then_some(time_ms));
        }
    }
    let after = backup.manifest(run).await?;
    // A full run must be of use when all before it is damaged.
    if run == first || (until.is_none() && after.is_full()) {
        return Ok((None, after, until));
    }
    let before = backup.manifest(run - 1).await?;
    if before.cluster_id != after.cluster_id {
        return Ok((None, before, None));
    }
    Ok((Some(before), after, until))
}

/// The series of the selected topics and of the groups' commits in both runs, not cut by time yet.
fn reaches(
    before: Option<&Manifest>,
    after: &Manifest,
    is_between: bool,
    filter: &Filter,
) -> BTreeMap<i64, Reach> {
    let mut reaches = BTreeMap::new();
    let is_selected =
        |(topic, ..): &(&Topic, i32, &Partition)| topic.name == OFFSETS_TOPIC || filter.selects(&topic.name);
    let reach = |topic: &Topic, partition: &Partition, floor| {
        let cut = if has_positions(&topic.name) { partition.floor_offset } else { partition.end_offset };
        (partition.series, Reach { floor, cut, end: partition.end_offset })
    };
    if let Some(before) = before.filter(|_| is_between) {
        reaches.extend(
            before
                .partitions()
                .filter(is_selected)
                .map(|(topic, _, partition)| reach(topic, partition, partition.floor_offset)),
        );
    }
    for (topic, index, partition) in after.partitions().filter(is_selected) {
        let same =
            before.and_then(|before| before.topic(&topic.name)).filter(|earlier| earlier.id == topic.id);
        let earlier = same.and_then(|earlier| earlier.partitions.get(index.unsigned_abs() as usize));
        let earlier = earlier.filter(|earlier| earlier.series == partition.series || after.losses.is_empty());
        reaches.extend([reach(topic, partition, earlier.map_or(0, |earlier| earlier.floor_offset))]);
    }
    reaches
}

/// Cuts each series before its first batch above the floor that has a record later than `until`.
async fn cut_at(
    backup: &Backup,
    manifest: &Manifest,
    until: i64,
    reaches: &mut BTreeMap<i64, Reach>,
) -> Result<(), BackupError> {
    // The first late piece of a series has that batch, unless it begins below the floor.
    let mut decided = BTreeSet::new();
    let mut pieces = pin!(backup.pieces(manifest, |piece| {
        let Some(reach) = reaches.get(&piece.series) else { return false };
        let is_late =
            piece.max_timestamp > until && piece.end_offset > reach.floor && piece.start_offset < reach.cut;
        is_late && (piece.start_offset < reach.floor || decided.insert(piece.series))
    }));
    while let Some((piece, bytes)) = pieces.try_next().await? {
        let Some(reach) = reaches.get_mut(&piece.series) else { continue };
        let mut batches = Batches::new(&bytes).flatten();
        if let Some(late) =
            batches.find(|batch| batch.max_timestamp.0 > until && batch.base_offset.0 >= reach.floor)
        {
            reach.cut = reach.cut.min(late.base_offset.0);
        }
    }
    Ok(())
}

async fn groups(
    backup: &Backup,
    base: &Manifest,
    after: &Manifest,
    reaches: &BTreeMap<i64, Reach>,
    transactions: &Transactions,
) -> Result<Vec<Group>, BackupError> {
    let mut offsets = GroupOffsets::new(&base.groups);
    let partitions = after.topic(OFFSETS_TOPIC).into_iter().flat_map(|topic| &topic.partitions);
    let first = |partition: &Partition| if base.run == after.run { partition.stable_offset } else { 0 };
    let firsts: BTreeMap<i64, i64> =
        partitions.map(|partition| (partition.series, first(partition))).collect();
    let mut pieces = pin!(
        backup
            .pieces(after, |piece| firsts.get(&piece.series).is_some_and(|first| piece.end_offset > *first))
    );
    while let Some((piece, bytes)) = pieces.try_next().await? {
        let cut = reaches.get(&piece.series).map_or(0, |reach| reach.cut);
        offsets.read(piece.series, &bytes, cut, transactions).map_err(|error| {
            BackupError::Refused(format!(
                "cannot read the committed offsets of groups in {}: {error}",
                after.described(piece)
            ))
        })?;
    }
    Ok(offsets.finish(transactions))
}

/// The selected topics at the moment, and warnings. Where the runs around it differ, the later one counts if it adds a record from before
/// the moment.
fn topics(
    before: Option<&Manifest>,
    after: &Manifest,
    reaches: &BTreeMap<i64, Reach>,
    filter: &Filter,
) -> (Vec<PlannedTopic>, Vec<String>) {
    let cut = |partition: &Partition| {
        reaches.get(&partition.series).map_or(partition.end_offset, |reach| reach.cut)
    };
    let has_records = |partition: &Partition| cut(partition) > partition.first_offset;
    let span = |partition: &Partition| Span {
        series: partition.series,
        start_offset: partition.start_offset,
        cut_offset: cut(partition).max(partition.start_offset),
        local_bytes: 0,
    };
    let planned = |topic: &Topic| PlannedTopic {
        name: topic.name.clone(),
        id: topic.id,
        new_name: topic.name.clone(),
        replication_factor: topic.replication_factor,
        leader_epoch: topic
            .partitions
            .iter()
            .map(|partition| partition.leader_epoch.max(partition.last_epoch))
            .max()
            .unwrap_or(0),
        configs: topic.configs.clone(),
        tiering: BTreeMap::new(),
        retention_ms: topic.limit_ms("delete", "retention.ms"),
        partitions: topic.partitions.iter().map(span).collect(),
    };
    let is_selected = |topic: &&Topic| filter.selects(&topic.name);
    let earlier = before.into_iter().flat_map(Manifest::user_topics).filter(is_selected);
    let mut topics: BTreeMap<&str, PlannedTopic> =
        earlier.map(|topic| (topic.name.as_str(), planned(topic))).collect();
    let (run, time_ms) = before.map_or((0, 0), |before| (before.run, before.time_ms));
    // A topic that is newer than the run before, and has older records, was filled by a replay. Its timestamps do not tell when.
    let old_pieces = after.pieces.iter().filter(|piece| piece.max_timestamp < time_ms);
    let with_old_records: BTreeSet<i64> = old_pieces.map(|piece| piece.series).collect();
    let (mut made_anew, mut shortened) = (Vec::new(), Vec::new());
    for topic in after.user_topics().filter(is_selected) {
        let mut later = planned(topic);
        match before.and_then(|before| before.topic(&topic.name)) {
            None => {}
            Some(earlier) if earlier.id != topic.id => {
                let is_replay = topic.partitions.iter().any(|now| with_old_records.contains(&now.series));
                if is_replay || !topic.partitions.iter().any(has_records) {
                    made_anew.push(format!("the old {}", topic.name));
                    continue;
                }
                made_anew.push(format!("the new {}", topic.name));
            }
            // A wrong retention, or a deletion of records, may be the very reason for the restore.
            Some(earlier) => {
                let PlannedTopic { configs, retention_ms, .. } = planned(earlier);
                (later.configs, later.retention_ms) = (configs, retention_ms);
                for (index, ((chosen, earlier), now)) in
                    later.partitions.iter_mut().zip(&earlier.partitions).zip(&topic.partitions).enumerate()
                {
                    let starts_later = now.start_offset > earlier.start_offset;
                    let adds_nothing = !has_records(now) || (starts_later && cut(now) <= cut(earlier));
                    if earlier.series == now.series || adds_nothing {
                        *chosen = span(earlier);
                    } else if starts_later && !topic.is_repartition() {
                        let (first, last) = (earlier.start_offset, now.start_offset - 1);
                        shortened.push(format!("offsets {first} to {last} of {}-{index}", topic.name));
                    }
                }
            }
        }
        topics.insert(&topic.name, later);
    }
    let (next, mut warnings) = (after.run, Vec::new());
    if !made_anew.is_empty() {
        warnings.push(format!(
            "topics were recreated between runs {run} and {next}, and only timestamps show when. --run {run} restores the old ones, and \
             --run {next} the new ones. This restores {}",
            listed(made_anew)
        ));
    }
    if !shortened.is_empty() {
        warnings.push(format!(
            "run {next} copied partitions again after their first records were deleted, perhaps after \
             the --until time. The following records are not restored; use --run {run} to restore \
             them: {}",
            listed(shortened)
        ));
    }
    (topics.into_values().collect(), warnings)
}

impl Sender<'_> {
    /// Whether a transaction that is open in a restored partition must be committed, since it counts in others.
    pub fn commits(&self, open: &Transaction) -> bool {
        self.plan
            .transactions
            .commits(&Transaction { producer_id: self.original_id(open.producer_id), ..*open })
    }
}
