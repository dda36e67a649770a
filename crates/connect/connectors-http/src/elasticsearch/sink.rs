//! The task: it makes indices, sends bulk requests and reads their answers.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::time::SystemTime;

use bytestring::ByteString;
use flate2::Compression;
use flate2::write::GzEncoder;
use ottla_connect_core::Progress;
use ottla_connect_core::{OffsetUse, Refused, Sink, SinkOffsets, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{Schema, SinkRecord, Value};
use ottla_debezium::unavailable::FULL_IDENTITY;
use ottla_http::{HttpClient, HttpResponse};
use tokio::time::sleep;
use tracing::{debug, warn};

use super::bulk::{BULK, Outcome, is_malformed, outcomes, repeated, requests};
use super::conflicts::Conflicts;
use super::index::{
    Put, Resource, data_stream_put, exists_already, has_fields, index_put, mapping_path, mapping_put,
};
use super::mapping::{mapping, open_mapping};
use super::operation::{Guard, Identity, Operation};
use super::settings::{OnRefusal, SearchSettings};
use crate::http::masking::server;
use crate::http::parts::Parts;
use crate::http::verdict::Verdict;

const JSON: (&str, &str) = ("Content-Type", "application/json");

/// Writes documents.
pub(super) struct SearchSink {
    settings: SearchSettings,
    /// Whether the task goes on after refused records.
    leaves_out: bool,
    warnings: Warnings,
    /// The node that is asked.
    node: usize,
    /// The index or data stream of each topic, once it is known to exist.
    ready: HashMap<ByteString, String>,
    conflicts: Conflicts,
    progress: Progress,
}

/// How a bulk request went.
enum Sent {
    /// The server has judged each document. No outcome is [`Outcome::Again`].
    Judged(Vec<Outcome>),
    /// It does not take the request as a whole.
    Refused(String),
}

impl SearchSink {
    pub(super) fn new(settings: SearchSettings, context: &TaskContext) -> Self {
        Self {
            settings,
            leaves_out: context.leaves_out,
            warnings: context.warnings.clone(),
            node: 0,
            ready: HashMap::new(),
            conflicts: Conflicts::default(),
            progress: Progress::default(),
        }
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let (places, operations, mut refused) = self.operations(records).await?;
        if !refused.is_empty() && !self.leaves_out {
            return Ok(refused);
        }
        let cut = requests(&operations, self.settings.documents_max, self.settings.bytes_max);
        let mut parts = Parts::of(cut);
        while let Some(part) = parts.current() {
            let outcomes: Vec<(usize, Outcome)> = match self.send(&operations[part.clone()]).await? {
                Sent::Judged(outcomes) => {
                    parts.handle_sent();
                    part.zip(outcomes).collect()
                }
                Sent::Refused(cause) => match parts.handle_refused() {
                    Some(place) => vec![(place, Outcome::Refused(cause))],
                    None => continue,
                },
            };
            for (place, outcome) in outcomes {
                let index = places[place];
                let cause = self.refusal(&records[index], &operations[place], outcome);
                refused.extend(cause.map(|cause| Refused { index, cause }));
            }
            if !refused.is_empty() && !self.leaves_out {
                break;
            }
        }
        self.report_conflicts();
        refused.sort_unstable_by_key(|refused| refused.index);
        Ok(refused)
    }

    /// The operations for records, each with the place of its record, and the records that make none.
    async fn operations(
        &mut self,
        records: &[SinkRecord],
    ) -> Result<(Vec<usize>, Vec<Operation>, Vec<Refused>), TaskError> {
        let (mut places, mut operations, mut refused) = (Vec::new(), Vec::new(), Vec::new());
        for (index, record) in records.iter().enumerate() {
            let name = self.prepared(record).await?;
            match self.settings.rules.operation(record, &name) {
                Ok(Some(operation)) => {
                    self.report_lost_fields(record);
                    places.push(index);
                    operations.push(operation);
                }
                Ok(None) => {}
                Err(error) if self.settings.drops_invalid => {
                    let (topic, partition) = &record.original;
                    warn!(%topic, partition, offset = record.offset, %error, "skipped a record that cannot be converted to a document");
                }
                Err(error) => refused.push(Refused { index, cause: error.to_string() }),
            }
        }
        Ok((places, operations, refused))
    }

    /// Sends operations until the server has judged them all.
    async fn send(&mut self, operations: &[Operation]) -> Result<Sent, TaskError> {
        let mut open: Vec<usize> = (0..operations.len()).collect();
        let mut judged = vec![Outcome::Done; operations.len()];
        let mut attempts = self.settings.attempts;
        while !open.is_empty() {
            let chosen: Vec<&Operation> = open.iter().map(|place| &operations[*place]).collect();
            let answer = self.post(&chosen).await;
            let url = server(&self.node().url());
            let (cause, after) = match Verdict::of(&self.node().url(), &answer, SystemTime::now()) {
                Verdict::Refused(cause) if is_malformed(&cause) => return Ok(Sent::Refused(cause)),
                Verdict::Refused(cause) => (cause, Default::default()),
                Verdict::Again { cause, after } => {
                    if answer.is_err() {
                        self.take_next_node();
                    }
                    (cause, after)
                }
                Verdict::Done => {
                    let body = answer.map(|answer| answer.body).unwrap_or_default();
                    let outcomes = outcomes(&body, &chosen).map_err(|cause| {
                        let cause = format!("{url} is not a search engine: {cause}");
                        TaskError::Again { cause, after: Default::default() }
                    })?;
                    let again = repeated(&outcomes, &chosen);
                    let mut first = None;
                    for (place, outcome) in open.iter().zip(outcomes) {
                        match outcome {
                            Outcome::Again(cause) => first = first.or(Some(cause)),
                            outcome => judged[*place] = outcome,
                        }
                    }
                    if again.len() < open.len() {
                        attempts.left = self.settings.attempts.left;
                    }
                    open = again.into_iter().map(|place| open[place]).collect();
                    let Some(cause) = first else { break };
                    (format!("{url} cannot write a document now: {cause}"), Default::default())
                }
            };
            debug!(%cause, documents = open.len(), "retrying a bulk request");
            // An index may be gone.
            self.ready.clear();
            sleep(attempts.next(cause, after)?).await;
        }
        Ok(Sent::Judged(judged))
    }

    async fn post(&self, operations: &[&Operation]) -> io::Result<HttpResponse> {
        let body: String = operations.iter().map(|operation| &*operation.lines).collect();
        let kind = ("Content-Type", "application/x-ndjson");
        if !self.settings.is_compressed {
            return self.node().post(BULK, &[kind], body.as_bytes()).await;
        }
        let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
        compressed.write_all(body.as_bytes())?;
        self.node().post(BULK, &[kind, ("Content-Encoding", "gzip")], &compressed.finish()?).await
    }

    /// Why the runtime gets a record back; none if it is written, or left out as the settings say.
    fn refusal(&mut self, record: &SinkRecord, operation: &Operation, outcome: Outcome) -> Option<String> {
        let topic = &record.original.0;
        match (outcome, &operation.document) {
            (Outcome::Conflict(version), Some(document)) => {
                self.conflict(record, operation.guard, document, version)
            }
            // A task that goes on anyway keeps a dead letter.
            (Outcome::Refused(cause), _)
                if self.settings.on_malformed == OnRefusal::Fail || self.leaves_out =>
            {
                Some(cause)
            }
            (Outcome::Refused(cause), _) => {
                if self.settings.on_malformed == OnRefusal::Warn {
                    let text = format!(
                        "{topic}: a record was skipped, as behavior.on.malformed.documents allows: {cause}"
                    );
                    self.warnings.incident(format!("malformed:{topic}"), text);
                }
                None
            }
            (_, document) => {
                document.iter().for_each(|document| self.conflicts.handle_done(document));
                if operation.guard == Guard::New(Identity::Offset) {
                    self.warnings.end_condition(&format!("repeated:{topic}"));
                }
                None
            }
        }
    }

    fn conflict(
        &mut self,
        record: &SinkRecord,
        guard: Guard,
        document: &(String, String),
        version: Option<i64>,
    ) -> Option<String> {
        let (topic, index) = (&record.original.0, &document.0);
        match (guard, self.settings.on_conflict) {
            (_, OnRefusal::Ignore) => {}
            (Guard::New(Identity::Offset), _) => {
                let text = format!(
                    "{topic}: {index} already has documents with the offsets of these records, so the records are skipped. This is \
                     expected after a restart; if the topic was recreated, write to another data stream"
                );
                self.warnings.condition(format!("repeated:{topic}"), text);
            }
            (_, OnRefusal::Fail) => {
                return Some(format!("version conflict: {index} has a document for this key already"));
            }
            (Guard::New(_), OnRefusal::Warn) => {
                let text = format!(
                    "{topic}: a record was skipped because of a conflict, since the data stream {index} has a document with its key. Unless \
                     the record was redelivered after a crash, it is lost: set key.ignore=true to keep every record"
                );
                self.warnings.incident(format!("conflict:{index}"), text);
            }
            // Versions from a header are meant to keep older records out.
            _ if self.settings.rules.version_header.is_some() => {}
            _ => self.conflicts.handle_conflict(document, &record.original, version.unwrap_or(i64::MAX)),
        }
        None
    }

    fn report_conflicts(&self) {
        if self.conflicts.is_empty() {
            return self.warnings.end_condition("conflicts");
        }
        let text = "records are skipped because of version conflicts. This is expected while records are redelivered after a restart, and \
            requires no action";
        self.warnings.condition("conflicts", text);
    }

    fn report_lost_fields(&self, record: &SinkRecord) {
        for field in self.settings.rules.lost_fields(record) {
            let topic = &record.original.0;
            let text = format!(
                "{topic}: a document is missing the value of '{field}', since the source does not send large values that an update did not \
                 change. Only an upsert preserves the value, and only under the same key: {FULL_IDENTITY}"
            );
            self.warnings.incident(format!("unavailable:{topic}:{field}"), text);
        }
    }

    fn node(&self) -> &HttpClient {
        &self.settings.nodes[self.node]
    }

    fn take_next_node(&mut self) {
        self.node = (self.node + 1) % self.settings.nodes.len();
    }

    /// The index or data stream of a record, which is made if it is missing.
    async fn prepared(&mut self, record: &SinkRecord) -> Result<String, TaskError> {
        let topic = &record.record.topic;
        if let Some(name) = self.ready.get(topic) {
            return Ok(name.clone());
        }
        let name = self.settings.naming.name(topic).ok_or_else(|| {
            TaskError::Stop(format!("topic.to.external.resource.mapping has no entry for the topic {topic}"))
        })?;
        let schema = record.record.value.schema.as_deref();
        let schema = schema.filter(|_| !self.settings.rules.without_schema.has(topic));
        self.prepare(&name, schema, &record.record.value.value).await?;
        // A tombstone has no schema: a later record says which fields there are.
        if !record.record.value.value.is_null() {
            self.ready.insert(topic.clone(), name.clone());
        }
        Ok(name)
    }

    async fn prepare(&mut self, name: &str, schema: Option<&Schema>, first: &Value) -> Result<(), TaskError> {
        let answer = self.ask(&mapping_path(name)).await;
        let status = answer.as_ref().map_or(0, |answer| answer.status);
        if status != 404 {
            let answer = self.accepted(answer)?;
            let is_stream = matches!(self.settings.resource, Resource::DataStream { .. });
            return match schema {
                Some(schema) if is_stream || !has_fields(&answer.body) => {
                    self.put_mapping(name, schema).await
                }
                _ => Ok(()),
            };
        }
        match &self.settings.resource {
            Resource::Existing => {
                let cause = format!(
                    "{} has no index, data stream or alias {name}: create it",
                    server(&self.node().url())
                );
                Err(TaskError::Again { cause, after: Default::default() })
            }
            Resource::Index => {
                let is_open = self.settings.guesses_columns && matches!(first, Value::Map(_));
                let mapping = schema
                    .map(|schema| mapping(schema, self.settings.rules.documents.has_dates))
                    .or_else(|| is_open.then(|| open_mapping(first)));
                self.create(index_put(name, mapping)).await
            }
            Resource::DataStream { template } => {
                if let Some(template) = template {
                    match self.node().get(&template.path(name)).await {
                        Ok(HttpResponse { status: 404, .. }) => self.create(template.put(name)).await?,
                        answer => _ = self.accepted(answer)?,
                    }
                }
                self.create(data_stream_put(name)).await?;
                match schema {
                    Some(schema) => self.put_mapping(name, schema).await,
                    None => Ok(()),
                }
            }
        }
    }

    /// Asks one node after another until one answers.
    async fn ask(&mut self, path: &str) -> io::Result<HttpResponse> {
        let mut answer = self.node().get(path).await;
        for _ in 1..self.settings.nodes.len() {
            if answer.is_ok() {
                break;
            }
            self.take_next_node();
            answer = self.node().get(path).await;
        }
        answer
    }

    async fn create(&self, (path, body): Put) -> Result<(), TaskError> {
        let answer = self.node().put(&path, &[JSON], body.as_bytes()).await;
        if answer.as_ref().is_ok_and(exists_already) {
            return Ok(());
        }
        self.accepted(answer).map(|_| ())
    }

    /// Gives an index the types of a schema. Types that contradict those of the index are no reason to stop: documents may still suit.
    async fn put_mapping(&self, name: &str, schema: &Schema) -> Result<(), TaskError> {
        let (path, body) = mapping_put(name, schema, self.settings.rules.documents.has_dates);
        let answer = self.node().put(&path, &[JSON], body.as_bytes()).await;
        if let Ok(HttpResponse { status: 400, body, .. }) = &answer {
            let cause = String::from_utf8_lossy(body);
            warn!(index = name, %cause, "the field types of the records differ from the index mapping");
            return Ok(());
        }
        self.accepted(answer).map(|_| ())
    }

    /// The answer to a request about an index, or why the task has to wait.
    fn accepted(&self, answer: io::Result<HttpResponse>) -> Result<HttpResponse, TaskError> {
        match Verdict::of(&self.node().url(), &answer, SystemTime::now()) {
            Verdict::Again { cause, after } => Err(TaskError::Again { cause, after }),
            Verdict::Refused(cause) => {
                let cause = cause.replace("the record", "to create an index");
                Err(TaskError::Again { cause, after: Default::default() })
            }
            Verdict::Done => answer
                .map_err(|error| TaskError::Again { cause: error.to_string(), after: Default::default() }),
        }
    }
}

impl Sink for SearchSink {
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
        let offsets = self.progress.offsets();
        for index in self.conflicts.poll_lost(&offsets) {
            let text = format!(
                "records were skipped because of version conflicts: documents of {index} have higher versions than the offsets of their \
                 keys, which happens after a topic is recreated or gets more partitions. Write to a new index, or use upserts"
            );
            self.warnings.incident(format!("conflict:{index}"), text);
        }
        self.report_conflicts();
        Box::pin(async { Ok(offsets) })
    }

    fn offset_use(&self) -> OffsetUse {
        OffsetUse::Records
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
        self.conflicts.forget(partitions);
    }
}
