//! DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554).

use ottla_sasl::{ScramMechanism, Secret};
use ottla_wire::api::ApiKey;
use ottla_wire::api::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_wire::api::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, UserName,
};
use ottla_wire::{ErrorCode, KafkaString};

use super::{Admin, Results, complete, not_controller, outcome};
use crate::client::Target;
use crate::error::{ApiError, ClientError};

/// A change of a user's SCRAM credentials.
#[derive(Debug, Clone)]
pub enum ScramCredentialChange {
    /// Sets the password. It is hashed here and never sent.
    Set {
        /// The mechanism.
        mechanism: ScramMechanism,
        /// The password.
        password: Secret,
        /// Random bytes that are used only once.
        salt: Vec<u8>,
        /// Number of iterations, from 4096 to 16384.
        iterations: i32,
    },
    /// Deletes the credentials for this mechanism.
    Delete(ScramMechanism),
}

impl Admin {
    /// The SCRAM mechanisms of these users, or of all users if none are named, each with its number of iterations.
    ///
    /// # Errors
    ///
    /// The request failed.
    pub async fn describe_user_scram_credentials(
        &self,
        users: &[KafkaString],
    ) -> Result<Results<KafkaString, Vec<(ScramMechanism, i32)>>, ClientError> {
        let name = |name: &KafkaString| UserName { name: name.clone(), ..UserName::default() };
        let request = DescribeUserScramCredentialsRequest {
            users: (!users.is_empty()).then(|| users.iter().map(name).collect()),
            ..DescribeUserScramCredentialsRequest::default()
        };
        let response =
            self.call(&Target::Any, request, |response| ErrorCode::from(response.error_code)).await?;
        ApiError::check(response.error_code, response.error_message.as_ref())?;
        let info = |info: &CredentialInfo| Some((ScramMechanism::from_id(info.mechanism)?, info.iterations));
        let results = response.results.into_iter().map(|result| {
            let checked = outcome(result.error_code, result.error_message.as_ref());
            (result.user, checked.map(|()| result.credential_infos.iter().filter_map(info).collect()))
        });
        Ok(results.collect())
    }

    /// Changes SCRAM credentials. Each user has its own result and may occur only once.
    pub async fn alter_user_scram_credentials(
        &self,
        changes: &[(KafkaString, ScramCredentialChange)],
    ) -> Results<KafkaString, ()> {
        let request = request(changes);
        let response = self
            .call(&Target::Controller, request, |response| {
                not_controller(response.results.iter().map(|result| result.error_code))
            })
            .await;
        let users = changes.iter().map(|(user, _)| user.clone());
        match response {
            Err(error) => users.map(|user| (user, Err(error.clone()))).collect(),
            Ok(response) => {
                let results = response.results.into_iter().map(|result| {
                    let checked = outcome(result.error_code, result.error_message.as_ref());
                    (result.user, checked)
                });
                complete(results.collect(), users, || ClientError::Incomplete {
                    api: ApiKey::AlterUserScramCredentials,
                    missing: "a user".to_owned(),
                })
            }
        }
    }
}

fn request(changes: &[(KafkaString, ScramCredentialChange)]) -> AlterUserScramCredentialsRequest {
    let mut request = AlterUserScramCredentialsRequest::default();
    for (user, change) in changes {
        match change {
            ScramCredentialChange::Set { mechanism, password, salt, iterations } => {
                // The node refuses numbers outside this range.
                let rounds = (*iterations).clamp(1, ScramMechanism::ITERATIONS_MAX);
                request.upsertions.push(ScramCredentialUpsertion {
                    name: user.clone(),
                    mechanism: mechanism.id(),
                    iterations: *iterations,
                    salt: salt.clone().into(),
                    salted_password: mechanism.salted_password(password.expose(), salt, rounds).into(),
                    ..ScramCredentialUpsertion::default()
                });
            }
            ScramCredentialChange::Delete(mechanism) => request.deletions.push(ScramCredentialDeletion {
                name: user.clone(),
                mechanism: mechanism.id(),
                ..ScramCredentialDeletion::default()
            }),
        }
    }
    request
}
