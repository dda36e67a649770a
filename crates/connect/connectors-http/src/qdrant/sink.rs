//! The task: it looks at collections, creates them, and sends points.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime};

use bytestring::ByteString;
use ottla_connect_core::Progress;
use ottla_connect_core::{Refused, Sink, SinkOffsets, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;
use ottla_http::HttpResponse;
use serde_json::Value as Json;
use tokio::time::sleep;

use super::collection::{Slot, creation, path, slots, vectors_json};
use super::keys::{AUTO_CREATE, URL};
use super::record::{Change, Format, Vectors};
use super::rounds::{Rounds, Write};
use super::settings::QdrantSettings;
use crate::http::masking::{server, shown};
use crate::http::parts::{Parts, cut};
use crate::http::verdict::Verdict;

/// The bytes of `{"points":[]}`.
const FRAME_BYTES: usize = 13;

/// Writes records to collections, one request after another.
pub(super) struct QdrantSink {
    settings: QdrantSettings,
    /// Whether records behind a refused one are sent.
    leaves_out: bool,
    warnings: Warnings,
    progress: Progress,
}

/// An answer that a repetition would not change.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Answer {
    /// With its `result`.
    Done(Json),
    NoCollection,
    /// With the server's words.
    Refused(String),
}

impl QdrantSink {
    pub(super) fn new(context: &TaskContext) -> Result<Self, TaskError> {
        Ok(Self {
            settings: QdrantSettings::read(&context.settings)?,
            leaves_out: context.leaves_out,
            warnings: context.warnings.clone(),
            progress: Progress::default(),
        })
    }

    /// Looks at the collections of the topics that the settings name. Transforms may choose others.
    pub(super) async fn inspect(mut self, context: &TaskContext) -> Result<(), TaskError> {
        (self.settings.attempts.left, self.warnings) = (0, Warnings::default());
        let setting = |key: &str| context.settings.get(key).map_or("", |value| value.trim());
        let topics = setting("topics").split(',').map(str::trim).filter(|topic| !topic.is_empty());
        let names = topics.filter_map(|topic| self.settings.reader.collection_of(topic));
        for name in names.filter(|_| setting("transforms").is_empty()).collect::<Vec<_>>() {
            if self.slots(&name).await?.is_none() && self.settings.distance.is_none() {
                return Err(self.missing(&name));
            }
        }
        Ok(())
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let (mut collections, mut refused) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for (index, record) in records.iter().enumerate() {
            match self.settings.reader.read(&record.record) {
                Ok(change) => collections.entry(change.collection.clone()).or_default().push((index, change)),
                Err(cause) => refused.push(Refused { index, cause }),
            }
        }
        let mut writes = Vec::new();
        for (name, changes) in collections {
            writes.push((self.writes(&name, changes, &mut refused).await?, name));
        }
        let end = refused.iter().map(|refused| refused.index).min().filter(|_| !self.leaves_out);
        for (mut writes, name) in writes {
            writes.retain(|write| end.is_none_or(|end| write.index < end));
            let mut rounds = Rounds::new(writes);
            while let Some(round) = rounds.poll_round() {
                for writes in &round {
                    for (place, cause) in self.send(&name, writes).await? {
                        rounds.handle_refused(&writes[place].id);
                        refused.push(Refused { index: writes[place].index, cause });
                    }
                }
            }
        }
        refused.sort_unstable_by_key(|refused| refused.index);
        Ok(refused)
    }

    /// The changes of a collection as requests have them, without those that do not suit it.
    async fn writes(
        &self,
        name: &str,
        changes: Vec<(usize, Change)>,
        refused: &mut Vec<Refused>,
    ) -> Result<Vec<Write>, TaskError> {
        let slots = match self.settings.reader.format {
            Format::Point => Some(Vec::new()),
            Format::Row => self.prepare(name, &changes).await?,
        };
        let Some(slots) = slots else {
            let cause = format!(
                "the collection {name} does not exist, and its dimensions cannot be inferred from a row that lacks a vector: create it"
            );
            let upserts = changes.iter().filter(|(_, change)| change.content.is_some());
            refused.extend(upserts.map(|(index, _)| Refused { index: *index, cause: cause.clone() }));
            return Ok(Vec::new());
        };
        let mut writes = Vec::with_capacity(changes.len());
        for (index, Change { id, content, .. }) in changes {
            let point = content.map(|(vectors, payload)| {
                let vectors = match vectors {
                    Vectors::Json(json) => json,
                    Vectors::Fields(vectors) => vectors_json(&self.settings.reader.fields, &slots, &vectors)?,
                };
                Ok(format!("{{\"id\":{},\"vector\":{vectors},\"payload\":{payload}}}", id.json()))
            });
            match point.transpose() {
                Ok(point) => writes.push(Write { index, id, point }),
                Err(cause) => refused.push(Refused { index, cause }),
            }
        }
        Ok(writes)
    }

