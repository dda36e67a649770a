//! Answers access reviews from the authorizer that decides this broker's requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_config::prefix_limits;
use ottla_controller::incidents::{SecurityIncident, SecurityReport};
use ottla_directory::Presence;
use ottla_security::{
    AclOperation, Authorizer, Caller, Decision, Principal, QuotaKind, Reason, ReviewRequest, Team,
};
use serde_json::{Value, json};

use crate::Broker;
use crate::request::Connection;

/// The audit log is reported as stalled once an event has waited this long.
const BACKLOG_AGE_MAX: Duration = Duration::from_secs(120);

/// The response to a review. It may wait for the directory.
pub fn answer_review(broker: &Broker, connection: &Connection, request: ReviewRequest) -> Value {
    let client = Principal::clone(&connection.principal());
    let address = connection.client_address.ip();
    let Some(authorizer) = broker.access.as_ref().map(|control| control.authorizer()) else {
        return json!({"hasAcls": false, "masks": masks(broker, &Caller::new(client, address))});
    };

    let is_own = |principal: &Option<Principal>| {
        principal.as_ref().is_none_or(|named| authorizer.is_same_user(&client, named))
    };
    let is_about_others = match &request {
        ReviewRequest::Principal(principal) | ReviewRequest::Check(principal, ..) => !is_own(principal),
        ReviewRequest::Resource(..) | ReviewRequest::Group(_) => true,
        ReviewRequest::Teams | ReviewRequest::Masks => false,
    };
    let access = connection.access(broker);
    let is_own_team = match &request {
        ReviewRequest::Principal(Some(team)) | ReviewRequest::Check(Some(team), ..) => {
            authorizer.groups_of(&client).any(|own| own == team.as_str())
        }
        _ => false,
    };
    if is_about_others
        && !is_own_team
        && access.as_ref().is_some_and(|access| !access.cluster(AclOperation::Describe))
    {
        return json!({"denial": "reviewing the access of other users requires the DESCRIBE permission on the cluster"});
    }

    // The client's own principal has the groups of its token.
    let subject = |principal: Option<Principal>| {
        principal.filter(|_| is_about_others).map_or_else(|| client.clone(), |named| canonical(broker, named))
    };
    let mut response = match request {
        ReviewRequest::Resource(operation, kind, name) => {
            json!({"rows": authorizer.review_resource(operation, kind, &name)})
        }
        ReviewRequest::Principal(principal) => describe_principal(broker, &authorizer, &subject(principal)),
        ReviewRequest::Check(principal, host, operation, kind, name) => {
            let host = host.or_else(|| (!is_about_others || is_own_team).then_some(address));
            match subject(principal) {
                user if is_disabled(broker, &user) => {
                    Decision { is_allowed: false, reason: Reason::Disabled, acl: None, through: None }
                        .to_json()
                }
                user => {
                    let address = host.unwrap_or(Authorizer::OTHER_HOST);
                    let mut decision = authorizer.explain(&user, address, operation, kind, &name).to_json();
                    if host.is_none() {
                        decision["exceptHosts"] =
                            authorizer.exceptional_hosts(&user, operation, kind, &name).into();
                    }
                    decision
                }
            }
        }
        ReviewRequest::Teams => {
            let sees_all = access.is_none_or(|access| access.has_on_cluster(AclOperation::Describe));
            json!({"teams": teams(broker, &authorizer, &client, sees_all)})
        }
        ReviewRequest::Group(name) => {
            let mut found = match broker
                .identities
                .directory
                .as_ref()
                .map_or(Ok(None), |directory| directory.group(&name))
            {
                Ok(group) => {
                    json!({"group": group.map(|group| json!({"dn": group.dn, "problem": group.problem, "users": group.members.len()}))})
                }
                Err(error) => json!({"failure": error.to_string()}),
            };
            found["hasRole"] =
                super::directory::role_groups(&broker.config).any(|group| group == name).into();
            found
        }
        ReviewRequest::Masks => json!({"masks": masks(broker, &Caller::new(client.clone(), address))}),
    };

    response["hasAcls"] = true.into();
    response["hasTokenGroups"] = broker.config.keys.company.groups_claim.is_some().into();
    response
}

fn masks(broker: &Broker, caller: &Caller) -> Option<String> {
    broker.service_reports.masks.get().map(|masks| masks(caller))
}

