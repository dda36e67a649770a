//! `streams-groups`: lists, describes and deletes the groups of Kafka Streams applications and resets their offsets, as
//! Kafka's `StreamsGroupCommand` does.

mod delete;
mod internal_topics;
mod offsets;
mod options;
mod show;

use ottla_cli_frame::{Arguments, Console, Run, Stop, Syntax, Tool};

use super::consumer_groups::options::DESCRIBE;
use super::group_type::{GroupType, admin_of};
use options::{DELETE, DELETE_OFFSETS, LIST, OPTIONS, RESET_OFFSETS, check};

pub static TOOL: Tool = Tool {
    name: "streams-groups",
    script: Some("kafka-streams-groups"),
    summary: "List, describe and delete Kafka Streams groups, and reset their offsets.",
    description: "This tool helps to list, describe, delete or reset streams groups.",
    syntax: Syntax::Options(OPTIONS),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const STREAMS: GroupType = GroupType {
    name: "streams",
    title: "Streams",
    states: &["Empty", "NotReady", "Stable", "Assigning", "Reconciling", "Dead"],
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    check(arguments)?;
    let admin = admin_of(arguments).await?;
    let result = if arguments.has(&LIST) {
        STREAMS.list(&admin, arguments, console).await
    } else if arguments.has(&DESCRIBE) {
        show::describe(&admin, arguments, console).await
    } else if arguments.has(&DELETE) {
        delete::delete_groups(&admin, arguments, console).await
    } else if arguments.has(&RESET_OFFSETS) {
        offsets::reset(&admin, arguments, console).await
    } else if arguments.has(&DELETE_OFFSETS) {
        offsets::delete(&admin, arguments, console).await
    } else {
        Ok(())
    };
    STREAMS.report_failure(result, console)
}
