//! Pull queries over the stores of a table, on all servers, or over the records of a topic.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_service::{AclOperation, QuotaKind};
use ottla_sql::parser::ast::{Query, SourceKind};
use ottla_sql::plan::{Plan, Pull, Search, at_time, division_warning, plan_pull};
use ottla_sql::predictions::load_all;
use ottla_sql::topics::{list_offsets, partitions_of};
use ottla_sql::types::{base64, from_base64};
use tokio::time::Instant;

use super::engine::Engine;
use super::error::ApiError;
use super::forward::{self, Answered, Forwarded};
use super::queries::{Answer, Rows, row_text};
use super::statements::Request;
use super::{embeddings, history};
use crate::rights::{Needs, Rights};
use crate::tasks::{PullError, Pulled, RunError, Stores, Summary, TopicPull, pull};

/// How long a pull query waits for partitions that no process has, for example until they are restored after a crash.
const PARTITION_TIMEOUT: Duration = Duration::from_secs(15);
const PARTITION_RETRY: Duration = Duration::from_millis(100);

/// How long a summary waits for the stores of a `SOURCE TABLE` to get its records, before it reads the topic itself.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The stores of a table, and the query that fills them.
struct Materialized {
    query_id: String,
    plan: Arc<Plan>,
    stores: Stores,
    partitions: usize,
    group: String,
}

/// Runs a pull query. Waits for partitions that move from one process to another.
pub(super) async fn run(
    engine: &Engine,
    rights: &Rights,
    query: &Query,
    request: &Request,
) -> Result<Answer, ApiError> {
    let is_forwarded = request.properties.contains_key(forward::SKIP_FORWARDING);
    let now = request
        .properties
        .get(forward::NOW)
        .and_then(|time| time.parse().ok())
        .unwrap_or_else(ottla_io::now_ms);
    let mut query = at_time(query, now);
    let vectors = embeddings::resolve(engine, rights, &mut query, request)
        .await
        .map_err(|error| error.about(&request.text))?;
    let deadline = Instant::now() + PARTITION_TIMEOUT;
    loop {
        let planned = {
            // No broker sees a request for stores. Table and rights may have changed while an earlier attempt waited.
            let catalogue = engine.catalogue.lock();
            rights.require_source(&catalogue, &query.from.name, AclOperation::Read)?;
            Arc::new(
                plan_pull(&catalogue, &query).map_err(|error| ApiError::statement(&error, &request.text))?,
            )
        };
        let table = materialized(engine, &planned)?;
        let models = planned.predictors.iter().map(|predictor| predictor.name.clone()).collect();
        rights.require_needs(&Needs { models, ..Needs::default() })?;
        // The columns of a table are computed from its store when they are read.
        for predictors in table.iter().map(|table| &table.plan.predictors).chain([&planned.predictors]) {
            load_all(predictors).await.map_err(|why| ApiError::new(40001, why).about(&request.text))?;
        }
        let division = division_warning(&engine.catalogue.lock(), &query);
        let warnings = [planned.bound_warning(), skipped_warning(engine, rights, &planned), division];
        let hold =
            table.as_ref().and_then(|table| engine.holds.obstacle(&table.query_id, ottla_io::now_ms()));
        let answer = match table {
            Some(table) if is_forwarded => answer_other_server(engine, planned, table).await,
            None if is_forwarded => Err(PullError::NotMaterialized.into()),
            Some(table) if !is_behind(engine, &planned, &table.group).await? => {
                let forwarded = Forwarded {
                    statement: &request.text,
                    now,
                    vectors: &vectors,
                    is_summary: planned.is_summary,
                };
                read_stores(engine, rights, planned, table, &forwarded).await
            }
            _ => read_topic(engine, rights, planned).await,
        };
        let is_moving = answer.as_ref().is_err_and(|error| error.code == forward::MISDIRECTED);
        if !is_moving || is_forwarded || Instant::now() >= deadline {
            let mut answer = answer.map_err(|error| {
                let message = hold.filter(|_| is_moving).unwrap_or(error.message);
                ApiError { message, ..error }.about(&request.text)
            })?;
            for warning in warnings.into_iter().flatten() {
                // Other servers may have said the same.
                if !answer.warnings.contains(&warning) {
                    answer.warnings.push(warning);
                }
            }
            return Ok(answer);
        }
        drop(answer);
        tokio::time::sleep(PARTITION_RETRY).await;
    }
}

