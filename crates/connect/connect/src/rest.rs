//! A client of a worker's REST API.

use std::io;
use std::time::Duration;

use ottla_service::ServiceClient;
use serde_json::Value;
use tokio::time::{Instant, sleep};

/// Workers give up a request after 90 seconds, and report that.
const TIMEOUT: Duration = Duration::from_secs(100);

/// How long requests are repeated while the worker is in a rebalance.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(250);

const CONFLICT: u16 = 409;

/// The answer to every request while a worker starts.
const NOT_FOUND: &str = "Not Found";

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub enum RestError {
    /// No worker answers.
    #[error("no Connect worker responds at {url}: {source}")]
    Unreachable {
        /// Its address.
        url: String,
        /// The cause.
        source: io::Error,
    },
    /// The worker refuses the request.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The worker's message.
        message: String,
    },
}

/// The client.
#[derive(Debug, Clone)]
pub struct Rest {
    client: ServiceClient,
}

impl Rest {
    /// A client without a login of the worker at `HOST:PORT` or `http://HOST:PORT`.
    pub fn new(address: &str) -> Self {
        Self::of(ServiceClient::new(address))
    }

    /// A client that may have TLS and a login.
    pub const fn of(client: ServiceClient) -> Self {
        Self { client }
    }

    /// The worker's address, and the login.
    pub const fn client(&self) -> &ServiceClient {
        &self.client
    }

    /// The worker's address as `HOST:PORT`.
    pub fn host(&self) -> &str {
        self.client.host()
    }

    /// Sends a request and returns the answer, or null if it is empty. Repeats the request while the worker is in a rebalance, and for the
    /// time `wait` while it does not listen yet.
    ///
    /// # Errors
    ///
    /// The worker cannot be reached, or refuses.
    pub async fn request(
        &self,
        method: &str,
        target: &str,
        body: Option<&Value>,
        wait: Duration,
    ) -> Result<Value, RestError> {
        let start = Instant::now();
        loop {
            let limit = match self.exchange(method, target, body, TIMEOUT).await {
                Err(RestError::Refused { status: CONFLICT, message }) if is_rebalance(&message) => {
                    REBALANCE_TIMEOUT
                }
                Err(RestError::Refused { message, .. }) if message == NOT_FOUND => wait,
                Err(RestError::Unreachable { source, .. })
                    if source.kind() == io::ErrorKind::ConnectionRefused =>
                {
                    wait
                }
                other => return other,
            };
            if start.elapsed() >= limit {
                return self.exchange(method, target, body, TIMEOUT).await;
            }
            sleep(PAUSE).await;
        }
    }

    /// Sends a request once; the answer must arrive within `limit`.
    ///
    /// # Errors
    ///
    /// As [`Rest::request`].
    pub async fn exchange(
        &self,
        method: &str,
        target: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Value, RestError> {
        let body = body.map(ToString::to_string).unwrap_or_default();
        let (status, answer) = self.pass(method, target, &[], body.as_bytes(), limit).await?;
        if (200..300).contains(&status) {
            return Ok(answer);
        }
        let message = match answer["message"].as_str() {
            Some(message) => message.to_owned(),
            None => format!("status {status} without a message"),
        };
        Err(RestError::Refused { status, message })
    }

    /// Sends a request once as it is, and returns the status and body of any answer; the body is null if it is empty.
    ///
    /// # Errors
    ///
    /// The worker cannot be reached.
    pub async fn pass(
        &self,
        method: &str,
        target: &str,
        more_headers: &[(&str, &str)],
        body: &[u8],
        limit: Duration,
    ) -> Result<(u16, Value), RestError> {
        let headers = [("Content-Type", "application/json"), ("Accept", "application/json")];
        let headers = [&headers, more_headers].concat();
        let unreachable = |source| RestError::Unreachable { url: self.client.url().to_owned(), source };
        let response = self.client.send(method, target, &headers, body, limit).await.map_err(unreachable)?;
        Ok((response.status, serde_json::from_slice(&response.body).unwrap_or_default()))
    }
}

/// Whether an answer says that the worker is in a rebalance, after which the same request succeeds.
pub fn is_passing(status: u16, answer: &Value) -> bool {
    status == CONFLICT && is_rebalance(answer["message"].as_str().unwrap_or_default())
}

/// Workers answer with the same status if a connector's name is taken, and Ottla's also for its encryption of secrets.
fn is_rebalance(message: &str) -> bool {
    !["already exists", "choose another name", "ottla.secrets.key.file"]
        .iter()
        .any(|lasting| message.contains(lasting))
}

/// Escapes a name for use in a path.
pub use ottla_http::percent::encode as escape;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped() {
        assert_eq!(escape("a b/ü-1"), "a%20b%2F%C3%BC-1");
    }

    #[test]
    fn name_of_another_user_is_not_retried() {
        assert!(is_rebalance("Cannot complete request because of a conflicting operation"));
        assert!(!is_rebalance(
            "the group connect-a belongs to another user: choose another name for the connector"
        ));
    }
}
