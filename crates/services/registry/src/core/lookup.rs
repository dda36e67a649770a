//! Looks up versions, schemas and ids.

use std::collections::HashSet;

use serde_json::{Map, Value, json};

use super::content::{Content, Guid, Reference};
use super::register::RegisterRequest;
use super::state::{Identified, State, Version};
use super::subject::{DEFAULT_CONTEXT, Subject};
use crate::error::ApiError;
use ottla_schema::{Referenced, Schema, SchemaType};

/// How many schemas one schema may reference, directly or indirectly.
const REFERENCED_MAX: usize = 1000;

/// Bytes of the texts of all these schemas.
const REFERENCED_BYTES_MAX: usize = 32 << 20;

/// The format of a schema's text in a reply: `?format=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// The stored text.
    #[default]
    Stored,
    /// Avro text that includes the types of its references.
    Resolved,
    /// The descriptor of a Protobuf schema in base64.
    Serialized,
}

/// A step through the graph of references: a reference is entered to visit its own references, and left to take its text.
enum Step<'a> {
    Enter(&'a Reference, String),
    Leave(&'a Reference, &'a Content),
}

fn enter<'a>(references: &'a [Reference], context: &str) -> Vec<Step<'a>> {
    references.iter().rev().map(|reference| Step::Enter(reference, context.to_owned())).collect()
}

impl Format {
    /// The format with this name. Unknown names mean the stored text, as in Confluent's registry.
    pub fn of(word: &str) -> Self {
        match word.to_lowercase().as_str() {
            "resolved" => Self::Resolved,
            "serialized" => Self::Serialized,
            _ => Self::Stored,
        }
    }
}

