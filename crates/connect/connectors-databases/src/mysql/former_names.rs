//! The names that tables have given up, and whose topics keep their rows. A table that gets such a name needs a snapshot.

use std::collections::{HashSet, VecDeque};

use bytestring::ByteString;

use super::statement::TableName;

/// Each offset has the newest names. An older one is forgotten when the task restarts, and its warning stays.
const STORED_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct FormerNames {
    all: HashSet<TableName>,
    newest: VecDeque<TableName>,
    has_changed: bool,
}

impl FormerNames {
    /// Reads the text of [`store`](Self::store).
    pub(super) fn read(text: Option<&str>) -> Self {
        let names: Vec<(String, String)> =
            text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let newest =
            VecDeque::from_iter(names.into_iter().map(|(database, table)| (database.into(), table.into())));
        Self { all: newest.iter().cloned().collect(), newest, has_changed: false }
    }

    pub(super) fn insert(&mut self, name: &TableName) {
        self.remove(name);
        self.all.insert(name.clone());
        self.newest.push_back(name.clone());
        if self.newest.len() > STORED_MAX {
            self.newest.pop_front();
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
            *field =
                (!self.newest.is_empty()).then(|| serde_json::Value::from_iter(names).to_string().into());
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
}
