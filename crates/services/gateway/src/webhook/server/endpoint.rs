//! A webhook with its settings and with what it remembers.

use std::fs::{self, File};
use std::io::Read as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};

use ottla_service::{Caller, Principal};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::webhook::{Journal, Place, Proof, Rate, Refusal, Repeats, Secret, Settings};

/// The longest file with a secret.
const SECRET_BYTES_MAX: u64 = 64 << 10;

/// Learns whether an event was stored.
pub(super) type Waiter = oneshot::Sender<Result<(), Refusal>>;

pub(super) struct Endpoint {
    pub(super) settings: Settings,
    pub(super) memory: Arc<Memory>,
}

/// What a webhook remembers when its settings change.
pub(super) struct Memory {
    pub(super) repeats: Mutex<Repeats<Waiter>>,
    pub(super) rate: Mutex<Rate>,
    pub(super) journal: Mutex<Journal>,
    /// Whether the journal has something that is not in the topic yet.
    pub(super) is_changed: AtomicBool,
    /// Until when the webhook is over its quota.
    pub(super) paused_until_ms: AtomicI64,
    /// Whether the last events of the topic are in `repeats`.
    pub(super) is_recalled: watch::Sender<bool>,
    pub(super) counts: Counts,
}

/// Events since the node's start, by their outcome.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) stored: AtomicU64,
    pub(super) repeated: AtomicU64,
    pub(super) refused: AtomicU64,
}

impl Endpoint {
    /// A webhook with these settings. It keeps the memory of the one that it replaces, if both write to the same topic.
    pub(super) fn new(settings: Settings, before: Option<&Self>) -> Self {
        let before = before.filter(|before| before.settings.topic == settings.topic);
        let memory = before.map_or_else(Arc::default, |before| Arc::clone(&before.memory));
        Self { settings, memory }
    }

    /// The webhook's own user, for an event from this address.
    pub(super) fn user(&self, sender: IpAddr) -> Caller {
        Caller::new(Principal::user(&self.settings.user()), sender)
    }

    /// Its owner, or else its own user.
    pub(super) fn caller(&self, sender: IpAddr) -> Caller {
        self.settings.owner.clone().unwrap_or_else(|| self.user(sender))
    }

    /// The secrets that are valid now.
    ///
    /// # Errors
    ///
    /// There is none.
    pub(super) fn secrets(&self, now_ms: i64) -> Result<Vec<String>, Refusal> {
        let valid = |secret: &&Secret| secret.until_ms.is_none_or(|until| now_ms < until);
        let read = self.settings.secrets.iter().filter(valid).map(|secret| read(&secret.place));
        let (found, problems): (Vec<_>, Vec<_>) = read.partition(Result::is_ok);
        let found: Vec<String> = found.into_iter().flatten().flatten().collect();
        if !found.is_empty() || self.settings.proof == Proof::Unsigned {
            return Ok(found);
        }
        let problem = problems.into_iter().find_map(Result::err);
        Err(Refusal::NoSecret(problem.unwrap_or_else(|| "all have expired".to_owned())))
    }
}

impl Default for Memory {
    fn default() -> Self {
        Self {
            repeats: Mutex::default(),
            rate: Mutex::default(),
            journal: Mutex::default(),
            is_changed: AtomicBool::new(false),
            paused_until_ms: AtomicI64::new(0),
            is_recalled: watch::Sender::new(false),
            counts: Counts::default(),
        }
    }
}

/// Reads a secret where it is, so that a changed file counts at once.
fn read(place: &Place) -> Result<Vec<String>, String> {
    let mut forms = match place {
        Place::Here(secret) => vec![secret.clone()],
        Place::Variable(name) => {
            vec![
                std::env::var(name)
                    .map_err(|_| format!("the environment variable {name} is not set on the node"))?,
            ]
        }
        Place::File(path) => read_file(path).map_err(|error| format!("{path} cannot be read: {error}"))?,
    };
    for form in &mut forms {
        form.truncate(form.trim_end_matches(['\r', '\n']).len());
    }
    forms.dedup();
    if forms.iter().any(String::is_empty) { Err("it is empty".to_owned()) } else { Ok(forms) }
}

fn read_file(path: &str) -> std::io::Result<Vec<String>> {
    // Opening a pipe would wait for its other end.
    if !fs::metadata(path)?.is_file() {
        return Err(std::io::Error::other("it is not a file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(SECRET_BYTES_MAX).read_to_end(&mut bytes)?;
    secret_in(&bytes)
}

/// The secret in a file as an editor has saved it: without the blanks around it, and with them, since the sender may have either.
fn secret_in(file: &[u8]) -> std::io::Result<Vec<String>> {
    // The decoder's error would show a byte of the secret.
    let text = ottla_java::text::decode(file).map_err(|_| std::io::Error::other("save it as UTF-8"))?;
    Ok(vec![text.trim().to_owned(), text.into_owned()])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets(places: Vec<(Place, Option<i64>)>) -> Result<Vec<String>, String> {
        let mut settings = Settings::new("x", "topic", Proof::Bearer);
        settings.secrets = places.into_iter().map(|(place, until_ms)| Secret { place, until_ms }).collect();
        Endpoint::new(settings, None).secrets(1000).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn secrets_come_from_their_places() {
        let here = |text: &str| Place::Here(text.to_owned());
        let package = Place::Variable("CARGO_PKG_NAME".to_owned());
        assert_eq!(
            secrets(vec![(here("a"), Some(1001)), (here("b"), Some(1000)), (package, None)]),
            Ok(vec!["a".to_owned(), "ottla-gateway".to_owned()])
        );
        let prefix = "this node cannot read the webhook's secret: ";
        for (place, problem) in [
            (here("\n"), "it is empty"),
            (
                Place::Variable("NO_SUCH_NAME".to_owned()),
                "the environment variable NO_SUCH_NAME is not set on the node",
            ),
            (Place::File("/dev/null".to_owned()), "/dev/null cannot be read: it is not a file"),
        ] {
            assert_eq!(secrets(vec![(place, None)]), Err(format!("{prefix}{problem}")));
        }
        assert_eq!(secrets(vec![(here("a"), Some(5))]), Err(format!("{prefix}all have expired")));
    }

    #[test]
    fn memory_belongs_to_the_topic() {
        let settings = |topic: &str| Settings::new("x", topic, Proof::Bearer);
        let first = Endpoint::new(settings("a"), None);
        assert!(Arc::ptr_eq(&Endpoint::new(settings("a"), Some(&first)).memory, &first.memory));
        assert!(!Arc::ptr_eq(&Endpoint::new(settings("b"), Some(&first)).memory, &first.memory));
    }

    #[test]
    fn secret_file_is_read_as_an_editor_saves_it() {
        for file in [&b"a b\n"[..], b"\xef\xbb\xbfa b\r\n", b"a b \n", b"\xff\xfea\0 \0b\0\r\0\n\0"] {
            assert_eq!(secret_in(file).unwrap()[0], "a b");
        }
    }

    #[test]
    fn secret_file_counts_with_and_without_blanks() {
        assert_eq!(secret_in(b" a ").unwrap(), ["a", " a "]);
    }
}
