//! Reads a few columns of a file of Parquet: the keys of a data file, or position deletes.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use ottla_connect_core::TaskError;
use parquet::basic::{LogicalType, TimeType, TimeUnit, TimestampType};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};

use super::data_file::io_error;
use super::scalar::{Scalar, signed};
use super::schema::{Field, Kind};
use super::scratch::Scratch;
use super::storage::Storage;

/// So much of a file's end is fetched at first. It has the footer, and all of a small file.
const TAIL_BYTES: u64 = if cfg!(test) { 16 } else { 256 << 10 };
/// Fewer bytes between two columns are cheaper than another request.
const GAP_BYTES: u64 = if cfg!(test) { 0 } else { 256 << 10 };
const REQUEST_BYTES: u64 = 4 << 20;
/// So many rows are decoded at once.
const STEP_ROWS: usize = if cfg!(test) { 3 } else { 4096 };

/// A copy of a file that has holes in place of the other columns.
pub(super) struct Extract {
    reader: SerializedFileReader<File>,
    /// Each field with its column. A file from before the field was added has none.
    columns: Vec<(Kind, Option<usize>)>,
}

/// Values of a column.
#[derive(Default)]
struct Step {
    numbers: Vec<Scalar<'static>>,
    bytes: Vec<Option<bytes::Bytes>>,
}

impl Extract {
    pub(super) async fn fetch(
        storage: &mut Storage,
        scratch: &Scratch,
        (path, size): (&str, u64),
        fields: &[Field],
    ) -> Result<Self, TaskError> {
        let disk = |error: io::Error| scratch.failed(&error);
        let copy = scratch.file().map_err(disk)?;
        let mut fetch = async |range: Range<u64>| {
            for mut start in range.clone().step_by(REQUEST_BYTES as usize) {
                for piece in storage.get_range(path, start..range.end.min(start + REQUEST_BYTES)).await? {
                    copy.write_all_at(&piece, start).map_err(disk)?;
                    start += piece.len() as u64;
                }
            }
            Ok::<_, TaskError>(())
        };
        let tail = size.saturating_sub(TAIL_BYTES);
        fetch(tail..size).await?;
        let mut length = [0; 4];
        copy.read_exact_at(&mut length, size.saturating_sub(8)).map_err(|error| unreadable(path, &error))?;
        fetch(size.saturating_sub(8 + u64::from(u32::from_le_bytes(length)))..tail).await?;
        let extract = copy
            .try_clone()
            .and_then(|copy| Self::open(copy, fields))
            .map_err(|error| unreadable(path, &error))?;
        for range in extract.ranges() {
            fetch(range.start..range.end.min(tail)).await?;
        }
        Ok(extract)
    }

    pub(super) fn open(file: File, fields: &[Field]) -> io::Result<Self> {
        let reader = SerializedFileReader::new(file).map_err(io_error)?;
        let all = reader.metadata().file_metadata().schema_descr().columns();
        let id = |column: &ColumnDescPtr| {
            let about = column.self_type().get_basic_info();
            about.has_id().then(|| about.id())
        };
        let mut columns = Vec::new();
        for field in fields {
            // Files that were made without Iceberg have only names.
            let place = if all.iter().any(|column| id(column).is_some()) {
                all.iter().position(|column| id(column) == Some(field.id))
            } else {
                let named = all.iter().position(|column| column.path().string() == field.name);
                Some(named.ok_or_else(|| {
                    io::Error::other(format!("it has no field IDs, and no column named {}", field.name))
                })?)
            };
            columns.push((field.kind.clone(), place));
        }
        Ok(Self { reader, columns })
    }

    fn ranges(&self) -> Vec<Range<u64>> {
        let places = || self.columns.iter().filter_map(|(_, place)| *place);
        let groups = self.reader.metadata().row_groups().iter();
        let mut chunks: Vec<_> =
            groups.flat_map(|group| places().map(|place| group.column(place).byte_range())).collect();
        chunks.sort_unstable();
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for (start, length) in chunks {
            match ranges.last_mut() {
                Some(last) if start <= last.end + GAP_BYTES => last.end = start + length,
                _ => ranges.push(start..start + length),
            }
        }
        ranges
    }