    /// The vectors of a collection, which is created if it is missing; none if these rows do not tell how.
    ///
    /// Each batch asks anew: a user may have replaced the collection, or pointed its alias at one for another model.
    async fn prepare(&self, name: &str, changes: &[(usize, Change)]) -> Result<Option<Vec<Slot>>, TaskError> {
        if let Some(slots) = self.slots(name).await? {
            return Ok(Some(slots));
        }
        let distance = self.settings.distance.as_ref().ok_or_else(|| self.missing(name))?;
        let fields = &self.settings.reader.fields;
        let first = |place: usize| {
            changes.iter().find_map(|(_, change)| match &change.content {
                Some((Vectors::Fields(vectors), _)) => vectors[place].as_ref().map(Vec::len),
                _ => None,
            })
        };
        let Some(dimensions) = (0..fields.len()).map(first).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let body = creation(fields, &dimensions, distance);
        tracing::info!(collection = name, body, "create a collection");
        let answer = self.ask("PUT", &path(name), &body).await?;
        // Another task may have been faster.
        match (self.slots(name).await?, answer) {
            (Some(slots), _) => Ok(Some(slots)),
            (None, Answer::Refused(cause)) => {
                Err(self.waits(format!("the collection {name} cannot be created: {cause}")))
            }
            (None, _) => Err(self.missing(name)),
        }
    }

    /// The vectors of a collection; none if it does not exist.
    async fn slots(&self, name: &str) -> Result<Option<Vec<Slot>>, TaskError> {
        let problem = match self.ask("GET", &path(name), "").await? {
            Answer::NoCollection => return Ok(None),
            Answer::Refused(cause) => format!("cannot be read: {cause}"),
            Answer::Done(description) => match slots(&self.settings.reader.fields, &description) {
                Ok(slots) => return Ok(Some(slots)),
                Err(problem) => problem,
            },
        };
        Err(self.waits(format!("the collection {name} {problem}")))
    }

    /// Sends deletions, or upserts. Returns the places of those that the server refuses, each with the cause.
    async fn send(&self, name: &str, writes: &[Write]) -> Result<Vec<(usize, String)>, TaskError> {
        let QdrantSettings { points_max, bytes_max, reader, .. } = &self.settings;
        let sizes = writes.iter().map(|write| write.json().len() + 1);
        let (mut parts, mut refused) =
            (Parts::of(cut(sizes, *points_max, bytes_max - FRAME_BYTES)), Vec::new());
        while let Some(part) = parts.current() {
            let (method, action) = if writes[0].point.is_some() { ("PUT", "") } else { ("POST", "/delete") };
            let points: Vec<_> = writes[part.clone()].iter().map(Write::json).collect();
            let body = format!("{{\"points\":[{}]}}", points.join(","));
            match self
                .ask(method, &format!("{}/points{action}?wait=true&ordering=medium", path(name)), &body)
                .await?
            {
                Answer::Done(_) => parts.handle_sent(),
                Answer::Refused(cause) => refused.extend(parts.handle_refused().map(|place| (place, cause))),
                // One record with a wrong name must not stop all others.
                Answer::NoCollection if reader.collection_of("").is_none() => {
                    refused.extend(
                        part.map(|place| (place, format!("the collection {name} does not exist: create it"))),
                    );
                    parts.handle_sent();
                }
                Answer::NoCollection => return Err(self.missing(name)),
            }
        }
        Ok(refused)
    }

    /// Repeats a request until the server has judged it.
    async fn ask(&self, method: &str, path: &str, body: &str) -> Result<Answer, TaskError> {
        let (client, mut attempts) = (&self.settings.client, self.settings.attempts);
        loop {
            let response =
                client.send(method, path, &[("Content-Type", "application/json")], body.as_bytes()).await;
            match answer(&client.url(), &response, SystemTime::now()) {
                Ok(answer) => return Ok(answer),
                Err((cause, after)) => sleep(attempts.next(cause, after)?).await,
            }
        }
    }

