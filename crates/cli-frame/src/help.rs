//! The help, derived from the table of tools and their options.

use std::io::{self, Write};

use super::option_spec::{Argument, HELP, Kind, OptionSpec, VERSION};
use super::profiles::{PROFILE, accepts_profile};
use super::tool::{Command, Exclusive, Syntax, Tool};

const LINE_WIDTH: usize = 80;
const GAP: usize = 2;
/// An option longer than this gets a line of its own above its description.
const LEFT_WIDTH_MAX: usize = 40;

/// The release of Kafka whose tools ours stand in for.
pub const KAFKA_VERSION: &str = "4.3.1";
pub const OTTLA_VERSION: &str = env!("CARGO_PKG_VERSION");

/// The list of all tools, in groups with headings.
pub fn write_overview(out: &mut dyn Write, groups: &[(&str, &[&Tool])]) -> io::Result<()> {
    writeln!(out, "Ottla {OTTLA_VERSION}, with the tools of Apache Kafka {KAFKA_VERSION}.")?;
    writeln!(out)?;
    writeln!(out, "Usage: ottla                       start a local node with default settings")?;
    writeln!(out, "       ottla TOOL [OPTION]...")?;
    writeln!(out, "       ottla help TOOL")?;
    writeln!(out)?;
    for (heading, tools) in groups {
        writeln!(out, "{heading}:")?;
        let rows = tools.iter().map(|tool| (format!("  {}", tool.name), tool.summary.to_owned()));
        write_table(out, &rows.collect::<Vec<_>>())?;
        writeln!(out)?;
    }
    writeln!(out, "Kafka's tools accept the options of Kafka's scripts. They also run when the")?;
    writeln!(out, "binary is invoked under a script's name: kafka-dump-log.sh runs ottla dump-log.")
}

/// The whole help of a tool, or of one of its commands.
pub fn write_help(out: &mut dyn Write, tool: &Tool, command: Option<&Command>) -> io::Result<()> {
    let (program, options, exclusive, commands) = match tool.syntax {
        Syntax::Options(options) => {
            writeln!(out, "{}", tool.description)?;
            return write_options(out, options);
        }
        Syntax::Operands { options, examples, .. } => return write_own_help(out, tool, options, examples),
        Syntax::Commands { program, options, exclusive, commands, .. } => {
            (program, options, exclusive, commands)
        }
    };
    let level = match command {
        Some(command) => {
            let level = Level { options: command.options, exclusive: command.exclusive, commands: &[] };
            write_synopsis(out, &format!("{program} {}", command.name), &level)?;
            writeln!(out, "\n{}", command.summary)?;
            level
        }
        None => {
            let level = Level { options, exclusive, commands };
            write_synopsis(out, program, &level)?;
            writeln!(out)?;
            write_wrapped(out, tool.description)?;
            level
        }
    };
    if !level.commands.is_empty() {
        writeln!(out, "\ncommands:")?;
        let rows =
            level.commands.iter().map(|command| (format!("  {}", command.name), command.summary.to_owned()));
        write_table(out, &rows.collect::<Vec<_>>())?;
    }
    writeln!(out, "\noptions:")?;
    write_flags(out, level.options)
}

/// The help of a tool that Kafka does not have.
fn write_own_help(
    out: &mut dyn Write,
    tool: &Tool,
    options: &[OptionSpec],
    examples: &[(&str, &str)],
) -> io::Result<()> {
    write_wrapped(out, tool.description)?;
    writeln!(out, "\nUsage: {}\n\nOptions:", command_line(tool))?;
    write_flags(out, options)?;
    if !examples.is_empty() {
        writeln!(out, "\nExamples:")?;
    }
    examples.iter().try_for_each(|(line, what)| writeln!(out, "  {line}\n      {what}"))
}

/// How the tool is called: `ottla consume TOPIC [OPTION]...`.
pub fn command_line(tool: &Tool) -> String {
    let words = match tool.syntax {
        Syntax::Operands { operands, .. } => operands
            .iter()
            .map(|operand| match operand.is_required {
                true => format!("{} ", operand.name),
                false => format!("[{}] ", operand.name),
            })
            .collect(),
        Syntax::Commands { commands: [_, ..], .. } => "COMMAND ".to_owned(),
        Syntax::Options(_) | Syntax::Commands { .. } => String::new(),
    };
    format!("ottla {} {words}[OPTION]...", tool.name)
}

/// The options with their short names; `--help` and `--version` come first.
fn write_flags(out: &mut dyn Write, options: &[OptionSpec]) -> io::Result<()> {
    let help = ("  -h, --help".to_owned(), "Print this help.".to_owned());
    let options = options.iter().chain(accepts_profile(options).then_some(&PROFILE));
    let rows = options.map(|option| (format!("  {}", flags(option)), right(option)));
    write_table(out, &[help].into_iter().chain(rows).collect::<Vec<_>>())
}

