//! The loops between the products of matrices. They are written so that the compiler uses vector instructions, and they add in a fixed
//! order, so that all instruction sets give the same numbers.

use multiversion::multiversion;

const LANES: usize = 8;

/// Folds numbers in [`LANES`] independent chains, since the compiler may not reorder one chain of floats.
#[inline(always)]
fn fold(numbers: &[f32], start: f32, map: impl Fn(f32) -> f32, join: impl Fn(f32, f32) -> f32) -> f32 {
    let (chunks, rest) = numbers.as_chunks::<LANES>();
    let mut lanes = [start; LANES];
    for chunk in chunks {
        for lane in 0..LANES {
            lanes[lane] = join(lanes[lane], map(chunk[lane]));
        }
    }
    rest.iter().map(|number| map(*number)).chain(lanes).fold(start, join)
}

#[inline(always)]
fn sum(numbers: &[f32], map: impl Fn(f32) -> f32) -> f32 {
    fold(numbers, 0.0, map, |left, right| left + right)
}

/// e to the power of a number that is not positive, with a relative error below 3e-7.
#[inline(always)]
fn exp(power: f32) -> f32 {
    // Adding it rounds to a whole number, which then stands in the lowest bits.
    const ROUNDER: f32 = 12_582_912.0;
    // The logarithm of 2 in two parts, of which the first has so few bits that its products are exact.
    const LN_2: (f32, f32) = (355.0 / 512.0, -2.121_944_4e-4);
    // Smaller results change no sum, and their products would be subnormal numbers, which are slow.
    let power = if power < -60.0 { -60.0 } else { power };
    let rounded = power * std::f32::consts::LOG2_E + ROUNDER;
    let twos = rounded - ROUNDER;
    let x = power - twos * LN_2.0 - twos * LN_2.1;
    let tail = 1.0 / 24.0 + x * (1.0 / 120.0 + x * (1.0 / 720.0));
    let series = 1.0 + x * (1.0 + x * (0.5 + x * (1.0 / 6.0 + x * tail)));
    series * f32::from_bits(rounded.to_bits().wrapping_add(127) << 23)
}

/// Multiplies each number by the probability that a standard normal variable is smaller.
#[multiversion(targets("x86_64+avx2"))]
pub(crate) fn gelu(numbers: &mut [f32]) {
    for number in numbers {
        // Formula 7.1.26 of Abramowitz and Stegun, whose error is below 1.5e-7.
        let x = number.abs() * std::f32::consts::FRAC_1_SQRT_2;
        let t = 1.0 / (1.0 + 0.327_591_1 * x);
        let series =
            0.254_829_6 + t * (-0.284_496_72 + t * (1.421_413_8 + t * (-1.453_152_1 + t * 1.061_405_4)));
        let tail = 0.5 * t * series * exp(-x * x);
        *number *= if *number < 0.0 { tail } else { 1.0 - tail };
    }
}

/// Turns each row of scores into shares that add up to 1.
#[multiversion(targets("x86_64+avx2"))]
pub(crate) fn softmax(rows: &mut [f32], width: usize) {
    for row in rows.chunks_exact_mut(width) {
        let max = fold(row, f32::MIN, |score| score, |left, right| if left > right { left } else { right });
        for score in row.iter_mut() {
            *score = exp(*score - max);
        }
        let factor = 1.0 / sum(row, |share| share);
        for share in row {
            *share *= factor;
        }
    }
}

/// Gives each row the mean 0 and the variance 1, and then scales and shifts its columns.
#[multiversion(targets("x86_64+avx2"))]
pub(crate) fn layer_norm(rows: &mut [f32], scales: &[f32], shifts: &[f32], epsilon: f32) {
    let width = scales.len();
    for row in rows.chunks_exact_mut(width) {
        let mean = sum(row, |number| number) / width as f32;
        let variance = sum(row, |number| (number - mean) * (number - mean)) / width as f32;
        // An overflow must reach the vector, and not turn the row into zeros.
        let factor = if variance.is_finite() { 1.0 / (variance + epsilon).sqrt() } else { f32::NAN };
        for ((number, scale), shift) in row.iter_mut().zip(scales).zip(shifts) {
            *number = (*number - mean) * factor * scale + shift;
        }
    }
}

/// Adds a row to each row.
pub(crate) fn add_to_rows(rows: &mut [f32], added: &[f32]) {
    for row in rows.chunks_exact_mut(added.len()) {
        row.iter_mut().zip(added).for_each(|(number, added)| *number += added);
    }
}

pub(crate) fn mean_of_rows(rows: &[f32], width: usize) -> Vec<f32> {
    let mut mean = vec![0.0; width];
    rows.chunks_exact(width).for_each(|row| add_to_rows(&mut mean, row));
    let count = (rows.len() / width) as f32;
    mean.iter_mut().for_each(|number| *number /= count);
    mean
}

pub(crate) fn to_unit_length(vector: &mut [f32]) {
    let length = vector.iter().map(|number| f64::from(*number).powi(2)).sum::<f64>().sqrt().max(1e-12);
    vector.iter_mut().for_each(|number| *number = (f64::from(*number) / length) as f32);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exp_is_close_to_that_of_the_library() {
        for step in 0..60_000 {
            let power = step as f32 / -1000.0;
            assert!((f64::from(exp(power)) / f64::from(power).exp() - 1.0).abs() < 3e-7, "{power}");
        }
        assert!(exp(f32::MIN) < 1e-25 && exp(f32::NAN).is_nan());
    }

    #[test]
    fn gelu_follows_the_normal_distribution() {
        let mut numbers = [-30.0, -2.0, -1.0, 0.0, 0.5, 1.0, 30.0];
        gelu(&mut numbers);
        let expected = [0.0, -0.045_500_26, -0.158_655_25, 0.0, 0.345_731_23, 0.841_344_8, 30.0];
        assert!(
            numbers.iter().zip(expected).all(|(own, expected)| (own - expected).abs() < 1e-6),
            "{numbers:?}"
        );
    }
}
