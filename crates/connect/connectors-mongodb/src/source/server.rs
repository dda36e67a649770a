//! What the source asks of the server.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use mongodb::Client;
use mongodb::bson::{RawDocumentBuf, Timestamp, rawdoc};
use mongodb::error::Error;
use mongodb::raw_batch_cursor::{RawBatch, RawBatchCursor};
use ottla_connect_core::TaskError;

use super::keys::CONNECTION;
use super::position::Position;
use super::settings::{Namespace, Settings};
use super::stream::{self, Large};
use crate::connection::{self, code, failure_or_grant};

/// A chunk ends with the answer that brings it to so many bytes.
const CHUNK_BYTES: usize = 4 << 20;

/// So many documents are asked for at a time. The server also ends a batch at 16 MB.
const BATCH: u32 = 4096;

/// The server does not know a stage.
const UNKNOWN_STAGE: [i32; 2] = [115, 40324];

/// The server is no member of a replica set.
const STANDALONE: i32 = 40573;

const GRANT: &str = "grant the user the readAnyDatabase role, or grant the read role on one database and set capture.scope=database and \
 capture.target to that database";

pub(super) struct Server {
    client: Client,
    settings: Arc<Settings>,
}

/// A captured collection.
#[derive(Debug)]
pub(super) struct Listed {
    pub(super) namespace: Namespace,
    /// Whether it is a view or a time series, of which the server tells no changes.
    pub(super) is_view: bool,
    /// Whether the server keeps its documents before and after each change.
    pub(super) has_images: bool,
}

impl Server {
    /// `patience` limits the search for a server.
    pub(super) async fn open(
        settings: &Arc<Settings>,
        patience: Option<Duration>,
    ) -> Result<Self, TaskError> {
        let mut options = connection::options(CONNECTION, &settings.uri).await?;
        settings.complete(&mut options);
        options.server_selection_timeout = patience.or(options.server_selection_timeout);
        Ok(Self { client: connection::open(options).await?, settings: Arc::clone(settings) })
    }

    /// The captured collections, in the order in which Debezium reads them.
    pub(super) async fn collections(&self) -> Result<Vec<Listed>, TaskError> {
        let databases = match &self.settings.database {
            Some(only) => vec![only.clone()],
            None => self.client.list_database_names().await.map_err(|error| failure(&error))?,
        };
        let mut all = Vec::new();
        for database in databases.into_iter().filter(|database| self.settings.wants_database(database)) {
            for entry in self.entries(&database).await.map_err(|error| failure(&error))? {
                let Some(name) =
                    entry.get_str("name").ok().filter(|name| self.settings.wants(&database, name))
                else {
                    continue;
                };
                let images = entry
                    .get_document("options")
                    .and_then(|options| options.get_document("changeStreamPreAndPostImages"));
                all.push(Listed {
                    namespace: (database.clone(), name.to_owned()),
                    is_view: entry.get_str("type").is_ok_and(|kind| kind != "collection"),
                    has_images: images.and_then(|images| images.get_bool("enabled")).unwrap_or(false),
                });
            }
        }
        all.sort_by(|left, right| left.namespace.1.cmp(&right.namespace.1));
        Ok(all)
    }

    async fn entries(&self, database: &str) -> Result<Vec<RawDocumentBuf>, Error> {
        let mut cursor = match self.cursor(database, rawdoc! {"listCollections": 1}).await {
            // A user with rights on single collections learns only their names and types.
            Err(error) if code(&error) == Some(connection::UNAUTHORIZED) => {
                self.cursor(
                    database,
                    rawdoc! {"listCollections": 1, "nameOnly": true, "authorizedCollections": true},
                )
                .await
            }
            other => other,
        }?;
        let mut all = Vec::new();
        while let Some(batch) = cursor.next().await {
            all.extend(documents(&batch?)?);
        }
        Ok(all)
    }

    /// Opens the change stream.
    pub(super) async fn changes(&self, position: &Position) -> Result<RawBatchCursor, Error> {
        let database = self.settings.database.as_deref().unwrap_or("admin");
        let open = |large| self.cursor(database, stream::command(&self.settings, position, large));
        match open(Large::Split).await {
            Err(error) if code(&error).is_some_and(|code| UNKNOWN_STAGE.contains(&code)) => {
                open(Large::Fail).await
            }
            other => other,
        }
    }

