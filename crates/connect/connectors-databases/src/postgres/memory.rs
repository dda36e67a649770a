//! What the tables looked like before, and which changes of theirs left a topic wrong.
//!
//! PostgreSQL's log has no events for DDL, although `ALTER TABLE` can change every row. The connector stores this memory beside its
//! position, so that it also notices what happened while it did not run.

use std::collections::{BTreeMap, HashSet};

use serde_json::{Value as Json, json};

use super::settings::Settings;
use super::survey::{Channel, Listed, Survey};
use super::table::record_key;
use super::types::Oid;

/// The memory is one record. If it is larger, it is stored without columns, or else without tables.
const BYTES_MAX: usize = 700_000;

/// So many names of dropped tables are remembered.
const GONE_MAX: usize = 1000;

/// `text` and `varchar`, between which a column changes without other values.
const TEXTS: [u32; 2] = [25, 1043];

/// The tables that have a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Memory {
    /// The publication that was read.
    pub(super) publication: String,
    /// The greatest number of a table. Tables with greater ones were created since.
    newest: u32,
    tables: BTreeMap<u32, Shape>,
    /// The last names that tables have given up. Their topics keep the rows.
    gone: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Shape {
    name: String,
    /// Which of its changes are sent, as a text to compare; none if none are.
    coverage: Option<String>,
    /// The numbers of the key's columns.
    key: Vec<i16>,
    /// The tables that hold its rows, each with its file.
    files: BTreeMap<u32, u32>,
    /// Empty if they had no room.
    columns: Vec<Column>,
    /// The names of dropped columns, which copies may still have.
    former: Vec<String>,
}

/// Number, name, type, version, and the labels of an enum.
type Column = (i16, String, u32, u32, Vec<String>);

/// A difference between a table and its topic that no event mends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) table: Oid,
    /// With the table, the key of the warning.
    pub(super) kind: &'static str,
    pub(super) harm: Harm,
    /// What has happened, beginning with the table's name.
    pub(super) cause: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    /// The topic lacks the rows that the table has, if it has any.
    Missing,
    /// The topic has those rows in an old form.
    Outdated,
    /// The topic may have rows that the table has no more.
    Surplus,
}

impl Memory {
    /// The tables as a snapshot has read them.
    pub(super) fn of(survey: &Survey, settings: &Settings) -> Self {
        let has_topic = |table: &&Listed| {
            table.published.is_some() || !table.is_partitioned && !survey.is_sent_by_root(table)
        };
        let tables =
            survey.captured().filter(has_topic).map(|table| (table.id.0, Shape::of(survey, table, settings)));
        let newest = survey.tables.keys().next_back().map_or(0, |id| id.0);
        Self { publication: settings.publication.clone(), newest, tables: tables.collect(), gone: Vec::new() }
    }

    /// The memory after this survey, and what has happened since.
    pub(super) fn after(&self, survey: &Survey, settings: &Settings) -> (Self, Vec<Gap>) {
        let (mut next, mut gaps) = (Self::of(survey, settings), Vec::new());
        // A topic begins with the first change that is sent.
        next.tables.retain(|id, shape| shape.coverage.is_some() || self.tables.contains_key(id));
        let names: HashSet<_> = survey.captured().map(Listed::full_name).collect();
        next.gone = self.gone[self.gone.len().saturating_sub(GONE_MAX)..].to_vec();
        for (id, before) in &self.tables {
            let cause = match survey.tables.get(&Oid(*id)).map(Listed::full_name) {
                None => format!("{} was dropped, for which there is no event", before.name),
                Some(name) if name != before.name => {
                    format!("{} was renamed to {name}, and its old topic gets no more changes", before.name)
                }
                Some(_) => continue,
            };
            if settings.events.anew.is_on() {
                next.gone.push(before.name.clone());
                if names.contains(&before.name) {
                    continue;
                }
            }
            gaps.push(Gap { table: Oid(*id), kind: "gone", harm: Harm::Surplus, cause });
        }
        for (id, shape) in &mut next.tables {
            let Some(table) = survey.tables.get(&Oid(*id)) else { continue };
            let name = shape.name.clone();
            let mut add = |kind, harm, what: &str| {
                gaps.push(Gap { table: table.id, kind, harm, cause: format!("{name} {what}") })
            };
            match self.tables.get(id).filter(|before| before.name == name) {
                Some(before) => {
                    shape.remember_names(before);
                    shape.compare_rows(before, survey, table, &mut add);
                    shape.compare_columns(before, table, &mut add);
                    let is_dropped = |old: &&Column| shape.columns.iter().all(|column| column.0 != old.0);
                    if let Some((_, column, ..)) =
                        before.columns.iter().find(is_dropped).filter(|_| settings.events.anew.is_on())
                    {
                        add(
                            "altered",
                            Harm::Outdated,
                            &format!("has lost the column {column}, whose values copies still have"),
                        );
                    }
                }
                None if next.gone.contains(&name) => {
                    next.gone.retain(|gone| *gone != name);
                    add("replaced", Harm::Surplus, "is another table than the one whose rows its topic has");
                }
                // A publication for all tables has a new table from its first row on.
                None if table.member.is_none() && !table.is_attached && *id > self.newest => {}
                None if shape.coverage.is_none() => {}
                None => add(
                    "late",
                    Harm::Missing,
                    "is captured only from now on, so its topic lacks the earlier rows",
                ),
            }
        }
        (next, gaps)
    }

