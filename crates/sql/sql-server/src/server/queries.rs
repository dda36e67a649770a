//! `/query` and `/query-stream`: run queries, and send each row as soon as it is available.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{FutureExt as _, stream};
use ottla_client::consumer::MemoryCharge;
use ottla_http::server::{holding, paced_body};
use ottla_sql::formats::{Column, json_text};
use ottla_sql::parser::ast::{Emit, Query, SourceKind, Statement};
use ottla_sql::parser::parse_all;
use ottla_sql::plan::{TimeRange, at_time, division_warning, is_summary, plan_transient};
use ottla_sql::types::Value;
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::chunk_backlog::ChunkBacklog;
use super::engine::Engine;
use super::error::ApiError;
use super::statements::Request;
use super::{forward, pulls};
use crate::properties::{INLINE_WARNINGS, SHARED_CHUNKS};
use crate::rights::{Needs, Rights};
use crate::tasks::{Push, PushItem};

/// The maximum number of rows that wait to be sent. The query pauses when there are more.
const ROWS_MAX: usize = 1000;

/// Lines that are ready share a chunk of the response until it has this size.
const CHUNK_BYTES: usize = 8 << 10;

/// The format of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResponseFormat {
    /// `/query`: one array of objects.
    Array,
    /// `/query-stream`: a line with an object, then a line with an array for each row.
    Lines,
    /// `/query-stream` for clients that accept only `application/json`: the same values in one array.
    List,
}

/// The result of a query.
pub(super) struct Answer {
    pub(super) id: String,
    /// Each column, and whether it is a key column.
    pub(super) columns: Vec<(Column, bool)>,
    pub(super) rows: Rows,
    pub(super) limit: Option<u64>,
    /// The partitions of the rows, if another server forwarded the query.
    pub(super) partitions: Option<BTreeSet<i32>>,
    /// Why the result may lack records.
    pub(super) warnings: Vec<String>,
}

/// The rows of a pull query or a push query.
pub(super) enum Rows {
    /// Each row is the text of a JSON array.
    Pulled(Box<dyn Iterator<Item = String> + Send>),
    Pushed(mpsc::Receiver<PushItem>),
}

/// Runs a `SELECT` or `PRINT`.
pub(super) async fn run(
    engine: &Engine,
    rights: &Rights,
    request: &Request,
    format: ResponseFormat,
) -> Result<Response, ApiError> {
    let mut statements =
        parse_all(&request.text).map_err(|error| ApiError::statement(&error, &request.text))?;
    let (Some(parsed), true) = (statements.pop(), statements.is_empty()) else {
        return Err(ApiError::bad_request("the request must contain exactly one statement"));
    };
    if let Statement::Query(query) = &parsed.statement {
        for name in query.sources() {
            engine.refresh_unless_known(name).await;
        }
    }
    rights
        .check(&engine.catalogue.lock(), &parsed.statement)
        .map_err(|error| ApiError::from(error).about(&parsed.text))?;
    if let Statement::Print(print) = &parsed.statement {
        return super::print::print(engine, rights, print).await;
    }
    let Statement::Query(query) = &parsed.statement else {
        return Err(ApiError::bad_request(
            "this endpoint accepts only SELECT and PRINT; send other statements to /ksql",
        )
        .about(&parsed.text));
    };
    Box::pin(require_sources(engine, rights, query, request)).await?;
    let reads_stream = {
        let catalogue = engine.catalogue.lock();
        catalogue.sources.get(&query.from.name.text).is_some_and(|source| source.kind == SourceKind::Stream)
    };
    let mut answer = match query.emit {
        // Ends with the last record that the stream has now.
        Emit::Nothing if reads_stream && query.joins.is_empty() && !is_summary(query) => {
            start_push_query(engine, rights, &at_time(query, ottla_io::now_ms()), request, true)?
        }
        Emit::Nothing => Box::pin(pulls::run(engine, rights, query, request)).await?,
        _ => start_push_query(engine, rights, query, request, false)?,
    };
    for join in query.joins.iter().filter(|join| join.as_of.is_some()) {
        let table = engine.catalogue.lock().sources.get(&join.right.name.text).cloned();
        if let Some(table) = table {
            answer.warnings.extend(Box::pin(super::history::check_versions(engine.admin(), &table)).await);
        }
    }
    let cluster = &engine.clients.context().cluster;
    let backlog = ChunkBacklog::new(cluster.memory().pressure().spill, &cluster.client_memory());
    Ok(respond(answer, format, request, backlog))
}

