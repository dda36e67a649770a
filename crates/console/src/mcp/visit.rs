//! The console's API as the tools call it: within the process, as the user, under the rules of the page.

use std::sync::Arc;

use axum::response::Response;
use futures_util::StreamExt as _;
use ottla_registry::api::{Method, Request};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::api::{self, Context};
use crate::core::audit::Change;
use crate::core::roles::Role;
use crate::server::audit::Audit;
use crate::server::error::ApiError;

/// The user of a request.
#[derive(Clone)]
pub(crate) struct Visit {
    pub(crate) context: Context,
    pub(crate) role: Role,
    pub(crate) audit: Arc<Audit>,
    /// The cluster's name, unless it is the console's own.
    pub(crate) cluster: Option<String>,
}

/// The lines of a response.
pub(super) struct Lines {
    pub(super) lines: Vec<Value>,
    /// False if the deadline came first.
    pub(super) is_whole: bool,
}

impl Visit {
    pub(super) async fn get(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value, ApiError> {
        json_of(self.send(Method::Get, path, query, Vec::new()).await?).await
    }

    pub(super) async fn post(&self, path: &[&str], body: &Value) -> Result<Value, ApiError> {
        json_of(self.send(Method::Post, path, &[], body.to_string().into_bytes()).await?).await
    }

    /// Reads a response of JSON lines. Its work ends at the deadline.
    pub(super) async fn lines(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        deadline: Instant,
    ) -> Result<Lines, ApiError> {
        let mut chunks =
            self.send(Method::Get, path, query, Vec::new()).await?.into_body().into_data_stream();
        let mut lines = Vec::new();
        while let Ok(chunk) = timeout_at(deadline, chunks.next()).await {
            let Some(chunk) = chunk else { return Ok(Lines { lines, is_whole: true }) };
            // A chunk has whole lines.
            for line in serde_json::Deserializer::from_slice(&chunk.map_err(unreadable)?).into_iter::<Value>()
            {
                let line = line.map_err(unreadable)?;
                if let Some(message) = line["error"]["message"].as_str() {
                    return Err(ApiError::bad_request(message));
                }
                lines.push(line);
            }
        }
        Ok(Lines { lines, is_whole: false })
    }

    async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Result<Response, ApiError> {
        Role::needed(method, path).check(Some(self.role)).map_err(|problem| ApiError::new(403, problem))?;
        let request = Request {
            method,
            path: ["api"].iter().chain(path).map(|part| (*part).to_owned()).collect(),
            query: query.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            body,
        };
        let (change, user) = (Change::of(&request, self.cluster.as_deref()), self.context.user.as_deref());
        self.audit.noting(change, user, Box::pin(api::answer(&self.context, &request))).await
    }
}

async fn json_of(response: Response) -> Result<Value, ApiError> {
    let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await.map_err(unreadable)?;
    serde_json::from_slice(&bytes).map_err(unreadable)
}

fn unreadable(error: impl std::error::Error) -> ApiError {
    ApiError::new(500, format!("the console's response cannot be read: {error}"))
}