impl State {
    /// All schemas that these references lead to. Each comes after the schemas that it references itself.
    pub(super) fn referenced<'a>(
        &'a self,
        references: &'a [Reference],
        context: &str,
    ) -> Result<Vec<Referenced>, ApiError> {
        let mut found = Vec::new();
        let mut open: Vec<(Subject, i32)> = Vec::new();
        let mut seen = HashSet::new();
        let mut steps = enter(references, context);
        let mut bytes = 0;
        while let Some(step) = steps.pop() {
            let (reference, context) = match step {
                Step::Enter(reference, context) => (reference, context),
                Step::Leave(reference, content) => {
                    let place = open.pop().map(|(subject, version)| (subject.to_string(), version));
                    let place = place.unwrap_or_default();
                    found.push(Referenced {
                        name: reference.name.clone(),
                        place,
                        text: content.text.clone(),
                    });
                    continue;
                }
            };
            let place = self.place(reference, &context);
            if open.contains(&place) {
                let problem = format!("circular reference to version {} of '{}'", place.1, place.0);
                return Err(ApiError::invalid_schema(problem));
            }
            if !seen.insert((place.clone(), reference.name.clone())) {
                continue;
            }
            let version = self.version(&place.0, place.1, true).ok();
            let version = version.ok_or_else(|| {
                ApiError::invalid_schema(format!(
                    "the reference '{}' is to version {} of subject '{}', which does not exist",
                    reference.name, place.1, place.0
                ))
            })?;
            let content = &version.1.content;
            bytes += content.text.len();
            if seen.len() > REFERENCED_MAX || bytes > REFERENCED_BYTES_MAX {
                let problem = format!(
                    "its references lead to more than {REFERENCED_MAX} schemas or {REFERENCED_BYTES_MAX} bytes"
                );
                return Err(ApiError::invalid_schema(problem));
            }
            steps.push(Step::Leave(reference, content));
            steps.extend(enter(&content.references, &place.0.context));
            open.push(place);
        }
        Ok(found)
    }

    /// Parses registered content.
    pub(super) fn parsed(&self, content: &Content, context: &str) -> Result<Schema, ApiError> {
        let references = self.referenced(&content.references, context)?;
        Ok(Schema::parse(content.schema_type, &content.text, &references)?)
    }

    /// A version by its number; -1 is the latest.
    ///
    /// # Errors
    ///
    /// There is no such subject or version, or it is deleted and `with_deleted` is not set.
    pub fn version(
        &self,
        subject: &Subject,
        number: i32,
        with_deleted: bool,
    ) -> Result<(i32, &Version), ApiError> {
        let mut versions =
            self.all(subject).filter(|(_, version)| with_deleted || !version.is_deleted).peekable();
        if versions.peek().is_none() {
            return Err(ApiError::subject_not_found(&subject.to_string()));
        }
        let found =
            if number == -1 { versions.next_back() } else { versions.find(|(found, _)| *found == number) };
        found.ok_or_else(|| ApiError::version_not_found(number))
    }

    /// A version and its subject. If the name has no context and the default context lacks the subject, other contexts are searched.
    ///
    /// # Errors
    ///
    /// As [`version`](Self::version).
    pub fn version_anywhere(
        &self,
        subject: &Subject,
        number: i32,
        with_deleted: bool,
    ) -> Result<(Subject, i32, &Version), ApiError> {
        let found = self.namesakes(subject).find_map(|namesake| {
            let (number, version) = self.version(&namesake, number, with_deleted).ok()?;
            Some((namesake, number, version))
        });
        match found {
            Some(found) => Ok(found),
            None => self
                .version(subject, number, with_deleted)
                .map(|(number, version)| (subject.clone(), number, version)),
        }
    }

    /// A version as JSON for a reply.
    pub fn describe(&self, subject: &Subject, number: i32, version: &Version, format: Format) -> Value {
        let mut answer = Map::new();
        answer.insert("subject".to_owned(), json!(subject.to_string()));
        answer.insert("version".to_owned(), json!(number));
        answer.insert("id".to_owned(), json!(version.id));
        answer.insert("guid".to_owned(), json!(version.content.guid().to_string()));
        version.content.describe(&mut answer);
        answer.insert("schema".to_owned(), json!(self.text(&version.content, &subject.context, format)));
        if version.is_deleted {
            answer.insert("deleted".to_owned(), json!(true));
        }
        Value::Object(answer)
    }

    /// The text of a schema in this format. A text that can no longer be parsed is returned as it is stored.
    pub fn text(&self, content: &Content, context: &str, format: Format) -> String {
        let written = match format {
            Format::Stored => None,
            Format::Resolved => self.parsed(content, context).ok().and_then(|schema| schema.equivalence()),
            Format::Serialized => {
                self.parsed(content, context).ok().and_then(|schema| schema.serialized("default"))
            }
        };
        written.unwrap_or_else(|| content.text.clone())
    }

    /// `POST /subjects/{subject}`: the version with this schema, and its subject. If the name has no context and the default context lacks
    /// the schema, other contexts are searched.
    ///
    /// # Errors
    ///
    /// The schema is invalid or not registered.
    pub fn lookup(
        &self,
        subject: &Subject,
        request: &RegisterRequest,
        with_deleted: bool,
    ) -> Result<(Subject, i32, &Version), ApiError> {
        let own = self.lookup_in(subject, request, with_deleted);
        if let Ok((number, version)) = own {
            return Ok((subject.clone(), number, version));
        }
        let found = self.namesakes(subject).skip(1).find_map(|namesake| {
            let (number, version) = self.lookup_in(&namesake, request, with_deleted).ok()?;
            Some((namesake, number, version))
        });
        match found {
            Some(found) => Ok(found),
            None => own.map(|(number, version)| (subject.clone(), number, version)),
        }
    }

    fn lookup_in(
        &self,
        subject: &Subject,
        request: &RegisterRequest,
        with_deleted: bool,
    ) -> Result<(i32, &Version), ApiError> {
        if self.all(subject).all(|(_, version)| version.is_deleted && !with_deleted) {
            return Err(ApiError::subject_not_found(&subject.to_string()));
        }
        let (content, parsed) = self.prepare(subject, request)?;
        self.find(subject, &content, &parsed, with_deleted).ok_or_else(ApiError::schema_not_found)
    }

    /// The newest version with this content, or with an equivalent one.
    pub(super) fn find(
        &self,
        subject: &Subject,
        content: &Content,
        parsed: &Schema,
        with_deleted: bool,
    ) -> Option<(i32, &Version)> {
        let same = |version: &Version| {
            let held = &version.content;
            // Metadata and rules are only compared if the request has some.
            held.schema_type == content.schema_type
                && held.text == content.text
                && held.references == content.references
                && (content.metadata.is_none() || held.metadata == content.metadata)
                && (content.rules.is_none() || held.rules == content.rules)
        };
        let candidates =
            || self.all(subject).rev().filter(|(_, version)| with_deleted || !version.is_deleted);
        if let Some(found) = candidates().find(|(_, version)| same(version)) {
            return Some(found);
        }
        let wanted = parsed.equivalence()?;
        let is_equivalent = |version: &Version| {
            let held = &version.content;
            // An Avro schema may include types in place of references.
            let has_its_references =
                content.schema_type == SchemaType::Avro || held.references == content.references;
            has_its_references
                && (content.metadata.is_none() || held.metadata == content.metadata)
                && (content.rules.is_none() || held.rules == content.rules)
                && self.parsed(held, &subject.context).ok().and_then(|schema| schema.equivalence()).as_ref()
                    == Some(&wanted)
        };
        candidates().find(|(_, version)| is_equivalent(version))
    }

    pub(super) fn identified(&self, context: &str, id: i32) -> Result<&Identified, ApiError> {
        let known = self.contexts.get(context).and_then(|context| context.ids.get(&id));
        known.ok_or_else(|| ApiError::id_not_found(id))
    }

    /// `GET /schemas/ids/{id}`: looks up an id in the context of `subject`.
    ///
    /// # Errors
    ///
    /// There is no such id.
    pub fn by_id(
        &self,
        id: i32,
        subject: &Subject,
        format: Format,
        with_max: bool,
    ) -> Result<Value, ApiError> {
        let identified = self.identified(&subject.context, id)?;
        let holder = identified.versions.iter().find(|(holder, _)| **holder == *subject);
        let holder = holder.or_else(|| identified.versions.first());
        let mut answer = Map::new();
        if let Some((subject, version)) = holder {
            answer.insert("subject".to_owned(), json!(subject.to_string()));
            answer.insert("version".to_owned(), json!(version));
        }
        answer.insert("guid".to_owned(), json!(identified.guid.to_string()));
        identified.content.describe(&mut answer);
        answer.insert("schema".to_owned(), json!(self.text(&identified.content, &subject.context, format)));
        if with_max {
            let id_max = self.contexts.get(&subject.context).map_or(0, |context| context.id_max);
            answer.insert("maxId".to_owned(), json!(id_max));
        }
        Ok(Value::Object(answer))
    }

    /// `GET /schemas/guids/{guid}/ids`
    ///
    /// # Errors
    ///
    /// No context has it.
    pub fn by_guid(&self, guid: &str) -> Result<Vec<(String, i32)>, ApiError> {
        let not_found = || ApiError::id_not_found(guid);
        let wanted = Guid::parse(guid).ok_or_else(not_found)?;
        let ids = self
            .contexts
            .iter()
            .filter_map(|(name, context)| Some((name.clone(), *context.guids.get(&wanted)?)));
        let mut ids: Vec<(String, i32)> = ids.collect();
        ids.sort_by_key(|(context, _)| context != DEFAULT_CONTEXT);
        if ids.is_empty() { Err(not_found()) } else { Ok(ids) }
    }
}
