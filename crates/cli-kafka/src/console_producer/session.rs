//! Sends the lines of an input to a topic, for all tools that do so.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io;

use ottla_cli_frame::java::exception_class;
use ottla_cli_frame::{Console, Stop, StopSignal, StopSignals};
use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord};
use ottla_record::{Header, Timestamp};

use super::close_producer;
use super::lines::Lines;

/// The record that a line stands for.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LineRecord<'a> {
    pub key: Option<Cow<'a, [u8]>>,
    pub value: Option<Cow<'a, [u8]>>,
    pub headers: Vec<LineHeader<'a>>,
    /// `None` stands for the current time.
    pub timestamp: Option<Timestamp>,
}

/// The name and value of a header.
pub type LineHeader<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);

/// Parses lines into records.
pub trait RecordReader {
    /// Parses the next line, or returns what is wrong with it.
    fn read<'a>(&mut self, line: &'a [u8]) -> Result<LineRecord<'a>, String>;

    /// Counts a line that is skipped.
    fn count_skipped(&mut self) {}

    /// Skips the next line if it is no record, such as an empty line at the end of a file.
    fn skips(&mut self, _line: &[u8]) -> bool {
        false
    }
}

/// How errors are phrased, and how Ctrl-C ends the tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ToolStyle {
    /// As Kafka's tools: errors name Java's exceptions, and Ctrl-C ends the tool with the status of the signal.
    Kafka,
    /// As our own tools: errors are plain sentences, and Ctrl-C ends the input like Ctrl-D.
    Ottla,
}

/// Sends an input to a topic.
pub struct Session {
    pub producer: Producer,
    pub topic: String,
    pub reader: Box<dyn RecordReader>,
    pub style: ToolStyle,
    /// Whether to wait for each record before the next is sent.
    pub is_sync: bool,
}

impl Session {
    /// Sends a record for each line of the input, and returns how many arrived.
    pub async fn send_input(self, console: &mut Console<'_>) -> Result<u64, Stop> {
        let terminals = console.terminals();
        let prompts = terminals.input && terminals.out;
        let style = self.style;
        let mut sending = Sending { session: self, prompts, sent: VecDeque::new(), arrived: 0 };
        let mut signals = StopSignals::listen()?;
        let (ended, is_stopping) = tokio::select! {
            ended = sending.send_lines(console) => (ended, false),
            signal = signals.next() => match signal {
                StopSignal::Interrupt if style == ToolStyle::Ottla => (Ok(()), true),
                signal => (Err(Stop::Status(signal.exit_status())), true),
            },
        };

        if let Some(signal) =
            close_producer(&sending.session.producer, &mut signals, is_stopping, console).await?
        {
            return Err(Stop::Status(signal.exit_status()));
        }
        sending.report(console, true)?;
        ended.map(|()| sending.arrived)
    }

    /// The final message after an error that prevents further records.
    fn stop(&self, error: &ProduceError) -> Stop {
        Stop::Message(match self.style {
            ToolStyle::Kafka => exception(error),
            ToolStyle::Ottla => error.to_string(),
        })
    }
}

struct Sending {
    session: Session,
    prompts: bool,
    /// Records in flight, the oldest first. The producer's buffer limits them.
    sent: VecDeque<Sent>,
    arrived: u64,
}

/// A record in flight, with the sizes for its error message.
struct Sent {
    delivery: Delivery,
    sizes: Sizes,
}

/// The sizes of key and value in bytes.
type Sizes = (Option<usize>, Option<usize>);

impl Sending {
    async fn send_lines(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        let mut lines = Lines::of(console.take_input());
        loop {
            if self.prompts {
                write!(console.out(), ">")?;
                console.flush()?;
            }
            let line = self.next_of(&mut lines, console).await?;
            let Some(line) = line.map_err(|error| Stop::Failed(error.into()))? else { return Ok(()) };
            if self.session.reader.skips(&line) {
                continue;
            }
            let record = self.session.reader.read(&line).map_err(|message| match self.session.style {
                ToolStyle::Kafka => super::error(message),
                ToolStyle::Ottla => Stop::Message(message),
            })?;
            self.send(&record, console).await?;
        }
    }

    /// Waits for the next line. At a terminal, it meanwhile reports records that failed, instead of after the next
    /// line.
    async fn next_of(
        &mut self,
        lines: &mut Lines,
        console: &mut Console<'_>,
    ) -> Result<io::Result<Option<Vec<u8>>>, Stop> {
        while let Some(oldest) = self.sent.front().filter(|_| self.prompts) {
            tokio::select! {
                biased;
                line = lines.next() => return Ok(line),
                _ = oldest.delivery.done() => self.report(console, false)?,
            }
        }
        Ok(lines.next().await)
    }

    async fn send(&mut self, record: &LineRecord<'_>, console: &mut Console<'_>) -> Result<(), Stop> {
        let headers: Vec<Header<'_>> =
            record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() }).collect();
        let sizes =
            (record.key.as_ref().map(|key| key.len()), record.value.as_ref().map(|value| value.len()));
        let record = ProducerRecord {
            topic: &self.session.topic,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
            timestamp: record.timestamp,
            partition: None,
        };
        match self.session.producer.send(&record).await {
            Ok(delivery) if self.session.is_sync => {
                delivery.done().await.map_err(|error| self.session.stop(&error))?;
                self.arrived += 1;
            }
            Ok(delivery) => {
                self.sent.push_back(Sent { delivery, sizes });
                self.report(console, false)?;
            }
            Err(error) if self.session.is_sync || error.is_about_the_cluster() => {
                return Err(self.session.stop(&error));
            }
            Err(error) => self.write_error(console, sizes, &error)?,
        }
        Ok(())
    }

    /// Reports failed records from the front of the queue, up to the first that is still in flight. At the end none is.
    fn report(&mut self, console: &mut Console<'_>, is_end: bool) -> Result<(), Stop> {
        while let Some(front) = self.sent.front() {
            let outcome = front.delivery.try_done();
            if outcome.is_none() && !is_end {
                break;
            }
            let sizes = front.sizes;
            self.sent.pop_front();
            match outcome {
                Some((Err(error), _)) => self.write_error(console, sizes, &error)?,
                Some((Ok(_), _)) => self.arrived += 1,
                None => {}
            }
        }
        Ok(())
    }

    fn write_error(
        &self,
        console: &mut Console<'_>,
        (key, value): Sizes,
        error: &ProduceError,
    ) -> Result<(), Stop> {
        console.note_failure();
        let size = |bytes: Option<usize>| bytes.map_or_else(|| "null".to_owned(), |n| format!("{n} bytes"));
        let (topic, key, value) = (&self.session.topic, size(key), size(value));
        let err = console.err()?;
        match self.session.style {
            ToolStyle::Kafka => writeln!(
                err,
                "ERROR Error when sending message to topic {topic} with key: {key}, value: {value} with error: {}",
                exception(error)
            )?,
            ToolStyle::Ottla => {
                writeln!(
                    err,
                    "A record with key: {key}, value: {value} was not delivered to {topic}: {error}"
                )?;
            }
        }
        Ok(())
    }
}

fn exception(error: &ProduceError) -> String {
    format!("{}: {error}", exception_class(error.code()))
}
