//! The results of statements as JSON, with the field names of ksqlDB.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_service::Principal;
use ottla_sql::formats::Column;
use ottla_sql::functions;
use ottla_sql::models::Definition;
use ottla_sql::parser::ast::{ColumnRole, Emit, Explained, Listing, Name, SourceKind, Statement};
use ottla_sql::parser::rewrite::with_columns;
use ottla_sql::parser::{StatementError, parse};
use ottla_sql::plan::{
    Catalogue, KeyWindow, PersistentQuery, Pull, Settings, Source, is_summary, plan_create_as, plan_insert,
    plan_pull, plan_transient,
};
use ottla_sql::types::SqlType;
use serde_json::{Value, json};

use super::engine::{Engine, Outcome, Running, shown_address};
use super::error::ApiError;
use super::peer_states::PeerStates;
use super::statements::Request;
use crate::rights::Rights;
use crate::tasks::Health;

/// The result of a command. Without an outcome, the command has not run yet.
pub(super) fn command_status(
    text: &str,
    key: &str,
    offset: i64,
    outcome: Option<&Outcome>,
    warnings: &[String],
) -> Value {
    let (status, message) = match outcome.map(|outcome| &outcome.result) {
        Some(Ok(message)) => ("SUCCESS", message.as_str()),
        Some(Err(message)) => ("ERROR", message.as_str()),
        None => ("QUEUED", "Statement written to command topic"),
    };
    let warnings: Value = warnings.iter().map(|message| json!({ "message": message })).collect();
    let query_id = outcome.and_then(|outcome| outcome.query_id.as_ref());
    json!({
        "@type": "currentStatus", "statementText": text, "commandId": key,
        "commandStatus": { "status": status, "message": message, "queryId": query_id },
        "commandSequenceNumber": offset, "warnings": warnings,
    })
}

/// The result of a statement that has no effect, such as `CREATE … IF NOT EXISTS` for an existing stream.
pub(super) fn nothing_to_do(text: &str) -> Value {
    json!({ "@type": "warning_entity", "statementText": text, "message": "nothing had to be done", "warnings": [] })
}

pub(super) async fn listing(
    engine: &Engine,
    rights: &Rights,
    listing: Listing,
    request @ Request { variables, properties: own, .. }: &Request,
    text: &str,
) -> Result<Value, ApiError> {
    let entity = |kind: &str, field: &str, items: Value| json!({ "@type": kind, "statementText": text, field: items, "warnings": [] });
    Ok(match listing {
        Listing::Streams => entity("streams", "streams", sources(engine, rights, SourceKind::Stream)),
        Listing::Tables => entity("tables", "tables", sources(engine, rights, SourceKind::Table)),
        Listing::Queries => {
            let peers = Box::pin(PeerStates::gather(engine, rights.caller(), request)).await;
            let mut answer = entity("queries", "queries", queries(engine, rights, &peers));
            answer["warnings"] = peers.warnings();
            answer
        }
        Listing::Types => {
            let catalogue = engine.catalogue.lock();
            let types = catalogue.types.iter().map(|(name, sql_type)| (name.clone(), schema(sql_type)));
            let mut answer = entity("type_list", "types", Value::Object(types.collect()));
            answer["typeTexts"] =
                catalogue.types.iter().map(|(name, sql_type)| (name, sql_type.to_string())).collect();
            answer
        }
        Listing::Models => {
            let mut definitions: Vec<_> = engine.catalogue.lock().models.values().cloned().collect();
            definitions.retain(|model| rights.may_use_model(&model.name));
            let item = |model: Arc<Definition>| json!({ "name": model.name, "provider": model.provider.name(), "model": model.model, "url": model.url });
            let mut predictors: Vec<_> = engine.catalogue.lock().predictors.values().cloned().collect();
            predictors.retain(|model| rights.may_use_model(&model.name));
            let predictors = predictors.iter().map(|predictor| super::predictors::listed(predictor));
            entity("models", "models", definitions.into_iter().map(item).chain(predictors).collect())
        }
        Listing::Functions => {
            let scalar =
                functions::functions().map(|function| json!({ "name": function.name, "type": "SCALAR" }));
            let aggregate =
                functions::aggregates().map(|function| json!({ "name": function.name, "type": "AGGREGATE" }));
            let table = functions::table_functions()
                .map(|function| json!({ "name": function.name, "type": "TABLE" }));
            entity("function_names", "functions", scalar.chain(aggregate).chain(table).collect())
        }
        Listing::Properties => {
            let config = engine.config();
            let prefix = "ksql.output.topic.name.prefix".to_owned();
            let settings = config.properties.iter().chain([(&prefix, &config.topic_prefix)]).chain(own);
            properties(&crate::properties::effective(settings), text)
        }
        Listing::Variables => {
            let variable = |(name, value)| json!({ "name": name, "value": value });
            entity("variables", "variables", variables.iter().map(variable).collect())
        }
        Listing::Topics { all } => {
            let admin = engine.clients.admin(rights.caller())?;
            let topics = admin.list_topics().await;
            let topics =
                topics.map_err(|error| ApiError::failed(format!("cannot list the topics: {error}")))?;
            let is_internal = |name: &str| name.starts_with("_confluent") || name.starts_with("__");
            let names =
                topics.into_iter().filter(|topic| all || !topic.is_internal && !is_internal(&topic.name));
            let mut items = Vec::new();
            for name in names.map(|topic| topic.name) {
                let (partitions, replicas) = super::start::topic_size(&admin, &name).await?;
                items.push(
                    json!({ "name": name.as_str(), "replicaInfo": vec![replicas; partitions as usize] }),
                );
            }
            entity("kafka_topics", "topics", Value::Array(items))
        }
    })
}

