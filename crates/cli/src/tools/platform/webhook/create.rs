//! Creates and deletes webhooks, and changes their secrets.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions};
use ottla_gateway::webhook::{Handshake, Place, Secret, Settings, TopicKey, TopicState};
use ottla_io::now_ms;
use ottla_security::AccessFilter;
use ottla_wire::ErrorCode;

use super::options::{REPLACE, settings};
use super::secret::{random_text, secret};
use super::settings_topic::{SettingsTopic, existing};
use super::show::url_of;
use super::worker::Worker;

/// How long a node may take to start its listener once there is a webhook.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(6);

/// How long the old secret is accepted after a change.
pub(crate) const OLD_SECRET_MS: i64 = 24 * 3600 * 1000;

/// Room for the headers of an event beside its body.
const HEADER_BYTES: usize = 64 << 10;

const MESSAGE_BYTES_KEY: &str = "max.message.bytes";

pub(super) async fn create(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut settings = settings(arguments, name)?;
    let topic = SettingsTopic::open(arguments).await?;
    let before = topic.read().await?;
    if before.webhooks.contains_key(name) && !arguments.has(&REPLACE) {
        return Err(Stop::Message(format!(
            "The webhook {name} already exists. Use --replace to change its settings, or ottla webhook secret {name} to \
             change its secret."
        )));
    }
    let sending = match Worker::find(arguments, &topic.admin).await? {
        Some(worker) => worker.webhooks().await?,
        None => Vec::new(),
    };
    if sending.iter().any(|webhook| webhook.name == name) {
        return Err(Stop::Message(format!(
            "An outgoing webhook named {name} already exists: choose another name, and specify the sender with --preset."
        )));
    }
    settings.secrets = secret(arguments, &settings, console)?.map(Secret::new).into_iter().collect();
    if settings.preset.is_some_and(|preset| preset.handshake == Handshake::Subscription) {
        settings.verify_token.get_or_insert_with(random_text);
    }

    let stored =
        store(&topic, &settings, before.webhooks.get(name).and_then(|before| before.as_ref().ok())).await?;
    if stored.has_new_topic {
        writeln!(console.out(), "The topic {} is created.", settings.topic)?;
    }
    stored.size_limit.iter().try_for_each(|note| writeln!(console.out(), "Note: {note}"))?;
    writeln!(console.out(), "The webhook {name} writes to {}.", settings.topic)?;
    console.flush()?;
    let state = with_listener(&topic).await?;
    write_next_steps(&settings, &state, console)
}

/// What the user should know of a webhook that has been stored.
pub(crate) struct Stored {
    has_new_topic: bool,
    /// Says that its topic refuses events which the webhook accepts.
    pub(crate) size_limit: Option<String>,
}

/// Stores a webhook, with its topic and its ACL. `before` are its former settings.
pub(crate) async fn store(
    topic: &SettingsTopic,
    settings: &Settings,
    before: Option<&Settings>,
) -> Result<Stored, Stop> {
    topic.ensure_itself().await?;
    let length = settings.max_bytes + HEADER_BYTES;
    let has_new_topic = topic.ensure(&settings.topic, &[(MESSAGE_BYTES_KEY, &length.to_string())]).await?;
    let limit = message_bytes_max(topic, &settings.topic).await.filter(|limit| *limit < settings.max_bytes);
    let size_limit = limit.map(|limit| {
        format!(
            "{0} refuses events above {limit} bytes. To raise that: ottla configs --alter --topic {0} --add-config {MESSAGE_BYTES_KEY}={length}",
            settings.topic
        )
    });

    if let Some(before) = before.filter(|before| before.topic != settings.topic) {
        forbid(topic, before).await?;
    }
    if !before.map_or_else(|| topic.makes_owner(), |before| before.owner.is_some()) {
        allow(topic, settings).await?;
    }
    topic.write(&[(TopicKey::Settings(settings.name.clone()), Some(settings))]).await?;
    Ok(Stored { has_new_topic, size_limit })
}

/// The longest record that a topic takes; none if the user may not read its configuration.
async fn message_bytes_max(topic: &SettingsTopic, name: &str) -> Option<usize> {
    let resource = ConfigResource::new(ConfigResourceType::Topic, name.to_owned());
    let described = topic.admin.describe_configs(&[resource], &DescribeConfigsOptions::default()).await;
    let mut entries = described.into_values().next()?.ok()?.into_iter();
    entries.find(|entry| entry.name == MESSAGE_BYTES_KEY)?.value?.parse().ok()
}

