//! Checks whether a schema is compatible with the earlier versions of its subject.

use super::content::Content;
use super::register::RegisterRequest;
use super::settings::Level;
use super::state::{State, Version};
use super::subject::Subject;
use crate::error::ApiError;
use ottla_schema::Schema;
use ottla_schema::Sides;

/// Characters of an earlier schema that a message includes.
const OLD_SCHEMA_BYTES_MAX: usize = 10_240;

/// The metadata property with the names of reserved fields.
const RESERVED: &str = "confluent:reserved";

impl State {
    /// Why a schema cannot be the next version; empty if it can.
    pub(super) fn incompatibilities(
        &self,
        subject: &Subject,
        content: &Content,
        parsed: &Schema,
    ) -> Result<Vec<String>, ApiError> {
        let level = self.level(subject);
        let earlier: Vec<(i32, &Version)> = self.live(subject).rev().collect();
        let mut problems = self.reserved_fields(subject, content, parsed, &earlier);
        let group = self.attribute(subject, "compatibilityGroup").and_then(|group| group.as_str());
        let member = |content: &Content| {
            let metadata = content.metadata.as_ref();
            group.and_then(|group| metadata?.property(group)).map(str::to_owned)
        };
        let comparable =
            earlier.into_iter().filter(|(_, version)| member(&version.content) == member(content));
        let count = if level.is_transitive() { usize::MAX } else { 1 };
        for (number, version) in comparable.take(count) {
            let found = self.differences(subject, parsed, (number, version), level)?;
            if !found.is_empty() {
                problems.extend(self.explained(subject, found, number, version, level));
                break;
            }
        }
        Ok(problems)
    }

    fn differences(
        &self,
        subject: &Subject,
        parsed: &Schema,
        (number, version): (i32, &Version),
        level: Level,
    ) -> Result<Vec<String>, ApiError> {
        if level == Level::None {
            return Ok(Vec::new());
        }
        let old = self.parsed(&version.content, &subject.context).map_err(|error| {
            let problem =
                format!("the stored version {number} of '{subject}' cannot be read: {}", error.message);
            let remedy = "delete it, or set the compatibility level to NONE";
            ApiError::new(error.code, format!("{problem}; {remedy}"))
        })?;
        let policy = self.policy(subject);
        let is_forward = !matches!(level, Level::Backward | Level::BackwardTransitive);
        let is_backward = !matches!(level, Level::Forward | Level::ForwardTransitive);
        let mut found = Vec::new();
        if is_forward {
            found = old.differences(parsed, policy, Sides::FORWARD);
        }
        if is_backward && found.is_empty() {
            found = parsed.differences(&old, policy, Sides::BACKWARD);
        }
        Ok(found.iter().map(ToString::to_string).collect())
    }

    fn explained(
        &self,
        subject: &Subject,
        mut found: Vec<String>,
        number: i32,
        version: &Version,
        level: Level,
    ) -> Vec<String> {
        let text = &version.content.text;
        let shown = &text[..text.floor_char_boundary(OLD_SCHEMA_BYTES_MAX)];
        found.push(format!("{{oldSchemaVersion: {number}}}"));
        found.push(format!("{{oldSchema: '{shown}'}}"));
        let validates = self.flag(subject, "validateFields");
        found.push(format!("{{validateFields: '{validates}', compatibility: '{}'}}", level.name()));
        found
    }

    /// Reserved fields must stay in the metadata, and must not be in the schema.
    fn reserved_fields(
        &self,
        subject: &Subject,
        content: &Content,
        parsed: &Schema,
        earlier: &[(i32, &Version)],
    ) -> Vec<String> {
        if !self.flag(subject, "validateFields") {
            return Vec::new();
        }
        let names = |content: &Content| -> Vec<String> {
            let property = content.metadata.as_ref().and_then(|metadata| metadata.property(RESERVED));
            let names = property.unwrap_or_default().split(',').map(|name| name.trim().to_owned());
            names.filter(|name| !name.is_empty()).collect()
        };
        let reserved = names(content);
        let fields = parsed.top_fields();
        let before = earlier.first().map(|(_, version)| names(&version.content)).unwrap_or_default();
        let gone = before.iter().filter(|name| !reserved.contains(name)).map(|name| {
            format!("{{errorType:'RESERVED_FIELD_REMOVED', description:'the field '{name}' is no longer in the metadata property {RESERVED}'}}")
        });
        let used = reserved.iter().filter(|name| fields.contains(&name.as_str())).map(|name| {
            format!("{{errorType:'FIELD_CONFLICTS_WITH_RESERVED_FIELD', description:'the field '{name}' is reserved by the metadata property {RESERVED}'}}")
        });
        gone.chain(used).collect()
    }

    /// `POST /compatibility/..`: checks against one version, or against the versions that the subject's level requires.
    ///
    /// # Errors
    ///
    /// The schema is invalid, or there is no such version.
    pub fn check(
        &self,
        subject: &Subject,
        against: Option<i32>,
        request: &RegisterRequest,
    ) -> Result<Vec<String>, ApiError> {
        let (content, parsed) = self.prepare(subject, request)?;
        let Some(number) = against else { return self.incompatibilities(subject, &content, &parsed) };
        let (number, version) = match self.version(subject, number, false) {
            // Any schema may be the first.
            Err(error) if error.code == 40401 && number == -1 => return Ok(Vec::new()),
            found => found?,
        };
        let level = self.level(subject);
        let found = self.differences(subject, &parsed, (number, version), level)?;
        Ok(if found.is_empty() { found } else { self.explained(subject, found, number, version, level) })
    }
}
