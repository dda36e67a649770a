//! `console-share-consumer`: prints the messages of a topic that a share group gives it, as Kafka's `ConsoleShareConsumer` does.

use std::time::Duration;

use ottla_cli_frame::{
    Arguments, ClientProperties, Console, OptionSpec, Run, Stop, StopSignals, Syntax, TIMEOUT, Tool,
    inherit_login, load_properties, parse_pairs, put_servers, reader_gone, remove_serializers,
};
use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};
use tokio::time::Instant;

use super::console_consumer::{
    COMMAND_CONFIG, COMMAND_PROPERTY, ENABLE_SYSTEST_EVENTS, FORMATTER, FORMATTER_CONFIG, FORMATTER_PROPERTY,
    FormatError, Formatter, KEY_DESERIALIZER, MAX_MESSAGES, PROPERTY, VALUE_DESERIALIZER, by_class,
    formatter_properties, named_group, write_error,
};

pub static TOOL: Tool = Tool {
    name: "console-share-consumer",
    script: Some("kafka-console-share-consumer"),
    summary: "Print messages as a member of a share group.",
    description: "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.",
    syntax: Syntax::Options(OPTIONS),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const OPTIONS: &[OptionSpec] = &[
    BOOTSTRAP_SERVER,
    TIMEOUT,
    TOPIC,
    GROUP,
    MAX_MESSAGES,
    TIMEOUT_MS,
    REJECT,
    RELEASE,
    REJECT_MESSAGE_ON_ERROR,
    FORMATTER,
    FORMATTER_PROPERTY,
    PROPERTY,
    FORMATTER_CONFIG,
    KEY_DESERIALIZER,
    VALUE_DESERIALIZER,
    COMMAND_PROPERTY,
    COMMAND_CONFIG,
    ENABLE_SYSTEST_EVENTS,
];

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("server to connect to");
const TOPIC: OptionSpec = OptionSpec::value("topic", "topic", "The topic to consume.").required();
const GROUP: OptionSpec =
    OptionSpec::value("group", "share group id", "The share group ID. Defaults to console-share-consumer.");
const TIMEOUT_MS: OptionSpec =
    OptionSpec::value("timeout-ms", "timeout_ms", "Exit if no message arrives for this many milliseconds.")
        .integer();
const REJECT: OptionSpec =
    OptionSpec::flag("reject", "Reject each printed message, so that it is not delivered again.");
const RELEASE: OptionSpec =
    OptionSpec::flag("release", "Release each printed message, so that it can be delivered again.");
const REJECT_MESSAGE_ON_ERROR: OptionSpec = OptionSpec::flag(
    "reject-message-on-error",
    "Reject a message that cannot be printed, instead of exiting.",
);

/// The longest wait of a single poll.
const POLL_TIMEOUT_MAX: Duration = Duration::from_secs(60);
const DEFAULT_NAME: &str = "console-share-consumer";

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let decision = match (arguments.has(&REJECT), arguments.has(&RELEASE)) {
        (true, true) => {
            return Err(Stop::Usage("At most one of --reject and --release may be specified.".to_owned()));
        }
        (true, false) => AcknowledgeType::Reject,
        (false, true) => AcknowledgeType::Release,
        (false, false) => AcknowledgeType::Accept,
    };
    let properties = consumer_properties(arguments)?;
    let settings = inherit_login(formatter_properties(arguments, console)?, &properties);
    let formatter = by_class(arguments.value(&FORMATTER)?.unwrap_or_default(), &settings, console)?;
    let mut signals = StopSignals::listen()?;
    let config = ShareConsumerConfig::new(&properties).map_err(|error| Stop::Failed(error.into()))?;
    arguments.find_node(&config.client).await?;
    let mut consumer = ShareConsumer::new(config);
    let topic = arguments.value(&TOPIC)?.unwrap_or_default();
    consumer.subscribe([topic]).map_err(|error| Stop::Failed(error.into()))?;
    let limit = |number: Option<i32>| number.and_then(|number| u64::try_from(number).ok());
    let mut session = Session {
        formatter,
        decision,
        rejects_errors: arguments.has(&REJECT_MESSAGE_ON_ERROR),
        messages: 0,
        messages_max: limit(arguments.integer(&MAX_MESSAGES)?),
        timeout: limit(arguments.integer(&TIMEOUT_MS)?).map(Duration::from_millis),
    };
    let ended = tokio::select! {
        ended = session.process(&mut consumer, console) => ended,
        signal = signals.next() => Err(Stop::Status(signal.exit_status())),
        gone = reader_gone() => Err(Stop::Output(gone)),
    };
    let _ = console.flush();
    match consumer.close().await {
        Ok(unsettled) => {
            for lost in unsettled {
                writeln!(
                    console.err()?,
                    "{}: {} may be printed again: {}",
                    lost.partition,
                    ranges(&lost.offsets),
                    lost.error
                )?;
            }
        }
        Err(error) => tracing::warn!(%error, "could not close the consumer cleanly"),
    }
    writeln!(console.err()?, "Processed a total of {} messages", session.messages)?;
    if arguments.has(&ENABLE_SYSTEST_EVENTS) {
        writeln!(console.out(), "shutdown_complete")?;
    }
    ended
}

