//! `POST /ksql`: runs statements whose response is complete at once.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{NewTopic, TopicSelector};
use ottla_service::ChangeKind;
use ottla_sql::parser::ast::{Explained, SourceKind, Statement};
use ottla_sql::parser::{Parsed, Variables, parse_all};
use ottla_sql::plan::{Rules, Source, With, insert_values};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use super::asserts;
use super::commands::{Command, Writer};
use super::config::ServerConfig;
use super::engine::Engine;
use super::entities;
use super::error::{ApiError, RequestError};
use super::forward::SKIP_FORWARDING;
use super::inserts::write_row;
use super::peer_states::PeerStates;
use super::start::{create_topic, has_topic, topic_size};
use super::validation::{KafkaChange, ValidStatement, validate};
use super::{connectors, history, inference, predictors, residency, sample};
use crate::properties::{self, is_statement_property};
use crate::properties::{LEGACY, has_legacy_types};
use crate::rights::Rights;

/// How long a request waits until its command has run.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// The statements of a request, with their properties.
#[derive(Debug, Clone, Default)]
pub(super) struct Request {
    pub(super) text: String,
    pub(super) properties: BTreeMap<String, String>,
    /// The variables before the first statement. `text` already has their values.
    pub(super) variables: Variables,
    /// The request waits until the command with this offset has run.
    pub(super) after_command: Option<i64>,
}

/// Runs the statements in order, up to the first that fails. Returns their results.
pub(super) async fn run(
    engine: &Engine,
    rights: &Rights,
    mut request: Request,
) -> Result<Vec<Value>, ApiError> {
    let statements = parse_all(&request.text).map_err(|error| ApiError::statement(&error, &request.text))?;
    if let Some(command) = request.after_command
        && !engine.until_applied(command + 1, COMMAND_TIMEOUT).await
    {
        return Err(ApiError::new(50301, format!("timed out waiting for command {command} to run")));
    }
    match statements.first().map(|parsed| &parsed.statement) {
        Some(Statement::InsertValues(insert)) => engine.refresh_unless_known(&insert.target).await,
        // The server that asks waits only briefly, and the leader of the command topic may be down.
        Some(Statement::Show(_)) if request.properties.contains_key(SKIP_FORWARDING) => {}
        _ => engine.refresh().await,
    }
    let ends_queries = statements
        .iter()
        .any(|parsed| matches!(parsed.statement, Statement::Drop { .. } | Statement::Terminate(_)));
    let mut answers = Vec::new();
    for parsed in statements {
        let text = parsed.text.clone();
        let answer = run_statement(engine, rights, parsed, &mut request).await;
        let answer = answer.map_err(|error| error.in_text(&request.text).about(&text))?;
        answers.extend(answer);
    }
    if ends_queries {
        // The caller may list the topics next, or stop the node.
        engine.until_cleaned_up(COMMAND_TIMEOUT).await;
    }
    Ok(answers)
}

/// Returns `None` for statements without a result, such as `SET`.
async fn run_statement(
    engine: &Engine,
    rights: &Rights,
    parsed: Parsed,
    request: &mut Request,
) -> Result<Option<Value>, RequestError> {
    let Parsed { statement, text, .. } = parsed;
    rights.check(&engine.catalogue.lock(), &statement).map_err(ApiError::from)?;
    Ok(Some(match statement {
        Statement::Query(_) | Statement::Print(_) => {
            let message = "/ksql does not run SELECT and PRINT; send them to /query or /query-stream";
            return Err(ApiError::new(40002, message).into());
        }
        Statement::Set { name, value } => {
            properties::check(&name, &value).map_err(|why| ApiError::new(40001, why))?;
            request.properties.insert(name, value);
            return Ok(None);
        }
        Statement::Unset(name) => {
            request.properties.remove(&name);
            return Ok(None);
        }
        Statement::Define { name, value } => {
            request.variables.insert(name, value);
            return Ok(None);
        }
        Statement::Undefine(name) => {
            request.variables.remove(&name);
            return Ok(None);
        }
        Statement::Show(listing) => entities::listing(engine, rights, listing, request, &text).await?,
        Statement::Connector(statement) => connectors::run(engine, rights.caller(), statement, &text).await?,
        Statement::Assert(assert) => asserts::assert(engine, rights, &assert, &text).await?,
        Statement::Describe { name } => entities::source(engine, rights, &name, &text).await?,
        Statement::DescribeAll(kind) => entities::all_sources(engine, rights, kind, &text).await,
        Statement::DescribeFunction(name) => entities::function(&name, &text)?,
        Statement::DescribeModel(name) => entities::model(engine, &name, &text).await?,
        Statement::Explain(explained) => {
            let peers = match explained {
                Explained::QueryId(_) => Box::pin(PeerStates::gather(engine, rights.caller(), request)).await,
                Explained::Statement(_) => PeerStates::default(),
            };
            entities::explain(engine, rights, &explained, &peers, &text)?
        }
        Statement::InsertValues(insert) => {
            let (source, row) = insert_values(&engine.catalogue.lock(), &insert)?;
            write_row(engine, rights, &source, &row).await?;
            return Ok(None);
        }
        statement => {
            // Other properties have no effect, and may be keys or passwords, which the command topic would keep for ever.
            let mut properties = request.properties.clone();
            properties.retain(|name, _| is_statement_property(name));
            if matches!(&statement, Statement::CreateAs(create) if create.kind.is_none()) {
                // A view has all rows of its sources.
                properties.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
            }
            let caller = Some(rights.caller().clone());
            let command = Command {
                statement: text,
                properties,
                columns: None,
                spelling: None,
                caller,
                rules: Rules::LATEST,
            };
            run_command(engine, rights, &statement, command).await?
        }
    }))
}

