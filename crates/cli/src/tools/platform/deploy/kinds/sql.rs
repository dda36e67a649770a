//! The objects of both SQL dialects, and models. They may read each other, so they have one order.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::{Service, Stop};
use ottla_manifest::{Dependencies, Dialect, Folder, Key, Place, Problem, in_dependency_order};
use ottla_sql_postgres::Question;
use ottla_sql_postgres::declarations::{self as postgres, Comparison, DEFAULT_ZONE, Expected, Scripted};
use ottla_sql_server::declarations as ksql;
use ottla_sql_server::shell::Session as KsqlSession;
use tokio::time::{Instant, sleep};

use super::super::cluster::Cluster;
use super::super::plan::{Action, Done, Plan, Stage, Step, changed_lines};
use super::{schemas, topics};
use crate::tools::platform::compacted_topic::end_offsets;
use crate::tools::platform::sql::failed;

/// How long a statement waits for the first records of a source connector, from which it takes its columns.
const FIRST_RECORDS_TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, Clone)]
pub(in super::super) struct Object {
    pub(super) key: Key,
    /// Empty for a stored one.
    place: Place,
    pub(super) form: Form,
}

#[derive(Debug, Clone)]
pub(super) enum Form {
    Postgres(Box<postgres::Declaration>),
    Ksql(Box<ksql::Declaration>),
}

impl Object {
    pub(super) fn of_postgres(own: postgres::Declaration, place: Place) -> Self {
        Self { key: Key::new(own.kind(), &own.name()), place, form: Form::Postgres(Box::new(own)) }
    }

    fn of_ksql(own: ksql::Declaration, place: Place) -> Self {
        Self { key: Key::new(own.kind, &own.name), place, form: Form::Ksql(Box::new(own)) }
    }

    /// The topic that a materialized view or an alert creates and writes.
    pub(super) fn view_topic(&self) -> Option<String> {
        matches!(&self.form, Form::Postgres(own) if own.writes_topic()).then(|| self.key.name.clone())
    }

    /// The topic of a source, stream or table.
    pub(super) fn topic(&self) -> Option<String> {
        match &self.form {
            Form::Postgres(own) => own.input_topic(),
            Form::Ksql(own) => own.topic.clone(),
        }
    }

    /// The topic with the rows of a table that no query writes.
    pub(super) fn table_topic(&self) -> Option<String> {
        let is_table = match &self.form {
            Form::Postgres(own) => own.kind() == "table",
            Form::Ksql(own) => own.kind == "ksqlDB table" && !own.is_result,
        };
        self.topic().filter(|_| is_table)
    }

    /// Whether the statement may have given its topic this setting.
    pub(super) fn may_set(&self, setting: &str) -> bool {
        let is_result = matches!(&self.form, Form::Ksql(own) if own.is_result);
        is_result
            || self.table_topic().is_some()
            || ["cleanup.policy", "message.timestamp.type"].contains(&setting)
            || setting == "retention.ms" && self.text().to_lowercase().contains("retention_ms")
    }

    /// The topic that is deleted with the object. Its id tells the object from a later one with the same name.
    fn own_topic(&self) -> Option<String> {
        self.view_topic().or_else(|| self.table_topic().filter(|_| matches!(self.form, Form::Postgres(_))))
    }

    pub(super) fn team(&self) -> Option<&str> {
        match &self.form {
            Form::Postgres(own) => own.team.as_deref(),
            Form::Ksql(own) => own.team.as_deref(),
        }
    }

    pub(super) fn text(&self) -> String {
        match &self.form {
            Form::Postgres(own) => own.text(),
            Form::Ksql(own) => own.text.clone(),
        }
    }

    /// The names that it certainly reads, and all its names, in lowercase.
    fn names(&self) -> (&BTreeSet<String>, &BTreeSet<String>) {
        match &self.form {
            Form::Postgres(own) => (&own.reads, &own.mentions),
            Form::Ksql(own) => (&own.reads, &own.mentions),
        }
    }

