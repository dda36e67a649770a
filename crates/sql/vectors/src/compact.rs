//! Vectors in 8 bits a number.

use multiversion::multiversion;

use crate::candidates::Candidates;
use crate::metric::{Metric, length};

/// About how much memory a block has. Blocks let the vectors grow without being copied.
const BLOCK_BYTES: usize = 64 << 10;
/// Covers the rounding of floats in a bound and in the real distance.
const SLACK: f64 = 1e-6;
/// The square of a shorter length loses digits, so the direction of such a vector is not known.
const LENGTH_MIN: f64 = 1e-100;

/// What restores a vector from its whole numbers.
#[derive(Debug, Clone, Copy)]
struct Scale {
    length: f64,
    /// The value of 1 in the vector of length 1.
    step: f32,
    /// The length of the rounding error of that vector.
    error: f32,
}

/// Rounds the direction of a vector to whole numbers up to `largest`.
fn round(vector: &[f64], largest: f64, mut put: impl FnMut(usize, f64)) -> Scale {
    let length = length(vector);
    if length < LENGTH_MIN {
        (0..vector.len()).for_each(|index| put(index, 0.0));
        return Scale { length, step: 0.0, error: 2.0 };
    }
    let peak = vector.iter().fold(0.0, |peak: f64, number| peak.max(number.abs()));
    let step = (peak / length / largest) as f32;
    let (to_steps, mut squares) = (1.0 / length / f64::from(step), 0.0);
    for (index, number) in vector.iter().enumerate() {
        let steps = number * to_steps;
        // A cast is much faster than `round` on processors without an instruction for that.
        let whole = f64::from((steps + 0.5_f64.copysign(steps)) as i32).clamp(-largest, largest);
        squares += (steps - whole).powi(2);
        put(index, whole);
    }
    Scale { length, step, error: squares.sqrt() as f32 * step }
}

/// Vectors with the same number of dimensions, by their position. Each must pass [`check`](crate::check).
#[derive(Debug)]
pub struct Vectors {
    dimensions: usize,
    per_block: usize,
    blocks: Vec<Vec<i8>>,
    scales: Vec<Scale>,
}

impl Vectors {
    /// No vectors yet.
    ///
    /// # Panics
    ///
    /// If `dimensions` is 0.
    pub fn new(dimensions: usize) -> Self {
        Self {
            dimensions,
            per_block: BLOCK_BYTES.div_ceil(dimensions),
            blocks: Vec::new(),
            scales: Vec::new(),
        }
    }

    /// The memory of one vector.
    pub const fn bytes_each(&self) -> usize {
        self.dimensions + size_of::<Scale>()
    }

    /// The block of a position, and the range in it.
    const fn place(&self, position: usize) -> (usize, std::ops::Range<usize>) {
        let start = position % self.per_block * self.dimensions;
        (position / self.per_block, start..start + self.dimensions)
    }

    /// Replaces the vector at a position, or adds one at the position after the last.
    ///
    /// # Panics
    ///
    /// If the position is beyond that, or the vector has other dimensions.
    pub fn set(&mut self, position: usize, vector: &[f64]) {
        assert_eq!(vector.len(), self.dimensions);
        let (block, range) = self.place(position);
        if block == self.blocks.len() {
            self.blocks.push(Vec::with_capacity(self.per_block * self.dimensions));
        }
        let block = &mut self.blocks[block];
        block.resize(block.len().max(range.end), 0);
        let numbers = &mut block[range];
        let scale = round(vector, f64::from(i8::MAX), |index, whole| numbers[index] = whole as i8);
        match position == self.scales.len() {
            true => self.scales.push(scale),
            false => self.scales[position] = scale,
        }
    }

    /// Removes a vector. The last one takes its position.
    ///
    /// # Panics
    ///
    /// If there is no such position.
    pub fn swap_remove(&mut self, position: usize) {
        self.scales.swap_remove(position);
        let (block, range) = self.place(self.scales.len());
        let last = self.blocks[block].split_off(range.start);
        if range.start == 0 {
            self.blocks.pop();
        }
        if position < self.scales.len() {
            let (block, range) = self.place(position);
            self.blocks[block][range].copy_from_slice(&last);
        }
    }

    /// The positions of all vectors, by the lowest distance that each may have from the query.
    ///
    /// # Panics
    ///
    /// If the query has other dimensions.
    pub fn candidates(&self, query: &[f64], metric: Metric) -> Candidates {
        assert_eq!(query.len(), self.dimensions);
        // As fine as the sum of the products allows.
        let largest = (i32::MAX / i32::from(i8::MAX) / self.dimensions as i32).min(i16::MAX.into());
        let mut numbers = vec![0; self.dimensions];
        let query = round(query, largest.into(), |index, whole| numbers[index] = whole as i16);
        let mut bounds = Vec::with_capacity(self.scales.len());
        for (block, scales) in self.blocks.iter().zip(self.scales.chunks(self.per_block)) {
            add_bounds(&numbers, query, metric, block, scales, &mut bounds);
        }
        Candidates::new(bounds)
    }
}

#[multiversion(targets("x86_64+avx512f+avx512bw+avx512vl", "x86_64+avx2"))]
fn add_bounds(
    numbers: &[i16],
    query: Scale,
    metric: Metric,
    block: &[i8],
    scales: &[Scale],
    bounds: &mut Vec<f64>,
) {
    let (query_step, query_error) = (f64::from(query.step), f64::from(query.error));
    for (vector, scale) in block.chunks_exact(numbers.len()).zip(scales) {
        let mut sum = 0_i32;
        for (one, other) in vector.iter().zip(numbers) {
            sum = sum.wrapping_add(i32::from(*one).wrapping_mul(i32::from(*other)));
        }
        // Cauchy-Schwarz: an error changes the product by no more than its length times that of the other side.
        let error = f64::from(scale.error);
        let highest =
            f64::from(sum) * f64::from(scale.step) * query_step + error + query_error * (1.0 + error);
        let bound = metric.of_cosine(highest + SLACK, scale.length, query.length);
        bounds.push(bound - bound.abs() * SLACK - LENGTH_MIN);
    }
}
