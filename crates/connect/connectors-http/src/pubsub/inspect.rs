//! Looks at a subscription or a topic, for `validate` and at the start of a task.

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Warnings};
use prost::Message;

use super::api::{self, GetRequest, Subscription, TestPermissionsRequest, TestPermissionsResponse};
use super::client::{Client, DEADLINE, Failure, SUBSCRIPTION, TOPIC};
use super::keys;
use super::record::RecordForm;
use crate::cloud::grpc::Code;

/// The key of the warning about a missing permission. The first call that succeeds ends it.
pub(super) const DENIED: &str = "denied";

pub(super) async fn source(context: TaskContext) -> Result<(), TaskError> {
    let (client, keeps_order) = {
        let values = KeyValues::new(keys::SOURCE.keys, &context.settings)?;
        (Client::new(&values, SUBSCRIPTION)?, RecordForm::read(&values).keeps_order())
    };
    subscription(&client, keeps_order, &context.warnings).await.map_err(refusal)
}

pub(super) async fn sink(context: TaskContext) -> Result<(), TaskError> {
    let client = Client::new(&KeyValues::new(keys::SINK.keys, &context.settings)?, TOPIC)?;
    topic(&client, &context.warnings).await.map_err(refusal)
}

/// A running task waits for a missing topic or subscription. A new connector most likely has a wrong name.
fn refusal(failure: Failure) -> TaskError {
    if failure.code == Some(Code::NotFound) {
        TaskError::Stop(failure.cause().to_owned())
    } else {
        failure.error
    }
}

pub(super) async fn subscription(
    client: &Client,
    keeps_order: bool,
    warnings: &Warnings,
) -> Result<(), Failure> {
    let Some(found) = describe::<Subscription>(client, api::GET_SUBSCRIPTION, warnings).await? else {
        return Ok(());
    };
    let name = &client.resource;
    if found.push_config.is_some_and(|push| !push.push_endpoint.is_empty()) {
        let error = TaskError::Stop(format!("{name} is a push subscription: specify a pull subscription"));
        return Err(Failure { code: None, error });
    }
    if found.topic == "_deleted-topic_" {
        warnings.condition(
            "topic",
            format!("{name} no longer receives messages, since its topic was deleted: recreate the topic and the subscription"),
        );
    }
    if found.enable_message_ordering && !keeps_order {
        let text = format!(
            "{name} has message ordering enabled, but messages with the same ordering key go to several partitions: set \
             kafka.partition.scheme=ordering_key"
        );
        warnings.condition("order", text);
    }
    Ok(())
}

pub(super) async fn topic(client: &Client, warnings: &Warnings) -> Result<(), Failure> {
    describe::<()>(client, api::GET_TOPIC, warnings).await.map(drop)
}

/// The resource; none if the task may not see it. The roles for publishers and subscribers do not allow that.
async fn describe<T: Message + Default>(
    client: &Client,
    method: &str,
    warnings: &Warnings,
) -> Result<Option<T>, Failure> {
    let found = match client.call(method, &GetRequest { name: client.resource.clone() }, DEADLINE).await {
        Ok(found) => Some(found),
        Err(Failure { code: Some(Code::PermissionDenied), .. }) => None,
        // Each record would be refused with this code, and become a dead letter.
        Err(failure @ Failure { code: Some(Code::InvalidArgument), .. }) => {
            let cause = format!("{}; check cps.project and cps.{}", failure.cause(), client.kind.word);
            return Err(Failure { error: TaskError::Stop(cause), ..failure });
        }
        Err(failure) => return Err(failure),
    };
    let permission = client.kind.permission;
    let request = TestPermissionsRequest {
        resource: client.resource.clone(),
        permissions: vec![permission.to_owned()],
    };
    // Emulators lack this call.
    let granted = client.call::<TestPermissionsResponse>(api::TEST_PERMISSIONS, &request, DEADLINE).await;
    if granted.is_ok_and(|granted| granted.permissions.is_empty()) {
        let text =
            format!("{}: the permission {permission} is missing; {}", client.resource, client.grant_remedy());
        warnings.condition(DENIED, text);
    }
    Ok(found)
}
