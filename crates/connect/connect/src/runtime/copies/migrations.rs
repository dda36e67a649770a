//! Stops a partition at a migration of its table, so that the sink applies that between the right records.

use ottla_client::consumer::ConsumerRecord;
use ottla_connect_core::{MIGRATION_HEADER, MigrationMark, TaskError};
use ottla_record::Offset;

use super::super::sink::Writing;
use super::{Barrier, TopicCopy, sample};

pub(super) fn migration_of(raw: &ConsumerRecord<'_>) -> Option<MigrationMark> {
    let (_, value) = raw.headers().find(|(key, _)| *key == MIGRATION_HEADER.as_bytes())?;
    Some(MigrationMark::read(value.unwrap_or_default()))
}

#[derive(Debug, PartialEq, Eq)]
enum MigrationStep {
    /// The record comes again after an earlier barrier, or after the end of a snapshot.
    Wait,
    Apply,
    Skip,
}

impl TopicCopy {
    fn migration_step(&self, offset: Offset, id: i64) -> MigrationStep {
        let awaits_snapshot = self.state.is_frozen && self.state.filling.is_none();

        if self.barrier.is_some() || self.has_ended(Some(offset)) {
            MigrationStep::Wait
        } else if self.state.migration == Some(id) || awaits_snapshot {
            MigrationStep::Skip
        } else {
            MigrationStep::Apply
        }
    }

    pub(super) fn end_migration(&mut self, id: i64, is_applied: bool) {
        self.state.migration = Some(id);
        self.barrier = None;

        if !is_applied {
            self.need(
                "the sink cannot apply the source's schema change to the existing table".to_owned(),
                true,
            );
            // A table that is being filled has the wrong form, too.
            self.barrier = self.state.break_off().then_some(Barrier::Abandon);
        }
    }
}

impl Writing {
    /// As [`admit`](Self::admit). No sink gets the row that carries a migration, since the topic has had it before.
    pub(super) async fn admit_migration(
        &mut self,
        raw: &ConsumerRecord<'_>,
        mark: MigrationMark,
    ) -> Result<Option<bool>, TaskError> {
        let Some(copy) = self.copies.topics.get_mut(raw.topic()) else {
            if self.sink.keeps_rows() {
                let text = format!(
                    "{}: the source has renamed or dropped a column, or dropped a partition, which this sink cannot apply to the target. \
                     The target differs from the source: empty it, and run ottla connector snapshot",
                    raw.topic()
                );
                self.topics.warnings.incident(format!("migration:{}", raw.topic()), text);
            }
            return Ok(Some(false));
        };

        match copy.migration_step(raw.offset(), mark.id) {
            MigrationStep::Skip => return Ok(Some(false)),
            MigrationStep::Wait => {}
            MigrationStep::Apply => {
                copy.barrier =
                    Some(Barrier::Migrate { mark, sample: sample(&mut self.pipeline, raw).await? });
            }
        }

        self.copies.is_shown = true;
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::topics::Filling;

    use super::*;

    fn filling(last: Option<i64>) -> TopicCopy {
        let mut copy = TopicCopy::default();
        copy.state.filling = Some(Filling { last, ..Filling::default() });
        copy
    }

    #[test]
    fn migration_is_applied_once() {
        let mut copy = TopicCopy::default();
        assert_eq!(copy.migration_step(Offset(5), 70), MigrationStep::Apply);

        copy.end_migration(70, true);

        assert_eq!(copy.migration_step(Offset(5), 70), MigrationStep::Skip);
        assert_eq!(copy.migration_step(Offset(6), 71), MigrationStep::Apply);
        assert_eq!(copy.state.need, None);
    }

    #[test]
    fn finished_snapshot_replaces_the_table_first() {
        assert_eq!(filling(Some(4)).migration_step(Offset(5), 70), MigrationStep::Wait);
        assert_eq!(filling(None).migration_step(Offset(5), 70), MigrationStep::Apply);
    }

    #[test]
    fn refused_migration_ends_the_running_snapshot_and_requests_another() {
        let mut copy = filling(None);

        copy.end_migration(70, false);

        assert!(copy.state.need.is_some() && matches!(copy.barrier, Some(Barrier::Abandon)));
    }
}
