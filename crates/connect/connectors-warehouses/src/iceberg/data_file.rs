//! A file of Parquet on the node's disk, and what its manifest says about it.

use std::fs::File;
use std::io;
use std::sync::Arc;

use parquet::basic::{Compression, GzipLevel, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::statistics::Statistics;
use parquet::file::writer::SerializedFileWriter;

use super::avro::Datum;
use super::columns::{Group, Layout, Leaf};
use super::manifest::{DATA, file};
use super::metadata::Properties;
use super::partitioning::prefix;
use super::scalar::{Scalar, signed};
use super::schema::Kind;
use super::scratch::Scratch;

/// The id of the column of position deletes that has the path of a data file.
pub(super) const DELETED_PATH: i32 = 2_147_483_546;
/// That of the column with the number of the row.
pub(super) const DELETED_ROW: i32 = 2_147_483_545;

/// The writer keeps figures of each row group in memory, so a file ends with so many.
const GROUPS_MAX: usize = 256;

/// A file that takes row groups.
pub(super) struct OpenFile {
    layout: Arc<Layout>,
    content: i64,
    writer: SerializedFileWriter<File>,
    nans: Vec<i64>,
    pub(super) rows: u32,
}

/// What `write.metadata.metrics.*` lets a manifest tell about a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Metrics {
    None,
    Counts,
    /// Also bounds, with at most so many characters.
    Bounds(usize),
}

/// Keeps the kind of an error of the disk.
pub(super) fn io_error(error: ParquetError) -> io::Error {
    match error {
        ParquetError::External(inner) => inner.downcast().map_or_else(io::Error::other, |inner| *inner),
        other => io::Error::other(other),
    }
}

impl OpenFile {
    pub(super) fn new(
        scratch: &Scratch,
        layout: &Arc<Layout>,
        content: i64,
        properties: &Properties,
    ) -> io::Result<Self> {
        let codec = properties.get("write.parquet.compression-codec").map(|codec| codec.to_ascii_lowercase());
        let compression = match codec.as_deref() {
            Some("uncompressed") => Compression::UNCOMPRESSED,
            Some("snappy") => Compression::SNAPPY,
            Some("gzip") => Compression::GZIP(GzipLevel::default()),
            _ => Compression::ZSTD(ZstdLevel::default()),
        };
        let options = WriterProperties::builder()
            .set_compression(compression)
            // A column with more distinct values gains nothing from a dictionary, and making one is slow.
            .set_dictionary_page_size_limit(32 << 10)
            .set_statistics_enabled(EnabledStatistics::Chunk)
            .set_offset_index_disabled(true)
            // Readers tell by the whole paths which data files a delete file is for.
            .set_statistics_truncate_length((content == DATA).then_some(256));
        let writer =
            SerializedFileWriter::new(scratch.file()?, Arc::clone(&layout.message), options.build().into());
        let nans = vec![0; layout.leaves.len()];
        Ok(Self { layout: Arc::clone(layout), content, writer: writer.map_err(io_error)?, nans, rows: 0 })
    }

    pub(super) fn add(&mut self, group: Group<'_>) -> io::Result<()> {
        self.rows += group.rows;
        self.nans.iter_mut().zip(&group.nans).for_each(|(sum, nans)| *sum += nans);
        let write = || {
            let mut writer = self.writer.next_row_group()?;
            for column in group.columns {
                let Some(mut chunk) = writer.next_column()? else { break };
                column.write(chunk.untyped())?;
                chunk.close()?;
            }
            writer.close().map(drop)
        };
        write().map_err(io_error)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.writer.bytes_written() as u64
    }

    pub(super) fn is_full(&self) -> bool {
        self.writer.flushed_row_groups().len() >= GROUPS_MAX
    }

