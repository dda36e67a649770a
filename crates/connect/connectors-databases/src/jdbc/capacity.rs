//! Which values the type of a column keeps as they are. Servers round or cut many of the others without an error.

use ottla_connect_data::{Decimal, Value};

use super::dialect::Dialect;

/// The digits of a second that both databases have at most.
pub(super) const SECOND_DIGITS_MAX: usize = 6;

/// The values of a type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Capacity {
    Boolean,
    Integer {
        min: i128,
        max: i128,
    },
    /// Without digits, each value has its own.
    Decimal(Option<Digits>),
    Float32,
    Float64,
    Date,
    Time {
        digits: usize,
        is_zoned: bool,
    },
    /// In MySQL, one with a zone has only the years from 1970 to 2038.
    Timestamp {
        digits: usize,
        is_zoned: bool,
    },
    Text(Length),
    /// At most so many.
    Bytes(usize),
    /// Exactly so many in PostgreSQL, at most so many in MySQL.
    Bits(usize),
    /// MySQL's `enum` and `set`.
    Labels {
        labels: Vec<String>,
        is_set: bool,
    },
    Array(Box<Self>),
    /// A type that refuses what it cannot keep, by its name.
    Other(String),
}

/// The digits of a number before and behind the point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Digits {
    pub(super) whole: i64,
    pub(super) scale: i64,
}

/// How long a text may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Length {
    Any,
    Characters(usize),
    /// The same, but spaces at the end mean nothing.
    Padded(usize),
    Bytes(usize),
}

/// Why a column does not keep a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Misfit {
    /// It would lose digits at its end.
    Rounded,
    /// It would lose digits of a second that no column has.
    TooFine,
    /// It is too large or too long.
    TooLarge,
    /// It is none of the type's values, as they are written.
    Foreign,
}

impl Capacity {
    /// Reads a type as the catalogue or `CREATE TABLE` has it.
    pub(super) fn of(dialect: Dialect, sql: &str) -> Self {
        if let Some(element) = sql.strip_suffix("[]") {
            return Self::Array(Box::new(Self::of(dialect, element)));
        }
        let (head, rest) = sql.split_once('(').unwrap_or((sql, ""));
        let (arguments, tail) = rest.rsplit_once(')').unwrap_or((rest, ""));
        let name = format!("{head}{tail}").to_lowercase();
        let numbers: Vec<i64> = arguments.split(',').filter_map(|part| part.trim().parse().ok()).collect();
        match dialect {
            Dialect::Postgres => Self::of_postgres(name, &numbers),
            Dialect::MySql(_) => Self::of_mysql(&name, &numbers, arguments),
        }
    }

    fn of_postgres(name: String, numbers: &[i64]) -> Self {
        let length = numbers.first().and_then(|number| usize::try_from(*number).ok());
        let (digits, is_zoned) = (length.unwrap_or(SECOND_DIGITS_MAX), name.ends_with(" with time zone"));
        match name.trim_end_matches(" with time zone").trim_end_matches(" without time zone") {
            "boolean" => Self::Boolean,
            "smallint" => Self::integer(16, false),
            "integer" => Self::integer(32, false),
            "bigint" => Self::integer(64, false),
            "numeric" => Self::Decimal(Digits::declared(numbers)),
            "real" => Self::Float32,
            "double precision" => Self::Float64,
            "date" => Self::Date,
            "time" => Self::Time { digits, is_zoned },
            "timestamp" => Self::Timestamp { digits, is_zoned },
            "text" | "character varying" => Self::Text(length.map_or(Length::Any, Length::Characters)),
            "character" => Self::Text(length.map_or(Length::Any, Length::Padded)),
            "name" => Self::Text(Length::Bytes(63)),
            "bytea" => Self::Bytes(usize::MAX),
            "bit" => Self::Bits(length.unwrap_or(1)),
            _ => Self::Other(name),
        }
    }

