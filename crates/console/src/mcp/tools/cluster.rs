//! The overview of the cluster.

use ottla_io::now_ms;
use serde_json::{Value, json};

use super::{Answer, ApiError, Call, Run, Tool, pick, rows, time_text};

pub(super) const HEALTH: Tool = Tool {
    name: "cluster_health",
    about: "Reports problems in the Kafka cluster, with remedies: nodes that are down, partitions without a leader, full disks, stuck \
            consumer groups and failed connectors. Also returns nodes, disks, the busiest topics and the current time. The field failures \
            lists what the user has no permission to see.",
    parameters: &[],
    run: Run::Read(|call| Box::pin(health(call))),
};

async fn health(Call { visit, .. }: Call<'_>) -> Result<Answer, ApiError> {
    // A page asks again every few seconds. A model asks once, perhaps just after a change.
    let access = &visit.context.access;
    tokio::join!(access.forget_view(), access.look_at_groups());
    let mut overview = visit.get(&["overview"], &[]).await?;
    if let Some(fields) = overview.as_object_mut() {
        fields.shift_remove("mayDescribeCluster");
    }
    overview["concerns"] = rows(&overview["concerns"]).iter().map(concern).collect();
    overview["now"] = time_text(now_ms()).into();
    Ok(Answer::new(overview).with_remedy("list_topics, list_groups and list_connectors show more"))
}

/// A problem with its remedy.
pub(super) fn concern(known: &Value) -> Value {
    let mut shown = pick(known, &["isUrgent", "text", "remedy", "connector"]);
    // In place of a remedy a connector has the error of another system, which may quote a record.
    if !known["connector"].is_null() {
        shown["remedy"] = json!({"value": known["remedy"]});
    }
    if !rows(&known["groups"]).is_empty() {
        shown["groups"] = rows(&known["groups"]).iter().take(10).cloned().collect();
    }
    shown
}
