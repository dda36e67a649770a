//! Finds the node that samples the cluster, and copies its history. The requests go to the brokers, since a console's own port may be
//! open to its machine alone.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{Client, Target};
use ottla_io::now_ms;
use ottla_wire::Message;
use ottla_wire::api::sasl_authenticate::SaslAuthenticateRequest;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::config::HostNode;
use crate::core::history::History;
use crate::core::history_copy::{CopyRequest, HistoryCopy};

const TIMEOUT: Duration = Duration::from_secs(3);

/// How old a copy may be for a page, and without one.
const PAGE_AGE_MAX: Duration = Duration::from_secs(5);
const IDLE_AGE_MAX: Duration = Duration::from_secs(60);

/// A value has the time at which its sample began, so it may appear after a copy of a later time.
const OVERLAP_MS: i64 = 60_000;

/// How long a broker is left alone that does not know the request, such as Apache Kafka.
const REFUSAL_PAUSE: Duration = Duration::from_secs(600);

pub(super) struct SamplePeers {
    client: Client,
    node: Arc<dyn HostNode>,
    history: Arc<Mutex<History>>,
    refusals: Mutex<HashMap<i32, Instant>>,
    state: tokio::sync::Mutex<State>,
}

#[derive(Default)]
struct State {
    has_started: bool,
    /// The other node that samples.
    source: Option<i32>,
    since_ms: i64,
    series_copied: Option<Instant>,
    current_copied: Option<Instant>,
}

impl SamplePeers {
    pub(super) fn new(client: Client, node: Arc<dyn HostNode>, history: Arc<Mutex<History>>) -> Self {
        Self { client, node, history, refusals: Mutex::default(), state: tokio::sync::Mutex::default() }
    }

    /// Looks for a console on a node with a lower id, and returns whether there is one.
    pub(super) async fn follow(&self) -> bool {
        self.start(&mut *self.state.lock().await).await;
        let source = self.first_console(|id| id < self.node.id()).await;

        let mut state = self.state.lock().await;
        state.source = source;
        if let Some(source) =
            source.filter(|_| state.series_copied.is_none_or(|at| at.elapsed() >= IDLE_AGE_MAX))
        {
            self.copy(&mut state, source, false).await;
        }
        source.is_some()
    }

    /// Returns whether another node samples, and the history has its current values.
    pub(super) async fn refresh(&self) -> bool {
        let mut state = self.state.lock().await;
        self.start(&mut state).await;
        if let Some(source) = state.source
            && state.current_copied.is_none_or(|at| at.elapsed() >= PAGE_AGE_MAX)
            && !self.copy(&mut state, source, true).await
        {
            state.source = None;
        }
        state.source.is_some()
    }

    /// Takes over the history of any console that has run before this one, and only then answers the others.
    async fn start(&self, state: &mut State) {
        if state.has_started {
            return;
        }
        if let Some(earlier) = self.first_console(|id| id != self.node.id()).await {
            self.copy(state, earlier, true).await;
            state.source = (earlier < self.node.id()).then_some(earlier);
        }

        state.has_started = true;
        let history = Arc::downgrade(&self.history);
        self.node.share_samples(Box::new(move |request| {
            history.upgrade().and_then(|history| answer(&history, request)).unwrap_or_default()
        }));
    }

    async fn first_console(&self, is_candidate: impl Fn(i32) -> bool) -> Option<i32> {
        let cluster = self.client.metadata().refresh(Instant::now() + TIMEOUT).await.ok()?;
        for &id in cluster.brokers.keys() {
            if is_candidate(id) && self.ask(id, &CopyRequest::default()).await.is_some() {
                return Some(id);
            }
        }
        None
    }

    async fn copy(&self, state: &mut State, source: i32, wants_current: bool) -> bool {
        let request = CopyRequest { wants_series: true, since_ms: state.since_ms, wants_current };
        let Some(copy) = self.ask(source, &request).await else { return false };

        state.since_ms = copy.time_ms - OVERLAP_MS;
        state.series_copied = Some(Instant::now());
        if wants_current {
            state.current_copied = state.series_copied;
        }
        copy.apply(&request, &mut self.history.lock());
        true
    }

    /// None if the broker has no running console, or does not answer.
    async fn ask(&self, broker: i32, request: &CopyRequest) -> Option<HistoryCopy> {
        if self.refusals.lock().get(&broker).is_some_and(|at| at.elapsed() < REFUSAL_PAUSE) {
            return None;
        }

        let message = [self.node.samples_request_prefix(), &request.to_bytes(0).ok()?].concat();
        let request =
            SaslAuthenticateRequest { auth_bytes: message.into(), ..SaslAuthenticateRequest::default() };
        let response = timeout(TIMEOUT, Box::pin(self.client.request(&Target::Broker(broker), request)))
            .await
            .ok()?
            .ok()?;
        if response.error_code != 0 {
            self.refusals.lock().insert(broker, Instant::now());
        }
        HistoryCopy::decode(Bytes::copy_from_slice(&response.auth_bytes), 0).ok()
    }
}

fn answer(history: &Mutex<History>, request: &[u8]) -> Option<Bytes> {
    let request = CopyRequest::decode(Bytes::copy_from_slice(request), 0).ok()?;
    let copy = HistoryCopy::of(&history.lock(), &request, now_ms());
    copy.to_bytes(0).ok()
}