    /// The partitions of a table that were not there before.
    pub(super) fn new_partitions<'a>(&self, table: &'a Listed, survey: &'a Survey) -> Vec<&'a Listed> {
        let mut leaves = survey.leaves(table);
        leaves.retain(|leaf| {
            self.tables.get(&table.id.0).is_none_or(|known| !known.files.contains_key(&leaf.id.0))
        });
        leaves
    }

    /// Whether a rename has brought this table to its name, or taken the earlier one away. Migrations swap in a copy that way.
    pub(super) fn is_swapped(&self, table: Oid, name: &str, survey: &Survey) -> bool {
        self.tables
            .iter()
            .any(|(id, shape)| *id == table.0 || shape.name == name && survey.tables.contains_key(&Oid(*id)))
    }

    /// The text to store.
    pub(super) fn write(&self) -> String {
        let written = |has_tables: bool, has_columns: bool| {
            let table = |(id, shape): (&u32, &Shape)| {
                let columns = if has_columns { &shape.columns[..] } else { &[] };
                json!([id, shape.name, shape.coverage, shape.key, shape.files, columns, shape.former])
            };
            let tables = has_tables.then(|| self.tables.iter().map(table).collect::<Vec<_>>());
            json!({"publication": self.publication, "newest": self.newest, "tables": tables, "gone": self.gone}).to_string()
        };
        // Within the record, each quote has a backslash.
        let fits = |text: &String| text.len() + text.matches('"').count() <= BYTES_MAX;
        [true, false]
            .into_iter()
            .map(|has_columns| written(true, has_columns))
            .find(fits)
            .unwrap_or_else(|| written(false, false))
    }

    /// None if the text has no tables.
    pub(super) fn read(text: &str) -> Option<Self> {
        let mut json: Json = serde_json::from_str(text).ok()?;
        let table = |table: Json| {
            let (id, name, coverage, key, files, columns, former) = serde_json::from_value(table).ok()?;
            Some((id, Shape { name, coverage, key, files, columns, former }))
        };
        let tables = std::mem::take(json.get_mut("tables")?.as_array_mut()?);
        Some(Self {
            publication: json["publication"].as_str()?.to_owned(),
            newest: json["newest"].as_u64()?.try_into().ok()?,
            gone: serde_json::from_value(json["gone"].clone()).unwrap_or_default(),
            tables: tables.into_iter().map(table).collect::<Option<_>>()?,
        })
    }
}

