//! The objects of ksqlDB's dialect, and models, as the statements that create them. `ottla export`, `diff` and `apply` use these.

use std::collections::{BTreeMap, BTreeSet};

use ottla_service::Principal;
use ottla_sql::models::Definition as Model;
use ottla_sql::parser::ast::{CreateModel, Properties, SourceKind, Statement};
use ottla_sql::parser::rewrite::{without_conditions, words};
use ottla_sql::parser::{Parsed, parse_all};
use serde_json::Value;

use crate::properties;
use crate::shell::{Session, ShellError};

/// The property by which a script names the team that owns its further objects.
pub const TEAM: &str = "ottla.team";

/// The kinds of objects, as [`Declaration::kind`] names them.
pub const KINDS: [&str; 5] = ["stream", "ksqlDB table", "type", "insert query", "model"];

const NO_DECLARATION: &str =
    "a .ksql file may contain only CREATE STREAM, TABLE, TYPE and MODEL, INSERT INTO … SELECT, SET and UNSET";

/// A stream, table, type, `INSERT INTO … SELECT` or model.
#[derive(Debug, Clone, Default)]
pub struct Declaration {
    /// One of [`KINDS`].
    pub kind: &'static str,
    /// Its name. That of an `INSERT` is its target with a hash of its statement.
    pub name: String,
    /// Its statement, without `OR REPLACE`, `IF NOT EXISTS` and a semicolon.
    pub text: String,
    /// The team that owns it.
    pub team: Option<String>,
    /// What `SET` has chosen for it.
    pub properties: BTreeMap<String, String>,
    /// The streams and tables that it needs, in lowercase.
    pub reads: BTreeSet<String>,
    /// All its names and texts, in lowercase.
    pub mentions: BTreeSet<String>,
    /// The topic of a stream or table, if it is known.
    pub topic: Option<String>,
    /// Whether a query writes that topic.
    pub is_result: bool,
    /// Whether its columns were inferred from records.
    pub is_inferred: bool,
    /// The properties of a model, with their defaults.
    model: Vec<(String, String)>,
    /// The statement as it was sent, which lacks inferred and added columns.
    original: String,
    /// The id of a stored `INSERT`.
    query_id: String,
}

impl Declaration {
    /// Each statement or error with its line.
    pub fn read_all(script: &str) -> Vec<(usize, Result<Self, String>)> {
        let statements = match parse_all(script) {
            Ok(statements) => statements,
            Err(error) => return vec![(error.line_in(script), Err(error.message))],
        };

        let mut properties = BTreeMap::new();
        let mut declarations = Vec::new();
        for parsed in statements {
            let line = parsed.line_in(script);
            match parsed.statement {
                Statement::Set { name, value } => {
                    let checked = if name == TEAM { Ok(()) } else { properties::check(&name, &value) };
                    declarations.extend(checked.err().map(|cause| (line, Err(cause))));
                    properties.insert(name, value);
                }
                Statement::Unset(name) => _ = properties.remove(&name),
                _ => {
                    let mut properties = properties.clone();
                    let team = properties.remove(TEAM);
                    declarations.push((line, Self::of(&parsed).map(|own| Self { team, properties, ..own })));
                }
            }
        }
        declarations
    }

    fn of(parsed: &Parsed) -> Result<Self, String> {
        let text = without_conditions(&parsed.text);
        let words = words(&text);
        let mentions = words.iter().map(|word| word.trim_matches('\'').to_lowercase()).collect();
        let mut own = Self { original: text.clone(), text, mentions, ..Self::default() };

        match &parsed.statement {
            Statement::CreateSource(create) => {
                own.kind = kind_name(create.kind);
                own.name.clone_from(&create.name.text);
                own.topic = topic_in(&create.properties);
            }
            Statement::CreateAs(create) => {
                own.kind = kind_name(create.kind.unwrap_or(SourceKind::Table));
                own.name.clone_from(&create.name.text);
                own.topic = topic_in(&create.properties).or_else(|| Some(own.name.clone()));
                own.is_result = true;
                own.reads = create.query.sources().iter().map(|name| name.text.to_lowercase()).collect();
            }
            Statement::InsertSelect { target, query, .. } => {
                own.kind = "insert query";
                own.name = format!("{} {:08x}", target.text, hash(&words.join(" ")));
                own.reads = query
                    .sources()
                    .into_iter()
                    .chain([target])
                    .map(|name| name.text.to_lowercase())
                    .collect();
            }
            Statement::CreateType { name, .. } => {
                own.kind = "type";
                own.name.clone_from(name);
            }
            Statement::CreateModel(create) => {
                own.kind = "model";
                own.name.clone_from(&create.name.text);
                own.model = model_properties(create)?;
            }
            _ => return Err(NO_DECLARATION.to_owned()),
        }
        Ok(own)
    }

