//! `PROVIDER='local'`: embedding models that run in this process.
//!
//! - `hub` fetches the files of a model, and `store` has the models in memory.
//! - `workers` are the threads that compute.
//! - [`LocalModel`] is one model of a statement. It answers as the server of a vendor would.

mod checksums;
mod hub;
mod store;
#[cfg(test)]
mod tests;
mod workers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ottla_embedding::Model;
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::hub::{FetchedModel, fetch_model};
pub(super) use self::hub::{is_model_name, is_revision};
pub(crate) use self::store::Loaded;
pub use self::store::ModelStore;
pub(super) use self::workers::Priority;
use super::apis::Reply;
use super::definition::Definition;
use super::server::{Response, Unanswered};
use crate::expressions::ModelTask;
use crate::types::Value;

/// After this time, a model that could not be loaded is tried again.
const RETRY: Duration = Duration::from_secs(30);

/// About this many tokens are computed together. More would be hardly faster.
const BATCH_TOKENS: usize = 256;
const BYTES_PER_TOKEN: usize = 4;

/// The most lists of labels whose vectors are kept.
const LABEL_LISTS_MAX: usize = 100;

const LOADING: &str = "it is being fetched or loaded";

/// A local model of a statement.
#[derive(Debug)]
pub(crate) struct LocalModel {
    definition: Arc<Definition>,
    store: Arc<ModelStore>,
    state: watch::Sender<State>,
    /// The texts that this process has embedded, and those of them that were too long.
    texts: AtomicU64,
    cut_texts: AtomicU64,
    labels: Mutex<BTreeMap<Vec<String>, Arc<Vec<Embedded>>>>,
}

#[derive(Debug, Clone)]
enum State {
    Absent,
    Loading,
    Ready(Arc<Loaded>),
    Failed { why: String, until: Instant },
}

/// What the model makes of a text.
#[derive(Debug)]
struct Embedded {
    /// Empty if its numbers overflow.
    vector: Vec<f64>,
    tokens: u64,
    is_cut: bool,
}

impl LocalModel {
    pub(super) fn new(definition: Arc<Definition>, store: Arc<ModelStore>) -> Arc<Self> {
        Arc::new(Self {
            definition,
            store,
            state: watch::Sender::new(State::Absent),
            texts: AtomicU64::new(0),
            cut_texts: AtomicU64::new(0),
            labels: Mutex::default(),
        })
    }

    /// Begins to load the model, unless that is done or under way, or has just failed.
    pub(super) fn load(self: &Arc<Self>) {
        self.load_unless(|until| Instant::now() < until);
    }

    /// The same even if it has just failed, since a person says that the cause is gone.
    pub(super) fn resume(self: &Arc<Self>) {
        self.load_unless(|_| false);
    }

    fn load_unless(self: &Arc<Self>, must_wait: impl Fn(Instant) -> bool) {
        let begins = self.state.send_if_modified(|state| {
            let begins = match state {
                State::Absent => true,
                State::Failed { until, .. } => !must_wait(*until),
                State::Loading | State::Ready(_) => false,
            };
            if begins {
                // A model that another statement has loaded is there at once.
                *state = self.store.find(&self.definition).map_or(State::Loading, State::Ready);
            }
            begins && matches!(state, State::Loading)
        });
        if !begins {
            return;
        }
        let this = Arc::clone(self);
        self.store.load(Definition::clone(&self.definition), move |loaded| {
            this.state.send_replace(match loaded {
                Ok((_, loaded)) => State::Ready(loaded),
                Err(why) => {
                    tracing::warn!(model = this.definition.name, why, "a local model cannot be loaded");
                    State::Failed { why, until: Instant::now() + RETRY }
                }
            });
        });
    }

    /// Why the model answers nothing at the moment.
    pub(super) fn obstacle(&self) -> Option<String> {
        match &*self.state.borrow() {
            State::Absent | State::Ready(_) => None,
            State::Loading => Some(LOADING.to_owned()),
            State::Failed { why, .. } => Some(why.clone()),
        }
    }

    /// Says so if texts were too long.
    pub(super) fn warning(&self) -> Option<String> {
        let State::Ready(loaded) = &*self.state.borrow() else { return None };
        let (cut, all) = (self.cut_texts.load(Ordering::Relaxed), self.texts.load(Ordering::Relaxed));
        let tokens = loaded.model.tokens_max();
        (cut > 0).then(|| {
            format!(
                "{cut} of {all} texts on this server exceeded the model's limit of {tokens} tokens, and \
                 were truncated; split them first with EXPLODE(TEXT_CHUNKS(text, {}))",
                tokens * 25 / 32
            )
        })
    }

    /// Answers texts, or says at `give_up` why it has not.
    pub(super) async fn ask(
        self: &Arc<Self>,
        task: &ModelTask,
        texts: &[&str],
        priority: Priority,
        give_up: Instant,
    ) -> Result<Response, Unanswered> {
        if let Err(why) = super::apis::check(&self.definition, task) {
            return Err(Unanswered { is_of_statement: true, ..self.unanswered(why, Instant::now() + RETRY) });
        }
        let answered = tokio::time::timeout_at(give_up.into(), self.answer(task, texts, priority)).await;
        answered.unwrap_or_else(|_| {
            let busy = || "it runs at the lowest priority, and other work is using all CPU time".to_owned();
            Err(self.unanswered(self.obstacle().unwrap_or_else(busy), Instant::now()))
        })
    }

