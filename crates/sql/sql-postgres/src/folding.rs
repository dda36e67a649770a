//! Keeps long computed values out of plans.
//!
//! The binder and the optimiser replace a call with constant arguments by its value, and planning then copies that value about ten
//! times. The optimiser leaves a call in place that fails, so a function refuses to give it a long value. The call then runs with the query.

use datafusion::common::config::{ConfigExtension, ConfigOptions};
use datafusion::common::{DataFusionError, extensions_options};
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;

/// The longest computed value that becomes a constant of a plan.
pub(crate) const CONSTANT_BYTES_MAX: usize = 4 << 20;

extensions_options! {
    /// Only the optimiser's calls of functions have these options.
    struct Folding {
        /// The limit for their values.
        bytes_max: usize, default = CONSTANT_BYTES_MAX
    }
}

impl ConfigExtension for Folding {
    const PREFIX: &'static str = "folding";
}

pub(crate) fn optimize(state: &SessionState, plan: &LogicalPlan) -> Result<LogicalPlan, DataFusionError> {
    let mut state = state.clone();
    state.config_mut().options_mut().extensions.insert(Folding::default());
    state.optimize(plan)
}

/// Fails if the optimiser has made the call with these options, and its value is too long for a plan.
pub(crate) fn check_value(options: &ConfigOptions, bytes: usize) -> Result<(), DataFusionError> {
    match options.extensions.get::<Folding>() {
        Some(folding) if bytes > folding.bytes_max => {
            Err(DataFusionError::Plan("the value is too long for a constant".to_owned()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_optimiser_is_refused_a_long_value() {
        let mut options = ConfigOptions::default();
        assert!(check_value(&options, CONSTANT_BYTES_MAX + 1).is_ok());

        options.extensions.insert(Folding::default());
        assert!(check_value(&options, CONSTANT_BYTES_MAX).is_ok());
        assert!(check_value(&options, CONSTANT_BYTES_MAX + 1).is_err());
    }
}
