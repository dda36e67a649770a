//! Checks the creation, replacement and removal of views, and writes their commands.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType,
    DescribeConfigsOptions, OffsetSpec, TopicSelector,
};
use ottla_client::{Admin, ClientError};
use ottla_service::{AuditEvent, Caller, ChangeKind, random_text};
use ottla_sql::topics::{list_offsets, partitions_of};
use ottla_sql_state::views::{
    BuildRules, Circuit, Definition, Emit, Format, QUERY_PREFIX, Shape, ViewSource,
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    Build, DEPENDENTS, EXISTS, NO_VIEW, TOO_DIFFERENT, View, ViewCommand, history, progress, relations, seen,
};
use crate::rights::{Needs, Rights};
use crate::server::commands::Writer;
use crate::server::engine::Engine;
use crate::server::error::{ApiError, FORBIDDEN};
use crate::server::residency;
use crate::server::start::{PlannedQuery, has_topic, topic_size};
use crate::server::statements::delete_topic;
use crate::tasks::{compiled, has_members};

/// The most tasks that a statement may ask for.
const TASKS_MAX: i32 = 256;

/// The names of its internal topics have the name of the view.
const NAME_LENGTH_MAX: usize = 100;

/// How often a command is written before that fails. A command on another server fences the writer.
const WRITE_ATTEMPTS: usize = 6;

/// How long the runners on other servers may take to end. Those of a dead server leave their group after 10 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

pub(super) fn invalid(message: String) -> ApiError {
    ApiError::new(40001, message)
}

/// Writes a command and waits until this server has run it. `is_due` is asked when all earlier commands have run, also after a failure.
pub(super) async fn write(
    engine: &Engine,
    command: &ViewCommand,
    is_due: &(dyn Fn() -> Result<bool, ApiError> + Sync),
) -> Result<(), ApiError> {
    let (_turn, bytes, mut attempts) = (engine.turn.lock().await, command.to_bytes(), 0);
    loop {
        let written = match Writer::open(engine).await {
            Ok(writer) if !engine.commands.has_read(&[writer.next]).await => {
                Err(ApiError::failed("timed out waiting for earlier statements to run"))
            }
            Ok(_) if !is_due()? => return Ok(()),
            Ok(writer) => {
                let next = writer.next + 1;
                writer.write_bytes("view", &bytes).await.map(|()| next)
            }
            Err(error) => Err(error),
        };
        attempts += 1;
        match written {
            Ok(next) if engine.commands.has_read(&[next]).await => return Ok(()),
            Ok(_) => {
                return Err(ApiError::failed(
                    "the statement is stored, but the wait for it to run timed out",
                ));
            }
            Err(error) if attempts == WRITE_ATTEMPTS => return Err(error),
            // Two servers that fence each other must not try again at the same moment.
            Err(_) => {
                sleep(Duration::from_millis(u64::from_str_radix(&random_text::<1>(), 16).unwrap_or(0))).await
            }
        }
    }
}

/// Makes a change between the two steps of its audit event.
pub(super) async fn audited<T>(
    engine: &Engine,
    event: AuditEvent,
    change: BoxFuture<'_, Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let audited = engine.cluster().begin_change(event).await.map_err(ApiError::failed)?;

    let result = change.await;
    match &result {
        Ok(_) => audited.succeed().await,
        Err(error) => audited.fail(error.status(), &error.message).await,
    }
    result
}

/// The sum of the first or the last offsets of a topic.
pub(super) async fn offset_sum(admin: &Admin, topic: &str, spec: OffsetSpec) -> Result<i64, ApiError> {
    let failed = |error: ClientError| ApiError::of_kafka(&format!("read the offsets of {topic}"), &error);
    let offsets = list_offsets(admin, &partitions_of(admin, topic).await.map_err(failed)?, spec)
        .await
        .map_err(failed)?;
    Ok(offsets.values().map(|offset| offset.0).sum())
}

/// The definition with what follows from its query.
pub(super) async fn planned(engine: &Engine, definition: Definition) -> Result<Definition, ApiError> {
    Ok(compiled(engine.views.compile, definition).await.map_err(invalid)?.definition().clone())
}

