//! The IO of mirrors: this broker's part in following other clusters. `ottla_mirror` has the decisions.
//!
//! A thread starts with the first mirror. For each mirror it copies the [`records`] of the partitions that this broker leads, and the
//! `offsets` of the groups that it coordinates. The live broker with the lowest id also copies `topics`, rules, ACLs and `erasures`.

mod erasures;
mod offsets;
pub mod records;
mod requests;
mod restore;
mod source;
pub mod status;
mod survey;
mod topics;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use ottla_controller::image::{MetadataDelta, MetadataImage};
use ottla_mirror::{Link, Settings};
use ottla_quorum::metadata::follower::MetadataPublisher;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::task::AbortHandle;

use crate::broker::Broker;
pub use requests::{handle, is_for_controller};
pub use restore::append_restored;
use source::Source;
pub(crate) use status::status;
use status::{LinkState, Work};

/// How long a mirror waits before it reads its key stores again, if that has failed.
pub const SETUP_BACKOFF: Duration = Duration::from_secs(5);

/// The mirrors of a broker.
#[derive(Default)]
pub struct Mirrors {
    /// The newest image that the partitions have applied, as far as it concerns mirrors.
    pub image: watch::Sender<Arc<MetadataImage>>,
    pub states: Mutex<BTreeMap<String, Arc<LinkState>>>,
}

/// Passes the metadata to the thread of the mirrors, which ends with it.
pub struct MirrorPublisher {
    broker: Arc<Broker>,
    /// Whether the metadata have reached this start of the broker. Older ones may have a mirror that was promoted since.
    is_current: bool,
    thread: Option<(oneshot::Sender<Infallible>, JoinHandle<()>)>,
}

impl MirrorPublisher {
    pub fn new(broker: &Arc<Broker>) -> Self {
        Self { broker: Arc::clone(broker), is_current: false, thread: None }
    }

    fn start_thread(&mut self) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let ((stop, stopped), broker) = (oneshot::channel(), Arc::clone(&self.broker));
        let work = move || {
            runtime.block_on(async {
                tokio::select! {
                    () = run_links(&broker) => {}
                    _ = stopped => {}
                }
            });
            // The lookup of a source's name may take long, and does not use the logs.
            runtime.shutdown_background();
        };
        self.thread = Some((stop, thread::Builder::new().name("ottla-mirror".to_owned()).spawn(work)?));
        Ok(())
    }
}

impl MetadataPublisher for MirrorPublisher {
    fn apply(&mut self, delta: &MetadataDelta) {
        let (image, broker) = (&delta.image, Arc::clone(&self.broker));
        if !image.mirrors().is_empty() {
            broker.producer_ids.discard_below(image.mirrors().first_producer_id());
        }
        let was_current = self.is_current;
        let registration = image.cluster().broker(broker.config.node_id);
        self.is_current |=
            registration.is_some_and(|own| own.epoch == broker.controller.broker_epoch() && !own.fenced);
        if !self.is_current || (image.mirrors().is_empty() && self.thread.is_none()) {
            return;
        }
        let has_news = !was_current
            || delta.previous.mirrors() != image.mirrors()
            || delta.changed_partitions().next().is_some()
            || delta.changed_configs().next().is_some()
            || delta.deleted_topics().next().is_some();
        if has_news {
            broker.mirrors.image.send_replace(Arc::clone(image));
        }
        if self.thread.is_none()
            && let Err(error) = self.start_thread()
        {
            tracing::error!(%error, "cannot start the thread for mirrors");
        }
    }
}

impl Drop for MirrorPublisher {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // A panic is logged already.
            let _ = thread.join();
        }
    }
}

/// Keeps a task running for each mirror, and replaces it when the settings change.
pub async fn run_links(broker: &Arc<Broker>) {
    let mut images = broker.mirrors.image.subscribe();
    let mut tasks: BTreeMap<String, (Settings, AbortHandle)> = BTreeMap::new();
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        let wanted: BTreeMap<&str, Settings> =
            image.mirrors().iter().map(|(name, link)| (name, link.settings())).collect();
        for (name, (_, task)) in
            tasks.extract_if(.., |name, (settings, _)| wanted.get(name.as_str()) != Some(settings))
        {
            task.abort();
            broker.mirrors.states.lock().remove(&name);
            tracing::info!(mirror = name, "no longer following");
        }
        for (name, settings) in wanted {
            tasks.entry(name.to_owned()).or_insert_with(|| {
                tracing::info!(mirror = name, source = settings.source(), "following another cluster");
                let state = Arc::new(LinkState::new(name, &broker.clock));
                broker.mirrors.states.lock().insert(name.to_owned(), Arc::clone(&state));
                let task = LinkTask {
                    broker: Arc::clone(broker),
                    name: name.to_owned(),
                    settings: settings.clone(),
                    state,
                };
                (settings, tokio::spawn(task.run()).abort_handle())
            });
        }
        if images.changed().await.is_err() {
            return;
        }
    }
}

/// What the parts of one mirror share.
pub struct LinkTask {
    broker: Arc<Broker>,
    name: String,
    settings: Settings,
    state: Arc<LinkState>,
}

impl LinkTask {
    async fn run(self) {
        if self.settings.backup.is_some() {
            return records::end_transactions(&self).await;
        }
        // Fetches wait at the source, so they get connections of their own. Without a client a promotion must still be possible.
        let (for_records, for_others) = (self.source(), self.source());
        tokio::join!(records::run(&self, for_records), records::end_transactions(&self), async {
            let source = tokio::select! {
                source = for_others => source,
                never = offsets::attempt_nothing(&self) => match never {},
            };
            tokio::join!(
                topics::run(&self, &source),
                offsets::run(&self, &source),
                erasures::run(&self, &source)
            )
        });
    }

    async fn source(&self) -> Source {
        loop {
            let source = Source::new(&self.settings);
            let node = self.broker.config.node_id;
            self.state.report(
                Work::Setup,
                source.as_ref().err().map(|error| format!("broker {node} cannot connect: {error}")),
            );
            match source {
                Ok(source) => return source,
                Err(_) => tokio::time::sleep(SETUP_BACKOFF).await,
            }
        }
    }

    fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.broker.mirrors.image.borrow())
    }

    /// The mirror in the newest image; an empty one while its task is about to end.
    fn link(&self) -> Arc<Link> {
        self.image().mirrors().link(&self.name).cloned().unwrap_or_default()
    }

    /// Waits for the next command of an operator.
    async fn generation_after(&self, generation: i64) {
        let is_later = |image: &Arc<MetadataImage>| {
            image.mirrors().link(&self.name).map_or(0, |link| link.generation()) != generation
        };
        // The sender lives as long as the broker.
        let _ = self.broker.mirrors.image.subscribe().wait_for(is_later).await;
    }
}
