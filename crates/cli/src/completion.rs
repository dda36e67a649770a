//! Completes command lines for the shell, from the table of tools.

use std::path::Path;

use ottla_cli_frame::profiles::{PROFILE, accepts_profile};
use ottla_cli_frame::{Argument, BOOTSTRAP_SERVER, HELP, OptionSpec, VERSION};
use ottla_cli_frame::{Command, Syntax, Tool};

use super::dispatch::by_script;
use crate::tools::all_tools;

/// The hidden command that shells call to complete a command line. Its arguments are the words of that line: the
/// program's name first, the word to complete last.
pub(crate) const COMPLETE: &str = "__complete";

/// A proposal for the last word.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) text: String,
    pub(super) about: String,
}

impl Candidate {
    fn new(text: impl Into<String>, about: &str) -> Self {
        Self { text: text.into(), about: first_sentence(about).to_owned() }
    }
}

/// How the last word of a command line can be completed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Offer {
    /// By one of these words.
    These(Vec<Candidate>),
    /// By the name of a topic.
    Topics,
    /// By the name of a group.
    Groups,
    /// By the name of a profile.
    Profiles,
    /// By the name of a file, or not at all.
    Files,
}

/// How the last of `words` can be completed.
pub(super) fn offer(words: &[String]) -> Offer {
    let [program, before @ .., last] = words else { return Offer::Files };
    let program = Path::new(program).file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let offer = match (by_script(program), before) {
        (Some(tool), before) => of_tool(tool, before, last),
        (None, []) => Offer::These(of_ottla()),
        (None, [name]) if name == "help" => Offer::These(tool_names()),
        (None, [name, before @ ..]) => match all_tools().find(|tool| tool.name == name) {
            Some(tool) => of_tool(tool, before, last),
            None => by_script(name).map_or(Offer::Files, |tool| of_tool(tool, before, last)),
        },
    };
    match offer {
        Offer::These(mut candidates) => {
            candidates.retain(|candidate| candidate.text.starts_with(last));
            Offer::These(candidates)
        }
        other => other,
    }
}

fn of_ottla() -> Vec<Candidate> {
    let mut found = tool_names();
    found.push(Candidate::new("help", "Print the help of a tool."));
    found.push(Candidate::new("--help", "List the tools."));
    found.push(Candidate::new("--version", VERSION.description));
    found
}

fn tool_names() -> Vec<Candidate> {
    all_tools().map(|tool| Candidate::new(tool.name, tool.summary)).collect()
}

fn of_tool(tool: &Tool, before: &[String], last: &str) -> Offer {
    let (options, commands): (&[OptionSpec], &[Command]) = match tool.syntax {
        Syntax::Options(options) | Syntax::Operands { options, .. } => (options, &[]),
        Syntax::Commands { options, commands, .. } => {
            match commands.iter().find(|command| before.iter().any(|word| word == command.name)) {
                Some(command) => (command.options, &[]),
                None => (options, commands),
            }
        }
    };
    let options = &[options, if accepts_profile(options) { &[PROFILE] } else { &[] }].concat();

    // Bash splits --name=value into three words.
    let before: Vec<&String> = before.iter().filter(|word| *word != "=").collect();
    let is_begun = before.last().and_then(|word| find(options, word)).filter(|option| takes_value(option));
    if let Some(option) = is_begun {
        return values(option.name, option.choices);
    }
    if last.starts_with('-') {
        let is_free = |option: &&OptionSpec| !before.iter().any(|word| is_named(option, word));
        let free = options.iter().chain(&[HELP]).filter(is_free);
        let candidate =
            |option: &OptionSpec| Candidate::new(format!("--{}", option.name), option.description);
        return Offer::These(free.map(candidate).collect());
    }
    if !commands.is_empty() {
        let candidate = |command: &Command| Candidate::new(command.name, command.summary);
        return Offer::These(commands.iter().map(candidate).collect());
    }
    let Syntax::Operands { operands, .. } = tool.syntax else { return Offer::Files };
    match operands.get(operands_in(&before, options)) {
        Some(operand) => values(operand.name, operand.choices),
        None => Offer::Files,
    }
}

/// How the value of an option or operand with this name can be completed.
fn values(name: &str, choices: &[&str]) -> Offer {
    match name.to_ascii_lowercase().as_str() {
        _ if !choices.is_empty() => {
            Offer::These(choices.iter().map(|choice| Candidate::new(*choice, "")).collect())
        }
        "topic" => Offer::Topics,
        "group" => Offer::Groups,
        "profile" => Offer::Profiles,
        _ => Offer::Files,
    }
}

/// The servers in the command line so far.
pub(super) fn servers(words: &[String]) -> Option<&str> {
    value_of(words, &BOOTSTRAP_SERVER)
}

