//! The settings of a task that sends records by HTTP.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskError};
use ottla_connect_data::json::{DecimalFormat, JsonConverter, JsonOptions};
use ottla_connect_data::topics::Settings;
use ottla_http::{HttpClient, HttpOptions, Proxy, ProxyServer};
use ottla_tls::rustls::ClientConfig;
use ottla_tls::{TlsError, TlsSettings};

use super::keys::KEYS;
use super::masking::client;
use super::oauth2::{ClientForm, Tokens};
use super::request::Framing;
use super::verdict::Attempts;

/// What a task needs to send records.
pub(super) struct HttpSettings {
    pub(super) client: HttpClient,
    pub(super) tokens: Option<Tokens>,
    /// The most records of a request, and what stands between them; none if each record has its own request.
    pub(super) batches: Option<(usize, Framing)>,
    pub(super) attempts: Attempts,
    /// Whether records without a value are left out, and not refused.
    pub(super) ignores_nulls: bool,
    pub(super) converter: JsonConverter,
}

impl HttpSettings {
    /// Reads the settings and the trust store.
    pub(super) fn read(settings: &Settings) -> Result<Self, TaskError> {
        let values = KeyValues::new(KEYS, settings)?;
        let stop = |cause: String| TaskError::Stop(cause);
        let options = HttpOptions {
            tls: tls(&values)?,
            answer_limit: Duration::from_secs(values.number("http.timeout")),
            proxy: proxy(&values, "http.proxy", None)?,
            ..HttpOptions::default()
        };
        let tokens = match values.text("http.authorization.type") {
            "oauth2" => Some(Tokens::new(
                client_form(&values)?,
                values.text("oauth2.access.token.url"),
                options.clone(),
            )?),
            _ => None,
        };
        let options = HttpOptions { headers: headers(&values)?, ..options };
        let client = client("http.url", values.text("http.url"), options)?;
        let decimal_format: DecimalFormat =
            values.text("decimal.format").parse().unwrap_or(DecimalFormat::Base64);
        let json = JsonOptions {
            schemas_enable: false,
            decimal_format,
            replace_null_with_default: false,
            ..JsonOptions::default()
        };
        Ok(Self {
            client,
            tokens,
            batches: values.is_true("batching.enabled").then(|| {
                let framing = Framing {
                    prefix: unescaped(values.raw("batch.prefix")),
                    separator: unescaped(values.raw("batch.separator")),
                    suffix: unescaped(values.raw("batch.suffix")),
                };
                (values.number("batch.max.size"), framing)
            }),
            attempts: Attempts {
                left: values.number("max.retries"),
                pause: Duration::from_millis(values.number("retry.backoff.ms")),
            },
            ignores_nulls: values.text("behavior.on.null.values").eq_ignore_ascii_case("ignore"),
            converter: JsonConverter::new(json).map_err(|error| stop(error.to_string()))?,
        })
    }
}

/// The proxy that `PREFIX.host` and `PREFIX.port` name, or else that of the environment.
pub fn proxy(values: &KeyValues<'_>, prefix: &str, login: Option<(&str, &str)>) -> Result<Proxy, TaskError> {
    let Some(host) = values.optional(&format!("{prefix}.host")) else { return Ok(Proxy::Environment) };
    match values.number(&format!("{prefix}.port")) {
        0 => Err(TaskError::Stop(format!("{prefix}.host requires {prefix}.port, a number from 1 to 65535"))),
        port => Ok(Proxy::Server(ProxyServer::new(host, port, login))),
    }
}

