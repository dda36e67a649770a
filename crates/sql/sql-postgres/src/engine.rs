//! The threads and the memory that all questions share, and the sessions that ask them.

use std::collections::HashMap;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::FairSpillPool;
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use futures_util::StreamExt;
use parking_lot::Mutex;
use pgwire::api::Type;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OnceCell, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::answer::{Answer, AnswerColumn, Rows, Work, timed_out, wait};
use crate::cancellation::Cancellation;
use crate::catalog::{Catalog, Library};
use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::planning::{Description, Planner};
use crate::settings::Settings;
use crate::statement::Question;
use crate::times::Zone;
use crate::topics::{Cluster, SampleCache, Source};

/// The stack of a thread that holds syntax trees, whose functions are recursive. It is enough for the largest statement.
pub(crate) const STACK_BYTES: usize = 128 << 20;

/// Questions of one user that run at the same time. Further ones wait.
const QUESTIONS_MAX: usize = 32;

/// The threads that one question keeps busy.
const THREADS_MAX: usize = 8;

/// What all questions of an engine may use.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Memory for groups, sorts and joins.
    pub memory_bytes: usize,
    /// Where they go if they need more; the system's temporary directory if `None`.
    pub spill_directory: Option<PathBuf>,
    /// The size of all those files.
    pub spill_bytes: u64,
    /// How long one question may take.
    pub timeout: Duration,
    /// By how much the engine's threads give way to others, as for the command `nice`.
    pub niceness: i32,
}

/// Answers questions on threads of its own. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Engine {
    threads: Arc<Threads>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Threads(Option<Runtime>);

/// What the tasks of all questions use.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) environment: Arc<RuntimeEnv>,
    pub(crate) thread_count: usize,
    pub(crate) samples: SampleCache,
    pub(crate) library: OnceCell<Library>,
    /// By user, since open cursors keep their places.
    places: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// The questions of one caller, with its settings.
#[derive(Debug)]
pub struct Session {
    engine: Engine,
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    pub(crate) settings: Settings,
}

impl Engine {
    /// Starts its threads.
    ///
    /// # Errors
    ///
    /// They cannot be started, or the directory for spills cannot be created.
    pub fn new(limits: Limits) -> io::Result<Self> {
        let mode = limits.spill_directory.clone().map_or(DiskManagerMode::OsTmpDirectory, |directory| {
            DiskManagerMode::Directories(vec![directory])
        });
        let disk =
            DiskManagerBuilder::default().with_mode(mode).with_max_temp_directory_size(limits.spill_bytes);
        let environment = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(FairSpillPool::new(limits.memory_bytes)))
            .with_disk_manager_builder(disk)
            .build_arc()
            .map_err(io::Error::other)?;
        // No statement that names a file is planned. This is a second lock on the same door.
        environment
            .deregister_object_store(ObjectStoreUrl::local_filesystem().as_ref())
            .map_err(io::Error::other)?;

