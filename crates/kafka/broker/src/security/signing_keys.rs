//! Fetches the public keys of an identity provider, and keeps them up to date (KIP-768).

use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use ottla_http::{HttpRequest, ResourceUrl};
use ottla_link::Security;
use ottla_security::TokenSignature;
use tracing::{info, warn};

use super::jwks::{KeySet, Verdict};

/// Timeout for a request to the provider.
const FETCH_MAX: Duration = Duration::from_secs(10);

/// Minimum time between two fetches because of unknown keys, since a client can name another one in each token.
const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_secs(10);

/// The URL of the keys, and how often they are fetched.
#[derive(Debug, Clone)]
pub(super) struct KeySource {
    pub(super) url: ResourceUrl,
    /// TLS settings of connections to the provider.
    pub(super) security: Security,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`
    pub(super) refresh: Duration,
    /// `sasl.oauthbearer.jwks.endpoint.retry.backoff.ms` and its maximum
    pub(super) backoff: (Duration, Duration),
}

/// The keys that were fetched last.
pub(super) struct SigningKeys {
    current: Arc<ArcSwap<KeySet>>,
    /// Requests a fetch because of an unknown key. Dropping it ends the thread that fetches.
    fetch_now: SyncSender<()>,
}

impl SigningKeys {
    /// Fetches the keys and starts a thread that keeps fetching them.
    ///
    /// # Errors
    ///
    /// The first fetch has failed.
    pub(super) fn open(source: KeySource) -> io::Result<Self> {
        let current = Arc::new(ArcSwap::<KeySet>::default());
        let (fetch_now, requests) = mpsc::sync_channel(1);
        let (sender, first_result) = mpsc::sync_channel(1);
        let published = Arc::clone(&current);
        let work = move || {
            let first = source.fetch().map(|keys| published.store(Arc::new(keys)));
            let succeeded = first.is_ok();
            if sender.send(first).is_ok() && succeeded {
                source.keep_fetching(&published, &requests);
            }
        };
        thread::Builder::new().name("ottla-jwks".to_owned()).spawn(work)?;
        first_result.recv().map_err(io::Error::other)??;
        Ok(Self { current, fetch_now })
    }

    /// Whether the provider has made a signature. If no key fits, the keys are fetched again for the next attempt.
    pub(super) fn is_genuine(&self, signature: TokenSignature<'_>) -> bool {
        match self.current.load().check(signature) {
            Verdict::Genuine => true,
            Verdict::Forged => false,
            Verdict::UnknownKey => {
                // If the channel is full, a fetch is already requested.
                let _ = self.fetch_now.try_send(());
                false
            }
        }
    }
}

impl KeySource {
    /// Fetches the keys at each interval and on request, until the sender of requests is dropped.
    fn keep_fetching(&self, published: &ArcSwap<KeySet>, requests: &mpsc::Receiver<()>) {
        loop {
            let fetched = Instant::now();
            match requests.recv_timeout(self.refresh) {
                Ok(()) => thread::sleep(UNKNOWN_KEY_INTERVAL.saturating_sub(fetched.elapsed())),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            match self.fetch_with_retries() {
                Ok(keys) => {
                    published.store(Arc::new(keys));
                    info!(url = ?self.url, "fetched the signing keys for bearer tokens");
                }
                Err(error) => {
                    warn!(url = ?self.url, %error, "cannot fetch the signing keys for bearer tokens: the old ones stay in use");
                }
            }
        }
    }

    /// Retries with a backoff that doubles up to its maximum, and then gives up.
    fn fetch_with_retries(&self) -> io::Result<KeySet> {
        let (mut wait, max) = self.backoff;
        loop {
            match self.fetch() {
                Err(_) if wait < max => thread::sleep(wait),
                fetched => return fetched,
            }
            wait = (wait * 2).max(Duration::from_millis(1));
        }
    }

    fn fetch(&self) -> io::Result<KeySet> {
        let json = match &self.url {
            ResourceUrl::File(path) => fs::read(path)?,
            ResourceUrl::Http { host, target, .. } => {
                let headers = &[("Accept", "application/json")];
                let request = HttpRequest { method: "GET", host, target, headers, body: &[] };
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                let response = runtime.block_on(request.send_outside(&self.security, FETCH_MAX))?;
                if response.status != 200 {
                    return Err(io::Error::other(format!("status {}", response.status)));
                }
                response.body
            }
        };
        KeySet::parse(&json).map_err(io::Error::other)
    }
}