    /// Its name in lowercase, and that of the topic that it writes.
    fn provides(&self) -> Vec<String> {
        let result = matches!(&self.form, Form::Ksql(own) if own.is_result).then(|| self.topic()).flatten();
        [self.key.name.clone()].into_iter().chain(result).map(|name| name.to_lowercase()).collect()
    }
}

/// The objects of all scripts, each after those that it reads.
pub(in super::super) fn read_scripts(folder: &Folder, problems: &mut Vec<Problem>) -> Vec<Object> {
    let mut objects = Vec::new();
    for script in &folder.scripts {
        let place = |line| Place::new(&script.file, line);
        let read: Vec<(usize, Result<Object, String>)> = match script.dialect {
            Dialect::Postgres => {
                let statements = postgres::Declaration::read_all(&script.text).into_iter();
                statements
                    .map(|(line, read)| {
                        (
                            line,
                            read.map_err(|error| error.message).and_then(|own| of_scripted(own, place(line))),
                        )
                    })
                    .collect()
            }
            Dialect::KsqlDb => {
                let statements = ksql::Declaration::read_all(&script.text).into_iter();
                statements
                    .map(|(line, read)| (line, read.map(|own| Object::of_ksql(own, place(line)))))
                    .collect()
            }
        };
        for (line, object) in read {
            objects.extend(object.map_err(|cause| problems.push(place(line).problem(cause))));
        }
    }

    ordered(objects).unwrap_or_else(|object| {
        problems.push(
            object.place.problem(format!("{} reads objects that have a circular dependency", object.key)),
        );
        Vec::new()
    })
}

fn of_scripted(scripted: Scripted, place: Place) -> Result<Object, String> {
    match scripted {
        Scripted::Object(own) => Ok(Object::of_postgres(*own, place)),
        Scripted::Model(text, team) => {
            let (_, model) = ksql::Declaration::read_all(&text).pop().ok_or("the statement is empty")?;
            let mut model = model?;
            model.team = team;
            Ok(Object::of_ksql(model, place))
        }
    }
}

/// The error is an object in or behind a cycle.
pub(super) fn ordered(objects: Vec<Object>) -> Result<Vec<Object>, Box<Object>> {
    let mut providers = BTreeMap::<String, Vec<usize>>::new();
    for (index, object) in objects.iter().enumerate() {
        object.provides().into_iter().for_each(|name| providers.entry(name).or_default().push(index));
    }

    let indexes = |names: &BTreeSet<String>| {
        names.iter().filter_map(|name| providers.get(name)).flatten().copied().collect()
    };
    let dependencies = |object: &Object| {
        let (reads, mentions) = object.names();
        Dependencies { certain: indexes(reads), possible: indexes(mentions) }
    };
    let order = in_dependency_order(&objects.iter().map(dependencies).collect::<Vec<_>>());
    let order = order.map_err(|index| Box::new(objects[index].clone()))?;

    let mut objects: Vec<_> = objects.into_iter().map(Some).collect();
    Ok(order.into_iter().filter_map(|index| objects[index].take()).collect())
}

fn ksql_session(cluster: &Cluster, team: Option<&str>) -> Result<KsqlSession, Stop> {
    Ok(KsqlSession::new(cluster.client(Service::SQL, team)?, usize::MAX))
}

/// The objects of the cluster in their order, and the names of those whose statements are hidden from the user.
pub(super) async fn stored(cluster: &Cluster) -> Result<(Vec<Object>, Vec<String>), Stop> {
    let session = ksql_session(cluster, None)?;
    let (of_ksql, mut hidden) =
        session.declarations().await.map_err(|error| failed(session.server(), error))?;
    let (of_postgres, more) =
        cluster.session(None, DEFAULT_ZONE).await?.declarations().await.map_err(anyhow::Error::from)?;
    hidden.extend(more);

    let mut objects: Vec<Object> =
        of_ksql.into_iter().map(|own| Object::of_ksql(own, Place::default())).collect();
    objects.extend(of_postgres.into_iter().map(|own| Object::of_postgres(own, Place::default())));
    Ok((by_kind_and_name(objects), hidden))
}

