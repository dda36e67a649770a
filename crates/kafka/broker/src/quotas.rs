//! Enforces the quotas of users and client ids: for bytes produced and fetched, and for the time of this node's threads.
//!
//! A request that exceeds a quota is answered at once. The response tells the client for how long it is throttled, and the node
//! reads nothing from its connection during that time (KIP-219).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_config::ServerConfig;
use ottla_io::Clock;
use ottla_security::{ClientQuotas, Principal, QuotaBucket, QuotaKind, QuotaUsage, Windows};
use ottla_wire::KafkaString;
use parking_lot::Mutex;

use crate::security::AccessControl;

/// Responses have the throttle time as milliseconds in 32 bits. With a quota of 0 it would be infinite.
const WAIT_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// The quotas, and how much of them clients have used.
pub struct Quotas {
    /// Whether any quota is set. If not, nothing is counted.
    are_set: AtomicBool,
    limits: ArcSwap<ClientQuotas>,
    /// Knows the groups of users.
    access: Option<Arc<AccessControl>>,
    used: Mutex<QuotaUsage<(QuotaKind, QuotaBucket)>>,
    windows: Windows,
    clock: Arc<dyn Clock>,
}

/// The client that is charged for a request, and the thread time that the request has taken.
#[derive(Debug)]
pub struct Account {
    user: Arc<Principal>,
    client_id: KafkaString,
    /// Nanoseconds of thread time until the last [`pause`](Quotas::pause).
    spent: AtomicU64,
    /// When a thread last resumed work on the request, in nanoseconds since the node's start.
    resumed_at: AtomicU64,
    /// The throttle time for the bytes that the client produced.
    produce_wait: OnceLock<Duration>,
    /// The total throttle time, once it is decided.
    wait: OnceLock<Duration>,
}

impl Quotas {
    /// Starts without quotas.
    pub fn new(config: &ServerConfig, clock: &Arc<dyn Clock>) -> Self {
        let quota = &config.keys.quota;
        let windows = Windows {
            length: Duration::from_secs(quota.quota_window_size_seconds.unsigned_abs().into()),
            count: quota.quota_window_num.unsigned_abs(),
        };
        Self {
            are_set: AtomicBool::new(false),
            limits: ArcSwap::default(),
            access: None,
            used: Mutex::new(QuotaUsage::new(windows)),
            windows,
            clock: Arc::clone(clock),
        }
    }

    /// Replaces the quotas.
    pub fn set_limits(&self, limits: Arc<ClientQuotas>) {
        let are_set = QuotaKind::ALL.into_iter().any(|kind| limits.has(kind));
        self.limits.store(limits);
        self.are_set.store(are_set, Ordering::Release);
    }

    /// An account for a request that a thread starts to work on; none while there are no quotas.
    pub fn open_account(
        &self,
        user: impl FnOnce() -> Arc<Principal>,
        client_id: Option<&KafkaString>,
    ) -> Option<Arc<Account>> {
        self.are_set.load(Ordering::Acquire).then(|| {
            Arc::new(Account {
                user: user(),
                client_id: client_id.cloned().unwrap_or_default(),
                spent: AtomicU64::new(0),
                resumed_at: AtomicU64::new(self.nanoseconds()),
                produce_wait: OnceLock::new(),
                wait: OnceLock::new(),
            })
        })
    }

    /// Starts to count thread time for the request again.
    pub fn resume(&self, account: &Account) {
        account.resumed_at.store(self.nanoseconds(), Ordering::Relaxed);
    }

    /// Stops counting thread time for the request.
    pub fn pause(&self, account: &Account) {
        let now = self.nanoseconds();
        let resumed_at = account.resumed_at.swap(now, Ordering::Relaxed);
        account.spent.fetch_add(now.saturating_sub(resumed_at), Ordering::Relaxed);
    }

    /// Charges the bytes of a produce request. Returns the client's throttle time for them.
    pub fn charge_produce(&self, account: &Account, bytes: usize) -> Duration {
        *account.produce_wait.get_or_init(|| self.charge(QuotaKind::Produce, account, bytes as f64))
    }

    /// Charges bytes that do not come from a request of Kafka's protocol. Returns the client's throttle time for them.
    pub(crate) fn charge_bytes(&self, kind: QuotaKind, account: &Account, bytes: usize) -> Duration {
        self.charge(kind, account, bytes as f64)
    }

    /// The most bytes that a client may fetch at once. More would exceed its quota even over all windows together.
    pub fn fetch_bytes_max(&self, account: &Account) -> i32 {
        let quota = self.find(QuotaKind::Fetch, account);
        let windows = f64::from(self.windows.count.saturating_sub(1)) * self.windows.length.as_secs_f64();
        // The cast limits the result to the range of the type.
        quota.map_or(i32::MAX, |quota| (quota.limit * windows) as i32)
    }

    /// Charges the bytes and the thread time of a fetch. Returns the client's throttle time. If it is throttled it gets no
    /// records, and the bytes do not count.
    pub fn charge_fetch(&self, account: &Account, bytes: usize) -> Duration {
        let for_time = self.charge_time(account);
        let for_bytes = self.charge(QuotaKind::Fetch, account, bytes as f64);
        let wait = for_time.max(for_bytes);
        if !wait.is_zero()
            && let Some(quota) = self.find(QuotaKind::Fetch, account)
        {
            let key = (QuotaKind::Fetch, quota.bucket);
            self.used.lock().refund(self.clock.monotonic(), key, bytes as f64);
        }
        account.settle(wait);
        wait
    }

