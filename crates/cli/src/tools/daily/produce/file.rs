//! `produce --file`: checks a table, and then sends its rows.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use jiff::Timestamp as Time;
use ottla_cli_frame::{Console, Stop, StopSignals};
use ottla_cli_kafka::console_producer::close_producer;
use ottla_client::Admin;
use ottla_client::admin::{ConfigResource, ConfigResourceType, DescribeConfigsOptions};
use ottla_client::producer::{Delivery, ProduceError, Producer, ProducerRecord};
use ottla_record::{Header, Timestamp};
use ottla_table_files::{Progress, ReadError, ReadOptions, Record, TableFile};
use tokio::sync::{mpsc, oneshot};

/// The reading thread hands over records in batches of about this size, and is two of them ahead at most.
const BATCH_BYTES: usize = 128 << 10;
/// How often the progress bar is drawn. Shorter work shows none.
const REDRAW: Duration = Duration::from_millis(200);

/// A table on its way to a topic.
pub(super) struct Import<'a> {
    pub(super) path: &'a str,
    pub(super) topic: &'a str,
    pub(super) headers: &'a [(Vec<u8>, Vec<u8>)],
    pub(super) producer: Producer,
}

/// What has become of the records that the producer took.
#[derive(Default)]
struct Deliveries {
    /// The oldest first. The producer's buffer limits them.
    in_flight: VecDeque<Delivery>,
    arrived: u64,
    first_error: Option<ProduceError>,
}

impl Import<'_> {
    /// Returns the number of records, if all have arrived.
    pub(super) async fn run(self, options: ReadOptions, console: &mut Console<'_>) -> Result<u64, Stop> {
        let mut bar = ProgressBar::new(console);
        let table = self.check(options, &mut bar, console).await?;
        let expiry = self.expiry_note(table.oldest_time).await;
        for note in table.notes.iter().chain(&expiry) {
            writeln!(console.err()?, "{}: {note}.", self.path)?;
        }
        let (all, mut deliveries) = (table.records, Deliveries::default());
        let mut signals = StopSignals::listen()?;
        let ended = tokio::select! {
            ended = self.send(table, &mut deliveries, &mut bar, console) => ended,
            signal = signals.next() => Err(Stop::Status(signal.exit_status())),
        };

        bar.clear(console)?;
        let is_stopping = matches!(ended, Err(Stop::Status(_)));
        let signal = close_producer(&self.producer, &mut signals, is_stopping, console).await?;
        let ended = signal.map_or(ended, |signal| Err(Stop::Status(signal.exit_status())));
        deliveries.collect();
        let Deliveries { arrived, first_error, .. } = deliveries;
        let topic = self.topic;
        let ended = match first_error {
            Some(error) => Err(Stop::Message(format!("A record was not delivered to {topic}: {error}"))),
            None if ended.is_ok() && arrived != all => {
                Err(Stop::Message(format!("{} has changed while it was read.", self.path)))
            }
            None => ended,
        };
        if ended.is_err() {
            writeln!(console.err()?, "{arrived} of {all} records were sent to {topic}.")?;
        }
        ended.map(|()| arrived)
    }

    async fn check(
        &self,
        options: ReadOptions,
        bar: &mut ProgressBar,
        console: &mut Console<'_>,
    ) -> Result<TableFile, Stop> {
        let (path, progress) = (PathBuf::from(self.path), bar.progress.clone());
        let (sender, mut receiver) = oneshot::channel();
        std::thread::spawn(move || drop(sender.send(TableFile::check(&path, options, progress))));
        let checked = loop {
            match tokio::time::timeout(REDRAW, &mut receiver).await {
                Ok(checked) => break checked,
                Err(_) => bar.draw("Checking", console)?,
            }
        };
        bar.clear(console)?;
        // The thread ends without an answer if a library panics.
        let checked = checked.unwrap_or_else(|_| Err(ReadError::Refused("the file is damaged".to_owned())));
        checked.map_err(|error| Stop::Message(format!("{}: {error}.\nNo record was sent.", self.path)))
    }

    /// Retention goes by the timestamps of records, so that an import of old rows may vanish within minutes.
    async fn expiry_note(&self, oldest: Option<Time>) -> Option<String> {
        let (oldest, topic) = (oldest?, self.topic);
        let resource = ConfigResource::new(ConfigResourceType::Topic, topic);
        let admin = Admin::of(self.producer.client().clone());
        let options = DescribeConfigsOptions::default();
        let mut described = admin.describe_configs(std::slice::from_ref(&resource), &options).await;
        let entries = described.remove(&resource)?.ok()?;
        let value = |name: &str| {
            let entry = entries.iter().find(|entry| entry.name.as_str() == name)?;
            Some(entry.value.as_ref()?.as_str())
        };
        let retention_ms: u64 = value("retention.ms")?.parse().ok()?;
        let age_ms = u64::try_from(Time::now().as_millisecond() - oldest.as_millisecond()).ok()?;
        (value("cleanup.policy")?.contains("delete") && age_ms > retention_ms).then(|| {
            format!(
                "its timestamps go back to {oldest}, so retention may delete records within minutes, unless you run \
                 \"ottla configs --alter --topic {topic} --add-config retention.ms=-1\" now"
            )
        })
    }

    async fn send(
        &self,
        table: TableFile,
        deliveries: &mut Deliveries,
        bar: &mut ProgressBar,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        let headers: Vec<Header<'_>> =
            self.headers.iter().map(|(key, value)| Header { key, value: Some(value) }).collect();
        let mut batches = batches_of(table);
        while let Some(batch) = batches.recv().await {
            for row in batch.map_err(|error| Stop::Message(format!("{}: {error}.", self.path)))? {
                let record = ProducerRecord {
                    topic: self.topic,
                    key: row.key.as_deref().map(str::as_bytes),
                    value: Some(row.value.as_bytes()),
                    headers: &headers,
                    timestamp: row.time.map(|time| Timestamp(time.as_millisecond())),
                    partition: None,
                };
                match self.producer.send(&record).await {
                    Ok(delivery) => deliveries.in_flight.push_back(delivery),
                    Err(error) => deliveries.first_error = Some(error),
                }
                deliveries.collect();
                if deliveries.first_error.is_some() {
                    return Ok(());
                }
            }
            bar.draw("Sending", console)?;
        }
        Ok(())
    }
}

