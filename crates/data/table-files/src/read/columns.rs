//! Gives a column one type and one way to read its cells, from all that it holds.

use ottla_schema::Json;

use super::grid::Kind;
use super::{Place, ReadError, ReadOptions, argument, shown};
use crate::spelling::{DateText, NumberText, Spelling};
use crate::{DateOrder, DecimalMark};

/// How the cells of a column become values.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reading {
    Text,
    Boolean,
    Number(DecimalMark),
    Date(DateOrder),
    DateTime(DateOrder),
    Time,
    Nested,
}

impl Reading {
    /// `None` if the cell does not fit, which the survey rules out.
    pub(super) fn value(self, (text, kind): (&str, Kind), options: &ReadOptions) -> Option<Json> {
        if is_null(text, kind, options) {
            return Some(Json::Null);
        }
        let date = |order| DateText::parse(text.trim())?.read(order);
        Some(match self {
            Self::Text => Json::String(text.to_owned()),
            _ if text.is_empty() => Json::Null,
            Self::Number(mark) => {
                let mark = if kind == Kind::Number { DecimalMark::Point } else { mark };
                Json::Number(NumberText::parse(without_padding(text))?.json(mark)?)
            }
            Self::Date(order) => Json::String(date(order)?.date().to_string()),
            Self::DateTime(order) => Json::String(date(order)?.to_string()),
            Self::Boolean | Self::Time | Self::Nested => match Spelling::of(text) {
                Spelling::Boolean(value) => Json::Bool(value),
                Spelling::Time(time) => Json::String(time.to_string()),
                Spelling::Nested(value) => value,
                _ => return None,
            },
        })
    }
}

fn is_null(text: &str, kind: Kind, options: &ReadOptions) -> bool {
    kind == Kind::Null
        || (text.is_empty() && kind == Kind::Plain)
        || options.nulls.iter().any(|null| null == text.trim())
}

/// A number without spaces, a plus and leading zeros, which only columns of `--number` may have.
fn without_padding(text: &str) -> &str {
    let text = text.trim();
    let mut text = text.strip_prefix('+').unwrap_or(text);
    while let [b'0', b'0'..=b'9', ..] = text.as_bytes() {
        text = &text[1..];
    }
    text
}

/// The first cell of a sort, for messages.
#[derive(Debug)]
struct Example {
    line: u64,
    text: String,
}

fn keep_first(first: &mut Option<Example>, line: u64, text: &str) {
    first.get_or_insert_with(|| Example { line, text: text.trim().to_owned() });
}

/// What cells say about a choice between two readings, such as the two decimal marks.
#[derive(Debug, Default)]
struct Evidence {
    /// The first cell that fits only the first reading, and only the second.
    only: [Option<Example>; 2],
    /// The first cell that fits both, with different values.
    both: Option<Example>,
}

impl Evidence {
    fn add(&mut self, fits: [bool; 2], line: u64, text: &str) {
        let first = match fits {
            [true, true] => &mut self.both,
            [fits_first, _] => &mut self.only[usize::from(!fits_first)],
        };
        keep_first(first, line, text);
    }

    /// The only reading that any of these columns proves.
    fn unanimous<'a>(columns: impl Iterator<Item = &'a Self> + Clone) -> Option<usize> {
        match [0, 1].map(|side| columns.clone().any(|evidence| evidence.only[side].is_some())) {
            [true, false] => Some(0),
            [false, true] => Some(1),
            _ => None,
        }
    }
}

/// A choice between two readings, with its words.
struct Choice<T> {
    option: &'static str,
    readings: [(T, &'static str, &'static str); 2],
}

const MARKS: Choice<DecimalMark> = Choice {
    option: "--decimal-mark",
    readings: [
        (DecimalMark::Point, "point", "a decimal point"),
        (DecimalMark::Comma, "comma", "a decimal comma"),
    ],
};
const ORDERS: Choice<DateOrder> = Choice {
    option: "--date-order",
    readings: [
        (DateOrder::DayFirst, "dmy", "the day first"),
        (DateOrder::MonthFirst, "mdy", "the month first"),
    ],
};

