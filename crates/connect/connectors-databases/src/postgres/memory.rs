//! What the tables looked like before, and which changes of theirs left a topic wrong.
//!
//! PostgreSQL's log has no events for DDL, although `ALTER TABLE` can change every row. The connector stores this memory beside its
//! position, so that it also notices what happened while it did not run.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ottla_connect_core::Migration;
use serde_json::{Value as Json, json};

use super::partition_bound;
use super::pgoutput::Relation;
use super::settings::Settings;
use super::stamps::Stamps;
use super::survey::{Channel, Listed, Survey};
use super::table::record_key;
use super::types::Oid;

/// The memory is one record. If it is larger, it is stored without bounds and stamps, without columns, or else without tables.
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
    /// Whether the publication has ever withheld rows or columns. It has no such filter for a moment when one is replaced.
    has_withheld: bool,
    /// The tables that were removed from the publication.
    withdrawn: BTreeSet<u32>,
    /// The unpublished tables that were created or renamed after the first snapshot, and whose topics have no rows yet.
    unsent: BTreeSet<u32>,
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
    /// For each of `files`, the bound of the table's own partition that has it.
    bounds: BTreeMap<u32, String>,
    /// None unless the connector takes snapshots by itself.
    stamps: Option<Stamps>,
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
    /// What closes it without a snapshot. It is empty if nothing does.
    pub(super) migrations: Vec<Migration>,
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
        Self {
            publication: settings.publication.clone(),
            newest,
            tables: tables.collect(),
            has_withheld: survey.withholds_data,
            ..Self::default()
        }
    }

    /// Notes that a table gets a topic although it is not published. Returns whether it is new.
    pub(super) fn add(&mut self, survey: &Survey, table: &Listed, settings: &Settings) -> bool {
        let Entry::Vacant(entry) = self.tables.entry(table.id.0) else { return false };
        let shape = entry.insert(Shape::of(survey, table, settings));
        self.gone.retain(|name| *name != shape.name);
        true
    }

    /// Whether the table's next snapshot brings the first rows to its topic. That is true only once.
    pub(super) fn take_unsent(&mut self, table: Oid) -> bool {
        self.unsent.remove(&table.0)
    }

    /// Whether the publication's owner may have meant to keep the table's changes in the database.
    pub(super) fn is_withheld(&self, table: Oid) -> bool {
        self.has_withheld || self.withdrawn.contains(&table.0)
    }

    /// The memory for a new snapshot of all tables. It keeps what that snapshot does not correct.
    pub(super) fn restarted(&self, survey: &Survey, settings: &Settings) -> Self {
        let mut next = Self::of(survey, settings);
        next.keep_withheld(self, survey);

        if settings.events.anew.is_on() {
            let names: HashSet<_> = survey.tables.values().map(Listed::full_name).collect();
            let former = self.gone.iter().chain(self.tables.values().map(|shape| &shape.name));
            next.gone = former.filter(|name| !names.contains(*name)).cloned().collect();
        }
        next
    }

    fn keep_withheld(&mut self, before: &Self, survey: &Survey) {
        if before.publication == self.publication {
            self.has_withheld |= before.has_withheld;
            let published =
                before.tables.iter().filter(|(_, shape)| shape.coverage.is_some()).map(|(id, _)| id);
            let is_withdrawn = |id: &&u32| {
                survey
                    .tables
                    .get(&Oid(**id))
                    .is_some_and(|table| table.published.is_none() && !table.is_unlogged)
            };
            // The connector itself removes a table that is no longer captured.
            let is_captured =
                |id: &&u32| survey.tables.get(&Oid(**id)).is_some_and(|table| table.is_captured);
            self.withdrawn = published
                .filter(is_captured)
                .chain(&before.withdrawn)
                .filter(is_withdrawn)
                .copied()
                .collect();
        }
    }

    /// Keeps what `before` knows of tables that are not published.
    fn keep_unpublished(&mut self, before: &Self, survey: &Survey, settings: &Settings) {
        self.keep_withheld(before, survey);

        // A table that takes the name of another one also takes its topic, with the rows in it.
        let names = before.gone.iter().chain(before.tables.values().map(|shape| &shape.name));
        let used_names: HashSet<_> = names.collect();
        let is_unsent = |table: &&Listed| {
            let is_tracked = table.id.0 > before.newest || before.tables.contains_key(&table.id.0);
            before.unsent.contains(&table.id.0) || is_tracked && !used_names.contains(&table.full_name())
        };
        let unpublished =
            survey.captured().filter(|table| table.published.is_none() && !survey.is_sent_by_root(table));
        self.unsent = unpublished.filter(is_unsent).map(|table| table.id.0).collect();

        let is_added_root = |table: &&Listed| {
            table.is_partitioned
                && before.tables.get(&table.id.0).is_some_and(|shape| shape.coverage.is_none())
        };
        for table in survey.captured().filter(is_added_root) {
            self.tables.entry(table.id.0).or_insert_with(|| Shape::of(survey, table, settings));
        }
    }

    /// The memory after this survey, and what has happened since.
    pub(super) fn after(&self, survey: &Survey, settings: &Settings) -> (Self, Vec<Gap>) {
        let (mut next, mut gaps) = (Self::of(survey, settings), Vec::new());
        // A topic begins with the first change that is sent.
        next.tables.retain(|id, shape| shape.coverage.is_some() || self.tables.contains_key(id));
        next.keep_unpublished(self, survey, settings);
        let names: HashSet<_> = survey.captured().map(Listed::full_name).collect();
        next.gone = self.gone[self.gone.len().saturating_sub(GONE_MAX)..].to_vec();
        for (id, before) in &self.tables {
            let cause = match survey.tables.get(&Oid(*id)).map(Listed::full_name) {
                None => format!("{} was dropped, which produces no event", before.name),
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
            gaps.push(Gap {
                table: Oid(*id),
                kind: "gone",
                harm: Harm::Surplus,
                cause,
                migrations: Vec::new(),
            });
        }
        for (id, shape) in &mut next.tables {
            let Some(table) = survey.tables.get(&Oid(*id)) else { continue };
            let name = shape.name.clone();
            let mut gap = |kind, harm, what: &str, migrations| {
                gaps.push(Gap { table: table.id, kind, harm, cause: format!("{name} {what}"), migrations })
            };
            match self.tables.get(id).filter(|before| before.name == name) {
                Some(before) => {
                    shape.remember_names(before);
                    // A deletion names its column as that is called now, so the columns come first.
                    shape.compare_columns(before, table, settings, &mut gap);
                    shape.compare_rows(before, survey, table, settings, &mut gap);
                    if let Some((stamps, before)) = shape.stamps.as_ref().zip(before.stamps.as_ref()) {
                        for (harm, what) in stamps.gaps(before, table) {
                            gap("undone", harm, what, Vec::new());
                        }
                    }
                }
                None if next.gone.contains(&name) => {
                    next.gone.retain(|gone| *gone != name);
                    gap(
                        "replaced",
                        Harm::Surplus,
                        "was replaced, and its topic contains the rows of the previous table",
                        Vec::new(),
                    );
                }
                // A publication for all tables has a new table from its first row on.
                None if table.member.is_none() && !table.is_attached && *id > self.newest => {}
                None if shape.coverage.is_none() => {}
                None => gap(
                    "late",
                    Harm::Missing,
                    "is captured only from now on, so its earlier rows are missing from its topic",
                    Vec::new(),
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

    /// The partitions that `next` lacks, of the tables that it still has.
    pub(super) fn lost_partitions(&self, next: &Self) -> Vec<Oid> {
        let tables = self.tables.iter().filter_map(|(id, shape)| Some((shape, next.tables.get(id)?)));
        let lost =
            tables.flat_map(|(shape, next)| shape.files.keys().filter(|leaf| !next.files.contains_key(leaf)));
        lost.copied().map(Oid).collect()
    }

    /// The name of `root`, if that is a partitioned table, and `other` is neither a partition of it nor a table of this memory.
    pub(super) fn lacks_partition(&self, root: Oid, other: Oid) -> Option<&str> {
        let shape = self.tables.get(&root.0).filter(|shape| !shape.files.contains_key(&root.0))?;
        let is_known = shape.files.contains_key(&other.0) || self.tables.contains_key(&other.0);
        (!is_known).then_some(&shape.name)
    }

    /// Whether a rename has brought this table to its name, or taken the earlier one away. Migrations swap in a copy that way.
    pub(super) fn is_swapped(&self, table: Oid, name: &str, survey: &Survey) -> bool {
        self.tables
            .iter()
            .any(|(id, shape)| *id == table.0 || shape.name == name && survey.tables.contains_key(&Oid(*id)))
    }

    /// The first of these columns that the table has never had by this memory. None also if the table is unknown.
    pub(super) fn unknown_column<'a>(
        &self,
        table: Oid,
        mut names: impl Iterator<Item = &'a str>,
    ) -> Option<&'a str> {
        let shape = self.tables.get(&table.0).filter(|shape| !shape.columns.is_empty())?;
        let known = || shape.columns.iter().map(|(_, name, ..)| name).chain(&shape.former);
        names.find(|name| !known().any(|known| known == name))
    }

    /// Whether the log describes a column with another type than this memory.
    pub(super) fn has_other_type(&self, relation: &Relation) -> bool {
        let known = self.tables.get(&relation.id.0).into_iter().flat_map(|shape| &shape.columns);
        let types = HashMap::<_, _>::from_iter(known.map(|(_, name, type_id, ..)| (name.as_str(), *type_id)));
        relation
            .columns
            .iter()
            .any(|column| types.get(&*column.name).is_some_and(|known| *known != column.type_id.0))
    }

    /// The text to store.
    pub(super) fn write(&self) -> String {
        let written = |has_tables: bool, has_columns: bool, has_bounds: bool| {
            let table = |(id, shape): (&u32, &Shape)| {
                let columns = if has_columns { &shape.columns[..] } else { &[] };
                json!([id, shape.name, shape.coverage, shape.key, shape.files, columns, shape.former])
            };
            let tables = has_tables.then(|| self.tables.iter().map(table).collect::<Vec<_>>());
            let bounds = self.tables.iter().filter(|(_, shape)| has_bounds && !shape.bounds.is_empty());
            let bounds = BTreeMap::from_iter(bounds.map(|(id, shape)| (id, &shape.bounds)));
            let stamps = self.tables.iter().filter(|_| has_bounds);
            let stamps = BTreeMap::from_iter(
                stamps.filter_map(|(id, shape)| Some((id, shape.stamps.as_ref()?.json()))),
            );
            json!({
                "publication": self.publication, "newest": self.newest, "tables": tables, "gone": self.gone, "bounds": bounds, "stamps": stamps,
                "withheld": self.has_withheld, "withdrawn": self.withdrawn, "unsent": self.unsent
            }).to_string()
        };
        // Within the record, each quote has a backslash.
        let fits = |text: &String| text.len() + text.matches('"').count() <= BYTES_MAX;
        [(true, true), (true, false), (false, false)]
            .into_iter()
            .map(|(has_columns, has_bounds)| written(true, has_columns, has_bounds))
            .find(fits)
            .unwrap_or_else(|| written(false, false, false))
    }

    /// None if the text has no tables.
    pub(super) fn read(text: &str) -> Option<Self> {
        let mut json: Json = serde_json::from_str(text).ok()?;
        let mut bounds: BTreeMap<u32, _> = serde_json::from_value(json["bounds"].clone()).unwrap_or_default();
        let mut stamps: BTreeMap<u32, Json> =
            serde_json::from_value(json["stamps"].clone()).unwrap_or_default();
        let table = |table: Json| {
            let (id, name, coverage, key, files, columns, former) = serde_json::from_value(table).ok()?;
            let bounds = bounds.remove(&id).unwrap_or_default();
            let stamps = stamps.remove(&id).and_then(Stamps::read);
            Some((id, Shape { name, coverage, key, files, columns, former, bounds, stamps }))
        };
        let tables = std::mem::take(json.get_mut("tables")?.as_array_mut()?);
        Some(Self {
            publication: json["publication"].as_str()?.to_owned(),
            newest: json["newest"].as_u64()?.try_into().ok()?,
            gone: serde_json::from_value(json["gone"].clone()).unwrap_or_default(),
            has_withheld: json["withheld"] == true,
            withdrawn: serde_json::from_value(json["withdrawn"].clone()).unwrap_or_default(),
            unsent: serde_json::from_value(json["unsent"].clone()).unwrap_or_default(),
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
        let mut bounds = BTreeMap::new();
        for partition in table.children.iter().filter_map(|id| survey.tables.get(id)) {
            if let Some((_, bound)) = &partition.bound {
                bounds.extend(survey.leaves(partition).iter().map(|leaf| (leaf.id.0, bound.clone())));
            }
        }

        Self {
            bounds,
            stamps: settings.events.anew.is_on().then(|| Stamps::of(survey, table, settings)),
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
        settings: &Settings,
        gap: &mut impl FnMut(&'static str, Harm, &str, Vec<Migration>),
    ) {
        let mut add = |kind, harm, what: &str| gap(kind, harm, what, Vec::new());

        // A table that is not sent, or only its inserts, has a warning for as long as that lasts.
        let is_sent = table
            .published
            .as_ref()
            .is_some_and(|sent| sent.channel == Channel::Main || before.coverage.is_none());
        if is_sent && self.coverage != before.coverage {
            let what = "was temporarily not in the publication as currently defined, or had no replica identity, so changes from that \
             period are missing from its topic";
            add("gap", Harm::Missing, what);
            add("gap", Harm::Surplus, what);
        }
        if self.key != before.key {
            add(
                "key",
                Harm::Outdated,
                "has a different key now, so new records do not replace earlier records of the same rows",
            );
        }
        if !table.is_partitioned {
            return;
        }

        let lost = Vec::from_iter(before.files.keys().filter(|leaf| !self.files.contains_key(leaf)));
        if !lost.is_empty() {
            let what = "has lost a partition that was detached or dropped, which produces no events for the partition's rows";
            gap("detached", Harm::Surplus, what, before.deletions(&lost, survey, table).unwrap_or_default());
        }

        if survey.leaves(table).iter().any(|leaf| {
            let is_attached = leaf.is_attached || survey.ancestors(leaf).any(|above| above.is_attached);
            is_attached && !before.files.contains_key(&leaf.id.0)
        }) {
            let what = "has a partition that was attached, which produces no events for the partition's rows";
            gap("attached", Harm::Outdated, what, Vec::new());
        }

        // A TRUNCATE of the whole table has an event, and gives each partition a new file. So does one that names all partitions,
        // which has no event. A snapshot is right after both, while a warning would be wrong after the first.
        let (replaced, kept) = self.replaced_files(before);
        if !replaced.is_empty() && (kept > 0 || settings.events.anew.recovers()) {
            let what = "has a partition that was emptied by TRUNCATE or rewritten, which produces no event";
            gap(
                "partition",
                Harm::Surplus,
                what,
                before.deletions(&replaced, survey, table).unwrap_or_default(),
            );
        }
    }

    /// What deletes the rows that these leaves had. Their ranges may have other rows, too.
    fn deletions(&self, leaves: &[&u32], survey: &Survey, table: &Listed) -> Option<Vec<Migration>> {
        let (number, _) = table.children.iter().find_map(|id| survey.tables.get(id)?.bound.as_ref())?;
        let column = table.facts.columns.iter().find(|column| column.number == *number)?;
        let bounds = leaves.iter().map(|leaf| self.bounds.get(leaf)).collect::<Option<BTreeSet<_>>>()?;

        let deletion = |bound: &String| {
            Some(Migration::DeleteRows {
                column: column.name.to_string(),
                rows: partition_bound::read(bound, column.type_id)?,
            })
        };
        bounds.into_iter().map(deletion).collect()
    }

    fn compare_columns(
        &self,
        before: &Self,
        table: &Listed,
        settings: &Settings,
        gap: &mut impl FnMut(&'static str, Harm, &str, Vec<Migration>),
    ) {
        let Some((last, ..)) = before.columns.last() else { return };
        let is_rewritten = !self.replaced_files(before).0.is_empty();
        let was_used =
            |name: &String| before.former.contains(name) || before.columns.iter().any(|old| old.1 == *name);

        let mut changes = Vec::new();
        let mut renames = Vec::new();
        for (number, name, type_id, version, labels) in &self.columns {
            let Some((_, old_name, old_type, old_version, old_labels)) =
                before.columns.iter().find(|old| old.0 == *number)
            else {
                if was_used(name) {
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
                // The log would not tell which of two columns with one name a row has.
                renames.extend(
                    (!was_used(name))
                        .then(|| Migration::RenameColumn { from: old_name.clone(), to: name.clone() }),
                );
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
            let what = format!("was altered without events for its rows ({})", changes.join("; "));
            gap(
                "altered",
                Harm::Outdated,
                &what,
                if renames.len() == changes.len() { renames } else { Vec::new() },
            );
        }

        let is_dropped = |old: &&Column| self.columns.iter().all(|column| column.0 != old.0);
        let dropped = Vec::from_iter(before.columns.iter().filter(is_dropped).map(|(_, name, ..)| name));
        if let Some(first) = dropped.first().filter(|_| settings.events.anew.is_on()) {
            let what = format!("has lost the column {first}, whose values remain in the target tables");
            gap(
                "altered",
                Harm::Outdated,
                &what,
                dropped.iter().map(|name| Migration::DropColumn((*name).clone())).collect(),
            );
        }
    }

    /// Which of the tables that hold its rows have a new file, and how many have the old one.
    fn replaced_files(&self, before: &Self) -> (Vec<&u32>, usize) {
        let both = self.files.iter().filter(|(leaf, _)| before.files.contains_key(leaf));
        let (kept, replaced): (Vec<_>, Vec<_>) = both.partition(|(leaf, file)| before.files[leaf] == **file);
        (replaced.into_iter().map(|(leaf, _)| leaf).collect(), kept.len())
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

    /// The migrations of each gap between two surveys.
    fn migrations(before: &[Listed], after: &[Listed]) -> Vec<Vec<Migration>> {
        let settings = test_settings(&[("ottla.snapshot.anew", "auto")]);
        let memory = Memory::read(&Memory::of(&survey(before.to_vec()), &settings).write()).unwrap();

        memory.after(&survey(after.to_vec()), &settings).1.into_iter().map(|gap| gap.migrations).collect()
    }

    #[test]
    fn only_plain_renames_and_drops_are_migrations() {
        let of = |change: fn(&mut Listed)| migrations(&[table(5, "t")], &[altered(change)]);

        let rename = Migration::RenameColumn { from: "n".to_owned(), to: "m".to_owned() };
        assert_eq!(of(|table| table.facts.columns[1].name = "m".into()), [[rename]]);
        assert_eq!(of(|table| table.facts.columns.truncate(1)), [[Migration::DropColumn("n".to_owned())]]);
        assert_eq!(
            of(|table| table.facts.columns[1] = ColumnFacts { type_id: Oid(20), ..column(2, "m") }),
            [[]]
        );
    }

    #[test]
    fn dropped_partition_is_deleted_by_its_bound() {
        let mut all = partitioned(true);
        all[1].bound = Some((1, "DEFAULT".to_owned()));
        all[2].bound = Some((1, "FOR VALUES IN (7)".to_owned()));

        let rows = ottla_connect_core::RowSet::List(vec![Some("7".into())]);
        assert_eq!(migrations(&all, &all[..2]), [[Migration::DeleteRows { column: "id".to_owned(), rows }]]);
        assert_eq!(migrations(&all, &[all[0].clone(), all[2].clone()]), [[]]);
    }

    #[test]
    fn column_that_no_look_has_seen_is_unknown() {
        let memory = Memory::of(&survey([table(5, "t")]), &test_settings(&[]));

        assert_eq!(memory.unknown_column(Oid(5), ["id", "passing", "n"].into_iter()), Some("passing"));
        assert_eq!(memory.unknown_column(Oid(6), ["passing"].into_iter()), None);
    }

    #[test]
    fn partition_that_no_look_has_seen_is_unknown() {
        let all = partitioned(true);
        let memory = |tables: &[Listed]| Memory::of(&survey(tables.to_vec()), &test_settings(&[]));
        let [root, first, second] = [0, 1, 2].map(|place| all[place].id);

        assert_eq!(memory(&all[..2]).lacks_partition(root, second), Some(&*all[0].full_name()));
        assert_eq!(memory(&all[..2]).lacks_partition(root, first), None);
        assert_eq!(memory(&[table(5, "t")]).lacks_partition(Oid(5), Oid(99)), None);
        assert_eq!(memory(&all).lost_partitions(&memory(&all[..2])), [second]);
    }

    #[test]
    fn truncate_of_each_partition_is_noticed() {
        let all = partitioned(true);
        let emptied = all.clone().map(|table| Listed { file: table.file + 100, ..table });

        assert_eq!(migrations(&all, &emptied).len(), 1);
        assert_eq!(gaps(&[&all, &emptied]), [""; 0], "a warning may be wrong");
    }

    #[test]
    fn withdrawn_table_and_former_filter_are_remembered() {
        let settings = test_settings(&[]);
        let next = |memory: &Memory, survey: &Survey| {
            Memory::read(&memory.after(survey, &settings).0.write()).unwrap()
        };
        let published = survey([table(1, "a"), unpublished(2, "b")]);
        let withdrawn = survey([unpublished(1, "a"), unpublished(2, "b")]);

        let memory = next(&next(&Memory::of(&published, &settings), &withdrawn), &withdrawn);
        assert!(memory.is_withheld(Oid(1)) && !memory.is_withheld(Oid(2)));
        assert!(!next(&memory, &published).is_withheld(Oid(1)));

        let filtered = Survey { withholds_data: true, ..published.clone() };
        assert!(next(&next(&memory, &filtered), &published).is_withheld(Oid(2)));
    }

    #[test]
    fn polled_table_may_have_surplus_rows_once_it_is_published() {
        let settings = test_settings(&[]);
        let mut memory = Memory::of(&survey([]), &settings);
        let polled = survey([unpublished(1, "a")]);

        assert!(memory.add(&polled, &polled.tables[&Oid(1)], &settings));
        assert!(!memory.add(&polled, &polled.tables[&Oid(1)], &settings));

        let (_, gaps) = memory.after(&polled, &settings).0.after(&survey([table(1, "a")]), &settings);
        assert!(gaps.iter().any(|gap| gap.harm == Harm::Surplus), "{gaps:?}");
    }

    #[test]
    fn new_type_shows_in_the_description_of_the_log() {
        let settings = test_settings(&[]);
        let survey = survey([table(1, "a")]);
        let memory = Memory::of(&survey, &settings);
        let mut relation = survey.relation(&survey.tables[&Oid(1)], &settings);
        assert!(!memory.has_other_type(&relation));

        relation.columns[1].type_id = Oid(20);
        assert!(memory.has_other_type(&relation));
    }

    #[test]
    fn new_snapshot_of_all_tables_keeps_withdrawn_and_dropped_ones() {
        let settings = test_settings(&[("ottla.snapshot.anew", "auto")]);
        let memory = Memory::of(&survey([table(1, "a"), table(2, "b")]), &settings);

        let memory = memory.restarted(&survey([unpublished(1, "a")]), &settings);
        let (_, gaps) = memory.after(&survey([unpublished(1, "a"), table(3, "b")]), &settings);

        assert!(memory.is_withheld(Oid(1)));
        assert_eq!(Vec::from_iter(gaps.iter().map(|gap| gap.kind)), ["replaced"]);
    }

    #[test]
    fn renamed_or_new_polled_table_has_an_empty_topic() {
        let settings = test_settings(&[("ottla.snapshot.anew", "auto")]);
        let before = survey([unpublished(1, "a"), unpublished(2, "b"), unpublished(3, "c")]);
        let after = survey([
            unpublished(1, "renamed"),
            unpublished(2, "a"),
            unpublished(3, "c"),
            unpublished(4, "new"),
        ]);

        let (memory, _) = Memory::of(&before, &settings).after(&after, &settings);
        let (mut memory, _) = Memory::read(&memory.write()).unwrap().after(&after, &settings);

        assert_eq!([1, 2, 3, 4].map(|id| memory.take_unsent(Oid(id))), [true, false, false, true]);
        assert!(!memory.after(&after, &settings).0.take_unsent(Oid(1)));
    }
}
