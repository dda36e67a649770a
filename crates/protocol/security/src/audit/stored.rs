//! The form in which the cluster's metadata keeps a change until the audit log has it.

use ottla_record::Timestamp;
use serde_json::json;

use super::{AuditEntry, AuditEvent, AuditKind, ChangeKind, cut};

/// The limit of a string in a metadata record.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;

/// A change, with the node that has taken its request.
///
/// Its text is a JSON array: time, node, broker epoch, OCSF's activity, whether the change is confirmed, user, team, address, port,
/// operation, resource type, resource and detail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEvent {
    /// Of the kind [`AuditKind::Change`] or [`AuditKind::UnconfirmedChange`].
    pub event: AuditEvent,
    /// When it has happened.
    pub time: Timestamp,
    /// The node.
    pub node: i32,
    /// The epoch of its broker, which changes with a restart.
    pub broker_epoch: i64,
}

impl StoredEvent {
    /// The text to store.
    pub fn to_text(&self) -> String {
        let AuditEvent { kind, user, team, address, port, operation, resource_type, resource, detail } =
            &self.event;
        let (activity, is_confirmed) = match kind {
            AuditKind::Change(kind) => (*kind as u8, true),
            AuditKind::UnconfirmedChange(kind) => (*kind as u8, false),
            _ => (ChangeKind::Update as u8, false),
        };
        let team = team.as_ref().map(|team| cut(team, super::NAME_BYTES_MAX));
        let text = |detail: &str| {
            json!([
                self.time.0,
                self.node,
                self.broker_epoch,
                activity,
                is_confirmed,
                user,
                team,
                address,
                port,
                operation,
                resource_type,
                resource,
                detail
            ])
            .to_string()
        };

        // JSON takes six bytes for a control character.
        Some(text(detail))
            .filter(|text| text.len() <= TEXT_BYTES_MAX)
            .unwrap_or_else(|| text(&cut(detail, 2000)))
    }

    /// Reads [`to_text`](Self::to_text).
    pub fn from_text(text: &str) -> Option<Self> {
        let (
            time,
            node,
            broker_epoch,
            activity,
            is_confirmed,
            user,
            team,
            address,
            port,
            operation,
            resource_type,
            resource,
            detail,
        ) = serde_json::from_str(text).ok()?;
        let kind = [ChangeKind::Create, ChangeKind::Update, ChangeKind::Delete]
            .into_iter()
            .find(|kind| u8::eq(&activity, &(*kind as u8)))?;
        let kind = if is_confirmed { AuditKind::Change(kind) } else { AuditKind::UnconfirmedChange(kind) };

        let event =
            AuditEvent { kind, user, team, address, port, operation, resource_type, resource, detail };
        Some(Self { event, time: Timestamp(time), node, broker_epoch })
    }

    /// The record of the audit log.
    pub fn to_ocsf(&self, cluster: &str, uid: &str) -> String {
        let entry = AuditEntry { event: self.event.clone(), count: 1, first: self.time, last: self.time };
        entry.to_ocsf(cluster, self.node, uid).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(text: &str) -> StoredEvent {
        let event =
            AuditEvent::new(AuditKind::Change(ChangeKind::Delete), text, [10, 0, 0, 7].into(), "IN", text);
        let event = AuditEvent { team: Some(text.to_owned()), ..event.on("TOPIC", text).with(text) };
        StoredEvent { event, time: Timestamp(5), node: 1, broker_epoch: 7 }
    }

    #[test]
    fn text_round_trips() {
        let confirmed = stored("ä\"");
        let unconfirmed = StoredEvent { event: confirmed.event.clone().unconfirmed(), ..confirmed };

        assert!(unconfirmed.to_ocsf("c", "u").contains(r#""status":"Unknown""#));
        for event in [confirmed, unconfirmed] {
            assert_eq!(StoredEvent::from_text(&event.to_text()), Some(event));
        }
    }

    #[test]
    fn any_event_fits_a_record() {
        assert!(stored(&"\u{1}".repeat(50_000)).to_text().len() <= TEXT_BYTES_MAX);
    }
}
