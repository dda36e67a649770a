//! The options of `producer-perf-test`.

use std::fs;
use std::path::Path;

use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{
    Arguments, ClientProperties, Console, Exclusive, OptionSpec, Stop, TIMEOUT, load_properties, put_servers,
    remove_serializers,
};
use ottla_client::producer::ProducerConfig;
use ottla_java::text::{StreamDecoder, decode_lossy};

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("BOOTSTRAP-SERVER");
const TOPIC: OptionSpec = OptionSpec::value("topic", "TOPIC", "The topic to produce to.").required();
const NUM_RECORDS: OptionSpec =
    OptionSpec::value("num-records", "NUM-RECORDS", "The number of records to produce.").long().required();
const RECORD_SIZE: OptionSpec = OptionSpec::value(
    "record-size",
    "RECORD-SIZE",
    "The size of each record value in bytes. Values consist of random uppercase letters.",
)
.integer();
const PAYLOAD_FILE: OptionSpec = OptionSpec::value(
    "payload-file",
    "PAYLOAD-FILE",
    "A UTF-8 text file of record values. Each record gets a value chosen at random from the file.",
);
const PAYLOAD_MONOTONIC: OptionSpec =
    OptionSpec::flag("payload-monotonic", "Use increasing integers, starting at 0, as record values.");
const PAYLOAD_DELIMITER: OptionSpec = OptionSpec::value(
    "payload-delimiter",
    "PAYLOAD-DELIMITER",
    "The delimiter between the values in --payload-file.",
)
.with_default("\\n");
const THROUGHPUT: OptionSpec = OptionSpec::value(
    "throughput",
    "THROUGHPUT",
    "The approximate maximum number of records per second. -1 means no limit.",
)
.double()
.required();
const PRODUCER_PROPS: OptionSpec = OptionSpec::several(
    "producer-props",
    "PROP-NAME=PROP-VALUE",
    "(DEPRECATED) Use --command-property instead.",
);
const COMMAND_PROPERTY: OptionSpec = OptionSpec::several(
    "command-property",
    "PROP-NAME=PROP-VALUE",
    "Producer settings, such as linger.ms=10 batch.size=32768. They take precedence over --command-config.",
);
const PRODUCER_CONFIG: OptionSpec =
    OptionSpec::value("producer.config", "CONFIG-FILE", "(DEPRECATED) Use --command-config instead.");
const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "CONFIG-FILE", "A properties file with producer settings.");
const PRINT_METRICS: OptionSpec =
    OptionSpec::flag("print-metrics", "Print the producer's metrics at the end.");
const TRANSACTIONAL_ID: OptionSpec = OptionSpec::value(
    "transactional-id",
    "TRANSACTIONAL-ID",
    "The transactional ID, which overrides the transactional.id setting. With --transaction-duration-ms, it defaults to \
     performance-producer- followed by a random UUID.",
);
const TRANSACTION_DURATION_MS: OptionSpec = OptionSpec::value(
    "transaction-duration-ms",
    "TRANSACTION-DURATION",
    "The time after which each transaction is committed, in milliseconds. Defaults to 3000 if only a transactional ID is \
     given.",
)
.long();
const WARMUP_RECORDS: OptionSpec = OptionSpec::value(
    "warmup-records",
    "WARMUP-RECORDS",
    "The number of warmup records. The records after the warmup get a separate steady-state summary.",
)
.with_default("0")
.long();
const REPORTING_INTERVAL: OptionSpec = OptionSpec::value(
    "reporting-interval",
    "INTERVAL-MS",
    "The interval between progress reports, in milliseconds.",
)
.with_default("5000")
.long();
const RECORD_KEY_RANGE: OptionSpec = OptionSpec::value(
    "record-key-range",
    "KEY-RANGE",
    "The number of distinct keys. Keys are integers starting at 0.",
)
.integer();
const KEY_DISTRIBUTION: OptionSpec = OptionSpec::value(
    "key-distribution",
    "KEY-DISTRIBUTION",
    "How keys are assigned: none (no keys), range (cycle through --record-key-range) or random (random keys from that \
     range).",
)
.with_default("none");
const RANDOM_SEED: OptionSpec =
    OptionSpec::value("random-seed", "RANDOM-SEED", "The seed for random keys and values.")
        .with_default("0")
        .long();

