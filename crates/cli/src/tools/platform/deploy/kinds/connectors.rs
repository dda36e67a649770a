//! Connectors. Pipelines and outgoing webhooks are connectors too, and use the comparison and the steps of this module.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_cli_frame::{Service, Stop};
use ottla_connect::cause::root_cause;
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect::rest::escape;
use ottla_connect_core::PIPELINE;
use ottla_connectors_http::webhook::{OLD_SECRET, OLD_SECRET_UNTIL};
use ottla_console::is_secret;
use ottla_manifest::{Entry, Key, Problem, Section, secrets};
use ottla_security::Principal;
use serde_json::{Value, json};

use super::super::cluster::{Cluster, cause_of};
use super::super::export::{Export, plain_settings};
use super::super::plan::{Action, Done, Plan, Purpose, Stage, Step, differences};
use super::{pipelines, teams, topics, webhooks};
use crate::tools::platform::connector::create::{self, DEAD_LETTERS, Defaults};
use crate::tools::platform::connector::{Worker, advice, must_hide, team_topics};

pub(super) const KIND: &str = "connector";

pub(super) const CLASS: &str = "connector.class";

/// How many connectors are validated at the same time. Each may wait for a database.
const VALIDATIONS_AT_ONCE: usize = 8;

/// Settings that name a topic which the connector creates.
const SIDE_TOPICS: [&str; 3] = [DEAD_LETTERS, "signal.kafka.topic", "schema.history.internal.kafka.topic"];

/// Settings that name the topics of a source, or their start.
const SOURCE_TOPICS: [&str; 3] = ["topic.prefix", "topic", "kafka.topic"];

pub(super) type Settings = BTreeMap<String, String>;

/// A longer number might be a PIN or a token.
const PLAIN_LENGTH_MAX: usize = 3;

/// A connector as the worker has it.
#[derive(Debug, Clone, Default)]
pub(super) struct Stored {
    pub(super) settings: Settings,
    pub(super) team: Option<String>,
    pub(super) status: Value,
}

/// A worker with its connectors.
pub(super) struct Connect {
    pub(super) worker: Worker,
    pub(super) defaults: Defaults,
    pub(super) stored: BTreeMap<String, Stored>,
}

/// What is sent for one connector.
#[derive(Debug, Clone)]
pub(super) struct Change {
    pub(super) config: ConnectorConfig,
    /// `None` for a new connector.
    pub(super) old: Option<Settings>,
    /// The team of a new connector, or the one that an existing connector goes to.
    pub(super) team: Option<String>,
    pub(super) details: Vec<String>,
}

pub(super) fn settings_of(config: &ConnectorConfig) -> Settings {
    texts(&config.settings)
}

fn texts(settings: &serde_json::Map<String, Value>) -> Settings {
    let text = |(key, value): (&String, &Value)| Some((key.clone(), value.as_str()?.to_owned()));
    settings.iter().filter(|(key, _)| *key != "name").filter_map(text).collect()
}

pub(super) fn add_settings(config: &mut ConnectorConfig, settings: &Settings) {
    config.settings.extend(settings.iter().map(|(key, value)| (key.clone(), value.as_str().into())));
}

pub(super) fn path_of(name: &str) -> String {
    format!("/connectors/{}", escape(name))
}

impl Connect {
    async fn open(cluster: &Cluster) -> Result<Self, Stop> {
        let worker = cluster.worker(None)?;
        let defaults = Defaults::of(&worker).await?;
        let listed = worker.ask("GET", "/connectors?expand=info&expand=status", None).await?;

        let stored = |(name, found): (&String, &Value)| {
            let settings = found["info"]["config"].as_object().map(texts).unwrap_or_default();
            let team = found["status"]["owner"].as_str().and_then(Principal::group_name).map(str::to_owned);
            (name.clone(), Stored { settings, team, status: found["status"].clone() })
        };
        Ok(Self { worker, defaults, stored: listed.as_object().into_iter().flatten().map(stored).collect() })
    }

