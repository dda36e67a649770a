//! `mirror promote`: makes mirrored topics ordinary ones.
//!
//! The metadata have the phase of each topic, and the topics stay read-only until the last step. So the command can end anywhere, and
//! continues when it is run again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::{Arguments, Column, Console, OptionSpec, Stop, write_columns};
use ottla_client::TopicPartition;
use ottla_mirror::messages::{Action, MirrorRequest, PartitionStatus, Transaction};
use ottla_mirror::{Overview, Phase, count, listed};
use ottla_record::Offset;
use tokio::time::Instant;

use super::cluster::Mirror;
use super::{TOPICS, confirm, offsets, status};

pub(super) const NOW: OptionSpec = OptionSpec::flag(
    "now",
    "With promote: do not wait for the source. Records that have not been copied yet remain only in the source.",
);
pub(super) const WAIT: OptionSpec = OptionSpec::value(
    "wait",
    "DURATION",
    "With promote: the maximum time to wait for the mirror to catch up.",
)
.with_default("5m");

/// How long `--now` waits for a last copy of the committed offsets, in case the source still answers.
const LAST_OFFSETS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long each step after the stop may take at least, since an interrupted promotion leaves the topics without new records.
const STEP_TIMEOUT_MIN: Duration = Duration::from_secs(60);

struct Promotion<'a, 'c> {
    mirror: Mirror<'a>,
    console: &'a mut Console<'c>,
    is_now: bool,
    deadline: Instant,
    /// The notes about ACLs that stood before the question.
    shown_notes: BTreeSet<String>,
}

pub(super) async fn promote(
    arguments: &Arguments,
    name: &str,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let (is_now, wait) = (arguments.has(&NOW), arguments.duration(&WAIT)?);
    let mirror = Mirror::open(arguments, name).await?;
    let overview = mirror.overview().await?;
    if let Some(pattern) = arguments.value(&TOPICS)?.filter(|_| overview.topics.is_empty()) {
        return Err(anyhow!("the mirror {name} has no topic whose whole name matches {pattern}").into());
    }
    if !is_now {
        check_can_follow(&overview)?;
    }
    let out = console.out();
    writeln!(
        out,
        "{} will stop following {} and become writable here.",
        count(overview.topics.len(), "topic"),
        overview.source
    )?;
    overview.acl_notes.iter().try_for_each(|note| writeln!(out, "Note: {note}"))?;
    overview.problems.iter().try_for_each(|problem| writeln!(out, "Problem: {problem}"))?;
    writeln!(
        out,
        "Afterwards, the source can mirror this cluster if its nodes run Ottla. Otherwise, failing back requires \
         MirrorMaker 2, which does not preserve offsets."
    )?;
    confirm(
        arguments,
        console,
        if is_now { "Promote without the records that are not copied yet?" } else { "Promote?" },
    )?;
    let deadline = Instant::now() + wait.min(Duration::from_secs(365 * 86_400));
    let mut promotion = Promotion { mirror, console, is_now, deadline, shown_notes: overview.acl_notes };
    // A topic that the source has got meanwhile takes another round.
    while promotion.run().await? {}
    Ok(writeln!(
        console.out(),
        "Move the consumers to this cluster now, and stop the old one last. Transactional producers must restart."
    )?)
}

/// Refuses to wait for what only an operator can mend.
fn check_can_follow(overview: &Overview) -> Result<(), Stop> {
    let paused = overview
        .is_paused
        .then(|| format!("the mirror is paused; resume it with ottla mirror resume {}", overview.name));
    match paused.into_iter().chain(overview.decisions()).next() {
        None => Ok(()),
        Some(reason) => {
            Err(anyhow!("not promoted, since {reason}\n--now promotes the topics as they are.").into())
        }
    }
}

impl Promotion<'_, '_> {
    /// Promotes the topics that the mirror has. Returns whether others have joined meanwhile.
    async fn run(&mut self) -> Result<bool, Stop> {
        let mut before =
            if self.is_now { self.mirror.overview().await? } else { self.until_complete().await? };
        let began = Instant::now();
        let generation = self.mirror.command(Action::Stop, before.topics_in(Phase::Following)).await?;
        // A promoted topic takes no more orders of `ottla forget`, so they are copied a last time, too.
        let last_copy = |overview: &Overview| {
            overview.before_offsets_of(generation).or_else(|| overview.before_topics_of(generation))
        };
        if self.is_now {
            let _ = self.mirror.wait(began + LAST_OFFSETS_TIMEOUT, self.console, last_copy).await?;
        } else if !before.topics.iter().all(|topic| topic.phase == Phase::Ending) {
            self.step(last_copy).await?;
        }
        let mut stopped = self.step(|overview| overview.before_settled_in(generation)).await?;
        let have_joined = stopped.topics.extract_if(.., |topic| topic.phase == Phase::Following).count() > 0;
        let lacks_orders = self.is_now && stopped.before_topics_of(generation).is_some();

        let open = stopped.open_transactions();
        let transactions = self.find_commits(&open).await?;
        let request =
            MirrorRequest { transactions, ..MirrorRequest::new(Action::EndTransactions, self.mirror.name) };
        let generation = self.mirror.send_for(&request, stopped.topics_in(Phase::Stopped)).await?;
        let ended = self.step(|overview| overview.before_settled_in(generation)).await?;

        let ends = stopped.partitions().map(|(topic, partition)| {
            (TopicPartition::new(topic.name.clone(), partition.index), Offset(partition.end_offset))
        });
        // After a complete copy an offset is above the end only if it was so at the source, too.
        let is_complete = !self.is_now && before.topics.iter().all(|topic| topic.phase == Phase::Following);
        let lowered = match is_complete {
            true => offsets::Lowered::default(),
            false => offsets::lower_to(&self.mirror.admin, &ends.collect())
                .await
                .map_err(|error| self.interrupted(&format!("{error:#}")))?,
        };
        self.mirror.command(Action::Open, ended.topics_in(Phase::Ending)).await?;

        before.offsets.clone_from(&stopped.offsets);
        before.acl_notes = &stopped.acl_notes - &self.shown_notes;
        let mut notes = status::notes(&before);
        notes.extend(lowered.notes());
        if lacks_orders {
            notes.push("the source's latest rule changes and ottla forget orders may be missing; ottla forget status lists the \
                 orders that were mirrored".to_owned());
        }
        if !open.is_empty() {
            let (committed, aborted) = (request.transactions.len(), open.len() - request.transactions.len());
            notes.push(format!(
                "of the open transactions, {committed} were committed, as in another partition, and {aborted} aborted; \
                 each may have been mirrored only in part"
            ));
        }
        self.report(&before, &stopped, began.elapsed(), &notes)?;
        Ok(have_joined)
    }

