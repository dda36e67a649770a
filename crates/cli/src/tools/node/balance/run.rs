//! Carries out a plan, wave by wave. Its caller decides when to show progress, and when to stop.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use ottla_balance::{Move, Mover, PartitionId, Progress};
use ottla_client::admin::{AlterOperation, AlterReassignmentsOptions, ElectionType};
use ottla_client::{Admin, ClientError};
use ottla_wire::ErrorCode;
use tokio::time::{Instant, sleep};

use super::survey::{Survey, id_of, name_of};
use super::throttle::{Owner, Throttle};

/// The pause after each step. It leaves brokers and clients time between two changes of the metadata.
const PAUSE: Duration = Duration::from_millis(400);
/// The least time between two surveys. That of a large cluster is longer, so that surveys take a small share of it.
const SURVEY_INTERVAL: Duration = Duration::from_secs(3);
/// For how long failed requests are repeated, as during an election or a restart.
const FAILING_MAX: Duration = Duration::from_secs(120);

/// A plan that is being carried out.
pub(super) struct Run<'a> {
    admin: &'a Admin,
    throttle: &'a Throttle,
    owner: Owner,
    rate: u64,
    pub(super) mover: Mover,
    pub(super) survey: Survey,
    survey_due: Instant,
    /// Moves that the controller may not have yet.
    unsent: Vec<Move>,
    /// Moves that have ended, whose leader is not elected yet, or whose replicas are still throttled.
    ended: Vec<Move>,
    failing_since: Option<Instant>,
    /// The bytes copied and the moves ended so far, and since when.
    advanced: ((u64, usize), Instant),
    /// The controller's reason for the last move that it refused.
    pub(super) refusal: Option<String>,
    /// Whether a command has taken over from automatic balancing.
    pub(super) is_taken_over: bool,
}

