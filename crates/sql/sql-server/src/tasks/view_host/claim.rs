//! Makes a server the only member of a view's consumer group.
//!
//! The generation of the group fences the former server, and the membership keeps the offsets from expiring. Runners without epochs, such
//! as those of release 8fb4b272, use another protocol, so the coordinator never admits both kinds.

use std::time::Duration;

use ottla_client::consumer::ConsumerGroupMetadata;
use ottla_client::{Client, ClientError, CoordinatorKind, GroupMember, GroupMemberConfig, TopicPartition};
use ottla_wire::ErrorCode;
use tokio::time::{Instant, sleep, timeout};

use super::{REQUEST_TIMEOUT, ViewHost};
use crate::tasks::runner::{Job, RunError, leave_group, member_name};

const PROTOCOL: &str = "ottla-epochs";

/// Heartbeats can be rare, since the group of the servers detects failures.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// After this time, a heartbeat looks for another coordinator.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(250);

/// Retries until a coordinator accepts or refuses the member. Returns when the accepted heartbeat was sent.
pub(super) async fn heartbeat(
    member: &mut GroupMember,
    client: &Client,
    group: &str,
) -> Result<Instant, ClientError> {
    loop {
        let sent = Instant::now();
        match timeout(HEARTBEAT_TIMEOUT, member.heartbeat()).await {
            Ok(Err(error)) if error.is_retriable() && error.code() != ErrorCode::RebalanceInProgress => {
                sleep(RETRY).await
            }
            Ok(result) => return result.map(|()| sent),
            Err(_) => client.forget_coordinator(CoordinatorKind::Group, &group.into()),
        }
    }
}

/// Returns `None` while runners without epochs have the group.
pub(super) async fn claim(
    host: &ViewHost,
    job: &Job,
    partitions: &[TopicPartition],
) -> Result<Option<(GroupMember, ConsumerGroupMetadata)>, RunError> {
    let _turn = host.joins.acquire().await;
    let name = member_name(&job.process, 0);
    let config = GroupMemberConfig {
        group_id: job.group.as_str().into(),
        group_instance_id: Some(name.as_str().into()),
        protocol_type: "consumer".into(),
        protocol: PROTOCOL.into(),
        session_timeout: SESSION_TIMEOUT,
    };
    let mut member = GroupMember::new(
        Client::new(job.login.admin_config(&[("client.id", &job.member_client_id()), REQUEST_TIMEOUT])?),
        config,
    );

    loop {
        // A server that is cut off must not take a view back.
        while !host.placement.is_confirmed() {
            sleep(RETRY / 10).await;
        }

        let claimed = tokio::select! {
            claimed = member.claim(partitions) => claimed,
            never = evict_others(host, job, &name) => never,
        };
        match claimed {
            Ok(group) => return Ok(Some((member.with_client(host.admin.client().clone()), group))),
            Err(error) if error.code() == ErrorCode::InconsistentGroupProtocol => return Ok(None),
            Err(error)
                if error.is_retriable()
                    || matches!(
                        error.code(),
                        ErrorCode::RebalanceInProgress | ErrorCode::UnknownMemberId
                    ) =>
            {
                sleep(RETRY).await
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// A join waits for the former server, which may be dead. Removing that first would empty the group, which delays the next join. Never ends.
async fn evict_others<T>(host: &ViewHost, job: &Job, own: &str) -> T {
    loop {
        sleep(RETRY).await;
        let described = host.admin.describe_groups(&[job.group.as_str().into()], false).await;
        let members = described.into_values().flatten().flat_map(|group| group.members);
        let (own, others): (Vec<_>, Vec<_>) =
            members.filter_map(|member| Some(member.instance_id?.to_string())).partition(|name| name == own);
        if !own.is_empty() && !others.is_empty() && host.placement.is_confirmed() {
            leave_group(&host.admin, &job.group, &others).await;
        }
    }
}

/// Sends heartbeats until the group refuses one.
pub(super) async fn until_lost(host: &ViewHost, job: &Job, mut member: GroupMember) {
    let mut ticks = host.ticks(HEARTBEAT_INTERVAL);
    loop {
        ticks.tick().await;
        if heartbeat(&mut member, host.admin.client(), &job.group).await.is_err() {
            return;
        }
    }
}
