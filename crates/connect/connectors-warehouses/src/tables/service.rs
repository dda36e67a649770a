//! What the targets share that are reached by HTTP.

use std::time::{Duration, SystemTime};

use ottla_connect_core::{KeyValues, TaskError};
use ottla_connectors_http::cloud::trust::trusted;
use ottla_connectors_http::http::masking::{client, server};
use ottla_connectors_http::http::verdict::Attempts;
use ottla_http::{HttpClient, HttpOptions, HttpResponse, Proxy};

/// Short disturbances pass without a new start of the task, which would read its batches again.
pub(crate) const ATTEMPTS: Attempts = Attempts { left: 5, pause: Duration::from_millis(200) };

/// A warehouse may have to wake up first.
pub(crate) const ANSWER_LIMIT: Duration = Duration::from_secs(240);

/// What a task makes of a refusal that an administrator can mend, such as a wrong password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A user validates the settings, which are then wrong.
    Inspection,
    /// The task tries again.
    Writing,
}

impl Purpose {
    pub(crate) const fn refusal(self, cause: String) -> TaskError {
        match self {
            Self::Inspection => TaskError::Stop(cause),
            Self::Writing => TaskError::retriable(cause),
        }
    }

    pub(crate) const fn attempts(self) -> Attempts {
        match self {
            Self::Inspection => Attempts { left: 0, ..ATTEMPTS },
            Self::Writing => ATTEMPTS,
        }
    }
}

/// The options for the clients of a target.
pub(crate) fn options(values: &KeyValues<'_>, proxy: Proxy) -> Result<HttpOptions, TaskError> {
    Ok(HttpOptions { tls: trusted(values)?, answer_limit: ANSWER_LIMIT, proxy, ..HttpOptions::default() })
}

/// A client for the URL that a key names, to which paths are added.
pub(crate) fn connect(key: &str, url: &str, options: HttpOptions) -> Result<HttpClient, TaskError> {
    client(key, url.trim_end_matches('/'), options)
}

/// Returns an answer, unless the same request may fare better later: then it waits for the next attempt, and returns none.
pub(crate) async fn answer_or_wait(
    client: &HttpClient,
    answer: std::io::Result<HttpResponse>,
    is_passing: impl FnOnce(&HttpResponse) -> bool,
    attempts: &mut Attempts,
) -> Result<Option<HttpResponse>, TaskError> {
    let (cause, after) = match answer {
        Ok(answer) if !is_passing(&answer) => return Ok(Some(answer)),
        Ok(answer) => (refusal(client, &answer), answer.wait(SystemTime::now())),
        Err(error) => (format!("{}: {error}", server(&client.url())), Duration::ZERO),
    };
    tokio::time::sleep(attempts.next(cause, after)?).await;
    Ok(None)
}

/// Whether a status says that the server is busy or has failed.
pub(crate) const fn is_busy(answer: &HttpResponse) -> bool {
    matches!(answer.status, 408 | 429 | 500..)
}

/// An answer that is no success, for messages.
pub(crate) fn refusal(client: &HttpClient, answer: &HttpResponse) -> String {
    let text = String::from_utf8_lossy(&answer.body[..answer.body.len().min(600)]);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    format!("{} answers with status {}: {text}", server(&client.url()), answer.status)
}

/// Rows for the header `Content-Encoding: zstd`.
pub(crate) fn compressed(rows: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(rows, 1).expect("bytes in memory can be compressed")
}
