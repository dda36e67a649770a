//! Selects and prints records for `consume`.

use std::io::{self, Write};

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord};
use regex::bytes::Regex;

use super::start::Offsets;
use super::{COUNT, GREP, JSON, KEY, KEY_SEPARATOR, POLL_TIMEOUT};
use crate::frame::{Arguments, Console, Stop};
use crate::schemas::Decoder;
use crate::tools::daily::record_json;
use crate::tools::daily::record_json::Decoded;

/// Printed for a key or value that is null, as in Kafka's console consumer.
const NULL: &[u8] = b"null";

/// Selects and prints records.
pub(super) struct Printer {
    key: Option<Vec<u8>>,
    text: Option<Regex>,
    format: Format,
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
    pub(super) fn new(arguments: &Arguments) -> Result<Self, Stop> {
        let text = arguments.value(&GREP)?.map(|text| Regex::new(&regex::escape(text)));
        Ok(Self {
            key: arguments.value(&KEY)?.map(|key| key.as_bytes().to_vec()),
            text: text.transpose().map_err(|error| Stop::Failed(error.into()))?,
            format: match arguments.has(&JSON) {
                true => Format::Json,
                false => Format::Plain(arguments.value(&KEY_SEPARATOR)?.map(str::to_owned)),
            },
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

    pub(super) async fn follow(
        &mut self,
        consumer: &mut Consumer,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        while !self.is_enough() {
            self.print_next(None, consumer, console).await?;
        }
        Ok(())
    }

    /// Prints the records up to the end offsets that were found at the start.
    pub(super) async fn print_until(
        &mut self,
        ends: &Offsets,
        partitions: &[TopicPartition],
        consumer: &mut Consumer,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        let mut left = partitions.to_vec();
        while !left.is_empty() && !self.is_enough() {
            self.print_next(Some(ends), consumer, console).await?;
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

    async fn print_next(
        &mut self,
        ends: Option<&Offsets>,
        consumer: &mut Consumer,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        for partition in records.partitions() {
            let end = ends.and_then(|ends| ends.get(partition.partition()));
            for record in partition.iter().take_while(|record| end.is_none_or(|end| record.offset() < *end)) {
                if self.is_enough() {
                    break;
                }
                let decoded = self.decoded(&record, console).await?;
                if self.is_wanted(&record, &decoded) {
                    self.format.write(&record, &decoded, console.out())?;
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
                "Some keys or values seem to have a schema, and are printed as they are: {why}. --registry names another registry, \
                 --raw asks none."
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
