//! Webhooks. The keys of an entry are options of `ottla webhook`, whose code reads them.

use std::collections::{BTreeMap, BTreeSet};

use ottla_cli_frame::{Arguments, Service, Stop, Syntax};
use ottla_connectors_http::webhook::{
    CLASS_NAME, OLD_SECRET, OLD_SECRET_UNTIL, SECRET, SENDS_KEY, URL, is_secret,
};
use ottla_gateway::webhook::{Handshake, Place, Proof, Secret, Settings as Webhook, TOPIC, check_name};
use ottla_io::now_ms;
use ottla_manifest::{Claim, Entry, Key, Section, secrets};
use ottla_security::{AccessRule, Principal};
use serde_json::Value;

use super::super::cluster::{Cluster, cause_of};
use super::super::export::{Export, plain_settings};
use super::super::plan::{Action, Done, Plan, Purpose, Stage, Step, differences};
use super::connectors::{self, CLASS, Change, Connect, Settings, Stored, minimal, path_of};
use super::topic_settings::with_unit;
use crate::tools::platform::webhook::settings_topic::SettingsTopic;
use crate::tools::platform::webhook::{self, create, options, secret::random_text, send};

const INCOMING: &str = "webhook";
pub(super) const OUTGOING: &str = "outgoing webhook";

const SHARED_KEYS: [&str; 5] = ["name", "topic", "team", "secret", "secret-env"];
const OUTGOING_KEYS: [&str; 6] = ["to", "give-up", "from-beginning", "no-key", "format", "settings"];

/// The order of the keys in an exported entry. Others follow in that of the alphabet.
const FIRST_KEYS: [&str; 5] = ["name", "preset", "topic", "to", "team"];

/// The keys of an entry that are options, with `true` for a flag.
fn options_of(entry: &Entry) -> Settings {
    let option = |(key, value): (&String, &Value)| match value {
        Value::String(text) => Some((key.clone(), text.clone())),
        Value::Bool(true) | Value::Number(_) => Some((key.clone(), value.to_string())),
        _ => None,
    };
    entry.fields.as_object().into_iter().flatten().filter_map(option).collect()
}

fn command_line(options: &Settings) -> Arguments {
    let Syntax::Operands { options: known, .. } = webhook::TOOL.syntax else { return Arguments::default() };
    let given = known.iter().filter_map(|spec| Some((spec, options.get(spec.name)?)));
    given.fold(Arguments::default(), |arguments, (spec, value)| arguments.with(spec, Some(value)))
}

/// The message of `ottla webhook`, with keys in place of options.
fn in_file(stop: Stop) -> String {
    cause_of(stop).replace("--", "")
}

fn to_entry(name: &str, team: Option<&str>, options: &Settings) -> Value {
    let mut entry: Value = FIRST_KEYS.into_iter().map(|key| (key, Value::Null)).collect();
    entry
        .as_object_mut()
        .into_iter()
        .zip(plain_settings(options).as_object())
        .for_each(|(entry, options)| entry.extend(options.clone()));
    entry["name"] = name.into();
    entry["team"] = team.into();
    entry
}

/// Checks what both directions have in common. Incoming and outgoing webhooks share their names.
fn declare(plan: &mut Plan<'_>, entry: &Entry, is_outgoing: bool) -> bool {
    let problems = plan.problems.len();
    plan.problems.extend(check_name(entry.name()).err().map(|error| entry.place.problem(error.to_string())));

    let keys = entry.fields.as_object().into_iter().flat_map(|fields| fields.keys());
    for key in keys.filter(|key| {
        !SHARED_KEYS.contains(&key.as_str()) && OUTGOING_KEYS.contains(&key.as_str()) != is_outgoing
    }) {
        let direction = if is_outgoing {
            "incoming webhooks, which do not set 'to'"
        } else {
            "outgoing webhooks, which set 'to'"
        };
        plan.problems.push(entry.place_of(key).problem(format!("{key} is for {direction}")));
    }
    let places =
        ["secret", "secret-env", "secret-file"].iter().filter(|key| entry.text(key).is_some()).count();
    if places != usize::from(entry.fields["unsigned"] != true) {
        plan.problems.push(
            entry
                .place
                .problem("a webhook requires exactly one of secret, secret-env, secret-file and unsigned"),
        );
    }

    let kinds: &[&str] = if is_outgoing { &[INCOMING, connectors::KIND, OUTGOING] } else { &[INCOMING] };
    kinds.iter().all(|kind| plan.declare(&Key::new(kind, entry.name()), &entry.place))
        && plan.problems.len() == problems
}