/// A warning if the query that fills the source has had errors in rows. Its grace period leaves out late rows on purpose.
fn skipped_warning(engine: &Engine, rights: &Rights, query: &Pull) -> Option<String> {
    let running = engine.running.lock();
    let (id, _) = running.iter().filter(|(_, running)| running.sink.name == query.source.name).find(
        |(_, running)| {
            let health = running.status.health();
            health.problems > health.late
        },
    )?;
    let is_seen = engine.catalogue.lock().queries.get(id).is_some_and(|maker| rights.sees_query(maker));
    is_seen.then(|| {
        format!(
            "{id}, which writes to {}, has skipped records or values; SHOW QUERIES shows the cause",
            query.source.name
        )
    })
}

/// The stores that have the rows of the query, if there are any. They have only current rows.
fn materialized(engine: &Engine, query: &Pull) -> Result<Option<Materialized>, ApiError> {
    if query.source.kind == SourceKind::Stream || query.as_of().is_some() {
        return Ok(None);
    }
    let running = engine.running.lock();
    let maker = running
        .iter()
        .find(|(_, running)| running.sink == query.source && running.plan.materialized.is_some());
    let Some((id, maker)) = maker else { return Ok(None) };
    if !maker.owner.meets(&maker.needs) {
        let message = format!(
            "the query that fills {} has stopped, since its owner has lost a permission; SHOW QUERIES shows the missing permission to the owner",
            query.source.name
        );
        return Err(ApiError::new(50300, message));
    }
    let (plan, stores) = (Arc::clone(&maker.plan), maker.stores.clone());
    Ok(Some(Materialized {
        query_id: id.clone(),
        plan,
        stores,
        partitions: maker.stores.count(),
        group: maker.group.clone(),
    }))
}

/// Whether a summary would lack records of a `SOURCE TABLE` that its stores do not get soon, as after its `CREATE`.
async fn is_behind(engine: &Engine, query: &Pull, group: &str) -> Result<bool, RunError> {
    if !query.is_summary || !query.source.is_source {
        return Ok(false);
    }
    let (admin, group, deadline) = (engine.admin(), group.into(), Instant::now() + CATCH_UP_TIMEOUT);
    let partitions = partitions_of(admin, &query.source.topic).await?;
    let starts = list_offsets(admin, &partitions, OffsetSpec::Earliest).await?;
    let mut ends = list_offsets(admin, &partitions, OffsetSpec::Latest).await?;
    ends.retain(|partition, end| starts.get(partition) != Some(end));
    loop {
        let committed = admin.list_group_offsets(&group, Some(&partitions), false).await?;
        ends.retain(|partition, end| !matches!(committed.get(partition), Some(Ok(Some(found))) if found.offset >= *end));
        if ends.is_empty() || Instant::now() >= deadline {
            return Ok(!ends.is_empty());
        }
        tokio::time::sleep(PARTITION_RETRY).await;
    }
}

fn answer(query: &Pull, rows: impl Iterator<Item = String> + Send + 'static) -> Answer {
    let (columns, rows) = (query.header.clone(), Rows::Pulled(Box::new(rows)));
    Answer { id: String::new(), columns, rows, limit: None, partitions: None, warnings: Vec::new() }
}

/// A large table takes time to read, and must not block other requests.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, PullError> + Send + 'static,
) -> Result<T, ApiError> {
    let result = tokio::task::spawn_blocking(work).await;
    Ok(result.map_err(|error| ApiError::failed(format!("the query failed: {error}")))??)
}

async fn read_topic(engine: &Engine, rights: &Rights, query: Arc<Pull>) -> Result<Answer, ApiError> {
    let (clients, caller) = (&engine.clients, rights.caller());
    let is_within_history = match query.as_of() {
        Some(time) => {
            history::kept_since(engine.admin(), &query.source).await.is_some_and(|since| since <= time)
        }
        None => false,
    };
    let pull = TopicPull {
        is_within_history,
        query: Arc::clone(&query),
        rights: rights.clone(),
        admin: clients.admin(caller)?,
        login: clients.login(caller),
        schemas: clients.schemas(caller)?,
        budget: Arc::clone(&engine.budget),
    };
    let (summary, mut warnings) = Box::pin(pull.run()).await?;
    let (rows, header) = (in_background(move || summary.finish()).await?, query.header.clone());
    let mut rows = rows.peekable();
    warnings.extend(query.search.as_ref().and_then(Search::warning));
    refuse_other_size(rows.peek().is_none(), &warnings)?;
    Ok(Answer { warnings, ..answer(&query, rows.map(move |values| row_text(&values, &header))) })
}

