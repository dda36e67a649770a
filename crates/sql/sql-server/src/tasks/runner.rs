//! The threads of a persistent query. Each has a consumer, a transactional producer, and the tasks of the partitions
//! that the group assigns to it. A view with epochs has one runner on the threads of its [`ViewHost`] instead.
//!
//! After any error, the thread closes both clients and restarts from the committed offsets. If the owner of the query has lost a
//! right, the thread first waits until that is back. It also restarts when one of its topics is replaced or gets more partitions.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::admin::NewTopic;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecords, Listening, RebalanceListener};
use ottla_client::producer::{ProduceError, Producer, TransactionError};
use ottla_client::{Admin, CallOptions, ClientError, ConfigError, Target, TopicPartition};
use ottla_service::KafkaLogin;
use ottla_sql::models::{Models, Recent, Unanswered};
use ottla_sql::parser::STACK_BYTES;
use ottla_sql::plan::{Plan, Source};
use ottla_sql::predictions::load_all;
use ottla_sql::state::{StateDirectory, StoreError};
use ottla_wire::api::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use ottla_wire::{ErrorCode, Versions};
use serde_json::json;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;

use super::budget::{Budget, Share};
use super::commit_timer::CommitTimer;
use super::pace::Pace;
use super::partitions::{Claim, CopartitionAssignor};
use super::query_regions::follow_regions;
use super::query_topics::QueryTopics;
use super::restarts::{Restarts, with_stop_deadline};
use super::runner_tasks::RunnerTasks;
use super::runner_tasks::processor::Processor;
use super::schemas::{SchemaError, SchemaStore};
use super::status::{Status, Stores};
use super::task::{Destination, PlanOutput};
use super::upstream::Upstream;
use super::view_host::{self, ViewHost};
use super::view_job::ViewJob;
use crate::rights::{Forbidden, Needs, Rights};

/// The first transaction timeout. Consumers wait this long for records after the open transaction of a dead process.
/// After a timeout, the next transaction has twice the time.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum transaction timeout, for single rows that join with very many others.
pub(super) const TRANSACTION_TIMEOUT_MAX: Duration = Duration::from_secs(120);

/// How long a poll waits for records.
const POLL: Duration = Duration::from_millis(50);

/// How long the producer waits for more records, unless the runner commits.
const LINGER: Duration = Duration::from_millis(25);

/// The coordinator refuses a transaction until it has written the markers of the last one. The producer's usual 100 ms until its next attempt
/// would then delay a result.
const RETRY_BACKOFF: Duration = Duration::from_millis(4);

/// The longest record in the internal topics of a materialized view, whose entries may have several long rows.
pub(crate) const VIEW_RECORD_BYTES_MAX: usize = 16 << 20;

