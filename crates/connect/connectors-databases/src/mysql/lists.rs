//! The include and exclude lists of the last run. A table that they gain gets no snapshot, so its topic lacks its rows.

use ottla_connect_core::{NOTES, TaskContext};
use ottla_connect_data::{SourceOffset, Value};
use ottla_debezium::Requests;
use ottla_debezium::anew::Need;

use super::inventory::Listing;
use super::settings::Settings;

const KEYS: [&str; 4] =
    ["database.include.list", "database.exclude.list", "table.include.list", "table.exclude.list"];

/// What a task stores of its lists, and what it finds of earlier ones.
#[derive(Debug, Default)]
pub struct Lists {
    /// The partition and the lists, until they are stored; none if the last run had the same.
    pub(super) notes: Option<(SourceOffset, SourceOffset)>,
    /// The settings with the lists of the last run, if those were others.
    earlier: Option<Settings>,
}

impl Lists {
    pub(super) fn new(context: &TaskContext, settings: &Settings) -> Self {
        let prefix = Value::from(settings.events.prefix.clone());
        let stored = context.offsets.iter().find(|(partition, _)| partition.get(NOTES) == Some(&prefix));
        let stored = stored
            .map(|(_, lists)| KEYS.map(|key| lists.get(key).and_then(Value::as_str).unwrap_or_default()));
        let current = KEYS.map(|key| context.settings.get(key).map_or("", String::as_str));
        if stored == Some(current) {
            return Self::default();
        }
        let earlier = stored.and_then(|lists| {
            let mut values = context.settings.clone();
            values.extend(KEYS.into_iter().zip(lists).map(|(key, list)| (key.to_owned(), list.to_owned())));
            Settings::read(&values, settings.product).ok()
        });
        let notes = SourceOffset(
            KEYS.into_iter().zip(current).map(|(key, list)| (key.into(), list.into())).collect(),
        );
        Self { notes: Some((SourceOffset::from([(NOTES, prefix)]), notes)), earlier }
    }

    /// Names the tables that the last run left out, for a task that goes on without a snapshot.
    pub(super) fn report_gained(&self, settings: &Settings, listing: &Listing, requests: &mut Requests) {
        let Some(earlier) = self.earlier.as_ref().filter(|_| settings.snapshot.reads_rows()) else { return };
        let names = listing.tables.iter().map(|table| &table.name);
        for (database, table) in names.filter(|(database, table)| !earlier.wants_table(database, table)) {
            let name = format!("{database}.{table}");
            if settings.events.anew.is_on() {
                requests.need(&name, Need::first_read(format!("{name} is captured only from now on")));
                continue;
            }
            let text = format!(
                "{name} is captured since the include or exclude lists changed, and its earlier rows are missing from its topic: take a \
                 snapshot with 'ottla connector snapshot {} {name}'",
                settings.name
            );
            settings.warnings.incident(format!("gained:{name}"), text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::SnapshotTable;
    use super::super::{Definition, Product};
    use super::*;

    /// Starts a task with this list behind what the last one stored. Returns its notes and its warnings.
    fn start(list: &str, stored: Option<(SourceOffset, SourceOffset)>) -> (Lists, Vec<String>) {
        let values = [
            ("topic.prefix", "p"),
            ("database.hostname", "h"),
            ("database.user", "u"),
            ("table.include.list", list),
        ];
        let settings = values.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let context =
            TaskContext { settings, offsets: stored.into_iter().collect(), ..TaskContext::default() };
        let settings = Settings::read(&context.settings, Product::MariaDb).unwrap();
        let table = |name: &str| SnapshotTable {
            name: ("d".into(), name.into()),
            statement: String::new(),
            definition: Definition::default(),
        };
        let lists = Lists::new(&context, &settings);
        lists.report_gained(
            &settings,
            &Listing { tables: vec![table("a"), table("b")], ..Listing::default() },
            &mut Requests::default(),
        );
        (lists, settings.warnings.texts())
    }

    #[test]
    fn table_added_to_the_list() {
        let (first, warnings) = start("d.a", None);
        assert_eq!(warnings, [""; 0]);
        assert_eq!(start("d.a", first.notes.clone()).0.notes, None);
        let (second, warnings) = start("d.a,d.b", first.notes);
        assert!(second.notes.is_some());
        assert!(matches!(&warnings[..], [text] if text.starts_with("d.b is captured since")), "{warnings:?}");
    }
}
