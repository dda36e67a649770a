//! `leader-election`: elects leaders of partitions, as Kafka's `LeaderElectionCommand` does.

use std::collections::BTreeSet;

use ottla_cli_frame::java::{CAPACITY, exception_text, hash_of_partition, sort_as_map};
use ottla_cli_frame::{
    Arguments, Console, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool, admin_client_with, load_properties,
    parse_json, read_text,
};
use ottla_client::admin::{ElectionType, Results};
use ottla_client::{Admin, TopicPartition};
use ottla_wire::ErrorCode;
use serde_json::Value;

pub static TOOL: Tool = Tool {
    name: "leader-election",
    script: Some("kafka-leader-election"),
    summary: "Trigger leader elections for partitions.",
    description: "This tool attempts to elect a new leader for a set of topic partitions. The type of elections supported \
                  are preferred replicas and unclean replicas.",
    syntax: Syntax::Options(&[
        BOOTSTRAP_SERVER,
        TIMEOUT,
        ADMIN_CONFIG,
        COMMAND_CONFIG,
        PATH_TO_JSON_FILE,
        TOPIC,
        PARTITION,
        ALL_TOPIC_PARTITIONS,
        ELECTION_TYPE,
    ]),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("host:port");
const ADMIN_CONFIG: OptionSpec =
    OptionSpec::value("admin.config", "config file", "DEPRECATED: use --command-config.");
const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "Config file", "A properties file with admin client settings.");
const PATH_TO_JSON_FILE: OptionSpec = OptionSpec::value(
    "path-to-json-file",
    "Path to JSON file",
    "A JSON file that lists the partitions, such as {\"partitions\": [{\"topic\": \"foo\", \"partition\": 1}]}. Cannot \
     be used with --all-topic-partitions or --topic.",
);
const TOPIC: OptionSpec = OptionSpec::value(
    "topic",
    "topic name",
    "The topic of the partition that needs an election. Cannot be used with --all-topic-partitions or --path-to-json-file.",
);
const PARTITION: OptionSpec = OptionSpec::value(
    "partition",
    "partition id",
    "The partition that needs an election. Required with --topic, and not allowed without it.",
)
.integer();
const ALL_TOPIC_PARTITIONS: OptionSpec = OptionSpec::flag(
    "all-topic-partitions",
    "Run the election for all eligible partitions. Cannot be used with --topic or --path-to-json-file.",
);
const ELECTION_TYPE: OptionSpec = OptionSpec::value(
    "election-type",
    "election type",
    "REQUIRED: The election type. preferred elects the first replica if it is in sync. unclean elects any replica if the \
     partition has no leader.",
);

/// Time limits that apply unless the properties file has others.
const TIMEOUTS: [(&str, &str); 2] = [("default.api.timeout.ms", "30000"), ("request.timeout.ms", "15000")];

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    check(arguments)?;
    let election = election_type(arguments)?;
    let partitions = partitions(arguments)?;
    let file = match arguments.value(&ADMIN_CONFIG)? {
        Some(file) => {
            let message = "Option --admin.config has been deprecated and will be removed in a future version. Use \
                           --command-config instead.";
            writeln!(console.out(), "{message}")?;
            Some(file)
        }
        None => arguments.value(&COMMAND_CONFIG)?,
    };
    let mut properties = file.map(load_properties).transpose()?.unwrap_or_default();
    for (key, value) in TIMEOUTS {
        properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
    let admin = admin_client_with(properties, arguments.value(&BOOTSTRAP_SERVER)?)?;
    arguments.find_node(admin.client().config()).await?;
    elect(&admin, election, partitions, console).await
}

fn error<T>(message: impl Into<String>) -> Result<T, Stop> {
    Err(Stop::Message(message.into()))
}

fn check(arguments: &Arguments) -> Result<(), Stop> {
    if !arguments.has(&ELECTION_TYPE) {
        return error(format!("Missing required option(s): {}", ELECTION_TYPE.name));
    }
    arguments.forbid(&ADMIN_CONFIG, &[&COMMAND_CONFIG])?;
    let choices = [&TOPIC, &ALL_TOPIC_PARTITIONS, &PATH_TO_JSON_FILE];
    if choices.iter().filter(|option| arguments.has(option)).count() != 1 {
        return error(
            "One and only one of the following options is required: topic, all-topic-partitions, path-to-json-file",
        );
    }
    match (arguments.has(&TOPIC), arguments.has(&PARTITION)) {
        (true, false) => error("Missing required option(s): partition"),
        (false, true) => error("Option partition is only allowed if topic is used"),
        _ => Ok(()),
    }
}

fn election_type(arguments: &Arguments) -> Result<ElectionType, Stop> {
    let name = arguments.value(&ELECTION_TYPE)?.unwrap_or_default();
    match name.to_ascii_lowercase().as_str() {
        "preferred" => Ok(ElectionType::Preferred),
        "unclean" => Ok(ElectionType::Unclean),
        _ => error(format!("Cannot parse argument '{name}' of option {}", ELECTION_TYPE.name)),
    }
}

