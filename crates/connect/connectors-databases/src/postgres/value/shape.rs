//! Geometric values in well-known binary (WKB), little-endian.

use bytes::{BufMut, Bytes, BytesMut};

const POINT: u32 = 1;
const LINE_STRING: u32 = 2;
const POLYGON: u32 = 3;
/// In the type of PostGIS's extended WKB: a spatial reference system follows.
const HAS_SRID: u32 = 0x2000_0000;

/// The numbers of a geometric value, in their order: `((1,2),(3,4))` has four.
pub(crate) fn numbers(text: &str) -> Option<Vec<f64>> {
    let is_separator = |c: char| matches!(c, '(' | ')' | '[' | ']' | '{' | '}' | '<' | '>' | ',');
    text.split(is_separator).filter(|part| !part.is_empty()).map(|part| part.trim().parse().ok()).collect()
}

/// The points of a path, polygon, box or segment.
pub(crate) fn points(text: &str) -> Option<Vec<[f64; 2]>> {
    let numbers = numbers(text)?;
    let (pairs, rest) = numbers.as_chunks::<2>();
    rest.is_empty().then(|| pairs.to_vec())
}

/// A point.
pub(crate) fn point(x: f64, y: f64) -> Bytes {
    let mut wkb = header(POINT, 16);
    put_points(&mut wkb, &[[x, y]]);
    wkb.freeze()
}

/// Connected points.
pub(crate) fn line_string(points: &[[f64; 2]]) -> Bytes {
    let mut wkb = header(LINE_STRING, 4 + 16 * points.len());
    wkb.put_u32_le(count(points));
    put_points(&mut wkb, points);
    wkb.freeze()
}

/// A polygon without holes; `ring` ends where it begins.
pub(crate) fn polygon(ring: &[[f64; 2]]) -> Bytes {
    let mut wkb = header(POLYGON, 8 + 16 * ring.len());
    wkb.put_u32_le(1);
    wkb.put_u32_le(count(ring));
    put_points(&mut wkb, ring);
    wkb.freeze()
}

/// The corners of a box, from two of them that face each other.
pub(crate) const fn corners([x1, y1]: [f64; 2], [x2, y2]: [f64; 2]) -> [[f64; 2]; 5] {
    [[x1, y1], [x1, y2], [x2, y2], [x2, y1], [x1, y1]]
}

/// The spatial reference system in PostGIS's extended WKB; the outer none if the bytes are too short for one.
pub(crate) fn srid(ewkb: &[u8]) -> Option<Option<i32>> {
    let (order, rest) = ewkb.split_first()?;
    let (kind, rest) = rest.split_first_chunk()?;
    let (next, _) = rest.split_first_chunk()?;
    let read =
        |bytes: [u8; 4]| if *order == 0 { u32::from_be_bytes(bytes) } else { u32::from_le_bytes(bytes) };
    Some((read(*kind) & HAS_SRID != 0).then(|| read(*next).cast_signed()))
}

fn header(kind: u32, length: usize) -> BytesMut {
    let mut wkb = BytesMut::with_capacity(5 + length);
    wkb.put_u8(1);
    wkb.put_u32_le(kind);
    wkb
}

fn count(points: &[[f64; 2]]) -> u32 {
    u32::try_from(points.len()).unwrap_or(u32::MAX)
}

fn put_points(wkb: &mut BytesMut, points: &[[f64; 2]]) {
    for coordinate in points.as_flattened() {
        wkb.put_f64_le(*coordinate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_in_all_shapes() {
        assert_eq!(numbers("<(1.5,-2),3.25>"), Some(vec![1.5, -2.0, 3.25]));
        assert_eq!(points("[(0,0),(1,1e300)]"), Some(vec![[0.0, 0.0], [1.0, 1e300]]));
        assert_eq!(points("(1,2,3)"), None);
        assert_eq!(numbers("(x,1)"), None);
    }

    #[test]
    fn extended_wkb_may_name_its_system() {
        let with = [&[1][..], &(1 | HAS_SRID).to_le_bytes(), &4326_u32.to_le_bytes()].concat();
        assert_eq!(srid(&with), Some(Some(4326)));
        assert_eq!(srid(&point(1.0, 2.0)), Some(None));
        assert_eq!(srid(&with[..8]), None);
    }
}