    fn missing(&self, name: &str) -> TaskError {
        let may_create = self.settings.reader.format == Format::Row && self.settings.distance.is_none();
        let setting = if may_create { format!(", or set {AUTO_CREATE}=true") } else { String::new() };
        self.waits(format!("the collection {name} does not exist: create it{setting}"))
    }

    fn waits(&self, cause: String) -> TaskError {
        // With this, the task is RESTARTING at its first failure.
        self.warnings.condition("waits", &cause);
        TaskError::retriable(cause)
    }
}

/// What a response means, or why and after what time its request is to be repeated.
fn answer(
    url: &str,
    response: &io::Result<HttpResponse>,
    now: SystemTime,
) -> Result<Answer, (String, Duration)> {
    let (status, body) = response.as_ref().map_or((0, &[][..]), |response| (response.status, &response.body));
    let mut json: Json = serde_json::from_slice(body).unwrap_or_default();
    let error = json["status"]["error"].as_str().map(|error| shown(url, error.as_bytes()));
    let again = |problem: &str| Err((format!("{} {problem}", server(url)), Duration::ZERO));
    let foreign = || {
        again(&format!(
            "did not return a Qdrant response: {URL} must point to Qdrant's REST API{}",
            shown(url, body)
        ))
    };
    match (Verdict::of(url, response, now), error) {
        (_, Some(_)) if status == 404 => Ok(Answer::NoCollection),
        _ if status == 401 => again(&format!("refuses the login: check qdrant.api.key{}", shown(url, body))),
        (Verdict::Again { .. }, None) if status == 404 => foreign(),
        (Verdict::Again { cause, after }, _) => Err((cause, after)),
        // Strict mode refuses good points, too, while the collection is full.
        (Verdict::Refused(_), Some(error)) if is_full(&error) => {
            again(&format!("accepts no more points; raise the limit of the collection{error}"))
        }
        (Verdict::Refused(_), Some(error)) => {
            Ok(Answer::Refused(format!("Qdrant answers with status {status}{error}")))
        }
        // A proxy has its own limit for the size of requests.
        (Verdict::Refused(cause), None) if status == 413 => Ok(Answer::Refused(cause)),
        (Verdict::Done, _) if json["status"] == "ok" => match json["result"]["status"].as_str() {
            // Only a write that was applied is known to be free of errors.
            Some(state @ ("acknowledged" | "wait_timeout")) => {
                again(&format!("has not applied a write in time: {state}"))
            }
            _ => Ok(Answer::Done(json["result"].take())),
        },
        _ => foreign(),
    }
}

/// Whether a refusal is about the size of the collection or the memory of the server, and not about the points.
fn is_full(error: &str) -> bool {
    error.contains("limit of") && error.contains("reached")
        || error.contains("exceeding the configured limit")
}

impl Sink for QdrantSink {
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

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_qdrants_own_answers_settle_a_request() {
        let error = r#"{"status":{"error":"Wrong input"}}"#;
        for (status, body, expected) in [
            (200, r#"{"status":"ok","result":{"status":"completed"}}"#, "Ok(Done("),
            (200, r#"{"status":"ok","result":{"status":"wait_timeout"}}"#, "Err((\"http://x has not applied"),
            (200, "<html>", "Err((\"http://x did not return a Qdrant response"),
            (400, "<html>", "Err((\"http://x did not return a Qdrant response"),
            (404, "", "Err((\"http://x did not return a Qdrant response"),
            (404, error, "Ok(NoCollection)"),
            (400, error, "Ok(Refused(\"Qdrant answers with status 400: Wrong input"),
            (
                400,
                r#"{"status":{"error":"Max points count limit of 9 reached!"}}"#,
                "Err((\"http://x accepts no more points",
            ),
            (
                400,
                r#"{"status":{"error":"Resident memory usage is at 91%, exceeding the configured limit of 90%"}}"#,
                "Err((\"http://x accepts no more points",
            ),
            (413, "<html>", "Ok(Refused("),
            (401, "Invalid API key", "Err((\"http://x refuses the login: check qdrant.api.key"),
            (429, error, "Err((\"http://x answers with status 429"),
            (503, error, "Err((\"http://x answers with status 503"),
        ] {
            let response = HttpResponse { status, body: body.into(), retry_after: None, location: None };
            let found = format!("{:?}", answer("http://x", &Ok(response), SystemTime::UNIX_EPOCH));
            assert!(found.starts_with(expected), "{found}");
        }
    }
}
