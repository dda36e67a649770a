//! `consume`: prints the records of a topic.

mod last;
mod printer;
mod start;
mod table;

use std::time::Duration;

use jiff::ZonedDateTime;
use ottla_cli_frame::schemas::Decoder;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, ClientProperties, Console, Operand, OptionSpec, Run,
    Service, Stop, StopSignal, StopSignals, Syntax, TIMEOUT, Tool, reader_gone,
};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::{Address, Admin, TopicPartition};
use ottla_record::Offset;

use super::table_output::{FORMAT, OUTPUT};
use super::topic_names::partitions_of;
use printer::Printer;
use start::{Offsets, Start};

pub(crate) const TOOL: Tool = Tool {
    name: "consume",
    script: None,
    summary: "Print the records of a topic.",
    description: "Prints the value of each record in a topic, one per line, and exits at the end of the topic. With \
        --follow, it waits for new records. Records that have a schema in the schema registry are printed as JSON.\
        \n\nThe command does not join a consumer group or commit offsets. Records are in order within a partition, but \
        records from different partitions are interleaved.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("TOPIC")],
        options: &[
            FROM,
            UNTIL,
            FOLLOW,
            COUNT,
            PARTITION,
            KEY,
            GREP,
            JSON,
            KEY_SEPARATOR,
            OUTPUT,
            FORMAT,
            METADATA,
            ISOLATION_LEVEL,
            REGISTRY,
            RAW,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla consume orders", "Print all records and exit."),
            ("ottla consume orders --follow --from end", "Print only new records, until you press Ctrl-C."),
            (
                "ottla consume orders --from 2h --grep refund",
                "Print the records from the last two hours that contain \"refund\".",
            ),
            (
                "ottla consume orders --from \"2026-11-21 10:00\" --json",
                "Print the records since that time as JSON, with keys, headers, timestamps and offsets.",
            ),
            ("ottla consume orders --from -10", "Print the last ten records of each partition."),
            (
                "ottla consume orders --from yesterday --until today -o orders.csv",
                "Export yesterday's records to a CSV file.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const FROM: OptionSpec = OptionSpec::value(
    "from",
    "WHERE",
    "Where to start reading. Accepts beginning, end, an offset, -N for the last N records of each partition, an age \
     (30m, 2h, 7d), today, yesterday, milliseconds since 1970, or a date (2026-11-21, \"2026-11-21 10:00\"). Dates are \
     in local time unless they end in Z or a UTC offset such as +02:00.",
)
.with_default("beginning");
const UNTIL: OptionSpec = OptionSpec::value(
    "until",
    "TIME",
    "Print only records with a timestamp before this time, in the same format as --from. The topic is still read to the \
     end, because timestamps can be out of order.",
);
const METADATA: OptionSpec = OptionSpec::flag(
    "metadata",
    "With --output or --format: add the columns _key, _time, _partition and _offset to the table.",
);
const FOLLOW: OptionSpec =
    OptionSpec::flag("follow", "Keep waiting for new records until you press Ctrl-C.").short('f');
const COUNT: OptionSpec =
    OptionSpec::value("count", "NUMBER", "Exit after this many records.").short('n').long();
const PARTITION: OptionSpec =
    OptionSpec::value("partition", "NUMBER", "Read only this partition.").short('p').integer();
const KEY: OptionSpec = OptionSpec::value("key", "KEY", "Print only records with this key.").short('k');
const GREP: OptionSpec =
    OptionSpec::value("grep", "TEXT", "Print only records whose value contains this text.").short('g');
const JSON: OptionSpec = OptionSpec::flag(
    "json",
    "Print each record as a line of JSON with its topic, partition, offset, timestamp, key, value and headers. Data that \
     is not UTF-8 appears in key_base64 or value_base64. Data with a schema also appears in key_decoded or \
     value_decoded. ottla produce --json reads this format.",
)
.short('j');
const KEY_SEPARATOR: OptionSpec = OptionSpec::value(
    "key-separator",
    "TEXT",
    "Print each record's key before its value, separated by this text.",
)
.short('K');

const ISOLATION_LEVEL: OptionSpec = OptionSpec::value(
    "isolation-level",
    "LEVEL",
    "read_committed hides the records of open and aborted transactions; read_uncommitted prints them. Defaults to \
     read_committed, unless the --command-config file sets another level.",
)
.one_of(&["read_committed", "read_uncommitted"]);
const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry. Defaults to schema.registry.url in the --command-config file, then to the cluster's \
     own registry.",
);
const RAW: OptionSpec = OptionSpec::flag(
    "raw",
    "Print keys and values as they are stored, without decoding them with their schemas.",
);

/// The property of consumers that decides about records of transactions.
const ISOLATION_KEY: &str = "isolation.level";

/// How long closing may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for records before checking again whether the end is reached: the last offsets may hold only
/// transaction markers, which are no records.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let start = arguments.value(&FROM)?.unwrap_or_default();
    let start = Start::parse(start, &ZonedDateTime::now()).map_err(Stop::Usage)?;
    // After the end come only new records.
    let follows = arguments.has(&FOLLOW) || start == Start::End;
    let mut printer = Printer::new(arguments, follows, console)?;
    if let Some(until) = arguments.value(&UNTIL)? {
        if follows {
            return Err(Stop::Usage(
                "--until applies to existing records, and cannot be used with --follow or --from end."
                    .to_owned(),
            ));
        }
        let now = ZonedDateTime::now();
        let until_ms = start::parse_until(until, start, &now).map_err(Stop::Usage)?;
        if let Some(remark) = start::remark("Until", until_ms, until, &now) {
            writeln!(console.err()?, "{remark}")?;
        }
        printer.times = Some(i64::MIN..until_ms);
    }
    let is_table = printer.is_table();
    let properties = arguments.client_properties()?;
    let mut consumer = consumer(arguments, properties.clone())?;
    let mut signals = StopSignals::listen()?;
    let work = async {
        let node = arguments.find_node(consumer.client().config()).await?;
        if let Some(decoder) = decoder(arguments, properties, node.as_ref())? {
            printer.decode_by(decoder);
        }
        read(arguments, start, follows, &mut consumer, &mut printer, console).await
    };
    let ended = tokio::select! {
        ended = work => ended,
        signal = signals.next() => match signal {
            // A table that lacks records must not pass for the topic, unless Ctrl-C is its only end.
            StopSignal::Interrupt if follows || !is_table => Ok(()),
            signal => Err(Stop::Status(signal.exit_status())),
        },
        gone = reader_gone() => Err(Stop::Output(gone)),
    };
    console.flush()?;
    // The consumer has no group to leave, so a failed close does no harm.
    let _ = consumer.close(CLOSE_TIMEOUT).await;
    ended?;
    printer.finish(console)
}

