//! Manifests, which list files, and the manifest list of a snapshot.

use serde_json::{Value as Json, json};

use super::avro::{Datum, FileWriter, read_file};
use super::partitioning::{PartitionField, Spec};
use super::scalar::{Scalar, decimal_bytes};
use super::schema::{Kind, Schema};

/// The ids of the fields that describe a data file or a delete file.
pub(super) mod file {
    pub(crate) const CONTENT: i32 = 134;
    pub(crate) const PATH: i32 = 100;
    pub(crate) const FORMAT: i32 = 101;
    pub(crate) const PARTITION: i32 = 102;
    pub(crate) const ROWS: i32 = 103;
    pub(crate) const BYTES: i32 = 104;
    pub(crate) const SPLITS: i32 = 132;
    // Maps from columns to figures, each with the id of its keys. That of its values is the next one.
    pub(crate) const COLUMN_BYTES: (i32, i32) = (108, 117);
    pub(crate) const VALUES: (i32, i32) = (109, 119);
    pub(crate) const NULLS: (i32, i32) = (110, 121);
    pub(crate) const NANS: (i32, i32) = (137, 138);
    pub(crate) const LOWER: (i32, i32) = (125, 126);
    pub(crate) const UPPER: (i32, i32) = (128, 129);
}

/// The `content` of a data file, and of a manifest with such files.
pub(super) const DATA: i64 = 0;
/// That of a file with position deletes, and of a manifest with any deletes.
pub(super) const DELETES: i64 = 1;

const STATUS: i32 = 0;
const SNAPSHOT: i32 = 1;
const FILE: i32 = 2;
const SEQUENCE: i32 = 3;
const FILE_SEQUENCE: i32 = 4;

const MANIFEST_PATH: i32 = 500;
const MANIFEST_BYTES: i32 = 501;
const MANIFEST_SPEC: i32 = 502;
const MANIFEST_SNAPSHOT: i32 = 503;
const MANIFEST_PARTITIONS: i32 = 507;
const MANIFEST_SEQUENCE: i32 = 515;
const MANIFEST_SEQUENCE_MIN: i32 = 516;
const MANIFEST_CONTENT: i32 = 517;
const MANIFEST_KEY: i32 = 519;
/// For each [`Status`], the fields with the number of files and of their rows.
const MANIFEST_COUNTS: [(i32, i32); 3] = [(505, 513), (504, 512), (506, 514)];

/// What the snapshot that wrote a manifest did with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// Which snapshot is being written.
#[derive(Debug, Clone, Copy)]
pub(super) struct Version {
    pub(super) snapshot: i64,
    pub(super) sequence: i64,
}

/// An entry of a manifest list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Manifest(Datum);

/// A file that belongs to the table, with all that it inherits from its manifest.
#[derive(Debug, Clone)]
pub(super) struct Entry(Datum);

impl Manifest {
    pub(super) fn path(&self) -> &str {
        self.0.text(MANIFEST_PATH)
    }

    pub(super) fn bytes(&self) -> i64 {
        self.number(MANIFEST_BYTES)
    }

    pub(super) fn spec(&self) -> i32 {
        self.number(MANIFEST_SPEC) as i32
    }

    pub(super) fn content(&self) -> i64 {
        self.number(MANIFEST_CONTENT)
    }

    /// The snapshot that wrote it.
    pub(super) fn version(&self) -> Version {
        Version { snapshot: self.number(MANIFEST_SNAPSHOT), sequence: self.number(MANIFEST_SEQUENCE) }
    }

    /// False if it only notes which files a snapshot has removed.
    pub(super) fn has_files(&self) -> bool {
        MANIFEST_COUNTS[..2].iter().any(|(files, _)| self.0.long(*files) != Some(0))
    }

    fn number(&self, id: i32) -> i64 {
        self.0.long(id).unwrap_or_default()
    }

