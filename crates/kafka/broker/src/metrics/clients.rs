//! Metrics that clients have pushed.

use std::collections::BTreeMap;

use ottla_telemetry::{Kind, SeriesKey};

use super::exposition::{Exposition, Labels};
use super::table::clients as table;
use crate::broker::Broker;

/// The name of a metric, and whether it is a counter.
type Family<'a> = (&'a str, bool);
/// The index of its client, its series and its value.
type PushedValue<'a> = (usize, &'a SeriesKey, f64);

/// Writes the number of clients, and the metrics that they pushed.
pub(super) fn encode(out: &mut Exposition, broker: &Broker) {
    let now = broker.clock.monotonic();
    let clients = broker.telemetry.with(&broker.metadata.image(), |clients| clients.metrics(now));
    out.gauges(&table::INSTANCES, [(Labels::new(), clients.len() as f64)]);
    // The formats want all values of a metric together, also those of different clients.
    let mut families: BTreeMap<Family<'_>, Vec<PushedValue<'_>>> = BTreeMap::new();
    for (index, client) in clients.iter().enumerate() {
        for (key, value) in client.series() {
            let family = (&*key.name, key.kind == Kind::Counter);
            families.entry(family).or_default().push((index, key, value));
        }
    }
    let ids: Vec<(String, &str)> = clients
        .iter()
        .map(|client| {
            let name = client.client.client_id.as_deref().unwrap_or_default();
            (client.client.instance_id.to_string(), name)
        })
        .collect();
    for ((name, is_counter), values) in families {
        let values = values.iter().map(|(index, key, value)| {
            let (instance, client) = &ids[*index];
            let own = [("client_id", *client), ("client_instance_id", instance.as_str())];
            let pushed = key.labels.iter().map(|(name, value)| (&**name, &**value));
            let pushed = pushed.filter(move |(name, _)| own.iter().all(|(own, _)| own != name));
            (own.into_iter().chain(pushed), *value)
        });
        out.pushed(name, is_counter, values);
    }
}