fn needs_of(definition: &Definition) -> Needs {
    Needs {
        reads: definition.topics().into_iter().map(str::to_owned).collect(),
        writes: vec![definition.name.clone()],
        models: definition.models.iter().map(|model| model.name.clone()).collect(),
    }
}

/// `ALTER … OWNER TO`. A materialized view continues with its state, and with the permissions of the new owner.
pub(super) async fn change_owner(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let [name, owner] = ["name", "owner"].map(|member| body[member].as_str().unwrap_or_default());
    let owner = rights.new_owner(owner)?;
    let Ok(view) = seen(engine, rights, name) else {
        return relations::change_owner(engine, rights, name, owner).await;
    };

    rights.require_owner(Some(&view.current.origin), name)?;
    rights.check_handover(
        &view.current.origin.owner.principal,
        &owner,
        &needs_of(view.current.definition()),
    )?;

    let is_due = || match seen(engine, rights, name)? {
        now if now.current.origin.owner == owner => Ok(false),
        now if now.current.id == view.current.id && now.current.origin == view.current.origin => {
            rights.check_handover(
                &now.current.origin.owner.principal,
                &owner,
                &needs_of(now.latest().definition()),
            )?;
            Ok(true)
        }
        _ => Err(ApiError::new(EXISTS, format!("{name} was changed by a concurrent statement"))),
    };
    let command = ViewCommand::Owner { name: name.to_owned(), owner: owner.clone() };
    let event =
        rights.change_event(ChangeKind::Update, &format!("view/`{name}`/owner"), owner.principal.as_str());
    audited(engine, event, Box::pin(write(engine, &command, &is_due))).await.map(|()| json!({}))
}

/// Says why `CREATE OR REPLACE` would be refused for the records that its sources have lost. It changes nothing.
pub(super) async fn try_replacement(
    engine: &Engine,
    rights: &Rights,
    body: &Value,
) -> Result<Value, ApiError> {
    let definition = Definition::from_json(&body["definition"])
        .ok_or_else(|| ApiError::bad_request("the request body does not contain a definition"))?;
    rights.check_view(&definition.topics())?;
    rights.require_needs(&needs_of(&definition))?;
    let old = seen(engine, rights, &definition.name)?;
    let circuit = compiled(engine.views.compile, for_new_build(definition)).await.map_err(invalid)?;

    let obstacle = history::replacement(engine, &old.current, &*circuit).await.err();
    let obstacle =
        obstacle.filter(|obstacle| obstacle.status() < 500 && !circuit.definition().emit.is_alert());
    let is_refused = obstacle.is_some() && keeps(engine, &old, &*circuit, obstacle.as_ref()).await?.is_none();
    Ok(json!({ "refusal": obstacle.filter(|_| is_refused).map(|obstacle| obstacle.message) }))
}