pub(super) const OPTIONS: &[OptionSpec] = &[
    BOOTSTRAP_SERVER,
    TIMEOUT,
    TOPIC,
    NUM_RECORDS,
    RECORD_SIZE,
    PAYLOAD_FILE,
    PAYLOAD_MONOTONIC,
    PAYLOAD_DELIMITER,
    THROUGHPUT,
    PRODUCER_PROPS,
    COMMAND_PROPERTY,
    PRODUCER_CONFIG,
    COMMAND_CONFIG,
    PRINT_METRICS,
    TRANSACTIONAL_ID,
    TRANSACTION_DURATION_MS,
    WARMUP_RECORDS,
    REPORTING_INTERVAL,
    RECORD_KEY_RANGE,
    KEY_DISTRIBUTION,
    RANDOM_SEED,
];

pub(super) const EXCLUSIVE: &[Exclusive] =
    &[Exclusive { names: &["record-size", "payload-file", "payload-monotonic"], is_required: true }];

/// The checked options.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) topic: String,
    pub(super) records: u64,
    pub(super) warmup: u64,
    pub(super) values: Values,
    pub(super) keys: Keys,
    pub(super) seed: i64,
    /// The largest number of records per second; negative for no limit.
    pub(super) throughput: f64,
    pub(super) reporting_interval: u64,
    pub(super) prints_metrics: bool,
    pub(super) config: ProducerConfig,
    /// The length of each transaction in milliseconds; `None` without transactions.
    pub(super) transaction_ms: Option<u64>,
}

/// The default length of transactions.
const TRANSACTION_MS: u64 = 3000;

/// The values of the records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Values {
    /// Random letters, this many.
    Letters(usize),
    /// A random one of these.
    OneOf(Vec<Vec<u8>>),
    /// The record's number.
    Numbers,
}

/// The keys of the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keys {
    None,
    /// The numbers below this one, in turn.
    InTurn(u32),
    /// Random numbers below this one.
    Random(u32),
}

impl Plan {
    pub(super) fn of(arguments: &Arguments, console: &mut Console<'_>) -> Result<Self, Stop> {
        let records = number(arguments, &NUM_RECORDS, "--num-records")?;
        let warmup = arguments.long(&WARMUP_RECORDS)?.and_then(|n| u64::try_from(n).ok()).unwrap_or(0);
        if warmup >= records {
            return Err(misused(
                "The value for --warmup-records must be strictly fewer than the number of records in the test, \
                 --num-records.",
            ));
        }
        let size = match arguments.integer(&RECORD_SIZE)? {
            Some(size) if size <= 0 => return Err(misused("--record-size should be greater than zero.")),
            size => size.and_then(|size| usize::try_from(size).ok()),
        };
        check_sources(arguments)?;
        if arguments.long(&TRANSACTION_DURATION_MS)?.is_some_and(|duration| duration <= 0) {
            return Err(misused("--transaction-duration-ms should be greater than zero."));
        }
        let reporting_interval = number(arguments, &REPORTING_INTERVAL, "--reporting-interval")?;
        let keys = keys(arguments)?;
        let values = values(arguments, size, console)?;
        let properties = properties(arguments, console)?;
        let config =
            ProducerConfig::from_properties(&properties).map_err(|error| Stop::Failed(error.into()))?;
        let asked = arguments.long(&TRANSACTION_DURATION_MS)?.and_then(|ms| u64::try_from(ms).ok());
        let transaction_ms = config.transactional_id.is_some().then(|| asked.unwrap_or(TRANSACTION_MS));
        Ok(Self {
            transaction_ms,
            topic: arguments.value(&TOPIC)?.unwrap_or_default().to_owned(),
            records,
            warmup,
            values,
            keys,
            seed: arguments.long(&RANDOM_SEED)?.unwrap_or(0),
            throughput: arguments.double(&THROUGHPUT)?.unwrap_or(-1.0),
            reporting_interval,
            prints_metrics: arguments.has(&PRINT_METRICS),
            config,
        })
    }
}

fn misused(message: &str) -> Stop {
    Stop::Misused(message.to_owned())
}

fn number(arguments: &Arguments, spec: &OptionSpec, name: &str) -> Result<u64, Stop> {
    let number = arguments.long(spec)?.and_then(|number| u64::try_from(number).ok()).unwrap_or(0);
    if number == 0 { Err(misused(&format!("{name} should be greater than zero."))) } else { Ok(number) }
}

