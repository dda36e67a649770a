//! Applies the updates and deletes of a table without a key: each removes one row that has the old values.
//!
//! That must not happen twice, since the table may have an equal row. So the same transaction stores the position of its last record.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytestring::ByteString;

use ottla_connect_data::{SinkRecord, Value, name_uuid};

use super::capacity::Capacity;
use super::cells::Cells;
use super::change::Action;
use super::copies::EVENT_COLUMN;
use super::database::{Failure, limited};
use super::fault::Fault;
use super::row::Row;
use super::scratch::{self, SCRATCH};
use super::sink::JdbcSink;
use super::sums::{exact_value, expressions};
use super::table::{Table, TableName};

/// The positions that are stored in the database.
#[derive(Debug)]
pub(super) struct Positions {
    /// The name of their table.
    name: String,
    /// By topic, when this task first needed it: a timestamp and an offset.
    known: HashMap<ByteString, Option<(i64, i64)>>,
}

impl Positions {
    pub(super) fn new(connector: &str) -> Self {
        Self { name: format!("_ottla_applied_{:.8}", name_uuid(connector.as_bytes())), known: HashMap::new() }
    }

    pub(super) fn forget(&mut self, topic: &str) {
        self.known.remove(topic);
    }

    fn table_for(&self, table: &Table) -> TableName {
        TableName { schema: table.name.schema.clone(), name: self.name.clone() }
    }
}

/// An update or a delete as the insert of its old row; none for other records.
pub(super) fn old_row(record: &SinkRecord) -> Option<SinkRecord> {
    let event = record.record.value.value.as_struct().filter(|_| record.record.key.value.is_null())?;
    let before = event.get("before").filter(|before| before.as_struct().is_some())?.clone();

    let mut old = record.clone();
    let Value::Struct(event) = &mut old.record.value.value else { return None };
    *event.get_mut("after")? = before;
    *event.get_mut("op")? = "c".into();
    Some(old)
}

/// Whether a row stands for the deletion of one with its values, whose key is not known yet.
pub(super) fn is_removal(row: &Row) -> bool {
    row.action == Action::Delete && row.cells.len() > row.key.len()
}

fn values(row: &Row) -> Cells {
    row.cells.iter().filter(|(place, _)| !row.key.contains(place)).collect()
}

fn event(row: &Row) -> Option<ByteString> {
    row.cells.iter().find(|(place, _)| row.key.contains(place))?.1.map(Into::into)
}

fn set_event(row: &mut Row, event: Option<ByteString>) {
    row.cells = Cells::from_iter([(row.key[0], event)]);
}

/// Pairs removals with rows that the batch writes before them. Returns the other removals that count.
fn pair_within<'a>(rows: impl Iterator<Item = &'a mut Row>) -> Vec<&'a mut Row> {
    let mut written = HashMap::<Cells, Vec<_>>::new();
    let mut open = Vec::new();
    for row in rows {
        match row.action {
            Action::Write => written.entry(values(row)).or_default().push(event(row)),
            Action::Truncate => (written, open) = Default::default(),
            Action::Delete if !is_removal(row) => {}
            Action::Delete => match written.get_mut(&values(row)).and_then(Vec::pop) {
                Some(event) => set_event(row, event),
                None => open.push(row),
            },
        }
    }
    open
}

fn fault(failure: Failure) -> Fault {
    Fault::Table(failure.cause)
}

impl JdbcSink {
    /// Whether the table had got this record before the task started. A topic that was created again has later timestamps.
    pub(super) async fn is_applied(&mut self, record: &SinkRecord, table: &Table) -> Result<bool, Fault> {
        let topic = &record.original.0;
        if !self.positions.known.contains_key(topic) {
            let position = Box::pin(self.read_position(topic, table)).await?;
            self.positions.known.insert(topic.clone(), position);
        }
        Ok(self.positions.known[topic]
            .is_some_and(|(time, offset)| record.offset <= offset && record.record.timestamp <= Some(time)))
    }

