//! Checks of passwords, which take a millisecond or more each.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{now_ms, random_text};
use crate::HostNode;
use crate::rest::KnownLogins;

/// Passwords that are checked at the same time, each on a thread of its own.
const CHECKS_MAX: usize = 4;

/// How long a login waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The outcome of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checked {
    Right,
    Wrong,
    /// Too many others are waiting.
    Busy,
}

pub(crate) struct Passwords {
    node: Arc<dyn HostNode>,
    known: Arc<Mutex<KnownLogins>>,
    places: Semaphore,
}

impl Passwords {
    pub(crate) fn new(node: Arc<dyn HostNode>) -> Self {
        let known = Arc::new(Mutex::new(KnownLogins::new(random_text::<32>().as_bytes())));
        Self { node, known, places: Semaphore::new(CHECKS_MAX) }
    }

    /// Whether the user has this password. One that was right a moment ago is not checked again.
    pub(crate) async fn check(&self, user: &str, password: &str) -> Checked {
        if self.known.lock().has(user, password, now_ms()) {
            return Checked::Right;
        }
        let Ok(_place) = timeout(WAIT_MAX, self.places.acquire()).await else { return Checked::Busy };
        let (node, known) = (Arc::clone(&self.node), Arc::clone(&self.known));
        let (user, password) = (user.to_owned(), password.to_owned());
        let check = move || {
            let is_right = node.has_password(&user, &password);
            if is_right {
                known.lock().insert(&user, &password, now_ms());
            }
            is_right
        };
        match tokio::task::spawn_blocking(check).await {
            Ok(true) => Checked::Right,
            _ => Checked::Wrong,
        }
    }
}
