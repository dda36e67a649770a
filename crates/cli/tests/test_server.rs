//! `ottla test-server`, as a test starts and stops it.

use std::io::{self, BufRead, BufReader, Read};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// Starts a command whose output has the server's lines.
fn start(command: &mut Command) -> io::Result<(Child, BufReader<ChildStdout>)> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let output = child.stdout.take().map(BufReader::new);
    Ok((child, output.expect("a pipe")))
}

/// The value in the next line, which must have this key.
fn value(output: &mut impl BufRead, key: &str) -> io::Result<String> {
    let mut line = String::new();
    output.read_line(&mut line)?;
    let value = line.trim_end().strip_prefix(key).and_then(|rest| rest.strip_prefix('='));
    Ok(value.unwrap_or_else(|| panic!("{line:?} has no {key}")).to_owned())
}

#[test]
fn prints_addresses_that_answer_and_ends_on_sigterm() -> io::Result<()> {
    let (mut server, mut output) = start(Command::new(OTTLA).args(["test-server", "--registry"]))?;
    TcpStream::connect(value(&mut output, "bootstrap.servers")?)?;
    let registry = value(&mut output, "schema.registry.url")?;
    TcpStream::connect(registry.strip_prefix("http://").expect("a URL"))?;
    kill_process(Pid::from_child(&server), Signal::TERM)?;
    assert!(server.wait()?.success());
    Ok(())
}

#[test]
fn ends_with_its_parent() -> io::Result<()> {
    let mut shell = Command::new("sh");
    let (mut parent, mut output) = start(shell.args(["-c", "\"$0\" test-server & wait", OTTLA]))?;
    value(&mut output, "bootstrap.servers")?;
    parent.kill()?;
    parent.wait()?;
    // The server has the other end of the pipe until it ends.
    assert_eq!(output.read_to_end(&mut Vec::new())?, 0);
    Ok(())
}

#[test]
fn wrong_options_are_explained() -> io::Result<()> {
    for (option, value, expected) in [
        (
            "--topic",
            "orders:many",
            "--topic: \"orders:many\" is not a valid topic; use a value such as orders or orders:3",
        ),
        (
            "--override",
            "num.partitions",
            "--override: \"num.partitions\" has no value; use num.partitions=VALUE",
        ),
        ("--port", "70000", "--port: 70000 is not a valid port; use a number from 1 to 65535"),
    ] {
        let ended = Command::new(OTTLA).args(["test-server", option, value]).output()?;
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(!ended.status.success() && said.contains(expected), "{said}");
    }
    Ok(())
}
