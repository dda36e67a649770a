//! Measures the logs that databases keep for connectors, also for stopped ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::membership::Assignment;
use super::rights::Owner;
use super::worker::Worker;

/// How often the leader of the workers measures them.
const INTERVAL: Duration = Duration::from_secs(60);

/// How long a database may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps the metrics up to date while this worker leads. Other workers have none, or sums would count logs twice.
pub(super) async fn follow(worker: Arc<Worker>, assignment: watch::Receiver<Assignment>) {
    loop {
        let leads = assignment.borrow().leads.is_some();
        let names: Vec<String> =
            worker.state.read().connectors.names().filter(|_| leads).map(str::to_owned).collect();
        let logs = measure(&worker, &names).await;
        worker.config.metrics.set_retained_logs(logs);
        tokio::time::sleep(if leads { INTERVAL } else { TIMEOUT }).await;
    }
}

/// Bytes of log by connector. Connectors whose database does not answer are left out.
pub(super) async fn measure(worker: &Worker, names: &[String]) -> BTreeMap<String, u64> {
    let mut asking = JoinSet::new();
    let connectors = worker.state.read().connectors.clone();
    for name in names {
        let Some(entry) = connectors.get(name) else { continue };
        if Owner::read(entry.owner.as_deref()).check_node(&worker.config, &entry.settings).is_err() {
            continue;
        }
        let class = entry.settings.get("connector.class").and_then(|class| {
            // Java's worker runs some connectors of these classes, too.
            worker.config.plugins.connector(class)
        });
        let reader = worker
            .config
            .retained_logs
            .iter()
            .find(|log| class.is_some_and(|class| class.class == log.class));
        let (Some(reader), Ok(settings)) = (reader, worker.config.resolved(&entry.settings)) else {
            continue;
        };
        let (name, read) = (name.clone(), reader.read);
        asking.spawn(async move { (name, timeout(TIMEOUT, read(settings)).await) });
    }
    let mut logs = BTreeMap::new();
    while let Some(answer) = asking.join_next().await {
        match answer {
            Ok((name, Ok(Ok(Some(bytes))))) => drop(logs.insert(name, bytes)),
            Ok((connector, Ok(Err(error)))) => {
                tracing::debug!(connector, ?error, "cannot measure the size of the database's retained log")
            }
            _ => {}
        }
    }
    logs
}
