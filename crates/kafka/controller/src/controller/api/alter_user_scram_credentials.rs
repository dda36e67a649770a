//! AlterUserScramCredentials, API key 51: sets and deletes SCRAM credentials (KIP-554).

use std::collections::BTreeMap;

use ottla_record::Timestamp;
use ottla_sasl::{ScramCredential, ScramMechanism};
use ottla_wire::api::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::metadata::remove_user_scram_credential::RemoveUserScramCredentialRecord;
use ottla_wire::metadata::user_scram_credential::UserScramCredentialRecord;
use ottla_wire::{ErrorCode, KafkaString};

use crate::controller::Controller;
use crate::controller::error::{ApiError, check_size, error_fields};
use crate::outcome::{Outcome, VersionedRecord};

/// The result for each user, in the order of the request.
#[derive(Default)]
struct Plan {
    users: Vec<(KafkaString, Result<VersionedRecord, ApiError>)>,
    by_name: BTreeMap<KafkaString, usize>,
}

impl Plan {
    /// Adds a change for a user. A user that is listed twice, even for two mechanisms, is not changed.
    fn add(&mut self, name: &KafkaString, record: impl FnOnce() -> Result<VersionedRecord, ApiError>) {
        let Some(&index) = self.by_name.get(name) else {
            let checked = check_size(self.users.len() + 1);
            self.by_name.insert(name.clone(), self.users.len());
            self.users.push((name.clone(), checked.and_then(|()| record())));
            return;
        };
        let planned = &mut self.users[index].1;
        if planned.is_ok() {
            let message = "A user credential cannot be altered twice in the same request";
            *planned = Err(ApiError::new(ErrorCode::DuplicateResource, message));
        }
    }
}

impl Controller {
    /// Changes the credentials of each valid user. The response has an error for each of the others.
    pub fn handle_alter_user_scram_credentials(
        &mut self,
        _now: Timestamp,
        request: &AlterUserScramCredentialsRequest,
    ) -> Outcome<AlterUserScramCredentialsResponse> {
        let mut plan = Plan::default();
        for deletion in &request.deletions {
            plan.add(&deletion.name, || self.delete_scram_credential(deletion));
        }
        for upsertion in &request.upsertions {
            plan.add(&upsertion.name, || self.set_scram_credential(upsertion));
        }
        let mut response = AlterUserScramCredentialsResponse::default();
        let mut records = Vec::new();
        for (user, result) in plan.users {
            let (error_code, error_message) = error_fields(&result);
            records.extend(result.ok());
            response.results.push(AlterUserScramCredentialsResult {
                user,
                error_code,
                error_message,
                ..AlterUserScramCredentialsResult::default()
            });
        }
        Outcome::atomic(records, response)
    }

    fn delete_scram_credential(
        &self,
        deletion: &ScramCredentialDeletion,
    ) -> Result<VersionedRecord, ApiError> {
        let mechanism = self.check_scram(&deletion.name, deletion.mechanism)?;
        if self.image.scram().credential(mechanism, &deletion.name).is_none() {
            let message = "Attempt to delete a user credential that does not exist";
            return Err(ApiError::new(ErrorCode::ResourceNotFound, message));
        }
        let record = RemoveUserScramCredentialRecord {
            name: deletion.name.clone(),
            mechanism: mechanism.id(),
            ..RemoveUserScramCredentialRecord::default()
        };
        Ok(VersionedRecord::new(record, 0))
    }

    fn set_scram_credential(
        &self,
        upsertion: &ScramCredentialUpsertion,
    ) -> Result<VersionedRecord, ApiError> {
        let mechanism = self.check_scram(&upsertion.name, upsertion.mechanism)?;
        let iterations = upsertion.iterations;
        let unacceptable = |message: &str| Err(ApiError::new(ErrorCode::UnacceptableCredential, message));
        if iterations < ScramMechanism::ITERATIONS_MIN {
            return unacceptable("Too few iterations");
        }
        if iterations > ScramMechanism::ITERATIONS_MAX {
            return unacceptable("Too many iterations");
        }
        let salt = upsertion.salt.to_vec();
        let credential =
            ScramCredential::from_salted_password(mechanism, &upsertion.salted_password, salt, iterations);
        let record = UserScramCredentialRecord {
            name: upsertion.name.clone(),
            mechanism: mechanism.id(),
            salt: credential.salt.into(),
            stored_key: credential.stored_key.into(),
            server_key: credential.server_key.into(),
            iterations,
            ..UserScramCredentialRecord::default()
        };
        Ok(VersionedRecord::new(record, 0))
    }

    fn check_scram(&self, name: &str, mechanism: i8) -> Result<ScramMechanism, ApiError> {
        if !self.metadata_version()?.has_scram() {
            let message = "The current metadata.version does not support SCRAM";
            return Err(ApiError::new(ErrorCode::UnsupportedVersion, message));
        }
        if name.is_empty() {
            return Err(ApiError::new(ErrorCode::UnacceptableCredential, "Username must not be empty"));
        }
        let unknown = || ApiError::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism");
        ScramMechanism::from_id(mechanism).ok_or_else(unknown)
    }
}
