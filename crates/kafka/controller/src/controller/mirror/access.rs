//! The ACLs and users that a mirror copies.

use std::collections::BTreeSet;
use std::fmt;

use ottla_mirror::messages::ACLS_PER_SYNC_MAX;
use ottla_mirror::{Entry, Filter, Link, Phase, listed};
use ottla_sasl::ScramMechanism;
use ottla_security::{AccessRule, AclOperation, AddressRange, PatternType, Permission, ResourceType};
use ottla_wire::Uuid;
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
use ottla_wire::metadata::remove_access_control_entry::RemoveAccessControlEntryRecord;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;

use super::{Change, refused};
use crate::controller::Controller;
use crate::controller::api::create_acls::check_host;
use crate::controller::error::{ApiError, check_size};
use crate::outcome::VersionedRecord;

/// The creation or the removal of an ACL.
#[derive(Clone, Copy)]
enum AclChange<'a> {
    Created(&'a AccessRule),
    Removed(&'a AccessRule),
}

impl<'a> AclChange<'a> {
    const fn rule(self) -> &'a AccessRule {
        let (Self::Created(rule) | Self::Removed(rule)) = self;
        rule
    }

    const fn inverse(self) -> Self {
        match self {
            Self::Created(rule) => Self::Removed(rule),
            Self::Removed(rule) => Self::Created(rule),
        }
    }

    fn takes_right_away(self) -> bool {
        matches!(self, Self::Created(_)) == (self.rule().permission == Permission::Deny)
    }

    fn locks_producers_out(self) -> bool {
        self.takes_right_away() && matches!(self.rule().operation, AclOperation::Write | AclOperation::All)
    }
}

impl fmt::Display for AclChange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AccessRule { resource_type, pattern_type, resource_name, principal, host, operation, permission } =
            self.rule();
        let (name, principal, host) = (resource_name.as_str(), principal.as_str(), host.as_str());
        let verb = if matches!(self, Self::Created(_)) { "added" } else { "removed" };
        let more = if *pattern_type == PatternType::Prefixed { "*" } else { "" };
        write!(
            f,
            "{verb} {permission} {operation} on {resource_type} {name:.300}{more} for {principal:.300}"
        )?;
        if host == AccessRule::WILDCARD { Ok(()) } else { write!(f, " from {host:.100}") }
    }
}

/// Which changes of the source's ACLs a mirror makes here.
///
/// Operators take rights away at the source once an application has moved. That must not lock the application out here.
struct AclScope<'a> {
    link: &'a Link,
    filter: Filter,
    /// The topics whose promotion has begun or ended.
    promoted: BTreeSet<&'a str>,
}

impl<'a> AclScope<'a> {
    fn of(link: &'a Link) -> Result<Self, ApiError> {
        let promoted =
            link.topics().filter(|(_, topic)| !matches!(topic.phase, Phase::Following | Phase::Anew));
        let filter = link.settings().acl_filter().map_err(refused)?;
        Ok(Self { link, filter, promoted: promoted.map(|(name, _)| name).collect() })
    }

    /// Whether an ACL is about one topic alone, which is promoted or not selected.
    fn ignores(&self, rule: &AccessRule) -> bool {
        let name = rule.resource_name.as_str();
        let names_topic = (rule.resource_type, rule.pattern_type)
            == (ResourceType::Topic, PatternType::Literal)
            && name != AccessRule::WILDCARD;
        names_topic
            && (self.promoted.contains(name)
                || (self.link.topic(name).is_none() && !self.filter.selects(name)))
    }

    /// Whether the clients of a promoted topic may depend on an ACL. Any group or transactional id may be theirs.
    fn concerns_promoted(&self, rule: &AccessRule) -> bool {
        let name = rule.resource_name.as_str();
        match (rule.resource_type, rule.pattern_type) {
            (ResourceType::Topic, PatternType::Prefixed) => {
                self.promoted.range(name..).next().is_some_and(|topic| topic.starts_with(name))
            }
            (ResourceType::Topic, PatternType::Literal) if name != AccessRule::WILDCARD => {
                self.promoted.contains(name)
            }
            _ => !self.promoted.is_empty(),
        }
    }
}

