//! Which partition of a table a row belongs to.

use std::fmt;

use ottla_java::date::civil_date;
use serde_json::{Value as Json, json};

use super::avro::Datum;
use super::scalar::{Scalar, decimal_bytes, signed};
use super::schema::{Kind, Schema, elements, id};
use crate::tables::Cell;

const FIRST_FIELD_ID: i32 = 1000;
const HOUR_MICROS: i64 = 3_600_000_000;

/// How a table is partitioned. Each file stays with the spec for which it was written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Spec {
    pub(super) id: i32,
    pub(super) fields: Vec<PartitionField>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartitionField {
    pub(super) id: i32,
    pub(super) name: String,
    source_id: i32,
    source: Kind,
    transform: Transform,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Transform {
    Identity,
    Year,
    Month,
    Day,
    Hour,
    Bucket(u32),
    Truncate(u32),
    Void,
}

impl Spec {
    /// Reads a spec of the table's metadata. The first schema that has a source column gives its type.
    pub(super) fn parse(json: &Json, schemas: &[Schema]) -> Result<Self, String> {
        let field = |json: &Json| {
            let (source_id, name) = (id(json, "source-id")?, json["transform"].as_str().unwrap_or_default());
            let (word, number) =
                name.strip_suffix(']').and_then(|name| name.split_once('[')).unwrap_or((name, ""));
            let source = schemas.iter().find_map(|schema| schema.find(source_id));
            Ok(PartitionField {
                id: id(json, "field-id")?,
                name: json["name"].as_str().unwrap_or_default().to_owned(),
                source_id,
                source: source.map_or(Kind::Int, |(_, field)| field.kind.clone()),
                transform: Transform::named(word, number)
                    .ok_or_else(|| format!("the transform {name} is unknown"))?,
            })
        };
        let fields = elements(&json["fields"]).map(field).collect::<Result<_, String>>()?;
        Ok(Self { id: id(json, "spec-id")?, fields })
    }

    /// The spec of a new table.
    pub(super) fn new(terms: &[(Transform, String)], schema: &Schema) -> Result<Self, String> {
        let field = |(id, (transform, column)): (i32, &(Transform, String))| {
            let source = schema.named(column).ok_or_else(|| format!("the records have no field {column}"))?;
            if !transform.suits(&source.kind) {
                return Err(format!(
                    "{transform} cannot be applied to {column}, whose type is {}",
                    source.kind.json()
                ));
            }
            let name = match transform {
                Transform::Identity => column.clone(),
                Transform::Bucket(_) => format!("{column}_bucket"),
                Transform::Truncate(_) => format!("{column}_trunc"),
                _ => format!("{column}_{transform}"),
            };
            Ok(PartitionField {
                id,
                name,
                source_id: source.id,
                source: source.kind.clone(),
                transform: *transform,
            })
        };
        Ok(Self { id: 0, fields: (FIRST_FIELD_ID..).zip(terms).map(field).collect::<Result<_, _>>()? })
    }

    /// Its fields, as metadata and manifests have them.
    pub(super) fn fields_json(&self) -> Json {
        let field = |field: &PartitionField| {
            let transform = field.transform.to_string();
            json!({ "name": field.name, "transform": transform, "source-id": field.source_id, "field-id": field.id })
        };
        self.fields.iter().map(field).collect()
    }

    /// The way to the source of each field in the rows of a schema. A void field may have lost its source.
    pub(super) fn paths(&self, schema: &Schema) -> Vec<Option<Vec<usize>>> {
        self.fields.iter().map(|field| Some(schema.find(field.source_id)?.0)).collect()
    }

    /// The partition of a row, as a manifest has it.
    pub(super) fn partition(&self, paths: &[Option<Vec<usize>>], cells: &[Cell]) -> Result<Datum, String> {
        let value = |(field, path): (&PartitionField, &Option<Vec<usize>>)| {
            let cell = path.as_ref().and_then(|path| cell_at(cells, path)).unwrap_or(&Cell::Null);
            let value = field.transform.apply(&field.source, Scalar::of(&field.source, cell)?);
            Ok((field.id, field.datum(value)))
        };
        self.fields.iter().zip(paths).map(value).collect::<Result<_, _>>().map(Datum::Record)
    }
}

fn cell_at<'a>(cells: &'a [Cell], path: &[usize]) -> Option<&'a Cell> {
    let (place, rest) = path.split_first()?;
    match cells.get(*place)? {
        Cell::Struct(parts) => cell_at(parts, rest),
        cell => rest.is_empty().then_some(cell),
    }
}

impl PartitionField {
    /// The type of its values.
    pub(super) fn kind(&self) -> &Kind {
        match self.transform {
            Transform::Identity | Transform::Truncate(_) | Transform::Void => &self.source,
            Transform::Day => &Kind::Date,
            Transform::Year | Transform::Month | Transform::Hour | Transform::Bucket(_) => &Kind::Int,
        }
    }

