//! The ACLs for one principal and one resource pattern, by client address.

use std::net::IpAddr;

use super::AddressRange;
use super::operation::{AclOperation, Operations};
use super::rule::{AccessRule, Permission};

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
    anywhere: Verdict,
    /// For single addresses, sorted.
    hosts: Vec<(IpAddr, Verdict)>,
    ranges: Vec<(AddressRange, Verdict)>,
}

impl Grants {
    /// Adds an ACL. One whose host is neither an IP address nor a range is ignored, as it never matches a client.
    pub(super) fn add(&mut self, rule: &AccessRule) {
        if rule.host.as_str() == AccessRule::WILDCARD {
            self.anywhere.add_rule(rule.operation, rule.permission);
            return;
        }
        if let Ok(range) = rule.host.parse() {
            let mut verdict = Verdict::default();
            verdict.add_rule(rule.operation, rule.permission);
            self.ranges.push((range, verdict));
            return;
        }
        let Ok(host) = rule.host.parse::<IpAddr>() else { return };
        let host = host.to_canonical();
        let index = self.hosts.binary_search_by_key(&host, |&(host, _)| host).unwrap_or_else(|index| {
            self.hosts.insert(index, (host, Verdict::default()));
            index
        });
        self.hosts[index].1.add_rule(rule.operation, rule.permission);
    }

    /// The operations that are allowed and denied for a client with this address.
    pub(super) fn verdict(&self, host: IpAddr) -> Verdict {
        let mut verdict = self.anywhere;
        if let Ok(index) = self.hosts.binary_search_by_key(&host, |&(host, _)| host) {
            verdict.add(self.hosts[index].1);
        }
        for (_, of_range) in self.ranges.iter().filter(|(range, _)| range.contains(host)) {
            verdict.add(*of_range);
        }
        verdict
    }
}
