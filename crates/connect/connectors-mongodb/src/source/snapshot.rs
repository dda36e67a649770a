//! Reads the collections as a whole, one after the other.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::StreamExt;
use mongodb::bson::{RawDocumentBuf, Timestamp};
use mongodb::raw_batch_cursor::RawBatchCursor;
use ottla_connect_core::TaskError;
use ottla_debezium::batch::Step;
use ottla_debezium::clock::now;
use ottla_debezium::{Requests, SnapshotPlan};

use super::event::Events;
use super::position::Position;
use super::reread::place_of;
use super::server::{self, Server};
use super::settings::Namespace;

/// Documents are as they are when they are read. The changes from `position` on follow, and end at the same state.
pub(super) struct Snapshot {
    pub(super) position: Position,
    /// For a snapshot that can go on after a crash.
    plan: Option<SnapshotPlan>,
    time: Option<Timestamp>,
    collections: VecDeque<Namespace>,
    reading: Option<(Arc<Namespace>, RawBatchCursor)>,
    waiting: VecDeque<(Arc<Namespace>, RawDocumentBuf)>,
}

impl Snapshot {
    pub(super) fn new(
        collections: VecDeque<Namespace>,
        position: Position,
        time: Option<Timestamp>,
        plan: Option<SnapshotPlan>,
    ) -> Self {
        let position = Position { is_snapshot: false, ..position };
        Self { position, plan, time, collections, reading: None, waiting: VecDeque::new() }
    }

    /// The event of the next document; none behind the last.
    pub(super) async fn next(
        &mut self,
        server: &Server,
        events: &mut Events,
        requests: &mut Requests,
    ) -> Result<Option<Step>, TaskError> {
        // Only the next document shows that this one is not the last.
        while self.waiting.len() < 2 && Box::pin(self.read(server)).await? {}
        let Some((namespace, document)) = self.waiting.pop_front() else { return Ok(None) };
        let is_last = self.waiting.is_empty();
        if let Some(plan) = &mut self.plan {
            requests.pass_row(plan, &format!("{}.{}", namespace.0, namespace.1), place_of(&document));
            if is_last {
                requests.end_snapshot(plan, false);
            }
        }
        let offset =
            Arc::new(Position { is_snapshot: !is_last, ..self.position.clone() }.write_with(requests));
        let mark = if is_last { "last" } else { "true" };
        let record = events.read((&namespace, &document), mark, offset, now()).map_err(TaskError::Stop)?;
        Ok(Some((document.as_bytes().len(), record.into_iter().collect())))
    }

    /// Asks the server once. Returns whether there was anything left to ask.
    async fn read(&mut self, server: &Server) -> Result<bool, TaskError> {
        let Some((namespace, cursor)) = &mut self.reading else {
            let Some(namespace) = self.collections.pop_front() else { return Ok(false) };
            let cursor = server.documents(&namespace, self.time).await?;
            self.reading = Some((Arc::new(namespace), cursor));
            return Ok(true);
        };
        match cursor.next().await {
            Some(batch) => {
                let documents = batch
                    .and_then(|batch| server::documents(&batch))
                    .map_err(|error| server::failure(&error))?;
                self.waiting.extend(documents.into_iter().map(|document| (Arc::clone(namespace), document)));
            }
            None => self.reading = None,
        }
        Ok(true)
    }
}
