//! Registers schemas: looks for an existing version, checks compatibility, and assigns an id.

use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::content::{Content, Reference};
use super::metadata::{Metadata, RuleSet};
use super::record::{Key, Record};
use super::settings::Mode;
use super::state::{Context, State, Version};
use super::subject::{DEFAULT_CONTEXT, Subject};
use crate::error::ApiError;
use ottla_schema::Schema;

/// The body and the parameters of a request with a schema.
#[derive(Debug, Clone)]
pub struct RegisterRequest {
    /// The schema of the request.
    pub content: Content,
    /// The version number, if the request chooses it.
    pub version: Option<i32>,
    /// The id, if the schema is imported from another registry.
    pub id: Option<i32>,
    /// Whether to store the normalized text.
    pub normalize: bool,
    /// Whether to skip the compatibility check, in mode IMPORT.
    pub is_forced: bool,
}

/// A registered schema.
#[derive(Debug, Clone)]
pub struct Registered {
    /// Its version number.
    pub number: i32,
    /// Its id and content.
    pub version: Version,
}

impl RegisterRequest {
    /// Reads a body.
    ///
    /// # Errors
    ///
    /// A field has the wrong type.
    pub fn read(body: &Map<String, Value>) -> Result<Self, ApiError> {
        let number = |key: &str| match body.get(key) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => {
                let number = value.as_i64().and_then(|number| i32::try_from(number).ok());
                number
                    .map(Some)
                    .ok_or_else(|| ApiError::bad_request(format!("'{key}' must be a whole number")))
            }
        };
        Ok(Self {
            content: Content::read(body)?,
            version: number("version")?.filter(|version| *version > 0),
            id: number("id")?.filter(|id| *id >= 0),
            normalize: false,
            is_forced: false,
        })
    }
}

impl State {
    /// The schema of a request in the form to store, and parsed.
    pub(super) fn prepare(
        &self,
        subject: &Subject,
        request: &RegisterRequest,
    ) -> Result<(Content, Schema), ApiError> {
        let mut content = request.content.clone();
        for reference in &mut content.references {
            if reference.version == -1 {
                let place = Subject::parse(&reference.subject, &subject.context);
                reference.version = self.version(&place, -1, false).map_or(-1, |(number, _)| number);
            }
        }
        let references = self.referenced(&content.references, &subject.context)?;
        let parsed = Schema::parse(content.schema_type, &content.text, &references)?;
        if request.normalize || self.flag(subject, "normalize") {
            content.text = parsed.normalized();
            let order = |reference: &Reference| (reference.subject.clone(), reference.version);
            content.references.sort_by_key(order);
            content.references.dedup();
        } else {
            content.text = parsed.canonical();
        }
        Ok((content, parsed))
    }

    /// `POST /subjects/{subject}/versions`
    ///
    /// # Errors
    ///
    /// The schema is invalid or incompatible, or the subject may not be changed this way.
    pub fn register(
        &self,
        subject: &Subject,
        request: &RegisterRequest,
    ) -> Result<(Vec<Record>, Registered), ApiError> {
        subject.check()?;
        let mode = self.mode(subject);
        if matches!(mode, Mode::Import | Mode::Forward) {
            return self.import(subject, request);
        }
        let (mut content, parsed) = self.prepare(subject, request)?;
        if let Some((number, version)) = self.find(subject, &content, &parsed, false)
            && request.id.is_none_or(|id| id == version.id)
            && request.version.is_none_or(|wanted| wanted == number)
        {
            return Ok((Vec::new(), Registered { number, version: version.clone() }));
        }
        self.check_writable(subject)?;
        if let Some(id) = request.id {
            let problem = format!(
                "subject '{subject}' is not in mode IMPORT, so a schema cannot be registered with the id {id}"
            );
            return Err(ApiError::not_permitted(problem));
        }
        self.complete(subject, &mut content)?;
        let next = self.all(subject).next_back().map_or(1, |(number, _)| number + 1);
        if let Some(wanted) = request.version.filter(|wanted| *wanted != next) {
            return Err(ApiError::invalid_schema(format!(
                "the next version of '{subject}' is {next}, not {wanted}"
            )));
        }
        let problems = self.incompatibilities(subject, &content, &parsed)?;
        if !problems.is_empty() {
            let problem = format!("the schema is incompatible with an earlier one of subject '{subject}'");
            return Err(ApiError::new(40901, format!("{problem}, details: [{}]", problems.join(", "))));
        }
        let id = self.id_for(subject, &content)?;
        Ok(self.put(subject, next, id, content))
    }

    /// The id of this content in the subject's context, or the next free id.
    fn id_for(&self, subject: &Subject, content: &Content) -> Result<i32, ApiError> {
        let context = self.contexts.get(&subject.context);
        let known = context.and_then(|context| context.guids.get(&content.guid()).copied());

        let empty = Context::default();
        let id = known.or_else(|| context.unwrap_or(&empty).next_id(&self.lost_offsets));
        id.ok_or_else(|| ApiError::not_permitted("all schema ids of the context are in use"))
    }

