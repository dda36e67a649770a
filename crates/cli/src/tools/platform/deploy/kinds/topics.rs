//! Topics. Their contracts are among their settings.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use ottla_cli_frame::Stop;
use ottla_cli_frame::config_units::without_unit;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigEntry, ConfigResource, ConfigResourceType,
    CreatePartitionsOptions, CreateTopicsOptions, DescribeConfigsOptions, DescribeTopicsOptions,
    NewPartitions, NewTopic, TopicLayout, TopicSelector,
};
use ottla_client::{Admin, ClientError};
use ottla_config::TopicConfig;
use ottla_manifest::{Entry, Key, Section, suggestion};
use ottla_mirror::origin::lineage;
use ottla_residency::PLACEMENT;
use ottla_service::INVENTORY_SUFFIX;
use ottla_wire::{ErrorCode, Uuid};
use serde_json::{Value, json};

use super::super::export::{Export, plain_value};
use super::super::plan::{Action, Done, Plan, Purpose, Stage, Step, differences};
use super::sql::Object;
use super::topic_settings::{self, Settings, is_same, overrides, with_unit};

pub(super) const KIND: &str = "topic";

/// The topic of a table needs one of these, since the cluster's default would let its rows expire.
const KEEPING: [&str; 2] = ["cleanup.policy", "retention.ms"];

const TOPICS_PER_REQUEST: usize = 200;

/// The topics of the cluster and its services begin with one of these.
const INTERNAL: [&str; 8] = [
    "__",
    "_confluent",
    "_ottla",
    "_schemas",
    "connect-configs",
    "connect-offsets",
    "connect-status",
    "default_ksql_processing_log",
];

/// A view gives its topic these settings.
const OF_VIEWS: [(&str, &str); 4] = [
    ("message.timestamp.type", "CreateTime"),
    ("min.compaction.lag.ms", "60000"),
    ("segment.bytes", "67108864"),
    ("segment.ms", "600000"),
];

/// A topic as the cluster has it.
struct Stored {
    partitions: i32,
    /// `None` while a reassignment gives its partitions different numbers of replicas.
    replicas: Option<i16>,
    entries: Vec<ConfigEntry>,
}

/// A topic as the folder has it.
struct Wanted<'a> {
    entry: &'a Entry,
    partitions: Option<i32>,
    replicas: Option<i16>,
    settings: Settings,
}

pub(super) fn is_internal(name: &str) -> bool {
    INTERNAL.iter().any(|start| name.starts_with(start)) || name.ends_with(INVENTORY_SUFFIX)
}

/// A restored or mirrored topic has the id of its origin.
fn id_text(id: Uuid) -> String {
    format!("{:016x}", lineage(id))
}

/// The id of each topic that the user may describe.
pub(super) async fn ids(admin: &Admin) -> Result<BTreeMap<String, String>, ClientError> {
    Ok(admin.list_topics().await?.iter().map(|topic| (topic.name.to_string(), id_text(topic.id))).collect())
}

fn resource(name: &str) -> ConfigResource {
    ConfigResource::new(ConfigResourceType::Topic, name.to_owned())
}

async fn describe(
    admin: &Admin,
    names: &[&str],
) -> Result<BTreeMap<String, Result<Stored, ClientError>>, ClientError> {
    let options = DescribeConfigsOptions { include_synonyms: true, ..DescribeConfigsOptions::default() };
    let mut all = BTreeMap::new();
    for names in names.chunks(TOPICS_PER_REQUEST) {
        let selectors: Vec<_> = names.iter().map(|name| TopicSelector::Name((*name).into())).collect();
        let resources: Vec<_> = names.iter().map(|name| resource(name)).collect();
        let mut topics = admin.describe_topics(&selectors, DescribeTopicsOptions::default()).await?;
        let mut settings = admin.describe_configs(&resources, &options).await;

        for ((name, selector), resource) in names.iter().zip(&selectors).zip(&resources) {
            let Some((topic, entries)) = topics.remove(selector).zip(settings.remove(resource)) else {
                continue;
            };
            let stored = topic.and_then(|topic| {
                let counts: BTreeSet<_> =
                    topic.partitions.iter().map(|partition| partition.replicas.len() as i16).collect();
                let replicas = counts.first().copied().filter(|_| counts.len() == 1);
                Ok(Stored { partitions: topic.partitions.len() as i32, replicas, entries: entries? })
            });
            all.insert((*name).to_owned(), stored);
        }
    }
    Ok(all)
}

