//! Samples a cluster every ten seconds, once for all users: end offsets, committed offsets, and values of the node.
//!
//! Among the nodes whose console runs, the one with the lowest id samples. The others copy its history when a page asks, and its graphs
//! every minute, so that these survive its restart.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::Admin;
use ottla_io::now_ms;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::config::HostNode;
use super::sample_peers::SamplePeers;
use super::sessions::Sessions;
use super::{group_view, traffic};
use crate::core::history::{History, Number, STEP_MS};

/// How old the samples of groups may be for a page. They are usually renewed earlier.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(30);

/// The history of a cluster as one login sees it.
pub(crate) struct Sampler {
    admin: Admin,
    pub(crate) history: Arc<Mutex<History>>,
    /// The consoles of the other nodes, if the cluster is that of the surrounding node.
    peers: Option<SamplePeers>,
    /// When the last sample of groups began.
    groups_sampled: Mutex<Option<Instant>>,
    /// Locked during a sample of groups.
    turn: tokio::sync::Mutex<()>,
    traffic_due: Mutex<Instant>,
}

/// Takes samples for as long as it is polled.
pub(super) async fn run(sessions: Arc<Sessions>, node: Option<Arc<dyn HostNode>>) {
    let mut ticks = tokio::time::interval(Duration::from_millis(STEP_MS.unsigned_abs()));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        sessions.expire();
        let numbers = node.as_ref().map(|node| node.numbers()).unwrap_or_default();
        join_all(sessions.samplers().iter().map(|sampler| sampler.sample(&numbers))).await;
    }
}

impl Sampler {
    /// `node` is the surrounding node, if `admin` has its login.
    pub(super) fn new(
        admin: Admin,
        node: Option<&Arc<dyn HostNode>>,
        history: Arc<Mutex<History>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            peers: node
                .map(|node| SamplePeers::new(admin.client().clone(), Arc::clone(node), Arc::clone(&history))),
            admin,
            history,
            groups_sampled: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            traffic_due: Mutex::new(Instant::now()),
        })
    }

    /// A failure leaves a gap in the graphs.
    async fn sample(&self, of_node: &[(&'static str, f64)]) {
        self.history.lock().forget_old(now_ms());
        of_node
            .iter()
            .for_each(|(name, value)| self.history.lock().put(Number::Node(name), now_ms(), *value));
        if let Some(peers) = &self.peers
            && Box::pin(peers.follow()).await
        {
            return;
        }

        self.sample_groups(Duration::ZERO).await;
        if Instant::now() >= *self.traffic_due.lock() {
            let pause = Box::pin(traffic::measure(&self.admin, &self.history)).await;
            *self.traffic_due.lock() = Instant::now() + pause;
        }
    }

    /// Brings the history up to date for a page, if another node samples. Returns whether one has answered.
    pub(super) async fn copy(&self) -> bool {
        match &self.peers {
            Some(peers) => Box::pin(peers.refresh()).await,
            None => false,
        }
    }

    /// The same for a page that needs the groups, which are sampled now if no node has done so recently.
    pub(super) async fn update_groups(&self) {
        if !self.copy().await {
            self.sample_groups(SAMPLE_AGE_MAX).await;
        }
    }

    /// Samples the groups, unless a sample has begun within `age_max` before this call.
    pub(crate) async fn sample_groups(&self, age_max: Duration) {
        let asked = Instant::now();
        let is_fresh = || self.groups_sampled.lock().is_some_and(|began| began + age_max > asked);
        if is_fresh() {
            return;
        }

        let _turn = self.turn.lock().await;
        if !is_fresh() {
            let began = Instant::now();
            let groups = Box::pin(group_view::look(&self.admin, &self.history, now_ms())).await;
            self.history.lock().groups = groups;
            *self.groups_sampled.lock() = Some(began);
        }
    }
}