/// An order that depends only on the objects, and has each after those that it reads.
pub(super) fn by_kind_and_name(mut objects: Vec<Object>) -> Vec<Object> {
    let kinds: Vec<&str> = ["type", "model"].into_iter().chain(ksql::KINDS).chain(postgres::KINDS).collect();
    objects.sort_by_cached_key(|object| {
        (kinds.iter().position(|kind| *kind == object.key.kind), object.key.name.clone())
    });
    ordered(objects.clone()).unwrap_or(objects)
}

pub(super) async fn plan(plan: &mut Plan<'_>, mut scripts: Vec<Object>) -> Result<(), Stop> {
    let kinds = || postgres::KINDS.into_iter().chain(ksql::KINDS);
    if scripts.is_empty() && !kinds().any(|kind| plan.has_claims(kind)) {
        // The objects of others may read a topic that is to be deleted.
        if !plan.deleted(topics::KIND).is_empty() && plan.cluster.has(Service::SQL).await? {
            let found = Box::pin(stored(plan.cluster)).await;
            if let Some((stored, hidden)) = plan.unless_denied("SQL objects", found)? {
                plan_deletions(plan, &stored, &[], &BTreeSet::new());
                note_hidden_readers(plan, &hidden);
            }
        }
        return Ok(());
    }
    plan.cluster.require(Service::SQL, "SQL statements").await?;
    let (stored, hidden) = Box::pin(stored(plan.cluster)).await?;
    let by_name: BTreeMap<_, &Object> = stored.iter().map(|object| (identity(&object.key), object)).collect();

    let compacted = Box::pin(compacted_histories(plan.cluster, &stored)).await?;

    let mut changed = Vec::<Object>::new();
    let mut seen = BTreeMap::new();
    for mut object in scripts.drain(..) {
        let found = by_name.get(&identity(&object.key)).copied();
        // Only the plan of ksqlDB's `CREATE MATERIALIZED VIEW` tells whether it is a stream or a table.
        if let (Form::Ksql(own), Some(found)) = (&object.form, found)
            && own.is_result
        {
            object.key.clone_from(&found.key);
        }

        plan.ownership.declared.insert(object.key.clone(), object.place.clone());
        if let Some(first) = seen.insert(identity(&object.key), object.place.clone()) {
            plan.problems
                .push(object.place.problem(format!("{} is also declared in {first}", object.key.name)));
        } else if hidden.contains(&object.key.name) {
            plan.problems.push(object.place.problem(format!(
                "{} exists, but you do not have permission to see its statement",
                object.key
            )));
        } else if plan_one(plan, &object, found, &changed, &compacted)
            .map_err(|cause| plan.problems.push(object.place.problem(cause)))
            == Ok(true)
        {
            changed.push(object);
        }
    }
    Box::pin(check(plan, &changed)).await?;

    let mut orphans = BTreeSet::new();
    let exists = |key: &Key| {
        by_name.get(&identity(key)).is_some_and(|found| found.key == *key) || hidden.contains(&key.name)
    };
    let ids = topics::ids(&plan.cluster.admin).await?;
    let id_of = |key: &Key| ids.get(&by_name.get(&identity(key))?.own_topic()?).cloned();
    for kind in kinds() {
        let names =
            plan.prunable(kind, &|name| Some(Key::new(kind, name)).filter(exists).map(|key| id_of(&key)));
        orphans.extend(names.iter().map(|name| Key::new(kind, name)));
    }
    plan_deletions(plan, &stored, &changed, &orphans);
    note_hidden_readers(plan, &hidden);

    let undeclared: Vec<&Object> =
        stored.iter().filter(|object| !plan.ownership.declared.contains_key(&object.key)).collect();
    for object in changed.iter().filter(|object| undeclared.iter().any(|old| succeeds(object, old))) {
        plan.problems.push(object.place.problem(
            "the cluster has another INSERT between the same streams, so rows would be written twice; \
             terminate that query first, and use SET 'auto.offset.reset' to choose where the new query \
             starts",
        ));
    }
    Ok(())
}

