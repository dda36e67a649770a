//! `access`: who may do what, and why, as a broker's authorizer reports it.

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, JSON, Operand, OptionSpec, Run, Stop,
    Syntax, TIMEOUT, Tool, write_columns,
};
use ottla_security::{AclOperation, Principal, ResourceType, ReviewRequest};
use ottla_service::review;
use serde_json::Value;

const USER: OptionSpec = OptionSpec::value(
    "user",
    "NAME",
    "With show and check: review this user, or Group:NAME, instead of yourself.",
);
const OPERATION: OptionSpec = OptionSpec::value(
    "operation",
    "OPERATION",
    "With who and check: the operation to review, such as Read, Write or Delete.",
)
.with_default("Read");
const TYPE: OptionSpec = OptionSpec::value(
    "type",
    "TYPE",
    "The resource type of NAME: topic, group, transactional-id or cluster.",
)
.with_default("topic");
const HOST: OptionSpec = OptionSpec::value("host", "ADDRESS", "With check: the IP address of the client.");

pub(crate) const TOOL: Tool = Tool {
    name: "access",
    script: None,
    summary: "Review permissions and the ACLs that grant them.",
    description: "Reviews effective permissions. The show command lists your groups and permissions. The who command \
        lists the users and groups that can access a topic. The check command tests one operation and exits with status \
        1 if it is denied. The teams command lists the members of teams.\
        \n\nThe results come from the broker's own authorizer and include LDAP group memberships. Reviewing other users \
        requires the DESCRIBE permission on the cluster.",
    syntax: Syntax::Operands {
        operands: &[
            Operand { choices: &["show", "who", "check", "teams"], ..Operand::required("COMMAND") },
            Operand::optional("NAME"),
        ],
        options: &[USER, OPERATION, TYPE, HOST, JSON, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla access show", "List your own groups and permissions."),
            ("ottla access who payments.cards", "List who can read this topic, and through which ACLs."),
            (
                "ottla access check payments.cards --user ann --operation Write",
                "Check whether the user ann can write to this topic.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Names come from directories and tokens, so they must not control the terminal.
pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().replace(char::is_control, "\u{fffd}")
}

fn joined(list: &Value) -> String {
    match items(list) {
        [] => "-".to_owned(),
        items => items.iter().map(text).collect::<Vec<_>>().join(", "),
    }
}

/// The value with this name, as `ottla acls` or the protocol spells it.
fn named<T: Copy>(
    option: &OptionSpec,
    wanted: &str,
    values: &[T],
    name: fn(T) -> &'static str,
) -> Result<T, Stop> {
    let plain = |text: &str| text.replace(['-', '_'], "").to_lowercase();
    values.iter().copied().find(|value| plain(name(*value)) == plain(wanted)).ok_or_else(|| {
        let names = Vec::from_iter(values.iter().map(|value| name(*value))).join(", ");
        Stop::Usage(format!("--{} {wanted}: expected one of {names}.", option.name))
    })
}

fn request_of(arguments: &Arguments) -> Result<ReviewRequest, Stop> {
    let resource =
        named(&TYPE, arguments.value(&TYPE)?.unwrap_or_default(), &ResourceType::ALL, ResourceType::name)?;
    let operation = named(
        &OPERATION,
        arguments.value(&OPERATION)?.unwrap_or_default(),
        &Vec::from_iter(resource.operations().iter()),
        AclOperation::name,
    )?;
    let host = arguments
        .value(&HOST)?
        .map(str::parse)
        .transpose()
        .map_err(|_| Stop::Usage("--host must be an IP address.".to_owned()))?;
    let user = arguments.value(&USER)?.map(|name| match Principal::group_name(name) {
        Some(group) => Principal::group(group),
        None => Principal::user(name.strip_prefix("User:").unwrap_or(name)),
    });

    let words = arguments.words();
    let name = (resource == ResourceType::Cluster)
        .then(|| ResourceType::CLUSTER_NAME.to_owned())
        .or_else(|| words.get(1).cloned());
    match (words[0].as_str(), name) {
        ("who" | "teams", _) if user.is_some() || host.is_some() => {
            Err(Stop::Usage("--user and --host are for check.".to_owned()))
        }
        ("show", None) => Ok(ReviewRequest::Principal(user)),
        ("teams", None) => Ok(ReviewRequest::Teams),
        ("who", Some(name)) => Ok(ReviewRequest::Resource(operation, resource, name)),
        ("check", Some(name)) => Ok(ReviewRequest::Check(user, host, operation, resource, name)),
        _ => Err(Stop::Usage(
            "who and check require a topic name. show and teams do not accept a name; use --user to select a user."
                .to_owned(),
        )),
    }
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let request = request_of(arguments)?;
    let answer = review(&arguments.admin().await?, &request).await.map_err(anyhow::Error::new)?;

    match &request {
        _ if arguments.has(&JSON) => writeln!(console.out(), "{answer}")?,
        _ if answer["hasAcls"] == false => {
            writeln!(console.out(), "The cluster has no authorizer: everyone may do everything.")?
        }
        ReviewRequest::Principal(_) => write_principal(&answer, console)?,
        ReviewRequest::Teams => write_teams(&answer, console)?,
        ReviewRequest::Resource(..) => {
            let rows =
                items(&answer["rows"]).iter().map(|row| [text(&row["principal"]), result(row), why(row)]);
            write_columns(
                console.out(),
                ["PRINCIPAL", "RESULT", "WHY"].map(Column::Left),
                &Vec::from_iter(rows),
            )?;
        }
        _ => writeln!(console.out(), "{}: {}", result(&answer), why(&answer))?,
    }

    if !items(&answer["exceptHosts"]).is_empty() {
        writeln!(
            console.err()?,
            "The result is the opposite from {}; use --host to specify an address.",
            joined(&answer["exceptHosts"])
        )?;
    }
    if answer["hasTokenGroups"] == true
        && !matches!(request, ReviewRequest::Principal(None) | ReviewRequest::Check(None, ..))
    {
        writeln!(
            console.err()?,
            "Tokens can add more users to groups. Only the identity provider knows those users."
        )?;
    }
    if answer["isAllowed"] == false { Err(Stop::Status(1)) } else { Ok(()) }
}

fn write_principal(answer: &Value, console: &mut Console<'_>) -> Result<(), Stop> {
    writeln!(
        console.out(),
        "Name: {}\nSource: {}\nGroups: {}",
        text(&answer["principal"]),
        text(&answer["source"]),
        joined(&answer["groups"])
    )?;
    for (title, member) in [("Other spellings", "otherNames"), ("Only the denials of", "doubtfulGroups")] {
        if !items(&answer[member]).is_empty() {
            writeln!(console.out(), "{title}: {}", joined(&answer[member]))?;
        }
    }

    let note = match () {
        () if answer["isSuperUser"] == true => {
            "This super user may do everything, except change the audit log."
        }
        () if answer["isDisabled"] == true => {
            "The account is disabled, expired or deleted in the directory, so it may do nothing."
        }
        () => {
            let rows = items(&answer["rows"]).iter().map(|row| {
                let operations =
                    if row["isAll"] == true { "ALL".to_owned() } else { joined(&row["operations"]) };
                [resource(row), operations, result(row), why(row)]
            });
            writeln!(console.out())?;
            write_columns(
                console.out(),
                ["RESOURCE", "OPERATIONS", "RESULT", "WHY"].map(Column::Left),
                &Vec::from_iter(rows),
            )?;
            if answer["source"] == "group" {
                "Its members also have the permissions of the groups that contain it in the directory. To see those \
                 permissions, check a member with --user."
            } else if answer["allowsWithoutAcls"] == true {
                "Resources without ACLs are open to all users."
            } else {
                "Everything else is denied."
            }
        }
    };
    Ok(writeln!(console.out(), "\n{note}")?)
}

fn write_teams(answer: &Value, console: &mut Console<'_>) -> Result<(), Stop> {
    for team in items(&answer["teams"]) {
        let prefixes = items(&team["prefixes"]).iter().map(|prefix| prefix["prefix"].clone()).collect();
        writeln!(
            console.out(),
            "{}\n  Prefixes: {}\n  Added members: {}",
            text(&team["name"]),
            joined(&prefixes),
            joined(&team["members"])
        )?;
        for group in items(&team["directoryGroups"]) {
            writeln!(console.out(), "  Directory: {}", group_line(group))?;
        }
        writeln!(console.out(), "  Users: {}", joined(&team["users"]))?;
    }
    if items(&answer["teams"]).is_empty() {
        writeln!(console.out(), "There are no teams that you have permission to see.")?;
    }
    Ok(())
}

/// What the directory has for a group of a team.
pub(super) fn group_line(group: &Value) -> String {
    match ["name", "dn", "problem"].map(|member| text(&group[member])) {
        [name, _, problem] if !problem.is_empty() => format!("the group {name} needs attention: {problem}"),
        [name, dn, _] if dn.is_empty() => format!("the directory has no group {name}"),
        [_, dn, _] => format!("the users of {dn} ({})", group["users"]),
    }
}

fn result(decision: &Value) -> String {
    let result = if decision["isAllowed"] == true { "allowed" } else { "denied" };
    match text(&decision["host"]).as_str() {
        "" | "*" => result.to_owned(),
        host => format!("{result} from {host}"),
    }
}

fn resource(pattern: &Value) -> String {
    let star = if pattern["pattern"] == "PREFIXED" { "*" } else { "" };
    format!(
        "{} {}{star}",
        text(&pattern["resource"]).to_lowercase().replace('_', "-"),
        text(&pattern["name"])
    )
}

fn why(decision: &Value) -> String {
    let acl = &decision["acl"];
    if acl.is_null() {
        return text(&decision["reason"]);
    }

    let way = match text(&decision["through"]) {
        _ if decision["isDoubtful"] == true && text(&acl["principal"]).starts_with("User:") => {
            ", which may be another name of the user".to_owned()
        }
        _ if decision["isDoubtful"] == true => ", which the user may be in".to_owned(),
        group if group.is_empty() => group,
        group => format!(", through {group}"),
    };
    format!(
        "{} {} on {} for {}{way}",
        text(&acl["permission"]),
        text(&acl["operation"]),
        resource(acl),
        text(&acl["principal"])
    )
}

#[cfg(test)]
mod tests {
    use ottla_security::{Decision, Reason, Team};

    use super::*;

    #[test]
    fn reason_names_the_acl_and_the_group() {
        let [acl, ..] = Team::prefix_rules("pay", "pay.");
        let decision = Decision {
            is_allowed: true,
            reason: Reason::Acl,
            acl: Some(acl),
            through: Some("Group:app\n".to_owned()),
        };

        assert_eq!(
            why(&decision.to_json()),
            "ALLOW ALL on topic pay.* for Group:pay, through Group:app\u{fffd}"
        );
    }

    #[test]
    fn operations_in_both_spellings() {
        let read = |text| named(&OPERATION, text, AclOperation::ALL_VALUES, AclOperation::name).ok();

        assert_eq!(
            ["AlterConfigs", "ALTER_CONFIGS", "look"].map(read),
            [Some(AclOperation::AlterConfigs), Some(AclOperation::AlterConfigs), None]
        );
    }
}
