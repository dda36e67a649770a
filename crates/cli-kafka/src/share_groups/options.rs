//! The options of `share-groups`, and which of them can be combined.

use ottla_cli_frame::{Arguments, OptionSpec, Stop};

use crate::consumer_groups::options::{
    ALL_GROUPS, BOOTSTRAP_SERVER, COMMAND_CONFIG, DESCRIBE, DRY_RUN, EXECUTE, EXPORT, FROM_FILE, MEMBERS,
    OFFSETS, STATE, TIMEOUT, TO_CURRENT, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET, VERBOSE,
    check_details, takes,
};
use crate::group_type::check_execution;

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
    TO_EARLIEST,
    TO_LATEST,
    TO_CURRENT,
    MEMBERS,
    OFFSETS,
    STATE,
    VERBOSE,
];

pub(super) const GROUP: OptionSpec = OptionSpec::value("group", "share group", "The share group to act on.");
pub(super) const TOPIC: OptionSpec = OptionSpec::value(
    "topic",
    "topic",
    "The topic whose offsets are deleted or reset. When resetting, use topic1:0,1,2 to select partitions. Can be repeated.",
);
pub(super) const ALL_TOPICS: OptionSpec =
    OptionSpec::flag("all-topics", "Reset the offsets of all topics that the group reads or has read.");
pub(super) const LIST: OptionSpec = OptionSpec::flag("list", "List all share groups.");
pub(super) const DELETE: OptionSpec = OptionSpec::flag("delete", "Delete share groups that have no members.");
pub(super) const RESET_OFFSETS: OptionSpec = OptionSpec::flag(
    "reset-offsets",
    "Reset the offsets of a group that has no members. Choose the new offsets with --to-datetime, --to-earliest, \
     --to-latest, --to-current or --to-offset, and the topics with --topic or --all-topics. Alternatively, --from-file \
     supplies both. --dry-run shows the new offsets, and --execute commits them.",
);
pub(super) const DELETE_OFFSETS: OptionSpec = OptionSpec::flag(
    "delete-offsets",
    "Delete a group's offsets for the topics given by --topic. The group must have no members.",
);

/// The ways to reset offsets.
const SCENARIOS: [&OptionSpec; 6] =
    [&FROM_FILE, &TO_CURRENT, &TO_DATETIME, &TO_EARLIEST, &TO_LATEST, &TO_OFFSET];
/// The ways to select the partitions of a reset.
const SCOPES: [&OptionSpec; 3] = [&TOPIC, &ALL_TOPICS, &FROM_FILE];

const ACTIONS: [&OptionSpec; 5] = [&LIST, &DESCRIBE, &DELETE, &RESET_OFFSETS, &DELETE_OFFSETS];

pub(super) fn check(arguments: &Arguments) -> Result<(), Stop> {
    let has_group = arguments.has(&GROUP) || arguments.has(&ALL_GROUPS);
    if arguments.has(&DESCRIBE) {
        if !has_group {
            return Err(takes(&DESCRIBE, "one of these options", &[&ALL_GROUPS, &GROUP]));
        }
        check_details(arguments)?;
    }
    if arguments.has(&DELETE) {
        if !has_group {
            return Err(Stop::Usage("Option [delete] takes the options [group] or [all-groups].".to_owned()));
        }
        if arguments.has(&TOPIC) || arguments.has(&ALL_TOPICS) {
            return Err(Stop::Usage(
                "Option [delete] does not take the options [topic] or [all-topics].".to_owned(),
            ));
        }
    }
    if arguments.has(&DELETE_OFFSETS) && !(arguments.has(&GROUP) && arguments.has(&TOPIC)) {
        return Err(takes(&DELETE_OFFSETS, "the following options", &[&GROUP, &TOPIC]));
    }
    if arguments.has(&RESET_OFFSETS) {
        check_reset(arguments)?;
    }
    arguments.forbid(&GROUP, &[&ALL_GROUPS])?;
    arguments.forbid(&GROUP, &[&LIST])?;
    arguments.forbid(&TOPIC, &[&LIST, &DESCRIBE])?;
    if ACTIONS.iter().filter(|action| arguments.has(action)).count() != 1 {
        let actions: Vec<String> = ACTIONS.iter().map(|action| format!("--{}", action.name)).collect();
        return Err(Stop::Usage(format!("Command must include exactly one action: {}.", actions.join(", "))));
    }
    Ok(())
}

fn check_reset(arguments: &Arguments) -> Result<(), Stop> {
    check_execution(arguments)?;
    if !arguments.has(&GROUP) {
        return Err(Stop::Usage("Option [reset-offsets] takes the option: [group]".to_owned()));
    }
    check_one_of(arguments, &SCOPES)?;
    check_one_of(arguments, &SCENARIOS)
}

/// Checks that a reset has exactly one of these options.
fn check_one_of(arguments: &Arguments, options: &[&OptionSpec]) -> Result<(), Stop> {
    if !options.iter().any(|option| arguments.has(option)) {
        let mut sorted = options.to_vec();
        sorted.sort_by_key(|option| option.name);
        return Err(takes(&RESET_OFFSETS, "one of these options", &sorted));
    }
    for option in options {
        let others: Vec<_> = options.iter().copied().filter(|other| other.name != option.name).collect();
        arguments.forbid(option, &others)?;
    }
    Ok(())
}
