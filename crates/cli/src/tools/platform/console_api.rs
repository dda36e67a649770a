//! Calls the API of a console as its own page does.

use std::io;
use std::time::Duration;

use ottla_http::ResourceUrl;
use ottla_service::ServiceClient;
use serde_json::Value;

/// Returns the status and the JSON of the response.
pub(crate) async fn request(
    client: &ServiceClient,
    method: &str,
    path: &str,
    body: Option<&Value>,
    limit: Duration,
) -> io::Result<(u16, Value)> {
    // It must equal the header `Host`, which always has the port.
    let origin = match client.locate(limit).await?.url().parse() {
        Ok(ResourceUrl::Http { is_encrypted: true, host, .. }) => format!("https://{host}"),
        Ok(ResourceUrl::Http { host, .. }) => format!("http://{host}"),
        _ => String::new(),
    };

    let headers = [("Content-Type", "application/json"), ("Origin", &*origin)];
    let body = body.map(Value::to_string).unwrap_or_default();
    let response = client.send(method, path, &headers, body.as_bytes(), limit).await?;
    Ok((response.status, serde_json::from_slice(&response.body).unwrap_or_default()))
}
