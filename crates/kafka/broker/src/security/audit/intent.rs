//! Audits a change that the controller does not store, such as a new connector or a reset of offsets.
//!
//! The intent is in the metadata before the change begins, and its outcome replaces it before the client is answered. If the node
//! ends in between, the relay turns the intent into an event whose status is unknown.

use std::sync::Arc;

use ottla_controller::security_tables::{RowChange, SecurityTable};
use ottla_quorum::ControllerHandle;
use ottla_security::{AuditEvent, AuditKind, StoredEvent};

use super::Audit;
use crate::Broker;
use crate::security::tables::{self, UpdateError};

/// A change that has begun. If it is dropped unfinished, its outcome is audited as unknown.
pub struct ChangeIntent(Option<OpenChange>);

struct OpenChange {
    audit: Arc<Audit>,
    controller: ControllerHandle,
    /// None until the change may begin.
    event: Option<AuditEvent>,
    /// The intent in the metadata with its key; none if the events wait in memory.
    stored: Option<(String, StoredEvent)>,
}

impl ChangeIntent {
    /// Stores the intent.
    ///
    /// # Errors
    ///
    /// No controller answers, so the change must not be made. The text is for the client.
    pub async fn begin(broker: &Broker, event: AuditEvent) -> Result<Self, String> {
        let stored = Audit::to_stored(broker, event.clone()).map(|intent| {
            let random = u128::from_le_bytes(ottla_quorum::storage::random_bytes()) as u64;
            (format!("{:013}-{random:016x}", intent.time.0), intent)
        });

        let row = stored
            .as_ref()
            .map(|(key, intent)| SecurityTable::AuditIntents.change(key, Some(&intent.to_text())));

        // An intent can be stored although its request has failed or was dropped. The drop then removes it.
        let mut intent = Self(None);
        let open = intent.0.insert(OpenChange {
            audit: Arc::clone(&broker.audit),
            controller: broker.controller.clone(),
            event: None,
            stored,
        });
        if let Some(row) = row {
            match tables::update(&broker.controller, &[row]).await {
                Ok(()) => {}
                Err(UpdateError::Unsupported) => open.stored = None,
                Err(error) => {
                    return Err(format!(
                        "the change was rejected because the audit log cannot record it: {error}; try again"
                    ));
                }
            }
        }

        open.event = Some(event);
        Ok(intent)
    }

    /// Replaces the intent by what has happened, and waits until that is stored.
    pub async fn finish(mut self, events: Vec<AuditEvent>) {
        if let Some(open) = self.0.take() {
            // A client that leaves must not interrupt it. Without a controller it continues after the response.
            let _ = tokio::time::timeout(tables::WAIT_MAX, tokio::spawn(open.finish(events))).await;
        }
    }
}

impl Drop for ChangeIntent {
    fn drop(&mut self) {
        if let Some(open) = self.0.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let events = Vec::from_iter(open.event.clone().map(AuditEvent::unconfirmed));
            runtime.spawn(open.finish(events));
        }
    }
}

impl OpenChange {
    async fn finish(self, mut events: Vec<AuditEvent>) {
        // Anyone can cause failures, so they are limited like denials.
        let is_for_memory = |event: &mut AuditEvent| {
            self.stored.is_none() || matches!(event.kind, AuditKind::FailedChange(_))
        };
        events.extract_if(.., is_for_memory).for_each(|event| self.audit.note(event));
        events.iter().for_each(|event| self.audit.log(event));
        let Some((key, intent)) = &self.stored else { return };

        for part in tables::parts(&outcome(key, intent, &events)) {
            loop {
                match tables::update(&self.controller, part).await {
                    Ok(()) => break,
                    Err(UpdateError::Unsupported) => {
                        return events.into_iter().for_each(|event| self.audit.note(event));
                    }
                    Err(UpdateError::Unavailable) if self.controller.has_ended() => return,
                    Err(UpdateError::Unavailable) => tokio::time::sleep(super::relay::INTERVAL).await,
                }
            }
        }
    }
}

/// The changes that replace an intent by these events.
pub(super) fn outcome(key: &str, intent: &StoredEvent, events: &[AuditEvent]) -> Vec<RowChange> {
    let row = |(number, event): (usize, &AuditEvent)| {
        let stored = StoredEvent { event: event.clone(), ..*intent };
        SecurityTable::AuditEvents.change(&format!("{key}-{number}"), Some(&stored.to_text()))
    };
    events.iter().enumerate().map(row).chain([SecurityTable::AuditIntents.change(key, None)]).collect()
}
