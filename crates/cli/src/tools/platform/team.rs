//! `team`: gives a group of users its names, quotas and limits. A team is nothing but ACLs, quotas and two keys of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, JSON, Operand, OptionSpec, Run, Stop,
    Syntax, TIMEOUT, Tool, write_columns, write_json,
};
use ottla_client::Admin;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType,
    DescribeConfigsOptions, QuotaEntity,
};
use ottla_config::{BYTE_LIMITS, PARTITION_LIMITS, prefix_limits};
use ottla_security::{
    AccessFilter, AccessRule, PatternFilter, Permission, Principal, QuotaKind, ReviewRequest, Team,
};
use ottla_service::review;
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

use super::access::{group_line, items, text};

const PREFIX: OptionSpec = OptionSpec::value(
    "prefix",
    "PREFIX",
    "Grant the team all permissions on the topics, groups, transactional IDs and schema subjects whose names start with \
     this prefix.",
);
const USER: OptionSpec = OptionSpec::value("user", "NAME", "A user who is a member of the team.").repeated();
const GROUP: OptionSpec = OptionSpec::value(
    "group",
    "NAME",
    "A group whose users are members of the team: an LDAP group (by name, DN or SID), or a group from SSO tokens.",
)
.repeated();
const PRODUCE_RATE: OptionSpec = OptionSpec::value(
    "produce-rate",
    "SIZE",
    "The produce quota that all members share, in bytes per second per broker.",
);
const CONSUME_RATE: OptionSpec = OptionSpec::value(
    "consume-rate",
    "SIZE",
    "The consume quota that all members share, in bytes per second per broker.",
);
const PARTITIONS: OptionSpec = OptionSpec::value(
    "partitions",
    "NUMBER",
    "The maximum number of partitions in the topics under the prefix.",
);
const BYTES: OptionSpec = OptionSpec::value(
    "bytes",
    "SIZE",
    "The maximum number of bytes that the topics under the prefix may store on each broker.",
);

const RATES: [(&OptionSpec, QuotaKind); 2] =
    [(&PRODUCE_RATE, QuotaKind::Produce), (&CONSUME_RATE, QuotaKind::Fetch)];
const LIMITS: [(&OptionSpec, &str); 2] = [(&PARTITIONS, PARTITION_LIMITS), (&BYTES, BYTE_LIMITS)];

/// The names of the services' own topics, groups and transactional ids begin with these. An ACL for a prefix would open them.
const OF_SERVICES: [&str; 5] = ["_", "connect-", "default_", "ottla-connect", "schema-registry"];