fn keys(arguments: &Arguments) -> Result<Keys, Stop> {
    let range = arguments.integer(&RECORD_KEY_RANGE)?;
    if range.is_some_and(|range| range <= 0) {
        return Err(misused("--record-key-range should be greater than zero."));
    }
    match (arguments.value(&KEY_DISTRIBUTION)?.unwrap_or("none"), range.map(i32::unsigned_abs)) {
        ("none", None) => Ok(Keys::None),
        ("range", Some(range)) => Ok(Keys::InTurn(range)),
        ("random", Some(range)) => Ok(Keys::Random(range)),
        ("none", Some(_)) => Err(misused(
            "--key-distribution must be 'range' or 'random' when --record-key-range is specified.",
        )),
        ("range" | "random", None) => {
            Err(misused("--record-key-range is required when --key-distribution is 'range' or 'random'."))
        }
        (other, _) => Err(misused(&format!(
            "argument --key-distribution: invalid choice: '{other}' (choose from {{none,range,random}})"
        ))),
    }
}

fn check_sources(arguments: &Arguments) -> Result<(), Stop> {
    for (new, old) in [(&COMMAND_PROPERTY, &PRODUCER_PROPS), (&COMMAND_CONFIG, &PRODUCER_CONFIG)] {
        if arguments.has(new) && arguments.has(old) {
            let (new, old) = (new.name, old.name);
            return Err(misused(&format!("--{new} and --{old} cannot be specified together.")));
        }
    }
    Ok(())
}

fn values(arguments: &Arguments, size: Option<usize>, console: &mut Console<'_>) -> Result<Values, Stop> {
    if let Some(size) = size {
        return Ok(Values::Letters(size));
    }
    let Some(file) = arguments.value(&PAYLOAD_FILE)? else { return Ok(Values::Numbers) };
    let path = std::path::absolute(file).unwrap_or_else(|_| Path::new(file).to_owned());
    writeln!(console.out(), "Reading payloads from: {}", path.display())?;
    let bytes = fs::read(&path).unwrap_or_default();
    let mut decoder = StreamDecoder::default();
    let text = [decoder.decode(&bytes).as_ref(), &decoder.finish()].concat();
    if text.is_empty() {
        return Err(Stop::Message("File does not exist or empty file provided.".to_owned()));
    }
    let delimiter = match arguments.value(&PAYLOAD_DELIMITER)? {
        Some("\\n") | None => "\n",
        Some(delimiter) => delimiter,
    };
    let values = pieces(&decode_lossy(&text), delimiter);
    writeln!(console.out(), "Number of records read: {}", values.len())?;
    Ok(Values::OneOf(values))
}

/// Splits a text at the delimiters; a delimiter at the end adds no empty part.
fn pieces(text: &str, delimiter: &str) -> Vec<Vec<u8>> {
    let text = text.strip_suffix(delimiter).unwrap_or(text);
    text.split(delimiter).map(|piece| piece.as_bytes().to_vec()).collect()
}

fn properties(arguments: &Arguments, console: &mut Console<'_>) -> Result<ClientProperties, Stop> {
    let (mut pairs, mut file) = (&COMMAND_PROPERTY, &COMMAND_CONFIG);
    for (used, old, new) in
        [(&mut pairs, &PRODUCER_PROPS, "command-property"), (&mut file, &PRODUCER_CONFIG, "command-config")]
    {
        if arguments.has(old) {
            writeln!(
                console.out(),
                "Option --{} has been deprecated and will be removed in a future version. Use --{new} instead.",
                old.name
            )?;
            *used = old;
        }
    }
    let mut properties = arguments.value(file)?.map(load_properties).transpose()?.unwrap_or_default();
    for pair in arguments.values(pairs) {
        match pair.split('=').collect::<Vec<_>>()[..] {
            [key, value] if !value.is_empty() => properties.insert(key.to_owned(), value.to_owned()),
            _ => return Err(Stop::Message(format!("Invalid property: {pair}"))),
        };
    }
    put_servers(&mut properties, arguments.value(&BOOTSTRAP_SERVER)?);
    if let Some(id) = arguments.value(&TRANSACTIONAL_ID)? {
        properties.insert("transactional.id".to_owned(), id.to_owned());
    } else if arguments.has(&TRANSACTION_DURATION_MS) {
        let random = || format!("performance-producer-{}", random_uuid());
        properties.entry("transactional.id".to_owned()).or_insert_with(random);
    }
    properties.entry("client.id".to_owned()).or_insert_with(|| "perf-producer-client".to_owned());
    remove_serializers(&mut properties);
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_a_file() {
        let texts = |text, delimiter| {
            let pieces = pieces(text, delimiter).into_iter();
            pieces.map(|piece| String::from_utf8(piece).unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(texts("a\nb\n", "\n"), ["a", "b"]);
        assert_eq!(texts("a||b\n", "||"), ["a", "b\n"]);
    }
}
