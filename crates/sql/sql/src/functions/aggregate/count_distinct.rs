//! `COUNT_DISTINCT`: exact for the first thousand values, then by HyperLogLog, so that a group's state stays small.

use md5::{Digest, Md5};

use super::super::{Aggregate, Fault};
use crate::state::codec::write_values;
use crate::types::Value;

/// Number of registers: with 2^14 the standard error is 0.8 %.
const REGISTERS: usize = 1 << REGISTER_BITS;
const REGISTER_BITS: u32 = 14;

/// The most hashes in a state. Above that, it has registers.
const HASHES_MAX: usize = 1000;

/// A state of hashes must never be as long as one of registers: the length tells which it is.
const _: () = assert!(HASHES_MAX * size_of::<u64>() < REGISTERS);

pub(super) const COUNT_DISTINCT: Aggregate = Aggregate {
    name: "COUNT_DISTINCT",
    help: "Returns the number of distinct non-null values. Above 1000 values, the result is an estimate that is accurate to \
           about 1%.",
    signatures: &["(T) BIGINT"],
    examples: &[("COUNT_DISTINCT(X)", "'a', 'b', 'a', null", "2")],
    start: |_| Value::Bytes([].into()),
    add: |state, arguments| {
        if arguments[0].is_null() {
            return Ok(state);
        }
        let mut sketch = Sketch::read(&state);
        sketch.add(hash(&arguments[0]));
        Ok(sketch.write())
    },
    undo: None,
    merge,
    finish: |state| Value::Bigint(Sketch::read(state).count()),
};

fn merge(left: Value, right: Value) -> Result<Value, Fault> {
    let (mut all, other) = (Sketch::read(&left), Sketch::read(&right));
    match other {
        Sketch::Hashes(hashes) => hashes.into_iter().for_each(|hash| all.add(hash)),
        Sketch::Registers(registers) => {
            let mut own = all.into_registers();
            own.iter_mut().zip(registers).for_each(|(own, other)| *own = other.max(*own));
            all = Sketch::Registers(own);
        }
    }
    Ok(all.write())
}

/// Must never change, since states are stored.
fn hash(value: &Value) -> u64 {
    let mut bytes = Vec::new();
    write_values(&mut bytes, std::slice::from_ref(value));
    let digest = Md5::digest(&bytes);
    digest.iter().take(size_of::<u64>()).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

enum Sketch {
    /// Distinct hashes.
    Hashes(Vec<u64>),
    /// The longest run of zeros in the hashes of each register, plus one.
    Registers(Vec<u8>),
}

impl Sketch {
    fn read(state: &Value) -> Self {
        let Value::Bytes(bytes) = state else { return Self::Hashes(Vec::new()) };
        if bytes.len() == REGISTERS {
            return Self::Registers(bytes.to_vec());
        }
        Self::Hashes(bytes.as_chunks().0.iter().map(|hash| u64::from_be_bytes(*hash)).collect())
    }

    fn write(self) -> Value {
        Value::Bytes(match self {
            Self::Hashes(hashes) => hashes.into_iter().flat_map(u64::to_be_bytes).collect(),
            Self::Registers(registers) => registers.into(),
        })
    }

    fn add(&mut self, hash: u64) {
        match self {
            Self::Hashes(hashes) if hashes.contains(&hash) => {}
            Self::Hashes(hashes) if hashes.len() < HASHES_MAX => hashes.push(hash),
            Self::Hashes(hashes) => {
                *self = Self::Registers(Self::Hashes(std::mem::take(hashes)).into_registers());
                self.add(hash);
            }
            Self::Registers(registers) => register(registers, hash),
        }
    }

    fn into_registers(self) -> Vec<u8> {
        match self {
            Self::Registers(registers) => registers,
            Self::Hashes(hashes) => {
                let mut registers = vec![0; REGISTERS];
                hashes.into_iter().for_each(|hash| register(&mut registers, hash));
                registers
            }
        }
    }

    fn count(&self) -> i64 {
        let registers = match self {
            Self::Hashes(hashes) => return hashes.len() as i64,
            Self::Registers(registers) => registers,
        };
        let size = REGISTERS as f64;
        let sum: f64 = registers.iter().map(|zeros| 0.5_f64.powi(i32::from(*zeros))).sum();
        let estimate = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
        let empty = registers.iter().filter(|zeros| **zeros == 0).count();
        // While registers are empty, their number gives a better estimate.
        let is_small = estimate <= 2.5 * size && empty > 0;
        (if is_small { size * (size / empty as f64).ln() } else { estimate }).round() as i64
    }
}

fn register(registers: &mut [u8], hash: u64) {
    let index = (hash >> (u64::BITS - REGISTER_BITS)) as usize;
    let zeros = (hash << REGISTER_BITS | 1 << (REGISTER_BITS - 1)).leading_zeros() as u8 + 1;
    registers[index] = registers[index].max(zeros);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_values_are_counted_within_two_percent() {
        let mut state = (COUNT_DISTINCT.start)(&crate::types::SqlType::Bigint);
        for number in 0..20_000 {
            state = (COUNT_DISTINCT.add)(state, &[Value::Bigint(number % 10_000)]).unwrap();
        }
        let Value::Bigint(count) = (COUNT_DISTINCT.finish)(&state) else { panic!("a number") };
        assert!((9_800..=10_200).contains(&count), "{count}");
        let merged = (COUNT_DISTINCT.merge)(state.clone(), state).unwrap();
        assert_eq!((COUNT_DISTINCT.finish)(&merged), Value::Bigint(count));
    }
}
