//! Writes inserted rows.
//!
//! `POST /inserts-stream` has a line with the name of a stream, then a JSON object per line for each row. Each row is
//! acknowledged as soon as Kafka has stored it, while later rows are still arriving. The response has a line per
//! acknowledgement, or one array for clients that accept `application/json`.

use std::sync::Arc;

use axum::body::{Body, BodyDataStream, Bytes};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_util::{Stream, StreamExt as _, stream};
use ottla_client::producer::{ProduceError, ProducerRecord};
use ottla_record::Timestamp;
use ottla_service::AclOperation;
use ottla_sql::parser::ast::Name;
use ottla_sql::plan::{Inserted, Source, encode_key, insert_object};
use serde_json::{Value, json};

use super::engine::Engine;
use super::error::ApiError;
use super::http::JSON;
use crate::rights::{Needs, Rights};

/// The maximum length of a line.
const LINE_BYTES_MAX: usize = 16 << 20;

/// The lines of a request body that is still arriving.
struct Lines {
    body: BodyDataStream,
    buffer: Vec<u8>,
    /// The bytes at the start of the buffer that contain no line break.
    searched: usize,
}

impl Lines {
    /// Returns the next line that is not empty, or `None` at the end.
    async fn next(&mut self) -> Result<Option<String>, ApiError> {
        loop {
            let end = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n');
            if let Some(end) = end.map(|end| end + self.searched) {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                self.searched = 0;
                match text(&line)? {
                    Some(line) => return Ok(Some(line)),
                    None => continue,
                }
            }
            self.searched = self.buffer.len();
            if self.searched > LINE_BYTES_MAX {
                return Err(ApiError::bad_request(format!("a row is longer than {LINE_BYTES_MAX} bytes")));
            }
            match self.body.next().await {
                Some(Ok(chunk)) => self.buffer.extend_from_slice(&chunk),
                Some(Err(error)) => {
                    return Err(ApiError::bad_request(format!("cannot read the next row: {error}")));
                }
                None => {
                    self.searched = 0;
                    return text(&std::mem::take(&mut self.buffer));
                }
            }
        }
    }
}

fn text(line: &[u8]) -> Result<Option<String>, ApiError> {
    let line =
        std::str::from_utf8(line).map_err(|_| ApiError::bad_request("a row is not valid UTF-8"))?.trim();
    Ok(Some(line.to_owned()).filter(|line| !line.is_empty()))
}

/// Responds as soon as the first line has arrived.
pub(super) async fn insert(
    engine: Arc<Engine>,
    rights: Rights,
    body: Body,
    media_type: &'static str,
) -> Result<Response, ApiError> {
    let mut lines = Lines { body: body.into_data_stream(), buffer: Vec::new(), searched: 0 };
    let first = lines.next().await?.unwrap_or_default();
    let first: Value = serde_json::from_str(&first).unwrap_or_default();
    let Some(target) = first["target"].as_str() else {
        return Err(ApiError::bad_request("the first line must specify the stream: {\"target\": \"…\"}"));
    };
    let text = match target.strip_prefix('`').and_then(|target| target.strip_suffix('`')) {
        Some(quoted) => quoted.to_owned(),
        None => target.to_uppercase(),
    };
    let name = Name { text, at: 0 };
    engine.refresh_unless_known(&name).await;
    let source = {
        let catalogue = engine.catalogue.lock();
        rights.require_source(&catalogue, &name, AclOperation::Write)?;
        Arc::clone(catalogue.source(&name).map_err(|error| ApiError::new(40001, error.message))?)
    };
    let rows = Some((engine, rights, source, lines, 0_u64));
    let answers = stream::unfold(rows, |rows| async move {
        let (engine, rights, source, mut lines, number) = rows?;
        let result = match lines.next().await {
            Ok(Some(line)) => write(&engine, &rights, &source, &line).await,
            Ok(None) => return None,
            Err(error) => Err(error),
        };
        let (answer, next) = match result {
            Ok(()) => {
                (json!({ "status": "ok", "seq": number }), Some((engine, rights, source, lines, number + 1)))
            }
            Err(error) => {
                let mut answer = error.to_json();
                answer["status"] = "error".into();
                answer["seq"] = number.into();
                // The rows after it are not written, so the client knows where to continue.
                (answer, None)
            }
        };
        Some((answer, next))
    });
    Ok(([(header::CONTENT_TYPE, media_type)], response_body(answers, media_type)).into_response())
}

/// Sends each acknowledgement as soon as it is available.
fn response_body(answers: impl Stream<Item = Value> + Send + 'static, media_type: &str) -> Body {
    let chunk = |text: String| Ok::<_, std::convert::Infallible>(Bytes::from(text));
    if media_type != JSON {
        return Body::from_stream(answers.map(move |answer| chunk(format!("{answer}\n"))));
    }
    let items = answers.enumerate().map(|(index, answer)| match index {
        0 => answer.to_string(),
        _ => format!(",\n{answer}"),
    });
    let edge = |text: &str| stream::iter([text.to_owned()]);
    Body::from_stream(edge("[").chain(items).chain(edge("]")).map(chunk))
}

async fn write(engine: &Engine, rights: &Rights, source: &Source, line: &str) -> Result<(), ApiError> {
    // The request may outlast the right.
    rights.require_needs(&Needs { writes: vec![source.topic.clone()], ..Needs::default() })?;
    let row = insert_object(source, line).map_err(|message| ApiError::new(40001, message))?;
    write_row(engine, rights, source, &row).await
}

/// Writes a row, and waits until Kafka has stored it.
pub(super) async fn write_row(
    engine: &Engine,
    rights: &Rights,
    source: &Source,
    row: &Inserted,
) -> Result<(), ApiError> {
    let wrong = |error: ottla_sql::formats::FormatError| ApiError::new(40001, error.to_string());
    let (clients, caller) = (&engine.clients, rights.caller());
    let source = clients.schemas(caller)?.with_registered_schemas(source).await?;
    let (key, _) = encode_key(&source, &row.key).map_err(wrong)?;
    let value =
        row.value.as_ref().map(|values| source.value.encode(values)).transpose().map_err(wrong)?.flatten();
    let producer = clients.producer(caller)?;
    let record = ProducerRecord {
        topic: &source.topic,
        key: key.as_deref(),
        value: value.as_deref(),
        timestamp: row.time.map(Timestamp),
        ..ProducerRecord::default()
    };
    let failed = |error: ProduceError| {
        clients.forget_producer(caller);
        ApiError::of_code(error.code(), format!("cannot write the row to {}: {error}", source.topic))
    };
    producer.send(&record).await.map_err(failed)?.done().await.map_err(failed)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn acknowledgement_formats() {
        for (media_type, count, expected) in [
            (super::super::http::LINES, 2, "{\"seq\":0}\n{\"seq\":1}\n"),
            (JSON, 2, "[{\"seq\":0},\n{\"seq\":1}]"),
            (JSON, 0, "[]"),
        ] {
            let answers = stream::iter((0..count).map(|number| json!({ "seq": number })));
            let body = axum::body::to_bytes(response_body(answers, media_type), 1000).await.unwrap();
            assert_eq!(body, expected);
        }
    }
}
