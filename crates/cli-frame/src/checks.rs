//! Checks of options that many tools share, with the messages of Kafka's `CommandLineUtils`.

use super::arguments::Arguments;
use super::option_spec::OptionSpec;
use super::tool::Stop;

impl Arguments {
    /// Fails unless all of these options are given.
    pub fn require(&self, specs: &[&OptionSpec]) -> Result<(), Stop> {
        match specs.iter().find(|spec| !self.has(spec)) {
            Some(spec) => Err(Stop::Usage(format!("Missing required argument \"[{}]\"", spec.name))),
            None => Ok(()),
        }
    }

    /// Fails if one of `others` is given together with `used`.
    pub fn forbid(&self, used: &OptionSpec, others: &[&OptionSpec]) -> Result<(), Stop> {
        match others.iter().find(|other| self.has(used) && self.has(other)) {
            Some(other) => Err(Stop::Usage(format!(
                "Option \"[{}]\" can't be used with option \"[{}]\"",
                used.name, other.name
            ))),
            None => Ok(()),
        }
    }

    /// Fails unless exactly one of these options is given.
    pub fn require_one_of(&self, specs: &[&OptionSpec]) -> Result<(), Stop> {
        if specs.iter().filter(|spec| self.has(spec)).count() == 1 {
            return Ok(());
        }
        let names: Vec<String> = specs.iter().map(|spec| format!("[{}]", spec.name)).collect();
        Err(Stop::Usage(format!("Exactly one of the following arguments is required: {}", names.join(", "))))
    }
}
