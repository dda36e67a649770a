//! Parses the command line of one tool, runs the tool, and prints why it has failed.

use std::io::{self, Write};

use anyhow::Context;
use tokio::runtime::Builder;

use super::arguments::Arguments;
use super::connection::COMMAND_CONFIG;
use super::console::Console;
use super::help::{KAFKA_VERSION, OTTLA_VERSION, write_help};
use super::option_spec::{HELP, OptionSpec, VERSION};
use super::profiles::{PROFILE, accepts_profile};
use super::tool::{Command, Run, Stop, Syntax, Tool};
use super::{argparse, jopt_simple, warnings};
use crate::most_similar;

/// The exit status of the process.
#[derive(Clone, Copy)]
pub struct Ended(pub u8);

impl Ended {
    pub const SUCCESS: Self = Self(0);
    pub const FAILURE: Self = Self(1);
}

/// A tool, and how it was called.
pub struct Call {
    pub tool: &'static Tool,
    /// Whether by the name of Kafka's script, as the scripts of users call it that were written for Kafka.
    pub is_script: bool,
}

impl Call {
    /// What a person types to call it so.
    fn name(&self) -> String {
        match self.tool.script {
            Some(script) if self.is_script => format!("{script}.sh"),
            _ => format!("ottla {}", self.tool.name),
        }
    }
}

/// Runs a tool. An error is one of the console.
pub fn run_tool(call: &Call, arguments: &[String], console: &mut Console<'_>) -> io::Result<Ended> {
    let tool = call.tool;
    match parse_and_run(call, arguments, console) {
        Ok(()) if console.has_failed() && !call.is_script => {}
        Ok(()) => return Ok(Ended::SUCCESS),
        Err(Stop::Usage(message)) => write_wrong(console.err()?, call, message.trim_end())?,
        Err(Stop::Misused(message)) => write_misused(console.err()?, call, None, &message, "")?,
        Err(Stop::Failed(error)) => writeln!(console.err()?, "ottla {}: {error:#}", tool.name)?,
        Err(Stop::Message(message)) => writeln!(console.err()?, "{message}")?,
        Err(Stop::Status(status)) => return Ok(Ended(status)),
        Err(Stop::Output(error)) => return Err(error),
    }
    Ok(Ended::FAILURE)
}

/// Tells what is wrong with a command line, and how to get the help.
fn write_wrong(err: &mut dyn Write, call: &Call, message: &str) -> io::Result<()> {
    writeln!(err, "{message}")?;
    writeln!(err, "{} --help lists the options.", call.name())
}

/// Tells what is wrong with a command line, as tools after argparse4j do, and then what may help.
fn write_misused(
    err: &mut dyn Write,
    call: &Call,
    command: Option<&Command>,
    message: &str,
    hint: &str,
) -> io::Result<()> {
    let Syntax::Commands { program, shows_usage, .. } = call.tool.syntax else {
        return write_wrong(err, call, message);
    };
    if !shows_usage {
        return writeln!(err, "Command line error: {message}. Type --help for help.{hint}");
    }
    writeln!(err, "{program}: error: {message}{hint}")?;
    let name = command.map(|command| format!(" {}", command.name)).unwrap_or_default();
    writeln!(err, "{}{name} --help lists the {}.", call.name(), listed(call.tool, command.is_none()))
}

/// What the help of a tool, or of one of its commands, tells first.
fn listed(tool: &Tool, is_tools_own: bool) -> &'static str {
    match tool.syntax {
        Syntax::Commands { commands, .. } if is_tools_own && !commands.is_empty() => "commands",
        _ => "options",
    }
}

/// Which option a wrong one was perhaps meant to be, on a line of its own: the line before it is Kafka's.
fn option_hint(unknown: Option<&str>, options: &[OptionSpec]) -> String {
    let similar = unknown.and_then(|name| {
        most_similar(name.trim_start_matches('-'), options.iter().map(|option| option.name))
    });
    similar.map(|name| format!("\nDid you mean --{name}?")).unwrap_or_default()
}

fn write_version(out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{KAFKA_VERSION} (ottla {OTTLA_VERSION})")
}

