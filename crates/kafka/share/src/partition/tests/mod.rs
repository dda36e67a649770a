//! Tests of a share partition.

mod acknowledging;
mod acquiring;
mod dead_letters;
mod delays;
mod loading;
mod locks;
mod writing;

use ottla_coordinator::{Reply, Token};
use ottla_record::{LeaderEpoch, Offset, ProducerId, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use super::records::State;
use super::*;

const LIMITS: ShareLimits = ShareLimits {
    record_lock_duration_ms: 30_000,
    delivery_count_limit: 5,
    partition_max_record_locks: 200,
    allows_renewal: true,
    has_dead_letters: false,
    retry_delay: RetryDelay::NONE,
};
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

/// A share partition, its log, and the share coordinator.
struct Scene {
    partition: SharePartition,
    /// First and last offsets of the batches in the log.
    log: Vec<(i64, i64)>,
    now: Timestamp,
    /// The result of each write, if the coordinator answers at once.
    answers: Option<Result<(), ErrorCode>>,
    writes: Vec<StateWrite>,
    replies: Vec<Reply<Result<(), ErrorCode>>>,
    /// The dead letters that the partition has asked for and that have no result yet.
    letters: Vec<DeadLetters>,
    /// Whether an outcome has woken the fetches.
    has_woken: bool,
    next_token: u64,
}

impl Scene {
    /// A group that starts at offset 0 of a log with these batches.
    fn new(log: &[(i64, i64)]) -> Self {
        Self::stored(log, Some(0), &[])
    }

    /// A group with this stored state: first and last offsets, delivery states and delivery counts.
    fn stored(log: &[(i64, i64)], start_offset: Option<i64>, batches: &[(i64, i64, i8, i16)]) -> Self {
        Self::limited(LIMITS, log, start_offset, batches)
    }

    /// The same with other limits.
    fn limited(
        limits: ShareLimits,
        log: &[(i64, i64)],
        start_offset: Option<i64>,
        batches: &[(i64, i64, i8, i16)],
    ) -> Self {
        let batches = batches.iter().map(|&(first, last, delivery_state, delivery_count)| StateBatch {
            first_offset: Offset(first),
            last_offset: Offset(last),
            delivery_state,
            delivery_count,
        });
        let stored = StoredState {
            state_epoch: 3,
            start_offset: start_offset.map(Offset),
            batches: batches.collect(),
        };
        let partition = SharePartition::new(Timestamp(1000), limits, LeaderEpoch(7), &stored, Offset(0));
        partition.invariants();
        Self {
            partition,
            log: log.to_vec(),
            now: Timestamp(1000),
            answers: Some(Ok(())),
            writes: Vec::new(),
            replies: Vec::new(),
            letters: Vec::new(),
            has_woken: false,
            next_token: 0,
        }
    }

    fn settle(&mut self, outcome: Outcome) {
        self.replies.extend(outcome.replies);
        self.writes.extend(outcome.write);
        self.letters.extend(outcome.dead_letters);
        self.has_woken |= outcome.has_more;
        if let Some(answer) = self.answers {
            self.answer(answer);
        }
        self.partition.invariants();
    }

    /// Answers all writes in flight.
    fn answer(&mut self, answer: Result<(), ErrorCode>) {
        for write in std::mem::take(&mut self.writes) {
            let outcome = self.partition.handle_written(self.now, write.number, answer);
            self.settle(outcome);
        }
    }

    fn fetched(&self, from: i64) -> Vec<FetchedBatch> {
        let batches = self.log.iter().filter(|(_, last)| *last >= from);
        let batches = batches.map(|&(base, last)| FetchedBatch {
            base_offset: Offset(base),
            last_offset: Offset(last),
            transaction_of: ProducerId::NONE,
            is_abort_marker: false,
            is_aborted: false,
        });
        batches.collect()
    }

    /// Fetches as a member; returns first and last offsets and delivery counts.
    fn fetch(&mut self, member: &str, records_max: i64) -> Vec<(i64, i64, i16)> {
        self.fetch_as(AcquireMode::WholeBatches, member, records_max)
    }

    fn fetch_as(&mut self, mode: AcquireMode, member: &str, records_max: i64) -> Vec<(i64, i64, i16)> {
        let fetch_offset = self.partition.next_fetch_offset();
        let fetched = self.fetched(fetch_offset.0);
        self.acquire(mode, member, records_max, &fetched)
    }

    fn acquire(
        &mut self,
        mode: AcquireMode,
        member: &str,
        records_max: i64,
        fetched: &[FetchedBatch],
    ) -> Vec<(i64, i64, i16)> {
        let member = KafkaString::from(member);
        let fetch_offset = self.partition.next_fetch_offset();
        let request = AcquireRequest { member: &member, mode, batch_size: 500, records_max, fetch_offset };
        let (acquired, outcome) = self.partition.acquire(self.now, &request, fetched);
        self.settle(outcome);
        let acquired = acquired.iter().map(|got| (got.range.first.0, got.range.last.0, got.delivery_count));
        acquired.collect()
    }

    /// Acknowledges as a member; returns the result if there is a reply already.
    fn acknowledge(&mut self, member: &str, batches: &[(i64, i64, &[i8])]) -> Option<Result<(), ErrorCode>> {
        let parsed = match Acknowledgement::parse_all(batches.iter().copied(), true) {
            Ok(parsed) => parsed,
            Err(error) => return Some(Err(error)),
        };
        self.next_token += 1;
        let token = Token(self.next_token);
        let outcome = self.partition.acknowledge(self.now, &member.into(), &parsed, token);
        self.settle(outcome);
        self.reply_to(token)
    }

    fn reply_to(&self, token: Token) -> Option<Result<(), ErrorCode>> {
        self.replies.iter().find(|reply| reply.token == token).map(|reply| reply.response)
    }

    fn release(&mut self, member: &str) {
        let outcome = self.partition.release(member);
        self.settle(outcome);
    }

    fn pass(&mut self, milliseconds: i64) {
        self.now.0 += milliseconds;
        let outcome = self.partition.handle_timeout(self.now);
        self.settle(outcome);
    }

    /// All runs: offsets, member or state, delivery count.
    fn summary(&self) -> String {
        let runs = self.partition.records.iter().map(|(range, run)| {
            let state = match &run.state {
                State::Unknown => "unknown".to_owned(),
                State::Available => "free".to_owned(),
                State::Acquired(lock) => lock.member.to_string(),
                State::Writing { next, .. } => format!("{next:?}?"),
                State::Delayed(_) => "delayed".to_owned(),
                State::Archiving(..) => "archiving".to_owned(),
                State::Final => "final".to_owned(),
                State::Absent => "absent".to_owned(),
            };
            format!("{}-{} {state} {}", range.first, range.last, run.delivery_count)
        });
        let runs: Vec<String> = runs.collect();
        if runs.is_empty() { format!("at {}", self.partition.start_offset) } else { runs.join(", ") }
    }
}
