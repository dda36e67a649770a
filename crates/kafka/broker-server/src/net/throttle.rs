//! Throttling: the node reads nothing from a client that has exceeded its quotas until its throttle time is over.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::quotas::{Account, Quotas};
use tokio::time::{Instant, sleep_until};

use crate::api::Reply;

/// Throttles one connection.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    until: Option<Instant>,
    /// Charged for the time that it takes to write the responses.
    payer: Option<Arc<Account>>,
}

impl Throttle {
    /// Whether the client is throttled.
    pub(super) fn is_on(&self) -> bool {
        self.until.is_some()
    }

    /// Throttles the client for `wait` from now on.
    pub(super) fn begin(&mut self, wait: Duration) {
        if !wait.is_zero() {
            self.until = self.until.max(Some(Instant::now() + wait));
        }
    }

    /// Waits until the throttle time is over.
    pub(super) async fn end(&mut self) {
        if let Some(until) = self.until {
            sleep_until(until).await;
            self.until = None;
        }
    }

    /// Computes the client's throttle time after a response, puts it into the response, and starts it.
    pub(super) fn settle(&mut self, quotas: &Quotas, account: Arc<Account>, reply: &mut Reply) -> Duration {
        let is_answered = !matches!(reply, Reply::Nothing | Reply::Close(_));
        let mut wait = quotas.settle(&account, is_answered);
        if let Reply::Message(body) = reply
            && let Some(throttle_time_ms) = body.throttle_time_ms_mut()
        {
            // A controller may have set a longer time.
            wait = wait.max(Duration::from_millis(u64::try_from(*throttle_time_ms).unwrap_or(0)));
            *throttle_time_ms = i32::try_from(wait.as_millis()).unwrap_or(i32::MAX);
        }
        self.begin(wait);
        self.payer = Some(account);
        wait
    }

    pub(super) fn payer(&self) -> Option<&Account> {
        self.payer.as_deref()
    }

    pub(super) fn forget_payer(&mut self) {
        self.payer = None;
    }
}

#[cfg(test)]
mod tests {
    use ottla_broker::testing::Rig;
    use ottla_security::{ClientQuotas, QuotaEntity, QuotaKey, QuotaKind, QuotaName};
    use ottla_wire::api::produce::ProduceResponse;

    use super::*;

    /// Allows every user one byte per second, and opens the account of a request.
    fn account(rig: &Rig) -> Arc<Account> {
        let mut limits = ClientQuotas::new();
        let entity = QuotaEntity::User(QuotaName::Default);
        limits.set(QuotaKey { entity, kind: QuotaKind::Produce }, 1.0);
        rig.broker.quotas.set_limits(Arc::new(limits));
        let user = || Arc::new(ottla_security::Principal::anonymous());
        rig.broker.quotas.open_account(user, None).expect("quotas are set")
    }

    #[tokio::test(start_paused = true)]
    async fn throttle_time_is_in_the_response() {
        let rig = Rig::new();
        let (account, mut throttle) = (account(&rig), Throttle::default());
        rig.broker.quotas.charge_produce(&account, 13);
        let mut reply = Reply::message(ProduceResponse::default());
        throttle.settle(&rig.broker.quotas, account, &mut reply);
        let Reply::Message(mut body) = reply else { panic!() };
        assert_eq!(body.throttle_time_ms_mut(), Some(&mut 3000));
        let begun = Instant::now();
        assert!(throttle.is_on());
        throttle.end().await;
        assert_eq!((throttle.is_on(), begun.elapsed()), (false, Duration::from_secs(3)));
    }

    #[tokio::test(start_paused = true)]
    async fn longer_throttle_time_of_the_controller_applies() {
        let rig = Rig::new();
        let (account, mut throttle) = (account(&rig), Throttle::default());
        let mut reply =
            Reply::message(ProduceResponse { throttle_time_ms: 500, ..ProduceResponse::default() });
        throttle.settle(&rig.broker.quotas, account, &mut reply);
        let begun = Instant::now();
        throttle.end().await;
        assert_eq!(begun.elapsed(), Duration::from_millis(500));
    }
}