fn note_hidden_readers(plan: &mut Plan<'_>, hidden: &[String]) {
    if !hidden.is_empty() && !plan.deleted(topics::KIND).is_empty() {
        let names = hidden.join(", ");
        plan.notes.push(Problem::general(format!(
            "these SQL objects may read a deleted topic, but you cannot see their statements: {names}"
        )));
    }
}

/// Whether both are an `INSERT` from the same streams into the same one. A changed `INSERT` is a new query, with offsets of its own.
fn succeeds(new: &Object, old: &Object) -> bool {
    let target = |key: &Key| {
        key.name.rsplit_once(' ').filter(|_| key.kind == "insert query").map(|(target, _)| target.to_owned())
    };
    target(&new.key).is_some() && target(&new.key) == target(&old.key) && new.names().0 == old.names().0
}

/// The compacted topics of which the stored views count all records. A rebuild would find only the last record of each key.
async fn compacted_histories(cluster: &Cluster, stored: &[Object]) -> Result<BTreeSet<String>, Stop> {
    let counted = stored.iter().flat_map(|object| match &object.form {
        Form::Postgres(own) => own.build.counted_topics.as_slice(),
        Form::Ksql(_) => &[],
    });
    let names = BTreeSet::from_iter(counted.map(String::as_str));
    Ok(topics::compacted(&cluster.admin, &Vec::from_iter(names)).await?)
}

/// Objects with the same one cannot exist beside each other.
fn identity(key: &Key) -> (&'static str, String) {
    let space = match key.kind.as_str() {
        "stream" | "ksqlDB table" => "stream",
        kind => ["index", "type", "model", "insert query"]
            .into_iter()
            .find(|own| *own == kind)
            .unwrap_or("relation"),
    };
    (space, key.name.clone())
}

/// Returns whether the object's statement will run. `changed` are the earlier objects whose statements will.
fn plan_one(
    plan: &mut Plan<'_>,
    object: &Object,
    stored: Option<&Object>,
    changed: &[Object],
    compacted: &BTreeSet<String>,
) -> Result<bool, String> {
    let key = &object.key;
    if matches!(&object.form, Form::Ksql(own) if own.has_moving_revision()) {
        return Err(format!(
            "{key} requires a full commit as its revision, because the cluster does not store branch or tag names"
        ));
    }

    let cluster = plan.cluster;
    let team = cluster.team(object.team());
    let awaited = awaited_topics(plan, object);
    let Some(stored) = stored else {
        let work = execute(cluster, object.clone(), vec![creation(object)], team, awaited);
        plan.steps.push(Step::new(key.clone(), Action::Create, Stage::Sql, work));
        return Ok(true);
    };

    let mut details = Vec::new();
    let mut has_new_text = true;
    let (comparison, replacement) = match (&object.form, &stored.form) {
        (Form::Postgres(own), Form::Postgres(other)) if stored.key == *key => {
            let mut comparison = own.compare(other);
            has_new_text = comparison.differs;
            if other.build.is_outdated
                || changed.iter().any(|earlier| other.build.relations.contains(&earlier.key.name))
            {
                details.push("a source or view that it reads has changed".to_owned());
                comparison.differs = true;
            }
            if other.build.is_being_replaced {
                details.push("an earlier replacement has not finished".to_owned());
                comparison.differs = true;
            }
            let is_rebuilt = !details.is_empty() || !own.has_query_of(other);
            if let Some(topic) =
                other.build.counted_topics.iter().find(|topic| is_rebuilt && compacted.contains(*topic))
            {
                comparison.loss.get_or_insert_with(|| {
                    format!("the rows of records that compaction has removed from {topic}")
                });
            }
            (comparison, Some(own.replacement()))
        }
        (Form::Ksql(own), Form::Ksql(other)) if stored.key == *key => {
            (Comparison { differs: !own.is_same(other), ..Comparison::default() }, own.replacement())
        }
        _ => {
            return Err(format!(
                "{} is a {} in the cluster; rename the new object, or drop the existing one first",
                key.name, stored.key.kind
            ));
        }
    };
    if let Some(obstacle) = comparison.obstacle {
        return Err(format!("{key} cannot be replaced: {obstacle}"));
    }

    let mut statements = Vec::new();
    if let Some(team) = team.as_deref().filter(|team| stored.team() != Some(team))
        && let Form::Postgres(own) = &object.form
        && let Some(transfer) = own.transfer(team)
    {
        details.push(format!("team: {} -> {team}", stored.team().unwrap_or("(not set)")));
        statements.push(transfer);
    }
    if comparison.differs {
        details.extend(changed_lines(&stored.text(), &object.text()).into_iter().filter(|_| has_new_text));
        statements.push(replacement.ok_or_else(|| format!("{key} cannot be replaced; drop it first"))?);
    }
    if !statements.is_empty() {
        // An existing object keeps its owner, so the caller's own permissions suffice.
        let step = Step::new(
            key.clone(),
            Action::Update,
            Stage::Sql,
            execute(cluster, object.clone(), statements, None, awaited),
        );
        plan.steps.push(step.with_details(details).with_loss(comparison.loss.filter(|_| comparison.differs)));
    }
    Ok(comparison.differs)
}

