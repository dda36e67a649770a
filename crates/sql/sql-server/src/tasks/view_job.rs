//! What the runners of a materialized view share with their server.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize};
use std::sync::{Arc, OnceLock, Weak};

use ottla_service::ServiceClient;
use ottla_sql::models::BoundModel;
use ottla_sql_state::views::{Circuit, Compile, Definition, Person, RowCodec, ViewSource};
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell, RwLock, oneshot};

use super::runner_tasks::epochs::Handover;
use super::view_host::Requests;

/// The prefix of errors that a retry cannot fix. Servers of different releases recognise each other's errors by it, so it must not change.
pub(crate) const STUCK: &str = "the view cannot go on: ";

/// The records of one poll.
pub(super) const RECORDS_MAX: usize = 8192;

/// The records of a step with a language model. Each commit stores those that still wait for it.
const MODEL_RECORDS_MAX: usize = 256;

#[derive(Debug)]
pub(crate) struct ViewJob {
    pub(crate) definition: Definition,
    /// The number of tasks with state, and of the partitions of the view's topic.
    pub(crate) tasks: i32,
    /// Has the rights of the owner.
    pub(super) registry: Option<ServiceClient>,
    pub(super) models: Vec<BoundModel>,
    /// The job with its stores, in which a replacement finds the answers of models.
    pub(super) running: Mutex<Weak<super::Job>>,
    codec: OnceLock<RowCodec>,
    compile: Option<Compile>,
    circuit: OnceCell<Result<Arc<dyn Circuit>, String>>,
    /// The records of one step. A step that fails lowers it, since the cause may be the size of its rows.
    pub(super) records_at_once: AtomicUsize,
    pub(crate) turn: Mutex<Turn>,
    /// The sources for a new build, once a task in this process is stale.
    pub(crate) rebuild: Mutex<Option<Vec<ViewSource>>>,
    /// Whether that build was refused, so that this one must continue.
    pub(crate) is_irreplaceable: AtomicBool,
    /// Whether a view that it reads has got other columns, so that its next records would not fit.
    pub(crate) is_outdated: AtomicBool,
    /// Whether its tasks in this process have rows that differ from its query, and whether they lack those of a snapshot.
    pub(crate) is_degraded: AtomicBool,
    pub(crate) lacks_snapshot: AtomicBool,
    /// The committed values of its tasks in this process, for the metrics.
    pub(crate) late_records: AtomicI64,
    pub(crate) watermark: AtomicI64,
    /// The build whose state it inherits, while that runs.
    pub(crate) predecessor: Mutex<Weak<Self>>,
    /// The person whom a build that inherits its state must leave out, and whether this build has done so.
    pub(crate) erased: Mutex<Option<Arc<dyn Person>>>,
    pub(crate) has_erased: AtomicBool,
    /// Whether an erasure rebuilds it. The rows that wait for a model may then be those of the person.
    pub(crate) is_being_erased: AtomicBool,
    /// By partition, the end of the view's topic before the build wrote its rows in this process.
    pub(crate) published_from: Mutex<BTreeMap<i32, i64>>,
    /// Why a conversion of state has failed, to this build or from it.
    pub(crate) conversion_error: Mutex<Option<String>>,
    /// The request of a build that inherits its state.
    pub(super) heir: Mutex<Option<oneshot::Sender<Handover>>>,
    /// A runner holds its lock from before a commit until its stores have the changes.
    pub(crate) commits: Vec<RwLock<Visibility>>,
    pub(super) requests: Requests,
    /// Tells an idle runner that it has a request, or that its turn has come.
    pub(crate) wake: Notify,
}

/// What queries may read from the stores of a runner.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Visibility {
    #[default]
    Nothing,
    /// An epoch is open. The stores know the published row of each key, but not the order of these rows.
    Keys,
    All,
}

/// When the query may write the view's topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Turn {
    /// It is built beside the query that does.
    Later,
    /// As soon as this group of the replaced query has no members.
    After(String),
    Now,
}

/// Plans a definition on another thread.
pub(crate) async fn compiled(
    compile: Option<Compile>,
    definition: Definition,
) -> Result<Arc<dyn Circuit>, String> {
    let compile =
        compile.ok_or("materialized views run only in the SQL server of a node; see ottla.sql.listener")?;
    tokio::task::spawn_blocking(move || compile(&definition)).await.map_err(|error| error.to_string())?
}

impl ViewJob {
    pub(crate) fn new(
        definition: Definition,
        models: Vec<BoundModel>,
        tasks: i32,
        compile: Option<Compile>,
        registry: Option<ServiceClient>,
        runners: usize,
    ) -> Self {
        let records = if definition.has_language_model() { MODEL_RECORDS_MAX } else { RECORDS_MAX };
        let commits = (0..runners).map(|_| RwLock::default()).collect();
        Self {
            definition,
            tasks,
            registry,
            compile,
            circuit: OnceCell::new(),
            records_at_once: records.into(),
            models,
            running: Mutex::default(),
            turn: Mutex::new(Turn::Later),
            rebuild: Mutex::default(),
            is_irreplaceable: AtomicBool::new(false),
            is_outdated: AtomicBool::new(false),
            is_degraded: AtomicBool::new(false),
            lacks_snapshot: AtomicBool::new(false),
            late_records: AtomicI64::new(0),
            watermark: AtomicI64::new(0),
            predecessor: Mutex::default(),
            heir: Mutex::default(),
            erased: Mutex::default(),
            published_from: Mutex::default(),
            conversion_error: Mutex::default(),
            has_erased: AtomicBool::new(false),
            is_being_erased: AtomicBool::new(false),
            codec: OnceLock::new(),
            commits,
            requests: Requests::default(),
            wake: Notify::new(),
        }
    }

    pub(crate) fn codec(&self) -> &RowCodec {
        self.codec.get_or_init(|| RowCodec::new(&self.definition.shape.schemas))
    }

    /// A row as the view's topic has it.
    pub(super) fn encoded<'a>(&self, row: &'a [u8]) -> Result<Cow<'a, [u8]>, String> {
        match self.definition.value_format {
            Some(_) => self.codec().encode(row).map(Cow::Owned).map_err(|cause| format!("{STUCK}{cause}")),
            None => Ok(Cow::Borrowed(row)),
        }
    }

    pub(crate) fn planned_circuit(&self) -> Option<&dyn Circuit> {
        self.circuit.get()?.as_deref().ok()
    }

    /// It is planned at its first use, since most commands that a server reads at its start are about views that have gone.
    pub(crate) async fn circuit(&self) -> Result<&Arc<dyn Circuit>, String> {
        let plan = || async {
            let circuit = compiled(self.compile, self.definition.clone()).await?;
            let is_same = circuit.definition().fingerprint == self.definition.fingerprint;
            let other = "this release uses a different state layout for its query; rebuild it with CREATE OR REPLACE MATERIALIZED VIEW";
            is_same.then_some(circuit).ok_or_else(|| other.to_owned())
        };
        self.circuit.get_or_init(plan).await.as_ref().map_err(|cause| format!("{STUCK}{cause}"))
    }
}