/// The partitions; `None` for all.
fn partitions(arguments: &Arguments) -> Result<Option<Vec<TopicPartition>>, Stop> {
    if let (Some(topic), Some(partition)) = (arguments.value(&TOPIC)?, arguments.integer(&PARTITION)?) {
        return Ok(Some(vec![TopicPartition::new(topic, partition)]));
    }
    let Some(file) = arguments.value(&PATH_TO_JSON_FILE)? else { return Ok(None) };
    let text = read_text(file).map_err(Stop::Message)?;
    parse(&text).map(Some).map_err(|error| Stop::Message(format!("{file}: {error}")))
}

fn parse(text: &str) -> Result<Vec<TopicPartition>, String> {
    if text.trim().is_empty() {
        return Err("Replica election data is empty".to_owned());
    }
    let json = parse_json(text)?;
    let entries = json.get("partitions").and_then(Value::as_array);
    let entries = entries.ok_or("Replica election data is missing \"partitions\" field")?;
    let (mut partitions, mut twice) = (BTreeSet::new(), BTreeSet::new());
    for entry in entries {
        let topic = entry.get("topic").and_then(Value::as_str);
        let partition =
            entry.get("partition").and_then(Value::as_i64).and_then(|number| i32::try_from(number).ok());
        let (Some(topic), Some(partition)) = (topic, partition) else {
            return Err(format!(
                "{entry} is not a valid partition; expected an object such as {{\"topic\": \"foo\", \"partition\": 1}}"
            ));
        };
        let partition = TopicPartition::new(topic.trim(), partition);
        if !partitions.insert(partition.clone()) {
            twice.insert(partition.to_string());
        }
    }
    match twice.is_empty() {
        true => Ok(partitions.into_iter().collect()),
        false => {
            let twice: Vec<String> = twice.into_iter().collect();
            Err(format!("Replica election data contains duplicate partitions: [{}]", twice.join(", ")))
        }
    }
}

async fn elect(
    admin: &Admin,
    election: ElectionType,
    partitions: Option<Vec<TopicPartition>>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    match admin.elect_leaders(election, partitions.as_deref()).await {
        Ok(results) => write_results(election, results, console),
        Err(failure) => {
            let message = match failure.code() {
                ErrorCode::RequestTimedOut => "Timeout waiting for election results",
                ErrorCode::ClusterAuthorizationFailed => "Not authorized to perform leader election",
                _ => return error(exception_text(&failure)),
            };
            writeln!(console.out(), "{message}")?;
            error(message)
        }
    }
}

fn write_results(
    election: ElectionType,
    results: Results<TopicPartition, ()>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let name = match election {
        ElectionType::Preferred => "PREFERRED",
        ElectionType::Unclean => "UNCLEAN",
    };
    let mut results: Vec<_> = results.into_iter().collect();
    sort_as_map(&mut results, CAPACITY, |(partition, _)| {
        hash_of_partition(&partition.topic, partition.partition)
    });
    let (mut succeeded, mut unneeded, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for (partition, result) in results {
        match result {
            Ok(()) => succeeded.push(partition.to_string()),
            Err(error) if error.code() == ErrorCode::ElectionNotNeeded => {
                unneeded.push(partition.to_string())
            }
            Err(error) => failed.push((partition, error)),
        }
    }
    let out = console.out();
    if !succeeded.is_empty() {
        let partitions = succeeded.join(", ");
        writeln!(out, "Successfully completed leader election ({name}) for partitions {partitions}")?;
    }
    if !unneeded.is_empty() {
        writeln!(out, "Valid replica already elected for partitions {}", unneeded.join(", "))?;
    }
    for (partition, error) in &failed {
        let error = exception_text(error);
        writeln!(out, "Error completing leader election ({name}) for partition: {partition}: {error}")?;
    }
    match failed.len() {
        0 => Ok(()),
        count => error(format!("{count} replica(s) could not be elected")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files() {
        let entry = r#"{"topic": "foo", "partition": 1}"#;
        assert_eq!(
            parse(&format!(r#"{{"partitions": [{entry}]}}"#)),
            Ok(vec![TopicPartition::new("foo", 1)])
        );
        let error = |text: &str| parse(text).unwrap_err();
        assert_eq!(error(""), "Replica election data is empty");
        assert_eq!(error("[\n1,"), "line 2, column 3: EOF while parsing a value");
        assert_eq!(error("{}"), "Replica election data is missing \"partitions\" field");
        assert_eq!(
            error(&format!(r#"{{"partitions": [{entry}, {entry}]}}"#)),
            "Replica election data contains duplicate partitions: [foo-1]"
        );
        assert_eq!(
            error(r#"{"partitions": [{"topic": "foo"}]}"#),
            r#"{"topic":"foo"} is not a valid partition; expected an object such as {"topic": "foo", "partition": 1}"#
        );
    }

    #[test]
    fn results() {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let results = Results::from([
            (TopicPartition::new("t", 0), Ok(())),
            (TopicPartition::new("t", 1), Err(ErrorCode::ElectionNotNeeded.into())),
        ]);
        write_results(ElectionType::Preferred, results, &mut Console::new(&mut out, &mut err)).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "Successfully completed leader election (PREFERRED) for partitions t-0\n\
             Valid replica already elected for partitions t-1\n"
        );
    }
}
