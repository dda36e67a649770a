//! The options of `console-producer`, and the producer's settings that result from them.

use ottla_cli_frame::{
    Arguments, ClientProperties, Console, OptionSpec, Stop, load_properties, parse_pairs, put_servers,
    remove_serializers,
};
use ottla_client::Address;

const TOPIC: OptionSpec = OptionSpec::value("topic", "topic", "REQUIRED: The topic to produce to.");
const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("server to connect to");
pub(super) const SYNC: OptionSpec =
    OptionSpec::flag("sync", "Wait for each record to be acknowledged before sending the next.");
const COMPRESSION_CODEC: OptionSpec = OptionSpec::optional_value(
    "compression-codec",
    "compression-codec",
    "The compression codec: none, gzip, snappy, lz4 or zstd. If the option is given without a value, gzip is used.",
);
const BATCH_SIZE: OptionSpec =
    OptionSpec::value("batch-size", "size", "The batch size per partition, in bytes. Sets batch.size.")
        .with_default("16384")
        .integer();
const MESSAGE_SEND_MAX_RETRIES: OptionSpec = OptionSpec::value(
    "message-send-max-retries",
    "Integer",
    "The maximum number of retries for a batch. Sets retries.",
)
.with_default("3")
.integer();
const RETRY_BACKOFF_MS: OptionSpec = OptionSpec::value(
    "retry-backoff-ms",
    "Long",
    "The time to wait before a retry, in milliseconds. Sets retry.backoff.ms.",
)
.with_default("100")
.long();
const TIMEOUT: OptionSpec = OptionSpec::value(
    "timeout",
    "timeout_ms",
    "How long a batch waits for more records, in milliseconds. Sets linger.ms.",
)
.with_default("1000")
.long();
const REQUEST_REQUIRED_ACKS: OptionSpec = OptionSpec::value(
    "request-required-acks",
    "request required acks",
    "The acknowledgements that the producer requires. Sets acks.",
)
.with_default("-1");
const REQUEST_TIMEOUT_MS: OptionSpec = OptionSpec::value(
    "request-timeout-ms",
    "request timeout ms",
    "How long to wait for a response, in milliseconds. Sets request.timeout.ms.",
)
.with_default("1500")
.integer();
const METADATA_EXPIRY_MS: OptionSpec = OptionSpec::value(
    "metadata-expiry-ms",
    "metadata expiration interval",
    "The interval between metadata refreshes, in milliseconds. Sets metadata.max.age.ms.",
)
.with_default("300000")
.long();
const MAX_BLOCK_MS: OptionSpec = OptionSpec::value(
    "max-block-ms",
    "max block on send",
    "How long a send may block, in milliseconds. Sets max.block.ms.",
)
.with_default("60000")
.long();
const MAX_MEMORY_BYTES: OptionSpec = OptionSpec::value(
    "max-memory-bytes",
    "total memory in bytes",
    "The size of the buffer for unacknowledged records, in bytes. Sets buffer.memory.",
)
.with_default("33554432")
.long();
const MAX_PARTITION_MEMORY_BYTES: OptionSpec = OptionSpec::value(
    "max-partition-memory-bytes",
    "memory in bytes per partition",
    "(DEPRECATED) Use --batch-size instead.",
)
.with_default("16384")
.integer();
const LINE_READER: OptionSpec = OptionSpec::value(
    "line-reader",
    "reader_class",
    "The class that reads records from standard input. Only the default class is supported.",
)
.with_default(LINE_MESSAGE_READER);
const SOCKET_BUFFER_SIZE: OptionSpec = OptionSpec::value(
    "socket-buffer-size",
    "size",
    "The size of the socket send buffer, in bytes. Sets send.buffer.bytes.",
)
.with_default("102400")
.integer();
const PROPERTY: OptionSpec =
    OptionSpec::value("property", "prop", "(DEPRECATED) Use --reader-property instead.");
const READER_PROPERTY: OptionSpec = OptionSpec::value(
    "reader-property",
    "prop",
    "A line reader setting, as key=value. The settings and their defaults are parse.key=false, parse.headers=false, \
     ignore.error=false, key.separator=\\t, headers.delimiter=\\t, headers.separator=, (a comma), \
     headers.key.separator=: and null.marker (the text that represents null; unset by default). A line with headers and \
     a key looks like \"h1:v1,h2:v2...\\tkey\\tvalue\".",
);
const READER_CONFIG: OptionSpec = OptionSpec::value(
    "reader-config",
    "config file",
    "A properties file with line reader settings. --reader-property takes precedence.",
);
const PRODUCER_PROPERTY: OptionSpec =
    OptionSpec::value("producer-property", "producer_prop", "(DEPRECATED) Use --command-property instead.");
const COMMAND_PROPERTY: OptionSpec =
    OptionSpec::value("command-property", "producer_prop", "A producer setting, as key=value.");
const PRODUCER_CONFIG: OptionSpec =
    OptionSpec::value("producer.config", "config file", "(DEPRECATED) Use --command-config instead.");
const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "config file",
    "A properties file with producer settings. --command-property takes precedence.",
);

pub(super) const OPTIONS: &[OptionSpec] = &[
    TOPIC,
    BOOTSTRAP_SERVER,
    SYNC,
    COMPRESSION_CODEC,
    BATCH_SIZE,
    MESSAGE_SEND_MAX_RETRIES,
    RETRY_BACKOFF_MS,
    TIMEOUT,
    REQUEST_REQUIRED_ACKS,
    REQUEST_TIMEOUT_MS,
    METADATA_EXPIRY_MS,
    MAX_BLOCK_MS,
    MAX_MEMORY_BYTES,
    MAX_PARTITION_MEMORY_BYTES,
    LINE_READER,
    SOCKET_BUFFER_SIZE,
    PROPERTY,
    READER_PROPERTY,
    READER_CONFIG,
    PRODUCER_PROPERTY,
    COMMAND_PROPERTY,
    PRODUCER_CONFIG,
    COMMAND_CONFIG,
];

