//! The CPU time that a message costs a program which only waits in `epoll`, reads and answers, without TLS.

use std::path::Path;
use std::process::Command;

use ottla_rival::{Server, ports, run};

use super::HOST;
use crate::clients::Clients;
use crate::spread::Spread;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/c/bare_loop.c");

/// Requests a second, as many as load f has records. Each of them wakes the program.
pub(super) const RATE: u32 = 2000;

/// Microseconds for a message.
pub(super) fn measure(work: &Path, clients: &Clients, rounds: u32, seconds: u64) -> anyhow::Result<Spread> {
    eprintln!("the bare loop");
    let program = work.join("bare-loop");
    run(Command::new("cc").args(["-std=gnu23", "-O2", SOURCE, "-o"]).arg(&program))?;
    let [port] = ports::free()?;
    let mut command = Command::new(program);
    command.arg(port.to_string());
    let server = Server::start(command, port, &work.join("bare-loop.log"))?;
    let clients = clients.with("bootstrap", format!("{HOST}:{port}")).with("pids", server.pid());
    let mut client = clients.with("rate", RATE).start("bare")?;
    let mut micros = Spread::default();
    for _ in 0..rounds {
        let report = client.window(seconds)?;
        micros.add(report.number("cpu")? * 1e6 / report.number("messages")?);
    }
    Ok(micros)
}
