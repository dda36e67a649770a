//! Lists of subjects, versions and contexts, page by page.

use std::collections::{BTreeMap, HashSet};

use serde_json::{Value, json};

use super::lookup::Format;
use super::state::{State, Version};
use super::subject::Subject;
use crate::error::ApiError;

/// Whether the caller of a request may read a subject.
pub type Readable<'a> = &'a dyn Fn(&Subject) -> bool;

/// A page of a list.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// Entries to skip.
    pub offset: usize,
    /// Entries at most.
    pub limit: usize,
}

/// Selects subjects for a list.
#[derive(Debug, Clone)]
pub struct SubjectFilter {
    /// The context; none for all contexts.
    pub context: Option<String>,
    /// The prefix of the name within the context.
    pub prefix: String,
    /// Whether soft-deleted versions are included.
    pub with_deleted: bool,
    /// Whether only subjects with only soft-deleted versions are included.
    pub deleted_only: bool,
    /// Whether subjects are also included by their aliases, and listed with them.
    pub with_aliases: bool,
}

impl Page {
    /// The entries of the page.
    pub fn of<T>(self, items: impl Iterator<Item = T>) -> Vec<T> {
        items.skip(self.offset).take(self.limit).collect()
    }
}

impl SubjectFilter {
    /// Reads `subjectPrefix`: `orders`, `:.team:orders`, or `:*:orders` for all contexts.
    pub fn new(prefix: &str, context: &str) -> Self {
        let (context, prefix) = match prefix.strip_prefix(":*:") {
            Some(name) => (None, name.to_owned()),
            None => {
                let subject = Subject::parse(prefix, context);
                (Some(subject.context), subject.name)
            }
        };
        Self { context, prefix, with_deleted: false, deleted_only: false, with_aliases: false }
    }

    fn names(&self, subject: &Subject) -> bool {
        self.context.as_ref().is_none_or(|context| *context == subject.context)
            && subject.name.starts_with(&self.prefix)
    }

    fn takes(&self, subject: &Subject, aliases: &[&Subject], state: &State) -> bool {
        let is_live = state.live(subject).next().is_some();
        (self.names(subject) || aliases.iter().any(|alias| self.names(alias)))
            && if self.deleted_only { !is_live } else { is_live || self.with_deleted }
    }
}

