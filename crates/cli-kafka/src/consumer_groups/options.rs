//! The options of `consumer-groups`, and which of them can be combined.

use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};

pub(super) const OPTIONS: &[OptionSpec] = &[
    BOOTSTRAP_SERVER,
    GROUP,
    TOPIC,
    ALL_TOPICS,
    LIST,
    DESCRIBE,
    ALL_GROUPS,
    DELETE,
    TIMEOUT,
    COMMAND_CONFIG,
    RESET_OFFSETS,
    DELETE_OFFSETS,
    DRY_RUN,
    EXECUTE,
    EXPORT,
    TO_OFFSET,
    FROM_FILE,
    TO_DATETIME,
    BY_DURATION,
    TO_EARLIEST,
    TO_LATEST,
    TO_CURRENT,
    SHIFT_BY,
    MEMBERS,
    VERBOSE,
    OFFSETS,
    STATE,
    TYPE,
    VALIDATE_REGEX,
];

pub(crate) const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("server to connect to");
pub(crate) const GROUP: OptionSpec =
    OptionSpec::value("group", "consumer group", "The consumer group to act on.");
pub(crate) const TOPIC: OptionSpec = OptionSpec::value(
    "topic",
    "topic",
    "The topic whose offsets are deleted or reset. Use topic1:0,1,2 to select partitions. Can be repeated.",
);
pub(crate) const ALL_TOPICS: OptionSpec = OptionSpec::flag(
    "all-topics",
    "Reset the offsets of all topics for which the group has committed offsets.",
);
pub(crate) const LIST: OptionSpec = OptionSpec::flag("list", "List all consumer groups.");
pub(crate) const DESCRIBE: OptionSpec = OptionSpec::flag(
    "describe",
    "Describe a group. Shows its offsets and lag, unless --members or --state is given.",
);
pub(crate) const ALL_GROUPS: OptionSpec = OptionSpec::flag("all-groups", "Act on all groups.");
pub(crate) const DELETE: OptionSpec =
    OptionSpec::flag("delete", "Delete groups and their offsets. Repeat --group to delete several groups.");
pub(crate) const TIMEOUT: OptionSpec = OptionSpec::value(
    "timeout",
    "timeout (ms)",
    "How long to wait for the cluster, in milliseconds or as a duration such as 30s.",
)
.with_default("30000")
.long();
pub(crate) const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "command config property file",
    "A properties file with admin client settings.",
);
pub(crate) const RESET_OFFSETS: OptionSpec = OptionSpec::flag(
    "reset-offsets",
    "Reset the offsets of a group that has no active members. Choose the new offsets with one of --to-datetime, \
     --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current and --to-offset. Unless you use \
     --from-file, choose the topics with --topic or --all-topics. --dry-run (the default) shows the new offsets, \
     --execute commits them, and --export prints them as CSV.",
);
pub(crate) const DELETE_OFFSETS: OptionSpec =
    OptionSpec::flag("delete-offsets", "Delete a group's committed offsets for the topics given by --topic.");
pub(crate) const DRY_RUN: OptionSpec =
    OptionSpec::flag("dry-run", "With --reset-offsets: show the new offsets without committing them.");
pub(crate) const EXECUTE: OptionSpec =
    OptionSpec::flag("execute", "With --reset-offsets: commit the new offsets.");
pub(crate) const EXPORT: OptionSpec =
    OptionSpec::flag("export", "With --reset-offsets: print the new offsets as CSV.");
pub(crate) const TO_OFFSET: OptionSpec =
    OptionSpec::value("to-offset", "offset", "Reset to this offset.").long();
pub(crate) const FROM_FILE: OptionSpec =
    OptionSpec::value("from-file", "path to CSV file", "Reset to the offsets in a CSV file.");
pub(crate) const TO_DATETIME: OptionSpec = OptionSpec::value(
    "to-datetime",
    "datetime",
    "Reset to the first record at or after this time, given as YYYY-MM-DDThh:mm:ss.sss, 2026-11-21 or \"2026-11-21 \
     10:00\". The time is in UTC unless it ends in an offset such as +02:00.",
);
pub(crate) const BY_DURATION: OptionSpec = OptionSpec::value(
    "by-duration",
    "duration",
    "Reset to the first record at or after this long ago, given as PnDTnHnMnS or as a duration such as 2h or 7d.",
);
pub(crate) const TO_EARLIEST: OptionSpec = OptionSpec::flag("to-earliest", "Reset to the earliest offset.");
pub(crate) const TO_LATEST: OptionSpec =
    OptionSpec::flag("to-latest", "Reset to the latest offset, which is the end of the partition.");
pub(crate) const TO_CURRENT: OptionSpec = OptionSpec::flag("to-current", "Reset to the current offsets.");
pub(crate) const SHIFT_BY: OptionSpec = OptionSpec::value(
    "shift-by",
    "number-of-offsets",
    "Shift the offsets by this number, which may be negative.",
)
.long();
pub(crate) const MEMBERS: OptionSpec =
    OptionSpec::flag("members", "With --describe: show the members of the group.")
        .available_if(&["describe"]);