pub(crate) const TOOL: Tool = Tool {
    name: "team",
    script: None,
    summary: "Manage teams and their permissions, quotas and limits (RBAC).",
    description: "Manages teams. A team is the principal Group:NAME, with ACLs on all resources whose names start with \
        the team's prefix. A team without --prefix is only a group that you can use in your own ACLs.\
        \n\nThe members are the users and groups that you add. A team created without --group also includes the LDAP or \
        token group that has the same name as the team. To exclude that group, run ottla team remove NAME --group NAME.\
        \n\nCOMMAND is create, change, remove, list or delete. The change command adds members and sets limits. The \
        remove command removes members or a prefix. The delete command deletes the team but keeps its topics. Partition \
        and byte limits apply per prefix. Sizes accept suffixes, as in 10M or 50G, and the value none removes a limit.",
    syntax: Syntax::Operands {
        operands: &[
            Operand {
                choices: &["create", "change", "remove", "list", "delete"],
                ..Operand::required("COMMAND")
            },
            Operand::optional("NAME"),
        ],
        options: &[
            PREFIX,
            USER,
            GROUP,
            PRODUCE_RATE,
            CONSUME_RATE,
            PARTITIONS,
            BYTES,
            JSON,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            (
                "ottla team create payments --prefix payments. --user ann",
                "Create a team whose member ann owns all resources that start with \"payments.\".",
            ),
            (
                "ottla team change payments --partitions 100 --bytes 50G",
                "Limit the team's topics to 100 partitions, and to 50G per broker.",
            ),
            (
                "ottla team remove payments --user ann",
                "Remove ann from the team. The user loses the team's permissions immediately.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const ALL_ACLS: AccessFilter = AccessFilter {
    resource_type: None,
    patterns: PatternFilter::Any,
    resource_name: None,
    principal: None,
    host: None,
    operation: None,
    permission: None,
};

pub(super) fn check_prefix(prefix: &str, name: &str, teams: &BTreeMap<String, Team>) -> Result<(), String> {
    let overlaps = |other: &str| prefix.starts_with(other) || other.starts_with(prefix);
    if prefix.is_empty() || !prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    {
        return Err(format!(
            "--prefix {prefix} is invalid; use the beginning of a topic name (letters, digits, '.', '_' and '-'), such as '{name}.'."
        ));
    }
    if let Some(taken) = OF_SERVICES.into_iter().find(|taken| overlaps(taken)) {
        return Err(format!(
            "--prefix {prefix} would grant access to the services' own topics, which begin with {taken}."
        ));
    }
    match teams
        .iter()
        .find(|(other, team)| *other != name && team.prefixes.iter().any(|other| overlaps(other)))
    {
        Some((other, _)) => Err(format!(
            "--prefix {prefix} overlaps with a prefix of the team {other}. To share topics, use ottla acls."
        )),
        None => Ok(()),
    }
}

/// Without the team, its members would have what an ACL denies it.
pub(super) fn check_no_denial(rules: &BTreeSet<AccessRule>, team: &Principal) -> Result<(), String> {
    match rules.iter().find(|rule| {
        rule.principal == team.as_str()
            && rule.permission == Permission::Deny
            && !rule.is_namesake_exclusion()
    }) {
        Some(AccessRule { operation, resource_name, .. }) => Err(format!(
            "An ACL denies {team} {operation} on {resource_name}, and would stop applying if the team were deleted. \
             Remove it first with ottla acls."
        )),
        None => Ok(()),
    }
}

/// A number above 0, such as `10M` or `1GiB`.
pub(super) fn size(text: &str) -> Option<u64> {
    let upper = text.trim().to_ascii_uppercase();
    let (digits, unit) =
        upper.split_at(upper.find(|sign: char| !sign.is_ascii_digit()).unwrap_or(upper.len()));
    let unit = unit.trim().trim_end_matches('B').trim_end_matches('I');

    let power = ["", "K", "M", "G", "T"].iter().position(|known| *known == unit)?;
    digits.parse::<u64>().ok()?.checked_mul(1 << (10 * power)).filter(|number| *number > 0)
}

/// A [`size`]; none for `none`.
fn limit(option: &OptionSpec, text: &str) -> Result<Option<u64>, Stop> {
    match size(text) {
        None if !text.trim().eq_ignore_ascii_case("none") => Err(Stop::Usage(format!(
            "--{} {text}: expected a number such as 100 or 50G, or none.",
            option.name
        ))),
        number => Ok(number),
    }
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let rules = match admin.describe_acls(&ALL_ACLS).await {
        Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
            return Err(Stop::Message(
                "ottla team is for administrators: it needs DESCRIBE on the cluster, and ALTER for changes. ottla access teams shows your own teams."
                    .to_owned(),
            ));
        }
        rules => rules?,
    };
    let (teams, words) =
        (Team::all(&rules), arguments.words().iter().map(String::as_str).collect::<Vec<_>>());
    match words[..] {
        ["list"] => list(&admin, &teams, arguments.has(&JSON), console).await,
        ["list", _] | [_] | [] => Err(Stop::Usage(
            "list does not accept a name, and the other commands require a team name.".to_owned(),
        )),
        ["create", name] if teams.contains_key(name) => {
            Err(Stop::Message(format!("The team {name} already exists; use ottla team change to modify it.")))
        }
        [command, name] if command != "create" && !teams.contains_key(name) => {
            Err(Stop::Message(format!("There is no team {name}. ottla team list shows those that exist.")))
        }
        ["delete", name] => {
            let team = Principal::group(name);
            check_no_denial(&rules, &team).map_err(Stop::Message)?;
            set_limits(&admin, &team, &teams[name].prefixes, &|_| Ok(Some(None))).await?;
            let is_own = |rule: &&AccessRule| {
                rule.principal == team.as_str() || rule.is_membership() && rule.resource_name == team.as_str()
            };
            delete(&admin, rules.iter().filter(is_own)).await?;
            Ok(writeln!(
                console.out(),
                "The team {name} is deleted. Its topics stay, and its jobs stop because they lose their permissions."
            )?)
        }
        ["remove", name] => {
            let mut members = members(arguments, name)?;
            let prefix = arguments.value(&PREFIX)?;
            if let Some(prefix) = prefix.filter(|prefix| !teams[name].prefixes.contains(*prefix)) {
                return Err(Stop::Message(format!(
                    "The team {name} does not own the prefix {prefix}. ottla team list shows its prefixes."
                )));
            }
            members.extend(prefix.into_iter().flat_map(|prefix| Team::prefix_rules(name, prefix)));

            let team = Principal::group(name);
            let namesake = AccessRule::membership(&team, &team);
            match members.iter().find(|member| !rules.contains(member) && **member != namesake) {
                Some(stranger) => Err(Stop::Message(format!(
                    "{} is not a direct member of the team {name}. If the membership comes from a group, change that group in \
                     LDAP or your identity provider, or remove the whole group from the team with --group. ottla team list \
                     shows the direct members.",
                    stranger.principal
                ))),
                None if members.is_empty() => {
                    Err(Stop::Usage("remove needs --user, --group or --prefix.".to_owned()))
                }
                None => {
                    if members.contains(&namesake) {
                        create(&admin, &[AccessRule::namesake_exclusion(&team)].into()).await?;
                    }
                    delete(&admin, members.iter()).await?;
                    Ok(writeln!(console.out(), "The team {name} is changed.")?)
                }
            }
        }
        [command, name, ..] => {
            let is_new = rules.iter().all(|rule| Principal::group_name(&rule.principal) != Some(name));
            change(arguments, &admin, name, &teams, is_new).await?;

            if command == "create"
                && review(&admin, &ReviewRequest::Group(name.to_owned()))
                    .await
                    .is_ok_and(|found| found["hasRole"] == true)
            {
                writeln!(
                    console.err()?,
                    "Warning: the role of Group:{name} in ottla.console.roles now belongs to the members of this team."
                )?;
            }
            for group in arguments
                .values(&GROUP)
                .into_iter()
                .map(|group| Principal::group_name(group).unwrap_or(group))
            {
                let found = review(&admin, &ReviewRequest::Group(group.to_owned())).await.unwrap_or_default();
                if let Some(warning) =
                    group_warning(group, &found).filter(|_| group == name || !teams.contains_key(group))
                {
                    writeln!(console.err()?, "Warning: {warning}.")?;
                }
            }
            Ok(writeln!(console.out(), "The team {name} is {command}d. In ACLs it is Group:{name}.")?)
        }
    }
}

fn members(arguments: &Arguments, team: &str) -> Result<BTreeSet<AccessRule>, Stop> {
    let users = arguments
        .values(&USER)
        .into_iter()
        .map(|name| Principal::user(name.strip_prefix("User:").unwrap_or(name)));
    let groups = arguments
        .values(&GROUP)
        .into_iter()
        .map(|name| Principal::group(Principal::group_name(name).unwrap_or(name)));
    let member = |member: Principal| match member.name() {
        "" | "*" => Err(Stop::Usage(format!(
            "{member} cannot be a member: empty names and wildcards are not allowed; specify each user or group."
        ))),
        _ => Ok(AccessRule::membership(&member, &Principal::group(team))),
    };
    users.chain(groups).map(member).collect()
}

/// What is wrong with a group, by the directory's answer.
fn group_warning(name: &str, found: &Value) -> Option<String> {
    if let Some(failure) = found["failure"].as_str() {
        return Some(format!("the group {name} is not checked, since {failure}"));
    }

    let effect = if found["hasTokenGroups"] == true {
        "only tokens can put users in it"
    } else {
        "it adds no members"
    };
    match (found["group"]["dn"].as_str()?, found["group"]["problem"].as_str()?) {
        ("", "") => Some(format!("the directory has no group {name}, so {effect}; check its spelling")),
        (_, "") => None,
        (_, problem) => Some(format!(
            "the group {name} needs attention: {problem}. A DN or SID identifies exactly one group"
        )),
    }
}

/// `is_new` says that no ACL is for the team's name yet, and so none was meant for a group of that name.
async fn change(
    arguments: &Arguments,
    admin: &Admin,
    name: &str,
    teams: &BTreeMap<String, Team>,
    is_new: bool,
) -> Result<(), Stop> {
    let mut prefixes = teams.get(name).map(|team| team.prefixes.clone()).unwrap_or_default();
    let mut rules = members(arguments, name)?;
    if let Some(prefix) = arguments.value(&PREFIX)? {
        check_prefix(prefix, name, teams).map_err(Stop::Message)?;
        rules.extend(Team::prefix_rules(name, prefix));
        // Limits are for one prefix.
        prefixes = [prefix.to_owned()].into();
    }
    if rules.is_empty() && !teams.contains_key(name) {
        return Err(Stop::Usage("A new team needs --prefix, --user or --group.".to_owned()));
    }
    if let Some((option, _)) = LIMITS.iter().find(|(option, _)| arguments.has(option) && prefixes.len() != 1)
    {
        return Err(Stop::Usage(format!("--{} needs --prefix.", option.name)));
    }
    let given = |option: &OptionSpec| arguments.value(option)?.map(|text| limit(option, text)).transpose();
    [&PRODUCE_RATE, &CONSUME_RATE, &PARTITIONS, &BYTES]
        .into_iter()
        .try_for_each(|option| given(option).map(drop))?;
    // The limits come first, so that the team is never without them.
    set_limits(admin, &Principal::group(name), &prefixes, &given).await?;

    let team = Principal::group(name);
    let exclusion = AccessRule::namesake_exclusion(&team);
    if rules.contains(&AccessRule::membership(&team, &team)) {
        delete(admin, [&exclusion].into_iter()).await?;
    } else if is_new && !teams.contains_key(name) && arguments.has(&GROUP) {
        rules.insert(exclusion);
    }
    create(admin, &rules).await
}

pub(super) async fn create(admin: &Admin, rules: &BTreeSet<AccessRule>) -> Result<(), Stop> {
    if !rules.is_empty() {
        admin.create_acls(rules).await.into_values().collect::<Result<(), _>>()?;
    }
    Ok(())
}

pub(super) async fn delete(admin: &Admin, rules: impl Iterator<Item = &AccessRule>) -> Result<(), Stop> {
    let filters: Vec<_> = rules.cloned().map(AccessFilter::from).collect();
    Ok(admin.delete_acls(&filters).await?.into_iter().try_for_each(|deleted| deleted.map(drop))?)
}

/// The new limit for an option: none to leave it, and none within that to end it.
type Given<'a> = &'a dyn Fn(&OptionSpec) -> Result<Option<Option<u64>>, Stop>;

pub(super) fn entity(team: &Principal) -> QuotaEntity {
    [("user".into(), Some(team.as_str().into()))].into()
}

pub(super) async fn set_limits(
    admin: &Admin,
    team: &Principal,
    prefixes: &BTreeSet<String>,
    given: Given<'_>,
) -> Result<(), Stop> {
    let mut rates = BTreeMap::new();
    for (option, kind) in RATES {
        rates.extend(given(option)?.map(|rate| (kind.key().into(), rate.map(|rate| rate as f64))));
    }
    if !rates.is_empty() {
        admin
            .alter_client_quotas(&[(entity(team), rates)].into(), false)
            .await
            .into_values()
            .collect::<Result<(), _>>()?;
    }
    let mut changes = Vec::new();
    for (option, key) in LIMITS {
        let Some(limit) = given(option)? else { continue };
        let mut limits = limits(admin, key).await?;
        limits.retain(|prefix, _| !prefixes.contains(prefix));
        limits.extend(
            limit.into_iter().flat_map(|limit| prefixes.iter().map(move |prefix| (prefix.clone(), limit))),
        );
        let value =
            limits.iter().map(|(prefix, limit)| format!("{prefix}:{limit}")).collect::<Vec<_>>().join(",");
        let operation = if value.is_empty() { AlterOperation::Delete } else { AlterOperation::Set };
        changes.push(ConfigChange {
            name: key.into(),
            operation,
            value: (operation == AlterOperation::Set).then_some(value.into()),
        });
    }
    if !changes.is_empty() {
        let changes = [(all_brokers(), changes)].into();
        admin
            .incremental_alter_configs(&changes, AlterConfigsOptions::default())
            .await
            .into_values()
            .collect::<Result<(), _>>()?;
    }
    Ok(())
}

fn all_brokers() -> ConfigResource {
    ConfigResource::new(ConfigResourceType::Broker, String::new())
}

pub(super) async fn limits(admin: &Admin, key: &str) -> Result<BTreeMap<String, u64>, Stop> {
    let described = admin.describe_configs(&[all_brokers()], &DescribeConfigsOptions::default()).await;
    let entries = described.into_values().next().transpose()?.unwrap_or_default();
    let value = entries.iter().find(|entry| entry.name == key).and_then(|entry| entry.value.as_deref());
    Ok(prefix_limits(value.unwrap_or_default())
        .flatten()
        .map(|(prefix, limit)| (prefix.to_owned(), limit))
        .collect())
}

async fn list(
    admin: &Admin,
    teams: &BTreeMap<String, Team>,
    as_json: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let quotas = admin.describe_client_quotas(&BTreeMap::new(), false).await?;
    let (partitions, bytes) = (limits(admin, PARTITION_LIMITS).await?, limits(admin, BYTE_LIMITS).await?);
    if as_json {
        let team = |(name, team): (&String, &Team)| {
            let rate = |kind: QuotaKind| {
                quotas.get(&entity(&Principal::group(name))).and_then(|rates| rates.get(kind.key()))
            };
            let prefix = |prefix: &String| json!({"prefix": prefix, "partitions": partitions.get(prefix), "bytes": bytes.get(prefix)});
            json!({
                "name": name, "prefixes": team.prefixes.iter().map(prefix).collect::<Value>(), "members": team.members,
                "produceRate": rate(QuotaKind::Produce), "consumeRate": rate(QuotaKind::Fetch),
            })
        };
        return Ok(write_json(console, &teams.iter().map(team).collect())?);
    }

    let size = |bytes: u64| crate::tools::node::disk::size(i64::try_from(bytes).unwrap_or(i64::MAX));
    let joined = |items: Vec<String>| if items.is_empty() { "-".to_owned() } else { items.join(" ") };
    let row = |(name, team): (&String, &Team)| {
        let rate = |kind: QuotaKind| {
            let rate = quotas.get(&entity(&Principal::group(name))).and_then(|rates| rates.get(kind.key()));
            joined(rate.map(|rate| format!("{}/s", size(*rate as u64))).into_iter().collect())
        };
        let of = |limits: &BTreeMap<String, u64>, show: &dyn Fn(u64) -> String| {
            joined(
                team.prefixes
                    .iter()
                    .map(|prefix| limits.get(prefix).copied().map_or_else(|| "-".to_owned(), show))
                    .collect(),
            )
        };
        [
            name.clone(),
            joined(team.prefixes.iter().cloned().collect()),
            of(&partitions, &|count| count.to_string()),
            of(&bytes, &size),
            rate(QuotaKind::Produce),
            rate(QuotaKind::Fetch),
            joined(team.members.iter().cloned().collect()),
        ]
    };
    let columns =
        ["TEAM", "PREFIX", "PARTITIONS", "BYTES", "PRODUCE", "CONSUME", "ADDED MEMBERS"].map(Column::Left);
    write_columns(console.out(), columns, &teams.iter().map(row).collect::<Vec<_>>())?;

    // Programs read the table, so the groups of the directory go beside it.
    let found = review(admin, &ReviewRequest::Teams).await.unwrap_or_default();
    for team in items(&found["teams"]) {
        for group in items(&team["directoryGroups"]) {
            writeln!(console.err()?, "{}: {}", text(&team["name"]), group_line(group))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payments() -> BTreeMap<String, Team> {
        let member = AccessRule::membership(&Principal::user("ann"), &Principal::group("payments"));
        Team::all(Team::prefix_rules("payments", "pay.").iter().chain([&member]))
    }

    #[test]
    fn team_is_read_from_its_acls() {
        let team = Team {
            prefixes: ["pay.".to_owned()].into(),
            members: ["User:ann".to_owned()].into(),
            ..Team::default()
        };
        assert_eq!(payments(), [("payments".to_owned(), team)].into());
    }

    #[test]
    fn prefix_opens_nothing_of_others() {
        for prefix in ["", "*", "pay", "pay.eu.", "_", "conn", "d"] {
            assert!(check_prefix(prefix, "shop", &payments()).is_err(), "{prefix}");
        }
        assert_eq!(check_prefix("payroll.", "shop", &payments()), Ok(()));
    }

    #[test]
    fn sizes() {
        let read = |text| limit(&BYTES, text).ok();
        assert_eq!(
            ["7", "2k", "1 GiB", "none"].map(read),
            [Some(Some(7)), Some(Some(2048)), Some(Some(1 << 30)), Some(None)]
        );
        assert_eq!(["0", "-1", "1.5G", "G", "99999999999T"].map(read), [None; 5]);
    }

    #[test]
    fn deletion_lifts_no_denial() {
        let [allowed, ..] = Team::prefix_rules("interns", "hr.");
        let (denied, team) =
            (AccessRule { permission: Permission::Deny, ..allowed.clone() }, Principal::group("interns"));
        assert_eq!(
            [allowed, denied].map(|rule| check_no_denial(&[rule].into(), &team).is_ok()),
            [true, false]
        );
    }

    #[test]
    fn misspelt_group_gets_a_warning() {
        let warning = |dn| group_warning("pya", &json!({"group": {"dn": dn, "problem": ""}}));

        assert_eq!(
            warning("").unwrap(),
            "the directory has no group pya, so it adds no members; check its spelling"
        );
        assert_eq!([warning("cn=pya"), group_warning("pya", &Value::Null)], [None, None]);
    }
}
