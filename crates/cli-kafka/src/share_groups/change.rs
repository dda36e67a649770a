//! `--delete`, `--delete-offsets` and `--reset-offsets`.

use std::collections::BTreeSet;

use ottla_cli_frame::java::exception_text;
use ottla_cli_frame::{Arguments, Console, message_of};
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_wire::{ErrorCode, KafkaString};

use super::SHARE;
use super::options::{ALL_TOPICS, GROUP, TOPIC};
use super::show::offsets;
use crate::consumer_groups::options::{EXECUTE, EXPORT, TO_CURRENT};
use crate::consumer_groups::{
    Failure, current_or_latest, export_plans, partitions_of_topics, plan_for, print_error, write_plan,
};
use crate::group_deletion::GroupDeletion;

pub(super) async fn delete_groups(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let mut deletion = GroupDeletion::begin(SHARE, admin, arguments, "is not a share group").await?;
    deletion.run(admin).await;
    let names: Vec<String> = deletion.deleted.iter().map(|group| format!("'{group}'")).collect();
    Ok(deletion.write(SHARE, console, &names.join(", "))?)
}

pub(super) async fn delete_offsets(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let group = KafkaString::from(arguments.value(&GROUP)?.unwrap_or_default());
    let topics: BTreeSet<KafkaString> = arguments.values(&TOPIC).into_iter().map(KafkaString::from).collect();
    let topics: Vec<KafkaString> = topics.into_iter().collect();
    let results: Vec<(KafkaString, Option<ClientError>)> =
        match admin.delete_share_group_offsets(&group, &topics).await {
            Ok(results) => results.into_iter().map(|(topic, result)| (topic, result.err())).collect(),
            Err(error) => {
                match error.code() {
                    ErrorCode::InvalidGroupId
                    | ErrorCode::GroupIdNotFound
                    | ErrorCode::GroupAuthorizationFailed
                    | ErrorCode::NonEmptyGroup => print_error(console, &message_of(&error))?,
                    _ => {
                        let why = exception_text(&error);
                        print_error(console, &format!("Encounter some unknown error: {why}"))?;
                    }
                }
                topics.iter().map(|topic| (topic.clone(), Some(error.clone()))).collect()
            }
        };
    let width = results.iter().map(|(topic, _)| topic.chars().count()).fold(15, usize::max);
    write!(console.out(), "\n{:width$} STATUS", "TOPIC")?;
    for (topic, error) in results {
        let status =
            error.map_or_else(|| "Successful".to_owned(), |error| format!("Error: {}", message_of(&error)));
        write!(console.out(), "\n{:width$} {status}", &*topic)?;
    }
    Ok(writeln!(console.out())?)
}

pub(super) async fn reset_offsets(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let group = KafkaString::from(arguments.value(&GROUP)?.unwrap_or_default());
    match admin.describe_share_groups(std::slice::from_ref(&group)).await.remove(&group) {
        Some(Ok(described)) if !["Empty", "Dead"].contains(&&*described.state) => {
            let message = format!("Share group '{group}' is not empty.");
            return Err(Failure::Stop(ottla_cli_frame::Stop::Message(message)));
        }
        // A reset creates the group, so that its first member starts at the new offsets.
        Some(Err(error)) if error.code() != ErrorCode::GroupIdNotFound => {
            return Err(Failure::caused(&error));
        }
        _ => {}
    }
    let partitions: BTreeSet<TopicPartition> = match arguments.has(&ALL_TOPICS) {
        true => offsets(admin, &group).await?.into_iter().map(|(partition, _)| partition).collect(),
        false => partitions_of_topics(admin, &arguments.values(&TOPIC)).await?,
    };
    let plan = match arguments.has(&TO_CURRENT) {
        true => {
            let started = offsets(admin, &group).await?.into_iter();
            let started = started.filter_map(|(partition, offset)| Some((partition, offset?.start_offset)));
            current_or_latest(admin, &partitions, started.collect()).await?
        }
        false => plan_for(admin, arguments, console, &group, &partitions).await?,
    };
    if arguments.has(&EXECUTE) && !plan.is_empty() {
        let results = admin.alter_share_group_offsets(&group, &plan).await;
        let results = results.map_err(|error| Failure::bare(&error))?;
        if let Some(error) = results.into_values().find_map(Result::err) {
            return Err(Failure::bare(&error));
        }
    }
    if arguments.has(&EXPORT) {
        return Ok(export_plans(console, &[(group, plan)], true)?);
    }
    Ok(write_plan(console, group, plan)?)
}
