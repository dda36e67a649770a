//! Gives the topics of a running query the region that its sources have got since its creation.
//!
//! As for the sources themselves, only the key changes: `ottla balance` moves the replicas, and `ottla residency` names what is left.

use std::time::Duration;

use ottla_client::Admin;
use ottla_service::{Regions, ResidencyError};

use super::runner::Job;

const INTERVAL: Duration = Duration::from_secs(2);
const INTERVAL_AFTER_FAILURE: Duration = Duration::from_secs(30);

/// Never ends.
pub(super) async fn follow_regions<T>(job: &Job, admin: &Admin) -> T {
    let regions = Regions::new(admin.clone());
    let mut logged = None;
    loop {
        tokio::time::sleep(if logged.is_some() { INTERVAL_AFTER_FAILURE } else { INTERVAL }).await;
        narrow_and_log(job, &regions, &mut logged).await;
    }
}

/// Logs a failure unless it equals the last one.
pub(super) async fn narrow_and_log(job: &Job, regions: &Regions, logged: &mut Option<String>) {
    let failure = narrow_topics(job, regions).await.err().map(|error| error.to_string());
    if let Some(error) = failure.as_ref().filter(|_| failure != *logged) {
        tracing::warn!(
            query = job.query_id,
            error,
            "cannot apply the region of the query's sources to one of its topics"
        );
    }
    *logged = failure;
}

/// Tries all topics, and returns the last error.
async fn narrow_topics(job: &Job, regions: &Regions) -> Result<(), ResidencyError> {
    let needed = regions.shared_by(&job.plan.input_topics()).await?;
    if needed.is_anywhere() {
        return Ok(());
    }
    let is_result = |topic: &str| job.result_topics.iter().any(|result| result.name == topic);
    let internal = job.outputs.iter().map(String::as_str).filter(|topic| !is_result(topic));
    // The right to write to another team's topic must not be enough to change where that topic lies.
    let results = job.result_topics.iter().map(|topic| topic.name.as_str());
    let results = results.filter(|topic| job.owner.may_configure(topic));
    let mut outcome = Ok(());
    for topic in internal.chain(results).chain([job.positions.name.as_str()]) {
        outcome = regions.narrow(topic, &needed).await.and(outcome);
    }
    outcome
}
