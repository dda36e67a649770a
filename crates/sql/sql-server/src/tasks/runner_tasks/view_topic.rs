//! Makes the topic of a materialized view equal to the state of its tasks: after it has replaced another view, and after a recovery.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::TopicPartition;
use ottla_client::consumer::ConsumerGroupMetadata;
use ottla_record::Offset;
use ottla_sql_state::views::{Circuit, StoredRow, published_row};

use super::views::{RESULT, stuck};
use super::{OUTPUTS_AT_ONCE, RunnerTasks};
use crate::tasks::recovery::offsets_of;
use crate::tasks::runner::{RunError, has_members};
use crate::tasks::view_job::{Turn, ViewJob};

const POLL: Duration = Duration::from_millis(20);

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
        for &number in numbers.iter().filter(|number| **number < view.tasks) {
            self.delete_other_rows(&**circuit, number, group).await?;
            self.write_rows(Arc::clone(circuit), number, group).await?;
        }
        for number in numbers {
            if let Some((task, view)) = self.tasks.get_mut(&number).zip(self.views.get_mut(&number)) {
                view.circuit.publish(&mut task.state, &mut view.progress).map_err(stuck)?;
            }
        }
        self.has_changes = true;
        self.commit(group.clone()).await
    }

    /// Writes a tombstone for each row in a partition that its task does not have.
    async fn delete_other_rows(
        &mut self,
        circuit: &dyn Circuit,
        number: i32,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let partition = TopicPartition::new(self.job.outputs[RESULT].as_str(), number);
        let offsets = offsets_of(&self.topics.admin, vec![partition.clone()])
            .await?
            .into_values()
            .next()
            .unwrap_or(0..0);
        if offsets.is_empty() {
            return Ok(());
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
        let (entries, mut keys, mut bytes) = (self.tasks[&number].committed(), HashSet::new(), 0);
        loop {
            for record in consumer.poll(POLL).await?.iter().filter(|record| record.offset().0 < offsets.end) {
                let Some(key) = record.key() else { continue };
                match record.value() {
                    Some(_) => bytes += usize::from(keys.insert(key.to_vec())) * (key.len() + 64),
                    None => drop(keys.remove(key)),
                }
            }
            let is_done = consumer.position(&partition).await?.0 >= offsets.end;
            if is_done || bytes > self.share.bytes() {
                for key in std::mem::take(&mut keys) {
                    if circuit.row(&entries, &self.views[&number].progress, &key).map_err(stuck)?
                        == StoredRow::Missing
                    {
                        self.send_to(RESULT, number, Some(&key), None).await?;
                    }
                    self.commit_if_due(group).await?;
                }
                bytes = 0;
            }
            if is_done {
                return Ok(consumer.close(POLL).await?);
            }
            self.commit_if_due(group).await?;
        }
    }

    async fn write_rows(
        &mut self,
        circuit: Arc<dyn Circuit>,
        number: i32,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), RunError> {
        let (entries, (sender, mut rows)) =
            (self.tasks[&number].committed(), tokio::sync::mpsc::channel(OUTPUTS_AT_ONCE));
        let scan = tokio::task::spawn_blocking(move || {
            circuit.each_row(&entries, number, &mut |row| sender.blocking_send(row).is_ok())
        });
        while let Some((key, value)) = rows.recv().await {
            self.send_to(RESULT, number, Some(&key), value.as_deref()).await?;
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
