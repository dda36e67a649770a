//! Reads the lines of a file, and those that are added later.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;
use std::time::Duration;

use bytestring::ByteString;
use ottla_connect_core::{KeyValues, Source, TaskContext, TaskError, Work};
use ottla_connect_data::{Kind, Record, Schema, SchemaAndValue, SourceOffset, SourceRecord, Value};
use tokio::time::{Instant, sleep};

use super::lines::{LINE_BYTES_MAX, Lines};
use super::{SOURCE_KEYS, blocking, failed, setting};

/// How often a file is checked for new lines.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How long a call waits for the first line.
const PATIENCE: Duration = Duration::from_secs(5);

const READ_BYTES: u64 = 1 << 20;

/// The field of the partition.
const FILENAME: &str = "filename";

/// The field of the offset: the bytes before the next line.
const POSITION: &str = "position";

pub(super) fn start(context: TaskContext) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move {
        let file = setting(&context, "file")?.to_owned();
        let name = Value::from(file.as_str());
        let stored = context.offsets.iter().find(|(partition, _)| partition.get(FILENAME) == Some(&name));
        let position = stored.and_then(|(_, offset)| offset.get(POSITION)?.as_i64()).unwrap_or_default();
        let topic = setting(&context, "topic")?.into();
        let batch = KeyValues::new(SOURCE_KEYS, &context.settings)?.number("batch.size");
        Ok(Box::new(FileSource {
            topic,
            partition: Arc::new(SourceOffset::from([(FILENAME, name)])),
            schema: Schema::new(Kind::String).shared(),
            connector: context.connector,
            batch,
            lines: Lines::at(position),
            opened: None,
            is_missing: false,
            file,
        }) as Box<dyn Source>)
    })
}

struct FileSource {
    connector: String,
    file: String,
    topic: ByteString,
    partition: Arc<SourceOffset>,
    schema: Arc<Schema>,
    batch: usize,
    lines: Lines,
    /// None until the file exists.
    opened: Option<File>,
    is_missing: bool,
}

impl FileSource {
    /// Takes the finished lines, about as many as have room.
    fn take(&mut self, room: usize) -> Vec<SourceRecord> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        while records.len() < self.batch && bytes < room {
            let Some(line) = self.lines.next() else { break };
            bytes += line.len();
            let record = Record {
                topic: self.topic.clone(),
                value: SchemaAndValue::new(Arc::clone(&self.schema), line),
                ..Record::default()
            };
            let offset = SourceOffset::from([(POSITION, self.lines.position())]);
            let source_partition = Arc::clone(&self.partition);
            records.push(SourceRecord { record, source_partition, source_offset: Arc::new(offset) });
        }
        records
    }

    /// Reads on. Returns whether there was something.
    async fn read(&mut self) -> Result<bool, TaskError> {
        if self.lines.pending() > LINE_BYTES_MAX {
            let (file, position) = (&self.file, self.lines.position());
            let problem =
                format!("{file} has a line longer than {LINE_BYTES_MAX} bytes at position {position}");
            return Err(TaskError::Stop(problem));
        }
        let position = self.lines.position() + self.lines.pending() as i64;
        let (path, opened) = (self.file.clone(), self.opened.take());
        let read = blocking(move || read(&path, opened, position)).await?;
        match read {
            Ok((file, bytes)) => {
                self.opened = Some(file);
                self.lines.extend(&bytes);
                Ok(!bytes.is_empty())
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if !self.is_missing {
                    tracing::warn!(
                        connector = self.connector,
                        file = self.file,
                        "the file does not exist yet"
                    );
                    self.is_missing = true;
                }
                Ok(false)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                let (file, name) = (&self.file, &self.connector);
                Err(TaskError::Stop(format!(
                    "{file} is shorter than the {position} bytes that the connector has already read, so it was truncated or replaced. \
                     To read it from the start, run `ottla connector stop {name}`, `ottla connector reset-offsets {name}` and \
                     `ottla connector resume {name}`"
                )))
            }
            Err(error) => Err(failed(&self.file, &error)),
        }
    }
}

/// Reads some bytes from `position` on. Fails with `UnexpectedEof` if the file has become shorter than that.
fn read(path: &str, opened: Option<File>, position: i64) -> io::Result<(File, Vec<u8>)> {
    let is_new = opened.is_none();
    let mut file = match opened {
        Some(file) => file,
        None => File::open(path)?,
    };
    let found = file.metadata()?;
    if found.is_file() {
        if found.len() < position as u64 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if is_new {
            file.seek(SeekFrom::Start(position as u64))?;
        }
    }
    let mut bytes = Vec::new();
    // A pipe would wait for all of them.
    if found.is_file() {
        (&file).take(READ_BYTES).read_to_end(&mut bytes)?;
    } else {
        bytes.resize(READ_BYTES as usize, 0);
        let length = file.read(&mut bytes)?;
        bytes.truncate(length);
    }
    Ok((file, bytes))
}

impl Source for FileSource {
    fn next(&mut self, room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(async move {
            let start = Instant::now();
            loop {
                let records = self.take(room);
                if !records.is_empty() || start.elapsed() > PATIENCE {
                    return Ok(records);
                }
                if !self.read().await? {
                    sleep(CHECK_INTERVAL).await;
                }
            }
        })
    }

    fn committed(&mut self, _: &SourceOffset) {}

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async { Ok(()) })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    async fn source(file: &str, offsets: Vec<(SourceOffset, SourceOffset)>) -> Box<dyn Source> {
        let settings = [("file", file), ("topic", "t"), ("batch.size", "2")];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into_iter().collect();
        start(TaskContext { settings, offsets, ..TaskContext::default() }).await.unwrap()
    }

    fn texts(records: &[SourceRecord]) -> Vec<&str> {
        records.iter().map(|record| record.record.value.value.as_str().unwrap()).collect()
    }

    #[tokio::test]
    async fn reading_goes_on_after_the_stored_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lines");
        fs::write(&path, "one\ntwo\nthree\nunfinished").unwrap();
        let path = path.to_str().unwrap();
        let mut first = source(path, Vec::new()).await;
        let records = first.next(usize::MAX).await.unwrap();
        assert_eq!(texts(&records), ["one", "two"]);
        let last = &records[1];
        let stored = ((*last.source_partition).clone(), (*last.source_offset).clone());
        assert_eq!(stored.1, SourceOffset::from([("position", 8_i64)]));
        let mut second = source(path, vec![stored]).await;
        assert_eq!(texts(&second.next(usize::MAX).await.unwrap()), ["three"]);
    }

    #[tokio::test]
    async fn shorter_file_stops_the_task() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lines");
        fs::write(&path, "a\n").unwrap();
        let path = path.to_str().unwrap();
        let stored = (SourceOffset::from([("filename", path)]), SourceOffset::from([("position", 9_i64)]));
        let stopped = source(path, vec![stored]).await.next(1).await;
        let Err(TaskError::Stop(cause)) = stopped else { panic!("{stopped:?}") };
        assert!(cause.contains("shorter than the 9 bytes") && cause.contains("reset-offsets"), "{cause}");
    }
}
