//! Reads the steps of a recipe. A block of `sh` or `sql` is one command, and a block of `text` after it is its result.

use anyhow::{bail, ensure};
use regex::Regex;

/// How many commands a recipe may have, with the one that starts the node.
const COMMANDS_MAX: usize = 5;

/// Where the reader enters a command.
#[derive(Debug, Clone, Copy)]
pub(super) enum Place {
    Shell,
    /// The console's page for SQL.
    Console,
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) place: Place,
    pub(super) command: String,
    pub(super) result: Option<String>,
}

/// The steps of a recipe, which are few and single commands.
pub(super) fn steps(page: &str) -> anyhow::Result<Vec<Step>> {
    let quoted = Regex::new(r#"(?s)<<'END'\n.*?\nEND|'[^']*'|"[^"]*"|\\\n"#)?;
    let steps = blocks(page)?;
    for Step { command, .. } in steps.iter().filter(|step| matches!(step.place, Place::Shell)) {
        let is_one = !quoted.replace_all(command, "").trim_end().contains(['\n', ';', '&', '|']);
        ensure!(is_one, "a block has several commands: {command}");
    }
    ensure!(steps.len() <= COMMANDS_MAX, "it has {} commands", steps.len());
    Ok(steps)
}

/// The blocks of any page as steps. The first starts the node, and the last one has a result.
pub(super) fn blocks(page: &str) -> anyhow::Result<Vec<Step>> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').unwrap_or_default();
        let step = |place| Step { place, command: text.to_owned(), result: None };
        match (language, steps.last_mut()) {
            ("sh", _) => steps.push(step(Place::Shell)),
            ("sql", _) => steps.push(step(Place::Console)),
            ("text", Some(Step { result: result @ None, .. })) => *result = Some(text.to_owned()),
            _ => bail!("a block is neither a command nor its result: {block}"),
        }
    }
    ensure!(
        steps.first().is_some_and(|step| step.command == "ottla\n"),
        "it starts no node with the defaults"
    );
    ensure!(steps.last().is_some_and(|step| step.result.is_some()), "it ends without a result");
    Ok(steps)
}

/// The lines of a result in a form in which the widths of columns and the order of JSON's fields do not count.
pub(super) fn words(result: &str) -> Vec<String> {
    let lines = result.lines().filter(|line| line.contains(char::is_alphanumeric));
    let plain = |line: &str| match line.parse::<serde_json::Value>() {
        Ok(mut json) => {
            json.sort_all_objects();
            json.to_string()
        }
        Err(_) => line.split_whitespace().collect::<Vec<_>>().join(" "),
    };
    lines.map(plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sixth_and_hidden_commands_are_refused() {
        let is_taken = |commands: &[&str]| {
            let blocks = commands.join("\n```\n```sh\n");
            steps(&format!("```sh\nottla\n```\n```sh\n{blocks}\n```\n```text\n1\n```")).is_ok()
        };
        assert!(is_taken(&["a \\\n b", "a 'b;c'", "a \"b\nc\"", "a <<'END'\nb;\nEND"]));
        assert!(!is_taken(&["a"; 5]));
        for two in ["a\nb", "a && b", "a 'b'; c 'd'", "a <<'END'\nb\nEND\nc"] {
            assert!(!is_taken(&[two]), "{two}");
        }
    }
}
