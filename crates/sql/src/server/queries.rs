//! `/query` and `/query-stream`: run queries, and send each row as soon as it is available.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream;
use ottla_service::{AclOperation, QuotaKind};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::engine::Engine;
use super::error::ApiError;
use super::forward;
use super::statements::Request;
use crate::formats::{Column, json_text};
use crate::parser::ast::{Emit, Query, SourceKind, Statement};
use crate::parser::{StatementError, parse_all};
use crate::plan::{plan_pull, plan_transient};
use crate::rights::{Needs, Rights};
use crate::tasks::{PullError, Pulled, Push, PushRow, pull};
use crate::types::Value;

/// The maximum number of rows that wait to be sent. The query pauses when there are more.
const ROWS_MAX: usize = 1000;

/// How long a pull query waits for partitions that no process has, for example until they are restored after a crash.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(15);
const PARTITION_RETRY: Duration = Duration::from_millis(100);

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
struct Answer {
    id: String,
    /// Each column, and whether it is a key column.
    columns: Vec<(Column, bool)>,
    rows: Rows,
    limit: Option<u64>,
    /// The partitions of the rows, if another server forwarded the query.
    partitions: Option<BTreeSet<i32>>,
}

/// The rows of a pull query or a push query.
enum Rows {
    /// Each row is the text of a JSON array.
    Pulled(std::vec::IntoIter<String>),
    Pushed(mpsc::Receiver<Result<PushRow, String>>),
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
        return Err(ApiError::bad_request("the request must have exactly one statement"));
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
            "this path runs only SELECT and PRINT; send other statements to /ksql",
        )
        .about(&parsed.text));
    };
    let reads_stream = {
        let catalogue = engine.catalogue.lock();
        catalogue.sources.get(&query.from.name.text).is_some_and(|source| source.kind == SourceKind::Stream)
    };
    let answer = match query.emit {
        // Ends with the last record that the stream has now.
        Emit::Nothing if reads_stream => start_push_query(engine, rights, query, request, true)?,
        Emit::Nothing => run_pull_query(engine, rights, query, request).await?,
        _ => start_push_query(engine, rights, query, request, false)?,
    };
    Ok(respond(answer, format))
}

/// Runs a pull query on the stores of a persistent query. Waits for partitions that move from one process to another.
async fn run_pull_query(
    engine: &Engine,
    rights: &Rights,
    query: &Query,
    request: &Request,
) -> Result<Answer, ApiError> {
    let deadline = Instant::now() + PARTITION_TIMEOUT;
    loop {
        let answer = try_pull_query(engine, rights, query, request).await;
        let is_moving = answer.as_ref().is_err_and(|error| error.code == forward::MISDIRECTED);
        if !is_moving
            || request.properties.contains_key(forward::SKIP_FORWARDING)
            || Instant::now() >= deadline
        {
            return answer;
        }
        tokio::time::sleep(PARTITION_RETRY).await;
    }
}

async fn try_pull_query(
    engine: &Engine,
    rights: &Rights,
    query: &Query,
    request: &Request,
) -> Result<Answer, ApiError> {
    let invalid = |error| ApiError::statement(&error, &request.text);
    let planned = {
        // No broker sees this request. Table and rights may have changed while an earlier attempt waited.
        let catalogue = engine.catalogue.lock();
        rights.require_source(&catalogue, &query.from.name, AclOperation::Read)?;
        plan_pull(&catalogue, query).map_err(invalid)?
    };
    let not_materialized =
        || ApiError::new(40001, PullError::NotMaterialized.to_string()).about(&request.text);
    let (plan, stores, partitions, group) = {
        let running = engine.running.lock();
        let maker =
            running.values().find(|running| running.sink == planned.source).ok_or_else(not_materialized)?;
        if !maker.owner.meets(&maker.needs) {
            let message = format!(
                "the query that fills {} has stopped, since its owner has lost a right; SHOW QUERIES tells the owner which",
                planned.source.name
            );
            return Err(ApiError::new(50300, message).about(&request.text));
        }
        (Arc::clone(&maker.plan), maker.stores.clone(), maker.partitions, maker.group.clone())
    };
    let planned = Arc::new(planned);
    let asked = Arc::clone(&planned);
    // A large table takes time to read, and must not block other requests.
    let found = tokio::task::spawn_blocking(move || pull(&plan, &stores, &asked, partitions)).await;
    let found = found.map_err(|error| ApiError::failed(format!("the query failed: {error}")))?;
    let Pulled { rows, partitions, missing } = found.map_err(|error| match error {
        PullError::NotMaterialized => not_materialized(),
        PullError::TooMany => ApiError::new(40001, error.to_string()),
        PullError::Store(_) => ApiError::failed(error.to_string()),
    })?;
    let mut rows: Vec<String> = rows.iter().map(|values| row_text(values, &planned.header)).collect();
    let is_forwarded = request.properties.contains_key(forward::SKIP_FORWARDING);
    if is_forwarded && partitions.is_empty() {
        let message = "this process has none of the partitions that may have the rows";
        return Err(ApiError::new(forward::MISDIRECTED, message));
    }
    if !missing.is_empty() && !is_forwarded {
        rows.extend(forward::request_rows(engine, rights.caller(), &group, &request.text, missing).await?);
    }
    rows.truncate(planned.limit.map_or(usize::MAX, |limit| limit as usize));
    if !is_forwarded {
        let bytes = rows.iter().map(String::len).sum();
        let throttle = engine.cluster().charge(rights.caller(), QuotaKind::Fetch, bytes);
        if !throttle.is_zero() {
            tokio::time::sleep(throttle).await;
        }
    }
    Ok(Answer {
        id: String::new(),
        columns: planned.header.clone(),
        rows: Rows::Pulled(rows.into_iter()),
        limit: None,
        partitions: is_forwarded.then_some(partitions),
    })
}

