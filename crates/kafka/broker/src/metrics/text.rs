//! Collects all metrics of a node when they are read.

use ottla_controller::incidents::IncidentReport;
use ottla_controller::scrub::ScrubReport;
use ottla_record::Timestamp;

use super::exposition::{Exposition, Format, Labels};
use super::table::{logs, node};
use super::{clients, controller, mirrors, partitions, remote, shares, sockets, zones};
use crate::broker::Broker;
use crate::mirror;

/// All metrics, in a format that Prometheus reads.
pub fn text(broker: &Broker, format: Format) -> String {
    let mut out = Exposition::new(format);
    let now = broker.clock.monotonic();
    whole_node(&mut out, broker.idle_share.value(now));
    health(&mut out, broker);
    incidents(&mut out, broker);
    controller::encode(&mut out, broker);
    broker.requests.encode(&mut out, now);
    sockets::encode(&mut out, &broker.gates, now);
    clients::encode(&mut out, broker);
    partitions::encode(&mut out, broker);
    shares::encode(&mut out, &broker.shares);
    broker.services.encode(&mut out);
    mirrors::encode(&mut out, &mirror::status(broker));
    remote::encode(&mut out, &broker.partitions);
    if let Some(counts) = broker.partitions.zones.counts() {
        zones::encode(&mut out, counts);
    }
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

fn repairs(out: &mut Exposition, broker: &Broker, report: &ScrubReport) {
    let repairs = broker.partitions.repairs();
    let counters = [
        (&logs::CORRUPT_SEGMENTS, repairs.corrupt_segments.value()),
        (&logs::REPAIRS, report.repairs.unsigned_abs()),
        (&logs::REPAIRED_BYTES, repairs.copied_bytes.value()),
        (&logs::SCRUBBED_BYTES, report.verified_bytes.unsigned_abs()),
    ];
    for (metric, value) in counters {
        out.counters(metric, [(Labels::new(), value)]);
    }

    let gauges = [
        (&logs::DAMAGED_REPLICAS, Some(report.damaged.len() as f64)),
        (&logs::QUARANTINE_BYTES, Some(report.quarantine_bytes as f64)),
        (&logs::SCRUB_TIME, Some(report.last_pass_ms as f64 / 1000.0)),
        (
            &logs::FILES_USED,
            (report.files_max > 0).then(|| report.files_needed as f64 / report.files_max as f64),
        ),
    ];
    for (metric, value) in gauges {
        out.gauges(metric, value.map(|value| (Labels::new(), value)));
    }
}

fn incidents(out: &mut Exposition, broker: &Broker) {
    let now_ms = broker.clock.now_ms();
    let losses = IncidentReport::of(&broker.metadata.image(), Timestamp(now_ms), |_| true).losses;
    let report = broker.partitions.scrub_report(|_| true).without(&losses);
    out.gauges(&node::RECENT_LOSSES, [(Labels::new(), (losses.len() + report.lost.len()) as f64)]);
    repairs(out, broker, &report);

    let directory =
        broker.identities.directory.as_ref().map(|directory| directory.state()).unwrap_or_default();
    let doubtful = directory.snapshot.groups.values().filter(|group| !group.problem.is_empty());
    let (waiting, delay) = broker.audit.backlog(&broker.metadata.image());
    for (metric, value) in [
        (&node::DIRECTORY_DOWN, f64::from(directory.failure.is_some())),
        (&node::DIRECTORY_AGE, directory.read_ms.map_or(0.0, |read_ms| (now_ms - read_ms) as f64 / 1000.0)),
        (&node::DIRECTORY_PROBLEMS, doubtful.count() as f64),
        (&node::AUDIT_WAITING, waiting as f64),
        (&node::AUDIT_DELAY, delay.as_secs_f64()),
    ] {
        out.gauges(metric, [(Labels::new(), value)]);
    }

    let ports = broker.certificates.check();
    let left = ports.iter().filter_map(|(port, stores)| {
        Some((
            vec![("listener", port.clone())],
            (stores.certificates.first()?.end_ms - now_ms) as f64 / 1000.0,
        ))
    });
    out.gauges(&node::CERTIFICATE_LEFT, left);
    let due =
        ports.iter().filter(|(_, stores)| stores.certificates.iter().any(|end| end.warning_ms <= now_ms));
    out.gauges(&node::CERTIFICATE_DUE, [(Labels::new(), due.count() as f64)]);
    let refused = ports.iter().filter(|(_, stores)| stores.failure.is_some());
    out.gauges(&node::CERTIFICATE_REFUSED, [(Labels::new(), refused.count() as f64)]);
}