    /// Compares a connector with the stored one. `None` if nothing is to be sent, or after a problem.
    pub(super) fn change(
        &self,
        plan: &mut Plan<'_>,
        entry: &Entry,
        name: &str,
        wanted: &Settings,
    ) -> Option<Change> {
        let stored = self.stored.get(name);
        let old = stored.map(|stored| &stored.settings);
        plan.source_topics.extend(
            SOURCE_TOPICS.iter().filter_map(|key| wanted.get(*key)).map(|start| start.to_lowercase()),
        );
        plan.notes.extend(
            stored
                .and_then(failure)
                .map(|cause| entry.place.problem(format!("the connector {name} has failed: {cause}"))),
        );

        let mut new = Settings::new();
        for (key, value) in wanted {
            let revealed = plan.cluster.reveal(value, old.and_then(|old| old.get(key)).map(String::as_str));
            new.insert(
                key.clone(),
                revealed.unwrap_or_else(|missing| {
                    let problem = entry.place_of(&format!("settings/{key}")).problem(missing.to_string());
                    (if plan.purpose == Purpose::Compare { &mut plan.notes } else { &mut plan.problems })
                        .push(problem);
                    value.clone()
                }),
            );
        }
        // A webhook signs with its former secret for a day.
        let rotation = old
            .into_iter()
            .flatten()
            .filter(|(key, _)| [OLD_SECRET, OLD_SECRET_UNTIL].contains(&key.as_str()));
        new.extend(rotation.map(|(key, value)| (key.clone(), value.clone())));

        let mut details = old.map(|old| changed_settings(old, &new, wanted)).unwrap_or_default();

        let team = plan
            .cluster
            .team(entry.text("team"))
            .filter(|team| stored.is_none_or(|stored| stored.team.as_ref() != Some(team)));
        if let Some((stored, team)) = stored.zip(team.as_ref()) {
            details.push(format!("team: {} -> {team}", stored.team.as_deref().unwrap_or("(not set)")));
        }

        let mut config = ConnectorConfig::default().with_name(name);
        add_settings(&mut config, &new);
        (stored.is_none() || !details.is_empty()).then(|| Change { config, old: old.cloned(), team, details })
    }

    /// The topic for the dead letters of a sink. A team may write only within its prefix.
    pub(super) async fn dead_letter_topic(&self, plan: &Plan<'_>, entry: &Entry, name: &str) -> String {
        let usual = format!("{name}-dead-letters");
        let team = plan.cluster.team(entry.text("team"));
        match (
            self.stored.get(name).and_then(|stored| stored.settings.get(DEAD_LETTERS)),
            teams::declared_prefix(plan, team.as_deref()),
        ) {
            (Some(stored), _) if stored.ends_with(&usual) => stored.clone(),
            (_, Some(prefix)) if !usual.starts_with(prefix) => format!("{prefix}{usual}"),
            (_, Some(_)) => usual,
            (_, None) => {
                team_topics::within_prefix((&plan.cluster.acting_as(team.as_deref())).into(), usual).await
            }
        }
    }
}

/// Why a connector or one of its tasks has failed.
fn failure(stored: &Stored) -> Option<&str> {
    let mut parts = [&stored.status["connector"]]
        .into_iter()
        .chain(stored.status["tasks"].as_array().into_iter().flatten());
    parts
        .find(|part| part["state"] == "FAILED")
        .map(|part| root_cause(part["trace"].as_str().unwrap_or_default()))
}

impl Change {
    pub(super) fn is_sink(&self) -> bool {
        ["topics", "topics.regex"].iter().any(|key| self.config.settings.contains_key(*key))
    }

