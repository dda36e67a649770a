//! Checks of passwords, which take a millisecond or more each.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use ottla_security::{PasswordError, Principal};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::{HostNode, LoginError, random_text};

/// Passwords that are checked at the same time, each on a thread of its own.
const CHECKS_MAX: usize = 4;

/// How long a login waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// How long a checked password counts. A changed one does so no later than this.
const CACHE_TIME: Duration = Duration::from_secs(60);

/// Logins in the cache; when they are more, all are checked again.
const CACHE_MAX: usize = 10_000;

pub(crate) struct Passwords {
    /// Only keyed hashes of passwords are kept. The key never leaves this process.
    key: hmac::Key,
    /// When each login was last found right, with its canonical name.
    cache: Mutex<HashMap<Vec<u8>, (Instant, Principal)>>,
    places: Semaphore,
}

impl Passwords {
    pub(crate) fn new() -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, random_text::<32>().as_bytes());
        Self { key, cache: Mutex::default(), places: Semaphore::new(CHECKS_MAX) }
    }

    /// Checks that the user has this password. One that was right a moment ago is not checked again. The text of an error is for
    /// the log.
    pub(crate) async fn check(
        &self,
        node: &Arc<dyn HostNode>,
        user: &str,
        password: &str,
    ) -> Result<Principal, (LoginError, String)> {
        let hash =
            hmac::sign(&self.key, format!("{}:{user}{password}", user.len()).as_bytes()).as_ref().to_vec();
        let cache_time = node.session_max().map_or(CACHE_TIME, |session_max| session_max.min(CACHE_TIME));
        let cached = || {
            let (checked, principal) = self.cache.lock().get(&hash).cloned()?;
            (checked.elapsed() < cache_time && node.has_user(principal.name())).then_some(principal)
        };
        if let Some(principal) = cached() {
            return Ok(principal);
        }
        let _place = timeout(WAIT_MAX, self.places.acquire())
            .await
            .map_err(|_| (LoginError::Busy, LoginError::Busy.to_string()))?;
        // Many requests of one user may have waited together.
        if let Some(principal) = cached() {
            return Ok(principal);
        }
        let (node, user, password) = (Arc::clone(node), user.to_owned(), password.to_owned());
        let checked = tokio::task::spawn_blocking(move || node.check_password(&user, &password)).await;
        let principal =
            checked.map_err(|error| (LoginError::WrongPassword, error.to_string()))?.map_err(|error| {
                match error {
                    PasswordError::Wrong(reason) => (LoginError::WrongPassword, reason),
                    PasswordError::NoDirectory(reason) => (LoginError::NoDirectory, reason),
                }
            })?;
        let mut cache = self.cache.lock();
        if cache.len() >= CACHE_MAX {
            cache.clear();
        }
        cache.insert(hash, (Instant::now(), principal.clone()));
        Ok(principal)
    }
}
