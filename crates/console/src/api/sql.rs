//! Sends SQL statements to the node's SQL server, and returns the rows of queries as they arrive.

use std::io;
use std::pin::pin;

use futures_util::FutureExt as _;
use ottla_client::schema_registry::HttpStream;
use ottla_registry::api::Request;
use ottla_service::ServiceClient;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::rights::{Purpose, need_cluster};
use super::{Answer, Context, reply, text};
use crate::core::script::{Change, Part, SqlSession, is_push_query, parts};
use crate::server::error::ApiError;
use crate::server::lines::{Ended, Lines, respond};

/// `{"sql": "SELECT * FROM orders EMIT CHANGES;"}`. Without a query among the statements, the response is `{"answers": […]}`. With a query, it
/// has a line `{"answer": …}` for each statement. A query has a line with its columns, and a line `{"row": […]}` for each row.
///
/// With a `session`, which may be `{}`, the response always has lines. `{"session": …}` is the session after `SET` and `DEFINE`, for the next
/// request. Rows are `{"cells": […]}` with the text of each value, since a browser would round long numbers. `{"notices": […]}`
/// between them tells of skipped records.
pub(super) async fn run(context: &Context, request: &Request) -> Answer {
    let body = request.object()?;
    let parts = parts(text(&body, "sql")?);
    let wrong = || ApiError::bad_request("'session' must have strings in 'properties' and 'variables'");
    let session =
        body.get("session").map(|session| SqlSession::read(session).ok_or_else(wrong)).transpose()?;
    let has_session = session.is_some();
    let mut server =
        Server { session: session.unwrap_or_default(), has_session, ..Server::of(context).await? };
    if !has_session && !parts.iter().any(|part| matches!(part, Part::Query(_))) {
        return server.run_at_once(parts).await;
    }
    let place = context.reader()?;
    // If a single query is refused, the response has the status of the error.
    let (first, parts) = match <[Part; 1]>::try_from(parts) {
        Ok([Part::Query(sql)]) => (Some((server.ask(&sql).await?, sql)), Vec::new()),
        Ok([part]) => (None, vec![part]),
        Err(parts) => (None, parts),
    };
    Ok(respond(move |lines| {
        Box::pin(async move {
            let _place = place;
            if let Some((answer, sql)) = first {
                server.rows(answer, &sql, lines).await?;
            }
            for part in parts {
                match part {
                    Part::Query(sql) => {
                        let answer = server.ask(&sql).await?;
                        server.rows(answer, &sql, lines).await?;
                    }
                    Part::Statements(sql) => {
                        for answer in server.statements(&sql).await? {
                            lines.put(&json!({"answer": answer})).await?;
                        }
                    }
                    Part::Change(change) => {
                        let message = server.change(change).await?;
                        lines.put(&json!({"answer": {"message": message}})).await?;
                        lines.put(&json!({"session": server.session.to_json()})).await?;
                    }
                }
                lines.flush().await?;
            }
            Ok(())
        })
    }))
}

/// The SQL server, and the session that is sent with each statement.
pub(crate) struct Server {
    client: ServiceClient,
    pub(super) session: SqlSession,
    /// Whether the request has a session, as those of the page do.
    has_session: bool,
}

/// A stream or table.
pub(crate) struct Source {
    pub(crate) name: String,
    pub(super) topic: String,
}

impl Server {
    /// The server as this user may call it.
    pub(crate) async fn of(context: &Context) -> Result<Self, ApiError> {
        let off = || {
            ApiError::not_found("streaming SQL is disabled on this node; set ottla.sql.listener to enable it")
        };
        let port = context.access.ports.sql.clone().ok_or_else(off)?;
        if !port.checks_rights {
            // The server may read and write all topics.
            need_cluster(context, Purpose::Change, "SQL").await?;
        }
        Ok(Self { client: port.client, session: SqlSession::default(), has_session: false })
    }

