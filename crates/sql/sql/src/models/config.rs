//! `ottla.sql.model.…`: limits for all models, and the server of those that no statement has created.

use std::time::Duration;

use super::definition::Audit;

/// The limits for requests to models, and a model server with OpenAI's API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModelConfig {
    /// `http://HOST:PORT/v1`, to which `/chat/completions` or `/embeddings` is added.
    pub url: Option<String>,
    /// Sent as a bearer token.
    pub key: Option<String>,
    /// How long a model at this server may take, counted from its last answer.
    pub timeout: Duration,
    /// The same for its first answer, since the server may have to load it. Created models always have this time.
    pub load_timeout: Duration,
    /// The maximum number of concurrent requests.
    pub concurrency: usize,
    /// The maximum number of requests per second.
    pub rate: u32,
    /// What the audit topic keeps.
    pub audit: Audit,
}

impl Default for ModelConfig {
    fn default() -> Self {
        Self {
            url: None,
            key: None,
            timeout: Duration::from_secs(30),
            load_timeout: Duration::from_secs(300),
            concurrency: 4,
            rate: 10,
            audit: Audit::default(),
        }
    }
}