/// The settings of the connector of an outgoing webhook.
fn connector_settings(options: &Settings, more: &Settings) -> Result<Settings, String> {
    // The URL may be a secret as a whole.
    let mut checked = options.clone();
    checked.entry("to".to_owned()).and_modify(|url| {
        *url = if secrets::has_reference(url) { "https://secret".to_owned() } else { url.clone() }
    });

    let settings = send::settings(&command_line(&checked)).map_err(in_file)?;
    let mut settings: Settings =
        settings.into_iter().filter_map(|(key, value)| Some((key, value.as_str()?.to_owned()))).collect();
    settings.extend(options.get("to").map(|url| (URL.to_owned(), url.clone())));
    let secret =
        options.get("secret").cloned().or_else(|| Some(format!("${{env:{}}}", options.get("secret-env")?)));
    settings.extend(secret.map(|secret| (SECRET.to_owned(), secret)));
    settings.extend(more.clone());
    Ok(settings)
}

/// Exports the webhooks that their entries can describe exactly, and removes their connectors from `stored`.
pub(super) fn export_outgoing(export: &mut Export<'_>, stored: &mut BTreeMap<String, Stored>) {
    stored.retain(|name, own| {
        let entry = outgoing_entry(name, own).filter(|_| check_name(name).is_ok());
        entry.map(|entry| export.add(Section::Webhooks, INCOMING, entry)).is_none()
    });
}

fn outgoing_entry(name: &str, stored: &Stored) -> Option<Value> {
    let settings = &stored.settings;
    settings.get(CLASS).filter(|class| *class == CLASS_NAME)?;

    let secret = settings.get(SECRET)?;
    let variable = secret.strip_prefix("${env:").and_then(|rest| rest.strip_suffix('}'));
    let converter = settings.get("value.converter")?;
    let format = [("avro", "Avro"), ("protobuf", "Protobuf"), ("json-schema", "JsonSchema")]
        .into_iter()
        .find(|(_, class)| converter.contains(class));
    let options = [
        ("topic", settings.get("topics").cloned()),
        ("to", settings.get(URL).cloned()),
        variable
            .map_or_else(|| ("secret", Some(secret.clone())), |name| ("secret-env", Some(name.to_owned()))),
        (
            "give-up",
            settings
                .get("webhook.give.up.ms")
                .map(|period| duration_text(period))
                .filter(|period| period != "24h"),
        ),
        ("no-key", settings.get(SENDS_KEY).filter(|sends| *sends == "false").map(|_| "true".to_owned())),
        ("format", format.map(|(name, _)| name.to_owned())),
    ];
    let options: Settings =
        options.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();

    let more = minimal(settings, settings.clone(), &|more| connector_settings(&options, more).ok())?;
    let mut entry = to_entry(name, stored.team.as_deref(), &options);
    entry["settings"] = plain_settings(&more);
    Some(entry)
}

/// Milliseconds as the options of `ottla webhook` take them, which know no days.
fn duration_text(milliseconds: &str) -> String {
    let text = with_unit("ms", milliseconds);
    match text.strip_suffix('d').and_then(|days| days.parse::<u64>().ok()) {
        Some(days) => format!("{}h", 24 * days),
        None if text == milliseconds => format!("{text}ms"),
        None => text,
    }
}

pub(super) async fn plan_outgoing(plan: &mut Plan<'_>, connect: &Connect) {
    for entry in plan.folder.entries(Section::Webhooks).filter(|entry| entry.text("to").is_some()) {
        if declare(plan, entry, true)
            && let Err(cause) = Box::pin(plan_one_outgoing(plan, connect, entry)).await
        {
            plan.problems.push(entry.place.problem(format!("webhook {}: {cause}", entry.name())));
        }
    }
}

