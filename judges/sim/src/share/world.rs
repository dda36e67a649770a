//! The simulated environment of a share group, and the choice of the next event.

use std::collections::BTreeMap;

use ottla_coordinator::Token;
use ottla_io::sim::Dice;
use ottla_record::{Offset, Timestamp};
use ottla_share::{InitialState, Request, StatePartition};
use ottla_wire::api::write_share_group_state::PartitionData;
use ottla_wire::{KafkaString, Uuid};

use super::dead_letters::LetterWrite;
use super::leader::{Leader, StateRequest};
use super::log::Log;
use super::member::{Member, PendingAcknowledgement};
use super::store::Store;
use super::truth::Truth;
use super::{Plant, ShareStats};

const MEMBERS: usize = 4;
/// Rounds without faults in which the group must get to the end of the log.
const ROUNDS_TO_END: usize = 400;

/// The members, leaders, logs and the share coordinator.
pub(super) struct World {
    pub(super) dice: Dice,
    pub(super) now: Timestamp,
    /// Whether faults happen.
    pub(super) has_faults: bool,
    pub(super) plant: Option<Plant>,
    pub(super) partition: StatePartition,
    /// Another group whose state is stored in the same log.
    other_group: StatePartition,
    pub(super) delivery_count_limit: i16,
    pub(super) has_dead_letters: bool,
    pub(super) letter_writes: Vec<LetterWrite>,
    pub(super) log: Log,
    /// By epoch. The last one is the current leader.
    pub(super) leaders: Vec<Leader>,
    pub(super) members: Vec<Member>,
    pub(super) members_created: usize,
    /// Acknowledgements without a response.
    pub(super) pending_acknowledgements: BTreeMap<Token, PendingAcknowledgement>,
    pub(super) store: Store,
    /// Requests on their way to the share coordinator.
    pub(super) in_flight: Vec<StateRequest>,
    /// Requests that the share coordinator has not answered yet.
    pub(super) unanswered: BTreeMap<Token, StateRequest>,
    pub(super) next_token: u64,
    pub(super) truth: Truth,
    pub(super) stats: ShareStats,
    trace: Option<Vec<String>>,
}