/// Those of these topics that are compacted, as far as the user may know.
pub(super) async fn compacted(admin: &Admin, names: &[&str]) -> Result<BTreeSet<String>, ClientError> {
    let is_policy = |entry: &ConfigEntry| {
        entry.name == "cleanup.policy"
            && entry.value.as_ref().is_some_and(|policy| policy.contains("compact"))
    };
    let described = describe(admin, names).await?.into_iter();
    let chosen = described
        .filter(|(_, stored)| stored.as_ref().is_ok_and(|stored| stored.entries.iter().any(is_policy)));
    Ok(chosen.map(|(name, _)| name).collect())
}

/// Another user may delete a topic after it has been listed.
const fn is_deleted(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
}

pub(super) async fn export(export: &mut Export<'_>) -> Result<(), Stop> {
    let admin = &export.cluster.admin;
    let listed = admin.list_topics().await?;
    let names: Vec<&str> = listed
        .iter()
        .map(|topic| topic.name.as_str())
        .filter(|name| !is_internal(name) && export.selects(name))
        .collect();
    let usual_replicas = usual_replicas(export).await;

    for (name, stored) in describe(admin, &names).await? {
        if stored.as_ref().is_err_and(|error| is_deleted(error.code())) {
            continue;
        }
        let stored = stored.map_err(|error| {
            anyhow!("cannot describe the topic {name}: {error}; use --prefix to export only the topics that you may describe")
        })?;
        let mut settings = overrides(&stored.entries);
        let is_result = export.generated.results.contains(&name);
        if is_result {
            // The statement of the view has its retention.
            settings.retain(|key, value| {
                !OF_VIEWS.contains(&(key, value)) && key != "cleanup.policy" && key != "retention.ms"
            });
        }
        if export.generated.tables.contains(&name) && !chooses_retention(&settings) {
            let retention = stored.entries.iter().find(|entry| entry.name == "retention.ms");
            settings.extend(
                retention.and_then(|entry| Some((entry.name.to_string(), entry.value.as_ref()?.to_string()))),
            );
        }
        if settings.is_empty() && export.generated.contains(&name) {
            continue;
        }

        let settings: Value =
            settings.iter().map(|(key, value)| (key, plain_value(&with_unit(key, value)))).collect();
        let entry = json!({
            "name": name,
            "partitions": (!is_result).then_some(stored.partitions),
            "replication-factor": stored.replicas.filter(|replicas| !is_result && *replicas != usual_replicas),
            "settings": settings,
        });
        export.add(Section::Topics, KIND, entry);
    }
    Ok(())
}

/// The cluster's default, which is not exported: a laptop's single replica must not reach production.
async fn usual_replicas(export: &Export<'_>) -> i16 {
    let nodes = &export.cluster.description.nodes;
    let broker = nodes.first().map(|node| node.id.to_string()).unwrap_or_default();
    let options = DescribeConfigsOptions {
        keys: Some(vec!["default.replication.factor".into()]),
        ..DescribeConfigsOptions::default()
    };

    let resources = [ConfigResource::new(ConfigResourceType::Broker, broker)];
    let described = export.cluster.admin.describe_configs(&resources, &options).await;
    let default = described.into_values().flatten().flatten().find_map(|entry| entry.value?.parse().ok());
    default.filter(|_| nodes.len() > 1).unwrap_or_else(|| nodes.len().min(3) as i16)
}

