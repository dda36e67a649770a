//! Runs statements from a file or from standard input that is not a terminal.

use std::io::{self, BufRead, Write};
use std::time::Duration;

use anyhow::Context as _;
use ottla_cli_frame::{Console, Stop};
use ottla_java::text::{TextError, decode, lines};
use ottla_sql_server::shell::Session;
use rustix::fs::{FileType, fstat};
use tokio::sync::mpsc;

use super::failed;
use super::prompt::is_exit;

/// If a program pauses this long after a complete statement, it waits for the result. A program that pipes a whole
/// script does not pause.
const PAUSE: Duration = Duration::from_millis(50);

/// Longer texts are run in parts of at most this size, because of the parser's limits.
const PART_BYTES: usize = 4 << 20;

/// Runs the statements of standard input. A script is read to its end first, so that errors in it are found before
/// anything runs. A program on the other end of a pipe may also send statements one by one and wait for each result.
pub(super) async fn run_input(session: &mut Session, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut pieces = pieces_of(console.take_input());
    let may_be_interactive = !is_file();
    let mut script = Script::default();
    loop {
        let next = match tokio::time::timeout(PAUSE, pieces.recv()).await {
            Ok(next) => next,
            Err(_) => {
                if may_be_interactive
                    && let Some(text) = script.take_complete()?
                    && script.run(&text, session, console.out()).await?
                {
                    return Ok(());
                }
                pieces.recv().await
            }
        };
        match next {
            Some(piece) => script.bytes.extend(piece.context("cannot read standard input")?),
            None => break,
        }
    }
    let text = script.take()?;
    script.run(&text, session, console.out()).await.map(drop)
}

/// Runs the statements of a text.
pub(super) async fn run_text(text: &str, session: &mut Session, out: &mut dyn Write) -> Result<(), Stop> {
    let mut rest = text;
    let mut lines_before = 0;
    while !rest.is_empty() {
        let (part, after) = rest.split_at(part_length(rest, PART_BYTES));
        let result = session.run(&with_lines_before(part, lines_before), out).await;
        result.map_err(|error| failed(session.server(), error))?;
        lines_before += lines(part).count();
        rest = after;
    }
    Ok(())
}

/// Adds empty lines before the text, so that errors have the line numbers of the whole input.
fn with_lines_before(text: &str, lines_before: usize) -> String {
    const MOST: usize = 1 << 20;
    "\n".repeat(lines_before.min(MOST)) + text
}

/// The length of the next part: the whole text, or up to the end of a statement.
fn part_length(text: &str, most: usize) -> usize {
    if text.len() <= most {
        return text.len();
    }
    let (mut length, mut end) = (0, 0);
    for line in text.split_inclusive('\n') {
        end += line.len();
        if end > most && length > 0 {
            return length;
        }
        if Session::is_complete(line) {
            length = end;
        }
    }
    text.len()
}

/// Whether standard input is a file.
fn is_file() -> bool {
    fstat(io::stdin()).is_ok_and(|status| FileType::from_raw_mode(status.st_mode).is_file())
}

/// Reads the input on a separate thread, since reading blocks.
fn pieces_of(mut input: Box<dyn BufRead + Send>) -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (sender, pieces) = mpsc::channel(1);
    std::thread::spawn(move || {
        loop {
            let piece = match input.fill_buf() {
                Ok([]) => return,
                Ok(piece) => Ok(piece.to_vec()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => Err(error),
            };
            let length = piece.as_ref().map_or(0, Vec::len);
            if sender.blocking_send(piece).is_err() || length == 0 {
                return;
            }
            input.consume(length);
        }
    });
    pieces
}

/// The input that has not been run yet.
#[derive(Debug, Default)]
struct Script {
    bytes: Vec<u8>,
    /// The number of lines that were run.
    lines_before: usize,
}