    /// What keeps the connector from running. With `needs_other_system`, that includes a database that does not answer.
    pub(super) async fn problems(
        &self,
        plan: &Plan<'_>,
        entry: &Entry,
        needs_other_system: bool,
    ) -> Vec<Problem> {
        let name = &self.config.name;
        let settings = settings_of(&self.config);
        if settings.values().any(|value| secrets::has_reference(value))
            || self.old.as_ref() == Some(&settings)
        {
            return Vec::new();
        }

        let validate = async {
            let worker = plan
                .cluster
                .worker(plan.validating_team(self.team.as_deref()).filter(|_| self.old.is_none()))?;
            create::mistakes(&worker, &self.config, needs_other_system).await
        };
        let causes = Box::pin(validate).await.unwrap_or_else(|stop| vec![cause_of(stop)]);
        let problem = |cause: String| {
            let key = cause.split([':', ' ']).next().unwrap_or_default();
            entry.place_of(&format!("settings/{key}")).problem(format!("connector {name}: {cause}"))
        };
        causes.into_iter().map(problem).collect()
    }

    /// Removes the values of the settings that the connector declares as passwords from the plan, or all values if the worker cannot tell.
    pub(super) async fn hide_passwords(&mut self, worker: &Worker) {
        let Some(old) = &self.old else { return };
        let passwords = Box::pin(passwords(worker, &self.config.name, old)).await;

        for line in &mut self.details {
            let key = line.split(": ").next().unwrap_or_default();
            if passwords.as_ref().map_or_else(|_| old.contains_key(key), |passwords| passwords.contains(key))
            {
                *line = format!("{key}: (hidden) -> (hidden)");
            }
        }
    }

    /// Sends the change, and returns warnings.
    pub(super) async fn send(&self, cluster: &Cluster) -> Result<Vec<String>, Stop> {
        let Self { config, old, team, .. } = self;
        let path = path_of(&config.name);
        let worker = cluster.worker(team.as_deref().filter(|_| old.is_none()))?;

        if let Some(team) = team.as_ref().filter(|_| old.is_some()) {
            worker.ask("PUT", &format!("{path}/owner"), Some(&json!({"team": team}))).await?;
        }
        if old.as_ref() == Some(&settings_of(config)) {
            return Ok(Vec::new());
        }
        match old {
            Some(_) => {
                worker.ask("PUT", &format!("{path}/config"), Some(&config.settings.clone().into())).await?
            }
            None => {
                worker
                    .ask(
                        "POST",
                        "/connectors",
                        Some(&json!({"name": config.name, "config": config.settings})),
                    )
                    .await?
            }
        };

        // Right after an update, the status is still that of the former settings.
        let problem = if old.is_none() { advice::first_problem(&worker, config).await } else { None };
        match problem {
            Some(cause) if advice::has_failed(&worker.ask("GET", &format!("{path}/status"), None).await?) => {
                Err(anyhow!("it was created, but has failed: {cause}").into())
            }
            problem => Ok(Vec::from_iter(problem)),
        }
    }
}

/// Plans connectors, pipelines and webhooks.
pub(super) async fn plan_all(plan: &mut Plan<'_>) -> Result<(), Stop> {
    let outgoing = plan.folder.entries(Section::Webhooks).any(|entry| entry.text("to").is_some());
    if outgoing
        || plan.has_claims(webhooks::OUTGOING)
        || plan.concerns(Section::Connectors, KIND)
        || plan.concerns(Section::Pipelines, pipelines::KIND)
    {
        plan.cluster.require(Service::CONNECT, "connectors, pipelines or outgoing webhooks").await?;
        let connect = Box::pin(Connect::open(plan.cluster)).await?;

        // An object may move from one section to another, so all are declared before any is deleted.
        Box::pin(plan_connectors(plan, &connect)).await;
        Box::pin(pipelines::plan(plan, &connect)).await;
        Box::pin(webhooks::plan_outgoing(plan, &connect)).await;

        plan_deletions(plan, &connect, KIND);
        plan_deletions(plan, &connect, webhooks::OUTGOING);
        pipelines::plan_deletions(plan, &connect);
        protect_inputs(plan, &connect);
    } else if !plan.deleted(topics::KIND).is_empty() && plan.cluster.has(Service::CONNECT).await? {
        let found = Box::pin(Connect::open(plan.cluster)).await;
        if let Some(connect) = plan.unless_denied("connectors", found)? {
            protect_inputs(plan, &connect);
        }
    }
    Box::pin(webhooks::plan_incoming(plan)).await
}

