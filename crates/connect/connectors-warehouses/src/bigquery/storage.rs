//! The Storage Write API: streams, and calls that append rows to them.

use std::collections::HashMap;
use std::time::Duration;

use ottla_connect_core::TaskError;
use ottla_connectors_http::cloud::google::GoogleLogin;
use ottla_connectors_http::cloud::grpc::{Channel, Code, Status, Stream};
use ottla_connectors_http::http::verdict::Attempts;
use ottla_http::percent::encode_form;

use super::messages::{
    AppendRowsRequest, AppendRowsResponse, CreateWriteStreamRequest, Descriptor, ProtoData, ProtoRows,
    ProtoSchema, WriteStream,
};
use crate::tables::service::{ANSWER_LIMIT, ATTEMPTS};

const SERVICE: &str = "/google.cloud.bigquery.storage.v1.BigQueryWrite";

/// A stream whose rows can be read at once.
const COMMITTED: i32 = 1;

/// A missing value gets the column's default.
const DEFAULT_VALUE: i32 = 2;

/// So many calls stay open. A connection carries 100.
const CALLS_MAX: usize = 50;

pub(super) struct Storage {
    channel: Channel,
    login: GoogleLogin,
    /// By stream, each with the descriptor that it began with. A call sees only the columns that the table had then.
    calls: HashMap<String, (Stream, Descriptor)>,
}

/// Rows for a stream.
pub(super) struct Rows<'a> {
    pub(super) stream: &'a str,
    /// The place of the first one in the stream; none in a default stream.
    pub(super) offset: Option<i64>,
    pub(super) descriptor: &'a Descriptor,
    pub(super) rows: Vec<Vec<u8>>,
    /// Whether they may be sent again if it is not known that they have arrived.
    pub(super) bears_repeat: bool,
}

/// What has become of rows.
pub(super) enum Appended {
    Stored,
    /// None was written, because of those with these places.
    Refused(Vec<(usize, String)>),
    /// The stream has expired, or belongs to a table that was dropped.
    StreamGone(String),
}

impl Storage {
    pub(super) fn new(channel: Channel, login: GoogleLogin) -> Self {
        Self { channel, login, calls: HashMap::new() }
    }

    /// Ends the calls for the table with this resource name.
    pub(super) fn disconnect(&mut self, table: &str) {
        self.calls.retain(|stream, _| !stream.starts_with(&format!("{table}/")));
    }

    /// The header of the login, and the one by which Google finds the region.
    async fn headers(&self, field: &str, resource: &str) -> Result<Vec<(&'static str, String)>, TaskError> {
        let mut headers = self.login.headers().await?;
        headers.push(("x-goog-request-params", format!("{field}={}", encode_form(resource))));
        Ok(headers)
    }

    /// Creates a stream of a table, and returns the last part of its name.
    pub(super) async fn create_stream(&mut self, table: &str) -> Result<String, TaskError> {
        let write_stream = Some(WriteStream { name: String::new(), kind: COMMITTED });
        let request = CreateWriteStreamRequest { parent: table.to_owned(), write_stream };
        let mut attempts = ATTEMPTS;
        loop {
            let headers = self.headers("parent", table).await?;
            match self
                .channel
                .unary::<WriteStream>(
                    &format!("{SERVICE}/CreateWriteStream"),
                    &headers,
                    &request,
                    ANSWER_LIMIT,
                )
                .await
            {
                Ok(stream) => return Ok(stream.name.rsplit('/').next().unwrap_or_default().to_owned()),
                // A new table takes a while to appear here.
                Err(status) => {
                    wait(&self.login, &status, status.code == Code::NotFound, &mut attempts).await?
                }
            }
        }
    }

    pub(super) async fn append(
        &mut self,
        Rows { stream, offset, descriptor, rows, bears_repeat }: Rows<'_>,
    ) -> Result<Appended, TaskError> {
        let writer_schema = Some(ProtoSchema { proto_descriptor: Some(descriptor.clone()) });
        let proto_rows = Some(ProtoData { writer_schema, rows: Some(ProtoRows { serialized_rows: rows }) });
        let request = AppendRowsRequest {
            write_stream: stream.to_owned(),
            offset,
            proto_rows,
            default_missing_value_interpretation: DEFAULT_VALUE,
        };
        let mut attempts = if bears_repeat { ATTEMPTS } else { Attempts { left: 0, ..ATTEMPTS } };
        loop {
            let headers = self.headers("write_stream", stream).await?;
            let status = match self.exchange(&headers, &request, descriptor).await {
                Ok(AppendRowsResponse { row_errors, .. }) if !row_errors.is_empty() => {
                    return Ok(Appended::Refused(
                        row_errors.into_iter().map(|row| (row.index as usize, row.message)).collect(),
                    ));
                }
                Ok(AppendRowsResponse { error: Some(error), .. }) if error.code != 0 => {
                    Status::new(Code::of(error.code), error.message)
                }
                Ok(_) => return Ok(Appended::Stored),
                Err(status) => status,
            };
            self.calls.remove(stream);
            let is_closed = status.code == Code::InvalidArgument && status.message.contains("finalized");
            match status.code {
                Code::AlreadyExists if offset.is_some() => return Ok(Appended::Stored),
                code if offset.is_some()
                    && (is_closed || [Code::NotFound, Code::OutOfRange].contains(&code)) =>
                {
                    return Ok(Appended::StreamGone(status.message));
                }
                // New columns and tables take a while to appear here.
                code => {
                    wait(
                        &self.login,
                        &status,
                        code == Code::NotFound || status.message.contains("more fields"),
                        &mut attempts,
                    )
                    .await?
                }
            }
        }
    }

    async fn exchange(
        &mut self,
        headers: &[(&str, String)],
        request: &AppendRowsRequest,
        descriptor: &Descriptor,
    ) -> Result<AppendRowsResponse, Status> {
        let mut call = match self.calls.remove(&request.write_stream).filter(|(_, known)| known == descriptor)
        {
            Some((call, _)) => call,
            None => self.channel.stream(&format!("{SERVICE}/AppendRows"), headers).await?,
        };
        call.send(request);
        let answer = tokio::time::timeout(ANSWER_LIMIT, call.next())
            .await
            .map_err(|_| Status::new(Code::Unavailable, "no response was received"))?;
        let answer =
            answer?.ok_or_else(|| Status::new(Code::Unavailable, "the call ended without a response"))?;
        if self.calls.len() >= CALLS_MAX {
            self.calls.clear();
        }
        self.calls.insert(request.write_stream.clone(), (call, descriptor.clone()));
        Ok(answer)
    }
}

/// Waits for the next attempt, if the status may pass.
async fn wait(
    login: &GoogleLogin,
    status: &Status,
    is_passing: bool,
    attempts: &mut Attempts,
) -> Result<(), TaskError> {
    let cause = format!("BigQuery's Storage Write API: {status}");
    if status.code == Code::Unauthenticated {
        login.forget();
    } else if !is_passing && !status.code.is_passing() {
        return Err(TaskError::retriable(cause));
    }
    tokio::time::sleep(attempts.next(cause, Duration::ZERO)?).await;
    Ok(())
}
