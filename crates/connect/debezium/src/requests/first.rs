//! How far the first snapshot has come, so that it goes on after a crash and need not begin anew.

use std::collections::HashMap;

use bytestring::ByteString;
use ottla_connect_data::name_uuid;
use serde_json::{Value as Json, json};

use super::{RequestedTable, Requests, TableProgress};
use crate::anew::Need;

/// The last row that the first snapshot has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FirstSnapshot {
    /// Stands for the row's table and all before it, whose names might not fit into an offset.
    tables: ByteString,
    /// Empty if the rows of the table have no order.
    key: Vec<ByteString>,
}

impl FirstSnapshot {
    pub(super) fn json(&self) -> Json {
        json!([&*self.tables, self.key.iter().map(|text| &**text).collect::<Vec<&str>>()])
    }

    pub(super) fn read(json: &Json) -> Option<Self> {
        let key = json[1].as_array()?.iter().map(|text| text.as_str().map(Into::into));
        Some(Self { tables: json[0].as_str()?.into(), key: key.collect::<Option<_>>()? })
    }
}

/// The tables of a first snapshot.
#[derive(Debug, Clone, Default)]
pub struct SnapshotPlan {
    /// In their order, each with the names of the columns by which it is sorted.
    tables: Vec<(String, Vec<ByteString>)>,
    /// For each table: the digest of it and all before it, and whether it has had a row.
    digests: HashMap<String, (ByteString, bool)>,
}

impl SnapshotPlan {
    pub fn new(tables: Vec<(String, Vec<ByteString>)>) -> Self {
        let mut digest = ByteString::new();
        let next = |(name, key): &(String, Vec<ByteString>)| {
            digest = name_uuid(format!("{digest}{name:?}{key:?}").as_bytes()).into();
            (name.clone(), (digest.clone(), false))
        };
        Self { digests: tables.iter().map(next).collect(), tables }
    }
}

impl Requests {
    /// The first snapshot sends the row of this table with this key.
    pub fn pass_row(&mut self, plan: &mut SnapshotPlan, table: &str, key: Vec<ByteString>) {
        if let Some((tables, has_rows)) = plan.digests.get_mut(table) {
            *has_rows = true;
            self.first = Some(FirstSnapshot { tables: tables.clone(), key });
            self.render_progress();
        }
    }

    /// The first snapshot has read all tables.
    pub fn end_snapshot(&mut self, plan: &SnapshotPlan, announces: bool) {
        self.first = None;
        for (table, _) in plan.digests.iter().filter(|(_, (_, has_rows))| announces && !has_rows) {
            self.copies.add(table, Need::default());
        }
        self.render();
    }

    /// Asks for the rest of a first snapshot that broke off, while the changes since its start come. Returns false if the tables
    /// are no longer those that it has read.
    pub fn continue_snapshot(&mut self, plan: &SnapshotPlan, announces: bool) -> bool {
        let first = self.first.take();
        self.render_progress();
        let Some(first) = first.filter(|_| self.tables.is_empty()) else { return false };
        let Some(place) = plan.tables.iter().position(|(name, _)| plan.digests[name].0 == first.tables)
        else {
            return false;
        };
        for (name, key) in &plan.tables[place..] {
            if key.is_empty() {
                let cause = format!("{name} has no key, and the first snapshot was interrupted");
                let was_interrupted = *name == plan.tables[place].0;
                self.copies.add(
                    name,
                    Need { was_interrupted, ..Need::first_read(cause).with_surplus(was_interrupted) },
                );
            } else {
                self.tables.push_back(RequestedTable::first_read(name));
            }
        }
        for (name, _) in plan.tables.iter().filter(|_| announces) {
            self.copies.add(name, Need::default());
        }
        if !first.key.is_empty() {
            self.progress = Some(TableProgress { last: Some(first.key), maximum: Vec::new() });
        }
        self.render();
        true
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::SourceOffset;

    use super::*;

    fn plan(tables: &[(&str, &str)]) -> SnapshotPlan {
        let table = |(name, key): &(&str, &str)| {
            ((*name).to_owned(), key.split_whitespace().map(Into::into).collect())
        };
        SnapshotPlan::new(tables.iter().map(table).collect())
    }

    fn broken_off_in_b() -> Requests {
        let (mut requests, mut fields) = (Requests::default(), Vec::new());
        requests.pass_row(&mut plan(&[("a", "id"), ("b", "id")]), "b", vec!["7".into()]);
        requests.write(&mut fields);
        Requests::read(&SourceOffset(fields))
    }

    #[test]
    fn goes_on_behind_the_last_row() {
        let mut requests = broken_off_in_b();
        assert!(
            requests.continue_snapshot(&plan(&[("a", "id"), ("b", "id"), ("c", ""), ("d", "id")]), false)
        );
        assert_eq!(requests.tables.iter().map(|table| &*table.name).collect::<Vec<_>>(), ["b", "d"]);
        assert_eq!(requests.progress().unwrap().last, Some(vec!["7".into()]));
        assert!(requests.tables.iter().all(|table| *table == RequestedTable::first_read(&table.name)));
        assert_eq!(requests.copies.needed.keys().collect::<Vec<_>>(), ["c"]);
    }

    #[test]
    fn begins_anew_with_other_tables_or_keys() {
        for tables in
            [&[("a", "id"), ("a2", "id"), ("b", "id")][..], &[("a", "id"), ("b", "org id")], &[("a", "id")]]
        {
            let mut requests = broken_off_in_b();
            assert!(!requests.continue_snapshot(&plan(tables), false));
            assert_eq!(requests, Requests::default());
        }
    }
}
