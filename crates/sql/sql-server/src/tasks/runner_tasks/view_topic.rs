//! Makes the topic of a materialized view equal to the state of its tasks: after it has replaced another view, and after a recovery.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::TopicPartition;
use ottla_client::consumer::ConsumerGroupMetadata;
use ottla_record::Offset;
use ottla_sql_state::views::{Circuit, StoredRow, published_row};

use super::differences::{TopicRows, Unmatched, content};
use super::views::{RESULT, stuck};
use super::{OUTPUTS_AT_ONCE, RunnerTasks};
use crate::tasks::recovery::offsets_of;
use crate::tasks::runner::{RunError, has_members};
use crate::tasks::view_job::{Turn, ViewJob};

const POLL: Duration = Duration::from_millis(20);

/// If the keys of a partition need more memory, a replacement writes all its rows.
const COMPARED_BYTES_MAX: usize = 256 << 20;

impl RunnerTasks {
    /// Writes the rows of the tasks that have only stored them so far, if it is the query's turn.
    pub(super) async fn publish(
        &mut self,
        view: &ViewJob,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let waiting = self.views.iter().filter(|(_, task)| !task.progress.is_published);
        let (numbers, turn): (Vec<i32>, _) =
            (waiting.map(|(number, _)| *number).collect(), view.turn.lock().clone());
        match turn {
            _ if numbers.is_empty() => return Ok(()),
            Turn::Later => return Ok(()),
            Turn::After(replaced) if has_members(&self.topics.admin, &replaced).await? => return Ok(()),
            Turn::After(_) | Turn::Now => {}
        }
        let circuit = view.circuit().await.map_err(RunError::Query)?;
        self.commit(group.clone()).await?;
        let mut next_rows = Vec::new();
        for &number in numbers.iter().filter(|number| **number < view.tasks) {
            next_rows.push((number, Box::pin(self.replace_rows(circuit, number, group)).await?));
        }
        for (number, next_row) in next_rows {
            self.views.entry(number).and_modify(|task| task.progress.next_row = next_row);
        }
        for number in numbers {
            if let Some((task, view)) = self.tasks.get_mut(&number).zip(self.views.get_mut(&number)) {
                view.circuit.publish(&mut task.state, &mut view.progress).map_err(stuck)?;
            }
        }
        self.has_changes = true;
        self.commit(group.clone()).await
    }

    /// Makes a partition have the rows of its task. Returns the number of the next appended row.
    async fn replace_rows(
        &mut self,
        circuit: &Arc<dyn Circuit>,
        number: i32,
        group: &ConsumerGroupMetadata,
    ) -> Result<i64, RunError> {
        let appends = !circuit.keeps_rows();
        let mut next_row = self.views[&number].progress.inherited_rows;
        let mut rows = TopicRows::default();
        if !(appends && circuit.definition().inherits()) {
            rows = self.topic_rows(&**circuit, number, group).await?;
        }

        if appends {
            next_row = rows
                .keys()
                .filter_map(|key| circuit.number_of(key))
                .fold(next_row, |next, known| next.max(known + 1));
        } else {
            // These come first, since a sink may take an old key and a new one for the same.
            self.delete_other_rows(&**circuit, number, &rows, group).await?;
        }
        let mut unmatched = rows.by_content();
        self.write_rows(circuit, number, (&mut unmatched, &mut next_row), group).await?;

        for key in if appends { unmatched.keys() } else { Vec::new() } {
            self.send_to(RESULT, number, Some(key), None).await?;
            self.commit_if_due(group).await?;
        }
        Ok(next_row)
    }

    /// Writes a tombstone for each of these rows that the task does not have.
    async fn delete_other_rows(
        &mut self,
        circuit: &dyn Circuit,
        number: i32,
        rows: &TopicRows,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let entries = self.tasks[&number].committed();
        for key in Vec::from_iter(rows.keys()) {
            if circuit.row(&entries, &self.views[&number].progress, key).map_err(stuck)? == StoredRow::Missing
            {
                self.send_to(RESULT, number, Some(key), None).await?;
            }
            self.commit_if_due(group).await?;
        }
        Ok(())
    }

