//! The local models in the memory of this process, and the folders from which they come.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use ottla_embedding::{LoadError, Model, Outline};
use parking_lot::Mutex;

use super::checksums::fingerprint;
use super::hub::Hub;
use super::workers::Workers;
use crate::models::Definition;

/// Local models may take this many times `ottla.sql.memory`, beside it. Within it, one model for many languages would leave the queries
/// nothing.
const MEMORY_FACTOR: u64 = 4;

/// All local models of a process. Statements with the same files share one model.
#[derive(Debug)]
pub struct ModelStore {
    /// Has a folder `OWNER--NAME/REVISION` for each model of the hub.
    directory: PathBuf,
    hub: Hub,
    bytes_max: u64,
    /// By their fingerprints.
    loaded: Mutex<BTreeMap<String, Weak<Loaded>>>,
    /// Held while a model is read, so that two models do not count on the same free memory.
    reading: Mutex<()>,
    pub(super) workers: Workers,
}

/// A model in memory. It stays there as long as something has it.
#[derive(Debug)]
pub struct Loaded {
    pub(super) model: Model,
    bytes: u64,
}

/// The definition with its revision and fingerprint, and the model; or the cause with its remedy.
type LoadResult = Result<(Definition, Arc<Loaded>), String>;

impl ModelStore {
    /// `memory` is `ottla.sql.memory`.
    pub fn new(state_directory: &Path, memory: u64) -> Self {
        Self::with_hub(state_directory, memory, Hub::of_environment())
    }

    pub(super) fn with_hub(state_directory: &Path, memory: u64, hub: Hub) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            directory: state_directory.join("models"),
            hub,
            bytes_max: memory.saturating_mul(MEMORY_FACTOR),
            loaded: Mutex::default(),
            reading: Mutex::default(),
            workers: Workers::new((cores / 2).max(1)),
        }
    }

    /// The model with the fingerprint of a definition, if it is in memory.
    pub(super) fn find(&self, definition: &Definition) -> Option<Arc<Loaded>> {
        self.loaded.lock().get(definition.fingerprint.as_ref()?)?.upgrade()
    }

    /// Fetches and loads a model on a thread of its own, which goes on if the caller gives up, and does not hold up a shutdown.
    pub(in crate::models) fn load(
        self: &Arc<Self>,
        definition: Definition,
        done: impl FnOnce(LoadResult) + Send + 'static,
    ) {
        let store = Arc::clone(self);
        let (sender, receiver) = std::sync::mpsc::channel::<Box<dyn FnOnce(LoadResult) + Send>>();
        let started = std::thread::Builder::new().name("sql-model-load".to_owned()).spawn(move || {
            let result = catch_unwind(AssertUnwindSafe(|| store.load_now(definition)));
            let result =
                result.unwrap_or_else(|_| Err("loading it has failed; see the server's log".to_owned()));
            receiver.recv().map(|done| done(result))
        });
        match started {
            Ok(_) => drop(sender.send(Box::new(done))),
            Err(error) => done(Err(format!("cannot start a thread: {error}"))),
        }
    }

    pub(super) fn load_now(&self, mut definition: Definition) -> LoadResult {
        let folder = if definition.is_folder() {
            definition.model.clone().into()
        } else {
            self.fetch(&mut definition)?
        };
        let in_folder = |error: LoadError| format!("{}: {error}", folder.display());
        if !folder.is_dir() {
            return Err(format!(
                "the folder {0} does not exist on this server; each server needs it, so run `ottla model fetch NAME {0}` on each",
                folder.display()
            ));
        }
        let _reading = self.reading.lock();
        let outline = Outline::read(&folder).map_err(in_folder)?;
        let found = fingerprint(&folder).map_err(in_folder)?;
        if let Some(pinned) = definition.fingerprint.as_ref().filter(|pinned| **pinned != found) {
            return Err(format!(
                "the files in {} have the fingerprint {found}, but the model has {pinned}, so their \
                 vectors cannot be compared; restore the model's files, or register these files as a new \
                 model with CREATE MODEL without FINGERPRINT",
                folder.display()
            ));
        }
        definition.fingerprint = Some(found.clone());
        if let Some(loaded) = self.find(&definition) {
            return Ok((definition, loaded));
        }
        let bytes = outline.bytes();
        self.check_memory(bytes, self.bytes_used())?;
        let loaded = Arc::new(Loaded { model: outline.load(&folder).map_err(in_folder)?, bytes });
        self.loaded.lock().insert(found, Arc::downgrade(&loaded));
        Ok((definition, loaded))
    }

    /// The folder of a model of the hub. The hub is only asked if this server lacks the files that the definition pins.
    fn fetch(&self, definition: &mut Definition) -> Result<PathBuf, String> {
        let Definition { model, revision, fingerprint: pinned, .. } = definition;
        let folder = |revision: &str| self.directory.join(model.replace('/', "--")).join(revision);
        if let (Some(revision), Some(pinned)) = (&revision, pinned)
            && fingerprint(&folder(revision)).is_ok_and(|found| found == *pinned)
        {
            return Ok(folder(revision));
        }
        let listing = self.hub.list(model, revision.as_deref())?;
        let folder = folder(&listing.revision);
        let mut report = |file: &str, bytes| tracing::info!(model, file, bytes, "fetching a file of a model");
        self.hub.fetch(&listing, &folder, &|bytes| self.check_memory(bytes, 0), &mut report)?;
        *revision = Some(listing.revision);
        Ok(folder)
    }

    fn bytes_used(&self) -> u64 {
        let mut loaded = self.loaded.lock();
        loaded.retain(|_, model| model.strong_count() > 0);
        loaded.values().filter_map(Weak::upgrade).map(|model| model.bytes).sum()
    }

    fn check_memory(&self, bytes: u64, used: u64) -> Result<(), String> {
        if bytes + used <= self.bytes_max {
            return Ok(());
        }
        let others = if used > 0 {
            format!(" in addition to {} MiB for other models", used >> 20)
        } else {
            String::new()
        };
        Err(format!(
            "it needs {} MiB of memory{others}, but local models are limited to {} MiB, {MEMORY_FACTOR} \
             times ottla.sql.memory; raise that to {}, or {}",
            bytes.div_ceil(1 << 20),
            self.bytes_max >> 20,
            (bytes + used).div_ceil(MEMORY_FACTOR).next_multiple_of(1 << 20),
            if used > 0 { "DROP another model" } else { "use a smaller model" },
        ))
    }
}
