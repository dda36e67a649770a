//! Builds and removes the indexes of the tasks in this process, on one thread at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use ottla_sql::state::{Committed, SortKeys};

use super::{Build, View};
use crate::server::engine::Engine;

/// How often the builder looks for tasks that have come to this process.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long it works before it looks again.
const SLICE: Duration = Duration::from_millis(200);

type Wanted = Arc<[Arc<dyn SortKeys>]>;

/// Never ends.
pub(super) async fn run(engine: &Engine) {
    loop {
        let mut tasks = Vec::new();
        for view in engine.views.all() {
            // A replacement must have its indexes when it takes over.
            for build in view.builds() {
                let stores = build.running(engine).map(|job| job.stores.all()).unwrap_or_default();
                if !stores.is_empty() {
                    let wanted = wanted(&view, build).await;
                    tasks.extend(stores.into_values().map(|entries| (entries, Arc::clone(&wanted))));
                }
            }
        }

        let has_more =
            !tasks.is_empty() && tokio::task::spawn_blocking(|| work(tasks)).await.unwrap_or(false);
        if !has_more {
            let _ = tokio::time::timeout(INTERVAL, engine.views.indexes_changed.notified()).await;
        }
    }
}

async fn wanted(view: &View, build: &Build) -> Wanted {
    let Ok(circuit) = build.job.circuit().await else { return Wanted::default() };
    let needs_key = view.current.needs_key_index.load(Ordering::Relaxed);
    build.needs_key_index.fetch_or(needs_key, Ordering::Relaxed);

    let key = build.definition().shape.key.as_ref().filter(|_| needs_key);
    let columns = view.indexes.iter().map(|index| &index.columns).chain(key);
    columns.filter_map(|columns| circuit.index(columns).ok()).collect()
}

/// Gives the tasks turns, so that a large index does not delay a small one. Returns whether work is left.
fn work(mut tasks: Vec<(Committed, Wanted)>) -> bool {
    let start = Instant::now();
    while !tasks.is_empty() && start.elapsed() < SLICE {
        tasks.retain(|(entries, wanted)| {
            // The task has moved, or its runner meets the same error and reports it.
            entries
                .build_indexes(wanted)
                .inspect_err(|error| tracing::debug!(%error, "cannot build an index"))
                == Ok(true)
        });
    }
    !tasks.is_empty()
}
