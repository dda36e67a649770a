//! Checks the statements about declared sources and plain views, and writes their commands. Their names share the permissions of topics.
//! They grant nothing: a query reads the topics behind them with its own user's permissions.

use std::collections::BTreeMap;

use ottla_client::admin::NewTopic;
use ottla_service::{AuditEvent, Caller, ChangeKind};
use ottla_sql::plan::Origin;
use ottla_sql_state::views::{Relation, RelationKind};
use serde_json::{Value, json};

use super::statements::{self, audited, check_name, invalid, write};
use super::{DEPENDENTS, EXISTS, NO_VIEW, View, ViewCommand};
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::server::start::{create_topic, has_topic};
use crate::server::statements::delete_topic;

pub(super) type Relations = BTreeMap<String, Declared>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::server) struct Declared {
    pub(super) relation: Relation,
    owner: Caller,
    /// Whether it is a table that has created its topic.
    owns_topic: bool,
}

impl Declared {
    pub(super) fn to_json(&self) -> Value {
        json!({ "relation": self.relation.to_json(), "owner": self.owner.to_string(), "ownsTopic": self.owns_topic })
    }

    pub(super) fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            relation: Relation::from_json(&json["relation"])?,
            owner: json["owner"].as_str()?.parse().ok()?,
            owns_topic: json["ownsTopic"] == true,
        })
    }

    fn is_visible(&self, rights: &Rights) -> bool {
        rights.may_describe(&self.relation.name)
            && self.relation.topic().is_none_or(|topic| rights.may_describe(topic))
            // The text of a view names what it reads.
            && (self.owner == *rights.caller() || self.relation.inputs.iter().all(|input| rights.may_describe(input)))
    }

    fn require_owner(&self, rights: &Rights) -> Result<(), ApiError> {
        Ok(rights.require_owner(Some(&self.origin()), &self.relation.name)?)
    }

    fn origin(&self) -> Origin {
        Origin { owner: self.owner.clone(), inputs: Vec::new() }
    }

    fn renamed(mut self, name: &str) -> Self {
        name.clone_into(&mut self.relation.name);
        self
    }

    fn event(&self, rights: &Rights, change: ChangeKind, action: &str) -> AuditEvent {
        let Relation { name, kind, text, .. } = &self.relation;
        rights.change_event(change, &format!("{}/`{name}`/{action}", kind.name()), text)
    }
}

pub(super) fn list(engine: &Engine, rights: &Rights) -> Value {
    let item = |declared: &Declared| {
        let mut item = declared.relation.to_json();
        item["owner"] = declared.owner.principal.name().into();
        item["team"] = ottla_service::Principal::group_name(declared.owner.principal.as_str()).into();
        item
    };
    engine.views.relations.lock().values().filter(|declared| declared.is_visible(rights)).map(item).collect()
}

fn find(engine: &Engine, name: &str) -> Option<Declared> {
    engine.views.relations.lock().get(name).cloned()
}

/// One that the caller may change.
fn owned(engine: &Engine, rights: &Rights, kind: RelationKind, name: &str) -> Result<Declared, ApiError> {
    let other = |actual: &str| invalid(format!("\"{name}\" is not a {}, but a {actual}", kind.name()));
    match find(engine, name).filter(|declared| declared.is_visible(rights)) {
        Some(declared) if declared.relation.kind == kind => declared.require_owner(rights).map(|()| declared),
        Some(declared) => Err(other(declared.relation.kind.name())),
        None if super::seen(engine, rights, name).is_ok() => Err(other("materialized view")),
        None => Err(ApiError::new(
            NO_VIEW,
            format!("{} \"{name}\" does not exist; SHOW OBJECTS lists the kind of each name", kind.name()),
        )),
    }
}

/// Replaces some entries by others, unless another statement has changed one of their names meanwhile.
async fn replace(
    engine: &Engine,
    old: &[Declared],
    new: &[Declared],
    event: AuditEvent,
) -> Result<(), ApiError> {
    let has = |expected: &[Declared]| {
        let mut names = old.iter().chain(new).map(|declared| &declared.relation.name);
        names.all(|name| {
            find(engine, name).as_ref() == expected.iter().find(|declared| declared.relation.name == *name)
        })
    };
    let is_due = || match (has(old), has(new)) {
        (_, true) => Ok(false),
        (true, _) => Ok(true),
        _ => Err(ApiError::new(EXISTS, "the relation was changed by a concurrent statement")),
    };

    let removed = old.iter().map(|declared| declared.relation.name.clone()).collect();
    audited(
        engine,
        event,
        Box::pin(write(engine, &ViewCommand::Relations { removed, added: new.to_vec() }, &is_due)),
    )
    .await
}