pub(super) async fn plan<'a>(plan: &mut Plan<'a>, scripts: &[Object]) -> Result<(), Stop> {
    if !plan.concerns(Section::Topics, KIND) {
        return Ok(());
    }
    let admin = &plan.cluster.admin;
    let listed = admin.list_topics().await?;
    let ids: BTreeMap<&str, Uuid> = listed.iter().map(|topic| (topic.name.as_str(), topic.id)).collect();

    let wanted: Vec<Wanted<'a>> =
        plan.folder.entries(Section::Topics).filter_map(|entry| read(plan, entry)).collect();
    let existing: Vec<&str> =
        wanted.iter().map(|topic| topic.entry.name()).filter(|name| ids.contains_key(name)).collect();
    let mut stored = describe(admin, &existing).await?;

    let results: BTreeSet<String> = scripts.iter().filter_map(Object::view_topic).collect();
    let of_sql: Vec<(String, &Object)> =
        scripts.iter().filter_map(|object| Some((object.topic()?, object))).collect();
    let tables: BTreeSet<String> = scripts.iter().filter_map(Object::table_topic).collect();
    let mut trial = Trial::default();
    for topic in &wanted {
        let name = topic.entry.name();
        match stored.remove(name) {
            Some(Err(error)) => plan
                .problems
                .push(topic.entry.place.problem(format!("cannot describe the topic {name}: {error}"))),
            Some(Ok(stored)) if results.contains(name) => {
                trial.update(plan, topic, &stored, &|_| true, Stage::Results)
            }
            Some(Ok(stored)) => {
                let is_set_by_sql =
                    |key: &str| of_sql.iter().any(|(topic, object)| topic == name && object.may_set(key));
                trial.update(plan, topic, &stored, &is_set_by_sql, Stage::Topics);
            }
            None if results.contains(name) => trial.configure_result(plan, topic),
            None if tables.contains(name) && !chooses_retention(&topic.settings) => {
                plan.problems.push(topic.entry.place.problem(format!(
                    "the topic {name} stores the rows of a table, which would expire; set cleanup.policy: \
                     compact or retention.ms, or remove this entry so that the table creates the topic"
                )));
            }
            None => trial.create(plan, topic),
        }
    }
    trial.run(plan, &wanted).await?;

    for name in plan.prunable(KIND, &|name| ids.get(name).map(|id| Some(id_text(*id)))) {
        let selector = TopicSelector::Id(ids[name.as_str()]);
        let work = async move {
            admin.delete_topics(&[selector]).await?.into_values().collect::<Result<(), _>>()?;
            Ok(Done::default())
        };
        let step = Step::new(Key::new(KIND, &name), Action::Delete, Stage::Topics, work);
        plan.steps.push(step.with_loss(Some("all its records".to_owned())));
    }
    Ok(())
}

fn chooses_retention(settings: &Settings) -> bool {
    KEEPING.iter().any(|key| settings.contains_key(*key))
}

fn read<'a>(plan: &mut Plan<'a>, entry: &'a Entry) -> Option<Wanted<'a>> {
    let known: Vec<&str> = TopicConfig::KEYS.iter().map(|key| key.name).collect();
    let problems = plan.problems.len();

    let mut settings = Settings::new();
    for (key, value) in entry.settings("settings") {
        let place = entry.place_of(&format!("settings/{key}"));
        let hint = if known.contains(&key.as_str()) { String::new() } else { suggestion(&key, &known) };
        match without_unit(&key, &value) {
            // The cluster may be a later release with further settings, so only a near miss is refused here.
            Ok(_) if !hint.is_empty() => {
                plan.problems.push(place.problem(format!("unknown setting {key}{hint}")))
            }
            Ok(value) => _ = settings.insert(key, value),
            Err(cause) => plan.problems.push(place.problem(cause)),
        }
    }
    if is_internal(entry.name()) {
        plan.problems.push(
            entry
                .place
                .problem(format!("the topic {} is reserved for the cluster and its services", entry.name())),
        );
    }

    let count = |key: &str, most: i64| entry.fields[key].as_i64().map(|count| count.min(most));
    let partitions = count("partitions", i32::MAX.into()).map(|count| count as i32);
    let replicas = count("replication-factor", i16::MAX.into())
        .filter(|_| plan.purpose != Purpose::Start)
        .map(|count| count as i16);
    (plan.declare(&Key::new(KIND, entry.name()), &entry.place) && plan.problems.len() == problems)
        .then_some(Wanted { entry, partitions, replicas, settings })
}

/// The requests of the steps, which the cluster validates first.
#[derive(Default)]
struct Trial {
    topics: Vec<NewTopic>,
    settings: Vec<(ConfigResource, Vec<ConfigChange>)>,
    partitions: Vec<(String, i32)>,
}

