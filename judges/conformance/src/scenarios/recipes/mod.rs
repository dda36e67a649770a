//! Runs the pages of `docs/recipes` as they are written, and the documented commands of earlier releases, each in an empty folder and on
//! the default ports.

pub(super) mod deployed;
mod page;
pub(super) mod servers;
pub(super) mod team;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::files::renew;
use ottla_rival::{Bucket, Server};

use self::page::{Place, Step, words};
use self::servers::Setup;
use super::Scenario;
use super::test_server::path_with_ottla;
use crate::process::{execute, follow, until, until_within};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "recipes",
    about: "the commands of docs/recipes give the results that the pages show, and those of earlier releases work",
    is_of_our_tools: true,
    run,
};

pub(super) const PAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/recipes");

/// Each page, with what starts the servers that it asks for, and how long a step may take.
pub(super) const RECIPES: &[(&str, Setup, Duration)] = &[
    ("fraud-alert", servers::none, PATIENCE),
    ("stock-as-of", servers::none, PATIENCE),
    ("page-views", servers::none, PATIENCE),
    ("trucks", servers::bucket, PATIENCE),
    ("logs", servers::opensearch, PATIENCE),
    ("warehouse", servers::databases, PATIENCE),
    // Models have the lowest priority, so other scenarios can keep them waiting.
    ("mails", servers::model_hub, Duration::from_secs(600)),
];

/// The name for the commands of earlier releases, which run after the recipes.
const RELEASED: &str = "released-commands";

pub(super) const PATIENCE: Duration = Duration::from_secs(120);

/// The ports that the commands of the pages use.
const PORTS: [u16; 12] =
    [5432, 5433, 8080, 8081, 8082, 8083, 8088, 8123, 9000, 9092, 9200, servers::HUB_PORT];

pub(super) fn ensure_free_ports() -> anyhow::Result<()> {
    for port in PORTS {
        // The commands must not change a developer's own node or database.
        let is_free = TcpStream::connect(("localhost", port)).is_err();
        ensure!(is_free, "port {port} is in use; with --jobs 1 the scenario has a network of its own");
    }
    Ok(())
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    ensure_free_ports()?;

    let path = path_with_ottla(&bed.pair.ottla, &bed.work().join("bin"))?;
    let released: (&str, Setup, Duration) = (RELEASED, servers::none, PATIENCE);
    for &(name, setup, patience) in RECIPES
        .iter()
        .chain([&released])
        .filter(|(name, ..)| bed.only.as_ref().is_none_or(|only| name.contains(only)))
    {
        report.check(name, || {
            let steps = steps_of(name)?;
            let terminal =
                Terminal { dir: bed.work().join("nodes").join(name), path: path.clone(), patience };
            renew(&terminal.dir)?;
            let _servers = setup(bed, &terminal.dir)?;
            let _node = terminal.start_node(&steps[0].command)?;
            steps[1..].iter().try_for_each(|step| match step.place {
                Place::Shell => terminal.run(step),
                Place::Console => terminal.watch(step),
            })
        });
    }
    Ok(())
}

fn steps_of(name: &str) -> anyhow::Result<Vec<Step>> {
    if name == RELEASED {
        return page::blocks(include_str!("released.md"));
    }
    page::steps(&fs::read_to_string(format!("{PAGES}/{name}.md"))?)
}

/// Where the reader types.
pub(super) struct Terminal {
    pub(super) dir: PathBuf,
    pub(super) path: OsString,
    pub(super) patience: Duration,
}

impl Terminal {
    pub(super) fn shell(&self, command: &str) -> Command {
        let mut shell = Command::new("bash");
        shell
            .args(["-e", "-c", command])
            .current_dir(&self.dir)
            .env_clear()
            .env("PATH", &self.path)
            .env("TZ", "UTC");
        shell.envs(Bucket::ENVIRONMENT).env("HF_ENDPOINT", format!("http://127.0.0.1:{}", servers::HUB_PORT));
        shell
    }

    pub(super) fn start_node(&self, command: &str) -> anyhow::Result<Server> {
        let log = self.dir.join("node.log");
        let node = Server::start(self.shell(&format!("exec {command}")), 9092, &log)?;
        until(|| Ok(fs::read_to_string(&log)?.contains("Ready")))?;
        Ok(node)
    }

    /// A command must succeed each time. One with a result is repeated until it prints that.
    fn run(&self, step: &Step) -> anyhow::Result<()> {
        let once = || execute(self.shell(&step.command), "", self.patience)?.ok();
        let Some(result) = &step.result else { return once().map(drop) };
        let mut printed = String::new();
        let shown = until_within(self.patience, || {
            thread::sleep(Duration::from_millis(300));
            printed = once()?.stdout;
            Ok(words(&printed) == words(result))
        });
        shown.with_context(|| format!("{}prints\n{printed}but the page shows\n{result}", step.command))
    }

    /// Runs statements that end with a push query, until each row of the result has come.
    fn watch(&self, step: &Step) -> anyhow::Result<()> {
        let mut missing: BTreeSet<_> = step.result.iter().flat_map(|result| words(result)).collect();
        let mut sql = Command::new("ottla");
        sql.env("PATH", &self.path).args(["sql", "-e", &step.command]);
        let errors = self.dir.join("sql.log");
        let mut query = follow(&sql, self.patience, &errors)?;
        let mut printed = String::new();
        while !missing.is_empty() {
            let Some(line) = query.lines.next().transpose()? else {
                anyhow::bail!("{missing:?} are not in\n{printed}{}", fs::read_to_string(errors)?);
            };
            missing.retain(|row| !words(&line).contains(row));
            printed.extend([&line, "\n"]);
        }
        query.process.kill()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_is_run_and_short() {
        assert_eq!(fs::read_dir(PAGES).unwrap().count(), RECIPES.len() + 1, "the recipes and their list");
        for (name, ..) in RECIPES {
            steps_of(name).expect(name);
        }
    }
}