async fn plan_connectors(plan: &mut Plan<'_>, connect: &Connect) {
    let mut changes = Vec::new();
    for entry in plan.folder.entries(Section::Connectors) {
        if plan.declare(&Key::new(KIND, entry.name()), &entry.place) {
            match Box::pin(wanted(plan, connect, entry)).await {
                Ok(wanted) => changes
                    .extend(connect.change(plan, entry, entry.name(), &wanted).map(|change| (entry, change))),
                Err(cause) => {
                    plan.problems.push(entry.place.problem(format!("connector {}: {cause}", entry.name())))
                }
            }
        }
    }

    let validations = changes.iter().map(|(entry, change)| change.problems(plan, entry, false));
    let problems: Vec<Vec<Problem>> = stream::iter(validations).buffered(VALIDATIONS_AT_ONCE).collect().await;
    plan.problems.extend(problems.into_iter().flatten());

    for (entry, mut change) in changes {
        let cluster = plan.cluster;
        let action = if change.old.is_some() { Action::Update } else { Action::Create };
        let stage = if change.is_sink() { Stage::Sinks } else { Stage::Sources };
        change.hide_passwords(&connect.worker).await;
        let details = change.details.clone();
        let work = async move { Ok(Done { warnings: change.send(cluster).await?, ..Done::default() }) };
        plan.steps.push(Step::new(Key::new(KIND, entry.name()), action, stage, work).with_details(details));
    }
}

/// With a preset, the settings are completed as by `ottla connector create`. Without one, they are sent as they are.
async fn wanted(plan: &Plan<'_>, connect: &Connect, entry: &Entry) -> Result<Settings, String> {
    let name = entry.name();
    let mut config = entry.text("preset").map_or_else(
        || ConnectorConfig::default().with_name(name),
        |preset| ConnectorConfig::of_kind(name, preset),
    );
    add_settings(&mut config, &entry.settings("settings"));
    if config.class().is_none() {
        return Err("a connector requires a preset, or connector.class in its settings".to_owned());
    }
    config.check().map_err(|error| {
        error.to_string().replace("to the command for the value in your shell", "as ${secret.NAME}")
    })?;

    if entry.text("preset").is_some() {
        let topic = connect.dead_letter_topic(plan, entry, name).await;
        config = Box::pin(connect.defaults.complete_at(
            &connect.worker,
            (&plan.cluster.arguments).into(),
            config,
            &topic,
        ))
        .await
        .map_err(cause_of)?;
    }
    Ok(settings_of(&config))
}

/// Refuses to delete a topic that a sink outside the folder reads by name.
fn protect_inputs(plan: &mut Plan<'_>, connect: &Connect) {
    let topics = plan.deleted(topics::KIND);
    let mut deleted = plan.deleted(KIND);
    deleted.extend(plan.deleted(webhooks::OUTGOING));

    for (name, stored) in &connect.stored {
        if deleted.contains(name) || plan.is_declared(KIND, name) {
            continue;
        }
        let inputs =
            stored.settings.get("topics").into_iter().flat_map(|list| list.split(',')).map(str::trim);
        for topic in inputs.filter(|topic| topics.contains(*topic)) {
            plan.problems.push(Problem::general(format!(
                "topic {topic} is no longer in the folder, but connector {name} reads it"
            )));
        }
    }
}

/// The offsets of a deleted connector stay, so that it would continue if it were declared again.
fn plan_deletions(plan: &mut Plan<'_>, connect: &Connect, kind: &str) {
    for name in plan.prunable(kind, &|name| connect.stored.get(name).map(|_| None)) {
        let key = Key::new(kind, &name);
        if plan.is_declared(KIND, &name) {
            plan.ownership.corrections.push((key, None));
            continue;
        }

        let cluster = plan.cluster;
        let slot =
            ottla_connect::replication_slot::ReplicationSlot::of(&json!(connect.stored[&name].settings));
        let work = async move {
            cluster.worker(None)?.ask("DELETE", &path_of(&name), None).await?;
            Ok(Done { warnings: Vec::from_iter(slot.map(|slot| slot.after_deletion())), ..Done::default() })
        };
        plan.steps.push(Step::new(key, Action::Delete, Stage::Sinks, work));
    }
}