    fn of_statement(text: &str) -> Result<Self, ShellError> {
        let read =
            Self::read_all(text).pop().map_or_else(|| Err(NO_DECLARATION.to_owned()), |(_, read)| read);
        read.map_err(|cause| ShellError::Refused(format!("a stored statement cannot be read: {cause}")))
    }

    /// Whether it is a model whose revision is no commit, so that a change of it could not be told.
    pub fn has_moving_revision(&self) -> bool {
        self.model.iter().any(|(key, value)| key == "REVISION" && value.len() < 40)
    }

    /// Whether the stored object is what this statement creates.
    pub fn is_same(&self, stored: &Self) -> bool {
        if self.kind == "model" {
            // The server pins the files of a local model: it turns a branch into a commit, and adds their fingerprint.
            let is_pinned = |key: &str| {
                key == "FINGERPRINT" && self.model.iter().all(|(own, _)| own != key)
                    || key == "REVISION"
                        && self.model.iter().all(|(own, value)| own != key || value.len() < 40)
            };
            let counted = |model: &[(String, String)]| {
                Vec::from_iter(model.iter().filter(|(key, _)| !is_pinned(key)).cloned())
            };
            return counted(&self.model) == counted(&stored.model);
        }

        let own = words(&self.text);
        own == words(&stored.text) || own == words(&stored.original)
    }

    /// The statement that replaces a stored object; `None` if its kind has none.
    pub fn replacement(&self) -> Option<String> {
        let rest = self.text.get("CREATE".len()..)?;
        match self.kind {
            "insert query" => None,
            "type" => Some(format!("{} {};", self.removal(), self.text)),
            _ if words(rest).first().is_some_and(|word| word == "SOURCE") => None,
            _ => Some(format!("CREATE OR REPLACE{rest};")),
        }
    }

    /// The statement that removes a stored object. Its topic stays.
    pub fn removal(&self) -> String {
        let name = format!("`{}`", self.name.replace('`', "``"));
        match self.kind {
            "insert query" => format!("TERMINATE {};", self.query_id),
            "type" | "model" => format!("DROP {} IF EXISTS {name};", self.kind.to_uppercase()),
            "stream" => format!("DROP STREAM IF EXISTS {name};"),
            _ => format!("DROP TABLE IF EXISTS {name};"),
        }
    }
}

impl Session {
    /// The objects that the user can see, and the names of those whose statements are hidden from the user.
    ///
    /// # Errors
    ///
    /// The server does not answer, or refuses.
    pub async fn declarations(&self) -> Result<(Vec<Declaration>, Vec<String>), ShellError> {
        let listed = self
            .entities("DESCRIBE STREAMS; DESCRIBE TABLES; SHOW QUERIES; SHOW TYPES; SHOW MODELS;")
            .await?;
        let items =
            |key: &'static str| listed.iter().flat_map(move |entity| entity[key].as_array()).flatten();
        let mut declarations = Vec::new();
        let mut hidden = Vec::new();

        for source in items("sourceDescriptions") {
            match text(&source["statement"]) {
                "" => hidden.push(text(&source["name"]).to_owned()),
                _ => declarations.push(of_source(source)?),
            }
        }

        let is_insert =
            |query: &&Value| words(text(&query["queryString"])).first().is_some_and(|word| word == "INSERT");
        for query in items("queries").filter(is_insert) {
            let own = Declaration::of_statement(text(&query["queryString"]))?;
            declarations.push(Declaration {
                query_id: text(&query["id"]).to_owned(),
                team: team_of(query),
                ..own
            });
        }

        for (name, declared) in listed.iter().filter_map(|entity| entity["typeTexts"].as_object()).flatten() {
            declarations.push(Declaration::of_statement(&format!(
                "CREATE TYPE {} AS {}",
                identifier(name),
                text(declared)
            ))?);
        }

        for model in items("models") {
            declarations.extend(self.model_declaration(text(&model["name"])).await?);
        }
        Ok((declarations, hidden))
    }

    /// `None` if another user has dropped the model since it was listed.
    async fn model_declaration(&self, name: &str) -> Result<Option<Declaration>, ShellError> {
        let quoted = identifier(name);
        let error = match self.entities(&format!("DESCRIBE MODEL {quoted};")).await {
            Ok(mut described) => {
                let statement = model_statement(&quoted, &described.pop().unwrap_or_default());
                return Ok(Some(Declaration::of_statement(&statement)?));
            }
            Err(error) => error,
        };

        // The server has one error code for all invalid statements, so only the list shows that the model is gone.
        let listed = self.entities("SHOW MODELS;").await?;
        let mut models = listed.iter().filter_map(|entity| entity["models"].as_array()).flatten();
        if models.any(|model| model["name"] == name) { Err(error) } else { Ok(None) }
    }
}

