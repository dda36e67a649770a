//! Collects all metrics of a node when they are read.

use super::exposition::{Exposition, Format, Labels};
use super::table::node;
use super::{clients, controller, mirrors, partitions, remote, shares, sockets};
use crate::broker::Broker;
use crate::mirror;

/// All metrics, in a format that Prometheus reads.
pub(crate) fn text(broker: &Broker, format: Format) -> String {
    let mut out = Exposition::new(format);
    let now = broker.clock.monotonic();
    whole_node(&mut out, broker.idle_share.value(now));
    health(&mut out, broker);
    controller::encode(&mut out, broker);
    broker.requests.encode(&mut out, now);
    sockets::encode(&mut out, &broker.gates, now);
    clients::encode(&mut out, broker);
    partitions::encode(&mut out, broker);
    shares::encode(&mut out, &broker.shares);
    broker.services.encode(&mut out);
    mirrors::encode(&mut out, &mirror::status(broker));
    remote::encode(&mut out, &broker.partitions);
    out.finish()
}

/// Writes the node's state, and the idle share of its IO threads, which do the work of Kafka's two thread pools.
fn whole_node(out: &mut Exposition, idle_share: f64) {
    /// Kafka's number of the state RUNNING. In any other state a node serves no client.
    const RUNNING: f64 = 3.0;
    let values =
        [(&node::STATE, RUNNING), (&node::HANDLER_IDLE, idle_share), (&node::NETWORK_IDLE, idle_share)];
    for (metric, value) in values {
        out.gauges(metric, [(Labels::new(), value)]);
    }
}

fn health(out: &mut Exposition, broker: &Broker) {
    let observed = broker.health.observation();
    out.gauges(&node::SILENT_BROKERS, [(Labels::new(), observed.silent.len() as f64)]);
    out.gauges(&node::STALLED_DISK, [(Labels::new(), f64::from(u8::from(observed.has_stalled_disk)))]);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_wire::ErrorCode;
    use ottla_wire::api::ApiKey;

    use super::*;
    use crate::metrics::metric::{Kind, Metric};
    use crate::metrics::table::{FAMILIES, connections, connectors, services};
    use crate::metrics::{HandledRequest, RequestTimes};
    use crate::testing::Rig;

    /// Names and labels of all values.
    fn exposed(text: &str) -> impl Iterator<Item = (&str, Vec<&str>)> {
        text.lines().filter(|line| !line.starts_with('#')).map(|line| {
            let (name, rest) = line.split_once(['{', ' ']).unwrap();
            let labels = rest.split_once('}').map_or("", |(labels, _)| labels);
            (name, labels.split(',').filter_map(|label| Some(label.split_once('=')?.0)).collect())
        })
    }

    #[test]
    fn exported_metrics_are_those_of_the_table() {
        let rig = Rig::new();
        rig.create_topic(1);
        rig.append(0, 3);
        rig.partition(0).flush(ottla_record::Offset(3), rig.broker.now()).unwrap();
        let (of, times) = (ApiKey::Fetch.into(), RequestTimes::default());
        rig.broker.requests.ended([HandledRequest { of, version: 12, bytes: 100, times, successes: 1 }]);
        rig.broker.requests.fetched(false, std::iter::once(ErrorCode::None));
        let of_connectors = |metric: &&Metric| {
            let labels = metric.labels.iter().map(|label| (*label, "a".to_owned())).collect();
            (&*metric.exported().leak(), labels, 1.0)
        };
        let samples = move || {
            connectors::FAMILY.metrics.iter().chain(services::FAMILY.metrics).map(of_connectors).collect()
        };
        rig.broker.services.read_from(Box::new(samples));
        rig.broker.shares.dead_letters.count(&"g".into(), Some(1));
        mirror::tests::follow(&rig);
        let tiered = crate::remote::tests::after_a_remote_read();
        let text = text(&rig.broker, Format::Text) + &text(&tiered.broker, Format::Text);
        let metrics: Vec<&Metric> =
            FAMILIES.iter().flat_map(|family| family.metrics.iter().copied()).collect();
        let mut missing: BTreeSet<&str> = metrics.iter().map(|metric| metric.name).collect();
        for (name, labels) in exposed(&text) {
            let is_of = |metric: &&&Metric| {
                let is_count = metric.kind == Kind::Summary && name == format!("{}_count", metric.name);
                name == metric.exported() || is_count
            };
            let metric = metrics.iter().find(is_of).unwrap_or_else(|| panic!("{name} is not in the table"));
            assert!(labels.iter().all(|label| metric.labels.contains(label)), "{name}: {labels:?}");
            missing.remove(metric.name);
        }
        // No connection was delayed.
        assert_eq!(missing, BTreeSet::from([connections::ACCEPT_THROTTLE_TIME.name]));
    }
}
