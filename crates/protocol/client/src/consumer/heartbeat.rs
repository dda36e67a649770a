//! The task that sends heartbeats to the coordinator.

use std::sync::Arc;

use ottla_wire::api::Request;
use ottla_wire::api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use ottla_wire::api::heartbeat::HeartbeatRequest;
use ottla_wire::{ErrorCode, KafkaString, Versions};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep_until};

use super::membership::{
    ClassicMember, ConsumerMember, Generation, Heartbeat, HeartbeatAction, LeaveRequest, Membership,
    leave_request,
};
use crate::client::{Client, Target};
use crate::coordinator::CoordinatorKind;
use crate::error::ClientError;

/// The membership, shared by the consumer and its heartbeat task.
#[derive(Debug)]
pub(super) struct SharedMembership {
    membership: Mutex<Membership>,
    /// Notifies the heartbeat task of a change.
    changed: Notify,
    /// Notifies the consumer of news from the heartbeats.
    pub(super) news: Notify,
}

impl SharedMembership {
    pub(super) fn new(membership: Membership) -> Self {
        Self { membership: Mutex::new(membership), changed: Notify::new(), news: Notify::new() }
    }

    /// Accesses the membership and notifies the heartbeat task.
    pub(super) fn with<T>(&self, work: impl FnOnce(&mut Membership) -> T) -> T {
        let result = work(&mut self.membership.lock());
        self.changed.notify_one();
        result
    }

    /// Reads the membership.
    pub(super) fn look<T>(&self, work: impl FnOnce(&Membership) -> T) -> T {
        work(&self.membership.lock())
    }

    /// Accesses a classic member.
    ///
    /// # Panics
    ///
    /// If the member uses the other protocol.
    pub(super) fn classic<T>(&self, work: impl FnOnce(&mut ClassicMember) -> T) -> T {
        self.with(|membership| match membership {
            Membership::Classic(member) => work(member),
            Membership::Consumer(_) => panic!("a member of the consumer protocol has no classic rebalances"),
        })
    }

    /// Accesses a member of the consumer protocol.
    ///
    /// # Panics
    ///
    /// If the member uses the other protocol.
    pub(super) fn consumer<T>(&self, work: impl FnOnce(&mut ConsumerMember) -> T) -> T {
        self.with(|membership| match membership {
            Membership::Consumer(member) => work(member),
            Membership::Classic(_) => panic!("a member of the classic protocol does not reconcile"),
        })
    }
}

/// Sends one request to a group's coordinator, without retries. If the coordinator does not respond or has left the cluster, it
/// is looked up again next time.
pub(crate) async fn call_coordinator<R: Request>(
    client: &Client,
    group: &KafkaString,
    body: impl FnOnce(i16) -> R,
    limit: Duration,
) -> Result<R::Response, ClientError> {
    let deadline = client.deadline().max(Instant::now() + limit);
    let target = Target::group(group.clone());
    let call = async {
        let connection = client.connection(&target, deadline).await?;
        let version = connection.versions().choose(R::KEY, Versions::ALL)?;
        Ok(connection.send(&body(version), version, limit).await?.answer().await?)
    };
    call.await.inspect_err(|error: &ClientError| client.heed(&target, error.code()))
}

/// Informs the coordinator that a member leaves. If that fails, the session times out.
pub(super) async fn leave_group(client: &Client, group: &KafkaString, request: LeaveRequest) {
    let limit = client.config().request_timeout;
    let left = match request {
        LeaveRequest::Classic(request) => {
            call_coordinator(client, group, |version| leave_request(request, version), limit).await.map(drop)
        }
        LeaveRequest::Consumer(request) => {
            call_coordinator(client, group, |_| request, limit).await.map(drop)
        }
    };
    if let Err(error) = left {
        tracing::debug!(%error, "could not leave the group");
    }
}

/// Sends heartbeats as long as the member needs them.
pub(super) async fn run(shared: Arc<SharedMembership>, client: Client) {
    let group = shared.look(|membership| membership.settings().group_id.clone());
    let mut calls = JoinSet::new();
    loop {
        let action = shared.membership.lock().heartbeat(Instant::now());
        let wake = match action {
            HeartbeatAction::Rest => None,
            HeartbeatAction::WaitUntil(at) => Some(at),
            HeartbeatAction::Send(heartbeat) => {
                let (shared, client) = (Arc::clone(&shared), client.clone());
                match heartbeat {
                    Heartbeat::Classic(request, sent) => {
                        calls.spawn(classic_heartbeat(shared, client, request, sent))
                    }
                    Heartbeat::Consumer(request, number) => {
                        calls.spawn(consumer_heartbeat(shared, client, request, number))
                    }
                };
                continue;
            }
            HeartbeatAction::CoordinatorLost => {
                find_again(&shared, &client, &group).await;
                continue;
            }
            HeartbeatAction::Leave(request) => {
                shared.news.notify_one();
                if let Some(request) = request {
                    let (client, group) = (client.clone(), group.clone());
                    calls.spawn(async move { leave_group(&client, &group, request).await });
                }
                continue;
            }
        };
        let timer = async {
            match wake {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = shared.changed.notified() => {}
            () = timer => {}
            Some(_) = calls.join_next() => {}
        }
    }
}

async fn classic_heartbeat(
    shared: Arc<SharedMembership>,
    client: Client,
    request: HeartbeatRequest,
    sent: Generation,
) {
    let limit = client.config().request_timeout;
    let result = call_coordinator(&client, &request.group_id, |_| request.clone(), limit).await;
    let now = Instant::now();
    match result {
        Ok(response) => {
            let code = ErrorCode::from(response.error_code);
            if shared.classic(|member| member.handle_heartbeat(now, &sent, code)) {
                client.forget_coordinator(CoordinatorKind::Group, &request.group_id);
                shared.classic(|member| member.heartbeat_failed(now));
            }
            if code != ErrorCode::None {
                tracing::debug!(code = code.name(), generation = sent.id, "heartbeat failed");
                shared.news.notify_one();
            }
        }
        Err(error) => {
            tracing::debug!(%error, generation = sent.id, "no response to a heartbeat");
            shared.classic(|member| member.heartbeat_failed(now));
        }
    }
}

async fn consumer_heartbeat(
    shared: Arc<SharedMembership>,
    client: Client,
    request: ConsumerGroupHeartbeatRequest,
    number: u64,
) {
    let limit = client.config().request_timeout;
    let answer = call_coordinator(&client, &request.group_id, |_| request.clone(), limit).await;
    let effect = shared.consumer(|member| member.handle_heartbeat(Instant::now(), number, answer));
    if effect.has_coordinator_moved {
        client.forget_coordinator(CoordinatorKind::Group, &request.group_id);
    }
    if effect.is_news {
        shared.news.notify_one();
    }
}

async fn find_again(shared: &SharedMembership, client: &Client, group: &KafkaString) {
    tracing::info!(%group, "session timed out without a response from the coordinator, looking it up again");
    client.forget_coordinator(CoordinatorKind::Group, group);
    match client.coordinator(CoordinatorKind::Group, group, client.deadline()).await {
        Ok(_) => shared.classic(|member| member.coordinator_found(Instant::now())),
        Err(error) => {
            tracing::warn!(%error, %group, "could not find the coordinator");
            let backoff = shared.look(|membership| membership.settings().retry_backoff);
            tokio::time::sleep(backoff).await;
        }
    }
}