impl State {
    /// `GET /subjects`, in the order of their names.
    pub fn subjects<'a>(
        &'a self,
        filter: &'a SubjectFilter,
        readable: Readable<'a>,
    ) -> impl Iterator<Item = &'a Subject> {
        let aliases = if filter.with_aliases { self.aliases(readable) } else { BTreeMap::new() };
        self.subjects.keys().map(AsRef::as_ref).filter(move |subject| {
            filter.takes(subject, aliases.get(subject).map_or(&[], Vec::as_slice), self) && readable(subject)
        })
    }

    /// The subjects of a context, soft-deleted ones included.
    pub fn subjects_in<'a>(&'a self, context: &'a str) -> impl Iterator<Item = &'a Subject> {
        let first = Subject { context: context.to_owned(), name: String::new() };
        let subjects = self.subjects.range::<Subject, _>(&first..).map(|(subject, _)| subject.as_ref());
        subjects.take_while(move |subject| subject.context == context)
    }

    /// Whether the subject of a version is readable, or that of a version which references it, directly or through others.
    pub fn is_reachable(&self, subject: &Subject, number: i32, readable: Readable<'_>) -> bool {
        let (mut waiting, mut seen) = (vec![(subject, number)], HashSet::new());
        while let Some((subject, number)) = waiting.pop() {
            if readable(subject) {
                return true;
            }
            let users = self.users.get(&(subject.clone(), number)).into_iter().flatten();
            waiting.extend(
                users.map(|(user, number)| (user.as_ref(), *number)).filter(|user| seen.insert(*user)),
            );
        }
        false
    }

    /// `GET /schemas`
    pub fn schemas(
        &self,
        filter: &SubjectFilter,
        latest_only: bool,
        rule_type: Option<&str>,
        page: Page,
        readable: Readable<'_>,
    ) -> Vec<Value> {
        let versions = self.subjects(filter, readable).flat_map(|subject| {
            let count = if latest_only { 1 } else { usize::MAX };
            let versions =
                self.all(subject).rev().filter(|(_, version)| filter.with_deleted || !version.is_deleted);
            let mut versions: Vec<(&Subject, i32, &Version)> =
                versions.take(count).map(|(number, version)| (subject, number, version)).collect();
            versions.reverse();
            versions
        });
        let has_rule = |version: &Version| {
            let rules = version.content.rules.as_ref();
            rule_type.is_none_or(|wanted| rules.is_some_and(|rules| rules.has_type(wanted)))
        };
        let versions = page.of(versions.filter(|(_, _, version)| has_rule(version)));
        let aliases = if filter.with_aliases { self.aliases(readable) } else { BTreeMap::new() };
        let describe = |(subject, number, version)| {
            let mut schema = self.describe(subject, number, version, Format::Stored);
            if let Some(aliases) = aliases.get(subject) {
                schema["aliases"] = aliases.iter().map(ToString::to_string).collect();
            }
            schema
        };
        versions.into_iter().map(describe).collect()
    }

    /// `GET /subjects/{subject}/versions`
    ///
    /// # Errors
    ///
    /// There is no such subject, or all its versions are deleted.
    pub fn versions(
        &self,
        subject: &Subject,
        with_deleted: bool,
        deleted_only: bool,
    ) -> Result<Vec<(i32, bool)>, ApiError> {
        let counts = |is_deleted: bool| if deleted_only { is_deleted } else { with_deleted || !is_deleted };
        let versions = self.all(subject).map(|(number, version)| (number, version.is_deleted));
        let versions: Vec<(i32, bool)> = versions.filter(|(_, is_deleted)| counts(*is_deleted)).collect();
        if versions.is_empty() {
            Err(ApiError::subject_not_found(&subject.to_string()))
        } else {
            Ok(versions)
        }
    }

    /// `GET /subjects/{subject}/versions/{version}/referencedby`: ids in the order of their registration.
    ///
    /// # Errors
    ///
    /// There is no such version.
    pub fn referenced_by(
        &self,
        subject: &Subject,
        number: i32,
        with_deleted: bool,
        readable: Readable<'_>,
    ) -> Result<Vec<i32>, ApiError> {
        let (subject, number, _) = self.version_anywhere(subject, number, true)?;
        let users = self.users.get(&(subject, number)).into_iter().flatten();
        let users = users
            .filter(|(holder, _)| readable(holder))
            .filter_map(|(holder, version)| self.subjects.get(holder)?.get(version));
        let mut ids: Vec<i32> =
            users.filter(|user| with_deleted || !user.is_deleted).map(|user| user.id).collect();
        ids.sort_unstable();
        ids.dedup();
        Ok(ids)
    }

    /// The versions with an id: `GET /schemas/ids/{id}/versions`.
    ///
    /// # Errors
    ///
    /// There is no such id.
    pub fn holders(
        &self,
        id: i32,
        subject: &Subject,
        with_deleted: bool,
    ) -> Result<Vec<(&Subject, i32)>, ApiError> {
        let identified = self.identified(&subject.context, id)?;
        let is_live = |holder: &Subject, number: &i32| {
            let version = self.subjects.get(holder).and_then(|versions| versions.get(number));
            version.is_some_and(|version| !version.is_deleted)
        };
        let holders = identified.versions.iter().map(|(holder, number)| (holder.as_ref(), *number));
        let holders = holders.filter(|(holder, number)| {
            let is_wanted = subject.name.is_empty() || *holder == subject;
            is_wanted && (with_deleted || is_live(holder, number))
        });
        Ok(holders.collect())
    }

    /// `GET /contexts`
    pub fn contexts(&self, prefix: &str, page: Page, is_shown: &dyn Fn(&str) -> bool) -> Value {
        json!(page.of(self.context_names().filter(|name| name.starts_with(prefix) && is_shown(name))))
    }
}
