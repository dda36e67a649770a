//! Pipelines. Each is a source connector with its name, and a sink.

use std::collections::BTreeMap;

use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_connect::connector_config::ConnectorConfig;
use ottla_connect_core::PIPELINE;
use ottla_manifest::{Entry, Key, Section};
use serde_json::{Value, json};

use super::super::cluster::{Cluster, cause_of};
use super::super::export::{Export, plain_settings};
use super::super::plan::{Action, Done, Plan, Stage, Step};
use super::connectors::{self, CLASS, Change, Connect, Settings, Stored, add_settings, minimal, settings_of};
use super::{pipeline_addresses, teams};
use crate::tools::platform::connector::create::Defaults;
use crate::tools::platform::connector::pipeline::definition::{Definition, NewPart};
use crate::tools::platform::connector::pipeline::tables::{TABLE_LIST, qualified};
use crate::tools::platform::connector::pipeline::{self, side_topics, update};
use crate::tools::platform::connector::{delete_and_drop, snapshot};

pub(super) const KIND: &str = "pipeline";

/// The kind of the reminder that a pipeline must copy its tables again.
const SNAPSHOT: &str = "snapshot";

const SIGNALS: &str = "signal.kafka.topic";

fn part_names(name: &str) -> [String; 2] {
    [name.to_owned(), format!("{name}-sink")]
}