/// Validates a statement, writes it to the command topic, and waits until this server has run it.
async fn run_command(
    engine: &Engine,
    rights: &Rights,
    statement: &Statement,
    mut command: Command,
) -> Result<Value, RequestError> {
    // A download may take minutes, and must not hold up other statements.
    let is_onnx = predictors::read_file(statement, &mut command).await?;
    let _model = if is_onnx { None } else { engine.models.pin(statement, &mut command.statement).await? };
    let _turn = engine.turn.lock().await;
    let config = engine.config();
    let writer = Writer::open(engine).await?;
    let offset = writer.next;
    if !engine.commands.has_read(&[offset]).await {
        return Err(ApiError::new(50301, "timed out waiting for earlier statements to run").into());
    }
    // Other servers may have changed the catalogue since the first check.
    rights.check(&engine.catalogue.lock(), statement).map_err(ApiError::from)?;
    engine.clients.forget_schemas();
    add_planning_defaults(config, &mut command);
    if let Statement::CreateAs(create) = statement
        && let Some(replaced) = engine.catalogue.lock().maker(&create.name.text)
    {
        // The new query goes on with the topics and the state of this one.
        command.rules = replaced.rules;
    }
    let mut guessed = None;
    if let Statement::CreateSource(create) = statement {
        if has_legacy_types(&command.properties) {
            command.rules = Rules::Second;
        }
        let schemas = engine.clients.schemas(rights.caller())?;
        command.columns = inference::columns(&schemas, create, &command.properties).await?;
        guessed = sample::add_columns(engine, rights.caller(), create, &mut command).await?;
    }
    let valid = validate(engine, rights, statement, &command, offset)?;
    let Some(ValidStatement { key, kafka_change, mut warnings }) = valid else {
        return Ok(entities::nothing_to_do(&command.statement));
    };
    warnings.extend(change_kafka(engine, rights, kafka_change, &command.properties).await?);

    let kind = match statement {
        Statement::CreateSource(_)
        | Statement::CreateAs(_)
        | Statement::CreateType { .. }
        | Statement::CreateModel(_) => ChangeKind::Create,
        Statement::Drop { .. }
        | Statement::DropType { .. }
        | Statement::DropModel { .. }
        | Statement::Terminate(_) => ChangeKind::Delete,
        _ => ChangeKind::Update,
    };
    // The statement of a model may have the key of its provider.
    let detail = if matches!(statement, Statement::CreateModel(_)) { "" } else { &command.statement };
    let audited = engine
        .cluster()
        .begin_change(rights.change_event(kind, &key.to_string(), detail))
        .await
        .map_err(ApiError::failed)?;
    writer.write(&key, &command).await?;
    audited.succeed().await;

    if !engine.until_applied(offset + 1, COMMAND_TIMEOUT).await {
        return Ok(entities::command_status(&command.statement, &key, offset, None, &warnings));
    }
    let mut outcome = engine.outcome(offset);
    match outcome.as_mut().map(|outcome| &mut outcome.result) {
        Some(Err(message)) => return Err(ApiError::new(40001, message.clone()).into()),
        Some(Ok(message)) => message.extend(guessed),
        None => {}
    }
    engine.set_command_offset(&key, offset, rights.caller().principal.clone());
    Ok(entities::command_status(&command.statement, &key, offset, outcome.as_ref(), &warnings))
}

/// Adds this server's defaults for formats and functions to the command, since other servers may have different ones.
fn add_planning_defaults(config: &ServerConfig, command: &mut Command) {
    for (name, value) in
        config.properties.iter().filter(|(name, _)| name.starts_with("ksql.") || *name == LEGACY)
    {
        command.properties.entry(name.clone()).or_insert_with(|| value.clone());
    }
}