impl Trial {
    fn create(&mut self, plan: &mut Plan<'_>, topic: &Wanted<'_>) {
        let name = topic.entry.name();
        let new = new_topic(topic);
        self.topics.push(new.clone());

        let admin = &plan.cluster.admin;
        let work = async move {
            let created = admin
                .create_topics(&[new], CreateTopicsOptions::default())
                .await?
                .into_values()
                .next()
                .transpose()?;
            Ok(Done { id: created.and_then(|created| created.id).map(id_text), ..Done::default() })
        };
        plan.steps.push(Step::new(Key::new(KIND, name), Action::Create, Stage::Topics, work));
    }

    /// The view creates the topic, and deletes it when it is dropped.
    fn configure_result(&mut self, plan: &mut Plan<'_>, topic: &Wanted<'_>) {
        let name = topic.entry.name();
        if topic.partitions.is_some() || topic.replicas.is_some() {
            let cause = format!(
                "the view {name} creates this topic; set its partition count in the view's WITH clause"
            );
            return plan.problems.push(topic.entry.place.problem(cause));
        }
        self.topics.push(new_topic(topic));

        let admin = &plan.cluster.admin;
        let changes = [(resource(name), setting_changes(&Settings::new(), &topic.settings))].into();
        let work = async move {
            Ok(alter(admin, &changes, false)
                .await
                .into_values()
                .collect::<Result<(), _>>()
                .map(|()| Done::default())?)
        };
        let details = differences(&Settings::new(), &topic.settings, &with_unit);
        plan.steps.push(
            Step::new(Key::new(KIND, name), Action::Update, Stage::Results, work).with_details(details),
        );
    }

    /// A setting that the folder lacks returns to its default, unless a statement may have set it.
    fn update(
        &mut self,
        plan: &mut Plan<'_>,
        topic: &Wanted<'_>,
        stored: &Stored,
        is_set_by_sql: &dyn Fn(&str) -> bool,
        stage: Stage,
    ) {
        let name = topic.entry.name();
        if let Some((key, cause)) = obstacle(topic, stored) {
            return plan
                .problems
                .push(topic.entry.place_of(key).problem(format!("the topic {name} {cause}")));
        }

        let old = overrides(&stored.entries);
        let mut new = old.clone();
        // An administrator or a rule of the cluster may have set the region.
        new.retain(|key, _| is_set_by_sql(key) || key == PLACEMENT);
        for (key, value) in &topic.settings {
            new.insert(
                key.clone(),
                old.get(key).filter(|known| is_same(value, known)).unwrap_or(value).clone(),
            );
        }
        if let Some(region) = topic_settings::exceeded_region(&old, &new) {
            let cause = format!(
                "the topic {name} stays in {region}, because apply never relaxes a placement restriction. \
                 To relax it, if the cluster's rules allow that, run: ottla configs --alter --topic \
                 {name} --add-config '{PLACEMENT}=[{}]'",
                new[PLACEMENT]
            );
            plan.notes.push(topic.entry.place_of(&format!("settings/{PLACEMENT}")).problem(cause));
            new.insert(PLACEMENT.to_owned(), region.to_owned());
        }

        let changes = setting_changes(&old, &new);
        let partitions = topic.partitions.filter(|wanted| *wanted > stored.partitions);
        if changes.is_empty() && partitions.is_none() {
            return;
        }

        let mut details = differences(&old, &new, &with_unit);
        details.extend(partitions.map(|total| {
            format!("partitions: {} -> {total}; keys move to other partitions", stored.partitions)
        }));
        self.settings.extend((!changes.is_empty()).then(|| (resource(name), changes.clone())));
        self.partitions.extend(partitions.map(|total| (name.to_owned(), total)));

        let admin = &plan.cluster.admin;
        let own = name.to_owned();
        let work = async move {
            if !changes.is_empty() {
                alter(admin, &[(resource(&own), changes)].into(), false)
                    .await
                    .into_values()
                    .collect::<Result<(), _>>()?;
            }
            if let Some(total) = partitions {
                add_partitions(admin, &[(own, total)], false)
                    .await?
                    .into_values()
                    .collect::<Result<(), _>>()?;
            }
            Ok(Done::default())
        };
        let step = Step::new(Key::new(KIND, name), Action::Update, stage, work).with_details(details);
        plan.steps.push(step.with_loss(topic_settings::loss(&stored.entries, &new)));
    }

