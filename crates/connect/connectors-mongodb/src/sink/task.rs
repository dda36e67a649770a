//! The shell of the sink: it sends the commands for records and reads the answers.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use bytestring::ByteString;
use futures_util::StreamExt;
use mongodb::bson::raw::cstr;
use mongodb::bson::{self, RawArrayBuf, RawDocument, RawDocumentBuf, rawdoc};
use mongodb::error::Error;
use mongodb::options::Acknowledgment;
use mongodb::{Client, Database};
use ottla_connect_core::Progress;
use ottla_connect_core::{OffsetUse, Refused, Sink, SinkOffsets, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;
use xxhash_rust::xxh3::xxh3_128;

use super::keys::CONNECTION;
use super::plan::{self, Placed};
use super::settings::{Rules, Settings};
use super::write::{Verb, Writer};
use crate::connection::{self, INSPECTION, UNAUTHORIZED, failure_or_grant, is_passing};

const DUPLICATE_KEY: i32 = 11000;
const PATH_NOT_VIABLE: i32 = 28;

/// Codes that lie with the collection and not with a document: a missing right, a wrong name, a view, and the quota of Atlas.
const OF_THE_COLLECTION: [i32; 4] = [UNAUTHORIZED, 73, 166, 8000];

pub(super) struct MongoSink {
    settings: Settings,
    client: Client,
    /// That of the connection string. Without one, the server's default counts.
    concern: Option<RawDocumentBuf>,
    /// Whether the task goes on after refused records.
    leaves_out: bool,
    warnings: Warnings,
    /// The topics that have one partition.
    ordered: BTreeSet<ByteString>,
    progress: Progress,
}

/// A statement that the server has refused.
struct WriteError {
    /// Its place in the command.
    index: usize,
    code: i32,
    message: String,
}

/// Logs in, and asks whether the user has any right in the databases.
pub(super) async fn inspect(context: TaskContext) -> Result<(), TaskError> {
    let sink = MongoSink::start(&context, Some(INSPECTION)).await?;
    for database in sink.settings.databases() {
        let command = rawdoc! {"listCollections": 1, "filter": {"name": ""}, "nameOnly": true, "authorizedCollections": true};
        sink.client
            .database(database)
            .run_raw_command(command)
            .await
            .map_err(|error| failure(&error, database))?;
    }
    Ok(())
}

impl MongoSink {
    /// `patience` limits the search for a server.
    pub(super) async fn start(context: &TaskContext, patience: Option<Duration>) -> Result<Self, TaskError> {
        let settings = Settings::read(&context.settings)?;
        let mut options = connection::options(CONNECTION, &settings.uri).await?;
        options.server_selection_timeout = patience.or(options.server_selection_timeout);
        options.selection_criteria = None;
        match options.write_concern.as_ref().and_then(|concern| concern.w.as_ref()) {
            Some(Acknowledgment::Nodes(0)) => {
                return Err(TaskError::Stop(format!(
                    "{CONNECTION}: with w=0 the server reports no errors; set w=majority"
                )));
            }
            Some(Acknowledgment::Nodes(1)) => {
                context.warnings.condition(
                    "concern",
                    format!("{CONNECTION}: with w=1 a primary election can roll back writes; set w=majority"),
                );
            }
            _ => {}
        }
        let concern = options.write_concern.as_ref().map(bson::serialize_to_raw_document_buf).transpose();
        Ok(Self {
            concern: concern.map_err(|error| TaskError::Stop(format!("{CONNECTION}: {error}")))?,
            client: connection::open(options).await?,
            settings,
            leaves_out: context.leaves_out,
            warnings: context.warnings.clone(),
            ordered: BTreeSet::new(),
            progress: Progress::default(),
        })
    }

    async fn write(&self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let mut refused = Vec::new();
        let mut collections = BTreeMap::<(&str, &str), (&Rules, Vec<Placed>)>::new();
        for (index, record) in records.iter().enumerate() {
            let topic = &*record.record.topic;
            let rules = self.settings.rules(topic);
            let database = rules.database.as_deref();
            let database = database.ok_or_else(|| {
                TaskError::Stop(format!("no database is configured for the topic {topic}: set database"))
            })?;
            let is_ordered = self.ordered.contains(&record.original.0);
            match (Writer { record, rules, warnings: &self.warnings, is_ordered }).writes() {
                Ok(writes) => {
                    let name = rules.collection.as_deref().unwrap_or(topic);
                    let (_, all) = collections.entry((database, name)).or_insert_with(|| (rules, Vec::new()));
                    all.extend(writes.into_iter().map(|write| (index, write)));
                }
                Err(cause) => refused.push(Refused { index, cause }),
            }
            if !refused.is_empty() && !self.leaves_out {
                break;
            }
        }
        for ((database, name), (rules, writes)) in collections {
            let writes = plan::deletes_first(writes);
            self.write_collection(&self.client.database(database), name, rules, &writes, &mut refused)
                .await?;
        }
        refused.sort_by_key(|refused| refused.index);
        refused.dedup_by_key(|refused| refused.index);
        Ok(refused)
    }

    async fn write_collection(
        &self,
        database: &Database,
        name: &str,
        rules: &Rules,
        mut writes: &[Placed],
        refused: &mut Vec<Refused>,
    ) -> Result<(), TaskError> {
        while let Some((_, first)) = writes.first() {
            let sent = plan::next_command(writes, rules.writes_max);
            // A repeated batch of inserts would otherwise take one command for each of them.
            let is_ordered = rules.is_ordered && first.verb != Verb::Insert;
            let mut errors = self.send(database, plan::command(name, first.verb, sent, is_ordered)).await?;
            errors.retain(|error| error.index < sent.len());
            let done = errors.first().filter(|_| is_ordered).map_or(sent.len(), |error| error.index + 1);
            if first.verb == Verb::Insert {
                forgive_repeats(database, name, sent, &mut errors)
                    .await
                    .map_err(|error| failure(&error, database.name()))?;
            }
            // The document may be newer than an update of its fields, from the snapshot or from before a crash.
            let is_outdated = |error: &WriteError| {
                let is_partial =
                    sent[error.index].1.statement.get_bool("upsert").is_ok_and(|creates| !creates);
                is_partial && (error.code == PATH_NOT_VIABLE || error.message.contains("must be an array"))
            };
            if errors.iter().any(is_outdated) {
                errors.retain(|error| !is_outdated(error));
                let text = format!(
                    "updates of fields that a document of {name} no longer has were skipped: configure the source connector to send full documents"
                );
                self.warnings.incident(format!("outdated:{name}"), text);
            }
            let ends = !errors.is_empty() && !self.leaves_out;
            refused.extend(errors.into_iter().map(|WriteError { index, code, message }| Refused {
                index: sent[index].0,
                cause: format!("MongoDB rejected the document with error {code}: {message}"),
            }));
            writes = if ends { &[] } else { &writes[done..] };
        }
        Ok(())
    }

    async fn send(
        &self,
        database: &Database,
        mut command: RawDocumentBuf,
    ) -> Result<Vec<WriteError>, TaskError> {
        if let Some(concern) = &self.concern {
            command.append(cstr!("writeConcern"), concern);
        }
        let answer = Box::pin(database.run_raw_command(command).as_raw()).await;
        write_errors(&answer.map_err(|error| failure(&error, database.name()))?)
    }
}

fn failure(error: &Error, database: &str) -> TaskError {
    failure_or_grant(error, &format!("grant the user the role readWrite in {database}"))
}

/// The statements that would be refused again.
fn write_errors(answer: &RawDocument) -> Result<Vec<WriteError>, TaskError> {
    let message = |error: &RawDocument| {
        let details =
            error.get_document("errInfo").ok().and_then(|details| bson::Document::try_from(details).ok());
        let details = details.filter(|details| !details.is_empty()).map(|details| format!(" {details}"));
        format!("{}{}", error.get_str("errmsg").unwrap_or_default(), details.unwrap_or_default())
    };
    if let Ok(error) = answer.get_document("writeConcernError") {
        return Err(TaskError::retriable(format!(
            "too few members of the MongoDB replica set acknowledged the writes: {}",
            message(error)
        )));
    }
    let errors = answer
        .get_array("writeErrors")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|error| error.as_document());
    let read = |error: &RawDocument| {
        let (code, message) = (error.get_i32("code").unwrap_or_default(), message(error));
        let cause = || format!("MongoDB responded with error {code}: {message}");
        match error.get_i32("index").ok().and_then(|index| usize::try_from(index).ok()) {
            _ if is_passing(code) => Err(TaskError::retriable(cause())),
            Some(index) if !OF_THE_COLLECTION.contains(&code) => Ok(WriteError { index, code, message }),
            _ => Err(TaskError::Stop(cause())),
        }
    };
    errors.map(read).collect()
}

