//! What the leader of the workers does: it makes tasks for connectors, and tells the states of connectors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::producer::Producer;
use ottla_connect_core::{Connectors, Teller, due_statuses, due_tasks};
use ottla_wire::KafkaString;
use tokio::time::Instant;

use super::config::pairs;
use super::java::{additions, removals};
use super::state::{configs, statuses};
use super::worker::Worker;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a connector that moves here waits for the end of its tasks in Java. They can write nothing after it.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The leader's work. Its producer fences that of an earlier leader, which may not know yet that it no longer leads.
pub(super) struct Leader {
    worker: Arc<Worker>,
    generation: i32,
    producer: Option<Producer>,
    /// Connectors that Apache's worker has just given up, with the time until which they wait for the end of their tasks there.
    leaving: BTreeMap<String, Instant>,
}

impl Leader {
    pub(super) const fn new(worker: Arc<Worker>, generation: i32) -> Self {
        Self { worker, generation, producer: None, leaving: BTreeMap::new() }
    }

    /// Gives all connectors the tasks and states that suit them. Returns false if a connector still waits for the end of its old
    /// tasks.
    pub(super) async fn settle(&mut self) -> Result<bool, String> {
        self.worker.java_list.find(&self.worker).await?;
        self.take_from_java().await?;
        let mut due = due_tasks(&self.worker.state.read().connectors, &self.worker.config.plugins);
        due.retain(|due| !self.leaving.contains_key(&due.connector));
        if !due.is_empty() {
            // Tasks that only end may commit first. They are fenced before their successors start.
            let replaced = due.iter().filter(|due| !due.is_end());
            self.fence(replaced.map(|due| (due.connector.as_str(), due.fence))).await?;
            let records: Vec<_> = due.iter().flat_map(|due| configs(&due.records)).collect();
            let producer = self.producer().await?;
            if let Err(error) = self.worker.configs.write_transaction(&producer, &records).await {
                // The next attempt begins with a new producer: this one may be fenced or in a failed transaction.
                self.close().await;
                return Err(error);
            }
        }
        let ending: Vec<&str> =
            due.iter().filter(|due| due.is_end()).map(|due| due.connector.as_str()).collect();
        let has_given_all = self.give_to_java(&ending).await?;
        self.tell_statuses().await?;
        Ok(has_given_all && self.leaving.is_empty())
    }

    /// Has Apache's worker end the connectors that were deleted, or that run here from now on.
    async fn take_from_java(&mut self) -> Result<(), String> {
        let Some(topic) = self.worker.java_list.catch_up(&self.worker).await? else { return Ok(()) };
        let removed: Vec<String> = {
            let (ours, theirs) = (self.worker.state.read(), self.worker.java_list.state.read());
            let removed = removals(&ours.connectors, &theirs.connectors, &self.worker.config.plugins);
            removed.into_iter().map(str::to_owned).collect()
        };
        if !removed.is_empty() {
            let records: Vec<_> =
                removed.iter().flat_map(|name| configs(&Connectors::delete(name))).collect();
            topic.write(&records).await?;
            let until = Instant::now() + LEAVE_TIMEOUT;
            self.leaving.extend(removed.into_iter().map(|name| (name, until)));
        }
        let theirs = self.worker.java_list.state.read();
        let has_tasks =
            |name: &str| theirs.statuses.all().any(|(known, found)| known == name && !found.tasks.is_empty());
        self.leaving.retain(|name, until| has_tasks(name) && Instant::now() < *until);
        Ok(())
    }

    /// Hands over the connectors that need Java, and what has changed about them. Those whose tasks here are told to end at this
    /// moment have to wait for the next call; the result is then false.
    async fn give_to_java(&self, ending: &[&str]) -> Result<bool, String> {
        let Some(topic) = self.worker.java_list.catch_up(&self.worker).await? else { return Ok(true) };
        let mut added = {
            let (ours, theirs) = (self.worker.state.read(), self.worker.java_list.state.read());
            additions(&ours.connectors, &theirs.connectors, &self.worker.config.plugins)
        };
        let all = added.len();
        added.retain(|added| !ending.contains(&added.connector.as_str()));
        if added.is_empty() {
            return Ok(all == 0);
        }
        self.fence(added.iter().map(|added| (added.connector.as_str(), added.fence))).await?;
        topic.write(&added.iter().flat_map(|added| configs(&added.records)).collect::<Vec<_>>()).await?;
        Ok(added.len() == all)
    }

    async fn tell_statuses(&self) -> Result<(), String> {
        let due = {
            let known = self.worker.state.read();
            let teller = Teller {
                plugins: &self.worker.config.plugins,
                worker_id: self.worker.config.worker_id(),
                generation: self.generation,
                java_refusal: self.worker.java.refusal(),
            };
            due_statuses(&known.connectors, &known.statuses, teller)
        };
        if due.is_empty() { Ok(()) } else { self.worker.statuses.write(&statuses(&due)).await }
    }

    /// Ends the transactions of tasks that there will no longer be, here and in Java. Each connector comes with the number of its
    /// tasks here.
    async fn fence(&self, connectors: impl Iterator<Item = (&str, u32)>) -> Result<(), String> {
        let (group, java_group) = (self.worker.config.group_id(), self.worker.config.java_group_id());
        let mut ids: Vec<KafkaString> = Vec::new();
        for (connector, tasks) in connectors {
            let java_tasks = self.worker.java_list.state.read().connectors.fenced_tasks(connector);
            ids.extend((0..tasks).map(|task| format!("{group}-{connector}-{task}").into()));
            ids.extend((0..java_tasks).map(|task| format!("{java_group}-{connector}-{task}").into()));
        }
        for (id, result) in self.worker.admin.fence_producers(&ids).await {
            result.map_err(|error| format!("the old producer {id} cannot be fenced: {error}"))?;
        }
        Ok(())
    }

    async fn producer(&mut self) -> Result<Producer, String> {
        if let Some(producer) = &self.producer {
            return Ok(producer.clone());
        }
        let id = format!("connect-cluster-{}", self.worker.config.group_id());
        let client = self.worker.config.client();
        let mut settings = pairs(&client);
        settings.extend([("transactional.id", &*id), ("linger.ms", "0")]);
        let producer = self.worker.config.own().producer(&settings).map_err(|error| error.to_string())?;
        producer
            .init_transactions()
            .await
            .map_err(|error| format!("the leader cannot write the task configurations: {error}"))?;
        self.producer = Some(producer.clone());
        Ok(producer)
    }

    pub(super) async fn close(&mut self) {
        if let Some(producer) = self.producer.take() {
            producer.close(CLOSE_TIMEOUT).await;
        }
    }
}
