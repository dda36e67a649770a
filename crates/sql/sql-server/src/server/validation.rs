//! Checks a statement before it is written to the command topic. Nothing is created or deleted here.

use ottla_sql::models::Definition;
use ottla_sql::parser::ast::{CreateAs, CreateModel, CreateSource, IfTaken, Name, SourceKind, Statement};
use ottla_sql::parser::{Result, StatementError};
use ottla_sql::plan::{
    Catalogue, Source, With, alter, check_replacement, check_same_models, check_upgrade, create_source,
    division_warning, key_format_warning,
};
use ottla_sql::predictions::ModelFile;
use ottla_sql::types::SqlType;

use super::checks::{check_result, result_warnings, source_warnings};
use super::commands::Command;
use super::engine::{Engine, Running};
use super::start::{PlannedQuery, plan_query};
use super::{embeddings, inference, predictors, views};
use crate::rights::Rights;

/// A statement that can be written to the command topic.
pub(super) struct ValidStatement {
    /// The key of its command.
    pub(super) key: String,
    pub(super) kafka_change: KafkaChange,
    /// For the response.
    pub(super) warnings: Vec<String>,
}

/// What to create or delete in Kafka before the command is written.
pub(super) enum KafkaChange {
    Nothing,
    /// The topic and the schemas of a stream or table.
    DeclareSource(Box<(Source, With)>),
    /// The topics of a query, and its first offsets unless it replaces another query.
    PrepareQuery {
        query: Box<PlannedQuery>,
        replaces_query: bool,
    },
    DeleteTopic(String),
}

/// Checks a statement that gets this offset in the command topic. Returns `None` if there is nothing to do.
pub(super) fn validate(
    engine: &Engine,
    rights: &Rights,
    statement: &Statement,
    command: &Command,
    offset: i64,
) -> Result<Option<ValidStatement>> {
    let catalogue = engine.catalogue.lock().clone();

    match statement {
        Statement::CreateSource(create) => validate_create_source(&catalogue, create, command),
        Statement::CreateAs(create) => {
            if !may_create(&catalogue, &create.name, create.if_taken)? {
                return Ok(None);
            }
            let query = plan_query(engine.config(), &catalogue, offset, statement, command)?;
            validate_create_as(engine, &catalogue, create, query).map(Some)
        }
        Statement::InsertSelect { target, query: select, .. } => {
            let query = Box::new(plan_query(engine.config(), &catalogue, offset, statement, command)?);
            check_models(engine, &query, target)?;
            check_same_models(&catalogue, select, &query.sink.source, target.at)?;
            let change = KafkaChange::PrepareQuery { query, replaces_query: false };
            let warnings = Vec::from_iter(division_warning(&catalogue, select));
            Ok(Some(ValidStatement {
                warnings,
                ..source_command(SourceKind::Stream, target, "create", change)
            }))
        }
        Statement::CreateType { name, sql_type, if_not_exists } => {
            validate_create_type(&catalogue, name, sql_type, *if_not_exists)
        }
        Statement::DropType { name, if_exists } => validate_drop_type(&catalogue, name, *if_exists),
        Statement::CreateModel(create) => validate_create_model(engine, &catalogue, create, command),
        Statement::DropModel { name, if_exists } => validate_drop_model(engine, &catalogue, name, *if_exists),
        Statement::Drop { kind, name, if_exists, delete_topic } => {
            if *if_exists && !catalogue.sources.contains_key(&name.text) {
                return Ok(None);
            }
            validate_drop(&catalogue, rights, *kind, name, *delete_topic).map(Some)
        }
        Statement::Alter(change) => {
            alter(&catalogue, change)?;
            Ok(Some(source_command(change.kind, &change.name, "alter", KafkaChange::Nothing)))
        }
        Statement::Terminate(id) => query_command(&catalogue, id.as_ref(), "terminate"),
        Statement::Pause(id) => query_command(&catalogue, id.as_ref(), "pause"),
        Statement::Resume(id) => query_command(&catalogue, id.as_ref(), "resume"),
        _ => Err(StatementError::new(0, "this statement is not supported yet")),
    }
}

