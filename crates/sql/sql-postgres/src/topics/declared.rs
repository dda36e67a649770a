//! Asks the server of streaming SQL for its streams and tables.

use std::collections::BTreeSet;
use std::time::Duration;

use indexmap::IndexMap;
use ottla_columns::Shape;
use ottla_sql_state::views::Relation;
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::sample::Sample;
use super::sources::SourceFields;
use super::values::{Kind, MILLIS};
use crate::error::{QueryError, Result, code};
use crate::relations::source::SourceSpec;

const TIMEOUT: Duration = Duration::from_secs(15);

/// A stream or table.
#[derive(Debug)]
pub(super) struct Declaration {
    /// In lower case, as PostgreSQL folds names.
    pub(super) name: String,
    own_name: String,
    pub(super) topic: String,
    pub(super) is_table: bool,
    /// Set for a source of PostgreSQL's dialect.
    source: Option<SourceFields>,
}

/// The columns of a stream or table.
#[derive(Debug, Default)]
pub(super) struct DeclaredColumns {
    /// With these, the other fields are empty.
    pub(super) source: Option<SourceFields>,
    pub(super) keys: Vec<(String, Kind)>,
    pub(super) values: Vec<(String, Kind)>,
    pub(super) key_format: String,
    pub(super) value_format: String,
    pub(super) is_guessed: bool,
    /// Whether it is a guessed stream of JSON, without key columns.
    pub(super) is_plain_guess: bool,
    pub(super) window: Option<Window>,
}

/// What follows the columns in a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Window {
    /// Its start.
    Time,
    /// Its end and its start.
    Session,
}

/// Whether streaming SQL may have statements. `topics` are the topics that the user sees.
pub(super) async fn is_in_use(cluster: &Cluster, topics: &BTreeSet<String>) -> Result<bool> {
    let has_statements =
        |topic: &String| topic.starts_with("_confluent-ksql-") && topic.ends_with("_command_topic");
    if cluster.source.sql.is_none() {
        return Ok(false);
    }
    Ok(topics.iter().any(has_statements)
        || match cluster.all_topic_names().await? {
            Some(all) => all.iter().any(has_statements),
            None => cluster.source.login.security().has_login(),
        })
}

/// The streams and tables that the user may see.
pub(super) async fn list(cluster: &Cluster) -> Result<Vec<Declaration>> {
    let lists = run(cluster, "SHOW TABLES; SHOW STREAMS;").await?;
    let declaration = |source: &Value| {
        let (name, topic) = (source["name"].as_str()?, source["topic"].as_str()?.to_owned());
        Some(Declaration {
            name: name.to_lowercase(),
            own_name: name.to_owned(),
            topic,
            is_table: source["type"] == "TABLE",
            source: None,
        })
    };
    Ok([&lists[0]["tables"], &lists[1]["streams"]]
        .into_iter()
        .filter_map(Value::as_array)
        .flatten()
        .filter_map(declaration)
        .collect())
}

impl Declaration {
    pub(super) fn of_source(relation: &Relation) -> Result<Self> {
        let source = Some(SourceFields::of(&SourceSpec::parse(&relation.text)?)?);
        let topic = relation.topic().unwrap_or_default().to_owned();
        Ok(Self {
            name: relation.name.clone(),
            own_name: relation.name.clone(),
            topic,
            is_table: false,
            source,
        })
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        self.name == name.to_lowercase()
    }

    /// Whether the name stands for the latest records of its topic.
    pub(super) fn is_table_named(&self, name: &str) -> bool {
        self.is_table && self.is_named(name)
    }

