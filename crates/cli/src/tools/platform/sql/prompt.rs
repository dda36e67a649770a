//! The prompt of the SQL shell: a line editor with history and completion.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use ottla_sql_server::shell::{Session, completions};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Context, Editor, Helper};

const STATEMENTS_MAX: usize = 1000;

/// A prompt at a terminal.
pub(super) struct Prompt {
    editor: Editor<Words, DefaultHistory>,
    /// `None` if there is no directory for it.
    history: Option<PathBuf>,
}

/// Names that can be completed, as the server last had them.
#[derive(Default)]
struct Words {
    names: BTreeSet<String>,
}

impl Prompt {
    /// Loads the history from the directory in `XDG_STATE_HOME` or `HOME`.
    pub(super) fn new(variable: impl Fn(&str) -> Option<String>) -> anyhow::Result<Self> {
        let state = variable("XDG_STATE_HOME")
            .map(PathBuf::from)
            .or_else(|| Some(PathBuf::from(variable("HOME")?).join(".local/state")));
        let history = state.filter(|state| state.is_absolute()).map(|state| state.join("ottla/sql-history"));
        let config = Config::builder()
            .max_history_size(STATEMENTS_MAX)
            .map(|config| config.completion_type(CompletionType::List).auto_add_history(true).build());
        let mut editor = Editor::with_config(config?).context("the terminal does not accept input")?;
        editor.set_helper(Some(Words::default()));
        if let Some(history) = history.as_ref().filter(|history| history.exists()) {
            editor.load_history(history).with_context(|| format!("cannot read {}", history.display()))?;
        }
        Ok(Self { editor, history })
    }

    /// Sets the names that can be completed.
    pub(super) fn set_names(&mut self, names: BTreeSet<String>) {
        self.editor.set_helper(Some(Words { names }));
    }

    /// Waits for a statement, which may have several lines; `None` at the end of the input. Ctrl-C discards the current
    /// text.
    pub(super) fn read(&mut self) -> anyhow::Result<Option<String>> {
        loop {
            match self.editor.readline("sql> ") {
                Ok(text) => return Ok(Some(text)),
                Err(ReadlineError::Interrupted) => {}
                Err(ReadlineError::Eof) => return Ok(None),
                Err(error) => return Err(error).context("the terminal cannot be read"),
            }
        }
    }

    /// Saves the history.
    pub(super) fn save(&mut self) -> anyhow::Result<()> {
        let Some(history) = &self.history else { return Ok(()) };
        let directory = history.parent().map_or(Ok(()), fs::create_dir_all);
        let saved = directory.map_err(ReadlineError::from).and_then(|()| self.editor.append_history(history));
        saved.with_context(|| format!("cannot save the statement history to {}", history.display()))
    }
}

/// Whether the text is complete, or ends the shell.
pub(super) fn is_complete(text: &str) -> bool {
    text.trim().is_empty() || is_exit(text) || Session::is_complete(text)
}

/// Whether the text is `exit` or `quit`.
pub(super) fn is_exit(text: &str) -> bool {
    ["exit", "quit"].contains(&text.trim().trim_end_matches(';'))
}

impl Helper for Words {}
impl Highlighter for Words {}

impl Hinter for Words {
    type Hint = String;
}

impl Completer for Words {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(completions(line, cursor, &self.names))
    }
}

impl Validator for Words {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let is_complete = is_complete(context.input());
        Ok(if is_complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_ends_with_a_semicolon() {
        for (text, expected) in [
            ("SELECT *", false),
            ("SELECT *\nFROM a;\n", true),
            ("quit", true),
            ("exit;", true),
            ("  ", true),
        ] {
            assert_eq!(is_complete(text), expected, "{text}");
        }
    }
}
