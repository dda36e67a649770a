//! BigQuery's REST API.

use ottla_connect_core::TaskError;
use ottla_connectors_http::cloud::google::GoogleLogin;
use ottla_http::{HttpClient, HttpResponse};
use serde_json::Value;

use crate::tables::service::{Purpose, answer_or_wait, is_busy, refusal};

pub(super) struct Rest {
    pub(super) http: HttpClient,
    pub(super) login: GoogleLogin,
    pub(super) purpose: Purpose,
}

impl Rest {
    /// Sends a request for a resource such as `projects/P/datasets/D`. Returns none for a status in `expected`.
    pub(super) async fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        expected: &[u16],
    ) -> Result<Option<Value>, TaskError> {
        Ok(self.attempt(method, path, body, expected).await?.ok())
    }

    /// The same, with BigQuery's own words for a status in `expected`.
    pub(super) async fn attempt(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
        expected: &[u16],
    ) -> Result<Result<Value, String>, TaskError> {
        // A patch must not undo one that another task has made meanwhile.
        let version = body.and_then(|body| body["etag"].as_str()).map(|tag| ("If-Match", tag));
        let (path, body) = (format!("/bigquery/v2/{path}"), body.map(Value::to_string).unwrap_or_default());
        let mut attempts = self.purpose.attempts();
        let answer = loop {
            let login = self.login.headers().await?;
            let mut headers: Vec<_> = login.iter().map(|(name, value)| (*name, &**value)).collect();
            headers.extend([("Content-Type", "application/json")].into_iter().chain(version));
            let answer = self.http.send(method, &path, &headers, body.as_bytes()).await;
            if answer.as_ref().is_ok_and(|answer| answer.status == 401) {
                self.login.forget();
            }
            if let Some(answer) = answer_or_wait(&self.http, answer, is_passing, &mut attempts).await? {
                break answer;
            }
        };
        let cause = || refusal(&self.http, &answer);
        match answer.status {
            200 | 204 if method == "DELETE" => Ok(Ok(Value::Null)),
            200 => serde_json::from_slice(&answer.body).map(Ok).map_err(|_| TaskError::retriable(cause())),
            status if expected.contains(&status) => Ok(Err(cause())),
            403 => {
                Err(self.purpose.refusal(format!("{}; check the roles of {}", cause(), self.login.account())))
            }
            _ => Err(self.purpose.refusal(cause())),
        }
    }
}

fn is_passing(answer: &HttpResponse) -> bool {
    is_busy(answer)
        || answer.status == 401
        || answer.status == 403 && String::from_utf8_lossy(&answer.body).contains("rateLimitExceeded")
}