fn start_push_query(
    engine: &Engine,
    rights: &Rights,
    query: &Query,
    request: &Request,
    ends_at_latest: bool,
) -> Result<Answer, ApiError> {
    static NUMBER: AtomicU64 = AtomicU64::new(1);
    if ends_at_latest && !(query.group_by.is_empty() && query.joins.is_empty()) {
        let error = StatementError::new(query.at, "GROUP BY and JOIN over a stream need EMIT CHANGES");
        return Err(ApiError::statement(&error, &request.text));
    }
    let planned = plan_transient(&engine.catalogue.lock(), query);
    let planned = planned.map_err(|error| ApiError::statement(&error, &request.text))?;
    let (caller, needs) = (rights.caller(), Needs::of(&planned.plan, &engine.catalogue.lock()));
    rights.require_needs(&needs)?;
    let id = format!("transient_{}_{}", planned.from.name, NUMBER.fetch_add(1, Ordering::Relaxed));
    let columns = planned.value.iter().map(|column| (column.clone(), false)).collect();
    let limit = planned.limit;
    let properties = engine.config().with_defaults(&request.properties);
    let push = Push {
        id: id.clone(),
        service: engine.config().service_id.clone(),
        planned,
        rights: rights.clone(),
        needs,
        admin: engine.clients.admin(caller)?,
        login: engine.clients.login(caller),
        from_latest: properties.from_latest && !ends_at_latest,
        ends_at_latest,
        bytes_max: engine.budget.state_bytes(),
        schemas: engine.clients.schemas(caller)?,
        models: Arc::clone(&engine.models),
    };
    let (sender, rows) = mpsc::channel(ROWS_MAX);
    let work = tokio::spawn(push.run(sender));
    let mut pushes = engine.pushes.lock();
    pushes.retain(|_, (_, push)| !push.is_finished());
    pushes.insert(id.clone(), (caller.principal.clone(), work.abort_handle()));
    drop(pushes);
    Ok(Answer { id, columns, rows: Rows::Pushed(rows), limit, partitions: None })
}

/// A row as a JSON array.
fn row_text(values: &[Value], columns: &[(Column, bool)]) -> String {
    let cells = values.iter().zip(columns).map(|(value, (column, _))| json_text(value, &column.sql_type));
    format!("[{}]", cells.collect::<Vec<_>>().join(","))
}

fn respond(answer: Answer, format: ResponseFormat) -> Response {
    let head = match format {
        ResponseFormat::Array => {
            let text = |(column, is_key): &(Column, bool)| {
                let key = if *is_key { " KEY" } else { "" };
                format!("`{}` {}{key}", column.name, column.sql_type)
            };
            let schema = answer.columns.iter().map(text).collect::<Vec<_>>().join(", ");
            format!("[{}", json!({ "header": { "queryId": answer.id, "schema": schema } }))
        }
        ResponseFormat::Lines | ResponseFormat::List => {
            let names: Vec<&str> = answer.columns.iter().map(|(column, _)| column.name.as_str()).collect();
            let types: Vec<String> =
                answer.columns.iter().map(|(column, _)| column.sql_type.to_string()).collect();
            let mut head = json!({ "queryId": answer.id, "columnNames": names, "columnTypes": types });
            if let Some(partitions) = &answer.partitions {
                head[forward::PARTITIONS] = json!(partitions);
            }
            if format == ResponseFormat::List { format!("[{head}") } else { format!("{head}\n") }
        }
    };
    let start = ResponseWriter { answer, format, head: Some(head), count: 0, is_done: false };
    let body = stream::unfold(start, |mut writer| async move {
        let chunk = writer.next().await?;
        Some((Ok::<_, std::convert::Infallible>(Bytes::from(chunk)), writer))
    });
    let media_type = match format {
        ResponseFormat::Array => "application/vnd.ksql.v1+json",
        ResponseFormat::Lines => "application/vnd.ksqlapi.delimited.v1",
        ResponseFormat::List => "application/json",
    };
    ([(header::CONTENT_TYPE, media_type)], Body::from_stream(body)).into_response()
}

/// A response that is being written.
struct ResponseWriter {
    answer: Answer,
    format: ResponseFormat,
    head: Option<String>,
    count: u64,
    is_done: bool,
}

impl ResponseWriter {
    async fn next(&mut self) -> Option<String> {
        if let Some(head) = self.head.take() {
            return Some(head);
        }
        if self.is_done {
            return None;
        }
        if self.answer.limit.is_some_and(|limit| self.count >= limit) {
            return Some(self.end(Some("Limit Reached")));
        }
        let row = match &mut self.answer.rows {
            Rows::Pulled(rows) => rows.next().map(|columns| Ok((columns, false))),
            Rows::Pushed(rows) => {
                let row = rows.recv().await;
                row.map(|row| row.map(|row| (row_text(&row.values, &self.answer.columns), row.is_tombstone)))
            }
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
