//! The client's view of the cluster, which a task keeps up to date.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_wire::{ErrorCode, KafkaString};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

mod cluster;
mod merge;
#[cfg(test)]
mod tests;
mod updater;
mod wanted;

pub use cluster::{Broker, Cluster, PartitionMetadata, TopicMetadata};
pub use merge::LeaderHint;

use crate::config::ClientConfig;
use crate::error::ClientError;
use crate::net::Pool;
use merge::Answer;
use updater::Updater;
use wanted::Wanted;

/// Options for a client's metadata.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MetadataOptions {
    /// Whether metadata requests may create topics.
    pub(crate) allow_auto_create: bool,
    /// Topics that are unused for this time are removed from the view.
    pub(crate) topic_idle: Option<Duration>,
}

/// A client's view of the cluster: nodes, topics and partition leaders.
///
/// A task refreshes it on demand and after `metadata.max.age.ms`.
#[derive(Debug)]
pub struct Metadata {
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    view: watch::Sender<View>,
    wanted: Mutex<Wanted>,
    asked: Notify,
    questions: Mutex<Questions>,
}

/// Numbers of the latest requests.
#[derive(Debug, Clone, Copy, Default)]
struct Questions {
    latest: u64,
    /// The latest request that includes new topics; it is not delayed.
    about_new: u64,
}

#[derive(Debug, Clone, Default)]
struct View {
    cluster: Arc<Cluster>,
    /// The number of the latest request with a response.
    answered: u64,
    last_error: Option<ClientError>,
}

impl View {
    /// The reason why no node was found, if it is permanent: an unknown host name, or a port that is not a broker's.
    fn hopeless(&self) -> Option<&ClientError> {
        self.last_error.as_ref().filter(|error| self.cluster.version == 0 && !error.is_retriable())
    }
}

impl Shared {
    fn cluster(&self) -> Arc<Cluster> {
        Arc::clone(&self.view.borrow().cluster)
    }

    fn goal(&self) -> u64 {
        self.questions.lock().latest
    }

    fn is_asked(&self) -> bool {
        self.goal() > self.view.borrow().answered
    }

    /// Requests an update and returns its number.
    fn ask(&self) -> u64 {
        let mut questions = self.questions.lock();
        questions.latest += 1;
        self.asked.notify_one();
        questions.latest
    }

    /// Requests an update because of new topics.
    fn ask_about_new(&self) {
        let mut questions = self.questions.lock();
        questions.latest += 1;
        questions.about_new = questions.latest;
        self.asked.notify_one();
    }

    /// Whether topics were added since the request with this number.
    fn has_new_since(&self, goal: u64) -> bool {
        self.questions.lock().about_new > goal
    }

    /// Merges a response into the current view, which may have new leaders since the request was sent.
    fn succeed(&self, goal: u64, answer: &Answer) -> Arc<Cluster> {
        self.view.send_modify(|view| {
            let cluster = Arc::new(view.cluster.after(answer));
            *view = View { cluster, answered: goal, last_error: None };
        });
        self.cluster()
    }

    fn fail(&self, error: ClientError) {
        self.view.send_modify(|view| view.last_error = Some(error));
    }
}

impl Metadata {
    pub(crate) fn start(config: &Arc<ClientConfig>, pool: &Arc<Pool>, options: MetadataOptions) -> Self {
        let shared = Arc::new(Shared {
            view: watch::Sender::new(View::default()),
            wanted: Mutex::new(Wanted::new(options.topic_idle)),
            asked: Notify::new(),
            questions: Mutex::new(Questions::default()),
        });
        let updater = Updater {
            shared: Arc::clone(&shared),
            pool: Arc::clone(pool),
            config: Arc::clone(config),
            allow_auto_create: options.allow_auto_create,
        };
        Self { shared, task: tokio::spawn(updater.run()) }
    }

    /// The current view; empty before the first response.
    pub fn cluster(&self) -> Arc<Cluster> {
        self.shared.cluster()
    }

    /// Adds a topic to the view. If it is new, its metadata is requested at once.
    pub fn want(&self, topic: &KafkaString) {
        if self.shared.wanted.lock().add(topic, Instant::now()) {
            self.shared.ask_about_new();
        }
    }

    /// Limits the view to these topics.
    pub fn want_only(&self, topics: impl IntoIterator<Item = KafkaString>) {
        if self.shared.wanted.lock().set(topics, Instant::now()) {
            self.shared.ask_about_new();
        }
    }

