//! `share-groups`: lists, describes and deletes share groups and resets their offsets, as Kafka's `ShareGroupCommand`
//! does.

mod change;
mod dead_letters;
mod options;
mod show;

use ottla_cli_frame::{Arguments, Console, Run, Stop, Syntax, Tool};

use super::consumer_groups::options::DESCRIBE;
use super::group_type::{GroupType, admin_of};
pub(crate) use dead_letters::warn_of_dead_letters;
use options::{DELETE, DELETE_OFFSETS, LIST, OPTIONS, RESET_OFFSETS, check};

pub static TOOL: Tool = Tool {
    name: "share-groups",
    script: Some("kafka-share-groups"),
    summary: "List, describe and delete share groups, and reset their offsets.",
    description: "This tool helps to list, describe, reset and delete share groups.",
    syntax: Syntax::Options(OPTIONS),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const SHARE: GroupType = GroupType { name: "share", title: "Share", states: &["Stable", "Dead", "Empty"] };

/// Printed in a column whose value is unknown.
const MISSING: &str = "-";

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    check(arguments)?;
    let admin = admin_of(arguments).await?;
    let result = if arguments.has(&LIST) {
        SHARE.list(&admin, arguments, console).await
    } else if arguments.has(&DESCRIBE) {
        show::describe(&admin, arguments, console).await
    } else if arguments.has(&DELETE) {
        change::delete_groups(&admin, arguments, console).await
    } else if arguments.has(&RESET_OFFSETS) {
        change::reset_offsets(&admin, arguments, console).await
    } else if arguments.has(&DELETE_OFFSETS) {
        change::delete_offsets(&admin, arguments, console).await
    } else {
        Ok(())
    };
    SHARE.report_failure(result, console)
}