pub(super) async fn create(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let definition = Definition::from_json(&body["definition"])
        .ok_or_else(|| ApiError::bad_request("the request body does not contain a definition"))?;
    let name = definition.name.clone();
    check_name(&name)?;
    rights.check_view(&definition.topics())?;
    let needs = needs_of(&definition);
    rights.require_needs(&needs)?;
    let (old, asked) = (
        engine.views.get(&name),
        body["partitions"].as_i64().map(|count| count.clamp(1, i32::MAX.into()) as i32),
    );
    if old.is_some() && body["replace"] != true {
        let exists = format!("materialized view \"{name}\" already exists");
        return match body["ifNotExists"] == true {
            true => Ok(json!({ "created": false, "warnings": [format!("{exists}, skipping")] })),
            false => Err(ApiError::new(EXISTS, format!("{exists}; use CREATE OR REPLACE to change it"))),
        };
    }
    let circuit = compiled(engine.views.compile, for_new_build(definition)).await.map_err(invalid)?;
    let mut definition = circuit.definition().clone();
    let retention = body["retentionMs"].as_i64();
    if retention.is_some() && circuit.keeps_rows() {
        return Err(invalid(format!(
            "{name} can update its rows, so its topic must keep them and cannot have a retention; use a condition with now() to remove old rows"
        )));
    }

    let (tasks, owner) = match &old {
        Some(View { current, .. }) => {
            rights.require_owner(Some(&current.origin), &name)?;
            engine.rights(&current.origin.owner).require_needs(&needs)?;
            if retention.is_some()
                && !rights.may_configure(&name)
                && !rights.may_erase(&name)
                && topic_settings(engine.admin(), &name).await.get("retention.ms")
                    != retention.map(|period| period.to_string()).as_ref()
            {
                return Err(ApiError::new(
                    FORBIDDEN,
                    format!(
                        "changing the retention requires the permission AlterConfigs, or Read and Delete, on the topic {name}"
                    ),
                ));
            }
            if current.definition().emit.is_alert() != definition.emit.is_alert() {
                return Err(too_different(
                    &name,
                    "an alert and a materialized view cannot replace each other",
                ));
            }
            if asked.is_some_and(|asked| asked != current.job.tasks) {
                return Err(too_different(&name, &format!("it has {} partitions", current.job.tasks)));
            }
            (current.job.tasks, current.origin.owner.clone())
        }
        None => match check_new(engine, rights, &definition, asked).await {
            Err(error) if error.code == EXISTS && body["ifNotExists"] == true => {
                return Ok(
                    json!({ "created": false, "warnings": [format!("relation \"{name}\" already exists, skipping")] }),
                );
            }
            tasks => (tasks?, rights.view_owner(&name, &needs)?),
        },
    };
    if let Some(old) = old.as_ref().filter(|_| body["discardHistory"] != true) {
        let replacement = history::replacement(engine, &old.current, &*circuit).await;
        if let Some(mut warnings) = keeps(engine, old, &*circuit, replacement.as_ref().err()).await? {
            let change = Box::pin(set_retention(engine, &name, retention, false));
            let event = retention.map(|ms| {
                rights.change_event(
                    ChangeKind::Update,
                    &format!("view/`{name}`/retention"),
                    &format!("{ms} ms"),
                )
            });
            warnings.extend(match event {
                Some(event) => audited(engine, event, change).await?,
                None => change.await?,
            });
            return Ok(json!({ "created": true, "warnings": warnings }));
        }
        definition = if definition.emit.is_alert() {
            continued_alert(old.current.definition(), definition)?
        } else {
            replacement?
        };
    }

    let has_new_key =
        old.as_ref().is_some_and(|old| old.current.definition().shape.key != definition.shape.key);
    let adopts = old.is_none() && has_topic(engine.admin(), &name).await?;
    let kind = if old.is_some() { ChangeKind::Update } else { ChangeKind::Create };
    let event = rights.change_event(kind, &format!("view/`{name}`/create"), &definition.query);
    let mut warnings =
        audited(engine, event, Box::pin(submit(engine, (definition, tasks), &owner, old.as_ref(), None)))
            .await?;

    let only_appended = old.as_ref().is_some_and(|old| old.current.definition().shape.key.is_none());
    warnings.extend(set_retention(engine, &name, retention, only_appended && circuit.keeps_rows()).await?);
    if let Some(old) = old.as_ref().filter(|_| !circuit.definition().emit.is_alert()) {
        warnings.extend(consumer_warnings(old.current.definition(), circuit.definition()));
        let compacted = history::compacted_histories(engine, circuit.definition()).await;
        warnings.extend(compacted.iter().map(|topic| {
            format!("{name} no longer includes the records that compaction has removed from {topic}")
        }));
    }
    if old.is_none() && owner.principal != rights.caller().principal {
        warnings.push(format!(
            "{name} belongs to the team {}, because it will outlive the group memberships in your token",
            owner.principal.name()
        ));
    }
    for topic in rights.masked_topics(&needs.reads) {
        warnings.push(format!(
            "the mask of {topic} does not apply to {name}; if the view has hidden fields, add them to ottla.console.masks"
        ));
    }
    warnings.extend(has_new_key.then(|| {
        format!("the key of {name} changes, so a sink connector that reads it requires a new table")
    }));
    warnings.extend(
        adopts.then(|| format!("the view takes over the empty topic {name}, and DROP will delete it")),
    );
    Ok(json!({ "created": true, "warnings": warnings, "replaced": old.map(|old| old.current.id.clone()) }))
}

