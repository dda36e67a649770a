//! Creates webhooks that send the records of a topic, and changes their secrets.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_cli_frame::random::random_bytes;
use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{ClientError, OffsetAndMetadata, TopicPartition};
use ottla_connectors_http::webhook::{CLASS_NAME, OLD_SECRET, OLD_SECRET_UNTIL, SECRET, SENDS_KEY, URL};
use ottla_http::ResourceUrl;
use ottla_io::now_ms;
use ottla_record::Offset;
use ottla_wire::ErrorCode;
use serde_json::{Map, Value, json};

use super::create::OLD_SECRET_MS;
use super::options::{REPLACE, SECRET_ENV, SECRET_FILE, TOPIC};
use super::settings_topic::SettingsTopic;
use super::test::TO;
use super::worker::{Outgoing, Worker};

pub(super) const GIVE_UP: OptionSpec = OptionSpec::value(
    "give-up",
    "DURATION",
    "With send: how long to retry a failed delivery before the record goes to the dead-letter topic.",
)
.with_default("24h");
pub(super) const FROM_BEGINNING: OptionSpec =
    OptionSpec::flag("from-beginning", "With send: also send the records that are already in the topic.");
pub(super) const NO_KEY: OptionSpec =
    OptionSpec::flag("no-key", "With send: omit the HTTP header ottla-key, which contains the record key.");
pub(super) const FORMAT: OptionSpec = OptionSpec::value(
    "format",
    "NAME",
    "With send: the format of values that have a schema in the registry (avro, protobuf or json-schema). The values are \
     sent as JSON.",
);
pub(super) const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "With --format: the URL at which the Connect worker reaches the schema registry. Defaults to the registry on the \
     worker's node.",
);

const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";

pub(super) async fn send(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut settings = settings(arguments)?;
    let (topic, url) = (text(&settings, "topics"), text(&settings, URL));
    let topics = SettingsTopic::open(arguments).await?;
    let worker = Worker::open(arguments, &topics.admin).await?;
    if topics.read_if_allowed().await?.unwrap_or_default().webhooks.contains_key(name) {
        return Err(Stop::Message(format!(
            "An incoming webhook named {name} already exists: choose another name for the outgoing webhook."
        )));
    }
    let before = worker.webhooks().await?.into_iter().find(|webhook| webhook.name == name);
    if before.is_some() && !arguments.has(&REPLACE) {
        return Err(Stop::Message(format!(
            "The webhook {name} already exists. Use --replace to change its settings, or ottla webhook secret {name} to \
             change its secret."
        )));
    }
    existing_ends(&topics, &topic).await?;
    let secret = match &before {
        Some(before) if !arguments.has(&SECRET_ENV) => {
            for key in [SECRET, OLD_SECRET, OLD_SECRET_UNTIL] {
                settings.extend(before.settings.get(key).map(|value| (key.to_owned(), value.clone())));
            }
            None
        }
        _ => add_secret(arguments, &mut settings)?,
    };
    if before.is_some() {
        worker.change(name, settings).await?;
        writeln!(console.out(), "{name} sends the records of {topic} to {url}.")?;
    } else {
        create(&topics, &worker, name, settings, arguments.has(&FROM_BEGINNING)).await?;
        let which = if arguments.has(&FROM_BEGINNING) { "all" } else { "new" };
        writeln!(console.out(), "{name} sends {which} records of {topic} to {url}.")?;
    }
    if let Some(secret) = secret {
        write_secret(&secret, console)?;
    }
    writeln!(console.out(), "See whether they arrive: ottla webhook show {name}")?;
    Ok(())
}

/// Creates the connector of a webhook, with the offsets at which it begins.
pub(crate) async fn create(
    topics: &SettingsTopic,
    worker: &Worker,
    name: &str,
    settings: Map<String, Value>,
    is_from_beginning: bool,
) -> Result<(), Stop> {
    let ends = existing_ends(topics, &text(&settings, "topics")).await?;
    let offsets = first_offsets(topics, ends, is_from_beginning).await?;

    // The worker would take a group that an administrator has committed for that of another user.
    if worker.is_for_team {
        return worker.create_at(name, settings, &offsets).await;
    }
    match commit(topics, name, &offsets).await {
        Err(error) if error.code() == ErrorCode::GroupAuthorizationFailed => {
            worker.create_at(name, settings, &offsets).await
        }
        committed => {
            committed?;
            worker
                .ask("POST", "/connectors", Some(&json!({ "name": name, "config": settings })))
                .await
                .map(drop)
        }
    }
}

