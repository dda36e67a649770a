//! The membership in a share group, which a task maintains with heartbeats.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_wire::api::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, KafkaString};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout_at};

use super::session::TopicIdPartition;
use crate::client::{Client, Target};
use crate::consumer::call_coordinator;
use crate::error::{ApiError, ClientError};

/// The epoch in the heartbeat of a joining member.
const JOINING: i32 = 0;
/// The epoch in the heartbeat of a leaving member.
const LEAVING: i32 = -1;

/// The first pause of a member without partitions. The coordinator prepares those of a new group while the member waits, and tells the
/// member with its next heartbeat.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The last response of the coordinator.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberNews {
    is_member: bool,
    /// The assigned partitions.
    pub(super) assignment: BTreeSet<TopicIdPartition>,
    /// Why the consumer cannot be a member. Another subscription may help.
    pub(super) failure: Option<ClientError>,
}

/// A member of a share group.
#[derive(Debug)]
pub(super) struct ShareMembership {
    pub(super) member_id: KafkaString,
    topics: watch::Sender<BTreeSet<KafkaString>>,
    news: watch::Receiver<MemberNews>,
    /// The task ends when the consumer is dropped.
    _task: JoinHandle<()>,
}

impl ShareMembership {
    /// Starts the task, which waits for a subscription.
    pub(super) fn start(
        client: Client,
        group: KafkaString,
        rack: KafkaString,
        member_id: KafkaString,
    ) -> Self {
        let (topics, wanted) = watch::channel(BTreeSet::new());
        let (sender, news) = watch::channel(MemberNews::default());
        let heartbeats = Heartbeats {
            client,
            group,
            rack: Some(rack).filter(|rack| !rack.is_empty()),
            member_id: member_id.clone(),
            epoch: JOINING,
            sent: None,
            pause: FIRST_PAUSE,
            wanted,
            news: sender,
        };
        Self { member_id, topics, news, _task: tokio::spawn(heartbeats.run()) }
    }

    /// Subscribes to these topics; without any, the member leaves the group.
    pub(super) fn subscribe(&self, topics: BTreeSet<KafkaString>) {
        self.topics.send_replace(topics);
    }

    pub(super) fn topics(&self) -> BTreeSet<KafkaString> {
        self.topics.borrow().clone()
    }

    /// The last response of the coordinator.
    pub(super) fn news(&self) -> MemberNews {
        self.news.borrow().clone()
    }

    /// Waits for another response of the coordinator.
    pub(super) async fn changed(&mut self) {
        // The task lives as long as `self`.
        let _ = self.news.changed().await;
    }

    /// Leaves the group. If that takes too long, the session times out.
    pub(super) async fn leave(&mut self, client: &Client) {
        self.subscribe(BTreeSet::new());
        let _ = timeout_at(client.deadline(), self.news.wait_for(|news| !news.is_member)).await;
    }
}

struct Heartbeats {
    client: Client,
    group: KafkaString,
    rack: Option<KafkaString>,
    member_id: KafkaString,
    epoch: i32,
    /// The topics in the last heartbeat that contained topics.
    sent: Option<BTreeSet<KafkaString>>,
    /// The next pause as long as the member has no partitions. It doubles up to the interval of the coordinator.
    pause: Duration,
    wanted: watch::Receiver<BTreeSet<KafkaString>>,
    news: watch::Sender<MemberNews>,
}

impl Heartbeats {
    async fn run(mut self) {
        loop {
            let topics = self.wanted.borrow_and_update().clone();
            let pause = match topics.is_empty() {
                true => {
                    self.leave().await;
                    None
                }
                false => self.beat(topics).await,
            };
            let rest = async {
                match pause {
                    Some(pause) => sleep(pause).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = self.wanted.changed() => if changed.is_err() {
                    return;
                },
                () = rest => {}
            }
        }
    }

    /// Sends a heartbeat. Returns when the next one is due; none if only another subscription can help.
    async fn beat(&mut self, topics: BTreeSet<KafkaString>) -> Option<Duration> {
        let is_joining = self.epoch == JOINING;
        let is_new = is_joining || self.sent.as_ref() != Some(&topics);
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            rack_id: self.rack.clone().filter(|_| is_joining),
            subscribed_topic_names: is_new.then(|| topics.iter().cloned().collect()),
            ..ShareGroupHeartbeatRequest::default()
        };
        let backoff = self.client.config().retry_backoff;
        let answer = self.ask(request).await.and_then(|response| {
            ApiError::check(response.error_code, response.error_message.as_ref())?;
            Ok(response)
        });
        match answer {
            Ok(response) => {
                self.sent = Some(topics);
                Some(self.take(response))
            }
            Err(error) => {
                // Until there is a response, the coordinator may not know the topics.
                self.sent = None;
                match error.code() {
                    ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => {
                        tracing::info!(group = %self.group, %error, "this consumer was removed from the share group: joining again");
                        self.epoch = JOINING;
                        self.news.send_replace(MemberNews::default());
                        Some(backoff)
                    }
                    code => {
                        self.client.heed(&Target::group(self.group.clone()), code);
                        let is_retriable = error.is_retriable();
                        tracing::debug!(group = %self.group, %error, "heartbeat of a share group failed");
                        if !is_retriable {
                            self.news.send_modify(|news| news.failure = Some(error));
                        }
                        is_retriable.then_some(backoff)
                    }
                }
            }
        }
    }

    async fn ask(
        &self,
        request: ShareGroupHeartbeatRequest,
    ) -> Result<ShareGroupHeartbeatResponse, ClientError> {
        let limit = self.client.config().request_timeout;
        call_coordinator(&self.client, &self.group, |_| request, limit).await
    }

    fn take(&mut self, response: ShareGroupHeartbeatResponse) -> Duration {
        self.epoch = response.member_epoch;
        let assignment = response.assignment.map(|assignment| {
            let topics = assignment.topic_partitions.into_iter();
            topics
                .flat_map(|topic| {
                    topic.partitions.into_iter().map(move |partition| (topic.topic_id, partition))
                })
                .collect::<BTreeSet<TopicIdPartition>>()
        });
        self.news.send_if_modified(|news| {
            let is_first = !std::mem::replace(&mut news.is_member, true);
            let had_failed = news.failure.take().is_some();
            let has_moved = assignment.as_ref().is_some_and(|assignment| *assignment != news.assignment);
            if let Some(assignment) = assignment {
                news.assignment = assignment;
            }
            is_first || had_failed || has_moved
        });
        let interval = Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
        if !self.news.borrow().assignment.is_empty() {
            self.pause = FIRST_PAUSE;
            return interval;
        }
        let pause = self.pause.min(interval);
        self.pause = pause * 2;
        pause
    }

    async fn leave(&mut self) {
        if self.epoch != JOINING {
            let request = ShareGroupHeartbeatRequest {
                group_id: self.group.clone(),
                member_id: self.member_id.clone(),
                member_epoch: LEAVING,
                ..ShareGroupHeartbeatRequest::default()
            };
            if let Err(error) = self.ask(request).await {
                tracing::debug!(group = %self.group, %error, "could not leave the share group");
            }
        }
        (self.epoch, self.sent) = (JOINING, None);
        self.news.send_replace(MemberNews::default());
    }
}
