//! The options of `produce --file`, which decide what a file leaves open.

use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use ottla_cli_frame::{Arguments, OptionSpec, Stop};
use ottla_table_files::{DateOrder, DecimalMark, ReadOptions};

use super::KEY;

pub(super) const FILE: OptionSpec = OptionSpec::value(
    "file",
    "FILE",
    "Produce each row of this file as a JSON record. Accepts CSV, TSV, spreadsheets (.xlsx, .xls, .xlsb, .ods), Parquet, \
     .json and .jsonl. The whole file is validated before the first record is sent.",
)
.short('f');
pub(super) const TIME: OptionSpec = OptionSpec::value(
    "time",
    "COLUMN",
    "With --file: the column that contains the record timestamps, as dates or as seconds or milliseconds since 1970.",
);
pub(super) const TIME_ZONE: OptionSpec = OptionSpec::value(
    "time-zone",
    "ZONE",
    "With --time: the time zone for timestamps that do not specify one, such as Europe/Berlin, +01:00, UTC or local.",
);
pub(super) const SHEET: OptionSpec =
    OptionSpec::value("sheet", "NAME", "With --file: the sheet to read, if the spreadsheet has several.");
pub(super) const ENCODING: OptionSpec = OptionSpec::value(
    "encoding",
    "NAME",
    "With --file: the character encoding, such as macintosh or windows-1250. UTF-8, UTF-16 and Windows-1252 are detected \
     automatically.",
);
pub(super) const DELIMITER: OptionSpec = OptionSpec::value(
    "delimiter",
    "CHARACTER",
    "With --file: the field delimiter, as one character or the word tab. Comma, semicolon, tab and | are detected \
     automatically.",
);
pub(super) const DECIMAL_MARK: OptionSpec = OptionSpec::value(
    "decimal-mark",
    "MARK",
    "With --file: the decimal separator, point or comma. With comma, 1.234 is read as 1234.",
)
.one_of(&["point", "comma"]);
pub(super) const DATE_ORDER: OptionSpec = OptionSpec::value(
    "date-order",
    "ORDER",
    "With --file: the order of day and month in dates. dmy reads 01/02/2026 as 1 February, and mdy reads it as 2 January.",
)
.one_of(&["dmy", "mdy"]);
pub(super) const HEADER_LINE: OptionSpec = OptionSpec::value(
    "header-line",
    "NUMBER",
    "With --file: the number of the line that contains the column names.",
)
.long();
pub(super) const LAST_LINE: OptionSpec = OptionSpec::value(
    "last-line",
    "NUMBER",
    "With --file: the number of the last line to produce, for example to skip a row of totals.",
)
.long();
pub(super) const COLUMNS: OptionSpec = OptionSpec::value(
    "columns",
    "A,B,C",
    "With --file: the column names. Use this if the file has no header, or to replace the names in --header-line.",
)
.separated_by(',');
pub(super) const NULL: OptionSpec =
    OptionSpec::value("null", "TEXT", "With --file: a value to read as null, such as n/a. Can be repeated.")
        .repeated();
pub(super) const TEXT: OptionSpec =
    OptionSpec::value("text", "COLUMN", "With --file: read this column as text. Can be repeated.").repeated();
pub(super) const NUMBER: OptionSpec = OptionSpec::value(
    "number",
    "COLUMN",
    "With --file: read this column as numbers, even if the values have quotes or leading zeros. Can be repeated.",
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
            "--time-zone applies only to the --time column; values are sent as they are in the file."
                .to_owned(),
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
                "--time-zone {name} is unknown; use a value such as Europe/Berlin, +01:00, UTC or local."
            ))
        }),
    }
}

fn delimiter(text: &str) -> Result<u8, Stop> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !matches!(byte, b'"' | b'\n' | b'\r') => Ok(*byte),
        _ => Err(Stop::Usage(format!("--delimiter {text} must be one ASCII character or the word tab."))),
    }
}