/// A source may have the name of its own topic. It then decides what all queries see there, as a producer does.
async fn check_free(
    engine: &Engine,
    rights: &Rights,
    name: &str,
    topic: Option<&str>,
) -> Result<(), ApiError> {
    check_name(name)?;
    if topic != Some(name) || !rights.may_write(name) {
        rights.require_creation(name)?;
    }

    // A query finds a topic by its name in any case.
    let topics =
        engine.admin().list_topics().await.map_err(|error| ApiError::of_kafka("list the topics", &error))?;
    let is_namesake = |other: &str| {
        other.eq_ignore_ascii_case(name)
            && (topic != Some(other) || other != name && !rights.may_write(other))
    };
    let is_stream =
        engine.catalogue.lock().sources.values().any(|source| source.name.eq_ignore_ascii_case(name));
    let kind = match find(engine, name) {
        Some(declared) => declared.relation.kind.name(),
        None if is_stream => "stream or table of streaming SQL",
        None if engine.views.get(name).is_some() => "materialized view",
        None if topics.iter().any(|other| is_namesake(&other.name)) => "topic",
        None => return Ok(()),
    };
    Err(ApiError::new(EXISTS, format!("relation \"{name}\" already exists, as a {kind}")))
}

fn is_read_by(name: &str, view: &View) -> bool {
    view.builds().any(|build| build.definition().relations.iter().any(|relation| relation.name == name))
}

pub(super) async fn declare(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let relation = Relation::from_json(&body["relation"])
        .ok_or_else(|| ApiError::bad_request("the request body does not specify a relation"))?;
    let name = relation.name.clone();
    let old = match find(engine, &name).filter(|old| body["replace"] == true && old.is_visible(rights)) {
        Some(_) => Some(owned(engine, rights, relation.kind, &name)?),
        None => match check_free(engine, rights, &name, relation.topic()).await {
            Err(error) if error.code == EXISTS && body["ifNotExists"] == true => {
                return Ok(json!({ "warnings": [format!("{error}, skipping")] }));
            }
            checked => checked.map(|()| None)?,
        },
    };
    if old.as_ref().is_some_and(|old| old.relation.topic() != relation.topic()) {
        return Err(invalid(format!("cannot change the topic of {name}; drop it, and create it again")));
    }

    let mut owns_topic = old.as_ref().is_some_and(|old| old.owns_topic);
    if let Some(topic) = relation.topic() {
        owns_topic |=
            provide_topic(engine, rights, topic, body).await? && relation.kind == RelationKind::Table;
    }

    let owner = old.as_ref().map_or_else(|| rights.caller(), |old| &old.owner).clone();
    let new = Declared { relation, owner, owns_topic };
    if old.as_ref() != Some(&new) {
        let event =
            new.event(rights, if old.is_some() { ChangeKind::Update } else { ChangeKind::Create }, "create");
        replace(engine, old.as_slice(), std::slice::from_ref(&new), event).await?;
    }

    let readers = engine
        .views
        .all()
        .into_iter()
        .filter(|view| is_read_by(&name, view) && rights.may_describe(view.name()));
    let warnings = readers
        .filter_map(|view| Some(format!("the view {} {}", view.name(), outdated(engine, rights, &view)?)));
    let has_readers = dependents(engine, rights, &[&name], false, false).is_err();
    let columns = old.iter().filter(|_| has_readers).flat_map(|old| &old.relation.shape.columns);
    let lost = columns.filter(|(column, _)| new.relation.shape.columns.iter().all(|(own, _)| own != column));
    let lost = lost.map(|(column, _)| {
        format!("{name} no longer has the column {column}, so a plain view that reads this column now fails")
    });
    Ok(json!({ "warnings": Vec::from_iter(warnings.chain(lost)) }))
}

/// Returns whether it has created the topic.
async fn provide_topic(engine: &Engine, rights: &Rights, name: &str, body: &Value) -> Result<bool, ApiError> {
    let admin = engine.clients.admin(rights.caller())?;
    if has_topic(&admin, name).await? {
        return Ok(false);
    }

    let mut topic = NewTopic::new(name, serde_json::from_value(body["partitions"].clone()).ok(), None);
    let settings = body["settings"].as_object().into_iter().flatten();
    topic
        .configs
        .extend(settings.filter_map(|(key, value)| Some((key.as_str().into(), value.as_str()?.into()))));
    create_topic(&admin, topic).await.map(|()| true)
}

