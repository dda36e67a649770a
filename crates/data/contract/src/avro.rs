//! Walks Avro's binary encoding without building values.

use ottla_decimal::{BigDecimal, twos_complement};
use ottla_schema::Json;
use ottla_schema::avro::{self, Avro, Kind};

use crate::violation::{Violation, shortened};
use crate::{NESTING_MAX, is_utf8};

/// A few bytes can announce any number of nulls, and a consumer would build them all.
const EMPTY_ITEMS_MAX: u64 = 10_000_000;

/// The keys of maps are data, so a path shows only their start.
const KEY_SHOWN: usize = 8;

const DAY_MILLIS: i64 = 86_400_000;

#[derive(Debug)]
pub(crate) struct Checker {
    root: Type,
    /// The parts of records, unions, arrays and maps, by their index in the schema.
    parts: Vec<Vec<Part>>,
    pub(crate) name: Option<String>,
}

#[derive(Debug)]
struct Part {
    ty: Type,
    /// Empty except for fields.
    name: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Type {
    /// Any bytes of this number: null, floating-point numbers, fixed types, and records that take no bytes.
    Fixed(usize),
    Boolean,
    Int,
    Long,
    Bytes,
    String,
    Logical(Logical),
    Enum(usize),
    Union(usize),
    Record(usize),
    Array(usize),
    Map(usize),
}

/// The logical types that allow fewer values than the type below them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Logical {
    Uuid,
    TimeMillis,
    TimeMicros,
    /// In `bytes` if it has no size.
    Decimal {
        precision: u32,
        size: Option<u32>,
    },
}

impl Logical {
    /// Avro's specification ignores a logical type that is invalid, or on another type.
    fn of(ty: &avro::Type) -> Option<Self> {
        let decimal = |size| {
            let number =
                |key: &str| ty.own.get(key).map_or(Some(0), |json| json.to_string().parse::<u32>().ok());
            let precision = number("precision")?;
            (precision >= number("scale")?.max(1)).then_some(Self::Decimal { precision, size })
        };
        match (ty.own.get("logicalType").and_then(Json::as_str)?, &ty.kind) {
            ("uuid", Kind::String) => Some(Self::Uuid),
            ("time-millis", Kind::Int) => Some(Self::TimeMillis),
            ("time-micros", Kind::Long) => Some(Self::TimeMicros),
            ("decimal", Kind::Bytes) => decimal(None),
            ("decimal", Kind::Fixed { size: size @ 1.., .. }) => decimal(Some(u32::try_from(*size).ok()?)),
            _ => None,
        }
    }
}

impl Checker {
    pub(crate) fn new(schema: &Avro) -> Self {
        let is_empty = empty_types(schema);
        let plain_type_of = |id: usize| match &schema.types[id].kind {
            Kind::Null => Type::Fixed(0),
            Kind::Record { .. } if is_empty[id] => Type::Fixed(0),
            Kind::Boolean => Type::Boolean,
            Kind::Int => Type::Int,
            Kind::Long => Type::Long,
            Kind::Float => Type::Fixed(4),
            Kind::Double => Type::Fixed(8),
            Kind::Bytes => Type::Bytes,
            Kind::String => Type::String,
            Kind::Fixed { size, .. } => Type::Fixed(*size),
            Kind::Enum { symbols, .. } => Type::Enum(symbols.len()),
            Kind::Union(_) => Type::Union(id),
            Kind::Record { .. } => Type::Record(id),
            Kind::Array(_) => Type::Array(id),
            Kind::Map(_) => Type::Map(id),
        };
        let type_of =
            |id: usize| Logical::of(&schema.types[id]).map_or_else(|| plain_type_of(id), Type::Logical);
        let part = |id: usize, name: &str| Part { ty: type_of(id), name: name.to_owned() };
        let parts = schema.types.iter().map(|ty| match &ty.kind {
            // Without the empty fields each step reads a byte, so the time is linear in the bytes.
            Kind::Record { fields, .. } => {
                let fields = fields.iter().filter(|field| !is_empty[field.schema]);
                fields.map(|field| part(field.schema, &field.name)).collect()
            }
            Kind::Union(branches) => branches.iter().map(|id| part(*id, "")).collect(),
            Kind::Array(id) | Kind::Map(id) => vec![part(*id, "")],
            _ => Vec::new(),
        });
        let name = match &schema.types[schema.root].kind {
            Kind::Union(_) => None,
            // Python's serializer takes the word of a type without a name.
            kind => Some(kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full())),
        };
        Self { root: type_of(schema.root), parts: parts.collect(), name }
    }

    pub(crate) fn check(&self, payload: &[u8]) -> Result<(), Violation> {
        // Confluent's serializers write such a value as it is, without a length.
        if matches!(self.root, Type::Bytes | Type::Logical(Logical::Decimal { size: None, .. })) {
            return Ok(());
        }
        let mut walk = Walk { parts: &self.parts, bytes: payload, empty_items: 0 };
        walk.value(self.root, 0)?;
        match walk.bytes.len() {
            0 => Ok(()),
            1 => Err(Violation::new("1 byte is left after the end of the value")),
            left => Err(Violation::new(format_args!("{left} bytes are left after the end of the value"))),
        }
    }
}