/// Exports connectors, pipelines and outgoing webhooks.
pub(super) async fn export_all(export: &mut Export<'_>) -> Result<(), Stop> {
    if !export
        .has(Service::CONNECT, "connectors", &["connectors.yaml", "pipelines.yaml", "webhooks.yaml"])
        .await?
    {
        return Ok(());
    }
    let Connect { worker, defaults, mut stored } = Box::pin(Connect::open(export.cluster)).await?;
    for (name, connector) in &stored {
        note_topics(export, name, &connector.settings);
    }
    stored.retain(|name, connector| {
        export.selects(name)
            || ["topics", "topic"]
                .iter()
                .any(|key| connector.settings.get(*key).is_some_and(|topic| export.selects(topic)))
    });

    let requests = stored.iter().map(|(name, connector)| passwords(&worker, name, &connector.settings));
    let passwords: Vec<BTreeSet<String>> =
        stream::iter(requests).buffered(VALIDATIONS_AT_ONCE).try_collect().await?;
    for ((name, connector), passwords) in stored.iter_mut().zip(passwords) {
        connector.settings.retain(|key, _| ![OLD_SECRET, OLD_SECRET_UNTIL].contains(&key.as_str()));
        for (key, value) in connector
            .settings
            .iter_mut()
            .filter(|(key, value)| must_hide(key, value, passwords.contains(*key)))
        {
            *value = export.hide(name, key, value);
        }
    }

    pipelines::export(export, &defaults, &mut stored);
    webhooks::export_outgoing(export, &mut stored);
    for (name, connector) in &stored {
        let (preset, settings) = shortest_form(&defaults, name, connector);
        let entry = json!({"name": name, "preset": preset, "team": connector.team, "settings": plain_settings(&settings)});
        export.add(Section::Connectors, KIND, entry);
    }
    Ok(())
}

fn note_topics(export: &mut Export<'_>, name: &str, settings: &Settings) {
    export.generated.names.extend(SIDE_TOPICS.iter().filter_map(|key| settings.get(*key)).cloned());
    let is_capturing = settings.contains_key(PIPELINE)
        || settings.get(CLASS).is_some_and(|class| class.contains("debezium"));
    if let Some(prefix) = settings.get("topic.prefix").filter(|_| is_capturing) {
        export.generated.names.extend([
            prefix.clone(),
            format!("{prefix}-signal"),
            format!("{name}-signal"),
            format!("{prefix}.transaction"),
        ]);
        export.generated.prefixes.insert(prefix.clone());
    }
}

async fn passwords(worker: &Worker, name: &str, settings: &Settings) -> Result<BTreeSet<String>, Stop> {
    let mut config = ConnectorConfig::default().with_name(name);
    add_settings(&mut config, settings);

    let passwords = create::passwords(worker, &config).await;
    Ok(passwords.map_err(|stop| {
        anyhow!("cannot determine which settings of the connector {name} are secret: {}", cause_of(stop))
    })?)
}

/// A preset with the settings that differ from its defaults, or else all settings.
fn shortest_form(defaults: &Defaults, name: &str, stored: &Stored) -> (Option<&'static str>, Settings) {
    // The topic for a team's dead letters depends on the cluster's permissions, so it is always written.
    let usual_topic = if stored.team.is_some() { String::new() } else { format!("{name}-dead-letters") };
    let with_preset = |preset: &'static str| {
        let complete = |given: &Settings| {
            let mut config = ConnectorConfig::of_kind(name, preset);
            add_settings(&mut config, given);
            Some(settings_of(&defaults.complete(config, &usual_topic)))
        };
        Some((Some(preset), minimal(&stored.settings, stored.settings.clone(), &complete)?))
    };

    let class = stored.settings.get(CLASS).filter(|_| defaults.is_of_ottla);
    let forms =
        class.into_iter().flat_map(|class| ConnectorConfig::presets_of(class)).filter_map(with_preset);
    forms.min_by_key(|(_, settings)| settings.len()).unwrap_or_else(|| (None, stored.settings.clone()))
}