async fn plan_one_outgoing(plan: &mut Plan<'_>, connect: &Connect, entry: &Entry) -> Result<(), String> {
    let name = entry.name();
    let key = Key::new(OUTGOING, name);
    let stored = connect.stored.get(name);
    if stored.is_some_and(|stored| stored.settings.get(CLASS).is_none_or(|class| class != CLASS_NAME)) {
        return Err("a connector of another kind already has this name".to_owned());
    }

    let wanted = connector_settings(&options_of(entry), &entry.settings("settings"))?;
    let mut change = connect.change(plan, entry, name, &wanted);

    // A run that was killed may have left it stopped, before it has got its first offsets.
    let is_unfinished = plan.inventory.0.get(&key) == Some(&Claim::Pending)
        && stored.is_some_and(|stored| stored.status["connector"]["state"] == "STOPPED");
    if let Some(stored) = stored.filter(|_| is_unfinished) {
        let mut config = ottla_connect::connector_config::ConnectorConfig::default().with_name(name);
        connectors::add_settings(&mut config, &stored.settings);
        let config = change.map_or(config, |change| change.config);
        change = Some(Change {
            config,
            old: None,
            team: plan.cluster.team(entry.text("team")),
            details: Vec::new(),
        });
    }
    let Some(mut change) = change else { return Ok(()) };

    let old_topic = change.old.as_ref().and_then(|old| old.get("topics"));
    if old_topic.is_some_and(|old| Some(old) != wanted.get("topics"))
        && entry.fields["from-beginning"] != true
    {
        return Err(
            "after a change of topic, the webhook would send all existing records of the new topic; \
             rename the webhook, or set from-beginning"
                .to_owned(),
        );
    }

    let secret = change.config.settings.get(SECRET).and_then(Value::as_str).unwrap_or_default().to_owned();
    if entry.text("secret").is_some()
        && !secrets::has_reference(&secret)
        && !secret.starts_with("${")
        && !is_secret(&secret)
    {
        return Err("its secret must be whsec_ followed by base64; generate one with: echo whsec_$(openssl rand -base64 32)"
            .to_owned());
    }
    if let Some(former) =
        change.old.as_ref().and_then(|old| old.get(SECRET)).filter(|former| **former != secret)
    {
        let until = (now_ms() + create::OLD_SECRET_MS).to_string();
        change.config.settings.extend([
            (OLD_SECRET.to_owned(), former.as_str().into()),
            (OLD_SECRET_UNTIL.to_owned(), until.into()),
        ]);
    }
    let problems = change.problems(plan, entry, false).await;
    plan.problems.extend(problems);

    let action = if change.old.is_some() { Action::Update } else { Action::Create };
    change.hide_passwords(&connect.worker).await;
    let details = change.details.clone();
    let work = send_outgoing(plan.cluster, change, entry.fields["from-beginning"] == true, is_unfinished);
    plan.steps.push(Step::new(key, action, Stage::Sinks, work).with_details(details));
    Ok(())
}

async fn send_outgoing(
    cluster: &Cluster,
    change: Change,
    is_from_beginning: bool,
    is_unfinished: bool,
) -> Result<Done, Stop> {
    if change.old.is_some() {
        return Ok(Done { warnings: change.send(cluster).await?, ..Done::default() });
    }

    let name = &change.config.name;
    if is_unfinished {
        cluster.worker(None)?.ask("DELETE", &path_of(name), None).await?;
    }
    let arguments = cluster.acting_as(change.team.as_deref());
    let topics = Box::pin(SettingsTopic::open(&arguments)).await?;
    let worker = Box::pin(webhook::worker::Worker::open(&arguments, &topics.admin)).await?;
    Box::pin(send::create(&topics, &worker, name, change.config.settings.clone(), is_from_beginning)).await?;
    Ok(Done::default())
}

/// The options that describe an incoming webhook, with all defaults.
fn options_of_webhook(webhook: &Webhook) -> Settings {
    let json = webhook.to_json();
    let text = |value: &Value| {
        value.as_str().map(str::to_owned).or_else(|| value.as_u64().map(|number| number.to_string()))
    };

    let own = [
        ("topic", "topic"),
        ("preset", "preset"),
        ("id", "id"),
        ("key", "key"),
        ("max-bytes", "maxBytes"),
        ("rate", "rate"),
        ("public-url", "publicUrl"),
    ];
    let mut options: Settings =
        own.into_iter().filter_map(|(key, own)| Some((key.to_owned(), text(&json[own])?))).collect();

    let proof = &json["proof"];
    options.extend(proof.as_str().map(|flag| (flag.to_owned(), "true".to_owned())));
    for key in ["signature", "prefix", "signed", "hash", "encoding", "time"] {
        options.extend(text(&proof[key]).map(|value| (key.to_owned(), value)));
    }
    options
        .extend(text(&proof["toleranceMs"]).map(|period| ("tolerance".to_owned(), duration_text(&period))));
    options
}

fn current_secret(webhook: &Webhook) -> Option<&Place> {
    webhook.secrets.iter().find(|secret| secret.until_ms.is_none()).map(|secret| &secret.place)
}

fn team_of(webhook: &Webhook) -> Option<&str> {
    Principal::group_name(webhook.owner.as_ref()?.principal.as_str())
}

