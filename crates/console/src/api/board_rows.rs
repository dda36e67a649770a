//! Runs the tiles of a board as its viewer. All share one response, since a browser opens only six connections to a host.
//!
//! Each line names its `tile`. A run of a query is a line with `columns`, `types` and `isLive`, one with the `cells` of each row, and one
//! with its `end`, which may have a `failure`. Empty objects keep the connection open.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_gateway::shared::secret_topics::{is_command_topic, is_secret_topic};
use serde_json::{Value, json};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};

use super::sql::{Server, next_line, row};
use super::{Answer, Context, boards, questions};
use crate::core::board::Tile;
use crate::core::tile_query::{Language, TileQuery};
use crate::server::error::ApiError;
use crate::server::lines::{Ended, Lines, respond};

/// The rows of a query that ends.
const ROWS_MAX: usize = 1000;

/// The same for a map, which has a mark for each.
const MARKS_MAX: usize = 50_000;

/// Lines that wait for the browser. Then the queries wait.
const WAITING_MAX: usize = 256;

/// A slow query is repeated less often: it pauses at least so many times as long as it has run.
const PAUSE_FACTOR: u32 = 4;

/// The least pause of a tile whose materialized view keeps changing.
const CHANGES_PAUSE: Duration = Duration::from_millis(200);

/// How long a tile waits before it subscribes to its views again.
const SUBSCRIBE_PAUSE: Duration = Duration::from_secs(60);

/// The pause before a query that has failed runs again.
const RETRY: Duration = Duration::from_secs(5);

/// Proxies close a connection that is silent for a minute.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// The rows of all tiles, until the browser leaves.
pub(super) async fn follow(context: &Context, id: &str) -> Answer {
    let board = boards::find(context, id).await?;
    let busy = || ApiError::new(503, "too many boards are open on this node; close one");
    let place = context.services.viewers.take(context.user.as_deref()).ok_or_else(busy)?;
    let sees_statements = boards::sees_statements(context, &board);
    let context = context.clone();
    Ok(respond(move |lines| {
        Box::pin(async move {
            let _place = place;
            let (sender, receiver) = mpsc::channel(WAITING_MAX);
            let runs: Vec<_> = board
                .tiles
                .iter()
                .map(|tile| {
                    Run {
                        context: &context,
                        tile,
                        sees_statements,
                        lines: &sender,
                        ending: format!(",\"tile\":{}}}", json!(tile.id)),
                    }
                    .repeat()
                })
                .collect();
            let runs = async {
                join_all(runs).await;
                // A page connects again after the end of the response.
                std::future::pending().await
            };
            tokio::select! {
                ended = forward(receiver, lines) => ended,
                never = runs => never,
            }
        })
    }))
}

async fn forward(mut receiver: mpsc::Receiver<String>, lines: &mut Lines) -> Result<(), Ended> {
    loop {
        let line = timeout(HEARTBEAT, receiver.recv()).await.ok().flatten();
        lines.put_text(line.as_deref().unwrap_or("{}")).await?;
        if receiver.is_empty() {
            lines.flush().await?;
        }
    }
}

/// A tile that runs for a viewer.
struct Run<'a> {
    context: &'a Context,
    tile: &'a Tile,
    /// Errors quote the statement and name its topics.
    sees_statements: bool,
    lines: &'a mpsc::Sender<String>,
    /// How each of its lines ends: with the field `tile`.
    ending: String,
}

