//! Our SQL servers, each a process of its own.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::{Node, Server, ports};
use serde_json::{Value, json};

use crate::http;
use crate::test_bed::TestBed;

/// A server that can be killed and restarted with the same state. It is killed when dropped.
#[derive(Debug)]
pub(crate) struct SqlServer {
    ottla: PathBuf,
    file: PathBuf,
    port: u16,
    /// Variables of its environment.
    environment: Vec<(String, String)>,
    server: Option<Server>,
}

impl SqlServer {
    /// Starts servers of one service, which share its queries. They read streams from the beginning.
    pub(crate) fn start<const N: usize>(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<[Self; N]> {
        Self::start_with(bed, node, "", &[])
    }

    /// The same with further lines in the configuration, and variables in the environment.
    pub(crate) fn start_with<const N: usize>(
        bed: &TestBed,
        node: &Node<'_>,
        lines: &str,
        environment: &[(&str, &str)],
    ) -> anyhow::Result<[Self; N]> {
        let environment: Vec<_> =
            environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let mut servers = Vec::with_capacity(N);
        for port in ports::free::<N>()? {
            let file = node.dir().join(format!("ksql-server-{port}.properties"));
            let state = node.dir().join(format!("state-{port}"));
            let settings = format!(
                "listeners=http://127.0.0.1:{port}\nbootstrap.servers={}\nksql.streams.state.dir={}\n\
                 ksql.streams.auto.offset.reset=earliest\n{lines}",
                node.bootstrap(),
                state.display()
            );
            fs::write(&file, settings)?;
            let (ottla, environment) = (bed.pair.ottla.clone(), environment.clone());
            let mut server = Self { ottla, file, port, environment, server: None };
            server.restart()?;
            servers.push(server);
        }
        servers.try_into().map_err(|_| anyhow::anyhow!("not all SQL servers have started"))
    }

    /// Restarts the server after it was stopped or killed.
    pub(crate) fn restart(&mut self) -> anyhow::Result<()> {
        let mut command = Command::new(&self.ottla);
        command.arg("sql-server").arg(&self.file).envs(self.environment.iter().cloned());
        self.server = Some(Server::start(command, self.port, &self.file.with_extension("log"))?);
        Ok(())
    }

    /// Sends SIGTERM and waits for the end.
    pub(crate) fn stop(&mut self) -> anyhow::Result<()> {
        let status = self.server.take().context("the SQL server does not run")?.stop()?;
        ensure!(status.success(), "the SQL server stopped with {status}");
        Ok(())
    }

    /// Kills the process.
    pub(crate) fn kill(&mut self) -> anyhow::Result<()> {
        self.server.take().context("the SQL server does not run")?.kill()
    }

    pub(crate) const fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Runs statements without a result.
    pub(crate) fn run(&self, statements: &str) -> anyhow::Result<()> {
        let (status, answer) = http::ask(self.port, "POST /ksql", &json!({ "ksql": statements }))?;
        ensure!(status == 200, "{statements} was answered by {status}: {answer}");
        for entity in answer.as_array().into_iter().flatten() {
            let status = &entity["commandStatus"]["status"];
            ensure!(status == "SUCCESS", "{statements} is not done: {entity}");
        }
        Ok(())
    }

    /// The rows of a pull query, or the reason why it has none at the moment.
    pub(crate) fn rows(&self, query: &str) -> anyhow::Result<Result<Vec<Value>, String>> {
        let (status, answer) = http::ask(self.port, "POST /query", &json!({ "ksql": query }))?;
        if status != 200 {
            return Ok(Err(answer["message"].as_str().unwrap_or_default().to_owned()));
        }
        let lines = answer.as_array().context("the answer is no array")?.iter();
        Ok(Ok(lines.filter_map(|line| line.get("row")?.get("columns").cloned()).collect()))
    }
}
