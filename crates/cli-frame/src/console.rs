//! Input, output and environment of a tool.

use std::fmt;
use std::io::{self, BufRead, Write};
use std::path::{Path, PathBuf};

/// Standard input, output and error of a tool, and its environment variables. Tests hand in their own.
pub struct Console<'a> {
    input: Option<Box<dyn BufRead + Send>>,
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
    terminals: Terminals,
    variables: fn(&str) -> Option<String>,
    binary: Option<PathBuf>,
    has_failed: bool,
}

/// Which of the three streams are terminals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terminals {
    /// Standard input.
    pub input: bool,
    /// Standard output.
    pub out: bool,
    /// Standard error.
    pub err: bool,
}

impl<'a> Console<'a> {
    /// A console without input, terminals and variables.
    ///
    /// Output should be buffered: tools write in small pieces. It is flushed when the tool ends.
    pub fn new(out: &'a mut dyn Write, err: &'a mut dyn Write) -> Self {
        Self {
            input: None,
            out,
            err,
            terminals: Terminals::default(),
            variables: |_| None,
            binary: None,
            has_failed: false,
        }
    }

    /// Adds an input.
    #[must_use]
    pub fn with_input(mut self, input: impl BufRead + Send + 'static) -> Self {
        self.input = Some(Box::new(input));
        self
    }

    /// Says which streams are terminals.
    #[must_use]
    pub const fn with_terminals(mut self, terminals: Terminals) -> Self {
        self.terminals = terminals;
        self
    }

    /// Adds the environment's variables.
    #[must_use]
    pub const fn with_variables(mut self, variables: fn(&str) -> Option<String>) -> Self {
        self.variables = variables;
        self
    }

    /// Adds the path of the binary itself, for scripts that run it.
    #[must_use]
    pub fn with_binary(mut self, binary: PathBuf) -> Self {
        self.binary = Some(binary);
        self
    }

    /// The input, to be read on a thread of its own, since reading would block the runtime. Only the first call gets
    /// it; later ones get an empty input.
    pub fn take_input(&mut self) -> Box<dyn BufRead + Send> {
        self.input.take().unwrap_or_else(|| Box::new(io::empty()))
    }

    /// The output, for results.
    pub fn out(&mut self) -> &mut dyn Write {
        self.out
    }

    /// The error stream, for messages. Flushes the output first, so that a terminal shows both in the order in which
    /// they were written.
    pub fn err(&mut self) -> io::Result<&mut dyn Write> {
        self.out.flush()?;
        Ok(self.err)
    }

    /// The error stream without flushing the output, to report that the output cannot be written.
    pub fn err_alone(&mut self) -> &mut dyn Write {
        self.err
    }

    /// Notes that a part of the work has failed, which the tool has reported, so that the process ends with status 1.
    /// Kafka's tools end with 0 there, and so do ours when they are called by the name of Kafka's script, since scripts
    /// of users may rely on it.
    pub const fn note_failure(&mut self) {
        self.has_failed = true;
    }

    /// Whether a part of the work has failed.
    pub(super) const fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Writes out the output so far. A tool does this before it waits for something.
    pub fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }

    /// Which of the streams are terminals.
    pub const fn terminals(&self) -> Terminals {
        self.terminals
    }

    /// A variable of the environment.
    pub fn variable(&self, name: &str) -> Option<String> {
        (self.variables)(name)
    }

    /// The path of the binary itself.
    pub fn binary(&self) -> Option<&Path> {
        self.binary.as_deref()
    }
}

impl fmt::Debug for Console<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Console").field("terminals", &self.terminals).finish_non_exhaustive()
    }
}
