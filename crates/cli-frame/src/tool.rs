//! The description of a tool in the table, and the reasons why a tool ends early.

use std::io;
use std::pin::Pin;

use ottla_client::consumer::ConsumerError;

use super::arguments::{Arguments, ValueError};
use super::console::Console;
use super::option_spec::OptionSpec;

/// A command line tool.
pub struct Tool {
    /// The subcommand: `dump-log`.
    pub name: &'static str,
    /// Kafka's script without `.sh`: `kafka-dump-log`. `None` if Kafka has no such tool.
    pub script: Option<&'static str>,
    /// What it does, in half a line for the list of tools.
    pub summary: &'static str,
    /// What it does, in a sentence or more for its own help.
    pub description: &'static str,
    /// How its command line is parsed.
    pub syntax: Syntax,
    /// Does the work.
    pub run: Run,
}

/// How a command line is parsed, and how errors in it are reported.
#[derive(Clone, Copy)]
pub enum Syntax {
    /// As jopt-simple does, which most of Kafka's tools use. Each also has the options `--help` and `--version`.
    Options(&'static [OptionSpec]),
    /// As argparse4j does. Each also has `--help`.
    Commands {
        /// The tool's name in the usage and errors of Kafka's tool.
        program: &'static str,
        /// Whether an error comes with the usage; otherwise a line refers to `--help`.
        shows_usage: bool,
        /// Options before the command.
        options: &'static [OptionSpec],
        /// Options that exclude each other.
        exclusive: &'static [Exclusive],
        /// The commands, of which one is required; empty if the tool has none.
        commands: &'static [Command],
    },
    /// Operands and options in any order, as most programs take them. For tools that Kafka does not have.
    Operands {
        /// The operands in their order.
        operands: &'static [Operand],
        options: &'static [OptionSpec],
        /// Useful command lines, each with what it does.
        examples: &'static [(&'static str, &'static str)],
    },
}

/// A word that a tool takes: the `TOPIC` of `ottla produce TOPIC`.
#[derive(Clone, Copy, Debug)]
pub struct Operand {
    /// Its name in the usage.
    pub name: &'static str,
    pub is_required: bool,
    /// The allowed values; any if there are none.
    pub choices: &'static [&'static str],
}

impl Operand {
    /// An operand that the tool requires.
    pub const fn required(name: &'static str) -> Self {
        Self { name, is_required: true, choices: &[] }
    }

    /// An operand that may be left out.
    pub const fn optional(name: &'static str) -> Self {
        Self { is_required: false, ..Self::required(name) }
    }
}

/// A command within a tool.
pub struct Command {
    pub name: &'static str,
    pub summary: &'static str,
    pub options: &'static [OptionSpec],
    pub exclusive: &'static [Exclusive],
}

/// Options of which at most one may be given.
pub struct Exclusive {
    pub names: &'static [&'static str],
    /// Whether one of them is required.
    pub is_required: bool,
}

/// The function that does the work.
#[derive(Clone, Copy)]
pub enum Run {
    /// Work without network access.
    Plain(fn(&Arguments, &mut Console<'_>) -> Result<(), Stop>),
    /// Work over the network, on a tokio runtime of one thread:
    /// `Run::Async(|arguments, console| Box::pin(run(arguments, console)))`.
    Async(for<'a, 'c> fn(&'a Arguments, &'a mut Console<'c>) -> ToolFuture<'a>),
    /// The same for a tool that writes a log, which also gets the warnings of clients.
    Service(for<'a, 'c> fn(&'a Arguments, &'a mut Console<'c>) -> ToolFuture<'a>),
}

/// The future of an asynchronous tool.
pub(crate) type ToolFuture<'a> = Pin<Box<dyn Future<Output = Result<(), Stop>> + 'a>>;

/// Why a tool ended early.
#[derive(Debug)]
pub enum Stop {
    /// The command line is wrong. The message goes to standard error, with a line that refers to `--help`.
    Usage(String),
    /// The command line is wrong, which only the tool could find out. The message goes to standard error in the
    /// parser's format. Only with argparse4j's syntax.
    Misused(String),
    /// The work failed. The message goes to standard error after the tool's name.
    Failed(anyhow::Error),
    /// The work failed. The message goes to standard error unchanged, as Kafka's tool prints it.
    Message(String),
    /// The tool has printed its own message and ends with this status.
    Status(u8),
    /// The output could not be written.
    Output(io::Error),
}

impl From<anyhow::Error> for Stop {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

impl From<ConsumerError> for Stop {
    fn from(error: ConsumerError) -> Self {
        match error {
            ConsumerError::Client(error) => error.into(),
            other => Self::Message(other.to_string()),
        }
    }
}

impl From<ValueError> for Stop {
    fn from(error: ValueError) -> Self {
        Self::Failed(error.into())
    }
}

/// Only writes to the console return a plain `io::Error`; errors of files name the file and become `Failed`.
impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}