/// Returns the ACLs by which the webhooks write to their topics.
pub(super) async fn export_incoming(export: &mut Export<'_>) -> Result<BTreeSet<AccessRule>, Stop> {
    let topic = Box::pin(SettingsTopic::open(&export.cluster.acting_as(None))).await?;
    let Some(state) = Box::pin(topic.read_if_allowed()).await? else {
        export.leave_out(
            &["webhooks.yaml"],
            format!("incoming webhooks are not exported, since they require the permission Read on the topic {TOPIC}"),
        );
        return Ok(BTreeSet::new());
    };

    let mut rules = BTreeSet::new();
    for (name, webhook) in &state.webhooks {
        if !export.selects(name) && !webhook.as_ref().is_ok_and(|webhook| export.selects(&webhook.topic)) {
            continue;
        }
        let bare = |webhook: &Webhook| Webhook {
            secrets: Vec::new(),
            verify_token: None,
            owner: None,
            ..webhook.clone()
        };
        let complete = |options: &Settings| options::settings(&command_line(options), name).ok();
        let described = webhook.as_ref().ok().and_then(|webhook| {
            Some((webhook, minimal(&bare(webhook), options_of_webhook(webhook), &complete)?))
        });
        let Some((webhook, mut options)) = described else {
            export.leave_out(
                &["webhooks.yaml"],
                format!(
                    "the webhook {name} is not exported, since its settings cannot be expressed in YAML files"
                ),
            );
            continue;
        };

        let secret = current_secret(webhook).map(|place| match place {
            Place::Here(secret) => ("secret", export.hide(name, "secret", secret)),
            Place::File(path) => ("secret-file", path.clone()),
            Place::Variable(variable) => ("secret-env", variable.clone()),
        });
        let token = webhook
            .verify_token
            .as_ref()
            .map(|token| ("verify-token", export.hide(name, "verify-token", token)));
        options.extend(secret.into_iter().chain(token).map(|(key, value)| (key.to_owned(), value)));

        rules.insert(webhook.rule());
        export.add(Section::Webhooks, INCOMING, to_entry(name, team_of(webhook), &options));
    }
    Ok(rules)
}

pub(super) async fn plan_incoming(plan: &mut Plan<'_>) -> Result<(), Stop> {
    let entries: Vec<&Entry> =
        plan.folder.entries(Section::Webhooks).filter(|entry| entry.text("to").is_none()).collect();
    if entries.is_empty() && !plan.has_claims(INCOMING) {
        return Ok(());
    }
    let cluster = plan.cluster;
    // A worker that is starting must not be taken for an absent one, since it manages the webhooks of a secured cluster.
    if cluster.has(Service::CONNECT).await? {
        cluster.worker(None)?.ask("GET", "/", None).await?;
    }
    let state = Box::pin(Box::pin(SettingsTopic::open(&cluster.acting_as(None))).await?.read()).await?;

    for entry in entries {
        let stored = state.webhooks.get(entry.name()).and_then(|stored| stored.as_ref().ok());
        if declare(plan, entry, false)
            && let Err(cause) = plan_one_incoming(plan, entry, stored)
        {
            plan.problems.push(entry.place.problem(format!("webhook {}: {cause}", entry.name())));
        }
    }

    for name in plan.prunable(INCOMING, &|name| state.webhooks.get(name).map(|_| None)) {
        let key = Key::new(INCOMING, &name);
        let work = async move {
            let arguments = cluster.acting_as(None);
            Box::pin(create::delete(
                &arguments,
                &name,
                &mut ottla_cli_frame::Console::new(&mut Vec::new(), &mut Vec::new()),
            ))
            .await?;
            Ok(Done::default())
        };
        plan.steps.push(Step::new(key, Action::Delete, Stage::Sources, work));
    }
    Ok(())
}