fn validate_create_source(
    catalogue: &Catalogue,
    create: &CreateSource,
    command: &Command,
) -> Result<Option<ValidStatement>> {
    let name = &create.name;
    if create.is_source && create.if_taken == IfTaken::Replace {
        let message = format!("{}: a SOURCE {} cannot be replaced", name.text, create.kind.name());
        return Err(StatementError::new(name.at, message));
    }
    if !may_create(catalogue, name, create.if_taken)? {
        return Ok(None);
    }
    let create = inference::complete(create, command)?;
    let replaced = catalogue.sources.get(&name.text);
    if replaced.is_some_and(|replaced| !replaced.is_source) {
        refuse_result_of_query(catalogue, name)?;
    }
    let (source, with) = create_source(catalogue, &create, &command.statement)?;
    let warnings = source_warnings(&create, &source);
    if let Some(replaced) = replaced {
        check_replacement(replaced, &source, name)?;
    }
    let change = KafkaChange::DeclareSource(Box::new((source, with)));
    Ok(Some(ValidStatement { warnings, ..source_command(create.kind, name, "create", change) }))
}

fn validate_create_as(
    engine: &Engine,
    catalogue: &Catalogue,
    create: &CreateAs,
    query: PlannedQuery,
) -> Result<ValidStatement> {
    check_result(create, &query.sink.source)?;
    check_models(engine, &query, &create.name)?;
    check_same_models(catalogue, &create.query, &query.sink.source, create.name.at)?;
    let replaced = catalogue.sources.get(&create.name.text);
    if let Some(replaced) = replaced {
        check_new_query(engine, catalogue, replaced, &create.name, &query)?;
    }

    let kind = query.planned.kind;
    let mut warnings = result_warnings(create, &query.sink.source);
    warnings.extend(division_warning(catalogue, &create.query));
    warnings.extend(key_format_warning(catalogue, create));

    let change = KafkaChange::PrepareQuery { query: Box::new(query), replaces_query: replaced.is_some() };
    Ok(ValidStatement { warnings, ..source_command(kind, &create.name, "create", change) })
}

fn validate_create_type(
    catalogue: &Catalogue,
    name: &str,
    sql_type: &SqlType,
    if_not_exists: bool,
) -> Result<Option<ValidStatement>> {
    catalogue.resolved(sql_type, 0)?;
    match catalogue.types.contains_key(name) {
        true if if_not_exists => Ok(None),
        true => Err(StatementError::new(0, format!("the type {name} already exists"))),
        false => Ok(Some(catalogue_command(format!("type/`{name}`/create")))),
    }
}

fn validate_drop_type(catalogue: &Catalogue, name: &str, if_exists: bool) -> Result<Option<ValidStatement>> {
    match catalogue.types.contains_key(name) {
        true => Ok(Some(catalogue_command(format!("type/`{name}`/drop")))),
        false if if_exists => Ok(None),
        false => Err(StatementError::new(0, format!("the type {name} does not exist"))),
    }
}

