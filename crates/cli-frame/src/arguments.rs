//! A parsed command line, which a tool asks for the values of its options.

use std::time::Duration;

use thiserror::Error;

use super::option_spec::OptionSpec;
use crate::times::parse_duration;

/// An option whose value is missing or invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ValueError {
    #[error("Found multiple arguments for option {0}, but you asked for only one")]
    Multiple(&'static str),
    #[error("Cannot parse argument '{value}' of option {name}")]
    Malformed { name: &'static str, value: String },
}

/// A parsed command line.
///
/// A value is converted only when the tool reads it, so that an invalid one does no harm where it is not used.
#[derive(Debug, Clone, Default)]
pub struct Arguments {
    given: Vec<Given>,
    words: Vec<String>,
    command: Option<&'static str>,
    line: String,
    is_of_script: bool,
}

#[derive(Debug, Clone)]
struct Given {
    name: &'static str,
    value: Option<String>,
}

impl Arguments {
    pub(super) fn of(arguments: &[String]) -> Self {
        Self { line: arguments.join(" "), ..Self::default() }
    }

    pub(super) fn give(&mut self, spec: &OptionSpec, value: Option<String>) {
        self.given.push(Given { name: spec.name, value });
    }

    /// The same command line with this option in place of its own uses of it. A tool thus calls the code of another one.
    #[must_use]
    pub fn with(mut self, spec: &OptionSpec, value: Option<&str>) -> Self {
        self.take_back(spec);
        self.give(spec, value.map(str::to_owned));
        self
    }

    /// The same command line without this option.
    #[must_use]
    pub fn without(mut self, spec: &OptionSpec) -> Self {
        self.take_back(spec);
        self
    }

    /// Removes all values of the option.
    pub(super) fn take_back(&mut self, spec: &OptionSpec) {
        self.given.retain(|given| given.name != spec.name);
    }

    /// Notes that the tool was called by the name of Kafka's script, such as `kafka-topics.sh`.
    pub(super) const fn mark_as_of_script(&mut self) {
        self.is_of_script = true;
    }

    /// Whether the tool was called by the name of Kafka's script, such as `kafka-topics.sh`.
    pub(super) const fn is_of_script(&self) -> bool {
        self.is_of_script
    }

    pub(super) fn add_word(&mut self, word: &str) {
        self.words.push(word.to_owned());
    }

    pub(super) const fn choose(&mut self, command: &'static str) {
        self.command = Some(command);
    }

    /// The whole command line as it was typed.
    pub fn line(&self) -> &str {
        &self.line
    }

    /// All uses of these options in the order of the command line: the name, and the value if there is one.
    pub fn in_order(&self, specs: &[&OptionSpec]) -> Vec<(&'static str, Option<&str>)> {
        let is_meant = |given: &&Given| specs.iter().any(|spec| spec.name == given.name);
        self.given.iter().filter(is_meant).map(|given| (given.name, given.value.as_deref())).collect()
    }

    /// The words that are neither options nor their values.
    pub fn words(&self) -> &[String] {
        &self.words
    }

    /// The command of a tool that has several: the `format` of `storage format`.
    pub const fn command(&self) -> Option<&'static str> {
        self.command
    }

    /// Whether the option was given.
    pub fn has(&self, spec: &OptionSpec) -> bool {
        self.has_named(spec.name)
    }

    pub(super) fn has_named(&self, name: &str) -> bool {
        self.given.iter().any(|given| given.name == name)
    }

    /// The option's value: the one given, else the default.
    pub fn value(&self, spec: &OptionSpec) -> Result<Option<&str>, ValueError> {
        let mut values = self.given_values(spec.name);
        let value = values.next();
        if values.next().is_some() {
            return Err(ValueError::Multiple(spec.name));
        }
        Ok(value.or_else(|| spec.argument.default()))
    }

    /// All values of the option, from each time it was given; an argument may hold several. Without any, the default.
    pub fn values(&self, spec: &OptionSpec) -> Vec<&str> {
        let given: Vec<&str> = self.given_values(spec.name).collect();
        let texts = if given.is_empty() { spec.argument.default().into_iter().collect() } else { given };
        match spec.separator {
            Some(separator) => texts.iter().flat_map(|text| split_as_java(text, separator)).collect(),
            None => texts,
        }
    }

    /// The option's value as a number of 32 bits.
    pub fn integer(&self, spec: &OptionSpec) -> Result<Option<i32>, ValueError> {
        self.parsed(spec)
    }

    /// The option's value as a number of 64 bits.
    pub fn long(&self, spec: &OptionSpec) -> Result<Option<i64>, ValueError> {
        self.parsed(spec)
    }

    /// The option's value as a duration: a number of milliseconds, as Kafka's tools take it, or a number with a unit.
    pub fn duration(&self, spec: &OptionSpec) -> Result<Duration, ValueError> {
        if let Some(duration) = self.value(spec)?.and_then(parse_duration) {
            return Ok(duration);
        }
        let milliseconds = u64::try_from(self.long(spec)?.unwrap_or_default());
        Ok(Duration::from_millis(milliseconds.unwrap_or_default()))
    }

    /// The option's value as a number with a fraction.
    pub fn double(&self, spec: &OptionSpec) -> Result<Option<f64>, ValueError> {
        self.parsed(spec)
    }

    fn parsed<T: std::str::FromStr>(&self, spec: &OptionSpec) -> Result<Option<T>, ValueError> {
        let Some(value) = self.value(spec)? else { return Ok(None) };
        match value.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(ValueError::Malformed { name: spec.name, value: value.to_owned() }),
        }
    }

    fn given_values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.given.iter().filter(move |given| given.name == name).filter_map(|given| given.value.as_deref())
    }
}

/// The parts of a list. As in Java, empty parts at the end do not count.
fn split_as_java(text: &str, separator: char) -> Vec<&str> {
    if text.is_empty() {
        return vec![text];
    }
    let text = text.trim_end_matches(separator);
    if text.is_empty() { Vec::new() } else { text.split(separator).collect() }
}