fn sources(engine: &Engine, rights: &Rights, kind: SourceKind) -> Value {
    let catalogue = engine.catalogue.lock();
    let sources = catalogue.sources.values().filter(|source| source.kind == kind && rights.sees(source));
    let item = |source: &Arc<Source>| {
        json!({
            "type": source.kind.name(), "name": source.name, "topic": source.topic,
            "keyFormat": source.key.format.name(), "valueFormat": source.value.format.name(),
            "isWindowed": source.window.is_some(),
        })
    };
    sources.map(item).collect()
}

/// The result of `SHOW PROPERTIES`.
fn properties(properties: &BTreeMap<String, String>, text: &str) -> Value {
    let item = |(name, value): (&String, &String)| json!({ "name": name, "scope": "KSQL", "value": value, "editable": true, "level": "QUERY" });
    json!({
        "@type": "properties", "statementText": text, "properties": properties.iter().map(item).collect::<Value>(),
        "overwrittenProperties": [], "defaultProperties": [], "warnings": [],
    })
}

fn queries(engine: &Engine, rights: &Rights, peers: &PeerStates) -> Value {
    let running = engine.running.lock();
    let catalogue = engine.catalogue.lock();
    let seen = catalogue.queries.values().filter(|query| rights.sees_query(query));
    seen.map(|query| query_of_service(query, health(&running, query), peers, rights)).collect()
}

/// A query with its states and errors on all servers.
fn query_of_service(query: &PersistentQuery, own: Health, peers: &PeerStates, rights: &Rights) -> Value {
    let mut counts = BTreeMap::from([(state(query, &own), 1)]);
    for (_, state) in peers.states(&query.id) {
        *counts.entry(state).or_default() += 1;
    }
    let mut entity = running_query(query, &peers.total(&query.id, own), rights);
    entity["statusCount"] = json!(counts);
    entity
}

fn health(running: &BTreeMap<String, Running>, query: &PersistentQuery) -> Health {
    running.get(&query.id).map(|running| running.status.health()).unwrap_or_default()
}

