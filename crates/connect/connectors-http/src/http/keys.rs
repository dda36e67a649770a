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
    ConfigKey::new("http.url", ConfigType::String, "The URL that takes the records, by POST.").required().valid_if(Validator::Checked(url_error)),
    ConfigKey::new("http.authorization.type", ConfigType::String, "How requests are authorized: none, static for the header in http.headers.authorization, or oauth2.").required().valid_if(Validator::OneOf(&["none", "oauth2", "static"])),
    ConfigKey::new("http.headers.authorization", ConfigType::Password, "The header Authorization of all requests, such as Bearer TOKEN."),
    ConfigKey::new("http.headers.content.type", ConfigType::String, "The header Content-Type of all requests.").importance(Importance::Low),
    ConfigKey::new("http.headers.additional", ConfigType::List, "Further headers, as NAME:VALUE with commas between them.").with_default("").valid_if(Validator::Checked(headers_error)).importance(Importance::Low),
    ConfigKey::new("http.timeout", ConfigType::Int, "How many seconds the server may take to answer.").with_default("30").valid_if(Validator::AtLeast(1)).importance(Importance::Low),
    ConfigKey::new("http.ssl.truststore.location", ConfigType::String, "A trust store with the certificates to accept, instead of the system's.").importance(Importance::Low),
    ConfigKey::new("http.ssl.truststore.password", ConfigType::Password, "The password of the trust store.").importance(Importance::Low),
    ConfigKey::new("http.ssl.trust.all.certs", ConfigType::Boolean, "Whether any certificate is accepted. Then the connection is encrypted, but may lead to someone else.").with_default("false").importance(Importance::Low),
    ConfigKey::new("http.proxy.host", ConfigType::String, "The host of a proxy.").importance(Importance::Low),
    ConfigKey::new("http.proxy.port", ConfigType::Int, "The port of the proxy.").with_default("-1").importance(Importance::Low),
    ConfigKey::new("oauth2.access.token.url", ConfigType::String, "The URL that issues tokens.").valid_if(Validator::Checked(url_error)).importance(Importance::High),
    ConfigKey::new("oauth2.client.id", ConfigType::String, "The name of the client in requests for tokens.").importance(Importance::High),
    ConfigKey::new("oauth2.client.secret", ConfigType::Password, "The client's secret.").importance(Importance::High),
    ConfigKey::new("oauth2.client.scope", ConfigType::String, "The scope of the token.").importance(Importance::Low),
    ConfigKey::new("oauth2.client.authorization.mode", ConfigType::String, "Whether the client's name and secret are sent as a header or in the body (url).").with_default("HEADER").valid_if(Validator::OneOfAnyCase(&["header", "url"])),
    ConfigKey::new("oauth2.grant.type", ConfigType::String, "The grant type of requests for tokens.").with_default("client_credentials").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.request.grant.type.property", ConfigType::String, "The name of the grant type in requests for tokens.").with_default("grant_type").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.request.client.id.property", ConfigType::String, "The name of the client's name in requests for tokens.").with_default("client_id").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.request.client.secret.property", ConfigType::String, "The name of the secret in requests for tokens.").with_default("client_secret").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.response.token.property", ConfigType::String, "The name of the token in the answer.").with_default("access_token").valid_if(Validator::NonEmpty).importance(Importance::Low),
    ConfigKey::new("oauth2.token.renew.on.status.codes", ConfigType::List, "Statuses of answers after which a new token is fetched.").with_default("401").importance(Importance::Low),
    ConfigKey::new("behavior.on.null.values", ConfigType::String, "What happens to records without a value, which make no request: ignore or fail. Aiven's connector lacks this key.").with_default("fail").valid_if(Validator::OneOfAnyCase(&["ignore", "fail"])).importance(Importance::Low),
    ConfigKey::new("batching.enabled", ConfigType::Boolean, "Whether a request may have several records.").with_default("false").importance(Importance::High),
    ConfigKey::new("batch.max.size", ConfigType::Int, "How many records a request has at most.").with_default("500").valid_if(Validator::AtLeast(1)),
    ConfigKey::new("batch.prefix", ConfigType::String, "What stands before the first record of a batch, such as [.").with_default("").importance(Importance::High),
    ConfigKey::new("batch.suffix", ConfigType::String, "What stands behind the last record of a batch; \\n is a line end.").with_default("\n").importance(Importance::High),
    ConfigKey::new("batch.separator", ConfigType::String, "What stands between the records of a batch; \\n is a line end.").with_default("\n").importance(Importance::High),
    ConfigKey::new("max.retries", ConfigType::Int, "How often a failed request is repeated before the task counts as failing. It starts again by itself.").with_default("1").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("retry.backoff.ms", ConfigType::Int, "The time in milliseconds before the first repetition. It doubles.").with_default("3000").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("kafka.retry.backoff.ms", ConfigType::Long, "No effect here: the runtime doubles its pauses up to a minute.").valid_if(Validator::AtLeast(0)),
    ConfigKey::new("decimal.format", ConfigType::String, "How decimals are written in JSON.").with_default("BASE64").valid_if(Validator::OneOf(&["BASE64", "NUMERIC"])).importance(Importance::Low),
];

/// Variables such as `${env:URL}` have their values only in the task.
fn url_error(url: &str) -> Option<String> {
    let is_url = url.contains("${") || url.starts_with("http://") || url.starts_with("https://");
    (!is_url).then(|| "http://HOST:PORT/PATH or https://HOST:PORT/PATH would be right".to_owned())
}

fn headers_error(headers: &str) -> Option<String> {
    let is_pair = |header: &str| {
        header.split_once(':').is_some_and(|(name, value)| !name.is_empty() && !value.is_empty())
    };
    let wrong = headers.split(',').map(str::trim).find(|header| !header.is_empty() && !is_pair(header))?;
    (!wrong.contains("${")).then(|| format!("{wrong:?} is not of the form NAME:VALUE"))
}
