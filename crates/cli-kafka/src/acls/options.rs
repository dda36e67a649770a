//! The tool's options, and which of them can be combined.

use ottla_cli_frame::{Arguments, OptionSpec, Stop, TIMEOUT};

pub(super) const ADD: OptionSpec = OptionSpec::flag("add", "Add ACLs.");
pub(super) const ALLOW_HOST: OptionSpec =
    OptionSpec::value("allow-host", "allow-host", "The address that the ACL allows; any by default.");
pub(super) const ALLOW_PRINCIPAL: OptionSpec = OptionSpec::value(
    "allow-principal",
    "allow-principal",
    "The principal that the ACL allows, such as User:alice; User:* for all users.",
);
pub(super) const BOOTSTRAP_CONTROLLER: OptionSpec =
    OptionSpec::value("bootstrap-controller", "controller to connect to", "The controllers to connect to.");
pub(super) const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("server to connect to");
pub(super) const CLUSTER: OptionSpec = OptionSpec::flag("cluster", "ACLs for the cluster.");
pub(super) const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "command-config",
    "A properties file with settings of the admin client.",
);
pub(super) const CONSUMER: OptionSpec = OptionSpec::flag(
    "consumer",
    "The operations of a consumer: READ and DESCRIBE on the topic, READ on the group.",
);
pub(super) const DELEGATION_TOKEN: OptionSpec =
    OptionSpec::value("delegation-token", "delegation-token", "The id of a delegation token; * for all.");
pub(super) const DENY_HOST: OptionSpec =
    OptionSpec::value("deny-host", "deny-host", "The address that the ACL denies; any by default.");
pub(super) const DENY_PRINCIPAL: OptionSpec = OptionSpec::value(
    "deny-principal",
    "deny-principal",
    "The principal that the ACL denies, which overrides ACLs that allow. Needed only for exceptions, since access without an ACL is denied.",
);
pub(super) const FORCE: OptionSpec = OptionSpec::flag("force", "Do not ask for confirmation.");
pub(super) const GROUP: OptionSpec = OptionSpec::value("group", "group", "The id of a group; * for all.");
pub(super) const IDEMPOTENT: OptionSpec = OptionSpec::flag(
    "idempotent",
    "With --producer: also IDEMPOTENT_WRITE on the cluster, which older clusters require.",
);
pub(super) const LIST: OptionSpec = OptionSpec::flag("list", "List ACLs of these resources, or of all.");
pub(super) const OPERATION: OptionSpec = OptionSpec::value(
    "operation",
    "operation",
    "The allowed or denied operations: Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, \
     AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit or All.",
)
.with_default("All");
pub(super) const PRINCIPAL: OptionSpec =
    OptionSpec::optional_value("principal", "principal", "With --list: only ACLs of this principal.");
pub(super) const PRODUCER: OptionSpec =
    OptionSpec::flag("producer", "The operations of a producer: WRITE, DESCRIBE and CREATE on the topic.");
pub(super) const REMOVE: OptionSpec = OptionSpec::flag("remove", "Remove ACLs.");
pub(super) const RESOURCE_PATTERN_TYPE: OptionSpec = OptionSpec::value(
    "resource-pattern-type",
    "ANY|MATCH|LITERAL|PREFIXED",
    "The type of the resource's name. With --list and --remove, any finds ACLs of both types with this name, and match all ACLs that apply to it.",
)
.with_default("LITERAL");
pub(super) const TOPIC: OptionSpec = OptionSpec::value("topic", "topic", "The name of a topic; * for all.");
pub(super) const TRANSACTIONAL_ID: OptionSpec =
    OptionSpec::value("transactional-id", "transactional-id", "A transactional id; * for all.");
pub(super) const USER_PRINCIPAL: OptionSpec = OptionSpec::value(
    "user-principal",
    "user-principal",
    "A user, such as User:alice, whose delegation tokens others may manage.",
);

pub(super) const ALL: &[OptionSpec] = &[
    ADD,
    ALLOW_HOST,
    ALLOW_PRINCIPAL,
    BOOTSTRAP_CONTROLLER,
    BOOTSTRAP_SERVER,
    TIMEOUT,
    ottla_cli_frame::JSON.available_if(&["list"]),
    CLUSTER,
    COMMAND_CONFIG,
    CONSUMER,
    DELEGATION_TOKEN,
    DENY_HOST,
    DENY_PRINCIPAL,
    FORCE,
    GROUP,
    IDEMPOTENT,
    LIST,
    OPERATION,
    PRINCIPAL,
    PRODUCER,
    REMOVE,
    RESOURCE_PATTERN_TYPE,
    TOPIC,
    TRANSACTIONAL_ID,
    USER_PRINCIPAL,
];

/// Checks which options are combined.
pub(super) fn check(arguments: &Arguments) -> Result<(), Stop> {
    let wrong = |message: &str| Err(Stop::Usage(message.to_owned()));
    if arguments.has(&BOOTSTRAP_SERVER) && arguments.has(&BOOTSTRAP_CONTROLLER) {
        return wrong("Only one of --bootstrap-server or --bootstrap-controller must be specified");
    }
    if [&ADD, &REMOVE, &LIST].iter().filter(|option| arguments.has(option)).count() != 1 {
        return wrong("Command must include exactly one action: --list, --add, --remove. ");
    }
    arguments
        .forbid(&LIST, &[&PRODUCER, &CONSUMER, &ALLOW_HOST, &ALLOW_PRINCIPAL, &DENY_HOST, &DENY_PRINCIPAL])?;
    arguments.forbid(&PRODUCER, &[&OPERATION, &DENY_PRINCIPAL, &DENY_HOST])?;
    arguments.forbid(&CONSUMER, &[&OPERATION, &DENY_PRINCIPAL, &DENY_HOST])?;
    if arguments.has(&PRINCIPAL) && !arguments.has(&LIST) {
        return wrong("The --principal option is only available if --list is set");
    }
    if arguments.has(&PRODUCER) && !arguments.has(&TOPIC) {
        return wrong("With --producer you must specify a --topic");
    }
    if arguments.has(&IDEMPOTENT) && !arguments.has(&PRODUCER) {
        return wrong("The --idempotent option is only available if --producer is set");
    }
    let has_others = arguments.has(&CLUSTER) || arguments.has(&TRANSACTIONAL_ID);
    let has_topic_and_group = arguments.has(&TOPIC) && arguments.has(&GROUP);
    if arguments.has(&CONSUMER) && (!has_topic_and_group || (has_others && !arguments.has(&PRODUCER))) {
        return wrong(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option \
             should be specified.",
        );
    }
    Ok(())
}
