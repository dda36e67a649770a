//! Manual pages, generated from the table of tools.

use std::fmt::Write;

use ottla_cli_frame::help::{OTTLA_VERSION, command_line, flags, right};
use ottla_cli_frame::{Command, Syntax, Tool};
use ottla_cli_frame::{HELP, OptionSpec, VERSION};

use crate::tools::all_tools;

/// A page of section 1, such as `ottla(1)` or `ottla-topics(1)`.
pub(crate) struct ManPage {
    /// The name of its file.
    pub(crate) file: String,
    /// Its content, in roff.
    pub(crate) text: String,
}

/// All pages: the one of the binary, and one for each tool.
pub(crate) fn man_pages() -> Vec<ManPage> {
    [overview()].into_iter().chain(all_tools().map(of_tool)).collect()
}

/// A page being written. Its methods take plain text and escape roff's special characters.
struct Page(String);

impl Page {
    fn new(name: &str, summary: &str) -> Self {
        let mut page = Self(String::new());
        let title = name.to_uppercase();
        page.line(&format!(".TH \"{}\" 1 \"\" \"Ottla {OTTLA_VERSION}\" \"Ottla\"", escape(&title)));
        page.section("NAME");
        page.line(&format!("{} \\- {}", escape(name), escape(summary.trim_end_matches('.'))));
        page
    }

    fn line(&mut self, line: &str) {
        writeln!(self.0, "{line}").expect("a text takes all");
    }

    fn section(&mut self, name: &str) {
        self.line(&format!(".SH {name}"));
    }

    fn text(&mut self, text: &str) {
        self.line(&escape(text));
    }

    /// A line as it is typed.
    fn command(&mut self, line: &str) {
        self.line(&format!(".PP\n.nf\n\\fB{}\\fR\n.fi", escape(line)));
    }

    /// A term, and its meaning indented below it.
    fn term(&mut self, term: &str, meaning: &str) {
        self.line(&format!(".TP\n\\fB{}\\fR", escape(term)));
        self.text(meaning);
    }

    fn options(&mut self, options: &[OptionSpec]) {
        options.iter().for_each(|option| self.term(&flags(option), &right(option)));
    }

    fn finish(mut self, name: &str, see_also: &str) -> ManPage {
        self.section("SEE ALSO");
        self.line(see_also);
        ManPage { file: format!("{name}.1"), text: self.0 }
    }
}

fn overview() -> ManPage {
    let mut page = Page::new("ottla", "Apache Kafka in one binary: the server and its command line tools");
    page.section("SYNOPSIS");
    page.command("ottla");
    page.command("ottla TOOL [OPTION]...");
    page.section("DESCRIPTION");
    page.text("Without a tool, ottla starts a local node that needs no configuration.");
    page.section("TOOLS");
    all_tools().for_each(|tool| page.term(tool.name, tool.summary));
    let tools: Vec<String> =
        all_tools().map(|tool| format!(".BR {} (1)", escape(&format!("ottla-{}", tool.name)))).collect();
    page.finish("ottla", &tools.join(" ,\n"))
}

fn of_tool(tool: &Tool) -> ManPage {
    let name = format!("ottla-{}", tool.name);
    let mut page = Page::new(&name, tool.summary);
    page.section("SYNOPSIS");
    page.command(&command_line(tool));
    if let Some(script) = tool.script {
        page.command(&format!("{script}.sh ..."));
    }
    page.section("DESCRIPTION");
    page.text(tool.description);
    match tool.syntax {
        Syntax::Options(options) => {
            page.section("OPTIONS");
            page.options(options);
            page.options(&[HELP, VERSION]);
        }
        Syntax::Operands { options, examples, .. } => {
            page.section("OPTIONS");
            page.options(options);
            page.options(&[HELP.short('h')]);
            if !examples.is_empty() {
                page.section("EXAMPLES");
            }
            examples.iter().for_each(|(line, what)| page.term(line, what));
        }
        Syntax::Commands { options, commands, .. } => {
            page.section("OPTIONS");
            page.options(options);
            page.options(&[HELP.short('h')]);
            commands.iter().for_each(|command| write_command(&mut page, command));
        }
    }
    page.finish(&name, ".BR ottla (1)")
}

fn write_command(page: &mut Page, command: &Command) {
    page.section(&escape(&format!("\"COMMAND {}\"", command.name)));
    page.text(command.summary);
    page.options(command.options);
}

/// Plain text as roff prints it: dashes that can be copied, no escapes, and no request at the start of a line.
fn escape(text: &str) -> String {
    let text = text.replace('\\', "\\e").replace('-', "\\-");
    match text.starts_with(['.', '\'']) {
        true => format!("\\&{text}"),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(file: &str) -> String {
        man_pages().into_iter().find(|page| page.file == file).expect("there is such a page").text
    }

    #[test]
    fn page_of_a_kafka_tool() {
        let text = page("ottla-topics.1");
        assert!(text.starts_with(".TH \"OTTLA\\-TOPICS\" 1 "), "{text}");
        assert!(
            text.contains("ottla\\-topics \\- Create, list, describe, alter or delete topics\n"),
            "{text}"
        );
        assert!(text.contains("\\fBkafka\\-topics.sh ...\\fR"), "{text}");
        assert!(text.contains(".TP\n\\fB\\-\\-topic topic\\fR\n"), "{text}");
    }

    #[test]
    fn every_tool_has_a_page_that_the_overview_names() {
        let overview = page("ottla.1");
        for tool in all_tools() {
            page(&format!("ottla-{}.1", tool.name));
            assert!(overview.contains(&format!("\\fB{}\\fR", escape(tool.name))), "{}", tool.name);
        }
    }

    #[test]
    fn text_is_escaped_for_roff() {
        assert_eq!(escape(".log is a file"), "\\&.log is a file");
        assert_eq!(escape("key.separator=\\t"), "key.separator=\\et");
    }
}