    /// Adds metadata and rules from the configuration and from the previous version.
    fn complete(&self, subject: &Subject, content: &mut Content) -> Result<(), ApiError> {
        let previous = self.live(subject).next_back().map(|(_, version)| &version.content);
        let metadata = |name: &str| Metadata::read(self.attribute(subject, name));
        let own = content.metadata.take().or_else(|| previous.and_then(|previous| previous.metadata.clone()));
        let merged = Metadata::merge(metadata("defaultMetadata")?, own);
        content.metadata = Metadata::merge(merged, metadata("overrideMetadata")?);
        let rules = |name: &str| RuleSet::read(self.attribute(subject, name));
        let own = content.rules.take().or_else(|| previous.and_then(|previous| previous.rules.clone()));
        let merged = RuleSet::merge(rules("defaultRuleSet")?, own);
        content.rules = RuleSet::merge(merged, rules("overrideRuleSet")?);
        Ok(())
    }

    /// Stores a schema with its id from another registry, without parsing it.
    fn import(
        &self,
        subject: &Subject,
        request: &RegisterRequest,
    ) -> Result<(Vec<Record>, Registered), ApiError> {
        let content = request.content.clone();
        if content.text.is_empty() {
            return Err(ApiError::invalid_schema("the schema is empty"));
        }
        let Some(id) = request.id else {
            let problem =
                format!("subject '{subject}' is in mode IMPORT, where every schema requires an 'id'");
            return Err(ApiError::not_permitted(problem));
        };
        if let Ok(known) = self.identified(&subject.context, id)
            && known.guid != content.guid()
        {
            let problem =
                format!("the id {id} belongs to another schema in the context '{}'", subject.context);
            return Err(ApiError::not_permitted(problem));
        }
        let last = self.all(subject).next_back().map_or(0, |(number, _)| number);
        let same = self.live(subject).find(|(_, version)| version.id == id && request.version.is_none());
        let number = request.version.unwrap_or_else(|| same.map_or(last + 1, |(number, _)| number));
        Ok(self.put(subject, number, id, content))
    }

    fn put(&self, subject: &Subject, number: i32, id: i32, content: Content) -> (Vec<Record>, Registered) {
        let mut records = Vec::new();
        let context = &subject.context;
        let is_known = self.contexts.get(context).is_some_and(|context| context.is_recorded);
        if context != DEFAULT_CONTEXT && !is_known {
            let value = json!({"tenant": "default", "context": context});
            records.push(Record { key: Key::Context(context.clone()), value: Some(value) });
        }
        // If the schema was deleted before, the new version replaces its deleted ones.
        let replaced = self.all(subject).filter(|(other, version)| {
            let is_used = self.users.contains_key(&(subject.clone(), *other));
            version.is_deleted && version.id == id && *other != number && !is_used
        });
        records.extend(
            replaced.map(|(version, _)| Record::tombstone(Key::Schema { subject: subject.clone(), version })),
        );
        records.push(Record::schema(subject, number, id, &content, false));
        let version = Version { id, is_deleted: false, content: Arc::new(content) };
        (records, Registered { number, version })
    }

    /// `POST /subjects/{subject}/versions/{version}/tags`: a new version with other tags, metadata or rules.
    ///
    /// # Errors
    ///
    /// There is no such version, or the request is malformed.
    pub fn tag(
        &self,
        subject: &Subject,
        number: i32,
        body: &Map<String, Value>,
    ) -> Result<(Vec<Record>, Registered), ApiError> {
        self.check_writable(subject)?;
        let (_, version) = self.version(subject, number, false)?;
        let mut content = (*version.content).clone();
        let mut metadata =
            Metadata::read(body.get("metadata"))?.or_else(|| content.metadata.take()).unwrap_or_default();
        metadata.retag(&tags(body, "tagsToAdd")?, &tags(body, "tagsToRemove")?);
        content.metadata = Some(metadata);
        let rules = RuleSet::read(body.get("ruleSet"))?.or_else(|| content.rules.take());
        content.rules = RuleSet::merge(rules, RuleSet::read(body.get("rulesToMerge"))?);
        let next = self.all(subject).next_back().map_or(1, |(number, _)| number + 1);
        let id = self.id_for(subject, &content)?;
        Ok(self.put(subject, next, id, content))
    }
}

/// `[{"schemaEntity": {"entityPath": .., "entityType": ..}, "tags": [..]}]`
fn tags(body: &Map<String, Value>, key: &str) -> Result<Vec<(String, Vec<String>)>, ApiError> {
    let list = body.get(key).and_then(Value::as_array);
    let read = |entry: &Value| {
        let path = entry.get("schemaEntity")?.get("entityPath")?.as_str()?;
        let tags = entry.get("tags")?.as_array()?.iter().map(|tag| tag.as_str().map(str::to_owned));
        Some((path.to_owned(), tags.collect::<Option<Vec<_>>>()?))
    };
    let wrong = || ApiError::bad_request(format!("'{key}' must list objects with 'schemaEntity' and 'tags'"));
    list.into_iter().flatten().map(|entry| read(entry).ok_or_else(wrong)).collect()
}
