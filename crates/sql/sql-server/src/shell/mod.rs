//! The shell: sends statements to a server, and shows the results as tables.

mod answers;
mod completion;
mod query_table;
mod table;
mod times;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::time::Duration;

use ottla_http::HttpStream;
use ottla_schema::{Comments, Json};
use ottla_service::ServiceClient;
use serde_json::{Value, json};

pub use self::completion::completions;
pub use self::query_table::QueryTable;
use crate::properties::{self, INLINE_WARNINGS, SHARED_CHUNKS, is_statement_property};
use ottla_sql::parser::ast::Statement;
use ottla_sql::parser::{Parsed, StatementError, Variables, expand, parse_all};

/// How long the prompt may wait for names to complete.
const NAMES_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a statement has failed.
#[derive(Debug, thiserror::Error)]
pub enum ShellError {
    /// The server is unreachable.
    #[error("no SQL server answers at {url}: {source}")]
    Unreachable {
        /// Its address.
        url: String,
        /// The error of the connection.
        source: io::Error,
    },
    /// The server does not take the login (401), or the user lacks a right (403).
    #[error("{message}")]
    Denied {
        /// The HTTP status.
        status: u16,
        /// The server's message.
        message: String,
    },
    /// The statement is invalid, or the server could not run it.
    #[error("{0}")]
    Refused(String),
    /// The output could not be written.
    #[error(transparent)]
    Output(#[from] io::Error),
}

/// A session with a server, with its properties and variables.
#[derive(Debug)]
pub struct Session {
    server: ServiceClient,
    /// The width of the terminal.
    width: usize,
    properties: BTreeMap<String, String>,
    variables: Variables,
}

impl Session {
    /// A session with a server, for a terminal of this width.
    pub fn new(server: ServiceClient, width: usize) -> Self {
        Self { server, width, properties: BTreeMap::new(), variables: Variables::new() }
    }

    /// The server's address, and the login.
    pub const fn server(&self) -> &ServiceClient {
        &self.server
    }

    /// Whether a text ends with a complete statement.
    pub fn is_complete(text: &str) -> bool {
        text.trim_end().ends_with(';')
    }

    /// Runs statements in order, and writes the result of each.
    ///
    /// # Errors
    ///
    /// A statement has failed. The statements after it are not run.
    pub async fn run(&mut self, text: &str, out: &mut dyn Write) -> Result<(), ShellError> {
        let statements = self.parse(text)?;
        self.run_statements(statements, out).await
    }

    fn parse(&self, text: &str) -> Result<Vec<Parsed>, ShellError> {
        let refused = |error: StatementError, text: &str| ShellError::Refused(error.with_place(text));
        let expanded = expand(text, &mut self.variables.clone()).map_err(|error| refused(error, text))?;
        parse_all(&expanded).map_err(|error| refused(error, &expanded))
    }

    async fn run_statements(
        &mut self,
        statements: Vec<Parsed>,
        out: &mut dyn Write,
    ) -> Result<(), ShellError> {
        for Parsed { statement, text, .. } in statements {
            match statement {
                Statement::Set { name, value } => {
                    properties::check(&name, &value).map_err(ShellError::Refused)?;
                    writeln!(out, "{name} is {value}")?;
                    if !is_statement_property(&name) {
                        writeln!(
                            out,
                            "Warning: this property has no effect; SHOW PROPERTIES lists the supported properties"
                        )?;
                    }
                    self.properties.insert(name, value);
                }
                Statement::Unset(name) => {
                    self.properties.remove(&name);
                    writeln!(out, "{name} is as the server has it")?;
                }
                Statement::Define { name, value } => {
                    writeln!(out, "${{{name}}} is {value}")?;
                    self.variables.insert(name, value);
                }
                Statement::Undefine(name) => {
                    self.variables.remove(&name);
                    writeln!(out, "${{{name}}} has no value any more")?;
                }
                Statement::Query(_) | Statement::Print(_) => self.query(&text, out).await?,
                _ => self.statement(&text, out).await?,
            }
            out.flush()?;
        }
        Ok(())
    }