pub(super) fn state(query: &PersistentQuery, health: &Health) -> &'static str {
    match health.error() {
        Some(_) => "ERROR",
        None if query.is_paused => "PAUSED",
        None => "RUNNING",
    }
}

/// Why a query does not run, as far as the caller may know.
fn error<'a>(query: &PersistentQuery, health: &'a Health, rights: &Rights) -> Option<&'a str> {
    const HIDDEN: &str = "the cause is visible only to its owner, administrators and readers of its topics";
    health.error().map(|error| if rights.sees_error(query) { error } else { HIDDEN })
}

/// A query with its state and errors.
pub(super) fn running_query(query: &PersistentQuery, health: &Health, rights: &Rights) -> Value {
    let state = state(query, health);
    let last_problem = health.last_problem.as_ref().filter(|_| rights.sees_problems(query));
    // A view reads topics that have no stream.
    let sources: Vec<_> = query.origin.inputs.iter().filter(|topic| rights.may_describe(topic)).collect();
    let mut answer = json!({
        "sourceKafkaTopics": sources,
        "queryString": query.statement, "sinks": [query.sink], "sinkKafkaTopics": [query.sink_topic],
        "id": query.id, "statusCount": { state: 1 }, "queryType": "PERSISTENT", "state": state,
        "error": error(query, health, rights), "skippedRecords": health.problems, "lateRecords": health.late,
        "lastProblem": last_problem, "owner": query.origin.owner.principal.as_str(),
    });
    if last_problem.is_some() && query.id.starts_with(ottla_sql_state::views::QUERY_PREFIX) {
        answer["viewProblems"] = json!(health.view_problems);
    }
    answer
}

/// A type as JSON.
pub(super) fn schema(sql_type: &SqlType) -> Value {
    let mut schema = json!({ "type": sql_type.base_name(), "fields": null, "memberSchema": null });
    match sql_type {
        SqlType::Array(member) | SqlType::Map(_, member) => schema["memberSchema"] = self::schema(member),
        SqlType::Struct(fields) => {
            let field =
                |(name, field): &(String, SqlType)| json!({ "name": name, "schema": self::schema(field) });
            schema["fields"] = fields.iter().map(field).collect();
        }
        // ksqlDB's shell fails for a decimal without this member.
        SqlType::Numeric => schema["parameters"] = json!({}),
        SqlType::Decimal { precision, scale } => {
            schema["parameters"] = json!({ "precision": precision, "scale": scale });
        }
        _ => {}
    }
    schema
}

/// A column as JSON. ksqlDB's server writes the role as `type`, but its client reads `fieldType`.
fn field(column: &Column, role: Option<&str>) -> Value {
    let mut field = json!({ "name": column.name, "schema": schema(&column.sql_type) });
    if let Some(role) = role {
        field["type"] = role.into();
        field["fieldType"] = role.into();
    }
    field
}

fn fields(source: &Source) -> Value {
    let keys = source.key.columns.iter().map(|column| field(column, Some("KEY")));
    let values = source.value.columns.iter().map(|column| field(column, None));
    let headers = source.headers.iter().map(|(column, key)| {
        let mut field = field(column, Some("HEADER"));
        if let Some(key) = key {
            field["headerKey"] = key.as_str().into();
        }
        field
    });
    keys.chain(values).chain(headers).collect()
}

const fn window_type(window: Option<KeyWindow>) -> Option<&'static str> {
    match window {
        Some(KeyWindow::Session) => Some("SESSION"),
        Some(KeyWindow::Time { .. }) => Some("TUMBLING"),
        None => None,
    }
}

pub(super) async fn source(
    engine: &Engine,
    rights: &Rights,
    name: &Name,
    text: &str,
) -> Result<Value, StatementError> {
    let source = Arc::clone(engine.catalogue.lock().source(name)?);
    let description = description(engine, rights, &source).await;
    Ok(json!({
        "@type": "sourceDescription", "statementText": text, "warnings": [], "sourceDescription": description,
    }))
}