impl Deliveries {
    /// Counts the records up to the first that is still in flight.
    fn collect(&mut self) {
        while let Some((outcome, _)) = self.in_flight.front().and_then(Delivery::try_done) {
            self.in_flight.pop_front();
            match outcome {
                Ok(_) => self.arrived += 1,
                Err(error) => self.first_error = self.first_error.take().or(Some(error)),
            }
        }
    }
}

/// Reads the records on a thread of its own, since reading blocks.
fn batches_of(mut table: TableFile) -> mpsc::Receiver<Result<Vec<Record>, ReadError>> {
    let (sender, batches) = mpsc::channel(2);
    std::thread::spawn(move || {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        let read = table.read(|record| {
            bytes += record.value.len();
            batch.push(record);
            if bytes >= BATCH_BYTES {
                bytes = 0;
                if sender.blocking_send(Ok(std::mem::take(&mut batch))).is_err() {
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        });
        let _ = sender.blocking_send(read.map(|()| batch));
    });
    batches
}

/// A line on standard error, if that is a terminal.
struct ProgressBar {
    progress: Progress,
    /// When it may be drawn next; `None` without a terminal.
    due: Option<Instant>,
    is_drawn: bool,
}

impl ProgressBar {
    fn new(console: &Console<'_>) -> Self {
        let due = console.terminals().err.then(|| Instant::now() + REDRAW);
        Self { progress: Progress::default(), due, is_drawn: false }
    }

    fn draw(&mut self, step: &str, console: &mut Console<'_>) -> io::Result<()> {
        let now = Instant::now();
        if self.due.is_none_or(|due| now < due) {
            return Ok(());
        }
        (self.due, self.is_drawn) = (Some(now + REDRAW), true);
        let percent = self.progress.percent();
        let done = "#".repeat(usize::try_from(percent * 40 / 100).unwrap_or(0));
        let err = console.err()?;
        err.write_all(format!("\r{step:<8} [{done:<40}] {percent:>3}%").as_bytes())?;
        err.flush()
    }

    fn clear(&mut self, console: &mut Console<'_>) -> io::Result<()> {
        if std::mem::take(&mut self.is_drawn) { write!(console.err()?, "\r\x1b[K") } else { Ok(()) }
    }
}
