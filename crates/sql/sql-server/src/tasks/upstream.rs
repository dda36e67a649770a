//! The queries that fill the sources of other queries. A join as of a time waits for them, or it would miss the versions that
//! they have yet to compute.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_client::{Admin, ClientError};
use ottla_sql::plan::Plan;
use parking_lot::Mutex;

use super::journal::Stamp;
use super::query_topics::QueryTopics;
use super::quiet::{Watched, until_written};
use super::runner::Job;
use super::status::Status;

/// How often to look whether a query has recovered.
const RECOVERY_CHECK: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct Writer {
    plan: Arc<Plan>,
    group: String,
    topics: Vec<String>,
    /// The topic of its result.
    result: String,
    status: Status,
    /// Set for a view that runs on one server, so that the others must look up its home.
    hosted: Option<Weak<Job>>,
    is_paused: AtomicBool,
}

/// All persistent queries that write a topic.
#[derive(Debug)]
pub(crate) struct Upstream {
    /// Has the rights of the service, since the owner of a query may not see the groups and sources of others.
    admin: Admin,
    writers: Mutex<BTreeMap<String, Arc<Writer>>>,
}

impl Upstream {
    pub(crate) fn new(admin: Admin) -> Self {
        Self { admin, writers: Mutex::default() }
    }

    /// Adds a query, or replaces the one with its id.
    pub(crate) fn add(&self, job: &Arc<Job>, is_paused: bool) {
        if !job.sink.is_source {
            let (plan, group, topics) = (Arc::clone(&job.plan), job.group.clone(), job.topics.clone());
            let writer = Writer {
                plan,
                group,
                topics,
                result: job.sink.topic.clone(),
                status: job.status.clone(),
                hosted: job.host.as_ref().map(|_| Arc::downgrade(job)),
                is_paused: is_paused.into(),
            };
            self.writers.lock().insert(job.query_id.clone(), Arc::new(writer));
        }
    }

    /// Whether a query writes its result to this topic.
    pub(super) fn writes(&self, topic: &str) -> bool {
        self.writers.lock().values().any(|writer| writer.result == topic)
    }

    pub(crate) fn remove(&self, query: &str) {
        self.writers.lock().remove(query);
    }

    pub(crate) fn pause(&self, query: &str, is_paused: bool) {
        if let Some(writer) = self.writers.lock().get(query) {
            writer.is_paused.store(is_paused, Ordering::Relaxed);
        }
    }

    /// Waits until the queries that fill the sources of a query have recovered, and have written again what a copy has lost.
    pub(super) async fn until_recovered(&self, query: &str, plan: &Plan) -> Result<(), ClientError> {
        let writers = self.writers.lock().clone();
        let (mut seen, mut order) = (reached_from(&writers, query), Vec::new());
        for topic in plan.input_topics() {
            add_writers(&writers, topic, &mut seen, &mut order);
        }
        for id in order {
            let Writer { plan, group, topics, status, hosted, .. } = &*writers[id];
            let has_ended = &|| !self.writers.lock().contains_key(id);
            while !has_ended() {
                if let Some(job) = hosted.as_ref().and_then(Weak::upgrade)
                    && let Ok(topics) = Box::pin(QueryTopics::describe(&job, &self.admin)).await
                {
                    status.set_home(topics.home);
                }

                let offsets = self.admin.list_group_offsets(&group.as_str().into(), None, false).await?;
                let mut stamps =
                    offsets.into_values().filter_map(|offset| Stamp::read(&offset.ok()??.metadata));
                if status.home() != 0 && stamps.any(|stamp| stamp.era.home == status.home()) {
                    break;
                }
                tokio::time::sleep(RECOVERY_CHECK).await;
            }
            until_written(&Watched { plan, group, topics, has_ended }, &self.admin).await?;
        }
        Ok(())
    }

    /// Waits until the tables that a query joins as of a time have the results of all records that were written before. Meanwhile,
    /// `report` learns again and again whether that waits for a query that does not run.
    pub(super) async fn until_caught_up(
        &self,
        query: &str,
        plan: &Plan,
        report: &(dyn Fn(Option<String>) + Sync),
    ) -> Result<(), ClientError> {
        let writers = self.writers.lock().clone();
        let mut seen = reached_from(&writers, query);
        for table in plan.versioned_tables() {
            let mut order = Vec::new();
            add_writers(&writers, &table.topic, &mut seen, &mut order);
            for id in order {
                let has_ended = &|| {
                    let Some(writer) = self.writers.lock().get(id).cloned() else { return true };
                    let is_stuck =
                        writer.is_paused.load(Ordering::Relaxed) || writer.status.health().error().is_some();
                    // Without the id, which the user may not see.
                    report(is_stuck.then(|| {
                        format!("rows wait for {}: a query that writes to it is paused or has an error; see SHOW QUERIES", table.name)
                    }));
                    false
                };
                let Writer { plan, group, topics, .. } = &*writers[id];
                until_written(&Watched { plan, group, topics, has_ended }, &self.admin).await?;
            }
        }
        Ok(())
    }
}

/// A query, and those that its results reach. If they fill its table in turn, waiting for them would never end.
fn reached_from<'a>(writers: &'a BTreeMap<String, Arc<Writer>>, query: &'a str) -> Vec<&'a str> {
    let (mut reached, mut next) = (vec![query], 0);
    while let Some(id) = reached.get(next) {
        let result = writers.get(*id).map(|writer| &writer.result);
        for (id, writer) in writers {
            if result.is_some_and(|result| writer.topics.contains(result)) && !reached.contains(&id.as_str())
            {
                reached.push(id);
            }
        }
        next += 1;
    }
    reached
}

/// Adds the queries whose rows reach a topic, each after those that it reads from.
fn add_writers<'a>(
    writers: &'a BTreeMap<String, Arc<Writer>>,
    topic: &str,
    seen: &mut Vec<&'a str>,
    order: &mut Vec<&'a str>,
) {
    for (id, writer) in writers {
        if writer.result == topic && !seen.contains(&id.as_str()) {
            seen.push(id);
            writer
                .plan
                .inputs
                .iter()
                .for_each(|input| add_writers(writers, &input.source.topic, seen, order));
            order.push(id);
        }
    }
}
