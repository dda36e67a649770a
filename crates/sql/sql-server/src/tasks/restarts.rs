//! Reports the error of a runner, and waits until its next attempt may succeed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::Admin;
use ottla_client::consumer::ConsumerError;
use ottla_io::Backoff;
use ottla_service::mirrored_topics;
use ottla_wire::ErrorCode;
use tokio::sync::watch;

use super::budget::Share;
use super::partitions::Claim;
use super::promotion::AFTER_PROMOTION;
use super::runner::{CLOSE_TIMEOUT, Job, Member, Order, RunError, leave_group, member_name};

/// The pause after a failure. It is the shortest again after an attempt that has outlasted the longest.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), BACKOFF_MAX);
const BACKOFF_MAX: Duration = Duration::from_secs(20);

/// How often a runner looks whether the owner has its rights back.
const RIGHTS_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How often a runner looks whether a topic that it waits for is there.
const TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Restarts<'a> {
    job: &'a Job,
    orders: watch::Receiver<Order>,
    /// Has the permissions of the service.
    pub(super) admin: Admin,
    pub(super) member: Member,
    pub(super) share: Arc<Share>,
    failures: u32,
    /// The last error, if the runner waits for a topic. It is logged only once.
    waits_for: Option<String>,
    started: Instant,
}

impl<'a> Restarts<'a> {
    /// Waits until the first attempt may begin. Returns `None` if there is none.
    pub(super) async fn begin(
        job: &'a Job,
        number: usize,
        transaction_timeout: Duration,
        mut orders: watch::Receiver<Order>,
    ) -> Option<Self> {
        let share = Arc::new(job.budget.add_runner());
        // The other runners must wait until this one has its partitions.
        job.pace.publish(number, i64::MIN, false, Instant::now());

        // A later stored statement may end or pause the query. One that has ended has no positions, and would write all its rows again.
        let mut statements = job.statements_have_run.clone();
        tokio::select! {
            _ = statements.wait_for(|have_run| *have_run) => {}
            _ = orders.wait_for(|order| *order == Order::Stop) => {}
        }
        if *orders.borrow() == Order::Stop {
            job.pace.remove(number);
            return None;
        }

        // Connections belong to the thread that opens them, so the server's own client would lose them with this runner.
        let own_admin = || job.service_login.admin(&[("client.id", "ottla-sql")]);
        let admin = job.host.as_ref().map_or_else(own_admin, |host| Ok(host.admin.clone()));
        let admin = admin.map_err(|error| job.status.set_error(number, error.to_string())).ok()?;
        let member = Member { number, transaction_timeout, claim: Claim::None, has_left: false };
        Some(Self {
            job,
            orders,
            admin,
            member,
            share,
            failures: 0,
            waits_for: None,
            started: Instant::now(),
        })
    }

    /// Pauses after a failed attempt. Returns `false` once the query is stopped.
    pub(super) async fn continues_after(&mut self, ended: Result<(), RunError>) -> bool {
        self.job.stores.clear(self.member.number);
        if let Err(error) = ended {
            // A broker's refusal does not say which permission is missing.
            let error = self.job.check_rights().err().map_or(error, RunError::from);
            self.note(&error);

            let mut orders = self.orders.clone();
            tokio::select! {
                () = Box::pin(self.pause(&error)) => {
                    self.started = Instant::now();
                    return true;
                }
                _ = orders.wait_for(|order| *order == Order::Stop) => {}
            }
        }
        self.job.pace.remove(self.member.number);
        false
    }

    fn note(&mut self, error: &RunError) {
        let message = error.to_string();
        if !matches!(error, RunError::Changed) {
            if self.waits_for.as_ref() != Some(&message) {
                tracing::warn!(query = self.job.query_id, %error, "the query restarts after an error");
            }
            self.job.status.set_error(self.member.number, message.clone());
        }

        self.waits_for = matches!(error, RunError::Waiting(_)).then_some(message);
        if self.waits_for.is_some() {
            // The cluster may be a mirror again, and then needs another recovery in the same home.
            self.member.claim = Claim::None;
        }
        self.member.has_left =
            matches!(error, RunError::Changed) || self.member.has_left && self.waits_for.is_some();
        self.failures = if self.started.elapsed() > BACKOFF_MAX { 1 } else { self.failures + 1 };
    }

    async fn pause(&self, error: &RunError) {
        let job = self.job;
        match error {
            RunError::Model(unanswered) => job.models.until_open(unanswered).await,
            RunError::Forbidden(_) => until_allowed(job).await,
            RunError::Waiting(cause) if cause.starts_with(AFTER_PROMOTION) => {
                let is_mirrored = || async {
                    let topics = mirrored_topics(&self.admin).await.unwrap_or_default();
                    topics.iter().any(|topic| topic.name == job.command_topic)
                };
                job.promotion.wait(is_mirrored).await;
            }
            RunError::Waiting(_) => tokio::time::sleep(TOPIC_CHECK_INTERVAL).await,
            RunError::Changed => {
                leave_group(&self.admin, &job.group, &[member_name(&job.process, self.member.number)]).await;
                tokio::time::sleep(BACKOFF.after(1)).await;
            }
            // Before its restart, this server has run the view in epochs.
            RunError::Consumer(ConsumerError::Client(error))
                if error.code() == ErrorCode::InconsistentGroupProtocol =>
            {
                leave_group(&self.admin, &job.group, &[member_name(&job.process, 0)]).await;
                tokio::time::sleep(TOPIC_CHECK_INTERVAL).await;
            }
            _ => tokio::time::sleep(BACKOFF.after(self.failures)).await,
        }
    }
}

/// Waits until the owner has all rights that the query needs.
async fn until_allowed(job: &Job) {
    loop {
        tokio::time::sleep(RIGHTS_CHECK_INTERVAL).await;
        if job.owner.meets(&job.needs) {
            return;
        }
    }
}

/// Ends an attempt some time after the query was told to stop, in case it does not stop by itself.
pub(super) async fn with_stop_deadline(
    attempt: impl Future<Output = Result<(), RunError>>,
    mut orders: watch::Receiver<Order>,
) -> Result<(), RunError> {
    let deadline = async {
        let _ = orders.wait_for(|order| *order == Order::Stop).await;
        tokio::time::sleep(2 * CLOSE_TIMEOUT).await;
    };
    tokio::select! {
        ended = attempt => ended,
        () = deadline => Ok(()),
    }
}
