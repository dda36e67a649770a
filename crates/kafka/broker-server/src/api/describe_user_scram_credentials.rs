//! DescribeUserScramCredentials, version 0: lists the SCRAM mechanisms of users (KIP-554).

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::request::RequestContext;
use ottla_wire::api::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use ottla_wire::{ErrorCode, KafkaString};

pub(super) async fn handle(
    broker: &Arc<Broker>,
    _context: &RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let image = broker.metadata.image();
    let mut known: BTreeMap<&KafkaString, Vec<CredentialInfo>> = BTreeMap::new();
    for ((mechanism, user), credential) in &image.scram().credentials {
        let info = CredentialInfo {
            mechanism: *mechanism,
            iterations: credential.iterations,
            ..CredentialInfo::default()
        };
        known.entry(user).or_default().push(info);
    }
    // How often the request names each user: more than once is an error.
    let mut requested: BTreeMap<&KafkaString, usize> = BTreeMap::new();
    match request.users.as_deref() {
        None | Some([]) => requested.extend(known.keys().map(|user| (*user, 1))),
        Some(users) => users.iter().for_each(|user| *requested.entry(&user.name).or_default() += 1),
    }
    let results = requested.into_iter().map(|(user, count)| {
        let refused = |error: ErrorCode, message: String| DescribeUserScramCredentialsResult {
            user: user.clone(),
            error_code: error.number(),
            error_message: Some(message.into()),
            ..DescribeUserScramCredentialsResult::default()
        };
        match known.remove(user) {
            _ if count > 1 => refused(
                ErrorCode::DuplicateResource,
                format!(
                    "Cannot describe SCRAM credentials for the same user twice in a single request: {user}"
                ),
            ),
            Some(credential_infos) => DescribeUserScramCredentialsResult {
                user: user.clone(),
                credential_infos,
                ..DescribeUserScramCredentialsResult::default()
            },
            None => refused(
                ErrorCode::ResourceNotFound,
                format!("Attempt to describe a user credential that does not exist: {user}"),
            ),
        }
    });
    DescribeUserScramCredentialsResponse {
        results: results.collect(),
        ..DescribeUserScramCredentialsResponse::default()
    }
}