/// Fails if a source does not exist. If the caller sees a topic of that name, the error says how to read it.
async fn require_sources(
    engine: &Engine,
    rights: &Rights,
    query: &Query,
    request: &Request,
) -> Result<(), ApiError> {
    for name in query.sources() {
        let Some(error) = engine.catalogue.lock().source(name).err() else { continue };
        let mut error = ApiError::statement(&error, &request.text);
        let (admin, lower) = (engine.clients.admin(rights.caller())?, name.text.to_lowercase());
        for topic in
            BTreeSet::from([lower.replace('_', "-"), lower.replace('_', "."), lower, name.text.clone()])
        {
            if super::start::has_topic(&admin, &topic).await == Ok(true) {
                let stream = topic.replace(['-', '.'], "_");
                error.message += &format!(
                    "\nThe topic {topic} needs a stream first: CREATE STREAM {stream} WITH (KAFKA_TOPIC='{topic}');\n\
                     Or read it as it is: ottla query 'select * from \"{topic}\"'"
                );
                break;
            }
        }
        return Err(error);
    }
    Ok(())
}

fn start_push_query(
    engine: &Engine,
    rights: &Rights,
    query: &Query,
    request: &Request,
    ends_at_latest: bool,
) -> Result<Answer, ApiError> {
    static NUMBER: AtomicU64 = AtomicU64::new(1);
    let invalid = |error| ApiError::statement(&error, &request.text);
    let planned = plan_transient(&engine.catalogue.lock(), query).map_err(invalid)?;
    let warnings = Vec::from_iter(division_warning(&engine.catalogue.lock(), query));
    let times = if ends_at_latest { TimeRange::of(query).map_err(invalid)? } else { TimeRange::default() };
    let (caller, needs) = (rights.caller(), Needs::of(&planned.plan, &engine.catalogue.lock()));
    rights.require_needs(&needs)?;
    let id = format!("transient_{}_{}", planned.from.name, NUMBER.fetch_add(1, Ordering::Relaxed));
    let columns = planned.value.iter().map(|column| (column.clone(), false)).collect();
    let limit = planned.limit;
    let properties = engine.config().with_defaults(&request.properties);
    let push = Push {
        id: id.clone(),
        service: engine.config().service_id.clone(),
        seek_time: times.seek_time(&planned.from),
        planned,
        rights: rights.clone(),
        needs,
        admin: engine.clients.admin(caller)?,
        login: engine.clients.login(caller),
        from_latest: properties.from_latest && !ends_at_latest,
        ends_at_latest,
        bytes_max: engine.budget.state_bytes(),
        place: engine.push_memory.admit()?,
        schemas: engine.clients.schemas(caller)?,
        models: Arc::clone(&engine.models),
        upstream: Arc::clone(&engine.upstream),
    };
    let (sender, rows) = mpsc::channel(ROWS_MAX);
    let work = tokio::spawn(push.run(sender));
    let mut pushes = engine.pushes.lock();
    pushes.retain(|_, (_, push)| !push.is_finished());
    pushes.insert(id.clone(), (caller.principal.clone(), work.abort_handle()));
    drop(pushes);
    Ok(Answer { id, columns, rows: Rows::Pushed(rows), limit, partitions: None, warnings })
}

/// A row as a JSON array.
pub(super) fn row_text(values: &[Value], columns: &[(Column, bool)]) -> String {
    let cells = values.iter().zip(columns).map(|(value, (column, _))| json_text(value, &column.sql_type));
    format!("[{}]", cells.collect::<Vec<_>>().join(","))
}