    async fn answer(
        self: &Arc<Self>,
        task: &ModelTask,
        texts: &[&str],
        priority: Priority,
    ) -> Result<Response, Unanswered> {
        let loaded = self.until_loaded().await?;
        let embedded = self.embed(&loaded, texts, priority).await?;
        let tokens = embedded.iter().map(|text| text.tokens).sum();
        if embedded.iter().any(|text| text.vector.is_empty()) {
            return Ok(Err((
                "its computation overflowed for this text, so its weights may be damaged".to_owned(),
                tokens,
            )));
        }
        self.count(&embedded);
        let answers = if let ModelTask::Classify(labels) = task {
            let vectors = self.vectors_of_labels(&loaded, labels).await?;
            embedded.iter().map(|text| Value::text(labels[nearest(text, &vectors)].as_str())).collect()
        } else {
            let array = |text: Embedded| Value::Array(text.vector.into_iter().map(Value::Double).collect());
            embedded.into_iter().map(array).collect()
        };
        Ok(Ok(Reply { answers, tokens }))
    }

    async fn until_loaded(self: &Arc<Self>) -> Result<Arc<Loaded>, Unanswered> {
        self.load();
        let _ = self.state.subscribe().wait_for(|state| !matches!(state, State::Loading)).await;
        match self.state.borrow().clone() {
            State::Ready(loaded) => Ok(loaded),
            State::Failed { why, until } => Err(self.unanswered(why, until)),
            State::Absent | State::Loading => Err(self.unanswered(LOADING.to_owned(), Instant::now())),
        }
    }

    async fn embed(
        &self,
        loaded: &Arc<Loaded>,
        texts: &[&str],
        priority: Priority,
    ) -> Result<Vec<Embedded>, Unanswered> {
        let start = |batch: Vec<String>| {
            let loaded = Arc::clone(loaded);
            self.store.workers.run(priority, move || embed_batch(&loaded.model, &batch))
        };
        let jobs: Vec<_> = batches(texts).into_iter().map(start).collect();
        let mut embedded = Vec::new();
        for job in jobs {
            let failed = |_| {
                self.unanswered(
                    "its thread has failed; see the server's log".to_owned(),
                    Instant::now() + RETRY,
                )
            };
            embedded.extend(job.await.map_err(failed)?);
        }
        Ok(embedded)
    }

    async fn vectors_of_labels(
        &self,
        loaded: &Arc<Loaded>,
        labels: &[String],
    ) -> Result<Arc<Vec<Embedded>>, Unanswered> {
        if let Some(known) = self.labels.lock().get(labels) {
            return Ok(Arc::clone(known));
        }
        let texts: Vec<&str> = labels.iter().map(String::as_str).collect();
        let vectors = Arc::new(self.embed(loaded, &texts, Priority::Background).await?);
        let mut known = self.labels.lock();
        if known.len() >= LABEL_LISTS_MAX {
            known.clear();
        }
        known.insert(labels.to_vec(), Arc::clone(&vectors));
        Ok(vectors)
    }

    fn count(&self, embedded: &[Embedded]) {
        self.texts.fetch_add(embedded.len() as u64, Ordering::Relaxed);
        let cut = embedded.iter().filter(|text| text.is_cut).count() as u64;
        if cut > 0 && self.cut_texts.fetch_add(cut, Ordering::Relaxed) == 0 {
            let warning = self.warning();
            tracing::warn!(model = self.definition.name, warning, "a text is too long for a local model");
        }
    }

    fn unanswered(&self, why: String, until: Instant) -> Unanswered {
        Unanswered::new(&self.definition.name, why, until)
    }
}

fn batches(texts: &[&str]) -> Vec<Vec<String>> {
    let mut batches: Vec<Vec<String>> = Vec::new();
    let mut tokens = 0;
    for text in texts {
        match batches.last_mut().filter(|_| tokens < BATCH_TOKENS) {
            Some(batch) => batch.push((*text).to_owned()),
            None => {
                batches.push(vec![(*text).to_owned()]);
                tokens = 0;
            }
        }
        tokens += 2 + text.len() / BYTES_PER_TOKEN;
    }
    batches
}

fn embed_batch(model: &Model, texts: &[String]) -> Vec<Embedded> {
    let tokens: Vec<_> = texts.iter().map(|text| model.tokens(text)).collect();
    // The shortest digits of an `f32` take half the space of those that widening it would invent.
    let widen = |number: f32| number.to_string().parse().unwrap_or_else(|_| f64::from(number));
    let embedded = model.embed(&tokens).into_iter().zip(&tokens).map(|(vector, tokens)| Embedded {
        vector: vector.into_iter().flatten().map(widen).collect(),
        tokens: tokens.ids().len() as u64,
        is_cut: tokens.is_cut(),
    });
    embedded.collect()
}

/// The index of the label with the greatest cosine; of equal ones, the first.
fn nearest(text: &Embedded, labels: &[Embedded]) -> usize {
    let dot =
        |left: &[f64], right: &[f64]| left.iter().zip(right).map(|(left, right)| left * right).sum::<f64>();
    let mut best = (0, f64::NEG_INFINITY);
    for (index, Embedded { vector, .. }) in labels.iter().enumerate() {
        let closeness = dot(&text.vector, vector) / dot(vector, vector).sqrt();
        if closeness > best.1 {
            best = (index, closeness);
        }
    }
    best.0
}
