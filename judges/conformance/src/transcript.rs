//! Transcripts: text files with commands and the output of Apache Kafka's tools.
//!
//! The beginning of a line gives its type: `# ` a comment, `@ NAME TEXT` a file for the next command, `< ` a line of
//! its input, `$ ` a command (`$~ ` if numbers in its output vary, `$= ` if its lines may come in any order and are
//! sorted here), `| ` a line of output, `! ` a line of standard error, `? ` an exit status other than 0. Tabs and
//! spaces at the end of a line are written `\t` and `\s`. In commands, `NODE`, `DIR` and `DATA` stand for the node's
//! address, its directory and its log directory.
//!
//! The transcripts are those of 4.3.1. A file of the same name in the folder `4.4.0` has the commands whose output is
//! another one with the tools and the node of 4.4.0, formatted for 4.3. Other files there are for 4.4 alone.

use std::fs;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use ottla_rival::{Node, Release};
use regex::Regex;

use crate::gaps;
use crate::process::Output;

/// A command and its output.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Exchange {
    remarks: Vec<String>,
    files: Vec<(String, String)>,
    input: Vec<String>,
    pub(crate) command: String,
    varies: Varies,
    answer: Answer,
}

/// The part of the output that may differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Varies {
    #[default]
    Nothing,
    Numbers,
    Order,
}

