//! Requests about a mirror to the cluster that has it.

use std::time::Duration;

use anyhow::{anyhow, bail};
use futures_util::future::join_all;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::{Admin, CallOptions, Target};
use ottla_mirror::messages::{Action, CARRIER_VERSION, MirrorRequest, MirrorResponse, SourceTopic};
use ottla_mirror::{Filter, Overview, listed};
use ottla_wire::{ErrorCode, Versions};
use tokio::time::{Instant, sleep};

/// How long a broker may take to tell its status. One that has just died is still in the metadata.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// How long other requests may take. A survey waits for the source, and a search reads logs.
const TIMEOUT: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a wait says what it waits for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// A mirror, which need not exist yet.
pub(crate) struct Mirror<'a> {
    pub(crate) admin: Admin,
    pub(crate) name: &'a str,
    /// The topics that the command is about.
    pub(crate) filter: Filter,
}

impl<'a> Mirror<'a> {
    pub(crate) async fn open(arguments: &Arguments, name: &'a str) -> Result<Self, Stop> {
        let filter = Filter::new(arguments.value(&super::TOPICS)?, None).map_err(Stop::Usage)?;
        Ok(Self { admin: arguments.admin().await?, name, filter })
    }

    async fn ask(
        &self,
        target: &Target,
        request: &MirrorRequest,
        limit: Duration,
    ) -> anyhow::Result<MirrorResponse> {
        let carrier = request.wrap().map_err(|error| anyhow!("a name or a setting is too long: {error}"))?;
        let options = CallOptions {
            versions: Versions::new(CARRIER_VERSION, CARRIER_VERSION),
            deadline: Some(Instant::now() + limit),
            request_timeout: Some(limit),
        };
        let code = |carrier: &_| {
            MirrorResponse::within(carrier).map_or(ErrorCode::None, |response| response.error_code.into())
        };
        let response = self.admin.client().call(target, options, |_| carrier.clone(), code).await?;
        let Some(response) = MirrorResponse::within(&response) else {
            bail!(
                "a node of this cluster does not support mirrors: --bootstrap-server must point to the new cluster, \
                 whose nodes all run Ottla"
            )
        };
        // The first attempt may have removed the mirror, if its response was lost.
        let has_ended = request.action == Action::Open as i8
            && response.error_code == ErrorCode::ResourceNotFound.number();
        if response.error_code != 0 && !has_ended {
            bail!("{}", response.error_message);
        }
        Ok(response)
    }

    /// Sends a request to any broker.
    pub(crate) async fn send(&self, request: &MirrorRequest) -> anyhow::Result<MirrorResponse> {
        self.ask(&Target::Any, request, TIMEOUT).await
    }

    /// Sends a command for some topics. Returns the generation that it has begun.
    pub(crate) async fn command(&self, action: Action, topics: Vec<SourceTopic>) -> anyhow::Result<i64> {
        self.send_for(&MirrorRequest::new(action, self.name), topics).await
    }

    /// The same for a request with further fields.
    pub(crate) async fn send_for(
        &self,
        request: &MirrorRequest,
        topics: Vec<SourceTopic>,
    ) -> anyhow::Result<i64> {
        let mut generation = 0;
        for request in request.for_topics(topics) {
            generation = self.send(&request).await?.generation;
        }
        Ok(generation)
    }

    /// Sends a request to each live broker.
    pub(crate) async fn ask_all(
        &self,
        request: &MirrorRequest,
    ) -> anyhow::Result<Vec<anyhow::Result<MirrorResponse>>> {
        let client = self.admin.client();
        let limit = if request.action == Action::Status as i8 { STATUS_TIMEOUT } else { TIMEOUT };
        let cluster = client.metadata().known(client.deadline()).await?;
        // The next call knows the brokers that have come or gone meanwhile.
        client.metadata().request_update();
        let targets: Vec<Target> = cluster.brokers.keys().copied().map(Target::Broker).collect();
        Ok(join_all(targets.iter().map(|target| self.ask(target, request, limit))).await)
    }

    /// All mirrors. The partitions of a broker that does not answer count as without a leader.
    pub(crate) async fn overviews(&self) -> anyhow::Result<Vec<Overview>> {
        let mut answers = self.ask_all(&MirrorRequest::new(Action::Status, "")).await?;
        if answers.iter().all(Result::is_err) {
            answers.pop().unwrap_or_else(|| Err(anyhow!("the cluster has no live broker")))?;
        }
        Ok(Overview::of_responses(answers.into_iter().flatten().collect()))
    }

    /// This mirror, with the topics that the command is about.
    pub(crate) async fn overview(&self) -> anyhow::Result<Overview> {
        let (found, others): (Vec<_>, Vec<_>) =
            self.overviews().await?.into_iter().partition(|overview| overview.name == self.name);
        match found.into_iter().next() {
            Some(overview) => Ok(overview.selected(&self.filter)),
            None if others.is_empty() => {
                bail!("there is no mirror {}: it was never started here, or has been promoted", self.name)
            }
            None => bail!(
                "there is no mirror {}, only {}",
                self.name,
                listed(others.iter().map(|other| &other.name))
            ),
        }
    }

    /// Waits until `obstacle` finds none, and says now and then what it has found. At the deadline, returns the last one.
    pub(crate) async fn wait(
        &self,
        deadline: Instant,
        console: &mut Console<'_>,
        obstacle: impl Fn(&Overview) -> Option<String>,
    ) -> Result<Result<Overview, String>, Stop> {
        console.flush()?;
        let mut progress_due = Instant::now() + PROGRESS_INTERVAL;
        loop {
            let found = match self.overview().await {
                Ok(overview) => match obstacle(&overview) {
                    None => return Ok(Ok(overview)),
                    Some(found) => found,
                },
                Err(error) => error.to_string(),
            };
            let now = Instant::now();
            if now >= deadline {
                return Ok(Err(found));
            }
            if now >= progress_due {
                writeln!(console.err()?, "Waiting: {found}")?;
                progress_due = now + PROGRESS_INTERVAL;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