    /// The present end of the change stream, and a time at which all changes before it can be read.
    pub(super) async fn present(&self) -> Result<(Position, Option<Timestamp>), TaskError> {
        let mut cursor = self.changes(&Position::default()).await.map_err(|error| failure(&error))?;
        let batch = cursor.next().await.transpose().map_err(|error| failure(&error))?;
        let answer = batch.as_ref().map(RawBatch::as_raw_document);
        let token = answer
            .and_then(stream::end_token)
            .ok_or_else(|| TaskError::retriable("MongoDB has sent no resume token".to_owned()))?;
        Ok((Position::behind(token), answer.and_then(|answer| answer.get_timestamp("operationTime").ok())))
    }

    /// Reads a collection. A member that lags waits until it has the changes up to `time`, and shows none that may be rolled back.
    pub(super) async fn documents(
        &self,
        (database, name): &Namespace,
        time: Option<Timestamp>,
    ) -> Result<RawBatchCursor, TaskError> {
        let filter =
            self.settings.snapshot_filters.get(&format!("{database}.{name}")).cloned().unwrap_or_default();
        let concern = match time {
            Some(time) => rawdoc! {"level": "majority", "afterClusterTime": time},
            None => rawdoc! {"level": "majority"},
        };
        let mut command = rawdoc! {"find": name.as_str(), "filter": filter, "readConcern": concern};
        if self.settings.events.anew.is_on() {
            command.append(mongodb::bson::raw::cstr!("sort"), rawdoc! {"_id": 1});
        }
        self.cursor(database, command).await.map_err(|error| failure(&error))
    }

    /// Up to `limit` documents from the `_id` in `start` on, which are not older than `time`, and whether they are the last ones.
    pub(super) async fn chunk(
        &self,
        (database, name): &Namespace,
        start: Option<RawDocumentBuf>,
        limit: i32,
        time: Option<Timestamp>,
    ) -> Result<(Vec<RawDocumentBuf>, bool), TaskError> {
        let concern = |time: Option<Timestamp>| match time {
            Some(time) => rawdoc! {"level": "majority", "afterClusterTime": time},
            None => rawdoc! {"level": "majority"},
        };
        // Unlike a plain `$gte`, an expression compares ids of different types.
        let id = start.as_ref().and_then(|start| start.get("_id").ok().flatten());
        let filter = id
            .map(|id| rawdoc! {"$expr": {"$gte": ["$_id", {"$literal": mongodb::bson::RawBson::from(id)}]}})
            .unwrap_or_default();
        let command = |time| {
            rawdoc! {
                "find": name.as_str(), "filter": filter.clone(), "sort": {"_id": 1}, "limit": limit, "batchSize": limit, "readConcern": concern(time)
            }
        };
        let read = async {
            let mut cursor = match self.cursor(database, command(time)).await {
                // The token of a quiet stream is one step ahead of the server's clock.
                Err(error) if error.to_string().contains("afterClusterTime") => {
                    let earlier =
                        time.map(|time| Timestamp { increment: time.increment.saturating_sub(1), ..time });
                    self.cursor(database, command(earlier)).await?
                }
                cursor => cursor?,
            };
            let mut found = Vec::new();
            while let Some(batch) = cursor.next().await {
                found.extend(documents(&batch?)?);
                let bytes: usize = found.iter().map(|document| document.as_bytes().len()).sum();
                // The first one may have been sent already.
                if found.len() > 1 && bytes >= CHUNK_BYTES {
                    return Ok((found, false));
                }
            }
            let is_last = found.len() < limit as usize;
            Ok((found, is_last))
        };
        read.await.map_err(|error: Error| failure(&error))
    }

    async fn cursor(&self, database: &str, command: RawDocumentBuf) -> Result<RawBatchCursor, Error> {
        let database = self.client.database(database);
        let mut command = database.run_raw_cursor_command(command).batch_size(BATCH);
        if let Some(criteria) = self.client.selection_criteria() {
            command = command.selection_criteria(criteria.clone());
        }
        Box::pin(command.batch()).await
    }
}

pub(super) fn documents(batch: &RawBatch) -> Result<VecDeque<RawDocumentBuf>, Error> {
    let mut documents = VecDeque::new();
    for document in batch.doc_slices()? {
        documents.extend(document?.as_document().map(ToOwned::to_owned));
    }
    Ok(documents)
}

pub(super) fn failure(error: &Error) -> TaskError {
    if code(error) == Some(STANDALONE) {
        return TaskError::Stop(
            "MongoDB change streams require a replica set, which may have a single member: start mongod with --replSet rs0, and run \
             rs.initiate() once"
                .to_owned(),
        );
    }
    failure_or_grant(error, GRANT)
}