/// An alert with other options inherits which rows have fired.
fn continued_alert(old: &Definition, new: Definition) -> Result<Definition, ApiError> {
    if old.topics() != new.topics() {
        return Err(too_different(&new.name, "it watches another view"));
    }

    let mut heir = Definition { emit: new.emit, ..for_new_build(old.clone()) };
    heir.sources.iter_mut().for_each(|source| source.is_inherited = true);
    Ok(heir)
}

/// What a replacement takes away from the consumers of a view.
fn consumer_warnings(old: &Definition, new: &Definition) -> Vec<String> {
    let name = &new.name;
    let lost =
        old.shape.columns.iter().filter(|(column, _)| new.shape.columns.iter().all(|(own, _)| own != column));
    let mut warnings = Vec::from_iter(lost.map(|(column, _)| {
        format!(
            "{name} no longer has the column {column}; a sink connector's target table keeps the old values"
        )
    }));
    if old.emit == Emit::OnWindowClose {
        warnings.push(format!("{name} writes the rows of its closed windows again if they have changed"));
    }
    if old.value_format != new.value_format {
        warnings.push(format!(
            "the value_format of {name} changes to {}",
            new.value_format.map_or("json", Format::name)
        ));
    }
    warnings
}

/// The definition without what belongs to an earlier build.
pub(super) fn for_new_build(mut definition: Definition) -> Definition {
    definition.rules =
        BuildRules { writes_differences: true, keeps_null_keys: true, ..BuildRules::default() };
    definition.sources.iter_mut().for_each(|source| source.is_inherited = false);
    definition
}

/// The warnings, if a statement only repeats the definition of a view, which then stays as it is. A view that has problems or would gain
/// columns is rebuilt, unless that has an obstacle.
async fn keeps(
    engine: &Engine,
    view: &View,
    circuit: &dyn Circuit,
    obstacle: Option<&ApiError>,
) -> Result<Option<Vec<String>>, ApiError> {
    let (old, new) = (view.latest().definition(), circuit.definition());
    let options = |own: &Definition| {
        json!([
            own.column_names,
            own.declared_key,
            own.is_distributed,
            own.value_format.map(Format::name),
            own.session["zone"],
            own.topics(),
            own.relations.len()
        ])
    };
    // A new column of a source can change a query that has `*`, and then changes its operators.
    let has_same_relations = new.relations.iter().zip(&old.relations).all(|(now, known)| {
        now.extends(known) && (now.text == known.text || new.fingerprint == old.fingerprint)
    });
    if !circuit.has_query(&old.query)
        || !has_same_relations
        || options(old) != options(new)
        || old.emit != new.emit
    {
        return Ok(None);
    }

    // A topic without records has only the column `_value`.
    let gains_columns = new
        .shape
        .columns
        .iter()
        .any(|(name, _)| name != "_value" && old.shape.columns.iter().all(|(own, _)| own != name));
    let state = progress::state(engine, view.latest(), true).await?;
    Ok(match obstacle {
        _ if !gains_columns && !state.needs_rebuild() && view.latest().job.circuit().await.is_ok() => {
            Some(Vec::new())
        }
        Some(obstacle) if obstacle.status() < 500 => {
            Some(vec![format!("the view {} is unchanged, because {obstacle}", view.name())])
        }
        _ => None,
    })
}

/// Without a retention, the topic stays as it is, unless it `must_keep` its rows. Returns a warning.
async fn set_retention(
    engine: &Engine,
    topic: &str,
    retention_ms: Option<i64>,
    must_keep: bool,
) -> Result<Option<String>, ApiError> {
    let set = |name: &str, value: &str| ConfigChange {
        name: name.into(),
        operation: AlterOperation::Set,
        value: Some(value.into()),
    };
    let changes = match retention_ms {
        Some(period) => {
            vec![set("cleanup.policy", "compact,delete"), set("retention.ms", &period.to_string())]
        }
        None if must_keep => vec![set("cleanup.policy", "compact")],
        None => {
            let expires = topic_settings(engine.admin(), topic)
                .await
                .get("cleanup.policy")
                .is_some_and(|policy| policy.contains("delete"));
            return Ok(expires.then(|| {
                format!(
                    "the rows of {topic} still expire; set cleanup.policy=compact on its topic to keep them"
                )
            }));
        }
    };

    let changes = [(ConfigResource::new(ConfigResourceType::Topic, topic), changes)].into();
    let results = engine.admin().incremental_alter_configs(&changes, AlterConfigsOptions::default()).await;
    results
        .into_values()
        .collect::<Result<(), _>>()
        .map(|()| None)
        .map_err(|error| ApiError::of_kafka(&format!("set the retention of {topic}"), &error))
}

