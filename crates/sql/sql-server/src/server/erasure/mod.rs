//! The part of `ottla forget` that erases what queries have derived from the searched topics.
//!
//! The server that gets the request does these steps, also if the tool ends meanwhile:
//!
//! 1. [`lineage`] finds the queries that the topics reach.
//! 2. It [holds](holds) them: each server stops them, deletes their local state, and leaves their groups.
//! 3. [`scan`] searches their topics. A row that sums up other people, too, is written again without the searched value.
//! 4. An order erases the found records, and the server waits for the live replicas.
//! 5. It rebuilds the materialized [`views`], if necessary by [`inheritance`].
//! 6. It ends the hold, and the queries read their changelogs again.
//!
//! The searched value stays in the memory of that server.

mod calls;
mod holds;
mod inheritance;
mod lineage;
mod missed;
mod scan;
mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_forget::{Offsets, Order, Run};
use ottla_forget_client::{ForgetError, Search, State, Survey, derived_order_id, store_order};
use ottla_io::now_ms;
use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_sql::plan::Catalogue;
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

pub(super) use self::holds::{Erasure, Holds};
use self::holds::{HOLD, Report};
use self::inheritance::Subject;
pub(super) use self::inheritance::respond as respond_for_view;
use self::lineage::Lineage;
use self::scan::{Findings, SourceOffsets};
use super::engine::{Engine, shown_address};
use super::error::{ApiError, FORBIDDEN};
use crate::rights::Rights;
use crate::tasks::process_of;

/// How long the other servers may take to stop the queries, and to start them again.
const SERVERS_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the queries stand still for a replica, or for another erasure.
const REPLICAS_TIMEOUT: Duration = Duration::from_secs(600);

/// How long the brokers may take to hear of a new order.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);

const POLL: Duration = Duration::from_millis(200);

/// Stands in a receipt for a name or a text that the caller may not see.
const HIDDEN: &str = "(hidden from you)";

impl From<ForgetError> for ApiError {
    fn from(error: ForgetError) -> Self {
        Self::failed(error.0)
    }
}

/// The body of `/erasures` and `/erasures/preview`.
struct Request {
    search: Search,
    /// The topics that the user has named.
    topics: BTreeSet<String>,
    /// The records that the tool has found in them.
    found: SourceOffsets,
    /// Whether it repeats an erasure after a restore. The person is unknown then, so no state can be searched. A named view is
    /// rebuilt even if its sources are not named.
    is_restore: bool,
}

