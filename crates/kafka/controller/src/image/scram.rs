//! SCRAM credentials, stored as records.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sasl::{ScramCredential, ScramMechanism};
use ottla_wire::api::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use ottla_wire::metadata::remove_user_scram_credential::RemoveUserScramCredentialRecord;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;
use ottla_wire::{ErrorCode, KafkaString};

use super::shared_map::SharedMap;
use crate::features::MetadataVersion;
use crate::outcome::VersionedRecord;

/// All SCRAM credentials.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ScramImage {
    /// The credentials by mechanism and user.
    pub credentials: SharedMap<(i8, KafkaString), Arc<UserScramCredentialRecord>>,
}

impl ScramImage {
    /// The credential of a user.
    pub fn credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let record = self.credentials.get(&(mechanism.id(), KafkaString::from(user)))?;
        Some(ScramCredential {
            salt: record.salt.to_vec(),
            stored_key: record.stored_key.to_vec(),
            server_key: record.server_key.to_vec(),
            iterations: record.iterations,
        })
    }

    pub(super) fn replay(&mut self, record: &UserScramCredentialRecord) {
        let credential = UserScramCredentialRecord {
            name: record.name.detach(),
            salt: record.salt.to_vec().into(),
            stored_key: record.stored_key.to_vec().into(),
            server_key: record.server_key.to_vec().into(),
            unknown_tagged_fields: Default::default(),
            ..record.clone()
        };
        self.credentials.insert((credential.mechanism, credential.name.clone()), Arc::new(credential));
    }

    pub(super) fn replay_remove(&mut self, record: &RemoveUserScramCredentialRecord) {
        self.credentials.remove(&(record.mechanism, record.name.clone()));
    }

    pub(super) fn write(&self, version: MetadataVersion, records: &mut Vec<VersionedRecord>) {
        if version.has_scram() {
            let record =
                |credential: &Arc<UserScramCredentialRecord>| VersionedRecord::new((**credential).clone(), 0);
            records.extend(self.credentials.values().map(record));
        }
    }

    /// The mechanisms of users for a DescribeUserScramCredentials request, without secrets.
    pub fn describe(
        &self,
        request: &DescribeUserScramCredentialsRequest,
    ) -> DescribeUserScramCredentialsResponse {
        let mut users: BTreeMap<KafkaString, usize> = BTreeMap::new();
        for user in request.users.iter().flatten() {
            *users.entry(user.name.clone()).or_default() += 1;
        }
        if users.is_empty() {
            users = self.credentials.keys().map(|(_, user)| (user.clone(), 1)).collect();
        }
        let results = users.into_iter().map(|(user, count)| self.describe_user(user, count));
        DescribeUserScramCredentialsResponse {
            results: results.collect(),
            ..DescribeUserScramCredentialsResponse::default()
        }
    }

    fn describe_user(&self, user: KafkaString, count: usize) -> DescribeUserScramCredentialsResult {
        let info = |mechanism: ScramMechanism| {
            let record = self.credentials.get(&(mechanism.id(), user.clone()))?;
            Some(CredentialInfo {
                mechanism: record.mechanism,
                iterations: record.iterations,
                ..CredentialInfo::default()
            })
        };
        let credential_infos: Vec<_> = ScramMechanism::ALL.into_iter().filter_map(info).collect();
        let refused = |error: ErrorCode, message: String| DescribeUserScramCredentialsResult {
            user: user.clone(),
            error_code: error.number(),
            error_message: Some(message.into()),
            ..DescribeUserScramCredentialsResult::default()
        };
        if count > 1 {
            let message = format!(
                "Cannot describe SCRAM credentials for the same user twice in a single request: {user}"
            );
            return refused(ErrorCode::DuplicateResource, message);
        }
        if credential_infos.is_empty() {
            let message = format!("Attempt to describe a user credential that does not exist: {user}");
            return refused(ErrorCode::ResourceNotFound, message);
        }
        DescribeUserScramCredentialsResult {
            user,
            credential_infos,
            ..DescribeUserScramCredentialsResult::default()
        }
    }
}