impl Run<'_> {
    async fn repeat(self) {
        // The topic may have records that this console has not checked.
        let query = match self.tile.query() {
            Ok(query) => query,
            Err(problem) => return self.send(json!({"end": {"failure": problem}})).await,
        };
        let changed = Arc::default();
        tokio::select! {
            () = Box::pin(self.run_again_and_again(&query, &changed)) => {}
            () = self.follow_views(&query, &changed) => {}
        }
    }

    /// Never ends.
    async fn follow_views(&self, query: &TileQuery, changed: &Arc<Notify>) {
        let engine =
            self.context.services.questions.as_ref().filter(|_| self.tile.language == Language::Question);
        loop {
            if let Some((engine, caller)) = engine.zip(self.context.access.caller.as_ref()) {
                engine.follow_views(caller.clone(), query.sql.clone(), Arc::clone(changed)).await;
            }
            sleep(SUBSCRIBE_PAUSE).await;
        }
    }

    /// After the tile's interval, or sooner if one of its views has `changed`.
    async fn run_again_and_again(&self, query: &TileQuery, changed: &Notify) {
        loop {
            let began = Instant::now();
            let pause = match Box::pin(self.once(query)).await {
                Ok(()) if query.is_live => return,
                Ok(()) => Duration::from_secs(self.tile.seconds),
                Err(error) => {
                    let is_own = self.sees_statements || error.message.contains("ottla.console.");
                    let failure = if is_own {
                        &error.message
                    } else {
                        "the tile's query failed, or you lack permissions on its topics; the board's owner can see the cause"
                    };
                    self.send(json!({"end": {"failure": failure}})).await;
                    RETRY
                }
            };
            let least = if query.is_live { pause } else { CHANGES_PAUSE.max(began.elapsed() * PAUSE_FACTOR) };
            sleep(least).await;
            let _ = timeout(pause.saturating_sub(least), changed.notified()).await;
        }
    }

    async fn once(&self, query: &TileQuery) -> Result<(), ApiError> {
        check_hidden(self.context, self.tile.language, query, "this tile").await?;
        let rows_max = if self.tile.view == "map" { MARKS_MAX } else { ROWS_MAX };
        if self.tile.language == Language::Question {
            for line in questions::lines_of(questions::ask(self.context, &query.sql, rows_max)?.await?) {
                self.send(line).await;
            }
            return Ok(());
        }
        let mut server = Server::of(self.context).await?;
        server.session = query.session.clone();
        let mut answer = server.ask(&query.sql).await?;
        let mut count = 0;
        while let Some(line) = next_line(&mut answer).await? {
            if !query.is_live && line.starts_with('[') {
                count += 1;
            }
            if count > rows_max {
                break;
            }
            self.send_text(row(&line, Some(&query.sql))?).await;
        }
        self.send(json!({"end": {"hasMore": count > rows_max}})).await;
        Ok(())
    }

    async fn send(&self, line: Value) {
        self.send_text(line.to_string()).await;
    }

    /// Takes a JSON object with at least one field. A live tile has too many rows to parse each again.
    async fn send_text(&self, mut line: String) {
        line.pop();
        line.push_str(&self.ending);
        // The receiver ends together with this task.
        let _ = self.lines.send(line).await;
    }
}

/// Refuses a query that could show the viewer what the console hides from it. `what` names the query
/// in the error.
pub(crate) async fn check_hidden(
    context: &Context,
    language: Language,
    query: &TileQuery,
    what: &str,
) -> Result<(), ApiError> {
    if context.sees_all {
        return Ok(());
    }
    let refusal = |cause: &str, key| {
        Err(ApiError::new(403, format!("{cause}, so {what} needs the role administer: see {key}")))
    };
    let (mut names, mut has_sources) = (Vec::new(), true);
    if language == Language::Question {
        // A question can compute the name of a topic.
        let engine = context.services.questions.as_ref().zip(context.access.caller.as_ref());
        if !context.services.masks.is_empty()
            && !engine.is_some_and(|(engine, caller)| engine.hides_fields(caller))
        {
            return refusal("a query over any topic could show hidden fields", "ottla.console.masks");
        }
        if query.has_escapes() {
            return refusal(
                "a backslash or U& could disguise the name of a topic that contains passwords",
                "ottla.console.roles",
            );
        }
        let own = context.services.node_access.as_ref().unwrap_or(&context.access);
        let topics = own.admin.list_topics().await?;
        names.extend(
            topics.iter().map(|topic| (topic.name.as_str().to_owned(), topic.name.as_str().to_owned())),
        );
        // An SQL server that was never used would start.
        has_sources =
            context.access.ports.sql.is_some() && topics.iter().any(|topic| is_command_topic(&topic.name));
    }
    if has_sources {
        let sources = Server::of(context).await?.sources().await?;
        names.extend(sources.into_iter().map(|source| (source.name, source.topic)));
    }
    for (name, topic) in names {
        let (cause, key) = if is_secret_topic(&topic) {
            ("may contain passwords", "ottla.console.roles")
        } else if !context.mask(&topic).is_empty() {
            ("has hidden fields", "ottla.console.masks")
        } else {
            continue;
        };
        if query.mentions(&name) {
            return refusal(&format!("{name} {cause}"), key);
        }
    }
    Ok(())
}