    /// The rows of a partition. If the build must write all its own, this only deletes the others, and returns none.
    async fn topic_rows(
        &mut self,
        circuit: &dyn Circuit,
        number: i32,
        group: &ConsumerGroupMetadata,
    ) -> Result<TopicRows, RunError> {
        let mut rows = TopicRows::default();
        let partition = TopicPartition::new(self.job.outputs[RESULT].as_str(), number);
        let offsets = offsets_of(&self.topics.admin, vec![partition.clone()])
            .await?
            .into_values()
            .next()
            .unwrap_or(0..0);
        if let Some(view) = &self.job.view {
            view.published_from.lock().insert(number, offsets.end);
        }
        if offsets.is_empty() {
            return Ok(rows);
        }
        let settings = [
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
            ("fetch.max.wait.ms", "20"),
            ("client.id", "ottla-sql"),
        ];
        let mut consumer = Box::new(self.job.service_login.consumer(&settings)?);
        consumer.assign([partition.clone()]).await?;
        consumer.seek(&partition, Offset(offsets.start))?;

        let mut compares = circuit.definition().rules.writes_differences;
        loop {
            for record in consumer.poll(POLL).await?.iter().filter(|record| record.offset().0 < offsets.end) {
                let Some(key) = record.key() else { continue };
                let counts_key = circuit.keeps_rows() || circuit.number_of(key).is_none();
                rows.add(key, record.value().map(|row| content(counts_key.then_some(key), row)));
            }
            let is_done = consumer.position(&partition).await?.0 >= offsets.end;
            compares &= rows.bytes <= COMPARED_BYTES_MAX;
            if !compares && (is_done || rows.bytes > self.share.bytes()) {
                self.delete_other_rows(circuit, number, &std::mem::take(&mut rows), group).await?;
            }
            if is_done {
                consumer.close(POLL).await?;
                return Ok(rows);
            }
            self.commit_if_due(group).await?;
        }
    }

    async fn write_rows(
        &mut self,
        circuit: &Arc<dyn Circuit>,
        number: i32,
        (unmatched, next_row): (&mut Unmatched, &mut i64),
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let (entries, (sender, mut rows)) =
            (self.tasks[&number].committed(), tokio::sync::mpsc::channel(OUTPUTS_AT_ONCE));
        let scanned = Arc::clone(circuit);
        let scan = tokio::task::spawn_blocking(move || {
            scanned.each_row(&entries, number, &mut |row| sender.blocking_send(row).is_ok())
        });
        while let Some((mut key, value)) = rows.recv().await {
            let row = value.as_deref().unwrap_or_default();
            if unmatched.is_empty()
                || !unmatched.take(content(circuit.keeps_rows().then_some(&key), &self.result_value(row)?.0))
            {
                if !circuit.keeps_rows() {
                    key = circuit.numbered_key(number, *next_row);
                    *next_row += 1;
                }
                self.send_to(RESULT, number, Some(&key), Some(row)).await?;
            }
            self.commit_if_due(group).await?;
        }
        scan.await.map_err(|error| RunError::Query(error.to_string()))?.map_err(stuck)
    }

    /// A recovery has taken the state back, so the rows that the topic has got since then are written as the state has them.
    pub(super) async fn take_rows_back(
        &mut self,
        view: &ViewJob,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let circuit = view.circuit().await.map_err(RunError::Query)?;
        for (number, key) in self
            .recovery
            .as_mut()
            .map(|recovery| std::mem::take(&mut recovery.later_keys))
            .unwrap_or_default()
        {
            let Some(task) = self.views.get(&number).filter(|task| task.progress.is_published) else {
                continue;
            };
            match published_row(&**circuit, &self.tasks[&number].committed(), &task.progress, &key)
                .map_err(stuck)?
            {
                StoredRow::Value(value) => self.send_to(RESULT, number, Some(&key), Some(&value)).await?,
                StoredRow::Missing => self.send_to(RESULT, number, Some(&key), None).await?,
                StoredRow::Exists => self.set_diverged(number),
            }
            self.has_changes = true;
            self.commit_if_due(group).await?;
        }
        Ok(())
    }

    async fn commit_if_due(&mut self, group: &ConsumerGroupMetadata) -> Result<(), RunError> {
        tokio::task::consume_budget().await;
        if self.is_commit_due(Instant::now()) {
            self.has_changes = true;
            self.commit(group.clone()).await?;
        }
        Ok(())
    }
}
