//! Ottla's tools and nodes as processes in a sandbox, and the transcript of what a judge did with them.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::process::wait;

/// The name of a transcript's file.
pub const TRANSCRIPT: &str = "transcript.txt";

/// A file whose entries have the seconds since its beginning.
#[derive(Debug, Clone)]
pub struct Transcript {
    file: PathBuf,
    begin: Instant,
}

/// How a tool has ended.
#[derive(Debug, Clone)]
pub struct Output {
    /// Its status was 0.
    pub is_ok: bool,
    /// Both of its outputs, without its log.
    pub text: String,
}

/// It is killed when dropped.
#[derive(Debug)]
pub struct Process {
    child: Child,
    output: PathBuf,
}

impl Transcript {
    /// Begins the transcript in a directory.
    pub fn new(dir: &Path) -> Self {
        Self { file: dir.join(TRANSCRIPT), begin: Instant::now() }
    }

    /// Appends an entry.
    pub fn note(&self, text: &str) {
        let text = text.trim_end().replace('\n', "\n          ");
        let entry = format!("{:>6.1}  {text}\n", self.begin.elapsed().as_secs_f64());
        let file = File::options().create(true).append(true).open(&self.file);
        // The verdict does not depend on the transcript.
        let _ = file.and_then(|mut file| file.write_all(entry.as_bytes()));
    }
}

impl Process {
    /// Appends all that it prints to a file.
    pub fn start(mut command: Command, output: PathBuf) -> anyhow::Result<Self> {
        let file = File::options().create(true).append(true).open(&output)?;
        command.stderr(file.try_clone()?).stdout(file);
        Ok(Self { child: command.spawn().context("cannot start ottla")?, output })
    }

    /// Asks it to end, as a service manager does.
    pub fn terminate(&self) -> anyhow::Result<()> {
        crate::run(Command::new("kill").arg(self.child.id().to_string()))
    }

    /// Whether it has not ended yet.
    pub fn runs(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits for its end, and kills it after `timeout`.
    pub fn finish(mut self, timeout: Duration) -> anyhow::Result<Output> {
        let is_ok = wait(&mut self.child, timeout)?.is_some_and(|status| status.success());
        Ok(Output { is_ok, text: without_log(&read_text(&self.output)) })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A file that does not exist yet is empty.
pub fn read_text(file: &Path) -> String {
    String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
}

/// What a command has said to the person: all but the lines of its log, which begin with a time.
pub fn without_log(text: &str) -> String {
    let is_logged = |line: &str| {
        line.starts_with(char::is_numeric) && line.split(' ').next().is_some_and(|word| word.ends_with('Z'))
    };
    text.split_inclusive('\n').filter(|line| !is_logged(line)).collect()
}

/// Takes the caller's input, keys and proxies from a command: they are not for the sandbox.
pub fn isolate(command: &mut Command) -> &mut Command {
    command.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "TMPDIR"));
    command.env("RUST_BACKTRACE", "0").stdin(Stdio::null())
}