fn validate_create_model(
    engine: &Engine,
    catalogue: &Catalogue,
    create: &CreateModel,
    command: &Command,
) -> Result<Option<ValidStatement>> {
    let CreateModel { name, if_taken, properties } = create;
    let definition =
        ModelFile::path_in(create)?.is_none().then(|| Definition::read(name, properties)).transpose()?;
    if let Some(definition) = &definition {
        engine.models.check_key(definition).map_err(|message| StatementError::new(name.at, message))?;
    }
    match (catalogue.has_model(&name.text), if_taken) {
        (true, IfTaken::Keep) => Ok(None),
        (true, IfTaken::Refuse) => {
            let message =
                format!("the model {} already exists; use CREATE OR REPLACE MODEL to change it", name.text);
            Err(StatementError::new(name.at, message))
        }
        _ => {
            predictors::check_replacement(engine, catalogue, name, predictors::file_of(command).as_ref())?;
            let mut valid = catalogue_command(format!("model/`{}`/create", name.text));
            let Some(definition) = definition else { return Ok(Some(valid)) };
            views::models::check_replacement(engine, &definition)
                .map_err(|message| StatementError::new(name.at, message))?;
            for (id, query) in engine.running.lock().iter() {
                let checked = engine.models.check_replacement(&definition, id, &query.plan.models);
                checked.map_err(|message| StatementError::new(name.at, message))?;
            }
            if let Some(id) = embeddings::query_with_other_vectors(engine, &definition) {
                valid.warnings.push(format!(
                    "{id} continues with the new model, whose vectors cannot be compared with those of \
                     the old model: if the query has already written vectors, recreate the query and its \
                     tables"
                ));
            }
            Ok(Some(valid))
        }
    }
}

fn validate_drop_model(
    engine: &Engine,
    catalogue: &Catalogue,
    name: &Name,
    if_exists: bool,
) -> Result<Option<ValidStatement>> {
    if !catalogue.has_model(&name.text) {
        let message = format!("the model {} does not exist; SHOW MODELS lists them", name.text);
        return if if_exists { Ok(None) } else { Err(StatementError::new(name.at, message)) };
    }
    if let Some((view, _)) = views::models::users(engine, &name.text).first() {
        return Err(StatementError::new(
            name.at,
            format!("{} is in use by the view {view}: drop or replace that view first", name.text),
        ));
    }

    let running = engine.running.lock();
    let uses_it = |query: &Running| {
        query.plan.models.iter().any(|call| engine.models.uses(call, &name.text))
            || query.plan.predictors.iter().any(|predictor| predictor.name == name.text)
    };
    let users = running.iter().filter(|(_, query)| uses_it(query));
    let users: Vec<&str> = users.map(|(id, _)| id.as_str()).collect();
    if !users.is_empty() {
        let message = format!("{} is in use by {}: TERMINATE them first", name.text, users.join(", "));
        return Err(StatementError::new(name.at, message));
    }
    Ok(Some(catalogue_command(format!("model/`{}`/drop", name.text))))
}

/// Refuses a query whose models do not exist, or cannot do what it asks.
fn check_models(engine: &Engine, query: &PlannedQuery, name: &Name) -> Result<()> {
    let mut calls = query.planned.plan.models.iter();
    calls
        .try_for_each(|call| engine.models.check(call))
        .map_err(|message| StatementError::new(name.at, message))
}

fn validate_drop(
    catalogue: &Catalogue,
    rights: &Rights,
    kind: Option<SourceKind>,
    name: &Name,
    delete_topic: bool,
) -> Result<ValidStatement> {
    let source = catalogue.source(name)?;
    if kind.is_some_and(|kind| kind != source.kind) {
        let message = format!("{} is a {}: use DROP {}", name.text, source.kind.name(), source.kind.name());
        return Err(StatementError::new(name.at, message));
    }
    refuse_used(catalogue, rights, name)?;
    if delete_topic && source.is_source {
        let message = format!("{} was declared as SOURCE, so DROP cannot delete its topic", name.text);
        return Err(StatementError::new(name.at, message));
    }
    let change =
        if delete_topic { KafkaChange::DeleteTopic(source.topic.clone()) } else { KafkaChange::Nothing };
    Ok(source_command(source.kind, name, "drop", change))
}

/// A command that changes a stream or table.
fn source_command(kind: SourceKind, name: &Name, action: &str, kafka_change: KafkaChange) -> ValidStatement {
    let key = format!("{}/`{}`/{action}", kind.name().to_lowercase(), name.text);
    ValidStatement { key, kafka_change, warnings: Vec::new() }
}