/// The principal that a login with this name would get.
fn canonical(broker: &Broker, principal: Principal) -> Principal {
    let is_of_company = |name: &str| !principal.is_group() && !broker.identities.local.reserves(name);
    let directory = broker.identities.directory.as_ref().filter(|_| is_of_company(principal.name()));

    match directory
        .and_then(|directory| directory.account(principal.name()).ok().flatten())
        .filter(|account| is_of_company(&account.name))
    {
        Some(account) => principal.renamed(&account.name),
        None => principal,
    }
}

/// The authorizer learns of an account that has never logged in only at the next refresh. Its logins are refused already.
fn is_disabled(broker: &Broker, principal: &Principal) -> bool {
    let identities = &broker.identities;
    let is_of_company = !principal.is_group() && !identities.local.reserves(principal.name());
    let directory = identities.directory.as_ref().filter(|_| is_of_company);

    directory
        .and_then(|directory| directory.account(principal.name()).ok()?)
        .is_some_and(|account| account.is_disabled)
}

fn describe_principal(broker: &Broker, authorizer: &Authorizer, principal: &Principal) -> Value {
    let identities = &broker.identities;
    let source = match principal.name() {
        _ if principal.is_group() => "group",
        name if identities.local.defines(name) => "cluster",
        name if identities
            .directory
            .as_ref()
            .is_some_and(|directory| directory.account(name).ok().flatten().is_some()) =>
        {
            "directory"
        }
        _ => "other",
    };

    let mut response = authorizer.describe_identity(principal);
    response["source"] = source.into();
    if is_disabled(broker, principal) {
        response["isDisabled"] = true.into();
        response["rows"] = json!([]);
    } else {
        response["rows"] = authorizer.review_principal(principal).into();
    }
    response
}

/// The client's teams, or all.
fn teams(broker: &Broker, authorizer: &Authorizer, client: &Principal, sees_all: bool) -> Vec<Value> {
    let all = Team::all(authorizer.rules().into_iter().flat_map(|rules| rules.iter()));
    let own: BTreeSet<_> = authorizer.names_of(client).filter_map(Principal::group_name).collect();
    let directory =
        broker.identities.directory.as_ref().map(|directory| directory.state()).unwrap_or_default();
    let keys = &broker.dynamic_config.current().keys.company;
    let quotas = broker.metadata.image().client_quotas().to_quotas();

    let principals = authorizer.known_principals();
    let mut users = BTreeMap::<_, BTreeSet<_>>::new();
    for user in principals.iter().filter(|user| !user.is_group() && !authorizer.is_disabled(user)) {
        for group in authorizer.groups_of(user).filter_map(Principal::group_name) {
            users.entry(group).or_default().insert(user.name());
        }
    }

    let describe = |(name, team): (&String, &Team)| {
        let principal = Principal::group(name);
        let limit = |limits: &str, prefix: &str| {
            prefix_limits(limits).flatten().find(|(own, _)| *own == prefix).map(|(_, limit)| limit)
        };
        let prefixes = team.prefixes.iter().map(|prefix| {
            json!({"prefix": prefix, "partitions": limit(&keys.limit_partitions, prefix), "bytes": limit(&keys.limit_bytes, prefix)})
        });
        let rate = |kind| {
            quotas
                .find(kind, principal.as_str(), "")
                .filter(|_| quotas.names_user(kind, principal.as_str(), ""))
                .map(|quota| quota.limit)
        };

        let namesake = (!team.excludes_namesake).then_some(name.as_str());
        let groups: BTreeSet<_> =
            team.members.iter().filter_map(|member| Principal::group_name(member)).chain(namesake).collect();
        let groups = groups.into_iter().filter_map(|group| {
            let found = directory.snapshot.groups.get(group)?;
            let is_only_team = found.dn.is_empty() && found.problem.is_empty() && all.contains_key(group);
            let users =
                found.members.iter().filter(|user| !authorizer.is_disabled(&Principal::user(user))).count();
            (!is_only_team)
                .then(|| json!({"name": group, "dn": found.dn, "problem": found.problem, "users": users}))
        });

        json!({
            "name": name,
            "isOwn": own.contains(name.as_str()),
            "prefixes": Value::from_iter(prefixes),
            "produceRate": rate(QuotaKind::Produce),
            "consumeRate": rate(QuotaKind::Fetch),
            "members": team.members,
            "directoryGroups": Value::from_iter(groups),
            "users": Vec::from_iter(users.get(name.as_str()).into_iter().flatten()),
        })
    };
    all.iter().filter(|(name, _)| sees_all || own.contains(name.as_str())).map(describe).collect()
}