/// Decodes keys and values by their schemas. The registry comes from the command line, else from the properties file,
/// else it is the one that `ottla` without options starts with its node.
fn decoder(
    arguments: &Arguments,
    mut properties: ClientProperties,
    node: Option<&Address>,
) -> Result<Option<Decoder>, Stop> {
    if arguments.has(&RAW) {
        return Ok(None);
    }
    properties.extend(node.map(|node| ("bootstrap.servers".to_owned(), node.to_string())));
    let given = arguments.value(&REGISTRY)?;
    match Service::REGISTRY.client(given, &properties) {
        // The file may be for other programs as well, which support more kinds of URLs.
        Err(error) if given.is_none() => {
            tracing::warn!("{error:#}; records are not decoded with schemas");
            Ok(None)
        }
        registry => Ok(Some(Decoder::new(registry?))),
    }
}

fn consumer(arguments: &Arguments, mut properties: ClientProperties) -> Result<Consumer, Stop> {
    for (key, value) in [("allow.auto.create.topics", "false"), ("enable.auto.commit", "false")] {
        properties.insert(key.to_owned(), value.to_owned());
    }
    if let Some(level) = arguments.value(&ISOLATION_LEVEL)? {
        properties.insert(ISOLATION_KEY.to_owned(), level.to_owned());
    }
    properties.remove("group.id");
    for (key, value) in [
        ("client.id", "ottla-consume"),
        // Most users expect only records of committed transactions.
        (ISOLATION_KEY, "read_committed"),
        // In case retention deletes records before they are read.
        ("auto.offset.reset", "earliest"),
    ] {
        properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
    Ok(Consumer::new(ConsumerConfig::new(&properties).map_err(|error| Stop::Failed(error.into()))?))
}

async fn read(
    arguments: &Arguments,
    start: Start,
    follows: bool,
    consumer: &mut Consumer,
    printer: &mut Printer,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let topic = &arguments.words()[0];
    let admin = Admin::of(consumer.client().clone());
    let partitions = selected_partitions(&admin, topic, arguments).await?;
    let ends = consumer.end_offsets(&partitions).await?;
    let beginnings = consumer.beginning_offsets(&partitions).await?;
    let open_ends = ends_with_open_transactions(&admin, &partitions).await;
    let last = ends.values().chain(open_ends.values()).max().copied().unwrap_or(Offset(0));
    let start = start.within(topic, last).map_err(Stop::Message)?;
    if let Some(remark) = start.remark(arguments.value(&FROM)?.unwrap_or_default(), &ZonedDateTime::now()) {
        writeln!(console.err()?, "{remark}")?;
    }
    if let (Some(times), Start::Time(from_ms)) = (&mut printer.times, start) {
        times.start = from_ms;
    }
    let starts = start.offsets(consumer, &beginnings, &ends).await?;
    let unread: Vec<TopicPartition> = partitions
        .into_iter()
        .filter(|partition| follows || starts.get(partition) < ends.get(partition))
        .collect();
    if !unread.is_empty() {
        consumer.assign(unread.clone()).await?;
        for partition in &unread {
            consumer.seek(partition, starts[partition])?;
        }
        if follows {
            follow(arguments, consumer, printer, console).await?;
        } else {
            printer.print_until(&ends, &unread, consumer, console).await?;
        }
    }
    let open = ends.iter().find(|(partition, end)| open_ends.get(*partition) > Some(*end));
    write_summary(topic, printer, open, console)
}

/// Prints records as they come. If the topic is deleted and created again, the old offsets would skip the first records
/// of the new one. So it is then read from its beginning.
async fn follow(
    arguments: &Arguments,
    consumer: &mut Consumer,
    printer: &mut Printer,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let topic = &arguments.words()[0];
    let topic_id = |consumer: &Consumer| {
        consumer.client().metadata().cluster().topic(topic).map(|topic| topic.id).filter(|id| !id.is_zero())
    };
    let mut known_id = topic_id(consumer);
    while !printer.is_enough() {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        let id = topic_id(consumer).or(known_id);
        if std::mem::replace(&mut known_id, id).is_none_or(|old| Some(old) == id) {
            printer.print(&records, None, console).await?;
            continue;
        }
        writeln!(
            console.err()?,
            "{topic} was deleted and created again; its records follow from the beginning."
        )?;
        let partitions = selected_partitions(&Admin::of(consumer.client().clone()), topic, arguments).await?;
        consumer.assign(partitions).await?;
        consumer.seek_to_beginning(&[])?;
    }
    Ok(())
}

/// The topic's partitions, or the one that `--partition` selects.
async fn selected_partitions(
    admin: &Admin,
    topic: &str,
    arguments: &Arguments,
) -> Result<Vec<TopicPartition>, Stop> {
    let mut partitions = partitions_of(admin, topic, arguments).await?;
    if let Some(number) = arguments.integer(&PARTITION)? {
        let count = partitions.len();
        partitions.retain(|partition| partition.partition == number);
        if partitions.is_empty() {
            let known = if count == 1 { "0".to_owned() } else { format!("0 to {}", count.saturating_sub(1)) };
            return Err(Stop::Message(format!("{topic} has no partition {number}, only {known}.")));
        }
    }
    Ok(partitions)
}

/// Names a partition with an `open` transaction, whose records were not printed, and at a terminal the number of
/// printed records.
fn write_summary(
    topic: &str,
    printer: &Printer,
    open: Option<(&TopicPartition, &Offset)>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    if let Some((partition, end)) = open.filter(|_| !printer.is_enough()) {
        writeln!(
            console.err()?,
            "{partition} has an open transaction from offset {end} on; use --isolation-level read_uncommitted to print \
             its records."
        )?;
    }
    if console.terminals().err {
        let printed = printer.printed;
        let ending = if printed == 1 { "" } else { "s" };
        let more = if printer.is_enough() { "" } else { "; --follow waits for more" };
        writeln!(console.err()?, "{printed} record{ending} of {topic}{more}.")?;
    }
    Ok(())
}

/// The end offsets of partitions that have a leader, including records of open transactions.
async fn ends_with_open_transactions(admin: &Admin, partitions: &[TopicPartition]) -> Offsets {
    let asked = partitions.iter().map(|partition| (partition.clone(), OffsetSpec::Latest)).collect();
    let found = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
    found.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?.offset))).collect()
}