/// The warning for a materialized view that reads a relation which has changed since.
pub(super) fn outdated(engine: &Engine, rights: &Rights, view: &View) -> Option<String> {
    let all = engine.views.relations.lock();
    let has_changed =
        |known: &&Relation| all.get(&known.name).is_some_and(|now| !now.relation.extends(known));
    let name = &view.latest().definition().relations.iter().find(has_changed)?.name;
    let name = if rights.may_describe(name) { name } else { "a source" };
    Some(format!(
        "uses an earlier definition of {name}; CREATE OR REPLACE MATERIALIZED VIEW applies the current one"
    ))
}

/// The relations that read these names, directly or not.
fn readers(all: &Relations, names: &[&str], has_topics: bool) -> Vec<Declared> {
    let mut found = Vec::<Declared>::new();
    loop {
        let is_reached = |name: &String| {
            names.contains(&&**name) || found.iter().any(|known| known.relation.name == *name)
        };
        let is_reader = |Declared { relation, .. }: &&Declared| {
            !is_reached(&relation.name)
                && relation.topic().map_or_else(
                    || relation.inputs.iter().any(is_reached),
                    |topic| has_topics && names.contains(&topic),
                )
        };
        let Some(reader) = all.values().find(is_reader) else { return found };
        found.push(reader.clone());
    }
}

/// The relations that a `DROP` of these names must remove. `has_topics` tells whether the topics of these names go, too.
pub(super) fn dependents(
    engine: &Engine,
    rights: &Rights,
    names: &[&str],
    has_topics: bool,
    cascades: bool,
) -> Result<Vec<Declared>, ApiError> {
    let found = readers(&engine.views.relations.lock(), names, has_topics);
    for reader in &found {
        if !cascades || !reader.is_visible(rights) {
            return Err(statements::depends(rights, &reader.relation.name));
        }
        reader.require_owner(rights)?;
    }
    Ok(found)
}

/// Returns a notice for each.
pub(super) async fn remove_all(
    engine: &Engine,
    rights: &Rights,
    all: &[Declared],
) -> Result<Vec<String>, ApiError> {
    let mut notices = Vec::new();
    for declared in all.iter().rev().filter(|declared| find(engine, &declared.relation.name).is_some()) {
        replace(
            engine,
            std::slice::from_ref(declared),
            &[],
            declared.event(rights, ChangeKind::Delete, "drop"),
        )
        .await?;
        notices.push(format!(
            "drop cascades to {} {}",
            declared.relation.kind.name(),
            declared.relation.name
        ));
    }
    Ok(notices)
}

pub(super) async fn remove(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let kind = body["kind"]
        .as_str()
        .and_then(RelationKind::named)
        .ok_or_else(|| ApiError::bad_request("the request body does not specify a kind"))?;
    let cascades = body["cascade"] == true;
    let mut named = Vec::new();
    let mut warnings = Vec::new();
    for name in body["names"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        match owned(engine, rights, kind, name) {
            Err(error) if error.code == NO_VIEW && body["ifExists"] == true => {
                warnings.push(format!("{error}, skipping"))
            }
            declared => named.push(declared?),
        }
    }

    let mut topics = Vec::new();
    for (declared, topic) in named.iter().filter_map(|declared| Some((declared, declared.relation.topic()?)))
    {
        if declared.owns_topic {
            rights.require_view_removal(&declared.origin(), topic)?;
            topics.push(topic);
        } else if kind == RelationKind::Table {
            warnings.push(format!(
                "the topic {topic} existed before the table, so the topic and its records are kept"
            ));
        }
    }

    let names =
        Vec::from_iter(named.iter().map(|declared| &*declared.relation.name).chain(topics.iter().copied()));
    let others = dependents(engine, rights, &names, !topics.is_empty(), cascades)?;
    let mut views = engine.views.all();
    views.retain(|view| {
        names.iter().any(|name| is_read_by(name, view)) || view.topics().any(|topic| topics.contains(&topic))
    });
    if let Some(view) = views.iter().find(|view| !cascades || !rights.may_describe(view.name())) {
        return Err(statements::depends(rights, view.name()));
    }

    if !views.is_empty() {
        let request = json!({ "names": Vec::from_iter(views.iter().map(View::name)), "cascade": true });
        let answer = Box::pin(statements::remove(engine, rights, &request)).await?;
        warnings
            .extend(views.iter().map(|view| format!("drop cascades to materialized view {}", view.name())));
        warnings
            .extend(serde_json::from_value::<Vec<String>>(answer["warnings"].clone()).unwrap_or_default());
    }
    warnings.extend(remove_all(engine, rights, &others).await?);
    for topic in topics {
        delete_topic(&engine.clients.admin(rights.caller())?, topic).await?;
    }
    remove_all(engine, rights, &named).await?;
    Ok(json!({ "warnings": warnings }))
}