/// For each type, whether its values take no bytes.
fn empty_types(schema: &Avro) -> Vec<bool> {
    let mut is_empty = vec![false; schema.types.len()];
    loop {
        let mut has_changed = false;
        for (id, ty) in schema.types.iter().enumerate() {
            let found = match &ty.kind {
                Kind::Null | Kind::Fixed { size: 0, .. } => true,
                Kind::Record { fields, .. } => fields.iter().all(|field| is_empty[field.schema]),
                _ => false,
            };
            has_changed |= found != is_empty[id];
            is_empty[id] = found;
        }
        if !has_changed {
            return is_empty;
        }
    }
}

/// Takes the spellings that Python's reader takes: also without hyphens, in braces, or as a URN.
fn is_uuid(text: &[u8]) -> bool {
    let text = text.strip_prefix(b"urn:uuid:").unwrap_or(text);
    let digits = || text.iter().filter(|byte| !matches!(byte, b'-' | b'{' | b'}'));
    digits().count() == 32 && digits().all(u8::is_ascii_hexdigit)
}

fn has_precision(bytes: &[u8], precision: u32) -> bool {
    if let Some(integer) = twos_complement::decode(bytes) {
        return integer.unsigned_abs().checked_ilog10().unwrap_or(0) < precision;
    }
    let sign = if bytes.first() >= Some(&0x80) { 0xff } else { 0 };
    let (length, precision) = (bytes.iter().skip_while(|byte| **byte == sign).count(), precision as usize);
    // A byte holds 2.40 to 2.41 digits. Only a number near the limit is converted, since that takes quadratic time.
    length * 241 <= precision * 100
        || (length - 1) * 240 < precision * 100
            && BigDecimal::from_unscaled(bytes, 0).is_ok_and(|big| big.digits().len() <= precision)
}

struct Walk<'a> {
    parts: &'a [Vec<Part>],
    bytes: &'a [u8],
    empty_items: u64,
}

impl<'a> Walk<'a> {
    #[inline]
    fn value(&mut self, mut ty: Type, depth: usize) -> Result<(), Violation> {
        loop {
            match ty {
                Type::Fixed(size) => _ = self.take(size)?,
                Type::Boolean if self.take(1)?[0] > 1 => {
                    return Err(Violation::new("a boolean must be encoded as 0 or 1"));
                }
                Type::Boolean => {}
                Type::Int => {
                    let before = self.bytes.len();
                    if i32::try_from(self.long()?).is_err() || before - self.bytes.len() > 5 {
                        return Err(Violation::new("the number is out of range for a 32-bit int"));
                    }
                }
                Type::Long => _ = self.long()?,
                Type::Bytes => _ = self.sized()?,
                Type::String => _ = self.text()?,
                Type::Logical(logical) => self.logical(logical)?,
                Type::Enum(symbols) => _ = self.index(symbols, "symbols of the enum")?,
                Type::Union(id) => {
                    let branches = &self.parts[id];
                    ty = branches[self.index(branches.len(), "types of the union")?].ty;
                    continue;
                }
                Type::Record(_) | Type::Array(_) | Type::Map(_) if depth == NESTING_MAX => {
                    return Err(Violation::too_deep(NESTING_MAX));
                }
                Type::Record(id) => self.record(id, depth + 1)?,
                Type::Array(id) | Type::Map(id) => self.blocks(ty, self.parts[id][0].ty, depth + 1)?,
            }
            return Ok(());
        }
    }

