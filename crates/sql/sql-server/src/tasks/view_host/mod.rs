//! Runs materialized views in epochs, on threads and connections that all views of a server share.
//!
//! One server has all tasks of a view, so that one transaction publishes an epoch and the tasks exchange their changes in memory.
//!
//! - [`placement`] follows the servers of the service, and chooses the one for each family of the [`topology`].
//! - [`claim`] makes that server the only member of the view's group.
//! - [`runner`] waits for records, and runs an epoch up to the next of the [`cuts`].
//! - [`alignment`] makes the views that another one joins stop at the same cut.
//! - [`topic_watch`] notices changes of topics and permissions without requests.

mod alignment;
mod claim;
mod cuts;
mod placement;
mod runner;
mod topic_watch;
mod topology;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_client::producer::{Producer, ProducerConfig, ProducerConnections};
use ottla_client::{Admin, ConfigError};
use ottla_service::{Cluster, HostNode};
use ottla_sql::parser::STACK_BYTES;
use rayon::prelude::*;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::time::{Instant, Interval, MissedTickBehavior};

pub(super) use self::alignment::Requests;
pub(super) use self::cuts::Cut;
use self::cuts::Cuts;
pub(crate) use self::placement::{Placement, Server};
pub(super) use self::runner::run;
pub(crate) use self::topology::ViewBuild;

/// The `client.id` with which views read their sources, and by which quotas find them.
const CLIENT_ID: &str = "ottla-views";

/// A broker that hangs has lost its partitions by then.
const REQUEST_TIMEOUT: (&str, &str) = ("request.timeout.ms", "10000");

/// The sets of connections for commits. A broker answers the requests of a connection in order, so one would limit their rate.
const LANES: usize = 8;

/// The views that join their groups at once. Each needs its own connection for that.
const JOINS_MAX: usize = 128;

/// The views that restore their state at once.
const RESTORES_MAX: usize = 32;

pub(crate) struct ViewHost {
    cluster: Cluster,
    node: Arc<dyn HostNode>,
    pub(crate) placement: Arc<Placement>,
    /// Has the permissions of the service.
    pub(super) admin: Admin,
    cuts: Cuts,
    lanes: Vec<ProducerConnections>,
    next_lane: AtomicUsize,
    joins: Semaphore,
    restores: Semaphore,
    /// Only one view at a time publishes an epoch that exceeds its memory.
    pub(super) large_publication: Semaphore,
    started: Instant,
    /// Large steps run here, so that they do not delay the requests of other views.
    workers: rayon::ThreadPool,
    pub(super) handle: Handle,
    runtime: Option<Runtime>,
}

impl ViewHost {
    pub(crate) fn start(
        cluster: &Cluster,
        node: Arc<dyn HostNode>,
        placement: Arc<Placement>,
        threads: usize,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let client_id = format!("{}views", node.shared_client_prefix());
        let lane = cluster.own().producer_config(&[
            ("client.id", &client_id),
            ("connections.max.idle.ms", "30000"),
            REQUEST_TIMEOUT,
        ])?;
        let admin = cluster.own().admin_config(&[("client.id", &client_id), REQUEST_TIMEOUT])?;

        let workers = rayon::ThreadPoolBuilder::new()
            .thread_name(|_| "sql-view-steps".to_owned())
            .stack_size(STACK_BYTES)
            .build()?;
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name("sql-views")
            .thread_stack_size(STACK_BYTES)
            .enable_all()
            .build()?;
        let handle = runtime.handle().clone();
        let _inside = handle.enter();
        Ok(Self {
            cluster: cluster.clone(),
            node,
            placement,
            admin: Admin::new(admin),
            cuts: Cuts::default(),
            lanes: (0..LANES).map(|_| ProducerConnections::new(lane.client.clone())).collect(),
            next_lane: AtomicUsize::new(0),
            joins: Semaphore::new(JOINS_MAX),
            restores: Semaphore::new(RESTORES_MAX),
            large_publication: Semaphore::new(1),
            started: Instant::now(),
            workers,
            handle: handle.clone(),
            runtime: Some(runtime),
        })
    }

    /// It has the login of the service. So each commit checks the permissions of the view's owner, and charges its quota.
    pub(super) fn producer(&self, settings: &[(&str, &str)]) -> Result<Producer, ConfigError> {
        let (config, options) = self.cluster.own().configure(
            &[settings, &[REQUEST_TIMEOUT]].concat(),
            ProducerConfig::with_options,
            |(config, _)| &mut config.client,
        )?;
        Ok(self.lanes[self.next_lane.fetch_add(1, Ordering::Relaxed) % LANES].producer(config, options))
    }

    /// Waits as long as the owner's quota demands for these written bytes.
    pub(super) async fn charge(&self, owner: &ottla_service::Caller, bytes: usize) {
        let pause = self.cluster.charge(owner, ottla_service::QuotaKind::Produce, bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    /// Maps the items on all cores.
    pub(super) fn in_parallel<T: Send, R: Send>(
        &self,
        items: Vec<T>,
        work: impl Fn(T) -> R + Send + Sync,
    ) -> Vec<R> {
        tokio::task::block_in_place(|| self.workers.install(|| items.into_par_iter().map(work).collect()))
    }

    /// The timers of all views expire together, so that an idle server seldom wakes up.
    fn ticks(&self, period: Duration) -> Interval {
        let past = self.started.elapsed().div_duration_f64(period) as u32;
        let mut ticks = tokio::time::interval_at(self.started + period * (past + 1), period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        ticks
    }
}

impl Drop for ViewHost {
    fn drop(&mut self) {
        // An ordinary drop panics within a task.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl std::fmt::Debug for ViewHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ViewHost").finish_non_exhaustive()
    }
}