pub(super) async fn all_sources(engine: &Engine, rights: &Rights, kind: SourceKind, text: &str) -> Value {
    let sources: Vec<Arc<Source>> = {
        let catalogue = engine.catalogue.lock();
        catalogue
            .sources
            .values()
            .filter(|source| source.kind == kind && rights.sees(source))
            .cloned()
            .collect()
    };
    let mut descriptions = Vec::new();
    for source in &sources {
        descriptions.push(description(engine, rights, source).await);
    }
    json!({
        "@type": "source_descriptions", "statementText": text, "warnings": [], "sourceDescriptions": descriptions,
    })
}

async fn description(engine: &Engine, rights: &Rights, source: &Source) -> Value {
    let size = super::start::topic_size(engine.admin(), &source.topic).await.unwrap_or((0, 0));
    let running = engine.running.lock();
    let catalogue = engine.catalogue.lock();
    let entity = |query: &PersistentQuery| running_query(query, &health(&running, query), rights);
    source_description(source, &catalogue, rights, size, &entity)
}

/// Has all fields that ksqlDB's client requires in a `SourceDescription`.
fn source_description(
    source: &Source,
    catalogue: &Catalogue,
    rights: &Rights,
    (partitions, replicas): (i32, i16),
    entity: &dyn Fn(&PersistentQuery) -> Value,
) -> Value {
    let (mut readers, mut writers) = catalogue.users(&source.name);
    readers.retain(|query| rights.sees_query(query));
    writers.retain(|query| rights.sees_query(query));
    let origin = catalogue.origins.get(&source.name);
    let statement =
        if origin.is_some_and(|origin| rights.sees_statement(origin)) { &source.statement } else { "" };
    let vectors = catalogue.vector_columns.get(&source.name).into_iter().flatten();
    let vectors = vectors.filter(|column| rights.may_use_model(&column.model));
    let vectors: Value =
        vectors.map(|column| json!({ "column": column.name, "model": column.model })).collect();
    // These must be dropped first.
    let dependents: Vec<&str> =
        readers.iter().filter(|query| query.creates_sink).map(|query| query.sink.as_str()).collect();
    json!({
        "name": source.name, "windowType": window_type(source.window),
        "readQueries": readers.into_iter().map(entity).collect::<Value>(),
        "writeQueries": writers.into_iter().map(entity).collect::<Value>(),
        "fields": fields(source), "type": source.kind.name(),
        "timestamp": source.row_time.as_ref().map_or("", |row_time| row_time.column.as_str()),
        "statistics": "", "errorStats": "", "extended": false,
        "keyFormat": source.key.format.name(), "valueFormat": source.value.format.name(),
        "topic": source.topic, "partitions": partitions, "replication": replicas, "statement": statement,
        "queryOffsetSummaries": [], "sourceConstraints": dependents,
        "clusterStatistics": [], "clusterErrorStats": [],
        "owner": origin.map(|origin| origin.owner.principal.as_str()), "declaration": declaration(source, statement),
        "historyMs": source.history, "vectors": vectors, "guessed": source.is_guessed(),
        "guessedTimes": source.value.spelling.iter().flat_map(|spelling| spelling.fields_by_value()).collect::<Vec<_>>(),
    })
}

/// The statement with today's columns, if these were inferred from records or `ALTER` has added some.
fn declaration(source: &Source, statement: &str) -> Option<String> {
    let Some(Statement::CreateSource(create)) = parse(statement).ok()?.pop() else { return None };

    let key_role = if source.kind == SourceKind::Table { " PRIMARY KEY" } else { " KEY" };
    let header_role = |key: &Option<String>| {
        key.as_ref()
            .map_or_else(|| " HEADERS".to_owned(), |key| format!(" HEADER('{}')", key.replace('\'', "''")))
    };
    let keys = source.key.columns.iter().map(|column| (column, key_role.to_owned()));
    let values = source.value.columns.iter().map(|column| (column, String::new()));
    let headers = source.headers.iter().map(|(column, key)| (column, header_role(key)));
    let text = |(column, role): (&Column, String)| {
        format!("`{}` {}{role}", column.name.replace('`', "``"), column.sql_type)
    };
    let columns: Vec<String> = keys.chain(values).chain(headers).map(text).collect();

    // Without columns of its own, a statement takes those of a registered schema.
    let is_altered = create.columns.iter().any(|column| column.role == ColumnRole::Value)
        && columns.len() > create.columns.len();
    (source.is_guessed() || is_altered).then(|| with_columns(statement, &columns.join(", ")))
}

