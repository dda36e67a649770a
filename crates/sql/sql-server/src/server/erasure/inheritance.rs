//! Erases a person from a view whose sources have lost records. A rebuild would lose the totals of other people, so the new build
//! inherits the state without the person's rows and groups. The view runs meanwhile, and its old state is deleted afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_forget_client::{PathStep, Search};
use ottla_io::now_ms;
use ottla_service::Caller;
use ottla_sql_state::views::{Circuit, Identifier, Person, ViewSource};
use ottla_wire::Uuid;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::holds::Erasure;
use super::{POLL, Request, SERVERS_TIMEOUT};
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::{ApiError, FORBIDDEN};
use crate::server::forward;
use crate::server::views::{self, View};

/// How long another server may take to convert the state of a view.
const REBUILD_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// The person of a request.
#[derive(Debug)]
pub(super) struct Subject {
    pub(super) search: Search,
    /// The named topics in which the caller may erase.
    topics: BTreeSet<String>,
    caller: Caller,
}

impl Subject {
    /// Whether the field may also be nested, where no trace follows it.
    pub(super) fn has_any_depth(&self) -> bool {
        matches!(&self.search, Search::Field(path, _) if path.iter().any(|step| matches!(step, PathStep::Anywhere(_))))
    }

    pub(super) fn new(request: &Request, rights: &Rights) -> Arc<Self> {
        let topics = request.topics.iter().filter(|topic| rights.may_erase(topic)).cloned().collect();
        Arc::new(Self { search: request.search.clone(), topics, caller: rights.caller().clone() })
    }
}

impl Person for Subject {
    fn fits_integers(&self) -> bool {
        !self.search.wanted().is_respelled_integer()
    }

    fn identifier(&self, source: &ViewSource) -> Option<Identifier<'_>> {
        self.topics.contains(&source.topic).then(|| identifier(&self.search, source))
    }

    fn is(&self, text: &str) -> bool {
        self.search.wanted().is(text)
    }

    fn is_named_in(&self, text: &str) -> bool {
        self.search.is_distinctive() && self.search.is_mentioned(text.as_bytes())
    }
}

/// The person in the events of an alert, which have the keys and the rows of the view that it watches.
#[derive(Debug)]
struct InAlert {
    subject: Arc<Subject>,
    watched: Arc<dyn Circuit>,
    is_exact: bool,
}

impl Person for InAlert {
    fn identifier(&self, _: &ViewSource) -> Option<Identifier<'_>> {
        Some(Identifier::Anywhere)
    }

    fn is(&self, text: &str) -> bool {
        self.subject.is(text)
    }

    fn is_named_in(&self, text: &str) -> bool {
        let Ok(Value::Object(mut row)) = serde_json::from_str(text) else { return false };
        let definition = self.watched.definition();
        let is_searched = |name: &str| {
            definition
                .sources
                .iter()
                .any(|source| self.subject.identifier(source) == Some(Identifier::Field(name)))
        };

        // An event outlives the columns of its view.
        let mut is_in_former_column = false;
        row.retain(|name, value| {
            let is_current = definition.shape.columns.iter().any(|(own, _)| own == name);
            is_in_former_column |= !is_current
                && is_searched(name)
                && self.is(&value.as_str().map_or_else(|| value.to_string(), str::to_owned));
            is_current
        });
        is_in_former_column
            || !self.is_exact && self.subject.is_named_in(text)
            || self.watched.rows_of(&*self.subject)(&Value::Object(row).to_string())
    }
}

/// Whether the event of an alert has the columns that its view has now. A `jsonb` column is missing where it is null.
pub(super) fn has_current_columns(event: &str, watched: &dyn Circuit) -> bool {
    let event: Value = serde_json::from_str(event).unwrap_or_default();
    let columns = &watched.definition().shape.columns;
    event["data"].as_object().is_some_and(|row| {
        columns.iter().all(|(name, kind)| kind == "jsonb" || row.contains_key(name))
            && row.keys().all(|name| columns.iter().any(|(own, _)| own == name))
    })
}

/// `None` if the view is no alert.
pub(super) async fn watched_by(engine: &Engine, view: &View) -> Option<Arc<dyn Circuit>> {
    let definition = view.current.definition();
    let watched =
        engine.views.get(&definition.sources.first().filter(|_| definition.emit.is_alert())?.topic)?;
    watched.current.job.circuit().await.ok().cloned()
}

pub(super) async fn person_in(engine: &Engine, view: &View, subject: &Arc<Subject>) -> Arc<dyn Person> {
    let subject = Arc::clone(subject);
    match watched_by(engine, view).await {
        Some(watched) => Arc::new(InAlert { is_exact: watched.shows(&*subject), subject, watched }),
        None => subject,
    }
}

