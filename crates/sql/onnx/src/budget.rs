//! The limits, and what one row has used of them.

use crate::error::{Error, Result};

/// The largest file. Parsing takes about five times a file's size in memory, and some twenty times at worst.
pub const MAX_FILE_BYTES: usize = 64 << 20;
/// The most scalars in a row.
pub const MAX_FEATURES: usize = 1 << 14;
/// The most values in one tensor, stored or computed.
pub const MAX_TENSOR_VALUES: usize = 1 << 22;
/// The most values that all operators together compute for one row.
pub const MAX_ROW_VALUES: usize = 1 << 23;
/// The most steps for one row. A step is a value that is read, a product, or a branch of a tree.
pub const MAX_ROW_STEPS: usize = 50_000_000;

pub(crate) fn limit(count: usize, limit: usize, unit: &'static str) -> Result<()> {
    if count > limit { Err(Error::TooLarge { limit, unit }) } else { Ok(()) }
}

/// The work done for one row.
#[derive(Default)]
pub(crate) struct Budget {
    steps: usize,
    values: usize,
    /// The row is the made-up one that tries a model, so encoders must let its categories pass.
    pub(crate) trial: bool,
}

impl Budget {
    pub(crate) fn trial() -> Self {
        Self { trial: true, ..Self::default() }
    }

    /// Counts `times` rounds of `steps`, before they are taken.
    pub(crate) fn work(&mut self, times: usize, steps: usize) -> Result<()> {
        self.steps = self.steps.saturating_add(times.saturating_mul(steps));
        limit(self.steps, MAX_ROW_STEPS, "steps per row")
    }

    pub(crate) fn store(&mut self, values: usize) -> Result<()> {
        self.values = self.values.saturating_add(values);
        limit(self.values, MAX_ROW_VALUES, "computed values per row")
    }
}