    /// The file, and its description for a manifest.
    pub(super) fn finish(
        mut self,
        path: &str,
        partition: Datum,
        properties: &Properties,
    ) -> io::Result<(File, Datum)> {
        let footer = self.writer.finish().map_err(io_error)?;
        let start = |chunk: &ColumnChunkMetaData| Datum::Long(chunk.byte_range().0 as i64);
        let splits = footer.row_groups().iter().filter_map(|group| group.columns().first().map(start));
        let mut fields = vec![
            (file::CONTENT, self.content.into()),
            (file::PATH, path.into()),
            (file::FORMAT, "PARQUET".into()),
            (file::PARTITION, partition),
            (file::ROWS, i64::from(self.rows).into()),
            (file::BYTES, (self.bytes() as i64).into()),
            (file::SPLITS, Datum::List(splits.collect())),
        ];
        let columns: Vec<_> =
            (0..self.layout.leaves.len()).map(|place| self.figures(&footer, place, properties)).collect();
        let maps = [file::COLUMN_BYTES, file::VALUES, file::NULLS, file::NANS, file::LOWER, file::UPPER];
        for (place, (id, key)) in maps.into_iter().enumerate() {
            let entry = |(leaf, figures): (&Leaf, &[Option<Datum>; 6])| {
                Some(Datum::Record(vec![
                    (key, i64::from(leaf.id).into()),
                    (key + 1, figures[place].clone()?),
                ]))
            };
            fields
                .push((id, Datum::List(self.layout.leaves.iter().zip(&columns).filter_map(entry).collect())));
        }
        Ok((self.writer.inner().try_clone()?, Datum::Record(fields)))
    }

    /// The bytes of a column, its values, nulls and NaNs, and its two bounds.
    fn figures(&self, footer: &ParquetMetaData, place: usize, properties: &Properties) -> [Option<Datum>; 6] {
        let leaf = &self.layout.leaves[place];
        let chunks = || footer.row_groups().iter().map(|group| group.column(place));
        let bytes = Some(Datum::Long(chunks().map(ColumnChunkMetaData::compressed_size).sum()));
        let metrics = if self.content == DATA {
            Metrics::of(properties, &leaf.name)
        } else {
            Metrics::Bounds(usize::MAX)
        };
        if metrics == Metrics::None || leaf.is_repeated() {
            return [bytes, None, None, None, None, None];
        }
        let nulls: Option<u64> = chunks().map(|chunk| chunk.statistics()?.null_count_opt()).sum();
        let nans = matches!(leaf.kind, Kind::Float | Kind::Double).then_some(self.nans[place]);
        let ends = chunks().filter_map(|chunk| ends(&leaf.kind, chunk.statistics()?));
        let lesser = |one, other| if other < one { other } else { one };
        let greater = |one, other| if other > one { other } else { one };
        let (lower, upper) =
            match (metrics, ends.reduce(|all, one| (lesser(all.0, one.0), greater(all.1, one.1)))) {
                // Readers do not agree on the order of UUIDs.
                (Metrics::Bounds(length), Some((lower, upper))) if leaf.kind != Kind::Uuid => {
                    (Some(lower_bound(&leaf.kind, lower, length)), upper_bound(&leaf.kind, upper, length))
                }
                _ => (None, None),
            };
        let counts = [Some(self.rows.into()), nulls.map(|nulls| nulls as i64), nans]
            .map(|count| count.map(Datum::Long));
        let [values, nulls, nans] = counts;
        [bytes, values, nulls, nans, lower.map(Datum::Bytes), upper.map(Datum::Bytes)]
    }
}

impl Metrics {
    fn of(properties: &Properties, column: &str) -> Self {
        let own = properties.get(&format!("write.metadata.metrics.column.{column}"));
        let mode = own
            .or_else(|| properties.get("write.metadata.metrics.default"))
            .map(|mode| mode.to_ascii_lowercase());
        match mode.as_deref().unwrap_or_default() {
            "none" => Self::None,
            "counts" => Self::Counts,
            "full" => Self::Bounds(usize::MAX),
            mode => {
                let length =
                    mode.strip_prefix("truncate(").and_then(|rest| rest.strip_suffix(')')?.parse().ok());
                Self::Bounds(length.unwrap_or(16))
            }
        }
    }
}

/// The least and the greatest value of a row group, without NaN.
fn ends<'a>(kind: &Kind, statistics: &'a Statistics) -> Option<(Scalar<'a>, Scalar<'a>)> {
    let is_decimal = matches!(kind, Kind::Decimal { .. });
    let value = |bytes: &'a [u8]| {
        let number =
            |number: i64| if is_decimal { Scalar::Decimal(number.into()) } else { Scalar::Integer(number) };
        let float = |number: f64| (!number.is_nan()).then_some(Scalar::Float(number));
        match statistics {
            Statistics::Boolean(_) => Some(Scalar::Boolean(bytes != [0])),
            Statistics::Int32(_) => Some(number(i32::from_le_bytes(bytes.try_into().ok()?).into())),
            Statistics::Int64(_) => Some(number(i64::from_le_bytes(bytes.try_into().ok()?))),
            Statistics::Float(_) => float(f32::from_le_bytes(bytes.try_into().ok()?).into()),
            Statistics::Double(_) => float(f64::from_le_bytes(bytes.try_into().ok()?)),
            _ if is_decimal => Some(Scalar::Decimal(signed(bytes))),
            _ => Some(Scalar::Bytes(bytes)),
        }
    };
    Some((value(statistics.min_bytes_opt()?)?, value(statistics.max_bytes_opt()?)?))
}