pub(super) async fn model(engine: &Engine, name: &Name, text: &str) -> Result<Value, StatementError> {
    let predictor = engine.catalogue.lock().predictors.get(&name.text).cloned();
    if let Some(predictor) = predictor {
        return Ok(super::predictors::describe(predictor, text).await);
    }
    let definition = engine.catalogue.lock().models.get(&name.text).cloned();
    let definition = definition.ok_or_else(|| {
        let message = format!("the model {} does not exist; SHOW MODELS lists them", name.text);
        StatementError::new(name.at, message)
    })?;
    let properties = definition.properties().into_iter();
    let properties = properties.map(|(name, value)| json!({ "name": name, "value": value }));
    let (obstacle, tokens) = engine.models.state(&definition.name).await;
    let warnings = engine.models.warning(&definition.name).map(|message| json!({ "message": message }));
    Ok(json!({
        "@type": "model", "statementText": text, "name": definition.name, "properties": properties.collect::<Value>(),
        "tokensToday": tokens, "error": obstacle, "warnings": warnings.as_slice(),
    }))
}

pub(super) fn function(name: &str, text: &str) -> Result<Value, ApiError> {
    let pairs = |examples: &[(&str, &str)]| -> Vec<(String, String)> {
        examples.iter().map(|(expression, value)| ((*expression).to_owned(), (*value).to_owned())).collect()
    };
    let (help, signatures, examples, kind) = if let Some(function) = functions::function(name) {
        (function.help, function.signatures, pairs(function.examples), "SCALAR")
    } else if let Some(function) = functions::aggregate(name) {
        let example =
            |(call, rows, value): &(&str, &str, &str)| (format!("{call} of {rows}"), (*value).to_owned());
        (function.help, function.signatures, function.examples.iter().map(example).collect(), "AGGREGATE")
    } else if let Some(function) = functions::table_function(name) {
        (function.help, function.signatures, pairs(function.examples), "TABLE")
    } else {
        let message = format!("the function {name} is unknown; SHOW FUNCTIONS lists them");
        return Err(ApiError::new(40001, message));
    };
    let variants = signatures.iter().map(|signature| variant(signature, help));
    let examples =
        examples.iter().map(|(expression, value)| json!({ "expression": expression, "value": value }));
    Ok(json!({
        "@type": "describe_function", "statementText": text, "name": name, "description": help, "type": kind,
        "author": "", "version": "", "path": "",
        "functions": variants.collect::<Value>(), "examples": examples.collect::<Value>(), "warnings": [],
    }))
}

/// A signature such as `(VARCHAR, T...) INT` as JSON.
fn variant(signature: &str, help: &str) -> Value {
    let (arguments, result) = signature.rsplit_once(") ").unwrap_or((signature, ""));
    let types = split_types(arguments.trim_start_matches('('));
    let argument = |text: &&str| {
        let sql_type = text.strip_suffix("...");
        json!({ "name": "", "type": sql_type.unwrap_or(text), "description": "", "isVariadic": sql_type.is_some() })
    };
    json!({
        "arguments": types.iter().map(argument).collect::<Value>(), "argumentTypes": types, "returnType": result,
        "description": help,
    })
}