    #[inline(never)]
    fn logical(&mut self, logical: Logical) -> Result<(), Violation> {
        match logical {
            Logical::Uuid if !is_uuid(self.text()?) => Err(Violation::new("the string is not a UUID")),
            Logical::Uuid => Ok(()),
            Logical::TimeMillis => self.time(DAY_MILLIS),
            Logical::TimeMicros => self.time(DAY_MILLIS * 1000),
            Logical::Decimal { precision, size } => {
                let bytes = match size {
                    Some(size) => self.take(size as usize)?,
                    None => self.sized()?,
                };
                let cause = || format!("the decimal has more digits than its precision of {precision}");
                has_precision(bytes, precision).then_some(()).ok_or_else(|| Violation::new(cause()))
            }
        }
    }

    /// The end of the day passes, since Kafka Connect writes it for the 24:00 of databases.
    fn time(&mut self, day: i64) -> Result<(), Violation> {
        let is_in_day = (0..=day).contains(&self.long()?);
        is_in_day.then_some(()).ok_or_else(|| Violation::new("the time of day is out of range"))
    }

    #[inline(never)]
    fn record(&mut self, id: usize, depth: usize) -> Result<(), Violation> {
        for field in &self.parts[id] {
            self.value(field.ty, depth).map_err(|violation| violation.in_field(&field.name))?;
        }
        Ok(())
    }

    #[inline(never)]
    fn blocks(&mut self, container: Type, item: Type, depth: usize) -> Result<(), Violation> {
        let mut position = 0;
        loop {
            let count = self.long()?;
            if count == 0 {
                return Ok(());
            }
            let size = if count < 0 { Some(self.long()?) } else { None };
            let (count, before) = (count.unsigned_abs(), self.bytes.len());
            if matches!(container, Type::Map(_)) {
                for _ in 0..count {
                    let key = self.text()?;
                    self.value(item, depth)
                        .map_err(|violation| violation.in_item(shortened(key, KEY_SHOWN)))?;
                }
            } else if item == Type::Fixed(0) {
                self.count_empty(count)?;
            } else {
                for _ in 0..count {
                    self.value(item, depth).map_err(|violation| violation.in_item(position))?;
                    position += 1_usize;
                }
            }
            if size.is_some_and(|size| size != (before - self.bytes.len()) as i64) {
                return Err(Violation::new("the size of a block does not match its declared size"));
            }
        }
    }

    fn count_empty(&mut self, count: u64) -> Result<(), Violation> {
        self.empty_items = self.empty_items.saturating_add(count);
        if self.empty_items > EMPTY_ITEMS_MAX {
            let cause = format!("the number of zero-length items exceeds the limit of {EMPTY_ITEMS_MAX}");
            return Err(Violation::new(cause));
        }
        Ok(())
    }

    #[inline]
    fn take(&mut self, length: usize) -> Result<&'a [u8], Violation> {
        self.bytes.split_off(..length).ok_or_else(Violation::cut_off)
    }

    /// Unlike `AvroReader`, this refuses a number whose highest bits would be lost.
    #[inline]
    fn long(&mut self) -> Result<i64, Violation> {
        let mut value = 0;
        for (index, byte) in self.bytes.iter().enumerate() {
            if index == 9 && *byte > 1 {
                return Err(Violation::new("the number is out of range for a 64-bit long"));
            }
            value |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.bytes = &self.bytes[index + 1..];
                return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
            }
        }
        Err(Violation::cut_off())
    }

    #[inline]
    fn sized(&mut self) -> Result<&'a [u8], Violation> {
        let length = usize::try_from(self.long()?).map_err(|_| Violation::new("the length is negative"))?;
        self.take(length)
    }

    #[inline]
    fn text(&mut self) -> Result<&'a [u8], Violation> {
        Some(self.sized()?).filter(|text| is_utf8(text)).ok_or_else(Violation::not_utf8)
    }

    #[inline]
    fn index(&mut self, count: usize, what: &str) -> Result<usize, Violation> {
        let index = usize::try_from(self.long()?).ok().filter(|index| *index < count);
        index.ok_or_else(|| Violation::new(format_args!("the index is out of range for the {count} {what}")))
    }
}