/// A run that was killed may still be creating the object.
fn creation(object: &Object) -> String {
    match &object.form {
        Form::Postgres(own) => own.replacement(),
        Form::Ksql(own) => format!("{};", own.text),
    }
}

/// The topics of the folder's source connectors from whose records the object takes its columns.
fn awaited_topics(plan: &Plan<'_>, object: &Object) -> Vec<String> {
    let names: Vec<String> = match &object.form {
        Form::Postgres(own) if own.input_topic().is_none() => own.reads.iter().cloned().collect(),
        Form::Ksql(own) if !own.is_result => own.topic.iter().map(|topic| topic.to_lowercase()).collect(),
        _ => Vec::new(),
    };

    let is_declared = |name: &str| {
        ["source", "table", "view", "materialized view"].iter().any(|kind| plan.is_declared(kind, name))
    };
    let is_written = |name: &String| plan.source_topics.iter().any(|start| name.starts_with(start.as_str()));
    names.into_iter().filter(|name| is_written(name) && !is_declared(name)).collect()
}

/// Plans the statements of PostgreSQL's dialect, as far as their inputs are known.
async fn check(plan: &mut Plan<'_>, changed: &[Object]) -> Result<(), Stop> {
    let lowercase = |names: Vec<String>| names.into_iter().map(|name| name.to_lowercase());
    let mut expected =
        Expected { empty_topics: lowercase(plan.created(topics::KIND)).collect(), ..Expected::default() };

    let subjects =
        plan.steps.iter().filter(|step| step.key.kind == schemas::KIND && step.action != Action::Delete);
    expected
        .unknown
        .extend(subjects.filter_map(|step| step.key.name.strip_suffix("-value")).map(str::to_lowercase));
    let mut checked = Vec::new();
    for object in changed {
        expected.unknown.extend(awaited_topics(plan, object));
        match &object.form {
            Form::Postgres(own) => checked.push((object, (**own).clone())),
            Form::Ksql(_) => expected.unknown.extend(
                object.provides().into_iter().chain(object.topic().map(|topic| topic.to_lowercase())),
            ),
        }
    }
    // A declared source has its own columns, whatever its topic will have.
    for (object, _) in checked.iter().filter(|(object, _)| object.topic().is_some()) {
        expected.unknown.remove(&object.key.name.to_lowercase());
    }

    let declarations = checked.iter().map(|(_, own)| own.clone()).collect();
    let session = plan.cluster.session(None, DEFAULT_ZONE).await?;
    let sources: BTreeSet<String> = checked.iter().flat_map(|(object, _)| object.provides()).collect();
    for (index, error) in session.check(declarations, expected.clone()).await.map_err(anyhow::Error::from)? {
        let (object, own) = &checked[index];
        let empty =
            own.reads.iter().find(|name| expected.empty_topics.contains(*name) && !sources.contains(*name));
        let hint = empty.map(|topic| format!(". The new topic {topic} has no records to infer its columns from; declare them with CREATE SOURCE"));
        plan.problems.push(object.place.problem(format!(
            "{}: {error}{}",
            object.key,
            hint.unwrap_or_default()
        )));
    }
    Ok(())
}

