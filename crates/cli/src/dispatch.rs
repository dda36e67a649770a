//! Finds and runs the tool that a command line names.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::Path;
use std::process::ExitCode;

use ottla_cli_frame::Console;
use ottla_cli_frame::Tool;
use ottla_cli_frame::help::{KAFKA_VERSION, OTTLA_VERSION, write_help, write_overview};
use ottla_cli_frame::most_similar;
use ottla_cli_frame::profiles::Profiles;
use ottla_cli_frame::{Call, Ended, run_tool};
use ottla_connect::java::launcher::{LAUNCH, launch};
use ottla_sql_postgres::process::child as query_process;

use super::completion::{COMPLETE, Candidate, Offer, offer, rejoined};
use super::completion_names::{Names, names_in_cluster};
use super::slips::{right_form, with_verb_as_flag};
use crate::tools::{BARE, GROUPS, all_tools};

/// Runs the tool that the binary's own name `program` stands for, such as `kafka-topics.sh`, or else the tool that the
/// first of `arguments` names.
///
/// The exit status is 0 if all went well or the reader of the output is gone, else 1.
pub fn run(
    program: &OsStr,
    arguments: impl IntoIterator<Item = OsString>,
    console: &mut Console<'_>,
) -> ExitCode {
    // Not generic, so that the compiler builds all tools only once.
    run_with(program, arguments.into_iter().collect(), console)
}

fn run_with(program: &OsStr, arguments: Vec<OsString>, console: &mut Console<'_>) -> ExitCode {
    let result = dispatch(program, arguments, console).and_then(|ended| {
        console.flush()?;
        Ok(ended)
    });
    match result {
        Ok(Ended(status)) => ExitCode::from(status),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        // If standard error is closed as well, the message is lost.
        Err(error) => {
            let _ = writeln!(console.err_alone(), "ottla: cannot write the output: {error}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(program: &OsStr, arguments: Vec<OsString>, console: &mut Console<'_>) -> io::Result<Ended> {
    let mut texts = Vec::new();
    for argument in arguments {
        match argument.into_string() {
            Ok(text) => texts.push(text),
            Err(argument) => {
                return write_error(console, &format!("argument {argument:?} is not valid UTF-8"));
            }
        }
    }
    let program = Path::new(program).file_name().and_then(OsStr::to_str).unwrap_or_default();
    if let Some(tool) = by_script(program) {
        return run_tool(&Call { tool, is_script: true }, &texts, console);
    }
    let Some((command, rest)) = texts.split_first() else {
        return run_tool(&Call { tool: &BARE, is_script: false }, &texts, console);
    };
    match (command.as_str(), rest.first()) {
        ("help", Some(name)) => match find(name) {
            Some(call) => {
                write_help(console.out(), call.tool, None)?;
                Ok(Ended::SUCCESS)
            }
            None => unknown(console, name),
        },
        ("--help" | "-h" | "help", _) => {
            write_overview(console.out(), GROUPS)?;
            Ok(Ended::SUCCESS)
        }
        ("--version" | "-V" | "version", _) => {
            writeln!(console.out(), "ottla {OTTLA_VERSION} (Apache Kafka {KAFKA_VERSION})")?;
            Ok(Ended::SUCCESS)
        }
        (COMPLETE, _) => complete(rest, console),
        (LAUNCH, _) => write_error(console, &launch(rest)),
        (query_process::COMMAND, _) => write_error(console, &query_process::serve(rest)),
        // As with `kubectl --context NAME get`, the option may stand before the tool.
        ("--profile", Some(name)) if let [_, tool, options @ ..] = rest => {
            let end = options.iter().position(|word| word == "--").unwrap_or(options.len());
            let moved =
                [tool].into_iter().chain(&options[..end]).chain([command, name]).chain(&options[end..]);
            dispatch(OsStr::new(""), moved.map(OsString::from).collect(), console)
        }
        (option, _) if option.starts_with("--") => {
            run_tool(&Call { tool: &BARE, is_script: false }, &texts, console)
        }
        (name, _) => match find(name) {
            Some(call) if call.is_script => run_tool(&call, rest, console),
            Some(call) => run_tool(&call, &with_verb_as_flag(call.tool, rest), console),
            None => unknown(console, name),
        },
    }
}

fn find(name: &str) -> Option<Call> {
    let by_name = all_tools().find(|tool| tool.name == name).map(|tool| Call { tool, is_script: false });
    by_name.or_else(|| by_script(name).map(|tool| Call { tool, is_script: true }))
}

/// The tool of a script of Kafka's: `kafka-dump-log.sh` or, as some packages call it, `kafka-dump-log`.
pub(super) fn by_script(name: &str) -> Option<&'static Tool> {
    let name = name.strip_suffix(".sh").unwrap_or(name);
    all_tools().find(|tool| tool.script == Some(name))
}

fn unknown(console: &mut Console<'_>, name: &str) -> io::Result<Ended> {
    if let Some(form) = right_form(name) {
        return write_error(console, &format!("there is no tool {name:?}; {form}"));
    }
    let similar = most_similar(name, all_tools().map(|tool| tool.name));
    let hint = similar.map_or_else(|| ";".to_owned(), |similar| format!(", did you mean {similar}?"));
    write_error(console, &format!("there is no tool {name:?}{hint} ottla --help lists them"))
}

fn write_error(console: &mut Console<'_>, message: &str) -> io::Result<Ended> {
    writeln!(console.err()?, "ottla: {message}")?;
    Ok(Ended::FAILURE)
}

/// Prints what may stand at the end of a command line that a shell completes. Ends badly where that is the name of a file, which the
/// shell knows better.
fn complete(words: &[String], console: &mut Console<'_>) -> io::Result<Ended> {
    let words = &rejoined(words);
    let names = match offer(words) {
        Offer::Files => return Ok(Ended::FAILURE),
        Offer::These(candidates) => {
            candidates
                .iter()
                .try_for_each(|Candidate { text, about }| writeln!(console.out(), "{text}\t{about}"))?;
            return Ok(Ended::SUCCESS);
        }
        Offer::Topics => names_in_cluster(words, Names::Topics, console),
        Offer::Groups => names_in_cluster(words, Names::Groups, console),
        Offer::Profiles => Profiles::of(console).map(|profiles| profiles.names()).unwrap_or_default(),
    };
    let last = words.last().map_or("", String::as_str);
    for name in names.iter().filter(|name| name.starts_with(last)) {
        writeln!(console.out(), "{name}\t")?;
    }
    Ok(Ended::SUCCESS)
}