/// Drops the errors of inserts whose very document the collection has: an earlier task wrote them, and did not commit their offsets.
async fn forgive_repeats(
    database: &Database,
    name: &str,
    sent: &[Placed],
    errors: &mut Vec<WriteError>,
) -> Result<(), Error> {
    let document = |error: &WriteError| &sent[error.index].1.statement;
    let duplicates = errors.iter().filter(|error| error.code == DUPLICATE_KEY);
    let ids =
        RawArrayBuf::from_iter(duplicates.filter_map(|error| document(error).get("_id").ok().flatten()));
    if ids.is_empty() {
        return Ok(());
    }
    let find = database.run_raw_cursor_command(rawdoc! {"find": name, "filter": {"_id": {"$in": ids}}});
    let (mut cursor, mut stored) = (Box::pin(find.batch()).await?, HashSet::new());
    while let Some(batch) = cursor.next().await {
        for found in batch?.doc_slices()? {
            stored.extend(found?.as_document().map(|found| xxh3_128(found.as_bytes())));
        }
    }
    errors.retain(|error| !stored.contains(&xxh3_128(document(error).as_bytes())));
    Ok(())
}

impl Sink for MongoSink {
    fn keeps_rows(&mut self) -> bool {
        true
    }

    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let refused = self.write(&records).await?;
            self.progress.handle_done(&records);
            Ok(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async { Ok(self.progress.offsets()) })
    }

    fn partitioned(&mut self, topic: &ByteString, count: usize) {
        if count == 1 {
            self.ordered.insert(topic.clone());
        } else {
            self.ordered.remove(topic);
        }
    }

    fn offset_use(&self) -> OffsetUse {
        if self.settings.has_offset_ids() { OffsetUse::Records } else { OffsetUse::None }
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_of_a_document_refuse_its_record() {
        let answer = |code: i32| {
            write_errors(&rawdoc! {"ok": 1, "writeErrors": [{"index": 2, "code": code, "errmsg": "no"}]})
        };
        assert!(matches!(answer(DUPLICATE_KEY).as_deref(), Ok([WriteError { index: 2, .. }])));
        assert!(matches!(answer(11602), Err(TaskError::Again { .. })));
        assert!(matches!(answer(166), Err(TaskError::Stop(_))));
        let unconfirmed = write_errors(&rawdoc! {"ok": 1, "writeConcernError": {"code": 64}});
        assert!(matches!(unconfirmed, Err(TaskError::Again { .. })));
    }
}
