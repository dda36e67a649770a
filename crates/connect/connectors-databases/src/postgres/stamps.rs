//! Traces of DDL that leaves a table looking as it did before, although its rows have changed without usable events meanwhile.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::memory::Harm;
use super::settings::Settings;
use super::survey::{Listed, Survey};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Stamps {
    /// See [`Listed::key_constraint`].
    key: Option<(u32, u32)>,
    /// For the partitions at all levels, see [`Listed::attachment`].
    attachments: BTreeMap<u32, u32>,
    /// The numbers of the generated columns that no setting excludes.
    generated: Vec<i16>,
    /// Whether the connector's role cannot read all rows.
    is_hidden: bool,
}

impl Stamps {
    pub(super) fn of(survey: &Survey, table: &Listed, settings: &Settings) -> Self {
        let mut attachments = BTreeMap::new();
        for leaf in survey.leaves(table) {
            let path =
                std::iter::once(leaf).chain(survey.ancestors(leaf)).take_while(|above| above.id != table.id);
            attachments.extend(path.filter_map(|partition| Some((partition.id.0, partition.attachment?))));
        }

        let name = table.full_name();
        let generated = table.facts.columns.iter().filter(|column| {
            column.is_generated && settings.events.columns.wants(&format!("{name}.{}", column.name))
        });
        Self {
            key: table.key_constraint,
            attachments,
            generated: generated.map(|column| column.number).collect(),
            is_hidden: !table.may_select || table.has_policies,
        }
    }

    /// What has happened to the table since `before`, and what that means for its topic.
    pub(super) fn gaps(&self, before: &Self, table: &Listed) -> Vec<(Harm, &'static str)> {
        // REINDEX changes only the file, and a wider type only the constraint. The index of a partitioned table has no file.
        let has_new_key =
            self.key.zip(before.key).is_some_and(|((constraint, file), (old_constraint, old_file))| {
                constraint != old_constraint && (file != old_file || file == 0)
            });
        let is_attached_again = self
            .attachments
            .iter()
            .any(|(id, stamp)| before.attachments.get(id).is_some_and(|old| old != stamp));
        let has_lost_expression = table
            .facts
            .columns
            .iter()
            .any(|column| !column.is_generated && before.generated.contains(&column.number));

        let gaps = [
            (
                has_new_key,
                Harm::Surplus,
                "has a primary key again, and rows may have shared the same key while it had none",
            ),
            (is_attached_again, Harm::Surplus, "has a partition that was detached and attached again"),
            (
                has_lost_expression,
                Harm::Outdated,
                "has a column that is no longer generated, whose earlier values are not in the WAL",
            ),
            (before.is_hidden && !self.is_hidden, Harm::Missing, "has become readable"),
        ];
        gaps.into_iter().filter(|(is_found, ..)| *is_found).map(|(_, harm, what)| (harm, what)).collect()
    }

    pub(super) fn json(&self) -> Json {
        json!([self.key, self.attachments, self.generated, self.is_hidden])
    }

    pub(super) fn read(json: Json) -> Option<Self> {
        let (key, attachments, generated, is_hidden) = serde_json::from_value(json).ok()?;
        Some(Self { key, attachments, generated, is_hidden })
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::super::survey::samples::{partitioned, survey};
    use super::*;

    /// The harms of a change to a partitioned table, which is first.
    fn harms(change: impl FnOnce(&mut [Listed; 3])) -> Vec<Harm> {
        let stamps =
            |tables: &[Listed; 3]| Stamps::of(&survey(tables.clone()), &tables[0], &test_settings(&[]));
        let mut tables = partitioned(true);
        tables[0].key_constraint = Some((7, 8));
        tables[0].facts.columns[1].is_generated = true;
        tables[0].has_policies = true;
        tables[1].attachment = Some(100);
        let before = Stamps::read(stamps(&tables).json()).unwrap();

        change(&mut tables);
        stamps(&tables).gaps(&before, &tables[0]).into_iter().map(|(harm, _)| harm).collect()
    }

    #[test]
    fn maintenance_leaves_no_gap() {
        assert_eq!(harms(|tables| tables[0].key_constraint = Some((7, 9))), [], "REINDEX");
        assert_eq!(harms(|tables| tables[0].key_constraint = Some((9, 8))), [], "a wider type");
        assert_eq!(harms(|tables| tables[1].attachment = None), [], "DETACH CONCURRENTLY has begun");
        assert_eq!(harms(|tables| tables[0].facts.columns.truncate(1)), [], "DROP COLUMN");
    }

    #[test]
    fn ddl_that_was_undone_is_noticed() {
        assert_eq!(harms(|tables| tables[0].key_constraint = Some((9, 10))), [Harm::Surplus]);
        assert_eq!(harms(|tables| tables[1].attachment = Some(101)), [Harm::Surplus]);
        assert_eq!(harms(|tables| tables[0].facts.columns[1].is_generated = false), [Harm::Outdated]);
        assert_eq!(harms(|tables| tables[0].has_policies = false), [Harm::Missing]);
    }
}
