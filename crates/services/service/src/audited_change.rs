//! A change that is in the audit log before its client is answered.

use std::fmt;

use ottla_security::AuditEvent;

use crate::{Cluster, FinishChange};

/// A change that has begun. If it is dropped, as by an error that leaves its outcome open, it is audited as unknown.
#[must_use = "the outcome is to be stored"]
pub struct AuditedChange {
    /// The event, which may still get details.
    pub event: AuditEvent,
    finish: Option<FinishChange>,
}

impl fmt::Debug for AuditedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.event.fmt(f)
    }
}

impl Cluster {
    /// Stores that a change begins. Call it after all checks, just before the change is written.
    ///
    /// # Errors
    ///
    /// The audit log cannot record the change, so it must not be made. The text is for the client.
    pub async fn begin_change(&self, event: AuditEvent) -> Result<AuditedChange, String> {
        let finish = match self.node() {
            Some(node) => Some(node.begin_change(event.clone()).await?),
            None => None,
        };
        Ok(AuditedChange { event, finish })
    }
}

impl AuditedChange {
    /// Stores that the change is made.
    pub async fn succeed(self) {
        if let Some(finish) = self.finish {
            finish(self.event).await;
        }
    }

    /// Stores the outcome of a request that has failed with this HTTP status. After an error of the server, the change may be made.
    pub async fn fail(self, status: u16, cause: &str) {
        if let Some(finish) = self.finish {
            finish(if status < 500 { self.event.failed(cause) } else { self.event.unconfirmed() }).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_security::AuditKind::{Change, FailedChange, UnconfirmedChange};
    use ottla_security::ChangeKind::Create;

    use crate::testing::{FakeNode, caller};

    #[tokio::test]
    async fn error_of_the_server_leaves_the_outcome_open() {
        let node = FakeNode::with_acls(&[]);
        let events = node.events.clone();
        let cluster = node.cluster();
        let begin = async || {
            cluster.begin_change(cluster.event(Change(Create), &caller("ann"), "POST")).await.unwrap()
        };

        begin().await.succeed().await;
        begin().await.fail(409, "it exists").await;
        begin().await.fail(500, "timeout").await;

        assert_eq!(
            Vec::from_iter(events.lock().iter().map(|event| event.kind)),
            [Change(Create), FailedChange(Create), UnconfirmedChange(Create)]
        );
    }
}
