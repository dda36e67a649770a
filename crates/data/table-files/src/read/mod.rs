//! Reads a file as records, in two passes: the first finds what cells mean and what is wrong, the second converts them.

mod columns;
mod delimited;
mod grid;
mod header;
mod json;
mod parquet;
mod text;
mod times;
mod workbook;

use std::fs::File;
use std::io::{self, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::SystemTime;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use ottla_schema::Json;

use self::grid::Grid;
use self::text::TextFile;
use crate::cell::text_of;
use crate::{DateOrder, DecimalMark};

/// The longest row in bytes. Without a limit, one quote too many would load the rest of a file.
const ROW_BYTES_MAX: usize = 16 << 20;

/// What a file does not tell by itself. Errors name these as the options of `ottla produce`.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// The column with the keys of the records.
    pub key: Option<String>,
    /// The column with the timestamps of the records.
    pub time: Option<String>,
    /// The zone of timestamps that name none.
    pub time_zone: Option<TimeZone>,
    /// The sheet of a workbook.
    pub sheet: Option<String>,
    /// The encoding of a text, by a label such as `windows-1252`.
    pub encoding: Option<String>,
    /// The ASCII character between fields.
    pub delimiter: Option<u8>,
    /// The decimal mark of all columns.
    pub decimal_mark: Option<DecimalMark>,
    /// The order of all dates with slashes or hyphens.
    pub date_order: Option<DateOrder>,
    /// The line with the names of the columns, from 1.
    pub header_line: Option<u64>,
    /// The names of the columns, if the file has none.
    pub column_names: Vec<String>,
    /// The last line that is read.
    pub last_line: Option<u64>,
    /// Texts that stand for null.
    pub nulls: Vec<String>,
    /// Columns that are text, whatever they look like.
    pub text_columns: Vec<String>,
    /// Columns that are numbers, whatever they look like.
    pub number_columns: Vec<String>,
    /// The most bytes that key and value of a record may have together.
    pub record_bytes_max: Option<usize>,
}

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file cannot be opened or read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The content is wrong or ambiguous. The message names the place, the cause and the remedy.
    #[error("{0}")]
    Refused(String),
}

/// The record that a row stands for.
#[derive(Debug, PartialEq, Eq)]
pub struct Record {
    /// The text of the key's column, unless that is null.
    pub key: Option<String>,
    /// An object of JSON.
    pub value: String,
    /// The moment in the time's column.
    pub time: Option<Timestamp>,
}

/// How far a pass through a file is, for another thread to show.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<AtomicU64>);

impl Progress {
    /// From 0 to 100.
    pub fn percent(&self) -> u64 {
        self.0.load(Relaxed)
    }

    fn set(&self, done: u64, all: u64) {
        self.0.store((done.saturating_mul(100) / all.max(1)).min(100), Relaxed);
    }
}

/// A file whose rows are all known to give records.
///
/// Memory does not grow with the file, except for workbooks: `.xlsx` keeps its distinct texts, the others their cells.
pub struct TableFile {
    path: PathBuf,
    version: Version,
    options: ReadOptions,
    source: Source,
    progress: Progress,
    /// The number of records.
    pub records: u64,
    /// The oldest timestamp of the records.
    pub oldest_time: Option<Timestamp>,
    /// What the reader has assumed or left out, for the user.
    pub notes: Vec<String>,
}

/// The length of a file and the time of its last change.
type Version = (u64, Option<SystemTime>);

enum Source {
    Grid(Box<Grid>),
    Json(TextFile),
    Parquet,
}

/// Whether a pass goes on.
type Flow = Result<ControlFlow<()>, ReadError>;
const GO_ON: Flow = Ok(ControlFlow::Continue(()));

/// Where a row is, for errors.
#[derive(Clone, Copy, Debug)]
enum Place {
    Line(u64),
    Row(u64),
}

impl Place {
    fn refuse(self, why: impl std::fmt::Display) -> ReadError {
        ReadError::Refused(match self {
            Self::Line(number) => format!("line {number}: {why}"),
            Self::Row(number) => format!("row {number}: {why}"),
        })
    }
}

impl TableFile {
    /// Reads the whole file to find its format and the types of its columns.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or a row is wrong or ambiguous.
    pub fn check(path: &Path, options: ReadOptions, progress: Progress) -> Result<Self, ReadError> {
        let version = version(path)?;
        let mut notes = Vec::new();
        let source = Source::open(path, &options, &progress, &mut notes)?;
        let path = path.to_owned();
        let mut file =
            Self { path, version, options, source, progress, records: 0, oldest_time: None, notes };
        match &file.source {
            // The search for types has seen all that can be wrong with these rows.
            Source::Grid(grid)
                if file.options.time.is_none()
                    && file.options.record_bytes_max.is_none_or(|max| grid.record_bytes_bound < max) =>
            {
                file.records = grid.rows;
            }
            _ => file.check_records()?,
        }
        Ok(file)
    }

