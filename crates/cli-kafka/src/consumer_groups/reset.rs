//! `--reset-offsets`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use ottla_cli_frame::java::{CAPACITY, exception_text, hash_code, parse_timestamp, sort_as_map};
use ottla_cli_frame::times::{parse_age, parse_date_or_age, utc_remark};
use ottla_cli_frame::{Arguments, Console, read_text};
use ottla_client::OffsetAndMetadata;
use ottla_client::admin::{
    DescribeTopicsOptions, IsolationLevel, OffsetSpec, Results, TopicDescription, TopicSelector,
};
use ottla_client::consumer::OffsetReset;
use ottla_client::{Admin, ClientError, TopicPartition};
use ottla_record::{Offset, Timestamp};
use ottla_wire::{ErrorCode, KafkaString};

use super::csv::{OffsetLine, OffsetRow, parse_offsets};
use super::options::{
    ALL_TOPICS, BY_DURATION, DRY_RUN, EXECUTE, EXPORT, FROM_FILE, GROUP, SCENARIOS, SHIFT_BY, TO_CURRENT,
    TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET, TOPIC, names,
};
use super::plan::{Plan, export_plans, write_plans};
use super::{Failure, committed, groups, print_error};

pub(super) async fn reset(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Failure> {
    let groups = groups(admin, arguments).await?;
    let mut plans = Vec::new();
    for (group, described) in admin.describe_groups(&groups, false).await {
        let state = match described {
            Ok(description) => description.state.as_str().to_owned(),
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => "Dead".to_owned(),
            Err(error) => {
                let why = format!("java.util.concurrent.ExecutionException: {}", exception_text(&error));
                return Err(Failure::Exception(why));
            }
        };
        let plan = match state.as_str() {
            "Empty" | "Dead" => reset_group(admin, arguments, console, &group).await?,
            state => {
                let message = format!(
                    "Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
                );
                print_error(console, &message)?;
                Plan::new()
            }
        };
        plans.push((group, plan));
    }
    sort_as_map(&mut plans, CAPACITY, |(group, _)| hash_code(group));
    if arguments.has(&EXPORT) {
        return Ok(export_plans(console, &plans, arguments.values(&GROUP).len() == 1)?);
    }
    Ok(write_plans(console, &plans)?)
}

async fn reset_group(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
    group: &KafkaString,
) -> Result<Plan, Failure> {
    let partitions = partitions_to_reset(admin, arguments, group).await?;
    let plan = plan_for(admin, arguments, console, group, &partitions).await?;
    if arguments.has(&EXECUTE) && !arguments.has(&DRY_RUN) {
        alter_offsets(admin, group, &plan).await?;
    }
    Ok(plan)
}

/// Commits the new offsets.
pub(crate) async fn alter_offsets(admin: &Admin, group: &KafkaString, plan: &Plan) -> Result<(), Failure> {
    let offset = |(partition, offset): (&TopicPartition, &i64)| {
        (partition.clone(), OffsetAndMetadata::new(Offset(*offset)))
    };
    let offsets = plan.iter().map(offset).collect();
    let results = admin.alter_group_offsets(group, &offsets).await.map_err(|error| Failure::bare(&error))?;
    match results.into_values().find_map(Result::err) {
        Some(error) => Err(Failure::bare(&error)),
        None => Ok(()),
    }
}

async fn partitions_to_reset(
    admin: &Admin,
    arguments: &Arguments,
    group: &KafkaString,
) -> Result<BTreeSet<TopicPartition>, Failure> {
    if arguments.has(&ALL_TOPICS) {
        return Ok(committed(admin, group).await?.into_keys().collect());
    }
    if !arguments.has(&TOPIC) {
        if arguments.has(&FROM_FILE) {
            return Ok(BTreeSet::new());
        }
        return Err(Failure::usage("One of the reset scopes should be defined: --all-topics, --topic."));
    }
    partitions_of_topics(admin, &arguments.values(&TOPIC)).await
}

/// The partitions of texts such as `topic` and `topic:0,1`.
pub(crate) async fn partitions_of_topics(
    admin: &Admin,
    texts: &[&str],
) -> Result<BTreeSet<TopicPartition>, Failure> {
    let mut partitions = BTreeSet::new();
    let mut topics = BTreeSet::new();
    for &text in texts {
        if text.contains(':') {
            partitions.extend(partitions_in(text)?);
        } else {
            topics.insert(KafkaString::from(text));
        }
    }
    partitions.extend(described(admin, &topics).await.map_err(|error| Failure::bare(&error))?.into_keys());
    Ok(partitions)
}

/// The partitions of a text such as `topic:0,1`.
pub(super) fn partitions_in(text: &str) -> Result<Vec<TopicPartition>, Failure> {
    let parts: Vec<&str> = text.trim_end_matches(':').split(':').collect();
    let [topic, numbers] = parts[..] else {
        return Err(Failure::usage(format!(
            "Invalid topic arg '{text}', expected topic name and partitions"
        )));
    };
    let partition = |number: &str| match number.parse() {
        Ok(partition) => Ok(TopicPartition::new(topic, partition)),
        Err(_) => {
            Err(Failure::usage(format!("Invalid partition '{number}' specified in topic arg '{text}''")))
        }
    };
    numbers.trim_end_matches(',').split(',').map(partition).collect()
}

/// The partitions of topics, each with its leader.
async fn described(
    admin: &Admin,
    topics: &BTreeSet<KafkaString>,
) -> Result<BTreeMap<TopicPartition, Option<i32>>, ClientError> {
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let topics: Vec<TopicSelector> = topics.iter().cloned().map(TopicSelector::Name).collect();
    let mut partitions = BTreeMap::new();
    for topic in admin.describe_topics(&topics, DescribeTopicsOptions::default()).await?.into_values() {
        let topic = topic?;
        let name = |index| TopicPartition::new(topic.name.clone(), index);
        partitions.extend(topic.partitions.iter().map(|partition| (name(partition.index), partition.leader)));
    }
    Ok(partitions)
}

async fn check_partitions(admin: &Admin, partitions: &BTreeSet<TopicPartition>) -> Result<(), Failure> {
    let topics = partitions.iter().map(|partition| partition.topic.clone()).collect();
    let described = described(admin, &topics).await.map_err(|error| Failure::caused_twice(&error))?;
    let list = |wrong: &dyn Fn(&TopicPartition) -> bool| {
        let wrong: Vec<String> =
            partitions.iter().filter(|partition| wrong(partition)).map(ToString::to_string).collect();
        wrong.join(",")
    };
    let missing = list(&|partition| !described.contains_key(partition));
    if !missing.is_empty() {
        return Err(Failure::Exception(format!("The partitions \"{missing}\" do not exist")));
    }
    let leaderless = list(&|partition| described.get(partition).is_none_or(Option::is_none));
    if !leaderless.is_empty() {
        return Err(Failure::Exception(format!("The partitions \"{leaderless}\" have no leader")));
    }
    Ok(())
}

/// The new offsets of a group in these partitions, by the options of a reset.
pub(crate) async fn plan_for(
    admin: &Admin,
    arguments: &Arguments,
    console: &mut Console<'_>,
    group: &KafkaString,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Plan, Failure> {
    check_partitions(admin, partitions).await?;
    if let Some(offset) = arguments.long(&TO_OFFSET)? {
        return in_range(admin, console, partitions.iter().map(|p| (p.clone(), offset)).collect()).await;
    }
    if arguments.has(&TO_EARLIEST) {
        return offsets(admin, partitions, OffsetSpec::Earliest).await;
    }
    if arguments.has(&TO_LATEST) {
        return offsets(admin, partitions, OffsetSpec::Latest).await;
    }
    if let Some(shift) = arguments.long(&SHIFT_BY)? {
        return in_range(admin, console, shifted(admin, group, partitions, shift).await?).await;
    }
    if let Some(text) = arguments.value(&TO_DATETIME)? {
        let time_ms = time_of(text)?;
        if let Some(remark) = utc_remark(TO_DATETIME.name, text, time_ms, &ZonedDateTime::now()) {
            writeln!(console.err()?, "{remark}")?;
        }
        return at_time(admin, console, partitions, time_ms).await;
    }
    if let Some(text) = arguments.value(&BY_DURATION)? {
        return at_time(admin, console, partitions, time_before(text)?).await;
    }
    if let Some(file) = arguments.value(&FROM_FILE)? {
        let is_single = arguments.values(&GROUP).len() == 1;
        let rows = from_file(file, group.as_str(), is_single).map_err(Failure::Exception)?;
        if rows.is_empty() {
            print_error(console, &format!("No reset plan for group {group} found"))?;
            return Ok(Plan::new());
        }
        check_rows(admin, file, &rows).await?;
        let plan = rows.into_iter().map(|row| (row.offset.partition, row.offset.offset)).collect();
        return in_range(admin, console, plan).await;
    }
    if arguments.has(&TO_CURRENT) {
        let committed = committed(admin, group).await?.into_iter();
        let current = committed.map(|(partition, committed)| (partition, committed.offset.0)).collect();
        return current_or_latest(admin, partitions, current).await;
    }
    Err(Failure::usage(format!(
        "Option '[reset-offsets]' requires one of the following scenarios: [{}]",
        names(&SCENARIOS)
    )))
}

async fn offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<Plan, Failure> {
    let asked = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let mut plan = Plan::new();
    for (partition, found) in admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await {
        let found = found.map_err(|error| Failure::caused_twice(&error))?;
        plan.insert(partition, found.offset.0);
    }
    Ok(plan)
}

/// Moves offsets outside the partition to its start or end.
async fn in_range(admin: &Admin, console: &mut Console<'_>, wanted: Plan) -> Result<Plan, Failure> {
    let partitions: BTreeSet<TopicPartition> = wanted.keys().cloned().collect();
    let starts = offsets(admin, &partitions, OffsetSpec::Earliest).await?;
    let ends = offsets(admin, &partitions, OffsetSpec::Latest).await?;
    let mut plan = Plan::new();
    for (partition, offset) in wanted {
        let end = ends.get(&partition).copied().unwrap_or(offset);
        let start = starts.get(&partition).copied().unwrap_or(offset);
        let (bound, nearest) = match offset {
            offset if offset > end => ("higher than latest", end),
            offset if offset < start => ("lower than earliest", start),
            offset => ("", offset),
        };
        if !bound.is_empty() {
            writeln!(
                console.err()?,
                "New offset ({offset}) is {bound} offset for topic partition {partition}. Value will be set to {nearest}"
            )?;
        }
        plan.insert(partition, nearest);
    }
    Ok(plan)
}

async fn shifted(
    admin: &Admin,
    group: &KafkaString,
    partitions: &BTreeSet<TopicPartition>,
    shift: i64,
) -> Result<Plan, Failure> {
    let committed = committed(admin, group).await?;
    let shift_one = |partition: &TopicPartition| match committed.get(partition) {
        Some(committed) => Ok((partition.clone(), committed.offset.0.saturating_add(shift))),
        None => Err(Failure::usage(format!(
            "Cannot shift offset for partition {partition} since there is no current committed offset"
        ))),
    };
    partitions.iter().map(shift_one).collect()
}

/// The offset of the first record at or after a time; the end offset if there is none.
async fn at_time(
    admin: &Admin,
    console: &mut Console<'_>,
    partitions: &BTreeSet<TopicPartition>,
    time_ms: i64,
) -> Result<Plan, Failure> {
    let mut plan = offsets(admin, partitions, OffsetSpec::AtTimestamp(Timestamp(time_ms))).await?;
    let without: BTreeSet<TopicPartition> =
        plan.iter().filter(|(_, offset)| **offset < 0).map(|(partition, _)| partition.clone()).collect();
    for TopicPartition { topic, partition } in &without {
        writeln!(
            console.out(),
            "\nWarn: Partition {partition} from topic {topic} is empty. Falling back to latest known offset."
        )?;
    }
    plan.extend(offsets(admin, &without, OffsetSpec::Latest).await?);
    Ok(plan)
}

/// Parses a time in Kafka's format or in one that people type. It is in UTC unless the text names another zone.
fn time_of(text: &str) -> Result<i64, Failure> {
    let exception = |why| Failure::Exception(format!("java.text.ParseException: {why}"));
    let now = ZonedDateTime::now().with_time_zone(TimeZone::UTC);
    match (parse_timestamp(text), parse_date_or_age(text, &now)) {
        (Ok(time_ms), _) => Ok(time_ms),
        (Err(_), Some(time)) => Ok(time.as_millisecond()),
        (Err(why), None) => Err(exception(why)),
    }
}

fn time_before(text: &str) -> Result<i64, Failure> {
    let Some(OffsetReset::ByDuration(age)) = OffsetReset::parse(&format!("by_duration:{text}")) else {
        let since = parse_age(text).and_then(|age| ZonedDateTime::now().checked_sub(age).ok());
        let wrong = || Failure::Exception("Text cannot be parsed to a Duration".to_owned());
        return Ok(since.ok_or_else(wrong)?.timestamp().as_millisecond());
    };
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let time: Duration = now.saturating_sub(age);
    Ok(i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

/// The rows of an offsets file for a group. Rows without a group apply if the command is for a single group.
fn from_file(file: &str, group: &str, is_single: bool) -> Result<Vec<OffsetRow>, String> {
    let rows = parse_offsets(&read_text(file)?).map_err(|error| format!("{file}: {error}"))?;
    if let Some(row) = rows.iter().find(|row| row.offset.group.is_none() && !is_single) {
        let line = row.line;
        return Err(format!(
            "{file}: line {line}, column 1: expected group,topic,partition,offset for several groups"
        ));
    }
    let is_for_group = |row: &OffsetRow| row.offset.group.as_deref().is_none_or(|named| named == group);
    Ok(rows.into_iter().filter(is_for_group).collect())
}

/// Checks that the partitions of a file exist. The error names the line of the first that does not.
async fn check_rows(admin: &Admin, file: &str, rows: &[OffsetRow]) -> Result<(), Failure> {
    let topics: BTreeSet<&KafkaString> = rows.iter().map(|row| &row.offset.partition.topic).collect();
    let topics: Vec<TopicSelector> = topics.into_iter().cloned().map(TopicSelector::Name).collect();
    let found = admin.describe_topics(&topics, DescribeTopicsOptions::default()).await;
    let found = found.map_err(|error| Failure::caused_twice(&error))?;
    match missing(rows, &found) {
        None => Ok(()),
        Some(missing) => Err(Failure::Exception(format!("{file}: {missing}"))),
    }
}

/// An error for the first row whose partition does not exist.
fn missing(rows: &[OffsetRow], found: &Results<TopicSelector, TopicDescription>) -> Option<String> {
    for OffsetRow { line, offset: OffsetLine { partition, .. } } in rows {
        let missing = match found.get(&TopicSelector::Name(partition.topic.clone())) {
            Some(Ok(topic)) if topic.partitions.iter().any(|known| known.index == partition.partition) => {
                continue;
            }
            Some(Ok(_)) => format!("partition {partition} does not exist"),
            Some(Err(error)) => format!("topic `{}`: {}", partition.topic, exception_text(error)),
            None => format!("topic `{}` does not exist", partition.topic),
        };
        return Some(format!("line {line}: {missing}"));
    }
    None
}

/// The current offsets of these partitions, and the end offsets of those that have none.
pub(crate) async fn current_or_latest(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    mut current: Plan,
) -> Result<Plan, Failure> {
    current.retain(|partition, _| partitions.contains(partition));
    let without = partitions.iter().filter(|partition| !current.contains_key(partition)).cloned().collect();
    current.extend(offsets(admin, &without, OffsetSpec::Latest).await?);
    Ok(current)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(result: Result<Vec<TopicPartition>, Failure>) -> String {
        match result {
            Ok(partitions) => partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
            Err(Failure::Stop(ottla_cli_frame::Stop::Usage(message))) => message,
            Err(_) => "another error".to_owned(),
        }
    }

    #[test]
    fn partitions_of_a_topic() {
        assert_eq!(usage(partitions_in("t:0,2")), "t-0 t-2");
        assert_eq!(usage(partitions_in("t:")), "Invalid topic arg 't:', expected topic name and partitions");
        assert_eq!(usage(partitions_in("t:x")), "Invalid partition 'x' specified in topic arg 't:x''");
    }

    #[test]
    fn rows_without_a_topic_are_errors() {
        let rows = parse_offsets("ordres,0,5").unwrap();
        let unknown = Results::from([(
            TopicSelector::Name("ordres".into()),
            Err(ErrorCode::UnknownTopicOrPartition.into()),
        )]);
        let error = missing(&rows, &unknown).unwrap();
        assert!(
            error.starts_with("line 1: topic `ordres`: org.apache.kafka.common.errors.Unknown"),
            "{error}"
        );
        assert_eq!(missing(&rows, &Results::new()).unwrap(), "line 1: topic `ordres` does not exist");
        assert_eq!(missing(&[], &Results::new()), None);
    }

    #[test]
    fn exported_plans_can_be_read() {
        let plan = Plan::from([(TopicPartition::new("t", 0), 5), (TopicPartition::new("t", 1), 0)]);
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("plan.csv");
        let file = file.to_str().unwrap();
        let read = |text: &str, group: &str, is_single| -> Result<Plan, String> {
            std::fs::write(file, text).unwrap();
            let rows = from_file(file, group, is_single)?;
            Ok(rows.into_iter().map(|row| (row.offset.partition, row.offset.offset)).collect())
        };
        assert_eq!(read("g,t,0,5\ng,t,1,0\nh,t,1,7\n\n", "g", false), Ok(plan.clone()));
        assert_eq!(read("\u{feff}t,0,5\r\nt,1,0,\r\n", "h", true), Ok(plan));
        assert_eq!(
            read("t,0,5\n", "h", false).unwrap_err(),
            format!("{file}: line 1, column 1: expected group,topic,partition,offset for several groups")
        );
        assert!(read("t,0,-1\n", "h", true).unwrap_err().contains("Invalid negative offset"));
    }
}