fn of_source(source: &Value) -> Result<Declaration, ShellError> {
    let statement = text(&source["statement"]);
    Ok(Declaration {
        kind: if source["type"] == "STREAM" { "stream" } else { "ksqlDB table" },
        topic: source["topic"].as_str().map(str::to_owned),
        team: team_of(source),
        is_inferred: source["guessed"] == true,
        original: without_conditions(statement),
        ..Declaration::of_statement(source["declaration"].as_str().unwrap_or(statement))?
    })
}

fn model_statement(name: &str, described: &Value) -> String {
    // These are read from an ONNX file.
    let is_given = |property: &&Value| !["SHA256", "INPUT", "OUTPUT"].contains(&text(&property["name"]));
    let assignment = |property: &Value| {
        format!(
            "  {} = '{}'",
            text(&property["name"]).to_lowercase(),
            text(&property["value"]).replace('\'', "''")
        )
    };

    let properties =
        described["properties"].as_array().into_iter().flatten().filter(is_given).map(assignment);
    format!("CREATE MODEL {name} WITH (\n{}\n)", properties.collect::<Vec<_>>().join(",\n"))
}

fn model_properties(create: &CreateModel) -> Result<Vec<(String, String)>, String> {
    if let Some(path) = ottla_sql::predictions::ModelFile::path_in(create).map_err(|error| error.message)? {
        return Ok(vec![("MODEL".to_owned(), path)]);
    }

    let model = Model::read(&create.name, &create.properties).map_err(|error| error.message)?;
    Ok(model.properties().into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
}

/// A name as both dialects read it.
fn identifier(name: &str) -> String {
    let is_plain = name.starts_with(|letter: char| letter.is_ascii_uppercase())
        && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_'))
        && parse_all(&format!("DROP MODEL {name};")).is_ok();
    if is_plain { name.to_lowercase() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

const fn kind_name(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Stream => "stream",
        SourceKind::Table => "ksqlDB table",
    }
}

fn topic_in(properties: &Properties) -> Option<String> {
    let (_, value) = properties.iter().find(|(name, _)| name.text == "KAFKA_TOPIC")?;
    Some(value.to_string().trim_matches('\'').to_owned())
}

fn team_of(entity: &Value) -> Option<String> {
    Principal::group_name(entity["owner"].as_str()?).map(str::to_owned)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// FNV-1a. Inventories store it, so it must not change.
fn hash(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn one(text: &str) -> Declaration {
        Declaration::of_statement(text).unwrap()
    }

    #[test]
    fn statements_have_their_lines_and_settings() {
        let script = "SET 'ottla.team' = 'pay';\nCREATE TABLE IF NOT EXISTS t AS\n  SELECT a, COUNT(*) FROM s GROUP BY a;\nDROP STREAM s;";
        let [(2, Ok(table)), (4, Err(_))] = &Declaration::read_all(script)[..] else { panic!("{script}") };

        assert_eq!((table.kind, &*table.name, table.team.as_deref()), ("ksqlDB table", "T", Some("pay")));
        assert_eq!(table.reads, ["s".to_owned()].into());
        assert!(table.replacement().unwrap().starts_with("CREATE OR REPLACE TABLE t AS"));
    }

    #[test]
    fn stream_with_added_columns_equals_both_of_its_statements() {
        let original = "CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s');";
        let altered = "CREATE STREAM s (a INT, b INT) WITH (KAFKA_TOPIC='s');";
        let stored =
            of_source(&json!({"type": "STREAM", "statement": original, "declaration": altered})).unwrap();

        assert!(one(original).is_same(&stored) && one(altered).is_same(&stored));
        assert!(!one("CREATE STREAM s (c INT) WITH (KAFKA_TOPIC='s');").is_same(&stored));
    }

    #[test]
    fn model_equals_its_pinned_form() {
        let local =
            |more: &str| one(&format!("CREATE MODEL m WITH (provider = 'local', model = 'a/b'{more})"));
        let stored = local(&format!(", revision = '{}', fingerprint = '{}'", "1".repeat(40), "2".repeat(32)));

        assert!(local("").is_same(&stored) && local(", revision = 'main'").is_same(&stored));
        assert!(!local(", audit = 'hashes'").is_same(&stored));
        assert!(!local(&format!(", revision = '{}'", "3".repeat(40))).is_same(&stored));
    }

    #[test]
    fn insert_is_identified_by_its_words() {
        let name = |text| one(text).name;
        assert_eq!(name("INSERT INTO t SELECT a FROM s"), name("insert into t\nselect a from s;"));
        assert_ne!(name("INSERT INTO t SELECT a FROM s"), name("INSERT INTO t SELECT b FROM s"));
    }
}