const LINE_MESSAGE_READER: &str = "org.apache.kafka.tools.LineMessageReader";

/// The option for each of the producer's settings; later entries override earlier ones.
const SETTINGS: &[(&str, &OptionSpec)] = &[
    ("linger.ms", &TIMEOUT),
    ("acks", &REQUEST_REQUIRED_ACKS),
    ("request.timeout.ms", &REQUEST_TIMEOUT_MS),
    ("retries", &MESSAGE_SEND_MAX_RETRIES),
    ("retry.backoff.ms", &RETRY_BACKOFF_MS),
    ("send.buffer.bytes", &SOCKET_BUFFER_SIZE),
    ("buffer.memory", &MAX_MEMORY_BYTES),
    ("batch.size", &BATCH_SIZE),
    ("batch.size", &MAX_PARTITION_MEMORY_BYTES),
    ("metadata.max.age.ms", &METADATA_EXPIRY_MS),
    ("max.block.ms", &MAX_BLOCK_MS),
];

/// Deprecated options and their new names.
const RENAMED: [(&OptionSpec, &OptionSpec); 3] = [
    (&PRODUCER_CONFIG, &COMMAND_CONFIG),
    (&PRODUCER_PROPERTY, &COMMAND_PROPERTY),
    (&PROPERTY, &READER_PROPERTY),
];

/// Checks what the parser cannot check, and warns of deprecated options.
pub(super) fn check(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    arguments.require(&[&TOPIC])?;
    for (old, new) in RENAMED {
        if arguments.has(old) && arguments.has(new) {
            let (new, old) = (new.name, old.name);
            return Err(Stop::Usage(format!("Options --{new} and --{old} cannot be specified together.")));
        }
    }
    for (old, new) in [RENAMED[1], RENAMED[0], RENAMED[2]] {
        if arguments.has(old) {
            writeln!(
                console.out(),
                "Warning: --{} is deprecated and will be removed in a future version. Use --{} instead.",
                old.name,
                new.name
            )?;
        }
    }
    if arguments.has(&MAX_PARTITION_MEMORY_BYTES) {
        writeln!(
            console.out(),
            "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use \
             --batch-size instead."
        )?;
    }
    arguments.value(&BOOTSTRAP_SERVER)?.map_or(Ok(()), check_servers)?;
    match arguments.value(&LINE_READER)? {
        Some(LINE_MESSAGE_READER) | None => Ok(()),
        Some(other) => Err(Stop::Message(format!("java.lang.ClassNotFoundException: {other}"))),
    }
}

fn check_servers(servers: &str) -> Result<(), Stop> {
    if servers.trim().is_empty() {
        return Err(Stop::Usage("Error while validating the bootstrap address".to_owned()));
    }
    if servers.split(',').all(|server| server.trim().parse::<Address>().is_ok()) {
        return Ok(());
    }
    Err(Stop::Usage("Please provide valid host:port like host1:9091,host2:9092".to_owned()))
}

/// The old or new name of an option, whichever was used.
fn either<'a>(arguments: &Arguments, old: &'a OptionSpec, new: &'a OptionSpec) -> &'a OptionSpec {
    if arguments.has(old) { old } else { new }
}

/// The settings of the line reader.
pub(super) fn reader_properties(arguments: &Arguments) -> Result<ClientProperties, Stop> {
    let file = arguments.value(&READER_CONFIG)?;
    let mut properties = file.map(load_properties).transpose()?.unwrap_or_default();
    properties.insert("topic".to_owned(), arguments.value(&TOPIC)?.unwrap_or_default().to_owned());
    let option = either(arguments, &PROPERTY, &READER_PROPERTY);
    properties.extend(parse_pairs(arguments.values(option)));
    Ok(properties)
}

/// The settings of the producer. An option's default applies only if no file and no property sets the value.
pub(super) fn producer_properties(arguments: &Arguments) -> Result<ClientProperties, Stop> {
    let file = arguments.value(either(arguments, &PRODUCER_CONFIG, &COMMAND_CONFIG))?;
    let mut properties = file.map(load_properties).transpose()?.unwrap_or_default();
    let option = either(arguments, &PRODUCER_PROPERTY, &COMMAND_PROPERTY);
    properties.extend(parse_pairs(arguments.values(option)));
    put_servers(&mut properties, arguments.value(&BOOTSTRAP_SERVER)?);
    properties.insert("compression.type".to_owned(), codec(arguments)?.to_owned());
    properties.entry("client.id".to_owned()).or_insert_with(|| "console-producer".to_owned());
    remove_serializers(&mut properties);
    for (key, option) in SETTINGS {
        if !arguments.has(option) && properties.contains_key(*key) {
            continue;
        }
        if let Some(value) = arguments.value(option)? {
            properties.insert((*key).to_owned(), value.to_owned());
        }
    }
    Ok(properties)
}

fn codec(arguments: &Arguments) -> Result<&str, Stop> {
    if !arguments.has(&COMPRESSION_CODEC) {
        return Ok("none");
    }
    Ok(arguments.value(&COMPRESSION_CODEC)?.filter(|codec| !codec.is_empty()).unwrap_or("gzip"))
}
