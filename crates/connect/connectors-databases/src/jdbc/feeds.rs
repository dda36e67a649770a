//! Which partitions a task writes to which table.

use std::collections::HashMap;

use bytestring::ByteString;

use super::change::{Action, Change};
use super::fault::{Fault, NEW_SNAPSHOT, Note};
use super::table::{Table, TableName};

/// What a task knows of the records of each table.
#[derive(Debug, Default)]
pub(super) struct Feeds {
    tables: HashMap<TableName, Feed>,
    /// The numbers of partitions, as far as the runtime has told them.
    partitions: HashMap<ByteString, usize>,
}

#[derive(Debug)]
struct Feed {
    /// See [`Change::full_name`].
    full_name: Option<String>,
    /// The first partition with a record for the table.
    partition: (ByteString, i32),
    /// Whether there are others.
    is_mixed: bool,
    is_truncated: bool,
    /// Whether users know that a truncate may have been out of order.
    is_reported: bool,
}

impl Feeds {
    pub(super) fn set_partitions(&mut self, topic: &ByteString, count: usize) {
        self.partitions.insert(topic.clone(), count);
    }

    /// Notes a change from this partition.
    ///
    /// # Errors
    ///
    /// Its table is that of another name.
    pub(super) fn handle(
        &mut self,
        change: &Change<'_>,
        partition: &(ByteString, i32),
    ) -> Result<Option<Note>, Fault> {
        let feed = self.tables.entry(change.table.clone()).or_insert_with(|| Feed {
            full_name: change.full_name.clone(),
            partition: partition.clone(),
            is_mixed: partition.1 > 0,
            is_truncated: false,
            is_reported: false,
        });
        check_names(&change.table, feed.full_name.as_deref(), change.full_name.as_deref(), "")?;
        feed.is_mixed |= feed.partition != *partition;
        if change.action == Action::Truncate && !change.is_ignored {
            feed.is_mixed |= self.partitions.get(&partition.0).is_some_and(|count| *count > 1);
            (feed.is_truncated, feed.is_reported) = (true, false);
        }
        if !feed.is_mixed || !feed.is_truncated || feed.is_reported {
            return Ok(None);
        }
        feed.is_reported = true;
        let text = format!(
            "a TRUNCATE has emptied {}, whose records come from several partitions. Kafka does not order records across partitions, so \
             older rows may have reappeared and newer rows may be missing: {NEW_SNAPSHOT}. With a single partition, the order is preserved",
            change.table
        );
        Ok(Some(Note::incident("truncate", "", text)))
    }
}

/// Refuses a table that the sink has created for another name, in any task and at any time.
pub(super) fn check_owner(table: &Table, full_name: Option<&str>) -> Result<(), Fault> {
    let remedy = ". If the first of the two is no longer written, remove the comment on the target table";
    check_names(&table.name, table.full_name(), full_name, remedy)
}

/// Refuses two names that have become that of one table.
pub(super) fn check_names(
    table: &TableName,
    first: Option<&str>,
    second: Option<&str>,
    more: &str,
) -> Result<(), Fault> {
    match first.zip(second) {
        Some((first, second)) if first != second => Err(Fault::Settings(format!(
            "{first} and {second} would share the table {table}, where rows with the same key overwrite each other, since table names are \
             lowercased, lose their dots, and are shortened if too long. Give one of them a different name with collection.name.format in a \
             separate connector, or with the RegexRouter transform{more}"
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Schema;

    use super::*;
    use crate::jdbc::change::test_change;
    use crate::jdbc::table::{own_comment, test_table};

    /// For changes such as `+0` and `!1`, a write to partition 0 and a truncate in partition 1: which of them get a note.
    fn notes(partitions: Option<usize>, changes: &[&str]) -> Vec<bool> {
        let (schema, mut feeds) = (Schema::of_fields([]).shared(), Feeds::default());
        partitions.into_iter().for_each(|count| feeds.set_partitions(&"a".into(), count));
        let note = |text: &&str| {
            let action = if text.starts_with('!') { Action::Truncate } else { Action::Write };
            let change = Change { action, ..test_change(&schema, Vec::new()) };
            feeds.handle(&change, &("a".into(), text[1..].parse().unwrap())).unwrap().is_some()
        };
        changes.iter().map(note).collect()
    }

    #[test]
    fn truncate_beside_other_partitions_is_an_incident() {
        assert_eq!(notes(Some(1), &["+0", "!0", "+0"]), [false, false, false]);
        assert_eq!(notes(Some(3), &["+0", "!0", "+0"]), [false, true, false]);
        assert_eq!(notes(None, &["+1", "!0"]), [false, true]);
        assert_eq!(notes(None, &["!0", "+1", "+2"]), [false, true, false]);
    }

    #[test]
    fn two_names_do_not_share_a_table() {
        let (schema, mut feeds) = (Schema::of_fields([]).shared(), Feeds::default());
        let mut handle = |name: &str| {
            let change = Change { full_name: Some(name.to_owned()), ..test_change(&schema, Vec::new()) };
            feeds.handle(&change, &("a".into(), 0))
        };
        assert_eq!((handle("a.b"), handle("a.b")), (Ok(None), Ok(None)));
        assert!(
            matches!(handle("a_b"), Err(Fault::Settings(cause)) if cause.starts_with("a.b and a_b would share"))
        );
        let mut table = test_table(&[]);
        assert_eq!(check_owner(&table, Some("a_b")), Ok(()));
        table.comment = own_comment(Some("a.b"));
        assert_eq!((check_owner(&table, Some("a.b")), check_owner(&table, None)), (Ok(()), Ok(())));
        check_owner(&table, Some("a_b")).unwrap_err();
    }
}