pub(super) fn check_name(name: &str) -> Result<(), ApiError> {
    let is_legal = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if is_legal
        && (1..=NAME_LENGTH_MAX).contains(&name.len())
        && !name.starts_with(['_', '.'])
        && !name.starts_with("pg_")
    {
        return Ok(());
    }
    Err(invalid(format!(
        "the name must be a valid topic name: at most {NAME_LENGTH_MAX} of the characters a-z, A-Z, 0-9, \
         '.', '_' and '-', and it must not begin with '_', '.' or 'pg_'"
    )))
}

/// Returns the number of tasks.
async fn check_new(
    engine: &Engine,
    rights: &Rights,
    definition: &Definition,
    asked: Option<i32>,
) -> Result<i32, ApiError> {
    let (name, admin, mut largest) = (&definition.name, engine.admin(), 1);
    for topic in definition.topics() {
        largest = topic_size(admin, topic).await?.0.max(largest);
    }
    if asked.is_some_and(|asked| asked > TASKS_MAX) {
        return Err(invalid(format!("a view can have at most {TASKS_MAX} partitions")));
    }
    let tasks = asked.unwrap_or_else(|| largest.min(engine.config().view_partitions));
    let taken = |what: &str| {
        Err(ApiError::new(
            EXISTS,
            format!("relation \"{name}\" already exists, as {what}; remove it, or choose another name"),
        ))
    };
    if engine
        .catalogue
        .lock()
        .sources
        .values()
        .any(|source| source.name.eq_ignore_ascii_case(name) || source.topic == *name)
    {
        return taken("a stream or table of streaming SQL");
    }
    if engine.views.relations.lock().contains_key(name) {
        return taken("a source or a plain view");
    }
    if !has_topic(admin, name).await? {
        return rights.require_creation(name).map(|()| tasks).map_err(ApiError::from);
    }
    // An administrator may have prepared the topic, or an earlier statement has failed after it had created it.
    let is_unused =
        offset_sum(admin, name, OffsetSpec::Latest).await? == 0 && is_compacted(admin, name).await;
    match topic_size(admin, name).await?.0 {
        partitions
            if is_unused && asked.is_none_or(|asked| asked == partitions) && partitions <= TASKS_MAX =>
        {
            Ok(partitions)
        }
        _ => taken("a topic"),
    }
}

/// Whether only compaction removes its records.
async fn is_compacted(admin: &Admin, topic: &str) -> bool {
    topic_settings(admin, topic).await.get("cleanup.policy").is_some_and(|policy| policy == "compact")
}

/// Empty if they cannot be read.
pub(in crate::server) async fn topic_settings(admin: &Admin, topic: &str) -> BTreeMap<String, String> {
    let resources = [ConfigResource::new(ConfigResourceType::Topic, topic)];
    let entries = admin
        .describe_configs(&resources, &DescribeConfigsOptions::default())
        .await
        .into_values()
        .flatten()
        .flatten();
    entries.filter_map(|entry| Some((entry.name.to_string(), entry.value?.to_string()))).collect()
}

fn too_different(name: &str, why: &str) -> ApiError {
    ApiError::new(
        TOO_DIFFERENT,
        format!("{name} cannot be replaced in place, because {why}; drop it, and create it again"),
    )
}

/// The sources of a reader after a view has got this shape; `None` if it can go on as it is.
pub(super) fn sources_with(sources: &[ViewSource], name: &str, shape: &Shape) -> Option<Vec<ViewSource>> {
    let mut changed = sources.to_vec();
    let of_view =
        changed.iter_mut().filter(|source| source.topic == name).filter_map(|source| source.view.as_mut());
    for known in of_view {
        // New schemas alone must not give `SELECT *` more columns.
        known.schemas.clone_from(&shape.schemas);
        if !shape.extends(known) {
            known.clone_from(shape);
        }
    }
    (changed != sources).then_some(changed)
}