    /// Waits until the source is quiet and everything is copied.
    async fn until_complete(&mut self) -> Result<Overview, Stop> {
        let quiet =
            |overview: &Overview| check_can_follow(overview).ok().and_then(|()| overview.before_stop());
        let not_promoted = |obstacle| {
            anyhow!(
                "not promoted, since {obstacle}\nStop or move the producers and try again, or give it more time with --wait. --now promotes the topics as they are."
            )
        };
        check_can_follow(
            &self.mirror.wait(self.deadline, self.console, quiet).await?.map_err(not_promoted)?,
        )?;
        // The source may have topics, partitions, configurations and ACLs that are not due to be copied yet.
        let generation = self.mirror.command(Action::Refresh, Vec::new()).await?;
        // Offsets that cannot be copied must show before the topics stop.
        let complete = |overview: &Overview| {
            overview
                .before_topics_of(generation)
                .or_else(|| overview.before_offsets_of(generation))
                .or_else(|| quiet(overview))
        };
        let overview =
            self.mirror.wait(self.deadline, self.console, complete).await?.map_err(not_promoted)?;
        check_can_follow(&overview)?;
        Ok(overview)
    }

    async fn step(&mut self, obstacle: impl Fn(&Overview) -> Option<String>) -> Result<Overview, Stop> {
        let deadline = self.deadline.max(Instant::now() + STEP_TIMEOUT_MIN);
        self.mirror
            .wait(deadline, self.console, obstacle)
            .await?
            .map_err(|obstacle| self.interrupted(&obstacle))
    }

    fn interrupted(&self, reason: &str) -> Stop {
        anyhow!("the topics are no longer mirrored but are still read-only, since {reason}\nRun this command again to finish.").into()
    }

    /// The open transactions that another partition shows to be committed.
    async fn find_commits(&self, open: &BTreeSet<Transaction>) -> Result<Vec<Transaction>, Stop> {
        if open.is_empty() {
            return Ok(Vec::new());
        }
        let request = MirrorRequest {
            transactions: open.iter().copied().collect(),
            ..MirrorRequest::new(Action::FindCommits, self.mirror.name)
        };
        let mut committed = BTreeSet::new();
        for response in self.mirror.ask_all(&request).await? {
            committed.extend(response.map_err(|error| self.interrupted(&error.to_string()))?.transactions);
        }
        Ok(committed.intersection(open).copied().collect())
    }

    fn report(
        &mut self,
        before: &Overview,
        stopped: &Overview,
        elapsed: Duration,
        notes: &[String],
    ) -> Result<(), Stop> {
        let out = self.console.out();
        if self.is_now {
            let known: BTreeMap<_, _> = before
                .partitions()
                .map(|(topic, partition)| ((&topic.name, partition.index), partition.source_end_offset))
                .collect();
            let rows = stopped.partitions().map(|(topic, partition)| {
                let source_end_offset =
                    known.get(&(&topic.name, partition.index)).copied().filter(|end| *end >= 0);
                let missing = source_end_offset.map(|source_end_offset| {
                    PartitionStatus { source_end_offset, ..partition.clone() }.lag()
                });
                [
                    topic.name.to_string(),
                    partition.index.to_string(),
                    partition.end_offset.to_string(),
                    missing.map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
                ]
            });
            let columns = [
                Column::Left("TOPIC"),
                Column::Right("PARTITION"),
                Column::Right("END-OFFSET"),
                Column::Right("MISSING"),
            ];
            write_columns(out, columns, &rows.collect::<Vec<_>>())?;
            writeln!(
                out,
                "The source's records from END-OFFSET on were not mirrored. MISSING is the number of such records when \
                 the source last responded."
            )?;
        }
        notes.iter().try_for_each(|note| writeln!(out, "Note: {note}"))?;
        let records: i64 =
            stopped.partitions().map(|(_, partition)| partition.end_offset - partition.start_offset).sum();
        let groups: i32 = stopped.offsets.iter().map(|offsets| offsets.groups).sum();
        Ok(writeln!(
            out,
            "Promoted in {:.1} s, with {}, {} and the offsets of {}: {}",
            elapsed.as_secs_f64(),
            count(stopped.partitions().count(), "partition"),
            count(records, "record"),
            count(groups, "group"),
            listed(stopped.topics.iter().map(|topic| &topic.name))
        )?)
    }
}