/// The timeout for closing a client.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// What a query needs to run.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) query_id: String,
    /// `ksql.service.id`
    pub(crate) service: String,
    pub(crate) plan: Arc<Plan>,
    /// The result, or the `SOURCE TABLE` whose store the query fills.
    pub(crate) sink: Arc<Source>,
    /// Has the rights of the owner, and grants for the query's internal topics, group and transactional ids.
    pub(crate) login: KafkaLogin,
    pub(crate) owner: Rights,
    pub(crate) needs: Needs,
    pub(crate) group: String,
    /// The name of this process, which stays the same after a restart.
    pub(crate) process: String,
    /// `HOST:PORT` at which other servers reach this one, if it knows its name.
    pub(crate) address: Option<String>,
    /// The transactional id of each runner.
    pub(crate) transactional_ids: Vec<String>,
    /// The topics of the plan's inputs, then the repartition topics.
    pub(crate) topics: Vec<String>,
    /// The changelog topics of the plan's stores.
    pub(crate) changelogs: Vec<String>,
    /// The changelogs, then the repartition topics, then the result's topic unless the query only fills its store.
    pub(crate) outputs: Vec<String>,
    /// The inputs by whose partitions the query keeps state.
    pub(crate) keyed_topics: Vec<String>,
    /// The topic of the query's journal. Queries of earlier releases get it at their start.
    pub(crate) positions: NewTopic,
    /// The topics of the result and of its dead letters, as the statement would create them.
    pub(crate) result_topics: Vec<NewTopic>,
    pub(crate) command_topic: String,
    pub(crate) promotion: Arc<super::Promotion>,
    /// Whether the server has run the statements that the command topic had at its start.
    pub(crate) statements_have_run: watch::Receiver<bool>,
    /// Has the rights of the service, since the owner need not be allowed to read the result or the configuration of a source.
    pub(crate) service_login: KafkaLogin,
    pub(crate) processing_log: String,
    pub(crate) new_processing_log: NewTopic,
    pub(crate) regions: ottla_service::Regions,
    /// The topic for rows without an answer of a model.
    pub(crate) dead_letters: String,
    /// Whether streams are read from their latest offset, according to `auto.offset.reset`.
    pub(crate) from_latest: bool,
    /// `commit.interval.ms`, if it is set.
    pub(crate) commit_interval: Option<Duration>,
    pub(crate) status: Status,
    pub(crate) stores: Stores,
    /// The state of queries on disk.
    pub(crate) directory: Arc<StateDirectory>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) schemas: SchemaStore,
    pub(crate) models: Arc<Models>,
    /// The answers of models for rows that are not committed.
    pub(crate) recent: Arc<Recent>,
    pub(crate) pace: Pace,
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) view: Option<Arc<ViewJob>>,
    /// Set for a view that runs in epochs.
    pub(crate) host: Option<Arc<ViewHost>>,
    /// Wakes the supervisor of views.
    pub(crate) view_changes: Arc<Notify>,
}

/// The `group.instance.id` of a runner. It stays the same after a restart.
pub(crate) fn member_name(process: &str, runner: usize) -> String {
    format!("{process}.{runner}")
}

/// The process that a member of a query's group belongs to.
pub(crate) fn process_of(member_name: &str) -> &str {
    member_name.rsplit_once('.').map_or(member_name, |(process, _)| process)
}

/// The address of the server that a member of a query's group has put at the end of its client id. The id of a member without one
/// ends with the name of its process, so the name of a query, which a user chooses, never counts as an address.
pub(crate) fn address_of(client_id: &str) -> Option<&str> {
    let (_, address) = client_id.rsplit_once('@')?;
    address.rsplit_once(':')?.1.parse::<u16>().ok().map(|_| address)
}

impl Job {
    pub(super) fn processor(&self) -> &dyn Processor {
        match &self.view {
            Some(view) => &**view,
            None => &*self.plan,
        }
    }

    pub(super) fn hosted(&self) -> Option<(&ViewHost, &Arc<ViewJob>)> {
        self.host.as_deref().zip(self.view.as_ref())
    }

    /// For the brokers, the host of a member is that of the owner. So other servers need the address from its client id.
    pub(super) fn member_client_id(&self) -> String {
        let address = self.address.as_ref().map_or_else(String::new, |address| format!("@{address}"));
        format!("{}{address}", self.client_id())
    }

    pub(super) fn client_id(&self) -> String {
        format!("{}-{}", self.query_id, self.process)
    }

    /// Checks the rights of the owner. That takes no request, but is still too slow for each record.
    pub(super) fn check_rights(&self) -> Result<(), Forbidden> {
        // A successful check is not a read for the audit log.
        if self.owner.meets(&self.needs) { Ok(()) } else { self.owner.require_needs(&self.needs) }
    }

    /// Loads the files of `ML_PREDICT`. After a start, all stored statements must have run, since one may replace a file.
    pub(super) async fn load_predictors(&self) -> Result<(), RunError> {
        if !self.plan.predictors.is_empty() {
            self.models.until_statements_have_run().await;
        }
        load_all(&self.plan.predictors).await.map_err(RunError::Query)
    }

    pub(super) fn input_of(&self, topic: &str) -> Option<usize> {
        self.topics.iter().position(|other| other == topic)
    }