    fn datum(&self, value: Scalar<'_>) -> Datum {
        match (value, self.kind()) {
            (Scalar::Null, _) => Datum::Null,
            (Scalar::Boolean(value), _) => Datum::Boolean(value),
            (Scalar::Integer(number), _) => Datum::Long(number),
            (Scalar::Float(number), _) => Datum::Float(number.to_bits()),
            (Scalar::Decimal(number), Kind::Decimal { precision, .. }) => {
                Datum::Bytes(number.to_be_bytes()[16 - decimal_bytes(*precision)..].into())
            }
            (_, kind) => Datum::Bytes(value.bound(kind)),
        }
    }

    /// Its value in a partition.
    pub(super) fn value<'a>(&self, partition: &'a Datum) -> Scalar<'a> {
        match (partition.field(self.id), self.kind()) {
            (Datum::Boolean(value), _) => Scalar::Boolean(*value),
            (Datum::Long(number), _) => Scalar::Integer(*number),
            (Datum::Float(bits), _) => Scalar::Float(f64::from_bits(*bits)),
            (Datum::Bytes(bytes), Kind::Decimal { .. }) => Scalar::Decimal(signed(bytes)),
            (Datum::Bytes(bytes), _) => Scalar::Bytes(bytes),
            _ => Scalar::Null,
        }
    }
}

/// Reads a setting such as `region, day(created), bucket(id, 16)`.
pub(super) fn terms(setting: &str) -> Result<Vec<(Transform, String)>, String> {
    let mut is_within = false;
    let ends_term = |sign: char| {
        is_within = sign == '(' || is_within && sign != ')';
        sign == ',' && !is_within
    };
    let term = |text: &str| {
        let Some((word, arguments)) = text.split_once('(') else {
            return Some((Transform::Identity, text.to_owned()));
        };
        let arguments = arguments.strip_suffix(')')?;
        let (column, number) = arguments.split_once(',').unwrap_or((arguments, ""));
        let word = word.trim();
        Some((
            Transform::named(word.strip_suffix('s').unwrap_or(word), number.trim())?,
            column.trim().to_owned(),
        ))
    };
    let wrong = |text: &str| {
        format!(
            "'{text}' is not one of COLUMN, year(COLUMN), month(…), day(…), hour(…), bucket(COLUMN, N), truncate(COLUMN, N)"
        )
    };
    let texts = setting.split(ends_term).map(str::trim).filter(|text| !text.is_empty());
    texts.map(|text| term(text).ok_or_else(|| wrong(text))).collect()
}

impl Transform {
    fn named(word: &str, number: &str) -> Option<Self> {
        let width = || number.parse::<i32>().ok().filter(|width| *width > 0).map(i32::unsigned_abs);
        Some(match (word, number) {
            ("identity", "") => Self::Identity,
            ("year", "") => Self::Year,
            ("month", "") => Self::Month,
            ("day", "") => Self::Day,
            ("hour", "") => Self::Hour,
            ("void", "") => Self::Void,
            ("bucket", _) => Self::Bucket(width()?),
            ("truncate", _) => Self::Truncate(width()?),
            _ => return None,
        })
    }

    fn suits(self, kind: &Kind) -> bool {
        match self {
            _ if !kind.parts().is_empty() => false,
            Self::Identity | Self::Void => true,
            Self::Year | Self::Month | Self::Day => {
                matches!(kind, Kind::Date | Kind::Timestamp | Kind::Zoned)
            }
            Self::Hour => matches!(kind, Kind::Timestamp | Kind::Zoned),
            Self::Bucket(_) => !matches!(kind, Kind::Boolean | Kind::Float | Kind::Double),
            Self::Truncate(_) => {
                matches!(kind, Kind::Int | Kind::Long | Kind::Decimal { .. } | Kind::String | Kind::Binary)
            }
        }
    }

    /// Numbers overflow as in Java, whose readers look for the rows there.
    fn apply<'a>(self, kind: &Kind, value: Scalar<'a>) -> Scalar<'a> {
        let int = |number: i64| Scalar::Integer((number as i32).into());
        let days =
            |number: i64| if *kind == Kind::Date { number } else { number.div_euclid(24 * HOUR_MICROS) };
        match (self, value) {
            (Self::Void, _) | (_, Scalar::Null) => Scalar::Null,
            (Self::Year, Scalar::Integer(number)) => int(months(days(number)).div_euclid(12)),
            (Self::Month, Scalar::Integer(number)) => int(months(days(number))),
            (Self::Day, Scalar::Integer(number)) => int(days(number)),
            (Self::Hour, Scalar::Integer(number)) => int(number.div_euclid(HOUR_MICROS)),
            (Self::Bucket(count), _) => {
                int(((murmur3(&value.bound(&Kind::Long)) & 0x7fff_ffff) % count).into())
            }
            (Self::Truncate(width), Scalar::Integer(number)) => {
                let floor = number.wrapping_sub(number.rem_euclid(width.into()));
                if *kind == Kind::Int { int(floor) } else { Scalar::Integer(floor) }
            }
            (Self::Truncate(width), Scalar::Decimal(number)) => {
                Scalar::Decimal(number - number.rem_euclid(width.into()))
            }
            (Self::Truncate(width), Scalar::Bytes(bytes)) => {
                Scalar::Bytes(prefix(kind, bytes, width as usize))
            }
            _ => value,
        }
    }
}