fn lower_bound(kind: &Kind, least: Scalar<'_>, length: usize) -> Vec<u8> {
    match (least, kind) {
        (Scalar::Bytes(bytes), Kind::String | Kind::Binary) => prefix(kind, bytes, length).into(),
        _ => least.bound(kind),
    }
}

/// A value that is cut must grow at its end. None if it cannot.
fn upper_bound(kind: &Kind, greatest: Scalar<'_>, length: usize) -> Option<Vec<u8>> {
    let mut cut = lower_bound(kind, greatest, length);
    if !matches!(greatest, Scalar::Bytes(bytes) if cut.len() < bytes.len()) {
        return Some(cut);
    }
    if *kind == Kind::Binary {
        cut.truncate(cut.iter().rposition(|byte| *byte < u8::MAX)? + 1);
        *cut.last_mut()? += 1;
        return Some(cut);
    }
    let mut text = String::from_utf8(cut).ok()?;
    loop {
        if let Some(next) = (text.pop()?..=char::MAX).nth(1) {
            text.push(next);
            return Some(text.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::iceberg::schema::Field;
    use crate::tables::Cell;

    #[test]
    fn upper_bound_of_a_long_value_is_greater() {
        let text =
            |text: &str| upper_bound(&Kind::String, Scalar::Bytes(text.as_bytes()), 2).map(String::from_utf8);
        assert_eq!(text("aä"), Some(Ok("aä".to_owned())));
        assert_eq!(text("aäa"), Some(Ok("aå".to_owned())));
        assert_eq!(text("a\u{d7ff}a"), Some(Ok("a\u{e000}".to_owned())));
        assert_eq!(text("a\u{10ffff}a"), Some(Ok("b".to_owned())));
        assert_eq!(upper_bound(&Kind::Binary, Scalar::Bytes(&[1, 255, 0]), 2), Some(vec![2]));
        assert_eq!(upper_bound(&Kind::Binary, Scalar::Bytes(&[255, 255, 0]), 2), None);
    }

    #[test]
    fn figures_cover_all_row_groups() {
        let optional = |id, name, kind| Field { is_required: false, ..Field::required(id, name, kind) };
        let fields = [
            optional(1, "price", Kind::Decimal { precision: 20, scale: 1 }),
            optional(2, "ratio", Kind::Double),
            optional(3, "secret", Kind::String),
        ];
        let layout = Arc::new(Layout::new(&fields).unwrap());
        let properties =
            Properties::from([("write.metadata.metrics.column.secret".to_owned(), "counts".to_owned())]);
        let mut open =
            OpenFile::new(&Scratch(std::env::temp_dir().into()), &layout, DATA, &properties).unwrap();
        for rows in [&[("0.1", f64::NAN)][..], &[("-0.2", 2.5), ("30.0", f64::NAN)], &[("", -1.0)]] {
            let mut group = layout.group();
            for (price, ratio) in rows {
                let price = if price.is_empty() { Cell::Null } else { Cell::Decimal((*price).to_owned()) };
                group.add(&[price, Cell::Float(*ratio), Cell::Text("x".to_owned())]).unwrap();
            }
            open.add(group).unwrap();
        }
        let (written, described) = open.finish("p", Datum::Record(Vec::new()), &properties).unwrap();
        assert_eq!(described.long(file::BYTES), Some(written.metadata().unwrap().len() as i64));
        let figures = |(id, key): (i32, i32)| {
            let Datum::List(entries) = described.field(id) else { panic!() };
            entries.iter().map(|entry| entry.field(key + 1).clone()).collect::<Vec<_>>()
        };
        assert_eq!(figures(file::NULLS), [1, 0, 0].map(Datum::Long));
        assert_eq!(figures(file::NANS), [Datum::Long(2)]);
        assert_eq!(figures(file::LOWER), [vec![254], (-1_f64).to_le_bytes().into()].map(Datum::Bytes));
        assert_eq!(figures(file::UPPER), [vec![1, 44], 2.5_f64.to_le_bytes().into()].map(Datum::Bytes));
    }
}
