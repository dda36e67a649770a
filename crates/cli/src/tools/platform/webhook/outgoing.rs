//! Lists, shows, tests and deletes webhooks that send.

use ottla_cli_frame::{Arguments, Column, Console, Stop, write_columns};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_connect::rest::escape;
use ottla_connectors_http::webhook::{OLD_SECRET, OLD_SECRET_UNTIL, SECRET, Signer};
use ottla_console::EmptyTails;
use ottla_io::now_ms;

use super::secret::random_text;
use super::settings_topic::SettingsTopic;
use super::show::{NONE, time};
use super::test::{TO, post};
use super::worker::{Outgoing, Worker, without_secret};

pub(super) async fn list(
    topics: &SettingsTopic,
    worker: &Worker,
    webhooks: &[Outgoing],
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut rows = Vec::new();
    for webhook in webhooks {
        let waiting =
            waiting(topics, worker, webhook).await?.map_or_else(|| NONE.to_owned(), |lag| lag.to_string());
        let problem = webhook.problem.clone().unwrap_or_default().replace('\n', " ");
        let [name, topic, url] = [&webhook.name, webhook.topic(), &webhook.shown_url()].map(str::to_owned);
        rows.push([name, topic, url, waiting, webhook.state.to_owned(), problem]);
    }
    let columns = [
        Column::Left("NAME"),
        Column::Left("TOPIC"),
        Column::Left("SENDS-TO"),
        Column::Right("LAG"),
        Column::Left("STATE"),
        Column::Left("PROBLEM"),
    ];
    Ok(write_columns(console.out(), columns, &rows)?)
}

pub(super) async fn list_json(
    topics: &SettingsTopic,
    worker: &Worker,
    webhooks: &[Outgoing],
) -> Result<Vec<serde_json::Value>, Stop> {
    let mut items = Vec::new();
    for webhook in webhooks {
        items.push(serde_json::json!({
            "name": webhook.name, "direction": "outgoing", "topic": webhook.topic(), "url": webhook.shown_url(),
            "lag": waiting(topics, worker, webhook).await?, "state": webhook.state, "problem": webhook.problem,
        }));
    }
    Ok(items)
}

/// How many records are still to be sent. None if the topic is gone.
async fn waiting(topics: &SettingsTopic, worker: &Worker, webhook: &Outgoing) -> Result<Option<i64>, Stop> {
    let Some(ends) = topics.ends(webhook.topic()).await? else { return Ok(None) };
    let committed = worker.offsets(&webhook.name).await?;
    let earliest = ends.keys().map(|partition| (partition.clone(), OffsetSpec::Earliest)).collect();
    let starts = topics.admin.list_offsets(earliest, IsolationLevel::default()).await;
    let mut unread = Vec::new();
    for (partition, end) in &ends {
        let start =
            starts.get(partition).and_then(|start| start.as_ref().ok()).map_or(0, |start| start.offset.0);
        unread.push((partition, committed.get(partition).map_or(start, |offset| start.max(*offset))..*end));
    }
    let tails = EmptyTails::find(&topics.admin, unread.clone()).await;
    unread.retain(|(partition, offsets)| !tails.contains(partition, offsets.start));
    Ok(Some(unread.iter().map(|(_, offsets)| (offsets.end - offsets.start).max(0)).sum()))
}

