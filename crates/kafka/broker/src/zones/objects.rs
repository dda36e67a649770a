//! The objects that carry batches between zones: uploads, downloads with their cache, and the sweep.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Shared, try_join_all};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use ottla_object_stores::{Store, StoreError};
use ottla_zones::{ObjectId, Sweep};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::{MARKER, NO_STORE, Running};
use crate::broker::Broker;
use crate::remote::RemoteSettings;

/// A follower that is in sync needs an object within a second or two.
const CACHED: Duration = Duration::from_secs(5);

/// A follower that needs more at once is far behind, and gets its records quicker from the leader.
const DOWNLOADS_MAX: usize = 64;

/// How long after a failure the store is tried again.
const PAUSE: Duration = Duration::from_secs(5);

const TICK: Duration = Duration::from_millis(500);

/// The time for a listing or a deletion, for which no client waits.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(30);
const DELETIONS_AT_ONCE: usize = 8;

type Download = Shared<BoxFuture<'static, Result<Bytes, String>>>;

pub(super) struct Objects {
    store: Store,
    /// Before the name of each.
    prefix: String,
    /// With the number 0.
    first: ObjectId,
    timeout: Duration,
    runtime: Handle,
    cache: Mutex<BTreeMap<ObjectId, (Instant, Download)>>,
    /// The last failure, until a probe has succeeded.
    failure: Mutex<Option<(Instant, String)>>,
    requests: Mutex<BTreeMap<(&'static str, bool), u64>>,
}

impl Objects {
    pub(super) fn open(broker: &Broker, runtime: Handle) -> Result<Self, String> {
        let settings =
            RemoteSettings::of(&broker.config).map_err(|error| error.to_string())?.ok_or(NO_STORE)?.store;
        Ok(Self {
            prefix: format!("{}ottla-zones/{}/", settings.prefix, broker.cluster_id),
            store: Store::open(&settings.without_storage_class()).map_err(|error| error.to_string())?,
            first: ObjectId {
                broker: broker.config.node_id,
                run: RandomState::new().hash_one(broker.now().0).cast_signed(),
                number: 0,
            },
            timeout: Duration::from_millis(
                broker.config.keys.platform.cross_zone_store_timeout_ms.unsigned_abs().into(),
            ),
            runtime,
            cache: Mutex::default(),
            failure: Mutex::default(),
            requests: Mutex::default(),
        })
    }

    pub(super) const fn id(&self, number: i64) -> ObjectId {
        ObjectId { number, ..self.first }
    }

    fn key(&self, name: impl std::fmt::Display) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().as_ref().map(|(_, cause)| cause.clone())
    }

    pub(super) fn works(&self) -> bool {
        self.failure.lock().is_none()
    }