    async fn read_position(&mut self, topic: &str, table: &Table) -> Result<Option<(i64, i64)>, Fault> {
        let Some(positions) = self.table(&self.positions.table_for(table)).await? else { return Ok(None) };
        let [positions, table] = [&positions.name, &table.name].map(|name| self.settings.dialect.table(name));
        let own = format!("FROM {positions} WHERE topic = '{}'", name_uuid(topic.as_bytes()));

        let read = async {
            // A table that is new, or that a user has emptied, needs all records.
            self.connection.define(&format!("DELETE {own} AND NOT EXISTS (SELECT 1 FROM {table})")).await?;
            self.connection.select(&format!("SELECT record_time, record_offset {own}")).await
        };
        let rows = limited(self.settings.target.timeout, read).await.map_err(fault)?;
        Ok(rows.first().and_then(|row| row[0].parse().ok().zip(row[1].parse().ok())))
    }

    /// Turns removals into deletions by key, and adds the rows of their positions. A table that lacks such a row gets a new snapshot.
    pub(super) async fn resolve_removals(
        &mut self,
        records: &[SinkRecord],
        indices: &mut Vec<usize>,
        rows: &mut Vec<Row>,
    ) -> Result<(), Fault> {
        let removals = indices.iter().zip(&*rows).filter(|(_, row)| is_removal(row));
        let tables = BTreeMap::from_iter(
            removals.map(|(index, row)| (&records[*index].original, Arc::clone(&row.table))),
        );

        for (partition, table) in tables {
            let own = Vec::from_iter(
                indices.iter().copied().filter(|index| records[*index].original == *partition),
            );
            let last = own[own.len() - 1];
            let time =
                own.iter().filter_map(|index| records[*index].record.timestamp).max().unwrap_or_default();

            let resolved = async {
                let position = self.position_row(&table, &records[last], time).await?;
                indices.push(last);
                rows.push(position);

                let written = rows
                    .iter()
                    .filter(|row| row.table.name == table.name && row.action == Action::Write)
                    .filter_map(event)
                    .collect();
                let open = pair_within(rows.iter_mut().filter(|row| row.table.name == table.name));
                limited(self.settings.target.timeout, self.find_rows(&table, open, written))
                    .await
                    .map_err(fault)
            };
            let cause = match resolved.await {
                Ok(true) => continue,
                Ok(false) => "it is missing a row that the source has updated or deleted",
                Err(fault) if !self.is_trouble_of_table().await => return Err(fault),
                Err(fault) => {
                    tracing::warn!(table = %table.name, cause = fault.into_cause(), "cannot look up rows in a table without a key");
                    "it has no key, and the sink cannot search its rows; see the node's log for the cause"
                }
            };
            self.add_stale(&records[last], cause.to_owned());
        }

        let mut kept = rows.iter().map(|row| !is_removal(row));
        indices.retain(|_| kept.next() == Some(true));
        rows.retain(|row| !is_removal(row));
        Ok(())
    }

    async fn position_row(&mut self, table: &Table, record: &SinkRecord, time: i64) -> Result<Row, Fault> {
        let dialect = self.settings.dialect;
        let name = self.positions.table_for(table);
        if self.table(&name).await?.is_none() {
            let columns =
                "topic varchar(36) PRIMARY KEY, record_time bigint NOT NULL, record_offset bigint NOT NULL";
            self.define(&name, &format!("CREATE TABLE {} ({columns})", dialect.table(&name))).await?;
        }

        let table = self.table(&name).await?.ok_or_else(|| Fault::Table(format!("{name} is missing")))?;
        let texts = [name_uuid(record.original.0.as_bytes()), time.to_string(), record.offset.to_string()];
        let cells = table
            .columns
            .iter()
            .zip(texts)
            .enumerate()
            .map(|(place, (column, text))| Ok((place, Some(dialect.cell(&column.form, text.into())?))));
        let cells = cells.collect::<Result<_, String>>().map_err(Fault::Table)?;
        Ok(Row { table, action: Action::Write, key: vec![0], cells })
    }

