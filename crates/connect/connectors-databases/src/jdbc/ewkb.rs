//! Geometric values, which records have as well-known binary (WKB).

/// In the type of PostGIS's extended WKB: a spatial reference system follows.
const HAS_SRID: u32 = 0x2000_0000;
const LINE_STRING: u32 = 2;
const POLYGON: u32 = 3;

/// Reads numbers in the byte order that the first byte names.
struct Numbers<'a> {
    is_little: bool,
    rest: &'a [u8],
}

impl<'a> Numbers<'a> {
    fn new(wkb: &'a [u8]) -> Option<Self> {
        let (order, rest) = wkb.split_first()?;
        Some(Self { is_little: *order == 1, rest })
    }

    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        let mut bytes = *bytes;
        if self.is_little {
            bytes.reverse();
        }
        Some(bytes)
    }

    fn integer(&mut self) -> Option<u32> {
        self.take().map(u32::from_be_bytes)
    }

    fn point(&mut self) -> Option<[f64; 2]> {
        Some([f64::from_be_bytes(self.take()?), f64::from_be_bytes(self.take()?)])
    }
}

/// The text by which PostGIS reads a value: extended WKB in hexadecimal digits.
pub(super) fn spatial(wkb: &[u8], srid: Option<i64>) -> Option<String> {
    let mut numbers = Numbers::new(wkb)?;
    let kind = numbers.integer()?;
    let srid = srid.and_then(|srid| u32::try_from(srid).ok()).filter(|srid| *srid != 0);
    let Some(srid) = srid.filter(|_| kind & HAS_SRID == 0) else { return Some(hexadecimal(wkb)) };
    let ordered = |number: u32| if numbers.is_little { number.to_le_bytes() } else { number.to_be_bytes() };
    let head = [&wkb[..1], &ordered(kind | HAS_SRID), &ordered(srid)].concat();
    Some(hexadecimal(&head) + &hexadecimal(numbers.rest))
}

/// The bytes of MySQL's shapes: the reference system, then plain well-known binary whose lowest bytes come first.
pub(super) fn with_leading_srid(wkb: &[u8]) -> Option<Vec<u8>> {
    let mut numbers = Numbers::new(wkb)?;
    let kind = numbers.integer()?;
    let srid = if kind & HAS_SRID == 0 { 0 } else { numbers.integer()? };
    let kind = kind & !HAS_SRID;
    numbers.is_little.then(|| [&srid.to_le_bytes(), &wkb[..1], &kind.to_le_bytes(), numbers.rest].concat())
}

/// A point.
pub(super) fn point_wkb(x: f64, y: f64) -> Vec<u8> {
    [&[1][..], &1_u32.to_le_bytes(), &x.to_le_bytes(), &y.to_le_bytes()].concat()
}

/// The points of a line, or of the outer ring of a polygon.
pub(super) fn points(wkb: &[u8]) -> Option<Vec<[f64; 2]>> {
    let mut numbers = Numbers::new(wkb)?;
    let kind = numbers.integer()?;
    if kind & HAS_SRID != 0 {
        numbers.integer()?;
    }
    match kind & !HAS_SRID {
        LINE_STRING => {}
        // The number of rings.
        POLYGON => _ = numbers.integer()?,
        _ => return None,
    }
    let count = numbers.integer()?;
    (0..count).map(|_| numbers.point()).collect()
}

/// Bytes in hexadecimal digits.
pub fn hexadecimal(bytes: &[u8]) -> String {
    hex::encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::value::shape;

    #[test]
    fn reference_system_is_added_once() {
        let point = shape::point(1.0, 2.0);
        let extended = "0101000020e6100000000000000000f03f0000000000000040";
        assert_eq!(spatial(&point, Some(4326)).unwrap(), extended);
        assert_eq!(spatial(&point, None).unwrap(), hexadecimal(&point));
        let mut bytes = point.to_vec();
        bytes.splice(1..5, [1, 0, 0, 0x20, 0xe6, 0x10, 0, 0]);
        assert_eq!(spatial(&bytes, Some(4326)).unwrap(), extended);
        assert_eq!(spatial(&[1, 0], None), None);
    }

    #[test]
    fn points_are_those_that_the_source_wrote() {
        let corners = shape::corners([0.0, 0.0], [2.0, 1.0]);
        assert_eq!(points(&shape::polygon(&corners)).unwrap(), corners);
        assert_eq!(points(&shape::line_string(&corners[..2])).unwrap(), corners[..2]);
        assert_eq!(points(&shape::point(1.0, 2.0)), None);
        // A count beyond the bytes takes no memory.
        assert_eq!(points(&[1, 2, 0, 0, 0, 255, 255, 255, 255]), None);
    }
}
