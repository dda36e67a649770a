//! What a node and its process for queries send each other. Both are the same binary, so the format has no versions.
//!
//! A message is a tag, a length of four bytes, and a body. Rows are in Arrow's format for streams, and all else is JSON.

use std::io;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::ipc::reader::StreamDecoder;
use datafusion::arrow::ipc::writer::StreamWriter;
use pgwire::api::Type;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::answer::{Answer, AnswerColumn, Description};
use crate::dialect::Parameter;
use crate::engine::Limits;
use crate::error::{QueryError, Result, code};
use crate::session::Task;
use crate::settings::Settings;
use crate::statement::Question;

/// The size of a message with several rows. The node holds a few for each question.
pub(super) const FRAME_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tag {
    /// The one message of the node.
    Request,
    Description,
    Rows,
    Notices,
    /// With the error, if there is one.
    End,
    /// A subscription waits for one byte, which the node sends when its client asks for more rows.
    Pause,
}

/// What the process learns at its start.
pub(super) struct Start {
    pub(super) socket: String,
    pub(super) limits: Limits,
    pub(super) process_bytes: usize,
}

impl Start {
    pub(super) fn to_argument(&self) -> String {
        let Limits { memory_bytes, spill_directory, spill_bytes, niceness, .. } = &self.limits;
        let directory = spill_directory.as_ref().map(|path| path.to_string_lossy());
        json!([self.socket, self.process_bytes, memory_bytes, directory, spill_bytes, niceness]).to_string()
    }

    pub(super) fn of_argument(argument: &str) -> io::Result<Self> {
        let (socket, process_bytes, memory_bytes, spill_directory, spill_bytes, niceness) =
            serde_json::from_str(argument)?;
        // The node ends a question that takes too long.
        Ok(Self {
            socket,
            process_bytes,
            limits: Limits { memory_bytes, spill_directory, spill_bytes, timeout: Duration::MAX, niceness },
        })
    }
}

/// The longest row. The node holds it and its text at once.
pub(super) fn row_bytes_max(process_bytes: usize) -> usize {
    (process_bytes / 8).min(1 << 30)
}

pub(super) async fn write(out: &mut (impl AsyncWrite + Unpin), tag: Tag, body: &[u8]) -> io::Result<()> {
    out.write_all(&[&[tag as u8][..], &(body.len() as u32).to_be_bytes()].concat()).await?;
    out.write_all(body).await
}

pub(super) async fn read_head(input: &mut (impl AsyncRead + Unpin)) -> io::Result<(Tag, usize)> {
    let tags = [Tag::Request, Tag::Description, Tag::Rows, Tag::Notices, Tag::End, Tag::Pause];
    let tag = tags.get(usize::from(input.read_u8().await?)).ok_or(io::ErrorKind::InvalidData)?;
    Ok((*tag, input.read_u32().await? as usize))
}

pub(super) async fn read_body(input: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Vec<u8>> {
    let mut body = vec![0; length];
    input.read_exact(&mut body).await.map(|_| body)
}

pub(super) fn request(logins: &Value, settings: &Settings, question: &Question, task: &Task) -> Vec<u8> {
    let (parameters, types): (Option<Vec<_>>, Vec<_>) = match task {
        Task::Rows(values) => {
            (Some(values.iter().map(|value| (value.postgres_type.oid(), &value.text)).collect()), Vec::new())
        }
        Task::Description(types) => (None, types.iter().map(|known| known.as_ref().map(Type::oid)).collect()),
    };
    let changed: Vec<_> = settings.changed().collect();
    json!([logins, settings.user, settings.database, changed, &*question.text, parameters, types])
        .to_string()
        .into_bytes()
}

pub(super) fn read_request(body: &[u8]) -> Result<(Value, Settings, Question, Task)> {
    type Parameters = Option<Vec<(u32, Option<String>)>>;
    type Request = (Value, String, String, Vec<(String, String)>, String, Parameters, Vec<Option<u32>>);
    let (logins, user, database, changed, text, parameters, types): Request =
        serde_json::from_slice(body).map_err(|error| QueryError::new(code::INTERNAL, error.to_string()))?;
    let mut settings = Settings::new(&user);
    settings.database = database;
    changed.iter().try_for_each(|(name, value)| settings.set(name, value))?;
    let task = match parameters {
        Some(values) => Task::Rows(
            values.into_iter().map(|(oid, text)| Parameter { postgres_type: type_of(oid), text }).collect(),
        ),
        None => Task::Description(types.into_iter().map(|oid| oid.map(type_of)).collect()),
    };
    Ok((logins, settings, Question::new(&text)?, task))
}

pub(super) fn description(Answer { parameters, columns, fields, lookup, .. }: &Answer) -> Vec<u8> {
    let parameters: Vec<_> = parameters.iter().map(Type::oid).collect();
    let columns: Vec<_> =
        columns.iter().map(|column| (&column.name, column.postgres_type.oid(), column.digits)).collect();
    json!([parameters, columns, fields, lookup]).to_string().into_bytes()
}

pub(super) fn read_description(body: &[u8]) -> io::Result<Description> {
    let (parameters, columns, fields, lookup): (Vec<u32>, Vec<_>, _, _) = serde_json::from_slice(body)?;
    let column = |(name, oid, digits)| AnswerColumn { name, postgres_type: type_of(oid), digits };
    Ok(Description {
        parameters: parameters.into_iter().map(type_of).collect(),
        columns: columns.into_iter().map(column).collect(),
        fields,
        lookup,
    })
}

pub(super) fn rows(batch: &RecordBatch) -> Result<Vec<u8>> {
    let mut writer = StreamWriter::try_new(Vec::new(), batch.schema_ref())?;
    writer.write(batch)?;
    Ok(writer.into_inner()?)
}

pub(super) fn read_rows(body: Vec<u8>) -> Result<RecordBatch> {
    let batch = StreamDecoder::new().decode(&mut Buffer::from_vec(body))?;
    batch.ok_or_else(|| QueryError::new(code::INTERNAL, "a message has no rows"))
}

pub(super) fn end(result: &Result<()>) -> Vec<u8> {
    json!(result.as_ref().err().map(|error| (error.code, format!("{:.4000}", error.message))))
        .to_string()
        .into_bytes()
}

pub(super) fn read_end(body: &[u8]) -> io::Result<Result<()>> {
    let error: Option<(String, String)> = serde_json::from_slice(body)?;
    let known =
        |written: &str| code::ALL.iter().copied().find(|known| *known == written).unwrap_or(code::INTERNAL);
    Ok(error.map_or(Ok(()), |(code, message)| Err(QueryError::new(known(&code), message))))
}

fn type_of(oid: u32) -> Type {
    Type::from_oid(oid).unwrap_or(Type::TEXT)
}
