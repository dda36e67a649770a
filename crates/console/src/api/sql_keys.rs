//! Asks the SQL server how the keys of a topic are written.

use std::time::Duration;

use ottla_connect::sql_key::{KeyLayout, describe};
use ottla_gateway::shared::secret_topics::is_command_topic;
use ottla_service::ServiceClient;

use super::Context;

/// How long messages wait for the SQL server. After that their keys are shown as bytes.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The layout of keys, if the topic belongs to a stream or table with windows or binary numbers in its keys.
pub(super) async fn layout(context: &Context, topic: &str) -> Option<KeyLayout> {
    let asked = async {
        let server = used_server(context).await?;
        KeyLayout::of(&describe(server, topic, TIMEOUT).await.ok()?)
    };
    tokio::time::timeout(TIMEOUT, Box::pin(asked)).await.ok()?
}

/// The SQL server, unless it was never used: a request would start it, and create its topic.
pub(super) async fn used_server(context: &Context) -> Option<&ServiceClient> {
    let port = context.access.ports.sql.as_ref()?;
    // The user may have no right to see that topic.
    let node = context.services.node_access.as_ref().filter(|_| port.checks_rights);
    let topics = node.unwrap_or(&context.access).admin.list_topics().await.ok()?;
    topics.iter().any(|topic| is_command_topic(&topic.name)).then_some(&port.client)
}
