//! What is among values that only a text holds as they are written. SQL must not order their numbers and times as texts.

use std::borrow::Cow;

use ottla_json::{Dialect, Tokenizer};

use crate::{IsoTime, Numbers, Shape};

/// The kinds of the values in a [`Shape::Text`] or [`Shape::Mixed`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Mixture {
    /// With or without quotes.
    numbers: Option<Numbers>,
    /// The fullest form among the texts of ISO 8601.
    times: Option<TimeForm>,
    has_empty_texts: bool,
    has_others: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimeForm {
    Date,
    DateTime,
    Instant,
}

impl Mixture {
    pub(crate) const OTHERS: Self =
        Self { numbers: None, times: None, has_empty_texts: false, has_others: true };

    /// Of a text that is no time.
    fn of_text(text: &str) -> Self {
        let is_number =
            text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E'))
                && Tokenizer::new(text, Dialect::Strict).skip_value().is_ok_and(|number| number == text);
        match text {
            "" => Self { has_empty_texts: true, ..Self::default() },
            _ if is_number => Self { numbers: Some(Numbers::of(text)), ..Self::default() },
            _ => Self::OTHERS,
        }
    }

    pub(crate) fn of(shape: &Shape) -> Self {
        let times = |form| Self { times: Some(form), ..Self::default() };
        match shape {
            Shape::Unknown => Self::default(),
            Shape::Number(numbers) => Self { numbers: Some(*numbers), ..Self::default() },
            Shape::Date => times(TimeForm::Date),
            Shape::DateTime => times(TimeForm::DateTime),
            Shape::Instant => times(TimeForm::Instant),
            Shape::Text(mixture) | Shape::Mixed(mixture) => *mixture,
            Shape::Boolean | Shape::Array(_) | Shape::Object(_) => Self::OTHERS,
        }
    }

    pub(crate) fn widened(self, other: Self) -> Self {
        Self {
            numbers: self.numbers.into_iter().chain(other.numbers).reduce(Numbers::widened),
            times: self.times.max(other.times),
            has_empty_texts: self.has_empty_texts || other.has_empty_texts,
            has_others: self.has_others || other.has_others,
        }
    }
}

impl Shape {
    /// The shape of a JSON string, given what is between its quotes.
    pub(crate) fn of_text(text: &str) -> Self {
        match IsoTime::guess(text) {
            Some(IsoTime { offset: Some(_), .. }) => Self::Instant,
            Some(IsoTime { has_time: true, .. }) => Self::DateTime,
            Some(_) => Self::Date,
            None => Self::Text(Mixture::of_text(text)),
        }
    }

    /// The shape for SQL, which reads `"20.50"` among numbers as a number, and all forms of ISO 8601 as times. Among times, an empty
    /// text is a missing one.
    pub fn lenient(&self) -> Cow<'_, Self> {
        Cow::Owned(match self {
            Self::Mixed(Mixture {
                numbers: Some(numbers),
                times: None,
                has_empty_texts: false,
                has_others: false,
            }) => Self::Number(*numbers),
            Self::Text(Mixture { numbers: None, times: Some(form), has_others: false, .. }) => match form {
                TimeForm::Date => Self::Date,
                TimeForm::DateTime => Self::DateTime,
                TimeForm::Instant => Self::Instant,
            },
            _ => return Cow::Borrowed(self),
        })
    }

    /// What the order of texts would get wrong, if even the [lenient](Self::lenient) shape is a text.
    pub fn misordered(&self) -> Option<&'static str> {
        match *self.lenient() {
            Self::Text(Mixture { times: Some(_), .. }) | Self::Mixed(Mixture { times: Some(_), .. }) => {
                Some("times among other values")
            }
            Self::Mixed(Mixture { numbers: Some(_), .. }) => Some("numbers among other values"),
            Self::Text(Mixture { numbers: Some(numbers), has_others: false, .. })
                if numbers.differ_in_length() =>
            {
                Some("numbers in quotes")
            }
            _ => None,
        }
    }

    /// Whether there were only nulls and empty texts, which say nothing about later values.
    pub fn is_blank(&self) -> bool {
        Mixture { has_empty_texts: false, ..Mixture::of(self) } == Mixture::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shape of the values, which must be the same in both orders.
    fn shape(values: &str) -> Shape {
        let (mut forwards, mut backwards) = (Shape::Unknown, Shape::Unknown);
        values.split(' ').for_each(|json| forwards.add(json));
        values.rsplit(' ').for_each(|json| backwards.add(json));
        assert_eq!(forwards, backwards, "{values}");
        forwards
    }

    #[test]
    fn other_spellings_keep_the_type_for_sql() {
        for (values, plain) in [
            (r#"9 100 "20.50""#, "9 100 20.50"),
            (r#""2026-03-01" "2026-03-01T10:00" "" "2026-03-01T10:00Z""#, r#""2026-03-01T10:00Z""#),
            (r#""2026-03-01" """#, r#""2026-03-01""#),
        ] {
            assert_eq!(*shape(values).lenient(), shape(plain), "{values}");
            assert_eq!(shape(values).misordered(), None, "{values}");
        }
    }

    #[test]
    fn numbers_and_times_in_texts_are_named() {
        for (values, expected) in [
            (r#"9 "n/a" 100"#, Some("numbers among other values")),
            (r#"9 """#, Some("numbers among other values")),
            (r#"9 "007""#, Some("numbers among other values")),
            (r#""soon" "x" "2026-03-01""#, Some("times among other values")),
            (r#""9" "100""#, Some("numbers in quotes")),
            (r#""10115" "80331""#, None),
            (r#""9" "100" "a""#, None),
        ] {
            assert_eq!(shape(values).misordered(), expected, "{values}");
        }
    }
}