/// The connectors that `ottla pipeline create` makes of an entry.
fn definition(entry: &Value) -> Result<Definition, String> {
    let text = |key: &str| entry[key].as_str();
    let tables: Vec<&str> =
        entry["tables"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let arguments = Arguments::default()
        .with(&pipeline::FROM, text("from"))
        .with(&pipeline::TO, text("to"))
        .with(&pipeline::FORMAT, text("format"))
        .with(&pipeline::TABLES, Some(&tables.join(",")));

    let mut settings = Vec::new();
    for part in ["source", "sink"] {
        let own = entry[part].as_object().into_iter().flatten();
        settings
            .extend(own.map(|(key, value)| format!("{part}.{key}={}", value.as_str().unwrap_or_default())));
    }
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    Definition::read(&arguments, text("name").unwrap_or_default(), &settings)
        .map_err(|stop| cause_of(stop).replace("--", ""))
}

fn completed(defaults: &Defaults, part: &NewPart, dead_letter_topic: &str) -> Option<Settings> {
    let [name, preset, settings @ ..] = &part.words[..] else { return None };
    let mut config = ConnectorConfig::of_kind(name, preset);
    settings.iter().try_for_each(|setting| config.add(setting)).ok()?;
    if part.is_json {
        config.add_schemas();
    }
    Some(settings_of(&defaults.complete(config, dead_letter_topic)))
}

/// Exports the pipelines that their entries can describe exactly, and removes their connectors from `stored`.
pub(super) fn export(export: &mut Export<'_>, defaults: &Defaults, stored: &mut BTreeMap<String, Stored>) {
    let names: Vec<String> = stored
        .iter()
        .filter(|(name, own)| own.settings.get(PIPELINE) == Some(name))
        .map(|(name, _)| name.clone())
        .collect();
    for name in names {
        let [source, sink] = part_names(&name).map(|part| stored.get(&part));
        if let Some(entry) =
            source.zip(sink).and_then(|(source, sink)| to_entry(defaults, &name, [source, sink]))
        {
            export.add(Section::Pipelines, KIND, entry);
            part_names(&name).iter().for_each(|part| _ = stored.remove(part));
        }
    }
}

fn to_entry(defaults: &Defaults, name: &str, [source, sink]: [&Stored; 2]) -> Option<Value> {
    let tables = source.settings.get(TABLE_LIST).map(|list| list.split(',').collect::<Vec<_>>());
    let is_avro =
        source.settings.get("value.converter").is_some_and(|class| class.ends_with("AvroConverter"));
    let mut entry = json!({
        "name": name,
        "from": pipeline_addresses::of_source(&source.settings)?,
        "to": pipeline_addresses::of_sink(&sink.settings)?,
        "tables": tables,
        "format": is_avro.then_some("avro"),
        "team": source.team.as_ref().filter(|_| source.team == sink.team),
    });

    // The topic for a team's dead letters depends on the cluster's permissions, so it is always written.
    let usual_topic = if sink.team.is_some() { String::new() } else { format!("{name}-sink-dead-letters") };
    let mut own = Vec::new();
    for (index, (key, stored)) in [("source", source), ("sink", sink)].into_iter().enumerate() {
        let complete = |given: &Settings| {
            let mut entry = entry.clone();
            entry[key] = json!(given);
            completed(defaults, &definition(&entry).ok()?.parts[index], &usual_topic)
        };
        own.push((key, minimal(&stored.settings, stored.settings.clone(), &complete)?));
    }

    for (key, settings) in own {
        entry[key] = plain_settings(&settings);
    }
    (source.team == sink.team).then_some(entry)
}

pub(super) async fn plan(plan: &mut Plan<'_>, connect: &Connect) {
    for entry in plan.folder.entries(Section::Pipelines) {
        let name = entry.name();
        let keys = part_names(name).map(|part| Key::new(connectors::KIND, &part));
        if [Key::new(KIND, name)].iter().chain(&keys).all(|key| plan.declare(key, &entry.place))
            && let Err(cause) = Box::pin(plan_one(plan, connect, entry)).await
        {
            plan.problems.push(entry.place.problem(format!("pipeline {name}: {cause}")));
        }
    }
}

/// The settings of both connectors, and whether the first snapshot replaces the tables of an earlier pipeline.
async fn wanted(plan: &Plan<'_>, connect: &Connect, entry: &Entry) -> Result<([Settings; 2], bool), String> {
    let name = entry.name();
    let team = plan.cluster.team(entry.text("team"));
    let mut definition = definition(&entry.fields)?;
    if !connect.defaults.is_of_ottla {
        return Err("pipelines require Ottla's own Connect worker".to_owned());
    }

    let prefixed = format!("{name}.signal");
    match connect.stored.get(name) {
        Some(stored) if stored.settings.get(SIGNALS) == Some(&prefixed) => {
            side_topics::add_prefixed(name, &mut definition.parts)
        }
        Some(_) => {}
        None if teams::declared_prefix(plan, team.as_deref())
            .is_some_and(|prefix| prefix == format!("{name}.")) =>
        {
            side_topics::add_prefixed(name, &mut definition.parts);
        }
        None => side_topics::place((&plan.cluster.acting_as(team.as_deref())).into(), name, &mut definition)
            .await
            .map_err(cause_of)?,
    }

    let topic = connect.dead_letter_topic(plan, entry, &part_names(name)[1]).await;
    let [mut source, sink] = definition
        .parts
        .each_ref()
        .map(|part| completed(&connect.defaults, part, &topic).unwrap_or_default());
    if !entry.texts("tables").is_empty() {
        qualify_tables(plan, connect, name, &mut source).await?;
    }
    Ok(([source, sink], definition.starts_in_chunks()))
}

/// Adds the default schema to the expressions that need it. The database is asked only if the stored list lacks these expressions.
async fn qualify_tables(
    plan: &Plan<'_>,
    connect: &Connect,
    name: &str,
    source: &mut Settings,
) -> Result<(), String> {
    let stored = connect.stored.get(name).map(|stored| &stored.settings);
    let mut config = ConnectorConfig::default().with_name(name);
    let revealed = |(key, value): (&String, &String)| {
        (
            key.clone(),
            plan.cluster
                .reveal(value, stored.and_then(|stored| stored.get(key)).map(String::as_str))
                .unwrap_or_default(),
        )
    };
    add_settings(&mut config, &source.iter().map(revealed).collect());

    let Some(list) = source.get_mut(TABLE_LIST) else { return Ok(()) };
    let is_addition = |added: &str| {
        added.split_once('.').is_some_and(|(_, expression)| list.split(',').any(|own| own == expression))
    };
    let known = stored.and_then(|stored| stored.get(TABLE_LIST)).filter(|known| {
        known.strip_prefix(list.as_str()).is_some_and(|rest| {
            rest.is_empty() || rest.starts_with(',') && rest[1..].split(',').all(is_addition)
        })
    });
    *list = match known {
        Some(known) => known.clone(),
        None => qualified(&connect.worker, &config).await.map_err(cause_of)?.unwrap_or_default(),
    };
    Ok(())
}

async fn plan_one(plan: &mut Plan<'_>, connect: &Connect, entry: &Entry) -> Result<(), String> {
    let name = entry.name();
    let (parts, starts_in_chunks) = Box::pin(wanted(plan, connect, entry)).await?;

    let mut changes = Vec::new();
    for (part, settings) in part_names(name).iter().zip(&parts) {
        if let Some(stored) = connect.stored.get(part) {
            check_replacement(part, &stored.settings, settings)?;
        }
        changes.extend(connect.change(plan, entry, part, settings));
    }
    for change in &mut changes {
        change.hide_passwords(&connect.worker).await;
        let problems = change.problems(plan, entry, true).await;
        plan.problems.extend(problems);
    }

    let is_new = !connect.stored.contains_key(name);
    let reminder = Key::new(SNAPSHOT, name);
    let needs_snapshot = if is_new {
        // No event of such a first snapshot removes the rows that were deleted since an earlier pipeline of this name.
        let topics = plan.cluster.admin.list_topics().await.map_err(|error| error.to_string())?;
        !starts_in_chunks && topics.iter().any(|topic| topic.name.starts_with(&format!("{name}.")))
    } else {
        plan.inventory.0.contains_key(&reminder) || changes.iter().any(changes_rows)
    };
    if changes.is_empty() && !needs_snapshot {
        return Ok(());
    }

    let prefixed = |change: &Change| {
        let part = if change.is_sink() { "sink" } else { "source" };
        let new = change.old.is_none().then(|| "is created".to_owned());
        change.details.iter().cloned().chain(new).map(|line| format!("{part} {line}")).collect::<Vec<_>>()
    };
    let mut details: Vec<String> = changes.iter().filter(|_| !is_new).flat_map(prefixed).collect();
    details.extend(needs_snapshot.then(|| "all tables are copied again".to_owned()));

    let action = if is_new { Action::Create } else { Action::Update };
    let work = send(plan.cluster, name.to_owned(), changes, needs_snapshot);
    let step = Step::new(Key::new(KIND, name), action, Stage::Sources, work).with_details(details);
    plan.steps.push(Step { reminder: needs_snapshot.then_some(reminder), ..step });
    Ok(())
}

/// A pipeline keeps its position, which is valid only for its own database and its own topics.
fn check_replacement(part: &str, old: &Settings, new: &Settings) -> Result<(), String> {
    let dialect =
        |settings: &Settings| settings.get("connection.url").map(|url| url.starts_with("jdbc:postgresql:"));
    if old.get(PIPELINE) != new.get(PIPELINE) {
        return Err(format!(
            "the connector {part} already exists and is not part of this pipeline; choose another name"
        ));
    }

    let fixed = [CLASS, "value.converter"]
        .into_iter()
        .chain(update::DATABASE)
        .find(|key| old.get(*key) != new.get(*key));
    match fixed.or_else(|| (dialect(old) != dialect(new)).then_some("connection.url")) {
        Some(key) => Err(format!(
            "the source database, format and target type of a pipeline cannot be changed ({key}); declare a new pipeline"
        )),
        None => Ok(()),
    }
}

/// Whether the copies need all rows again.
fn changes_rows(change: &Change) -> bool {
    let Some(old) = &change.old else { return change.is_sink() };
    let old = old.iter().map(|(key, value)| (key.clone(), value.as_str().into())).collect();
    update::needs_snapshot(&old, &change.config.settings, change.is_sink())
}

async fn send(
    cluster: &Cluster,
    name: String,
    mut changes: Vec<Change>,
    needs_snapshot: bool,
) -> Result<Done, Stop> {
    // A new sink comes first: unlike the source, it leaves nothing behind in a database if the other one is refused.
    changes.sort_by_key(|change| change.old.is_some() || !change.is_sink());
    let mut warnings = Vec::new();
    for change in &changes {
        warnings.extend(Box::pin(change.send(cluster)).await?);
    }

    if needs_snapshot {
        let mut out = Vec::new();
        let mut err = Vec::new();
        let worker = cluster.worker(None)?;
        Box::pin(snapshot::snapshot(
            &worker,
            (&cluster.arguments).into(),
            &mut Console::new(&mut out, &mut err),
            &name,
            &[".*"],
        ))
        .await?;
    }
    Ok(Done { warnings, ..Done::default() })
}

pub(super) fn plan_deletions(plan: &mut Plan<'_>, connect: &Connect) {
    let is_part = |name: &str, part: &String| {
        connect.stored.get(part).is_some_and(|own| own.settings.get(PIPELINE).is_some_and(|own| own == name))
    };
    let parts = |name: &str| Vec::from_iter(part_names(name).into_iter().filter(|part| is_part(name, part)));

    for name in plan.prunable(KIND, &|name| (!parts(name).is_empty()).then_some(None)) {
        let key = Key::new(KIND, &name);
        let parts = parts(&name);
        if parts.iter().any(|part| plan.is_declared(connectors::KIND, part)) {
            plan.ownership.corrections.push((key, None));
            continue;
        }

        let cluster = plan.cluster;
        let work = async move {
            let worker = cluster.worker(None)?;
            for part in parts {
                Box::pin(delete_and_drop(
                    &worker,
                    &mut Console::new(&mut Vec::new(), &mut Vec::new()),
                    &part,
                ))
                .await?;
            }
            Ok(Done::default())
        };
        let step = Step::new(key, Action::Delete, Stage::Sources, work);
        plan.steps.push(step.with_loss(Some(
            "its position in the database's log; its topics and target tables are kept".to_owned(),
        )));
    }
}

#[cfg(test)]
mod tests {
    use ottla_manifest::secrets::reference;

    use super::super::super::export::without_empty;
    use super::*;

    fn stored(entry: &Value) -> [Stored; 2] {
        let stored = |part: &NewPart| Stored {
            settings: completed(&Defaults::of_this_release(), part, "shop-sink-dead-letters").unwrap(),
            ..Stored::default()
        };
        definition(entry).unwrap().parts.each_ref().map(stored)
    }

    #[test]
    fn each_kind_of_target_is_exported_as_its_address() {
        let login = format!("loader:{}@", reference("SINK"));
        for to in [
            format!("clickhouses://{login}house:8443/shop"),
            format!("postgres://{login}copy:5433/shop"),
            format!("mariadb://{login}copy/shop"),
            format!("opensearch+https://{login}search:9200/"),
            format!("rediss://{login}cache:6380/0"),
            format!("redshift://{login}cluster:5439/shop"),
            "iceberg+https://catalog/api".to_owned(),
            "snowflake://loader@account.snowflakecomputing.com/SHOP/PUBLIC".to_owned(),
            "bigquery://project/shop".to_owned(),
        ] {
            let entry = json!({
                "name": "shop", "from": format!("postgres://a%3Ab:{}@[::1]:6432/shop", reference("SOURCE")), "to": to,
                "tables": ["public.orders", "public.items"], "format": "avro", "source": {"slot.name": "own"},
            });
            let [source, sink] = stored(&entry);
            assert_eq!(
                to_entry(&Defaults::of_this_release(), "shop", [&source, &sink]).map(without_empty),
                Some(entry)
            );
        }
    }

    #[test]
    fn another_database_or_format_is_refused() {
        let source = |from: &str, format: &str| {
            let [source, _] =
                stored(&json!({"name": "shop", "from": from, "to": "bigquery://p/d", "format": format}));
            source.settings
        };
        let accepts = |from, format| {
            check_replacement("shop", &source("postgres://a/shop", "json"), &source(from, format)).is_ok()
        };

        assert!(accepts("postgres://moved/shop", "json"));
        assert!(
            !accepts("postgres://a/other", "json")
                && !accepts("mysql://a/shop", "json")
                && !accepts("postgres://a/shop", "avro")
        );
    }
}