    fn of_mysql(name: &str, numbers: &[i64], arguments: &str) -> Self {
        let length = numbers.first().and_then(|number| usize::try_from(*number).ok());
        let integer = |bits| Self::integer(bits, name.contains(" unsigned"));
        let digits = length.unwrap_or(0);
        match name.split(' ').next().unwrap_or_default() {
            "boolean" | "tinyint" => integer(8),
            "smallint" => integer(16),
            "mediumint" => integer(24),
            "int" => integer(32),
            "bigint" => integer(64),
            "year" => Self::Integer { min: 0, max: 2155 },
            "decimal" => Self::Decimal(Digits::declared(numbers)),
            "float" | "double" if numbers.len() == 2 => Self::Decimal(Digits::declared(numbers)),
            "float" => Self::Float32,
            "double" => Self::Float64,
            "date" => Self::Date,
            "time" => Self::Time { digits, is_zoned: false },
            "datetime" => Self::Timestamp { digits, is_zoned: false },
            "timestamp" => Self::Timestamp { digits, is_zoned: true },
            "char" => Self::Text(Length::Padded(length.unwrap_or(1))),
            "varchar" => Self::Text(Length::Characters(length.unwrap_or(1))),
            "tinytext" => Self::Text(Length::Bytes(0xFF)),
            "text" => Self::Text(Length::Bytes(0xFFFF)),
            "mediumtext" => Self::Text(Length::Bytes(0xFF_FFFF)),
            "longtext" => Self::Text(Length::Any),
            "binary" | "varbinary" => Self::Bytes(length.unwrap_or(1)),
            "tinyblob" => Self::Bytes(0xFF),
            "blob" => Self::Bytes(0xFFFF),
            "mediumblob" => Self::Bytes(0xFF_FFFF),
            "longblob" => Self::Bytes(usize::MAX),
            "bit" => Self::Bits(length.unwrap_or(1)),
            kind @ ("enum" | "set") => Self::Labels { labels: labels(arguments), is_set: kind == "set" },
            other => Self::Other(other.to_owned()),
        }
    }

    const fn integer(bits: u32, is_unsigned: bool) -> Self {
        if is_unsigned {
            Self::Integer { min: 0, max: (1 << bits) - 1 }
        } else {
            Self::Integer { min: -(1 << (bits - 1)), max: (1 << (bits - 1)) - 1 }
        }
    }

    /// The type of the elements of a list, or else this one.
    pub(super) fn element(&self) -> &Self {
        match self {
            Self::Array(element) => element,
            other => other,
        }
    }

    pub(super) const fn is_number(&self) -> bool {
        matches!(self, Self::Integer { .. } | Self::Decimal(_) | Self::Float32 | Self::Float64)
    }

    /// The digits of a type of exact numbers that has a limit.
    pub(super) fn digits(&self) -> Option<Digits> {
        match self {
            Self::Integer { max, .. } => Some(Digits { whole: i64::from(max.ilog10()) + 1, scale: 0 }),
            Self::Decimal(digits) => *digits,
            _ => None,
        }
    }

    /// Whether this type has all values of another, so that a column may take it without a change of its rows.
    pub(super) fn includes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Integer { min, max }, Self::Integer { min: low, max: high }) => min <= low && max >= high,
            (Self::Decimal(None), Self::Integer { .. } | Self::Decimal(_))
            | (Self::Float64, Self::Float32)
            | (Self::Timestamp { is_zoned: false, .. }, Self::Date)
            | (Self::Text(Length::Any), Self::Text(_)) => true,
            (Self::Decimal(Some(own)), _) => {
                other.digits().is_some_and(|digits| own.whole >= digits.whole && own.scale >= digits.scale)
            }
            (Self::Float64, Self::Integer { max, .. }) => *max < 1 << f64::MANTISSA_DIGITS,
            (Self::Text(Length::Characters(own)), Self::Text(Length::Characters(length)))
            | (Self::Bytes(own), Self::Bytes(length)) => own >= length,
            (Self::Time { digits: own, is_zoned }, Self::Time { digits, is_zoned: other })
            | (Self::Timestamp { digits: own, is_zoned }, Self::Timestamp { digits, is_zoned: other }) => {
                own >= digits && is_zoned == other
            }
            (Self::Labels { labels: own, is_set }, Self::Labels { labels, is_set: other }) => {
                is_set == other && labels.iter().all(|label| own.contains(label))
            }
            (Self::Array(own), Self::Array(element)) => own.includes(element),
            _ => self == other,
        }
    }

    /// What would happen to a value that is written as this text; none if it stays as it is, or if the server tells.
    pub(super) fn misfit(&self, dialect: Dialect, value: &Value, text: &str) -> Option<Misfit> {
        let unless = |fits: bool, misfit| (!fits).then_some(misfit);
        match self {
            Self::Boolean => unless(matches!(value.as_i64(), None | Some(0 | 1)), Misfit::TooLarge),
            Self::Integer { min, max } => match text.parse::<i128>() {
                Ok(number) => unless((*min..=*max).contains(&number), Misfit::TooLarge),
                Err(_) => number_misfit(self.digits()?, text).map(|misfit| match misfit {
                    Misfit::Rounded => Misfit::TooLarge,
                    other => other,
                }),
            },
            Self::Decimal(_) if text == "NaN" => None,
            Self::Decimal(digits) => number_misfit((*digits)?, text),
            Self::Float32 | Self::Float64 if matches!(value, Value::Float32(_)) => None,
            Self::Float64 if matches!(value, Value::Float64(_)) => None,
            Self::Float32 => match (value, text.parse::<f32>()) {
                (Value::Float64(exact), Ok(number)) if *exact == f64::from(number) => None,
                (_, number) => float_misfit(text, number.ok().map(|number| format!("{number:e}"))),
            },
            Self::Float64 => float_misfit(text, text.parse::<f64>().ok().map(|number| format!("{number:e}"))),
            Self::Date => unless(!has_time(text), Misfit::Rounded),
            Self::Timestamp { is_zoned: true, .. } if dialect != Dialect::Postgres && is_far(text) => {
                Some(Misfit::TooLarge)
            }
            Self::Time { digits, .. } | Self::Timestamp { digits, .. } => {
                let misfit = if *digits < SECOND_DIGITS_MAX { Misfit::Rounded } else { Misfit::TooFine };
                unless(second_digits(text) <= *digits, misfit)
            }
            Self::Text(length) => unless(length.allows(text), Misfit::TooLarge),
            // Two digits for each byte, behind `\x`.
            Self::Bytes(length) => unless(text.len().saturating_sub(2) / 2 <= *length, Misfit::TooLarge),
            Self::Bits(length) if dialect == Dialect::Postgres => {
                unless(text.len() == *length, Misfit::Foreign)
            }
            Self::Bits(length) => unless(text.trim_start_matches('0').len() <= *length, Misfit::TooLarge),
            Self::Labels { labels, is_set } => {
                // The catalogue has a question mark for each character of four bytes.
                let shown = |label: &str| label.replace(|letter: char| letter.len_utf8() > 3, "?");
                let is_label = |text: &str| labels.iter().any(|label| label == text || *label == shown(text));
                let fits =
                    if *is_set { text.is_empty() || text.split(',').all(is_label) } else { is_label(text) };
                unless(fits, Misfit::Foreign)
            }
            Self::Array(_) | Self::Other(_) => None,
        }
    }
}