/// Wraps each paragraph by itself.
fn write_wrapped(out: &mut dyn Write, text: &str) -> io::Result<()> {
    text.lines()
        .flat_map(|paragraph| wrap(paragraph, LINE_WIDTH, ""))
        .try_for_each(|line| writeln!(out, "{line}"))
}

/// What a tool or one of its commands accepts.
struct Level {
    options: &'static [OptionSpec],
    exclusive: &'static [Exclusive],
    commands: &'static [Command],
}

fn write_options(out: &mut dyn Write, options: &[OptionSpec]) -> io::Result<()> {
    let profile = accepts_profile(options).then_some(PROFILE);
    let mut options: Vec<OptionSpec> =
        options.iter().copied().chain([HELP, VERSION]).chain(profile).collect();
    options.sort_by_key(|option| option.name);
    let heading = match options.iter().any(|option| option.is_required) {
        true => ("Option (* = required)".to_owned(), "Description".to_owned()),
        false => ("Option".to_owned(), "Description".to_owned()),
    };
    let rule = ("-".repeat(heading.0.len()), "-----------".to_owned());
    let rows = options.iter().map(|option| (left(option), right(option)));
    write_table(out, &[heading, rule].into_iter().chain(rows).collect::<Vec<_>>())
}

/// One line of usage, or as many as it needs.
fn write_synopsis(out: &mut dyn Write, program: &str, level: &Level) -> io::Result<()> {
    let mut words = vec!["[-h]".to_owned()];
    let excludes = |name| level.exclusive.iter().any(|group| group.names.contains(&name));
    let alone = level.options.iter().filter(|option| !excludes(option.name));
    words.extend(alone.map(|option| match option.is_required {
        true => usage(option),
        false => format!("[{}]", usage(option)),
    }));
    for group in level.exclusive {
        let of_group = level.options.iter().filter(|option| group.names.contains(&option.name));
        let names = of_group.map(usage).collect::<Vec<_>>().join(" | ");
        words.push(if group.is_required { format!("({names})") } else { format!("[{names}]") });
    }
    if !level.commands.is_empty() {
        let names: Vec<&str> = level.commands.iter().map(|command| command.name).collect();
        words.push(format!("{{{}}} ...", names.join(",")));
    }
    let start = format!("usage: {program} ");
    let (mut line, indent) = (start.clone(), " ".repeat(start.len()));
    for word in words {
        if line.len() > indent.len() && line.len() + word.len() > LINE_WIDTH {
            writeln!(out, "{}", line.trim_end())?;
            line.clone_from(&indent);
        }
        line.push_str(&word);
        line.push(' ');
    }
    writeln!(out, "{}", line.trim_end())
}

fn usage(option: &OptionSpec) -> String {
    format!("--{}{}", option.name, label(option))
}

pub fn flags(option: &OptionSpec) -> String {
    match option.short {
        Some(letter) => format!("-{letter}, {}", usage(option)),
        None => usage(option),
    }
}

pub fn label(option: &OptionSpec) -> String {
    match option.argument {
        Argument::None => String::new(),
        Argument::Required { label, .. } => format!(" {label}"),
        Argument::Optional { label, .. } => format!(" [{label}]"),
        Argument::Several { label } => format!(" {label} [{label} ...]"),
    }
}

fn left(option: &OptionSpec) -> String {
    let kind = match option.kind {
        Kind::Text => String::new(),
        kind => format!("{}: ", kind.name()),
    };
    let mark = if option.is_required { "* " } else { "" };
    let short = option.short.map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let name = format!("{mark}{short}--{}", option.name);
    match option.argument {
        Argument::None => name,
        Argument::Required { label, .. } => format!("{name} <{kind}{label}>"),
        Argument::Optional { label, .. } => format!("{name} [{kind}{label}]"),
        Argument::Several { label } => format!("{name} <{kind}{label}>..."),
    }
}

pub fn right(option: &OptionSpec) -> String {
    match option.argument.default() {
        Some(default) => format!("{} (default: {default})", option.description),
        None => option.description.to_owned(),
    }
}

/// Two columns, the second one wrapped and its further lines indented.
fn write_table(out: &mut dyn Write, rows: &[(String, String)]) -> io::Result<()> {
    let left_width = rows.iter().map(|(left, _)| left.len()).max().unwrap_or(0).min(LEFT_WIDTH_MAX);
    let right_width = LINE_WIDTH.saturating_sub(left_width + GAP).max(20);
    for (left, right) in rows {
        let mut left = left.as_str();
        if left.len() > left_width {
            writeln!(out, "{left}")?;
            left = "";
        }
        for line in wrap(right, right_width, "  ") {
            writeln!(out, "{left:left_width$}{:GAP$}{line}", "")?;
            left = "";
        }
    }
    Ok(())
}

fn wrap(text: &str, width: usize, indent: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ') {
        let line = lines.last_mut().expect("there is always one");
        if line.trim_start().is_empty() {
            line.push_str(word);
        } else if line.len() + 1 + word.len() <= width {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(format!("{indent}{word}"));
        }
    }
    lines
}
