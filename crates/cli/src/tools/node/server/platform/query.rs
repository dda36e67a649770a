//! Questions in a node: `ottla.query.listener`, and those of the console.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::Legacy;
use ottla_console::{QuestionAnswer, Questions};
use ottla_http::server::{Listener, Standby};
use ottla_service::{Caller, ServiceContext};
use ottla_sql_postgres::postgres::{Peers, QueryService};
use ottla_sql_postgres::process::MemoryLimits;
use ottla_sql_postgres::{Cell, Limits, QueryError, Question, TypeRules, Zone};
use tokio::sync::Notify;

use super::{Need, Site};
use crate::tools::platform::query::table_cell;

/// Questions get the CPU only when clients of Kafka do not want it.
const NICENESS: i32 = 19;

/// The text of one answer for the console. Rows beyond it are left out, as are those beyond the console's count.
const ANSWER_BYTES_MAX: usize = 32 << 20;

struct ConsoleQuestions(QueryService);

pub(super) fn open(
    site: &Site<'_>,
    listener: Listener,
    context: ServiceContext,
) -> Result<(Standby, Need), String> {
    super::console::rules_for_sql(site.config)?;
    let keys = &site.config.keys.platform;
    let beside_data =
        || site.config.log_dirs.first().map(|data| format!("{}-query", data.trim_end_matches('/')));
    let bytes = |value: i64| usize::try_from(value).unwrap_or(usize::MAX);
    let memory = MemoryLimits::new(
        bytes(keys.query_memory),
        keys.query_process_memory.map(bytes),
        keys.memory.map(bytes),
    );
    let limits = Limits {
        memory_bytes: memory.pool_bytes,
        spill_directory: keys.query_spill_dir.clone().or_else(beside_data).map(Into::into),
        spill_bytes: keys.query_spill_bytes.unsigned_abs(),
        timeout: Duration::from_millis(keys.query_timeout_ms.unsigned_abs()),
        niceness: NICENESS,
    };
    let peer = |name| {
        site.peers.iter().find(|(known, ..)| *known == name).map(|(_, peer, tls)| (peer.clone(), tls.clone()))
    };
    let service = QueryService::new(
        context,
        Peers { registry: peer("registry"), sql: peer("sql"), views: site.views.clone() },
        limits,
        memory.process_bytes,
        if site.config.keeps(Legacy::QueryTypes) { TypeRules::Legacy } else { TypeRules::Current },
    );
    site.questions.get_or_init(|| Arc::new(ConsoleQuestions(service.clone())));
    Ok((listener.stand_by(service), Need::Nothing))
}

impl Questions for ConsoleQuestions {
    fn ask(
        &self,
        caller: Caller,
        sql: String,
        rows_max: usize,
    ) -> Pin<Box<dyn Future<Output = Result<QuestionAnswer, String>> + Send>> {
        let service = self.0.clone();
        Box::pin(
            async move { answer(&service, &caller, &sql, rows_max).await.map_err(|error| error.message) },
        )
    }

    fn hides_fields(&self, caller: &Caller) -> bool {
        self.0.hides_fields(caller)
    }

    fn follow_views(
        &self,
        caller: Caller,
        sql: String,
        changed: Arc<Notify>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let service = self.0.clone();
        Box::pin(async move {
            if let Err(error) = Box::pin(follow_views(&service, &caller, &sql, &changed)).await {
                tracing::debug!(%error, "a tile cannot subscribe to changes of its views");
            }
        })
    }
}

async fn follow_views(
    service: &QueryService,
    caller: &Caller,
    sql: &str,
    changed: &Notify,
) -> Result<(), QueryError> {
    let (session, question) = (service.session(caller)?, Question::new(sql)?);
    let views = answer(service, caller, "SELECT matviewname FROM pg_matviews", usize::MAX).await?.rows;
    let follow = |name: String| {
        let session = &session;
        async move {
            let mut changes = session
                .ask(&Question::new(&format!("SUBSCRIBE \"{name}\" WITH (snapshot = false)"))?)
                .await?;
            // The view may have changed since the tile has read it.
            changed.notify_one();
            while changes.next().await?.is_some() {
                changed.notify_one();
            }
            Ok(())
        }
    };
    let names = views.into_iter().flatten().flatten().filter(|name| question.may_name(name));
    futures_util::future::try_join_all(names.map(follow)).await.map(drop)
}

async fn answer(
    service: &QueryService,
    caller: &Caller,
    sql: &str,
    rows_max: usize,
) -> Result<QuestionAnswer, QueryError> {
    let session = service.session(caller)?;
    let question = Question::new(sql)?;
    if question.is_endless() {
        let message =
            "SUBSCRIBE never finishes; to follow a view's changes, pin a SELECT of the view to a board"
                .to_owned();
        return Err(QueryError { code: "0A000", message });
    }
    let mut answer = session.ask(&question).await?;
    let columns =
        answer.columns().iter().map(|column| (column.name.clone(), column.type_name().to_owned())).collect();
    let (mut whole, mut bytes) = (QuestionAnswer { columns, ..QuestionAnswer::default() }, 0);
    while !whole.has_more
        && let Some(rows) = answer.next().await?
    {
        for index in 0..rows.count() {
            whole.has_more = whole.rows.len() >= rows_max || bytes > ANSWER_BYTES_MAX;
            if whole.has_more {
                break;
            }
            let row: Vec<_> = rows.row(index).map(|cell| text(&cell, session.zone())).collect();
            bytes += row.iter().flatten().map(String::len).sum::<usize>();
            whole.rows.push(row);
        }
    }
    whole.notices = question.tag().map(str::to_owned).into_iter().chain(answer.take_notices()).collect();
    Ok(whole)
}

/// PostgreSQL's text, but with times and truth values as JSON has them.
fn text(cell: &Cell<'_>, zone: &Zone) -> Option<String> {
    if let Cell::Bool(_) | Cell::Timestamp(_) | Cell::Instant(_) = cell {
        return Some(table_cell(cell, zone).to_json().to_string().trim_matches('"').to_owned());
    }
    cell.text(zone)
}
