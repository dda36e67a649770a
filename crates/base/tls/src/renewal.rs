//! Reads key stores and trust stores again when their files change.
//!
//! Handshakes look at the files, once a second at most, so no thread is needed. The content is compared, since times and inodes
//! say little behind the symbolic links that Kubernetes swaps.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use rustls::pki_types::UnixTime;
use tracing::{error, info, warn};

use crate::error::TlsError;
use crate::expiry::Expiry;
use crate::settings::TlsSettings;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often the log repeats a warning.
const REMINDER_INTERVAL_MS: i64 = 86_400_000;

/// The state of a key store and its trust store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoreStatus {
    /// The certificates in use, earliest end first.
    pub certificates: Vec<Expiry>,
    /// Why the files, as they are now, are not in use.
    pub failure: Option<String>,
}

/// Observes the stores of a port.
#[derive(Clone)]
pub struct StoreWatch(Arc<dyn Fn() -> StoreStatus + Send + Sync>);

impl StoreWatch {
    /// Reads the files at once, puts changed ones to use, and logs certificates near their end.
    pub fn check(&self) -> StoreStatus {
        (self.0)()
    }
}

impl std::fmt::Debug for StoreWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StoreWatch")
    }
}

type Read<T> = dyn Fn(&TlsSettings) -> Result<(T, Vec<Expiry>), TlsError> + Send + Sync;

/// What was last read from the stores without an error.
pub(crate) struct Renewed<T> {
    settings: TlsSettings,
    read: Box<Read<T>>,
    current: RwLock<Arc<T>>,
    last_check: Mutex<Check>,
}

struct Check {
    time: Instant,
    fingerprint: u64,
    status: StoreStatus,
    reminder_ms: i64,
}

impl<T: Send + Sync + 'static> Renewed<T> {
    pub(crate) fn new(
        settings: &TlsSettings,
        read: impl Fn(&TlsSettings) -> Result<(T, Vec<Expiry>), TlsError> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, TlsError> {
        // Before the reading, so that a change during it is noticed later.
        let fingerprint = fingerprint(settings);
        let (current, certificates) = read(settings)?;
        let status = StoreStatus { certificates, failure: None };
        Ok(Arc::new(Self {
            settings: settings.clone(),
            read: Box::new(read),
            current: RwLock::new(Arc::new(current)),
            last_check: Mutex::new(Check { time: Instant::now(), fingerprint, status, reminder_ms: 0 }),
        }))
    }

    /// Does not wait for another thread that reads the files.
    pub(crate) fn current(&self) -> Arc<T> {
        if let Some(mut last) =
            self.last_check.try_lock().filter(|last| last.time.elapsed() >= CHECK_INTERVAL)
        {
            self.check(&mut last);
        }
        Arc::clone(&self.current.read())
    }

    pub(crate) fn watch(self: Arc<Self>) -> StoreWatch {
        StoreWatch(Arc::new(move || {
            let mut last = self.last_check.lock();
            self.check(&mut last);
            last.status.clone()
        }))
    }

    fn check(&self, last: &mut Check) {
        let fingerprint = fingerprint(&self.settings);
        if fingerprint != last.fingerprint {
            last.fingerprint = fingerprint;
            let files = self.settings.files().collect::<Vec<_>>().join(", ");
            match (self.read)(&self.settings) {
                Ok((renewed, certificates)) => {
                    *self.current.write() = Arc::new(renewed);
                    (last.status, last.reminder_ms) = (StoreStatus { certificates, failure: None }, 0);
                    info!(files, "reloaded the changed certificates");
                }
                Err(error) => {
                    warn!(files, %error, "cannot reload certificates: the old ones stay in use");
                    last.status.failure =
                        Some(format!("the changed certificates in {files} cannot be used: {error}"));
                }
            }
        }
        last.time = Instant::now();
        last.remind(UnixTime::now().as_secs() as i64 * 1000);
    }
}

impl<T> std::fmt::Debug for Renewed<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.settings.fmt(f)
    }
}

impl Check {
    fn remind(&mut self, now_ms: i64) {
        if now_ms <= self.reminder_ms {
            return;
        }
        let certificates = &self.status.certificates;
        for certificate in certificates {
            match certificate.warning(now_ms) {
                Some(warning) if certificate.is_over(now_ms) => error!("{warning}: replace it"),
                Some(warning) => warn!("{warning}: replace it"),
                None => {}
            }
        }
        let changes =
            certificates.iter().flat_map(|certificate| [certificate.warning_ms, certificate.end_ms]);
        self.reminder_ms =
            changes.filter(|time| *time >= now_ms).fold(now_ms + REMINDER_INTERVAL_MS, i64::min);
    }
}

fn fingerprint(settings: &TlsSettings) -> u64 {
    let mut hasher = DefaultHasher::new();
    for file in settings.files() {
        // A pipe, as a shell makes for `<(...)`, can be read only once.
        let is_regular = fs::metadata(file).is_ok_and(|found| found.is_file());
        is_regular.then(|| fs::read(file).ok()).hash(&mut hasher);
    }
    hasher.finish()
}