fn respond(answer: Answer, format: ResponseFormat, request: &Request, backlog: ChunkBacklog) -> Response {
    let with_warnings = |mut head: serde_json::Value| {
        if !answer.warnings.is_empty() {
            head["warnings"] = answer.warnings.iter().map(|message| json!({ "message": message })).collect();
        }
        head
    };
    let head = match format {
        ResponseFormat::Array => {
            let text = |(column, is_key): &(Column, bool)| {
                let key = if *is_key { " KEY" } else { "" };
                format!("`{}` {}{key}", column.name, column.sql_type.with_precisions())
            };
            let schema = answer.columns.iter().map(text).collect::<Vec<_>>().join(", ");
            format!(
                "[{}",
                json!({ "header": with_warnings(json!({ "queryId": answer.id, "schema": schema })) })
            )
        }
        ResponseFormat::Lines | ResponseFormat::List => {
            let names: Vec<&str> = answer.columns.iter().map(|(column, _)| column.name.as_str()).collect();
            let types: Vec<String> = answer
                .columns
                .iter()
                .map(|(column, _)| column.sql_type.with_precisions().to_string())
                .collect();
            let mut head =
                with_warnings(json!({ "queryId": answer.id, "columnNames": names, "columnTypes": types }));
            if let Some(partitions) = &answer.partitions {
                head[forward::PARTITIONS] = json!(partitions);
            }
            if format == ResponseFormat::List { format!("[{head}") } else { format!("{head}\n") }
        }
    };
    let is_set = |name: &str| {
        format == ResponseFormat::Lines && request.properties.get(name).is_some_and(|value| value == "true")
    };
    let start = ResponseWriter {
        answer,
        format,
        has_inline_warnings: is_set(INLINE_WARNINGS),
        shares_chunks: is_set(SHARED_CHUNKS),
        head: Some(head),
        memory: None,
        barrier: None,
        backlog,
        count: 0,
        is_done: false,
    };
    let body = stream::unfold(start, |mut writer| async move { Some((writer.next_part().await?, writer)) });
    let media_type = match format {
        ResponseFormat::Array => "application/vnd.ksql.v1+json",
        ResponseFormat::Lines => "application/vnd.ksqlapi.delimited.v1",
        ResponseFormat::List => "application/json",
    };
    ([(header::CONTENT_TYPE, media_type)], paced_body(body)).into_response()
}

/// A response that is being written.
struct ResponseWriter {
    answer: Answer,
    format: ResponseFormat,
    has_inline_warnings: bool,
    shares_chunks: bool,
    head: Option<String>,
    /// The memory of the last row, until its chunk takes it.
    memory: Option<Arc<MemoryCharge>>,
    /// Holds the query back until the connection asks for the next chunk.
    barrier: Option<oneshot::Sender<()>>,
    backlog: ChunkBacklog,
    count: u64,
    is_done: bool,
}

impl ResponseWriter {
    async fn next_part(&mut self) -> Option<Bytes> {
        match self.backlog.next().await {
            Ok(Some(chunk)) => return Some(chunk),
            Ok(None) => self.barrier = None,
            Err(error) => {
                return Some(
                    self.failure(&format!("cannot read a temporary file; check the node's disk: {error}"))
                        .into(),
                );
            }
        }

        let chunk = self.next_chunk().await?;
        if let Some(record) = self.memory.clone().filter(|record| record.is_large()) {
            let mut rest = String::new();
            let mut lengths = VecDeque::new();
            while self.barrier.is_none()
                && let Some(chunk) = self.next_chunk().await
            {
                rest.push_str(&chunk);
                lengths.push_back(chunk.len());
            }
            self.backlog.store(rest, lengths, record);
        }
        Some(holding(chunk, self.memory.take()))
    }

    /// Never waits for a second row.
    async fn next_chunk(&mut self) -> Option<String> {
        let is_shared = self.shares_chunks && self.head.is_none();
        let mut chunk = self.next().await?;
        while is_shared && chunk.len() < CHUNK_BYTES {
            let Some(line) = self.next().now_or_never().flatten() else { break };
            chunk.push_str(&line);
        }
        Some(chunk)
    }

