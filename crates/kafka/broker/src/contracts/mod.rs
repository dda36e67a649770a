//! Contracts: a leader refuses, or counts, the records that break the schema of their topic.
//!
//! An [`Inspection`] looks at the records while their batch is validated. If a schema may be missing only because the node's copy of the
//! registry is behind, the request waits until that has caught up, and inspects the batch again.

mod breaches;
mod inspection;
mod refused_batches;
mod rules;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_contract::SchemaSource;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

pub(crate) use self::breaches::Breaches;
pub use self::inspection::{Finding, Inspection, Verdict};
pub(crate) use self::refused_batches::RefusedBatches;
pub use self::rules::TopicContract;

/// How long a request waits for the schemas. Clients wait 30 s for its response.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Topics that only warn are in use, so their requests wait for the schemas at most this long.
const WARNING_TIMEOUT: Duration = Duration::from_millis(500);

/// After a wait in vain, requests do not wait for this long. Nor do those that only warn after any wait.
pub const PAUSE: Duration = Duration::from_secs(5);

/// What a request knows of the node's copy of the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Freshness {
    /// It may be behind.
    Unknown,
    /// It has caught up since the request came.
    Fresh,
    /// It has not, for this reason.
    Unreadable(String),
}

/// The schemas of a node.
#[derive(Default)]
pub struct Contracts {
    source: OnceLock<Arc<dyn SchemaSource>>,
    /// The end and result of the last wait of a request that only warns, and of one that may refuse.
    last_waits: Mutex<[Option<(Instant, Freshness)>; 2]>,
}

impl Contracts {
    pub fn set_source(&self, source: Arc<dyn SchemaSource>) {
        let _ = self.source.set(source);
    }

    /// What stands in for a wait during the pause after the last one.
    fn paused(&self, may_refuse: bool) -> Option<Freshness> {
        let (end, freshness) = self.last_waits.lock()[usize::from(may_refuse)].clone()?;
        (end.elapsed() < PAUSE && !(may_refuse && freshness == Freshness::Fresh)).then_some(freshness)
    }

    /// Waits until the copy has all schemas that were registered before.
    pub async fn catch_up(&self, may_refuse: bool) -> Freshness {
        let Some(source) = self.source.get() else {
            return Freshness::Unreadable(
                "this node does not read the schema registry, or has not started to yet".to_owned(),
            );
        };
        let freshness =
            match timeout(if may_refuse { CATCH_UP_TIMEOUT } else { WARNING_TIMEOUT }, source.catch_up())
                .await
            {
                Ok(Ok(())) => Freshness::Fresh,
                Ok(Err(why)) => Freshness::Unreadable(why),
                Err(_) => Freshness::Unreadable("timed out while reading the topic _schemas".to_owned()),
            };
        self.last_waits.lock()[usize::from(may_refuse)] = Some((Instant::now(), freshness.clone()));
        freshness
    }
}
