//! The registry's state, which the records of `_schemas` build.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::content::{Content, Guid, Reference};
use super::record::{Key, Record, Unreadable};
use super::settings::{Level, Mode};
use super::subject::{DEFAULT_CONTEXT, Subject};

/// A version of a subject.
type Place = (Arc<Subject>, i32);

/// The registry's state. Only [`replay`](Self::replay) changes its schemas and settings.
#[derive(Debug, Default)]
pub struct State {
    pub(super) subjects: BTreeMap<Arc<Subject>, BTreeMap<i32, Version>>,
    pub(super) contexts: BTreeMap<String, Context>,
    pub(super) configs: BTreeMap<Option<Subject>, Map<String, Value>>,
    pub(super) modes: BTreeMap<Option<Subject>, Mode>,
    /// The versions that reference a version, soft-deleted ones included.
    pub(super) users: HashMap<(Subject, i32), BTreeSet<Place>>,
    /// The default compatibility level: `schema.compatibility.level`.
    pub(super) server_level: Level,
    /// The offset of the record that is replayed.
    pub(crate) offset: i64,
    /// The offsets that the topic has lost.
    pub(crate) lost_offsets: Vec<Range<i64>>,
}

/// One version of a subject.
#[derive(Debug, Clone)]
pub struct Version {
    /// Its id, which identifies its content within the context.
    pub id: i32,
    /// Whether it is soft-deleted.
    pub is_deleted: bool,
    /// Its content.
    pub content: Arc<Content>,
}

/// The ids of a context; each context assigns its own.
#[derive(Debug, Default)]
pub(super) struct Context {
    pub(super) ids: BTreeMap<i32, Identified>,
    pub(super) guids: HashMap<Guid, i32>,
    /// The highest id ever seen.
    pub(super) id_max: i32,
    /// Each value of `id_max`, with the offset of the record that has set it.
    id_max_history: Vec<(i64, i32)>,
    /// Whether the topic has a record for the context.
    pub(super) is_recorded: bool,
}

impl Context {
    /// The lowest id above those that are known, and above those that the records at these ascending offsets may have had.
    pub(super) fn next_id(&self, lost_offsets: &[Range<i64>]) -> Option<i32> {
        let reserved = lost_offsets.iter().fold(0, |reserved: i64, lost| {
            let before = self.id_max_history.iter().rfind(|(offset, _)| *offset < lost.start);
            reserved.max(before.map_or(0, |(_, id)| i64::from(*id))) + (lost.end - lost.start)
        });
        i32::try_from(reserved.max(self.id_max.into()) + 1).ok()
    }
}

/// The content of an id, and the versions that have it.
#[derive(Debug)]
pub(super) struct Identified {
    pub(super) content: Arc<Content>,
    pub(super) guid: Guid,
    pub(super) versions: BTreeSet<Place>,
}

impl State {
    /// An empty registry with this default compatibility level.
    pub fn new(level: Level) -> Self {
        Self { server_level: level, ..Self::default() }
    }

    /// Forgets all records.
    pub fn clear(&mut self) {
        *self = Self::new(self.server_level);
    }

    /// Applies a record.
    ///
    /// # Errors
    ///
    /// The record is malformed. The state does not change.
    pub fn replay(&mut self, record: Record) -> Result<(), Unreadable> {
        match (record.key, record.value) {
            (Key::Schema { subject, version }, Some(value)) => self.put_schema(subject, version, &value)?,
            (Key::Schema { subject, version }, None) => self.remove_schema(&subject, version),
            (Key::Config(subject), Some(value)) => {
                let config =
                    value.as_object().ok_or_else(|| Unreadable("a config is not an object".to_owned()))?;
                let mut config = config.clone();
                config.shift_remove("subject");
                self.configs.insert(subject, config);
            }
            (Key::Config(subject), None) => drop(self.configs.remove(&subject)),
            (Key::Mode(subject), Some(value)) => {
                let mode = value.get("mode").and_then(Value::as_str).and_then(Mode::of);
                self.modes.insert(subject, mode.ok_or_else(|| Unreadable(format!("unknown mode: {value}")))?);
            }
            (Key::Mode(subject), None) => drop(self.modes.remove(&subject)),
            (Key::DeleteSubject(subject), Some(value)) => {
                let last = value.get("version").and_then(Value::as_i64).unwrap_or(i64::MAX);
                let versions = self.subjects.get_mut(&subject).into_iter().flatten();
                versions
                    .filter(|(number, _)| i64::from(**number) <= last)
                    .for_each(|(_, version)| version.is_deleted = true);
            }
            (Key::ClearSubject(subject), Some(_)) => {
                let versions = self.subjects.get(&subject).into_iter().flatten();
                let deleted = versions.filter(|(_, version)| version.is_deleted).map(|(number, _)| *number);
                for version in deleted.collect::<Vec<_>>() {
                    self.remove_schema(&subject, version);
                }
            }
            (Key::Context(context), Some(_)) => self.contexts.entry(context).or_default().is_recorded = true,
            (Key::Context(context), None) => {
                if self.is_empty_context(&context) {
                    self.contexts.remove(&context);
                }
            }
            (Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::Association(_) | Key::Noop, _) => {}
        }
        Ok(())
    }

