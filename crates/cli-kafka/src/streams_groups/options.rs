//! The options of `streams-groups`, and which of them can be combined.

use ottla_cli_frame::{Arguments, OptionSpec, Stop};

use crate::consumer_groups::options::{
    ALL_GROUPS, BOOTSTRAP_SERVER, BY_DURATION, COMMAND_CONFIG, DESCRIBE, DRY_RUN, EXECUTE, EXPORT, FROM_FILE,
    MEMBERS, OFFSETS, SCENARIOS, SHIFT_BY, STATE, TIMEOUT, TO_CURRENT, TO_DATETIME, TO_EARLIEST, TO_LATEST,
    TO_OFFSET, VERBOSE, check_details, takes,
};
use crate::group_type::check_execution;

pub(super) const OPTIONS: &[OptionSpec] = &[
    BOOTSTRAP_SERVER,
    GROUP,
    INPUT_TOPIC,
    ALL_INPUT_TOPICS,
    LIST,
    DESCRIBE,
    ALL_GROUPS,
    DELETE,
    DELETE_OFFSETS,
    TIMEOUT,
    COMMAND_CONFIG,
    STATE,
    MEMBERS,
    OFFSETS,
    RESET_OFFSETS,
    TO_OFFSET,
    FROM_FILE,
    TO_DATETIME,
    BY_DURATION,
    TO_EARLIEST,
    TO_LATEST,
    TO_CURRENT,
    SHIFT_BY,
    DELETE_INTERNAL_TOPIC,
    DELETE_ALL_INTERNAL_TOPICS,
    VERBOSE,
    DRY_RUN,
    EXECUTE,
    EXPORT,
];

pub(super) const GROUP: OptionSpec = OptionSpec::value(
    "group",
    "streams group",
    "The streams group to act on. Its name is the application ID.",
);
pub(super) const INPUT_TOPIC: OptionSpec = OptionSpec::value(
    "input-topic",
    "topic",
    "The input topic whose offsets are deleted or reset. Use topic1:0,1,2 to select partitions. Can be repeated.",
);
pub(super) const ALL_INPUT_TOPICS: OptionSpec = OptionSpec::flag(
    "all-input-topics",
    "Delete or reset the offsets of all input topics of the application.",
);
pub(super) const LIST: OptionSpec = OptionSpec::flag("list", "List all streams groups.");
pub(super) const DELETE: OptionSpec = OptionSpec::flag(
    "delete",
    "Delete streams groups that have no members. Repeat --group to delete several groups.",
);
pub(super) const DELETE_OFFSETS: OptionSpec =
    OptionSpec::flag("delete-offsets", "Delete the committed offsets of input topics.");
pub(super) const RESET_OFFSETS: OptionSpec = OptionSpec::flag(
    "reset-offsets",
    "Reset the offsets of a group that has no active members. Choose the new offsets with one of --to-datetime, \
     --by-duration, --to-earliest, --to-latest, --shift-by, --from-file, --to-current and --to-offset. Unless you use \
     --from-file, choose the topics with --input-topic or --all-input-topics. --dry-run shows the new offsets, \
     --execute commits them, and --export prints them as CSV.",
);
pub(super) const DELETE_INTERNAL_TOPIC: OptionSpec = OptionSpec::value(
    "delete-internal-topic",
    "topic",
    "With --reset-offsets --execute: also delete this internal topic of the application. Can be repeated.",
);
pub(super) const DELETE_ALL_INTERNAL_TOPICS: OptionSpec = OptionSpec::flag(
    "delete-all-internal-topics",
    "With --delete or --reset-offsets --execute: also delete all internal topics of the application.",
);

const ACTIONS: [&OptionSpec; 5] = [&LIST, &DESCRIBE, &DELETE, &RESET_OFFSETS, &DELETE_OFFSETS];

fn usage(message: impl Into<String>) -> Stop {
    Stop::Usage(message.into())
}

pub(super) fn check(arguments: &Arguments) -> Result<(), Stop> {
    let has_group = arguments.has(&GROUP) || arguments.has(&ALL_GROUPS);
    for action in [&DESCRIBE, &DELETE, &RESET_OFFSETS] {
        if arguments.has(action) && !has_group {
            return Err(takes(action, "one of these options", &[&ALL_GROUPS, &GROUP]));
        }
    }
    let has_topic = arguments.has(&INPUT_TOPIC) || arguments.has(&ALL_INPUT_TOPICS);
    if arguments.has(&DESCRIBE) {
        check_details(arguments)?;
    }
    if arguments.has(&DELETE) && has_topic {
        return Err(usage(
            "Kafka Streams does not support topic-specific offset deletion from a streams group.",
        ));
    }
    if arguments.has(&DELETE_OFFSETS) {
        if !has_topic || !arguments.has(&GROUP) {
            let what = "the [group] and one of these options";
            return Err(takes(&DELETE_OFFSETS, what, &[&ALL_INPUT_TOPICS, &INPUT_TOPIC]));
        }
        if arguments.values(&GROUP).len() > 1 {
            return Err(usage("Option [delete-offsets] supports only one [group] at a time"));
        }
    }
    check_reset(arguments)?;
    arguments.forbid(&LIST, &[&MEMBERS, &OFFSETS])?;
    arguments.forbid(&GROUP, &[&ALL_GROUPS, &LIST])?;
    arguments.forbid(&INPUT_TOPIC, &[&LIST, &DESCRIBE, &DELETE])?;
    if ACTIONS.iter().filter(|action| arguments.has(action)).count() != 1 {
        return Err(usage(
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.",
        ));
    }
    Ok(())
}

fn check_reset(arguments: &Arguments) -> Result<(), Stop> {
    let (is_reset, executes) = (arguments.has(&RESET_OFFSETS), arguments.has(&EXECUTE));
    if !is_reset && (executes || arguments.has(&DRY_RUN)) {
        return Err(usage("Only Option [reset-offsets] accepts [execute] or [dry-run]"));
    }
    if is_reset {
        check_execution(arguments)?;
        for scenario in SCENARIOS {
            let others: Vec<_> = SCENARIOS.into_iter().filter(|other| other.name != scenario.name).collect();
            arguments.forbid(scenario, &others)?;
        }
    }
    if arguments.has(&DELETE_ALL_INTERNAL_TOPICS) {
        if !is_reset && !arguments.has(&DELETE) {
            return Err(takes(
                &DELETE_ALL_INTERNAL_TOPICS,
                "one of these options",
                &[&DELETE, &RESET_OFFSETS],
            ));
        }
        if is_reset && !executes {
            return Err(usage(
                "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
            ));
        }
    } else if arguments.has(&DELETE_INTERNAL_TOPIC) && !(is_reset && executes) {
        return Err(usage("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used."));
    }
    Ok(())
}
