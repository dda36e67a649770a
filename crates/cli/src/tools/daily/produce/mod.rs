//! `produce`: sends each line of its input, or each row of a table, to a topic.

mod file;
mod options;

use std::borrow::Cow;

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, ClientProperties, Console, Operand, OptionSpec, Run, Stop,
    Syntax, TIMEOUT, Tool,
};
use ottla_cli_kafka::console_producer::{LineRecord, RecordReader, Session, ToolStyle, line_reader};
use ottla_client::Admin;
use ottla_client::producer::{Producer, ProducerConfig};

use self::file::Import;
use self::options::{
    COLUMNS, DATE_ORDER, DECIMAL_MARK, DELIMITER, ENCODING, FILE, HEADER_LINE, LAST_LINE, NULL, NUMBER,
    OF_FILES, SHEET, TEXT, TIME, TIME_ZONE, read_options,
};
use super::record_json;
use super::topic_names::{create_if_absent, ensure_exists};

pub(crate) const TOOL: Tool = Tool {
    name: "produce",
    script: None,
    summary: "Produce lines of input, or the rows of a file, to a topic.",
    description: "Reads standard input and produces each line as a record to a topic. With --file, produces each row of \
        the file as a JSON record. The command prints only errors, the assumptions it makes about a file's format and, \
        in a terminal, the number of records produced.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("TOPIC")],
        options: &[
            CREATE,
            KEY,
            KEY_SEPARATOR,
            HEADER,
            JSON,
            FILE,
            TIME,
            TIME_ZONE,
            SHEET,
            ENCODING,
            DELIMITER,
            DECIMAL_MARK,
            DATE_ORDER,
            HEADER_LINE,
            LAST_LINE,
            COLUMNS,
            NULL,
            TEXT,
            NUMBER,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla produce orders", "Produce each line that you type, until you press Ctrl-D."),
            ("echo hello | ottla produce orders", "Produce one record."),
            (
                "ottla produce orders --key-separator : < orders.txt",
                "Produce records with keys from lines such as customer-7:two apples.",
            ),
            (
                "ottla consume orders --json | ottla produce copy --json",
                "Copy a topic with its keys, headers and timestamps.",
            ),
            (
                "ottla produce orders --file orders.xlsx --key id",
                "Produce a JSON record for each row of a spreadsheet, with the column id as the key.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const CREATE: OptionSpec =
    OptionSpec::flag("create", "Create the topic with the cluster defaults if it does not exist.");
const KEY: OptionSpec = OptionSpec::value(
    "key",
    "KEY",
    "The key for all records. With --file: the column that contains the keys.",
)
.short('k');
const KEY_SEPARATOR: OptionSpec = OptionSpec::value(
    "key-separator",
    "TEXT",
    "The separator between the key and the value in each line. By default, the whole line is the value.",
)
.short('K');
const HEADER: OptionSpec =
    OptionSpec::value("header", "NAME=VALUE", "A header to add to all records. Can be repeated.")
        .short('H')
        .repeated();
const JSON: OptionSpec = OptionSpec::flag(
    "json",
    "Read each line as a JSON record in the format that ottla consume --json prints. Only the \"value\" field is required.",
)
.short('j');

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let topic = &arguments.words()[0];
    let reader = Lines::of(arguments)?;
    let path = file_path(arguments)?;
    let mut options = read_options(arguments)?;
    let mut properties = arguments.client_properties()?;
    properties.entry("client.id".to_owned()).or_insert_with(|| "ottla-produce".to_owned());
    let config = ProducerConfig::from_properties(&properties).map_err(|error| Stop::Failed(error.into()))?;
    arguments.find_node(&config.client).await?;
    options.record_bytes_max = Some(reader.record_bytes_max(&config));
    let producer = Producer::with_own_thread(config).map_err(|error| Stop::Failed(error.into()))?;
    let admin = Admin::of(producer.client().clone());
    if arguments.has(&CREATE) {
        create_if_absent(&admin, topic).await?;
    } else {
        ensure_exists(&admin, topic, arguments).await?;
    }
    let arrived = match path {
        Some(path) => {
            Import { path, topic, headers: &reader.headers, producer }.run(options, console).await?
        }
        None => send_lines(reader, producer, topic, console).await?,
    };
    if console.terminals().err {
        let ending = if arrived == 1 { "" } else { "s" };
        writeln!(console.err()?, "{arrived} record{ending} sent to {topic}.")?;
    }
    Ok(())
}

/// The path of `--file`. Fails if options for files and options for lines are mixed up.
fn file_path(arguments: &Arguments) -> Result<Option<&str>, Stop> {
    let path = arguments.value(&FILE)?;
    let (foreign, why): (&[&OptionSpec], _) = match path {
        Some(_) => (&[&KEY_SEPARATOR, &JSON], "is for lines on standard input, not for --file"),
        None => (&OF_FILES, "needs --file"),
    };
    match foreign.iter().find(|option| arguments.has(option)) {
        Some(option) => Err(Stop::Usage(format!("--{} {why}.", option.name))),
        None => Ok(path),
    }
}

async fn send_lines(
    reader: Lines,
    producer: Producer,
    topic: &str,
    console: &mut Console<'_>,
) -> Result<u64, Stop> {
    let terminals = console.terminals();
    if terminals.input && terminals.err {
        writeln!(console.err()?, "Each line is produced as a record to {topic}. Press Ctrl-D to finish.")?;
    }
    let session = Session {
        producer,
        topic: topic.to_owned(),
        reader: Box::new(reader),
        style: ToolStyle::Ottla,
        is_sync: false,
    };
    let arrived = session.send_input(console).await?;
    if terminals.input && terminals.out {
        // Ends the line of the last prompt.
        writeln!(console.out())?;
    }
    Ok(arrived)
}

/// Parses lines as the options say.
struct Lines {
    number: u64,
    /// Whether an empty line is a record. It is not if lines have keys or are JSON.
    may_be_empty: bool,
    /// Parses plain lines; `None` if they are JSON.
    plain: Option<Box<dyn RecordReader>>,
    key: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Lines {
    fn of(arguments: &Arguments) -> Result<Self, Stop> {
        let wrong = |message: &str| Err(Stop::Usage(message.to_owned()));
        if [&KEY, &KEY_SEPARATOR, &JSON].into_iter().filter(|option| arguments.has(option)).count() > 1 {
            return wrong("Only one of --key, --key-separator and --json can be used.");
        }
        let mut properties = ClientProperties::new();
        if let Some(separator) = arguments.value(&KEY_SEPARATOR)? {
            if separator.is_empty() {
                return wrong("--key-separator must not be empty.");
            }
            properties.insert("parse.key".to_owned(), "true".to_owned());
            properties.insert("key.separator".to_owned(), separator.to_owned());
        }
        let mut headers = Vec::new();
        for header in arguments.values(&HEADER) {
            let Some((name, value)) = header.split_once('=') else {
                return wrong(&format!("--header \"{header}\" must have the form name=value."));
            };
            headers.push((name.as_bytes().to_vec(), value.as_bytes().to_vec()));
        }
        Ok(Self {
            number: 0,
            may_be_empty: !arguments.has(&JSON) && !arguments.has(&KEY_SEPARATOR),
            plain: if arguments.has(&JSON) { None } else { Some(line_reader(&properties)?) },
            key: arguments.value(&KEY)?.map(|key| key.as_bytes().to_vec()),
            headers,
        })
    }

    /// The most bytes that key and value may have beside the headers.
    fn record_bytes_max(&self, config: &ProducerConfig) -> usize {
        // At least what a batch and a record, or a header, take besides their data.
        const BATCH_BYTES: usize = 100;
        const HEADER_BYTES: usize = 10;
        let headers: usize =
            self.headers.iter().map(|(name, value)| name.len() + value.len() + HEADER_BYTES).sum();
        config.max_request_size.saturating_sub(BATCH_BYTES + headers)
    }
}

/// Whether a line is part of a binary file, which line breaks and the replacement of invalid UTF-8 would destroy. Control characters
/// alone arrive as they are, and text in another encoding has no zeros.
fn is_binary(line: &[u8], number: u64) -> bool {
    const REPLACEMENT: &str = "\u{fffd}";
    // Parquet, Avro, Arrow, SQLite, PDF, zip, gzip, zstd, xz and PNG, as far as their first bytes survive the replacement.
    const FILE_STARTS: [&str; 10] = [
        "PAR1\x15",
        "Obj\x01",
        "ARROW1\0",
        "SQLite format 3\0",
        "%PDF-",
        "PK\x03\x04",
        "\x1f\u{fffd}",
        "(\u{fffd}/\u{fffd}",
        "\u{fffd}7zXZ",
        "\u{fffd}PNG",
    ];
    let is_damaged = || line.windows(REPLACEMENT.len()).any(|bytes| bytes == REPLACEMENT.as_bytes());
    (number == 1 && FILE_STARTS.iter().any(|start| line.starts_with(start.as_bytes())))
        || (line.contains(&0) && is_damaged())
}

impl RecordReader for Lines {
    fn read<'a>(&mut self, line: &'a [u8]) -> Result<LineRecord<'a>, String> {
        self.number += 1;
        let number = self.number;
        let record = match &mut self.plain {
            _ if is_binary(line, number) => Err(format!(
                "The input is not lines of text: line {number} is binary data, such as of a Parquet, Avro or compressed file. \
                 Send a table with --file, convert it to lines, or send bytes with --json as {{\"value_base64\": \"...\"}}."
            )),
            Some(reader) => reader.read(line),
            None => {
                record_json::read(line).map_err(|why| format!("Line {number} is not a valid record: {why}"))
            }
        };
        let mut record = record.map_err(|why| format!("{why}\nOnly the preceding lines were sent."))?;
        record.key = record.key.or_else(|| self.key.clone().map(Cow::Owned));
        let headers = self.headers.iter().cloned();
        record.headers.extend(headers.map(|(name, value)| (Cow::Owned(name), Some(Cow::Owned(value)))));
        Ok(record)
    }

    fn skips(&mut self, line: &[u8]) -> bool {
        let is_skipped = !self.may_be_empty && line.trim_ascii().is_empty();
        if is_skipped {
            self.number += 1;
            self.plain.iter_mut().for_each(|reader| reader.count_skipped());
        }
        is_skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(line: &[&str]) -> Result<Lines, Stop> {
        let Syntax::Operands { operands, options, .. } = TOOL.syntax else { panic!("it has operands") };
        let line: Vec<String> = ["t"].iter().chain(line).map(|word| (*word).to_owned()).collect();
        Lines::of(&Arguments::of_operands(operands, options, &line))
    }

    fn record(options: &[&str], line: &str) -> Result<String, String> {
        let text = |bytes: Option<&Cow<'_, [u8]>>| {
            bytes.map_or_else(|| "null".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
        };
        let mut reader = reader(options).map_err(|stop| format!("{stop:?}"))?;
        let record = reader.read(line.as_bytes())?;
        let headers: Vec<String> = record
            .headers
            .iter()
            .map(|(name, value)| format!("{}={}", text(Some(name)), text(value.as_ref())))
            .collect();
        Ok(format!(
            "[{}] {} -> {}",
            headers.join(" "),
            text(record.key.as_ref()),
            text(record.value.as_ref())
        ))
    }

    #[test]
    fn keys_and_headers() {
        assert_eq!(record(&[], "a:b").as_deref(), Ok("[] null -> a:b"));
        assert_eq!(record(&["--key", "k"], "a:b").as_deref(), Ok("[] k -> a:b"));
        assert_eq!(record(&["--key-separator", ":"], "a:b:c").as_deref(), Ok("[] a -> b:c"));
        assert_eq!(record(&["-H", "x=1", "-H", "y=a=b"], "v").as_deref(), Ok("[x=1 y=a=b] null -> v"));
        assert_eq!(record(&["--json"], r#"{"key":"k","value":"v"}"#).as_deref(), Ok("[] k -> v"));
    }

    #[test]
    fn empty_lines_are_records_only_if_lines_are_values() {
        let skips = |options: &[&str], line: &str| {
            let mut reader = reader(options).unwrap();
            let is_skipped = reader.skips(line.as_bytes());
            (is_skipped, reader.read(b"x").err().and_then(|why| why.lines().next().map(str::to_owned)))
        };
        assert_eq!(skips(&[], ""), (false, None));
        let (is_skipped, error) = skips(&["--key-separator", ":"], " ");
        assert_eq!(
            (is_skipped, error.as_deref()),
            (true, Some("No key separator found on line number 2: 'x'"))
        );
        let (is_skipped, error) = skips(&["--json"], "");
        assert!(is_skipped && error.unwrap().starts_with("Line 2 is not a valid record: "));
    }

    #[test]
    fn binary_input_is_refused() {
        for line in ["PAR1\x15\x04\x15", "Obj\x01\x04", "\x1f\u{fffd}\x08", "PK\x03\x04\x14", "a\0\u{fffd}"] {
            assert!(record(&[], line).unwrap_err().contains("value_base64"), "{line:?}");
        }
        for line in ["PAR1", "\0\0\0\x01", "Zo\u{fffd}\x01Berlin", "\x1b[1mbold"] {
            assert_eq!(record(&[], line), Ok(format!("[] null -> {line}")));
        }
    }

    #[test]
    fn errors_name_the_line() {
        assert_eq!(
            record(&["--key-separator", ":"], "ab").unwrap_err(),
            "No key separator found on line number 1: 'ab'\nOnly the preceding lines were sent."
        );
        assert!(record(&["--json"], "hello").unwrap_err().starts_with("Line 1 is not a valid record: "));
        assert!(record(&["--json", "--key", "k"], "").unwrap_err().contains("Only one of --key"));
        assert!(record(&["--header", "x"], "").unwrap_err().contains("must have the form name=value"));
    }
}