    /// The names of all streams, tables and columns; none if the server is unreachable.
    pub async fn names(&self) -> BTreeSet<String> {
        let body = json!({ "ksql": "DESCRIBE STREAMS; DESCRIBE TABLES;" }).to_string();
        let asked = async { self.server.post("/ksql", &body).await?.text().await };
        let Ok(Ok(text)) = tokio::time::timeout(NAMES_TIMEOUT, asked).await else { return BTreeSet::new() };
        let entities: Value = serde_json::from_str(&text).unwrap_or_default();
        let all = entities.as_array().into_iter().flatten();
        let sources = all.filter_map(|entity| entity["sourceDescriptions"].as_array()).flatten();
        let names = sources.flat_map(|source| {
            let columns = source["fields"].as_array().into_iter().flatten();
            std::iter::once(&source["name"]).chain(columns.map(|column| &column["name"]))
        });
        names.filter_map(Value::as_str).map(str::to_owned).collect()
    }

    fn unreachable(&self, source: io::Error) -> ShellError {
        ShellError::Unreachable { url: self.server.url().to_owned(), source }
    }

    async fn statement(&self, text: &str, out: &mut dyn Write) -> Result<(), ShellError> {
        for entity in self.entities(text).await? {
            out.write_all(answers::text(&entity, self.width).as_bytes())?;
        }
        Ok(())
    }

    /// Uses these properties, as after `SET`.
    #[must_use]
    pub fn with_properties(self, properties: BTreeMap<String, String>) -> Self {
        Self { properties, ..self }
    }

    /// Runs statements that are no queries, and returns the server's answers.
    ///
    /// # Errors
    ///
    /// A statement has failed.
    pub async fn entities(&self, text: &str) -> Result<Vec<Value>, ShellError> {
        let body =
            json!({ "ksql": text, "streamsProperties": self.properties, "sessionVariables": self.variables });
        let body = body.to_string();
        let mut answer = self.server.post("/ksql", &body).await.map_err(|error| self.unreachable(error))?;
        let text = answer.text().await.map_err(|error| self.unreachable(error))?;
        if answer.status != 200 {
            return Err(refused(answer.status, &text));
        }
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    async fn post_query(&self, text: &str) -> Result<HttpStream, ShellError> {
        let mut body = json!({ "sql": text, "properties": self.properties });
        body["properties"][SHARED_CHUNKS] = "true".into();
        body["properties"][INLINE_WARNINGS] = "true".into();
        let body = body.to_string();
        let posted = self.server.post("/query-stream", &body).await;
        let mut answer = posted.map_err(|error| self.unreachable(error))?;
        if answer.status != 200 {
            let text = answer.text().await.map_err(|error| self.unreachable(error))?;
            return Err(refused(answer.status, &text));
        }
        Ok(answer)
    }

    /// Runs a query, and writes each row as soon as it arrives.
    async fn query(&self, text: &str, out: &mut dyn Write) -> Result<(), ShellError> {
        let mut answer = self.post_query(text).await?;
        let mut rows = answers::Rows::new(self.width);
        while let Some(line) = answer.line().await.map_err(|error| self.unreachable(error))? {
            let Ok(value) = Json::parse(&line, Comments::Refused) else {
                // The response to `PRINT` is text.
                writeln!(out, "{line}")?;
                out.flush()?;
                continue;
            };
            if value.get("error_code").is_some() {
                return Err(refused(answer.status, &line));
            }
            out.write_all(rows.text(&value).as_bytes())?;
            out.flush()?;
        }
        Ok(())
    }
}

fn refused(status: u16, text: &str) -> ShellError {
    let value: Value = serde_json::from_str(text).unwrap_or_default();
    let message = value["message"].as_str().unwrap_or(text).to_owned();
    match status {
        401 | 403 => ShellError::Denied { status, message },
        _ => ShellError::Refused(message),
    }
}