    /// Calls `visit` with the values of each row.
    pub(super) fn read(&self, mut visit: impl FnMut(&[Scalar<'_>]) -> io::Result<()>) -> io::Result<()> {
        for number in 0..self.reader.num_row_groups() {
            let group = self.reader.get_row_group(number).map_err(io_error)?;
            let open = |place: usize| {
                Ok((group.get_column_reader(place)?, group.metadata().column(place).column_descr()))
            };
            let readers = self.columns.iter().map(|(_, place)| place.map(open).transpose().map_err(io_error));
            let mut readers = readers.collect::<io::Result<Vec<_>>>()?;
            let mut left = group.metadata().num_rows() as usize;
            while left > 0 {
                let rows = left.min(STEP_ROWS);
                left -= rows;
                let step = |reader: &mut Option<(ColumnReader, &ColumnDescriptor)>| match reader {
                    Some((reader, column)) => Step::read(reader, column, rows),
                    None => Ok(Step::default()),
                };
                let steps = readers.iter_mut().map(step).collect::<io::Result<Vec<_>>>()?;
                let mut values = Vec::with_capacity(steps.len());
                for row in 0..rows {
                    values.clear();
                    values.extend(
                        steps.iter().zip(&self.columns).map(|(step, (kind, _))| step.value(kind, row)),
                    );
                    visit(&values)?;
                }
            }
        }
        Ok(())
    }
}

/// An error about a file of the table, or about the node's disk.
pub(super) fn unreadable(path: &str, error: &io::Error) -> TaskError {
    TaskError::retriable(format!("cannot read the keys in {path}: {error}"))
}

impl Step {
    fn read(reader: &mut ColumnReader, column: &ColumnDescriptor, rows: usize) -> io::Result<Self> {
        let (factor, divisor) = match column.logical_type_ref() {
            Some(
                LogicalType::Timestamp(TimestampType { unit, .. }) | LogicalType::Time(TimeType { unit, .. }),
            ) => match unit {
                TimeUnit::MILLIS => (1000, 1),
                TimeUnit::MICROS => (1, 1),
                TimeUnit::NANOS => (1, 1000),
            },
            _ => (1, 1),
        };
        let integer = |number: i64| Scalar::Integer(number.wrapping_mul(factor).div_euclid(divisor));
        let numbers = |numbers: Vec<Option<Scalar<'static>>>| Self {
            numbers: numbers.into_iter().map(|number| number.unwrap_or(Scalar::Null)).collect(),
            bytes: Vec::new(),
        };
        let bytes = |bytes| Self { numbers: Vec::new(), bytes };
        Ok(match reader {
            ColumnReader::BoolColumnReader(reader) => numbers(values(reader, column, rows, Scalar::Boolean)?),
            ColumnReader::Int32ColumnReader(reader) => {
                numbers(values(reader, column, rows, |value| integer(value.into()))?)
            }
            ColumnReader::Int64ColumnReader(reader) => numbers(values(reader, column, rows, integer)?),
            ColumnReader::Int96ColumnReader(reader) => {
                numbers(values(reader, column, rows, |value| Scalar::Integer(value.to_micros()))?)
            }
            ColumnReader::FloatColumnReader(reader) => {
                numbers(values(reader, column, rows, |value| Scalar::Float(value.into()))?)
            }
            ColumnReader::DoubleColumnReader(reader) => numbers(values(reader, column, rows, Scalar::Float)?),
            ColumnReader::ByteArrayColumnReader(reader) => {
                bytes(values(reader, column, rows, bytes::Bytes::from_owner)?)
            }
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                bytes(values(reader, column, rows, bytes::Bytes::from_owner)?)
            }
        })
    }

    fn value(&self, kind: &Kind, row: usize) -> Scalar<'_> {
        match (self.bytes.get(row), kind) {
            (Some(Some(bytes)), Kind::Decimal { .. }) => Scalar::Decimal(signed(bytes)),
            (Some(Some(bytes)), _) => Scalar::Bytes(bytes),
            _ => self.numbers.get(row).copied().unwrap_or(Scalar::Null),
        }
    }
}

fn values<T: DataType, V>(
    reader: &mut ColumnReaderImpl<T>,
    column: &ColumnDescriptor,
    rows: usize,
    convert: impl Fn(T::T) -> V,
) -> io::Result<Vec<Option<V>>> {
    let (mut levels, mut present) = (Vec::new(), Vec::new());
    let (read, ..) = reader.read_records(rows, Some(&mut levels), None, &mut present).map_err(io_error)?;
    if read != rows {
        return Err(io::Error::other(format!("the column {} has too few rows", column.name())));
    }
    let mut present = present.into_iter().map(convert);
    let is_present = |row: usize| levels.get(row).is_none_or(|level| *level == column.max_def_level());
    Ok((0..rows).map(|row| if is_present(row) { present.next() } else { None }).collect())
}