impl fmt::Display for Transform {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Identity => write!(out, "identity"),
            Self::Year => write!(out, "year"),
            Self::Month => write!(out, "month"),
            Self::Day => write!(out, "day"),
            Self::Hour => write!(out, "hour"),
            Self::Bucket(count) => write!(out, "bucket[{count}]"),
            Self::Truncate(width) => write!(out, "truncate[{width}]"),
            Self::Void => write!(out, "void"),
        }
    }
}

/// The first characters of a text, or the first bytes.
pub(super) fn prefix<'a>(kind: &Kind, bytes: &'a [u8], length: usize) -> &'a [u8] {
    let mut starts = (0..bytes.len()).filter(|place| *kind != Kind::String || bytes[*place] & 0xc0 != 0x80);
    &bytes[..starts.nth(length).unwrap_or(bytes.len())]
}

/// The months from January 1970 to a day.
fn months(days: i64) -> i64 {
    let (year, month, _) = civil_date(days);
    (year - 1970) * 12 + month as i64 - 1
}

/// MurmurHash3 of 32 bits, with the seed 0.
fn murmur3(bytes: &[u8]) -> u32 {
    let scrambled = |word: u32| word.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
    let (words, rest) = bytes.as_chunks::<4>();
    let mut hash = 0_u32;
    for word in words {
        hash = (hash ^ scrambled(u32::from_le_bytes(*word)))
            .rotate_left(13)
            .wrapping_mul(5)
            .wrapping_add(0xe654_6b64);
    }
    hash ^=
        scrambled(rest.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte))) ^ bytes.len() as u32;
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_have_the_hashes_of_the_specification() {
        let uuid = 0xf79c_3e09_677c_4bbd_a479_3f34_9cb7_85e7_u128.to_be_bytes();
        for (kind, value, hash) in [
            (Kind::Int, Scalar::Integer(34), 2_017_239_379_i32),
            (Kind::Date, Scalar::Integer(17_486), -653_330_422),
            (Kind::Decimal { precision: 4, scale: 2 }, Scalar::Decimal(1420), -500_754_589),
            (Kind::String, Scalar::Bytes(b"iceberg"), 1_210_000_089),
            (Kind::Uuid, Scalar::Uuid(uuid), 1_488_055_340),
            (Kind::Binary, Scalar::Bytes(&[0, 1, 2, 3]), -188_683_207),
        ] {
            let bucket = (hash & i32::MAX) % 1_000_003;
            assert_eq!(
                Transform::Bucket(1_000_003).apply(&kind, value),
                Scalar::Integer(bucket.into()),
                "{kind:?}"
            );
        }
    }

    #[test]
    fn times_before_1970_round_down() {
        let all = |micros| {
            [Transform::Year, Transform::Month, Transform::Day, Transform::Hour]
                .map(|transform| transform.apply(&Kind::Zoned, Scalar::Integer(micros)))
        };
        assert_eq!(all(-1), [-1; 4].map(Scalar::Integer));
        assert_eq!(all(1_510_871_468_000_000), [47, 574, 17_486, 419_686].map(Scalar::Integer));
        assert_eq!(months(-719_162), -1969 * 12, "1 January of the year 1");
    }

    #[test]
    fn truncation_counts_characters_and_rounds_down() {
        let cut = |kind, value| Transform::Truncate(2).apply(&kind, value);
        assert_eq!(cut(Kind::String, Scalar::Bytes("äöü".as_bytes())), Scalar::Bytes("äö".as_bytes()));
        assert_eq!(cut(Kind::Binary, Scalar::Bytes("äöü".as_bytes())), Scalar::Bytes("ä".as_bytes()));
        assert_eq!(cut(Kind::Long, Scalar::Integer(-1)), Scalar::Integer(-2));
    }

    #[test]
    fn setting_has_commas_within_brackets() {
        let read: Vec<_> = terms("region, days(at),bucket(id, 16)").unwrap();
        let read: Vec<_> = read.iter().map(|(transform, column)| format!("{transform} {column}")).collect();
        assert_eq!(read, ["identity region", "day at", "bucket[16] id"]);
        for wrong in ["bucket(16, id)", "week(at)", "bucket(id, 0)", "day(at"] {
            assert!(terms(wrong).is_err(), "{wrong}");
        }
    }
}
