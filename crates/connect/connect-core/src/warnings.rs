//! What a user must know about a task that goes on.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// So many warnings of each kind are shown. One more line stands for the others.
pub(crate) const SHOWN_MAX: usize = 200;

/// The key of that line.
pub(crate) const MORE: &str = "~more";

/// Takes the place of a topic in the line for the tables that are not shown.
pub const MORE_TABLES: &str = "…";

/// Longer texts are cut, since a cause may quote a value.
const TEXT_BYTES_MAX: usize = 2000;

/// The warnings of a task. Clones share them: the connector adds, and the runtime shows them in the task's status.
///
/// Each has a key such as `truncate:public.orders`, so that a repetition replaces it. Its text names the table or setting, the
/// cause, and the remedy.
#[derive(Debug, Clone, Default)]
pub struct Warnings(Arc<Mutex<Lists>>);

/// What the snapshots of a source have not read yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotBacklog {
    /// The tables that are being read, or wait for that.
    pub tables: usize,
    /// Their remaining rows, by the statistics of the database.
    pub rows: u64,
}

#[derive(Debug, Default)]
struct Lists {
    backlog: SnapshotBacklog,
    conditions: BTreeMap<String, String>,
    incidents: BTreeMap<String, String>,
    /// The keys of stored incidents that are mended, as [`Warnings::end_incidents`] takes them.
    mended: Vec<String>,
    /// What happens to tables besides their changes, by their topics.
    tables: BTreeMap<String, String>,
    /// Grows with each change.
    revision: u64,
}

impl Warnings {
    /// Notes a state that the connector finds again at each start for as long as it lasts, such as a table that is not published.
    pub fn condition(&self, key: impl Into<String>, text: impl Into<String>) {
        self.change(|lists| put(&mut lists.conditions, key.into(), text.into()));
    }

    /// Notes that a condition has ended.
    pub fn end_condition(&self, key: &str) {
        self.change(|lists| lists.conditions.remove(key).is_some());
    }

    /// Puts these conditions in the place of all whose keys begin with `prefix`, which their keys get, too.
    pub fn set_conditions(&self, prefix: &str, conditions: Vec<(String, String)>) {
        self.change(|lists| {
            let before: BTreeMap<_, _> =
                lists.conditions.extract_if(.., |key, _| key.starts_with(prefix)).collect();
            let mut after = BTreeMap::new();
            for (key, text) in conditions {
                put(&mut after, format!("{prefix}{key}"), text);
            }
            let has_changed = before != after;
            lists.conditions.extend(after);
            has_changed
        });
    }

    /// Notes what happens to tables besides their changes, each by its topic. These are no warnings.
    pub fn set_tables(&self, tables: Vec<(String, String)>) {
        let tables = tables.into_iter().collect();
        self.change(|lists| std::mem::replace(&mut lists.tables, tables) != lists.tables);
    }

    /// See [`set_tables`](Self::set_tables).
    pub fn tables(&self) -> Vec<(String, String)> {
        let lists = self.lock();
        let mut tables = Vec::from_iter(&lists.tables);
        tables.sort_by_key(|(_, text)| text.starts_with("waits for"));

        let shown = tables.iter().take(SHOWN_MAX).map(|(topic, text)| ((*topic).clone(), (*text).clone()));
        let rest = (tables.len() > SHOWN_MAX).then(|| {
            (MORE_TABLES.to_owned(), format!("{} more tables are waiting", tables.len() - SHOWN_MAX))
        });
        shown.chain(rest).collect()
    }

    /// Notes the progress of snapshots for the metrics. The status does not change with it.
    pub fn set_backlog(&self, backlog: SnapshotBacklog) {
        self.lock().backlog = backlog;
    }

    /// See [`set_backlog`](Self::set_backlog).
    pub fn backlog(&self) -> SnapshotBacklog {
        self.lock().backlog
    }