    /// Calls `visit` with each of its files that is not deleted.
    pub(super) fn read(
        &self,
        bytes: &[u8],
        mut visit: impl FnMut(Entry) -> Result<(), String>,
    ) -> Result<(), String> {
        let Version { snapshot, sequence } = self.version();
        read_file(bytes, |mut entry| {
            let status = entry.long(STATUS);
            if status == Some(Status::Deleted as i64) {
                return Ok(());
            }
            entry.set(SNAPSHOT, entry.long(SNAPSHOT).unwrap_or(snapshot));
            entry.set(SEQUENCE, entry.long(SEQUENCE).unwrap_or(sequence));
            if status == Some(Status::Added as i64) {
                entry.set(FILE_SEQUENCE, entry.long(FILE_SEQUENCE).unwrap_or(sequence));
            }
            // Format 1 has only data.
            if entry.field(FILE).long(file::CONTENT).is_none() {
                let mut described = entry.field(FILE).clone();
                described.set(file::CONTENT, DATA);
                entry.set(FILE, described);
            }
            visit(Entry(entry))
        })
    }
}

impl Entry {
    /// A file that this snapshot adds. It inherits the snapshot's sequence number.
    pub(super) fn added(file: Datum, version: Version) -> Self {
        Self(Datum::Record(vec![(SNAPSHOT, version.snapshot.into()), (FILE, file)]))
    }

    /// See [`file`].
    pub(super) fn file(&self) -> &Datum {
        self.0.field(FILE)
    }

    /// No snapshot with a lower sequence number has the file.
    pub(super) fn sequence(&self) -> i64 {
        self.0.long(SEQUENCE).unwrap_or_default()
    }
}

/// A manifest that is being written.
pub(super) struct ManifestWriter {
    file: FileWriter,
    spec: Spec,
    content: i64,
    version: Version,
    sequence_min: i64,
    /// As [`MANIFEST_COUNTS`].
    counts: [(i64, i64); 3],
    ranges: Vec<Range>,
}

/// The values of a partition field in a manifest.
#[derive(Debug, Clone, Default)]
struct Range {
    has_null: bool,
    has_nan: bool,
    /// The partitions with the lowest and the highest one.
    ends: Option<(Datum, Datum)>,
}

impl ManifestWriter {
    pub(super) fn new(schema: &Schema, spec: &Spec, content: i64, version: Version) -> Result<Self, String> {
        let metadata = [
            ("schema", &*schema.json().to_string()),
            ("schema-id", &*schema.id.to_string()),
            ("partition-spec", &*spec.fields_json().to_string()),
            ("partition-spec-id", &*spec.id.to_string()),
            ("format-version", "2"),
            ("content", if content == DATA { "data" } else { "deletes" }),
        ];
        Ok(Self {
            file: FileWriter::new(&entry_schema(spec).to_string(), &metadata)?,
            spec: spec.clone(),
            content,
            version,
            sequence_min: version.sequence,
            counts: Default::default(),
            ranges: vec![Range::default(); spec.fields.len()],
        })
    }

    pub(super) fn add(&mut self, status: Status, Entry(mut entry): Entry) -> Result<(), String> {
        entry.set(STATUS, status as i64);
        match status {
            Status::Deleted => entry.set(SNAPSHOT, self.version.snapshot),
            _ => self.sequence_min = self.sequence_min.min(entry.long(SEQUENCE).unwrap_or(i64::MAX)),
        }
        let (files, rows) = &mut self.counts[status as usize];
        *files += 1;
        *rows += entry.field(FILE).long(file::ROWS).unwrap_or_default();
        for (range, field) in self.ranges.iter_mut().zip(&self.spec.fields) {
            range.add(field, entry.field(FILE).field(file::PARTITION));
        }
        self.file.add(&entry)
    }

