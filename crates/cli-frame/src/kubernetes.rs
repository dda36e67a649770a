//! Reads secrets from the API of Kubernetes, as the pod's service account. Strimzi passes a node its certificates like this.

use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context, anyhow, bail, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ottla_config::HostPort;
use ottla_http::HttpRequest;
use ottla_tls::TlsSettings;
use serde_json::Value;

/// Where Kubernetes puts the token of the service account, and the authority of its API.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const LIMIT: Duration = Duration::from_secs(10);

/// The value of a key in the secret `NAMESPACE/NAME`, or `NAME` in the pod's namespace. A key such as `*.crt` stands for all
/// that match, one after the other.
pub(super) fn read_secret(secret: &str, key: &str) -> Result<String, String> {
    // The caller may be within a runtime already.
    let fetched = thread::scope(|scope| scope.spawn(|| fetch(secret)).join());
    let fetched = fetched.unwrap_or_else(|_| Err(anyhow!("the request has failed")));
    fetched.and_then(|found| value(&found, key)).map_err(|error| format!("secret {secret}: {error:#}"))
}

fn fetch(secret: &str) -> anyhow::Result<Value> {
    let variable = |name: &str| {
        env::var(name)
            .map_err(|_| anyhow!("{name} is not set: this process is not running in a Kubernetes pod"))
    };
    let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
    let server =
        HostPort { host, port: port.parse().context("KUBERNETES_SERVICE_PORT is not a valid port")? }
            .to_string();
    let read = |name: &str| {
        let text = fs::read_to_string(format!("{ACCOUNT}/{name}"));
        text.map(|text| text.trim().to_owned()).with_context(|| format!("cannot read {ACCOUNT}/{name}"))
    };
    let target = match secret.split_once('/') {
        Some((namespace, name)) => target(namespace, name)?,
        None => target(&read("namespace")?, secret)?,
    };
    let tls = TlsSettings::from_keys(|key| match key {
        "ssl.truststore.type" => Ok(Some("PEM".to_owned())),
        "ssl.truststore.certificates" => read("ca.crt").map(Some),
        _ => Ok(None),
    })?;
    let authorization = format!("Bearer {}", read("token")?);
    let headers = [("Authorization", authorization.as_str()), ("Accept", "application/json")];
    let request = HttpRequest { method: "GET", host: &server, target: &target, headers: &headers, body: &[] };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let response = runtime.block_on(request.send_protected(&Some(tls.client()?), LIMIT));
    let response = response.with_context(|| format!("the Kubernetes API at {server} does not respond"))?;
    match response.status {
        200 => serde_json::from_slice(&response.body).context("the Kubernetes API did not return JSON"),
        401 | 403 => bail!(
            "the pod's service account may not read it; it needs a role with the verb get for this secret"
        ),
        404 => bail!("there is no such secret"),
        status => bail!("the Kubernetes API returned the status {status}"),
    }
}

fn target(namespace: &str, name: &str) -> anyhow::Result<String> {
    let is_name = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-.".contains(letter))
    };
    ensure!(is_name(namespace) && is_name(name), "expected ${{PROVIDER:NAMESPACE/NAME:KEY}}");
    Ok(format!("/api/v1/namespaces/{namespace}/secrets/{name}"))
}

fn value(secret: &Value, key: &str) -> anyhow::Result<String> {
    let matches = |name: &str| match key.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => name == key,
    };
    let mut values = Vec::new();
    for (name, encoded) in secret["data"].as_object().into_iter().flatten().filter(|(name, _)| matches(name))
    {
        let bytes = encoded.as_str().and_then(|encoded| BASE64_STANDARD.decode(encoded).ok());
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        values.push(text.with_context(|| format!("its key {name} does not contain text"))?);
    }
    ensure!(!values.is_empty(), "it has no key {key}");
    Ok(values.join("\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_are_decoded_and_patterns_joined() {
        let secret = json!({"data": {"ca.crt": "bmV3", "ca-2025.crt": "b2xk", "ca.p12": "/w=="}});
        assert_eq!(value(&secret, "ca.crt").unwrap(), "new");
        assert_eq!(value(&secret, "*.crt").unwrap(), "new\nold");
        assert_eq!(value(&secret, "ca.key").unwrap_err().to_string(), "it has no key ca.key");
        assert_eq!(value(&secret, "ca.p12").unwrap_err().to_string(), "its key ca.p12 does not contain text");
    }

    #[test]
    fn names_cannot_lead_to_other_resources() {
        assert_eq!(target("shop", "kafka-0").unwrap(), "/api/v1/namespaces/shop/secrets/kafka-0");
        for name in ["", "..", "a/b", "a?watch=1"] {
            assert!(target("shop", name).is_err() && target(name, "a").is_err(), "{name}");
        }
    }
}
