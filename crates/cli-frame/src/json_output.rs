//! The option by which listings print JSON for programs.

use std::io;

use serde_json::Value;

use crate::{Console, OptionSpec};

pub const JSON: OptionSpec = OptionSpec::flag("json", "Print the output as JSON.");

/// Prints one JSON document.
pub fn write_json(console: &mut Console<'_>, document: &Value) -> io::Result<()> {
    writeln!(console.out(), "{document:#}")
}