    /// The streams and tables that the user sees.
    pub(crate) async fn sources(&self) -> Result<Vec<Source>, ApiError> {
        let answers = self.statements("SHOW STREAMS; SHOW TABLES;").await?;
        let lists = answers.iter().flat_map(|answer| [&answer["streams"], &answer["tables"]]);
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let source = |source: &Value| Source { name: text(&source["name"]), topic: text(&source["topic"]) };
        Ok(lists.filter_map(Value::as_array).flatten().map(source).collect())
    }

    /// Runs statements without a query among them.
    async fn run_at_once(&mut self, parts: Vec<Part>) -> Answer {
        let mut answers = Vec::new();
        for part in parts {
            match part {
                Part::Query(sql) | Part::Statements(sql) => answers.extend(self.statements(&sql).await?),
                Part::Change(change) => drop(self.change(change).await?),
            }
        }
        Ok(reply(&json!({"answers": answers})))
    }

    /// Changes the session. The server refuses a property with a typing error.
    async fn change(&mut self, change: Change) -> Result<String, ApiError> {
        if let Change::Set(name, value) = &change {
            let [name, value] = [name, value].map(|text| text.replace('\'', "''"));
            self.statements(&format!("SET '{name}' = '{value}';")).await?;
        }
        Ok(self.session.change(change))
    }

    async fn post(&self, path: &str, body: &Value) -> Result<HttpStream, ApiError> {
        let posted = self.client.post(path, &body.to_string()).await;
        let mut answer = posted.map_err(|error| self.unreachable(&error))?;
        if answer.status == 200 {
            return Ok(answer);
        }
        let text = answer.text().await.map_err(|error| self.unreachable(&error))?;
        let refusal: Value = serde_json::from_str(&text).unwrap_or_default();
        Err(ApiError::of_service(answer.status, message(&refusal, &text)))
    }

    fn unreachable(&self, error: &io::Error) -> ApiError {
        ApiError::new(503, format!("the SQL server at {} is not responding: {error}", self.client.host()))
    }

    pub(crate) async fn statements(&self, sql: &str) -> Result<Vec<Value>, ApiError> {
        let SqlSession { properties, variables } = &self.session;
        let body = json!({"ksql": sql, "streamsProperties": properties, "sessionVariables": variables});
        let mut answer = self.post("/ksql", &body).await?;
        let text = answer.text().await.map_err(|error| self.unreachable(&error))?;
        let answers = serde_json::from_str(&text);
        answers
            .map_err(|error| ApiError::new(502, format!("the SQL server's response is not a list: {error}")))
    }

    /// Starts a query. The server refuses all other statements at this path.
    pub(crate) async fn ask(&self, sql: &str) -> Result<HttpStream, ApiError> {
        let SqlSession { properties, variables } = &self.session;
        let mut body = json!({"sql": sql, "properties": properties, "sessionVariables": variables});
        body["properties"]["ottla.shared.chunks"] = "true".into();
        if self.has_session {
            body["properties"]["ottla.inline.warnings"] = "true".into();
        }
        self.post("/query-stream", &body).await
    }

    /// Writes the rows of a query until it ends.
    async fn rows(&self, mut answer: HttpStream, sql: &str, lines: &mut Lines) -> Result<(), Ended> {
        loop {
            let mut next = pin!(next_line(&mut answer));
            // Rows that have arrived together leave together.
            let line = if let Some(line) = next.as_mut().now_or_never() {
                line
            } else {
                lines.flush().await?;
                next.await
            };
            let Some(line) = line? else { return Ok(()) };
            lines.put_text(&row(&line, self.has_session.then_some(sql))?).await?;
        }
    }
}

