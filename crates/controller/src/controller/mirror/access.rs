//! The ACLs and users that a mirror copies.

use std::collections::BTreeSet;

use ottla_sasl::ScramMechanism;
use ottla_security::AccessRule;
use ottla_wire::Uuid;
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;
use ottla_wire::metadata::remove_access_control_entry::RemoveAccessControlEntryRecord;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;

use super::{Change, refused};
use crate::controller::Controller;
use crate::controller::error::{ApiError, RECORDS_PER_REQUEST_MAX, check_size};
use crate::outcome::VersionedRecord;

impl Controller {
    /// Creates the source's ACLs that are missing, and removes those that the mirror has created and the source no longer has. If the
    /// records are too many, the next request continues.
    pub(super) fn sync_acls(&mut self, change: &mut Change<'_>, acls: &[AccessControlEntryRecord]) {
        let wanted: BTreeSet<AccessRule> = acls.iter().filter_map(AccessRule::from_record).collect();
        let mark = change.link.acl_mark();
        let existing: BTreeSet<AccessRule> = self.image.acls().rules().collect();
        for (id, entry) in &self.image.acls().entries {
            let is_gone = AccessRule::from_record(entry).is_none_or(|rule| !wanted.contains(&rule));
            if id.0.starts_with(&mark.to_be_bytes()) && is_gone {
                let record =
                    RemoveAccessControlEntryRecord { id: *id, ..RemoveAccessControlEntryRecord::default() };
                change.records.push(VersionedRecord::new(record, 0));
            }
        }
        for rule in wanted.difference(&existing) {
            let id = Uuid::from_halves(mark, self.random_number());
            change.records.push(VersionedRecord::new(rule.to_record(id), 0));
        }
        change.records.truncate(RECORDS_PER_REQUEST_MAX);
    }

    /// Adds salted keys. Users that have a password here keep it.
    pub(super) fn add_users(
        &self,
        change: &mut Change<'_>,
        users: &[UserScramCredentialRecord],
    ) -> Result<(), ApiError> {
        if !change.version.has_scram() {
            return Err(refused(
                "users need metadata.version 3.5 or later; raise it with ottla features upgrade",
            ));
        }
        check_size(users.len())?;
        for user in users {
            let mechanism = ScramMechanism::from_id(user.mechanism)
                .filter(|_| !user.name.is_empty() && user.iterations > 0);
            let mechanism =
                mechanism.ok_or_else(|| refused(format!("the keys of user {} are not valid", user.name)))?;
            match self.image.scram().credential(mechanism, &user.name) {
                None => change.records.push(VersionedRecord::new(user.clone(), 0)),
                Some(_) => change.warn(&format!("user {} exists here and keeps the password", user.name)),
            }
        }
        Ok(())
    }
}
