//! Where the records of a restore go: to the tiers if the cluster has a store, and never to disks that cannot hold them.

use anyhow::{Context as _, anyhow};
use jiff::Timestamp;
use ottla_backup::Backup;
use ottla_backup::restore::{Disks, Plan, Shortage, TIERING_KEY};
use ottla_cli_frame::{Arguments, Stop};
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_mirror::listed;
use ottla_wire::ErrorCode;

use super::target::Target;
use super::{IGNORE_SPACE, LOCAL_BYTES, unreadable};
use crate::tools::node::disk::size;

/// Decides which topics of the plan are tiered. Fails if the disks are too small.
pub(super) async fn fit(
    arguments: &Arguments,
    backup: &Backup,
    target: &Target<'_>,
    plan: &mut Plan,
) -> Result<(), Stop> {
    let local_bytes = arguments.long(&LOCAL_BYTES)?;
    if local_bytes.is_some_and(i64::is_negative) {
        return Err(Stop::Usage("--local-bytes must be at least 0.".to_owned()));
    }
    let tiered = listed(plan.topics.iter().filter(|topic| topic.was_tiered()).map(|topic| &topic.new_name));
    let stays_tiered = !tiered.is_empty() && has_store(target).await?;
    let remedy = if tiered.is_empty() {
        ""
    } else if stays_tiered {
        plan.topics.iter_mut().for_each(|topic| topic.keep_tiering(&target.defaults, local_bytes));
        if local_bytes > Some(0) {
            "keep less of the tiered topics on the disks with --local-bytes, "
        } else {
            ""
        }
    } else {
        plan.warnings.push(format!("this cluster has no ottla.remote.storage, so all records of these tiered topics stay on the disks: {tiered}"));
        "give all nodes a store for the tiered topics with ottla.remote.storage, "
    };
    plan.measure(backup, Timestamp::now().as_millisecond()).await.map_err(unreadable)?;
    if arguments.has(&IGNORE_SPACE) {
        return Ok(());
    }
    let disks = Disks::measure(&target.mirror.admin).await;
    if stays_tiered && local_bytes.is_none() && disks.shortage(&plan.topics).is_some() {
        plan.topics.iter_mut().for_each(|topic| topic.keep_tiering(&target.defaults, Some(0)));
        plan.warnings.push(format!("the disks are too small for the local retention of these topics, so they get local.retention.bytes=0: {tiered}"));
        plan.measure(backup, Timestamp::now().as_millisecond()).await.map_err(unreadable)?;
    }
    match disks.shortage(&plan.topics) {
        None => Ok(()),
        Some(Shortage { place, needed, free }) => Err(anyhow!(
            "nothing is restored, since the disks are too small: {place} needs at least {}, and has room for {}; {remedy}add space, or leave topics out with --exclude",
            size(needed),
            size(free)
        )
        .into()),
    }
}

/// The controller decides that, and it may have other settings than the brokers show.
async fn has_store(target: &Target<'_>) -> anyhow::Result<bool> {
    let mut probe = NewTopic::new(target.mirror.name, Some(1), Some(1));
    probe.configs.extend([(TIERING_KEY.into(), "true".into()), ("cleanup.policy".into(), "delete".into())]);
    let tried =
        target.mirror.admin.create_topics(&[probe], CreateTopicsOptions { validate_only: true }).await?;
    match tried.into_values().find_map(Result::err) {
        None => Ok(true),
        Some(error) if error.code() == ErrorCode::InvalidConfig => Ok(false),
        Some(error) => {
            Err(error).context("nothing is restored: cannot tell whether the cluster has tiered storage")
        }
    }
}