fn identifier<'a>(search: &'a Search, source: &ViewSource) -> Identifier<'a> {
    match search {
        Search::Key(_) => Identifier::Key,
        Search::Text(_) => Identifier::Anywhere,
        Search::Field(path, _) => {
            // Views read the row inside an envelope or a change event.
            let mut path = &path[..];
            for (is_unwrapped, names) in [
                (source.layout["enveloped"] == true, &["payload"][..]),
                (source.is_captured(), &["before", "after"]),
            ] {
                if let [PathStep::Name(name), _, ..] = path
                    && is_unwrapped
                    && names.contains(&&**name)
                {
                    path = &path[1..];
                }
            }
            match path {
                [PathStep::Name(name) | PathStep::Anywhere(name)] => Identifier::Field(name),
                [PathStep::Name(name), ..] => Identifier::Within(name),
                _ => Identifier::Anywhere,
            }
        }
    }
}

/// Runs [`views::rebuild_without`] on the server that has the state of the view.
pub(super) async fn rebuild(
    engine: &Engine,
    order: Uuid,
    view: &View,
    subject: &Arc<Subject>,
) -> Result<BTreeMap<i32, i64>, ApiError> {
    let Some(server) = engine.views.placement.remote_server(&view.current.id) else {
        return views::rebuild_without(engine, view, person_in(engine, view, subject).await).await;
    };

    let body = json!({ "order": order.to_string(), "view": view.name(), "search": subject.search.to_json(), "topics": subject.topics });
    let answer = forward::post(
        engine,
        &server.address,
        Some(&subject.caller),
        "/erasures/view",
        &body,
        REBUILD_TIMEOUT,
    )
    .await?;
    engine.refresh().await;
    serde_json::from_str(&answer).map_err(|error| ApiError::failed(format!("{}: {error}", server.address)))
}

/// `/erasures/view`: the same for another server. Without a view, it tells whether this server has deleted the state that an erasure names.
pub(in crate::server) async fn respond(
    engine: &Engine,
    rights: &Rights,
    body: &Value,
) -> Result<Value, ApiError> {
    engine.refresh().await;
    let refused = || ApiError::new(FORBIDDEN, "the request is not part of your erasure");
    let erasure = body["order"].as_str().and_then(|id| engine.holds.erasure(id.parse().ok()?));
    let erasure = erasure
        .filter(|erasure| erasure.principal == rights.caller().principal.to_string())
        .ok_or_else(refused)?;
    let Some(name) = body["view"].as_str() else { return Ok(engine.holds.has_applied(erasure.id).into()) };

    let is_allowed = |view: &View| {
        erasure.is_held(now_ms())
            && rights.may_erase(name)
            && view.topics().all(|topic| rights.may_read(topic))
    };
    let view = engine.views.get(name).filter(is_allowed).ok_or_else(refused)?;
    let person = person_in(engine, &view, &Subject::new(&Request::read(body)?, rights)).await;
    views::rebuild_without(engine, &view, person).await.map(|ends| json!(ends))
}

/// Makes all servers remove the state of replaced builds from their files. One that is down does so at its start.
pub(super) async fn purge(
    engine: &Engine,
    order: Uuid,
    builds: Vec<String>,
    subject: &Subject,
) -> Result<(), ApiError> {
    let purge = Erasure::purge(order, subject.caller.principal.to_string(), builds);
    purge.write(engine).await?;

    let body = json!({ "order": purge.id.to_string() });
    let deadline = Instant::now() + SERVERS_TIMEOUT;
    loop {
        let mut late = (!engine.holds.has_applied(purge.id)).then(|| engine.process().to_owned());
        for server in engine.views.placement.other_servers() {
            let answer = forward::post(
                engine,
                &server.address,
                Some(&subject.caller),
                "/erasures/view",
                &body,
                SERVERS_TIMEOUT,
            )
            .await;
            late = late.or_else(|| (answer.unwrap_or_default().trim() != "true").then_some(server.address));
        }

        match late {
            None => return Ok(()),
            Some(server) if Instant::now() >= deadline => return Err(super::views::not_emptied(&server)),
            Some(_) => sleep(POLL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_names_the_column_of_a_view() {
        let source = ViewSource { layout: json!({ "changes": true }), ..ViewSource::default() };
        for (path, expected) in [
            (json!(["after", "mail"]), Identifier::Field("mail")),
            (json!(["payload", "mail"]), Identifier::Within("payload")),
            (json!(["after"]), Identifier::Field("after")),
            (json!(["buyer", "mail"]), Identifier::Within("buyer")),
            (json!([null, "mail"]), Identifier::Anywhere),
        ] {
            assert_eq!(
                identifier(
                    &Search::from_json(&json!({ "kind": "field", "path": path, "value": "x" })).unwrap(),
                    &source
                ),
                expected
            );
        }
    }
}