/// What the other columns say, for a column that does not tell by itself.
pub(super) struct Conventions {
    mark: Option<usize>,
    order: Option<usize>,
    /// Whether commas part the fields, and nothing hints at a decimal comma. Programs write such files, with points.
    is_plain_csv: bool,
}

impl Conventions {
    pub(super) fn of<'a>(
        surveys: impl Iterator<Item = &'a Survey<'a>> + Clone,
        delimiter: Option<u8>,
    ) -> Self {
        let typed = surveys.filter(|survey| survey.main_sort().is_some());
        let hints_at_comma = |survey: &Survey<'_>| survey.is_german || survey.marks.only[1].is_some();
        Self {
            mark: Evidence::unanimous(typed.clone().map(|survey| &survey.marks)),
            order: Evidence::unanimous(typed.clone().map(|survey| &survey.orders)),
            is_plain_csv: delimiter == Some(b',') && !typed.clone().any(hints_at_comma),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sort {
    Boolean,
    Number,
    Date,
    Time,
    Nested,
    Text,
}

impl Sort {
    const ALL: [Self; 6] = [Self::Boolean, Self::Number, Self::Date, Self::Time, Self::Nested, Self::Text];

    const fn plural(self) -> &'static str {
        match self {
            Self::Boolean => "booleans",
            Self::Number => "numbers",
            Self::Date => "dates",
            Self::Time => "times",
            Self::Nested => "JSON",
            Self::Text => "texts",
        }
    }
}

/// What a column holds, in constant memory.
pub(super) struct Survey<'a> {
    pub(super) name: &'a str,
    options: &'a ReadOptions,
    place: fn(u64) -> Place,
    is_declared_text: bool,
    is_declared_number: bool,
    /// For each [`Sort`], how many cells have it, and the first.
    sorts: [(u64, Option<Example>); 6],
    /// Whether a cell is certainly text, such as `007`. Then all are.
    has_literal: bool,
    /// Whether a number is not stored as text. If all are, that is on purpose.
    has_real_number: bool,
    has_time: bool,
    is_german: bool,
    marks: Evidence,
    orders: Evidence,
    currency: Option<&'static str>,
    other_currency: Option<Example>,
    error: Option<Example>,
    cut: Option<Example>,
    short_year: Option<Example>,
}

impl<'a> Survey<'a> {
    pub(super) fn new(name: &'a str, options: &'a ReadOptions, place: fn(u64) -> Place) -> Self {
        Self {
            name,
            options,
            place,
            is_declared_text: options.text_columns.iter().any(|column| column == name),
            is_declared_number: options.number_columns.iter().any(|column| column == name),
            sorts: Default::default(),
            has_literal: false,
            has_real_number: false,
            has_time: false,
            is_german: false,
            marks: Evidence::default(),
            orders: Evidence::default(),
            currency: None,
            other_currency: None,
            error: None,
            cut: None,
            short_year: None,
        }
    }

    pub(super) fn add(&mut self, (text, kind): (&str, Kind), line: u64) {
        if self.is_declared_text || text.is_empty() || is_null(text, kind, self.options) {
            return;
        }
        let spelling = match kind {
            Kind::Error => Spelling::Error,
            _ if self.is_declared_number => Spelling::of(without_padding(text)),
            Kind::Literal => Spelling::Code,
            Kind::Plain | Kind::Text | Kind::Number | Kind::Null => Spelling::of(text),
        };
        let sort = match spelling {
            Spelling::Error => return keep_first(&mut self.error, line, text),
            Spelling::Code => {
                self.has_literal = true;
                Sort::Text
            }
            Spelling::Boolean(_) => {
                self.is_german |= text.ends_with(['r', 'R', 'h', 'H']);
                Sort::Boolean
            }
            Spelling::Number(number) => {
                self.add_number(&number, kind, line, text);
                Sort::Number
            }
            Spelling::Date(date) => {
                self.add_date(&date, line, text);
                Sort::Date
            }
            Spelling::Time(_) => Sort::Time,
            Spelling::Nested(_) => Sort::Nested,
            Spelling::Text => Sort::Text,
        };
        let (count, first) = &mut self.sorts[sort as usize];
        *count += 1;
        keep_first(first, line, text);
    }