impl Shape {
    fn of(survey: &Survey, table: &Listed, settings: &Settings) -> Self {
        let name = table.full_name();
        let key = record_key(&survey.relation(table, settings), &table.facts);
        let is_chosen = !settings
            .events
            .keys
            .find(&name, table.facts.columns.iter().map(|column| &*column.name))
            .is_empty();
        let in_key = table.facts.columns.iter().filter(|column| !is_chosen && key.contains(&column.name));
        let mut columns = Vec::new();
        for column in table.facts.columns.iter().filter(|column| survey.sends(table, column)) {
            if settings.events.columns.wants(&format!("{name}.{}", column.name)) {
                columns.push((
                    column.number,
                    column.name.to_string(),
                    column.type_id.0,
                    column.version,
                    column.labels.clone(),
                ));
            }
        }
        let coverage = table.published.as_ref().map(|published| {
            let skipped = match (published.channel, &survey.publication) {
                (Channel::Main, Some(publication)) => publication.skipped.join(","),
                _ => "UPDATE,DELETE".to_owned(),
            };
            skipped + published.filter.as_deref().unwrap_or_default()
        });
        let files = survey.leaves(table).iter().map(|leaf| (leaf.id.0, leaf.file)).collect();
        Self {
            key: in_key.map(|column| column.number).collect(),
            name,
            coverage,
            files,
            columns,
            former: Vec::new(),
        }
    }

    fn remember_names(&mut self, before: &Self) {
        let names = before.former.iter().chain(before.columns.iter().map(|(_, name, ..)| name));
        self.former =
            names.filter(|name| !self.columns.iter().any(|(_, known, ..)| known == *name)).cloned().collect();
    }