    async fn next(&mut self) -> Option<String> {
        if let Some(head) = self.head.take() {
            return Some(head);
        }
        if self.is_done {
            return None;
        }
        if self.answer.limit.is_some_and(|limit| self.count >= limit) {
            // This ends the query, and frees the rows beyond the limit.
            self.answer.rows = Rows::Pulled(Box::new(std::iter::empty()));
            return Some(self.end(Some("Limit Reached")));
        }
        let row = match &mut self.answer.rows {
            Rows::Pulled(rows) => rows.next().map(|columns| Ok((columns, false))),
            Rows::Pushed(rows) => match rows.recv().await {
                Some(PushItem::Row(row, memory)) => {
                    self.memory = memory;
                    Some(Ok((row_text(&row.values, &self.answer.columns), row.is_tombstone)))
                }
                Some(PushItem::Warning(message)) => return Some(self.warning(&message)),
                Some(PushItem::Barrier(barrier)) => {
                    self.barrier = Some(barrier);
                    return Some(String::new());
                }
                Some(PushItem::Failure(message)) => Some(Err(message)),
                None => None,
            },
        };
        match row {
            Some(Ok((columns, is_tombstone))) => {
                self.count += 1;
                Some(self.row(&columns, is_tombstone))
            }
            Some(Err(message)) => Some(self.failure(&message)),
            None => {
                let is_push = matches!(self.answer.rows, Rows::Pushed(_));
                Some(self.end(is_push.then_some("Query Completed")))
            }
        }
    }

    fn row(&self, columns: &str, is_tombstone: bool) -> String {
        match self.format {
            ResponseFormat::Lines | ResponseFormat::List if is_tombstone => String::new(),
            ResponseFormat::Lines => format!("{columns}\n"),
            ResponseFormat::List => format!(",\n{columns}"),
            ResponseFormat::Array if is_tombstone => {
                format!(",\n{{\"row\":{{\"columns\":{columns},\"tombstone\":true}}}}")
            }
            ResponseFormat::Array => format!(",\n{{\"row\":{{\"columns\":{columns}}}}}"),
        }
    }

    fn warning(&self, message: &str) -> String {
        match self.has_inline_warnings {
            true => format!("{}\n", json!({ "warnings": [{ "message": message }] })),
            false => String::new(),
        }
    }

    fn failure(&mut self, message: &str) -> String {
        self.is_done = true;
        let error = ApiError::failed(message).to_json();
        match self.format {
            ResponseFormat::Lines => format!("{error}\n"),
            ResponseFormat::List => format!(",\n{error}]"),
            ResponseFormat::Array => format!(",\n{}]", json!({ "errorMessage": error })),
        }
    }

    fn end(&mut self, message: Option<&str>) -> String {
        self.is_done = true;
        match (self.format, message) {
            (ResponseFormat::Lines, _) => String::new(),
            (ResponseFormat::List, _) => "]".to_owned(),
            (ResponseFormat::Array, Some(message)) => format!(",\n{}]", json!({ "finalMessage": message })),
            (ResponseFormat::Array, None) => "]".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use ottla_client::consumer::ReaderKind;
    use ottla_service::memory::NodeMemory;

    use super::*;

    #[test]
    fn rows_share_a_chunk_only_on_request() {
        let chunks = |property: &str| {
            let rows = Rows::Pulled(Box::new(std::iter::repeat_n("[]".to_owned(), 3)));
            let answer = Answer {
                id: String::new(),
                columns: Vec::new(),
                rows,
                limit: None,
                partitions: None,
                warnings: Vec::new(),
            };
            let request = Request {
                properties: [(property.to_owned(), "true".to_owned())].into(),
                ..Request::default()
            };
            let memory = NodeMemory::new(Some(128 << 20));
            let backlog = ChunkBacklog::new(
                memory.pressure().spill,
                &memory.reads().account("sql", ReaderKind::Client),
            );
            let body =
                respond(answer, ResponseFormat::Lines, &request, backlog).into_body().into_data_stream();
            let chunks: Vec<_> = body.collect().now_or_never().unwrap();
            chunks.iter().flatten().filter(|chunk| chunk.starts_with(b"[")).count()
        };
        assert_eq!(["other", SHARED_CHUNKS].map(chunks), [3, 1]);
    }
}
