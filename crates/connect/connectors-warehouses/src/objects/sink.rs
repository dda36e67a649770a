//! The task: it passes records to files, and uploads these.

use std::collections::BTreeMap;

use bytestring::ByteString;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use ottla_connect_core::{OffsetUse, Refused, Sink, SinkOffsets, TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;
use ottla_io::now_ms;

use super::compatibility::projected;
use super::format::EarlierTypes;
use super::rotation::{FileOf, OpenFiles};
use super::settings::FileSettings;
use super::store::{self, Store};
use super::upload::File;

/// So many files are uploaded at the same time.
const UPLOADS_MAX: usize = 8;

type Partition = (ByteString, i32);

/// Writes records to files, and these to a store.
pub(super) struct ObjectSink {
    settings: FileSettings,
    leaves_out: bool,
    warnings: Warnings,
    store: Store,
    open: BTreeMap<Partition, Open>,
    /// By topic.
    earlier_types: BTreeMap<String, EarlierTypes>,
    /// Files that have all their records.
    finished: Vec<Finished>,
    /// The first offset of each partition that is in no file of the store.
    done: BTreeMap<Partition, i64>,
    /// Whether each flush ends all files.
    ends_files: bool,
}

/// The open files of a partition.
#[derive(Default)]
struct Open {
    state: OpenFiles,
    files: Vec<File>,
    held_bytes: usize,
    /// The offset behind the last record.
    next: i64,
}

/// The files of a partition up to an offset.
struct Finished {
    partition: Partition,
    next: i64,
    files: Vec<File>,
}

/// Why a record is in no file.
enum WriteError {
    Record(String),
    Task(TaskError),
}

impl From<String> for WriteError {
    fn from(cause: String) -> Self {
        Self::Record(cause)
    }
}

impl ObjectSink {
    /// Without `leaves_out`, the task ends with the first refused record.
    pub(super) fn new(settings: FileSettings, store: Store, leaves_out: bool, warnings: Warnings) -> Self {
        Self {
            settings,
            leaves_out,
            warnings,
            store,
            open: BTreeMap::new(),
            earlier_types: BTreeMap::new(),
            finished: Vec::new(),
            done: BTreeMap::new(),
            ends_files: false,
        }
    }

    /// Adds a record to its file.
    fn take(&mut self, record: &SinkRecord, now: i64) -> Result<(), WriteError> {
        let FileSettings { partitioner, rules, format, names, part_bytes, .. } = &self.settings;
        let partition = &record.original;
        if record.record.value.value.is_null() {
            return self.take_null(record);
        }
        let mut place = partitioner.place(record, &names.directory_delimiter, now)?;
        place.directory = names.directory(&record.record.topic, &place.directory);
        // Smaller offsets mean that the topic was deleted and created again.
        let next =
            self.open.get(partition).map(|open| open.next).or_else(|| self.done.get(partition).copied());
        if let Some(next) = next.filter(|next| record.offset < *next) {
            let (topic, number) = partition;
            let text = format!(
                "{topic}: the offsets of partition {number} went back from {next} to {}, so new files replace old ones of the same name. If \
                 the topic was recreated, set a different topics.dir",
                record.offset
            );
            self.warnings.incident(format!("offsets-went-back:{topic}"), text);
        }
        let ends = |open: &Open| {
            open.state.end_before(rules, &place) || open.state.end_at(now) || record.offset < open.next
        };
        if self.open.get(partition).is_some_and(ends) {
            end(&mut self.open, &mut self.finished, partition)?;
        }
        let open = self.open.entry(partition.clone()).or_default();
        let schema = record.record.value.schema.as_ref();
        let file_schema = schema.filter(|_| format.has_schema());
        let file = open.state.file_of(rules, &place.directory, file_schema);
        let value = &record.record.value.value;
        let held_before = match &file {
            FileOf::Open(number, None) => {
                let file = &mut open.files[*number];
                let held = file.held_bytes(*part_bytes);
                file.encoder.add(schema, value)?;
                held
            }
            FileOf::Open(number, Some(other)) => {
                let file = &mut open.files[*number];
                let held = file.held_bytes(*part_bytes);
                let value = projected(value, other).map_err(|error| error.to_string())?;
                file.encoder.add(Some(other), &value)?;
                held
            }
            FileOf::New(_) => {
                let name = names.name(&place.directory, (&partition.0, partition.1), record.offset);
                let path = Path::parse(&name).map_err(|error| error.to_string())?;
                let earlier = self.earlier_types.entry(record.record.topic.to_string()).or_default();
                let mut encoder = self.settings.encoder(&name, file_schema, earlier)?;
                encoder.add(schema, value)?;
                open.files.push(File::new(path, encoder));
                0
            }
        };
        let (FileOf::Open(number, _) | FileOf::New(number)) = &file;
        open.held_bytes = open.held_bytes + open.files[*number].held_bytes(*part_bytes) - held_before;
        open.state.handle_written(rules, place, file_schema, &file, now);
        open.next = record.offset + 1;
        if open.state.end_after(rules, open.held_bytes) {
            end(&mut self.open, &mut self.finished, partition)?;
        }
        Ok(())
    }

    /// Leaves out a record without a value.
    fn take_null(&mut self, record: &SinkRecord) -> Result<(), WriteError> {
        if !self.settings.ignores_nulls {
            let cause = "the record has no value; set behavior.on.null.values=ignore to skip such records";
            return Err(WriteError::Record(cause.to_owned()));
        }
        let next = record.offset + 1;
        match self.open.get_mut(&record.original) {
            Some(open) => open.next = next,
            None => {
                let files = Vec::new();
                self.finished.push(Finished { partition: record.original.clone(), next, files });
            }
        }
        Ok(())
    }

    /// Uploads finished files, and full parts of open ones.
    async fn upload(&mut self) -> Result<(), TaskError> {
        let (store, part_bytes) = (&self.store, self.settings.part_bytes);
        let mut uploads: Vec<BoxFuture<'_, object_store::Result<()>>> = Vec::new();
        for file in self.finished.iter_mut().flat_map(|finished| &mut finished.files) {
            uploads.push(Box::pin(file.upload_rest(store, part_bytes)));
        }
        for file in self.open.values_mut().flat_map(|open| &mut open.files) {
            if file.has_part(part_bytes) {
                uploads.push(Box::pin(file.upload_parts(store, part_bytes)));
            }
        }
        let mut uploads = stream::iter(uploads).buffer_unordered(UPLOADS_MAX);
        while uploads.try_next().await.map_err(|error| store::retriable_error(&error))?.is_some() {}
        drop(uploads);
        for Finished { partition, next, .. } in self.finished.drain(..) {
            self.done.insert(partition, next);
        }
        Ok(())
    }
}

/// Ends the open files of a partition.
fn end(
    open: &mut BTreeMap<Partition, Open>,
    finished: &mut Vec<Finished>,
    partition: &Partition,
) -> Result<(), WriteError> {
    let Some(Open { mut files, next, .. }) = open.remove(partition) else { return Ok(()) };
    for file in &mut files {
        file.encoder.finish().map_err(|cause| WriteError::Task(TaskError::Stop(cause)))?;
    }
    finished.push(Finished { partition: partition.clone(), next, files });
    Ok(())
}

impl Sink for ObjectSink {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let now = now_ms();
            let mut refused = Vec::new();
            for (index, record) in records.iter().enumerate() {
                match self.take(record, now) {
                    Ok(()) => {}
                    Err(WriteError::Record(cause)) => refused.push(Refused { index, cause }),
                    Err(WriteError::Task(error)) => return Err(error),
                }
                if !refused.is_empty() && !self.leaves_out {
                    return Ok(refused);
                }
            }
            drop(records);
            self.upload().await?;
            Ok(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async move {
            let now = now_ms();
            let due = self.open.iter().filter(|(_, open)| self.ends_files || open.state.end_at(now));
            for partition in due.map(|(partition, _)| partition.clone()).collect::<Vec<_>>() {
                if let Err(WriteError::Task(error)) = end(&mut self.open, &mut self.finished, &partition) {
                    return Err(error);
                }
            }
            self.upload().await?;
            Ok(self.done.iter().map(|(partition, next)| (partition.clone(), *next)).collect())
        })
    }

    fn waits_until(&self) -> Option<String> {
        let rules = &self.settings.rules;
        let time = match &rules.schedule {
            Some(schedule) => format!(", or at most rotate.schedule.interval.ms={}", schedule.interval_ms),
            None => "; set rotate.schedule.interval.ms to close files on a schedule".to_owned(),
        };
        Some(format!("their file has flush.size={} records{time}", rules.records_max))
    }

    fn stop_holding(&mut self) {
        self.ends_files = true;
    }

    fn begin_retry(&mut self) {
        self.stop_holding();
        // A task that read the record again after a restart may have begun a file at the same offset.
        self.settings.names.extension.insert_str(0, "-retry");
    }

    fn offset_use(&self) -> OffsetUse {
        OffsetUse::Files
    }

    fn revoked(&mut self, partitions: &[Partition]) {
        // The next task reads from the first record of the open files, and makes them again.
        self.open.retain(|partition, _| !partitions.contains(partition));
        self.finished.retain(|finished| !partitions.contains(&finished.partition));
        self.done.retain(|partition, _| !partitions.contains(partition));
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;
    use object_store::{ObjectStore as _, ObjectStoreExt as _};
    use ottla_connect_core::KeyValues;
    use ottla_connect_data::topics::Settings;
    use ottla_connect_data::{Field, Kind, Record, Schema, SchemaAndValue, Struct, TimestampType, Value};

    use super::super::{keys, settings::FileSettings};
    use super::*;

    type Files = BTreeMap<String, Vec<u8>>;

    fn sink(store: &std::sync::Arc<InMemory>, pairs: &[(&str, &str)]) -> ObjectSink {
        let common = [("s3.bucket.name", "b"), ("flush.size", "10")];
        let settings: Settings =
            common.iter().chain(pairs).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let values = KeyValues::new(keys::S3_KEYS, &settings).unwrap();
        let settings = FileSettings::read(&values, keys::S3_NAMES, &settings).unwrap();
        ObjectSink::new(settings, Store::new(std::sync::Arc::clone(store)), true, Warnings::default())
    }

    /// Records with two schemas, whose times run through two hours.
    fn records(count: i64) -> Vec<SinkRecord> {
        let schema = |kind| {
            let fields = [
                Field::new("id", Schema::new(Kind::Int64)),
                Field::new("name", Schema::new(kind).optional()),
            ];
            Schema::of_fields(fields).named("row").shared()
        };
        let (texts, numbers) = (schema(Kind::String), schema(Kind::Int32));
        let record = |offset: i64| {
            let (schema, name) = match offset % 7 {
                0 => (&numbers, Value::Int32(5)),
                1 => (&texts, Value::Null),
                _ => (&texts, format!("name {offset}").into()),
            };
            let row = Struct::new(schema.clone(), vec![offset.into(), name]);
            let record = Record {
                topic: "t".into(),
                value: SchemaAndValue::new(schema.clone(), row),
                timestamp: Some(offset * 7_200_000 / count),
                ..Record::default()
            };
            SinkRecord {
                record,
                offset,
                timestamp_type: TimestampType::CreateTime,
                original: ("t".into(), 0),
            }
        };
        (0..count).map(record).collect()
    }

    async fn files(store: &InMemory) -> Files {
        let mut files = Files::new();
        let mut list = store.list(None);
        while let Some(file) = list.try_next().await.unwrap() {
            let bytes = store.get(&file.location).await.unwrap().bytes().await.unwrap();
            files.insert(file.location.to_string(), bytes.to_vec());
        }
        files
    }

    #[tokio::test]
    async fn retry_ends_its_file_at_once_and_replaces_no_other() {
        let (store, json) = (std::sync::Arc::new(InMemory::new()), [("format.class", "JsonFormat")]);
        sink(&store, &json).put(records(10)).await.unwrap();
        let mut retry = sink(&store, &json);
        retry.begin_retry();
        retry.put(records(1)).await.unwrap();
        retry.flush().await.unwrap();
        let names = ["-retry.json", ".json"].map(|end| format!("topics/t/partition=0/t+0+0000000000{end}"));
        assert_eq!(files(&store).await.into_keys().collect::<Vec<_>>(), names);
    }

    /// Writes records in batches of this size. After each so many batches the task dies, and the next one begins at the offset
    /// that was committed two batches before.
    async fn written(pairs: &[(&str, &str)], batch: usize, dies_after: usize) -> Files {
        let records = records(95);
        let store = std::sync::Arc::new(InMemory::new());
        let (mut start, mut committed, mut lives) = (0, 0, 0);
        loop {
            let mut task = sink(&store, pairs);
            for (number, batch) in records[start..].chunks(batch).enumerate() {
                if number == dies_after && lives < 5 {
                    break;
                }
                task.put(batch.to_vec()).await.unwrap();
                if number + 2 < dies_after {
                    let offsets = task.flush().await.unwrap();
                    committed = offsets.first().map_or(committed, |(_, offset)| *offset as usize);
                }
            }
            if lives == 5 || dies_after == usize::MAX {
                return files(&store).await;
            }
            (start, lives) = (committed, lives + 1);
        }
    }

    #[tokio::test]
    async fn repeated_records_make_the_same_files() {
        for pairs in [
            [("format.class", "JsonFormat"), ("s3.compression.type", "gzip")],
            [("format.class", "AvroFormat"), ("partitioner.class", "HourlyPartitioner")],
            [("format.class", "ParquetFormat"), ("rotate.interval.ms", "600000")],
        ] {
            let whole = written(&pairs, 1000, usize::MAX).await;
            assert!(whole.len() >= 9, "{:?}", whole.keys());
            for (batch, dies_after) in [(1, 30), (7, 4), (33, 2)] {
                assert_eq!(written(&pairs, batch, dies_after).await, whole, "{pairs:?}, batches of {batch}");
            }
        }
    }

    #[tokio::test]
    async fn only_offsets_behind_uploaded_files_are_done() {
        let store = std::sync::Arc::new(InMemory::new());
        let mut task = sink(&store, &[("format.class", "JsonFormat")]);
        task.put(records(95)[..9].to_vec()).await.unwrap();
        assert_eq!(task.flush().await.unwrap(), []);
        task.put(records(95)[9..25].to_vec()).await.unwrap();
        assert_eq!(task.flush().await.unwrap(), [(("t".into(), 0), 20)]);
        let names = ["topics/t/partition=0/t+0+0000000000.json", "topics/t/partition=0/t+0+0000000010.json"];
        assert_eq!(files(&store).await.into_keys().collect::<Vec<_>>(), names);
    }

    #[tokio::test]
    async fn null_in_a_field_with_a_default_stays_null() {
        let file = async |format: &str, value: Value| {
            let field = Field::new("state", Schema::new(Kind::String).optional().with_default("new"));
            let schema = Schema::of_fields([field]).shared();
            let mut record = records(1).remove(0);
            record.record.value = SchemaAndValue::new(schema.clone(), Struct::new(schema, vec![value]));
            let store = std::sync::Arc::new(InMemory::new());
            let refused =
                sink(&store, &[("format.class", format), ("flush.size", "1")]).put(vec![record]).await;
            assert_eq!(refused.unwrap(), []);
            files(&store).await
        };
        for format in ["JsonFormat", "AvroFormat", "ParquetFormat"] {
            assert_ne!(file(format, Value::Null).await, file(format, "new".into()).await, "{format}");
        }
    }

    #[tokio::test]
    async fn topic_that_was_created_again_is_named() {
        let mut task = sink(&std::sync::Arc::new(InMemory::new()), &[("format.class", "JsonFormat")]);
        task.put(records(10)).await.unwrap();
        assert_eq!(task.warnings.texts(), [""; 0]);
        task.put(records(1)).await.unwrap();
        assert!(task.warnings.texts()[0].contains("went back from 10 to 0"));
    }

    #[tokio::test]
    async fn refused_records_are_in_no_file() {
        let store = std::sync::Arc::new(InMemory::new());
        let mut task = sink(&store, &[("format.class", "JsonFormat")]);
        let mut records = records(12);
        for index in [4, 5] {
            records[index].record.value = SchemaAndValue::null();
        }
        let refused = task.put(records).await.unwrap();
        let cause =
            "the record has no value; set behavior.on.null.values=ignore to skip such records".to_owned();
        assert_eq!(refused, [4, 5].map(|index| Refused { index, cause: cause.clone() }));
        let files = files(&store).await;
        let text = String::from_utf8(files["topics/t/partition=0/t+0+0000000000.json"].clone()).unwrap();
        let ids: Vec<&str> = text.lines().map(|line| &line[6..line.find(',').unwrap()]).collect();
        assert_eq!(ids, ["0", "1", "2", "3", "6", "7", "8", "9", "10", "11"]);
    }

    #[tokio::test]
    async fn ignored_records_without_a_value_are_done() {
        let store = std::sync::Arc::new(InMemory::new());
        let mut task = sink(&store, &[("format.class", "JsonFormat"), ("behavior.on.null.values", "ignore")]);
        let mut record = records(1).remove(0);
        record.record.value = SchemaAndValue::null();
        task.put(vec![record]).await.unwrap();
        assert_eq!(task.flush().await.unwrap(), [(("t".into(), 0), 1)]);
    }

    #[tokio::test]
    async fn large_files_are_uploaded_in_parts() {
        let store = std::sync::Arc::new(InMemory::new());
        let mut task = sink(&store, &[("format.class", "ByteArrayFormat")]);
        let mut expected = Vec::new();
        for mut record in records(10) {
            let bytes = vec![b'a' + record.offset as u8; 1_500_000];
            expected.extend_from_slice(&bytes);
            expected.push(b'\n');
            record.record.value = SchemaAndValue::schemaless(bytes);
            task.put(vec![record]).await.unwrap();
            let held: usize = task
                .open
                .values_mut()
                .flat_map(|open| &mut open.files)
                .map(|file| file.encoder.ready().len())
                .sum();
            assert!(held <= 5 << 20);
        }
        assert!(files(&store).await["topics/t/partition=0/t+0+0000000000.bin"] == expected);
    }
}
