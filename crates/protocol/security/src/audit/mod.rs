//! The audit log: logins, denials and changes, in the form of the Open Cybersecurity Schema Framework (OCSF).

mod limiter;
mod stored;

use std::net::IpAddr;

pub use limiter::{AuditLimiter, AuditLimits};
use ottla_record::Timestamp;
use serde_json::{Value, json};
pub use stored::StoredEvent;

use crate::Caller;

/// The topic of the trail.
pub const AUDIT_TOPIC: &str = "_ottla_audit";

const OCSF_VERSION: &str = "1.3.0";

/// Clients choose the texts of an event, so they are cut.
const NAME_BYTES_MAX: usize = 500;
const DETAIL_BYTES_MAX: usize = 8000;

/// What has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuditKind {
    /// A user has logged in.
    Login,
    /// A login was refused.
    FailedLogin,
    /// A user lacked a right.
    Denial,
    /// A user has changed something.
    Change(ChangeKind),
    /// A user has asked for a change, which was refused.
    FailedChange(ChangeKind),
    /// A change has begun, and its node or its client has ended before the outcome was known.
    UnconfirmedChange(ChangeKind),
    /// A user has read a topic whose reads are audited.
    Read,
    /// A client that is not a member of a group keeps committing offsets for it.
    Commit,
}

/// What a change does, by OCSF's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeKind {
    /// It makes something new.
    Create = 1,
    /// It alters something.
    Update = 3,
    /// It removes something.
    Delete = 4,
}

/// An event without its time. Equal ones are counted together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditEvent {
    /// What has happened.
    pub kind: AuditKind,
    /// Such as `User:ann`; empty if it is unknown.
    pub user: String,
    /// The team as which it acts, if any.
    pub team: Option<String>,
    /// Where the user connects from.
    pub address: Option<IpAddr>,
    /// The name of a listener or a service.
    pub port: String,
    /// A request, the operation of an ACL, or the way of a login.
    pub operation: String,
    /// The type of the resource, such as `TOPIC`.
    pub resource_type: String,
    /// Its name.
    pub resource: String,
    /// What was changed, or why something has failed. It never has a secret.
    pub detail: String,
}

/// An event, or several equal ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditEntry {
    /// The event.
    pub event: AuditEvent,
    /// How often it has happened, beside the times that other entries count.
    pub count: u64,
    /// The first of these times.
    pub first: Timestamp,
    /// The last one.
    pub last: Timestamp,
}

fn cut(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

impl AuditEvent {
    /// An event without a resource.
    pub fn new(kind: AuditKind, user: &str, address: IpAddr, port: &str, operation: &str) -> Self {
        Self {
            kind,
            user: cut(user, NAME_BYTES_MAX),
            team: None,
            address: Some(address.to_canonical()),
            port: port.to_owned(),
            operation: cut(operation, NAME_BYTES_MAX),
            resource_type: String::new(),
            resource: String::new(),
            detail: String::new(),
        }
    }

    /// The same for the caller of a service.
    pub fn of(kind: AuditKind, caller: &Caller, port: &str, operation: &str) -> Self {
        let user = caller.member.as_deref().unwrap_or_else(|| caller.principal.as_str());
        let team = caller.member.as_ref().map(|_| caller.principal.name().to_owned());
        Self { team, ..Self::new(kind, user, caller.address, port, operation) }
    }

    /// With a resource.
    #[must_use]
    pub fn on(self, resource_type: &str, resource: &str) -> Self {
        Self { resource_type: resource_type.to_owned(), resource: cut(resource, NAME_BYTES_MAX), ..self }
    }

    /// The same change, which has failed for this cause.
    #[must_use]
    pub fn failed(self, cause: &str) -> Self {
        self.with_outcome(AuditKind::FailedChange, cause)
    }

    /// The same change, whose outcome is unknown.
    #[must_use]
    pub fn unconfirmed(self) -> Self {
        self.with_outcome(
            AuditKind::UnconfirmedChange,
            "the request was interrupted, and the change may have been applied",
        )
    }

    fn with_outcome(self, outcome: fn(ChangeKind) -> AuditKind, text: &str) -> Self {
        let AuditKind::Change(kind) = self.kind else { return self };
        let detail = format!("{}; {text}", self.detail);
        Self { kind: outcome(kind), ..self }.with(detail.trim_start_matches("; "))
    }

    /// With a detail.
    #[must_use]
    pub fn with(self, detail: &str) -> Self {
        Self { detail: cut(detail, DETAIL_BYTES_MAX), ..self }
    }
}

impl AuditKind {
    /// A few words for people.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::FailedLogin => "failed login",
            Self::Denial => "denied",
            Self::Change(_) => "changed",
            Self::FailedChange(_) | Self::UnconfirmedChange(_) => "failed change",
            Self::Read => "read",
            Self::Commit => "committed",
        }
    }
}