fn ranges(offsets: &[std::ops::RangeInclusive<i64>]) -> String {
    let texts: Vec<String> =
        offsets.iter().map(|offsets| format!("{} to {}", offsets.start(), offsets.end())).collect();
    format!("offsets {}", texts.join(", "))
}

fn consumer_properties(arguments: &Arguments) -> Result<ClientProperties, Stop> {
    let from_file = arguments.value(&COMMAND_CONFIG)?.map(load_properties).transpose()?.unwrap_or_default();
    let extra = parse_pairs(arguments.values(&COMMAND_PROPERTY));
    let group = named_group(arguments.value(&GROUP)?, &from_file, &extra)?;
    let mut properties = from_file;
    properties.extend(extra);
    put_servers(&mut properties, arguments.value(&BOOTSTRAP_SERVER)?);
    properties.entry("client.id".to_owned()).or_insert_with(|| DEFAULT_NAME.to_owned());
    remove_serializers(&mut properties);
    properties.insert("group.id".to_owned(), group.unwrap_or_else(|| DEFAULT_NAME.to_owned()));
    properties.insert("share.acknowledgement.mode".to_owned(), "explicit".to_owned());
    Ok(properties)
}

/// The state of the printing.
struct Session {
    formatter: Box<dyn Formatter>,
    decision: AcknowledgeType,
    rejects_errors: bool,
    messages: u64,
    messages_max: Option<u64>,
    timeout: Option<Duration>,
}

impl Session {
    /// Prints messages until the maximum is reached, or none arrives in time. Messages that are not printed are not
    /// acknowledged, so that other members get them.
    async fn process(&mut self, consumer: &mut ShareConsumer, console: &mut Console<'_>) -> Result<(), Stop> {
        let mut last = Instant::now();
        console.flush()?;
        while !self.is_enough() {
            let wait =
                self.timeout.map_or(POLL_TIMEOUT_MAX, |timeout| timeout.saturating_sub(last.elapsed()));
            let records = match consumer.poll(wait.min(POLL_TIMEOUT_MAX)).await {
                Ok(records) => records,
                Err(error) => {
                    console.note_failure();
                    return Ok(write_error(console, &error.to_string())?);
                }
            };
            if records.is_empty() {
                if self.timeout.is_some_and(|timeout| last.elapsed() >= timeout) {
                    return Ok(write_error(console, "org.apache.kafka.common.errors.TimeoutException")?);
                }
                continue;
            }
            let mut printed = Vec::new();
            for record in records.iter() {
                if self.is_enough() {
                    break;
                }
                self.messages += 1;
                let decision = match self.formatter.write(&record, console.out()) {
                    Ok(()) => self.decision,
                    Err(FormatError::Output(error)) => return Err(error.into()),
                    Err(FormatError::Record(why)) if self.rejects_errors => {
                        writeln!(console.err()?, "Error processing message, rejecting this message: {why}")?;
                        AcknowledgeType::Reject
                    }
                    Err(FormatError::Record(why)) => {
                        return Err(Stop::Message(format!("Unknown error when running consumer: {why}")));
                    }
                };
                printed.push((record, decision));
            }
            // Only messages that were written out count as printed.
            console.flush()?;
            for (record, decision) in printed {
                consumer.acknowledge(&record, decision).map_err(|error| Stop::Failed(error.into()))?;
            }
            last = Instant::now();
        }
        Ok(())
    }

    fn is_enough(&self) -> bool {
        self.messages_max.is_some_and(|max| self.messages >= max)
    }
}