    fn check_records(&mut self) -> Result<(), ReadError> {
        let (mut records, mut keys, mut oldest) = (0, 0, None::<Timestamp>);
        self.read(|record| {
            records += 1;
            keys += u64::from(record.key.is_some());
            oldest = oldest.into_iter().chain(record.time).min();
            ControlFlow::Continue(())
        })?;
        (self.records, self.oldest_time) = (records, oldest);
        match &self.options.key {
            Some(key) if keys == 0 && records > 0 => {
                Err(ReadError::Refused(format!("no row has a value in \"{key}\", the column given by --key")))
            }
            _ => Ok(()),
        }
    }

    /// Hands out the records in the order of the rows, until `each` breaks.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or has changed since the check.
    pub fn read(&mut self, mut each: impl FnMut(Record) -> ControlFlow<()>) -> Result<(), ReadError> {
        if version(&self.path)? != self.version {
            return Err(ReadError::Refused(
                "the file is still being written; try again when it is complete".to_owned(),
            ));
        }
        let (options, progress) = (&self.options, &self.progress);
        let mut each = |place, object: Json| Ok(each(record(place, &object, options)?));
        match &mut self.source {
            Source::Grid(grid) => grid.read(options, progress, &mut each),
            Source::Json(file) => json::read(file.open(progress)?, &mut each),
            Source::Parquet => parquet::read(&self.path, options, progress, &mut each),
        }
    }
}

fn version(path: &Path) -> Result<Version, ReadError> {
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Err(ReadError::Refused("it is not a regular file, and so cannot be read twice".to_owned()));
    }
    Ok((metadata.len(), metadata.modified().ok()))
}

impl Source {
    /// Goes by the first bytes rather than the extension, since programs export text as `.xls`.
    fn open(
        path: &Path,
        options: &ReadOptions,
        progress: &Progress,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReadError> {
        let refused = |why: &str| Err(ReadError::Refused(why.to_owned()));
        let mut start = Vec::new();
        File::open(path)?.take(8).read_to_end(&mut start)?;
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        let cells = match (start.as_slice(), extension.as_str()) {
            ([], _) => return refused("the file is empty"),
            (_, "numbers") => {
                return refused(
                    "the Apple Numbers format is not supported; export the table to Excel or CSV",
                );
            }
            ([b'P', b'A', b'R', b'1', ..=0x1f, ..], _) | (_, "parquet") => {
                return refuse_grid_options(options).map(|()| Self::Parquet);
            }
            ([b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..], _) => {
                let mut sheet = workbook::Sheet::open(path, options)?;
                sheet.check(options, notes)?;
                grid::Cells::Workbook(Box::new(sheet))
            }
            ([0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] | [0xfd, b'7', b'z', ..], _) => {
                return refused("the file is compressed; unpack it first");
            }
            (_, "json" | "jsonl" | "ndjson") => {
                refuse_grid_options(options)?;
                return Ok(Self::Json(TextFile::detect(path, options, progress, notes)?));
            }
            _ => {
                let file = TextFile::detect(path, options, progress, notes)?;
                grid::Cells::Delimited(delimited::Delimited::detect(file, options)?)
            }
        };
        Ok(Self::Grid(Box::new(Grid::survey(cells, options, progress, notes)?)))
    }
}

/// JSON and Parquet have their own names and types.
fn refuse_grid_options(options: &ReadOptions) -> Result<(), ReadError> {
    let given = [
        ("--text", !options.text_columns.is_empty()),
        ("--number", !options.number_columns.is_empty()),
        ("--columns", !options.column_names.is_empty()),
        ("--header-line", options.header_line.is_some()),
        ("--last-line", options.last_line.is_some()),
    ];
    match given.into_iter().find(|(_, is_given)| *is_given) {
        Some((name, _)) => Err(ReadError::Refused(format!("{name} applies only to CSV and workbooks"))),
        None => Ok(()),
    }
}

fn record(place: Place, object: &Json, options: &ReadOptions) -> Result<Record, ReadError> {
    let field = |name: &str| object.get(name).filter(|value| **value != Json::Null);
    let key = options.key.as_deref().and_then(field).map(|key| text_of(key).into_owned());
    let time = options.time.as_deref().map(|name| {
        let value = field(name)
            .ok_or_else(|| place.refuse(format!("no value in \"{name}\", the column given by --time")))?;
        let time = times::moment(value, options.time_zone.as_ref());
        time.map_err(|why| place.refuse(format!("{value} in \"{name}\" {why}")))
    });
    let mut value = String::with_capacity(256);
    object.write(&mut value);
    let bytes = value.len() + key.as_ref().map_or(0, String::len);
    if let Some(max) = options.record_bytes_max.filter(|max| bytes > *max) {
        return Err(place.refuse(format!(
            "the record has {bytes} bytes, but the producer accepts at most {max}; raise max.request.size \
             with --command-config"
        )));
    }
    Ok(Record { key, value, time: time.transpose()? })
}

/// A text in quotes for a message, cut if it is long.
fn shown(text: &str) -> String {
    const LETTERS_MAX: usize = 60;
    let start: String = text.chars().take(LETTERS_MAX).collect();
    let more = if start.len() < text.len() { "…" } else { "" };
    Json::String(start + more).to_string()
}

/// A text as one argument of a shell, for a remedy.
fn argument(text: &str) -> String {
    match text.chars().all(|letter| letter.is_alphanumeric() || letter == '_') {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}