    /// The client's throttle time after the response, unless it was decided before. The time of a request without a response is
    /// free.
    pub fn settle(&self, account: &Account, is_answered: bool) -> Duration {
        *account.wait.get_or_init(|| {
            let for_time = if is_answered { self.charge_time(account) } else { Duration::ZERO };
            for_time.max(account.produce_wait.get().copied().unwrap_or_default())
        })
    }

    /// Charges the time that it took to write the response.
    pub fn charge_writing(&self, account: &Account, time: Duration) {
        self.charge(QuotaKind::Request, account, percent(time));
    }

    fn charge_time(&self, account: &Account) -> Duration {
        self.pause(account);
        let spent = Duration::from_nanos(account.spent.swap(0, Ordering::Relaxed));
        self.charge(QuotaKind::Request, account, percent(spent)).min(self.windows.length)
    }

    fn charge(&self, kind: QuotaKind, account: &Account, amount: f64) -> Duration {
        let quota = self.find(kind, account);
        let Some(quota) = quota else { return Duration::ZERO };
        let now = self.clock.monotonic();
        self.used.lock().charge(now, (kind, quota.bucket), quota.limit, amount).min(WAIT_MAX)
    }

    fn find(
        &self,
        kind: QuotaKind,
        Account { user, client_id, .. }: &Account,
    ) -> Option<ottla_security::Quota> {
        // A default quota must not hold up the trail.
        if user.as_str() == Principal::AUDIT_WRITER {
            return None;
        }
        let limits = self.limits.load();
        let authorizer = self.access.as_ref().map(|access| access.authorizer());

        // A quota may name a user of the directory in another spelling.
        let spellings = authorizer
            .as_ref()
            .and_then(|authorizer| authorizer.person(user))
            .into_iter()
            .flat_map(|person| &person.names);
        let name = spellings
            .filter_map(|name| name.strip_prefix("User:"))
            .find(|name| limits.names_user(kind, name, client_id));
        let name = name.unwrap_or_else(|| if user.is_group() { user.as_str() } else { user.name() });

        match authorizer.as_ref().filter(|_| limits.has_groups()) {
            Some(authorizer) => limits.find_in_groups(kind, name, authorizer.groups_of(user), client_id),
            None => limits.find(kind, name, client_id),
        }
    }

    /// The same quotas, for which the groups of users count.
    #[must_use]
    pub fn with_groups(self, access: Option<Arc<AccessControl>>) -> Self {
        Self { access, ..self }
    }

    fn nanoseconds(&self) -> u64 {
        self.clock.monotonic().as_nanos() as u64
    }
}

impl Account {
    /// Sets the client's throttle time, unless it was decided before.
    pub(crate) fn settle(&self, wait: Duration) {
        let _ = self.wait.set(wait);
    }
}

/// Time as a percentage of one thread's second, the unit of request quotas.
fn percent(time: Duration) -> f64 {
    time.as_secs_f64() * 100.0
}

#[cfg(test)]
mod tests {
    use ottla_io::sim::SimClock;
    use ottla_security::{QuotaEntity, QuotaKey, QuotaName};

    use super::*;
    use crate::testing::Rig;

    const SECOND: Duration = Duration::from_secs(1);

    struct Node {
        clock: SimClock,
        quotas: Quotas,
    }

    /// A node with this quota for every user.
    fn node(kind: QuotaKind, limit: f64) -> Node {
        let clock = SimClock::new(0);
        let as_clock: Arc<dyn Clock> = Arc::new(clock.clone());
        let quotas = Quotas::new(&Rig::new().broker.config, &as_clock);
        let mut limits = ClientQuotas::new();
        limits.set(QuotaKey { entity: QuotaEntity::User(QuotaName::Default), kind }, limit);
        quotas.set_limits(Arc::new(limits));
        Node { clock, quotas }
    }

    impl Node {
        fn account(&self) -> Arc<Account> {
            self.quotas.open_account(|| Arc::new(Principal::anonymous()), None).unwrap()
        }
    }

    #[test]
    fn no_account_without_quotas() {
        let Node { quotas, .. } = node(QuotaKind::Fetch, 1.0);
        quotas.set_limits(Arc::default());
        assert!(quotas.open_account(|| unreachable!(), None).is_none());
    }

    #[test]
    fn throttled_fetch_costs_no_bytes() {
        let node = node(QuotaKind::Fetch, 100.0);
        assert_eq!(node.quotas.fetch_bytes_max(&node.account()), 1000);
        assert_eq!(node.quotas.charge_fetch(&node.account(), 1000), Duration::ZERO);
        assert_eq!(node.quotas.charge_fetch(&node.account(), 100), SECOND);
        node.clock.advance(SECOND);
        assert_eq!(node.quotas.charge_fetch(&node.account(), 0), Duration::ZERO);
    }

    #[test]
    fn only_thread_time_counts() {
        let node = node(QuotaKind::Request, 10.0);
        let account = node.account();
        node.clock.advance(SECOND);
        node.quotas.pause(&account);
        node.clock.advance(SECOND * 8);
        node.quotas.resume(&account);
        node.clock.advance(Duration::from_millis(100));
        // 110 percent in about ten seconds are slightly more than 10 percent per second.
        assert_eq!(node.quotas.settle(&account, true), SECOND, "no client waits for longer than a window");
        assert_eq!(node.quotas.settle(&node.account(), false), Duration::ZERO, "it has no response");
    }
}
