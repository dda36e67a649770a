//! Statements over ClickHouse's HTTP interface.

use ottla_connect_core::{KeyValues, TaskError};
use ottla_http::percent::encode_form;
use ottla_http::{Authorization, HttpClient, HttpResponse, Proxy, ProxyServer};

use crate::tables::service::{self, Purpose, answer_or_wait, compressed, is_busy, refusal};

/// Exceptions after which the server needs time: a timeout, too many queries or parts, no memory, a replica that only reads, an insert
/// whose outcome is unknown, and Keeper's.
const PASSING: [u32; 11] = [159, 202, 203, 209, 210, 241, 242, 252, 285, 319, 999];

/// Exceptions about the login, rights and the database.
const REFUSED: [u32; 6] = [81, 192, 193, 194, 497, 516];

/// The exception about arrays of different lengths in a nested structure.
const UNEQUAL_ARRAYS: u32 = 190;

/// Exceptions about a format, or about the columns and types in its header. The server raises them while it reads, before it writes.
const UNREADABLE: [u32; 12] = [10, 16, 32, 33, 44, 47, 50, 53, 73, 117, 128, 131];

const COMPRESSED: [(&str, &str); 1] = [("Content-Encoding", "zstd")];

/// A user's connection to a database.
pub(super) struct Client {
    http: HttpClient,
    pub(super) database: String,
    purpose: Purpose,
}

/// Why ClickHouse does not take rows.
pub(super) struct BadRow {
    /// The place of the first bad one.
    pub(super) index: usize,
    pub(super) cause: String,
}

/// What ClickHouse has made of binary rows.
pub(super) enum BinaryOutcome {
    /// It has stored all of them, or none because of a bad one.
    Read(Option<BadRow>),
    /// It has stored none, for a cause that JSON may not have.
    Unreadable(String),
}

impl Client {
    pub(super) fn new(values: &KeyValues<'_>, purpose: Purpose) -> Result<Self, TaskError> {
        let proxy = match values.text("proxyType") {
            "HTTP" => {
                Proxy::Server(ProxyServer::new(values.text("proxyHost"), values.number("proxyPort"), None))
            }
            "DIRECT" => Proxy::None,
            _ => Proxy::Environment,
        };
        let mut options = service::options(values, proxy)?;
        options.headers = vec![
            Authorization::Basic { user: values.text("username"), password: values.raw("password") }.header(),
        ];
        let host = values.text("hostname");
        if host.contains('/') {
            return Err(TaskError::Stop(
                "hostname accepts only a host name: set port and ssl separately".to_owned(),
            ));
        }
        let url =
            format!("http{}://{host}:{}", if values.is_true("ssl") { "s" } else { "" }, values.text("port"));
        Ok(Self {
            http: service::connect("hostname", &url, options)?,
            database: values.text("database").to_owned(),
            purpose,
        })
    }

    /// Runs a statement that can be repeated, and returns its rows.
    pub(super) async fn query(&self, statement: &str) -> Result<Vec<Vec<String>>, TaskError> {
        self.query_with(statement, &[]).await
    }

    pub(super) async fn query_with(
        &self,
        statement: &str,
        settings: &[(&str, &str)],
    ) -> Result<Vec<Vec<String>>, TaskError> {
        let parameters = [settings, &[("default_format", "JSONCompactStringsEachRow")]].concat();
        let answer = self.post(&parameters, &[], statement.as_bytes()).await?;
        if answer.status != 200 {
            return Err(self.error(&answer));
        }
        let rows = serde_json::Deserializer::from_slice(&answer.body).into_iter().collect::<Result<_, _>>();
        rows.map_err(|_| {
            TaskError::retriable(format!(
                "{}; check that this is ClickHouse's HTTP port",
                refusal(&self.http, &answer)
            ))
        })
    }

    /// Whether the server has this setting of tables, and shows it to the user.
    pub(super) async fn has_table_setting(&self, name: &str) -> Result<bool, TaskError> {
        let query = format!("SELECT name FROM system.merge_tree_settings WHERE name = '{name}'");
        let answer = self.post(&[], &[], query.as_bytes()).await?;
        Ok(answer.status == 200 && answer.body.trim_ascii() == name.as_bytes())
    }

    /// Runs a statement that must not be repeated. After an error it may have taken effect.
    pub(super) async fn query_once(&self, statement: &str) -> Result<(), TaskError> {
        let answer = self.http.post(&self.path(&[]), &[], statement.as_bytes()).await;
        let answer =
            answer.map_err(|error| TaskError::retriable(format!("ClickHouse does not respond: {error}")))?;
        if answer.status == 200 && code(&answer).is_none() { Ok(()) } else { Err(self.error(&answer)) }
    }