impl Controller {
    /// Creates the source's ACLs that are missing, and removes those that the mirror has created and the source no longer has, within its
    /// [`AclScope`]. If the records are too many, the next request continues.
    pub(super) fn sync_acls(
        &mut self,
        change: &mut Change<'_>,
        acls: &[AccessControlEntryRecord],
    ) -> Result<(), ApiError> {
        let (link, scope) = (change.link, AclScope::of(change.link)?);
        let wanted: BTreeSet<AccessRule> = acls.iter().filter_map(AccessRule::from_record).collect();
        let existing: BTreeSet<AccessRule> = self.image.acls().rules().collect();
        let mark = link.acl_mark();
        let copied = self.image.acls().entries.iter().filter(|(id, _)| id.0.starts_with(&mark.to_be_bytes()));
        let copied: Vec<(Uuid, AccessRule)> =
            copied.filter_map(|(id, entry)| Some((*id, AccessRule::from_record(entry)?))).collect();
        let removed = copied.iter().filter(|(_, rule)| !wanted.contains(rule));
        let removed = removed.map(|(id, rule)| (Some(*id), AclChange::Removed(rule)));
        let created = wanted.difference(&existing).map(|rule| (None, AclChange::Created(rule)));

        let revocations: BTreeSet<&str> = link.revocations().collect();
        let mut withheld = Vec::new();
        for (id, acl) in removed.chain(created).filter(|(_, acl)| !scope.ignores(acl.rule())) {
            if acl.takes_right_away() && scope.concerns_promoted(acl.rule()) {
                withheld.push(acl);
                continue;
            }
            if id.is_none() && AddressRange::is_meant_by(&acl.rule().host) {
                // Without an error, a denial would be copied and match no client.
                check_host(&acl.rule().host, self.metadata_version()?)?;
            }
            // The first copy brings denials that the source's producers live with already.
            if acl.locks_producers_out() && (link.has_copied_acls() || id.is_some()) {
                change.set(Entry::revocation(&acl.to_string()));
            }
            if !revocations.is_empty() && revocations.contains(acl.inverse().to_string().as_str()) {
                change.set(Entry::revocation(&acl.inverse().to_string()).removed());
            }
            change.records.push(match id {
                Some(id) => {
                    VersionedRecord::new(RemoveAccessControlEntryRecord { id, ..Default::default() }, 0)
                }
                None => VersionedRecord::new(
                    acl.rule().to_record(Uuid::from_halves(mark, self.random_number())),
                    0,
                ),
            });
        }
        if !link.has_copied_acls() {
            change.set(Entry::acls_copied());
        }
        change.records.truncate(ACLS_PER_SYNC_MAX);
        if !withheld.is_empty() {
            let cause = "these ACL changes are not copied, because they could deny clients access to promoted \
             topics";
            change.warn(&format!(
                "{cause}; apply the changes that you need in this cluster with ottla acls: {}",
                listed(withheld)
            ));
        }
        Ok(())
    }

    /// Adds salted keys. Users that have a password here keep it.
    pub(super) fn add_users(
        &self,
        change: &mut Change<'_>,
        users: &[UserScramCredentialRecord],
    ) -> Result<(), ApiError> {
        if !change.version.has_scram() {
            return Err(refused(
                "SCRAM users require metadata.version 3.5 or later; raise it with ottla features \
                 upgrade",
            ));
        }
        check_size(users.len())?;
        for user in users {
            let mechanism = ScramMechanism::from_id(user.mechanism)
                .filter(|_| !user.name.is_empty() && user.iterations > 0);
            let mechanism = mechanism
                .ok_or_else(|| refused(format!("the credentials of user {} are not valid", user.name)))?;
            match self.image.scram().credential(mechanism, &user.name) {
                None => change.records.push(VersionedRecord::new(user.clone(), 0)),
                Some(_) => change.warn(&format!(
                    "user {} already exists on this cluster and keeps the existing password",
                    user.name
                )),
            }
        }
        Ok(())
    }
}
