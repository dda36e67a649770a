//! The threads and the memory that all questions share.

use std::collections::HashMap;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use futures_util::TryStreamExt;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::answer::{Description, Output, Rows, Work};
use crate::error::Result;
use crate::memory_pool::{MERGED_FILES_MAX, QueryMemoryPool};
use crate::planning::{Planner, Started};
use crate::session::{Place, Session, Task};
use crate::settings::Settings;
use crate::statement::Question;
use crate::topics::{Cluster, SampleCache, Source};
use crate::views::lookup::Lookups;
use crate::views::snapshots::Snapshots;

/// The stack of a thread that holds syntax trees, whose functions are recursive. It is enough for the largest statement.
pub(crate) const STACK_BYTES: usize = 128 << 20;

/// Questions of one user that run at the same time. Further ones wait.
const QUESTIONS_MAX: usize = 32;

/// The threads that one question keeps busy.
const THREADS_MAX: usize = 8;

/// The threads that write and read spills, and look up the names of hosts.
const BLOCKING_THREADS: usize = 2;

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
    pub(crate) shared: Arc<Shared>,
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
    pub(crate) snapshots: Snapshots,
    /// By user, since open cursors keep their places.
    places: Mutex<HashMap<String, Arc<Semaphore>>>,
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
        let disk = DiskManagerBuilder::default()
            .with_mode(mode)
            .with_max_temp_directory_size(limits.spill_bytes)
            .with_max_spill_merge_fan_in(MERGED_FILES_MAX);
        let environment = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(QueryMemoryPool::new(limits.memory_bytes)))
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
            .max_blocking_threads(BLOCKING_THREADS)
            .thread_keep_alive(Duration::from_secs(u32::MAX.into()))
            // Each thread then publishes its counters after each step, for the watchdog.
            .event_interval(1)
            .thread_name("question")
            .thread_stack_size(STACK_BYTES)
            .on_thread_start(move || {
                if let Err(error) = rustix::process::nice(niceness) {
                    tracing::debug!(%error, "cannot lower the priority of query threads");
                }
            })
            .enable_all()
            .build()?;
        // They start now and stay, since a limit on the memory of the process would count their stacks.
        let started = Arc::new(Barrier::new(BLOCKING_THREADS + 1));
        for started in std::iter::repeat_n(Arc::clone(&started), BLOCKING_THREADS) {
            runtime.spawn_blocking(move || started.wait());
        }
        started.wait();
        let shared = Shared {
            snapshots: Snapshots::new(
                (limits.spill_bytes > 0).then(|| Arc::clone(&environment)),
                limits.memory_bytes,
            ),
            limits,
            environment,
            thread_count,
            samples: SampleCache::default(),
            places: Mutex::default(),
        };
        Ok(Self { threads: Arc::new(Threads(Some(runtime))), shared: Arc::new(shared) })
    }

    /// A session that reads with the rights of `source`.
    pub fn session(&self, source: Source) -> Session {
        let settings = Settings::new(&source.user);
        Session {
            place: Place::Here(self.clone(), Arc::new(Cluster::new(source))),
            settings,
            lookups: Lookups::default(),
            timeout: self.shared.limits.timeout,
        }
    }

    pub(crate) fn runtime(&self) -> &Runtime {
        self.threads.0.as_ref().expect("the runtime is taken only when it is dropped")
    }

    pub(crate) fn start(
        &self,
        cluster: &Arc<Cluster>,
        settings: &Settings,
        question: &Question,
        task: Task,
        output: Output,
        deadline: Instant,
    ) -> Work {
        let planner = Planner::new(
            Arc::clone(&self.shared),
            Arc::clone(cluster),
            // Views came after the release whose types the setting keeps.
            if question.view().is_some() { settings.with_current_types() } else { settings.clone() },
            output.notices.clone(),
        );
        let places = Arc::clone(
            self.shared
                .places
                .lock()
                .entry(settings.user.clone())
                .or_insert_with(|| Arc::new(Semaphore::new(QUESTIONS_MAX))),
        );
        let (cancellation, question) = (planner.cancellation.clone(), question.clone());
        Work::spawn(self.runtime().handle().clone(), deadline, cancellation, async move {
            let _place = if question.waits() { None } else { Some(places.acquire().await) };
            run(planner, &question, task, output).await
        })
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // An ordinary drop would wait for running queries, and panics in asynchronous callers.
        if let Some(runtime) = self.0.take() {
            ottla_http::server::shut_down(runtime);
        }
    }
}

async fn run(mut planner: Planner, question: &Question, task: Task, mut output: Output) -> Result<()> {
    let Started { columns, fields, lookup, first, rest } = match task {
        Task::Rows(parameters) => planner.start(question, &parameters).await?,
        Task::Description(types) => {
            return planner.describe(question, types).await.map(|description| output.describe(description));
        }
    };
    output.describe(Description { parameters: Vec::new(), columns, fields, lookup });
    for batch in first {
        output.send(Rows::new(batch)?).await;
    }
    let Some(mut rest) = rest else { return Ok(()) };
    let mut sent = 0;
    while let Some(batch) = rest.try_next().await? {
        if batch.num_rows() == 0 {
            continue;
        }
        output.send(Rows::new(batch)?).await;
        sent += 1;

        // A subscriber may stall for any time, so nothing is read ahead for it.
        if question.is_endless() {
            output.until_asked_after(sent).await;
        }
    }
    Ok(())
}
