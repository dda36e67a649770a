//! The format safetensors: the length of a header in 8 bytes, the header in JSON, and the numbers. All is little-endian.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use serde_json::Value as Json;

use crate::LoadError;
use crate::folder::{self, JSON_BYTES_MAX, WEIGHTS};

/// Tensors are read in parts, so that the file is never in memory beside the model.
const PART_BYTES: usize = 1 << 20;

/// Appends the numbers that bytes stand for.
type Append = fn(&[u8], &mut Vec<f32>);

pub(crate) struct Tensors {
    file: File,
    header: Json,
    /// Where the numbers begin and end in the file.
    start: u64,
    end: u64,
}

fn damaged(why: impl Into<String>) -> LoadError {
    LoadError::damaged(WEIGHTS, why)
}

fn failed(error: std::io::Error) -> LoadError {
    LoadError::of_io(WEIGHTS, error)
}

impl Tensors {
    pub(crate) fn open(folder: &Path) -> Result<Self, LoadError> {
        let (file, end) = folder::open(folder, WEIGHTS)?;
        let mut first = vec![0; end.min(64) as usize];
        file.read_exact_at(&mut first, 0).map_err(failed)?;
        folder::check_start(WEIGHTS, &first)?;
        let length = u64::from_le_bytes(*first.first_chunk().ok_or_else(|| damaged("it is cut off"))?);
        let other_format = || damaged("it is not in the safetensors format");
        if length > JSON_BYTES_MAX {
            return Err(other_format());
        }
        let mut header = vec![0; length as usize];
        file.read_exact_at(&mut header, 8).map_err(failed)?;
        let header: Json = serde_json::from_slice(&header).map_err(|_| other_format())?;
        let tensors = header.as_object().ok_or_else(other_format)?.values();
        let start = 8 + length;
        if tensors.filter_map(|tensor| tensor["data_offsets"][1].as_u64()).max()
            > Some(end.saturating_sub(start))
        {
            return Err(damaged("it is cut off"));
        }
        Ok(Self { file, header, start, end })
    }

    /// The numbers of a tensor, row by row. All are finite.
    pub(crate) fn read(&self, name: &str, shape: &[usize]) -> Result<Vec<f32>, LoadError> {
        let tensor = self.find(name).ok_or_else(|| damaged(format!("it has no tensor {name}")))?;
        if tensor["shape"] != Json::from(shape) {
            return Err(damaged(format!(
                "{name} does not have the shape {shape:?}, which config.json specifies"
            )));
        }
        let (width, append): (usize, Append) = match tensor["dtype"].as_str() {
            Some("F32") => {
                (4, |bytes, to| to.extend(bytes.as_chunks().0.iter().map(|b| f32::from_le_bytes(*b))))
            }
            Some("F16") => (2, |bytes, to| to.extend(bytes.as_chunks().0.iter().map(|b| from_half(*b)))),
            Some("BF16") => (2, |bytes, to| to.extend(bytes.as_chunks().0.iter().map(|b| from_brain(*b)))),
            _ => return Err(LoadError::unsupported("type of weights", &tensor["dtype"])),
        };
        let count: usize = shape.iter().product();
        let [from, to] = [0, 1].map(|side| tensor["data_offsets"][side].as_u64()?.checked_add(self.start));
        let fits = |(from, to): &(u64, u64)| {
            to.checked_sub(*from) == Some((count * width) as u64) && *to <= self.end
        };
        let (mut from, to) = from
            .zip(to)
            .filter(fits)
            .ok_or_else(|| damaged(format!("{name} has the wrong number of bytes")))?;
        let mut numbers = Vec::with_capacity(count);
        let mut buffer = vec![0; PART_BYTES.min(count * width)];
        while from < to {
            let part = &mut buffer[..PART_BYTES.min((to - from) as usize)];
            self.file.read_exact_at(part, from).map_err(failed)?;
            append(part, &mut numbers);
            from += part.len() as u64;
        }
        if !numbers.iter().fold(true, |all, number| all & number.is_finite()) {
            return Err(damaged(format!("{name} contains NaN or infinity")));
        }
        Ok(numbers)
    }

    /// Models that were saved with a head have a prefix, and the oldest ones have other names for the weights of norms.
    fn find(&self, name: &str) -> Option<&Json> {
        let old =
            name.replace("LayerNorm.weight", "LayerNorm.gamma").replace("LayerNorm.bias", "LayerNorm.beta");
        [name, &old]
            .iter()
            .find_map(|name| self.header.get(name).or_else(|| self.header.get(format!("bert.{name}"))))
    }
}

/// IEEE 754 with 16 bits.
fn from_half(bytes: [u8; 2]) -> f32 {
    let bits = u32::from(u16::from_le_bytes(bytes));
    let (exponent, fraction) = ((bits >> 10) & 0x1f, bits & 0x3ff);
    let size = match exponent {
        0 => fraction as f32 / (1 << 24) as f32,
        0x1f => f32::from_bits(0xff << 23 | fraction << 13),
        _ => f32::from_bits((exponent + 127 - 15) << 23 | fraction << 13),
    };
    if bits >> 15 == 1 { -size } else { size }
}

/// The upper half of an `f32`.
fn from_brain([low, high]: [u8; 2]) -> f32 {
    f32::from_le_bytes([0, 0, low, high])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_16_bits() {
        let half = |bits: u16| from_half(bits.to_le_bytes());
        assert_eq!([0, 0x3c00, 0xc100, 0x7bff, 1].map(half), [0.0, 1.0, -2.5, 65504.0, 2.0_f32.powi(-24)]);
        assert!(half(0x7c00).is_infinite() && half(0x7e00).is_nan());
        assert_eq!(from_brain(0xc020_u16.to_le_bytes()), -2.5);
    }
}