impl AuditEntry {
    /// An event of the class Authentication or API Activity. `uid` tells it from all others.
    pub fn to_ocsf(&self, cluster: &str, node: i32, uid: &str) -> Value {
        let event = &self.event;
        let (class, class_name, activity) = match event.kind {
            AuditKind::Login | AuditKind::FailedLogin => (3002, "Authentication", 1),
            AuditKind::Denial => (6003, "API Activity", 99),
            AuditKind::Read => (6003, "API Activity", 2),
            AuditKind::Commit => (6003, "API Activity", ChangeKind::Update as u32),
            AuditKind::Change(kind) | AuditKind::FailedChange(kind) | AuditKind::UnconfirmedChange(kind) => {
                (6003, "API Activity", kind as u32)
            }
        };
        let activity_name = match (class, activity) {
            (3002, _) => "Logon",
            (_, 1..=4) => ["Create", "Read", "Update", "Delete"][activity as usize - 1],
            _ => "Authorize",
        };
        let (status, status_id) = match event.kind {
            AuditKind::UnconfirmedChange(_) => ("Unknown", 0),
            AuditKind::Login | AuditKind::Change(_) | AuditKind::Read | AuditKind::Commit => ("Success", 1),
            AuditKind::FailedLogin | AuditKind::Denial | AuditKind::FailedChange(_) => ("Failure", 2),
        };

        let mut user = json!({"name": event.user});
        if let Some(team) = &event.team {
            user["groups"] = json!([{"name": team}]);
        }
        let mut ocsf = json!({
            "time": self.first.0,
            "message": event.kind.title(),
            "actor": {"user": user},
            "src_endpoint": event.address.map_or_else(|| json!({"name": "several"}), |ip| json!({"ip": ip.to_string()})),
            "dst_endpoint": {"svc_name": event.port, "uid": node.to_string()},
            "status": status,
            "status_id": status_id,
            "status_detail": event.detail,
            "count": self.count,
            "start_time": self.first.0,
            "end_time": self.last.0,
            "category_uid": class / 1000,
            "class_uid": class,
            "class_name": class_name,
            "activity_id": activity,
            "activity_name": activity_name,
            "type_uid": class * 100 + activity,
            "severity_id": if status_id == 1 { 1 } else { 2 },
            "metadata": {
                "version": OCSF_VERSION,
                "uid": uid,
                "tenant_uid": cluster,
                "product": {"name": "Ottla", "vendor_name": "Ottla"},
            },
        });
        if class == 3002 {
            (ocsf["user"], ocsf["auth_protocol"]) = (user, event.operation.as_str().into());
        } else {
            ocsf["api"] = json!({"operation": event.operation});
            ocsf["resources"] = json!([{"type": event.resource_type, "name": event.resource}]);
        }
        ocsf
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_as_ocsf() {
        let kind = AuditKind::Change(ChangeKind::Delete);
        let event = AuditEvent::new(kind, "User:ann", [10, 0, 0, 7].into(), "SASL_SSL", "DeleteTopics")
            .on("TOPIC", &"ä".repeat(999));
        let ocsf =
            AuditEntry { event, count: 1, first: Timestamp(5), last: Timestamp(5) }.to_ocsf("c", 1, "u");
        assert_eq!(
            (&ocsf["type_uid"], &ocsf["category_uid"], &ocsf["status_id"]),
            (&json!(600_304), &json!(6), &json!(1))
        );
        assert_eq!(
            (&ocsf["actor"]["user"]["name"], &ocsf["src_endpoint"]["ip"]),
            (&json!("User:ann"), &json!("10.0.0.7"))
        );
        assert_eq!(ocsf["resources"][0]["name"], "ä".repeat(250));
    }
}
