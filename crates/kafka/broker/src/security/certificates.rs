//! The certificates at all ports of a node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_config::{ListenerName, ServerConfig};
use ottla_controller::incidents::CertificateProblem;
use ottla_tls::{StoreStatus, StoreWatch};
use ottla_wire::KafkaString;
use parking_lot::Mutex;

use super::listener::{ListenerSecurity, PROBES, tls_settings};
use super::node_logins::controller_listener;

/// How often the stores are checked, besides at handshakes.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The stores of each listener and service with TLS. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Certificates(Arc<Mutex<BTreeMap<String, StoreWatch>>>);

impl Certificates {
    /// Watches the stores of a port, instead of its earlier ones.
    pub fn watch(&self, port: &str, stores: StoreWatch) {
        self.0.lock().insert(port.to_owned(), stores);
    }

    /// Watches the stores that the configuration has for a port. If they cannot be read, the port itself says so.
    pub fn watch_configured(&self, config: &ServerConfig, port: &str) {
        let stores = ListenerName::new(port).and_then(|name| tls_settings(config, &name).ok()?.watch().ok());
        if let Some(stores) = stores {
            self.watch(port, stores);
        }
    }

    /// Watches the listeners, of which some may be `open`, the probes, and the connections to controllers.
    pub fn watch_listeners(&self, config: &ServerConfig, open: &[Arc<ListenerSecurity>]) {
        let listeners = &config.listeners;
        let own = listeners.listeners.iter().map(|endpoint| endpoint.listener.clone());
        let uses_tls = |name: &ListenerName| {
            listeners.security_protocols.get(name).is_some_and(|protocol| protocol.uses_tls())
        };
        for name in own.chain(controller_listener(config)).filter(uses_tls) {
            match open.iter().find(|open| open.endpoint.listener == name).and_then(|open| open.stores()) {
                Some(stores) => self.watch(name.as_str(), stores),
                None => self.watch_configured(config, name.as_str()),
            }
        }
        if config.keys.metrics.ottla_probes_listener.as_deref().is_some_and(|list| list.contains("https://"))
        {
            self.watch_configured(config, PROBES);
        }
    }

    /// The state of each port's stores. Reads their files.
    pub fn check(&self) -> Vec<(String, StoreStatus)> {
        let ports = self.0.lock().clone();
        ports.into_iter().map(|(port, stores)| (port, stores.check())).collect()
    }

    /// Each problem once, however many ports share it. Reads the files.
    pub fn problems(&self, now_ms: i64) -> Vec<CertificateProblem> {
        let mut found: BTreeMap<(String, bool), Vec<KafkaString>> = BTreeMap::new();
        for (port, StoreStatus { certificates, failure }) in self.check() {
            let ends =
                certificates.iter().filter_map(|end| Some((end.warning(now_ms)?, end.is_over(now_ms))));
            for problem in ends.chain(failure.map(|text| (text, false))) {
                found.entry(problem).or_default().push(port.as_str().into());
            }
        }
        found
            .into_iter()
            .map(|((text, is_expired), ports)| CertificateProblem { text: text.into(), is_expired, ports })
            .collect()
    }

    /// Makes ports without new connections warn in the log, too.
    pub async fn check_forever(self) {
        loop {
            if !self.0.lock().is_empty() {
                let certificates = self.clone();
                // The check logs what it finds.
                let _ = tokio::task::spawn_blocking(move || certificates.check()).await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}