    /// The index of a destination in `outputs`, which lack the dead-letter topic.
    pub(super) fn output_of(&self, destination: Destination) -> Option<usize> {
        match destination {
            Destination::Sink => Some(self.outputs.len() - 1),
            Destination::DeadLetters => None,
            Destination::Repartition(number) => Some(self.changelogs.len() + number),
        }
    }

    pub(super) fn topic_of(&self, destination: Destination) -> &str {
        self.output_of(destination).map_or(&self.dead_letters, |number| &self.outputs[number])
    }

    /// Whether the topic is read from its latest offset. Tables and repartition topics are always read from the start.
    pub(super) fn begins_at_latest(&self, topic: &str) -> bool {
        let input = self.input_of(topic).and_then(|input| self.plan.inputs.get(input));
        self.from_latest
            && input.is_some_and(|input| input.source.kind == ottla_sql::parser::ast::SourceKind::Stream)
    }

    /// A record of the processing log.
    pub(super) fn log_record(&self, message: &str) -> String {
        let problem = json!({ "errorMessage": message, "record": null, "cause": [] });
        let message = json!({ "type": 1, "recordProcessingError": problem });
        json!({ "level": "ERROR", "logger": format!("processing.{}", self.query_id), "message": message })
            .to_string()
    }
}

/// Why a query must restart.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Consumer(#[from] ConsumerError),
    #[error(transparent)]
    Produce(#[from] ProduceError),
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    #[error(transparent)]
    State(#[from] StoreError),
    #[error(transparent)]
    Schema(#[from] SchemaError),
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    #[error(transparent)]
    Pull(#[from] super::PullError),
    /// A changelog topic has records of another program.
    #[error("{0}")]
    Store(String),
    #[error("{0}")]
    Query(String),
    /// The query goes on by itself as soon as a topic is as it needs it.
    #[error("{0}")]
    Waiting(String),
    /// No fault: the runner leaves its group and joins again, so that the partitions are assigned anew.
    #[error("the topics of the query have changed")]
    Changed,
    /// A model gives no answers until its server allows it, or a person acts.
    #[error(transparent)]
    Model(#[from] Unanswered),
}

/// What the runners of a query must do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Run,
    /// The runners stay in the group and keep their partitions.
    Pause,
    Stop,
}

/// The threads of a running query. After a restart, they continue from the committed offsets.
#[derive(Debug)]
pub(crate) struct Runners {
    order: watch::Sender<Order>,
    threads: Vec<JoinHandle<()>>,
    /// Closes when the runner of a view with epochs has ended.
    hosted: Option<mpsc::Receiver<()>>,
    job: Arc<Job>,
}

impl Runners {
    /// Runs a query with this number of threads.
    pub(crate) fn start(job: impl Into<Arc<Job>>, threads: usize, is_paused: bool) -> std::io::Result<Self> {
        let (order, _) = watch::channel(if is_paused { Order::Pause } else { Order::Run });
        let job: Arc<Job> = job.into();
        let mut runners = Self { order, threads: Vec::new(), hosted: None, job: Arc::clone(&job) };
        if let Some((host, view)) = job.hosted().filter(|_| threads > 0) {
            let orders = runners.order.subscribe();
            view.requests.open(&job.status, &orders);

            let (running, ended) = mpsc::channel();
            let job = Arc::clone(&job);
            let view = Arc::clone(view);
            host.handle.spawn(async move {
                let _running = running;
                if AssertUnwindSafe(view_host::run(&job, orders)).catch_unwind().await.is_err() {
                    job.status.set_error(
                        0,
                        "internal error in the query runner; see the server's log, and restart the server"
                            .to_owned(),
                    );
                } else {
                    view.requests.close();
                }
            });
            runners.hosted = Some(ended);
            return Ok(runners);
        }

        for number in 0..threads {
            let (job, orders) = (Arc::clone(&job), runners.order.subscribe());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let work = move || {
                runtime.block_on(run(&job, number, orders));
                runtime.shutdown_background();
            };
            let thread = std::thread::Builder::new().name("sql-query".to_owned()).stack_size(STACK_BYTES);
            runners.threads.push(thread.spawn(work)?);
        }
        Ok(runners)
    }

    /// The job and the number of threads, with which an erasure starts the query again.
    pub(crate) fn job(&self) -> (Arc<Job>, usize) {
        (Arc::clone(&self.job), self.threads.len() + usize::from(self.hosted.is_some()))
    }

    /// Pauses or resumes the query.
    pub(crate) fn pause(&self, is_paused: bool) {
        self.order.send_replace(if is_paused { Order::Pause } else { Order::Run });
    }

    /// Tells the threads to commit and end, without waiting for them.
    pub(crate) fn stop(&self) {
        self.order.send_replace(Order::Stop);
    }
}

impl Drop for Runners {
    fn drop(&mut self) {
        self.stop();
        let _ = self.hosted.take().map(|ended| ended.recv());
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// What a runner keeps from one attempt to the next.
#[derive(Debug, Clone, Copy)]
pub(super) struct Member {
    pub(super) number: usize,
    pub(super) transaction_timeout: Duration,
    pub(super) claim: Claim,
    /// Whether it has just left the group. Otherwise, as a static member, it may get its old assignment back.
    pub(super) has_left: bool,
}

/// Whether a runner on any server is in the group of a query.
pub(crate) async fn has_members(admin: &Admin, group: &str) -> Result<bool, ClientError> {
    match admin.describe_groups(&[group.into()], false).await.into_values().next().transpose() {
        Err(error) if error.code() == ErrorCode::GroupIdNotFound => Ok(false),
        described => Ok(described?.is_some_and(|described| !described.members.is_empty())),
    }
}

/// Removes static members from a group.
pub(crate) async fn leave_group(admin: &Admin, group: &str, members: &[String]) {
    let member = |name: &String| MemberIdentity {
        group_instance_id: Some(name.as_str().into()),
        ..MemberIdentity::default()
    };
    let members = members.iter().map(member).collect();
    let request = LeaveGroupRequest { group_id: group.into(), members, ..LeaveGroupRequest::default() };
    let call = CallOptions { versions: Versions::new(3, i16::MAX), ..CallOptions::default() };
    let code = |response: &LeaveGroupResponse| ErrorCode::from(response.error_code);
    if let Err(error) = admin.client().call(&Target::group(group), call, |_| request.clone(), code).await {
        tracing::debug!(%error, group, "the process was not a member of the group");
    }
}

/// Runs one thread until the query is stopped.
async fn run(job: &Arc<Job>, number: usize, orders: watch::Receiver<Order>) {
    let Some(mut restarts) = Restarts::begin(job, number, TRANSACTION_TIMEOUT, orders.clone()).await else {
        return;
    };
    loop {
        let attempt =
            Box::pin(attempt(job, &restarts.admin, &mut restarts.member, &restarts.share, orders.clone()));
        let ended = with_stop_deadline(attempt, orders.clone()).await;
        if !restarts.continues_after(ended).await {
            return;
        }
    }
}

/// Runs until the query is stopped or an error occurs. After a transaction timeout, the next one is longer.
async fn attempt(
    job: &Arc<Job>,
    service_admin: &Admin,
    member: &mut Member,
    share: &Arc<Share>,
    orders: watch::Receiver<Order>,
) -> Result<(), RunError> {
    job.check_rights()?;
    job.processor().prepare(job).await?;
    let topics = Arc::new(QueryTopics::describe(job, service_admin).await?);
    job.status.set_home(topics.home);
    job.stores.set_count(topics.of(&job.topics[job.plan.materialized_input()]).partitions);
    if member.claim != Claim::All(topics.home) && member.claim != Claim::Recovered(topics.home) {
        member.claim = Claim::None;
    }
    let output = match job.sink.is_source {
        true => PlanOutput::Nothing,
        false => PlanOutput::Records(Arc::new(job.schemas.with_registered_schemas(&job.sink).await?)),
    };
    let producer = new_producer(job, member)?;
    // Aborts the open transaction of a killed process with the same name.
    producer.init_transactions().await?;
    let admin = job.login.admin(&[("client.id", &job.client_id())])?;
    let mut consumer = new_consumer(job, member)?;
    let share = Arc::clone(share);
    let tasks =
        RunnerTasks::new(Arc::clone(job), output, *member, share, admin, producer, Arc::clone(&topics));
    let tasks = Arc::new(Mutex::new(tasks));
    consumer.set_listener(Listener { tasks: Arc::clone(&tasks) });
    consumer.subscribe(job.topics.iter().map(String::as_str)).await?;
    let result = tokio::select! {
        result = process_until_stopped(job, member.number, &mut consumer, &tasks, orders) => result,
        () = topics.until_changed(job) => Err(RunError::Changed),
        never = follow_regions(job, service_admin), if member.number == 0 => never,
    };
    let mut tasks = tasks.lock().await;
    // Closing the consumer revokes its partitions, which must not commit half a step.
    tasks.failure = Some(RunError::Changed);
    tasks.close(member, result.is_err()).await;
    drop(tasks);
    let _ = consumer.close(CLOSE_TIMEOUT).await;
    result
}

pub(super) fn new_producer(job: &Job, member: &Member) -> Result<Producer, ConfigError> {
    let tuning = job.processor().tuning();
    let settings = [
        ("client.id", &*job.client_id()),
        ("transactional.id", &job.transactional_ids[member.number]),
        ("transaction.timeout.ms", &member.transaction_timeout.as_millis().to_string()),
        ("linger.ms", &LINGER.as_millis().to_string()),
        ("retry.backoff.ms", &RETRY_BACKOFF.as_millis().to_string()),
        ("batch.size", &tuning.batch_bytes.to_string()),
        ("buffer.memory", &tuning.buffer_bytes.to_string()),
        ("max.request.size", &tuning.record_bytes_max.to_string()),
        ("allow.auto.create.topics", "false"),
        ("ottla.transaction.skip.invalid.records", "true"),
    ];
    job.host.as_ref().map_or_else(|| job.login.producer(&settings), |host| host.producer(&settings))
}

fn new_consumer(job: &Job, member: &Member) -> Result<Consumer, ConfigError> {
    let tuning = job.processor().tuning();
    let mut config = job.login.consumer_config(&[
        ("client.id", &job.member_client_id()),
        ("group.id", &job.group),
        ("group.instance.id", &member_name(&job.process, member.number)),
        ("allow.auto.create.topics", "false"),
        ("enable.auto.commit", "false"),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "none"),
        ("session.timeout.ms", "10000"),
        ("fetch.max.wait.ms", "100"),
        ("metadata.max.age.ms", "10000"),
        ("max.poll.records", &tuning.poll_records_max.to_string()),
        (
            "max.poll.interval.ms",
            &(tuning.poll_interval_max + job.models.duration_max()).as_millis().to_string(),
        ),
        ("fetch.max.bytes", "8388608"),
    ])?;
    config.assignors = vec![Box::new(CopartitionAssignor(member.claim))];
    Ok(Consumer::new(config))
}

/// Polls and processes records, and commits regularly.
async fn process_until_stopped(
    job: &Job,
    number: usize,
    consumer: &mut Consumer,
    tasks: &Mutex<RunnerTasks>,
    mut orders: watch::Receiver<Order>,
) -> Result<(), RunError> {
    let mut timer = CommitTimer::new(job.commit_interval, Instant::now());
    timer.commits_backlog_seldom = job.processor().tuning().commits_backlog_seldom;
    let mut next_poll = Instant::now();
    let mut other_times = job.pace.changes();
    loop {
        let order = *orders.borrow_and_update();
        if order == Order::Stop {
            return tasks.lock().await.commit(consumer.group_metadata()?).await;
        }
        tasks.lock().await.pause_partitions(consumer, order == Order::Pause)?;
        let has_output = tasks.lock().await.uncommitted_outputs > 0;
        let next_commit = timer.due(has_output);
        let start = next_poll.min(next_commit);
        let mut wait = POLL;
        if has_output {
            wait = wait.min(next_commit.saturating_duration_since(start.max(Instant::now())));
        }
        if tasks.lock().await.is_waiting {
            let _ = tokio::time::timeout(wait, other_times.changed()).await;
            wait = Duration::ZERO;
        }
        let polled = tokio::select! {
            polled = poll_from(start, consumer, wait) => polled,
            // Records that are written after a pause must not be processed before it.
            _ = orders.changed() => continue,
        };
        next_poll = Instant::now();
        let mut tasks = tasks.lock().await;
        if let Some(error) = tasks.failure.take() {
            return Err(error);
        }
        tasks.topics.check_consumer(job, consumer)?;
        let polled = match polled {
            Ok(polled) => polled,
            Err(error) => {
                tasks.pass_gap(consumer, error).await?;
                continue;
            }
        };
        job.check_rights()?;
        job.load_predictors().await?;
        job.processor().process(&mut tasks, consumer, &polled, order == Order::Pause).await?;
        if !polled.is_empty() {
            next_poll += timer.handle_poll(polled.count(), !tasks.is_waiting && tasks.has_read_all(consumer));
        }
        let (now, outputs) = (Instant::now(), tasks.uncommitted_outputs);
        if now >= timer.due(outputs > 0) || tasks.is_commit_due(std::time::Instant::now()) {
            tasks.skip_markers(consumer).await?;
            tasks.renew_stable().await;
            tasks.commit(consumer.group_metadata()?).await?;
            let has_read_all = order == Order::Run && tasks.has_read_all(consumer);
            tasks.end_recovery(consumer.group_metadata()?, has_read_all).await?;
            tasks.purge(std::time::Instant::now());
            timer.handle_commit(now, Instant::now(), outputs);
        }
        // With several servers, the group may have no partition for this runner.
        if tasks.has_partitions() || consumer.group_metadata()?.generation_id >= 0 {
            job.status.clear_error(number);
        }
    }
}

/// Polls from this time on.
async fn poll_from(
    start: Instant,
    consumer: &mut Consumer,
    wait: Duration,
) -> Result<ConsumerRecords, ConsumerError> {
    if start > Instant::now() {
        tokio::time::sleep_until(start).await;
    }
    consumer.poll(wait).await
}

/// Adds and removes tasks when partitions are assigned or revoked.
struct Listener {
    tasks: Arc<Mutex<RunnerTasks>>,
}

impl RebalanceListener for Listener {
    fn assigned<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        Box::pin(async move {
            let mut tasks = self.tasks.lock().await;
            if tasks.failure.is_none()
                && let Err(error) = Box::pin(tasks.assigned(consumer, partitions)).await
            {
                tasks.failure = Some(error);
            }
        })
    }

    fn revoked<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> Listening<'a> {
        Box::pin(async move {
            let group = consumer.group_metadata();
            let mut tasks = self.tasks.lock().await;
            let revoked = match group {
                _ if tasks.failure.is_some() => return,
                Ok(group) => tasks.revoked(group, partitions).await,
                Err(error) => Err(error.into()),
            };
            if let Err(error) = revoked {
                tasks.failure = Some(error);
            }
        })
    }

    fn lost<'a>(&'a mut self, _: &'a mut Consumer, _: &'a [TopicPartition]) -> Listening<'a> {
        Box::pin(async move {
            let message = "the partitions were assigned to another process".to_owned();
            self.tasks.lock().await.failure = Some(RunError::Query(message));
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_of_member() {
        let member = member_name("host.example-8088", 3);
        assert_eq!((member.as_str(), process_of(&member)), ("host.example-8088.3", "host.example-8088"));
    }

    #[test]
    fn address_is_never_from_the_name_of_a_query() {
        assert_eq!(address_of("CTAS_A_1-host-8088@[::1]:8088"), Some("[::1]:8088"));
        assert_eq!(address_of("CTAS_A@other:80_1-host-8088@host:8088"), Some("host:8088"));
        assert_eq!(address_of("CTAS_A@other:80_1-host-8088"), None);
    }
}