    fn add_number(&mut self, number: &NumberText<'_>, kind: Kind, line: u64, text: &str) {
        self.has_real_number |= kind != Kind::Text;
        if kind != Kind::Number && number.has_marks() {
            self.marks.add(MARKS.readings.map(|(mark, ..)| number.fits(mark)), line, text);
        }
        if number.is_cut() && !self.is_declared_number {
            keep_first(&mut self.cut, line, text);
        }
        if number.currency.is_some_and(|currency| *self.currency.get_or_insert(currency) != currency) {
            keep_first(&mut self.other_currency, line, text);
        }
    }

    fn add_date(&mut self, date: &DateText, line: u64, text: &str) {
        let readings = ORDERS.readings.map(|(order, ..)| date.read(order));
        if readings[0] != readings[1] {
            self.orders.add(readings.map(|reading| reading.is_some()), line, text);
        }
        if date.has_short_year {
            keep_first(&mut self.short_year, line, text);
        }
        self.has_time |= date.time.is_some();
        self.is_german |= date.has_points;
    }

    /// The sort of more than half of the cells, unless that is text.
    fn main_sort(&self) -> Option<Sort> {
        if self.is_declared_number {
            return Some(Sort::Number);
        }
        let all: u64 = self.sorts.iter().map(|(count, _)| count).sum();
        let main = Sort::ALL.into_iter().find(|sort| self.sorts[*sort as usize].0 * 2 > all);
        main.filter(|sort| {
            *sort != Sort::Text && !self.has_literal && (*sort != Sort::Number || self.has_real_number)
        })
    }

    fn refuse(&self, cell: &Example, why: &str) -> ReadError {
        (self.place)(cell.line).refuse(format!("{} in {} {why}", shown(&cell.text), shown(self.name)))
    }

    pub(super) fn decide(&self, file: &Conventions, notes: &mut Vec<String>) -> Result<Reading, ReadError> {
        let (name, column) = (shown(self.name), argument(self.name));
        let to_null = |cell: &Example| format!("use --null={} to treat it as null", argument(&cell.text));
        if let Some(cell) = &self.error {
            return Err(
                self.refuse(cell, &format!("is a spreadsheet error; correct the cell, or {}", to_null(cell)))
            );
        }
        // A column of ids may have some with leading zeros, and others that are cut.
        if let Some(cell) = self.cut.as_ref().filter(|_| self.main_sort().is_some() || self.has_literal) {
            let why = format!(
                "is a long number whose last digits were dropped by a spreadsheet; store such numbers as \
                 text in the spreadsheet, or accept them as they are with --number {column}"
            );
            return Err(self.refuse(cell, &why));
        }
        let Some(sort) = self.main_sort() else {
            notes.extend(self.note_of_mixed_text().or_else(|| self.note_of_numbers_as_text()));
            return Ok(Reading::Text);
        };
        let others = Sort::ALL.into_iter().filter(|other| *other != sort);
        if let Some(cell) =
            others.filter_map(|other| self.sorts[other as usize].1.as_ref()).min_by_key(|cell| cell.line)
        {
            let why = format!(
                "is in a column of {}; {}, or --text {column} to keep the column as text",
                sort.plural(),
                to_null(cell)
            );
            return Err(self.refuse(cell, &why));
        }
        Ok(match sort {
            Sort::Boolean => Reading::Boolean,
            Sort::Time => Reading::Time,
            Sort::Nested => Reading::Nested,
            Sort::Text => Reading::Text,
            Sort::Number => Reading::Number(self.decimal_mark(file, notes)?),
            Sort::Date => {
                let order = self.choose(&ORDERS, &self.orders, self.options.date_order, file.order)?;
                if let Some(cell) = &self.short_year {
                    notes.push(format!(
                        "two-digit years in {name}, as in {}, are read as 1930 to 2029",
                        shown(&cell.text)
                    ));
                }
                if self.has_time { Reading::DateTime(order) } else { Reading::Date(order) }
            }
        })
    }