/// Runs the tool, unless the command line asks for the help or the version.
fn parse_and_run(call: &Call, arguments: &[String], console: &mut Console<'_>) -> Result<(), Stop> {
    let (command, mut arguments) = parse(call, arguments, console)?;
    if arguments.has(&HELP) {
        return Ok(write_help(console.out(), call.tool, command)?);
    }
    if arguments.has(&VERSION) {
        return Ok(write_version(console.out())?);
    }
    if call.is_script {
        arguments.mark_as_of_script();
    }

    let (Syntax::Options(options) | Syntax::Operands { options, .. } | Syntax::Commands { options, .. }) =
        call.tool.syntax;
    // The options of `profile` describe a profile, and use none.
    if call.tool.name != PROFILE.name
        && (accepts_profile(options) || command.is_some_and(|own| accepts_profile(own.options)))
    {
        arguments.select_profile(call.tool.name, console)?;
    }
    if arguments.has(&COMMAND_CONFIG) && arguments.profile().is_some() {
        block_on(arguments.check_cluster_of_profile())?;
    }
    execute(call.tool, &arguments, console)
}

/// Parses a tool's command line. The error of a wrong one says what to do about it.
fn parse(
    call: &Call,
    arguments: &[String],
    console: &mut Console<'_>,
) -> Result<(Option<&'static Command>, Arguments), Stop> {
    let tool = call.tool;
    match tool.syntax {
        Syntax::Options(options) => match jopt_simple::parse(options, arguments) {
            Ok(parsed) => Ok((None, parsed)),
            Err(error) => {
                let hint = option_hint(error.unknown_option(), options);
                Err(Stop::Usage(format!("{error}{hint}")))
            }
        },
        Syntax::Operands { operands, options, .. } => {
            match argparse::parse_operands(operands, options, arguments) {
                Ok(parsed) => Ok((None, parsed)),
                Err(error) => {
                    let hint = option_hint(error.unknown_option(), options);
                    Err(Stop::Usage(format!("ottla {}: {}{hint}", tool.name, error.in_plain_words())))
                }
            }
        }
        Syntax::Commands { options, exclusive, commands, .. } => {
            let argparse::Parsed { command, outcome } =
                argparse::parse(options, exclusive, commands, arguments);
            match outcome {
                Ok(parsed) => Ok((command, parsed)),
                Err(_) if arguments.is_empty() && commands.is_empty() => {
                    write_help(console.out(), tool, None)?;
                    Err(Stop::Status(Ended::SUCCESS.0))
                }
                Err(error) => {
                    let options = command.map_or(options, |command| command.options);
                    let hint = option_hint(error.unknown_option(), options);
                    write_misused(console.err()?, call, command, &error.to_string(), &hint)?;
                    Err(Stop::Status(Ended::FAILURE.0))
                }
            }
        }
    }
}

fn execute(tool: &Tool, arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    match tool.run {
        Run::Plain(run) => run(arguments, console),
        Run::Async(run) | Run::Service(run) => {
            if matches!(tool.run, Run::Async(_)) {
                warnings::show();
            }
            block_on(run(arguments, console))
        }
    }
}

/// Does work over the network on a runtime of one thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, Stop>>) -> Result<T, Stop> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the network runtime")?;
    let ended = runtime.block_on(work);

    // Does not wait for a thread that still reads standard input.
    runtime.shutdown_background();
    ended
}

#[cfg(test)]
mod tests {
    use super::*;

    const HALF_DONE: Tool = Tool {
        name: "half-done",
        script: Some("kafka-half-done"),
        summary: "",
        description: "",
        syntax: Syntax::Options(&[]),
        run: Run::Plain(|_, console| {
            console.note_failure();
            Ok(())
        }),
    };

    #[test]
    fn scripts_of_kafka_keep_their_status() {
        let status = |is_script| {
            let (mut out, mut err) = (Vec::new(), Vec::new());
            let call = Call { tool: &HALF_DONE, is_script };
            run_tool(&call, &[], &mut Console::new(&mut out, &mut err)).unwrap().0
        };
        assert_eq!((status(false), status(true)), (1, 0));
    }
}