pub(super) async fn show(
    topics: &SettingsTopic,
    worker: &Worker,
    webhook: &Outgoing,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let place = |secret: &str| match variable_of(secret) {
        Some(name) => format!("in the variable {name}"),
        None => "in Kafka".to_owned(),
    };
    let mut secret = place(webhook.setting(SECRET));
    let until = webhook.setting(OLD_SECRET_UNTIL).parse().unwrap_or_default();
    if until > now_ms() {
        secret += &format!(", the old one {} until {}", place(webhook.setting(OLD_SECRET)), time(until));
    }
    let waiting = waiting(topics, worker, webhook).await?;
    let waiting = waiting.map_or_else(|| "the topic is gone".to_owned(), |lag| lag.to_string());
    let letters = webhook.setting("errors.deadletterqueue.topic.name");
    for (title, text) in [
        ("Topic", webhook.topic()),
        ("Sends to", &webhook.shown_url()),
        ("Secret", &secret),
        ("State", webhook.state),
        ("Problem", webhook.problem.as_deref().unwrap_or("none")),
        ("Lag", &waiting),
        ("Refused", &refused(topics, letters).await?),
    ] {
        writeln!(console.out(), "{title:9} {text}")?;
    }
    if webhook.state == "halted" {
        let name = &webhook.name;
        writeln!(console.out(), "After fixing the cause, resume with: ottla connector restart {name}")?;
    }
    Ok(())
}

/// How many records are in the topic for dead letters.
async fn refused(topics: &SettingsTopic, letters: &str) -> Result<String, Stop> {
    if !letters.is_empty() && !topics.may_read(letters).await? {
        return Ok(format!("unknown without the READ permission on the topic {letters}"));
    }
    let Some(ends) = topics.ends(letters).await? else { return Ok("none".to_owned()) };
    let wanted = ends.keys().map(|partition| (partition.clone(), OffsetSpec::Earliest)).collect();
    let starts = topics.admin.list_offsets(wanted, IsolationLevel::default()).await;
    let mut count: i64 = ends.values().sum();
    for start in starts.into_values() {
        count -= start?.offset.0;
    }
    if count == 0 {
        return Ok("none".to_owned());
    }
    Ok(format!("{count}, in {letters} with the cause in their headers: ottla consume {letters} --json"))
}

/// The environment variable of the worker that has the secret, if it is not in Kafka.
fn variable_of(secret: &str) -> Option<&str> {
    secret.strip_prefix("${env:")?.strip_suffix('}')
}

/// Sends a signed event from this machine.
pub(super) async fn test(
    arguments: &Arguments,
    webhook: &Outgoing,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let url = arguments.value(&TO)?.unwrap_or_else(|| webhook.url());
    let secret = |key: &str| match variable_of(webhook.setting(key)) {
        Some(name) => console.variable(name).ok_or_else(|| {
            Stop::Message(format!("The secret is in the variable {name} of the worker, and not here."))
        }),
        None => Ok(webhook.setting(key).to_owned()),
    };
    let old = match webhook.setting(OLD_SECRET_UNTIL).parse::<u64>() {
        Ok(until_ms) => Some((secret(OLD_SECRET)?, until_ms / 1000)),
        Err(_) => None,
    };
    let signer = Signer::new(&secret(SECRET)?, old.as_ref().map(|(secret, until)| (&**secret, *until)));
    let signer = signer.ok_or_else(|| Stop::Message("The webhook has no valid secret.".to_owned()))?;
    let (id, body) = (format!("msg_{}", random_text()), r#"{"type":"ottla.test"}"#);
    let seconds = u64::try_from(now_ms() / 1000).unwrap_or_default();
    let headers = [
        ("content-type", "application/json"),
        ("webhook-id", &id),
        ("webhook-timestamp", &seconds.to_string()),
        ("webhook-signature", &signer.sign(&id, seconds, body.as_bytes())),
    ];
    let status = post(url, None, &headers, body.as_bytes()).await?;
    let said = format!("{} has answered {status} to {body} from this machine.", without_secret(url));
    if !(200..300).contains(&status) {
        return Err(Stop::Message(said));
    }
    writeln!(console.out(), "{said}")?;
    Ok(())
}

pub(super) async fn delete(
    worker: &Worker,
    webhook: &Outgoing,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    worker.ask("DELETE", &format!("/connectors/{}", escape(&webhook.name)), None).await?;
    writeln!(console.out(), "The webhook {} is deleted. The topic {} stays.", webhook.name, webhook.topic())?;
    Ok(())
}
