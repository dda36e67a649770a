//! Quotas for creating and deleting partitions, in partitions per second for each user or client (KIP-599).

use std::collections::HashMap;
use std::time::Duration;

use ottla_record::Timestamp;
use ottla_security::{MutationTokens, Quota, QuotaBucket, QuotaKind, Windows};
use ottla_wire::ErrorCode;

use super::Controller;
use super::error::ApiError;
use crate::image::ClientQuotasImage;

/// Number of accounts up to which none are removed. Above it, accounts with all their tokens are removed.
const REMEMBERED_MIN: usize = 1024;

/// The client that requests a change.
#[derive(Debug, Clone, Copy)]
pub struct MutationClient<'a> {
    /// Name of the user.
    pub user: &'a str,
    /// The client id.
    pub client_id: &'a str,
    /// Whether it supports refused changes. For older clients the changes are made, and they are throttled afterwards.
    pub knows_refusal: bool,
}

/// The current accounts of the quotas.
pub(super) struct MutationQuotas {
    windows: Windows,
    accounts: HashMap<QuotaBucket, Account>,
    remembered_max: usize,
    /// The account of the current request.
    current: Option<CurrentRequest>,
}

/// The remaining tokens of a quota, which several clients may share.
struct Account {
    tokens: MutationTokens,
    per_second: f64,
}

struct CurrentRequest {
    now: Duration,
    quota: Quota,
    knows_refusal: bool,
    wait: Duration,
}

impl MutationQuotas {
    pub(super) fn new(windows: Windows) -> Self {
        let accounts = HashMap::new();
        Self { windows, accounts, remembered_max: REMEMBERED_MIN, current: None }
    }

    fn begin(&mut self, now: Duration, client: &MutationClient<'_>, image: &ClientQuotasImage) {
        let limits = image.to_quotas();
        let quota = limits.find(QuotaKind::ControllerMutation, client.user, client.client_id);
        let knows_refusal = client.knows_refusal;
        self.current = quota.map(|quota| CurrentRequest { now, quota, knows_refusal, wait: Duration::ZERO });
    }

    fn charge(&mut self, partitions: usize) -> Result<(), ApiError> {
        let Some(current) = &mut self.current else { return Ok(()) };
        let (now, per_second, windows) = (current.now, current.quota.limit, self.windows);
        if self.accounts.len() >= self.remembered_max {
            self.accounts.retain(|_, account| !account.tokens.is_full(now, account.per_second, windows));
            self.remembered_max = REMEMBERED_MIN.max(self.accounts.len() * 2);
        }
        let account = self
            .accounts
            .entry(current.quota.bucket.clone())
            .or_insert_with(|| Account { tokens: MutationTokens::new(now, per_second, windows), per_second });
        account.per_second = per_second;
        let tokens = &mut account.tokens;
        if !current.knows_refusal {
            current.wait = tokens.take(now, per_second, windows, partitions as f64);
            return Ok(());
        }
        tokens.try_take(now, per_second, windows, partitions as f64).map_err(|wait| {
            current.wait = wait;
            ApiError::plain(ErrorCode::ThrottlingQuotaExceeded)
        })
    }
}

impl Controller {
    /// Begins a request. The client's quota pays for the partitions that it creates or deletes.
    pub fn begin_mutations(&mut self, now: Timestamp, client: &MutationClient<'_>) {
        let now = Duration::from_millis(u64::try_from(now.0).unwrap_or(0));
        self.mutations.begin(now, client, self.image.client_quotas());
    }

    /// Ends a request. Returns the throttle time of the client.
    pub fn end_mutations(&mut self) -> Duration {
        self.mutations.current.take().map_or(Duration::ZERO, |current| current.wait)
    }

    /// Charges the client for this many partitions, unless its quota is exhausted.
    pub(super) fn charge_mutations(&mut self, partitions: usize) -> Result<(), ApiError> {
        self.mutations.charge(partitions)
    }
}
