//! Questions over any topic, which the node's engine answers with the user's rights.

use ottla_registry::api::Request;
use serde_json::{Value, json};

use super::{Answer, Context, text};
use crate::QuestionAnswer;
use crate::core::roles::Role;
use crate::server::error::ApiError;
use crate::server::lines::respond;

/// The rows of an answer. The page saves them all as CSV.
const ROWS_MAX: usize = 10_000;

const NO_ENGINE: &str = "queries are available only in the console of a node that sets ottla.query.listener";

/// `{"sql": "select * from orders limit 10"}`. The response has the [`lines_of`] the answer, or one with an error.
pub(super) fn run(context: &Context, request: &Request) -> Answer {
    context.check_query()?;

    write_lines(context, text(&request.object()?, "sql")?)
}

/// The rows of `pg_stat_views`. A definition or a problem may quote a hidden field, so only some users get those.
pub(super) fn views(context: &Context) -> Answer {
    let may_query = context.role >= Some(Role::Develop) && context.check_sql(false).is_ok();
    let texts = match context.sees_all || may_query {
        true => "problem, definition",
        false => "CASE WHEN problem <> '' THEN 'Only administrators can see the cause.' END AS problem",
    };
    let columns = "name, state, behind, left_out, late, key, partitions, owner, query_id, sources, watermark";
    write_lines(context, &format!("SELECT {columns}, {texts} FROM pg_stat_views ORDER BY 1"))
}

fn write_lines(context: &Context, sql: &str) -> Answer {
    let answer = ask(context, sql, ROWS_MAX)?;
    let place = context.reader()?;
    Ok(respond(move |lines| {
        Box::pin(async move {
            let _place = place;
            for line in lines_of(answer.await?) {
                lines.put(&line).await?;
            }
            Ok(())
        })
    }))
}

/// Begins a question; dropping the future cancels it.
pub(crate) fn ask(
    context: &Context,
    sql: &str,
    rows_max: usize,
) -> Result<impl Future<Output = Result<QuestionAnswer, ApiError>> + Send + use<>, ApiError> {
    let (Some(engine), Some(caller)) = (&context.services.questions, &context.access.caller) else {
        return Err(ApiError::not_found(NO_ENGINE));
    };
    let answer = engine.ask(caller.clone(), sql.to_owned(), rows_max);
    Ok(async move { answer.await.map_err(ApiError::bad_request) })
}

/// A line with the columns, one with the cells of each row, and the end.
pub(super) fn lines_of(answer: QuestionAnswer) -> impl Iterator<Item = Value> {
    let QuestionAnswer { columns, rows, has_more, notices } = answer;
    let (names, types): (Vec<String>, Vec<String>) = columns.into_iter().unzip();
    let rows = rows.into_iter().map(|cells| json!({"cells": cells}));
    let end = json!({"end": {"hasMore": has_more, "notices": notices}});
    [json!({"columns": names, "types": types})].into_iter().chain(rows).chain([end])
}
