//! Keeps what a query derives from its sources in their region.

use ottla_residency::{Region, rack_text};
use ottla_service::{Regions, ResidencyError, nodes_with_sql};
use ottla_sql::plan::Plan;

use super::engine::Engine;
use super::error::ApiError;

fn refused(error: impl Into<ResidencyError>) -> ApiError {
    match error.into() {
        ResidencyError::Client(error) => ApiError::of_kafka("read the region of a topic", &error),
        error => ApiError::new(40001, error.to_string()),
    }
}

/// The region of the topics that a query creates. Those of `written` that exist must lie within it.
pub(super) async fn region_of(
    engine: &Engine,
    plan: &Plan,
    mut written: Vec<String>,
) -> Result<Region, ApiError> {
    let regions = Regions::new(engine.admin().clone());
    let region = regions.shared_by(&plan.input_topics()).await.map_err(refused)?;
    if region.is_anywhere() {
        return Ok(region);
    }
    if !plan.models.is_empty() {
        // All queries share this topic, so only its administrator can choose its region.
        written.push(engine.models.create_audit_topic().await.map_err(ApiError::failed)?.to_owned());
    }
    for topic in &written {
        if let Some(found) = regions.find(topic).await.map_err(refused)? {
            region.check_target(topic, &found).map_err(refused)?;
        }
    }
    Ok(region)
}

/// As [`check_state`], for the rows of a source table.
pub(super) async fn check_source_table(engine: &Engine, topic: &str) -> Option<String> {
    check_state(engine, &Regions::new(engine.admin().clone()).find(topic).await.ok()??).await
}

/// A warning if the query's state would be on a disk outside the region. All servers of a service run all its queries.
pub(super) async fn check_state(engine: &Engine, region: &Region) -> Option<String> {
    if region.is_anywhere() {
        return None;
    }
    let cause = format!("the query stores records that must stay in {region} on the disk of each SQL server");
    if engine.clients.context().cluster.node().is_none() {
        return Some(format!(
            "{cause}, and the region of a standalone server cannot be determined; run standalone servers only in that region"
        ));
    }
    let nodes = match nodes_with_sql(engine.admin()).await {
        Ok(nodes) => nodes,
        Err(error) => {
            return Some(format!("{cause}, and the regions of the servers cannot be determined: {error}"));
        }
    };
    let outside = nodes.iter().filter(|node| !region.allows(node.rack.as_deref()));
    let outside: Vec<String> =
        outside.map(|node| format!("node {} has {}", node.id, rack_text(node.rack.as_deref()))).collect();
    (!outside.is_empty()).then(|| {
        format!(
            "a breach of residency: {cause}, and {}; remove ottla.sql.listener from those nodes, or terminate the query",
            outside.join(", ")
        )
    })
}
