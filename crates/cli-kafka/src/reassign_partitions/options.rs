//! The command line.

use ottla_cli_frame::{Arguments, OptionSpec, Stop};

const VERIFY: OptionSpec = OptionSpec::flag(
    "verify",
    "Check whether the reassignments in --reassignment-json-file are complete, and remove the throttles if they are.",
);
const GENERATE: OptionSpec =
    OptionSpec::flag("generate", "Generate a reassignment plan without executing it.");
const EXECUTE: OptionSpec =
    OptionSpec::flag("execute", "Start the reassignments in --reassignment-json-file.");
const CANCEL: OptionSpec =
    OptionSpec::flag("cancel", "Cancel the reassignments in --reassignment-json-file.");
const LIST: OptionSpec = OptionSpec::flag("list", "List the reassignments in progress.");
pub(super) const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::optional_value(
    "bootstrap-server",
    "Server(s) to use for bootstrapping",
    "The brokers to connect to. Defaults to localhost:9092.",
)
.own_short('b');
pub(super) const BOOTSTRAP_CONTROLLER: OptionSpec = OptionSpec::optional_value(
    "bootstrap-controller",
    "bootstrap controller to connect to",
    "With --cancel and --list: the controllers to connect to, instead of brokers.",
);
pub(super) const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "Admin client property file",
    "A properties file with admin client settings.",
);
pub(super) const REASSIGNMENT_JSON_FILE: OptionSpec = OptionSpec::value(
    "reassignment-json-file",
    "manual assignment json file path",
    "A JSON file with the reassignments: {\"version\": 1, \"partitions\": [{\"topic\": \"foo\", \"partition\": 1, \
     \"replicas\": [1, 2], \"log_dirs\": [\"any\", \"/data/2\"]}]}. log_dirs is optional.",
);
pub(super) const TOPICS_TO_MOVE_JSON_FILE: OptionSpec = OptionSpec::value(
    "topics-to-move-json-file",
    "topics to reassign json file path",
    "With --generate: a JSON file with the topics to reassign: {\"version\": 1, \"topics\": [{\"topic\": \"foo\"}]}.",
);
pub(super) const BROKER_LIST: OptionSpec = OptionSpec::value(
    "broker-list",
    "brokerlist",
    "With --generate: the brokers to assign the partitions to, such as 0,1,2.",
);
pub(super) const DISABLE_RACK_AWARE: OptionSpec =
    OptionSpec::flag("disable-rack-aware", "Ignore racks when assigning replicas.");
pub(super) const THROTTLE: OptionSpec = OptionSpec::value(
    "throttle",
    "throttle",
    "The throttle for replica moves between brokers, in bytes per second. Use at least 1024.",
)
.long()
.with_default("-1");
pub(super) const LOG_DIRS_THROTTLE: OptionSpec = OptionSpec::value(
    "replica-alter-log-dirs-throttle",
    "replicaAlterLogDirsThrottle",
    "The throttle for replica moves between a broker's log directories, in bytes per second. Use at least 1024.",
)
.long()
.with_default("-1");
pub(super) const TIMEOUT: OptionSpec = OptionSpec::value(
    "timeout",
    "timeout",
    "How long to wait for moves between log directories to start, in milliseconds.",
)
.long()
.with_default("10000");
pub(super) const ADDITIONAL: OptionSpec = OptionSpec::flag(
    "additional",
    "Start the reassignments even if others are in progress. Also use this option to change the throttle.",
);
pub(super) const PRESERVE_THROTTLES: OptionSpec =
    OptionSpec::flag("preserve-throttles", "Do not change throttles.");
pub(super) const DISALLOW_FACTOR_CHANGE: OptionSpec = OptionSpec::flag(
    "disallow-replication-factor-change",
    "Reject reassignments that would change a replication factor.",
);

pub(super) const ALL: &[OptionSpec] = &[
    VERIFY,
    GENERATE,
    EXECUTE,
    CANCEL,
    LIST,
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    REASSIGNMENT_JSON_FILE,
    TOPICS_TO_MOVE_JSON_FILE,
    BROKER_LIST,
    BOOTSTRAP_CONTROLLER,
    DISABLE_RACK_AWARE,
    THROTTLE,
    LOG_DIRS_THROTTLE,
    TIMEOUT,
    ADDITIONAL,
    PRESERVE_THROTTLES,
    DISALLOW_FACTOR_CHANGE,
];

/// The action that the command line asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Generate,
    Execute,
    Verify,
    Cancel,
    List,
}

impl Action {
    const ALL: [Self; 5] = [Self::Generate, Self::Execute, Self::Verify, Self::Cancel, Self::List];

    const fn option(self) -> &'static OptionSpec {
        match self {
            Self::Generate => &GENERATE,
            Self::Execute => &EXECUTE,
            Self::Verify => &VERIFY,
            Self::Cancel => &CANCEL,
            Self::List => &LIST,
        }
    }

    const fn required(self) -> &'static [&'static OptionSpec] {
        match self {
            Self::Generate => &[&TOPICS_TO_MOVE_JSON_FILE, &BROKER_LIST],
            Self::Execute | Self::Verify | Self::Cancel => &[&REASSIGNMENT_JSON_FILE],
            Self::List => &[],
        }
    }

    const fn permitted(self) -> &'static [&'static OptionSpec] {
        match self {
            Self::Generate => &[&BOOTSTRAP_SERVER, &COMMAND_CONFIG, &DISABLE_RACK_AWARE],
            Self::Execute => &[
                &BOOTSTRAP_SERVER,
                &COMMAND_CONFIG,
                &ADDITIONAL,
                &THROTTLE,
                &LOG_DIRS_THROTTLE,
                &TIMEOUT,
                &DISALLOW_FACTOR_CHANGE,
            ],
            Self::Verify => &[&BOOTSTRAP_SERVER, &COMMAND_CONFIG, &PRESERVE_THROTTLES],
            Self::Cancel => {
                &[&BOOTSTRAP_SERVER, &BOOTSTRAP_CONTROLLER, &COMMAND_CONFIG, &PRESERVE_THROTTLES, &TIMEOUT]
            }
            Self::List => &[&BOOTSTRAP_SERVER, &BOOTSTRAP_CONTROLLER, &COMMAND_CONFIG],
        }
    }
}

/// Checks which options are combined and returns the action.
pub(super) fn check(arguments: &Arguments) -> Result<Action, Stop> {
    let wrong = |message: String| Err(Stop::Usage(message));
    let mut asked = Action::ALL.into_iter().filter(|action| arguments.has(action.option()));
    let (Some(action), None) = (asked.next(), asked.next()) else {
        let names = Action::ALL.map(|action| format!("--{}", action.option().name));
        return wrong(format!("Command must include exactly one action: {}", names.join(", ")));
    };
    if arguments.has(&BOOTSTRAP_SERVER) && arguments.has(&BOOTSTRAP_CONTROLLER) {
        return wrong("Please don't specify both --bootstrap-server and --bootstrap-controller".to_owned());
    }
    arguments.require(action.required())?;
    let all: Vec<&OptionSpec> = ALL.iter().collect();
    let is_fine = |name: &str| {
        let fits = |spec: &&&OptionSpec| spec.name == name;
        action.option().name == name
            || action.required().iter().chain(action.permitted()).any(|spec| fits(&spec))
    };
    match arguments.in_order(&all).into_iter().find(|(name, _)| !is_fine(name)) {
        Some((name, _)) => {
            wrong(format!("Option \"[{name}]\" can't be used with action \"[{}]\"", action.option().name))
        }
        None => Ok(action),
    }
}