    /// The bytes for this path, and the entry of the manifest list.
    pub(super) fn finish(self, path: &str) -> Result<(Vec<u8>, Manifest), String> {
        let bytes = self.file.finish()?;
        let ranges = self.ranges.iter().zip(&self.spec.fields).map(|(range, field)| range.summary(field));
        let mut fields = vec![
            (MANIFEST_PATH, path.into()),
            (MANIFEST_BYTES, (bytes.len() as i64).into()),
            (MANIFEST_SPEC, i64::from(self.spec.id).into()),
            (MANIFEST_CONTENT, self.content.into()),
            (MANIFEST_SEQUENCE, self.version.sequence.into()),
            (MANIFEST_SEQUENCE_MIN, self.sequence_min.into()),
            (MANIFEST_SNAPSHOT, self.version.snapshot.into()),
            (MANIFEST_PARTITIONS, Datum::List(ranges.collect())),
        ];
        for ((files_id, rows_id), (files, rows)) in MANIFEST_COUNTS.into_iter().zip(self.counts) {
            fields.extend([(files_id, files.into()), (rows_id, rows.into())]);
        }
        Ok((bytes, Manifest(Datum::Record(fields))))
    }
}

impl Range {
    fn add(&mut self, field: &PartitionField, partition: &Datum) {
        match (field.value(partition), &mut self.ends) {
            (Scalar::Null, _) => self.has_null = true,
            (Scalar::Float(number), _) if number.is_nan() => self.has_nan = true,
            (_, None) => self.ends = Some((partition.clone(), partition.clone())),
            (value, Some((lowest, _))) if value < field.value(lowest) => *lowest = partition.clone(),
            (value, Some((_, highest))) if value > field.value(highest) => *highest = partition.clone(),
            _ => {}
        }
    }

    fn summary(&self, field: &PartitionField) -> Datum {
        let bound = |partition| Datum::Bytes(field.value(partition).bound(field.kind()));
        let mut fields = vec![(509, Datum::Boolean(self.has_null)), (518, Datum::Boolean(self.has_nan))];
        fields.extend(
            self.ends.iter().flat_map(|(lowest, highest)| [(510, bound(lowest)), (511, bound(highest))]),
        );
        Datum::Record(fields)
    }
}

/// The manifests of a snapshot.
pub(super) fn read_list(bytes: &[u8]) -> Result<Vec<Manifest>, String> {
    let mut manifests = Vec::new();
    read_file(bytes, |mut manifest| {
        // Format 1 lacks them.
        for id in [MANIFEST_CONTENT, MANIFEST_SEQUENCE, MANIFEST_SEQUENCE_MIN] {
            manifest.set(id, manifest.long(id).unwrap_or_default());
        }
        manifests.push(Manifest(manifest));
        Ok(())
    })?;
    Ok(manifests)
}

pub(super) fn write_list(
    manifests: &[Manifest],
    version: Version,
    parent: Option<i64>,
) -> Result<Vec<u8>, String> {
    let metadata = [
        ("snapshot-id", &*version.snapshot.to_string()),
        ("parent-snapshot-id", &*json!(parent).to_string()),
        ("sequence-number", &*version.sequence.to_string()),
        ("format-version", "2"),
    ];
    let mut writer = FileWriter::new(&list_schema().to_string(), &metadata)?;
    manifests.iter().try_for_each(|manifest| writer.add(&manifest.0))?;
    writer.finish()
}

fn required(id: i32, name: &str, kind: impl Into<Json>) -> Json {
    json!({ "name": name, "type": kind.into(), "field-id": id })
}

fn optional(id: i32, name: &str, kind: impl Into<Json>) -> Json {
    json!({ "name": name, "type": ["null", kind.into()], "default": null, "field-id": id })
}

fn record(name: &str, fields: impl IntoIterator<Item = Json>) -> Json {
    json!({ "type": "record", "name": name, "fields": fields.into_iter().collect::<Json>() })
}

fn list(id: i32, items: impl Into<Json>) -> Json {
    json!({ "type": "array", "items": items.into(), "element-id": id })
}

fn figures((id, key): (i32, i32), name: &str, kind: &str) -> Json {
    let entry = record(
        &format!("k{key}_v{}", key + 1),
        [required(key, "key", "int"), required(key + 1, "value", kind)],
    );
    optional(id, name, json!({ "type": "array", "logicalType": "map", "items": entry }))
}