/// An object goes before those that it reads. Nothing that stays may read a deleted object or topic.
fn plan_deletions(plan: &mut Plan<'_>, stored: &[Object], changed: &[Object], orphans: &BTreeSet<Key>) {
    let deleted_topics =
        plan.steps.iter().filter(|step| step.action == Action::Delete && step.key.kind == topics::KIND);
    let deleted: Vec<Key> =
        deleted_topics.map(|step| step.key.clone()).chain(orphans.iter().cloned()).collect();
    let replaced: BTreeSet<&Key> = changed.iter().map(|object| &object.key).collect();
    for reader in stored
        .iter()
        .filter(|object| !orphans.contains(&object.key) && !replaced.contains(&object.key))
        .chain(changed)
    {
        let reads = |key: &&Key| match key.kind.as_str() {
            topics::KIND if reader.topic().as_ref() == Some(&key.name) => true,
            "index" | "type" | "model" | "insert query" => false,
            // The index of a view goes with it.
            _ => reader.key.kind != "index" && reader.names().0.contains(&key.name.to_lowercase()),
        };
        for key in deleted.iter().filter(reads) {
            let place = plan.ownership.declared.get(&reader.key).cloned();
            plan.problems.push(Problem {
                place,
                message: format!("{key} is no longer in the folder, but {} reads it", reader.key),
            });
        }
    }

    for object in stored.iter().rev().filter(|object| orphans.contains(&object.key)) {
        let (statement, loss) = match &object.form {
            Form::Postgres(own) => (own.removal(), own.has_records().then_some("its rows")),
            Form::Ksql(own) => (own.removal(), own.is_result.then_some("the state of its query")),
        };
        let work = execute(plan.cluster, object.clone(), vec![statement], None, Vec::new());
        plan.steps.push(
            Step::new(object.key.clone(), Action::Delete, Stage::Sql, work)
                .with_loss(loss.map(str::to_owned)),
        );
    }
}

async fn execute(
    cluster: &Cluster,
    object: Object,
    statements: Vec<String>,
    team: Option<String>,
    awaited: Vec<String>,
) -> Result<Done, Stop> {
    let mut warnings = Vec::new();
    for topic in awaited {
        if !Box::pin(has_first_records(cluster, &topic)).await? {
            warnings.push(format!(
                "{topic} has no records after {} s, so its columns may be missing",
                FIRST_RECORDS_TIMEOUT.as_secs()
            ));
        }
    }

    for statement in statements {
        match &object.form {
            Form::Postgres(own) => {
                let session = cluster.session(team.as_deref(), &own.zone).await?;
                let run = async {
                    let mut answer = session.ask(&Question::new(&statement)?).await?;
                    while answer.next().await?.is_some() {}
                    Ok::<_, ottla_sql_postgres::QueryError>(answer.take_notices())
                };
                let notices = Box::pin(run).await.map_err(|error| {
                    anyhow!(
                        [error.message].into_iter().chain(warnings.clone()).collect::<Vec<_>>().join("; ")
                    )
                })?;
                warnings.extend(notices);
            }
            Form::Ksql(own) => {
                let session = ksql_session(cluster, team.as_deref())?.with_properties(own.properties.clone());
                let answers =
                    session.entities(&statement).await.map_err(|error| failed(session.server(), error))?;
                let messages = answers.iter().filter_map(|answer| answer["warnings"].as_array()).flatten();
                warnings
                    .extend(messages.filter_map(|warning| warning["message"].as_str()).map(str::to_owned));
            }
        }
    }

    let id = match object.own_topic() {
        Some(topic) => topics::ids(&cluster.admin).await?.remove(&topic),
        None => None,
    };
    Ok(Done { id, warnings })
}

