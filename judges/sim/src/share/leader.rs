//! Leaders of the partition, and their requests to the share coordinator.

use ottla_coordinator::Token;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_share::{
    AcquireMode, AcquireRequest, DeliveryState, Outcome, Request, Response, RetryDelay, ShareLimits,
    SharePartition, StateBatch, StoredState,
};
use ottla_wire::ErrorCode;
use ottla_wire::api::read_share_group_state::PartitionResult;

use super::Plant;
use super::dead_letters::LetterWrite;
use super::member::Acquired;
use super::truth::{DELAY_MS_MAX, Holder};
use super::world::World;

/// How long a member may hold a record.
pub(super) const LOCK_MS: i64 = 30_000;

/// A broker that leads the partition, or does not know yet that another one does.
#[derive(Debug)]
pub(super) struct Leader {
    pub(super) epoch: i32,
    /// None until the state has been read.
    pub(super) partition: Option<SharePartition>,
    is_reading: bool,
}

/// A request of a leader to the share coordinator.
#[derive(Debug, Clone)]
pub(super) struct StateRequest {
    epoch: i32,
    sent_at: Timestamp,
    /// Number of the write; none for a read.
    write: Option<u64>,
    request: Request,
    /// Whether the request has timed out at the leader.
    has_timed_out: bool,
}

impl World {
    pub(super) fn limits(&self) -> ShareLimits {
        ShareLimits {
            record_lock_duration_ms: LOCK_MS,
            delivery_count_limit: self.delivery_count_limit,
            partition_max_record_locks: 60,
            allows_renewal: true,
            has_dead_letters: self.has_dead_letters,
            retry_delay: RetryDelay {
                first_ms: self.truth.first_delay_ms,
                growth_permille: 2000,
                max_ms: DELAY_MS_MAX,
            },
        }
    }

    /// Elects another leader. The former leader may not know for a while.
    pub(super) fn elect(&mut self) {
        self.stats.leaders += 1;
        let epoch = self.stats.leaders as i32;
        self.note(|_| format!("epoch {epoch} begins"));
        while self.leaders.len() > 1 || !self.leaders.is_empty() && (!self.has_faults || self.dice.one_in(2))
        {
            self.depose();
        }
        self.leaders.push(Leader { epoch, partition: None, is_reading: false });
    }

    /// The oldest leader learns that it no longer leads.
    pub(super) fn depose(&mut self) {
        let leader = self.leaders.remove(0);
        self.note(|_| format!("epoch {} learns that it is over", leader.epoch));
        let replies = leader.partition.map(|mut partition| partition.close(ErrorCode::NotLeaderOrFollower));
        for reply in replies.into_iter().flatten() {
            self.handle_acknowledgement_response(reply.token, reply.response);
        }
    }

    /// A member fetches. If the response is lost, its records stay locked.
    pub(super) fn fetch(&mut self, member: usize, leader: usize) {
        let is_newest = leader + 1 == self.leaders.len();
        let Leader { epoch, partition, is_reading } = &mut self.leaders[leader];
        let epoch = *epoch;
        let Some(partition) = partition else {
            if !std::mem::replace(is_reading, true) {
                let leader_epoch = if self.plant == Some(Plant::NotFenced) { -1 } else { epoch };
                self.send(epoch, None, Request::Read { leader_epoch });
            }
            return;
        };
        let fetch_offset = partition.next_fetch_offset();
        if fetch_offset < Offset(self.log.start) {
            partition.handle_log_start(Offset(self.log.start));
            return;
        }
        if !partition.can_acquire() {
            return;
        }
        let fetched = self.log.read(fetch_offset, 1 + self.dice.below(4) as usize);
        let name = self.members[member].name.clone();
        let request = AcquireRequest {
            member: &name,
            mode: *self.dice.pick(&[AcquireMode::WholeBatches, AcquireMode::ExactRecords]),
            batch_size: self.dice.between(1, 30) as i64,
            records_max: self.dice.between(1, 40) as i64,
            fetch_offset,
        };
        let (acquired, outcome) = partition.acquire(self.now, &request, &fetched);
        let until = Timestamp(self.now.0 + LOCK_MS);
        let is_lost = self.has_faults && self.dice.one_in(15);
        for got in acquired {
            let (first, last, count) = (got.range.first, got.range.last, got.delivery_count);
            self.note(|_| {
                format!("{name} gets {first}-{last} from {epoch}, delivery {count}, lost: {is_lost}")
            });
            assert!(count <= self.delivery_count_limit, "{first} is delivered for the {count}th time");
            let holder = Holder { member: name.clone(), until, delivery_count: count };
            self.truth.deliver(epoch, is_newest, &holder, got.range, self.now);
            if !is_lost {
                self.members[member].acquired.push(Acquired { epoch, range: got.range });
            }
        }
        self.carry_out(epoch, outcome);
    }

