//! Selects and prints records for `consume`.

use std::io::{self, Write};
use std::ops::Range;
use std::time::{Duration, Instant};

use ottla_cli_frame::schemas::Decoder;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord, ConsumerRecords};
use regex::bytes::Regex;

use super::start::Offsets;
use super::table::RecordTable;
use super::{COUNT, GREP, JSON, KEY, KEY_SEPARATOR, METADATA, POLL_TIMEOUT};
use crate::tools::daily::record_json;
use crate::tools::daily::record_json::Decoded;
use crate::tools::daily::table_output::TableOutput;

/// Printed for a key or value that is null, as in Kafka's console consumer.
const NULL: &[u8] = b"null";

/// Selects and prints records.
pub(super) struct Printer {
    key: Option<Vec<u8>>,
    text: Option<Regex>,
    /// The timestamps that are wanted, if not all.
    pub(super) times: Option<Range<i64>>,
    format: Format,
    /// Takes the records instead of standard output.
    table: Option<RecordTable>,
    decoder: Option<Decoder>,
    pub(super) printed: u64,
    count_max: Option<u64>,
}

enum Format {
    Json,
    /// Values, or keys and values if there is a separator.
    Plain(Option<String>),
}

impl Printer {
    /// Prints raw keys and values until a decoder is set.
    pub(super) fn new(arguments: &Arguments, follows: bool, console: &Console<'_>) -> Result<Self, Stop> {
        let text = arguments.value(&GREP)?.map(|text| Regex::new(&regex::escape(text)));
        Ok(Self {
            key: arguments.value(&KEY)?.map(|key| key.as_bytes().to_vec()),
            text: text.transpose().map_err(|error| Stop::Failed(error.into()))?,
            format: match arguments.has(&JSON) {
                true => Format::Json,
                false => Format::Plain(arguments.value(&KEY_SEPARATOR)?.map(str::to_owned)),
            },
            times: None,
            table: table(arguments, follows, console)?,
            decoder: None,
            printed: 0,
            count_max: arguments.long(&COUNT)?.map(|count| u64::try_from(count).unwrap_or(0)),
        })
    }

    /// Decodes keys and values by their schemas from now on.
    pub(super) fn decode_by(&mut self, decoder: Decoder) {
        self.decoder = Some(decoder);
    }

    pub(super) fn is_enough(&self) -> bool {
        self.count_max.is_some_and(|max| self.printed >= max)
    }

    pub(super) const fn is_table(&self) -> bool {
        self.table.is_some()
    }

    /// Ends the table, if there is one.
    pub(super) fn finish(self, console: &mut Console<'_>) -> Result<(), Stop> {
        self.table.map_or(Ok(()), |table| table.finish(console))
    }

    /// Prints the records up to the end offsets that were found at the start.
    pub(super) async fn print_until(
        &mut self,
        ends: &Offsets,
        partitions: &[TopicPartition],
        consumer: &mut Consumer,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        const SILENCE: Duration = Duration::from_secs(10);
        let mut left = partitions.to_vec();
        let mut remark_at = Some(Instant::now() + SILENCE);
        while !left.is_empty() && !self.is_enough() {
            let records = consumer.poll(POLL_TIMEOUT).await?;
            if !records.is_empty() {
                remark_at = remark_at.map(|_| Instant::now() + SILENCE);
            } else if remark_at.take_if(|due| *due <= Instant::now()).is_some() {
                writeln!(
                    console.err()?,
                    "Still waiting for {}. Run ottla top to check for a missing leader or a tiered storage failure.",
                    left[0]
                )?;
            }
            self.print(&records, Some(ends), console).await?;
            let mut unread = Vec::new();
            for partition in left {
                if consumer.position(&partition).await? < ends[&partition] {
                    unread.push(partition);
                } else {
                    consumer.pause(&[partition])?;
                }
            }
            left = unread;
        }
        Ok(())
    }

