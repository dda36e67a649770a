//! Redis as a target of the table writer: a row is the hash `TABLE:KEY`, and `ottla-table:TABLE` has the columns.

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Work};
use ottla_connect_data::SinkRecord;

use super::connection::{Connection, call, retriable_error};
use super::keys::TABLE_CLASS;
use super::resp::{Command, Reply};
use super::settings::RedisSettings;
use super::swap::Losses;
use crate::tables::documents::{self, Definition, identifier};
use crate::tables::names::plain;
use crate::tables::service::Purpose;
use crate::tables::warehouse::Warehouse;
use crate::tables::{
    Abilities, Alteration, Batch, Cell, Column, DISOWNED, Outcome, Owners, Partition, Replacing, Table,
    TableSettings, Target, Type,
};

/// Redis serves no other client during a transaction.
const TRANSACTION_ROWS: usize = 200;

pub(super) struct Redis {
    settings: RedisSettings,
    connection: Option<Connection>,
    pub(super) owners: Owners,
    pub(super) losses: Losses,
}

/// No table has a hyphen in its name.
pub(super) fn definition_key(table: &str) -> String {
    format!("ottla-table:{table}")
}

/// Readers see each row whole. A column that is null has no field.
fn commands(table: &Table, batch: &Batch) -> Vec<Command> {
    let key_places = table.key_places();
    let mut commands = Vec::new();
    for rows in batch.rows.chunks(TRANSACTION_ROWS) {
        commands.push(Command::of(&["MULTI"]));
        for row in rows {
            let key = format!("{}:{}", table.name, identifier(table, &key_places, batch, row));
            commands.push(Command::of(&["DEL", &key]));

            let mut set = Command::of(&["HSET", &key]);
            for (column, cell) in
                table.columns.iter().zip(&row.cells).filter(|(_, cell)| !row.is_deletion && !cell.is_null())
            {
                let value = match cell {
                    Cell::Bytes(bytes) => bytes.clone().into(),
                    _ => documents::text(&column.kind, cell).into_owned().into(),
                };
                set.0.extend([column.name.clone().into(), value]);
            }
            // Redis has no empty hashes.
            if set.0.len() == 2 {
                set.0.extend(["".into(), "".into()]);
            }
            commands.extend((!row.is_deletion).then_some(set));
        }
        commands.push(Command::of(&["EXEC"]));
    }
    commands
}

impl Warehouse for Redis {
    const WITHOUT_EFFECT: &[&str] = &[];

    async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let table_settings =
            TableSettings::default().with_keys(&KeyValues::new(TABLE_CLASS.keys, &context.settings)?);
        let settings = RedisSettings::read(&context.settings)?;
        let mut target =
            Self { settings, connection: None, owners: Owners::default(), losses: Losses::new(context) };

        if target
            .ask(&["INFO", "cluster"])
            .await?
            .text()
            .is_some_and(|text| text.contains("cluster_enabled:1"))
        {
            return Err(purpose.refusal(
                "this sink cannot write to a Redis Cluster: use a server with one shard".to_owned(),
            ));
        }
        Ok((target, table_settings))
    }
}

impl Redis {
    /// Fails if any command does.
    pub(super) async fn run(&mut self, commands: &[Command]) -> Result<Vec<Reply>, TaskError> {
        let replies = call(&mut self.connection, &self.settings, commands).await?;
        match replies.iter().find_map(Reply::error) {
            Some(error) => Err(retriable_error(&self.settings, error)),
            None => Ok(replies),
        }
    }

    pub(super) async fn ask(&mut self, words: &[&str]) -> Result<Reply, TaskError> {
        Ok(self.run(&[Command::of(words)]).await?.remove(0))
    }

    pub(super) async fn load(&mut self, table: &str) -> Result<Option<Definition>, TaskError> {
        let key = definition_key(table);
        let read = |text| {
            let definition = Definition::read(table, &serde_json::from_str(text).unwrap_or_default());
            definition.ok_or_else(|| {
                TaskError::retriable(format!(
                    "the sink cannot read the key {key}: delete it, and the keys {table}:*"
                ))
            })
        };
        let stored = self.ask(&["HGET", &key, "definition"]).await?;
        let definition = stored.text().map(read).transpose()?;
        self.owners.note(table, definition.as_ref().map(|definition| &*definition.comment));
        Ok(definition)
    }

    pub(super) async fn create_table(&mut self, table: &Table, comment: String) -> Result<(), TaskError> {
        let definition = Definition { table: table.clone(), comment }.json().to_string();
        self.ask(&["HSETNX", &definition_key(&table.name), "definition", &definition]).await.map(drop)
    }

    async fn existing(&mut self, table: &str) -> Result<Definition, TaskError> {
        self.load(table)
            .await?
            .ok_or_else(|| TaskError::retriable(format!("Redis has lost the table {table}")))
    }

    pub(super) async fn redefine(
        &mut self,
        table: &str,
        change: impl FnOnce(&mut Definition) + Send,
    ) -> Result<(), TaskError> {
        let mut definition = self.existing(table).await?;
        change(&mut definition);
        self.owners.note(table, Some(&definition.comment));
        self.ask(&["HSET", &definition_key(table), "definition", &definition.json().to_string()])
            .await
            .map(drop)
    }
}

impl Target for Redis {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "Redis",
            announces: true,
            keeps_unavailable: false,
            streams: false,
            ignores_case: false,
            has_raw_text: false,
            batch_bytes: 4 << 20,
            joins_batches: false,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        Ok(vec![plain(&record.record.topic)])
    }

    fn stored_type(&self, wanted: Type) -> Type {
        documents::stored_type(wanted)
    }

    fn can_widen(&self, _: &Column, _: &Type) -> bool {
        false
    }

    fn check(&self, _: &Column, _: &Cell) -> Result<(), String> {
        Ok(())
    }

    fn adopt<'a>(&'a mut self, _: &'a Table) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        Some(self)
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move { Ok(self.load(name).await?.map(|definition| definition.table)) })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(self.create_table(table, DISOWNED.to_owned()))
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        Box::pin(self.redefine(&table.name, |definition| definition.alter(alterations)))
    }

    fn position<'a>(&'a mut self, _: &'a Table, partition: &'a Partition) -> Work<'a, Option<i64>> {
        Box::pin(async move { self.watch(partition).await.map(|()| None) })
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            self.existing(&table.name).await?;
            for batch in batches {
                if batch.truncates {
                    self.truncate(&table.name).await?;
                }
                self.run(&commands(table, batch)).await?;
            }
            Ok(vec![Outcome::Stored; batches.len()])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::Row;

    #[test]
    fn a_row_replaces_its_hash_in_a_transaction() {
        let columns = vec![Column::new("id", Type::INT64), Column::new("day", Type::Date)];
        let table = Table { name: "t".to_owned(), columns, key: vec!["id".to_owned()] };
        let row = |id, day| Row { offset: id, is_deletion: id == 3, cells: vec![Cell::Integer(id), day] };
        let batch = Batch {
            rows: vec![row(1, Cell::Date(1)), row(2, Cell::Null), row(3, Cell::Absent)],
            ..Batch::default()
        };

        let expected = [
            "MULTI",
            "DEL t:1",
            "HSET t:1 id 1 day 1970-01-02",
            "DEL t:2",
            "HSET t:2 id 2",
            "DEL t:3",
            "EXEC",
        ];
        assert_eq!(
            commands(&table, &batch),
            expected.map(|line| Command::of(&Vec::from_iter(line.split(' '))))
        );
    }
}
