//! Appends a line to a file for each record.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::sync::Arc;

use bytestring::ByteString;
use ottla_connect_core::{Refused, Sink, SinkOffsets, TaskContext, Work};
use ottla_connect_data::{SinkRecord, java_text};

use super::{blocking, failed, setting};

pub(super) fn start(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move {
        let path = setting(&context, "file")?.to_owned();
        let to_open = path.clone();
        let opened = blocking(move || OpenOptions::new().append(true).create(true).open(to_open)).await?;
        let file = Arc::new(opened.map_err(|error| failed(&path, &error))?);
        Ok(Box::new(FileSink { path, file, written: BTreeMap::new() }) as Box<dyn Sink>)
    })
}

struct FileSink {
    path: String,
    file: Arc<File>,
    /// For each partition the offset after the last record in the file.
    written: BTreeMap<(ByteString, i32), i64>,
}

impl Sink for FileSink {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let mut text = String::new();
            for record in &records {
                let value = &record.record.value;
                text.push_str(&java_text(value.schema.as_deref(), &value.value));
                text.push('\n');
            }
            let file = Arc::clone(&self.file);
            let written = blocking(move || append(&file, text.as_bytes())).await?;
            written.map_err(|error| failed(&self.path, &error))?;
            self.written.extend(records.into_iter().map(|record| (record.original, record.offset + 1)));
            Ok(Vec::new())
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async move {
            if !self.written.is_empty() {
                let file = Arc::clone(&self.file);
                // Pipes and terminals cannot be synced.
                let synced = blocking(move || {
                    file.metadata().and_then(|found| match found.is_file() {
                        true => file.sync_data(),
                        false => Ok(()),
                    })
                });
                synced.await?.map_err(|error| failed(&self.path, &error))?;
            }
            Ok(std::mem::take(&mut self.written).into_iter().collect())
        })
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.written.retain(|partition, _| !partitions.contains(partition));
    }
}

/// Appends all bytes or, if the disk is full, none: they are written again later.
fn append(mut file: &File, bytes: &[u8]) -> io::Result<()> {
    let length =
        |file: &File| file.metadata().ok().filter(std::fs::Metadata::is_file).map(|found| found.len());
    let before = length(file);
    let mut rest = bytes;
    while !rest.is_empty() {
        match file.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => rest = &rest[written..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => {
                let written = (bytes.len() - rest.len()) as u64;
                // If another task has appended lines since, they stay, and so does the torn one.
                if let Some(before) = before
                    && length(file) == Some(before + written)
                {
                    let _ = file.set_len(before);
                }
                return Err(error);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Record, SchemaAndValue, TimestampType, Value};

    use super::*;

    fn record(offset: i64, value: impl Into<Value>) -> SinkRecord {
        SinkRecord {
            record: Record { value: SchemaAndValue::schemaless(value), ..Record::default() },
            offset,
            timestamp_type: TimestampType::CreateTime,
            original: ("a".into(), 0),
        }
    }

    #[tokio::test]
    async fn records_become_lines() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("out").to_str().unwrap().to_owned();
        std::fs::write(&path, "before\n").unwrap();
        let settings = [("file".to_owned(), path.clone())].into_iter().collect();
        let mut sink = start(TaskContext { settings, ..TaskContext::default() }).await.unwrap();
        sink.put(vec![record(4, "text"), record(5, 1.5), record(6, Value::Null)]).await.unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "before\ntext\n1.5\nnull\n");
        assert_eq!(sink.flush().await.unwrap(), [(("a".into(), 0), 7)]);
        assert_eq!(sink.flush().await.unwrap(), []);
    }
}