impl Request {
    fn read(body: &Value) -> Result<Self, ApiError> {
        let wrong = || ApiError::bad_request("the request body is not a valid ottla forget request");
        let found_in = |found: &Value| {
            let run = |run: &Value| {
                let (first, last) = (Offset(run[0].as_i64()?), Offset(run[1].as_i64()?));
                Some(Run { leader_epoch: LeaderEpoch::NONE, first, last })
            };
            let offsets: Offsets = items(&found["offsets"]).filter_map(run).collect();
            Some(((found["topic"].as_str()?.to_owned(), found["partition"].as_i64()?), offsets))
        };
        Ok(Self {
            search: Search::from_json(&body["search"]).ok_or_else(wrong)?,
            topics: texts(&body["topics"]).into_iter().collect(),
            found: items(&body["found"]).map(found_in).collect::<Option<_>>().ok_or_else(wrong)?,
            is_restore: body["isRestore"] == true,
        })
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> Vec<String> {
    items(list).filter_map(Value::as_str).map(str::to_owned).collect()
}

/// `/erasures/topics`: which of the named topics the tool must leave to this server, and the results and views that they reach.
pub(super) async fn topics(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    engine.refresh().await;
    let lineage = Lineage::of(engine, rights, &Request::read(body)?);
    let results: Vec<&str> = lineage.queries.iter().map(|query| query.sink.topic.as_str()).collect();
    let views: Vec<&str> = lineage.views.iter().map(|view| view.name()).collect();
    Ok(json!({ "claimed": lineage.claimed, "results": results, "views": views }))
}

/// `/erasures/preview`: what an erasure would find now.
pub(super) async fn preview(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let request = Request::read(body)?;
    let lineage = Lineage::of(engine, rights, &request);
    let findings = Findings::of(engine, &lineage, &request).await?;
    let is_shown = |topic: &str| !request.topics.contains(topic) || lineage.claimed.contains(topic);
    // No search finds these: records below a start offset, and local state after an erasure that has failed.
    let has_remains = findings.topics.iter().any(|found| !found.offsets.is_empty())
        || engine.holds.has_unfinished()
        || lineage.queries.iter().any(|query| engine.holds.has_failed_for(&query.id, now_ms()));
    let views = Box::pin(views::Plan::of(engine, &lineage, Subject::new(&request, rights))).await;
    // Found records lead to a rebuild anyway.
    let has_outdated_views = request.found.values().all(Offsets::is_empty)
        && missed::may_have_missed_order(engine, &lineage, &views, &request.topics).await;
    let topics = findings.topics.iter().filter(|found| found.records() > 0 && is_shown(&found.topic.name));
    let topics = topics.map(|found| json!({ "topic": &*found.topic.name, "records": found.records(), "keptRows": found.copies.len() }));
    let notes: Vec<&String> =
        lineage.notes.iter().chain(&findings.notes).chain(&views.obstacles).chain(&views.notes).collect();
    Ok(json!({
        "topics": topics.collect::<Vec<_>>(), "queries": lineage.ids(), "notes": notes,
        "hasRemains": has_remains || has_outdated_views || views.has_heirs(),
        "hasExpiredSources": views.has_heirs(), "hasOutdatedViews": has_outdated_views,
    }))
}

/// `/erasures`: erases what was derived from the records of an order. Answers when the queries run again.
pub(super) async fn erase(engine: &Arc<Engine>, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let request = Request::read(body)?;
    let id = body["order"].as_str().and_then(|id| id.parse::<Uuid>().ok()).filter(|id| !id.is_zero());
    let id =
        id.ok_or_else(|| ApiError::bad_request("the request body does not contain an erasure order ID"))?;
    engine.refresh().await;
    if !request.topics.iter().any(|topic| rights.may_erase(topic)) {
        return Err(ApiError::new(
            FORBIDDEN,
            "an erasure requires READ and DELETE permissions on its topics",
        ));
    }
    if engine.holds.erasure(id).is_some() {
        return Err(ApiError::bad_request(format!("the erasure for order {id} has already been run")));
    }
    let deadline = Instant::now() + ORDER_TIMEOUT;
    while Survey::take(engine.admin(), Some(id)).await?.overviews().is_empty() {
        if Instant::now() >= deadline {
            return Err(ApiError::bad_request(format!("there is no order {id}")));
        }
        sleep(POLL).await;
    }
    let engine = Arc::clone(engine);
    let mut lineage = Lineage::of(&engine, rights, &request);
    let principal = rights.caller().principal.to_string();
    let mut views = Box::pin(views::Plan::of(&engine, &lineage, Subject::new(&request, rights))).await;
    if request.is_restore {
        views.leave_out_heirs(&mut lineage);
    }

    let queries = lineage.ids().into_iter().filter(|id| !views.is_inherited(id)).collect();
    let erasure = Erasure { id, principal, queries, until: 0, report: None };
    // A connection that closes must not end it half way.
    let task = tokio::spawn(async move { Box::pin(run(&engine, erasure, &lineage, &request, &views)).await });
    task.await.map_err(|_| ApiError::failed("the erasure has failed"))?.map(|()| json!({}))
}

async fn run(
    engine: &Engine,
    mut erasure: Erasure,
    lineage: &Lineage,
    request: &Request,
    views: &views::Plan,
) -> Result<(), ApiError> {
    let groups: Vec<KafkaString> = lineage.queries.iter().map(|query| query.group.as_str().into()).collect();
    let servers = servers_in(engine, &groups).await?;
    let mut report = Report { notes: lineage.notes.clone(), ..Report::default() };
    let builds = lineage
        .views
        .iter()
        .flat_map(|view| view.builds())
        .filter(|build| !views.is_inherited(&build.id))
        .map(|build| build.group.as_str().into());
    let held: Vec<KafkaString> = groups.iter().cloned().chain(builds).collect();

    // Without a query, only model calls can be found.
    let has_queries = !held.is_empty() || views.has_heirs();
    let calls =
        if has_queries { Findings::default() } else { Findings::of(engine, lineage, request).await? };
    if has_queries || !calls.topics.is_empty() {
        erasure.hold(engine).await?;
        let mut until = erasure.until;
        let result = tokio::select! {
            result = async {
                erase_held(engine, erasure.id, lineage, request, (&held, views), &mut report).await?;
                Box::pin(views::erase(engine, erasure.id, (&lineage.views, views), &mut report)).await
            } => result,
            error = renew(engine, erasure.clone(), &mut until) => Err(error),
        };
        let result = result.and_then(|()| check_held(until));
        report.error = result.err().map(|error| error.message);
    } else {
        report.notes.extend(calls.notes);
    }

    erasure.report = Some(report.clone());
    erasure.write(engine).await?;
    if let Some(error) = report.error {
        return Err(ApiError::failed(error));
    }
    // A server joins the groups again only after its state is deleted.
    let deadline = Instant::now() + SERVERS_TIMEOUT;
    loop {
        let back = servers_in(engine, &groups).await.unwrap_or_default();
        let Some(missing) = servers.difference(&back).next() else { return Ok(()) };
        if Instant::now() >= deadline {
            let server = shown_address(missing);
            report.notes.push(format!("the state of the SQL server {server} (it has not restarted the queries; see SHOW QUERIES on that server)"));
            return Erasure { report: Some(report), ..erasure }.write(engine).await;
        }
        sleep(POLL).await;
    }
}

/// Prolongs a hold until that fails.
async fn renew(engine: &Engine, mut erasure: Erasure, until: &mut i64) -> ApiError {
    loop {
        sleep(HOLD / 3).await;
        match erasure.hold(engine).await.and_then(|()| check_held(*until)) {
            Ok(()) => *until = erasure.until,
            Err(error) => return error,
        }
    }
}

fn check_held(until: i64) -> Result<(), ApiError> {
    if now_ms() < until {
        Ok(())
    } else {
        Err(ApiError::failed("the queries restarted before the erasure finished"))
    }
}

async fn erase_held(
    engine: &Engine,
    id: Uuid,
    lineage: &Lineage,
    request: &Request,
    (groups, views): (&[KafkaString], &views::Plan),
    report: &mut Report,
) -> Result<(), ApiError> {
    // Two erasures at once would each write a row again that still has the other's person.
    let deadline = Instant::now() + REPLICAS_TIMEOUT;
    while !engine.holds.has_turn(id, now_ms()) {
        if Instant::now() >= deadline {
            return Err(ApiError::failed("an earlier erasure has not ended"));
        }
        sleep(POLL).await;
    }
    until_stopped(engine, groups).await?;
    Box::pin(views::until_emptied(engine, &lineage.views, views)).await?;
    // Otherwise a query that lags would read the records again.
    until_erased(engine, id).await?;
    scan::until_stable(engine, lineage).await?;
    let findings = Findings::of(engine, lineage, request).await?;
    report.notes.extend(findings.notes.iter().cloned());
    let partitions: BTreeMap<_, _> = findings.topics.iter().flat_map(|found| found.offsets.clone()).collect();
    if partitions.is_empty() {
        return Ok(());
    }
    let order =
        Order { id: derived_order_id(id), principal: String::new(), time: Timestamp::NONE, partitions };
    order.check().map_err(ApiError::failed)?;
    until_stopped(engine, groups).await?;
    // The copies come first: after a crash in between, no sum is lost, and the next search finds the same records.
    findings.write_copies(engine).await?;
    store_order(engine.admin(), &order, &[]).await?;
    report.records = order.count();
    // Otherwise the servers would restore the records into their files.
    until_erased(engine, order.id).await
}

/// The processes that are members of any of these groups.
async fn servers_in(engine: &Engine, groups: &[KafkaString]) -> Result<BTreeSet<String>, ApiError> {
    let mut servers = BTreeSet::new();
    for described in engine.admin().describe_groups(groups, false).await.into_values() {
        let members = match described {
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => continue,
            described => {
                described
                    .map_err(|error| ApiError::of_kafka("describe the group of a query", &error))?
                    .members
            }
        };
        servers.extend(
            members
                .iter()
                .map(|member| process_of(member.instance_id.as_deref().unwrap_or_default()).to_owned()),
        );
    }
    Ok(servers)
}

/// Waits until the groups are empty. A server that has died leaves them by its session's timeout, and can commit nothing afterwards.
async fn until_stopped(engine: &Engine, groups: &[KafkaString]) -> Result<(), ApiError> {
    let deadline = Instant::now() + SERVERS_TIMEOUT;
    while let Some(server) = servers_in(engine, groups).await?.first() {
        if Instant::now() >= deadline {
            let server = shown_address(server);
            return Err(ApiError::failed(format!(
                "the SQL server {server} did not pause the affected queries for the erasure in time; check \
                 that all SQL servers run this release"
            )));
        }
        sleep(POLL).await;
    }
    Ok(())
}

async fn until_erased(engine: &Engine, id: Uuid) -> Result<(), ApiError> {
    let deadline = Instant::now() + REPLICAS_TIMEOUT;
    loop {
        let survey = Survey::take(engine.admin(), Some(id)).await?;
        let Some(obstacle) = survey.obstacle(id) else { return Ok(()) };
        let has_failed = survey.overviews().iter().any(|overview| {
            overview
                .replicas
                .iter()
                .any(|(.., state)| matches!(state, State::Failed(cause) if obstacle.ends_with(cause)))
        });
        if has_failed || Instant::now() >= deadline {
            return Err(ApiError::failed(format!("the erasure order {id} is not complete on {obstacle}")));
        }
        sleep(POLL).await;
    }
}

/// `/erasures/status`: how far the erasures for these orders are. The caller may not see the query's own topics at the brokers.
pub(super) async fn status(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    engine.refresh().await;
    let ids = texts(&body["orders"]).into_iter().filter_map(|id| id.parse().ok());
    let erasures: Vec<Erasure> =
        ids.filter_map(|id| engine.holds.erasure(id)).filter(|erasure| !erasure.is_purge()).collect();
    let overviews = match &erasures[..] {
        [] => Vec::new(),
        [one] => Survey::take(engine.admin(), Some(derived_order_id(one.id))).await?.overviews(),
        _ => Survey::take(engine.admin(), None).await?.overviews(),
    };
    let catalogue = engine.catalogue.lock();
    let answer = |erasure: &Erasure| {
        let of_order = overviews.iter().filter(|overview| overview.order.id == derived_order_id(erasure.id));
        let replicas = of_order.flat_map(|overview| &overview.replicas);
        (erasure.id.to_string(), status_of(erasure, replicas, rights, &catalogue))
    };
    Ok(Value::Object(erasures.iter().map(answer).collect()))
}

/// What the caller may not see loses only its text, so that no receipt looks better than it is.
fn status_of<'a>(
    erasure: &Erasure,
    replicas: impl Iterator<Item = &'a (String, i32, State)>,
    rights: &Rights,
    catalogue: &Catalogue,
) -> Value {
    let sees_all = rights.sees_erasure(&erasure.principal);
    let shown = |text: &str, is_seen: bool| if sees_all || is_seen { text } else { HIDDEN }.to_owned();
    let replicas = replicas.map(|(partition, broker, state)| {
        let is_seen = partition.rsplit_once('-').is_some_and(|(topic, _)| rights.may_describe(topic));
        let partition = shown(partition, is_seen);
        match state {
            State::Done => json!([partition, broker]),
            State::Waiting(cause) => json!([partition, broker, shown(cause, is_seen), false]),
            State::Failed(cause) => json!([partition, broker, shown(cause, is_seen), true]),
        }
    });
    let sees_query = |id: &String| catalogue.queries.get(id).is_some_and(|query| rights.sees_query(query));
    let queries: Vec<String> = erasure.queries.iter().map(|id| shown(id, sees_query(id))).collect();
    let Report { records, notes, error } = erasure.outcome(now_ms()).unwrap_or_default();
    let notes: Vec<String> = notes.iter().map(|note| shown(note, false)).collect();
    json!({
        "isRunning": erasure.is_held(now_ms()), "queries": queries, "records": records, "notes": notes,
        "error": error.map(|error| shown(&error, false)), "replicas": replicas.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rights::tests::{rights, shop};

    #[test]
    fn status_names_only_what_the_caller_may_see() {
        let report =
            Report { records: 1, notes: vec!["a note".to_owned()], error: Some("an error".to_owned()) };
        let erasure = Erasure {
            id: Uuid::from_halves(1, 1),
            principal: "User:joe".to_owned(),
            queries: vec!["CTAS_SUMS_3".to_owned()],
            until: 0,
            report: Some(report),
        };
        let replicas = [("t-sums-0".to_owned(), 1, State::Failed("a cause".to_owned()))];
        let status = |user, acls: &[&str]| status_of(&erasure, replicas.iter(), &rights(user, acls), &shop());
        let seen = |user, acls: &[&str]| {
            let text = status(user, acls).to_string();
            ["CTAS_SUMS_3", "t-sums-0", "a cause", "a note", "an error"].map(|part| text.contains(part))
        };
        assert_eq!(seen("joe", &[]), [true; 5]);
        assert_eq!(seen("bob", &["bob ALTER CLUSTER kafka-cluster"]), [true; 5]);
        assert_eq!(seen("bob", &["bob DESCRIBE TOPIC t-*"]), [true, true, true, false, false]);
        assert_eq!(seen("bob", &[]), [false; 5]);
        assert_eq!(status("bob", &[])["replicas"], json!([[HIDDEN, 1, HIDDEN, true]]));
    }
}
