//! Deletion in two steps: a soft delete, then a permanent delete.

use serde_json::json;

use super::list::Readable;
use super::record::{Key, Record};
use super::state::State;
use super::subject::{DEFAULT_CONTEXT, Subject};
use crate::error::ApiError;

impl State {
    /// `DELETE /subjects/{subject}/versions/{version}`: returns the version's number.
    ///
    /// # Errors
    ///
    /// There is no such version, another schema references it, or a permanent delete lacks its soft delete.
    pub fn delete_version(
        &self,
        subject: &Subject,
        number: i32,
        is_permanent: bool,
        readable: Readable<'_>,
    ) -> Result<(Vec<Record>, i32), ApiError> {
        self.check_writable(subject)?;
        let (number, version) = self.version(subject, number, true)?;
        self.check_unused(subject, number, is_permanent, readable)?;
        if is_permanent {
            if !version.is_deleted {
                let hint = "delete it without permanent=true first";
                let problem = format!("version {number} of subject '{subject}' is not soft-deleted; {hint}");
                return Err(ApiError::new(40407, problem));
            }
            let mut records =
                vec![Record::tombstone(Key::Schema { subject: subject.clone(), version: number })];
            if self.all(subject).count() == 1 {
                records.extend(self.forget(subject));
            }
            return Ok((records, number));
        }
        if version.is_deleted {
            let hint = "set permanent=true to delete it permanently";
            return Err(ApiError::new(
                40406,
                format!("version {number} of subject '{subject}' is soft-deleted; {hint}"),
            ));
        }
        Ok((vec![Record::schema(subject, number, version.id, &version.content, true)], number))
    }

    /// `DELETE /subjects/{subject}`: returns the versions' numbers.
    ///
    /// # Errors
    ///
    /// As for one version.
    pub fn delete_subject(
        &self,
        subject: &Subject,
        is_permanent: bool,
        readable: Readable<'_>,
    ) -> Result<(Vec<Record>, Vec<i32>), ApiError> {
        self.check_writable(subject)?;
        let all: Vec<i32> = self.all(subject).map(|(number, _)| number).collect();
        let live: Vec<i32> = self.live(subject).map(|(number, _)| number).collect();
        let Some(last) = all.last() else { return Err(ApiError::subject_not_found(&subject.to_string())) };
        if is_permanent && !live.is_empty() {
            let hint = "delete it without permanent=true first";
            return Err(ApiError::new(40405, format!("subject '{subject}' is not soft-deleted; {hint}")));
        }
        if !is_permanent && live.is_empty() {
            let hint = "set permanent=true to delete it permanently";
            return Err(ApiError::new(40404, format!("subject '{subject}' is soft-deleted; {hint}")));
        }
        for number in if is_permanent { &all } else { &live } {
            self.check_unused(subject, *number, is_permanent, readable)?;
        }
        if !is_permanent {
            let value = json!({"subject": subject.to_string(), "version": last});
            return Ok((vec![Record { key: Key::DeleteSubject(subject.clone()), value: Some(value) }], live));
        }
        let gone =
            |version: &i32| Record::tombstone(Key::Schema { subject: subject.clone(), version: *version });
        let mut records: Vec<Record> = all.iter().rev().map(gone).collect();
        records.extend(self.forget(subject));
        Ok((records, all))
    }

    /// Deletes the settings of a subject that loses its last version.
    fn forget(&self, subject: &Subject) -> Vec<Record> {
        let subject = Some(subject.clone());
        let mode = self.modes.contains_key(&subject).then(|| Record::tombstone(Key::Mode(subject.clone())));
        let config = self.configs.contains_key(&subject).then(|| Record::tombstone(Key::Config(subject)));
        mode.into_iter().chain(config).collect()
    }

    /// Refuses to delete a referenced version. For a permanent delete, references of soft-deleted versions count, too.
    fn check_unused(
        &self,
        subject: &Subject,
        number: i32,
        is_permanent: bool,
        readable: Readable<'_>,
    ) -> Result<(), ApiError> {
        let users = self.users.get(&(subject.clone(), number)).into_iter().flatten();
        let counts = |user: &&(_, i32)| {
            let (holder, version): &(std::sync::Arc<Subject>, i32) = user;
            let user = self.subjects.get(holder).and_then(|versions| versions.get(version));
            **holder != *subject && user.is_some_and(|user| is_permanent || !user.is_deleted)
        };
        let user = match users.into_iter().find(counts) {
            None => return Ok(()),
            Some((holder, version)) if readable(holder) => format!("version {version} of '{holder}'"),
            Some(_) => "a subject that you may not read".to_owned(),
        };
        Err(ApiError::new(42206, format!("version {number} of subject '{subject}' is used by {user}")))
    }

    /// `DELETE /contexts/{context}`
    ///
    /// # Errors
    ///
    /// The context still has versions, soft-deleted ones included, or it is the default context.
    pub fn delete_context(&self, context: &str) -> Result<Vec<Record>, ApiError> {
        if context == DEFAULT_CONTEXT || !self.is_empty_context(context) {
            let hint = "delete its subjects permanently first";
            return Err(ApiError::new(42211, format!("the context '{context}' is not empty; {hint}")));
        }
        Ok(vec![Record::tombstone(Key::Context(context.to_owned()))])
    }
}