/// TLS as Kafka's keys behind a prefix say it; empty ones count as absent.
pub(crate) fn prefixed_tls(
    settings: &Settings,
    prefix: &str,
    trusts_all: bool,
) -> Result<Option<Arc<ClientConfig>>, TaskError> {
    let value = |name: &str| {
        let value = settings.get(&format!("{prefix}{name}")).map(|value| value.trim().to_owned());
        let may_be_empty = name == "ssl.endpoint.identification.algorithm";
        Ok::<_, TlsError>(value.filter(|value| may_be_empty || !value.is_empty()))
    };
    let has_any =
        settings.keys().any(|key| key.strip_prefix(prefix).is_some_and(|key| key.starts_with("ssl.")));
    let keys = TlsSettings::from_keys(value).map_err(|error| TaskError::Stop(error.to_string()))?;
    let config = match (trusts_all, has_any) {
        (true, _) => keys.unchecked_client().map(Some),
        (false, true) => keys.client().map(Some),
        (false, false) => Ok(None),
    };
    config.map_err(|error| TaskError::Stop(format!("{prefix}{error}")))
}

fn tls(values: &KeyValues<'_>) -> Result<Option<Arc<ClientConfig>>, TaskError> {
    let settings = TlsSettings {
        truststore_location: values.optional("http.ssl.truststore.location").map(str::to_owned),
        truststore_password: values.optional("http.ssl.truststore.password").map(str::to_owned),
        endpoint_identification_algorithm: "https".to_owned(),
        ..TlsSettings::default()
    };
    let config = match (values.is_true("http.ssl.trust.all.certs"), &settings.truststore_location) {
        (true, _) => settings.unchecked_client().map(Some),
        (false, Some(_)) => settings.client().map(Some),
        (false, None) => Ok(None),
    };
    config.map_err(|error| TaskError::Stop(format!("http.{error}")))
}

fn headers(values: &KeyValues<'_>) -> Result<Vec<(String, String)>, TaskError> {
    let pair = |header: &str| {
        let (name, value) = header.split_once(':').unwrap_or((header, ""));
        (name.trim().to_owned(), value.trim().to_owned())
    };
    let mut headers: Vec<_> = values.list("http.headers.additional").map(pair).collect();
    if let Some(content_type) = values.optional("http.headers.content.type") {
        headers.push(("Content-Type".to_owned(), content_type.to_owned()));
    }
    let kind = values.text("http.authorization.type");
    match (values.optional("http.headers.authorization"), kind) {
        (Some(value), "static") => headers.push(("Authorization".to_owned(), value.to_owned())),
        (None, "static") => {
            let cause = "http.authorization.type=static needs http.headers.authorization";
            return Err(TaskError::Stop(cause.to_owned()));
        }
        (Some(_), "none") => {
            let cause = "http.headers.authorization applies only with http.authorization.type=static";
            return Err(TaskError::Stop(cause.to_owned()));
        }
        _ => {}
    }
    Ok(headers)
}

fn client_form(values: &KeyValues<'_>) -> Result<ClientForm, TaskError> {
    let needed = ["oauth2.access.token.url", "oauth2.client.id", "oauth2.client.secret"];
    if let Some(missing) = needed.iter().find(|key| values.optional(key).is_none()) {
        return Err(TaskError::Stop(format!("http.authorization.type=oauth2 needs {missing}")));
    }
    let text = |key: &str| values.text(key).to_owned();
    Ok(ClientForm {
        grant_type: (text("oauth2.request.grant.type.property"), text("oauth2.grant.type")),
        id: (text("oauth2.request.client.id.property"), text("oauth2.client.id")),
        secret: (text("oauth2.request.client.secret.property"), text("oauth2.client.secret")),
        scope: values.optional("oauth2.client.scope").map(str::to_owned),
        is_in_body: values.text("oauth2.client.authorization.mode").eq_ignore_ascii_case("url"),
        token_property: text("oauth2.response.token.property"),
        renewing: values
            .list("oauth2.token.renew.on.status.codes")
            .filter_map(|status| status.parse().ok())
            .collect(),
    })
}

/// Line ends and tabs that are written with a backslash, as on command lines.
fn unescaped(text: &str) -> String {
    text.replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t")
}