    /// Extends the view to all topics.
    pub fn want_all(&self) {
        if self.shared.wanted.lock().set_all() {
            self.shared.ask_about_new();
        }
    }

    /// Requests an update soon, because the view may be outdated.
    pub fn request_update(&self) {
        if !self.shared.is_asked() {
            self.shared.ask();
        }
    }

    /// Applies leaders that nodes returned with errors (KIP-951). Returns whether any was new.
    pub fn update_leaders(&self, hints: &[LeaderHint], brokers: &[Broker]) -> bool {
        let mut is_news = false;
        self.shared.view.send_if_modified(|view| {
            if let Some(next) = view.cluster.with_leaders(hints, brokers) {
                view.cluster = Arc::new(next);
                is_news = true;
            }
            is_news
        });
        is_news
    }

    /// Waits for a view with another version than `version`.
    pub async fn changed(&self, version: u64) -> Arc<Cluster> {
        let mut view = self.shared.view.subscribe();
        let found = view.wait_for(|view| view.cluster.version != version).await;
        let cluster = found.ok().map(|view| Arc::clone(&view.cluster));
        match cluster {
            Some(cluster) => cluster,
            None => std::future::pending().await,
        }
    }

    /// Requests an update and waits for the response.
    ///
    /// # Errors
    ///
    /// No node responded until `deadline`.
    pub async fn refresh(&self, deadline: Instant) -> Result<Arc<Cluster>, ClientError> {
        let goal = self.shared.ask();
        self.wait_for(deadline, |view| view.answered >= goal).await
    }

    /// Waits for the first view of the cluster.
    ///
    /// # Errors
    ///
    /// No node responded until `deadline`.
    pub async fn known(&self, deadline: Instant) -> Result<Arc<Cluster>, ClientError> {
        if self.shared.view.borrow().cluster.version == 0 {
            self.request_update();
        }
        self.wait_for(deadline, |view| view.cluster.version > 0).await
    }

    /// Waits for a topic's metadata. If the topic does not exist, the request is repeated.
    ///
    /// # Errors
    ///
    /// The topic has a permanent error, or was not known until `deadline`.
    pub fn topic<'a>(
        &'a self,
        name: &'a KafkaString,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Arc<TopicMetadata>, ClientError>> {
        Box::pin(async move {
            self.want(name);
            let mut cluster = self.cluster();
            // A request in flight that includes the topic is as good as a new one.
            let mut goal = if self.shared.is_asked() { self.shared.goal() } else { 0 };
            loop {
                match cluster.topic(name) {
                    Some(topic) if topic.error == ErrorCode::None => return Ok(Arc::clone(topic)),
                    Some(topic) if !topic.error.is_retriable() => return Err(topic.error.into()),
                    _ => {}
                }
                let last = cluster.topic(name).map(|topic| topic.error);
                let asked = if goal == 0 { self.shared.ask() } else { std::mem::take(&mut goal) };
                let answer = self.wait_for(deadline, |view| view.answered >= asked).await;
                cluster = answer.map_err(|error| match (error, last) {
                    (ClientError::TimedOut { api, after, last: None }, Some(code)) => {
                        ClientError::TimedOut { api, after, last: Some(Box::new(code.into())) }
                    }
                    (error, _) => error,
                })?;
            }
        })
    }

    /// Waits for a view. Fails if no node was ever found, for a permanent reason.
    async fn wait_for(
        &self,
        deadline: Instant,
        mut is_enough: impl FnMut(&View) -> bool,
    ) -> Result<Arc<Cluster>, ClientError> {
        let start = Instant::now();
        let mut receiver = self.shared.view.subscribe();
        let waited =
            timeout_at(deadline, receiver.wait_for(|view| is_enough(view) || view.hopeless().is_some()))
                .await;
        match waited {
            Ok(Ok(view)) => {
                view.hopeless().map_or_else(|| Ok(Arc::clone(&view.cluster)), |error| Err(error.clone()))
            }
            Ok(Err(_)) => Err(ClientError::Closed),
            Err(_) => {
                let last = self.shared.view.borrow().last_error.clone().map(Box::new);
                let after = deadline.saturating_duration_since(start);
                Err(ClientError::TimedOut { api: None, after, last })
            }
        }
    }
}

impl Drop for Metadata {
    fn drop(&mut self) {
        self.task.abort();
    }
}