    pub(super) async fn columns(&self, cluster: &Cluster, sample: &Sample) -> Result<DeclaredColumns> {
        if self.source.is_some() {
            return Ok(DeclaredColumns { source: self.source.clone(), ..DeclaredColumns::default() });
        }

        let described = run(cluster, &format!("DESCRIBE `{}`;", self.own_name.replace('`', "``"))).await?;
        let description = &described[0]["sourceDescription"];
        let columns = |role: Option<&str>| {
            let fields = description["fields"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|field| field["type"].as_str() == role);
            fields
                .filter_map(|field| {
                    let name = field["name"].as_str()?;
                    let seen = match (role, &sample.key) {
                        (None, _) => {
                            of_any_case(&sample.changed_fields.as_ref().unwrap_or(&sample.fields).seen, name)
                        }
                        (Some(_), _) if description["keyFormat"] == "KAFKA" => Some(&sample.plain_key),
                        (Some(_), Shape::Object(members)) => of_any_case(members, name),
                        (Some(_), key) => Some(key),
                    };
                    let seen = seen.map(Shape::lenient);
                    let seen = seen.as_deref();
                    let kind = match (kind(&field["schema"], seen), seen) {
                        (Kind::Text, Some(time @ (Shape::Date | Shape::DateTime | Shape::Instant)))
                            if description["guessedTimes"]
                                .as_array()
                                .is_some_and(|names| names.contains(&field["name"])) =>
                        {
                            time.into()
                        }
                        (kind, _) => kind,
                    };
                    Some((name.to_owned(), kind))
                })
                .collect()
        };
        let text = |name: &str| description[name].as_str().unwrap_or_default().to_owned();
        let window = description["windowType"]
            .as_str()
            .map(|name| if name == "SESSION" { Window::Session } else { Window::Time });
        let keys: Vec<(String, Kind)> = columns(Some("KEY"));
        let is_guessed = description["guessed"] == true;
        let has_plain_keys = text("keyFormat") == "KAFKA" && window.is_none() && keys.is_empty();
        let is_plain_guess = is_guessed && !self.is_table && text("valueFormat") == "JSON" && has_plain_keys;
        Ok(DeclaredColumns {
            keys,
            source: None,
            values: columns(None),
            key_format: text("keyFormat"),
            value_format: text("valueFormat"),
            is_guessed,
            is_plain_guess,
            window,
        })
    }
}

pub(super) fn of_any_case<'a>(fields: &'a IndexMap<String, Shape>, name: &str) -> Option<&'a Shape> {
    fields.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, shape)| shape)
}

fn kind(schema: &Value, seen: Option<&Shape>) -> Kind {
    let parameter =
        |name: &str| schema["parameters"][name].as_u64().and_then(|number| number.try_into().ok());
    match schema["type"].as_str().unwrap_or_default() {
        "BOOLEAN" => Kind::Bool,
        "INTEGER" => Kind::Int,
        "BIGINT" => Kind::Long,
        "DOUBLE" => Kind::Double,
        // Each value has its own places.
        "DECIMAL" if parameter("scale").is_none() => {
            seen.filter(|seen| matches!(seen, Shape::Number(_))).map_or(Kind::Double, Kind::from)
        }
        "DECIMAL" => {
            Kind::decimal(parameter("precision").unwrap_or(38), parameter("scale").unwrap_or(0), false)
        }
        "BYTES" => Kind::Bytes,
        "DATE" => Kind::Date,
        "TIME" => Kind::Time { unit: MILLIS },
        "TIMESTAMP" => Kind::INSTANT,
        "ARRAY" | "MAP" | "STRUCT" => Kind::Json,
        _ => Kind::Text,
    }
}

async fn run(cluster: &Cluster, statements: &str) -> Result<Value> {
    let failed = |cause: &dyn std::fmt::Display| {
        QueryError::new(code::CONNECTION, format!("the SQL server is unavailable: {cause}"))
    };
    let server = cluster.source.sql.as_ref().ok_or_else(|| failed(&"there is none"))?;
    let body = json!({"ksql": statements}).to_string();
    let asked = async {
        let mut response = server.post("/ksql", &body).await?;
        Ok::<_, std::io::Error>(serde_json::from_str::<Value>(&response.text().await?)?)
    };
    let answer = tokio::time::timeout(TIMEOUT, Box::pin(asked))
        .await
        .map_err(|error| failed(&error))?
        .map_err(|error| failed(&error))?;
    if answer.is_array() { Ok(answer) } else { Err(failed(&answer["message"])) }
}
