//! Looks up coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;

use ottla_wire::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use ottla_wire::{ErrorCode, KafkaString, Versions};
use tokio::time::Instant;

use crate::client::{CallOptions, Client, Target};
use crate::error::{ApiError, ClientError};

/// The first version with several keys (KIP-699).
const BATCH_VERSION: i16 = 4;

/// A boxed future, since the lookup is itself a call that may need a coordinator's node.
type Finding<'a> = Pin<Box<dyn Future<Output = Result<i32, ClientError>> + Send + 'a>>;

/// The kind of coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(i8)]
pub enum CoordinatorKind {
    /// The coordinator of a group, by group id.
    Group = 0,
    /// The coordinator of transactions, by transactional id.
    Transaction = 1,
}

impl Client {
    /// The coordinator of a key, from the cache or by a lookup that is retried until it succeeds.
    ///
    /// # Errors
    ///
    /// A permanent error, or no coordinator was found until `deadline`.
    pub async fn coordinator(
        &self,
        kind: CoordinatorKind,
        key: &KafkaString,
        deadline: Instant,
    ) -> Result<i32, ClientError> {
        if let Some(id) = self.known_coordinator(kind, key) {
            return Ok(id);
        }
        let options = CallOptions { deadline: Some(deadline), ..CallOptions::default() };
        let found = Box::pin(self.call(
            &Target::Any,
            options,
            |version| request(kind, key, version),
            |response| outcome(response).map_or_else(|error| error.code, |_| ErrorCode::None),
        ));
        let id = outcome(&found.await?)?;
        self.remember_coordinator(kind, key, id);
        Ok(id)
    }

    /// The coordinators of several keys, each with its own result. Those that are not cached are looked up once, with one
    /// request.
    pub(crate) async fn coordinators(
        &self,
        kind: CoordinatorKind,
        keys: &BTreeSet<KafkaString>,
        deadline: Instant,
    ) -> BTreeMap<KafkaString, Result<i32, ClientError>> {
        let (mut found, mut unknown) = (BTreeMap::new(), Vec::new());
        for key in keys {
            match self.known_coordinator(kind, key) {
                Some(id) => _ = found.insert(key.clone(), Ok(id)),
                None => unknown.push(key.clone()),
            }
        }
        if unknown.is_empty() {
            return found;
        }
        let request = |_| FindCoordinatorRequest {
            key_type: kind as i8,
            coordinator_keys: unknown.clone(),
            ..FindCoordinatorRequest::default()
        };
        let options = CallOptions {
            versions: Versions::new(BATCH_VERSION, i16::MAX),
            deadline: Some(deadline),
            ..CallOptions::default()
        };
        let response = self.call_once(&Target::Any, options, request).await;
        let error =
            response.as_ref().err().cloned().unwrap_or_else(|| ErrorCode::CoordinatorNotAvailable.into());
        found.extend(unknown.iter().map(|key| (key.clone(), Err(error.clone()))));
        for coordinator in response.into_iter().flat_map(|response| response.coordinators) {
            let outcome = ApiError::check(coordinator.error_code, coordinator.error_message.as_ref());
            if outcome.is_ok() {
                self.remember_coordinator(kind, &coordinator.key, coordinator.node_id);
            }
            found.insert(coordinator.key, outcome.map(|()| coordinator.node_id).map_err(ClientError::from));
        }
        found
    }
}

/// [`Client::coordinator`] for use within calls.
pub(crate) fn find<'a>(
    client: &'a Client,
    kind: CoordinatorKind,
    key: &'a KafkaString,
    deadline: Instant,
) -> Finding<'a> {
    Box::pin(client.coordinator(kind, key, deadline))
}

fn request(kind: CoordinatorKind, key: &KafkaString, version: i16) -> FindCoordinatorRequest {
    let mut request = FindCoordinatorRequest { key_type: kind as i8, ..FindCoordinatorRequest::default() };
    if version >= BATCH_VERSION {
        request.coordinator_keys = vec![key.clone()];
    } else {
        request.key = key.clone();
    }
    request
}

fn outcome(response: &FindCoordinatorResponse) -> Result<i32, ApiError> {
    match response.coordinators.first() {
        Some(found) => {
            ApiError::check(found.error_code, found.error_message.as_ref()).map(|()| found.node_id)
        }
        None => {
            ApiError::check(response.error_code, response.error_message.as_ref()).map(|()| response.node_id)
        }
    }
}