    pub(super) fn counts(&self) -> (BTreeMap<(&'static str, bool), u64>, bool) {
        (self.requests.lock().clone(), !self.works())
    }

    pub(super) fn note_failure(&self, cause: &str) {
        if self.failure.lock().replace((Instant::now(), cause.to_owned())).is_none() {
            tracing::warn!(cause, "the object store is failing, so records are sent between zones directly");
        }
    }

    async fn request<T>(
        &self,
        kind: &'static str,
        limit: Duration,
        request: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, String> {
        let result = match timeout(limit, request).await {
            Ok(result) => result.map_err(|error| error.message),
            Err(_) => Err(format!(
                "the object store has not responded to a {kind} request within {} ms",
                limit.as_millis()
            )),
        };
        *self.requests.lock().entry((kind, result.is_ok())).or_default() += 1;
        result.inspect_err(|cause| self.note_failure(cause))
    }

    /// Returns whether the store has it.
    pub(super) async fn upload(&self, id: ObjectId, bytes: Bytes) -> bool {
        let is_stored =
            self.request("put", self.timeout, self.store.put(&self.key(id), bytes.clone())).await.is_ok();
        self.cache.lock().insert(id, (Instant::now(), std::future::ready(Ok(bytes)).boxed().shared()));
        is_stored
    }

    /// Each object is downloaded once, however many leaders and followers of this broker need it.
    pub(super) async fn download(
        self: &Arc<Self>,
        ids: BTreeSet<ObjectId>,
    ) -> Result<BTreeMap<ObjectId, Bytes>, String> {
        if ids.len() > DOWNLOADS_MAX {
            return Err(format!("the records are spread over too many objects ({})", ids.len()));
        }
        let start = |id| {
            let objects = Arc::clone(self);
            let task = self.runtime.spawn(async move {
                objects.request("get", objects.timeout / 2, objects.store.get(&objects.key(id))).await
            });
            (Instant::now(), task.map(|ended| ended.map_err(|error| error.to_string())?).boxed().shared())
        };
        let downloads: Vec<Download> = {
            let mut cache = self.cache.lock();
            ids.iter().map(|id| cache.entry(*id).or_insert_with(|| start(*id)).1.clone()).collect()
        };
        Ok(ids.into_iter().zip(try_join_all(downloads).await?).collect())
    }

    async fn list(&self) -> Result<Vec<String>, String> {
        let listed = self.request("list", SWEEP_TIMEOUT, self.store.list(&self.prefix)).await?;
        Ok(listed
            .into_iter()
            .filter_map(|(key, _)| Some(key.strip_prefix(&self.prefix)?.to_owned()))
            .collect())
    }

    async fn delete(&self, names: Vec<String>) -> Result<(), String> {
        let delete = async |name: String| {
            self.request("delete", SWEEP_TIMEOUT, self.store.delete(&self.key(name))).await
        };
        stream::iter(names).map(delete).buffer_unordered(DELETIONS_AT_ONCE).try_collect().await
    }

    /// Tries all that the way through the store needs, so that no producer has to find out. Without listings and deletions, objects would
    /// stay for ever.
    async fn probe(&self) -> Result<(), String> {
        let name = self.id(-1);
        self.request("put", self.timeout, self.store.put(&self.key(name), Bytes::from_static(b"probe")))
            .await?;
        self.request("get", self.timeout / 2, self.store.get(&self.key(name))).await?;
        self.request("list", self.timeout, self.store.list(&self.key(name))).await?;
        self.delete(vec![name.to_string()]).await
    }
}

/// Forgets what is old, finds out when the store works again, and sweeps it. Never ends.
pub(super) async fn tend(running: &Running, broker: &Broker) {
    let forget = async {
        loop {
            sleep(TICK).await;
            running.references.lock().expire(running.now());
            if let Some(objects) = &running.objects {
                objects.cache.lock().retain(|_, (added, _)| added.elapsed() < CACHED);
            }
        }
    };
    match &running.objects {
        Some(objects) => _ = tokio::join!(forget, sweep(running, objects, broker)),
        None => forget.await,
    }
}

async fn sweep(running: &Running, objects: &Objects, broker: &Broker) {
    let (mut sweep, mut due) = (Sweep::new(broker.config.node_id), 0);
    let (mut is_marked, mut is_empty) = (false, false);
    loop {
        let is_needed = !is_empty
            || broker.partitions.topics().iter().any(|topic| topic.state.settings().crosses_by_store);
        let partitions = Arc::clone(&broker.partitions);
        if is_needed != is_marked
            && spawn_blocking(move || partitions.set_marker(MARKER, is_needed)).await.unwrap_or(false)
        {
            is_marked = is_needed;
        }
        // A topic that has the key may upload at any time.
        is_empty &= !is_needed;
        sleep(TICK).await;
        let failed = objects.failure.lock().as_ref().map(|(failed, _)| *failed);
        if let Some(failed) = failed {
            if failed.elapsed() >= PAUSE && objects.probe().await.is_ok() {
                *objects.failure.lock() = None;
                tracing::info!(
                    "the object store has recovered, and cross-zone records are sent through it again"
                );
            }
            continue;
        }
        let orders: BTreeSet<_> = broker.metadata.image().erasures().iter().map(|order| order.id).collect();
        let follows_erasure = !orders.is_subset(&running.swept_orders.lock());
        if !follows_erasure && running.now() < due {
            continue;
        }
        // Uploads that have begun end first, and then followers get the time to download them.
        let pause = if follows_erasure { objects.timeout } else { Duration::ZERO };
        sleep(pause).await;
        let Ok(listed) = objects.list().await else { continue };
        is_empty = listed.is_empty();
        sleep(pause).await;
        if objects.delete(sweep.due(running.now(), listed, follows_erasure)).await.is_ok() {
            *running.swept_orders.lock() = orders;
            due = running.now() + Sweep::INTERVAL_MS;
        }
    }
}