    /// Notes that incidents are mended. A `*` at the start or the end of the key stands for any text.
    pub fn end_incidents(&self, key: impl Into<String>) {
        let key = key.into();
        self.change(|lists| {
            lists.incidents.retain(|known, _| !is_meant(&key, known));
            lists.mended.push(key);
            true
        });
    }

    /// Hands these keys over to the runtime, which deletes the incidents before it stores new ones.
    pub fn take_mended(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().mended)
    }

    /// Notes something that has happened once and left topic or target wrong, such as a change that was skipped. It outlasts
    /// restarts and crashes, until the user clears it.
    pub fn incident(&self, key: impl Into<String>, text: impl Into<String>) {
        self.change(|lists| put(&mut lists.incidents, key.into(), text.into()));
    }

    /// Forgets the conditions, before a start that finds them again.
    pub fn end_conditions(&self) {
        self.set_tables(Vec::new());
        self.change(|lists| !std::mem::take(&mut lists.conditions).is_empty());
    }

    /// Differs after each change.
    pub fn revision(&self) -> u64 {
        self.lock().revision
    }

    /// The texts of the conditions, in the order of their keys.
    pub fn conditions(&self) -> Vec<String> {
        limited(&self.lock().conditions).into_iter().map(|(_, text)| text).collect()
    }

    /// The incidents, each with its key.
    pub fn incidents(&self) -> Vec<(String, String)> {
        limited(&self.lock().incidents)
    }

    /// Hands the incidents over to the runtime, which stores them.
    pub fn take_incidents(&self) -> Vec<(String, String)> {
        limited(&std::mem::take(&mut self.lock().incidents))
    }

    /// The texts of all warnings, incidents first.
    pub fn texts(&self) -> Vec<String> {
        self.incidents().into_iter().map(|(_, text)| text).chain(self.conditions()).collect()
    }

    fn change(&self, has_changed: impl FnOnce(&mut Lists) -> bool) {
        let mut lists = self.lock();
        if has_changed(&mut lists) {
            lists.revision += 1;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Lists> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a key of [`Warnings::end_incidents`] means this one.
pub(crate) fn is_meant(mended: &str, key: &str) -> bool {
    match (mended.strip_prefix('*'), mended.strip_suffix('*')) {
        (Some(end), _) => key.ends_with(end),
        (_, Some(start)) => key.starts_with(start),
        _ => key == mended,
    }
}

/// Returns whether the list has changed.
fn put(list: &mut BTreeMap<String, String>, key: String, mut text: String) -> bool {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text.push('…');
    }
    let is_new = list.get(&key) != Some(&text);
    list.insert(key, text);
    is_new
}

/// A status is one record, whose size is limited.
fn limited(list: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let mut shown: Vec<_> =
        list.iter().take(SHOWN_MAX).map(|(key, text)| (key.clone(), text.clone())).collect();
    if list.len() > SHOWN_MAX {
        shown.push((MORE.to_owned(), format!("{} more warnings are not shown", list.len() - SHOWN_MAX)));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetition_is_no_change() {
        let warnings = Warnings::default();
        warnings.condition("a", "one");
        let revision = warnings.revision();
        warnings.condition("a", "one");
        assert_eq!(warnings.revision(), revision);
        warnings.condition("a", "two");
        assert!(warnings.revision() > revision);
        assert_eq!(warnings.texts(), ["two"]);
    }

    #[test]
    fn incidents_outlast_a_start() {
        let warnings = Warnings::default();
        warnings.condition("a", "not published");
        warnings.incident("b", "truncated");
        warnings.end_conditions();
        assert_eq!(warnings.texts(), ["truncated"]);
    }

    #[test]
    fn warnings_beyond_the_limit_are_counted() {
        let warnings = Warnings::default();
        (0..SHOWN_MAX + 3).for_each(|table| warnings.condition(table.to_string(), "no key"));
        assert_eq!(warnings.texts().last().unwrap(), "3 more warnings are not shown");
    }
}