/// The next line of a query's response that is not empty.
pub(crate) async fn next_line(answer: &mut HttpStream) -> Result<Option<String>, ApiError> {
    let broken = |error: io::Error| ApiError::new(503, format!("the query was interrupted: {error}"));
    while let Some(line) = answer.line().await.map_err(broken)? {
        if !line.trim().is_empty() {
            return Ok(Some(line.trim().to_owned()));
        }
    }
    Ok(None)
}

/// Converts a line of the server's response for the page, without changing the text of values. `shown` is the query if the page
/// shows its rows, which it may pin.
pub(crate) fn row(line: &str, shown: Option<&str>) -> Result<String, ApiError> {
    if line.starts_with('[')
        && let Ok(values) = serde_json::from_str::<Vec<&RawValue>>(line)
    {
        return Ok(if shown.is_some() { cells(&values) } else { format!("{{\"row\":{line}}}") });
    }
    let line = match serde_json::from_str::<Value>(line) {
        Ok(head) if head.get("columnNames").is_some() => {
            let warnings = head["warnings"].as_array();
            let mut head = json!({"columns": head["columnNames"], "types": head["columnTypes"]});
            if let Some(warnings) = warnings {
                head["notices"] = warnings.iter().map(|warning| warning["message"].clone()).collect();
            }
            if let Some(sql) = shown {
                (head["sql"], head["isLive"]) = (sql.into(), is_push_query(sql).into());
            }
            head
        }
        Ok(error) if error.get("error_code").is_some() => {
            return Err(ApiError::bad_request(message(&error, line)));
        }
        Ok(line) if line["warnings"].is_array() => json!({"notices": [line["warnings"][0]["message"]]}),
        // PRINT answers in text.
        _ => json!({"text": line}),
    };
    Ok(line.to_string())
}

/// The line with the text of each value, or null.
fn cells(values: &[&RawValue]) -> String {
    let mut line = String::with_capacity(128);
    line.push_str("{\"cells\":[");
    for (index, value) in values.iter().enumerate() {
        if index > 0 {
            line.push(',');
        }
        match value.get() {
            text if text == "null" || text.starts_with('"') => line.push_str(text),
            text if text.starts_with(['[', '{']) => line.push_str(&json!(text).to_string()),
            text => line.extend(["\"", text, "\""]),
        }
    }
    line + "]}"
}

fn message(answer: &Value, text: &str) -> String {
    answer["message"].as_str().unwrap_or(text).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_values_is_kept() {
        let line = r#"[73314510714175488,10.10,1e400,"a\"b",null,{"a":[0.10]}]"#;
        assert_eq!(row(line, None).unwrap(), format!("{{\"row\":{line}}}"));
        let expected = r#"{"cells":["73314510714175488","10.10","1e400","a\"b",null,"{\"a\":[0.10]}"]}"#;
        assert_eq!(row(line, Some("")).unwrap(), expected);
    }

    #[test]
    fn columns_text_and_errors() {
        let head =
            |shown| row(r#"{"queryId":"q","columnNames":["A"],"columnTypes":["BIGINT"]}"#, shown).unwrap();
        assert_eq!(head(None), r#"{"columns":["A"],"types":["BIGINT"]}"#);
        assert!(head(Some("SELECT a FROM b EMIT CHANGES;")).ends_with(r#"EMIT CHANGES;","isLive":true}"#));
        let warned = row(r#"{"columnNames":[],"columnTypes":[],"warnings":[{"message":"2 skipped"}]}"#, None);
        assert_eq!(warned.unwrap(), r#"{"columns":[],"types":[],"notices":["2 skipped"]}"#);
        assert_eq!(row(r#"{"warnings":[{"message":"late"}]}"#, None).unwrap(), r#"{"notices":["late"]}"#);
        assert_eq!(row("[1], key: 7", None).unwrap(), r#"{"text":"[1], key: 7"}"#);
        let refusal = row(r#"{"@type":"generic_error","error_code":50000,"message":"it broke"}"#, None);
        assert_eq!(refusal, Err(ApiError::bad_request("it broke")));
    }
}