/// Renames a plain view, or swaps the names of two. Their readers follow the names.
pub(super) async fn rename(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let [from, to] = ["name", "to"].map(|member| body[member].as_str().unwrap_or_default());
    let mut old = vec![owned(engine, rights, RelationKind::View, from)?];
    if body["swap"] == true {
        old.push(owned(engine, rights, RelationKind::View, to)?);
    } else {
        check_free(engine, rights, to, None).await?;
        if dependents(engine, rights, &[from], false, false).is_err()
            || engine.views.all().iter().any(|view| is_read_by(from, view))
        {
            return Err(ApiError::new(
                DEPENDENTS,
                format!(
                    "other views refer to {from} by name; use ALTER VIEW … SWAP WITH to point them to another view"
                ),
            ));
        }
    }

    let new =
        Vec::from_iter(old.iter().zip([to, from]).map(|(declared, name)| declared.clone().renamed(name)));
    let event = new[0].event(rights, ChangeKind::Update, "rename");
    let detail = format!("{} {from}: {}", if new.len() > 1 { "swapped with" } else { "was" }, event.detail);
    replace(engine, &old, &new, event.with(&detail)).await.map(|()| json!({}))
}

pub(super) async fn change_owner(
    engine: &Engine,
    rights: &Rights,
    name: &str,
    owner: Caller,
) -> Result<Value, ApiError> {
    let missing = || {
        ApiError::new(
            NO_VIEW,
            format!("relation \"{name}\" does not exist; SHOW OBJECTS lists the objects that have an owner"),
        )
    };
    let old = find(engine, name).filter(|declared| declared.is_visible(rights)).ok_or_else(missing)?;
    old.require_owner(rights)?;
    rights.check_handover(&old.owner.principal, &owner, &Default::default())?;
    if !engine.rights(&owner).may_describe(name) {
        return Err(invalid(format!(
            "{} cannot own {name}, since it lacks the DESCRIBE permission on the topic of that name",
            owner.principal
        )));
    }

    let event = old.event(rights, ChangeKind::Update, "owner").with(owner.principal.as_str());
    replace(engine, std::slice::from_ref(&old), &[Declared { owner, ..old.clone() }], event)
        .await
        .map(|()| json!({}))
}

#[cfg(test)]
mod tests {
    use ottla_service::testing::caller;

    use super::*;
    use crate::rights::tests::rights;

    fn declared(name: &str, kind: RelationKind, input: &str) -> Declared {
        let relation = Relation {
            extended: Vec::new(),
            name: name.to_owned(),
            kind,
            text: String::new(),
            inputs: vec![input.to_owned()],
            shape: Default::default(),
        };
        Declared { relation, owner: caller("ann"), owns_topic: false }
    }

    #[test]
    fn source_depends_on_a_topic_and_not_on_its_namesake() {
        let all = [
            declared("a", RelationKind::View, "b"),
            declared("b", RelationKind::View, "orders"),
            declared("raw", RelationKind::Source, "orders"),
        ];
        let all = all.map(|declared| (declared.relation.name.clone(), declared)).into();
        let names = |has_topics| {
            Vec::from_iter(
                readers(&all, &["orders"], has_topics).into_iter().map(|reader| reader.relation.name),
            )
        };

        assert_eq!(names(false), ["b", "a"]);
        assert_eq!(names(true), ["b", "a", "raw"]);
    }

    #[test]
    fn source_is_hidden_with_its_topic() {
        let source = Declared::from_json(&declared("raw", RelationKind::Source, "orders").to_json()).unwrap();
        assert!(!source.is_visible(&rights("bob", &["bob READ TOPIC raw"])));
        assert!(source.is_visible(&rights("bob", &["bob READ TOPIC *"])));
        assert!(source.require_owner(&rights("bob", &["bob ALL TOPIC *"])).is_err());
    }
}
