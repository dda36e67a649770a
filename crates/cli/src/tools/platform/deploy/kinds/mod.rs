//! One module for each kind of object, with its `export` and its `plan`.

mod acls;
mod boards;
mod connectors;
mod pipeline_addresses;
mod pipelines;
mod quotas;
mod schemas;
pub(super) mod sql;
mod sql_export;
mod teams;
mod topic_settings;
mod topics;
mod webhooks;

use ottla_cli_frame::Stop;

use super::export::Export;
use super::plan::{Plan, Step};

/// Later kinds depend on what earlier ones have planned.
pub(super) async fn plan_all(plan: &mut Plan<'_>) -> Result<(), Stop> {
    let scripts = sql::read_scripts(plan.folder, &mut plan.problems);

    Box::pin(teams::plan(plan)).await?;
    acls::plan(plan)?;
    Box::pin(quotas::plan(plan)).await?;
    Box::pin(schemas::plan(plan)).await?;
    Box::pin(topics::plan(plan, &scripts)).await?;
    Box::pin(connectors::plan_all(plan)).await?;
    Box::pin(sql::plan(plan, scripts)).await?;
    Box::pin(boards::plan(plan)).await?;

    plan.steps.sort_by_key(Step::rank);
    Ok(())
}

/// Topics and subjects come after the objects that create some of them by themselves.
pub(super) async fn export_all(export: &mut Export<'_>) -> Result<(), Stop> {
    Box::pin(connectors::export_all(export)).await?;
    let webhook_acls = Box::pin(webhooks::export_incoming(export)).await?;
    Box::pin(boards::export(export)).await?;
    Box::pin(sql_export::export(export)).await?;
    Box::pin(topics::export(export)).await?;
    Box::pin(schemas::export(export)).await?;

    let quotas = Box::pin(quotas::stored_if_allowed(export)).await?;
    let team_acls = Box::pin(teams::export(export, &quotas)).await?;
    acls::export(export, &team_acls.into_iter().chain(webhook_acls).collect())?;
    quotas::export(export, &quotas);
    Ok(())
}