/// Waits for them. The name is in lowercase, as SQL may have it.
async fn has_first_records(cluster: &Cluster, name: &str) -> Result<bool, Stop> {
    let deadline = Instant::now() + FIRST_RECORDS_TIMEOUT;
    while Instant::now() < deadline {
        let topics = cluster.admin.list_topics().await?;
        if let Some(topic) = topics.iter().find(|topic| topic.name.eq_ignore_ascii_case(name))
            && end_offsets(&cluster.admin, &topic.name).await?.into_iter().flatten().any(|(_, end)| end > 0)
        {
            return Ok(true);
        }
        sleep(PAUSE).await;
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use ottla_manifest::Selection;

    use super::*;

    fn order(files: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let files = [("ottla.yaml", "name: a")]
            .iter()
            .chain(files)
            .map(|(file, text)| ((*file).to_owned(), (*text).to_owned()));
        let (folder, mut problems) = Folder::read(&files.collect(), &Selection::default());
        let objects = read_scripts(&folder, &mut problems);

        problems.first().map_or_else(
            || Ok(objects.into_iter().map(|object| object.key.name).collect()),
            |problem| Err(problem.to_string()),
        )
    }

    #[test]
    fn changed_insert_succeeds_the_one_between_the_same_streams() {
        let read = |text: &str| {
            Object::of_ksql(ksql::Declaration::read_all(text).pop().unwrap().1.unwrap(), Place::default())
        };
        let old = read("INSERT INTO t SELECT * FROM a WHERE x > 1;");

        assert!(succeeds(&read("INSERT INTO t SELECT * FROM a WHERE x > 2;"), &old));
        assert!(!succeeds(&read("INSERT INTO t SELECT * FROM b;"), &old));
        assert!(!succeeds(&read("INSERT INTO u SELECT * FROM a;"), &old));
    }

    #[test]
    fn stream_sets_the_retention_only_if_it_names_one() {
        let sets = |options: &str| {
            let text =
                format!("CREATE STREAM s (x INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON'{options});");
            Object::of_ksql(ksql::Declaration::read_all(&text).pop().unwrap().1.unwrap(), Place::default())
                .may_set("retention.ms")
        };
        assert_eq!([sets(""), sets(", RETENTION_MS=1000")], [false, true]);
    }

    #[test]
    fn objects_are_ordered_across_files_and_dialects() {
        let views = "create alert a on v; create materialized view v as select ai_embedding('m', x) as a from s;\n\
                     create model m with (provider = 'local', model = 'a/b');";
        let streams = "CREATE STREAM alerts (id STRING) WITH (KAFKA_TOPIC='a'); CREATE STREAM s (x STRING) WITH (KAFKA_TOPIC='in');";
        assert_eq!(order(&[("a.sql", views), ("b.ksql", streams)]).unwrap(), ["M", "S", "v", "a", "ALERTS"]);
    }

    #[test]
    fn mistakes_name_file_and_line() {
        let cycle = "create view a as select 1 from b;\ncreate view b as select 1 from a;";
        assert_eq!(
            order(&[("a.sql", cycle)]).unwrap_err(),
            "a.sql:1: view a reads objects that have a circular dependency"
        );
        assert!(
            order(&[("a.sql", "\ncreate stream s (a int);")])
                .unwrap_err()
                .starts_with("a.sql:2: a .sql file may have")
        );
        assert!(order(&[("b.ksql", "\n\nCREATE STRAEM s;")]).unwrap_err().starts_with("b.ksql:3: "));
    }
}
