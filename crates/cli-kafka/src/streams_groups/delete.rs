//! `--delete`.

use std::collections::BTreeMap;

use ottla_cli_frame::java::exception_text;
use ottla_cli_frame::{Arguments, Console};
use ottla_client::Admin;
use ottla_wire::{ErrorCode, KafkaString};

use super::STREAMS;
use super::internal_topics::{delete_topics, internal_topics};
use super::options::DELETE_ALL_INTERNAL_TOPICS;
use crate::consumer_groups::Failure;
use crate::group_deletion::GroupDeletion;

pub(super) async fn delete_groups(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let unknown = "does not exist or is not a streams group";
    let mut deletion = GroupDeletion::begin(STREAMS, admin, arguments, unknown).await?;
    let mut topics = BTreeMap::new();
    if arguments.has(&DELETE_ALL_INTERNAL_TOPICS) && !deletion.left.is_empty() {
        topics = internal_topics(admin, console, &deletion.left).await?;
    }
    deletion.run(admin).await;
    deletion.write(STREAMS, console, &quoted(&deletion.deleted))?;
    topics.retain(|group, _| deletion.deleted.contains(group));
    if topics.is_empty() { Ok(()) } else { delete_internal(admin, console, topics).await }
}

fn quoted(names: &[KafkaString]) -> String {
    let names: Vec<&str> = names.iter().map(|name| &**name).collect();
    format!("'{}'", names.join("', '"))
}

async fn delete_internal(
    admin: &Admin,
    console: &mut Console<'_>,
    topics: BTreeMap<KafkaString, Vec<KafkaString>>,
) -> Result<(), Failure> {
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    for (group, topics) in topics {
        match delete_topics(admin, &topics).await {
            Ok(()) => done.push(group),
            Err(error) => failed.push((group, error)),
        }
    }
    if failed.is_empty() {
        let names = quoted(&done);
        let message = "Deletion of associated internal topics of the streams groups";
        return Ok(writeln!(console.out(), "{message} ({names}) was successful.")?);
    }
    if failed.iter().any(|(_, error)| error.code() != ErrorCode::UnknownTopicOrPartition) {
        console.note_failure();
    }
    writeln!(console.out(), "Deletion of some associated internal topics failed:")?;
    for (group, error) in failed {
        let why = exception_text(&error);
        let of_group = format!("Internal topics of the streams group '{group}'");
        writeln!(console.out(), "* {of_group} could not be deleted due to: {why}")?;
    }
    Ok(())
}
