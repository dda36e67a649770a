//! Names for the topics that a connector gets by default, if its owner is a team or a member of one.

use ottla_security::{AclOperation, Principal, ResourceType, ReviewRequest};
use ottla_service::review;
use serde_json::Value;

use super::clients::Clients;
use crate::tools::platform::access::items;

/// The usual name, with the team's prefix if the owner may not write to it without. In doubt, the worker names what is missing.
pub(crate) async fn within_prefix(clients: Clients<'_>, usual: String) -> String {
    format!("{}{usual}", needed_prefix(clients, &usual).await.unwrap_or_default())
}

async fn needed_prefix(clients: Clients<'_>, topic: &str) -> Option<String> {
    let team = clients.team().ok()?;
    let admin = clients.admin().await.ok()?;

    let check = ReviewRequest::Check(
        team.map(Principal::group),
        None,
        AclOperation::Write,
        ResourceType::Topic,
        topic.to_owned(),
    );
    review(&admin, &check).await.ok().filter(|decision| decision["isAllowed"] == false)?;

    prefix_of(&review(&admin, &ReviewRequest::Teams).await.ok()?, team).map(str::to_owned)
}

/// The prefix of this team, or of the user's only one that has a prefix.
fn prefix_of<'a>(review: &'a Value, team: Option<&str>) -> Option<&'a str> {
    let is_meant = |found: &&Value| team.map_or(found["isOwn"] == true, |team| found["name"] == team);
    let teams = items(&review["teams"]).iter().filter(is_meant);

    let [prefix] = Vec::from_iter(teams.filter_map(|team| team["prefixes"][0]["prefix"].as_str()))[..] else {
        return None;
    };
    Some(prefix)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prefix_is_that_of_the_named_team() {
        let review = json!({"teams": [{"name": "pay", "prefixes": [{"prefix": "pay."}]}, {"name": "staff", "prefixes": []}]});

        assert_eq!(
            ["pay", "staff", "other"].map(|team| prefix_of(&review, Some(team))),
            [Some("pay."), None, None]
        );
    }

    #[test]
    fn prefix_of_a_member_is_that_of_its_only_team() {
        let team = |prefix, is_own| json!({"isOwn": is_own, "prefixes": [{"prefix": prefix}]});
        let review = |is_in_both| json!({"teams": [team("pay.", true), team("hr.", is_in_both)]});

        assert_eq!(prefix_of(&review(false), None), Some("pay."));
        assert_eq!(prefix_of(&review(true), None), None);
    }
}