impl Varies {
    const ALL: [(&'static str, Self); 3] = [("$", Self::Nothing), ("$~", Self::Numbers), ("$=", Self::Order)];

    fn of_mark(mark: &str) -> Option<Self> {
        Self::ALL.iter().find(|(known, _)| *known == mark).map(|(_, varies)| *varies)
    }

    fn mark(self) -> &'static str {
        Self::ALL.iter().find(|(_, varies)| *varies == self).map_or("$", |(mark, _)| mark)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Answer {
    stdout: Vec<String>,
    stderr: Vec<String>,
    status: i32,
}

pub(crate) fn parse(text: &str) -> anyhow::Result<Vec<Exchange>> {
    let mut exchanges = Vec::new();
    let mut next = Exchange::default();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let (kind, rest) = line.split_once(' ').unwrap_or((line, ""));
        if matches!(kind, "#" | "@" | "<" | "$" | "$~" | "$=") && !next.command.is_empty() {
            exchanges.push(std::mem::take(&mut next));
        }
        match kind {
            "#" => next.remarks.push(rest.to_owned()),
            "@" => {
                let (name, text) =
                    rest.split_once(' ').with_context(|| format!("a file without text: {line}"))?;
                next.files.push((name.to_owned(), text.to_owned()));
            }
            "<" => next.input.push(unescape(rest)),
            "|" => next.answer.stdout.push(rest.to_owned()),
            "!" => next.answer.stderr.push(rest.to_owned()),
            "?" => next.answer.status = rest.parse().with_context(|| format!("no exit status: {line}"))?,
            mark if let Some(varies) = Varies::of_mark(mark) => {
                next.command = rest.to_owned();
                next.varies = varies;
            }
            _ => bail!("unknown type of line: {line}"),
        }
    }
    ensure!(!next.command.is_empty(), "the transcript ends without a command");
    exchanges.push(next);
    Ok(exchanges)
}

pub(crate) fn print(exchanges: &[Exchange]) -> String {
    let mut lines = Vec::new();
    for exchange in exchanges {
        lines.extend(exchange.remarks.iter().map(|remark| format!("# {remark}")));
        lines.extend(exchange.files.iter().map(|(name, text)| format!("@ {name} {text}")));
        lines.extend(exchange.input.iter().map(|line| format!("< {}", escape(line))));
        lines.push(format!("{} {}", exchange.varies.mark(), exchange.command));
        lines.extend(exchange.answer.lines());
        lines.push(String::new());
    }
    lines.pop();
    lines.join("\n") + "\n"
}

/// The exchanges with the output of a later release, of which `changes` has those that differ.
pub(crate) fn amended(exchanges: &[Exchange], mut changes: Vec<Exchange>) -> Vec<Exchange> {
    let amend =
        |exchange: &Exchange| match changes.iter().position(|changed| changed.command == exchange.command) {
            Some(index) => changes.remove(index),
            None => exchange.clone(),
        };
    exchanges.iter().map(amend).collect()
}

/// The changes for [`amended`]: each use of a command whose output differs once.
pub(crate) fn changes(exchanges: &[Exchange], later: &[Exchange]) -> Vec<Exchange> {
    let differing = later.iter().zip(exchanges).filter(|(later, earlier)| later.must_be(earlier).is_err());
    let commands: Vec<&String> = differing.map(|(later, _)| &later.command).collect();
    later.iter().filter(|exchange| commands.contains(&&exchange.command)).cloned().collect()
}

/// What tools of 4.3 print of a node that speaks the protocol of 4.4, and of one that does not.
const OF_4_4_AND_4_3: &[(&str, &str)] = &[
    ("ApiVersions(18): 0 to 5 [usable: 4]", "ApiVersions(18): 0 to 4 [usable: 4]"),
    ("TxnOffsetCommit(28): 0 to 6 [usable: 5]", "TxnOffsetCommit(28): 0 to 5 [usable: 5]"),
    ("DeleteGroups(42): 0 to 3 [usable: 2]", "DeleteGroups(42): 0 to 2 [usable: 2]"),
    ("(88): 0 to 1 [usable: 0]", "(88): 0 [usable: 0]"),
    ("(89): 0 to 1 [usable: 0]", "(89): 0 [usable: 0]"),
    ("(92): 0 [usable: 0],", "(92): 0 [usable: 0]"),
    ("SupportedMaxVersion: UNKNOWN 33", "SupportedMaxVersion: 4.3-IV0   "),
    ("only supports versions 7-33", "only supports versions 7-30"),
];

impl Exchange {
    /// The output without the APIs, levels and keys that 4.4 has added.
    pub(crate) fn without_4_4(mut self) -> Self {
        let is_new = |line: &String| {
            let key = line.split_once('=').filter(|_| line.contains(" sensitive="));
            key.is_some_and(|(key, _)| Release::V4_3.lacks_key(key))
                || line.contains("(93): ")
                || line.contains("(94): ")
        };
        self.answer.stdout.retain(|line| !is_new(line));
        for line in &mut self.answer.stdout {
            for (new, old) in OF_4_4_AND_4_3 {
                *line = line.replace(new, old);
            }
            if line.contains("share.version") {
                *line = line
                    .replace("SupportedMaxVersion: 2", "SupportedMaxVersion: 1")
                    .replace("versions 0-2", "versions 0-1");
            }
        }
        self
    }

    /// Runs the command with a tool on this node.
    pub(crate) fn ask(
        &self,
        node: &Node<'_>,
        tool: impl FnOnce(&str, &[String], &str) -> anyhow::Result<Output>,
    ) -> anyhow::Result<Self> {
        for (name, text) in &self.files {
            fs::write(node.dir().join(name), text)?;
        }
        let words = words(&self.command, node);
        let (name, arguments) = words.split_first().context("a command has a tool")?;
        let input: String = self.input.iter().map(|line| format!("{line}\n")).collect();
        let said = tool(name, arguments, &input)?;
        Ok(Self { answer: Answer::of(&said, node, self.varies)?, ..self.clone() })
    }

    /// Fails if the output is not the `expected` one, and shows the first lines that differ. Standard error may have
    /// additional lines, since Kafka's tools log there.
    pub(crate) fn must_be(&self, expected: &Self) -> anyhow::Result<()> {
        let (got, wanted) = (&self.answer, &expected.answer);
        let mut said = got.stderr.iter();
        let all_said = wanted.stderr.iter().all(|line| said.any(|said| said == line));
        if got.stdout == wanted.stdout && got.status == wanted.status && all_said {
            return Ok(());
        }
        let (got, wanted) = (got.lines(), wanted.lines());
        let same = got.iter().zip(&wanted).take_while(|(got, wanted)| got == wanted).count();
        let show = |lines: &[String]| {
            lines.iter().skip(same).take(6).map(|line| format!("\n    {line}")).collect::<String>()
        };
        bail!("after {same} equal lines\n  expected:{}\n  got:{}", show(&wanted), show(&got))
    }

    /// The expected output for our node, which does not support every API yet.
    pub(crate) fn of_our_node(mut self) -> Self {
        if self.command.starts_with("broker-api-versions ") {
            for line in &mut self.answer.stdout {
                *line = gaps::api_line(line);
            }
        }
        self
    }

    /// Keeps only the names of exceptions, without their messages, which may differ.
    pub(crate) fn without_messages(mut self) -> anyhow::Result<Self> {
        let words = Regex::new(r"(org\.apache\.kafka\.common\.errors\.[A-Za-z]+): .*")?;
        for line in &mut self.answer.stdout {
            *line = words.replace(line, "$1: ...").into_owned();
        }
        Ok(self)
    }
}

impl Answer {
    fn of(said: &Output, node: &Node<'_>, varies: Varies) -> anyhow::Result<Self> {
        let normal = Normal::of(node, varies == Varies::Numbers)?;
        let lines = |text: &str| text.lines().map(|line| escape(&normal.line(line))).collect::<Vec<_>>();
        let mut stderr = lines(&said.stderr);
        // The usage text follows, which may differ.
        let usage = stderr.iter().position(|line| line.starts_with("Option ") || line.starts_with("usage:"));
        stderr.truncate(usage.unwrap_or(stderr.len()));
        stderr.retain(|line| !is_logged(line));
        while stderr.last().is_some_and(String::is_empty) {
            stderr.pop();
        }
        let mut stdout = lines(&said.stdout);
        if varies == Varies::Order {
            stdout.sort();
        }
        Ok(Self { stdout, stderr, status: said.status.unwrap_or(-1) })
    }

    fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> =
            self.stdout.iter().map(|line| format!("| {line}").trim_end().to_owned()).collect();
        lines.extend(self.stderr.iter().map(|line| format!("! {line}").trim_end().to_owned()));
        if self.status != 0 {
            lines.push(format!("? {}", self.status));
        }
        lines
    }
}

/// Whether this is a line of a log or of a stack trace.
fn is_logged(line: &str) -> bool {
    const STARTS: &[&str] = &[
        "[DATE]",
        "\\tat ",
        "\\t... ",
        " (org.apache.",
        "Caused by:",
        "java.",
        "joptsimple.",
        "org.apache.",
        "The consumer rebalance protocol (KIP-848) ",
    ];
    STARTS.iter().any(|start| line.starts_with(start))
}

/// Replaces values that differ from run to run. In columns, the replacement keeps the width.
struct Normal {
    rules: Vec<(Regex, String)>,
}

impl Normal {
    fn of(node: &Node<'_>, numbers_vary: bool) -> anyhow::Result<Self> {
        // An ASCII word boundary and digit: with all of Unicode, the pattern would take a hundred times as long to
        // compile.
        const B: &str = r"(?-u:\b)";
        const D: &str = "[0-9]";
        let mut rules = vec![
            (regex::escape(&node.data().display().to_string()), "DATA".to_owned()),
            (regex::escape(&node.dir().display().to_string()), "DIR".to_owned()),
            (format!(r"{B}{}{B}", node.port()), "PORT0".to_owned()),
            (format!(r"{B}{}{B}", node.controller_port()), "PORT1".to_owned()),
            (
                r"(TopicId: |topicId=|DirectoryId: |directoryId[^[:word:]]+)[[:word:]-]{22}".to_owned(),
                "${1}______________________".to_owned(),
            ),
            (
                format!(r"{B}[0-9a-f]{{8}}(-[0-9a-f]{{4}}){{3}}-[0-9a-f]{{12}}{B}"),
                "________-____-____-____-____________".to_owned(),
            ),
            (
                format!(r"{B}20{D}{{2}}-{D}{{2}}-{D}{{2}}[T ]{D}{{2}}:{D}{{2}}:{D}{{2}}[,.:]{D}+{B}"),
                "DATE".to_owned(),
            ),
            (format!(r"{B}1[6-9]{D}{{11}}{B}"), "_____________".to_owned()),
        ];
        rules.push((r"Epoch: [0-9]+$".to_owned(), "Epoch: N".to_owned()));
        if numbers_vary {
            rules.push((r"\t[[:word:]-]{22}\t".to_owned(), "\t______________________\t".to_owned()));
            rules.push((format!(r"-?{B}{D}+(\.{D}+)?{B}|{B}NaN{B}"), "N".to_owned()));
        }
        let rules = rules.into_iter().map(|(pattern, text)| Ok((Regex::new(&pattern)?, text)));
        Ok(Self { rules: rules.collect::<anyhow::Result<_>>()? })
    }