impl Script {
    /// Takes the text so far if it ends with a complete statement.
    fn take_complete(&mut self) -> anyhow::Result<Option<String>> {
        let is_complete = match decode(&self.bytes) {
            Ok(text) => Session::is_complete(&text),
            // The last character may be incomplete.
            Err(_) => self.bytes.trim_ascii_end().ends_with(b";"),
        };
        if is_complete { self.take().map(Some) } else { Ok(None) }
    }

    fn take(&mut self) -> anyhow::Result<String> {
        let bytes = std::mem::take(&mut self.bytes);
        let text =
            decode(&bytes).map_err(|error| TextError { line: error.line + self.lines_before, ..error });
        Ok(text.context("standard input")?.into_owned())
    }

    /// Runs the statements. Returns whether the text ended with `exit`.
    async fn run(&mut self, text: &str, session: &mut Session, out: &mut dyn Write) -> Result<bool, Stop> {
        let (statements, has_ended) = split_at_exit(text);
        let with_lines_before = with_lines_before(statements, self.lines_before);
        self.lines_before += lines(text).count();
        run_text(&with_lines_before, session, out).await?;
        Ok(has_ended)
    }
}

/// The statements up to a line `exit` or `quit`, and whether there is one.
fn split_at_exit(text: &str) -> (&str, bool) {
    let mut is_between = true;
    for (_, line) in lines(text) {
        if is_between && is_exit(line) {
            let at = line.as_ptr() as usize - text.as_ptr() as usize;
            return (&text[..at], true);
        }
        is_between = if line.trim().is_empty() { is_between } else { Session::is_complete(line) };
    }
    (text, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(bytes: &[u8]) -> Script {
        Script { bytes: bytes.to_vec(), lines_before: 0 }
    }

    #[test]
    fn text_is_read_in_any_encoding() {
        let statement = "SELECT 'Köln';\r\n";
        let utf16: Vec<u8> =
            "\u{feff}".encode_utf16().chain(statement.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for bytes in [statement.as_bytes(), format!("\u{feff}{statement}").as_bytes(), &utf16] {
            assert_eq!(script(bytes).take().unwrap(), statement);
            assert_eq!(script(bytes).take_complete().unwrap().as_deref(), Some(statement));
        }
        let error = script(b"SHOW STREAMS;\nSELECT 'K\xf6ln';").take().unwrap_err();
        assert!(
            format!("{error:#}").starts_with("standard input: line 2, column 10: the byte 0xF6"),
            "{error:#}"
        );
    }

    #[test]
    fn interactive_input_runs_complete_statements() {
        let mut script = script("SELECT 'Kö".as_bytes());
        script.bytes.pop();
        assert_eq!(script.take_complete().unwrap(), None);
        script.bytes.extend(b"\xb6' FROM a;\n");
        assert_eq!(script.take_complete().unwrap().as_deref(), Some("SELECT 'Kö' FROM a;\n"));
        script.lines_before = 1;
        script.bytes.extend(b"\xf6;");
        let error = format!("{:#}", script.take_complete().unwrap_err());
        assert!(error.starts_with("standard input: line 2, column 1: "), "{error}");
    }

    #[test]
    fn exit_ends_the_statements() {
        assert_eq!(split_at_exit("SHOW STREAMS;\n\nexit\nSHOW TABLES;"), ("SHOW STREAMS;\n\n", true));
        assert_eq!(split_at_exit("SELECT *\nFROM\nexit;"), ("SELECT *\nFROM\nexit;", false));
        assert_eq!(split_at_exit("quit"), ("", true));
    }

    #[test]
    fn long_texts_are_cut_between_statements() {
        let text = "SELECT\n1;\nSELECT\n2;\nSELECT 3;";
        assert_eq!(part_length(text, 100), text.len());
        assert_eq!(&text[..part_length(text, 20)], "SELECT\n1;\nSELECT\n2;\n");
        assert_eq!(&text[..part_length(text, 19)], "SELECT\n1;\n");
        assert_eq!(&text[..part_length(text, 3)], "SELECT\n1;\n");
    }
}