    /// A column may be text only because a word such as `n/a` fills most of it.
    fn note_of_mixed_text(&self) -> Option<String> {
        let (texts, first) = &self.sorts[Sort::Text as usize];
        let first = first.as_ref().filter(|_| !self.has_literal)?;
        let is_common = |sort: &Sort| *sort != Sort::Text && self.sorts[*sort as usize].0 * 10 >= *texts;
        let sort = Sort::ALL.into_iter().find(is_common)?.plural();
        let (name, text, line) = (shown(self.name), shown(&first.text), first.line);
        Some(format!(
            "the {sort} in {name} are kept as text, because the column has many text values such as \
             {text} in line {line}"
        ))
    }

    fn note_of_numbers_as_text(&self) -> Option<String> {
        let is_of_numbers = !self.has_real_number && self.sorts[Sort::Text as usize].0 == 0;
        let first = self.sorts[Sort::Number as usize].1.as_ref().filter(|_| is_of_numbers)?;
        let (name, text, column) = (shown(self.name), shown(&first.text), argument(self.name));
        Some(format!(
            "{name} is kept as text, because the file stores {text} as text; use --number {column} to \
             convert it to numbers"
        ))
    }

    fn decimal_mark(&self, file: &Conventions, notes: &mut Vec<String>) -> Result<DecimalMark, ReadError> {
        let (name, column) = (shown(self.name), argument(self.name));
        if let Some(cell) = &self.other_currency {
            let why = format!(
                "has a different currency from the cells above; use --text {column} to keep the column as text"
            );
            return Err(self.refuse(cell, &why));
        }
        if let Some(currency) = self.currency {
            notes.push(format!("the numbers in {name} lose their {currency}; --text {column} keeps it"));
        }
        let is_open = self.options.decimal_mark.is_none() && file.mark.is_none();
        let assumed =
            self.marks.both.as_ref().filter(|cell| is_open && file.is_plain_csv && cell.text.contains('.'));
        if let Some(cell) = assumed {
            let value = shown(&cell.text);
            notes.push(format!(
                "{value} in {name} is read with a decimal point; use --decimal-mark comma if the point is \
                 a thousands separator"
            ));
        }
        self.choose(&MARKS, &self.marks, self.options.decimal_mark, assumed.map(|_| 0).or(file.mark))
    }

    /// The reading that the option gives, else the one that the column proves, else that of the file.
    fn choose<T: Copy + PartialEq>(
        &self,
        choice: &Choice<T>,
        evidence: &Evidence,
        given: Option<T>,
        of_file: Option<usize>,
    ) -> Result<T, ReadError> {
        let Choice { option, readings } = choice;
        let [(_, first_value, first), (_, second_value, second)] = readings;
        let side = match (given, &evidence.only, &evidence.both) {
            (Some(given), only, _) => {
                let side = usize::from(given != readings[0].0);
                if let Some(cell) = &only[1 - side] {
                    return Err(self.refuse(cell, &format!("does not match {option} {}", readings[side].1)));
                }
                side
            }
            (None, [Some(one), Some(other)], _) => {
                let why = format!(
                    "has {first}, but {} in line {} has {second}; use one format, or keep the column as text with --text {}",
                    shown(&other.text),
                    other.line,
                    argument(self.name)
                );
                return Err(self.refuse(one, &why));
            }
            (None, [None, Some(_)], _) => 1,
            (None, [None, None], Some(cell)) => of_file.ok_or_else(|| {
                let why = format!("may have {first} or {second}; specify which with {option} {first_value} or {option} {second_value}");
                self.refuse(cell, &why)
            })?,
            (None, ..) => 0,
        };
        Ok(readings[side].0)
    }
}