/// The first names of a list; none if it is empty.
fn some_names(names: impl Iterator<Item = String>) -> Option<String> {
    Some(Vec::from_iter(names.take(20)).join(", ")).filter(|text| !text.is_empty())
}

/// The problems of this broker with the directory and the audit log.
pub fn security_report(broker: &Broker) -> SecurityReport {
    let mut problems = Vec::new();
    let mut add = |text: String, remedy: &str, is_urgent| {
        problems.push(SecurityIncident {
            text: format!("{text:.2000}").into(),
            remedy: remedy.into(),
            is_urgent,
        });
    };

    let state = broker.identities.directory.as_ref().map(|directory| directory.state()).unwrap_or_default();
    if let Some(failure) = &state.failure {
        add(
            format!(
                "LDAP logins fail, and the last known group memberships remain in use, because {failure}"
            ),
            "Check the servers in ottla.ldap.urls, and the password of ottla.ldap.bind.dn.",
            true,
        );
    }
    for (name, group) in state.snapshot.groups.iter().filter(|(_, group)| !group.problem.is_empty()) {
        add(
            format!("Group:{name} needs attention: {}", group.problem),
            "Specify a security group by its DN or SID in the team or ACL, or correct the directory.",
            false,
        );
    }

    let reused = state.snapshot.accounts.values().filter(|account| account.presence == Presence::Reused);
    if let Some(names) = some_names(reused.map(|account| account.name.clone())) {
        add(
            format!("New accounts reuse the names of former accounts, and cannot log in: {names}"),
            "Remove or transfer the ACLs and jobs of the former users. Then add the names to ottla.identity.reused.names with ottla configs.",
            false,
        );
    }

    let rules =
        broker.access.as_ref().and_then(|access| access.authorizer().rules().cloned()).unwrap_or_default();
    let mut renamed = state.snapshot.renamed();
    renamed.retain(|(former, _)| rules.of(Principal::user(former).as_str()).next().is_some());
    if let Some(names) =
        some_names(renamed.iter().map(|(former, present)| format!("{former} (now {present})")))
    {
        add(
            format!("ACLs refer to accounts that were renamed, so only the DENY ACLs apply: {names}"),
            "Replace these ACLs with ACLs for the new names.",
            false,
        );
    }

    if broker.audit.backlog(&broker.metadata.image()).1 > BACKLOG_AGE_MAX {
        add(
            "The audit log cannot record events".to_owned(),
            "Bring the replicas of _ottla_audit back online; the node's log reports the cause. Events \
             are queued until then.",
            true,
        );
    }
    SecurityReport { problems }
}

#[cfg(test)]
mod tests {
    use ottla_security::{AccessRule, AccessRules, ResourceType};
    use ottla_wire::api::ApiKey;

    use super::*;
    use crate::security::AUTHORIZER_CLASS;
    use crate::testing::Rig;

    #[test]
    fn member_reviews_only_itself_and_its_teams() {
        let rig = Rig::with_config(&format!("authorizer.class.name={AUTHORIZER_CLASS}\n"));
        let membership = AccessRule::membership(&Principal::anonymous(), &Principal::group("pay"));
        let rules =
            ["pay", "shop"].into_iter().flat_map(|team| Team::prefix_rules(team, team)).chain([membership]);
        rig.broker.access.as_ref().unwrap().set_rules(AccessRules::new(rules));
        let ask = |request| {
            answer_review(&rig.broker, &rig.context(ApiKey::DescribeCluster, 1).connection, request)
        };

        assert_eq!(ask(ReviewRequest::Principal(None))["groups"], json!(["Group:pay"]));
        let teams = ask(ReviewRequest::Teams)["teams"].take();
        assert_eq!((&teams[0]["users"], &teams[1]), (&json!(["ANONYMOUS"]), &Value::Null));

        for request in [
            ReviewRequest::Principal(Some(Principal::group("shop"))),
            ReviewRequest::Resource(AclOperation::Read, ResourceType::Topic, "pay".to_owned()),
            ReviewRequest::Group("shop".to_owned()),
        ] {
            assert!(ask(request)["denial"].is_string());
        }
    }
}