/// Reads the partitions in this process.
async fn read_own_stores(
    engine: &Engine,
    query: &Arc<Pull>,
    table: Materialized,
) -> Result<(Pulled, Option<Summary>), ApiError> {
    let query = Arc::clone(query);
    let mut summary = query.is_summary.then(|| Summary::new(Arc::clone(&query), &engine.budget));
    in_background(move || {
        Ok((pull(&table.plan, &table.stores, &query, table.partitions, summary.as_mut())?, summary))
    })
    .await
}

/// The rows in this process, or the parts of their summary. Each part is a row with one text in Base64.
async fn answer_other_server(
    engine: &Engine,
    query: Arc<Pull>,
    table: Materialized,
) -> Result<Answer, ApiError> {
    let (Pulled { rows, partitions, warnings, .. }, summary) = read_own_stores(engine, &query, table).await?;
    if partitions.is_empty() {
        let message = "this server hosts none of the partitions that may contain the rows";
        return Err(ApiError::new(forward::MISDIRECTED, message));
    }
    let header = query.header.clone();
    let rows = rows.into_iter().map(move |values| row_text(&values, &header));
    let parts =
        summary.into_iter().flat_map(Summary::into_parts).map(|part| format!("[\"{}\"]", base64(&part)));
    Ok(Answer { partitions: Some(partitions), warnings, ..answer(&query, rows.chain(parts)) })
}

async fn read_stores(
    engine: &Engine,
    rights: &Rights,
    query: Arc<Pull>,
    table: Materialized,
    forwarded: &Forwarded<'_>,
) -> Result<Answer, ApiError> {
    let group = table.group.clone();
    let (Pulled { rows, partitions, missing, mut warnings }, summary) =
        read_own_stores(engine, &query, table).await?;
    let Answered { rows: others, warnings: other_warnings } = match missing.is_empty() {
        true => Answered::default(),
        false => {
            forward::request_rows(engine, rights.caller(), &group, forwarded, (partitions, missing)).await?
        }
    };
    let mut rows: Vec<String> = match summary {
        Some(summary) => {
            let query = Arc::clone(&query);
            in_background(move || merged(summary, others, &query)).await?
        }
        None => rows.iter().map(|values| row_text(values, &query.header)).chain(others).collect(),
    };
    warnings.extend(other_warnings);
    warnings.sort();
    warnings.dedup();
    refuse_other_size(rows.is_empty(), &warnings)?;
    rows.truncate(query.limit.map_or(usize::MAX, |limit| limit as usize));
    let throttle =
        engine.cluster().charge(rights.caller(), QuotaKind::Fetch, rows.iter().map(String::len).sum());
    if !throttle.is_zero() {
        tokio::time::sleep(throttle).await;
    }
    Ok(Answer { warnings, ..answer(&query, rows.into_iter()) })
}

/// A search that finds nothing, since the vectors of the rows have another size, is a mistake.
fn refuse_other_size(is_empty: bool, warnings: &[String]) -> Result<(), ApiError> {
    let warning = warnings.iter().find(|warning| is_empty && warning.starts_with(Search::OTHER_SIZE));
    warning.map_or(Ok(()), |warning| Err(ApiError::new(40001, warning.clone())))
}

/// The rows of the result, with the parts of other servers.
fn merged(mut summary: Summary, parts: Vec<String>, query: &Pull) -> Result<Vec<String>, PullError> {
    for line in parts {
        let part = line.strip_prefix("[\"").and_then(|text| from_base64(text.strip_suffix("\"]")?));
        summary.merge(&part.ok_or(PullError::OtherPlan)?)?;
    }
    Ok(summary.finish()?.map(|values| row_text(&values, &query.header)).collect())
}
