//! Runs Ottla's commands as a person types them, and keeps the transcript.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::ensure;
use ottla_rival::Wait;
use ottla_rival::terminal::{Output, Process, Transcript, isolate};

use crate::verdict::Finding;

/// The current directory in the sandbox, with all data. It is in memory.
pub(crate) const HOME: &str = "/run/firm";

#[derive(Debug, Clone)]
pub(crate) struct Terminal {
    pub(crate) ottla: PathBuf,
    /// The seconds that a result may take.
    pub(crate) patience: u64,
    logs: PathBuf,
    transcript: Transcript,
}

impl Terminal {
    pub(crate) fn new(ottla: &Path, logs: &Path, patience: u64) -> Self {
        Self { ottla: ottla.to_owned(), patience, logs: logs.to_owned(), transcript: Transcript::new(logs) }
    }

    pub(crate) fn note(&self, text: &str) {
        self.transcript.note(text);
    }

    /// Starts a command whose output is added to `NAME.log`.
    pub(crate) fn start(&self, name: &str, line: &str) -> anyhow::Result<Process> {
        self.note(&format!("$ {line} >> {name}.log &"));
        Process::start(self.command(line), self.logs.join(format!("{name}.log")))
    }

    pub(crate) fn run_quietly(&self, line: &str) -> anyhow::Result<Output> {
        let output = PathBuf::from("tool.out");
        File::create(&output)?;
        Process::start(self.command(line), output)?
            .finish(Duration::from_secs(self.patience.saturating_mul(3)))
    }

    /// Repeats only a command that has not reached its server: on a starved machine, a handshake of TLS can time out.
    pub(crate) fn attempt(&self, line: &str) -> anyhow::Result<Output> {
        let mut wait = Wait::default();
        loop {
            let output = self.run_quietly(line)?;
            self.note(&format!("$ {line}\n{}{}", output.text, if output.is_ok { "" } else { "(failed)" }));
            let first = output.text.lines().next().unwrap_or_default();
            let is_unreachable = first.contains(" responds at ") || first.contains(" answers at ");
            let is_unsent = !output.is_ok && is_unreachable && first.contains("TLS with ");
            if !is_unsent || self.is_over(&wait) {
                return Ok(output);
            }
            pause(&mut wait);
        }
    }

    pub(crate) fn run(&self, line: &str) -> anyhow::Result<String> {
        succeeded(line, self.attempt(line)?)
    }

    /// Repeats an attempt until it succeeds. Otherwise its last error is a fault of this kind.
    pub(crate) fn until<T>(
        &self,
        kind: &str,
        mut attempt: impl FnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut wait = Wait::default();
        loop {
            match attempt() {
                Ok(result) => return Ok(result),
                Err(error) => ensure!(!self.is_over(&wait), Finding::wrong(kind, error)),
            }
            pause(&mut wait);
        }
    }

    /// Looks that each run into a timeout must not stretch a wait without end.
    pub(crate) fn is_over(&self, wait: &Wait) -> bool {
        wait.is_over(self.patience) || wait.since.elapsed().as_secs() / 3 > self.patience
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.ottla);
        isolate(&mut command).args(words(line).iter().skip(1));
        command
    }
}

/// The text of a command that must succeed.
pub(crate) fn succeeded(line: &str, output: Output) -> anyhow::Result<String> {
    let tool = line.split(' ').nth(1).unwrap_or_default();
    let lines: Vec<&str> = output.text.lines().collect();
    let end = lines[lines.len().saturating_sub(2)..].join("\n");
    ensure!(output.is_ok, Finding::wrong(&format!("ottla {tool} fails"), end));
    Ok(output.text)
}

/// Sleeps between two looks, which become rarer as the wait goes on.
pub(crate) fn pause(wait: &mut Wait) {
    wait.count_look();
    thread::sleep((wait.since.elapsed() / 2).clamp(Duration::from_millis(300), Duration::from_secs(2)));
}

/// Splits a line at the spaces outside of quotes.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    for letter in line.chars() {
        match (quote, letter) {
            (None, ' ') => words.extend(word.take()),
            (None, '\'' | '"') => quote = Some(letter),
            (Some(open), _) if open == letter => quote = None,
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    words
}

#[cfg(test)]
mod tests {
    #[test]
    fn quotes_keep_spaces_and_other_quotes() {
        assert_eq!(super::words(r#"sql  -e "SET 'a b';" c='d'"#), ["sql", "-e", "SET 'a b';", "c=d"]);
    }
}
