//! The narrowest description of some JSON values.

use indexmap::IndexMap;
use ottla_json::members::{self, text_of};
use ottla_json::{Dialect, Tokenizer};

use crate::{Mixture, Numbers};

/// Objects with more names than this are [`Shape::Mixed`]. Their names are probably data.
pub const FIELDS_MAX: usize = 1000;

const DEPTH_MAX: usize = 16;

/// What the values at one place of some records have in common. Each of them may be null or missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Shape {
    /// There were only nulls.
    #[default]
    Unknown,
    /// True or false.
    Boolean,
    /// Numbers.
    Number(Numbers),
    /// Texts.
    Text(Mixture),
    /// Texts such as `2026-12-22`.
    Date,
    /// Texts such as `2026-12-22 10:00`, and dates among them.
    DateTime,
    /// Texts such as `2026-12-22T10:00:00Z`.
    Instant,
    /// Arrays, with the shape of all their items.
    Array(Box<Self>),
    /// Objects, with their fields in the order in which they first came.
    Object(IndexMap<String, Self>),
    /// Values of several of JSON's types, or that are too wide or deep for columns.
    Mixed(Mixture),
}

impl Shape {
    /// The shape of one valid JSON text.
    pub fn of(json: &str) -> Self {
        let mut shape = Self::Unknown;
        shape.add(json);
        shape
    }

    /// Widens the shape, so that it holds this valid JSON text, too.
    pub fn add(&mut self, json: &str) {
        self.add_levels(json.trim(), DEPTH_MAX);
    }

    /// Like [`Self::add`], for a table that keeps arrays and objects as JSON: their content is not looked at.
    pub fn add_flat(&mut self, json: &str) {
        let own = match json.as_bytes().first() {
            None | Some(b'n') => return,
            Some(b't' | b'f') => Self::Boolean,
            Some(b'[') => Self::Array(Box::default()),
            Some(b'{') => Self::Object(IndexMap::new()),
            Some(b'"') => match json.as_bytes().get(1) {
                Some(b'0'..=b'9' | b'-' | b'"') => {
                    text_of(json).map_or(Self::Text(Mixture::OTHERS), |text| Self::of_text(&text))
                }
                _ => Self::Text(Mixture::OTHERS),
            },
            Some(_) => Self::Number(Numbers::of(json)),
        };
        self.add_shape(own);
    }

    /// Widens the shape, so that it holds the values of another one, too. The content of arrays and objects is not looked at.
    #[inline]
    pub fn add_shape(&mut self, own: Self) {
        let mixture = |known: &Self, own: &Self| Mixture::of(known).widened(Mixture::of(own));
        *self = match (std::mem::take(self), own) {
            (Self::Unknown, only) | (only, Self::Unknown) => only,
            (known @ Self::Mixed(_), own) => Self::Mixed(mixture(&known, &own)),
            (Self::Number(known), Self::Number(own)) => Self::Number(known.widened(own)),
            (known @ Self::Text(_), own @ Self::Text(_)) => Self::Text(mixture(&known, &own)),
            (known, own) if std::mem::discriminant(&known) == std::mem::discriminant(&own) => known,
            (Self::Date | Self::DateTime, Self::Date | Self::DateTime) => Self::DateTime,
            (known, own) if known.is_text() && own.is_text() => Self::Text(mixture(&known, &own)),
            (known, own) => Self::Mixed(mixture(&known, &own)),
        };
    }

    fn add_levels(&mut self, json: &str, levels: usize) {
        self.add_flat(json);
        let fits = match self {
            Self::Array(item) if json.starts_with('[') => {
                levels > 0 && item.add_items(json, levels - 1).is_some()
            }
            Self::Object(fields) if json.starts_with('{') => {
                levels > 0
                    && members::each(json, |name, value| match fields.get_mut(&*name) {
                        Some(field) => field.add_levels(value, levels - 1),
                        None => fields.entry(name.into_owned()).or_default().add_levels(value, levels - 1),
                    })
                    .is_some()
                    && fields.len() <= FIELDS_MAX
            }
            _ => true,
        };
        if !fits {
            *self = Self::Mixed(Mixture::OTHERS);
        }
    }

    fn add_items(&mut self, array: &str, levels: usize) -> Option<()> {
        let mut tokens = Tokenizer::new(array, Dialect::Strict);
        tokens.value().ok()?;
        let mut is_first = true;
        while tokens.next_item(std::mem::take(&mut is_first)).ok()? {
            self.add_levels(tokens.skip_value().ok()?, levels);
        }
        Some(())
    }

    const fn is_text(&self) -> bool {
        matches!(self, Self::Text(_) | Self::Date | Self::DateTime | Self::Instant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_widen_in_either_order() {
        let (text, mixed) = (Shape::Text(Mixture::OTHERS), Shape::Mixed(Mixture::OTHERS));
        for (one, other, expected) in [
            ("null", "true", Shape::Boolean),
            ("1", r#""1""#, mixed.clone()),
            ("[]", "{}", mixed),
            (r#""2026-12-22""#, r#""2026-12-22 10:00""#, Shape::DateTime),
            (r#""2026-12-22T10:00Z""#, r#""2026-12-22 10:00+01""#, Shape::Instant),
            (r#""2026-12-22T10:00Z""#, r#""2026-12-22 10:00""#, text.clone()),
            (r#""2026-12-22""#, r#""soon""#, text.clone()),
            (r#""2026-12-22 14:00-16:00""#, r#""2026-12-22 09:00-10:00""#, text),
            (r#""2026-12-22 14:00:00-05:00""#, r#""2026-12-22T09:00-10:00""#, Shape::Instant),
            (r#"{"a":[1],"b":null}"#, r#" {"a":[ 2.5 ],"b":{}}"#, Shape::of(r#"{"a":[1,2.5],"b":{}}"#)),
        ] {
            for (first, second) in [(one, other), (other, one)] {
                let mut shape = Shape::of(first);
                shape.add(second);
                if let Shape::Text(mixture) | Shape::Mixed(mixture) = &mut shape {
                    *mixture = Mixture::OTHERS;
                }
                assert_eq!(shape, expected, "{first} {second}");
            }
        }
    }

    #[test]
    fn width_and_depth_are_bounded() {
        let mut wide = Shape::Unknown;
        (0..=FIELDS_MAX).for_each(|name| wide.add(&format!(r#"{{"{name}":1}}"#)));
        let mixed = Shape::Mixed(Mixture::OTHERS);
        assert_eq!(wide, mixed);
        let deep = Shape::of(&("[".repeat(10_000) + &"]".repeat(10_000)));
        assert_eq!(deep, (0..DEPTH_MAX).fold(mixed, |item, _| Shape::Array(Box::new(item))));
    }

    #[test]
    fn shapes_add_up_like_their_values() {
        let shape = |values: &str| {
            let mut shape = Shape::Unknown;
            values.split(' ').for_each(|json| shape.add_flat(json));
            shape
        };
        for (one, other) in [("1", "null"), ("1", "2.5"), (r#"1 "2""#, r#"3 "4.5""#)] {
            let mut sum = shape(one);
            sum.add_shape(shape(other));
            assert_eq!(sum, shape(&format!("{one} {other}")));
        }
    }
}