/// What the topic says once a node has a listener, or after a while without one.
async fn with_listener(topic: &SettingsTopic) -> Result<TopicState, Stop> {
    let deadline = Instant::now() + LISTENER_TIMEOUT;
    loop {
        let state = topic.read().await?;
        if !state.listeners.is_empty() || Instant::now() > deadline {
            return Ok(state);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn write_next_steps(settings: &Settings, state: &TopicState, console: &mut Console<'_>) -> Result<(), Stop> {
    let name = &settings.name;
    let sender = settings.preset.map_or("the sender", |preset| preset.vendor);
    match (&settings.public_url, url_of(settings, state)) {
        (_, None) => writeln!(
            console.out(),
            "No node listens for webhooks yet: set ottla.webhook.listener=127.0.0.1:8084 in a node's configuration."
        )?,
        (Some(url), Some(_)) => writeln!(console.out(), "URL for {sender}: {url}")?,
        (None, Some(url)) => {
            writeln!(console.out(), "URL on this machine: {url}")?;
            writeln!(
                console.out(),
                "URL for {sender}: the address of an HTTPS proxy that forwards requests to the node, such as \
                 https://hooks.example.com/{name}"
            )?;
        }
    }
    if let Some(token) = &settings.verify_token {
        writeln!(console.out(), "Verify token for {sender}: {token}")?;
    }
    if settings.max_bytes > Settings::MAX_BYTES {
        let megabytes = settings.max_bytes.div_ceil(1 << 20);
        writeln!(
            console.out(),
            "Note: a proxy must accept large events; in nginx, set client_max_body_size {megabytes}m."
        )?;
    }
    settings.loss_warnings().iter().try_for_each(|warning| writeln!(console.out(), "Note: {warning}"))?;
    writeln!(console.out(), "Try it: ottla webhook test {name}")?;
    Ok(())
}

pub(super) async fn change_secret(
    arguments: &Arguments,
    name: &str,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let topic = SettingsTopic::open(arguments).await?;
    let mut settings = existing(&topic.read().await?, name)?;
    let Some(place) = secret(arguments, &settings, console)? else {
        return Err(Stop::Message(format!("{name} accepts unsigned events and needs no secret.")));
    };
    settings.secrets = changed(settings.secrets, place, now_ms());
    topic.write(&[(TopicKey::Settings(name.to_owned()), Some(&settings))]).await?;
    writeln!(console.out(), "{name} accepts the new secret now, and the old one for another 24 hours.")?;
    Ok(())
}

/// The new secret, and the one before for another day.
pub(crate) fn changed(secrets: Vec<Secret>, place: Place, now_ms: i64) -> Vec<Secret> {
    let old = secrets.into_iter().find(|secret| secret.until_ms.is_none() && secret.place != place);
    let old = old.map(|secret| Secret { until_ms: Some(now_ms + OLD_SECRET_MS), ..secret });
    [Secret::new(place)].into_iter().chain(old).collect()
}

pub(crate) async fn delete(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let topic = SettingsTopic::open(arguments).await?;
    let state = topic.read().await?;
    let settings = match state.webhooks.get(name) {
        // What cannot be read can be deleted.
        Some(Err(_)) => None,
        _ => Some(existing(&state, name)?),
    };
    let records: Vec<_> = state.keys_of(name).into_iter().map(|key| (key, None)).collect();
    // This comes first, since it may be refused.
    if let Some(settings) = &settings {
        forbid(&topic, settings).await?;
    }
    topic.write(&records).await?;
    let kept = settings.map_or_else(String::new, |settings| format!(" The topic {} stays.", settings.topic));
    writeln!(console.out(), "The webhook {name} is deleted.{kept}")?;
    Ok(())
}

/// The rule by which the webhook's user may write to its topic.
/// Allows the webhook to write to its topic. The user must have the right to do so, and thus opens no door that is closed to them.
async fn allow(topic: &SettingsTopic, settings: &Settings) -> Result<(), Stop> {
    let created = topic.admin.create_acls(&BTreeSet::from([settings.rule()])).await;
    match created.into_values().find_map(Result::err) {
        Some(error) if error.code() != ErrorCode::SecurityDisabled => Err(error.into()),
        // Without an authorizer everything is allowed.
        _ => Ok(()),
    }
}

async fn forbid(topic: &SettingsTopic, settings: &Settings) -> Result<(), Stop> {
    if settings.owner.is_some() {
        return Ok(());
    }
    let deleted = topic.admin.delete_acls(&[AccessFilter::from(settings.rule())]).await;
    let problem = match deleted {
        Ok(results) => results.into_iter().find_map(Result::err),
        Err(error) => Some(error),
    };
    match problem {
        Some(error) if error.code() != ErrorCode::SecurityDisabled => Err(error.into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_secret_is_valid_for_a_day() {
        let here = |text: &str| Place::Here(text.to_owned());
        let first = vec![Secret::new(here("a"))];
        let second = changed(first, here("b"), 5);
        assert_eq!(
            second,
            [Secret::new(here("b")), Secret { place: here("a"), until_ms: Some(5 + OLD_SECRET_MS) }]
        );
        let third = changed(second, here("c"), 6);
        assert_eq!(third[1], Secret { place: here("b"), until_ms: Some(6 + OLD_SECRET_MS) });
        assert_eq!(changed(vec![Secret::new(here("a"))], here("a"), 5), [Secret::new(here("a"))]);
    }
}