    /// Carries out what a leader's share partition asks for.
    pub(super) fn carry_out(&mut self, epoch: i32, outcome: Outcome) {
        for reply in outcome.replies {
            self.handle_acknowledgement_response(reply.token, reply.response);
        }
        if !outcome.dead_letters.is_empty() {
            self.letter_writes.push(LetterWrite { epoch, letters: outcome.dead_letters });
        }
        if outcome.is_fenced {
            self.note(|_| format!("  epoch {epoch} is fenced"));
            if let Some(index) = self.leaders.iter().position(|leader| leader.epoch == epoch) {
                assert!(index + 1 < self.leaders.len(), "epoch {epoch} is fenced without a newer leader");
                self.leaders.swap(0, index);
                self.depose();
                self.leaders.sort_by_key(|leader| leader.epoch);
            }
        } else if let Some(write) = outcome.write {
            self.send(epoch, Some(write.number), Request::Write((&write).into()));
        }
        for partition in self.leaders.iter().filter_map(|leader| leader.partition.as_ref()) {
            partition.invariants();
        }
    }

    fn send(&mut self, epoch: i32, write: Option<u64>, request: Request) {
        self.in_flight.push(StateRequest { epoch, sent_at: self.now, write, request, has_timed_out: false });
    }

    /// Delivers a request to the share coordinator, or lets it time out.
    pub(super) fn deliver(&mut self) {
        if self.in_flight.is_empty() {
            return;
        }
        let index = self.dice.below(self.in_flight.len() as u64) as usize;
        if self.has_faults && self.dice.one_in(12) {
            let sent = self.in_flight[index].clone();
            self.in_flight[index].has_timed_out = true;
            self.handle_state_response(&sent, Err(ErrorCode::RequestTimedOut));
            return;
        }
        let sent = self.in_flight.remove(index);
        self.next_token += 1;
        let token = Token(self.next_token);
        let partition = self.partition.clone();
        self.store.handle(&mut self.dice, self.now, &partition, &sent.request, token);
        self.unanswered.insert(token, sent);
    }

    /// Delivers the responses of the share coordinator, or loses them.
    pub(super) fn deliver_responses(&mut self) {
        for reply in std::mem::take(&mut self.store.replies) {
            let Some(sent) = self.unanswered.remove(&reply.token) else { continue };
            let is_lost = self.has_faults && self.dice.one_in(15);
            let response = if is_lost { Err(ErrorCode::RequestTimedOut) } else { Ok(reply.response) };
            self.handle_state_response(&sent, response);
        }
    }

    fn handle_state_response(&mut self, sent: &StateRequest, response: Result<Response, ErrorCode>) {
        let Some(leader) = self.leaders.iter_mut().find(|leader| leader.epoch == sent.epoch) else { return };
        if sent.has_timed_out {
            return;
        }
        let result = response.and_then(|response| match response.error() {
            ErrorCode::None => Ok(response),
            error => Err(error),
        });
        let error = result.as_ref().err().copied();
        if let Some(number) = sent.write {
            self.stats.failed_writes += u64::from(error.is_some());
            let has_lock_ended = self.now.0 >= sent.sent_at.0 + LOCK_MS;
            if self.plant == Some(Plant::LateFailureIgnored) && error.is_some() && has_lock_ended {
                return;
            }
            let Some(partition) = &mut leader.partition else { return };
            let outcome = partition.handle_written(self.now, number, error.map_or(Ok(()), Err));
            self.note(|_| format!("epoch {} gets {error:?} for write {number}", sent.epoch));
            self.carry_out(sent.epoch, outcome);
            return;
        }
        leader.is_reading = false;
        if let Ok(Response::Read(state)) = result {
            let stored = self.stored(&state);
            self.note(|_| format!("epoch {} continues from {stored:?}", sent.epoch));
            let first_offset = Offset(self.log.start);
            let now = if self.plant == Some(Plant::DelaysForgotten) { Timestamp(0) } else { self.now };
            let partition =
                SharePartition::new(now, self.limits(), LeaderEpoch(sent.epoch), &stored, first_offset);
            partition.invariants();
            if let Some(leader) = self.leaders.iter_mut().find(|leader| leader.epoch == sent.epoch) {
                leader.partition = Some(partition);
            }
        }
    }

    fn stored(&self, state: &PartitionResult) -> StoredState {
        let mut batches: Vec<StateBatch> = state.state_batches.iter().map(StateBatch::from).collect();
        if self.plant == Some(Plant::ArchivingSkipped) {
            for batch in
                batches.iter_mut().filter(|batch| batch.delivery_state == DeliveryState::Archiving.id())
            {
                batch.delivery_state = DeliveryState::Archived.id();
            }
        }
        if self.plant == Some(Plant::HolesSkipped) {
            let mut next = Offset(state.start_offset);
            for index in 0..batches.len() {
                let batch = batches[index];
                if next < batch.first_offset {
                    batches.push(StateBatch {
                        first_offset: next,
                        last_offset: Offset(batch.first_offset.0 - 1),
                        delivery_state: DeliveryState::Archived.id(),
                        delivery_count: 1,
                    });
                }
                next = batch.last_offset + 1;
            }
        }
        let start_offset = Some(Offset(state.start_offset)).filter(|offset| offset.is_some());
        StoredState { state_epoch: state.state_epoch, start_offset, batches }
    }
}
