//! Detects that the process of a broker has ended, so that it need not be fenced by its session timeout.
//!
//! When a process ends, the operating system closes its connections and refuses new ones. A closed connection alone
//! proves nothing, and a broker that does not respond may hang or be cut off: both are left to the session timeout. So
//! the active controller connects to a broker whose connection was closed, and a new controller to all registered
//! brokers. If one refuses twice, the controller fences it, and other brokers lead its partitions.
//!
//! Kafka only requires connections from brokers to controllers, and a firewall in the other direction refuses like an
//! ended process. So a refusal counts only if the same controller has reached the same registration before. For that,
//! every controller, active or not, connects once to each unfenced broker. If a fenced broker still runs, its next
//! heartbeat unfences it, and it must be reached again before another refusal counts.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_io::Clock;
use ottla_link::{ConnectionError, SocketOptions, open, resolve};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use crate::metadata::cache::MetadataCache;
use crate::{ControllerHandle, RefusedBroker};

/// Waits before the attempts. A starting broker opens its socket in 15 ms.
const WAITS: [Duration; 5] = [
    Duration::ZERO,
    Duration::from_millis(15),
    Duration::from_millis(15),
    Duration::from_millis(100),
    Duration::from_millis(15),
];
/// Timeout of an attempt.
const DIAL_MAX: Duration = Duration::from_secs(1);
/// Interval between checks for brokers that were not reached yet.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of these brokers to dial at once.
const FIRST_DIALS_MAX: usize = 32;
/// First wait before an unreachable broker is dialled again. Each wait is twice the previous one, up to [`RETRY_MAX`].
const FIRST_RETRY: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_secs(600);

/// Sends the ids of brokers that may have ended to the [`Dialler`].
#[derive(Debug, Clone)]
pub struct Suspects(mpsc::UnboundedSender<i32>);

impl Suspects {
    /// Creates the two ends of the queue.
    pub fn new() -> (Self, mpsc::UnboundedReceiver<i32>) {
        let (sender, suspects) = mpsc::unbounded_channel();
        (Self(sender), suspects)
    }

    /// Adds a broker that may have ended.
    pub fn name(&self, broker: i32) {
        // This fails only while the node stops.
        let _ = self.0.send(broker);
    }
}

/// Connects to brokers that may have ended, and reports those that have to the controller.
#[derive(Clone)]
pub struct Dialler {
    /// The cluster, with the addresses of its brokers.
    pub metadata: Arc<MetadataCache>,
    /// The controller of this node.
    pub controller: ControllerHandle,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// This node, which is never dialled.
    pub node_id: i32,
    /// `inter.broker.listener.name`.
    pub listener: String,
    /// Whether this node has a controller and should dial brokers for it.
    pub is_watching: bool,
}

/// One registration of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RegisteredBroker {
    broker: i32,
    epoch: i64,
}

/// The result of an attempt to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DialResult {
    Reached,
    /// All addresses refuse connections, or a firewall does.
    Refused,
    NoAnswer,
}

impl Dialler {
    /// Runs until all [`Suspects`] are dropped.
    pub async fn run(self, mut suspects: mpsc::UnboundedReceiver<i32>) {
        let mut reach = ReachedBrokers::default();
        let mut dials = JoinSet::new();
        let mut look = interval(LOOK_INTERVAL);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                suspect = suspects.recv() => {
                    let Some(broker) = suspect else { return };
                    if let Some((registered, host, port)) = self.address(broker) && reach.contains(registered) {
                        let dialler = self.clone();
                        dials.spawn(async move { (registered, dialler.check(registered, &host, port).await) });
                    }
                }
                _ = look.tick(), if self.is_watching => {
                    for broker in reach.due(self.clock.monotonic(), self.serving()) {
                        let Some((registered, host, port)) = self.address(broker) else { continue };
                        dials.spawn(async move { (registered, dial(&host, port).await) });
                    }
                }
                Some(Ok((registered, dialled))) = dials.join_next() => match dialled {
                    DialResult::Reached => reach.add(registered),
                    DialResult::Refused => reach.remove(registered),
                    DialResult::NoAnswer => {}
                },
            }
        }
    }

    /// The other unfenced brokers.
    fn serving(&self) -> Vec<RegisteredBroker> {
        let cluster = self.metadata.registrations();
        let others = cluster.unfenced().filter(|broker| broker.id != self.node_id);
        others.map(|broker| RegisteredBroker { broker: broker.id, epoch: broker.epoch }).collect()
    }

    /// The address of an unfenced broker.
    fn address(&self, broker: i32) -> Option<(RegisteredBroker, String, u16)> {
        let cluster = self.metadata.registrations();
        let registration = cluster.broker(broker).filter(|registration| !registration.fenced)?;
        let listener = registration.listeners.get(self.listener.as_str())?;
        Some((
            RegisteredBroker { broker, epoch: registration.epoch },
            listener.host.to_string(),
            listener.port,
        ))
    }

    /// Connects to a broker that may have ended. Reports it to the controller if it refuses twice in a row.
    async fn check(&self, registered: RegisteredBroker, host: &str, port: u16) -> DialResult {
        let RegisteredBroker { broker, epoch } = registered;
        tracing::debug!(broker, %host, port, "probing a broker that may have stopped");
        let mut refusals = Refusals::default();
        let mut result = DialResult::NoAnswer;
        for wait in WAITS {
            sleep(wait).await;
            let now = self.clock.monotonic();
            result = dial(host, port).await;
            if let Some(since) = refusals.handle(result, now) {
                self.controller.report_refused(RefusedBroker { broker, epoch, since }).await;
                return DialResult::Refused;
            }
            if result == DialResult::NoAnswer {
                break;
            }
        }
        result
    }
}

