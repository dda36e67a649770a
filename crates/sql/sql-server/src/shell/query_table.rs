//! The result of a query as columns and rows, for callers that write it themselves.

use std::io::{self, Write};

use ottla_http::HttpStream;
use ottla_schema::{Comments, Json};
use ottla_sql::parser::ast::{Emit, Statement};

use super::answers::query_warnings;
use super::{Session, ShellError, refused};

/// A query that runs.
pub struct QueryTable {
    /// The name and the SQL type of each column.
    pub columns: Vec<(String, String)>,
    /// Whether it waits for new rows.
    pub is_push: bool,
    /// The lines with warnings that the caller has not taken yet.
    pub warnings: String,
    url: String,
    answer: HttpStream,
}

impl Session {
    /// Runs statements whose last is their only query, and starts that. The results of the others go to `out`.
    ///
    /// # Errors
    ///
    /// A statement has failed, or they are not of this form; then none has run.
    pub async fn open_table(&mut self, text: &str, out: &mut dyn Write) -> Result<QueryTable, ShellError> {
        let mut statements = self.parse(text)?;
        let last = statements.pop();
        let has_more_rows = statements
            .iter()
            .any(|parsed| matches!(parsed.statement, Statement::Query(_) | Statement::Print(_)));
        let (is_push, query) = match last.as_ref().map(|last| (&last.statement, &last.text)) {
            Some((Statement::Query(query), text)) if !has_more_rows => {
                (!matches!(query.emit, Emit::Nothing), text)
            }
            _ => {
                return Err(ShellError::Refused(
                    "table output requires exactly one SELECT, which must be the last statement".to_owned(),
                ));
            }
        };
        self.run_statements(statements, out).await?;
        let answer = self.post_query(query).await?;
        let mut table = QueryTable {
            columns: Vec::new(),
            is_push,
            warnings: String::new(),
            url: self.server.url().to_owned(),
            answer,
        };
        let head = table.next_line().await?.unwrap_or(Json::Null);
        let texts = |field: &str| {
            let texts = head.get(field).and_then(Json::as_array).into_iter().flatten();
            texts.filter_map(Json::as_str).map(str::to_owned)
        };
        table.columns = texts("columnNames").zip(texts("columnTypes")).collect();
        if table.columns.is_empty() {
            return Err(ShellError::Refused(
                "the server did not return the column names of the query".to_owned(),
            ));
        }
        Ok(table)
    }
}

impl QueryTable {
    /// Waits for the next row; `None` at the end.
    ///
    /// # Errors
    ///
    /// The query has failed, or the connection.
    pub async fn row(&mut self) -> Result<Option<Vec<Json>>, ShellError> {
        loop {
            match self.next_line().await? {
                Some(Json::Array(row)) => return Ok(Some(row)),
                Some(_) => {}
                None => return Ok(None),
            }
        }
    }

    async fn next_line(&mut self) -> Result<Option<Json>, ShellError> {
        let unreachable = |source| ShellError::Unreachable { url: self.url.clone(), source };
        loop {
            let Some(line) = self.answer.line().await.map_err(unreachable)? else { return Ok(None) };
            if line.trim().is_empty() {
                continue;
            }
            let value = Json::parse(&line, Comments::Refused)
                .map_err(|error| unreachable(io::Error::other(error)))?;
            if value.get("error_code").is_some() {
                return Err(refused(self.answer.status, &line));
            }
            self.warnings += &query_warnings(&value);
            return Ok(Some(value));
        }
    }
}
