//! Applies the updates and deletes of a table without a key: each removes one row that has the old values.

use ottla_connect_core::TroubleKind;
use ottla_connect_data::SinkRecord;
use ottla_debezium::envelope::member;

use super::batch::Row;
use super::change::{Action, Change, fields};
use super::writer::{Refusal, Writer, lane};

impl Writer {
    /// The old row of a change, if the target can find it by its values.
    pub(super) fn removal<'a>(
        &mut self,
        name: &str,
        record: &'a SinkRecord,
        change: &Change<'_>,
    ) -> Option<Change<'a>> {
        if change.is_keyed
            || !matches!(change.action, Action::Update | Action::Delete)
            || self.settings.adds_coordinates
        {
            return None;
        }

        let table = &self.tables[name].layout.table;
        let is_found = table.key.is_empty() && self.target.replacing()?.removes_equal_rows(table);
        let before = member(&record.record.value.value, "before")
            .filter(|_| is_found && self.is_replaceable(name, record))?;
        let row = fields(None, before).ok().filter(|row| !row.is_empty())?;
        Some(Change { action: Action::Write, is_event: true, is_keyed: false, key: Vec::new(), row })
    }

    /// The new row comes first: if the table cannot take it, nothing of the record may be in the batch.
    pub(super) async fn apply_removal(
        &mut self,
        name: &str,
        record: &SinkRecord,
        change: Change<'_>,
        removal: Change<'_>,
    ) -> Result<(), Refusal> {
        if change.action == Action::Update {
            self.apply(name, record, Change { action: Action::Write, ..change }).await?;
        }

        let row = match self.read(name, record, &removal).await {
            Ok(reading) => Row { is_deletion: true, ..reading.row },
            Err(Refusal::Task(error)) => return Err(error.into()),
            Err(_) => {
                return Err(Refusal::Table(TroubleKind::Stale(
                    "its columns cannot store the old values of a changed row".to_owned(),
                )));
            }
        };
        lane(&mut self.lanes, &record.original).batch(name, record.offset).add(row, &[]);
        Ok(())
    }
}
