//! Names for the topics that a connector gets by default, if it belongs to a team.

use ottla_cli_frame::{Arguments, TEAM};
use ottla_security::{AclOperation, Principal, ResourceType, ReviewRequest};
use ottla_service::review;
use serde_json::Value;

use crate::tools::platform::access::items;

/// The usual name, with the team's prefix if the owner may not write to it without. In doubt, the worker names what is missing.
pub(super) async fn within_prefix(arguments: &Arguments, usual: String) -> String {
    format!("{}{usual}", needed_prefix(arguments, &usual).await.unwrap_or_default())
}

async fn needed_prefix(arguments: &Arguments, topic: &str) -> Option<String> {
    let team = arguments.value(&TEAM).ok()??;
    let admin = arguments.admin().await.ok()?;

    let check = ReviewRequest::Check(
        Some(Principal::group(team)),
        None,
        AclOperation::Write,
        ResourceType::Topic,
        topic.to_owned(),
    );
    review(&admin, &check).await.ok().filter(|decision| decision["isAllowed"] == false)?;

    prefix_of(&review(&admin, &ReviewRequest::Teams).await.ok()?, team).map(str::to_owned)
}

fn prefix_of<'a>(review: &'a Value, team: &str) -> Option<&'a str> {
    items(&review["teams"]).iter().find(|found| found["name"] == team)?["prefixes"][0]["prefix"].as_str()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prefix_is_that_of_the_named_team() {
        let review = json!({"teams": [{"name": "pay", "prefixes": [{"prefix": "pay."}]}, {"name": "staff", "prefixes": []}]});

        assert_eq!(
            ["pay", "staff", "other"].map(|team| prefix_of(&review, team)),
            [Some("pay."), None, None]
        );
    }
}
