//! Samples the values for graphs every ten seconds: end offsets, committed offsets, and values of the node.

use std::sync::Arc;
use std::time::Duration;

use ottla_io::now_ms;

use super::access::ClusterAccess;
use super::config::HostNode;
use super::sessions::Sessions;
use super::traffic;
use crate::core::history::{Number, STEP_MS};

/// Takes samples for as long as it is polled.
pub(super) async fn run(sessions: Arc<Sessions>, node: Option<Arc<dyn HostNode>>) {
    let mut ticks = tokio::time::interval(Duration::from_millis(STEP_MS.unsigned_abs()));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let numbers = node.as_ref().map(|node| node.numbers()).unwrap_or_default();
        for access in sessions.accesses() {
            record(&access, &numbers, now_ms());
            // A failure leaves a gap in the graphs.
            access.look_at_groups().await;
            traffic::measure(&access).await;
        }
    }
}

fn record(access: &ClusterAccess, node: &[(&'static str, f64)], now: i64) {
    let mut history = access.history.lock();
    history.forget_old(now);
    node.iter().for_each(|(name, value)| history.put(Number::Node(name), now, *value));
}