fn check_cycle(engine: &Engine, view: &Definition) -> Result<(), ApiError> {
    let (name, readers) = (&view.name, engine.views.readers(&|topic| topic == view.name));
    if view
        .topics()
        .into_iter()
        .any(|topic| topic == name || readers.iter().any(|reader| reader.name() == topic))
    {
        return Err(invalid(format!("{name} cannot read itself, or a view that reads it")));
    }
    Ok(())
}

async fn check_replacement(engine: &Engine, old: &Build, new: &Definition) -> Result<(), ApiError> {
    let (name, before) = (&new.name, &old.definition().shape);
    // Equal keys would be in other partitions, where nothing orders the deletion of the old row and the new row.
    let encoding = |(_, kind): &(String, Value)| {
        if kind == "int2" || kind == "int4" { "int8".into() } else { kind.clone() }
    };
    let key_types = |shape: &Shape| Vec::from_iter(shape.key_columns().into_iter().flatten().map(encoding));
    if old.job.tasks > 1 && before.key == new.shape.key && key_types(before) != key_types(&new.shape) {
        return Err(too_different(name, "the type of a key column would change"));
    }
    let readers = engine.views.readers(&|topic| topic == name);
    if !readers.is_empty() && !new.inherits() && history::expired_rows(engine, old).await? > 0 {
        return Err(too_different(
            name,
            "another view still counts its expired rows, and would count them twice",
        ));
    }
    for reader in readers.iter().map(|reader| reader.latest().definition()) {
        if let Some(sources) = sources_with(&reader.sources, name, &new.shape)
            && planned(engine, Definition { sources, ..reader.clone() }).await.is_err()
        {
            let message = format!(
                "another view depends on the current columns of {name}; replace that view first, or use DROP … CASCADE"
            );
            return Err(ApiError::new(DEPENDENTS, message));
        }
    }
    Ok(())
}

pub(super) fn new_id(name: &str) -> String {
    format!("{QUERY_PREFIX}{name}_{}", random_text::<4>())
}

/// Creates the topics of a new build, and writes its command. Returns warnings.
///
/// A caller that tries again gives each attempt the same `id`, so that they share their topics.
pub(super) async fn submit(
    engine: &Engine,
    (mut definition, tasks): (Definition, i32),
    owner: &Caller,
    old: Option<&View>,
    id: Option<&str>,
) -> Result<Vec<String>, ApiError> {
    check_cycle(engine, &definition)?;
    if let Some(old) = old {
        check_replacement(engine, &old.current, &definition).await?;
    }
    let (name, mut starts) = (definition.name.clone(), BTreeMap::new());
    for topic in definition.topics() {
        let start = match old.filter(|_| definition.inherits_topic(topic)) {
            Some(old) => old.current.starts.get(topic).copied().unwrap_or(0),
            None => offset_sum(engine.admin(), topic, OffsetSpec::Earliest).await?,
        };
        starts.insert(topic.to_owned(), start);
    }
    history::await_snapshots(engine, owner, &mut definition).await?;
    super::formats::register(engine, owner, &mut definition, old).await?;

    let (is_only_attempt, id) = (id.is_none(), id.map_or_else(|| new_id(&name), str::to_owned));
    let build = Build::new(engine, &id, (definition.clone(), tasks), owner, starts.clone());
    let query = PlannedQuery::of_view(engine.config(), &id, &build.job)
        .ok_or_else(|| invalid("the view does not read any topic".to_owned()))?;
    let is_refused = std::sync::atomic::AtomicBool::new(false);
    let is_due = || {
        let now = engine.views.get(&name);
        if now.iter().flat_map(View::builds).any(|known| known.id == id) {
            return Ok(false);
        }
        let has_gone =
            |source: &&ViewSource| source.view.is_some() && engine.views.get(&source.topic).is_none();
        let models = super::models::check_definition(&engine.catalogue.lock(), build.definition());
        let error = match build.definition().sources.iter().find(has_gone) {
            _ if let Err(error) = models => error,
            Some(source) => {
                ApiError::new(NO_VIEW, format!("materialized view \"{}\" does not exist", source.topic))
            }
            None if now.as_ref().map(|now| &now.latest().id) == old.map(|old| &old.latest().id) => {
                return Ok(true);
            }
            None => ApiError::new(EXISTS, format!("{name} was changed by a concurrent statement")),
        };
        is_refused.store(true, std::sync::atomic::Ordering::Relaxed);
        Err(error)
    };
    let region = query.create_topics(engine, owner).await;
    let command = ViewCommand::Build {
        id: id.clone(),
        definition: definition.into(),
        tasks,
        owner: owner.clone(),
        starts,
    };
    let written = if region.is_ok() { write(engine, &command, &is_due).await } else { Ok(()) };
    // After any other error, the command may be stored.
    if region.is_err() && is_only_attempt || is_refused.into_inner() {
        let topics: Vec<_> =
            query.internal_topics().into_iter().map(|topic| TopicSelector::Name(topic.into())).collect();
        let _ = engine.admin().delete_topics(&topics).await;
    }
    written?;
    Ok(residency::check_state(engine, &region?).await.into_iter().collect())
}