/// A command that changes only the catalogue or running queries.
fn catalogue_command(key: String) -> ValidStatement {
    ValidStatement { key, kafka_change: KafkaChange::Nothing, warnings: Vec::new() }
}

/// A command for one query, or for all of them; `None` if there are no queries.
fn query_command(catalogue: &Catalogue, id: Option<&String>, action: &str) -> Result<Option<ValidStatement>> {
    match id {
        Some(id) if !catalogue.queries.contains_key(id) => {
            Err(StatementError::new(0, format!("there is no query {id}; SHOW QUERIES lists them")))
        }
        Some(id) if catalogue.is_of_source_table(&catalogue.queries[id]) => {
            let message = format!("{id} runs as long as its SOURCE TABLE exists; use DROP TABLE to stop it");
            Err(StatementError::new(0, message))
        }
        Some(id) if action == "terminate" && catalogue.queries[id].is_view() => {
            let message = format!(
                "{id} runs as long as its view exists; to stop it, run DROP MATERIALIZED VIEW on the query port"
            );
            Err(StatementError::new(0, message))
        }
        None if catalogue.all_queries().next().is_none() => Ok(None),
        _ => {
            let key = format!("{action}/{}/execute", id.map_or("all", String::as_str));
            Ok(Some(catalogue_command(key)))
        }
    }
}

/// Whether to create a stream or table of this name; `false` if `IF NOT EXISTS` keeps the existing one.
fn may_create(catalogue: &Catalogue, name: &Name, if_taken: IfTaken) -> Result<bool> {
    let Some(taken) = catalogue.sources.get(&name.text) else { return Ok(true) };
    match if_taken {
        IfTaken::Keep => Ok(false),
        IfTaken::Replace => Ok(true),
        IfTaken::Refuse => {
            let message = format!(
                "cannot add {}: a {} with the same name already exists",
                name.text,
                taken.kind.name().to_lowercase()
            );
            Err(StatementError::new(name.at, message))
        }
    }
}

/// Refuses to replace the result of a query by a statement without a query.
fn refuse_result_of_query(catalogue: &Catalogue, name: &Name) -> Result<()> {
    let Some(query) = catalogue.maker(&name.text) else { return Ok(()) };
    let message = format!("{} is the result of {}: replace it with a new AS SELECT", name.text, query.id);
    Err(StatementError::new(name.at, message))
}

/// Checks that a query can replace the one that writes to `replaced`.
fn check_new_query(
    engine: &Engine,
    catalogue: &Catalogue,
    replaced: &Source,
    name: &Name,
    query: &PlannedQuery,
) -> Result<()> {
    if catalogue.maker(&name.text).is_none() {
        let message = format!("{} is not the result of a query, so AS SELECT cannot replace it", name.text);
        return Err(StatementError::new(name.at, format!("{message}; DROP it first")));
    }
    check_replacement(replaced, &query.sink.source, name)?;
    if let Some(running) = engine.running.lock().get(&query.id) {
        check_upgrade(&running.plan, &query.planned.plan, name)?;
    }
    Ok(())
}

/// Refuses to drop a stream or table that queries read or write.
fn refuse_used(catalogue: &Catalogue, rights: &Rights, name: &Name) -> Result<()> {
    let (readers, writers) = catalogue.users(&name.text);
    // DROP also ends the query that created it.
    let others = readers.into_iter().chain(writers.into_iter().filter(|query| !query.creates_sink));
    let (seen, hidden): (Vec<_>, Vec<_>) = others.partition(|query| rights.sees_query(query));
    let hidden = hidden.first().map(|_| "queries of other users");
    let ids: Vec<&str> = seen.iter().map(|query| query.id.as_str()).chain(hidden).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let message = format!("{} is in use by {}: TERMINATE them first", name.text, ids.join(", "));
    Err(StatementError::new(name.at, message))
}