/// Removes each of the `given` settings without which `complete` still returns the `wanted` ones. `None` if it does not with all of them.
pub(super) fn minimal<T: PartialEq>(
    wanted: &T,
    mut given: Settings,
    complete: &dyn Fn(&Settings) -> Option<T>,
) -> Option<Settings> {
    complete(&given).filter(|all| all == wanted)?;

    // The defaults for dead letters apply only together.
    let mut others = given.clone();
    others.retain(|key, _| !key.starts_with("errors."));
    if complete(&others).as_ref() == Some(wanted) {
        given = others;
    }

    // A default may depend on another setting that is removed after it.
    let mut count = usize::MAX;
    while std::mem::replace(&mut count, given.len()) > given.len() {
        for (key, value) in given.clone() {
            given.remove(&key);
            if complete(&given).as_ref() != Some(wanted) {
                given.insert(key, value);
            }
        }
    }
    Some(given)
}

/// The lines of a plan for the settings that differ. `wanted` has references where `new` has the values of secrets.
fn changed_settings(old: &Settings, new: &Settings, wanted: &Settings) -> Vec<String> {
    // A reference to a secret, or to a variable of the worker, may replace a password under any name.
    let is_reference = |value: &String| secrets::has_reference(value) || value.contains("${");
    let shown = |key: &str, value: &str| {
        // A removed setting may have been a secret, unless it is a count or a switch.
        let is_plain =
            value.len() <= PLAIN_LENGTH_MAX && value.parse::<u32>().is_ok() || value.parse::<bool>().is_ok();
        let is_hidden = wanted.get(key).map_or(!is_plain, is_reference) || is_secret(key, &json!(value));
        if is_hidden { "(hidden)" } else { value }.to_owned()
    };
    differences(old, new, &shown)
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::parse_pairs;

    use super::*;

    #[test]
    fn plan_hides_a_secret_under_any_name() {
        let old = parse_pairs(["address=former", "token.of=former", "topics=a"]);
        let new = parse_pairs(["address=later", "token.of=${env:TOKEN}", "topics=b"]);
        let mut wanted = new.clone();
        wanted.insert("address".to_owned(), secrets::reference("ADDRESS"));

        assert_eq!(
            changed_settings(&old, &new, &wanted),
            ["address: (hidden) -> (hidden)", "token.of: (hidden) -> (hidden)", "topics: a -> b"]
        );
    }

    #[test]
    fn connector_of_a_preset_is_exported_as_it_was_typed() {
        let defaults = Defaults::of_this_release();
        let typed =
            parse_pairs(["topics=logs", "connection.url=http://search:9200", "errors.tolerance=none"]);
        let mut config = ConnectorConfig::of_kind("search", "opensearch");
        add_settings(&mut config, &typed);

        let stored = Stored {
            settings: settings_of(&defaults.complete(config, "search-dead-letters")),
            ..Stored::default()
        };
        assert_eq!(shortest_form(&defaults, "search", &stored), (Some("opensearch"), typed));
    }

    #[test]
    fn connector_without_the_defaults_of_a_preset_keeps_its_class() {
        let class = ConnectorConfig::of_kind("", "opensearch").class().unwrap().to_owned();
        let stored = Stored {
            settings: parse_pairs(["topics=logs", &format!("{CLASS}={class}")]),
            ..Stored::default()
        };
        assert_eq!(shortest_form(&Defaults::of_this_release(), "search", &stored), (None, stored.settings));
    }

    #[test]
    fn secrets_are_hidden_unless_the_node_provides_them() {
        assert!(must_hide("database.password", "x", false) && must_hide("license", "x", true));
        assert!(must_hide("connection.url", "jdbc:mysql://h/d?password=x", false));
        assert!(must_hide("database.password", "${env:A}x${env:B}", false));
        assert!(!must_hide("database.password", "${env:A}", true) && !must_hide("topics", "a", false));
    }
}