    /// Gives each removal the key of a row with its values, in one pass over the table. Returns whether each has got one.
    /// After a restart, the table may already have rows that the batch has `written`, and paired.
    async fn find_rows(
        &mut self,
        table: &Table,
        mut removals: Vec<&mut Row>,
        written: BTreeSet<ByteString>,
    ) -> Result<bool, Failure> {
        let dialect = self.settings.dialect;
        let name = |place: usize| dialect.quoted(&table.columns[place].name);
        let Some(key) = removals.first().map(|row| row.key[0]) else { return Ok(true) };
        let places = BTreeSet::from_iter(
            removals
                .iter()
                .flat_map(|row| row.cells.iter())
                .map(|(place, _)| place)
                .filter(|place| *place != key),
        );
        let (_, hash) = expressions(
            dialect,
            &[],
            &Vec::from_iter(places.iter().map(|place| exact_value(dialect, table, *place))),
        );
        let cell = |text: &str| dialect.cell(&table.columns[key].form, text.into()).ok();

        let rows = removals.iter().map(|row| Row::clone(row)).collect();
        let query = format!("SELECT {EVENT_COLUMN}, {hash} FROM {SCRATCH}");
        let hashes = scratch::select(self.connection.as_mut(), dialect, table, rows, &query).await?;
        let hashes = HashMap::<_, _>::from_iter(hashes.iter().map(|row| (cell(&row[0]), &*row[1])));
        let mut counts = BTreeMap::<&str, usize>::new();
        hashes.values().for_each(|hash| *counts.entry(hash).or_default() += 1);

        // These conditions spare most rows their hashes, and can use an index that a user has added.
        let of_integers = places
            .iter()
            .filter(|place| matches!(table.columns[**place].capacity, Capacity::Integer { .. }))
            .filter_map(|place| {
                let number = |row: &&mut Row| {
                    row.cells
                        .iter()
                        .find(|(own, _)| own == place)?
                        .1?
                        .parse::<i128>()
                        .ok()
                        .map(|number| number.to_string())
                };
                Some(format!(
                    "{} IN ({}) AND ",
                    name(*place),
                    removals.iter().map(number).collect::<Option<Vec<_>>>()?.join(",")
                ))
            });
        let query = format!(
            "SELECT e, h FROM (SELECT {EVENT_COLUMN} AS e, {hash} AS h, row_number() OVER (PARTITION BY {hash} ORDER BY {EVENT_COLUMN}) AS n \
             FROM {} WHERE {}{hash} IN ({})) AS s WHERE n <= {} ORDER BY n DESC",
            dialect.table(&table.name),
            String::from_iter(of_integers),
            Vec::from_iter(counts.keys().copied()).join(","),
            counts.values().max().unwrap_or(&0),
        );

        let mut events = HashMap::<String, Vec<_>>::new();
        for row in self.connection.select(&query).await? {
            events
                .entry(row[1].clone())
                .or_default()
                .extend(cell(&row[0]).filter(|event| !written.contains(event)));
        }
        for row in &mut removals {
            if let Some(found) = hashes.get(&event(row)).and_then(|hash| events.get_mut(*hash)?.pop()) {
                set_event(row, Some(found));
            }
        }
        Ok(removals.iter().all(|row| !is_removal(row)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::table::test_table;
    use super::*;

    #[test]
    fn removal_takes_one_earlier_row_of_its_batch() {
        let table = Arc::new(test_table(&[]));
        let steps =
            [(Action::Delete, "1"), (Action::Write, "2"), (Action::Delete, "3"), (Action::Delete, "4")];
        let mut rows = steps.map(|(action, event)| Row {
            table: Arc::clone(&table),
            action,
            key: vec![0],
            cells: Cells::from_iter([(0, Some(event)), (1, None)]),
        });

        let open = Vec::from_iter(pair_within(rows.iter_mut()).iter().filter_map(|row| event(row)));

        assert_eq!(open, ["1", "4"]);
        assert_eq!(rows[2].cells, Cells::from_iter([(0, Some("2"))]));
    }
}
