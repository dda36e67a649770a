//! Execution of the outputs of the state machine of the quorum: writes, requests and responses.

use std::sync::atomic::Ordering;

use ottla_raft::{Output, Peer, Read, Request, RequestId, Response, SendFailure, SendId, SnapshotId};
use ottla_record::Timestamp;

use super::MetadataFailure;
use super::handle::Command;
use super::log::MetadataLogError;
use super::messages::{request_body, response_body, to_response};
use super::round::Reply;
use super::thread::QuorumThread;

impl QuorumThread {
    pub(super) fn execute(&mut self, output: Output) -> Result<(), MetadataFailure> {
        let (now, steady_now) = (self.now(), self.steady_now());
        match output {
            Output::Persist(election) => {
                let quorum = self.raft.quorum();
                let voters: Vec<i32> = quorum.static_voters().ids().collect();
                let written = self.log.persist(election, quorum.kraft_version(), &voters);
                self.check_room(written, Output::Persist(election))?;
            }
            Output::Append(batches) => {
                let written = self.log.append(&batches, self.raft.epoch(), now);
                self.check_room(written, Output::Append(batches))?;
            }
            Output::Truncate(end_offset) => self.log.truncate(end_offset, now)?,
            Output::Flush { generation, end_offset } => {
                self.log.flush(now)?;
                self.raft.handle_flushed(steady_now, generation, end_offset);
            }
            Output::BeginSnapshot(id) => {
                let begun = self.log.begin_snapshot(id);
                self.check_snapshot(steady_now, begun);
            }
            Output::WriteSnapshot(piece) => {
                let written = self.log.write_snapshot(&piece);
                self.check_snapshot(steady_now, written);
            }
            Output::InstallSnapshot(id) => self.install_snapshot(id)?,
            Output::Send { to, id, request } => {
                self.log.sync_election()?;
                self.send(to, id, request);
            }
            Output::Reply { to, response, read } => {
                self.log.sync_election()?;
                self.reply(to, response, read)?;
            }
            Output::Committed(high_watermark) => {
                self.log.set_high_watermark(high_watermark)?;
                // An only voter follows no other leader.
                let is_alone = self.raft.is_leader() && self.raft.quorum().voters().len() == 1;
                if !is_alone && let Some(batch) = self.raft.last_committed() {
                    self.log.write_last_committed(batch)?;
                }
                self.apply()?;
            }
            Output::Leader(leader) => {
                self.leader.send_replace(leader);
                self.follower.put_status(self.status());
            }
            Output::Leading(epoch) => {
                self.elected_epoch = Some(epoch);
                self.activate_if_ready()?;
            }
            Output::Resigned(_) => self.deactivate()?,
            Output::Stop(proof) => return Err(MetadataFailure::OtherHistory(proof)),
        }
        Ok(())
    }

    /// On a full volume, the output is retried until the volume has room, and all later outputs wait. The other voters
    /// see a node that does not respond.
    fn check_room(
        &mut self,
        written: Result<(), MetadataLogError>,
        output: Output,
    ) -> Result<(), MetadataFailure> {
        match written {
            Err(error) if error.is_full() && self.is_serving => {
                if !self.waits_for_room.swap(true, Ordering::Relaxed) {
                    tracing::error!(%error, "the volume of the metadata log is full: the node is blocked until space is \
                     available; free some space");
                }
                self.unwritten = Some(output);
                Ok(())
            }
            written => {
                if self.waits_for_room.swap(false, Ordering::Relaxed) {
                    tracing::info!("the volume of the metadata log has free space again");
                }
                Ok(written?)
            }
        }
    }

    /// A snapshot of the leader that cannot be written is fetched again. This node's log is still intact.
    fn check_snapshot(&mut self, now: Timestamp, result: Result<(), ottla_log::error::DiskError>) {
        if let Err(error) = result {
            tracing::error!(%error, "cannot write the leader's snapshot of the metadata log");
            self.raft.handle_snapshot_failed(now);
        }
    }

    fn install_snapshot(&mut self, id: SnapshotId) -> Result<(), MetadataFailure> {
        let (now, steady_now) = (self.now(), self.steady_now());
        let (len, loaded) = match self.log.install_snapshot(id, now) {
            Ok(installed) => installed,
            Err(error) => {
                tracing::error!(%error, snapshot = %id, "cannot install the leader's snapshot of the metadata log");
                self.raft.handle_snapshot_failed(steady_now);
                return Ok(());
            }
        };
        tracing::info!(snapshot = %id, len, "installed the leader's snapshot of the metadata log");
        if let Some(controller) = &mut self.controller {
            let records = loaded.records.iter().map(|record| &record.record);
            let replayed = controller.load_snapshot(loaded.provenance, records);
            let offset = loaded.provenance.offset;
            replayed.map_err(|source| MetadataFailure::Replay { offset, source })?;
        }
        self.applied = id.end_offset;
        self.replayed = id.end_offset;
        self.raft.handle_snapshot_installed(steady_now, id, len, &loaded.control);
        self.follower.take_snapshot(loaded);
        Ok(())
    }

    fn send(&self, to: Peer, id: SendId, request: Request) {
        let sent = self.network.send(&to.host, to.port, request_body(request));
        let inbox = self.inbox.clone();
        tokio::spawn(async move {
            let result = sent.await.and_then(|body| to_response(body).ok_or(SendFailure::Disconnected));
            if let Some(inbox) = inbox.upgrade() {
                let _ = inbox.send(Command::Response { node: to.id, id, result }).await;
            }
        });
    }

    fn reply(
        &mut self,
        to: RequestId,
        mut response: Response,
        read: Option<Read>,
    ) -> Result<(), MetadataFailure> {
        let Some(answer) = self.waiting.remove(&to) else { return Ok(()) };
        match (read, &mut response) {
            (Some(Read::Records { offset, bytes_max }), Response::Fetch(response)) => {
                let records = self.log.read(offset, bytes_max)?;
                response.responses[0].partitions[0].records = Some(records);
            }
            (Some(Read::Snapshot { id, position, bytes_max }), Response::FetchSnapshot(response)) => {
                let piece = self.log.read_snapshot_piece(id, position, bytes_max)?;
                response.topics[0].partitions[0].unaligned_records = piece;
            }
            _ => {}
        }
        // The requester may have disconnected.
        let _ = answer.send(Reply::Response(Box::new(response_body(response))));
        Ok(())
    }
}
