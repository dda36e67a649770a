//! `--reset-offsets` and `--delete-offsets`.

use std::collections::BTreeSet;

use ottla_cli_frame::java::{CAPACITY, exception_text, hash_code, sort_as_map};
use ottla_cli_frame::{Arguments, Console};
use ottla_client::{Admin, TopicPartition};
use ottla_wire::{ErrorCode, KafkaString};

use super::STREAMS;
use super::internal_topics::{delete_topics, internal_topics};
use super::options::{
    ALL_INPUT_TOPICS, DELETE_ALL_INTERNAL_TOPICS, DELETE_INTERNAL_TOPIC, GROUP, INPUT_TOPIC,
};
use super::show::describe_one;
use crate::consumer_groups::options::{EXECUTE, EXPORT, FROM_FILE};
use crate::consumer_groups::{
    Failure, Plan, alter_offsets, committed, delete_offsets_of, delete_offsets_of_topics, export_plans,
    partitions_of_topics, plan_for, plan_lines, print_error,
};

pub(super) async fn reset(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let mut plans = Vec::new();
    let groups = STREAMS.selected(admin, arguments).await?;
    for (group, described) in admin.describe_streams_groups(&groups).await {
        let state = match described {
            Ok(description) => description.state.as_str().to_owned(),
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => "Dead".to_owned(),
            Err(error) => return Err(Failure::caused_twice(&error)),
        };
        let plan = if ["Empty", "Dead"].contains(&&*state) {
            reset_group(admin, arguments, console, &group).await?
        } else {
            let message = format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
            );
            print_error(console, &message)?;
            Plan::new()
        };
        plans.push((group, plan));
    }
    sort_as_map(&mut plans, CAPACITY, |(group, _)| hash_code(group));
    if arguments.has(&EXPORT) {
        return Ok(export_plans(console, &plans, arguments.values(&GROUP).len() == 1)?);
    }
    Ok(write_plans(console, &plans)?)
}

fn write_plans(console: &mut Console<'_>, plans: &[(KafkaString, Plan)]) -> std::io::Result<()> {
    let out = console.out();
    if !plans.is_empty() {
        write!(out, "\n{:30} {:30} {:10} {:15}", "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")?;
    }
    for (group, plan) in plans {
        for (TopicPartition { topic, partition }, offset) in plan_lines(plan) {
            write!(out, "\n{:30} {:30} {partition:<10} {offset:<15}", &**group, &*topic)?;
        }
    }
    writeln!(out)
}

async fn reset_group(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
    group: &KafkaString,
) -> Result<Plan, Failure> {
    let partitions = partitions_to_reset(admin, arguments, console, group).await?;
    let plan = plan_for(admin, arguments, console, group, &partitions).await?;
    if !arguments.has(&EXECUTE) {
        return Ok(plan);
    }
    alter_offsets(admin, group, &plan).await?;
    let topics = if arguments.has(&DELETE_ALL_INTERNAL_TOPICS) {
        internal_topics(admin, console, std::slice::from_ref(group)).await?.remove(group).unwrap_or_default()
    } else {
        arguments.values(&DELETE_INTERNAL_TOPIC).into_iter().map(KafkaString::from).collect()
    };
    if let Err(error) = delete_topics(admin, &topics).await {
        let why = match error.code() {
            ErrorCode::UnknownTopicOrPartition => "because the topics do not exist.".to_owned(),
            _ => format!("due to {}", exception_text(&error)),
        };
        print_error(console, &format!("Deleting internal topics for group '{group}' failed {why}"))?;
    }
    Ok(plan)
}

async fn partitions_to_reset(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
    group: &KafkaString,
) -> Result<BTreeSet<TopicPartition>, Failure> {
    if arguments.has(&ALL_INPUT_TOPICS) {
        return input_partitions(admin, group).await;
    }
    if !arguments.has(&INPUT_TOPIC) {
        if arguments.has(&FROM_FILE) {
            return Ok(BTreeSet::new());
        }
        let message = "One of the reset scopes should be defined: --all-input-topics, --input-topic.";
        return Err(Failure::usage(message));
    }
    let partitions = partitions_of_topics(admin, &arguments.values(&INPUT_TOPIC)).await?;
    let committed = committed(admin, group).await?;
    if partitions.iter().all(|partition| committed.contains_key(partition)) {
        return Ok(partitions);
    }
    print_error(console, &format!("One or more topics are not part of the group '{group}'."))?;
    Ok(BTreeSet::new())
}

/// The partitions of input topics for which the group has committed offsets.
async fn input_partitions(admin: &Admin, group: &KafkaString) -> Result<BTreeSet<TopicPartition>, Failure> {
    let described = describe_one(admin, group).await?;
    let is_input = |partition: &TopicPartition| {
        described.subtopologies.iter().any(|part| part.source_topics.contains(&partition.topic))
    };
    Ok(committed(admin, group).await?.into_keys().filter(is_input).collect())
}

pub(super) async fn delete(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let group = KafkaString::from(arguments.value(&GROUP)?.unwrap_or_default());
    if arguments.has(&ALL_INPUT_TOPICS) {
        let partitions = input_partitions(admin, &group).await?.into_iter().collect();
        return delete_offsets_of(admin, console, &group, partitions).await;
    }
    delete_offsets_of_topics(admin, console, &group, &arguments.values(&INPUT_TOPIC)).await
}
