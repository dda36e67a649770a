//! The settings of the HTTP sink.

use ottla_connect_core::{ConfigKey, ConfigType, ConnectorClass, ConnectorKind, Importance, Validator};

/// The connector as the runtime knows it.
pub(super) const CLASS: ConnectorClass = ConnectorClass {
    class: "io.aiven.kafka.connect.http.HttpSinkConnector",
    kind: ConnectorKind::Sink,
    version: "0.9.0",
    keys: KEYS,
    needs_java: |_| None,
};

#[rustfmt::skip]
pub(super) const KEYS: &[ConfigKey] = &[
    ConfigKey::new("http.url", ConfigType::String, "The URL to which the sink sends records in POST requests.").required().valid_if(Validator::Checked(url_error)),
    ConfigKey::new("http.authorization.type", ConfigType::String, "How requests are authorized: not at all (none), with the fixed header in http.headers.authorization (static), or with an OAuth 2.0 token (oauth2).").required().valid_if(Validator::OneOf(&["none", "oauth2", "static"])),
    ConfigKey::new("http.headers.authorization", ConfigType::Password, "The value of the Authorization header of every request, such as Bearer TOKEN."),
    ConfigKey::new("http.headers.content.type", ConfigType::String, "The value of the Content-Type header of every request.").importance(Importance::Low),
    ConfigKey::new("http.headers.additional", ConfigType::List, "Additional request headers, as a comma-separated list of NAME:VALUE.").with_default("").valid_if(Validator::Checked(headers_error)).importance(Importance::Low),
    ConfigKey::new("http.timeout", ConfigType::Int, "Maximum time in seconds that the sink waits for a response.").with_default("30").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("http.ssl.truststore.location", ConfigType::String, "The path of a trust store with the CA certificates to trust instead of the system's certificates.").importance(Importance::Low),
    ConfigKey::new("http.ssl.truststore.password", ConfigType::Password, "The password of the trust store.").importance(Importance::Low),
    ConfigKey::new("http.ssl.trust.all.certs", ConfigType::Boolean, "Whether the sink accepts any server certificate. If true, the connection is encrypted, but the server's identity is not verified.").with_default("false").importance(Importance::Low),
    ConfigKey::new("http.proxy.host", ConfigType::String, "The host name of the HTTP proxy.").importance(Importance::Low),
    ConfigKey::new("http.proxy.port", ConfigType::Int, "The port of the HTTP proxy.").with_default("-1").importance(Importance::Low),
    ConfigKey::new("oauth2.access.token.url", ConfigType::String, "The URL from which the sink requests OAuth tokens.").valid_if(Validator::Checked(url_error)).importance(Importance::High),
    ConfigKey::new("oauth2.client.id", ConfigType::String, "The client ID for OAuth token requests.").importance(Importance::High),
    ConfigKey::new("oauth2.client.secret", ConfigType::Password, "The client secret for OAuth token requests.").importance(Importance::High),
    ConfigKey::new("oauth2.client.scope", ConfigType::String, "The scope that the sink requests for its OAuth token.").importance(Importance::Low),
    ConfigKey::new("oauth2.client.authorization.mode", ConfigType::String, "Whether token requests carry the client ID and secret in a header (header) or in the request body (url).").with_default("HEADER").valid_if(Validator::OneOfAnyCase(&["header", "url"])),
    ConfigKey::new("oauth2.grant.type", ConfigType::String, "The grant type for OAuth token requests.").with_default("client_credentials").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.request.grant.type.property", ConfigType::String, "The name of the parameter that carries the grant type in OAuth token requests.").with_default("grant_type").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.request.client.id.property", ConfigType::String, "The name of the parameter that carries the client ID in OAuth token requests.").with_default("client_id").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.request.client.secret.property", ConfigType::String, "The name of the parameter that carries the client secret in OAuth token requests.").with_default("client_secret").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.response.token.property", ConfigType::String, "The name of the field that contains the token in the OAuth server's response.").with_default("access_token").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.token.renew.on.status.codes", ConfigType::List, "The HTTP status codes after which the sink requests a new OAuth token.").with_default("401").importance(Importance::Low),
    ConfigKey::new("behavior.on.null.values", ConfigType::String, "How to handle tombstones, for which no request is sent: skip them (ignore) or treat them as errors (fail). Aiven's connector does not have this setting.").with_default("fail").valid_if(Validator::OneOfAnyCase(&["ignore", "fail"])).importance(Importance::Low),
    ConfigKey::new("batching.enabled", ConfigType::Boolean, "Whether the sink may send several records in one request.").with_default("false").importance(Importance::High),
    ConfigKey::new("batch.max.size", ConfigType::Int, "Maximum number of records in one request if batching is enabled.").with_default("500").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("batch.prefix", ConfigType::String, "The text that precedes the first record of a batch, such as an opening bracket.").with_default("").importance(Importance::High),
    ConfigKey::new("batch.suffix", ConfigType::String, "The text that follows the last record of a batch. Write \\n for a line break.").with_default("\n").importance(Importance::High),
    ConfigKey::new("batch.separator", ConfigType::String, "The text that separates the records of a batch. Write \\n for a line break.").with_default("\n").importance(Importance::High),
    ConfigKey::new("max.retries", ConfigType::Int, "Number of retries of a failed request before the task is reported as failing. The task then restarts automatically.").with_default("1").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("retry.backoff.ms", ConfigType::Int, "Delay in milliseconds before the first retry of a failed request. The delay doubles with each further retry.").with_default("3000").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("kafka.retry.backoff.ms", ConfigType::Long, "No effect here: the runtime doubles the retry delay, up to one minute.").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("decimal.format", ConfigType::String, "Whether decimals are written in JSON as Base64 strings or as numbers.").with_default("BASE64").valid_if(Validator::OneOf(&["BASE64", "NUMERIC"])).importance(Importance::Low),
];

/// Variables such as `${env:URL}` have their values only in the task.
fn url_error(url: &str) -> Option<String> {
    let is_url = url.contains("${") || url.starts_with("http://") || url.starts_with("https://");
    (!is_url).then(|| "expected http://HOST:PORT/PATH or https://HOST:PORT/PATH".to_owned())
}

fn headers_error(headers: &str) -> Option<String> {
    let is_pair = |header: &str| {
        header.split_once(':').is_some_and(|(name, value)| !name.is_empty() && !value.is_empty())
    };
    let wrong = headers.split(',').map(str::trim).find(|header| !header.is_empty() && !is_pair(header))?;
    (!wrong.contains("${")).then(|| format!("{wrong:?} is not of the form NAME:VALUE"))
}
