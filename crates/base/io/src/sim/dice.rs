//! Deterministic random numbers.

/// Random numbers from a seed (SplitMix64).
///
/// Implemented here and not taken from a library, so that a seed gives the same results after dependencies were
/// updated.
#[derive(Debug, Clone)]
pub struct Dice {
    state: u64,
    /// The script: two bytes for each number, in reverse order.
    script: Vec<[u8; 2]>,
}

const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

impl Dice {
    /// Random numbers from this seed.
    pub fn new(seed: u64) -> Self {
        Self { state: seed, script: Vec::new() }
    }

    /// Takes numbers from `script`, two bytes each, and random ones after its end. So a fuzzer can decide what happens.
    pub fn scripted(script: &[u8]) -> Self {
        Self { state: 0, script: script.as_chunks().0.iter().rev().copied().collect() }
    }

    /// Whether the script has not ended yet.
    pub fn follows_script(&self) -> bool {
        !self.script.is_empty()
    }

    /// The next 64 bits.
    pub fn roll(&mut self) -> u64 {
        self.state = self.state.wrapping_add(STEP);
        let chance = scramble(self.state);
        match self.script.pop() {
            // Callers use the highest bits.
            Some(given) => u64::from(u16::from_be_bytes(given)) << 48 | chance >> 16,
            None => chance,
        }
    }

    /// A number from 0 to `bound - 1`.
    ///
    /// # Panics
    /// When `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "no number is below 0");
        ((u128::from(self.roll()) * u128::from(bound)) >> 64) as u64
    }

    /// A number from `low` to `high`, both included.
    ///
    /// # Panics
    /// When `low` is above `high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        assert!(low <= high, "an empty range: {low} to {high}");
        match (high - low).checked_add(1) {
            Some(width) => low + self.below(width),
            None => self.roll(),
        }
    }

    /// True with a probability of 1 in `n`; never for 0.
    pub fn one_in(&mut self, n: u64) -> bool {
        n > 0 && self.below(n) == 0
    }

    /// One of `items`.
    ///
    /// # Panics
    /// When there is none.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len() as u64) as usize]
    }

    /// Fills `bytes`.
    pub fn fill(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            let random = self.roll().to_le_bytes();
            chunk.copy_from_slice(&random[..chunk.len()]);
        }
    }

    /// Returns independent random numbers, so that their use does not change the following ones of `self`.
    pub fn fork(&mut self) -> Self {
        Self::new(self.roll())
    }
}

/// A number that depends on both arguments, for decisions that must not depend on the order of calls.
pub(super) fn mix(seed: u64, value: u64) -> u64 {
    scramble(seed ^ value.wrapping_add(1).wrapping_mul(STEP))
}

fn scramble(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_a_seed_never_change() {
        let mut dice = Dice::new(42);
        assert_eq!([dice.roll(), dice.roll()], [0xbdd7_3226_2feb_6e95, 0x28ef_e333_b266_f103]);
    }

    #[test]
    fn script_comes_before_random_numbers() {
        let mut dice = Dice::scripted(&[0, 0, 0x80, 0, 0xff, 0xff, 7]);
        assert_eq!([dice.below(10), dice.below(10), dice.below(10)], [0, 5, 9]);
        assert!(!dice.follows_script());
        dice.roll();
    }

    #[test]
    fn numbers_are_within_bounds() {
        let mut dice = Dice::new(1);
        let mut seen = [false; 3];
        for _ in 0..100 {
            seen[dice.below(3) as usize] = true;
            assert!((5..=6).contains(&dice.between(5, 6)));
            assert!(!dice.one_in(0));
            assert!(dice.one_in(1));
        }
        assert_eq!(seen, [true; 3]);
        dice.between(0, u64::MAX);
    }
}
