//! The names that tables have given up, and whose topics keep their rows. A table that gets such a name needs a snapshot.

use std::collections::{HashSet, VecDeque};

use bytestring::ByteString;

use super::statement::TableName;

/// Each offset has the newest names. An older one is forgotten when the task restarts.
const STORED_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct FormerNames {
    all: HashSet<TableName>,
    newest: VecDeque<TableName>,
    /// Whether other names may have been given up, too. The stored list then has a name without text.
    has_unknown: bool,
    /// Whether `newest` lacks some of `all`.
    is_cut: bool,
    has_changed: bool,
}

impl FormerNames {
    /// Reads the text of [`store`](Self::store).
    pub(super) fn read(text: Option<&str>) -> Self {
        let names: Vec<(String, String)> =
            text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let has_unknown = names.iter().any(|(_, table)| table.is_empty());
        let names = names.into_iter().filter(|(_, table)| !table.is_empty());
        let newest = VecDeque::from_iter(names.map(|(database, table)| (database.into(), table.into())));
        Self { all: newest.iter().cloned().collect(), newest, has_unknown, ..Self::default() }
    }

    /// The field for a position behind a gap in the log, in which any table may have been dropped.
    pub(super) fn after_gap() -> Option<ByteString> {
        let mut field = None;
        Self { has_unknown: true, has_changed: true, ..Self::default() }.store(&mut field);
        field
    }

    pub(super) const fn has_unknown(&self) -> bool {
        self.has_unknown
    }

    pub(super) fn insert(&mut self, name: &TableName) {
        self.remove(name);
        self.all.insert(name.clone());
        self.newest.push_back(name.clone());
        if self.newest.len() > STORED_MAX {
            self.newest.pop_front();
            self.is_cut = true;
        }
        self.has_changed = true;
    }

    /// Returns whether it had the name.
    pub(super) fn remove(&mut self, name: &TableName) -> bool {
        let is_known = self.all.remove(name);
        if is_known {
            self.newest.retain(|known| known != name);
            self.has_changed = true;
        }
        is_known
    }

    pub(super) fn contains(&self, name: &TableName) -> bool {
        self.all.contains(name)
    }

    /// Brings the field of the position up to date.
    pub(super) fn store(&mut self, field: &mut Option<ByteString>) {
        if std::mem::take(&mut self.has_changed) {
            let names = self.newest.iter().map(|(database, table)| serde_json::json!([**database, **table]));
            let unknown = (self.has_unknown || self.is_cut).then(|| serde_json::json!(["", ""]));
            let names = Vec::from_iter(names.chain(unknown));
            *field = (!names.is_empty()).then(|| serde_json::Value::from(names).to_string().into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(number: usize) -> TableName {
        ("a.b".into(), format!("t{number}").into())
    }

    #[test]
    fn newest_names_outlast_a_restart() {
        let mut names = FormerNames::default();
        let mut field = None;

        (0..=STORED_MAX).for_each(|number| names.insert(&name(number)));
        names.remove(&name(2));
        names.store(&mut field);
        let read = FormerNames::read(field.as_deref());

        assert!(names.contains(&name(0)));
        assert!(!names.has_unknown() && read.has_unknown());
        assert_eq!(
            [0, 1, 2, STORED_MAX].map(|number| read.contains(&name(number))),
            [false, true, false, true]
        );
    }

    #[test]
    fn last_name_takes_the_field_with_it() {
        let mut field = Some(ByteString::from(r#"[["a.b","t1"]]"#));
        let mut names = FormerNames::read(field.as_deref());

        assert!(names.remove(&name(1)));
        names.store(&mut field);

        assert_eq!(field, None);
    }

    #[test]
    fn gap_is_remembered_beside_later_names() {
        let mut field = FormerNames::after_gap();
        let mut names = FormerNames::read(field.as_deref());

        names.insert(&name(1));
        names.store(&mut field);
        let read = FormerNames::read(field.as_deref());

        assert!(read.has_unknown() && read.contains(&name(1)));
    }
}