/// The value of an option in the command line so far.
pub(super) fn value_of<'a>(words: &'a [String], option: &OptionSpec) -> Option<&'a str> {
    let mut rest = words.iter().skip_while(|word| !is_named(option, word));
    match rest.next()?.split_once('=') {
        Some((_, value)) => Some(value),
        None => rest.find(|word| *word != "=").map(String::as_str),
    }
}

/// Joins the words of a command line that bash splits at colons, such as `host:port`.
pub(super) fn rejoined(words: &[String]) -> Vec<String> {
    let mut whole: Vec<String> = Vec::new();
    let mut is_open = false;
    for word in words {
        let is_colon = word == ":";
        match whole.last_mut() {
            Some(last) if is_colon || is_open => last.push_str(word),
            _ => whole.push(word.clone()),
        }
        is_open = is_colon;
    }
    whole
}

/// The number of words that are neither options nor their values.
fn operands_in(words: &[&String], options: &[OptionSpec]) -> usize {
    let mut rest = words.iter();
    let mut count = 0;
    while let Some(word) = rest.next() {
        match find(options, word) {
            Some(option) if takes_value(option) && !word.contains('=') => {
                rest.next();
            }
            _ => count += usize::from(!word.starts_with('-')),
        }
    }
    count
}

fn find<'a>(options: &'a [OptionSpec], word: &str) -> Option<&'a OptionSpec> {
    options.iter().find(|option| is_named(option, word))
}

fn is_named(option: &OptionSpec, word: &str) -> bool {
    let name = word.split_once('=').map_or(word, |(name, _)| name);
    match name.strip_prefix("--") {
        Some(name) => name == option.name,
        None => option.short.is_some_and(|letter| name.strip_prefix('-') == Some(&*letter.to_string())),
    }
}

const fn takes_value(option: &OptionSpec) -> bool {
    !matches!(option.argument, Argument::None)
}

fn first_sentence(text: &str) -> &str {
    let text = text.strip_prefix("REQUIRED: ").unwrap_or(text);
    text.split_once(". ").map_or(text, |(first, _)| first).trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        rejoined(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    /// The proposals for the last word of a line.
    fn offered(line: &str) -> String {
        match offer(&words(line)) {
            Offer::These(found) => found.into_iter().map(|found| found.text).collect::<Vec<_>>().join(" "),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn tools_and_their_options() {
        assert_eq!(offered("ottla get-o"), "get-offsets");
        assert_eq!(offered("ottla help get-o"), "get-offsets");
        assert_eq!(offered("/usr/bin/ottla topics --cr"), "--create");
        assert_eq!(offered("kafka-topics.sh --cr"), "--create");
        assert_eq!(offered("ottla topics --create --cr"), "");
        assert_eq!(offered("ottla topics --command-config "), "Files");
        assert_eq!(offered("ottla no-such-tool "), "Files");
    }

    #[test]
    fn commands_and_operands() {
        assert_eq!(offered("ottla storage fo"), "format");
        assert_eq!(offered("ottla storage format --standa"), "--standalone");
        assert_eq!(offered("ottla completion "), "bash zsh fish");
        assert_eq!(offered("ottla completion bash "), "Files");
    }

    #[test]
    fn topics_and_groups() {
        assert_eq!(offered("ottla consume "), "Topics");
        assert_eq!(offered("ottla consume --from 2h or"), "Topics");
        assert_eq!(offered("ottla consume orders "), "Files");
        assert_eq!(offered("ottla topics --describe --topic "), "Topics");
        assert_eq!(offered("ottla topics --describe --topic = or"), "Topics");
        assert_eq!(offered("ottla lag "), "Groups");
        assert_eq!(offered("ottla lag --profile "), "Profiles");
        assert_eq!(offered("ottla consume --profile production "), "Topics");
    }

    #[test]
    fn servers_of_the_line_so_far() {
        assert_eq!(servers(&words("ottla consume ")), None);
        assert_eq!(servers(&words("ottla consume -b a:1 ")), Some("a:1"));
        assert_eq!(servers(&words("ottla lag --bootstrap-server a : 1,b : 2 ")), Some("a:1,b:2"));
        assert_eq!(servers(&words("ottla lag --bootstrap-server=a:1 ")), Some("a:1"));
        assert_eq!(offered("ottla consume -b a : 1 or"), "Topics");
    }

    #[test]
    fn descriptions_are_short() {
        let words = ["ottla", "log-dirs", "--des"].map(str::to_owned);
        let described = Candidate::new("--describe", "Describe the log directories");
        assert_eq!(offer(&words), Offer::These(vec![described]));
    }
}
