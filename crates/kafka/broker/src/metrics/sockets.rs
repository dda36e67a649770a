//! Metrics of connections and of the memory for requests: `kafka.server:type=socket-server-metrics` and
//! `kafka.network:type=SocketServer`.

use std::time::Duration;

use super::exposition::{Exposition, Labels};
use super::table::connections as table;
use crate::gates::{Gates, ListenerNumbers};

/// Writes the metrics of connections. `now` is the time since the node's start.
pub(super) fn encode(out: &mut Exposition, gates: &Gates, now: Duration) {
    let numbers = gates.both().map(|gate| gate.numbers());
    let listeners: Vec<&ListenerNumbers> = numbers.iter().flat_map(|gate| &gate.listeners).collect();
    connections(out, &listeners);
    accepting(out, numbers.iter().map(|gate| gate.per_second).sum(), &listeners, now);
    let (used, available) = gates.memory().numbers().unwrap_or((0, usize::MAX));
    let memory = |bytes: usize| [(Labels::new(), bytes as f64)];
    out.gauges(&table::MEMORY_USED, memory(used));
    out.gauges(&table::MEMORY_AVAILABLE, memory(available));
}

fn labels(listener: &ListenerNumbers) -> Labels {
    vec![("listener", listener.name.to_string())]
}

fn connections(out: &mut Exposition, listeners: &[&ListenerNumbers]) {
    let open = listeners.iter().map(|listener| (labels(listener), listener.open as f64));
    out.gauges(&table::OPEN, open);
    let opened = listeners.iter().map(|listener| (labels(listener), listener.opened));
    out.counters(&table::OPENED, opened);
    let closed = listeners.iter().map(|listener| (labels(listener), listener.opened - listener.open as u64));
    out.counters(&table::CLOSED, closed);
}

fn accepting(out: &mut Exposition, per_second: f64, listeners: &[&ListenerNumbers], now: Duration) {
    let rates = listeners.iter().map(|listener| (labels(listener), listener.per_second));
    let rates = std::iter::once((Labels::new(), per_second)).chain(rates);
    out.gauges(&table::ACCEPT_RATE, rates);
    let waits = listeners.iter().filter_map(|listener| Some((labels(listener), listener.wait_ms?)));
    out.gauges(&table::ACCEPT_THROTTLE_TIME, waits);
    let share = |listener: &ListenerNumbers| listener.blocked.as_secs_f64() / now.as_secs_f64().max(1e-3);
    let blocked = listeners.iter().map(|listener| (labels(listener), share(listener)));
    out.gauges(&table::ACCEPTOR_BLOCKED, blocked);
}