    fn put_schema(&mut self, subject: Subject, number: i32, value: &Value) -> Result<(), Unreadable> {
        let object =
            value.as_object().ok_or_else(|| Unreadable("a schema's value is not an object".to_owned()))?;
        let id = object.get("id").and_then(Value::as_i64).and_then(|id| i32::try_from(id).ok());
        let id = id.ok_or_else(|| Unreadable(format!("version {number} of '{subject}' has no id")))?;
        let content = Content::read(object).map_err(|error| Unreadable(error.message))?;
        if content.text.is_empty() {
            return Err(Unreadable(format!("version {number} of '{subject}' has no schema")));
        }
        let guid = content.guid();
        let context = self.contexts.entry(subject.context.clone()).or_default();
        if let Some(known) = context.ids.get(&id).filter(|known| known.guid != guid) {
            let holders: Vec<String> =
                known.versions.iter().map(|(subject, _)| subject.to_string()).take(3).collect();
            let problem = format!(
                "version {number} of '{subject}' has the id {id}, which {holders:?} already use for another schema"
            );
            return Err(Unreadable(problem));
        }
        self.remove_schema(&subject, number);
        let context = self.contexts.entry(subject.context.clone()).or_default();
        let subject = self
            .subjects
            .get_key_value(&subject)
            .map_or_else(|| Arc::new(subject), |(known, _)| Arc::clone(known));
        let new = || Identified { content: Arc::new(content), guid, versions: BTreeSet::new() };
        let identified = context.ids.entry(id).or_insert_with(new);
        identified.versions.insert((Arc::clone(&subject), number));
        let content = Arc::clone(&identified.content);
        context.guids.entry(guid).or_insert(id);

        let is_deleted = object.get("deleted").and_then(Value::as_bool).unwrap_or(false);
        if id > context.id_max {
            // After a compaction, a soft delete is the first record with an id that was assigned earlier.
            let previous = context.id_max_history.last().map_or(-1, |(offset, _)| *offset);
            context.id_max_history.push((if is_deleted { previous } else { self.offset }, id));
            context.id_max = id;
        }

        for reference in &content.references {
            let used = self.place(reference, &subject.context);
            self.users.entry(used).or_default().insert((Arc::clone(&subject), number));
        }
        self.subjects.entry(subject).or_default().insert(number, Version { id, is_deleted, content });
        Ok(())
    }

    fn remove_schema(&mut self, subject: &Subject, number: i32) {
        let Some((holder, versions)) = self.subjects.get_key_value(subject) else { return };
        let (holder, Some(version)) = (Arc::clone(holder), versions.get(&number).cloned()) else { return };
        if let Some(versions) = self.subjects.get_mut(subject) {
            versions.remove(&number);
            if versions.is_empty() {
                self.subjects.remove(subject);
            }
        }
        let place = (holder, number);
        for reference in &version.content.references {
            let used = self.place(reference, &subject.context);
            if let Some(users) = self.users.get_mut(&used) {
                users.remove(&place);
                if users.is_empty() {
                    self.users.remove(&used);
                }
            }
        }
        let Some(context) = self.contexts.get_mut(&subject.context) else { return };
        let Some(identified) = context.ids.get_mut(&version.id) else { return };
        identified.versions.remove(&place);
        if identified.versions.is_empty() {
            let guid = identified.guid;
            context.ids.remove(&version.id);
            if context.guids.get(&guid) == Some(&version.id) {
                context.guids.remove(&guid);
            }
        }
    }

    /// The subject and version of a reference in a schema of `context`.
    pub(super) fn place(&self, reference: &Reference, context: &str) -> (Subject, i32) {
        (Subject::parse(&reference.subject, context), reference.version)
    }

    /// Whether a context has no versions, not even soft-deleted ones.
    pub(super) fn is_empty_context(&self, context: &str) -> bool {
        self.contexts.get(context).is_none_or(|context| context.ids.is_empty())
    }

    /// All versions of a subject, soft-deleted ones included.
    pub(super) fn all(&self, subject: &Subject) -> impl DoubleEndedIterator<Item = (i32, &Version)> {
        self.subjects.get(subject).into_iter().flatten().map(|(number, version)| (*number, version))
    }

    /// The versions of a subject that are not deleted.
    pub(super) fn live(&self, subject: &Subject) -> impl DoubleEndedIterator<Item = (i32, &Version)> {
        self.all(subject).filter(|(_, version)| !version.is_deleted)
    }

    /// The number of versions of all subjects.
    pub fn len(&self) -> usize {
        self.subjects.values().map(BTreeMap::len).sum()
    }

    /// The number of subjects with a version that is not deleted.
    pub fn subject_count(&self) -> usize {
        self.subjects.values().filter(|versions| versions.values().any(|version| !version.is_deleted)).count()
    }

    /// The number of ids in all contexts.
    pub fn schema_count(&self) -> usize {
        self.contexts.values().map(|context| context.ids.len()).sum()
    }

    /// Whether nothing is registered.
    pub fn is_empty(&self) -> bool {
        self.subjects.is_empty()
    }

    /// The default context, and all other contexts in use.
    pub(super) fn context_names(&self) -> impl Iterator<Item = &str> {
        let is_used = |(_, context): &(&String, &Context)| context.is_recorded || !context.ids.is_empty();
        let others = self.contexts.iter().filter(is_used).map(|(name, _)| name.as_str());
        std::iter::once(DEFAULT_CONTEXT).chain(others.filter(|name| *name != DEFAULT_CONTEXT))
    }
}
