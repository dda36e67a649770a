//! Applies a folder to a single node that has just started.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use ottla_cli_frame::{Arguments, BOOTSTRAP_SERVER, Console, OptionSpec, Stop, block_on};
use ottla_manifest::Folder;
use rustix::process::{Signal, getpid, kill_process};

use super::cluster::{Cluster, cause_of};
use super::plan::Purpose;
use super::{deploy_folder, files, read_folder};

pub(crate) const APPLY: OptionSpec = OptionSpec::value(
    "apply",
    "DIR",
    "Apply this folder after the node starts, as ottla apply does. If that fails, the node stops.",
);

/// A folder whose files are valid.
pub(crate) struct Startup {
    directory: PathBuf,
    folder: Folder,
    secrets: BTreeMap<String, String>,
}

/// The deployment while it runs beside the node.
pub(crate) struct Deployment(Receiver<String>);

impl Startup {
    /// Reads the folder of `--apply` before the node starts, so that a mistake shows at once.
    pub(crate) fn of(arguments: &Arguments, console: &Console<'_>) -> Result<Option<Self>, Stop> {
        let Some(directory) = arguments.value(&APPLY)?.map(PathBuf::from) else { return Ok(None) };

        let folder = read_folder(&directory, arguments)?;
        Ok(Some(Self { secrets: files::given_secrets(&folder, console), directory, folder }))
    }

    /// Applies it on another thread, since the node's services answer only once the caller has returned. The steps are printed to
    /// standard error, and `when_done` to standard output.
    pub(crate) fn begin(self, servers: String, when_done: String) -> io::Result<Deployment> {
        let (failure, failed) = channel();
        let work = move || match block_on(Box::pin(self.apply(&servers))) {
            Ok(()) => _ = writeln!(io::stdout(), "{when_done}"),
            Err(stop) => {
                let _ = failure.send(cause_of(stop));
                let _ = kill_process(getpid(), Signal::TERM);
            }
        };

        thread::Builder::new().name("ottla-apply".to_owned()).stack_size(STACK_BYTES).spawn(work)?;
        Ok(Deployment(failed))
    }

    async fn apply(self, servers: &str) -> Result<(), Stop> {
        let mut out = io::stderr();
        let mut err = io::stderr();
        let mut console = Console::new(&mut out, &mut err);

        let arguments = Arguments::default().with(&BOOTSTRAP_SERVER, Some(servers));
        let cluster = Cluster::connect(&arguments, self.secrets).await?;
        Box::pin(deploy_folder(&cluster, &self.directory, &self.folder, Purpose::Start, &mut console)).await
    }
}

/// As much as the main thread has, on which `ottla apply` runs.
pub(crate) const STACK_BYTES: usize = 8 << 20;

impl Deployment {
    /// Call it once the node has stopped.
    pub(crate) fn outcome(self) -> Result<(), Stop> {
        self.0.try_recv().map_or(Ok(()), |cause| Err(Stop::Message(cause)))
    }
}
