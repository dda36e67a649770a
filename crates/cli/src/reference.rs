//! The reference page `docs/reference/tools.md`, generated from the table of tools.

use std::fmt::Write;

use ottla_cli_frame::OptionSpec;
use ottla_cli_frame::help::{KAFKA_VERSION, command_line, label};
use ottla_cli_frame::{Command, Syntax, Tool};

use crate::tools::all_tools;

/// The page that lists every tool with its options, in Markdown.
pub fn reference_page() -> String {
    let mut page = format!(
        "# Command line tools\
         \n\nThis page lists every tool of the `ottla` binary with its options. It is generated from the source code.\
         \n\nThe tools that come from Apache Kafka {KAFKA_VERSION} accept the same options and print the same output as \
         Kafka's scripts. They also run when the binary is invoked under the name of the script, such as \
         `kafka-topics.sh`. Every tool accepts `--help`, and Kafka's tools accept `--version` if the original does.\
         \n\nA tool that fails exits with a nonzero status. When invoked under the name of a Kafka script, the tool \
         exits with the same status as that script, which is 0 for some failures.\
         \n"
    );
    for tool in all_tools() {
        write_tool(&mut page, tool);
    }
    page
}

fn write_tool(page: &mut String, tool: &Tool) {
    let script = tool.script.map(|script| format!(" (`{script}.sh`)")).unwrap_or_default();
    add(page, &format!("\n## ottla {}{script}\n\n{}\n", tool.name, tool.description));
    match tool.syntax {
        Syntax::Options(options) => write_options(page, options),
        Syntax::Commands { options, commands, .. } => {
            write_options(page, options);
            commands.iter().for_each(|command| write_command(page, tool, command));
        }
        Syntax::Operands { options, examples, .. } => {
            add(page, &format!("\n```sh\n{}\n```\n", command_line(tool)));
            write_options(page, options);
            examples.iter().for_each(|(line, what)| add(page, &format!("\n`{line}`: {what}\n")));
        }
    }
}

fn write_command(page: &mut String, tool: &Tool, command: &Command) {
    add(page, &format!("\n### ottla {} {}\n\n{}\n", tool.name, command.name, command.summary));
    write_options(page, command.options);
}

fn write_options(page: &mut String, options: &[OptionSpec]) {
    if options.is_empty() {
        return;
    }
    add(page, "\n| Option | Default | Description |\n| --- | --- | --- |\n");
    for option in options {
        let short = option.short.map(|letter| format!(", `-{letter}`")).unwrap_or_default();
        let default = option.argument.default().map(|default| format!("`{default}`")).unwrap_or_default();
        let name = format!("`--{}{}`{short}", option.name, label(option)).replace('|', "\\|");
        let description = option.description.replace('|', "\\|");
        add(page, &format!("| {name} | {default} | {description} |\n"));
    }
}

fn add(page: &mut String, text: &str) {
    page.write_str(text).expect("a text takes all");
}