    async fn run(self, plan: &mut Plan<'_>, wanted: &[Wanted<'_>]) -> Result<(), Stop> {
        let admin = &plan.cluster.admin;
        let mut errors = Vec::new();
        for topics in self.topics.chunks(TOPICS_PER_REQUEST) {
            let results = admin.create_topics(topics, CreateTopicsOptions { validate_only: true }).await?;
            errors.extend(results.into_iter().filter_map(|(name, result)| Some((name, result.err()?))));
        }
        for settings in self.settings.chunks(TOPICS_PER_REQUEST) {
            let results = alter(admin, &settings.iter().cloned().collect(), true).await;
            errors.extend(
                results.into_iter().filter_map(|(resource, result)| Some((resource.name, result.err()?))),
            );
        }
        for partitions in self.partitions.chunks(TOPICS_PER_REQUEST) {
            let results = add_partitions(admin, partitions, true).await?;
            errors.extend(results.into_iter().filter_map(|(name, result)| Some((name, result.err()?))));
        }

        let entries: BTreeMap<&str, &Wanted<'_>> =
            wanted.iter().map(|topic| (topic.entry.name(), topic)).collect();
        for (name, error) in errors {
            let Some(topic) = entries.get(name.as_str()) else { continue };
            let is_denied = plan.ignores(&error);
            let cause = error.to_string();
            let setting =
                topic.settings.keys().filter(|key| cause.contains(key.as_str())).max_by_key(|key| key.len());
            let place =
                topic.entry.place_of(&setting.map(|key| format!("settings/{key}")).unwrap_or_default());
            if !is_denied {
                plan.problems.push(place.problem(format!("the cluster refuses the topic {name}: {cause}")));
            }
        }
        Ok(())
    }
}

/// The key that asks for what `apply` cannot do, and why.
fn obstacle(topic: &Wanted<'_>, stored: &Stored) -> Option<(&'static str, String)> {
    match (topic.partitions, topic.replicas.zip(stored.replicas)) {
        (Some(wanted), _) if wanted < stored.partitions => Some((
            "partitions",
            format!(
                "has {} partitions, and Kafka cannot reduce the partition count; use another topic",
                stored.partitions
            ),
        )),
        (_, Some((wanted, now))) if wanted != now => Some((
            "replication-factor",
            format!("has a replication factor of {now}; change it with ottla reassign-partitions first"),
        )),
        _ => None,
    }
}

fn new_topic(topic: &Wanted<'_>) -> NewTopic {
    NewTopic {
        name: topic.entry.name().into(),
        layout: TopicLayout::Counts { partitions: topic.partitions, replication_factor: topic.replicas },
        configs: topic
            .settings
            .iter()
            .map(|(key, value)| (key.as_str().into(), value.as_str().into()))
            .collect(),
    }
}

fn setting_changes(old: &Settings, new: &Settings) -> Vec<ConfigChange> {
    let change = |key: &String| {
        let operation = if new.contains_key(key) { AlterOperation::Set } else { AlterOperation::Delete };
        ConfigChange {
            name: key.as_str().into(),
            operation,
            value: new.get(key).map(|value| value.as_str().into()),
        }
    };
    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    keys.into_iter().filter(|key| old.get(*key) != new.get(*key)).map(change).collect()
}

async fn alter(
    admin: &Admin,
    changes: &BTreeMap<ConfigResource, Vec<ConfigChange>>,
    validate_only: bool,
) -> BTreeMap<ConfigResource, Result<(), ClientError>> {
    admin.incremental_alter_configs(changes, AlterConfigsOptions { validate_only }).await
}

async fn add_partitions(
    admin: &Admin,
    totals: &[(String, i32)],
    validate_only: bool,
) -> Result<BTreeMap<ottla_wire::KafkaString, Result<(), ClientError>>, ClientError> {
    let topics = totals
        .iter()
        .map(|(name, total)| (name.as_str().into(), NewPartitions { total: *total, assignments: None }));
    admin.create_partitions(&topics.collect(), CreatePartitionsOptions { validate_only }).await
}