fn plan_one_incoming(plan: &mut Plan<'_>, entry: &Entry, stored: Option<&Webhook>) -> Result<(), String> {
    let mut webhook = options::settings(&command_line(&options_of(entry)), entry.name()).map_err(in_file)?;
    let mut reveal = |key: &str, stored: Option<&str>| {
        let value = entry.text(key)?;
        Some(plan.cluster.reveal(value, stored).unwrap_or_else(|missing| {
            (if plan.purpose == Purpose::Compare { &mut plan.notes } else { &mut plan.problems })
                .push(entry.place_of(key).problem(missing.to_string()));
            value.to_owned()
        }))
    };

    let old_place = stored.and_then(current_secret);
    let old_secret = old_place
        .and_then(|place| if let Place::Here(secret) = place { Some(secret.as_str()) } else { None });
    let old_token = stored.and_then(|stored| stored.verify_token.as_deref());
    let place = reveal("secret", old_secret).map(Place::Here);
    let place = place.or_else(|| entry.text("secret-env").map(|name| Place::Variable(name.to_owned())));
    let place = place.or_else(|| entry.text("secret-file").map(|path| Place::File(path.to_owned())));
    check_secret(&webhook, place.as_ref())?;

    if webhook.preset.is_some_and(|preset| preset.handshake == Handshake::Subscription) {
        webhook.verify_token = reveal("verify-token", old_token)
            .or_else(|| old_token.map(str::to_owned))
            .or_else(|| Some(random_text()));
    }
    webhook.secrets = match (stored, place.clone()) {
        (Some(stored), Some(place)) if old_place == Some(&place) => stored.secrets.clone(),
        (Some(stored), Some(place)) => create::changed(stored.secrets.clone(), place, now_ms()),
        (_, place) => place.map(Secret::new).into_iter().collect(),
    };

    let team = plan.cluster.team(entry.text("team"));
    let mut details = Vec::new();
    if let Some(stored) = stored {
        if team.is_some() && team.as_deref() != team_of(stored) {
            return Err("it has another owner, and the owner cannot be changed; delete it first".to_owned());
        }
        webhook.owner.clone_from(&stored.owner);
        if webhook == *stored {
            return Ok(());
        }
        details = differences(&options_of_webhook(stored), &options_of_webhook(&webhook), &|_, value| {
            value.to_owned()
        });
        details.extend(
            (old_place != place.as_ref())
                .then(|| "secret: the previous secret stays valid for 24 hours".to_owned()),
        );
    }

    let cluster = plan.cluster;
    let action = if stored.is_some() { Action::Update } else { Action::Create };
    let before = stored.cloned();
    let work = async move {
        let topic = Box::pin(SettingsTopic::open(&cluster.acting_as(team.as_deref()))).await?;
        let note = Box::pin(create::store(&topic, &webhook, before.as_ref())).await?;
        Ok(Done {
            warnings: note.size_limit.into_iter().chain(webhook.loss_warnings()).collect(),
            ..Done::default()
        })
    };
    plan.steps.push(
        Step::new(Key::new(INCOMING, entry.name()), action, Stage::Sources, work).with_details(details),
    );
    Ok(())
}

fn check_secret(webhook: &Webhook, place: Option<&Place>) -> Result<(), String> {
    match (place, &webhook.proof) {
        (Some(Place::Here(secret)), _) if secrets::has_reference(secret) => Ok(()),
        (Some(Place::Here(secret)), Proof::Signature(scheme)) if scheme.key.key(secret).is_none() => {
            Err("its secret must be base64, with or without the prefix whsec_".to_owned())
        }
        (Some(Place::Here(secret)), Proof::Basic) if !secret.contains(':') => {
            Err("its secret must be USER:PASSWORD".to_owned())
        }
        (Some(Place::Here(secret)), _) if secret.is_empty() => Err("its secret is empty".to_owned()),
        (Some(Place::File(path)), _) if !path.starts_with('/') => {
            Err("secret-file is read on the nodes, so it must be an absolute path that begins with /"
                .to_owned())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::parse_pairs;
    use serde_json::json;

    use super::super::super::export::without_empty;
    use super::*;

    #[test]
    fn incoming_webhook_is_exported_as_it_was_typed() {
        for typed in [
            &["topic=a", "preset=github", "rate=5"][..],
            &["topic=a", "bearer=true", "key=header:x-id"],
            &["topic=a", "signature=header:x-sign", "hash=sha1", "time=header:x-time", "tolerance=48h"],
        ] {
            let typed = parse_pairs(typed.iter().copied());
            let complete = |options: &Settings| options::settings(&command_line(options), "hook").ok();

            let webhook = complete(&typed).unwrap();
            assert_eq!(minimal(&webhook, options_of_webhook(&webhook), &complete), Some(typed));
        }
    }

    #[test]
    fn outgoing_webhook_is_exported_as_it_was_typed() {
        let url = secrets::reference("URL");
        let options = parse_pairs([
            "topic=a",
            &format!("to={url}"),
            "secret-env=HOOK",
            "give-up=90s",
            "no-key=true",
            "format=avro",
        ]);
        let settings = connector_settings(&options, &parse_pairs(["tasks.max=2"])).unwrap();

        let entry = outgoing_entry("shop", &Stored { settings, ..Stored::default() }).map(without_empty);
        let expected = json!({
            "name": "shop", "topic": "a", "to": url, "secret-env": "HOOK", "give-up": "90s", "no-key": true, "format": "avro",
            "settings": {"tasks.max": 2},
        });
        assert_eq!(entry, Some(expected));
    }
}