pub(crate) const VERBOSE: OptionSpec =
    OptionSpec::flag("verbose", "With --describe: show more detail.").available_if(&["describe"]);
pub(crate) const OFFSETS: OptionSpec =
    OptionSpec::flag("offsets", "With --describe: show the offsets of the group. This is the default.")
        .available_if(&["describe"]);
pub(crate) const STATE: OptionSpec = OptionSpec::optional_value(
    "state",
    "states",
    "With --describe: show the state of the group. With --list: show each group's state, or list only groups in the \
     given states.",
)
.available_if(&["describe", "list"]);
pub(crate) const TYPE: OptionSpec = OptionSpec::optional_value(
    "type",
    "types",
    "With --list: show each group's type, or list only groups of the given types.",
)
.available_if(&["list"]);
pub(crate) const VALIDATE_REGEX: OptionSpec =
    OptionSpec::value("validate-regex", "regex", "Check that a regular expression is valid RE2 syntax.");

/// The ways to reset offsets.
pub(crate) const SCENARIOS: [&OptionSpec; 8] =
    [&TO_OFFSET, &SHIFT_BY, &TO_DATETIME, &BY_DURATION, &TO_EARLIEST, &TO_LATEST, &TO_CURRENT, &FROM_FILE];

const ACTIONS: [&OptionSpec; 6] =
    [&LIST, &DESCRIBE, &DELETE, &RESET_OFFSETS, &DELETE_OFFSETS, &VALIDATE_REGEX];

/// An error about options, with the text of Kafka's tool.
pub(crate) fn takes(option: &OptionSpec, what: &str, others: &[&OptionSpec]) -> Stop {
    Stop::Usage(format!("Option [{}] takes {what}: {}", option.name, names(others)))
}

pub(super) fn names(options: &[&OptionSpec]) -> String {
    let names: Vec<String> = options.iter().map(|option| format!("[{}]", option.name)).collect();
    names.join(", ")
}

pub(super) fn check(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let has_group = arguments.has(&GROUP) || arguments.has(&ALL_GROUPS);
    let needs_group = |option| takes(option, "one of these options", &[&GROUP, &ALL_GROUPS]);
    if arguments.has(&DESCRIBE) {
        if !has_group {
            return Err(needs_group(&DESCRIBE));
        }
        check_details(arguments)?;
    }
    if arguments.has(&DELETE) {
        if !has_group {
            return Err(needs_group(&DELETE));
        }
        if arguments.has(&TOPIC) {
            let message =
                "The consumer does not support topic-specific offset deletion from a consumer group.";
            return Err(Stop::Usage(message.to_owned()));
        }
    }
    if arguments.has(&DELETE_OFFSETS) && !(arguments.has(&GROUP) && arguments.has(&TOPIC)) {
        return Err(takes(&DELETE_OFFSETS, "the following options", &[&GROUP, &TOPIC]));
    }
    if arguments.has(&RESET_OFFSETS) {
        check_reset(arguments, console)?;
        if !has_group {
            return Err(needs_group(&RESET_OFFSETS));
        }
        for scenario in SCENARIOS {
            let others: Vec<_> = SCENARIOS.into_iter().filter(|other| other.name != scenario.name).collect();
            arguments.forbid(scenario, &others)?;
        }
    }
    arguments.forbid(&GROUP, &[&ALL_GROUPS])?;
    arguments.forbid(&GROUP, &[&LIST])?;
    arguments.forbid(&TOPIC, &[&LIST, &DESCRIBE])?;
    if ACTIONS.iter().filter(|action| arguments.has(action)).count() != 1 {
        let actions: Vec<String> = ACTIONS.iter().map(|action| format!("--{}", action.name)).collect();
        return Err(Stop::Usage(format!("Command must include exactly one action: {}", actions.join(", "))));
    }
    Ok(())
}

fn check_reset(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    match (arguments.has(&DRY_RUN), arguments.has(&EXECUTE)) {
        (true, true) => {
            let message = "Option [reset-offsets] only accepts one of [execute] and [dry-run]";
            Err(Stop::Usage(message.to_owned()))
        }
        (false, false) => Ok(writeln!(
            console.err()?,
            "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will require \
             either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if you are \
             scripting this command and want to keep the current default behavior without prompting."
        )?),
        _ => Ok(()),
    }
}

/// Checks that `--describe` has only one kind of output.
pub(crate) fn check_details(arguments: &Arguments) -> Result<(), Stop> {
    let exclusive = [&MEMBERS, &OFFSETS, &STATE];
    if exclusive.iter().filter(|option| arguments.has(option)).count() > 1 {
        return Err(takes(&DESCRIBE, "at most one of these options", &exclusive));
    }
    match arguments.value(&STATE)? {
        Some(_) => Err(Stop::Usage("Option [describe] does not take a value for [state]".to_owned())),
        None => Ok(()),
    }
}
