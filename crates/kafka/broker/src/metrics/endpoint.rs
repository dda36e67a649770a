//! The endpoint for Prometheus: `GET /metrics`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use ottla_config::ServerConfig;
use ottla_http::server::{ConnectionOptions, Listener};
use tokio::sync::watch;

use super::{Format, text};
use crate::broker::Broker;

/// The endpoint cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} for metrics (ottla.metrics.listener): {source}")]
pub struct EndpointError {
    /// The address in the configuration.
    pub address: String,
    /// The cause.
    pub source: io::Error,
}

/// An open endpoint.
#[derive(Debug)]
pub struct MetricsEndpoint(Listener);

impl MetricsEndpoint {
    /// Opens the endpoint of `ottla.metrics.listener`, unless that is missing or empty.
    ///
    /// # Errors
    ///
    /// If the operating system refuses.
    pub fn bind(config: &ServerConfig) -> Result<Option<Self>, EndpointError> {
        let address = config.keys.metrics.ottla_metrics_listener.as_deref();
        let Some(address) = address.filter(|address| !address.is_empty()) else { return Ok(None) };
        let connections = ConnectionOptions { keepalive: true, ..ConnectionOptions::default() };
        let listener = Listener::bind(address);
        let mut listener =
            listener.map_err(|source| EndpointError { address: address.to_owned(), source })?;
        listener.allow_hosts(&config.http_hosts());
        Ok(Some(Self(listener.with_connections(connections))))
    }

    /// The address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Serves until `stop` is true.
    pub async fn serve(self, broker: Arc<Broker>, stop: watch::Receiver<bool>) -> io::Result<()> {
        let routes = Router::new().route("/metrics", get(metrics)).with_state(broker);
        self.0.answer(routes, stop).await
    }
}

async fn metrics(State(broker): State<Arc<Broker>>, headers: HeaderMap) -> Response {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let format = Format::preferred(&accepted.collect::<Vec<_>>().join(","));
    // With many partitions this takes long, and other tasks need this thread.
    match tokio::task::spawn_blocking(move || text(&broker, format)).await {
        Ok(text) => ([(header::CONTENT_TYPE, format.content_type())], text).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

impl Format {
    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// The format that the `Accept` header prefers. As with other exporters, OpenMetrics must be named explicitly.
    pub(super) fn preferred(accept: &str) -> Self {
        let weight = |wanted: &str| {
            let ranges = accept.split(',').filter_map(|range| {
                let mut parts = range.split(';').map(str::trim);
                let is_wanted = parts.next().is_some_and(|name| name.eq_ignore_ascii_case(wanted));
                let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok());
                is_wanted.then_some(weight.unwrap_or(1.0))
            });
            ranges.fold(0.0, f32::max)
        };
        let openmetrics = weight("application/openmetrics-text");
        if openmetrics > 0.0 && openmetrics >= weight("text/plain") { Self::OpenMetrics } else { Self::Text }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_by_accept_header() {
        let prometheus = "application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;\
            version=0.0.1;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        let cases = [
            ("", Format::Text),
            ("*/*", Format::Text),
            ("text/plain;version=0.0.4", Format::Text),
            (prometheus, Format::OpenMetrics),
            ("application/openmetrics-text; version=1.0.0", Format::OpenMetrics),
            ("text/plain, application/openmetrics-text;q=0.5", Format::Text),
            ("application/openmetrics-text;q=0", Format::Text),
        ];
        for (accept, format) in cases {
            assert_eq!(Format::preferred(accept), format, "{accept}");
        }
    }
}