/// Splits a list of types. Types such as `MAP<K, V>` contain commas, too.
fn split_types(text: &str) -> Vec<&str> {
    let mut depth = 0_i32;
    let is_separator = |character: char| {
        depth += i32::from(character == '<') - i32::from(character == '>');
        character == ',' && depth == 0
    };
    text.split(is_separator).map(str::trim).filter(|text| !text.is_empty()).collect()
}

pub(super) fn explain(
    engine: &Engine,
    rights: &Rights,
    explained: &Explained,
    peers: &PeerStates,
    text: &str,
) -> Result<Value, StatementError> {
    let running = engine.running.lock();
    let catalogue = engine.catalogue.lock();
    let description = match explained {
        Explained::QueryId(id) => {
            let query = catalogue.queries.get(id).filter(|query| rights.sees_query(query));
            let (Some(known), Some(query)) = (running.get(id), query) else {
                return Err(StatementError::new(
                    0,
                    format!("there is no query {id}; SHOW QUERIES lists them"),
                ));
            };
            let health = health(&running, query);
            // `HOST:PORT`, as in `/clusterStatus`.
            let host = shown_address(engine.process());
            let hosts = peers.states(id).chain([(host.as_str(), state(query, &health))]).collect();
            let health = peers.total(id, health);
            QueryDescription {
                id,
                statement: &query.statement,
                window: known.sink.window,
                fields: fields(&known.sink),
                sources: &query.reads,
                sink: Some(&query.sink),
                plan: known.plan.describe(),
                status: Some((hosts, state(query, &health))),
                error: error(query, &health, rights).map(str::to_owned),
                owner: Some(&query.origin.owner.principal),
                group: &known.group,
            }
            .to_json()
        }
        Explained::Statement(statement) => explain_statement(&catalogue, statement, text)?,
    };
    Ok(json!({
        "@type": "queryDescription", "statementText": text, "warnings": peers.warnings(), "queryDescription": description,
    }))
}

fn explain_statement(
    catalogue: &Catalogue,
    statement: &Statement,
    text: &str,
) -> Result<Value, StatementError> {
    let (planned, sink) = match statement {
        Statement::Query(query) if query.emit == Emit::Nothing && is_summary(query) => {
            return Ok(explain_pull(&plan_pull(catalogue, &super::embeddings::unresolved(query))?, text));
        }
        Statement::Query(query) => (plan_transient(catalogue, query)?, None),
        Statement::CreateAs(create) => {
            let (planned, sink) = plan_create_as(catalogue, create, text, Settings::DEFAULT)?;
            (planned, Some(sink.source))
        }
        Statement::InsertSelect { target, properties, query } => {
            let (planned, sink) = plan_insert(catalogue, target, properties, query, Settings::DEFAULT)?;
            (planned, Some(sink.source))
        }
        _ => return Err(StatementError::new(0, "EXPLAIN takes a query")),
    };
    let columns = || planned.value.iter().map(|column| field(column, None)).collect();
    let description = QueryDescription {
        id: "",
        statement: text,
        window: planned.window,
        fields: sink.as_ref().map_or_else(columns, fields),
        sources: &planned.reads,
        sink: sink.as_ref().map(|sink| sink.name.as_str()),
        plan: planned.plan.describe(),
        status: None,
        error: None,
        owner: None,
        group: "",
    };
    Ok(description.to_json())
}

fn explain_pull(pull: &Pull, text: &str) -> Value {
    let description = QueryDescription {
        id: "",
        statement: text,
        window: None,
        fields: pull.header.iter().map(|(column, _)| field(column, None)).collect(),
        sources: std::slice::from_ref(&pull.source.name),
        sink: None,
        plan: pull.describe(),
        status: None,
        error: None,
        owner: None,
        group: "",
    };
    description.to_json()
}

/// The content of a `QueryDescription`.
struct QueryDescription<'a> {
    id: &'a str,
    statement: &'a str,
    window: Option<KeyWindow>,
    fields: Value,
    sources: &'a [String],
    sink: Option<&'a str>,
    plan: String,
    /// The state on each server, and that of the whole query; `None` for a query that does not run.
    status: Option<(BTreeMap<&'a str, &'a str>, &'static str)>,
    error: Option<String>,
    owner: Option<&'a Principal>,
    group: &'a str,
}