    fn compare_rows(
        &self,
        before: &Self,
        survey: &Survey,
        table: &Listed,
        add: &mut impl FnMut(&'static str, Harm, &str),
    ) {
        // A table that is not sent, or only its inserts, has a warning for as long as that lasts.
        let is_sent = table
            .published
            .as_ref()
            .is_some_and(|sent| sent.channel == Channel::Main || before.coverage.is_none());
        if is_sent && self.coverage != before.coverage {
            let what = "was not in the publication as it is now, or had no replica identity, so its topic lacks changes of that time";
            add("gap", Harm::Missing, what);
            add("gap", Harm::Surplus, what);
        }
        if self.key != before.key {
            add(
                "key",
                Harm::Outdated,
                "has another key now, so new records do not replace the earlier ones of their rows",
            );
        }
        if !table.is_partitioned {
            return;
        }
        if before.files.keys().any(|leaf| !self.files.contains_key(leaf)) {
            add(
                "detached",
                Harm::Surplus,
                "has lost a partition that was detached or dropped, for whose rows there are no events",
            );
        }
        if survey.leaves(table).iter().any(|leaf| {
            let is_attached = leaf.is_attached || survey.ancestors(leaf).any(|above| above.is_attached);
            is_attached && !before.files.contains_key(&leaf.id.0)
        }) {
            add(
                "attached",
                Harm::Outdated,
                "has a partition that was attached, for whose rows there are no events",
            );
        }
        // A TRUNCATE of the whole table has an event, and gives each partition a new file.
        let (replaced, kept) = self.replaced_files(before);
        if replaced > 0 && kept > 0 {
            add(
                "partition",
                Harm::Surplus,
                "has a partition that was emptied by TRUNCATE or rewritten, for which there is no event",
            );
        }
    }

    fn compare_columns(&self, before: &Self, table: &Listed, add: &mut impl FnMut(&'static str, Harm, &str)) {
        let Some((last, ..)) = before.columns.last() else { return };
        let is_rewritten = self.replaced_files(before).0 > 0;
        let mut changes = Vec::new();
        for (number, name, type_id, version, labels) in &self.columns {
            let Some((_, old_name, old_type, old_version, old_labels)) =
                before.columns.iter().find(|old| old.0 == *number)
            else {
                if before.former.contains(name) || before.columns.iter().any(|old| old.1 == *name) {
                    changes.push(format!("the column {name} was dropped and added again"));
                } else if number < last
                    || table.facts.columns.iter().any(|known| known.number == *number && known.is_filled)
                {
                    changes.push(format!("the column {name} was added with a default or other values"));
                }
                continue;
            };
            if name != old_name {
                changes.push(format!("the column {old_name} was renamed to {name}"));
            }
            let has_new_type = type_id != old_type && !(TEXTS.contains(type_id) && TEXTS.contains(old_type));
            if has_new_type || is_rewritten && version != old_version {
                changes.push(format!(
                    "the type of the column {name} was altered, which may have rewritten its values"
                ));
            } else if let Some(label) = old_labels.iter().find(|label| !labels.contains(label)) {
                changes.push(format!("the enum label {label} of the column {name} was renamed"));
            }
        }
        if !changes.is_empty() {
            add(
                "altered",
                Harm::Outdated,
                &format!("was altered without events for its rows ({})", changes.join("; ")),
            );
        }
    }

    /// How many of the tables that hold its rows have a new file, and how many the old one.
    fn replaced_files(&self, before: &Self) -> (usize, usize) {
        let both = self.files.iter().filter_map(|(leaf, file)| Some(before.files.get(leaf)? == file));
        both.fold(
            (0, 0),
            |(replaced, kept), is_same| if is_same { (replaced, kept + 1) } else { (replaced + 1, kept) },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::super::survey::samples::*;
    use super::super::table::ColumnFacts;
    use super::*;

    /// The kinds of the last step's gaps. The memory is stored and read between the steps.
    fn gaps(steps: &[&[Listed]]) -> Vec<&'static str> {
        let settings = test_settings(&[]);
        let (mut memory, mut gaps) = (Memory::of(&survey(steps[0].to_vec()), &settings), Vec::new());
        for tables in &steps[1..] {
            let stored = Memory::read(&memory.write()).unwrap();
            assert_eq!(stored, memory);
            (memory, gaps) = stored.after(&survey(tables.to_vec()), &settings);
        }
        gaps.iter().map(|gap| gap.kind).collect()
    }

    fn altered(change: impl FnOnce(&mut Listed)) -> Listed {
        let mut table = table(5, "t");
        change(&mut table);
        table
    }

    fn after(change: impl FnOnce(&mut Listed)) -> Vec<&'static str> {
        gaps(&[&[table(5, "t")], &[altered(change)]])
    }

    #[test]
    fn harmless_ddl_leaves_no_gap() {
        assert_eq!(after(|table| table.file = 9), [""; 0], "VACUUM FULL");
        assert_eq!(after(|table| table.facts.columns[1].version = 9), [""; 0], "SET NOT NULL");
        assert_eq!(after(|table| table.facts.columns.push(column(3, "new"))), [""; 0]);
        assert_eq!(after(|table| table.facts.columns.truncate(1)), [""; 0]);
    }

    #[test]
    fn ddl_that_changes_rows_is_noticed() {
        assert_eq!(after(|table| (table.file, table.facts.columns[1].version) = (9, 9)), ["altered"]);
        assert_eq!(after(|table| table.facts.columns[1].name = "m".into()), ["altered"]);
        let filled = ColumnFacts { is_filled: true, ..column(3, "new") };
        assert_eq!(after(|table| table.facts.columns.push(filled)), ["altered"]);
        assert_eq!(after(|table| table.facts.primary_key.push("n".into())), ["key"]);
        assert_eq!(after(|table| table.name = "u".into()), ["gone", "late"]);
        let dropped = altered(|table| table.facts.columns.truncate(1));
        let again = altered(|table| table.facts.columns[1].number = 3);
        assert_eq!(gaps(&[&[table(5, "t")], &[dropped], &[again]]), ["altered"]);
        assert_eq!(gaps(&[&[table(5, "t")], &[]]), ["gone"]);
    }

    #[test]
    fn table_that_is_published_late_lacks_rows() {
        assert_eq!(gaps(&[&[], &[unpublished(5, "t")], &[table(5, "t")]]), ["late"]);
        assert_eq!(gaps(&[&[table(5, "t")], &[unpublished(5, "t")], &[table(5, "t")]]), ["gap", "gap"]);
        assert_eq!(gaps(&[&[], &[Listed { member: None, ..table(5, "t") }]]), [""; 0], "FOR ALL TABLES");
    }

    #[test]
    fn partitions_that_come_and_go_are_noticed() {
        let all = partitioned(true);
        assert_eq!(gaps(&[&all, &all[..2]]), ["detached"]);
        assert_eq!(gaps(&[&all[..2], &all]), [""; 0]);
        let mut changed = all.clone();
        (changed[2].is_attached, changed[2].file) = (true, 9);
        assert_eq!(gaps(&[&all[..2], &changed]), ["attached"]);
        assert_eq!(gaps(&[&all, &changed]), ["partition"]);
    }
}