        let thread_count = std::thread::available_parallelism().map_or(1, NonZeroUsize::get).min(THREADS_MAX);
        let niceness = limits.niceness;
        let runtime = Builder::new_multi_thread()
            // A join does not give way, so further threads let short questions pass a long one.
            .worker_threads(4 * thread_count)
            .thread_name("question")
            .thread_stack_size(STACK_BYTES)
            .on_thread_start(move || {
                if let Err(error) = rustix::process::nice(niceness) {
                    tracing::debug!(%error, "the threads for queries keep their priority");
                }
            })
            .enable_all()
            .build()?;
        let shared = Shared {
            limits,
            environment,
            thread_count,
            samples: SampleCache::default(),
            library: OnceCell::new(),
            places: Mutex::default(),
        };
        Ok(Self { threads: Arc::new(Threads(Some(runtime))), shared: Arc::new(shared) })
    }

    /// A session that reads with the rights of `source`.
    pub fn session(&self, source: Source) -> Session {
        let settings = Settings::new(&source.user);
        Session {
            engine: self.clone(),
            cluster: Arc::new(Cluster::new(source)),
            catalog: Arc::default(),
            settings,
        }
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // An ordinary drop would block, which asynchronous callers must not.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

impl Session {
    /// The zone in which times are read and printed.
    pub const fn zone(&self) -> &Zone {
        &self.settings.zone
    }

    /// Sets one of PostgreSQL's settings, such as `TimeZone`.
    ///
    /// # Errors
    ///
    /// The value is not valid, or not supported.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), QueryError> {
        self.settings.set(name, value)
    }

    /// Starts a question, and waits until its columns are known.
    ///
    /// # Errors
    ///
    /// The question is not valid, or its topics cannot be read.
    pub async fn ask(&self, question: &Question) -> Result<Answer, QueryError> {
        self.ask_with(question, Vec::new()).await
    }

    pub(crate) fn ask_with(
        &self,
        question: &Question,
        parameters: Vec<Parameter>,
    ) -> impl Future<Output = Result<Answer>> + use<> {
        let notices = Notices::default();
        let (planner, question) = (self.planner(notices.clone()), question.clone());
        let ((started, columns), (sender, rows)) = (oneshot::channel(), mpsc::channel(2));
        let mut work =
            self.spawn(planner.cancellation.clone(), run(planner, question, parameters, started, sender));
        async move {
            match wait(&work.runtime, work.deadline, columns).await? {
                Ok(columns) => Ok(Answer { columns, rows, work: Some(work), notices }),
                Err(_) => Err(work.finish().await.err().unwrap_or_else(timed_out)),
            }
        }
    }

    /// The types of a question's parameters and columns. `types` are those that the client has named.
    pub(crate) fn describe(
        &self,
        question: &Question,
        types: Vec<Option<Type>>,
    ) -> impl Future<Output = Result<Description>> + use<> {
        let (planner, question) = (self.planner(Notices::default()), question.clone());
        let mut work =
            self.spawn(planner.cancellation.clone(), async move { planner.describe(&question, types).await });
        async move { work.finish().await }
    }

    fn planner(&self, notices: Notices) -> Planner {
        let (shared, cluster) = (Arc::clone(&self.engine.shared), Arc::clone(&self.cluster));
        Planner::new(shared, cluster, Arc::clone(&self.catalog), self.settings.clone(), notices)
    }

    fn spawn<T: Send + 'static>(
        &self,
        cancellation: Cancellation,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Work<T> {
        let shared = &self.engine.shared;
        let limit = self.settings.timeout.unwrap_or(Duration::MAX).min(shared.limits.timeout);
        let deadline = Instant::now() + limit.min(Duration::from_secs(u32::MAX.into()));
        let work = Box::pin(work);
        let places = Arc::clone(
            shared
                .places
                .lock()
                .entry(self.settings.user.clone())
                .or_insert_with(|| Arc::new(Semaphore::new(QUESTIONS_MAX))),
        );
        let limited = async move {
            let _place = places.acquire().await;
            work.await
        };
        // This timer frees what the question of a client holds that has stopped to read.
        let timed = async move { timeout_at(deadline, limited).await.map_err(|_| timed_out())? };
        let runtime = self.engine.threads.0.as_ref().expect("the runtime is taken only when it is dropped");
        Work { task: runtime.spawn(timed), deadline, cancellation, runtime: runtime.handle().clone() }
    }
}

async fn run(
    planner: Planner,
    question: Question,
    parameters: Vec<Parameter>,
    started: oneshot::Sender<Vec<AnswerColumn>>,
    sender: mpsc::Sender<Rows>,
) -> Result<()> {
    let mut plan = planner.plan(&question, &parameters).await?;
    let mut batches = plan.execute().await?;
    let _ = started.send(batches.schema().fields().iter().map(|field| AnswerColumn::new(field)).collect());
    let mut has_sent = false;
    while let Some(batch) = batches.next().await {
        match batch.map_err(QueryError::from) {
            Ok(batch) if batch.num_rows() == 0 => {}
            Ok(batch) => {
                has_sent = true;
                if sender.send(Rows::new(&batch)?).await.is_err() {
                    break;
                }
            }
            Err(error) if error.code == code::MEMORY && !has_sent && plan.fall_back_to_sorted_joins() => {
                drop(batches);
                batches = plan.execute().await?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
