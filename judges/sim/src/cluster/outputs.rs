//! Carries out what the replicas ask for, and shows it to the checkers.

use ottla_raft::{Output, Read, RequestId, Response};
use ottla_wire::ErrorCode;

use super::Plant;
use super::replica::Replica;
use super::world::{Event, Sender, Waiting, World};

impl World {
    /// Carries out everything that a replica asks for.
    pub(super) fn drain(&mut self, id: i32) {
        while let Some(output) =
            self.machine(id).replica.as_mut().and_then(|replica| replica.raft.poll_output())
        {
            self.carry_out(id, output);
            if let Some(replica) = &self.machine(id).replica {
                replica.raft.invariants();
            }
        }
    }

    fn carry_out(&mut self, node: i32, output: Output) {
        let (now, plant) = (self.now, self.plant);
        self.note(|| format!("node {node}: {}", summary(&output)));
        let start = self.machine(node).start;
        let index = node as usize - 1;
        let Some(replica) = &mut self.machines[index].replica else { return };
        match output {
            Output::Persist(election) => {
                replica.persist(election);
                self.machines[index].is_catching_up = election.is_catching_up;
                if let Some(candidate) = election.voted {
                    self.maybe_lose_power(node);
                    self.maybe_isolate(candidate.id, node);
                }
            }
            Output::Append(batches) => {
                let batches_in = ottla_record::Batches::new(&batches).map_while(Result::ok);
                for batch in batches_in {
                    self.truth.appended(batch.partition_leader_epoch, batch.base_offset, batch.crc);
                }
                replica.append(&batches, now);
            }
            Output::Truncate(end_offset) => {
                replica.truncate(end_offset, now);
                self.stats.truncations += 1;
                self.maybe_lose_power(node);
            }
            Output::Flush { generation, end_offset } => {
                // What is written before the disk syncs is synced, too; the notice of it may be late.
                let (synced, reported) = (self.disk_time(), self.disk_time());
                self.schedule(synced, Event::Sync { node, start });
                self.schedule(synced + reported, Event::Flushed { node, start, generation, end_offset });
            }
            Output::BeginSnapshot(_) => replica.begin_snapshot(),
            Output::WriteSnapshot(piece) => replica.write_snapshot(&piece),
            Output::InstallSnapshot(snapshot) => {
                replica.install_snapshot(snapshot, now);
                self.stats.snapshots += 1;
                let known = self.truth.digest_at(snapshot.end_offset);
                assert_eq!(known, Some(replica.applied.digest), "a snapshot of other records");
            }
            Output::Send { to, id, request } => {
                // Of a bootstrap server only the address is known.
                let target: i32 = to.host.as_str().trim_start_matches("host").parse().expect("a host");
                let after = self.delay();
                if !self.cut.contains(&(node, target)) {
                    let sender = Sender { node, start, receiver: to.id, id };
                    self.schedule(after, Event::Request { sender, to: target, request: Box::new(request) });
                }
            }
            Output::Reply { to, mut response, read } => {
                if let Some(read) = read {
                    complete(&mut response, replica, read);
                }
                self.answer(node, to, response);
            }
            Output::Committed(high_watermark) => {
                let last_committed = replica.raft.last_committed();
                for committed in replica.apply(high_watermark) {
                    let end = committed.applied.end_offset;
                    self.truth.committed(
                        node,
                        committed.offset,
                        committed.epoch,
                        end,
                        committed.applied.digest,
                    );
                }
                let machine = &mut self.machines[index];
                machine.last_committed = last_committed;
                for (offset, end, epoch) in std::mem::take(&mut machine.pending) {
                    if end > high_watermark {
                        machine.pending.push((offset, end, epoch));
                    } else if plant != Some(Plant::AnsweredTooSoon) {
                        self.truth.acknowledged(offset, epoch);
                        self.stats.acknowledged += 1;
                    }
                }
            }
            Output::Leader(leader) => {
                if let Some(id) = leader.leader_id
                    && !self.has_two_histories
                {
                    self.truth.leads(id, leader.epoch);
                }
            }
            Output::Leading(epoch) => {
                self.truth.leads(node, epoch);
                self.machines[index].leading = Some(epoch);
            }
            Output::Stop(proof) => {
                assert!(self.has_two_histories, "node {node} stops: {proof}");
                self.stop(node);
            }
            Output::Resigned(_) => {
                let machine = &mut self.machines[index];
                machine.leading = None;
                // The client has to find out from the next leader whether they were committed.
                machine.pending.clear();
            }
        }
    }

    fn answer(&mut self, node: i32, to: RequestId, response: Response) {
        match self.waiting.remove(&to) {
            Some(Waiting::Replica(sender)) => {
                if !self.cut.contains(&(node, sender.node)) {
                    self.send_back(Event::Response { to: sender, response: Box::new(response) });
                }
            }
            Some(Waiting::Administrator) => {
                let error = match &response {
                    Response::AddVoter(response) => response.error_code,
                    Response::RemoveVoter(response) => response.error_code,
                    _ => -1,
                };
                self.stats.voter_changes += u64::from(error == ErrorCode::None.number());
                self.note(|| format!("node {node} answers the administrator: {response:?}"));
            }
            None => panic!("node {node} answers a request twice"),
        }
    }
}

fn complete(response: &mut Response, replica: &mut Replica, read: Read) {
    match (response, read) {
        (Response::Fetch(response), Read::Records { offset, bytes_max }) => {
            response.responses[0].partitions[0].records = Some(replica.read_records(offset, bytes_max));
        }
        (Response::FetchSnapshot(response), Read::Snapshot { position, bytes_max, .. }) => {
            response.topics[0].partitions[0].unaligned_records = replica.read_snapshot(position, bytes_max);
        }
        (response, read) => panic!("{read:?} does not belong into {response:?}"),
    }
}

fn summary(output: &Output) -> String {
    match output {
        Output::Append(batches) => format!("Append({} bytes)", batches.len()),
        Output::WriteSnapshot(piece) => format!("WriteSnapshot({} bytes)", piece.len()),
        Output::Send { to, request, .. } => format!("to {}: {request:?}", to.host),
        Output::Reply { response, .. } => format!("answers {response:?}"),
        other => format!("{other:?}"),
    }
}
