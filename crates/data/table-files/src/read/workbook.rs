//! Reads the rows of a sheet: Excel's `.xlsx`, `.xlsb` and `.xls`, and OpenDocument's `.ods`.

use std::fs::File;
use std::io::BufReader;
use std::ops::ControlFlow;
use std::path::Path;

use calamine::{Data, DataRef, ExcelDateTime, Reader, SheetType, SheetVisible, Sheets, open_workbook};
use jiff::SignedDuration;

use super::grid::{Kind, Row};
use super::{Flow, Place, Progress, ReadError, ReadOptions, argument};

pub(super) struct Sheet {
    workbook: Sheets<BufReader<File>>,
    name: String,
}

fn broken(error: impl std::fmt::Display) -> ReadError {
    ReadError::Refused(format!("the workbook cannot be read: {error}"))
}

impl Sheet {
    /// Opens the sheet that the options name, or else the only visible one that is not empty.
    pub(super) fn open(path: &Path, options: &ReadOptions) -> Result<Self, ReadError> {
        // The content tells the format. If none fits, the error of the most common one says most.
        let workbook = open_workbook(path).map(Sheets::Xlsx).or_else(|error| {
            let other = open_workbook(path).map(Sheets::Ods).ok();
            let other = other.or_else(|| open_workbook(path).map(Sheets::Xlsb).ok());
            other.or_else(|| open_workbook(path).map(Sheets::Xls).ok()).ok_or_else(|| broken(error))
        })?;
        let mut sheets = workbook.sheets_metadata().to_vec();
        sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
        let mut this = Self { workbook, name: String::new() };
        let mut names = Vec::new();
        for sheet in sheets {
            this.name = sheet.name;
            if options.sheet.as_ref() == Some(&this.name) {
                return Ok(this);
            }
            if sheet.visible == SheetVisible::Visible && this.has_cells()? {
                names.push(this.name.clone());
            }
        }
        let choices: Vec<String> = names.iter().map(|name| format!("--sheet {}", argument(name))).collect();
        let choices = choices.join(" or ");
        Err(ReadError::Refused(match (&options.sheet, &names[..]) {
            (None, [name]) => return Ok(Self { name: name.clone(), ..this }),
            (_, []) => "no visible sheet of the workbook has cells".to_owned(),
            (Some(name), _) => format!("the workbook has no sheet \"{name}\"; use {choices}"),
            (None, _) => format!("the workbook has several sheets; choose with {choices}"),
        }))
    }

    /// Looks for values that the rows would lack without anybody noticing.
    pub(super) fn check(&mut self, options: &ReadOptions, notes: &mut Vec<String>) -> Result<(), ReadError> {
        let Sheets::Xlsx(workbook) = &mut self.workbook else {
            notes.push(
                "number formats, such as 00000 for leading zeros, are read only from .xlsx and CSV"
                    .to_owned(),
            );
            return Ok(());
        };
        let lines = options.header_line.unwrap_or(0)..=options.last_line.unwrap_or(u64::MAX);
        let mut cells = workbook.worksheet_cells_reader(&self.name).map_err(broken)?;
        while let Some(cell) = cells.next_cell_with_formula().map_err(broken)? {
            let line = u64::from(cell.pos.0) + 1;
            // Libraries write formulas without computing them.
            if cell.formula.is_some() && cell.value == DataRef::Empty && lines.contains(&line) {
                return Err(Place::Row(line).refuse(format!(
                    "the formula in column {} has no result yet; open the file in a spreadsheet, and save it",
                    cell.pos.1 + 1
                )));
            }
        }
        Ok(())
    }

