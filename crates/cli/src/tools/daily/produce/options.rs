//! The options of `produce --file`, which decide what a file leaves open.

use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use ottla_cli_frame::{Arguments, OptionSpec, Stop};
use ottla_table_files::{DateOrder, DecimalMark, ReadOptions};

use super::KEY;

pub(super) const FILE: OptionSpec = OptionSpec::value(
    "file",
    "FILE",
    "Send each row of a table as a JSON record: CSV, TSV, a workbook (.xlsx, .xls, .xlsb, .ods), Parquet, .json or .jsonl. The whole file is checked before the first record is sent.",
)
.short('f');
pub(super) const TIME: OptionSpec = OptionSpec::value(
    "time",
    "COLUMN",
    "With --file: the column with the timestamps of the records, as dates or as seconds or milliseconds since 1970.",
);
pub(super) const TIME_ZONE: OptionSpec = OptionSpec::value(
    "time-zone",
    "ZONE",
    "With --time: the zone of times that name none, such as Europe/Berlin, +01:00, UTC or local.",
);
pub(super) const SHEET: OptionSpec =
    OptionSpec::value("sheet", "NAME", "With --file: the sheet of a workbook that has several.");
pub(super) const ENCODING: OptionSpec = OptionSpec::value(
    "encoding",
    "NAME",
    "With --file: the encoding, such as macintosh or windows-1250. UTF-8, UTF-16 and Windows-1252 are detected.",
);
pub(super) const DELIMITER: OptionSpec = OptionSpec::value(
    "delimiter",
    "CHARACTER",
    "With --file: the character between fields, or the word tab. Comma, semicolon, tab and | are detected.",
);
pub(super) const DECIMAL_MARK: OptionSpec =
    OptionSpec::value("decimal-mark", "MARK", "With --file: point reads 1.234 as a fraction, comma as 1234.")
        .one_of(&["point", "comma"]);
pub(super) const DATE_ORDER: OptionSpec = OptionSpec::value(
    "date-order",
    "ORDER",
    "With --file: dmy reads 01/02/2026 as 1 February, mdy as 2 January.",
)
.one_of(&["dmy", "mdy"]);
pub(super) const HEADER_LINE: OptionSpec =
    OptionSpec::value("header-line", "NUMBER", "With --file: the line with the names of the columns.").long();
pub(super) const LAST_LINE: OptionSpec = OptionSpec::value(
    "last-line",
    "NUMBER",
    "With --file: the last line to send, such as the one above a total.",
)
.long();
pub(super) const COLUMNS: OptionSpec = OptionSpec::value(
    "columns",
    "A,B,C",
    "With --file: the names of the columns, if the file has none, or in place of those in --header-line.",
)
.separated_by(',');
pub(super) const NULL: OptionSpec = OptionSpec::value(
    "null",
    "TEXT",
    "With --file: a text that stands for null, such as n/a. Can be repeated.",
)
.repeated();
pub(super) const TEXT: OptionSpec =
    OptionSpec::value("text", "COLUMN", "With --file: keep this column as text. Can be repeated.").repeated();
pub(super) const NUMBER: OptionSpec = OptionSpec::value(
    "number",
    "COLUMN",
    "With --file: read this column as numbers, also if they have quotes or leading zeros. Can be repeated.",
)
.repeated();

/// The options that mean nothing without `--file`.
pub(super) const OF_FILES: [&OptionSpec; 13] = [
    &TIME,
    &TIME_ZONE,
    &SHEET,
    &ENCODING,
    &DELIMITER,
    &DECIMAL_MARK,
    &DATE_ORDER,
    &HEADER_LINE,
    &LAST_LINE,
    &COLUMNS,
    &NULL,
    &TEXT,
    &NUMBER,
];

pub(super) fn read_options(arguments: &Arguments) -> Result<ReadOptions, Stop> {
    if arguments.has(&TIME_ZONE) && !arguments.has(&TIME) {
        return Err(Stop::Usage(
            "--time-zone is for the column of --time; values stay as the file has them.".to_owned(),
        ));
    }
    let text = |option| arguments.value(option).map(|text| text.map(str::to_owned));
    let texts = |option| arguments.values(option).into_iter().map(str::to_owned).collect();
    let line = |option: &OptionSpec| match arguments.long(option)? {
        Some(..=0) => Err(Stop::Usage(format!("--{} counts lines from 1.", option.name))),
        line => Ok(line.map(i64::unsigned_abs)),
    };
    Ok(ReadOptions {
        key: text(&KEY)?,
        time: text(&TIME)?,
        time_zone: arguments.value(&TIME_ZONE)?.map(time_zone).transpose()?,
        sheet: text(&SHEET)?,
        encoding: text(&ENCODING)?,
        delimiter: arguments.value(&DELIMITER)?.map(delimiter).transpose()?,
        decimal_mark: arguments.value(&DECIMAL_MARK)?.map(|mark| match mark {
            "comma" => DecimalMark::Comma,
            _ => DecimalMark::Point,
        }),
        date_order: arguments.value(&DATE_ORDER)?.map(|order| match order {
            "dmy" => DateOrder::DayFirst,
            _ => DateOrder::MonthFirst,
        }),
        header_line: line(&HEADER_LINE)?,
        column_names: texts(&COLUMNS),
        last_line: line(&LAST_LINE)?,
        nulls: texts(&NULL),
        text_columns: texts(&TEXT),
        number_columns: texts(&NUMBER),
        record_bytes_max: None,
    })
}

fn time_zone(name: &str) -> Result<TimeZone, Stop> {
    match name {
        "local" => Ok(TimeZone::system()),
        "UTC" | "utc" | "Z" => Ok(TimeZone::UTC),
        _ => DateTimeParser::new().parse_time_zone(name).map_err(|_| {
            Stop::Usage(format!(
                "--time-zone {name} is not known; Europe/Berlin, +01:00, UTC or local would be right."
            ))
        }),
    }
}

fn delimiter(text: &str) -> Result<u8, Stop> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !matches!(byte, b'"' | b'\n' | b'\r') => Ok(*byte),
        _ => Err(Stop::Usage(format!(
            "--delimiter {text} is neither one character of ASCII nor the word tab."
        ))),
    }
}
