//! Sends a signed event to a webhook, and shows the record that it becomes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use ottla_cli_frame::{Arguments, ClientProperties, Console, OptionSpec, Stop, tls_of};
use ottla_client::TopicPartition;
use ottla_gateway::webhook::{NAME_HEADER, Place, Proof, Sample, Settings, sample};
use ottla_http::{HttpRequest, ResourceUrl};
use ottla_io::now_ms;
use ottla_record::Offset;
use ottla_tls::rustls::ClientConfig;

use super::secret::random_text;
use super::settings_topic::{SettingsTopic, existing, failed};
use super::show::url_of;

pub(super) const TO: OptionSpec = OptionSpec::value(
    "to",
    "URL",
    "With send: the URL that receives the records. With test: the URL to send the test event to, such as a proxy; \
     defaults to a node's webhook listener.",
);

/// The longest wait for an answer, and then for the record or for the cause of a refusal.
const TIMEOUT: Duration = Duration::from_secs(12);

pub(super) async fn test(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let topic = SettingsTopic::open(arguments).await?;
    let state = topic.read().await?;
    let settings = existing(&state, name)?;
    let url = match arguments.value(&TO)? {
        Some(url) => url.to_owned(),
        None => url_of(&settings, &state).ok_or_else(|| {
            Stop::Message(
                "No node listens for webhooks: set ottla.webhook.listener in a node's configuration."
                    .to_owned(),
            )
        })?,
    };
    let secret = known_secret(&settings, console)?;
    let signed_url = settings.public_url.as_deref().unwrap_or(&url);
    let id = format!("ottla-test-{}", random_text());
    let sample = sample(&settings, &secret, &id, signed_url, now_ms());
    let sample = sample.map_err(|refusal| Stop::Message(refusal.to_string()))?;
    let ends = topic.ends(&settings.topic).await?.unwrap_or_default();
    let begun = (Instant::now(), now_ms());
    // A proxy has a certificate of a public authority, which the trust store of the cluster may lack.
    let is_node = state.listeners.values().any(|listener| url.starts_with(&format!("{listener}/")));
    let tls = (is_node && url.starts_with("https://")).then(|| arguments.client_properties());
    let tls = tls.transpose()?.as_ref().map(tls_of).transpose()?;
    let status = post(&url, tls, &headers_of(&sample), sample.body.as_bytes()).await?;
    let elapsed = begun.0.elapsed().as_millis();
    if status == 200 {
        writeln!(console.out(), "{url} has answered 200 after {elapsed} ms.")?;
        return show_record(&topic, &settings, &sample.body, &ends, console).await;
    }
    let cause = cause(&topic, name, begun.1).await?;
    let cause = cause.unwrap_or_else(|| "see the node's log for the cause".to_owned());
    Err(Stop::Message(format!("{url} has answered {status}: {cause}")))
}

fn headers_of(sample: &Sample) -> Vec<(&str, &str)> {
    let headers = sample.headers.iter();
    headers.filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?))).collect()
}

/// Without `tls`, an encrypted URL needs a certificate that the machine trusts.
pub(super) async fn post(
    url: &str,
    tls: Option<Arc<ClientConfig>>,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Result<u16, Stop> {
    let wrong = || Stop::Usage(format!("{url} is not a valid URL; expected http://HOST:PORT/NAME."));
    let Ok(ResourceUrl::Http { is_encrypted, host, target }) = url.parse() else { return Err(wrong()) };
    let tls = match tls {
        None if is_encrypted => Some(tls_of(&ClientProperties::new())?),
        tls => tls,
    };
    let request = HttpRequest { method: "POST", host: &host, target: &target, headers, body };
    let answer = request.send_protected(&tls, TIMEOUT).await;
    Ok(answer.with_context(|| format!("{} does not answer", super::worker::without_secret(url)))?.status)
}

/// The secret, if this machine has it.
fn known_secret(settings: &Settings, console: &Console<'_>) -> Result<String, Stop> {
    let unknown = |place: &str| {
        Stop::Message(format!(
            "The secret is in {place} of the nodes, and not here. Run the test on a node, as its user."
        ))
    };
    match settings.secrets.first().map(|secret| &secret.place) {
        Some(Place::Here(secret)) => Ok(secret.clone()),
        Some(Place::File(path)) => {
            let secret = std::fs::read_to_string(path).map_err(|_| unknown(&format!("the file {path}")))?;
            Ok(secret.trim_end_matches(['\r', '\n']).to_owned())
        }
        Some(Place::Variable(name)) => {
            console.variable(name).ok_or_else(|| unknown(&format!("the variable {name}")))
        }
        None if settings.proof == Proof::Unsigned => Ok(String::new()),
        None => Err(Stop::Message("The webhook has no secret.".to_owned())),
    }
}

async fn show_record(
    topic: &SettingsTopic,
    settings: &Settings,
    body: &str,
    ends: &BTreeMap<TopicPartition, i64>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut consumer = topic.consumer()?;
    consumer.assign(ends.keys().cloned()).await.map_err(failed)?;
    for (partition, end) in ends {
        consumer.seek(partition, Offset(*end)).map_err(failed)?;
    }
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        for record in consumer.poll(Duration::from_secs(1)).await.map_err(failed)?.iter() {
            let is_ours = |(name, value): (&[u8], Option<&[u8]>)| {
                name == NAME_HEADER.as_bytes() && value == Some(settings.name.as_bytes())
            };
            if record.value() != Some(body.as_bytes()) || !record.headers().any(is_ours) {
                continue;
            }
            let text = |bytes: Option<&[u8]>| {
                bytes.map_or_else(|| "none".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
            };
            writeln!(
                console.out(),
                "{}-{} at offset {}:",
                record.topic(),
                record.partition(),
                record.offset()
            )?;
            writeln!(console.out(), "  key    {}", text(record.key()))?;
            writeln!(console.out(), "  value  {}", text(record.value()))?;
            for (name, value) in record.headers() {
                writeln!(console.out(), "  header {}: {}", String::from_utf8_lossy(name), text(value))?;
            }
            return Ok(());
        }
    }
    Err(Stop::Message(format!("The record does not appear in {}.", settings.topic)))
}

/// Why a node has refused the request, once it reports that.
async fn cause(topic: &SettingsTopic, name: &str, since_ms: i64) -> Result<Option<String>, Stop> {
    let deadline = Instant::now() + TIMEOUT / 2;
    while Instant::now() < deadline {
        let journal = topic.read().await?.journal(name);
        if let Some(refused) = journal.refused.iter().rev().find(|refused| refused.at_ms >= since_ms) {
            return Ok(Some(refused.cause.clone()));
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    Ok(None)
}