    fn path(&self, parameters: &[(&str, &str)]) -> String {
        let mut path = format!("/?wait_end_of_query=1&database={}", encode_form(&self.database));
        path.extend(
            parameters.iter().map(|(name, value)| format!("&{}={}", encode_form(name), encode_form(value))),
        );
        path
    }

    /// Inserts lines of JSON, all or none.
    pub(super) async fn insert(
        &self,
        statement: &str,
        settings: &[(&str, &str)],
        lines: &[u8],
    ) -> Result<Option<BadRow>, TaskError> {
        let parameters = [settings, &[("query", statement)]].concat();
        let answer = self.post(&parameters, &COMPRESSED, &compressed(lines)).await?;
        self.read_insert(&answer)
    }

    /// Runs an insert whose body has the statement and its binary rows.
    pub(super) async fn insert_binary(
        &self,
        settings: &[(&str, &str)],
        body: &[u8],
    ) -> Result<BinaryOutcome, TaskError> {
        let answer = self.post(settings, &COMPRESSED, &compressed(body)).await?;
        if code(&answer).is_some_and(|code| UNREADABLE.contains(&code)) {
            return Ok(BinaryOutcome::Unreadable(refusal(&self.http, &answer)));
        }

        self.read_insert(&answer).map(BinaryOutcome::Read)
    }

    fn read_insert(&self, answer: &HttpResponse) -> Result<Option<BadRow>, TaskError> {
        // An exception can follow the status 200.
        if answer.status == 200 && code(answer).is_none() {
            return Ok(None);
        }

        let text = String::from_utf8_lossy(&answer.body);
        let index = bad_row(&text).ok_or_else(|| self.error(answer))?;
        let cause =
            text.split("DB::Exception: ").nth(1).unwrap_or(&text).chars().take(400).collect::<String>();
        Ok(Some(BadRow { index, cause: format!("ClickHouse rejected the row: {}", cause.trim()) }))
    }

    async fn post(
        &self,
        parameters: &[(&str, &str)],
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<HttpResponse, TaskError> {
        let path = self.path(parameters);
        let is_passing = |answer: &HttpResponse| {
            code(answer).map_or_else(|| is_busy(answer), |code| PASSING.contains(&code))
        };
        let mut attempts = self.purpose.attempts();
        loop {
            let answer = self.http.post(&path, headers, body).await;
            if let Some(answer) = answer_or_wait(&self.http, answer, is_passing, &mut attempts).await? {
                return Ok(answer);
            }
        }
    }

    fn error(&self, answer: &HttpResponse) -> TaskError {
        let cause = refusal(&self.http, answer);
        match code(answer) {
            Some(code) if REFUSED.contains(&code) => {
                self.purpose.refusal(format!("{cause}; check username, password and database"))
            }
            Some(UNEQUAL_ARRAYS) => TaskError::Stop(format!(
                "{cause}; rename one of the fields with the transform ReplaceField, or create the table with SETTINGS share_nested_offsets \
                 = 0, which requires ClickHouse 26.4"
            )),
            _ => TaskError::retriable(cause),
        }
    }
}

/// The code of an exception.
fn code(answer: &HttpResponse) -> Option<u32> {
    let digits = answer
        .body
        .trim_ascii_start()
        .strip_prefix(b"Code: ")?
        .split(|byte| !byte.is_ascii_digit())
        .next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// The place of the row that an exception names. The text of the row itself may stand before it.
fn bad_row(exception: &str) -> Option<usize> {
    // Then the table has changed, and must be described again.
    if exception.contains("Unknown field found") {
        return None;
    }
    let marker = if exception.contains("VIOLATED_CONSTRAINT") { "is violated at row " } else { "(at row " };
    let digits = exception.rsplit_once(marker)?.1.split(|sign: char| !sign.is_ascii_digit()).next()?;
    digits.parse::<usize>().ok()?.checked_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exception_names_its_row() {
        assert_eq!(
            bad_row("Code: 27. DB::Exception: Cannot parse '(at row 9)': (at row 2)\n: While executing"),
            Some(1)
        );
        assert_eq!(
            bad_row("Constraint `c` for table t is violated at row 3. Expression (VIOLATED_CONSTRAINT)"),
            Some(2)
        );
        assert_eq!(bad_row("Code: 60. DB::Exception: Unknown table"), None);
        assert_eq!(
            bad_row("Code: 117. DB::Exception: Unknown field found while parsing: x: (at row 1)"),
            None
        );
    }
}