    fn line(&self, line: &str) -> String {
        let replace = |line: String, (pattern, text): &(Regex, String)| {
            pattern.replace_all(&line, text.as_str()).into_owned()
        };
        self.rules.iter().fold(line.to_owned(), replace)
    }
}

/// The words of a command; single quotes hold one together.
fn words(command: &str, node: &Node<'_>) -> Vec<String> {
    let mut words = Vec::new();
    for (index, part) in command.split('\'').enumerate() {
        if index % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    let (dir, data) = (node.dir().display().to_string(), node.data().display().to_string());
    for word in &mut words {
        *word = word.replace("NODE", &node.bootstrap()).replace("DIR", &dir).replace("DATA", &data);
    }
    words
}

fn escape(line: &str) -> String {
    let text = line.trim_end_matches(' ');
    text.replace('\\', "\\\\").replace('\t', "\\t") + &"\\s".repeat(line.len() - text.len())
}

fn unescape(line: &str) -> String {
    line.replace("\\t", "\t").replace("\\s", " ").replace("\\\\", "\\")
}

/// The folder of the transcripts.
pub(crate) fn folder() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/transcripts"))
}

#[cfg(test)]
mod tests {
    use super::{amended, changes, escape, folder, parse, print, unescape};

    #[test]
    fn transcripts_are_printed_as_they_were_read() {
        for path in ottla_rival::files::files(folder()).unwrap() {
            let text = std::fs::read_to_string(&path).unwrap();
            assert_eq!(print(&parse(&text).unwrap()), text, "{}", path.display());
        }
    }

    #[test]
    fn changes_restore_the_later_transcript() {
        let earlier = parse("$ a\n| 1\n$ b\n| 1\n$ a\n| 2\n").unwrap();
        let later = parse("$ a\n| 1\n$ b\n| 1\n$ a\n| 3\n").unwrap();
        assert_eq!(changes(&earlier, &later).len(), 2);
        assert_eq!(amended(&earlier, changes(&earlier, &later)), later);
    }

    #[test]
    fn tabs_and_trailing_spaces_are_escaped() {
        for line in ["a\tb ", "  ", "\t", "plain"] {
            assert_eq!(unescape(&escape(line)), line);
            assert!(!escape(line).contains('\t') && !escape(line).ends_with(' '));
        }
    }

    #[test]
    fn unknown_line_type_is_refused() {
        assert!(parse("topics --list\n").is_err());
        assert!(parse("# only a remark\n").is_err());
    }
}