impl World {
    pub(super) fn new(mut dice: Dice, plant: Option<Plant>, with_trace: bool) -> Self {
        let now = Timestamp(1_000_000);
        let partition = |group: &'static str| StatePartition {
            group_id: KafkaString::from_static(group),
            topic_id: Uuid([1; 16]),
            partition: 0,
        };
        let members =
            (0..MEMBERS).map(|number| Member { name: format!("m{number}").into(), acquired: Vec::new() });
        let mut world = Self {
            delivery_count_limit: dice.between(2, 6) as i16,
            has_dead_letters: dice.one_in(2),
            letter_writes: Vec::new(),
            truth: Truth::new(*dice.pick(&[0, 0, 3_000, 12_000])),
            dice,
            now,
            has_faults: true,
            plant,
            partition: partition("group"),
            other_group: partition("other-group"),
            log: Log::default(),
            leaders: Vec::new(),
            members: members.collect(),
            members_created: MEMBERS,
            pending_acknowledgements: BTreeMap::new(),
            store: Store::new(now, plant),
            in_flight: Vec::new(),
            unanswered: BTreeMap::new(),
            next_token: 0,
            stats: ShareStats::default(),
            trace: with_trace.then(Vec::new),
        };
        let start_offset = *world.dice.pick(&[-1, 0]);
        for partition in [world.partition.clone(), world.other_group.clone()] {
            let request = Request::Initialize(InitialState { state_epoch: 1, start_offset });
            world.store.handle(&mut world.dice, now, &partition, &request, Token(0));
        }
        world.store.commit_all(&mut world.dice);
        world.store.replies.clear();
        world.store.has_faults = true;
        world.elect();
        world
    }

    /// Runs one random event.
    pub(super) fn step(&mut self) {
        let member = self.dice.below(MEMBERS as u64) as usize;
        match self.dice.below(1000) {
            0..60 => {
                let count = self.dice.between(1, 20) as i64;
                self.log.append(count);
            }
            60..300 => {
                let leader = self.dice.below(self.leaders.len() as u64) as usize;
                self.fetch(member, leader);
            }
            300..550 => self.acknowledge(member),
            550..700 => self.deliver(),
            700..740 => self.write_letters(),
            740..880 => self.store.commit(&mut self.dice),
            880..900 => self.replace_member(member),
            900..950 => {
                let milliseconds = *self.dice.pick(&[100, 5_000, 5_000, 20_000, 40_000]);
                self.advance(milliseconds);
            }
            950..965 => self.elect(),
            965..970 if self.leaders.len() > 1 => self.depose(),
            970..976 => {
                self.stats.reloads += 1;
                let has_crashed = self.dice.one_in(2);
                self.note(|_| "the share coordinator moves".to_owned());
                self.store.take_over(&mut self.dice, self.now, has_crashed);
            }
            976..980 => self.log.compact(&mut self.dice),
            980..983 => self.log.cut(&mut self.dice),
            _ => self.write_for_other_group(),
        }
        self.deliver_responses();
    }

    /// Writes state for the other group.
    fn write_for_other_group(&mut self) {
        let data = PartitionData { state_epoch: 1, leader_epoch: 1, ..PartitionData::default() };
        self.next_token += 1;
        let token = Token(self.next_token);
        let other_group = self.other_group.clone();
        self.store.handle(&mut self.dice, self.now, &other_group, &Request::Write(data), token);
    }

    /// Advances the time.
    fn advance(&mut self, milliseconds: i64) {
        self.now.0 += milliseconds;
        self.note(|world| format!("it is {}", world.now));
        self.store.advance(&mut self.dice, self.now);
        for index in (0..self.leaders.len()).rev() {
            let Some(leader) = self.leaders.get_mut(index) else { continue };
            let epoch = leader.epoch;
            if let Some(partition) = &mut leader.partition {
                let outcome = partition.handle_timeout(self.now);
                self.carry_out(epoch, outcome);
            }
        }
    }

    /// Ends all faults. Members now accept all records, so the group must get to the end of the log.
    pub(super) fn end(&mut self) {
        self.note(|_| "the faults end".to_owned());
        (self.has_faults, self.store.has_faults) = (false, false);
        self.store.take_over(&mut self.dice, self.now, true);
        self.deliver_responses();
        while self.leaders.len() > 1 {
            self.depose();
        }
        for _ in 0..ROUNDS_TO_END {
            for member in 0..MEMBERS {
                self.fetch(member, 0);
                while !self.members[member].acquired.is_empty() {
                    self.acknowledge(member);
                }
            }
            while !self.in_flight.is_empty() || !self.letter_writes.is_empty() {
                self.write_letters();
                self.deliver();
                self.store.commit_all(&mut self.dice);
                self.deliver_responses();
            }
            self.advance(10_000);
            if self.is_done() {
                break;
            }
        }
        assert!(self.is_done(), "the group does not get to {}: {:?}", self.log.end, self.leaders);
        self.check_all();
    }

    fn is_done(&self) -> bool {
        let partition = self.leaders.last().and_then(|leader| leader.partition.as_ref());
        partition.is_some_and(|partition| partition.start_offset() >= Offset(self.log.end))
    }

    fn check_all(&mut self) {
        for offset in (0..self.log.end).filter(|offset| self.log.has(*offset)) {
            let is_given_up = self.truth.check_passed(offset, self.delivery_count_limit);
            self.stats.given_up += u64::from(is_given_up);
        }
        if self.has_dead_letters {
            self.truth.check_letters(&self.log);
        }
        self.stats.delayed = self.truth.delayed;
        self.stats.deliveries = self.truth.deliveries();
        self.stats.settled = self.truth.settled();
        self.stats.cuts = self.store.cuts;
    }

    /// Adds a line to the trace, if there is one.
    pub(super) fn note(&mut self, what: impl FnOnce(&Self) -> String) {
        if self.trace.is_some() {
            let line = what(self);
            self.trace.get_or_insert_default().push(line);
        }
    }

    /// The trace, line by line.
    pub(super) fn into_trace(self) -> Vec<String> {
        self.trace.unwrap_or_default()
    }
}
