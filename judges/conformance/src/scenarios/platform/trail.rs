//! The audit log must have what the visits were denied, and what they have changed.

use std::collections::BTreeMap;

use anyhow::ensure;
use ottla_security::AUDIT_TOPIC;
use serde_json::{Deserializer, Value};

use super::cluster::SecuredCluster;
use super::eventually;

/// What one visit must have left in the trail, at least.
#[derive(Debug, Default)]
pub(super) struct Trace {
    pub(super) user: String,
    pub(super) port: &'static str,
    pub(super) denials: u64,
    pub(super) changes: u64,
}

/// Equal denials are counted at the end of their minute, which only a full run waits for.
pub(super) fn check(cluster: &SecuredCluster, traces: &[Trace], counts_denials: bool) -> anyhow::Result<()> {
    eventually(|| {
        let mut counts = BTreeMap::<[String; 3], u64>::new();
        for event in Deserializer::from_str(&cluster.admin.all_values(&[AUDIT_TOPIC])?).into_iter::<Value>() {
            let event = event?;
            let key =
                [&event["actor"]["user"]["name"], &event["dst_endpoint"]["svc_name"], &event["message"]];
            *counts.entry(key.map(|text| text.as_str().unwrap_or_default().to_owned())).or_default() +=
                event["count"].as_u64().unwrap_or_default();
        }
        let is_missing = |trace: &&Trace| {
            // The console passes requests on to the other ports.
            let found = |message: &str| {
                let is_of_visit = |[user, port, title]: &[String; 3]| {
                    *user == trace.user && (port == trace.port || trace.port == "console") && title == message
                };
                counts.iter().filter(|(key, _)| is_of_visit(key)).map(|(_, count)| count).sum::<u64>()
            };
            let denials = if counts_denials { trace.denials } else { trace.denials.min(1) };
            found("denied") < denials || found("changed") < trace.changes
        };
        let missing: Vec<_> = traces.iter().filter(is_missing).collect();
        ensure!(missing.is_empty(), "the trail lacks events of {missing:?}; it has {counts:?}");
        Ok(())
    })
}