fn partition_schema(field: &PartitionField) -> Json {
    let fixed = |size: usize| json!({ "type": "fixed", "name": format!("fixed_{}", field.id), "size": size });
    let kind = match field.kind() {
        Kind::Date => json!({ "type": "int", "logicalType": "date" }),
        Kind::Time => json!({ "type": "long", "logicalType": "time-micros" }),
        kind @ (Kind::Timestamp | Kind::Zoned) => {
            json!({ "type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": *kind == Kind::Zoned })
        }
        Kind::Decimal { precision, scale } => json!({
            "type": "fixed", "name": format!("decimal_{}", field.id), "size": decimal_bytes(*precision),
            "logicalType": "decimal", "precision": precision, "scale": scale,
        }),
        Kind::Uuid => {
            json!({ "type": "fixed", "name": format!("uuid_{}", field.id), "size": 16, "logicalType": "uuid" })
        }
        Kind::Fixed(size) => fixed(*size),
        Kind::Binary => "bytes".into(),
        same => same.json(),
    };
    let allowed = |(place, sign): (usize, char)| match sign {
        '0'..='9' if place == 0 => format!("_{sign}"),
        '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => sign.to_string(),
        _ => format!("_x{:X}", u32::from(sign)),
    };
    optional(field.id, &field.name.char_indices().map(allowed).collect::<String>(), kind)
}

fn entry_schema(spec: &Spec) -> Json {
    let described = [
        required(file::CONTENT, "content", "int"),
        required(file::PATH, "file_path", "string"),
        required(file::FORMAT, "file_format", "string"),
        required(file::PARTITION, "partition", record("r102", spec.fields.iter().map(partition_schema))),
        required(file::ROWS, "record_count", "long"),
        required(file::BYTES, "file_size_in_bytes", "long"),
        figures(file::COLUMN_BYTES, "column_sizes", "long"),
        figures(file::VALUES, "value_counts", "long"),
        figures(file::NULLS, "null_value_counts", "long"),
        figures(file::NANS, "nan_value_counts", "long"),
        figures(file::LOWER, "lower_bounds", "bytes"),
        figures(file::UPPER, "upper_bounds", "bytes"),
        optional(131, "key_metadata", "bytes"),
        optional(file::SPLITS, "split_offsets", list(133, "long")),
        optional(135, "equality_ids", list(136, "int")),
        optional(140, "sort_order_id", "int"),
        optional(143, "referenced_data_file", "string"),
    ];
    let fields = [
        required(STATUS, "status", "int"),
        optional(SNAPSHOT, "snapshot_id", "long"),
        optional(SEQUENCE, "sequence_number", "long"),
        optional(FILE_SEQUENCE, "file_sequence_number", "long"),
        required(FILE, "data_file", record("r2", described)),
    ];
    record("manifest_entry", fields)
}

fn list_schema() -> Json {
    let [existing, added, deleted] = MANIFEST_COUNTS;
    let range = [
        required(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let fields = [
        required(MANIFEST_PATH, "manifest_path", "string"),
        required(MANIFEST_BYTES, "manifest_length", "long"),
        required(MANIFEST_SPEC, "partition_spec_id", "int"),
        required(MANIFEST_CONTENT, "content", "int"),
        required(MANIFEST_SEQUENCE, "sequence_number", "long"),
        required(MANIFEST_SEQUENCE_MIN, "min_sequence_number", "long"),
        required(MANIFEST_SNAPSHOT, "added_snapshot_id", "long"),
        required(added.0, "added_files_count", "int"),
        required(existing.0, "existing_files_count", "int"),
        required(deleted.0, "deleted_files_count", "int"),
        required(added.1, "added_rows_count", "long"),
        required(existing.1, "existing_rows_count", "long"),
        required(deleted.1, "deleted_rows_count", "long"),
        optional(MANIFEST_PARTITIONS, "partitions", list(508, record("r508", range))),
        optional(MANIFEST_KEY, "key_metadata", "bytes"),
    ];
    record("manifest_file", fields)
}