    fn has_cells(&mut self) -> Result<bool, ReadError> {
        let mut has_cells = false;
        self.read(&Progress::default(), &mut |row| {
            has_cells = row.filled() > 0;
            Ok(if has_cells { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(has_cells)
    }

    pub(super) fn read(
        &mut self,
        progress: &Progress,
        each: &mut dyn FnMut(&Row) -> Flow,
    ) -> Result<(), ReadError> {
        let mut row = Row::default();
        let mut add = |(line, column): (u32, u32), value: &Data, format: &str, last_line: u32| -> Flow {
            let line = u64::from(line) + 1;
            if line != row.line {
                if each(&row)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                row.start(line);
                progress.set(line, last_line.into());
            }
            while row.len() < column as usize {
                row.push("", Kind::Null);
            }
            let (text, kind) = cell(value, format);
            row.push(&text, kind);
            Ok(ControlFlow::Continue(()))
        };
        if let Sheets::Xlsx(workbook) = &mut self.workbook {
            let mut cells = workbook.worksheet_cells_reader(&self.name).map_err(broken)?;
            while let Some((cell, style)) = cells.next_cell_with_style_id().map_err(broken)? {
                let format = cells.styles().get(style).and_then(|style| style.number_format.as_ref());
                let format = format.map_or("", |format| &format.format_code);
                let value = cell.get_value().clone().into();
                if add(cell.get_position(), &value, format, cells.dimensions().end.0)?.is_break() {
                    return Ok(());
                }
            }
        } else {
            let range = self.workbook.worksheet_range(&self.name).map_err(broken)?;
            let ((top, left), (bottom, _)) = range.start().zip(range.end()).unwrap_or_default();
            for (line, column, value) in range.used_cells() {
                if add((top + line as u32, left + column as u32), value, "", bottom)?.is_break() {
                    return Ok(());
                }
            }
        }
        each(&row).map(drop)
    }
}

/// A cell as CSV would have it in ISO's spelling, so that one code finds the types of both.
fn cell(value: &Data, format: &str) -> (String, Kind) {
    match value {
        Data::Empty => (String::new(), Kind::Null),
        Data::String(text) if text.trim().is_empty() => (String::new(), Kind::Null),
        Data::String(text) => (text.trim().to_owned(), Kind::Text),
        Data::Int(number) => (number.to_string(), Kind::Number),
        // Postal codes are often numbers with the format `00000`.
        Data::Float(number)
            if format.len() > 1 && format.bytes().all(|byte| byte == b'0') && number.fract() == 0.0 =>
        {
            (format!("{number:0width$}", width = format.len()), Kind::Plain)
        }
        Data::Float(number) => (number_text(*number), Kind::Number),
        Data::Bool(value) => (value.to_string(), Kind::Plain),
        Data::DateTime(time) => (time_text(time, format), Kind::Plain),
        Data::DateTimeIso(text) => (text.clone(), Kind::Plain),
        Data::DurationIso(text) => (text.parse().map_or_else(|_| text.clone(), clock_text), Kind::Plain),
        Data::Error(error) => (error.to_string(), Kind::Error),
    }
}

/// Spreadsheets keep 15 digits. More are noise of binary fractions, or zeros in place of what was typed.
fn number_text(number: f64) -> String {
    let rounded: f64 = format!("{number:.14e}").parse().unwrap_or(number);
    match rounded.abs() {
        1e15.. => format!("{rounded:E}").replace('E', "E+"),
        size if size < 1e-9 && size > 0.0 => format!("{rounded:E}"),
        _ => rounded.to_string(),
    }
}

fn time_text(time: &ExcelDateTime, format: &str) -> String {
    let days = time.as_f64();
    if time.is_duration() || days < 1.0 {
        return clock_text(SignedDuration::from_millis((days * 86_400_000.0).round() as i64));
    }
    let (year, month, day, hour, minute, second, millisecond) = time.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    if (hour, minute, second, millisecond) == (0, 0, 0, 0) && !format.contains(':') {
        return date;
    }
    format!("{date}T{hour:02}:{minute:02}:{second:02}.{millisecond:03}")
}

/// A time of day, or a duration such as `36:00:00`.
fn clock_text(duration: SignedDuration) -> String {
    let sign = if duration.is_negative() { "-" } else { "" };
    let (seconds, milliseconds) = (duration.as_secs().abs(), duration.subsec_millis().abs());
    let clock = format!("{sign}{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if milliseconds == 0 { clock } else { format!("{clock}.{milliseconds:03}") }
}