/// The refusals of a broker since it last accepted a connection.
#[derive(Debug, Default)]
struct Refusals {
    first: Option<Duration>,
}

impl Refusals {
    /// Takes the result of an attempt that began at `now`. Returns when the first of two refusals in a row was.
    const fn handle(&mut self, result: DialResult, now: Duration) -> Option<Duration> {
        match (result, self.first) {
            (DialResult::Refused, None) => self.first = Some(now),
            (DialResult::Refused, Some(_)) => return self.first,
            (DialResult::Reached | DialResult::NoAnswer, _) => self.first = None,
        }
        None
    }
}

async fn dial(host: &str, port: u16) -> DialResult {
    let dialled = async {
        for address in resolve(host, port).await? {
            match open(address, SocketOptions::default()).await {
                Ok(_) => return Ok(DialResult::Reached),
                Err(ConnectionError::Connect { error, .. })
                    if error.kind() == io::ErrorKind::ConnectionRefused => {}
                Err(error) => return Err(error),
            }
        }
        Ok::<_, ConnectionError>(DialResult::Refused)
    };
    timeout(DIAL_MAX, dialled).await.ok().and_then(Result::ok).unwrap_or(DialResult::NoAnswer)
}

/// The registrations of brokers that this node has reached.
#[derive(Debug, Default)]
struct ReachedBrokers(BTreeMap<i32, Attempts>);

#[derive(Debug)]
struct Attempts {
    epoch: i64,
    is_reached: bool,
    /// Time of the next attempt, unless the broker is reached.
    due: Duration,
    retry: Duration,
}

impl ReachedBrokers {
    /// Updates the unfenced brokers. Returns those to dial now, for the first time or after a failure.
    fn due(&mut self, now: Duration, serving: Vec<RegisteredBroker>) -> Vec<i32> {
        let mut former = std::mem::take(&mut self.0);
        for RegisteredBroker { broker, epoch } in serving {
            let known = former.remove(&broker).filter(|attempts| attempts.epoch == epoch);
            let first = Attempts { epoch, is_reached: false, due: now, retry: FIRST_RETRY };
            self.0.insert(broker, known.unwrap_or(first));
        }
        let is_due = |(_, attempts): &(&i32, &mut Attempts)| !attempts.is_reached && attempts.due <= now;
        let due = self.0.iter_mut().filter(is_due).take(FIRST_DIALS_MAX);
        due.map(|(&broker, attempts)| {
            attempts.due = now + attempts.retry;
            attempts.retry = (attempts.retry * 2).min(RETRY_MAX);
            broker
        })
        .collect()
    }

    fn contains(&self, RegisteredBroker { broker, epoch }: RegisteredBroker) -> bool {
        self.0.get(&broker).is_some_and(|attempts| attempts.epoch == epoch && attempts.is_reached)
    }

    fn add(&mut self, registered: RegisteredBroker) {
        self.set_reached(registered, true);
    }

    fn remove(&mut self, registered: RegisteredBroker) {
        self.set_reached(registered, false);
    }

    fn set_reached(&mut self, RegisteredBroker { broker, epoch }: RegisteredBroker, is_reached: bool) {
        if let Some(attempts) = self.0.get_mut(&broker).filter(|attempts| attempts.epoch == epoch) {
            attempts.is_reached = is_reached;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn broker_ends_while_it_is_dialled() {
        use DialResult::{Reached, Refused};
        let check = |results: &[DialResult]| {
            let mut refusals = Refusals::default();
            (0..).zip(results).find_map(|(second, result)| refusals.handle(*result, at(second)))
        };
        assert_eq!(check(&[Refused, Refused]), Some(at(0)));
        assert_eq!(
            check(&[Reached, Refused, Refused]),
            Some(at(1)),
            "its listener closed after its connections"
        );
        assert_eq!(check(&[Refused, Reached, Refused, Reached]), None, "it is starting");
    }

    #[test]
    fn refusal_counts_only_after_broker_was_reached() {
        let mut reach = ReachedBrokers::default();
        let first = RegisteredBroker { broker: 1, epoch: 10 };
        assert_eq!(reach.due(at(0), vec![first]), [1]);
        assert!(!reach.contains(first), "it is being dialled");
        reach.remove(first);
        assert!(!reach.contains(first), "a firewall refuses, or the port is not open yet");
        assert_eq!(reach.due(at(1), vec![first]), [0; 0]);
        assert_eq!(reach.due(at(2), vec![first]), [1]);
        reach.add(first);
        assert!(reach.contains(first));
        assert_eq!(reach.due(at(1000), vec![first]), [0; 0], "a reached broker is not dialled again");
        reach.remove(first);
        assert!(!reach.contains(first), "after a refusal, it must be reached again");
    }

    #[test]
    fn each_registration_has_to_be_reached() {
        let mut reach = ReachedBrokers::default();
        let (first, second) =
            (RegisteredBroker { broker: 1, epoch: 10 }, RegisteredBroker { broker: 1, epoch: 20 });
        reach.due(at(0), vec![first]);
        reach.add(first);
        assert!(!reach.contains(second));
        assert_eq!(reach.due(at(1), vec![second]), [1]);
        reach.add(first);
        assert!(!reach.contains(second), "a late result for the previous registration");
        reach.due(at(2), vec![]);
        reach.add(second);
        assert!(!reach.contains(second), "it is fenced");
    }

    #[test]
    fn unreachable_brokers_are_dialled_with_backoff() {
        let mut reach = ReachedBrokers::default();
        let broker = RegisteredBroker { broker: 1, epoch: 10 };
        let day = 24 * 60 * 60;
        let dials = (0..day).filter(|&second| !reach.due(at(second), vec![broker]).is_empty());
        assert_eq!(dials.count(), 152);
    }
}