impl QueryDescription<'_> {
    /// Has all fields that ksqlDB's client requires.
    fn to_json(&self) -> Value {
        let sinks: Vec<&str> = self.sink.into_iter().collect();
        let statuses = self.status.as_ref().map(|(hosts, _)| hosts.clone()).unwrap_or_default();
        let error = |message: &String| json!({ "timestamp": 0, "errorMessage": message, "type": "UNKNOWN" });
        json!({
            "id": self.id, "statementText": self.statement, "windowType": window_type(self.window), "fields": self.fields,
            "sources": self.sources, "sinks": sinks, "topology": self.plan, "executionPlan": self.plan,
            "overriddenProperties": {}, "ksqlHostQueryStatus": statuses,
            "queryType": if self.sink.is_some() { "PERSISTENT" } else { "PUSH" },
            "queryErrors": self.error.iter().map(error).collect::<Value>(), "tasksMetadata": [],
            "consumerGroupId": self.group, "state": self.status.as_ref().map(|(_, state)| state),
            "owner": self.owner.map(Principal::as_str),
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::testing::caller;
    use ottla_sql::plan::Origin;

    use super::*;
    use crate::rights::tests::{rights, shop};
    use crate::tasks::Status;

    /// ksqlDB's client refuses a response if one of these fields is missing or null.
    #[track_caller]
    fn check_fields(answer: &Value, fields: &str) {
        for field in fields.split(' ') {
            assert!(!answer[field].is_null(), "{field}: {answer}");
        }
    }

    const QUERY: &str = "queryString sinks sinkKafkaTopics id statusCount queryType";

    fn catalogue() -> Catalogue {
        let mut catalogue = ottla_sql::testing::catalogue(&[
            "CREATE STREAM s (id INT KEY, n DECIMAL(4, 2), h BYTES HEADER('trace')) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');",
            "CREATE STREAM t AS SELECT id, n FROM s;",
        ]);
        let query = PersistentQuery {
            id: "CSAS_T_1".to_owned(),
            statement: "CREATE STREAM t AS SELECT id, n FROM s;".to_owned(),
            reads: vec!["S".to_owned()],
            sink: "T".to_owned(),
            sink_topic: "T".to_owned(),
            creates_sink: true,
            rules: ottla_sql::plan::Rules::LATEST,
            is_paused: false,
            origin: Origin { owner: caller("ann"), inputs: vec!["s".to_owned()] },
        };
        catalogue.queries.insert(query.id.clone(), query);
        catalogue
    }

    #[test]
    fn source_description_fields() {
        let catalogue = catalogue();
        let rights = rights("admin", &[]);
        let entity = |query: &PersistentQuery| running_query(query, &Health::default(), &rights);
        let description = source_description(&catalogue.sources["S"], &catalogue, &rights, (1, 1), &entity);
        check_fields(
            &description,
            "name readQueries writeQueries fields type timestamp statistics errorStats extended keyFormat valueFormat topic \
             partitions replication statement queryOffsetSummaries sourceConstraints clusterStatistics clusterErrorStats",
        );
        check_fields(&description["readQueries"][0], QUERY);
        assert_eq!(description["sourceConstraints"], json!(["T"]));
        assert_eq!(description["fields"][0]["fieldType"], "KEY");
        assert_eq!(description["fields"][2]["headerKey"], "trace");
        check_fields(
            &properties(&BTreeMap::new(), "SHOW PROPERTIES;"),
            "properties overwrittenProperties defaultProperties",
        );
    }

    #[test]
    fn description_leaves_out_hidden_queries() {
        let catalogue = shop();
        for (name, acl) in [("ORDERS", "bob READ TOPIC t-orders"), ("SUMS", "bob READ TOPIC t-sums")] {
            let rights = rights("bob", &[acl]);
            let entity = |query: &PersistentQuery| running_query(query, &Health::default(), &rights);
            let description =
                source_description(&catalogue.sources[name], &catalogue, &rights, (1, 1), &entity);
            let text = description.to_string().to_uppercase();
            assert_eq!(
                [text.contains("ORDERS"), text.contains("SUMS")],
                [name == "ORDERS", name == "SUMS"],
                "{text}"
            );
        }
    }

    #[test]
    fn values_of_rows_are_only_for_readers() {
        let status = Status::default();
        status.add_problem(&ottla_sql::operators::Problem { message: "value".to_owned(), is_late: false });
        status.set_error(0, "value".to_owned());
        let query = &shop().queries["CTAS_SUMS_3"];
        let values = |acl| {
            running_query(query, &status.health(), &rights("bob", &[acl]))
                .to_string()
                .matches("value")
                .count()
        };
        assert_eq!(["bob DESCRIBE TOPIC *", "bob READ TOPIC *"].map(values), [0, 2]);
    }

    #[test]
    fn problems_of_all_servers_are_added_up() {
        let query = &shop().queries["CTAS_SUMS_3"];
        let (own, other) = (Status::default(), Status::default());
        own.add_problem(&ottla_sql::operators::Problem { message: "late".to_owned(), is_late: true });
        other.add_problem(&ottla_sql::operators::Problem { message: "value".to_owned(), is_late: false });
        other.set_error(0, "value".to_owned());
        let reader = rights("bob", &["bob READ TOPIC *"]);
        let answer = json!([{ "queries": [running_query(query, &other.health(), &reader)] }]);
        let mut peers = PeerStates::default();
        peers.add("b:1".to_owned(), Ok(answer.to_string()));
        peers.add("c:1".to_owned(), Err("c:1: refused".to_owned()));
        let all = query_of_service(query, own.health(), &peers, &reader);
        let fields =
            ["state", "error", "skippedRecords", "lateRecords", "lastProblem"].map(|name| &all[name]);
        assert_eq!(json!(fields), json!(["ERROR", "on b:1: value", 2, 1, "value"]));
        assert_eq!(all["statusCount"], json!({ "RUNNING": 1, "ERROR": 1, "UNRESPONSIVE": 1 }));
        assert!(peers.warnings().to_string().contains("c:1: refused"));
        let hidden = query_of_service(query, own.health(), &peers, &rights("bob", &["bob DESCRIBE TOPIC *"]));
        assert!(!hidden.to_string().contains("value"), "{hidden}");
    }

    #[test]
    fn query_description_fields() {
        let catalogue = catalogue();
        for text in ["SELECT * FROM s EMIT CHANGES;", "CREATE STREAM u AS SELECT id, n FROM s;"] {
            let statement = parse(text).unwrap().pop().unwrap();
            let description = explain_statement(&catalogue, &statement, text).unwrap();
            check_fields(
                &description,
                "id statementText fields sources sinks topology executionPlan overriddenProperties ksqlHostQueryStatus queryType \
                 queryErrors tasksMetadata consumerGroupId",
            );
            assert_eq!(description["sources"], json!(["S"]));
        }
    }

    #[test]
    fn function_description_fields() {
        for name in functions::functions().map(|function| function.name).chain(["COUNT", "EXPLODE"]) {
            let described = function(name, "DESCRIBE FUNCTION …;").unwrap();
            check_fields(&described, "name description author version path functions type");
            for variant in described["functions"].as_array().unwrap() {
                check_fields(variant, "arguments returnType description");
            }
        }
        let union = function("MAP_UNION", "").unwrap();
        assert_eq!(union["functions"][0]["argumentTypes"], json!(["MAP<K, V>", "MAP<K, V>"]));
        let concat = function("CONCAT", "").unwrap();
        assert_eq!(concat["functions"][0]["arguments"][1]["isVariadic"], true);
    }
}
