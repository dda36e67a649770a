//! Runs other programs with time limits and returns their output.

use std::fs::File;
use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

/// The default time limit of a client.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// How much of a failed program's output is shown.
const SHOWN_BYTES: usize = 1500;

/// The output and exit status of a program.
#[derive(Debug)]
pub struct Output {
    /// The command as one would type it.
    pub command: String,
    /// `None` if a signal ended it.
    pub status: Option<i32>,
    /// What it printed.
    pub stdout: String,
    /// Its errors.
    pub stderr: String,
}

impl Output {
    /// Fails unless the exit status is 0.
    pub fn ok(self) -> anyhow::Result<Self> {
        ensure!(
            self.status == Some(0),
            "`{}` ended with {}: {}{}",
            self.command,
            self.status.map_or_else(|| "a signal".to_owned(), |status| status.to_string()),
            tail(&self.stdout),
            tail(&self.stderr)
        );
        Ok(self)
    }
}

/// Runs `command` with `input` on its standard input. Kills it after `timeout`.
pub fn execute(mut command: Command, input: &str, timeout: Duration) -> anyhow::Result<Output> {
    let line = line(&command);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("cannot start `{line}`"))?;
    let mut stdin = child.stdin.take().context("no standard input")?;
    let stdout = child.stdout.take().context("no standard output")?;
    let stderr = child.stderr.take().context("no standard error")?;
    thread::scope(|scope| {
        // A program may end before it has read all its input.
        scope.spawn(move || stdin.write_all(input.as_bytes()));
        let stdout = scope.spawn(|| all(stdout));
        let stderr = scope.spawn(|| all(stderr));
        let status = wait(&mut child, timeout);
        let (stdout, stderr) = (joined(stdout), joined(stderr));
        match status? {
            Some(status) => Ok(Output { command: line, status: status.code(), stdout, stderr }),
            None => bail!("`{line}` did not end within {timeout:?}: {}{}", tail(&stdout), tail(&stderr)),
        }
    })
}

/// Runs `command` with `input`. If it fails, the error shows its output.
pub fn execute_ok(command: Command, input: &str) -> anyhow::Result<Output> {
    execute(command, input, TIMEOUT)?.ok()
}

/// Runs `command` with its output going to the file `log`. After `timeout`, kills it with all its child processes.
/// Returns the exit status, or `None` if it was killed.
pub fn log_to(mut command: Command, log: &Path, timeout: Duration) -> anyhow::Result<Option<i32>> {
    let line = line(&command);
    let out = File::create(log).with_context(|| format!("cannot create {}", log.display()))?;
    command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out).process_group(0);
    let mut child = command.spawn().with_context(|| format!("cannot start `{line}`"))?;
    let status = wait(&mut child, timeout)?;
    // Kill the whole group, since child processes may outlive the program.
    let group = format!("-{}", child.id());
    let _ = Command::new("kill").args(["-KILL", "--", &group]).stderr(Stdio::null()).status();
    Ok(status.and_then(|status| status.code()))
}

/// Starts a program whose standard output can be read while it runs. Its errors go to the file `errors`. It is killed
/// after `timeout`, or when dropped.
pub fn follow(command: &Command, timeout: Duration, errors: &Path) -> anyhow::Result<Followed> {
    Ok(start(command, timeout, errors, Stdio::null())?.0)
}

/// The same for a program that gets commands on its standard input.
pub fn follow_with_input(
    command: &Command,
    timeout: Duration,
    errors: &Path,
) -> anyhow::Result<(Followed, ChildStdin)> {
    let (followed, orders) = start(command, timeout, errors, Stdio::piped())?;
    Ok((followed, orders.context("no standard input")?))
}