/// Makes the changes in Kafka and the schema registry that a command needs. Returns warnings for the user.
async fn change_kafka(
    engine: &Engine,
    rights: &Rights,
    change: KafkaChange,
    properties: &BTreeMap<String, String>,
) -> Result<Vec<String>, ApiError> {
    let caller = rights.caller();
    let (admin, schemas) = (engine.clients.admin(caller)?, engine.clients.schemas(caller)?);
    match change {
        KafkaChange::Nothing => {}
        KafkaChange::DeclareSource(declared) => {
            let (source, with) = *declared;
            create_missing_topic(engine, rights, &source, &with).await?;
            let mut warnings = Vec::new();
            // A caller that only reads leaves the schemas to the producers.
            if !source.is_source && rights.may_write(&source.topic) {
                warnings = schemas.register_missing_schemas(&source).await?;
            }
            warnings.extend(history::check_topic(engine.admin(), &source).await);
            warnings.extend(sample::check_time_unit(engine, caller, &source).await);
            if source.is_source && source.kind == SourceKind::Table {
                warnings.extend(residency::check_source_table(engine, &source.topic).await);
            }
            return Ok(warnings);
        }
        KafkaChange::PrepareQuery { query, replaces_query } => {
            let needs = query.needs(&engine.catalogue.lock());
            rights.require_needs(&needs)?;
            for topic in &needs.writes {
                if !has_topic(&admin, topic).await? {
                    rights.require_creation(topic)?;
                }
            }
            schemas.with_registered_schemas(&query.sink.source).await?;
            let region = query.create_topics(engine, caller).await?;
            let mut warnings = Vec::new();
            if !replaces_query {
                warnings = query.commit_starts(engine.config(), engine.admin(), properties).await?;
            }
            if !query.planned.plan.stores.is_empty() {
                warnings.extend(residency::check_state(engine, &region).await);
            }
            warnings.extend(history::check_topic(engine.admin(), &query.sink.source).await);
            warnings.extend(history::check_order(&query.planned, &query.sink.source));
            for table in query.planned.plan.versioned_tables() {
                warnings.extend(history::check_versions(engine.admin(), table).await);
            }
            return Ok(warnings);
        }
        KafkaChange::DeleteTopic(topic) => delete_topic(&admin, &topic).await?,
    }
    Ok(Vec::new())
}

/// Deletes a topic if it exists.
pub(super) async fn delete_topic(admin: &Admin, topic: &str) -> Result<(), ApiError> {
    let deleted = admin.delete_topics(&[TopicSelector::Name(topic.into())]).await;
    match deleted.and_then(|results| results.into_values().collect()) {
        Err(error) if error.code() != ErrorCode::UnknownTopicOrPartition => {
            Err(ApiError::of_kafka(&format!("delete the topic {topic}"), &error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Creates the topic of a stream or table if it does not exist and the statement has `PARTITIONS`.
async fn create_missing_topic(
    engine: &Engine,
    rights: &Rights,
    source: &Source,
    with: &With,
) -> Result<(), ApiError> {
    let admin = engine.clients.admin(rights.caller())?;
    let Err(error) = topic_size(&admin, &source.topic).await else { return Ok(()) };
    let Some(partitions) = with.partitions.filter(|_| error.code == 40001) else { return Err(error) };
    rights.require_creation(&source.topic)?;
    let replicas = with.replicas.or_else(|| engine.config().internal_replicas);
    let mut topic = NewTopic::new(source.topic.as_str(), Some(partitions), replicas);
    let policy = if source.kind == SourceKind::Table { "compact" } else { "delete" };
    topic.configs.insert("cleanup.policy".into(), with.cleanup_policy.as_deref().unwrap_or(policy).into());
    if let Some(retention) = with.retention_ms {
        topic.configs.insert("retention.ms".into(), retention.to_string().into());
    }
    history::configure(&mut topic, source);
    create_topic(&admin, topic).await
}

/// `/status`: the statuses of the caller's latest commands.
pub(super) fn statuses(engine: &Engine, rights: &Rights) -> Value {
    let status = |(key, offset): (String, i64)| {
        let status = if engine.outcome(offset)?.result.is_ok() { "SUCCESS" } else { "ERROR" };
        Some((key, Value::from(status)))
    };
    let statuses: serde_json::Map<_, _> =
        engine.command_offsets(rights).into_iter().filter_map(status).collect();
    json!({ "commandStatuses": statuses })
}

/// `/status/…`: the status of a command.
pub(super) fn status(engine: &Engine, rights: &Rights, key: &str) -> Result<Value, ApiError> {
    let outcome = engine.command_offsets(rights).get(key).and_then(|offset| engine.outcome(*offset));
    let outcome = outcome.ok_or_else(|| ApiError::new(40400, format!("the command {key} is unknown")))?;
    let (status, message) = match &outcome.result {
        Ok(message) => ("SUCCESS", message),
        Err(message) => ("ERROR", message),
    };
    Ok(json!({ "status": status, "message": message, "queryId": outcome.query_id }))
}
