//! The tool's options, and which of them can be combined.

use ottla_cli_frame::{Arguments, OptionSpec, Stop, TIMEOUT};

pub(super) const ADD: OptionSpec = OptionSpec::flag("add", "Add ACLs.");
pub(super) const ALLOW_HOST: OptionSpec = OptionSpec::value(
    "allow-host",
    "allow-host",
    "The host address from which the ACL allows access. Defaults to any host.",
);
pub(super) const ALLOW_PRINCIPAL: OptionSpec = OptionSpec::value(
    "allow-principal",
    "allow-principal",
    "The principal to allow, such as User:alice. User:* means all users.",
);
pub(super) const BOOTSTRAP_CONTROLLER: OptionSpec = OptionSpec::value(
    "bootstrap-controller",
    "controller to connect to",
    "The controllers to connect to, instead of brokers.",
);
pub(super) const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("server to connect to");
pub(super) const CLUSTER: OptionSpec = OptionSpec::flag("cluster", "Select the cluster as the resource.");
pub(super) const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "command-config", "A properties file with admin client settings.");
pub(super) const CONSUMER: OptionSpec = OptionSpec::flag(
    "consumer",
    "Select the permissions that a consumer needs: READ and DESCRIBE on the topic, and READ on the group.",
);
pub(super) const DELEGATION_TOKEN: OptionSpec = OptionSpec::value(
    "delegation-token",
    "delegation-token",
    "The ID of the delegation token that the ACL applies to. * means all tokens.",
);
pub(super) const DENY_HOST: OptionSpec = OptionSpec::value(
    "deny-host",
    "deny-host",
    "The host address from which the ACL denies access. Defaults to any host.",
);
pub(super) const DENY_PRINCIPAL: OptionSpec = OptionSpec::value(
    "deny-principal",
    "deny-principal",
    "The principal to deny. A deny ACL overrides allow ACLs. It is needed only for exceptions, because access without an \
     ACL is denied.",
);
pub(super) const FORCE: OptionSpec = OptionSpec::flag("force", "Do not ask for confirmation.");
pub(super) const GROUP: OptionSpec =
    OptionSpec::value("group", "group", "The ID of the group that the ACL applies to. * means all groups.");
pub(super) const IDEMPOTENT: OptionSpec = OptionSpec::flag(
    "idempotent",
    "With --producer: also include IDEMPOTENT_WRITE on the cluster, which older clusters require.",
);
pub(super) const LIST: OptionSpec = OptionSpec::flag(
    "list",
    "List the ACLs of the selected resources, or of all resources if none is selected.",
);
pub(super) const OPERATION: OptionSpec = OptionSpec::value(
    "operation",
    "operation",
    "The operation to allow or deny: Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, \
     AlterConfigs, IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit or All.",
)
.with_default("All");
pub(super) const PRINCIPAL: OptionSpec = OptionSpec::optional_value(
    "principal",
    "principal",
    "With --list: show only the ACLs of this principal.",
);
pub(super) const PRODUCER: OptionSpec = OptionSpec::flag(
    "producer",
    "Select the permissions that a producer needs: WRITE, DESCRIBE and CREATE on the topic.",
);
pub(super) const REMOVE: OptionSpec = OptionSpec::flag("remove", "Remove ACLs.");
pub(super) const RESOURCE_PATTERN_TYPE: OptionSpec = OptionSpec::value(
    "resource-pattern-type",
    "ANY|MATCH|LITERAL|PREFIXED",
    "How the resource name is matched. With --list and --remove, ANY selects literal and prefixed ACLs with exactly this \
     name, and MATCH selects all ACLs that apply to the resource.",
)
.with_default("LITERAL");
pub(super) const TOPIC: OptionSpec =
    OptionSpec::value("topic", "topic", "The topic that the ACL applies to. * means all topics.");
pub(super) const TRANSACTIONAL_ID: OptionSpec = OptionSpec::value(
    "transactional-id",
    "transactional-id",
    "The transactional ID that the ACL applies to. * means all transactional IDs.",
);
pub(super) const USER_PRINCIPAL: OptionSpec = OptionSpec::value(
    "user-principal",
    "user-principal",
    "The user that the ACL applies to, such as User:alice. Such ACLs let other principals manage this user's delegation \
     tokens.",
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