    /// Prints the wanted records, up to the end offsets if there are any.
    pub(super) async fn print(
        &mut self,
        records: &ConsumerRecords,
        ends: Option<&Offsets>,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        for partition in records.partitions() {
            let end = ends.and_then(|ends| ends.get(partition.partition()));
            for record in partition.iter().take_while(|record| end.is_none_or(|end| record.offset() < *end)) {
                if self.is_enough() {
                    break;
                }
                if self.times.as_ref().is_some_and(|times| !times.contains(&record.timestamp().0)) {
                    continue;
                }
                let decoded = self.decoded(&record, console).await?;
                if self.is_wanted(&record, &decoded) {
                    match &mut self.table {
                        Some(table) => table.add(&record, &decoded, console)?,
                        None => self.format.write(&record, &decoded, console.out())?,
                    }
                    self.printed += 1;
                }
            }
        }
        Ok(console.flush()?)
    }

    async fn decoded(
        &mut self,
        record: &ConsumerRecord<'_>,
        console: &mut Console<'_>,
    ) -> Result<Decoded, Stop> {
        let Some(decoder) = &mut self.decoder else { return Ok(Decoded::default()) };
        let header =
            |wanted: &[u8]| record.headers().find(|(name, _)| *name == wanted).and_then(|(_, value)| value);
        let mut decoded = Decoded::default();
        if let Some(key) = record.key() {
            decoded.key = decoder.text(key, header(b"__key_schema_id")).await;
        }
        if let Some(value) = record.value() {
            decoded.value = decoder.text(value, header(b"__value_schema_id")).await;
        }
        if let Some(why) = decoder.take_notice() {
            writeln!(
                console.err()?,
                "Some keys or values seem to have a schema, but are printed undecoded: {why}. Use --registry to specify \
                 another registry, or --raw to skip decoding."
            )?;
        }
        Ok(decoded)
    }

    fn is_wanted(&self, record: &ConsumerRecord<'_>, decoded: &Decoded) -> bool {
        let has_key = self.key.as_ref().is_none_or(|key| {
            // A text has quotes once it is decoded as JSON.
            let is_text = |text: &String| text.trim_matches('"').as_bytes() == key;
            record.key() == Some(key) || decoded.key.as_ref().is_some_and(is_text)
        });
        let has_text = self.text.as_ref().is_none_or(|text| {
            shown(decoded.value.as_ref(), record.value()).is_some_and(|value| text.is_match(value))
        });
        has_key && has_text
    }
}

/// The table that the options ask for.
fn table(arguments: &Arguments, follows: bool, console: &Console<'_>) -> Result<Option<RecordTable>, Stop> {
    let wrong = |message: &str| Err(Stop::Usage(message.to_owned()));
    let Some(output) = TableOutput::of(arguments, console)? else {
        return if arguments.has(&METADATA) {
            wrong("--metadata needs --output or --format.")
        } else {
            Ok(None)
        };
    };
    if arguments.has(&JSON) || arguments.has(&KEY_SEPARATOR) {
        return wrong(
            "--json and --key-separator cannot be used with table output; use --metadata to add keys and timestamps to a \
             table.",
        );
    }
    let waits = output.format() != ottla_table_files::Format::JsonLines;
    if waits && follows && output.path().is_none() && !arguments.has(&COUNT) {
        return wrong(
            "CSV and Parquet need to know all columns before the first row; with --follow, use --format jsonl or add \
             --output.",
        );
    }
    RecordTable::new(output, arguments.has(&METADATA), console).map(Some)
}

/// The printed form of a key or value: its decoded text, or else its bytes.
fn shown<'a>(decoded: Option<&'a String>, bytes: Option<&'a [u8]>) -> Option<&'a [u8]> {
    decoded.map(String::as_bytes).or(bytes)
}

impl Format {
    fn write(&self, record: &ConsumerRecord<'_>, decoded: &Decoded, out: &mut dyn Write) -> io::Result<()> {
        let Self::Plain(key_separator) = self else { return record_json::write(record, decoded, out) };
        if let Some(separator) = key_separator {
            out.write_all(shown(decoded.key.as_ref(), record.key()).unwrap_or(NULL))?;
            out.write_all(separator.as_bytes())?;
        }
        out.write_all(shown(decoded.value.as_ref(), record.value()).unwrap_or(NULL))?;
        out.write_all(b"\n")
    }
}
