//! The ACLs for one principal and one resource pattern, by client address.

use std::net::IpAddr;

use super::AddressRange;
use super::operation::{AclOperation, Operations};
use super::rule::{AccessRule, Permission};
use crate::persistent::{Change, Map, Vacancy};

/// Allowed and denied operations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) allowed: Operations,
    pub(super) denied: Operations,
}

impl Verdict {
    pub(super) fn add(&mut self, other: Self) {
        self.allowed = self.allowed.with(other.allowed);
        self.denied = self.denied.with(other.denied);
    }

    fn add_rule(&mut self, operation: AclOperation, permission: Permission) {
        match permission {
            Permission::Allow => self.allowed = self.allowed.with(Operations::allowed_by(operation)),
            Permission::Deny => self.denied = self.denied.with(Operations::denied_by(operation)),
        }
    }
}

/// All ACLs for one principal and one pattern.
#[derive(Debug, Clone, Default)]
pub(super) struct Grants {
    /// For all hosts.
    anywhere: HostGrants,
    /// For single addresses.
    hosts: Map<IpAddr, HostGrants>,
    ranges: Vec<(AddressRange, Verdict)>,
}

impl Grants {
    /// Adds or removes an ACL. One whose host is neither an IP address nor a range is ignored, as it never matches a client.
    pub(super) fn apply(&mut self, rule: &AccessRule, change: Change) {
        let mut verdict = Verdict::default();
        verdict.add_rule(rule.operation, rule.permission);

        if rule.host.as_str() == AccessRule::WILDCARD {
            self.anywhere.apply(verdict, change);
        } else if let Ok(range) = rule.host.parse() {
            change.list(&mut self.ranges, (range, verdict));
        } else if let Ok(host) = rule.host.parse::<IpAddr>() {
            self.hosts.update(host.to_canonical(), |grants| grants.apply(verdict, change));
        }
    }

    /// The operations that are allowed and denied for a client with this address.
    pub(super) fn verdict(&self, host: IpAddr) -> Verdict {
        let mut verdict = self.anywhere.sum;
        if let Some(grants) = self.hosts.get(&host) {
            verdict.add(grants.sum);
        }
        for (_, of_range) in self.ranges.iter().filter(|(range, _)| range.contains(host)) {
            verdict.add(*of_range);
        }
        verdict
    }
}

impl Vacancy for Grants {
    fn is_vacant(&self) -> bool {
        self.anywhere.is_vacant() && self.hosts.is_empty() && self.ranges.is_empty()
    }
}

/// The ACLs of [`Grants`] that have the same host.
#[derive(Debug, Clone, Default)]
struct HostGrants {
    sum: Verdict,
    /// One for each ACL. They overlap, so a removed one cannot be subtracted from the sum.
    parts: Vec<Verdict>,
}

impl HostGrants {
    fn apply(&mut self, verdict: Verdict, change: Change) {
        change.list(&mut self.parts, verdict);

        self.sum = Verdict::default();
        for part in &self.parts {
            self.sum.add(*part);
        }
    }
}

impl Vacancy for HostGrants {
    fn is_vacant(&self) -> bool {
        self.parts.is_empty()
    }
}
