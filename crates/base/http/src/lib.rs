//! HTTP for all of Ottla: single requests ([`HttpRequest`]), many requests to one server ([`HttpClient`]) and, with the feature `server`,
//! the shell around a node's HTTP servers (`server`).
//!
//! The crate knows nothing of Kafka.

mod client;
mod connection;
pub mod percent;
mod proxy;
mod request;
mod retry_after;
#[cfg(feature = "server")]
pub mod server;
pub mod socket;
mod stream;
mod tls_stream;

pub use client::{Authorization, HttpClient, HttpClientError, HttpOptions};
pub use proxy::{Proxy, ProxyServer};
pub use request::{HttpRequest, HttpResponse, ResourceUrl, ResourceUrlError, TICKET_SCHEME};
pub use stream::HttpStream;
pub use tls_stream::{ClientTls, Transport, encrypt};

/// Names with these endings are not in the public DNS, so no foreign site can have one.
const PRIVATE_ENDINGS: [&str; 5] = [".local", ".localdomain", ".internal", ".home.arpa", ".svc"];