impl Digits {
    /// From precision and scale.
    fn declared(numbers: &[i64]) -> Option<Self> {
        let scale = numbers.get(1).copied().unwrap_or(0);
        Some(Self { whole: numbers.first()? - scale, scale })
    }

    /// Those that a number needs. Zeros next to the point make either count negative.
    pub(super) fn of(text: &str) -> Option<Self> {
        let number = text.parse::<Decimal>().ok()?.without_trailing_zeros();
        let scale = i64::from(number.scale());
        match number.digits().trim_start_matches('0').len() as i64 {
            0 => Some(Self { whole: i32::MIN.into(), scale: i32::MIN.into() }),
            count => Some(Self { whole: count - scale, scale }),
        }
    }
}

impl Length {
    fn allows(self, text: &str) -> bool {
        let has_at_most = |text: &str, length| text.len() <= length || text.chars().count() <= length;
        match self {
            Self::Any => true,
            Self::Characters(length) => has_at_most(text, length),
            Self::Padded(length) => has_at_most(text.trim_end_matches(' '), length),
            Self::Bytes(length) => text.len() <= length,
        }
    }
}

fn number_misfit(limit: Digits, text: &str) -> Option<Misfit> {
    match Digits::of(text) {
        None => Some(Misfit::Foreign),
        Some(digits) if digits.whole > limit.whole => Some(Misfit::TooLarge),
        Some(digits) => (digits.scale > limit.scale).then_some(Misfit::Rounded),
    }
}

/// A floating-point column keeps a number if it prints the same digits again.
fn float_misfit(text: &str, printed: Option<String>) -> Option<Misfit> {
    let Some(printed) = printed else { return Some(Misfit::Foreign) };
    let exact = |text: &str| text.parse::<Decimal>().ok().map(Decimal::without_trailing_zeros);
    (exact(text) != exact(&printed)).then_some(Misfit::Rounded)
}

fn second_digits(text: &str) -> usize {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    fraction.split(|letter: char| !letter.is_ascii_digit()).next().unwrap_or("").trim_end_matches('0').len()
}

/// Whether a date has a time other than midnight behind it.
fn has_time(text: &str) -> bool {
    let time = text.split_once([' ', 'T']).map_or("", |(_, time)| time);
    let time = time.split(['+', '-', 'Z', ' ']).next().unwrap_or_default();
    time.contains(':') && time.contains(|letter| matches!(letter, '1'..='9'))
}

/// Whether a date and time in UTC is beyond the ends of MySQL's `timestamp`.
fn is_far(text: &str) -> bool {
    let Some(seconds) = text.get(..19).filter(|text| text.as_bytes()[4] == b'-') else { return false };
    !("1970-01-01 00:00:01"..="2038-01-19 03:14:07").contains(&&*seconds.replace('T', " "))
}