fn start(
    command: &Command,
    timeout: Duration,
    errors: &Path,
    input: Stdio,
) -> anyhow::Result<(Followed, Option<ChildStdin>)> {
    let line = line(command);
    let mut limited = Command::new("timeout");
    limited.arg(format!("{}s", timeout.as_secs())).arg(command.get_program()).args(command.get_args());
    limited.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    if let Some(dir) = command.get_current_dir() {
        limited.current_dir(dir);
    }
    let errors = File::create(errors).with_context(|| format!("cannot create {}", errors.display()))?;
    limited.stdin(input).stdout(Stdio::piped()).stderr(errors);
    let mut child = limited.spawn().with_context(|| format!("cannot start `{line}`"))?;
    let lines = BufReader::new(child.stdout.take().context("no standard output")?).lines();
    let orders = child.stdin.take();
    Ok((Followed { process: Running { child, line }, lines }, orders))
}

/// A running program and the lines that it prints.
#[derive(Debug)]
pub struct Followed {
    /// The program.
    pub process: Running,
    /// The lines.
    pub lines: Lines<BufReader<ChildStdout>>,
}

/// A running program. It ends when dropped.
#[derive(Debug)]
pub struct Running {
    child: Child,
    line: String,
}

impl Running {
    /// Waits for its end. Fails unless the exit status is 0.
    pub fn finish(mut self) -> anyhow::Result<()> {
        let status = self.child.wait()?;
        ensure!(status.success(), "`{}` ended with {status}", self.line);
        Ok(())
    }

    /// Kills it with all its child processes.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        // `timeout` leads a process group of its own.
        let group = format!("-{}", self.child.id());
        let killed = Command::new("kill").args(["-KILL", "--", &group]).status()?;
        ensure!(killed.success(), "cannot kill `{}`", self.line);
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended already. `timeout` forwards a SIGTERM, which it could not do with a SIGKILL.
        let _ = Command::new("kill").arg(self.child.id().to_string()).stderr(Stdio::null()).status();
        let _ = self.child.wait();
    }
}

/// Repeats a check until it holds.
///
/// # Errors
///
/// If the check fails, or does not hold within a minute.
pub fn until(holds: impl FnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    until_within(Duration::from_secs(60), holds)
}

/// The same with another time limit.
pub fn until_within(
    timeout: Duration,
    mut holds: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    while !holds()? {
        if begin.elapsed() > timeout {
            bail!("the condition does not hold after {} seconds", timeout.as_secs());
        }
        pause(begin);
    }
    Ok(())
}

/// Sleeps between two checks of a wait. Many checks start a process, so they become rarer as the wait goes on.
pub(crate) fn pause(begin: Instant) {
    thread::sleep((begin.elapsed() / 4).clamp(Duration::from_millis(100), Duration::from_millis(500)));
}

/// The exit status, or `None` if the program took too long and was killed.
pub fn wait(child: &mut Child, timeout: Duration) -> anyhow::Result<Option<std::process::ExitStatus>> {
    let end = Instant::now() + timeout;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if Instant::now() > end {
            child.kill()?;
            child.wait()?;
            return Ok(None);
        }
        thread::sleep(Duration::from_millis(5));
    }
}

fn all(mut stream: impl Read) -> String {
    let mut bytes = Vec::new();
    // The output before an error is still useful.
    let _ = stream.read_to_end(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}

fn joined(thread: thread::ScopedJoinHandle<'_, String>) -> String {
    thread.join().unwrap_or_default()
}

fn tail(text: &str) -> String {
    let mut from = text.len().saturating_sub(SHOWN_BYTES);
    while !text.is_char_boundary(from) {
        from += 1;
    }
    if text.trim().is_empty() { String::new() } else { format!("\n{}", text[from..].trim_end()) }
}

/// The command as one would type it, without the JVM options.
fn line(command: &Command) -> String {
    let program = command.get_program().to_string_lossy();
    let program = program.rsplit('/').next().unwrap_or_default().to_owned();
    let arguments: Vec<String> =
        command.get_args().map(|argument| argument.to_string_lossy().into_owned()).collect();
    let from = arguments.iter().position(|argument| argument == "-cp").map_or(0, |at| at + 2);
    format!("{program} {}", arguments[from..].join(" "))
}