async fn existing_ends(topics: &SettingsTopic, topic: &str) -> Result<BTreeMap<TopicPartition, i64>, Stop> {
    let missing = || {
        Stop::Message(format!("There is no topic {topic}. ottla topics --create --topic {topic} creates it."))
    };
    topics.ends(topic).await?.ok_or_else(missing)
}

fn text(settings: &Map<String, Value>, key: &str) -> String {
    settings.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn write_secret(secret: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    writeln!(console.out(), "Secret for the receiver, shown only now: {secret}")?;
    Ok(())
}

/// The settings of the connector that the command line describes, without the secret.
pub(crate) fn settings(arguments: &Arguments) -> Result<Map<String, Value>, Stop> {
    let usage = |problem: &str| Stop::Usage(problem.to_owned());
    let topic = arguments.value(&TOPIC)?;
    let topic =
        topic.ok_or_else(|| usage("--topic is missing: specify the topic whose records are sent."))?;
    let url = arguments
        .value(&TO)?
        .ok_or_else(|| usage("--to is missing: specify the URL that receives the records."))?;
    if !matches!(url.parse(), Ok(ResourceUrl::Http { .. })) {
        return Err(Stop::Usage(format!("--to {url} is not a valid URL; expected https://HOST/PATH.")));
    }
    let give_up = arguments.value(&GIVE_UP)?.and_then(parse_duration);
    let give_up =
        give_up.ok_or_else(|| usage("--give-up is not a valid duration; use a value such as 24h."))?;
    let mut settings = Map::new();
    let mut set = |key: &str, value: &str| _ = settings.insert(key.to_owned(), value.into());
    set("connector.class", CLASS_NAME);
    set("topics", topic);
    set(URL, url);
    set("webhook.give.up.ms", &give_up.as_millis().to_string());
    set(SENDS_KEY, if arguments.has(&NO_KEY) { "false" } else { "true" });
    set("key.converter", BYTES);
    set("errors.tolerance", "all");
    set("errors.deadletterqueue.topic.name", &format!("{topic}-dead-letters"));
    set("errors.deadletterqueue.context.headers.enable", "true");
    // The cluster's default.
    set("errors.deadletterqueue.topic.replication.factor", "-1");
    let converter = match arguments.value(&FORMAT)? {
        None => BYTES,
        Some("avro") => "io.confluent.connect.avro.AvroConverter",
        Some("protobuf") => "io.confluent.connect.protobuf.ProtobufConverter",
        Some("json-schema") => "io.confluent.connect.json.JsonSchemaConverter",
        Some(other) => {
            let problem = format!("--format {other} is unknown; expected avro, protobuf or json-schema.");
            return Err(Stop::Usage(problem));
        }
    };
    set("value.converter", converter);
    if let Some(url) = arguments.value(&REGISTRY)?.filter(|_| converter != BYTES) {
        set("value.converter.schema.registry.url", url);
    }
    Ok(settings)
}

/// Adds the place of the secret, or a new secret, which is returned.
fn add_secret(arguments: &Arguments, settings: &mut Map<String, Value>) -> Result<Option<String>, Stop> {
    if arguments.has(&SECRET_FILE) {
        let problem = "Outgoing webhooks store their secret in Kafka, or read it from the worker's environment with --secret-env.";
        return Err(Stop::Usage(problem.to_owned()));
    }
    if let Some(name) = arguments.value(&SECRET_ENV)? {
        settings.insert(SECRET.to_owned(), format!("${{env:{name}}}").into());
        return Ok(None);
    }
    let secret = format!("whsec_{}", STANDARD.encode([random_bytes(), random_bytes()].concat()));
    settings.insert(SECRET.to_owned(), secret.clone().into());
    Ok(Some(secret))
}

/// Where a new webhook begins: at the end of the topic, or with its first record.
async fn first_offsets(
    topics: &SettingsTopic,
    ends: BTreeMap<TopicPartition, i64>,
    is_from_beginning: bool,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    if !is_from_beginning {
        return Ok(ends);
    }
    let wanted = ends.into_keys().map(|partition| (partition, OffsetSpec::Earliest)).collect();
    let starts = topics.admin.list_offsets(wanted, IsolationLevel::default()).await;
    starts.into_iter().map(|(partition, start)| Ok((partition, start?.offset.0))).collect()
}

/// Commits offsets for the webhook's group, which may have those of an older webhook with this name.
async fn commit(
    topics: &SettingsTopic,
    name: &str,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<(), ClientError> {
    let offsets = offsets
        .iter()
        .map(|(partition, offset)| (partition.clone(), OffsetAndMetadata::new(Offset(*offset))));
    let group = format!("connect-{name}").into();
    topics.admin.alter_group_offsets(&group, &offsets.collect()).await?.into_values().collect()
}

/// Makes a new secret. Requests are signed with both for another day.
pub(super) async fn change_secret(
    arguments: &Arguments,
    worker: &Worker,
    webhook: Outgoing,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut settings = webhook.settings;
    let old = settings.get(SECRET).cloned();
    let secret = add_secret(arguments, &mut settings)?;
    if let Some(old) = old.filter(|old| settings.get(SECRET) != Some(old)) {
        settings.insert(OLD_SECRET.to_owned(), old);
        settings.insert(OLD_SECRET_UNTIL.to_owned(), (now_ms() + OLD_SECRET_MS).to_string().into());
    }
    worker.change(&webhook.name, settings).await?;
    if let Some(secret) = secret {
        write_secret(&secret, console)?;
    }
    writeln!(console.out(), "{} signs with the old secret, too, for another 24 hours.", webhook.name)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::Syntax;
    use ottla_connectors_http::webhook::is_secret;

    use super::*;

    fn arguments_of(line: &str) -> Arguments {
        let Syntax::Operands { operands, options, .. } = super::super::TOOL.syntax else {
            panic!("it has operands")
        };
        let line: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Arguments::of_operands(operands, options, &line)
    }

    #[test]
    fn command_line_becomes_a_connector() {
        let settings = |line: &str| settings(&arguments_of(line)).map_err(|stop| format!("{stop:?}"));
        let line = "send shop --topic orders --to https://shop.example/hook";
        let found = settings(line).unwrap();
        for (key, value) in [
            ("topics", "orders"),
            (URL, "https://shop.example/hook"),
            ("webhook.give.up.ms", "86400000"),
            ("errors.deadletterqueue.topic.name", "orders-dead-letters"),
            (SENDS_KEY, "true"),
            ("value.converter", BYTES),
        ] {
            assert_eq!(text(&found, key), value);
        }
        let avro = settings(&format!("{line} --format avro --give-up 90s")).unwrap();
        assert_eq!(text(&avro, "value.converter.schema.registry.url"), "");
        assert_eq!(text(&avro, "webhook.give.up.ms"), "90000");
        for (line, problem) in [
            ("send shop --to https://a", "--topic is missing"),
            ("send shop --topic a", "--to is missing"),
            ("send shop --topic a --to shop.example", "is not a valid URL"),
            ("send shop --topic a --to https://a --give-up soon", "use a value such as 24h"),
            ("send shop --topic a --to https://a --format xml", "avro, protobuf or json-schema"),
        ] {
            let said = settings(line).unwrap_err();
            assert!(said.contains(problem), "{line}: {said}");
        }
    }

    #[test]
    fn secret_is_new_or_in_the_environment() {
        let add = |line: &str| {
            let mut settings = Map::new();
            let secret = add_secret(&arguments_of(line), &mut settings).unwrap();
            (secret, text(&settings, SECRET))
        };
        let (secret, stored) = add("send a");
        assert!(secret.as_ref() == Some(&stored) && is_secret(&stored), "{stored}");
        assert_ne!(add("send a").0, secret);
        assert_eq!(add("send a --secret-env HOOK"), (None, "${env:HOOK}".to_owned()));
    }
}
