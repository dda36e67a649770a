//! The client, the administrator and the faults.

use bytes::Bytes;
use ottla_raft::{Inbound, Request};
use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord};
use ottla_wire::KafkaString;
use ottla_wire::api::add_raft_voter::{AddRaftVoterRequest, Listener};
use ottla_wire::api::remove_raft_voter::RemoveRaftVoterRequest;

use super::Plant;
use super::world::{Event, LISTENER, Waiting, World, directory, host};

/// How long a machine is down after it has lost its disk. By then no leader or candidate counts on its last messages.
const REPLACEMENT_MS: i64 = 10_000;

impl World {
    /// The client appends; the administrator may change voters, and a fault may happen.
    pub(super) fn use_and_disturb(&mut self) {
        let id = self.dice.between(1, self.machines.len() as u64) as i32;
        self.append_records(id);
        if self.takes_snapshots && self.dice.one_in(40) {
            let now = self.now;
            if let Some(replica) = &mut self.machine(id).replica {
                replica.take_snapshot(now);
            }
        }
        if self.faults_ended {
            return;
        }
        match self.dice.below(120) {
            0 => self.kill(id),
            1 | 2 => self.cut_power(id),
            3..=5 => self.cut_link(id),
            6 if self.formatted.is_some() => self.change_voters(id),
            7 if self.static_voters.len() > 1 => self.lose_disk(id),
            _ => {}
        }
    }

    fn append_records(&mut self, id: i32) {
        let (now, number) = (self.now, self.dice.roll());
        let plant = self.plant;
        let machine = self.machine(id);
        let (Some(replica), Some(epoch)) = (&mut machine.replica, machine.leading) else { return };
        let offset = replica.raft.log().end_offset();
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset: offset,
            partition_leader_epoch: epoch,
            ..BatchSettings::default()
        });
        let value = number.to_be_bytes();
        let record = NewRecord { timestamp: now, value: Some(&value), ..NewRecord::default() };
        for _ in 0..=number % 3 {
            builder.append(&record).expect("a small record");
        }
        let mut batch = Vec::new();
        builder.build_into(&mut Compressor::new(), &mut batch).expect("a small batch");
        let end = builder.next_offset();
        if replica.raft.append(now, epoch, Bytes::from(batch)).is_ok() {
            machine.pending.push((offset, end, epoch));
            if plant == Some(Plant::AnsweredTooSoon) {
                self.truth.acknowledged(offset, epoch);
            }
        }
        self.drain(id);
    }

    /// Ends the process, if it runs.
    pub(super) fn stop(&mut self, id: i32) {
        let machine = self.machine(id);
        if let Some(replica) = machine.replica.take() {
            machine.disk = replica.disk().kill();
        }
    }

    fn is_any_catching_up(&self) -> bool {
        self.machines.iter().any(|machine| machine.is_catching_up)
    }

    fn lose_disk(&mut self, id: i32) {
        let has_time = self.faults_end - self.now > REPLACEMENT_MS;
        if has_time && self.machine(id).replica.is_some() && !self.is_any_catching_up() {
            self.wipe(id);
            self.schedule(REPLACEMENT_MS, Event::Restart { node: id });
        }
    }

    fn kill(&mut self, id: i32) {
        if self.machine(id).replica.is_none() {
            return;
        }
        self.stop(id);
        self.stats.kills += 1;
        self.note(|| format!("node {id} is killed"));
        self.restart_later(id);
    }

    pub(super) fn cut_power(&mut self, id: i32) {
        let seed = self.dice.roll();
        let machine = self.machine(id);
        let Some(replica) = machine.replica.take() else { return };
        machine.disk = replica.disk().crash(seed);
        self.stats.power_losses += 1;
        self.note(|| format!("node {id} loses its power"));
        self.restart_later(id);
    }

    fn restart_later(&mut self, id: i32) {
        // Some restart before the other replicas have noticed.
        let after = if self.dice.one_in(2) { self.dice.below(30) } else { self.dice.between(30, 5000) };
        self.schedule(after as i64, Event::Restart { node: id });
    }

    /// Often loses power where it does most harm: just after a vote or a truncation.
    pub(super) fn maybe_lose_power(&mut self, node: i32) {
        if !self.faults_ended && self.dice.one_in(4) {
            let after = if self.dice.one_in(2) { 0 } else { self.dice.below(20) as i64 };
            self.schedule(after, Event::PowerLoss { node });
        }
    }

    fn cut_link(&mut self, from: i32) {
        let to = self.dice.between(1, self.machines.len() as u64) as i32;
        self.cut.insert((from, to));
        self.stats.cuts += 1;
        self.note(|| format!("node {to} no longer hears node {from}"));
        let after = self.dice.between(100, 10_000) as i64;
        self.schedule(after, Event::Heal { from, to });
    }

    /// Asks a node, which may not be the leader, to add or remove a voter.
    fn change_voters(&mut self, id: i32) {
        let (now, other) = (self.now, self.dice.between(1, self.machines.len() as u64) as i32);
        // A voter that is catching up may not learn of a removal, and would wait for the removed one.
        let may_remove = !self.is_any_catching_up();
        let request_id = self.expect_answer(Waiting::Administrator);
        let Some(replica) = &mut self.machine(id).replica else { return };
        let is_voter = replica.raft.quorum().voters().node(other).is_some();
        let request = if is_voter && may_remove && replica.raft.quorum().voters().len() > 2 {
            Request::RemoveVoter(RemoveRaftVoterRequest {
                cluster_id: None,
                voter_id: other,
                voter_directory_id: directory(other),
                ..RemoveRaftVoterRequest::default()
            })
        } else {
            let listener = Listener {
                name: KafkaString::from_static(LISTENER),
                host: host(other),
                port: 9093,
                ..Listener::default()
            };
            Request::AddVoter(AddRaftVoterRequest {
                cluster_id: None,
                voter_id: other,
                voter_directory_id: directory(other),
                listeners: vec![listener],
                ..AddRaftVoterRequest::default()
            })
        };
        let listener = KafkaString::from_static(LISTENER);
        replica.raft.handle_request(now, Inbound { id: request_id, listener, version: 1, request });
        self.drain(id);
    }

    /// Now and then hides a candidate from some replicas, so that another one stands as well.
    pub(super) fn maybe_isolate(&mut self, candidate: i32, voter: i32) {
        if self.faults_ended || !self.dice.one_in(4) {
            return;
        }
        let after = self.dice.between(50, 500) as i64;
        // At worst no replica hears of the winner, and its voter has restarted when a rival asks.
        let is_worst = voter != candidate && self.dice.one_in(2);
        if is_worst {
            self.schedule(0, Event::Bounce { node: voter });
        }
        for to in 1..=self.machines.len() as i32 {
            if (is_worst || self.dice.one_in(2)) && self.cut.insert((candidate, to)) {
                self.schedule(after, Event::Heal { from: candidate, to });
            }
        }
    }
}