impl<'a> Run<'a> {
    /// `rate` is in bytes per second.
    pub(super) fn new(
        admin: &'a Admin,
        throttle: &'a Throttle,
        owner: Owner,
        rate: u64,
        survey: Survey,
        moves: Vec<Move>,
    ) -> Self {
        let mut mover = Mover::new(moves, rate);
        throttle.former_moves(&survey).into_iter().for_each(|one| mover.adopt(one));
        let now = Instant::now();
        Self {
            admin,
            throttle,
            owner,
            rate,
            mover,
            survey,
            // The user may have taken long to answer.
            survey_due: now,
            unsent: Vec::new(),
            ended: Vec::new(),
            failing_since: None,
            advanced: ((0, 0), now),
            refusal: None,
            is_taken_over: false,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_taken_over || self.mover.is_done() && self.ended.is_empty()
    }

    /// The progress, with the bytes of the running moves.
    pub(super) fn progress(&self) -> Progress {
        let running: u64 =
            self.mover.running().map(|one| self.survey.copied_bytes(one).min(one.copied_bytes())).sum();
        let progress = self.mover.progress();
        Progress { bytes: progress.bytes + running, ..progress }
    }

    /// For how long no move has advanced.
    pub(super) fn stalled_for(&self) -> Duration {
        self.advanced.1.elapsed()
    }

    /// Ends the moves that are complete, begins the next ones, and pauses.
    pub(super) async fn step(&mut self) -> anyhow::Result<()> {
        match Box::pin(self.try_step()).await {
            Ok(()) => self.failing_since = None,
            Err(error) => {
                let is_temporary = error.downcast_ref::<ClientError>().is_some_and(is_temporary);
                if !is_temporary
                    || self.failing_since.get_or_insert_with(Instant::now).elapsed() > FAILING_MAX
                {
                    return Err(error);
                }
                // A broker may have gone.
                self.survey_due = Instant::now();
            }
        }
        let copied = self.mover.running().map(|one| self.survey.copied_bytes(one)).sum();
        let state = (copied, self.mover.progress().done);
        if state != self.advanced.0 {
            self.advanced = (state, Instant::now());
        }
        sleep(PAUSE).await;
        Ok(())
    }

    async fn try_step(&mut self) -> anyhow::Result<()> {
        let began = Instant::now();
        if began >= self.survey_due {
            self.survey = Survey::take(self.admin).await?;
            self.survey_due = Instant::now() + SURVEY_INTERVAL.max(began.elapsed().min(SURVEY_INTERVAL) * 20);
            self.is_taken_over =
                !self.throttle.set_rates(self.owner, self.rate, &self.survey.live_brokers()).await?;
            if self.is_taken_over {
                return Ok(());
            }
            self.give_up(self.mover.stranded(&self.survey.cluster)).await?;
        }
        if self.unsent.is_empty() {
            self.end_moves().await?;
            self.unsent = self.mover.next_wave(&self.survey.cluster);
        }
        self.send().await
    }

    async fn end_moves(&mut self) -> anyhow::Result<()> {
        let running =
            self.admin.list_partition_reassignments(None).await.context("cannot list the reassignments")?;
        let running: BTreeSet<PartitionId> = running.into_keys().map(id_of).collect();
        self.ended.extend(self.mover.handle_reassigning(|id| running.contains(id)));
        let leader = |one: &Move| {
            self.survey.cluster.partitions.get(&one.partition).and_then(|partition| partition.leader)
        };
        let elected = self.ended.iter().filter(|one| leader(one) != one.to.first().copied());
        let elected: Vec<_> = elected.map(|one| name_of(&one.partition)).collect();
        if !elected.is_empty() {
            // Where the preferred replica cannot lead now, the controller elects it later.
            self.admin
                .elect_leaders(ElectionType::Preferred, Some(&elected))
                .await
                .context("cannot elect leaders")?;
        }
        self.throttle.list(&self.ended, AlterOperation::Subtract).await?;
        self.ended.clear();
        Ok(())
    }

    async fn send(&mut self) -> anyhow::Result<()> {
        self.throttle.list(&self.unsent, AlterOperation::Append).await?;
        // A plan that is out of date must not undo a change of the replication factor, so only moves that add replicas may change it.
        for grows in [false, true] {
            let options = AlterReassignmentsOptions { allow_replication_factor_change: grows };
            let changed = self
                .unsent
                .iter()
                .filter(|one| one.from != one.to && grows == (one.to.len() > one.from.len()));
            let targets = changed.map(|one| (one.partition.clone(), Some(one.to.clone()))).collect();
            for (partition, error) in reassign(self.admin, targets, options).await? {
                self.refusal = Some(format!("{partition}: {error}"));
                self.ended.extend(self.mover.handle_dropped(&partition));
            }
        }
        self.unsent.clear();
        Ok(())
    }

    /// Gives up moves, and cancels those that can go back to their old replicas. Returns how many it has cancelled.
    async fn give_up(&mut self, partitions: Vec<PartitionId>) -> anyhow::Result<usize> {
        // With unclean elections, the controller would also go back to replicas that lack records.
        let can_go_back = |one: &&Move| {
            let partition = self.survey.cluster.partitions.get(&one.partition);
            partition.is_some_and(|partition| {
                partition.leader.is_some() && one.from.iter().any(|old| partition.in_sync.contains(old))
            })
        };
        let cancelled =
            self.mover.running().filter(|one| partitions.contains(&one.partition)).filter(can_go_back);
        let cancelled: BTreeMap<_, _> = cancelled.map(|one| (one.partition.clone(), None)).collect();
        let count = cancelled.len();
        let options = AlterReassignmentsOptions { allow_replication_factor_change: true };
        let refused = reassign(self.admin, cancelled, options).await?;
        self.unsent.retain(|one| !partitions.contains(&one.partition));
        // Their replicas stay listed until the throttle is removed.
        partitions.iter().for_each(|partition| drop(self.mover.handle_dropped(partition)));
        Ok(count - refused.len())
    }

    /// Cancels the moves that run, which keep their old replicas, and removes the throttle. Returns how many were cancelled, and how
    /// many go on with their throttle, since only new replicas have all records.
    pub(super) async fn finish(&mut self) -> anyhow::Result<(usize, usize)> {
        if self.is_taken_over {
            return Ok((0, 0));
        }
        let running: Vec<_> = self.mover.running().map(|one| one.partition.clone()).collect();
        if !running.is_empty() {
            self.survey = Survey::take(self.admin).await?;
        }
        let cancelled = self.give_up(running.clone()).await?;
        // The brokers need a moment for the last changes.
        sleep(PAUSE).await;
        self.survey = Survey::take(self.admin).await?;
        self.throttle.remove(&self.survey).await.context("cannot remove the throttle")?;
        Ok((
            cancelled,
            running.iter().filter(|partition| self.survey.reassigning.contains_key(*partition)).count(),
        ))
    }
}

/// Begins or cancels reassignments. Returns those that the controller has refused.
async fn reassign(
    admin: &Admin,
    targets: BTreeMap<PartitionId, Option<Vec<i32>>>,
    options: AlterReassignmentsOptions,
) -> anyhow::Result<BTreeMap<PartitionId, ClientError>> {
    if targets.is_empty() {
        return Ok(BTreeMap::new());
    }
    let targets = targets.into_iter().map(|(id, replicas)| (name_of(&id), replicas)).collect();
    let results =
        admin.alter_partition_reassignments(&targets, options).await.context("cannot reassign partitions")?;
    Ok(results.into_iter().filter_map(|(name, result)| Some((id_of(name), result.err()?))).collect())
}

fn is_temporary(error: &ClientError) -> bool {
    error.is_retriable()
        || error.code() == ErrorCode::RequestTimedOut
        || error.code() == ErrorCode::BrokerIdNotRegistered
}