/// The labels of a list such as `'a','it''s'`.
fn labels(list: &str) -> Vec<String> {
    let mut labels = Vec::new();
    let mut rest = list.chars().peekable();
    while rest.any(|letter| letter == '\'') {
        let mut label = String::new();
        while let Some(letter) = rest.next() {
            label.push(match letter {
                '\'' if rest.next_if_eq(&'\'').is_none() => break,
                '\\' => match rest.next() {
                    Some('0') => '\0',
                    Some('n') => '\n',
                    Some('r') => '\r',
                    other => other.unwrap_or(letter),
                },
                _ => letter,
            });
        }
        labels.push(label);
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::Misfit::{Foreign, Rounded, TooFine, TooLarge};
    use super::*;
    use crate::databases::mysql::Product;

    const MYSQL: Dialect = Dialect::MySql(Product::MariaDb);

    #[track_caller]
    fn check(dialect: Dialect, cases: &[(&str, &str, Option<Misfit>)]) {
        for (sql, text, expected) in cases {
            let misfit = Capacity::of(dialect, sql).misfit(dialect, &Value::from(text.to_string()), text);
            assert_eq!(misfit, *expected, "{text} in {sql}");
        }
    }

    #[test]
    fn values_that_postgres_would_change() {
        check(
            Dialect::Postgres,
            &[
                ("numeric(10,2)", "1.2300", None),
                ("numeric(10,2)", "-1.2345", Some(Rounded)),
                ("numeric(10,2)", "1E-7", Some(Rounded)),
                ("numeric(10,2)", "123456789", Some(TooLarge)),
                ("numeric(10,2)", "NaN", None),
                ("numeric(2,2)", "0.00", None),
                ("numeric(2,4)", "0.0012", None),
                ("numeric(5,-2)", "1200", None),
                ("numeric(5,-2)", "1250", Some(Rounded)),
                ("numeric", "1.23456789012345678901234567890", None),
                ("integer", "-2147483648", None),
                ("integer", "2147483648", Some(TooLarge)),
                ("integer", "abc", Some(Foreign)),
                ("real", "0.1", None),
                ("real", "16777217", Some(Rounded)),
                ("double precision", "9007199254740993", Some(Rounded)),
                ("double precision", "-Infinity", None),
                ("date", "2024-05-06 00:00:00", None),
                ("date", "0044-03-15 BC", None),
                ("date", "2024-05-06T07:08:09Z", Some(Rounded)),
                ("timestamp(3) with time zone", "2024-05-06T07:08:09.123000Z", None),
                ("timestamp(0) without time zone", "2024-05-06 07:08:09.5", Some(Rounded)),
                ("time without time zone", "07:08:09.123456789", Some(TooFine)),
                ("character varying(2)", "äö", None),
                ("character varying(2)", "ab ", Some(TooLarge)),
                ("character(2)", "ab ", None),
                ("bit(4)", "00001111", Some(Foreign)),
            ],
        );
        assert_eq!(Capacity::Boolean.misfit(Dialect::Postgres, &2.into(), "true"), Some(TooLarge));
    }

    #[test]
    fn values_that_mysql_would_change() {
        check(
            MYSQL,
            &[
                ("int(11)", "1.5", Some(TooLarge)),
                ("int(11)", "1.0", None),
                ("tinyint(3) unsigned", "255", None),
                ("tinyint(3) unsigned", "-1", Some(TooLarge)),
                ("double(6,2)", "1.005", Some(Rounded)),
                ("datetime", "2024-05-06 07:08:09.5", Some(Rounded)),
                ("timestamp(6)", "2038-01-19T03:14:07.5Z", None),
                ("timestamp(6)", "1969-12-31T00:00:00Z", Some(TooLarge)),
                ("varbinary(1)", "\\x00", None),
                ("varbinary(1)", "\\x0000", Some(TooLarge)),
                (r"enum('a)','it''s','\\','?')", "it's", None),
                (r"enum('a)','it''s','\\','?')", "\\", None),
                (r"enum('a)','it''s','\\','?')", "😀", None),
                ("enum('a','b')", "1", Some(Foreign)),
                ("enum('a','b')", "A", Some(Foreign)),
                ("set('a','b')", "a,b", None),
                ("set('a','b')", "", None),
            ],
        );
    }

    #[test]
    fn wider_types_include_narrower_ones() {
        for (wide, narrow) in [
            ("bigint", "integer"),
            ("numeric(12,4)", "numeric(10,2)"),
            ("numeric(12,2)", "integer"),
            ("numeric", "bigint"),
            ("double precision", "real"),
            ("text", "character varying(5)"),
            ("timestamp(6)", "date"),
            ("bigint[]", "smallint[]"),
        ] {
            let [wide, narrow] = [wide, narrow].map(|sql| Capacity::of(Dialect::Postgres, sql));
            assert!(wide.includes(&narrow) && !narrow.includes(&wide), "{wide:?} {narrow:?}");
        }
    }
}
