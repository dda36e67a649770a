//! Makes changes if this registry is the leader, and otherwise forwards them to the leader.

use std::io;
use std::time::Duration;

use ottla_client::schema_registry::HttpRequest;

use super::http::MEDIA_TYPE;
use super::store::Store;
use crate::api::{self, Reply, Request};
use crate::error::ApiError;

/// Marks a forwarded request, which must not be forwarded again.
pub(super) const FORWARDED: &str = "X-Forward";

/// How long the leader may take to answer a forwarded request.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(30);

/// A request that changes something.
pub(super) struct Change<'a> {
    pub(super) request: &'a Request,
    pub(super) method: &'a str,
    /// Path and query as the client sent them.
    pub(super) target: &'a str,
    pub(super) is_forwarded: bool,
}

impl Change<'_> {
    /// If the leader refuses the connection, waits for the election of another one. The change did not reach the old leader, so it cannot be
    /// made twice.
    pub(super) async fn make(&self, store: &Store) -> Result<Reply, ApiError> {
        if !store.has_leader()
            && let Some(reply) = store.change_of_mirror(|state| api::change(state, self.request)).await
        {
            return reply;
        }
        loop {
            let Some(url) = store.leader().await? else {
                return store.change(|state| api::change(state, self.request)).await;
            };
            if self.is_forwarded {
                let problem = "the request was forwarded to this registry, which is not the leader";
                return Err(ApiError::new(50004, problem));
            }
            match self.forward(&url).await {
                Ok(reply) => {
                    store.catch_up().await;
                    return Ok(reply);
                }
                Err(error)
                    if error.kind() == io::ErrorKind::ConnectionRefused
                        && store.wait_for_other_leader(&url).await => {}
                Err(error) => {
                    let problem = format!(
                        "the request could not be forwarded to the leader of the registries, {url}: {error}"
                    );
                    return Err(ApiError::new(50003, problem));
                }
            }
        }
    }

    async fn forward(&self, url: &str) -> io::Result<Reply> {
        let host =
            url.strip_prefix("http://").ok_or_else(|| io::Error::other("only http:// is supported"))?;
        let headers = [("Content-Type", MEDIA_TYPE), ("Accept", MEDIA_TYPE), (FORWARDED, "true")];
        let request = HttpRequest {
            method: self.method,
            host: host.trim_end_matches('/'),
            target: self.target,
            headers: &headers,
            body: &self.request.body,
        };
        let response = request.send(FORWARD_TIMEOUT).await?;
        Ok(Reply { status: response.status, body: String::from_utf8_lossy(&response.body).into_owned() })
    }
}