pub(super) fn depends(rights: &Rights, reader: &str) -> ApiError {
    let message = match reader {
        name if rights.may_describe(name) => {
            format!("the view {name} depends on it; use DROP … CASCADE to drop that view too")
        }
        _ => "a view of another user depends on it; an administrator can see and drop that view".to_owned(),
    };
    ApiError::new(DEPENDENTS, message)
}

pub(super) async fn remove(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let (mut named, mut warnings) = (Vec::new(), Vec::new());
    for name in body["names"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        match seen(engine, rights, name) {
            Err(error) if body["ifExists"] == true => warnings.push(format!("{error}, skipping")),
            Ok(view) if body["alerts"] == true && !view.current.definition().emit.is_alert() => {
                return Err(invalid(format!("\"{name}\" is not an alert, but a materialized view")));
            }
            view => named.push(view?),
        }
    }
    let is_named = |name: &str| named.iter().any(|view| view.name() == name);
    let readers = engine.views.readers(&is_named);
    if let Some(reader) = readers.iter().find(|reader| {
        !is_named(reader.name()) && (body["cascade"] != true || !rights.may_describe(reader.name()))
    }) {
        return Err(depends(rights, reader.name()));
    }
    let first = named.iter().filter(|view| readers.iter().all(|reader| reader.name() != view.name()));
    let all: Vec<&View> = readers.iter().rev().chain(first).collect();
    all.iter().try_for_each(|view| rights.require_view_removal(&view.current.origin, view.name()))?;

    let names = Vec::from_iter(all.iter().map(|view| view.name()));
    let dependents = relations::dependents(engine, rights, &names, true, body["cascade"] == true)?;
    warnings.extend(relations::remove_all(engine, rights, &dependents).await?);

    for view in all {
        let name = view.name();
        // Other statements may have run since the checks.
        let is_due = || {
            let Some(now) = engine.views.get(name) else { return Ok(false) };
            rights.require_view_removal(&now.current.origin, name)?;
            engine
                .views
                .readers(&|topic| topic == name)
                .first()
                .map_or(Ok(true), |reader| Err(depends(rights, reader.name())))
        };
        let event = rights.change_event(ChangeKind::Delete, &format!("view/`{name}`/drop"), "");
        audited(
            engine,
            event,
            Box::pin(write(engine, &ViewCommand::Drop { name: name.to_owned() }, &is_due)),
        )
        .await?;

        // A runner that has not stopped yet would write to the topic of the next view with this name.
        let deadline = Instant::now() + STOP_TIMEOUT;
        while has_members(engine.admin(), &view.current.group).await.unwrap_or(true)
            && Instant::now() < deadline
        {
            sleep(POLL).await;
        }
        if engine.views.get(name).is_some() {
            continue;
        }
        delete_topic(&engine.clients.admin(rights.caller())?, name).await?;
        while has_topic(engine.admin(), name).await? && Instant::now() < deadline {
            sleep(POLL).await;
        }
        warnings.extend((!is_named(name)).then(|| format!("drop cascades to materialized view {name}")));
    }
    engine.until_cleaned_up(STOP_TIMEOUT / 6).await;
    Ok(json!({ "warnings": warnings }))
}
